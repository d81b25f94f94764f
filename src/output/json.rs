//! JSON and JSON Lines writer: one array, or one object per line. NULL is written as `null`.

use std::io::{self, Write};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch, StringViewArray};
use datafusion::arrow::compute::{cast, max, min};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, FieldRef, IntervalUnit, Schema, SchemaRef,
};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::json::writer::{
    Encoder, EncoderFactory, EncoderOptions, JsonArray, JsonFormat, LineDelimited, NullableEncoder,
    Writer, WriterBuilder,
};

use super::format::RowWriter;
use super::value::{span_at, span_text};
use crate::common::error::{Error, ErrorCode};
use crate::common::units::unique_names;

pub(super) struct JsonWriter<W: Write, F: JsonFormat>(Writer<W, F>);

fn builder() -> WriterBuilder {
    WriterBuilder::new().with_explicit_nulls(true).with_encoder_factory(Arc::new(OwnTexts))
}

/// The only field of a struct that stands for its text: JSON within JSON.
pub(crate) const JSON_WITHIN: &str = "__swath_json";

/// What Arrow's writer would write in another way: intervals are texts as everywhere, and JSON within JSON is none.
#[derive(Debug)]
pub(crate) struct OwnTexts;

impl EncoderFactory for OwnTexts {
    fn make_default_encoder<'a>(
        &self,
        _: &'a FieldRef,
        array: &'a dyn Array,
        _: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        struct Spans<'a>(&'a dyn Array);
        impl Encoder for Spans<'_> {
            fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
                let text = span_at(self.0, row).map(span_text).unwrap_or_default();
                out.extend_from_slice(format!("\"{text}\"").as_bytes());
            }
        }
        struct Texts(StringViewArray);
        impl Encoder for Texts {
            fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
                out.extend_from_slice(self.0.value(row).as_bytes());
            }
        }
        match array.data_type() {
            DataType::Interval(IntervalUnit::MonthDayNano) | DataType::Duration(_) => {
                Ok(Some(NullableEncoder::new(Box::new(Spans(array)), array.nulls().cloned())))
            }
            DataType::Struct(fields) if fields.len() == 1 && fields[0].name() == JSON_WITHIN => {
                let texts = cast(array.as_struct().column(0), &DataType::Utf8View)?;
                let texts = texts.as_string_view().clone();
                let nulls = texts.nulls().cloned();
                Ok(Some(NullableEncoder::new(Box::new(Texts(texts)), nulls)))
            }
            _ => Ok(None),
        }
    }
}

impl<W: Write> JsonWriter<W, LineDelimited> {
    pub(super) fn lines(out: W) -> Self {
        JsonWriter(builder().build(out))
    }
}

impl<W: Write> JsonWriter<W, JsonArray> {
    pub(super) fn array(out: W) -> Self {
        JsonWriter(builder().build(out))
    }
}

/// Arrow's writer puts the text of an error where a date has no text.
fn check_dates(batch: &RecordBatch) -> io::Result<()> {
    for (field, column) in batch.schema().fields().iter().zip(batch.columns()) {
        let Some(dates) = column.as_primitive_opt::<Date32Type>() else { continue };
        let bounds = [min(dates), max(dates)];
        if let Some(days) = bounds.into_iter().flatten().find(|days| !has_text(*days)) {
            let message = format!(
                "cannot write `{}` as JSON: date out of range ({days} days from 1970-01-01)",
                field.name()
            );
            let hint = "to write NULL instead of infinity: CASE WHEN d < '9999-12-31' THEN d END; to \
                 keep the value, use CSV or Parquet";
            return Err(Error::data(message)
                .with_code(ErrorCode::DatetimeOverflow)
                .hint(hint)
                .into());
        }
    }
    Ok(())
}

/// The same schema with each name once: `x` and `x_1`, as in a CSV file that is read.
pub(crate) fn with_unique_names(schema: &Schema) -> SchemaRef {
    let names = unique_names(schema.fields().iter().map(|field| field.name().clone()));
    let fields = schema.fields().iter().zip(names);
    let fields: Vec<_> =
        fields.map(|(field, name)| field.as_ref().clone().with_name(name)).collect();
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}

/// Keys are texts in JSON.
fn with_text_keys(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let DataType::Map(entries, is_sorted) = column.data_type() else {
        return Ok(Arc::clone(column));
    };
    let DataType::Struct(fields) = entries.data_type() else { return Ok(Arc::clone(column)) };
    let mut fields: Vec<_> = fields.iter().map(|field| field.as_ref().clone()).collect();
    match fields.first_mut() {
        Some(key) if !key.data_type().is_string() => key.set_data_type(DataType::Utf8),
        _ => return Ok(Arc::clone(column)),
    }
    let entries = entries.as_ref().clone().with_data_type(DataType::Struct(fields.into()));
    cast(column, &DataType::Map(Arc::new(entries), *is_sorted))
}

fn has_text(days: i32) -> bool {
    Date32Type::to_naive_date_opt(days).is_some()
}

impl<W: Write + Send, F: JsonFormat + Send + 'static> RowWriter for JsonWriter<W, F> {
    fn write(&mut self, batch: &RecordBatch) -> io::Result<()> {
        check_dates(batch)?;
        // Readers keep one value of a key.
        let schema = with_unique_names(&batch.schema());
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for (field, column) in schema.fields().iter().zip(batch.columns()) {
            let column = with_text_keys(column).map_err(io::Error::other)?;
            fields.push(field.as_ref().clone().with_data_type(column.data_type().clone()));
            columns.push(column);
        }
        let batch = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns);
        let batch = batch.map_err(io::Error::other)?;
        self.0.write(&batch).map_err(io::Error::other)
    }

    fn finish(mut self: Box<Self>) -> io::Result<()> {
        self.0.finish().map_err(io::Error::other)?;
        let mut out = self.0.into_inner();
        // The array writer ends without a newline.
        if std::any::TypeId::of::<F>() == std::any::TypeId::of::<JsonArray>() {
            out.write_all(b"\n")?;
        }
        out.flush()
    }
}
