//! The Avro files of a table: their header and schema. The library decodes the records.
//!
//! Its own file reader rejects names that Iceberg writers use, ends at an empty block, and takes a
//! file that is cut off at the start of a block for complete.

use std::collections::{HashMap, HashSet};

use apache_avro::Schema;
use apache_avro::reader::datum::GenericDatumReader;
use apache_avro::types::Value;
use arrow_avro::compression::CompressionCodec;
use serde_json::Value as Json;
use swath_common::error::Result;

use super::{invalid, unsupported};
use crate::avro_blocks::{Blocks, Codec, SYNC_LEN};

const MAGIC: &[u8] = b"Obj\x01";

pub(super) struct AvroFile<'a> {
    name: &'a str,
    pub(super) schema: Schema,
    metadata: HashMap<String, Value>,
    marker: [u8; SYNC_LEN],
    blocks: &'a [u8],
}

impl<'a> AvroFile<'a> {
    pub(super) fn open(bytes: &'a [u8], name: &'a str) -> Result<Self> {
        let malformed = || invalid(name, "malformed header of an Avro file");
        let mut rest = bytes.strip_prefix(MAGIC).ok_or_else(malformed)?;
        let header = read_value(&Schema::map(Schema::Bytes).build(), &mut rest);
        let Some(Value::Map(metadata)) = header else { return Err(malformed()) };
        let (&marker, blocks) = rest.split_first_chunk::<SYNC_LEN>().ok_or_else(malformed)?;
        let Some(Value::Bytes(json)) = metadata.get("avro.schema") else { return Err(malformed()) };
        let mut json: Json = serde_json::from_slice(json).map_err(|_| malformed())?;
        Renamer::default().rename(&mut json);
        let schema = Schema::parse(json).map_err(|error| invalid(name, error))?;
        Ok(AvroFile { name, schema, metadata, marker, blocks })
    }

    /// A string in the header.
    pub(super) fn property(&self, key: &str) -> Option<&str> {
        let Value::Bytes(bytes) = self.metadata.get(key)? else { return None };
        std::str::from_utf8(bytes).ok()
    }

    /// Converts each record, and keeps those for which that gives a result.
    pub(super) fn filter_map<T>(
        &self,
        convert: impl Fn(Value) -> Result<Option<T>>,
    ) -> Result<Vec<T>> {
        let damaged = || invalid(self.name, "the Avro file is truncated or damaged");
        let reader = GenericDatumReader::builder(&self.schema).build();
        let reader = reader.map_err(|error| invalid(self.name, error))?;
        let mut blocks = Blocks::new(self.blocks, 0..u64::MAX, self.marker, self.find_codec()?);
        let mut converted = Vec::new();
        let mut block = Vec::new();
        while let Some(count) = blocks.append_block(&mut block).map_err(|_| damaged())? {
            let mut records = block.as_slice();
            // Each record has at least one byte.
            for _ in 0..count.min(block.len()) {
                let record = reader.read_value(&mut records);
                converted.extend(convert(record.map_err(|error| invalid(self.name, error))?)?);
            }
            if count > block.len() || !records.is_empty() {
                return Err(damaged());
            }
            block.clear();
        }
        Ok(converted)
    }

    fn find_codec(&self) -> Result<Codec> {
        Ok(match self.property("avro.codec").unwrap_or("null") {
            "null" => None,
            "deflate" => Some(CompressionCodec::Deflate),
            "snappy" => Some(CompressionCodec::Snappy),
            "zstandard" => Some(CompressionCodec::ZStandard),
            "bzip2" => Some(CompressionCodec::Bzip2),
            "xz" => Some(CompressionCodec::Xz),
            name => return Err(unsupported(self.name, format!("the Avro compression {name}"))),
        })
    }
}

fn read_value(schema: &Schema, bytes: &mut &[u8]) -> Option<Value> {
    GenericDatumReader::builder(schema).build().ok()?.read_value(bytes).ok()
}

/// Replaces the names in a schema that the Avro specification forbids. They are those of partition
/// fields and their types, which are found by ID or position.
#[derive(Default)]
struct Renamer {
    count: usize,
    type_names: HashSet<String>,
}

impl Renamer {
    fn rename(&mut self, json: &mut Json) {
        match json {
            Json::Array(items) => items.iter_mut().for_each(|item| self.rename(item)),
            Json::Object(members) => {
                // pyiceberg defines a decimal, a UUID or a fixed type again for each use.
                let is_fixed = members.get("type").and_then(Json::as_str) == Some("fixed");
                if let Some(Json::String(name)) = members.get_mut("name")
                    && is_fixed
                    && !self.type_names.insert(name.clone())
                {
                    *name = self.invent_name();
                }
                for field in
                    members.get_mut("fields").and_then(Json::as_array_mut).into_iter().flatten()
                {
                    if let Some(Json::String(name)) = field.get_mut("name")
                        && !is_valid_name(name)
                    {
                        *name = self.invent_name();
                    }
                }
                members.values_mut().for_each(|member| self.rename(member));
            }
            _ => {}
        }
    }

    fn invent_name(&mut self) -> String {
        self.count += 1;
        format!("_renamed_{}", self.count)
    }
}

fn is_valid_name(name: &str) -> bool {
    name.starts_with(|first: char| !first.is_ascii_digit())
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}
