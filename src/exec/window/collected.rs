//! `array_agg` and `string_agg` over frames.
//!
//! Their results can be quadratic in the rows, so only the frames and the values are kept. Each
//! output batch copies its own lists or strings from those.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, Int32Array, LargeStringBuilder, ListArray, UInt32Array,
};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, FieldRef, Int32Type};
use datafusion::common::{Result, resources_err};
use datafusion::physical_expr::aggregate::AggregateFunctionExpr;
use datafusion::physical_expr::expressions::Literal;
use swath_common::gather::take;
use swath_common::string_view;
use swath_common::window::frames::Frames;
use swath_functions::bounds::Bounds;
use swath_functions::bounds::size::{VIEW_BYTES, Views, array_bytes};

use super::input::Input;
use super::sort;

const PURPOSE: &str = "a window function";

/// What a call makes of the values of a frame.
#[derive(Debug)]
pub(super) enum Collect {
    List { item: FieldRef },
    Join { separator: String, result_type: DataType },
}

impl Collect {
    /// `None` unless the call takes all values of its frame, in their order.
    pub(super) fn new(call: &AggregateFunctionExpr, value_type: &DataType) -> Option<Collect> {
        if call.is_distinct()
            || call.ignore_nulls()
            || call.is_reversed()
            || !call.order_bys().is_empty()
            || !sort::is_supported(value_type)
        {
            return None;
        }
        let result_type = call.field().data_type().clone();
        match (call.fun().name(), &call.expressions()[..], result_type) {
            ("array_agg", [_], DataType::List(item)) => Some(Collect::List { item }),
            ("string_agg", [_, separator], result_type) if value_type.is_string() => {
                let separator = separator.downcast_ref::<Literal>()?.value().try_as_str()??;
                Some(Collect::Join { separator: separator.to_string(), result_type })
            }
            _ => None,
        }
    }
}

/// The start and then the end of each frame, as distances from its own position. So the arrays of
/// all chunks can be concatenated.
pub(super) fn list_distances(frames: &Frames) -> ArrayRef {
    let distances = frames.iter().enumerate().flat_map(|(position, (start, end))| {
        [start as i32 - position as i32, end as i32 - position as i32]
    });
    Arc::new(Int32Array::from(Vec::from_iter(distances)))
}

/// The results of one call at all positions.
pub(super) struct Collection {
    /// Those of [`list_distances`].
    distances: Int32Array,
    items: Items,
}

enum Items {
    /// The values in input order, and the row at each position.
    Values {
        values: ArrayRef,
        rows: Vec<u32>,
        item: FieldRef,
    },
    Text(JoinedText),
}

/// The strings of all positions, each followed by the separator.
struct JoinedText {
    text: String,
    /// For each position and the end, the length of the text and the number of strings before it.
    before: Vec<(usize, usize)>,
    separator_len: usize,
    result_type: DataType,
}

impl Collection {
    /// `values` are in input order, with strings as views. `rows` has the row at each position.
    pub(super) fn new(
        collect: &Collect,
        distances: &ArrayRef,
        values: ArrayRef,
        rows: Vec<u32>,
        input: &Input,
    ) -> Result<Collection> {
        let items = match collect {
            Collect::List { item } => Items::Values { values, rows, item: Arc::clone(item) },
            Collect::Join { separator, result_type } => {
                let len_bytes = array_bytes(&values, Views::Copied) + rows.len() * separator.len();
                input.reserve(len_bytes)?;
                let strings = values.as_string_view();
                let mut text = String::with_capacity(len_bytes);
                let mut before = Vec::with_capacity(rows.len() + 1);
                let mut count = 0;
                for row in rows.into_iter().map(|row| row as usize) {
                    before.push((text.len(), count));
                    if strings.is_valid(row) {
                        text.push_str(strings.value(row));
                        text.push_str(separator);
                        count += 1;
                    }
                }
                before.push((text.len(), count));
                let separator_len = separator.len();
                let result_type = result_type.clone();
                Items::Text(JoinedText { text, before, separator_len, result_type })
            }
        };
        Ok(Collection { distances: distances.as_primitive::<Int32Type>().clone(), items })
    }

    /// The results at some positions.
    pub(super) fn take(&self, positions: &[u32], bounds: &Bounds) -> Result<ArrayRef> {
        let (distances, _) = self.distances.values().as_chunks::<2>();
        let frame = |position: &u32| {
            let [start, end] =
                distances[*position as usize].map(|it| position.wrapping_add_signed(it) as usize);
            start..end
        };
        let frames = Vec::from_iter(positions.iter().map(frame));
        match &self.items {
            Items::Values { values, rows, item } => make_lists(values, rows, item, &frames, bounds),
            Items::Text(text) => text.make_strings(&frames, bounds),
        }
    }
}

fn make_lists(
    values: &ArrayRef,
    rows: &[u32],
    item: &FieldRef,
    frames: &[Range<usize>],
    bounds: &Bounds,
) -> Result<ArrayRef> {
    let count: usize = frames.iter().map(Range::len).sum();
    let width = values.data_type().primitive_width().unwrap_or(VIEW_BYTES);
    bounds.check_size(PURPOSE, count * width)?;
    check_offset(count)?;
    let mut item_rows = Vec::with_capacity(count);
    for frame in frames {
        item_rows.extend_from_slice(&rows[frame.clone()]);
    }
    let mut items = take(values, &UInt32Array::from(item_rows))?;
    if items.data_type() == item.data_type() {
        items = string_view::compact(&items, 2.0);
    } else {
        let len_bytes = array_bytes(&items, Views::Copied);
        bounds.check_size(PURPOSE, len_bytes)?;
        check_offset(len_bytes)?;
        items = cast(&items, item.data_type())?;
    }
    let offsets = OffsetBuffer::from_lengths(frames.iter().map(Range::len));
    let nulls = NullBuffer::from_iter(frames.iter().map(|frame| !frame.is_empty()));
    Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, items, Some(nulls))?))
}

fn check_offset(offset: usize) -> Result<()> {
    if i32::try_from(offset).is_err() {
        return resources_err!("the lists of a window function are too long for one batch");
    }
    Ok(())
}

impl JoinedText {
    /// `None` if the frame has no string.
    fn get(&self, frame: &Range<usize>) -> Option<&str> {
        let (start, count_before) = self.before[frame.start];
        let (end, count) = self.before[frame.end];
        (count > count_before).then(|| &self.text[start..end - self.separator_len])
    }

    fn make_strings(&self, frames: &[Range<usize>], bounds: &Bounds) -> Result<ArrayRef> {
        let results = Vec::from_iter(frames.iter().map(|frame| self.get(frame)));
        let len_bytes = results.iter().flatten().map(|text| text.len()).sum();
        bounds.check_size(PURPOSE, len_bytes)?;
        let mut strings = LargeStringBuilder::with_capacity(results.len(), len_bytes);
        strings.extend(results);
        Ok(cast(&strings.finish(), &self.result_type)?)
    }
}
