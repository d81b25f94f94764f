//! Values that mean NULL in a column that is not VARCHAR.

use crate::units::is_usual_null_word;

/// What database dumps write for NULL. Unquoted, it is NULL in VARCHAR columns too.
pub const DUMP_NULL: &str = "\\N";

/// Error cells that do not have the usual form `#NAME!` or `#NAME?`: mostly translations of `#N/A`.
const OTHER_ERROR_CELLS: [&str; 10] =
    ["#NV", "#N/V", "#N/D", "#N/B", "#I/T", "#Н/Д", "#YOK", "#BRAK", "#GETTING_DATA", "#N/A N/A"];

/// Whether a value is a word such as `NA` or a spreadsheet error cell, with any padding, or only
/// padding.
pub fn is_null_word(text: &str) -> bool {
    let is_padded = matches!(text.as_bytes(), [b' ', ..] | [.., b' ']);
    let text = if is_padded { text.trim_matches(' ') } else { text };
    text.is_empty() || is_usual_null_word(text) || is_error_cell(text)
}

/// Whether a field starts with a letter, and is clearly neither a NULL word nor an error cell.
#[inline(always)]
pub fn is_ordinary_word(field: &[u8]) -> bool {
    match field {
        [b'N' | b'n', b'A' | b'U' | b'u' | b'/', ..] | [b'E', b'r', ..] | [b'\\', ..] => false,
        _ => field.first().is_some_and(|first| *first >= b'A'),
    }
}

/// Recognizes `#DIV/0!` and `#NAME?` in any language, and `Err:502` of LibreOffice.
#[inline]
fn is_error_cell(text: &str) -> bool {
    if !matches!(text.as_bytes(), [b'E' | b'#', ..]) {
        return false;
    }
    if let Some(code) = text.strip_prefix("Err:") {
        return code.len() == 3 && code.bytes().all(|byte| byte.is_ascii_digit());
    }
    let Some(name) = text.strip_prefix('#') else { return false };
    let Some(name) = name.trim_start_matches(['¡', '¿']).strip_suffix(['!', '?']) else {
        return OTHER_ERROR_CELLS.contains(&text);
    };
    name.starts_with(char::is_uppercase)
        && name.chars().all(|c| c.is_uppercase() || matches!(c, '/' | '0' | '.' | '_' | ' '))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::units::USUAL_NULL_WORDS;

    #[test]
    fn no_null_word_is_ordinary() {
        for text in USUAL_NULL_WORDS.iter().chain(&OTHER_ERROR_CELLS).chain(&["Err:502"]) {
            assert!(is_null_word(text) && !is_ordinary_word(text.as_bytes()), "{text}");
        }
    }

    #[test]
    fn error_cells() {
        for text in ["#DIV/0!", "#NAME?", "#WERT!", "#¡VALOR!", "#ДЕЛ/0!", "#NV", "Err:502", " - "]
        {
            assert!(is_null_word(text), "{text}");
        }
        for text in ["#1", "#FFF", "#wow!", "#!", "#", "Err:5"] {
            assert!(!is_null_word(text), "{text}");
        }
    }
}
