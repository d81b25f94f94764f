//! Downsampling by Largest-Triangle-Three-Buckets (Steinarsson, "Downsampling Time Series for
//! Visual Representation", 2013). `lttb` is a macro that collects the points with `array_agg` and
//! selects among them with the function here.

use std::ops::Range;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type, Int64Type, TimeUnit};
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use crate::errors::wrong_argument_type;
use crate::polymorphic_function::{
    Call, ListShape, cast_strictly, element_type, gather, list_of, polymorphic_udf,
};

/// `swath_lttb(points, n)`, where the points are structs with the fields x and y.
pub(crate) fn function() -> ScalarUDF {
    polymorphic_udf(&["swath_lttb"], &[2], result_type, downsample)
}

fn result_type(_: &str, types: &[DataType]) -> Result<DataType> {
    let DataType::Struct(fields) = element_type("lttb", &types[0])? else {
        return Err(wrong_argument_type("lttb", "points", &types[0]).into());
    };
    if !types[1].is_integer() {
        return Err(wrong_argument_type("lttb", "an integer number of points", &types[1]).into());
    }
    let coordinate = |name: &str| -> Result<Field> {
        let given = fields.find(name).map_or(&DataType::Null, |(_, field)| field.data_type());
        let data_type = match (name, given) {
            (_, DataType::Float32) | ("x", DataType::Timestamp(..)) => given.clone(),
            ("x", DataType::Date32) => DataType::Timestamp(TimeUnit::Microsecond, None),
            _ if given.is_numeric() || given.is_null() => DataType::Float64,
            _ => return Err(wrong_argument_type("lttb", "numeric coordinates", given).into()),
        };
        Ok(Field::new(name, data_type, true))
    };
    Ok(list_of(DataType::Struct(vec![coordinate("x")?, coordinate("y")?].into())))
}

fn to_doubles(values: &ArrayRef) -> Result<Vec<f64>> {
    let numbers = match values.data_type() {
        DataType::Timestamp(..) => &cast_strictly(values, &DataType::Int64)?,
        _ => values,
    };
    let doubles = cast_strictly(numbers, &DataType::Float64)?;
    Ok(doubles.as_primitive::<Float64Type>().values().to_vec())
}

fn downsample(call: &Call<'_>) -> Result<ArrayRef> {
    let series = call.lists(0, &element_type(call.name, call.return_type)?)?;
    let points = series.elements().as_struct();
    let (x, y) = (to_doubles(points.column(0))?, to_doubles(points.column(1))?);
    let limits = cast_strictly(&call.array(1)?, &DataType::Int64)?;
    let (mut shape, mut positions) = (ListShape::default(), Vec::new());
    for (row, limit) in limits.as_primitive::<Int64Type>().iter().enumerate() {
        let Some(limit @ 2..) = limit.and_then(|limit| usize::try_from(limit).ok()) else {
            let error = Error::sql("the number of points of `lttb` must be 2 or more");
            return Err(error.with_code(ErrorCode::InvalidParameterValue).into());
        };
        let range = series.range(row);
        if let Some(range) = &range {
            let chosen = choose_points(&x[range.clone()], &y[range.clone()], limit);
            positions.extend(chosen.into_iter().map(|point| Some(range.start + point)));
        }
        shape.end_row(positions.len(), range.is_some());
    }
    shape.into_lists(gather(series.elements(), positions)?)
}

/// Keeps the first and the last point, and from each bucket between them the point that forms the
/// largest triangle with the previous choice and the mean of the next bucket.
fn choose_points(x: &[f64], y: &[f64], limit: usize) -> Vec<usize> {
    let count = x.len();
    if count <= limit {
        return (0..count).collect();
    }
    let start = |bucket: usize| (bucket * (count - 2) / (limit - 2) + 1).min(count);
    let bucket = |index: usize| -> Range<usize> { start(index)..start(index + 1) };
    let mean = |values: &[f64]| values.iter().sum::<f64>() / values.len() as f64;
    let mut chosen = vec![0];
    for index in 0..limit - 2 {
        let last = chosen[index];
        let (next_x, next_y) = (mean(&x[bucket(index + 1)]), mean(&y[bucket(index + 1)]));
        let area = |point: &usize| {
            let (dx, dy) = (x[last] - x[*point], y[*point] - y[last]);
            ((x[last] - next_x) * dy - dx * (next_y - y[last])).abs()
        };
        // Reversed, so that the first of equal triangles wins.
        chosen.extend(bucket(index).rev().max_by(|a, b| area(a).total_cmp(&area(b))));
    }
    chosen.push(count - 1);
    chosen
}
