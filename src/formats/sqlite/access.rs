//! How SQLite gets at a database so that it leaves nothing behind.
//!
//! In WAL mode, the first connection creates the files `-wal` and `-shm`, and the last one deletes
//! them if it may write. Those of another user would lock the owner out.
//!
//! ```text
//! not in WAL mode, or a log with changes    read-only
//! no changes, and we own the database       writable, to delete the two files; no query writes
//! no log, and we do not                     without locks, so any change is an error
//! a log without -shm; not a local file      a temporary copy, with the log or the journal
//! ```

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use percent_encoding::{NON_ALPHANUMERIC, percent_encode};
use rusqlite::{Connection, OpenFlags};
use swath_common::error::{Error, Place, Result};
use swath_common::platform::access::is_own_and_writable;
use swath_common::platform::record_locks;
use tempfile::TempDir;

use super::{MAGIC, with_suffix};
use crate::compression::Compression;
use crate::source_file::{Identity, SourceFile};

/// The byte at this offset is 2 in WAL mode.
const WAL_MARK_OFFSET: usize = 18;
const HEADER_LEN: usize = 20;

/// Held while a database is opened or closed. Of two connections that close together, neither would
/// be the last.
pub(super) static OPENING: Mutex<()> = Mutex::new(());

/// The copies in use, by the versions of their originals. The tables of an export share one.
static COPIES: Mutex<Vec<(String, Weak<TempDir>)>> = Mutex::new(Vec::new());

/// A local file that SQLite can open.
pub(super) struct Access {
    pub(super) path: PathBuf,
    mode: Mode,
}

enum Mode {
    ReadOnly,
    Writable,
    /// With the version that is read.
    Unlocked(Identity),
    Copy {
        _directory: Arc<TempDir>,
    },
}

/// Whether a local file starts like a database, whatever has been written to it since its listing.
pub(super) fn has_signature(file: &SourceFile) -> bool {
    let Ok(Some(path)) = file.checked_path() else { return false };
    read_header(&path).is_ok_and(|header| header.starts_with(MAGIC))
}

fn read_header(path: &Path) -> io::Result<[u8; HEADER_LEN]> {
    let _opening = OPENING.lock();
    record_locks::read_start(path)
}

impl Access {
    pub(super) fn prepare(file: &Arc<SourceFile>, compression: Compression) -> Result<Self> {
        let path = match file.checked_path()? {
            Some(path) if compression == Compression::None => path,
            _ => return copy_with_log(file, compression),
        };
        let metadata = path.metadata().map_err(|error| Error::io("read", &file.name, &error))?;
        let is_in_wal_mode = read_header(&path).is_ok_and(|header| header[WAL_MARK_OFFSET] == 2);
        let log_len = with_suffix(&path, "-wal").metadata().map(|log| log.len()).ok();
        let has_index = with_suffix(&path, "-shm").exists();
        let mode = match log_len {
            Some(1..) if has_index => Mode::ReadOnly,
            Some(1..) => return copy_with_log(file, compression),
            _ if !is_in_wal_mode => Mode::ReadOnly,
            _ if is_own_and_writable(&path) => Mode::Writable,
            Some(0) if has_index => Mode::ReadOnly,
            _ => Mode::Unlocked(Identity::from_path(&path, &metadata)),
        };
        Ok(Access { path, mode })
    }

    pub(super) fn connect(&self) -> rusqlite::Result<Connection> {
        let _opening = OPENING.lock();
        let flags = OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let read_only = flags | OpenFlags::SQLITE_OPEN_READ_ONLY;
        match self.mode {
            Mode::ReadOnly => Connection::open_with_flags(&self.path, read_only),
            // SQLite rolls back the unfinished transaction of a copy.
            Mode::Writable | Mode::Copy { .. } => {
                Connection::open_with_flags(&self.path, flags | OpenFlags::SQLITE_OPEN_READ_WRITE)
            }
            Mode::Unlocked(_) => {
                let path = self.path.as_os_str().as_encoded_bytes();
                let url = format!("file:{}?immutable=1", percent_encode(path, NON_ALPHANUMERIC));
                Connection::open_with_flags(url, read_only | OpenFlags::SQLITE_OPEN_URI)
            }
        }
    }

    /// Fails if what was read so far may be a mix of two versions.
    pub(super) fn check_unchanged(&self, name: &str) -> Result<()> {
        let Mode::Unlocked(version) = &self.mode else { return Ok(()) };
        if self.path.metadata().is_ok_and(|now| Identity::from_path(&self.path, &now) == *version) {
            return Ok(());
        }
        Err(Error::data("the SQLite file changed while it was read")
            .at(Place::file(name))
            .hint("run the statement as the owner of the file, who can lock it")
            .transient())
    }
}

fn copy_with_log(file: &Arc<SourceFile>, compression: Compression) -> Result<Access> {
    let fail = |error| Error::io("create a temporary copy", &file.name, &error);
    let mut header = [0; HEADER_LEN];
    // A stream has no neighbors, and can be read only once.
    if !file.is_stream() {
        let start = compression.decode(file.read_sample(HEADER_LEN as u64)?);
        let _ = start.map_err(fail)?.read_exact(&mut header);
    }
    let is_in_wal_mode = header[WAL_MARK_OFFSET] == 2;
    let suffix = if is_in_wal_mode { "-wal" } else { "-journal" };
    let log = find_log(file, suffix)?;
    if is_in_wal_mode || log.is_some() {
        file.forbid_caching();
    }
    let version = (file.state(), log.as_ref().map(|log| log.state()));
    let key = file.outermost().address().map(|address| format!("{address} {version:?}"));
    let find_copy = |copies: &[(String, Weak<TempDir>)]| {
        copies.iter().filter(|it| Some(&it.0) == key.as_ref()).find_map(|it| it.1.upgrade())
    };
    let known = find_copy(&COPIES.lock());
    let directory = match known {
        Some(directory) => directory,
        None => {
            let directory = Arc::new(tempfile::tempdir().map_err(fail)?);
            let path = directory.path().join("copy");
            copy_file(file, compression, &path)?;
            if let Some(log) = &log {
                copy_file(log, Compression::detect(&log.head(16)?), &with_suffix(&path, suffix))?;
            }
            let mut copies = COPIES.lock();
            copies.retain(|(_, copy)| copy.strong_count() > 0);
            copies.extend(key.map(|key| (key, Arc::downgrade(&directory))));
            directory
        }
    };
    Ok(Access { path: directory.path().join("copy"), mode: Mode::Copy { _directory: directory } })
}

/// Beside `app.db.gz`, the log is `app.db-wal.gz` or `app.db-wal`.
fn find_log(file: &Arc<SourceFile>, suffix: &str) -> Result<Option<Arc<SourceFile>>> {
    file.find_sibling(|name| {
        let stem = Compression::strip_extension(name);
        let mut names = vec![format!("{stem}{suffix}{}", &name[stem.len()..])];
        names.extend((stem != name).then(|| format!("{stem}{suffix}")));
        names
    })
}

fn copy_file(file: &Arc<SourceFile>, compression: Compression, path: &Path) -> Result<()> {
    let bytes = file.read_all()?;
    let copy = || io::copy(&mut compression.decode(bytes)?, &mut File::create(path)?);
    copy().map(drop).map_err(|error| Error::io("create a temporary copy", &file.name, &error))
}
