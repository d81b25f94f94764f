//! Datasets: the files at a location as one table with one schema.
//!
//! ```text
//! location -> snapshot: files and partition values
//!          -> inspect the files (in parallel, cached by file identity)
//!          -> merge the schemas by column name -> DatasetTable
//! ```

#![forbid(unsafe_code)]
#![expect(missing_docs, reason = "most exports are for the other crates of swath")]

pub mod cache;
pub mod columns;
#[cfg(feature = "delta")]
pub mod delta;
pub mod discovery;
#[cfg(feature = "iceberg")]
pub(crate) mod iceberg;
pub mod inspect;
pub mod listing;
pub mod options;
pub mod partitions;
pub mod provider;
pub mod schema_merge;
pub mod snapshot;
pub mod table_functions;
pub mod transaction;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

pub use cache::layout_cache::LayoutCache;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Statistics;
use datafusion::scalar::ScalarValue;
pub use inspect::unlisted::is_placeholder;
pub use partitions::partition_types::{infer_key_type, is_string_key};
use swath_common::error::Result;
use swath_common::notes::Notes;
pub use swath_common::parallel::in_parallel;
use swath_formats::FileLayout;
use swath_formats::column_cache::ColumnCache;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::dialect::Ragged;
use swath_formats::csv::reject::OnError;
use swath_formats::csv::zone_map::ZoneMap;
use swath_formats::parquet::InFlight;
use swath_formats::source_file::SourceFile;

use self::cache::metadata_cache::MetadataCache;
use self::inspect::file_selection::FileSelection;
use self::listing::StorageContext;
use self::options::ReadOptions;
use self::partitions::hive_partitions::Partitions;
use self::schema_merge::TypeMismatches;
use self::snapshot::Snapshot;
use self::snapshot::copies::Repetitions;

/// How many objects are inspected concurrently.
pub const REQUESTS_MAX: usize = 32;
/// Smaller files are faster to read than their cache entries.
const CACHED_LEN_MIN_BYTES: u64 = 256 * 1024;

/// Many files seen as one table.
#[derive(Debug, Clone)]
pub struct Dataset {
    /// The number that errors refer to.
    pub id: u64,
    /// The files, in path order.
    pub files: Vec<DatasetFile>,
    /// The skipped entries that may hold data.
    pub skipped: Vec<listing::Skipped>,
    /// The files that have equal content.
    pub repetitions: Repetitions,
    /// The columns that come from the files.
    pub columns: Vec<ColumnSpec>,
    /// The values beyond the samples for which columns were widened.
    pub mismatches: TypeMismatches,
    /// The columns that come from the paths.
    pub partitions: Partitions,
    /// `columns`, then partition columns, then those asked for by option.
    pub schema: SchemaRef,
    /// The read options that the user gave.
    pub options: ReadOptions,
    /// Receives the notes about the dataset.
    pub notes: Notes,
    /// Parquet files that are being read.
    pub in_flight: InFlight,
    /// The transactions in which its SQLite files are read.
    pub sqlite: swath_formats::sqlite::Scope,
    /// Stores the zone maps that scans build.
    pub cache: Option<MetadataCache>,
    /// Caches columns that are read more than once.
    pub column_cache: Option<ColumnCache>,
    /// Receives the requests of scans for files that were not inspected.
    pub selection: FileSelection,
    /// The columns of the files that a partition key hides, each with the position of its key.
    pub stored_keys: Vec<(usize, ColumnSpec)>,
    /// [`OpenRequest::mentioned`]; empty if that is not known.
    pub mentioned: HashSet<String>,
    /// How many threads may read footers.
    pub thread_count: usize,
}

/// One file of a dataset.
#[derive(Debug, Clone)]
pub struct DatasetFile {
    /// The file.
    pub source: Arc<SourceFile>,
    /// The result of inspection. An error is raised only if the file is read.
    pub layout: Result<Arc<FileLayout>>,
    /// Whether it was inspected. If not, the layout is an error.
    pub is_seen: bool,
    /// The values of the partition columns.
    pub partition_values: Arc<[ScalarValue]>,
    /// The zone map from an earlier scan.
    pub zone_map: Option<Arc<ZoneMap>>,
    /// The zone map as statistics over the columns of the table, computed on first use.
    statistics: OnceLock<Arc<Statistics>>,
}

/// What is needed to open a dataset.
#[derive(Debug)]
pub struct OpenRequest<'a> {
    /// The number that errors will refer to.
    pub id: u64,
    /// The locations.
    pub locations: &'a [String],
    /// The read options that the user gave.
    pub options: ReadOptions,
    /// Where locations are looked up.
    pub storage: &'a StorageContext,
    /// Values that did not fit the inferred types in an earlier attempt.
    pub mismatches: &'a TypeMismatches,
    /// Spellings of column names that the statement uses elsewhere, by lower-case name.
    pub spelling: &'a HashMap<String, String>,
    /// The lower-case names in the statement, some of which are columns.
    pub mentioned: &'a HashSet<String>,
    /// Whether the statement may need only some of the files.
    pub hints: inspect::file_selection::ScanHints,
    /// The files that the statement must inspect.
    pub selection: &'a FileSelection,
    /// The layout cache of the session.
    pub layouts: &'a Arc<LayoutCache>,
    /// The session time zone, unless it is UTC.
    pub zone: Option<Arc<str>>,
    /// The disk cache of file metadata.
    pub cache: Option<&'a MetadataCache>,
    /// Whether the zone maps of CSV files are loaded from `cache` and stored there.
    pub uses_zone_maps: bool,
    /// The cache of decoded columns.
    pub column_cache: Option<ColumnCache>,
    /// How many threads may inspect files.
    pub thread_count: usize,
    /// Receives the notes about the dataset.
    pub notes: &'a Notes,
    /// Tracks the Parquet files that are being read.
    pub in_flight: &'a InFlight,
    /// The cluster that inspects files, if there is one.
    pub inspector: Option<Arc<dyn inspect::remote_inspection::RemoteInspector>>,
}

impl Dataset {
    /// Lists the files, inspects them and merges their schemas. Blocks on I/O.
    ///
    /// If the statement selects among many files by their paths, only those that it reads and a
    /// sample of the others are inspected. [`FileSelection`] collects the requests of its scans.
    ///
    /// # Errors
    /// When nothing matches, no file can be read, or the schemas cannot be merged.
    pub fn open(mut request: OpenRequest<'_>) -> Result<Self> {
        if request.selection.is_quick_sample() || request.options.subset.is_some() {
            // Loading the cache entries of all files takes longer than inspecting a few.
            request.cache = None;
        }
        let checkpoint = request.notes.checkpoint();
        loop {
            let snapshot = Snapshot::from_listing(&request)?;
            if let Some(dataset) = Dataset::from_snapshot(snapshot, &request)? {
                if let Some(columns) = dataset.find_uncompared_columns() {
                    request.options.format.csv.compared_columns = columns;
                    request.notes.restore(&checkpoint);
                    continue;
                }
                return Ok(dataset);
            }
            request.selection.list_all_directories(request.id);
            request.notes.restore(&checkpoint);
        }
    }

    /// The table or view that is read, if its files are SQLite databases.
    pub fn sqlite_table(&self) -> Option<&swath_formats::sqlite::SqliteLayout> {
        self.files.iter().find_map(|file| file.layout.as_deref().ok())?.sqlite()
    }

    /// The columns whose type depends on all their quoted numbers, if a pass is affordable.
    fn find_uncompared_columns(&self) -> Option<Vec<String>> {
        const LEN_MAX_BYTES: u64 = 64 * 1024 * 1024;
        let columns = self.columns.iter().filter(|column| column.needs_all_spellings);
        let names: Vec<String> = columns.map(|column| column.name.clone()).collect();
        let is_needed = !names.is_empty()
            && self.options.format.csv.compared_columns.is_empty()
            && self.files.iter().all(|file| file.is_seen && !file.source.is_stream())
            && self.files.iter().map(|it| it.source.identity.len).sum::<u64>() <= LEN_MAX_BYTES;
        is_needed.then_some(names)
    }
}

/// Whether a file is worth a zone map: it is a large CSV file, and its scans skip no invalid rows.
fn is_worth_caching(file: &SourceFile, layout: &FileLayout) -> bool {
    !file.is_stream()
        && file.identity.len >= CACHED_LEN_MIN_BYTES
        && layout
            .csv()
            .is_some_and(|csv| csv.on_error == OnError::Error && csv.ragged != Ragged::Reject)
}

/// The part of a cache key that identifies how a file is read.
pub fn options_key(options: &ReadOptions) -> String {
    format!("{:?}", options.format)
}
