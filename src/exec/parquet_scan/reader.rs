//! Reads one file: row group by row group, and in each a window of rows at a time.
//!
//! A window grows while few of its rows pass, so that batches stay reasonably full.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Int64Array, RecordBatch, RecordBatchOptions, UInt32Array};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::{ParquetAccessPlan, RowGroupAccess};
use futures::StreamExt;
use parquet::arrow::arrow_reader::RowSelection;
use swath_common::string_view;
use swath_formats::parquet::decode::{Decoded, FlatColumn, ShapeReader};
use swath_formats::parquet::{Footer, Reader};
use swath_storage::object_store::Lease;

use super::filter::Filters;
use super::inputs::Input;
use super::morsels::RowGroupPart;
use super::program::Program;
use super::pruning::{Survivors, required_values};
use super::read_ahead::{FileCursor, chunk_ranges, has_bloom_filters};
use super::{Batches, Task, file_plan};
use crate::YieldTimer;

/// A window has at most this many batches.
const WINDOW_BATCHES_MAX: usize = 8;
/// A batch of long values has fewer rows, so that it is decoded from about this many bytes.
const BATCH_LEN_MAX_BYTES: f64 = (16 << 20) as f64;
/// If fewer than one in this many rows pass, their strings are copied out of the pages, so that
/// operators that keep the rows do not keep the pages.
const COMPACT_RATIO: usize = 4;

pub(super) struct FileReader {
    task: Arc<Task>,
    program: Arc<Program>,
    filters: Filters,
    footer: Footer,
    source: Reader,
    constants: Vec<ScalarValue>,
    access: Option<ParquetAccessPlan>,
    /// The row groups that are left, each with the number of its first row.
    groups: VecDeque<(usize, i64)>,
    /// The only rows that are wanted, if the task has a part of one row group.
    part: Option<Range<usize>>,
    /// Whether the footer has bounds that have not been compared with the filters yet.
    has_bounds: bool,
    survivors: Survivors,
    cursor: Option<FileCursor>,
    bloom_lookups: Vec<(FlatColumn, Vec<ScalarValue>)>,
    window_rows: usize,
}

/// The row group that is being read.
struct Group {
    first_row: i64,
    /// The rows that are left.
    rows: Range<usize>,
    /// The only rows that are wanted of these, if an access plan lists some.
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

impl FileReader {
    /// The batches of a file; `None` if it needs DataFusion's source.
    pub(super) fn open(task: &Arc<Task>, file: &PartitionedFile) -> Result<Option<Batches>> {
        let Some((plan, readers)) = file_plan(file) else { return Ok(None) };
        let cursor = task.read_ahead.as_ref().and_then(|scan| FileCursor::open(scan, file));
        if task.rules_out(file) {
            return Ok(Some(futures::stream::empty().boxed()));
        }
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
        let order = source.preferred_order.as_ref().filter(|_| has_bounds);
        let reader = FileReader {
            task: Arc::clone(task),
            bloom_lookups: required_values(&program),
            program,
            filters,
            groups: list_row_groups(footer, file, order),
            part: file.extension::<RowGroupPart>().map(|part| part.rows.clone()),
            footer: footer.clone(),
            source: readers.open(task.partition, file, footer, task.read_bytes.clone())?,
            constants: file.partition_values.clone(),
            access: file.extension::<ParquetAccessPlan>().cloned(),
            has_bounds,
            survivors: Survivors::default(),
            cursor,
            window_rows: source.batch_rows,
        };
        Ok(Some(reader.into_stream()))
    }

    fn into_stream(self) -> Batches {
        let start = (Box::new(self), None::<Group>, None::<RecordBatch>);
        let batches =
            futures::stream::try_unfold(start, |(mut reader, mut group, mut rest)| async move {
                let mut timer = YieldTimer::new();
                loop {
                    if let Some(batch) = rest.take() {
                        let (len, batch_rows) = (batch.num_rows(), reader.task.source.batch_rows);
                        let first = if len > batch_rows {
                            batch.slice(0, batch_rows)
                        } else {
                            batch.clone()
                        };
                        rest =
                            (len > batch_rows).then(|| batch.slice(batch_rows, len - batch_rows));
                        return Ok(Some((first, (reader, group, rest))));
                    }
                    timer.rest().await;
                    group.take_if(|group| group.rows.is_empty());
                    match &mut group {
                        Some(group) => rest = reader.read_window(group)?,
                        None if reader.groups.is_empty() => {
                            reader.task.state.lock().last = Some((reader.program, reader.filters));
                            return Ok(None);
                        }
                        None => group = reader.next_group()?,
                    }
                }
            });
        batches.boxed()
    }

    /// Starts the next row group; `None` if it is pruned.
    fn next_group(&mut self) -> Result<Option<Group>> {
        let Some((idx, first_row)) = self.groups.pop_front() else { return Ok(None) };
        let wanted = match self.access.as_ref().and_then(|access| access.inner().get(idx)) {
            Some(RowGroupAccess::Skip) => return Ok(None),
            Some(RowGroupAccess::Selection(selection)) => Some(selected_rows(selection)),
            Some(RowGroupAccess::Scan) | None => None,
        };
        if self.is_pruned(idx) {
            return Ok(None);
        }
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
            if wanted.is_none()
                && (is_dense || predicates.iter().any(|it| it.inputs.contains(&input)))
            {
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
        let rows = self.part.clone().unwrap_or(0..row_count);
        let window_rows_max = window_rows_max(&widths);
        Ok(Some(Group {
            first_row,
            rows,
            wanted,
            readers,
            widths,
            window_rows_max,
            _blocks: blocks,
        }))
    }

    fn is_pruned(&mut self, group: usize) -> bool {
        let mut state = self.task.state.lock();
        if self.has_bounds
            && let Some(predicate) = state.pruner.current(&self.task.source)
            && !self.survivors.contains(predicate, &self.footer, group)
        {
            return true;
        }
        let metadata = self.footer.metadata.row_group(group);
        self.bloom_lookups
            .iter()
            .any(|(column, values)| self.source.lacks_all(metadata.column(column.leaf), values))
    }

    /// Reads the next window; `None` if no row passes.
    fn read_window(&mut self, group: &mut Group) -> Result<Option<RecordBatch>> {
        let mut window = group.next_window(self.window_rows.min(group.window_rows_max));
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
        let batch = RecordBatch::try_new_with_options(Arc::clone(schema), arrays, &options)?;
        let columns =
            program.projection.iter().map(|expr| expr.evaluate(&batch)?.into_array(window.len()));
        let (schema, columns) =
            (Arc::clone(&program.output_schema), columns.collect::<Result<_>>()?);
        Ok(Some(RecordBatch::try_new_with_options(schema, columns, &options)?))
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
    fn next_window(&mut self, row_count: usize) -> Window {
        if let Some(wanted) = &self.wanted {
            self.rows.start = wanted.front().map_or(self.rows.end, |row| self.rows.end.min(*row));
        }
        let rows = self.rows.start..self.rows.end.min(self.rows.start + row_count);
        self.rows.start = rows.end;
        let selected = self.wanted.as_mut().map(|wanted| {
            let inside = wanted.drain(..wanted.partition_point(|row| *row < rows.end));
            UInt32Array::from_iter_values(inside.map(|row| (row - rows.start) as u32))
        });
        Window { rows, selected, columns: Vec::new() }
    }
}

fn selected_rows(selection: &RowSelection) -> VecDeque<usize> {
    let (mut rows, mut start) = (VecDeque::new(), 0);
    for selector in selection.iter() {
        rows.extend((start..start + selector.row_count).filter(|_| !selector.skip));
        start += selector.row_count;
    }
    rows
}

/// The row groups that start in the byte range of a task, each with the number of its first row.
pub(super) fn list_row_groups(
    footer: &Footer,
    file: &PartitionedFile,
    order: Option<&(String, bool)>,
) -> VecDeque<(usize, i64)> {
    let groups = footer.metadata.row_groups();
    let is_in_range = |idx: usize| {
        if let Some(part) = file.extension::<RowGroupPart>() {
            return idx == part.row_group;
        }
        let start = footer.spans[idx].start;
        file.range.as_ref().is_none_or(|range| range.contains(start.cast_signed()))
    };
    let first_rows = groups.iter().scan(0_i64, |next, group| {
        Some(std::mem::replace(next, next.saturating_add(group.num_rows())))
    });
    let first_rows: Vec<i64> = first_rows.collect();
    let ordered =
        order.and_then(|(column, is_descending)| footer.order_row_groups(column, *is_descending));
    let indices = ordered.unwrap_or_else(|| (0..groups.len()).collect()).into_iter();
    indices.filter(|idx| is_in_range(*idx)).map(|idx| (idx, first_rows[idx])).collect()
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
