//! Observes all fields of a CSV column at about the speed of a scan.
//!
//! What a short number proves depends only on its form: its length, its sign, the position of its
//! separator and the zeros at its ends. So only the first number of each form is parsed, and the
//! others are counted. The same holds for ISO dates and timestamps.
//!
//! Invariant: the result equals that of [`Evidence::observe_field`] for each field.

use std::ops::Range;

use swath_common::values::parse::{Notation, is_ordinary_word};
use wide::u8x16;

use super::numbers::COUNTER_COUNT;
use super::{Evidence, Quoting};

const WINDOW_LEN: usize = 16;
/// The bit of a form that has a comma as its separator.
const COMMA: usize = 1 << 11;
const FORM_COUNT: usize = 2 * COMMA;

/// Collects the evidence of one column.
pub(crate) struct ColumnObserver<'a> {
    evidence: Evidence,
    notation: &'a Notation,
    /// Whether no option makes the meaning of a number depend on its digits.
    is_plain: bool,
    /// Whether the column has quoted fields, so that the spelling of each value matters.
    has_quotes: bool,
    /// For each form that has occurred, its position in `repeats`, from 1.
    slots: [u8; FORM_COUNT],
    /// What one number of a form adds to the counters, and how many are yet to be added.
    repeats: Vec<([u64; COUNTER_COUNT], u64)>,
    /// The form of the last date that was parsed.
    date_form: Option<DateForm>,
}

impl<'a> ColumnObserver<'a> {
    pub(crate) fn new(notation: &'a Notation, has_quotes: bool) -> Self {
        ColumnObserver {
            evidence: Evidence::default(),
            notation,
            is_plain: notation.date_format.is_none()
                && notation.timestamp_format.is_none()
                && !notation.has_number_formatting(),
            has_quotes,
            slots: [0; FORM_COUNT],
            repeats: Vec::new(),
            date_form: None,
        }
    }

    /// Counts unquoted fields if all are words among strings, or dates of the last form. Otherwise
    /// returns false, and each is still to be observed.
    #[inline]
    pub(crate) fn count_all<'t>(
        &mut self,
        mut fields: impl ExactSizeIterator<Item = &'t [u8]>,
    ) -> bool {
        let (evidence, count) = (&mut self.evidence, fields.len() as u64);
        if let Some(form) = &self.date_form
            && !evidence.has_strings()
        {
            if !fields.all(|field| form.fits(field)) {
                return false;
            }
            evidence.dates.repeat_iso(count);
        } else if evidence.has_prose && evidence.is_mostly_strings() && fields.all(is_ordinary_word)
        {
            evidence.string_count += count;
        } else {
            return false;
        }
        evidence.value_count += count;
        true
    }

    /// Observes `text[range]`.
    #[inline(always)]
    pub(crate) fn observe(&mut self, text: &str, range: Range<usize>, quoting: Quoting) {
        let form = find_form(text.as_bytes(), &range);
        let slot = usize::from(self.slots[form % FORM_COUNT]);
        let Some((_, count)) = self.repeats.get_mut(slot.wrapping_sub(1)) else {
            return self.observe_other(&text[range], form, quoting);
        };
        *count = count.wrapping_add(1);
        self.evidence.value_count = self.evidence.value_count.wrapping_add(1);
        if self.has_quotes {
            self.evidence.observe_spelling(&text[range], quoting);
        }
    }

    fn observe_other(&mut self, value: &str, form: usize, quoting: Quoting) {
        let evidence = &mut self.evidence;
        match value.as_bytes() {
            [] => return,
            _ if form != 0 => return self.observe_form(value, form, quoting),
            word if is_ordinary_word(word) && evidence.is_mostly_strings() => evidence.force_text(),
            [b'1'..=b'9', _, _, _, b'-', _, _, b'-', .., b'0'..=b'9' | b'Z']
                if evidence.string_count == 0 && self.is_plain =>
            {
                if self.date_form.as_ref().is_some_and(|form| form.fits(value.as_bytes())) {
                    evidence.dates.repeat_iso(1);
                } else if evidence.dates.observe(value, self.notation) {
                    self.date_form = DateForm::new(value.as_bytes());
                } else {
                    return self.observe_any(value, quoting);
                }
                evidence.value_count += 1;
            }
            _ => return self.observe_any(value, quoting),
        }
        evidence.observe_spelling(value, quoting);
    }

    fn observe_any(&mut self, value: &str, quoting: Quoting) {
        let had_strings = self.evidence.has_strings();
        self.evidence.observe_field(value, quoting, self.notation);
        if !had_strings && self.evidence.has_strings() {
            // Among many strings, a number with a comma is no longer parsed.
            self.slots[COMMA..].fill(0);
        }
    }

    /// Parses a number, and records what others of its form will add.
    fn observe_form(&mut self, value: &str, form: usize, quoting: Quoting) {
        let evidence = &mut self.evidence;
        let (string_count, before) =
            (evidence.string_count, evidence.numbers.counters().map(|count| *count));
        evidence.observe_field(value, quoting, self.notation);
        let after = evidence.numbers.counters().map(|count| *count);
        let is_decided = form & COMMA == 0 || string_count == 0 && evidence.numbers.has_no_lists();
        // Among many strings, a number with a thousands separator is no longer parsed.
        let is_grouped = self.notation.decimal != b'.' && value.contains('.');
        if self.is_plain
            && is_decided
            && !is_grouped
            && evidence.string_count == string_count
            && after != before
            && let Ok(slot) = u8::try_from(self.repeats.len() + 1)
        {
            self.repeats.push((std::array::from_fn(|idx| after[idx] - before[idx]), 0));
            self.slots[form] = slot;
        }
    }

    /// Takes the evidence after the last field.
    pub(crate) fn finish(mut self) -> Evidence {
        for (steps, count) in self.repeats {
            for (counter, step) in self.evidence.numbers.counters().into_iter().zip(steps) {
                *counter += step * count;
            }
        }
        self.evidence
    }
}

/// The least and the greatest byte at each position of the dates that are like a valid one.
struct DateForm {
    bounds: [[u8; 2 * WINDOW_LEN]; 2],
    len: usize,
}

impl DateForm {
    /// The days that each month has in every year.
    const DAYS: &[u8] = &[0, 31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
    const LEAST: &[u8] = b"2000-00-00 00:00:00.000000";
    const GREATEST: &[u8] = b"2199-19-39 29:59:59.999999";

    fn new(text: &[u8]) -> Option<Self> {
        let mut padded = [0; 2 * WINDOW_LEN];
        padded.get_mut(..text.len())?.copy_from_slice(text);
        let (mut bounds, mut len) = ([padded; 2], 0);
        for (&byte, (&least, &greatest)) in text.iter().zip(Self::LEAST.iter().zip(Self::GREATEST))
        {
            if (least..=greatest).contains(&byte) {
                (bounds[0][len], bounds[1][len]) = (least, greatest);
            } else if (least, byte) != (b' ', b'T') {
                break;
            }
            len += 1;
        }
        // Only a time zone may follow, which must be the same.
        let is_usual = text.len() == 10 && len == 10
            || len >= 19 && matches!(text[len..], [] | [b'Z' | b'+' | b'-', ..]);
        is_usual.then_some(DateForm { bounds, len: text.len() })
    }

    #[inline(always)]
    fn fits(&self, text: &[u8]) -> bool {
        if text.len() != self.len {
            return false;
        }
        let is_within = |start: usize| {
            let load =
                |bytes: &[u8]| u8x16::from_array(*bytes[start..].first_chunk().unwrap_or(&[0; 16]));
            let own = load(text);
            own.max(load(&self.bounds[0])).min(load(&self.bounds[1])) == own
        };
        let pair = |at: usize| (text[at] & 0xf) * 10 + (text[at + 1] & 0xf);
        let has_form = match text.len().checked_sub(WINDOW_LEN) {
            Some(last) => is_within(0) && is_within(last) && pair(11) < 24,
            None => (0..10).all(|at| (self.bounds[0][at]..=self.bounds[1][at]).contains(&text[at])),
        };
        has_form
            && Self::DAYS
                .get(usize::from(pair(5)))
                .is_some_and(|last| (1..=*last).contains(&pair(8)))
    }
}

/// The form of a number such as `-12.50`, or 0 for any other field.
#[inline(always)]
fn find_form(text: &[u8], range: &Range<usize>) -> usize {
    let len = range.end.wrapping_sub(range.start);
    let window = text.get(range.start..).and_then(<[u8]>::first_chunk::<WINDOW_LEN>);
    let Some(window) = window.filter(|it| (1..WINDOW_LEN).contains(&len) && it[0] <= b'9') else {
        return 0;
    };
    let byte = |at: usize| window[at % WINDOW_LEN];
    let values = u8x16::from_array(*window) ^ u8x16::splat(b'0');
    let digits = values.min(u8x16::splat(9)).simd_eq(values).to_bitmask() as usize;
    let (sign, end) = (usize::from(byte(0) == b'-'), 1_usize << len);
    let others = !(digits | sign) & (end - 1);
    if others | sign == 0 && byte(0) != b'0' {
        return len | (len << 4);
    }
    let point = (others | end).trailing_zeros() as usize;
    let (starts_with_zero, ends_with_zero) = (byte(sign) == b'0', byte(len - 1) == b'0');
    let (is_integer, has_comma) = (others == 0, byte(point) == b',');
    // Without short-circuit operators, because forms alternate unpredictably.
    let is_fraction = (others & others.wrapping_sub(1) == 0)
        & (has_comma | (byte(point) == b'.'))
        & (point + 1 < len);
    let is_number =
        (is_integer | is_fraction) & (point > sign) & (!starts_with_zero | (point == sign + 1));
    let form = len
        | (point << 4)
        | (sign << 8)
        | (usize::from(starts_with_zero) << 9)
        | (usize::from(ends_with_zero & !is_integer) << 10)
        | (usize::from(has_comma & !is_integer) * COMMA);
    if is_number { form } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counting_forms_equals_parsing_each_field() {
        let values: Vec<&str> =
            "0|7|-3|-|10|123|456|007|-0|0.5|1.5|2.0|3.10|3.15|1.234|0.234|5.|.5|\
            1.2.3|-2.50|1,2|2,1|1,50|12,05|1,234|0,234|1234,567|123456789012345|1234567890123456|\
            1e5|12E4|NaN|NA|n/a|null|NULL|north|\\N|Err:502||word|true|été|2024-01-31|2024-02-31|9999-12-31|$5|\
            2024-13-01|2024-05-00|2024-05-06|2024-01-21 10:00:00|2024-01-21 25:00:00|\
            2024-01-21T10:00:00.123Z|2025-03-04 23:59:59+02:00|13/01/2024|10:30| 5|=\"007\""
                .split('|')
                .collect();
        let notation = Notation::default();
        for (one, other) in values.iter().flat_map(|a| values.iter().map(move |b| (*a, *b))) {
            let fields = [&[one; 2][..], &[other; 36], &[one, "9,99", one, other, one]].concat();
            let text = fields.join(",") + &" ".repeat(WINDOW_LEN);
            for quoting in [Quoting::Unused, Quoting::Quoted] {
                let mut observer = ColumnObserver::new(&notation, quoting == Quoting::Quoted);
                let (mut expected, mut start) = (Evidence::default(), 0);
                for field in &fields {
                    expected.observe_field(field, quoting, &notation);
                    if quoting == Quoting::Quoted
                        || !observer.count_all([field.as_bytes()].into_iter())
                    {
                        observer.observe(&text, start..start + field.len(), quoting);
                    }
                    start += field.len() + 1;
                }
                assert_eq!(observer.finish(), expected, "{one} and {other}");
            }
        }
    }
}
