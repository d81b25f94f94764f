//! Takes access to a file away from other users. On Windows, a file keeps the access that it
//! inherits from its directory.

use std::io;
use std::path::Path;

/// The bits of a mode that apply to the group.
#[cfg(unix)]
const GROUP: u32 = 0o070;
/// The bits that apply to all others.
#[cfg(unix)]
const OTHERS: u32 = 0o007;

/// Leaves access to the owner only.
#[cfg(unix)]
pub fn make_private(path: &Path) -> io::Result<()> {
    remove_mode_bits(path, GROUP | OTHERS)
}

#[cfg(windows)]
pub fn make_private(_path: &Path) -> io::Result<()> {
    Ok(())
}

/// Whether only its owner has access to a file.
#[cfg(unix)]
pub fn is_private(path: &Path) -> io::Result<bool> {
    use std::os::unix::fs::MetadataExt;

    Ok(std::fs::metadata(path)?.mode() & (GROUP | OTHERS) == 0)
}

#[cfg(windows)]
pub fn is_private(_path: &Path) -> io::Result<bool> {
    Ok(true)
}

/// Whether this process may write to a file and to its directory, and a file that SQLite creates
/// beside it gets the same owner.
#[cfg(unix)]
#[expect(unsafe_code, reason = "a system call")]
pub fn is_own_and_writable(path: &Path) -> bool {
    use std::os::unix::fs::MetadataExt;

    // SAFETY: the call has no arguments, and cannot fail.
    let user = unsafe { libc::geteuid() };
    let is_writable = |path: &Path| rustix::fs::access(path, rustix::fs::Access::WRITE_OK).is_ok();
    path.metadata().is_ok_and(|found| user == 0 || user == found.uid())
        && is_writable(path)
        && path.parent().is_some_and(is_writable)
}

#[cfg(windows)]
pub fn is_own_and_writable(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| !found.permissions().readonly())
}

/// Takes access to `path` from those who cannot read all `origins`, because of their modes or
/// those of the directories above them. A directory that is also above `path` protects both alike.
/// An origin need not exist yet.
#[cfg(unix)]
pub fn restrict_like(path: &Path, origins: &[&Path]) -> io::Result<()> {
    use std::os::unix::fs::MetadataExt;

    use super::paths::canonicalize;

    const READ: u32 = 0o4;
    const SEARCH: u32 = 0o1;
    let resolved = canonicalize(path)?;
    let group_id = std::fs::metadata(path)?.gid();
    let mut denied = 0;
    for origin in origins {
        let origin = std::path::absolute(origin)?;
        let Some(existing) = origin.ancestors().find_map(|it| canonicalize(it).ok()) else {
            continue;
        };
        for entry in existing.ancestors().take_while(|it| !resolved.starts_with(it)) {
            let metadata = std::fs::metadata(entry)?;
            let needed = if !metadata.is_dir() {
                READ
            } else if entry == existing {
                READ | SEARCH
            } else {
                SEARCH
            };
            let of_others = metadata.mode();
            // To an entry of another group, the members of this group are others.
            let of_group = if metadata.gid() == group_id { of_others >> 3 } else { of_others };
            if of_group & needed != needed {
                denied |= GROUP;
            }
            if of_others & needed != needed {
                denied |= OTHERS;
            }
        }
    }
    remove_mode_bits(path, denied)
}

#[cfg(windows)]
pub fn restrict_like(_path: &Path, _origins: &[&Path]) -> io::Result<()> {
    Ok(())
}

#[cfg(unix)]
fn remove_mode_bits(path: &Path, bits: u32) -> io::Result<()> {
    use std::os::unix::fs::PermissionsExt;

    let mode = std::fs::metadata(path)?.permissions().mode();
    if mode & bits == 0 {
        return Ok(());
    }
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode & !bits))
}
