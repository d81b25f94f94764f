//! Dates and timestamps with a month name, which have only one reading.
//!
//! ```text
//! 15 Jan 2024     January 5th, 2024 at 3:04 PM     Mon, 15 Jan 2024 10:30:00 +0100  (RFC 2822)
//! 15-Jan-24       15. März 2024                    10/Oct/2024:13:55:36 -0700       (Apache)
//! 15JAN2024       2024年1月15日                     Mon Jan 15 10:30:00 UTC 2024     (`date`)
//! ```

use std::borrow::Cow;
use std::sync::LazyLock;

use super::datetime::{Moment, days_of, full_year, number_prefix, parse_offset, time_prefix};

const LEN_MAX_BYTES: usize = 100;

/// The months in English, German, French, Spanish, Italian, Portuguese and Dutch.
const MONTHS: [&[&str]; 12] = [
    &["january", "januar", "jänner", "janvier", "enero", "gennaio", "janeiro", "januari"],
    &["february", "februar", "février", "febrero", "febbraio", "fevereiro", "februari"],
    &["march", "märz", "mrz", "mars", "marzo", "março", "maart", "mrt"],
    &["april", "avril", "abril", "aprile"],
    &["may", "mai", "mayo", "maggio", "maio", "mei"],
    &["june", "juni", "juin", "junio", "giugno", "junho"],
    &["july", "juli", "juillet", "julio", "luglio", "julho"],
    &["august", "août", "agosto", "augustus"],
    &["september", "septembre", "septiembre", "settembre", "setembro"],
    &["october", "oktober", "octobre", "octubre", "ottobre", "outubro"],
    &["november", "novembre", "noviembre", "novembro"],
    &["december", "dezember", "décembre", "diciembre", "dicembre", "dezembro"],
];

/// The days of the week in English, German, French and Spanish, from that of 1970-01-01.
const WEEKDAYS: [&[&str]; 7] = [
    &["thursday", "donnerstag", "jeudi", "jueves"],
    &["friday", "freitag", "vendredi", "viernes"],
    &["saturday", "samstag", "samedi", "sábado"],
    &["sunday", "sonntag", "dimanche", "domingo"],
    &["monday", "montag", "lundi", "lunes"],
    &["tuesday", "dienstag", "mardi", "martes"],
    &["wednesday", "mittwoch", "mercredi", "miércoles"],
];

/// For each pair of lower-case ASCII letters, the set of letters that follow it at the start of a
/// month or weekday name.
static NAME_STARTS: LazyLock<[[u32; 26]; 26]> = LazyLock::new(|| {
    let mut starts = [[0; 26]; 26];
    let names = MONTHS.iter().chain(&WEEKDAYS).copied().flatten();
    for start in names.filter_map(|name| name.as_bytes().first_chunk::<3>()) {
        if start.is_ascii() {
            let [first, second, third] = start.map(|letter| usize::from(letter - b'a'));
            starts[first][second] |= 1 << third;
        }
    }
    starts
});

/// Whether three lower-case ASCII letters start the name of a month or a weekday.
#[inline]
pub(super) fn may_start_date([first, second, third]: [u8; 3]) -> bool {
    NAME_STARTS[usize::from(first - b'a')][usize::from(second - b'a')] >> (third - b'a') & 1 == 1
}

/// A parsed date with its optional time of day.
#[derive(Debug, Clone, Copy)]
pub struct NamedDate {
    /// Days since 1970-01-01, before any conversion to UTC.
    pub(crate) days: i32,
    pub has_short_year: bool,
    time: Option<Time>,
}

#[derive(Debug, Clone, Copy)]
struct Time {
    nanos: i64,
    fraction_digits: u32,
    offset_seconds: Option<i32>,
}

impl NamedDate {
    /// Parses a whole value. A weekday that contradicts the date makes it invalid.
    pub fn parse(text: &[u8]) -> Option<Self> {
        if text.len() > LEN_MAX_BYTES || !text.iter().any(u8::is_ascii_digit) {
            return None;
        }
        let text = std::str::from_utf8(text).ok()?;
        // Web servers log timestamps in brackets.
        let text = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
        let text: Cow<'_, str> = match text.is_ascii() {
            true => text.into(),
            false => text.replace(['\u{a0}', '\u{202f}'], " ").into(),
        };
        Cursor(&text).date().or_else(|| {
            let mut cursor = Cursor(&text);
            let weekday = cursor.name(&WEEKDAYS)?;
            cursor.separator();
            cursor.date().filter(|date| date.days.rem_euclid(7) as usize == weekday)
        })
    }

    pub fn has_time(&self) -> bool {
        self.time.is_some()
    }

    pub fn moment(&self) -> Moment {
        match self.time {
            Some(time) => {
                Moment::new(self.days, time.nanos, time.fraction_digits, time.offset_seconds)
            }
            None => Moment::new(self.days, 0, 0, None),
        }
    }
}

/// The text that is still to be parsed.
#[derive(Clone, Copy)]
struct Cursor<'a>(&'a str);

impl<'a> Cursor<'a> {
    /// Parses all that is left.
    fn date(mut self) -> Option<NamedDate> {
        let mut time = None;
        let (year, month, day) = match self.number() {
            Some(year @ (_, 4)) => {
                let (month, day) = self.month_and_day_after_year()?;
                (year, month, day)
            }
            Some((day, ..=2)) => {
                self.ordinal_suffix();
                let is_separated = self.separator();
                let month = self.month()?;
                self.separator();
                // `1DEC24` may be a product code.
                (self.number().filter(|year| is_separated || year.1 == 4)?, month, day)
            }
            Some(_) => return None,
            None => {
                let month = self.month()?;
                let is_compact = self.0.starts_with(['-', '/']);
                self.separator();
                let (day, ..=2) = self.number()? else { return None };
                self.ordinal_suffix();
                self.separator();
                time = self.time_before_year();
                // `Jan-15-24` has a year, but `Jan 15-24` is a range of days.
                (self.number().filter(|year| is_compact || year.1 == 4)?, month, day)
            }
        };
        if time.is_none() && !self.0.is_empty() {
            // In `15 Jan 10:30:00`, 10 is the hour.
            let has_colon = year.1 == 4 && self.skip_any(&[":"]);
            (has_colon || self.skip_any(&[" at ", ", ", " - ", " ", "T"])).then_some(())?;
            time = Some(self.time()?);
        }
        let days = days_of(full_year(year)?, month, day)?;
        self.0.is_empty().then_some(NamedDate { days, has_short_year: year.1 == 2, time })
    }

    fn month_and_day_after_year(&mut self) -> Option<(u32, u32)> {
        if self.skip_any(&["年", "년 ", "년"]) {
            let month = self.number()?.0;
            self.skip_any(&["月", "월 ", "월"]).then_some(())?;
            let day = self.number()?.0;
            return self.skip_any(&["日", "일"]).then_some((month, day));
        }
        self.separator();
        let month = self.month()?;
        self.separator();
        Some((month, self.number().filter(|day| day.1 <= 2)?.0))
    }

    /// The time and zone in `Jan 15 10:30:00 UTC 2024`.
    fn time_before_year(&mut self) -> Option<Time> {
        let (time, year) = self.0.rsplit_once(' ').filter(|(_, year)| year.len() == 4)?;
        let time = Cursor(time).time()?;
        self.0 = year;
        Some(time)
    }

    /// Parses all that is left as a time of day with an optional zone.
    fn time(&mut self) -> Option<Time> {
        let (nanos, fraction_digits, rest) = time_prefix(self.0.as_bytes())?;
        let zone = std::str::from_utf8(rest).ok()?;
        let offset_seconds = if zone.is_empty() { None } else { Some(parse_zone(zone)?) };
        self.0 = "";
        Some(Time { nanos, fraction_digits, offset_seconds })
    }

    /// A number of up to four digits, and its length.
    fn number(&mut self) -> Option<(u32, usize)> {
        let (number, _) = number_prefix(self.0.as_bytes(), 4)?;
        self.0 = &self.0[number.1..];
        Some(number)
    }

    fn month(&mut self) -> Option<u32> {
        self.name(&MONTHS).map(|idx| idx as u32 + 1)
    }

    /// The index of the one entry that the next word names, in full or abbreviated.
    fn name(&mut self, entries: &[&[&str]]) -> Option<usize> {
        let word = self.word();
        // Most strings are not dates, so the first letters are tested before anything is allocated.
        let start = word.as_bytes().first_chunk::<3>()?.map(|byte| byte.to_ascii_lowercase());
        if start.is_ascii() && !may_start_date(start) {
            return None;
        }
        let word = word.to_lowercase();
        let is_abbreviation = (3..=5).contains(&word.chars().count());
        let matches = |name: &&str| *name == word || is_abbreviation && name.starts_with(&word);
        let mut found = (0..entries.len()).filter(|idx| entries[*idx].iter().any(matches));
        found.next().filter(|_| found.next().is_none())
    }

    fn word(&mut self) -> &'a str {
        let len = self.0.find(|c: char| !c.is_alphabetic()).unwrap_or(self.0.len());
        let (word, rest) = self.0.split_at(len);
        self.0 = rest;
        word
    }

    fn ordinal_suffix(&mut self) {
        let mut ahead = *self;
        let word = ahead.word();
        if ["st", "nd", "rd", "th", "er"].iter().any(|suffix| word.eq_ignore_ascii_case(suffix)) {
            *self = ahead;
        }
    }

    /// Skips what separates the parts of a date, and returns whether there was anything.
    fn separator(&mut self) -> bool {
        if self.skip_any(&[" of ", " de ", "-", "/", ".-"]) {
            return true;
        }
        let len = self.0.len();
        self.0 = self.0.trim_start_matches([' ', ',', '.']);
        self.0.len() < len
    }

    fn skip_any(&mut self, prefixes: &[&str]) -> bool {
        let text = self.0;
        let rest = prefixes.iter().find_map(|prefix| text.strip_prefix(prefix));
        self.0 = rest.unwrap_or(text);
        rest.is_some()
    }
}

/// Seconds east of UTC for `+0100`, `GMT`, `PST` or JavaScript's `GMT+0100 (CET)`.
fn parse_zone(text: &str) -> Option<i32> {
    let commented = text.strip_suffix(')').and_then(|text| text.split_once(" ("));
    let zone = commented.map_or(text, |(zone, _)| zone).trim_start();
    let offset = zone.strip_prefix("GMT").or_else(|| zone.strip_prefix("UTC")).unwrap_or(zone);
    zone_abbreviation(zone).or_else(|| parse_offset(offset.as_bytes()))
}

/// The zones of RFC 2822 and of Central Europe, except `CST`, which is also China Standard Time.
fn zone_abbreviation(name: &str) -> Option<i32> {
    let hours = match name {
        "GMT" | "UT" | "UTC" => 0,
        "CET" => 1,
        "CEST" => 2,
        "EDT" => -4,
        "EST" | "CDT" => -5,
        "MDT" => -6,
        "MST" | "PDT" => -7,
        "PST" => -8,
        _ => return None,
    };
    Some(hours * 3600)
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::TimeUnit;

    use super::*;

    fn check(strings: &[&str], expected: Option<&str>) {
        for text in strings {
            let found = NamedDate::parse(text.as_bytes()).and_then(|date| {
                let moment = date.moment();
                let time = chrono::DateTime::from_timestamp(moment.in_unit(TimeUnit::Second)?, 0)?;
                Some(format!("{}{}", time.naive_utc(), if moment.zoned { "Z" } else { "" }))
            });
            assert_eq!(found.as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn dates() {
        let strings = [
            "15 Jan 2024",
            "Jan 15, 2024",
            "15-Jan-24",
            "15-JAN-2024",
            "January 15th 2024",
            "Monday, January 15, 2024",
            "15th of January, 2024",
            "Jan. 15, 2024",
            "15JAN2024",
            "2024-Jan-15",
            "15. Januar 2024",
            "15 de enero de 2024",
            "15-janv.-24",
            "2024年1月15日",
        ];
        check(&strings, Some("2024-01-15 00:00:00"));
    }

    #[test]
    fn timestamps() {
        let local = ["Jan 5, 2024 at 3:04 PM", "Fri Jan  5 15:04:00 2024", "05JAN2024:15:04:00"];
        check(&local, Some("2024-01-05 15:04:00"));
        let zoned = [
            "Fri, 05 Jan 2024 15:04:00 GMT",
            "[05/Jan/2024:08:04:00 -0700]",
            "5 Jan 2024 10:04 EST",
            "Fri Jan 05 15:04:00 +0000 2024",
            "Fri Jan 05 2024 16:04:00 GMT+0100 (CET)",
        ];
        check(&zoned, Some("2024-01-05 15:04:00Z"));
    }

    #[test]
    fn lookalikes() {
        let strings = [
            "Jan 2024",
            "Jan-24",
            "15 Jan",
            "30 Feb 2024",
            "Tue, 15 Jan 2024",
            "15-Jan-55",
            "1DEC24",
            "15 Jui 2024",
            "15 Jan 2024 x",
            "5 Jan 2024 10:04 CST",
            "Jan 5 15:04:00",
            "5 Jan 15:04:00",
            "Jan 15-24",
            "15 Jan 202",
        ];
        check(&strings, None);
    }
}
