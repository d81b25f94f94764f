//! The vectorized form of [`super::sums::Sums::add`], for one column of up to 64 rows.

use super::columns::is_vacant;
use super::sums::{Column, Terms, is_amount, is_word, parse_readings};
use crate::csv::simd::fields::{Lanes, STRIDE, Span, each_lane};
use crate::csv::simd::numbers;

/// What the rows of a stride have in one column.
#[derive(Default)]
pub(super) struct StrideColumn {
    readings: [Terms; 2],
    filled: Lanes,
    words: Lanes,
}

fn cell_at(text: &[u8], span: Span) -> &str {
    std::str::from_utf8(text[span.range()].trim_ascii()).unwrap_or("\u{fffd}")
}

impl StrideColumn {
    /// Reads the fields in `lanes`, and returns those that are numbers.
    pub(super) fn add_up(&mut self, text: &[u8], spans: &[Span], lanes: Lanes) -> Lanes {
        let mut integers = [0; STRIDE];
        let mut rest = numbers::integers(text, spans, false, &mut integers) & lanes;
        let (mut found, mut terms) = (lanes & !rest, Terms::default());
        each_lane(found).for_each(|lane| terms.add(integers[lane] as f64));
        let empty = each_lane(rest).filter(|lane| spans[*lane].range().is_empty());
        rest &= !empty.fold(0, |all: Lanes, lane| all | (1 << lane));
        let mut column = Column { readings: [terms; 2], ..Column::default() };
        for (notation, mark) in [(0_usize, b'.'), (1, b',')] {
            if rest == 0 {
                break;
            }
            let (mut values, mut terms) = ([0.0; STRIDE], Terms::default());
            let parsed = rest & !numbers::doubles(text, spans, mark, false, None, &mut values);
            for lane in each_lane(parsed) {
                terms.add(values[lane]);
                // In the other notation, three decimals are a group of thousands.
                if matches!(text[spans[lane].range()], [.., at, _, _, _] if at == mark) {
                    column.readings[1 - notation].add((values[lane] * 1000.0).round());
                }
            }
            column.readings[notation].merge(terms);
            (found, rest) = (found | parsed, rest & !parsed);
        }
        (self.filled, self.words) = (found, 0);
        for lane in each_lane(rest) {
            let cell = cell_at(text, spans[lane]);
            self.filled |= Lanes::from(!is_vacant(cell)) << lane;
            self.words |= Lanes::from(is_word(cell)) << lane;
            found |= Lanes::from(column.add_amount(cell)) << lane;
        }
        self.readings = column.readings;
        found
    }

    /// Reads fields that are not added up, and returns those of `asked` that are numbers.
    pub(super) fn classify(
        &mut self,
        text: &[u8],
        spans: &[Span],
        asked: Lanes,
        known: &Column,
    ) -> Lanes {
        let (mut filled, mut words, mut found): (Lanes, Lanes, Lanes) = (0, 0, 0);
        let ordinary = b'0'..=if known.has_words { u8::MAX } else { b'9' };
        let is_ordinary = |span: &Span| {
            span.len() > 0 && span.front::<1>(text).is_some_and(|[it]| ordinary.contains(it))
        };
        // In most strides, this loop sees all fields.
        let ordinary_count = spans.iter().take_while(|span| is_ordinary(span)).count();
        filled |= Lanes::MAX.unbounded_shr((STRIDE - ordinary_count) as u32);
        for (lane, span) in spans.iter().enumerate().skip(ordinary_count) {
            match text[span.range()] {
                [first, ..] if ordinary.contains(&first) => filled |= 1 << lane,
                [b'-', b'0'..=b'9', ..] => filled |= 1 << lane,
                [] => {}
                _ => {
                    let cell = cell_at(text, *span);
                    filled |= Lanes::from(!is_vacant(cell)) << lane;
                    words |= Lanes::from(is_word(cell)) << lane;
                }
            }
        }
        for lane in each_lane(asked & filled) {
            found |= Lanes::from(is_amount(cell_at(text, spans[lane]))) << lane;
        }
        (self.filled, self.words) = (filled, words);
        found
    }

    /// The field that is large enough to be the sum of many others, of the stride and before it.
    pub(super) fn find_outlier(
        &self,
        text: &[u8],
        spans: &[Span],
        known: &Column,
    ) -> Option<usize> {
        let notation = usize::from(self.readings[1].count > self.readings[0].count);
        let mut others = self.readings[notation];
        others.nonzero_count = others.nonzero_count.checked_sub(1)?;
        let largest = others.largest();
        others.magnitude -= largest;
        others.merge(known.readings[notation]);
        if !others.is_dwarfed_by(largest) {
            return None;
        }
        spans.iter().position(|span| {
            parse_readings(cell_at(text, *span))
                .is_some_and(|it| others.is_dwarfed_by(it[notation].value.abs()))
        })
    }

    /// Adds the rows that have a number in some column.
    pub(super) fn add_to(&self, column: &mut Column, rows: Lanes) {
        column.merge(&Column {
            readings: self.readings,
            filled_count: (self.filled & rows).count_ones() as usize,
            has_words: self.words & rows != 0,
        });
    }
}
