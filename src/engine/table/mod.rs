//! Tables as statements change them: in memory, in a catalog, in a directory or in a Delta table.
//!
//! A write has two steps. The first does all that can fail because of the data, and returns a
//! [`Staged`] change that no reader sees. The second commits it.

mod alter;
pub(super) mod change;
pub(super) mod create;
pub(super) mod definition;
pub(super) mod files;
pub(super) mod key_conflicts;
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
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{LogicalPlanBuilder, lit};
use futures::TryStreamExt;
use futures::stream::LocalBoxStream;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{table_reference, view_key};
use swath_sql::statement::alter::AlterOperation;
use swath_sql::statement::change::Verb;
use swath_sql::statement::table_names::as_location;
use swath_storage::load_record::Load;

use self::change::ChangeTarget;
use self::definition::Definition;
use super::planner::Planner;
use super::runtime::shared::blocking;

/// The rows that a statement writes.
pub(super) type NewRows<'a> = LocalBoxStream<'a, Result<RecordBatch>>;

/// A table that a statement names. Each method reads its latest version, and refuses what this kind
/// of table cannot do.
#[async_trait(?Send)]
pub(super) trait Table {
    async fn scan(&self, planner: &Planner<'_>) -> Result<Arc<dyn TableProvider>>;

    /// Opens it for new rows. If it has unique keys, any other write from now on is a conflict.
    async fn append(&self, planner: &Planner<'_>) -> Result<AppendTarget>;

    /// Opens it for new, updated and deleted rows.
    async fn change(&self, planner: &Planner<'_>, verb: Verb) -> Result<ChangeTarget>;

    async fn alter(&self, planner: &Planner<'_>, operations: &[AlterOperation]) -> Result<Staged>;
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

    /// Writes rows that have the columns of the table, with the types of `schema`. `load` is added
    /// to the record in the same commit.
    async fn stage(
        self: Box<Self>,
        planner: &Planner<'_>,
        schema: SchemaRef,
        rows: NewRows<'_>,
        load: Option<Load>,
    ) -> Result<Staged>;
}

/// A complete change that no reader sees yet. Dropping it leaves the table as it was.
#[must_use]
pub(super) struct Staged(Box<dyn FnOnce() -> Result<()> + Send>);

impl Staged {
    /// `commit` must pass the commit point. It runs on a thread that may block.
    ///
    /// Call this outside `#[async_trait]` methods. In each of those, rustc proves anew that the
    /// whole engine is `Send`, which takes over ten seconds; see `common::forward_scan`.
    fn new(commit: impl FnOnce() -> Result<()> + Send + 'static) -> Self {
        Staged(Box::new(commit))
    }

    /// A conflict with another writer is a transient error with the code `SerializationFailure`.
    pub(super) async fn commit(self) -> Result<()> {
        blocking(self.0).await
    }
}

/// Whether a resolved name is a location or a view, which can stand for one.
pub(super) fn names_files(planner: &Planner<'_>, name: &ObjectName) -> bool {
    as_location(name).is_some() || planner.resolver().view(&view_key(name)).is_some()
}

/// The table with a resolved name.
pub(super) async fn find_table(planner: &Planner<'_>, name: &ObjectName) -> Result<Box<dyn Table>> {
    if names_files(planner, name) {
        return files::find_files(planner, name);
    }
    Ok(match planner.catalog.stored_table(&table_reference(name)?)? {
        Some(table) => Box::new(stored::CatalogTable { name: name.clone(), table }),
        None => Box::new(memory::MemoryTable::find(planner, name).await?),
    })
}

/// Whether the table with a resolved name has a row. A location without files has none.
pub(super) async fn has_rows(planner: &Planner<'_>, name: &ObjectName) -> Result<bool> {
    let quiet = planner.quiet();
    let table = match find_table(&quiet, name).await?.scan(&quiet).await {
        Err(error) if error.code() == ErrorCode::UndefinedFile && !error.is_transient() => {
            return Ok(false);
        }
        table => provider_as_source(table?),
    };
    let first =
        LogicalPlanBuilder::scan("rows", table, None)?.project([lit(1)])?.limit(0, Some(1))?;
    let rows = quiet.executor.stream_rows(quiet.plan_declared(&first.build()?).await?).await?;
    rows.try_any(|batch| std::future::ready(batch.num_rows() > 0)).await
}

pub(super) fn not_a_table(name: &str) -> Error {
    Error::sql(format!("cannot modify {name}: it is not a table created by CREATE TABLE"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("to write changed rows to a file: COPY (SELECT ...) TO 'file'")
}
