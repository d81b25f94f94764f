//! Evaluates the clauses of a statement, and spools the resulting changes.
//!
//! One query serves all clauses for the same kind of rows. It chooses a clause for each row, and
//! computes the values of a clause only for the rows that chose it.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, RecordBatch, UInt32Array, UInt64Array, new_null_array,
};
use datafusion::arrow::compute::filter_record_batch;
use datafusion::arrow::compute::kernels::cmp::eq;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, Projection, cast, ident, lit, when,
};
use datafusion::prelude::SessionConfig;
use futures::TryStreamExt;
use swath_common::error::{Error, Result};
use swath_common::row_edits::ROW_ID;
use swath_exec::spool::SpoolWriter;
use swath_sql::ast::{Expr as SqlExpr, Query, build};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::{Action, Clause, Rows};
use swath_sql::types::assignment::TargetColumn;
use swath_sql::types::json_conversion::convert_json;
use swath_sql::types::logical::LogicalTypes;

use super::BoundChange;
use super::assigned_column::resolve_assignments;
use super::merge::Matches;
use crate::catalog::logical_types::convert_rows;
use crate::planner::Planner;
use crate::planner::assignment::{AssignedQuery, Conversion, Target, Writes};
use crate::table::validator::conform;

/// The column with the index of the clause that a row has chosen.
const CHOICE: &str = "__swath_choice";

/// A table up to this size is read by one task, so that `nextval` numbers its rows in order.
const IN_ORDER_ROWS_MAX: usize = 100_000;

/// The changes of a statement.
pub(super) struct Changes {
    pub(super) layout: Layout,
    /// With the schema of the layout.
    pub(super) edits: SpoolWriter,
    /// Whether their row IDs ascend.
    pub(super) are_sorted: bool,
    last_row_id: u64,
    /// With the columns of the table.
    pub(super) inserts: SpoolWriter,
    /// An inserted row is skipped if an earlier one has the same values in one of these keys.
    pub(super) distinct_keys: Vec<Vec<usize>>,
}

/// What is spooled for an updated or deleted row.
#[derive(Clone)]
pub(super) struct Layout {
    pub(super) clauses: Vec<Clause>,
    /// For each clause, the columns that it assigns.
    pub(super) assigned: Vec<Vec<usize>>,
    /// Their values. `None` stands for DEFAULT.
    values: Vec<Vec<Option<SqlExpr>>>,
    /// The columns that some UPDATE assigns, ascending.
    pub(super) updated: Vec<usize>,
    /// Whether an edit has all columns of its row, and not only the updated ones.
    pub(super) has_whole_rows: bool,
    pub(super) carried: Vec<usize>,
    /// The updated partition columns.
    pub(super) moving: Vec<usize>,
    /// The new values of `carried`, the old ones of `moving`, the clause and the row ID.
    pub(super) schema: SchemaRef,
}

impl Layout {
    fn new(planner: &Planner<'_>, change: &BoundChange<'_>, clauses: Vec<Clause>) -> Result<Self> {
        let table = &change.table;
        let generated = table.generated_columns();
        let resolved = clauses.iter().map(|clause| {
            let mut assignments = resolve_assignments(planner, change, clause)?;
            // They are computed when the changes are applied.
            let recomputed = generated.iter().filter(|_| clause.action == Action::Update);
            assignments.extend(recomputed.map(|column| (*column, Some(build::null()))));
            Ok(assignments)
        });
        let resolved = resolved.collect::<Result<Vec<_>>>()?.into_iter();
        let (assigned, values): (Vec<Vec<usize>>, _) =
            resolved.map(|item| item.into_iter().unzip()).unzip();
        let updates = clauses.iter().zip(&assigned).filter(|(it, _)| it.action == Action::Update);
        let updated: BTreeSet<usize> = updates.flat_map(|(_, columns)| columns).copied().collect();
        let mut moving = table.partition_columns.clone();
        moving.retain(|column| updated.contains(column));
        let has_whole_rows = change.returns_rows()
            || !moving.is_empty()
            || !updated.is_empty() && (!table.declared.checks.is_empty() || !generated.is_empty())
            || table
                .declared
                .keys
                .iter()
                .flat_map(|key| &key.columns)
                .any(|it| updated.contains(it));
        let updated = Vec::from_iter(updated);
        let carried: Vec<usize> = match has_whole_rows {
            true => (0..table.schema.fields().len()).collect(),
            false => updated.clone(),
        };
        let types = carried.iter().chain(&moving).map(|it| table.schema.field(*it).data_type());
        let types = types.chain([&DataType::UInt32, &DataType::UInt64]).enumerate();
        let fields = types.map(|(idx, item)| Field::new(format!("c{idx}"), item.clone(), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        Ok(Layout { clauses, assigned, values, updated, has_whole_rows, carried, moving, schema })
    }
}

/// The select list of a query.
#[derive(Default)]
struct SelectList {
    values: Vec<SqlExpr>,
    types: Vec<DataType>,
    /// The item with the index of the chosen clause, unless there is no choice.
    choice: Option<usize>,
    /// The items that are computed only for the rows of one clause, each with that clause.
    guarded: Vec<(usize, u32)>,
    /// The items that are new values, each with its column.
    assigned: Vec<(usize, TargetColumn)>,
    /// The items that stand for a default.
    defaults: Vec<(usize, Expr)>,
}

impl SelectList {
    fn push(&mut self, value: SqlExpr, data_type: &DataType) -> usize {
        self.values.push(value);
        self.types.push(data_type.clone());
        self.values.len() - 1
    }

    /// Adds the choice between the clauses with these indices.
    fn push_choice(&mut self, clauses: &[Clause], indices: &[usize]) {
        if indices.len() > 1 || indices.iter().any(|idx| clauses[*idx].condition.is_some()) {
            let branches = indices.iter().map(|idx| {
                let condition = clauses[*idx].condition.clone();
                (condition.unwrap_or_else(|| build::boolean(true)), build::number(idx))
            });
            self.choice = Some(self.push(build::case(branches, None), &DataType::UInt32));
        }
    }

    /// Adds the values of a clause. Returns the item for each column of its spool, where needed.
    fn push_clause(
        &mut self,
        change: &BoundChange<'_>,
        layout: &Layout,
        idx: usize,
    ) -> Vec<Option<usize>> {
        let (clause, schema) = (&layout.clauses[idx], &change.table.schema);
        let columns: Vec<usize> = match clause.action {
            Action::Insert => (0..schema.fields().len()).collect(),
            _ => [&layout.carried[..], &layout.moving].concat(),
        };
        let needs_old = match clause.action {
            Action::Update => layout.has_whole_rows,
            _ => change.returns_rows(),
        };
        let item = |(at, column): (usize, usize)| {
            let field = schema.field(column);
            let is_new = clause.action == Action::Insert || at < layout.carried.len();
            let given = layout.assigned[idx].iter().position(|it| is_new && *it == column);
            let value = match given.map(|given| layout.values[idx][given].clone()) {
                Some(Some(value)) => value,
                None if clause.action != Action::Insert => {
                    let old = change.side.column(build::name(field.name()));
                    return needs_old.then(|| self.push(old, field.data_type()));
                }
                _ => {
                    let default = change.table.columns[column].default.as_ref()?;
                    self.defaults.push((self.values.len(), default.clone()));
                    build::null()
                }
            };
            self.guarded.push((self.values.len(), idx as u32));
            self.assigned.push((self.values.len(), change.table.columns[column].clone()));
            Some(self.push(value, field.data_type()))
        };
        columns.into_iter().enumerate().map(item).collect()
    }

    /// The plan of the list, with the column that each new value is assigned to.
    fn assign(&self, plan: LogicalPlan) -> AssignedQuery {
        let mut targets = vec![None; self.values.len()];
        for (item, column) in &self.assigned {
            targets[*item] = Some(Target::new(column.field.data_type(), Conversion::Cast));
        }
        AssignedQuery { plan, targets }
    }

    /// Adds the defaults and guards, and casts the values to the types of their columns.
    fn convert(
        &self,
        plan: LogicalPlan,
        given_types: &LogicalTypes,
        config: &SessionConfig,
    ) -> Result<LogicalPlan> {
        let unreported = self.assign(plan.clone()).find_unreported_rounding();
        let (mut values, mut plan) = split_projection(plan);
        if values.len() != self.values.len() {
            return Err(Error::sql("the value of a column must not expand to several columns"));
        }
        for (item, default) in &self.defaults {
            values[*item].clone_from(default);
        }
        for (item, column) in &self.assigned {
            let value = std::mem::take(&mut values[*item]);
            let given_type = given_types.get(*item).and_then(Option::as_ref);
            let value = convert_json(value, given_type, column.sql_type(), plan.schema())?;
            let mut column = column.clone();
            column.reports_rounding |= unreported.contains(item);
            values[*item] = column.cast(value, plan.schema(), config)?;
        }
        if let Some(choice) = self.choice {
            // As a column, the choice is computed once, even if it is volatile.
            let chosen = std::mem::replace(&mut values[choice], ident(CHOICE)).alias(CHOICE);
            let columns = plan.schema().columns().into_iter().map(Expr::Column);
            plan = LogicalPlanBuilder::from(plan).project(columns.chain([chosen]))?.build()?;
            for &(item, clause) in &self.guarded {
                let value = std::mem::take(&mut values[item]);
                values[item] = when(ident(CHOICE).eq(lit(clause)), value).end()?;
            }
        }
        let values = values.into_iter().zip(&self.types).enumerate();
        let values =
            values.map(|(idx, (value, to))| cast(value, to.clone()).alias(format!("c{idx}")));
        Ok(LogicalPlanBuilder::from(plan).project(values)?.build()?)
    }
}

/// The expressions of a query's select list, and their input.
fn split_projection(plan: LogicalPlan) -> (Vec<Expr>, LogicalPlan) {
    let LogicalPlan::Projection(Projection { expr, input, .. }) = plan else {
        return (plan.schema().columns().into_iter().map(Expr::Column).collect(), plan);
    };
    (expr.into_iter().map(Expr::unalias).collect(), Arc::unwrap_or_clone(input))
}

impl Changes {
    pub(super) fn new(
        planner: &Planner<'_>,
        change: &BoundChange<'_>,
        clauses: Vec<Clause>,
    ) -> Result<Self> {
        Ok(Changes {
            layout: Layout::new(planner, change, clauses)?,
            edits: planner.executor.new_spool(),
            are_sorted: true,
            last_row_id: 0,
            inserts: planner.executor.new_spool(),
            distinct_keys: Vec::new(),
        })
    }

    /// Evaluates the clauses for one kind of rows. `query` selects its argument from those rows.
    pub(super) async fn collect(
        &mut self,
        planner: &mut Planner<'_>,
        change: &BoundChange<'_>,
        rows: Rows,
        query: impl FnOnce(Vec<SqlExpr>) -> Query,
        mut matches: Option<&mut Matches>,
    ) -> Result<()> {
        let mut list = SelectList::default();
        let row_id = match rows {
            Rows::SourceOnly => build::identifier(ROW_ID),
            _ => change.side.column(build::name(ROW_ID)),
        };
        list.push(row_id, &DataType::UInt64);
        if let Some(matches) = &matches {
            list.push(matches.source_row_id.clone(), &DataType::UInt64);
        }
        let clauses = &self.layout.clauses;
        let mut indices: Vec<usize> =
            (0..clauses.len()).filter(|it| clauses[*it].rows == rows).collect();
        list.push_choice(clauses, &indices);
        indices.retain(|idx| clauses[*idx].action != Action::Nothing);
        let items: Vec<_> =
            indices.iter().map(|it| list.push_clause(change, &self.layout, *it)).collect();
        let row_count = change.rows.statistics().and_then(|it| it.num_rows.get_value().copied());
        let is_small = row_count.is_some_and(|count| count <= IN_ORDER_ROWS_MAX);
        let statement = SqlStatement::from(query(list.values.clone()));
        let plan = planner
            .plan_with(&statement, change.request, async |planner, bound| {
                let config = planner.catalog.context().copied_config();
                let query = planner.bind_plan(&bound.statement).await?;
                let queries = vec![list.assign(query.plan.clone())];
                let (plan, types) = planner.review(query, &Writes { queries })?;
                let plan = list.convert(plan, &types, &config)?;
                match bound.keeps_order || rows == Rows::SourceOnly || is_small {
                    true => planner.plan_in_order(&plan).await,
                    false => planner.physical(planner.catalog.context().state(), &plan).await,
                }
            })
            .await?;
        let mut batches = planner.executor.stream_rows(plan).await?;
        while let Some(batch) = batches.try_next().await? {
            if let Some(matches) = &mut matches {
                matches.record(&batch)?;
            }
            for (clause, items) in indices.iter().zip(&items) {
                let chosen = match list.choice.map(|choice| batch.column(choice)) {
                    Some(choice) => filter_record_batch(
                        &batch,
                        &eq(choice, &UInt32Array::new_scalar(*clause as u32))?,
                    )?,
                    None => batch.clone(),
                };
                self.push(planner, change, *clause, items, &chosen)?;
            }
        }
        Ok(())
    }

    /// Spools the rows of one clause, whose values are in the columns `items` of `batch`.
    fn push(
        &mut self,
        planner: &Planner<'_>,
        change: &BoundChange<'_>,
        clause: usize,
        items: &[Option<usize>],
        batch: &RecordBatch,
    ) -> Result<()> {
        let inserts = self.layout.clauses[clause].action == Action::Insert;
        let schema =
            &if inserts { change.table.nullable_schema() } else { Arc::clone(&self.layout.schema) };
        let column = |(at, item): (usize, &Option<usize>)| match item {
            Some(item) => Arc::clone(batch.column(*item)),
            None => new_null_array(schema.field(at).data_type(), batch.num_rows()),
        };
        let mut columns: Vec<ArrayRef> = items.iter().enumerate().map(column).collect();
        let mut types = change.table.logical_types();
        if !inserts {
            let ids: &UInt64Array = batch.column(0).as_primitive::<UInt64Type>();
            self.are_sorted &= [self.last_row_id].iter().chain(ids.values()).is_sorted();
            self.last_row_id = ids.values().last().copied().unwrap_or(self.last_row_id);
            columns.push(Arc::new(UInt32Array::from_value(clause as u32, ids.len())));
            columns.push(Arc::clone(batch.column(0)));
            types = self.layout.carried.iter().map(|it| types.get(*it)?.clone()).collect();
        }
        let mut rows = [conform(&columns, schema)?];
        if types.iter().any(Option::is_some) {
            convert_rows(&mut rows, &types, &planner.catalog.context().state())?;
        }
        Ok(if inserts { &mut self.inserts } else { &mut self.edits }.push(&rows[0])?)
    }
}
