//! Counts the strings of a column that look like numbers or dates, although no type reads them:
//! the `"47"` of JSON, the code `007`, the month `Jan 2024`.
//!
//! They never change the type of a column. They decide how it is ordered (`string_order`).

use serde::{Deserialize, Serialize};
use swath_common::values::parse::{
    Features, FormattedNumber, Notation, SignedNumber, is_null_word, parse_fields,
};

use super::{STRINGS_PARSED_MAX, WORDS_MAX};

/// Formats of dates that have no day, or whose century would be a guess.
const FORMATS: [&str; 7] = ["%b %Y", "%B %Y", "%b-%Y", "%b-%y", "%m/%Y", "%m/%d/%y", "%d/%m/%y"];
/// The bit of [`Lookalikes::word_widths`] for all other words.
const NO_CODE: u32 = 1;

/// What the strings of a column look like.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lookalikes {
    /// Empty strings and NULL words.
    pub(super) missing_count: u64,
    /// Values that are a [`SignedNumber`] without a leading zero.
    pub(super) number_count: u64,
    /// Those of the numbers that have a percent sign.
    pub(super) percent_count: u64,
    /// Numbers with a leading zero.
    pub(super) padded_count: u64,
    /// Numbers with thousands separators, decimal commas or currencies.
    pub(super) formatted_count: u64,
    /// Values that fit one of [`FORMATS`].
    pub(super) date_count: u64,
    pub(super) word_count: u64,
    /// The lengths of the integer parts of the numbers, as a set of bits.
    pub(super) widths: u32,
    /// The same for the lengths of the words that are letters and digits, such as `A100`.
    pub(super) word_widths: u32,
    /// A bit for the hash of each word, which shows whether few are distinct.
    pub(super) word_hashes: u64,
    /// The formats that some date does not fit, as a set of bits.
    other_formats: u8,
    /// How many numbers have a plus sign.
    pub(super) plus_count: u64,
    /// Some number has a sign or an exponent.
    pub(super) has_sign: bool,
    pub(super) has_fraction: bool,
    /// Some formatted number is unlike an address, a telephone number or a list.
    pub(super) has_amount: bool,
}

impl Lookalikes {
    pub(super) fn observe(&mut self, text: &str) {
        if is_null_word(text) {
            self.missing_count += 1;
        } else if let Some(number) = SignedNumber::parse(text) {
            self.observe_number(&number);
        } else if self.is_mostly_words() {
            self.word_count += 1;
        } else if !self.observe_formatted(text) && !self.observe_date(text) {
            self.observe_word(text);
        }
    }

    /// Observes a string that is known to be neither a number nor a date, nor to stand for NULL.
    pub(super) fn observe_word(&mut self, text: &str) {
        self.word_count += 1;
        // After a few different words, no further one changes the order of the column.
        if self.word_widths & NO_CODE != 0 && self.word_hashes.count_ones() as usize > WORDS_MAX {
            return;
        }
        let is_code = text.bytes().all(|byte| byte.is_ascii_alphanumeric())
            && text.bytes().any(|byte| byte.is_ascii_digit());
        let mix = |hash: u32, byte: u8| hash.wrapping_mul(31).wrapping_add(u32::from(byte));
        self.word_widths |= if is_code { width_bit(text.len()) } else { NO_CODE };
        self.word_hashes |= 1_u64 << (text.bytes().take(32).fold(0, mix) % 61);
    }

    fn is_mostly_words(&self) -> bool {
        self.word_count > STRINGS_PARSED_MAX && self.word_count * 2 > self.count()
    }

    fn observe_number(&mut self, number: &SignedNumber<'_>) {
        if number.integer.len() > 1 && number.integer.starts_with('0') {
            self.padded_count += 1;
            return;
        }
        self.number_count += 1;
        self.percent_count += u64::from(number.is_percent);
        self.plus_count += u64::from(number.has_sign && !number.is_negative);
        self.widths |= width_bit(number.integer.len());
        self.has_sign |= number.has_sign || number.magnitude.contains(['e', 'E']);
        self.has_fraction |= number.magnitude.contains('.');
    }

    fn observe_formatted(&mut self, text: &str) -> bool {
        let notation = Notation::default();
        let Some(number) = FormattedNumber::parse(text, &notation) else { return false };
        let reading = number.read(b'.', &notation).or_else(|| number.read(b',', &notation));
        let Some((_, features)) = reading else { return false };
        self.formatted_count += 1;
        self.has_amount |= features.has_any(Features::QUANTITY)
            && features.has_any(Features::GROUPS | Features::UNIT | Features::CLEAR_FRACTION)
            && !features.has_any(Features::ADDRESS | Features::PLUS | Features::LETTER_PREFIX);
        true
    }

    fn observe_date(&mut self, text: &str) -> bool {
        if text.len() > "September 2024".len() || !text.ends_with(|c: char| c.is_ascii_digit()) {
            return false;
        }
        let fits = |format: &str| {
            let parts = parse_fields(text, format);
            parts.is_some_and(|it| it.year().is_none_or(|year| (1800..2200).contains(&year)))
        };
        let fitting = FORMATS.into_iter().enumerate().filter(|(_, format)| fits(format));
        let formats = fitting.fold(0_u8, |all, (idx, _)| all | (1 << idx));
        if formats != 0 {
            self.date_count += 1;
            self.other_formats |= !formats;
        }
        formats != 0
    }

    /// The formats that fit all dates, each with another result.
    pub(super) fn date_formats(&self) -> Vec<&'static str> {
        let all = FORMATS.into_iter().enumerate();
        let fitting = all.filter(|(idx, _)| self.other_formats & (1 << idx) == 0);
        let mut formats = Vec::from_iter(fitting.map(|(_, format)| format));
        formats.dedup_by(|one, other| one.eq_ignore_ascii_case(other));
        formats
    }

    /// How many strings were observed.
    pub(super) fn count(&self) -> u64 {
        self.missing_count
            + self.number_count
            + self.padded_count
            + self.formatted_count
            + self.date_count
            + self.word_count
    }

    /// Whether a string is an unsigned number like one that was observed.
    pub(super) fn has_number_like(&self, text: &[u8]) -> bool {
        let len = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let has_known_end = match &text[len..] {
            [] => true,
            [b'.', fraction @ ..] => self.has_fraction && fraction.iter().all(u8::is_ascii_digit),
            _ => false,
        };
        has_known_end
            && self.percent_count < self.number_count
            && self.widths & width_bit(len) != 0
            && (len == 1 || len > 1 && text[0] != b'0')
    }

    pub(super) fn merge(&mut self, other: &Lookalikes) {
        self.missing_count += other.missing_count;
        self.number_count += other.number_count;
        self.percent_count += other.percent_count;
        self.padded_count += other.padded_count;
        self.formatted_count += other.formatted_count;
        self.date_count += other.date_count;
        self.word_count += other.word_count;
        self.plus_count += other.plus_count;
        self.widths |= other.widths;
        self.word_widths |= other.word_widths;
        self.word_hashes |= other.word_hashes;
        self.other_formats |= other.other_formats;
        self.has_sign |= other.has_sign;
        self.has_fraction |= other.has_fraction;
        self.has_amount |= other.has_amount;
    }
}

/// The last bit stands for all greater lengths.
fn width_bit(len: usize) -> u32 {
    1 << len.min(31)
}
