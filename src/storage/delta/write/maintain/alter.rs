//! ALTER TABLE: changes the columns, constraints and properties of a table, and raises its protocol
//! as far as they need.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use delta_kernel::engine::arrow_conversion::TryFromArrow;
use delta_kernel::schema::{StructField, StructType};
use delta_kernel::table_properties::TableProperties;
use serde_json::{Value, json};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;
use swath_common::units::quote_literal;

use super::Change;
use super::retention::normalize_duration;
use crate::delta::write::LOGICAL_TYPE;
use crate::delta::write::features::add_feature;
use crate::delta::write::{DeltaTable, Layout, Operation};

pub(super) const MAX_COLUMN_ID: &str = "delta.columnMapping.maxColumnId";
/// The property that holds the keys, defaults and comments of a table, as SQL.
pub const DECLARATIONS: &str = "swath.declarations";
const MAPPING_MODE: &str = "delta.columnMapping.mode";
const CHANGE_FEED: &str = "delta.enableChangeDataFeed";
const CONSTRAINT_PREFIX: &str = "delta.constraints.";
const CHANGE_COLUMNS: [&str; 3] = ["_change_type", "_commit_version", "_commit_timestamp"];

/// The `delta.` properties that can be changed, with the feature that the value `true` needs.
const PROPERTIES: [(&str, Option<&str>); 9] = [
    ("delta.appendOnly", Some("appendOnly")),
    ("delta.checkpointInterval", None),
    (MAPPING_MODE, None),
    ("delta.dataSkippingNumIndexedCols", None),
    ("delta.deletedFileRetentionDuration", None),
    (CHANGE_FEED, Some("changeDataFeed")),
    ("delta.enableDeletionVectors", Some("deletionVectors")),
    (super::log_cleanup::LOG_CLEANUP, None),
    ("delta.logRetentionDuration", None),
];

/// The definition of a table while a statement changes it.
pub struct Alteration {
    table: DeltaTable,
    protocol: Value,
    /// The `metaData` action before the changes.
    metadata: Value,
    /// The columns, as the log has them.
    fields: Vec<Value>,
    keys: Vec<String>,
    properties: BTreeMap<String, String>,
    /// What the history calls the last change; `None` if nothing has changed.
    operation: Option<&'static str>,
    /// Whether the rows were validated, so that any other commit is a conflict.
    reads_table: bool,
}

impl DeltaTable {
    pub fn properties(&self) -> BTreeMap<String, String> {
        self.snapshot.iter().flat_map(|one| one.metadata_configuration().clone()).collect()
    }

    /// The names of the CHECK constraints, with their conditions in Spark SQL.
    pub fn constraints(&self) -> Vec<(String, String)> {
        constraints_in(&self.properties())
    }

    pub fn alter(&self) -> Result<Alteration> {
        self.check_writable(&Operation::Append)?;
        self.begin_alteration(self.metadata_json()?, self.protocol()?)
    }

    /// The definition of a table that is created or replaced with these columns, before it has
    /// CHECK constraints. `keys` are the positions of the partition columns.
    pub fn redefine(&self, schema: &Schema, keys: Vec<usize>) -> Result<Alteration> {
        let Layout { actions, keys, .. } = self.new_layout(schema, keys, |_| false)?;
        let action = |name: &str| actions.iter().find_map(|action| action.get(name).cloned());
        let protocol = action("protocol").map_or_else(|| self.protocol(), Ok)?;
        let mut new = self.begin_alteration(action("metaData").unwrap_or_default(), protocol)?;
        new.keys = keys.into_iter().map(|key| schema.field(key).name().clone()).collect();
        new.properties.retain(|key, _| constraint_name(key).is_none());
        Ok(new)
    }

    fn begin_alteration(&self, metadata: Value, protocol: Value) -> Result<Alteration> {
        let schema = serde_json::from_str(metadata["schemaString"].as_str().unwrap_or_default());
        let schema: Value = schema.map_err(|error| self.invalid(error))?;
        Ok(Alteration {
            table: self.clone(),
            protocol,
            metadata,
            fields: schema["fields"].as_array().cloned().unwrap_or_default(),
            keys: self.partition_columns().to_vec(),
            properties: self.properties(),
            operation: None,
            reads_table: false,
        })
    }
}

impl Alteration {
    fn find_column(&self, name: &str) -> Option<usize> {
        let is_named = |candidate: &str| candidate.to_lowercase() == name.to_lowercase();
        self.fields.iter().position(|field| field["name"].as_str().is_some_and(is_named))
    }

    /// `field` must have a type that Delta stores.
    pub fn add_column(&mut self, field: &Field) -> Result<()> {
        if self.find_column(field.name()).is_some() {
            return Err(already_exists("column", field.name()));
        }
        let mut declared = self.declare(field)?;
        if self.table.maps_columns() {
            let mut last_id = self
                .last_column_id()
                .ok_or_else(|| self.table.unsupported(&format!("it lacks `{MAX_COLUMN_ID}`")))?;
            // Files may still have a dropped or renamed column of the same name.
            map_fields(&mut declared, &mut last_id, &|_| format!("col-{}", uuid::Uuid::new_v4()));
            self.properties.insert(MAX_COLUMN_ID.to_string(), last_id.to_string());
        }
        self.fields.push(declared);
        self.operation = Some("ADD COLUMNS");
        Ok(())
    }

    /// A column as the log has it. Adds the feature that its type needs.
    fn declare(&mut self, field: &Field) -> Result<Value> {
        let is_ntz = |it: &&Field| matches!(it.data_type(), DataType::Timestamp(_, None));
        if Schema::new(vec![field.clone()]).flattened_fields().iter().any(is_ntz) {
            add_feature(&mut self.protocol, "timestampNtz");
        }
        Ok(json!(StructField::try_from_arrow(field).map_err(|error| self.table.invalid(error))?))
    }

    /// The caller rewrites the data files.
    pub fn set_type(&mut self, field: &Field) -> Result<()> {
        self.check_unmapped()?;
        let at =
            self.find_column(field.name()).ok_or_else(|| Error::undefined_column(field.name()))?;
        self.fields[at]["type"] = self.declare(field)?["type"].take();
        if let Some(metadata) = self.fields[at]["metadata"].as_object_mut() {
            metadata.remove(LOGICAL_TYPE);
            metadata.extend(field.metadata().iter().map(|(key, it)| (key.clone(), json!(it))));
        }
        self.operation = Some("CHANGE COLUMN");
        Ok(())
    }

    pub fn set_nullable(&mut self, column: usize, is_nullable: bool) {
        if self.fields[column]["nullable"] == is_nullable {
            return;
        }
        if !is_nullable {
            add_feature(&mut self.protocol, "invariants");
        }
        self.fields[column]["nullable"] = is_nullable.into();
        self.operation.get_or_insert("CHANGE COLUMN");
    }

    /// Sets or removes the property [`DECLARATIONS`].
    pub fn set_declarations(&mut self, text: Option<String>) {
        if self.properties.remove(DECLARATIONS) != text {
            self.operation.get_or_insert("SET TBLPROPERTIES");
        }
        self.properties.extend(text.map(|text| (DECLARATIONS.to_string(), text)));
    }

    /// Makes any other commit a conflict, because the rows of this version were validated.
    pub fn depend_on_rows(&mut self) {
        self.reads_table = true;
    }

    pub fn constraints(&self) -> Vec<(String, String)> {
        constraints_in(&self.properties)
    }

    pub fn schema(&self) -> Result<SchemaRef> {
        self.table.to_arrow(&self.parse_schema()?.1)
    }

    /// A schema that the kernel rejects would make the table unreadable.
    fn parse_schema(&self) -> Result<(String, StructType)> {
        let text = json!({"type": "struct", "fields": self.fields}).to_string();
        let parsed = serde_json::from_str(&text).map_err(|error| self.table.invalid(error))?;
        Ok((text, parsed))
    }

    fn check_unmapped(&self) -> Result<()> {
        match self.table.maps_columns() {
            true => Err(self.table.unsupported(
                "ALTER TABLE would rewrite its rows under the feature `columnMapping`",
            )),
            false => Ok(()),
        }
    }

    pub fn rename_column(&mut self, old: &str, new: &str) -> Result<()> {
        let at = self.find_changeable(old, "rename")?;
        if self.find_column(new).is_some_and(|other| other != at) {
            return Err(already_exists("column", new));
        }
        if let Some(key) = self.find_key(at) {
            self.keys[key] = new.to_string();
        }
        self.fields[at]["name"] = new.into();
        self.operation = Some("RENAME COLUMN");
        Ok(())
    }

    pub fn drop_column(&mut self, name: &str) -> Result<()> {
        let at = self.find_changeable(name, "drop")?;
        if self.find_key(at).is_some() || self.fields.len() <= self.keys.len() + 1 {
            return Err(Error::sql(format!(
                "cannot drop `{name}`: a table needs its partition columns and one other column"
            ))
            .hint("write a new table: COPY (SELECT ... FROM 'old') TO 'new' (FORMAT delta)"));
        }
        self.fields.remove(at);
        self.operation = Some("DROP COLUMNS");
        Ok(())
    }

    fn last_column_id(&self) -> Option<i64> {
        self.properties.get(MAX_COLUMN_ID)?.parse().ok()
    }

    fn find_key(&self, column: usize) -> Option<usize> {
        self.keys.iter().position(|key| self.find_column(key) == Some(column))
    }

    /// The position of a column, if neither files nor properties depend on its name.
    fn find_changeable(&self, name: &str, verb: &str) -> Result<usize> {
        let at = self.find_column(name).ok_or_else(|| {
            Error::sql(format!("column `{name}` does not exist in the Delta table"))
                .with_code(ErrorCode::UndefinedColumn)
        })?;
        let alter = format!("first run ALTER TABLE {}", quote_literal(self.table.shown()));
        let error = |cause: &str| Error::sql(format!("cannot {verb} column `{name}`: {cause}"));
        if !self.table.maps_columns() {
            return Err(error("the Delta table has no column mapping")
                .hint(format!("{alter} SET TBLPROPERTIES ('{MAPPING_MODE}' = 'name')")));
        }
        for (key, _) in self.properties.iter().filter(|(_, text)| mentions(text, name)) {
            if let Some(constraint) = constraint_name(key) {
                return Err(error(&format!("the constraint `{constraint}` mentions it"))
                    .hint(format!("{alter} DROP CONSTRAINT {constraint}")));
            } else if key == "delta.dataSkippingStatsColumns" {
                return Err(error(&format!("the property `{key}` mentions it")));
            }
        }
        Ok(at)
    }

    /// The caller validates the rows of this version against `condition`, which is in Spark SQL.
    /// Returns the name of the constraint.
    pub fn add_constraint(&mut self, name: Option<String>, condition: String) -> Result<String> {
        let mut unused =
            (1..).map(|n| format!("check_{n}")).filter(|it| self.find_constraint(it).is_none());
        let name = name.or_else(|| unused.next()).unwrap_or_default().to_lowercase();
        if self.find_constraint(&name).is_some() {
            return Err(already_exists("constraint", &name));
        }
        self.properties.insert(format!("{CONSTRAINT_PREFIX}{name}"), condition);
        add_feature(&mut self.protocol, "checkConstraints");
        self.operation = Some("ADD CONSTRAINT");
        Ok(name)
    }

    pub fn drop_constraint(&mut self, name: &str, if_exists: bool) -> Result<()> {
        let Some(key) = self.find_constraint(name) else {
            return if if_exists { Ok(()) } else { Err(self.undefined("constraint", name)) };
        };
        self.properties.remove(&key);
        self.operation = Some("DROP CONSTRAINT");
        Ok(())
    }

    fn find_constraint(&self, name: &str) -> Option<String> {
        self.properties
            .keys()
            .find(|key| constraint_name(key) == Some(name.to_lowercase()))
            .cloned()
    }

    pub fn set_property(&mut self, key: &str, value: &str) -> Result<()> {
        if key == DECLARATIONS {
            return Err(Error::unsupported(format!("setting the property `{key}`"))
                .hint("use ADD PRIMARY KEY, ADD UNIQUE, ALTER COLUMN or COMMENT ON"));
        }
        let known = find_property(key)?;
        let (key, feature) = known.unwrap_or((key, None));
        let value = if known.is_some() { value.to_lowercase() } else { value.to_string() };
        let stored = match known {
            None => Some(value.clone()),
            Some(_) if key.ends_with("Duration") => normalize_duration(&value),
            Some(_) => {
                let parsed = TableProperties::from([(key, value.as_str())]);
                parsed.unknown_properties.is_empty().then(|| value.clone())
            }
        };
        let Some(value) = stored else {
            return Err(Error::sql(format!("invalid value '{value}' for the property `{key}`"))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint("values are written like 'true', '10', 'name' or 'interval 30 days'"));
        };
        if key == MAPPING_MODE {
            self.set_mapping_mode(&value)?;
        }
        if let Some(feature) = feature.filter(|_| value == "true") {
            add_feature(&mut self.protocol, feature);
        }
        self.properties.insert(key.to_string(), value);
        self.operation = Some("SET TBLPROPERTIES");
        Ok(())
    }

    pub fn unset_property(&mut self, key: &str, if_exists: bool) -> Result<()> {
        let (key, _) = find_property(key)?.unwrap_or((key, None));
        if key == MAPPING_MODE {
            self.set_mapping_mode("none")?;
        }
        if self.properties.remove(key).is_some() {
            self.operation = Some("UNSET TBLPROPERTIES");
        } else if !if_exists {
            return Err(self.undefined("property", key));
        }
        Ok(())
    }

    fn set_mapping_mode(&mut self, mode: &str) -> Result<()> {
        let current = self.properties.get(MAPPING_MODE).map_or("none", String::as_str);
        if mode == "name" && !self.table.maps_columns() {
            // RESTORE can bring back the IDs of an earlier mapping.
            let mut last_id = self.last_column_id().unwrap_or(0);
            for field in &mut self.fields {
                map_fields(field, &mut last_id, &str::to_string);
            }
            self.properties.insert(MAX_COLUMN_ID.to_string(), last_id.to_string());
            add_feature(&mut self.protocol, "columnMapping");
        } else if mode != current {
            let change = format!("column mapping would change from '{current}' to '{mode}'");
            return Err(self.table.unsupported(&change));
        }
        Ok(())
    }

    /// The `protocol` and `metaData` actions.
    fn actions(&self) -> Result<Vec<Value>> {
        let table = &self.table;
        if self.properties.get(CHANGE_FEED).is_some_and(|value| value == "true")
            && let Some(name) = CHANGE_COLUMNS.iter().find(|name| self.find_column(name).is_some())
        {
            return Err(table.invalid(format!("the change data feed reserves the name `{name}`")));
        }
        let mut metadata = self.metadata.clone();
        metadata["schemaString"] = self.parse_schema()?.0.into();
        metadata["partitionColumns"] = json!(self.keys);
        metadata["configuration"] = json!(self.properties);
        let protocol =
            (self.protocol != table.protocol()?).then(|| json!({"protocol": self.protocol}));
        Ok(protocol.into_iter().chain([json!({"metaData": metadata})]).collect())
    }

    pub fn commit(self, commit_point: &CommitPoint, notes: &Notes) -> Result<()> {
        let (table, Some(operation)) = (&self.table, self.operation) else { return Ok(()) };
        let (actions, before) = (self.actions()?, (table.metadata_json()?, table.protocol()?));
        table.commit_change(commit_point, notes, |latest, _| {
            if (latest.metadata_json()?, latest.protocol()?) != before
                || self.reads_table && latest.version() != table.version()
            {
                return Err(table.conflict("another writer changed it after the statement read it"));
            }
            Ok(Change {
                operation,
                parameters: json!({}),
                actions: actions.clone(),
                ..Change::default()
            })
        })
    }

    /// The table for a write that replaces all data files, and makes these changes in its commit.
    pub fn into_rewritten(self) -> Result<DeltaTable> {
        self.check_unmapped()?;
        let keys = self.keys.iter().filter_map(|key| self.find_column(key)).collect();
        let layout = self.table.declared_layout(self.parse_schema()?.1, keys, self.actions()?)?;
        Ok(DeltaTable { pending_layout: Some(Arc::new(layout)), ..self.table })
    }

    fn undefined(&self, kind: &str, name: &str) -> Error {
        Error::sql(format!("{kind} `{name}` does not exist in the Delta table"))
            .with_code(ErrorCode::UndefinedObject)
            .hint(format!("to list them: SHOW TBLPROPERTIES {}", quote_literal(self.table.shown())))
    }
}

fn already_exists(kind: &str, name: &str) -> Error {
    Error::sql(format!("{kind} `{name}` already exists in the Delta table"))
        .with_code(ErrorCode::DuplicateObject)
}

fn constraints_in(properties: &BTreeMap<String, String>) -> Vec<(String, String)> {
    properties
        .iter()
        .filter_map(|(key, text)| Some((constraint_name(key)?, text.clone())))
        .collect()
}

fn constraint_name(key: &str) -> Option<String> {
    key.to_lowercase().strip_prefix(CONSTRAINT_PREFIX).map(str::to_string)
}

/// The entry of [`PROPERTIES`]; `None` for a property of the user.
fn find_property(key: &str) -> Result<Option<(&str, Option<&str>)>> {
    let known = PROPERTIES.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(key));
    if known.is_some() || !key.to_lowercase().starts_with("delta.") {
        return Ok(known);
    }
    let hint = match constraint_name(key) {
        Some(_) => "use ADD CONSTRAINT or DROP CONSTRAINT".to_string(),
        None => format!("supported properties: {}", PROPERTIES.map(|(name, _)| name).join(", ")),
    };
    Err(Error::unsupported(format!("changing the property `{key}`")).hint(hint))
}

/// Whether SQL, which may have any syntax of Spark, contains a name as a whole word.
fn mentions(sql: &str, name: &str) -> bool {
    let [sql, name] = [sql, name].map(|text| text.to_lowercase().replace("``", "`"));
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    sql.match_indices(name.as_str()).any(|(at, _)| {
        !sql[..at].ends_with(is_word) && !sql[at + name.len()..].starts_with(is_word)
    })
}

/// Gives an ID and a physical name to each field in a part of a schema.
fn map_fields(part: &mut Value, last_id: &mut i64, physical_name: &dyn Fn(&str) -> String) {
    if let Some(name) = part["name"].as_str().map(physical_name) {
        *last_id = last_id.saturating_add(1);
        part["metadata"]["delta.columnMapping.id"] = (*last_id).into();
        part["metadata"]["delta.columnMapping.physicalName"] = name.into();
    }
    for key in ["type", "fields", "elementType", "keyType", "valueType"] {
        match part.get_mut(key) {
            Some(Value::Array(fields)) => {
                fields.iter_mut().for_each(|field| map_fields(field, last_id, physical_name));
            }
            Some(inner) => map_fields(inner, last_id, physical_name),
            None => {}
        }
    }
}
