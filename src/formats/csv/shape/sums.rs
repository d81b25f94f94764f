//! Running sums of the columns of a group of rows, to check whether another row is their total.

use super::columns::is_vacant;
use crate::csv::table_words::is_missing;

/// The notation is not known yet, so `1.200` is tried as 1.2 and as 1200.
const DECIMAL_MARKS: [char; 2] = ['.', ','];
/// How far a total of rounded values may be from their sum, as a share of it.
pub(super) const ROUNDING_SHARE: f64 = 0.005;
/// A total may lack some of the rows, and still have this share of their sum.
const NEAR_SUM_SHARE: f64 = 0.9;
/// The relative error of a sum of doubles.
pub(super) const EPSILON: f64 = 1e-12;
/// A value of this many times the mean of its column may be the total of a large group.
const OUTLIER_FACTOR: f64 = 32.0;
/// The number of values that such a mean needs.
const MEAN_TERMS_MIN: usize = 8;

/// What the rows of a group have in each column.
#[derive(Debug, Clone, Default)]
pub(super) struct Sums {
    pub(super) columns: Vec<Column>,
    /// The rows that have a number.
    pub(super) row_count: usize,
    /// The first of them, whose strings may name the group.
    first_row: Vec<String>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Column {
    /// One for each of the decimal marks.
    pub(super) readings: [Terms; 2],
    pub(super) filled_count: usize,
    pub(super) has_words: bool,
}

impl Column {
    /// Adds a cell to the sums, and returns whether it is a number.
    pub(super) fn add_amount(&mut self, cell: &str) -> bool {
        let with_point = parse_amount(cell, '.');
        let has_mark = cell.bytes().any(|byte| matches!(byte, b'.' | b','));
        let with_comma = if has_mark { parse_amount(cell, ',') } else { with_point };
        for (terms, amount) in self.readings.iter_mut().zip([with_point, with_comma]) {
            if let Some(amount) = amount {
                terms.add(amount.value);
            }
        }
        with_point.or(with_comma).is_some()
    }

    pub(super) fn merge(&mut self, other: &Column) {
        self.filled_count += other.filled_count;
        self.has_words |= other.has_words;
        for (terms, more) in self.readings.iter_mut().zip(other.readings) {
            terms.merge(more);
        }
    }
}

/// Whether a cell shows that its column has strings.
pub(super) fn is_word(cell: &str) -> bool {
    cell.starts_with(char::is_alphabetic) && !is_missing(cell)
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Terms {
    pub(super) sum: f64,
    pub(super) magnitude: f64,
    min: f64,
    max: f64,
    pub(super) count: usize,
    pub(super) nonzero_count: usize,
}

impl Default for Terms {
    fn default() -> Self {
        let (min, max) = (f64::INFINITY, f64::NEG_INFINITY);
        Terms { sum: 0.0, magnitude: 0.0, min, max, count: 0, nonzero_count: 0 }
    }
}

impl Terms {
    #[inline]
    pub(super) fn add(&mut self, value: f64) {
        let (magnitude, nonzero_count) = (value.abs(), usize::from(value != 0.0));
        self.merge(Terms {
            sum: value,
            magnitude,
            min: value,
            max: value,
            count: 1,
            nonzero_count,
        });
    }

    #[inline]
    pub(super) fn merge(&mut self, other: Terms) {
        self.sum += other.sum;
        self.magnitude += other.magnitude;
        // No value is NaN, so these need not be the slower `f64::min` and `f64::max`.
        self.min = if other.min < self.min { other.min } else { self.min };
        self.max = if other.max > self.max { other.max } else { self.max };
        self.count += other.count;
        self.nonzero_count += other.nonzero_count;
    }

    /// The largest absolute value.
    pub(super) fn largest(&self) -> f64 {
        self.max.abs().max(self.min.abs())
    }

    /// Whether an absolute value is large enough to be the sum of many such terms.
    pub(super) fn is_dwarfed_by(&self, size: f64) -> bool {
        self.nonzero_count >= MEAN_TERMS_MIN
            && size * self.nonzero_count as f64 >= OUTLIER_FACTOR * self.magnitude
    }

    /// Whether `amount` is `value`, rounded to its digits.
    fn shows(&self, amount: Amount, value: f64) -> bool {
        (amount.value - value).abs() <= amount.last_digit / 2.0 + self.magnitude * EPSILON
    }
}

impl Sums {
    /// Adds a row, and returns whether it has a number. Other rows are ignored: they may be
    /// footnotes, which would hide that a column is always filled.
    pub(super) fn add(&mut self, row: &[impl AsRef<str>]) -> bool {
        let cells = row.iter().map(|value| value.as_ref().trim_ascii());
        if !cells.clone().any(is_amount) {
            return false;
        }
        if self.row_count == 0 {
            self.first_row = cells.clone().map(String::from).collect();
        }
        self.row_count += 1;
        self.widen(row.len());
        for (idx, cell) in cells.enumerate().filter(|(_, cell)| !is_vacant(cell)) {
            let column = &mut self.columns[idx];
            column.filled_count += 1;
            column.has_words = column.has_words || is_word(cell);
            column.add_amount(cell);
        }
        true
    }

    /// Adds the rows that follow those of `self`.
    pub(super) fn merge(&mut self, later: &Sums) {
        if self.row_count == 0 {
            self.first_row.clone_from(&later.first_row);
        }
        self.row_count += later.row_count;
        self.widen(later.columns.len());
        for (column, other) in self.columns.iter_mut().zip(&later.columns) {
            column.merge(other);
        }
    }

    /// See [`Terms::is_dwarfed_by`]. Only the chosen columns of the row count.
    pub(super) fn is_dwarfed_by(&self, row: &[impl AsRef<str>], chosen: &[bool]) -> bool {
        row.iter().zip(&self.columns).zip(chosen).any(|((cell, column), is_chosen)| {
            let amounts = is_chosen.then(|| parse_readings(cell.as_ref().trim_ascii())).flatten();
            let mut readings = amounts.into_iter().flatten().zip(&column.readings);
            readings.any(|(amount, terms)| terms.is_dwarfed_by(amount.value.abs()))
        })
    }

    pub(super) fn widen(&mut self, width: usize) {
        if self.columns.len() < width {
            self.columns.resize(width, Column::default());
        }
    }

    pub(super) fn row_count(&self) -> usize {
        self.row_count
    }

    pub(super) fn first_row(&self) -> &[String] {
        &self.first_row
    }

    /// Whether `row` is vacant in a column in which every row of the group has a value.
    pub(super) fn has_gap(&self, row: &[impl AsRef<str>]) -> bool {
        self.columns.iter().enumerate().any(|(idx, column)| {
            column.filled_count == self.row_count
                && row.get(idx).is_none_or(|value| is_vacant(value.as_ref().trim_ascii()))
        })
    }

    /// Whether a column has values, and no word among them.
    pub(super) fn is_typed(&self, idx: usize) -> bool {
        self.columns.get(idx).is_some_and(|column| column.filled_count > 0 && !column.has_words)
    }

    /// The readings of a cell, each with the values of its column in the same notation.
    fn read(&self, idx: usize, cell: &str) -> impl Iterator<Item = (Amount, Terms)> + use<> {
        let readings = self.columns.get(idx).map(|column| column.readings).unwrap_or_default();
        let amounts = DECIMAL_MARKS.map(|decimal| parse_amount(cell, decimal));
        let pairs = amounts.into_iter().zip(readings).filter(|(_, terms)| terms.count > 0);
        pairs.filter_map(|(amount, terms)| Some((amount?, terms)))
    }

    /// If a cell is the sum of its column, the number of terms that are not zero.
    pub(super) fn count_terms(&self, idx: usize, cell: &str) -> Option<usize> {
        let (_, terms) =
            self.read(idx, cell).find(|(total, terms)| terms.shows(*total, terms.sum))?;
        // One huge value, such as a sentinel, would equal any sum that contains it.
        let rest = terms.magnitude - terms.largest();
        let is_dominated = rest <= terms.magnitude * EPSILON;
        Some(if is_dominated { terms.nonzero_count.min(1) } else { terms.nonzero_count })
    }

    /// Whether a cell differs from the sum only as much as rounding the terms would explain.
    pub(super) fn is_rounded_sum(&self, idx: usize, cell: &str) -> bool {
        self.read(idx, cell).any(|(total, terms)| {
            let rounding = total.last_digit / 2.0 * terms.count as f64;
            let error_max = rounding.min(terms.sum.abs() * ROUNDING_SHARE);
            terms.nonzero_count >= 3 && (total.value - terms.sum).abs() <= error_max
        })
    }

    pub(super) fn is_mean(&self, idx: usize, cell: &str) -> bool {
        self.read(idx, cell).any(|(mean, terms)| terms.shows(mean, terms.sum / terms.count as f64))
    }

    /// Whether a cell is the mean, the minimum, the maximum or the count of its column.
    pub(super) fn is_statistic(&self, idx: usize, cell: &str) -> bool {
        let count = self.columns.get(idx).map_or(0, |column| column.filled_count);
        self.is_mean(idx, cell)
            || cell.parse::<usize>() == Ok(count)
            || self.read(idx, cell).any(|(amount, terms)| {
                terms.shows(amount, terms.min) || terms.shows(amount, terms.max)
            })
    }

    /// Whether a cell is at least the sum of the magnitudes in a column that is not mostly zeros.
    pub(super) fn is_outlier(&self, idx: usize, cell: &str) -> bool {
        self.read(idx, cell).any(|(total, terms)| {
            terms.nonzero_count * 2 > self.row_count
                && total.value.abs() + total.last_digit / 2.0 >= terms.magnitude
        })
    }

    /// The size of a cell if it exceeds each value of its column, and those values.
    fn read_if_largest(&self, idx: usize, cell: &str) -> Option<(f64, Terms)> {
        let (amount, terms) = self.read(idx, cell).max_by_key(|(_, terms)| terms.count)?;
        let size = amount.value.abs();
        (size > terms.largest()).then_some((size, terms))
    }

    pub(super) fn is_exceeded_by(&self, idx: usize, cell: &str) -> bool {
        self.read_if_largest(idx, cell).is_some()
    }

    /// Whether a cell is about the sum of several values or more, as when some are withheld.
    pub(super) fn is_reached_by(&self, idx: usize, cell: &str) -> bool {
        self.read_if_largest(idx, cell).is_some_and(|(size, terms)| {
            terms.nonzero_count > 1 && size >= terms.sum.abs() * NEAR_SUM_SHARE
        })
    }

    /// Whether a cell may be the sum of a larger group that includes this one.
    pub(super) fn may_be_part_of(&self, idx: usize, cell: &str) -> bool {
        self.read(idx, cell).any(|(total, terms)| {
            terms.min < 0.0 || total.value + total.last_digit >= terms.sum * (1.0 - ROUNDING_SHARE)
        })
    }
}

/// The digits of a number without its leading and trailing zeros.
pub(super) fn count_significant_digits(cell: &str) -> usize {
    let digits = cell.trim_matches(|c: char| !matches!(c, '1'..='9'));
    digits.bytes().filter(u8::is_ascii_digit).count()
}

/// A number as a report shows it.
#[derive(Clone, Copy)]
pub(super) struct Amount {
    pub(super) value: f64,
    /// The place value of the last digit.
    pub(super) last_digit: f64,
}

/// Whether a cell is a number in any common notation.
pub(in crate::csv) fn is_amount(cell: &str) -> bool {
    parse_readings(cell).is_some()
}

/// A number as read with each of the decimal marks. If it has only one reading, both are that one.
pub(super) fn parse_readings(cell: &str) -> Option<[Amount; 2]> {
    // Plain numbers and dates are decided in one pass, because this runs on the first rows of every file.
    let digits = match cell.as_bytes() {
        [] | [b'A'..=b'Z' | b'a'..=b'z', ..] => return None,
        [b'-', digits @ ..] | digits => digits,
    };
    let (mut value, mut last_digit, mut point) = (0.0, 1.0, None);
    let mut is_plain = digits.first().is_some_and(u8::is_ascii_digit);
    for (idx, byte) in digits.iter().enumerate() {
        match byte {
            _ if !is_plain => break,
            b'0'..=b'9' => {
                value = value * 10.0 + f64::from(byte - b'0');
                last_digit *= if point.is_some() { 0.1 } else { 1.0 };
            }
            // Three decimals may be a group of thousands.
            b'.' if point.is_none() && digits.len() != idx + 4 => point = Some(idx),
            b'-' | b'/' | b':' if digits.get(idx + 1).is_some_and(u8::is_ascii_digit) => {
                return None;
            }
            _ => is_plain = false,
        }
    }
    if is_plain {
        let sign = if digits.len() < cell.len() { -1.0 } else { 1.0 };
        return Some([Amount { value: sign * value * last_digit, last_digit }; 2]);
    }
    let (point, comma) = (parse_amount(cell, '.'), parse_amount(cell, ','));
    Some([point.or(comma)?, comma.or(point)?])
}

/// Parses a number approximately, ignoring currency signs and thousands separators. The result is
/// evidence about a row and never becomes a value.
fn parse_amount(cell: &str, decimal: char) -> Option<Amount> {
    if cell.as_bytes().first()?.is_ascii_alphabetic() {
        return None;
    }
    if cell.bytes().all(|byte| byte.is_ascii_digit()) {
        let value = cell.bytes().fold(0.0, |value, digit| value * 10.0 + f64::from(digit - b'0'));
        return Some(Amount { value, last_digit: 1.0 });
    }
    let digits = cell.trim_matches(|c: char| !c.is_alphanumeric() && c != decimal);
    let (integer, fraction) = digits.split_once(decimal).unwrap_or((digits, ""));
    let mut groups = integer.split([',', '.', ' ', '\'', '\u{a0}', '\u{202f}']);
    let first = groups.next()?;
    if groups.clone().any(|group| group.len() != 3) {
        return None;
    }
    let mut value = None;
    for c in first.chars().chain(groups.flat_map(str::chars)).chain(fraction.chars()) {
        value = Some(value.unwrap_or(0.0) * 10.0 + f64::from(c.to_digit(10)?));
    }
    let last_digit = 0.1_f64.powi(i32::try_from(fraction.len()).ok()?);
    let sign = if cell.contains(['-', '−', '(']) { -1.0 } else { 1.0 };
    Some(Amount { value: sign * value? * last_digit, last_digit })
}
