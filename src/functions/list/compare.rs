//! Comparison of nested values: `<`, `<=`, `>`, `>=`, `greatest` and `least` for lists and structs,
//! and a byte key that is equal exactly when the values are.
//!
//! The order is that of ORDER BY: a NULL inside a value sorts last.

use std::cmp::Ordering;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, BinaryArray, BooleanArray, make_comparator};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::SortOptions;
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::{
    ColumnarValue, Operator, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};

/// The operators that have a function here.
pub(crate) const OPERATORS: [Operator; 4] =
    [Operator::Lt, Operator::LtEq, Operator::Gt, Operator::GtEq];

const NULLS_LAST: SortOptions = SortOptions { descending: false, nulls_first: false };

/// What stands for one of [`OPERATORS`] between two values of one type.
pub(crate) fn function(operator: Operator) -> ScalarUDF {
    ScalarUDF::new_from_impl(NestedComparison {
        name: format!("swath_{operator}"),
        operator,
        signature: Signature::any(2, Volatility::Immutable),
    })
}

/// What stands for `greatest` or `least` of values of one type.
pub(crate) fn extreme(name: &str) -> Option<ScalarUDF> {
    let (name, better) = match name {
        "greatest" => ("swath_greatest", Ordering::Greater),
        "least" => ("swath_least", Ordering::Less),
        _ => return None,
    };
    Some(ScalarUDF::new_from_impl(GreatestLeast {
        name,
        better,
        signature: Signature::variadic_any(Volatility::Immutable),
    }))
}

/// The bytes of a list or struct, which are equal where the values are.
pub(crate) fn key() -> ScalarUDF {
    ScalarUDF::new_from_impl(ComparisonKey { signature: Signature::any(1, Volatility::Immutable) })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ComparisonKey {
    signature: Signature,
}

impl ScalarUDFImpl for ComparisonKey {
    fn name(&self) -> &str {
        "swath_key"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Binary)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let column = args.args[0].to_array(args.number_rows)?;
        let converter = RowConverter::new(vec![SortField::new(column.data_type().clone())])?;
        let rows = converter.convert_columns(&[Arc::clone(&column)])?;
        let keys = (0..column.len()).map(|row| column.is_valid(row).then(|| rows.row(row)));
        Ok(ColumnarValue::Array(Arc::new(keys.collect::<BinaryArray>())))
    }
}

/// The function of a name that this module gives, such as `swath_<=`.
pub(crate) fn by_name(name: &str) -> Option<ScalarUDF> {
    if name == "swath_key" {
        return Some(key());
    }
    OPERATORS
        .into_iter()
        .map(function)
        .find(|function| function.name() == name)
        .or_else(|| extreme(name.strip_prefix("swath_")?))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct NestedComparison {
    name: String,
    operator: Operator,
    signature: Signature,
}

impl ScalarUDFImpl for NestedComparison {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        // A constant has one row, which is that of all.
        let side = |idx: usize| -> Result<(ArrayRef, usize)> {
            Ok(match &args.args[idx] {
                ColumnarValue::Array(array) => (Arc::clone(array), 1),
                ColumnarValue::Scalar(value) => (value.to_array()?, 0),
            })
        };
        let ((left, left_step), (right, right_step)) = (side(0)?, side(1)?);
        let order = make_comparator(&left, &right, NULLS_LAST)?;
        let holds = match self.operator {
            Operator::Lt => Ordering::is_lt,
            Operator::LtEq => Ordering::is_le,
            Operator::Gt => Ordering::is_gt,
            _ => Ordering::is_ge,
        };
        let (left_nulls, right_nulls) = (left.logical_nulls(), right.logical_nulls());
        let is_known = |nulls: &Option<NullBuffer>, row| {
            nulls.as_ref().is_none_or(|nulls| nulls.is_valid(row))
        };
        let answers = (0..args.number_rows).map(|row| {
            let (left, right) = (row * left_step, row * right_step);
            let are_known = is_known(&left_nulls, left) && is_known(&right_nulls, right);
            are_known.then(|| holds(order(left, right)))
        });
        let answers: BooleanArray = answers.collect();
        Ok(ColumnarValue::Array(Arc::new(answers)))
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct GreatestLeast {
    name: &'static str,
    better: Ordering,
    signature: Signature,
}

impl ScalarUDFImpl for GreatestLeast {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    /// An argument that is NULL does not take part.
    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let mut values = args.args.into_iter().map(|value| value.into_array(args.number_rows));
        let first = values.next().expect("the signature requires at least one argument")?;
        let best = values.try_fold(first, |best, other| {
            let other = other?;
            let order = make_comparator(&other, &best, NULLS_LAST)?;
            let takes_other: BooleanArray = (0..other.len())
                .map(|row| {
                    let is_better = best.is_null(row) || order(row, row) == self.better;
                    Some(other.is_valid(row) && is_better)
                })
                .collect();
            Ok::<_, DataFusionError>(zip(&takes_other, &other, &best)?)
        })?;
        Ok(ColumnarValue::Array(best))
    }
}
