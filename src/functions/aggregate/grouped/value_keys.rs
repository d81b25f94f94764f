//! Fixed-width keys for values: two keys are equal exactly if their values are.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, StringViewArray, UInt32Array, make_array, new_empty_array,
};
use datafusion::arrow::buffer::{Buffer, ScalarBuffer};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, Field, Float64Type, Schema};
use datafusion::common::Result;
use datafusion::logical_expr::EmitTo;
use datafusion::physical_plan::aggregates::group_values::{GroupValues, new_group_values};
use datafusion::physical_plan::aggregates::order::GroupOrdering;

/// The shortest string that does not fit in its view.
const LONG_LEN: u32 = 13;

#[derive(Clone, Copy)]
enum Encoding {
    /// The value itself, of this many bytes.
    Bits(usize),
    /// The view of a short string. A long one has `LONG_LEN`, followed by its dictionary code.
    Views,
    /// The dictionary code.
    Codes,
}

/// Converts the values of one type to keys and back.
pub(super) struct ValueKeys {
    encoding: Encoding,
    /// The type to which values are cast first.
    key_type: DataType,
    dictionary: Option<Box<dyn GroupValues>>,
}

impl ValueKeys {
    pub(super) fn new(value_type: &DataType, has_nulls: bool) -> Self {
        use DataType::{Boolean, Decimal128, Float32, Int8, Int16, Int32, UInt8, UInt16, Utf8View};
        let (encoding, key_type) = match (value_type, value_type.primitive_width()) {
            _ if has_nulls || *value_type == Float32 => (Encoding::Codes, value_type),
            _ if value_type.is_string() => (Encoding::Views, &Utf8View),
            (Boolean | Int8 | Int16 | UInt8 | UInt16, _) => (Encoding::Bits(4), &Int32),
            (Decimal128(..), _) => (Encoding::Bits(16), value_type),
            (_, Some(width @ (4 | 8))) if !matches!(value_type, DataType::Interval(_)) => {
                (Encoding::Bits(width), value_type)
            }
            _ => (Encoding::Codes, value_type),
        };
        ValueKeys { encoding, key_type: key_type.clone(), dictionary: None }
    }

    pub(super) fn key_bytes(&self) -> usize {
        match self.encoding {
            Encoding::Bits(width) => width,
            Encoding::Views => 16,
            Encoding::Codes => 4,
        }
    }

    pub(super) fn encode(&mut self, values: &ArrayRef) -> Result<Buffer> {
        // The cast also unpacks a dictionary array.
        let values = cast(values, &self.key_type)?;
        Ok(match self.encoding {
            Encoding::Bits(_) if self.key_type == DataType::Float64 => {
                // The two zeros are one value.
                let numbers = values.as_primitive::<Float64Type>().values();
                Buffer::from_vec(numbers.iter().map(|number| number + 0.0).collect::<Vec<f64>>())
            }
            Encoding::Bits(width) => {
                let data = values.to_data();
                data.buffers()[0].slice(data.offset() * width)
            }
            Encoding::Views => {
                let mut keys = values.as_string_view().views().to_vec();
                let is_long = |row: &u32| keys[*row as usize] as u32 >= LONG_LEN;
                let long: Vec<u32> = (0..keys.len() as u32).filter(is_long).collect();
                if !long.is_empty() {
                    let long = UInt32Array::from(long);
                    let codes = self.intern(take(&values, &long, None)?)?;
                    for (row, code) in long.values().iter().zip(codes) {
                        keys[*row as usize] = (u128::from(code) << 32) | u128::from(LONG_LEN);
                    }
                }
                Buffer::from_vec(keys)
            }
            Encoding::Codes => Buffer::from_vec(self.intern(values)?),
        })
    }

    fn intern(&mut self, values: ArrayRef) -> Result<Vec<u32>> {
        let mut dictionary = match self.dictionary.take() {
            Some(dictionary) => dictionary,
            None => {
                let schema = Schema::new(vec![Field::new("value", self.key_type.clone(), true)]);
                new_group_values(Arc::new(schema), &GroupOrdering::None)?
            }
        };
        let mut codes = Vec::with_capacity(values.len());
        dictionary.intern(&[values], &mut codes)?;
        self.dictionary = Some(dictionary);
        Ok(codes.into_iter().map(|code| code as u32).collect())
    }

    pub(super) fn decode(self, keys: Buffer, value_type: &DataType) -> Result<ArrayRef> {
        let len = keys.len() / self.key_bytes();
        let dictionary = match self.dictionary {
            Some(mut dictionary) => dictionary.emit(EmitTo::All)?.swap_remove(0),
            None => new_empty_array(&self.key_type),
        };
        let values: ArrayRef = match self.encoding {
            Encoding::Bits(_) => {
                make_array(ArrayData::builder(self.key_type).len(len).add_buffer(keys).build()?)
            }
            Encoding::Views => {
                let long = dictionary.as_string_view();
                let view = |key: &u128| match *key as u32 {
                    LONG_LEN => long.views()[(*key >> 32) as usize],
                    _ => *key,
                };
                let views: Vec<u128> = keys.typed_data::<u128>().iter().map(view).collect();
                Arc::new(StringViewArray::try_new(
                    views.into(),
                    long.data_buffers().to_vec(),
                    None,
                )?)
            }
            Encoding::Codes => {
                take(&dictionary, &UInt32Array::new(ScalarBuffer::new(keys, 0, len), None), None)?
            }
        };
        Ok(cast(&values, value_type)?)
    }

    pub(super) fn size(&self) -> usize {
        self.dictionary.as_ref().map_or(0, |dictionary| dictionary.size())
    }
}
