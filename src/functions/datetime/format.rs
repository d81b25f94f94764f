//! A `strptime` format, compiled once and applied to many strings.
//!
//! chrono parses what `fast_parse` declines. This file adapts what chrono does differently from C,
//! Python and DuckDB.

use chrono::format::{Fixed, Item, Numeric, Pad, Parsed, StrftimeItems, parse_and_remainder};
use chrono::{TimeDelta, Weekday};
use datafusion::arrow::datatypes::TimeUnit;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::time_zone::local_to_utc;
use swath_common::values::parse::format_has_offset;
use swath_common::zone::{Zone, canonical_name};

use super::fast_parse::SimpleFormat;
use crate::errors::quote_value;

/// chrono reads `%f` as a count of nanoseconds, not as a fraction.
const FRACTION: Item<'static> = Item::Numeric(Numeric::Nanosecond, Pad::Zero);
/// chrono skips the text of `%Z`.
const ZONE_NAME: Item<'static> = Item::Fixed(Fixed::TimezoneName);

pub(super) struct Format {
    pub(super) text: String,
    has_offset: bool,
    pub(super) simple: Option<SimpleFormat>,
    items: Vec<Item<'static>>,
    /// The positions of the items whose field a later item reads again.
    repeated: Vec<usize>,
}

impl Format {
    pub(super) fn new(text: &str) -> Result<Self> {
        // `%.f` is an optional fraction of any length, and `%#z` an offset with optional minutes.
        let translate = |piece: &str| {
            let fractions = piece.replace(".%f", "%.f").replace(".%g", "%.f").replace(".%n", "%.f");
            fractions.replace("%z", "%#z")
        };
        let translated = text.split("%%").map(translate).collect::<Vec<_>>().join("%%");
        let items = StrftimeItems::new(&translated).parse_to_owned().map_err(|_| {
            Error::sql(format!("format {} has an unknown % specifier", quote_value(text)))
                .with_code(ErrorCode::InvalidParameterValue)
                .hint("example: '%d/%m/%Y %H:%M:%S'; for a percent sign, use %%")
        })?;
        // As in C, either specifier for a name accepts the short and the long form.
        let items = items.into_iter().map(|item| match item {
            Item::Fixed(Fixed::ShortMonthName) => Item::Fixed(Fixed::LongMonthName),
            Item::Fixed(Fixed::ShortWeekdayName) => Item::Fixed(Fixed::LongWeekdayName),
            other => other,
        });
        let (text, has_offset) = (text.to_string(), format_has_offset(&translated));
        let items: Vec<_> = items.collect();
        let is_repeated = |at: &usize| {
            let field = field_of(&items[*at]);
            field.is_some() && items[at + 1..].iter().any(|later| field_of(later) == field)
        };
        let repeated = (0..items.len()).filter(is_repeated).collect();
        Ok(Format { text, has_offset, simple: SimpleFormat::new(&items), items, repeated })
    }

    /// Whether it reads an offset or the name of a time zone.
    pub(super) fn is_zoned(&self) -> bool {
        self.has_offset || self.items.contains(&ZONE_NAME)
    }

    /// Microseconds since 1970, or `None` if the string does not match.
    pub(super) fn parse(&self, text: &str) -> Option<i64> {
        let time = self.simple.as_ref().and_then(|simple| simple.parse(text.as_bytes()));
        time.or_else(|| self.parse_with_chrono(text, &[])).or_else(|| {
            // If the values of a field contradict each other, the last one counts, as in C.
            (!self.repeated.is_empty()).then(|| self.parse_with_chrono(text, &self.repeated))?
        })
    }

    /// The items at the positions `ignored` must match, but their values are not used.
    fn parse_with_chrono(&self, text: &str, ignored: &[usize]) -> Option<i64> {
        let parse = |text: &str| self.parse_parts(text, ignored);
        let Fields { mut parts, zone } = parse(text).or_else(|| parse(text.trim_start()))?;
        // chrono accepts a leap second in any minute.
        if parts.second() == Some(60) {
            return None;
        }
        if parts.timestamp().is_none() {
            fill_missing_parts(&mut parts)?;
        }
        let offset = if self.has_offset { parts.offset()? } else { 0 };
        let local = parts.to_naive_datetime_with_offset(offset).ok()?;
        let utc = local.checked_sub_signed(TimeDelta::seconds(offset.into()))?;
        let time = utc.and_utc().timestamp_micros();
        match zone.filter(|_| !self.has_offset && parts.timestamp().is_none()) {
            Some(zone) => local_to_utc(time, TimeUnit::Microsecond, &zone),
            None => Some(time),
        }
    }

    fn parse_parts(&self, mut text: &str, ignored: &[usize]) -> Option<Fields> {
        let (mut fields, mut start) = (Fields::default(), 0);
        for &at in ignored {
            text = fields.read(text, &self.items[start..at])?;
            text = Fields::default().read(text, &self.items[at..=at])?;
            start = at + 1;
        }
        text = fields.read(text, &self.items[start..])?;
        text.trim_end().is_empty().then_some(fields)
    }
}

/// What has been read of a string.
#[derive(Default)]
struct Fields {
    parts: Parsed,
    zone: Option<Zone>,
}

impl Fields {
    /// Reads the start of a string, and returns the rest.
    fn read<'a>(&mut self, mut text: &'a str, mut items: &[Item<'static>]) -> Option<&'a str> {
        while let Some(at) = items.iter().position(|item| [FRACTION, ZONE_NAME].contains(item)) {
            text = parse_and_remainder(&mut self.parts, text, items[..at].iter()).ok()?;
            let len = if items[at] == FRACTION {
                self.read_fraction(text)
            } else {
                self.read_zone(text)
            }?;
            (text, items) = (&text[len..], &items[at + 1..]);
        }
        parse_and_remainder(&mut self.parts, text, items.iter()).ok()
    }

    /// Returns the number of bytes that it has read, and so does [`Self::read_zone`].
    fn read_fraction(&mut self, text: &str) -> Option<usize> {
        let len = text.bytes().take(9).take_while(u8::is_ascii_digit).count();
        let digits: i64 = text[..len].parse().ok()?;
        self.parts.set_nanosecond(digits * 10_i64.pow(9 - len as u32)).ok().map(|()| len)
    }

    fn read_zone(&mut self, text: &str) -> Option<usize> {
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_+-".contains(byte);
        let len = match text.as_bytes() {
            [b'+' | b'-', _, _, b':', b'0'..=b'9', b'0'..=b'9', ..] => "+02:00".len(),
            _ => text.bytes().take_while(is_part).count(),
        };
        self.zone = Some(canonical_name(&text[..len]).parse().ok()?);
        Some(len)
    }
}

/// One item that stands for all those that read the same field. `None` for a separator.
fn field_of(item: &Item<'static>) -> Option<Item<'static>> {
    let number = |field: Numeric| Item::Numeric(field, Pad::Zero);
    Some(match item {
        Item::Numeric(Numeric::YearMod100, _) => number(Numeric::Year),
        Item::Numeric(Numeric::Hour12, _) => number(Numeric::Hour),
        Item::Numeric(field, _) => number(field.clone()),
        Item::Fixed(Fixed::LongMonthName) => number(Numeric::Month),
        Item::Fixed(Fixed::Nanosecond) => FRACTION,
        Item::Fixed(Fixed::LowerAmPm) => Item::Fixed(Fixed::UpperAmPm),
        Item::Fixed(_) => item.clone(),
        _ => return None,
    })
}

/// Fields that a format lacks are those of 1900-01-01 00:00, and a week starts on its first day.
fn fill_missing_parts(parts: &mut Parsed) -> Option<()> {
    match [parts.year(), parts.year_mod_100(), parts.isoyear(), parts.isoyear_mod_100()] {
        [None, None, None, None] => parts.set_year(1900).ok()?,
        // Two digits cover 1969 to 2068, as in POSIX.
        [None, Some(69), ..] if parts.year_div_100().is_none() => {
            parts.set_year_div_100(19).ok()?
        }
        _ => {}
    }
    let week = parts.week_from_mon().or(parts.week_from_sun()).or(parts.isoweek());
    let has_day = parts.weekday().is_some() || parts.day().is_some();
    match week {
        _ if parts.ordinal().is_some() => {}
        None => {
            parts.set_month(parts.month().unwrap_or(1).into()).ok()?;
            parts.set_day(parts.day().unwrap_or(1).into()).ok()?;
        }
        Some(_) if has_day => {}
        Some(0) => parts.set_ordinal(1).ok()?,
        Some(_) if parts.week_from_sun().is_some() => parts.set_weekday(Weekday::Sun).ok()?,
        Some(_) => parts.set_weekday(Weekday::Mon).ok()?,
    }
    match (parts.hour_mod_12(), parts.hour_div_12()) {
        (None, _) => parts.set_hour(0).ok()?,
        (Some(_), None) => parts.set_ampm(false).ok()?,
        _ => {}
    }
    parts.set_minute(parts.minute().unwrap_or(0).into()).ok()
}
