//! Detection of truncated documents, for the functions that stop parsing at the value they want.
//!
//! A valid document that has lost its end leaves its first bracket open, so it is enough to count
//! the brackets of that kind outside strings. That takes bitmasks of 64 bytes, at a fraction of the
//! cost of validation (Langdale and Lemire, "Parsing Gigabytes of JSON per Second", 2019).

use swath_common::cpu::{BLOCK_LEN, find_bytes, prefix_xor_by_steps, with_best_instructions};

use super::scan;

/// Whether a text starts an object or an array, and does not end with its closing bracket.
pub(super) fn is_truncated(text: &str) -> bool {
    let bytes = text.as_bytes();
    let start = scan::skip_spaces(bytes, 0);
    matches!(bytes.get(start), Some(b'{' | b'[')) && !closes(bytes, bytes[start], start, 0)
}

/// Whether a document that starts with the bracket `open` ends with its closing one. `at` is a
/// position outside strings, at which `depth` brackets of that kind are open.
#[inline]
pub(super) fn closes(bytes: &[u8], open: u8, at: usize, depth: usize) -> bool {
    let (bytes, close) = (bytes.trim_ascii_end(), if open == b'{' { b'}' } else { b']' });
    let Some(rest) = bytes.get(at..).filter(|rest| rest.last() == Some(&close)) else {
        return false;
    };
    with_best_instructions(
        #[inline(always)]
        || {
            let wanted = [b'"', b'\\', open, close];
            let mut counter = BracketCounter { depth, in_string: 0, is_escaped: false };
            let (blocks, tail) = rest.as_chunks::<BLOCK_LEN>();
            for block in blocks {
                counter.add(find_bytes(block, wanted));
            }
            if !tail.is_empty() {
                // Reading some bytes again is faster than a copy.
                let mut padded = [0; BLOCK_LEN];
                let block = match bytes.last_chunk() {
                    Some(block) => block,
                    None => {
                        padded[BLOCK_LEN - tail.len()..].copy_from_slice(tail);
                        &padded
                    }
                };
                counter.add(find_bytes(block, wanted).map(|mask| mask >> (BLOCK_LEN - tail.len())));
            }
            counter.depth == 0 && counter.in_string == 0
        },
    )
}

/// The state between two blocks.
struct BracketCounter {
    depth: usize,
    /// All ones inside a string.
    in_string: u64,
    /// Whether a backslash applies to the next byte.
    is_escaped: bool,
}

impl BracketCounter {
    #[inline(always)]
    fn add(&mut self, [quotes, backslashes, opening, closing]: [u64; 4]) {
        let strings =
            prefix_xor_by_steps(quotes & !self.find_escaped(backslashes)) ^ self.in_string;
        self.in_string = (strings.cast_signed() >> 63).cast_unsigned();
        let count = |brackets: u64| (brackets & !strings).count_ones() as usize;
        self.depth = self.depth.wrapping_add(count(opening)).wrapping_sub(count(closing));
    }

    /// Marks every second byte from the start of each run of backslashes. The carry of an addition
    /// finds the runs that start at an odd position.
    #[inline(always)]
    fn find_escaped(&mut self, backslashes: u64) -> u64 {
        const EVEN: u64 = u64::MAX / 3;
        let first = u64::from(self.is_escaped);
        let backslashes = backslashes & !first;
        let followers = (backslashes << 1) | first;
        let (sum, carries) = (backslashes & !EVEN & !followers).overflowing_add(backslashes);
        self.is_escaped = carries;
        (EVEN ^ (sum << 1)) & followers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_proper_prefix_is_truncated() {
        for padding in (0..2 * BLOCK_LEN).map(|len| "x".repeat(len)) {
            let object = format!(r#"{{"{padding}":"\\\"}}\\","b":{{"c":["]}}",{{}}]}},"d":"{{"}}"#);
            for whole in [format!("[[1],{object},[]]"), object] {
                assert!(scan::accepts(&whole) && !is_truncated(&format!(" {whole}\n")), "{whole}");
                assert!((1..whole.len()).all(|len| is_truncated(&whole[..len])), "{whole}");
            }
        }
    }
}
