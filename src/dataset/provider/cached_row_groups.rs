//! Parquet scans through the column cache, which holds whole row groups.

use datafusion::arrow::datatypes::FieldRef;
use datafusion::datasource::listing::PartitionedFile;
use swath_formats::column_cache::ColumnCache;
use swath_formats::file_source::FilePlan;
use swath_formats::parquet::RowGroup;

use super::DatasetTable;
use super::parquet_parts::ParquetPart;
use crate::DatasetFile;

/// Such a scan has an entry for each row group, and no bundles.
const FILES_MAX: usize = 4096;

impl DatasetTable {
    /// The column cache, if it has recorded reads of some of these files.
    pub(super) fn usable_column_cache(&self, files: &[&DatasetFile]) -> Option<&ColumnCache> {
        self.dataset.column_cache.as_ref().filter(|cache| {
            files.len() <= FILES_MAX
                && !self.dataset.options.file_row_number
                && cache.has_reads_of(files.iter().map(|file| file.source.as_ref()))
        })
    }

    /// An entry for each row group that is read, if most bytes of these columns were read before
    /// and the cache has room. Each part must be a single file.
    pub(super) fn cached_row_groups(
        &self,
        cache: &ColumnCache,
        parts: &[ParquetPart<'_>],
        columns: &[FieldRef],
    ) -> Option<Vec<PartitionedFile>> {
        let names = Vec::from_iter(columns.iter().map(|field| field.name().clone()));
        let (mut groups, mut decoded_len, mut total, mut read) = (Vec::new(), 0_usize, 0, 0);
        for ParquetPart { files, survivors, .. } in parts {
            let (file, footer) = (files[0], files[0].footer(&names).ok()?);
            let survives = |idx: usize| survivors.as_ref().is_none_or(|it| it.flags[idx]);
            let (mut lens, mut chunks) = (vec![0; footer.spans.len()], Vec::new());
            for column in columns {
                let all = footer.chunks(column.name(), column.data_type())?.into_iter().enumerate();
                for (idx, chunk) in all.filter(|(idx, _)| survives(*idx)) {
                    lens[idx] += chunk.end - chunk.start;
                    decoded_len = decoded_len.saturating_add(chunk.decoded_len_bytes);
                    chunks.push(chunk);
                }
            }
            total += lens.iter().sum::<u64>();
            read += cache.len_read(&file.source, chunks.into_iter());
            let lens = lens.into_iter().enumerate().filter(|(idx, _)| survives(*idx));
            groups.extend(lens.enumerate().map(|(nth, (idx, len_bytes))| {
                (file, RowGroup { idx, len_bytes, is_first: nth == 0 })
            }));
        }
        // If less was read before, filter pushdown saves more than the cache would.
        let sources = parts.iter().map(|part| part.files[0].source.as_ref());
        if read <= total / 2 || !cache.has_room_for(sources, decoded_len) {
            return None;
        }
        let planned = groups.into_iter().map(|(file, group)| {
            let plan = FilePlan { row_group: Some(group), ..self.plan_of(file).ok()? };
            Some(self.plan_file(file, plan))
        });
        planned.collect()
    }
}
