//! The last result, retained so that the shell can show, plot or query it without running the
//! statement again.

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;

use crate::common::error::{Error, ErrorCode, Result};
use crate::common::units::format_bytes;
use crate::output::with_unique_names;

/// A larger result is not kept.
const LEN_MAX_BYTES: usize = 64 << 20;

/// The rows of the last result, if they are not too many.
#[derive(Debug, Default)]
pub(crate) struct LastResult {
    schema: Option<SchemaRef>,
    batches: Vec<RecordBatch>,
    len_bytes: usize,
    /// Whether rows may still follow.
    is_open: bool,
    /// The result before, until this one is whole.
    before: Option<Box<LastResult>>,
}

impl LastResult {
    /// Begins a result of this schema.
    pub(super) fn start(&mut self, schema: &SchemaRef) {
        let before = Some(Box::new(std::mem::take(self)));
        *self = LastResult {
            schema: Some(Arc::clone(schema)),
            is_open: true,
            before,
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
        (self.is_open, self.before) = (false, None);
    }

    /// A result that did not come to its end is none: the last one is the one before.
    pub(super) fn forget(&mut self) {
        if self.is_open {
            *self = self.before.take().map(|before| *before).unwrap_or_default();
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

    /// The rows as batches of a table, one at least: no two columns have one name. None if there is no
    /// result.
    pub(crate) fn table(&self) -> Option<Vec<RecordBatch>> {
        let (schema, batches) = self.rows().ok()?;
        let schema = with_unique_names(schema);
        let renamed = |batch: &RecordBatch| {
            RecordBatch::try_new(Arc::clone(&schema), batch.columns().to_vec()).ok()
        };
        let mut batches = batches.iter().map(renamed).collect::<Option<Vec<_>>>()?;
        if batches.is_empty() {
            batches.push(RecordBatch::new_empty(schema));
        }
        Some(batches)
    }
}
