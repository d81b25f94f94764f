//! Macros, types and variables. The session keeps all of them as macros.

use std::collections::HashSet;

use datafusion::common::ScalarValue;
use swath_common::error::{Error, ErrorCode, Result};
use swath_sql::ast::{Expr as SqlExpr, build};
use swath_sql::binder::identifiers::written_name;
use swath_sql::desugar;
use swath_sql::macros::{self, Macro};
use swath_sql::params::Params;
use swath_sql::parser::markers;
use swath_sql::statement::create::{CreateMacro, CreateType, IfExists};
use swath_sql::statement::{DropObjects, ObjectKind, Statement as SqlStatement};
use swath_sql::types::type_names::parse_sql_type;
use swath_storage::catalog::Kind;

use super::stored_definitions::{print_definition, split_sources, store_macros};
use crate::catalog::ddl::{creates, drop_stored};
use crate::catalog::session_catalog::{SessionCatalog, check_room_for_definition};
use crate::planner::statement::Statement;
use crate::planner::{Planned, Planner, Request};
use crate::results::answer::Answer;
use crate::runtime::executor::Executor;

pub(super) fn create_macro(
    planner: &Planner<'_>,
    create: &CreateMacro,
    request: Request<'_>,
) -> Result<Planned> {
    let _timer = planner.executor.timer.run();
    let mut statement = request.statement.parsed.clone();
    planner.resolver().expand(&mut statement, &Params::new(), &planner.executor.notes)?;
    let SqlStatement::CreateMacro(expanded) = statement else {
        return Err(Error::internal("expected CREATE MACRO"));
    };
    // A catalog has a file for each overload.
    let written = create.forms.iter().map(|form| {
        SqlStatement::CreateMacro(Box::new(CreateMacro {
            forms: vec![form.clone()],
            ..create.clone()
        }))
    });
    let mut overloads: Vec<_> = macros::define_macros(&expanded).into_iter().zip(written).collect();
    for (((name, _), _), _) in &overloads {
        if name.starts_with(markers::PREFIX)
            || macros::is_variable(name)
            || macros::type_name(name).is_some()
        {
            return Err(Error::sql(format!("the macro name `{name}` is reserved"))
                .hint("choose a name that starts differently"));
        }
    }
    let taken = overloads.iter().find(|((key, _), _)| planner.catalog.has_macro_overload(key));
    if let Some((((name, _), _), _)) = taken
        && !creates(create.if_exists, Kind::Macro, name, Some(Kind::Macro))?
    {
        overloads.clear();
    }
    let existing = planner.catalog.macros();
    for ((key, new), _) in &overloads {
        if existing.get(key).is_some_and(|old| old.is_table() != new.is_table()) {
            let kind = if new.is_table() { "scalar" } else { "table" };
            return Err(Error::sql(format!("{kind} macro `{}` already exists", key.0))
                .with_code(ErrorCode::DuplicateObject)
                .hint(format!("choose another name, or DROP MACRO {} first", key.0)));
        }
    }
    let source = request.statement.source.as_deref();
    define(planner, overloads, source, (create.if_exists, create.is_temporary))
}

pub(super) async fn create_type(
    planner: &Planner<'_>,
    create: &CreateType,
    request: Request<'_>,
) -> Result<Planned> {
    let (mut create, mut source) = (create.clone(), request.statement.source.as_deref());
    let key = macros::type_key(&create.name);
    match create.if_exists {
        _ if !planner.catalog.has_macro(&key) => {}
        IfExists::Replace => {}
        IfExists::Keep => return Ok(Planned::done()),
        IfExists::Fail => {
            return Err(Error::sql(format!("type `{}` already exists", create.name))
                .with_code(ErrorCode::DuplicateObject)
                .hint("use CREATE OR REPLACE TYPE"));
        }
    }
    // An ENUM keeps the labels that its query returns now, and a catalog stores those.
    if let Some(query) = create.labels.take() {
        create.set_labels(distinct_labels(
            &planner.run_nested(Statement::nested(*query), request.params).await?,
        )?);
        source = None;
    }
    let (if_exists, defined) = (create.if_exists, macros::define_type(&create));
    define(
        planner,
        vec![(defined, SqlStatement::CreateType(Box::new(create)))],
        source,
        (if_exists, false),
    )
}

/// The key and the definition of a macro, and the statement that a catalog stores for it.
pub(super) type NewMacro = (((String, usize), Macro), SqlStatement);

fn define(
    planner: &Planner<'_>,
    macros: Vec<NewMacro>,
    source: Option<&str>,
    (if_exists, is_temporary): (IfExists, bool),
) -> Result<Planned> {
    if planner.catalog.has_catalog() && !is_temporary {
        return store_macros(planner, &macros, source, if_exists).map(|()| Planned::done());
    }
    check_room_for_definition(planner.catalog, &planner.executor.runtime)?;
    planner.executor.commit()?;
    let sources = split_sources(source, macros.len());
    for (((key, mut definition), statement), source) in macros.into_iter().zip(sources) {
        if !is_temporary {
            definition.source = source.or_else(|| print_definition(&statement));
        }
        planner.catalog.add_macro(key, definition);
    }
    Ok(Planned::done())
}

pub(super) async fn set_variable(
    planner: &Planner<'_>,
    name: &str,
    value: &SqlExpr,
    request: Request<'_>,
) -> Result<Planned> {
    let mut value = value.clone();
    // A variable keeps the value that its expression has now.
    if macros::is_computed(&value) {
        let query = build::select_value(build::nested(value));
        let (found, logical_type) = planner.first_value(query, request.params).await?;
        value = desugar::literal(&found)?;
        // The literal of a VARIANT is JSON, not a string.
        for step in logical_type.into_iter().flat_map(|it| [it.without_variants(), it]) {
            let (name, state) =
                (step.sql_name(&found.data_type()), planner.catalog.context().state());
            value = parse_sql_type(&name, &state, |_| {}).into_iter().fold(value, build::cast);
        }
    }
    check_room_for_definition(planner.catalog, &planner.executor.runtime)?;
    planner.executor.commit()?;
    let (key, definition) = macros::define_variable(name, value);
    planner.catalog.add_macro(key, definition);
    Ok(Planned::done())
}

pub(super) fn reset_variable(planner: &Planner<'_>, name: &str) -> Result<Planned> {
    planner.executor.commit()?;
    planner.catalog.retain_macros(|(known, _)| *known != macros::variable_key(name));
    Ok(Planned::done())
}

/// Whether a DROP names only macros or types, and no function of the program.
pub(super) fn drops_macros(catalog: &SessionCatalog, drop: &DropObjects) -> bool {
    drop.kind == ObjectKind::Type || dropped_macros(drop).all(|name| catalog.has_macro(&name))
}

pub(super) fn drop_macros(
    catalog: &SessionCatalog,
    executor: &Executor,
    drop: &DropObjects,
) -> Result<Planned> {
    let mut stored: Vec<String> =
        dropped_macros(drop).filter(|name| !catalog.has_temporary_macro(name)).collect();
    let missing: Vec<String> =
        stored.extract_if(.., |name| !catalog.has_stored_macro(name)).collect();
    if let Some(name) = missing.iter().find_map(|name| macros::type_name(name))
        && !drop.if_exists
    {
        return Err(Error::sql(format!("type `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedObject));
    }
    drop_stored(catalog, executor, &stored, true)?;
    catalog.retain_macros(|(known, _)| dropped_macros(drop).all(|name| *known != name));
    Ok(Planned::done())
}

/// The keys of the macros or types that a statement drops.
pub(super) fn dropped_macros(drop: &DropObjects) -> impl Iterator<Item = String> {
    drop.names.iter().map(|name| match drop.kind {
        ObjectKind::Type => macros::type_key(&written_name(name)),
        _ => written_name(name).to_lowercase(),
    })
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
                && seen.insert(label.to_string())
            {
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
