//! The placeholders of `format` and `printf`: which arguments they print as strings.

/// Whether the template of a function prints the value at `position`, counted from 0, as a string
/// and not in a numeric format such as `%02d` or `{:.2f}`.
pub(super) fn prints_as_string(function: &str, template: &str, position: usize) -> bool {
    match function {
        "printf" => {
            let template = template.replace("%%", "");
            let placeholder = template.split('%').nth(position + 1).unwrap_or_default();
            placeholder.chars().find(char::is_ascii_alphabetic) == Some('s')
        }
        "format" => {
            let template = template.replace("{{", "");
            let placeholders = template.split('{').skip(1).filter_map(|rest| rest.split_once('}'));
            placeholders.enumerate().any(|(idx, (placeholder, _))| {
                let (argument, format) = placeholder.split_once(':').unwrap_or((placeholder, ""));
                argument.parse().unwrap_or(idx) == position
                    && (format.is_empty() || format.ends_with('s'))
            })
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numeric_formats_are_not_string_uses() {
        let check = |function, template, expected: [bool; 2]| {
            assert_eq!([0, 1].map(|idx| prints_as_string(function, template, idx)), expected);
        };
        check("printf", "%d%% %-5s", [false, true]);
        check("format", "{{}} {}-{:02d}", [true, false]);
        check("format", "{1} {0:.2f}", [false, true]);
        check("upper", "%s {}", [false, false]);
    }
}
