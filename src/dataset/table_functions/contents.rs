//! The tables of `read_text`, `read_blob` and `read_json_objects`.
//!
//! Files are read while the statement runs, a batch at a time and in path order. `read_text` and
//! `read_blob` open no file unless the statement uses `content`.

use std::io::Read;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BinaryViewArray, Int64Array, RecordBatch, RecordBatchOptions, StringViewArray,
    TimestampMicrosecondArray,
};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use swath_common::error::{Error, ErrorCode, ErrorKind, Place};
use swath_common::forward_scan;
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_common::scan_budget::ScanBudget;
use swath_common::units::format_counted;
use swath_formats::source_file::SourceFile;

use super::json_objects::{Framing, read_values};
use crate::provider::FILENAME;
use crate::{REQUESTS_MAX, in_parallel};

const CONTENT: &str = "content";
const UTC: &str = "+00:00";
/// A batch ends after this many bytes of content ...
const BATCH_LEN_BYTES: u64 = 8 << 20;
/// ... or this many files.
const BATCH_FILES_MAX: usize = 1024;
/// The length of an Arrow value has 31 bits.
const VALUE_LEN_MAX_BYTES: u64 = i32::MAX as u64;

/// What the rows hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    /// One file as a string.
    Text,
    /// One file as bytes.
    Blob,
    /// One JSON value as a string.
    Json(Framing),
}

#[derive(Debug, Clone)]
pub(crate) struct ContentTable {
    pub content: Content,
    pub files: Arc<[Arc<SourceFile>]>,
    /// The name of the column of paths, if JSON values have one.
    pub filename: Option<String>,
    /// Whether lines that are not JSON are skipped.
    pub skips_invalid: bool,
    pub notes: Notes,
}

impl TableProvider for ContentTable {
    fn schema(&self) -> SchemaRef {
        let filename = |name: &str| Field::new(name, DataType::Utf8View, true);
        let content = match self.content {
            Content::Text => DataType::Utf8View,
            Content::Blob => DataType::BinaryView,
            Content::Json(_) => {
                let mut fields = vec![Field::new("json", DataType::Utf8View, true)];
                fields.extend(self.filename.as_deref().map(filename));
                return Arc::new(Schema::new(fields));
            }
        };
        let instant = DataType::Timestamp(TimeUnit::Microsecond, Some(UTC.into()));
        Arc::new(Schema::new(vec![
            filename(FILENAME),
            Field::new(CONTENT, content, true),
            Field::new("size", DataType::Int64, true),
            Field::new("last_modified", instant, true),
        ]))
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    forward_scan!(ContentTable);
}

impl ContentTable {
    async fn plan_scan(
        &self,
        _state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let schema = match projection {
            Some(columns) => Arc::new(self.schema().project(columns)?),
            None => self.schema(),
        };
        let scan: Arc<dyn PartitionStream> =
            Arc::new(ContentScan { table: self.clone(), schema: Arc::clone(&schema) });
        Ok(Arc::new(StreamingTableExec::try_new(schema, vec![scan], None, [], false, limit)?))
    }
}

#[derive(Debug, Clone)]
struct ContentScan {
    table: ContentTable,
    /// The columns that the statement uses.
    schema: SchemaRef,
}

impl PartitionStream for ContentScan {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut builder = RecordBatchReceiverStreamBuilder::new(Arc::clone(&self.schema), 1);
        let (scan, sender) = (self.clone(), builder.tx());
        builder.spawn_blocking(move || {
            if let Some(budget) = context.session_config().get_extension::<ScanBudget>()
                && scan.opens_files()
            {
                let files = &scan.table.files;
                budget.charge(files.iter().map(|file| file.identity.len).sum(), files.len())?;
            }
            let send = |batch: Result<RecordBatch>| {
                let is_ok = batch.is_ok();
                sender.blocking_send(batch).is_ok() && is_ok
            };
            match scan.table.content {
                Content::Json(framing) => scan.send_json_values(framing, &send)?,
                Content::Text | Content::Blob => scan.send_files(&send),
            }
            Ok(())
        });
        builder.build()
    }
}

/// Passes a batch on, and returns whether more are wanted.
type Sink<'a> = &'a dyn Fn(Result<RecordBatch>) -> bool;

impl ContentScan {
    fn opens_files(&self) -> bool {
        matches!(self.table.content, Content::Json(_))
            || self.schema.field_with_name(CONTENT).is_ok()
    }

    fn batch(
        &self,
        row_count: usize,
        column: impl Fn(&str) -> Result<ArrayRef>,
    ) -> Result<RecordBatch> {
        let columns = self.schema.fields().iter().map(|field| column(field.name()));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }

    fn send_files(&self, send: Sink<'_>) {
        let mut rest = &self.table.files[..];
        while !rest.is_empty() {
            let mut len_bytes = 0;
            let fits = |file: &&Arc<SourceFile>| {
                len_bytes += file.identity.len;
                len_bytes <= BATCH_LEN_BYTES
            };
            let count = rest.iter().take(BATCH_FILES_MAX).take_while(fits).count();
            let (files, later) = rest.split_at(count.max(1));
            if !send(self.batch(files.len(), |name| self.file_column(files, name))) {
                return;
            }
            rest = later;
        }
    }

    fn file_column(&self, files: &[Arc<SourceFile>], name: &str) -> Result<ArrayRef> {
        // A stream has neither a size nor a time.
        let identities = files.iter().map(|file| (!file.is_stream()).then_some(file.identity));
        Ok(match name {
            FILENAME => Arc::new(StringViewArray::from_iter_values(files.iter().map(|f| &f.name))),
            CONTENT if self.table.content == Content::Text => {
                Arc::new(StringViewArray::from_iter_values(read_each(files, read_text)?))
            }
            CONTENT => Arc::new(BinaryViewArray::from_iter_values(read_each(files, read_bytes)?)),
            "size" => {
                let sizes = identities.map(|identity| i64::try_from(identity?.len).ok());
                Arc::new(sizes.collect::<Int64Array>())
            }
            _ => {
                let times = identities.map(|it| i64::try_from(it?.modified_ns / 1000).ok());
                Arc::new(times.collect::<TimestampMicrosecondArray>().with_timezone(UTC))
            }
        })
    }

    fn send_json_values(&self, framing: Framing, send: Sink<'_>) -> Result<()> {
        for file in self.table.files.iter() {
            let mut is_wanted = true;
            let mut send_values = |values: StringViewArray| {
                let row_count = values.views().len();
                is_wanted = send(self.batch(row_count, |name| {
                    let names = std::iter::repeat_n(&file.name, row_count);
                    let column = match name {
                        "json" => values.clone(),
                        _ => StringViewArray::from_iter_values(names),
                    };
                    Ok(Arc::new(column))
                }));
                is_wanted
            };
            let skipped = read_values(file, framing, self.table.skips_invalid, &mut send_values)?;
            if skipped > 0 {
                let lines = format_counted(skipped, "line");
                let message = format!("skipped {lines} of invalid JSON");
                let note = FileNote::new(NoteKind::Rejected, message);
                self.table.notes.add_file_note(&note.named(&file.name));
            }
            if !is_wanted {
                break;
            }
        }
        Ok(())
    }
}

/// Applies `read` to several files at once.
pub(super) fn read_each<T: Send>(
    files: &[Arc<SourceFile>],
    read: impl Fn(&Arc<SourceFile>) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let results = in_parallel(files.len(), REQUESTS_MAX, |idx| read(&files[idx]));
    let failed =
        |file: &SourceFile| Error::data("cannot read the file").at(Place::file(&file.name));
    let results = results.into_iter().zip(files);
    results.map(|(result, file)| result.unwrap_or_else(|| Err(failed(file).into()))).collect()
}

fn read_bytes(file: &Arc<SourceFile>) -> Result<Vec<u8>> {
    let check = |len: u64| match len > VALUE_LEN_MAX_BYTES {
        true => Err(Error::new(ErrorKind::Limit, "cannot read more than 2 GiB as one value")
            .with_code(ErrorCode::LimitExceeded)
            .at(Place::file(&file.name))),
        false => Ok(()),
    };
    check(file.identity.len)?;
    let mut bytes = Vec::with_capacity(file.identity.len as usize);
    // A store refuses a request for an empty range.
    if file.identity.len > 0 || file.is_stream() {
        let read = file.read_all()?.take(VALUE_LEN_MAX_BYTES + 1).read_to_end(&mut bytes);
        check(read.map_err(|error| Error::io("read", &file.name, &error))? as u64)?;
    }
    Ok(bytes)
}

fn read_text(file: &Arc<SourceFile>) -> Result<String> {
    String::from_utf8(read_bytes(file)?).map_err(|error| {
        let offset = error.utf8_error().valid_up_to();
        Error::data(format!("the file is not valid UTF-8 at byte {offset}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))
            .hint("to read its bytes, use read_blob")
            .into()
    })
}
