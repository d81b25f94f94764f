//! The wrapper that keeps string and list functions within the [`Bounds`] of their statement.
//!
//! It checks the estimated size of a result first. Arguments can also represent far more bytes than
//! they occupy, as constants and string views do. Such a batch is evaluated in slices, and fails
//! only if the results add up to too much.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::common::utils::memory::RecordBatchMemoryCounter;
use datafusion::logical_expr::interval_arithmetic::Interval;
use datafusion::logical_expr::preimage::PreimageResult;
use datafusion::logical_expr::simplify::{ExprSimplifyResult, SimplifyContext};
use datafusion::logical_expr::sort_properties::{ExprProperties, SortProperties};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExpressionPlacement, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility,
};
use swath_common::traverse::Traverse;

use super::size::{Views, value_bytes};
use super::{Bounds, estimates, lambdas};
use crate::registry::{Property, has_property, is_in_catalog};
use crate::{list, string};

/// A call on more bytes than this would delay a cancellation, whatever the memory limit is.
const INPUT_MAX_BYTES: usize = 1 << 30;

/// Whether an expression is a call that [`bound_calls`] wraps.
pub fn needs_bounds(expr: &Expr) -> bool {
    let function = match expr {
        Expr::ScalarFunction(call) => &call.func,
        Expr::HigherOrderFunction(call) => return lambdas::needs_bounds(&call.func),
        _ => return false,
    };
    let name = function.name();
    let catalogs =
        [string::catalog::FUNCTIONS, string::regexp_catalog::FUNCTIONS, list::catalog::FUNCTIONS];
    (estimates::has_estimate(name) || is_in_catalog(name, &catalogs))
        // DataFusion recognizes constructors and asynchronous functions by their types.
        && !has_property(name, Property::Constructor)
        && function.as_async().is_none()
        && !function.short_circuits()
        && function.signature().volatility == Volatility::Immutable
        && !has_bounds(function)
}

/// Wraps the calls in an expression. No name or type changes.
pub fn bound_calls(expr: Expr) -> Result<Transformed<Expr>> {
    expr.transform_up(|mut expr| {
        if !needs_bounds(&expr) {
            return Ok(Transformed::no(expr));
        }
        if let Expr::ScalarFunction(call) = &mut expr {
            call.func = with_bounds(&call.func);
        } else if let Expr::HigherOrderFunction(call) = &mut expr {
            call.func = lambdas::with_bounds(&call.func);
        }
        Ok(Transformed::yes(expr))
    })
}

pub fn with_bounds(function: &Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::new_from_impl(Bounded { inner: Arc::clone(function) }))
}

pub fn has_bounds(function: &ScalarUDF) -> bool {
    function.inner().is::<Bounded>()
}

/// The function as it is registered.
pub fn without_bounds(function: &ScalarUDF) -> &ScalarUDF {
    function.inner().downcast_ref::<Bounded>().map_or(function, |bounded| bounded.inner.as_ref())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Bounded {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for Bounded {
    as_inner! {
        fn name(&self) -> &str;
        fn aliases(&self) -> &[String];
        fn schema_name(&self, args: &[Expr]) -> Result<String>;
        fn signature(&self) -> &Signature;
        fn coerce_types(&self, types: &[DataType]) -> Result<Vec<DataType>>;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef>;
        fn is_strict(&self) -> bool;
        fn preimage(&self, args: &[Expr], value: &Expr, info: &SimplifyContext)
            -> Result<PreimageResult>;
        fn evaluate_bounds(&self, inputs: &[&Interval]) -> Result<Interval>;
        fn output_ordering(&self, inputs: &[ExprProperties]) -> Result<SortProperties>;
        fn preserves_lex_ordering(&self, inputs: &[ExprProperties]) -> Result<bool>;
        fn placement(&self, args: &[ExpressionPlacement]) -> ExpressionPlacement;
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        Ok(match self.inner.simplify(args, info)? {
            ExprSimplifyResult::Simplified(expr) => {
                ExprSimplifyResult::Simplified(bound_calls(expr)?.data)
            }
            original => original,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let bounds = Bounds::from_options(&args.config_options);
        let (row_count, input_bytes) = measure_input(&args);
        let input_max_bytes = bounds.result_max_bytes.min(INPUT_MAX_BYTES);
        if row_count <= 1 || input_bytes <= input_max_bytes {
            return self.invoke_checked(args, (row_count, input_bytes));
        }
        let slice_len = (row_count / input_bytes.div_ceil(input_max_bytes / 8)).max(1);
        let (mut counter, mut result_bytes) = (RecordBatchMemoryCounter::new(), 0);
        let mut parts: Vec<ArrayRef> = Vec::new();
        for start in (0..row_count).step_by(slice_len) {
            let len = slice_len.min(row_count - start);
            let mut slice = args.clone();
            slice.number_rows = len;
            for arg in &mut slice.args {
                if let ColumnarValue::Array(array) = arg {
                    *array = array.slice(start, len);
                }
            }
            let input = measure_input(&slice);
            let mut part = self.invoke_checked(slice, input)?.into_array(len)?;
            // Some functions reserve as much room as their arguments take.
            part.shrink_to_fit();
            result_bytes +=
                counter.count_batch(&RecordBatch::try_from_iter([("", Arc::clone(&part))])?);
            bounds.check_size(self.name(), result_bytes)?;
            parts.push(part);
        }
        let parts: Vec<&dyn Array> = parts.iter().map(AsRef::as_ref).collect();
        Ok(ColumnarValue::Array(concat(&parts)?))
    }
}

impl Bounded {
    fn invoke_checked(
        &self,
        args: ScalarFunctionArgs,
        (row_count, input_bytes): (usize, usize),
    ) -> Result<ColumnarValue> {
        let bounds = Bounds::from_options(&args.config_options);
        bounds.check_running()?;
        estimates::check_result(self.name(), &args.args, row_count, input_bytes, bounds)?;
        self.inner.invoke_with_args(args)
    }
}

/// The number of rows to compute, which is one for constants alone, and the bytes in those rows.
fn measure_input(args: &ScalarFunctionArgs) -> (usize, usize) {
    let has_array = args.args.iter().any(|arg| matches!(arg, ColumnarValue::Array(_)));
    let row_count = if has_array { args.number_rows } else { 1 };
    let sizes = args.args.iter().map(|arg| value_bytes(arg, row_count, Views::Copied));
    (row_count, sizes.fold(0, usize::saturating_add))
}
