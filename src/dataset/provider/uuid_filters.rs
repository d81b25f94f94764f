//! Filters on Parquet UUID columns compare the stored bytes, so that statistics and Bloom filters
//! apply. The bytes have the same order as the strings.
//!
//! ```text
//! swath_uuid_text(u) = 'a0eebc99-..'  ->  u = 0xa0eebc99..
//! ```

use std::sync::Arc;

use datafusion::arrow::datatypes::Schema;
use datafusion::common::ScalarValue;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::error::Result;
use datafusion::logical_expr::Operator::{Eq, Gt, GtEq, Lt, LtEq, NotEq};
use datafusion::physical_expr::expressions::{BinaryExpr, InListExpr, Literal, in_list};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use swath_common::traverse::Traverse;
use swath_common::values::uuid_text::parse_uuid;
use swath_formats::parquet::uuid;

type ExprRef = Arc<dyn PhysicalExpr>;

pub(super) fn compare_uuid_bytes(expr: ExprRef, file: &Schema) -> Result<ExprRef> {
    expr.transform_down(|expr| {
        Ok(rewrite_comparison(&expr, file).map_or(Transformed::no(expr), Transformed::yes))
    })
    .data()
}

fn rewrite_comparison(expr: &ExprRef, file: &Schema) -> Option<ExprRef> {
    if let Some(test) = expr.downcast_ref::<InListExpr>() {
        let column = stored_column(test.expr())?;
        let list = test.list().iter().map(stored_literal).collect::<Option<_>>()?;
        return in_list(column, list, &test.negated(), file).ok();
    }
    let test = expr.downcast_ref::<BinaryExpr>()?;
    if !matches!(test.op(), Eq | NotEq | Lt | LtEq | Gt | GtEq) {
        return None;
    }
    let (column, value) = (stored_column(test.left())?, stored_literal(test.right())?);
    Some(Arc::new(BinaryExpr::new(column, *test.op(), value)))
}

fn stored_column(expr: &ExprRef) -> Option<ExprRef> {
    let call = expr.downcast_ref::<ScalarFunctionExpr>()?;
    call.args().first().filter(|_| call.name() == uuid::as_text().name()).cloned()
}

/// `None` for a string that a scan does not return, such as one in upper case.
fn stored_literal(expr: &ExprRef) -> Option<ExprRef> {
    let text = expr.downcast_ref::<Literal>()?.value().try_as_str()??;
    let bytes = parse_uuid(text).filter(|uuid| uuid.to_string() == text)?.as_bytes().to_vec();
    Some(Arc::new(Literal::new(ScalarValue::FixedSizeBinary(16, Some(bytes)))))
}
