//! Constant rows: literals and their casts are evaluated straight to a batch.
//!
//! The rules visit every cell of a VALUES list, and have a fixed cost that exceeds the rest of a
//! small statement. Here the cells of a column that have the same casts are converted together, by
//! the expression that the analyzer makes of those casts. If anything fails, the plan stays as it
//! is, so that errors are reported in the usual way.

use std::borrow::Cow;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::compute::{CastOptions, cast_with_options, interleave};
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, DFSchemaRef, Result, ScalarValue};
use datafusion::datasource::MemTable;
use datafusion::execution::SessionState;
use datafusion::functions::core::arrow_cast::ArrowCastFunc;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{Cast, EmptyRelation, Expr, ExprSchemable, LogicalPlan, Values};
use datafusion::physical_expr::create_physical_expr;
use swath_common::traverse::{TraverseSubqueries, contains_subquery};
use swath_exec::shared_subplan::column_name;
use swath_plan::builders::{column, projected};
use swath_plan::inspect::any_node;

use crate::synthetic_scan::{ScanId, scan_in_place_of};
use crate::trace;

/// Shorter lists stay in the plan of a query, where rules can use their values.
const FOLDED_ROWS_MIN: usize = 100;

/// The result of a bound plan that has nothing but literals and casts, or is a SELECT without FROM.
pub fn evaluate(plan: &LogicalPlan, state: &SessionState) -> Option<RecordBatch> {
    let rows = if is_constant(plan) { evaluate_node(plan, state)? } else { simplify(plan, state)? };
    trace::record_rule("constant_rows");
    Some(rows)
}

/// The value of a literal with any casts.
pub(crate) fn evaluate_expr(expr: &Expr, state: &SessionState) -> Option<ScalarValue> {
    let mut casts = Vec::new();
    let operand = split_casts(expr, &mut |target| casts.push(target));
    // A value cannot carry the metadata of a literal.
    if matches!(operand, Expr::Literal(_, Some(_))) {
        return None;
    }
    let value = as_value(operand)?;
    if casts.is_empty() {
        return Some(value.into_owned());
    }
    let converted = convert(vec![(value.to_array().ok()?, casts)], state)?;
    ScalarValue::try_from_array(&converted[0], 0).ok()
}

/// Whether [`evaluate`] may have a result, because a plan reads no table.
pub fn reads_nothing(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::SubqueryAlias(alias) => reads_nothing(&alias.input),
        LogicalPlan::Projection(projection) => reads_nothing(&projection.input),
        other => matches!(other, LogicalPlan::EmptyRelation(_) | LogicalPlan::Values(_)),
    }
}

/// Whether [`fold_values`] may change a plan.
pub fn has_long_values(plan: &LogicalPlan) -> Result<bool> {
    any_node(plan, |node| Ok(is_long(node)))
}

/// Replaces the long VALUES lists of a bound plan by scans of their rows. Equal lists get equal
/// scans, so that the copies of a CTE or a view stay equal.
pub fn fold_values(plan: LogicalPlan, state: &SessionState) -> Result<LogicalPlan> {
    let mut scans: HashMap<LogicalPlan, LogicalPlan> = HashMap::new();
    plan.transform_down_deep(|node| {
        if !is_long(&node) {
            return Ok(Transformed::no(node));
        }
        if let Some(scan) = scans.get(&node) {
            return Ok(Transformed::yes(scan.clone()));
        }
        let Some(rows) = evaluate(&node, state) else {
            return Ok(Transformed::no(node));
        };
        let fields = rows.schema_ref().fields().iter().enumerate();
        let fields = fields.map(|(idx, field)| field.as_ref().clone().with_name(column_name(idx)));
        let schema = Arc::new(Schema::new(Vec::from_iter(fields)));
        let rows = RecordBatch::try_new(Arc::clone(&schema), rows.columns().to_vec())?;
        let table = Arc::new(MemTable::try_new(schema, vec![vec![rows]])?);
        let scan = scan_in_place_of(&node, ScanId::Values(scans.len()), table)?;
        scans.insert(node, scan.clone());
        Ok(Transformed::yes(scan))
    })
    .data()
}

/// The row of a SELECT without FROM, if constant folding alone computes it.
fn simplify(plan: &LogicalPlan, state: &SessionState) -> Option<RecordBatch> {
    let LogicalPlan::Projection(projection) = plan else { return None };
    if !matches!(
        *projection.input,
        LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: true, .. })
    ) || projection.expr.iter().any(|expr| expr.is_volatile() || contains_subquery(expr))
    {
        return None;
    }
    let rule = state.optimizers().iter().find(|rule| rule.name() == "simplify_expressions")?;
    let LogicalPlan::Projection(folded) =
        rule.rewrite(analyze(plan.clone(), state)?, state).ok()?.data
    else {
        return None;
    };
    let column = |(expr, bound): (Expr, &FieldRef)| {
        let field = expr.to_field(folded.input.schema()).ok()?.1.as_ref().clone();
        Some((field.with_name(bound.name()), expr.unalias().as_literal()?.to_array().ok()?))
    };
    let columns = folded.expr.iter().cloned().zip(projection.schema.fields()).map(column);
    let (fields, columns): (Vec<_>, Vec<_>) =
        columns.collect::<Option<Vec<_>>>()?.into_iter().unzip();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).ok()
}

fn analyze(plan: LogicalPlan, state: &SessionState) -> Option<LogicalPlan> {
    state.analyzer().execute_and_check(plan, state.config_options(), |_, _| {}).ok()
}

fn is_long(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::Values(rows) if rows.values.len() >= FOLDED_ROWS_MIN)
}

fn is_constant(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::EmptyRelation(empty) => empty.produce_one_row,
        LogicalPlan::Values(rows) => rows.values.iter().flatten().all(is_conversion),
        LogicalPlan::SubqueryAlias(alias) => is_constant(&alias.input),
        LogicalPlan::Projection(projection) => {
            projection.expr.iter().all(is_conversion) && is_constant(&projection.input)
        }
        _ => false,
    }
}

/// Whether an expression is a literal or a column, with any casts.
fn is_conversion(expr: &Expr) -> bool {
    let operand = split_casts(expr, &mut |_| ());
    matches!(operand, Expr::Column(_)) || as_value(operand).is_some()
}

/// The value of a literal, or of the call of `arrow_cast` that stands for a typed parameter.
fn as_value(expr: &Expr) -> Option<Cow<'_, ScalarValue>> {
    let Expr::ScalarFunction(call) = expr else { return expr.as_literal().map(Cow::Borrowed) };
    let [Expr::Literal(value, None), Expr::Literal(name, None)] = &call.args[..] else {
        return None;
    };
    if !call.func.inner().is::<ArrowCastFunc>() {
        return None;
    }
    let target = name.try_as_str()??.parse::<DataType>().ok().filter(DataType::is_primitive)?;
    value.cast_to(&target).ok().map(Cow::Owned)
}

/// Visits the targets of the casts of an expression, outermost first, and returns their operand.
fn split_casts<'a>(mut expr: &'a Expr, visit: &mut impl FnMut(&'a FieldRef)) -> &'a Expr {
    loop {
        expr = match expr {
            Expr::Alias(alias) => &alias.expr,
            Expr::Cast(cast) => {
                visit(&cast.field);
                &cast.expr
            }
            operand => return operand,
        };
    }
}

fn evaluate_node(plan: &LogicalPlan, state: &SessionState) -> Option<RecordBatch> {
    let (columns, row_count) = match plan {
        LogicalPlan::EmptyRelation(_) => (Vec::new(), 1),
        LogicalPlan::Values(rows) => (evaluate_values(rows, state)?, rows.values.len()),
        LogicalPlan::SubqueryAlias(alias) => {
            let input = evaluate_node(&alias.input, state)?;
            (input.columns().to_vec(), input.num_rows())
        }
        LogicalPlan::Projection(projection) => {
            let input = evaluate_node(&projection.input, state)?;
            let operands = projection.expr.iter().map(|expr| {
                let mut casts = Vec::new();
                let values = match split_casts(expr, &mut |target| casts.push(target)) {
                    Expr::Column(source) => Arc::clone(
                        input.column(projection.input.schema().maybe_index_of_column(source)?),
                    ),
                    other => as_value(other)?.to_array_of_size(input.num_rows()).ok()?,
                };
                Some((values, casts))
            });
            (convert(operands.collect::<Option<_>>()?, state)?, input.num_rows())
        }
        _ => return None,
    };
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    RecordBatch::try_new_with_options(Arc::clone(plan.schema().inner()), columns, &options).ok()
}

/// The targets of casts, outermost first.
type Casts<'a> = Vec<&'a FieldRef>;

fn evaluate_values(rows: &Values, state: &SessionState) -> Option<Vec<ArrayRef>> {
    // The literals of one column that have the same type and casts.
    let mut groups: Vec<(Vec<ScalarValue>, Casts<'_>)> = Vec::new();
    // For each column: its first group, and the group and the position in it of each cell.
    let mut columns = Vec::new();
    for idx in 0..rows.schema.fields().len() {
        let first = groups.len();
        let mut known: HashMap<(DataType, Casts<'_>), usize> = HashMap::new();
        let mut cells = Vec::with_capacity(rows.values.len());
        for row in &rows.values {
            let mut casts = Vec::new();
            let value = as_value(split_casts(&row[idx], &mut |target| casts.push(target)))?;
            let group = *known.entry((value.data_type(), casts)).or_insert_with_key(|key| {
                groups.push((Vec::new(), key.1.clone()));
                groups.len() - 1
            });
            cells.push((group - first, groups[group].0.len()));
            groups[group].0.push(value.into_owned());
        }
        columns.push((first..groups.len(), cells));
    }
    let operands = groups
        .into_iter()
        .map(|(values, casts)| Some((ScalarValue::iter_to_array(values).ok()?, casts)));
    let converted = convert(operands.collect::<Option<_>>()?, state)?;
    let merge = |(groups, cells): (Range<usize>, Vec<_>)| match &converted[groups] {
        [only] => Some(Arc::clone(only)),
        parts => {
            let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
            interleave(&parts, &cells).ok()
        }
    };
    columns.into_iter().map(merge).collect()
}

/// Applies casts to arrays of any lengths. The analyzer runs once for all of them.
fn convert(
    mut operands: Vec<(ArrayRef, Casts<'_>)>,
    state: &SessionState,
) -> Option<Vec<ArrayRef>> {
    let options = CastOptions { safe: false, ..CastOptions::default() };
    for (values, casts) in &mut operands {
        while let Some(target) = casts.pop_if(|it| keeps_values(values.data_type(), it.data_type()))
        {
            *values = cast_with_options(values, target.data_type(), &options).ok()?;
        }
    }
    let field =
        |idx: usize| Field::new(column_name(idx), operands[idx].0.data_type().clone(), true);
    let pending = Vec::from_iter((0..operands.len()).filter(|idx| !operands[*idx].1.is_empty()));
    let mut results: Vec<_> = operands.iter().map(|(values, _)| Arc::clone(values)).collect();
    if pending.is_empty() {
        return Some(results);
    }
    let exprs = pending.iter().map(|idx| {
        let name = column_name(*idx);
        let cast = |value, target: &&FieldRef| {
            Expr::Cast(Cast::new_from_field(Box::new(value), Arc::clone(target)))
        };
        operands[*idx].1.iter().rev().fold(column(&name), cast).alias(name)
    });
    let schema = schema_of(pending.iter().map(|idx| field(*idx)).collect())?;
    let input = LogicalPlan::EmptyRelation(EmptyRelation { produce_one_row: false, schema });
    let plan = projected(input, exprs.collect()).ok()?;
    let LogicalPlan::Projection(analyzed) = analyze(plan, state)? else { return None };
    let (props, context) = (state.execution_props(), PhysicalPlanningContext::default());
    for (idx, expr) in pending.into_iter().zip(&analyzed.expr) {
        let schema = schema_of(vec![field(idx)])?;
        let input =
            RecordBatch::try_new(Arc::clone(schema.inner()), vec![Arc::clone(&results[idx])]);
        let (expr, input) =
            (create_physical_expr(expr, &schema, props, &context).ok()?, input.ok()?);
        results[idx] = expr.evaluate(&input).ok()?.into_array(input.num_rows()).ok()?;
    }
    Some(results)
}

/// Whether a cast gives the same value or fails, so that it needs no analyzer.
fn keeps_values(from: &DataType, to: &DataType) -> bool {
    from == to || from.is_integer() && to.is_integer() || from.is_string() && to.is_string()
}

fn schema_of(fields: Vec<Field>) -> Option<DFSchemaRef> {
    DFSchema::try_from(Schema::new(fields)).ok().map(Arc::new)
}

#[cfg(test)]
mod tests {
    use datafusion::execution::SessionStateBuilder;
    use datafusion::logical_expr::{LogicalPlanBuilder, lit};

    use super::*;

    #[test]
    fn only_equal_lists_become_equal_scans() -> Result<()> {
        let list = |first: i64| {
            let rows = (first..).take(FOLDED_ROWS_MIN).map(|value| vec![lit(value)]);
            LogicalPlanBuilder::values(rows.collect())
        };
        let state = SessionStateBuilder::new().build();
        for (first, are_equal) in [(0, true), (1, false)] {
            let folded = fold_values(list(0)?.union(list(first)?.build()?)?.build()?, &state)?;
            assert!(!has_long_values(&folded)?);
            assert_eq!(folded.inputs()[0] == folded.inputs()[1], are_equal);
        }
        Ok(())
    }
}
