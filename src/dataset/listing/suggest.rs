//! Errors and "did you mean" suggestions for a location that matches no file.
//!
//! Inside a sandbox nothing is suggested, so that an error does not reveal which paths exist.

use std::path::{Path, PathBuf};

use swath_common::error::{Error, ErrorCode, Place, nearest};
use swath_common::platform::paths::{path_text, split_root, with_slashes};
use swath_common::units::quote_literal;
use swath_storage::archive::archive_prefixes;
use swath_storage::object_store;

use super::pattern::has_glob;
use super::skip::{SkipReason, is_hidden};
use super::walk::entry_names;
use super::{Listing, Skipped, StorageContext, remote, resolve};

/// The error for a location without files, with the nearest thing that exists.
pub(super) fn no_match_error(
    location: &str,
    storage: &StorageContext,
    mut skipped: Vec<Skipped>,
) -> Error {
    let name = object_store::shown(location);
    let place = Place::file(&name);
    if let [Skipped { reason: SkipReason::Empty, name: path }] = &skipped[..]
        && (*path == name || resolve(location, storage).is_ok_and(|resolved| resolved == *path))
    {
        return Error::data("the file is empty")
            .with_code(ErrorCode::BadFileFormat)
            .at(place)
            .hint("empty files are skipped when they are part of a directory or glob");
    }
    if !skipped.is_empty() {
        skipped.sort();
        skipped.dedup();
        let reasons: Vec<String> = Skipped::describe(&skipped).map(|(_, text)| text).collect();
        let error = Error::data(format!("no data files in {name:?}: {}", reasons.join("; ")))
            .with_code(ErrorCode::UndefinedFile)
            .at(place);
        return match skipped.iter().find(|one| one.reason.is_overridden_by_name()) {
            Some(one) => error.hint(format!(
                "a file is always read when it is named: FROM {}",
                quote_literal(&one.name)
            )),
            None => error,
        };
    }
    let error = Error::data(format!("no file matches {name:?}"))
        .with_code(ErrorCode::UndefinedFile)
        .at(place);
    if let Some(archive) = archive_prefixes(&name).find(|prefix| !has_glob(prefix))
        && !storage.sandbox.is_confined()
        && (object_store::is_url(archive) && archive != name || Path::new(archive).is_file())
    {
        return match archive == name.trim_end_matches('/') {
            true => error.hint("the archive is empty"),
            false => {
                error.hint(format!("to list the archive: FROM files({})", quote_literal(archive)))
            }
        };
    }
    if object_store::is_url(location) {
        return remote::with_nearest(error, location, storage);
    }
    let Ok(path) = resolve(location, storage) else { return error };
    if storage.sandbox.is_confined() {
        return error;
    }
    with_nearest(error, &path)
}

/// The error for a path that does not exist, with a suggestion for its first missing component.
pub fn with_nearest(error: Error, path: &str) -> Error {
    let path = with_slashes(path);
    let (root, below) = split_root(&path);
    let mut reached = PathBuf::from(if root.is_empty() { "." } else { root });
    for component in below.split('/').filter(|component| !component.is_empty()) {
        let next = reached.join(component);
        if next.exists() {
            reached = next;
            continue;
        }
        let mut ignored = Listing::default();
        let names = entry_names(&reached, &mut ignored).unwrap_or_default();
        let shown = path_text(&reached);
        let shown = shown.strip_prefix("./").unwrap_or(&shown);
        return error.hint(suggest_entry(component, shown, &names));
    }
    error
}

/// A hint for a component that is not among the `names` in a directory.
pub(super) fn suggest_entry(component: &str, directory: &str, names: &[String]) -> String {
    let visible = || names.iter().filter(|name| !is_hidden(name)).map(String::as_str);
    match nearest(component, visible()) {
        Some(name) if !has_glob(component) && directory == "." => format!("did you mean '{name}'?"),
        Some(name) if !has_glob(component) => format!("did you mean '{directory}/{name}'?"),
        _ if names.is_empty() => format!("{directory:?} is empty"),
        _ => {
            let some: Vec<_> = visible().take(3).collect();
            format!("{directory:?} exists and contains {}", some.join(", "))
        }
    }
}
