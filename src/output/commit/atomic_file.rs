//! Atomic file output: a file appears under its name only when it is complete.
//!
//! Bytes go to a temporary file next to the target; `check` syncs it and `publish` renames it over
//! the target. A statement that fails or is canceled leaves the old file unchanged. Output for an
//! object store is written locally first and uploaded after it has been checked.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flate2::write::GzEncoder;
use parking_lot::Mutex;
use tempfile::NamedTempFile;

use super::background_sync::SyncingFile;
use super::fs_ops::{Disk, claim};
use crate::common::commit_point::CommitPoint;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::platform::files::{
    default_permissions, is_device, open_device, sync_directory, sync_file,
};
use crate::common::platform::paths::{canonicalize, mkdir_command};
use crate::common::platform::rename::persist;
use crate::common::platform::root::Pinned;
use crate::output::format::OutputFormat;
use crate::storage::object_store::{self, Objects};
use crate::storage::sandbox::Sandbox;
use crate::storage::table_format::check_outside_table;

/// How the names of files begin that are not published.
const STAGE_PREFIX: &str = ".swath-";

/// A file that is being written.
#[derive(Debug)]
pub(crate) struct OutputFile {
    target: PathBuf,
    stage: Stage,
    compressor: Arc<Mutex<Compressor>>,
}

/// What packs the bytes, by the target's extension.
enum Compressor {
    Plain(File),
    Syncing(SyncingFile),
    Gzip(GzEncoder<File>),
    Zstd(zstd::Encoder<'static, File>),
    Finished,
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Compressor")
    }
}

impl Compressor {
    fn new(file: File, target: &Path) -> io::Result<Self> {
        Ok(match target.extension().and_then(|extension| extension.to_str()) {
            Some("gz") => Compressor::Gzip(GzEncoder::new(file, flate2::Compression::default())),
            Some("zst") => Compressor::Zstd(zstd::Encoder::new(file, 0)?),
            _ => Compressor::Plain(file),
        })
    }

    /// The same for a regular file that will be synced.
    fn for_stage(file: File, target: &Path) -> io::Result<Self> {
        Ok(match Compressor::new(file, target)? {
            Compressor::Plain(file) => Compressor::Syncing(SyncingFile::new(file)),
            other => other,
        })
    }

    /// Writes what is still held back.
    fn finish(&mut self) -> io::Result<()> {
        match std::mem::replace(self, Compressor::Finished) {
            Compressor::Plain(mut file) => file.flush(),
            Compressor::Syncing(mut file) => file.flush(),
            Compressor::Gzip(encoder) => encoder.finish().map(drop),
            Compressor::Zstd(encoder) => encoder.finish().map(drop),
            Compressor::Finished => Ok(()),
        }
    }
}

/// Writes into an [`OutputFile`] that is not yet published.
#[derive(Debug)]
pub(crate) struct Handle {
    compressor: Arc<Mutex<Compressor>>,
    len_bytes: Arc<AtomicU64>,
}

impl Handle {
    /// How many bytes have been written, before they are packed.
    pub(crate) fn len_bytes(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.len_bytes)
    }
}

impl Write for Handle {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = match &mut *self.compressor.lock() {
            Compressor::Plain(file) => file.write(bytes),
            Compressor::Syncing(file) => file.write(bytes),
            Compressor::Gzip(encoder) => encoder.write(bytes),
            Compressor::Zstd(encoder) => encoder.write(bytes),
            Compressor::Finished => Err(io::Error::other("the file has already been committed")),
        }?;
        self.len_bytes.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[derive(Debug)]
enum Stage {
    /// Takes a name in its folder.
    Beside(NamedTempFile, Pinned),
    /// The same, for a name that must be free.
    New(NamedTempFile, Pinned),
    /// Becomes an object.
    Upload { file: NamedTempFile, objects: Objects, may_replace: bool },
    /// Pipes and devices cannot be replaced: they are written to as they are.
    Direct(File),
    /// A folder that is published as a whole.
    Directory(File),
}

impl OutputFile {
    /// [`Self::create`], after creating the missing local directories.
    pub(crate) fn create_with_parents(
        target: &Path,
        objects: &Objects,
        sandbox: &Sandbox,
    ) -> Result<Self> {
        if !target.to_str().is_some_and(object_store::is_url) && !is_device(target) {
            sandbox.check_target(target)?;
            std::path::absolute(directory_of(target))
                .and_then(|directory| Disk(sandbox.clone()).create_dir_all(&directory))
                .map_err(|error| Error::cannot_write(target, &error))?;
        }
        OutputFile::create(target, objects, sandbox)
    }

    /// Starts a file that will be published as `target`, a path or a URL.
    ///
    /// # Errors
    /// When the folder cannot be written to, lies outside the roots, or is part of a table with a
    /// log, such as Delta Lake.
    pub(crate) fn create(target: &Path, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        sandbox.check_target(target)?;
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        if target.to_str().is_some_and(object_store::is_url) {
            Objects::check_writable(&target.to_string_lossy())?;
            check_outside_table(target, objects, sandbox)?;
            return OutputFile::upload(target, objects);
        }
        if is_device(target) {
            return OutputFile::direct(target, open_device(target));
        }
        if is_open_here(target) {
            let error = format!("{} refers to a file that is already open", target.display());
            return Err(Error::usage(error)
                .hint("specify the path of the file, or write the result to stdout"));
        }
        check_outside_table(target, objects, sandbox)?;
        // Through a link the file it points to is replaced, not the link.
        let target = canonicalize(target).unwrap_or_else(|_| target.to_path_buf());
        let existing = fs::metadata(&target).ok();
        if existing.as_ref().is_some_and(fs::Metadata::is_dir) {
            return Err(Error::usage(format!("{} is a directory", target.display()))
                .hint("specify a file name, such as result.parquet"));
        }
        if existing.as_ref().is_some_and(|metadata| !metadata.is_file()) {
            return OutputFile::direct(
                &target,
                sandbox.open_with(&target, File::options().write(true)),
            );
        }
        let directory = directory_of(&target);
        if !directory.is_dir() {
            let command = mkdir_command(directory);
            let (target, directory) = (target.display(), directory.display());
            return Err(Error::data(format!(
                "cannot write {target}: directory {directory} does not exist"
            ))
            .with_code(ErrorCode::UndefinedFile)
            .hint(format!("to create it: {command}")));
        }
        Disk(sandbox.clone()).sweep(directory, STAGE_PREFIX);
        let place = sandbox.pin(&target).map_err(fail)?;
        let mut builder = tempfile::Builder::new();
        builder.prefix(STAGE_PREFIX).suffix(".tmp");
        let permissions =
            existing.map(|metadata| metadata.permissions()).or_else(default_permissions);
        if let Some(permissions) = permissions {
            builder.permissions(permissions);
        }
        let stage = loop {
            let stage = builder.tempfile_in(directory_of(place.as_ref())).map_err(fail)?;
            // Held as long as this process lives; where there are no locks, nothing is swept.
            if claim(stage.as_file(), stage.path()).unwrap_or(true) {
                break stage;
            }
        };
        let file = stage.as_file().try_clone().map_err(fail)?;
        let compressor = Arc::new(Mutex::new(Compressor::for_stage(file, &target).map_err(fail)?));
        Ok(OutputFile { target, stage: Stage::Beside(stage, place), compressor })
    }

    /// Starts a temporary file that is uploaded to the URL `target` when it is published.
    pub(in crate::output) fn upload(target: &Path, objects: &Objects) -> Result<Self> {
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        let stage = NamedTempFile::new_in(objects.temp_dir()).map_err(fail)?;
        let file = stage.as_file().try_clone().map_err(fail)?;
        let compressor = Arc::new(Mutex::new(Compressor::for_stage(file, target).map_err(fail)?));
        let stage = Stage::Upload { file: stage, objects: objects.clone(), may_replace: true };
        Ok(OutputFile { target: target.to_path_buf(), stage, compressor })
    }

    /// Says whether it may take the place of a file that is there when it is published, as it does by default.
    pub(crate) fn replacing(self, may_replace: bool) -> Self {
        match self.stage {
            Stage::Beside(stage, place) if !may_replace => {
                OutputFile { stage: Stage::New(stage, place), ..self }
            }
            Stage::Upload { file, objects, .. } => {
                OutputFile { stage: Stage::Upload { file, objects, may_replace }, ..self }
            }
            _ => self,
        }
    }

    /// Writes behind what a file holds, at once.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub(crate) fn behind(target: &Path, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        sandbox.check_target(target)?;
        Objects::check_writable(&target.to_string_lossy())?;
        check_outside_table(target, objects, sandbox)?;
        OutputFile::direct(
            target,
            sandbox.open_with(target, File::options().append(true).create(true)),
        )
    }

    fn direct(target: &Path, file: io::Result<File>) -> Result<Self> {
        let packed = file.and_then(|file| Ok((Compressor::new(file.try_clone()?, target)?, file)));
        let (compressor, file) = packed.map_err(|error| Error::cannot_write(target, &error))?;
        let compressor = Arc::new(Mutex::new(compressor));
        Ok(OutputFile { target: target.to_path_buf(), stage: Stage::Direct(file), compressor })
    }

    /// Starts a file in a folder that is published as a whole; it is packed as the extension of `name` says.
    ///
    /// # Errors
    /// When it exists, or cannot be created.
    pub(crate) fn staged(target: &Path, name: &str, sandbox: &Sandbox) -> Result<Self> {
        let create = || {
            let file = sandbox
                .open_with(target, File::options().read(true).write(true).create_new(true))?;
            Ok((Compressor::for_stage(file.try_clone()?, Path::new(name))?, file))
        };
        let (compressor, file) =
            create().map_err(|error: io::Error| Error::cannot_write(target, &error))?;
        let compressor = Arc::new(Mutex::new(compressor));
        Ok(OutputFile { target: target.to_path_buf(), stage: Stage::Directory(file), compressor })
    }

    /// The name that it will have.
    pub(crate) fn target(&self) -> &Path {
        &self.target
    }

    /// Writes what is held back, syncs it and looks whether it can be read; returns the length.
    ///
    /// # Errors
    /// When the disk is full, or the file does not hold what was written.
    pub(crate) fn check(&self, format: OutputFormat, row_count: u64) -> Result<u64> {
        let check = || {
            self.compressor.lock().finish()?;
            let file = match &self.stage {
                Stage::Direct(_) => return Ok(0),
                Stage::Beside(staged, _)
                | Stage::New(staged, _)
                | Stage::Upload { file: staged, .. } => staged.as_file(),
                Stage::Directory(file) => file,
            };
            sync_file(file)?;
            format.check(file, row_count)?;
            Ok(file.metadata()?.len())
        };
        check().map_err(|error| Error::cannot_write(&self.target, &error))
    }

    /// Gives the bytes, which [`OutputFile::check`] has synced, the target's name.
    ///
    /// # Errors
    /// When the disk is full or the rename fails; the target is then as it was.
    pub(crate) fn publish(self) -> Result<()> {
        self.publish_through(&CommitPoint::default())
    }

    /// The same, unless the statement is stopped first.
    pub(crate) fn publish_through(self, commit_point: &CommitPoint) -> Result<()> {
        let fail = |error: &io::Error| Error::cannot_write(&self.target, error);
        let finished = self.compressor.lock().finish();
        finished.map_err(|error| fail(&error))?;
        let is_new = matches!(self.stage, Stage::New(..));
        match self.stage {
            Stage::Direct(mut file) => file.flush().map_err(|error| fail(&error)),
            Stage::Directory(_) => Ok(()),
            Stage::Upload { file, objects, may_replace } => {
                let reopened = file.reopen().map_err(|error| fail(&error))?;
                objects.upload(&self.target.to_string_lossy(), reopened, may_replace, commit_point)
            }
            Stage::Beside(stage, place) | Stage::New(stage, place) => {
                // If it fails, the stage is deleted here: its path holds only while the place is pinned.
                commit_point.pass().and_then(|()| {
                    persist(stage, place.as_ref(), !is_new).map_err(|error| fail(&error))
                })?;
                // Best effort: some systems cannot sync folders.
                let _ = sync_directory(directory_of(place.as_ref()));
                Ok(())
            }
        }
    }

    /// Writes all that it is to hold, and publishes it.
    #[cfg(feature = "shell")]
    pub(crate) fn publish_bytes(self, bytes: &[u8]) -> Result<()> {
        self.handle()
            .write_all(bytes)
            .map_err(|error| Error::cannot_write(&self.target, &error))?;
        self.publish()
    }

    /// Something to write the bytes into.
    pub(crate) fn handle(&self) -> Handle {
        Handle { compressor: Arc::clone(&self.compressor), len_bytes: Arc::default() }
    }
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Whether a path is that of a file which this process has open, as `/dev/stdout` may be, also through links. Put anew
/// in its place, it would lose what others have written there.
fn is_open_here(path: &Path) -> bool {
    const LINKS_MAX: usize = 40;
    const DIRECTORIES: [&str; 3] = ["/proc/self/fd", "/proc/thread-self/fd", "/dev/fd"];
    let mut path = path.to_path_buf();
    for _ in 0..LINKS_MAX {
        let Some(directory) = path.parent().map(Path::to_path_buf) else { return false };
        if DIRECTORIES.iter().any(|known| directory == Path::new(known)) {
            // A pipe or a terminal is written to as it is.
            return fs::metadata(&path).is_ok_and(|metadata| metadata.is_file());
        }
        let Ok(next) = fs::read_link(&path) else { return false };
        path = directory.join(next);
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_published_never_was() {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("out.csv");
        fs::write(&target, "old").expect("write");
        // A process that was killed an hour ago.
        let litter = dir.path().join(".swath-abc.tmp");
        fs::write(&litter, "half").expect("write");
        let hour = std::time::Duration::from_secs(3600);
        let open = File::options().write(true).open(&litter).expect("opens");
        open.set_modified(std::time::SystemTime::now() - hour).expect("dated");
        let file =
            OutputFile::create(&target, &Objects::default(), &Sandbox::default()).expect("create");
        file.handle().write_all(b"new").expect("write");
        drop(file);
        assert_eq!(fs::read_to_string(&target).expect("read"), "old");
        assert_eq!(fs::read_dir(dir.path()).expect("list").count(), 1);
        let file =
            OutputFile::create(&target, &Objects::default(), &Sandbox::default()).expect("create");
        file.handle().write_all(b"new").expect("write");
        file.publish().expect("publish");
        assert_eq!(fs::read_to_string(&target).expect("read"), "new");
    }

    /// A link to an open file stays one, and so does the file.
    #[cfg(target_os = "linux")]
    #[test]
    fn open_files_are_written_to_and_not_replaced() {
        use std::os::fd::AsRawFd;
        let dir = tempfile::tempdir().expect("dir");
        let log = dir.path().join("log.csv");
        fs::write(&log, "before\n").expect("write");
        let open = File::options().append(true).open(&log).expect("opens");
        let link = dir.path().join("out.csv");
        std::os::unix::fs::symlink(format!("/proc/self/fd/{}", open.as_raw_fd()), &link)
            .expect("a link");
        let error = OutputFile::create(&link, &Objects::default(), &Sandbox::default())
            .expect_err("refused");
        assert!(error.to_string().contains("already open"), "{error}");
        assert_eq!(fs::read_to_string(&log).expect("read"), "before\n");
        assert!(fs::symlink_metadata(&link).expect("there").is_symlink());
    }
}
