//! The `parquet_schema`, `parquet_file_metadata`, `parquet_kv_metadata` and `parquet_full_metadata`
//! table functions, with DuckDB's columns. Each footer is described on its own, so the files need
//! no common schema.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, BinaryArray, Int64Array, ListArray, RecordBatch, StructArray,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::compute::concat_batches;
use datafusion::arrow::datatypes::Field;
use datafusion::common::{Result, internal_err};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::basic::{ColumnOrder, ConvertedType, LogicalType, Repetition, TimeUnit};
use parquet::file::metadata::{FileMetaData, KeyValue, ParquetMetaData};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use swath_common::sql_type::sql_type_name;
use swath_formats::parquet::Footer;
use swath_formats::source_file::SourceFile;

use super::contents::read_each;
use super::files::{numbers, strings};
use super::parquet_chunks::chunks_table;

/// What a function shows of a footer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FooterPart {
    Schema,
    File,
    KeyValues,
    /// The other parts and the column chunks, as lists in one row.
    All,
}

/// Describes the footers of one or more files.
pub(super) fn footer_table(part: FooterPart, files: &[Arc<SourceFile>]) -> Result<RecordBatch> {
    let batches = read_each(files, |file| describe(part, file))?;
    let Some(first) = batches.first() else { return internal_err!("a listing has no files") };
    Ok(concat_batches(&first.schema(), &batches)?)
}

fn describe(part: FooterPart, file: &Arc<SourceFile>) -> Result<RecordBatch> {
    let footer = Footer::read(file)?;
    let (name, metadata) = (file.name.as_str(), footer.metadata.file_metadata());
    let nested = |rows: RecordBatch| one_list(Arc::new(StructArray::from(rows)));
    match part {
        FooterPart::Schema => schema_rows(name, metadata),
        FooterPart::File => file_row(file, &footer.metadata),
        FooterPart::KeyValues => key_value_rows(name, metadata),
        FooterPart::All => batch([
            ("parquet_file_metadata", nested(file_row(file, &footer.metadata)?)?),
            ("parquet_metadata", nested(chunks_table([(name, footer.metadata.as_ref())])?)?),
            ("parquet_schema", nested(schema_rows(name, metadata)?)?),
            ("parquet_kv_metadata", nested(key_value_rows(name, metadata)?)?),
        ]),
    }
}

fn batch<const N: usize>(columns: [(&str, ArrayRef); N]) -> Result<RecordBatch> {
    Ok(RecordBatch::try_from_iter_with_nullable(columns.map(|(name, array)| (name, array, true)))?)
}

/// One row that holds all items as a list.
fn one_list(items: ArrayRef) -> Result<ArrayRef> {
    let field = Arc::new(Field::new_list_field(items.data_type().clone(), true));
    Ok(Arc::new(ListArray::try_new(field, OffsetBuffer::from_lengths([items.len()]), items, None)?))
}

fn integers<T>(rows: &[T], of: impl Fn(&T) -> Option<i64>) -> ArrayRef {
    Arc::new(rows.iter().map(of).collect::<Int64Array>())
}

fn file_row(file: &Arc<SourceFile>, footer: &ParquetMetaData) -> Result<RecordBatch> {
    let metadata = footer.file_metadata();
    // The file ends with the length of its footer and four magic bytes.
    let mut footer_len = [0; 4];
    file.read_at(&mut footer_len, file.identity.len.saturating_sub(8))?;
    let orders = metadata.column_orders().map_or(&[][..], Vec::as_slice);
    let orders = strings(orders, |order| match order {
        ColumnOrder::TYPE_DEFINED_ORDER(_) => {
            Some("ColumnOrder(TYPE_ORDER=TypeDefinedOrder())".into())
        }
        _ => None,
    });
    let text = |value: Option<&str>| strings(&[value], |value| value.map(String::from));
    let integer = |value: i64| integers(&[value], |value| Some(*value));
    let size = |value: u64| numbers(&[value], |value| Some(*value));
    batch([
        ("file_name", text(Some(&file.name))),
        ("created_by", text(metadata.created_by())),
        ("num_rows", integer(metadata.num_rows())),
        ("num_row_groups", integer(footer.num_row_groups() as i64)),
        ("format_version", integer(metadata.version().into())),
        // Encrypted files are not supported.
        ("encryption_algorithm", text(None)),
        ("footer_signing_key_metadata", text(None)),
        ("file_size_bytes", size(file.identity.len)),
        ("footer_size", size(u32::from_le_bytes(footer_len).into())),
        ("column_orders", one_list(orders)?),
    ])
}

fn key_value_rows(name: &str, metadata: &FileMetaData) -> Result<RecordBatch> {
    let pairs: &[KeyValue] = metadata.key_value_metadata().map_or(&[], Vec::as_slice);
    let keys: BinaryArray = pairs.iter().map(|pair| Some(&pair.key)).collect();
    let values: BinaryArray = pairs.iter().map(|pair| pair.value.as_ref()).collect();
    batch([
        ("file_name", strings(pairs, |_| Some(name.to_string()))),
        ("key", Arc::new(keys) as ArrayRef),
        ("value", Arc::new(values) as ArrayRef),
    ])
}

/// A node of a Parquet schema.
struct Node {
    id: i64,
    element: TypePtr,
    sql_type: Option<String>,
}

/// The nodes in the order of the footer: each is followed by its descendants.
fn schema_nodes(metadata: &FileMetaData) -> Vec<Node> {
    let mut pending = vec![(metadata.schema_descr().root_schema_ptr(), None)];
    let mut nodes: Vec<Node> = Vec::new();
    while let Some((element, sql_type)) = pending.pop() {
        let is_collection = matches!(
            element.get_basic_info().converted_type(),
            ConvertedType::LIST | ConvertedType::MAP
        );
        let children = if element.is_group() { element.get_fields() } else { &[] };
        for child in children.iter().rev() {
            // The repeated group of a list or map has no type of its own.
            let inherits = is_collection && child.is_group();
            let child_type = if inherits { Option::clone(&sql_type) } else { sql_type_of(child) };
            pending.push((Arc::clone(child), child_type));
        }
        nodes.push(Node { id: nodes.len() as i64, element, sql_type });
    }
    nodes
}

fn sql_type_of(element: &TypePtr) -> Option<String> {
    match element.get_basic_info().logical_type_ref() {
        Some(LogicalType::Uuid) => return Some("UUID".into()),
        Some(LogicalType::Json) => return Some("JSON".into()),
        _ => {}
    }
    let root = Type::group_type_builder("schema").with_fields(vec![Arc::clone(element)]);
    let root = SchemaDescriptor::new(Arc::new(root.build().ok()?));
    let schema = parquet_to_arrow_schema(&root, None).ok()?;
    Some(sql_type_name(schema.fields().first()?.data_type()))
}

fn schema_rows(name: &str, metadata: &FileMetaData) -> Result<RecordBatch> {
    let nodes = schema_nodes(metadata);
    let text = |of: fn(&Type) -> Option<String>| strings(&nodes, |node| of(&node.element));
    let integer =
        |of: fn(&Type) -> Option<i32>| integers(&nodes, |node| of(&node.element).map(i64::from));
    batch([
        ("file_name", strings(&nodes, |_| Some(name.to_string()))),
        ("name", text(|it| Some(it.name().to_string()))),
        ("type", text(|it| it.is_primitive().then(|| it.get_physical_type().to_string()))),
        ("type_length", text(type_length)),
        ("repetition_type", text(|it| repetition(it).map(|it| it.to_string()))),
        ("num_children", integer(|it| it.is_group().then(|| it.get_fields().len() as i32))),
        ("converted_type", text(converted_type)),
        ("scale", integer(|it| is_decimal(it).then(|| it.get_scale()))),
        ("precision", integer(|it| is_decimal(it).then(|| it.get_precision()))),
        ("field_id", integer(|it| it.get_basic_info().has_id().then(|| it.get_basic_info().id()))),
        ("logical_type", text(|it| it.get_basic_info().logical_type_ref().map(logical_type))),
        ("duckdb_type", strings(&nodes, |node| node.sql_type.clone())),
        ("column_id", integers(&nodes, |node| Some(node.id))),
    ])
}

fn type_length(element: &Type) -> Option<String> {
    match element {
        Type::PrimitiveType { type_length: len @ 1.., .. } => Some(len.to_string()),
        _ => None,
    }
}

fn repetition(element: &Type) -> Option<Repetition> {
    let info = element.get_basic_info();
    info.has_repetition().then(|| info.repetition())
}

fn converted_type(element: &Type) -> Option<String> {
    let converted = element.get_basic_info().converted_type();
    (converted != ConvertedType::NONE).then(|| converted.to_string())
}

fn is_decimal(element: &Type) -> bool {
    element.is_primitive() && element.get_basic_info().converted_type() == ConvertedType::DECIMAL
}

/// A logical type as Thrift prints it, which is how DuckDB shows it.
fn logical_type(logical: &LogicalType) -> String {
    let temporal = |name: &str, is_utc: bool, unit: &TimeUnit| {
        let units = match unit {
            TimeUnit::MILLIS => "MILLIS=MilliSeconds(), MICROS=<null>, NANOS=<null>",
            TimeUnit::MICROS => "MILLIS=<null>, MICROS=MicroSeconds(), NANOS=<null>",
            TimeUnit::NANOS => "MILLIS=<null>, MICROS=<null>, NANOS=NanoSeconds()",
        };
        format!("{name}Type(isAdjustedToUTC={}, unit=TimeUnit({units}))", u8::from(is_utc))
    };
    match logical {
        LogicalType::Decimal(it) => {
            format!("DecimalType(scale={}, precision={})", it.scale, it.precision)
        }
        LogicalType::Integer(it) => {
            format!("IntType(bitWidth={}, isSigned={})", it.bit_width, u8::from(it.is_signed))
        }
        LogicalType::Time(it) => temporal("Time", it.is_adjusted_to_u_t_c, &it.unit),
        LogicalType::Timestamp(it) => temporal("Timestamp", it.is_adjusted_to_u_t_c, &it.unit),
        LogicalType::Unknown => "NullType()".into(),
        LogicalType::Uuid => "UUIDType()".into(),
        other => {
            let name = format!("{other:?}");
            format!("{}Type()", name.split(['(', ' ']).next().unwrap_or_default())
        }
    }
}
