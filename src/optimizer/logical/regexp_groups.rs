//! Several groups of one regular expression are extracted in one pass.
//!
//! ```text
//! SELECT regexp_extract(line, pattern, 1), regexp_extract(line, pattern, 2) FROM t
//! SELECT regexp_extract(line, pattern, ['user', 'path']) FROM t
//! ```
//!
//! Both have one call for each group. A projection below the node computes a struct of the groups,
//! and the calls become its fields, also those of a filter just below.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::utils::split_conjunction_owned;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use swath_common::traverse::{Traverse, TraverseSubqueries, contains_subquery};
use swath_functions::bounds::calls::bound_calls;
use swath_functions::string::regexp_extract;
use swath_plan::builders::{add_column, filter};
use swath_plan::inspect::any_expr;

use crate::tree::with_expressions;

/// The string and the pattern of a call.
type Match = (Expr, Expr);

/// Merges the calls in each projection and aggregate of an optimized plan.
///
/// # Errors
/// When the plan cannot be rebuilt.
pub(crate) fn extract_together(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_down_deep(use_columns)
        .data()?
        .transform_up_deep(|node| match node {
            LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) => merge_calls(node),
            other => Ok(Transformed::no(other)),
        })
        .data()
}

/// Makes a filter use the groups that the projection below it has extracted.
fn use_columns(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Filter(Filter { input, .. }) = &node else { return Ok(Transformed::no(node)) };
    let LogicalPlan::Projection(below) = input.as_ref() else { return Ok(Transformed::no(node)) };
    let known = below.expr.iter().enumerate().filter_map(|(idx, expr)| {
        let Expr::Alias(alias) = expr else { return None };
        // The string must be the same column above the projection.
        let key = extraction(&alias.expr).filter(|((string, _), _)| below.expr.contains(string))?;
        Some((key, Expr::from(below.schema.qualified_field(idx))))
    });
    let known: HashMap<_, _> = known.collect();
    match known.is_empty() {
        true => Ok(Transformed::no(node)),
        false => with_expressions(node, |expr| Ok(replace_extraction(expr, &known))),
    }
}

fn replace_extraction(expr: Expr, values: &HashMap<(Match, i64), Expr>) -> Transformed<Expr> {
    match extraction(&expr).and_then(|key| values.get(&key)) {
        Some(value) => Transformed::yes(value.clone()),
        None => Transformed::no(expr),
    }
}

fn merge_calls(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let mut matches: Vec<(Match, BTreeSet<i64>)> = Vec::new();
    let mut add = |expr: &Expr, is_new_allowed: bool| {
        if let Some((found, group)) = extraction(expr) {
            match matches.iter_mut().find(|(known, _)| *known == found) {
                Some((_, groups)) => drop(groups.insert(group)),
                None if is_new_allowed => matches.push((found, BTreeSet::from([group]))),
                None => {}
            }
        }
        Ok(false)
    };
    any_expr(&node, |expr| add(expr, true))?;
    let below = filter_below(&node).cloned();
    if let Some(below) = &below {
        below.predicate.exists(|expr| add(expr, false))?;
    }
    matches.retain(|((_, pattern), groups)| {
        let pattern = pattern.as_literal().and_then(ScalarValue::try_as_str).flatten();
        pattern.is_some_and(|pattern| regexp_extract::is_one_pass_faster(pattern, groups))
    });
    if matches.is_empty() {
        return Ok(Transformed::no(node));
    }
    let is_merged = |expr: &Expr| {
        Ok(extraction(expr)
            .is_some_and(|(found, _)| matches.iter().any(|(known, _)| *known == found)))
    };
    // The conditions from the first one that needs a group are evaluated above the struct.
    let (mut input, mut later) = (node.inputs()[0].clone(), Vec::new());
    if let Some(below) = below {
        let mut earlier = split_conjunction_owned(below.predicate);
        if let Some(idx) =
            earlier.iter().position(|condition| condition.exists(is_merged).unwrap_or(false))
        {
            later = earlier.split_off(idx);
            input = filter(Arc::unwrap_or_clone(below.input), earlier)?;
        }
    }
    let (mut input, mut fields) = (Arc::new(input), HashMap::new());
    for (found, groups) in &matches {
        let call = regexp_extract::call_groups(found.0.clone(), found.1.clone(), groups);
        let record = add_column(&mut input, bound_calls(call)?.data)?;
        for (position, group) in groups.iter().enumerate() {
            let field = get_field(record.clone(), regexp_extract::field_name(position));
            fields.insert((found.clone(), *group), field);
        }
    }
    let use_fields = |expr: Expr| Ok(replace_extraction(expr, &fields));
    let later = later.into_iter().map(|condition| condition.transform_up(use_fields).data());
    let mut input = Some(filter(Arc::unwrap_or_clone(input), later.collect::<Result<_>>()?)?);
    let node = node.map_children(|old| Ok(Transformed::yes(input.take().unwrap_or(old))))?;
    node.transform_data(|node| with_expressions(node, use_fields))
}

/// The filter that is the input of a node, apart from a choice of columns.
fn filter_below(node: &LogicalPlan) -> Option<&Filter> {
    match node.inputs().first()? {
        LogicalPlan::Filter(filter) => {
            Some(filter).filter(|filter| !contains_subquery(&filter.predicate))
        }
        input @ LogicalPlan::Projection(projection)
            if projection.expr.iter().all(|it| it.try_as_col().is_some()) =>
        {
            filter_below(input)
        }
        _ => None,
    }
}

/// A call for a constant group. Its string is a column, which can be matched in every row, even if
/// the call is in a branch of a CASE.
fn extraction(expr: &Expr) -> Option<(Match, i64)> {
    let Expr::ScalarFunction(call) = expr else { return None };
    match &call.args[..] {
        [
            string @ Expr::Column(_),
            pattern @ Expr::Literal(..),
            Expr::Literal(ScalarValue::Int64(Some(group)), _),
        ] if regexp_extract::is_function(&call.func) => {
            Some(((string.clone(), pattern.clone()), *group))
        }
        _ => None,
    }
}
