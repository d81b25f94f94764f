//! Provisional layouts: the layout of the start of a local file, or of the first of many small
//! files, confirmed by the scans that use it.
//!
//! A statement that reads a whole file sees everything that inspection would have seen, so the file
//! need not be parsed twice. Each scan infers the types of the columns that it decodes, and fails
//! if they, the top-level keys or the guessed ends of its splits differ from the layout.
//!
//! Invariant: once [`Confirmation::is_complete`] holds, a complete inspection would have given the
//! statement the same columns, and the same types for those that it uses.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};

use super::JsonLayout;
use super::observe::{ColumnObserver, VALUE_COLUMN};
use super::records::Position;
use super::shape::Shape;
use super::tokenizer::Value;
use crate::csv::decode::ColumnSpec;
use crate::csv::dialect::CsvOptions;
use crate::source_file::SourceFile;

/// What the scans of one attempt at a statement have confirmed of a provisional layout.
#[derive(Debug)]
pub struct Confirmation {
    /// How many files have the layout.
    file_count: usize,
    /// The words that are read as NULL.
    null_words: Vec<String>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The columns that the statement uses.
    required: HashSet<String>,
    /// The columns that were confirmed in each byte range of each file, whose keys are confirmed as
    /// well. The last range of a file ends at `u64::MAX`.
    splits: BTreeMap<(FileId, u64, u64), Arc<HashSet<String>>>,
    /// The latest of those sets, which most splits share.
    latest: Arc<HashSet<String>>,
}

/// The address of a [`SourceFile`], which its dataset keeps alive.
type FileId = usize;

impl Confirmation {
    pub(super) fn new(file_count: usize, options: &CsvOptions) -> Self {
        let null_words = options.null_words.clone().unwrap_or_default();
        Confirmation { file_count, null_words, state: Mutex::default() }
    }

    /// Adds columns whose type matters to the statement, even if no scan decodes them.
    pub fn require<'a>(&self, columns: impl IntoIterator<Item = &'a str>) {
        self.state.lock().required.extend(columns.into_iter().map(str::to_lowercase));
    }

    /// Whether all required columns were confirmed from the start of each file to its end.
    pub fn is_complete(&self) -> bool {
        let state = self.state.lock();
        if state.splits.len() < self.file_count {
            return false;
        }
        let mut covered: HashMap<FileId, u64> = HashMap::new();
        for (&(file, start, end), columns) in &state.splits {
            let covered = covered.entry(file).or_default();
            if start <= *covered && state.required.is_subset(columns) {
                *covered = end.max(*covered);
            }
        }
        covered.values().filter(|end| **end == u64::MAX).count() == self.file_count
    }
}

/// The error of an attempt that must be repeated with completely inspected files.
pub fn unconfirmed() -> Error {
    Error::internal("the layout of a JSON file was not confirmed by its scan")
}

/// Compares the records of one split of a file with its provisional layout.
pub(super) struct Verifier {
    confirmation: Arc<Confirmation>,
    file: FileId,
    /// Whether the layout is that of records that are not objects.
    holds_values: bool,
    start: u64,
    /// Where the next split is assumed to begin, if there is one.
    next: Option<Position>,
    /// For each decoded column: its name, its shape in the layout and its values in this split.
    columns: Vec<(String, Shape, ColumnObserver)>,
}

impl Verifier {
    /// `None` if the layout is not provisional.
    ///
    /// # Errors
    /// When a type depends on more than a scan of this file can confirm.
    pub(super) fn new(
        file: &Arc<SourceFile>,
        layout: &JsonLayout,
        specs: &[ColumnSpec],
        start: u64,
        end: u64,
    ) -> Result<Option<Self>> {
        let Some(confirmation) = layout.confirmation.clone() else { return Ok(None) };
        confirmation.require(specs.iter().map(ColumnSpec::field_name));
        let mut columns = Vec::with_capacity(specs.len());
        let members: HashMap<_, _> =
            layout.members.iter().map(|member| (member.name.to_lowercase(), member)).collect();
        for spec in specs {
            let name = spec.field_name().to_lowercase();
            let member = members.get(&name);
            let shape = member.map(|member| member.shape.clone()).unwrap_or_default();
            // The scale of a DECIMAL that other files call for depends on every digit in this one.
            let is_shared_decimal = member.is_some()
                && spec.guessed
                && has_decimals(&spec.data_type)
                && spec.data_type != shape.data_type();
            if is_shared_decimal || !spec.is_found_by_name() {
                return Err(unconfirmed());
            }
            columns.push((name, shape, ColumnObserver::new(confirmation.null_words.clone())));
        }
        let next = layout.position_at(end).ok();
        let holds_values =
            matches!(&layout.members[..], [only] if only.name.as_bytes() == VALUE_COLUMN);
        let file = Arc::as_ptr(file).addr();
        Ok(Some(Verifier { confirmation, file, holds_values, start, next, columns }))
    }

    #[inline]
    pub(super) fn observe(&mut self, column_idx: usize, value: Value<'_>) {
        self.columns[column_idx].2.observe(value);
    }

    /// Fails if a value so far changes how its column is read, or the file `holds_values` instead
    /// of objects.
    pub(super) fn check_types(&self, holds_values: bool) -> Result<()> {
        let mut columns = self.columns.iter();
        let holds = columns.all(|(_, shape, values)| shape.covers(&values.shape()));
        if holds && (self.holds_values || !holds_values) { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Records the split as confirmed, if it ends where the next one was assumed to begin.
    pub(super) fn finish(self, end: Position) -> Result<()> {
        if self.next.is_some_and(|next| (next.offset, next.state) != (end.offset, end.state)) {
            return Err(unconfirmed());
        }
        let range = (self.file, self.start, self.next.map_or(u64::MAX, |next| next.offset));
        let mut names: HashSet<String> = self.columns.into_iter().map(|(name, ..)| name).collect();
        let State { splits, latest, .. } = &mut *self.confirmation.state.lock();
        names.extend(splits.get(&range).into_iter().flat_map(|known| known.iter().cloned()));
        if **latest != names {
            *latest = Arc::new(names);
        }
        splits.insert(range, Arc::clone(latest));
        Ok(())
    }
}

fn has_decimals(data_type: &DataType) -> bool {
    match data_type {
        DataType::Struct(fields) => fields.iter().any(|field| has_decimals(field.data_type())),
        DataType::List(item) => has_decimals(item.data_type()),
        other => other.is_decimal(),
    }
}
