//! Fixed-width keys for values: two keys are equal exactly if their values are.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, Decimal128Array, UInt32Array, make_array, new_empty_array,
};
use datafusion::arrow::buffer::{Buffer, ScalarBuffer};
use datafusion::arrow::compute::{cast, concat, take};
use datafusion::arrow::datatypes::{
    DECIMAL64_MAX_PRECISION, DataType, Decimal128Type, Field, Schema,
};
use datafusion::common::{Result, exec_err};
use datafusion::logical_expr::EmitTo;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;
use swath_common::comparison_key::{equality_key, key_rows, needs_equality_key, rows_as_binary};
use swath_common::string_interner::StringInterner;

use super::arrays::take_owned;
use super::has_equal_bytes;

/// Dictionaries are created for the first value.
enum Encoding {
    /// The value itself, of this many bytes.
    Bits(usize),
    /// A decimal of up to 18 digits as an `i64`.
    ShortDecimals,
    /// The dictionary code of a string.
    Strings(Option<Box<StringInterner>>),
    /// The dictionary code of a value that equals only values with the same bytes.
    Codes(Option<Box<dyn GroupValues>>),
    /// The dictionary code of the comparison key of any other value, and the first value with each.
    Compared { keys: Option<Box<dyn GroupValues>>, values: Vec<ArrayRef>, len_bytes: usize },
}

/// Adds values to a dictionary, which is created if there is none, and returns their codes.
fn intern(dictionary: &mut Option<Box<dyn GroupValues>>, values: ArrayRef) -> Result<Vec<u32>> {
    let dictionary = match dictionary {
        Some(dictionary) => dictionary,
        None => {
            let field = Field::new("value", values.data_type().clone(), true);
            let schema = Arc::new(Schema::new(vec![field]));
            dictionary.insert(new_group_values(schema, &GroupOrdering::None)?)
        }
    };
    let mut codes = Vec::with_capacity(values.len());
    dictionary.intern(&[values], &mut codes)?;
    Ok(codes.into_iter().map(|code| code as u32).collect())
}

/// Converts the values of one type to keys and back. They must not be NULL.
pub(super) struct ValueKeys {
    encoding: Encoding,
    /// The type to which values are cast first.
    key_type: DataType,
}

impl ValueKeys {
    pub(super) fn new(value_type: &DataType) -> Self {
        use DataType::{Boolean, Decimal128, Float32, Int8, Int16, Int32, UInt8, UInt16, Utf8View};
        let (encoding, key_type) = match (value_type, value_type.primitive_width()) {
            _ if value_type.is_string() => (Encoding::Strings(None), &Utf8View),
            _ if value_type.is_nested() && needs_equality_key(value_type)
                || !has_equal_bytes(value_type) =>
            {
                (Encoding::Compared { keys: None, values: Vec::new(), len_bytes: 0 }, value_type)
            }
            _ if *value_type == Float32 => (Encoding::Codes(None), value_type),
            (Boolean | Int8 | Int16 | UInt8 | UInt16, _) => (Encoding::Bits(4), &Int32),
            (Decimal128(..=DECIMAL64_MAX_PRECISION, _), _) => (Encoding::ShortDecimals, value_type),
            (Decimal128(..), _) => (Encoding::Bits(16), value_type),
            (_, Some(width @ (4 | 8))) if !matches!(value_type, DataType::Interval(_)) => {
                (Encoding::Bits(width), value_type)
            }
            _ => (Encoding::Codes(None), value_type),
        };
        ValueKeys { encoding, key_type: key_type.clone() }
    }

    pub(super) fn key_bytes(&self) -> usize {
        match self.encoding {
            Encoding::Bits(width) => width,
            Encoding::ShortDecimals => size_of::<i64>(),
            _ => size_of::<u32>(),
        }
    }

    pub(super) fn encode(&mut self, values: &ArrayRef) -> Result<Buffer> {
        // The cast also decodes a dictionary array.
        let values = cast(values, &self.key_type)?;
        // Keys are decoded again, and that of a float is a value equal to it.
        let values = if self.key_type.is_floating() { equality_key(&values)? } else { values };
        Ok(match &mut self.encoding {
            Encoding::Bits(width) => {
                let data = values.to_data();
                data.buffers()[0].slice_with_length(data.offset() * *width, data.len() * *width)
            }
            Encoding::ShortDecimals => {
                let decimals = values.as_primitive::<Decimal128Type>().values();
                if decimals.iter().any(|decimal| i64::try_from(*decimal).is_err()) {
                    return exec_err!("a decimal has more digits than its type allows");
                }
                Buffer::from_vec(Vec::from_iter(decimals.iter().map(|decimal| *decimal as i64)))
            }
            Encoding::Strings(strings) => {
                let codes = strings.get_or_insert_default().intern(values.as_string_view())?;
                Buffer::from_slice_ref(codes)
            }
            Encoding::Codes(dictionary) => Buffer::from_vec(intern(dictionary, values)?),
            Encoding::Compared { keys, values: firsts, len_bytes } => {
                let mut next_code = keys.as_ref().map_or(0, |keys| keys.len() as u32);
                let codes = intern(keys, rows_as_binary(key_rows(&values)?, &values)?)?;
                // Codes are given in the order of the rows.
                let mut new_rows = Vec::new();
                for (row, code) in (0_u32..).zip(&codes) {
                    if *code == next_code {
                        new_rows.push(row);
                        next_code += 1;
                    }
                }
                if !new_rows.is_empty() {
                    let new = take_owned(&values, &new_rows.into())?;
                    *len_bytes += new.get_array_memory_size();
                    firsts.push(new);
                }
                Buffer::from_vec(codes)
            }
        })
    }

    /// Whether keys are positions in a dictionary, and not the values themselves.
    pub(super) fn has_dictionary(&self) -> bool {
        !matches!(self.encoding, Encoding::Bits(_) | Encoding::ShortDecimals)
    }

    /// The value of each key, if it [has a dictionary](Self::has_dictionary).
    pub(super) fn into_dictionary(self) -> Result<Option<ArrayRef>> {
        Ok(Some(match self.encoding {
            Encoding::Bits(_) | Encoding::ShortDecimals => return Ok(None),
            Encoding::Strings(Some(mut strings)) => {
                strings.finish();
                Arc::clone(strings.finished())
            }
            Encoding::Codes(Some(mut dictionary)) => dictionary.emit(EmitTo::All)?.swap_remove(0),
            Encoding::Compared { values, .. } if !values.is_empty() => {
                concat(&Vec::from_iter(values.iter().map(AsRef::as_ref)))?
            }
            _ => new_empty_array(&self.key_type),
        }))
    }

    pub(super) fn decode(self, keys: Buffer, value_type: &DataType) -> Result<ArrayRef> {
        let len = keys.len() / self.key_bytes();
        let key_type = self.key_type.clone();
        if matches!(self.encoding, Encoding::ShortDecimals) {
            let decimals = keys.typed_data::<i64>().iter().map(|key| i128::from(*key));
            return Ok(Arc::new(
                Decimal128Array::from_iter_values(decimals).with_data_type(key_type),
            ));
        }
        let values = match self.into_dictionary()? {
            Some(dictionary) => {
                take(&dictionary, &UInt32Array::new(ScalarBuffer::new(keys, 0, len), None), None)?
            }
            None => make_array(ArrayData::builder(key_type).len(len).add_buffer(keys).build()?),
        };
        Ok(cast(&values, value_type)?)
    }

    pub(super) fn size(&self) -> usize {
        match &self.encoding {
            Encoding::Strings(Some(strings)) => strings.size(),
            Encoding::Codes(Some(dictionary)) => dictionary.size(),
            Encoding::Compared { keys: Some(keys), len_bytes, .. } => keys.size() + len_bytes,
            _ => 0,
        }
    }
}
