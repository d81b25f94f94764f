//! An append-only list of strings in the layout of a string view array, which can be read while it
//! grows and becomes an array without being validated again.

use datafusion::arrow::array::StringViewArray;
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use datafusion::arrow::datatypes::ToByteSlice;

use super::cpu::prefetch;
use super::string_view::{INLINE_LEN_MAX, array_from_valid_views};

/// The view that represents NULL. No string has this length.
pub(crate) const NULL_VIEW: u128 = u128::MAX;

/// The first block of long strings has this length, and each further one twice that of the last.
const BLOCK_LEN_MIN: usize = 1 << 13;
const BLOCK_LEN_MAX: usize = 1 << 21;

/// Starts to load the bytes that a view points to. Inline and NULL views are harmless.
#[inline(always)]
pub(crate) fn prefetch_string(blocks: &[impl std::ops::Deref<Target = [u8]>], view: u128) {
    if let Some(block) = blocks.get((view >> 64) as u32 as usize) {
        let (start, last) = ((view >> 96) as usize, (view as u32 as usize).saturating_sub(1));
        for offset in [0, last / 2, last] {
            prefetch(block, start.wrapping_add(offset));
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct StringStore {
    views: Vec<u128>,
    blocks: Vec<Vec<u8>>,
    has_nulls: bool,
}

impl StringStore {
    #[inline]
    pub(crate) fn views(&self) -> &[u128] {
        &self.views
    }

    pub(crate) fn size(&self) -> usize {
        self.views.capacity() * size_of::<u128>()
            + self.blocks.iter().map(Vec::capacity).sum::<usize>()
    }

    pub(crate) fn reserve(&mut self, count: usize) {
        self.views.reserve(count);
    }

    /// The bytes of one of its views that is not inline.
    #[inline]
    pub(crate) fn long_string(&self, view: u128) -> &[u8] {
        let (block, start) = ((view >> 64) as u32 as usize, (view >> 96) as usize);
        &self.blocks[block][start..start + view as u32 as usize]
    }

    /// The bytes of a string that is not NULL.
    #[inline]
    pub(crate) fn bytes(&self, index: usize) -> &[u8] {
        let view = &self.views[index];
        match *view as u32 as usize {
            len @ ..=INLINE_LEN_MAX => &view.to_byte_slice()[size_of::<u32>()..][..len],
            _ => self.long_string(*view),
        }
    }

    /// Starts to load a string, if it exists.
    #[inline(always)]
    pub(crate) fn prefetch(&self, index: usize) {
        prefetch_string(&self.blocks, self.views.get(index).copied().unwrap_or(0));
    }

    /// Appends the string in a row of an array.
    #[inline]
    pub(crate) fn push(&mut self, strings: &StringViewArray, row: usize) {
        let view = strings.views()[row];
        if view as u32 as usize <= INLINE_LEN_MAX {
            return self.views.push(view);
        }
        let string = strings.value(row);
        if self.blocks.last().is_none_or(|block| block.capacity() - block.len() < string.len()) {
            let len = (BLOCK_LEN_MIN << self.blocks.len().min(16)).min(BLOCK_LEN_MAX);
            self.blocks.push(Vec::with_capacity(len.max(string.len())));
        }
        let block = self.blocks.len() - 1;
        let start = self.blocks[block].len();
        self.blocks[block].extend_from_slice(string.as_bytes());
        self.views.push(u128::from(view as u64) | (block as u128) << 64 | (start as u128) << 96);
    }

    #[inline]
    pub(crate) fn push_null(&mut self) {
        self.views.push(NULL_VIEW);
        self.has_nulls = true;
    }

    pub(crate) fn into_array(self) -> StringViewArray {
        let StringStore { mut views, blocks, has_nulls } = self;
        let nulls = has_nulls.then(|| {
            let valid = BooleanBuffer::collect_bool(views.len(), |idx| views[idx] != NULL_VIEW);
            (!&valid).set_indices().for_each(|idx| views[idx] = 0);
            NullBuffer::new(valid)
        });
        #[expect(unsafe_code, reason = "validating each string again costs as much as hashing it")]
        // SAFETY: each view is empty, or is that of a valid array and points to a copy of its
        // string.
        unsafe {
            array_from_valid_views(
                views.into(),
                blocks.into_iter().map(Buffer::from_vec).collect(),
                nulls,
            )
        }
    }
}
