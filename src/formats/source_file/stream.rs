//! Streams, such as standard input and named pipes, which deliver their bytes only once.
//!
//! Whatever is read of a stream is added to its spool, from which other readers get it again. So a
//! stream can be inspected, scanned twice and restarted like a file, and no reader waits for more
//! than it needs.
//!
//! Invariant: a reader gets all bytes in order, or an error. A spool that exceeds its limit is
//! discarded, which fails only the readers that are not at its end.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Seek};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::interruption::check_interruption;

use super::private_copy::PrivateCopy;
use super::spool::{Retention, Spool};
use super::{Backing, SourceFile};

/// The length of the magic bytes that identify a container format.
const SIGNATURE_LEN_BYTES: usize = 4;
/// The most that is read at once to fill a spool.
const CHUNK_LEN_BYTES: u64 = 256 * 1024;
/// A shorter file is read as a stream, because the files of a kernel state false lengths.
const SEEKABLE_LEN_MIN_BYTES: u64 = 128 * 1024;

/// Input that can be read only once, with a copy of what has been read.
pub struct StreamSource {
    /// Locked before `spool`, and for as long as a read waits for the writer.
    input: Mutex<Box<dyn Read + Send>>,
    spool: Mutex<Spool>,
    /// Whether the input is a regular file, which is its own spool.
    is_file: bool,
}

impl std::fmt::Debug for StreamSource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StreamSource")
    }
}

impl StreamSource {
    /// Wraps a reader.
    pub fn new(reader: Box<dyn Read + Send>) -> Self {
        StreamSource { input: Mutex::new(reader), spool: Mutex::default(), is_file: false }
    }

    /// Wraps a pipe or a file. A regular file that is at its start is read in place.
    pub fn from_file(mut file: File) -> Self {
        let len = file.metadata().ok().filter(|it| it.is_file()).map_or(0, |it| it.len());
        if len < SEEKABLE_LEN_MIN_BYTES || file.stream_position().ok() != Some(0) {
            return StreamSource::new(Box::new(file));
        }
        let spool = Mutex::new(Spool::from_file(file, len));
        StreamSource { input: Mutex::new(Box::new(io::empty())), spool, is_file: true }
    }

    /// Whether the stream has been read further than it could be copied.
    pub fn is_consumed(&self) -> bool {
        self.spool.lock().is_discarded()
    }

    /// Reads from the start.
    pub(super) fn reader(self: &Arc<Self>, name: &str) -> Box<dyn Read + Send> {
        Box::new(StreamReader { stream: Arc::clone(self), name: name.to_string(), position: 0 })
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64, name: &str) -> io::Result<usize> {
        check_interruption()?;
        let read_spooled = |buffer: &mut [u8]| {
            let spool = self.spool.lock();
            if offset < spool.len {
                return Some(
                    spool.read_at(buffer, offset).map_err(|it| not_spooled(name, &it).into()),
                );
            }
            spool.end.clone().map(|end| end.map(|()| 0).map_err(io::Error::from))
        };
        if let Some(read) = read_spooled(buffer) {
            return read;
        }
        let mut input = self.input.lock();
        // Another reader may have held the input.
        if let Some(read) = read_spooled(buffer) {
            return read;
        }
        let read = input.read(buffer);
        let mut spool = self.spool.lock();
        match &read {
            Ok(0) => spool.end = Some(Ok(())),
            Ok(count) => spool.append(&buffer[..*count]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => spool.end = Some(Err(Error::io("read", name, error))),
        }
        if spool.end.is_some() {
            // While a named pipe is open, its next writer does not wait for the next statement.
            *input = Box::new(io::empty());
        }
        read
    }

    /// Reads until the spool has `len` bytes or is full, or the stream ends.
    fn fill(&self, len: u64, name: &str) -> Result<()> {
        let mut buffer = Vec::new();
        loop {
            let (offset, room) = {
                let spool = self.spool.lock();
                (spool.len, spool.room())
            };
            buffer.resize(len.saturating_sub(offset).min(room).min(CHUNK_LEN_BYTES) as usize, 0);
            if buffer.is_empty() {
                return Ok(());
            }
            match self.read_at(&mut buffer, offset, name) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() != io::ErrorKind::Interrupted => {
                    return Err(Error::io("read", name, &error));
                }
                _ => {}
            }
        }
    }
}

fn not_spooled(name: &str, cause: &io::Error) -> Error {
    Error::sql(format!("{name} can be read only once, because it could not be copied: {cause}"))
        .with_code(ErrorCode::LimitExceeded)
        .at(Place::file(name))
        .hint("save it to a file first")
}

struct StreamReader {
    stream: Arc<StreamSource>,
    name: String,
    position: u64,
}

impl Read for StreamReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        let count = self.stream.read_at(buffer, self.position, &self.name)?;
        self.position += count as u64;
        Ok(count)
    }
}

/// The streams of one statement, by path. Opening a named pipe again would lose what was read.
#[derive(Debug)]
pub struct OpenStreams {
    streams: Mutex<HashMap<PathBuf, Arc<StreamSource>>>,
    spill_directory: PathBuf,
}

impl OpenStreams {
    pub fn new(spill_directory: PathBuf) -> Arc<Self> {
        Arc::new(OpenStreams { streams: Mutex::default(), spill_directory })
    }

    /// The stream at a path, for which `open` is called the first time.
    pub fn get_or_open(
        &self,
        path: &Path,
        open: impl FnOnce() -> Result<Arc<StreamSource>>,
    ) -> Result<Arc<StreamSource>> {
        let known = self.streams.lock().get(path).cloned();
        // Opening a pipe waits for its writer, so the lock is not held.
        let stream = known.map_or_else(open, Ok)?;
        stream.spool.lock().prepare(&self.spill_directory);
        self.streams.lock().insert(path.to_path_buf(), Arc::clone(&stream));
        Ok(stream)
    }

    pub fn is_empty(&self) -> bool {
        self.streams.lock().is_empty()
    }

    /// Whether the statement can run again.
    pub fn are_rereadable(&self) -> bool {
        self.streams.lock().values().all(|stream| !stream.is_consumed())
    }
}

impl SourceFile {
    fn as_stream(&self) -> Option<&Arc<StreamSource>> {
        match &self.bytes {
            Backing::Stream(stream) => Some(stream),
            _ => None,
        }
    }

    /// Whether it can be read from its start. A stream cannot once its spool is discarded.
    pub fn is_rereadable(&self) -> bool {
        self.as_stream().is_none_or(|stream| !stream.is_consumed())
    }

    /// Whether it is a stream, or the file that has the bytes of one.
    pub(crate) fn is_piped(&self) -> bool {
        matches!(self.bytes, Backing::Stream(_) | Backing::PrivateCopy(PrivateCopy::Temporary(_)))
    }

    /// Declares that the rows of a stream pass straight through, so it may be endless.
    pub fn pass_through(&self) {
        if let Some(stream) = self.as_stream() {
            stream.spool.lock().retention = Retention::Start;
        }
    }

    pub(crate) fn is_passed_through(&self) -> bool {
        self.as_stream().is_some_and(|it| matches!(it.spool.lock().retention, Retention::Start))
    }

    /// All that has been read of a stream, as a file, and whether that is the whole stream. It
    /// first waits for `len_min` bytes, or as many as can be spooled. A file is returned as it is.
    ///
    /// # Errors
    /// When the stream cannot be read or copied.
    pub fn receive(self: &Arc<Self>, len_min: u64) -> Result<(Arc<Self>, bool)> {
        let Some(stream) = self.as_stream() else { return Ok((Arc::clone(self), true)) };
        stream.fill(len_min, &self.name)?;
        let spool = stream.spool.lock();
        let copy = spool.to_copy().map_err(|cause| not_spooled(&self.name, &cause))?;
        let is_whole = matches!(spool.end, Some(Ok(())));
        Ok((SourceFile::from_private_copy(self.name.clone(), spool.len, copy), is_whole))
    }

    /// The file to read in place of a stream: the regular file behind it, or a copy of Parquet,
    /// which is read from its end.
    ///
    /// # Errors
    /// When the stream cannot be copied.
    pub fn resolve_stream(self: Arc<Self>) -> Result<Arc<Self>> {
        match self.as_stream().map(|stream| stream.is_file) {
            None => Ok(self),
            Some(true) => self.make_repeatable(),
            Some(false) => Ok(self.seekable_if(|head| head.starts_with(b"PAR1"))?.unwrap_or(self)),
        }
    }

    /// Returns this file if its first bytes pass `test`. A stream that passes is copied, so that it
    /// becomes seekable.
    ///
    /// # Errors
    /// When the stream cannot be copied. Other errors are left to the reader of the file.
    pub fn seekable_if(self: &Arc<Self>, test: fn(&[u8]) -> bool) -> Result<Option<Arc<Self>>> {
        let passes = self.head(SIGNATURE_LEN_BYTES).is_ok_and(|head| test(&head));
        passes.then(|| self.make_repeatable()).transpose()
    }

    /// Copies a stream to its end, however long it is, and returns the copy.
    ///
    /// # Errors
    /// When the stream cannot be copied.
    pub(crate) fn make_repeatable(self: &Arc<Self>) -> Result<Arc<Self>> {
        if let Some(stream) = self.as_stream() {
            stream.spool.lock().retention = Retention::All;
        }
        Ok(self.receive(u64::MAX)?.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG_LEN_BYTES: u64 = 10 << 20;

    fn open(input: impl Read + Send + 'static, spill_directory: &Path) -> Arc<SourceFile> {
        let open = || Ok(Arc::new(StreamSource::new(Box::new(input))));
        let stream = OpenStreams::new(spill_directory.into()).get_or_open(Path::new("-"), open);
        Arc::new(SourceFile::stream("stdin", stream.expect("opened")))
    }

    fn count_bytes(file: &Arc<SourceFile>) -> io::Result<u64> {
        io::copy(&mut file.read_all()?, &mut io::sink())
    }

    #[test]
    fn readers_that_overtake_each_other_get_all_bytes() {
        let dir = tempfile::tempdir().expect("dir");
        let bytes = b"0123456789a".repeat(1 << 20);
        let file = open(io::Cursor::new(bytes.clone()), dir.path());
        assert_eq!(file.head(3).expect("head"), b"012");
        let mut readers = [(); 2].map(|()| (file.read_all().expect("reader"), Vec::new()));
        for turn in 0..24 {
            let (reader, read) = &mut readers[turn % 2];
            reader.take(100_003 * turn as u64).read_to_end(read).expect("read");
        }
        assert!(readers.iter().all(|(_, read)| *read == bytes));
    }

    #[test]
    fn a_stream_that_cannot_be_spooled_is_read_once() {
        let dir = tempfile::tempdir().expect("dir");
        let file = open(io::repeat(1).take(LONG_LEN_BYTES), &dir.path().join("missing"));
        assert_eq!(count_bytes(&file).expect("read"), LONG_LEN_BYTES);
        assert!(!file.is_rereadable());
        assert!(count_bytes(&file).expect_err("discarded").to_string().contains("only once"));
    }

    #[test]
    fn the_input_is_closed_at_its_end() {
        let bytes: Arc<[u8]> = Arc::from(*b"abc");
        let file = open(io::Cursor::new(Arc::clone(&bytes)), Path::new(""));
        assert_eq!(count_bytes(&file).expect("read"), 3);
        assert_eq!(Arc::strong_count(&bytes), 1);
    }

    #[test]
    fn a_failure_of_the_input_is_not_taken_for_its_end() {
        struct FailsOnce(bool);
        impl Read for FailsOnce {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                if std::mem::take(&mut self.0) { Err(io::Error::other("reset")) } else { Ok(0) }
            }
        }
        let file = open(io::repeat(1).take(5).chain(FailsOnce(true)), Path::new(""));
        assert!(count_bytes(&file).is_err());
        assert!(count_bytes(&file).is_err());
        assert!(file.make_repeatable().is_err());
    }
}
