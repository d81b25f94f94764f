//! A kernel for a CASE whose conditions and values are cheap.
//!
//! DataFusion filters the batch for each branch and then merges the parts. Here every branch is
//! evaluated for all rows, and overwrites the results of the later ones where its condition holds.
//! If a branch fails, perhaps for a row that does not reach it, the batch is left to DataFusion.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, PrimitiveArray, StringViewArray,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::compute::kernels::cmp::eq;
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Decimal128Type, Float64Type, Int32Type, Int64Type, Schema,
};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::{BinaryExpr, CaseExpr, CastExpr, Literal};
use swath_common::overlay::overwrite;
use swath_common::string_view::overlay_strings;
use swath_common::values::canonical_nan;

use super::conjunction::{Cost, cost};
use super::kernel::{Kernel, KernelExpr};
use super::labels::Labels;
use crate::Expr;

/// With more branches, it pays that each sees only the rows that are left.
const BRANCHES_MAX: usize = 6;
/// The same for a CASE that compares one value with constants, which takes less for each branch.
const CONSTANTS_MAX: usize = 24;

/// The kernel for an expression, if there is one.
pub(super) fn find_kernel(expr: &Expr, data_type: &DataType, schema: &Schema) -> Option<Kernel> {
    let case = expr.downcast_ref::<CaseExpr>()?;
    let branches = case.when_then_expr();
    let operands = branches.iter().flat_map(|(when, then)| [when, then]).chain(case.else_expr());
    if !operands.into_iter().all(|operand| is_cheap(operand, schema)) {
        return None;
    }
    let Some(compared) = case.expr() else {
        return (branches.len() <= BRANCHES_MAX).then(|| branch_kernel(case, data_type))?;
    };
    let compared_type = compared.data_type(schema).ok()?;
    let is_constant = |(when, then): &(Expr, Expr)| when.is::<Literal>() && then.is::<Literal>();
    // DataFusion looks the result up in a table if ELSE is constant too.
    if branches.len() > CONSTANTS_MAX
        || !branches.iter().all(is_constant)
        || case.else_expr().is_none_or(|other| other.is::<Literal>())
        || !(compared_type.is_integer() || compared_type.is_string())
    {
        return None;
    }
    let select = branch_kernel(case, data_type)?;
    Some(Box::new(move |operands: &[ColumnarValue]| select(&compare_with_first(operands)?)))
}

/// Whether computing an operand for all rows takes less time than selecting those of its branch.
fn is_cheap(operand: &Expr, schema: &Schema) -> bool {
    use Operator::{And, Divide, Modulo, Or};
    if cost(operand, schema) <= Cost::List {
        return true;
    }
    let is_number = |expr: &Expr| expr.data_type(schema).is_ok_and(|it| it.is_numeric());
    let takes_numbers = || operand.children().into_iter().all(is_number);
    let is_cheap_step = match operand.downcast_ref::<BinaryExpr>().map(BinaryExpr::op) {
        Some(And | Or) => true,
        Some(Divide | Modulo) => false,
        Some(_) => takes_numbers(),
        None if operand.is::<CastExpr>() => is_number(operand) && takes_numbers(),
        None => operand.is::<KernelExpr>() || canonical_nan::argument(operand).is_some(),
    };
    is_cheap_step && operand.children().into_iter().all(|child| is_cheap(child, schema))
}

/// The operands of `CASE WHEN x = a THEN ...`, given those of `CASE x WHEN a THEN ...`.
fn compare_with_first(operands: &[ColumnarValue]) -> Option<Vec<ColumnarValue>> {
    let [ColumnarValue::Array(compared), others @ ..] = operands else { return None };
    let mut others = others.to_vec();
    for [when, _] in others.as_chunks_mut::<2>().0 {
        let ColumnarValue::Scalar(constant) = when else { return None };
        *when = ColumnarValue::Array(Arc::new(eq(compared, &constant.to_scalar().ok()?).ok()?));
    }
    Some(others)
}

/// A kernel whose operands are the condition and the value of each branch, and then that of ELSE.
fn branch_kernel(case: &CaseExpr, data_type: &DataType) -> Option<Kernel> {
    if let Some(kernel) = label_kernel(case, data_type) {
        return Some(kernel);
    }
    // DataFusion has kernels of its own for these.
    let is_simple = match (case.when_then_expr(), case.else_expr()) {
        ([(_, value)], None) => value.children().is_empty(),
        ([(_, value)], Some(other)) => value.is::<Literal>() && other.is::<Literal>(),
        _ => false,
    };
    if is_simple {
        return None;
    }
    let select: fn(&Branches) -> Option<ArrayRef> = match data_type {
        DataType::Int32 => select_numbers::<Int32Type>,
        DataType::Int64 => select_numbers::<Int64Type>,
        DataType::Float64 => select_numbers::<Float64Type>,
        DataType::Date32 => select_numbers::<Date32Type>,
        DataType::Decimal128(..) => select_numbers::<Decimal128Type>,
        DataType::Utf8View => select_strings,
        _ => return None,
    };
    let data_type = data_type.clone();
    Some(Box::new(move |operands: &[ColumnarValue]| select(&Branches::new(operands, &data_type)?)))
}

/// The kernel for a CASE whose values are all constant strings.
fn label_kernel(case: &CaseExpr, data_type: &DataType) -> Option<Kernel> {
    let label = |value: &'_ Expr| -> Option<Option<String>> {
        Some(value.downcast_ref::<Literal>()?.value().try_as_str()?.map(str::to_string))
    };
    let others = case.else_expr().map_or(Some(None), label);
    let labels = case.when_then_expr().iter().map(|(_, value)| label(value)).chain([others]);
    let labels = Labels::new(Arc::new(labels.collect::<Option<StringViewArray>>()?), data_type)?;
    let branch_count = case.when_then_expr().len();
    Some(Box::new(move |operands: &[ColumnarValue]| {
        let row_count = count_rows(operands)?;
        let mut positions = vec![branch_count as u32; row_count];
        for branch in (0..branch_count).rev() {
            let rows = true_rows(&operands[2 * branch], row_count)?;
            overwrite(&mut positions, &rows, &[branch as u32], |position| position);
        }
        labels.take(positions)
    }))
}

/// `None` if all operands are constants.
fn count_rows(operands: &[ColumnarValue]) -> Option<usize> {
    operands.iter().find_map(|operand| match operand {
        ColumnarValue::Array(array) => Some(array.len()),
        ColumnarValue::Scalar(_) => None,
    })
}

fn true_rows(condition: &ColumnarValue, row_count: usize) -> Option<BooleanBuffer> {
    let condition = condition.to_array(row_count).ok()?;
    let condition = condition.as_boolean_opt()?;
    let (holds, nulls) = (condition.values(), condition.nulls());
    Some(nulls.map_or_else(|| holds.clone(), |it| holds & it.inner()))
}

/// The branches from the last to the first, starting with ELSE.
struct Branches {
    data_type: DataType,
    row_count: usize,
    /// The rows that a branch sets, and its values. A constant has only one.
    all: Vec<(BooleanBuffer, ArrayRef)>,
}

impl Branches {
    fn new(operands: &[ColumnarValue], data_type: &DataType) -> Option<Self> {
        let row_count = count_rows(operands)?;
        let branch = |operands: &[ColumnarValue]| {
            let (rows, values) = match operands {
                [condition, values] => (true_rows(condition, row_count)?, values),
                _ => (BooleanBuffer::new_set(row_count), operands.first()?),
            };
            let values = match values {
                ColumnarValue::Array(array) => Arc::clone(array),
                ColumnarValue::Scalar(value) => value.to_array().ok()?,
            };
            (values.data_type() == data_type).then_some((rows, values))
        };
        let all = operands.chunks(2).rev().map(branch).collect::<Option<_>>()?;
        Some(Branches { data_type: data_type.clone(), row_count, all })
    }

    fn nulls(&self) -> Option<NullBuffer> {
        let mut valid = BooleanBuffer::new_unset(self.row_count);
        for (rows, values) in &self.all {
            valid = match values.nulls().filter(|nulls| nulls.null_count() > 0) {
                None => &valid | rows,
                Some(nulls) if nulls.len() == 1 => &valid & &!rows,
                Some(nulls) => &(&valid & &!rows) | &(rows & nulls.inner()),
            };
        }
        Some(NullBuffer::new(valid)).filter(|nulls| nulls.null_count() > 0)
    }
}

fn select_numbers<T: ArrowPrimitiveType>(branches: &Branches) -> Option<ArrayRef> {
    let mut results = vec![T::Native::default(); branches.row_count];
    for (rows, values) in &branches.all {
        overwrite(&mut results, rows, values.as_primitive_opt::<T>()?.values(), |value| value);
    }
    let results = PrimitiveArray::<T>::new(results.into(), branches.nulls());
    Some(Arc::new(results.with_data_type(branches.data_type.clone())))
}

fn select_strings(branches: &Branches) -> Option<ArrayRef> {
    let layers =
        branches.all.iter().map(|(rows, values)| Some((rows, values.as_string_view_opt()?)));
    let layers: Vec<_> = layers.collect::<Option<_>>()?;
    Some(Arc::new(overlay_strings(branches.row_count, &layers, branches.nulls())?))
}
