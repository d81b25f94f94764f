//! Decides how a column is ordered that stays VARCHAR although its values are numbers or dates.
//!
//! ```text
//! 9%  12%      +15  +102     "47"  100          by value
//! 9,100        01/02/2024    7  12  call us     not at all: the statement stops
//! 01067        2024-01-02    words              as strings
//! ```

use datafusion::arrow::datatypes::DataType;
use swath_common::units::quote_literal;
use swath_common::values::parse::{DateOrder, Features};

use super::{Ambiguity, Evidence, STRINGS_PARSED_MAX, VALUES_PER_EXCEPTION, WORDS_MAX};

/// Integers that all have the same number of digits, and at least this many, are codes.
const CODE_DIGITS_MIN: u32 = 4;
/// Numbers with a plus sign that all have at least this many digits are telephone numbers.
const TELEPHONE_DIGITS_MIN: u32 = 7;

/// What is known of strings that are numbers or dates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StringOrder {
    pub ordering: Ordering,
    /// What they are, such as `percentages`.
    pub description: &'static str,
    /// The type of their values.
    pub data_type: DataType,
    /// Whether some strings have no such value.
    pub has_words: bool,
    /// How a user can get the values. Not each way applies to each format.
    pub remedies: Vec<Remedy>,
}

/// Whether strings can be ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Ordering {
    /// Each is a [`swath_common::values::parse::SignedNumber`], and is ordered by its value.
    ByValue,
    /// The same, and among each other their order as strings is right too.
    EitherWay,
    /// The evidence leaves their values open.
    Unknown,
}

/// A way to get the values of strings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remedy {
    /// Options of the read function, as SQL.
    Options { purpose: &'static str, options: String },
    /// Declare the type.
    Type,
    /// Cast each string.
    Cast,
    /// Cast the sign and the digits of each string, which has this decimal separator.
    Digits(char),
    /// Parse each string with this format.
    Format(&'static str),
}

impl Remedy {
    fn options(purpose: &'static str, options: impl Into<String>) -> Self {
        Remedy::Options { purpose, options: options.into() }
    }
}

impl Evidence {
    /// For values that are read as VARCHAR. `None` if they are to be ordered as strings.
    pub fn string_order(&self) -> Option<StringOrder> {
        let strings = &self.lookalikes;
        let formatted_count = if strings.has_amount { strings.formatted_count } else { 0 };
        let number_count = self.numbers.count() + strings.number_count + formatted_count;
        let mut date_count = self.dates.total_count() + strings.date_count;
        // Among many strings, only the first ones are examined.
        if strings.date_count > STRINGS_PARSED_MAX / 2
            && strings.date_count >= strings.word_count * VALUES_PER_EXCEPTION
        {
            date_count += self.string_count.saturating_sub(strings.count());
        }
        if self.are_most(date_count) {
            self.order_dates(date_count < self.present_count())
        } else if self.has_codes() {
            None
        } else if self.are_most(number_count) {
            self.order_numbers(number_count + strings.padded_count < self.present_count())
        } else {
            // A year sorts rightly among ISO dates.
            let is_mixed = self.are_most(number_count + date_count) && self.widths() != 1 << 4;
            is_mixed.then(|| StringOrder {
                ordering: Ordering::Unknown,
                description: "numbers and dates",
                data_type: DataType::Float64,
                has_words: true,
                remedies: Vec::new(),
            })
        }
    }

    /// Whether some strings are numbers and none is anything else, so that more can still change
    /// the [`Evidence::string_order`].
    pub(crate) fn has_only_number_strings(&self) -> bool {
        let strings = &self.lookalikes;
        strings.number_count > 0 && strings.number_count + strings.missing_count == strings.count()
    }

    /// Whether a string is a number that shows nothing new.
    pub(crate) fn has_number_string_like(&self, text: &[u8]) -> bool {
        self.lookalikes.has_number_like(text)
    }

    fn present_count(&self) -> u64 {
        self.value_count.saturating_sub(self.lookalikes.missing_count)
    }

    /// Whether the values beyond this count are few, or repeat a few words.
    fn are_most(&self, count: u64) -> bool {
        let strings = &self.lookalikes;
        let other_count = self.present_count().saturating_sub(count);
        let has_few_words = other_count <= strings.word_count
            && strings.word_hashes.count_ones() as usize <= WORDS_MAX;
        count > other_count
            && (other_count <= self.value_count - self.majority_count() || has_few_words)
    }

    /// The lengths of the integer parts of all numbers, as a set of bits.
    fn widths(&self) -> u32 {
        self.numbers.magnitudes | self.lookalikes.widths
    }

    /// Whether the values have leading zeros, or are digits and letters of one length.
    fn has_codes(&self) -> bool {
        let strings = &self.lookalikes;
        let has_one_width = self.widths().is_power_of_two();
        let is_often_padded = strings.padded_count * VALUES_PER_EXCEPTION > self.present_count();
        strings.padded_count > 0 && (has_one_width || is_often_padded)
            || has_one_width && strings.word_widths == self.widths()
    }

    fn order_dates(&self, has_words: bool) -> Option<StringOrder> {
        let reading = self.dates.reading();
        let order = reading.as_ref().and_then(|reading| reading.order);
        let has_other_dates = self.lookalikes.date_count > 0;
        let is_iso = order == Some(DateOrder::Iso)
            && !has_other_dates
            && reading.as_ref().is_some_and(|reading| reading.count == self.dates.total_count());
        if is_iso && !has_words || self.dates.may_be_versions() {
            return None;
        }
        let mut remedies = Vec::new();
        if is_iso {
            remedies.extend([Remedy::Type, Remedy::Cast]);
        } else if has_other_dates {
            remedies.extend(self.lookalikes.date_formats().into_iter().map(Remedy::Format));
        } else if reading.as_ref().is_some_and(|it| it.count == self.dates.total_count()) {
            let options = self.dates.format_options().into_iter();
            remedies.extend(options.map(|it| Remedy::options("to read them in this format", it)));
            if remedies.is_empty() {
                remedies.push(Remedy::Type);
            }
        }
        let is_ambiguous = order.is_none() && !has_other_dates;
        Some(StringOrder {
            ordering: Ordering::Unknown,
            description: if is_ambiguous { "dates that fit several formats" } else { "dates" },
            data_type: reading.map_or(DataType::Date32, |reading| reading.data_type),
            has_words,
            remedies,
        })
    }

    fn order_numbers(&self, has_words: bool) -> Option<StringOrder> {
        let strings = &self.lookalikes;
        let reading = self.numbers.reading();
        let features = reading.as_ref().map_or(Features::NONE, |reading| reading.tally.features);
        let ambiguity = reading.and_then(|reading| reading.ambiguity);
        let is_long = self.widths().trailing_zeros() >= TELEPHONE_DIGITS_MIN;
        let is_identifier = ambiguity == Some(Ambiguity::Identifier)
            && (is_long || features.has_any(Features::GROUPS | Features::FRACTION));
        // The same telephone numbers, as the strings of JSON.
        let is_quoted_identifier = is_long && strings.plus_count > 0 && !strings.has_fraction;
        if is_identifier || is_quoted_identifier {
            return None;
        }
        let is_percent = ambiguity == Some(Ambiguity::Percent) || strings.percent_count > 0;
        let mixes_scales = if strings.percent_count > 0 {
            strings.percent_count < strings.number_count + self.numbers.count()
        } else {
            is_percent && self.numbers.has_plain_numbers()
        };
        let is_simple = self.numbers.are_signed_numbers()
            && strings.formatted_count == 0
            && ambiguity != Some(Ambiguity::Separator);
        let is_uniform = !has_words
            && !mixes_scales
            && !matches!(ambiguity, Some(Ambiguity::Currencies(_)))
            && self.has_one_width(features);
        let is_code = self.widths().trailing_zeros() >= CODE_DIGITS_MIN
            && !is_percent
            && !strings.has_fraction;
        let ordering = if is_uniform && (is_code || !is_simple) {
            return None;
        } else if is_uniform {
            Ordering::EitherWay
        } else if is_simple && !has_words && !mixes_scales {
            Ordering::ByValue
        } else {
            Ordering::Unknown
        };
        let description = match &ambiguity {
            _ if mixes_scales => "numbers with and without percent signs",
            _ if is_percent => "percentages",
            Some(Ambiguity::Separator) => "numbers with two readings",
            Some(Ambiguity::Currencies(_)) => "amounts in different units",
            Some(Ambiguity::Lookalike | Ambiguity::CodeOrAmount) => "values that may be numbers",
            _ => "numbers",
        };
        let mut remedies = match ambiguity {
            Some(ambiguity) => find_remedies(&ambiguity),
            None if is_percent || strings.formatted_count > 0 => Vec::new(),
            None => vec![Remedy::Type],
        };
        if is_simple && !is_percent {
            remedies.push(Remedy::Cast);
        } else {
            remedies.push(Remedy::Digits('.'));
            remedies.extend((!is_simple).then_some(Remedy::Digits(',')));
        }
        let data_type = DataType::Float64;
        Some(StringOrder { ordering, description, data_type, has_words, remedies })
    }

    /// Whether the integer parts of all numbers have one length and one sign, so that their order
    /// as strings is that of their values.
    fn has_one_width(&self, features: Features) -> bool {
        let strings = &self.lookalikes;
        let negative = Features::LEADING_MINUS | Features::PARENTHESES | Features::TRAILING_MINUS;
        let has_signs = strings.has_sign
            || features.has_any(negative)
            || features.has_any(Features::PLUS) && features.has_any(Features::UNSIGNED);
        if has_signs || strings.formatted_count + strings.padded_count > 0 {
            false
        } else if strings.number_count == 0 {
            self.numbers.has_one_width()
        } else {
            self.numbers.count() == 0 && strings.widths.is_power_of_two()
        }
    }
}

fn find_remedies(ambiguity: &Ambiguity) -> Vec<Remedy> {
    match ambiguity {
        Ambiguity::Separator => vec![
            Remedy::options("if the period is the decimal separator", "thousands => ','"),
            Remedy::options("if the comma is the decimal separator", "decimal => ','"),
        ],
        Ambiguity::Percent => vec![Remedy::options("to read '5%' as 5", "units => ['%']")],
        Ambiguity::Currencies(units) => {
            let units = Vec::from_iter(units.iter().map(|unit| quote_literal(unit))).join(", ");
            let options = format!("units => [{units}]");
            vec![Remedy::options("to drop the units without converting", options)]
        }
        Ambiguity::Lookalike | Ambiguity::CodeOrAmount | Ambiguity::Identifier => {
            vec![Remedy::Type]
        }
    }
}
