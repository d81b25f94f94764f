//! The rows of COPY FROM STDIN, converted to the types of their columns and kept in a temporary
//! file.

use std::fs::File;
use std::io::{BufWriter, Read, Seek, SeekFrom};
use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewBuilder};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use bytes::BytesMut;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::error::DataFusionError;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{TryStreamExt, stream};
use parking_lot::Mutex;
use pgwire::api::Type;
use serde::de::IgnoredAny;
use swath_engine::binding::Zone;
use swath_engine::binding::parse_uuid;
use swath_engine::binding::postgres::cast_input;
use swath_engine::binding::postgres::split_array;
use swath_engine::{Description, Error, Param};

use super::format::{CopyFormat, Kind};
use super::records::{Record, malformed, read_binary_header};
use crate::error::{ClientError, Result, sqlstate};
use crate::postgres::values::decode::{Parameter, decode};
use crate::postgres::values::encode::Encoder;
use crate::postgres::values::reader::Reader;
use crate::postgres::values::types::{Column, JSON, UUID};

const BATCH_ROWS: usize = 8192;

pub(super) struct Spool<'a> {
    format: &'a CopyFormat,
    zone: Zone,
    schema: SchemaRef,
    pub columns: Vec<Column>,
    logical_types: Vec<Option<String>>,
    force_null: Vec<bool>,
    force_not_null: Vec<bool>,
    /// The values of the next batch, and the line of each of its rows.
    values: Vec<StringViewBuilder>,
    lines: Vec<usize>,
    /// Where the next record starts. In the binary format, rows are counted.
    line: usize,
    awaits_header: bool,
    has_ended: bool,
    writer: StreamWriter<BufWriter<File>>,
}

impl<'a> Spool<'a> {
    pub(super) fn new(
        file: File,
        target: &Description,
        format: &'a CopyFormat,
        zone: Zone,
    ) -> Result<Self> {
        let fields = target.schema().fields().iter();
        let fields = fields.map(|field| Field::new(field.name(), field.data_type().clone(), true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let columns: Vec<_> = schema.fields().iter().map(|it| Column::new(it, false)).collect();
        Ok(Spool {
            format,
            zone,
            logical_types: target.logical_types().to_vec(),
            force_null: format.force_null.resolve(&columns)?,
            force_not_null: format.force_not_null.resolve(&columns)?,
            values: columns.iter().map(|_| StringViewBuilder::new()).collect(),
            lines: Vec::new(),
            line: 1,
            awaits_header: format.has_header || format.kind == Kind::Binary,
            has_ended: false,
            writer: StreamWriter::try_new_buffered(file, &schema)?,
            schema,
            columns,
        })
    }

    /// Moves the complete records of the input to the file.
    pub(super) fn append(&mut self, input: &mut Vec<u8>) -> Result<()> {
        let (mut record, mut at) = (Record::default(), 0);
        while let Some(len) = self.add_record(&input[at..], &mut record)? {
            at += len;
            if self.lines.len() == BATCH_ROWS {
                self.write_batch()?;
            }
        }
        input.drain(..at);
        self.write_batch()
    }

    /// Appends the rest of the input, and returns all rows as a table.
    pub(super) fn finish(mut self, mut input: Vec<u8>) -> Result<StreamingTable> {
        let is_binary = self.format.kind == Kind::Binary;
        self.append(&mut input)?;
        if !is_binary && !input.is_empty() {
            input.push(b'\n');
            self.append(&mut input)?;
        }
        if !input.is_empty() || is_binary && self.awaits_header {
            return Err(self.locate(malformed("the data ends within a row or a quoted value")));
        }
        let file =
            self.writer.into_inner()?.into_inner().map_err(|it| io_error(it.into_error()))?;
        let rows = SpoolReader {
            schema: Arc::clone(&self.schema),
            file: Arc::new(file.into()),
            offset: 0,
        };
        Ok(StreamingTable::try_new(self.schema, vec![Arc::new(rows)]).map_err(Error::from)?)
    }

    pub(super) fn locate(&self, error: ClientError) -> ClientError {
        error.detail(format!("at line {}", self.line))
    }

    fn add_record(&mut self, input: &[u8], record: &mut Record) -> Result<Option<usize>> {
        let is_binary = self.format.kind == Kind::Binary;
        if self.has_ended {
            return match input.trim_ascii().is_empty() {
                true => Ok(Some(input.len()).filter(|len| *len > 0)),
                false => Err(self.locate(malformed("data follows the end-of-data marker"))),
            };
        }
        if is_binary && self.awaits_header {
            let len = read_binary_header(input)?;
            self.awaits_header = len.is_none();
            return Ok(len);
        }
        let read = record.read(input, self.format).map_err(|error| self.locate(error))?;
        let Some(len) = read else { return Ok(None) };
        if record.is_end {
            self.has_ended = true;
        } else if std::mem::take(&mut self.awaits_header) {
            self.check_header(record)?;
        } else {
            self.add_row(record)?;
        }
        self.line += if is_binary { 1 } else { memchr::memchr_iter(b'\n', &input[..len]).count() };
        Ok(Some(len))
    }

    fn check_header(&self, record: &Record) -> Result<()> {
        let names: Vec<&str> = self.columns.iter().map(|column| column.name.as_str()).collect();
        let found = record.fields.iter().map(|(range, _)| &record.bytes[range.clone()]);
        let found = found.map(|bytes| self.format.encoding.decode(bytes));
        if self.format.checks_header && found.collect::<Result<Vec<_>>>()? != names {
            return Err(malformed(format!("the header must have the names {}", names.join(", "))));
        }
        Ok(())
    }

    fn add_row(&mut self, record: &Record) -> Result<()> {
        let (found, wanted) = (record.fields.len(), self.columns.len());
        if found != wanted {
            return Err(self.locate(malformed(format!("expected {wanted} values, found {found}"))));
        }
        for (idx, (range, is_null)) in record.fields.iter().enumerate() {
            let added = self.add_value(idx, &record.bytes[range.clone()], *is_null);
            added.map_err(|error| at_value(error, self.line, &self.columns[idx].name))?;
        }
        self.lines.push(self.line);
        Ok(())
    }

    fn add_value(&mut self, idx: usize, bytes: &[u8], is_null: bool) -> Result<()> {
        let text = if is_null && !self.force_not_null[idx] {
            None
        } else if self.format.kind == Kind::Binary {
            let value = Parameter { bytes: Some(bytes), is_binary: true };
            let value = decode(value, Some(self.binary_type(idx, bytes)), self.zone)?;
            to_text(value)?.map(Into::into)
        } else {
            let text = self.format.encoding.decode(bytes)?;
            (is_null || !self.force_null[idx] || text != self.format.null).then_some(text)
        };
        if let Some(text) = text.as_deref() {
            check_value(text, self.schema.field(idx).data_type(), self.logical_type(idx))?;
        }
        self.values[idx].append_option(text);
        Ok(())
    }

    fn logical_type(&self, idx: usize) -> Option<&str> {
        self.logical_types.get(idx)?.as_deref()
    }

    /// Clients are told that UUID and JSON are `text`, but may know better. No valid text of either
    /// type looks like its binary form.
    fn binary_type(&self, idx: usize, bytes: &[u8]) -> &Type {
        match self.logical_type(idx) {
            Some(UUID) if bytes.len() == size_of::<u128>() => &Type::UUID,
            Some(JSON) if bytes.starts_with(&[1]) => &Type::JSONB,
            _ => &self.columns[idx].wire_type,
        }
    }

    fn write_batch(&mut self) -> Result<()> {
        let (lines, mut arrays) = (std::mem::take(&mut self.lines), Vec::new());
        if lines.is_empty() {
            return Ok(());
        }
        for (values, field) in self.values.iter_mut().zip(self.schema.fields()) {
            let strings: ArrayRef = Arc::new(values.finish());
            let cast = |strings: &ArrayRef| {
                cast_input(strings, field.data_type())
                    .map_err(|it| ClientError::from(Error::from(it)))
            };
            let error_in = |(row, line): (usize, &usize)| {
                Some(at_value(cast(&strings.slice(row, 1)).err()?, *line, field.name()))
            };
            let locate = |error| lines.iter().enumerate().find_map(error_in).unwrap_or(error);
            arrays.push(cast(&strings).map_err(locate)?);
        }
        Ok(self.writer.write(&RecordBatch::try_new(Arc::clone(&self.schema), arrays)?)?)
    }
}

/// Rejects values that a cast would round or leave unchecked, but PostgreSQL does not accept.
fn check_value(text: &str, data_type: &DataType, logical_type: Option<&str>) -> Result<()> {
    let expected = match (data_type, logical_type) {
        (DataType::List(element), _) => {
            let mut items = split_array(text).into_iter().flatten().flatten();
            let own = logical_type.and_then(|it| it.strip_prefix("{\"List\":")?.strip_suffix('}'));
            return items.try_for_each(|item| check_value(&item, element.data_type(), own));
        }
        (_, Some(JSON)) if serde_json::from_str::<IgnoredAny>(text).is_err() => "JSON",
        (_, Some(UUID)) if parse_uuid(text).is_none() => "a UUID",
        (DataType::Float32, _) if overflows_real(text.trim()) => "a REAL",
        _ if data_type.is_integer() && text.trim().parse::<i128>().is_err() => "an integer",
        _ => return Ok(()),
    };
    let message = format!("cannot read '{text:.60}' as {expected}");
    Err(ClientError::new(sqlstate::INVALID_TEXT, message))
}

fn overflows_real(text: &str) -> bool {
    text.parse::<f32>().is_ok_and(f32::is_infinite) && text.contains(|it: char| it.is_ascii_digit())
}

fn at_value(error: ClientError, line: usize, column: &str) -> ClientError {
    error.detail(format!("at line {line}, column `{column}`"))
}

pub(super) fn io_error(error: std::io::Error) -> ClientError {
    let message = format!("cannot keep the rows in the spill directory: {error}");
    ClientError::new(sqlstate::INSUFFICIENT_RESOURCES, message)
}

/// A binary value in the text format, so that both formats are cast alike.
fn to_text(value: Param) -> Result<Option<String>> {
    Ok(Some(match value {
        Param::Null => return Ok(None),
        Param::Boolean(value) => value.to_string(),
        Param::Integer(value) => value.to_string(),
        Param::Double(value) => value.to_string(),
        Param::Number(text) | Param::Text(text) | Param::Input { text, .. } => text,
        Param::Value(value) => {
            let reader = Reader::new(&value.to_array().map_err(Error::from)?)?;
            let (mut encoder, mut text) = (Encoder::new("+00:00".parse()?), BytesMut::new());
            encoder.text(reader.value(0), &Column::text(""), &mut text)?;
            String::from_utf8_lossy(&text).into_owned()
        }
        Param::List(items) => {
            let mut strings = Vec::new();
            for item in items {
                strings.push(match (matches!(item, Param::List(_)), to_text(item)?) {
                    (_, None) => "NULL".to_string(),
                    (true, Some(array)) => array,
                    (_, Some(it)) => {
                        format!("\"{}\"", it.replace('\\', "\\\\").replace('"', "\\\""))
                    }
                });
            }
            format!("{{{}}}", strings.join(","))
        }
        _ => return Err(ClientError::unsupported("a binary value of this type in COPY")),
    }))
}

/// Each scan has its own offset, because a statement may read the rows more than once.
#[derive(Debug, Clone)]
struct SpoolReader {
    schema: SchemaRef,
    file: Arc<Mutex<File>>,
    offset: u64,
}

impl Read for SpoolReader {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let mut file = self.file.lock();
        file.seek(SeekFrom::Start(self.offset))?;
        let len = file.read(buffer)?;
        self.offset += len as u64;
        Ok(len)
    }
}

impl PartitionStream for SpoolReader {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let opened = StreamReader::try_new(self.clone(), None).map(stream::iter);
        let batches = stream::iter([opened]).try_flatten().map_err(DataFusionError::from);
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), batches))
    }
}
