//! The vectorized path of column decoding, which takes a stride of fields at a time.
//!
//! ```text
//! spans -> without quotes -> formatted numbers as plain ones -> values
//! ```
//!
//! A column takes the two steps in the middle from the first field that needs them. Every step may
//! decline a field, which then goes to [`ColumnBuilder::push`], but none may give another result.

use datafusion::arrow::array::{ArrowPrimitiveType, PrimitiveBuilder};
use swath_common::values::parse::digits::LEN_MAX;
use swath_common::values::parse::{self, DUMP_NULL, DateOrder, LeadingZeros, SpellingRule};

use super::number_patterns::{NumberPatterns, PlainText};
use super::{ColumnBuilder, ValueIssue, Values, trim_spaces};
use crate::csv::simd::fields::{ColumnFields, Lanes, STRIDE, Span, strip_quotes};
use crate::csv::simd::numbers;
use crate::csv::tokenizer::{Field, Tokenizer};

/// The values of a stride as the parsers get them.
struct Stride<'a> {
    text: &'a [u8],
    spans: &'a [Span],
    rejects_leading_zeros: bool,
    /// The rule that numbers must follow, if they may have had quotes.
    spelling: Option<SpellingRule>,
}

/// The numbers of one stride, which are all parsed before the first is appended.
struct ParsedStride {
    integers: [i64; STRIDE],
    doubles: [f64; STRIDE],
    rejected: Lanes,
}

impl ColumnBuilder {
    /// Appends the fields of a run, and returns those to report with their records. An invalid
    /// value becomes NULL.
    pub(crate) fn push_fields(
        &mut self,
        fields: &ColumnFields<'_>,
    ) -> Vec<(ValueIssue, Field, usize)> {
        if let (Values::Text(builder), Some(demand)) = (&mut self.values, &self.demand)
            && demand.is_set()
        {
            builder.collect_codes();
        }
        let (mut issues, mut spans) = (Vec::new(), [Span::default(); STRIDE]);
        let (mut bare, mut plain) = (spans, [[0; LEN_MAX]; STRIDE + 1]);
        let mut parsed =
            ParsedStride { integers: [0; STRIDE], doubles: [0.0; STRIDE], rejected: 0 };
        for row in (0..fields.len()).step_by(STRIDE) {
            let spans = &mut spans[..STRIDE.min(fields.len() - row)];
            fields.locate(row, spans);
            let spans = &*spans;
            let stride = self.prepare(fields.text, spans, &mut bare[..spans.len()], &mut plain);
            let mut lane = 0;
            while lane < spans.len() {
                lane += self.push_plain(&stride, fields.tokenizer, lane, &mut parsed);
                let Some(span) = spans.get(lane) else { break };
                let field = span.field(fields.text, fields.tokenizer.quote());
                let value = fields.tokenizer.value(fields.text, field);
                self.adapt_to(&value, field.quoted && fields.tokenizer.quote() == Some(b'"'));
                if let Err(issue) = self.push(&value, field.quoted) {
                    issues.push((issue, field, fields.record(row + lane)));
                    self.push_null();
                }
                lane += 1;
            }
        }
        issues
    }

    /// Switches on the steps that a declined value would have needed.
    #[inline]
    fn adapt_to(&mut self, value: &[u8], is_quoted: bool) {
        if self.has_rules || value.is_empty() {
            return;
        }
        // Only types whose values have no quotes or backslashes can do without unescaping.
        self.strips_quotes |= is_quoted
            && !matches!(self.values, Values::Text(_) | Values::Cast(_))
            && self.spec.order != DateOrder::Given;
        if self.patterns.is_none()
            && self.values.are_numbers()
            && self.without_notation(value).is_some_and(|plain| plain[..] != *value)
        {
            self.patterns = Some(Box::new(NumberPatterns::new(self.spec.notation.decimal)));
        }
    }

    /// Removes quotes and number formatting. `bare` and `plain` are room for the result.
    #[inline]
    fn prepare<'a>(
        &mut self,
        text: &'a [u8],
        spans: &'a [Span],
        bare: &'a mut [Span],
        plain: &'a mut PlainText,
    ) -> Stride<'a> {
        let conversion = &self.spec.conversion;
        let stride = Stride {
            text,
            spans,
            rejects_leading_zeros: self.spec.guessed
                || conversion.leading_zeros != LeadingZeros::Accept,
            spelling: conversion.spelling.filter(|_| self.strips_quotes),
        };
        if !self.strips_quotes && self.patterns.is_none() {
            return stride;
        }
        bare.copy_from_slice(spans);
        if self.strips_quotes {
            strip_quotes(text, bare, b'"');
        }
        let Some(mut patterns) = self.patterns.take() else {
            return Stride { spans: bare, ..stride };
        };
        // The rule is about the number as it is written.
        if let Some(rule) = stride.spelling {
            for span in
                bare.iter_mut().filter(|span| !rule.allows(trim_spaces(&text[span.range()])))
            {
                *span = Span::new(0, 0);
            }
        }
        let to_plain = |field: &[u8]| Some(trim_spaces(&self.without_notation(field)?).to_vec());
        patterns.rewrite(text, bare, plain, &to_plain);
        self.patterns = Some(patterns);
        Stride {
            text: plain.as_flattened(),
            spans: bare,
            rejects_leading_zeros: true,
            spelling: None,
        }
    }

    /// Appends the fields of a stride from `lane` for as long as the fast path can parse them, and
    /// returns their number.
    #[inline]
    fn push_plain(
        &mut self,
        stride: &Stride<'_>,
        tokenizer: &Tokenizer,
        lane: usize,
        parsed: &mut ParsedStride,
    ) -> usize {
        if self.has_rules {
            return 0;
        }
        let Stride { text: bytes, spans, rejects_leading_zeros: guessed, spelling } = *stride;
        let (decimal, scale_min) = (self.spec.notation.decimal, spelling.map(|it| it.scale_min));
        let rest = spans[lane..].iter().map(|span| span.range());
        let rest = rest.take_while(|at| spelling.is_none_or(|it| it.allows(&bytes[at.clone()])));
        match &mut self.values {
            Values::Text(builder) => {
                let mut null_count = 0;
                let counter = self.spec.null_words.is_none().then_some(&mut null_count);
                let count = builder.append_fields(bytes, &spans[lane..], tokenizer, counter);
                if null_count > 0 {
                    let seen = &mut self.null_words_seen;
                    seen.get_or_insert_with(|| (0, DUMP_NULL.to_string())).0 += null_count;
                }
                count
            }
            Values::Integer(_) if scale_min > Some(0) => 0,
            Values::Integer(builder) => {
                if lane == 0 {
                    parsed.rejected =
                        numbers::integers(bytes, spans, guessed, &mut parsed.integers);
                }
                append_up_to(builder, &parsed.integers[lane..spans.len()], parsed.rejected >> lane)
            }
            Values::Double(builder) => {
                let values = &mut parsed.doubles;
                if lane == 0 {
                    parsed.rejected =
                        numbers::doubles(bytes, spans, decimal, guessed, scale_min, values);
                }
                append_up_to(builder, &values[lane..spans.len()], parsed.rejected >> lane)
            }
            Values::Decimal(builder, precision, scale) => {
                let Some(limit) = 10_i128.checked_pow(u32::from(*precision)) else { return 0 };
                let shape = parse::DecimalShape { limit, scale: scale.unsigned_abs().into() };
                append_all(
                    builder,
                    rest.map_while(|at| {
                        parse::decimal_within(bytes, at.start, at.end, decimal, guessed, shape)
                    }),
                )
            }
            Values::Date(builder) if self.spec.order != DateOrder::Given => append_all(
                builder,
                rest.map_while(|at| parse::parse_date(&bytes[at], self.spec.order)),
            ),
            // These may accept a field with its quotes, as a BLOB does.
            Values::Cast(_) => 0,
            _ => {
                rest.take_while(|at| !at.is_empty() && self.push_value(&bytes[at.clone()])).count()
            }
        }
    }
}

/// Appends the values before the first rejected lane, and returns their number.
#[inline]
fn append_up_to<T: ArrowPrimitiveType>(
    builder: &mut PrimitiveBuilder<T>,
    values: &[T::Native],
    rejected: Lanes,
) -> usize {
    let count = values.len().min(rejected.trailing_zeros() as usize);
    if count > 0 {
        builder.append_slice(&values[..count]);
    }
    count
}

/// Appends at most a stride of values, and returns their number.
#[inline]
fn append_all<T: ArrowPrimitiveType>(
    builder: &mut PrimitiveBuilder<T>,
    values: impl Iterator<Item = T::Native>,
) -> usize {
    let mut stride = [T::Native::default(); STRIDE];
    let count = stride.iter_mut().zip(values).map(|(slot, value)| *slot = value).count();
    append_up_to(builder, &stride[..count], 0)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::{DataType, TimeUnit};
    use swath_common::values::parse::{Features, NumberFormat};

    use super::super::ColumnSpec;
    use super::*;
    use crate::csv::dialect::Dialect;
    use crate::csv::simd::{Scanner, Structure};
    use crate::parquet::decode::fuzzing::sample::Random;

    /// `#` is any digit.
    const FORMS: &str = "#|##|-###|+##|#.#|##.##|-#.###|#.|.#|#,#|#,###|#.###|##,###.##|#.###,##|\
        #,##,###|# ###|#'###.#|#\u{a0}###,#|$#|-$#,###.##|($##.##)|(#)|##-|#,## €|$ -| ## |#.#e#|\
        ## m#|１#|###,###,###,###,###.##|NA||\\N|#\"\"#|true|202#-0#-1#|202#-01-1# 1#:00:0#|1#:3#";

    fn random_spec(random: &mut Random) -> ColumnSpec {
        use DataType::{Binary, Boolean, Date32, Decimal128, Float64, Int64, Timestamp, Utf8View};
        let others = [Date32, Timestamp(TimeUnit::Second, None), Boolean, Utf8View, Binary];
        let types = [Int64, Float64, Decimal128(9, 2), random.pick(&others)];
        let mut spec = ColumnSpec::new("a", random.pick(&types));
        spec.guessed = random.below(2) == 0;
        if !spec.data_type.is_numeric() {
            return spec;
        }
        let decimal = random.pick(b"..,");
        spec.notation.decimal = decimal;
        spec.notation.thousands = random.pick(&[None, None, None, Some(b','), Some(b'.')]);
        spec.notation
            .units
            .extend(random.pick(&[None, None, Some("$"), Some("m1")]).map(String::from));
        let rejected = [Features::NONE, Features::LONE_GROUP, Features::PARENTHESES];
        let currency = random.pick(&[None, Some("$"), Some("€")]).map(String::from);
        let format = Box::new(NumberFormat { decimal, currency, rejected: random.pick(&rejected) });
        spec.conversion.number = random.pick(&[None, Some(format)]);
        let rule = SpellingRule { scale_min: random.below(3), is_enforced: random.below(2) == 0 };
        spec.conversion.spelling = random.pick(&[None, Some(rule)]);
        spec.conversion.leading_zeros = random.pick(&[LeadingZeros::Accept, LeadingZeros::Reject]);
        spec
    }

    #[test]
    fn strides_give_the_values_and_issues_of_single_fields() {
        let dialect = Dialect { delimiter: Some(b';'), ..Dialect::default() };
        let (tokenizer, forms) = (Tokenizer::new(&dialect), Vec::from_iter(FORMS.split('|')));
        for seed in 0..500 {
            let mut random = Random::new(seed);
            let spec = random_spec(&mut random);
            let (mut plain, mut fast) =
                (ColumnBuilder::new(spec.clone()), ColumnBuilder::new(spec));
            let (mut text, mut invalid) = (String::new(), Vec::new());
            for row in 0..4 * STRIDE {
                let form = random.pick(&forms);
                let fill =
                    |it: char| if it == '#' { char::from(random.pick(b"00129")) } else { it };
                let field: String = form.chars().map(fill).collect();
                let quote = if field.contains('"') { "\"" } else { random.pick(&["", "\""]) };
                text += &format!("{quote}{field}{quote}\n");
                if plain.push(field.replace("\"\"", "\"").as_bytes(), !quote.is_empty()).is_err() {
                    plain.push_null();
                    invalid.push(row);
                }
            }
            let mut structure = Structure::default();
            Scanner::new(&dialect).expect("plain").scan(text.as_bytes(), true, &mut structure);
            let fields = ColumnFields {
                text: text.as_bytes(),
                structure: &structure,
                first: 0,
                records: 0..4 * STRIDE,
                kept: None,
                width: 1,
                tokenizer: &tokenizer,
                is_last: true,
            };
            let issues = fast.push_fields(&fields);
            assert_eq!(Vec::from_iter(issues.iter().map(|it| it.2)), invalid, "seed {seed}");
            assert_eq!(fast.finish().ok(), plain.finish().ok(), "seed {seed}");
            assert_eq!(fast.respelled_seen, plain.respelled_seen, "seed {seed}");
            assert_eq!(fast.null_words_seen, plain.null_words_seen, "seed {seed}");
        }
    }
}
