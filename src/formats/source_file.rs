//! File access with change detection, for local files, remote objects, members of archives and
//! streams.
//!
//! Invariant: a file is read in the state it had when it was listed. If it has changed since, the
//! result is an error that names it, never a mix of old and new bytes or a wait for bytes that no
//! longer exist.

use std::fs::{File, Metadata};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use parquet::file::reader::{ChunkReader, Length};

use super::archive::{Entry, Member};
#[cfg(feature = "excel")]
use super::excel::sheet_cache::SheetCache;
use crate::common::error::{Error, Place, Result};
use crate::common::platform::files::{read_ahead, read_exact_at};
use crate::common::platform::identity::Inode;
use crate::storage::object_store::{Charge, Lease, Object, ObjectReader};
use crate::storage::sandbox::Sandbox;

/// A file that changed so shortly before could change again within the clock's granularity.
const SETTLED_NS: i128 = 2_000_000_000;
/// The same of an object without a tag: a store has a clock of its own.
const SETTLED_OBJECT_NS: i128 = 60_000_000_000;
/// The system's own clock of changes, which nobody can set back, ticks at least this often.
const CLOCK_NS: i128 = 50_000_000;
/// Files up to this length are read once and kept until their statement ends.
const SMALL_LEN_MAX_BYTES: u64 = 16 * 1024;
/// The same of objects: to ask for one again takes longer.
const SMALL_OBJECT_LEN_MAX_BYTES: u64 = 256 * 1024;
/// A read of the start of a longer object is rounded up to the sample of plain or of compressed
/// text, so that detection and inspection share a request.
const OBJECT_HEAD_LENS_BYTES: [u64; 2] = [64 * 1024 + 1, 260 * 1024];
/// A shorter read of an object is one of several close to one another.
const LITTLE_LEN_MAX_BYTES: usize = 4 * 1024;
/// What is asked for then.
const WINDOW_LEN_BYTES: u64 = 256 * 1024;
/// The buffer through which a temporary copy is written.
const SPOOL_BUFFER_BYTES: usize = 1024 * 1024;
/// All small files together are not longer than this.
const SMALL_BYTES_MAX: usize = 64 * 1024 * 1024;
/// A longer copy of a stream or of a member of an archive is written to a temporary file.
pub(super) const SPOOL_MEMORY_MAX_BYTES: u64 = 1 << 20;
/// The length of the magic bytes that identify a container format.
const SIGNATURE_LEN_BYTES: usize = 4;

/// The bytes of small files that are held now.
static SMALL_BYTES: AtomicUsize = AtomicUsize::new(0);

/// What tells one version of a file from another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct Identity {
    /// Length in bytes.
    pub len: u64,
    /// Modification time in nanoseconds since 1970.
    pub modified_ns: i128,
    /// Device and inode, 0 where the system has none; of an object the number of its state.
    pub inode: (u64, u64),
}

impl Identity {
    /// The identity of the file at a path, whose metadata has been read.
    pub fn of(path: &Path, metadata: &Metadata) -> Self {
        Identity::new(metadata, Inode::of_path(path, metadata))
    }

    fn new(metadata: &Metadata, inode: Inode) -> Self {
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

fn now_ns() -> i128 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |now| now.as_nanos() as i128)
}

/// One file in one location.
#[derive(Debug)]
pub struct SourceFile {
    /// The name that the user knows it by, as it appears in errors, notes and `filename`.
    pub name: String,
    /// Its identity at planning; of standard input only a placeholder.
    pub identity: Identity,
    bytes: Bytes,
    /// When anything about the file was changed last, even its times; 0 where the system does not
    /// say.
    changed_ns: i128,
    /// When its identity was read; 0 where it has none.
    listed_ns: i128,
    /// All bytes of a small file, once they were read.
    small: OnceLock<Small>,
    #[cfg(feature = "excel")]
    pub(super) sheet_cache: SheetCache,
}

#[derive(Debug)]
enum Bytes {
    Local(PathBuf, Sandbox),
    Object(Arc<Object>),
    Stream(Arc<StreamSource>),
    Private(Private),
    Member(Box<Member>),
}

/// Bytes that only this process has, so that they cannot change.
#[derive(Debug, Clone)]
enum Private {
    Memory(bytes::Bytes),
    Temporary(Arc<File>),
}

impl Private {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        match self {
            Private::Memory(bytes) => {
                let rest = usize::try_from(offset).ok().and_then(|start| bytes.get(start..));
                rest.unwrap_or_default().read_exact(buffer)
            }
            Private::Temporary(file) => read_exact_at(file, buffer, offset),
        }
    }
}

impl SourceFile {
    /// A file on a local disk.
    pub fn local(name: impl Into<String>, path: PathBuf, metadata: &Metadata) -> Self {
        SourceFile::within(Sandbox::default(), name, path, metadata)
    }

    /// A file on a local disk that is opened only where it lies in one of the roots.
    pub fn within(
        sandbox: Sandbox,
        name: impl Into<String>,
        path: PathBuf,
        metadata: &Metadata,
    ) -> Self {
        let inode = Inode::of_path(&path, metadata);
        SourceFile {
            name: name.into(),
            identity: Identity::new(metadata, inode),
            bytes: Bytes::Local(path, sandbox),
            changed_ns: inode.changed_ns,
            listed_ns: now_ns(),
            small: OnceLock::new(),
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
            bytes: Bytes::Object(Arc::new(object)),
            changed_ns: 0,
            listed_ns: now_ns(),
            small: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// Bytes that can be read only once, such as standard input.
    pub fn stream(name: impl Into<String>, stream: Arc<StreamSource>) -> Self {
        SourceFile {
            name: name.into(),
            identity: Identity::default(),
            bytes: Bytes::Stream(stream),
            changed_ns: 0,
            listed_ns: 0,
            small: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// A file in memory. It can be read at any offset, but has no address and is never cached.
    pub fn from_bytes(name: String, bytes: bytes::Bytes) -> Arc<Self> {
        SourceFile::private(name, bytes.len() as u64, Private::Memory(bytes))
    }

    /// Copies all bytes of a reader into memory or, if they are many, into a temporary file.
    ///
    /// # Errors
    /// When the reader fails or the temporary file cannot be written.
    pub(super) fn spool(name: &str, mut reader: impl Read) -> Result<Arc<Self>> {
        let fail = |error: io::Error| Error::io("create a temporary copy", name, &error);
        let mut head = Vec::new();
        reader.by_ref().take(SPOOL_MEMORY_MAX_BYTES + 1).read_to_end(&mut head).map_err(fail)?;
        if head.len() as u64 <= SPOOL_MEMORY_MAX_BYTES {
            head.shrink_to_fit();
            return Ok(SourceFile::from_bytes(name.to_string(), head.into()));
        }
        let file = tempfile::tempfile().map_err(fail)?;
        let mut writer = io::BufWriter::with_capacity(SPOOL_BUFFER_BYTES, file);
        let len = io::copy(&mut head.as_slice().chain(reader), &mut writer).map_err(fail)?;
        let file = writer.into_inner().map_err(|error| fail(error.into_error()))?;
        Ok(SourceFile::private(name.to_string(), len, Private::Temporary(Arc::new(file))))
    }

    fn private(name: String, len: u64, bytes: Private) -> Arc<Self> {
        Arc::new(SourceFile {
            name,
            identity: Identity { len, ..Identity::default() },
            bytes: Bytes::Private(bytes),
            changed_ns: 0,
            listed_ns: 0,
            small: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        })
    }

    /// A member of a ZIP archive. Its identity changes whenever that of the archive does.
    pub(crate) fn member(archive: Arc<SourceFile>, name: String, entry: Entry) -> Self {
        let mut hasher = DefaultHasher::new();
        (archive.identity, entry).hash(&mut hasher);
        let inode = (hasher.finish(), u64::from(entry.crc32));
        SourceFile {
            name,
            identity: Identity { len: entry.len, inode, ..archive.identity },
            changed_ns: archive.changed_ns,
            listed_ns: archive.listed_ns,
            bytes: Bytes::Member(Box::new(Member::new(archive, entry))),
            small: OnceLock::new(),
            #[cfg(feature = "excel")]
            sheet_cache: SheetCache::default(),
        }
    }

    /// Its position in an archive, if it is a member of one.
    pub(crate) fn archive_entry(&self) -> Option<Entry> {
        match &self.bytes {
            Bytes::Member(member) => Some(member.entry),
            _ => None,
        }
    }

    /// The entries that lead from [`SourceFile::outermost`] to this file, outermost first.
    #[cfg(feature = "cluster")]
    pub(crate) fn archive_entries(&self) -> Vec<Entry> {
        let Bytes::Member(member) = &self.bytes else { return Vec::new() };
        let mut entries = member.archive.archive_entries();
        entries.push(member.entry);
        entries
    }

    /// The file or object in which its bytes are stored: the outermost archive, or else itself.
    pub(crate) fn outermost(&self) -> &SourceFile {
        match &self.bytes {
            Bytes::Member(member) => member.archive.outermost(),
            _ => self,
        }
    }

    /// This file, if its first bytes pass a test. A stream is copied, so that it becomes seekable.
    ///
    /// # Errors
    /// When the stream cannot be copied. Other errors are left to the reader of the file.
    pub(crate) fn seekable_if(
        self: &Arc<Self>,
        test: fn(&[u8]) -> bool,
    ) -> Result<Option<Arc<Self>>> {
        let passes =
            |file: &Arc<Self>| file.head(SIGNATURE_LEN_BYTES).is_ok_and(|head| test(&head));
        let Bytes::Stream(stream) = &self.bytes else {
            return Ok(passes(self).then(|| Arc::clone(self)));
        };
        if stream.copy.get().is_none() && passes(self) {
            let _ = stream.copy.set(SourceFile::spool(&self.name, self.read_all()?)?);
        }
        Ok(stream.copy.get().filter(|copy| passes(copy)).cloned())
    }

    /// Copies a stream that has not been read yet, so that it can be read more than once.
    ///
    /// # Errors
    /// When the stream cannot be copied.
    pub(crate) fn make_repeatable(self: &Arc<Self>) -> Result<()> {
        if self.is_stream() {
            self.seekable_if(|_| true)?;
        }
        Ok(())
    }

    /// Whether the bytes can be read only once, from the front.
    pub fn is_stream(&self) -> bool {
        matches!(self.bytes, Bytes::Stream(_))
    }

    /// The path on the local disk, if it lies there.
    pub fn path(&self) -> Option<&Path> {
        match &self.bytes {
            Bytes::Local(path, _) => Some(path),
            _ => None,
        }
    }

    /// The object, if it is one.
    pub fn as_object(&self) -> Option<&Arc<Object>> {
        match &self.bytes {
            Bytes::Object(object) => Some(object),
            _ => None,
        }
    }

    /// What any process finds the file by: an absolute path, or a URL; None for a stream, for a
    /// member of an archive, for an address that may be secret, and for an object whose versions
    /// cannot be distinguished.
    pub fn address(&self) -> Option<String> {
        match &self.bytes {
            Bytes::Local(path, _) => Some(std::path::absolute(path).ok()?.to_str()?.to_string()),
            Bytes::Object(object) => {
                Some(object.url.clone()).filter(|url| object.has_validator() && *url == object.name)
            }
            Bytes::Stream(_) | Bytes::Private(_) | Bytes::Member(_) => None,
        }
    }

    /// Names this state of a file, for what is kept of it; None for a stream.
    pub fn state_key(&self) -> Option<String> {
        let Identity { len, modified_ns, inode: (device, inode) } = self.identity;
        let address = self.outermost().address().filter(|_| self.has_state())?;
        let changed_ns = self.changed_ns;
        Some(format!("{address}\n{len} {modified_ns} {changed_ns} {device} {inode}"))
    }

    /// Whether something may be kept of this state of it: whether it has a [`SourceFile::state_key`].
    pub fn has_state(&self) -> bool {
        match &self.bytes {
            Bytes::Local(path, _) => path.to_str().is_some(),
            Bytes::Object(object) => object.has_state() && self.address().is_some(),
            Bytes::Member(member) => member.archive.has_state(),
            Bytes::Stream(_) | Bytes::Private(_) => false,
        }
    }

    /// Its identity, and when anything about it was changed last: a copy may have the times of another file.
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
            && self.listed_ns - self.changed_ns > CLOCK_NS
    }

    /// Whether the file was listed within a clock tick of its last change, so that a second change
    /// could leave its state as it is.
    pub fn has_just_changed(&self) -> bool {
        self.outermost().as_object().is_none()
            && (self.listed_ns - self.changed_ns).abs() <= CLOCK_NS
    }

    /// Opens a file and checks that it is still the one that was listed; of an object each read
    /// does.
    ///
    /// # Errors
    /// When it is gone, cannot be opened, or changed.
    pub fn open(self: &Arc<Self>) -> Result<OpenFile> {
        let open = self.open_unchecked()?;
        open.verify()?;
        Ok(open)
    }

    /// Opens a file that is looked at later.
    fn open_unchecked(self: &Arc<Self>) -> Result<OpenFile> {
        let bytes = match &self.bytes {
            Bytes::Local(path, sandbox) => OpenBytes::Local(
                sandbox.open(path).map_err(|error| Error::io("open file", &self.name, &error))?,
            ),
            Bytes::Object(object) => OpenBytes::Object(Arc::clone(object), Mutex::default()),
            Bytes::Private(bytes) => OpenBytes::Private(bytes.clone()),
            Bytes::Member(member) => return member.decompressed(&self.name)?.open(),
            Bytes::Stream(_) => {
                let message =
                    format!("{} is a stream and can only be read sequentially", self.name);
                return Err(Error::data(message).hint("save it to a file first"));
            }
        };
        Ok(OpenFile { bytes, source: Arc::clone(self) })
    }

    /// The first bytes, at most `len_max` of them; a stream keeps them for its reader.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn head(self: &Arc<Self>, len_max: usize) -> Result<Vec<u8>> {
        match &self.bytes {
            Bytes::Stream(stream) => match stream.copy.get() {
                Some(copy) => copy.head(len_max),
                None => stream.head(len_max).map_err(|error| Error::io("read", &self.name, &error)),
            },
            Bytes::Member(member) => {
                let (len, mut head) = (len_max as u64, Vec::new());
                let read = member.read_from(&self.name, 0, len)?.take(len).read_to_end(&mut head);
                read.map_err(|error| Error::io("read", &self.name, &error))?;
                Ok(head)
            }
            Bytes::Local(..) | Bytes::Object(_) | Bytes::Private(_) => {
                let len = len_max.min(usize::try_from(self.identity.len).unwrap_or(len_max));
                let mut head = vec![0; len];
                self.read_at(&mut head, 0)?;
                Ok(head)
            }
        }
    }

    /// Fills `buffer` from `offset` on. An object keeps these bytes as a sample.
    ///
    /// # Errors
    /// When the file cannot be opened, or ends before.
    pub fn read_at(self: &Arc<Self>, buffer: &mut [u8], offset: u64) -> Result<()> {
        let part = self
            .small()?
            .and_then(|small| small.get(usize::try_from(offset).ok()?..)?.get(..buffer.len()));
        match part {
            Some(part) => buffer.copy_from_slice(part),
            None => {
                let end = offset.saturating_add(buffer.len() as u64);
                let head_len = OBJECT_HEAD_LENS_BYTES.into_iter().find(|len| end <= *len);
                let _lease = self.prefetch_sample(offset..head_len.unwrap_or(end));
                self.open()?.read_exact_at(buffer, offset)?;
            }
        }
        Ok(())
    }

    /// Starts to fetch a range of an object that inspection will read, and keeps it for the scan.
    pub(crate) fn prefetch_sample(&self, range: Range<u64>) -> Option<Lease> {
        let object = self.as_object().filter(|_| self.small.get().is_none())?;
        Some(object.prefetch_sample(range))
    }

    /// Reads from the start, probably `likely_len` bytes. An object keeps them for the scan.
    ///
    /// # Errors
    /// As [`SourceFile::read_range`].
    pub(crate) fn read_sample(self: &Arc<Self>, likely_len: u64) -> Result<Box<dyn Read + Send>> {
        match self.as_object().filter(|_| !self.is_small()) {
            Some(object) => Ok(Box::new(ObjectReader::sampling(Arc::clone(object), likely_len))),
            None => self.read_all(),
        }
    }

    /// The whole file, if it is small: it is opened once, however often it is read.
    fn small(self: &Arc<Self>) -> Result<Option<&[u8]>> {
        if let Some(small) = self.small.get() {
            return Ok(Some(&small.bytes));
        }
        if !self.is_small() {
            return Ok(None);
        }
        let len = self.identity.len as usize;
        let charge = self.as_object().map(|object| object.try_charge_copy());
        if matches!(charge, Some(None)) || !Small::fits(len) {
            return Ok(None);
        }
        let mut small = Small { bytes: vec![0; len], _charge: charge.flatten() };
        let open = self.open_unchecked()?;
        let read = open.read_exact_at(&mut small.bytes, 0);
        // Looked at after the bytes: whatever was written before they were read shows here.
        open.verify().and(read)?;
        Ok(Some(&self.small.get_or_init(|| small).bytes))
    }

    /// The bytes of a range, if an earlier read has left them in memory.
    pub(crate) fn in_memory(&self, range: &Range<u64>) -> Option<&[u8]> {
        let (start, end) = (usize::try_from(range.start).ok()?, usize::try_from(range.end).ok()?);
        self.small.get()?.bytes.get(start..end)
    }

    /// Whether the file is read as a whole, and only once.
    pub(crate) fn is_small(&self) -> bool {
        match &self.bytes {
            Bytes::Local(..) => self.identity.len <= SMALL_LEN_MAX_BYTES,
            Bytes::Object(_) => self.identity.len <= SMALL_OBJECT_LEN_MAX_BYTES,
            Bytes::Stream(_) | Bytes::Private(_) | Bytes::Member(_) => false,
        }
    }

    /// Reads the bytes in `start..end` from front to back.
    ///
    /// # Errors
    /// When the file cannot be opened, or a stream was read before.
    pub fn read_range(self: &Arc<Self>, start: u64, end: u64) -> Result<Box<dyn Read + Send>> {
        self.read_piece(start, end, end)
    }

    /// Reads the bytes in `start..end` from front to back; whoever reads stops soon after
    /// `likely_end`.
    ///
    /// # Errors
    /// As [`SourceFile::read_range`].
    pub fn read_piece(
        self: &Arc<Self>,
        start: u64,
        likely_end: u64,
        end: u64,
    ) -> Result<Box<dyn Read + Send>> {
        if let Bytes::Stream(stream) = &self.bytes
            && let Some(copy) = stream.copy.get()
        {
            return copy.read_all();
        }
        match &self.bytes {
            Bytes::Stream(stream) => stream.take().ok_or_else(|| {
                Error::sql(format!("{} can be read only once per statement", self.name))
                    .hint("save it to a file first")
            }),
            _ if self.is_small() && self.small()?.is_some() => {
                let file = Arc::clone(self);
                Ok(Box::new(SmallReader { file, position: start, end }))
            }
            Bytes::Object(object) => {
                let object = Arc::clone(object);
                Ok(Box::new(ObjectReader::new(object, start, likely_end, end)))
            }
            Bytes::Member(member) => {
                let reader = member.read_from(&self.name, start, likely_end)?;
                Ok(Box::new(reader.take(end.saturating_sub(start))))
            }
            Bytes::Local(..) | Bytes::Private(_) => {
                let file = self.open()?;
                Ok(Box::new(RangeReader { file, position: start, end }))
            }
        }
    }

    /// Reads all bytes from front to back.
    ///
    /// # Errors
    /// As [`SourceFile::read_range`].
    pub fn read_all(self: &Arc<Self>) -> Result<Box<dyn Read + Send>> {
        self.read_range(0, self.identity.len)
    }
}

/// A file that is open for reading at any offset.
#[derive(Debug)]
pub struct OpenFile {
    bytes: OpenBytes,
    source: Arc<SourceFile>,
}

#[derive(Debug)]
enum OpenBytes {
    Local(File),
    /// With what was read last, if only a little of it was wanted.
    Object(Arc<Object>, Mutex<Window>),
    Private(Private),
}

/// Bytes of an object and where they begin.
#[derive(Debug, Default)]
struct Window {
    start: u64,
    bytes: bytes::Bytes,
}

impl Window {
    fn holds(&self, offset: u64, len: usize) -> Option<&[u8]> {
        let at = usize::try_from(offset.checked_sub(self.start)?).ok()?;
        self.bytes.get(at..at.checked_add(len)?)
    }

    fn read(&mut self, object: &Arc<Object>, buffer: &mut [u8], offset: u64) -> Result<()> {
        let len = buffer.len();
        if self.holds(offset, len).is_none() {
            if len > LITTLE_LEN_MAX_BYTES || object.has_block_at(offset) {
                return object.read_exact_at(buffer, offset);
            }
            // Whoever wants a little will want what comes next.
            let end = object.len_bytes().min(offset.saturating_add(WINDOW_LEN_BYTES));
            let end = end.max(offset + len as u64);
            *self = Window { start: offset, bytes: object.bytes(offset..end)? };
        }
        buffer.copy_from_slice(self.holds(offset, len).unwrap_or_default());
        Ok(())
    }
}

impl OpenFile {
    /// A reader without read-ahead for a range, if this is an object that is not small.
    pub(crate) fn object_reader(&self, range: Range<u64>) -> Option<ObjectReader> {
        let object = self.source.as_object().filter(|_| !self.source.is_small())?;
        Some(ObjectReader::new(Arc::clone(object), range.start, range.start, range.end))
    }

    /// Fills `buffer` from `offset` on.
    ///
    /// # Errors
    /// When the file ends before, or the disk fails.
    pub fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        let file = match &self.bytes {
            OpenBytes::Local(file) => file,
            OpenBytes::Object(object, window) => {
                let range = offset..offset.saturating_add(buffer.len() as u64);
                if let Some(bytes) = self.source.in_memory(&range) {
                    buffer.copy_from_slice(bytes);
                    return Ok(());
                }
                let mut window = window.lock();
                return window.read(object, buffer, offset);
            }
            OpenBytes::Private(bytes) => {
                let read = bytes.read_exact_at(buffer, offset);
                return read.map_err(|error| Error::io("read", &self.source.name, &error));
            }
        };
        read_exact_at(file, buffer, offset).map_err(|error| {
            if error.kind() == io::ErrorKind::UnexpectedEof {
                self.changed("it was truncated")
            } else {
                Error::io("read", &self.source.name, &error)
            }
        })
    }

    /// Says what will be read soon, so that a disk may begin with it.
    pub fn will_read(&self, ranges: &[Range<u64>]) {
        if let OpenBytes::Local(file) = &self.bytes {
            ranges.iter().for_each(|range| read_ahead(file, range));
        }
    }

    /// Checks that the file is still the one that was listed.
    ///
    /// # Errors
    /// When its length, modification time or inode differ.
    pub fn verify(&self) -> Result<()> {
        let OpenBytes::Local(file) = &self.bytes else { return Ok(()) };
        let metadata = file
            .metadata()
            .map_err(|error| Error::io("read file metadata", &self.source.name, &error))?;
        let now = Identity::new(&metadata, Inode::of_file(file, &metadata));
        if now == self.source.identity {
            return Ok(());
        }
        let then = self.source.identity;
        Err(self.changed(&if now.len != then.len {
            format!("its size changed from {} to {} bytes", then.len, now.len)
        } else {
            "it was modified or replaced".to_string()
        }))
    }

    fn changed(&self, how: &str) -> Error {
        Error::data(format!("the file changed while it was read: {how}"))
            .at(Place::file(&self.source.name))
            .hint("run the statement again once the file is complete")
            .transient()
    }
}

/// The bytes of a small file, counted as long as they are held.
#[derive(Debug)]
struct Small {
    bytes: Vec<u8>,
    _charge: Option<Charge>,
}

impl Small {
    /// Counts bytes in, unless there are too many already.
    fn fits(len: usize) -> bool {
        let before = SMALL_BYTES.fetch_add(len, Ordering::Relaxed);
        if before + len > SMALL_BYTES_MAX {
            SMALL_BYTES.fetch_sub(len, Ordering::Relaxed);
            return false;
        }
        true
    }
}

impl Drop for Small {
    fn drop(&mut self) {
        SMALL_BYTES.fetch_sub(self.bytes.len(), Ordering::Relaxed);
    }
}

/// Reads a range of a small file.
struct SmallReader {
    file: Arc<SourceFile>,
    position: u64,
    end: u64,
}

impl Read for SmallReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = (self.end.saturating_sub(self.position) as usize).min(buffer.len());
        self.file.read_at(&mut buffer[..count], self.position)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Length for OpenFile {
    fn len(&self) -> u64 {
        self.source.identity.len
    }
}

impl ChunkReader for OpenFile {
    type T = Box<dyn Read + Send>;

    fn get_read(&self, start: u64) -> parquet::errors::Result<Self::T> {
        Ok(self.source.read_range(start, self.len())?)
    }

    fn get_bytes(&self, start: u64, len: usize) -> parquet::errors::Result<bytes::Bytes> {
        let mut buffer = vec![0; len];
        self.read_exact_at(&mut buffer, start)?;
        Ok(buffer.into())
    }
}

/// Reads a range of a file in order and checks the identity after each read.
struct RangeReader {
    file: OpenFile,
    position: u64,
    end: u64,
}

impl Read for RangeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let left = usize::try_from(self.end - self.position).unwrap_or(usize::MAX);
        let count = left.min(buffer.len());
        self.file.read_exact_at(&mut buffer[..count], self.position)?;
        // Looked at after the bytes: whatever was written before they were read shows here.
        self.file.verify()?;
        self.position += count as u64;
        Ok(count)
    }
}

/// Bytes that come once: the head is kept for sniffing and replayed to the one reader.
pub struct StreamSource {
    state: Mutex<StreamState>,
    /// All bytes, if they had to be copied. A statement may list the stream more than once.
    copy: OnceLock<Arc<SourceFile>>,
}

struct StreamState {
    head: Vec<u8>,
    rest: Option<Box<dyn Read + Send>>,
}

impl std::fmt::Debug for StreamSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StreamSource")
    }
}

impl StreamSource {
    /// Wraps a reader.
    pub fn new(reader: Box<dyn Read + Send>) -> Self {
        let state = Mutex::new(StreamState { head: Vec::new(), rest: Some(reader) });
        StreamSource { state, copy: OnceLock::new() }
    }

    fn head(&self, len_max: usize) -> io::Result<Vec<u8>> {
        let mut state = self.state.lock();
        let missing = len_max.saturating_sub(state.head.len()) as u64;
        let StreamState { head, rest } = &mut *state;
        let Some(rest) = rest else {
            return Err(io::Error::other("the stream has already been consumed"));
        };
        rest.take(missing).read_to_end(head)?;
        Ok(head[..len_max.min(head.len())].to_vec())
    }

    fn take(&self) -> Option<Box<dyn Read + Send>> {
        let mut state = self.state.lock();
        let rest = state.rest.take()?;
        Some(Box::new(io::Cursor::new(std::mem::take(&mut state.head)).chain(rest)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(path: &Path) -> Arc<SourceFile> {
        let metadata = std::fs::metadata(path).expect("metadata");
        Arc::new(SourceFile::local("f", path.to_path_buf(), &metadata))
    }

    #[test]
    fn a_file_that_shrinks_is_an_error_and_not_a_wait() {
        let dir = tempfile::tempdir().expect("dir");
        let path = dir.path().join("f");
        std::fs::write(&path, vec![b'x'; 100_000]).expect("write");
        let source = listed(&path);
        let mut reader = source.read_all().expect("open");
        let mut buffer = [0; 100];
        reader.read_exact(&mut buffer).expect("first bytes");
        std::fs::write(&path, b"short").expect("truncate");
        let error = io::copy(&mut reader, &mut io::sink()).expect_err("must not end well");
        assert!(error.to_string().contains("changed while it was read"), "{error}");
        assert!(source.open().is_err());
    }

    #[test]
    fn a_stream_is_sniffed_and_then_read_once() {
        let stream = Arc::new(StreamSource::new(Box::new(io::Cursor::new(b"abcdef".to_vec()))));
        let source = Arc::new(SourceFile::stream("stdin", stream));
        assert_eq!(source.head(3).expect("head"), b"abc");
        let mut all = String::new();
        source.read_all().expect("reader").read_to_string(&mut all).expect("text");
        assert_eq!(all, "abcdef");
        assert!(source.read_all().is_err());
    }
}
