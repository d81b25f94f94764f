//! UPDATE, DELETE, MERGE and TRUNCATE of every kind of table, and INSERT with constraints,
//! ON CONFLICT or RETURNING.
//!
//! ```text
//! target    one version of the table, with row IDs: `memory`, `files`, or a table of the catalog
//! collect   queries find the rows of each clause, and spool their IDs and new values
//! apply     the changes are sorted by row ID, checked, and passed to the writer of the table
//! ```
//!
//! Invariant: all queries read the table as it was before the statement, and nothing that can fail
//! because of the data comes after the commit.

mod apply;
mod assigned_column;
mod collect;
mod files;
mod insert;
pub(in crate::engine) mod memory;
mod merge;
pub(in crate::engine) mod target;

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::TableReference;
use datafusion::sql::sqlparser::ast::{Ident, ObjectName, SetExpr, Statement, TableFactor};

use self::collect::Changes;
pub(super) use self::insert::is_checked_insert;
use self::target::{ChangeTarget, Verb};
use super::dml::not_a_table;
use crate::common::error::{Error, Result};
use crate::engine::constraints::table_rules;
use crate::engine::names::relation_key;
use crate::engine::planner::{Planned, Planner, Request};
use crate::engine::read_set::ReadSet;
use crate::engine::remote::Remote;
use crate::engine::stored::change::open_stored;
use crate::engine::stored::rows::empty_copy;
use crate::exec::spool::SpoolWriter;
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::statement::dml::{FilteredChange, target_relation, written_table};
use crate::sql::statement::leading_with::skip_with;
use crate::sql::statement::merge::{Side, visible_name};
use crate::sql::statement::returning::returned_items;
use crate::sql::statement::table_names::other_schema;
use crate::sql::types::logical::LogicalTypes;

/// A statement and its open table.
struct Change<'a> {
    statement: &'a Statement,
    request: Request<'a>,
    verb: Verb,
    name: String,
    table: ChangeTarget,
    /// The names by which the statement refers to the table and its columns.
    side: Side,
    /// A table with the same columns and their defaults, unless the target is a location.
    template: Option<Arc<dyn TableProvider>>,
    types: LogicalTypes,
}

pub(super) async fn plan_change(
    planner: &mut Planner<'_>,
    statement: &Statement,
    request: Request<'_>,
) -> Result<Planned> {
    let filtered = FilteredChange::new(statement)?;
    // Row IDs and spools exist only in this process.
    planner.executor.remote = Remote::default();
    planner.runner.read_set = Some(ReadSet::default());
    let change = Box::pin(open_target(planner, statement, request)).await?;
    let changes = match (statement, filtered) {
        (_, Some(filtered)) if filtered.deletes_all_rows() && !change.returns_rows() => {
            return apply::truncate(change.table.writer).await;
        }
        (_, Some(filtered)) => {
            let mut changes = Changes::new(planner, &change, vec![filtered.clause.clone()])?;
            let target = change.register_target(planner);
            let query = |values| filtered.query(target, values);
            changes.collect(planner, &change, filtered.clause.rows, query, None).await?;
            changes
        }
        (Statement::Merge(sql), _) => Box::pin(merge::collect_merge(planner, &change, sql)).await?,
        (Statement::Insert(sql), _) => {
            Box::pin(insert::collect_insert(planner, &change, sql)).await?
        }
        _ => return Err(Error::internal("expected a statement that changes rows")),
    };
    Box::pin(apply::apply(&mut planner.with_own_types(), change, changes)).await
}

async fn open_target<'a>(
    planner: &Planner<'_>,
    statement: &'a Statement,
    request: Request<'a>,
) -> Result<Change<'a>> {
    let verb = match skip_with(statement) {
        Statement::Delete(_) => Verb::Delete,
        Statement::Insert(_) => Verb::Insert,
        Statement::Merge(_) => Verb::Merge,
        Statement::Truncate(_) => Verb::Truncate,
        _ => Verb::Update,
    };
    let relation = target_relation(statement).ok_or_else(|| not_a_table("this target"))?;
    let written = written_table(statement).ok_or_else(|| not_a_table(&relation.to_string()))?;
    let name = written.to_string();
    let reference = TableReference::parse_str(&name);
    let (mut table, template) =
        if is_quoted(written) || planner.resolver().view(&relation_key(&reference)).is_some() {
            (files::open_files(planner, written, verb).await?, None)
        } else if let Some(stored) = planner.catalog.stored_table(&reference)? {
            let template = empty_copy(planner, &stored, request).await?;
            (open_stored(planner, stored, template.schema()).await?, Some(template))
        } else {
            let provider = planner.catalog.context().table_provider(reference.clone()).await;
            let provider = provider.map_err(|_| Error::undefined_table(reference.table()))?;
            (memory::open_memory(planner, &name, &provider).await?, Some(provider))
        };
    if template.is_some() {
        table.rules = table_rules(planner.catalog, &reference).await?;
    }
    let types = planner
        .catalog
        .default_schema()
        .logical_types
        .get(template.as_ref().unwrap_or(&table.rows));
    let columns = table.schema.fields().iter().map(|field| field.name().clone()).collect();
    let side = Side {
        alias: alias_of(planner, &relation),
        schema: schema_of(&relation),
        columns,
        needs_qualifier: false,
    };
    Ok(Change { statement, request, verb, name, table, side, template, types })
}

/// Whether a name is a location in single quotes.
fn is_quoted(name: &ObjectName) -> bool {
    name.0.first().and_then(|part| part.as_ident()).is_some_and(|it| it.quote_style == Some('\''))
}

impl Change<'_> {
    fn is_files(&self) -> bool {
        self.template.is_none()
    }

    fn returns_rows(&self) -> bool {
        returned_items(self.statement).is_some()
    }

    fn register_target(&self, planner: &mut Planner<'_>) -> TableFactor {
        register(planner, Arc::clone(&self.table.rows), &self.side, &self.types)
    }
}

/// Makes a table visible to the statement's queries. `*` covers only the columns of `side`.
fn register(
    planner: &mut Planner<'_>,
    table: Arc<dyn TableProvider>,
    side: &Side,
    types: &LogicalTypes,
) -> TableFactor {
    let mut types = types.clone();
    types.resize(table.schema().fields().len(), None);
    planner.catalog.default_schema().logical_types.set(&table, types);
    let name =
        planner.add_table_with_virtual_columns(table, side.columns.len(), side.needs_qualifier);
    build::table(name, None, Some(build::alias_in_schema(side.alias.clone(), side.schema.clone())))
}

fn schema_of(table: &TableFactor) -> Option<Ident> {
    match table {
        TableFactor::Table { name, alias: None, args: None, .. } => other_schema(name),
        _ => None,
    }
}

/// The name by which a statement refers to a table. A location gets it from the binder.
fn alias_of(planner: &Planner<'_>, table: &TableFactor) -> Ident {
    let mut statement = build::statement(build::select_all(table.clone()));
    let name = if planner.resolver().bind(&mut statement).is_ok()
        && let Some(Statement::Query(query)) = identifiers::sql_of(&statement)
        && let SetExpr::Select(select) = query.body.as_ref()
        && let Some(from) = select.from.first()
    {
        visible_name(&from.relation)
    } else {
        visible_name(table)
    };
    name.unwrap_or_else(|| Ident::new("unnamed_subquery"))
}

/// A statement has up to four spools at once, beside the operators that fill them.
fn new_spool(planner: &Planner<'_>) -> SpoolWriter {
    let runtime = &planner.executor.runtime;
    SpoolWriter::new(&runtime.task_context(), runtime.memory_limit_bytes() / 32)
}
