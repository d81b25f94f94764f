//! Parquet templates: an existing file, whose schema and metadata a new one takes.
//!
//! swath reads many Parquet types as one SQL type. Other tools distinguish them, and reject a
//! directory whose files differ in a time zone, an annotation or the kind of string. So a column
//! with the name and the SQL type of one in the template gets the same declaration.
//!
//! Invariant: a template changes how values are declared, never which values are written.
//!
//! A column keeps its time zone, annotation, field ID and Arrow type, but not every encoding: a
//! time in milliseconds is written in a finer unit, and a 16-bit float in 32 bits.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema};
use parquet::arrow::{ARROW_SCHEMA_META_KEY, encode_arrow_schema};
use parquet::basic::Type as PhysicalType;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::metadata::{ColumnChunkMetaData, KeyValue};
use parquet::schema::types::{ColumnDescPtr, SchemaDescriptor, Type, TypePtr};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use swath_common::arrow_serde;
use swath_common::logical_type::{LogicalType, marked_type};
use swath_formats::parquet::ParquetLayout;
use swath_formats::parquet::original::{map_leaf_types, value_field};
use swath_formats::parquet::raw_types::{has_raw_values, without_time_marks};

use super::parquet_nodes::{deserialize_node, optional_node, serialize_node, with_ids_of};

/// The metadata keys in which other tools store a schema. They prefer it to the Parquet schema, but
/// do not require it.
pub(crate) const SCHEMA_KEYS: [&str; 3] =
    ["org.apache.spark.sql.parquet.row.metadata", "parquet.avro.schema", "avro.schema"];
const PANDAS: &str = "pandas";
const GEO: &str = "geo";

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ParquetTemplate {
    columns: Vec<Column>,
    /// Whether the file has an Arrow schema. Some readers choose other types without one.
    has_hint: bool,
    /// The key-value metadata that is not about the rows of the file, or about its writer.
    metadata: BTreeMap<String, String>,
    keeps_int96: bool,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Column {
    /// As swath reads it.
    #[serde(with = "arrow_serde")]
    field: FieldRef,
    /// As the Arrow schema in the footer has it.
    #[serde(with = "arrow_serde")]
    hint: FieldRef,
    #[serde(serialize_with = "serialize_node", deserialize_with = "deserialize_node")]
    node: TypePtr,
    logical_type: Option<LogicalType>,
}

/// The footer of a new file.
pub(super) struct Declaration {
    pub(super) leaves: SchemaDescriptor,
    /// With the Arrow schema.
    pub(super) metadata: Vec<KeyValue>,
}

impl ParquetTemplate {
    /// For a file that joins this one in its directory.
    pub fn for_sibling(footer: &ParquetLayout) -> Self {
        let (file, hints) = (footer.file_metadata(), footer.hinted_schema().ok());
        let columns = footer.schema.fields().iter().filter_map(|field| {
            let node =
                file.schema().get_fields().iter().find(|node| node.name() == field.name())?;
            let (_, hint) = hints.as_ref()?.fields().find(field.name())?;
            if has_raw_values(field) {
                return None;
            }
            let field = without_time_marks(field);
            let hint = Arc::clone(hint);
            let (node, logical_type) =
                (Arc::clone(node), footer.logical_types().get(field.name()).cloned());
            Some(Column { field, hint, node, logical_type })
        });
        let mut pairs = file.key_value_metadata().into_iter().flatten();
        ParquetTemplate {
            columns: columns.collect(),
            has_hint: pairs.any(|pair| pair.key == ARROW_SCHEMA_META_KEY),
            metadata: read_metadata(footer),
            keeps_int96: true,
        }
    }

    /// For a copy of the rows of some files. It has only the metadata on which they agree.
    pub fn for_copy<'a>(mut footers: impl Iterator<Item = &'a ParquetLayout>) -> Option<Self> {
        let first = footers.next()?;
        let mut template = ParquetTemplate { keeps_int96: false, ..Self::for_sibling(first) };
        let pairs = |footer: &'a ParquetLayout| footer.file_metadata().key_value_metadata();
        // INT96 is deprecated, so a copy does not have it.
        template.columns.retain(|column| column.field == column.hint);
        for footer in footers {
            if !template.metadata.is_empty() && pairs(footer) != pairs(first) {
                let other = read_metadata(footer);
                template.metadata.retain(|key, value| other.get(key) == Some(value));
            }
            // The values of a column may be JSON in one file and any string in another.
            let nodes = footer.file_metadata().schema().get_fields();
            template.columns.retain(|column| nodes.contains(&column.node));
        }
        Some(template)
    }

    /// Drops the columns that have another logical type than their mark in `schema`.
    pub fn for_types_of(mut self, schema: &Schema) -> Self {
        self.columns.retain(|column| {
            let new = schema.fields().find(column.field.name());
            new.is_none_or(|(_, field)| marked_type(field) == column.logical_type)
        });
        self
    }

    /// The logical type of a column, if the file has that column and a type for it.
    pub(super) fn find_logical_type(&self, field: &Field) -> Option<Option<LogicalType>> {
        let is_similar = |column: &&Column| column.field.name().eq_ignore_ascii_case(field.name());
        let column = self.find_column(field).or_else(|| self.columns.iter().find(is_similar))?;
        (!column.field.data_type().is_null()).then(|| column.logical_type.clone())
    }

    fn find_column(&self, field: &Field) -> Option<&Column> {
        self.columns.iter().find(|column| column.field.name() == field.name())
    }

    /// Whether a column is declared as optional even if it has no NULL.
    pub(super) fn is_optional(&self, field: &Field) -> bool {
        self.find_column(field).is_some_and(|column| column.field.is_nullable())
    }

    /// Whether a column is written as INT96.
    pub(super) fn is_int96(&self, field: &Field) -> bool {
        self.keeps_int96
            && self.find_column(field).is_some_and(|Column { field: own, node, .. }| {
                node.is_primitive()
                    && node.get_physical_type() == PhysicalType::INT96
                    && matches!((own.data_type(), field.data_type()),
                        (DataType::Timestamp(unit, zone), DataType::Timestamp(new_unit, new_zone))
                            if new_unit <= unit && zone.is_some() == new_zone.is_some())
            })
    }

    /// Declares the columns `schema`, which would otherwise have the nodes of `leaves`.
    pub(super) fn declare(
        &self,
        schema: &Schema,
        leaves: &SchemaDescriptor,
    ) -> Result<Declaration> {
        let (mut fields, mut nodes, mut kept) = (Vec::new(), Vec::new(), Vec::new());
        for (field, node) in schema.fields().iter().zip(leaves.root_schema().get_fields()) {
            let (field, node) = match self.find_column(field) {
                Some(own) if self.is_int96(field) || has_same_values(&own.field, field) => {
                    kept.push(field.name().as_str());
                    let hint = own.hint.as_ref().clone().with_nullable(field.is_nullable());
                    let stored = match field.is_nullable() {
                        true => optional_node(&own.node)?,
                        false => Arc::clone(&own.node),
                    };
                    let node = match self.is_int96(field) || has_same_encoding(&stored, node)? {
                        true => stored,
                        false => with_ids_of(node, &stored)?,
                    };
                    (widen_dictionaries(&Arc::new(hint)), node)
                }
                Some(own) => (Arc::clone(field), with_ids_of(node, &own.node)?),
                None => (Arc::clone(field), Arc::clone(node)),
            };
            fields.push(field);
            nodes.push(node);
        }
        let mut metadata = self.metadata.clone();
        let are_all_kept = kept.len() == fields.len();
        if !are_all_kept || kept.len() != self.columns.len() {
            metadata.retain(|key, _| !SCHEMA_KEYS.contains(&key.as_str()));
        }
        edit_json(&mut metadata, PANDAS, |pandas| restrict_pandas(pandas, &kept, schema));
        edit_json(&mut metadata, GEO, |geo| restrict_geo(geo, &kept));
        metadata.extend(schema.metadata().clone());
        if self.has_hint || !are_all_kept {
            let hint = Schema::new_with_metadata(fields, metadata.clone().into_iter().collect());
            metadata.insert(ARROW_SCHEMA_META_KEY.to_string(), encode_arrow_schema(&hint));
        }
        let root = Type::group_type_builder(leaves.name()).with_fields(nodes).build()?;
        Ok(Declaration {
            leaves: SchemaDescriptor::new(Arc::new(root)),
            metadata: metadata.into_iter().map(|(key, value)| KeyValue::new(key, value)).collect(),
        })
    }
}

/// Makes an encoded chunk one of the column `declared`, which has the same pages.
pub(super) fn declare_chunk(
    mut close: ColumnCloseResult,
    declared: ColumnDescPtr,
) -> Result<ColumnCloseResult> {
    let chunk = &close.metadata;
    if chunk.column_descr() == declared.as_ref() {
        return Ok(close);
    }
    // Timestamps in INT96 and geometries have no order.
    let has_order = chunk.column_descr().sort_order() == declared.sort_order()
        && chunk.column_type() == declared.physical_type();
    let mut builder = ColumnChunkMetaData::builder(declared)
        .set_compression(chunk.compression())
        .set_encodings_mask(*chunk.encodings_mask())
        .set_num_values(chunk.num_values())
        .set_total_compressed_size(chunk.compressed_size())
        .set_total_uncompressed_size(chunk.uncompressed_size())
        .set_dictionary_page_offset(chunk.dictionary_page_offset())
        .set_data_page_offset(chunk.data_page_offset())
        .set_unencoded_byte_array_data_bytes(chunk.unencoded_byte_array_data_bytes());
    if let Some(pages) = chunk.page_encoding_stats() {
        builder = builder.set_page_encoding_stats(pages.clone());
    }
    if let Some(statistics) = chunk.statistics().filter(|_| has_order) {
        builder = builder.set_statistics(statistics.clone());
    }
    close.metadata = builder.build()?;
    close.column_index.take_if(|_| !has_order);
    Ok(close)
}

fn read_metadata(footer: &ParquetLayout) -> BTreeMap<String, String> {
    // Spark's version decides with which calendar it reads dates.
    let is_about_writer = |key: &str| {
        ["ARROW:", "org.apache.spark.", "swath.", "writer."].iter().any(|it| key.starts_with(it))
    };
    let pairs = footer.file_metadata().key_value_metadata().into_iter().flatten();
    let pairs = pairs.filter(|it| !is_about_writer(&it.key) || SCHEMA_KEYS.contains(&&*it.key));
    let mut metadata = pairs.filter_map(|it| Some((it.key.clone(), it.value.clone()?))).collect();
    edit_json(&mut metadata, PANDAS, |pandas| {
        for index in pandas.get_mut("index_columns")?.as_array_mut()? {
            // A named range is read as a column, and so is written as one.
            if index["kind"] == "range" {
                *index = index["name"].take();
            }
        }
        Some(())
    });
    edit_json(&mut metadata, GEO, |geo| {
        for column in geo.get_mut("columns")?.as_object_mut()?.values_mut() {
            let column = column.as_object_mut()?;
            column.remove("bbox");
            // An empty list means that the types are not known.
            if column.get("encoding")? == "WKB" {
                column.insert("geometry_types".to_string(), json!([]));
            }
        }
        Some(())
    });
    metadata
}

/// Removes the key if its value is not JSON, or if `edit` returns `None`.
fn edit_json(
    metadata: &mut BTreeMap<String, String>,
    key: &str,
    edit: impl FnOnce(&mut Value) -> Option<()>,
) {
    let value = metadata.remove(key).and_then(|text| serde_json::from_str(&text).ok());
    if let Some(mut value) = value
        && edit(&mut value).is_some()
    {
        metadata.insert(key.to_string(), value.to_string());
    }
}

/// Restricts the pandas metadata to the columns `kept`, so that pandas takes the types of the
/// others from the file.
fn restrict_pandas(pandas: &mut Value, kept: &[&str], schema: &Schema) -> Option<()> {
    let is_written = |name: &Value| name.as_str().is_some_and(|it| schema.index_of(it).is_ok());
    let indexes = pandas.get_mut("index_columns")?.as_array_mut()?;
    indexes.retain(is_written);
    let indexes = indexes.clone();
    let columns = pandas.get_mut("columns")?.as_array_mut()?;
    columns.retain(|column| kept.iter().any(|name| column["field_name"] == *name));
    for name in indexes {
        if !columns.iter().any(|column| column["field_name"] == name) {
            columns.push(untyped_pandas_column(&name, &name));
        }
    }
    Some(())
}

/// The description of a column whose type pandas takes from the file.
pub(crate) fn untyped_pandas_column(label: &Value, name: &Value) -> Value {
    json!({
        "name": label, "field_name": name,
        "pandas_type": "object", "numpy_type": "object", "metadata": null,
    })
}

fn restrict_geo(geo: &mut Value, kept: &[&str]) -> Option<()> {
    let columns = geo.get_mut("columns")?.as_object_mut()?;
    columns.retain(|name, _| kept.contains(&name.as_str()));
    for column in columns.values_mut() {
        let covering = column["covering"]["bbox"]["xmin"][0].as_str();
        if covering.is_some_and(|name| !kept.contains(&name)) {
            column.as_object_mut()?.remove("covering");
        }
    }
    let first = json!(columns.keys().next()?);
    let primary = geo.get_mut("primary_column")?;
    if !kept.iter().any(|name| primary == name) {
        *primary = first;
    }
    Some(())
}

/// Whether the types differ at most in their representation and in the name of a time zone.
fn has_same_values(stored: &FieldRef, new: &FieldRef) -> bool {
    fn simplify(data_type: &DataType) -> DataType {
        let item = |field: &Field| Field::new("", simplify(field.data_type()), true);
        match data_type {
            DataType::Timestamp(unit, Some(_)) => DataType::Timestamp(*unit, Some("".into())),
            DataType::List(field) | DataType::LargeList(field) => {
                DataType::List(item(field).into())
            }
            DataType::FixedSizeList(field, len) => {
                DataType::FixedSizeList(item(field).into(), *len)
            }
            DataType::Map(entries, _) => match entries.data_type() {
                DataType::Struct(pair) => {
                    let pair = DataType::Struct(pair.iter().map(|it| item(it)).collect());
                    DataType::Map(Field::new("", pair, false).into(), false)
                }
                _ => data_type.clone(),
            },
            DataType::Struct(fields) => {
                DataType::Struct(fields.iter().map(|it| item(it).with_name(it.name())).collect())
            }
            other => other.clone(),
        }
    }
    simplify(value_field(stored).data_type()) == simplify(value_field(new).data_type())
}

/// Whether the pages of one node are valid pages of the other.
fn has_same_encoding(one: &TypePtr, other: &TypePtr) -> Result<bool> {
    let describe = |node: &TypePtr| -> Result<Vec<_>> {
        let root = Type::group_type_builder("").with_fields(vec![Arc::clone(node)]).build()?;
        let schema = SchemaDescriptor::new(Arc::new(root));
        let leaves = schema.columns().iter().map(|leaf| {
            let is_fixed = leaf.physical_type() == PhysicalType::FIXED_LEN_BYTE_ARRAY;
            let levels =
                (leaf.max_def_level(), leaf.max_rep_level(), leaf.repeated_ancestor_def_level());
            (leaf.physical_type(), is_fixed.then(|| leaf.type_length()), levels)
        });
        Ok(leaves.collect())
    };
    Ok(describe(one)? == describe(other)?)
}

/// New categories could exceed a narrow index type.
pub(crate) fn widen_dictionaries(field: &FieldRef) -> FieldRef {
    map_leaf_types(field, |leaf| match leaf {
        DataType::Dictionary(keys, values) if keys.primitive_width() < Some(4) => {
            DataType::Dictionary(Box::new(DataType::Int32), values.clone())
        }
        other => other.clone(),
    })
}
