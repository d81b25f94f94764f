//! The encoder of flat Parquet columns, which works on whole batches. The `parquet` crate's encoder
//! hashes and compares value by value, and remains for other columns and as the reference in tests.
//!
//! ```text
//! batch -> its NULLs -> definition levels -----------------+
//!       -> its values -> dictionary codes, or PLAIN values -+-> page -> compressed -> chunk
//! ```
//!
//! A chunk has codes until its dictionary is full, and PLAIN pages from then on.

pub(crate) mod chunk;
pub(crate) mod hybrid;
mod numbers;
mod statistics;
mod strings;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{Array, ArrayRef, NullBufferBuilder, UInt32Array};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use parquet::basic::{Encoding, Type as PhysicalType};
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::{EnabledStatistics, WriterProperties};
use parquet::schema::types::ColumnDescPtr;
use swath_common::selection::set_indices;
use swath_common::values::dictionary_codes::take_with_codes;

use self::chunk::ChunkBuilder;
use self::numbers::{Numbers, WideDecimals};
use self::statistics::{Bounds, PageStatistics};
use self::strings::Strings;
use crate::partition::buffer::unshared_len_bytes;

/// What depends on the type of a column. The arrays have no NULLs.
trait Values: Send {
    fn append_plain(&mut self, array: &ArrayRef, page: &mut PageValues) -> Result<()>;

    /// Adds the values to the dictionary, and their codes to the page.
    fn append_codes(&mut self, _array: &ArrayRef, _page: &mut PageValues) -> Result<()> {
        Err(ParquetError::General("this type has no dictionary".into()))
    }

    /// The body of the dictionary page, and the number of its values.
    fn dictionary(&self) -> (&[u8], usize) {
        (&[], 0)
    }
}

/// The values of the current page, either as codes or as PLAIN bytes.
#[derive(Default)]
struct PageValues {
    /// How many pages came before.
    number: u32,
    codes: Vec<u32>,
    plain: Vec<u8>,
    bounds: Option<Bounds>,
    string_len_bytes: usize,
}

impl PageValues {
    fn widen(&mut self, bounds: Option<Bounds>) {
        self.bounds = self.bounds.take().into_iter().chain(bounds).reduce(Bounds::union);
    }
}

/// Encodes one column chunk.
pub(super) struct FlatEncoder {
    leaf: ColumnDescPtr,
    /// The type in which `values` takes its arrays.
    data_type: DataType,
    values: Box<dyn Values>,
    properties: Arc<WriterProperties>,
    /// Whether the current page has codes, and whether any page does.
    uses_codes: bool,
    has_dictionary: bool,
    page: PageValues,
    /// Of the rows of the current page.
    nulls: NullBufferBuilder,
    statistics: Vec<PageStatistics>,
    chunk: ChunkBuilder,
}

impl FlatEncoder {
    /// `None` if the column needs the encoder of the `parquet` crate.
    pub(super) fn new(
        data_type: &DataType,
        leaf: &ColumnDescPtr,
        properties: &Arc<WriterProperties>,
    ) -> Option<Self> {
        use DataType::*;
        let path = leaf.path();
        let codec = properties.compression(leaf.path());
        if !ChunkBuilder::supports(codec) || properties.bloom_filter_properties(path).is_some() {
            return None;
        }
        let values: Box<dyn Values> = match (leaf.physical_type(), data_type) {
            (PhysicalType::INT32, Int8 | Int16 | Int32 | UInt8 | UInt16)
            | (PhysicalType::INT32, Date32 | Time32(_) | Decimal128(..)) => {
                Box::<Numbers<i32>>::default()
            }
            (PhysicalType::INT64, Int64 | Timestamp(..) | Time64(_) | Decimal128(..)) => {
                Box::<Numbers<i64>>::default()
            }
            (PhysicalType::FLOAT, Float32) => Box::<Numbers<f32>>::default(),
            (PhysicalType::DOUBLE, Float64) => Box::<Numbers<f64>>::default(),
            (PhysicalType::FIXED_LEN_BYTE_ARRAY, Decimal128(..)) => {
                Box::new(WideDecimals(leaf.type_length() as usize))
            }
            (PhysicalType::BYTE_ARRAY, Utf8 | Utf8View) => Box::<Strings>::default(),
            _ => return None,
        };
        // Version 1 of the format has no dictionaries of values with a fixed length.
        let has_dictionary = properties.dictionary_enabled(path)
            && leaf.physical_type() != PhysicalType::FIXED_LEN_BYTE_ARRAY;
        Some(FlatEncoder {
            leaf: Arc::clone(leaf),
            data_type: if *data_type == Utf8 { Utf8View } else { data_type.clone() },
            values,
            properties: Arc::clone(properties),
            uses_codes: has_dictionary,
            has_dictionary,
            page: PageValues::default(),
            nulls: NullBufferBuilder::new(0),
            statistics: Vec::new(),
            chunk: ChunkBuilder::new(Arc::clone(leaf), codec),
        })
    }

    /// The estimated size of the chunk.
    pub(super) fn len_bytes(&self) -> usize {
        let (dictionary, value_count) = self.values.dictionary();
        let code_bits = self.page.codes.len() * (value_count.max(1).ilog2() as usize + 1);
        self.chunk.len_bytes() + dictionary.len() + self.page.plain.len() + code_bits / 8
    }

    pub(super) fn write(&mut self, array: &ArrayRef) -> Result<()> {
        let array = match array.data_type() {
            same if *same == self.data_type => Arc::clone(array),
            _ => cast(array, &self.data_type)?,
        };
        if self.leaf.max_def_level() == 0 && array.null_count() > 0 {
            let name = self.leaf.name();
            return Err(ParquetError::General(format!("the required column `{name}` has a NULL")));
        }
        let rows_max = self.properties.data_page_row_count_limit();
        let len_max_bytes = self.properties.data_page_size_limit();
        // A slice has no codes, so only an array that exceeds a page is cut.
        let page_count = (unshared_len_bytes(&array) / len_max_bytes).max(1);
        let step = array.len().div_ceil(page_count).clamp(1, rows_max);
        for start in (0..array.len()).step_by(step) {
            let rows = array.slice(start, step.min(array.len() - start));
            if self.nulls.len() + rows.len() > rows_max {
                self.end_page()?;
            }
            self.append(rows)?;
            let is_full =
                self.values.dictionary().0.len() >= self.properties.dictionary_page_size_limit();
            if self.uses_codes && is_full || self.page.plain.len() >= len_max_bytes {
                self.end_page()?;
                self.uses_codes = false;
            }
        }
        Ok(())
    }

    fn append(&mut self, rows: ArrayRef) -> Result<()> {
        let values = match rows.nulls().filter(|nulls| nulls.null_count() > 0) {
            Some(nulls) => {
                self.nulls.append_buffer(nulls);
                take_with_codes(&rows, &UInt32Array::from(set_indices(nulls.inner())), |it| it)?
            }
            None => {
                self.nulls.append_n_non_nulls(rows.len());
                rows
            }
        };
        if self.uses_codes {
            self.values.append_codes(&values, &mut self.page)
        } else {
            self.values.append_plain(&values, &mut self.page)
        }
    }

    fn end_page(&mut self) -> Result<()> {
        let row_count = self.nulls.len();
        if row_count == 0 {
            return Ok(());
        }
        let nulls = self.nulls.finish();
        let page = &mut self.page;
        let mut body = Vec::with_capacity(page.plain.len() + 2 * page.codes.len() + row_count / 4);
        if self.leaf.max_def_level() > 0 {
            hybrid::write_levels(nulls.as_ref(), row_count, &mut body);
        }
        let encoding = if self.uses_codes {
            hybrid::write_codes(&page.codes, self.values.dictionary().1, &mut body);
            Encoding::RLE_DICTIONARY
        } else {
            body.extend_from_slice(&page.plain);
            Encoding::PLAIN
        };
        let string_len_bytes = std::mem::take(&mut page.string_len_bytes) as i64;
        let string_len_bytes = self.data_type.is_string().then_some(string_len_bytes);
        self.chunk.add_data_page(&body, encoding, row_count, string_len_bytes)?;
        let null_count = nulls.map_or(0, |nulls| nulls.null_count());
        self.statistics.push(PageStatistics { bounds: page.bounds.take(), null_count, row_count });
        page.codes.clear();
        page.plain.clear();
        page.number += 1;
        Ok(())
    }

    /// The header and the body of each page, and the metadata of the chunk.
    pub(super) fn close(mut self) -> Result<(Vec<Bytes>, ColumnCloseResult)> {
        self.end_page()?;
        if self.has_dictionary {
            let (body, value_count) = self.values.dictionary();
            self.chunk.add_dictionary_page(body, value_count)?;
        }
        let (pages, mut close) = self.chunk.finish()?;
        if self.properties.statistics_enabled(self.leaf.path()) != EnabledStatistics::None {
            statistics::describe(&self.statistics, &mut close)?;
        }
        Ok((pages, close))
    }
}
