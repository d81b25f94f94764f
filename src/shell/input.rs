//! Line editor hooks for rustyline: multi-line validation, completion, hints and highlighting.
//!
//! A statement ends with `;` and a dot-command at the end of its line.

use std::borrow::Cow;

use rustyline::completion::{Completer, Pair, longest_common_prefix};
use rustyline::highlight::{CmdKind, Highlighter};
use rustyline::hint::{Hint, Hinter};
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{Context, Helper, Result};
use unicode_width::UnicodeWidthStr;

use super::command::{is_command, of_word};
use super::complete::Completion;
use super::highlight::Palette;
use super::lexer::{Kind, is_whole, tokenize};
use crate::common::terminal::is_control;
use crate::console::Screen;

/// Tells rustyline whether more lines must follow, what Tab offers, and the colours.
pub(super) struct EditorHelper {
    completion: Completion,
    /// None shows no colours.
    pub(super) palette: Option<Palette>,
}

impl EditorHelper {
    pub(super) fn new(completion: Completion) -> Self {
        EditorHelper { completion, palette: None }
    }
}

impl Validator for EditorHelper {
    fn validate(&self, context: &mut ValidationContext<'_>) -> Result<ValidationResult> {
        let text = context.input();
        let complete = is_command(of_word(text.trim())) || is_whole(text);
        Ok(if complete { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

impl Completer for EditorHelper {
    type Candidate = Pair;

    fn complete(
        &self,
        line: &str,
        position: usize,
        _context: &Context<'_>,
    ) -> Result<(usize, Vec<Pair>)> {
        let (start, mut found) = self.completion.candidates(line, position);
        // The editor would send the control characters of a file or column name to the terminal.
        found.retain(|pair| {
            !pair.display.contains(is_control) && !pair.replacement.contains(is_control)
        });
        Ok((start, fitted(found)))
    }
}

/// As many candidates as the screen has room for, and how many more there are: where they do not fit, the editor would
/// page them, and take what is typed for answers to it.
fn fitted(mut found: Vec<Pair>) -> Vec<Pair> {
    let Some(screen) = Screen::of_terminal() else { return found };
    let widest = found.iter().map(|pair| pair.display.width()).max().unwrap_or(0) + 2;
    let room = (screen.width / widest).max(1) * screen.height.saturating_sub(3).max(2);
    if found.len() > room {
        // What all have in common is put in.
        let common = longest_common_prefix(&found).unwrap_or_default().to_string();
        let left = found.len() + 1 - room;
        found.truncate(room - 1);
        found.push(Pair { display: format!("... and {left} more"), replacement: common });
    }
    found
}

/// What is shown behind the cursor, and is no text to take over.
pub(super) struct Reminder(String);

impl Hint for Reminder {
    fn display(&self) -> &str {
        &self.0
    }

    fn completion(&self) -> Option<&str> {
        None
    }
}

impl Hinter for EditorHelper {
    type Hint = Reminder;

    /// On an empty line that a statement goes on in; only where it looks unlike what is typed.
    fn hint(&self, line: &str, position: usize, _context: &Context<'_>) -> Option<Reminder> {
        let goes_on = position == line.len() && line.ends_with('\n') && !is_whole(line);
        let open = tokenize(line).pop().filter(|piece| piece.kind == Kind::Unclosed);
        let text = match open.map(|piece| &line[piece.range]) {
            Some(open) => {
                let mark = open.get(..2).filter(|mark| ["/*", "$$"].contains(mark));
                format!("  unclosed {}", mark.unwrap_or(&open[..1]))
            }
            None => "  end the statement with ;".to_string(),
        };
        (goes_on && self.palette.is_some()).then_some(Reminder(text))
    }
}

impl Highlighter for EditorHelper {
    fn highlight<'l>(&self, line: &'l str, _position: usize) -> Cow<'l, str> {
        match self.palette {
            Some(palette) => Cow::Owned(palette.highlight(line)),
            None => Cow::Borrowed(line),
        }
    }

    fn highlight_prompt<'b, 's: 'b, 'p: 'b>(
        &'s self,
        prompt: &'p str,
        _default: bool,
    ) -> Cow<'b, str> {
        match self.palette {
            Some(_) => Cow::Owned(format!("\x1b[2m{prompt}\x1b[0m")),
            None => Cow::Borrowed(prompt),
        }
    }

    fn highlight_hint<'h>(&self, hint: &'h str) -> Cow<'h, str> {
        Cow::Owned(format!("\x1b[2m{hint}\x1b[0m"))
    }

    fn highlight_char(&self, _line: &str, _position: usize, kind: CmdKind) -> bool {
        // What is typed may change the colour of what stands before it.
        self.palette.is_some() && kind != CmdKind::MoveCursor
    }
}

impl Helper for EditorHelper {}
