//! Patching of one file, a row group at a time: decides which column chunks are copied.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Receiver;

use datafusion::arrow::array::{ArrayRef, Int64Array, NullArray};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ParquetMetaData;
use parquet::file::writer::SerializedFileWriter;
use swath_common::commit_point::interrupted;
use swath_common::error::{Error, ErrorCode, Place};
use swath_common::parallel::in_parallel;
use swath_common::row_edits::RowEdits;
use swath_formats::parquet::original::Original;

use super::Job;
use super::dictionary::may_have_unused_strings;
use super::metadata::{chunk_properties, file_properties};
use super::plan::{Column, Origin, Plan};
use super::shred::Shredder;
use super::splice::{Action, BATCH_ROWS, OldValues, Splice};
use crate::encode::parquet::Chunk;

/// How many columns per thread are encoded before they are written and freed.
const COLUMNS_PER_THREAD: usize = 4;

/// Writes the replacement of a file. `more` has the edits that follow those of the job.
pub(super) fn patch(
    job: Job,
    more: Option<Receiver<RowEdits>>,
    is_stopped: &Arc<AtomicBool>,
) -> Result<Option<ParquetMetaData>, Error> {
    let source = Arc::clone(&job.source);
    let written = catch_unwind(AssertUnwindSafe(|| write_file(job, more, is_stopped)));
    written.unwrap_or_else(|_| Err(malformed())).or_else(|error| {
        // A file that was changed meanwhile only seems to be damaged.
        source.open()?.verify()?;
        let error = convert_error(error, "the file");
        Err(if error.place().is_some() { error } else { error.at(Place::file(&source.name)) })
    })
}

fn write_file(
    Job { source, options, output, edits }: Job,
    more: Option<Receiver<RowEdits>>,
    is_stopped: &Arc<AtomicBool>,
) -> Result<Option<ParquetMetaData>> {
    let check_running = || {
        if is_stopped.load(Ordering::SeqCst) {
            Err(interrupted())
        } else {
            options.commit_point.check()
        }
    };
    let original = Original::open(&source, options.memory_bytes)?;
    // A file that cannot be rewritten can still lose all its rows, so the error is deferred.
    let mut unopened = Some((Plan::new(&original, &options, &edits, more.is_none()), output));
    let mut opened = None;
    let edits = edits.into_iter().chain(more.into_iter().flatten());
    let mut edits = edits.filter(|edits| !edits.positions.is_empty()).peekable();
    let mut end = 0;
    for (index, stored) in original.footer.metadata.row_groups().iter().enumerate() {
        let rows = end..end + stored.num_rows() as u64;
        end = rows.end;
        let mut own = Vec::new();
        while let Some(next) = edits.peek_mut() {
            let count = next.positions.partition_point(|row| *row < end);
            own.push(next.slice(0, count));
            if count < next.positions.len() {
                *next = next.slice(count, next.positions.len() - count);
                break;
            }
            edits.next();
        }
        let deleted = deleted_rows(&own, &options.deleted_rows, &rows);
        if deleted.iter().copied().eq(rows.clone()) {
            continue;
        }
        if let Some((plan, output)) = unopened.take() {
            let plan = plan?;
            let properties = file_properties(&original, &plan)?;
            let writer = SerializedFileWriter::new(output()?, Arc::clone(&plan.root), properties)?;
            opened = Some((plan, writer));
        }
        let (plan, writer) = opened.as_mut().expect("the output was opened above");
        let may_delete = plan.may_delete;
        let group = RowGroup { original: &original, index, rows, edits: own, deleted };
        let worker_count = (Arc::strong_count(is_stopped) - 1).max(1);
        let thread_count = (options.thread_count / worker_count).max(1);
        let mut written = writer.next_row_group()?;
        for columns in plan.columns.chunks(thread_count * COLUMNS_PER_THREAD) {
            check_running()?;
            // Copying alone is not worth a thread.
            let is_edited = group.edits.iter().any(|edits| !edits.positions.is_empty());
            let thread_count = if is_edited { thread_count } else { 1 };
            let done = in_parallel(columns.len(), thread_count, |idx| {
                group.patch(&columns[idx], may_delete)
            });
            for (column, chunks) in columns.iter().zip(done) {
                let fail =
                    |error| convert_error(error, &format!("column `{}`", column.field.name()));
                for (chunk, mut close) in
                    chunks.unwrap_or_else(|| Err(malformed())).map_err(fail)?
                {
                    // The writer needs an offset index for all chunks or for none.
                    if !original.has_page_index() {
                        (close.column_index, close.offset_index) = (None, None);
                    }
                    written.append_column(&chunk, close)?;
                }
            }
        }
        written.close()?;
    }
    if edits.next().is_some() {
        return Err(Error::internal("a row edit is beyond the end of its file").into());
    }
    check_running()?;
    original.file.verify()?;
    opened.map(|(_, writer)| writer.close()).transpose()
}

/// The rows of a group that edits or a deletion vector drop, ascending.
fn deleted_rows(edits: &[RowEdits], hidden: &[u64], rows: &Range<u64>) -> Vec<u64> {
    let find = |bound: u64| hidden.partition_point(|row| *row < bound);
    let mut deleted = hidden[find(rows.start)..find(rows.end)].to_vec();
    for edits in edits {
        deleted.extend(edits.is_deleted.set_indices().map(|idx| edits.positions[idx]));
    }
    deleted.sort();
    deleted.dedup();
    deleted
}

struct RowGroup<'a> {
    original: &'a Original,
    index: usize,
    rows: Range<u64>,
    edits: Vec<RowEdits>,
    deleted: Vec<u64>,
}

impl RowGroup<'_> {
    /// The new chunks of a top-level column. `may_delete` is true if any row group may lose rows.
    fn patch(&self, column: &Column, may_delete: bool) -> Result<Vec<(Chunk, ColumnCloseResult)>> {
        if let Some(assignment) = column.assignment {
            for edits in &self.edits {
                let values = edits.columns[assignment].values.as_ref();
                self.original.check_calendar(column.field.name(), values)?;
            }
        }
        let runs = self.find_runs(column)?;
        let stored = self.original.footer.metadata.row_group(self.index);
        let mut converted = self.convert_old_values(column)?.leaves.into_iter();
        let mut chunks = Vec::new();
        for (idx, new) in column.shred_edits(&self.edits)?.leaves.into_iter().enumerate() {
            let leaf = &column.leaves[idx];
            let splice = |old, stored_leaf, may_copy| {
                let properties = chunk_properties(stored, stored_leaf, leaf);
                Splice { leaf, old, new, runs: &runs, properties, may_copy }.encode()
            };
            let Origin::Stored { first_leaf, may_copy } = column.origin else {
                let old = converted.next().ok_or_else(malformed)?;
                chunks.extend(splice(OldValues::Converted(old), None, false)?);
                continue;
            };
            let idx = first_leaf + idx;
            let bytes = self.original.read_chunk(self.index, idx)?;
            let old = OldValues::Stored(stored.column(idx), bytes.clone());
            let keeps_removed_values = || {
                (may_delete || column.assignment.is_some())
                    && may_have_unused_strings(
                        stored.column(idx),
                        &bytes,
                        stored.num_rows() as usize,
                    )
            };
            let may_copy = may_copy && self.deleted.is_empty() && !keeps_removed_values();
            chunks.push(match splice(old, Some(idx), may_copy)? {
                Some(encoded) => encoded,
                None => (bytes.into(), self.original.describe_chunk(self.index, idx)?),
            });
        }
        Ok(chunks)
    }

    /// What happens to the rows of a column, as runs that cover the group.
    fn find_runs(&self, column: &Column) -> Result<Vec<(Action, usize)>> {
        let mut changes: Vec<_> = self.deleted.iter().map(|row| (*row, Action::Delete)).collect();
        if let Some(assignment) = column.assignment {
            for edits in &self.edits {
                let assigned = edits.columns[assignment].is_assigned.set_indices();
                changes.extend(assigned.map(|idx| (edits.positions[idx], Action::Assign)));
            }
        }
        let disorder = || Error::internal("row edits overlap or are not in order");
        if !changes[self.deleted.len()..].is_sorted_by_key(|(row, _)| *row) {
            return Err(disorder().into());
        }
        changes.sort_by_key(|(row, _)| *row);
        let (mut runs, mut next) = (Vec::new(), self.rows.start);
        for run in changes.chunk_by(|left, right| (left.0 + 1, left.1) == *right) {
            let (start, action) = run[0];
            let gap = start.checked_sub(next).ok_or_else(disorder)?;
            runs.extend([(Action::Keep, gap as usize), (action, run.len())]);
            next = start + run.len() as u64;
        }
        runs.push((Action::Keep, (self.rows.end - next) as usize));
        Ok(runs)
    }

    /// The present values of a column that the file does not store in its new type.
    fn convert_old_values<'a>(&self, column: &'a Column) -> Result<Shredder<'a>> {
        let mut shredder = Shredder::new(column);
        let starts = self.rows.clone().step_by(BATCH_ROWS);
        let mut batches = starts.map(|start| start..self.rows.end.min(start + BATCH_ROWS as u64));
        let mut push = |values: ArrayRef| shredder.push(&values);
        match column.origin {
            Origin::Stored { .. } => {}
            Origin::Converted { root } => self.original.decode(self.index, root, push)?,
            Origin::Missing => batches.try_for_each(|rows| {
                push(Arc::new(NullArray::new((rows.end - rows.start) as usize)))
            })?,
            Origin::RangeIndex { start, step } => batches.try_for_each(|rows| {
                let values = rows.map(|row| start.wrapping_add(step.wrapping_mul(row as i64)));
                push(Arc::new(Int64Array::from_iter_values(values)))
            })?,
        }
        Ok(shredder)
    }
}

/// The error for a panic, which the decoders of the `parquet` crate raise on some damaged pages.
fn malformed() -> ParquetError {
    ParquetError::General("malformed data".into())
}

/// `NYI` is the error of a change that cannot be made exactly.
fn convert_error(error: ParquetError, what: &str) -> Error {
    if let ParquetError::External(cause) = &error {
        if let Some(own) = cause.downcast_ref::<Error>() {
            return own.clone();
        }
        // Codecs report damaged pages as I/O errors too, but without an OS error code.
        if let Some(cause) = cause.downcast_ref::<std::io::Error>()
            && (cause.raw_os_error().is_some()
                || cause.get_ref().is_some_and(|inner| inner.is::<Error>()))
        {
            return Error::cannot_write("the changed Parquet file".as_ref(), cause);
        }
    }
    match error {
        ParquetError::NYI(reason) => Error::data(format!("cannot rewrite {what}: {reason}"))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("to change its type, cast the column in a copy: COPY (SELECT ..) TO 'new'"),
        other => Error::data(format!("cannot rewrite {what}: {other}"))
            .with_code(ErrorCode::BadFileFormat)
            .hint("repair or remove the file; `swath check` finds all damaged files"),
    }
}
