//! Finds fractions such as `3.1` and `3.10`, which are one number but may be two versions.
//!
//! Without quotes they are read as numbers, so this only leads to a note. All values of a sample
//! are compared if their trailing zeros vary; between files, the first values of each are.

use serde::{Deserialize, Serialize};
use swath_common::values::parse::digits::Digits;

use super::Evidence;

/// This many first values of a sample are compared with those of other files.
const FIRST_VALUES_MAX: usize = 32;
const LISTED_MAX: usize = 1024;

/// How the fractions of a column are spelled.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fractions {
    scale_min: Option<u32>,
    /// The greatest scale of a fraction that ends with a zero.
    padded_scale: Option<u32>,
    /// Some value, such as `3.05` or `-1.5`, cannot be a version.
    has_amounts: bool,
    /// Distinct numbers in sort order, unless the column has amounts.
    listed: Vec<Fraction>,
    collision: Option<[Fraction; 2]>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Fraction {
    /// The digits and the scale, without trailing zeros.
    value: (u64, u32),
    zero_count: u32,
}

impl Fraction {
    fn format(self) -> String {
        let (digits, scale) = self.value;
        let (unit, width) = (10_u64.pow(scale), scale as usize);
        let zeros = "0".repeat(self.zero_count as usize);
        format!("{}.{:0width$}{zeros}", digits / unit, digits % unit)
    }
}

impl Fractions {
    pub(super) fn add_scale(&mut self, scale: u32, is_padded: bool) {
        self.scale_min = Some(self.scale_min.map_or(scale, |least| least.min(scale)));
        self.padded_scale = self.padded_scale.max(is_padded.then_some(scale));
    }

    fn observe(&mut self, text: &[u8]) {
        let Some(read) = Digits::read(text, 0, text.len(), b'.') else { return };
        let (mut digits, mut scale) = (read.number, read.fraction_len);
        let fraction = &text[text.len() - scale as usize..];
        self.has_amounts |= read.negative && scale > 0 || matches!(fraction, [b'0', _, ..]);
        while scale > 0 && digits.is_multiple_of(10) {
            (digits, scale) = (digits / 10, scale - 1);
        }
        // Writers differ in whether an integer is `3` or `3.0`.
        if scale > 0 && !read.negative {
            self.add(Fraction { value: (digits, scale), zero_count: read.fraction_len - scale });
        }
    }

    fn add(&mut self, fraction: Fraction) {
        match self.listed.binary_search_by_key(&fraction.value, |known| known.value) {
            Ok(at) if self.listed[at] != fraction => {
                self.collision.get_or_insert([self.listed[at], fraction]);
            }
            Err(at) if self.listed.len() < LISTED_MAX => self.listed.insert(at, fraction),
            _ => {}
        }
    }

    pub(super) fn merge(&mut self, other: &Fractions) {
        self.has_amounts |= other.has_amounts;
        self.collision = self.collision.or(other.collision);
        if !self.has_amounts {
            other.listed.iter().for_each(|fraction| self.add(*fraction));
        }
    }
}

impl Evidence {
    /// Compares the spellings of the values of a sample, after they have been observed.
    pub(crate) fn compare_fractions<'a>(&mut self, values: impl Iterator<Item = &'a str>) {
        let fractions = &mut self.numbers.fractions;
        if self.string_count > 0 || fractions.scale_min.is_none() {
            return;
        }
        let is_mixed = fractions.padded_scale > fractions.scale_min;
        for (idx, value) in values.enumerate() {
            if !is_mixed && (fractions.has_amounts || idx == FIRST_VALUES_MAX) {
                break;
            }
            fractions.observe(value.as_bytes());
        }
        if fractions.has_amounts {
            fractions.listed = Vec::new();
        }
    }

    /// Two unquoted spellings of one number, and whether all values may be versions or codes.
    pub fn equal_fractions(&self) -> Option<([String; 2], bool)> {
        let fractions = &self.numbers.fractions;
        let pair =
            fractions.collision.filter(|_| self.spellings.is_none() && self.has_point_numbers())?;
        Some((pair.map(Fraction::format), !fractions.has_amounts))
    }
}
