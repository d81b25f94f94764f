//! Delta Lake tables as DataFusion tables.
//!
//! ```text
//! log -> schema and data files -> scan: prune by partition values and logged statistics
//!                                       -> read the footers and deletion vectors of the rest
//!                                       -> an ordinary dataset, scanned like any other
//! ```
//!
//! The log declares the schema, so no data file is opened until a scan needs it.

mod provider;
mod statistics;
mod subset;

use std::collections::HashSet;
use std::fmt;
use std::hash::Hasher;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{RecordBatch, TimestampMillisecondArray};
use datafusion::arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef, TimeUnit};
use datafusion::common::Statistics;
use datafusion::scalar::ScalarValue;

use super::file_selection::FileSelection;
use super::hive_partitions::Partitions;
use super::layout_cache::Layouts;
use super::listing::{self, StorageContext};
use super::options::{AsOf, ReadOptions};
use super::provider::{FILE_ROW_NUMBER, FILENAME, table_schema};
use super::table_functions::files::{numbers, texts};
use super::{Dataset, DatasetFile, LayoutCache, OpenRequest, REQUESTS_MAX, in_parallel};
use crate::common::error::{Error, ErrorCode, Place, Result};
use crate::common::notes::{Counts, Notes};
use crate::common::time_zone::UTC;
use crate::common::zone::Zone;
use crate::formats::column_cache::ColumnCache;
use crate::formats::csv::Depth;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::parquet::{InFlight, TableView};
use crate::formats::source_file::SourceFile;
use crate::formats::{FormatOptions, InputFormat};
use crate::storage::delta::{DataFile, DeltaLog, FileLocation, TableVersion};
use crate::storage::object_store;
use crate::values::parse::{DateOrder, Notation, with_all_parts};

/// Runs work that opens files, which does not count as planning time.
pub(crate) type UntimedRunner = Arc<dyn Fn(&mut dyn FnMut()) + Send + Sync>;

/// One version of a Delta Lake table. Cheap to clone.
#[derive(Clone)]
pub(crate) struct DeltaTable(Arc<Inner>);

struct Inner {
    version: TableVersion,
    files: Vec<DataFile>,
    /// The columns in the order of the log, then `filename` and `file_row_number` if requested.
    schema: SchemaRef,
    options: ReadOptions,
    statistics: OnceLock<Statistics>,
    id: u64,
    places: StorageContext,
    layouts: Arc<LayoutCache>,
    thread_count: usize,
    notes: Notes,
    in_flight: InFlight,
    column_cache: Option<ColumnCache>,
    run_untimed: UntimedRunner,
}

impl fmt::Debug for DeltaTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "DeltaTable({}, version {})",
            self.0.version.log().name(),
            self.0.version.number()
        )
    }
}

/// The log of the table whose root `locations` names, if there is one.
fn find_log(
    locations: &[String],
    options: &ReadOptions,
    places: &StorageContext,
) -> Result<Option<DeltaLog>> {
    let wants_parquet = options.format.format.is_none_or(|format| format == InputFormat::Parquet);
    let log = match locations {
        [location] if wants_parquet && !options.ignore_table_log => {
            if !object_store::is_url(location) {
                places.find_delta_log(&listing::resolve(location, places)?)?
            } else if options.requires_log() || may_be_directory(location) {
                places.find_delta_log(location)?
            } else {
                None
            }
        }
        _ => None,
    };
    match (log, locations) {
        (None, [location]) if options.requires_log() => Err(not_a_table(location, places)),
        (None, _) if options.requires_log() => {
            Err(Error::sql("a Delta Lake table is named by one path")
                .hint("combine tables with UNION ALL"))
        }
        (log, _) => Ok(log),
    }
}

/// Whether it is worth a request to look for a log below a URL.
fn may_be_directory(url: &str) -> bool {
    let extension = url.rsplit_once('.').map(|(_, extension)| extension.to_lowercase());
    !url.contains(['*', '?', '[', '{'])
        && !extension.is_some_and(|extension| InputFormat::is_known_extension(&extension))
}

fn not_a_table(location: &str, places: &StorageContext) -> Error {
    if let Err(outside) = places.roots.check_target(location.as_ref()) {
        return outside;
    }
    Error::data("not a Delta Lake table: there is no _delta_log directory")
        .with_code(ErrorCode::UndefinedFile)
        .at(Place::file(object_store::shown(location)))
        .hint("name the directory that contains _delta_log")
}

/// Hashes the state of the table at `locations`. Returns whether there is one.
pub(crate) fn hash_state(
    locations: &[String],
    options: &ReadOptions,
    places: &StorageContext,
    hasher: &mut impl Hasher,
) -> bool {
    let log = find_log(locations, options, places).ok().flatten();
    log.is_some_and(|log| log.hash_state(hasher).is_ok())
}

/// The `history('path')` table function.
pub(crate) fn history_table(
    locations: &[String],
    places: &StorageContext,
    zone: &str,
) -> Result<RecordBatch> {
    let options = ReadOptions { is_delta: true, ..ReadOptions::default() };
    let log = find_log(locations, &options, places)?;
    let commits = log.map(|log| log.history()).transpose()?.unwrap_or_default();
    let times =
        TimestampMillisecondArray::from_iter_values(commits.iter().map(|it| it.timestamp_ms));
    let batch = RecordBatch::try_from_iter_with_nullable([
        ("version", numbers(&commits, |commit| Some(commit.version)), false),
        ("timestamp", Arc::new(times.with_timezone(zone)), false),
        ("operation", texts(&commits, |commit| commit.operation.clone()), true),
        ("files_added", numbers(&commits, |commit| Some(commit.files_added)), false),
        ("files_removed", numbers(&commits, |commit| Some(commit.files_removed)), false),
        ("parameters", texts(&commits, |commit| commit.parameters.clone()), true),
        ("engine", texts(&commits, |commit| commit.engine.clone()), true),
    ]);
    batch.map_err(|error| Error::internal(error.to_string()))
}

pub(crate) fn parse_timestamp_ms(text: &str, zone: &str) -> Result<i64> {
    let parse = || {
        let moment = Notation::default().moment(text.as_bytes(), DateOrder::Iso)?;
        if moment.zoned {
            return Some(moment.in_unit(TimeUnit::Nanosecond)?.div_euclid(1_000_000));
        }
        let local = string_to_datetime(&zone.parse::<Zone>().ok()?, &with_all_parts(text)?);
        Some(local.ok()?.timestamp_millis())
    };
    parse().ok_or_else(|| {
        Error::invalid_cast(text, "TIMESTAMP")
            .hint("for example: timestamp => '2024-03-01 12:00:00'")
    })
}

impl DeltaTable {
    /// Reads the log of the table that a request names; `None` if it names plain files. Blocks.
    pub(crate) fn open(
        request: &OpenRequest<'_>,
        zone: &Arc<str>,
        run_untimed: UntimedRunner,
    ) -> Result<Option<Self>> {
        let Some(log) = find_log(request.locations, &request.options, request.places)? else {
            return Ok(None);
        };
        let mut options = request.options.clone();
        let overrides_types = !options.types.is_empty() || !options.types_in_order.is_empty();
        if overrides_types || options.no_partitions || options.string_partitions {
            return Err(Error::sql(
                "the columns and types of a Delta Lake table come from its log",
            )
            .with_code(ErrorCode::FeatureNotSupported)
            .at(Place::file(log.name()))
            .hint("remove the options for types and partitions, and use CAST in the query"));
        }
        options.report_ignored(&[InputFormat::Parquet].into(), request.notes);
        let number = match &options.as_of {
            Some(AsOf::Version(number)) => Some(*number),
            Some(AsOf::Timestamp(text)) => Some(log.version_at(parse_timestamp_ms(text, zone)?)?),
            None => None,
        };
        let mut version = log.table_version(number, zone)?;
        for column in &mut version.columns {
            if let Some(spelled) = request.spelling.get(&column.name.to_lowercase()) {
                column.name.clone_from(spelled);
            }
        }
        let has = |name: &str| version.columns.iter().any(|it| it.name.eq_ignore_ascii_case(name));
        options.filename &= !has(FILENAME);
        options.file_row_number &= !has(FILE_ROW_NUMBER);
        let declared =
            version.columns.iter().map(|it| Field::new(&it.name, it.data_type.clone(), true));
        let added = table_schema(&[], &Partitions::default(), &options);
        let fields: Vec<_> = declared.map(Arc::new).chain(added.fields().iter().cloned()).collect();
        let files = if request.selection.is_quick_sample() {
            Vec::new()
        } else {
            version.data_files(request.notes)?
        };
        let counts = request.notes.counts();
        Counts::bump(&counts.files_total, files.len() as u64);
        Counts::bump(&counts.partitions_total, count_partitions(&files) as u64);
        Ok(Some(DeltaTable(Arc::new(Inner {
            version,
            files,
            schema: Arc::new(Schema::new(fields)),
            options,
            statistics: OnceLock::new(),
            id: request.id,
            places: request.places.clone(),
            layouts: Arc::clone(request.layouts),
            thread_count: request.thread_count,
            notes: request.notes.clone(),
            in_flight: request.in_flight.clone(),
            column_cache: request.column_cache.clone(),
            run_untimed,
        }))))
    }

    pub(crate) fn version(&self) -> &TableVersion {
        &self.0.version
    }

    /// The bytes of its data files.
    pub(crate) fn len_bytes(&self) -> u64 {
        self.0.files.iter().fold(0, |sum, file| sum.saturating_add(file.len_bytes))
    }

    /// All files as a dataset, for the functions that describe files. Blocks.
    pub(crate) fn open_all_files(&self) -> Result<Dataset> {
        let all: Vec<usize> = (0..self.0.files.len()).collect();
        self.open_files(&all).map_err(|error| self.retry_if_latest(error))
    }

    /// Makes a missing file a conflict if there is a newer version, for which VACUUM may have
    /// deleted it. Blocks.
    fn retry_if_superseded(&self, error: Error) -> Error {
        let version = &self.0.version;
        let latest = || version.log().table_version(None, &UTC.into());
        let is_superseded = error.code() == ErrorCode::UndefinedFile
            && latest().is_ok_and(|latest| latest.number() > version.number());
        if is_superseded {
            error.with_code(ErrorCode::SerializationFailure).transient()
        } else {
            error
        }
    }

    /// The same, except for time travel, where another attempt would read the same version.
    fn retry_if_latest(&self, error: Error) -> Error {
        if self.0.options.as_of.is_some() { error } else { self.retry_if_superseded(error) }
    }

    /// Reads the footers and deletion vectors of the files at these positions. Blocks.
    fn open_files(&self, positions: &[usize]) -> Result<Dataset> {
        let Inner { version, options, .. } = self.0.as_ref();
        let thread_count = match version.log().url().scheme() {
            "file" => self.0.thread_count.min(positions.len() / 4),
            _ => REQUESTS_MAX,
        };
        let format =
            FormatOptions { format: Some(InputFormat::Parquet), ..FormatOptions::default() };
        let layouts = Layouts::load(&self.0.layouts, None, "", &[], &format);
        let open = |idx: usize| self.open_file(&self.0.files[positions[idx]], &layouts);
        let failed =
            || Err(Error::data("cannot decode a data file").with_code(ErrorCode::BadFileFormat));
        let opened = in_parallel(positions.len(), thread_count, open).into_iter();
        let opened = opened.map(|file| file.unwrap_or_else(failed)).collect::<Result<Vec<_>>>()?;
        // A pass of its own, so that consecutive files share their converted schema.
        let files = opened.into_iter().map(|(mut file, deleted_rows)| {
            let view = Arc::new(TableView { mapping: version.mapping.clone(), deleted_rows });
            file.layout =
                file.layout.and_then(|it| view.apply(&it, &file.source.name).map(Arc::new));
            file
        });
        let is_stored = |idx: &usize| !version.partition_columns.contains(idx);
        let columns: Vec<ColumnSpec> = (0..version.columns.len())
            .filter(is_stored)
            .map(|idx| {
                ColumnSpec::new(&version.columns[idx].name, version.columns[idx].data_type.clone())
            })
            .collect();
        let partitions = Partitions {
            fields: self.partition_fields(),
            values: positions
                .iter()
                .map(|idx| self.0.files[*idx].partition_values.clone())
                .collect(),
            count: count_partitions(&self.0.files),
            ..Partitions::default()
        };
        Ok(Dataset {
            id: self.0.id,
            files: files.collect(),
            skipped: Vec::new(),
            schema: table_schema(&columns, &partitions, options),
            columns,
            partitions,
            options: options.clone(),
            notes: self.0.notes.clone(),
            in_flight: self.0.in_flight.clone(),
            cache: None,
            column_cache: self.0.column_cache.clone(),
            selection: FileSelection::default(),
        })
    }

    fn partition_fields(&self) -> Vec<Field> {
        let positions = self.0.version.partition_columns.iter();
        positions.map(|idx| self.0.schema.field(*idx).clone()).collect()
    }

    /// A file with its layout as stored, and its deleted rows.
    fn open_file(&self, file: &DataFile, layouts: &Layouts<'_>) -> Result<(DatasetFile, Vec<u64>)> {
        let places = &self.0.places;
        let (location, name) = self.0.version.locate(file)?;
        let missing = || {
            let number = self.0.version.number();
            Error::data(format!(
                "a data file of version {number} of the Delta Lake table is missing"
            ))
            .with_code(ErrorCode::UndefinedFile)
            .at(Place::file(&name))
            .hint("VACUUM deletes the files of old versions; otherwise, the table is incomplete")
        };
        let source = Arc::new(match location {
            FileLocation::Local(path) => {
                places.roots.check(&path)?;
                let path = self.0.version.staged_path(file).unwrap_or(path);
                let metadata = std::fs::metadata(&path).map_err(|error| match error.kind() {
                    std::io::ErrorKind::NotFound => missing(),
                    _ => Error::io("read file metadata", &name, &error),
                })?;
                SourceFile::within(places.roots.clone(), &name, path, &metadata)
            }
            FileLocation::Object(url) => {
                SourceFile::object(places.objects.find(&url)?.ok_or_else(missing)?)
            }
        });
        let opened = DatasetFile {
            layout: layouts.of(&source, Depth::Head, false),
            source,
            is_seen: true,
            partition_values: file.partition_values.clone(),
            learned: None,
            statistics: OnceLock::new(),
        };
        Ok((opened, self.0.version.deleted_rows(file)?))
    }
}

/// The number of distinct partitions; 0 for a table without partition columns.
fn count_partitions(files: &[DataFile]) -> usize {
    let values = files.iter().map(|file| file.partition_values.as_slice());
    values.filter(|values| !values.is_empty()).collect::<HashSet<&[ScalarValue]>>().len()
}
