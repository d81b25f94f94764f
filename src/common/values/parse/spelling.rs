//! Spellings of a number that may be a code: `1.1` and `1.10` are one number but two versions.
//!
//! Numbers that all follow one [`SpellingRule`] are equal only if they are written the same.

use serde::{Deserialize, Serialize};

/// How a value such as `1.10`, `+1` or `1e3` is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spelling {
    /// The number of digits after the point.
    pub scale: usize,
    /// The last of those digits is a zero.
    pub is_padded: bool,
    /// It has a plus sign or an exponent.
    pub is_unusual: bool,
    /// `0` and `0.00` are the same amount in nearly all files that have both.
    pub is_zero: bool,
}

impl Spelling {
    /// `None` for a value that codes do not look like, such as `-1.5`, `.5`, `1e-7` or `$1`.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let unsigned = text.strip_prefix(b"+").unwrap_or(text);
        let (integer, rest) = split_digits(unsigned)?;
        let (fraction, rest) = match rest {
            [b'.', rest @ ..] => split_digits(rest)?,
            _ => (&rest[..0], rest),
        };
        let has_exponent = match rest {
            [] => false,
            [b'e' | b'E', rest @ ..] if split_digits(rest)?.1.is_empty() => true,
            _ => return None,
        };
        Some(Spelling {
            scale: fraction.len(),
            is_padded: fraction.ends_with(b"0"),
            is_unusual: has_exponent || unsigned.len() < text.len(),
            is_zero: integer.iter().chain(fraction).all(|digit| *digit == b'0'),
        })
    }
}

/// The digits at the start, of which there is at least one, and the rest.
fn split_digits(text: &[u8]) -> Option<(&[u8], &[u8])> {
    let len = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    (len > 0).then(|| text.split_at(len))
}

/// Fractions are filled with zeros up to a number of digits, and have no other trailing zeros.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpellingRule {
    pub scale_min: usize,
    /// Whether a quoted value that breaks the rule is a type mismatch. Otherwise it gives a note.
    pub is_enforced: bool,
}

impl SpellingRule {
    pub fn allows(self, text: &[u8]) -> bool {
        Spelling::parse(text).is_none_or(|spelling| {
            let has_scale = match spelling.is_padded {
                true => spelling.scale == self.scale_min,
                false => spelling.scale >= self.scale_min,
            };
            spelling.is_zero || has_scale && !spelling.is_unusual
        })
    }
}
