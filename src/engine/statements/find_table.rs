//! From a resolved name to its table.

use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, ident, lit};
use futures::TryStreamExt;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::{table_reference, view_key};
use swath_sql::locations::sources::Purpose;
use swath_sql::locations::view_location::only_table;
use swath_sql::statement::table_names::as_location;

use crate::planner::Planner;
use crate::table::files::find_files;
use crate::table::memory::MemoryTable;
use crate::table::stored::CatalogTable;
use crate::table::{Table, not_a_table};

/// Whether a resolved name is a location or a view, which can stand for one.
pub(super) fn names_files(planner: &Planner<'_>, name: &ObjectName) -> bool {
    as_location(name).is_some() || planner.resolver().view(&view_key(name)).is_some()
}

pub(super) async fn find_table(planner: &Planner<'_>, name: &ObjectName) -> Result<Box<dyn Table>> {
    let shown = name.to_string();
    if names_files(planner, name) {
        let sources = planner.resolver().bind_target(name)?;
        return match &sources[..] {
            [one] if one.purpose == Purpose::Read && is_whole_table(planner, name) => {
                let is_view = as_location(name).is_none();
                find_files(&planner.executor.storage, one.clone(), (shown, is_view))
            }
            _ => Err(not_a_table(&shown).hint(
                "to change the files that a view reads, name them: INSERT INTO 'directory' ...",
            )),
        };
    }
    let name = table_reference(name)?;
    if let Some(table) = planner.catalog.stored_table(&name)? {
        return Ok(Box::new(CatalogTable { name, shown, table }));
    }
    let provider = planner.catalog.context().table_provider(name.clone()).await;
    let provider = provider.map_err(|_| Error::undefined_table(name.table()))?;
    Ok(Box::new(MemoryTable { name, shown, provider }))
}

/// Whether a name is not a view, or one with all rows and columns of what it reads.
fn is_whole_table(planner: &Planner<'_>, name: &ObjectName) -> bool {
    let Some(view) = planner.resolver().view_definition(&view_key(name)) else { return true };
    let Some((inner, args)) = only_table(&view.query) else { return false };
    let is_location = args.is_some() || as_location(inner).is_some();
    !view.is_materialized
        && (is_location || view_key(inner) != view_key(name) && is_whole_table(planner, inner))
}

pub(super) async fn has_rows(planner: &Planner<'_>, name: &ObjectName) -> Result<bool> {
    table_has_rows(planner, find_table(&planner.quiet(), name).await?.as_ref()).await
}

/// Whether a column has a value other than NULL.
pub(super) async fn has_values(
    planner: &Planner<'_>,
    name: &ObjectName,
    column: &str,
) -> Result<bool> {
    let table = find_table(&planner.quiet(), name).await?;
    has_matching_row(planner, table.as_ref(), ident(column).is_not_null()).await
}

pub(super) async fn table_has_rows(planner: &Planner<'_>, table: &dyn Table) -> Result<bool> {
    has_matching_row(planner, table, lit(true)).await
}

/// A location without files has no rows.
pub(super) async fn has_matching_row(
    planner: &Planner<'_>,
    table: &dyn Table,
    condition: Expr,
) -> Result<bool> {
    let quiet = planner.quiet();
    let table = match table.scan(&quiet).await {
        Err(error) if error.code() == ErrorCode::UndefinedFile && !error.is_transient() => {
            return Ok(false);
        }
        table => provider_as_source(table?),
    };
    let matching = LogicalPlanBuilder::scan("rows", table, None)?.filter(condition)?;
    let first = matching.project([lit(1)])?.limit(0, Some(1))?;
    let rows = quiet.executor.stream_rows(quiet.plan_declared(&first.build()?).await?).await?;
    rows.try_any(|batch| std::future::ready(batch.num_rows() > 0)).await
}
