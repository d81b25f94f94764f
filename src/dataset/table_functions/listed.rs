//! Table functions that need only the listing of a location and no merged schema: `glob`,
//! `read_text`, `read_json_objects`, `parquet_schema` and their relatives.

use std::sync::Arc;

use datafusion::arrow::array::{BooleanArray, Int64Array, RecordBatch};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::error::DataFusionError;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;
use swath_formats::csv::reject::OnError;
use swath_formats::excel::{SheetEntry, list_sheets};
use swath_formats::source_file::SourceFile;
use swath_storage::object_store::shown;

use super::contents::{Content, ContentTable};
use super::files::strings;
use super::json_objects::Framing;
use super::parquet_footer::{FooterPart, footer_table};
use crate::OpenRequest;
use crate::listing::{self, Listing, SkipReason, Skipped};
use crate::options::OptionValue;
use crate::provider::{FILE_ROW_NUMBER, FILENAME};

pub const SHEETS: &str = "sheets";

/// One of these functions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListedFunction(Kind);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Glob,
    Sheets,
    Content(Content),
    Footer(FooterPart),
}

impl ListedFunction {
    /// The function with a lower-case name.
    pub fn named(name: &str) -> Option<Self> {
        Some(ListedFunction(match name {
            "glob" => Kind::Glob,
            SHEETS => Kind::Sheets,
            "read_text" => Kind::Content(Content::Text),
            "read_blob" => Kind::Content(Content::Blob),
            "read_json_objects" | "read_json_objects_auto" => {
                Kind::Content(Content::Json(Framing::Detect))
            }
            "read_ndjson_objects" => Kind::Content(Content::Json(Framing::Sequence)),
            "parquet_schema" => Kind::Footer(FooterPart::Schema),
            "parquet_file_metadata" => Kind::Footer(FooterPart::File),
            "parquet_kv_metadata" => Kind::Footer(FooterPart::KeyValues),
            "parquet_full_metadata" => Kind::Footer(FooterPart::All),
            _ => return None,
        }))
    }

    /// Checks an option of a call, and returns whether it remains to be set as a read option.
    ///
    /// # Errors
    /// When the function does not have the option.
    pub fn take_option(&mut self, name: &str, value: &OptionValue) -> Result<bool> {
        let error = Error::sql(format!("unknown option `{name}`"))
            .with_code(ErrorCode::InvalidParameterValue);
        let Kind::Content(Content::Json(framing)) = &mut self.0 else {
            return Err(error.hint("this function takes only a location"));
        };
        match name.to_lowercase().as_str() {
            "format" => {
                *framing = Framing::from_option(value)?;
                Ok(false)
            }
            "filename" | "ignore_errors" | "compression" | "maximum_object_size" => Ok(true),
            _ => Err(error.hint("valid options: format, filename, ignore_errors, compression")),
        }
    }

    /// Returns the table over the files of [`ListedFunction::list`], with the names that are not
    /// virtual columns of it. It blocks.
    ///
    /// # Errors
    /// When a footer cannot be read.
    pub fn open(
        self,
        files: Vec<Arc<SourceFile>>,
        request: &OpenRequest<'_>,
    ) -> Result<(Arc<dyn TableProvider>, Vec<String>), DataFusionError> {
        let reads_json = matches!(self.0, Kind::Content(Content::Json(_)));
        let in_memory = |batch: RecordBatch| MemTable::try_new(batch.schema(), vec![vec![batch]]);
        let table: Arc<dyn TableProvider> = match self.0 {
            Kind::Glob => {
                let names = strings(&files, |file| Some(file.name.clone()));
                let columns = [("file", names, false)];
                Arc::new(in_memory(RecordBatch::try_from_iter_with_nullable(columns)?)?)
            }
            Kind::Sheets => Arc::new(in_memory(sheets_table(&files)?)?),
            Kind::Footer(part) => Arc::new(in_memory(footer_table(part, &files)?)?),
            Kind::Content(content) => Arc::new(ContentTable {
                content,
                files: files.into(),
                filename: request
                    .options
                    .filename
                    .then(|| request.options.filename_column().into()),
                skips_invalid: request.options.format.csv.on_error == OnError::Reject,
                notes: request.notes.clone(),
            }),
        };
        let mut not_virtual = vec![FILE_ROW_NUMBER.to_string()];
        not_virtual.extend((!reads_json).then(|| FILENAME.to_string()));
        Ok((table, not_virtual))
    }

    /// The files that the function is about. It blocks.
    ///
    /// # Errors
    /// When a location cannot be listed.
    pub fn list(self, request: &OpenRequest<'_>) -> Result<Vec<Arc<SourceFile>>> {
        let only_data =
            matches!(self.0, Kind::Content(Content::Json(_)) | Kind::Footer(_) | Kind::Sheets);
        let list = if only_data { listing::list } else { listing::list_all };
        let Listing { files, mut skipped, notes, .. } = list(request.locations, request.storage)?;
        skipped.retain(|it| it.reason != SkipReason::NotData);
        notes.iter().for_each(|note| request.notes.add_file_note(note));
        for (_, message) in Skipped::describe(&skipped) {
            request.notes.add(NoteKind::Skipped, message);
        }
        if files.is_empty() && self.0 != Kind::Glob {
            let locations: Vec<_> = request.locations.iter().map(|it| shown(it)).collect();
            let message = format!("no file matches {}", locations.join(", "));
            request.notes.add(NoteKind::Skipped, message);
        }
        Ok(files)
    }
}

fn sheets_table(files: &[Arc<SourceFile>]) -> Result<RecordBatch> {
    let mut rows = Vec::new();
    for file in files {
        rows.extend(
            (1_i64..).zip(list_sheets(file)?).map(|(position, sheet)| (file, position, sheet)),
        );
    }
    let flags = |flag: fn(&SheetEntry) -> bool| {
        Arc::new(BooleanArray::from(Vec::from_iter(rows.iter().map(|row| flag(&row.2))))) as _
    };
    Ok(RecordBatch::try_from_iter([
        ("file", strings(&rows, |row| Some(row.0.name.clone()))),
        ("position", Arc::new(Int64Array::from_iter_values(rows.iter().map(|row| row.1)))),
        ("name", strings(&rows, |row| Some(row.2.name.clone()))),
        ("visible", flags(|sheet| sheet.is_visible)),
        ("has_values", flags(|sheet| sheet.has_values)),
    ])?)
}
