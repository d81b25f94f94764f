//! IMPORT DATABASE: runs the `schema.sql` and `load.sql` that EXPORT DATABASE has written.
//!
//! The scripts are read, and their statements run, as nested statements. So the sandbox and the
//! limits of the session apply to each.
//!
//! Invariant: all of them run in one transaction, which is that of the session if it has one.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use datafusion::common::ScalarValue;
use swath_common::error::{Error, ErrorCode, ErrorKind, Place, Result};
use swath_common::notes::NoteKind;
use swath_common::secrets::mask_option_secrets;
use swath_common::units::{format_counted, quote_literal};
use swath_sql::ast::{Ident, ObjectName, build};
use swath_sql::binder::identifiers::{name_parts, view_key};
use swath_sql::locations::export::{LOAD_SCRIPT, SCHEMA_SCRIPT};
use swath_sql::locations::import::{
    ExportedTables, find_qualified_type, select_script, split_script,
};
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::create::IfExists;
use swath_sql::statement::table_names::DEFAULT_SCHEMA;
use swath_storage::object_store::shown;

use super::commit::end;
use super::transaction::SessionGuard;
use crate::catalog::stored::check_not_database;
use crate::planner::statement::Statement;
use crate::planner::{Planned, Planner};

/// How many characters of a statement an error quotes.
const QUOTED_LEN_MAX: usize = 200;

/// `schema.sql` or `load.sql`.
struct Script {
    /// Its location, without credentials.
    name: String,
    text: String,
}

/// Where a statement is written.
#[derive(Clone, Copy)]
struct Origin<'a> {
    script: &'a Script,
    line: u64,
    sql: &'a str,
}

struct Step<'a> {
    origin: Origin<'a>,
    statement: Statement,
}

pub(super) async fn import_database(planner: &mut Planner<'_>, location: &str) -> Result<Planned> {
    check_not_database(Path::new(location), &planner.executor.storage.sandbox)?;
    let directory = location.trim_end_matches('/');
    let schema = read_script(planner, &format!("{directory}/{SCHEMA_SCRIPT}")).await?;
    let load = read_script(planner, &format!("{directory}/{LOAD_SCRIPT}")).await?;
    let mut tables = ExportedTables::default();
    let definitions = parse_definitions(planner, &schema, &mut tables)?;
    let loads = parse_loads(&load, &tables, directory)?;

    let level = *planner.catalog.default_level.lock();
    let guard = SessionGuard::enter(planner, level).await?;
    let (views, others): (Vec<_>, Vec<_>) = definitions
        .into_iter()
        .partition(|step| matches!(step.statement.parsed, SqlStatement::CreateView(_)));
    for step in others.iter().chain(&loads) {
        run_step(guard.planner, step).await?;
    }
    create_views(guard.planner, views).await?;
    if guard.owns_transaction {
        end(guard.planner, true).await?;
    } else {
        guard.planner.executor.commit()?;
    }
    let loaded = format_counted(loads.len() as u64, "table");
    let outcome = format!("imported {loaded} from {}", quote_literal(&shown(location)));
    guard.planner.executor.notes.set_outcome(outcome);
    Ok(Planned::done())
}

async fn read_script(planner: &Planner<'_>, location: &str) -> Result<Script> {
    let name = shown(location);
    let query = Statement::nested(select_script(location));
    let answer = planner.run_nested(query, &Params::new()).await?;
    let mut texts = Vec::new();
    for batch in answer.batches() {
        for row in 0..batch.num_rows() {
            let value = ScalarValue::try_from_array(batch.column(0), row)?;
            texts.push(value.try_as_str().flatten().unwrap_or_default().to_string());
        }
    }
    let problem = match <[String; 1]>::try_from(texts) {
        Ok([text]) => return Ok(Script { name, text }),
        Err(texts) if texts.is_empty() => "does not exist",
        Err(_) => "matches several files",
    };
    Err(Error::data(format!("cannot import the database: {name} {problem}"))
        .with_code(ErrorCode::UndefinedFile)
        .hint("name the directory that EXPORT DATABASE has written"))
}

fn parse_definitions<'a>(
    planner: &Planner<'_>,
    script: &'a Script,
    tables: &mut ExportedTables,
) -> Result<Vec<Step<'a>>> {
    let mut steps = Vec::new();
    for origin in script.split()? {
        if let Some(name) = find_qualified_type(origin.sql) {
            let message = format!(
                "skipped the type {name}: a type cannot be in a schema; columns of this type keep \
                 its definition"
            );
            planner.executor.notes.add(NoteKind::NoEffect, message);
            continue;
        }
        let parsed = Statement::parse_all(origin.sql, &planner.executor.runtime);
        for mut statement in parsed.map_err(|error| origin.explain(error))? {
            match &mut statement.parsed {
                SqlStatement::CreateTable(table) => {
                    // DuckDB has checked them for the rows of the export.
                    if table.remove_foreign_keys() {
                        let message = format!("imported {} without its foreign keys", table.name);
                        planner.executor.notes.add(NoteKind::NoEffect, message);
                    }
                    tables.add(table);
                }
                // The objects of an export may join those of an existing schema.
                SqlStatement::CreateSchema { if_not_exists, .. } => *if_not_exists = true,
                SqlStatement::Comment(_)
                | SqlStatement::CreateExternalTable(_)
                | SqlStatement::CreateIndex(_)
                | SqlStatement::CreateMacro(_)
                | SqlStatement::CreateSequence(_)
                | SqlStatement::CreateType(_)
                | SqlStatement::CreateView(_) => {}
                // Others could end the transaction, or outlast its rollback.
                _ => return Err(origin.explain(Error::unsupported("this statement in an export"))),
            }
            steps.push(Step { origin, statement });
        }
    }
    Ok(steps)
}

fn parse_loads<'a>(
    script: &'a Script,
    tables: &ExportedTables,
    directory: &str,
) -> Result<Vec<Step<'a>>> {
    let mut steps = Vec::new();
    for origin in script.split()? {
        let parsed = tables.parse_load(origin.sql, directory);
        let parsed = parsed.map_err(|error| origin.explain(error))?;
        steps.push(Step { origin, statement: Statement::new(parsed, Arc::from(origin.sql)) });
    }
    Ok(steps)
}

/// DuckDB lists views by name, so one may come before another that it reads.
async fn create_views(planner: &Planner<'_>, mut views: Vec<Step<'_>>) -> Result<()> {
    let mut missing: HashSet<String> = views.iter().filter_map(Step::view_key).collect();
    while let Some(first) = views.first().map(|view| view.origin) {
        let count = views.len();
        let mut first_error = None;
        let mut waiting = Vec::new();
        for view in views {
            if view.reads_sibling_in(&missing) {
                waiting.push(view);
                continue;
            }
            match run_step(planner, &view).await {
                Ok(()) => {
                    missing.remove(&view.view_key().unwrap_or_default());
                }
                // It may read a view of another schema, or read one through a macro.
                Err(error) if error.code() == ErrorCode::UndefinedTable => {
                    first_error.get_or_insert(error);
                    waiting.push(view);
                }
                Err(error) => return Err(error),
            }
        }
        if waiting.len() == count {
            let cycle = || first.explain(Error::sql("views refer to each other"));
            return Err(first_error.unwrap_or_else(cycle));
        }
        views = waiting;
    }
    Ok(())
}

async fn run_step(planner: &Planner<'_>, step: &Step<'_>) -> Result<()> {
    let catalog = planner.catalog;
    // In DuckDB, the names in a definition are first looked up in its own schema.
    let qualifier = step.relation().map(|(name, _)| qualifier_of(name)).unwrap_or_default();
    let schema = catalog.find_schema(&qualifier).filter(|schema| schema != DEFAULT_SCHEMA);
    catalog.set_search_path(Vec::from_iter(schema));
    // A temporary table would hide the new one, and receive its rows.
    if let Some((name, IfExists::Fail)) = step.relation()
        && catalog.is_relation(&catalog.resolve_key(name))
    {
        let error = Error::sql(format!("a table or view named {name} already exists"))
            .with_code(ErrorCode::DuplicateObject)
            .hint("drop it first, or import into a new catalog");
        return Err(step.origin.explain(error));
    }
    let mut statement = step.statement.clone();
    planner.resolver().apply_name_setting(&mut statement.parsed, statement.token_count);
    let answer = planner.run_nested(statement, &Params::new()).await;
    answer.map(drop).map_err(|error| step.origin.explain(error))
}

/// The parts of a name before the last one.
fn qualifier_of(name: &ObjectName) -> Vec<Ident> {
    let mut parts = name_parts(name);
    parts.pop();
    parts
}

impl Script {
    fn split(&self) -> Result<Vec<Origin<'_>>> {
        let statements =
            split_script(&self.text).map_err(|error| error.at(Place::file(self.name.as_str())))?;
        Ok(statements.into_iter().map(|(line, sql)| Origin { script: self, line, sql }).collect())
    }
}

impl Origin<'_> {
    /// Names the script and the statement in an error. The result has none of the details for which
    /// a statement starts again, because an import cannot do so in the transaction of a session.
    fn explain(self, error: Error) -> Error {
        if error.kind() == ErrorKind::Interrupted {
            return error;
        }
        let path = self.script.name.clone();
        let start = Place::File { path, line: Some(self.line), column: None };
        let sql = mask_option_secrets(self.sql);
        let mut quoted: String = sql.chars().take(QUOTED_LEN_MAX).collect();
        if quoted.len() < sql.len() {
            quoted.push_str("...");
        }
        let message = format!("cannot import the database: {}", error.message());
        let explained = Error::new(error.kind(), message)
            .with_code(error.code())
            .hint(format!("the statement at {start} failed: {quoted}"));
        let place = match error.place() {
            Some(place @ Place::File { .. }) => place.clone(),
            _ => start,
        };
        error.hints().iter().fold(explained.at(place), |explained, hint| explained.hint(hint))
    }
}

impl Step<'_> {
    /// The table or view that it creates.
    fn relation(&self) -> Option<(&ObjectName, IfExists)> {
        match &self.statement.parsed {
            SqlStatement::CreateTable(table) => Some((&table.name, table.if_exists)),
            SqlStatement::CreateView(view) => Some((&view.name, view.if_exists)),
            _ => None,
        }
    }

    fn view_key(&self) -> Option<String> {
        self.relation().map(|(name, _)| view_key(name))
    }

    /// Whether it has an unqualified name that means one of these views of its own schema. Until
    /// that view exists, the name could refer to a table of the default schema.
    fn reads_sibling_in(&self, keys: &HashSet<String>) -> bool {
        let Some((name, _)) = self.relation() else { return false };
        self.statement.table_names().into_iter().any(|table| {
            let mut parts = qualifier_of(name);
            parts.push(build::name(table));
            let key = view_key(&ObjectName::from(parts));
            key != view_key(name) && keys.contains(&key)
        })
    }
}
