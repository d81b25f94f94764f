//! Dictionary encoding for low-cardinality string columns in the column cache.
//!
//! Each row has a one-byte code, so hash aggregation looks up each distinct value once per batch
//! instead of once per row.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::sync::{Arc, Weak};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray, UInt32Array};
use datafusion::arrow::compute::take;
use datafusion::common::hash_utils::RandomState;
use parking_lot::RwLock;

/// Shorter arrays are looked up about as fast row by row.
const ROWS_MIN: usize = 1024;

/// As many codes as a byte can tell apart.
pub(crate) const CODES_MAX: usize = 1 << u8::BITS;

/// The codes of an array.
#[derive(Debug)]
pub(crate) struct Codes {
    /// As long as it is held, no other array lies where it does.
    texts: StringViewArray,
    /// The text of each code, in the order in which they come; NULL may be one.
    pub values: StringViewArray,
    /// The code of each row.
    pub rows: Vec<u8>,
}

impl Codes {
    /// The codes of texts, if there are enough rows and few enough values.
    pub(crate) fn of(array: &ArrayRef) -> Option<Codes> {
        let texts = array.as_string_view_opt().filter(|texts| texts.len() >= ROWS_MIN)?;
        let mut known: HashMap<Option<&str>, u8, RandomState> = HashMap::default();
        let mut firsts = Vec::new();
        let mut rows = Vec::with_capacity(texts.len());
        for (row, text) in (0..).zip(texts) {
            let next = known.len();
            rows.push(match known.entry(text) {
                Entry::Occupied(code) => *code.get(),
                Entry::Vacant(place) => {
                    firsts.push(row);
                    *place.insert(u8::try_from(next).ok()?)
                }
            });
        }
        let values = take(texts, &UInt32Array::from(firsts), None).ok()?;
        Some(Codes { values: values.as_string_view().clone(), rows, texts: texts.clone() })
    }

    /// Whether these are the codes of an array: the same memory, and not only the same texts.
    fn are_of(&self, texts: &StringViewArray) -> bool {
        let nulls = |texts: &StringViewArray| {
            texts.nulls().map(|nulls| (nulls.buffer().as_ptr(), nulls.offset()))
        };
        self.texts.views().ptr_eq(texts.views()) && nulls(&self.texts) == nulls(texts)
    }
}

/// Finds the codes of arrays by where these lie.
#[derive(Debug, Default)]
pub(crate) struct Coded(RwLock<HashMap<usize, Weak<Codes>, RandomState>>);

fn place_of(texts: &StringViewArray) -> usize {
    texts.views().inner().as_ptr().addr()
}

impl Coded {
    /// Lets codes be found as long as they are held.
    pub(crate) fn add(&self, codes: &Arc<Codes>) {
        let mut known = self.0.write();
        if known.len() == known.capacity() {
            known.retain(|_, codes| codes.strong_count() > 0);
        }
        known.insert(place_of(&codes.texts), Arc::downgrade(codes));
    }

    /// The codes of an array, if it has some.
    pub(crate) fn find(&self, array: &ArrayRef) -> Option<Arc<Codes>> {
        let texts = array.as_string_view_opt()?;
        let codes = self.0.read().get(&place_of(texts))?.upgrade()?;
        codes.are_of(texts).then_some(codes)
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::buffer::NullBuffer;

    use super::*;

    #[test]
    fn only_the_array_itself_has_codes() {
        let text =
            |row: usize| (!row.is_multiple_of(5)).then(|| format!("a long value: {}", row % 3));
        let array: ArrayRef = Arc::new((0..2000).map(text).collect::<StringViewArray>());
        let codes = Arc::new(Codes::of(&array).expect("few values"));
        assert_eq!(codes.values.len(), 4);
        for (row, code) in codes.rows.iter().enumerate() {
            let code = usize::from(*code);
            let value = codes.values.is_valid(code).then(|| codes.values.value(code));
            assert_eq!(value, text(row).as_deref());
        }
        let coded = Coded::default();
        coded.add(&codes);
        assert!(coded.find(&Arc::clone(&array)).is_some());
        assert!(coded.find(&array.slice(0, 1999)).is_none());
        assert!(coded.find(&array.slice(1, 1999)).is_none());
        let (views, buffers, _) = array.as_string_view().clone().into_parts();
        let others = StringViewArray::new(views, buffers, Some(NullBuffer::new_null(2000)));
        assert!(coded.find(&(Arc::new(others) as ArrayRef)).is_none());
        drop(codes);
        assert!(coded.find(&array).is_none());
        let many = (0..2000).map(|row| Some(row.to_string())).collect::<StringViewArray>();
        assert!(Codes::of(&(Arc::new(many) as ArrayRef)).is_none());
    }
}
