//! INSERT, UPDATE, DELETE, MERGE and TRUNCATE. Each becomes a list of queries, which the engine runs
//! in order. A query may read rows that the engine has spooled from the ones before it.
//!
//! The DML of DataFusion 55 is not used, because it passes the target table only the filters that
//! remain after optimization. If none remains because no row can match, it deletes every row.

mod assignments;
mod clauses;
mod insert;
mod merge;

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{ScalarValue, TableReference};
use datafusion::datasource::empty::EmptyTable;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, ident, lit};
use datafusion::sql::sqlparser::ast::{self, Ident};
use swath_common::error::Error;
use swath_common::row_edits::ROW_ID;
use swath_common::traverse::Traverse;
use swath_plan::builders::projected;

pub use self::clauses::Layout;
use self::clauses::Output;
pub use self::merge::matched_schema;
use super::definition::{ACTION, Definition};
use super::identifiers::{name_parts, normalize};
use super::plans::qualify;
use super::relation::Relation;
use super::scope::{Input, Outer, Visibility};
use super::{Binder, Result};
use crate::ast::build;
use crate::ast::visit::change_outside_subqueries;
use crate::locations::fields::KeyText;
use crate::locations::sources::stem;
use crate::parser::written_headers;
use crate::statement::change::{Change, ChangeKind, Verb};
use crate::statement::table_names::{as_location, other_schema};
use crate::types::logical::{LogicalType, LogicalTypes};

/// The alias of the subplan that stands for spooled rows.
const SPOOL: &str = "__swath_hidden_spool";

/// The table that a change is bound against.
#[derive(Clone, Copy)]
pub struct ChangedTable<'a> {
    pub definition: &'a Definition,
    /// Its rows, with their IDs. `None` if the statement only appends.
    pub rows: Option<&'a Arc<dyn TableProvider>>,
    /// The statement as it was written, which names the columns of its queries.
    pub written: &'a Change,
}

/// A statement that changes rows.
pub struct BoundChange {
    pub verb: Verb,
    /// There is at least one. The first reads no spool.
    pub queries: Vec<ChangeQuery>,
    /// RETURNING, over a spool with [`Definition::returned_schema`].
    pub returning: Option<ChangeQuery>,
    /// The names of its columns as they are written.
    pub headers: Option<Vec<Option<String>>>,
    pub layout: Layout,
    /// An inserted row is skipped if an earlier one has the same values in one of these keys.
    pub distinct_keys: Vec<Vec<usize>>,
    pub is_delete_without_where: bool,
    /// A warning about how the columns of an INSERT were matched.
    pub note: Option<String>,
}

/// What the rows of a query are. Those of clauses have the columns that [`Layout`] describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// The rows of an INSERT. With ON CONFLICT, they are the source of a MERGE.
    NewRows,
    /// The source of a MERGE.
    Source,
    /// The clauses for matched rows. The spool has the source.
    Matched,
    /// The clauses for the other rows of the target. The spool has [`matched_schema`].
    TargetOnly,
    /// The clauses for the other rows of the source, which are those in the spool.
    SourceOnly,
    /// The one clause of an UPDATE or a DELETE.
    Filtered,
    /// It has no rows: all rows of the table are deleted without being read.
    Truncate,
    Returning,
}

/// One query of a change. Its new values are converted to the types of their columns in a second
/// step, because the types of text files depend on where their fields go.
pub struct ChangeQuery {
    pub role: Role,
    pub plan: LogicalPlan,
    pub logical_types: LogicalTypes,
    /// For each column of the unconverted plan, the column of the table that it is assigned to.
    pub targets: Vec<Option<usize>>,
    /// Whether its rows must be computed in the order in which they are stored.
    pub keeps_order: bool,
    outputs: Vec<Output>,
    is_distinct: bool,
}

impl ChangeQuery {
    fn new(role: Role, rows: Relation) -> Result<Self> {
        Ok(ChangeQuery {
            role,
            logical_types: rows.logical_types(),
            targets: vec![None; rows.columns.len()],
            plan: rows.into_result()?,
            keeps_order: matches!(role, Role::Source | Role::SourceOnly | Role::Returning),
            outputs: Vec::new(),
            is_distinct: false,
        })
    }

    /// Its plan over these spooled rows.
    pub fn read_from(&self, spool: Arc<dyn TableProvider>) -> Result<LogicalPlan, Error> {
        let rows = LogicalPlanBuilder::scan(SPOOL, provider_as_source(spool), None)?.build()?;
        let plan = self.plan.clone().transform_down(|node| {
            Ok(if is_spool(&node) { Transformed::yes(rows.clone()) } else { Transformed::no(node) })
        })?;
        Ok(plan.data.transform_up(|node| node.recompute_schema().map(Transformed::yes))?.data)
    }
}

/// The rows of the source in a query of the clauses of a MERGE, without their IDs.
pub fn find_source(mut plan: &LogicalPlan) -> Result<LogicalPlan, Error> {
    while !is_spool(plan) {
        let has_spool = |it: &&LogicalPlan| it.exists(|it| Ok(is_spool(it))).unwrap_or_default();
        let input = plan.inputs().into_iter().find(has_spool);
        plan = input.ok_or_else(|| Error::internal("expected the source of a MERGE"))?;
    }
    let rows = plan.inputs()[0];
    let columns = rows.schema().columns().into_iter().filter(|column| column.name != ROW_ID);
    Ok(projected(rows.clone(), columns.map(Into::into).collect())?)
}

fn is_spool(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::SubqueryAlias(node) if node.alias.table() == SPOOL)
}

pub(super) fn scan(rows: Arc<dyn TableProvider>) -> Result<LogicalPlan> {
    Ok(LogicalPlanBuilder::scan("__swath_hidden_rows", provider_as_source(rows), None)?.build()?)
}

fn spool_of(schema: SchemaRef) -> Result<LogicalPlan> {
    qualify(scan(Arc::new(EmptyTable::new(schema)))?, SPOOL)
}

/// The name by which a statement refers to its target or its source.
pub(super) struct Side {
    pub(super) alias: Ident,
    /// Set for a table outside the default schema that has no explicit alias.
    pub(super) schema: Option<Ident>,
}

impl Side {
    fn column(&self, name: &str) -> ast::Expr {
        ast::Expr::CompoundIdentifier(vec![self.alias.clone(), build::name(name)])
    }

    /// Rows as a table with this name. `*` covers only the columns that `types` describes.
    pub(super) fn bind(
        &self,
        plan: LogicalPlan,
        types: &[Option<LogicalType>],
        outer: Outer<'_>,
    ) -> Result<Input> {
        let mut rows = Relation::new(plan);
        rows.columns
            .iter_mut()
            .zip(types)
            .for_each(|(it, given)| it.logical_type.clone_from(given));
        let name = match &self.schema {
            Some(schema) => TableReference::partial(normalize(schema), normalize(&self.alias)),
            None => TableReference::bare(normalize(&self.alias)),
        };
        let (width, mut input) = (rows.columns.len(), rows.into_table(name, outer)?);
        for column in &mut input.columns_mut()[types.len()..width] {
            column.visibility = Visibility::Virtual;
        }
        Ok(input)
    }
}

impl ChangedTable<'_> {
    /// Its name if it has no alias.
    fn own_name(&self) -> Ident {
        let name = &self.written.table;
        let own = as_location(name).map(stem).map(build::name).or_else(|| name_parts(name).pop());
        own.unwrap_or_else(|| build::name(""))
    }

    fn side(&self) -> Side {
        match self.written.alias.clone() {
            Some(alias) => Side { alias, schema: None },
            None => Side { alias: self.own_name(), schema: other_schema(&self.written.table) },
        }
    }

    fn bind_rows(&self) -> Result<Input> {
        let rows =
            self.rows.ok_or_else(|| Error::internal("the table is only open for appends"))?;
        self.side().bind(scan(Arc::clone(rows))?, &self.definition.logical_types(), None)
    }
}

impl Binder<'_> {
    pub(super) fn bind_change(&mut self, change: &Change) -> Result<BoundChange> {
        let table = self.environment.target.ok_or_else(|| Error::internal("expected a table"))?;
        table.rows.iter().for_each(|rows| self.requests.add_table(rows.as_ref()));
        let returned = table.written.returning.clone().map(|items| build::select(items, []));
        let mut bound = BoundChange {
            verb: change.verb(),
            queries: Vec::new(),
            returning: None,
            headers: returned.and_then(|select| written_headers(&build::select_query(select))),
            layout: Layout::default(),
            distinct_keys: Vec::new(),
            is_delete_without_where: false,
            note: None,
        };
        match &change.kind {
            ChangeKind::Insert(insert) => self.bind_insert(insert, table, &mut bound)?,
            ChangeKind::Merge(merge) => self.bind_merge(merge, table, &mut bound)?,
            ChangeKind::Filtered(filtered) => {
                let with = change.with.as_ref().and_then(|query| query.with.clone());
                self.bind_filtered(filtered, with, table, &mut bound)?
            }
        }
        let returning = change.returning.clone().map(|items| self.bind_returning(items, table));
        Ok(BoundChange { returning: returning.transpose()?, ..bound })
    }

    fn bind_returning(
        &mut self,
        mut items: Vec<ast::SelectItem>,
        table: ChangedTable<'_>,
    ) -> Result<ChangeQuery> {
        const MERGE_ACTION: &str = "merge_action";
        let is_action = |expr: &ast::Expr| matches!(expr, ast::Expr::Identifier(it) if it.value.eq_ignore_ascii_case(MERGE_ACTION));
        for item in items.iter_mut().filter(|_| table.written.verb() == Verb::Merge) {
            if matches!(item, ast::SelectItem::UnnamedExpr(expr) if is_action(expr)) {
                *item = build::item(build::identifier(ACTION), Ident::new(MERGE_ACTION));
            }
            change_outside_subqueries::<Error>(item, |expr| {
                if is_action(expr) {
                    *expr = build::identifier(ACTION);
                }
                Ok(())
            })?;
        }
        let rows = match table.definition.key_text.as_ref().map(KeyText::table) {
            // The files stand for the spool, so that the keys are bound as in a query.
            Some(files) => {
                self.requests.add_table(files.as_ref());
                let columns = table.definition.schema.fields().iter().map(|it| ident(it.name()));
                let action = lit(ScalarValue::new_utf8view("UPDATE")).alias(ACTION);
                qualify(projected(scan(files)?, columns.chain([action]).collect())?, SPOOL)?
            }
            None => spool_of(table.definition.returned_schema())?,
        };
        let rows = table.side().bind(rows, &table.definition.logical_types(), None)?;
        let rows = self.bind_beside(&rows, &build::select(items, []), None)?;
        ChangeQuery::new(Role::Returning, rows)
    }

    /// Binds the clauses of a SELECT over `first` and the tables in its FROM clause.
    pub(super) fn bind_beside(
        &mut self,
        first: &Input,
        select: &ast::Select,
        with: Option<ast::With>,
    ) -> Result<Relation> {
        let query = ast::Query { with, ..build::select_query(select.clone()) };
        self.bind_around_body(&query, None, &mut |binder, modifiers| {
            let input = binder.join_tables(first.clone(), &select.from, None)?;
            binder.bind_select_over(select, &input, modifiers, None)
        })
    }
}
