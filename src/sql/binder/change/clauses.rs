//! The clauses that update, delete or insert rows. One query serves all clauses for the same kind of
//! rows. It chooses a clause for each row, and computes a new value only for the rows of its clause:
//!
//! ```text
//! CASE WHEN clause = 0 THEN CAST(value AS type) WHEN clause = 2 THEN default ELSE old END
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, ident, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::row_edits::ROW_ID;
use swath_common::units::HIDDEN;
use swath_plan::builders::projected;

use super::{BoundChange, ChangeQuery, ChangedTable, Role, Side};
use crate::ast::build;
use crate::binder::definition::Definition;
use crate::binder::expr::searched_case;
use crate::binder::plans::plan_columns;
use crate::binder::relation::Relation;
use crate::binder::{Binder, Result};
use crate::statement::change::{Action, FilteredChange, Rows};

/// A clause with the positions of its columns.
pub(super) struct ResolvedClause {
    pub(super) rows: Rows,
    pub(super) condition: Option<ast::Expr>,
    pub(super) action: Action,
    /// `None` stands for DEFAULT.
    pub(super) values: Vec<(usize, Option<ast::Expr>)>,
}

/// The columns of an edit, which is an updated or deleted row: the new values of `carried`, the old
/// ones of `moving`, the index of its clause and its row ID. The clause is NULL if nothing changes.
///
/// A matched row then has its ID in the source. An inserted row has the columns of the table, and
/// then its clause.
#[derive(Clone, Default)]
pub struct Layout {
    /// For each clause, whether it is an UPDATE.
    pub is_update: Vec<bool>,
    /// For each clause, the columns that it updates, including the generated ones.
    pub assigned: Vec<Vec<usize>>,
    /// The columns that some clause updates.
    pub updated: BTreeSet<usize>,
    pub updates_keys: bool,
    /// Whether an edit has all columns of its row, and not only the updated ones.
    pub has_whole_rows: bool,
    pub carried: Vec<usize>,
    /// The updated partition columns.
    pub moving: Vec<usize>,
}

impl Layout {
    pub(super) fn new(clauses: &[ResolvedClause], changed: ChangedTable<'_>) -> Self {
        let (table, generated) = (changed.definition, changed.definition.generated_columns());
        let is_update = clauses.iter().map(|it| it.action == Action::Update).collect();
        let assigned = Vec::from_iter(clauses.iter().map(|clause| match clause.action {
            Action::Update => {
                clause.values.iter().map(|it| it.0).chain(generated.clone()).collect()
            }
            _ => Vec::<usize>::new(),
        }));
        let updated: BTreeSet<usize> = assigned.iter().flatten().copied().collect();
        let mut moving = table.partition_columns.clone();
        moving.retain(|column| updated.contains(column));
        let mut key_columns = table.declared.keys.iter().flat_map(|key| &key.columns);
        let updates_keys = key_columns.any(|column| updated.contains(column));
        let has_whole_rows = changed.written.returning.is_some()
            || updates_keys
            || !moving.is_empty()
            || !updated.is_empty() && (!table.declared.checks.is_empty() || !generated.is_empty());
        let is_carried = |column: &usize| has_whole_rows || updated.contains(column);
        let carried = (0..table.columns.len()).filter(is_carried).collect();
        Layout { is_update, assigned, updated, updates_keys, has_whole_rows, carried, moving }
    }
}

/// A column of a converted query, in terms of the items of the unconverted one. The first item is
/// the choice of a clause.
pub(super) struct Output {
    field: Field,
    /// Each clause that assigns it, with the column and the item. `None` stands for the default.
    new: Vec<(usize, usize, Option<usize>)>,
    /// The item for the rows of other clauses. Without one they get NULL.
    otherwise: Option<usize>,
}

/// The values that the clauses for one kind of rows need.
#[derive(Default)]
pub(super) struct ClauseItems {
    items: Vec<ast::SelectItem>,
    targets: Vec<Option<usize>>,
    outputs: Vec<Output>,
}

impl ClauseItems {
    /// `sides` are the tables whose row IDs follow the clause.
    pub(super) fn new(
        (clauses, rows): (&[ResolvedClause], Rows),
        layout: &Layout,
        table: ChangedTable<'_>,
        sides: &[&Side],
    ) -> Self {
        let mut list = ClauseItems::default();
        let clauses = Vec::from_iter(clauses.iter().enumerate().filter(|(_, it)| it.rows == rows));
        let mut branches = clauses.iter().map(|(idx, it)| {
            let chosen =
                if it.action == Action::Nothing { build::null() } else { build::number(idx) };
            (it.condition.clone().unwrap_or_else(|| build::boolean(true)), chosen)
        });
        let choice = match clauses.len() > 1 || clauses.iter().any(|it| it.1.condition.is_some()) {
            true => build::case(branches, None),
            false => branches.next().map_or_else(build::null, |(_, chosen)| chosen),
        };
        let choice = list.push(choice, None);
        let has = |action| clauses.iter().any(|(_, it)| it.action == action);
        let needs_old = layout.has_whole_rows && has(Action::Update)
            || table.written.returning.is_some() && has(Action::Delete);
        let all = Vec::from_iter(0..table.definition.columns.len());
        let (new, old) = match rows {
            Rows::SourceOnly => (&all, &[][..]),
            _ => (&layout.carried, &layout.moving[..]),
        };
        for (at, &column) in new.iter().chain(old).enumerate() {
            let (field, is_new) = (table.definition.schema.field(column), at < new.len());
            let values = clauses.iter().filter(|_| is_new).filter_map(|(idx, clause)| {
                let given = clause.values.iter().find(|it| it.0 == column).map(|it| it.1.clone());
                let value = given.or((clause.action == Action::Insert).then_some(None))?;
                Some((*idx, column, value.map(|value| list.push(value, Some(column)))))
            });
            let values = values.collect();
            let otherwise = needs_old.then(|| list.push(sides[0].column(field.name()), None));
            let name = format!("{} {}", if is_new { "new" } else { "old" }, field.name());
            list.outputs.push(Output {
                field: field.clone().with_name(name),
                new: values,
                otherwise,
            });
        }
        list.add_output("clause", DataType::UInt32, choice);
        for (side, name) in sides.iter().zip(["row", "source row"]) {
            let id = list.push(side.column(ROW_ID), None);
            list.add_output(name, DataType::UInt64, id);
        }
        list
    }

    fn push(&mut self, value: ast::Expr, target: Option<usize>) -> usize {
        let idx = self.targets.len();
        self.items.push(build::item(value, build::name(format!("{HIDDEN}value{idx}"))));
        self.targets.push(target);
        idx
    }

    fn add_output(&mut self, name: &str, data_type: DataType, item: usize) {
        let field = Field::new(name, data_type, true);
        self.outputs.push(Output { field, new: Vec::new(), otherwise: Some(item) });
    }

    pub(super) fn bind(
        self,
        role: Role,
        bind_items: impl FnOnce(ast::Select) -> Result<Relation>,
    ) -> Result<ChangeQuery> {
        let ClauseItems { items, targets, outputs } = self;
        let query = ChangeQuery::new(role, bind_items(build::select(items, []))?)?;
        if query.targets.len() != targets.len() {
            let message = "the value of a column must not expand to several columns";
            return Err(Error::sql(message).into());
        }
        Ok(ChangeQuery { targets, outputs, ..query })
    }
}

impl Binder<'_> {
    pub(super) fn bind_filtered(
        &mut self,
        change: &FilteredChange,
        with: Option<ast::With>,
        table: ChangedTable<'_>,
        bound: &mut BoundChange,
    ) -> Result<()> {
        let (from, selection) = (change.others.clone(), change.selection.clone());
        let has_others = !from.is_empty();
        bound.is_delete_without_where =
            change.clause.action == Action::Delete && selection.is_none();
        if bound.is_delete_without_where && !has_others && table.written.returning.is_none() {
            let nothing = Relation::new(LogicalPlanBuilder::empty(false).build()?);
            bound.queries.push(ChangeQuery::new(Role::Truncate, nothing)?);
            return Ok(());
        }
        let (clauses, side) = ([table.resolve_clause(&change.clause)?], table.side());
        bound.layout = Layout::new(&clauses, table);
        let items =
            ClauseItems::new((&clauses[..], Rows::TargetOnly), &bound.layout, table, &[&side]);
        let query = items.bind(Role::Filtered, |select| {
            self.bind_beside(&table.bind_rows()?, &ast::Select { from, selection, ..select }, with)
        })?;
        // A DELETE can match a row many times, and needs nothing but its clause and its ID.
        let is_distinct = has_others && query.targets.len() == 2;
        bound.queries.push(ChangeQuery { is_distinct, ..query });
        Ok(())
    }
}

impl ChangeQuery {
    pub fn has_clauses(&self) -> bool {
        !self.outputs.is_empty()
    }

    /// Gives the query of some clauses the columns of their [`Layout`]. The items `exact` must be
    /// stored unchanged.
    pub fn convert(
        &mut self,
        table: &Definition,
        exact: &[usize],
        state: &SessionState,
    ) -> Result<(), Error> {
        let (mut items, mut plan): (Vec<Expr>, _) = match std::mem::take(&mut self.plan) {
            LogicalPlan::Projection(it) => {
                (it.expr.into_iter().map(Expr::unalias).collect(), Arc::unwrap_or_clone(it.input))
            }
            other => (plan_columns(&other), other),
        };
        let has_choice = items[0].as_literal().is_none();
        if has_choice {
            // As a column, the choice is computed once, even if it is volatile.
            let (name, mut columns) = (format!("{HIDDEN}choice"), plan_columns(&plan));
            columns.push(std::mem::replace(&mut items[0], ident(&name)).alias(&name));
            plan = projected(plan, columns)?;
        } else if self.is_distinct {
            let ids = projected(plan, vec![items[1].clone()])?;
            plan = LogicalPlanBuilder::from(ids).distinct()?.build()?;
        }
        let mut values = Vec::new();
        for Output { field, new, otherwise } in &self.outputs {
            let mut branches = Vec::new();
            for &(clause, column, item) in new {
                let mut column = table.columns[column].clone();
                column.is_exact |= item.is_some_and(|item| exact.contains(&item));
                let (value, given) = match item {
                    Some(item) => (items[item].clone(), self.logical_types[item].as_ref()),
                    None => (column.default.clone().unwrap_or_default(), None),
                };
                let value = column.assign(value, given, plan.schema(), state)?.unalias();
                branches.push((items[0].clone().eq(lit(clause as i64)), value));
            }
            let otherwise = otherwise.map(|item| items[item].clone());
            let value = match has_choice && !branches.is_empty() {
                true => searched_case(branches, otherwise),
                false => branches.pop().map(|(_, value)| value).or(otherwise).unwrap_or_default(),
            };
            let name = format!("{HIDDEN}{}", field.name());
            values.push(cast(value, field.data_type().clone()).alias(name));
        }
        self.plan = projected(plan, values)?;
        Ok(())
    }
}
