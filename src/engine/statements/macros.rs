//! CREATE MACRO, CREATE FUNCTION, DROP MACRO, and SET VARIABLE, which defines a macro.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::common::ScalarValue;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{DropFunction, SelectItem, Statement as SqlStatement};

use super::query::plan_with_datafusion;
use crate::common::error::{Error, ErrorCode, Result};
use crate::engine::Statement;
use crate::engine::answer::Answer;
use crate::engine::executor::Executor;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::session_catalog::SessionCatalog;
use crate::engine::session_options::check_room_for_definition;
use crate::engine::stored::IfExists;
use crate::engine::stored::ddl::{drop_stored, store_macro};
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::parser::markers;
use crate::sql::{desugar, macros};

pub(super) async fn create_macro(
    planner: &mut Planner<'_>,
    mut statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    let _timer = planner.executor.timer.run();
    planner.resolver().expand(&mut statement, &planner.executor.notes)?;
    // A variable keeps the value that its expression has now.
    if let Some(value) = macros::computed_value(&mut statement) {
        let query = build::select([SelectItem::UnnamedExpr(build::nested(value.clone()))], []);
        let query = Statement::new(build::statement(build::select_query(query)), "".into());
        let result = planner.runner.run_nested(query, request.params, &planner.executor).await?;
        *value = desugar::literal(&first_value(&result)?)?;
    }
    // An ENUM keeps the labels that its query returns now, and a catalog stores those.
    let mut computed = None;
    if let Some(query) = identifiers::sql_of(&statement).and_then(macros::label_query) {
        let query = Statement::new(build::statement(query), "".into());
        let labels = distinct_labels(
            &planner.runner.run_nested(query, request.params, &planner.executor).await?,
        )?;
        let text =
            identifiers::sql_of_mut(&mut statement).and_then(|sql| macros::set_labels(sql, labels));
        let source = text.map(Arc::from);
        computed = Some(Statement { source, ..Statement::new(statement.clone(), "".into()) });
    }
    let sql = identifiers::sql_of(&statement);
    let Some((key, definition)) = sql.and_then(macros::define_macro) else {
        return plan_with_datafusion(planner, statement, request).await;
    };
    if key.0.starts_with(markers::PREFIX) {
        return Err(Error::sql(format!("the macro name `{}` is reserved", key.0))
            .hint(format!("choose a name that does not start with {}", markers::PREFIX)));
    }
    let replaces = matches!(sql, Some(SqlStatement::CreateMacro { or_replace: true, .. }))
        || matches!(sql, Some(SqlStatement::CreateFunction(function)) if function.or_replace);
    if let Some(name) = macros::type_name(&key.0)
        && !replaces
        && (planner.catalog.has_own_macro(&key.0) || planner.catalog.has_stored_macro(&key.0))
    {
        return Err(Error::sql(format!("type `{name}` already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint("use CREATE OR REPLACE TYPE"));
    }
    if !replaces && planner.catalog.has_macro_overload(&key) {
        return Err(Error::sql(format!("macro `{}` already exists", key.0))
            .with_code(ErrorCode::DuplicateObject)
            .hint("use CREATE OR REPLACE MACRO"));
    }
    let is_temporary = macros::is_variable(&key.0)
        || matches!(sql, Some(SqlStatement::CreateMacro { temporary: true, .. }))
        || matches!(sql, Some(SqlStatement::CreateFunction(function)) if function.temporary);
    if planner.catalog.has_catalog() && !is_temporary {
        let stored = computed.as_ref().unwrap_or(request.statement);
        store_macro(
            planner.resolver(),
            &planner.executor,
            &key,
            stored,
            IfExists::new(replaces, false),
        )?;
        return Ok(Planned::done());
    }
    check_room_for_definition(planner.catalog, &planner.executor.runtime)?;
    planner.executor.commit()?;
    planner.catalog.add_macro(key, definition);
    Ok(Planned::done())
}

pub(super) fn drops_macros(catalog: &SessionCatalog, drop: &DropFunction) -> bool {
    dropped_names(drop).all(|name| {
        catalog.has_own_macro(&name)
            || catalog.has_stored_macro(&name)
            || macros::type_name(&name).is_some()
    })
}

pub(super) fn drop_macros(
    catalog: &SessionCatalog,
    executor: &Executor,
    drop: &DropFunction,
) -> Result<Planned> {
    let mut stored: Vec<String> =
        dropped_names(drop).filter(|name| !catalog.has_own_macro(name)).collect();
    let missing: Vec<String> =
        stored.extract_if(.., |name| !catalog.has_stored_macro(name)).collect();
    if let Some(name) = missing.iter().find_map(|name| macros::type_name(name))
        && !drop.if_exists
    {
        return Err(Error::sql(format!("type `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedObject));
    }
    drop_stored(catalog, executor, &stored, true)?;
    catalog.retain_macros(|(known, _)| dropped_names(drop).all(|name| *known != name));
    Ok(Planned::done())
}

pub(in crate::engine) fn dropped_names(drop: &DropFunction) -> impl Iterator<Item = String> {
    drop.func_desc.iter().map(|function| function.name.to_string().trim_matches('"').to_lowercase())
}

/// The first value of a result, or NULL if it has no rows.
fn first_value(answer: &Answer) -> Result<ScalarValue> {
    let batch = answer.batches().iter().find(|batch| batch.num_rows() > 0);
    Ok(batch
        .map_or(Ok(ScalarValue::Null), |batch| ScalarValue::try_from_array(batch.column(0), 0))?)
}

/// The distinct strings of a result, in the order of their first rows.
fn distinct_labels(answer: &Answer) -> Result<Vec<String>> {
    let column_count = answer.schema().fields().len();
    if column_count != 1 {
        return Err(Error::sql(format!(
            "the query of an ENUM must return one column, got {column_count}"
        )));
    }
    let (mut labels, mut seen) = (Vec::new(), HashSet::<String>::new());
    for batch in answer.batches() {
        for row in 0..batch.num_rows() {
            let value = ScalarValue::try_from_array(batch.column(0), row)?;
            if let Some(label) = value.try_as_str().flatten()
                && !seen.contains(label)
            {
                seen.insert(label.to_string());
                labels.push(label.to_string());
            }
        }
    }
    if labels.is_empty() {
        return Err(Error::unsupported("an ENUM without labels")
            .hint("use a query that returns at least one value that is not NULL"));
    }
    Ok(labels)
}
