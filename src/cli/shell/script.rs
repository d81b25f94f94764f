//! Script splitting: divides a script into statements and dot-commands.

use super::command::is_command;
use super::lexer::{ends_with_terminator, is_complete_input};

/// Splits a script into statements and dot-commands, each with its 1-based starting line.
pub(super) fn items(text: &str) -> Vec<(usize, &str)> {
    let mut items = Vec::new();
    let mut start = None;
    let mut end = 0;
    for (idx, line) in text.split_inclusive('\n').enumerate() {
        let at = end;
        end += line.len();
        let trimmed = line.trim();
        let is_between = start.is_none();
        if is_between && (trimmed.is_empty() || trimmed.starts_with("--")) {
            continue;
        }
        if is_between && is_command(trimmed) {
            items.push((idx + 1, trimmed));
            continue;
        }
        let (line_number, from) = *start.get_or_insert((idx + 1, at));
        if may_end(trimmed) && is_complete_input(&text[from..end]) {
            items.push((line_number, text[from..end].trim()));
            start = None;
        }
    }
    if let Some((line_number, from)) = start {
        items.push((line_number, text[from..].trim()));
    }
    items
}

/// A cheap check of whether a line can end a statement. The exact one tokenizes all its lines.
fn may_end(line: &str) -> bool {
    let mut rests = line.split(';').skip(1).map(str::trim_start);
    rests.any(|rest| rest.is_empty() || rest.starts_with(['-', '/', '|', '#']))
        || ends_with_terminator(line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn commands_are_recognized_only_between_statements() {
        let text = "-- first\n.mode csv\n\nSELECT ';'\n.5;\nSELECT 2; SELECT 3;\n.timer on\nSELECT 4; | sort\n| wc\nSELECT 5";
        assert_eq!(
            items(text),
            [
                (2, ".mode csv"),
                (4, "SELECT ';'\n.5;"),
                (6, "SELECT 2; SELECT 3;"),
                (7, ".timer on"),
                (8, "SELECT 4; | sort"),
                (9, "| wc"),
                (10, "SELECT 5"),
            ]
        );
        assert!(items("\n-- nothing\n").is_empty());
    }
}
