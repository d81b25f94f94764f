//! The tags of an XML document and their attributes, without namespaces and without its text.

use std::borrow::Cow;

use quick_xml::Reader;
use quick_xml::events::Event;

/// The parser keeps the name of each open element, so deeper nesting ends the document.
const DEPTH_MAX: usize = 1 << 16;

/// A start tag, an end tag or an empty element.
pub(super) struct Tag<'a>(Event<'a>);

impl Tag<'_> {
    /// The name without its namespace prefix.
    pub(super) fn name(&self) -> &str {
        match &self.0 {
            Event::Start(tag) | Event::Empty(tag) => tag.local_name().into_inner(),
            Event::End(tag) => tag.local_name().into_inner(),
            _ => "",
        }
    }

    /// True for `<a>` and `<a/>`.
    pub(super) fn opens(&self) -> bool {
        !matches!(self.0, Event::End(_))
    }

    /// True for `</a>` and `<a/>`.
    pub(super) fn closes(&self) -> bool {
        !matches!(self.0, Event::Start(_))
    }

    /// The value of the first attribute with this name in any namespace. Entities are not expanded.
    pub(super) fn attribute(&self, name: &str) -> Option<&str> {
        let (Event::Start(tag) | Event::Empty(tag)) = &self.0 else { return None };
        let mut attributes = tag.attributes();
        let mut valid = attributes.with_checks(false).map_while(Result::ok);
        let found = valid.find(|it| it.key.local_name().into_inner() == name)?;
        // The parser always borrows a value from its tag.
        let Cow::Borrowed(value) = found.value else { return None };
        Some(value)
    }

    /// The value of an attribute that is a count.
    pub(super) fn count(&self, name: &str) -> Option<u32> {
        self.attribute(name)?.parse().ok()
    }
}

/// The tags of a document in order, up to its end or its first syntax error.
pub(super) fn tags(text: &[u8]) -> impl Iterator<Item = Tag<'_>> {
    let mut reader = Reader::from_reader(text);
    // calamine accepts a workbook whose end tags do not match.
    reader.config_mut().check_end_names = false;
    let mut depth = 0_usize;
    std::iter::from_fn(move || {
        while depth < DEPTH_MAX {
            let event = reader.read_event().ok()?;
            match event {
                Event::Start(_) => depth += 1,
                Event::End(_) => depth = depth.saturating_sub(1),
                Event::Empty(_) => {}
                Event::Eof => break,
                _ => continue,
            }
            return Some(Tag(event));
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tags_are_found_around_comments_and_quotes() {
        let text =
            br#"<x:a y:k = 'b>"c'><!-- <no> --><![CDATA[<no>]]><b j="k=" k="2"/></x:a><c k=""#;
        let found = Vec::from_iter(tags(text));
        let found =
            found.iter().map(|tag| (tag.name(), tag.opens(), tag.closes(), tag.attribute("k")));
        let expected = [
            ("a", true, false, Some("b>\"c")),
            ("b", true, true, Some("2")),
            ("a", false, true, None),
        ];
        assert_eq!(Vec::from_iter(found), expected);
    }

    #[test]
    fn only_the_depth_is_limited() {
        assert_eq!(tags("<a>".repeat(2 * DEPTH_MAX).as_bytes()).count(), DEPTH_MAX);
        assert_eq!(tags("<a></a>".repeat(DEPTH_MAX).as_bytes()).count(), 2 * DEPTH_MAX);
    }
}
