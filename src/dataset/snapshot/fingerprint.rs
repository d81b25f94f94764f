//! Fingerprints: a hash of what a load reads from a file, by which it is known under any name.

use std::hash::Hasher;
use std::io::{self, Read};
use std::sync::Arc;

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_formats::compression::Compression;
use swath_formats::csv::Depth;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileColumn, FormatDetails, FormatOptions, Found, InputFormat, inspect};
use swath_storage::load_record::hash;
use twox_hash::XxHash64;

use crate::listing::LoadableFile;

const BUFFER_LEN_BYTES: u64 = 256 * 1024;
const SIGNATURE_LEN_BYTES: usize = 16;

/// The fields `content` and `sheet` of an entry in the load record.
#[derive(Debug, Clone, Copy)]
pub struct Fingerprint {
    pub content: u64,
    pub sheet: u16,
}

impl Fingerprint {
    /// Reads the whole file. Version 2 of the record has the ETag of a large object instead of its
    /// bytes, so such a content is returned if it `is_recorded`.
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
        let content = match by_tag.filter(|content| is_recorded(*content)) {
            Some(content) => content,
            None => match Compression::detect(&file.head(SIGNATURE_LEN_BYTES)?) {
                Compression::None => hash_bytes(file, Compression::None, hasher, commit_point)?,
                compression => hash_bytes(file, compression, hasher.clone(), commit_point)
                    .or_else(|_| hash_bytes(file, Compression::None, hasher, commit_point))?,
            },
        };
        Ok(Fingerprint { content, sheet: hash(&sheet) as u16 })
    }
}

fn hash_bytes(
    file: &Arc<SourceFile>,
    compression: Compression,
    mut hasher: XxHash64,
    commit_point: &CommitPoint,
) -> Result<u64> {
    let fail = |error: io::Error| Error::io("read", &file.name, &error);
    let mut reader = compression.decode(file.read_all()?).map_err(fail)?;
    let mut buffer = vec![0; file.identity.len.clamp(4096, BUFFER_LEN_BYTES) as usize];
    loop {
        commit_point.check()?;
        match reader.read(&mut buffer).map_err(fail)? {
            0 => return Ok(hasher.finish()),
            len => hasher.write(&buffer[..len]),
        }
    }
}

/// The name of the sheet that the options choose, if the file is a workbook.
fn find_sheet(file: &Arc<SourceFile>, options: &FormatOptions) -> Option<String> {
    let is_workbook = options.format == Some(InputFormat::Excel)
        || InputFormat::Excel.reader().has_extension(&file.name.to_lowercase());
    match is_workbook.then(|| inspect(file, options, Depth::Head))?.ok()?.details {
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
