//! The dataset opener: turns a source into a table, with what earlier reads of the session found.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Weak};

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::error::DataFusionError;
use parking_lot::Mutex;
use swath_common::error::{Error, Place, Result, TypeMismatch};
use swath_common::notes::{FileNote, NoteKind, NoteTag, Notes};
use swath_common::scan_budget::ScanBudget;
use swath_dataset::inspect::file_selection::ScanHints;
use swath_dataset::listing::{STDIN, StorageContext};
use swath_dataset::options::ReadOptions;
use swath_dataset::provider::DatasetTable;
use swath_dataset::schema_merge::{TypeMismatches, format_widening_note};
use swath_dataset::snapshot::missing_feature;
#[cfg(any(feature = "delta", feature = "iceberg"))]
use swath_dataset::snapshot::table_log::TableLog;
use swath_dataset::table_functions::{check, files, parquet_chunks, sniff, sniff_csv};
use swath_dataset::{Dataset, LayoutCache, OpenRequest};
use swath_formats::csv::dialect::Ragged;
use swath_formats::csv::reject::OnError;
use swath_formats::source_file::{OpenStreams, SourceFile};
use swath_sql::locations::sources::{Purpose, Source};
use swath_sql::types::type_names;
use swath_storage::table_format::TableFormat;

use super::open::reads_pipe;
use crate::runtime::executor::Executor;
use crate::runtime::read_set::ReadSet;
use crate::runtime::shared::Inner;

#[derive(Default)]
pub(crate) struct DatasetOpener {
    pub(crate) layouts: Arc<LayoutCache>,
    /// Values that did not fit, by location. A type stays widened once it had to be.
    mismatches: Mutex<HashMap<String, Vec<ObservedMismatch>>>,
    /// The locations in which a sample has missed the encoding or the escape of a file.
    unproven_dialects: Mutex<HashSet<String>>,
    /// The options of the last read of each location that could skip rows, for `rejects()`.
    reject_options: Mutex<HashMap<Vec<String>, ReadOptions>>,
}

/// How a statement uses a source.
pub(crate) struct SourceUse {
    /// The lower-case names in the statement.
    pub(crate) mentioned: HashSet<String>,
    /// The case of the columns of earlier tables, by lower-case name.
    pub(crate) spelling: HashMap<String, String>,
    pub(crate) hints: ScanHints,
    pub(crate) is_view_refresh: bool,
    pub(crate) reuses_aggregates: bool,
    pub(crate) read_set: Option<ReadSet>,
}

/// A value that did not fit the type of its column, and the file that held it.
#[derive(Debug)]
struct ObservedMismatch {
    column: String,
    text: String,
    file: Option<SourceFile>,
    /// The name of that file, as the error had it.
    name: Option<String>,
    /// Set for a named pipe, which has other values in the next statement.
    streams: Option<Weak<OpenStreams>>,
}

impl ObservedMismatch {
    /// Whether its file is among those that are read of the location.
    fn is_in(&self, source: &Source) -> bool {
        match (&source.options.subset, &self.name) {
            (Some(files), Some(name)) => files.iter().any(|file| file.name == *name),
            _ => true,
        }
    }

    /// Whether the file is unchanged, as far as that is known.
    fn is_current(&self, storage: &StorageContext) -> bool {
        if let Some(streams) = &self.streams {
            return storage.streams.as_ref().is_some_and(|it| Arc::as_ptr(it) == streams.as_ptr());
        }
        let Some((file, path)) = self.file.as_ref().and_then(|file| Some((file, file.path()?)))
        else {
            return true;
        };
        std::fs::metadata(path).is_ok_and(|metadata| {
            SourceFile::local("", path.to_path_buf(), &metadata).state() == file.state()
        })
    }
}

impl DatasetOpener {
    pub(crate) fn new(engine: &Inner) -> Self {
        let layouts = Arc::new(LayoutCache::new(engine.footer_cache.clone()));
        DatasetOpener { layouts, ..DatasetOpener::default() }
    }

    pub(crate) fn reject_options(&self, locations: &[String]) -> Option<ReadOptions> {
        self.reject_options.lock().get(locations).cloned()
    }

    /// The values that earlier attempts found not to fit the inferred types of a source.
    fn known_mismatches(&self, source: &Source, storage: &StorageContext) -> TypeMismatches {
        let mut mismatches = TypeMismatches::new();
        let known = self.mismatches.lock();
        for observed in known
            .get(&source_key(source))
            .into_iter()
            .flatten()
            .filter(|observed| observed.is_current(storage) && observed.is_in(source))
        {
            mismatches.entry(observed.column.clone()).or_default().push(observed.text.clone());
        }
        mismatches
    }

    /// Remembers a value that did not fit, so that the next attempt widens its column.
    pub(crate) fn record_mismatch(
        &self,
        (mismatch, place): (&TypeMismatch, Option<&Place>),
        sources: &[Source],
        streams: &Arc<OpenStreams>,
        engine: &Inner,
    ) -> Option<FileNote> {
        let source = sources.iter().find(|source| source.id == mismatch.dataset)?;
        if !streams.are_rereadable() {
            return None;
        }
        let observed = ObservedMismatch {
            column: mismatch.column.to_lowercase(),
            text: mismatch.text.clone(),
            file: store_mismatch(place, source, mismatch, engine),
            name: match place {
                Some(Place::File { path, .. }) => Some(path.clone()),
                _ => None,
            },
            streams: reads_pipe(std::slice::from_ref(source)).then(|| Arc::downgrade(streams)),
        };
        let mut known = self.mismatches.lock();
        known.entry(source_key(source)).or_default().push(observed);
        let place = place.map_or_else(String::new, |place| format!(" at {place}"));
        let message = format!("{}{place}", format_widening_note(&mismatch.column, &mismatch.text));
        let tag = NoteTag::TypeMismatch(mismatch.column.to_lowercase());
        Some(FileNote::tagged(NoteKind::Widened, tag, message))
    }

    /// Makes later reads of a source search its files whole for their encodings and escapes. Returns
    /// whether that is new, and may cure the error.
    pub(crate) fn record_unproven_dialect(&self, error: &Error, sources: &[Source]) -> bool {
        let source = sources.iter().find(|source| Some(source.id) == error.unproven_dialect());
        source.is_some_and(|source| self.unproven_dialects.lock().insert(source_key(source)))
    }

    /// Remembers the options of a read that may skip rows, so that a later `rejects()` uses them.
    pub(crate) fn remember_reject_options(&self, source: &Source) {
        let csv = &source.options.format.csv;
        let may_skip = csv.on_error != OnError::Error || csv.ragged == Ragged::Reject;
        if source.purpose == Purpose::Read && may_skip {
            let options =
                ReadOptions { subset: None, earlier_loads: None, ..source.options.clone() };
            self.reject_options.lock().insert(source.locations.clone(), options);
        }
    }

    /// Opens a source as a table, and returns it with the names of its stored columns. It blocks.
    pub(crate) fn open_table(
        &self,
        source: &Source,
        usage: &SourceUse,
        executor: &Executor,
    ) -> Result<(Arc<dyn TableProvider>, Vec<String>)> {
        let SourceUse { mentioned, spelling, .. } = usage;
        let engine = executor.runtime.engine();
        // For a function that describes files, the findings are the result and not notes.
        let notes = match source.purpose {
            Purpose::Read | Purpose::Rejects | Purpose::Listed(_) => {
                executor.notes.for_dataset(source.id)
            }
            _ => Notes::default(),
        };
        let csv = &source.options.format.csv;
        let rejects_whole_rows = match csv.on_error {
            OnError::Error => csv.ragged == Ragged::Reject,
            // The rows that remain have lost values.
            OnError::Null => false,
            OnError::Reject => true,
        };
        if rejects_whole_rows {
            notes.allow(NoteKind::Rejected);
        }
        if csv.ragged == Ragged::Pad || csv.lenient {
            notes.allow(NoteKind::Padded);
        }
        // Such a function is about all files, so none are pruned by the columns it mentions.
        let none = HashSet::new();
        let mentioned = if source.purpose == Purpose::Read { mentioned } else { &none };
        let zone = executor.runtime.context().copied_config().options().execution.time_zone.clone();
        let settings = executor.runtime.settings();
        // The aggregate cache identifies files by how they are read, and executors have their own
        // memory.
        let caches_columns = settings.column_cache
            && !settings.reuse
            && !usage.reuses_aggregates
            && source.options.earlier_loads.is_none()
            && !executor.remote.is_set()
            && !engine.options.plain_plans;
        // A layout leads to cached footers, whose statistics answer queries as cached columns do.
        let layouts = match settings.column_cache {
            true => Arc::clone(&self.layouts),
            false => Arc::new(LayoutCache::new(engine.footer_cache.clone())),
        };
        let mut options = source.options.clone();
        options.describes_files = matches!(source.purpose, Purpose::Sniff | Purpose::SniffCsv);
        // `check` reads all rows anyway, and must find what a query finds.
        options.format.csv.proves_dialect |= source.purpose == Purpose::Check
            || self.unproven_dialects.lock().contains(&source_key(source));
        let request = OpenRequest {
            id: source.id,
            locations: &source.locations,
            options,
            // The stored result of a view is our own file, wherever the sandbox is.
            storage: match source.purpose {
                Purpose::MaterializedView => &StorageContext::default(),
                _ => &executor.storage,
            },
            mismatches: &self.known_mismatches(source, &executor.storage),
            spelling,
            mentioned,
            hints: usage.hints,
            selection: &executor.files,
            layouts: &layouts,
            zone: zone.filter(|zone| zone != type_names::UTC).map(Into::into),
            cache: engine.options.cache.as_ref(),
            // A view has the states of the files already, so only a filter could use their bounds.
            uses_zone_maps: !usage.is_view_refresh || usage.hints.has_filter,
            column_cache: caches_columns.then(|| engine.column_cache.clone()),
            thread_count: engine.options.thread_count(),
            notes: &notes,
            in_flight: &executor.in_flight,
            inspector: executor.remote.inspector(&executor.runtime),
        };
        let read_set = usage.read_set.as_ref();
        if let Some(reads) = read_set {
            reads.add_locations(&source.locations);
        }
        if let Purpose::Listed(function) = source.purpose {
            let files = function.list(&request)?;
            if let Some(reads) = read_set {
                reads.add_files(&source.locations, files.as_slice().into());
            }
            return Ok(function.open(files, &request)?);
        }
        let thread_count = request.thread_count;
        #[cfg(any(feature = "delta", feature = "iceberg"))]
        {
            let zone = request.zone.clone().unwrap_or_else(|| type_names::UTC.into());
            if source.purpose == Purpose::History {
                let log =
                    TableLog::require(&source.locations, &ReadOptions::default(), request.storage)?;
                let history = log.history(request.storage, &zone)?;
                return Ok((memory_table(history)?, Vec::new()));
            }
            let timer = executor.timer.clone();
            let commit_point = executor.cancellation.commit_point.clone();
            let run_untimed = Arc::new(move |work: &mut dyn FnMut()| {
                let _paused = timer.pause();
                swath_common::interruption::run_interruptibly(Some(&commit_point), work);
            });
            if !executor.files.was_listed(&request)
                && let Some(log) =
                    TableLog::find(&source.locations, &source.options, request.storage)?
            {
                if !source.options.renames.is_empty() {
                    return Err(Error::unsupported("the option `rename` for a table with a log")
                        .hint("rename its columns in the query: SELECT * RENAME (old AS new) FROM ..."));
                }
                let table = log.open(&request, &zone, run_untimed)?;
                if source.purpose != Purpose::Read {
                    return Ok(dataset_table(
                        source.purpose,
                        Arc::new(table.open_all_files()?),
                        thread_count,
                    )?);
                }
                let stored = table.column_names();
                return Ok((table, stored));
            }
        }
        #[cfg(feature = "iceberg")]
        let is_format_inferred = request.options.format.format.is_none();
        let dataset = Arc::new(Dataset::open(request)?);
        #[cfg(feature = "iceberg")]
        if is_format_inferred {
            swath_dataset::snapshot::table_log::note_metadata_files(&dataset, &notes);
        }
        if let Some(reads) = read_set {
            let files = dataset.files.iter().map(|file| Arc::clone(&file.source));
            reads.add_files(&source.locations, files.collect());
            reads.add_dataset(&source.locations, &dataset);
        }
        if matches!(source.purpose, Purpose::Check | Purpose::Rejects) {
            // These read all rows now, before the statement has a plan.
            let budget = ScanBudget::default();
            budget.start(executor.runtime.settings().max_scan_bytes);
            let len_bytes = dataset.files.iter().map(|file| file.source.identity.len).sum();
            budget.charge(len_bytes, dataset.files.len())?;
        }
        let table = dataset_table(source.purpose, dataset, thread_count)?;
        // `check` would list the request for a longer sample among its findings.
        executor.files.json_samples().check()?;
        Ok(table)
    }
}

/// The rows of a dataset, or the result of a table function that describes its files; and the names
/// of its stored columns.
fn dataset_table(
    purpose: Purpose,
    dataset: Arc<Dataset>,
    thread_count: usize,
) -> Result<(Arc<dyn TableProvider>, Vec<String>), DataFusionError> {
    let stored = dataset.columns.iter().map(|column| column.name.clone()).collect();
    let description = match purpose {
        Purpose::Read | Purpose::Answer | Purpose::MaterializedView | Purpose::Postgres => {
            return Ok((Arc::new(DatasetTable::new(dataset)), stored));
        }
        Purpose::Listed(_) | Purpose::Loads => {
            return Err(Error::internal("a listing was opened as a dataset").into());
        }
        Purpose::SniffCsv => sniff_csv::sniff_csv_table(&dataset)?,
        Purpose::History => return Err(missing_feature(TableFormat::Delta).into()),
        Purpose::Sniff => sniff::sniff_table(&dataset)?,
        Purpose::Rejects => check::rejects_table(&check::pass(&dataset, thread_count))?,
        Purpose::Check => check::findings_table(&dataset, thread_count)?,
        Purpose::Files => files::files_table(&dataset)?,
        Purpose::Partitions => files::partitions_table(&dataset)?,
        Purpose::Parquet => parquet_chunks::parquet_table(&dataset)?,
    };
    Ok((memory_table(description)?, stored))
}

pub(super) fn memory_table(batch: RecordBatch) -> Result<Arc<dyn TableProvider>> {
    Ok(Arc::new(MemTable::try_new(batch.schema(), vec![vec![batch]])?))
}

/// Identifies a location and its options across statements.
fn source_key(source: &Source) -> String {
    format!("{:?} {:?}", source.locations, source.options.format)
}

/// Writes the value to the metadata cache for later processes, and returns its file.
fn store_mismatch(
    place: Option<&Place>,
    source: &Source,
    mismatch: &TypeMismatch,
    engine: &Inner,
) -> Option<SourceFile> {
    let Some(Place::File { path, .. }) = place else { return None };
    let file = if swath_storage::object_store::shown(path) != *path {
        // The URL holds credentials, which must not be stored.
        None
    } else if swath_storage::object_store::is_url(path) {
        engine.options.storage.objects.find(path).ok().flatten().map(SourceFile::object)
    } else {
        let local = |metadata| SourceFile::local(String::new(), path.into(), &metadata);
        std::fs::metadata(path).ok().filter(|found| found.is_file() && path != STDIN).map(local)
    };
    if let (Some(file), Some(cache)) = (&file, &engine.options.cache) {
        let options = swath_dataset::options_key(&source.options);
        cache.store_mismatch(file, &options, &mismatch.column, &mismatch.text);
    }
    file
}
