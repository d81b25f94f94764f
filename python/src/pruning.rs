//! The filters of a scan in a form with which Python can skip the files of a dataset.

use swath::arrow::array::RecordBatch;
use swath::datafusion::logical_expr::utils::split_binary;
use swath::datafusion::logical_expr::{Expr, Operator};

use crate::table::Table;

/// The name of a column, an operator, and a table with one value.
pub(crate) type Comparison = (String, String, Table);

/// Comparisons of which one is true for each row that passes the filter, if it has that form.
pub(crate) fn find_alternatives(filter: &Expr) -> Option<Vec<Comparison>> {
    let mut alternatives = Vec::new();
    for part in split_binary(filter, Operator::Or) {
        match part {
            Expr::BinaryExpr(binary) => {
                alternatives.push(to_comparison(&binary.left, binary.op, &binary.right)?);
            }
            Expr::InList(list) if !list.negated => {
                for value in &list.list {
                    alternatives.push(to_comparison(&list.expr, Operator::Eq, value)?);
                }
            }
            _ => return None,
        }
    }
    Some(alternatives)
}

fn to_comparison(left: &Expr, operator: Operator, right: &Expr) -> Option<Comparison> {
    let (Expr::Column(column), Expr::Literal(value, _)) = (left, right) else { return None };
    let batch = RecordBatch::try_from_iter([("value", value.to_array().ok()?)]).ok()?;
    let table = Table { schema: batch.schema(), batches: vec![batch] };
    Some((column.name.clone(), operator.to_string(), table))
}
