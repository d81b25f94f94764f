//! Notes of the JSON reader: counts what was converted in a batch.
//!
//! An event can occur in every record, so its message is formatted once per batch and its line is
//! computed only for the first occurrence.

use std::collections::BTreeMap;
use std::sync::Arc;

use swath_common::notes::{NoteKind, Notes};

pub(super) const SAMPLE_HINT: &str = "sample_size => -1 inspects all objects";

/// Something that happened to a value and must be reported to the user.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Event {
    DuplicateKey,
    RespelledKey,
    NestedAsString,
    ScalarAsString,
    UnpairedSurrogate,
    QuotedJson,
}

/// The events since the last report.
#[derive(Debug, Default)]
pub(super) struct Events {
    /// The count and the first line of each event at each path.
    counts: BTreeMap<(Event, Arc<str>), (u64, u64)>,
    rounded: Vec<(Arc<str>, u64)>,
}

impl Events {
    #[inline(never)]
    pub(super) fn count(&mut self, event: Event, path: &Arc<str>, line: impl FnOnce() -> u64) {
        self.counts.entry((event, Arc::clone(path))).or_insert_with(|| (0, line())).0 += 1;
    }

    pub(super) fn count_rounded(&mut self, path: &Arc<str>, count: u64) {
        if count > 0 {
            self.rounded.push((Arc::clone(path), count));
        }
    }

    pub(super) fn has_duplicate_keys(&self) -> bool {
        self.counts.keys().any(|(event, _)| *event == Event::DuplicateKey)
    }

    /// Whether a value was converted that a longer sample may have a place for.
    pub(super) fn has_unsampled_values(&self) -> bool {
        self.counts
            .keys()
            .any(|(event, _)| matches!(event, Event::ScalarAsString | Event::NestedAsString))
    }

    /// Moves the events to the notes of the statement. One note serves all files. `uncounted_lines`
    /// gives the number of lines before the one that the reader took for the first.
    pub(super) fn report(
        &mut self,
        file: &str,
        split_offset: u64,
        notes: &Notes,
        uncounted_lines: impl Fn() -> Option<u64>,
    ) {
        for ((event, path), (count, line)) in std::mem::take(&mut self.counts) {
            let (kind, subject) = match event {
                Event::DuplicateKey => (
                    NoteKind::Renamed,
                    format!("`{path}` appears twice in an object; using the first value"),
                ),
                Event::RespelledKey => (
                    NoteKind::Renamed,
                    format!("`{path}` includes keys that differ from it only by case"),
                ),
                Event::NestedAsString => (
                    NoteKind::Widened,
                    format!(
                        "`{path}` contains objects or arrays with no common type; \
                         read as JSON strings"
                    ),
                ),
                Event::ScalarAsString => (
                    NoteKind::Widened,
                    format!(
                        "`{path}` is VARCHAR in the sampled objects, so its numbers and booleans \
                         are read as strings; {SAMPLE_HINT}"
                    ),
                ),
                Event::QuotedJson => (
                    NoteKind::Layout,
                    format!("`{path}` has strings that contain JSON; read their content as JSON"),
                ),
                Event::UnpairedSurrogate => (
                    NoteKind::Encoding,
                    format!("replaced unpaired surrogate escapes in `{path}` with U+FFFD"),
                ),
            };
            let order = Some((file.to_string(), split_offset, line));
            notes.tally_in_order(kind, &subject, count, order, || match uncounted_lines() {
                Some(before) => format!("{file}:{}", before + line),
                None => file.to_string(),
            });
        }
        for (path, count) in self.rounded.drain(..) {
            let subject =
                format!("rounded values in `{path}` that have more digits than its type can hold");
            notes.tally(NoteKind::Rounded, &subject, count, || file.to_string());
        }
    }
}
