//! Whole-file compression of an output file, and the handle through which encoders write to it.

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use flate2::write::GzEncoder;
use parking_lot::Mutex;
use zstd::zstd_safe::CParameter;

use super::background_sync::SyncingFile;
use crate::format::Compression;

/// Compresses the output with the codec that the extension of the target names.
pub(super) enum Compressor {
    Plain(File),
    Syncing(SyncingFile),
    Gzip(GzEncoder<Box<dyn Write + Send>>),
    Zstd(zstd::Encoder<'static, File>),
    Finished,
}

impl std::fmt::Debug for Compressor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Compressor")
    }
}

impl Compressor {
    pub(super) fn new(file: File, target: &Path) -> io::Result<Self> {
        let extension = target.extension().map(OsStr::to_ascii_lowercase);
        Ok(match extension.as_deref().and_then(OsStr::to_str) {
            Some("gz") => Compressor::gzip(Box::new(file), flate2::Compression::default()),
            Some("zst") => Compressor::Zstd(zstd::Encoder::new(file, 0)?),
            _ => Compressor::Plain(file),
        })
    }

    /// Like [`Compressor::new`], for a regular file that will be synced.
    pub(super) fn for_stage(file: File, target: &Path) -> io::Result<Self> {
        Ok(match Compressor::new(file, target)? {
            Compressor::Plain(file) => Compressor::Syncing(SyncingFile::new(file)),
            other => other,
        })
    }

    fn gzip(file: Box<dyn Write + Send>, level: flate2::Compression) -> Self {
        Compressor::Gzip(GzEncoder::new(file, level))
    }

    /// Replaces the default level. Nothing may have been written yet.
    pub(super) fn set_level(&mut self, level: u64) -> io::Result<()> {
        match self {
            Compressor::Gzip(encoder) => {
                let level = flate2::Compression::new(Compression::Gzip.check_level(level)?.into());
                // An encoder writes an empty stream when it is dropped.
                let sink: Box<dyn Write + Send> = Box::new(io::sink());
                *self = Compressor::gzip(std::mem::replace(encoder.get_mut(), sink), level);
                Ok(())
            }
            Compressor::Zstd(encoder) => {
                let level = Compression::Zstd.check_level(level)?;
                encoder.set_parameter(CParameter::CompressionLevel(level.into()))
            }
            _ => Compression::None.check_level(level).map(drop),
        }
    }

    /// Flushes buffered data and ends the compressed stream.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        match std::mem::replace(self, Compressor::Finished) {
            Compressor::Plain(mut file) => file.flush(),
            Compressor::Syncing(mut file) => file.flush(),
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
        let count = match &mut *self.compressor.lock() {
            Compressor::Plain(file) => file.write(bytes),
            Compressor::Syncing(file) => file.write(bytes),
            Compressor::Gzip(encoder) => encoder.write(bytes),
            Compressor::Zstd(encoder) => encoder.write(bytes),
            Compressor::Finished => Err(io::Error::other("the file has already been committed")),
        }?;
        self.len_bytes.fetch_add(count as u64, Ordering::Relaxed);
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
