//! MERGE INTO. The source is evaluated once. A join finds the matched rows, and two more queries
//! the others, so a clause sees only the tables that it has rows of.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, BooleanArray, BooleanBufferBuilder, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::datasource::ViewTable;
use datafusion::logical_expr::{LogicalPlan, Projection, col};
use futures::TryStreamExt;
use swath_common::error::Result;
use swath_common::row_edits::{ROW_ID, split_row_id};
use swath_common::units::unique_names;
use swath_exec::spool::SpoolWriter;
use swath_sql::ast::{Expr as SqlExpr, build};
use swath_sql::binder::BoundPlan;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::change::{Rows, value_items};
use swath_sql::statement::merge::{LoweredMerge, Merge, Side, select_unmatched};
use swath_sql::types::logical::LogicalTypes;

use super::BoundChange;
use super::assigned_column::resolve_assignments;
use super::collect::Changes;
use crate::planner::Planner;
use crate::planner::assignment::{AssignedQuery, Conversion, Target, Writes};
use crate::planner::rebind::Planning;
use crate::runtime::batches::Batches;
use crate::statements::changed_table::{alias_of, register};
use crate::table::definition::TableKind;

/// The source of a MERGE.
pub(super) struct MergeSource {
    pub(super) schema: SchemaRef,
    pub(super) rows: Batches,
    pub(super) side: Side,
    pub(super) types: LogicalTypes,
}

/// The rows that the join has matched.
pub(super) struct Matches {
    pub(super) source_row_id: SqlExpr,
    /// A bit for each row of each batch of the source.
    is_unmatched: Vec<BooleanBufferBuilder>,
    /// The row IDs of the target, if a clause is for the others.
    targets: Option<SpoolWriter>,
}

impl Matches {
    /// `pairs` starts with the row IDs of the target and of the source.
    pub(super) fn record(&mut self, pairs: &RecordBatch) -> Result<()> {
        for id in pairs.column(1).as_primitive::<UInt64Type>().values() {
            let (batch, position) = split_row_id(*id);
            self.is_unmatched[batch].set_bit(position as usize, false);
        }
        self.targets.as_mut().map_or(Ok(()), |targets| Ok(targets.push(&pairs.project(&[0])?)?))
    }
}

pub(super) async fn collect_merge(
    planner: &mut Planner<'_>,
    change: &BoundChange<'_>,
    merge: &Merge,
) -> Result<Changes> {
    // A sample of the files of a location may lack some of its columns.
    planner.executor.files.select_all();
    // A few corrections may all look like numbers, and `upper(code)` must still bind.
    let strings = change.table.schema.fields().iter().filter(|it| it.data_type().is_string());
    planner.expected_columns = strings.map(|field| field.as_ref().clone()).collect();
    planner.has_target = true;
    let alias = alias_of(planner, &merge.source);
    let query = SqlStatement::from(build::select_all(merge.source.clone()));
    let (change, lowered, plan, side, types) = planner
        .plan_with(&query, change.request, async |planner, bound| {
            let rows = planner.bind_plan(&bound.statement).await?;
            let fields = rows.plan.schema().fields().iter();
            let columns = unique_names(fields.map(|field| field.name().clone()));
            let side = Side::new(&merge.source, alias.clone(), columns);
            // As for INSERT: a directory has its partition keys last, wherever they were in its
            // source.
            let is_star_by_name = change.table.kind == TableKind::Files
                && sorted_names(&side) == sorted_names(&change.side);
            let lowered = LoweredMerge::new(merge, &change.side, &side, is_star_by_name)?;
            let mut change = change.clone();
            let queries =
                Box::pin(bind_clauses(planner, &mut change, &lowered, &rows, &side)).await?;
            let (plan, types) = planner.review(rows, &Writes { queries })?;
            Ok((change, lowered, planner.plan_in_order(&plan).await?, side, types))
        })
        .await?;
    let (schema, rows) = (plan.schema(), planner.executor.stream_rows(plan).await?);
    merge_source(planner, &change, lowered, MergeSource { schema, rows, side, types }).await
}

/// The clauses as queries over the plan of the source. They never run: the source is read before
/// the queries that do, and the types of its text files depend on what the clauses do with them.
/// For the same reason, this marks the columns of the table that must report rounded values.
async fn bind_clauses(
    planner: &Planner<'_>,
    change: &mut BoundChange<'_>,
    merge: &LoweredMerge,
    source: &BoundPlan,
    side: &Side,
) -> Planning<Vec<AssignedQuery>> {
    let Some(mut enclosing) = planner.for_enclosing_queries() else { return Ok(Vec::new()) };
    let columns = source.plan.schema().columns().into_iter().zip(&side.columns);
    let columns = columns.map(|(column, name)| col(column).alias(name)).collect();
    let rows = Projection::try_new(columns, Arc::new(source.plan.clone()))?;
    let rows = Arc::new(ViewTable::new(LogicalPlan::Projection(rows), None));
    let relation = register(&mut enclosing, rows, side, &source.logical_types);
    let target = change.register_target(&mut enclosing);
    let mut queries = Vec::new();
    for rows in [Rows::Matched, Rows::SourceOnly] {
        let (mut values, mut targets) = (vec![build::null()], vec![None]);
        let mut assigned = Vec::new();
        for clause in merge.clauses.iter().filter(|clause| clause.rows == rows) {
            let test = |it: SqlExpr| build::case([(it, build::boolean(true))], None);
            values.extend(clause.condition.clone().map(test));
            targets.resize(values.len(), None);
            for (column, value) in resolve_assignments(planner, change, clause)? {
                let Some(value) = value else { continue };
                let data_type = change.table.schema.field(column).data_type();
                assigned.push((values.len(), column));
                values.push(value);
                targets.push(Some(Target::new(data_type, Conversion::Cast)));
            }
        }
        let query = match rows {
            Rows::Matched => merge.select_matched(values, target.clone(), relation.clone()),
            _ => build::select_from(value_items(values), relation.clone()),
        };
        let query = SqlStatement::from(query);
        let plan = enclosing.bind_enclosing_query(query, change.request, planner).await?;
        let query = AssignedQuery { plan, targets };
        let unreported = query.find_unreported_rounding();
        for (item, column) in assigned {
            change.table.columns[column].reports_rounding |= unreported.contains(&item);
        }
        queries.push(query);
    }
    Ok(queries)
}

fn sorted_names(side: &Side) -> Vec<String> {
    let mut names: Vec<String> = side.columns.iter().map(|name| name.to_lowercase()).collect();
    names.sort();
    names
}

pub(super) async fn merge_source(
    planner: &Planner<'_>,
    change: &BoundChange<'_>,
    merge: LoweredMerge,
    source: MergeSource,
) -> Result<Changes> {
    let planner = &mut planner.with_independent_types();
    let has_clause = |rows: Rows| merge.clauses.iter().any(|clause| clause.rows == rows);
    let mut changes = Changes::new(planner, change, merge.clauses.clone())?;
    let (schema, mut spool) = (source.schema, planner.executor.new_spool());
    let mut batches = source.rows;
    while let Some(batch) = batches.try_next().await? {
        spool.push(&batch)?;
    }
    drop(batches);
    let fields = schema.fields().iter().zip(&source.side.columns);
    let fields = fields.map(|(field, name)| Field::new(name, field.data_type().clone(), true));
    let rows = spool.to_table(&Schema::new(fields.collect::<Vec<_>>()));
    let all_set = |len: usize| {
        let mut bits = BooleanBufferBuilder::new(len);
        bits.append_n(len, true);
        bits
    };
    let mut matches = Matches {
        source_row_id: source.side.column(build::name(ROW_ID)),
        is_unmatched: rows.batch_lens().map(all_set).collect(),
        targets: has_clause(Rows::TargetOnly).then(|| planner.executor.new_spool()),
    };

    let target = change.register_target(planner);
    let relation = register(planner, Arc::new(rows.clone()), &source.side, &source.types);
    let matched = |values| merge.select_matched(values, target.clone(), relation);
    changes.collect(planner, change, Rows::Matched, matched, Some(&mut matches)).await?;

    if let Some(matched) = &matches.targets {
        let schema = Schema::new(vec![Field::new("id", DataType::UInt64, true)]);
        let matched = planner.add_hidden_table(Arc::new(matched.to_table(&schema)));
        let unmatched = |values| {
            select_unmatched(values, target, change.side.column(build::name(ROW_ID)), matched)
        };
        *planner = planner.with_independent_types();
        changes.collect(planner, change, Rows::TargetOnly, unmatched, None).await?;
    }
    if has_clause(Rows::SourceOnly) {
        let bits = matches.is_unmatched.iter_mut().map(|bits| BooleanArray::from(bits.finish()));
        let rows = Arc::new(rows.with_selection(bits.collect()));
        let rows = register(planner, rows, &source.side, &source.types);
        let unmatched = |values| build::select_from(value_items(values), rows);
        *planner = planner.with_independent_types();
        changes.collect(planner, change, Rows::SourceOnly, unmatched, None).await?;
    }
    Ok(changes)
}
