//! The warning for numbers that sort as strings. A CASE of numbers and a column of strings gives
//! strings, which loses nothing until something orders them: then `'9'` follows `'10'`.

use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, SortExpr};
use swath_common::notes::NoteKind;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_functions::bounds::Bounds;

use crate::field_text::{Source, find_sources, ordered_operands};

/// Adds the warning if a bound plan orders such strings.
pub fn report_order(plan: &LogicalPlan, options: &ConfigOptions) {
    let mut is_found = false;
    // The closure does not fail.
    let _ = plan.apply_deep(|node| {
        let inputs = node.inputs();
        let is_printed = |value: &Expr| {
            find_sources(value, &inputs, &[]).iter().any(|it| matches!(it, Source::PrintedNumber))
        };
        let keys: &[SortExpr] = match node {
            LogicalPlan::Sort(sort) => &sort.expr,
            LogicalPlan::Distinct(Distinct::On(on)) => on.sort_expr.as_deref().unwrap_or_default(),
            _ => &[],
        };
        is_found |= keys.iter().any(|key| is_printed(&key.expr));
        for expr in node.expressions() {
            is_found |= expr.exists(|it| Ok(ordered_operands(it).into_iter().any(is_printed)))?;
        }
        Ok(TreeNodeRecursion::Continue)
    });
    if is_found && let Some(notes) = Bounds::from_options(options).notes() {
        let message = "numbers beside a column of strings in CASE or nvl became strings, so 9 sorts \
                       after 10; cast the strings (s::DOUBLE), or to keep this order the numbers \
                       (n::VARCHAR)";
        notes.add(NoteKind::Cast, message);
    }
}
