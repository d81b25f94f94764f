//! Decompression of one member of a ZIP archive.
//!
//! A member that is read from front to back is decompressed as it is read. For access at any
//! offset, as Parquet needs, it is first decompressed into memory or a temporary file.
//!
//! Invariant: the last byte of a member is returned only after its length and checksum matched.

use std::io::{self, BufReader, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::{Entry, SIGNATURE, corrupt};
use crate::compression::Compression;
use crate::source_file::{SPOOL_MEMORY_MAX_BYTES, SourceFile};

/// The fixed part of the header of a member. Its name and extra fields follow.
const HEADER_LEN_BYTES: usize = 30;
/// Most headers are shorter than this, including the name.
const HEADER_GUESS_BYTES: u64 = 1024;
const BUFFER_LEN_BYTES: u64 = 256 * 1024;
/// The memory that an LZMA member may request for its dictionary.
const LZMA_MEMORY_MAX_BYTES: u64 = 512 << 20;

/// Decompressed copies in memory that are kept until their statement ends.
static KEPT_IN_MEMORY: Budget = Budget::new(64 << 20, 0);
/// The same for temporary files. The minimum charge bounds the number of open files.
static KEPT_ON_DISK: Budget = Budget::new(4 << 30, 32 << 20);

/// A file in an archive.
#[derive(Debug)]
pub(crate) struct Member {
    /// The archive, which may itself be a member.
    pub archive: Arc<SourceFile>,
    pub entry: Entry,
    copy: Mutex<SharedCopy>,
}

/// The decompressed bytes, which exist while they are kept or some reader uses them.
#[derive(Debug, Default)]
struct SharedCopy {
    file: Weak<SourceFile>,
    _kept: Option<(Arc<SourceFile>, Reservation)>,
}

impl Member {
    pub(crate) fn new(archive: Arc<SourceFile>, entry: Entry) -> Self {
        Member { archive, entry, copy: Mutex::default() }
    }

    /// The decompressed bytes as a file that can be read at any offset. `name` is for errors.
    ///
    /// # Errors
    /// When the member is damaged, encrypted or compressed with an unsupported method.
    pub(crate) fn decompressed(&self, name: &str) -> Result<Arc<SourceFile>> {
        let mut copy = self.copy.lock();
        if let Some(file) = copy.file.upgrade() {
            return Ok(file);
        }
        let file = SourceFile::spool(name, self.reader(name, u64::MAX)?)?;
        let budget = if self.is_small() { &KEPT_IN_MEMORY } else { &KEPT_ON_DISK };
        let kept = budget.reserve(self.entry.len).map(|reserved| (Arc::clone(&file), reserved));
        *copy = SharedCopy { file: Arc::downgrade(&file), _kept: kept };
        Ok(file)
    }

    /// Reads the decompressed bytes from `start` on, probably not much further than `likely_end`.
    ///
    /// # Errors
    /// As [`Member::decompressed`].
    pub(crate) fn read_from(
        &self,
        name: &str,
        start: u64,
        likely_end: u64,
    ) -> Result<Box<dyn Read + Send>> {
        let len = self.entry.len;
        // Without a copy, every split would decompress all bytes before it.
        let is_split = start > 0 && likely_end < len;
        if is_split || self.is_small() || self.copy.lock().file.strong_count() > 0 {
            return self.decompressed(name)?.read_range(start.min(len), len);
        }
        let mut reader = self.reader(name, likely_end)?;
        io::copy(&mut reader.by_ref().take(start), &mut io::sink())
            .map_err(|error| Error::io("read", name, &error))?;
        Ok(Box::new(reader))
    }

    fn is_small(&self) -> bool {
        self.entry.len <= SPOOL_MEMORY_MAX_BYTES
    }

    fn reader(&self, name: &str, likely_len: u64) -> Result<Verified> {
        let Entry { header_start, compressed_len, .. } = self.entry;
        let archive_len = self.archive.identity.len;
        if header_start.saturating_add(compressed_len) > archive_len {
            return Err(corrupt(name, "the member extends past the end of the archive"));
        }
        let likely_len = compressed_len.min(likely_len) + HEADER_GUESS_BYTES;
        let likely_end = archive_len.min(header_start + likely_len);
        let input = self.archive.read_split(header_start, likely_end, archive_len)?;
        let mut input = BufReader::with_capacity(likely_len.min(BUFFER_LEN_BYTES) as usize, input);
        let mut header = [0; HEADER_LEN_BYTES];
        input.read_exact(&mut header).map_err(|error| damaged(name, error))?;
        if !header.starts_with(SIGNATURE) {
            return Err(corrupt(name, "the header of the member is missing"));
        }
        let field = |at: usize| u16::from_le_bytes([header[at], header[at + 1]]);
        let (flags, method) = (field(6), field(8));
        if flags & 1 != 0 {
            return Err(unsupported(name, "encrypted ZIP archives are not supported".into()));
        }
        let name_and_extra_len = u64::from(field(26)) + u64::from(field(28));
        io::copy(&mut input.by_ref().take(name_and_extra_len), &mut io::sink())
            .map_err(|error| damaged(name, error))?;
        let decoder = decoder(method, Box::new(input.take(compressed_len)), self.entry.len);
        let Some(decoder) = decoder.map_err(|error| damaged(name, error))? else {
            let label = zip::CompressionMethod::name_from_u16(method);
            let message = format!("ZIP compression method {method} ({label}) is not supported");
            return Err(unsupported(name, message));
        };
        Ok(Verified {
            decoder,
            name: name.to_string(),
            left: self.entry.len,
            crc: flate2::Crc::new(),
            expected_crc: self.entry.crc32,
        })
    }
}

/// The decoder for a compression method of the ZIP specification (section 4.4.5), if there is one.
fn decoder(
    method: u16,
    mut input: Box<dyn Read + Send>,
    len: u64,
) -> io::Result<Option<Box<dyn Read + Send>>> {
    Ok(Some(match method {
        0 => input,
        8 => Box::new(flate2::read::DeflateDecoder::new(input)),
        12 => Compression::Bzip2.decode(input)?,
        14 => {
            // The decoder expects the header of an .lzma file: the properties, then the length.
            let mut header = [0; 9];
            input.read_exact(&mut header)?;
            let header = [&header[4..], &len.to_le_bytes()[..]].concat();
            let stream = liblzma::stream::Stream::new_lzma_decoder(LZMA_MEMORY_MAX_BYTES)?;
            let input = io::Cursor::new(header).chain(input);
            Box::new(liblzma::read::XzDecoder::new_stream(input, stream))
        }
        93 => Compression::Zstd.decode(input)?,
        95 => Compression::Xz.decode(input)?,
        _ => return Ok(None),
    }))
}

fn unsupported(name: &str, message: String) -> Error {
    Error::data(message)
        .with_code(ErrorCode::FeatureNotSupported)
        .at(Place::file(name))
        .hint("extract the archive and query the extracted files")
}

/// The error of a decoder. An error from reading the archive itself is passed on unchanged.
fn damaged(name: &str, error: io::Error) -> Error {
    error.downcast::<Error>().unwrap_or_else(|error| corrupt(name, error))
}

/// A reader that checks the length and the checksum of a member.
struct Verified {
    decoder: Box<dyn Read + Send>,
    name: String,
    left: u64,
    crc: flate2::Crc,
    expected_crc: u32,
}

impl Verified {
    fn decode(&mut self, buffer: &mut [u8]) -> Result<usize> {
        self.decoder.read(buffer).map_err(|error| damaged(&self.name, error))
    }
}

impl Read for Verified {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let wanted = self.left.min(buffer.len() as u64) as usize;
        if wanted == 0 {
            return Ok(0);
        }
        let count = self.decode(&mut buffer[..wanted])?;
        self.crc.update(&buffer[..count]);
        self.left -= count as u64;
        let left = self.left;
        let problem = match left {
            _ if count == 0 => "the member is shorter than the archive declares",
            0 if self.decode(&mut [0])? > 0 => "the member is longer than the archive declares",
            0 if self.crc.sum() != self.expected_crc => "the checksum of the member does not match",
            _ => return Ok(count),
        };
        Err(corrupt(&self.name, problem).into())
    }
}

/// A process-wide bound on bytes. The last reservation may exceed it, so that one copy always fits.
#[derive(Debug)]
struct Budget {
    used: AtomicU64,
    max: u64,
    charge_min: u64,
}

#[derive(Debug)]
struct Reservation(&'static Budget, u64);

impl Budget {
    const fn new(max: u64, charge_min: u64) -> Self {
        Budget { used: AtomicU64::new(0), max, charge_min }
    }

    fn reserve(&'static self, len: u64) -> Option<Reservation> {
        let reservation = Reservation(self, len.max(self.charge_min));
        (self.used.fetch_add(reservation.1, Ordering::Relaxed) < self.max).then_some(reservation)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.0.used.fetch_sub(self.1, Ordering::Relaxed);
    }
}
