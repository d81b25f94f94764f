//! Empty scan elimination: a scan whose filter is never true becomes an empty relation.
//!
//! A condition on constants, such as `kind = 'web'` over one branch of a UNION, is pushed into a
//! scan before it is simplified. DataFusion only recognizes it in a filter node, so the joins and
//! aggregates of that branch would still run.

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// The rule.
#[derive(Debug)]
pub(crate) struct EmptyScan;

impl OptimizerRule for EmptyScan {
    fn name(&self) -> &str {
        "empty_scan"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        _: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        let is_never_true = |filter: &Expr| {
            matches!(filter, Expr::Literal(ScalarValue::Boolean(None | Some(false)), _))
        };
        Ok(match plan {
            LogicalPlan::TableScan(scan) if scan.filters.iter().any(is_never_true) => {
                let empty = EmptyRelation { produce_one_row: false, schema: scan.projected_schema };
                Transformed::yes(LogicalPlan::EmptyRelation(empty))
            }
            other => Transformed::no(other),
        })
    }
}
