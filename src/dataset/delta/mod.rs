//! Delta Lake tables as DataFusion tables.
//!
//! ```text
//! log -> schema and data files -> scan: prune by partition values and logged statistics
//!                                       -> read the footers and deletion vectors of the rest
//!                                       -> an ordinary dataset, scanned like any other
//! ```
//!
//! The log declares the schema, so no data file is opened until a scan needs it.

mod key_search;
mod provider;
mod statistics;
mod subset;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::{Arc, OnceLock};

use datafusion::arrow::array::{RecordBatch, TimestampMillisecondArray};
use datafusion::arrow::datatypes::Field;
use datafusion::common::Statistics;
use datafusion::scalar::ScalarValue;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::logical_type::LogicalTypes;
use swath_common::notes::Counts;
use swath_common::time_zone::UTC;
use swath_formats::parquet::{TableView, variant};
use swath_formats::source_file::SourceFile;
use swath_storage::delta::{DataFile, DeltaLog, TableVersion};
use swath_storage::disk_cache::DiskCache;
use swath_storage::file_location::FileLocation;
use swath_storage::object_store::Object;
use swath_storage::table_format::TableFormat;

pub use self::key_search::KeySearch;
use super::options::AsOf;
use super::snapshot::data_files::{DataFileOpener, UntimedRunner, spell_column};
use super::snapshot::table_log::{VersionedTable, parse_timestamp_ms};
use super::table_functions::files::{numbers, strings};
use super::{Dataset, DatasetFile, OpenRequest};

/// A listing is given up beyond this many objects for each file that is wanted from it.
const LISTED_PER_FILE_MAX: usize = 32;
/// Fewer files are requested one by one.
const LISTED_FILES_MIN: usize = 16;

/// A session extension for a query that is repeated, and then reads few of its files. Its scans
/// find remote files by a listing and keep their footers here, so an old file costs no request.
pub struct FooterStore(pub DiskCache);

/// Objects by their URL.
type Listed = Mutex<HashMap<String, Object>>;

/// One version of a Delta Lake table. Cheap to clone.
#[derive(Clone)]
pub struct DeltaTable(
    Arc<Inner>,
    /// If set, scans read only the flagged files.
    Option<Arc<[bool]>>,
);

struct Inner {
    version: TableVersion,
    files: Vec<DataFile>,
    statistics: OnceLock<Statistics>,
    opener: DataFileOpener,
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

/// The `history('path')` table function.
pub(super) fn history_table(log: &DeltaLog, zone: &str) -> Result<RecordBatch> {
    let commits = log.history()?;
    let times =
        TimestampMillisecondArray::from_iter_values(commits.iter().map(|it| it.timestamp_ms));
    let batch = RecordBatch::try_from_iter_with_nullable([
        ("version", numbers(&commits, |commit| Some(commit.version)), false),
        ("timestamp", Arc::new(times.with_timezone(zone)), false),
        ("operation", strings(&commits, |commit| commit.operation.clone()), true),
        ("files_added", numbers(&commits, |commit| Some(commit.files_added)), false),
        ("files_removed", numbers(&commits, |commit| Some(commit.files_removed)), false),
        ("parameters", strings(&commits, |commit| commit.parameters.clone()), true),
        ("engine", strings(&commits, |commit| commit.engine.clone()), true),
    ]);
    batch.map_err(|error| Error::internal(error.to_string()))
}

impl VersionedTable for DeltaTable {
    fn column_names(&self) -> Vec<String> {
        self.0.version.columns.iter().map(|column| column.name.clone()).collect()
    }

    fn logical_types(&self) -> LogicalTypes {
        let columns = self.0.version.columns.iter();
        columns.map(|it| it.logical_type.as_ref().or(it.recorded_type.as_ref()).cloned()).collect()
    }

    fn file_totals(&self) -> (usize, u64) {
        let files = &self.0.files;
        (files.len(), files.iter().fold(0, |sum, file| sum.saturating_add(file.len_bytes)))
    }

    fn fingerprint(&self) -> String {
        let Inner { version, files, .. } = self.0.as_ref();
        format!("{} {:?} {files:?}", version.log().url(), version.mapping)
    }

    fn open_all_files(&self) -> Result<Dataset> {
        let all: Vec<usize> = (0..self.0.files.len()).collect();
        self.open_files(&all, None).map_err(|error| self.retry_if_latest(error))
    }
}

impl DeltaTable {
    /// Reads the version that a request asks for. Blocks.
    pub fn open(
        log: &DeltaLog,
        request: &OpenRequest<'_>,
        zone: &Arc<str>,
        run_untimed: UntimedRunner,
    ) -> Result<Self> {
        let invalid = |found: String| {
            Error::sql(format!("option `version` must be a version number from 0, found {found}"))
                .with_code(ErrorCode::InvalidParameterValue)
        };
        let number = match &request.options.as_of {
            Some(AsOf::Version(number)) => {
                Some(u64::try_from(*number).map_err(|_| invalid(number.to_string()))?)
            }
            Some(AsOf::Name(name)) => return Err(invalid(format!("{name:?}"))),
            Some(AsOf::Timestamp(text)) => Some(log.version_at(parse_timestamp_ms(text, zone)?)?),
            None => None,
        };
        let mut version = log.table_version(number, zone)?;
        for column in &mut version.columns {
            column.name = spell_column(request, &column.name);
            if column.logical_type.is_some() {
                request.notes.add_file_note(&variant::json_note(&column.name));
            }
        }
        let columns =
            version.columns.iter().map(|it| Field::new(&it.name, it.data_type.clone(), true));
        let table = (TableFormat::Delta, log.name());
        let opener = DataFileOpener::new(request, table, columns.collect(), run_untimed)?;
        let files = if request.selection.is_quick_sample() {
            Vec::new()
        } else {
            version.data_files(request.notes)?
        };
        let counts = request.notes.counts();
        Counts::bump(&counts.files_total, files.len() as u64);
        Counts::bump(&counts.partitions_total, count_partitions(&files) as u64);
        Ok(DeltaTable(
            Arc::new(Inner { version, files, statistics: OnceLock::new(), opener }),
            None,
        ))
    }

    pub fn version(&self) -> &TableVersion {
        &self.0.version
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
        if self.0.opener.options.as_of.is_some() { error } else { self.retry_if_superseded(error) }
    }

    /// Reads the footers and deletion vectors of the files at these positions. Blocks.
    fn open_files(&self, positions: &[usize], footers: Option<&FooterStore>) -> Result<Dataset> {
        let Inner { version, files, opener, .. } = self.0.as_ref();
        let (mut layouts, is_remote) = (opener.layouts(), version.log().url().scheme() != "file");
        let mut listed = Listed::default();
        layouts.parquet.store = footers.filter(|_| is_remote).map(|it| it.0.clone());
        // Where footers are not requested from here, a listing saves all requests for files.
        if is_remote
            && (footers.is_some() || opener.inspector.is_some())
            && positions.len() >= LISTED_FILES_MIN
        {
            let objects = version.log().list_objects(positions.len() * LISTED_PER_FILE_MAX);
            listed.get_mut().extend(objects.into_iter().map(|it| (it.url.clone(), it)));
        }
        let found =
            opener.read_each(positions, is_remote, |idx| self.find_file(&files[*idx], &listed))?;
        let (sources, deleted): (Vec<_>, Vec<_>) = found.into_iter().unzip();
        let stored = opener.inspect_files(&sources, &layouts)?.into_iter().zip(positions);
        let opened = stored.zip(deleted).map(|((file, idx), deleted_rows)| {
            let partition_values = files[*idx].partition_values.as_slice().into();
            let view = TableView { mapping: version.mapping.clone(), deleted_rows };
            DatasetFile { partition_values, ..file }.with_view(view)
        });
        let columns = (version.columns.len(), &version.partition_columns[..]);
        Ok(opener.build_dataset(opened.collect(), columns, count_partitions(files)))
    }

    fn partition_fields(&self) -> Vec<Field> {
        let positions = self.0.version.partition_columns.iter();
        positions.map(|idx| self.0.opener.schema.field(*idx).clone()).collect()
    }

    /// A file, and its deleted rows.
    fn find_file(&self, file: &DataFile, listed: &Listed) -> Result<(Arc<SourceFile>, Vec<u64>)> {
        let opener = &self.0.opener;
        let (mut location, name) = self.0.version.locate(file)?;
        let missing = || {
            let number = self.0.version.number();
            Error::data(format!(
                "a data file of version {number} of the Delta Lake table is missing"
            ))
            .with_code(ErrorCode::UndefinedFile)
            .at(Place::file(&name))
            .hint("VACUUM deletes the files of old versions; otherwise, the table is incomplete")
        };
        if let FileLocation::Local(path) = &mut location {
            opener.storage.sandbox.check(path)?;
            if let Some(staged) = self.0.version.staged_path(file) {
                *path = staged;
            }
        }
        let object = match &location {
            FileLocation::Object(url) => listed.lock().remove(url),
            FileLocation::Local(_) => None,
        };
        let source = match object {
            Some(object) => Some(Arc::new(SourceFile::object(object))),
            None => opener.find_file((location, &name), &opener.storage.objects)?,
        };
        Ok((source.ok_or_else(missing)?, self.0.version.deleted_rows(file)?))
    }
}

/// The number of distinct partitions; 0 for a table without partition columns.
fn count_partitions(files: &[DataFile]) -> usize {
    let values = files.iter().map(|file| file.partition_values.as_slice());
    values.filter(|values| !values.is_empty()).collect::<HashSet<&[ScalarValue]>>().len()
}
