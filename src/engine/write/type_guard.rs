//! Type guard: refuses an appended value that would turn a stored column into strings.
//!
//! Readers merge the schemas of all files, and the only common type of numbers and strings is
//! VARCHAR. One such value would change how every other row of the directory sorts and compares.
//!
//! Invariant: a column that is read as a number, a date, a time or a BOOLEAN before a write is not
//! read as VARCHAR after it. Widening within those kinds is allowed.
//!
//! A write that creates or replaces a partition is not converted or refused, and gets a warning.
//!
//! Strings that represent values of the stored type are accepted. Partition keys are checked unless
//! Parquet files record that the key was written from strings, and an append to one partition is
//! checked against the whole dataset.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, new_null_array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::util::display::array_value_to_string;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::nested_types::list_item;
use swath_common::notes::Notes;
use swath_common::platform::paths::path_text;
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::DateOrder;
use swath_dataset::partitions::hive_partitions::keys_in;
use swath_dataset::schema_merge::widen;
use swath_dataset::{Dataset, infer_key_type};
use swath_formats::Found;
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};
use swath_formats::csv::dialect::CsvOptions;
use swath_formats::json::shape_of;
use swath_formats::text::type_inference::Evidence;
use swath_functions::cast::table::TypeClass;
use swath_output::partition::names::{is_null_partition_word, is_varchar_key};
use swath_output::{OutputFormat, is_embedded_json, is_formula};
use swath_storage::object_store::shown;

use super::Target;
use super::append_check::open_stored;
use super::read_back::report_strings;
use super::refused_value::{RefusedValues, refusal_error};
use crate::planner::Planner;
use crate::runtime::read_set::ReadSet;

/// Checks the rows of one write. Only columns whose type in the query is in doubt are checked.
#[derive(Debug, Clone)]
pub(super) struct TypeGuard {
    columns: Vec<GuardedColumn>,
    refused: RefusedValues,
}

#[derive(Debug, Clone)]
struct GuardedColumn {
    /// In the rows of the query.
    position: usize,
    stored: Field,
    check: Check,
}

/// How the values of a column are checked, which depends on how readers get its type.
#[derive(Debug, Clone)]
enum Check {
    /// The file records the type, so strings are converted to the stored one.
    Convert,
    /// Readers infer the type, so the values are added to the evidence of the stored files.
    Infer { evidence: Box<Evidence>, options: Box<CsvOptions>, encoding: Encoding },
    /// The values are directory names. It holds those that have passed.
    Key(HashSet<String>),
}

/// How a text file holds the values of a column.
#[derive(Debug, Clone, Copy)]
enum Encoding {
    CsvField,
    /// With `'` before a formula.
    EscapedCsvField,
    JsonString,
    EmbeddedJson,
}

impl Encoding {
    fn choose(given: &Field, target: &Target) -> Self {
        let escapes = target.file.escapes_formulas && !given.data_type().is_numeric();
        match target.format {
            OutputFormat::Csv | OutputFormat::Tsv if escapes => Encoding::EscapedCsvField,
            OutputFormat::Csv | OutputFormat::Tsv => Encoding::CsvField,
            _ if is_embedded_json(given) => Encoding::EmbeddedJson,
            _ => Encoding::JsonString,
        }
    }

    /// Adds a value to the evidence, as readers will find it in the file.
    fn observe(self, text: &str, options: &CsvOptions, evidence: &mut Evidence) {
        match self {
            Encoding::EscapedCsvField if is_formula(text) => evidence.force_text(),
            Encoding::CsvField | Encoding::EscapedCsvField => {
                evidence.observe(text, &options.notation)
            }
            Encoding::JsonString => evidence.observe_text(text, &options.notation),
            Encoding::EmbeddedJson => {
                evidence.merge(&shape_of(text.trim_ascii(), options).column_evidence());
            }
        }
    }
}

/// How a column of the query relates to some stored files.
enum Fit {
    /// No value of it can turn a column of the directory into strings.
    Safe,
    /// These files have no values in the column.
    Unknown,
    Guarded(Field, Check),
}

/// The guard for rows that are added to a directory of plain files, if they need one. `given`
/// has their columns.
pub(super) async fn plan_type_guard(
    planner: &Planner<'_>,
    target: &Target,
    given: &Schema,
    read_set: &ReadSet,
) -> Option<TypeGuard> {
    target.joined()?;
    let fit =
        |stored: &Dataset, field: &Field| compare(field, stored, target.partition_keys(), target);
    let is_safe =
        |first: &Dataset| given.fields().iter().all(|field| matches!(fit(first, field), Fit::Safe));
    let stored = match &target.stored {
        Some(opened) => Arc::clone(opened),
        None => open_unless_safe(planner, target, is_safe).await?,
    };
    let mut columns = Vec::new();
    for (position, field) in given.fields().iter().enumerate() {
        if let Fit::Guarded(stored, check) = fit(&stored, field) {
            columns.push(GuardedColumn { position, stored, check });
        }
    }
    if columns.is_empty() {
        return None;
    }
    let refused = RefusedValues::new(target, read_set);
    Some(TypeGuard { columns, refused })
}

/// Rejects a target such as `sales/year=x`, whose path would turn a partition key into strings.
pub(super) async fn check_path_keys(planner: &Planner<'_>, target: &Target) -> Result<()> {
    // The partition of an INSERT has files already.
    let Some(existing) = target.joined().filter(|_| !target.is_insert) else {
        return Ok(());
    };
    let partition = target.path.strip_prefix(&existing.directory).map(path_text);
    let end = if target.directory.is_some() { "/" } else { "" };
    for (name, value) in keys_in(&format!("{}{end}", partition.unwrap_or_default())) {
        let Some(value) = value.filter(|value| !is_null_partition_word(value)) else { continue };
        let given =
            Field::new(&name, infer_key_type(&name, &value).unwrap_or(DataType::Utf8View), true);
        let keys = [name];
        let fit = |stored: &Dataset| compare(&given, stored, &keys, target);
        let is_safe = |first: &Dataset| matches!(fit(first), Fit::Safe);
        if let Some(stored) = open_unless_safe(planner, target, is_safe).await
            && let Fit::Guarded(key, _) = fit(&stored)
        {
            if target.existing.is_none() {
                report_strings(&planner.executor.notes, &key);
                continue;
            }
            let cause = format!("the value {} in its path", quote_literal(&value));
            let hint = format!("name the partition by a {} value", sql_type_name(key.data_type()));
            let error = refusal_error(&shown(&target.path.to_string_lossy()), &cause, &key);
            return Err(error.hint(hint));
        }
    }
    Ok(())
}

/// Opens all existing files, unless the first one `is_safe`. Types only widen, so that file settles
/// most writes.
async fn open_unless_safe(
    planner: &Planner<'_>,
    target: &Target,
    is_safe: impl Fn(&Dataset) -> bool,
) -> Option<Arc<Dataset>> {
    if let Some(first) = &target.joined()?.first
        && let Some(first) = open_stored(planner, first).await
        && is_safe(first.as_ref())
    {
        return None;
    }
    target.open_joined(planner).await
}

fn compare(given: &Field, stored: &Dataset, keys: &[String], target: &Target) -> Fit {
    let (given_type, is_named) =
        (given.data_type(), |name: &String| name.to_lowercase() == given.name().to_lowercase());
    if given_type.is_null() {
        return Fit::Safe;
    }
    let conflicts = |stored: &DataType| match widen(stored, given_type) {
        Some(common) => becomes_string(stored, &common),
        // `append_check` rejects this by its type.
        None if target.format == OutputFormat::Parquet && given_type.is_nested() => false,
        // A text file would hold such a value as a string, and other files could not be merged.
        None => TypeClass::from_type(stored).is_some_and(|class| {
            class != TypeClass::Blob
                && !class.is_nested()
                && Some(class) != TypeClass::from_type(given_type)
        }),
    };
    if keys.iter().any(is_named) {
        // A key that was written from strings is a number only for as long as its values allow.
        let layouts = stored.files.iter().filter_map(|file| file.layout.as_ref().ok());
        let mut footers = layouts.filter_map(|layout| layout.parquet());
        if footers.next().is_some_and(|first| is_varchar_key(&first.schema, given.name())) {
            return Fit::Safe;
        }
        return match stored.partitions.fields.iter().find(|key| is_named(key.name())) {
            Some(key) if conflicts(key.data_type()) => {
                Fit::Guarded(key.clone(), Check::Key(HashSet::new()))
            }
            Some(_) => Fit::Safe,
            None => Fit::Unknown,
        };
    }
    let Some(column) = stored.columns.iter().find(|column| is_named(&column.name)) else {
        return Fit::Unknown;
    };
    let Some(evidence) = collect_evidence(stored, column) else { return Fit::Unknown };
    let stored_type = &column.data_type;
    if stored_type.is_string() {
        // Other files may settle the reading of `01/02/2024`.
        return if !column.guessed || evidence.is_text() { Fit::Safe } else { Fit::Unknown };
    }
    // `read_back` checks the fields of embedded JSON, and its values cannot change a declared type.
    if is_embedded_json(given) && (stored_type.is_nested() || !column.guessed) {
        return Fit::Safe;
    }
    let is_inferred = is_checked_by_inference(given, stored_type, target.format);
    // A standard value can conflict with the notation of the stored ones.
    let has_other_notation = is_inferred
        && (column.is_converted || stored_type.is_temporal() && column.order != DateOrder::Iso);
    if !conflicts(stored_type) && !has_other_notation {
        return Fit::Safe;
    }
    let options = Box::new(stored.options.format.csv.clone());
    let encoding = Encoding::choose(given, target);
    let check = match is_inferred {
        true => Check::Infer { evidence: Box::new(evidence), options, encoding },
        false => Check::Convert,
    };
    Fit::Guarded(Field::new(&column.name, stored_type.clone(), true), check)
}

/// Whether the written values themselves decide if readers keep the `stored` type.
fn is_checked_by_inference(given: &Field, stored: &DataType, format: OutputFormat) -> bool {
    let given_type = given.data_type();
    match format {
        _ if given_type.is_nested() => false,
        OutputFormat::Csv | OutputFormat::Tsv => true,
        OutputFormat::Json | OutputFormat::Jsonl => {
            is_embedded_json(given)
                || stored.is_temporal() && (is_string(given_type) || given_type.is_temporal())
        }
        _ => false,
    }
}

/// What the text files say about a column. `None` if no file has a value in it, because readers
/// ignore the type of such a column.
fn collect_evidence(stored: &Dataset, column: &ColumnSpec) -> Option<Evidence> {
    let (mut all, mut has_values) = (Evidence::default(), column.data_type.is_nested());
    for layout in stored.distinct_layouts() {
        let Some(position) = layout.position_of_column(column) else { continue };
        let file_column = &layout.columns[position];
        match &file_column.found {
            Found::Sniffed(evidence) => all.merge(evidence),
            Found::Typed(DataType::Null) => {}
            Found::Typed(_) => {
                let files = stored.files.iter();
                let files = files
                    .filter(|it| it.layout.as_deref().is_ok_and(|it| std::ptr::eq(it, layout)));
                let sources = files.map(|file| &file.source);
                has_values = has_values
                    || layout
                        .parquet()
                        .is_none_or(|it| !it.is_all_null(&file_column.name, sources));
            }
        }
    }
    (has_values || !all.is_empty()).then_some(all)
}

/// Whether `common`, which is a widening of `stored`, has strings where that has another type.
pub(super) fn becomes_string(stored: &DataType, common: &DataType) -> bool {
    let in_field =
        |stored: &Field, common: &Field| becomes_string(stored.data_type(), common.data_type());
    match (stored, common) {
        (DataType::Struct(stored), DataType::Struct(common)) => {
            stored.iter().zip(common.iter()).any(|(stored, common)| in_field(stored, common))
        }
        (DataType::Map(stored, _), DataType::Map(common, _)) => in_field(stored, common),
        _ => match list_item(stored).zip(list_item(common)) {
            Some((stored, common)) => in_field(stored, common),
            None => common.is_string() && !is_string(stored) && !stored.is_null(),
        },
    }
}

/// The type of a stored column once it has values of another type, unless that is VARCHAR.
pub(crate) fn widen_without_strings(stored: &DataType, added: &DataType) -> Option<DataType> {
    widen(stored, added).filter(|common| !becomes_string(stored, common))
}

pub(super) fn is_string(data_type: &DataType) -> bool {
    match data_type {
        DataType::Dictionary(_, values) => values.is_string(),
        other => other.is_string(),
    }
}

impl TypeGuard {
    /// The columns of the rows that [`TypeGuard::check`] returns.
    pub(super) fn schema(&self, given: &Schema) -> SchemaRef {
        let mut fields = given.fields().to_vec();
        for column in self.columns.iter().filter(|column| matches!(column.check, Check::Convert)) {
            let (name, stored) = (given.field(column.position).name(), column.stored.data_type());
            fields[column.position] = Arc::new(Field::new(name, stored.clone(), true));
        }
        Arc::new(Schema::new_with_metadata(fields, given.metadata().clone()))
    }

    /// Warns of the columns that these rows turn into strings if they are written as they are.
    pub(super) fn warn(&mut self, batch: &RecordBatch, notes: &Notes) {
        let conflicts = |column: &mut GuardedColumn| {
            let given = batch.column(column.position);
            match column.check {
                Check::Convert => given.logical_null_count() < given.len(),
                _ => matches!(column.check_values(given), Ok(Err(_))),
            }
        };
        self.columns.extract_if(.., conflicts).for_each(|it| report_strings(notes, &it.stored));
    }

    /// Returns the rows to write. After a refusal, it blocks to find the value in the input files.
    pub(super) fn check(
        &mut self,
        batch: &RecordBatch,
        commit_point: &CommitPoint,
    ) -> Result<RecordBatch> {
        let mut arrays = batch.columns().to_vec();
        for column in &mut self.columns {
            let given = batch.column(column.position);
            arrays[column.position] = match column.check_values(given).map_err(data_error)? {
                Ok(checked) => checked,
                Err(text) => {
                    let is_escaped = is_formula(&text)
                        && matches!(
                            column.check,
                            Check::Infer { encoding: Encoding::EscapedCsvField, .. }
                        );
                    let error =
                        self.refused.explain(&column.stored, given.data_type(), text, commit_point);
                    let cause =
                        "ESCAPE_FORMULAS puts ' before strings that start with =, +, - or @";
                    return Err(if is_escaped { error.hint(cause) } else { error });
                }
            };
        }
        RecordBatch::try_new(self.schema(batch.schema_ref()), arrays).map_err(data_error)
    }
}

impl GuardedColumn {
    /// The values to write, or the first one that is refused.
    fn check_values(&mut self, given: &ArrayRef) -> Result<Result<ArrayRef, String>, ArrowError> {
        let stored = self.stored.data_type();
        if matches!(self.check, Check::Convert) && !is_string(given.data_type()) {
            let nulls = given.logical_nulls();
            let is_valid = |row: &usize| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(*row));
            return Ok(match (0..given.len()).find(is_valid) {
                Some(row) => Err(array_value_to_string(given, row)?),
                None => Ok(new_null_array(stored, given.len())),
            });
        }
        let strings = cast(given, &DataType::Utf8View)?;
        let strings = strings.as_string_view();
        let refused = match &mut self.check {
            Check::Convert => return convert(strings.iter(), stored),
            Check::Infer { evidence, options, encoding } => {
                let observe =
                    |evidence: &mut Evidence, text: &str| encoding.observe(text, options, evidence);
                let is_typed = |evidence: &Evidence| {
                    evidence.is_empty()
                        || widen_without_strings(stored, &evidence.decide().data_type).is_some()
                };
                let mut before = Evidence::clone(evidence);
                strings.iter().flatten().for_each(|text| observe(evidence, text));
                let suspects = (!is_typed(evidence)).then(|| strings.iter().flatten());
                suspects.into_iter().flatten().find(|text| {
                    observe(&mut before, text);
                    !is_typed(&before)
                })
            }
            Check::Key(passed) => strings.iter().flatten().find(|text| {
                if passed.contains(*text) {
                    return false;
                }
                passed.insert(text.to_string());
                infer_key_type(self.stored.name(), text)
                    .and_then(|inferred| widen_without_strings(stored, &inferred))
                    .is_none()
            }),
        };
        Ok(refused.map_or_else(|| Ok(Arc::clone(given)), |text| Err(text.to_string())))
    }
}

/// Parses strings by the rules of type inference, which change no value: `007` is not a number.
fn convert<'a>(
    strings: impl Iterator<Item = Option<&'a str>>,
    stored: &DataType,
) -> Result<Result<ArrayRef, String>, ArrowError> {
    let spec = ColumnSpec::new("", stored.clone());
    let mut column =
        ColumnBuilder::new(ColumnSpec { guessed: true, null_words: Some([].into()), ..spec });
    for text in strings {
        let Some(text) = text else {
            column.push_null();
            continue;
        };
        let is_parsed = !text.is_empty() && column.push(text.as_bytes(), true).is_ok();
        if !is_parsed || column.rounded_count > 0 {
            return Ok(Err(text.to_string()));
        }
    }
    column.finish().map(Ok)
}

fn data_error(error: ArrowError) -> Error {
    Error::data(error.to_string())
}
