//! Reads one file: row group by row group, and in each a window of rows at a time.
//!
//! A window grows while few of its rows pass, so that batches stay reasonably full.

use std::collections::VecDeque;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use datafusion::arrow::array::{Int64Array, RecordBatch, RecordBatchOptions, UInt32Array};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use datafusion::physical_expr_common::utils::evaluate_expressions_to_arrays;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use parquet::arrow::arrow_reader::RowSelection;
use swath_common::string_view;
use swath_formats::parquet::decode::{Decoded, FlatColumn, ShapeReader};
use swath_formats::parquet::{Footer, Reader};
use swath_storage::object_store::Lease;

use super::filter::Filters;
use super::inputs::Input;
use super::program::Program;
use super::pruning::{Survivors, required_values};
use super::read_ahead::{FileCursor, chunk_ranges, has_bloom_filters};
use super::row_groups::{RowGroupPart, UnreadRows, list_row_groups};
use super::{Batches, Task, file_plan};
use crate::YieldTimer;

/// A window has at most this many batches.
const WINDOW_BATCHES_MAX: usize = 8;
/// A batch of long values has fewer rows, so that it is decoded from about this many bytes.
const BATCH_LEN_MAX_BYTES: f64 = (16 << 20) as f64;
/// If fewer than one in this many rows pass, their strings are copied out of the pages, so that
/// operators that keep the rows do not keep the pages.
const COMPACT_RATIO: usize = 4;

/// A file, or a part of one, from which any task of the scan may read the next window.
pub(super) struct OpenFile {
    file: PartitionedFile,
    program: Arc<Program>,
    batch_rows: usize,
    unread: UnreadRows,
    /// `None` once it has ended. It is locked for one window at a time.
    reader: Mutex<Option<FileReader>>,
}

struct FileReader {
    task: Arc<Task>,
    program: Arc<Program>,
    filters: Filters,
    footer: Footer,
    source: Reader,
    constants: Vec<ScalarValue>,
    group: Option<Group>,
    /// Whether the footer has bounds that have not been compared with the filters yet.
    has_bounds: bool,
    survivors: Survivors,
    cursor: Option<FileCursor>,
    bloom_lookups: Vec<(FlatColumn, Vec<ScalarValue>)>,
    window_rows: usize,
}

/// The row group that is being read.
struct Group {
    idx: usize,
    first_row: i64,
    /// The only rows that are wanted, if an access plan lists some.
    wanted: Option<VecDeque<usize>>,
    /// For each input, its reader and its bytes per row.
    readers: Vec<Option<ShapeReader>>,
    widths: Vec<f64>,
    /// The most rows whose values are decoded at once.
    window_rows_max: usize,
    /// The fetched column chunks of an object.
    _blocks: Vec<Lease>,
}

/// The rows of a window that have passed the predicates so far.
struct Window {
    rows: Range<usize>,
    /// Offsets in `rows`; `None` for all.
    selected: Option<UInt32Array>,
    /// For each input, its values in these rows, if it was decoded.
    columns: Vec<Option<Decoded>>,
}

impl Window {
    fn len(&self) -> usize {
        self.selected.as_ref().map_or(self.rows.len(), UInt32Array::len)
    }
}

impl OpenFile {
    /// Opens a file for the rows of its range, or for some `rows` of it. `None` if it needs
    /// DataFusion's source.
    pub(super) fn new(
        task: &Arc<Task>,
        file: &PartitionedFile,
        cursor: Option<FileCursor>,
        rows: Option<UnreadRows>,
    ) -> Result<Option<Arc<Self>>> {
        let Some(mut reader) = FileReader::open(task, file, cursor)? else { return Ok(None) };
        let unread = rows.unwrap_or_else(|| {
            let order = task.source.preferred_order.as_ref().filter(|_| reader.has_bounds);
            let mut parts = list_row_groups(&reader.footer, file, order);
            parts.retain(|part| !reader.is_ruled_out_by_bounds(part.row_group));
            UnreadRows::new(parts)
        });
        Ok(Some(Arc::new(OpenFile {
            file: file.clone(),
            program: Arc::clone(&reader.program),
            batch_rows: task.source.batch_rows,
            unread,
            reader: Mutex::new(Some(reader)),
        })))
    }

    pub(super) fn unread_count(&self) -> usize {
        self.unread.count()
    }

    /// Moves half of the unread rows to a reader of another task, if that is worth opening one. The
    /// read-ahead of an object follows a single reader.
    pub(super) fn split_off(&self, task: &Arc<Task>) -> Result<Option<Arc<Self>>> {
        if file_plan(&self.file).is_none_or(|(plan, _)| plan.file.as_object().is_some()) {
            return Ok(None);
        }
        let Some(rows) = self.unread.split_off(task.source.part_rows_min()) else {
            return Ok(None);
        };
        match OpenFile::new(task, &self.file, None, Some(rows))? {
            None => internal_err!("two tasks of a scan chose different readers for a file"),
            opened => Ok(opened),
        }
    }

    /// The rows of the windows that this stream is the first to ask for.
    pub(super) fn into_stream(self: Arc<Self>) -> Batches {
        let windows = stream::try_unfold(self, |file| async move {
            let mut timer = YieldTimer::new();
            loop {
                match file.step()? {
                    ControlFlow::Break(()) => return Result::<_>::Ok(None),
                    ControlFlow::Continue(None) => timer.rest().await,
                    ControlFlow::Continue(Some(inputs)) => {
                        let batches = into_batches(file.project(&inputs)?, file.batch_rows);
                        return Ok(Some((stream::iter(batches.map(Ok)), file)));
                    }
                }
            }
        });
        windows.try_flatten().boxed()
    }

    /// Starts a row group or reads a window. Returns the inputs of the projection, if a row passes.
    fn step(&self) -> Result<ControlFlow<(), Option<RecordBatch>>> {
        let mut slot = self.reader.lock();
        // After an error, another task must not continue with the reader.
        let Some(mut reader) = slot.take() else {
            self.unread.clear();
            return Ok(ControlFlow::Break(()));
        };
        let Some(part) = self.unread.first() else {
            reader.task.state.lock().last = Some((reader.program, reader.filters));
            return Ok(ControlFlow::Break(()));
        };
        let mut inputs = None;
        if let Some(mut group) = reader.group.take().filter(|group| group.idx == part.row_group) {
            inputs = reader.read_window(&mut group, &self.unread)?;
            reader.group = Some(group);
        } else {
            reader.group = reader.start_group(&part, self.file.extension())?;
            if reader.group.is_none() {
                self.unread.skip_first();
            }
        }
        *slot = Some(reader);
        Ok(ControlFlow::Continue(inputs))
    }

    fn project(&self, inputs: &RecordBatch) -> Result<RecordBatch> {
        let columns = evaluate_expressions_to_arrays(&self.program.projection, inputs)?;
        let options = RecordBatchOptions::new().with_row_count(Some(inputs.num_rows()));
        let schema = Arc::clone(&self.program.output_schema);
        Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
    }
}

fn into_batches(rows: RecordBatch, batch_rows: usize) -> impl Iterator<Item = RecordBatch> {
    let len = rows.num_rows();
    (0..len).step_by(batch_rows).map(move |start| {
        if len <= batch_rows {
            rows.clone()
        } else {
            rows.slice(start, batch_rows.min(len - start))
        }
    })
}

impl FileReader {
    fn open(
        task: &Arc<Task>,
        file: &PartitionedFile,
        cursor: Option<FileCursor>,
    ) -> Result<Option<Self>> {
        let Some((plan, readers)) = file_plan(file) else { return Ok(None) };
        let (source, mut state) = (&task.source, task.state.lock());
        let footer = &source.footer(plan)?;
        let (program, filters) = match state.last.take_if(|(program, _)| program.fits(footer)) {
            Some(last) => last,
            None => {
                let Some(program) = Program::new(source, footer)? else { return Ok(None) };
                let filters = Filters::new(&program)?;
                (Arc::new(program), filters)
            }
        };
        if plan.file.as_object().is_some() && has_bloom_filters(&program, footer) {
            return Ok(None);
        }
        let has_bounds = footer.spans.len() > 1
            || plan.has_unchecked_bounds
            || task.has_dynamic_filter && file.statistics.is_none();
        Ok(Some(FileReader {
            task: Arc::clone(task),
            bloom_lookups: required_values(&program),
            program,
            filters,
            footer: footer.clone(),
            source: readers.open(task.partition, file, footer, task.read_bytes.clone())?,
            constants: file.partition_values.clone(),
            group: None,
            has_bounds,
            survivors: Survivors::default(),
            cursor,
            window_rows: source.batch_rows,
        }))
    }

    /// Starts to read a part of a row group; `None` if it is pruned.
    fn start_group(
        &mut self,
        part: &RowGroupPart,
        access: Option<&ParquetAccessPlan>,
    ) -> Result<Option<Group>> {
        let idx = part.row_group;
        let wanted = match access.and_then(|access| access.inner().get(idx)) {
            Some(RowGroupAccess::Skip) => return Ok(None),
            Some(RowGroupAccess::Selection(selection)) => {
                Some(selected_rows(selection, &part.rows))
            }
            Some(RowGroupAccess::Scan) | None => None,
        };
        if self.is_ruled_out_by_bounds(idx) || self.is_ruled_out_by_bloom_filters(idx) {
            return Ok(None);
        }
        self.filters.find_proven(&self.footer, part);
        let metadata = self.footer.metadata.row_group(idx);
        let (row_count, input_count) = (metadata.num_rows() as usize, self.program.inputs.len());
        let mut readers: Vec<_> = (0..input_count).map(|_| None).collect();
        let (mut widths, mut ranges) = (vec![0.0; input_count], Vec::<Range<u64>>::new());
        let predicates = &self.filters.predicates;
        for (input, column) in self.program.file_columns() {
            let chunks = column.leaves.iter().map(|it| metadata.column(it.leaf));
            readers[input] = Some(ShapeReader::new(column, metadata));
            let len_bytes: f64 = chunks.clone().map(|it| it.uncompressed_size() as f64).sum();
            widths[input] = len_bytes / row_count.max(1) as f64;
            // After a selective filter, most pages of the other columns are not needed.
            let is_dense = self.window_rows < self.task.source.batch_rows * WINDOW_BATCHES_MAX;
            let is_output = self.program.projected.0.binary_search(&input).is_ok();
            let is_tested = predicates.iter().any(|it| !it.is_proven && it.inputs.contains(&input));
            if wanted.is_none() && (is_dense && is_output || is_tested) {
                ranges.extend(chunks.map(|it| it.byte_range()).map(|(at, len)| at..at + len));
            }
        }
        ranges.sort_by_key(|range| range.start);
        ranges.dedup();
        self.source.will_read(&ranges)?;
        let blocks = self.source.hold(|| chunk_ranges(&self.program, &self.footer, idx))?;
        if let Some(cursor) = &self.cursor {
            cursor.advance(&self.task.source, idx);
        }
        let window_rows_max = window_rows_max(&widths);
        Ok(Some(Group {
            idx,
            first_row: part.first_row,
            wanted,
            readers,
            widths,
            window_rows_max,
            _blocks: blocks,
        }))
    }

    fn is_ruled_out_by_bounds(&mut self, group: usize) -> bool {
        self.has_bounds
            && (self.task.state.lock().pruner.current(&self.task.source))
                .is_some_and(|predicate| !self.survivors.contains(predicate, &self.footer, group))
    }

    fn is_ruled_out_by_bloom_filters(&mut self, group: usize) -> bool {
        let metadata = self.footer.metadata.row_group(group);
        self.bloom_lookups
            .iter()
            .any(|(column, values)| self.source.lacks_all(metadata.column(column.leaf), values))
    }

    /// The inputs of the projection in the next window; `None` if no row passes.
    fn read_window(
        &mut self,
        group: &mut Group,
        unread: &UnreadRows,
    ) -> Result<Option<RecordBatch>> {
        let mut window = group.next_window(unread, self.window_rows.min(group.window_rows_max));
        self.filters.prepare(&self.program, &group.widths)?;
        for idx in 0..self.filters.predicates.len() {
            if window.len() > 0 && !self.filters.predicates[idx].skips(window.len()) {
                self.apply_predicate(idx, group, &mut window)?;
            }
        }
        let batch_rows = self.task.source.batch_rows;
        // A little less than a batch is expected, so that few windows must be cut in two.
        let expected = window.rows.len() * batch_rows * 7 / 8 / window.len().max(1);
        self.window_rows = expected.clamp(batch_rows, batch_rows * WINDOW_BATCHES_MAX);
        if window.len() == 0 {
            return Ok(None);
        }
        let program = Arc::clone(&self.program);
        let (inputs, schema) = &program.projected;
        let is_sparse = window.len() * COMPACT_RATIO < window.rows.len();
        let mut arrays = Vec::with_capacity(inputs.len());
        for input in inputs {
            let finish =
                if is_sparse { string_view::release_unused_buffers } else { |array| array };
            arrays.push(self.decode(*input, group, &mut window)?.to_array_with_codes(finish)?);
        }
        let options = RecordBatchOptions::new().with_row_count(Some(window.len()));
        Ok(Some(RecordBatch::try_new_with_options(Arc::clone(schema), arrays, &options)?))
    }

    fn apply_predicate(
        &mut self,
        idx: usize,
        group: &mut Group,
        window: &mut Window,
    ) -> Result<()> {
        let inputs = self.filters.predicates[idx].inputs.clone();
        let columns = inputs.iter().map(|input| self.decode(*input, group, window));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let kept = self.filters.predicates[idx]
            .evaluate(&columns.iter().collect::<Vec<_>>(), window.len())?;
        let Some(kept) = kept.map(UInt32Array::from) else { return Ok(()) };
        let later = &self.filters.predicates[idx + 1..];
        for (input, slot) in window.columns.iter_mut().enumerate() {
            let Some(column) = slot.take() else { continue };
            if self.program.projected.0.contains(&input)
                || later.iter().any(|it| it.inputs.contains(&input))
            {
                *slot = Some(column.take(&kept)?);
            }
        }
        window.selected = Some(match window.selected.take() {
            Some(rows) => {
                let rows = &rows.values()[..];
                kept.values().iter().map(|idx| rows[*idx as usize]).collect::<Vec<_>>().into()
            }
            None => kept,
        });
        Ok(())
    }

    /// The values of an input in the selected rows.
    fn decode(&mut self, input: usize, group: &mut Group, window: &mut Window) -> Result<Decoded> {
        window.columns.resize(self.program.inputs.len(), None);
        if let Some(known) = &window.columns[input] {
            return Ok(known.clone());
        }
        let selected = window.selected.as_ref().map(|rows| &rows.values()[..]);
        let decoded = match (&self.program.inputs[input], &mut group.readers[input]) {
            (_, Some(reader)) => reader.read(&mut self.source, window.rows.clone(), selected)?,
            (Input::Constant(idx), _) => {
                Decoded::Values(self.constants[*idx].to_array_of_size(window.len())?)
            }
            (Input::RowNumber, _) => {
                let first = group.first_row + window.rows.start as i64;
                Decoded::Values(Arc::new(match selected {
                    Some(rows) => {
                        Int64Array::from_iter_values(rows.iter().map(|row| first + i64::from(*row)))
                    }
                    None => Int64Array::from_iter_values(first..first + window.len() as i64),
                }))
            }
            (Input::File(_), None) => return internal_err!("a Parquet column has no reader"),
        };
        Ok(window.columns[input].insert(decoded).clone())
    }
}

impl Group {
    fn next_window(&mut self, unread: &UnreadRows, row_count: usize) -> Window {
        let first_wanted = |wanted: &VecDeque<usize>| wanted.front().copied().unwrap_or(usize::MAX);
        let rows = unread.take_window(self.wanted.as_ref().map_or(0, first_wanted), row_count);
        let selected = self.wanted.as_mut().map(|wanted| {
            let inside = wanted.drain(..wanted.partition_point(|row| *row < rows.end));
            UInt32Array::from_iter_values(inside.map(|row| (row - rows.start) as u32))
        });
        Window { rows, selected, columns: Vec::new() }
    }
}

fn selected_rows(selection: &RowSelection, within: &Range<usize>) -> VecDeque<usize> {
    let (mut rows, mut start) = (VecDeque::new(), 0);
    for selector in selection.iter() {
        let end = start + selector.row_count;
        if !selector.skip {
            rows.extend(start.max(within.start)..end.min(within.end));
        }
        start = end;
    }
    rows
}

/// The number of rows that fill a batch, given the bytes per row of each column that is read.
fn window_rows_max(widths: &[f64]) -> usize {
    let row_len_bytes = widths.iter().sum::<f64>().max(1.0);
    ((BATCH_LEN_MAX_BYTES / row_len_bytes) as usize).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_rows_shorten_a_window() {
        assert_eq!(window_rows_max(&[65_528.0, 8.0]), 256);
        assert_eq!(window_rows_max(&[1e9]), 1);
        // A scan for `row_number() OVER ()` reads no column.
        assert!(window_rows_max(&[]) > 1 << 20);
    }
}
