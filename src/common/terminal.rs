//! Escaping of control characters, so that names and values from files cannot control a terminal.

use std::borrow::Cow;

/// The whitespace that multi-line output keeps.
pub const LINE_BREAK_AND_TAB: &[char] = &['\n', '\t'];

/// Replaces control characters, except those in `kept`, with escapes such as `\u{1b}`.
pub fn escape_control<'t>(text: &'t str, kept: &[char]) -> Cow<'t, str> {
    let must_escape = |c: char| is_control(c) && !kept.contains(&c);
    if !text.contains(must_escape) {
        return Cow::Borrowed(text);
    }
    let mut escaped = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match must_escape(character) {
            true => escaped.extend(character.escape_default()),
            false => escaped.push(character),
        }
    }
    Cow::Owned(escaped)
}

/// Whether a terminal acts on a character instead of showing it. Bidirectional embeddings,
/// overrides and isolates count, because they reorder the rest of the line.
pub fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}
