//! Line editor hooks for rustyline: multi-line validation, completion, hints and highlighting.
//!
//! A statement ends with `;` and a dot-command at the end of its line.

use std::borrow::Cow;

use rustyline::completion::{Completer, Pair, longest_common_prefix};
use rustyline::highlight::{CmdKind, Highlighter};
use rustyline::hint::{Hint, Hinter};
use rustyline::validate::{ValidationContext, ValidationResult, Validator};
use rustyline::{
    Cmd, ConditionalEventHandler, Context, Event, EventContext, EventHandler, Helper, InputMode,
    RepeatCount, Result,
};
use swath_common::terminal::is_control;
use unicode_width::UnicodeWidthStr;

use super::command::{expand_bare_word, is_command};
use super::complete::Completion;
use super::highlight::Palette;
use super::lexer::{Kind, is_complete_input, tokenize};
use crate::console::Screen;

/// The rustyline helper: input validation, completion and highlighting.
pub(super) struct EditorHelper {
    completion: Completion,
    /// `None` disables colors.
    pub(super) palette: Option<Palette>,
}

impl EditorHelper {
    pub(super) fn new(completion: Completion) -> Self {
        EditorHelper { completion, palette: None }
    }
}

impl Validator for EditorHelper {
    fn validate(&self, context: &mut ValidationContext<'_>) -> Result<ValidationResult> {
        let is_valid = can_run(context.input());
        Ok(if is_valid { ValidationResult::Valid(None) } else { ValidationResult::Incomplete })
    }
}

fn can_run(text: &str) -> bool {
    is_command(expand_bare_word(text.trim())) || is_complete_input(text)
}

/// What Enter does: the next line of a statement starts below its first one, after the prompt.
pub(super) fn indent_under(prompt: &str) -> EventHandler {
    EventHandler::Conditional(Box::new(Indenter(format!("\n{}", " ".repeat(prompt.width())))))
}

struct Indenter(String);

impl ConditionalEventHandler for Indenter {
    fn handle(
        &self,
        _: &Event,
        _: RepeatCount,
        _: bool,
        context: &EventContext<'_>,
    ) -> Option<Cmd> {
        // The spaces would become part of a string or a quoted name.
        let before = tokenize(&context.line()[..context.pos()]);
        let is_in_quotes = before.last().is_some_and(|token| token.kind == Kind::Unclosed);
        let is_inserting = context.input_mode() == InputMode::Insert;
        (is_inserting && !is_in_quotes && !can_run(context.line()))
            .then(|| Cmd::Insert(1, self.0.clone()))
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
        Ok((start, fit_to_screen(found)))
    }
}

/// Truncates the candidates to one screen, with a count of the rest. Otherwise the editor would
/// page them, and take further typing as input to its pager.
fn fit_to_screen(mut found: Vec<Pair>) -> Vec<Pair> {
    let Some(screen) = Screen::from_terminal() else { return found };
    let widest = found.iter().map(|pair| pair.display.width()).max().unwrap_or(0) + 2;
    let room = (screen.width / widest).max(1) * screen.height.saturating_sub(3).max(2);
    if found.len() > room {
        // The editor inserts the common prefix of all candidates, which must not change.
        let common = longest_common_prefix(&found).unwrap_or_default().to_string();
        let omitted = found.len() + 1 - room;
        found.truncate(room - 1);
        found.push(Pair { display: format!("... and {omitted} more"), replacement: common });
    }
    found
}

/// A hint after the cursor that cannot be accepted as a completion.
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

    /// Shows a hint on an empty continuation line. Without colors it would look like typed text.
    fn hint(&self, line: &str, position: usize, _context: &Context<'_>) -> Option<Reminder> {
        let is_continuation = position == line.len()
            && line.trim_end_matches(' ').ends_with('\n')
            && !is_complete_input(line);
        let open = tokenize(line).pop().filter(|token| token.kind == Kind::Unclosed);
        let text = match open.map(|token| &line[token.range]) {
            Some(open) => {
                let mark = open.get(..2).filter(|mark| ["/*", "$$"].contains(mark));
                format!("  unclosed {}", mark.unwrap_or(&open[..1]))
            }
            None => "  end the statement with ;".to_string(),
        };
        (is_continuation && self.palette.is_some()).then_some(Reminder(text))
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
        // A typed character may change the color of the text before it.
        self.palette.is_some() && kind != CmdKind::MoveCursor
    }
}

impl Helper for EditorHelper {}
