//! Snappy decompression.
//!
//! Columnar data compresses to many short literals and copies in no predictable order, so a decoder
//! that branches on the kind of each element spends its time on mispredictions. This one treats
//! both kinds alike: it selects a source address and copies a fixed number of bytes. A fuzz
//! target compares it with the `snap` crate.
//!
//! Where an element starts depends on the one before, so the processor would wait for each tag to
//! be parsed. A [`Window`] parses every byte as if it were a tag, which leaves one load in that
//! chain. Decoding several pages in one loop would hide the wait too, but most large pages are a
//! dictionary or alone in their column chunk.
#![expect(unsafe_code, reason = "copies past the end of an element, into uninitialized memory")]

use std::hint::select_unpredictable;

use swath_common::cpu::with_best_instructions;

/// The longest copy, and the most bytes that the fast loop moves for an element.
const STEP: usize = 64;
/// What the fast loop needs after the start of an element, in the input and in the output.
const MARGIN: usize = STEP + 16;

/// [`decode_pairs`] earns a credit for each byte and pays this much each time it stops. It is not
/// tried again once its credit is used up, as happens early in text.
const PAIR_EXIT_BYTES: usize = 400;
const PAIR_CREDIT_MAX: usize = 4096;

/// Replaces the content of `output` by the `len` bytes that `input` decompresses to. Returns `None`
/// if the input is malformed or has another length.
pub(super) fn decompress(input: &[u8], output: &mut Vec<u8>, len: usize) -> Option<()> {
    output.clear();
    let header_len = input.iter().take(5).position(|byte| *byte < 0x80)? + 1;
    let (header, mut input) = input.split_at(header_len);
    let declared = header.iter().rev().fold(0, |len, byte| len << 7 | u64::from(byte & 0x7f));
    // An element of three bytes gives at most 64.
    if declared != len as u64 || len / 22 > input.len() {
        return None;
    }
    output.reserve(len);
    let mut pair_credit = PAIR_CREDIT_MAX / 4;
    let mut window = Window::new();
    with_best_instructions(
        #[inline(always)]
        || {
            while !input.is_empty() {
                input = decode_short_elements(input, output, len, &mut pair_credit, &mut window);
                input = decode_element(input, output, len)?;
            }
            (output.len() == len).then_some(())
        },
    )
}

/// Whether an element is a literal of over 60 bytes, or a copy with an offset of four bytes.
#[inline(always)]
fn is_long(tag: u8) -> bool {
    (tag & 3 == 3) | (tag & 0xf3 == 0xf0)
}

/// The bytes that an element gives, unless it [`is_long`].
#[inline(always)]
fn short_count(tag: u8) -> u8 {
    select_unpredictable(tag & 3 == 1, (tag >> 2 & 7) + 4, (tag >> 2) + 1)
}

/// The bytes of input that are parsed at once. A short element that starts in them ends before 256.
const WINDOW: usize = 192;

/// For each byte of a part of the input, the element that would start there.
struct Window {
    /// Where the next element starts.
    ends: [u8; WINDOW],
    /// The bytes that the element gives, or zero if it is long or overlaps its source.
    counts: [u8; WINDOW],
    /// The offset of a copy, or zero for a literal.
    offsets: [u16; WINDOW],
}

impl Window {
    fn new() -> Self {
        Self { ends: [0; WINDOW], counts: [0; WINDOW], offsets: [0; WINDOW] }
    }

    /// The compiler turns these loops into vector instructions.
    #[inline(always)]
    fn parse(&mut self, bytes: &[u8; WINDOW + MARGIN]) {
        let mut low_bytes = [0; WINDOW];
        let mut high_bytes = [0; WINDOW];
        for at in 0..WINDOW {
            let (tag, first, second) = (bytes[at], bytes[at + 1], bytes[at + 2]);
            let (kind, count) = (tag & 3, short_count(tag));
            let high = select_unpredictable(kind == 1, tag >> 5, second);
            let overlaps = (kind != 0) & (high == 0) & (first < count);
            let trailer_len = select_unpredictable(kind == 0, count, kind);
            self.ends[at] = (at as u8).wrapping_add(1).wrapping_add(trailer_len);
            self.counts[at] = select_unpredictable(is_long(tag) | overlaps, 0, count);
            low_bytes[at] = select_unpredictable(kind == 0, 0, first);
            high_bytes[at] = select_unpredictable(kind == 0, 0, high);
        }
        for at in 0..WINDOW {
            self.offsets[at] = u16::from(high_bytes[at]) << 8 | u16::from(low_bytes[at]);
        }
    }
}

/// Decodes elements up to one that is long, invalid or near the end. Returns the rest of the input,
/// which is not empty unless `input` is.
#[inline(always)]
fn decode_short_elements<'a>(
    input: &'a [u8],
    output: &mut Vec<u8>,
    len: usize,
    pair_credit: &mut usize,
    window: &mut Window,
) -> &'a [u8] {
    assert!(len <= output.capacity());
    let (read_end, write_end) = (input.len().saturating_sub(MARGIN), len.saturating_sub(MARGIN));
    let (source, target) = (input.as_ptr(), output.as_mut_ptr());
    let (mut read, mut written) = (0, output.len());
    while read < read_end && written < write_end {
        if *pair_credit > 0 {
            let before = written;
            // SAFETY: `MARGIN` bytes follow both ends.
            (read, written) =
                unsafe { decode_pairs((source, read, read_end), (target, written, write_end)) };
            *pair_credit = (*pair_credit + written - before)
                .saturating_sub(PAIR_EXIT_BYTES)
                .min(PAIR_CREDIT_MAX);
            if read >= read_end || written >= write_end {
                break;
            }
        }
        if is_long(input[read]) {
            break;
        }
        let rest = &input[read..];
        let mut padded;
        let bytes = match rest.first_chunk() {
            Some(bytes) => bytes,
            None => {
                padded = [0; WINDOW + MARGIN];
                padded[..rest.len()].copy_from_slice(rest);
                &padded
            }
        };
        window.parse(bytes);
        let (mut at, end) = (0, WINDOW.min(read_end - read));
        while at < end && written < write_end {
            let mut count = usize::from(window.counts[at]);
            let offset = usize::from(window.offsets[at]);
            if offset > written {
                break;
            }
            if count == 0 {
                if is_long(bytes[at]) || offset == 0 {
                    break;
                }
                count = usize::from(short_count(bytes[at]));
                // SAFETY: `offset` bytes are written, and `MARGIN` more fit.
                unsafe { repeat(target.add(written), offset, count) };
            } else {
                let literal = bytes.as_ptr().wrapping_add(at + 1);
                let copied = target.wrapping_add(written).wrapping_sub(offset).cast_const();
                let from = select_unpredictable(offset == 0, literal, copied);
                // SAFETY: `STEP` bytes at either source and at the target lie within their
                // allocations. The first `count` of them are initialized, because the element does
                // not overlap its source.
                unsafe {
                    let to = target.add(written);
                    std::ptr::copy(from, to, STEP / 2);
                    if count > STEP / 2 {
                        std::ptr::copy(from.add(STEP / 2), to.add(STEP / 2), STEP / 2);
                    }
                }
            }
            written = written.wrapping_add(count);
            at = usize::from(window.ends[at]);
        }
        read += at;
        if at < end {
            break;
        }
    }
    // SAFETY: each element has initialized its bytes, and the last one ends before `len`.
    unsafe { output.set_len(written) };
    &input[read..]
}

/// Decodes elements in steps of an optional short literal and a short copy, which is what
/// fixed-width values compress to: their low bytes differ, and their high bytes repeat. Stops at
/// any other element, and returns the offsets that it reached.
///
/// # Safety
/// `MARGIN` bytes are accessible after each offset below the ends, and `written` are initialized.
#[inline(always)]
unsafe fn decode_pairs(
    (source, mut read, read_end): (*const u8, usize, usize),
    (target, mut written, write_end): (*mut u8, usize, usize),
) -> (usize, usize) {
    while read < read_end && written < write_end {
        // SAFETY: a step reads at most 9 bytes and writes at most 20. A copy starts within the
        // written bytes, and its first `count` bytes end there.
        unsafe {
            let word = u64::from_le(source.add(read).cast::<u64>().read_unaligned());
            // A literal of up to four bytes leaves the whole copy in the word.
            let (tag, is_literal) = (word as u8 as usize, word & 0xf3 == 0);
            let literal_len = select_unpredictable(is_literal, (tag >> 2).wrapping_add(1), 0);
            let copy_at =
                read.wrapping_add(select_unpredictable(is_literal, (tag >> 2).wrapping_add(2), 0));
            std::ptr::copy_nonoverlapping(source.add(read).add(1), target.add(written), 8);
            let after_literal = (word >> 16).wrapping_shr((word as u32) << 1);
            let element = select_unpredictable(is_literal, after_literal, word) as u32;
            let (count, offset_base, mask) = SHORT_COPIES[element as u8 as usize];
            let offset = usize::from((element >> 8) as u16 & mask | offset_base);
            let copy_to = written.wrapping_add(literal_len);
            if offset < count as usize || offset > copy_to {
                break;
            }
            std::ptr::copy(target.add(copy_to).sub(offset), target.add(copy_to), 16);
            written = copy_to.wrapping_add(count as usize);
            read = copy_at.wrapping_add(1).wrapping_add(element as usize & 3);
        }
    }
    (read, written)
}

/// For the tag of a copy of up to 16 bytes, its length, the part of the offset that the tag holds,
/// and the bits of the offset that follow. Other tags have a length that no offset reaches.
static SHORT_COPIES: [(u32, u16, u16); 256] = {
    let mut copies = [(u32::MAX, 0, 0); 256];
    let mut tag = 0;
    while tag < 256 {
        match tag & 3 {
            1 => copies[tag as usize] = ((tag >> 2 & 7) + 4, (tag as u16 >> 5) << 8, 0xff),
            2 if tag >> 2 < 16 => copies[tag as usize] = ((tag >> 2) + 1, 0, 0xffff),
            _ => {}
        }
        tag += 1;
    }
    copies
};

/// Writes `count` bytes at `target` that repeat the `offset` bytes before it.
///
/// # Safety
/// `offset` is not zero, that many bytes before `target` are initialized, and `count + 16` bytes at
/// `target` are writable.
#[inline(always)]
unsafe fn repeat(target: *mut u8, offset: usize, count: usize) {
    // SAFETY: each step starts before `count` and moves 16 bytes, of which the first `distance`
    // are initialized. Doubling keeps the distance a multiple of the period.
    unsafe {
        let (mut done, mut distance) = (0, offset);
        while done < count {
            std::ptr::copy(target.add(done).sub(distance), target.add(done), 16);
            done = done.wrapping_add(distance.min(16));
            distance <<= usize::from(distance < 16);
        }
    }
}

/// Decodes one element of any kind, and returns the rest of the input.
#[inline(always)]
fn decode_element<'a>(input: &'a [u8], output: &mut Vec<u8>, len: usize) -> Option<&'a [u8]> {
    let (tag, rest) = input.split_first()?;
    let (kind, upper) = (tag & 3, usize::from(tag >> 2));
    let trailer_len = [upper.saturating_sub(59), 1, 2, 4][usize::from(kind)];
    let (trailer, rest) = rest.split_at_checked(trailer_len)?;
    let trailer = trailer.iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte));
    let room = len - output.len();
    if kind == 0 {
        let count = if trailer_len == 0 { upper } else { trailer }.checked_add(1)?;
        let (literal, rest) = rest.split_at_checked(count).filter(|_| count <= room)?;
        output.extend_from_slice(literal);
        return Some(rest);
    }
    let (count, offset) = match kind {
        1 => ((upper & 7) + 4, (upper >> 3) << 8 | trailer),
        _ => (upper + 1, trailer),
    };
    let start = output.len().checked_sub(offset).filter(|_| offset > 0 && count <= room)?;
    for at in start..start + count {
        output.push(output[at]);
    }
    Some(rest)
}
