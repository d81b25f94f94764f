//! A data file of a catalog in memory.
//!
//! One that would exceed the budget of its catalog moves to a temporary file. That has no name, so
//! even a killed process leaves nothing on disk.

use std::fs::File;
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use swath_formats::source_file::SourceFile;

/// A file up to this size stays in memory whatever the budget, and so takes no file descriptor.
const SMALL_LEN_MAX_BYTES: usize = 1 << 20;

/// The memory that the data files of one catalog share.
#[derive(Debug)]
pub(super) struct Budget {
    pub(super) used_bytes: Arc<AtomicUsize>,
    pub(super) max_bytes: usize,
    pub(super) spill_directory: PathBuf,
}

pub(crate) struct MemoryFile {
    pub(super) name: String,
    budget: Budget,
    /// Its part of `used_bytes`.
    charged_bytes: AtomicUsize,
    content: Mutex<Content>,
}

enum Content {
    Buffer(Vec<u8>),
    Spilled { file: Arc<File>, len: u64 },
    Finished(Arc<SourceFile>),
}

impl std::fmt::Debug for MemoryFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)
    }
}

impl MemoryFile {
    pub(super) fn new(name: String, budget: Budget) -> Self {
        let content = Mutex::new(Content::Buffer(Vec::new()));
        MemoryFile { name, budget, charged_bytes: AtomicUsize::new(0), content }
    }

    pub(super) fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let mut content = self.content.lock();
        match &mut *content {
            Content::Buffer(buffer) if self.has_room(buffer.len(), bytes.len()) => {
                buffer.extend_from_slice(bytes);
                self.charged_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
                self.budget.used_bytes.fetch_add(bytes.len(), Ordering::Relaxed);
            }
            Content::Buffer(buffer) => {
                let mut file = tempfile::tempfile_in(&self.budget.spill_directory)?;
                file.write_all(buffer)?;
                file.write_all(bytes)?;
                let len = (buffer.len() + bytes.len()) as u64;
                *content = Content::Spilled { file: Arc::new(file), len };
                self.release_memory();
            }
            Content::Spilled { file, len } => {
                file.write_all(bytes)?;
                *len += bytes.len() as u64;
            }
            Content::Finished(_) => return Err(io::Error::other("the data file is finished")),
        }
        Ok(())
    }

    pub(super) fn finish(&self) {
        let mut content = self.content.lock();
        let name = self.name.clone();
        let source = match &mut *content {
            Content::Buffer(buffer) => {
                SourceFile::from_bytes(name, std::mem::take(buffer).into_boxed_slice().into())
            }
            Content::Spilled { file, len } => {
                SourceFile::from_temporary(name, Arc::clone(file), *len)
            }
            Content::Finished(_) => return,
        };
        *content = Content::Finished(source);
    }

    /// `None` until it is finished.
    pub(super) fn source(&self) -> Option<Arc<SourceFile>> {
        match &*self.content.lock() {
            Content::Finished(source) => Some(Arc::clone(source)),
            Content::Buffer(_) | Content::Spilled { .. } => None,
        }
    }

    fn has_room(&self, len: usize, added_len: usize) -> bool {
        let used_bytes = self.budget.used_bytes.load(Ordering::Relaxed);
        len + added_len <= SMALL_LEN_MAX_BYTES || used_bytes + added_len <= self.budget.max_bytes
    }

    fn release_memory(&self) {
        let charged_bytes = self.charged_bytes.swap(0, Ordering::Relaxed);
        self.budget.used_bytes.fetch_sub(charged_bytes, Ordering::Relaxed);
    }
}

impl Drop for MemoryFile {
    fn drop(&mut self) {
        self.release_memory();
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn a_file_beyond_the_budget_keeps_its_bytes_and_frees_its_memory() {
        let directory = tempfile::tempdir().expect("a directory");
        let used_bytes = Arc::<AtomicUsize>::default();
        let part = vec![7; SMALL_LEN_MAX_BYTES];
        for (part_count, held_count) in [(1, 1), (2, 2), (4, 0)] {
            let budget = Budget {
                used_bytes: Arc::clone(&used_bytes),
                max_bytes: 2 * part.len(),
                spill_directory: directory.path().to_path_buf(),
            };
            let file = MemoryFile::new("t.parquet".to_string(), budget);
            (0..part_count).for_each(|_| file.append(&part).expect("written"));
            file.finish();
            assert_eq!(used_bytes.load(Ordering::Relaxed), held_count * part.len());
            assert_eq!(directory.path().read_dir().expect("entries").count(), 0);

            let mut reader = file.source().expect("finished").read_all().expect("opens");
            let mut bytes = Vec::new();
            reader.read_to_end(&mut bytes).expect("read");
            assert!(bytes == part.repeat(part_count));
        }
        assert_eq!(used_bytes.load(Ordering::Relaxed), 0);
    }
}
