//! Type inference for numbers: the narrowest exact type, and the format in which they are written.
//!
//! Each value is counted under both decimal separators. A column is converted only if one of them
//! fits all values and the values do not look like identifiers; otherwise the [`Ambiguity`] says
//! why it is not.

use datafusion::arrow::datatypes::DataType;
use serde::{Deserialize, Serialize};
use swath_common::values::parse;
use swath_common::values::parse::DOUBLE_DIGITS_MAX;
use swath_common::values::parse::digits::Digits;
use swath_common::values::parse::{Features, FormattedNumber, Notation, NumberFormat};

use super::fractions::Fractions;

/// See [`NumberEvidence::counters`].
pub(super) const COUNTER_COUNT: usize = 6;
const DECIMAL_DIGITS_MAX: u32 = 38;
const EXACT_IN_DOUBLE: u64 = 1 << 53;
/// At most this many units are kept to name them in a hint.
const UNITS_MAX: usize = 64;

/// Why values that look like numbers are not read as numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ambiguity {
    /// `1,234` or `1.234`: the separator may be a thousands separator or a decimal separator.
    Separator,
    /// `5%` may mean 5 or 0.05.
    Percent,
    /// Amounts in these currencies cannot be compared.
    Currencies(Vec<String>),
    /// `1,2`, `555 123 456`, `(1)` or `2-` may be a list, an identifier, a footnote or a grade.
    Lookalike,
    /// `CAD 101` may be a course or an amount.
    CodeOrAmount,
    /// `+49151` or `192.168.100.200` is almost certainly an identifier.
    Identifier,
}

/// What the other columns and the delimiter of a file say about its numbers. It decides only
/// between readings that the values of a column leave open.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NumberHints {
    /// Some column can only be read with a decimal point.
    pub(crate) decimal_point: bool,
    /// Some column can only be read with a decimal comma.
    pub(crate) decimal_comma: bool,
    /// Some column has values such as `1,234`.
    pub(crate) ambiguous_commas: bool,
    /// Whether other columns have amounts in parentheses, or with a trailing minus.
    pub(crate) accounting_signs: Features,
    pub(crate) comma_delimited: bool,
    /// Spreadsheets write semicolons where the comma is the decimal separator.
    pub(crate) semicolon_delimited: bool,
}

impl NumberHints {
    pub(crate) fn merge(&mut self, other: NumberHints) {
        self.decimal_point |= other.decimal_point;
        self.decimal_comma |= other.decimal_comma;
        self.ambiguous_commas |= other.ambiguous_commas;
        self.accounting_signs |= other.accounting_signs;
        self.comma_delimited |= other.comma_delimited;
        self.semicolon_delimited |= other.semicolon_delimited;
    }
}

/// The count and the size of some numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tally {
    pub(super) count: u64,
    pub(super) features: Features,
    /// Some value is not a 64-bit integer.
    has_non_integer: bool,
    /// Some value has an exponent, or is NaN or infinite.
    has_exponent: bool,
    significant_max: u32,
    integer_digits_max: u32,
    scale_max: u32,
}

impl Tally {
    /// The tally of one plain number.
    fn from_plain(text: &[u8], decimal: u8) -> Option<Tally> {
        let shape = parse::number_shape(text, decimal)?;
        let integer = parse::parse_integer(text, true);
        let is_inexact = match integer {
            Some(number) => number.unsigned_abs() > EXACT_IN_DOUBLE,
            None => parse::loses_digits(text, decimal),
        };
        Some(Tally {
            count: 1,
            features: Features::NONE,
            has_non_integer: integer.is_none(),
            has_exponent: shape.exponent || shape.special,
            significant_max: shape.significant.max(u32::from(is_inexact) * (DOUBLE_DIGITS_MAX + 1)),
            integer_digits_max: shape.integer_digits,
            scale_max: shape.scale,
        })
    }

    /// A faster [`Tally::from_plain`] for numbers that a DOUBLE holds whatever their digits are.
    #[inline]
    pub(super) fn from_short(text: &[u8], decimal: u8) -> Option<Tally> {
        if text.first()?.is_ascii_alphabetic() {
            return None;
        }
        if matches!(text, [_] | [b'1'..=b'9', ..])
            && text.len() <= f64::DIGITS as usize
            && text.iter().all(u8::is_ascii_digit)
        {
            return Some(Tally {
                count: 1,
                integer_digits_max: text.len() as u32,
                ..Tally::default()
            });
        }
        let digits = Digits::read(text, 0, text.len(), decimal)?;
        let len = text.len() as u32 - u32::from(digits.negative) - u32::from(digits.has_mark);
        (!digits.zero_first && len <= f64::DIGITS).then(|| Tally {
            count: 1,
            has_non_integer: digits.has_mark,
            integer_digits_max: len - digits.fraction_len,
            scale_max: digits.fraction_len,
            ..Tally::default()
        })
    }

    /// The bit for the length of the longest integer part.
    #[inline]
    fn magnitude(&self) -> u32 {
        1 << self.integer_digits_max.min(u32::BITS - 1)
    }

    fn merge(&mut self, other: &Tally) {
        self.count += other.count;
        self.features |= other.features;
        self.has_non_integer |= other.has_non_integer;
        self.has_exponent |= other.has_exponent;
        self.significant_max = self.significant_max.max(other.significant_max);
        self.integer_digits_max = self.integer_digits_max.max(other.integer_digits_max);
        self.scale_max = self.scale_max.max(other.scale_max);
    }

    /// Adds what numbers must have been like to get a type.
    pub(super) fn merge_type(&mut self, data_type: &DataType) {
        self.has_non_integer |= !data_type.is_integer();
        if let DataType::Decimal128(_, scale) = data_type {
            self.significant_max = self.significant_max.max(DOUBLE_DIGITS_MAX + 1);
            self.scale_max = self.scale_max.max(u32::try_from(*scale).unwrap_or(0));
        }
    }

    /// BIGINT, DOUBLE where it is exact enough, DECIMAL where only that is, or else VARCHAR.
    pub(super) fn data_type(&self) -> DataType {
        if !self.has_non_integer {
            DataType::Int64
        } else if self.significant_max <= DOUBLE_DIGITS_MAX {
            DataType::Float64
        } else if self.decimal_with(0, 0).is_some() {
            DataType::Decimal128(DECIMAL_DIGITS_MAX as u8, self.scale_max as i8)
        } else {
            DataType::Utf8View
        }
    }

    /// A DECIMAL of at least this precision and scale that holds all values, if there is one.
    pub(super) fn decimal_with(&self, precision: u8, scale: i8) -> Option<DataType> {
        let scale = u32::try_from(scale).ok()?;
        let integer_digits =
            u32::from(precision).saturating_sub(scale).max(self.integer_digits_max);
        let scale = scale.max(self.scale_max);
        (!self.has_exponent && integer_digits + scale <= DECIMAL_DIGITS_MAX)
            .then(|| DataType::Decimal128((integer_digits + scale) as u8, scale as i8))
    }
}

/// What the numbers of a column look like.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NumberEvidence {
    /// Values that the user's notation reads, except for `three_decimals`.
    plain: Tally,
    /// How many of `plain` have a decimal point, and so have no reading with a decimal comma.
    point_count: u64,
    /// Values such as `1.234`, which are integers if the decimal separator is a comma.
    three_decimals: Tally,
    /// Some of those end with a zero, which the shortest form of a fraction does not have.
    has_padded_decimals: bool,
    /// Some text other than `0` has no fraction, unlike in a format with three decimals.
    has_bare_integers: bool,
    /// How many other values are numbers with one of the decimal separators.
    formatted_count: u64,
    /// Those values, read with a decimal point.
    with_point: Tally,
    /// Those values, read with a decimal comma.
    with_comma: Tally,
    /// The decimal separator that follows from the user's options.
    given_decimal: Option<u8>,
    /// The first units in sort order.
    units: Vec<String>,
    /// The lengths of the integer parts, as a set of bits.
    pub(super) magnitudes: u32,
    pub(super) hints: NumberHints,
    /// The first value that is not plain.
    formatted_example: Option<String>,
    three_decimals_example: Option<String>,
    pub(super) fractions: Fractions,
}

/// The reading that fits the most values.
pub(super) struct NumberReading {
    pub(super) tally: Tally,
    /// `None` if the user's notation reads the values, or if their format cannot be determined.
    pub(super) format: Option<NumberFormat>,
    pub(super) ambiguity: Option<Ambiguity>,
    /// The values fit both decimal separators, and other columns decided between them.
    pub(super) follows_hints: bool,
}

impl NumberEvidence {
    /// Observes a short number in the user's notation, as nearly all are; false for other values.
    #[inline]
    pub(super) fn observe_short(&mut self, text: &[u8], notation: &Notation) -> bool {
        let tally =
            Tally::from_short(text, notation.decimal).filter(|_| !notation.has_number_formatting());
        tally.map(|tally| self.add_plain(text, tally, notation)).is_some()
    }

    /// Observes a value and returns whether it is a number in some reading.
    pub(super) fn observe(&mut self, text: &str, notation: &Notation) -> bool {
        if let Some(bare) = notation.strip_formatting(text.as_bytes())
            && let Some(tally) = Tally::from_plain(&bare, notation.decimal)
        {
            self.add_plain(&bare, tally, notation);
            return true;
        }
        let Some(number) = FormattedNumber::parse(text, notation) else { return false };
        let given = notation.given_decimal();
        let mut fits = false;
        for (decimal, total) in [(b'.', &mut self.with_point), (b',', &mut self.with_comma)] {
            if given.is_none_or(|given| given == decimal)
                && let Some((plain, features)) = number.read(decimal, notation)
                && let Some(tally) = Tally::from_plain(&plain, decimal)
            {
                total.merge(&Tally { features, ..tally });
                self.magnitudes |= tally.magnitude();
                fits = true;
            }
        }
        if fits {
            self.formatted_count += 1;
            self.given_decimal = given;
            self.formatted_example.get_or_insert_with(|| text.to_string());
            if let Some(unit) = number.unit {
                self.add_unit(unit);
            }
        }
        fits
    }

    /// Observes a number whose period is known to be a decimal point; false if it is not a number.
    pub(super) fn observe_literal(&mut self, text: &[u8]) -> bool {
        let Some(mut tally) =
            Tally::from_short(text, b'.').or_else(|| Tally::from_plain(text, b'.'))
        else {
            return false;
        };
        tally.features = Features::QUANTITY | Features::UNSIGNED;
        self.point_count += u64::from(text.contains(&b'.'));
        self.plain.merge(&tally);
        true
    }

    /// Observes a number that was not stored as text, and so fits either decimal separator.
    #[cfg(feature = "excel")]
    pub(super) fn observe_typed(&mut self, text: &[u8]) -> bool {
        let Some(mut tally) =
            Tally::from_short(text, b'.').or_else(|| Tally::from_plain(text, b'.'))
        else {
            return false;
        };
        let sign =
            if text.starts_with(b"-") { Features::LEADING_MINUS } else { Features::UNSIGNED };
        tally.features = Features::QUANTITY | sign | Features::CENTS.when(tally.scale_max == 2);
        self.magnitudes |= tally.magnitude();
        self.plain.merge(&tally);
        true
    }

    #[inline]
    fn add_plain(&mut self, text: &[u8], mut tally: Tally, notation: &Notation) {
        let unsigned = text.strip_prefix(b"-").unwrap_or(text);
        let is_negative = unsigned.len() < text.len();
        let is_code =
            !is_negative && !tally.has_non_integer && tally.integer_digits_max.is_multiple_of(3);
        tally.features = Features::QUANTITY.when(!is_code)
            | Features::LEADING_MINUS.when(is_negative)
            | Features::UNSIGNED.when(!is_negative)
            | Features::CENTS.when(tally.scale_max == 2);
        self.magnitudes |= tally.magnitude();
        self.given_decimal = notation.given_decimal();
        let has_point = tally.has_non_integer && unsigned.contains(&b'.');
        if has_point {
            self.fractions.add_scale(tally.scale_max, text.ends_with(b"0"));
        }
        if has_point
            && tally.scale_max == 3
            && tally.integer_digits_max <= 3
            && !tally.has_exponent
            && matches!(unsigned, [b'1'..=b'9', ..])
        {
            self.three_decimals.merge(&tally);
            self.has_padded_decimals |= text.ends_with(b"0");
            self.three_decimals_example
                .get_or_insert_with(|| String::from_utf8_lossy(text).into_owned());
        } else {
            self.point_count += u64::from(has_point);
            self.has_bare_integers |= !tally.has_non_integer && !unsigned.starts_with(b"0");
            self.plain.merge(&tally);
        }
    }

    /// All that changes when a value is observed for the second time.
    pub(super) fn counters(&mut self) -> [&mut u64; COUNTER_COUNT] {
        [
            &mut self.plain.count,
            &mut self.point_count,
            &mut self.three_decimals.count,
            &mut self.formatted_count,
            &mut self.with_point.count,
            &mut self.with_comma.count,
        ]
    }

    /// Whether some value with a comma is clearly a fraction, unlike `1,2`.
    pub(super) fn has_no_lists(&self) -> bool {
        self.with_comma.features.has_any(Features::CLEAR_FRACTION)
    }

    fn add_unit(&mut self, unit: &str) {
        if !self.units.iter().any(|known| known == unit) {
            self.units.push(unit.to_string());
            self.units.sort();
            self.units.truncate(UNITS_MAX);
        }
    }

    pub(super) fn merge(&mut self, other: &NumberEvidence) {
        self.plain.merge(&other.plain);
        self.point_count += other.point_count;
        self.three_decimals.merge(&other.three_decimals);
        self.has_padded_decimals |= other.has_padded_decimals;
        self.has_bare_integers |= other.has_bare_integers;
        self.formatted_count += other.formatted_count;
        self.with_point.merge(&other.with_point);
        self.with_comma.merge(&other.with_comma);
        self.given_decimal = self.given_decimal.or(other.given_decimal);
        other.units.iter().for_each(|unit| self.add_unit(unit));
        self.magnitudes |= other.magnitudes;
        self.hints.merge(other.hints);
        self.fractions.merge(&other.fractions);
        self.formatted_example =
            self.formatted_example.take().or_else(|| other.formatted_example.clone());
        self.three_decimals_example =
            self.three_decimals_example.take().or_else(|| other.three_decimals_example.clone());
    }

    /// A value that shows how the numbers are written.
    pub(super) fn example(&self) -> Option<&str> {
        self.formatted_example.as_deref().or(self.three_decimals_example.as_deref())
    }

    /// Whether every period could be a thousands separator.
    pub(super) fn allows_thousands_periods(&self) -> bool {
        !self.hints.decimal_point
            && self.given_decimal.is_none()
            && self.three_decimals.count > 0
            && self.formatted_count == 0
            && !self.plain.has_non_integer
            && self.plain.integer_digits_max <= 3
    }

    /// Whether that is as likely as a decimal point. A writer of fractions gives all of them three
    /// decimals or drops their last zeros, so it does not write `14.250` beside `950`.
    pub(super) fn may_have_thousands_periods(&self) -> bool {
        self.allows_thousands_periods()
            && (self.hints.semicolon_delimited
                || self.has_padded_decimals && self.has_bare_integers)
    }

    /// What this column, which has `value_count` values, says about the others in its file.
    pub(super) fn hints_for_others(&self, value_count: u64) -> NumberHints {
        let Some(reading) = self.reading().filter(|reading| reading.tally.count == value_count)
        else {
            return NumberHints::default();
        };
        let is_clear = matches!(reading.ambiguity, None | Some(Ambiguity::Percent));
        let fits = |decimal| self.tally_with(decimal).count == value_count;
        let has = |features| is_clear && reading.tally.features.has_any(features);
        let sign = |sign: Features| sign.when(has(sign) && has(Features::NEGATIVE_AMOUNT));
        NumberHints {
            decimal_point: is_clear && !fits(b','),
            decimal_comma: is_clear && !fits(b'.'),
            ambiguous_commas: reading.ambiguity == Some(Ambiguity::Separator)
                && self.with_point.features.has_any(Features::LONE_GROUP),
            accounting_signs: sign(Features::PARENTHESES) | sign(Features::TRAILING_MINUS),
            ..NumberHints::default()
        }
    }

    /// All values that have a reading with this decimal separator.
    fn tally_with(&self, decimal: u8) -> Tally {
        let mut tally = self.plain;
        if decimal == b'.' {
            tally.merge(&self.three_decimals);
            tally.merge(&self.with_point);
            return tally;
        }
        tally.count -= self.point_count;
        tally.merge(&self.with_comma);
        if self.three_decimals.count > 0 {
            tally.merge(&Tally {
                count: self.three_decimals.count,
                features: self.three_decimals.features | Features::LONE_GROUP,
                integer_digits_max: self.three_decimals.integer_digits_max + 3,
                ..Tally::default()
            });
        }
        tally
    }

    /// Whether both decimal separators fit equally many values, with different results.
    pub(super) fn needs_hints(&self) -> bool {
        let (point, comma) = (self.tally_with(b'.'), self.tally_with(b','));
        let has_separator = self.point_count > 0
            || (point.features | comma.features).has_any(Features::LONE_GROUP | Features::FRACTION);
        self.given_decimal.is_none() && point.count == comma.count && has_separator
    }

    /// The decimal separator, unless the evidence leaves it open.
    pub(super) fn choose_decimal(&self) -> Option<u8> {
        if self.given_decimal.is_some() {
            return self.given_decimal;
        }
        let hints = self.hints;
        let (point, comma) = (self.tally_with(b'.'), self.tally_with(b','));
        if !self.needs_hints() {
            let (decimal, tally, has_rival_hint) = match point.count >= comma.count {
                true => (b'.', point, hints.decimal_comma || hints.semicolon_delimited),
                false => (b',', comma, hints.decimal_point || !hints.semicolon_delimited),
            };
            // `1.250` beside `1,5` could be a fraction if decimal points are likely as well.
            let is_doubtful = (has_rival_hint || tally.count < self.count())
                && tally.features.has_any(Features::LONE_GROUP)
                && !tally.features.has_any(Features::CLEAR_GROUPS)
                && !(decimal == b'.' && tally.features.has_any(Features::POINT_CURRENCY));
            // `1.125` may come from a comma-delimited file, in which it is a fraction.
            let mixes_dialects = decimal == b','
                && hints.comma_delimited
                && hints.semicolon_delimited
                && self.three_decimals.count > 0;
            return (!is_doubtful && !mixes_dialects).then_some(decimal);
        }
        if point.count < self.count() {
            // As many values need a decimal point as need a decimal comma.
            return None;
        }
        if hints.decimal_comma {
            return (!hints.decimal_point && !hints.comma_delimited).then_some(b',');
        }
        let features = point.features;
        let is_point = if features.has_any(Features::LONE_GROUP) {
            hints.decimal_point && !hints.semicolon_delimited
                || features.has_any(Features::POINT_CURRENCY)
                    && !features.has_any(Features::FRACTION)
        } else {
            // Only periods occur. They are decimal points unless something suggests otherwise.
            let is_formatted = self.with_point.count > 0;
            hints.decimal_point
                || !(hints.ambiguous_commas && !hints.comma_delimited
                    || is_formatted && hints.semicolon_delimited
                    || features.has_any(Features::UNIT))
        };
        is_point.then_some(b'.')
    }

    /// The decimal separator that the user gave, or that more values fit than the other.
    pub(super) fn proven_decimal(&self) -> Option<u8> {
        let (point, comma) = (self.tally_with(b'.').count, self.tally_with(b',').count);
        self.given_decimal.or((point != comma).then_some(if point > comma { b'.' } else { b',' }))
    }

    /// Counts a value of another file that fits only this decimal separator.
    pub(super) fn add_proof(&mut self, decimal: u8, has_groups: bool) {
        let features = Features::CLEAR_GROUPS.when(has_groups);
        let total = if decimal == b'.' { &mut self.with_point } else { &mut self.with_comma };
        total.merge(&Tally { count: 1, features, ..Tally::default() });
        self.formatted_count += 1;
    }

    /// Counts a value of another file that fits both decimal separators, such as `1.500`.
    pub(super) fn add_two_readings(&mut self) {
        self.three_decimals.count += 1;
    }

    pub(super) fn has_clear_groups(&self, decimal: u8) -> bool {
        self.tally_with(decimal).features.has_any(Features::CLEAR_GROUPS)
    }

    /// The one currency of the values.
    pub(super) fn currency(&self) -> Option<&str> {
        match &self.units[..] {
            [unit] if unit != "%" => Some(unit),
            _ => None,
        }
    }

    /// The format of the values, if they have this decimal separator; `None` for plain numbers.
    /// `has_groups` says that other files have thousands separators.
    pub(super) fn format_with(&self, decimal: u8, has_groups: bool) -> Option<NumberFormat> {
        let seen = self.tally_with(decimal).features | Features::CLEAR_GROUPS.when(has_groups);
        let currency = self.currency().map(String::from);
        (decimal == b',' || self.with_point.count > 0).then(|| NumberFormat {
            decimal,
            currency,
            rejected: rejected_forms(seen),
        })
    }

    pub(super) fn is_given_decimal_comma(&self) -> bool {
        self.given_decimal == Some(b',')
    }

    pub(super) fn has_plain_numbers(&self) -> bool {
        self.formatted_count < self.count()
    }

    /// Whether each value is a [`parse::SignedNumber`] with the value that it has here.
    pub(super) fn are_signed_numbers(&self) -> bool {
        let marks = Features::GROUPS | Features::PARENTHESES | Features::TRAILING_MINUS;
        self.with_point.count == self.formatted_count
            && !self.with_point.features.has_any(marks)
            && !self.is_given_decimal_comma()
            && self.units.iter().all(|unit| unit == "%")
    }

    /// Whether the integer parts of all values have one length, with either decimal separator.
    pub(super) fn has_one_width(&self) -> bool {
        let longest = self.with_point.magnitude() | self.with_comma.magnitude();
        self.magnitudes.is_power_of_two() || !self.has_plain_numbers() && self.magnitudes == longest
    }

    /// How many values are numbers in some reading.
    pub(super) fn count(&self) -> u64 {
        self.plain.count + self.three_decimals.count + self.formatted_count
    }

    /// `None` if no value is a number.
    pub(super) fn reading(&self) -> Option<NumberReading> {
        if self.count() == self.plain.count && self.given_decimal != Some(b',') {
            // Plain numbers have only one reading.
            let tally = self.plain;
            let reading =
                NumberReading { tally, format: None, ambiguity: None, follows_hints: false };
            return (tally.count > 0).then_some(reading);
        }
        let chosen = self.choose_decimal();
        let prefers_comma = || self.tally_with(b',').count > self.tally_with(b'.').count;
        let decimal = chosen.unwrap_or_else(|| if prefers_comma() { b',' } else { b'.' });
        let tally = self.tally_with(decimal);
        if tally.count == 0 {
            return None;
        }
        let is_plain = match decimal {
            b'.' => self.with_point.count == 0,
            _ => self.with_comma.count == 0 && self.three_decimals.count == 0,
        };
        let ambiguity = match &self.units[..] {
            [_, _, ..] => Some(Ambiguity::Currencies(self.units.clone())),
            [unit] if unit == "%" => Some(Ambiguity::Percent),
            _ if chosen.is_none() => Some(Ambiguity::Separator),
            _ if is_plain => None,
            _ => self.find_lookalike(decimal, &tally),
        };
        let format = chosen.filter(|_| !is_plain).and_then(|_| self.format_with(decimal, false));
        let follows_hints = format.is_some()
            && self.needs_hints()
            && (self.hints.decimal_comma || self.hints.decimal_point);
        Some(NumberReading { tally, format, ambiguity, follows_hints })
    }

    /// Finds a reason to doubt that the values are numbers at all.
    fn find_lookalike(&self, decimal: u8, tally: &Tally) -> Option<Ambiguity> {
        /// The fraction of a phone number such as `+1.5551234567` is longer.
        const SIGNED_SCALE_MAX: u32 = 6;
        let has = |features| tally.features.has_any(features);
        let is_signed = has(Features::LEADING_MINUS | Features::UNIT)
            || (1..=SIGNED_SCALE_MAX).contains(&tally.scale_max);
        if has(Features::PLUS) && !is_signed || has(Features::ADDRESS) && !has(Features::QUANTITY) {
            return Some(Ambiguity::Identifier);
        }
        let is_code =
            has(Features::CLEAR_GROUPS | Features::SPACED_GROUPS) && !has(Features::QUANTITY);
        let expects_commas = self.given_decimal.is_some()
            || self.hints.semicolon_delimited
            || self.hints.decimal_comma;
        let is_list = decimal == b','
            && has(Features::FRACTION)
            && !has(Features::CLEAR_FRACTION)
            && !expects_commas;
        let has_signs = has(Features::PARENTHESES | Features::TRAILING_MINUS);
        if is_code || is_list || has_signs && !self.are_signs_negative(tally.features) {
            return Some(Ambiguity::Lookalike);
        }
        let is_amount = has(Features::CENTS | Features::GROUPS)
            || has(Features::LEADING_MINUS) && has(Features::UNSIGNED)
            || self.magnitude_spread() >= 2;
        (has(Features::LETTER_PREFIX) && !is_amount).then_some(Ambiguity::CodeOrAmount)
    }

    /// Whether parentheses and trailing minus signs make numbers negative, in a column with these
    /// features. They also mark footnotes, standard errors, grades and open ranges.
    fn are_signs_negative(&self, features: Features) -> bool {
        let has = |wanted| features.has_any(wanted);
        if has(Features::UNIT) {
            return true;
        }
        // `-2.25` and `(2.25)` would become one value.
        if has(Features::LEADING_MINUS) {
            return false;
        }
        if has(self.hints.accounting_signs) {
            return true;
        }
        let has_amounts = has(Features::CENTS | Features::GROUPS);
        if has(Features::NEGATIVE_AMOUNT) {
            return has(Features::UNSIGNED | Features::GROUPS)
                || has_amounts && has(Features::TRAILING_MINUS);
        }
        let has_large_values = self.magnitudes >= 1 << 3 && self.magnitude_spread() > 0;
        has(Features::UNSIGNED)
            && match has(Features::NEGATIVE_INTEGER) {
                true => has_amounts || has_large_values,
                false => has_amounts && has(Features::TRAILING_MINUS),
            }
    }

    /// How many more digits the longest integer part has than the shortest. Codes vary little.
    fn magnitude_spread(&self) -> u32 {
        self.magnitudes.checked_ilog2().map_or(0, |top| top - self.magnitudes.trailing_zeros())
    }
}

/// The ambiguous forms that a column with these features must not accept without a new inference.
fn rejected_forms(seen: Features) -> Features {
    let groups = Features::LONE_GROUP | Features::CLEAR_GROUPS;
    let signs = Features::PARENTHESES | Features::TRAILING_MINUS;
    let has_only_minus =
        seen.has_any(Features::LEADING_MINUS) && !seen.has_any(signs | Features::UNIT);
    Features::LONE_GROUP.when(!seen.has_any(groups))
        | signs.when(has_only_minus)
        | (Features::NEGATIVE_INTEGER | Features::FOOTNOTE).when(!seen.has_any(signs))
        | Features::PLUS.when(!seen.has_any(Features::PLUS))
}
