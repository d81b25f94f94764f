//! The result stream of a statement. [`begin`] returns the columns, the first rows and, if there
//! are no more, the notes, so that one call from Python reads a small result.

use std::sync::Arc;
use std::time::SystemTime;

use pyo3::prelude::*;
use swath::{AnswerKind, AnswerStream};

use crate::process::ProcessLocal;
use crate::table::Table;
use crate::wait::wait;

/// The batches of a running statement. Dropping it cancels the statement.
#[pyclass(module = "swath._swath")]
pub(crate) struct Stream(ProcessLocal<AnswerStream>);

#[pymethods]
impl Stream {
    fn columns(&self) -> PyResult<Columns> {
        Ok(describe_columns(self.0.get()?))
    }

    /// Reads batches until they have `min_rows` rows. A shorter table is the last one.
    ///
    /// Returns `None` if the query has restarted, so that all earlier rows must be discarded.
    fn read(
        &mut self,
        min_rows: usize,
        may_restart: bool,
        on_tick: &Bound<'_, PyAny>,
    ) -> PyResult<Option<Table>> {
        let stream = self.0.get_mut()?;
        let handle = stream.handle();
        wait(read_rows(stream, min_rows, may_restart), &handle, on_tick)
    }

    fn report(&self) -> PyResult<Report> {
        Ok(make_report(self.0.get()?))
    }
}

/// A table without rows, the kind of the result, and the encoded logical type of each column.
/// Trailing columns that have none may be missing.
type Columns = (Table, &'static str, Vec<Option<String>>);

/// The kind and message of each note, and what a load has done with each file.
type Report = (Vec<(&'static str, String)>, Vec<LoadedFileFields>);

/// The fields of `swath.LoadedFile`.
type LoadedFileFields =
    (String, &'static str, Option<SystemTime>, Option<u64>, Option<u64>, Option<String>);

/// The columns and the first rows of a statement, and what follows those.
pub(crate) type Beginning = (Columns, Table, Rest);

#[derive(IntoPyObject)]
pub(crate) enum Rest {
    Running(Stream),
    Ended(Report),
}

/// Reads at least `min_rows` rows, or all of them. It may restart: no row has been returned.
pub(crate) async fn begin(mut stream: AnswerStream, min_rows: usize) -> swath::Result<Beginning> {
    loop {
        let Some(table) = read_rows(&mut stream, min_rows, true).await? else { continue };
        let columns = describe_columns(&stream);
        let rest = if table.row_count() < min_rows {
            Rest::Ended(make_report(&stream))
        } else {
            Rest::Running(Stream(ProcessLocal::new(stream)))
        };
        return Ok((columns, table, rest));
    }
}

async fn read_rows(
    stream: &mut AnswerStream,
    min_rows: usize,
    may_restart: bool,
) -> swath::Result<Option<Table>> {
    let mut batches = Vec::new();
    let mut row_count = 0;
    while row_count < min_rows {
        match stream.next_batch().await {
            Ok(Some(batch)) => {
                row_count += batch.num_rows();
                batches.push(batch);
            }
            Ok(None) => break,
            Err(error) if may_restart => {
                *stream = stream.restart().after_async(error).await?;
                return Ok(None);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(Some(Table { schema: Arc::clone(stream.schema()), batches }))
}

fn describe_columns(stream: &AnswerStream) -> Columns {
    let header = Table { schema: Arc::clone(stream.schema()), batches: Vec::new() };
    let kind = match stream.kind() {
        AnswerKind::Rows => "rows",
        AnswerKind::Text => "text",
        AnswerKind::Done => "done",
    };
    (header, kind, stream.logical_types())
}

fn make_report(stream: &AnswerStream) -> Report {
    let notes = stream.notes().list().into_iter().map(|note| (note.kind.name(), note.message));
    let files = stream.notes().loaded_files().into_iter();
    let files =
        files.map(|it| (it.file, it.state.name(), it.time, it.rows, it.rejected_rows, it.reason));
    (notes.collect(), files.collect())
}
