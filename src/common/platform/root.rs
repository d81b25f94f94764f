//! Access to files in an allowed directory of the sandbox, by paths whose links have been resolved.
//!
//! Linux goes through open directories, so a link that appears after the check is never followed.
//! Other systems use the checked path, because they have no name for an open directory.

use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};

/// Whether the sandbox holds while another program replaces a directory by a link.
pub const PINS_DIRECTORIES: bool = cfg!(target_os = "linux");

/// A path in a directory that was checked. It is valid for as long as this lives.
#[derive(Debug)]
pub struct Pinned {
    path: PathBuf,
    _directory: Option<File>,
}

impl Pinned {
    pub fn by_name(path: PathBuf) -> Self {
        Pinned { path, _directory: None }
    }
}

impl AsRef<Path> for Pinned {
    fn as_ref(&self) -> &Path {
        &self.path
    }
}

/// An allowed directory. It is held open, so replacing it under the same name has no effect.
#[cfg(target_os = "linux")]
#[derive(Debug)]
pub struct RootDirectory(File);

#[cfg(target_os = "linux")]
impl RootDirectory {
    pub fn new(path: &Path) -> io::Result<Self> {
        File::open(path).map(RootDirectory)
    }

    /// Opens a path one component at a time. A link created since it was resolved is an error.
    pub fn open(&self, inner: &Path) -> io::Result<File> {
        use rustix::fs::{Mode, OFlags, openat};
        let flags = OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let mut directory = None;
        let mut components = inner.components().peekable();
        while let Some(component) = components.next() {
            let at = directory.as_ref().unwrap_or(&self.0);
            let flags = match components.peek() {
                Some(_) => flags | OFlags::PATH | OFlags::DIRECTORY,
                None => flags | OFlags::RDONLY,
            };
            directory = Some(File::from(openat(at, component.as_os_str(), flags, Mode::empty())?));
        }
        directory.map_or_else(|| self.0.try_clone(), Ok)
    }

    /// The path of `name` in the directory `inner`.
    pub fn pin(&self, inner: &Path, name: &Path) -> io::Result<Pinned> {
        use std::os::fd::AsRawFd;
        let directory = self.open(inner)?;
        let path = Path::new("/proc/self/fd").join(directory.as_raw_fd().to_string()).join(name);
        Ok(Pinned { path, _directory: Some(directory) })
    }
}

#[cfg(not(target_os = "linux"))]
#[derive(Debug)]
pub struct RootDirectory(PathBuf);

#[cfg(not(target_os = "linux"))]
impl RootDirectory {
    pub(crate) fn new(path: &Path) -> io::Result<Self> {
        Ok(RootDirectory(path.to_path_buf()))
    }

    pub(crate) fn open(&self, inner: &Path) -> io::Result<File> {
        no_follow(File::options().read(true)).open(self.0.join(inner))
    }

    pub(crate) fn pin(&self, inner: &Path, name: &Path) -> io::Result<Pinned> {
        Ok(Pinned::by_name(self.0.join(inner).join(name)))
    }
}

/// On Unix, makes opening fail if the last component is a link.
pub fn no_follow(options: &mut OpenOptions) -> &mut OpenOptions {
    #[cfg(unix)]
    {
        use std::os::unix::fs::OpenOptionsExt;
        options.custom_flags(rustix::fs::OFlags::NOFOLLOW.bits().cast_signed());
    }
    options
}
