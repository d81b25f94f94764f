//! Datasets: the files at a location as one table with one schema.
//!
//! ```text
//! location -> snapshot: files and partition values
//!          -> inspect the files (in parallel, cached by file identity)
//!          -> merge the schemas by column name -> DatasetTable
//! ```

#[cfg(any(feature = "delta", feature = "iceberg"))]
mod data_files;
mod declared;
#[cfg(feature = "delta")]
pub(crate) mod delta;
mod duplicates;
pub(crate) mod earlier_loads;
pub(crate) mod file_selection;
pub(crate) mod fingerprint;
pub(crate) mod hive_partitions;
#[cfg(feature = "iceberg")]
pub(crate) mod iceberg;
mod inspect;
mod layout_cache;
mod limit;
pub(crate) mod listing;
pub(crate) mod logical_types;
pub(crate) mod metadata_cache;
mod null_columns;
pub(crate) mod options;
mod partition_types;
pub(crate) mod provider;
pub(crate) mod pruning;
pub(crate) mod row_ids;
pub(crate) mod schema_merge;
pub(crate) mod snapshot;
pub(crate) mod stray_value;
pub(crate) mod subset;
pub(crate) mod table_functions;
#[cfg(any(feature = "delta", feature = "iceberg"))]
pub(crate) mod table_log;
pub(crate) mod transaction;
mod unlisted;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Statistics;
use datafusion::scalar::ScalarValue;

use self::file_selection::FileSelection;
use self::hive_partitions::Partitions;
use self::listing::StorageContext;
use self::metadata_cache::MetadataCache;
use self::options::ReadOptions;
use self::schema_merge::TypeMismatches;
use self::snapshot::Snapshot;
use crate::common::error::Result;
use crate::common::notes::Notes;
pub(crate) use crate::common::parallel::in_parallel;
use crate::formats::FileLayout;
use crate::formats::column_cache::ColumnCache;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::csv::dialect::Ragged;
use crate::formats::csv::reject::OnError;
use crate::formats::csv::zone_map::ZoneMap;
use crate::formats::parquet::InFlight;
use crate::formats::source_file::SourceFile;
pub(crate) use layout_cache::LayoutCache;
pub(crate) use partition_types::infer_key_type;

/// How many objects are looked at at once.
pub(crate) const REQUESTS_MAX: usize = 32;
/// Smaller files are read faster than what is known of them.
const REMEMBERED_LEN_MIN_BYTES: u64 = 256 * 1024;

/// Many files seen as one table.
#[derive(Debug, Clone)]
pub(crate) struct Dataset {
    /// The number that errors refer to.
    pub id: u64,
    /// The files, in path order.
    pub files: Vec<DatasetFile>,
    /// The skipped entries that may hold data.
    pub skipped: Vec<listing::Skipped>,
    /// The columns that come from the files.
    pub columns: Vec<ColumnSpec>,
    /// The columns that come from the paths.
    pub partitions: Partitions,
    /// `columns`, then partition columns, then those asked for by option.
    pub schema: SchemaRef,
    /// What the user said.
    pub options: ReadOptions,
    /// Where notes go.
    pub notes: Notes,
    /// Parquet files that are being read.
    pub in_flight: InFlight,
    /// Where what is learned of files goes.
    pub cache: Option<MetadataCache>,
    /// Where columns are kept that are read more than once.
    pub column_cache: Option<ColumnCache>,
    /// Where scans ask for files that were not looked at.
    pub selection: FileSelection,
}

/// One file of a dataset.
#[derive(Debug, Clone)]
pub(crate) struct DatasetFile {
    /// The file.
    pub source: Arc<SourceFile>,
    /// What was found in it; an error is raised only if the file is read.
    pub layout: Result<Arc<FileLayout>>,
    /// Whether it was looked at; if not, the layout is an error.
    pub is_seen: bool,
    /// The values of the partition columns.
    pub partition_values: Vec<ScalarValue>,
    /// What an earlier pass learned of it.
    pub learned: Option<Arc<ZoneMap>>,
    /// The same as statistics over the columns of the table, once they are asked for.
    statistics: OnceLock<Arc<Statistics>>,
}

/// What is needed to open a dataset.
#[derive(Debug)]
pub(crate) struct OpenRequest<'a> {
    /// The number that errors will refer to.
    pub id: u64,
    /// The locations.
    pub locations: &'a [String],
    /// What the user said.
    pub options: ReadOptions,
    /// Where locations are looked up.
    pub storage: &'a StorageContext,
    /// Values that did not fit the inferred types in an earlier attempt.
    pub mismatches: &'a TypeMismatches,
    /// Spellings of column names that the statement uses elsewhere, by lower-case name.
    pub spelling: &'a HashMap<String, String>,
    /// What the statement mentions, in lower case; columns among it.
    pub mentioned: &'a HashSet<String>,
    /// Whether the statement may need only some of the files.
    pub hints: file_selection::ScanHints,
    /// The files that the statement must inspect.
    pub selection: &'a FileSelection,
    /// Layouts seen before.
    pub layouts: &'a Arc<LayoutCache>,
    /// The zone in which instants are shown, if it is not UTC.
    pub zone: Option<Arc<str>>,
    /// What was learned of files before.
    pub cache: Option<&'a MetadataCache>,
    /// Whether the zone maps of CSV files are loaded from `cache` and stored there.
    pub uses_zone_maps: bool,
    /// Columns that are in memory.
    pub column_cache: Option<ColumnCache>,
    /// How many threads may look at files.
    pub thread_count: usize,
    /// Where notes go.
    pub notes: &'a Notes,
    /// Where Parquet files that are being read are kept in sight.
    pub in_flight: &'a InFlight,
}

impl Dataset {
    /// Lists the files, looks at them and unifies their columns. Blocks on the disk.
    ///
    /// Of many files among which the statement chooses by their paths, those that it reads and a
    /// sample of the others are looked at; [`FileSelection`] learns from its scans which ones it reads.
    ///
    /// # Errors
    /// When nothing matches, no file can be read, or columns cannot be unified.
    pub(crate) fn open(mut request: OpenRequest<'_>) -> Result<Self> {
        if request.selection.is_quick_sample() || request.options.subset.is_some() {
            // Loading the cache entries of all files takes longer than inspecting a few.
            request.cache = None;
        }
        let checkpoint = request.notes.checkpoint();
        loop {
            let snapshot = Snapshot::from_listing(&request)?;
            if let Some(dataset) = Dataset::from_snapshot(snapshot, &request)? {
                return Ok(dataset);
            }
            request.selection.list_all_directories(request.id);
            request.notes.restore(&checkpoint);
        }
    }
}

/// Whether it pays to remember what a pass over a file shows, and whether passes show all.
fn is_worth_caching(file: &SourceFile, layout: &FileLayout) -> bool {
    !file.is_stream()
        && file.identity.len >= REMEMBERED_LEN_MIN_BYTES
        && layout
            .csv()
            .is_some_and(|csv| csv.on_error == OnError::Error && csv.ragged != Ragged::Reject)
}

/// What tells entries of the cache apart besides the file: how it was read.
pub(crate) fn options_key(options: &ReadOptions) -> String {
    format!("{:?}", options.format)
}
