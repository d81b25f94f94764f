//! Local paths as text.
//!
//! Invariant: a path that is matched, stored or returned as a value has `/` between its components.
//! Windows accepts that form everywhere except after `\\?\`, so that prefix is removed; the
//! standard library adds it again to long paths.

use std::borrow::Cow;
use std::io;
use std::path::{Path, PathBuf};

use super::windows_syntax as windows;

/// Whether the platform's usual file system is case-insensitive.
pub const FOLDS_NAMES: bool = cfg!(any(target_os = "macos", windows));

/// A local path with `/` as its only separator.
pub fn with_slashes(path: &str) -> Cow<'_, str> {
    if cfg!(windows) { windows::with_slashes(path).into() } else { path.into() }
}

/// The same for a [`Path`].
pub fn path_text(path: &Path) -> String {
    with_slashes(&path.to_string_lossy()).into_owned()
}

/// The same for a path that is stored. One that is not UTF-8 stays as it is.
pub fn portable_path(path: PathBuf) -> PathBuf {
    if cfg!(windows) && path.to_str().is_some() { path_text(&path).into() } else { path }
}

/// [`std::fs::canonicalize`], with a result that can be compared with other absolute paths.
pub fn canonicalize(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    let path = std::fs::canonicalize(path)?;
    if cfg!(windows)
        && let Some(text) = path.to_str()
    {
        return Ok(windows::without_verbatim_prefix(text).into());
    }
    Ok(path)
}

/// The shell command that creates a directory and its parents, for hints.
pub fn mkdir_command(directory: &Path) -> String {
    let path = directory.to_string_lossy();
    if cfg!(windows) {
        // `cmd` creates missing parents only if the path has backslashes.
        format!("mkdir \"{}\"", path.replace('/', "\\"))
    } else if path.chars().all(|c| c.is_alphanumeric() || "/._-=".contains(c)) {
        format!("mkdir -p {path}")
    } else {
        format!("mkdir -p '{}'", path.replace('\'', r"'\''"))
    }
}

/// Splits a path with slashes into its root, which is empty if it is relative, and the rest.
pub fn split_root(path: &str) -> (&str, &str) {
    path.split_at(if cfg!(windows) {
        windows::root_len(path)
    } else {
        path.starts_with('/').into()
    })
}

/// Whether a location starts with a drive, which `C://data` could make look like a URL scheme.
pub fn has_drive(location: &str) -> bool {
    cfg!(windows) && windows::has_drive(location)
}

/// Whether merely resolving a path may contact another machine or open a device.
pub fn is_share_or_device(path: &Path) -> bool {
    cfg!(windows) && windows::is_share_or_device(&path_text(path))
}

/// The path of a `file://` URL.
pub fn from_file_url(url: &str) -> Option<String> {
    let rest = url.strip_prefix("file://")?;
    let rest = rest.strip_prefix("localhost").unwrap_or(rest);
    let path = percent_encoding::percent_decode_str(rest).decode_utf8_lossy();
    Some(if cfg!(windows) { windows::from_url_path(&path) } else { path.into_owned() })
}

/// What follows a `~` that means the home directory: nothing, or a path from its separator on.
pub fn strip_home(path: &str) -> Option<&str> {
    path.strip_prefix('~').filter(|it| it.is_empty() || it.starts_with(std::path::is_separator))
}

/// Percent-encodes what this system forbids in a name whose `%` and `/` are already encoded.
pub fn escape_name(name: String) -> String {
    if cfg!(windows) { windows::escape_name(&name) } else { name }
}

/// Whether a path with this name would lead to another entry, because the system trims the name.
pub fn is_trimmed(name: &str) -> bool {
    cfg!(windows) && name.ends_with(windows::TRIMMED)
}
