//! File system sandbox: restricts statements to the allowed directories and URL prefixes, for
//! programs that run untrusted SQL.
//!
//! Invariant: in a sandbox, every path that is opened, created, renamed or deleted is inside an
//! allowed directory at that moment; on Linux, even if a directory is concurrently replaced by a
//! symbolic link. Links may point from one allowed path to another.
//!
//! A sandbox may exclude the hidden entries below its local directories. Statements can then name
//! none of them, and swath itself opens only the metadata of tables.
//!
//! The redirects of an object store are followed only if their `https://` target is allowed too. On
//! Windows, devices and other shares are rejected.

use std::ffi::OsStr;
use std::fs::{File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::{sync_directory, sync_file};
use swath_common::platform::paths::{canonicalize, has_drive, is_share_or_device};
use swath_common::platform::root::{PINS_DIRECTORIES, Pinned, RootDirectory, no_follow};

/// The directories that statements may access. The default allows everything.
///
/// Only on Linux does the restriction hold while another program replaces a directory by a link.
#[derive(Debug, Clone, Default)]
pub struct Sandbox(Option<Arc<Allowed>>);

#[derive(Debug, Default)]
struct Allowed {
    directories: Vec<Root>,
    /// Prefixes in object stores.
    urls: Vec<String>,
    excludes_hidden: bool,
}

/// Who chose a path, which decides whether it may lead to hidden metadata.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Statement,
    Engine,
}

impl Allowed {
    fn excludes(&self, name: &OsStr, origin: Origin) -> bool {
        self.excludes_hidden
            && name.as_encoded_bytes().starts_with(b".")
            && !(origin == Origin::Engine && is_metadata(name))
    }

    /// The allowed directory that contains a resolved path, and the path relative to it.
    fn locate<'a>(&self, path: &'a Path, origin: Origin) -> Option<(&Root, &'a Path)> {
        self.directories.iter().find_map(|root| {
            let inner = path.strip_prefix(&root.path).ok()?;
            (!inner.iter().any(|name| self.excludes(name, origin))).then_some((root, inner))
        })
    }
}

/// Whether a hidden name is that of a commit journal, a lock, a stage or the log of a Hudi table.
fn is_metadata(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    matches!(&*name, ".swath" | ".swath.lock" | ".hoodie") || name.contains(".swath-")
}

#[derive(Debug)]
struct Root {
    /// As the user wrote it.
    name: String,
    /// With symbolic links resolved.
    path: PathBuf,
    directory: RootDirectory,
}

impl Sandbox {
    /// Allows these directories, local or in object stores (`s3://bucket/dir`), and their contents.
    ///
    /// # Errors
    /// When a path is not a directory.
    pub fn new(directories: &[PathBuf]) -> Result<Self> {
        Sandbox::from_directories(directories, Allowed::default())
    }

    /// [`Sandbox::new`] without the local files and directories whose names start with a period.
    pub fn without_hidden(directories: &[PathBuf]) -> Result<Self> {
        Sandbox::from_directories(
            directories,
            Allowed { excludes_hidden: true, ..Allowed::default() },
        )
    }

    fn from_directories(directories: &[PathBuf], mut allowed: Allowed) -> Result<Self> {
        for directory in directories {
            match directory
                .to_str()
                .filter(|directory| directory.contains("://") && !has_drive(directory))
            {
                Some(url) => allowed.urls.push(url.trim_end_matches('/').to_string()),
                None => allowed.directories.push(Root::new(directory)?),
            }
        }
        Ok(Sandbox(Some(allowed.into())))
    }

    /// The sandbox for the `--allow-dir` flags. Without any, it allows everything.
    pub fn from_flags(directories: &[PathBuf]) -> Result<Self> {
        if directories.is_empty() { Ok(Sandbox::default()) } else { Sandbox::new(directories) }
    }

    /// The allowed directories as absolute paths or URLs, which mean the same to a process with
    /// another working directory.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        self.0.iter().flat_map(|allowed| {
            let directories = allowed.directories.iter().map(|root| root.path.as_path());
            directories.chain(allowed.urls.iter().map(Path::new))
        })
    }

    /// Whether access is restricted.
    pub fn is_confined(&self) -> bool {
        self.0.is_some()
    }

    /// Whether hidden files and directories are excluded.
    pub fn excludes_hidden(&self) -> bool {
        self.0.as_ref().is_some_and(|allowed| allowed.excludes_hidden)
    }

    /// Whether statements must not learn that a directory has an entry of this name.
    pub fn conceals(&self, name: impl AsRef<OsStr>) -> bool {
        self.0.as_ref().is_some_and(|allowed| allowed.excludes(name.as_ref(), Origin::Statement))
    }

    /// Rejects a path outside the sandbox. A path that does not exist is judged by its directory.
    ///
    /// # Errors
    /// When the path is outside the sandbox, whether or not it exists.
    pub fn check(&self, path: &Path) -> Result<()> {
        if self.allows(path) { Ok(()) } else { Err(self.access_error(&path.display().to_string())) }
    }

    /// Rejects a URL outside the sandbox.
    ///
    /// # Errors
    /// When it does not begin with an allowed prefix.
    pub fn check_url(&self, url: &str) -> Result<()> {
        let Some(allowed) = &self.0 else { return Ok(()) };
        let is_under = |root: &String| {
            url.strip_prefix(root.as_str())
                .is_some_and(|below| below.is_empty() || below.starts_with('/'))
        };
        let is_allowed = !may_escape(url) && allowed.urls.iter().any(is_under);
        if is_allowed { Ok(()) } else { Err(self.access_error(&crate::object_store::shown(url))) }
    }

    /// Rejects a path or a URL outside the sandbox.
    pub fn check_target(&self, target: &Path) -> Result<()> {
        match target.to_str().filter(|text| crate::object_store::is_url(text)) {
            Some(url) => self.check_url(url),
            None => self.check(target),
        }
    }

    /// Whether a path is inside the sandbox.
    pub fn allows(&self, path: &Path) -> bool {
        self.allows_for(path, Origin::Statement)
    }

    /// [`Sandbox::allows`] for the metadata of a table, which may be hidden.
    pub(crate) fn allows_metadata(&self, path: &Path) -> bool {
        self.allows_for(path, Origin::Engine)
    }

    fn allows_for(&self, path: &Path, origin: Origin) -> bool {
        let Some(allowed) = &self.0 else { return true };
        let directories = || allowed.directories.iter().map(|root| &root.path);
        // Resolving the path of a share would send the user's credentials to its server.
        if is_share_or_device(path)
            && !directories().any(|root| is_share_or_device(root) && path.starts_with(root))
        {
            return false;
        }
        let is_inside = |path: &PathBuf| allowed.locate(path, origin).is_some();
        // A path that enters another directory and leaves it by `..` would reveal that it exists.
        let is_known = |directory: PathBuf| {
            is_inside(&directory)
                || directories().any(|root| root.starts_with(&directory))
                || std::env::current_dir().is_ok_and(|current| current.starts_with(&directory))
        };
        let mut exited =
            path.ancestors().filter(|ancestor| ancestor.ends_with("..")).filter_map(Path::parent);
        exited.all(|directory| resolve_links(&directory.join(".")).is_some_and(is_known))
            && resolve_links(path).is_some_and(|path| is_inside(&path))
    }

    /// Opens a file for reading.
    ///
    /// # Errors
    /// As [`File::open`]; permission is denied outside the sandbox.
    pub fn open(&self, path: &Path) -> io::Result<File> {
        let Some(allowed) = &self.0 else { return File::open(path) };
        let path = canonicalize(path)?;
        let (root, inner) = allowed.locate(&path, Origin::Engine).ok_or_else(denied)?;
        root.directory.open(inner)
    }

    /// Makes the names in a directory survive a power failure.
    pub fn sync_directory(&self, path: &Path) -> io::Result<()> {
        if PINS_DIRECTORIES { sync_file(&self.open(path)?) } else { sync_directory(path) }
    }

    /// Opens or creates a file for writing. Fails as [`Sandbox::open`] does.
    pub fn open_with(&self, path: &Path, options: &mut OpenOptions) -> io::Result<File> {
        if self.is_confined() {
            return no_follow(options).open(self.pin(&resolve_links(path).ok_or_else(denied)?)?);
        }
        options.open(path)
    }

    /// Pins a path for a call that does not follow a link in the last component, such as a rename.
    /// Fails as [`Sandbox::open`] does.
    pub fn pin(&self, path: &Path) -> io::Result<Pinned> {
        let Some(allowed) = &self.0 else { return Ok(Pinned::by_name(path.to_path_buf())) };
        let (directory, name) = path.parent().zip(path.file_name()).ok_or_else(denied)?;
        // Joining a name such as `C:a` would replace the directory.
        if self.conceals(name) && !is_metadata(name) || has_drive(&name.to_string_lossy()) {
            return Err(denied());
        }
        let directory = canonicalize(directory.join("."))?;
        let (root, inner) = allowed.locate(&directory, Origin::Engine).ok_or_else(denied)?;
        root.directory.pin(inner, Path::new(name))
    }

    fn access_error(&self, location: &str) -> Error {
        let allowed = self.0.iter();
        let names: Vec<_> = allowed
            .flat_map(|allowed| {
                let directories = allowed.directories.iter().map(|root| root.name.as_str());
                directories.chain(allowed.urls.iter().map(String::as_str))
            })
            .collect();
        let except =
            if self.excludes_hidden() { " (except hidden files and directories)" } else { "" };
        Error::usage(format!("{location} is outside the allowed directories"))
            .with_code(ErrorCode::InsufficientPrivilege)
            .hint(format!("allowed directories: {}{except}", names.join(", ")))
    }
}

fn denied() -> io::Error {
    io::Error::new(io::ErrorKind::PermissionDenied, "the path is outside the allowed directories")
}

/// Whether a URL may escape its prefix. Object stores do not resolve `..`, but web URLs are
/// percent-decoded, with backslashes read as slashes and control characters removed.
fn may_escape(url: &str) -> bool {
    let decoded = percent_encoding::percent_decode_str(url).decode_utf8_lossy();
    decoded.contains(char::is_control)
        || decoded.split(['/', '\\', '?', '#', ';']).any(|part| matches!(part.trim(), "." | ".."))
}

impl Root {
    fn new(given: &Path) -> Result<Self> {
        let name = given.display().to_string();
        let fail = |error: io::Error| Error::io("open the allowed directory", &name, &error);
        let path = canonicalize(given).map_err(fail)?;
        if !path.is_dir() {
            return Err(Error::usage(format!("{name} is not a directory"))
                .hint("specify a directory that statements may access"));
        }
        let directory = RootDirectory::new(&path).map_err(fail)?;
        Ok(Root { name, path, directory })
    }
}

/// Resolves the symbolic links in the part of a path that exists. `None` if the rest has `..`,
/// whose target cannot be known.
pub fn resolve_links(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let mut rest = Vec::new();
    for directory in path.ancestors() {
        match canonicalize(directory) {
            Ok(found) => return Some(rest.iter().rev().fold(found, |path, name| path.join(name))),
            // A dangling link: a write through it could create a file anywhere.
            Err(_) if directory.is_symlink() => return None,
            Err(_) => rest.push(directory.file_name()?.to_os_string()),
        }
    }
    None
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn outside_paths_are_rejected_however_they_are_named() {
        let dir = tempfile::tempdir().expect("a directory");
        let (inside, outside) = (dir.path().join("in"), dir.path().join("inner"));
        fs::create_dir_all(inside.join("deep")).expect("made");
        fs::create_dir_all(&outside).expect("made");
        fs::write(inside.join("deep/f"), "yes").expect("written");
        fs::write(outside.join("f"), "no").expect("written");
        symlink(&outside, inside.join("out")).expect("linked");
        symlink("../inner/new", inside.join("new")).expect("linked");
        symlink(inside.join("deep/f"), inside.join("link")).expect("linked");
        let sandbox = Sandbox::new(std::slice::from_ref(&inside)).expect("a directory");
        for path in ["deep/f", "link", "deep/../link", "."] {
            assert!(sandbox.open(&inside.join(path)).is_ok(), "{path}");
            assert!(sandbox.check(&inside.join(path)).is_ok(), "{path}");
        }
        assert!(sandbox.check(&inside.join("deep/new/file")).is_ok());
        let escapes = ["out/f", "../inner/f", "deep/../../inner/f", "new", "..", "gone/../../x"];
        for path in escapes {
            assert!(sandbox.open(&inside.join(path)).is_err(), "{path}");
            assert!(sandbox.check(&inside.join(path)).is_err(), "{path}");
        }
        assert!(sandbox.check(Path::new("/nothing/here")).is_err());
    }

    /// Replacing a directory by a link between the check and the open must not expose other files.
    #[test]
    fn swapping_a_directory_for_a_link_cannot_escape() {
        let dir = tempfile::tempdir().expect("a directory");
        let inside = dir.path().join("in");
        for directory in ["in/a", "in/b", "out"] {
            fs::create_dir_all(dir.path().join(directory)).expect("made");
            fs::write(dir.path().join(directory).join("f"), directory).expect("written");
        }
        symlink(dir.path().join("out"), inside.join("link")).expect("linked");
        let sandbox = Sandbox::new(std::slice::from_ref(&inside)).expect("a directory");
        let done = std::sync::atomic::AtomicBool::new(false);
        let swap = || {
            use rustix::fs::{CWD, RenameFlags, renameat_with};
            while !done.load(std::sync::atomic::Ordering::Relaxed) {
                let (a, link) = (inside.join("a"), inside.join("link"));
                renameat_with(CWD, a, CWD, link, RenameFlags::EXCHANGE).expect("swapped");
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(swap);
            let mut opened_count = 0;
            for _ in 0..100_000 {
                if let Ok(file) = sandbox.open(&inside.join("a/f")) {
                    let text = io::read_to_string(file).expect("reads");
                    assert_eq!(text, "in/a");
                    opened_count += 1;
                }
            }
            done.store(true, std::sync::atomic::Ordering::Relaxed);
            assert!(opened_count > 0);
        });
    }
}
