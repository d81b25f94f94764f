//! MERGE INTO. The source is evaluated once, and all changes are computed before any is made.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{concat_batches, sort_to_indices, take_record_batch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, UInt64Type};
use datafusion::arrow::error::ArrowError;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::{Column, ScalarValue};
use datafusion::error::DataFusionError;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast, lit};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    Ident, Merge, ObjectName, Query, SetExpr, Statement as SqlStatement,
};

use super::dml::{
    changed, check_not_null, load_table, not_a_table, positions, row_count, save_table,
};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::units::unique_names;
use crate::engine::forward::relabel;
use crate::engine::params::{self, Params};
use crate::engine::planner::resolve::Resolver;
use crate::engine::planner::{Planned, Planner, Request};
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::statement::merge::{
    Action, Clause, Copies, LoweredMerge, ROW_NUMBERS, Rows, Side, target_name, visible_name,
};
use crate::sql::types::logical::LogicalTypes;

/// The rows of the target and of the source that one clause gets, by their numbers from 1. Where
/// it gets both, they are pairs.
type Selection = [Vec<u64>; 2];

/// The rows of the target or the source.
struct TypedRows {
    rows: RecordBatch,
    types: LogicalTypes,
}

pub(super) async fn plan_merge(
    planner: &mut Planner<'_>,
    mut statement: DfStatement,
    request: Request<'_>,
) -> Result<Planned> {
    params::bind(&mut statement, request.params, &planner.catalog.time_zone(), |name| {
        planner.catalog.variable(name)
    })?;
    let request = Request { statement: request.statement, params: &Params::new() };
    let Some(SqlStatement::Merge(merge)) = identifiers::sql_of(&statement) else {
        return Err(Error::internal("expected MERGE"));
    };
    let name = target_name(merge).ok_or_else(|| not_a_table(&merge.table.to_string()))?;
    let loaded = load_table(planner, &name.to_string(), request).await?;
    let schema = loaded.provider.schema();
    let source = read_source(planner, merge, request).await?;
    // The chosen column types are those of the source's locations.
    let planner = &mut planner.with_inferred_types();
    let types = planner.catalog.default_schema().logical_types.get(&loaded.provider);
    let tables = [TypedRows { rows: concat(&schema, &loaded.rows)?, types }, source];
    let side = |alias: Option<Ident>, rows: &RecordBatch| Side {
        alias: alias.unwrap_or_else(|| Ident::new("unnamed_subquery")),
        columns: rows.schema().fields().iter().map(|field| field.name().clone()).collect(),
    };
    let target_side = side(visible_name(&merge.table), &tables[0].rows);
    let source_side = side(source_name(planner.resolver(), merge), &tables[1].rows);
    let lowered = LoweredMerge::new(merge, &target_side, &source_side)?;
    let selections = choose_clauses(planner, &lowered, &tables, request).await?;

    let (mut kept, mut added) = (None::<Vec<RecordBatch>>, Vec::new());
    let (mut deleted, mut count) = (Vec::new(), 0);
    for (clause, selection) in lowered.clauses.iter().zip(selections) {
        match clause.action {
            Action::Nothing => continue,
            Action::Delete => deleted.extend_from_slice(&selection[0]),
            Action::Insert | Action::Update => {
                let assigned = positions(&clause.columns, &schema)?;
                let copies = copy_selection(planner, clause, &selection, &tables)?;
                let query = lowered.values_query(clause, copies);
                let columns = |plan: &LogicalPlan| {
                    new_columns(plan, clause.action, &assigned, loaded.provider.as_ref())
                };
                let values = evaluate(planner, query, columns, request).await?.rows;
                if clause.action == Action::Insert {
                    added.push(inserted_rows(&values, &schema)?);
                } else if values.num_rows() > 0 {
                    let before = kept.as_ref().unwrap_or(&loaded.rows);
                    kept = Some(changed(before, &values, Some(&assigned))?);
                }
            }
        }
        count += selection[0].len().max(selection[1].len()) as u64;
    }
    if !deleted.is_empty() {
        let numbers: ArrayRef = Arc::new(UInt64Array::from(deleted));
        let numbers = RecordBatch::try_from_iter([("row", numbers)]).map_err(arrow_error)?;
        kept = Some(changed(kept.as_ref().unwrap_or(&loaded.rows), &numbers, None)?);
    }
    added.retain(|batch| batch.num_rows() > 0);
    save_table(planner, &loaded, kept, added).await?;
    row_count(count)
}

async fn read_source(
    planner: &mut Planner<'_>,
    merge: &Merge,
    request: Request<'_>,
) -> Result<TypedRows> {
    // A sample of the files of a location may lack some of its columns.
    planner.executor.files.select_all();
    let query = build::select_all(merge.source.clone());
    let all = |plan: &LogicalPlan| {
        let schema = plan.schema();
        let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
        let columns = schema.columns().into_iter().zip(names);
        columns.map(|(column, name)| Expr::Column(column).alias(name)).collect()
    };
    evaluate(planner, query, all, request).await
}

/// A location without an alias gets its name from the binder.
fn source_name(resolver: Resolver<'_>, merge: &Merge) -> Option<Ident> {
    let mut statement = build::statement(build::select_all(merge.source.clone()));
    if resolver.bind(&mut statement).is_ok()
        && let Some(SqlStatement::Query(query)) = identifiers::sql_of(&statement)
        && let SetExpr::Select(select) = query.body.as_ref()
    {
        return visible_name(&select.from.first()?.relation);
    }
    visible_name(&merge.source)
}

/// The rows that each clause gets.
async fn choose_clauses(
    planner: &mut Planner<'_>,
    merge: &LoweredMerge,
    tables: &[TypedRows; 2],
    request: Request<'_>,
) -> Result<Vec<Selection>> {
    let integers = |plan: &LogicalPlan| {
        plan.schema().columns().into_iter().map(|it| cast_column(it, &DataType::UInt64)).collect()
    };
    let mut selections = vec![Selection::default(); merge.clauses.len()];
    let mut copies = Copies::default();
    for (side, table) in tables.iter().enumerate() {
        let numbers: Vec<u64> = (1..=table.rows.num_rows() as u64).collect();
        copies[side] =
            Some(copy_rows(planner, table.rows.clone(), &tables[side].types, side, numbers)?);
    }
    let query = merge.choice_query(Rows::Matched, copies);
    let pairs = evaluate(planner, query, integers, request).await?.rows;
    let mut is_matched = tables.each_ref().map(|table| vec![false; table.rows.num_rows()]);
    let mut is_changed = vec![false; tables[0].rows.num_rows()];
    let column = |idx: usize| pairs.column(idx).as_primitive::<UInt64Type>();
    for (row, choice) in column(2).iter().enumerate() {
        let pair = [column(0).value(row), column(1).value(row)];
        (0..2).for_each(|side| is_matched[side][pair[side] as usize - 1] = true);
        let Some(choice) = choice.map(|choice| choice as usize) else { continue };
        if merge.clauses[choice].action != Action::Nothing
            && std::mem::replace(&mut is_changed[pair[0] as usize - 1], true)
        {
            return Err(Error::data("MERGE matches a target row with more than one source row")
                .with_code(ErrorCode::CardinalityViolation)
                .hint("remove the duplicates: USING (SELECT DISTINCT ON (key) * FROM ...)"));
        }
        (0..2).for_each(|side| selections[choice][side].push(pair[side]));
    }
    for (side, rows) in [Rows::TargetOnly, Rows::SourceOnly].into_iter().enumerate() {
        if merge.clauses.iter().all(|clause| clause.rows != rows) {
            continue;
        }
        let unmatched = (1..).zip(&is_matched[side]).filter(|(_, is_matched)| !**is_matched);
        let numbers: Vec<u64> = unmatched.map(|(number, _)| number).collect();
        let mut copies = Copies::default();
        let unmatched = take_rows(&tables[side].rows, &numbers)?;
        copies[side] = Some(copy_rows(planner, unmatched, &tables[side].types, side, numbers)?);
        let query = merge.choice_query(rows, copies);
        let choices = evaluate(planner, query, integers, request).await?.rows;
        let column = |idx: usize| choices.column(idx).as_primitive::<UInt64Type>();
        for (number, choice) in column(0).values().iter().zip(column(1)) {
            if let Some(choice) = choice {
                selections[choice as usize][side].push(*number);
            }
        }
    }
    Ok(selections)
}

/// Tables with the rows of a clause. The source row of a pair gets the number of its target.
fn copy_selection(
    planner: &mut Planner<'_>,
    clause: &Clause,
    selection: &Selection,
    tables: &[TypedRows; 2],
) -> Result<Copies> {
    let sides: &[usize] = match clause.rows {
        Rows::Matched => &[0, 1],
        Rows::TargetOnly => &[0],
        Rows::SourceOnly => &[1],
    };
    let mut copies = Copies::default();
    for &side in sides {
        let rows = take_rows(&tables[side].rows, &selection[side])?;
        copies[side] =
            Some(copy_rows(planner, rows, &tables[side].types, side, selection[sides[0]].clone())?);
    }
    Ok(copies)
}

/// Registers rows of the target (side 0) or the source (side 1) with their numbers.
fn copy_rows(
    planner: &mut Planner<'_>,
    rows: RecordBatch,
    types: &LogicalTypes,
    side: usize,
    numbers: Vec<u64>,
) -> Result<ObjectName> {
    let (schema, mut columns, _) = rows.into_parts();
    let mut fields = schema.fields().to_vec();
    fields.push(Arc::new(Field::new(ROW_NUMBERS[side], DataType::UInt64, false)));
    columns.push(Arc::new(UInt64Array::from(numbers)));
    let schema = Arc::new(Schema::new(fields));
    let rows = RecordBatch::try_new(Arc::clone(&schema), columns).map_err(arrow_error)?;
    let batch_rows = planner.catalog.context().copied_config().batch_size();
    let starts = (0..rows.num_rows()).step_by(batch_rows);
    let batches = starts.map(|start| rows.slice(start, batch_rows.min(rows.num_rows() - start)));
    let table: Arc<dyn TableProvider> =
        Arc::new(MemTable::try_new(schema, vec![batches.collect()])?);
    planner.catalog.default_schema().logical_types.set(&table, types.clone());
    Ok(planner.add_hidden_table(table))
}

/// Runs a query, with the expressions that `columns` derives from its plan on top.
async fn evaluate(
    planner: &mut Planner<'_>,
    query: Query,
    columns: impl Fn(&LogicalPlan) -> Vec<Expr>,
    request: Request<'_>,
) -> Result<TypedRows> {
    let statement = build::statement(query);
    let (schema, physical, types) = planner
        .plan_with(&statement, request, async |planner, bound| {
            let (plan, types) = planner.logical_with_types(&bound.statement).await?;
            let columns = columns(&plan);
            let plan = LogicalPlanBuilder::from(plan).project(columns)?.build()?;
            Ok((Arc::clone(plan.schema().inner()), planner.plan_in_order(&plan).await?, types))
        })
        .await?;
    let rows = concat(&schema, &planner.executor.collect(physical).await?.concat())?;
    Ok(TypedRows { rows, types })
}

/// The row number of a query for values, followed by the assigned columns for an UPDATE, or by all
/// columns for an INSERT.
fn new_columns(
    plan: &LogicalPlan,
    action: Action,
    assigned: &[usize],
    table: &dyn TableProvider,
) -> Vec<Expr> {
    let (columns, schema) = (plan.schema().columns(), table.schema());
    let values = &columns[columns.len() - assigned.len()..];
    let new_column = |position: usize| {
        let field = schema.field(position);
        let value = match assigned.iter().position(|assigned| *assigned == position) {
            Some(idx) => Expr::Column(values[idx].clone()),
            None => {
                table.get_column_default(field.name()).cloned().unwrap_or(lit(ScalarValue::Null))
            }
        };
        cast(value, field.data_type().clone()).alias(format!("swath_column{position}"))
    };
    let positions = match action {
        Action::Insert => (0..schema.fields().len()).collect(),
        _ => assigned.to_vec(),
    };
    let number = cast_column(columns[0].clone(), &DataType::UInt64);
    std::iter::once(number).chain(positions.into_iter().map(new_column)).collect()
}

/// The values of an INSERT as rows of the table, in the order of the source.
fn inserted_rows(values: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch, DataFusionError> {
    let sorted = take_record_batch(values, &sort_to_indices(values.column(0), None, None)?)?;
    let columns = sorted.columns()[1..].to_vec();
    for (field, column) in schema.fields().iter().zip(&columns) {
        check_not_null(field, column)?;
    }
    Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
}

fn cast_column(column: Column, data_type: &DataType) -> Expr {
    let name = column.name.clone();
    cast(Expr::Column(column), data_type.clone()).alias(name)
}

fn take_rows(rows: &RecordBatch, numbers: &[u64]) -> Result<RecordBatch> {
    let indices = UInt64Array::from_iter_values(numbers.iter().map(|number| number - 1));
    take_record_batch(rows, &indices).map_err(arrow_error)
}

/// One batch with nullable columns.
fn concat(schema: &Schema, batches: &[RecordBatch]) -> Result<RecordBatch> {
    // The physical types may differ from the logical ones in the details of nested fields.
    let fields = batches.first().map_or(schema.fields(), |first| first.schema_ref().fields());
    let fields = fields.iter().zip(schema.fields());
    let fields =
        fields.map(|(typed, named)| Field::new(named.name(), typed.data_type().clone(), true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    let batches = batches.iter().map(|batch| relabel(batch, &schema));
    concat_batches(&schema, &batches.collect::<Result<Vec<_>>>()?).map_err(arrow_error)
}

fn arrow_error(error: ArrowError) -> Error {
    DataFusionError::from(error).into()
}
