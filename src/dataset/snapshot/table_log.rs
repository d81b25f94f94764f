//! Tables with a log: which format a location has, and the operations that all formats share.

use std::hash::Hasher;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::TimeUnit;
use datafusion::catalog::TableProvider;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::logical_type::LogicalTypes;
use swath_common::time_zone::local_to_utc;
use swath_common::values::parse::WrittenTime;
use swath_formats::InputFormat;
#[cfg(feature = "delta")]
use swath_storage::delta::DeltaLog;
#[cfg(feature = "iceberg")]
use swath_storage::iceberg::TableSource;
use swath_storage::object_store;
use swath_storage::table_format::TableFormat;

use super::data_files::UntimedRunner;
use super::missing_feature;
use crate::listing::{self, StorageContext};
use crate::options::ReadOptions;
use crate::{Dataset, OpenRequest};

/// One version of a table with a log.
pub trait VersionedTable: TableProvider {
    /// Its columns without the virtual ones.
    fn column_names(&self) -> Vec<String>;

    fn logical_types(&self) -> LogicalTypes;

    /// The number of its data files, and their bytes. These may be estimates.
    fn file_totals(&self) -> (usize, u64);

    /// What its rows depend on besides its schema.
    fn fingerprint(&self) -> String;

    /// All files as a dataset, for the functions that describe files. Blocks.
    fn open_all_files(&self) -> Result<Dataset>;
}

pub fn as_versioned(table: &dyn TableProvider) -> Option<&dyn VersionedTable> {
    #[cfg(feature = "delta")]
    if let Some(table) = table.downcast_ref::<crate::delta::DeltaTable>() {
        return Some(table);
    }
    #[cfg(feature = "iceberg")]
    if let Some(table) = table.downcast_ref::<crate::iceberg::IcebergTable>() {
        return Some(table);
    }
    None
}

/// The log of a table. All its methods block.
pub enum TableLog {
    #[cfg(feature = "delta")]
    Delta(Box<DeltaLog>),
    #[cfg(feature = "iceberg")]
    Iceberg(TableSource),
}

impl TableLog {
    /// The log of the table that `locations` names; `None` if they name plain files.
    pub fn find(
        locations: &[String],
        options: &ReadOptions,
        storage: &StorageContext,
    ) -> Result<Option<Self>> {
        match options.requires_log() {
            true => Self::require(locations, options, storage).map(Some),
            false => Self::detect(locations, options, storage, false),
        }
    }

    /// The same where plain files are an error.
    pub fn require(
        locations: &[String],
        options: &ReadOptions,
        storage: &StorageContext,
    ) -> Result<Self> {
        if let Some(format) = options.table_format.filter(|it| !TableFormat::READABLE.contains(it))
        {
            return Err(missing_feature(format));
        }
        let [location] = locations else {
            return Err(Error::sql("a Delta Lake or Iceberg table is named by one path")
                .hint("combine tables with UNION ALL"));
        };
        if let Some(log) = Self::detect(locations, options, storage, true)? {
            return Ok(log);
        }
        storage.sandbox.check_target(location.as_ref())?;
        let (message, hint) = match options.table_format {
            Some(TableFormat::Delta) => (
                "not a Delta Lake table: there is no _delta_log directory",
                "name the directory that contains _delta_log",
            ),
            _ => (
                "not a Delta Lake table or an Iceberg table",
                "name the directory that contains _delta_log or metadata",
            ),
        };
        let error = Error::data(message).with_code(ErrorCode::UndefinedFile);
        Err(error.at(Place::file(object_store::shown(location))).hint(hint))
    }

    fn detect(
        locations: &[String],
        options: &ReadOptions,
        storage: &StorageContext,
        is_required: bool,
    ) -> Result<Option<Self>> {
        let wants_parquet = options.format.format.is_none_or(|it| it == InputFormat::Parquet);
        let ([location], true, false) = (locations, wants_parquet, options.ignore_table_log) else {
            return Ok(None);
        };
        let is_url = object_store::is_url(location);
        let path = if is_url { location.clone() } else { listing::resolve(location, storage)? };
        #[cfg(feature = "iceberg")]
        if options.table_format != Some(TableFormat::Delta) {
            if let Some(table) = storage.attachments.find_table(location)? {
                return Ok(Some(TableLog::Iceberg(TableSource::Catalog(table))));
            }
            // Otherwise a metadata file is read as the JSON that it is.
            let source = TableSource::from_path(path.clone());
            let is_file = is_required && matches!(source, TableSource::MetadataFile(_));
            if is_file || options.table_format == Some(TableFormat::Iceberg) {
                return Ok(Some(TableLog::Iceberg(source)));
            }
        }
        if is_url && !is_required && !may_be_directory(location) {
            return Ok(None);
        }
        let formats =
            options.table_format.as_ref().map_or(TableFormat::READABLE, std::slice::from_ref);
        Ok(match TableFormat::find_at(&path, formats, &storage.objects, &storage.sandbox)? {
            #[cfg(feature = "delta")]
            Some(TableFormat::Delta) => Some(TableLog::Delta(Box::new(storage.delta_log(&path)?))),
            #[cfg(feature = "iceberg")]
            Some(TableFormat::Iceberg) => Some(TableLog::Iceberg(TableSource::from_path(path))),
            _ => None,
        })
    }

    /// Reads the version that a request asks for. Instants get the time zone `zone`.
    pub fn open(
        &self,
        request: &OpenRequest<'_>,
        zone: &Arc<str>,
        run_untimed: UntimedRunner,
    ) -> Result<Arc<dyn VersionedTable>> {
        Ok(match self {
            #[cfg(feature = "delta")]
            TableLog::Delta(log) => {
                let table = crate::delta::DeltaTable::open(log, request, zone, run_untimed)?;
                log.report_recovery(request.notes);
                Arc::new(table)
            }
            #[cfg(feature = "iceberg")]
            TableLog::Iceberg(source) => {
                Arc::new(crate::iceberg::IcebergTable::open(source, request, zone, run_untimed)?)
            }
        })
    }

    /// The result of `history('path')`.
    #[cfg_attr(not(feature = "iceberg"), expect(unused_variables))]
    pub fn history(&self, storage: &StorageContext, zone: &str) -> Result<RecordBatch> {
        match self {
            #[cfg(feature = "delta")]
            TableLog::Delta(log) => crate::delta::history_table(log, zone),
            #[cfg(feature = "iceberg")]
            TableLog::Iceberg(source) => {
                crate::iceberg::history_table(&*storage.load_iceberg_table(source)?, zone)
            }
        }
    }

    /// Hashes something that changes whenever the table does.
    #[cfg_attr(not(feature = "iceberg"), expect(unused_variables))]
    pub fn hash_state(&self, storage: &StorageContext, hasher: &mut impl Hasher) -> Result<()> {
        match self {
            #[cfg(feature = "delta")]
            TableLog::Delta(log) => log.hash_state(hasher),
            #[cfg(feature = "iceberg")]
            TableLog::Iceberg(source) => {
                hasher.write(storage.load_iceberg_table(source)?.commit_key().as_bytes());
                Ok(())
            }
        }
    }
}

/// `FROM` reads the metadata files of an Iceberg table as JSON, which is easily taken for the table.
#[cfg(feature = "iceberg")]
pub fn note_metadata_files(dataset: &Dataset, notes: &swath_common::notes::Notes) {
    use swath_common::notes::{NoteKind, NoteTag};
    use swath_common::units::quote_literal;
    use swath_storage::table_format::is_iceberg_metadata;

    let Some(first) = dataset.files.first().map(|file| file.source.name.as_str()) else { return };
    let (directory, name) = first.rsplit_once(['/', '\\']).unwrap_or(("", first));
    if !is_iceberg_metadata(name) {
        return;
    }
    // Of several versions, the first is not the current one.
    let root = directory.strip_suffix("metadata").filter(|_| dataset.files.len() > 1);
    let table = root.map_or(first, |root| if root.is_empty() { "." } else { root });
    let message = format!(
        "{} was read as JSON; for the rows of its Iceberg table: FROM iceberg_scan({})",
        quote_literal(first),
        quote_literal(table)
    );
    notes.add_tagged(NoteKind::Layout, NoteTag::Routine, message);
}

/// Whether it is worth a request to look for a log below a URL.
fn may_be_directory(url: &str) -> bool {
    let extension = url.rsplit_once('.').map(|(_, extension)| extension.to_lowercase());
    !url.contains(['*', '?', '[', '{'])
        && !extension.is_some_and(|extension| InputFormat::is_known_extension(&extension))
}

/// The time of a time travel, which is in `zone` unless it has an offset.
pub fn parse_timestamp_ms(text: &str, zone: &str) -> Result<i64> {
    let parse = || {
        let time = WrittenTime::parse(text)?;
        let (local, nanos) = time.local_time();
        let in_session = |local| local_to_utc(local, TimeUnit::Second, &zone.parse().ok()?);
        let seconds = time.zone.to_utc(local, in_session)?;
        Some(seconds * 1_000 + nanos / 1_000_000)
    };
    parse().ok_or_else(|| {
        Error::invalid_cast(text, "TIMESTAMP")
            .hint("for example: timestamp => '2024-03-01 12:00:00'")
    })
}
