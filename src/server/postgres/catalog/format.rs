//! PostgreSQL's `format` and `quote_ident`. The engine's own `format` has `{}` placeholders.
//!
//! ```text
//! format('%I.%I', a, b)   server_format(make_array('%I.%I'::text, a::text, b::text))
//! ```

use std::collections::HashSet;
use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, AsArray, StringArray};
use arrow::datatypes::DataType;
use datafusion::sql::sqlparser::ast::{Expr, Function};
use regex::{Captures, Regex};
use swath_engine::Session;

use super::definitions::{DEFINITIONS, Definition};
use super::syntax::{arguments, call, last_part, schema_of, unnested};
use super::vectors::cast_to_text;

/// Padding is the only part of a result whose size does not follow from the arguments.
const WIDTH_MAX: usize = 10_000;

/// `%[position$][-][width]kind`, where the width is a number, `*` or `*position$`. It also matches
/// with an invalid or missing kind, so that those are reported.
static SPECIFIER: LazyLock<Regex> = LazyLock::new(|| {
    let width = r"(?<width>[0-9]+)|(?<star>\*)(?:(?<width_position>[0-9]+)\$)?";
    let pattern = format!(r"(?s)%(?:(?<position>[0-9]+)\$)?(?<left>-+)?(?:{width})?(?<kind>.?)");
    Regex::new(&pattern).expect("the pattern is valid")
});

/// The keywords that need quotes to be a name.
static RESERVED_WORDS: LazyLock<HashSet<String>> =
    LazyLock::new(|| read_reserved_words().expect("the embedded tables are valid"));

pub(super) fn register(session: &Session) -> swath_engine::Result<()> {
    session.register_function("server_quote_ident", |name: String| quote_ident(&name))?;
    let arguments = vec![DataType::new_list(DataType::Utf8, true)];
    session.register_array_function("server_format", arguments, DataType::Utf8, false, format_rows)
}

/// Translates a call of `format`, unless it is meant for the engine's function.
pub(super) fn translate_call(function: &Function) -> Option<Expr> {
    if last_part(&function.name) != "format" {
        return None;
    }
    let args = arguments(function)?;
    if schema_of(&function.name).is_none() && has_only_engine_placeholders(args.first()?) {
        return None;
    }
    Some(call("server_format", [call("make_array", args.into_iter().map(cast_to_text))]))
}

fn has_only_engine_placeholders(template: &Expr) -> bool {
    let Expr::Value(literal) = unnested(template) else { return false };
    let text = literal.to_string();
    let takes_value = |found: Captures<'_>| matches!(&found["kind"], "s" | "I" | "L");
    text.contains('{') && !SPECIFIER.captures_iter(&text).any(takes_value)
}

/// The only argument is a list of the template and its values.
fn format_rows(columns: &[ArrayRef], _: usize) -> Result<ArrayRef, String> {
    const WRONG_TYPE: &str = "expected a list of strings";
    let lists = columns.first().and_then(|it| it.as_list_opt::<i32>()).ok_or(WRONG_TYPE)?;
    let mut results: Vec<Option<String>> = Vec::new();
    for list in lists.iter() {
        let items: Vec<Option<&str>> = match &list {
            Some(list) => list.as_string_opt::<i32>().ok_or(WRONG_TYPE)?.iter().collect(),
            None => Vec::new(),
        };
        results.push(match &items[..] {
            [Some(template), values @ ..] => Some(fill_template(template, values)?),
            _ => None,
        });
    }
    Ok(Arc::new(StringArray::from(results)))
}

fn fill_template(template: &str, values: &[Option<&str>]) -> Result<String, String> {
    let mut values = Values { all: values, next: 0 };
    let mut result = String::new();
    let mut end = 0;
    for found in SPECIFIER.captures_iter(template) {
        let whole = found.get(0).expect("a match has the group 0");
        result.push_str(&template[end..whole.start()]);
        result.push_str(&expand_specifier(&found, &mut values)?);
        end = whole.end();
    }
    result.push_str(&template[end..]);
    Ok(result)
}

fn expand_specifier(found: &Captures<'_>, values: &mut Values<'_>) -> Result<String, String> {
    let part = |name: &str| found.name(name).map(|it| it.as_str());
    let kind = &found["kind"];
    if &found[0] == "%%" {
        return Ok("%".to_string());
    }
    if !matches!(kind, "s" | "I" | "L") {
        let written = &found[0];
        return Err(format!("invalid format specifier `{written}`: use %s, %I, %L or %%"));
    }
    let width =
        if part("star").is_some() { values.take(part("width_position"))? } else { part("width") };
    let width = width.unwrap_or("0");
    let len = width.trim_start_matches('-').parse::<usize>().ok().filter(|len| *len <= WIDTH_MAX);
    let len = len.ok_or_else(|| format!("a format width must be at most {WIDTH_MAX}: {width}"))?;
    let text = match (kind, values.take(part("position"))?) {
        ("I", Some(name)) => quote_ident(name),
        ("I", None) => return Err("cannot format NULL as an identifier".to_string()),
        ("L", Some(text)) => quote_literal(text),
        ("L", None) => "NULL".to_string(),
        (_, text) => text.unwrap_or_default().to_string(),
    };
    if part("left").is_some() || width.starts_with('-') {
        Ok(format!("{text:<len$}"))
    } else {
        Ok(format!("{text:>len$}"))
    }
}

struct Values<'a> {
    all: &'a [Option<&'a str>],
    next: usize,
}

impl<'a> Values<'a> {
    /// The value at a position, or else the one after the last that was taken.
    fn take(&mut self, position: Option<&str>) -> Result<Option<&'a str>, String> {
        if let Some(position) = position {
            let index = position.parse::<usize>().ok().and_then(|it| it.checked_sub(1));
            self.next = index.ok_or_else(|| format!("invalid format position {position}"))?;
        }
        let value = *self.all.get(self.next).ok_or("too few arguments for format")?;
        self.next += 1;
        Ok(value)
    }
}

pub(super) fn quote_ident(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    if name.starts_with(|first: char| !first.is_ascii_digit())
        && name.chars().all(is_plain)
        && !RESERVED_WORDS.contains(name)
    {
        name.to_string()
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}

fn quote_literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

fn read_reserved_words() -> Option<HashSet<String>> {
    let Definition::Table(keywords) = DEFINITIONS.get("pg_get_keywords")? else { return None };
    let column =
        |name: &str| arrow::compute::cast(keywords.column_by_name(name)?, &DataType::Utf8).ok();
    let words = column("word")?;
    let categories = column("catcode")?;
    let rows = words.as_string::<i32>().iter().zip(categories.as_string::<i32>().iter());
    let reserved = rows.filter(|(_, category)| *category != Some("U"));
    Some(reserved.filter_map(|(word, _)| word.map(str::to_string)).collect())
}
