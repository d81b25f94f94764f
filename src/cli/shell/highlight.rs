//! Syntax highlighting: colors tokens by kind, and marks unmatched brackets and quotes.

use std::collections::HashSet;
use std::time::Duration;

use swath_common::error::{Error, Result};
use terminal_colorsaurus::{QueryOptions, ThemeMode, theme_mode};

use super::command::is_command;
use super::lexer::{Kind, tokenize};

/// Longer input is not highlighted, because each keystroke would lag.
const TEXT_LEN_MAX_BYTES: usize = 64 * 1024;
/// A terminal replies at once, even if it does not support the query. This only limits the wait for
/// one that hangs.
const THEME_TIMEOUT: Duration = Duration::from_millis(300);

/// The SGR color code of each kind of token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Palette {
    keyword: &'static str,
    function: &'static str,
    text: &'static str,
    number: &'static str,
    comment: &'static str,
    error: &'static str,
}

const DARK: Palette = Palette {
    keyword: "1;94",
    function: "96",
    text: "92",
    number: "95",
    comment: "90",
    error: "1;91",
};
const LIGHT: Palette = Palette {
    keyword: "1;34",
    function: "36",
    text: "32",
    number: "35",
    comment: "90",
    error: "1;31",
};

impl Palette {
    /// The palette that suits the terminal's background.
    pub(super) fn from_terminal() -> Self {
        let mut options = QueryOptions::default();
        options.timeout = THEME_TIMEOUT;
        match theme_mode(options) {
            Ok(ThemeMode::Light) => LIGHT,
            _ => DARK,
        }
    }

    /// Returns `None` for `off`.
    pub(super) fn from_name(name: &str) -> Result<Option<Self>> {
        match name {
            "dark" => Ok(Some(DARK)),
            "light" => Ok(Some(LIGHT)),
            "off" => Ok(None),
            _ => Err(Error::usage(format!("unknown color theme '{name}'"))
                .hint("valid themes: dark, light, off")),
        }
    }

    /// Adds color codes to the input, without changing its display width.
    pub(super) fn highlight(&self, text: &str) -> String {
        if text.len() > TEXT_LEN_MAX_BYTES || is_command(text) {
            return text.to_string();
        }
        let tokens = tokenize(text);
        let shown: Vec<(&str, Kind)> =
            tokens.iter().map(|token| (&text[token.range.clone()], token.kind)).collect();
        let unmatched = unmatched_brackets(&shown);
        let mut colored = String::with_capacity(2 * text.len());
        for (idx, (text, kind)) in shown.into_iter().enumerate() {
            let code = match kind {
                Kind::Keyword => self.keyword,
                Kind::Function => self.function,
                Kind::Text => self.text,
                Kind::Number => self.number,
                Kind::Comment => self.comment,
                Kind::Unclosed => self.error,
                Kind::Open | Kind::Close if unmatched.contains(&idx) => self.error,
                Kind::Name | Kind::Open | Kind::Close | Kind::Whitespace | Kind::Other => "",
            };
            if code.is_empty() {
                colored.push_str(text);
            } else {
                colored.push_str(&format!("\x1b[{code}m{text}\x1b[0m"));
            }
        }
        colored
    }
}

/// The indices of the unmatched brackets.
fn unmatched_brackets(tokens: &[(&str, Kind)]) -> HashSet<usize> {
    let mut open: Vec<(usize, &str)> = Vec::new();
    let mut unmatched = HashSet::new();
    for (idx, (text, kind)) in tokens.iter().enumerate() {
        match kind {
            Kind::Open => open.push((idx, text)),
            Kind::Close => match open.pop() {
                Some((_, partner))
                    if matches!((partner, *text), ("(", ")") | ("[", "]") | ("{", "}")) => {}
                partner => {
                    unmatched.insert(idx);
                    unmatched.extend(partner.map(|(idx, _)| idx));
                }
            },
            _ => {}
        }
    }
    unmatched.extend(open.into_iter().map(|(idx, _)| idx));
    unmatched
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unmatched_brackets_and_quotes_are_red() {
        assert_eq!(
            DARK.highlight("FROM f(1) x"),
            "\x1b[1;94mFROM\x1b[0m \x1b[96mf\x1b[0m(\x1b[95m1\x1b[0m) x"
        );
        assert_eq!(LIGHT.highlight("(]"), "\x1b[1;31m(\x1b[0m\x1b[1;31m]\x1b[0m");
        assert_eq!(LIGHT.highlight("x = 'ab"), "x = \x1b[1;31m'ab\x1b[0m");
        assert_eq!(DARK.highlight(".mode csv"), ".mode csv");
    }
}
