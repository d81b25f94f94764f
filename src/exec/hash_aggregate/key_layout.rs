//! The layout of a packed key: where each column is stored, and how it is unpacked.
//!
//! A key is packed into one to six 64-bit words. Numbers, dates and other fixed-width values are
//! stored directly, and a string as its id in the string interner.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayData, ArrayRef, UInt32Array, make_array};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::{DataType, IntervalUnit};
use datafusion::common::Result;
use swath_common::string_interner::StringInterner;
use swath_common::values::dictionary_codes::Codes;

use super::perfect_hash::BitField;

pub(super) const WORD_BITS: u32 = u64::BITS;
/// Output strings carry dictionary codes if there are this many rows for each distinct one.
const DICTIONARY_ROWS_PER_VALUE_MIN: usize = 4;
/// The NULL mask of a key must fit in one word.
const COLUMNS_MAX: usize = 64;

/// A column of a key.
#[derive(Debug)]
pub(super) struct KeyColumn {
    pub(super) data_type: DataType,
    pub(super) placement: Placement,
}

/// Where a column is stored in the words of a packed key.
#[derive(Debug)]
pub(super) enum Placement {
    Bits {
        width: u32,
        word: usize,
        shift: u32,
    },
    /// A 128-bit value: the lower half in this word, the upper half in the next.
    TwoWords {
        word: usize,
    },
    StringId {
        strings: Box<StringInterner>,
        word: usize,
        shift: u32,
    },
}

/// The width of a type in bits, if its values can be packed directly.
pub(super) fn bit_width(data_type: &DataType) -> Option<u32> {
    match data_type {
        DataType::Boolean => Some(1),
        DataType::Decimal128(..) => Some(2 * WORD_BITS),
        DataType::Float16 | DataType::Decimal32(..) | DataType::Decimal64(..) => None,
        DataType::Interval(unit) => (*unit == IntervalUnit::YearMonth).then_some(32),
        other => {
            let width = u32::try_from(other.primitive_width()?).ok()? * 8;
            (width <= WORD_BITS).then_some(width)
        }
    }
}

/// The placement of each column and the number of words in a key, or `None` if the key cannot be
/// packed. The widest columns are placed first, and none below 128 bits spans two words.
pub(super) fn compute_layout(types: &[DataType]) -> Option<(Vec<KeyColumn>, usize)> {
    if types.is_empty() || types.len() > COLUMNS_MAX {
        return None;
    }
    let is_string = |data_type: &DataType| {
        matches!(data_type, DataType::Utf8View | DataType::Utf8 | DataType::LargeUtf8)
    };
    let mut widths = Vec::with_capacity(types.len());
    for (idx, data_type) in types.iter().enumerate() {
        let width = if is_string(data_type) { u32::BITS } else { bit_width(data_type)? };
        widths.push((width, idx));
    }
    widths.sort_by_key(|(width, idx)| (std::cmp::Reverse(*width), *idx));
    let mut used_bits: Vec<u32> = Vec::new();
    let mut placements: Vec<Option<Placement>> = types.iter().map(|_| None).collect();
    for (width, idx) in widths {
        let placement = if width > WORD_BITS {
            used_bits.extend([WORD_BITS; 2]);
            Placement::TwoWords { word: used_bits.len() - 2 }
        } else {
            let word = used_bits.iter().position(|bits| bits + width <= WORD_BITS);
            let word = word.unwrap_or(used_bits.len());
            if word == used_bits.len() {
                used_bits.push(0);
            }
            let shift = used_bits[word];
            used_bits[word] += width;
            match is_string(&types[idx]) {
                true => Placement::StringId { strings: Box::default(), word, shift },
                false => Placement::Bits { width, word, shift },
            }
        };
        placements[idx] = Some(placement);
    }
    let columns = types.iter().cloned().zip(placements);
    let columns: Option<Vec<KeyColumn>> = columns
        .map(|(data_type, placement)| Some(KeyColumn { data_type, placement: placement? }))
        .collect();
    (used_bits.len() <= 6).then_some((columns?, used_bits.len()))
}

impl KeyColumn {
    /// The bits that the column occupies in a key.
    pub(super) fn bit_fields(&self) -> Vec<BitField> {
        match self.placement {
            Placement::Bits { width, word, shift } => vec![BitField { word, shift, width }],
            Placement::StringId { word, shift, .. } => {
                vec![BitField { word, shift, width: u32::BITS }]
            }
            Placement::TwoWords { word } => {
                [word, word + 1].map(|word| BitField { word, shift: 0, width: WORD_BITS }).to_vec()
            }
        }
    }

    /// The values of this column in packed keys.
    pub(super) fn unpack<const N: usize>(
        &self,
        keys: &[[u64; N]],
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let field = |word: usize, shift: u32| {
            keys.iter().map(move |key| key[word.min(N - 1)].wrapping_shr(shift))
        };
        let buffer = match &self.placement {
            Placement::StringId { strings, word, shift } => {
                let ids = Vec::from_iter(field(*word, *shift).map(|id| id as u32));
                let (ids, dictionary) = (UInt32Array::from(ids), strings.finished());
                let strings = cast(&take(dictionary, &ids, None)?, &self.data_type)?;
                if dictionary.len() * DICTIONARY_ROWS_PER_VALUE_MIN > ids.len() {
                    return Ok(strings);
                }
                let rows = ids.values().clone();
                return Ok(Codes { dictionary: Arc::clone(dictionary), rows }.attach(strings));
            }
            Placement::TwoWords { word } => Buffer::from_iter(keys.iter().map(|key| {
                (i128::from(key[*word + 1] as i64) << WORD_BITS) | i128::from(key[*word])
            })),
            Placement::Bits { width, word, shift } => {
                let values = field(*word, *shift);
                match width {
                    1 => values.map(|value| value & 1 == 1).collect::<BooleanBuffer>().into_inner(),
                    8 => Vec::from_iter(values.map(|value| value as u8)).into(),
                    16 => Vec::from_iter(values.map(|value| value as u16)).into(),
                    32 => Vec::from_iter(values.map(|value| value as u32)).into(),
                    _ => Vec::from_iter(values).into(),
                }
            }
        };
        let data = ArrayData::builder(self.data_type.clone()).len(keys.len()).add_buffer(buffer);
        Ok(make_array(data.nulls(nulls).build()?))
    }
}
