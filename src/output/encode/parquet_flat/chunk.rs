//! The pages of a column chunk of a flat column, and their metadata.

use std::cell::RefCell;

use bytes::Bytes;
use parquet::basic::{Compression, Encoding, PageType};
use parquet::column::page::{CompressedPage, Page, PageWriter};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, OffsetIndexBuilder, PageEncodingStats};
use parquet::schema::types::ColumnDescPtr;

use crate::encode::parquet_concat::PageCollector;

/// Collects pages in the form that [`crate::encode::parquet::with_checksums`] takes.
pub(crate) struct ChunkBuilder {
    leaf: ColumnDescPtr,
    codec: Compression,
    pages: Vec<Bytes>,
    page_counts: Vec<PageEncodingStats>,
    offsets: OffsetIndexBuilder,
    row_count: usize,
    string_len_bytes: Option<i64>,
    len_bytes: usize,
    uncompressed_len_bytes: usize,
}

impl ChunkBuilder {
    pub(crate) fn supports(codec: Compression) -> bool {
        matches!(codec, Compression::UNCOMPRESSED | Compression::SNAPPY | Compression::ZSTD(_))
    }

    /// It must [support](Self::supports) the codec.
    pub(crate) fn new(leaf: ColumnDescPtr, codec: Compression) -> Self {
        ChunkBuilder {
            leaf,
            codec,
            pages: Vec::new(),
            page_counts: Vec::new(),
            offsets: OffsetIndexBuilder::new(),
            row_count: 0,
            string_len_bytes: None,
            len_bytes: 0,
            uncompressed_len_bytes: 0,
        }
    }

    pub(super) fn len_bytes(&self) -> usize {
        self.len_bytes
    }

    /// `string_len_bytes` is the total length of the values, if they are strings.
    pub(crate) fn add_data_page(
        &mut self,
        body: &[u8],
        encoding: Encoding,
        row_count: usize,
        string_len_bytes: Option<i64>,
    ) -> Result<()> {
        let page = Page::DataPage {
            buf: compress(self.codec, body)?,
            num_values: row_count as u32,
            encoding,
            def_level_encoding: Encoding::RLE,
            rep_level_encoding: Encoding::RLE,
            statistics: None,
        };
        self.row_count += row_count;
        self.offsets.append_row_count(row_count as i64);
        // `with_checksums` sets the positions.
        self.offsets.append_offset_and_size(0, 0);
        self.offsets.append_unencoded_byte_array_data_bytes(string_len_bytes);
        self.string_len_bytes =
            string_len_bytes.map(|len| len + self.string_len_bytes.unwrap_or(0));
        self.add_page(CompressedPage::new(page, body.len()))
    }

    pub(super) fn add_dictionary_page(&mut self, body: &[u8], value_count: usize) -> Result<()> {
        let page = Page::DictionaryPage {
            buf: compress(self.codec, body)?,
            num_values: value_count as u32,
            encoding: Encoding::PLAIN,
            is_sorted: false,
        };
        self.add_page(CompressedPage::new(page, body.len()))
    }

    pub(crate) fn add_page(&mut self, page: CompressedPage) -> Result<()> {
        let page_type = page.page_type();
        let encoding = page.encoding();
        let is_alike =
            |it: &&mut PageEncodingStats| it.page_type == page_type && it.encoding == encoding;
        match self.page_counts.iter_mut().find(is_alike) {
            Some(alike) => alike.count += 1,
            None => self.page_counts.push(PageEncodingStats { page_type, encoding, count: 1 }),
        }
        let written = PageCollector(&mut self.pages).write_page(page)?;
        self.len_bytes += written.compressed_size;
        self.uncompressed_len_bytes += written.uncompressed_size;
        Ok(())
    }

    /// The pages, and their metadata without statistics.
    pub(crate) fn finish(mut self) -> Result<(Vec<Bytes>, ColumnCloseResult)> {
        self.page_counts.sort_by_key(|pages| pages.page_type != PageType::DICTIONARY_PAGE);
        let encodings = self.page_counts.iter().map(|pages| pages.encoding).chain([Encoding::RLE]);
        let metadata = ColumnChunkMetaData::builder(self.leaf)
            .set_compression(self.codec)
            .set_encodings(encodings.collect())
            .set_page_encoding_stats(self.page_counts)
            .set_num_values(self.row_count as i64)
            .set_total_uncompressed_size(self.uncompressed_len_bytes as i64)
            .set_unencoded_byte_array_data_bytes(self.string_len_bytes);
        let close = ColumnCloseResult {
            bytes_written: self.len_bytes as u64,
            rows_written: self.row_count as u64,
            metadata: metadata.build()?,
            bloom_filter: None,
            column_index: None,
            offset_index: Some(self.offsets.build()),
        };
        Ok((self.pages, close))
    }
}

fn compress(codec: Compression, body: &[u8]) -> Result<Bytes> {
    thread_local! {
        // Its tables take megabytes, so the columns share them.
        static ZSTD: RefCell<zstd::bulk::Compressor<'static>> = RefCell::default();
    }
    let compressed = match codec {
        Compression::SNAPPY => snap::raw::Encoder::new().compress_vec(body)?,
        Compression::ZSTD(level) => ZSTD.with_borrow_mut(|zstd| {
            zstd.set_compression_level(level.compression_level())?;
            zstd.compress(body)
        })?,
        _ => body.to_vec(),
    };
    Ok(compressed.into())
}
