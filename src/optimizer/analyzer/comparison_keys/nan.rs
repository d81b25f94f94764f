//! NaN canonicalization: a column of plain floats has only the NaN of the comparison key, so that
//! it can be compared, joined and grouped without one.
//!
//! The readers produce that NaN (`common/values/canonical_nan.rs`). This module wraps whatever can
//! create another one or take it out of a nested value. The wrapper is omitted inside arithmetic
//! and sums, where it makes no difference.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::ScalarFunction;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator, Unnest};
use swath_common::nested_types::element_of;
use swath_common::values::canonical_nan;
use swath_common::values::canonical_nan::has_nan;
use swath_functions::comparison::keyed::{self, Comparison};
use swath_functions::registry::{Property, has_property};

use super::is_equality_key;
use crate::tree::has_right_operand;

/// Rewrites one expression, whose operands have been rewritten.
pub(crate) fn canonicalize(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let is_changed = match &mut expr {
        Expr::AggregateFunction(call)
            if !call.params.distinct
                && has_property(call.func.name(), Property::IgnoresNanBits) =>
        {
            call.params
                .args
                .iter_mut()
                .fold(false, |is_changed, arg| strip_wrapper(arg) | is_changed)
        }
        Expr::ScalarFunction(call)
            if keyed::find(call.name())
                .is_some_and(|it| it.comparison == Comparison::Order && it.compares_elements) =>
        {
            call.args.first_mut().is_some_and(|list| wrap_float_list(list, schema))
        }
        _ => false,
    };
    if !may_create_nan(&expr, schema) || !is_float(&expr, schema) {
        return Transformed::new_transformed(expr, is_changed);
    }
    match &mut expr {
        Expr::BinaryExpr(BinaryExpr { left, right, .. }) => {
            strip_wrapper(left);
            strip_wrapper(right);
        }
        Expr::Negative(operand) => {
            strip_wrapper(operand);
        }
        _ => {}
    }
    Transformed::yes(wrap(expr))
}

/// Wraps the lists of floats that are unnested. The binder computes them in a projection.
pub(super) fn canonicalize_elements(mut unnest: Unnest) -> Result<Transformed<LogicalPlan>> {
    let mut is_changed = false;
    if let LogicalPlan::Projection(lists) = Arc::make_mut(&mut unnest.input) {
        for (position, _) in &unnest.list_type_columns {
            if let Expr::Alias(list) = &mut lists.expr[*position] {
                is_changed |= wrap_float_list(&mut list.expr, lists.input.schema());
            }
        }
    }
    Ok(Transformed::new_transformed(LogicalPlan::Unnest(unnest), is_changed))
}

fn may_create_nan(expr: &Expr, schema: &DFSchema) -> bool {
    use Operator::{Divide, Minus, Modulo, Multiply, Plus};
    let is_decoded = |source: &Expr| {
        let is_encoded = |data_type: DataType| {
            data_type.is_string() || matches!(data_type, DataType::Dictionary(..))
        };
        source.get_type(schema).is_ok_and(is_encoded)
    };
    match expr {
        Expr::BinaryExpr(both) => matches!(both.op, Plus | Minus | Multiply | Divide | Modulo),
        Expr::Negative(_) | Expr::HigherOrderFunction(_) | Expr::LambdaVariable(_) => true,
        Expr::ScalarFunction(call) => {
            !is_wrapped(expr)
                && !is_equality_key(expr)
                && !has_property(call.name(), Property::UnifiesArguments)
        }
        Expr::Cast(cast) => is_decoded(&cast.expr),
        Expr::TryCast(cast) => is_decoded(&cast.expr),
        // The value of a parameter can have any bits.
        Expr::Literal(ScalarValue::Float64(Some(value)), _) => value.is_nan(),
        Expr::Literal(ScalarValue::Float32(Some(value)), _) => value.is_nan(),
        _ => false,
    }
}

fn is_float(expr: &Expr, schema: &DFSchema) -> bool {
    let continues_chain = matches!(expr, Expr::BinaryExpr(both) if is_wrapped(&both.left));
    (continues_chain && has_right_operand(expr, schema, has_nan))
        || expr.get_type(schema).is_ok_and(|data_type| has_nan(&data_type))
}

fn wrap_float_list(list: &mut Expr, schema: &DFSchema) -> bool {
    // The elements of a list constructor are plain floats.
    let is_canonical = matches!(list, Expr::ScalarFunction(call) if call.name() == "make_array");
    let is_needed = !is_canonical
        && !is_wrapped(list)
        && list.get_type(schema).is_ok_and(|data_type| element_of(&data_type).is_some_and(has_nan));
    if is_needed {
        *list = wrap(std::mem::take(list));
    }
    is_needed
}

fn is_wrapped(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == canonical_nan::NAME)
}

pub(super) fn wrap(expr: Expr) -> Expr {
    Expr::ScalarFunction(ScalarFunction::new_udf(canonical_nan::function(), vec![expr]))
}

/// Removes the wrapper from an expression, and returns whether it had one.
pub(super) fn strip_wrapper(expr: &mut Expr) -> bool {
    match expr {
        Expr::ScalarFunction(call) if call.name() == canonical_nan::NAME => {
            *expr = call.args.remove(0);
            true
        }
        _ => false,
    }
}
