//! Normalized order keys: every inequality becomes `build key <= probe key` on unsigned integers.
//!
//! Values of up to 64 bits map to integers in the same order. Other values are replaced by their
//! rank among the values of the build side. Where keys cannot express the inequality, they admit
//! too many pairs, never too few, and the join evaluates its whole filter on those pairs.

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::Decimal128Type;
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::Result;
use swath_common::normalized_key::fixed_width_words;

use super::condition::Inequality;

/// The keys of one side of an inequality.
pub(super) struct OrderKeys {
    pub(super) keys: Vec<u64>,
    /// The rows that can match.
    pub(super) valid: BooleanBuffer,
    /// Whether comparing keys gives exactly the result of the inequality.
    pub(super) is_exact: bool,
}

impl OrderKeys {
    /// Keys that match everything, for an operand that cannot be evaluated. The error may come from
    /// a row that an equality key or another conjunct excludes; if not, the filter reports it.
    fn unbounded(key: u64, row_count: usize) -> Self {
        let valid = BooleanBuffer::new_set(row_count);
        OrderKeys { keys: vec![key; row_count], valid, is_exact: false }
    }

    /// Gives `open_key` to the rows whose guard is true. The `unmatchable` rows are excluded,
    /// unless the other side has a guard, which can accept them.
    fn new(
        mut keys: Vec<u64>,
        unmatchable: BooleanBuffer,
        guarded: Option<BooleanBuffer>,
        open_key: u64,
        has_opposite_guard: bool,
    ) -> Self {
        let is_exact = !has_opposite_guard || unmatchable.count_set_bits() == 0;
        let mut valid = !&unmatchable;
        if !is_exact {
            unmatchable.set_indices().for_each(|row| keys[row] = !open_key);
            valid = BooleanBuffer::new_set(keys.len());
        }
        if let Some(guarded) = guarded {
            guarded.set_indices().for_each(|row| keys[row] = open_key);
            valid = &valid | &guarded;
        }
        OrderKeys { keys, valid, is_exact }
    }
}

/// How the values of an inequality become keys.
pub(super) enum Encoding {
    /// By their bits.
    Direct,
    /// By their position among the distinct values of the build side.
    Ranks { converter: RowConverter, rows: Rows, sorted: Vec<u32> },
    /// Not at all, because the build side could not be evaluated.
    Unbounded,
}

impl Encoding {
    /// Chooses the encoding for the whole build side, and returns the keys of that side.
    pub(super) fn for_build_side(
        inequality: &Inequality,
        batch: &RecordBatch,
    ) -> Result<(Self, OrderKeys)> {
        let Ok((values, guarded)) = inequality.build.evaluate(batch) else {
            return Ok((Encoding::Unbounded, OrderKeys::unbounded(0, batch.num_rows())));
        };
        let (encoding, mut keys) =
            match fixed_width_words(&values).filter(|_| fits_directly(&values)) {
                Some(keys) => (Encoding::Direct, keys),
                None => rank_values(&values)?,
            };
        if inequality.is_descending {
            keys.iter_mut().for_each(|key| *key = !*key);
        }
        let has_opposite_guard = inequality.probe.guard.is_some();
        Ok((encoding, OrderKeys::new(keys, null_rows(&values), guarded, 0, has_opposite_guard)))
    }

    pub(super) fn probe_keys(
        &self,
        inequality: &Inequality,
        batch: &RecordBatch,
    ) -> Result<OrderKeys> {
        let unbounded = || Ok(OrderKeys::unbounded(u64::MAX, batch.num_rows()));
        let Ok((values, guarded)) = inequality.probe.evaluate(batch) else { return unbounded() };
        let Some(mut keys) = self.encode(&values)? else { return unbounded() };
        if inequality.is_descending {
            keys.iter_mut().for_each(|key| *key = !*key);
        }
        let mut unmatchable = null_rows(&values);
        if inequality.is_strict {
            if keys.contains(&0) {
                let smallest = BooleanBuffer::collect_bool(keys.len(), |row| keys[row] == 0);
                unmatchable = &unmatchable | &smallest;
            }
            keys.iter_mut().for_each(|key| *key = key.saturating_sub(1));
        }
        let has_opposite_guard = inequality.build.guard.is_some();
        Ok(OrderKeys::new(keys, unmatchable, guarded, u64::MAX, has_opposite_guard))
    }

    fn encode(&self, values: &ArrayRef) -> Result<Option<Vec<u64>>> {
        Ok(match self {
            Encoding::Direct => fixed_width_words(values),
            Encoding::Ranks { converter, rows, sorted } => {
                let wanted = converter.convert_columns(std::slice::from_ref(values))?;
                let ranks = wanted.iter().map(|value| {
                    match sorted.binary_search_by(|row| rows.row(*row as usize).cmp(&value)) {
                        Ok(position) => rank_at(position),
                        Err(position) => rank_at(position) - 1,
                    }
                });
                Some(ranks.collect())
            }
            Encoding::Unbounded => None,
        })
    }

    /// Bytes that are held.
    pub(super) fn size(&self) -> usize {
        match self {
            Encoding::Ranks { rows, sorted, .. } => rows.size() + size_of_val(sorted.as_slice()),
            Encoding::Direct | Encoding::Unbounded => 0,
        }
    }
}

/// Ranks are even, which leaves the odd numbers for the probe values between them.
fn rank_at(position: usize) -> u64 {
    2 * position as u64 + 2
}

fn rank_values(values: &ArrayRef) -> Result<(Encoding, Vec<u64>)> {
    let converter = RowConverter::new(vec![SortField::new(values.data_type().clone())])?;
    let rows = converter.convert_columns(std::slice::from_ref(values))?;
    let mut order: Vec<(&[u8], u32)> = rows.iter().map(|row| row.data()).zip(0..).collect();
    order.sort_unstable_by(|a, b| a.0.cmp(b.0));
    let (mut keys, mut sorted) = (vec![0; order.len()], Vec::new());
    for equal in order.chunk_by(|a, b| a.0 == b.0) {
        equal.iter().for_each(|(_, row)| keys[*row as usize] = rank_at(sorted.len()));
        sorted.push(equal[0].1);
    }
    Ok((Encoding::Ranks { converter, rows, sorted }, keys))
}

fn null_rows(values: &ArrayRef) -> BooleanBuffer {
    match values.logical_nulls() {
        Some(nulls) => !nulls.inner(),
        None => BooleanBuffer::new_unset(values.len()),
    }
}

/// Wide decimals are clamped to 64 bits. That changes no comparison if all values of the build side
/// lie strictly within the limits.
fn fits_directly(values: &ArrayRef) -> bool {
    values.as_primitive_opt::<Decimal128Type>().is_none_or(|decimals| {
        decimals.iter().flatten().all(|value| value.unsigned_abs() < i64::MAX as u128)
    })
}
