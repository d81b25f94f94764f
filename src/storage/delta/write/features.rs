//! Writer features: a write either honors the features of a table, or fails with the name of the
//! one that is not supported.
//!
//! Older protocol versions imply features that most tables do not use, so invariants and generated
//! columns are judged by the schema, not by the protocol. The engine enforces CHECK constraints.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::{DeltaTable, Operation};

/// The version from which a protocol lists its writer features.
const LISTING_WRITER_VERSION: i64 = 7;

/// The features that a write honors, or that [`DeltaTable::check_writable`] rejects if they are
/// used.
const KNOWN_FEATURES: [&str; 21] = [
    "allowColumnDefaults",
    "appendOnly",
    "changeDataFeed",
    "checkConstraints",
    "columnMapping",
    "deletionVectors",
    "domainMetadata",
    "generatedColumns",
    "identityColumns",
    "inCommitTimestamp",
    "invariants",
    "materializePartitionColumns",
    "timestampNtz",
    "typeWidening",
    "typeWidening-preview",
    "v2Checkpoint",
    "vacuumProtocolCheck",
    "variantShredding",
    "variantShredding-preview",
    "variantType",
    "variantType-preview",
];

/// Column metadata that new rows would have to satisfy, and what it is called.
const COLUMN_RULES: [(&str, &str); 5] = [
    ("delta.invariants", "an invariant (feature `invariants`)"),
    ("delta.generationExpression", "generated values (feature `generatedColumns`)"),
    ("delta.identity.start", "identity values (feature `identityColumns`)"),
    ("CURRENT_DEFAULT", "a default value (feature `allowColumnDefaults`)"),
    ("__CHAR_VARCHAR_TYPE_STRING", "a CHAR or VARCHAR length limit"),
];

/// The features that older writer versions imply, each from a version on.
const IMPLIED_FEATURES: [(i64, &str); 6] = [
    (2, "appendOnly"),
    (2, "invariants"),
    (3, "checkConstraints"),
    (4, "changeDataFeed"),
    (4, "generatedColumns"),
    (6, "identityColumns"),
];

impl DeltaTable {
    /// Rejects a table with rules that an operation would break or cannot enforce.
    ///
    /// # Errors
    /// With the name of the feature.
    pub fn check_writable(&self, operation: &Operation) -> Result<()> {
        let Some(snapshot) = &self.snapshot else { return Ok(()) };
        let protocol = self.protocol()?;
        let version = protocol["minWriterVersion"].as_i64().unwrap_or_default();
        if version > LISTING_WRITER_VERSION {
            return Err(self.unsupported(&format!("it requires writer version {version}")));
        }
        if let Some(name) = writer_features(&protocol).find(|name| !KNOWN_FEATURES.contains(name)) {
            return Err(self.unsupported(&format!("it requires the writer feature `{name}`")));
        }
        let schema = snapshot.table_configuration().metadata().schema_string();
        let schema: Value = serde_json::from_str(schema).map_err(|error| self.invalid(error))?;
        if let Some(reason) = find_unsupported(&schema, "", operation.changes_data()) {
            return Err(self.unsupported(&reason));
        }
        if !operation.changes_data() {
            return Ok(());
        }
        if *operation != Operation::Append && self.is_enabled("delta.appendOnly") {
            return Err(Error::sql("cannot replace rows of a Delta table with `delta.appendOnly`")
                .at(Place::file(self.shown()))
                .hint("use APPEND or INSERT INTO"));
        }
        Ok(())
    }

    /// Whether the data files must contain the partition columns too.
    pub fn stores_partition_columns(&self) -> bool {
        self.has_feature("materializePartitionColumns")
    }

    pub(super) fn has_feature(&self, name: &str) -> bool {
        self.protocol()
            .is_ok_and(|protocol| writer_features(&protocol).any(|feature| feature == name))
    }

    pub(super) fn protocol(&self) -> Result<Value> {
        let protocol = self.snapshot.as_ref().map(|one| one.table_configuration().protocol());
        serde_json::to_value(protocol).map_err(|error| self.invalid(error))
    }

    /// The protocol that a new schema needs; `None` if the current one is enough.
    pub(super) fn required_protocol(&self, has_timestamp_ntz: bool) -> Result<Option<Value>> {
        const FEATURE: &str = "timestampNtz";
        if !has_timestamp_ntz || self.has_feature(FEATURE) {
            let oldest = json!({"minReaderVersion": 1, "minWriterVersion": 2});
            return Ok(self.snapshot.is_none().then_some(oldest));
        }
        let mut protocol = self.protocol()?;
        add_feature(&mut protocol, FEATURE);
        Ok(Some(protocol))
    }

    pub(super) fn unsupported(&self, reason: &str) -> Error {
        self.invalid(format!("{reason}, which is not supported"))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("write to a new table, or use a tool that supports this")
    }
}

/// The features that a protocol implies by its versions or lists.
pub(super) fn all_features(protocol: &Value) -> BTreeSet<&str> {
    let version = protocol["minWriterVersion"].as_i64().unwrap_or_default();
    let is_implied = |since: i64| (since..LISTING_WRITER_VERSION).contains(&version);
    let implied = IMPLIED_FEATURES.iter().filter(|(since, _)| is_implied(*since));
    let mut features: BTreeSet<&str> = writer_features(protocol).collect();
    features.extend(implied.map(|(_, name)| *name));
    features.extend((protocol["minReaderVersion"] == 2).then_some("columnMapping"));
    features
}

pub(super) fn supports(protocol: &Value, feature: &str) -> bool {
    all_features(protocol).contains(feature)
}

/// Raises a protocol to the lowest one that has a feature too, which the most tools support.
pub(super) fn add_feature(protocol: &mut Value, feature: &str) {
    if supports(protocol, feature) {
        return;
    }
    let current = protocol.clone();
    let version = current["minWriterVersion"].as_i64().unwrap_or_default();
    let is_listing = version >= LISTING_WRITER_VERSION;
    let since = IMPLIED_FEATURES.iter().find(|(_, name)| *name == feature);
    let mut writers = all_features(&current);
    writers.insert(feature);
    match since {
        Some(_) if is_listing => protocol["writerFeatures"] = json!(writers),
        Some((since, _)) => protocol["minWriterVersion"] = json!(since),
        None if feature == "columnMapping" && !is_listing => {
            *protocol = json!({"minReaderVersion": 2, "minWriterVersion": version.max(5)});
        }
        // The other features that we add concern readers too.
        None => {
            let mut readers: BTreeSet<&str> = names(&current["readerFeatures"]).collect();
            readers.insert(feature);
            readers.extend(writers.get("columnMapping").copied());
            *protocol = json!({
                "minReaderVersion": 3,
                "minWriterVersion": LISTING_WRITER_VERSION,
                "readerFeatures": readers,
                "writerFeatures": writers,
            });
        }
    }
}

pub(super) fn writer_features(protocol: &Value) -> impl Iterator<Item = &str> {
    names(&protocol["writerFeatures"])
}

pub(super) fn names(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Describes the first column, at any depth of a type, that cannot be written.
fn find_unsupported(data_type: &Value, column: &str, checks_rules: bool) -> Option<String> {
    if let Some(name) = data_type.as_str() {
        let is_unsupported = matches!(name, "variant" | "void") || name.starts_with("interval");
        return is_unsupported.then(|| format!("column `{column}` has the type `{name}`"));
    }
    let in_field = |field: &Value| {
        let name = field["name"].as_str().unwrap_or_default();
        let rule = COLUMN_RULES.iter().find(|(key, _)| field["metadata"].get(key).is_some());
        match rule.filter(|_| checks_rules) {
            Some((_, rule)) => Some(format!("column `{name}` has {rule}")),
            None => find_unsupported(&field["type"], name, checks_rules),
        }
    };
    data_type["fields"].as_array().into_iter().flatten().find_map(in_field).or_else(|| {
        let keys = ["elementType", "keyType", "valueType"].into_iter();
        keys.filter_map(|key| data_type.get(key))
            .find_map(|inner| find_unsupported(inner, column, checks_rules))
    })
}
