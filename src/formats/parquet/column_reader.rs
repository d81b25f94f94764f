//! A blocking read of some columns of a file, outside a plan. Table formats use it to find their
//! deleted rows, and datasets to check values whose type is in doubt.

use std::sync::Arc;

use bytes::{Buf, Bytes};
use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::datatypes::Field;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{
    ArrowReaderMetadata, ArrowReaderOptions, ParquetRecordBatchReaderBuilder,
};
use parquet::errors::{ParquetError, Result as ParquetResult};
use parquet::file::reader::{ChunkReader, Length};
use swath_common::error::{Place, Result};

use super::ParquetLayout;
use super::metadata::catch_decoder_errors;
use super::raw_types::decode_column;
use super::validate_metadata::check_pages;
use crate::convert::convert_column;
use crate::source_file::SourceFile;

const BATCH_ROWS: usize = 8192;

/// Column chunks in memory, with their offsets in the file.
struct Chunks(Vec<(u64, Bytes)>);

impl Chunks {
    fn bytes_from(&self, offset: u64) -> ParquetResult<Bytes> {
        let rest = self.0.iter().find_map(|(start, bytes)| {
            let at = usize::try_from(offset.checked_sub(*start)?).ok()?;
            (at < bytes.len()).then(|| bytes.slice(at..))
        });
        rest.ok_or_else(|| ParquetError::EOF("a page is outside its column chunk".into()))
    }
}

impl Length for Chunks {
    fn len(&self) -> u64 {
        self.0.iter().map(|(start, bytes)| start + bytes.len() as u64).max().unwrap_or(0)
    }
}

impl ChunkReader for Chunks {
    type T = bytes::buf::Reader<Bytes>;

    fn get_read(&self, start: u64) -> ParquetResult<Self::T> {
        Ok(self.bytes_from(start)?.reader())
    }

    fn get_bytes(&self, start: u64, len: usize) -> ParquetResult<Bytes> {
        let mut bytes = if len == 0 { Bytes::new() } else { self.bytes_from(start)? };
        bytes.truncate(len);
        Ok(bytes)
    }
}

impl ParquetLayout {
    /// Passes all stored rows to `consume` in order: the row count of a batch, and its values of
    /// each of `columns` that the file has.
    pub fn read_columns(
        &self,
        source: &Arc<SourceFile>,
        columns: &[Field],
        mut consume: impl FnMut(usize, Vec<Option<ArrayRef>>) -> Result<()>,
    ) -> Result<()> {
        let (name, file) = (source.name.as_str(), source.open()?);
        let sanitized = Arc::clone(&self.footer(source)?.sanitized);
        let stored = Vec::from_iter(columns.iter().map(|it| self.schema.fields().find(it.name())));
        let roots = stored.iter().flatten().map(|(root, _)| *root);
        let mask = ProjectionMask::roots(sanitized.file_metadata().schema_descr(), roots);
        let footer = catch_decoder_errors(name, || {
            let options = ArrowReaderOptions::new().with_schema(Arc::clone(&self.schema));
            ArrowReaderMetadata::try_new(Arc::clone(&sanitized), options)
        })?;
        for (idx, group) in sanitized.row_groups().iter().enumerate() {
            let (mut chunks, row_count) = (Vec::new(), group.num_rows().unsigned_abs());
            for (_, chunk) in
                group.columns().iter().enumerate().filter(|it| mask.leaf_included(it.0))
            {
                let (start, len) = chunk.byte_range();
                let mut bytes = vec![0; len as usize];
                file.read_exact_at(&mut bytes, start)?;
                check_pages(&bytes, row_count, None).map_err(|it| it.at(Place::file(name)))?;
                chunks.push((start, bytes.into()));
            }
            let builder =
                ParquetRecordBatchReaderBuilder::new_with_metadata(Chunks(chunks), footer.clone());
            let builder = builder.with_projection(mask.clone()).with_batch_size(BATCH_ROWS);
            let mut batches =
                catch_decoder_errors(name, || builder.with_row_groups(vec![idx]).build())?;
            let mut remaining = row_count;
            let mut next_batch = || {
                let wrong_count = || ParquetError::General("a column has a wrong row count".into());
                let Some(batch) = batches.next().transpose()? else {
                    return if remaining == 0 { Ok(None) } else { Err(wrong_count()) };
                };
                remaining =
                    remaining.checked_sub(batch.num_rows() as u64).ok_or_else(wrong_count)?;
                let convert = |(column, stored): (&Field, &Option<(usize, _)>)| {
                    let found = batch.column_by_name(column.name()).zip(*stored);
                    let decoded = found.map(|(values, (_, field))| decode_column(values, field));
                    decoded.map(|values| convert_column(&values?, column.data_type())).transpose()
                };
                let arrays = columns.iter().zip(&stored).map(convert).collect::<Result<_, _>>()?;
                Ok(Some((batch.num_rows(), arrays)))
            };
            while let Some((len, arrays)) = catch_decoder_errors(name, &mut next_batch)? {
                consume(len, arrays)?;
            }
        }
        file.verify()
    }

    /// Whether any column has a field ID.
    pub fn has_field_ids(&self) -> bool {
        let columns = self.file_metadata().schema().get_fields();
        columns.iter().any(|column| column.get_basic_info().has_id())
    }

    /// Whether there is a leaf column at a path of names.
    pub fn has_leaf(&self, path: &[String]) -> bool {
        let leaves = self.file_metadata().schema_descr().columns();
        leaves.iter().any(|leaf| leaf.path().parts() == path)
    }
}
