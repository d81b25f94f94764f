//! Scan planning for all formats but Parquet: file splitting and pruning by zone maps.
//!
//! A large CSV or JSON file is split into byte ranges that tasks read in parallel. If an earlier
//! scan built a zone map of the file, the ranges in which no row can match the filter are skipped.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::catalog::Session;
use datafusion::common::Statistics;
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::error::Result;
use datafusion::physical_plan::ExecutionPlan;
use swath_formats::csv::Split;
use swath_formats::csv::reject::OnError;
use swath_formats::csv::split::Splits;
use swath_formats::csv::zone_map::{RANGE_LEN_BYTES, ZoneMap, ZoneMapBuilder, range_count};
use swath_formats::file_source::{FilePlan, MIXED_LABEL, SkippedRanges};
use swath_formats::{FileLayout, Wanted};

use super::bundles::Bundler;
use super::pruning::FilePruner;
use super::{DatasetTable, FILE_ROW_NUMBER, distribute_files, file_fields};
use crate::cache::metadata_cache::digest_reading;
use crate::options::ReadOptions;
use crate::{DatasetFile, is_worth_caching, options_key};

/// The approximate number of splits for each task, enough to balance the load.
const SPLITS_PER_TASK: u64 = 4;
/// Where order is kept, the rows of a split wait in memory for those before them.
const SPLIT_LEN_MAX_BYTES: u64 = 2 * RANGE_LEN_BYTES;
/// Up to this limit, one task reads the objects. Each further task would fetch as many rows, only
/// to discard them.
const ONE_TASK_LIMIT_MAX: usize = 100_000;

impl DatasetTable {
    /// A scan over files that are not Parquet, or `None` if all of them are pruned.
    pub(super) fn row_scan(
        &self,
        state: &dyn Session,
        files: &[&DatasetFile],
        projection: &[usize],
        limit: Option<usize>,
        task_count: usize,
        pruner: Option<&FilePruner>,
    ) -> Result<Option<Arc<dyn ExecutionPlan>>> {
        let mut fields = file_fields(&self.dataset.columns);
        let mut wanted: Vec<Wanted> =
            self.dataset.columns.iter().cloned().map(Wanted::Column).collect();
        if self.dataset.options.file_row_number {
            fields.push(Field::new(FILE_ROW_NUMBER, DataType::Int64, false));
            wanted.push(Wanted::RowNumber);
        }
        let schema = TableSchema::builder(Arc::new(Schema::new(fields)))
            .with_table_partition_cols(self.file_constants())
            .build();
        let needs_one_task = limit.is_some_and(|limit| limit <= ONE_TASK_LIMIT_MAX)
            && files.iter().all(|file| file.source.as_object().is_some());
        let task_count = if needs_one_task { 1 } else { task_count };
        let total: u64 = files.iter().map(|file| file.source.identity.len).sum();
        let split_len = match task_count {
            1 => u64::MAX,
            _ => total
                .div_ceil(task_count as u64 * SPLITS_PER_TASK)
                .clamp(RANGE_LEN_BYTES, SPLIT_LEN_MAX_BYTES),
        };
        let mut bundler = Bundler::new(self, state);
        let starts = (0..files.len()).filter(|&idx| {
            let file = files[idx];
            let has_zones = self.dataset.cache.is_some()
                && file.layout.as_ref().is_ok_and(|layout| is_worth_caching(&file.source, layout));
            !bundler.joins(file, !has_zones)
        });
        let starts = Vec::from_iter(starts.chain([files.len()]));
        let (mut planned, mut statistics) = (Vec::new(), Vec::new());
        for entry in starts.windows(2).map(|ends| &files[ends[0]..ends[1]]) {
            let [file] = entry else {
                planned.push(self.bundle(entry, None));
                continue;
            };
            let extent = ScanExtent::from_zone_map(file, pruner, &self.dataset.options)?;
            statistics.extend(match &extent {
                ScanExtent::Ranges { zone_map, survivors } if survivors.contains(&false) => {
                    Some(self.zone_map_statistics(file, &zone_map.only(survivors)))
                }
                ScanExtent::Nothing => Some(self.zone_map_statistics(file, &ZoneMap::default())),
                all => all
                    .whole()
                    .map(|whole| Statistics::clone(&self.whole_file_statistics(file, whole))),
            });
            planned.extend(self.plan_rows(file, &extent, projection, split_len)?);
        }
        if planned.is_empty() {
            return Ok(None);
        }
        let statistics = self.merge_statistics(&statistics, files.len(), schema.table_schema());
        // An estimate still helps to choose the build side of a join.
        let statistics =
            statistics.or_else(|| self.estimate_statistics(files, schema.table_schema()));
        let source = self.row_source(schema, wanted, scan_label(files));
        let groups = distribute_files(planned, task_count);
        self.build_scan(Arc::new(source), groups, projection, limit, statistics).map(Some)
    }

    /// Plans the scan of one file, a large one as several splits.
    fn plan_rows(
        &self,
        file: &DatasetFile,
        extent: &ScanExtent,
        projection: &[usize],
        split_len: u64,
    ) -> Result<Vec<PartitionedFile>> {
        let layout = file.layout.clone()?;
        let zone_map_builder = self.zone_map_builder(file, extent, projection);
        // A split of an object stays in memory between the two passes over it; see `Splits`.
        let is_long = file.source.identity.len >= split_len.saturating_add(split_len / 2);
        let split_len = match file.source.as_object() {
            Some(_) if is_long => RANGE_LEN_BYTES,
            _ => split_len,
        };
        let splits = match (layout.csv(), extent) {
            (_, ScanExtent::Nothing) => return Ok(Vec::new()),
            (Some(csv), ScanExtent::Ranges { zone_map, survivors }) => {
                let len = file.source.identity.len;
                let parts = merge_surviving_ranges(zone_map, survivors, split_len, len);
                Some(Splits::from_record_ranges(
                    Arc::clone(&file.source),
                    csv.dialect.clone(),
                    parts,
                ))
            }
            (Some(csv), _) if self.is_split(file, &layout) => {
                let wanted = (file.source.identity.len + split_len / 2) / split_len;
                let splits = Splits::new(
                    Arc::clone(&file.source),
                    csv.dialect.clone(),
                    csv.data_start,
                    wanted as usize,
                    RANGE_LEN_BYTES,
                );
                Some(splits).filter(|splits| splits.split_count() > 1)
            }
            (None, _) if self.is_split(file, &layout) => layout.splits(&file.source, split_len),
            _ => None,
        };
        let plan = FilePlan {
            zone_map_builder,
            skipped_ranges: extent.skipped(),
            statistics: extent.whole().map(|whole| self.whole_file_statistics(file, whole)),
            ..self.plan_of(file)?
        };
        let Some(splits) = splits.map(Arc::new) else {
            return Ok(vec![self.plan_file(file, plan)]);
        };
        let parts = (0..splits.split_count()).map(|idx| {
            let part = Some(Split { splits: Arc::clone(&splits), idx });
            self.plan_file(file, FilePlan { split: part, ..plan.clone() })
        });
        Ok(parts.collect())
    }

    /// Whether several tasks may read parts of a file.
    fn is_split(&self, file: &DatasetFile, layout: &FileLayout) -> bool {
        layout.is_splittable()
            // With unbalanced quotes, only a sequential read finds the record boundaries.
            && self.dataset.options.format.csv.on_error != OnError::Reject
            && !file.source.is_stream()
            && !self.dataset.options.file_row_number
    }

    /// The builder for the zone map of a file, if this scan would add to the cached one.
    fn zone_map_builder(
        &self,
        file: &DatasetFile,
        extent: &ScanExtent,
        projection: &[usize],
    ) -> Option<Arc<ZoneMapBuilder>> {
        let layout = file.layout.as_ref().ok()?;
        let cache = self.dataset.cache.clone()?;
        if !is_worth_caching(&file.source, layout) {
            return None;
        }
        let len = layout.is_splittable().then_some(file.source.identity.len);
        let range_count = match extent {
            ScanExtent::Ranges { survivors, .. } => survivors.iter().filter(|keep| **keep).count(),
            _ => len.map_or(1, range_count),
        };
        let (source, options) = (Arc::clone(&file.source), options_key(&self.dataset.options));
        let reading = digest_reading(layout);
        let keep = move |zone_map: &ZoneMap| {
            let mut entry = cache.load(&source, &options).unwrap_or_default();
            (entry.zone_map, entry.reading) = (zone_map.clone(), reading);
            cache.keep(&source, &options, &entry);
        };
        let builder = ZoneMapBuilder::new(file.zone_map.clone(), len, range_count, Box::new(keep));
        let columns = &self.dataset.columns;
        let is_useful = file.zone_map.is_none()
            || projection
                .iter()
                .filter_map(|&idx| columns.get(idx))
                .any(|column| builder.wants(column));
        is_useful.then(|| Arc::new(builder))
    }
}

/// The parts of a file that remain after pruning by its zone map.
enum ScanExtent {
    /// The whole file, with its zone map if it has one.
    All(Option<Arc<ZoneMap>>),
    /// Some of its ranges.
    Ranges { zone_map: Arc<ZoneMap>, survivors: Vec<bool> },
    /// Nothing: the filter holds for no row.
    Nothing,
}

impl ScanExtent {
    fn from_zone_map(
        file: &DatasetFile,
        pruner: Option<&FilePruner>,
        options: &ReadOptions,
    ) -> Result<Self> {
        let layout = file.layout.clone()?;
        let Some(zone_map) = &file.zone_map else { return Ok(ScanExtent::All(None)) };
        let is_split = layout.is_splittable();
        let expected = if is_split { range_count(file.source.identity.len) } else { 1 };
        if zone_map.ranges.len() != expected || options.file_row_number {
            return Ok(ScanExtent::All(None));
        }
        let mut survivors = match pruner {
            Some(pruner) => pruner.survivors(zone_map),
            None => vec![true; expected],
        };
        for (keep, range) in survivors.iter_mut().zip(&zone_map.ranges) {
            *keep &= range.row_count > 0;
        }
        let zone_map = Arc::clone(zone_map);
        Ok(match survivors.contains(&true) {
            false => ScanExtent::Nothing,
            true if is_split => ScanExtent::Ranges { zone_map, survivors },
            true => ScanExtent::All(Some(zone_map)),
        })
    }

    /// The zone map of the whole file.
    fn whole(&self) -> Option<&ZoneMap> {
        match self {
            ScanExtent::All(zone_map) => zone_map.as_deref(),
            ScanExtent::Ranges { zone_map, .. } => Some(zone_map),
            ScanExtent::Nothing => None,
        }
    }

    fn skipped(&self) -> SkippedRanges {
        match self {
            ScanExtent::Ranges { survivors, .. } => SkippedRanges {
                count: survivors.iter().filter(|keep| !**keep).count(),
                total: survivors.len(),
            },
            _ => SkippedRanges::default(),
        }
    }
}

/// Merges adjacent surviving ranges into splits of about `split_len` bytes.
fn merge_surviving_ranges(
    zone_map: &ZoneMap,
    survivors: &[bool],
    split_len: u64,
    file_len: u64,
) -> Vec<(u64, u64)> {
    let len_max = split_len.div_ceil(RANGE_LEN_BYTES);
    let mut parts: Vec<(u64, u64)> = Vec::new();
    let mut len = 0;
    for (idx, range) in zone_map.ranges.iter().enumerate() {
        if !survivors[idx] {
            len = 0;
            continue;
        }
        let end = ((idx as u64 + 1) * RANGE_LEN_BYTES).min(file_len);
        match parts.last_mut() {
            Some(part) if len > 0 && len < len_max => part.1 = end,
            _ => {
                parts.push((range.start, end));
                len = 0;
            }
        }
        len += 1;
    }
    parts
}

/// The name that EXPLAIN shows for a scan of these files.
fn scan_label(files: &[&DatasetFile]) -> &'static str {
    let mut formats = files.iter().filter_map(|file| Some(file.layout.as_ref().ok()?.format));
    match formats.next() {
        Some(first) if formats.all(|format| format == first) => first.reader().label(),
        _ => MIXED_LABEL,
    }
}
