//! Read-ahead on a thread of its own, which lets decompression overlap with parsing.

use std::io::{self, Cursor, Read};
use std::sync::mpsc::{Receiver, sync_channel};

const BLOCK_LEN_BYTES: usize = 256 * 1024;
const BLOCKS_WAITING_MAX: usize = 8;

/// The bytes of another reader. Its thread ends when this is dropped.
pub(super) struct ReadAhead {
    /// An empty block marks the end, so that a thread that died is not taken for it.
    blocks: Receiver<io::Result<Vec<u8>>>,
    block: Cursor<Vec<u8>>,
    is_finished: bool,
}

impl ReadAhead {
    pub(super) fn spawn(mut input: Box<dyn Read + Send>) -> io::Result<Self> {
        let (sender, blocks) = sync_channel(BLOCKS_WAITING_MAX);
        std::thread::Builder::new().name("swath-read-ahead".into()).spawn(move || {
            let mut is_last = false;
            while !is_last {
                let mut block = vec![0; BLOCK_LEN_BYTES];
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
        Ok(ReadAhead { blocks, block: Cursor::default(), is_finished: false })
    }
}

impl Read for ReadAhead {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if !self.is_finished && self.block.position() == self.block.get_ref().len() as u64 {
            let block =
                self.blocks.recv().map_err(|_| io::Error::other("the decoder failed"))??;
            self.is_finished = block.is_empty();
            self.block = Cursor::new(block);
        }
        self.block.read(buffer)
    }
}
