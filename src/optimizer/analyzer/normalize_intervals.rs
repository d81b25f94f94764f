//! Interval normalization: intervals are compared, sorted and grouped by their length.
//!
//! `1 day` equals `24 hours` and a month has 30 days, as in PostgreSQL and DuckDB. DataFusion (55)
//! compares their bit patterns.
//!
//! ```text
//! ORDER BY i, PARTITION BY i        by length(i)
//! GROUP BY i, DISTINCT              by length(i), keeping the first i of each group
//! max(i), count(DISTINCT i)         the last i by length, count(DISTINCT length(i))
//! i BETWEEN a AND b, i IN (a, b)    on lengths; so are CASE i WHEN a, nullif(i, a),
//!                                   USING (i) and INTERSECT
//! ```

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::functions_aggregate::expr_fn::first_value;
use datafusion::functions_nested::expr_fn::{array_element, array_position};
use datafusion::logical_expr::expr::{AggregateFunction, Case, Sort as SortKey};
use datafusion::logical_expr::utils::grouping_set_to_exprlist;
use datafusion::logical_expr::{
    Aggregate, Distinct, Expr, ExprSchemable, LogicalPlan, Projection, cast, lit, when,
};
use datafusion::optimizer::AnalyzerRule;

use crate::common::error::Error;
use crate::common::traverse::TraverseSubqueries;
use crate::common::units::HIDDEN;
use crate::functions::operators::length_of_interval;
use crate::functions::registry::{Property, has_property};
use crate::optimizer::{any_expr, compares, schema_within, with_expressions};

/// The rule. It runs before type coercion, which looks for a frame's type at what a window is ordered by.
#[derive(Debug)]
pub(crate) struct NormalizeIntervals;

impl AnalyzerRule for NormalizeIntervals {
    fn name(&self) -> &str {
        "normalize_intervals"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|node| {
            let schema = schema_within(&node)?;
            normalize_plan(node, &schema)
        })
        .data()
    }
}

/// Whether it is one, or a list or struct with some.
fn is_interval(expr: &Expr, schema: &DFSchema) -> bool {
    expr.get_type(schema).is_ok_and(|given| has_intervals(&given))
}

pub(crate) fn has_intervals(data_type: &DataType) -> bool {
    holds(data_type, |leaf| matches!(leaf, DataType::Interval(_)))
}

pub(crate) fn holds(data_type: &DataType, is_it: fn(&DataType) -> bool) -> bool {
    match data_type {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            holds(item.data_type(), is_it)
        }
        DataType::Struct(fields) => fields.iter().any(|field| holds(field.data_type(), is_it)),
        leaf => is_it(leaf),
    }
}

fn length(expr: Expr, schema: &DFSchema) -> Expr {
    let interval = DataType::Interval(IntervalUnit::MonthDayNano);
    let has_length = |leaf: &DataType| {
        matches!(leaf, DataType::Interval(_) | DataType::Duration(_) | DataType::Null)
    };
    let expr = match expr.get_type(schema) {
        Ok(DataType::Null) => return expr,
        Ok(given) if given == interval || given.is_nested() && holds(&given, has_length) => expr,
        _ => cast(expr, interval),
    };
    length_of_interval().call(vec![expr])
}

fn normalize_plan(plan: LogicalPlan, schema: &DFSchema) -> Result<Transformed<LogicalPlan>> {
    let plan = match plan {
        LogicalPlan::Distinct(Distinct::All(input))
            if input.schema().fields().iter().any(|field| has_intervals(field.data_type())) =>
        {
            let columns = input.schema().columns().into_iter().map(Expr::Column).collect();
            LogicalPlan::Aggregate(Aggregate::try_new(input, columns, Vec::new())?)
        }
        other => other,
    };
    let is_about = |part: &Expr| {
        Ok(match part {
            Expr::Between(_) | Expr::InList(_) | Expr::InSubquery(_) | Expr::WindowFunction(_) => {
                true
            }
            Expr::AggregateFunction(_) => true,
            Expr::Case(case) => case.expr.is_some(),
            Expr::ScalarFunction(call) => {
                ["nullif", "greatest", "least"].contains(&call.name())
                    || has_property(call.name(), Property::SearchesList)
                    || picks(call.name())
            }
            Expr::BinaryExpr(both) => compares(both.op),
            _ => false,
        })
    };
    let changed = match any_expr(&plan, is_about)? {
        true => with_expressions(plan, |part| normalize_expr(part, schema))?,
        false => Transformed::no(plan),
    };
    let is_changed = changed.transformed;
    match changed.data {
        LogicalPlan::Join(mut join)
            if join.on.iter().any(|(key, _)| is_interval(key, join.left.schema())) =>
        {
            for (left, right) in &mut join.on {
                if is_interval(left, join.left.schema()) {
                    *left = length(std::mem::take(left), join.left.schema());
                    *right = length(std::mem::take(right), join.right.schema());
                }
            }
            Ok(Transformed::yes(LogicalPlan::Join(join)))
        }
        LogicalPlan::Sort(mut sort)
            if sort.expr.iter().any(|key| is_interval(&key.expr, schema)) =>
        {
            keys_by_length(&mut sort.expr, schema);
            Ok(Transformed::yes(LogicalPlan::Sort(sort)))
        }
        LogicalPlan::Distinct(Distinct::On(mut distinct))
            if distinct.on_expr.iter().any(|key| is_interval(key, schema)) =>
        {
            for key in distinct.on_expr.iter_mut().filter(|key| is_interval(key, schema)) {
                *key = length(std::mem::take(key), schema);
            }
            keys_by_length(distinct.sort_expr.get_or_insert_default(), schema);
            Ok(Transformed::yes(LogicalPlan::Distinct(Distinct::On(distinct))))
        }
        LogicalPlan::Aggregate(aggregate)
            if aggregate.group_expr.iter().any(|key| is_interval(key, schema)) =>
        {
            group_by_length(aggregate, schema).map(Transformed::yes)
        }
        LogicalPlan::Aggregate(aggregate)
            if grouping_set_to_exprlist(&aggregate.group_expr)?
                .iter()
                .any(|key| is_interval(key, schema)) =>
        {
            unsupported_on_intervals("a grouping set")
        }
        other if is_changed => other.recompute_schema().map(Transformed::yes),
        other => Ok(Transformed::no(other)),
    }
}

fn keys_by_length(keys: &mut [SortKey], schema: &DFSchema) -> bool {
    let mut is_changed = false;
    for key in keys.iter_mut().filter(|key| is_interval(&key.expr, schema)) {
        key.expr = length(std::mem::take(&mut key.expr), schema);
        is_changed = true;
    }
    is_changed
}

/// An expression that compares intervals, itself or in its clauses.
fn normalize_expr(expr: Expr, schema: &DFSchema) -> Result<Transformed<Expr>> {
    Ok(match expr {
        Expr::BinaryExpr(mut both)
            if compares(both.op)
                && (is_interval(&both.left, schema) || is_interval(&both.right, schema)) =>
        {
            both.left = Box::new(length(*both.left, schema));
            both.right = Box::new(length(*both.right, schema));
            Transformed::yes(Expr::BinaryExpr(both))
        }
        Expr::Between(mut between) if is_interval(&between.expr, schema) => {
            for side in [&mut between.expr, &mut between.low, &mut between.high] {
                **side = length(std::mem::take(side), schema);
            }
            Transformed::yes(Expr::Between(between))
        }
        Expr::InList(mut list) if is_interval(&list.expr, schema) => {
            *list.expr = length(std::mem::take(&mut list.expr), schema);
            list.list = list.list.into_iter().map(|value| length(value, schema)).collect();
            Transformed::yes(Expr::InList(list))
        }
        Expr::Case(mut case) if case.expr.as_ref().is_some_and(|of| is_interval(of, schema)) => {
            let values = case.when_then_expr.iter_mut().map(|(value, _)| value);
            for side in case.expr.iter_mut().chain(values) {
                **side = length(std::mem::take(side), schema);
            }
            Transformed::yes(Expr::Case(case))
        }
        Expr::ScalarFunction(ref call) if call.name() == "nullif" => match &call.args[..] {
            [value, other] if is_interval(value, schema) => {
                let is_same = length(value.clone(), schema).eq(length(other.clone(), schema));
                let none = lit(ScalarValue::try_from(value.get_type(schema)?)?);
                Transformed::yes(when(is_same, none).otherwise(value.clone())?)
            }
            _ => Transformed::no(expr),
        },
        Expr::ScalarFunction(mut call)
            if has_property(call.name(), Property::SearchesList)
                && call.args.iter().any(|arg| is_interval(arg, schema)) =>
        {
            for arg in call.args.iter_mut().take(2) {
                *arg = length(std::mem::take(arg), schema);
            }
            Transformed::yes(Expr::ScalarFunction(call))
        }
        Expr::ScalarFunction(call)
            if picks(call.name()) && call.args.iter().any(|arg| is_interval(arg, schema)) =>
        {
            let ("array_max" | "array_min", [list]) = (call.name(), &call.args[..]) else {
                return unsupported_on_intervals(&call.name().replace("array", "list"));
            };
            let lengths = length(list.clone(), schema);
            let place = array_position(lengths.clone(), call.func.call(vec![lengths]), lit(1_i64));
            Transformed::yes(array_element(list.clone(), cast(place, DataType::Int64)))
        }
        Expr::ScalarFunction(call)
            if ["greatest", "least"].contains(&call.name())
                && call.args.iter().any(|arg| is_interval(arg, schema)) =>
        {
            let lengths: Vec<Expr> =
                call.args.iter().map(|arg| length(arg.clone(), schema)).collect();
            let best = Box::new(call.func.call(lengths.clone()));
            let choices =
                lengths.into_iter().map(Box::new).zip(call.args.into_iter().map(Box::new));
            Transformed::yes(Expr::Case(Case::new(Some(best), choices.collect(), None)))
        }
        Expr::AggregateFunction(call)
            if tells_apart(&call)
                && call.params.args.iter().any(|arg| is_interval(arg, schema)) =>
        {
            return unsupported_on_intervals(if call.params.distinct {
                "list(DISTINCT ...)"
            } else {
                call.func.name()
            });
        }
        Expr::WindowFunction(call)
            if (call.params.distinct
                || ["entropy", "histogram", "max", "min", "mode"].contains(&call.fun.name()))
                && call.params.args.iter().any(|arg| is_interval(arg, schema)) =>
        {
            return unsupported_on_intervals(&format!("{}(...) OVER", call.fun.name()));
        }
        Expr::InSubquery(mut within) if is_interval(&within.expr, schema) => {
            let rows = &within.subquery.subquery;
            let value = Expr::Column(rows.schema().columns().swap_remove(0));
            let lengths = vec![length(value, rows.schema())];
            let lengths = Projection::try_new(lengths, Arc::clone(rows))?;
            within.subquery.subquery = Arc::new(LogicalPlan::Projection(lengths));
            *within.expr = length(std::mem::take(&mut within.expr), schema);
            Transformed::yes(Expr::InSubquery(within))
        }
        Expr::WindowFunction(mut call) => {
            let mut is_changed = keys_by_length(&mut call.params.order_by, schema);
            // DataFusion has no RANGE frames over these types, not even the default frame.
            for key in &mut call.params.order_by {
                if matches!(
                    key.expr.get_type(schema),
                    Ok(DataType::Duration(_) | DataType::Time64(_))
                ) {
                    key.expr = cast(std::mem::take(&mut key.expr), DataType::Int64);
                    is_changed = true;
                }
            }
            for key in call.params.partition_by.iter_mut().filter(|key| is_interval(key, schema)) {
                *key = length(std::mem::take(key), schema);
                is_changed = true;
            }
            Transformed::new_transformed(Expr::WindowFunction(call), is_changed)
        }
        Expr::AggregateFunction(call) => aggregated(call, schema),
        other => Transformed::no(other),
    })
}

/// Also `array_remove_all` and the like.
fn picks(function: &str) -> bool {
    has_property(function, Property::ComparesListItems)
}

/// What would take intervals by their bits.
fn unsupported_on_intervals<T>(what: &str) -> Result<T> {
    let error = Error::unsupported(format!("{what} on intervals"));
    Err(error.hint("to convert an interval to seconds: epoch(i)").into())
}

/// Whether an aggregate keeps each of its values once.
fn tells_apart(call: &AggregateFunction) -> bool {
    let name = call.func.name();
    ["entropy", "histogram", "mode"].contains(&name) || call.params.distinct && name == "array_agg"
}

fn aggregated(mut call: AggregateFunction, schema: &DFSchema) -> Transformed<Expr> {
    let mut is_changed = keys_by_length(&mut call.params.order_by, schema);
    let compares_values = call.params.distinct || matches!(call.func.name(), "min" | "max");
    let is_of_intervals =
        compares_values && call.params.args.first().is_some_and(|arg| is_interval(arg, schema));
    match call.func.name() {
        "count" if is_of_intervals && call.params.distinct => {
            call.params.args =
                call.params.args.into_iter().map(|value| length(value, schema)).collect();
            is_changed = true;
        }
        name @ ("min" | "max") if is_of_intervals => {
            let value = call.params.args.swap_remove(0);
            let order = vec![SortKey::new(length(value.clone(), schema), name == "min", false)];
            if let Expr::AggregateFunction(mut first) = first_value(value, order) {
                first.params.filter = call.params.filter;
                return Transformed::yes(Expr::AggregateFunction(first));
            }
            unreachable!("first_value is an aggregate");
        }
        _ => {}
    }
    Transformed::new_transformed(Expr::AggregateFunction(call), is_changed)
}

/// Groups by the length of intervals; each shows the first one of its group.
fn group_by_length(aggregate: Aggregate, schema: &DFSchema) -> Result<LogicalPlan> {
    let (mut groups, mut aggregates) = (Vec::new(), aggregate.aggr_expr);
    let mut items: Vec<Expr> = aggregate.schema.columns().into_iter().map(Expr::Column).collect();
    for (place, key) in aggregate.group_expr.into_iter().enumerate() {
        if !is_interval(&key, schema) {
            groups.push(key);
            continue;
        }
        let (by, first) = (format!("{HIDDEN}length{place}"), format!("{HIDDEN}interval{place}"));
        let (table, name) = items[place].qualified_name();
        items[place] = Expr::Column(first.clone().into()).alias_qualified(table, name);
        groups.push(length(key.clone().unalias(), schema).alias(by));
        aggregates.push(first_value(key.unalias(), Vec::new()).alias(first));
    }
    let grouped = Aggregate::try_new(aggregate.input, groups, aggregates)?;
    let grouped = Arc::new(LogicalPlan::Aggregate(grouped));
    Projection::try_new(items, grouped).map(LogicalPlan::Projection)
}
