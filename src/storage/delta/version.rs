//! One version of a Delta Lake table: its columns and its data files, without the kernel's types.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, Field, TimeUnit};
use datafusion::scalar::ScalarValue;
use delta_kernel::engine::arrow_data::EngineDataArrowExt;
use delta_kernel::scan::state::{DvInfo, ScanFile};
use delta_kernel::schema::{DataType as DeltaType, PrimitiveType, StructField, StructType};
use delta_kernel::table_features::ColumnMappingMode;
use delta_kernel::{KernelError, KernelResult, SnapshotRef};
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::logical_type::LogicalType;
use swath_common::notes::{NoteKind, Notes};
use swath_common::platform::paths::path_text;
use swath_common::units::format_counted;

use super::{DeltaLog, partition_values};
use crate::column_mapping::{ColumnMapping, MappedField, StoredAs};
use crate::file_location::FileLocation;

/// The schema of a table at one version.
#[derive(Debug)]
pub struct TableVersion {
    log: DeltaLog,
    snapshot: SnapshotRef,
    /// The session time zone.
    zone: Arc<str>,
    /// In the order of the schema, partition columns included.
    pub columns: Vec<TableColumn>,
    /// The positions of the partition columns in `columns`.
    pub partition_columns: Vec<usize>,
    /// `None` if data files use the names of the table.
    pub mapping: Option<Arc<ColumnMapping>>,
}

#[derive(Debug)]
pub struct TableColumn {
    pub name: String,
    /// Its name in the statistics and partition values of the log.
    pub physical_name: String,
    pub data_type: DataType,
    /// Set if it contains VARIANT values, which are read as JSON.
    pub logical_type: Option<LogicalType>,
    /// The type of the strings that swath has written for JSON, VARIANT or UUID values.
    pub recorded_type: Option<LogicalType>,
    delta_type: DeltaType,
}

/// A data file that belongs to a version.
#[derive(Debug)]
pub struct DataFile {
    /// As the log has it: a URL, or a percent-encoded path below the table.
    pub path: String,
    pub len_bytes: u64,
    pub(super) modified_ms: i64,
    /// One value for each partition column.
    pub partition_values: Vec<ScalarValue>,
    /// The partition columns whose value has no offset, and so depends on the session time zone.
    pub local_time_columns: Vec<usize>,
    /// The statistics as a JSON object.
    pub statistics: Option<String>,
    /// The number of rows, deleted ones included, if the log has it.
    pub stored_row_count: Option<u64>,
    pub deleted_row_count: u64,
    deletion_vector: DvInfo,
}

impl DeltaLog {
    /// Reads a version, or the latest one. Instants get the time zone `zone`.
    pub fn table_version(&self, version: Option<u64>, zone: &Arc<str>) -> Result<TableVersion> {
        TableVersion::new(self, self.snapshot(version)?, zone)
    }
}

impl TableVersion {
    /// The parts of the load record.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub fn load_record(&self) -> Result<HashSet<String>> {
        self.log.load_record(&self.snapshot)
    }

    pub(crate) fn new(log: &DeltaLog, snapshot: SnapshotRef, zone: &Arc<str>) -> Result<Self> {
        let (schema, configuration) = (snapshot.schema(), snapshot.table_configuration());
        let mode = configuration.column_mapping_mode();
        let column = |field: &StructField| {
            let data_type = arrow_type(field.data_type(), zone).map_err(|feature| {
                let name = field.name();
                Error::data(format!(
                    "column `{name}` needs the unsupported Delta Lake feature {feature}"
                ))
                .with_code(ErrorCode::FeatureNotSupported)
                .at(Place::file(log.name()))
            })?;
            Ok(TableColumn {
                name: field.name().clone(),
                physical_name: field.physical_name(mode).to_string(),
                recorded_type: super::write::recorded_type(field, &data_type),
                data_type,
                logical_type: logical_type(field.data_type()),
                delta_type: field.data_type().clone(),
            })
        };
        let columns = schema.fields().map(column).collect::<Result<Vec<_>>>()?;
        let position = |name: &String| {
            let missing =
                || KernelError::generic(format!("partition column `{name}` does not exist"));
            let found = columns.iter().position(|column| column.name.eq_ignore_ascii_case(name));
            found.ok_or_else(|| log.error(missing()))
        };
        let partition_columns = configuration
            .logical_partition_columns()
            .iter()
            .map(position)
            .collect::<Result<_>>()?;
        // Spark 4.0 does not annotate the VARIANT columns of its files.
        let has_variants = columns.iter().any(|column| column.logical_type.is_some());
        let mapping = (mode != ColumnMappingMode::None || has_variants)
            .then(|| Arc::new(map_struct(&schema, mode)));
        let (log, zone) = (log.clone(), Arc::clone(zone));
        Ok(TableVersion { log, snapshot, zone, columns, partition_columns, mapping })
    }

    pub fn log(&self) -> &DeltaLog {
        &self.log
    }

    pub fn number(&self) -> u64 {
        self.snapshot.version()
    }

    /// Replays the log. The files are in the order in which they were written.
    pub fn data_files(&self, notes: &Notes) -> Result<Vec<DataFile>> {
        let mut added = self.replay().map_err(|error| self.log.error(error))?;
        let paths = added.iter().map(|(file, _)| file.path.as_str());
        let superseded = self.log.find_superseded(&self.snapshot, paths)?;
        let listed_count = added.len();
        added.retain(|(file, _)| !superseded.contains(&file.path));
        if added.len() < listed_count {
            let files = format_counted((listed_count - added.len()) as u64, "data file");
            let message = format!(
                "skipped {files} that the log removes under another spelling of the path; other tools may read the deleted rows until the table is rewritten with OVERWRITE"
            );
            notes.add(NoteKind::Skipped, message);
        }
        added.sort_by(|(a, _), (b, _)| {
            (a.modification_time, &a.path).cmp(&(b.modification_time, &b.path))
        });
        let mut parsed: HashMap<(usize, String), (ScalarValue, bool)> = HashMap::new();
        let files = added.into_iter().map(|(file, statistics)| -> KernelResult<DataFile> {
            let (mut values, mut local_time_columns) = (Vec::new(), Vec::new());
            for &idx in &self.partition_columns {
                let text = file.partition_values.get(&self.columns[idx].physical_name);
                let key = (idx, text.cloned().unwrap_or_default());
                if !parsed.contains_key(&key) {
                    parsed.insert(key.clone(), self.parse_partition_value(idx, &key.1, notes)?);
                }
                let (value, lacks_offset) = &parsed[&key];
                values.push(value.clone());
                local_time_columns.extend(lacks_offset.then_some(idx));
            }
            Ok(DataFile {
                partition_values: values,
                local_time_columns,
                path: file.path,
                modified_ms: file.modification_time,
                len_bytes: u64::try_from(file.size).unwrap_or(0),
                statistics,
                stored_row_count: file.stats.map(|stats| stats.num_records),
                deleted_row_count: file.dv_info.cardinality()?.unwrap_or(0),
                deletion_vector: file.dv_info,
            })
        });
        files.collect::<KernelResult<_>>().map_err(|error| self.log.error(error))
    }

    /// A value of the column at `idx`, and whether it lacks an offset.
    fn parse_partition_value(
        &self,
        idx: usize,
        text: &str,
        notes: &Notes,
    ) -> KernelResult<(ScalarValue, bool)> {
        let TableColumn { name, data_type, delta_type, .. } = &self.columns[idx];
        let lacks_offset = partition_values::lacks_offset(delta_type, text);
        if lacks_offset {
            let message = format!(
                "the log has no time zone for partition column `{name}`; it is read in the session time zone"
            );
            notes.add(NoteKind::Layout, message);
        }
        let parsed = partition_values::parse(delta_type, text, &self.zone)?.to_array(1)?;
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        let array = cast_with_options(&parsed, data_type, &strict)?;
        let value = ScalarValue::try_from_array(&array, 0).map_err(KernelError::generic)?;
        Ok((value, lacks_offset))
    }

    /// The files that were added and not removed, each with its statistics.
    fn replay(&self) -> delta_kernel::Result<Vec<(ScanFile, Option<String>)>> {
        let scan = Arc::clone(&self.snapshot).scan_builder().without_row_transforms().build()?;
        let mut added = Vec::new();
        for metadata in scan.scan_metadata(self.log.engine())? {
            let metadata = metadata?;
            let files = metadata.visit_scan_files(Vec::new(), |files, file| files.push(file))?;
            let batch = metadata.scan_files.apply_selection_vector()?.try_into_record_batch()?;
            let statistics = batch.column_by_name("stats").and_then(|it| it.as_string_opt::<i32>());
            let statistics = statistics.filter(|statistics| statistics.len() == files.len());
            added.extend(files.into_iter().enumerate().map(|(row, file)| {
                let known = statistics.filter(|statistics| statistics.is_valid(row));
                (file, known.map(|statistics| statistics.value(row).to_string()))
            }));
        }
        Ok(added)
    }

    /// Where a data file is, and the name by which the user knows it.
    pub fn locate(&self, file: &DataFile) -> Result<(FileLocation, String)> {
        let root = self.log.url();
        let url =
            root.join(&file.path).map_err(|error| self.log.error(KernelError::from(error)))?;
        let location = FileLocation::from_url(&url)?;
        let name = match (url.as_str().strip_prefix(root.as_str()), &location) {
            (Some(relative), _) => {
                let relative = percent_encoding::percent_decode_str(relative).decode_utf8_lossy();
                format!("{}/{relative}", self.log.name().trim_end_matches('/'))
            }
            (None, FileLocation::Local(path)) => path_text(path),
            (None, FileLocation::Object(url)) => url.clone(),
        };
        if url.scheme() == "file" && root.scheme() != "file" {
            return Err(Error::data(format!(
                "the log of a remote table names the local file {name}"
            ))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(self.log.name())));
        }
        Ok((location, name))
    }

    /// Where a local file is until its transaction commits.
    pub fn staged_path(&self, file: &DataFile) -> Option<PathBuf> {
        self.log.pending()?.new_files.lock().get(&file.path)?.staged.clone()
    }

    /// The positions of the deleted rows of a file, in ascending order.
    pub fn deleted_rows(&self, file: &DataFile) -> Result<Vec<u64>> {
        let rows = file.deletion_vector.get_row_indexes(self.log.engine(), self.log.url());
        let rows = rows.map_err(|error| self.log.error(error))?.unwrap_or_default();
        if rows.len() as u64 != file.deleted_row_count {
            let (path, found, declared) = (&file.path, rows.len(), file.deleted_row_count);
            return Err(self.log.error(KernelError::generic(format!(
                "the deletion vector of {path} has {found} rows instead of {declared}"
            ))));
        }
        Ok(rows)
    }
}

/// The type of a column. The error is the name of a feature that is not supported.
fn arrow_type(delta_type: &DeltaType, zone: &Arc<str>) -> Result<DataType, &'static str> {
    Ok(match nested_arrow_type(delta_type, zone)? {
        DataType::Utf8 => DataType::Utf8View,
        DataType::Binary => DataType::BinaryView,
        other => other,
    })
}

fn nested_arrow_type(delta_type: &DeltaType, zone: &Arc<str>) -> Result<DataType, &'static str> {
    let field = |name: &str, delta_type: &DeltaType| {
        nested_arrow_type(delta_type, zone).map(|data_type| Field::new(name, data_type, true))
    };
    let primitive = match delta_type {
        DeltaType::Primitive(primitive) => primitive,
        DeltaType::Array(array) => {
            return Ok(DataType::List(Arc::new(field("item", &array.element_type)?)));
        }
        DeltaType::Struct(fields) => {
            let fields = fields.fields().map(|it| field(it.name(), it.data_type()));
            return Ok(DataType::Struct(fields.collect::<Result<_, _>>()?));
        }
        DeltaType::Map(map) => {
            let key = field("key", &map.key_type)?.with_nullable(false);
            let entries =
                Field::new_struct("entries", vec![key, field("value", &map.value_type)?], false);
            return Ok(DataType::Map(Arc::new(entries), false));
        }
        DeltaType::Variant(_) => return Ok(DataType::Utf8View),
        DeltaType::File(_) => return Err("file types"),
    };
    Ok(match primitive {
        PrimitiveType::String => DataType::Utf8,
        PrimitiveType::Long => DataType::Int64,
        PrimitiveType::Integer => DataType::Int32,
        PrimitiveType::Short => DataType::Int16,
        PrimitiveType::Byte => DataType::Int8,
        PrimitiveType::Float => DataType::Float32,
        PrimitiveType::Double => DataType::Float64,
        PrimitiveType::Boolean => DataType::Boolean,
        PrimitiveType::Binary => DataType::Binary,
        PrimitiveType::Date => DataType::Date32,
        PrimitiveType::Timestamp => {
            DataType::Timestamp(TimeUnit::Microsecond, Some(Arc::clone(zone)))
        }
        PrimitiveType::TimestampNtz => DataType::Timestamp(TimeUnit::Microsecond, None),
        PrimitiveType::Void => DataType::Null,
        PrimitiveType::Decimal(decimal) => {
            DataType::Decimal128(decimal.precision(), decimal.scale().cast_signed())
        }
        PrimitiveType::IntervalYearMonth(_) | PrimitiveType::IntervalDayTime(_) => {
            return Err("interval types");
        }
    })
}

fn logical_type(delta_type: &DeltaType) -> Option<LogicalType> {
    match delta_type {
        DeltaType::Variant(_) => Some(LogicalType::Variant),
        DeltaType::Struct(fields) => LogicalType::new_struct(
            fields.fields().map(|it| (it.name(), logical_type(it.data_type()))),
        ),
        DeltaType::Array(array) => logical_type(&array.element_type).map(LogicalType::into_list),
        DeltaType::Map(map) => {
            LogicalType::new_map(logical_type(&map.key_type), logical_type(&map.value_type))
        }
        DeltaType::Primitive(_) | DeltaType::File(_) => None,
    }
}

fn map_struct(fields: &StructType, mode: ColumnMappingMode) -> ColumnMapping {
    let mapped = fields.fields().map(|field| MappedField {
        name: field.name().clone(),
        stored_as: match field.column_mapping_id().filter(|_| mode == ColumnMappingMode::Id) {
            Some(id) => StoredAs::FieldId(id),
            None if mode == ColumnMappingMode::None => {
                StoredAs::NameInAnyCase(field.name().clone())
            }
            None => StoredAs::Name(field.physical_name(mode).to_string()),
        },
        mapping: map_type(field.data_type(), mode),
        default: None,
    });
    ColumnMapping::Struct(mapped.collect())
}

fn map_type(delta_type: &DeltaType, mode: ColumnMappingMode) -> ColumnMapping {
    match delta_type {
        DeltaType::Struct(fields) => map_struct(fields, mode),
        DeltaType::Array(array) => {
            ColumnMapping::List(Box::new(map_type(&array.element_type, mode)))
        }
        DeltaType::Map(map) => ColumnMapping::Map(Box::new(
            [&map.key_type, &map.value_type].map(|it| map_type(it, mode)),
        )),
        DeltaType::Variant(_) => ColumnMapping::Variant,
        DeltaType::Primitive(_) | DeltaType::File(_) => ColumnMapping::Scalar,
    }
}
