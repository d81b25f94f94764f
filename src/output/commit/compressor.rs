//! Whole-file compression of an output file, and the handle through which encoders write to it.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flate2::write::GzEncoder;
use parking_lot::Mutex;

use super::background_sync::SyncingFile;
use super::parallel_gzip::{BLOCK_LEN_BYTES, ParallelGzip};
use crate::format::{Compression, FileOptions};

/// More threads would wait for the one that fills their blocks.
const THREADS_MAX: usize = 16;

/// A codec with its level. Zstandard runs on one thread: blocks would need a frame each, and some
/// readers silently stop after the first.
pub(super) enum Codec {
    Gzip(flate2::Compression),
    Zstd(i32),
}

/// Compresses the output with the codec that the extension of the target names.
pub(super) enum Compressor {
    Plain(File),
    Syncing(SyncingFile),
    /// Nothing has been written, so the level and the number of threads can still change.
    Unstarted(File, Codec, usize),
    Parallel(Box<ParallelGzip<File>>),
    Gzip(GzEncoder<File>),
    Zstd(zstd::Encoder<'static, File>),
    Finished,
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Compressor")
    }
}

impl Compressor {
    pub(super) fn new(file: File, target: &Path) -> Self {
        let extension = target.extension().map(OsStr::to_ascii_lowercase);
        match extension.as_deref().and_then(OsStr::to_str) {
            Some("gz") => Compressor::Unstarted(file, Codec::Gzip(Default::default()), 1),
            Some("zst") => Compressor::Unstarted(file, Codec::Zstd(0), 1),
            _ => Compressor::Plain(file),
        }
    }

    /// Like [`Compressor::new`], for a regular file that will be synced.
    pub(super) fn for_stage(file: File, target: &Path) -> Self {
        match Compressor::new(file, target) {
            Compressor::Plain(file) => Compressor::Syncing(SyncingFile::new(file)),
            other => other,
        }
    }

    /// Sets the level and the number of threads. Nothing may have been written yet.
    pub(super) fn configure(&mut self, options: &FileOptions) -> io::Result<()> {
        let level = options.compression_level;
        let Compressor::Unstarted(_, codec, thread_count) = self else {
            return level.map_or(Ok(()), |level| Compression::None.check_level(level).map(drop));
        };
        match (codec, level) {
            (_, None) => {}
            (Codec::Gzip(current), Some(level)) => {
                *current = flate2::Compression::new(Compression::Gzip.check_level(level)?.into());
            }
            (Codec::Zstd(current), Some(level)) => {
                *current = Compression::Zstd.check_level(level)?.into();
            }
        }
        // A thread needs its input, its output and its tables, in the memory of a row group.
        let memory_bytes = options.row_group_len_bytes.unwrap_or(usize::MAX);
        let room = memory_bytes / (4 * BLOCK_LEN_BYTES);
        *thread_count = options.thread_count.min(room).min(THREADS_MAX);
        Ok(())
    }

    /// Creates the encoder, unless there is one.
    fn start(&mut self) -> io::Result<&mut Self> {
        *self = match std::mem::replace(self, Compressor::Finished) {
            Compressor::Unstarted(file, Codec::Gzip(level), thread_count @ 2..) => {
                Compressor::Parallel(Box::new(ParallelGzip::new(file, level, thread_count)))
            }
            Compressor::Unstarted(file, Codec::Gzip(level), _) => {
                Compressor::Gzip(GzEncoder::new(file, level))
            }
            Compressor::Unstarted(file, Codec::Zstd(level), _) => {
                Compressor::Zstd(zstd::Encoder::new(file, level)?)
            }
            started => started,
        };
        Ok(self)
    }

    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Compressor::Plain(file) => file.write(bytes),
            Compressor::Syncing(file) => file.write(bytes),
            Compressor::Unstarted(..) => self.start()?.write(bytes),
            Compressor::Parallel(encoder) => encoder.write(bytes),
            Compressor::Gzip(encoder) => encoder.write(bytes),
            Compressor::Zstd(encoder) => encoder.write(bytes),
            Compressor::Finished => Err(io::Error::other("the file has already been committed")),
        }
    }

    /// Flushes buffered data and ends the compressed stream.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        match std::mem::replace(self, Compressor::Finished) {
            Compressor::Plain(mut file) => file.flush(),
            Compressor::Syncing(mut file) => file.flush(),
            mut empty @ Compressor::Unstarted(..) => empty.start()?.finish(),
            Compressor::Parallel(encoder) => encoder.finish().map(drop),
            Compressor::Gzip(encoder) => encoder.finish().map(drop),
            Compressor::Zstd(encoder) => encoder.finish().map(drop),
            Compressor::Finished => Ok(()),
        }
    }
}

/// Writes to an [`OutputFile`](super::atomic_file::OutputFile) that is not yet published.
#[derive(Debug)]
pub struct Handle {
    pub(super) compressor: Arc<Mutex<Compressor>>,
    pub(super) len_bytes: Arc<AtomicU64>,
}

impl Handle {
    /// The counter of bytes written, before compression.
    pub(crate) fn len_bytes(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.len_bytes)
    }
}

impl Write for Handle {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.compressor.lock().write(bytes)?;
        self.len_bytes.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
