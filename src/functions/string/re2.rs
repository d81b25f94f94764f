//! Translation of regular expressions from the syntax of RE2, which DuckDB uses, to that of the
//! `regex` crate. Every pattern of a statement passes through [`translate`].
//!
//! A pattern that RE2 accepts gets its meaning there: `\<` is a literal, classes have no nesting or
//! set operators, and a brace that starts no repetition is a literal. Any other pattern that the
//! crate accepts is not changed. In both, `\w`, `\d`, `\s` and `\b` follow Unicode.
//!
//! Invariant: translating a translation changes nothing, so it can be embedded in another pattern.
//!
//! So additions of the crate, such as `(?x)`, work. `\C`, `\p{Cs}` and repeated group names fail.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::hash_utils::RandomState;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{ColumnarValue, Expr, ExprSchemable, ScalarUDF, lit};

use super::TEXT;
use crate::cast::table::decoded;
use crate::polymorphic_function::{Call, polymorphic_udf};

pub(crate) const NAME: &str = "swath_from_re2";

/// The largest count that RE2 accepts in a repetition.
const COUNT_MAX: u32 = 1000;

/// Translates a literal pattern, and wraps any other in a call that translates its values.
pub(crate) fn adapt_pattern(pattern: &mut Expr, schema: &DFSchema) {
    let has_strings = |data_type: DataType| decoded(&data_type).is_string();
    if let Some(value) = pattern.as_literal() {
        if let Some(translated) = value.try_as_str().flatten().and_then(translate_if_needed) {
            *pattern = lit(translated);
        }
    } else if pattern.get_type(schema).is_ok_and(has_strings) {
        *pattern = function().call(vec![std::mem::take(pattern)]);
    }
}

pub(crate) fn function() -> ScalarUDF {
    polymorphic_udf(&[NAME], &[1], |_, types| Ok(types[0].clone()), translate_batch)
}

fn translate_batch(call: &Call<'_>) -> Result<ArrayRef> {
    // A constant stays one value, so that it is compiled once.
    let arrays = ColumnarValue::values_to_arrays(call.args)?;
    let patterns = cast(&arrays[0], &TEXT)?;
    let patterns = patterns.as_string_view();
    let mut known: HashMap<&str, Option<String>, RandomState> = HashMap::default();
    for pattern in patterns.iter().flatten() {
        known.entry(pattern).or_insert_with(|| translate_if_needed(pattern));
    }
    if known.values().all(Option::is_none) {
        return Ok(Arc::clone(&arrays[0]));
    }
    let translated: StringViewArray =
        patterns.iter().map(|pattern| known.get(pattern?)?.as_deref().or(pattern)).collect();
    Ok(cast(&translated, call.return_type)?)
}

/// A pattern in the syntax of the `regex` crate. An invalid one stays, for the compiler to report.
pub fn translate(pattern: &str) -> Cow<'_, str> {
    translate_if_needed(pattern).map_or(Cow::Borrowed(pattern), Cow::Owned)
}

fn translate_if_needed(pattern: &str) -> Option<String> {
    let mut translator = Translator { rest: pattern, output: String::new(), is_re2: true };
    while !translator.rest.is_empty() {
        translator.translate_item()?;
    }
    let is_valid = |pattern: &str| regex_syntax::parse(pattern).is_ok();
    let Translator { output, is_re2, .. } = translator;
    (output != pattern && (is_re2 || !is_valid(pattern)) && is_valid(&output)).then_some(output)
}

/// Its methods return `None` if the pattern ends too early.
struct Translator<'a> {
    rest: &'a str,
    output: String,
    /// False once there is something that only the `regex` crate accepts.
    is_re2: bool,
}

impl Translator<'_> {
    fn take_char(&mut self) -> Option<char> {
        let first = self.rest.chars().next()?;
        self.rest = &self.rest[first.len_utf8()..];
        Some(first)
    }

    fn copy_through(&mut self, end: char) -> Option<()> {
        let (copied, rest) = self.rest.split_at(self.rest.find(end)? + end.len_utf8());
        self.output.push_str(copied);
        self.rest = rest;
        Some(())
    }

    fn translate_item(&mut self) -> Option<()> {
        match self.take_char()? {
            '\\' if self.rest.starts_with('Q') => {
                let quoted = &self.rest[1..];
                let (literal, rest) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
                regex_syntax::escape_into(literal, &mut self.output);
                self.rest = rest;
            }
            '\\' => self.translate_escape()?,
            '[' => self.translate_class()?,
            '(' if self.rest.starts_with('?') => self.translate_group()?,
            operator @ ('*' | '+' | '?') => {
                self.output.push(operator);
                self.end_repetition();
            }
            '{' => match largest_count(self.rest) {
                Some(count) => {
                    self.is_re2 &= count <= COUNT_MAX;
                    self.output.push('{');
                    self.copy_through('}')?;
                    self.end_repetition();
                }
                None => self.output.push_str(r"\{"),
            },
            other => self.output.push(other),
        }
        Some(())
    }

    /// Copies the `?` of a lazy repetition. RE2 cannot repeat a repetition.
    fn end_repetition(&mut self) {
        if let Some(rest) = self.rest.strip_prefix('?') {
            self.output.push('?');
            self.rest = rest;
        }
        self.is_re2 &= !self.rest.starts_with(['*', '+', '?'])
            && self.rest.strip_prefix('{').and_then(largest_count).is_none();
    }

    /// Translates the `?` after an opening parenthesis, and a name that follows it.
    fn translate_group(&mut self) -> Option<()> {
        self.output.push('(');
        // The crate rejects such a name, and SQL refers to groups only by number.
        if let Some(name) = self.rest.strip_prefix("?P<")
            && name.starts_with(|first: char| first.is_ascii_digit())
        {
            self.rest = name.split_once('>')?.1;
            return Some(());
        }
        self.copy_through('?')?;
        let mut flags = self.rest.chars().take_while(|flag| "imsUuxR-".contains(*flag));
        self.is_re2 &= !flags.any(|flag| "uxR".contains(flag));
        Some(())
    }

    /// Translates what follows a backslash.
    fn translate_escape(&mut self) -> Option<()> {
        let octal_len = self.rest.chars().take(3).take_while(|digit| digit.is_digit(8)).count();
        // A single digit other than 0 is a backreference, which neither syntax supports.
        if octal_len > 1 || self.rest.starts_with('0') {
            let (digits, rest) = self.rest.split_at(octal_len);
            self.output.push_str(&format!(r"\x{{{:x}}}", u32::from_str_radix(digits, 8).ok()?));
            self.rest = rest;
            return Some(());
        }
        match self.take_char()? {
            literal @ ('<' | '>') => self.output.push(literal),
            kind @ ('p' | 'P') if self.rest.starts_with('{') => {
                let (name, rest) = self.rest[1..].split_once('}')?;
                let is_negated = (kind == 'P') != name.starts_with('^');
                let name = name.strip_prefix('^').unwrap_or(name);
                self.is_re2 &= is_re2_property(name);
                self.output.extend([if is_negated { r"\P{" } else { r"\p{" }, name, "}"]);
                self.rest = rest;
            }
            kind @ ('x' | 'u' | 'U') if self.rest.starts_with('{') => {
                self.is_re2 &= kind == 'x';
                self.output.extend(['\\', kind]);
                self.copy_through('}')?;
            }
            'x' => {
                let escape = ['\\', 'x', self.take_char()?, self.take_char()?];
                self.output.extend(escape);
            }
            kind @ ('p' | 'P') => {
                let name = self.take_char()?;
                self.output.extend(['\\', kind, name]);
            }
            other => {
                self.is_re2 &= !matches!(other, 'u' | 'U');
                self.output.extend(['\\', other]);
            }
        }
        Some(())
    }

    /// Translates what follows an opening bracket. RE2 has no nested classes or set operators.
    fn translate_class(&mut self) -> Option<()> {
        self.output.push('[');
        if self.rest.starts_with('^') {
            self.copy_through('^')?;
        }
        loop {
            match self.rest.as_bytes() {
                _ if starts_with_posix_class(self.rest) => self.copy_through(']')?,
                // These cannot start a range.
                [b'\\', kind, ..] if b"dDsSwWpP".contains(kind) => self.translate_member()?,
                _ => {
                    self.translate_member()?;
                    if self.rest.starts_with('-') && !self.rest.starts_with("-]") {
                        self.copy_through('-')?;
                        self.translate_member()?;
                    }
                }
            }
            if self.rest.starts_with(']') {
                return self.copy_through(']');
            }
        }
    }

    fn translate_member(&mut self) -> Option<()> {
        match self.take_char()? {
            '\\' => self.translate_escape()?,
            special @ ('[' | ']' | '-' | '&' | '~') => self.output.extend(['\\', special]),
            other => self.output.push(other),
        }
        Some(())
    }
}

/// The last number of the `n}`, `n,}` or `n,m}` that a string starts with.
fn largest_count(text: &str) -> Option<u32> {
    let len = text.find(|character: char| !character.is_ascii_digit() && character != ',')?;
    let counts = text[len..].starts_with('}').then(|| &text[..len])?;
    let parse = |digits: &str| -> Option<u32> {
        digits.parse().ok().filter(|_| digits == "0" || !digits.starts_with('0'))
    };
    match counts.split_once(',') {
        None => parse(counts),
        Some((least, "")) => parse(least),
        Some((least, most)) => parse(least).and(parse(most)),
    }
}

/// Whether RE2 knows `\p{name}`: it has only the general categories and the scripts.
fn is_re2_property(name: &str) -> bool {
    let is_script = || regex_syntax::parse(&format!(r"\p{{Script={name}}}")).is_ok();
    name.starts_with(|first: char| first.is_ascii_uppercase())
        && (name.len() <= 2 || name == "Any" || is_script())
}

/// Whether a string starts with a class such as `[:alpha:]`.
fn starts_with_posix_class(text: &str) -> bool {
    let is_in_name = |character: char| character.is_ascii_lowercase() || character == '^';
    text.strip_prefix("[:")
        .is_some_and(|name| name.trim_start_matches(is_in_name).starts_with(":]"))
}
