//! Lists of flat values. Their column has an entry for each element, and one for each empty or NULL
//! list; repetition levels say where a row starts, and definition levels what an entry is.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{BooleanBufferBuilder, ListArray};
use datafusion::arrow::buffer::{NullBuffer, OffsetBuffer};
use datafusion::arrow::datatypes::FieldRef;

use super::column::{ColumnReader, Decoded};
use super::hybrid::HybridDecoder;
use super::page::{ByteSource, PageHeader, PageKind};
use super::transcode::RLE;
use super::{Decoding, Failure, TRUNCATED};

/// What makes a column a list.
#[derive(Debug, Clone)]
pub(super) struct ListShape {
    pub(super) item: FieldRef,
    /// The definition level of an element, which may be NULL. One less is an empty list.
    pub(super) element_level: u32,
    /// The definition level of an element that is not NULL.
    pub(super) value_level: u32,
}

/// The levels of the entries of one page.
#[derive(Default)]
pub(super) struct Levels {
    repetitions: Vec<u32>,
    pub(super) definitions: Vec<u32>,
}

impl Levels {
    /// Decodes the levels of a page, and returns how many bytes of `body` they take. `raw` has those
    /// of a version 2 page.
    pub(super) fn read(
        shape: &ListShape,
        header: &PageHeader,
        raw: &[u8],
        body: &[u8],
    ) -> Decoding<(Self, usize)> {
        let mut rest = body;
        let mut with_length = || {
            let len = u32::from_le_bytes(*rest.first_chunk().ok_or(TRUNCATED)?) as usize;
            Ok::<_, Failure>(&rest.split_off(..4 + len).ok_or(TRUNCATED)?[4..])
        };
        let (repetitions, definitions) = match header.kind {
            PageKind::DataV2 => raw.split_at(header.level_lens[0]),
            _ if header.level_encodings == [RLE; 2] => (with_length()?, with_length()?),
            _ => return Err(Failure::Malformed("a page has an unsupported level encoding")),
        };
        let decode = |bytes: &[u8], level_max: u32| {
            let mut levels = vec![0; header.value_count];
            HybridDecoder::new(level_max.ilog2() as u8 + 1, 0)?.read(bytes, &mut levels)?;
            match levels.iter().fold(0, |greatest, level| greatest.max(*level)) <= level_max {
                true => Ok(levels),
                false => Err(Failure::Malformed("a level is out of range")),
            }
        };
        let levels = Levels {
            repetitions: decode(repetitions, 1)?,
            definitions: decode(definitions, shape.value_level)?,
        };
        Ok((levels, body.len() - rest.len()))
    }

    /// Fails if an entry continues a list without being an element that follows another one.
    /// `follows_element` is about the entry before the page, and afterwards about its last entry.
    pub(super) fn check_nesting(
        &self,
        shape: &ListShape,
        follows_element: &mut bool,
    ) -> Decoding<()> {
        let is_element = |definition: &u32| *definition >= shape.element_level;
        let Some((first, rest)) = self.definitions.split_first() else { return Ok(()) };
        let starts_validly = self.repetitions[0] == 0 || (*follows_element && is_element(first));
        *follows_element = is_element(rest.last().unwrap_or(first));
        let entries = self.definitions.iter().zip(rest).zip(&self.repetitions[1..]);
        let is_valid = entries.fold(starts_validly, |is_valid, ((before, own), repetition)| {
            is_valid & ((*repetition == 0) | (is_element(before) & is_element(own)))
        });
        is_valid.then_some(()).ok_or(Failure::Malformed("the levels of a list are inconsistent"))
    }
}

impl ColumnReader {
    /// Reads rows of lists. Rows can only be counted by their levels, so no page is skipped.
    pub(super) fn read_lists(
        &mut self,
        source: &mut dyn ByteSource,
        shape: &ListShape,
        rows: Range<usize>,
        selected: Option<&[u32]>,
    ) -> Decoding<Decoded> {
        let mut is_wanted = vec![selected.is_none(); rows.len()];
        selected.into_iter().flatten().for_each(|row| is_wanted[*row as usize] = true);
        // The slot after the last row receives the writes that do not count.
        let (mut starts, mut levels) = (vec![0; rows.len() + 1], vec![0; rows.len() + 1]);
        let (mut list_count, mut element_count, mut parts) = (0_usize, 0_usize, Vec::new());
        while let Some((mut page, first)) = self.next_entries(source)? {
            let page_levels = std::mem::take(&mut page.levels);
            let entries =
                page_levels.repetitions[first..].iter().zip(&page_levels.definitions[first..]);
            let (mut elements, mut kept, mut count) =
                (vec![0; entries.len().min(1 << 15)], 0_usize, 0_usize);
            let (mut started, mut is_done) = (self.started_lists, false);
            for (repetition, definition) in entries.take(elements.len()) {
                let is_start = *repetition == 0;
                is_done = (started == rows.end) & is_start;
                if is_done {
                    break;
                }
                started = started.wrapping_add(usize::from(is_start));
                let is_kept = is_wanted.get(started.wrapping_sub(rows.start + 1)) == Some(&true);
                (starts[list_count], levels[list_count]) =
                    (element_count.wrapping_add(kept), *definition);
                list_count = list_count.wrapping_add(usize::from(is_kept & is_start));
                elements[kept] = count as u32;
                kept =
                    kept.wrapping_add(usize::from(is_kept & (*definition >= shape.element_level)));
                count = count.wrapping_add(1);
            }
            (self.started_lists, page.levels) = (started, page_levels);
            element_count += kept;
            self.collect(page, count, (kept < count).then_some(&elements[..kept]), &mut parts)?;
            if is_done {
                break;
            }
        }
        if self.started_lists < rows.end {
            return Err(Failure::Malformed("a column has fewer rows than its row group"));
        }
        let elements = self.finish_parts(parts)?.to_array_with_codes(|array| array)?;
        if i32::try_from(element_count).is_err() {
            return Err(Failure::Malformed("the lists of a batch have too many elements"));
        }
        starts[list_count] = element_count;
        let offsets =
            OffsetBuffer::new(starts[..=list_count].iter().map(|start| *start as i32).collect());
        let mut validity = BooleanBufferBuilder::new(list_count);
        levels[..list_count]
            .iter()
            .for_each(|level| validity.append(level + 1 >= shape.element_level));
        let nulls = Some(NullBuffer::new(validity.finish())).filter(|nulls| nulls.null_count() > 0);
        Ok(Decoded::Values(Arc::new(ListArray::try_new(
            Arc::clone(&shape.item),
            offsets,
            elements,
            nulls,
        )?)))
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, Field};

    use super::*;

    #[test]
    fn only_an_element_after_an_element_continues_a_list() {
        let item = Arc::new(Field::new("item", DataType::Int32, true));
        let shape = ListShape { item, element_level: 2, value_level: 3 };
        let is_valid = |pages: &[&[(u32, u32)]]| {
            let mut follows_element = false;
            pages.iter().all(|entries| {
                let (repetitions, definitions) = entries.iter().copied().unzip();
                let levels = Levels { repetitions, definitions };
                levels.check_nesting(&shape, &mut follows_element).is_ok()
            })
        };
        assert!(is_valid(&[&[(0, 0), (0, 1), (0, 2), (1, 3)], &[(1, 2), (0, 0)]]));
        assert!(!is_valid(&[&[(1, 3)]]));
        assert!(!is_valid(&[&[(0, 0), (1, 3)]]));
        assert!(!is_valid(&[&[(0, 3), (1, 1)]]));
        assert!(!is_valid(&[&[(0, 3), (0, 1)], &[(1, 3)]]));
    }
}
