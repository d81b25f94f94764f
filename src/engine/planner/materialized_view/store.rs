//! What is stored for a materialized view: partial aggregates, and whole results by fingerprint.
//!
//! A small result is an entry of the disk cache. A large one is an Arrow file that such an entry
//! names, and that is synced first, so a crash cannot leave an entry for a partial file.

use std::fs;
use std::io::BufWriter;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::error::ArrowError;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::arrow::ipc::writer::{FileWriter, StreamWriter};
use datafusion::catalog::TableProvider;
use datafusion::error::DataFusionError;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Result};
use swath_common::notes::{Note, NoteKind};
use swath_common::platform::files::sync_file;
use swath_common::relabel::relabel;
use swath_common::string_view::release_unused_buffers;
use swath_exec::aggregate_cache::AggregateCache;
use swath_storage::disk_cache;
use tempfile::NamedTempFile;

use super::memory_table;

/// A longer result is written to a file.
const INLINE_LEN_MAX_BYTES: usize = 4 << 20;
const DIRECTORY_PREFIX: &str = "view-";
const FILE_PREFIX: &str = "result-";
/// The newest result and the one before it, which another statement may be about to open.
const FILES_KEPT: usize = 2;

/// The rows of a materialized view.
#[derive(Debug)]
pub(crate) enum Rows {
    Table(Arc<dyn TableProvider>),
    ArrowFile(PathBuf),
}

#[derive(Debug)]
pub(super) struct StoredResult {
    pub rows: Rows,
    pub notes: Vec<(NoteKind, String)>,
}

#[derive(Serialize, Deserialize)]
struct Entry {
    notes: Vec<(NoteKind, String)>,
    /// The name of the file with the rows. Without one, they follow the entry as an Arrow stream.
    pub(crate) file: Option<String>,
}

#[derive(Debug)]
pub(super) struct ViewStore {
    directory: PathBuf,
    /// Takes a large result if `directory` is read-only.
    fallback: PathBuf,
    cache: AggregateCache,
}

impl ViewStore {
    pub(super) fn new(parent: &Path, fallback: &Path, name: &str) -> Self {
        let directory_name = format!("{DIRECTORY_PREFIX}{:032x}", disk_cache::hash(name));
        let directory = parent.join(&directory_name);
        let cache = AggregateCache::new(&directory).for_view();
        ViewStore { directory, fallback: fallback.join(directory_name), cache }
    }

    pub(super) fn aggregate_cache(&self) -> AggregateCache {
        self.cache.clone()
    }

    pub(super) fn flush(&self) {
        self.cache.store().flush();
    }

    pub(super) fn remove(&self) {
        // What remains is only a cache.
        let _ = fs::remove_dir_all(&self.directory);
    }

    /// Deletes the stores of all views below `parent`.
    pub(super) fn remove_all(parent: &Path) -> Result<()> {
        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            let path = entry.path();
            if entry.file_name().to_string_lossy().starts_with(DIRECTORY_PREFIX)
                && let Err(error) = fs::remove_dir_all(&path)
                && path.exists()
            {
                return Err(Error::cannot_write(&path, &error));
            }
        }
        Ok(())
    }

    pub(super) fn load(&self, key: &str) -> Option<StoredResult> {
        let bytes = self.cache.store().load(key)?;
        let (Entry { notes, file }, stream) = postcard::take_from_bytes(&bytes).ok()?;
        let rows = match file {
            Some(name) => {
                let path = self.directory.join(Path::new(&name).file_name()?);
                Rows::ArrowFile(path.symlink_metadata().ok()?.is_file().then_some(path)?)
            }
            None => {
                let reader = StreamReader::try_new(stream, None).ok()?;
                let schema = reader.schema();
                Rows::Table(memory_table(schema, reader.collect::<Result<_, _>>().ok()?).ok()?)
            }
        };
        Some(StoredResult { rows, notes })
    }

    fn create_file(&self) -> Result<NamedTempFile> {
        let create = |directory: &Path| {
            fs::create_dir_all(directory)?;
            tempfile::Builder::new().prefix(".partial-").tempfile_in(directory)
        };
        let created = create(&self.directory).or_else(|_| create(&self.fallback));
        created.map_err(|error| Error::cannot_write(&self.fallback, &error))
    }
}

/// Deletes older results, and what writers that were killed a day ago have left.
fn remove_old_files(directory: &Path) {
    const DAY: std::time::Duration = std::time::Duration::from_secs(24 * 60 * 60);
    let mut results = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let name = entry.file_name().to_string_lossy().into_owned();
        let age = || entry.metadata().ok()?.modified().ok()?.elapsed().ok();
        if name.starts_with(FILE_PREFIX) {
            results.push(entry.path());
        } else if name.starts_with(".partial-") && age().is_some_and(|age| age > DAY) {
            let _ = fs::remove_file(entry.path());
        }
    }
    // Their names are ordered by time.
    results.sort();
    for path in results.iter().rev().skip(FILES_KEPT) {
        let _ = fs::remove_file(path);
    }
}

/// Collects a result in memory, and continues in a file once it is large.
pub(super) struct ResultWriter<'a> {
    store: &'a ViewStore,
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    len_bytes: usize,
    file: Option<FileWriter<BufWriter<NamedTempFile>>>,
}

impl<'a> ResultWriter<'a> {
    pub(super) fn new(store: &'a ViewStore, schema: SchemaRef) -> Self {
        ResultWriter { store, schema, batches: Vec::new(), len_bytes: 0, file: None }
    }

    pub(super) fn write(&mut self, batch: &RecordBatch) -> Result<()> {
        let mut batch = relabel(batch, &self.schema)?;
        if batch.num_columns() > 0 {
            let columns = batch.columns().iter().cloned().map(release_unused_buffers).collect();
            batch = RecordBatch::try_new(batch.schema(), columns).map_err(DataFusionError::from)?;
        }
        let lens = batch.columns().iter().flat_map(|it| it.to_data().get_slice_memory_size());
        self.len_bytes += lens.sum::<usize>();
        self.batches.push(batch);
        if self.len_bytes <= INLINE_LEN_MAX_BYTES {
            return Ok(());
        }
        let fail = |error| write_error(self.store, error);
        let file = match self.file.take() {
            Some(file) => file,
            None => FileWriter::try_new_buffered(self.store.create_file()?, &self.schema)
                .map_err(fail)?,
        };
        let file = self.file.insert(file);
        self.batches.drain(..).try_for_each(|batch| file.write(&batch)).map_err(fail)
    }

    /// Returns the result, and stores it if it has a key.
    pub(super) fn finish(self, key: Option<&str>, notes: Vec<Note>) -> Result<Rows> {
        let store = self.store;
        let notes: Vec<_> = notes.into_iter().map(|note| (note.kind, note.message)).collect();
        let path = self.file.map(publish).transpose().map_err(|error| write_error(store, error))?;
        let file = path.as_ref().and_then(|path| Some(path.file_name()?.to_str()?.to_string()));
        let entry = Entry { notes, file };
        let encode = || {
            let mut bytes = postcard::to_vec(&entry).ok()?;
            if path.is_none() {
                let mut writer = StreamWriter::try_new(&mut bytes, &self.schema).ok()?;
                self.batches.iter().try_for_each(|batch| writer.write(batch)).ok()?;
                writer.finish().ok()?;
            }
            Some(bytes)
        };
        if let Some((key, bytes)) = key.and_then(|key| Some((key, encode()?))) {
            store.cache.store().insert(key, bytes);
        }
        Ok(match path {
            Some(path) => Rows::ArrowFile(path),
            None => Rows::Table(memory_table(self.schema, self.batches)?),
        })
    }
}

/// Completes a file and gives it its final name.
fn publish(writer: FileWriter<BufWriter<NamedTempFile>>) -> Result<PathBuf, ArrowError> {
    let file = writer.into_inner()?.into_inner().map_err(|error| error.into_error())?;
    sync_file(file.as_file())?;
    let path = file.path().with_file_name(format!("{FILE_PREFIX}{}.arrow", uuid::Uuid::now_v7()));
    file.persist(&path).map_err(|error| error.error)?;
    path.parent().into_iter().for_each(remove_old_files);
    Ok(path)
}

fn write_error(store: &ViewStore, error: ArrowError) -> Error {
    match error {
        ArrowError::IoError(_, error) => Error::cannot_write(&store.directory, &error),
        other => DataFusionError::from(other).into(),
    }
}
