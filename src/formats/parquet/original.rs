//! A Parquet file that is being rewritten: its column chunks as they are stored, and the metadata
//! that remains valid when they are copied.
//!
//! The new file names another writer and declares column orders, so readers trust all its bounds.
//! Those that are unsound must not be copied.

use std::sync::Arc;

use bytes::Bytes;
use datafusion::arrow::array::{Array, ArrayRef};
use datafusion::arrow::datatypes::{DataType, FieldRef};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::bloom_filter::Sbbf;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader};
use parquet::file::reader::ChunkReader;

use super::metadata::catch_decoder_errors;
use super::periods::Frequency;
use super::raw_types::{decode_column, decoded_type, map_leaves, without_time_marks};
use super::validate_metadata::check_pages;
use super::{Footer, ParquetLayout, int96, legacy_calendar, variant};
use crate::source_file::{OpenFile, SourceFile};

pub struct Original {
    /// Without the column mapping of a table.
    pub footer: Footer,
    pub file: OpenFile,
    source: Arc<SourceFile>,
    /// The footer with its page index, if every chunk has a readable offset index.
    indexed: Option<ParquetMetaData>,
    memory_bytes: usize,
}

impl Original {
    pub fn open(source: &Arc<SourceFile>, memory_bytes: usize) -> Result<Self> {
        let file = source.open()?;
        let footer = Footer::read(source)?;
        let indexed = catch_decoder_errors(&source.name, || {
            let reader = ParquetMetaDataReader::new_with_metadata(footer.metadata.as_ref().clone());
            let mut reader = reader.with_page_index_policy(PageIndexPolicy::Optional);
            reader.read_page_indexes(&file)?;
            reader.finish()
        });
        let indexed = indexed.ok().filter(|footer| has_offset_index(footer, source));
        Ok(Original { footer, file, source: Arc::clone(source), indexed, memory_bytes })
    }

    pub fn has_page_index(&self) -> bool {
        self.indexed.is_some()
    }

    /// The name of the type in a column for which no values can be written, if any.
    pub fn unsupported_type(&self, column: &str) -> Option<&str> {
        if let Some(name) = self.footer.layout.types.unsupported.get(column) {
            return Some(name.as_str());
        }
        let (_, field) = self.footer.layout.schema.fields().find(column)?;
        if variant::has_variants(field) {
            return Some("VARIANT");
        }
        Frequency::from_mark(field).map(|_| "pandas period")
    }

    /// Fails if a column is in Spark's legacy calendar, and these values would not read back.
    pub fn check_calendar(&self, column: &str, values: &dyn Array) -> Result<()> {
        let layout = &self.footer.layout;
        if let Some((_, field)) = layout.schema.fields().find(column)
            && legacy_calendar::is_used_in(field)
            && layout.types.calendar.changes_any(&values.to_data())
        {
            return Err(ParquetError::NYI(format!(
                "`{column}` is in Spark's legacy calendar, in which old dates cannot be written"
            )));
        }
        Ok(())
    }

    pub fn read_chunk(&self, group: usize, leaf: usize) -> Result<Bytes> {
        let group = self.footer.metadata.row_group(group);
        let (start, len) = group.column(leaf).byte_range();
        let bytes = self.file.get_bytes(start, usize::try_from(len)?)?;
        check_pages(&bytes, group.num_rows() as u64, Some(self.memory_bytes))?;
        Ok(bytes)
    }

    /// The metadata for a copy of a chunk, with offsets from the start of the chunk.
    pub fn describe_chunk(&self, group: usize, leaf: usize) -> Result<ColumnCloseResult> {
        let chunk = self.footer.metadata.row_group(group).column(leaf);
        let sanitized = self.footer.sanitized.row_group(group).column(leaf);
        if !is_within(&self.source, chunk.data_page_offset()) {
            return Err(ParquetError::General("a data page starts outside the file".into()));
        }
        let start = chunk.byte_range().0 as i64;
        let metadata = (chunk.clone().into_builder())
            .set_dictionary_page_offset(chunk.dictionary_page_offset().map(|_| 0))
            .set_data_page_offset(chunk.data_page_offset() - start);
        let statistics = chunk.statistics().zip(sanitized.statistics());
        let is_sound = statistics.is_some_and(|(stored, safe)| {
            safe.min_bytes_opt().is_some() && safe.min_is_exact() == stored.min_is_exact()
        });
        let metadata = match statistics {
            _ if is_sound => metadata,
            // Sanitizing makes up a null count where there is none.
            Some((stored, safe)) if stored.null_count_opt().is_some() => {
                metadata.set_statistics(safe.clone())
            }
            _ => metadata.clear_statistics(),
        };
        let indexed = self.indexed.as_ref();
        let column_index = indexed
            .filter(|_| is_sound || sanitized.column_index_offset().is_some())
            .and_then(|footer| footer.column_index()?.get(group)?.get(leaf).cloned());
        let mut offset_index =
            indexed.and_then(|footer| footer.offset_index()?.get(group)?.get(leaf).cloned());
        for page in offset_index.iter_mut().flat_map(|index| &mut index.page_locations) {
            page.offset -= start;
        }
        let bloom_filter = catch_decoder_errors(&self.source.name, || {
            match chunk.bloom_filter_length().unwrap_or(0) as u64 > self.source.identity.len {
                true => Ok(None),
                false => Sbbf::read_from_column_chunk(chunk, &self.file),
            }
        });
        Ok(ColumnCloseResult {
            bytes_written: chunk.byte_range().1,
            rows_written: self.footer.metadata.row_group(group).num_rows() as u64,
            metadata: metadata.build()?,
            bloom_filter: bloom_filter.ok().flatten(),
            column_index,
            offset_index,
        })
    }

    /// Decodes a top-level column of a row group. Fails if that would drop digits.
    pub fn decode(
        &self,
        group: usize,
        root: usize,
        mut consume: impl FnMut(ArrayRef) -> Result<()>,
    ) -> Result<()> {
        let (ParquetLayout { schema, types, .. }, sanitized) =
            (&self.footer.layout, &self.footer.sanitized);
        let mask = ProjectionMask::roots(sanitized.file_metadata().schema_descr(), [root]);
        let chunks = sanitized.row_group(group).columns().iter().enumerate();
        for (leaf, chunk) in chunks.filter(|(leaf, _)| mask.leaf_included(*leaf)) {
            let pages = self.read_chunk(group, leaf)?;
            if types.truncated_leaves.contains(&leaf) && int96::has_nanoseconds(chunk, &pages) {
                let message = "another type would lose the nanoseconds of its INT96 timestamps";
                return Err(ParquetError::NYI(message.into()));
            }
        }
        let options = ArrowReaderOptions::new().with_schema(Arc::clone(schema));
        let footer = ArrowReaderMetadata::try_new(Arc::clone(sanitized), options)?;
        let reader =
            ParquetRecordBatchReaderBuilder::new_with_metadata(self.source.open()?, footer);
        for batch in reader.with_row_groups(vec![group]).with_projection(mask).build()? {
            let field = &schema.fields()[root];
            let values = decode_column(batch?.column(0), field)?;
            self.check_calendar(field.name(), values.as_ref())?;
            consume(values)?;
        }
        Ok(())
    }
}

/// Whether a footer has an offset index whose pages all start within the file.
fn has_offset_index(footer: &ParquetMetaData, source: &SourceFile) -> bool {
    footer.offset_index().is_some_and(|groups| {
        let mut pages = groups.iter().flatten().flat_map(|index| &index.page_locations);
        pages.all(|page| is_within(source, page.offset))
    })
}

/// A copy of a chunk moves its offsets, which could overflow if they were outside the file.
fn is_within(source: &SourceFile, offset: i64) -> bool {
    u64::try_from(offset).is_ok_and(|offset| offset <= source.identity.len)
}

/// A column as its values are: decoded, without dictionaries, and with strings and bytes as views.
/// A VARIANT keeps its stored leaves.
pub fn value_field(field: &FieldRef) -> FieldRef {
    let field = &variant::unmark(field);
    let decoded = Arc::new(field.as_ref().clone().with_data_type(decoded_type(field)));
    map_leaf_types(&without_time_marks(&decoded), |leaf| {
        let values = if let DataType::Dictionary(_, values) = leaf { &**values } else { leaf };
        match values {
            DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
            DataType::Binary | DataType::LargeBinary => DataType::BinaryView,
            other => other.clone(),
        }
    })
}

/// Replaces the types of the leaves of a column. A dictionary is a leaf.
pub fn map_leaf_types(field: &FieldRef, map: impl Fn(&DataType) -> DataType) -> FieldRef {
    map_leaves(field, &mut |leaf| {
        Arc::new(leaf.as_ref().clone().with_data_type(map(leaf.data_type())))
    })
}
