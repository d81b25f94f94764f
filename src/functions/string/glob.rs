//! The patterns of the GLOB operator, translated into regular expressions.
//!
//! `*` matches any string, `?` one character, `[a-z]` one of a set and `[!a-z]` one outside of it.
//! A backslash escapes the next character, except in a set. A malformed pattern matches nothing.

use datafusion::logical_expr::ScalarUDF;

/// The name of the function that translates a pattern.
pub const TO_REGEX: &str = "swath_glob_to_regex";

const NO_CHARACTER: &str = r"[^\s\S]";

pub(super) fn function() -> ScalarUDF {
    super::string_to_string(TO_REGEX, |pattern| {
        Ok(translate(pattern).unwrap_or_else(|| NO_CHARACTER.to_string()))
    })
}

fn translate(pattern: &str) -> Option<String> {
    let mut regex = String::from("(?s)^");
    let mut rest = pattern.chars();
    while let Some(next) = rest.next() {
        match next {
            '*' => regex.push_str(".*"),
            '?' => regex.push('.'),
            '[' => {
                let is_negated = rest.as_str().starts_with('!');
                let set = &rest.as_str()[usize::from(is_negated)..];
                // A leading bracket is a member of the set.
                let (end, _) = set.char_indices().skip(1).find(|(_, member)| *member == ']')?;
                regex.push_str(&translate_set(&set[..end], is_negated));
                rest = set[end + 1..].chars();
            }
            '\\' => regex.push_str(&escape(rest.next()?)),
            literal => regex.push_str(&escape(literal)),
        }
    }
    Some(regex + "$")
}

fn translate_set(set: &str, is_negated: bool) -> String {
    let members: Vec<char> = set.chars().collect();
    let mut class = String::new();
    let mut rest = &members[..];
    loop {
        rest = match rest {
            [first, '-', last, rest @ ..] => {
                if first <= last {
                    class.push_str(&format!("{}-{}", escape(*first), escape(*last)));
                }
                rest
            }
            [member, rest @ ..] => {
                class.push_str(&escape(*member));
                rest
            }
            // The set has only empty ranges.
            [] if class.is_empty() => return if is_negated { "." } else { NO_CHARACTER }.into(),
            [] => return format!("[{}{class}]", if is_negated { "^" } else { "" }),
        };
    }
}

fn escape(literal: char) -> String {
    regex::escape(literal.encode_utf8(&mut [0; 4]))
}
