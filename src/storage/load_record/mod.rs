//! The load record: which files COPY INTO has loaded into a target, which columns they had, and how
//! their values were written.
//!
//! It is a set of parts. Each part is a prefix and the URL-safe Base64 form of some entries, so
//! that it can be stored as a name: that of an empty file in a journal, or of a transaction in a
//! Delta log.
//!
//! The hashes and their encoding are a stored format, which `docs/internals/load-record.md`
//! describes.

mod document;
mod report;
mod source_columns;

use std::collections::HashSet;
use std::fmt::Display;
use std::hash::Hash;
use std::sync::{Arc, OnceLock};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::{Buf, BufMut};
use swath_common::error::{Error, ErrorCode, Result};
use twox_hash::XxHash64;

use self::document::Chunks;
pub use self::document::Document;
pub use self::report::{Report, ReportedFile};
pub use self::source_columns::{SourceColumn, SourceColumns, ValueUses};

/// The prefix of each version of [`FileEntry`], and its length. Each is the start of the next.
const VERSION_2: (&str, usize) = ("2~", 60);
const VERSION_3: (&str, usize) = ("3~", 89);
const VERSION_4: (&str, usize) = ("4~", FileEntry::LEN_BYTES);
const COLUMNS_PREFIX: &str = "2c~";
const TRACES_PREFIX: &str = "2t~";
const BACKFILLS_PREFIX: &str = "5b~";
const SOURCES_PREFIX: &str = "5c~";
const REPORTS_PREFIX: &str = "5r~";

/// The hash from which all fields of an entry are derived. Shorter fields keep its low bits.
pub fn hash(bytes: impl AsRef<[u8]>) -> u64 {
    XxHash64::oneshot(0, bytes.as_ref())
}

/// The [`FileEntry::stamp`] of a file. `version` is its modification time, ETag or checksum.
pub fn hash_stamp(len: u64, version: impl Display) -> u64 {
    hash(format!("{len} {version}"))
}

#[cfg(feature = "delta")]
pub(crate) fn is_version_1(part: &str) -> bool {
    !part.contains('~')
}

/// One version of a loaded file, or of a sheet of it. Most fields are hashes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct FileEntry {
    /// Its absolute path or its URL.
    pub address: u64,
    /// Its path relative to the target, which stays the same when both are moved.
    pub relative: u64,
    /// Its size, and its time, ETag or checksum.
    pub stamp: u64,
    /// Its decompressed bytes, its partition keys and the name of its sheet.
    pub content: u64,
    /// The key by which a file that swath writes to replace it refers to it.
    pub origin: u64,
    /// Its path below the directory of the source, without the extensions of formats.
    pub place: u32,
    /// That directory, relative to the target.
    pub source: u32,
    /// The options `sheet` and `range` as they were written.
    pub sheet_options: u32,
    /// The parent of the directory of the source.
    pub source_parent: u16,
    /// Its own directory, relative to the target.
    pub directory: u16,
    /// The name of the sheet that was read.
    pub sheet: u16,
    pub range: u16,
    /// The same for all versions and paths of a file.
    pub lineage: u64,
    /// The `filename` under which its rows were loaded; 0 if that is not known.
    pub name: u64,
    /// The number of the load that added the entry; 0 in version 2, which ends with `range`.
    pub generation: u32,
    /// The inode and the status change time of a local file, which show any change of it.
    pub state: u32,
    /// The modification time and the inode of a local file or its archive, which a move keeps.
    pub time: u16,
    pub inode: u16,
    /// Whether the load stored `filename` in a column.
    pub has_named_rows: bool,
    /// Its `key=value` directory, relative to the target; 0 if it has none, and before version 4.
    pub partition: u32,
    /// How many loaded files were gone from that directory at its load, counted from 1 to 255 and
    /// then from 1 again. 0 if none were, or if it did not take their place.
    pub gone_count: u8,
}

impl FileEntry {
    pub fn traces(&self) -> [Trace; 2] {
        [self.address, self.origin].map(Trace)
    }

    /// Identifies its source among those of a table: the directory, and the sheet and the range.
    pub fn source_id(&self) -> u32 {
        self.source ^ self.sheet_options
    }

    /// The lineage of a file without an earlier version.
    pub fn new_lineage(&self) -> u64 {
        let seed = (u64::from(self.sheet) << 16) | u64::from(self.range);
        XxHash64::oneshot(seed, &self.relative.to_le_bytes())
    }

    pub fn has_same_path(&self, other: &FileEntry) -> bool {
        self.address == other.address || self.relative == other.relative
    }

    pub fn has_same_sheet(&self, other: &FileEntry) -> bool {
        self.sheet == other.sheet || self.sheet_options == other.sheet_options
    }

    pub fn has_same_rows(&self, other: &FileEntry) -> bool {
        (self.content, self.range) == (other.content, other.range)
    }

    /// Whether the sources are two directories side by side, such as those of two days. Equal names
    /// in those do not suggest the same file.
    pub fn has_sibling_source(&self, other: &FileEntry) -> bool {
        self.source != other.source && self.source_parent == other.source_parent
    }
}

/// A file in version 1 of the record, which has no fingerprint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct AddressEntry {
    pub address: u64,
    second_address_hash: u64,
    pub stamp: u64,
}

/// How a load found the values of a column of its source to be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnEntry {
    /// The hash of its lower-case name.
    pub name: u32,
    pub flags: u32,
    pub currency: u32,
}

/// The `address` or `origin` of a file from which another statement than a load may have added rows.
/// A lookup of a load also has one of its `content`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Trace(pub u64);

impl Trace {
    /// The table had rows before it inherited its first entry, which may be from any file.
    pub const ANY_FILE: Trace = Trace(0);
    /// A later load has superseded [`Trace::ANY_FILE`].
    pub const SETTLED: Trace = Trace(1);
}

/// The time, in nanoseconds since 1970, of a load that found rows of unknown origin in its table.
/// They may be from any file that is older.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Backfill(pub u64);

/// A kind of entry, with a fixed length.
trait Entry: Sized {
    const LEN_BYTES: usize;

    fn write(&self, bytes: &mut Vec<u8>);

    fn read(bytes: &[u8]) -> Self;
}

impl Entry for FileEntry {
    const LEN_BYTES: usize = 94;

    fn write(&self, bytes: &mut Vec<u8>) {
        for word in [self.address, self.relative, self.stamp, self.content, self.origin] {
            bytes.put_u64_le(word);
        }
        for word in [self.place, self.source, self.sheet_options] {
            bytes.put_u32_le(word);
        }
        for word in [self.source_parent, self.directory, self.sheet, self.range] {
            bytes.put_u16_le(word);
        }
        bytes.put_u64_le(self.lineage);
        bytes.put_u64_le(self.name);
        bytes.put_u32_le(self.state);
        bytes.put_u16_le(self.time);
        bytes.put_u16_le(self.inode);
        bytes.put_u32_le(self.generation);
        bytes.put_u8(self.has_named_rows.into());
        bytes.put_u32_le(self.partition);
        bytes.put_u8(self.gone_count);
    }

    fn read(mut bytes: &[u8]) -> Self {
        let start = FileEntry {
            address: bytes.get_u64_le(),
            relative: bytes.get_u64_le(),
            stamp: bytes.get_u64_le(),
            content: bytes.get_u64_le(),
            origin: bytes.get_u64_le(),
            place: bytes.get_u32_le(),
            source: bytes.get_u32_le(),
            sheet_options: bytes.get_u32_le(),
            source_parent: bytes.get_u16_le(),
            directory: bytes.get_u16_le(),
            sheet: bytes.get_u16_le(),
            range: bytes.get_u16_le(),
            ..FileEntry::default()
        };
        if bytes.is_empty() {
            return FileEntry { lineage: start.new_lineage(), ..start };
        }
        let start = FileEntry {
            lineage: bytes.get_u64_le(),
            name: bytes.get_u64_le(),
            state: bytes.get_u32_le(),
            time: bytes.get_u16_le(),
            inode: bytes.get_u16_le(),
            generation: bytes.get_u32_le(),
            has_named_rows: bytes.get_u8() != 0,
            ..start
        };
        if bytes.is_empty() {
            return start;
        }
        FileEntry { partition: bytes.get_u32_le(), gone_count: bytes.get_u8(), ..start }
    }
}

impl Entry for AddressEntry {
    const LEN_BYTES: usize = 24;

    fn write(&self, bytes: &mut Vec<u8>) {
        for word in [self.address, self.second_address_hash, self.stamp] {
            bytes.put_u64_le(word);
        }
    }

    fn read(mut bytes: &[u8]) -> Self {
        let [address, second_address_hash, stamp] = [(); 3].map(|()| bytes.get_u64_le());
        AddressEntry { address, second_address_hash, stamp }
    }
}

impl Entry for ColumnEntry {
    const LEN_BYTES: usize = 12;

    fn write(&self, bytes: &mut Vec<u8>) {
        for word in [self.name, self.flags, self.currency] {
            bytes.put_u32_le(word);
        }
    }

    fn read(mut bytes: &[u8]) -> Self {
        let [name, flags, currency] = [(); 3].map(|()| bytes.get_u32_le());
        ColumnEntry { name, flags, currency }
    }
}

impl Entry for Trace {
    const LEN_BYTES: usize = 8;

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.put_u64_le(self.0);
    }

    fn read(mut bytes: &[u8]) -> Self {
        Trace(bytes.get_u64_le())
    }
}

impl Entry for Backfill {
    const LEN_BYTES: usize = 8;

    fn write(&self, bytes: &mut Vec<u8>) {
        bytes.put_u64_le(self.0);
    }

    fn read(mut bytes: &[u8]) -> Self {
        Backfill(bytes.get_u64_le())
    }
}

fn retain_new<E: Clone + Eq + Hash>(entries: &mut Vec<E>, known: &[E]) {
    let mut seen: HashSet<E> = known.iter().cloned().collect();
    entries.retain(|entry| seen.insert(entry.clone()));
}

fn encode<E: Entry>(prefix: &str, entries: &[E], len_max_bytes: usize) -> Vec<String> {
    let part = |entries: &[E]| {
        let mut bytes = Vec::new();
        entries.iter().for_each(|entry| entry.write(&mut bytes));
        format!("{prefix}{}", URL_SAFE_NO_PAD.encode(bytes))
    };
    entries.chunks(len_max_bytes / E::LEN_BYTES).map(part).collect()
}

fn decode<E: Entry>(text: &str, entries: &mut Vec<E>) -> Option<()> {
    decode_with_len(text, E::LEN_BYTES, entries)
}

fn decode_with_len<E: Entry>(text: &str, len_bytes: usize, entries: &mut Vec<E>) -> Option<()> {
    let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
    entries.extend(bytes.chunks_exact(len_bytes).map(E::read));
    bytes.len().is_multiple_of(len_bytes).then_some(())
}

/// The entries of some parts.
#[derive(Debug, Clone, Default)]
pub struct LoadRecord {
    pub files: Vec<FileEntry>,
    pub addresses: Vec<AddressEntry>,
    pub columns: Vec<ColumnEntry>,
    pub traces: Vec<Trace>,
    pub backfills: Vec<Backfill>,
    /// Each is a [`SourceColumns`].
    pub sources: Vec<Document>,
    /// Each is a [`Report`].
    pub reports: Vec<Document>,
}

impl LoadRecord {
    /// # Errors
    /// When a part is malformed. Ignoring it would load its files again.
    pub fn decode<'a>(parts: impl IntoIterator<Item = &'a String>) -> Result<Self> {
        let mut record = LoadRecord::default();
        let mut sources = Chunks::default();
        let mut reports = Chunks::default();
        for part in parts {
            let mut versions = [VERSION_2, VERSION_3, VERSION_4].into_iter();
            let files = versions.find_map(|(prefix, len)| Some((part.strip_prefix(prefix)?, len)));
            let decoded = if let Some((text, len_bytes)) = files {
                decode_with_len(text, len_bytes, &mut record.files)
            } else if let Some(text) = part.strip_prefix(COLUMNS_PREFIX) {
                decode(text, &mut record.columns)
            } else if let Some(text) = part.strip_prefix(TRACES_PREFIX) {
                decode(text, &mut record.traces)
            } else if let Some(text) = part.strip_prefix(BACKFILLS_PREFIX) {
                decode(text, &mut record.backfills)
            } else if let Some(text) = part.strip_prefix(SOURCES_PREFIX) {
                sources.add(text)
            } else if let Some(text) = part.strip_prefix(REPORTS_PREFIX) {
                reports.add(text)
            } else {
                decode(part, &mut record.addresses)
            };
            decoded.ok_or_else(|| {
                Error::data(format!("the record of loaded files has an invalid entry: {part:.64}"))
                    .with_code(ErrorCode::BadFileFormat)
            })?;
        }
        Ok(LoadRecord { sources: sources.join(), reports: reports.join(), ..record })
    }

    pub fn extend(&mut self, other: &LoadRecord) {
        self.files.extend(&other.files);
        self.addresses.extend(&other.addresses);
        self.columns.extend(&other.columns);
        self.traces.extend(&other.traces);
        self.backfills.extend(&other.backfills);
        self.sources.extend_from_slice(&other.sources);
        self.reports.extend_from_slice(&other.reports);
    }

    /// Removes repeated entries, and those that `known` has.
    pub fn remove_known(&mut self, known: &LoadRecord) {
        retain_new(&mut self.files, &known.files);
        retain_new(&mut self.addresses, &known.addresses);
        retain_new(&mut self.columns, &known.columns);
        retain_new(&mut self.traces, &known.traces);
        retain_new(&mut self.backfills, &known.backfills);
        retain_new(&mut self.sources, &known.sources);
        retain_new(&mut self.reports, &known.reports);
    }

    /// The traces of the files that count as loaded.
    pub fn file_traces(&self) -> impl Iterator<Item = Trace> {
        let old = self.addresses.iter().map(|file| Trace(file.address));
        self.files.iter().flat_map(FileEntry::traces).chain(old)
    }

    /// Whether any file counts as loaded.
    pub fn has_files(&self) -> bool {
        !self.files.is_empty() || !self.addresses.is_empty()
    }

    /// Whether rows of its table may come from files of which it has no trace.
    pub fn is_incomplete(&self) -> bool {
        !self.has_files()
            || self.traces.contains(&Trace::ANY_FILE) && !self.traces.contains(&Trace::SETTLED)
    }

    /// Parts with at most so many bytes before Base64.
    pub fn encode(&self, len_max_bytes: usize) -> Vec<String> {
        let mut parts = encode(VERSION_4.0, &self.files, len_max_bytes);
        // These hashes cannot be migrated without their files, so a copy of a record keeps them.
        parts.extend(encode("", &self.addresses, len_max_bytes));
        parts.extend(encode(COLUMNS_PREFIX, &self.columns, len_max_bytes));
        parts.extend(encode(TRACES_PREFIX, &self.traces, len_max_bytes));
        parts.extend(encode(BACKFILLS_PREFIX, &self.backfills, len_max_bytes));
        parts.extend(self.sources.iter().flat_map(|it| it.encode(SOURCES_PREFIX, len_max_bytes)));
        parts.extend(self.reports.iter().flat_map(|it| it.encode(REPORTS_PREFIX, len_max_bytes)));
        parts
    }

    /// The columns that each load has stored for its source.
    ///
    /// # Errors
    /// When they are damaged.
    pub fn source_columns(&self) -> Result<Vec<SourceColumns>> {
        self.sources.iter().map(SourceColumns::from_document).collect()
    }

    /// Whether both have columns of one source, of which the later would hide the earlier.
    fn has_other_columns_than(&self, other: &LoadRecord) -> Result<bool> {
        let others = other.source_columns()?;
        let conflicts = |one: &SourceColumns| {
            others.iter().any(|other| one.source == other.source && one.columns != other.columns)
        };
        Ok(self.source_columns()?.iter().any(conflicts))
    }

    /// The hashes by which a file of this record can be the same as one of another.
    fn identities(&self) -> impl Iterator<Item = u64> {
        let files = self.files.iter().flat_map(|file| [file.address, file.relative, file.content]);
        files.chain(self.addresses.iter().map(|file| file.address))
    }
}

/// What one commit does to the record.
#[derive(Debug, Default)]
pub struct Load {
    /// The parts of the record when the files were chosen. `None` if `added` replaces the record.
    pub base: Option<HashSet<String>>,
    pub added: LoadRecord,
    /// The report of a load, which counts its rows. It is set after they are staged.
    pub report: Arc<OnceLock<Document>>,
    /// Whether the entries come from the tables that a write has read. Its rows do not depend on
    /// `base`, so no other load conflicts with it.
    pub is_inherited: bool,
}

impl Load {
    /// All that it adds. It is complete only once the commit has begun.
    pub fn to_record(&self) -> LoadRecord {
        let mut record = self.added.clone();
        record.reports.extend(self.report.get().cloned());
        record
    }

    /// The parts to add to a record that now has the parts `latest`.
    ///
    /// # Errors
    /// A transient one if another writer has loaded one of the files in the meantime, or has made
    /// the first load, which may have chosen other column types.
    pub fn new_parts(&self, latest: &HashSet<String>, len_max_bytes: usize) -> Result<Vec<String>> {
        if let Some(base) = self.base.as_ref().filter(|_| !self.is_inherited) {
            let other = LoadRecord::decode(latest.difference(base))?;
            let meanwhile: HashSet<u64> = other.identities().collect();
            let was_overtaken = base.is_empty() && !latest.is_empty();
            if was_overtaken
                || self.added.has_other_columns_than(&other)?
                || self.added.identities().any(|hash| meanwhile.contains(&hash))
            {
                return Err(concurrent_load());
            }
        }
        let parts = self.to_record().encode(len_max_bytes).into_iter();
        Ok(parts.filter(|part| !latest.contains(part)).collect())
    }
}

/// Whether the records `one` and `other` only add to `base`, and not the same file.
pub fn are_independent([base, one, other]: &[HashSet<String>; 3]) -> bool {
    let added = |parts: &HashSet<String>| -> Option<HashSet<u64>> {
        let record = LoadRecord::decode(parts.difference(base)).ok()?;
        base.is_subset(parts).then(|| record.identities().collect())
    };
    added(one).zip(added(other)).is_some_and(|(one, other)| one.is_disjoint(&other))
}

pub fn concurrent_load() -> Error {
    Error::data("another writer loaded files into the table at the same time")
        .with_code(ErrorCode::SerializationFailure)
        .hint("nothing was written; run the statement again")
        .transient()
}
