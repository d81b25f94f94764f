//! The values that Arrow's JSON writer would write in another way than the other formats.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, MapArray, StringViewArray, StructArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, IntervalUnit};
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::json::writer::{
    Encoder, EncoderFactory, EncoderOptions, NullableEncoder, make_encoder,
};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};

use super::scalar_text::{Scalars, TimestampStyle};
use super::{format_interval, interval_at};
use crate::zone::{array_formatter, has_irregular_offsets};

/// The only field of a struct that wraps raw JSON, which is written without quotes.
pub const JSON_WITHIN: &str = "__swath_json";

/// Wraps string views that hold JSON, so that the writer copies them.
pub fn mark_json(documents: ArrayRef) -> ArrayRef {
    let field = Arc::new(Field::new(JSON_WITHIN, documents.data_type().clone(), true));
    Arc::new(StructArray::from(vec![(field, documents)]))
}

/// Writes intervals and dates as the other formats do, embeds JSON without quotes, and gives every
/// map string keys.
#[derive(Debug)]
pub struct JsonEncoders;

impl EncoderFactory for JsonEncoders {
    fn make_default_encoder<'a>(
        &self,
        _: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        struct Spans<'a>(&'a dyn Array);
        impl Encoder for Spans<'_> {
            fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
                let text = interval_at(self.0, row).map(format_interval).unwrap_or_default();
                out.extend_from_slice(format!("\"{text}\"").as_bytes());
            }
        }
        struct Strings(StringViewArray);
        impl Encoder for Strings {
            fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
                out.extend_from_slice(self.0.value(row).as_bytes());
            }
        }
        /// The formatter is for the years and zones that `Scalars` does not write.
        struct Dates<'a>(Option<Scalars>, ArrayFormatter<'a>);
        impl Encoder for Dates<'_> {
            fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
                out.push(b'"');
                if !self.0.as_ref().is_some_and(|scalars| scalars.write(row, out)) {
                    out.extend_from_slice(self.1.value(row).to_string().as_bytes());
                }
                out.push(b'"');
            }
        }
        match array.data_type() {
            DataType::Date32 | DataType::Timestamp(..) => {
                let formatter = array_formatter(array, &FormatOptions::new())?;
                let scalars = Scalars::new(array, TimestampStyle::Iso);
                Ok((scalars.is_some() || has_irregular_offsets(array)).then(|| {
                    let dates = Box::new(Dates(scalars, formatter));
                    NullableEncoder::new(dates, array.nulls().cloned())
                }))
            }
            DataType::Interval(IntervalUnit::MonthDayNano) | DataType::Duration(_) => {
                Ok(Some(NullableEncoder::new(Box::new(Spans(array)), array.nulls().cloned())))
            }
            DataType::Struct(fields) if fields.len() == 1 && fields[0].name() == JSON_WITHIN => {
                let strings = cast(array.as_struct().column(0), &DataType::Utf8View)?;
                let strings = strings.as_string_view().clone();
                let nulls = strings.nulls().cloned();
                Ok(Some(NullableEncoder::new(Box::new(Strings(strings)), nulls)))
            }
            DataType::Map(..) if !array.as_map().key_type().is_string() => {
                let maps = Box::new(Maps::try_new(array.as_map(), options)?);
                Ok(Some(NullableEncoder::new(maps, array.nulls().cloned())))
            }
            _ => Ok(None),
        }
    }
}

/// Writes maps whose keys are not strings, as objects with the keys cast to strings.
struct Maps<'a> {
    offsets: &'a [i32],
    keys: StringViewArray,
    values: NullableEncoder<'a>,
}

impl<'a> Maps<'a> {
    fn try_new(maps: &'a MapArray, options: &'a EncoderOptions) -> Result<Self, ArrowError> {
        Ok(Maps {
            offsets: maps.value_offsets(),
            keys: cast(maps.keys(), &DataType::Utf8View)?.as_string_view().clone(),
            values: make_encoder(&maps.entries().fields()[1], maps.values(), options)?,
        })
    }
}

impl Encoder for Maps<'_> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        let (start, end) = (self.offsets[row] as usize, self.offsets[row + 1] as usize);
        out.push(b'{');
        for position in start..end {
            out.extend((position > start).then_some(b','));
            serde_json::to_writer(&mut *out, self.keys.value(position)).expect("a Vec cannot fail");
            out.push(b':');
            match self.values.is_null(position) {
                true => out.extend_from_slice(b"null"),
                false => self.values.encode(position, out),
            }
        }
        out.push(b'}');
    }
}
