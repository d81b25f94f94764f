//! Hands parsed cells to a second thread, so that storing them does not hold up the XML parser.
//!
//! Invariant: the visitor sees the same cells, and the caller the same error, as on one thread.
//! The parser is at most a few batches ahead, so a limit that the visitor enforces also stops it.

use std::panic::resume_unwind;
use std::sync::mpsc::{SyncSender, sync_channel};

use calamine::{Cell, CellErrorType, DataRef};
use swath_common::error::Result;

use super::formulas::adds_own_column;
use super::number_format::NumberFormat;
use super::range::Position;

/// The first batch is visited on the calling thread, so a small sheet starts no other.
const BATCH_CELLS: usize = 4096;
/// A batch ends early once its cells own this much text.
const BATCH_TEXT_BYTES: usize = 256 << 10;
const QUEUED_BATCHES: usize = 2;

/// A cell as the parser found it.
pub(super) struct ParsedCell<'a> {
    pub(super) cell: Cell<DataRef<'a>>,
    /// Whether it is known to be a formula.
    pub(super) is_formula: bool,
    /// Whether that formula adds up other cells of its column.
    pub(super) is_total: bool,
    /// `None` if the format is in the metadata of the sheet.
    pub(super) format: Option<NumberFormat>,
}

impl<'a> ParsedCell<'a> {
    pub(super) fn new(position: Position, value: DataRef<'a>, is_formula: bool) -> Self {
        ParsedCell { cell: Cell::new(position, value), is_formula, is_total: false, format: None }
    }

    /// `formula` is empty if the cell shares the formula of another.
    pub(super) fn with_formula(
        position: Position,
        value: DataRef<'a>,
        formula: Option<&str>,
    ) -> Self {
        let is_total = formula.is_some_and(|formula| adds_own_column(formula, position));
        ParsedCell { is_total, ..ParsedCell::new(position, value, formula.is_some()) }
    }

    fn owned_bytes(&self) -> usize {
        match self.cell.get_value() {
            DataRef::String(text)
            | DataRef::DateTimeIso(text)
            | DataRef::DurationIso(text)
            | DataRef::Error(CellErrorType::Other(text)) => text.len(),
            _ => 0,
        }
    }
}

/// Calls `visit` with each cell that `parse` returns, until it returns false.
pub(super) fn hand_over<'a>(
    thread_count: usize,
    mut parse: impl FnMut() -> Result<Option<ParsedCell<'a>>>,
    mut visit: impl FnMut(&ParsedCell<'a>) -> Result<bool> + Send,
) -> Result<()> {
    let serial_cells = if thread_count > 1 { BATCH_CELLS } else { usize::MAX };
    for _ in 0..serial_cells {
        let Some(cell) = parse()? else { return Ok(()) };
        if !visit(&cell)? {
            return Ok(());
        }
    }
    let (sender, batches) = sync_channel::<Vec<ParsedCell<'a>>>(QUEUED_BATCHES);
    std::thread::scope(|scope| {
        let visitor = scope.spawn(move || -> Result<bool> {
            for cell in batches.into_iter().flatten() {
                if !visit(&cell)? {
                    return Ok(false);
                }
            }
            Ok(true)
        });
        let parsed = send_batches(parse, sender);
        let wants_more = visitor.join().unwrap_or_else(|panic| resume_unwind(panic))?;
        if wants_more { parsed } else { Ok(()) }
    })
}

/// Sends the cells up to the end or the first error, for as long as they are received.
fn send_batches<'a>(
    mut parse: impl FnMut() -> Result<Option<ParsedCell<'a>>>,
    sender: SyncSender<Vec<ParsedCell<'a>>>,
) -> Result<()> {
    loop {
        let (mut batch, mut text_bytes) = (Vec::with_capacity(BATCH_CELLS), 0);
        while batch.len() < BATCH_CELLS && text_bytes < BATCH_TEXT_BYTES {
            match parse() {
                Ok(Some(cell)) => {
                    text_bytes += cell.owned_bytes();
                    batch.push(cell);
                }
                end => {
                    // A visitor that has stopped has a result of its own.
                    let _ = sender.send(batch);
                    return end.map(|_| ());
                }
            }
        }
        if sender.send(batch).is_err() {
            return Ok(());
        }
    }
}

#[cfg(test)]
mod tests {
    use swath_common::error::Error;

    use super::*;

    #[test]
    fn with_one_thread_the_caller_visits_every_cell() {
        let (caller, mut visited) = (std::thread::current().id(), 0);
        let parse = || Ok(Some(ParsedCell::new((0, 0), DataRef::Empty, false)));
        let result = hand_over(1, parse, |_| {
            assert_eq!(std::thread::current().id(), caller);
            visited += 1;
            Ok(visited < 2 * BATCH_CELLS)
        });
        result.expect("no error");
        assert_eq!(visited, 2 * BATCH_CELLS);
    }

    #[test]
    fn the_earlier_error_is_reported_and_stops_the_parser() {
        let caller = std::thread::current().id();
        for (damaged_row, limit_row, expected) in
            [(9000, 9001, "damaged"), (9001, 9000, "limit"), (u32::MAX, 9000, "limit")]
        {
            let (mut parsed, mut visited) = (0u32, 0u32);
            let parse = || {
                parsed += 1;
                let cell = ParsedCell::new((parsed, 0), DataRef::String("x".repeat(1024)), false);
                if parsed == damaged_row { Err(Error::data("damaged")) } else { Ok(Some(cell)) }
            };
            let result = hand_over(2, parse, |found| {
                visited += 1;
                assert_eq!(found.cell.get_position(), (visited, 0));
                assert_eq!(std::thread::current().id() == caller, visited <= BATCH_CELLS as u32);
                if visited == limit_row { Err(Error::data("limit")) } else { Ok(true) }
            });
            assert_eq!(result.expect_err("an error").message(), expected);
            assert_eq!(visited, limit_row.min(damaged_row - 1));
            assert!(parsed <= visited + 1024);
        }
    }
}
