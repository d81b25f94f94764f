//! Path completion in local directories and object stores.

use std::path::{Path, PathBuf, is_separator};

use swath_storage::object_store::{self, Objects};

/// The paths that begin with `typed`, within its directory. `close` is appended to file names.
pub(super) fn list_paths(
    typed: &str,
    home: Option<&Path>,
    objects: &Objects,
    close: &str,
) -> Vec<String> {
    let (shown, name) = typed.split_at(typed.rfind(is_separator).map_or(0, |idx| idx + 1));
    let separator = if shown.ends_with('\\') { "\\" } else { "/" };
    let wanted = |entry_name: &str| {
        entry_name.starts_with(name) && (!entry_name.starts_with('.') || name.starts_with('.'))
    };
    let mut found: Vec<String> = entries(shown, home, objects)
        .into_iter()
        .filter(|(entry_name, _)| wanted(entry_name))
        .map(|(entry_name, is_directory)| {
            format!("{shown}{entry_name}{}", if is_directory { separator } else { close })
        })
        .collect();
    found.sort();
    found
}

/// The names in a directory, each with whether it is a directory.
fn entries(directory: &str, home: Option<&Path>, objects: &Objects) -> Vec<(String, bool)> {
    if object_store::is_url(directory) {
        let found = objects.list_children(directory).unwrap_or_default();
        let directories = found.directories.into_iter().map(|name| (name, true));
        return directories.chain(found.objects.into_iter().map(|name| (name, false))).collect();
    }
    let path = match (directory.strip_prefix('~'), home) {
        (Some(rest), Some(home)) => home.join(rest.trim_start_matches(is_separator)),
        _ if directory.is_empty() => PathBuf::from("."),
        _ => PathBuf::from(directory),
    };
    let Ok(listing) = std::fs::read_dir(path) else { return Vec::new() };
    let named = |entry: std::fs::DirEntry| {
        Some((entry.file_name().into_string().ok()?, entry.path().is_dir()))
    };
    listing.flatten().filter_map(named).collect()
}

/// Escapes a path for a SQL string literal. A trailing quote is kept as the closing quote.
pub(super) fn escape_path(path: &str) -> String {
    match path.strip_suffix('\'') {
        Some(inner) => format!("{}'", inner.replace('\'', "''")),
        None => path.replace('\'', "''"),
    }
}
