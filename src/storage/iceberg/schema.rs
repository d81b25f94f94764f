//! Iceberg schemas: types with field IDs, and their Arrow types and column mappings.
//!
//! Columns and struct fields are matched by field ID, and those of files without IDs by the name
//! mapping. A field that a file lacks has its identity partition value, its `initial-default` or
//! NULL.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field as ArrowField, TimeUnit};
use serde::Deserialize;
use serde_json::Value;
use swath_common::logical_type::LogicalType;

use crate::column_mapping::{ColumnMapping, FieldDefault, MappedField, StoredAs};

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Schema {
    #[serde(default)]
    pub schema_id: i32,
    pub fields: Vec<Field>,
}

/// A column, a struct field, the element of a list, or the key or value of a map.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Field {
    pub id: i32,
    pub name: String,
    #[serde(rename = "type")]
    pub field_type: Type,
    /// Its value in the rows that were written before it was added.
    #[serde(default)]
    pub initial_default: Value,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(try_from = "Value")]
pub enum Type {
    Primitive(Primitive),
    Variant,
    Struct(Vec<Field>),
    List(Box<Field>),
    Map(Box<[Field; 2]>),
    /// It is an error only in the schema that is read.
    Unsupported(String),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Primitive {
    /// Always NULL.
    Unknown,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Decimal(u8, i8),
    Date,
    Time,
    Timestamp {
        unit: TimeUnit,
        has_zone: bool,
    },
    String,
    Uuid,
    /// Also `fixed`.
    Binary,
}

/// The names that a field has in data files without field IDs.
pub type NameMapping = HashMap<i32, Vec<String>>;

impl Primitive {
    fn parse(name: &str) -> Option<Self> {
        let timestamp = |unit, has_zone| Primitive::Timestamp { unit, has_zone };
        Some(match name {
            "unknown" => Primitive::Unknown,
            "boolean" => Primitive::Boolean,
            "int" => Primitive::Int,
            "long" => Primitive::Long,
            "float" => Primitive::Float,
            "double" => Primitive::Double,
            "date" => Primitive::Date,
            "time" => Primitive::Time,
            "timestamp" => timestamp(TimeUnit::Microsecond, false),
            "timestamptz" => timestamp(TimeUnit::Microsecond, true),
            "timestamp_ns" => timestamp(TimeUnit::Nanosecond, false),
            "timestamptz_ns" => timestamp(TimeUnit::Nanosecond, true),
            "string" => Primitive::String,
            "uuid" => Primitive::Uuid,
            _ if name == "binary" || name.starts_with("fixed[") => Primitive::Binary,
            _ => {
                let (precision, scale) =
                    name.strip_prefix("decimal(")?.strip_suffix(')')?.split_once(',')?;
                let precision = precision.trim().parse().ok().filter(|it| (1..=38).contains(it))?;
                let scale = scale.trim().parse::<u8>().ok().filter(|it| *it <= precision)?;
                Primitive::Decimal(precision, scale.cast_signed())
            }
        })
    }

    pub fn is_floating(self) -> bool {
        matches!(self, Primitive::Float | Primitive::Double)
    }

    fn arrow_type(self, zone: &Arc<str>) -> DataType {
        match self {
            Primitive::Unknown => DataType::Null,
            Primitive::Boolean => DataType::Boolean,
            Primitive::Int => DataType::Int32,
            Primitive::Long => DataType::Int64,
            Primitive::Float => DataType::Float32,
            Primitive::Double => DataType::Float64,
            Primitive::Decimal(precision, scale) => DataType::Decimal128(precision, scale),
            Primitive::Date => DataType::Date32,
            Primitive::Time => DataType::Time64(TimeUnit::Microsecond),
            Primitive::Timestamp { unit, has_zone } => {
                DataType::Timestamp(unit, has_zone.then(|| Arc::clone(zone)))
            }
            Primitive::String => DataType::Utf8,
            Primitive::Uuid | Primitive::Binary => DataType::Binary,
        }
    }
}

impl TryFrom<Value> for Type {
    type Error = serde_json::Error;

    fn try_from(json: Value) -> Result<Self, Self::Error> {
        let part = |name: &str| -> Result<Field, Self::Error> {
            Ok(Field {
                id: i32::deserialize(&json[format!("{name}-id")])?,
                name: name.to_string(),
                field_type: Type::deserialize(&json[name])?,
                initial_default: Value::Null,
            })
        };
        Ok(match (json.as_str().map(str::to_lowercase).as_deref(), json["type"].as_str()) {
            (Some("variant"), _) => Type::Variant,
            (Some(name), _) => {
                Primitive::parse(name).map_or(Type::Unsupported(name.into()), Type::Primitive)
            }
            (_, Some("struct")) => Type::Struct(Vec::deserialize(&json["fields"])?),
            (_, Some("list")) => Type::List(Box::new(part("element")?)),
            (_, Some("map")) => Type::Map(Box::new([part("key")?, part("value")?])),
            _ => return Err(serde::de::Error::custom(format!("invalid type {json}"))),
        })
    }
}

impl Type {
    pub fn as_primitive(&self) -> Option<Primitive> {
        if let Type::Primitive(primitive) = self { Some(*primitive) } else { None }
    }

    fn children(&self) -> &[Field] {
        match self {
            Type::Struct(fields) => fields,
            Type::List(element) => std::slice::from_ref(element),
            Type::Map(parts) => &parts[..],
            Type::Primitive(_) | Type::Variant | Type::Unsupported(_) => &[],
        }
    }

    /// The name of the first type within this one that cannot be read.
    pub(crate) fn find_unsupported(&self) -> Option<&str> {
        match self {
            Type::Unsupported(name) => Some(name),
            Type::Struct(fields) if fields.is_empty() => Some("struct without fields"),
            _ => self.children().iter().find_map(|it| it.field_type.find_unsupported()),
        }
    }

    /// The type of a column. Instants get the time zone `zone`.
    pub fn column_type(&self, zone: &Arc<str>) -> DataType {
        match self {
            Type::Primitive(Primitive::String | Primitive::Uuid) => DataType::Utf8View,
            Type::Primitive(Primitive::Binary) => DataType::BinaryView,
            _ => self.nested_type(zone),
        }
    }

    /// The type within a column, where a UUID is a BLOB as in plain Parquet files.
    pub fn nested_type(&self, zone: &Arc<str>) -> DataType {
        let field = |name: &str, child: &Field| {
            ArrowField::new(name, child.field_type.nested_type(zone), true)
        };
        match self {
            Type::Primitive(primitive) => primitive.arrow_type(zone),
            Type::Variant => DataType::Utf8View,
            Type::Struct(fields) => {
                DataType::Struct(fields.iter().map(|child| field(&child.name, child)).collect())
            }
            Type::List(element) => DataType::List(Arc::new(field("item", element))),
            Type::Map(parts) => {
                let parts =
                    vec![field("key", &parts[0]).with_nullable(false), field("value", &parts[1])];
                DataType::Map(Arc::new(ArrowField::new_struct("entries", parts, false)), false)
            }
            Type::Unsupported(_) => DataType::Null,
        }
    }

    /// The logical type of a column.
    pub fn logical_type(&self) -> Option<LogicalType> {
        let nested = |field: &Field| {
            field.field_type.logical_type().filter(|logical| *logical != LogicalType::Uuid)
        };
        match self {
            Type::Primitive(Primitive::Uuid) => Some(LogicalType::Uuid),
            Type::Variant => Some(LogicalType::Variant),
            Type::Struct(fields) => {
                LogicalType::new_struct(fields.iter().map(|field| (&field.name, nested(field))))
            }
            Type::List(element) => nested(element).map(LogicalType::into_list),
            Type::Map(parts) => LogicalType::new_map(nested(&parts[0]), nested(&parts[1])),
            Type::Primitive(_) | Type::Unsupported(_) => None,
        }
    }
}

impl Field {
    /// The fields that lead from one of `fields` through its structs to the field with an ID.
    pub fn find_path(fields: &[Field], id: i32) -> Option<Vec<&Field>> {
        fields.iter().find_map(|field| match &field.field_type {
            _ if field.id == id => Some(vec![field]),
            Type::Struct(inner) => Some([vec![field], Field::find_path(inner, id)?].concat()),
            _ => None,
        })
    }
}

impl Schema {
    /// An ID that two fields have.
    pub(super) fn find_repeated_id(&self) -> Option<i32> {
        let (mut pending, mut ids) = (Vec::from_iter(&self.fields), Vec::new());
        while let Some(field) = pending.pop() {
            ids.push(field.id);
            pending.extend(field.field_type.children());
        }
        ids.sort_unstable();
        ids.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0])
    }
}

/// How data files store these columns: by field ID, or under `names`. The error describes a default
/// that does not fit its type.
pub fn map_columns(
    columns: &[Field],
    names: Option<&NameMapping>,
    zone: &Arc<str>,
) -> Result<ColumnMapping, String> {
    let mut mapped = Vec::with_capacity(columns.len());
    for field in columns {
        let mapping = map_type(&field.field_type, names, zone)?;
        let default = match field.initial_default.is_null() {
            true => None,
            false => {
                let value = field.default_value(&field.field_type.nested_type(zone))?;
                Some(FieldDefault::new(&field.name, &value).map_err(|error| error.to_string())?)
            }
        };
        let stored_as = match names.map(|names| names.get(&field.id)) {
            Some(Some(names)) if !names.is_empty() => {
                names.iter().cloned().map(StoredAs::Name).collect()
            }
            Some(_) => vec![StoredAs::Absent],
            None => vec![StoredAs::FieldId(field.id.into())],
        };
        mapped.extend(stored_as.into_iter().map(|stored_as| MappedField {
            name: field.name.clone(),
            stored_as,
            mapping: mapping.clone(),
            default: default.clone(),
        }));
    }
    Ok(ColumnMapping::Struct(mapped))
}

fn map_type(
    field_type: &Type,
    names: Option<&NameMapping>,
    zone: &Arc<str>,
) -> Result<ColumnMapping, String> {
    let map = |field: &Field| map_type(&field.field_type, names, zone);
    Ok(match field_type {
        Type::Struct(fields) => map_columns(fields, names, zone)?,
        Type::List(element) => ColumnMapping::List(Box::new(map(element)?)),
        Type::Map(parts) => ColumnMapping::Map(Box::new([map(&parts[0])?, map(&parts[1])?])),
        Type::Variant => ColumnMapping::Variant,
        Type::Primitive(_) | Type::Unsupported(_) => ColumnMapping::Scalar,
    })
}

/// Parses the table property `schema.name-mapping.default`.
pub(super) fn parse_name_mapping(json: &str) -> serde_json::Result<NameMapping> {
    #[derive(Deserialize)]
    #[serde(rename_all = "kebab-case")]
    struct Entry {
        field_id: Option<i32>,
        names: Vec<String>,
        fields: Option<Vec<Entry>>,
    }
    let (mut pending, mut names) = (serde_json::from_str::<Vec<Entry>>(json)?, NameMapping::new());
    while let Some(entry) = pending.pop() {
        names.extend(entry.field_id.map(|id| (id, entry.names)));
        pending.extend(entry.fields.into_iter().flatten());
    }
    Ok(names)
}
