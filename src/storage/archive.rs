//! ZIP archives in paths. They are read as directories, but never written.

use std::path::Path;

use swath_common::error::{Error, ErrorCode, Result};

use super::object_store::{self, Objects};
use super::sandbox::Sandbox;

/// Whether a name or path has the extension of a ZIP archive, in any case.
pub fn is_archive_name(name: &str) -> bool {
    name.rsplit_once('.').is_some_and(|(_, extension)| extension.eq_ignore_ascii_case("zip"))
}

/// The prefixes of a path or URL that are named like an archive, shortest first. They include the
/// whole path, but not the name of a bucket or host.
pub fn archive_prefixes(path: &str) -> impl Iterator<Item = &str> {
    let start = object_store::bucket_and_key(path).map_or(0, |(bucket, _)| bucket.len());
    let ends = path.match_indices(std::path::is_separator).map(|(end, _)| end).chain([path.len()]);
    ends.filter(move |end| *end > start).map(|end| &path[..end]).filter(|up| is_archive_name(up))
}

/// Rejects a write that would create, replace or add to an archive. A directory that is named like
/// one is accepted.
///
/// # Errors
/// When the target is an archive or is in one, or its object store fails.
pub(super) fn check_outside_archive(
    target: &str,
    objects: &Objects,
    sandbox: &Sandbox,
) -> Result<()> {
    for prefix in archive_prefixes(target) {
        let is_archive = match object_store::is_url(target) {
            true => prefix == target || objects.is_known_to_exist(prefix)?,
            false => sandbox.allows(Path::new(prefix)) && !Path::new(prefix).is_dir(),
        };
        if is_archive {
            let target = object_store::shown(target);
            return Err(Error::usage(format!("cannot write {target}: ZIP archives are read-only"))
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("write outside the archive; to compress a file, name it 'name.csv.gz'"));
        }
    }
    Ok(())
}
