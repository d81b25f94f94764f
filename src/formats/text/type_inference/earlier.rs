//! Carries the notation of a column from earlier loads to a later one.
//!
//! A load infers from its own files only, where `1.500` or `02/03/2024` may have two readings. What
//! earlier files showed is added to the evidence, as in one query over all of them. A file that
//! proves its own notation is always read in that.

use datafusion::arrow::datatypes::DataType;
use swath_common::values::parse::DateOrder;
use swath_storage::load_record::hash;

use super::{Ambiguity, Evidence, NumberHints};
use crate::csv::decode::ColumnSpec;

/// What the files of some loads showed about a column. The bits are a stored format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SeenNotation {
    pub flags: u32,
    /// The hash of the currency of its numbers, or 0.
    pub currency: u32,
}

/// The flags come in pairs, for the decimal point and the decimal comma. Some value had no other
/// reading.
const PROVEN: u32 = 1;
/// Values with two readings were read with this separator.
const ASSUMED: u32 = 1 << 2;
/// Another column of the file had no other reading.
const HINTED: u32 = 1 << 4;
const COMMA_DELIMITED: u32 = 1 << 6;
const SEMICOLON_DELIMITED: u32 = 1 << 7;
/// Some value had thousands separators that cannot be decimal separators.
const GROUPS: u32 = 1 << 8;
/// A load inferred that the column is numeric.
const INFERRED: u32 = 1 << 9;
/// The column of the table was created as VARCHAR for lack of values.
const UNTYPED: u32 = 1 << 10;
/// Dates that fit two orders were read in that of earlier files.
const ASSUMED_ORDER: u32 = 1 << 11;
/// The first of the bits for the separators of dates.
const DATE_SEPARATORS_SHIFT: u32 = 12;
/// The first of the bits for [`DateOrder::ALL`].
const DATE_ORDERS_SHIFT: u32 = 16;

fn flag_for(pair: u32, decimal: u8) -> u32 {
    pair << u32::from(decimal == b',')
}

fn flag_for_order(order: DateOrder) -> u32 {
    1 << (DATE_ORDERS_SHIFT + order as u32)
}

fn other_decimal(decimal: u8) -> u8 {
    if decimal == b',' { b'.' } else { b',' }
}

/// Why new values cannot be read together with the loaded ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NotationConflict {
    /// The values need this decimal separator, and loaded ones may have been misread with the other.
    OtherDecimal(u8),
    /// The values have two readings, and earlier files do not decide between them.
    TwoReadings,
    OtherCurrency(String),
    /// The dates need this order, and loaded ones may have been misread in another.
    OtherOrder(DateOrder),
}

impl SeenNotation {
    pub const INFERRED_NUMBERS: SeenNotation = SeenNotation { flags: INFERRED, currency: 0 };
    pub const NO_VALUES: SeenNotation = SeenNotation { flags: UNTYPED, currency: 0 };

    pub fn merge(&mut self, other: SeenNotation) {
        self.flags |= other.flags;
        self.currency = self.currency.max(other.currency);
    }

    pub fn is_inferred(self) -> bool {
        self.has(INFERRED)
    }

    /// Whether some value, of this column or of another, could only have a decimal point. Files with
    /// commas say nothing about new ones with semicolons.
    pub fn shows_decimal_point(self, new: &Evidence) -> bool {
        self.has(flag_for(PROVEN, b'.') | flag_for(HINTED, b'.'))
            && (self.has(SEMICOLON_DELIMITED) || !new.numbers.hints.semicolon_delimited)
    }

    fn has(self, flags: u32) -> bool {
        self.flags & flags != 0
    }

    fn hints(self) -> NumberHints {
        NumberHints {
            decimal_point: self.has(flag_for(HINTED, b'.')),
            decimal_comma: self.has(flag_for(HINTED, b',')),
            comma_delimited: self.has(COMMA_DELIMITED),
            semicolon_delimited: self.has(SEMICOLON_DELIMITED),
            ..NumberHints::default()
        }
    }

    /// Whether an earlier file had the same delimiter, and so may have had the same writer.
    fn has_delimiter_of(self, new: NumberHints) -> bool {
        self.has(SEMICOLON_DELIMITED) && new.semicolon_delimited
            || self.has(COMMA_DELIMITED) && new.comma_delimited
            || !new.semicolon_delimited && !new.comma_delimited
    }

    /// Fails if loaded values were only assumed to have the other decimal separator, and may have
    /// been written like the new ones.
    fn check_decimal(self, decimal: u8, new: NumberHints) -> Result<(), NotationConflict> {
        let other = other_decimal(decimal);
        let is_other_writer = self.has(flag_for(PROVEN, other)) && !self.has_delimiter_of(new);
        if self.has(flag_for(ASSUMED, other)) && !is_other_writer {
            return Err(NotationConflict::OtherDecimal(decimal));
        }
        Ok(())
    }
}

impl Evidence {
    /// What a later load must know about values that are read with `spec`.
    pub fn seen_notation(&self, spec: &ColumnSpec) -> SeenNotation {
        if spec.data_type.is_temporal() && spec.order.first().is_some() {
            let separators = u32::from(self.dates.separators) << DATE_SEPARATORS_SHIFT;
            let assumed = if self.has_ambiguous_dates() { ASSUMED_ORDER } else { 0 };
            let flags = separators | assumed | flag_for_order(spec.order);
            return SeenNotation { flags, currency: 0 };
        }
        if !spec.data_type.is_numeric() {
            return SeenNotation::default();
        }
        let (numbers, hints, decimal) = (&self.numbers, self.numbers.hints, spec.notation.decimal);
        let facts = [
            (flag_for(PROVEN, decimal), numbers.proven_decimal() == Some(decimal)),
            (flag_for(ASSUMED, decimal), numbers.needs_hints()),
            (flag_for(HINTED, b'.'), hints.decimal_point),
            (flag_for(HINTED, b','), hints.decimal_comma),
            (COMMA_DELIMITED, hints.comma_delimited),
            (SEMICOLON_DELIMITED, hints.semicolon_delimited),
            (GROUPS, numbers.has_clear_groups(decimal)),
            (INFERRED, spec.guessed),
        ];
        let flags = facts.iter().filter(|(_, holds)| *holds).map(|(flag, _)| flag).sum();
        SeenNotation { flags, currency: numbers.currency().map_or(0, |unit| hash(unit) as u32) }
    }

    /// The type of the values that are of the same kind as those of earlier loads, and whether all
    /// are. Those loads may settle a notation that the values alone leave open.
    pub fn find_type_like(&self, earlier: &DataType) -> Option<(DataType, bool)> {
        if earlier.is_numeric() {
            let mut reading = self.numbers.reading().filter(|it| it.tally.count > 0)?;
            reading.tally.merge_type(earlier);
            let are_all = reading.tally.count == self.value_count
                && !self.may_merge_values()
                && matches!(
                    reading.ambiguity,
                    None | Some(Ambiguity::Separator | Ambiguity::Lookalike)
                );
            return Some((reading.tally.data_type(), are_all)).filter(|it| it.0.is_numeric());
        }
        if matches!(earlier, DataType::Date32 | DataType::Timestamp(..)) {
            let reading = self.dates.reading().filter(|it| it.count > 0)?;
            return Some((reading.data_type, reading.count == self.value_count));
        }
        (self.decide().data_type == *earlier).then(|| (earlier.clone(), true))
    }

    /// Adapts a column to what earlier loads have seen of it.
    pub fn follow_earlier(
        &self,
        earlier: SeenNotation,
        spec: &mut ColumnSpec,
    ) -> Result<(), NotationConflict> {
        if earlier == SeenNotation::default() || self.is_empty() {
            return Ok(());
        }
        match spec.data_type {
            DataType::Date32 | DataType::Timestamp(..) if spec.order == DateOrder::Iso => {
                spec.order = self.earlier_date_order(earlier).unwrap_or(spec.order);
                Ok(())
            }
            DataType::Date32 | DataType::Timestamp(..) => self.check_order(earlier, spec.order),
            _ if spec.data_type.is_numeric() => self.follow_earlier_numbers(earlier, spec),
            _ => Ok(()),
        }
    }

    /// Fails if the dates prove an order, and loaded ones like them were only assumed to have the
    /// other.
    fn check_order(&self, earlier: SeenNotation, order: DateOrder) -> Result<(), NotationConflict> {
        let is_opposite =
            |other: &DateOrder| other.first().zip(order.first()).is_some_and(|(a, b)| a != b);
        let opposite = DateOrder::ALL.into_iter().filter(is_opposite).map(flag_for_order).sum();
        let separators = u32::from(self.dates.separators) << DATE_SEPARATORS_SHIFT;
        if earlier.has(ASSUMED_ORDER) && earlier.has(opposite) && earlier.has(separators) {
            return Err(NotationConflict::OtherOrder(order));
        }
        Ok(())
    }

    fn earlier_date_order(&self, earlier: SeenNotation) -> Option<DateOrder> {
        let reading = self.dates.reading().filter(|reading| reading.order.is_none())?;
        let separators = (earlier.flags >> DATE_SEPARATORS_SHIFT) as u8 & 0b111;
        let mut orders = DateOrder::ALL.into_iter().filter(|order| {
            earlier.has(flag_for_order(*order))
                && self.dates.count_in(*order) + self.dates.typed_count == reading.count
        });
        let is_alike = (separators | self.dates.separators).count_ones() == 1;
        orders.next().filter(|_| orders.next().is_none() && is_alike)
    }

    fn follow_earlier_numbers(
        &self,
        earlier: SeenNotation,
        spec: &mut ColumnSpec,
    ) -> Result<(), NotationConflict> {
        let own = &self.numbers;
        if let Some(unit) = own.currency()
            && ![0, hash(unit) as u32].contains(&earlier.currency)
        {
            return Err(NotationConflict::OtherCurrency(unit.to_string()));
        }
        if spec.notation.thousands.is_some() || own.is_given_decimal_comma() {
            return Ok(());
        }
        let is_proven = |decimal| earlier.has(flag_for(PROVEN, decimal));
        if let Some(decimal) = own.proven_decimal() {
            earlier.check_decimal(decimal, own.hints)?;
            if is_proven(other_decimal(decimal)) {
                return Ok(());
            }
        }
        let mut all = own.clone();
        all.hints.merge(earlier.hints());
        for decimal in *b".," {
            if is_proven(decimal) {
                all.add_proof(decimal, earlier.has(GROUPS));
            } else if earlier.has(flag_for(ASSUMED, decimal)) {
                all.add_two_readings();
            }
        }
        let is_contradicted = |decimal: &u8| match decimal {
            b'.' => own.hints.decimal_comma && !own.hints.decimal_point,
            _ => own.hints.decimal_point && !own.hints.decimal_comma,
        };
        let chosen = all.choose_decimal();
        chosen.map_or(Ok(()), |decimal| earlier.check_decimal(decimal, own.hints))?;
        let Some(decimal) = chosen.filter(|decimal| !is_contradicted(decimal)) else {
            let was_decided = own.choose_decimal().is_some() || is_proven(b'.') || is_proven(b',');
            return match own.needs_hints() && was_decided {
                true => Err(NotationConflict::TwoReadings),
                false => Ok(()),
            };
        };
        spec.notation.decimal = decimal;
        spec.conversion.number = own.format_with(decimal, earlier.has(GROUPS)).map(Box::new);
        Ok(())
    }

    /// Whether the values are dates that fit with the day first and with the month first.
    pub fn has_ambiguous_dates(&self) -> bool {
        self.dates.reading().is_some_and(|reading| reading.order.is_none())
    }
}
