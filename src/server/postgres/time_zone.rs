//! The values of the setting `TimeZone`.
//!
//! A number or an interval counts hours east of Greenwich. Any other offset, such as `+05:30` or
//! `GMT+3`, is in the POSIX form and counts west.

use chrono_tz::TZ_VARIANTS;

/// The value that SHOW gives, which means the same if it is set again.
pub(super) fn normalize(text: &str) -> Option<String> {
    if let Some(zone) = TZ_VARIANTS.iter().find(|zone| zone.name().eq_ignore_ascii_case(text)) {
        return Some(zone.name().to_string());
    }
    let upper = text.to_ascii_uppercase();
    let east = match (upper.strip_prefix("INTERVAL "), text.parse::<f64>()) {
        (Some(interval), _) => parse_minutes(interval.trim_matches('\''))?,
        (_, Ok(hours)) if hours.abs() < 24.0 && (hours * 60.0).fract() == 0.0 => {
            (hours * 60.0) as i32
        }
        _ => return posix_minutes(&upper).and(Some(upper)),
    };
    Some(format!("<{}>{}", format_offset(east), format_offset(-east)).replace(":00", ""))
}

/// The engine's name for a normalized value.
pub(super) fn engine_name(value: &str) -> String {
    let west = posix_minutes(value).filter(|_| value.parse::<chrono_tz::Tz>().is_err());
    west.map_or_else(|| value.to_string(), |west| format_offset(-west))
}

fn posix_minutes(text: &str) -> Option<i32> {
    parse_minutes(match text.strip_prefix('<') {
        Some(named) => named.split_once('>')?.1,
        None => text.trim_start_matches(char::is_alphabetic),
    })
}

fn parse_minutes(offset: &str) -> Option<i32> {
    let digits = offset.strip_prefix(['+', '-']).unwrap_or(offset);
    let (hours, minutes) = digits.split_once(':').unwrap_or((digits, "0"));
    let below = |text: &str, end: u8| text.parse().ok().filter(|it: &u8| *it < end).map(i32::from);
    let total = below(hours, 24)? * 60 + below(minutes, 60)?;
    Some(if offset.starts_with('-') { -total } else { total })
}

fn format_offset(minutes: i32) -> String {
    let sign = if minutes < 0 { '-' } else { '+' };
    format!("{sign}{:02}:{:02}", minutes.abs() / 60, minutes.abs() % 60)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_zones_have_the_meaning_of_postgres() {
        let cases = [
            ("utc", Some("UTC")),
            ("asia/tokyo", Some("Asia/Tokyo")),
            ("GMT-05:30", Some("+05:30")),
            ("UTC+3", Some("-03:00")),
            ("+05:30", Some("-05:30")),
            ("INTERVAL '+05:30'", Some("+05:30")),
            ("5.5", Some("+05:30")),
            ("-7", Some("-07:00")),
            ("+0530", None),
            ("Mars/Olympus", None),
        ];
        for (given, expected) in cases {
            let shown = normalize(given);
            assert_eq!(shown.as_deref().map(engine_name).as_deref(), expected, "{given}");
            assert_eq!(shown.as_deref().and_then(normalize), shown);
        }
    }
}
