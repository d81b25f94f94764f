//! Columns of files that a partition key of the same name hides.
//!
//! Polars and others store the key in the files too, which is harmless. Other values are hidden
//! data, so they get a warning, and stop a statement that would rewrite their file.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::cmp::eq;
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::scalar::ScalarValue;
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::Rejects;
use swath_formats::{FilePart, ReadRequest, Wanted};

use crate::{Dataset, DatasetFile};

const BATCH_ROWS: usize = 8192;

/// Removes the columns that have the name of a key. Returns each with the position of its key.
pub(crate) fn take_stored_keys(
    columns: &mut Vec<ColumnSpec>,
    keys: &[Field],
) -> Vec<(usize, ColumnSpec)> {
    let mut stored = Vec::new();
    for (idx, key) in keys.iter().enumerate() {
        let lower = key.name().to_lowercase();
        let hidden = columns.extract_if(.., |column| column.name.to_lowercase() == lower);
        stored.extend(hidden.map(|column| (idx, column)));
    }
    stored
}

impl Dataset {
    /// Describes a file whose values of a partition key are not those of its path.
    pub fn find_stored_key_conflict(&self) -> Option<String> {
        let files = Vec::from_iter(&self.files);
        self.stored_keys.iter().find_map(|(key, column)| self.find_conflict(&files, *key, column))
    }

    /// Warns of such a file among `files`, for the keys that `is_used` accepts.
    pub(crate) fn report_stored_keys(
        &self,
        files: &[&DatasetFile],
        is_used: impl Fn(&str) -> bool,
    ) {
        for (key, column) in &self.stored_keys {
            let name = self.partitions.fields[*key].name();
            if is_used(name)
                && let Some(conflict) = self.find_conflict(files, *key, column)
            {
                let message = format!("{conflict}; using the value from the path");
                let note = FileNote::new(NoteKind::Layout, message).about([name.as_str()]);
                self.notes.add_file_note(&note);
            }
        }
    }

    fn find_conflict(
        &self,
        files: &[&DatasetFile],
        key: usize,
        column: &ColumnSpec,
    ) -> Option<String> {
        let request = Arc::new(ReadRequest {
            dataset: self.id,
            schema: Arc::new(Schema::new([Arc::new(Field::new(
                "",
                column.data_type.clone(),
                true,
            ))])),
            columns: vec![Wanted::Column(column.clone())],
            batch_rows: BATCH_ROWS,
            predicate: None,
            checked: Vec::new(),
            rejects: Arc::new(Rejects::counted(None)),
            notes: Notes::default(),
        });
        let differs = |file: &DatasetFile| {
            Ok(has_other_values(file, column, &file.partition_values[key], &request) == Some(true))
        };
        let position = self.read_each(files, differs).ok()?.iter().position(|differs| *differs)?;
        let (file, name) = (&files[position].source.name, self.partitions.fields[key].name());
        Some(format!("{file} has a column `{name}` that differs from the partition key"))
    }
}

/// `None` if the file lacks the column, or cannot be read.
fn has_other_values(
    file: &DatasetFile,
    column: &ColumnSpec,
    key: &ScalarValue,
    request: &Arc<ReadRequest>,
) -> Option<bool> {
    let layout = file.layout.as_ref().ok().filter(|_| !file.source.is_stream())?;
    let name = &layout.columns[layout.position_of_column(column)?].name;
    let differs = |values: &ArrayRef| are_all_equal(values, key) != Some(true);
    if file.is_parquet() {
        let field = Arc::new(Field::new(name, column.data_type.clone(), true));
        let known = file.footer(std::slice::from_ref(name)).ok()?.statistics(&[field]);
        let known = &known.column_statistics[0];
        // Bounds that are not values still enclose them.
        if let (Some(min), Some(max)) = (known.min_value.get_value(), known.max_value.get_value())
            && min == max
        {
            return Some(differs(&min.to_array().ok()?));
        }
    }
    let reader = layout.format.reader();
    let mut batches = reader.open(&file.source, layout, FilePart::default(), request).ok()?;
    Some(batches.any(|batch| match batch {
        Ok(batch) => differs(batch.column(0)),
        Err(error) => error.type_mismatch().is_some(),
    }))
}

/// Whether each value that is not NULL is the key. `None` if they are of another kind.
fn are_all_equal(values: &ArrayRef, key: &ScalarValue) -> Option<bool> {
    let value_count = values.len() - values.logical_null_count();
    if value_count == 0 {
        return Some(true);
    }
    let stored = match values.data_type() {
        DataType::Dictionary(_, values) => values.as_ref(),
        other => other,
    };
    // `01` is the key 1, and a timestamp is not the key of its day.
    let common =
        if stored.is_string() && key.data_type().is_numeric() { &key.data_type() } else { stored };
    let key = key.cast_to(common).ok()?.to_scalar().ok()?;
    Some(eq(&cast(values, common).ok()?, &key).ok()?.true_count() == value_count)
}
