//! File access with change detection, for local files, remote objects, members of archives and
//! streams.
//!
//! Invariant: a file is read in the state it had when it was listed. If it has changed since, the
//! result is an error that names it, never a mix of old and new bytes or a wait for bytes that no
//! longer exist.

mod open_file;
mod private_copy;
mod read;
#[cfg(feature = "sqlite")]
mod sibling;
mod small_files;
mod spool;
mod stream;
mod version;

use std::fs::Metadata;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

use swath_common::platform::identity::Inode;
use swath_storage::object_store::Object;
use swath_storage::sandbox::Sandbox;

pub(crate) use self::open_file::OpenFile;
use self::private_copy::PrivateCopy;
pub(crate) use self::private_copy::SPOOL_MEMORY_MAX_BYTES;
use self::small_files::CachedContents;
pub use self::stream::{OpenStreams, StreamSource};
pub use self::version::Identity;
use self::version::now_ns;
use super::archive::{Entry, Member};
#[cfg(feature = "excel")]
use super::excel::sheet_cache::SheetCache;

/// One input file: a local file, an object, a stream, a temporary copy or a member of an archive.
#[derive(Debug)]
pub struct SourceFile {
    /// The name shown to the user in errors, notes and the `filename` column.
    pub name: String,
    /// Its identity when it was listed. For a stream, this is only a placeholder.
    pub identity: Identity,
    bytes: Backing,
    /// Whether an SQLite write-ahead log lies beside it. Its rows then change without its identity.
    pub has_log: bool,
    /// The status change time (ctime), which also advances when the other times are set. It is 0 if
    /// the system does not report it.
    changed_ns: i128,
    /// When the identity was read, or 0 if there is none.
    listed_ns: i128,
    /// See [`SourceFile::forbid_caching`].
    is_uncacheable: AtomicBool,
    /// The contents of a small file, after the first read.
    small: OnceLock<Box<CachedContents>>,
    /// The text of a small compressed file, if inspection has kept it for the scan.
    decompressed: OnceLock<Box<bytes::Bytes>>,
    #[cfg(feature = "excel")]
    pub(super) sheet_cache: SheetCache,
}

#[derive(Debug)]
enum Backing {
    Local(PathBuf, Sandbox),
    Object(Arc<Object>),
    Stream(Arc<StreamSource>),
    PrivateCopy(PrivateCopy),
    Member(Box<Member>),
}

impl SourceFile {
    /// A file on a local disk.
    pub fn local(name: impl Into<String>, path: PathBuf, metadata: &Metadata) -> Self {
        SourceFile::within(Sandbox::default(), name, path, metadata)
    }

    /// A local file that can be opened only if it is inside the sandbox.
    pub fn within(
        sandbox: Sandbox,
        name: impl Into<String>,
        path: PathBuf,
        metadata: &Metadata,
    ) -> Self {
        let inode = Inode::from_path(&path, metadata);
        let log_changed_ns = crate::sqlite::find_log_change(&path);
        SourceFile {
            name: name.into(),
            identity: Identity::new(metadata, inode),
            has_log: log_changed_ns.is_some(),
            bytes: Backing::Local(path, sandbox),
            changed_ns: log_changed_ns.unwrap_or(0).max(inode.changed_ns),
            listed_ns: now_ns(),
            is_uncacheable: AtomicBool::new(false),
            small: OnceLock::new(),
            decompressed: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// An object in a store.
    pub fn object(object: Object) -> Self {
        SourceFile {
            name: object.name.clone(),
            identity: Identity {
                len: object.len_bytes(),
                modified_ns: object.modified_ns(),
                inode: object.state(),
            },
            bytes: Backing::Object(Arc::new(object)),
            has_log: false,
            changed_ns: 0,
            listed_ns: now_ns(),
            is_uncacheable: AtomicBool::new(false),
            small: OnceLock::new(),
            decompressed: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// Bytes that can be read only once, such as standard input.
    pub fn stream(name: impl Into<String>, stream: Arc<StreamSource>) -> Self {
        SourceFile {
            name: name.into(),
            identity: Identity::default(),
            bytes: Backing::Stream(stream),
            has_log: false,
            changed_ns: 0,
            listed_ns: 0,
            is_uncacheable: AtomicBool::new(false),
            small: OnceLock::new(),
            decompressed: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// A file in memory. It can be read at any offset, but has no address and is never cached.
    pub fn from_bytes(name: String, bytes: bytes::Bytes) -> Arc<Self> {
        SourceFile::from_private_copy(name, bytes.len() as u64, PrivateCopy::Memory(bytes))
    }

    /// The same for a temporary file that no longer changes.
    pub fn from_temporary(name: String, file: Arc<std::fs::File>, len: u64) -> Arc<Self> {
        SourceFile::from_private_copy(name, len, PrivateCopy::Temporary(file))
    }

    fn from_private_copy(name: String, len: u64, bytes: PrivateCopy) -> Arc<Self> {
        Arc::new(SourceFile {
            name,
            identity: Identity { len, ..Identity::default() },
            bytes: Backing::PrivateCopy(bytes),
            has_log: false,
            changed_ns: 0,
            listed_ns: 0,
            is_uncacheable: AtomicBool::new(false),
            small: OnceLock::new(),
            decompressed: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        })
    }

    /// A member of a ZIP archive. Its identity changes whenever that of the archive does.
    pub fn member(archive: Arc<SourceFile>, name: String, entry: Entry) -> Self {
        let mut hasher = DefaultHasher::new();
        (archive.identity, entry).hash(&mut hasher);
        let inode = (hasher.finish(), u64::from(entry.crc32));
        SourceFile {
            name,
            identity: Identity { len: entry.len, inode, ..archive.identity },
            has_log: false,
            changed_ns: archive.changed_ns,
            listed_ns: archive.listed_ns,
            bytes: Backing::Member(Box::new(Member::new(archive, entry))),
            is_uncacheable: AtomicBool::new(false),
            small: OnceLock::new(),
            decompressed: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// Its position in an archive, if it is a member of one.
    pub fn archive_entry(&self) -> Option<Entry> {
        match &self.bytes {
            Backing::Member(member) => Some(member.entry),
            _ => None,
        }
    }

    /// The entries that lead from [`SourceFile::outermost`] to this file, outermost first.
    pub fn archive_entries(&self) -> Vec<Entry> {
        let Backing::Member(member) = &self.bytes else { return Vec::new() };
        let mut entries = member.archive.archive_entries();
        entries.push(member.entry);
        entries
    }

    /// The file or object in which its bytes are stored: the outermost archive, or else itself.
    pub fn outermost(&self) -> &SourceFile {
        match &self.bytes {
            Backing::Member(member) => member.archive.outermost(),
            _ => self,
        }
    }

    /// Whether the bytes can be read only sequentially, and their number is not known.
    pub fn is_stream(&self) -> bool {
        matches!(self.bytes, Backing::Stream(_))
    }

    /// The path, if this is a local file.
    pub fn path(&self) -> Option<&Path> {
        match &self.bytes {
            Backing::Local(path, _) => Some(path),
            _ => None,
        }
    }

    /// The absolute path of a local file, for a library that opens it without the sandbox.
    #[cfg(feature = "sqlite")]
    pub(crate) fn checked_path(&self) -> swath_common::error::Result<Option<PathBuf>> {
        let Backing::Local(path, sandbox) = &self.bytes else { return Ok(None) };
        let resolved = swath_common::platform::paths::canonicalize(path)
            .map_err(|error| swath_common::error::Error::io("open file", &self.name, &error))?;
        sandbox.check(&resolved)?;
        Ok(Some(resolved))
    }

    /// The object, if it is one.
    pub fn as_object(&self) -> Option<&Arc<Object>> {
        match &self.bytes {
            Backing::Object(object) => Some(object),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Read};

    use super::*;

    fn list_file(path: &Path) -> Arc<SourceFile> {
        let metadata = std::fs::metadata(path).expect("metadata");
        Arc::new(SourceFile::local("f", path.to_path_buf(), &metadata))
    }

    #[test]
    fn truncation_during_a_read_is_an_error() {
        let dir = tempfile::tempdir().expect("dir");
        let path = dir.path().join("f");
        std::fs::write(&path, vec![b'x'; 100_000]).expect("write");
        let source = list_file(&path);
        let mut reader = source.read_all().expect("open");
        let mut buffer = [0; 100];
        reader.read_exact(&mut buffer).expect("first bytes");
        std::fs::write(&path, b"short").expect("truncate");
        let error = io::copy(&mut reader, &mut io::sink()).expect_err("the read must fail");
        assert!(error.to_string().contains("changed while it was read"), "{error}");
        assert!(source.open().is_err());
    }
}
