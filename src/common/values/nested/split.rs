//! Splitting of the string forms of lists, structs and maps into their elements:
//! `[1, 'a, b', NULL]` and `{name: x}`, as swath writes them, and also as JSON, DuckDB and Python
//! do.

use std::borrow::Cow;

/// An element without its quotes; `None` is NULL.
pub(super) type Element<'t> = Option<Cow<'t, str>>;

/// How a quote is escaped between single quotes. Doubling is tried first, because swath writes it
/// and leaves backslashes as they are.
#[derive(Clone, Copy, PartialEq)]
enum Escape {
    Doubled,
    Backslash,
}

const ESCAPES: [Escape; 2] = [Escape::Doubled, Escape::Backslash];

/// The elements of a list, or `None` if the string is not a list.
pub(super) fn split_list(text: &str) -> Option<Vec<Element<'_>>> {
    split_elements(text.trim().strip_prefix('[')?.strip_suffix(']')?)
}

/// The values of `(1, 2)`, or `None` if the string has another form.
pub(super) fn split_tuple(text: &str) -> Option<Vec<Element<'_>>> {
    split_elements(text.trim().strip_prefix('(')?.strip_suffix(')')?)
}

fn split_elements(inner: &str) -> Option<Vec<Element<'_>>> {
    ESCAPES.into_iter().find_map(|escape| {
        split_at_commas(inner, escape, false)?
            .into_iter()
            .map(|item| unquote(item, escape))
            .collect()
    })
}

/// The names and values of a struct, or `None` if the string is not a struct.
pub(super) fn split_struct(text: &str) -> Option<Vec<(Cow<'_, str>, Element<'_>)>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?;
    ESCAPES.into_iter().find_map(|escape| {
        split_at_commas(inner, escape, false)?
            .into_iter()
            .map(|item| split_field(item, escape))
            .collect()
    })
}

/// The keys and values of a map, or `None` if the string is not a map.
pub(super) fn split_map(text: &str) -> Option<Vec<(Element<'_>, Element<'_>)>> {
    let inner = text.trim().strip_prefix('{')?.strip_suffix('}')?;
    ESCAPES.into_iter().find_map(|escape| {
        let entries = split_at_commas(inner, escape, true)?;
        entries.into_iter().map(|entry| split_entry(entry, escape)).collect()
    })
}

/// Splits `key=value` or `key: value`. Either sign may also be part of a key or a value, so a colon
/// counts first only if it follows a quote or precedes a space.
fn split_entry(entry: &str, escape: Escape) -> Option<(Element<'_>, Element<'_>)> {
    let equals = find_delimiter(entry, b'=', escape, true)?;
    let (mut first_colon, mut from) = (None, 0);
    let at = loop {
        let colon = from + find_delimiter(&entry[from..], b':', escape, true)?;
        if colon >= equals {
            break if equals < entry.len() { equals } else { first_colon? };
        }
        if entry[colon + 1..].starts_with(' ') || entry[..colon].trim_end().ends_with(['\'', '"']) {
            break colon;
        }
        first_colon.get_or_insert(colon);
        from = colon + 1;
    };
    Some((unquote(&entry[..at], escape)?, unquote(&entry[at + 1..], escape)?))
}

fn split_field(field: &str, escape: Escape) -> Option<(Cow<'_, str>, Element<'_>)> {
    let (name, value) = field.split_at_checked(find_delimiter(field, b':', escape, false)?)?;
    let name = unquote(name, escape)?.unwrap_or(Cow::Borrowed(name.trim()));
    Some((name, unquote(value.strip_prefix(':')?, escape)?))
}

fn split_at_commas(mut text: &str, escape: Escape, is_map: bool) -> Option<Vec<&str>> {
    let mut items = Vec::new();
    if text.trim().is_empty() {
        return Some(items);
    }
    loop {
        let end = find_delimiter(text, b',', escape, is_map)?;
        items.push(&text[..end]);
        match text.get(end + 1..) {
            Some(rest) => text = rest,
            None => return Some(items),
        }
    }
}

/// The position of the first delimiter outside quotes and brackets, or else the length. `None` if
/// those are unbalanced.
fn find_delimiter(text: &str, delimiter: u8, escape: Escape, is_map: bool) -> Option<usize> {
    let (mut at, mut depth, mut starts_value) = (0, 0_usize, true);
    while let Some(&byte) = text.as_bytes().get(at) {
        match byte {
            _ if byte == delimiter && depth == 0 => return Some(at),
            // Elsewhere, a quote is an apostrophe.
            b'\'' | b'"' if starts_value => at += quoted_len(&text[at..], escape)? - 1,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.checked_sub(1)?,
            _ => {}
        }
        starts_value = b"[{,:".contains(&byte)
            || byte == b'=' && (is_map || depth > 0)
            || starts_value && byte.is_ascii_whitespace();
        at += 1;
    }
    (depth == 0).then_some(text.len())
}

/// The length of the quoted string at the start of `text`, with its quotes.
fn quoted_len(text: &str, escape: Escape) -> Option<usize> {
    let bytes = text.as_bytes();
    let quote = *bytes.first()?;
    let doubles = quote == b'\'' && escape == Escape::Doubled;
    let mut at = 1;
    loop {
        at += match *bytes.get(at)? {
            b'\\' if !doubles => 2,
            b'\'' if doubles && bytes.get(at + 1) == Some(&quote) => 2,
            byte if byte == quote => return Some(at + 1),
            _ => 1,
        };
    }
}

/// The value of one element, or `None` if something follows its closing quote.
fn unquote(item: &str, escape: Escape) -> Option<Element<'_>> {
    let item = item.trim();
    if !item.starts_with(['\'', '"']) {
        return Some((!item.eq_ignore_ascii_case("null")).then_some(Cow::Borrowed(item)));
    }
    if quoted_len(item, escape)? != item.len() {
        return None;
    }
    let inner = &item[1..item.len() - 1];
    let value = match escape {
        _ if !inner.contains(['\\', '\'']) => return Some(Some(Cow::Borrowed(inner))),
        Escape::Doubled if item.starts_with('\'') => inner.replace("''", "'"),
        _ => serde_json::from_str::<String>(item).unwrap_or_else(|_| remove_backslashes(inner)),
    };
    Some(Some(Cow::Owned(value)))
}

/// Unescapes quotes and backslashes; any other backslash is kept.
fn remove_backslashes(text: &str) -> String {
    let (mut plain, mut rest) = (String::new(), text.chars().peekable());
    while let Some(c) = rest.next() {
        plain.push(rest.next_if(|next| c == '\\' && "\\'\"".contains(*next)).unwrap_or(c));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_split_at_outer_commas() {
        let check = |text: &str, expected: &[Option<&str>]| {
            let items = split_list(text).expect("a list");
            assert_eq!(items.iter().map(Option::as_deref).collect::<Vec<_>>(), expected, "{text}");
        };
        check(" [ ] ", &[]);
        check("[a b, null, 'NULL']", &[Some("a b"), None, Some("NULL")]);
        check(r"['it''s', 'a,\', it's]", &[Some("it's"), Some(r"a,\"), Some("it's")]);
        check(r"['it\'s']", &[Some("it's")]);
        check(r#"["\u00e4\"", ["]", 1]]"#, &[Some("ä\""), Some(r#"["]", 1]"#)]);
        for text in ["", "1, 2", "[1", "[1]]", "[[1]", "['a]", "['a'b]"] {
            assert_eq!(split_list(text), None, "{text}");
        }
    }

    #[test]
    fn structs_split_at_the_first_colon() {
        let fields = split_struct(r#"{at: 10:00, "a:b": NULL}"#).expect("a struct");
        assert_eq!(fields, [("at".into(), Some("10:00".into())), ("a:b".into(), None)]);
        assert_eq!(split_struct("{a}"), None);
    }
}
