//! The options of COPY.
//!
//! They are those of PostgreSQL 15, without `WHERE`. `ENCODING` can be `UTF8`, `LATIN1`, `LATIN2`,
//! `LATIN9`, or `WIN1250` to `WIN1258`, but only `UTF8` with `binary`. A delimiter, quote or escape
//! must be a tab, a space or ASCII punctuation.

use std::borrow::Cow;

use datafusion::sql::sqlparser::tokenizer::Token;
use swath_engine::ErrorCode;

use crate::error::{ClientError, Result, sqlstate};
use crate::postgres::tokens::Tokens;
use crate::postgres::values::types::Column;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Kind {
    #[default]
    Text,
    Csv,
    Binary,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct CopyFormat {
    pub(super) kind: Kind,
    pub(super) has_header: bool,
    pub(super) checks_header: bool,
    pub(super) delimiter: u8,
    pub(super) quote: u8,
    pub(super) escape: u8,
    pub(super) null: String,
    pub(super) encoding: Encoding,
    pub(super) force_quote: ColumnList,
    pub(super) force_null: ColumnList,
    pub(super) force_not_null: ColumnList,
}

impl CopyFormat {
    /// Parses the options, in parentheses or in the older form without them.
    pub(super) fn parse(tokens: &mut Tokens<'_>, is_input: bool) -> Result<Self> {
        let mut format = CopyFormat::default();
        let (mut delimiter, mut quote, mut escape, mut null) = (None, None, None, None);
        let mut needs_csv = false;
        tokens.keywords("with");
        tokens.consume(&Token::LParen);
        while !tokens.is_at_end() && !tokens.consume(&Token::RParen) {
            let phrases = ["format", "force quote", "force null", "force not null"];
            let option = match tokens.one_of(&phrases) {
                Some("format") => tokens.value()?.to_lowercase(),
                Some(phrase) => phrase.replace(' ', "_"),
                None => tokens.name()?,
            };
            tokens.keywords("as");
            needs_csv |= option.starts_with("force") || option == "quote" || option == "escape";
            match option.as_str() {
                "text" => format.kind = Kind::Text,
                "csv" => format.kind = Kind::Csv,
                "binary" => format.kind = Kind::Binary,
                "header" => {
                    format.checks_header = is_input && tokens.keywords("match");
                    format.has_header = parse_switch(tokens);
                }
                // Rows are visible to everyone as soon as they are loaded.
                "freeze" if is_input => _ = parse_switch(tokens),
                "delimiter" => delimiter = Some(parse_character(tokens, &option)?),
                "quote" => quote = Some(parse_character(tokens, &option)?),
                "escape" => escape = Some(parse_character(tokens, &option)?),
                "null" => null = Some(tokens.value()?),
                "encoding" => format.encoding = Encoding::named(&tokens.value()?)?,
                "force_quote" if !is_input => format.force_quote = ColumnList::parse(tokens)?,
                "force_null" if is_input => format.force_null = ColumnList::parse(tokens)?,
                "force_not_null" if is_input => format.force_not_null = ColumnList::parse(tokens)?,
                _ => {
                    return Err(ClientError::unsupported(&format!("`{option}` in this COPY")).hint(
                        "the options are FORMAT text, csv or binary, HEADER, DELIMITER, NULL, QUOTE, \
                         ESCAPE and ENCODING; FORCE_QUOTE for output; FORCE_NULL and \
                         FORCE_NOT_NULL for input",
                    ));
                }
            }
            tokens.consume(&Token::Comma);
        }
        let is_csv = format.kind == Kind::Csv;
        let (usual_delimiter, usual_null) = if is_csv { (b',', "") } else { (b'\t', "\\N") };
        format.delimiter = delimiter.unwrap_or(usual_delimiter);
        format.quote = quote.unwrap_or(b'"');
        format.escape = escape.unwrap_or(format.quote);
        format.null = null.unwrap_or(usual_null.to_string());
        let problem = if needs_csv && !is_csv {
            "QUOTE, ESCAPE and the FORCE options require FORMAT csv"
        } else if [format.quote, b'\\'].contains(&format.delimiter) {
            "the delimiter cannot be the quote or a backslash"
        } else if format.kind == Kind::Binary && !matches!(format.encoding, Encoding::Utf8) {
            "FORMAT binary requires the encoding UTF8"
        } else {
            return Ok(format);
        };
        Err(ClientError::new(sqlstate::INVALID_VALUE, problem))
    }
}

/// The optional value of a boolean option.
fn parse_switch(tokens: &mut Tokens<'_>) -> bool {
    let value = tokens.peek().to_string().to_lowercase();
    let is_off = ["false", "off", "0"].contains(&value.trim_matches('\''));
    if is_off || ["true", "on", "1"].contains(&value.trim_matches('\'')) {
        tokens.advance();
    }
    !is_off
}

fn parse_character(tokens: &mut Tokens<'_>, option: &str) -> Result<u8> {
    match tokens.value()?.as_bytes() {
        [byte] if !byte.is_ascii_alphanumeric() && !b"\r\n".contains(byte) => Ok(*byte),
        _ => Err(ClientError::new(
            sqlstate::INVALID_VALUE,
            format!("the {option} must be a tab, a space or an ASCII punctuation character"),
        )),
    }
}

/// The columns that an option applies to.
#[derive(Debug, Clone, Default)]
pub(super) struct ColumnList {
    is_all: bool,
    names: Vec<String>,
}

impl ColumnList {
    fn parse(tokens: &mut Tokens<'_>) -> Result<Self> {
        let mut list = ColumnList { is_all: tokens.consume(&Token::Mul), names: Vec::new() };
        let is_enclosed = tokens.consume(&Token::LParen);
        while !list.is_all && (list.names.is_empty() || tokens.consume(&Token::Comma)) {
            list.names.push(tokens.name()?);
        }
        if is_enclosed && !tokens.consume(&Token::RParen) {
            return Err(tokens.expected("`)`"));
        }
        Ok(list)
    }

    /// For each column, whether it is listed.
    pub(super) fn resolve(&self, columns: &[Column]) -> Result<Vec<bool>> {
        let mut listed = vec![self.is_all; columns.len()];
        for name in &self.names {
            let exact = columns.iter().position(|column| column.name == *name);
            let similar = || columns.iter().position(|it| it.name.eq_ignore_ascii_case(name));
            let idx = exact.or_else(similar).ok_or_else(|| {
                let message = format!("column `{name}` is not among the copied columns");
                ClientError::new(ErrorCode::UndefinedColumn.sqlstate(), message)
            })?;
            listed[idx] = true;
        }
        Ok(listed)
    }
}

/// In all of these, no byte of another character looks like a delimiter or a quote.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum Encoding {
    #[default]
    Utf8,
    /// `encoding_rs` takes this name for Windows-1252.
    Latin1,
    SingleByte(&'static encoding_rs::Encoding),
}

impl Encoding {
    fn named(name: &str) -> Result<Self> {
        let letters = name.replace(|c: char| !c.is_ascii_alphanumeric(), "").to_lowercase();
        let known = match letters.as_str() {
            "utf8" | "unicode" | "sqlascii" => return Ok(Encoding::Utf8),
            "latin1" | "iso88591" => return Ok(Encoding::Latin1),
            "latin2" | "iso88592" => Some(encoding_rs::ISO_8859_2),
            "latin9" | "iso885915" => Some(encoding_rs::ISO_8859_15),
            other => other.strip_prefix("win125").or(other.strip_prefix("windows125")).and_then(
                |digit| encoding_rs::Encoding::for_label(format!("cp125{digit}").as_bytes()),
            ),
        };
        known.map(Encoding::SingleByte).ok_or_else(|| {
            ClientError::unsupported(&format!("the encoding '{name}'"))
                .hint("use UTF8, LATIN1, LATIN2, LATIN9, or one of WIN1250 to WIN1258")
        })
    }

    pub(super) fn decode(self, bytes: &[u8]) -> Result<Cow<'_, str>> {
        let text = match self {
            Encoding::Utf8 => str::from_utf8(bytes).ok().map(Cow::Borrowed),
            Encoding::Latin1 => Some(encoding_rs::mem::decode_latin1(bytes)),
            Encoding::SingleByte(own) => {
                own.decode_without_bom_handling_and_without_replacement(bytes)
            }
        };
        text.ok_or_else(|| {
            ClientError::new(sqlstate::INVALID_ENCODING, "the value is not valid in its encoding")
                .hint("name the encoding of the data, as in ENCODING 'LATIN1'")
        })
    }

    pub(super) fn encode(self, text: &str) -> Result<Vec<u8>> {
        let bytes = match self {
            Encoding::Utf8 => Some(text.as_bytes().to_vec()),
            Encoding::Latin1 => text.chars().map(|c| u8::try_from(c).ok()).collect(),
            Encoding::SingleByte(own) => {
                let (bytes, _, is_lossy) = own.encode(text);
                (!is_lossy).then(|| bytes.into_owned())
            }
        };
        bytes.ok_or_else(|| {
            let message = "a value has a character that the encoding lacks";
            ClientError::new(sqlstate::UNTRANSLATABLE, message).hint("use ENCODING 'UTF8'")
        })
    }
}
