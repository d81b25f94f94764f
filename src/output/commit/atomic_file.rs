//! Atomic file output: a file appears under its name only when it is complete.
//!
//! Bytes go to a temporary file next to the target; `check` syncs it and `publish` renames it over
//! the target. A statement that fails or is canceled leaves the old file unchanged. Output for an
//! object store is written locally first and uploaded after it has been checked.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::{
    default_permissions, is_device, open_device, sync_directory, sync_file,
};
use swath_common::platform::paths::{canonicalize, mkdir_command};
use swath_common::platform::rename::persist;
use swath_common::platform::root::Pinned;
use swath_storage::object_store::{self, Objects};
use swath_storage::sandbox::Sandbox;
use swath_storage::table_format::check_outside_table;
use tempfile::NamedTempFile;

use super::check_outside_declared;
use super::compressor::{Compressor, Handle};
use super::fs_ops::{Disk, lock_new_stage};
use crate::format::{FileOptions, OutputFormat};

/// The prefix of temporary files.
const TEMP_FILE_PREFIX: &str = ".swath-";

/// A file that is being written.
#[derive(Debug)]
pub struct OutputFile {
    target: PathBuf,
    mode: PublishMode,
    compressor: Arc<Mutex<Compressor>>,
}

#[derive(Debug)]
enum PublishMode {
    /// A temporary file next to the target is renamed over it.
    Replace(NamedTempFile, Pinned),
    /// Like `Replace`, but the target must not exist.
    CreateNew(NamedTempFile, Pinned),
    /// A temporary file is uploaded to an object store.
    Upload { file: NamedTempFile, objects: Objects, may_replace: bool },
    /// The target is written directly: a pipe or device, which cannot be replaced, or a file that
    /// is appended to.
    Direct(File),
    /// The file is staged by a multi-file commit, which publishes it.
    PartOfCommit(File),
}

impl OutputFile {
    /// [`Self::create`], after creating the missing local directories.
    pub fn create_with_parents(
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

    /// Whether a file for this target appears only when it is complete. A device or a pipe gets its
    /// bytes at once.
    pub fn is_atomic(target: &Path) -> bool {
        let is_special = fs::metadata(target).is_ok_and(|metadata| !metadata.is_file());
        !(is_special || is_device(target) || is_process_descriptor(target))
    }

    /// Starts a file that will be published as `target`, a path or a URL.
    ///
    /// # Errors
    /// When the directory cannot be written to, is outside the sandbox, or is part of a table with
    /// a log, such as Delta Lake.
    pub fn create(target: &Path, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        sandbox.check_target(target)?;
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        if target.to_str().is_some_and(object_store::is_url) {
            Objects::check_writable(&target.to_string_lossy())?;
            if object_store::bucket_and_key(&target.to_string_lossy())?.1.is_empty() {
                return Err(directory_error(target));
            }
            check_outside_table(target, objects, sandbox)?;
            return OutputFile::upload(target, target, objects);
        }
        if is_device(target) {
            return OutputFile::direct(target, open_device(target));
        }
        if is_process_descriptor(target) {
            let error = format!("{} refers to a file that is already open", target.display());
            return Err(Error::usage(error)
                .hint("specify the path of the file, or write the result to stdout"));
        }
        check_outside_table(target, objects, sandbox)?;
        check_outside_declared(target, sandbox)?;
        // Replace the file that a symbolic link points to, not the link.
        let target = canonicalize(target).unwrap_or_else(|_| target.to_path_buf());
        let existing = fs::metadata(&target).ok();
        if existing.as_ref().is_some_and(fs::Metadata::is_dir) {
            return Err(directory_error(&target));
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
        Disk(sandbox.clone()).sweep(directory, TEMP_FILE_PREFIX);
        let pinned = sandbox.pin(&target).map_err(fail)?;
        let mut builder = tempfile::Builder::new();
        builder.prefix(TEMP_FILE_PREFIX).suffix(".tmp");
        let permissions =
            existing.map(|metadata| metadata.permissions()).or_else(default_permissions);
        if let Some(permissions) = permissions {
            builder.permissions(permissions);
        }
        let temp_file = loop {
            let temp_file = builder.tempfile_in(directory_of(pinned.as_ref())).map_err(fail)?;
            // The lock keeps other writers from sweeping the file. On a file system without locks,
            // nothing is swept.
            if lock_new_stage(temp_file.as_file(), temp_file.path()).unwrap_or(true) {
                break temp_file;
            }
        };
        let file = temp_file.as_file().try_clone().map_err(fail)?;
        let compressor = Arc::new(Mutex::new(Compressor::for_stage(file, &target)));
        Ok(OutputFile { target, mode: PublishMode::Replace(temp_file, pinned), compressor })
    }

    /// Starts a temporary file that is uploaded to the URL `target` when it is published. The
    /// extension of `name` selects the compression.
    pub(crate) fn upload(target: &Path, name: &Path, objects: &Objects) -> Result<Self> {
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        let temp_file = NamedTempFile::new_in(objects.temp_dir()).map_err(fail)?;
        let file = temp_file.as_file().try_clone().map_err(fail)?;
        let compressor = Arc::new(Mutex::new(Compressor::for_stage(file, name)));
        let mode =
            PublishMode::Upload { file: temp_file, objects: objects.clone(), may_replace: true };
        Ok(OutputFile { target: target.to_path_buf(), mode, compressor })
    }

    /// Sets whether publishing may replace an existing file. The default is true.
    pub fn with_may_replace(self, may_replace: bool) -> Self {
        match self.mode {
            PublishMode::Replace(temp_file, pinned) if !may_replace => {
                OutputFile { mode: PublishMode::CreateNew(temp_file, pinned), ..self }
            }
            PublishMode::Upload { file, objects, .. } => {
                OutputFile { mode: PublishMode::Upload { file, objects, may_replace }, ..self }
            }
            _ => self,
        }
    }

    /// Sets the level and the threads of a file that is compressed as a whole, before any write.
    ///
    /// # Errors
    /// When the codec of the file has no such level.
    pub fn configure_compression(&self, format: OutputFormat, options: &FileOptions) -> Result<()> {
        if format == OutputFormat::Parquet {
            return Ok(());
        }
        // After a failure, blocks would leave an unfinished gzip member before the next append.
        let thread_count = if self.direct_file().is_some() { 1 } else { options.thread_count };
        self.compressor
            .lock()
            .configure(&FileOptions { thread_count, ..options.clone() })
            .map_err(|error| Error::cannot_write(&self.target, &error))
    }

    /// Opens a file for appending. Writes are visible immediately.
    ///
    /// # Errors
    /// When it cannot be opened.
    pub fn open_for_append(target: &Path, objects: &Objects, sandbox: &Sandbox) -> Result<Self> {
        sandbox.check_target(target)?;
        Objects::check_writable(&target.to_string_lossy())?;
        check_outside_table(target, objects, sandbox)?;
        check_outside_declared(target, sandbox)?;
        OutputFile::direct(
            target,
            sandbox.open_with(target, File::options().append(true).create(true)),
        )
    }

    fn direct(target: &Path, file: io::Result<File>) -> Result<Self> {
        let opened = file.and_then(|file| Ok((Compressor::new(file.try_clone()?, target), file)));
        let (compressor, file) = opened.map_err(|error| Error::cannot_write(target, &error))?;
        let compressor = Arc::new(Mutex::new(compressor));
        Ok(OutputFile { target: target.to_path_buf(), mode: PublishMode::Direct(file), compressor })
    }

    /// Starts a file of a multi-file commit. The extension of `name` selects the compression.
    ///
    /// # Errors
    /// When it exists, or cannot be created.
    pub(crate) fn staged(target: &Path, name: &str, sandbox: &Sandbox) -> Result<Self> {
        let create = || {
            let file = sandbox
                .open_with(target, File::options().read(true).write(true).create_new(true))?;
            Ok((Compressor::for_stage(file.try_clone()?, Path::new(name)), file))
        };
        let (compressor, file) =
            create().map_err(|error: io::Error| Error::cannot_write(target, &error))?;
        let compressor = Arc::new(Mutex::new(compressor));
        Ok(OutputFile {
            target: target.to_path_buf(),
            mode: PublishMode::PartOfCommit(file),
            compressor,
        })
    }

    /// The path or URL of the file. For a file of a multi-file commit, this is its staged path.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// The temporary file next to the target, whose permissions the target gets.
    pub fn temporary_path(&self) -> Option<&Path> {
        match &self.mode {
            PublishMode::Replace(file, _) | PublishMode::CreateNew(file, _) => Some(file.path()),
            _ => None,
        }
    }

    /// The open target, if it is written without a temporary file, as a device is.
    pub fn direct_file(&self) -> Option<&File> {
        match &self.mode {
            PublishMode::Direct(file) => Some(file),
            _ => None,
        }
    }

    /// Flushes and syncs the file, and verifies it if the format allows that. Returns its size.
    ///
    /// # Errors
    /// When the disk is full, or the file does not hold what was written.
    pub fn check(&self, format: OutputFormat, row_count: u64) -> Result<u64> {
        let check = || {
            self.compressor.lock().finish()?;
            let file = match &self.mode {
                PublishMode::Direct(_) => return Ok(0),
                PublishMode::Replace(staged, _)
                | PublishMode::CreateNew(staged, _)
                | PublishMode::Upload { file: staged, .. } => staged.as_file(),
                PublishMode::PartOfCommit(file) => file,
            };
            sync_file(file)?;
            format.check(file, row_count)?;
            Ok(file.metadata()?.len())
        };
        check().map_err(|error| Error::cannot_write(&self.target, &error))
    }

    /// Renames or uploads the file to its target. [`OutputFile::check`] syncs it beforehand.
    ///
    /// # Errors
    /// When the disk is full or the rename fails. The target is then unchanged.
    pub fn publish(self) -> Result<()> {
        self.publish_unless_canceled(&CommitPoint::default())
    }

    /// Like [`OutputFile::publish`], but fails if the statement is canceled first.
    pub fn publish_unless_canceled(self, commit_point: &CommitPoint) -> Result<()> {
        let fail = |error: &io::Error| Error::cannot_write(&self.target, error);
        let finished = self.compressor.lock().finish();
        finished.map_err(|error| fail(&error))?;
        let is_new = matches!(self.mode, PublishMode::CreateNew(..));
        match self.mode {
            PublishMode::Direct(mut file) => file.flush().map_err(|error| fail(&error)),
            PublishMode::PartOfCommit(_) => Ok(()),
            PublishMode::Upload { file, objects, may_replace } => {
                let reopened = file.reopen().map_err(|error| fail(&error))?;
                objects.upload(&self.target.to_string_lossy(), reopened, may_replace, commit_point)
            }
            PublishMode::Replace(temp_file, pinned) | PublishMode::CreateNew(temp_file, pinned) => {
                // On failure the temporary file must be deleted here, because its path is valid
                // only while the directory is pinned.
                commit_point.pass().and_then(|()| {
                    persist(temp_file, pinned.as_ref(), !is_new).map_err(|error| fail(&error))
                })?;
                // Best effort: some systems cannot sync directories.
                let _ = sync_directory(directory_of(pinned.as_ref()));
                Ok(())
            }
        }
    }

    /// Writes the whole content of the file, and publishes it.
    pub fn publish_bytes(self, bytes: &[u8]) -> Result<()> {
        self.handle()
            .write_all(bytes)
            .map_err(|error| Error::cannot_write(&self.target, &error))?;
        self.publish()
    }

    /// Returns a writer for the content of the file.
    pub fn handle(&self) -> Handle {
        Handle { compressor: Arc::clone(&self.compressor), len_bytes: Arc::default() }
    }
}

fn directory_of(file: &Path) -> &Path {
    file.parent().filter(|directory| !directory.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Whether a path leads, possibly through symbolic links, to a descriptor of this process for a
/// regular file, as `/dev/stdout` may. Replacing that file would lose what others have written.
fn is_process_descriptor(path: &Path) -> bool {
    const LINKS_MAX: usize = 40;
    const DIRECTORIES: [&str; 3] = ["/proc/self/fd", "/proc/thread-self/fd", "/dev/fd"];
    let mut path = path.to_path_buf();
    for _ in 0..LINKS_MAX {
        let Some(directory) = path.parent().map(Path::to_path_buf) else { return false };
        if DIRECTORIES.iter().any(|known| directory == Path::new(known)) {
            // A pipe or a terminal is written directly.
            return fs::metadata(&path).is_ok_and(|metadata| metadata.is_file());
        }
        let Ok(next) = fs::read_link(&path) else { return false };
        path = directory.join(next);
    }
    false
}

fn directory_error(target: &Path) -> Error {
    Error::usage(format!("{} is a directory", target.display()))
        .hint("specify a file name, such as result.parquet")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unpublished_file_leaves_the_target_unchanged() {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("out.csv");
        fs::write(&target, "old").expect("write");
        // The temporary file of a process that was killed an hour ago.
        let abandoned = dir.path().join(".swath-abc.tmp");
        fs::write(&abandoned, "half").expect("write");
        let hour = std::time::Duration::from_secs(3600);
        let open = File::options().write(true).open(&abandoned).expect("opens");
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

    /// Neither the link nor the open file is replaced.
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
            .expect_err("rejected");
        assert!(error.to_string().contains("already open"), "{error}");
        assert_eq!(fs::read_to_string(&log).expect("read"), "before\n");
        assert!(fs::symlink_metadata(&link).expect("there").is_symlink());
    }
}
