//! Serialization of file scans for the cluster.
//!
//! A scan is sent as a descriptor, so the scheduler can plan stages without access to the files.
//! The executor opens it when the task starts, and every file must then be the version that the
//! client saw.

mod open;
pub(super) mod spread_files;
mod wire;

use std::collections::HashMap;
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
use object_store::ObjectStore;
use serde::{Deserialize, Serialize};
use swath_common::traverse::Traverse;
use swath_common::values::parse::{Conversion, DateOrder, Notation};
use swath_formats::compression::Compression;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::OnError;
use swath_formats::csv::split::{SplitBoundaries, Splits};
use swath_formats::file_source::{FilePlan, RowSource, merge_projections, visit_exprs};
use swath_formats::parquet::TableView;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, Found, InputFormat, Wanted};

pub(super) use self::open::{LayoutCache, open_scans};
pub(super) use self::wire::{decode, encode};
use super::file_version::FileVersion;

/// What an executor needs to open a file.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct FileDescriptor {
    version: FileVersion,
    format: InputFormat,
    compression: Compression,
    /// `None` for a self-describing file, which the executor inspects again.
    layout: Option<FileLayout>,
    /// The column mapping and the deleted rows, if the file belongs to a table with a log.
    view: Option<Arc<TableView>>,
    dataset_file_count: usize,
}

/// A whole file or a byte range of it, attached to a `PartitionedFile` as an extension.
#[derive(Debug, Clone)]
struct SplitDescriptor {
    file: Arc<FileDescriptor>,
    piece: Option<(Arc<SplitBoundaries>, usize)>,
}

/// The reader that a scan uses, with its options.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum ScanReader {
    Rows {
        dataset: u64,
        on_error: OnError,
        /// `None` is the row number.
        columns: Vec<Option<ColumnDescriptor>>,
    },
    Parquet,
}

/// How a column is parsed. Its name and type come from the field of the schema.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct ColumnDescriptor {
    source_name: Option<String>,
    text_of: Option<String>,
    conversion: Conversion,
    order: DateOrder,
    guessed: bool,
    null_words: Option<Vec<String>>,
    decimal: u8,
    thousands: Option<u8>,
    units: Vec<String>,
    date_format: Option<String>,
    timestamp_format: Option<String>,
    /// In the `Display` form of Arrow's `DataType`.
    assigned_type: Option<String>,
}

impl ColumnDescriptor {
    fn from_spec(spec: &ColumnSpec) -> Self {
        let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_string);
        ColumnDescriptor {
            source_name: spec.source_name.clone(),
            text_of: spec.text_of.clone(),
            conversion: spec.conversion.clone(),
            order: spec.order,
            guessed: spec.guessed,
            null_words: spec.null_words.as_ref().map(|words| words.to_vec()),
            decimal: spec.notation.decimal,
            thousands: spec.notation.thousands,
            units: spec.notation.units.clone(),
            date_format: text(&spec.notation.date_format),
            timestamp_format: text(&spec.notation.timestamp_format),
            assigned_type: spec.assigned_type.as_ref().map(ToString::to_string),
        }
    }

    fn to_spec(&self, field: &datafusion::arrow::datatypes::Field) -> ColumnSpec {
        let text = |text: &Option<String>| text.as_deref().map(Arc::from);
        ColumnSpec {
            source_name: self.source_name.clone(),
            text_of: self.text_of.clone(),
            conversion: self.conversion.clone(),
            order: self.order,
            guessed: self.guessed,
            null_words: self.null_words.clone().map(Into::into),
            assigned_type: self.assigned_type.as_ref().and_then(|name| name.parse().ok()),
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

/// Copies groups of files. `attach` gets each file and a copy without its extensions.
fn map_file_groups<E>(
    groups: &[FileGroup],
    mut attach: impl FnMut(&PartitionedFile, PartitionedFile) -> std::result::Result<PartitionedFile, E>,
) -> std::result::Result<Vec<FileGroup>, E> {
    let mut file = |file: &PartitionedFile| {
        attach(file, PartitionedFile { extensions: Default::default(), ..file.clone() })
    };
    let group = |group: &FileGroup| {
        let files = group.files().iter().map(&mut file).collect::<std::result::Result<_, E>>();
        files.map(FileGroup::new)
    };
    groups.iter().map(group).collect()
}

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
        let (dataset, on_error) = (rows.dataset(), rows.on_error());
        (ScanReader::Rows { dataset, on_error, columns: columns.collect() }, rows.file_type())
    } else if source.is::<ParquetSource>() {
        (ScanReader::Parquet, source.file_type())
    } else {
        return Err(format!("it reads {}", source.file_type()));
    };
    let mut files: HashMap<*const SourceFile, Arc<FileDescriptor>> = HashMap::new();
    let mut cuts: HashMap<*const Splits, Arc<SplitBoundaries>> = HashMap::new();
    let groups = map_file_groups(&config.file_groups, |file, copy| {
        let plan = file.extension::<FilePlan>().ok_or("a scanned file has no plan")?;
        let cached = files.get(&Arc::as_ptr(&plan.file)).cloned();
        let descriptor = cached.or_else(|| describe_file(plan).map(Arc::new));
        let descriptor =
            descriptor.ok_or_else(|| format!("{} can only be read locally", plan.file.name))?;
        files.insert(Arc::as_ptr(&plan.file), Arc::clone(&descriptor));
        let piece = plan.split.as_ref().map(|piece| {
            let cuts = cuts
                .entry(Arc::as_ptr(&piece.splits))
                .or_insert_with(|| Arc::new(piece.splits.boundaries().clone()));
            (Arc::clone(cuts), piece.idx)
        });
        Ok::<_, LocalReason>(copy.with_extension(SplitDescriptor { file: descriptor, piece }))
    })?;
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

fn describe_file(plan: &FilePlan) -> Option<FileDescriptor> {
    let layout = plan.layout.as_ref();
    // The layout of a self-describing file is not sent: the executor reads it from the file.
    let sends_layout =
        layout.columns.iter().all(|column| matches!(column.found, Found::Sniffed(_)))
            && !layout.format.capabilities().is_typed;
    Some(FileDescriptor {
        version: FileVersion::from_file(&plan.file)?,
        format: layout.format,
        compression: layout.compression,
        layout: sends_layout.then(|| layout.clone()),
        view: layout.parquet().and_then(|footer| footer.view.clone()),
        dataset_file_count: plan.dataset_file_count,
    })
}

/// The distinct files that the described scans of a plan read, sorted by address.
pub(super) fn scanned_files(plan: &Arc<dyn ExecutionPlan>) -> Vec<FileVersion> {
    let mut files: HashMap<String, FileVersion> = HashMap::new();
    let _ = plan.apply(|node| {
        if let Some((config, _)) = as_described_scan(node) {
            let all = config.file_groups.iter().flat_map(FileGroup::files);
            for descriptor in all.filter_map(|file| file.extension::<SplitDescriptor>()) {
                files
                    .entry(descriptor.file.version.address.clone())
                    .or_insert_with(|| descriptor.file.version.clone());
            }
        }
        Ok(TreeNodeRecursion::Continue)
    });
    let mut files: Vec<FileVersion> = files.into_values().collect();
    files.sort_by(|a, b| a.address.cmp(&b.address));
    files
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
