//! Detects JSON files whose records are not objects: `["a", "b"]`, or one value on each line.
//!
//! Log lines such as `[1] started` or `404` are valid JSON in part, so a file that has objects on
//! later lines remains a file of objects.

use swath_common::error::Result;
use swath_common::units::BOM_BYTES;

use super::{Records, State};
use crate::json::tokenizer::{Problem, Tape};

/// The start of a file that decides. A longer array is taken to be the whole file.
const HEAD_LEN_BYTES: usize = 1024 * 1024;

impl Records {
    /// At the start of the file: whether its records are values, and if so, moves to the first.
    pub(super) fn detect_values(&mut self) -> Result<bool> {
        self.look_ahead()?;
        if starts_with_object(content_of(self.unread())) {
            return Ok(false);
        }
        while self.unread().len() < HEAD_LEN_BYTES && self.refill()? {}
        let mut head = self.unread()[..self.unread().len().min(HEAD_LEN_BYTES)].to_vec();
        // A number is complete only if something follows it.
        head.push(b'\n');
        let content = content_of(&head);
        let Some(state) = state_of_values(content, &mut self.tape) else { return Ok(false) };
        self.start += head.len() - content.len() + usize::from(state.is_in_array());
        self.state = state;
        Ok(true)
    }

    /// Adds a newline at the end of the input, without which a number would be incomplete.
    pub(super) fn end_last_line(&mut self) {
        if !self.unread().ends_with(b"\n") {
            self.buffer.truncate(self.filled);
            self.buffer.push(b'\n');
            self.filled += 1;
        }
    }
}

fn content_of(text: &[u8]) -> &[u8] {
    text.strip_prefix(BOM_BYTES).unwrap_or(text).trim_ascii_start()
}

/// Whether the text starts with an object, an empty array or an array of objects.
fn starts_with_object(text: &[u8]) -> bool {
    let Some(elements) = text.strip_prefix(b"[") else { return text.starts_with(b"{") };
    let mut rest = elements.trim_ascii_start();
    if rest.starts_with(b"]") {
        return true;
    }
    while let Some(after) = rest.strip_prefix(b"null").or_else(|| rest.strip_prefix(b",")) {
        rest = after.trim_ascii_start();
    }
    rest.starts_with(b"{")
}

/// The state before the first record, if the text is an array of values or a sequence of them.
fn state_of_values(text: &[u8], tape: &mut Tape) -> Option<State> {
    let has_objects = memchr::memmem::find(text, b"\n{").is_some();
    if starts_with_object(text) {
        return None;
    }
    let elements = text.strip_prefix(b"[");
    match tape.parse(text) {
        Ok(len) if elements.is_some() && text[len..].trim_ascii().is_empty() => {
            Some(State::BeforeElement)
        }
        Ok(len) => {
            let rest_of_line = text[len..].split(|byte| *byte == b'\n').next()?;
            (rest_of_line.trim_ascii().is_empty() && !has_objects).then_some(State::Sequence)
        }
        Err(error) => {
            let elements = elements?;
            let is_cut = error.problem == Problem::Incomplete || error.at + 1 >= text.len();
            let is_list = tape
                .parse(elements)
                .is_ok_and(|len| elements[len..].trim_ascii_start().starts_with(b","));
            ((is_cut || is_list) && !has_objects).then_some(State::BeforeElement)
        }
    }
}
