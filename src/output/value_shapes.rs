//! The values of a write to text files from which readers may infer another type than that of their
//! column: the string for NULL, embedded JSON, and extreme numbers and dates.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type};
use serde::{Deserialize, Serialize};
use swath_common::time_zone::ticks_per_second;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::json::{Shape, shape_of};
use swath_formats::text::type_inference::Evidence;

use crate::encode::json::encode_json_values;
use crate::partition::names::value_type;
use crate::{OutputFormat, is_embedded_json};

/// Every numeric type that is inferred holds smaller integers.
const USUAL_INTEGER_MAX: f64 = 1e15;
/// Every temporal type holds the dates within this many days of 1970.
const USUAL_DAYS_MAX: f64 = 100_000.0;

/// What type inference finds in those values.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ValueShapes {
    format: OutputFormat,
    null_text: Option<String>,
    options: CsvOptions,
    /// By the position of the column.
    shapes: BTreeMap<usize, Shape>,
}

impl ValueShapes {
    /// `options` are those with which the files will be read.
    pub fn new(format: OutputFormat, null_text: Option<String>, options: CsvOptions) -> Self {
        ValueShapes { format, null_text, options, shapes: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.shapes.is_empty()
    }

    pub fn get(&self, column: usize) -> Option<&Shape> {
        self.shapes.get(&column)
    }

    pub fn merge(&mut self, other: &ValueShapes) {
        for (column, shape) in &other.shapes {
            self.shapes.entry(*column).or_default().merge(shape);
        }
    }

    /// A value that cannot be encoded is skipped, because the writer reports it.
    pub fn observe(&mut self, batch: &RecordBatch) {
        for (idx, (field, values)) in
            batch.schema_ref().fields().iter().zip(batch.columns()).enumerate()
        {
            let shape = match self.format {
                OutputFormat::Csv | OutputFormat::Tsv => self.observe_csv(field, values),
                OutputFormat::Json | OutputFormat::Jsonl => self.observe_json(field, values),
                _ => return,
            };
            if let Some(shape) = shape {
                self.shapes.entry(idx).or_default().merge(&shape);
            }
        }
    }

    fn observe_csv(&self, field: &Field, values: &ArrayRef) -> Option<Shape> {
        let extremes =
            take_extremes(field, values).and_then(|it| cast(&it, &DataType::Utf8View).ok());
        let null = self.null_text.as_deref().filter(|_| values.logical_null_count() > 0);
        let mut evidence = Evidence::default();
        for text in extremes.iter().flat_map(|it| it.as_string_view().iter().flatten()).chain(null)
        {
            evidence.observe(text, &self.options.notation);
        }
        (!evidence.is_empty()).then(|| Shape::scalar(evidence))
    }

    fn observe_json(&self, field: &Field, values: &ArrayRef) -> Option<Shape> {
        let values = if is_embedded_json(field) {
            Arc::clone(values)
        } else {
            take_extremes(field, values)?
        };
        let mut shape = Shape::default();
        for json in encode_json_values(field, values).ok()? {
            shape.merge(&shape_of(json.trim_ascii(), &self.options));
        }
        Some(shape)
    }
}

/// Of the numbers or dates that some inferred type cannot hold, the lowest, the highest and the
/// one nearest to zero. These need the most digits.
fn take_extremes(field: &Field, values: &ArrayRef) -> Option<ArrayRef> {
    let (usual_max, number_type) = match value_type(field) {
        DataType::Date32 => (USUAL_DAYS_MAX, DataType::Int64),
        DataType::Timestamp(unit, _) => {
            (USUAL_DAYS_MAX * 86_400.0 * ticks_per_second(*unit) as f64, DataType::Int64)
        }
        other if other.is_integer() => (USUAL_INTEGER_MAX, DataType::Float64),
        other if other.is_numeric() => (0.0, DataType::Float64),
        _ => return None,
    };
    let numbers = cast(&cast(values, &number_type).ok()?, &DataType::Float64).ok()?;
    let rows = (0_u64..).zip(numbers.as_primitive::<Float64Type>());
    let unusual = rows
        .filter_map(|(row, it)| Some((row, it.filter(|it| it.is_nan() || it.abs() > usual_max)?)));
    let (finite, others): (Vec<_>, Vec<_>) = unusual.partition(|(_, it)| it.is_finite());
    let lowest = |key: fn(f64) -> f64| finite.iter().min_by(|a, b| key(a.1).total_cmp(&key(b.1)));
    let found = [lowest(|it| it), lowest(|it| -it), lowest(f64::abs), others.first()];
    let rows = UInt64Array::from_iter_values(found.into_iter().flatten().map(|(row, _)| *row));
    take(values, &rows, None).ok().filter(|taken| !taken.is_empty())
}
