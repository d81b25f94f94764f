//! Warns if values of a fitting type would still turn a stored column into strings.
//!
//! Text files and paths do not record types, so readers infer them from old and new values
//! together. This gives the new values that are in doubt to the same inference: the string for
//! NULL, embedded JSON, extreme numbers and dates, and fractions in partition keys. A write that
//! has none of them does not open the stored files.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt64Array};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type, SchemaRef};
use swath_common::notes::{NoteKind, Notes};
use swath_common::sql_type::sql_type_name;
use swath_common::time_zone::ticks_per_second;
use swath_dataset::hive_partitions::keys_in;
use swath_dataset::{Dataset, is_string_key};
use swath_formats::Found;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::json::{Shape, shape_of};
use swath_formats::text::type_inference::Evidence;
use swath_functions::cast::table::decoded;
use swath_output::{OutputFormat, WrittenFile, encode_json_values, is_embedded_json};
use swath_sql::binder::identifiers::is_same_name;

use super::Target;
use super::type_guard::becomes_string;
use crate::planner::Planner;

/// Every numeric type that is inferred holds smaller integers.
const USUAL_INTEGER_MAX: f64 = 1e15;
/// Every temporal type holds the dates within this many days of 1970.
const USUAL_DAYS_MAX: f64 = 100_000.0;

/// The values of one write that are in doubt.
pub(super) struct ReadBack {
    target: Target,
    schema: SchemaRef,
    options: CsvOptions,
    /// For each column, if it has such values.
    shapes: Vec<Option<Shape>>,
}

pub(super) fn report_strings(notes: &Notes, stored: &Field) {
    let (name, stored) = (stored.name(), sql_type_name(stored.data_type()));
    let message = format!(
        "the new rows turn the {stored} column `{name}` of the existing files into strings"
    );
    notes.add(NoteKind::Widened, message);
}

impl ReadBack {
    /// `None` if the rows join no files.
    pub(super) fn new(target: &Target, schema: &SchemaRef) -> Option<Self> {
        target.joined()?;
        let options = target.stored.as_ref().map(|stored| stored.options.format.csv.clone());
        Some(ReadBack {
            target: target.clone(),
            schema: Arc::clone(schema),
            options: options.unwrap_or_default(),
            shapes: vec![None; schema.fields().len()],
        })
    }

    /// A value that cannot be encoded is skipped, because the writer reports it.
    pub(super) fn observe(&mut self, batch: &RecordBatch) {
        for (idx, (field, values)) in self.schema.fields().iter().zip(batch.columns()).enumerate() {
            let shape = match self.target.format {
                OutputFormat::Csv | OutputFormat::Tsv => self.observe_csv(values),
                OutputFormat::Json | OutputFormat::Jsonl => self.observe_json(field, values),
                _ => return,
            };
            if let Some(shape) = shape {
                self.shapes[idx].get_or_insert_default().merge(&shape);
            }
        }
    }

    fn observe_csv(&self, values: &ArrayRef) -> Option<Shape> {
        let extremes = take_extremes(values).and_then(|it| cast(&it, &DataType::Utf8View).ok());
        // An INSERT takes its string for NULL from the options with which the files are read.
        let has_nulls = !self.target.is_insert && values.logical_null_count() > 0;
        let null = self.target.file.null_text.as_deref().filter(|_| has_nulls);
        let mut evidence = Evidence::default();
        for text in extremes.iter().flat_map(|it| it.as_string_view().iter().flatten()).chain(null)
        {
            evidence.observe(text, &self.options.notation);
        }
        (!evidence.is_empty()).then(|| Shape::scalar(evidence))
    }

    fn observe_json(&self, field: &Field, values: &ArrayRef) -> Option<Shape> {
        let values =
            if is_embedded_json(field) { Arc::clone(values) } else { take_extremes(values)? };
        let mut shape = Shape::default();
        for json in encode_json_values(field, values).ok()? {
            shape.merge(&shape_of(json.trim_ascii(), &self.options));
        }
        Some(shape)
    }

    /// Compares the values, and the partitions of the new `files`, with the stored ones.
    pub(super) async fn report(&self, planner: &Planner<'_>, files: &[WrittenFile]) {
        let mut keys: BTreeSet<_> =
            files.iter().flat_map(|it| keys_in(&format!("{}/", it.partition))).collect();
        let is_fraction = |value: &str| value.contains('.') && value.parse::<f64>().is_ok();
        let has_fractions = keys.iter().filter_map(|(_, value)| value.as_deref()).any(is_fraction)
            || self
                .target
                .joined()
                .is_some_and(|it| it.first_keys().any(|(_, it)| is_fraction(&it)));
        if !has_fractions && self.shapes.iter().all(Option::is_none) {
            return;
        }
        let Some(stored) = self.target.open_joined(planner).await else { return };
        let options = &self.target.stored.as_ref().unwrap_or(&stored).options;
        if has_fractions {
            keys.extend(stored.files.iter().flat_map(|file| keys_in(&file.source.name)));
        }
        for (idx, field) in stored.schema.fields().iter().enumerate() {
            let name = field.name();
            if field.data_type().is_string() || options.types.contains_key(&name.to_lowercase()) {
                continue;
            }
            let is_lost = match stored.columns.get(idx) {
                Some(column) => self.turns_into_strings(&stored, column),
                None => {
                    let values = keys.iter().filter(|(key, _)| is_same_name(key, name));
                    let values: Vec<&str> = values.filter_map(|(_, it)| it.as_deref()).collect();
                    has_fractions && is_string_key(&values)
                }
            };
            if is_lost {
                report_strings(&planner.executor.notes, field);
            }
        }
    }

    fn turns_into_strings(&self, stored: &Dataset, column: &ColumnSpec) -> bool {
        let given =
            self.schema.fields().iter().position(|it| is_same_name(it.name(), &column.name));
        let Some(added) = given.and_then(|idx| self.shapes[idx].as_ref()) else { return false };
        let mut shape = Shape::default();
        for layout in stored.distinct_layouts() {
            let Some(idx) = layout.position_of_column(column) else { continue };
            match (layout.json().and_then(|json| json.members.get(idx)), &layout.columns[idx].found)
            {
                (Some(member), _) => shape.merge(&member.shape),
                (None, Found::Sniffed(evidence)) => shape.merge(&Shape::scalar(evidence.clone())),
                (None, Found::Typed(_)) => {}
            }
        }
        let infer = |shape: &Shape| match shape.is_nested() {
            true => shape.data_type(),
            false => shape.column_evidence().decide().data_type,
        };
        let before = infer(&shape);
        shape.merge(added);
        becomes_string(&before, &infer(&shape))
    }
}

/// Of the numbers or dates that some inferred type cannot hold, the lowest, the highest and the
/// one nearest to zero. These need the most digits.
fn take_extremes(values: &ArrayRef) -> Option<ArrayRef> {
    let (usual_max, number_type) = match decoded(values.data_type()) {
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
