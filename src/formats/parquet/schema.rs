//! The schema of a Parquet file in Arrow types.
//!
//! The `parquet` crate rejects a whole file for one type that it does not know, and drops the
//! months of intervals. So it gets a footer in which such columns are plain numbers or bytes.
//!
//! Invariant: each of those columns is either decoded by [`super::raw_types`] or listed as
//! unsupported, so its stored form is never taken for its value.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use datafusion::arrow::datatypes::{
    DECIMAL256_MAX_PRECISION, DataType, FieldRef, Schema, SchemaRef,
};
use datafusion::datasource::physical_plan::parquet::Int96Coercer;
use parking_lot::Mutex;
use parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema, parquet_to_arrow_schema};
use parquet::basic::{ConvertedType, LogicalType, Type as PhysicalType};
use parquet::errors::Result;
use parquet::file::metadata::{FileMetaData, KeyValue, ParquetMetaData};
use parquet::schema::types::{
    ColumnDescPtr, ColumnDescriptor, SchemaDescPtr, SchemaDescriptor, Type, TypePtr,
};
use swath_common::logical_type;
use swath_common::nested_types::{list_item, map_scalar_types};

use super::arrow_hint::{ArrowHint, HintedType};
use super::legacy_calendar::LegacyCalendar;
use super::raw_types::{RawType, decoded_type, map_leaves, without_time_marks};
use super::table_view::rebuild;
use super::{int96, periods, variant, viewed};
use crate::{FileLayout, Found};

const DECIMAL_LEN_MAX_BYTES: i32 = 32;
/// The metadata key under which swath records, by column name, the logical types that the
/// annotations of its files do not describe.
pub const LOGICAL_TYPES_KEY: &str = "swath.logical_types";

#[derive(Clone)]
pub(super) struct FileSchema {
    /// The columns as the `parquet` crate reads them.
    pub(super) arrow: SchemaRef,
    /// For each column that cannot be read, the name of the type in it that is not supported.
    pub(super) unsupported: BTreeMap<String, String>,
    /// The columns that are or contain JSON, VARIANT or UUID values.
    pub(super) logical_types: BTreeMap<String, logical_type::LogicalType>,
    /// Whether the footer has an Arrow schema that is invalid or does not match the columns.
    pub(super) has_unusable_hint: bool,
    /// The leaf columns that may have nanoseconds which reading drops.
    pub(super) truncated_leaves: Vec<usize>,
    /// The position and the path of each INT96 leaf column.
    pub(super) int96_leaves: Vec<(usize, String)>,
    pub(super) calendar: LegacyCalendar,
    /// The schema and the key-value metadata for the crate, unless it can use the stored ones.
    replacement: Option<(SchemaDescPtr, Vec<KeyValue>)>,
}

impl FileSchema {
    /// The schema of a footer. The last one is remembered, because the files of a directory
    /// usually share it.
    pub(super) fn from_footer(file: &FileMetaData) -> Result<Arc<Self>> {
        type Known = (SchemaDescPtr, Option<Vec<KeyValue>>, Arc<FileSchema>);
        static LAST: Mutex<Option<Known>> = Mutex::new(None);
        let (described, pairs) = (file.schema_descr(), file.key_value_metadata());
        if let Some((known, known_pairs, schema)) = &*LAST.lock()
            && known.as_ref() == described
            && known_pairs.as_ref() == pairs
        {
            return Ok(Arc::clone(schema));
        }
        // Arrow panics on a type that it does not know.
        let hinted = stored_hint(file).and_then(ArrowHint::parse).and_then(|hint| {
            catch_unwind(AssertUnwindSafe(|| Self::convert(file, Some(&hint)))).ok()?.ok()
        });
        let schema = Arc::new(hinted.map_or_else(|| Self::convert(file, None), Ok)?);
        *LAST.lock() = Some((file.schema_descr_ptr(), pairs.cloned(), Arc::clone(&schema)));
        Ok(schema)
    }

    fn convert(file: &FileMetaData, hint: Option<&ArrowHint>) -> Result<Self> {
        let stored = file.schema_descr();
        let hinted_type = |leaf: usize| hint?.leaves.get(leaf).copied();
        let columns = stored.columns().iter().enumerate();
        let raw_types: Vec<Option<RawType>> =
            columns.map(|(leaf, column)| raw_type(column, hinted_type(leaf))).collect();
        let is_stripped: Vec<bool> = (stored.columns().iter().zip(&raw_types))
            .map(|(column, raw)| raw.is_some() || unsupported_type(column.self_type()).is_some())
            .collect();
        let described = match is_stripped.contains(&true) {
            true => {
                let root = strip_annotations(&stored.root_schema_ptr(), &mut is_stripped.iter())?;
                Arc::new(SchemaDescriptor::new(root))
            }
            false => file.schema_descr_ptr(),
        };
        let mut pairs = with_hint(file, hint.map(|hint| hint.encoded.clone()));
        let mut arrow = parquet_to_arrow_schema(&described, Some(&pairs))?;
        let recorded = arrow.metadata().get(LOGICAL_TYPES_KEY);
        let recorded: BTreeMap<String, logical_type::LogicalType> =
            recorded.and_then(|types| serde_json::from_str(types).ok()).unwrap_or_default();
        let mut variant_leaves = Vec::new();
        variant::find_first_leaves(stored.root_schema(), false, &mut variant_leaves);
        let has_variants = variant_leaves.contains(&true);
        if has_variants || raw_types.iter().any(Option::is_some) {
            let (marked, mut rest) = (mark_leaves(&arrow, &raw_types), &variant_leaves[..]);
            let marked = Vec::from_iter(marked.iter().map(|field| variant::mark(field, &mut rest)));
            pairs = with_hint(file, Some(encode_arrow_schema(&Schema::new(marked.clone()))));
            arrow = Schema::new_with_metadata(marked, arrow.metadata().clone());
        }
        let calendar = LegacyCalendar::from_footer(file);
        let mut fields = arrow.fields().to_vec();
        calendar.mark(&mut fields, stored);
        periods::mark(&mut fields, arrow.metadata());
        let has_time_marks = fields[..] != arrow.fields()[..];
        if has_time_marks {
            arrow = Schema::new_with_metadata(fields, arrow.metadata().clone());
            pairs = with_hint(file, Some(encode_arrow_schema(&arrow)));
        }
        let arrow = Int96Coercer::new(&described, &arrow, &int96::UNIT).coerce().unwrap_or(arrow);
        let unsupported = stored
            .root_schema()
            .get_fields()
            .iter()
            .filter_map(|column| Some((column.name().to_string(), unsupported_type(column)?)));
        let is_replaced = is_stripped.contains(&true)
            || has_variants
            || has_time_marks
            || hint.map(|hint| hint.encoded.as_str()) != stored_hint(file);
        let mut leaves = stored.columns().iter();
        let logical_types = arrow.fields().iter().filter_map(|field| {
            let annotated = annotated_type(field, recorded.get(field.name()), &mut leaves)?;
            Some((field.name().clone(), annotated))
        });
        Ok(FileSchema {
            logical_types: logical_types.collect(),
            unsupported: unsupported.collect(),
            has_unusable_hint: hint.is_none() && stored_hint(file).is_some(),
            truncated_leaves: int96::truncated_leaves(file, &arrow),
            int96_leaves: int96::find_leaves(file),
            calendar,
            replacement: is_replaced.then_some((described, pairs)),
            arrow: Arc::new(arrow),
        })
    }

    /// The same schema with other metadata on its fields.
    pub(super) fn with_marks(&self, file: &FileMetaData, marked: Vec<FieldRef>) -> Self {
        let described = self.replacement.as_ref().map(|(described, _)| Arc::clone(described));
        let arrow = Arc::new(Schema::new(marked));
        let pairs = with_hint(file, Some(encode_arrow_schema(&arrow)));
        let replacement = Some((described.unwrap_or_else(|| file.schema_descr_ptr()), pairs));
        FileSchema { arrow, replacement, ..self.clone() }
    }

    /// The schema of some `fields`, which have these `roots` and `leaves` in the Parquet schema.
    pub(super) fn select(&self, fields: &[usize], roots: &[usize], leaves: &[usize]) -> Self {
        let fields =
            Vec::from_iter(fields.iter().map(|idx| Arc::clone(&self.arrow.fields()[*idx])));
        let truncated = self.truncated_leaves.iter().flat_map(|leaf| leaves.binary_search(leaf));
        let int96 = (self.int96_leaves.iter())
            .filter_map(|(leaf, path)| Some((leaves.binary_search(leaf).ok()?, path.clone())));
        let replacement = self.replacement.as_ref();
        FileSchema {
            arrow: Arc::new(Schema::new(fields)),
            truncated_leaves: truncated.collect(),
            int96_leaves: int96.collect(),
            replacement: replacement.map(|(schema, _)| (select_roots(schema, roots), Vec::new())),
            ..self.clone()
        }
    }

    /// The columns as the `parquet` crate reads them without options.
    pub(super) fn hinted_schema(&self, file: &FileMetaData) -> Result<Schema> {
        let Some((schema, pairs)) = &self.replacement else {
            return parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata());
        };
        let marked = parquet_to_arrow_schema(schema, Some(pairs))?;
        let fields = Vec::from_iter(marked.fields().iter().map(without_time_marks));
        Ok(Schema::new_with_metadata(fields, marked.metadata))
    }

    /// The footer from which the `parquet` crate reads the columns as [`FileSchema::arrow`].
    pub(super) fn readable_footer(&self, footer: Arc<ParquetMetaData>) -> Arc<ParquetMetaData> {
        match &self.replacement {
            Some((schema, pairs)) => {
                let file = with_schema(footer.file_metadata(), schema, Some(pairs.clone()));
                Arc::new(ParquetMetaData::new(file, footer.row_groups().to_vec()))
            }
            None => footer,
        }
    }

    /// The type that a column of [`FileSchema::arrow`] has in a table. One that cannot be read is
    /// VARCHAR, which merges with the types of other files and lets most statements be planned.
    pub(super) fn column_type(&self, field: &FieldRef) -> DataType {
        match self.unsupported.contains_key(field.name()) {
            true => DataType::Utf8View,
            false => viewed(&decoded_type(field)),
        }
    }
}

/// The type in which plans read a categorical column; `None` for other columns.
pub fn categorical_values(data_type: &DataType) -> Option<DataType> {
    let DataType::Dictionary(_, values) = data_type else { return None };
    (values.is_string() || values.is_integer()).then(|| viewed(values))
}

/// Applies the option `binary_as_string`. A scan converts the values, and checks their UTF-8.
pub(super) fn with_binary_as_string(mut layout: FileLayout) -> FileLayout {
    for column in &mut layout.columns {
        let Found::Typed(data_type) = &mut column.found else { continue };
        *data_type = map_scalar_types(data_type, &|scalar| match scalar {
            DataType::Binary | DataType::LargeBinary => DataType::Utf8,
            DataType::BinaryView => DataType::Utf8View,
            other => other.clone(),
        });
    }
    layout
}

/// The same file under another schema with the same leaves.
pub(super) fn with_schema(
    file: &FileMetaData,
    schema: &SchemaDescPtr,
    pairs: Option<Vec<KeyValue>>,
) -> FileMetaData {
    let (writer, orders) = (file.created_by().map(str::to_string), file.column_orders().cloned());
    FileMetaData::new(file.version(), file.num_rows(), writer, pairs, Arc::clone(schema), orders)
}

pub(super) fn select_roots(schema: &SchemaDescriptor, roots: &[usize]) -> SchemaDescPtr {
    let root = schema.root_schema();
    let fields = roots.iter().map(|idx| Arc::clone(&root.get_fields()[*idx])).collect();
    let root = Type::GroupType { basic_info: root.get_basic_info().clone(), fields };
    Arc::new(SchemaDescriptor::new(Arc::new(root)))
}

fn stored_hint(file: &FileMetaData) -> Option<&str> {
    let pair = file.key_value_metadata()?.iter().rfind(|pair| pair.key == ARROW_SCHEMA_META_KEY)?;
    pair.value.as_deref()
}

/// The key-value metadata of a file with another Arrow schema, or with none.
fn with_hint(file: &FileMetaData, hint: Option<String>) -> Vec<KeyValue> {
    let stored = file.key_value_metadata().into_iter().flatten();
    let others = stored.filter(|pair| pair.key != ARROW_SCHEMA_META_KEY).cloned();
    others.chain(hint.map(|hint| KeyValue::new(ARROW_SCHEMA_META_KEY.to_string(), hint))).collect()
}

fn raw_type(column: &ColumnDescriptor, hinted: Option<HintedType>) -> Option<RawType> {
    let raw = match (column.converted_type(), hinted) {
        // The crate reads the part that the hint names, and the rest is zero.
        (ConvertedType::INTERVAL, Some(HintedType::PartialInterval)) => return None,
        (ConvertedType::INTERVAL, _) => RawType::Interval,
        (ConvertedType::NONE, Some(HintedType::Int128)) => RawType::Int128,
        (ConvertedType::NONE, Some(HintedType::UInt128)) => RawType::UInt128,
        _ => return None,
    };
    let is_bytes = column.physical_type() == PhysicalType::FIXED_LEN_BYTE_ARRAY;
    (is_bytes && column.type_length() == raw.len_bytes()).then_some(raw)
}

/// The logical type that the annotations of a column give it, with the parts of the `recorded` one
/// that fit them. Takes its leaves from `leaves`.
fn annotated_type(
    field: &FieldRef,
    recorded: Option<&logical_type::LogicalType>,
    leaves: &mut std::slice::Iter<'_, ColumnDescPtr>,
) -> Option<logical_type::LogicalType> {
    use logical_type::LogicalType as ColumnType;
    let data_type = field.data_type();
    let inner = match recorded {
        Some(ColumnType::List(item) | ColumnType::Map(item)) => Some(&**item),
        other => other,
    };
    let part = |name: &str| inner.and_then(|row| row.field(name));
    match data_type {
        DataType::Struct(fields) => {
            let struct_type = fields
                .iter()
                .map(|field| (field.name(), annotated_type(field, part(field.name()), leaves)));
            let struct_type = ColumnType::new_struct(struct_type);
            if variant::is_marked(field) { Some(ColumnType::Variant) } else { struct_type }
        }
        DataType::Map(entries, _) => {
            let DataType::Struct(fields) = entries.data_type() else { return None };
            let key = annotated_type(fields.first()?, part(logical_type::KEY), leaves);
            ColumnType::new_map(
                key,
                annotated_type(fields.get(1)?, part(logical_type::VALUE), leaves),
            )
        }
        _ if let Some(item) = list_item(data_type) => {
            annotated_type(item, inner, leaves).map(ColumnType::into_list)
        }
        _ => {
            let leaf = leaves.next()?;
            let is_uuid =
                leaf.self_type().get_basic_info().logical_type_ref() == Some(&LogicalType::Uuid);
            // A UUID within a nested value is read as a BLOB.
            if is_uuid && leaf.path().parts().len() == 1 && leaf.max_rep_level() == 0 {
                return Some(ColumnType::Uuid);
            }
            match (leaf.converted_type(), recorded) {
                _ if !data_type.is_string() => None,
                (ConvertedType::JSON, Some(ColumnType::Variant))
                | (ConvertedType::UTF8, Some(ColumnType::Uuid)) => recorded.cloned(),
                (ConvertedType::JSON, _) => Some(ColumnType::Json),
                _ => None,
            }
        }
    }
}

/// The name of the first type within a node that cannot be read.
fn unsupported_type(node: &Type) -> Option<String> {
    let info = node.get_basic_info();
    match (node, info.logical_type_ref()) {
        (_, Some(LogicalType::Variant(_))) if !has_variant_layout(node) => {
            Some("VARIANT with unknown fields".to_string())
        }
        (Type::GroupType { fields, .. }, _) => {
            fields.iter().find_map(|field| unsupported_type(field))
        }
        (
            Type::PrimitiveType {
                physical_type: physical @ (PhysicalType::INT32 | PhysicalType::INT64),
                ..
            },
            Some(LogicalType::_Unknown { field_id }),
        ) => Some(format!("{physical} with the unknown logical type {field_id}")),
        (Type::PrimitiveType { precision, scale, type_length, .. }, _) => {
            let is_too_wide = *precision > i32::from(DECIMAL256_MAX_PRECISION)
                || *type_length > DECIMAL_LEN_MAX_BYTES;
            (info.converted_type() == ConvertedType::DECIMAL && is_too_wide)
                .then(|| format!("DECIMAL({precision},{scale})"))
        }
    }
}

fn has_variant_layout(node: &Type) -> bool {
    let Type::GroupType { fields, .. } = node else { return false };
    fields.iter().any(|field| field.name() == "metadata" && field.is_primitive())
        && fields.iter().all(|field| variant::PARTS.contains(&field.name()))
}

/// A copy of a node in which some leaves have only their physical type.
fn strip_annotations(
    node: &TypePtr,
    is_stripped: &mut std::slice::Iter<'_, bool>,
) -> Result<TypePtr> {
    match node.as_ref() {
        Type::GroupType { fields, .. } => {
            let fields = fields.iter().map(|field| strip_annotations(field, is_stripped));
            rebuild(node, node.name(), fields.collect::<Result<_>>()?)
        }
        Type::PrimitiveType { basic_info, physical_type, type_length, .. } => {
            if is_stripped.next() != Some(&true) {
                return Ok(Arc::clone(node));
            }
            let plain = Type::primitive_type_builder(node.name(), *physical_type)
                .with_repetition(basic_info.repetition())
                .with_length(*type_length);
            plain.build().map(Arc::new)
        }
    }
}

fn mark_leaves(schema: &Schema, raw_types: &[Option<RawType>]) -> Vec<FieldRef> {
    let mut raw_types = raw_types.iter().copied();
    let mut mark = |leaf: &FieldRef| match raw_types.next().flatten() {
        Some(raw) => raw.mark(leaf),
        None => Arc::clone(leaf),
    };
    schema.fields().iter().map(|field| map_leaves(field, &mut mark)).collect()
}
