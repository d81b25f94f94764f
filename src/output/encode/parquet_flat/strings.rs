//! The values of string columns. Strings that come with dictionary codes are not hashed again.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::{max_string_view, min_string_view};
use parquet::errors::{ParquetError, Result};
use swath_common::string_interner::StringInterner;
use swath_common::string_view::INLINE_LEN_MAX;

use super::statistics::{Bound, Bounds};
use super::{PageValues, Values};

#[derive(Default)]
pub(super) struct Strings {
    /// Created for the first codes.
    table: Option<Box<StringInterner>>,
    /// The body of the dictionary page.
    dictionary: Vec<u8>,
    /// For each code, the length of its string.
    lens: Vec<u32>,
    /// For each code, the number of the last page that has it.
    last_pages: Vec<u32>,
}

fn string_bounds(min: &[u8], max: &[u8]) -> Bounds {
    Bounds { min: Bound::String(min.to_vec()), max: Bound::String(max.to_vec()) }
}

impl Values for Strings {
    fn append_plain(&mut self, array: &ArrayRef, page: &mut PageValues) -> Result<()> {
        let strings = array.as_string_view();
        let len_bytes: usize = strings.views().iter().map(|view| *view as u32 as usize).sum();
        let mut at = page.plain.len();
        let plain = &mut page.plain;
        plain.resize(at + len_bytes + strings.len() * size_of::<u32>() + size_of::<u128>(), 0);
        for (row, view) in strings.views().iter().enumerate() {
            // A view starts with a length and a short string, as a stored value does.
            let len = *view as u32 as usize;
            let free = &mut plain[at..];
            free[..size_of::<u128>()].copy_from_slice(&view.to_le_bytes());
            if len > INLINE_LEN_MAX {
                free[size_of::<u32>()..][..len].copy_from_slice(strings.value(row).as_bytes());
            }
            at = at.wrapping_add(len).wrapping_add(size_of::<u32>());
        }
        plain.truncate(at);
        page.string_len_bytes += len_bytes;
        let extremes = min_string_view(strings).zip(max_string_view(strings));
        page.widen(extremes.map(|(min, max)| string_bounds(min.as_bytes(), max.as_bytes())));
        Ok(())
    }

    fn append_codes(&mut self, array: &ArrayRef, page: &mut PageValues) -> Result<()> {
        let table = self.table.get_or_insert_default();
        let start = page.codes.len();
        let codes = table.intern(array.as_string_view());
        page.codes.extend_from_slice(codes.map_err(|error| ParquetError::External(error.into()))?);
        for code in self.lens.len()..table.len() {
            let string = table.bytes(code);
            self.dictionary.extend((string.len() as u32).to_le_bytes());
            self.dictionary.extend_from_slice(string);
            self.lens.push(string.len() as u32);
        }
        self.last_pages.resize(table.len(), u32::MAX);
        let codes = &page.codes[start..];
        page.string_len_bytes +=
            codes.iter().map(|it| self.lens[*it as usize] as usize).sum::<usize>();
        // Only the first row of a page with a code can widen its bounds.
        let (mut new_codes, mut count) = (vec![0; codes.len()], 0_usize);
        for code in codes {
            new_codes[count] = *code;
            let last_page = std::mem::replace(&mut self.last_pages[*code as usize], page.number);
            count = count.wrapping_add(usize::from(last_page != page.number));
        }
        let strings = new_codes[..count].iter().map(|code| table.bytes(*code as usize));
        let extremes = strings.clone().min().zip(strings.max());
        page.widen(extremes.map(|(min, max)| string_bounds(min, max)));
        Ok(())
    }

    fn dictionary(&self) -> (&[u8], usize) {
        (&self.dictionary, self.lens.len())
    }
}
