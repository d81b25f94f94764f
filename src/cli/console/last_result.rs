//! The last result, retained so that the shell can show, plot or query it without running the
//! statement again.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{MemTable, TableProvider};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::format_bytes;
use swath_engine::{AnswerStream, Session};
use swath_output::with_unique_names;

/// A larger result is not retained.
const LEN_MAX_BYTES: usize = 64 << 20;

/// The rows of the last result, unless it is too large.
#[derive(Debug, Default)]
pub(crate) struct LastResult {
    schema: Option<SchemaRef>,
    logical_types: Vec<Option<String>>,
    batches: Vec<RecordBatch>,
    len_bytes: usize,
    /// Whether rows may still follow.
    is_open: bool,
    /// The previous result, until this one is complete.
    previous: Option<Box<LastResult>>,
}

impl LastResult {
    /// Begins a result with the columns of this stream.
    pub(super) fn start(&mut self, answer: &AnswerStream) {
        let previous = Some(Box::new(std::mem::take(self)));
        *self = LastResult {
            schema: Some(Arc::clone(answer.schema())),
            logical_types: answer.logical_types(),
            is_open: true,
            previous,
            ..LastResult::default()
        };
    }

    pub(super) fn push(&mut self, batch: &RecordBatch) {
        self.len_bytes += batch.get_array_memory_size();
        if self.len_bytes > LEN_MAX_BYTES {
            self.batches = Vec::new();
        } else {
            self.batches.push(batch.clone());
        }
    }

    pub(super) fn finish(&mut self) {
        (self.is_open, self.previous) = (false, None);
    }

    /// Discards an incomplete result, and restores the previous one.
    pub(super) fn discard_incomplete(&mut self) {
        if self.is_open {
            *self = self.previous.take().map(|previous| *previous).unwrap_or_default();
        }
    }

    /// The schema and the rows.
    ///
    /// # Errors
    /// When there is no result, or it was too large to keep.
    pub(crate) fn rows(&self) -> Result<(&SchemaRef, &[RecordBatch])> {
        let Some(schema) = &self.schema else {
            return Err(Error::usage("there is no previous result").hint("run a query first"));
        };
        if self.len_bytes > LEN_MAX_BYTES {
            let max = format_bytes(LEN_MAX_BYTES as u64);
            return Err(Error::usage(format!(
                "the last result was not retained because it is larger than {max}"
            ))
            .with_code(ErrorCode::LimitExceeded)
            .hint("rerun the query with a LIMIT, or write its result to a file with .once FILE"));
        }
        Ok((schema, &self.batches))
    }

    /// The rows as a table with unique column names, whose logical types the session knows.
    /// Returns `None` if there is no result.
    pub(crate) fn table(&self, session: &Session) -> Option<Arc<dyn TableProvider>> {
        let (schema, batches) = self.rows().ok()?;
        let schema = with_unique_names(schema);
        let renamed = |batch: &RecordBatch| {
            RecordBatch::try_new(Arc::clone(&schema), batch.columns().to_vec()).ok()
        };
        let mut batches = batches.iter().map(renamed).collect::<Option<Vec<_>>>()?;
        if batches.is_empty() {
            batches.push(RecordBatch::new_empty(Arc::clone(&schema)));
        }
        let table: Arc<dyn TableProvider> =
            Arc::new(MemTable::try_new(schema, vec![batches]).ok()?);
        session.declare_logical_types(&table, &self.logical_types).ok()?;
        Some(table)
    }
}
