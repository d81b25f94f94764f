//! Serialization of file scans for the cluster.
//!
//! A scan is sent as a descriptor, so the scheduler can plan stages without access to the files.
//! It names the splits of each task, and has no footers or statistics of files. The executor opens
//! it when the task starts, and every file must then be the version that the client saw.

mod open;
pub(super) mod spread_files;
mod wire;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, internal_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{
    FileGroup, FileOpener, FileScanConfig, FileScanConfigBuilder, FileSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::{DisplayFormatType, ExecutionPlan};
use datafusion_datasource::projection::SplitProjection;
use datafusion_proto::protobuf;
use object_store::ObjectStore;
use prost::Message;
use serde::{Deserialize, Serialize};
use swath_common::traverse::Traverse;
use swath_common::values::parse::{Conversion, DateOrder, Notation};
use swath_formats::compression::Compression;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::OnError;
use swath_formats::csv::split::SplitBoundaries;
use swath_formats::file_notation::FileReading;
use swath_formats::file_source::{FilePlan, RowSource, merge_projections, visit_exprs};
use swath_formats::parquet::{ParquetReaderFactory, TableView};
use swath_formats::{FileLayout, Found, InputFormat, Wanted};

pub(super) use self::open::open_scans;
pub(super) use self::wire::{decode, encode};
use super::codec::file_version::FileVersion;
use super::codec::packing;

/// How a file is read. Most files share this with many others, and the scheduler only copies it,
/// so it is kept encoded.
#[derive(Debug, Serialize, Deserialize)]
struct Reading {
    format: InputFormat,
    compression: Compression,
    /// `None` for a self-describing file, which the executor inspects.
    layout: Option<Arc<FileLayout>>,
    /// The column mapping and the deleted rows, if the file belongs to a table with a log.
    view: Option<Arc<TableView>>,
    dataset_file_count: usize,
}

/// What an executor needs to open a file, apart from its [`Reading`].
#[derive(Debug, Clone, Serialize, Deserialize)]
struct FileDescriptor {
    version: FileVersion,
    /// Its partition values, as DataFusion's `ScalarValue` messages.
    constants: Vec<Vec<u8>>,
    boundaries: Option<SplitBoundaries>,
}

/// The part of a file that a split has.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Part {
    Whole,
    /// The row groups that start in a byte range.
    Range {
        start: i64,
        end: i64,
        is_first: bool,
    },
    /// The position among the boundaries of a text file.
    Records(usize),
}

#[derive(Debug, Clone)]
struct SplitDescriptor {
    file: Arc<FileDescriptor>,
    reading: Arc<[u8]>,
    part: Part,
}

/// The splits of one partition: the extension of its only entry. The scheduler copies the entries
/// of a scan for each task.
#[derive(Debug)]
struct TaskSplits(Vec<SplitDescriptor>);

impl TaskSplits {
    fn into_group(self) -> FileGroup {
        FileGroup::new(vec![PartitionedFile::new("splits", 0).with_extension(self)])
    }
}

fn splits_of(group: &FileGroup) -> &[SplitDescriptor] {
    let splits = group.files().first().and_then(PartitionedFile::extension::<TaskSplits>);
    splits.map_or(&[], |splits| &splits.0)
}

/// The reader that a scan uses, with its options.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum ScanReader {
    Rows {
        dataset: u64,
        on_error: OnError,
        counts_rows: bool,
        /// `None` is the row number.
        columns: Vec<Option<ColumnDescriptor>>,
    },
    Parquet {
        /// False if the scan keeps DataFusion's source, as one with derived columns does.
        allows_custom_scan: bool,
        has_unchecked_bounds: bool,
    },
}

/// How a column is parsed. Its name and type come from the field of the schema.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct ColumnDescriptor {
    source_name: Option<String>,
    stored_names: Vec<String>,
    text_of: Option<String>,
    conversion: Conversion,
    file_readings: Vec<FileReading>,
    order: DateOrder,
    guessed: bool,
    null_words: Option<Vec<String>>,
    decimal: u8,
    thousands: Option<u8>,
    units: Vec<String>,
    date_format: Option<String>,
    timestamp_format: Option<String>,
}

impl ColumnDescriptor {
    fn from_spec(spec: &ColumnSpec) -> Self {
        let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_string);
        ColumnDescriptor {
            source_name: spec.source_name.clone(),
            stored_names: spec.stored_names.clone(),
            text_of: spec.text_of.clone(),
            conversion: spec.conversion.clone(),
            file_readings: spec.file_readings.to_vec(),
            order: spec.order,
            guessed: spec.guessed,
            null_words: spec.null_words.as_ref().map(|words| words.to_vec()),
            decimal: spec.notation.decimal,
            thousands: spec.notation.thousands,
            units: spec.notation.units.clone(),
            date_format: text(&spec.notation.date_format),
            timestamp_format: text(&spec.notation.timestamp_format),
        }
    }

    fn to_spec(&self, field: &datafusion::arrow::datatypes::Field) -> ColumnSpec {
        let text = |text: &Option<String>| text.as_deref().map(Arc::from);
        ColumnSpec {
            source_name: self.source_name.clone(),
            stored_names: self.stored_names.clone(),
            text_of: self.text_of.clone(),
            conversion: self.conversion.clone(),
            file_readings: self.file_readings.as_slice().into(),
            order: self.order,
            guessed: self.guessed,
            null_words: self.null_words.clone().map(Into::into),
            notation: Notation {
                decimal: self.decimal,
                thousands: self.thousands,
                units: self.units.clone(),
                date_format: text(&self.date_format),
                timestamp_format: text(&self.timestamp_format),
            },
            ..ColumnSpec::new(field.name(), field.data_type().clone())
        }
    }
}

/// A serializable `FileSource` that replaces the real one until an executor opens the scan.
#[derive(Debug, Clone)]
pub(super) struct ScanDescriptor {
    reading: Arc<ScanReader>,
    label: String,
    table_schema: TableSchema,
    projection: SplitProjection,
    predicate: Option<Arc<dyn PhysicalExpr>>,
    metrics: ExecutionPlanMetricsSet,
}

/// Why a scan cannot be sent to the cluster.
pub(super) type LocalReason = String;

/// Replaces the source and the files of a scan with descriptors.
pub(super) fn describe_scan(
    scan: &DataSourceExec,
) -> std::result::Result<Arc<dyn ExecutionPlan>, LocalReason> {
    let Some(config) = scan.data_source().downcast_ref::<FileScanConfig>() else {
        return Err("it reads data that exists only in this process".into());
    };
    let source = config.file_source();
    let (reading, label) = if let Some(rows) = source.downcast_ref::<RowSource>() {
        if rows.max_rejects().is_some() {
            return Err("max_rejects can only be enforced locally".into());
        }
        let columns = rows.wanted().iter().map(|wanted| match wanted {
            Wanted::Column(spec) => Some(ColumnDescriptor::from_spec(spec)),
            Wanted::RowNumber => None,
        });
        let reader = ScanReader::Rows {
            dataset: rows.dataset(),
            on_error: rows.on_error(),
            counts_rows: rows.counts_rows(),
            columns: columns.collect(),
        };
        (reader, rows.file_type())
    } else if source.is::<ParquetSource>() {
        let first = config.file_groups.iter().flat_map(FileGroup::iter).next();
        let allows_custom_scan =
            first.is_some_and(|it| it.extension::<Arc<ParquetReaderFactory>>().is_some());
        let plan = first.and_then(PartitionedFile::extension::<FilePlan>);
        let has_unchecked_bounds = plan.is_some_and(|plan| plan.has_unchecked_bounds);
        (ScanReader::Parquet { allows_custom_scan, has_unchecked_bounds }, source.file_type())
    } else {
        return Err(format!("it reads {}", source.file_type()));
    };
    let (mut describer, mut groups) = (Describer::default(), Vec::new());
    for group in &config.file_groups {
        let splits = group.iter().map(|entry| {
            let plan = entry.extension::<FilePlan>().ok_or("a scanned file has no plan")?;
            let split = describer.describe(entry, plan);
            split.ok_or_else(|| format!("{} can only be read locally", plan.file.name))
        });
        groups.push(TaskSplits(splits.collect::<Result<_, _>>()?).into_group());
    }
    let schema = source.table_schema().clone();
    let projection = match source.projection() {
        Some(projection) => SplitProjection::new(schema.file_schema(), projection),
        None => SplitProjection::unprojected(&schema),
    };
    let source = ScanDescriptor {
        reading: Arc::new(reading),
        label: label.to_string(),
        table_schema: schema,
        projection,
        predicate: source.filter(),
        metrics: ExecutionPlanMetricsSet::new(),
    };
    let config = FileScanConfigBuilder::from(config.clone())
        .with_source(Arc::new(source))
        .with_file_groups(groups)
        .build();
    Ok(DataSourceExec::from_data_source(config))
}

/// Describes the entries of a scan. Both maps are keyed by addresses in the scan.
#[derive(Default)]
struct Describer {
    files: HashMap<(usize, Option<usize>), Arc<FileDescriptor>>,
    readings: HashMap<usize, Arc<[u8]>>,
    distinct_readings: HashSet<Arc<[u8]>>,
}

impl Describer {
    fn describe(&mut self, entry: &PartitionedFile, plan: &FilePlan) -> Option<SplitDescriptor> {
        // The locks of SQLite do not reach other machines.
        if plan.layout.format == InputFormat::Sqlite {
            return None;
        }
        let splits = plan.split.as_ref().map(|split| &split.splits);
        let key = (Arc::as_ptr(&plan.file).addr(), splits.map(|it| Arc::as_ptr(it).addr()));
        let known = self.files.get(&key).cloned();
        let part = match (&plan.split, &entry.range) {
            (Some(split), _) => Part::Records(split.idx),
            (None, Some(range)) => {
                Part::Range { start: range.start, end: range.end, is_first: known.is_none() }
            }
            (None, None) => Part::Whole,
        };
        let file = known.or_else(|| {
            let constants = entry.partition_values.iter().map(protobuf::ScalarValue::try_from);
            let constants = constants.map(|value| Some(value.ok()?.encode_to_vec()));
            Some(Arc::new(FileDescriptor {
                version: FileVersion::from_file(&plan.file)?,
                constants: constants.collect::<Option<_>>()?,
                boundaries: splits.map(|splits| splits.boundaries().clone()),
            }))
        })?;
        self.files.insert(key, Arc::clone(&file));
        Some(SplitDescriptor { file, reading: self.encode_reading(plan)?, part })
    }

    fn encode_reading(&mut self, plan: &FilePlan) -> Option<Arc<[u8]>> {
        let (layout, key) = (&plan.layout, Arc::as_ptr(&plan.layout).addr());
        if let Some(known) = self.readings.get(&key) {
            return Some(Arc::clone(known));
        }
        let sends_layout =
            layout.columns.iter().all(|column| matches!(column.found, Found::Sniffed(_)))
                && !layout.format.capabilities().is_typed;
        let reading = Reading {
            format: layout.format,
            compression: layout.compression,
            layout: sends_layout.then(|| Arc::clone(layout)),
            view: layout.parquet().and_then(|footer| footer.view.clone()),
            dataset_file_count: plan.dataset_file_count,
        };
        // Each file of a table with a log has a layout of its own.
        let encoded: Arc<[u8]> = packing::to_bytes(&reading).ok()?.into();
        let shared = self.distinct_readings.get(&encoded).cloned().unwrap_or(encoded);
        self.distinct_readings.insert(Arc::clone(&shared));
        self.readings.insert(key, Arc::clone(&shared));
        Some(shared)
    }
}

/// The distinct files that the described scans of a plan read, sorted by address.
pub(super) fn scanned_files(plan: &Arc<dyn ExecutionPlan>) -> Vec<&FileVersion> {
    let mut files = BTreeMap::new();
    let _ = plan.apply(|node| {
        let groups = as_described_scan(node).into_iter().flat_map(|it| &it.0.file_groups);
        let versions = groups.flat_map(splits_of).map(|split| &split.file.version);
        files.extend(versions.map(|version| (version.address.as_str(), version)));
        Ok(TreeNodeRecursion::Continue)
    });
    files.into_values().collect()
}

fn as_described_scan(node: &Arc<dyn ExecutionPlan>) -> Option<(&FileScanConfig, &ScanDescriptor)> {
    let config =
        node.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref::<FileScanConfig>()?;
    Some((config, config.file_source().downcast_ref::<ScanDescriptor>()?))
}

impl FileSource for ScanDescriptor {
    fn create_file_opener(
        &self,
        _object_store: Arc<dyn ObjectStore>,
        _base_config: &FileScanConfig,
        _partition: usize,
    ) -> Result<Arc<dyn FileOpener>> {
        internal_err!("a scan description was executed before it was opened")
    }

    fn table_schema(&self) -> &TableSchema {
        &self.table_schema
    }

    fn with_batch_size(&self, _batch_size: usize) -> Arc<dyn FileSource> {
        Arc::new(self.clone())
    }

    fn try_pushdown_projection(
        &self,
        projection: &ProjectionExprs,
    ) -> Result<Option<Arc<dyn FileSource>>> {
        let projection = merge_projections(&self.table_schema, &self.projection, projection)?;
        Ok(Some(Arc::new(ScanDescriptor { projection, ..self.clone() })))
    }

    fn projection(&self) -> Option<&ProjectionExprs> {
        Some(&self.projection.source)
    }

    fn filter(&self) -> Option<Arc<dyn PhysicalExpr>> {
        self.predicate.clone()
    }

    fn metrics(&self) -> &ExecutionPlanMetricsSet {
        &self.metrics
    }

    fn file_type(&self) -> &str {
        &self.label
    }

    fn supports_repartitioning(&self) -> bool {
        false
    }

    fn fmt_extra(&self, _t: DisplayFormatType, _f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ok(())
    }

    fn apply_expressions(
        &self,
        visit: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        visit_exprs(self.predicate.as_ref(), &self.projection, visit)
    }
}
