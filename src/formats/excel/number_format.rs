//! Number formats: what the display format of a numeric cell says about its meaning.

/// The number formats that affect how a cell is read. calamine already distinguishes dates from
/// numbers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum NumberFormat {
    #[default]
    Other,
    Percent,
    /// Integers are padded with zeros to this many digits, as postal codes are.
    Padded(u8),
    /// A time without a date.
    Time,
    /// A time whose hours may exceed 23.
    Duration,
}

impl NumberFormat {
    /// The format that has this number in every workbook, unless the workbook redefines it.
    pub(super) fn built_in(id: u16) -> Self {
        match id {
            9 | 10 => NumberFormat::Percent,
            18..=21 | 45 | 47 => NumberFormat::Time,
            _ => NumberFormat::Other,
        }
    }

    /// Classifies a format code such as `0.0%` by its section for positive numbers.
    pub(super) fn parse(code: &str) -> Self {
        let symbols = symbols(code);
        let has = |any: &str| symbols.contains(|symbol: char| any.contains(symbol));
        if has("%") {
            NumberFormat::Percent
        } else if has("hs") && !has("dy") {
            NumberFormat::Time
        } else if symbols.chars().all(|symbol| "0- ()".contains(symbol)) {
            NumberFormat::padded(symbols.matches('0').count())
        } else {
            NumberFormat::Other
        }
    }

    /// The format of integers that are shown with at least this many digits.
    pub(super) fn padded(digit_count: usize) -> Self {
        match u8::try_from(digit_count) {
            Ok(count @ 2..) => NumberFormat::Padded(count),
            _ => NumberFormat::Other,
        }
    }
}

/// The first section of a format code in lower case, without literals, colors and locales.
fn symbols(code: &str) -> String {
    let (mut symbols, mut rest) = (String::new(), code.chars());
    while let Some(symbol) = rest.next() {
        match symbol {
            ';' => break,
            '"' => _ = rest.find(|next| *next == '"'),
            '[' => _ = rest.find(|next| *next == ']'),
            '\\' | '_' | '*' => _ = rest.next(),
            _ => symbols.push(symbol.to_ascii_lowercase()),
        }
    }
    symbols
}

#[cfg(test)]
mod tests {
    use super::NumberFormat::{Other, Padded, Percent, Time};
    use super::*;

    #[test]
    fn format_codes_are_classified() {
        let cases = [
            ("0.0%;[Red]-0.0%", Percent),
            ("0.0\"%\"", Other),
            ("0\\%", Other),
            ("00000", Padded(5)),
            ("[Blue]00000\\-0000_)", Padded(9)),
            ("0", Other),
            ("0.00", Other),
            ("#,##0", Other),
            ("00E+00", Other),
            ("General", Other),
            ("[$-409]h:mm AM/PM", Time),
            ("yyyy-mm-dd hh:mm", Other),
            ("0 \"hours\"", Other),
        ];
        for (code, expected) in cases {
            assert_eq!(NumberFormat::parse(code), expected, "{code}");
        }
    }
}
