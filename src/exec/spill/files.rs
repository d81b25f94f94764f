//! Spill files that hold no file descriptor while idle. A large sort has hundreds of them, and
//! DataFusion's own stay open.

use std::fs::File;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use datafusion::common::Result;
use datafusion::execution::spill_file::{SpillFile, SpillWriter, TempFileFactory};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryFutureExt, TryStreamExt};
use tempfile::{NamedTempFile, TempPath};
use tokio::io::AsyncReadExt;

/// At most this many sorted runs are open at once in a merge.
pub(crate) const MERGED_RUNS_MAX: usize = 20;
const READ_LEN_BYTES: usize = 128 << 10;

/// Creates spill files in a directory.
pub(crate) struct SpillFiles(pub(crate) PathBuf);

impl TempFileFactory for SpillFiles {
    fn create_temp_file(&self, _description: &str) -> Result<Arc<dyn SpillFile>> {
        Ok(Arc::new(Closed(NamedTempFile::new_in(&self.0)?.into_temp_path())))
    }
}

struct Closed(TempPath);

impl SpillFile for Closed {
    fn path(&self) -> Option<&Path> {
        Some(&self.0)
    }

    fn size(&self) -> Option<u64> {
        self.0.metadata().ok().map(|metadata| metadata.len())
    }

    fn read_stream(&self) -> Result<BoxStream<'static, Result<Bytes>>> {
        let next = |mut file: tokio::fs::File| async move {
            let mut bytes = BytesMut::with_capacity(READ_LEN_BYTES);
            Ok((file.read_buf(&mut bytes).await? > 0).then(|| (bytes.freeze(), file)))
        };
        let pieces = tokio::fs::File::open(self.0.to_path_buf())
            .map_ok(move |file| stream::try_unfold(file, next));
        Ok(pieces.try_flatten_stream().err_into().boxed())
    }

    fn open_writer(&self) -> Result<Box<dyn SpillWriter>> {
        Ok(Box::new(Open(File::options().append(true).open(&self.0)?)))
    }
}

struct Open(File);

impl Write for Open {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl SpillWriter for Open {
    fn finish(&mut self) -> Result<()> {
        Ok(())
    }
}
