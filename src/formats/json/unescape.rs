//! Decoding of the escape sequences in JSON strings.
//!
//! JSON allows half of a surrogate pair, which results when a program truncates a string inside an
//! emoji. UTF-8 cannot represent it, so it becomes U+FFFD, and the reader adds a note.

use super::tokenizer::RawText;

/// A reusable buffer for decoded strings.
#[derive(Debug, Default)]
pub(super) struct Unescaper {
    buffer: Vec<u8>,
    /// Whether an unpaired surrogate was replaced since this was last reset.
    pub(super) has_replaced: bool,
}

impl Unescaper {
    /// The UTF-8 that the text stands for.
    #[inline(always)]
    pub(super) fn decode<'a>(&'a mut self, text: RawText<'a>) -> &'a [u8] {
        if !text.has_escapes {
            return text.bytes;
        }
        self.fill(text.bytes);
        &self.buffer
    }

    /// The tokenizer has validated every escape sequence in `rest`.
    fn fill(&mut self, mut rest: &[u8]) {
        self.buffer.clear();
        while let Some(at) = memchr::memchr(b'\\', rest) {
            self.buffer.extend_from_slice(&rest[..at]);
            rest = &rest[at..];
            let (character, len) = match (code_unit(rest), rest.get(6..).and_then(code_unit)) {
                (Some(high @ 0xd800..0xdc00), Some(low @ 0xdc00..0xe000)) => {
                    (char::from_u32(0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00)), 12)
                }
                (Some(unit), _) => (char::from_u32(unit), 6),
                (None, _) => (Some(short_escape(rest[1])), 2),
            };
            self.has_replaced |= character.is_none();
            let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
            self.buffer.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
            rest = &rest[len..];
        }
        self.buffer.extend_from_slice(rest);
    }
}

/// The value of the `\uXXXX` at the start of `text`.
fn code_unit(text: &[u8]) -> Option<u32> {
    let digits = text.strip_prefix(b"\\u")?.get(..4)?;
    digits.iter().try_fold(0, |unit, digit| Some(unit * 16 + char::from(*digit).to_digit(16)?))
}

fn short_escape(letter: u8) -> char {
    match letter {
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        other => char::from(other),
    }
}
