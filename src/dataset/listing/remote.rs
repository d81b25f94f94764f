//! Object store listing: resolves a URL to one object, an archive, or the objects below a prefix.
//!
//! The listed keys are matched against the pattern, with the same skip rules as on a local disk.

use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_formats::source_file::SourceFile;
use swath_storage::archive::archive_prefixes;
use swath_storage::object_store::{bucket_and_key, is_web, shown};

use super::archive::PendingArchive;
use super::pattern::{Named, compile, has_glob};
use super::remote_cache::{RemoteCache, url_of};
use super::remote_walk::list_tree;
use super::suggest::suggest_entry;
use super::{Deferral, Listing, StorageContext};

/// What a statement knows of object stores, and which directories it lists there or on a disk.
#[derive(Debug, Clone, Default)]
pub(crate) struct RemoteAccess {
    /// Shared by all locations and attempts of the statement.
    pub cache: Arc<Mutex<RemoteCache>>,
    /// Set if directories may stay unlisted until a scan asks for them.
    pub deferral: Option<Deferral>,
}

/// Adds the objects that a URL matches.
pub(super) fn walk(pattern: &str, storage: &StorageContext, listing: &mut Listing) -> Result<()> {
    bucket_and_key(pattern)?;
    if is_web(pattern) {
        return walk_web(pattern, storage, listing);
    }
    let parts: Vec<&str> = pattern.split('/').filter(|part| !part.is_empty()).collect();
    // A key may really be called `a[1].csv`.
    let found = match pattern.contains(['*', '?']) || pattern.ends_with('/') {
        true => Ok(None),
        false => listing.remote.cache.lock().find(&join_url(&parts), &storage.objects),
    };
    // An empty object may mark a directory, and a policy may allow only the keys below a prefix.
    let may_be_directory = match &found {
        Ok(file) => file.as_ref().is_none_or(|file| file.identity.len == 0),
        Err(error) => error.code() == ErrorCode::InsufficientPrivilege,
    };
    if may_be_directory {
        match walk_prefix(pattern, &parts, storage, listing) {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            // If both are refused, the error of the lookup has the hint about credentials.
            Err(error) => return Err(found.err().unwrap_or(error)),
        }
    }
    let Some(file) = found? else { return Ok(()) };
    listing.starts.insert(file.name.clone());
    listing.select(file, Named::Explicitly)
}

/// The URL of a scheme, a bucket and the components of a key.
fn join_url(parts: &[&str]) -> String {
    let (scheme, rest) = parts.split_at(1.min(parts.len()));
    [scheme, &[""], rest].concat().join("/")
}

/// Adds the matching objects below the part of a pattern that has no globs. Returns whether there
/// is anything below that part.
fn walk_prefix(
    pattern: &str,
    parts: &[&str],
    storage: &StorageContext,
    listing: &mut Listing,
) -> Result<bool> {
    if enter_archive(pattern, storage, listing)? {
        return Ok(true);
    }
    // After the scheme and the bucket.
    let plain_count = parts.iter().skip(2).take_while(|part| !has_glob(part)).count();
    let (plain, patterns) = parts.split_at(parts.len().min(2 + plain_count));
    let steps = compile(&patterns.join("/"), pattern, listing)?;
    let root = join_url(plain);
    let (files, unlisted) =
        list_tree(&root, &steps, listing.alternative, &listing.remote, &storage.objects)?;
    listing.detect_remote_writes(&root, &files, &storage.objects);
    for file in &files {
        let below = url_of(file).strip_prefix(&root).and_then(|key| key.strip_prefix('/'));
        if let Some(below) = below {
            listing.select_path(Arc::clone(file), below, &steps)?;
        }
    }
    let placeholders = storage.objects.placeholders(&root, &unlisted)?.into_iter();
    listing.unlisted.extend(placeholders.map(|object| Arc::new(SourceFile::object(object))));
    // The whole bucket has no parents.
    if plain_count > 0 {
        listing.starts.insert(root);
    }
    Ok(!files.is_empty() || !unlisted.is_empty())
}

fn walk_web(pattern: &str, storage: &StorageContext, listing: &mut Listing) -> Result<()> {
    let path = pattern.split_once('?').map_or(pattern, |(path, _)| path);
    if !has_glob(path)
        && let Some(object) = storage.objects.find(pattern)?
    {
        return listing.select(SourceFile::object(object), Named::Explicitly);
    }
    if path == pattern && enter_archive(pattern, storage, listing)? || !has_glob(path) {
        return Ok(());
    }
    Err(Error::sql(
        "globs are not supported in HTTP URLs, because a web server cannot list its files",
    )
    .with_code(ErrorCode::FeatureNotSupported)
    .at(Place::file(shown(pattern)))
    .hint("list each file, or use a range: https://host/{01..12}.parquet"))
}

/// Whether a pattern continues inside an archive, which is then queued for expansion.
fn enter_archive(pattern: &str, storage: &StorageContext, listing: &mut Listing) -> Result<bool> {
    for prefix in archive_prefixes(pattern).filter(|up| !has_glob(up) && *up != pattern) {
        // A prefix of keys may have such a name too, and need not be readable as an object.
        if let Ok(Some(object)) = storage.objects.find(prefix)
            && object.len_bytes() > 0
        {
            let steps = compile(&pattern[prefix.len()..], pattern, listing)?;
            let file = Arc::new(SourceFile::object(object));
            listing.archives.push(PendingArchive { file, steps, is_named: false });
            return Ok(true);
        }
    }
    Ok(false)
}

/// Adds the nearest existing path to the error for a URL that matches nothing.
pub(super) fn with_nearest(error: Error, location: &str, storage: &StorageContext) -> Error {
    let url = location.trim_end_matches('/');
    if is_web(location) || storage.sandbox.is_confined() {
        return error;
    }
    // Finds the deepest parent directory that is not empty.
    let mut at = url;
    while let Some((directory, component)) = at.rsplit_once('/') {
        let found = storage.objects.list_children(directory).unwrap_or_default();
        let names: Vec<String> = found.directories.into_iter().chain(found.objects).collect();
        if !names.is_empty() {
            return error.hint(suggest_entry(component, directory, &names));
        }
        if directory.ends_with('/') || directory.matches('/').count() <= 2 {
            break;
        }
        at = directory;
    }
    error
}

#[cfg(test)]
mod tests {
    use swath_testing::in_memory;

    use super::*;
    use crate::listing::list;

    fn names(pattern: &str) -> Vec<String> {
        let store = in_memory(&[
            ("t/year=2023/a.csv", b"x"),
            ("t/year=2024/a.csv", b"x"),
            ("t/year=2024/_SUCCESS", b"x"),
            ("t/year=2024/.hidden.csv", b"x"),
            ("t/README.md", b"x"),
            ("t/empty.csv", b""),
            ("t/_x/c.csv", b"x"),
            ("t/deep/_x/d.csv", b"x"),
            ("t/deep/er/b.csv", b"x"),
            ("t", b""),
            ("t/deep", b""),
            ("one.csv", b"x"),
            ("c[1].csv", b"x"),
        ]);
        let storage = StorageContext::default();
        storage.objects.register("s3://b", store);
        match list(&[format!("s3://b/{pattern}")], &storage) {
            Ok(listing) => {
                listing.files.iter().map(|file| file.name["s3://b/".len()..].to_string()).collect()
            }
            Err(error) => vec![error.to_string()],
        }
    }

    #[test]
    fn patterns_mean_what_they_mean_on_a_disk() {
        let years = ["t/year=2023/a.csv", "t/year=2024/a.csv"];
        let all = ["t/deep/er/b.csv", years[0], years[1]];
        assert_eq!(names("one.csv"), ["one.csv"]);
        assert_eq!(names("c[1].csv"), ["c[1].csv"]);
        assert_eq!(names("t"), all);
        assert_eq!(names("t/"), all);
        assert_eq!(names("t/**"), all);
        assert_eq!(names("t/**/*.csv"), all);
        assert_eq!(names("t/year=*"), years);
        assert_eq!(names("t/*/*.csv"), years);
        assert_eq!(names("t/year={2023,2024}/a.csv"), years);
        assert_eq!(names("t/year=202[4]/?.csv"), years[1..]);
        assert_eq!(names("t/year=2024/_*"), ["t/year=2024/_SUCCESS"]);
        assert_eq!(names("t/*/**"), all);
        assert_eq!(names("*/**"), all);
        assert_eq!(names("/t//year=202[4]///*.csv"), years[1..]);
        assert_eq!(names("t/_*"), ["t/_x/c.csv"]);
        assert_eq!(names("t/*/_x"), ["t/deep/_x/d.csv"]);
        assert_eq!(names("t/**/_x/*.csv"), ["t/_x/c.csv", "t/deep/_x/d.csv"]);
        assert_eq!(names("*.csv"), ["c[1].csv", "one.csv"]);
    }

    #[test]
    fn a_missing_path_suggests_an_existing_one() {
        let error = names("t/yaer=2024").remove(0);
        assert!(error.contains("did you mean 's3://b/t/year=2024'?"), "{error}");
        let error = names("one.cvs").remove(0);
        assert!(error.contains("did you mean 's3://b/one.csv'?"), "{error}");
    }
}
