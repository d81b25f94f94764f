//! Type coercion overrides: DECIMAL with DOUBLE gives DOUBLE, and DATE with TIMESTAMP gives
//! TIMESTAMP.
//!
//! DataFusion coerces DOUBLE and DECIMAL to DECIMAL(30,15), so that `1e-20 = 0.0` is true and
//! `1e30 > 1.0` fails. Literals such as `1.5` are DECIMAL, so that their sums are exact; next to a
//! DOUBLE they become the nearest DOUBLE here. DataFusion coerces TIMESTAMP and DATE to
//! nanoseconds, which end in 2262.
//!
//! Runs before DataFusion's type coercion.

use std::sync::Arc;

use datafusion::arrow::array::types::{Decimal128Type, Decimal256Type, DecimalType};
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{self, Transformed, TransformedResult, TreeNodeRewriter};
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::{InList, InSubquery};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    Between, BinaryExpr, Case, Expr, ExprSchemable, LogicalPlan, LogicalPlanBuilder, Subquery,
    Union, cast, lit,
};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;

use super::time_zones::compare_dates_as_instants;
use crate::common::traverse::{Traverse, TraverseSubqueries};
use crate::functions::conditional::string_literals::cast_literals;
use crate::functions::operators;
use crate::functions::registry::{Property, has_property};

/// The rule.
#[derive(Debug, Default)]
pub(crate) struct CoerceTypes;

impl AnalyzerRule for CoerceTypes {
    fn name(&self) -> &str {
        "coercion"
    }

    fn analyze(&self, plan: LogicalPlan, _config: &ConfigOptions) -> Result<LogicalPlan> {
        let mut has_changed = false;
        plan.transform_up_deep(|plan| {
            let plan = match plan {
                LogicalPlan::Union(union) => {
                    let before = Arc::clone(&union.schema);
                    let union = if has_changed {
                        Union::try_new_with_loose_types(union.inputs)?
                    } else {
                        union
                    };
                    let union = together(union)?;
                    has_changed |= *union.schema() != before;
                    union
                }
                plan => plan,
            };
            let schema = crate::optimizer::schema_within(&plan)?;
            let met = crate::optimizer::with_expressions(plan, |expr| coerce_expr(expr, &schema))?;
            // What is above must see the types that the columns have now.
            has_changed |= met.transformed;
            let plan = if has_changed { met.data.recompute_schema()? } else { met.data };
            match plan {
                LogicalPlan::Join(mut join) => {
                    for (left, right) in &mut join.on {
                        agree(&mut [left, right], &schema);
                    }
                    Ok(Transformed::yes(LogicalPlan::Join(join)))
                }
                plan => coerce_grouping_sets(plan, &schema).map(Transformed::yes),
            }
        })
        .data()
    }
}

/// Applies DataFusion's coercion to the keys of grouping sets whose names it changes, as it does for
/// `date + 30`. Its own rule would put an alias on the grouping sets as a whole, which hides the keys.
fn coerce_grouping_sets(plan: LogicalPlan, schema: &DFSchema) -> Result<LogicalPlan> {
    let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(plan) };
    if !matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)]) {
        return Ok(plan);
    }
    let names = NamePreserver::new(&plan);
    let coerce_key = |key: Expr| {
        // DataFusion's rule reports any error, once the types of the input are final.
        let mut rewriter = TypeCoercionRewriter::new(schema);
        Ok(match tree_node::TreeNode::rewrite(key.clone(), &mut rewriter) {
            Ok(coerced) if coerced.data.qualified_name() != key.qualified_name() => {
                Transformed::yes(names.save(&key).restore(coerced.data))
            }
            _ => Transformed::no(key),
        })
    };
    plan.map_expressions(|expr| match expr {
        sets @ Expr::GroupingSet(_) => sets.map_children(coerce_key),
        other => Ok(Transformed::no(other)),
    })
    .data()
}

/// Checks that an operation accepts the types of its operands, after the casts that the analyzer adds.
pub(crate) fn check_operands(operation: &Expr, schema: &DFSchema) -> Result<()> {
    let mut rewriter = TypeCoercionRewriter::new(schema);
    let mut coerce = |expr| rewriter.f_up(coerce_expr(expr, schema)?.data);
    let coerced = match operation {
        // The operands reach the body of a lambda as its parameters.
        Expr::HigherOrderFunction(_) => operation.clone().transform_up(coerce),
        _ => coerce(operation.clone()),
    };
    // Asking for the type gives the clearer of the two errors.
    let coerced = coerced.map_err(|error| operation.get_type(schema).err().unwrap_or(error))?;
    coerced.data.get_type(schema).map(drop)
}

/// Makes the parts of one expression agree.
fn coerce_expr(mut expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    let has_cast_dates = compare_dates_as_instants(&mut expr, schema)?;
    let changed = match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match crate::optimizer::compares(*op) {
            true => agree(&mut [left, right], schema),
            // The left operand may be a long chain, whose type is slow to find.
            false if right.get_type(schema).is_ok_and(|given| given.is_integer()) => false,
            false => as_doubles(&mut [left, right], schema),
        },
        Expr::Between(Between { expr, low, high, .. }) => {
            let met = as_met(expr, [&mut **low, &mut **high].into_iter(), schema);
            agree(&mut [expr, low, high], schema) | met
        }
        Expr::InList(InList { expr, list, .. }) => {
            let met = as_met(expr, list.iter_mut(), schema);
            agree(&mut std::iter::once(&mut **expr).chain(list).collect::<Vec<_>>(), schema) | met
        }
        Expr::Case(Case { expr, when_then_expr, else_expr }) => {
            let (mut asked, mut given) = (Vec::new(), Vec::new());
            for (when, then) in when_then_expr {
                asked.push(&mut **when);
                given.push(&mut **then);
            }
            asked.extend(expr.as_deref_mut());
            given.extend(else_expr.as_deref_mut());
            agree(&mut asked, schema) | agree(&mut given, schema)
        }
        Expr::ScalarFunction(call) if has_property(call.name(), Property::UnifiesArguments) => {
            // The first argument of nvl2 is only looked at.
            let start = usize::from(call.name() == "nvl2");
            let is_cast = cast_literals(&call.func, &mut call.args, |arg| arg.get_type(schema))?;
            agree(&mut call.args.iter_mut().skip(start).collect::<Vec<_>>(), schema) | is_cast
        }
        Expr::InSubquery(InSubquery { expr, subquery, .. }) => member(expr, subquery, schema)?,
        // Casting a decimal divides, and so rounds twice.
        Expr::Cast(call) if *call.field.data_type() == DataType::Float64 => {
            match literal(&call.expr) {
                Some(value) => return Ok(Transformed::yes(lit(value))),
                None => false,
            }
        }
        _ => false,
    };
    Ok(Transformed::new_transformed(expr, changed || has_cast_dates))
}

/// Turns literals into values of the type that they are compared with; says whether there were any.
fn as_met<'a>(expr: &Expr, others: impl Iterator<Item = &'a mut Expr>, schema: &DFSchema) -> bool {
    let Ok(met) = expr.get_type(schema) else { return false };
    let mut changed = false;
    for other in others {
        if let Some(literal) = operators::as_met(other, &met) {
            *other = literal;
            changed = true;
        }
    }
    changed
}

/// Gives expressions one type, where DataFusion's choice would lose something; says whether it did.
pub(crate) fn agree(parts: &mut [&mut Expr], schema: &DFSchema) -> bool {
    as_doubles(parts, schema) || as_timestamps(parts, schema) || as_times(parts, schema)
}

/// Casts times of day in different units to nanoseconds; DataFusion has no common type for them.
fn as_times(parts: &mut [&mut Expr], schema: &DFSchema) -> bool {
    const TIME: DataType = DataType::Time64(TimeUnit::Nanosecond);
    if !parts.iter().any(|part| part.get_type(schema).is_ok_and(|given| given == TIME)) {
        return false;
    }
    let mut changed = false;
    for part in parts {
        if let Ok(DataType::Time32(_) | DataType::Time64(TimeUnit::Microsecond)) =
            part.get_type(schema)
        {
            **part = cast(std::mem::take(*part), TIME);
            changed = true;
        }
    }
    changed
}

/// Turns dates among expressions into timestamps, if there is a timestamp.
fn as_timestamps(parts: &mut [&mut Expr], schema: &DFSchema) -> bool {
    const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
    let is = |part: &Expr, wanted| part.get_type(schema).is_ok_and(|given| given == wanted);
    if !parts.iter().any(|part| is(part, TIMESTAMP)) {
        return false;
    }
    let mut changed = false;
    for part in parts {
        if is(part, DataType::Date32) {
            **part = cast(std::mem::take(*part), TIMESTAMP);
            changed = true;
        }
    }
    changed
}

/// Turns decimals among expressions into doubles, if there is a double.
pub(crate) fn as_doubles(parts: &mut [&mut Expr], schema: &DFSchema) -> bool {
    let types: Vec<_> = parts.iter().map(|part| part.get_type(schema).ok()).collect();
    if !types.iter().flatten().any(|data_type| within_lists(data_type).is_floating()) {
        return false;
    }
    let mut changed = false;
    for (part, data_type) in parts.iter_mut().zip(types) {
        let Some(data_type) = data_type else { continue };
        if data_type.is_decimal() {
            **part = as_double(std::mem::take(*part));
            changed = true;
        } else if let Some(doubles) = lists_of_doubles(&data_type) {
            **part = cast(std::mem::take(*part), doubles);
            changed = true;
        }
    }
    changed
}

/// The type of what lists hold, or of what is no list.
fn within_lists(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::List(item) => within_lists(item.data_type()),
        other => other,
    }
}

/// The type that lists of decimals have as lists of doubles.
fn lists_of_doubles(data_type: &DataType) -> Option<DataType> {
    let DataType::List(item) = data_type else { return None };
    let items = match item.data_type() {
        decimal if decimal.is_decimal() => DataType::Float64,
        other => lists_of_doubles(other)?,
    };
    Some(DataType::List(Arc::new(item.as_ref().clone().with_data_type(items))))
}

/// `expr IN (subquery)`.
fn member(expr: &mut Expr, subquery: &mut Subquery, schema: &DFSchema) -> Result<bool> {
    let Ok(outer) = expr.get_type(schema) else { return Ok(false) };
    let [field] = &subquery.subquery.schema().fields()[..] else { return Ok(false) };
    let inner = field.data_type();
    if outer.is_decimal() && inner.is_floating() {
        *expr = as_double(std::mem::take(expr));
        return Ok(true);
    }
    if outer.is_floating() && inner.is_decimal() {
        let plan = subquery.subquery.as_ref().clone();
        subquery.subquery = Arc::new(with_doubles(plan, &[true])?);
        return Ok(true);
    }
    Ok(false)
}

/// Columns of a union that are doubles in one input and decimals in another.
fn together(union: Union) -> Result<LogicalPlan> {
    let count = union.schema.fields().len();
    let has = |idx: usize, is: fn(&DataType) -> bool| {
        union.inputs.iter().any(|input| {
            input.schema().fields().get(idx).is_some_and(|field| is(field.data_type()))
        })
    };
    let mixed: Vec<bool> = (0..count)
        .map(|idx| has(idx, DataType::is_floating) && has(idx, DataType::is_decimal))
        .collect();
    if !mixed.contains(&true) {
        return Ok(LogicalPlan::Union(union));
    }
    let inputs = union
        .inputs
        .iter()
        .map(|input| Ok(Arc::new(with_doubles(input.as_ref().clone(), &mixed)?)))
        .collect::<Result<_>>()?;
    Ok(LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?))
}

/// A plan whose marked columns are doubles, if they were decimals, under the names that they had.
fn with_doubles(plan: LogicalPlan, marked: &[bool]) -> Result<LogicalPlan> {
    let columns: Vec<Expr> = plan
        .schema()
        .iter()
        .zip(marked)
        .map(|((qualifier, field), marked)| {
            let column = Expr::Column(Column::new(qualifier.cloned(), field.name()));
            if *marked && field.data_type().is_decimal() {
                as_double(column).alias_qualified(qualifier.cloned(), field.name())
            } else {
                column
            }
        })
        .collect();
    LogicalPlanBuilder::from(plan).project(columns)?.build()
}

/// The nearest double.
fn as_double(expr: Expr) -> Expr {
    match literal(&expr) {
        Some(value) => lit(value),
        None => cast(expr, DataType::Float64),
    }
}

/// The double nearest to a decimal literal.
fn literal(expr: &Expr) -> Option<f64> {
    let text = match expr {
        Expr::Literal(ScalarValue::Decimal128(Some(value), precision, scale), _) => {
            Decimal128Type::format_decimal(*value, *precision, *scale)
        }
        Expr::Literal(ScalarValue::Decimal256(Some(value), precision, scale), _) => {
            Decimal256Type::format_decimal(*value, *precision, *scale)
        }
        _ => return None,
    };
    text.parse().ok()
}
