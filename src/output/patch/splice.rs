//! Splicing: encodes a column chunk from runs of old and new values, in their physical type.
//!
//! The dictionary, statistics and Bloom filter are rebuilt, so no removed value survives.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parquet::basic::Type as PhysicalType;
use parquet::column::reader::ColumnReaderImpl;
use parquet::column::writer::{ColumnCloseResult, ColumnWriterImpl};
use parquet::data_type::{self as physical, AsBytes, DataType, Int96};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::properties::WriterPropertiesPtr;
use parquet::schema::types::{ColumnDescPtr, ColumnDescriptor};

use super::recode::recode;
use super::shred::Shredded;
use crate::encode::parquet::{Chunk, with_checksums};
use crate::encode::parquet_concat::{PageCollector, open_chunk};

/// How many rows are decoded at a time.
pub(super) const BATCH_ROWS: usize = 2048;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Keep,
    Delete,
    Assign,
}

pub(super) enum OldValues<'a> {
    Stored(&'a ColumnChunkMetaData, Bytes),
    Converted(Shredded),
}

pub(super) struct Splice<'a> {
    pub(super) leaf: &'a ColumnDescPtr,
    pub(super) old: OldValues<'a>,
    pub(super) new: Shredded,
    /// Actions and their row counts.
    pub(super) runs: &'a [(Action, usize)],
    pub(super) properties: WriterPropertiesPtr,
    /// Whether the stored chunk can be copied if no value changes.
    pub(super) may_copy: bool,
}

impl Splice<'_> {
    /// The new chunk; `None` if the stored one is to be copied.
    pub(super) fn encode(self) -> Result<Option<(Chunk, ColumnCloseResult)>> {
        fn first<const N: usize>(bytes: &[u8]) -> [u8; N] {
            *bytes.first_chunk().expect("shredding checks the length")
        }
        match self.leaf.physical_type() {
            PhysicalType::BOOLEAN => self.run::<physical::BoolType>(|raw| raw[0] != 0),
            PhysicalType::INT32 => {
                self.run::<physical::Int32Type>(|raw| i32::from_le_bytes(first(raw)))
            }
            PhysicalType::INT64 => {
                self.run::<physical::Int64Type>(|raw| i64::from_le_bytes(first(raw)))
            }
            PhysicalType::FLOAT => {
                self.run::<physical::FloatType>(|raw| f32::from_le_bytes(first(raw)))
            }
            PhysicalType::DOUBLE => {
                self.run::<physical::DoubleType>(|raw| f64::from_le_bytes(first(raw)))
            }
            PhysicalType::INT96 => self.run::<physical::Int96Type>(|raw| {
                Int96::from(
                    [0, 4, 8].map(|at: usize| u32::from_le_bytes(first(&raw[at..]))).to_vec(),
                )
            }),
            PhysicalType::BYTE_ARRAY => {
                self.run::<physical::ByteArrayType>(|raw| raw.to_vec().into())
            }
            PhysicalType::FIXED_LEN_BYTE_ARRAY => {
                self.run::<physical::FixedLenByteArrayType>(|raw| raw.to_vec().into())
            }
        }
    }

    fn run<T: DataType>(
        mut self,
        parse: fn(&[u8]) -> T::T,
    ) -> Result<Option<(Chunk, ColumnCloseResult)>> {
        // If the chunk is damaged, decoding all of it reports that.
        if self.may_copy && self.is_unchanged::<T>().unwrap_or(false) {
            return Ok(None);
        }
        if let Some(recoded) = recode::<T>(&self, parse)? {
            return Ok(Some(recoded));
        }
        self.new.rows.next = (0, 0);
        let mut reader = self.open::<T>()?;
        let mut unread_count = self.row_count();
        let mut pages = Vec::new();
        let sink = Box::new(PageCollector(&mut pages));
        let mut writer = ColumnWriterImpl::<T>::new(Arc::clone(self.leaf), self.properties, sink);
        let (mut old, mut out) = (Rows::<T::T>::new(self.leaf), Rows::<T::T>::new(self.leaf));
        let mut buffered_count = 0;
        for &(action, mut remaining_count) in self.runs {
            while remaining_count > 0 {
                if buffered_count == 0 {
                    buffered_count = unread_count.min(BATCH_ROWS);
                    unread_count -= buffered_count;
                    old.clear();
                    if let Some(reader) = &mut reader {
                        read_rows(reader, buffered_count, &mut old)?;
                    }
                    match &mut self.old {
                        OldValues::Stored(chunk, _) => old.adapt_levels(chunk.column_descr()),
                        OldValues::Converted(all) => {
                            all.parse_into(buffered_count, &mut old, parse)
                        }
                    }
                }
                let count = remaining_count.min(buffered_count);
                if action == Action::Keep {
                    old.move_into(count, &mut out, std::mem::take);
                } else {
                    old.advance(count);
                }
                if action == Action::Assign {
                    self.new.parse_into(count, &mut out, parse);
                }
                remaining_count -= count;
                buffered_count -= count;
                if buffered_count == 0 && out.row_count() > 0 {
                    let definitions = (out.definition_max > 0).then_some(&out.definitions[..]);
                    let repetitions = out.is_repeated.then_some(&out.repetitions[..]);
                    writer.write_batch(&out.values, definitions, repetitions)?;
                    out.clear();
                }
            }
        }
        if let Some(reader) = &mut reader
            && reader.skip_records(1)? > 0
        {
            return Err(wrong_row_count());
        }
        let close = writer.close()?;
        with_checksums(pages, close).map(Some)
    }

    pub(super) fn row_count(&self) -> usize {
        self.runs.iter().map(|(_, count)| count).sum()
    }

    fn open<T: DataType>(&self) -> Result<Option<ColumnReaderImpl<T>>> {
        match &self.old {
            OldValues::Stored(chunk, bytes) => open_chunk(chunk, bytes, self.row_count()).map(Some),
            OldValues::Converted(all) if all.rows.row_count() == self.row_count() => Ok(None),
            OldValues::Converted(_) => Err(wrong_row_count()),
        }
    }

    /// Whether all assigned rows have their new values already, bit for bit.
    fn is_unchanged<T: DataType>(&mut self) -> Result<bool> {
        let Some(last) = self.runs.iter().rposition(|run| run.0 != Action::Keep) else {
            return Ok(true);
        };
        let Some(mut reader) = self.open::<T>()? else { return Ok(false) };
        let (mut old, mut new) = (Rows::<T::T>::new(self.leaf), Rows::<&[u8]>::new(self.leaf));
        let bytes = self.new.bytes.as_slice();
        for &(action, count) in &self.runs[..=last] {
            if action == Action::Keep {
                if reader.skip_records(count)? != count {
                    return Ok(false);
                }
                continue;
            }
            for start in (0..count).step_by(BATCH_ROWS) {
                let count = BATCH_ROWS.min(count - start);
                read_rows(&mut reader, count, &mut old)?;
                self.new.rows.move_into(count, &mut new, |value| &bytes[value.clone()]);
                if old.definitions != new.definitions
                    || old.repetitions != new.repetitions
                    || old.values.iter().map(AsBytes::as_bytes).ne(new.values.iter().copied())
                {
                    return Ok(false);
                }
                old.clear();
                new.clear();
            }
        }
        Ok(true)
    }
}

/// Decodes exactly `count` rows into an empty buffer.
fn read_rows<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    count: usize,
    rows: &mut Rows<T::T>,
) -> Result<()> {
    let (definitions, repetitions) = (Some(&mut rows.definitions), Some(&mut rows.repetitions));
    reader.read_records(count, definitions, repetitions, &mut rows.values)?;
    let is_whole =
        rows.row_count() == count && rows.repetitions.first().is_none_or(|level| *level == 0);
    if is_whole { Ok(()) } else { Err(wrong_row_count()) }
}

fn wrong_row_count() -> ParquetError {
    ParquetError::General("its row count differs from that of its row group".into())
}

impl Shredded {
    fn parse_into<V>(&mut self, count: usize, out: &mut Rows<V>, parse: fn(&[u8]) -> V) {
        self.rows.move_into(count, out, |value| parse(&self.bytes[value.clone()]));
    }
}

/// Whole rows of a leaf column, with a cursor. Levels that can only be 0 are omitted.
pub(super) struct Rows<V> {
    pub(super) definitions: Vec<i16>,
    pub(super) repetitions: Vec<i16>,
    /// Without NULLs.
    pub(super) values: Vec<V>,
    definition_max: i16,
    is_repeated: bool,
    /// The index of the next level and of the next value.
    next: (usize, usize),
}

impl<V> Rows<V> {
    pub(super) fn new(leaf: &ColumnDescriptor) -> Self {
        Rows {
            definitions: Vec::new(),
            repetitions: Vec::new(),
            values: Vec::new(),
            definition_max: leaf.max_def_level(),
            is_repeated: leaf.max_rep_level() > 0,
            next: (0, 0),
        }
    }

    fn clear(&mut self) {
        self.definitions.clear();
        self.repetitions.clear();
        self.values.clear();
        self.next = (0, 0);
    }

    fn level_count(&self) -> usize {
        self.definitions.len().max(self.values.len())
    }

    fn row_count(&self) -> usize {
        self.level_count() - self.repetitions.iter().filter(|level| **level > 0).count()
    }

    /// Raises the levels that were read from a required column that has become optional.
    fn adapt_levels(&mut self, stored: &ColumnDescriptor) {
        if stored.max_def_level() < self.definition_max {
            self.definitions.resize(self.level_count(), 0);
            self.definitions.iter_mut().for_each(|level| *level += 1);
        }
    }

    /// Moves the cursor past some rows, and returns the ranges of their levels and values.
    fn advance(&mut self, count: usize) -> (Range<usize>, Range<usize>) {
        let ((level, value), len) = (self.next, self.level_count());
        let end = match self.is_repeated {
            true => {
                (level..len).filter(|idx| self.repetitions[*idx] == 0).nth(count).unwrap_or(len)
            }
            false => level + count,
        };
        let is_value = |level: &&i16| **level == self.definition_max;
        let value_count = match self.values.len() == len {
            true => end - level,
            false => self.definitions[level..end].iter().filter(is_value).count(),
        };
        self.next = (end, value + value_count);
        (level..end, value..value + value_count)
    }

    fn move_into<W>(&mut self, count: usize, out: &mut Rows<W>, map: impl FnMut(&mut V) -> W) {
        let (levels, values) = self.advance(count);
        out.definitions.extend_from_slice(self.definitions.get(levels.clone()).unwrap_or_default());
        out.repetitions.extend_from_slice(self.repetitions.get(levels).unwrap_or_default());
        out.values.extend(self.values[values].iter_mut().map(map));
    }
}
