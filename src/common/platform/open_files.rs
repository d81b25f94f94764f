//! The files that some process has open for writing. What it writes after such a file is replaced
//! goes to a deleted file, and is lost.
//!
//! Linux and macOS list the descriptors of each process. Only root sees those of other users, and
//! nobody sees those on another machine or outside the container. Windows is asked for each file.

#[cfg(unix)]
use std::collections::HashSet;
use std::fs::Metadata;
use std::path::Path;

#[cfg(unix)]
use super::identity::Inode;

/// The device and inode numbers of the files that were open for writing at one moment.
#[cfg(unix)]
#[derive(Debug)]
pub struct OpenFiles(HashSet<(u64, u64)>);

#[cfg(unix)]
impl OpenFiles {
    /// Scans the descriptors of all visible processes, including this one.
    pub fn scan() -> Self {
        OpenFiles(find_written_files())
    }

    pub fn contains(&self, _path: &Path, metadata: &Metadata) -> bool {
        self.0.contains(&Inode::from_metadata(metadata).id)
    }
}

#[cfg(all(unix, not(target_os = "macos")))]
fn find_written_files() -> HashSet<(u64, u64)> {
    use std::fs::{self, DirEntry};
    use std::os::unix::fs::MetadataExt;
    use std::path::PathBuf;

    /// The mode of the link of a descriptor says how the file was opened.
    const WRITABLE: u32 = 0o200;
    let entries = |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten();
    let is_process = |entry: &DirEntry| entry.file_name().to_string_lossy().parse::<u32>().is_ok();
    entries("/proc".into())
        .filter(is_process)
        .flat_map(|process| entries(process.path().join("fd")))
        .filter(|link| link.metadata().is_ok_and(|found| found.mode() & WRITABLE != 0))
        .filter_map(|link| fs::metadata(link.path()).ok())
        .filter(Metadata::is_file)
        .map(|file| Inode::from_metadata(&file).id)
        .collect()
}

#[cfg(target_os = "macos")]
#[expect(unsafe_code, reason = "system calls")]
fn find_written_files() -> HashSet<(u64, u64)> {
    /// `vnode_fdinfo` of `<sys/proc_info.h>`, which the libc crate lacks.
    #[repr(C)]
    struct VnodeFdInfo {
        open_flags: u32,
        _rest_of_proc_fileinfo: [u32; 5],
        vnode: libc::vnode_info,
    }
    const PROC_PIDFDVNODEINFO: i32 = 1;
    const FWRITE: u32 = 2;
    const COUNT_MAX: usize = 1 << 16;

    let written_file = |pid: i32, fd: i32| {
        let len = size_of::<VnodeFdInfo>() as i32;
        // SAFETY: the structure has only integers, and the call writes at most `len` bytes to it.
        let (filled, info) = unsafe {
            let mut info: VnodeFdInfo = std::mem::zeroed();
            (libc::proc_pidfdinfo(pid, fd, PROC_PIDFDVNODEINFO, (&raw mut info).cast(), len), info)
        };
        let stat = &info.vnode.vi_stat;
        let id = (stat.vst_dev.cast_signed() as u64, stat.vst_ino);
        (filled == len && info.open_flags & FWRITE != 0).then_some(id)
    };
    // Each `proc_fdinfo` is a descriptor and its type.
    let (mut pids, mut fds) = (vec![0_i32; COUNT_MAX], vec![[0_i32; 2]; COUNT_MAX]);
    let (pids_len, fds_len) = (size_of_val(&pids[..]) as i32, size_of_val(&fds[..]) as i32);
    // SAFETY: the buffer has the given length in bytes.
    let pid_count = unsafe { libc::proc_listallpids(pids.as_mut_ptr().cast(), pids_len) };
    let mut found = HashSet::new();
    for pid in pids.into_iter().take(usize::try_from(pid_count).unwrap_or(0)) {
        let buffer = fds.as_mut_ptr().cast();
        // SAFETY: the buffer has the given length in bytes.
        let len = unsafe { libc::proc_pidinfo(pid, libc::PROC_PIDLISTFDS, 0, buffer, fds_len) };
        let listed = fds.iter().take(usize::try_from(len).unwrap_or(0) / size_of::<[i32; 2]>());
        let files = listed.filter(|[_, kind]| *kind == libc::PROX_FDTYPE_VNODE);
        found.extend(files.filter_map(|[fd, _]| written_file(pid, *fd)));
    }
    found
}

#[cfg(windows)]
#[derive(Debug)]
pub struct OpenFiles;

#[cfg(windows)]
impl OpenFiles {
    pub(crate) fn scan() -> Self {
        OpenFiles
    }

    /// A file that has a writer cannot be opened in a mode that excludes writers.
    pub(crate) fn contains(&self, path: &Path, _metadata: &Metadata) -> bool {
        use std::os::windows::fs::OpenOptionsExt;

        use windows_sys::Win32::Foundation::ERROR_SHARING_VIOLATION;
        use windows_sys::Win32::Storage::FileSystem::{FILE_SHARE_DELETE, FILE_SHARE_READ};
        let shared = FILE_SHARE_READ | FILE_SHARE_DELETE;
        let opened = std::fs::File::options().read(true).share_mode(shared).open(path);
        opened.is_err_and(|it| it.raw_os_error() == Some(ERROR_SHARING_VIOLATION.cast_signed()))
    }
}
