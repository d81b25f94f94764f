//! A minimal XML scanner that yields tags and their attributes, and ignores text.

use memchr::{memchr, memchr3, memmem};

/// A start tag, an end tag or an empty element.
pub(super) struct Tag<'a> {
    /// The name without its namespace prefix.
    pub(super) name: &'a [u8],
    /// True for `<a>` and `<a/>`.
    pub(super) opens: bool,
    /// True for `</a>` and `<a/>`.
    pub(super) closes: bool,
    attributes: &'a [u8],
}

impl<'a> Tag<'a> {
    /// The value of the first attribute with this name in any namespace. Entities are not expanded.
    pub(super) fn attribute(&self, name: &str) -> Option<&'a str> {
        let mut rest = self.attributes;
        loop {
            let (key, assignment) = rest.split_at(memchr(b'=', rest)?);
            let (quote, quoted) = assignment[1..].trim_ascii_start().split_first()?;
            let (value, after) = quoted.split_at(memchr(*quote, quoted)?);
            if local_name(key.trim_ascii()) == name.as_bytes() {
                return std::str::from_utf8(value).ok();
            }
            rest = &after[1..];
        }
    }

    /// The value of an attribute that is a count.
    pub(super) fn count(&self, name: &str) -> Option<u32> {
        self.attribute(name)?.parse().ok()
    }
}

/// The tags of a document in order, up to its end or the first that is not terminated.
pub(super) fn tags(text: &[u8]) -> impl Iterator<Item = Tag<'_>> {
    let mut rest = text;
    std::iter::from_fn(move || {
        loop {
            rest = &rest[memchr(b'<', rest)? + 1..];
            if rest.starts_with(b"!--") {
                rest = &rest[memmem::find(rest, b"-->")?..];
            } else if rest.starts_with(b"![CDATA[") {
                rest = &rest[memmem::find(rest, b"]]>")?..];
            } else {
                let (inner, after) = rest.split_at(find_tag_end(rest)?);
                rest = after;
                return Some(parse_tag(inner));
            }
        }
    })
}

/// The offset of the first `>` that is not inside an attribute value.
fn find_tag_end(text: &[u8]) -> Option<usize> {
    let mut offset = 0;
    loop {
        offset += memchr3(b'>', b'"', b'\'', &text[offset..])?;
        match text[offset] {
            b'>' => return Some(offset),
            quote => offset += memchr(quote, &text[offset + 1..])? + 2,
        }
    }
}

fn parse_tag(inner: &[u8]) -> Tag<'_> {
    let opens = !inner.starts_with(b"/");
    let closes = !opens || inner.ends_with(b"/");
    let inner = inner.strip_prefix(b"/").or_else(|| inner.strip_suffix(b"/")).unwrap_or(inner);
    let name_len = inner.iter().position(u8::is_ascii_whitespace).unwrap_or(inner.len());
    let (name, attributes) = inner.split_at(name_len);
    Tag { name: local_name(name), opens, closes, attributes }
}

fn local_name(name: &[u8]) -> &[u8] {
    memchr(b':', name).map_or(name, |colon| &name[colon + 1..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_found_around_comments_and_quotes() {
        let text =
            br#"<x:a y:k = 'b>"c'><!-- <no> --><![CDATA[<no>]]><b j="k=" k="2"/></x:a><c k=""#;
        let found: Vec<_> =
            tags(text).map(|tag| (tag.name, tag.opens, tag.closes, tag.attribute("k"))).collect();
        let expected = [
            (&b"a"[..], true, false, Some("b>\"c")),
            (&b"b"[..], true, true, Some("2")),
            (&b"a"[..], false, true, None),
        ];
        assert_eq!(found, expected);
    }
}
