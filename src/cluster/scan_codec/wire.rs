//! The wire format of a described scan: DataFusion's protobuf messages inside a compressed
//! postcard message.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::{Result, internal_err};
use datafusion::datasource::physical_plan::FileScanConfigBuilder;
use datafusion::datasource::source::DataSourceExec;
use datafusion::datasource::table_schema::TableSchema;
use datafusion::execution::TaskContext;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion_datasource::projection::SplitProjection;
use datafusion_proto::physical_plan::from_proto::parse_protobuf_file_scan_config;
use datafusion_proto::physical_plan::to_proto::serialize_file_scan_config;
use datafusion_proto::physical_plan::{
    PhysicalExtensionCodec, PhysicalPlanDecodeContext, PhysicalProtoConverterExtension,
};
use datafusion_proto::protobuf;
use prost::Message;
use serde::{Deserialize, Serialize};

use super::{
    FileDescriptor, Part, ScanDescriptor, ScanReader, SplitDescriptor, TaskSplits,
    as_described_scan, splits_of,
};
use crate::codec::packing;

/// The serialized form of a described scan. Files and readings are stored once, however many
/// splits refer to them.
#[derive(Debug, Serialize, Deserialize)]
struct EncodedScan {
    reading: ScanReader,
    label: String,
    /// DataFusion's `FileScanExecConf` message.
    config: Vec<u8>,
    /// The file schema, the partition columns and the virtual columns.
    schemas: [Vec<u8>; 3],
    predicate: Option<Vec<u8>>,
    files: Vec<Arc<FileDescriptor>>,
    readings: Vec<Arc<[u8]>>,
    groups: Vec<Vec<EncodedSplit>>,
}

/// A [`SplitDescriptor`] with positions in the lists of its scan.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct EncodedSplit {
    file: usize,
    reading: usize,
    part: Part,
}

/// The position of a value in a list, to which it is added if it is new.
fn intern<T: ?Sized>(
    value: &Arc<T>,
    list: &mut Vec<Arc<T>>,
    known: &mut HashMap<usize, usize>,
) -> usize {
    *known.entry(Arc::as_ptr(value).addr()).or_insert_with(|| {
        list.push(Arc::clone(value));
        list.len() - 1
    })
}

/// Serializes a node, or returns `None` if it is not a described scan.
pub(crate) fn encode(
    node: &Arc<dyn ExecutionPlan>,
    codec: &dyn PhysicalExtensionCodec,
    converter: &dyn PhysicalProtoConverterExtension,
) -> Result<Option<Vec<u8>>> {
    let Some((config, source)) = as_described_scan(node) else { return Ok(None) };
    let (mut files, mut readings, mut known) = (Vec::new(), Vec::new(), HashMap::new());
    let mut encode_split = |split: &SplitDescriptor| EncodedSplit {
        file: intern(&split.file, &mut files, &mut known),
        reading: intern(&split.reading, &mut readings, &mut known),
        part: split.part,
    };
    let groups = config.file_groups.iter();
    let groups = groups.map(|it| splits_of(it).iter().map(&mut encode_split).collect()).collect();
    let schema = |fields: datafusion::arrow::datatypes::Fields| -> Result<Vec<u8>> {
        let schema = datafusion::arrow::datatypes::Schema::new(fields);
        let schema: datafusion_proto::protobuf::Schema = (&schema).try_into()?;
        Ok(schema.encode_to_vec())
    };
    let table = &source.table_schema;
    let predicate = source.predicate.as_ref();
    let encoded = EncodedScan {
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
        readings,
        groups,
    };
    packing::pack(&encoded).map(Some)
}

/// The inverse of [`encode`].
pub(crate) fn decode(
    bytes: &[u8],
    context: &TaskContext,
    codec: &dyn PhysicalExtensionCodec,
    converter: &dyn PhysicalProtoConverterExtension,
) -> Result<Arc<dyn ExecutionPlan>> {
    let encoded: EncodedScan = packing::unpack(bytes)?;
    let schema = |bytes: &[u8]| -> Result<datafusion::arrow::datatypes::Schema> {
        match datafusion_proto::protobuf::Schema::decode(bytes) {
            Ok(schema) => Ok((&schema).try_into()?),
            Err(error) => internal_err!("cannot decode the schema of a scan: {error}"),
        }
    };
    let [file_schema, partition_columns, virtual_columns] = &encoded.schemas;
    let fields = |bytes: &[u8]| -> Result<Vec<_>> { Ok(schema(bytes)?.fields().to_vec()) };
    let table_schema = TableSchema::builder(Arc::new(schema(file_schema)?))
        .with_table_partition_cols(fields(partition_columns)?)
        .with_virtual_columns(fields(virtual_columns)?)
        .build();
    let decoding = PhysicalPlanDecodeContext::new(context, codec);
    let expr = |bytes: &[u8]| match protobuf::PhysicalExprNode::decode(bytes) {
        Ok(node) => converter.proto_to_physical_expr(&node, table_schema.table_schema(), &decoding),
        Err(error) => internal_err!("cannot decode the predicate of a scan: {error}"),
    };
    let source = ScanDescriptor {
        reading: Arc::new(encoded.reading),
        label: encoded.label,
        projection: SplitProjection::unprojected(&table_schema),
        predicate: encoded.predicate.as_deref().map(expr).transpose()?,
        table_schema,
        metrics: ExecutionPlanMetricsSet::new(),
    };
    let Ok(config) = protobuf::FileScanExecConf::decode(encoded.config.as_slice()) else {
        return internal_err!("cannot decode the configuration of a scan");
    };
    let config = parse_protobuf_file_scan_config(&config, &decoding, converter, Arc::new(source))?;
    let decode_split = |split: &EncodedSplit| {
        let (file, reading) =
            (encoded.files.get(split.file)?, encoded.readings.get(split.reading)?);
        Some(SplitDescriptor {
            file: Arc::clone(file),
            reading: Arc::clone(reading),
            part: split.part,
        })
    };
    let groups = encoded.groups.iter().map(|splits| {
        Some(TaskSplits(splits.iter().map(decode_split).collect::<Option<_>>()?).into_group())
    });
    let Some(groups) = groups.collect() else {
        return internal_err!("an encoded scan refers to an unknown file");
    };
    let config = FileScanConfigBuilder::from(config).with_file_groups(groups).build();
    Ok(DataSourceExec::from_data_source(config))
}
