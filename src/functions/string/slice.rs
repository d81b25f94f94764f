//! String slicing (`s[a:b]`), `typeof` and `sparkline`.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Float64Type};
use datafusion::common::cast::{as_int64_array, as_list_array, as_string_view_array};
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawFieldAccessExpr};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ExprSchemable, GetFieldAccess, ScalarFunctionArgs, ScalarUDF,
    ScalarUDFImpl, Signature, Volatility, lit,
};
use swath_common::error::{Error, ErrorCode};

use crate::array_udf;
use crate::struct_map::lookup;

/// `typeof(x)`: the type of a value as SQL writes it.
pub(crate) fn type_of() -> ScalarUDF {
    ScalarUDF::new_from_impl(TypeOf { signature: Signature::any(1, Volatility::Immutable) })
}

/// `text_slice(text, from, to)`, which implements `'hello'[2:3]`. Positions count from 1, or from
/// the end if they are negative.
pub(crate) fn slice() -> ScalarUDF {
    let arguments = vec![DataType::Utf8View, DataType::Int64, DataType::Int64];
    array_udf("text_slice", arguments, DataType::Utf8View, |arrays| {
        let strings = as_string_view_array(&arrays[0])?;
        let (from, to) = (as_int64_array(&arrays[1])?, as_int64_array(&arrays[2])?);
        let sliced: StringViewArray = strings
            .iter()
            .zip(from.iter().zip(to.iter()))
            .map(|(text, (from, to))| Some(sliced(text?, from?, to?)))
            .collect();
        Ok(Arc::new(sliced))
    })
}

/// `sparkline(list)`: numbers as a line of small bars; NULL is a gap.
pub(crate) fn sparkline() -> ScalarUDF {
    ScalarUDF::new_from_impl(Sparkline { signature: Signature::any(1, Volatility::Immutable) })
}

/// Plans the subscripts that DataFusion lacks: `text[i]`, `text[i:j]`, and `map[key]` for a key
/// that is not a literal. Also plans `substring` as our function.
#[derive(Debug)]
pub struct StringSlicePlanner;

impl ExprPlanner for StringSlicePlanner {
    fn plan_substring(&self, args: Vec<Expr>) -> Result<PlannerResult<Vec<Expr>>> {
        Ok(PlannerResult::Planned(super::substring::function().call(args)))
    }

    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        if let GetFieldAccess::ListIndex { key } = &access.field_access
            && key.as_literal().is_none()
            && matches!(access.expr.get_type(schema), Ok(DataType::Map(..)))
        {
            let arguments = vec![access.expr.clone(), (**key).clone()];
            return Ok(PlannerResult::Planned(lookup::function().call(arguments)));
        }
        let is_string = matches!(
            access.expr.get_type(schema),
            Ok(DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
        );
        let (from, to) = match &access.field_access {
            GetFieldAccess::ListIndex { key } if is_string => (key, key),
            GetFieldAccess::ListRange { start, stop, stride }
                if is_string && **stride == lit(1_i64) =>
            {
                (start, stop)
            }
            _ => return Ok(PlannerResult::Original(access)),
        };
        let arguments = vec![access.expr.clone(), (**from).clone(), (**to).clone()];
        Ok(PlannerResult::Planned(slice().call(arguments)))
    }
}

/// The characters between two positions, inclusive.
fn sliced(text: &str, from: i64, to: i64) -> &str {
    let count = text.chars().count() as i64;
    let position = |at: i64| if at < 0 { count.saturating_add(at).saturating_add(1) } else { at };
    let (from, to) = (position(from).max(1), position(to).min(count));
    if from > to {
        return "";
    }
    let mut starts = text.char_indices().map(|(at, _)| at).skip(from as usize - 1);
    let start = starts.next().unwrap_or(text.len());
    let end = starts.nth((to - from) as usize).unwrap_or(text.len());
    &text[start..end]
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Sparkline {
    signature: Signature,
}

impl ScalarUDFImpl for Sparkline {
    fn name(&self) -> &str {
        "sparkline"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match arguments {
            [DataType::List(item) | DataType::LargeList(item)] if item.data_type().is_numeric() => {
                Ok(DataType::Utf8View)
            }
            _ => Err(Error::sql("`sparkline` requires a list of numbers")
                .with_code(ErrorCode::DatatypeMismatch)
                .hint("example: sparkline(list(amount ORDER BY day))")
                .into()),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let floats = DataType::List(Arc::new(Field::new_list_field(DataType::Float64, true)));
        let lists = cast(&arrays[0], &floats)?;
        let lists = as_list_array(&lists)?;
        let lines: StringViewArray = lists
            .iter()
            .map(|list| {
                let list = list?;
                let values = list.as_primitive_opt::<Float64Type>()?;
                Some(spark(&values.iter().collect::<Vec<_>>()))
            })
            .collect();
        Ok(ColumnarValue::Array(Arc::new(lines)))
    }
}

/// Numbers as bars of eight heights, from the least to the greatest.
pub(crate) fn spark(values: &[Option<f64>]) -> String {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let found = || values.iter().flatten().copied().filter(|value| value.is_finite());
    let low = found().fold(f64::INFINITY, f64::min);
    let high = found().fold(f64::NEG_INFINITY, f64::max);
    let bar = |value: f64| {
        let share = if high > low { (value - low) / (high - low) } else { 0.0 };
        BARS[((share * 7.0).round() as usize).min(7)]
    };
    let shown = values.iter().map(|value| value.filter(|value| value.is_finite()).map_or(' ', bar));
    shown.collect()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct TypeOf {
    signature: Signature,
}

impl ScalarUDFImpl for TypeOf {
    fn name(&self) -> &str {
        "typeof"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8View)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let name = swath_common::sql_type::sql_type_name(args.arg_fields[0].data_type());
        Ok(ColumnarValue::Scalar(ScalarValue::Utf8View(Some(name))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_count_characters_from_both_ends() {
        let all = [(1, 3), (2, 2), (-2, -1), (-2, i64::MAX), (0, 1), (4, 2), (9, 9), (i64::MIN, 2)];
        let found: Vec<&str> = all.iter().map(|(from, to)| sliced("hällo", *from, *to)).collect();
        assert_eq!(found, ["häl", "ä", "lo", "lo", "h", "", "", "hä"]);
        assert_eq!(spark(&[Some(1.0), None, Some(8.0), Some(4.5)]), "▁ █▅");
        assert_eq!(spark(&[Some(2.0), Some(2.0)]), "▁▁");
    }
}
