//! Workaround: type coercion renames a key of grouping sets, as it does for `date + 30`.
//!
//! DataFusion 55 then puts an alias on the grouping sets as a whole, which hides the keys. This
//! rule runs before it, and coerces each such key under an alias of its own.

use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::tree_node::{self, Transformed, TransformedResult};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::optimizer::AnalyzerRule;
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;
use swath_common::traverse::TraverseSubqueries;
use swath_plan::inspect::schema_within;

use crate::tree::map_named_expressions;

/// The rule.
#[derive(Debug)]
pub(crate) struct GroupingSetNames;

impl AnalyzerRule for GroupingSetNames {
    fn name(&self) -> &str {
        "grouping_set_names"
    }

    fn analyze(&self, plan: LogicalPlan, _: &ConfigOptions) -> Result<LogicalPlan> {
        plan.transform_up_deep(|plan| match &plan {
            LogicalPlan::Aggregate(node)
                if matches!(node.group_expr[..], [Expr::GroupingSet(_)]) =>
            {
                coerce_keys(plan)
            }
            _ => Ok(Transformed::no(plan)),
        })
        .data()
    }
}

fn coerce_keys(plan: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let (names, schema) = (NamePreserver::new(&plan), schema_within(&plan)?);
    map_named_expressions(plan, |key| {
        // DataFusion's rule reports any error.
        let mut rewriter = TypeCoercionRewriter::new(&schema);
        Ok(match tree_node::TreeNode::rewrite(key.clone(), &mut rewriter) {
            Ok(coerced) if coerced.data.qualified_name() != key.qualified_name() => {
                Transformed::yes(names.save(&key).restore(coerced.data))
            }
            _ => Transformed::no(key),
        })
    })
}
