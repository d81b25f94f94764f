//! The central directory of a ZIP archive: the paths and positions of its members.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::Arc;

use encoding_rs::Encoding;
use swath_common::error::{Error, ErrorKind, Place, Result};
use swath_common::units::format_bytes;
use zip::ZipArchive;
use zip::result::ZipError;

use super::{Entry, corrupt};
use crate::source_file::SourceFile;

/// The directory is read in blocks of this length, each of which is one request to an object store.
const BLOCK_LEN_BYTES: u64 = 256 * 1024;
/// Bounds the time and memory that are spent before the members can be counted.
///
/// Limit (Reading): Size of the list of members of a ZIP archive
const DIRECTORY_LEN_MAX_BYTES: u64 = 50_000_000;

/// The contents of an archive. Paths are relative and separated by `/`.
#[derive(Debug, Default)]
pub struct Directory {
    /// The regular files, by path. Of several with one path, the last is kept, as by `unzip -o`.
    pub files: BTreeMap<String, Entry>,
    /// The paths of the symbolic links.
    pub links: Vec<String>,
    /// Whether a path occurs more than once.
    pub has_duplicates: bool,
    /// The encoding that was assumed for names that are not UTF-8, if there are any.
    pub guessed_encoding: Option<&'static str>,
}

impl Directory {
    /// Reads the directory at the end of an archive.
    ///
    /// # Errors
    /// When the file cannot be read, is not a complete archive, or has too large a directory.
    pub fn read(file: &Arc<SourceFile>) -> Result<Self> {
        let fail = |error: ZipError| match error {
            ZipError::Io(error) if error.kind() != io::ErrorKind::UnexpectedEof => {
                Error::io("read the ZIP archive", &file.name, &error)
            }
            ZipError::InvalidArchive(_) | ZipError::Io(_) => {
                corrupt(&file.name, "its list of members is missing or damaged")
            }
            other => corrupt(&file.name, other),
        };
        // While a nested archive is open, it is not decompressed again for each block.
        let _open = file.open()?;
        let blocks = Blocks { file, position: 0, start: 0, block: Vec::new(), len_read: 0 };
        let archive = ZipArchive::new(blocks).map_err(fail)?;
        let is_legacy = |name: &&[u8]| std::str::from_utf8(name).is_err();
        let legacy: Vec<&[u8]> = archive.file_names_raw().filter(is_legacy).collect();
        let encoding = guess_encoding(&legacy.join(&b' '));
        let mut directory = Directory {
            has_duplicates: archive.has_duplicate_names(),
            guessed_encoding: (!legacy.is_empty())
                .then(|| encoding.map_or("IBM437", Encoding::name)),
            ..Directory::default()
        };
        for idx in 0..archive.len() {
            let member = archive.by_index_data(idx).map_err(fail)?;
            let name = match encoding.filter(|_| is_legacy(&member.name_raw())) {
                Some(encoding) => encoding.decode_without_bom_handling(member.name_raw()).0,
                None => member.name().map_err(fail)?,
            };
            if name.ends_with(['/', '\\']) {
                continue;
            }
            let path = normalize(&name);
            if member.is_symlink() {
                directory.links.push(path);
                continue;
            }
            let entry = Entry {
                header_start: member.header_start(),
                compressed_len: member.compressed_size(),
                len: member.size(),
                crc32: member.crc32(),
            };
            directory.has_duplicates |= directory.files.insert(path, entry).is_some();
        }
        Ok(directory)
    }

    /// Whether this is an Office or OpenDocument file, such as a workbook. These are ZIP files too.
    pub fn is_document(&self) -> bool {
        let has = |path: &str| self.files.contains_key(path);
        has("[Content_Types].xml") || has("mimetype") && has("content.xml")
    }
}

/// Some Windows tools separate with backslashes, and some tools store absolute paths.
fn normalize(name: &str) -> String {
    let parts = name.split(['/', '\\']).filter(|part| !matches!(*part, "" | "." | ".."));
    parts.collect::<Vec<_>>().join("/")
}

/// The code page of names that are not UTF-8; `None` for code page 437, which the format specifies.
/// Windows uses the code page of its language instead, which matters for non-Latin scripts.
fn guess_encoding(names: &[u8]) -> Option<&'static Encoding> {
    use encoding_rs::{BIG5, EUC_KR, GBK, IBM866, SHIFT_JIS};
    // Accented letters are scattered among ASCII letters, and would be taken for two-byte codes.
    let is_dense = |bytes: &[u8]| bytes.iter().filter(|byte| !byte.is_ascii()).count() >= 3;
    if !names.windows(5).any(is_dense) {
        return None;
    }
    let mut detector = chardetng::EncodingDetector::new(chardetng::Iso2022JpDetection::Deny);
    detector.feed(names, true);
    let guess = detector.guess(None, chardetng::Utf8Detection::Deny);
    [BIG5, EUC_KR, GBK, IBM866, SHIFT_JIS].contains(&guess).then_some(guess)
}

/// A seekable reader that holds one block of a file.
struct Blocks<'a> {
    file: &'a Arc<SourceFile>,
    position: u64,
    start: u64,
    block: Vec<u8>,
    len_read: u64,
}

impl Blocks<'_> {
    fn load(&mut self) -> Result<()> {
        if self.len_read > DIRECTORY_LEN_MAX_BYTES {
            let limit = format_bytes(DIRECTORY_LEN_MAX_BYTES);
            let message = format!("the ZIP archive has a list of members of more than {limit}");
            let error = Error::new(ErrorKind::Limit, message).at(Place::file(&self.file.name));
            return Err(error.hint("extract the archive and query the extracted files"));
        }
        // Blocks are aligned to the end of the file, so that a short directory is in one of them.
        let len = self.file.identity.len;
        let end = len - (len - 1 - self.position) / BLOCK_LEN_BYTES * BLOCK_LEN_BYTES;
        let start = end.saturating_sub(BLOCK_LEN_BYTES);
        let mut block = vec![0; (end - start) as usize];
        self.file.read_at(&mut block, start)?;
        self.len_read += end - start;
        (self.start, self.block) = (start, block);
        Ok(())
    }
}

impl Read for Blocks<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.position >= self.file.identity.len {
            return Ok(0);
        }
        if !(self.start..self.start + self.block.len() as u64).contains(&self.position) {
            self.load()?;
        }
        let mut rest = &self.block[(self.position - self.start) as usize..];
        let count = rest.read(buffer)?;
        self.position += count as u64;
        Ok(count)
    }
}

impl Seek for Blocks<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::End(offset) => self.file.identity.len.checked_add_signed(offset),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(self.position)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn legacy_names_are_code_page_437_unless_they_are_in_another_script() {
        for name in [&b"m\x81nchen.csv"[..], b"gr\x94\xe1e.csv", b"\x82t\x82.csv"] {
            assert_eq!(guess_encoding(name), None);
        }
        for (name, encoding) in [
            ("売上データ.csv", encoding_rs::SHIFT_JIS),
            ("销售数据报表.csv", encoding_rs::GBK),
            ("продажи за год.csv", encoding_rs::IBM866),
        ] {
            assert_eq!(guess_encoding(&encoding.encode(name).0), Some(encoding), "{name}");
        }
    }

    #[test]
    fn paths_stay_inside_the_archive() {
        for name in ["a/b.csv", "a\\b.csv", "/a//b.csv", "./a/b.csv", "../a/b.csv"] {
            assert_eq!(normalize(name), "a/b.csv");
        }
    }
}
