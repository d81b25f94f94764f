//! Multi-file writes of plain files to an object store, which cannot publish them in one step.
//!
//! All files are written first, locally or by tasks to a hidden stage, so a query that fails leaves
//! the store unchanged. Then `_SUCCESS` is deleted, the files are uploaded or copied, the replaced
//! ones are deleted, and `_SUCCESS` is written.
//!
//! Invariant: old files are deleted only after all new ones are complete, and `_SUCCESS` does not
//! exist while this write is partly visible.

use std::collections::HashSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{Field, SchemaRef};
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_storage::object_store::{self, Objects};
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::{TableFormat, check_outside_table};
use tempfile::TempDir;

use super::atomic_file::OutputFile;
use super::destination::{Destination, join};
use super::own_files::OwnFiles;
use super::staging_area::{is_abandoned, is_staged};
use super::{FilePattern, IfExists, StagingArea};
use crate::format::{FileOptions, OutputFormat};
use crate::partition::existing::ExistingPartitions;
use crate::partition::names::partition_id;
use crate::partition::tasks::TaskFile;
use crate::partition::writer::{
    PartitionedWriteOptions, PartitionedWriter, WrittenFile, try_map_parallel,
};

/// The object that marks a directory as complete, as in Hadoop.
const SUCCESS: &str = "_SUCCESS";
const CONCURRENT_UPLOADS_MAX: usize = 8;

/// A prefix in an object store, with the objects that it had before the write.
#[derive(Debug, Clone)]
pub struct StoreDirectory {
    url: String,
    objects: Objects,
    /// Relative to the prefix, sorted, and without `_SUCCESS` and the stages of tasks.
    names: Arc<[String]>,
    has_success: bool,
    /// The URLs of what killed writers have staged.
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
        let abandoned = staged.filter(is_abandoned).map(|object| object.url).collect();
        let names = listed.iter().filter_map(|object| object.url.strip_prefix(&prefix));
        let mut names: Vec<String> = names.map(str::to_string).collect();
        names.sort();
        let has_success = names.extract_if(.., |name| name == SUCCESS).count() > 0;
        Ok(StoreDirectory {
            url,
            objects: objects.clone(),
            names: names.into(),
            has_success,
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
            observer.observe(&replaced.iter().map(PathBuf::from).collect::<Vec<_>>());
        }
        let (objects, success) = (&self.directory.objects, join(&self.directory.url, SUCCESS));
        // A process that is canceled may exit before it has deleted what it uploaded.
        self.options.commit_point.pass()?;
        if self.directory.has_success {
            objects.delete_all(std::slice::from_ref(&success))?;
        }
        let uploaded = Mutex::new(Vec::new());
        if let Err(error) = self.upload_all(&urls, &uploaded) {
            // Another writer may have taken a name of a pattern.
            let (own, names) = if self.file_pattern.is_some() {
                let own = uploaded.into_inner();
                let names: Vec<_> = own.iter().map(|url| object_store::shown(url)).collect();
                let names = names.join(", ");
                (own, names)
            } else {
                (urls, format!("part-{}-*", self.id))
            };
            if let Err(cleanup) = objects.delete_all(&own) {
                let cause = cleanup.message();
                let state =
                    format!("objects named {names} may remain and must be deleted ({cause})");
                return Err(self.incomplete_error(&error, &state));
            }
            if self.directory.has_success {
                // The upload error is the more useful one to report.
                let _ = self.write_success(&success);
            }
            return Err(error);
        }
        objects.delete_all(&replaced).map_err(|error| {
            self.incomplete_error(&error, "all new files were written, but replaced files remain")
        })?;
        self.write_success(&success).map_err(|error| {
            self.incomplete_error(&error, "all rows were written; only _SUCCESS is missing")
        })?;
        let _ = objects.delete_all(&self.directory.abandoned);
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
            Some(pattern) => pattern.lock().next_name(partition, &end, |name| {
                self.directory.names.binary_search(&join(partition, name)).is_ok()
            }),
            None => format!("part-{}-{:05}{end}", self.id, urls.len()),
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

    fn write_success(&self, url: &str) -> Result<()> {
        let empty = tempfile::tempfile_in(self.stage.path())
            .map_err(|error| Error::cannot_write(Path::new(url), &error));
        self.directory.objects.upload(url, empty?, true, &self.options.commit_point)
    }

    /// An error after which the directory has changed, so the statement must not restart.
    fn incomplete_error(&self, cause: &Error, state: &str) -> Error {
        let shown = object_store::shown(&self.directory.url);
        Error::data(format!("the write to {shown} is incomplete: {}", cause.message()))
            .with_code(ErrorCode::IoError)
            .hint(state)
    }
}
