//! Atomic renames and exchanges.
//!
//! Without an atomic exchange, the directory is briefly missing. Windows commits an overwrite like
//! an append instead: hidden files stay, and new file names contain the ID of the commit.

use std::fs;
use std::io;
use std::path::Path;
use std::time::Duration;

use tempfile::NamedTempFile;

/// Whether a directory can replace another. Windows has no call for that, and cannot move a
/// directory aside while any file in it is open.
pub const REPLACES_DIRECTORIES: bool = cfg!(unix);

/// [`fs::rename`]. On Windows, it waits about a second for programs that have the file open,
/// because virus scanners and indexers briefly open every new file.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    /// `ERROR_ACCESS_DENIED` and `ERROR_SHARING_VIOLATION`.
    const IN_USE: [Option<i32>; 2] = [Some(5), Some(32)];
    let (from, to, mut pause_ms) = (from.as_ref(), to.as_ref(), 1);
    loop {
        match fs::rename(from, to) {
            Err(_) if cfg!(windows) && to.is_dir() => {
                return Err(io::ErrorKind::DirectoryNotEmpty.into());
            }
            Err(error)
                if cfg!(windows) && pause_ms < 1000 && IN_USE.contains(&error.raw_os_error()) =>
            {
                std::thread::sleep(Duration::from_millis(pause_ms));
                pause_ms *= 2;
            }
            result => return result,
        }
    }
}

/// Gives a temporary file its final name, or deletes it.
pub fn persist(file: NamedTempFile, to: &Path, may_replace: bool) -> io::Result<()> {
    if !may_replace {
        file.persist_noclobber(to)?;
    } else if cfg!(windows) {
        // Unlike `NamedTempFile::persist`, this can replace a file that a query has open.
        let (_locked, from) = file.keep()?;
        rename(&from, to).inspect_err(|_| _ = fs::remove_file(&from))?;
    } else {
        file.persist(to)?;
    }
    Ok(())
}

/// Swaps the names of two directories: atomically if the file system can, else in three steps.
pub fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    #[cfg(any(target_os = "linux", target_os = "macos"))]
    {
        use rustix::fs::{CWD, RenameFlags, renameat_with};
        use rustix::io::Errno;
        match renameat_with(CWD, one, CWD, other, RenameFlags::EXCHANGE) {
            Err(Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => {}
            result => return Ok(result?),
        }
    }
    let mut aside = one.as_os_str().to_os_string();
    aside.push("-old");
    rename(other, &aside)?;
    if let Err(error) = rename(one, other) {
        rename(&aside, other)?;
        return Err(error);
    }
    rename(&aside, one)
}
