//! Locks that show that the owner of a temporary file or directory is alive.
//!
//! On Windows, the locks of [`File`] also block reads and writes, so they suit only files that
//! exist to be locked.

use std::fs::{File, TryLockError};
use std::io;
use std::path::Path;

/// Whether a directory can be opened and locked like a file.
pub const OPENS_DIRECTORIES: bool = cfg!(unix);

/// Opens what is locked for a directory: the directory itself, or else a file in it.
pub fn open_directory_lock(path: &Path) -> io::Result<File> {
    match OPENS_DIRECTORIES {
        true => File::open(path),
        false => File::options().write(true).create(true).truncate(false).open(path.join(".lock")),
    }
}

/// Takes an exclusive lock that does not keep others from reading the file.
#[cfg(unix)]
pub fn try_advisory_lock(file: &File) -> Result<(), TryLockError> {
    file.try_lock()
}

/// Locks one byte far beyond the end of any file.
#[cfg(windows)]
#[expect(unsafe_code, reason = "a system call")]
pub fn try_advisory_lock(file: &File) -> Result<(), TryLockError> {
    use std::os::windows::io::AsRawHandle;

    use windows_sys::Win32::Foundation::ERROR_LOCK_VIOLATION;
    use windows_sys::Win32::Storage::FileSystem as win;
    use windows_sys::Win32::System::IO::{OVERLAPPED, OVERLAPPED_0, OVERLAPPED_0_0};
    let offset = OVERLAPPED_0 { Anonymous: OVERLAPPED_0_0 { Offset: 0, OffsetHigh: 1 << 30 } };
    let mut position = OVERLAPPED { Anonymous: offset, ..OVERLAPPED::default() };
    let flags = win::LOCKFILE_EXCLUSIVE_LOCK | win::LOCKFILE_FAIL_IMMEDIATELY;
    // SAFETY: the handle is open and synchronous, so `position` is not used after the call.
    let status =
        unsafe { win::LockFileEx(file.as_raw_handle(), flags, 0, 1, 0, &raw mut position) };
    if status != 0 {
        return Ok(());
    }
    let error = io::Error::last_os_error();
    let is_held = error.raw_os_error() == Some(ERROR_LOCK_VIOLATION.cast_signed());
    Err(if is_held { TryLockError::WouldBlock } else { TryLockError::Error(error) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_advisory_lock_excludes_locks_but_not_reads() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(file.path(), "rows").expect("written");
        try_advisory_lock(file.as_file()).expect("free");
        let other = File::open(file.path()).expect("opens");
        assert!(matches!(try_advisory_lock(&other), Err(TryLockError::WouldBlock)));
        assert_eq!(io::read_to_string(other).expect("reads"), "rows");
    }
}
