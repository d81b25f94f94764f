//! Projected parsing for `from_json`: one pass validates a document and builds only the members
//! that a structure names.

use super::scan::{self, LEVELS_MAX, Next};
use super::structure::Shape;
use super::value::Json;

/// `None` leaves the document to [`Json::parse`].
pub(super) fn parse<'a>(text: &'a str, shape: &Shape) -> Option<Json<'a>> {
    let bytes = text.as_bytes();
    let (json, end) = read_value(text, scan::skip_spaces(bytes, 0), shape, LEVELS_MAX)?;
    (scan::skip_spaces(bytes, end) == bytes.len()).then_some(json)
}

/// A value and its end.
type Parsed<'a> = Option<(Json<'a>, usize)>;

#[inline(always)]
fn read_value<'a>(text: &'a str, at: usize, shape: &Shape, levels: usize) -> Parsed<'a> {
    match (*text.as_bytes().get(at)?, shape) {
        (b'"', _) => scan::read_string(text, at).map(|(text, end)| (Json::String(text), end)),
        (b'[', Shape::List(item)) => read_array(text, at, item, levels.checked_sub(1)?),
        (b'{', Shape::Struct(fields)) => read_object(text, at, fields, levels.checked_sub(1)?),
        (first, _) => {
            let end = scan::skip_value(text.as_bytes(), at, levels)?;
            let json = match first {
                b'[' | b'{' => Json::parse_valid(text.get(at..end)?).ok()?,
                b'n' => Json::Null,
                b't' | b'f' => Json::Bool(first == b't'),
                _ => Json::Number(text.get(at..end)?),
            };
            Some((json, end))
        }
    }
}

fn read_array<'a>(text: &'a str, at: usize, item: &Shape, levels: usize) -> Parsed<'a> {
    let (bytes, mut items) = (text.as_bytes(), Vec::new());
    let mut next = scan::first_child(bytes, at, b']');
    loop {
        let (json, end) = match next {
            Next::End(end) => return Some((Json::Array(items), end)),
            Next::Child(at) => read_value(text, at, item, levels)?,
        };
        items.push(json);
        next = scan::next_child(bytes, end, b']')?;
    }
}

fn read_object<'a>(
    text: &'a str,
    at: usize,
    fields: &[(String, Shape)],
    levels: usize,
) -> Parsed<'a> {
    let (bytes, mut members) = (text.as_bytes(), Vec::with_capacity(fields.len().min(8)));
    let mut next = scan::first_child(bytes, at, b'}');
    loop {
        let (key, key_end) = match next {
            Next::End(end) => return Some((Json::Object(members), end)),
            Next::Child(at) => scan::read_string(text, at)?,
        };
        let start = scan::skip_colon(bytes, key_end)?;
        let end = match fields.iter().find(|(name, _)| *name == key) {
            Some((_, shape)) => {
                let (json, end) = read_value(text, start, shape, levels)?;
                members.push((key, json));
                end
            }
            None => scan::skip_value(bytes, start, levels)?,
        };
        next = scan::next_child(bytes, end, b'}')?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_the_named_members_of_valid_documents() {
        let (shape, _) = Shape::parse(r#"{"b":{"c":["JSON"]},"d":"JSON"}"#).expect("a structure");
        let documents = scan::sample_documents();
        let json = parse(&documents[0], &shape).expect("valid");
        assert_eq!(json.to_string(), r#"{"b":{"c":[true,null,{"a":"é long\n😀"}]},"d":"x"}"#);
        for text in &documents {
            let is_valid = serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
                && Json::parse_valid(text).is_ok();
            assert_eq!(parse(text, &shape).is_some(), is_valid, "{text}");
            assert_eq!(scan::accepts(text), is_valid, "{text}");
        }
    }
}
