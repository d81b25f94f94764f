//! Serde for Arrow's schemas, fields and types, as IPC messages:
//! `#[serde(with = "swath_common::arrow_serde")]`.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::arrow::ipc::convert::{IpcSchemaEncoder, fb_to_schema};
use datafusion::arrow::ipc::root_as_schema;
use datafusion::arrow::ipc::writer::DictionaryTracker;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// What a schema can carry.
pub trait InSchema: Sized {
    fn to_schema(&self) -> Schema;
    fn from_schema(schema: Schema) -> Option<Self>;
}

pub fn serialize<S: Serializer>(value: &impl InSchema, serializer: S) -> Result<S::Ok, S::Error> {
    let mut dictionaries = DictionaryTracker::new(false);
    let mut encoder = IpcSchemaEncoder::new().with_dictionary_tracker(&mut dictionaries);
    encoder.schema_to_fb(&value.to_schema()).finished_data().serialize(serializer)
}

pub fn deserialize<'de, T: InSchema, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    let bytes = Vec::<u8>::deserialize(deserializer)?;
    let schema = fb_to_schema(root_as_schema(&bytes).map_err(D::Error::custom)?);
    T::from_schema(schema).ok_or_else(|| D::Error::custom("expected a field"))
}

impl InSchema for SchemaRef {
    fn to_schema(&self) -> Schema {
        Schema::clone(self)
    }

    fn from_schema(schema: Schema) -> Option<Self> {
        Some(Arc::new(schema))
    }
}

impl InSchema for FieldRef {
    fn to_schema(&self) -> Schema {
        Schema::new([Arc::clone(self)])
    }

    fn from_schema(schema: Schema) -> Option<Self> {
        schema.fields().first().cloned()
    }
}

impl InSchema for Vec<DataType> {
    fn to_schema(&self) -> Schema {
        Schema::new(Vec::from_iter(self.iter().map(|it| Field::new("", it.clone(), true))))
    }

    fn from_schema(schema: Schema) -> Option<Self> {
        Some(schema.fields().iter().map(|field| field.data_type().clone()).collect())
    }
}

impl InSchema for DataType {
    fn to_schema(&self) -> Schema {
        vec![self.clone()].to_schema()
    }

    fn from_schema(schema: Schema) -> Option<Self> {
        Vec::from_schema(schema)?.pop()
    }
}
