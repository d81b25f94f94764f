//! CREATE VIEW, and the renaming of a view.
//!
//! A view holds syntax, not a plan, so that every statement lists its files again. An external
//! table is a view that also counts as a table.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::datasource::source_as_provider;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::{Error, ErrorCode, Result};
use swath_dataset::provider::file_bytes;
use swath_optimizer::logical::tie_break;
use swath_sql::ast::{ObjectName, Query};
use swath_sql::binder::identifiers::view_key;
use swath_sql::differences::remark_on_syntax;
use swath_sql::macros::type_name;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::create::CreateView;
use swath_sql::statement::source_text::{replace_references, replace_view_name};
use swath_sql::statement::table_names::qualify_references;
use swath_storage::catalog::Kind;

use super::stored_definitions::store_view;
use crate::catalog::ddl::{creates, rename_stored_view};
use crate::catalog::session_catalog::{SessionCatalog, View, check_room_for_definition};
use crate::planner::materialized_view::{discard_view_store, populate_view};
use crate::planner::{Planned, Planner, Request};
use crate::runtime::executor::Executor;

pub(super) async fn create_view(
    planner: &mut Planner<'_>,
    definition: &CreateView,
    request: Request<'_>,
) -> Result<Planned> {
    let _timer = planner.executor.timer.run();
    let (catalog, resolver, name) =
        (planner.catalog, planner.resolver(), view_key(&definition.name));
    let CreateView { if_exists, is_materialized, is_temporary, .. } = *definition;
    let is_stored = catalog.has_catalog() && !is_temporary;
    remark_on_syntax(&request.statement.parsed, &planner.executor.notes);
    let mut view = View::new(definition.renamed_query(), is_materialized);
    let search_path = catalog.search_path();
    let (query, mut macros) = resolver.expand_view(&View { search_path, ..view.clone() })?;
    macros.extend(catalog.macros().into_iter().filter(|(key, _)| type_name(&key.0).is_some()));
    let written = request.statement.source.as_deref();
    let source = written.map(|text| replace_view_name(text, &definition.name)).transpose()?;
    let mut source = source.unwrap_or_else(|| definition.to_string());
    if !catalog.search_path().is_empty() {
        source =
            replace_references(&source, &|name, has_cte| catalog.resolve_reference(name, has_cte))?;
        if !resolver.expand_view(&view).is_ok_and(|(plain, _)| plain == query) {
            view.search_path = catalog.search_path();
            qualify_references(&mut view.query, &|table| catalog.is_relation(&table.value));
        }
    }
    if is_stored && !view.search_path.is_empty() {
        return Err(Error::unsupported("storing a view whose macros depend on the search path")
            .hint("qualify the macro, and the tables in it or in query_table, with their schema"));
    }
    let is_external = matches!(request.statement.parsed, SqlStatement::CreateExternalTable(_));
    let kind = if is_external { Kind::Table } else { Kind::View };
    let existing = if catalog.has_hiding_table(&name) {
        Some(Kind::Table)
    } else if is_temporary && !catalog.has_temporary_view(&name) {
        // It hides what has its name.
        None
    } else {
        catalog.kind_for(kind, &name)
    };
    let keeps_existing = !creates(if_exists, kind, &name, existing)?;
    // The view must be valid when it is created.
    planner.resolver().with_variables(query.clone())?;
    if keeps_existing {
        // Planning a query that is not kept would open all its files.
        Box::pin(planner.bind_part(query.into())).await?;
    } else if is_materialized {
        populate_view(planner, &name, query).await?;
    } else {
        Box::pin(check_query(planner, query)).await?;
    }
    if is_stored {
        store_view(planner, &name, definition, &source, is_external)?;
    } else {
        check_room_for_definition(planner.catalog, &planner.executor.runtime)?;
        planner.executor.commit()?;
    }
    if is_external && existing.is_some() && !keeps_existing {
        catalog.drop_hiding_table(&name)?;
        catalog.drop_session_relation(&name)?;
    }
    if !is_stored && !keeps_existing {
        let source = Some(source);
        view.token_count = request.statement.token_count;
        catalog.add_view(name, View { is_temporary, is_external, source, macros, ..view });
    }
    Ok(Planned::done())
}

/// Plans a query for its errors.
pub(super) async fn check_query(planner: &mut Planner<'_>, query: Query) -> Result<()> {
    planner
        .plan_part(query.into(), async |planner, bound| {
            let query = planner.logical(&bound.statement).await?;
            if let Some(table) = only_table(&query) {
                // Only the files can be at fault, and a scan of no columns finds that.
                let state = planner.catalog.context().state();
                table.scan(&state, Some(&Vec::new()), &[], None).await?;
            } else {
                let query = tie_break::break_ties(query, planner.ties)?;
                planner.runnable(&query, false).await?;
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
    catalog.add_view(view_key(name), View { source, ..view });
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
