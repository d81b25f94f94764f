//! The schema of an Avro file, and the simpler one that `arrow-avro` gets.
//!
//! That decoder resolves few full names, copies a named type for each use, and rejects a whole file
//! for one type. So it gets no references, and only the columns that it can read.

use std::collections::HashMap;

use datafusion::arrow::datatypes::DECIMAL256_MAX_PRECISION;
use datafusion::arrow::error::ArrowError;
use serde_json::{Value, json};
use swath_common::units::format_count;

/// A named type counts for each of its uses.
///
/// Limit (Reading): Fields of an Avro file, at all depths
const FIELDS_MAX: usize = 20_000;
/// Limit (Reading): Depth of the records, arrays, maps and unions in a column of an Avro file
const DEPTH_MAX: usize = 40;
const DECIMAL_LEN_MAX_BYTES: u64 = 32;
/// A struct needs a field, so a record without any gets one of this name and the type `null`.
const PLACEHOLDER_FIELD: &str = "empty";

/// A position in [`Schema::types`].
pub(super) type TypeId = usize;

pub(super) struct Schema {
    pub(super) types: Vec<Type>,
    pub(super) columns: Vec<Column>,
}

pub(super) struct Column {
    pub(super) name: String,
    pub(super) id: TypeId,
    pub(super) is_uuid: bool,
    /// Why it cannot be read, as in `its type is recursive`.
    pub(super) obstacle: Option<String>,
}

pub(super) struct Type {
    pub(super) encoding: Encoding,
    /// All that the decoder gets of a scalar type, and the name of a record.
    json: Value,
    is_uuid: bool,
    obstacle: Option<String>,
    field_count: usize,
    depth: usize,
    /// The length of each value, if all have the same.
    pub(super) len_bytes: Option<u64>,
    /// Whether it has a `null` outside a union, which the decoder cannot put in a nested value.
    pub(super) has_bare_null: bool,
}

pub(super) enum Encoding {
    Null,
    /// An integer or an enum.
    Varint,
    /// This many bytes.
    Fixed(u64),
    /// A length, and as many bytes.
    Bytes,
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Record(Vec<(String, TypeId)>),
}

impl Schema {
    /// A file whose values are not records gets one column.
    pub(super) fn parse(text: &str) -> Result<Self, ArrowError> {
        let json = serde_json::from_str(text)
            .map_err(|error| invalid(format!("the schema is not JSON: {error}")))?;
        let mut parser = Parser::default();
        let root = parser.parse_type(&json, "")?;
        let types = parser.types;
        let fields = match &types[root].encoding {
            Encoding::Record(fields) => fields.clone(),
            _ => vec![("value".to_string(), root)],
        };
        let mut remaining = FIELDS_MAX;
        let mut columns = Vec::new();
        for (name, id) in fields {
            let Type { field_count, depth, is_uuid, .. } = types[id];
            let obstacle = if id == root && matches!(types[id].encoding, Encoding::Record(_)) {
                Some(RECURSIVE.to_string())
            } else if let Some(obstacle) = &types[id].obstacle {
                Some(obstacle.clone())
            } else if depth > DEPTH_MAX {
                Some(format!("its type is nested too deeply (limit: {DEPTH_MAX} levels)"))
            } else if field_count > remaining {
                let limit = format_count(FIELDS_MAX as u64);
                Some(format!("the file has too many fields at all depths (limit: {limit})"))
            } else {
                remaining -= field_count;
                None
            };
            columns.push(Column { name, id, is_uuid, obstacle });
        }
        Ok(Schema { types, columns })
    }

    /// The positions of the columns that can be read.
    pub(super) fn readable_columns(&self) -> Vec<usize> {
        (0..self.columns.len()).filter(|at| self.columns[*at].obstacle.is_none()).collect()
    }

    /// Whether the decoder can read the records as they are stored.
    pub(super) fn is_plain(&self) -> bool {
        self.columns.iter().all(|it| it.obstacle.is_none() && !self.types[it.id].has_bare_null)
    }

    /// The schema of records that have only these columns, and a union for each bare `null`.
    pub(super) fn format_for_decoder(&self, columns: &[usize]) -> String {
        let fields = columns.iter().map(|at| (&self.columns[*at].name, self.columns[*at].id));
        self.expand_record(&json!("swath_row"), fields).to_string()
    }

    fn expand(&self, id: TypeId) -> Value {
        let Type { encoding, json, .. } = &self.types[id];
        match encoding {
            Encoding::Null => json!(["null"]),
            Encoding::Varint | Encoding::Fixed(_) | Encoding::Bytes => json.clone(),
            Encoding::Array(item) => json!({"type": "array", "items": self.expand(*item)}),
            Encoding::Map(value) => json!({"type": "map", "values": self.expand(*value)}),
            Encoding::Union(members) => {
                let expand = |member: &TypeId| match self.types[*member].encoding {
                    Encoding::Null => json!("null"),
                    _ => self.expand(*member),
                };
                members.iter().map(expand).collect()
            }
            Encoding::Record(fields) => {
                self.expand_record(json, fields.iter().map(|(name, id)| (name, *id)))
            }
        }
    }

    fn expand_record<'a>(
        &self,
        name: &Value,
        fields: impl Iterator<Item = (&'a String, TypeId)>,
    ) -> Value {
        let fields = fields.map(|(name, id)| json!({"name": name, "type": self.expand(id)}));
        json!({"type": "record", "name": name, "fields": Value::from_iter(fields)})
    }
}

const RECURSIVE: &str = "its type is recursive";

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    /// By full name.
    named: HashMap<String, TypeId>,
}

impl Parser {
    /// `namespace` is that of the enclosing named type.
    fn parse_type(&mut self, json: &Value, namespace: &str) -> Result<TypeId, ArrowError> {
        let name = match json {
            Value::String(name) => name.as_str(),
            Value::Array(members) => {
                let members = members.iter().map(|member| self.parse_type(member, namespace));
                let union = Encoding::Union(members.collect::<Result<_, _>>()?);
                return Ok(self.add(self.compose(union, Value::Null)));
            }
            Value::Object(_) => match &json["type"] {
                Value::String(name) => name,
                inner => return self.parse_type(inner, namespace),
            },
            _ => return Err(invalid("a type of the schema is missing")),
        };
        let encoding = match name {
            "null" => Encoding::Null,
            "boolean" => Encoding::Fixed(1),
            "int" | "long" => Encoding::Varint,
            "float" => Encoding::Fixed(4),
            "double" => Encoding::Fixed(8),
            "bytes" | "string" => Encoding::Bytes,
            "array" if json.is_object() => {
                Encoding::Array(self.parse_type(&json["items"], namespace)?)
            }
            "map" if json.is_object() => {
                Encoding::Map(self.parse_type(&json["values"], namespace)?)
            }
            "record" | "error" | "enum" | "fixed" if json.is_object() => {
                return self.parse_named_type(name, json, namespace);
            }
            _ => {
                let found = self.named.get(&qualify(name, namespace)).or(self.named.get(name));
                return found.copied().ok_or_else(|| invalid(format!("unknown type `{name}`")));
            }
        };
        Ok(self.add(self.compose(encoding, json.clone()).with_logical_type()))
    }

    fn parse_named_type(
        &mut self,
        kind: &str,
        json: &Value,
        enclosing: &str,
    ) -> Result<TypeId, ArrowError> {
        let missing = |part: &str| invalid(format!("a type of the schema lacks its `{part}`"));
        let name = json["name"].as_str().ok_or_else(|| missing("name"))?;
        let name = qualify(name, json["namespace"].as_str().unwrap_or(enclosing));
        // A type that refers to this one before it is complete takes over this obstacle.
        let unfinished = self.compose(Encoding::Varint, Value::Null);
        let id = self.add(Type { obstacle: Some(RECURSIVE.to_string()), ..unfinished });
        self.named.insert(name.clone(), id);
        self.types[id] = match kind {
            "enum" => {
                let json = json!({"type": "enum", "name": name, "symbols": json["symbols"]});
                self.compose(Encoding::Varint, json)
            }
            "fixed" => {
                let len = json["size"].as_u64().ok_or_else(|| missing("size"))?;
                let mut own = json!({"type": "fixed", "name": name, "size": len});
                for key in ["logicalType", "precision", "scale"] {
                    if let Some(value) = json.get(key) {
                        own[key] = value.clone();
                    }
                }
                self.compose(Encoding::Fixed(len), own).with_logical_type()
            }
            _ => {
                let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
                let mut fields = Vec::new();
                for field in json["fields"].as_array().ok_or_else(|| missing("fields"))? {
                    let name = field["name"].as_str().ok_or_else(|| missing("name"))?;
                    fields.push((name.to_string(), self.parse_type(&field["type"], namespace)?));
                }
                if fields.is_empty() {
                    fields.push((PLACEHOLDER_FIELD.into(), self.parse_type(&json!("null"), "")?));
                }
                self.compose(Encoding::Record(fields), json!(name))
            }
        };
        Ok(id)
    }

    fn add(&mut self, parsed: Type) -> TypeId {
        self.types.push(parsed);
        self.types.len() - 1
    }

    /// A type with the properties that follow from its parts.
    fn compose(&self, encoding: Encoding, json: Value) -> Type {
        let get = |id: &TypeId| &self.types[*id];
        let parts: Vec<&Type> = match &encoding {
            Encoding::Array(part) | Encoding::Map(part) => vec![get(part)],
            Encoding::Union(members) => members
                .iter()
                .map(get)
                .filter(|it| !matches!(it.encoding, Encoding::Null))
                .collect(),
            Encoding::Record(fields) => fields.iter().map(|(_, id)| get(id)).collect(),
            _ => Vec::new(),
        };
        let is_nullable = matches!((&encoding, &parts[..]), (Encoding::Union(_), [_]));
        let field_count = parts.iter().fold(0_usize, |sum, it| sum.saturating_add(it.field_count));
        let depth = parts.iter().map(|it| it.depth + usize::from(!is_nullable)).max().unwrap_or(0);
        let len_bytes = match &encoding {
            Encoding::Null => Some(0),
            Encoding::Fixed(len) => Some(*len),
            Encoding::Record(_) => {
                parts.iter().try_fold(0_u64, |sum, it| Some(sum.saturating_add(it.len_bytes?)))
            }
            _ => None,
        };
        Type {
            json,
            is_uuid: is_nullable && parts[0].is_uuid,
            obstacle: parts.iter().find_map(|part| part.obstacle.clone()),
            field_count: field_count.saturating_add(usize::from(!is_nullable)),
            depth,
            len_bytes,
            has_bare_null: matches!(encoding, Encoding::Null)
                || parts.iter().any(|part| part.has_bare_null),
            encoding,
        }
    }
}

impl Type {
    /// Checks the logical type of a scalar. As the specification says, an invalid one is ignored.
    fn with_logical_type(mut self) -> Self {
        let fixed_len = self.json["size"].as_u64();
        let is_kept = match self.json["logicalType"].as_str() {
            Some("uuid") => {
                self.is_uuid = self.json["type"] == "string" || fixed_len == Some(16);
                false
            }
            Some("duration") => fixed_len == Some(12),
            Some("decimal") if self.json["type"] == "bytes" || fixed_len.is_some() => {
                self.check_decimal(fixed_len)
            }
            _ => true,
        };
        if !is_kept && let Some(members) = self.json.as_object_mut() {
            members.remove("logicalType");
        }
        self
    }

    /// Whether the precision and the scale of a decimal are valid.
    fn check_decimal(&mut self, fixed_len: Option<u64>) -> bool {
        let precision = self.json["precision"].as_u64().unwrap_or(0);
        let scale = self.json.get("scale").map_or(Some(0), Value::as_u64).unwrap_or(u64::MAX);
        let digits_of = |len: u64| ((8.0 * len as f64 - 1.0) * std::f64::consts::LOG10_2) as u64;
        let is_valid = (scale.max(1)..=fixed_len.map_or(u64::MAX, digits_of)).contains(&precision);
        let is_too_wide = precision > DECIMAL256_MAX_PRECISION.into()
            || fixed_len.is_some_and(|len| len > DECIMAL_LEN_MAX_BYTES);
        if is_valid && is_too_wide {
            self.obstacle = Some(format!("the type DECIMAL({precision},{scale}) is too wide"));
        }
        is_valid
    }
}

/// A name with a period is full already.
fn qualify(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_string()
    } else {
        format!("{namespace}.{name}")
    }
}

fn invalid(message: impl Into<String>) -> ArrowError {
    ArrowError::SchemaError(message.into())
}
