//! The wire format of a described scan: DataFusion's protobuf messages inside a postcard message.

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
use swath_formats::csv::split::SplitBoundaries;

use super::{
    FileDescriptor, ScanDescriptor, ScanReader, SplitDescriptor, as_described_scan, map_file_groups,
};

/// The serialized form of a described scan. Files and split points are stored once, however many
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
    files: Vec<FileDescriptor>,
    cuts: Vec<SplitBoundaries>,
    groups: Vec<Vec<EncodedSplit>>,
}

/// A [`SplitDescriptor`] as indices: of the file, and of the split points and the byte range.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct EncodedSplit {
    file: usize,
    piece: Option<(usize, usize)>,
}

/// Serializes a node, or returns `None` if it is not a described scan.
pub(crate) fn encode(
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
        for descriptor in
            group.files().iter().filter_map(|file| file.extension::<SplitDescriptor>())
        {
            let file = *file_idx.entry(Arc::as_ptr(&descriptor.file)).or_insert_with(|| {
                files.push(descriptor.file.as_ref().clone());
                files.len() - 1
            });
            let piece = descriptor.piece.as_ref().map(|(points, idx)| {
                let cut = *cuts_idx.entry(Arc::as_ptr(points)).or_insert_with(|| {
                    cuts.push(points.as_ref().clone());
                    cuts.len() - 1
                });
                (cut, *idx)
            });
            entries.push(EncodedSplit { file, piece });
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
        cuts,
        groups,
    };
    match postcard::to_stdvec(&encoded) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) => internal_err!("cannot encode a scan: {error}"),
    }
}

/// The inverse of [`encode`].
pub(crate) fn decode(
    bytes: &[u8],
    context: &TaskContext,
    codec: &dyn PhysicalExtensionCodec,
    converter: &dyn PhysicalProtoConverterExtension,
) -> Result<Arc<dyn ExecutionPlan>> {
    let Ok(encoded) = postcard::from_bytes::<EncodedScan>(bytes) else {
        return internal_err!("cannot decode a scan");
    };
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
    let files: Vec<Arc<FileDescriptor>> = encoded.files.into_iter().map(Arc::new).collect();
    let cuts: Vec<Arc<SplitBoundaries>> = encoded.cuts.into_iter().map(Arc::new).collect();
    let mut entries = encoded.groups.iter().flatten();
    let groups = map_file_groups(&config.file_groups, |_, copy| {
        let Some(entry) = entries.next() else {
            return internal_err!("an encoded scan has fewer entries than files");
        };
        let Some(descriptor) = files.get(entry.file) else {
            return internal_err!("an encoded scan refers to an unknown file");
        };
        let piece = match &entry.piece {
            Some((points, idx)) => match cuts.get(*points) {
                Some(cuts) => Some((Arc::clone(cuts), *idx)),
                None => return internal_err!("an encoded scan refers to unknown splits"),
            },
            None => None,
        };
        Ok(copy.with_extension(SplitDescriptor { file: Arc::clone(descriptor), piece }))
    })?;
    let config = FileScanConfigBuilder::from(config).with_file_groups(groups).build();
    Ok(DataSourceExec::from_data_source(config))
}
