//! The text of fields and partition keys, which a scan can supply beside their values.
//!
//! The text of a field is one more column that is decoded from the same bytes. That of a key is one
//! more key, so filters on it prune files too.

use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::catalog::TableProvider;
use datafusion::common::{Result, ScalarValue};
use datafusion::datasource::{provider_as_source, source_as_provider};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, TableScan, cast, when};
use swath_common::values::parse::DateOrder;
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};

use crate::Dataset;
use crate::provider::row_ids::RowIdTable;
use crate::provider::{DatasetTable, table_schema};

/// A column or a partition key whose values are parsed from text.
pub struct TextField {
    dataset: Arc<Dataset>,
    column: usize,
}

impl TextField {
    /// `None` for a column that has neither text nor a notation of its own.
    pub fn find(table: &dyn TableProvider, column: usize) -> Option<Self> {
        let dataset = find_dataset(table)?;
        let has_notation = dataset.columns.get(column).is_some_and(has_notation);
        (has_notation || dataset.has_text(column))
            .then(|| TextField { dataset: Arc::clone(dataset), column })
    }

    /// Whether string operations read it as it is written.
    pub fn has_text(&self) -> bool {
        self.dataset.has_text(self.column)
    }

    /// Whether it meets a VARCHAR column, so that `1.1` and `1.10` identify different rows.
    pub fn is_identifier(&self) -> bool {
        self.dataset.is_string_field(self.column)
    }

    /// Whether it is an identifier that looks like a plain number.
    pub fn is_code(&self) -> bool {
        self.is_identifier()
            && self.data_type().is_numeric()
            && !self.dataset.is_converted(self.column)
    }

    /// Whether it is a partition key such as `month=01`, which equals both '1' and '01'.
    pub fn is_padded_key(&self) -> bool {
        self.column >= self.dataset.columns.len()
            && self.data_type().is_integer()
            && self.dataset.is_converted(self.column)
    }

    fn data_type(&self) -> &DataType {
        self.dataset.schema.field(self.column).data_type()
    }

    /// Parses a string in the notation of the column. It may have more digits than the column.
    pub fn parse(&self, text: &str) -> Option<ScalarValue> {
        let spec = self.dataset.columns.get(self.column).filter(|spec| has_notation(spec))?;
        let own = spec.data_type.clone();
        let types = match own.is_numeric() {
            true => vec![own, DataType::Float64],
            false => vec![DataType::Date32, DataType::Timestamp(TimeUnit::Microsecond, None), own],
        };
        types.into_iter().find_map(|data_type| {
            let spec = ColumnSpec { data_type, ..spec.clone() };
            let mut builder = ColumnBuilder::new(spec);
            builder.push(text.as_bytes(), false).ok()?;
            let value = ScalarValue::try_from_array(&builder.finish().ok()?, 0).ok()?;
            (!value.is_null()).then_some(value)
        })
    }
}

/// Whether numbers or dates are written in another way than in SQL.
pub fn has_notation(spec: &ColumnSpec) -> bool {
    let notation = &spec.notation;
    match spec.data_type.is_numeric() {
        _ if !spec.file_readings.is_empty() => true,
        true => {
            spec.conversion.number.is_some()
                || notation.decimal != b'.'
                || notation.has_number_formatting()
        }
        false => spec.data_type.is_temporal() && spec.order != DateOrder::Iso,
    }
}

pub(super) fn find_dataset(table: &dyn TableProvider) -> Option<&Arc<Dataset>> {
    match table.downcast_ref::<RowIdTable>() {
        Some(with_ids) => find_dataset(with_ids.table.as_ref()),
        None => table.downcast_ref::<DatasetTable>().map(DatasetTable::dataset),
    }
}

/// Whether [`TextField::find`] finds any column of a table.
pub fn has_text_fields(table: &dyn TableProvider) -> bool {
    let count = find_dataset(table).map_or(0, |dataset| dataset.schema.fields().len());
    (0..count).any(|column| TextField::find(table, column).is_some())
}

/// Whether a column of a scan is VARCHAR only because no value was found in it.
pub fn has_no_values(scan: &TableScan, column: usize) -> bool {
    let Ok(table) = source_as_provider(&scan.source) else { return false };
    let spec = find_dataset(table.as_ref()).and_then(|dataset| dataset.columns.get(column));
    spec.is_some_and(|spec| spec.has_no_values && !spec.is_typed_by_use)
}

/// A scan that also has the text of its fields, in columns named by `text_name`. `None` if there is
/// none to add.
pub fn scan_with_text(
    scan: &TableScan,
    text_name: fn(&str) -> String,
) -> Result<Option<LogicalPlan>> {
    let Ok(table) = source_as_provider(&scan.source) else { return Ok(None) };
    let Some(dataset) = find_dataset(table.as_ref()) else { return Ok(None) };
    let fields = dataset.schema.fields().iter().enumerate();
    let added: Vec<(usize, String)> = fields
        .filter(|(idx, _)| dataset.has_text(*idx))
        .map(|(idx, field)| (idx, text_name(field.name())))
        .collect();
    if added.first().is_none_or(|(_, name)| dataset.schema.column_with_name(name).is_some()) {
        return Ok(None);
    }
    let mut extended: Arc<dyn TableProvider> =
        Arc::new(DatasetTable::new(Arc::new(dataset.with_text(&added))));
    if let Some(with_ids) = table.downcast_ref::<RowIdTable>() {
        extended = with_ids.with_table(extended)?;
    }
    let name = scan.table_name.clone();
    let rows = LogicalPlanBuilder::scan(name.clone(), provider_as_source(extended), None)?;
    // Typed files have no text, so their values are printed.
    let mut columns = Vec::from_iter(rows.schema().columns().into_iter().map(Expr::Column));
    let mut has_typed_files = false;
    for (at, (idx, text_name)) in (dataset.columns.len()..).zip(&added) {
        if dataset.columns.get(*idx).is_some_and(|spec| !spec.guessed) {
            let printed = cast(columns[*idx].clone(), DataType::Utf8View);
            let text =
                when(columns[at].clone().is_null(), printed).otherwise(columns[at].clone())?;
            columns[at] = text.alias_qualified(Some(name.clone()), text_name);
            has_typed_files = true;
        }
    }
    let rows = if has_typed_files { rows.project(columns)? } else { rows };
    rows.build().map(Some)
}

impl Dataset {
    /// Whether a column or a key has an inferred type whose cast would not restore its text.
    pub fn is_converted(&self, column: usize) -> bool {
        match self.columns.get(column) {
            Some(spec) => spec.is_converted,
            None => (self.partitions.fields.get(column - self.columns.len()))
                .is_some_and(|key| self.partitions.is_converted(key.name())),
        }
    }

    /// Whether string operations read a column or a key as it is written.
    pub fn has_text(&self, column: usize) -> bool {
        let is_typed_by_use = |spec: &ColumnSpec| {
            has_notation(spec) && self.options.types_from_use.contains(&spec.name.to_lowercase())
        };
        self.is_converted(column)
            || self.is_string_field(column)
            || self.columns.get(column).is_some_and(is_typed_by_use)
    }

    /// Whether `ReadOptions::string_fields` applies to a column. A type that an option or a file
    /// declares takes precedence.
    fn is_string_field(&self, column: usize) -> bool {
        let options = &self.options;
        if options.string_fields.is_empty()
            || column >= self.columns.len() + self.partitions.fields.len()
        {
            return false;
        }
        let field = self.schema.field(column);
        let name = field.name().to_lowercase();
        let is_inferred = self.columns.get(column).is_none_or(|spec| spec.guessed)
            && !options.types.contains_key(&name);
        options.string_fields.contains(&name)
            && (is_inferred || options.types_from_use.contains(&name))
            && !field.data_type().is_string()
            && !field.data_type().is_nested()
    }

    /// A partition key as the path of a file has it.
    pub(crate) fn key_text(&self, file: usize, key: usize) -> Option<String> {
        let (file, name) = (&self.files[file], self.partitions.fields[key].name());
        let pairs = self.partitions.path_keys.keys_in(&file.source.name);
        let (_, text) = pairs.iter().rfind(|(found, _)| found.eq_ignore_ascii_case(name))?;
        text.clone().filter(|_| !file.partition_values[key].is_null())
    }

    /// Adds the text of some columns, each under a name.
    fn with_text(&self, added: &[(usize, String)]) -> Dataset {
        let (mut dataset, mut keys) = (self.clone(), Vec::new());
        for (idx, name) in added {
            let Some(spec) = self.columns.get(*idx) else {
                dataset.partitions.fields.push(Field::new(name, DataType::Utf8View, true));
                keys.push(idx - self.columns.len());
                continue;
            };
            dataset.columns.push(ColumnSpec {
                text_of: Some(spec.name.clone()),
                null_words: self.options.format.csv.null_words.clone().map(Into::into),
                ..ColumnSpec::new(name, DataType::Utf8View).found_like(spec)
            });
        }
        for (idx, file) in dataset.files.iter_mut().enumerate() {
            file.statistics = OnceLock::new();
            if keys.is_empty() {
                continue;
            }
            let text = |key: &usize| ScalarValue::Utf8View(self.key_text(idx, *key));
            let values = file.partition_values.iter().cloned().chain(keys.iter().map(text));
            file.partition_values = values.collect();
        }
        dataset.partitions.values =
            dataset.files.iter().map(|file| Arc::clone(&file.partition_values)).collect();
        dataset.schema = table_schema(&dataset.columns, &dataset.partitions, &dataset.options);
        dataset
    }
}
