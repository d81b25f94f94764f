//! Parallel CSV splitting: finds record boundaries when several tasks read one file.
//!
//! A newline inside quotes does not end a record, and whether byte `n` is inside quotes depends on
//! every quote before it. Usually only the nearest few matter: started in each of the three states,
//! the quote state machine converges to one state after a few quotes, because a quote in the middle
//! of a field opens nothing. So a task first scans the bytes just before its split.
//!
//! If that does not determine the state, each earlier split is summarized as a transition, which
//! maps each possible start state to its end state. Composing the transitions gives a task its
//! exact start state, whichever task computes them, and each split is summarized once. Only quote
//! bytes are examined, so this pass runs at the speed of `memchr`.
//!
//! The tasks of a cluster share no memory, so its client collects a [`SplitSummary`] of each split
//! beforehand, and sends the states with the boundaries.
//!
//! An object must not be downloaded once for each pass. Its splits are short enough to be held in
//! memory, and a task finds the state at the end of its split while it holds it.
//!
//! This is the two-pass scheme of Ge, Li, Eilebrecht, Chandramouli and Kossmann, "Speculative
//! Distributed CSV Data Parsing", SIGMOD 2019, with a third state for `""` across a boundary, and
//! with the first pass skipped when a synchronizing word precedes the boundary.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};
use swath_common::error::Result;
use swath_common::notes::FileNote;

use super::dialect::Dialect;
use crate::source_file::{OpenFile, SourceFile};

/// The first block is shorter, because most searches end in it.
const FIRST_LEN_BYTES: usize = 1 << 16;
const BLOCK_LEN_BYTES: usize = 1 << 20;
/// How far before a split a task searches for quotes that determine its state.
const LOOK_BACK_LEN_BYTES: u64 = 128 * 1024;
/// How far the last record of a range is expected to extend past its end.
const OVERHANG_LEN_BYTES: u64 = 32 * 1024;
/// The read-ahead of a task that summarizes earlier splits of an object.
const AHEAD_LEN_BYTES: u64 = 32 << 20;

/// The bytes that are usually read to find and parse the records that begin in a range.
pub(super) fn with_margins(range: Range<u64>) -> Range<u64> {
    range.start.saturating_sub(LOOK_BACK_LEN_BYTES + 1)..range.end + OVERHANG_LEN_BYTES
}

/// The quote state at a byte position.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum State {
    Outside = 0,
    Inside = 1,
    /// The byte before was a quote that closed a field: another one makes it an escaped quote.
    JustClosed = 2,
}

/// The end state of a byte range for each start state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Transition([State; 3]);

impl Transition {
    /// The end state, if it does not depend on the start state.
    fn converged(self) -> Option<State> {
        let [state, other, third] = self.0;
        (state == other && state == third).then_some(state)
    }
}

/// What a split does to the quote state.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct SplitSummary {
    transition: Transition,
    /// Whether its last bytes determine the state, so that the next split does not need this.
    pub is_converged: bool,
}

/// The splits of one file, and the quote states that are known at their boundaries.
#[derive(Debug)]
pub struct Splits {
    file: Arc<SourceFile>,
    dialect: Dialect,
    boundaries: SplitBoundaries,
    pub(crate) look_back_len_bytes: u64,
    transitions: Vec<OnceLock<Result<Transition>>>,
    /// The state at the first byte of each split, once it is known.
    states: Vec<OnceLock<State>>,
    /// The doubt about the totals of the file, once a task has met one that inspection did not see.
    pub(super) late_totals: OnceLock<Result<Option<FileNote>>>,
}

/// The split boundaries of a file, in a form that can be sent to executors.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SplitBoundaries {
    /// Offset of the first record.
    data_start: u64,
    /// The byte range of each split.
    bounds: Vec<(u64, u64)>,
    /// Whether each split is known to start with a record. Otherwise the splits partition the file
    /// at arbitrary offsets.
    are_known: bool,
    /// The quote states at the starts of the first splits, if they were found beforehand.
    states: Vec<State>,
}

impl SplitBoundaries {
    /// The number of splits whose first record has to be searched. Each depends on the one before.
    pub fn searched_count(&self) -> usize {
        if self.are_known { 0 } else { self.bounds.len().saturating_sub(1) }
    }

    /// The boundaries of one split, for [`Splits::summarize_first`].
    #[must_use]
    pub fn select(&self, split: usize) -> Self {
        SplitBoundaries { bounds: vec![self.bounds[split]], states: Vec::new(), ..*self }
    }

    /// Adds the quote states that follow from the summaries of the first splits.
    #[must_use]
    pub fn with_states(&self, summaries: impl IntoIterator<Item = SplitSummary>) -> Self {
        let mut states = vec![State::Outside];
        for summary in summaries {
            states.push(summary.transition.0[states[states.len() - 1] as usize]);
        }
        SplitBoundaries { states, ..self.clone() }
    }
}

impl Splits {
    /// Divides `data_start..len` of a file into at most `split_count` splits of equal length, at
    /// multiples of `unit_bytes`.
    pub fn new(
        file: Arc<SourceFile>,
        dialect: Dialect,
        data_start: u64,
        split_count: usize,
        unit_bytes: u64,
    ) -> Self {
        let len = file.identity.len.max(data_start) - data_start;
        let count = split_count.max(1) as u64;
        let offset_of = |idx: u64| {
            let at = data_start + (u128::from(len) * u128::from(idx) / u128::from(count)) as u64;
            at - at % unit_bytes
        };
        let mut offsets: Vec<u64> = (1..count)
            .map(offset_of)
            .filter(|&at| at > data_start && at < data_start + len)
            .collect();
        offsets.dedup();
        let starts = std::iter::once(data_start).chain(offsets.iter().copied());
        let ends = offsets.iter().copied().chain([data_start + len]);
        let bounds = starts.zip(ends).collect();
        Splits::from_boundaries(
            file,
            dialect,
            SplitBoundaries { data_start, bounds, are_known: false, states: Vec::new() },
        )
    }

    /// Creates splits from byte ranges that are known to start with a record.
    pub fn from_record_ranges(
        file: Arc<SourceFile>,
        dialect: Dialect,
        ranges: Vec<(u64, u64)>,
    ) -> Self {
        Splits::from_boundaries(
            file,
            dialect,
            SplitBoundaries { data_start: 0, bounds: ranges, are_known: true, states: Vec::new() },
        )
    }

    /// Creates splits from boundaries that have already been chosen.
    pub fn from_boundaries(
        file: Arc<SourceFile>,
        dialect: Dialect,
        boundaries: SplitBoundaries,
    ) -> Self {
        let transitions = boundaries.bounds.iter().map(|_| OnceLock::new()).collect();
        let known = |idx| boundaries.states.get(idx).copied().map(OnceLock::from);
        let states = (0..boundaries.bounds.len()).map(|idx| known(idx).unwrap_or_default());
        let states = states.collect();
        let look_back_len_bytes = LOOK_BACK_LEN_BYTES;
        let late_totals = OnceLock::new();
        Splits { file, dialect, boundaries, look_back_len_bytes, transitions, states, late_totals }
    }

    /// The split boundaries.
    pub fn boundaries(&self) -> &SplitBoundaries {
        &self.boundaries
    }

    /// The number of splits.
    pub fn split_count(&self) -> usize {
        self.boundaries.bounds.len()
    }

    /// The byte range of a split.
    pub fn bounds(&self, split: usize) -> (u64, u64) {
        self.boundaries.bounds[split]
    }

    /// The bytes that the task of a split is expected to read. They may exceed the file.
    pub(crate) fn extent(&self, split: usize) -> Range<u64> {
        let (start, end) = self.bounds(split);
        match self.boundaries.are_known {
            true => start..end + OVERHANG_LEN_BYTES,
            false => with_margins(start..end),
        }
    }

    /// The length of a split in bytes.
    pub fn split_len_bytes(&self, split: usize) -> u64 {
        let (start, end) = self.bounds(split);
        end.saturating_sub(start)
    }

    /// The records that belong to a split: those that begin in the returned range, whose start is
    /// the beginning of a record.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn record_range(&self, split: usize) -> Result<(u64, u64)> {
        let (from, end) = self.boundaries.bounds[split];
        if self.boundaries.are_known {
            return Ok((from, end));
        }
        let mut start = self.boundaries.data_start;
        if split > 0 {
            let file = self.file.open()?;
            start = self.next_record_start(&file, from, self.state_at(&file, split)?)?;
        }
        if self.file.as_object().is_some() && split + 1 < self.split_count() {
            // Later, this split would have to be fetched again.
            self.state_at(&self.file.open()?, split + 1)?;
        }
        Ok((start, end))
    }

    /// The start of the first record at or after an offset, judged by the preceding bytes alone. If
    /// they contain no quote, the offset is assumed to be outside quotes.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn find_record_start(&self, file: &OpenFile, from: u64) -> Result<u64> {
        let state = match self.dialect.quote {
            Some(_) => self.transition_before(file, from)?.0[State::Outside as usize],
            None => State::Outside,
        };
        self.next_record_start(file, from, state)
    }

    /// Reads the end of the first split, or all of it if that does not determine the state.
    ///
    /// # Errors
    /// When the file cannot be read.
    pub fn summarize_first(&self) -> Result<SplitSummary> {
        let (file, (start, end)) = (self.file.open()?, self.bounds(0));
        let mut transition = self.transition_before(&file, end)?;
        let is_converged = transition.converged().is_some();
        if !is_converged {
            transition = self.compute_transition(&file, start, end)?;
        }
        Ok(SplitSummary { transition, is_converged })
    }

    /// The transition of the bytes just before an offset.
    fn transition_before(&self, file: &OpenFile, from: u64) -> Result<Transition> {
        let back = from.saturating_sub(self.look_back_len_bytes).max(self.boundaries.data_start);
        self.compute_transition(file, back, from)
    }

    /// The state at the first byte of a split.
    fn state_at(&self, file: &OpenFile, split: usize) -> Result<State> {
        if self.dialect.quote.is_none() {
            return Ok(State::Outside);
        }
        if let Some(state) = self.states[split].get() {
            return Ok(*state);
        }
        let (from, _) = self.boundaries.bounds[split];
        if let Some(state) = self.transition_before(file, from)?.converged() {
            return Ok(*self.states[split].get_or_init(|| state));
        }
        let known = (0..split).rev().find_map(|idx| Some((idx, *self.states[idx].get()?)));
        let (first, mut state) = known.unwrap_or((0, State::Outside));
        let mut lease = None;
        for before in first..split {
            let (start, end) = self.boundaries.bounds[before];
            let transition = self.transitions[before].get_or_init(|| {
                if let Some(object) = self.file.as_object() {
                    let ahead = start.saturating_sub(1)..from.min(start + AHEAD_LEN_BYTES);
                    // Releasing the previous split first makes room for more read-ahead.
                    lease.replace(object.lease_existing(ahead.clone()));
                    lease.replace(object.prefetch(ahead));
                }
                self.compute_transition(file, start, end)
            });
            let next = transition.clone()?.0[state as usize];
            state = *self.states[before + 1].get_or_init(|| next);
        }
        Ok(state)
    }

    fn compute_transition(&self, file: &OpenFile, start: u64, end: u64) -> Result<Transition> {
        let mut states = [State::Outside, State::Inside, State::JustClosed];
        visit_blocks(file, start, end, |block, previous| {
            // States that have converged share one pass over the block.
            let mut covered = [None; 3];
            for state in &mut states {
                let covered = &mut covered[*state as usize];
                *state = *covered.get_or_insert_with(|| {
                    let mut machine = QuoteMachine::new(&self.dialect, *state);
                    machine.advance(block, previous);
                    machine.state
                });
            }
            true
        })?;
        Ok(Transition(states))
    }

    /// The first position at or after `from` where a record begins, if `from` is in `state`.
    fn next_record_start(&self, file: &OpenFile, from: u64, state: State) -> Result<u64> {
        let mut machine = QuoteMachine::new(&self.dialect, state);
        let (mut position, mut found) = (from, None);
        // One byte back: a newline just before `from` means that a record begins there.
        let mut before = [0];
        file.read_exact_at(&mut before, from - 1)?;
        if before[0] == self.dialect.newline && state != State::Inside {
            return Ok(from);
        }
        visit_blocks(file, from, self.file.identity.len, |block, previous| {
            found = machine.newline_outside(block, previous).map(|at| position + at as u64 + 1);
            position += block.len() as u64;
            found.is_none()
        })?;
        Ok(found.unwrap_or(self.file.identity.len))
    }
}

/// Calls `visit` with each block of `start..end` and the byte before it, until it returns false.
fn visit_blocks(
    file: &OpenFile,
    start: u64,
    end: u64,
    mut visit: impl FnMut(&[u8], Option<u8>) -> bool,
) -> Result<()> {
    let mut previous = None;
    if start > 0 {
        let mut before = [0];
        file.read_exact_at(&mut before, start - 1)?;
        previous = Some(before[0]);
    }
    if let Some(mut reader) = file.object_reader(start..end) {
        while let Some(chunk) = reader.next_chunk()?
            && visit(&chunk[..], previous)
        {
            previous = chunk.last().copied();
        }
        return Ok(());
    }
    let mut buffer = vec![0; end.saturating_sub(start).min(FIRST_LEN_BYTES as u64) as usize];
    let mut position = start;
    while position < end {
        let len = buffer.len().min(usize::try_from(end - position).unwrap_or(buffer.len()));
        let block = &mut buffer[..len];
        file.read_exact_at(block, position)?;
        if !visit(block, previous) {
            return Ok(());
        }
        previous = block.last().copied();
        position += len as u64;
        if position < end && buffer.len() < BLOCK_LEN_BYTES {
            buffer = vec![0; BLOCK_LEN_BYTES];
        }
    }
    Ok(())
}

/// The quote state machine, which runs over consecutive blocks.
struct QuoteMachine {
    quote: Option<u8>,
    delimiter: Option<u8>,
    newline: u8,
    state: State,
}

impl QuoteMachine {
    fn new(dialect: &Dialect, state: State) -> Self {
        QuoteMachine {
            quote: dialect.quote,
            delimiter: dialect.delimiter,
            newline: dialect.newline,
            state,
        }
    }

    /// Advances the state over a whole block.
    fn advance(&mut self, block: &[u8], previous: Option<u8>) {
        let Some(quote) = self.quote else { return };
        let mut next = 0;
        for at in memchr::memchr_iter(quote, block) {
            self.pass_text(at - next);
            self.pass_quote(if at == 0 { previous } else { Some(block[at - 1]) });
            next = at + 1;
        }
        self.pass_text(block.len() - next);
    }

    /// The position in the block of the first newline outside quotes.
    fn newline_outside(&mut self, block: &[u8], previous: Option<u8>) -> Option<usize> {
        let quote = self.quote.unwrap_or(self.newline);
        let mut next = 0;
        for at in memchr::memchr2_iter(quote, self.newline, block) {
            self.pass_text(at - next);
            next = at + 1;
            if block[at] == self.newline {
                if self.state != State::Inside {
                    return Some(at);
                }
            } else {
                self.pass_quote(if at == 0 { previous } else { Some(block[at - 1]) });
            }
        }
        self.pass_text(block.len() - next);
        None
    }

    fn pass_text(&mut self, len: usize) {
        if len > 0 && self.state == State::JustClosed {
            self.state = State::Outside;
        }
    }

    fn pass_quote(&mut self, previous: Option<u8>) {
        self.state = match self.state {
            State::Inside => State::JustClosed,
            State::JustClosed => State::Inside,
            State::Outside => {
                let opens = previous
                    .is_none_or(|byte| byte == self.newline || Some(byte) == self.delimiter);
                if opens { State::Inside } else { State::Outside }
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::csv::test_support::{check_cuts, write_temp_file};
    use crate::csv::tokenizer::Tokenizer;

    fn record_starts(text: &[u8], from: usize) -> Vec<u64> {
        let tokenizer = Tokenizer::new(&Dialect::default());
        let (mut at, mut starts, mut fields) = (from, Vec::new(), Vec::new());
        while at < text.len() {
            starts.push(at as u64);
            at += tokenizer
                .record(&text[at..], true, &mut fields)
                .expect("well-formed")
                .expect("complete");
        }
        starts
    }

    /// Every record belongs to exactly one split, for any split count and look-back length.
    fn check(text: &[u8]) {
        let (_dir, file) = write_temp_file(text);
        let expected = record_starts(text, 0);
        for count in 1..=text.len() {
            for look_back in [0, 1, 2, 5, 1000] {
                let open = |boundaries| Splits {
                    look_back_len_bytes: look_back,
                    ..Splits::from_boundaries(Arc::clone(&file), Dialect::default(), boundaries)
                };
                let all =
                    Splits::new(Arc::clone(&file), Dialect::default(), 0, count, 1).boundaries;
                let summary = |split| open(all.select(split)).summarize_first().expect("read");
                for known_count in [0, all.searched_count() / 2, all.searched_count()] {
                    let splits = open(all.with_states((0..known_count).map(summary)));
                    let mut starts = Vec::new();
                    for split in 0..splits.split_count() {
                        let (start, end) = splits.record_range(split).expect("range");
                        let owned = record_starts(text, usize::try_from(start).expect("small"));
                        starts.extend(owned.into_iter().filter(|&at| at < end));
                    }
                    assert_eq!(starts, expected, "{count} splits, {look_back} back, {known_count}");
                }
            }
        }
    }

    #[test]
    fn splits_cover_every_record_exactly_once() {
        check(b"a,\"x\n\"\"y\"\"\n\"\nb \"inch,\"\"\nc,\"\n\n\"\r\nd,\"\"\"\"\n\"e\",f\"\n");
        check(b"1,\"a,b\"\n2,\"\"\n3,4\" 5\"\n6,7\n\"8\n\n9\",0\n");
    }

    #[test]
    fn rows_do_not_depend_on_split_boundaries() {
        (0..100).for_each(|seed| check_cuts(&[seed]));
    }
}
