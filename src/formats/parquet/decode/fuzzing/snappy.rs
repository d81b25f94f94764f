//! Fuzz target: our Snappy decoder accepts the same inputs as a reference, and gives the same
//! bytes.
//!
//! Random elements rarely have the declared length or valid offsets. So each input is also tried
//! with the header that its elements need, and then with their offsets in range too.

use super::super::snappy::decompress;

/// Decompresses into a buffer of the expected length, and returns the length that it found.
type Reference = fn(&[u8], &mut [u8]) -> Option<usize>;

/// Compares the decoders. The caller supplies `snap`, on which the library does not depend.
pub fn check_snappy(input: &[u8], reference: Reference) {
    let Some(last) = input.iter().take(5).position(|byte| *byte < 0x80) else {
        return assert_eq!(decompress(input, &mut Vec::new(), 0), None);
    };
    let (header, elements) = input.split_at(last + 1);
    let declared = header.iter().rev().fold(0, |len, byte| (len << 7) | usize::from(byte & 0x7f));
    if declared > 64 * input.len() {
        assert_eq!(decompress(input, &mut Vec::new(), declared), None);
    } else {
        compare(header, elements, declared, reference);
    }
    for repairs_offsets in [false, true] {
        let (elements, len) = complete_elements(elements, repairs_offsets);
        let is_valid = compare(&varint(len), &elements, len, reference);
        assert!(is_valid || !repairs_offsets || elements.first().is_some_and(|tag| tag & 3 != 0));
    }
}

/// Returns whether the input is valid.
fn compare(header: &[u8], elements: &[u8], len: usize, reference: Reference) -> bool {
    let expected = |input: &[u8], len: usize| {
        let mut output = vec![0; len];
        (reference(input, &mut output) == Some(len)).then_some(output)
    };
    // Without spare capacity, a sanitizer notices every access past either end.
    let (input, mut output) = ([header, elements].concat().into_boxed_slice(), vec![0xa5; len]);
    let found = decompress(&input, &mut output, len).map(|()| output);
    let mut wanted = expected(&input, len);
    if found.is_some() && wanted.is_none() {
        // `snap` needs four bytes after the tag of a long literal, even if its length is shorter.
        let padded = [&varint(len + 4)[..], elements, &b"\x0cmore"[..]].concat();
        wanted = expected(&padded, len + 4).map(|output| output[..len].to_vec());
    }
    assert_eq!(found, wanted);
    found.is_some()
}

/// The elements up to one that is truncated, and the length that they decompress to.
fn complete_elements(elements: &[u8], repairs_offsets: bool) -> (Vec<u8>, usize) {
    let (mut elements, mut at, mut len) = (elements.to_vec(), 0_usize, 0_usize);
    while let Some(&tag) = elements.get(at) {
        let (kind, upper) = (tag & 3, usize::from(tag >> 2));
        let trailer = at + 1..at + 1 + [upper.saturating_sub(59), 1, 2, 4][usize::from(kind)];
        let Some(bytes) = elements.get(trailer.clone()) else { break };
        let number = bytes.iter().rev().fold(0, |sum, byte| (sum << 8) | usize::from(*byte));
        let (count, offset) = match kind {
            0 if upper >= 60 => (number + 1, 0),
            1 => ((upper & 7) + 4, ((upper >> 3) << 8) | number),
            _ => (upper + 1, number),
        };
        let end = trailer.end + if kind == 0 { count } else { 0 };
        if end > elements.len() {
            break;
        }
        if repairs_offsets && kind != 0 && len > 0 && !(1..=len).contains(&offset) {
            let offset = offset.saturating_sub(1) % len + 1;
            elements[trailer.clone()].copy_from_slice(&offset.to_le_bytes()[..trailer.len()]);
            if kind == 1 {
                elements[at] = (tag & 0x1f) | ((offset >> 8 << 5) as u8);
            }
        }
        (at, len) = (end, len + count);
    }
    elements.truncate(at);
    (elements, len)
}

fn varint(mut number: usize) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

#[cfg(test)]
mod tests {
    use swath_testing::mutations::check_mutations;

    use super::super::sample::Random;
    use super::*;

    fn sample(random: &mut Random) -> Vec<u8> {
        let (spread, count) = (1 << random.below(40), random.below(2) * random.below(900));
        let mut bytes: Vec<u8> =
            (0..count).flat_map(|_| (random.below(spread) as u64).to_le_bytes()).collect();
        for _ in 0..random.below(200) {
            let count = 1 + random.below([4, 20, 300][bytes.len() % 3]);
            if bytes.is_empty() || random.below(2) == 0 {
                bytes.extend((0..count).map(|_| random.below(256) as u8));
            } else {
                let start =
                    bytes.len() - 1 - random.below(bytes.len().min([3, 20, 9000][count % 3]));
                (start..start + count).for_each(|at| bytes.push(bytes[at]));
            }
        }
        bytes
    }

    #[test]
    fn agrees_with_the_reference_on_valid_and_damaged_input() {
        let mut random = Random::new(7);
        let compress = |bytes: Vec<u8>| snap::raw::Encoder::new().compress_vec(&bytes);
        let inputs: Vec<Vec<u8>> =
            (0..200).map(|_| compress(sample(&mut random)).expect("compresses")).collect();
        let target: fn(&[u8]) = |input| {
            check_snappy(input, |from, to| snap::raw::Decoder::new().decompress(from, to).ok());
        };
        check_mutations(target, &inputs, 3);
    }
}
