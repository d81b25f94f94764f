//! Wraps notes, hints and errors for a terminal. What the user may paste stays on one line.
//!
//! ```text
//! note: sales.csv: skipped line 5 ('Total,,7.75') as a footer; to keep every row:
//!       skip_footer => 0
//! ```

use swath_common::word_wrap::{Lines, split_outside_quotes};

/// The text that follows a label such as `note:`, with its later lines indented to its start.
/// Without a width, it is unchanged.
pub(super) fn wrap(label: &str, message: &str, width: Option<usize>) -> String {
    let Some(width) = width else { return message.to_string() };
    let prefix = " ".repeat(if label.is_empty() { 0 } else { label.len() + 1 });
    let mut lines = Lines::new(&prefix, prefix.len(), width);
    for (idx, line) in message.lines().enumerate() {
        if idx > 0 {
            lines.break_line();
        }
        // An indented line is laid out already.
        if line.starts_with(' ') {
            lines.push_whole(line);
        } else {
            push_line(&mut lines, line);
        }
    }
    lines.finish().join("\n").split_off(prefix.len())
}

/// A line consists of clauses, each of which may end with a colon and code.
fn push_line(lines: &mut Lines, line: &str) {
    let mut rest = line;
    while let Some((prose, code)) = split_at_code(rest) {
        lines.push_words(prose);
        // Code may have several statements, so it ends only where prose starts again.
        let mut parts = split_outside_quotes(code, "; ").into_iter();
        let first = parts.next().unwrap_or_default();
        let more: usize = parts.take_while(|it| is_code(it)).map(|it| "; ".len() + it.len()).sum();
        let end = (first.len() + more + ";".len()).min(code.len());
        lines.push_whole(&code[..end]);
        rest = code[end..].trim_start();
    }
    if !rest.is_empty() {
        lines.push_words(rest);
    }
}

/// The text up to the first colon that code follows, and the text after it.
fn split_at_code(text: &str) -> Option<(&str, &str)> {
    let mut end = 0;
    for part in split_outside_quotes(text, ": ") {
        end += part.len() + ": ".len();
        if text.get(end..).is_some_and(is_code) {
            return Some((&text[..end - 1], &text[end..]));
        }
    }
    None
}

/// Whether a text starts like SQL, an option, a flag or a command.
fn is_code(text: &str) -> bool {
    let mut words = text.split(' ');
    let first = words.next().unwrap_or_default();
    let is_keyword = first.len() > 1 && first.chars().all(|c| c.is_ascii_uppercase() || c == '_');
    is_keyword
        || first == "swath"
        || first.starts_with(['.', '-', '('])
        || first.contains('(')
        || matches!(words.next(), Some("=>" | "="))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prose_wraps_and_code_stays_whole() {
        let cases = [
            (
                "a.csv: the header has two columns of one name",
                "a.csv: the header has two|columns of one name",
            ),
            ("to keep all rows: skip_footer => 0", "to keep all rows:|skip_footer => 0"),
            ("to drop it: DROP VIEW v", "to drop it: DROP VIEW v"),
            (
                "to remove them: WHERE lower(precinct) <> 'total; sum'; or to keep them all: --all",
                "to remove them:|WHERE lower(precinct) <> 'total; sum';|or to keep them all: --all",
            ),
            (
                "to start again: DELETE FROM t; COPY INTO t FROM 'a'",
                "to start again:|DELETE FROM t; COPY INTO t FROM 'a'",
            ),
            ("found 'a: SELECT 1' in the first line", "found 'a: SELECT 1' in the|first line"),
            (
                "two lines\n  and an indented one that is long",
                "two lines|  and an indented one that is long",
            ),
        ];
        for (message, expected) in cases {
            assert_eq!(wrap("note:", message, Some(34)).replace("\n      ", "|"), expected);
            assert_eq!(wrap("note:", message, None), message);
        }
    }
}
