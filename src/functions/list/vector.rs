//! Vector functions: inner product, cosine similarity and cross product of lists of numbers.
//!
//! As in DuckDB, they compute in FLOAT if one argument is FLOAT and none is DOUBLE. Lists of
//! different lengths and NULL elements are errors.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, Float64Array,
};
use datafusion::arrow::datatypes::{DataType, Float32Type, Float64Type};
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use crate::errors::wrong_argument_type;
use crate::polymorphic_function::{
    Call, ListShape, Lists, cast_strictly, element_type, list_of, polymorphic_udf,
};

/// Independent partial sums, which let the compiler use SIMD instructions.
const LANES: usize = 8;

pub(crate) fn functions() -> [ScalarUDF; 5] {
    let product =
        ["list_inner_product", "list_dot_product", "array_inner_product", "array_dot_product"];
    let negative = [
        "list_negative_inner_product",
        "list_negative_dot_product",
        "array_negative_inner_product",
        "array_negative_dot_product",
    ];
    let similarity = ["list_cosine_similarity", "array_cosine_similarity"];
    let distance = ["list_cosine_distance", "array_cosine_distance"];
    [
        polymorphic_udf(&product, &[2], float_type, |call| measure(call, Metric::Product)),
        polymorphic_udf(&negative, &[2], float_type, |call| measure(call, Metric::NegativeProduct)),
        polymorphic_udf(&similarity, &[2], float_type, |call| measure(call, Metric::Similarity)),
        polymorphic_udf(&distance, &[2], float_type, |call| measure(call, Metric::Distance)),
        polymorphic_udf(
            &["array_cross_product"],
            &[2],
            |name, types| float_type(name, types).map(list_of),
            cross_product,
        ),
    ]
}

#[derive(Clone, Copy)]
enum Metric {
    Product,
    NegativeProduct,
    Similarity,
    Distance,
}

/// The type in which a call computes.
fn float_type(name: &str, types: &[DataType]) -> Result<DataType> {
    let mut elements = Vec::new();
    for list in types {
        let element = element_type(name, list)?;
        if !element.is_numeric() && !element.is_null() {
            return Err(wrong_argument_type(name, "lists of numbers", list).into());
        }
        elements.push(element);
    }
    let is_single = elements.contains(&DataType::Float32) && !elements.contains(&DataType::Float64);
    Ok(if is_single { DataType::Float32 } else { DataType::Float64 })
}

/// The two arguments of a call.
struct Vectors<'a> {
    name: &'a str,
    sides: [Lists; 2],
}

impl<'a> Vectors<'a> {
    fn new(call: &Call<'a>, element: &DataType) -> Result<Self> {
        Ok(Vectors { name: call.name, sides: [call.lists(0, element)?, call.lists(1, element)?] })
    }

    fn values<T: ArrowPrimitiveType>(&self, side: usize) -> &[T::Native] {
        self.sides[side].elements().as_primitive::<T>().values()
    }

    /// The vectors of a row, unless one is NULL.
    fn row<T: ArrowPrimitiveType>(&self, row: usize) -> Result<Option<[&[T::Native]; 2]>> {
        let (Some(left), Some(right)) = (self.sides[0].range(row), self.sides[1].range(row)) else {
            return Ok(None);
        };
        if left.len() != right.len() {
            let (left, right) = (left.len(), right.len());
            return invalid(self.name, &format!("lists of equal length, got {left} and {right}"));
        }
        let has_null = |side: usize, range: &Range<usize>| {
            let nulls = self.sides[side].elements().nulls();
            nulls.is_some_and(|nulls| nulls.slice(range.start, range.len()).null_count() > 0)
        };
        if has_null(0, &left) || has_null(1, &right) {
            return invalid(self.name, "lists without NULL elements");
        }
        Ok(Some([&self.values::<T>(0)[left], &self.values::<T>(1)[right]]))
    }
}

fn invalid<T>(function: &str, expected: &str) -> Result<T> {
    let error = Error::data(format!("`{function}` requires {expected}"));
    Err(error.with_code(ErrorCode::InvalidParameterValue).into())
}

fn measure(call: &Call<'_>, metric: Metric) -> Result<ArrayRef> {
    let results: ArrayRef = Arc::new(match call.return_type {
        DataType::Float32 => measure_as::<Float32Type>(call, metric, |x| f64::from(x as f32))?,
        _ => measure_as::<Float64Type>(call, metric, |x| x)?,
    });
    cast_strictly(&results, call.return_type)
}

/// `round` rounds to the precision of `T`.
fn measure_as<T>(call: &Call<'_>, metric: Metric, round: fn(f64) -> f64) -> Result<Float64Array>
where
    T: ArrowPrimitiveType,
    T::Native: Into<f64>,
{
    let vectors = Vectors::new(call, &T::DATA_TYPE)?;
    let cosine = |left: &[T::Native], right: &[T::Native]| {
        let (left_square, right_square) = (dot(left, left), dot(right, right));
        let norms = match round(left_square * right_square) {
            square if square.is_normal() => round(square.sqrt()),
            _ => left_square.sqrt() * right_square.sqrt(),
        };
        (!left.is_empty()).then(|| round(dot(left, right) / norms).clamp(-1.0, 1.0))
    };
    let measure_row = |row: usize| -> Result<Option<f64>> {
        Ok(vectors.row::<T>(row)?.and_then(|[left, right]| match metric {
            Metric::Product => Some(dot(left, right)),
            Metric::NegativeProduct => Some(-dot(left, right)),
            Metric::Similarity => cosine(left, right),
            Metric::Distance => cosine(left, right).map(|cosine| 1.0 - cosine),
        }))
    };
    (0..call.row_count).map(measure_row).collect()
}

/// The inner product of two vectors of equal length.
fn dot<N: ArrowNativeTypeOp + Into<f64>>(left: &[N], right: &[N]) -> f64 {
    let add_product = |sum: N, a: N, b: N| sum.add_wrapping(a.mul_wrapping(b));
    let ((left, left_rest), (right, right_rest)) =
        (left.as_chunks::<LANES>(), right.as_chunks::<LANES>());
    let mut lanes = [N::ZERO; LANES];
    for (left, right) in left.iter().zip(right) {
        lanes = std::array::from_fn(|lane| add_product(lanes[lane], left[lane], right[lane]));
    }
    let sum = lanes.into_iter().fold(N::ZERO, N::add_wrapping);
    left_rest.iter().zip(right_rest).fold(sum, |sum, (a, b)| add_product(sum, *a, *b)).into()
}

fn cross_product(call: &Call<'_>) -> Result<ArrayRef> {
    let vectors = Vectors::new(call, &DataType::Float64)?;
    let (mut shape, mut elements) = (ListShape::default(), Vec::<f64>::new());
    for row in 0..call.row_count {
        let pair = vectors.row::<Float64Type>(row)?;
        match pair {
            Some([[a, b, c], [x, y, z]]) => {
                elements.extend([b * z - c * y, c * x - a * z, a * y - b * x]);
            }
            Some([other, _]) => {
                return invalid(call.name, &format!("lists of length 3, got {}", other.len()));
            }
            None => {}
        }
        shape.end_row(elements.len(), pair.is_some());
    }
    cast_strictly(&shape.into_lists(Arc::new(Float64Array::from(elements)))?, call.return_type)
}
