//! INSERT INTO a directory: adds a file with the columns and the format of the existing ones, or
//! commits to a Delta table.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Insert, Query, Statement as SqlStatement, TableObject};

use super::copy::{Target, plan_write};
use crate::common::error::{Error, Result};
use crate::dataset::file_selection::ScanHints;
use crate::dataset::{Dataset, listing};
use crate::engine::planner::column_use::InsertColumns;
use crate::engine::planner::resolve::Resolver;
use crate::engine::planner::{Planned, Planner, Request};
use crate::sql::ast::build;
use crate::sql::binder::identifiers::{view_key, written_name};
use crate::sql::binder::tables::Source;
use crate::sql::binder::view_location::only_table;
use crate::sql::parser::markers::BY_NAME;
use crate::storage::object_store::{self, Objects};
use crate::storage::table_format::check_outside_table;

/// Whether an INSERT names a location or a view, such as an external table.
pub(super) fn targets_files(resolver: Resolver<'_>, insert: &Insert) -> bool {
    let TableObject::TableName(name) = &insert.table else { return false };
    let first = name.0.first().and_then(|part| part.as_ident());
    first.is_some_and(|first| first.quote_style == Some('\''))
        || resolver.view(&view_key(name)).is_some()
}

pub(super) async fn plan_insert(
    planner: &mut Planner<'_>,
    insert: &Insert,
    request: Request<'_>,
) -> Result<Planned> {
    let TableObject::TableName(name) = &insert.table else { return Err(internal()) };
    if planner.resolver().view(&view_key(name)).is_some_and(|view| !is_plain_location(&view)) {
        return Err(Error::sql(format!("cannot insert into the view {name}"))
            .hint("insert into the directory that it reads: INSERT INTO 'directory' SELECT ..."));
    }
    let query = source_of(insert)?;
    planner.has_target = true;
    let table = build::table(name.clone(), None, None);
    let sources = planner.resolver().bind(&mut build::statement(build::select_all(table)))?;
    let [source] = &sources[..] else { return Err(internal()) };
    let [location] = &source.locations[..] else {
        return Err(Error::sql("cannot insert into a list of locations").hint("name one directory"));
    };
    let places = planner.executor.runtime.places();
    let path = PathBuf::from(match object_store::is_url(location) {
        true => Objects::check_writable(location).map(|()| location.clone())?,
        false => listing::resolve(location, places)?,
    });
    places.roots.check_target(&path)?;
    let columns: Vec<String> = insert.columns.iter().map(written_name).collect();
    #[cfg(feature = "delta")]
    if let Some((target, schema)) =
        Target::for_delta_insert(&path, &planner.catalog.time_zone(), places)?
    {
        planner.insert_columns = insert_columns(&schema, &columns);
        return plan_write(planner, query, target, &columns, request).await;
    }
    // Before the directory is opened: the log of a table may not be readable as data.
    check_outside_table(&path, &places.objects, &places.roots)?;
    let inferred = open_dataset(planner, source).await?;
    let (dataset, with_decimal_commas) = open_as_written(planner, source, &inferred).await?;
    let target = Target::from_dataset(path, &dataset, inferred, places)?;
    planner.insert_columns =
        InsertColumns { with_decimal_commas, ..insert_columns(&dataset.schema, &columns) };
    plan_write(planner, query, target, &columns, request).await
}

pub(super) async fn open_dataset(planner: &Planner<'_>, source: &Source) -> Result<Arc<Dataset>> {
    let opened =
        planner.open_source(&HashSet::new(), source, &HashMap::new(), ScanHints::default()).await?;
    Ok(Arc::clone(opened.as_dataset().ok_or_else(internal)?.dataset()))
}

/// Opens the target with its converted columns as VARCHAR. Writers cannot produce notations
/// such as `$1,200`, so strings are added as they are given. Also returns the names of the
/// converted columns that have decimal commas.
async fn open_as_written(
    planner: &Planner<'_>,
    source: &Source,
    dataset: &Arc<Dataset>,
) -> Result<(Arc<Dataset>, Vec<String>)> {
    let (converted, others): (Vec<_>, Vec<_>) =
        dataset.columns.iter().partition(|column| column.is_converted);
    if converted.is_empty() {
        return Ok((Arc::clone(dataset), Vec::new()));
    }
    let with_commas = converted.iter().filter(|column| column.notation.decimal == b',');
    let with_commas = with_commas.map(|column| column.name.clone()).collect();
    dataset.notes.use_columns(others.iter().map(|column| column.name.as_str()));
    let mut source = source.clone();
    let types = converted.iter().map(|column| (column.name.to_lowercase(), DataType::Utf8View));
    source.options.types.extend(types);
    Ok((open_dataset(planner, &source).await?, with_commas))
}

/// The columns of the target that a statement lists, or else all of them.
fn insert_columns(schema: &Schema, listed: &[String]) -> InsertColumns {
    let all = || schema.fields().iter().map(|field| field.as_ref().clone());
    let are_listed = listed.first().is_some_and(|first| first != BY_NAME);
    let named = |name: &String| all().find(|field| field.name().eq_ignore_ascii_case(name));
    let fields: Vec<Field> =
        if are_listed { listed.iter().map_while(named).collect() } else { all().collect() };
    InsertColumns { fields, are_listed, ..InsertColumns::default() }
}

fn internal() -> Error {
    Error::internal("an INSERT without a dataset")
}

/// The rows that are to be added.
fn source_of(insert: &Insert) -> Result<DfStatement> {
    let is_plain = insert.on.is_none()
        && insert.or.is_none()
        && !insert.replace_into
        && !insert.ignore
        && insert.returning.is_none()
        && insert.partitioned.is_none()
        && insert.table_alias.is_none()
        && insert.assignments.is_empty();
    match &insert.source {
        Some(query) if is_plain => {
            Ok(DfStatement::Statement(Box::new(SqlStatement::Query(query.clone()))))
        }
        _ => Err(Error::unsupported("this form of INSERT into files").hint(
            "use INSERT INTO 'directory' [(columns)] SELECT ..., or MERGE INTO for an upsert",
        )),
    }
}

/// Whether a view is a location and nothing else.
pub(super) fn is_plain_location(query: &Query) -> bool {
    only_table(query).is_some()
}
