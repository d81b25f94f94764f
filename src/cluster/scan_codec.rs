//! Serialization of file scans for the cluster.
//!
//! A scan is sent as a description, so the scheduler can plan stages without access to the files.
//! The executor opens it when the task starts, and every file must then be the version that the
//! client saw.

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use ballista_core::execution_plans::ShuffleReaderExec;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::common::{Result, internal_err, plan_err};
use datafusion::datasource::listing::PartitionedFile;
use datafusion::datasource::physical_plan::parquet::source::ParquetSource;
use datafusion::datasource::physical_plan::{
    FileGroup, FileOpener, FileScanConfig, FileScanConfigBuilder, FileSource,
};
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::execution::TaskContext;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::projection::ProjectionExprs;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::{DisplayFormatType, ExecutionPlan};
use datafusion_datasource::projection::SplitProjection;
use datafusion_proto::physical_plan::from_proto::parse_protobuf_file_scan_config;
use datafusion_proto::physical_plan::to_proto::serialize_file_scan_config;
use datafusion_proto::physical_plan::{
    PhysicalExtensionCodec, PhysicalPlanDecodeContext, PhysicalProtoConverterExtension,
};
use datafusion_proto::protobuf;
use object_store::ObjectStore;
use parking_lot::Mutex;
use prost::Message;
use serde::{Deserialize, Serialize};

use super::distribute;
use super::executor::Host;
use crate::common::error::{Error, ErrorCode, Place};
use crate::common::notes::Notes;
use crate::common::traverse::Traverse;
use crate::dataset::provider::CaselessAdapterFactory;
use crate::dataset::{REQUESTS_MAX, in_parallel};
use crate::formats::archive::Entry as ArchiveEntry;
use crate::formats::compression::Compression;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::csv::dialect::CsvOptions;
use crate::formats::csv::reject::OnError;
use crate::formats::csv::split::{Cuts, Splits};
use crate::formats::csv::{Depth, Piece};
use crate::formats::file_source::{
    FilePlan, MIXED_LABEL, RowSource, merge_projections, visit_exprs,
};
use crate::formats::parquet::{InFlight, ParquetReaderFactory, TableView};
use crate::formats::source_file::SourceFile;
use crate::formats::{FileLayout, FormatOptions, Found, InputFormat, Wanted, parquet};
use crate::storage::object_store::is_same_state;
use crate::values::parse::{Conversion, DateOrder, Notation};

/// Layouts of files that are kept in mind; looking at them again is what it costs to forget.
const LAYOUTS_MAX: usize = 10_000;

/// A file as the client saw it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileVersion {
    /// The name that the user knows it by.
    pub(super) name: String,
    /// Its absolute path, or its URL.
    pub(super) address: String,
    /// Its length in bytes.
    pub(super) len: u64,
    /// Its time of modification, in nanoseconds since 1970.
    pub(super) modified_ns: i128,
    /// Whether it is an object in a store.
    pub(super) is_object: bool,
    /// What the store calls its state, if it says.
    pub(super) tag: Option<String>,
    /// The members that lead from the file at `address` to the data, if that is in an archive.
    entries: Vec<ArchiveEntry>,
}

impl FileVersion {
    /// A file that others may see as well; None for what can be read only here.
    fn of(file: &SourceFile) -> Option<Self> {
        let (name, entries) = (file.name.clone(), file.archive_entries());
        let file = file.outermost();
        Some(FileVersion {
            name,
            entries,
            address: file.address()?,
            len: file.identity.len,
            modified_ns: file.identity.modified_ns,
            is_object: file.as_object().is_some(),
            tag: file.as_object().and_then(|object| object.tag()).map(str::to_string),
        })
    }

    /// The same file here.
    ///
    /// # Errors
    /// When it is missing, or is another one.
    pub(super) fn found(&self, host: &Host) -> crate::Result<SourceFile> {
        let file = match self.is_object {
            true => self.find_object(host)?,
            false => self.find_local(host)?,
        };
        // Files of a disk have no tags.
        let tag = file.as_object().and_then(|object| object.tag());
        let then = (self.tag.as_deref(), self.modified_ns);
        let is_same = is_same_state(then, (tag, file.identity.modified_ns));
        let other = if file.identity.len != self.len {
            format!("{} bytes on the executor, {} bytes on the client", file.identity.len, self.len)
        } else if !is_same {
            "the modification time differs".to_string()
        } else {
            let enter = |archive, entry: &ArchiveEntry| {
                SourceFile::member(Arc::new(archive), self.name.clone(), *entry)
            };
            return Ok(self.entries.iter().fold(file, enter));
        };
        let message =
            format!("executor {} sees a different version of {}: {other}", host.name, self.address);
        let error = Error::data(message).at(Place::file(&self.name)).transient();
        Err(error.hint(match self.is_object {
            true => "run the statement again once the object is complete",
            false => {
                "copies must be identical, including their modification time (cp -p, rsync -t)"
            }
        }))
    }

    fn find_local(&self, host: &Host) -> crate::Result<SourceFile> {
        host.storage.sandbox.check(self.address.as_ref())?;
        let metadata = std::fs::metadata(&self.address).map_err(|error| {
            Error::data(format!("executor {} cannot access {}: {error}", host.name, self.address))
                .with_code(ErrorCode::IoError)
                .at(Place::file(&self.name))
                .hint("executors read the same paths as the client: share the directory with them")
        })?;
        let path = self.address.clone().into();
        Ok(SourceFile::within(host.storage.sandbox.clone(), self.name.clone(), path, &metadata))
    }

    fn find_object(&self, host: &Host) -> crate::Result<SourceFile> {
        host.storage.sandbox.check_url(&self.address)?;
        let cannot_see = |why: &str| {
            Error::data(format!("executor {} cannot access {}: {why}", host.name, self.address))
                .with_code(ErrorCode::IoError)
                .at(Place::file(&self.name))
                .hint("executors read object store credentials from their own environment")
        };
        match host.storage.objects.find(&self.address) {
            Ok(Some(object)) => Ok(SourceFile::object(object)),
            Ok(None) => Err(cannot_see("the object does not exist")),
            Err(error) => Err(cannot_see(error.message())
                .hint("set the same environment variables on the executors as on the client")),
        }
    }
}

/// A file with what is known of it.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct SentFile {
    seen: FileVersion,
    format: InputFormat,
    compression: Compression,
    /// Where the bytes tell too little, or it took long to find out.
    layout: Option<FileLayout>,
    /// The column mapping and the deleted rows, if the file belongs to a table with a log.
    view: Option<Arc<TableView>>,
    dataset_file_count: usize,
}

/// What a task reads; rides on DataFusion's `PartitionedFile`.
#[derive(Debug, Clone)]
struct Sent {
    file: Arc<SentFile>,
    piece: Option<(Arc<Cuts>, usize)>,
}

/// How a scan reads its files.
#[derive(Debug, Clone, Serialize, Deserialize)]
enum Reading {
    Rows {
        dataset: u64,
        on_error: OnError,
        /// None is the number of the row.
        columns: Vec<Option<SentColumn>>,
    },
    Parquet,
}

/// A column as text is read into it; its name and type are the field's.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct SentColumn {
    source_name: Option<String>,
    conversion: Conversion,
    order: DateOrder,
    guessed: bool,
    null_words: Option<Vec<String>>,
    decimal: u8,
    thousands: Option<u8>,
    units: Vec<String>,
    date_format: Option<String>,
    timestamp_format: Option<String>,
    /// As Arrow prints it.
    assigned_type: Option<String>,
}

impl SentColumn {
    fn of(spec: &ColumnSpec) -> Self {
        let text = |text: &Option<Arc<str>>| text.as_deref().map(str::to_string);
        SentColumn {
            source_name: spec.source_name.clone(),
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

    fn spec(&self, field: &datafusion::arrow::datatypes::Field) -> ColumnSpec {
        let text = |text: &Option<String>| text.as_deref().map(Arc::from);
        ColumnSpec {
            source_name: self.source_name.clone(),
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

/// The description of a scan, in the place of its source.
#[derive(Debug, Clone)]
pub(super) struct SentSource {
    reading: Arc<Reading>,
    label: String,
    table_schema: TableSchema,
    projection: SplitProjection,
    predicate: Option<Arc<dyn PhysicalExpr>>,
    metrics: ExecutionPlanMetricsSet,
}

/// Why a scan cannot be sent.
pub(super) type Unsent = String;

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

/// A scan of ours as a description.
pub(super) fn sent(scan: &DataSourceExec) -> std::result::Result<Arc<dyn ExecutionPlan>, Unsent> {
    let Some(config) = scan.data_source().downcast_ref::<FileScanConfig>() else {
        return Err("it reads data that exists only in this process".into());
    };
    let source = config.file_source();
    let (reading, label) = if let Some(rows) = source.downcast_ref::<RowSource>() {
        if rows.max_rejects().is_some() {
            return Err("max_rejects can only be enforced locally".into());
        }
        let columns = rows.wanted().iter().map(|wanted| match wanted {
            Wanted::Column(spec) => Some(SentColumn::of(spec)),
            Wanted::RowNumber => None,
        });
        let (dataset, on_error) = (rows.dataset(), rows.on_error());
        (Reading::Rows { dataset, on_error, columns: columns.collect() }, rows.file_type())
    } else if source.is::<ParquetSource>() {
        (Reading::Parquet, source.file_type())
    } else {
        return Err(format!("it reads {}", source.file_type()));
    };
    let mut files: HashMap<*const SourceFile, Arc<SentFile>> = HashMap::new();
    let mut cuts: HashMap<*const Splits, Arc<Cuts>> = HashMap::new();
    let groups = map_file_groups(&config.file_groups, |file, copy| {
        let plan = file.extension::<FilePlan>().ok_or("a scanned file has no plan")?;
        let known = files.get(&Arc::as_ptr(&plan.file)).cloned();
        let sent = known.or_else(|| describe_file(plan).map(Arc::new));
        let sent = sent.ok_or_else(|| format!("{} can only be read locally", plan.file.name))?;
        files.insert(Arc::as_ptr(&plan.file), Arc::clone(&sent));
        let piece = plan.piece.as_ref().map(|piece| {
            let cuts = cuts
                .entry(Arc::as_ptr(&piece.splits))
                .or_insert_with(|| Arc::new(piece.splits.cuts().clone()));
            (Arc::clone(cuts), piece.idx)
        });
        Ok::<_, Unsent>(copy.with_extension(Sent { file: sent, piece }))
    })?;
    let schema = source.table_schema().clone();
    let projection = match source.projection() {
        Some(projection) => SplitProjection::new(schema.file_schema(), projection),
        None => SplitProjection::unprojected(&schema),
    };
    let source = SentSource {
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

fn describe_file(plan: &FilePlan) -> Option<SentFile> {
    let layout = plan.layout.as_ref();
    // What a file says of its types itself is read again where it is opened.
    let says_all = layout.columns.iter().all(|column| matches!(column.found, Found::Sniffed(_)))
        && !layout.format.capabilities().is_typed;
    Some(SentFile {
        seen: FileVersion::of(&plan.file)?,
        format: layout.format,
        compression: layout.compression,
        layout: says_all.then(|| layout.clone()),
        view: layout.parquet().and_then(|footer| footer.view.clone()),
        dataset_file_count: plan.dataset_file_count,
    })
}

/// All files that a plan with described scans reads, each once.
pub(super) fn files_of(plan: &Arc<dyn ExecutionPlan>) -> Vec<FileVersion> {
    let mut files: HashMap<String, FileVersion> = HashMap::new();
    let _ = plan.apply(|node| {
        if let Some((config, _)) = as_described_scan(node) {
            let all = config.file_groups.iter().flat_map(FileGroup::files);
            for sent in all.filter_map(|file| file.extension::<Sent>()) {
                files
                    .entry(sent.file.seen.address.clone())
                    .or_insert_with(|| sent.file.seen.clone());
            }
        }
        Ok(TreeNodeRecursion::Continue)
    });
    let mut files: Vec<FileVersion> = files.into_values().collect();
    files.sort_by(|a, b| a.address.cmp(&b.address));
    files
}

/// The scan that a node is, if it is a described one.
fn as_described_scan(node: &Arc<dyn ExecutionPlan>) -> Option<(&FileScanConfig, &SentSource)> {
    let config =
        node.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref::<FileScanConfig>()?;
    Some((config, config.file_source().downcast_ref::<SentSource>()?))
}

/// A scan as bytes.
#[derive(Debug, Serialize, Deserialize)]
struct Wire {
    reading: Reading,
    label: String,
    /// DataFusion's description of the scan.
    config: Vec<u8>,
    /// Schema of the files, constant columns of each, and columns that readers make up.
    schemas: [Vec<u8>; 3],
    predicate: Option<Vec<u8>>,
    files: Vec<SentFile>,
    cuts: Vec<Cuts>,
    groups: Vec<Vec<Entry>>,
}

/// What a task reads, by numbers: the file, and cuts and piece of it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Entry {
    file: usize,
    piece: Option<(usize, usize)>,
}

/// The bytes of a node, if it is a described scan.
pub(super) fn encode(
    node: &Arc<dyn ExecutionPlan>,
    codec: &dyn PhysicalExtensionCodec,
    converter: &dyn PhysicalProtoConverterExtension,
) -> Result<Option<Vec<u8>>> {
    let Some((config, source)) = as_described_scan(node) else { return Ok(None) };
    let (mut files, mut cuts) = (Vec::new(), Vec::new());
    let (mut file_idx, mut cuts_idx) = (HashMap::new(), HashMap::new());
    let mut groups = Vec::with_capacity(config.file_groups.len());
    for group in &config.file_groups {
        let mut entries = Vec::with_capacity(group.len());
        for sent in group.files().iter().filter_map(|file| file.extension::<Sent>()) {
            let file = *file_idx.entry(Arc::as_ptr(&sent.file)).or_insert_with(|| {
                files.push(sent.file.as_ref().clone());
                files.len() - 1
            });
            let piece = sent.piece.as_ref().map(|(of, idx)| {
                let cut = *cuts_idx.entry(Arc::as_ptr(of)).or_insert_with(|| {
                    cuts.push(of.as_ref().clone());
                    cuts.len() - 1
                });
                (cut, *idx)
            });
            entries.push(Entry { file, piece });
        }
        groups.push(entries);
    }
    let schema = |fields: datafusion::arrow::datatypes::Fields| -> Result<Vec<u8>> {
        let schema = datafusion::arrow::datatypes::Schema::new(fields);
        let schema: datafusion_proto::protobuf::Schema = (&schema).try_into()?;
        Ok(schema.encode_to_vec())
    };
    let table = &source.table_schema;
    let predicate = source.predicate.as_ref();
    let wire = Wire {
        reading: source.reading.as_ref().clone(),
        label: source.label.clone(),
        config: serialize_file_scan_config(config, codec, converter)?.encode_to_vec(),
        schemas: [
            schema(table.file_schema().fields().clone())?,
            schema(table.table_partition_cols().clone())?,
            schema(table.virtual_columns().clone())?,
        ],
        predicate: predicate
            .map(|predicate| converter.physical_expr_to_proto(predicate, codec))
            .transpose()?
            .map(|predicate| predicate.encode_to_vec()),
        files,
        cuts,
        groups,
    };
    match postcard::to_stdvec(&wire) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) => internal_err!("cannot encode a scan: {error}"),
    }
}

/// The described scan of these bytes.
pub(super) fn decode(
    bytes: &[u8],
    context: &TaskContext,
    codec: &dyn PhysicalExtensionCodec,
    converter: &dyn PhysicalProtoConverterExtension,
) -> Result<Arc<dyn ExecutionPlan>> {
    let Ok(wire) = postcard::from_bytes::<Wire>(bytes) else {
        return internal_err!("cannot decode a scan");
    };
    let schema = |bytes: &[u8]| -> Result<datafusion::arrow::datatypes::Schema> {
        match datafusion_proto::protobuf::Schema::decode(bytes) {
            Ok(schema) => Ok((&schema).try_into()?),
            Err(error) => internal_err!("cannot decode the schema of a scan: {error}"),
        }
    };
    let [own, constant, made_up] = &wire.schemas;
    let fields = |bytes: &[u8]| -> Result<Vec<_>> { Ok(schema(bytes)?.fields().to_vec()) };
    let table_schema = TableSchema::builder(Arc::new(schema(own)?))
        .with_table_partition_cols(fields(constant)?)
        .with_virtual_columns(fields(made_up)?)
        .build();
    let decoding = PhysicalPlanDecodeContext::new(context, codec);
    let expr = |bytes: &[u8]| match protobuf::PhysicalExprNode::decode(bytes) {
        Ok(node) => converter.proto_to_physical_expr(&node, table_schema.table_schema(), &decoding),
        Err(error) => internal_err!("cannot decode the predicate of a scan: {error}"),
    };
    let source = SentSource {
        reading: Arc::new(wire.reading),
        label: wire.label,
        projection: SplitProjection::unprojected(&table_schema),
        predicate: wire.predicate.as_deref().map(expr).transpose()?,
        table_schema,
        metrics: ExecutionPlanMetricsSet::new(),
    };
    let Ok(config) = protobuf::FileScanExecConf::decode(wire.config.as_slice()) else {
        return internal_err!("cannot decode the configuration of a scan");
    };
    let config = parse_protobuf_file_scan_config(&config, &decoding, converter, Arc::new(source))?;
    let files: Vec<Arc<SentFile>> = wire.files.into_iter().map(Arc::new).collect();
    let cuts: Vec<Arc<Cuts>> = wire.cuts.into_iter().map(Arc::new).collect();
    let mut entries = wire.groups.iter().flatten();
    let groups = map_file_groups(&config.file_groups, |_, copy| {
        let Some(entry) = entries.next() else {
            return internal_err!("an encoded scan has fewer entries than files");
        };
        let Some(sent) = files.get(entry.file) else {
            return internal_err!("an encoded scan refers to an unknown file");
        };
        let piece = match &entry.piece {
            Some((of, idx)) => match cuts.get(*of) {
                Some(cuts) => Some((Arc::clone(cuts), *idx)),
                None => return internal_err!("an encoded scan refers to unknown splits"),
            },
            None => None,
        };
        Ok(copy.with_extension(Sent { file: Arc::clone(sent), piece }))
    })?;
    let config = FileScanConfigBuilder::from(config).with_file_groups(groups).build();
    Ok(DataSourceExec::from_data_source(config))
}

/// A plan whose described scans are open, on the machine that runs them.
///
/// # Errors
/// When a file is not the one that the client saw.
pub(super) fn opened(
    plan: Arc<dyn ExecutionPlan>,
    host: &Host,
    notes: &Notes,
    in_flight: &InFlight,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_up(|node| {
        if let Some((config, source)) = as_described_scan(&node) {
            let scan = open_scan(config, source, host, notes, in_flight)?;
            return Ok(Transformed::yes(scan));
        }
        // Whoever reaches an executor can send it any plan: one that writes files, or reads them past the roots.
        let scan = node.downcast_ref::<DataSourceExec>();
        let reads_files = scan.is_some_and(|scan| scan.data_source().is::<FileScanConfig>());
        if reads_files || !distribute::is_known(node.name()) && !node.is::<ShuffleReaderExec>() {
            return plan_err!("operator {} is not allowed on an executor", node.name());
        }
        Ok(Transformed::no(node))
    })
    .data()
}

fn open_scan(
    config: &FileScanConfig,
    sent: &SentSource,
    host: &Host,
    notes: &Notes,
    in_flight: &InFlight,
) -> Result<Arc<dyn ExecutionPlan>> {
    let schema = &sent.table_schema;
    let readers = Arc::new(ParquetReaderFactory {
        notes: notes.clone(),
        in_flight: in_flight.clone(),
        columns: None,
        counted: Default::default(),
        memory_bytes: host.memory_bytes,
    });
    // A scan with derived columns has no statistics, and keeps DataFusion's source as it does locally.
    let allows_own_scan = matches!(*sent.reading, Reading::Parquet)
        && config
            .file_groups
            .iter()
            .flat_map(FileGroup::files)
            .any(|file| file.statistics.is_some());
    let source: Arc<dyn FileSource> = match sent.reading.as_ref() {
        Reading::Parquet => {
            let source = parquet::source(schema.clone(), Arc::clone(&readers) as _);
            Arc::new(match &sent.predicate {
                Some(predicate) => source.with_predicate(Arc::clone(predicate)),
                None => source,
            })
        }
        Reading::Rows { dataset, on_error, columns } => {
            let fields = schema.file_schema().fields();
            let wanted = columns.iter().zip(fields).map(|(column, field)| match column {
                Some(column) => Wanted::Column(column.spec(field)),
                None => Wanted::RowNumber,
            });
            let options = CsvOptions { on_error: *on_error, ..CsvOptions::default() };
            let label = InputFormat::all()
                .map(|format| format.reader().label())
                .find(|label| *label == sent.label);
            let (wanted, label) = (wanted.collect(), label.unwrap_or(MIXED_LABEL));
            let notes = notes.clone();
            let source = RowSource::new(*dataset, schema.clone(), wanted, label, &options, notes);
            Arc::new(source.with_predicate(sent.predicate.clone()))
        }
    };
    let source = match config.file_source().projection() {
        Some(projection) => source.try_pushdown_projection(projection)?.unwrap_or(source),
        None => source,
    };
    let files = open_files(config, host)?;
    let mut splits: HashMap<*const Cuts, Arc<Splits>> = HashMap::new();
    let groups = map_file_groups(&config.file_groups, |file, copy| {
        let Some(sent) = file.extension::<Sent>() else {
            return internal_err!("a scanned file has no description");
        };
        let Some(mut plan) = files.get(&Arc::as_ptr(&sent.file)).cloned() else {
            return internal_err!("cannot open {}", sent.file.seen.name);
        };
        if allows_own_scan {
            // Our scan needs the readers, and prunes row groups only in files with statistics.
            plan.statistics.clone_from(&copy.statistics);
            return Ok(plan.attach_to(copy).with_extension(Arc::clone(&readers)));
        }
        if let Some((cuts, idx)) = &sent.piece {
            // Only CSV needs a dialect to find the first record of a piece.
            let dialect = || plan.layout.csv().map(|csv| csv.dialect.clone()).unwrap_or_default();
            let splits = splits.entry(Arc::as_ptr(cuts)).or_insert_with(|| {
                Arc::new(Splits::of(Arc::clone(&plan.file), dialect(), cuts.as_ref().clone()))
            });
            plan.piece = Some(Piece { splits: Arc::clone(splits), idx: *idx });
        }
        Ok(plan.attach_to(copy))
    })?;
    let config = FileScanConfigBuilder::from(config.clone())
        .with_source(source)
        .with_file_groups(groups)
        .with_expr_adapter(Some(Arc::new(CaselessAdapterFactory)))
        .build();
    Ok(DataSourceExec::from_data_source(config))
}

/// Opens each file of a scan once. Objects are opened concurrently, since each takes requests.
fn open_files(config: &FileScanConfig, host: &Host) -> Result<HashMap<*const SentFile, FilePlan>> {
    let parts = config.file_groups.iter().flat_map(FileGroup::files);
    let mut seen = HashSet::new();
    let files: Vec<&Arc<SentFile>> = parts
        .filter_map(|part| part.extension::<Sent>().map(|sent| &sent.file))
        .filter(|&file| seen.insert(Arc::as_ptr(file)))
        .collect();
    let thread_count = if files.iter().any(|file| file.seen.is_object) { REQUESTS_MAX } else { 1 };
    let plans = in_parallel(files.len(), thread_count, |idx| host.open(files[idx]));
    let mut opened = HashMap::new();
    for (file, plan) in files.into_iter().zip(plans) {
        opened.extend(plan.transpose()?.map(|plan| (Arc::as_ptr(file), plan)));
    }
    Ok(opened)
}

/// Layouts of files of which they were found out here, by the state of the file.
#[derive(Debug, Default)]
pub(super) struct Layouts(Mutex<HashMap<String, Arc<FileLayout>>>);

impl Layouts {
    fn of(&self, file: &Arc<SourceFile>, sent: &SentFile) -> crate::Result<Arc<FileLayout>> {
        if let Some(layout) = &sent.layout {
            return Ok(Arc::new(layout.clone()));
        }
        let key = file.state_key().unwrap_or_default();
        let known = || self.0.lock();
        if let Some(layout) = known().get(&key) {
            return Ok(Arc::clone(layout));
        }
        if sent.format.capabilities().takes_csv_options {
            // The options are not sent, so inspecting the file here could find another dialect.
            return Err(Error::internal(format!(
                "a {} file was sent without its layout",
                sent.format
            )));
        }
        let (reader, options) = (sent.format.reader(), FormatOptions::default());
        let layout = Arc::new(reader.inspect(file, sent.compression, &options, Depth::Head)?);
        let mut known = known();
        if known.len() >= LAYOUTS_MAX {
            known.clear();
        }
        known.insert(key, Arc::clone(&layout));
        Ok(layout)
    }
}

impl Host {
    fn open(&self, sent: &SentFile) -> crate::Result<FilePlan> {
        let file = Arc::new(sent.seen.found(self)?);
        let mut layout = self.layouts.of(&file, sent)?;
        if let Some(view) = &sent.view {
            layout = Arc::new(Arc::clone(view).apply(&layout, &file.name)?);
        }
        Ok(FilePlan::whole(file, layout, sent.dataset_file_count))
    }
}

impl FileSource for SentSource {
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
        Ok(Some(Arc::new(SentSource { projection, ..self.clone() })))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dataset::listing::StorageContext;

    #[test]
    fn an_executor_says_which_file_it_misses_and_which_is_another() {
        let dir = tempfile::tempdir().expect("dir");
        let path = dir.path().join("a.csv");
        std::fs::write(&path, "x\n1\n").expect("written");
        let metadata = std::fs::metadata(&path).expect("metadata");
        let seen =
            FileVersion::of(&SourceFile::local("a.csv", path.clone(), &metadata)).expect("a file");
        let host = Host::new("7".into(), StorageContext::default(), None);
        assert!(seen.found(&host).is_ok());
        let other = FileVersion { modified_ns: seen.modified_ns + 1, ..seen.clone() };
        let error = other.found(&host).expect_err("another time").to_string();
        assert!(error.contains("executor 7 sees a different version of"), "{error}");
        std::fs::write(&path, "x\n1\n2\n").expect("written");
        let error = seen.found(&host).expect_err("another length").to_string();
        assert!(error.contains("6 bytes on the executor, 4 bytes on the client"), "{error}");
        std::fs::remove_file(&path).expect("removed");
        let error = seen.found(&host).expect_err("gone").to_string();
        assert!(error.contains("executor 7 cannot access") && error.contains("a.csv"), "{error}");
    }
}
