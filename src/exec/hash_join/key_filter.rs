//! The dynamic filter of a hash join: which values each probe key can have and still match.
//!
//! For each key it has a bitmap or a Bloom filter, for rows, and bounds or a list, for pruning.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, BooleanArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::{Result, ScalarValue, internal_err};
use datafusion::logical_expr::{ColumnarValue, Operator};
use datafusion::physical_expr::expressions::{BinaryExpr, in_list, lit};
use datafusion::physical_expr::{PhysicalExpr, conjunction};
use datafusion_functions_aggregate_common::min_max::{max_batch, min_batch};
use swath_common::cpu::with_best_instructions;

use super::index::Bitmap;
use super::keys::{KeyEncoder, NO_CODE, scramble};
use crate::Expr;

/// A filter for more rows takes too long to build, and rarely removes enough.
const BUILD_ROWS_MAX: usize = 1 << 22;
/// Up to this many keys are listed for pruning.
const LISTED_ROWS_MAX: usize = 20;
/// A word of a Bloom filter has about this many keys at most.
const KEYS_PER_WORD: usize = 4;

#[derive(Debug)]
enum KeySet {
    Exact(Bitmap),
    Bloom(Vec<u64>),
}

/// True for each key of the build side, and false for nearly all others.
#[derive(Debug)]
pub(crate) struct KeyFilterExpr {
    key: Expr,
    set: Arc<(KeyEncoder, KeySet)>,
}

/// The filter for probe rows, given the key columns of the build side.
pub(super) fn build_filter(
    probe_keys: &[Expr],
    schema: &Schema,
    build_keys: &[ArrayRef],
) -> Result<Expr> {
    let mut parts: Vec<Expr> = Vec::new();
    for (key, values) in
        probe_keys.iter().zip(build_keys).filter(|(_, it)| it.len() <= BUILD_ROWS_MAX)
    {
        if values.len() <= LISTED_ROWS_MAX && values.null_count() == 0 && !values.is_empty() {
            let list =
                (0..values.len()).map(|row| ScalarValue::try_from_array(values, row).map(lit));
            parts.push(in_list(Arc::clone(key), list.collect::<Result<_>>()?, &false, schema)?);
        } else if let (Ok(min), Ok(max)) = (min_batch(values), max_batch(values)) {
            for (operator, bound) in [(Operator::GtEq, min), (Operator::LtEq, max)] {
                parts.push(Arc::new(BinaryExpr::new(Arc::clone(key), operator, lit(bound))));
            }
        }
        let columns = std::slice::from_ref(values);
        let encoder = KeyEncoder::new(columns, &[]);
        let codes = encoder.encode(columns)?;
        let set = Bitmap::new(&codes, encoder.code_count())
            .map_or_else(|| bloom_filter(&codes), KeySet::Exact);
        parts.push(Arc::new(KeyFilterExpr { key: Arc::clone(key), set: Arc::new((encoder, set)) }));
    }
    Ok(conjunction(parts))
}

fn bloom_filter(codes: &[u64]) -> KeySet {
    let mut words = vec![0; (codes.len() / KEYS_PER_WORD).next_power_of_two().max(1024)];
    for code in codes.iter().filter(|code| **code != NO_CODE) {
        let (word, bits) = bloom_bits(*code, words.len());
        words[word] |= bits;
    }
    KeySet::Bloom(words)
}

/// The word of a code, and three bits in it.
#[inline(always)]
fn bloom_bits(code: u64, word_count: usize) -> (usize, u64) {
    let hash = scramble(code);
    let bits = 1 << (hash >> 58) | 1 << (hash >> 52 & 63) | 1 << (hash >> 46 & 63);
    ((hash >> 20) as usize & word_count.wrapping_sub(1), bits)
}

#[inline(always)]
fn test_codes(codes: &[u64], test: impl Fn(u64) -> bool) -> BooleanBuffer {
    let mut words = vec![0_u64; codes.len().div_ceil(64)];
    for (word, codes) in words.iter_mut().zip(codes.chunks(64)) {
        for code in codes.iter().rev() {
            *word = *word << 1 | u64::from(test(*code));
        }
        *word = word.to_le();
    }
    BooleanBuffer::new(words.into(), 0, codes.len())
}

impl PhysicalExpr for KeyFilterExpr {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(false)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let (encoder, set) = self.set.as_ref();
        let codes = encoder.encode(&[self.key.evaluate(batch)?.into_array(batch.num_rows())?])?;
        let passes = with_best_instructions(
            #[inline(always)]
            || match set {
                KeySet::Exact(bitmap) => test_codes(&codes, |code| bitmap.contains(code)),
                KeySet::Bloom(words) => test_codes(&codes, |code| {
                    let (word, bits) = bloom_bits(code, words.len());
                    (words[word] & bits == bits) & (code != NO_CODE)
                }),
            },
        );
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(passes, None))))
    }

    fn children(&self) -> Vec<&Expr> {
        vec![&self.key]
    }

    fn with_new_children(self: Arc<Self>, mut children: Vec<Expr>) -> Result<Expr> {
        let Some(key) = children.pop() else { return internal_err!("a key filter requires a key") };
        Ok(Arc::new(KeyFilterExpr { key, set: Arc::clone(&self.set) }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for KeyFilterExpr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} IN (join keys)", self.key)
    }
}

impl PartialEq for KeyFilterExpr {
    fn eq(&self, other: &Self) -> bool {
        self.key.eq(&other.key) && Arc::ptr_eq(&self.set, &other.set)
    }
}

impl Eq for KeyFilterExpr {}

impl Hash for KeyFilterExpr {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key.hash(state);
    }
}
