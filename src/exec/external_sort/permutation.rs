//! Stable sorting of row numbers, one key at a time. Each pass orders the rows that are still tied
//! by a 64-bit word, so only integers are compared, and a key that breaks no tie is never read.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{SortOptions, concat};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::Result;
use swath_common::normalized_key::{self, normalize, null_word};

use super::keys::KeyColumn;
use crate::window::sort::{BYTES_PER_WORD, bytes_word, sort_by_words};

/// The working memory for each row that is being sorted.
pub(super) const SCRATCH_BYTES_PER_ROW: usize = 48;

/// The first `limit` rows in sorted order, numbered across the batches.
pub(crate) fn sorted_rows(
    batches: &[RecordBatch],
    keys: &[KeyColumn],
    limit: usize,
) -> Result<Vec<u32>> {
    let row_count: usize = batches.iter().map(RecordBatch::num_rows).sum();
    let mut permutation = Permutation {
        rows: (0..row_count as u32).collect(),
        ties: Vec::from_iter((row_count > 1).then_some(0..row_count)),
        words: Vec::new(),
        limit,
    };
    for &(column, options) in keys {
        if permutation.ties.is_empty() {
            break;
        }
        let arrays: Vec<_> = batches.iter().map(|batch| Arc::clone(batch.column(column))).collect();
        permutation.break_ties(&arrays, options)?;
    }
    permutation.rows.truncate(limit);
    Ok(permutation.rows)
}

struct Permutation {
    rows: Vec<u32>,
    /// The ranges of `rows` that are equal in all keys so far, and start before the limit.
    ties: Vec<Range<usize>>,
    words: Vec<u64>,
    limit: usize,
}

impl Permutation {
    fn break_ties(&mut self, arrays: &[ArrayRef], options: SortOptions) -> Result<()> {
        match arrays[0].data_type() {
            DataType::Utf8View => {
                let strings = arrays.iter().flat_map(|array| array.as_string_view().iter());
                self.break_ties_by_bytes(strings.map(|value| value.map(str::as_bytes)), options);
            }
            DataType::Utf8 => {
                let strings = arrays.iter().flat_map(|array| array.as_string::<i32>().iter());
                self.break_ties_by_bytes(strings.map(|value| value.map(str::as_bytes)), options);
            }
            data_type if normalized_key::is_supported(data_type) => {
                let arrays: Vec<&dyn Array> = arrays.iter().map(|array| array.as_ref()).collect();
                let columns = normalize(concat(&arrays)?.as_ref(), options)?;
                for words in columns {
                    let mut ties = Vec::new();
                    for range in std::mem::take(&mut self.ties) {
                        self.sort_range(range, |row| words[row], &mut ties);
                    }
                    self.ties = ties;
                }
            }
            data_type => {
                let field = SortField::new_with_options(data_type.clone(), options);
                let converter = RowConverter::new(vec![field])?;
                let mut encoded = converter.empty_rows(self.rows.len(), 0);
                for array in arrays {
                    converter.append(&mut encoded, std::slice::from_ref(array))?;
                }
                let values = encoded.iter().map(|row| Some(row.data()));
                self.break_ties_by_bytes(values, SortOptions::default());
            }
        }
        Ok(())
    }

    fn break_ties_by_bytes<'a>(
        &mut self,
        all_values: impl Iterator<Item = Option<&'a [u8]>>,
        options: SortOptions,
    ) {
        let mut values: Vec<Option<&[u8]>> = Vec::with_capacity(self.rows.len());
        all_values.for_each(|value| values.push(value));
        // Each range comes with the number of leading bytes in which its values are equal.
        let mut pending: Vec<(Range<usize>, usize)> =
            self.ties.drain(..).map(|range| (range, 0)).collect();
        let mut ties = Vec::new();
        while let Some((range, known)) = pending.pop() {
            let tied = self.rows[range.clone()].iter().filter_map(|row| values[*row as usize]);
            let start = known + common_prefix_len(tied.map(|bytes| &bytes[known..]));
            let word = |row: usize| match values[row] {
                Some(bytes) => bytes_word(&bytes[start..], options),
                None => null_word(options),
            };
            self.sort_range(range, word, &mut ties);
            let end = start + BYTES_PER_WORD;
            for tie in ties.drain(..) {
                match values[self.rows[tie.start] as usize] {
                    Some(bytes) if bytes.len() > end => pending.push((tie, end)),
                    _ => self.ties.push(tie),
                }
            }
        }
    }

    /// Sorts a range by the word of each row, and adds the ranges of equal words to `ties`.
    fn sort_range(
        &mut self,
        range: Range<usize>,
        word: impl Fn(usize) -> u64,
        ties: &mut Vec<Range<usize>>,
    ) {
        let mut start = range.start;
        let rows = &mut self.rows[range];
        self.words.clear();
        self.words.extend(rows.iter().map(|row| word(*row as usize)));
        sort_by_words(&mut self.words, rows);
        for equal in self.words.chunk_by(|left, right| left == right) {
            if start >= self.limit {
                break;
            }
            if equal.len() > 1 {
                ties.push(start..start + equal.len());
            }
            start += equal.len();
        }
    }
}

fn common_prefix_len<'a>(mut values: impl Iterator<Item = &'a [u8]>) -> usize {
    let mut prefix = values.next().unwrap_or_default();
    while !prefix.is_empty()
        && let Some(value) = values.next()
    {
        if !value.starts_with(prefix) {
            let len = prefix.iter().zip(value).take_while(|(left, right)| left == right).count();
            prefix = &prefix[..len];
        }
    }
    prefix.len()
}
