//! Opens files on which another library of this process may hold POSIX record locks, as Python's
//! copy of SQLite does on a database.
//!
//! Those locks belong to the process, and closing any descriptor of the file releases all of them.
//! So a descriptor stays open, and is used again, for as long as the process has another one. Locks
//! on it belong to the descriptor, so that they conflict with those of the other library.

use std::fs::File;
use std::io;
use std::ops::Deref;
use std::path::Path;
use std::sync::Arc;

/// A file that is open for reading. Others may share its descriptor, so each read needs an offset.
#[derive(Debug)]
pub struct SharedFile {
    file: Arc<File>,
    #[cfg(unix)]
    keeps_locks: bool,
}

impl SharedFile {
    /// Dropping it releases no lock of the process.
    pub fn open(path: &Path, open_new: impl FnOnce() -> io::Result<File>) -> io::Result<Self> {
        #[cfg(unix)]
        return Ok(SharedFile { file: unix::open(path, false, open_new)?, keeps_locks: true });
        #[cfg(windows)]
        return path.metadata().and_then(|_| open_new()).map(SharedFile::from);
    }
}

/// For a file that nobody locks.
impl From<File> for SharedFile {
    fn from(file: File) -> Self {
        SharedFile {
            file: Arc::new(file),
            #[cfg(unix)]
            keeps_locks: false,
        }
    }
}

impl Deref for SharedFile {
    type Target = File;

    fn deref(&self) -> &File {
        &self.file
    }
}

#[cfg(unix)]
impl Drop for SharedFile {
    fn drop(&mut self) {
        if self.keeps_locks {
            unix::close(std::os::fd::AsRawFd::as_raw_fd(&self.file));
        }
    }
}

/// The first bytes of a file.
pub fn read_start<const LEN: usize>(path: &Path) -> io::Result<[u8; LEN]> {
    let mut bytes = [0; LEN];
    let file = SharedFile::open(path, || File::open(path))?;
    super::files::read_exact_at(&file, &mut bytes, 0)?;
    Ok(bytes)
}

/// Whether closing a descriptor of this file could release a lock of the process.
pub fn is_open_in_process(path: &Path) -> bool {
    #[cfg(unix)]
    return path.metadata().is_ok_and(|found| unix::is_open_in_process(&found));
    #[cfg(windows)]
    return false;
}

#[cfg(unix)]
pub use self::unix::replace_sqlite_calls;

#[cfg(unix)]
#[expect(unsafe_code, reason = "system calls, and callbacks from C")]
mod unix {
    use std::collections::HashSet;
    use std::ffi::{CStr, OsStr, c_char, c_int, c_uint, c_void};
    use std::fs::{File, Metadata};
    use std::io;
    use std::os::fd::{AsRawFd, FromRawFd, RawFd};
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::MetadataExt;
    use std::path::Path;
    use std::sync::Arc;

    use parking_lot::Mutex;

    /// A device and an inode.
    type FileId = (u64, u64);

    struct Descriptor {
        file: Arc<File>,
        id: FileId,
        is_writable: bool,
        user_count: usize,
    }

    static DESCRIPTORS: Mutex<Vec<Descriptor>> = Mutex::new(Vec::new());

    fn identify(metadata: &Metadata) -> FileId {
        (metadata.dev(), metadata.ino())
    }

    /// All users of a file share a descriptor, because SQLite may unlock it through another of its
    /// connections than the one that has locked it. Each must call [`close`].
    pub(super) fn open(
        path: &Path,
        is_writable: bool,
        open_new: impl FnOnce() -> io::Result<File>,
    ) -> io::Result<Arc<File>> {
        let mut descriptors = DESCRIPTORS.lock();
        let id = path.metadata().ok().map(|found| identify(&found));
        let suits = |it: &&mut Descriptor| Some(it.id) == id && (it.is_writable || !is_writable);
        if let Some(known) = descriptors.iter_mut().rfind(suits) {
            known.user_count += 1;
            return Ok(Arc::clone(&known.file));
        }
        let file = Arc::new(open_new()?);
        let id = identify(&file.metadata()?);
        descriptors.push(Descriptor { file: Arc::clone(&file), id, is_writable, user_count: 1 });
        Ok(file)
    }

    /// Returns false for a descriptor that [`open`] has not returned.
    pub(super) fn close(number: RawFd) -> bool {
        let mut descriptors = DESCRIPTORS.lock();
        let found = descriptors.iter_mut().find(|it| it.file.as_raw_fd() == number);
        let Some(descriptor) = found else { return false };
        descriptor.user_count -= 1;
        if descriptor.user_count == 0 {
            control_lock(&descriptor.file, libc::F_OFD_SETLK, libc::F_UNLCK as _);
            let others = list_other_files(&descriptors);
            // Another thread may have opened and locked the file since it was listed.
            let is_locked = |it: &Descriptor| {
                let holder = control_lock(&it.file, libc::F_OFD_GETLK, libc::F_WRLCK as _).l_pid;
                holder.cast_unsigned() == std::process::id()
            };
            descriptors.retain(|it| it.user_count > 0 || others.contains(&it.id) || is_locked(it));
        }
        true
    }

    pub(super) fn is_open_in_process(metadata: &Metadata) -> bool {
        list_other_files(&DESCRIPTORS.lock()).contains(&identify(metadata))
    }

    /// The files that the process has open through descriptors other than these.
    fn list_other_files(own: &[Descriptor]) -> HashSet<FileId> {
        let entries = std::fs::read_dir("/dev/fd").into_iter().flatten().flatten();
        let numbers = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
        let others = numbers.filter(|number| own.iter().all(|it| it.file.as_raw_fd() != *number));
        others.filter_map(identify_descriptor).collect()
    }

    fn identify_descriptor(number: RawFd) -> Option<FileId> {
        // SAFETY: the structure has only integers.
        let mut status: libc::stat = unsafe { std::mem::zeroed() };
        // SAFETY: the call only fills `status`, and fails if the descriptor is no longer open.
        let is_open = unsafe { libc::fstat(number, &raw mut status) } == 0;
        is_open.then_some((status.st_dev as _, status.st_ino))
    }

    /// Sets or tests a lock on a whole file.
    fn control_lock(file: &File, command: c_int, kind: libc::c_short) -> libc::flock {
        // SAFETY: the structure has only integers.
        let mut lock: libc::flock = unsafe { std::mem::zeroed() };
        lock.l_type = kind;
        // SAFETY: the descriptor is open, and both commands take a pointer to this structure.
        unsafe { libc::fcntl(file.as_raw_fd(), command, &raw mut lock) };
        lock
    }

    /// Passes the name and the address of each system call of SQLite that must be replaced, for
    /// `xSetSystemCall` of its VFS.
    pub fn replace_sqlite_calls(mut replace: impl FnMut(&CStr, *const c_void)) {
        replace(c"open", open_for_sqlite as *const c_void);
        replace(c"close", close_for_sqlite as *const c_void);
        replace(c"fcntl", control_for_sqlite as *const c_void);
    }

    unsafe extern "C" fn open_for_sqlite(name: *const c_char, flags: c_int, mode: c_int) -> c_int {
        // SAFETY: SQLite passes the arguments of `open`.
        let open_raw = || unsafe { libc::open(name, flags, mode as c_uint) };
        // A temporary file.
        if flags & libc::O_EXCL != 0 {
            return open_raw();
        }
        // SAFETY: the name ends with a zero, and outlives this call.
        let path = Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(name) }.to_bytes()));
        let open_new = || match open_raw() {
            ..0 => Err(io::Error::last_os_error()),
            // SAFETY: the descriptor is new, so nothing else owns it.
            number => Ok(unsafe { File::from_raw_fd(number) }),
        };
        match open(path, flags & libc::O_ACCMODE != libc::O_RDONLY, open_new) {
            Ok(file) => file.as_raw_fd(),
            Err(error) => {
                errno::set_errno(errno::Errno(error.raw_os_error().unwrap_or(libc::EIO)));
                -1
            }
        }
    }

    unsafe extern "C" fn close_for_sqlite(number: c_int) -> c_int {
        // SAFETY: a descriptor that is not in `DESCRIPTORS` belongs to SQLite.
        if close(number) { 0 } else { unsafe { libc::close(number) } }
    }

    unsafe extern "C" fn control_for_sqlite(number: c_int, command: c_int, mut rest: ...) -> c_int {
        let own_command = match command {
            libc::F_GETLK => libc::F_OFD_GETLK,
            libc::F_SETLK => libc::F_OFD_SETLK,
            libc::F_SETLKW => libc::F_OFD_SETLKW,
            // SAFETY: SQLite passes an integer with each of its other commands.
            _ => return unsafe { libc::fcntl(number, command, rest.next_arg::<c_int>()) },
        };
        // SAFETY: these commands take a pointer to a `flock`, whose process must be 0 for ours.
        unsafe {
            let lock = rest.next_arg::<*mut libc::flock>();
            (&raw mut (*lock).l_pid).write(0);
            libc::fcntl(number, own_command, lock)
        }
    }
}
