//! The values of read options, and their conversion to what an option takes.

use std::ops::RangeBounds;

use chrono::format::{Item, StrftimeItems};
use encoding_rs::Encoding;
use swath_common::error::{Error, ErrorCode, Result};

use super::{OptionDoc, ParseType};
use crate::provider::FILENAME;

/// The value of one option.
#[derive(Debug, Clone, PartialEq)]
pub enum OptionValue {
    /// `'text'`.
    Text(String),
    /// A number.
    Number(i64),
    /// `true` or `false`.
    Flag(bool),
    /// `['a', 'b']`.
    List(Vec<String>),
    /// `{'column': 'TYPE'}`.
    Map(Vec<(String, String)>),
    /// `NULL`.
    Null,
}

impl OptionValue {
    /// Parses the value of a command-line flag: `;`, `true`, `a,b`, `id=BIGINT,day=DATE`.
    ///
    /// # Errors
    /// When the option expects another kind of value.
    pub fn parse(option: &OptionDoc, text: &str) -> Result<Self> {
        let wanted = match option.value {
            "BOOL" => "true or false",
            "MAP" => "of the form name=TYPE,name=TYPE",
            _ => "a number",
        };
        let fail = || wrong(option.name, wanted, &OptionValue::Text(text.into()));
        Ok(match option.value {
            "BOOL" => match text {
                "true" => OptionValue::Flag(true),
                "false" => OptionValue::Flag(false),
                _ if option.name == FILENAME => OptionValue::Text(text.to_string()),
                _ => return Err(fail()),
            },
            "LINES" | "ROWS" | "BYTES" | "NUMBER" => {
                OptionValue::Number(text.parse().map_err(|_| fail())?)
            }
            "LIST" => OptionValue::List(text.split(',').map(str::to_string).collect()),
            // As in `read_csv`: `{'year': 'VARCHAR'}`.
            "MAP" if text.trim().starts_with('{') => {
                let plain = |text: &str| text.trim().trim_matches(['\'', '"']).to_string();
                let pairs = text.trim().trim_matches(['{', '}']);
                let pairs = split_types(pairs).into_iter().map(|pair| {
                    let (name, type_name) = pair.split_once(':')?;
                    Some((plain(name), plain(type_name)))
                });
                OptionValue::Map(pairs.collect::<Option<_>>().ok_or_else(fail)?)
            }
            "MAP" if !text.contains('=') => OptionValue::List(split_types(text)),
            "MAP" => {
                let pairs = split_types(text).into_iter().map(|pair| {
                    let (name, type_name) = pair.split_once('=')?;
                    Some((name.to_string(), type_name.to_string()))
                });
                OptionValue::Map(pairs.collect::<Option<_>>().ok_or_else(fail)?)
            }
            _ => OptionValue::Text(text.to_string()),
        })
    }
}

/// Splits `a=INT,b=DECIMAL(10,2)` at the commas between types.
fn split_types(text: &str) -> Vec<String> {
    let mut open_count = 0;
    let parts = text.split(|byte| {
        open_count += i32::from(byte == '(') - i32::from(byte == ')');
        byte == ',' && open_count == 0
    });
    parts.map(str::to_string).collect()
}

/// The value that a call gives to an option.
#[derive(Clone, Copy)]
pub(super) struct Given<'a> {
    /// The option as it was written.
    pub(super) name: &'a str,
    pub(super) value: &'a OptionValue,
    pub(super) parse_type: ParseType<'a>,
}

impl<'a> Given<'a> {
    pub(super) fn wrong(self, wanted: &str) -> Error {
        wrong(self.name, wanted, self.value)
    }

    pub(super) fn text(self) -> Result<&'a str> {
        match self.value {
            OptionValue::Text(text) => Ok(text),
            OptionValue::Null => Ok(""),
            _ => Err(self.wrong("a string")),
        }
    }

    pub(super) fn flag(self) -> Result<bool> {
        match self.value {
            OptionValue::Flag(flag) => Ok(*flag),
            OptionValue::Number(0) => Ok(false),
            OptionValue::Number(1) => Ok(true),
            _ => Err(self.wrong("true or false")),
        }
    }

    /// `wanted` describes the range in an error.
    pub(super) fn number(self, range: impl RangeBounds<i64>, wanted: &str) -> Result<i64> {
        match self.value {
            OptionValue::Number(number) if range.contains(number) => Ok(*number),
            _ => Err(self.wrong(wanted)),
        }
    }

    pub(super) fn list(self) -> Result<Vec<String>> {
        match self.value {
            OptionValue::Text(text) => Ok(vec![text.clone()]),
            OptionValue::List(items) => Ok(items.clone()),
            _ => Err(self.wrong("a string or a list of strings")),
        }
    }

    pub(super) fn column_types(self) -> Result<&'a [(String, String)]> {
        match self.value {
            OptionValue::Map(pairs) => Ok(pairs),
            _ => Err(self.wrong("{'column': 'TYPE'}")),
        }
    }

    /// A date or timestamp format such as `%d/%m/%Y`.
    pub(super) fn time_format(self) -> Result<&'a str> {
        let format = self.text()?;
        if !is_time_format(format) {
            return Err(self.wrong("a format such as '%d/%m/%Y' or '%Y-%m-%d %H:%M:%S'"));
        }
        Ok(format)
    }

    pub(super) fn encoding(self) -> Result<&'static Encoding> {
        let label = self.text()?;
        // `latin-1` and `utf_8` as well.
        let joined = label.replace(['-', '_'], "");
        let found = [label, &joined].into_iter().find_map(|it| Encoding::for_label(it.as_bytes()));
        found.ok_or_else(|| self.wrong("an encoding such as 'windows-1252'"))
    }
}

/// Whether a string has `%` specifiers, and all of them are known.
pub fn is_time_format(text: &str) -> bool {
    text.contains('%') && StrftimeItems::new(text).all(|item| item != Item::Error)
}

fn wrong(name: &str, wanted: &str, found: &OptionValue) -> Error {
    let found = match found {
        OptionValue::Text(text) => format!("{text:?}"),
        OptionValue::Number(number) => number.to_string(),
        OptionValue::Flag(flag) => flag.to_string(),
        OptionValue::List(_) => "a list".into(),
        OptionValue::Map(_) => "a map".into(),
        OptionValue::Null => "NULL".into(),
    };
    Error::sql(format!("option `{name}` must be {wanted}, found {found}"))
        .with_code(ErrorCode::InvalidParameterValue)
}
