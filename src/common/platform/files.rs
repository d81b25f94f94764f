//! Positional reads, syncing, file modes and devices.

use std::fs::{DirBuilder, File, Permissions};
use std::io::{self, Write};
use std::ops::Range;
use std::path::Path;

/// Fills the buffer from an offset. On Windows, this moves the cursor of the file.
pub fn read_exact_at(file: &File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    #[cfg(unix)]
    {
        std::os::unix::fs::FileExt::read_exact_at(file, buffer, offset)
    }
    #[cfg(windows)]
    {
        use std::os::windows::fs::FileExt;
        let mut filled = 0;
        while filled < buffer.len() {
            match file.seek_read(&mut buffer[filled..], offset + filled as u64)? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => filled += count,
            }
        }
        Ok(())
    }
}

/// Writes all bytes at an offset. On Windows, this moves the cursor of the file.
pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    #[cfg(unix)]
    {
        std::os::unix::fs::FileExt::write_all_at(file, bytes, offset)
    }
    #[cfg(windows)]
    {
        use std::os::windows::fs::FileExt;
        let mut written = 0;
        while written < bytes.len() {
            match file.seek_write(&bytes[written..], offset + written as u64)? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                count => written += count,
            }
        }
        Ok(())
    }
}

/// The free space of the file system of a directory, where that is known.
#[cfg(unix)]
pub fn available_bytes(directory: &Path) -> Option<u64> {
    let found = rustix::fs::statvfs(directory).ok()?;
    Some(found.f_bavail.saturating_mul(found.f_frsize))
}

#[cfg(windows)]
pub fn available_bytes(_directory: &Path) -> Option<u64> {
    None
}

/// Advises the system that a range will be read soon.
#[cfg(target_os = "linux")]
pub fn read_ahead(file: &File, range: &Range<u64>) {
    use rustix::fs::{Advice, fadvise};
    /// The kernel does not honor advice for a longer range in one call.
    const CHUNK_LEN_BYTES: usize = 1 << 20;
    for start in range.clone().step_by(CHUNK_LEN_BYTES) {
        let len = (range.end - start).min(CHUNK_LEN_BYTES as u64);
        let _ = fadvise(file, start, std::num::NonZeroU64::new(len), Advice::WillNeed);
    }
}

#[cfg(not(target_os = "linux"))]
pub fn read_ahead(_file: &File, _range: &Range<u64>) {}

/// [`File::sync_all`]. On Windows, the file must be open for writing.
pub fn sync_file(file: &File) -> io::Result<()> {
    // Network shares may lack `F_FULLFSYNC`.
    #[cfg(target_os = "macos")]
    {
        file.sync_all().or_else(|error| match error.raw_os_error() {
            Some(libc::ENOTSUP | libc::ENOTTY) => Ok(rustix::fs::fsync(file)?),
            _ => Err(error),
        })
    }
    #[cfg(not(target_os = "macos"))]
    {
        file.sync_all()
    }
}

/// [`File::sync_data`], which is cheaper than [`sync_file`] only on Linux.
pub fn sync_data(file: &File) -> io::Result<()> {
    if cfg!(target_os = "linux") { file.sync_data() } else { sync_file(file) }
}

/// Makes the names in a directory survive a power failure.
#[cfg(unix)]
pub fn sync_directory(path: &Path) -> io::Result<()> {
    sync_file(&File::open(path)?)
}

/// Best effort: Windows does not promise that a directory can be flushed.
#[cfg(windows)]
pub fn sync_directory(path: &Path) -> io::Result<()> {
    let _ = open_any(path, File::options().write(true)).and_then(|it| it.sync_all());
    Ok(())
}

/// Opens a file or a directory.
#[cfg(windows)]
pub(super) fn open_any(path: &Path, options: &mut std::fs::OpenOptions) -> io::Result<File> {
    use std::os::windows::fs::OpenOptionsExt;

    use windows_sys::Win32::Storage::FileSystem::FILE_FLAG_BACKUP_SEMANTICS;
    options.custom_flags(FILE_FLAG_BACKUP_SEMANTICS).open(path)
}

/// Makes a temporary file as accessible as any new file, before the umask is applied.
#[cfg(unix)]
pub fn default_permissions() -> Option<Permissions> {
    Some(std::os::unix::fs::PermissionsExt::from_mode(0o666))
}

#[cfg(windows)]
pub fn default_permissions() -> Option<Permissions> {
    None
}

/// Creates a directory for its owner only. On Windows, it inherits the access of its parent.
pub fn private_directory_builder() -> DirBuilder {
    #[cfg_attr(not(unix), expect(unused_mut))]
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder
}

/// The same for a directory that may exist, and its missing parents.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    private_directory_builder().recursive(true).create(path)
}

/// The same for a file that must not exist.
pub fn create_private_file(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.write(true).create_new(true).open(path)
}

/// Whether a path means standard output, on every system.
pub fn is_stdout(path: &Path) -> bool {
    path == Path::new("/dev/stdout") || path == Path::new("/dev/fd/1")
}

/// Whether a path is that of a device which must be opened with [`open_device`].
pub fn is_device(path: &Path) -> bool {
    let is_null = || path == Path::new("/dev/null") || path.as_os_str().eq_ignore_ascii_case("nul");
    is_stdout(path) || cfg!(windows) && is_null()
}

/// Opens such a device. Output follows what stdout already has, even if that is a file.
pub fn open_device(path: &Path) -> io::Result<File> {
    if !is_stdout(path) {
        return File::options().write(true).open(r"\\.\NUL");
    }
    let mut stdout = io::stdout();
    stdout.flush()?;
    #[cfg(unix)]
    let handle = std::os::fd::AsFd::as_fd(&stdout);
    #[cfg(windows)]
    let handle = std::os::windows::io::AsHandle::as_handle(&stdout);
    handle.try_clone_to_owned().map(File::from)
}

/// The permissions that both grant. Only Unix has some to compare.
pub fn common_permissions(
    one: std::fs::Permissions,
    other: std::fs::Permissions,
) -> std::fs::Permissions {
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt;
        std::fs::Permissions::from_mode(one.mode() & other.mode())
    }
    #[cfg(not(unix))]
    if one.readonly() { other } else { one }
}
