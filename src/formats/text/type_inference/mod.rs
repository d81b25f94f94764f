//! Type inference: finds the narrowest type that represents every value of a column exactly.
//!
//! An [`Evidence`] counts the values that each type and notation can read, and a type fits if it
//! reads them all. Evidence from two samples or files is merged by adding the counts, so the result
//! does not depend on the order in which files are inspected.
//!
//! When you change type inference:
//!
//! - The fast parsers in `formats/csv/simd/` and `formats/csv/decode.rs` must accept the same
//!   values. Otherwise a type is inferred that the scan cannot read.
//! - JSON, spreadsheets and Hive partition values share this inference, so they change too.
//! - Evidence is cached on disk. Increase `LAYOUTS_VERSION` in
//!   `dataset/cache/metadata_cache.rs`, even if no struct changes, or the change has no effect on
//!   files that are already cached.

mod cells;
mod column;
mod dates;
mod earlier;
mod explain;
mod fractions;
mod lookalikes;
mod numbers;
mod spellings;
mod string_order;
#[cfg(test)]
mod tests;
mod total;
mod widening;

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use serde::{Deserialize, Serialize};
use swath_common::units::is_usual_null_word;
use swath_common::values::parse;
use swath_common::values::parse::{Conversion, DateOrder, Features, Notation, SpellingRule};

pub(crate) use self::column::ColumnObserver;
use self::dates::{DateEvidence, DateReading};
pub use self::earlier::{NotationConflict, SeenNotation};
use self::lookalikes::Lookalikes;
pub use self::numbers::Ambiguity;
pub(crate) use self::numbers::NumberHints;
use self::numbers::{NumberEvidence, NumberReading, Tally};
pub(crate) use self::spellings::Quoting;
use self::spellings::SpellingEvidence;
pub use self::spellings::SpellingRisk;
pub use self::string_order::{Ordering, Remedy, StringOrder};
pub(crate) use self::widening::wider_type;
use crate::csv::decode::ColumnSpec;
use crate::file_notation::ShownNotation;

/// At most this many distinct words are kept to explain why a column is VARCHAR.
const WORDS_MAX: usize = 3;
/// At most this many distinct NULL words are kept to list them in a hint.
const NULL_WORDS_MAX: usize = 32;
/// Exceptions are few if there are this many other values for each of them.
const VALUES_PER_EXCEPTION: u64 = 9;
/// In a short file, this many exceptions are few if they are at most a third of the values.
const SHORT_FILE_EXCEPTIONS_MAX: u64 = 3;
/// A column with more strings than this, and mostly strings, is not parsed any further.
const STRINGS_PARSED_MAX: u64 = 32;

/// What the values seen so far allow.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Values that are neither empty nor a NULL word.
    value_count: u64,
    /// Values that no type but VARCHAR reads.
    string_count: u64,
    /// Those of the strings that spell a number, such as `"9.5"` in JSON.
    quoted_number_count: u64,
    time_count: u64,
    /// Some of those times have nanoseconds.
    has_fine_times: bool,
    /// Spreadsheet cells that are durations.
    duration_count: u64,
    true_count: u64,
    false_count: u64,
    has_boolean_letters: bool,
    /// The NULL words, as they are written.
    null_words: BTreeSet<String>,
    /// Some NULL words are error cells or have padding.
    has_unusual_null_words: bool,
    /// Some values were quoted by their format, as JSON strings are.
    has_quoted_values: bool,
    numbers: Box<NumberEvidence>,
    dates: Box<DateEvidence>,
    lookalikes: Box<Lookalikes>,
    /// Set if the values come from a file with quotes.
    spellings: Option<Box<SpellingEvidence>>,
    /// The first value such as `="007"`.
    text_formula: Option<String>,
    /// The distinct values that are neither numbers nor dates, unless `has_prose` is set.
    words: Vec<String>,
    /// There are too many such values to keep, or some have digits.
    has_prose: bool,
}

/// The decision: how a column is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Decision {
    /// The Arrow type.
    pub data_type: DataType,
    /// The order of day, month and year, for dates and timestamps.
    pub order: DateOrder,
    /// The column holds dates, but two orders fit all of them, so it is VARCHAR.
    pub ambiguous_order: bool,
    /// How the values are written.
    pub conversion: Conversion,
    /// See [`ColumnSpec::is_converted`].
    pub is_converted: bool,
}

impl Decision {
    /// A type whose values are written as in SQL.
    pub fn plain(data_type: DataType) -> Self {
        Decision {
            data_type,
            order: DateOrder::Iso,
            ambiguous_order: false,
            conversion: Conversion::default(),
            is_converted: false,
        }
    }

    /// The specification that decodes the column; `notation` is the one it was observed with.
    pub fn column_spec(&self, name: &str, notation: &Notation) -> ColumnSpec {
        let format = self.conversion.number.as_ref();
        let decimal = format.map_or(notation.decimal, |format| format.decimal);
        ColumnSpec {
            order: self.order,
            guessed: true,
            notation: Notation { decimal, ..notation.clone() },
            conversion: self.conversion.clone(),
            is_converted: self.is_converted,
            ..ColumnSpec::new(name, self.data_type.clone())
        }
    }
}

/// What a single value is in the default notation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ValueKind {
    /// Empty or a NULL word.
    Null,
    /// See [`Evidence::is_text`].
    Text,
    /// A number, a date, a time or a boolean.
    Typed,
}

impl ValueKind {
    /// Agrees with the [`Evidence`] of this value alone, but builds none for the usual values.
    pub(crate) fn classify(text: &str) -> Self {
        if Tally::from_short(text.as_bytes(), b'.').is_some() {
            return ValueKind::Typed;
        }
        if parse::is_null_word(text) {
            return ValueKind::Null;
        }
        if parse::starts_with_plain_word(text) {
            return ValueKind::Text;
        }
        let mut evidence = Evidence::default();
        evidence.observe(text, &Notation::default());
        if evidence.is_text() { ValueKind::Text } else { ValueKind::Typed }
    }
}

impl Evidence {
    /// Observes a CSV field.
    pub(crate) fn observe_field(&mut self, text: &str, quoting: Quoting, notation: &Notation) {
        let count_before = self.value_count;
        match is_exponent_code(text.as_bytes()) {
            true => self.force_text(),
            false => self.observe(text, notation),
        }
        if self.text_formula.is_none() && parse::strip_text_formula(text.as_bytes()).is_some() {
            self.text_formula = Some(text.to_string());
        }
        if self.value_count > count_before {
            self.observe_spelling(text, quoting);
        }
    }

    #[inline]
    fn observe_spelling(&mut self, text: &str, quoting: Quoting) {
        if quoting != Quoting::Unused {
            self.spellings.get_or_insert_default().observe(text, quoting == Quoting::Quoted);
        }
    }

    /// Ends the inspection of a CSV file, given all its columns.
    pub(crate) fn finish_file(columns: &mut [Evidence], is_sample: bool) {
        let has_unquoted = columns.iter().any(|column| {
            column.spellings.as_ref().is_some_and(|seen| seen.quoted_count < column.value_count)
        });
        for column in columns {
            column.spellings.take_if(|seen| seen.quoted_count == 0);
            if let Some(spellings) = &mut column.spellings {
                spellings.finish_file(column.value_count, has_unquoted, is_sample);
            }
        }
    }

    /// Observes a value beyond the sample that a scan could not read.
    pub fn observe_mismatch(&mut self, text: &str, notation: &Notation) {
        let quoting = if self.spellings.is_some() { Quoting::Quoted } else { Quoting::Unused };
        self.observe_field(text, quoting, notation);
    }

    /// Compares the quoted numbers of the files that were merged.
    pub fn compare_spellings(&mut self) {
        if let Some(spellings) = &mut self.spellings {
            spellings.compare(self.value_count);
        }
    }

    /// Whether only a comparison of all quoted numbers can show that they stay distinct.
    pub fn needs_all_spellings(&self) -> bool {
        self.spellings.as_ref().is_some_and(|it| it.is_undecided()) && self.has_point_numbers()
    }

    /// Keeps all quoted numbers of a file, to compare them with those of other files.
    pub(crate) fn keep_spellings(&mut self) {
        self.spellings.iter_mut().for_each(|spellings| spellings.keeps_values = true);
    }

    /// Treats quoted numbers like any others, because some file declares the type of the column.
    pub fn ignore_spellings(&mut self) {
        self.spellings = None;
    }

    /// What reading the column as numbers loses, if all its values are numbers.
    pub fn spelling_risk(&self) -> Option<SpellingRisk<'_>> {
        let risk = self.spellings.as_ref()?.risk(self.value_count)?;
        self.has_point_numbers().then_some(risk)
    }

    /// The rule that keeps quoted numbers beyond the sample from colliding.
    pub fn spelling_rule(&self) -> Option<SpellingRule> {
        self.spellings.as_ref()?.rule().filter(|_| self.has_point_numbers())
    }

    /// Whether all values are numbers in which a period is a decimal point.
    fn has_point_numbers(&self) -> bool {
        !self.numbers.is_given_decimal_comma()
            && self.reading_of_all_numbers().is_some_and(|reading| {
                reading.ambiguity.is_none()
                    && reading.format.is_none_or(|format| format.decimal == b'.')
            })
    }

    fn may_merge_values(&self) -> bool {
        matches!(
            self.spelling_risk(),
            Some(SpellingRisk::Collision(..) | SpellingRisk::LikelyCollision(_))
        )
    }

    /// Observes a value that may be of any type.
    pub fn observe(&mut self, text: &str, notation: &Notation) {
        if text.is_empty() {
            return;
        }
        let has_formats = notation.date_format.is_some() || notation.timestamp_format.is_some();
        if !has_formats && self.numbers.observe_short(text.as_bytes(), notation) {
            self.value_count += 1;
            return;
        }
        if parse::is_null_word(text) {
            self.add_null_word(text);
            self.has_unusual_null_words |= !is_usual_null_word(text);
            return;
        }
        if self.is_mostly_strings() {
            return self.force_text();
        }
        self.value_count += 1;
        if !has_formats && !notation.has_number_formatting() && parse::starts_with_plain_word(text)
        {
            self.string_count += 1;
            self.lookalikes.observe_word(text);
            return self.observe_word(text);
        }
        let trimmed = text.trim_matches(' ');
        let is_number = self.numbers.observe(trimmed, notation);
        // In the user's format, `20240131` is a date as well.
        let is_date = (!is_number || has_formats) && self.dates.observe(trimmed, notation);
        if !is_number && !is_date {
            let is_typed = self.observe_boolean(trimmed) || self.observe_time(trimmed);
            self.string_count += u64::from(!is_typed);
            if !is_typed {
                self.lookalikes.observe(text);
            }
            self.observe_word(text);
        }
    }

    /// Observes a value that is known to be a string, as in JSON. It may be a date or a time, but
    /// never a number, a boolean or NULL.
    pub fn observe_text(&mut self, text: &str, notation: &Notation) {
        if self.quoted_number_count == self.value_count {
            let is_number = parse::number_shape(text.as_bytes(), b'.').is_some();
            self.quoted_number_count += u64::from(is_number);
        }
        if self.is_mostly_strings()
            || !(self.dates.observe(text, notation) || self.observe_time(text))
        {
            self.lookalikes.observe(text);
            return self.force_text();
        }
        self.value_count += 1;
        self.has_quoted_values = true;
    }

    /// Observes a value that is known to be a number, as in JSON: `1.234` has only one reading.
    pub fn observe_number(&mut self, text: &str) {
        if !self.numbers.observe_literal(text.as_bytes()) {
            return self.force_text();
        }
        self.value_count += 1;
    }

    /// Counts a value that only VARCHAR can hold.
    pub fn force_text(&mut self) {
        self.value_count += 1;
        self.string_count += 1;
        self.has_prose = true;
        self.words.clear();
    }

    fn is_mostly_strings(&self) -> bool {
        self.string_count > STRINGS_PARSED_MAX && self.string_count * 2 > self.value_count
    }

    fn observe_boolean(&mut self, text: &str) -> bool {
        let letter = parse::parse_boolean_letter(text.as_bytes());
        let value = letter.or_else(|| parse::parse_boolean(text.as_bytes(), true));
        self.has_boolean_letters |= letter.is_some();
        self.true_count += u64::from(value == Some(true));
        self.false_count += u64::from(value == Some(false));
        value.is_some()
    }

    fn observe_time(&mut self, text: &str) -> bool {
        let Some(nanos) = parse::parse_time(text.as_bytes()) else { return false };
        self.time_count += 1;
        self.has_fine_times |= nanos % 1_000 != 0;
        true
    }

    fn add_null_word(&mut self, word: &str) {
        if self.null_words.len() < NULL_WORDS_MAX && !self.null_words.contains(word) {
            self.null_words.insert(word.to_string());
        }
    }

    fn observe_word(&mut self, word: &str) {
        if self.has_prose || self.words.iter().any(|known| known == word) {
            return;
        }
        if self.words.len() == WORDS_MAX || word.bytes().any(|byte| byte.is_ascii_digit()) {
            self.has_prose = true;
            self.words.clear();
        } else {
            self.words.push(word.to_string());
        }
    }

    /// Adds the evidence of another sample or file.
    pub fn merge(&mut self, other: &Evidence) {
        self.value_count += other.value_count;
        self.string_count += other.string_count;
        self.quoted_number_count += other.quoted_number_count;
        self.time_count += other.time_count;
        self.has_fine_times |= other.has_fine_times;
        self.duration_count += other.duration_count;
        self.true_count += other.true_count;
        self.false_count += other.false_count;
        self.has_boolean_letters |= other.has_boolean_letters;
        other.null_words.iter().for_each(|word| self.add_null_word(word));
        self.has_unusual_null_words |= other.has_unusual_null_words;
        self.has_quoted_values |= other.has_quoted_values;
        self.numbers.merge(&other.numbers);
        self.dates.merge(&other.dates);
        self.lookalikes.merge(&other.lookalikes);
        match (&mut self.spellings, &other.spellings) {
            (Some(own), Some(more)) => own.merge(more),
            (own @ None, more) => own.clone_from(more),
            (Some(_), None) => {}
        }
        self.text_formula = self.text_formula.take().or_else(|| other.text_formula.clone());
        self.has_prose |= other.has_prose;
        if self.has_prose {
            self.words.clear();
        }
        other.words.iter().for_each(|word| self.observe_word(word));
    }

    /// What the numbers of this column say about those of other columns in the same file.
    pub(crate) fn number_hints(&self) -> NumberHints {
        self.numbers.hints_for_others(self.value_count)
    }

    pub(crate) fn add_number_hints(&mut self, hints: NumberHints) {
        self.numbers.hints.merge(hints);
    }

    /// What the values of one file show about their notation.
    pub(crate) fn shown_notation(&self) -> ShownNotation {
        if self.is_empty() || self.string_count > 0 {
            return ShownNotation::Nothing;
        }
        if let Some(dates) = self.dates.reading().filter(|it| it.count == self.value_count) {
            let separators = self.dates.separators;
            let shown = dates.order.map(|order| ShownNotation::DateOrder(order, separators));
            return shown.unwrap_or(ShownNotation::Open);
        }
        let numbers = &self.numbers;
        if !numbers.needs_hints() {
            let decimal = numbers.proven_decimal();
            return decimal.map_or(ShownNotation::Nothing, ShownNotation::DecimalSeparator);
        }
        match numbers.choose_decimal() {
            Some(decimal) if numbers.hints.decimal_comma || numbers.hints.decimal_point => {
                ShownNotation::DecimalSeparator(decimal)
            }
            _ => ShownNotation::Open,
        }
    }

    /// The currency or unit of its numbers, if all have the same.
    pub fn currency(&self) -> Option<&str> {
        self.numbers.currency()
    }

    /// The narrowest type that holds all values without changing one.
    pub fn decide(&self) -> Decision {
        let mut decision = self.decide_for_all().unwrap_or(Decision::plain(DataType::Utf8View));
        decision.is_converted |=
            self.has_unusual_null_words && decision.data_type != DataType::Utf8View;
        decision
    }

    fn decide_for_all(&self) -> Option<Decision> {
        let all = self.value_count;
        if all == 0 || self.string_count > 0 || self.may_merge_values() {
            return None;
        }
        if self.true_count + self.false_count == all {
            // A column of only `F` is more likely a sex, and one of only `t` a unit.
            let is_clear = !self.has_boolean_letters || self.true_count.min(self.false_count) > 0;
            return is_clear.then(|| Decision {
                conversion: Conversion {
                    boolean_letters: self.has_boolean_letters,
                    ..Conversion::default()
                },
                is_converted: self.has_boolean_letters,
                ..Decision::plain(DataType::Boolean)
            });
        }
        if self.time_count == all {
            let unit =
                if self.has_fine_times { TimeUnit::Nanosecond } else { TimeUnit::Microsecond };
            return Some(Decision::plain(DataType::Time64(unit)));
        }
        self.decide_for_at_least(all)
    }

    /// The numeric or temporal type that reads at least `count` of the values.
    fn decide_for_at_least(&self, count: u64) -> Option<Decision> {
        if let Some(decision) = self.decide_for_durations(count) {
            return Some(decision);
        }
        let numbers = self.numbers.reading().filter(|reading| {
            reading.tally.count >= count
                && reading.ambiguity.is_none()
                // `20240131` is a number, unless it fits the user's date format.
                && self.dates.count_in(DateOrder::Given) < reading.tally.count
        });
        if let Some(reading) = numbers {
            let decision = number_decision(reading);
            return (decision.data_type != DataType::Utf8View).then_some(decision);
        }
        let dates = self.dates.reading().filter(|reading| reading.count >= count);
        dates.map(|reading| self.date_decision(reading))
    }

    fn date_decision(&self, reading: DateReading) -> Decision {
        let Some(order) = reading.order else {
            return Decision { ambiguous_order: true, ..Decision::plain(DataType::Utf8View) };
        };
        Decision {
            order,
            conversion: Conversion {
                mixes_zones: reading.mixes_zones,
                truncates_nanos: reading.truncates_nanos,
                ..Conversion::default()
            },
            is_converted: reading.mixes_zones
                || reading.truncates_nanos
                || order.has_month_names()
                || self.has_quoted_values && order != DateOrder::Iso,
            ..Decision::plain(reading.data_type)
        }
    }

    /// For a column that a few exceptions make VARCHAR: how all its other values are read.
    pub fn decide_for_majority(&self) -> Option<Decision> {
        self.decide_for_at_least(self.majority_count())
            .filter(|decision| decision.data_type != DataType::Utf8View && !self.may_merge_values())
    }

    /// How many values remain without a few exceptions.
    fn majority_count(&self) -> u64 {
        let exception_count = (self.value_count / (VALUES_PER_EXCEPTION + 1))
            .max(SHORT_FILE_EXCEPTIONS_MAX.min(self.value_count / 3));
        self.value_count - exception_count
    }

    /// How the values are written if the user declares this type. The declaration settles whether
    /// they are numbers, but not which of two readings they have.
    pub fn decide_for_type(&self, data_type: &DataType) -> Decision {
        let found = if data_type.is_numeric() {
            self.numbers.reading().map(number_decision)
        } else if matches!(data_type, DataType::Date32 | DataType::Timestamp(..)) {
            self.dates.reading().map(|reading| self.date_decision(reading))
        } else {
            None
        };
        let mut plain = Decision::plain(data_type.clone());
        plain.conversion.boolean_letters =
            self.has_boolean_letters && *data_type == DataType::Boolean;
        match found {
            Some(found) => Decision { order: found.order, conversion: found.conversion, ..plain },
            None => plain,
        }
    }

    /// A DECIMAL of at least this precision and scale that holds all values seen, if there is one.
    pub fn decimal_with(&self, precision: u8, scale: i8) -> Option<DataType> {
        let reading =
            self.reading_of_all_numbers().filter(|reading| reading.ambiguity.is_none())?;
        reading.tally.decimal_with(precision, scale)
    }

    fn reading_of_all_numbers(&self) -> Option<NumberReading> {
        self.numbers.reading().filter(|reading| reading.tally.count == self.value_count)
    }

    /// Whether no value has been seen, apart from NULL words.
    pub fn is_empty(&self) -> bool {
        self.value_count == 0
    }

    /// Whether some value is of no type but VARCHAR.
    pub(crate) fn has_strings(&self) -> bool {
        self.string_count > 0
    }

    /// Whether all values are strings that spell numbers, and so can be read as numbers if a
    /// statement needs that.
    pub fn has_only_quoted_numbers(&self) -> bool {
        let ambiguity = self.reading_of_all_numbers().and_then(|reading| reading.ambiguity);
        !self.is_empty() && self.quoted_number_count == self.value_count
            || self.may_merge_values()
            || ambiguity == Some(Ambiguity::CodeOrAmount)
    }

    /// Whether the values are plain strings: not of another type, and not numbers or dates with two
    /// readings either.
    pub fn is_text(&self) -> bool {
        if self.string_count > 0 {
            return true;
        }
        let decision = self.decide();
        let may_be_numbers =
            self.reading_of_all_numbers().is_some_and(|reading| match reading.ambiguity {
                None | Some(Ambiguity::Identifier) => false,
                Some(Ambiguity::Lookalike) => {
                    reading.tally.features.has_any(Features::NEGATIVE_AMOUNT)
                }
                Some(_) => true,
            });
        decision.data_type == DataType::Utf8View && !decision.ambiguous_order && !may_be_numbers
    }

    /// The values that are `NA` or the like.
    pub fn null_words(&self) -> impl Iterator<Item = &str> {
        self.null_words.iter().map(String::as_str)
    }
}

/// Whether a value only looks like a number with an exponent. Programs write `1.2E+05` and `1e20`,
/// but `12E4` is a code.
fn is_exponent_code(text: &[u8]) -> bool {
    let len = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let [b'E', exponent @ ..] = &text[len..] else { return false };
    len > 0 && !exponent.is_empty() && exponent.iter().all(u8::is_ascii_digit)
}

/// Whether a value that parses as a number is far more likely a code or a telephone number.
pub(crate) fn is_code(text: &[u8]) -> bool {
    const TELEPHONE_DIGITS_MIN: usize = 7;
    match text {
        [b'+', digits @ ..] => {
            digits.len() >= TELEPHONE_DIGITS_MIN && digits.iter().all(u8::is_ascii_digit)
        }
        _ => parse::has_leading_zero(text) || is_exponent_code(text),
    }
}

fn number_decision(reading: NumberReading) -> Decision {
    Decision {
        is_converted: reading.format.is_some(),
        conversion: Conversion { number: reading.format.map(Box::new), ..Conversion::default() },
        ..Decision::plain(reading.tally.data_type())
    }
}
