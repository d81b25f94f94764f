//! Workaround: semi, anti and mark sort-merge joins cannot compare all types across batches.
//!
//! Where equal keys continue in the next batch, DataFusion 55 calls `compare_join_arrays`, which
//! panics on NaN and rejects types such as TIMESTAMPTZ and TIME. Such keys are joined as bytes.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::{ExprSchemable, JoinType, LogicalPlan};

use crate::functions::sort_key;

/// Rewrites the joins of an optimized plan, in whose keys -0.0 has been normalized.
///
/// # Errors
/// When a key has no type.
pub(crate) fn encode_keys(plan: LogicalPlan) -> Result<LogicalPlan> {
    plan.transform_up_with_subqueries(|node| {
        let LogicalPlan::Join(mut join) = node else { return Ok(Transformed::no(node)) };
        let is_affected = join.join_type != JoinType::Inner && !join.join_type.is_outer();
        let mut is_changed = false;
        for (left, right) in &mut join.on {
            if is_affected && !is_comparable(&left.get_type(join.left.schema())?) {
                for key in [left, right] {
                    *key = sort_key::function().call(vec![std::mem::take(key)]);
                }
                is_changed = true;
            }
        }
        Ok(Transformed::new_transformed(LogicalPlan::Join(join), is_changed))
    })
    .data()
}

fn is_comparable(data_type: &DataType) -> bool {
    use DataType::{Boolean, Date32, Date64, Decimal128, Null, Timestamp};
    data_type.is_integer()
        || data_type.is_string()
        || data_type.is_binary()
        || matches!(
            data_type,
            Null | Boolean | Date32 | Date64 | Decimal128(..) | Timestamp(_, None)
        )
}
