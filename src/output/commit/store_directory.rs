//! Multi-file writes of plain files to an object store, which cannot publish them in one step.
//!
//! All files are written first, locally or by tasks to a hidden stage, so a query that fails leaves
//! the store unchanged. Then the write enters the [`store_journal`] and deletes `_SUCCESS`, uploads
//! or copies its files, commits, deletes the replaced files, and writes `_SUCCESS`.
//!
//! Invariant: a reader that follows the journal sees all of a write or nothing. An error means that
//! the write is not committed, unless it says that this is unknown.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{Field, SchemaRef};
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::object_store::{self, Objects};
use swath_storage::sandbox::Sandbox;
use swath_storage::store_journal::{self, Entry, Outcome, SUCCESS, StoreWrite};
use swath_storage::table_format::{TableFormat, check_outside_table};
use tempfile::TempDir;

use super::atomic_file::OutputFile;
use super::destination::{Destination, join};
use super::own_files::{OwnFiles, mode_mark};
use super::staging_area::{is_abandoned, is_staged};
use super::{FilePattern, IfExists, StagingArea};
use crate::format::{FileOptions, OutputFormat};
use crate::partition::existing::ExistingPartitions;
use crate::partition::names::partition_id;
use crate::partition::tasks::TaskFile;
use crate::partition::writer::{
    PartitionedWriteOptions, PartitionedWriter, WrittenFile, try_map_parallel,
};

const CONCURRENT_UPLOADS_MAX: usize = 8;

/// A prefix in an object store, with the objects that it had before the write.
#[derive(Debug, Clone)]
pub struct StoreDirectory {
    url: String,
    objects: Objects,
    /// Relative to the prefix and sorted. Without `_SUCCESS`, the stages of tasks, the journal and
    /// the objects that it hides.
    names: Arc<[String]>,
    /// The version of each of those objects, by its URL.
    versions: Arc<HashMap<String, String>>,
    has_success: bool,
    /// The writes of other processes, which are running or were killed.
    unfinished: Arc<[StoreWrite]>,
    /// The URLs of what killed writers have left, and nothing refers to.
    abandoned: Arc<[String]>,
}

impl StoreDirectory {
    /// # Errors
    /// When the prefix cannot be listed, or belongs to a table with a log.
    pub fn list(url: &str, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        check_outside_table(Path::new(&join(url, SUCCESS)), objects, sandbox)?;
        let (bucket, key) = object_store::bucket_and_key(url)?;
        let url = join(bucket, key).trim_end_matches('/').to_string();
        let (mut listed, prefix) = (objects.list(&url, usize::MAX)?, join(&url, ""));
        let staged =
            listed.extract_if(.., |it| it.url.strip_prefix(&prefix).is_some_and(is_staged));
        let mut leftovers: Vec<_> = staged.collect();
        let unfinished = StoreWrite::find(&Vec::from_iter(&listed), objects)?;
        let journal: Vec<_> =
            listed.extract_if(.., |it| store_journal::is_journal_object(&it.url)).collect();
        if unfinished.is_empty() {
            leftovers.extend(journal);
        }
        let abandoned = leftovers.into_iter().filter(is_abandoned).map(|it| it.url).collect();
        listed.retain(|object| !unfinished.iter().any(|write| write.hides(object)));
        let versions = listed.iter().map(|it| (it.url.clone(), store_journal::version_of(it)));
        let names = listed.iter().filter_map(|object| object.url.strip_prefix(&prefix));
        let mut names: Vec<String> = names.map(str::to_string).collect();
        names.sort();
        let has_success = names.extract_if(.., |name| name == SUCCESS).count() > 0;
        Ok(StoreDirectory {
            url,
            objects: objects.clone(),
            names: names.into(),
            versions: Arc::new(versions.collect()),
            has_success,
            unfinished: unfinished.into(),
            abandoned,
        })
    }

    /// The names of the objects, relative to the prefix.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Starts to write rows, whose columns `keys` are the partition keys.
    ///
    /// # Errors
    /// When the options do not allow a write to this directory.
    pub fn begin(
        &self,
        format: OutputFormat,
        file: FileOptions,
        options: PartitionedWriteOptions,
        schema: SchemaRef,
        keys: Vec<usize>,
    ) -> Result<PartitionedWriter> {
        self.check(&options)?;
        let parent = self.objects.temp_dir();
        let stage = tempfile::Builder::new().prefix("swath-upload-").tempdir_in(&parent);
        let upload = Upload {
            directory: self.clone(),
            options: options.clone(),
            file_pattern: options.file_pattern.clone().map(Mutex::new),
            keys: keys.iter().map(|key| schema.field(*key).clone()).collect(),
            id: uuid::Uuid::now_v7().simple().to_string(),
            stage: stage.map_err(|error| Error::cannot_write(&parent, &error))?,
            urls: Mutex::default(),
            adopted: OnceLock::new(),
        };
        let existing = options
            .if_exists
            .keeps_existing_files()
            .then(|| ExistingPartitions::in_store(Arc::clone(&self.names)));
        let writer = PartitionedWriter::new(Box::new(upload), format, file, options, schema, keys)?;
        Ok(writer.with_existing_partitions(existing))
    }

    /// Whether an object has a name, or an unfinished write would hide one with that name.
    fn is_taken(&self, name: &str) -> bool {
        let url = join(&self.url, name);
        self.versions.contains_key(&url) || self.unfinished.iter().any(|write| write.changes(&url))
    }

    /// The name of a URL below the prefix.
    fn relative_name<'a>(&self, url: &'a str) -> Option<&'a str> {
        url.strip_prefix(self.url.as_str())?.strip_prefix('/')
    }

    fn check(&self, options: &PartitionedWriteOptions) -> Result<()> {
        let shown = object_store::shown(&self.url);
        if options.batch.is_some() {
            return Err(Error::unsupported("BATCH for plain files in an object store")
                .hint("a Delta table commits atomically: COPY ... (FORMAT delta, BATCH 'name')"));
        }
        match options.if_exists {
            IfExists::Error if !self.names.is_empty() => {
                return Err(Error::usage(format!("directory {shown} is not empty"))
                    .with_code(ErrorCode::DuplicateFile)
                    .hint("specify APPEND, OVERWRITE or REPLACE_PARTITIONS"));
            }
            IfExists::Error | IfExists::Append => return Ok(()),
            IfExists::Overwrite if object_store::bucket_and_key(&self.url)?.1.is_empty() => {
                return Err(Error::usage(format!("cannot overwrite the whole bucket {shown}"))
                    .hint("write to a directory in it"));
            }
            IfExists::Overwrite | IfExists::ReplacePartitions => {}
        }
        let Some((root, format)) =
            self.names.iter().find_map(|name| TableFormat::from_log_file(name))
        else {
            return Ok(());
        };
        Err(Error::usage(format!("cannot write {shown}: it contains the {format} table {root}"))
            .with_code(ErrorCode::FeatureNotSupported)
            .hint("write to another directory"))
    }
}

/// The files of one write, which wait in a temporary directory.
struct Upload {
    directory: StoreDirectory,
    options: PartitionedWriteOptions,
    /// The pattern of the options, with the numbers that are taken.
    file_pattern: Option<Mutex<FilePattern>>,
    keys: Vec<Field>,
    id: String,
    stage: TempDir,
    /// The destination of each file.
    urls: Mutex<Vec<String>>,
    /// If tasks have written the files: their stage, and the name of each file in it.
    adopted: OnceLock<(StagingArea, Vec<String>)>,
}

impl Destination for Upload {
    fn create(&self, partition: &str, extension: &str) -> Result<OutputFile> {
        let (number, name) = self.add_file(partition, extension);
        OutputFile::staged(&self.staged_path(number), &name, &Sandbox::default())
    }

    fn open_staging_area(&self) -> Result<StagingArea> {
        StagingArea::in_store(&self.directory.url, &self.directory.objects)
    }

    fn adopt(&self, stage: StagingArea, files: &[TaskFile], extension: &str) -> Result<()> {
        files.iter().for_each(|file| drop(self.add_file(&file.partition, extension)));
        self.adopted.get_or_init(|| (stage, files.iter().map(|it| it.name.clone()).collect()));
        Ok(())
    }

    fn commit(self: Box<Self>, files: &mut [WrittenFile]) -> Result<bool> {
        let urls = std::mem::take(&mut *self.urls.lock());
        for (file, url) in files.iter_mut().zip(&urls) {
            file.path.clone_from(url);
        }
        let replaced = self.find_replaced(files)?;
        if let Some(observer) = &self.options.observer {
            let directory = Path::new(&self.directory.url);
            let names =
                replaced.iter().filter_map(|url| Path::new(url).strip_prefix(directory).ok());
            observer.observe(directory, &Vec::from_iter(names.map(PathBuf::from)))?;
        }
        // A process that is canceled may exit before it has deleted what it uploaded.
        self.options.commit_point.pass()?;
        self.recover_unfinished(files)?;
        if urls.len() + replaced.len() > 1 {
            self.publish_through_journal(files, &urls, &replaced)?;
        } else {
            self.publish_one_change(&urls, &replaced)?;
        }
        let _ = self.directory.objects.delete_all(&self.directory.abandoned);
        Ok(true)
    }
}

impl Upload {
    /// Returns the number and the name of a new file.
    fn add_file(&self, partition: &str, extension: &str) -> (usize, String) {
        let mut urls = self.urls.lock();
        let marker = if self.options.moves_rows { super::origins::MOVED_ROWS } else { "" };
        let end = format!("{marker}.{extension}");
        let name = match &self.file_pattern {
            Some(pattern) => pattern
                .lock()
                .next_name(partition, &end, |name| self.directory.is_taken(&join(partition, name))),
            None => format!("part-{}-{:05}{}{end}", self.id, urls.len(), mode_mark(&self.options)),
        };
        urls.push(join(&self.directory.url, &join(partition, &name)));
        (urls.len() - 1, name)
    }

    fn staged_path(&self, number: usize) -> PathBuf {
        self.stage.path().join(number.to_string())
    }

    /// The URLs of the objects that the new files replace.
    fn find_replaced(&self, files: &[WrittenFile]) -> Result<Vec<String>> {
        let id_of = |path: &str| partition_id(path, &self.keys, &self.options.null_word_keys);
        let partitions: HashSet<_> =
            files.iter().filter_map(|file| id_of(&file.partition)).collect();
        let is_replaced = |name: &&String| match self.options.if_exists {
            IfExists::Error | IfExists::Append => false,
            IfExists::Overwrite => true,
            IfExists::ReplacePartitions => {
                id_of(name.as_str()).is_some_and(|id| partitions.contains(&id))
            }
        };
        let mut names: Vec<&String> = self.directory.names.iter().filter(is_replaced).collect();
        if let Some(own_files) = OwnFiles::from_options(&self.options) {
            let Some(new) = files.first() else { return Ok(Vec::new()) };
            let name = new.path.rsplit('/').next().unwrap_or_default();
            names = own_files.select(names, &Path::new(&new.partition).join(name))?;
        }
        Ok(names.into_iter().map(|name| join(&self.directory.url, name)).collect())
    }

    /// Finishes or undoes what other writers have left. A write that changes what this one replaces
    /// must not commit later, or the directory would have the rows of both.
    fn recover_unfinished(&self, files: &[WrittenFile]) -> Result<()> {
        let id_of = |path: &str| partition_id(path, &self.keys, &self.options.null_word_keys);
        let partitions: HashSet<_> =
            files.iter().filter_map(|file| id_of(&file.partition)).collect();
        let is_covered = |name: &str| match self.options.if_exists {
            IfExists::Append => false,
            IfExists::Error | IfExists::Overwrite => true,
            IfExists::ReplacePartitions => id_of(name).is_some_and(|id| partitions.contains(&id)),
        };
        for write in self.directory.unfinished.iter() {
            let mut urls = write.changed_urls();
            let is_in_the_way =
                urls.any(|url| self.directory.relative_name(&url).is_some_and(is_covered));
            if !write.recover(is_in_the_way)? {
                return Err(self.conflict_error());
            }
        }
        Ok(())
    }

    /// Adds or removes one object at most, which is atomic without a journal.
    fn publish_one_change(&self, urls: &[String], replaced: &[String]) -> Result<()> {
        let uploaded = Mutex::new(Vec::new());
        if let Err(error) = self.upload_all(urls, &uploaded) {
            let deleted = self.delete_uploaded(urls, uploaded.into_inner());
            return Err(if deleted.is_ok() { error } else { self.unknown_error(&error) });
        }
        self.directory.objects.delete_all(replaced)?;
        if !self.directory.has_success {
            // The write has taken effect, and the next one writes the marker.
            let _ = self.write_success();
        }
        Ok(())
    }

    fn publish_through_journal(
        &self,
        files: &[WrittenFile],
        urls: &[String],
        replaced: &[String],
    ) -> Result<()> {
        let StoreDirectory { url, objects, has_success, .. } = &self.directory;
        let write = StoreWrite::new(url, &self.id, self.to_entry(files, replaced), objects);
        let uploaded = Mutex::new(Vec::new());
        let prepared = write
            .begin()
            .and_then(|()| {
                objects.delete_all(&Vec::from_iter(has_success.then(|| self.success_url())))
            })
            .and_then(|()| self.upload_all(urls, &uploaded));
        let error = match prepared.map(|()| write.commit()) {
            Ok(Ok(Outcome::Committed)) => {
                // An error would make clients repeat the write. Readers skip what this leaves, and
                // the next writer deletes it.
                let _ = objects.delete_all(replaced).and_then(|()| {
                    let written = self.write_success();
                    write.end().and(written)
                });
                return Ok(());
            }
            Ok(Ok(Outcome::Aborted)) => self.conflict_error(),
            Ok(Err(cause)) => return Err(self.unknown_error(&cause)),
            Err(error) => error,
        };
        // If this fails, the journal keeps the new objects hidden.
        if self.delete_uploaded(urls, uploaded.into_inner()).is_ok() {
            if *has_success {
                let _ = self.write_success();
            }
            let _ = write.end();
        }
        Err(error)
    }

    fn to_entry(&self, files: &[WrittenFile], replaced: &[String]) -> Entry {
        let name = |url: &str| self.directory.relative_name(url).map(str::to_string);
        let added = files.iter().filter_map(|file| Some((name(&file.path)?, file.len_bytes)));
        let removed = replaced
            .iter()
            .filter_map(|url| Some((name(url)?, self.directory.versions.get(url)?.clone())));
        Entry { added: added.collect(), removed: removed.collect() }
    }

    /// An upload that has failed may still have arrived. But with a pattern, the cause may be that
    /// another writer has taken the name.
    fn delete_uploaded(&self, urls: &[String], uploaded: Vec<String>) -> Result<()> {
        let own = if self.file_pattern.is_some() { &uploaded[..] } else { urls };
        self.directory.objects.delete_all(own)
    }

    fn upload_all(&self, urls: &[String], uploaded: &Mutex<Vec<String>>) -> Result<()> {
        let (objects, may_replace) = (&self.directory.objects, self.file_pattern.is_none());
        let has_failed = AtomicBool::new(false);
        let upload = |(number, url): (usize, &String)| {
            if has_failed.load(Ordering::Relaxed) {
                return Ok(());
            }
            let adopted = self.adopted.get();
            match adopted
                .and_then(|(stage, names)| Some(stage.address().locate(names.get(number)?)))
            {
                Some(staged) => objects.copy_object(&staged, url, may_replace),
                None => File::open(self.staged_path(number))
                    .map_err(|error| Error::cannot_write(Path::new(url), &error))
                    .and_then(|file| {
                        objects.upload(url, file, may_replace, &self.options.commit_point)
                    }),
            }
            .map(|()| uploaded.lock().push(url.clone()))
            .inspect_err(|_| has_failed.store(true, Ordering::Relaxed))
        };
        try_map_parallel(urls.iter().enumerate().collect(), CONCURRENT_UPLOADS_MAX, upload)
            .map(drop)
    }

    fn success_url(&self) -> String {
        join(&self.directory.url, SUCCESS)
    }

    /// It contains the ID, so that a reader notices any write between two requests.
    fn write_success(&self) -> Result<()> {
        let url = self.success_url();
        let file = tempfile::tempfile_in(self.stage.path())
            .and_then(|mut file| file.write_all(self.id.as_bytes()).map(|()| file))
            .map_err(|error| Error::cannot_write(Path::new(&url), &error))?;
        self.directory.objects.upload(&url, file, true, &self.options.commit_point)
    }

    /// The statement does not restart, because two writers would keep aborting each other.
    fn conflict_error(&self) -> Error {
        let shown = object_store::shown(&self.directory.url);
        Error::data(format!("cannot write {shown}: another writer changed it at the same time"))
            .with_code(ErrorCode::SerializationFailure)
            .hint("nothing was written; run the statement again")
    }

    fn unknown_error(&self, cause: &Error) -> Error {
        let shown = object_store::shown(&self.directory.url);
        let cause = cause.message();
        Error::data(format!("it is unknown whether the write to {shown} was committed: {cause}"))
            .with_code(ErrorCode::IoError)
            .hint("the directory has all of its rows or none; query it before writing them again")
    }
}
