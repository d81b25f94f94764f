//! Background sync: a large file goes to the disk while it is being written, so that the sync
//! before its commit has little left to wait for.
//!
//! Invariant: the error of every sync is returned. The system reports a failed write only once, so
//! the last sync would succeed after it.

use std::fs::File;
use std::io::{self, Write};
use std::sync::Arc;
use std::thread::{Builder, JoinHandle};

use swath_common::platform::files::sync_data;

/// A sync starts once this much has been written since the start of the previous one.
const UNSYNCED_LEN_MIN_BYTES: usize = 8 << 20;

/// A regular file with at most one sync in progress. `flush` waits for it, and must be called.
pub(super) struct SyncingFile {
    file: Arc<File>,
    unsynced_len_bytes: usize,
    sync: Option<JoinHandle<io::Result<()>>>,
}

impl SyncingFile {
    pub(super) fn new(file: File) -> Self {
        SyncingFile { file: Arc::new(file), unsynced_len_bytes: 0, sync: None }
    }
}

impl Write for SyncingFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_len_bytes >= UNSYNCED_LEN_MIN_BYTES
            && self.sync.as_ref().is_none_or(JoinHandle::is_finished)
        {
            self.flush()?;
            let file = Arc::clone(&self.file);
            // Without a thread, the last sync does all the work.
            self.sync = Builder::new().name("sync".into()).spawn(move || sync_data(&file)).ok();
            self.unsynced_len_bytes = 0;
        }
        let count = self.file.write(bytes)?;
        self.unsynced_len_bytes += count;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        let Some(sync) = self.sync.take() else { return Ok(()) };
        sync.join().map_err(|_| io::Error::other("a sync thread failed"))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_file_is_synced_early_and_a_failure_is_reported() {
        let mut file = SyncingFile::new(tempfile::tempfile().expect("a file"));
        file.write_all(&vec![1; UNSYNCED_LEN_MIN_BYTES]).expect("written");
        assert!(file.sync.is_none());
        file.write_all(b"more").expect("written");
        assert!(file.sync.is_some());
        file.flush().expect("synced");
        file.sync = Some(std::thread::spawn(|| Err(io::ErrorKind::StorageFull.into())));
        assert_eq!(file.flush().expect_err("reported").kind(), io::ErrorKind::StorageFull);
    }
}
