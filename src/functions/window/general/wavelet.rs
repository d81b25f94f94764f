//! Wavelet matrix: finds the nth smallest number in a frame, or counts the smaller ones, in
//! O(log n) for any size of frame.

use super::frames::{self, Frame};

/// An index over a sequence of numbers.
pub(super) struct Wavelet {
    /// From the highest bit to the lowest.
    levels: Vec<Level>,
}

/// One bit of each number. The next level has first the numbers where it is 0, then the others.
struct Level {
    bit: usize,
    /// 64 bits each, with the number of set bits before them.
    words: Vec<(u64, usize)>,
    zero_count: usize,
}

impl Level {
    fn ones_before(&self, position: usize) -> usize {
        let (word, before) = self.words[position / 64];
        before + (word & ((1_u64 << (position % 64)) - 1)).count_ones() as usize
    }

    /// Where the numbers of a frame are in the next level: those without the bit, and those with
    /// it.
    fn split(&self, frame: &Frame) -> (Frame, Frame) {
        let ones =
            frame.clone().map(|rows| self.ones_before(rows.start)..self.ones_before(rows.end));
        let zeros =
            [0, 1, 2].map(|at| frame[at].start - ones[at].start..frame[at].end - ones[at].end);
        (zeros, ones.map(|rows| self.zero_count + rows.start..self.zero_count + rows.end))
    }
}

impl Wavelet {
    /// Indexes numbers. Neither they nor the limits of searches may exceed `max`.
    pub(super) fn new(mut numbers: Vec<usize>, max: usize) -> Wavelet {
        let mut levels = Vec::new();
        for shift in (0..usize::BITS - max.leading_zeros()).rev() {
            let bit = 1_usize << shift;
            let mut words = vec![(0_u64, 0); numbers.len() / 64 + 1];
            for (position, number) in numbers.iter().enumerate() {
                words[position / 64].0 |= u64::from(number & bit != 0) << (position % 64);
            }
            let mut one_count = 0;
            for (word, before) in &mut words {
                *before = one_count;
                one_count += word.count_ones() as usize;
            }
            levels.push(Level { bit, words, zero_count: numbers.len() - one_count });
            let (zeros, ones): (Vec<usize>, Vec<usize>) =
                numbers.into_iter().partition(|number| number & bit == 0);
            numbers = zeros;
            numbers.extend(ones);
        }
        Wavelet { levels }
    }

    /// The nth smallest number of a frame that has more than `n`.
    pub(super) fn nth(&self, mut frame: Frame, mut n: usize) -> usize {
        let mut number = 0;
        for level in &self.levels {
            let (zeros, ones) = level.split(&frame);
            match n.checked_sub(frames::len(&zeros)) {
                Some(rest) => (frame, n, number) = (ones, rest, number | level.bit),
                None => frame = zeros,
            }
        }
        number
    }

    /// How many numbers of a frame are less than `limit`.
    pub(super) fn count_less(&self, mut frame: Frame, limit: usize) -> usize {
        let mut count = 0;
        for level in &self.levels {
            let (zeros, ones) = level.split(&frame);
            if limit & level.bit == 0 {
                frame = zeros;
            } else {
                count += frames::len(&zeros);
                frame = ones;
            }
        }
        count
    }
}
