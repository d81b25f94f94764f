//! What the decoder returns: values, or codes with their dictionary.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, NullBufferBuilder, UInt32Array, make_array,
};
use datafusion::arrow::buffer::{Buffer, ScalarBuffer};
use datafusion::arrow::compute::{nullif, take};
use datafusion::arrow::error::ArrowError;
use swath_common::values::dictionary_codes::Codes;

use super::convert::convert;
use super::null_codes::find_null_codes;
use super::plain::{PlainValues, decoder_for};
use super::{Decoding, FlatColumn};

/// The distinct values of a column chunk. The last code represents NULL.
#[derive(Debug)]
pub struct Dictionary {
    /// The value of each code.
    pub values: ArrayRef,
    /// The same with strings as views.
    views: ArrayRef,
    /// These with an arbitrary value in place of NULL, which is faster to gather from.
    without_null: ArrayRef,
}

impl Dictionary {
    /// Decodes the `count` values of a dictionary page.
    pub(super) fn decode(column: &FlatColumn, bytes: Buffer, count: usize) -> Decoding<Self> {
        let mut decoder = decoder_for(column);
        decoder.read(&mut PlainValues { bytes, position: 0 }, count, None)?;
        let mut nulls = NullBufferBuilder::new_with_len(count);
        nulls.append_null();
        let values = decoder.finish(&column.value_type, nulls.finish())?;
        let (without_null, views) = (without_nulls(&values), Arc::clone(&values));
        Ok(Dictionary { values: convert(values, &column.data_type)?, views, without_null })
    }
}

/// Some rows of a column.
#[derive(Debug, Clone)]
pub enum Decoded {
    Values(ArrayRef),
    Codes { dictionary: Arc<Dictionary>, codes: ScalarBuffer<u32>, may_have_nulls: bool },
}

impl Decoded {
    /// The rows at these indices.
    pub fn take(&self, indices: &UInt32Array) -> Result<Decoded, ArrowError> {
        Ok(match self {
            Decoded::Values(values) => Decoded::Values(take(values, indices, None)?),
            Decoded::Codes { dictionary, codes, may_have_nulls } => Decoded::Codes {
                dictionary: Arc::clone(dictionary),
                codes: indices
                    .values()
                    .iter()
                    .map(|idx| codes[*idx as usize])
                    .collect::<Vec<_>>()
                    .into(),
                may_have_nulls: *may_have_nulls,
            },
        })
    }

    /// The values, and for strings their dictionary codes. `finish` must not change the values.
    pub fn to_array_with_codes(
        &self,
        finish: fn(ArrayRef) -> ArrayRef,
    ) -> Result<ArrayRef, ArrowError> {
        let array = finish(self.to_array()?);
        let Decoded::Codes { dictionary, codes, .. } = self else { return Ok(array) };
        let codes = Codes { dictionary: Arc::clone(&dictionary.views), rows: codes.clone() };
        Ok(match array.as_string_opt::<i32>() {
            Some(strings) => Arc::new(codes.attach_to_utf8(strings)),
            None => codes.attach(array),
        })
    }

    pub fn to_array(&self) -> Result<ArrayRef, ArrowError> {
        let (dictionary, codes, may_have_nulls) = match self {
            Decoded::Values(values) => return Ok(Arc::clone(values)),
            Decoded::Codes { dictionary, codes, may_have_nulls } => {
                (dictionary, codes, may_have_nulls)
            }
        };
        let values = take(&dictionary.without_null, &UInt32Array::new(codes.clone(), None), None)?;
        let data_type = dictionary.values.data_type();
        if !may_have_nulls {
            return convert(values, data_type);
        }
        let null_code = dictionary.values.len() as u32 - 1;
        let is_null = find_null_codes(codes, null_code);
        match is_null.count_set_bits() {
            0 => convert(values, data_type),
            _ => convert(nullif(&values, &BooleanArray::new(is_null, None))?, data_type),
        }
    }
}

/// The same values, with NULLs replaced by whatever their slots hold.
fn without_nulls(array: &ArrayRef) -> ArrayRef {
    let data = array.to_data().into_builder().nulls(None);
    #[expect(unsafe_code, reason = "validating each string again costs more than decoding it")]
    // SAFETY: the data is valid, and the decoders fill the slot of a NULL with a valid value.
    make_array(unsafe { data.build_unchecked() })
}
