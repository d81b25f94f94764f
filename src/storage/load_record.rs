//! The load record: which versions of which files COPY INTO has loaded into a target.
//!
//! It is a set of parts. Each part is the URL-safe Base64 form of some [`FileKey`]s, so that it can
//! be stored as a name: that of an empty file in a journal, or of a transaction in a Delta log.
//!
//! The hashes and their encoding are a stored format.

use std::collections::HashSet;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use twox_hash::XxHash64;

use crate::common::error::{Error, ErrorCode, Result};

/// The hashes of the address of a file and of one version of it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FileKey {
    pub(crate) address: [u64; 2],
    version: u64,
}

impl FileKey {
    pub(crate) fn new(address: &[u8], version: &str) -> Self {
        FileKey {
            address: [0, 1].map(|seed| XxHash64::oneshot(seed, address)),
            version: XxHash64::oneshot(0, version.as_bytes()),
        }
    }

    pub(crate) fn encode(keys: &[FileKey]) -> String {
        let words = keys.iter().flat_map(|key| [key.address[0], key.address[1], key.version]);
        URL_SAFE_NO_PAD.encode(words.flat_map(u64::to_le_bytes).collect::<Vec<_>>())
    }

    fn decode(part: &str) -> Option<Vec<FileKey>> {
        let bytes = URL_SAFE_NO_PAD.decode(part).ok()?;
        let (words, []) = bytes.as_chunks::<8>() else { return None };
        let (keys, []) = words.as_chunks::<3>() else { return None };
        let keys = keys.iter().map(|key| key.map(u64::from_le_bytes));
        Some(keys.map(|[low, high, version]| FileKey { address: [low, high], version }).collect())
    }
}

/// The keys of some parts, sorted.
#[derive(Debug)]
pub(crate) struct LoadRecord(Vec<FileKey>);

impl LoadRecord {
    /// # Errors
    /// When a part is malformed. Ignoring it would load its files again.
    pub(crate) fn decode<'a>(parts: impl IntoIterator<Item = &'a String>) -> Result<Self> {
        let mut keys = Vec::new();
        for part in parts {
            keys.extend(FileKey::decode(part).ok_or_else(|| {
                Error::data(format!("the record of loaded files has an invalid entry: {part:.64}"))
                    .with_code(ErrorCode::BadFileFormat)
            })?);
        }
        keys.sort_unstable();
        Ok(LoadRecord(keys))
    }

    pub(crate) fn has_version(&self, key: &FileKey) -> bool {
        self.0.binary_search(key).is_ok()
    }

    /// Whether any version of the file was loaded.
    pub(crate) fn has_address(&self, key: &FileKey) -> bool {
        self.0.binary_search_by_key(&key.address, |known| known.address).is_ok()
    }
}

/// What one commit adds to the record.
#[derive(Debug)]
pub(crate) struct Load {
    /// The parts of the record when the files were chosen.
    pub(crate) base: HashSet<String>,
    pub(crate) files: Vec<FileKey>,
}

impl Load {
    /// The parts to add to a record that now has the parts `latest`.
    ///
    /// # Errors
    /// A transient one if another writer has loaded one of the files in the meantime, or has made
    /// the first load, which may have chosen other column types.
    pub(crate) fn new_parts(
        &self,
        latest: &HashSet<String>,
        keys_per_part: usize,
    ) -> Result<Vec<String>> {
        let added = LoadRecord::decode(latest.difference(&self.base))?;
        let was_overtaken = self.base.is_empty() && !latest.is_empty();
        if was_overtaken || self.files.iter().any(|key| added.has_address(key)) {
            return Err(Error::data(
                "another writer loaded files into the target at the same time",
            )
            .with_code(ErrorCode::SerializationFailure)
            .hint("nothing was written; run the statement again")
            .transient());
        }
        let parts = self.files.chunks(keys_per_part).map(FileKey::encode);
        Ok(parts.filter(|part| !latest.contains(part)).collect())
    }
}
