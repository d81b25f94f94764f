//! Manifest lists and manifests: the Avro files that list the files of a snapshot.

use std::ops::Range;
use std::sync::Arc;

use apache_avro::Schema;
use apache_avro::schema::RecordSchema;
use apache_avro::types::Value;
use swath_common::error::Result;

use super::avro::AvroFile;
use super::literal::Literal;
use super::metadata::Snapshot;
use super::schema::Primitive;
use super::{TableState, invalid, unsupported};

const ADDED: i64 = 1;
const DELETED: i64 = 2;

/// An entry of a manifest list.
#[derive(Debug, Default)]
pub struct Manifest {
    path: String,
    len_bytes: u64,
    pub spec_id: i32,
    pub has_deletes: bool,
    sequence_number: i64,
    /// The number of its live files, and of their rows, if the list has them.
    pub file_count: Option<u64>,
    pub row_count: Option<u64>,
    /// One for each field of the spec, or none.
    pub partitions: Vec<PartitionSummary>,
}

/// The values of one partition field in the files of a manifest.
#[derive(Debug)]
pub struct PartitionSummary {
    pub has_nulls: bool,
    pub min: Option<Literal>,
    pub max: Option<Literal>,
}

#[derive(Debug)]
pub enum Content {
    Data,
    /// With the data file, if all its rows refer to one.
    PositionDeletes(Option<String>),
    /// With the data file, and the bytes of the vector in the Puffin file.
    DeletionVector(String, Range<u64>),
    /// With the IDs of the key fields, in ascending order.
    EqualityDeletes(Vec<i32>),
}

/// A live data file or delete file.
#[derive(Debug)]
pub struct ContentFile {
    pub content: Content,
    /// As it was written, which is how delete files refer to it.
    pub path: String,
    /// The feature that keeps it from being read.
    pub unsupported: Option<String>,
    pub spec_id: i32,
    /// One value for each field of the spec.
    pub partition: Vec<Option<Literal>>,
    pub sequence_number: i64,
    pub row_count: u64,
    null_counts: Vec<(i32, u64)>,
    nan_counts: Vec<(i32, u64)>,
    lower_bounds: Vec<(i32, Vec<u8>)>,
    upper_bounds: Vec<(i32, Vec<u8>)>,
}

impl ContentFile {
    pub fn null_count(&self, id: i32) -> Option<u64> {
        find_metric(&self.null_counts, id).copied()
    }

    pub fn nan_count(&self, id: i32) -> Option<u64> {
        find_metric(&self.nan_counts, id).copied()
    }

    /// The lower and the upper bound of the values of a field, apart from NaN.
    pub fn bounds(&self, id: i32, primitive: Primitive) -> [Option<Literal>; 2] {
        [&self.lower_bounds, &self.upper_bounds].map(|all| primitive.decode(find_metric(all, id)?))
    }
}

fn find_metric<T>(metrics: &[(i32, T)], id: i32) -> Option<&T> {
    metrics.iter().find(|(candidate, _)| *candidate == id).map(|(_, metric)| metric)
}

/// An Avro record, from which fields are taken by name.
struct Record(Vec<(String, Value)>);

impl Record {
    fn new(value: Value) -> Option<Self> {
        if let Value::Record(fields) = value { Some(Record(fields)) } else { None }
    }

    fn has(&self, name: &str) -> bool {
        self.0.iter().any(|(field_name, _)| field_name == name)
    }

    /// `None` if the field is missing or NULL.
    fn take(&mut self, name: &str) -> Option<Value> {
        let (_, value) = self.0.iter_mut().find(|(field_name, _)| field_name == name)?;
        without_union(std::mem::replace(value, Value::Null))
    }

    fn integer<T: TryFrom<i64>>(&mut self, name: &str) -> Option<T> {
        to_integer(self.take(name)?)
    }

    fn string(&mut self, name: &str) -> Option<String> {
        if let Value::String(text) = self.take(name)? { Some(text) } else { None }
    }

    fn list(&mut self, name: &str) -> Vec<Value> {
        if let Some(Value::Array(items)) = self.take(name) { items } else { Vec::new() }
    }

    /// A map from field IDs, which Avro stores as a list of records.
    fn metrics<T>(&mut self, name: &str, convert: fn(Value) -> Option<T>) -> Vec<(i32, T)> {
        let entries = self.list(name).into_iter().filter_map(Record::new);
        entries
            .filter_map(|mut it| Some((it.integer("key")?, convert(it.take("value")?)?)))
            .collect()
    }
}

fn without_union(value: Value) -> Option<Value> {
    match value {
        Value::Union(_, inner) => without_union(*inner),
        Value::Null => None,
        other => Some(other),
    }
}

fn to_integer<T: TryFrom<i64>>(value: Value) -> Option<T> {
    match value {
        Value::Int(value) => i64::from(value).try_into().ok(),
        Value::Long(value) => value.try_into().ok(),
        _ => None,
    }
}

fn to_bytes(value: Value) -> Option<Vec<u8>> {
    if let Value::Bytes(bytes) | Value::Fixed(_, bytes) = value { Some(bytes) } else { None }
}

/// A partition value. `primitive` is its type, if that is known.
fn to_literal(value: Value, primitive: Option<Primitive>) -> Option<Literal> {
    let primitive = primitive.unwrap_or(Primitive::Binary);
    let ticks = |ticks: i64, per_second: i128| {
        let own_per_day = primitive.ticks_per_day().unwrap_or(86_400_000_000);
        Literal::Integer((i128::from(ticks) * own_per_day).div_euclid(86_400 * per_second))
    };
    Some(match value {
        Value::Boolean(value) => Literal::Integer(value.into()),
        Value::Int(value) | Value::Date(value) => Literal::Integer(value.into()),
        Value::Long(value) | Value::TimeMicros(value) => Literal::Integer(value.into()),
        Value::TimestampMillis(value) | Value::LocalTimestampMillis(value) => ticks(value, 1000),
        Value::TimestampMicros(value) | Value::LocalTimestampMicros(value) => {
            ticks(value, 1_000_000)
        }
        Value::TimestampNanos(value) | Value::LocalTimestampNanos(value) => {
            ticks(value, 1_000_000_000)
        }
        Value::Float(value) => Literal::from_double(value.into()),
        Value::Double(value) => Literal::from_double(value),
        Value::String(text) => primitive.encode_string(&text)?,
        Value::Uuid(uuid) => Literal::Bytes(uuid.as_bytes().to_vec()),
        Value::Decimal(decimal) => primitive.decode(&Vec::try_from(decimal).ok()?)?,
        other => primitive.decode(&to_bytes(other)?)?,
    })
}

/// The schema of a field of a record, if it is a record too.
fn find_record<'a>(schema: &'a RecordSchema, name: &str) -> Option<&'a RecordSchema> {
    match &schema.fields.iter().find(|field| field.name == name)?.schema {
        Schema::Record(record) => Some(record),
        _ => None,
    }
}

/// The IDs of the partition fields of a manifest, in its order, if it has them.
fn find_partition_ids(entry: &Schema) -> Option<Vec<i64>> {
    let Schema::Record(entry) = entry else { return None };
    let fields = &find_record(find_record(entry, "data_file")?, "partition")?.fields;
    fields.iter().map(|field| field.custom_attributes.get("field-id")?.as_i64()).collect()
}

impl TableState {
    /// The manifests of a snapshot, oldest first.
    pub fn read_manifest_list(&self, snapshot: &Snapshot) -> Result<Vec<Manifest>> {
        if snapshot.key_id.is_some() {
            return Err(unsupported(&self.name, "encryption"));
        }
        let manifests = match (&snapshot.manifest_list, &snapshot.manifests) {
            (Some(path), _) => {
                let (bytes, name) = self.files.read(path, None)?;
                AvroFile::open(&bytes, &name)?.filter_map(|entry| {
                    let mut entry = Record::new(entry);
                    if entry.as_mut().is_some_and(|entry| entry.take("key_metadata").is_some()) {
                        return Err(unsupported(&name, "encryption"));
                    }
                    let manifest = entry.and_then(|entry| self.convert_manifest(entry));
                    let malformed = || invalid(&name, "malformed entry in the manifest list");
                    manifest.map(Some).ok_or_else(malformed)
                })?
            }
            (None, Some(paths)) => {
                paths.iter().map(|path| self.describe_manifest(path)).collect::<Result<_>>()?
            }
            (None, None) => {
                return Err(invalid(&self.metadata_file, "a snapshot has no manifest list"));
            }
        };
        Ok(manifests.into_iter().rev().collect())
    }

    fn convert_manifest(&self, mut entry: Record) -> Option<Manifest> {
        let spec_id = entry.integer("partition_spec_id")?;
        let (fields, summaries) =
            (self.metadata.partition_fields(spec_id)?, entry.list("partitions"));
        let is_complete = summaries.len() == fields.len();
        let partitions = summaries.into_iter().zip(fields).map(|(summary, field)| {
            let (mut summary, primitive) =
                (Record::new(summary)?, self.metadata.partition_type(field));
            let has_nulls = summary.take("contains_null") != Some(Value::Boolean(false));
            let mut bound = |name: &str| primitive?.decode(&to_bytes(summary.take(name)?)?);
            Some(PartitionSummary {
                has_nulls,
                min: bound("lower_bound"),
                max: bound("upper_bound"),
            })
        });
        let partitions = partitions.collect::<Option<_>>().filter(|_| is_complete);
        let mut live = |what: &str| {
            let [added, existing] =
                ["added", "existing"].map(|it| entry.integer::<u64>(&format!("{it}_{what}_count")));
            added?.checked_add(existing?)
        };
        Some(Manifest {
            // Older writers use the second name.
            file_count: live("files").or_else(|| live("data_files")),
            row_count: live("rows"),
            path: entry.string("manifest_path")?,
            len_bytes: entry.integer("manifest_length").unwrap_or(0),
            spec_id,
            has_deletes: entry.integer::<i32>("content").unwrap_or(0) != 0,
            sequence_number: entry.integer("sequence_number").unwrap_or(0),
            partitions: partitions.unwrap_or_default(),
        })
    }

    /// The entry for a manifest that is in no manifest list.
    fn describe_manifest(&self, path: &str) -> Result<Manifest> {
        let (bytes, name) = self.files.read(path, None)?;
        let avro = AvroFile::open(&bytes, &name)?;
        let spec_id = avro.property("partition-spec-id").and_then(|id| id.parse().ok());
        Ok(Manifest {
            path: path.to_string(),
            spec_id: spec_id.unwrap_or(0),
            ..Manifest::default()
        })
    }

    /// The live files of a manifest.
    pub fn read_manifest(&self, manifest: &Manifest) -> Result<Vec<Arc<ContentFile>>> {
        let (bytes, name) = self.files.read(&manifest.path, None)?;
        let avro = AvroFile::open(&bytes, &name)?;
        let fields = self.metadata.partition_fields(manifest.spec_id);
        let fields = fields.ok_or_else(|| invalid(&name, "its partition spec is missing"))?;
        let ids = find_partition_ids(&avro.schema).unwrap_or_default();
        let by_id = fields.iter().map(|field| {
            ids.iter()
                .position(|id| field.field_id.is_some_and(|candidate| i64::from(candidate) == *id))
        });
        let positions =
            by_id.collect::<Option<_>>().unwrap_or_else(|| Vec::from_iter(0..fields.len()));
        let types = fields.iter().map(|field| self.metadata.partition_type(field));
        let partition_fields = Vec::from_iter(positions.into_iter().zip(types));
        let files = avro.filter_map(|entry| {
            let malformed = || invalid(&name, "malformed entry in the manifest");
            let mut entry = Record::new(entry).ok_or_else(malformed)?;
            let status = entry.integer("status").filter(|it| (0..=DELETED).contains(it));
            if status == Some(DELETED) {
                return Ok(None);
            }
            let file = status.and_then(|it| convert_file(entry, it, manifest, &partition_fields));
            Ok(Some(Arc::new(file.ok_or_else(malformed)?)))
        })?;
        // Either one alone is the result of a bug in the writer.
        if (bytes.len() as u64) < manifest.len_bytes
            && Some(files.len() as u64) < manifest.file_count
        {
            return Err(invalid(&name, "the manifest is truncated"));
        }
        Ok(files)
    }
}

/// `partition_fields` has the position and the type of each field of the spec.
fn convert_file(
    mut entry: Record,
    status: i64,
    manifest: &Manifest,
    partition_fields: &[(usize, Option<Primitive>)],
) -> Option<ContentFile> {
    let sequence_number = match entry.integer("sequence_number") {
        Some(number) => number,
        None if status == ADDED || manifest.sequence_number == 0 => manifest.sequence_number,
        None if !entry.has("sequence_number") => 0,
        None => return None,
    };
    let mut file = Record::new(entry.take("data_file")?)?;
    let Record(mut values) =
        file.take("partition").map_or(Some(Record(Vec::new())), Record::new)?;
    let partition = partition_fields.iter().map(|(position, primitive)| {
        match without_union(std::mem::replace(&mut values.get_mut(*position)?.1, Value::Null)) {
            Some(value) => to_literal(value, *primitive).map(Some),
            None => Some(None),
        }
    });
    let partition = partition.collect::<Option<_>>()?;
    let format = file.string("file_format")?.to_uppercase();
    let content = match (file.integer::<i32>("content").unwrap_or(0), manifest.has_deletes) {
        (0, false) => Content::Data,
        (1, true) if format == "PUFFIN" => {
            let start: u64 = file.integer("content_offset")?;
            let end = start.checked_add(file.integer("content_size_in_bytes")?)?;
            Content::DeletionVector(file.string("referenced_data_file")?, start..end)
        }
        (1, true) => Content::PositionDeletes(file.string("referenced_data_file")),
        (2, true) => {
            let ids = file.list("equality_ids").into_iter().map(to_integer);
            let mut ids = ids.collect::<Option<Vec<i32>>>().filter(|ids| !ids.is_empty())?;
            ids.sort_unstable();
            Content::EqualityDeletes(ids)
        }
        _ => return None,
    };
    let is_readable = format == "PARQUET" || matches!(content, Content::DeletionVector(..));
    let unsupported = match file.take("key_metadata").and_then(to_bytes) {
        Some(key) if !key.is_empty() => Some("encryption".to_string()),
        _ => (!is_readable).then(|| format!("files in the format {format}")),
    };
    Some(ContentFile {
        content,
        path: file.string("file_path")?,
        unsupported,
        spec_id: manifest.spec_id,
        partition,
        sequence_number,
        row_count: file.integer("record_count")?,
        null_counts: file.metrics("null_value_counts", to_integer),
        nan_counts: file.metrics("nan_value_counts", to_integer),
        lower_bounds: file.metrics("lower_bounds", to_bytes),
        upper_bounds: file.metrics("upper_bounds", to_bytes),
    })
}
