//! Dictionary codes that accompany a string array, so that operators can look up or compute each
//! distinct value once instead of once per row.
//!
//! Plans have no dictionary types. The codes are registered under the address of the array's views
//! and live as long as those do. An operator that does not know them sees an ordinary array, and an
//! array that it derives has none. The registry is sharded by address, so threads that work on
//! different arrays rarely use the same lock.
//!
//! A source that would have to compute codes first finds out, with a [`Demand`], whether any
//! operator looks for them.
//!
//! The strings in nested columns are `Utf8`. Their codes are registered under the address of their
//! bytes, which slices share, and are found only by [`cast_to_views`] and [`take_utf8_with_codes`].

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringArray, UInt32Array};
use datafusion::arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use datafusion::arrow::compute::{cast, take};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use parking_lot::RwLock;

use crate::string_interner::StringInterner;
use crate::string_view::array_from_valid_views;

/// Shorter arrays are looked up about as fast row by row.
const ROWS_MIN: usize = 64;

const SHARD_BITS: u32 = 8;

static REGISTRY: [Shard; 1 << SHARD_BITS] =
    [const { Shard(RwLock::new(BTreeMap::new())) }; 1 << SHARD_BITS];

/// Aligned so that no two locks share a cache line.
#[repr(align(128))]
struct Shard(RwLock<BTreeMap<usize, Registered>>);

fn shard(address: usize) -> &'static RwLock<BTreeMap<usize, Registered>> {
    // Buffers of one size lie at regular distances, which a single multiplication spreads unevenly.
    let hash = (address as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let hash = (hash ^ (hash >> 32)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    &REGISTRY[(hash >> (u64::BITS - SHARD_BITS)) as usize].0
}

/// For each row of an array, the index of its value in a dictionary.
#[derive(Debug, Clone)]
pub struct Codes {
    /// It may have NULLs, duplicates and values that no row has. Arrays that share a dictionary
    /// have the same `Arc`.
    pub dictionary: ArrayRef,
    pub rows: ScalarBuffer<u32>,
}

/// Records whether an operator has looked for the codes of some arrays that have none.
#[derive(Debug, Clone, Default)]
pub struct Demand(Arc<AtomicBool>);

impl Demand {
    /// Returns the same array, for which [`Codes::find`] sets this demand.
    pub fn watch(&self, array: ArrayRef) -> ArrayRef {
        Attachment::Demand(self.clone()).attach(array)
    }

    /// Whether codes would be used.
    pub fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

#[derive(Clone)]
enum Attachment {
    Codes(Codes),
    Demand(Demand),
}

struct Registered {
    attachment: Attachment,
    nulls: Option<NullBuffer>,
    /// Those of a `Utf8` array.
    offsets: Option<ScalarBuffer<i32>>,
}

/// Owns the views or bytes of an array with codes, and removes the codes when they are freed.
struct Owner(Buffer);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        let address = self.0.as_ptr().addr();
        // The dictionary may have codes itself, so it is dropped after the lock.
        let _removed = { shard(address).write().remove(&address) };
    }
}

impl Attachment {
    fn find(array: &dyn Array) -> Option<Attachment> {
        let strings = array.as_string_view_opt().filter(|strings| strings.len() >= ROWS_MIN)?;
        let address = strings.views().as_ptr().addr();
        let entries = shard(address).read();
        let Registered { attachment, nulls, .. } = entries.get(&address)?;
        let has_same_nulls = match (nulls, strings.nulls()) {
            (Some(known), Some(found)) => known.inner().ptr_eq(found.inner()),
            (known, found) => known.is_none() && found.is_none(),
        };
        let is_slice =
            matches!(attachment, Attachment::Codes(it) if it.rows.len() != strings.len());
        (has_same_nulls && !is_slice).then(|| attachment.clone())
    }

    fn attach(self, array: ArrayRef) -> ArrayRef {
        let Some(strings) = array.as_string_view_opt().filter(|strings| strings.len() >= ROWS_MIN)
        else {
            return array;
        };
        let (views, buffers, nulls) = strings.clone().into_parts();
        let address = views.as_ptr().addr();
        let views = Buffer::from(bytes::Bytes::from_owner(Owner(views.into_inner())));
        let registered = Registered { attachment: self, nulls: nulls.clone(), offsets: None };
        let _replaced = { shard(address).write().insert(address, registered) };
        #[expect(unsafe_code, reason = "validating each string again costs more than codes save")]
        // SAFETY: these are the parts of a valid array.
        let strings: datafusion::arrow::array::StringViewArray =
            unsafe { array_from_valid_views(views.into(), buffers, nulls) };
        Arc::new(strings)
    }
}

impl Codes {
    /// The codes of an array, if it has some.
    pub fn find(array: &dyn Array) -> Option<Codes> {
        match Attachment::find(array)? {
            Attachment::Codes(codes) => Some(codes),
            Attachment::Demand(demand) => {
                demand.0.store(true, Ordering::Relaxed);
                None
            }
        }
    }

    /// Attaches the codes to `array`, which must have the values that they encode.
    pub fn attach(self, array: ArrayRef) -> ArrayRef {
        Attachment::Codes(self).attach(array)
    }

    /// Like [`Codes::attach`]. The dictionary has string views.
    pub fn attach_to_utf8(self, strings: &StringArray) -> StringArray {
        if strings.len() < ROWS_MIN || strings.values().is_empty() {
            return strings.clone();
        }
        let (offsets, values, nulls) = strings.clone().into_parts();
        let address = values.as_ptr().addr();
        let values = Buffer::from(bytes::Bytes::from_owner(Owner(values)));
        let registered = Registered {
            attachment: Attachment::Codes(self),
            nulls: nulls.clone(),
            offsets: Some(offsets.inner().clone()),
        };
        let _replaced = { shard(address).write().insert(address, registered) };
        #[expect(unsafe_code, reason = "validating each string again costs more than codes save")]
        // SAFETY: these are the parts of a valid array.
        unsafe {
            StringArray::new_unchecked(offsets, values, nulls)
        }
    }

    /// The codes of an array from [`Codes::attach_to_utf8`], or of a slice of it.
    fn find_utf8(strings: &StringArray) -> Option<Codes> {
        let (address, len) = (strings.values().as_ptr().addr(), strings.len());
        let entries = shard(address).read();
        let Registered { attachment, nulls, offsets } = entries.get(&address)?;
        let Attachment::Codes(codes) = attachment else { return None };
        let first = offsets.as_ref()?.as_ptr().addr();
        let start = strings.value_offsets().as_ptr().addr().checked_sub(first)? / size_of::<i32>();
        let rows = (start + len <= codes.rows.len()).then(|| codes.rows.slice(start, len))?;
        let known = nulls.as_ref().map(|it| it.slice(start, len)).filter(|it| it.null_count() > 0);
        (known.as_ref() == strings.nulls().filter(|it| it.null_count() > 0))
            .then(|| Codes { dictionary: Arc::clone(&codes.dictionary), rows })
    }

    /// Decodes the values, and attaches the codes to them.
    ///
    /// # Errors
    /// When the type of the dictionary cannot be gathered.
    pub fn into_array(self) -> Result<ArrayRef, ArrowError> {
        let values = take(&self.dictionary, &UInt32Array::new(self.rows.clone(), None), None)?;
        Ok(self.attach(values))
    }

    /// Computes codes for strings that have at most `distinct_max` values.
    pub fn compute(array: &ArrayRef, distinct_max: usize) -> Option<Codes> {
        let strings = array.as_string_view_opt()?;
        let mut table = StringInterner::default();
        let rows = ScalarBuffer::from(table.intern(strings).ok()?.to_vec());
        table.finish();
        (table.len() <= distinct_max)
            .then(|| Codes { dictionary: Arc::clone(table.finished()), rows })
    }
}

/// Arrow's cast to `Utf8View`, which also keeps the codes of the array.
///
/// # Errors
/// Those of the cast.
pub fn cast_to_views(array: &dyn Array) -> Result<ArrayRef, ArrowError> {
    match array.as_string_opt::<i32>().and_then(Codes::find_utf8) {
        Some(codes) => codes.into_array(),
        None => cast(array, &DataType::Utf8View),
    }
}

/// Arrow's `take`, which also keeps the codes of the array. `finish` must not change the values.
///
/// # Errors
/// Those of `take`.
pub fn take_with_codes(
    array: &ArrayRef,
    indices: &UInt32Array,
    finish: fn(ArrayRef) -> ArrayRef,
) -> Result<ArrayRef, ArrowError> {
    let taken = finish(take(array, indices, None)?);
    let is_worth_it = indices.null_count() == 0 && indices.len() >= ROWS_MIN;
    let Codes { dictionary, rows } = match is_worth_it.then(|| Attachment::find(array)).flatten() {
        Some(Attachment::Codes(codes)) => codes,
        Some(Attachment::Demand(demand)) => return Ok(demand.watch(taken)),
        None => return Ok(taken),
    };
    let rows: Vec<u32> = indices.values().iter().map(|idx| rows[*idx as usize]).collect();
    Ok(Codes { dictionary, rows: rows.into() }.attach(taken))
}

/// Like [`take_with_codes`], for the strings of nested columns. Indices may be NULL.
///
/// # Errors
/// Those of `take`.
pub fn take_utf8_with_codes(
    strings: &StringArray,
    indices: &UInt32Array,
) -> Result<ArrayRef, ArrowError> {
    let taken = take(strings, indices, None)?;
    let Some(Codes { dictionary, rows }) = Codes::find_utf8(strings) else { return Ok(taken) };
    let last = dictionary.len().checked_sub(1);
    let Some(null_code) = last.filter(|code| dictionary.is_null(*code)) else { return Ok(taken) };
    let (all, null_code): (&[u32], u32) = (&rows, null_code as u32);
    let code_at = |idx: &u32| all.get(*idx as usize).copied().unwrap_or(null_code);
    let mut kept: Vec<u32> = indices.values().iter().map(code_at).collect();
    if let Some(nulls) = indices.nulls() {
        (!nulls.inner()).set_indices().for_each(|row| kept[row] = null_code);
    }
    Ok(Arc::new(Codes { dictionary, rows: kept.into() }.attach_to_utf8(taken.as_string::<i32>())))
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn aligned_buffers_are_spread_over_the_shards() {
        for shift in 10..24 {
            let shards = (0..64_usize).map(|idx| std::ptr::from_ref(shard(idx << shift)));
            assert!(shards.collect::<std::collections::HashSet<_>>().len() >= 48, "{shift}");
        }
    }

    #[test]
    fn slices_of_utf8_keep_their_codes_unless_the_nulls_change() {
        let text = |row: usize| (row % 5 != 1).then(|| (row % 3).to_string());
        let plain: StringArray = (0..200).map(text).collect();
        let views = cast_to_views(&plain).expect("casts");
        let coded = Codes::compute(&views, 4).expect("few values").attach_to_utf8(&plain);
        let codes = Codes::find(&cast_to_views(&coded.slice(7, 100)).expect("casts"));
        assert_eq!(&codes.expect("codes").into_array().expect("takes"), &views.slice(7, 100));
        let (offsets, values, _) = coded.into_parts();
        assert!(Codes::find_utf8(&StringArray::new(offsets, values, None)).is_none());
    }

    #[test]
    fn null_indices_take_the_code_of_null() {
        let plain: StringArray =
            (0..200).map(|row| [Some("a"), Some("b"), None][row % 3]).collect();
        let views = cast_to_views(&plain).expect("casts");
        let coded = Codes::compute(&views, 3).expect("few values").attach_to_utf8(&plain);
        let indices: UInt32Array =
            (0..100_u32).map(|row| (row % 7 != 1).then_some(row * 2)).collect();
        let taken = take_utf8_with_codes(&coded, &indices).expect("takes");
        let codes = Codes::find_utf8(taken.as_string::<i32>()).expect("codes");
        assert_eq!(
            &codes.into_array().expect("takes"),
            &take(&views, &indices, None).expect("takes")
        );
    }

    #[test]
    fn a_search_for_codes_sets_the_demand_and_taking_rows_passes_it_on() {
        let demand = Demand::default();
        let array = demand.watch(Arc::new(StringViewArray::from(vec!["a"; 200])));
        let indices = UInt32Array::from_iter_values(0..100);
        let taken = take_with_codes(&array, &indices, |it| it).expect("takes");
        assert!(!demand.is_set());
        assert!(Codes::find(&taken).is_none());
        assert!(demand.is_set());
    }

    #[test]
    fn only_the_array_itself_has_codes() {
        let text =
            |row: usize| (!row.is_multiple_of(5)).then(|| format!("a long value: {}", row % 3));
        let plain: ArrayRef = Arc::new((0..2000).map(text).collect::<StringViewArray>());
        assert!(Codes::compute(&plain, 3).is_none());
        let array = Codes::compute(&plain, 4).expect("few values").attach(Arc::clone(&plain));
        assert_eq!(&Codes::find(&array).expect("codes").into_array().expect("takes"), &plain);
        assert!(Codes::find(&array.slice(0, 1999)).is_none());
        assert!(Codes::find(&array.slice(1, 1999)).is_none());
        let (views, buffers, _) = array.as_string_view().clone().into_parts();
        let nulls = StringViewArray::new(views, buffers, Some(NullBuffer::new_null(2000)));
        assert!(Codes::find(&nulls).is_none());
        let taken = take_with_codes(&array, &UInt32Array::from_iter_values(7..207), |it| it)
            .expect("takes");
        assert_eq!(
            &Codes::find(&taken).expect("codes").into_array().expect("takes"),
            &plain.slice(7, 200)
        );
        drop((array, nulls));
        assert!(Codes::find(&plain).is_none());
    }
}
