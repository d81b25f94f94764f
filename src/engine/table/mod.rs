//! Tables as statements change them: in memory, in a catalog, in a directory or in a Delta table.
//!
//! A write has two steps. The first does all that can fail because of the data, and returns a
//! [`Staged`] change that no reader sees. The second commits it.

pub(super) mod alter;
pub(super) mod change;
pub(super) mod context;
pub(super) mod create;
mod few_keys;
pub(super) mod files;
pub(super) mod memory;
mod memory_writer;
mod row_projection;
pub(super) mod stored;
pub(super) mod unique;
pub(super) mod validator;

use std::collections::HashSet;
use std::sync::Arc;

use async_trait::async_trait;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use futures::stream::LocalBoxStream;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::binder::definition::Definition;
use swath_sql::statement::change::Verb;
use swath_storage::load_record::Load;

use self::alter::BindAlter;
use self::change::ChangeTarget;
use self::context::Context;
use super::runtime::shared::blocking;
use crate::write::Target;

/// The rows that a statement writes.
pub(super) type NewRows<'a> = LocalBoxStream<'a, Result<RecordBatch>>;

/// A table that a statement names. Each method reads its latest version, and refuses what this kind
/// of table cannot do.
#[async_trait(?Send)]
pub(super) trait Table {
    async fn scan(&self, context: &dyn Context) -> Result<Arc<dyn TableProvider>>;

    /// Opens it for new rows. If it has unique keys, any other write from now on is a conflict.
    async fn append(&self, context: &dyn Context) -> Result<AppendTarget>;

    /// Opens it for new, updated and deleted rows.
    async fn change(&self, context: &dyn Context, verb: Verb) -> Result<ChangeTarget>;

    async fn alter(&self, context: &dyn Context, bind: BindAlter<'_>) -> Result<Staged>;

    /// Set for the table of a program that stores its rows itself.
    fn as_foreign(&self, _: &dyn Context) -> Option<(Definition, Arc<dyn TableProvider>)> {
        None
    }
}

pub(super) struct AppendTarget {
    pub(super) definition: Definition,
    pub(super) writer: Box<dyn Appender>,
}

/// Adds the rows of one statement to a table. The caller enforces its constraints.
#[async_trait(?Send)]
pub(super) trait Appender {
    /// The parts of the record of the files that COPY INTO has loaded.
    fn load_record(&mut self) -> Result<HashSet<String>>;

    /// The directory or the Delta table that gets the rows, if they go to one.
    fn target(&mut self) -> Option<&mut Target> {
        None
    }

    /// Writes rows that have the columns of the table, with the types of `schema`. `load` is added
    /// to the record in the same commit.
    async fn stage(
        self: Box<Self>,
        context: &dyn Context,
        schema: SchemaRef,
        rows: NewRows<'_>,
        load: Option<Load>,
    ) -> Result<Staged>;
}

/// A complete change that no reader sees yet. Dropping it leaves the table as it was.
#[must_use]
pub(super) struct Staged {
    commit: Box<dyn FnOnce() -> Result<()> + Send>,
    /// The number of rows that were appended to files.
    pub(super) written_count: Option<u64>,
}

impl Staged {
    /// `commit` must pass the commit point. It runs on a thread that may block.
    ///
    /// Call this outside `#[async_trait]` methods. In each of those, rustc proves anew that the
    /// whole engine is `Send`, which takes over ten seconds; see `common::forward_scan`.
    fn new(commit: impl FnOnce() -> Result<()> + Send + 'static) -> Self {
        Staged { commit: Box::new(commit), written_count: None }
    }

    /// A conflict with another writer is a transient error with the code `SerializationFailure`.
    pub(super) async fn commit(self) -> Result<()> {
        blocking(self.commit).await
    }
}

pub(super) fn not_a_table(name: &str) -> Error {
    Error::sql(format!("cannot modify {name}: it is not a table created by CREATE TABLE"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("to write changed rows to a file: COPY (SELECT ...) TO 'file'")
}
