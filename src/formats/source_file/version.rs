//! File versions: what identifies one, and when it is safe to use as a cache key.
//!
//! Timestamps have a limited granularity, so a file that changed just before it was listed could
//! change again and keep its identity.

use std::fs::Metadata;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use swath_common::platform::identity::Inode;

use super::{Backing, SourceFile};

/// A file modified this recently could change again within the granularity of its timestamp.
const SETTLED_NS: i128 = 2_000_000_000;
/// The same margin for an object without an ETag. It is wider because a store has its own clock.
const SETTLED_OBJECT_NS: i128 = 60_000_000_000;
/// The longest tick of the clock behind the status change time (ctime), which users cannot set.
const CTIME_TICK_NS: i128 = 50_000_000;

/// Distinguishes one version of a file from another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Identity {
    /// Length in bytes.
    pub len: u64,
    /// Modification time in nanoseconds since 1970.
    pub modified_ns: i128,
    /// Device and inode, or 0 if the system has none. For an object, a number for its version.
    pub inode: (u64, u64),
}

impl Identity {
    /// The identity of the file at a path, whose metadata has been read.
    pub fn from_path(path: &Path, metadata: &Metadata) -> Self {
        Identity::new(metadata, Inode::from_path(path, metadata))
    }

    pub(super) fn new(metadata: &Metadata, inode: Inode) -> Self {
        let modified_ns = match metadata.modified() {
            Ok(time) => match time.duration_since(UNIX_EPOCH) {
                Ok(after) => after.as_nanos() as i128,
                Err(before) => -(before.duration().as_nanos() as i128),
            },
            Err(_) => 0,
        };
        Identity { len: metadata.len(), modified_ns, inode: inode.id }
    }
}

pub(super) fn now_ns() -> i128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_nanos() as i128)
}

impl SourceFile {
    /// The absolute path or URL by which any process can find the file. Returns `None` for a
    /// stream, a member of an archive, a URL that may be secret, and an object whose versions
    /// cannot be distinguished.
    pub fn address(&self) -> Option<String> {
        match &self.bytes {
            Backing::Local(path, _) => Some(std::path::absolute(path).ok()?.to_str()?.to_string()),
            Backing::Object(object) => {
                Some(object.url.clone()).filter(|url| object.has_validator() && *url == object.name)
            }
            Backing::Stream(_) | Backing::PrivateCopy(_) | Backing::Member(_) => None,
        }
    }

    /// The cache key of this version of the file, or `None` if nothing about it may be cached.
    pub fn state_key(&self) -> Option<String> {
        let Identity { len, modified_ns, inode: (device, inode) } = self.identity;
        let address = self.has_state().then(|| self.outermost().address())??;
        let changed_ns = self.changed_ns;
        Some(format!("{address}\n{len} {modified_ns} {changed_ns} {device} {inode}"))
    }

    /// Whether data about this version may be cached, that is, whether it has a
    /// [`SourceFile::state_key`].
    pub fn has_state(&self) -> bool {
        if self.is_uncacheable.load(Ordering::Relaxed) {
            return false;
        }
        match &self.bytes {
            Backing::Local(path, _) => path.to_str().is_some() && !self.has_log,
            Backing::Object(object) => object.has_state() && self.address().is_some(),
            Backing::Member(member) => member.archive.has_state(),
            Backing::Stream(_) | Backing::PrivateCopy(_) => false,
        }
    }

    /// For an inspection that finds that the rows can change while the file does not. Its layout is
    /// then not cached either, so each statement finds that again.
    #[cfg(feature = "sqlite")]
    pub(crate) fn forbid_caching(&self) {
        self.is_uncacheable.store(true, Ordering::Relaxed);
    }

    /// The identity and the status change time. The latter is needed because a copy may have the
    /// modification time of another file.
    pub fn state(&self) -> (Identity, i128) {
        (self.identity, self.changed_ns)
    }

    /// Whether the file was old enough when it was listed for any later change to alter its times.
    pub fn is_settled(&self) -> bool {
        let settled_ns = match self.outermost().as_object() {
            Some(object) if object.has_tag() => return true,
            Some(_) => SETTLED_OBJECT_NS,
            None => SETTLED_NS,
        };
        self.listed_ns - self.identity.modified_ns > settled_ns
            && self.listed_ns - self.changed_ns > CTIME_TICK_NS
    }

    /// Whether the file was listed within a clock tick of its last change, so that a second change
    /// could leave its state as it is.
    pub fn has_just_changed(&self) -> bool {
        self.outermost().as_object().is_none()
            && (self.listed_ns - self.changed_ns).abs() <= CTIME_TICK_NS
    }
}
