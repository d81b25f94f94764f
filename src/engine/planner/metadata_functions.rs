//! DuckDB's metadata functions, such as `duckdb_tables()`. Each call is replaced by a hidden table.
//! The parentheses are optional, unless a table, view or CTE has the same name.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::SystemTime;

use chrono::{DateTime, Offset, TimeDelta, TimeZone, Utc};
use chrono_tz::{OffsetComponents, TZ_VARIANTS};
use datafusion::arrow::array::builder::{ListBuilder, StringBuilder};
use datafusion::arrow::array::{
    ArrayRef, BooleanArray, Int32Array, Int64Array, IntervalMonthDayNanoArray, RecordBatch,
    StringArray,
};
use datafusion::arrow::datatypes::{Fields, IntervalMonthDayNano};
use datafusion::catalog::MemTable;
use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_common::sql_type::sql_type_name;
use swath_functions::registry::is_built_in;
use swath_sql::binder::identifiers::view_key;
use swath_sql::macros::signatures;
use swath_sql::parser::markers::as_written;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::declarations::Declarations;
use swath_sql::statement::setting::StandardSetting;
use swath_sql::statement::table_names::{NamedTable, Replacement, replace_tables};
use swath_storage::object_store::shown;

use super::Planner;
use super::definitions::{create_statement, standard_setting};
use super::information_schema::columns_of;
use crate::catalog::memory_tables::{all_declarations, table_declarations};
use crate::catalog::names::{DATABASE, DATAFUSION_CATALOG, DEFAULT_SCHEMA, RelationName};
use crate::catalog::sequences::Sequence;
use crate::catalog::session_catalog::SessionCatalog;
use crate::runtime::session_runtime::SessionRuntime;

const COLUMNS: &str = "duckdb_columns";
const VIEWS: &str = "duckdb_views";

pub(super) type Columns = Vec<(&'static str, ArrayRef)>;

/// What the functions show of a table or view.
struct Relation {
    name: RelationName,
    is_temporary: bool,
    /// `None` if they cannot be determined.
    fields: Option<Fields>,
    sql: Option<String>,
    declared: Declarations,
}

pub(super) async fn bind_metadata_functions(
    planner: &mut Planner<'_>,
    statement: &mut SqlStatement,
) -> Result<()> {
    let mut used = BTreeSet::new();
    replace_tables(statement, &mut |table| {
        used.extend(find_function(planner.catalog, &table));
        None
    });
    for function in used {
        let Some(columns) = Box::pin(call(planner, &function)).await? else { continue };
        let hidden = planner.add_hidden_table(Arc::new(memory_table(columns)?));
        replace_tables(statement, &mut |table| {
            let is_it = find_function(planner.catalog, &table).as_ref() == Some(&function);
            is_it.then(|| Replacement::Table(hidden.clone()))
        });
    }
    Ok(())
}

async fn call(planner: &Planner<'_>, function: &str) -> Result<Option<Columns>> {
    let (catalog, relations) = (planner.catalog, describe_relations(planner, function));
    Ok(Some(match function {
        COLUMNS => list_columns(&relations.await),
        "duckdb_attached_tables" => list_attached_tables(&planner.executor.runtime),
        "duckdb_constraints" => list_constraints(planner).await?,
        "duckdb_databases" => list_databases(catalog, &planner.executor.runtime),
        "duckdb_functions" => list_functions(catalog),
        "duckdb_indexes" => list_indexes(&all_declarations(catalog).await),
        "duckdb_schemas" => list_schemas(&catalog.schema_names()),
        "duckdb_secrets" => list_secrets(&planner.executor.runtime),
        "duckdb_sequences" => list_sequences(catalog),
        "duckdb_settings" => list_settings(catalog, &planner.executor.runtime),
        "duckdb_tables" => list_relations(&relations.await, "table_name"),
        VIEWS => list_relations(&relations.await, "view_name"),
        "pg_timezone_names" => list_time_zones(),
        _ => return Ok(None),
    }))
}

fn list_databases(catalog: &SessionCatalog, runtime: &SessionRuntime) -> Columns {
    let mut names = catalog.context().catalog_names();
    names.retain(|name| name != DATAFUSION_CATALOG);
    names.sort();
    names.insert(0, DATABASE.to_string());
    let options = runtime.options();
    let mut kinds = vec!["swath"; names.len()];
    for (name, kind) in runtime.storage().attachments.list() {
        names.push(name);
        kinds.push(kind);
    }
    // The clients of a server must not learn the paths of its files.
    let directory = catalog.catalog_directory().filter(|_| !options.is_restricted);
    let mut paths = vec![directory.map(|path| path.display().to_string())];
    paths.resize(names.len(), None);
    vec![
        ("database_name", strings(names.iter())),
        ("path", Arc::new(StringArray::from(paths)) as ArrayRef),
        ("comment", no_comments(names.len())),
        ("internal", booleans(names.iter().map(|_| false))),
        ("type", strings(kinds.iter())),
        ("readonly", booleans(kinds.iter().map(|kind| options.is_read_only || *kind != "swath"))),
    ]
}

/// For SHOW ALL TABLES. Their columns would take a request for each table.
fn list_attached_tables(runtime: &SessionRuntime) -> Columns {
    let tables = runtime.storage().attachments.known_tables();
    let part = |position: usize| strings(tables.iter().map(|parts| &parts[position]));
    vec![("database", part(0)), ("schema", part(1)), ("name", part(2))]
}

fn list_functions(catalog: &SessionCatalog) -> Columns {
    let docs = catalog.function_docs();
    let mut rows: Vec<(String, Option<String>)> =
        docs.into_iter().map(|doc| (doc.name, Some(doc.description))).collect();
    rows.extend(signatures(&catalog.macros()).map(|(name, _)| (name, None)));
    rows.sort();
    let internal = rows.iter().map(|(name, text)| text.is_some() && is_built_in(name));
    vec![
        ("function_name", strings(rows.iter().map(|(name, _)| name))),
        ("description", optional_strings(rows.iter().map(|(_, text)| text.as_deref()))),
        ("internal", booleans(internal)),
    ]
}

/// No column shows a credential, or an option that may contain one.
fn list_secrets(runtime: &SessionRuntime) -> Columns {
    let rows = runtime.storage().objects.list_secrets();
    let mut scopes = ListBuilder::new(StringBuilder::new());
    for (.., scope) in &rows {
        scopes.append_value(scope.iter().map(|scope| Some(shown(scope))));
    }
    vec![
        ("name", strings(rows.iter().map(|(name, ..)| name))),
        ("type", strings(rows.iter().map(|(_, kind, _)| kind))),
        ("persistent", booleans(rows.iter().map(|_| false))),
        ("storage", strings(rows.iter().map(|_| "memory"))),
        ("scope", Arc::new(scopes.finish()) as ArrayRef),
    ]
}

fn list_settings(catalog: &SessionCatalog, runtime: &SessionRuntime) -> Columns {
    let mut rows: Vec<(String, Option<String>)> = Vec::new();
    for (name, setting) in StandardSetting::ALL {
        rows.push((name.to_string(), Some(standard_setting(catalog, runtime, setting))));
    }
    for entry in catalog.context().copied_config().options().entries() {
        if let Some(name) = entry.key.strip_prefix("swath.") {
            rows.push((name.to_string(), entry.value));
        }
    }
    let values = optional_strings(rows.iter().map(|(_, value)| value.as_deref()));
    vec![("name", strings(rows.iter().map(|(name, _)| name))), ("value", values)]
}

async fn describe_relations(planner: &Planner<'_>, function: &str) -> Vec<Relation> {
    let mut relations = Vec::new();
    // A view over one of these functions would describe itself without end.
    if planner.destination.is_column_list() {
        return relations;
    }
    for name in planner.catalog.relation_names() {
        let key = name.key();
        if name.is_internal()
            || function != COLUMNS && planner.catalog.is_view(&key) != (function == VIEWS)
        {
            continue;
        }
        let fields = match columns_of(planner, &name.schema, &name.name).await {
            Ok(schema) => Some(schema.fields().clone()),
            Err(error) => {
                let message = format!("skipped the columns of `{key}`: {}", error.message());
                planner.executor.notes.add(NoteKind::Skipped, message);
                None
            }
        };
        let sql = match function {
            COLUMNS => None,
            _ => create_statement(planner.catalog, &key).await.ok().flatten(),
        };
        let is_temporary =
            planner.catalog.has_catalog() && planner.catalog.has_session_relation(&key);
        let declared =
            table_declarations(planner.catalog, &name.reference()).await.unwrap_or_default();
        relations.push(Relation { name, is_temporary, fields, sql, declared });
    }
    relations
}

async fn list_constraints(planner: &Planner<'_>) -> Result<Columns> {
    let (mut rows, mut column_names) = (Vec::new(), ListBuilder::new(StringBuilder::new()));
    for (table, declared) in all_declarations(planner.catalog).await {
        for check in declared.checks {
            column_names.append_null();
            rows.push((table.clone(), "CHECK", check.name));
        }
        // The columns of a view or of files are expensive to find, and have no constraints.
        if declared.columns.is_empty() && declared.keys.is_empty() {
            continue;
        }
        let schema = columns_of(planner, &table.schema, &table.name).await?;
        let name_of = |idx: usize| schema.fields().get(idx).map(|field| field.name().clone());
        for key in declared.keys {
            column_names.append_value(key.columns.into_iter().map(name_of));
            let kind = if key.is_primary { "PRIMARY KEY" } else { "UNIQUE" };
            rows.push((table.clone(), kind, key.name));
        }
        for (idx, _) in declared.columns.iter().enumerate().filter(|(_, it)| it.is_not_null) {
            column_names.append_value([name_of(idx)]);
            rows.push((table.clone(), "NOT NULL", None));
        }
    }
    Ok(vec![
        ("database_name", strings(rows.iter().map(|_| DATABASE))),
        ("schema_name", strings(rows.iter().map(|(table, ..)| &table.schema))),
        ("table_name", strings(rows.iter().map(|(table, ..)| &table.name))),
        ("constraint_type", strings(rows.iter().map(|(_, kind, _)| kind))),
        ("constraint_column_names", Arc::new(column_names.finish()) as ArrayRef),
        ("constraint_name", optional_strings(rows.iter().map(|(.., name)| name.as_deref()))),
    ])
}

fn list_indexes(tables: &[(RelationName, Declarations)]) -> Columns {
    let mut rows = Vec::new();
    for (table, declared) in tables {
        rows.extend(declared.index_names().map(|index| (table, index)));
    }
    vec![
        ("database_name", strings(rows.iter().map(|_| DATABASE))),
        ("schema_name", strings(rows.iter().map(|(table, _)| &table.schema))),
        ("index_name", strings(rows.iter().map(|(_, index)| index))),
        ("table_name", strings(rows.iter().map(|(table, _)| &table.name))),
        ("comment", no_comments(rows.len())),
        ("is_unique", booleans(rows.iter().map(|_| true))),
        ("is_primary", booleans(rows.iter().map(|_| false))),
        ("expressions", optional_strings(rows.iter().map(|_| None))),
        ("sql", optional_strings(rows.iter().map(|_| None))),
    ]
}

fn list_sequences(catalog: &SessionCatalog) -> Columns {
    let (rows, are_temporary): (Vec<Sequence>, Vec<bool>) = catalog.sequences().into_iter().unzip();
    let numbers = |value: fn(&Sequence) -> Option<i64>| -> ArrayRef {
        Arc::new(rows.iter().map(value).collect::<Int64Array>())
    };
    vec![
        ("database_name", strings(rows.iter().map(|_| DATABASE))),
        ("schema_name", strings(rows.iter().map(|it| it.name.schema().unwrap_or(DEFAULT_SCHEMA)))),
        ("sequence_name", strings(rows.iter().map(|it| it.name.table()))),
        ("comment", no_comments(rows.len())),
        ("temporary", booleans(are_temporary.iter().map(|it| *it && catalog.has_catalog()))),
        ("start_value", numbers(|it| Some(it.start))),
        ("min_value", numbers(|it| Some(it.min))),
        ("max_value", numbers(|it| Some(it.max))),
        ("increment_by", numbers(|it| Some(it.increment))),
        ("cycle", booleans(rows.iter().map(|it| it.cycles))),
        ("last_value", numbers(|it| it.last)),
        ("sql", strings(rows.iter().map(Sequence::to_sql))),
    ]
}

fn list_schemas(names: &[String]) -> Columns {
    vec![
        ("database_name", strings(names.iter().map(|_| DATABASE))),
        ("schema_name", strings(names.iter())),
        ("comment", no_comments(names.len())),
        ("internal", booleans(names.iter().map(|name| name == DEFAULT_SCHEMA))),
    ]
}

fn list_relations(rows: &[Relation], name_column: &'static str) -> Columns {
    let counts: Int64Array =
        rows.iter().map(|row| row.fields.as_ref().map(|fields| fields.len() as i64)).collect();
    vec![
        ("database_name", strings(rows.iter().map(|_| DATABASE))),
        ("schema_name", strings(rows.iter().map(|row| &row.name.schema))),
        (name_column, strings(rows.iter().map(|row| &row.name.name))),
        ("comment", optional_strings(rows.iter().map(|row| row.declared.comment.as_deref()))),
        ("internal", booleans(rows.iter().map(|_| false))),
        ("temporary", booleans(rows.iter().map(|row| row.is_temporary))),
        ("column_count", Arc::new(counts) as ArrayRef),
        ("sql", optional_strings(rows.iter().map(|row| row.sql.as_deref()))),
    ]
}

fn list_columns(relations: &[Relation]) -> Columns {
    let (mut rows, mut defaults) = (Vec::new(), StringBuilder::new());
    for relation in relations {
        let mut declared = relation.declared.columns.iter();
        for (field, position) in relation.fields.iter().flatten().zip(1_i32..) {
            let column = declared.next();
            let default = column.and_then(|it| it.default.as_ref());
            defaults.append_option(default.map(|it| as_written(&it.text)));
            let comment = column.and_then(|column| column.comment.as_deref());
            rows.push((&relation.name, field, comment, position));
        }
    }
    let positions = Int32Array::from_iter_values(rows.iter().map(|(.., position)| *position));
    let fields = || rows.iter().map(|(_, field, ..)| *field);
    vec![
        ("database_name", strings(rows.iter().map(|_| DATABASE))),
        ("schema_name", strings(rows.iter().map(|(table, ..)| &table.schema))),
        ("table_name", strings(rows.iter().map(|(table, ..)| &table.name))),
        ("column_name", strings(fields().map(|field| field.name()))),
        ("column_index", Arc::new(positions) as ArrayRef),
        ("comment", optional_strings(rows.iter().map(|(_, _, comment, _)| *comment))),
        ("internal", booleans(rows.iter().map(|_| false))),
        ("is_nullable", booleans(fields().map(|field| field.is_nullable()))),
        ("data_type", strings(fields().map(|field| sql_type_name(field.data_type())))),
        ("column_default", Arc::new(defaults.finish()) as ArrayRef),
    ]
}

/// The time zones with their current offsets.
fn list_time_zones() -> Columns {
    let now = DateTime::<Utc>::from(SystemTime::now()).naive_utc();
    let offsets: Vec<_> =
        TZ_VARIANTS.iter().map(|zone| zone.offset_from_utc_datetime(&now)).collect();
    let intervals = offsets.iter().map(|offset| {
        IntervalMonthDayNano::new(0, 0, i64::from(offset.fix().local_minus_utc()) * 1_000_000_000)
    });
    vec![
        ("name", strings(TZ_VARIANTS.iter().map(|zone| zone.name()))),
        ("abbrev", strings(offsets.iter().map(ToString::to_string))),
        (
            "utc_offset",
            Arc::new(IntervalMonthDayNanoArray::from_iter_values(intervals)) as ArrayRef,
        ),
        ("is_dst", booleans(offsets.iter().map(|it| it.dst_offset() != TimeDelta::zero()))),
    ]
}

pub(super) fn strings(values: impl Iterator<Item = impl AsRef<str>>) -> ArrayRef {
    Arc::new(values.map(Some).collect::<StringArray>())
}

pub(super) fn optional_strings<'a>(values: impl Iterator<Item = Option<&'a str>>) -> ArrayRef {
    Arc::new(values.collect::<StringArray>())
}

pub(super) fn booleans(values: impl Iterator<Item = bool>) -> ArrayRef {
    Arc::new(BooleanArray::from(values.collect::<Vec<bool>>()))
}

fn no_comments(row_count: usize) -> ArrayRef {
    Arc::new(StringArray::new_null(row_count))
}

pub(super) fn memory_table(columns: Columns) -> Result<MemTable> {
    let columns = columns.into_iter().map(|(name, values)| (name, values, true));
    let batch = RecordBatch::try_from_iter_with_nullable(columns)
        .map_err(|error| Error::internal(error.to_string()))?;
    Ok(MemTable::try_new(batch.schema(), vec![vec![batch]])?)
}

/// The function that a table may be. Its parentheses are optional if nothing else has its name.
fn find_function(catalog: &SessionCatalog, table: &NamedTable<'_>) -> Option<String> {
    let function = Some(view_key(table.name))
        .filter(|it| it.starts_with("duckdb_") || it.starts_with("pg_"))?;
    let is_call = match table.argument_count {
        Some(count) => count == 0,
        None => !table.is_cte && catalog.relation_kind(&function).is_none(),
    };
    is_call.then_some(function)
}
