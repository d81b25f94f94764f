//! Disk cache: a size-bounded directory of checksummed key-value entries, any of which may be lost.
//!
//! ```text
//! <directory>/<hash of the key>:  swath <version> <checksum> <length of the key>\n<key><body>
//! <directory>/pack-<time>-...:    many such entries concatenated, then for each entry
//!                                 <hash> <offset> <length>, then <count> <magic>
//! ```
//!
//! Entries are buffered in memory until [`DiskCache::flush`], because creating a file costs more
//! than writing it.
//!
//! Invariant: an entry that is corrupt, or has another version or key, is a cache miss. Files are
//! written under a temporary name and then renamed, so several processes can read and write
//! concurrently.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use parking_lot::{Mutex, MutexGuard};
use swath_common::platform::files::create_private_directory;

/// The size of the directory is checked each time that this many files have been written.
const WRITES_PER_SIZE_CHECK: u64 = 64;
/// A flush of fewer entries writes one file for each.
const PACK_ENTRIES_MIN: usize = 8;
/// Single entries up to this size move into a pack once there are [`SINGLES_MAX`] of them.
const SINGLE_LEN_SMALL_BYTES: u64 = 64 * 1024;
const SINGLES_MAX: usize = 32;
/// The buffer is flushed when it reaches this size.
const BUFFER_LEN_MAX_BYTES: usize = 8 * 1024 * 1024;
/// The small packs are merged when there are this many.
const PACKS_MAX: usize = 32;
/// Threads that load neighboring entries alternate between a few packs.
const OPEN_PACKS_MAX: usize = 4;
const PACK_LEN_SMALL_BYTES: u64 = 2 * 1024 * 1024;
const PACK_PREFIX: &str = "pack-";
const PACK_MAGIC: &[u8; 8] = b"swathpk1";
/// The size of one entry in the index of a pack.
const INDEX_LEN_BYTES: u64 = 32;

/// A key-value cache in a directory. Cheap to clone.
#[derive(Debug, Clone)]
pub struct DiskCache(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    directory: PathBuf,
    len_max_bytes: u64,
    write_count: AtomicU64,
    buffer: Mutex<WriteBuffer>,
    packs: Mutex<Packs>,
}

/// Entries that are not yet on disk.
#[derive(Debug, Default)]
struct WriteBuffer {
    entries: HashMap<String, Vec<u8>>,
    len_bytes: usize,
}

/// The index of the pack files, as of the last listing of the directory.
#[derive(Debug, Default)]
struct Packs {
    listed: Option<SystemTime>,
    /// The packs that are small enough to be merged.
    small: HashSet<PathBuf>,
    /// The most recently opened packs.
    open: Vec<(PathBuf, File)>,
    /// The files of single entries, which take precedence over packs.
    singles: HashSet<PathBuf>,
    /// The location of the newest entry of each key.
    locations: HashMap<u128, EntryLocation>,
}

#[derive(Debug, Clone)]
struct EntryLocation {
    pack: PathBuf,
    offset: u64,
    len_bytes: u64,
}

/// The size of a cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DiskCacheStats {
    /// The number of entries.
    pub entry_count: u64,
    /// Their size on disk.
    pub len_bytes: u64,
}

impl DiskCache {
    /// Creates a cache. Its directory is created by the first write.
    pub fn new(directory: impl Into<PathBuf>, len_max_bytes: u64) -> Self {
        DiskCache(Arc::new(Inner {
            directory: directory.into(),
            len_max_bytes,
            write_count: AtomicU64::new(0),
            buffer: Mutex::default(),
            packs: Mutex::default(),
        }))
    }

    /// Looks up the value of a key.
    pub fn load(&self, key: &str) -> Option<Vec<u8>> {
        if let Some(body) = self.buffer().entries.get(key) {
            return Some(body.clone());
        }
        let (hash, mut packs) = (hash(key), self.packs());
        // Most entries of a large location are in packs, and a failed open costs more than a read.
        if packs.locations.contains_key(&hash) && !packs.singles.contains(&self.entry_path(hash)) {
            let bytes = packs.read(hash)?;
            drop(packs);
            return body(key, bytes);
        }
        drop(packs);
        body(key, std::fs::read(self.entry_path(hash)).ok()?)
    }

    /// Stores a value under a key. It is buffered in memory until the next flush.
    pub fn insert(&self, key: &str, body: Vec<u8>) {
        let mut buffer = self.buffer();
        buffer.len_bytes += body.len();
        buffer.entries.insert(key.to_string(), body);
        if buffer.len_bytes >= BUFFER_LEN_MAX_BYTES {
            drop(buffer);
            self.flush();
        }
    }

    /// Writes the buffered entries. Errors are ignored, because every entry can be recomputed.
    pub fn flush(&self) {
        let buffer = std::mem::take(&mut *self.buffer());
        if buffer.entries.is_empty() {
            return;
        }
        let mut entries = self.read_small_singles();
        entries.extend(buffer.entries.iter().map(|(key, body)| (hash(key), entry(key, body))));
        let _ = if entries.len() < PACK_ENTRIES_MIN {
            entries
                .into_iter()
                .try_for_each(|(hash, bytes)| self.write(&self.entry_path(hash), &[bytes]))
        } else {
            self.write_pack(entries.into_iter().collect())
        };
    }

    /// Counts the entries and bytes on disk.
    pub fn stats(&self) -> DiskCacheStats {
        let files = self.files();
        let single = files.iter().filter(|(path, ..)| !is_pack(path)).count() as u64;
        DiskCacheStats {
            entry_count: single + self.packs().locations.len() as u64,
            len_bytes: files.iter().map(|(_, len, _)| len).sum(),
        }
    }

    /// Deletes all entries.
    ///
    /// # Errors
    /// When the directory cannot be deleted.
    pub fn clear(&self) -> io::Result<()> {
        *self.buffer() = WriteBuffer::default();
        match std::fs::remove_dir_all(&self.0.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    /// The directory of the cache.
    pub fn directory(&self) -> &Path {
        &self.0.directory
    }

    fn buffer(&self) -> MutexGuard<'_, WriteBuffer> {
        self.0.buffer.lock()
    }

    /// The index of the packs, which is rebuilt if the directory has changed.
    fn packs(&self) -> MutexGuard<'_, Packs> {
        let mut packs = self.0.packs.lock();
        let changed =
            std::fs::metadata(&self.0.directory).and_then(|directory| directory.modified()).ok();
        if changed != packs.listed {
            *packs = Packs { listed: changed, ..Packs::default() };
            let paths = std::fs::read_dir(&self.0.directory).into_iter().flatten().flatten();
            let (mut files, singles): (Vec<_>, Vec<_>) =
                paths.map(|entry| entry.path()).partition(|path| is_pack(path));
            packs.singles.extend(singles);
            // The names sort by creation time, so newer entries override older ones.
            files.sort();
            for path in files {
                let _ = packs.add(path);
            }
        }
        packs
    }

    /// The small single entries, if they are many. A job that adds a few in each run would otherwise
    /// have ever more files to list and open.
    fn read_small_singles(&self) -> HashMap<u128, Vec<u8>> {
        let mut paths = Vec::from_iter(self.packs().singles.iter().cloned());
        paths.retain(|path| {
            path.symlink_metadata()
                .is_ok_and(|it| it.is_file() && it.len() <= SINGLE_LEN_SMALL_BYTES)
        });
        if paths.len() < SINGLES_MAX {
            return HashMap::new();
        }
        let read = |path: &PathBuf| {
            let hash = u128::from_str_radix(path.file_name()?.to_str()?, 16).ok()?;
            Some((hash, std::fs::read(path).ok()?))
        };
        paths
            .iter()
            .filter_map(read)
            .take(BUFFER_LEN_MAX_BYTES / SINGLE_LEN_SMALL_BYTES as usize)
            .collect()
    }

    fn write_pack(&self, mut entries: Vec<(u128, Vec<u8>)>) -> io::Result<()> {
        let fresh: Vec<u128> = entries.iter().map(|(hash, _)| *hash).collect();
        let old = self.take_small_packs(&fresh, &mut entries);
        let (mut offset, mut index) = (0_u64, Vec::new());
        for (hash, bytes) in &entries {
            index.extend_from_slice(&hash.to_le_bytes());
            index.extend_from_slice(&offset.to_le_bytes());
            index.extend_from_slice(&(bytes.len() as u64).to_le_bytes());
            offset += bytes.len() as u64;
        }
        index.extend_from_slice(&(entries.len() as u64).to_le_bytes());
        index.extend_from_slice(PACK_MAGIC);
        let mut parts: Vec<Vec<u8>> = entries.into_iter().map(|(_, bytes)| bytes).collect();
        parts.push(index);
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let name = format!("{PACK_PREFIX}{:024x}-{:x}", now.as_nanos(), std::process::id());
        self.write(&self.0.directory.join(name), &parts)?;
        // Deletes the single entries that the pack supersedes, and the packs that it has merged.
        let single = fresh.into_iter().map(|hash| self.entry_path(hash));
        for path in single.chain(old) {
            let _ = std::fs::remove_file(path);
        }
        Ok(())
    }

    /// If there are many small packs, appends their entries to `entries` and returns their paths.
    fn take_small_packs(&self, fresh: &[u128], entries: &mut Vec<(u128, Vec<u8>)>) -> Vec<PathBuf> {
        let mut packs = self.packs();
        if packs.small.len() < PACKS_MAX {
            return Vec::new();
        }
        let is_old = |hash: &u128| !fresh.contains(hash) && !self.entry_path(*hash).exists();
        let small =
            packs.locations.iter().filter(|(_, location)| packs.small.contains(&location.pack));
        let hashes: Vec<u128> = small.map(|(hash, _)| *hash).filter(is_old).collect();
        entries.extend(hashes.into_iter().filter_map(|hash| Some((hash, packs.read(hash)?))));
        packs.small.iter().cloned().collect()
    }

    /// Writes a file atomically.
    fn write(&self, path: &Path, parts: &[Vec<u8>]) -> io::Result<()> {
        ensure_private_directory(&self.0.directory)?;
        let mut staged = tempfile::NamedTempFile::new_in(&self.0.directory)?;
        for part in parts {
            staged.write_all(part)?;
        }
        staged.persist(path)?;
        // The modification time of the directory may not reflect this change.
        self.0.packs.lock().listed = None;
        if self.0.write_count.fetch_add(1, Ordering::Relaxed).is_multiple_of(WRITES_PER_SIZE_CHECK)
        {
            self.evict_oldest();
        }
        Ok(())
    }

    /// Deletes the oldest files until the cache is within its size limit.
    fn evict_oldest(&self) {
        let mut files = self.files();
        let mut total: u64 = files.iter().map(|(_, len, _)| len).sum();
        files.sort_by_key(|(_, _, modified)| *modified);
        for (path, len, _) in files {
            if total <= self.0.len_max_bytes {
                return;
            }
            if std::fs::remove_file(path).is_ok() {
                total -= len;
            }
        }
    }

    fn files(&self) -> Vec<(PathBuf, u64, SystemTime)> {
        let Ok(listing) = std::fs::read_dir(&self.0.directory) else { return Vec::new() };
        listing
            .filter_map(|entry| {
                let entry = entry.ok()?;
                let metadata = entry.metadata().ok()?;
                Some((entry.path(), metadata.len(), metadata.modified().ok()?))
            })
            .collect()
    }

    fn entry_path(&self, hash: u128) -> PathBuf {
        self.0.directory.join(format!("{hash:032x}"))
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        // Statements flush their entries, unless they are canceled.
        let buffer = std::mem::take(self.buffer.get_mut());
        if !buffer.entries.is_empty() {
            let cache = DiskCache::new(self.directory.clone(), self.len_max_bytes);
            *cache.buffer() = buffer;
            cache.flush();
        }
    }
}

impl Packs {
    /// Reads the index of a pack.
    fn add(&mut self, path: PathBuf) -> io::Result<()> {
        let bad = || io::Error::other("invalid pack file");
        let mut file = File::open(&path)?;
        let len = file.metadata()?.len();
        let mut tail = [0; 16];
        file.seek(SeekFrom::Start(len.checked_sub(16).ok_or_else(bad)?))?;
        file.read_exact(&mut tail)?;
        let (count, magic) = tail.split_at(8);
        let count = u64::from_le_bytes(count.try_into().map_err(|_| bad())?);
        let index_len = count.checked_mul(INDEX_LEN_BYTES).filter(|index| index + 16 <= len);
        let (true, Some(index_len)) = (magic == PACK_MAGIC, index_len) else { return Err(bad()) };
        file.seek(SeekFrom::Start(len - 16 - index_len))?;
        let mut index = vec![0; usize::try_from(index_len).map_err(|_| bad())?];
        file.read_exact(&mut index)?;
        for line in index.as_chunks::<{ INDEX_LEN_BYTES as usize }>().0 {
            let number =
                |at: usize| line[at..at + 8].try_into().map(u64::from_le_bytes).unwrap_or_default();
            let hash = line[..16].try_into().map(u128::from_le_bytes).unwrap_or_default();
            let location =
                EntryLocation { pack: path.clone(), offset: number(16), len_bytes: number(24) };
            if location.offset.checked_add(location.len_bytes).is_some_and(|end| end <= len) {
                self.locations.insert(hash, location);
            }
        }
        if len < PACK_LEN_SMALL_BYTES {
            self.small.insert(path);
        }
        Ok(())
    }

    fn read(&mut self, hash: u128) -> Option<Vec<u8>> {
        let EntryLocation { pack, offset, len_bytes } = self.locations.get(&hash)?.clone();
        if !self.open.iter().any(|(path, _)| *path == pack) {
            self.open.truncate(OPEN_PACKS_MAX - 1);
            self.open.insert(0, (pack.clone(), File::open(&pack).ok()?));
        }
        let (_, file) = self.open.iter_mut().find(|(path, _)| *path == pack)?;
        file.seek(SeekFrom::Start(offset)).ok()?;
        let mut bytes = vec![0; usize::try_from(len_bytes).ok()?];
        file.read_exact(&mut bytes).ok()?;
        Some(bytes)
    }
}

fn is_pack(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.to_string_lossy().starts_with(PACK_PREFIX))
}

/// The 128-bit hash of a key.
pub fn hash(key: &str) -> u128 {
    let half = |seed: u64| {
        let mut hasher = DefaultHasher::new();
        (seed, key).hash(&mut hasher);
        u128::from(hasher.finish())
    };
    half(0) << 64 | half(1)
}

fn entry(key: &str, body: &[u8]) -> Vec<u8> {
    [entry_header(key, body).as_bytes(), b"\n", key.as_bytes(), body].concat()
}

/// The body of an entry, if the entry is intact and has this key.
fn body(key: &str, mut bytes: Vec<u8>) -> Option<Vec<u8>> {
    let line_end = bytes.iter().position(|byte| *byte == b'\n')?;
    let body_start = line_end + 1 + key.len();
    let (line, rest) = (&bytes[..line_end], bytes.get(line_end + 1..)?);
    let is_intact = line == entry_header(key, rest.strip_prefix(key.as_bytes())?).as_bytes();
    bytes.drain(..body_start);
    is_intact.then_some(bytes)
}

/// The first line of an entry.
fn entry_header(key: &str, body: &[u8]) -> String {
    let mut crc = flate2::Crc::new();
    crc.update(key.as_bytes());
    crc.update(body);
    format!("swath {} {:08x} {}", env!("CARGO_PKG_VERSION"), crc.sum(), key.len())
}

/// Creates a directory that only its owner can read, because entries reveal the contents of files.
fn ensure_private_directory(directory: &Path) -> io::Result<()> {
    if directory.is_dir() {
        return Ok(());
    }
    create_private_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn insert_all(cache: &DiskCache, keys: &[String], body: &[u8]) {
        for key in keys {
            cache.insert(key, body.to_vec());
        }
        cache.flush();
    }

    fn keys(range: std::ops::Range<usize>) -> Vec<String> {
        range.map(|idx| format!("key\n{idx}")).collect()
    }

    #[test]
    fn a_damaged_entry_is_a_miss() {
        // A single entry in its own file, and several in a pack.
        for count in [1, PACK_ENTRIES_MIN] {
            let dir = tempfile::tempdir().expect("dir");
            let open = || DiskCache::new(dir.path().join("s"), 100_000);
            insert_all(&open(), &keys(0..count), b"body");
            assert_eq!(open().load("key\n0").as_deref(), Some(b"body".as_slice()));
            assert_eq!(open().load("key\nother"), None);
            assert_eq!(open().stats().entry_count, count as u64);
            assert_eq!(open().files().len(), 1);
            let (file, ..) = open().files().remove(0);
            let bytes = std::fs::read(&file).expect("there");
            for idx in 0..bytes.len() {
                let mut damaged = bytes.clone();
                damaged[idx] ^= 1;
                let found = |bytes: &[u8]| {
                    std::fs::write(&file, bytes).expect("written");
                    let cache = open();
                    let found: Vec<_> = keys(0..count).iter().map(|key| cache.load(key)).collect();
                    found
                };
                for found in [found(&damaged), found(&bytes[..idx])] {
                    // Some damage to a pack is harmless, such as a count that is too large by one.
                    assert!(found.contains(&None) || count > 1, "byte {idx}");
                    let is_intact =
                        |body: &Option<Vec<u8>>| body.as_deref().is_none_or(|body| body == b"body");
                    assert!(found.iter().all(is_intact), "byte {idx}");
                }
            }
        }
    }

    #[test]
    fn the_newest_entry_wins_in_files_and_packs() {
        let dir = tempfile::tempdir().expect("dir");
        let open = || DiskCache::new(dir.path(), 100_000_000);
        let mut expected = HashMap::new();
        for round in 0..3 * PACKS_MAX {
            // Alternates between single files and packs, until the small packs are merged.
            let count = if round % 3 == 0 { 2 } else { PACK_ENTRIES_MIN };
            let body = round.to_string().into_bytes();
            let some = keys(round % 5..round % 5 + count);
            insert_all(&open(), &some, &body);
            expected.extend(some.into_iter().map(|key| (key, body.clone())));
            let cache = open();
            for (key, body) in &expected {
                assert_eq!(cache.load(key).as_ref(), Some(body), "round {round}, {key:?}");
            }
        }
        assert!(open().files().len() <= PACKS_MAX + PACK_ENTRIES_MIN + 5);
    }

    #[test]
    fn entries_that_arrive_one_by_one_move_into_packs() {
        let dir = tempfile::tempdir().expect("dir");
        let (cache, all) = (DiskCache::new(dir.path(), 1 << 20), keys(0..3 * SINGLES_MAX));
        for body in [b"old", b"new"] {
            all.chunks(1).for_each(|key| insert_all(&cache, key, body));
            assert!(all.iter().all(|key| cache.load(key) == Some(body.to_vec())));
            assert!(cache.files().len() < 2 * SINGLES_MAX);
        }
    }

    #[test]
    fn the_oldest_entries_are_evicted() {
        let dir = tempfile::tempdir().expect("dir");
        let cache = DiskCache::new(dir.path(), 500);
        for idx in 0..=WRITES_PER_SIZE_CHECK as usize {
            insert_all(&cache, &keys(idx..idx + 1), &[0; 50]);
        }
        assert!(cache.stats().len_bytes <= 500, "{:?}", cache.stats());
        assert!(cache.stats().entry_count > 0);
        cache.clear().expect("cleared");
        assert_eq!(cache.stats().entry_count, 0);
    }
}
