//! Read-ahead on a thread of its own, which lets decompression overlap with parsing.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, Sender, channel, sync_channel};

use swath_common::platform::threads::spawn_detached;

const BLOCK_LEN_BYTES: usize = 256 * 1024;
const BLOCKS_WAITING_MAX: usize = 8;

/// The bytes of another reader. Its thread ends when this is dropped.
pub(super) struct ReadAhead {
    /// An empty block marks the end, so that a thread that died is not taken for it.
    blocks: Receiver<io::Result<Vec<u8>>>,
    /// Returns the blocks that were read, to be filled again.
    spent: Sender<Vec<u8>>,
    block: Cursor<Vec<u8>>,
    is_finished: bool,
}

impl ReadAhead {
    pub(super) fn spawn(mut input: Box<dyn Read + Send>) -> io::Result<Self> {
        let (sender, blocks) = sync_channel(BLOCKS_WAITING_MAX);
        let (spent, reusable) = channel::<Vec<u8>>();
        spawn_detached("swath-read-ahead", move || {
            let mut is_last = false;
            while !is_last {
                let mut block = reusable.try_recv().unwrap_or_default();
                block.resize(BLOCK_LEN_BYTES, 0);
                let block = match input.read(&mut block) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    Err(error) => Err(error),
                    Ok(len) => {
                        block.truncate(len);
                        Ok(block)
                    }
                };
                is_last = !block.as_ref().is_ok_and(|block| !block.is_empty());
                is_last |= sender.send(block).is_err();
            }
        })?;
        Ok(ReadAhead { blocks, spent, block: Cursor::default(), is_finished: false })
    }
}

impl Read for ReadAhead {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.is_finished && self.block.position() == self.block.get_ref().len() as u64 {
            let block =
                self.blocks.recv().map_err(|_| io::Error::other("the decoder failed"))??;
            self.is_finished = block.is_empty();
            let _ = self
                .spent
                .send(std::mem::replace(&mut self.block, Cursor::new(block)).into_inner());
        }
        self.block.read(buffer)
    }
}
