//! Converts serde values to Arrow arrays, with one decoder of `arrow-json` for each column.
//!
//! Those decoders would truncate 1.5 to fit an integer, and round decimals and timestamps. So all
//! scalars but floats become strings here, and the assignment casts of INSERT decide what fits.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, LargeBinaryBuilder, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::arrow::json::reader::{Decoder, ReaderBuilder};
use serde::Serialize;
use serde::ser::Error as _;
use serde_json::Value;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::logical_type::LogicalType;
use swath_common::nested_types::map_scalar_types;
use swath_common::values::canonical_nan::one_nan;

use super::row::{self, Failure};
use crate::description::Description;

pub(super) struct Columns {
    schema: SchemaRef,
    columns: Vec<Column>,
    /// The position of each name that a row has used.
    positions: HashMap<String, usize>,
    /// The number of complete rows.
    row_count: usize,
}

struct Column {
    builder: Builder,
    /// The number of values, over all batches.
    len: usize,
    is_given: bool,
    /// Whether it is a TIMESTAMP, which has no time zone.
    is_local_time: bool,
}

enum Builder {
    Plain(Decoder),
    /// It takes the JSON text of each value.
    Json(Decoder),
    Blob(LargeBinaryBuilder),
}

impl Columns {
    pub(super) fn new(table: &Description) -> Result<Self> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for (idx, field) in table.schema().fields().iter().enumerate() {
            let logical = table.logical_types().get(idx).and_then(Option::as_deref);
            let logical = logical.and_then(|text| serde_json::from_str(text).ok());
            let data_type = match field.data_type() {
                blob if blob.is_binary() => DataType::LargeBinary,
                other => map_scalar_types(other, &|it| match it {
                    DataType::Float32 | DataType::Float64 => it.clone(),
                    _ => DataType::LargeUtf8,
                }),
            };
            let is_local_time = matches!(field.data_type(), DataType::Timestamp(_, None));
            let field = Field::new(field.name(), data_type, true);
            let decoder = || {
                let builder = ReaderBuilder::new_with_field(field.clone());
                builder.with_coerce_primitive(true).with_strict_mode(true).build_decoder()
            };
            let builder = match (logical, field.data_type()) {
                (Some(LogicalType::Json | LogicalType::Variant), _) => Builder::Json(decoder()?),
                (_, DataType::LargeBinary) => Builder::Blob(LargeBinaryBuilder::new()),
                _ => Builder::Plain(decoder()?),
            };
            columns.push(Column { builder, len: 0, is_given: false, is_local_time });
            fields.push(field);
        }
        let schema = Arc::new(Schema::new(fields));
        Ok(Columns { schema, columns, positions: HashMap::new(), row_count: 0 })
    }

    pub(super) fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    pub(super) fn len(&self) -> usize {
        self.columns.len()
    }

    /// The logical types of the batches, as [`crate::Session::declare_logical_types`] takes them.
    pub(super) fn logical_types(&self) -> Vec<Option<String>> {
        let json = serde_json::to_string(&LogicalType::Json).ok();
        let is_json = self.columns.iter().map(|it| matches!(it.builder, Builder::Json(_)));
        is_json.map(|is_json| json.clone().filter(|_| is_json)).collect()
    }

    /// The columns that some row has. Without rows, it is the first, because INSERT needs one.
    pub(super) fn given_names(&self) -> impl Iterator<Item = &str> {
        let named = self.schema.fields().iter().zip(&self.columns).enumerate();
        let given = named.filter(|(idx, (_, it))| it.is_given || *idx == 0 && self.row_count == 0);
        given.map(|(_, (field, _))| field.name().as_str())
    }

    /// Converts at least one row.
    pub(super) fn convert(&mut self, rows: impl Iterator<Item: Serialize>) -> Result<RecordBatch> {
        let invalid = |message: String| Error::data(message).with_code(ErrorCode::DatatypeMismatch);
        let first = self.row_count + 1;
        for row in rows {
            let added = row::append(&row, self).and_then(|()| self.end_row());
            added
                .map_err(|it| invalid(format!("cannot insert row {}: {it}", self.row_count + 1)))?;
        }
        let last = self.row_count;
        let arrays = self.columns.iter_mut().zip(self.schema.fields()).map(|(column, field)| {
            column.builder.finish().map_err(|cause| {
                let name = field.name();
                invalid(format!("cannot insert rows {first} to {last} into `{name}`: {cause}"))
            })
        });
        let arrays: Vec<ArrayRef> = arrays.collect::<Result<_>>()?;
        for ((column, field), values) in self.columns.iter().zip(self.schema.fields()).zip(&arrays)
        {
            if column.is_local_time
                && let Some(time) =
                    values.as_string::<i64>().iter().flatten().find(|it| has_offset(it))
            {
                let name = field.name();
                return Err(invalid(format!(
                    "cannot insert '{time}' into the TIMESTAMP column `{name}`: it would lose its UTC \
                     offset"
                ))
                .hint("convert the times to UTC, or use a TIMESTAMPTZ column"));
            }
        }
        Ok(RecordBatch::try_new(self.schema(), arrays)?)
    }

    fn end_row(&mut self) -> Result<(), Failure> {
        if self.columns.iter().all(|column| column.len == self.row_count) {
            return Err(Failure::custom("it has no fields"));
        }
        for column in self.columns.iter_mut().filter(|column| column.len == self.row_count) {
            column.builder.append(&())?;
            column.len += 1;
        }
        self.row_count += 1;
        Ok(())
    }

    pub(super) fn position(&mut self, name: &str) -> Result<usize, Failure> {
        if let Some(position) = self.positions.get(name) {
            return Ok(*position);
        }
        let position = crate::ColumnIndex::position(name, &self.schema).map_err(|error| {
            Failure::custom(format!("`{name}` is not a column; {}", error.hints().join("; ")))
        })?;
        self.positions.insert(name.to_string(), position);
        Ok(position)
    }

    pub(super) fn append(
        &mut self,
        position: usize,
        value: &(impl Serialize + ?Sized),
    ) -> Result<(), Failure> {
        let (column, name) = (&mut self.columns[position], self.schema.field(position).name());
        if column.len > self.row_count {
            return Err(Failure::custom(format!("it has two values for `{name}`")));
        }
        (column.len, column.is_given) = (column.len + 1, true);
        column.builder.append(value).map_err(|cause| Failure::custom(format!("`{name}`: {cause}")))
    }
}

/// Whether a timestamp ends with a UTC offset other than zero.
fn has_offset(text: &str) -> bool {
    let after_hours = text.split_once(':').map_or("", |(_, rest)| rest);
    let offset = after_hours.split_once(['+', '-']).map_or("", |(_, offset)| offset);
    offset.contains(|digit| matches!(digit, '1'..='9'))
}

impl Builder {
    fn append(&mut self, value: &(impl Serialize + ?Sized)) -> Result<(), Failure> {
        match self {
            Builder::Plain(decoder) => decoder.serialize(&[value]).map_err(Failure::custom),
            Builder::Json(decoder) => {
                let text = Some(serde_json::to_string(value)?).filter(|text| text != "null");
                decoder.serialize(&[text]).map_err(Failure::custom)
            }
            Builder::Blob(builder) => {
                builder.append_option(match serde_json::to_value(value)? {
                    Value::String(text) => Some(text.into_bytes()),
                    bytes => serde_json::from_value::<Option<Vec<u8>>>(bytes)?,
                });
                Ok(())
            }
        }
    }

    fn finish(&mut self) -> Result<ArrayRef, Failure> {
        match self {
            Builder::Plain(decoder) | Builder::Json(decoder) => {
                let batch = decoder.flush().map_err(Failure::custom)?;
                Ok(one_nan(batch.ok_or_else(|| Failure::custom("there are no rows"))?.column(0)))
            }
            Builder::Blob(builder) => Ok(Arc::new(builder.finish())),
        }
    }
}
