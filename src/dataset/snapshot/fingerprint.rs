//! Fingerprints: a hash of what a load reads from a file, by which it is known under any name.
//!
//! Text is hashed without a byte order mark, and with `\n` at the end of each line, because
//! transfers and editors change those.

use std::hash::Hasher;
use std::io::{self, Read};
use std::sync::Arc;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_common::units::BOM_BYTES;
use swath_formats::compression::Compression;
use swath_formats::csv::Depth;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileColumn, FormatDetails, FormatOptions, Found, InputFormat, inspect};
use swath_storage::load_record::hash;
use twox_hash::XxHash64;

use crate::listing::LoadableFile;

const BUFFER_LEN_BYTES: u64 = 256 * 1024;
const SIGNATURE_LEN_BYTES: usize = 16;
/// A file is text if it has no zero among so many of its first bytes.
const HEAD_LEN_BYTES: u64 = 4096;

/// The fields `content` and `sheet` of an entry in the load record.
#[derive(Debug, Clone, Copy)]
pub struct Fingerprint {
    pub content: u64,
    pub sheet: u16,
}

impl Fingerprint {
    /// Reads the whole file. A record may have the ETag of a large object instead of its bytes, or
    /// text with its own line ends, so such a content is returned if it `is_recorded`.
    ///
    /// # Errors
    /// When the file cannot be read. Invalid content is left for its reader to report.
    pub fn read(
        LoadableFile { file, path_keys, .. }: &LoadableFile,
        options: &FormatOptions,
        is_recorded: impl Fn(u64) -> bool,
        commit_point: &CommitPoint,
    ) -> Result<Self> {
        let sheet = options.table.clone().or_else(|| find_sheet(file, options)).unwrap_or_default();
        // Equal files in different partitions have different rows.
        let mut hasher = XxHash64::with_seed(hash(&sheet));
        for (key, value) in path_keys.pairs(&file.name) {
            hasher.write(format!("{key}={}/", value.unwrap_or_default()).as_bytes());
        }
        let checksum = file.as_object().filter(|_| !file.is_small()).and_then(|it| it.checksum());
        let by_tag =
            checksum.map(|it| hash(format!("{} {} {it}", hasher.finish(), file.identity.len)));
        let sheet = hash(&sheet) as u16;
        if let Some(content) = by_tag.filter(|content| is_recorded(*content)) {
            return Ok(Fingerprint { content, sheet });
        }
        let hashes = match Compression::detect(&file.head(SIGNATURE_LEN_BYTES)?) {
            Compression::None => hash_bytes(file, Compression::None, hasher, commit_point)?,
            compression => hash_bytes(file, compression, hasher.clone(), commit_point)
                .or_else(|_| hash_bytes(file, Compression::None, hasher, commit_point))?,
        };
        let content = match hashes.text {
            Some(text) if !is_recorded(hashes.bytes) => text,
            _ => hashes.bytes,
        };
        Ok(Fingerprint { content, sheet })
    }
}

struct Hashes {
    bytes: u64,
    /// `None` for a binary file.
    text: Option<u64>,
}

fn hash_bytes(
    file: &Arc<SourceFile>,
    compression: Compression,
    mut hasher: XxHash64,
    commit_point: &CommitPoint,
) -> Result<Hashes> {
    let fail = |error: io::Error| Error::io("read", &file.name, &error);
    let mut reader = compression.decode(file.read_all()?).map_err(fail)?;
    let mut head = Vec::with_capacity(HEAD_LEN_BYTES as usize);
    reader.by_ref().take(HEAD_LEN_BYTES).read_to_end(&mut head).map_err(fail)?;
    let mut text = None;
    if !head.contains(&0) {
        let mut lines = LineHasher { hasher: hasher.clone(), last: b'\n' };
        lines.write(head.strip_prefix(BOM_BYTES).unwrap_or(&head));
        text = Some(lines);
    }
    hasher.write(&head);
    let mut buffer = vec![0; file.identity.len.clamp(4096, BUFFER_LEN_BYTES) as usize];
    loop {
        commit_point.check()?;
        let len = reader.read(&mut buffer).map_err(fail)?;
        if len == 0 {
            return Ok(Hashes { bytes: hasher.finish(), text: text.map(LineHasher::finish) });
        }
        hasher.write(&buffer[..len]);
        if let Some(lines) = &mut text {
            lines.write(&buffer[..len]);
        }
    }
}

/// Hashes text as if each of its lines ended with `\n`.
struct LineHasher {
    hasher: XxHash64,
    /// The last byte that was written.
    last: u8,
}

impl LineHasher {
    fn write(&mut self, mut bytes: &[u8]) {
        let Some(&last) = bytes.last() else { return };
        if self.last == b'\r' {
            bytes = bytes.strip_prefix(b"\n").unwrap_or(bytes);
        }
        self.last = last;
        if !bytes.contains(&b'\r') {
            self.hasher.write(bytes);
            return;
        }
        for (idx, line) in bytes.split(|byte| *byte == b'\r').enumerate() {
            if idx > 0 && !line.starts_with(b"\n") {
                self.hasher.write(b"\n");
            }
            self.hasher.write(line);
        }
    }

    fn finish(mut self) -> u64 {
        if !matches!(self.last, b'\r' | b'\n') {
            self.hasher.write(b"\n");
        }
        self.hasher.finish()
    }
}

/// Whether the options or the name of a file say that it is a workbook.
pub fn is_workbook(file: &SourceFile, options: &FormatOptions) -> bool {
    options.format == Some(InputFormat::Excel)
        || InputFormat::Excel.reader().has_extension(&file.name.to_lowercase())
}

/// The name of the sheet that the options choose, if the file is a workbook.
fn find_sheet(file: &Arc<SourceFile>, options: &FormatOptions) -> Option<String> {
    match is_workbook(file, options).then(|| inspect(file, options, Depth::Head))?.ok()?.details {
        FormatDetails::Excel(layout) => layout.sheet_name().map(String::from),
        _ => None,
    }
}

/// Whether a file has only column names. Many exports of a day without data are equal in that way.
pub fn has_no_values(file: &Arc<SourceFile>, options: &FormatOptions) -> bool {
    let is_empty = |it: &FileColumn| matches!(&it.found, Found::Sniffed(seen) if seen.is_empty());
    inspect(file, options, Depth::Head).is_ok_and(|layout| match layout.parquet() {
        Some(footer) => footer.row_count(file).is_ok_and(|count| count == 0),
        None => layout.columns.iter().all(is_empty),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn line_ends_do_not_change_the_hash_wherever_the_text_is_split() {
        for text in ["a\n\nb\n", "a\r\n\r\nb\r\n", "a\r\rb\r", "a\r\n\nb"] {
            for at in 0..=text.len() {
                let mut lines = LineHasher { hasher: XxHash64::with_seed(0), last: b'\n' };
                let (start, end) = text.as_bytes().split_at(at);
                lines.write(start);
                lines.write(end);
                assert_eq!(lines.finish(), hash("a\n\nb\n"), "{text:?} at {at}");
            }
        }
    }
}
