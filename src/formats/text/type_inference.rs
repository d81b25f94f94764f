//! Type inference: finds the narrowest type that represents every value of a column exactly.
//!
//! An [`Evidence`] starts by allowing every type and drops those that a value does not fit.
//! Evidence from two samples or files is merged by keeping what both allow, so the result does not
//! depend on the order in which files are inspected.
//!
//! When you change type inference:
//!
//! - The fast parsers in `formats/csv/simd/` and `formats/csv/decode.rs` must accept the same
//!   values. Otherwise a type is inferred that the scan cannot read.
//! - The JSON reader shares this inference, and Hive partition values
//!   (`dataset/hive_partitions.rs`) share the parsers in [`super::parse`], so both change too.
//! - Evidence is cached on disk. Increase `LAYOUTS_VERSION` in `dataset/metadata_cache.rs`, even if
//!   no struct changes, or the change has no effect on files that are already cached.

use datafusion::arrow::datatypes::{DataType, TimeUnit};

use serde::{Deserialize, Serialize};

use super::parse::{self, DateOrder, Notation};
use crate::common::units::{NULL_WORDS, format_counted, quote_literal};
use crate::formats::csv::simd::digits::Digits;

/// More digits than this do not survive in a DOUBLE.
pub(crate) const DOUBLE_DIGITS_MAX: u32 = 17;
const DECIMAL_DIGITS_MAX: u32 = 38;
const EXACT_IN_DOUBLE: u64 = 1 << 53;
/// A column of numbers may hold so many different words, and is still one with exceptions.
const WORDS_MAX: usize = 3;
/// So many numbers, or dates, for each word.
const OTHERS_PER_WORD: u64 = 9;

/// What the values seen so far allow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Values that are neither empty nor a NULL word.
    value_count: u64,
    /// Values that are a NULL word.
    null_word_count: u64,
    number_count: u64,
    #[serde(default)]
    date_count: u64,
    /// The different values that are neither numbers nor dates, while they are few and without digits.
    words: Vec<String>,
    /// There are more of them, or some with digits.
    prose: bool,
    boolean: bool,
    integer: bool,
    number: bool,
    /// A number without exponent.
    plain: bool,
    date: bool,
    timestamp: bool,
    time: bool,
    /// Date orders that all values allow, as a set of `1 << order`.
    orders: u8,
    /// What parts days, months and years that do not begin with the year, as a set of bits: who mixes `31.12.2024` and
    /// `01/02/2024` may mix their orders as well.
    #[serde(default)]
    marks: u8,
    /// Whether timestamps carry a zone: seen with, seen without.
    zoned: (bool, bool),
    significant_max: u32,
    integer_digits_max: u32,
    scale_max: u32,
    fraction_max: u32,
}

impl Default for Evidence {
    fn default() -> Self {
        Evidence {
            value_count: 0,
            null_word_count: 0,
            number_count: 0,
            date_count: 0,
            words: Vec::new(),
            prose: false,
            boolean: true,
            integer: true,
            number: true,
            plain: true,
            date: true,
            timestamp: true,
            time: true,
            orders: DateOrder::ALL_MASK,
            marks: 0,
            zoned: (false, false),
            significant_max: 0,
            integer_digits_max: 0,
            scale_max: 0,
            fraction_max: 0,
        }
    }
}

/// The decision: how a column is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The Arrow type.
    pub data_type: DataType,
    /// The order of day, month and year, for dates and timestamps.
    pub order: DateOrder,
    /// The column holds dates, but two orders fit all of them: it stays text.
    pub ambiguous_order: bool,
}

impl Evidence {
    /// Takes in one value.
    pub fn observe(&mut self, text: &str, notation: &Notation) {
        if text.is_empty() {
            return;
        }
        if self.is_like_numbers_before(text.as_bytes(), notation) {
            self.value_count += 1;
            self.number_count += 1;
            return;
        }
        if NULL_WORDS.contains(&text) {
            self.null_word_count += 1;
            return;
        }
        self.value_count += 1;
        if self.is_text() && self.prose {
            return;
        }
        let trimmed = text.trim_matches(' ');
        self.boolean &= parse::parse_boolean(trimmed.as_bytes(), true).is_some();
        let looks = self.number || !self.prose;
        let is_number = looks && self.observe_number(trimmed, notation);
        let is_date = self.observe_date(trimmed.as_bytes(), notation);
        self.date_count += u64::from(is_date && !is_number);
        if looks && !is_number && !is_date {
            self.observe_word(text);
        }
        self.time = self.time && parse::parse_time(trimmed.as_bytes()).is_some();
    }

    /// Whether a value is one more number in a column of numbers, and no longer than others, as nearly all are.
    fn is_like_numbers_before(&self, text: &[u8], notation: &Notation) -> bool {
        let is_open = self.boolean || self.time || self.orders != 0;
        if !self.number || is_open || notation.adorns_numbers() {
            return false;
        }
        Digits::read(text, 0, text.len(), notation.decimal).is_some_and(|digits| {
            let count = text.len() as u32 - u32::from(digits.negative) - u32::from(digits.has_mark);
            !(digits.zero_first || digits.has_mark && self.integer)
                && count <= self.significant_max.min(f64::DIGITS)
                && digits.fraction_len <= self.scale_max
                && count - digits.fraction_len <= self.integer_digits_max
        })
    }

    /// Observes a value that is known to be a string, as in JSON. It may be a date or a time, but
    /// never a number or a boolean.
    pub fn observe_text(&mut self, text: &str, notation: &Notation) {
        let is_moment = notation.moment(text.as_bytes(), DateOrder::Iso).is_some();
        if !is_moment && parse::parse_time(text.as_bytes()).is_none() {
            self.force_text();
            return;
        }
        self.observe(text, notation);
        self.prose = true;
        self.words.clear();
    }

    /// Whether it is a number.
    fn observe_number(&mut self, text: &str, notation: &Notation) -> bool {
        let bare = notation.bare(text.as_bytes());
        let shape = bare.as_ref().and_then(|text| parse::number_shape(text, notation.decimal));
        let (Some(text), Some(shape)) = (&bare, shape) else {
            self.integer = false;
            self.number = false;
            return false;
        };
        self.number_count += 1;
        self.plain &= !shape.exponent && !shape.special;
        self.significant_max = self.significant_max.max(shape.significant);
        self.integer_digits_max = self.integer_digits_max.max(shape.integer_digits);
        self.scale_max = self.scale_max.max(shape.scale);
        match parse::parse_integer(text, true) {
            Some(number) if number.unsigned_abs() > EXACT_IN_DOUBLE => {
                self.significant_max = self.significant_max.max(DOUBLE_DIGITS_MAX + 1);
            }
            Some(_) => {}
            None => {
                self.integer = false;
                if parse::loses_digits(text, notation.decimal) {
                    self.significant_max = self.significant_max.max(DOUBLE_DIGITS_MAX + 1);
                }
            }
        }
        true
    }

    fn observe_word(&mut self, word: &str) {
        if self.words.iter().any(|known| known == word) {
            return;
        }
        let is_word = !word.bytes().any(|byte| byte.is_ascii_digit());
        self.prose |= !is_word || self.words.len() == WORDS_MAX;
        if self.prose {
            self.words.clear();
        } else {
            self.words.push(word.to_string());
        }
    }

    /// Whether a number that is written so may change the type that numbers before it allow.
    pub(crate) fn is_open_to(&self, number: &str) -> bool {
        number.len() > f64::DIGITS as usize
            || self.integer && number.bytes().any(|byte| matches!(byte, b'.' | b'e' | b'E'))
    }

    /// Whether some values are `NA` or the like.
    pub fn has_null_words(&self) -> bool {
        self.null_word_count > 0
    }

    /// The few words of a column that holds only numbers or only dates otherwise, and is text because of them.
    pub fn words_among_others(&self) -> &[String] {
        let other_count = self.number_count.max(self.date_count);
        let word_count = self.value_count - other_count;
        let are_few = other_count >= word_count * OTHERS_PER_WORD;
        if are_few && !self.prose { &self.words } else { &[] }
    }

    /// What is there besides [`Evidence::words_among_others`].
    pub fn others(&self) -> &'static str {
        if self.date_count > self.number_count { "dates" } else { "numbers" }
    }

    /// Whether it is a date, or has a date and a time.
    fn observe_date(&mut self, text: &[u8], notation: &Notation) -> bool {
        if !(self.date || self.timestamp) && self.prose {
            return false;
        }
        let mut orders = 0;
        let mut is_date = false;
        // Most values are no dates, which all but the user's own show by two marks behind a first digit.
        let mut marks = text.iter().filter(|byte| !byte.is_ascii_digit());
        let may_be_one = text.first().is_some_and(u8::is_ascii_digit) && marks.nth(1).is_some();
        let possible: &[DateOrder] = match text {
            _ if !may_be_one => &[DateOrder::Given],
            // No day or month has three digits.
            [_, b'0'..=b'9', b'0'..=b'9', ..] => &[DateOrder::Iso, DateOrder::Given],
            _ => &DateOrder::ALL,
        };
        for &order in possible {
            if notation.date(text, order).is_some() {
                orders |= order.mask();
                is_date = true;
            } else if let Some(found) = notation.moment(text, order) {
                orders |= order.mask();
                self.fraction_max = self.fraction_max.max(found.fraction_digits);
                if found.zoned { self.zoned.0 = true } else { self.zoned.1 = true }
            }
        }
        // A day is one of some place, as is a time without a zone.
        self.zoned.1 |= is_date;
        self.orders &= orders;
        if orders & (DateOrder::Iso.mask() | DateOrder::Given.mask()) == 0 {
            let mark = text.iter().find(|byte| !byte.is_ascii_digit());
            let known = mark.and_then(|mark| b"./-".iter().position(|known| known == mark));
            self.marks |= known.map_or(0, |known| 1 << known);
        }
        self.date &= is_date && self.orders != 0;
        self.timestamp &= self.orders != 0 && self.zoned != (true, true);
        self.check_marks();
        orders != 0
    }

    fn check_marks(&mut self) {
        if self.marks.count_ones() > 1 {
            (self.date, self.timestamp) = (false, false);
        }
    }

    /// Whether nothing but text is left.
    fn is_text(&self) -> bool {
        !(self.boolean || self.number || self.date || self.timestamp || self.time)
    }

    /// Whether a value has been seen.
    pub fn is_empty(&self) -> bool {
        self.value_count == 0
    }

    /// Only text fits from now on.
    pub fn force_text(&mut self) {
        self.boolean = false;
        self.integer = false;
        self.number = false;
        self.date = false;
        self.timestamp = false;
        self.time = false;
        self.prose = true;
        self.value_count += 1;
    }

    /// Keeps what both allow.
    pub fn merge(&mut self, other: &Evidence) {
        self.value_count += other.value_count;
        self.null_word_count += other.null_word_count;
        self.number_count += other.number_count;
        self.date_count += other.date_count;
        self.prose |= other.prose;
        other.words.iter().for_each(|word| self.observe_word(word));
        self.boolean &= other.boolean;
        self.integer &= other.integer;
        self.number &= other.number;
        self.plain &= other.plain;
        self.time &= other.time;
        self.orders &= other.orders;
        self.zoned = (self.zoned.0 || other.zoned.0, self.zoned.1 || other.zoned.1);
        self.date &= other.date && self.orders != 0;
        self.timestamp &= other.timestamp && self.orders != 0 && self.zoned != (true, true);
        self.marks |= other.marks;
        self.check_marks();
        self.significant_max = self.significant_max.max(other.significant_max);
        self.integer_digits_max = self.integer_digits_max.max(other.integer_digits_max);
        self.scale_max = self.scale_max.max(other.scale_max);
        self.fraction_max = self.fraction_max.max(other.fraction_max);
    }

    /// The narrowest type that holds all values without changing one.
    pub fn decide(&self) -> Decision {
        let decision = |data_type| Decision {
            data_type,
            order: self.order().unwrap_or(DateOrder::Iso),
            ambiguous_order: false,
        };
        if self.value_count == 0 {
            return decision(DataType::Utf8View);
        }
        // `20240131` is a number, unless the user says how dates are written.
        let is_given = self.orders & DateOrder::Given.mask() != 0;
        if is_given && self.date {
            return decision(DataType::Date32);
        }
        if is_given && self.timestamp {
            return decision(self.timestamp_type());
        }
        if self.boolean {
            return decision(DataType::Boolean);
        }
        if self.integer {
            return decision(DataType::Int64);
        }
        if self.number {
            return decision(self.fractional_type());
        }
        if self.time {
            return decision(DataType::Time64(TimeUnit::Nanosecond));
        }
        if !(self.date || self.timestamp) {
            return decision(DataType::Utf8View);
        }
        if self.order().is_none() {
            return Decision { ambiguous_order: true, ..decision(DataType::Utf8View) };
        }
        if self.date {
            return decision(DataType::Date32);
        }
        decision(self.timestamp_type())
    }

    /// What has led to the decision, in a few words.
    pub(crate) fn why(&self) -> String {
        let Decision { data_type, order, ambiguous_order } = self.decide();
        let values = format_counted(self.value_count, "value");
        match (data_type, self.words.first()) {
            _ if self.is_empty() => "has no values".to_string(),
            _ if ambiguous_order => "has dates that could be day-first or month-first".to_string(),
            (DataType::Utf8View, _) if self.number => {
                "has too many digits for a numeric type".to_string()
            }
            (DataType::Utf8View, Some(word)) => format!("contains {}", quote_literal(word)),
            (DataType::Utf8View, None) => {
                format!("has {values} that only VARCHAR preserves exactly")
            }
            (data_type, _) => match order.first().filter(|_| data_type.is_temporal()) {
                Some(first) => format!("has {values} of the inferred type, with the {first} first"),
                None => format!("has {values} of the inferred type"),
            },
        }
    }

    fn timestamp_type(&self) -> DataType {
        let unit = if self.fraction_max > 6 { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
        DataType::Timestamp(unit, self.zoned.0.then(|| "UTC".into()))
    }

    /// DOUBLE where it is exact enough, DECIMAL where only that is, else text.
    fn fractional_type(&self) -> DataType {
        if self.significant_max <= DOUBLE_DIGITS_MAX {
            DataType::Float64
        } else if self.plain && self.integer_digits_max + self.scale_max <= DECIMAL_DIGITS_MAX {
            DataType::Decimal128(DECIMAL_DIGITS_MAX as u8, self.scale_max as i8)
        } else {
            DataType::Utf8View
        }
    }

    /// A DECIMAL of at least this precision and scale that holds all values seen, if there is one.
    pub fn decimal_with(&self, precision: u8, scale: i8) -> Option<DataType> {
        if !(self.number && self.plain) {
            return None;
        }
        let scale = u32::try_from(scale).ok()?;
        let integer_digits = (u32::from(precision) - scale).max(self.integer_digits_max);
        let scale = scale.max(self.scale_max);
        (integer_digits + scale <= DECIMAL_DIGITS_MAX)
            .then(|| DataType::Decimal128((integer_digits + scale) as u8, scale as i8))
    }

    /// Whether the years of all its dates have two digits.
    pub(crate) fn has_short_years(&self) -> bool {
        DateOrder::ALL.iter().any(|order| order.is_short() && self.orders & order.mask() != 0)
    }

    /// The one order that fits, if there is just one; the user's comes first.
    fn order(&self) -> Option<DateOrder> {
        if self.orders & DateOrder::Given.mask() != 0 {
            return Some(DateOrder::Given);
        }
        let mut fitting =
            DateOrder::ALL.into_iter().filter(|order| self.orders & order.mask() != 0);
        let first = fitting.next()?;
        fitting.next().is_none().then_some(first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(values: &[&str], expected: DataType) {
        let mut evidence = Evidence::default();
        for value in values {
            evidence.observe(value, &Notation::default());
        }
        assert_eq!(evidence.decide().data_type, expected, "{values:?}");
        // Two halves, merged, decide alike.
        let (left, right) = values.split_at(values.len() / 2);
        let mut halves = [left, right].map(|half| {
            let mut evidence = Evidence::default();
            half.iter().for_each(|value| evidence.observe(value, &Notation::default()));
            evidence
        });
        let (first, second) = halves.split_at_mut(1);
        second[0].merge(&first[0]);
        assert_eq!(second[0].decide().data_type, expected, "{values:?} in halves");
    }

    #[test]
    fn words_among_others() {
        let words_of = |words: &[&str]| {
            let mut evidence = Evidence::default();
            for value in (0..40).map(|number| number.to_string()).collect::<Vec<_>>() {
                evidence.observe(&value, &Notation::default());
            }
            let mut other = Evidence::default();
            words.iter().for_each(|word| other.observe(word, &Notation::default()));
            evidence.merge(&other);
            evidence.words_among_others().join(" ")
        };
        assert_eq!(words_of(&["unknown", "NA", "none", "unknown"]), "unknown none");
        assert_eq!(words_of(&["5 kg"]), "", "not a word");
        assert_eq!(words_of(&["a", "b", "c", "d"]), "", "too many");
        assert_eq!(words_of(&["a"; 5]), "", "too often");
        assert_eq!(words_of(&[]), "");
        let mut dates = Evidence::default();
        (1..=27).for_each(|day| dates.observe(&format!("{day}.12.2024"), &Notation::default()));
        dates.observe("Summe", &Notation::default());
        assert_eq!(
            (dates.words_among_others().join(" "), dates.others()),
            ("Summe".into(), "dates")
        );
    }

    #[test]
    fn the_narrowest_type_that_changes_nothing() {
        let micros = |zone: Option<&str>| {
            DataType::Timestamp(TimeUnit::Microsecond, zone.map(std::convert::Into::into))
        };
        check(&["1", "-2", ""], DataType::Int64);
        check(&["1", "NA", "3"], DataType::Int64);
        check(&["NA"], DataType::Utf8View);
        check(&["007", "1"], DataType::Utf8View);
        check(&["+49151", "1"], DataType::Utf8View);
        check(&["1", "2.5", "1e3", "NaN"], DataType::Float64);
        check(&["9223372036854775808", "1"], DataType::Decimal128(38, 0));
        check(&["9007199254740993", "0.5"], DataType::Decimal128(38, 1));
        check(&["99999999999999.995"], DataType::Decimal128(38, 3));
        check(&["0.8414709848078965"], DataType::Float64);
        check(&["0.1234567890123456789"], DataType::Decimal128(38, 19));
        check(&["true", "False"], DataType::Boolean);
        check(&["2024-02-29", "2023-01-01"], DataType::Date32);
        check(&["2023-02-29"], DataType::Utf8View);
        check(&["2024-01-01", "2024-01-01 12:30:00"], micros(None));
        check(&["2024-01-01T12:30:00Z"], micros(Some("UTC")));
        check(&["2024-01-01T12:30:00Z", "2024-01-01T12:30:00"], DataType::Utf8View);
        check(&["2024-01-01T12:30:00Z", "2024-01-01"], DataType::Utf8View);
        check(&["9:30", "14:00:05.5"], DataType::Time64(TimeUnit::Nanosecond));
        check(&["9:30", "24:30"], DataType::Utf8View);
        check(&["31/12/2023"], DataType::Date32);
        check(&["01/02/2023"], DataType::Utf8View);
        check(&["13/02/2024", "02/13/2024"], DataType::Utf8View);
        check(&["31.12.2024", "01/02/2024"], DataType::Utf8View);
        check(&["1:23.456", "1:22.998"], DataType::Utf8View);
        check(&["$5", "12%"], DataType::Utf8View);
        check(&["1,5"], DataType::Utf8View);
    }
}
