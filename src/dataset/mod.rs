//! Datasets: a location becomes files, partitions, one schema, a table.
//!
//! ```text
//! location -> list files -> partitions from all paths
//!                        -> look at the files (in parallel, remembered by identity)
//!                        -> one schema by name -> DatasetTable
//! ```

pub(crate) mod file_selection;
pub(crate) mod hive_partitions;
mod layout_cache;
pub(crate) mod listing;
pub(crate) mod metadata_cache;
pub(crate) mod options;
pub(crate) mod provider;
pub(crate) mod pruning;
pub(crate) mod schema_merge;
pub(crate) mod table_functions;

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::common::Statistics;
use datafusion::scalar::ScalarValue;

use self::options::ReadOptions;
use crate::common::error::{Error, Result};
use crate::common::notes::NoteTag;
use crate::common::notes::{Counts, NoteKind, Notes};
use crate::formats::column_cache::ColumnCache;
use crate::formats::csv::Depth;
use crate::formats::csv::decode::ColumnSpec;
use crate::formats::csv::dialect::Ragged;
use crate::formats::csv::reject::OnError;
use crate::formats::csv::zone_map::Learned;
use crate::formats::parquet::InFlight;
use crate::formats::source_file::SourceFile;
use crate::formats::{FileLayout, InputFormat};
use crate::storage::object_store::shown;
use file_selection::FileSelection;
use hive_partitions::Partitions;
pub(crate) use layout_cache::LayoutCache;
use layout_cache::Layouts;
use listing::{Listing, StorageContext};
use metadata_cache::{Entry, MetadataCache};
use schema_merge::TypeMismatches;

/// How many files are sampled in the middle and at the end as well.
const DEEP_FILES_MAX: usize = 24;
/// Files up to this size are compared byte by byte when they look alike.
const COMPARED_LEN_MAX_BYTES: u64 = 64 * 1024 * 1024;
/// How many objects are looked at at once.
pub(crate) const REQUESTS_MAX: usize = 32;
/// Smaller files are read faster than what is known of them.
const REMEMBERED_LEN_MIN_BYTES: u64 = 256 * 1024;

/// Many files seen as one table.
#[derive(Debug)]
pub(crate) struct Dataset {
    /// The number that errors refer to.
    pub id: u64,
    /// The files, in path order.
    pub files: Vec<DatasetFile>,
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
    pub seen: FileSelection,
}

/// One file of a dataset.
#[derive(Debug)]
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
    pub learned: Option<Arc<Learned>>,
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
    pub places: &'a StorageContext,
    /// Texts that did not fit guessed types in an earlier try.
    pub misfits: &'a TypeMismatches,
    /// Spellings of column names that the statement uses elsewhere, by lower-case name.
    pub spelling: &'a HashMap<String, String>,
    /// What the statement mentions, in lower case; columns among it.
    pub mentioned: &'a HashSet<String>,
    /// What earlier tries have found that they must see.
    pub seen: &'a FileSelection,
    /// Layouts seen before.
    pub layouts: &'a LayoutCache,
    /// The zone in which instants are shown, if it is not UTC.
    pub zone: Option<Arc<str>>,
    /// What was learned of files before.
    pub cache: Option<&'a MetadataCache>,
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
        let mut listing = listing::list(request.locations, request.places)?;
        let is_glance = request.seen.is_glance();
        if is_glance {
            // What is remembered of all files takes longer to load than a few take to look at.
            (listing.files, request.cache) = (file_selection::few_of(&listing.files), None);
        }
        let OpenRequest { id, locations, options, notes, .. } = &request;
        report_skipped(&listing, notes);
        // It is written to disk.
        let shown: Vec<String> = locations.iter().map(|location| shown(location)).collect();
        let location_key = format!("{shown:?}\n{}", options_key(options));
        let known = Layouts::load(
            request.layouts,
            request.cache,
            &location_key,
            &listing.files,
            &options.format,
        );
        let names: Vec<&str> = listing.files.iter().map(|file| file.name.as_str()).collect();
        let partitions = if options.no_partitions {
            no_partitions(names.len())
        } else {
            hive_partitions::find(&names, notes)
        };
        let is_mentioned = |field: &Field| request.mentioned.contains(&field.name().to_lowercase());
        let chooses_by_path = options.filename || partitions.fields.iter().any(is_mentioned);
        let depth = |idx| if is_glance { Depth::Head } else { depth_of(idx, names.len()) };
        let is_sampled = |idx| depth(idx) == Depth::Deep;
        let seen = request.seen.choose(&names, chooses_by_path, is_sampled);
        let layouts = look_at(&listing.files, &seen, depth, &known, request.thread_count);
        let readable: Vec<(&str, &FileLayout)> = names
            .iter()
            .zip(&layouts)
            .filter_map(|(name, layout)| {
                layout.as_ref().ok().map(|layout| (*name, layout.as_ref()))
            })
            .collect();
        if readable.is_empty() {
            let mut looked_at = layouts.into_iter().zip(&seen).filter(|(_, seen)| **seen);
            let first = looked_at.next().and_then(|(layout, _)| layout.err());
            return Err(first.unwrap_or_else(|| Error::data("no files")));
        }
        let mut options = options.clone();
        options.name_types(&readable[0].1.columns)?;
        report_unseen(&seen, notes);
        for note in readable.iter().flat_map(|(_, layout)| &layout.notes) {
            notes.add_file_note(note);
        }
        let entries = remembered(&listing.files, &layouts, &request);
        let mut misfits = request.misfits.clone();
        for (column, texts) in entries.iter().flatten().flat_map(|entry| &entry.misfits) {
            misfits.entry(column.clone()).or_default().extend(texts.iter().cloned());
        }
        let mut columns = schema_merge::unify(
            &readable,
            &options,
            &misfits,
            request.spelling,
            &partitions.fields,
            notes,
        )?;
        for column in &mut columns {
            // The same instants, under the clock that the session names.
            if let (DataType::Timestamp(unit, Some(_)), Some(zone)) =
                (&column.data_type, &request.zone)
            {
                column.data_type = DataType::Timestamp(*unit, Some(Arc::clone(zone)));
            }
        }
        if columns.is_empty() {
            let found = match readable.iter().any(|(_, layout)| layout.format == InputFormat::Json)
            {
                true => "no objects, so no columns",
                false => "nothing but blank lines and comments",
            };
            return Err(Error::data(found).at(crate::common::error::Place::file(names[0])));
        }
        let fingerprints = match is_glance {
            true => Vec::new(),
            false => report_duplicates(&listing.files, &seen, &known, &partitions.values, notes),
        };
        let looked_at = listing.files.iter().zip(&layouts).zip(fingerprints).enumerate();
        known.keep(
            request.cache,
            &location_key,
            looked_at.map(|(idx, ((file, layout), fingerprint))| {
                (file, layout, depth(idx), fingerprint)
            }),
        );
        check_outsiders(&readable, &columns, &partitions)?;
        drop_shadowed(&mut columns, &partitions, notes);
        check_types_option(&options, &columns)?;
        let has = |name: &str| columns.iter().any(|column| column.name.eq_ignore_ascii_case(name));
        // A column of that name in the files comes first.
        options.filename &= !has(provider::FILENAME);
        options.file_row_number &= !has(provider::FILE_ROW_NUMBER);
        let schema = provider::table_schema(&columns, &partitions, &options);
        let counts = notes.counts();
        Counts::bump(&counts.files_total, listing.files.len() as u64);
        Counts::bump(&counts.partitions_total, partitions.count as u64);
        let files = listing
            .files
            .into_iter()
            .zip(layouts)
            .zip(seen)
            .zip(&partitions.values)
            .zip(entries)
            .map(|((((source, layout), is_seen), values), entry)| DatasetFile {
                source,
                layout,
                is_seen,
                partition_values: values.clone(),
                statistics: OnceLock::new(),
                learned: entry
                    .map(|entry| entry.learned)
                    .filter(|learned| !learned.ranges.is_empty())
                    .map(Arc::new),
            })
            .collect();
        let (id, notes, in_flight) = (*id, (*notes).clone(), request.in_flight.clone());
        let (cache, seen) = (request.cache.cloned(), request.seen.clone());
        let column_cache = request.column_cache;
        Ok(Dataset {
            id,
            files,
            columns,
            partitions,
            schema,
            options,
            notes,
            in_flight,
            cache,
            column_cache,
            seen,
        })
    }
}

/// Whether it pays to remember what a pass over a file shows, and whether passes show all.
fn is_worth_remembering(file: &SourceFile, layout: &FileLayout) -> bool {
    !file.is_stream()
        && file.identity.len >= REMEMBERED_LEN_MIN_BYTES
        && layout
            .csv
            .as_ref()
            .is_some_and(|csv| csv.on_error == OnError::Error && csv.ragged != Ragged::Reject)
}

/// What is remembered of each file.
fn remembered(
    files: &[Arc<SourceFile>],
    layouts: &[Result<Arc<FileLayout>>],
    request: &OpenRequest<'_>,
) -> Vec<Option<Entry>> {
    let options = options_key(&request.options);
    let load = |idx: usize| {
        let (file, layout) = (&files[idx], layouts[idx].as_ref().ok()?);
        request.cache?.load(file, is_worth_remembering(file, layout).then_some(&options)?)
    };
    let thread_count = request.thread_count.min(files.len() / 64);
    in_parallel(files.len(), thread_count, load).into_iter().map(Option::flatten).collect()
}

/// What tells entries of the cache apart besides the file: how it was read.
pub(crate) fn options_key(options: &ReadOptions) -> String {
    format!("{:?}", options.format)
}

fn no_partitions(file_count: usize) -> Partitions {
    Partitions { values: vec![Vec::new(); file_count], ..Partitions::default() }
}

fn report_skipped(listing: &Listing, notes: &Notes) {
    for (reason, count) in &listing.skipped {
        if *reason == listing::DELTA_LOG {
            let found = "a table of Delta Lake is read as plain files: rows that it has deleted or replaced are there, too";
            notes.add(NoteKind::Layout, found);
            continue;
        }
        let noun = crate::common::units::format_counted(*count, "file");
        let is_surprise = [listing::NAMED_TWICE, listing::UNDERSCORED].contains(reason);
        let kind = if is_surprise { NoteKind::Layout } else { NoteKind::Skipped };
        let message = format!("{noun} skipped: {reason}");
        match [listing::HIDDEN_NAME, listing::NOT_DATA].contains(reason) {
            true => notes.add_tagged(kind, NoteTag::Routine, message),
            false => notes.add(kind, message),
        }
    }
}

/// Refuses files outside the partition folders that have values of their own for a key: the folders' column hides that of files.
fn check_outsiders(
    files: &[(&str, &FileLayout)],
    columns: &[ColumnSpec],
    partitions: &Partitions,
) -> Result<()> {
    for key in partitions.fields.iter().map(Field::name) {
        let is_key = |name: &String| name.eq_ignore_ascii_case(key);
        // Most folders have no such column: their files are not looked at one by one.
        if !columns.iter().any(|column| is_key(&column.name)) {
            continue;
        }
        let outsider = files.iter().find(|(name, layout)| {
            layout.columns.iter().any(|column| is_key(&column.name))
                && !hive_partitions::has_key(name, key)
        });
        if let Some((name, _)) = outsider {
            let error = format!("`{key}` is a column of this file, and a folder's name elsewhere");
            return Err(Error::data(error).at(crate::common::error::Place::file(*name)).hint(format!(
                "read it apart: FROM 'folder/{key}=*' and FROM 'this file'; or by columns alone: \
                 read_csv('..', hive_partitioning => false)"
            )));
        }
    }
    Ok(())
}

/// A partition column hides a column of the same name in the files.
fn drop_shadowed(columns: &mut Vec<ColumnSpec>, partitions: &Partitions, notes: &Notes) {
    for field in &partitions.fields {
        let lower = field.name().to_lowercase();
        let before = columns.len();
        columns.retain(|column| column.name.to_lowercase() != lower);
        if columns.len() < before {
            notes.add(
                NoteKind::Layout,
                format!("`{lower}` is in the files and in the folders' names: the folder's value is used"),
            );
        }
    }
}

/// A type for a column that does not exist is most likely a misspelling.
fn check_types_option(options: &ReadOptions, columns: &[ColumnSpec]) -> Result<()> {
    for name in options.types.keys() {
        if !columns.iter().any(|column| column.name.to_lowercase() == *name) {
            let names: Vec<_> = columns.iter().map(|column| column.name.as_str()).collect();
            return Err(Error::sql(format!("types names a column that is not there: {name}"))
                .hint(format!("the columns are {}", names.join(", "))));
        }
    }
    Ok(())
}

/// How thoroughly the file at a position is looked at: a sample of files in the middle and at the
/// end as well.
fn depth_of(idx: usize, file_count: usize) -> Depth {
    let stride = file_count.div_ceil(DEEP_FILES_MAX).max(1);
    if idx.is_multiple_of(stride) || idx + 1 == file_count { Depth::Deep } else { Depth::Head }
}

/// Says of how many files the columns and types are, if not of all.
fn report_unseen(seen: &[bool], notes: &Notes) {
    let count = seen.iter().filter(|seen| **seen).count();
    if count < seen.len() {
        notes.add(
            NoteKind::Layout,
            format!(
                "columns and types are those of {} of {} files: the ones that are read, and a sample",
                crate::common::units::show_count(count as u64),
                crate::common::units::show_count(seen.len() as u64),
            ),
        );
    }
}

/// Looks at the files that are to be seen, in parallel.
fn look_at(
    files: &[Arc<SourceFile>],
    seen: &[bool],
    depth: impl Fn(usize) -> Depth + Sync,
    known: &Layouts<'_>,
    thread_count: usize,
) -> Vec<Result<Arc<FileLayout>>> {
    let is_far = files.first().is_some_and(|file| file.as_object().is_some());
    let thread_count = match is_far {
        // Threads wait there, and do not work.
        true => REQUESTS_MAX,
        false => thread_count.min(files.len() / 4),
    };
    let look = |idx: usize| match seen[idx] {
        true => known.of(&files[idx], depth(idx)),
        false => Err(file_selection::unseen()),
    };
    let died = |idx: usize| {
        Error::data("the file makes no sense to its reader")
            .at(crate::common::error::Place::file(&files[idx].name))
    };
    let looked = in_parallel(files.len(), thread_count, look);
    looked
        .into_iter()
        .enumerate()
        .map(|(idx, layout)| layout.unwrap_or_else(|| Err(died(idx))))
        .collect()
}

/// Does work for each of `count` things on some threads, in no order; None where it panicked.
pub(crate) fn in_parallel<T: Send>(
    count: usize,
    thread_count: usize,
    work: impl Fn(usize) -> T + Sync,
) -> Vec<Option<T>> {
    let next = AtomicUsize::new(0);
    let one = |idx| std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| work(idx))).ok();
    let some = || {
        let mut own = Vec::new();
        loop {
            match next.fetch_add(1, Ordering::Relaxed) {
                idx if idx < count => own.push((idx, one(idx))),
                _ => return own,
            }
        }
    };
    let mut done: Vec<(usize, Option<T>)> = match thread_count.min(count) {
        0 | 1 => some(),
        thread_count => std::thread::scope(|scope| {
            let workers: Vec<_> = (0..thread_count).map(|_| scope.spawn(some)).collect();
            workers.into_iter().filter_map(|worker| worker.join().ok()).flatten().collect()
        }),
    };
    done.sort_by_key(|(idx, _)| *idx);
    done.into_iter().map(|(_, result)| result).collect()
}

/// Says which files of one location have the same content: their rows count twice.
///
/// Equal files in different partitions are different rows. Gives the fingerprints that it took.
fn report_duplicates(
    files: &[Arc<SourceFile>],
    seen: &[bool],
    known: &Layouts<'_>,
    values: &[Vec<ScalarValue>],
    notes: &Notes,
) -> Vec<Option<u32>> {
    let mut fingerprints = vec![None; files.len()];
    let mut by_len: HashMap<(u64, &[ScalarValue]), Vec<usize>> = HashMap::new();
    for (idx, (file, values)) in files.iter().zip(values).enumerate() {
        if seen[idx] && !file.is_stream() {
            by_len.entry((file.identity.len, values)).or_default().push(idx);
        }
    }
    let mut pairs: Vec<(&str, &str)> = Vec::new();
    for alike in by_len.values().filter(|alike| alike.len() > 1) {
        let mut seen: HashMap<u32, Vec<&Arc<SourceFile>>> = HashMap::new();
        for &idx in alike {
            let file = &files[idx];
            let print = match file.as_object() {
                // A store tells without being read.
                Some(object) => object.content_print(),
                None => {
                    let print = known.fingerprint(file).or_else(|| fingerprint(file).ok());
                    fingerprints[idx] = print;
                    print
                }
            };
            let Some(print) = print else { continue };
            let earlier = seen.entry(print).or_default();
            if let Some(twin) = earlier.iter().find(|twin| known.are_twins(twin, file)) {
                pairs.push((&twin.name, &file.name));
            } else {
                earlier.push(file);
            }
        }
    }
    pairs.sort_unstable();
    if let Some((first, second)) = pairs.first() {
        let more = match pairs.len() - 1 {
            0 => String::new(),
            count => {
                format!(", and {} more", crate::common::units::format_counted(count as u64, "pair"))
            }
        };
        notes.add(
            NoteKind::Duplicate,
            format!("{first} and {second} have the same content: their rows count twice{more}"),
        );
    }
    fingerprints
}

/// A checksum of the head and the end of a file.
fn fingerprint(file: &Arc<SourceFile>) -> Result<u32> {
    const PART_LEN_BYTES: u64 = 4096;
    let len = file.identity.len.min(PART_LEN_BYTES);
    let mut part = vec![0; len as usize];
    let mut crc = flate2::Crc::new();
    let starts = [0, file.identity.len - len];
    for start in starts.into_iter().take(if len < PART_LEN_BYTES { 1 } else { 2 }) {
        file.read_at(&mut part, start)?;
        crc.update(&part);
    }
    Ok(crc.sum())
}

/// Compares two files of the same length byte by byte; very large ones are taken as different.
fn same_content(a: &Arc<SourceFile>, b: &Arc<SourceFile>) -> bool {
    const BLOCK_LEN_BYTES: u64 = 1 << 20;
    let len = a.identity.len;
    if len > COMPARED_LEN_MAX_BYTES || a.as_object().is_some() {
        return a.identity.inode == b.identity.inode && a.identity.inode != (0, 0);
    }
    let (Ok(left), Ok(right)) = (a.open(), b.open()) else { return false };
    let mut start = 0;
    while start < len {
        let count = BLOCK_LEN_BYTES.min(len - start) as usize;
        let (mut one, mut two) = (vec![0; count], vec![0; count]);
        let read = left.read_exact_at(&mut one, start).and(right.read_exact_at(&mut two, start));
        if read.is_err() || one != two {
            return false;
        }
        start += count as u64;
    }
    true
}
