//! The reader of one column chunk: maps selected rows to the values of pages.
//!
//! Rows are read in ascending order. A page without a selected row is never decompressed, and the
//! dictionary is not read until a page needs it. Numbers that are rarely used are taken straight
//! from the dictionary page.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{NullBufferBuilder, new_empty_array};
use datafusion::arrow::buffer::{BooleanBuffer, Buffer, NullBuffer};
use datafusion::arrow::compute::concat;
use parquet::file::metadata::RowGroupMetaData;
use swath_common::cpu::with_best_instructions;

use super::code_set::greatest_code;
use super::convert::convert;
use super::decoded::{Decoded, Dictionary};
use super::hybrid::{HybridDecoder, read_bits};
use super::levels::{Levels, at_least, count_at_least};
use super::null_codes::insert_null_codes;
use super::page::{ByteSource, PageHeader, PageKind, PageReader};
use super::plain::{PlainDecoder, PlainValues, decoder_for};
use super::transcode::{BIT_PACKED, PLAIN, PLAIN_DICTIONARY, RLE, RLE_DICTIONARY, to_plain};
use super::validity::Validity;
use super::{Decoding, Failure, FlatColumn, Storage, TRUNCATED};
use crate::parquet::int96;

/// A dictionary of fixed-width values is decoded if each is expected to be read this many times.
const READS_PER_VALUE_MIN: usize = 2;

/// A decompressed data page. For a list, its rows are the entries of the column.
struct Page {
    levels: Levels,
    /// The rows of the row group that were not consumed yet.
    rows: Range<usize>,
    /// Set if the page may have NULLs.
    validity: Option<Validity>,
    values: PlainValues,
    /// Set if the values are dictionary codes.
    codes: Option<HybridDecoder>,
}

pub(super) struct ColumnReader {
    column: FlatColumn,
    row_count: usize,
    pages: PageReader,
    page: Option<Page>,
    /// The first row of the page whose header is read next.
    next_row: usize,
    dictionary_header: Option<PageHeader>,
    /// The body of the dictionary page, until it is decoded.
    dictionary_page: Option<Buffer>,
    dictionary: Option<Arc<Dictionary>>,
    /// How many rows of the chunk are read if all calls select the same share as the current one.
    expected_reads: usize,
    /// The rows that the current call has collected, as values or as codes.
    plain: Box<dyn PlainDecoder>,
    codes: Vec<u32>,
    nulls: NullBufferBuilder,
    has_codes: Option<bool>,
    /// For a list, the rows whose first entry was consumed.
    started_rows: usize,
    /// The definition level of the last entry of the page that was loaded last.
    last_definition: u8,
    /// The levels that the current call has collected, if the column keeps them.
    levels: Levels,
}

impl ColumnReader {
    pub(super) fn new(column: &FlatColumn, group: &RowGroupMetaData) -> Self {
        ColumnReader {
            column: column.clone(),
            row_count: match column.is_repeated() {
                true => usize::try_from(group.column(column.leaf).num_values()).unwrap_or(0),
                false => group.num_rows() as usize,
            },
            pages: PageReader::new(group.column(column.leaf)),
            page: None,
            next_row: 0,
            dictionary_header: None,
            dictionary_page: None,
            dictionary: None,
            expected_reads: 0,
            plain: decoder_for(column),
            codes: Vec::new(),
            nulls: NullBufferBuilder::new(0),
            has_codes: None,
            started_rows: 0,
            last_definition: 0,
            levels: Levels::default(),
        }
    }

    /// The values and the levels for [`super::ShapeReader::read`].
    pub(super) fn read(
        &mut self,
        source: &mut dyn ByteSource,
        rows: Range<usize>,
        selected: Option<&[u32]>,
    ) -> Decoding<(Decoded, Levels)> {
        let selected_count = selected.map_or(rows.len(), <[u32]>::len);
        self.expected_reads = self.row_count.saturating_mul(selected_count) / rows.len().max(1);
        let values = match self.column.is_repeated() {
            true => self.read_lists(source, rows, selected)?,
            false => self.read_rows(source, rows, selected)?,
        };
        Ok((values, std::mem::take(&mut self.levels)))
    }

    fn read_rows(
        &mut self,
        source: &mut dyn ByteSource,
        rows: Range<usize>,
        mut selected: Option<&[u32]>,
    ) -> Decoding<Decoded> {
        let mut parts = Vec::new();
        let mut next = rows.start;
        loop {
            let first = match selected {
                Some([first, ..]) => rows.start + *first as usize,
                None if next < rows.end => next,
                _ => break,
            };
            let mut page = self.seek(source, first)?;
            self.follow_encoding(&page, &mut parts)?;
            next = page.rows.end.min(rows.end);
            match &mut selected {
                None => self.consume(&mut page, next - first, None)?,
                Some(rest) => {
                    let count = rest.partition_point(|row| rows.start + (*row as usize) < next);
                    let (page_rows, base) = (&rest[..count], rest[0]);
                    let page_rows: Vec<u32> =
                        page_rows.iter().map(|row| row.wrapping_sub(base)).collect();
                    self.consume(&mut page, page_rows[count - 1] as usize + 1, Some(&page_rows))?;
                    *rest = &rest[count..];
                }
            }
            self.page = Some(page);
        }
        self.finish_parts(parts)
    }

    /// Reads the elements in rows of lists. Only their levels count the rows, so no page is
    /// skipped.
    fn read_lists(
        &mut self,
        source: &mut dyn ByteSource,
        rows: Range<usize>,
        selected: Option<&[u32]>,
    ) -> Decoding<Decoded> {
        while let Some((mut page, entries)) = self.next_entries(source, rows.start)? {
            let definitions = &page.levels.definitions[entries];
            let count = count_at_least(definitions, self.column.nesting.defined);
            self.skip_values(&mut page, count)?;
            self.page = Some(page);
        }
        // It starts with the row before the range.
        let is_wanted = selected.map(|selected| {
            let mut is_wanted = vec![false; rows.len() + 1];
            selected.iter().for_each(|row| is_wanted[*row as usize + 1] = true);
            is_wanted
        });
        let (mut parts, mut started) = (Vec::new(), 0);
        while let Some((mut page, entries)) = self.next_entries(source, rows.end)? {
            self.follow_encoding(&page, &mut parts)?;
            let (mut levels, leaf) = (page.levels.slice(entries), &self.column.nesting);
            let count = count_at_least(&levels.definitions, leaf.defined);
            let values = is_wanted.as_ref().map(|it| levels.retain_rows(leaf, &it[started..]));
            match levels.nulls(leaf) {
                Some(nulls) => self.nulls.append_buffer(&nulls),
                None => self.nulls.append_n_non_nulls(values.as_ref().map_or(count, Vec::len)),
            }
            self.read_values(&mut page, count, values.as_deref())?;
            if self.column.keeps_levels {
                self.levels.repetitions.extend(levels.repetitions);
                self.levels.definitions.extend(levels.definitions);
            }
            (self.page, started) = (Some(page), self.started_rows - rows.start);
        }
        self.finish_parts(parts)
    }

    /// Consumes the entries of one page that come before the row `end_row`, and returns their
    /// indices in it; `None` if there are no more.
    fn next_entries(
        &mut self,
        source: &mut dyn ByteSource,
        end_row: usize,
    ) -> Decoding<Option<(Page, Range<usize>)>> {
        let next = self.page.as_ref().map_or(0, |page| page.rows.start);
        if next == self.row_count {
            return match self.started_rows < end_row {
                true => Err(Failure::Malformed("a column has fewer rows than its row group")),
                false => Ok(None),
            };
        }
        let mut page = self.seek(source, next)?;
        let first = page.levels.definitions.len() - page.rows.len();
        let (end, row_count) = page.levels.find_rows(first, end_row - self.started_rows);
        if end == first {
            self.page = Some(page);
            return Ok(None);
        }
        self.started_rows += row_count;
        page.rows.start += end - first;
        Ok(Some((page, first..end)))
    }

    /// A writer switches from codes to values when its dictionary is full; the rows up to such a
    /// switch become one of the `parts`.
    fn follow_encoding(&mut self, page: &Page, parts: &mut Vec<Decoded>) -> Decoding<()> {
        if self.has_codes.replace(page.codes.is_some()) == Some(page.codes.is_none()) {
            parts.push(self.finish(page.codes.is_none())?);
        }
        Ok(())
    }

    /// All rows that the current call has collected.
    fn finish_parts(&mut self, mut parts: Vec<Decoded>) -> Decoding<Decoded> {
        let Some(has_codes) = self.has_codes.take() else {
            return Ok(Decoded::Values(new_empty_array(&self.column.data_type)));
        };
        let last = self.finish(has_codes)?;
        if parts.is_empty() {
            return Ok(last);
        }
        parts.push(last);
        let arrays = parts.iter().map(Decoded::to_array).collect::<Result<Vec<_>, _>>()?;
        Ok(Decoded::Values(concat(&arrays.iter().map(AsRef::as_ref).collect::<Vec<_>>())?))
    }

    /// The page that has a row, with the rows before it consumed.
    fn seek(&mut self, source: &mut dyn ByteSource, row: usize) -> Decoding<Page> {
        let mut page = match self.page.take() {
            Some(page) if row < page.rows.end => page,
            // Its memory is still in the processor's cache, unless an array points into it.
            used => {
                let body = used.and_then(|page| page.values.bytes.into_vec().ok());
                self.load_page(source, row, body.unwrap_or_default())?
            }
        };
        let count = page.count_values(&(page.rows.start..row));
        self.skip_values(&mut page, count)?;
        page.rows.start = row;
        Ok(page)
    }

    fn skip_values(&mut self, page: &mut Page, count: usize) -> Decoding<()> {
        match &mut page.codes {
            _ if count == 0 => Ok(()),
            Some(codes) => codes.skip(&page.values.bytes, count),
            None => self.plain.read(&mut page.values, count, Some(&[])),
        }
    }

    fn load_page(
        &mut self,
        source: &mut dyn ByteSource,
        row: usize,
        mut body: Vec<u8>,
    ) -> Decoding<Page> {
        let header = loop {
            let header = self.pages.next_header(source)?;
            match header.kind {
                PageKind::Other => {}
                PageKind::Dictionary if self.dictionary_header.is_some() => {
                    return Err(Failure::Malformed("a column has more than one dictionary"));
                }
                PageKind::Dictionary => self.dictionary_header = Some(header),
                PageKind::Data | PageKind::DataV2 => {
                    self.next_row += header.value_count;
                    if self.column.is_nested && row < self.next_row {
                        source.check_page_size(header.value_count as u64 * 8)?;
                    }
                    if self.next_row > self.row_count {
                        return Err(Failure::Malformed(
                            "a column has more rows than its row group",
                        ));
                    }
                    if row < self.next_row {
                        break header;
                    }
                }
            }
        };
        let has_codes = matches!(header.encoding, PLAIN_DICTIONARY | RLE_DICTIONARY);
        if has_codes && self.dictionary.is_none() && self.dictionary_page.is_none() {
            self.dictionary_page = Some(self.read_dictionary_page(source)?);
        }
        let rows = self.next_row - header.value_count..self.next_row;
        let raw = self.pages.read_body(source, &header, &mut body)?;
        let (mut levels, leaf) = (Levels::default(), &self.column.nesting);
        let (validity, start) = match header.kind {
            _ if leaf.defined == 0 => (None, 0),
            _ if self.column.is_nested => {
                let len;
                (levels, len) = Levels::read(leaf, &header, raw, &body)?;
                levels.check_nesting(leaf, &mut self.last_definition)?;
                let valid = at_least(&levels.definitions, leaf.defined);
                (Some(valid).filter(|valid| valid.count_set_bits() < rows.len()), len)
            }
            PageKind::DataV2 => (read_bits(&raw[header.level_lens[0]..], rows.len())?, 0),
            _ => read_leading_levels(&header, &body)?,
        };
        let validity = validity.map(|bits| Validity::new(&bits, rows.start));
        let count = validity.as_ref().map_or(rows.len(), |it| it.count_values(&rows));
        let (mut position, mut codes) = (start, None);
        if has_codes {
            // A page of NULLs may have no bytes at all.
            codes = Some(HybridDecoder::new(body.get(start).copied().unwrap_or(0), start + 1)?);
        } else if header.encoding != PLAIN {
            body = to_plain(header.encoding, self.column.storage, &body[start..], count, source)?;
            position = 0;
        } else if self.column.storage == Storage::Bits {
            position *= 8;
        } else {
            self.check_values(source, &body[start..], count);
        }
        let values = PlainValues { bytes: Buffer::from_vec(body), position };
        Ok(Page { levels, validity, rows, values, codes })
    }

    /// Shows the source the `count` PLAIN values of a page, if they may need a note.
    fn check_values(&self, source: &dyn ByteSource, bytes: &[u8], count: usize) {
        if let Storage::Int96(_) = self.column.storage {
            let len = bytes.len().min(count.saturating_mul(int96::VALUE_LEN_BYTES));
            source.check_int96(self.column.leaf, &bytes[..len]);
        }
    }

    fn read_dictionary_page(&mut self, source: &mut dyn ByteSource) -> Decoding<Buffer> {
        let header = self.dictionary_header.as_ref();
        let header = header
            .filter(|header| matches!(header.encoding, PLAIN | PLAIN_DICTIONARY))
            .ok_or(Failure::Malformed("a page refers to a dictionary that is missing"))?;
        let (mut body, count) = (Vec::new(), header.value_count);
        self.pages.read_body(source, header, &mut body)?;
        self.check_values(source, &body, count);
        Ok(Buffer::from_vec(body))
    }

    fn dictionary_len(&self) -> usize {
        self.dictionary_header.as_ref().map_or(0, |header| header.value_count)
    }

    /// The dictionary, unless the expected values are cheaper to take from its page.
    fn dictionary_if_due(&mut self) -> Decoding<Option<Arc<Dictionary>>> {
        let len = self.dictionary_len();
        let is_due = self.column.storage == Storage::ByteArray
            || self.expected_reads / READS_PER_VALUE_MIN >= len;
        if let Some(bytes) = self.dictionary_page.take_if(|_| is_due) {
            self.dictionary = Some(Arc::new(Dictionary::decode(&self.column, bytes, len)?));
        }
        Ok(self.dictionary.clone())
    }

    /// Consumes `count` rows of a page, and collects the selected ones.
    fn consume(&mut self, page: &mut Page, count: usize, selected: Option<&[u32]>) -> Decoding<()> {
        let selected = selected.filter(|rows| rows.len() < count);
        if self.column.keeps_levels && self.column.nesting.defined > 0 {
            let (all, kept) = (&page.levels.definitions, &mut self.levels.definitions);
            let consumed = &all[all.len() - page.rows.len()..][..count];
            match selected {
                Some(rows) => kept.extend(rows.iter().map(|row| consumed[*row as usize])),
                None => kept.extend_from_slice(consumed),
            }
        }
        let rows = page.rows.start..page.rows.start + count;
        page.rows.start = rows.end;
        let mut selected_values = None;
        let value_count = page.count_values(&rows);
        match (page.validity.as_ref().filter(|_| value_count < count), selected) {
            (None, _) => self.nulls.append_n_non_nulls(selected.map_or(count, <[u32]>::len)),
            (Some(validity), None) => {
                self.nulls.append_buffer(&NullBuffer::new(validity.slice(&rows)));
            }
            (Some(validity), Some(offsets)) => {
                let (nulls, values) = validity.select(rows.start, offsets);
                self.nulls.append_buffer(&nulls);
                selected_values = Some(values);
            }
        }
        self.read_values(page, value_count, selected_values.as_deref().or(selected))
    }

    /// Consumes `count` values of a page, and collects the selected ones.
    fn read_values(
        &mut self,
        page: &mut Page,
        count: usize,
        selected: Option<&[u32]>,
    ) -> Decoding<()> {
        let selected = selected.filter(|values| values.len() < count);
        let Some(decoder) = &mut page.codes else {
            return self.plain.read(&mut page.values, count, selected);
        };
        let (bytes, known) = (page.values.bytes.as_slice(), self.codes.len());
        match selected {
            None => {
                // Unlike `resize`, this is inlined and becomes a `memset`.
                self.codes.extend((0..count).map(|_| 0_u32));
                decoder.read(bytes, &mut self.codes[known..])
            }
            Some(selected) => decoder.read_selected(bytes, count, selected, &mut self.codes),
        }
    }

    /// The rows that were collected.
    fn finish(&mut self, has_codes: bool) -> Decoding<Decoded> {
        let nulls = self.nulls.finish().filter(|nulls| nulls.null_count() > 0);
        if has_codes {
            let (codes, len) = (std::mem::take(&mut self.codes), self.dictionary_len());
            let greatest = with_best_instructions(
                #[inline(always)]
                || greatest_code(&codes),
            );
            if greatest as usize >= len && !codes.is_empty() {
                return Err(Failure::Malformed("a dictionary code is out of range"));
            }
            if let Some(dictionary) = self.dictionary_if_due()? {
                let codes = insert_null_codes(codes, nulls.as_ref(), len as u32).into();
                return Ok(Decoded::Codes { dictionary, codes, may_have_nulls: nulls.is_some() });
            }
            let bytes = self.dictionary_page.clone().expect("it is read before a page of codes");
            self.plain.read(&mut PlainValues { bytes, position: 0 }, len, Some(&codes))?;
        }
        let values = self.plain.finish(&self.column.value_type, nulls)?;
        Ok(Decoded::Values(convert(values, &self.column.data_type)?))
    }
}

impl Page {
    /// How many of some rows are not NULL.
    fn count_values(&self, rows: &Range<usize>) -> usize {
        self.validity.as_ref().map_or(rows.len(), |validity| validity.count_values(rows))
    }
}

/// The definition levels at the start of a version 1 page, and their length in bytes.
fn read_leading_levels(
    header: &PageHeader,
    body: &[u8],
) -> Decoding<(Option<BooleanBuffer>, usize)> {
    let count = header.value_count;
    match header.level_encodings[1] {
        RLE => {
            let (len, rest) = body.split_first_chunk().ok_or(TRUNCATED)?;
            let levels = rest.get(..u32::from_le_bytes(*len) as usize).ok_or(TRUNCATED)?;
            Ok((read_bits(levels, count)?, 4 + levels.len()))
        }
        BIT_PACKED => {
            let levels = body.get(..count.div_ceil(8)).ok_or(TRUNCATED)?;
            // This deprecated encoding starts with the highest bit of each byte.
            let bits = levels.iter().map(|byte| byte.reverse_bits()).collect();
            Ok((Some(BooleanBuffer::new(bits, 0, count)), levels.len()))
        }
        _ => Err(Failure::Malformed("a page has an unsupported level encoding")),
    }
}
