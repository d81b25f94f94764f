//! The definition of the logical types: JSON, VARIANT, UUID and ENUM, whose values are Arrow
//! strings, and the nested types that contain them. `sql/types/logical.rs` has their conversions.

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::sql::sqlparser::ast;
use serde::{Deserialize, Serialize};

use super::nested_types::{element_of, fields_of};
use super::sql_type::sql_type_name;
use super::units::quote_literal;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum LogicalType {
    Json,
    Uuid,
    /// The labels, in their order.
    Enum(Vec<String>),
    List(Box<LogicalType>),
    /// The fields that have a logical type, sorted by name. There is at least one.
    Struct(Vec<(String, LogicalType)>),
    /// The type of its entries, which are structs of [`KEY`] and [`VALUE`].
    Map(Box<LogicalType>),
    /// JSON that compares, sorts and casts by value.
    Variant,
}

pub const KEY: &str = "key";
pub const VALUE: &str = "value";

/// The logical types of the columns of a table. Trailing columns that have none may be missing.
pub type LogicalTypes = Vec<Option<LogicalType>>;

/// The key of a logical type in the metadata of a field. Arrow files store it, and the Parquet writer
/// replaces it by annotations.
pub const LOGICAL_TYPE_MARK: &str = "swath.logical_type";

/// The logical type in the metadata of a field.
pub fn marked_type(field: &Field) -> Option<LogicalType> {
    serde_json::from_str(field.metadata().get(LOGICAL_TYPE_MARK)?).ok()
}

impl LogicalType {
    /// `None` if no field has a logical type.
    pub fn new_struct(
        fields: impl IntoIterator<Item = (impl Into<String>, Option<Self>)>,
    ) -> Option<Self> {
        let mut fields: Vec<(String, Self)> = fields
            .into_iter()
            .filter_map(|(name, logical)| logical.map(|logical| (name.into(), logical)))
            .collect();
        fields.sort_by(|(one, _), (other, _)| one.cmp(other));
        (!fields.is_empty()).then_some(Self::Struct(fields))
    }

    pub fn new_map(key: Option<Self>, value: Option<Self>) -> Option<Self> {
        Self::new_struct([(KEY, key), (VALUE, value)]).map(|entry| Self::Map(Box::new(entry)))
    }

    pub fn into_list(self) -> Self {
        Self::List(Box::new(self))
    }

    /// The type of an item of a list, or of an entry of a map.
    pub fn into_item(self) -> Option<Self> {
        if let Self::List(item) | Self::Map(item) = self { Some(*item) } else { None }
    }

    pub fn field(&self, name: &str) -> Option<&Self> {
        let Self::Struct(fields) = self else { return None };
        fields.iter().find(|(field, _)| field == name).map(|(_, logical)| logical)
    }

    /// The field names that lead to each JSON value, except for the keys of maps, which are
    /// always written as strings.
    pub fn json_paths(&self) -> Vec<Vec<&str>> {
        match self {
            Self::Json | Self::Variant | Self::Uuid | Self::Enum(_) => {
                Vec::from_iter(self.is_document().then(Vec::new))
            }
            Self::List(item) => item.json_paths(),
            Self::Map(entry) => {
                let paths = entry.json_paths().into_iter();
                paths.filter(|path| path.first() == Some(&VALUE)).collect()
            }
            Self::Struct(fields) => {
                let mut paths = Vec::new();
                for (name, logical) in fields {
                    for mut path in logical.json_paths() {
                        path.insert(0, name.as_str());
                        paths.push(path);
                    }
                }
                paths
            }
        }
    }

    pub fn from_sql(sql_type: &ast::DataType) -> Option<Self> {
        use ast::ArrayElemTypeDef::{AngleBracket, SquareBracket};
        use ast::EnumMember::{Name, NamedValue};
        match sql_type {
            ast::DataType::JSON | ast::DataType::JSONB => Some(Self::Json),
            ast::DataType::Custom(name, _) if name.to_string().eq_ignore_ascii_case("variant") => {
                Some(Self::Variant)
            }
            ast::DataType::Uuid => Some(Self::Uuid),
            ast::DataType::Enum(members, _) => Some(Self::Enum(
                members.iter().map(|(Name(label) | NamedValue(label, _))| label.clone()).collect(),
            )),
            ast::DataType::Array(AngleBracket(item) | SquareBracket(item, _)) => {
                Self::from_sql(item).map(Self::into_list)
            }
            ast::DataType::Tuple(fields) | ast::DataType::Struct(fields, _) => {
                Self::new_struct(fields.iter().enumerate().map(|(position, field)| {
                    let name = field.field_name.as_ref().map(|name| name.value.clone());
                    let name = name.unwrap_or_else(|| format!("c{position}"));
                    (name, Self::from_sql(&field.field_type))
                }))
            }
            ast::DataType::Map(key, value) => {
                Self::new_map(Self::from_sql(key), Self::from_sql(value))
            }
            _ => None,
        }
    }

    /// The SQL name of the type of a column or a field, which may have a logical type.
    pub fn column_type_name(logical_type: Option<&Self>, data_type: &DataType) -> String {
        logical_type.map_or_else(|| sql_type_name(data_type), |it| it.sql_name(data_type))
    }

    /// The SQL name of this type, for values that have the given Arrow type.
    pub fn sql_name(&self, data_type: &DataType) -> String {
        match (self, data_type) {
            (Self::Json, _) => "JSON".to_string(),
            (Self::Variant, _) => "VARIANT".to_string(),
            (Self::Uuid, _) => "UUID".to_string(),
            (Self::Enum(labels), _) => {
                let labels: Vec<String> = labels.iter().map(|label| quote_literal(label)).collect();
                format!("ENUM({})", labels.join(", "))
            }
            (Self::List(nested), DataType::List(item)) => {
                format!("{}[]", nested.sql_name(item.data_type()))
            }
            (Self::Struct(_), DataType::Struct(fields)) => {
                let fields = fields.iter().map(|field| {
                    let name = ast::Ident::with_quote('"', field.name());
                    let logical_type = self.field(field.name());
                    format!("{name} {}", Self::column_type_name(logical_type, field.data_type()))
                });
                format!("STRUCT({})", Vec::from_iter(fields).join(", "))
            }
            (Self::Map(nested), DataType::Map(entries, _))
                if let DataType::Struct(fields) = entries.data_type() =>
            {
                let key = Self::column_type_name(nested.field(KEY), fields[0].data_type());
                format!(
                    "MAP({key}, {})",
                    Self::column_type_name(nested.field(VALUE), fields[1].data_type())
                )
            }
            _ => sql_type_name(data_type),
        }
    }

    /// This type without the lists around it.
    pub fn innermost(&self) -> &Self {
        if let Self::List(item) = self { item.innermost() } else { self }
    }

    /// The logical type that all of some values have. Structs keep the fields on which they agree.
    pub fn common(mut types: impl Iterator<Item = Option<Self>>) -> Option<Self> {
        let first = types.next()??;
        types.try_fold(first, |common, other| common.intersect(&other?))
    }

    /// [`Self::common`], in which an untyped NULL at any depth agrees with every type. `data_type`
    /// gives the Arrow type that the value at a position has before it is cast to the common type.
    pub fn common_ignoring_nulls(
        types: &[Option<Self>],
        data_type: impl Fn(usize) -> Option<DataType>,
    ) -> Option<Self> {
        let mut distinct: Vec<&Self> = Vec::new();
        for logical_type in types.iter().flatten() {
            if !distinct.contains(&logical_type) {
                distinct.push(logical_type);
            }
        }
        Self::common(types.iter().enumerate().map(|(position, own)| {
            let mut filled = own.clone();
            for other in distinct.iter().filter(|other| own.as_ref() != Some(**other)) {
                if let Some(data_type) = data_type(position) {
                    filled = other.fill_nulls(filled, &data_type);
                }
            }
            filled
        }))
    }

    /// The logical type `own` of a value, with the parts of this one where it has untyped NULLs.
    fn fill_nulls(&self, own: Option<Self>, data_type: &DataType) -> Option<Self> {
        let fill_fields = |row: &Self, own: Option<Self>, names: &[&str]| {
            Self::new_struct(names.iter().zip(fields_of(data_type)).map(|(name, field)| {
                let own = own.as_ref().and_then(|own| own.field(name)).cloned();
                match row.field(name) {
                    Some(other) => (*name, other.fill_nulls(own, field.data_type())),
                    None => (*name, own),
                }
            }))
        };
        match (self, data_type) {
            (_, DataType::Null) => own.or_else(|| Some(self.clone())),
            (Self::List(item), _) if let Some(item_type) = element_of(data_type) => {
                item.fill_nulls(own.and_then(Self::into_item), item_type).map(Self::into_list)
            }
            (Self::Struct(_), DataType::Struct(fields)) => {
                let names = Vec::from_iter(fields.iter().map(|field| field.name().as_str()));
                fill_fields(self, own, &names)
            }
            (Self::Map(entry), DataType::Map(..)) => {
                let own = own.and_then(Self::into_item);
                fill_fields(entry, own, &[KEY, VALUE]).map(Box::new).map(Self::Map)
            }
            _ => own,
        }
    }

    fn intersect(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (Self::List(left), Self::List(other)) => left.intersect(other).map(Self::into_list),
            (Self::Map(left), Self::Map(other)) => {
                left.intersect(other).map(Box::new).map(Self::Map)
            }
            (Self::Struct(fields), _) => Self::new_struct(fields.iter().map(|(name, left)| {
                (name, other.field(name).and_then(|other| left.intersect(other)))
            })),
            _ => (self == other).then(|| self.clone()),
        }
    }

    /// The scalar types within this one, each with the field names that lead to it.
    pub fn leaves(&self) -> Vec<(Vec<&str>, &Self)> {
        match self {
            Self::List(item) | Self::Map(item) => item.leaves(),
            Self::Struct(fields) => {
                let mut leaves = Vec::new();
                for (name, field_type) in fields {
                    for (mut path, leaf) in field_type.leaves() {
                        path.insert(0, name);
                        leaves.push((path, leaf));
                    }
                }
                leaves
            }
            leaf => vec![(Vec::new(), leaf)],
        }
    }

    pub fn has_enum(&self) -> bool {
        self.leaves().iter().any(|(_, leaf)| matches!(leaf, Self::Enum(_)))
    }

    /// Whether its values are JSON documents.
    pub fn is_document(&self) -> bool {
        matches!(self, Self::Json | Self::Variant)
    }

    pub fn has_json(&self) -> bool {
        self.leaves().iter().any(|(_, leaf)| leaf.is_document())
    }

    pub fn has_variant(&self) -> bool {
        self.leaves().iter().any(|(_, leaf)| **leaf == Self::Variant)
    }

    /// The part of a type that files keep for values of an Arrow type, which excludes ENUM. `visit`
    /// gets the result for each leaf, in order.
    pub fn kept_in_files(
        wanted: Option<Self>,
        data_type: &DataType,
        visit: &mut dyn FnMut(Option<&Self>),
    ) -> Option<Self> {
        let mut part = |row: &Option<Self>, name: &str, data_type: &DataType| {
            let own = row.as_ref().and_then(|row| row.field(name)).cloned();
            Self::kept_in_files(own, data_type, &mut *visit)
        };
        match (data_type, fields_of(data_type), element_of(data_type)) {
            (DataType::Struct(_), fields, _) => Self::new_struct(
                fields.iter().map(|it| (it.name(), part(&wanted, it.name(), it.data_type()))),
            ),
            (DataType::Map(..), [key, value], _) => {
                let entry = wanted.and_then(Self::into_item);
                let key = part(&entry, KEY, key.data_type());
                Self::new_map(key, part(&entry, VALUE, value.data_type()))
            }
            (DataType::Dictionary(_, values), ..) => Self::kept_in_files(wanted, values, visit),
            (.., Some(item)) => Self::kept_in_files(wanted.and_then(Self::into_item), item, visit)
                .map(Self::into_list),
            _ => {
                let is_kept = |leaf: &Self| leaf.is_document() || *leaf == Self::Uuid;
                let kept = wanted.filter(|leaf| data_type.is_string() && is_kept(leaf));
                visit(kept.as_ref());
                kept
            }
        }
    }

    /// The same type with JSON for each VARIANT, as a result has it.
    pub fn without_variants(&self) -> Self {
        match self {
            Self::Variant => Self::Json,
            Self::List(item) => item.without_variants().into_list(),
            Self::Map(entry) => Self::Map(Box::new(entry.without_variants())),
            Self::Struct(fields) => Self::Struct(
                fields.iter().map(|(name, it)| (name.clone(), it.without_variants())).collect(),
            ),
            other => other.clone(),
        }
    }
}
