//! DISTINCT aggregate to GROUP BY: computes `count(DISTINCT x)` next to other aggregates in two
//! steps, without a hash set for each group.
//!
//! ```text
//! GROUP BY k: count(DISTINCT x), count(*), avg(y)
//!   becomes
//! GROUP BY k, x: count(*) AS n, sum(y) AS s, count(y) AS m
//! GROUP BY k: count(x), sum(n), sum(s) / sum(m)
//! ```
//!
//! DataFusion does this only if the other aggregates are `sum`, `min` or `max`.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, DFSchema, Result};
use datafusion::functions::core::expr_fn::coalesce;
use datafusion::functions_aggregate::count::count;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::{
    Aggregate, AggregateUDF, Expr, ExprSchemable, LogicalPlan, Projection, cast, lit,
};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_functions::aggregate::sum;

use crate::rule::AggregateRule;

/// The rule.
pub(crate) const RULE: AggregateRule =
    AggregateRule { name: "distinct_to_group_by", replacement: split_aggregate };

/// The name of the DISTINCT argument as a group key.
const VALUE: &str = "distinct value";

fn split_aggregate(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let calls = aggregate.aggr_expr.iter().map(|expr| match expr {
        Expr::AggregateFunction(call) => {
            let params = &call.params;
            (params.filter.is_none() && params.order_by.is_empty() && params.args.len() == 1)
                .then_some(call)
        }
        _ => None,
    });
    let Some(calls) = calls.collect::<Option<Vec<_>>>() else { return Ok(None) };
    let mut distinct = calls.iter().filter(|call| call.params.distinct);
    let Some(value) = distinct.next().map(|call| &call.params.args[0]) else { return Ok(None) };
    let has_sets = matches!(aggregate.group_expr.first(), Some(Expr::GroupingSet(_)));
    if has_sets || distinct.any(|call| call.params.args[0] != *value) {
        return Ok(None);
    }
    let mut steps = Steps::default();
    let mut results = Vec::with_capacity(calls.len());
    for call in calls {
        let result = match call.params.distinct {
            true => steps.add_distinct_call(call),
            false => steps.split_call(call, aggregate.input.schema())?,
        };
        let Some(result) = result else { return Ok(None) };
        results.push(result);
    }
    let (mut keys, mut groups) = (Vec::new(), Vec::new());
    for (idx, key) in aggregate.group_expr.iter().enumerate() {
        match key {
            Expr::Column(_) => {
                keys.push(key.clone());
                groups.push(key.clone());
            }
            _ => {
                let name = format!("key {idx}");
                keys.push(key.clone().alias(&name));
                groups.push(column(name));
            }
        }
    }
    keys.push(value.clone().alias(VALUE));
    let parts = steps.parts.into_iter().enumerate().map(|(idx, part)| part.alias(part_name(idx)));
    let inner = Aggregate::try_new(Arc::clone(&aggregate.input), keys, parts.collect())?;
    let inner = Arc::new(LogicalPlan::Aggregate(inner));
    let outer = Aggregate::try_new(inner, groups.clone(), steps.totals)?;
    let outputs = groups.into_iter().chain(results).zip(aggregate.schema.iter());
    let outputs = outputs.map(|(expr, (relation, field))| {
        // A sum of decimal sums has more digits than the operators above were planned for.
        let expr = expr.cast_to(field.data_type(), &outer.schema)?;
        Ok(expr.alias_qualified(relation.cloned(), field.name().as_str()))
    });
    let outputs = outputs.collect::<Result<_>>()?;
    let outer = Arc::new(LogicalPlan::Aggregate(outer));
    Ok(Some(LogicalPlan::Projection(Projection::try_new(outputs, outer)?)))
}

/// Applies DataFusion's form of the rule, unless that would change the type of a decimal sum, or
/// split a sum into parts that can overflow.
pub(crate) fn keep_types(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Aggregate(aggregate) = &plan else { return Ok(Transformed::no(plan)) };
    let can_overflow = |expr: &Expr| {
        matches!(expr, Expr::AggregateFunction(call)
            if call.func.name() == "sum" && !call.params.distinct)
            && expr
                .get_type(aggregate.input.schema())
                .is_ok_and(|total| total == DataType::Int64 || total.is_temporal())
    };
    if aggregate.aggr_expr.iter().any(can_overflow) {
        return Ok(Transformed::no(plan));
    }
    let rewritten = rule.rewrite(plan.clone(), config)?;
    let mut fields = plan.schema().fields().iter().zip(rewritten.data.schema().fields());
    let has_same_types = fields.all(|(old, new)| old.data_type() == new.data_type());
    Ok(if has_same_types { rewritten } else { Transformed::no(plan) })
}

/// Whether a BIGINT is a cast of a value with at most 32 bits.
fn is_widened(number: &Expr, input: &DFSchema) -> Result<bool> {
    let Expr::Cast(cast) = number else { return Ok(false) };
    let from = cast.expr.get_type(input)?;
    Ok(from == DataType::Boolean || from.is_integer() && from.primitive_width() <= Some(4))
}

fn column(name: impl Into<String>) -> Expr {
    Expr::Column(Column::from_name(name))
}

fn part_name(idx: usize) -> String {
    format!("part {idx}")
}

/// The aggregate calls of the two steps.
#[derive(Default)]
struct Steps {
    /// Those of the first step, which groups by the keys and the DISTINCT argument.
    parts: Vec<Expr>,
    /// Those of the second step, which groups by the keys.
    totals: Vec<Expr>,
}

impl Steps {
    /// Adds a DISTINCT call to the second step, whose input has each value only once.
    fn add_distinct_call(&mut self, call: &AggregateFunction) -> Option<Expr> {
        let mut call = call.clone();
        call.params.distinct = false;
        call.params.args = vec![column(VALUE)];
        Some(self.total(Expr::AggregateFunction(call)))
    }

    /// Splits a call without DISTINCT between the two steps; `None` if it cannot be split.
    fn split_call(&mut self, call: &AggregateFunction, input: &DFSchema) -> Result<Option<Expr>> {
        let argument = &call.params.args[0];
        let part = || Expr::AggregateFunction(call.clone());
        Ok(Some(match call.func.name() {
            "min" | "max" => {
                let mut total = call.clone();
                total.params.args = vec![self.part(part())];
                self.total(Expr::AggregateFunction(total))
            }
            "count" => self.count(part()),
            "sum" => match argument.get_type(input)? {
                // The parts of a DOUBLE would be rounded, and those of a duration could overflow.
                found if found.is_floating() || found.is_temporal() => return Ok(None),
                // A part can be out of range although the total is not.
                DataType::Int64 if !is_widened(argument, input)? => {
                    let total =
                        self.sum(sum_of(cast(argument.clone(), DataType::Decimal128(19, 0))));
                    sum::narrow_total().call(vec![total])
                }
                _ => self.sum(part()),
            },
            "avg" => {
                let Expr::Cast(number) = argument else { return Ok(None) };
                let wide = match number.expr.get_type(input)? {
                    DataType::Int64 => DataType::Decimal128(19, 0),
                    DataType::UInt64 => DataType::Decimal128(20, 0),
                    found if found.is_integer() => DataType::Int64,
                    _ => return Ok(None),
                };
                let number = number.expr.as_ref();
                let total = self.sum(sum_of(cast(number.clone(), wide)));
                let count = self.count(count(number.clone()));
                cast(total, DataType::Float64) / cast(count, DataType::Float64)
            }
            _ => return Ok(None),
        }))
    }

    fn count(&mut self, part: Expr) -> Expr {
        // Without group keys, an empty input still has a result row, whose sum is NULL.
        coalesce(vec![self.sum(part), lit(0_i64)])
    }

    fn sum(&mut self, part: Expr) -> Expr {
        let part = self.part(part);
        self.total(sum_of(part))
    }

    /// The column of an aggregate of the first step.
    fn part(&mut self, part: Expr) -> Expr {
        column(part_name(position_of(&mut self.parts, part)))
    }

    /// The column of an aggregate of the second step.
    fn total(&mut self, total: Expr) -> Expr {
        let name = total.schema_name().to_string();
        position_of(&mut self.totals, total);
        column(name)
    }
}

/// The position of an expression in a list, to which it is appended if it is missing.
fn position_of(exprs: &mut Vec<Expr>, expr: Expr) -> usize {
    exprs.iter().position(|known| *known == expr).unwrap_or_else(|| {
        exprs.push(expr);
        exprs.len() - 1
    })
}

fn sum_of(expr: Expr) -> Expr {
    static SUM: LazyLock<Arc<AggregateUDF>> = LazyLock::new(|| Arc::new(sum::sum()));
    SUM.call(vec![expr])
}
