//! Format detection: chooses the format and compression of a file, mainly from its first bytes.
//!
//! Well-known binary files and markup that no registered format claims are rejected by name,
//! because they would otherwise be read as CSV.

use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Place, Result};

use super::compression::Compression;
use super::csv::Depth;
use super::csv::dialect::{CsvOptions, Ragged};
use super::csv::reject::OnError;
use super::source_file::SourceFile;
use super::{Detection, FileLayout, FormatOptions, InputFormat, sqlite};

/// Detects the format and compression of a file, and inspects it with that format.
///
/// # Errors
/// When it cannot be read or is of no known format.
pub fn inspect(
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
    // Another process may be writing to a database, and reading its head would then fail.
    if options.format.is_none_or(|wanted| wanted == InputFormat::Sqlite)
        && sqlite::is_local_database(file)
    {
        return InputFormat::Sqlite.reader().inspect(file, Compression::None, options, depth);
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
    if let Some(error) = markup_error(&head, &file.name, options.format) {
        return Err(error);
    }
    let (found, _) = detect_format(&head, &file.name);
    if is_tar(&head) && !found.capabilities().is_binary && !skips_lines(&options.csv) {
        return Err(Error::data("unsupported file format: the file is a tar archive")
            .with_code(ErrorCode::BadFileFormat)
            .at(Place::file(&file.name))
            .hint("extract it with tar -xf, and query the extracted files"));
    }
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
    let compression = if is_binary { compression } else { compression.for_text_file(file) };
    format.reader().inspect(file, compression, options, depth)
}

/// The format with the strongest evidence, and that evidence.
pub(crate) fn detect_format(head: &[u8], name: &str) -> (InputFormat, Detection) {
    let all = InputFormat::all().map(|format| (format, format.reader().detect(head, name)));
    all.max_by_key(|(_, detection)| *detection).expect("FORMATS is not empty")
}

/// Whether a file starts with a POSIX or GNU tar header.
fn is_tar(head: &[u8]) -> bool {
    matches!(head.get(257..265), Some(b"ustar\x0000" | b"ustar  \0"))
}

/// Whether the options skip lines that are not rows, with which the text in a tar file can be read.
fn skips_lines(options: &CsvOptions) -> bool {
    options.skip_lines.is_some()
        || options.skip_footer.is_some()
        || options.ragged == Ragged::Reject
        || options.on_error == OnError::Reject
}

/// The first bytes of a file, at most 4096 and decompressed if it is compressed.
pub fn read_content_head(file: &Arc<SourceFile>) -> Result<Vec<u8>> {
    let head = file.head(4096)?;
    match Compression::detect(&head) {
        Compression::None => Ok(head),
        compression => decompress_head(file, compression),
    }
}

fn decompress_head(file: &Arc<SourceFile>, compression: Compression) -> Result<Vec<u8>> {
    use std::io::Read;
    let raw = file.head(compression.stored_len_for(4096))?;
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

/// The error for a DuckDB database, if `head` is the start of one.
pub fn database_error(head: &[u8], name: &str) -> Option<Error> {
    // DuckDB writes a checksum, its signature and a 64-bit version number.
    if !matches!(head.get(8..16), Some([b'D', b'U', b'C', b'K', _, _, 0, 0])) {
        return None;
    }
    let is_plain = name.chars().all(|c| c.is_alphanumeric() || "/._-".contains(c));
    let argument =
        if is_plain { name.to_string() } else { format!("'{}'", name.replace('\'', r"'\''")) };
    let export = format!("duckdb {argument} \"EXPORT DATABASE 'exported' (FORMAT parquet)\"");
    let error = Error::data("unsupported file format: the file is a DuckDB database")
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(name))
        .hint(format!("export the data: {export}"))
        .hint("then query a table with FROM 'exported/my_table.parquet', or load all with IMPORT DATABASE 'exported'");
    Some(error)
}

/// The error for the HTML or XML that many applications export under the name of a workbook. Under
/// another name, only a whole document is rejected, and not if the user chose a text format.
fn markup_error(head: &[u8], name: &str, wanted: Option<InputFormat>) -> Option<Error> {
    let is_workbook = wanted == Some(InputFormat::Excel)
        || InputFormat::Excel
            .reader()
            .has_extension(Compression::strip_extension(&name.to_lowercase()));
    let what = markup_kind(head, is_workbook).filter(|_| is_workbook || wanted.is_none())?;
    let error = Error::data(format!("unsupported file format: the file is {what}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(name))
        .hint("if it holds a table, open it in a spreadsheet program and save it as .xlsx or CSV");
    Some(error)
}

/// The kind of markup that a file starts with. A fragment has no document type declaration.
fn markup_kind(head: &[u8], allows_fragment: bool) -> Option<&'static str> {
    let first = head.iter().find(|byte| byte.is_ascii_graphic())?;
    if !matches!(first, b'<' | b'M' | b'm') {
        return None;
    }
    let text = encoding_rs::UTF_8.decode(head).0.trim_start().to_ascii_lowercase();
    let has = |part: &str| text.contains(part);
    let is_xml = text.starts_with("<?xml") || text.starts_with("<workbook");
    if is_xml
        && has("urn:schemas-microsoft-com:office:spreadsheet")
        && has("workbook")
        && !has("<html")
    {
        Some("an XML Spreadsheet 2003 document")
    } else if is_xml && has("<office:document") {
        Some("a flat OpenDocument file (XML)")
    } else if text.starts_with("<!doctype html") || find_root_element(&text) == Some("html") {
        Some("an HTML document")
    } else if !allows_fragment {
        (text.starts_with("<?xml") || find_root_element(&text).is_some())
            .then_some("an XML document")
    } else if text.starts_with("mime-version:") {
        Some("an HTML archive (MHTML)")
    } else if text.starts_with('<')
        && ["<html", "<table", "<head>", "<meta ", "<style"].into_iter().any(has)
    {
        Some("an HTML document")
    } else {
        (is_xml || find_root_element(&text).is_some()).then_some("an XML document")
    }
}

/// The name of an element that encloses other elements and the rest of the text. Fields such as
/// `<5`, `<DATE>` and `<b>bold</b>` do not.
fn find_root_element(mut text: &str) -> Option<&str> {
    while text.starts_with("<!") || text.starts_with("<?") {
        let end = if text.starts_with("<!--") { "-->" } else { ">" };
        text = text.split_once(end)?.1.trim_start();
    }
    let (tag, content) = text.strip_prefix('<')?.split_once('>')?;
    let name = tag.split(char::is_whitespace).next()?;
    let is_name = name.starts_with(char::is_alphabetic)
        && name.chars().all(|c| c.is_alphanumeric() || "_-.:".contains(c));
    let has_elements =
        content.trim_start().starts_with('<') && (content.contains("</") || content.contains("/>"));
    let is_enclosed = match content.split_once(&format!("</{name}>")) {
        Some((_, after)) => after.trim().is_empty(),
        // The text is the start of a long file, of which most lines have a tag.
        None => {
            let tagged_count = content.lines().filter(|line| line.contains('<')).count();
            tagged_count * 2 >= content.lines().count()
        }
    };
    (is_name && has_elements && is_enclosed).then_some(name)
}

/// The kind of a binary file that starts with a well-known signature of something else.
fn unsupported_kind(head: &[u8]) -> Option<&'static str> {
    const KINDS: [(&[u8], &str); 10] = [
        (b"PK\x03\x04", "a ZIP archive whose name does not end in .zip"),
        (b"FEA1", "a Feather version 1 file"),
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
    fn markup_is_named() {
        let utf16: Vec<u8> = "\u{feff}<TABLE>".encode_utf16().flat_map(u16::to_le_bytes).collect();
        let xml = b"<?xml version='1.0'?><Workbook xmlns='urn:schemas-microsoft-com:office:spreadsheet'><Table>";
        let (html, csv) = (Some("an HTML document"), Some(InputFormat::Csv));
        let check =
            |head: &[u8], name: &str, wanted: Option<InputFormat>, expected: Option<&str>| {
                let found =
                    markup_error(head, name, wanted).map(|error| error.message().to_string());
                let expected =
                    expected.map(|what| format!("unsupported file format: the file is {what}"));
                assert_eq!(found, expected, "{name}: {head:?}");
            };
        check(b"\xef\xbb\xbf\r\n<html>", "f.XLS", None, html);
        check(b"<div><table>", "f.xls.gz", csv, html);
        check(&utf16, "f", Some(InputFormat::Excel), html);
        check(b"<!DOCTYPE html>", "f.csv", None, html);
        check(b"MIME-Version: 1.0", "f.xls", None, Some("an HTML archive (MHTML)"));
        check(xml, "f.xml", None, Some("an XML Spreadsheet 2003 document"));
        check(b"<!DOCTYPE html>", "f.html", csv, None);
        let document = Some("an XML document");
        check(b"<?xml version='1.0'?>\n<books>", "f.xml", None, document);
        check(b"<!-- a > b -->\n<books n='2'>\n<book/>\n</books>\n", "f.csv", None, document);
        check(b"<html>\n<body>Not found</body>", "f.csv", None, html);
        check(b"<?xml version='1.0'?>\n<books>", "f.xml", csv, None);
        check(b"<5,>10\n<5,<a/>\n", "f.csv", None, None);
        check(b"<p><b>a</b></p>,1\n", "f.csv", None, None);
        check(b"<unk>\n<s>\n</s>\nthe\nof\nand\n", "f.txt", None, None);
        check(b"<table>,count\n", "f.csv", None, None);
        check(b"<TICKER>,<DATE>\n", "f.xls", None, None);
        check(b"markup,n\n<table>,1\n", "f.xls", None, None);
    }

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
