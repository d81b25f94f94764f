//! Word wrapping for messages and plans. Lines break at spaces, and not within a quoted value or
//! name that fits on a line.

use unicode_width::{UnicodeWidthChar, UnicodeWidthStr};

/// Lines that are filled from left to right, with a hanging indent.
#[derive(Debug)]
pub struct Lines {
    width: usize,
    indent: String,
    finished: Vec<String>,
    current: String,
    /// Whether `current` has more than its prefix or its indent.
    has_words: bool,
}

impl Lines {
    /// Starts the first line with `prefix`, and each later one with `indent` spaces.
    pub fn new(prefix: &str, indent: usize, width: usize) -> Self {
        Lines {
            // A narrower column would hardly hold a word.
            width: width.max(indent.max(prefix.width()) + 10),
            indent: " ".repeat(indent),
            finished: Vec::new(),
            current: prefix.to_string(),
            has_words: false,
        }
    }

    /// Starts later lines with this text instead of spaces.
    #[must_use]
    pub fn with_indent(self, indent: &str) -> Self {
        let width = self.width.max(indent.width() + 10);
        Lines { indent: indent.to_string(), width, ..self }
    }

    /// Adds text. A word that is longer than a line is left to the terminal.
    pub fn push_words(&mut self, text: &str) {
        self.words(text).into_iter().for_each(|word| self.push_whole(word));
    }

    /// Adds text, and divides a word that is longer than a line, so that no line exceeds the width.
    pub fn push_within_width(&mut self, text: &str) {
        for mut word in self.words(text) {
            while word.width() > self.room_of_a_line() {
                if self.has_words {
                    self.break_line();
                }
                let (start, rest) = split_at_width(word, self.width - self.current.width());
                self.push_whole(start);
                word = rest;
            }
            self.push_whole(word);
        }
    }

    /// Adds text that is never divided. It starts a line if the current one has no room for it.
    pub fn push_whole(&mut self, text: &str) {
        if self.has_words && self.current.width() + 1 + text.width() > self.width {
            self.break_line();
        }
        if self.has_words {
            self.current.push(' ');
        }
        self.current.push_str(text);
        self.has_words = true;
    }

    /// Ends the current line.
    pub fn break_line(&mut self) {
        self.finished.push(std::mem::replace(&mut self.current, self.indent.clone()));
        self.has_words = false;
    }

    pub fn finish(mut self) -> Vec<String> {
        self.break_line();
        self.finished
    }

    fn room_of_a_line(&self) -> usize {
        let start = if self.has_words { &self.indent } else { &self.current };
        self.width - start.width().max(self.indent.width())
    }

    /// The parts of a text between the spaces at which a line may break.
    fn words<'a>(&self, text: &'a str) -> Vec<&'a str> {
        let mut words = Vec::new();
        for word in split_outside_quotes(text, " ") {
            if word.width() <= self.width - self.indent.width() {
                words.push(word);
            } else {
                words.extend(word.split(' '));
            }
        }
        words
    }
}

/// Splits a text at each separator that is not between quotes or backticks. An apostrophe within a
/// word, or one without a partner, is not a quote.
pub fn split_outside_quotes<'a>(text: &'a str, separator: &str) -> Vec<&'a str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut at = 0;
    while let Some(character) = text[at..].chars().next() {
        let is_opening =
            matches!(character, '\'' | '"' | '`') && !text[..at].ends_with(char::is_alphanumeric);
        if is_opening && let Some(len) = text[at + 1..].find(character) {
            at += len + 2;
        } else if text[at..].starts_with(separator) {
            parts.push(&text[start..at]);
            at += separator.len();
            start = at;
        } else {
            at += character.len_utf8();
        }
    }
    parts.push(&text[start..]);
    parts
}

/// The longest start of a text that takes at most `width` columns, and the rest.
pub fn split_at_width(text: &str, width: usize) -> (&str, &str) {
    let mut used = 0;
    let end = text.find(|character: char| {
        used += character.width().unwrap_or(0);
        used > width
    });
    text.split_at(end.unwrap_or(text.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wrap(text: &str, push: fn(&mut Lines, &str)) -> String {
        let mut lines = Lines::new("note: ", 6, 24);
        push(&mut lines, text);
        lines.finish().join("|")
    }

    #[test]
    fn lines_break_between_words_and_outside_quotes() {
        let cases = [
            ("it fits", "note: it fits"),
            ("one two three four five", "note: one two three four|      five"),
            ("skipped the row 'a  b c'", "note: skipped the row|      'a  b c'"),
            ("the file's first line isn't", "note: the file's first|      line isn't"),
            ("'it''s a b' and `c d e f`", "note: 'it''s a b' and|      `c d e f`"),
            ("'a value longer than a line'", "note: 'a value longer|      than a line'"),
            ("日本語 日本語 日本語", "note: 日本語 日本語|      日本語"),
        ];
        for (text, expected) in cases {
            assert_eq!(wrap(text, Lines::push_words), expected);
            assert_eq!(wrap(text, Lines::push_within_width), expected);
        }
    }

    #[test]
    fn a_long_word_is_divided_only_on_request() {
        let text = "in data/2024/01/31/orders.csv now";
        assert_eq!(
            wrap(text, Lines::push_words),
            "note: in|      data/2024/01/31/orders.csv|      now"
        );
        assert_eq!(
            wrap(text, Lines::push_within_width),
            "note: in|      data/2024/01/31/or|      ders.csv now"
        );
    }
}
