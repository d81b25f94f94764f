//! Documents: the entries of a load record that have no fixed length.
//!
//! A document is compressed and cut into parts. Each part starts with the hash of the whole and
//! with its offset, so the parts can be joined in any order, and however they were cut.

use std::collections::BTreeMap;
use std::io::Read;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::{Buf, BufMut};
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};
use swath_common::error::{Error, ErrorCode, Result};

use super::hash;

const HEADER_LEN_BYTES: usize = 12;
/// A part of a damaged record must not inflate without bound.
const CONTENT_LEN_MAX_BYTES: u64 = 1 << 30;

/// The compressed bytes of a document.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Document(Vec<u8>);

impl Document {
    pub(super) fn compress(content: &[u8]) -> Result<Self> {
        let mut bytes = Vec::new();
        let read = DeflateEncoder::new(content, Compression::default()).read_to_end(&mut bytes);
        read.map_err(|error| Error::internal(error.to_string()))?;
        Ok(Document(bytes))
    }

    pub(super) fn decompress(&self) -> Result<Vec<u8>> {
        let mut content = Vec::new();
        let mut decoder = DeflateDecoder::new(&self.0[..]).take(CONTENT_LEN_MAX_BYTES);
        decoder.read_to_end(&mut content).map_err(invalid_document)?;
        Ok(content)
    }

    /// Parts with at most so many bytes before Base64.
    pub(super) fn encode(&self, prefix: &str, len_max_bytes: usize) -> Vec<String> {
        let id = hash(&self.0);
        let chunk_len = len_max_bytes - HEADER_LEN_BYTES;
        let encode = |(idx, chunk): (usize, &[u8])| {
            let mut bytes = Vec::with_capacity(HEADER_LEN_BYTES + chunk.len());
            bytes.put_u64_le(id);
            bytes.put_u32_le((idx * chunk_len) as u32);
            bytes.put_slice(chunk);
            format!("{prefix}{}", URL_SAFE_NO_PAD.encode(bytes))
        };
        self.0.chunks(chunk_len).enumerate().map(encode).collect()
    }
}

pub(super) fn invalid_document(error: impl std::fmt::Display) -> Error {
    Error::data(format!("the record of loaded files has an invalid document: {error}"))
        .with_code(ErrorCode::BadFileFormat)
}

/// The offsets and bytes of the parts of some documents, by the hash of each document.
#[derive(Default)]
pub(super) struct Chunks(BTreeMap<u64, Vec<(usize, Vec<u8>)>>);

impl Chunks {
    /// Adds a part without its prefix. `None` if it is malformed.
    pub(super) fn add(&mut self, text: &str) -> Option<()> {
        let bytes = URL_SAFE_NO_PAD.decode(text).ok()?;
        let mut rest = &bytes[..];
        let id = rest.try_get_u64_le().ok()?;
        let offset = rest.try_get_u32_le().ok()? as usize;
        self.0.entry(id).or_default().push((offset, rest.to_vec()));
        Some(())
    }

    /// The documents that are complete. The loss of one makes no file count as new.
    pub(super) fn join(self) -> Vec<Document> {
        let join = |(id, mut chunks): (u64, Vec<(usize, Vec<u8>)>)| {
            chunks.sort_unstable();
            let mut bytes = Vec::new();
            for (offset, chunk) in chunks {
                let known_len = bytes.len().checked_sub(offset)?;
                bytes.extend(chunk.into_iter().skip(known_len));
            }
            (hash(&bytes) == id).then_some(Document(bytes))
        };
        self.0.into_iter().filter_map(join).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn join(parts: &[String]) -> Vec<Document> {
        let mut chunks = Chunks::default();
        parts.iter().rev().for_each(|part| chunks.add(part).expect("a piece"));
        chunks.join()
    }

    #[test]
    fn parts_join_however_they_were_cut() {
        let content =
            Vec::from_iter((0..500_u64).flat_map(|it| hash(it.to_le_bytes()).to_le_bytes()));
        let document = Document::compress(&content).expect("compressed");
        let [short, long] = [188, 1000].map(|len| document.encode("", len));
        for parts in [&short, &long, &[short.clone(), long.clone()].concat()] {
            assert_eq!(join(parts)[0].decompress().expect("whole"), content);
        }
        assert_eq!(join(&short[1..]), []);
        assert_eq!(join(&short[..short.len() - 1]), []);
    }
}
