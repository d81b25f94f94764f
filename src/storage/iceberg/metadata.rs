//! The table metadata file: schemas, partition specs and snapshots, and time travel among them.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer};
use serde_json::Value;
use swath_common::error::{Error, Result};

use super::schema::{Field, NameMapping, Primitive, Schema, parse_name_mapping};
use super::transform::Transform;
use super::{TableState, invalid, unsupported};
use crate::table_format::time_travel_error;

const FORMAT_VERSION_MAX: u64 = 3;
/// Format version 1 may omit the IDs of partition fields, which then count from here.
const FIRST_PARTITION_FIELD_ID: i32 = 1000;
const MAIN_BRANCH: &str = "main";

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct TableMetadata {
    /// Where the table was written.
    pub(super) location: String,
    pub(super) table_uuid: Option<String>,
    pub(super) last_updated_ms: Option<i64>,
    /// Some of the metadata files that preceded this one.
    #[serde(default, deserialize_with = "null_as_default")]
    pub(super) metadata_log: Vec<Value>,
    /// The current schema, in format version 1.
    schema: Option<Schema>,
    #[serde(default, deserialize_with = "null_as_default")]
    schemas: Vec<Schema>,
    current_schema_id: Option<i32>,
    /// The only spec, in format version 1.
    partition_spec: Option<Vec<PartitionField>>,
    #[serde(default, deserialize_with = "null_as_default")]
    partition_specs: Vec<PartitionSpec>,
    #[serde(default, deserialize_with = "null_as_default")]
    properties: BTreeMap<String, Value>,
    current_snapshot_id: Option<i64>,
    #[serde(default, deserialize_with = "null_as_default")]
    pub snapshots: Vec<Snapshot>,
    /// Which snapshot became the current one when.
    #[serde(default, deserialize_with = "null_as_default")]
    snapshot_log: Vec<LogEntry>,
    /// Branches and tags.
    #[serde(default, deserialize_with = "null_as_default")]
    refs: BTreeMap<String, Reference>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct PartitionSpec {
    spec_id: i32,
    fields: Vec<PartitionField>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct PartitionField {
    /// `None` if the transform has several arguments.
    pub source_id: Option<i32>,
    pub(super) field_id: Option<i32>,
    pub transform: Transform,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Snapshot {
    pub snapshot_id: i64,
    pub parent_snapshot_id: Option<i64>,
    #[serde(default)]
    pub sequence_number: i64,
    pub timestamp_ms: i64,
    pub(super) manifest_list: Option<String>,
    /// Format version 1 may have these instead of a manifest list.
    pub(super) manifests: Option<Vec<String>>,
    /// The operation and optional counts, as strings.
    #[serde(default)]
    pub summary: Value,
    schema_id: Option<i32>,
    pub(super) key_id: Option<String>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct LogEntry {
    snapshot_id: i64,
    timestamp_ms: i64,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
struct Reference {
    snapshot_id: i64,
    #[serde(rename = "type")]
    kind: String,
}

/// Which state of a table is read.
#[derive(Debug, Clone, Copy)]
pub enum SnapshotChoice<'a> {
    Current,
    Id(i64),
    /// A branch or a tag.
    Named(&'a str),
    /// The one that was current at a time, in milliseconds since 1970.
    At(i64),
}

pub(super) fn null_as_default<'de, D: Deserializer<'de>, T: Deserialize<'de> + Default>(
    deserializer: D,
) -> Result<T, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}

impl Snapshot {
    /// A number in the summary.
    pub fn count(&self, key: &str) -> Option<u64> {
        self.summary[key].as_str()?.parse().ok()
    }
}

impl TableMetadata {
    /// Parses the contents of the metadata file `file`.
    pub(super) fn parse(json: &[u8], file: &str) -> Result<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "kebab-case")]
        struct Header {
            format_version: u64,
        }
        // First, because a later version may lack fields that are required here.
        let header: Header = serde_json::from_slice(json).map_err(|error| invalid(file, error))?;
        if !(1..=FORMAT_VERSION_MAX).contains(&header.format_version) {
            return Err(unsupported(file, format!("format version {}", header.format_version)));
        }
        let mut metadata: Self =
            serde_json::from_slice(json).map_err(|error| invalid(file, error))?;
        if let Some(schema) = metadata.schema.take().filter(|_| metadata.schemas.is_empty()) {
            metadata.current_schema_id = Some(schema.schema_id);
            metadata.schemas.push(schema);
        }
        metadata.schemas.sort_by_key(|schema| schema.schema_id);
        if let Some(fields) =
            metadata.partition_spec.take().filter(|_| metadata.partition_specs.is_empty())
        {
            metadata.partition_specs.push(PartitionSpec { spec_id: 0, fields });
        }
        for spec in &mut metadata.partition_specs {
            for (field, id) in spec.fields.iter_mut().zip(FIRST_PARTITION_FIELD_ID..) {
                field.field_id.get_or_insert(id);
            }
        }
        // Java writes -1 for none.
        metadata.current_snapshot_id.take_if(|id| *id == -1);
        let main = metadata.refs.get(MAIN_BRANCH).map(|branch| branch.snapshot_id);
        if main.zip(metadata.current_snapshot_id).is_some_and(|(main, current)| main != current) {
            return Err(invalid(file, "the current snapshot is not that of the branch main"));
        }
        metadata.current_snapshot_id = metadata.current_snapshot_id.or(main);
        Ok(metadata)
    }

    pub(super) fn property(&self, key: &str) -> Option<&str> {
        self.properties.get(key)?.as_str()
    }

    pub fn partition_fields(&self, spec_id: i32) -> Option<&[PartitionField]> {
        let spec = self.partition_specs.iter().find(|spec| spec.spec_id == spec_id)?;
        Some(&spec.fields)
    }

    /// The fields that lead to a field in the latest schema that has it, which has its widest type.
    pub fn find_path(&self, id: i32) -> Option<Vec<&Field>> {
        self.schemas.iter().rev().find_map(|schema| Field::find_path(&schema.fields, id))
    }

    /// The type of the values of a partition field, if that is known.
    pub(super) fn partition_type(&self, field: &PartitionField) -> Option<Primitive> {
        let source = || self.find_path(field.source_id?)?.pop()?.field_type.as_primitive();
        field.transform.result_type(source())
    }

    /// The branches and tags that point to a snapshot.
    pub fn names_of(&self, snapshot: &Snapshot) -> Vec<&str> {
        let id = snapshot.snapshot_id;
        let named =
            self.refs.iter().filter(|(name, it)| it.snapshot_id == id && *name != MAIN_BRANCH);
        let main = (self.current_snapshot_id == Some(id)).then_some(MAIN_BRANCH);
        main.into_iter().chain(named.map(|(name, _)| name.as_str())).collect()
    }
}

impl TableState {
    /// The chosen snapshot, which an empty table lacks, and its columns. A branch has the current
    /// columns, and any other snapshot those that it was written with.
    pub fn choose_snapshot(
        &self,
        choice: SnapshotChoice<'_>,
    ) -> Result<(Option<&Snapshot>, &[Field])> {
        let (metadata, file) = (&self.metadata, self.metadata_file.as_str());
        let not_found = |message: String| -> Error {
            let error = time_travel_error(&self.name, message);
            match self.is_attached {
                true => error
                    .without_hints()
                    .hint(format!("to list the versions: DESCRIBE HISTORY {}", self.name)),
                false => error,
            }
        };
        let (id, is_branch) = match choice {
            SnapshotChoice::Current | SnapshotChoice::Named(MAIN_BRANCH) => {
                (metadata.current_snapshot_id, true)
            }
            SnapshotChoice::Id(id) => (Some(id), false),
            SnapshotChoice::Named(name) => match (metadata.refs.get(name), name.parse()) {
                (Some(reference), _) => (Some(reference.snapshot_id), reference.kind == "branch"),
                (None, Ok(id)) => (Some(id), false),
                _ => return Err(not_found(format!("there is no branch or tag named `{name}`"))),
            },
            SnapshotChoice::At(time_ms) => {
                let entry = metadata.snapshot_log.iter().rfind(|it| it.timestamp_ms <= time_ms);
                let too_old = || not_found("the table has no version as old as `timestamp`".into());
                (Some(entry.ok_or_else(too_old)?.snapshot_id), false)
            }
        };
        let find = |id: i64| {
            let missing = || match is_branch {
                true => invalid(file, format!("the current snapshot {id} is missing")),
                false => not_found(format!("snapshot {id} does not exist, or has expired")),
            };
            metadata.snapshots.iter().find(|it| it.snapshot_id == id).ok_or_else(missing)
        };
        let snapshot = id.map(find).transpose()?;
        let own_schema_id = snapshot.filter(|_| !is_branch).and_then(|it| it.schema_id);
        let schema_id = own_schema_id.or(metadata.current_schema_id);
        let schema = metadata.schemas.iter().find(|schema| Some(schema.schema_id) == schema_id);
        let schema =
            schema.ok_or_else(|| invalid(file, "the schema of the snapshot is missing"))?;
        if let Some(id) = schema.find_repeated_id() {
            return Err(invalid(file, format!("two fields have the ID {id}")));
        }
        for Field { name, field_type, .. } in &schema.fields {
            if let Some(type_name) = field_type.find_unsupported() {
                return Err(unsupported(file, format!("the type {type_name} of column `{name}`")));
            }
        }
        Ok((snapshot, &schema.fields))
    }

    /// The names of the fields in imported files, if the table has any.
    pub fn name_mapping(&self) -> Result<Option<NameMapping>> {
        const KEY: &str = "schema.name-mapping.default";
        let parsed = self.metadata.property(KEY).map(parse_name_mapping).transpose();
        parsed.map_err(|error| invalid(&self.metadata_file, format!("{KEY}: {error}")))
    }
}
