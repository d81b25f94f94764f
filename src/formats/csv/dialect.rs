//! CSV dialect and options: the delimiter, quoting and encoding of one file, and the options of
//! `read_csv` that override what the sniffer detects.

use encoding_rs::Encoding;
use serde::{Deserialize, Serialize};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::values::parse::Notation;

use super::reject::OnError;

/// The value of `delim` for columns that are aligned with spaces, as in pandas.
const SPACE_RUNS: &str = r"\s+";

/// The syntax of one CSV file, as detected or as specified by the user.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Dialect {
    /// The first byte of the delimiter; `None` reads each line as one field.
    pub delimiter: Option<u8>,
    /// The remaining bytes of a delimiter such as `::` or `§`.
    pub delimiter_rest: Vec<u8>,
    /// Which spaces next to a delimiter belong to no field.
    pub padding: Padding,
    /// If the columns have a fixed width and no delimiter: the character at which each one starts.
    pub column_starts: Vec<usize>,
    /// Byte around a field that holds delimiters or newlines.
    pub quote: Option<u8>,
    /// Byte before a quote inside a quoted field, where quotes are not doubled.
    pub escape: Option<u8>,
    /// Byte that starts a comment line.
    pub comment: Option<u8>,
    /// Byte that ends a record: `\n` (also after `\r`), or `\r` alone.
    pub newline: u8,
    /// Lines before the header.
    pub skip_lines: usize,
    /// Whether the first record names the columns.
    pub header: bool,
    /// Whether unpaired quotes are an error. Otherwise they are ordinary characters.
    pub strict: bool,
    /// Whether spaces alone are a value, and empty lines at the end are rows: `delim => ''`.
    pub keeps_blank_lines: bool,
    /// The encoding of the bytes.
    pub encoding: &'static Encoding,
}

/// The spaces next to a delimiter that belong to no field.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Padding {
    /// Spaces are data.
    #[default]
    None,
    /// Those after it, as in `a, b`.
    After,
    /// Those on both sides, as in `a | b`. If the delimiter is a space, a run of spaces is one.
    Around,
    /// Those on both sides, and each line also starts and ends with a delimiter: `| a | b |`.
    Bordered,
}

impl Default for Dialect {
    fn default() -> Self {
        Dialect {
            delimiter: Some(b','),
            delimiter_rest: Vec::new(),
            padding: Padding::None,
            column_starts: Vec::new(),
            quote: Some(b'"'),
            escape: None,
            comment: None,
            newline: b'\n',
            skip_lines: 0,
            header: true,
            strict: true,
            keeps_blank_lines: false,
            encoding: encoding_rs::UTF_8,
        }
    }
}

impl Dialect {
    /// Whether tasks may start reading in the middle of a file.
    ///
    /// A comment line may contain any quotes, other encodings have no fixed newline byte, and a
    /// stray quote can be interpreted only after reading everything before it.
    pub fn is_splittable(&self) -> bool {
        self.comment.is_none()
            && self.strict
            && self.has_plain_delimiter()
            && self.encoding == encoding_rs::UTF_8
    }

    /// Whether fields are separated by one byte and nothing else.
    pub(crate) fn has_plain_delimiter(&self) -> bool {
        self.delimiter_rest.is_empty()
            && self.padding == Padding::None
            && self.column_starts.is_empty()
    }

    /// Whether the CSV writer, which takes a single byte, can write files with this delimiter.
    pub fn is_writable(&self) -> bool {
        self.has_plain_delimiter() && !self.keeps_blank_lines
            || self.delimiter_rest.is_empty() && self.delimiter.is_some_and(|it| it != b' ')
    }

    pub(crate) fn delimiter_bytes(&self) -> Vec<u8> {
        self.delimiter.iter().chain(&self.delimiter_rest).copied().collect()
    }

    /// The delimiter without its padding.
    pub fn delimiter_text(&self) -> Option<String> {
        self.delimiter.map(|_| String::from_utf8_lossy(&self.delimiter_bytes()).into_owned())
    }

    /// The value of `delim` that selects this delimiter and padding.
    pub fn delimiter_option(&self) -> Option<String> {
        let escape = |c: char| match c {
            '\t' => r"\t".to_string(),
            c if c.is_ascii_control() => format!(r"\x{:02x}", u32::from(c)),
            c => c.to_string(),
        };
        let text: String = self.delimiter_text()?.chars().map(escape).collect();
        Some(match self.padding {
            Padding::None => text,
            _ if text == " " => SPACE_RUNS.to_string(),
            _ if text.trim().is_empty() => text,
            Padding::After => format!("{text} "),
            Padding::Around | Padding::Bordered => format!(" {text} "),
        })
    }

    pub(super) fn with_delimiter(&self, bytes: &[u8], padding: Padding) -> Self {
        let delimiter_rest = bytes.get(1..).unwrap_or_default().to_vec();
        Dialect { delimiter: bytes.first().copied(), delimiter_rest, padding, ..self.clone() }
    }
}

/// The CSV options that the user specified. Those that are `None` are detected.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct CsvOptions {
    /// The first byte of `delim`.
    pub delimiter: Option<u8>,
    /// The remaining bytes of `delim`.
    pub delimiter_rest: Vec<u8>,
    /// The spaces that `delim` starts or ends with.
    pub padding: Padding,
    /// Whether `delim` is empty, so that each line is one value.
    pub reads_lines: bool,
    /// `quote`; the inner `None` switches quoting off.
    pub quote: Option<Option<u8>>,
    /// `escape`.
    pub escape: Option<Option<u8>>,
    /// `comment`.
    pub comment: Option<Option<u8>>,
    /// The last byte of `new_line`.
    pub newline: Option<u8>,
    /// `maximum_depth`, less the level of the record: how many levels a JSON column may have.
    pub nesting_max: Option<usize>,
    /// `header`.
    pub header: Option<bool>,
    /// `skip`: lines before the header.
    pub skip_lines: Option<usize>,
    /// `skip_footer`: lines after the last row.
    pub skip_footer: Option<usize>,
    /// `totals`: what to do with rows that add up others.
    pub totals: Option<TotalRows>,
    /// `encoding`.
    pub encoding: Option<&'static Encoding>,
    /// `nullstr`: strings that are NULL in every column.
    pub null_words: Option<Vec<String>>,
    /// `names`: the columns' names, in order.
    pub names: Option<Vec<String>>,
    /// `columns`: their names, in order, if the file has no header.
    pub names_without_header: Option<Vec<String>>,
    /// The columns of the table that COPY FROM reads the file into.
    pub declared_columns: Vec<super::sniff::declared::DeclaredColumn>,
    /// Whether the text is known to quote every string, so that quotes do not mark a row as data.
    pub quotes_all_strings: bool,
    /// In the outline of a sheet, the ascending offsets of the rows that have a formula which adds
    /// up its own column.
    pub formula_totals: Vec<u64>,
    /// The columns in which all quoted numbers are compared, which takes a pass over the file.
    pub compared_columns: Vec<String>,
    /// Whether the whole file decides on an encoding or escape that its sample leaves open.
    pub proves_dialect: bool,
    /// `normalize_names`: the names in the header become plain lower-case identifiers.
    pub normalizes_names: bool,
    /// `duckdb_names`: columns without a name are numbered from 0.
    pub has_duckdb_names: bool,
    /// `all_varchar`: no types are guessed.
    pub all_varchar: bool,
    /// `decimal`, `thousands`, `dateformat`, `timestampformat`.
    pub notation: Notation,
    /// `ragged`: what to do with rows of the wrong length.
    pub ragged: Ragged,
    /// `strict => false`: stray quotes are ordinary characters, and rows are padded or truncated.
    pub lenient: bool,
    /// `on_error`: what to do with values that do not fit their type.
    pub on_error: OnError,
    /// `max_rejects`: the maximum number of rejected rows.
    pub max_rejects: Option<u64>,
    /// `max_line_size`: the longest record that is read.
    pub record_len_max_bytes: Option<usize>,
    /// `sample_size`: the number of rows that are sampled from the start, or `usize::MAX` for all.
    pub sample_rows: Option<usize>,
}

impl CsvOptions {
    /// Sets the delimiter from the value of the option called `option`.
    pub fn set_delimiter(&mut self, option: &str, written: &str) -> Result<()> {
        self.reads_lines = written.is_empty();
        if self.reads_lines {
            (self.delimiter, self.delimiter_rest, self.padding) = (None, Vec::new(), Padding::None);
            return Ok(());
        }
        let text = unescape(written);
        let (bare, padding) = match text.trim_matches(' ') {
            SPACE_RUNS => (" ", Padding::Around),
            "" if text.len() > 1 => (text.as_str(), Padding::Around),
            "" => (text.as_str(), Padding::None),
            bare if text.starts_with(' ') => (bare, Padding::Around),
            bare if text.ends_with(' ') => (bare, Padding::After),
            bare => (bare, Padding::None),
        };
        let is_valid = |(_, rest): &(&u8, &[u8])| rest.is_empty() || !bare.contains(['\n', '\r']);
        let Some((first, rest)) = bare.as_bytes().split_first().filter(is_valid) else {
            return Err(Error::sql(format!(
                "option `{option}` must be one or more characters within a line, found {written:?}"
            ))
            .with_code(ErrorCode::InvalidParameterValue));
        };
        (self.delimiter, self.delimiter_rest, self.padding) =
            (Some(*first), rest.to_vec(), padding);
        Ok(())
    }

    /// Whether the first row may have another width than the table.
    pub(crate) fn takes_any_width(&self) -> bool {
        self.lenient || self.ragged != Ragged::Error
    }
}

/// What to do with the rows that are totals of others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum TotalRows {
    /// Skip all of them, and count them.
    Skip,
    /// Read them as data, even at the end of the file.
    Keep,
}

/// What to do with a row that has too few or too many fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Ragged {
    /// Stop with an error that names the line.
    #[default]
    Error,
    /// Pad short rows with NULL, and count them. Long rows are errors unless the extra fields are
    /// empty.
    Pad,
    /// Pad short rows with NULL and truncate long ones, and count both.
    Fit,
    /// Skip such rows and count them.
    Reject,
}

/// Replaces the escape sequences `\t`, `\x01`, `\u0001` and `\001`. Any other backslash stays.
fn unescape(written: &str) -> String {
    let decode = |escape: &str| {
        let (digits, radix) = match escape.as_bytes().first()? {
            b't' => return Some(('\t', 1)),
            b'x' => (1..3, 16),
            b'u' => (1..5, 16),
            _ => (0..3, 8),
        };
        let code = u32::from_str_radix(escape.get(digits.clone())?, radix).ok()?;
        Some((char::from_u32(code)?, digits.end))
    };
    let (mut text, mut rest) = (String::new(), written);
    while let Some((before, escape)) = rest.split_once('\\') {
        let (c, len) = decode(escape).unwrap_or(('\\', 0));
        text.push_str(before);
        text.push(c);
        rest = &escape[len..];
    }
    text + rest
}

/// Reads an option that must be one ASCII character; empty text means "none".
pub fn one_byte(option: &str, text: &str) -> Result<Option<u8>> {
    match text.as_bytes() {
        [] => Ok(None),
        [byte] if byte.is_ascii() => Ok(Some(*byte)),
        br"\t" => Ok(Some(b'\t')),
        _ => Err(Error::sql(format!("`{option}` must be a single ASCII character, got {text:?}"))
            .with_code(ErrorCode::InvalidParameterValue)
            .hint(format!("use {option} => ';' or {option} => '\\t'"))),
    }
}
