//! The definition of the logical types: JSON, UUID and ENUM, whose values are Arrow strings, and
//! the nested types that contain them. `sql/types/logical.rs` has their meaning in SQL.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LogicalType {
    Json,
    Uuid,
    /// The labels, in their order.
    Enum(Vec<String>),
    List(Box<LogicalType>),
    /// The fields that have a logical type, sorted by name. There is at least one.
    Struct(Vec<(String, LogicalType)>),
    /// The type of its entries, which are structs of [`KEY`] and [`VALUE`].
    Map(Box<LogicalType>),
}

pub(crate) const KEY: &str = "key";
pub(crate) const VALUE: &str = "value";

/// The logical types of the columns of a table. Trailing columns that have none may be missing.
pub(crate) type LogicalTypes = Vec<Option<LogicalType>>;

impl LogicalType {
    /// `None` if no field has a logical type.
    pub(crate) fn new_struct(
        fields: impl IntoIterator<Item = (impl Into<String>, Option<Self>)>,
    ) -> Option<Self> {
        let mut fields: Vec<(String, Self)> = fields
            .into_iter()
            .filter_map(|(name, logical)| logical.map(|logical| (name.into(), logical)))
            .collect();
        fields.sort_by(|(one, _), (other, _)| one.cmp(other));
        (!fields.is_empty()).then_some(Self::Struct(fields))
    }

    pub(crate) fn new_map(key: Option<Self>, value: Option<Self>) -> Option<Self> {
        Self::new_struct([(KEY, key), (VALUE, value)]).map(|entry| Self::Map(Box::new(entry)))
    }

    pub(crate) fn into_list(self) -> Self {
        Self::List(Box::new(self))
    }

    /// The type of an item of a list, or of an entry of a map.
    pub(crate) fn into_item(self) -> Option<Self> {
        if let Self::List(item) | Self::Map(item) = self { Some(*item) } else { None }
    }

    pub(crate) fn field(&self, name: &str) -> Option<&Self> {
        let Self::Struct(fields) = self else { return None };
        fields.iter().find(|(field, _)| field == name).map(|(_, logical)| logical)
    }

    /// The field names that lead to each JSON value, except for the keys of maps, which are
    /// always written as strings.
    pub(crate) fn json_paths(&self) -> Vec<Vec<&str>> {
        match self {
            Self::Json => vec![Vec::new()],
            Self::Uuid | Self::Enum(_) => Vec::new(),
            Self::List(item) => item.json_paths(),
            Self::Map(entry) => {
                entry.json_paths().into_iter().filter(|path| path.first() == Some(&VALUE)).collect()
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
}
