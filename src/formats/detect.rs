//! Format detection: chooses the format and compression of a file, mainly from its first bytes.
//!
//! Well-known binary files that no registered format claims are rejected by name, because they
//! would otherwise be read as CSV.

use std::sync::Arc;

use super::compression::Compression;
use super::csv::Depth;
use super::source_file::SourceFile;
use super::{Detection, FileLayout, FormatOptions, InputFormat};
use crate::common::error::{Error, ErrorCode, Place, Result};

/// Detects the format and compression of a file, and inspects it with that format.
///
/// # Errors
/// When it cannot be read or is of no known format.
pub(crate) fn inspect(
    file: &Arc<SourceFile>,
    options: &FormatOptions,
    depth: Depth,
) -> Result<FileLayout> {
    // The footer of such a file is enough, and reading the head would cost another request.
    if let (format, Detection::Extension) = detect_format(&[], &file.name)
        && options.format.is_none_or(|wanted| wanted == format)
        && let Ok(layout) = format.reader().inspect(file, Compression::None, options, depth)
    {
        return Ok(layout);
    }
    let head = file.head(4096)?;
    if head.starts_with(b"version https://git-lfs") {
        return Err(Error::data("the file is a Git LFS pointer, not the data itself")
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))
            .hint("to download the data: git lfs pull"));
    }
    if let Some(error) = database_error(&head, &file.name) {
        return Err(error);
    }
    let has_signature =
        |format: InputFormat| format.reader().detect(&head, &file.name) == Detection::Signature;
    if let Some(what) = unsupported_kind(&head)
        && !InputFormat::all().any(has_signature)
    {
        return Err(Error::data(format!("unsupported file format: the file is {what}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))
            .hint("export it to CSV or Parquet, or extract it and query the extracted files"));
    }
    let compression = Compression::detect(&head);
    let head =
        if compression == Compression::None { head } else { decompress_head(file, compression)? };
    let (found, _) = detect_format(&head, &file.name);
    if let Some(wanted) = options.format
        && wanted != found
        && (found.capabilities().is_binary || wanted.capabilities().is_binary)
    {
        return Err(Error::data(format!(
            "cannot read the file as {wanted}: it looks like {found}"
        ))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(&file.name))
        .hint("to detect the format automatically: FROM 'path'"));
    }
    let format = options.format.unwrap_or(found);
    let is_binary = format.capabilities().is_binary;
    let compression = if is_binary { compression } else { compression.of_text(file) };
    format.reader().inspect(file, compression, options, depth)
}

/// The format with the strongest evidence, and that evidence.
fn detect_format(head: &[u8], name: &str) -> (InputFormat, Detection) {
    let all = InputFormat::all().map(|format| (format, format.reader().detect(head, name)));
    all.max_by_key(|(_, detection)| *detection).expect("FORMATS is not empty")
}

fn decompress_head(file: &Arc<SourceFile>, compression: Compression) -> Result<Vec<u8>> {
    use std::io::Read;
    let raw = file.head(256 * 1024)?;
    let mut head = Vec::new();
    let result = compression
        .decode(Box::new(std::io::Cursor::new(raw)))
        .and_then(|reader| reader.take(4096).read_to_end(&mut head));
    match result {
        Err(error) if head.is_empty() => Err(Error::data(format!("cannot decompress: {error}"))
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))),
        _ => Ok(head),
    }
}

/// The error for a DuckDB or SQLite database, if `head` is the start of one.
pub(crate) fn database_error(head: &[u8], name: &str) -> Option<Error> {
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    let argument =
        if is_plain { name.to_string() } else { format!("'{}'", name.replace('\'', r"'\''")) };
    // DuckDB writes a checksum, its signature and a 64-bit version number.
    let (what, export, query) =
        if matches!(head.get(8..16), Some([b'D', b'U', b'C', b'K', _, _, 0, 0])) {
            let export =
                format!("duckdb {argument} \"EXPORT DATABASE 'exported' (FORMAT parquet)\"");
            ("a DuckDB", export, "exported/my_table.parquet")
        } else if head.starts_with(b"SQLite format 3\0") {
            let export = format!(
                "sqlite3 -header -csv {argument} \"SELECT * FROM my_table\" > my_table.csv"
            );
            ("an SQLite", export, "my_table.csv")
        } else {
            return None;
        };
    let error = Error::data(format!("unsupported file format: the file is {what} database"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(name))
        .hint(format!("export the data: {export}"))
        .hint(format!("then query a table: FROM '{query}'"));
    Some(error)
}

/// The kind of a binary file that starts with a well-known signature of something else.
fn unsupported_kind(head: &[u8]) -> Option<&'static str> {
    const KINDS: [(&[u8], &str); 11] = [
        (b"PK\x03\x04", "a ZIP archive whose name does not end in .zip"),
        (b"FEA1", "a Feather version 1 file"),
        (b"Obj\x01", "an Avro file"),
        (b"ORC", "an ORC file"),
        (b"%PDF", "a PDF"),
        (b"\x89HDF", "an HDF5 file"),
        (b"\x89PNG", "an image"),
        (b"\xff\xd8\xff", "an image"),
        (b"7z\xbc\xaf", "a 7z archive"),
        (b"Rar!", "a RAR archive"),
        (b"\x7fELF", "an executable"),
    ];
    let is_text = !head.contains(&0);
    KINDS.iter().find(|(start, _)| !is_text && head.starts_with(start)).map(|(_, what)| *what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_strongest_evidence_decides() {
        let cases: [(&[u8], &str, InputFormat); 11] = [
            (b"a,b\n", "f", InputFormat::Csv),
            (b"a\tb\n", "f.xls", InputFormat::Csv),
            (b"PK\x03\x04", "F.XLSX", InputFormat::Excel),
            (b"[1, 2]", "f", InputFormat::Csv),
            (b"[1, 2]", "f.json.gz", InputFormat::Json),
            (b"", "f.json", InputFormat::Csv),
            (b"\xef\xbb\xbf {\"a\": 1}", "f.csv", InputFormat::Json),
            (b"ARROW1", "f.json", InputFormat::Arrow),
            (b"PAR1", "f.csv", InputFormat::Parquet),
            (b"ARROW1", "f.parquet", InputFormat::Parquet),
            (b"", "f.parq", InputFormat::Parquet),
        ];
        for (head, name, expected) in cases {
            assert_eq!(detect_format(head, name).0, expected, "{name}: {head:?}");
        }
    }
}
