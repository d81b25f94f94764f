//! CREATE VIEW, and the renaming of a view.
//!
//! A view holds syntax, not a plan, so that every statement lists its files again. An external
//! table is a view.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::provider::file_bytes;
use swath_optimizer::logical::tie_break;
use swath_sql::ast::{ObjectName, Query};
use swath_sql::binder::identifiers::view_key;
use swath_sql::locations::sources::check_no_nested_statement;
use swath_sql::parser::markers::without_markers;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::create::{CreateView, IfExists};
use swath_sql::statement::rename_view::replace_view_name;
use swath_storage::catalog::Kind;

use super::stored_definitions::store_view;
use crate::catalog::ddl::rename_stored_view;
use crate::catalog::session_catalog::{
    SessionCatalog, UnexpandedView, View, check_room_for_definition,
};
use crate::planner::materialized_view::{discard_view_store, populate_view};
use crate::planner::{Planned, Planner, Request};
use crate::runtime::executor::Executor;

pub(super) async fn create_view(
    planner: &mut Planner<'_>,
    definition: &CreateView,
    request: Request<'_>,
) -> Result<Planned> {
    let _timer = planner.executor.timer.run();
    // A catalog keeps the calls of macros, and the case of table names as they were written.
    let mut statement = SqlStatement::CreateView(Box::new(definition.clone()));
    planner.catalog.resolve_table_case(&mut statement);
    let written = statement.clone();
    let macros = planner.resolver().expand(&mut statement, &planner.executor.notes)?;
    let expanded = statement.clone();
    planner.catalog.resolve_references(&mut statement)?;
    let (SqlStatement::CreateView(view), SqlStatement::CreateView(written)) = (&statement, written)
    else {
        return Err(Error::internal("expected CREATE VIEW"));
    };
    let name = view_key(&view.name);
    if !planner.catalog.search_path().is_empty() {
        check_no_nested_statement(&view.query)?;
    }
    let is_stored = planner.catalog.has_catalog() && !view.is_temporary;
    if is_stored && !planner.catalog.search_path().is_empty() && statement != expanded {
        return Err(Error::unsupported("storing a view whose macros depend on the search path")
            .hint("qualify the table names in the macro with their schema"));
    }
    let exists = planner.catalog.has_temporary_view(&name)
        || is_stored && planner.catalog.stored_kind(&name) == Some(Kind::View);
    if exists && view.if_exists == IfExists::Fail {
        return Err(Error::sql(format!("view `{name}` already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint(format!("use CREATE OR REPLACE VIEW {name} AS ...")));
    }
    let keeps_existing = exists && view.if_exists == IfExists::Keep;
    let query = view.renamed_query();
    // The view must be valid when it is created.
    planner.resolver().with_variables(query.clone())?;
    if keeps_existing {
        Box::pin(bind_query(planner, query.clone())).await?;
    } else if view.is_materialized {
        populate_view(planner, &name, query.clone()).await?;
    } else {
        Box::pin(check_query(planner, query.clone())).await?;
    }
    if is_stored {
        store_view(planner, &name, definition, request.statement.source.as_deref())?;
    } else {
        check_room_for_definition(planner.catalog, &planner.executor.runtime)?;
        planner.executor.commit()?;
    }
    if view.if_exists == IfExists::Replace {
        planner.catalog.drop_hiding_table(&name)?;
    }
    if !is_stored && !keeps_existing {
        let printed = query.to_string();
        let source =
            request.statement.source.clone().filter(|_| without_markers(&printed) != printed);
        let unexpanded =
            (!macros.is_empty()).then(|| Arc::new(UnexpandedView { statement: *written, macros }));
        let CreateView { is_materialized, is_temporary, .. } = **view;
        let view = View { query, is_materialized, is_temporary, source, unexpanded };
        planner.catalog.add_view(name, view);
    }
    Ok(Planned::done())
}

/// Checks the names and types of a query that is not kept. Planning it would open all its files.
async fn bind_query(planner: &mut Planner<'_>, query: Query) -> Result<()> {
    let mut statement = query.into();
    planner.catalog.resolve_table_case(&mut statement);
    planner
        .plan_part(statement, async |planner, bound| {
            planner.logical(&bound.statement).await?;
            Ok(())
        })
        .await
}

/// Plans a query for its errors.
pub(super) async fn check_query(planner: &mut Planner<'_>, query: Query) -> Result<()> {
    let mut statement = query.into();
    planner.catalog.resolve_table_case(&mut statement);
    planner
        .plan_part(statement, async |planner, bound| {
            let query = planner.logical(&bound.statement).await?;
            if let Some(table) = only_table(&query) {
                // Only the files can be at fault, and a scan of no columns finds that.
                let state = planner.catalog.context().state();
                table.scan(&state, Some(&Vec::new()), &[], None).await?;
            } else {
                let query = tie_break::break_ties(query, planner.ties)?;
                planner.runnable(&query, bound.keeps_order).await?;
            }
            Ok(())
        })
        .await
}

/// Gives the view with this key an unused name. A materialized one is computed again when it is
/// read.
pub(super) fn rename_view(
    catalog: &SessionCatalog,
    executor: &Executor,
    key: &str,
    name: &ObjectName,
) -> Result<()> {
    let Some(view) = catalog.temporary_view(key) else {
        rename_stored_view(catalog, executor, key, name)?;
        discard_view_store(catalog, &executor.runtime, key);
        return Ok(());
    };
    let source = view.source.as_deref().map(|text| replace_view_name(text, name)).transpose()?;
    executor.commit()?;
    if view.is_materialized {
        discard_view_store(catalog, &executor.runtime, key);
    }
    catalog.remove_view(key);
    catalog.add_view(view_key(name), View { source: source.map(Arc::from), ..view });
    Ok(())
}

pub(super) fn undefined_view(key: &str) -> Error {
    Error::sql(format!("view `{key}` does not exist")).with_code(ErrorCode::UndefinedTable)
}

/// The table of a query that only selects columns from files.
fn only_table(plan: &LogicalPlan) -> Option<Arc<dyn TableProvider>> {
    match plan {
        LogicalPlan::TableScan(scan) => {
            let table = source_as_provider(&scan.source).ok()?;
            file_bytes(table.as_ref()).is_some().then_some(table)
        }
        LogicalPlan::SubqueryAlias(alias) => only_table(&alias.input),
        LogicalPlan::Projection(projection)
            if projection.expr.iter().all(|expr| expr.try_as_col().is_some()) =>
        {
            only_table(&projection.input)
        }
        _ => None,
    }
}
