//! Stray values: finds the first of the few values that made a column VARCHAR.
//!
//! Inference keeps no positions, so the column is read again with the type of its other values
//! until the reader reports a mismatch. This happens only when a message needs the position. Of a
//! stream, only what has been read already is searched, because reading on waits for its writer.

use std::sync::Arc;

use datafusion::arrow::array::{AsArray, RecordBatch};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Schema};
use swath_common::commit_point::CommitPoint;
use swath_common::error::Place;
use swath_common::logical_type::LogicalType;
use swath_common::notes::Notes;
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::{OnError, Reject, Rejects};
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FilePart, FormatDetails, Found, ReadRequest, Wanted};
use swath_storage::object_store::shown;

use crate::{Dataset, DatasetFile, provider};

const BATCH_ROWS: usize = 8192;

/// A value that does not have the type of the other values of its column.
#[derive(Debug, Clone)]
pub struct StrayValue {
    pub text: String,
    pub place: Place,
}

impl StrayValue {
    /// The value in single quotes, shortened if it is long.
    pub fn quoted(&self) -> String {
        const SHOWN_LEN_MAX: usize = 60;
        let shown: String = self.text.chars().take(SHOWN_LEN_MAX).collect();
        let more = if shown.len() < self.text.len() { "..." } else { "" };
        quote_literal(&format!("{shown}{more}"))
    }

    /// Its file and line.
    pub fn line(&self) -> Place {
        match self.place.clone() {
            Place::File { path, line, .. } => Place::File { path, line, column: None },
            other => other,
        }
    }
}

impl Dataset {
    /// The first value of a column that does not fit its [`ColumnSpec::majority`]. Blocks on I/O.
    pub fn find_stray_value(&self, column: &ColumnSpec) -> Option<StrayValue> {
        let majority = majority_of(column)?;
        self.files_to_search(column).find_map(|file| {
            let layout = file.layout.as_ref().ok()?;
            search_file(&file.source, layout, &majority, &|_| true)
        })
    }

    /// The first value of a column that `is_wanted` and is not a `data_type` in the notation of
    /// SQL. A string type stands for an ENUM without labels. Blocks on I/O.
    pub fn find_invalid_value(
        &self,
        column: &ColumnSpec,
        data_type: &DataType,
        is_wanted: &dyn Fn(&str) -> bool,
    ) -> Option<StrayValue> {
        let mut strict = ColumnSpec::new(&column.name, data_type.clone()).found_like(column);
        strict.null_words = Some([].into());
        if data_type.is_string() {
            strict.conversion.logical_type = Some(Box::new(LogicalType::Enum(Vec::new())));
        }
        self.files_to_search(column).find_map(|file| {
            search_file(&file.source, file.layout.as_ref().ok()?, &strict, is_wanted)
        })
    }

    /// A file that has a string in a VARCHAR column. The line is known if the
    /// string is the first stray value of that file. Blocks on I/O until `commit_point` is closed.
    pub fn find_string(
        &self,
        column: &ColumnSpec,
        text: &str,
        commit_point: &CommitPoint,
    ) -> Option<StrayValue> {
        let request = read_request(column, Arc::new(Rejects::counted(None)));
        let has_text = |batch: RecordBatch| {
            cast(batch.column(0), &DataType::Utf8View)
                .is_ok_and(|values| values.as_string_view().iter().any(|value| value == Some(text)))
        };
        self.files_to_search(column).find_map(|file| {
            let layout = file.layout.as_ref().ok().filter(|_| commit_point.check().is_ok())?;
            let batches = layout.open(&file.source, FilePart::default(), &request);
            let batches = batches.ok()?.map_while(Result::ok);
            let mut batches = batches.take_while(|_| commit_point.check().is_ok());
            batches.any(has_text).then(|| {
                let stray = majority_of(column)
                    .and_then(|it| search_file(&file.source, layout, &it, &|_| true));
                let in_file =
                    StrayValue { text: text.into(), place: Place::file(&file.source.name) };
                stray.filter(|stray| stray.text == text).unwrap_or(in_file)
            })
        })
    }

    /// Files in whose samples a string was seen come first, so that the others are not read.
    fn files_to_search(&self, column: &ColumnSpec) -> std::vec::IntoIter<&DatasetFile> {
        let mut files: Vec<&DatasetFile> = self.files.iter().collect();
        files.sort_by_cached_key(|file| !is_sampled_as_string(file, column));
        files.into_iter()
    }

    /// A call that reads a column of these locations with a type, with more options after it. If
    /// the statement has options of its own, which a new call would lack, it says what to add.
    pub fn format_read_call(
        &self,
        locations: &[String],
        has_options: bool,
        column: &str,
        data_type: &DataType,
        more: &str,
    ) -> String {
        let function = self.read_function();
        let locations: Vec<_> = locations.iter().map(|it| quote_literal(&shown(it))).collect();
        let locations = match &locations[..] {
            [only] => only.clone(),
            all => format!("[{}]", all.join(", ")),
        };
        let data_type = sql_type_name(data_type);
        let options = format!("types => {{{}: '{data_type}'}}{more}", quote_literal(column));
        match self.sqlite_table() {
            // It has no options for invalid values.
            Some(_) if !more.is_empty() => {
                format!("TRY_CAST(\"{}\" AS {data_type})", column.replace('"', "\"\""))
            }
            _ if has_options => format!("add {options} to the options of {function}"),
            Some(it) => format!("{function}({locations}, {}, {options})", quote_literal(&it.table)),
            None => format!("{function}({locations}, {options})"),
        }
    }
}

/// How to read a column so that its stray values are mismatches.
fn majority_of(column: &ColumnSpec) -> Option<ColumnSpec> {
    let majority = column.majority.as_deref()?.clone();
    Some(ColumnSpec { name: column.name.clone(), guessed: true, ..majority }.found_like(column))
}

fn read_request(column: &ColumnSpec, rejects: Arc<Rejects>) -> Arc<ReadRequest> {
    Arc::new(ReadRequest {
        dataset: 0,
        schema: Arc::new(Schema::new(provider::file_fields(std::slice::from_ref(column)))),
        columns: vec![Wanted::Column(column.clone())],
        batch_rows: BATCH_ROWS,
        predicate: None,
        checked: Vec::new(),
        rejects,
        notes: Notes::default(),
    })
}

fn is_sampled_as_string(file: &DatasetFile, column: &ColumnSpec) -> bool {
    let Ok(layout) = &file.layout else { return false };
    layout.position_of_column(column).is_some_and(|idx| match &layout.columns[idx].found {
        Found::Sniffed(evidence) => !evidence.is_empty() && evidence.decide().data_type.is_string(),
        Found::Typed(_) => false,
    })
}

/// The first value that does not fit `spec` and `is_wanted`.
fn search_file(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    spec: &ColumnSpec,
    is_wanted: &dyn Fn(&str) -> bool,
) -> Option<StrayValue> {
    layout.position_of_column(spec)?;
    let file = &file.receive(0).ok()?.0;
    let mut layout = layout.clone();
    match &mut layout.details {
        FormatDetails::Csv(csv) => csv.on_error = OnError::Reject,
        FormatDetails::Excel(sheet) => sheet.on_error = OnError::Reject,
        FormatDetails::Json(json) => (json.on_error, json.samples) = (OnError::Reject, None),
        FormatDetails::Typed(_) | FormatDetails::Sqlite(_) | FormatDetails::Parquet(_) => {
            return None;
        }
    }
    let rejects = Arc::new(Rejects::listed());
    let request = read_request(spec, Arc::clone(&rejects));
    let rejected = || {
        let values = rejects.take_sorted().into_iter().filter(|reject| reject.column.is_some());
        let mut values = values.filter_map(|Reject { file, line, position, text, .. }| {
            let place = Place::File { path: file, line, column: position };
            Some(StrayValue { text: text?, place })
        });
        values.find(|value| is_wanted(&value.text))
    };
    let batches = layout.open(file, FilePart::default(), &request).ok()?;
    batches.map_while(Result::ok).find_map(|_| rejected()).or_else(rejected)
}
