//! The string columns of a join's build side as dictionaries. The code of an output row is its
//! build row, so an operator above hashes or computes each of those strings once.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, UInt32Array, new_null_array};
use datafusion::arrow::compute::concat;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use swath_common::values::dictionary_codes::Codes;

/// Each operator that uses the codes keeps a table as long as the dictionary.
const BUILD_ROWS_MAX: usize = 1 << 19;

pub(crate) struct BuildDictionaries {
    /// One for each column of the build side that has codes.
    dictionaries: Vec<Option<ArrayRef>>,
    /// Whether they end with a further NULL.
    has_null: bool,
}

impl BuildDictionaries {
    /// `has_null` tells whether the output has probe rows without a build row.
    pub(crate) fn new<'a>(
        columns: impl IntoIterator<Item = Option<&'a ArrayRef>>,
        has_null: bool,
    ) -> Result<Self> {
        let is_suitable = |column: &&ArrayRef| {
            *column.data_type() == DataType::Utf8View && column.len() <= BUILD_ROWS_MAX
        };
        let dictionary = |column: &ArrayRef| match has_null {
            true => concat(&[column, &new_null_array(&DataType::Utf8View, 1)]),
            false => Ok(Arc::clone(column)),
        };
        let dictionaries = columns
            .into_iter()
            .map(|column| column.filter(is_suitable).map(dictionary).transpose());
        Ok(BuildDictionaries { dictionaries: dictionaries.collect::<Result<_, _>>()?, has_null })
    }

    /// Gives codes to the values that were `taken` from these `rows` of a column.
    pub(crate) fn attach(&self, column: usize, rows: &UInt32Array, taken: ArrayRef) -> ArrayRef {
        let Some(dictionary) = &self.dictionaries[column] else { return taken };
        let rows = match rows.nulls().filter(|nulls| nulls.null_count() > 0) {
            None => rows.values().clone(),
            Some(nulls) if self.has_null => {
                let (mut codes, null) = (rows.values().to_vec(), dictionary.len() as u32 - 1);
                (!nulls.inner()).set_indices().for_each(|row| codes[row] = null);
                codes.into()
            }
            Some(_) => return taken,
        };
        Codes { dictionary: Arc::clone(dictionary), rows }.attach(taken)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;
    use datafusion::arrow::compute::take;

    use super::*;

    #[test]
    fn codes_have_the_values_of_matched_and_unmatched_rows() -> Result<()> {
        let column: ArrayRef = Arc::new(StringViewArray::from(vec![Some("a"), None, Some("b")]));
        let matched: UInt32Array = (0..100).map(|row| Some(row % 3)).collect();
        let unmatched: UInt32Array = (0..100).map(|row| (row % 7 > 0).then_some(row % 3)).collect();
        for (rows, has_null, has_codes) in [
            (&matched, false, true),
            (&matched, true, true),
            (&unmatched, true, true),
            (&unmatched, false, false),
        ] {
            let taken = take(&column, rows, None)?;
            let dictionaries = BuildDictionaries::new([Some(&column)], has_null)?;
            let codes = Codes::find(&dictionaries.attach(0, rows, Arc::clone(&taken)));
            let decoded = codes.map(Codes::into_array).transpose()?;
            assert_eq!(decoded, has_codes.then_some(taken));
        }
        Ok(())
    }
}
