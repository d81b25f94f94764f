//! The currency signs and codes that type inference recognizes beside a number.
//!
//! Signs that are also common units or words (`R`, `K`, `Ft`, `ALL`, `TOP`) are not listed. The
//! `units` option reads those.

/// Signs and abbreviations other than single currency symbols.
const SIGNS: [&str; 31] = [
    "US$", "A$", "AU$", "C$", "CA$", "HK$", "MX$", "NT$", "NZ$", "R$", "S$", "CN¥", "JP¥", "kr",
    "kr.", "Kr", "Kr.", "zł", "Kč", "Fr.", "Rs", "Rs.", "Rp", "Rp.", "lei", "руб", "руб.", "грн",
    "円", "元", "원",
];

/// Widely used ISO 4217 codes.
const CODES: [&str; 48] = [
    "AED", "ARS", "AUD", "BDT", "BGN", "BRL", "CAD", "CHF", "CLP", "CNY", "COP", "CZK", "DKK",
    "EGP", "EUR", "GBP", "HKD", "HUF", "IDR", "ILS", "INR", "ISK", "JPY", "KES", "KRW", "MXN",
    "MYR", "NGN", "NOK", "NZD", "PEN", "PHP", "PKR", "PLN", "QAR", "RMB", "RON", "RUB", "SAR",
    "SEK", "SGD", "THB", "TRY", "TWD", "UAH", "USD", "VND", "ZAR",
];

pub(super) fn is_currency(unit: &str) -> bool {
    let mut chars = unit.chars();
    match (chars.next(), chars.next()) {
        // The range is the Unicode block of currency symbols, with `€` and `₹`.
        (Some('$' | '£' | '¥' | '฿' | '＄' | '￡' | '￥' | '\u{20a0}'..='\u{20c0}'), None) => {
            true
        }
        _ if unit.bytes().all(|byte| byte.is_ascii_uppercase()) => CODES.contains(&unit),
        _ => SIGNS.contains(&unit),
    }
}

/// Whether three ASCII letters may be the start of a currency.
#[inline]
pub(super) fn may_start_currency(start: [u8; 3]) -> bool {
    let starts = |name: &&str| name.as_bytes().first_chunk() == Some(&start);
    match start.iter().all(u8::is_ascii_uppercase) {
        true => CODES.iter().any(starts),
        false => SIGNS.iter().any(starts),
    }
}

/// Whether a comma in an amount after this sign is a thousands separator, as in `$1,200`.
pub(super) fn uses_decimal_point(unit: &str) -> bool {
    matches!(unit, "$" | "US$" | "£" | "¥" | "￥" | "₹" | "₩" | "Rs" | "Rs.")
}
