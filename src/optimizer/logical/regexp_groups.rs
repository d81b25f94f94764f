//! Several groups of one regular expression are extracted in one pass.
//!
//! ```text
//! SELECT regexp_extract(line, pattern, 1), regexp_extract(line, pattern, 2) FROM t
//! SELECT regexp_extract(line, pattern, ['user', 'path']) FROM t
//! ```
//!
//! Both have one call for each group. A projection below the node computes a struct of the groups,
//! and the calls become its fields.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::logical_expr::{Expr, LogicalPlan};

use crate::common::traverse::{Traverse, TraverseSubqueries};
use crate::functions::bounds::calls::bound_calls;
use crate::functions::string::regexp_extract;
use crate::optimizer::tree::with_expressions;
use crate::plan::builders::add_column;
use crate::plan::inspect::any_expr;

/// The string and the pattern of a call.
type Match = (Expr, Expr);

/// Merges the calls in each projection and aggregate of an optimized plan.
///
/// # Errors
/// Those of building a plan.
pub(crate) fn extract_together(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_deep(|node| match node {
        LogicalPlan::Projection(_) | LogicalPlan::Aggregate(_) => merge_calls(node),
        other => Ok(Transformed::no(other)),
    })
    .data()
}

fn merge_calls(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let mut matches: Vec<(Match, BTreeSet<i64>)> = Vec::new();
    any_expr(&node, |expr| {
        if let Some((own, group)) = extraction(expr) {
            match matches.iter_mut().find(|(known, _)| *known == own) {
                Some((_, groups)) => drop(groups.insert(group)),
                None => matches.push((own, BTreeSet::from([group]))),
            }
        }
        Ok(false)
    })?;
    matches.retain(|((_, pattern), groups)| {
        let pattern = pattern.as_literal().and_then(ScalarValue::try_as_str).flatten();
        pattern.is_some_and(|pattern| regexp_extract::is_one_pass_faster(pattern, groups))
    });
    if matches.is_empty() {
        return Ok(Transformed::no(node));
    }
    let mut fields: HashMap<(Match, i64), Expr> = HashMap::new();
    let node = node.map_children(|input| {
        let mut input = Arc::new(input);
        for (own, groups) in &matches {
            let call = regexp_extract::call_groups(own.0.clone(), own.1.clone(), groups);
            let record = add_column(&mut input, bound_calls(call)?.data)?;
            for (position, group) in groups.iter().enumerate() {
                let field = get_field(record.clone(), regexp_extract::field_name(position));
                fields.insert((own.clone(), *group), field);
            }
        }
        Ok(Transformed::yes(Arc::unwrap_or_clone(input)))
    })?;
    node.transform_data(|node| {
        with_expressions(node, |expr| {
            Ok(match extraction(&expr).and_then(|key| fields.get(&key)) {
                Some(field) => Transformed::yes(field.clone()),
                None => Transformed::no(expr),
            })
        })
    })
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
