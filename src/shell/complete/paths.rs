//! Path completion in local directories and object stores.

use std::path::{Path, PathBuf, is_separator};

use crate::storage::object_store::{self, Objects};

/// Entries of the folder that is typed, as far as it is typed; a file ends with `close`.
pub(super) fn list_paths(
    typed: &str,
    home: Option<&Path>,
    objects: &Objects,
    close: &str,
) -> Vec<String> {
    let (shown, name) = typed.split_at(typed.rfind(is_separator).map_or(0, |idx| idx + 1));
    let separator = if shown.ends_with('\\') { "\\" } else { "/" };
    let wanted =
        |own: &str| own.starts_with(name) && (!own.starts_with('.') || name.starts_with('.'));
    let mut found: Vec<String> = entries(shown, home, objects)
        .into_iter()
        .filter(|(own, _)| wanted(own))
        .map(|(own, is_folder)| {
            format!("{shown}{own}{}", if is_folder { separator } else { close })
        })
        .collect();
    found.sort();
    found
}

/// The names in a folder, and which of them are folders.
fn entries(folder: &str, home: Option<&Path>, objects: &Objects) -> Vec<(String, bool)> {
    if object_store::is_url(folder) {
        let found = objects.look_into(folder).unwrap_or_default();
        let folders = found.folders.into_iter().map(|name| (name, true));
        return folders.chain(found.objects.into_iter().map(|name| (name, false))).collect();
    }
    let place = match (folder.strip_prefix('~'), home) {
        (Some(rest), Some(home)) => home.join(rest.trim_start_matches(is_separator)),
        _ if folder.is_empty() => PathBuf::from("."),
        _ => PathBuf::from(folder),
    };
    let Ok(listing) = std::fs::read_dir(place) else { return Vec::new() };
    let named = |entry: std::fs::DirEntry| {
        Some((entry.file_name().into_string().ok()?, entry.path().is_dir()))
    };
    listing.flatten().filter_map(named).collect()
}

/// A path, which may end with the quote that closes it, within a literal of SQL.
pub(super) fn escape_path(path: &str) -> String {
    match path.strip_suffix('\'') {
        Some(inner) => format!("{}'", inner.replace('\'', "''")),
        None => path.replace('\'', "''"),
    }
}
