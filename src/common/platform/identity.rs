//! File identity: which file a name leads to, and when anything about it last changed.
//!
//! Unix has both in the metadata. Windows reports them only for an open handle.

use std::fs::{File, Metadata};
use std::path::Path;
use std::time::SystemTime;

/// A field is zero if the file system does not report it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Inode {
    /// The numbers of the device and of the file.
    pub id: (u64, u64),
    /// Nanoseconds since 1970. Unlike the modification time, it is not restored by archivers.
    pub changed_ns: i128,
}

#[cfg(unix)]
impl Inode {
    pub fn from_path(_path: &Path, metadata: &Metadata) -> Self {
        Inode::from_metadata(metadata)
    }

    pub fn from_file(_file: &File, metadata: &Metadata) -> Self {
        Inode::from_metadata(metadata)
    }

    pub(super) fn from_metadata(metadata: &Metadata) -> Self {
        use std::os::unix::fs::MetadataExt;
        let (seconds, nanos) = (i128::from(metadata.ctime()), i128::from(metadata.ctime_nsec()));
        Inode { id: (metadata.dev(), metadata.ino()), changed_ns: seconds * 1_000_000_000 + nanos }
    }
}

#[cfg(windows)]
impl Inode {
    pub(crate) fn from_path(path: &Path, metadata: &Metadata) -> Self {
        use std::os::windows::fs::OpenOptionsExt;

        use windows_sys::Win32::Storage::FileSystem::FILE_READ_ATTRIBUTES;
        let file = super::files::open_any(path, File::options().access_mode(FILE_READ_ATTRIBUTES));
        file.map(|file| Inode::from_file(&file, metadata)).unwrap_or_default()
    }

    #[expect(unsafe_code, reason = "system calls")]
    pub(crate) fn from_file(file: &File, _metadata: &Metadata) -> Self {
        use std::os::windows::io::AsRawHandle;

        use windows_sys::Win32::Storage::FileSystem as win;
        /// Windows counts units of 100 ns since 1601.
        const TICKS_TO_1970: i128 = 116_444_736_000_000_000;
        let mut info = win::BY_HANDLE_FILE_INFORMATION::default();
        let mut times = win::FILE_BASIC_INFO::default();
        let (handle, len) = (file.as_raw_handle(), size_of_val(&times) as u32);
        // SAFETY: the handle is open, and each buffer has the type and length that its call fills.
        unsafe {
            win::GetFileInformationByHandle(handle, &raw mut info);
            win::GetFileInformationByHandleEx(
                handle,
                win::FileBasicInfo,
                (&raw mut times).cast(),
                len,
            );
        }
        let id = match (u64::from(info.nFileIndexHigh) << 32) | u64::from(info.nFileIndexLow) {
            0 | u64::MAX => (0, 0),
            index => (u64::from(info.dwVolumeSerialNumber), index),
        };
        Inode { id, changed_ns: (i128::from(times.ChangeTime) - TICKS_TO_1970).max(0) * 100 }
    }
}

/// Whether two readings are of one file.
#[cfg(unix)]
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    Inode::from_metadata(one).id == Inode::from_metadata(other).id
}

/// Only an indication, so callers also compare the length and the modification time.
#[cfg(windows)]
pub fn is_same_file(one: &Metadata, other: &Metadata) -> bool {
    one.created().ok() == other.created().ok()
}

/// Distinguishes a directory from one that replaces it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DirectoryId((u64, u64), Option<SystemTime>);

impl DirectoryId {
    pub fn read(path: &Path) -> std::io::Result<Self> {
        let metadata = path.metadata()?;
        // Unix soon reuses the number of a deleted directory. That of NTFS includes a counter.
        let created = metadata.created().ok().filter(|_| cfg!(unix));
        Ok(DirectoryId(Inode::from_path(path, &metadata).id, created))
    }
}
