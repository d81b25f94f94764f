//! The part of a file's shape that inspection has not seen: a pending footer, and late totals.
//!
//! Invariant: both are decided when their bytes enter the buffer, before their rows are decoded.

use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::notes::FileNote;

use super::CsvReader;
use crate::FileLayout;
use crate::csv::replay::Replay;
use crate::csv::shape::Excerpt;
use crate::csv::shape::footer::Footer;
use crate::csv::shape::late::LabelWatch;
use crate::csv::shape::tail::Tail;
use crate::csv::shape::total_rows::report_unchecked_total;
use crate::csv::split::Splits;
use crate::csv::{CsvLayout, Split};
use crate::source_file::SourceFile;

/// What a reader needs to decide on the rows after the sample.
pub(crate) struct Unseen {
    names: Vec<String>,
    data: Replay,
    watch: LabelWatch,
    /// The offset up to which labels have been looked for.
    watched_end: u64,
    /// Shares the check of the totals with the other readers of the file.
    splits: Option<Arc<Splits>>,
}

impl Unseen {
    /// Returns `None` if the shape is complete.
    pub(in crate::csv) fn new(
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        csv: &CsvLayout,
        split: Option<&Split>,
    ) -> Option<Self> {
        let is_pending = matches!(csv.shape.footer, Footer::Pending { .. });
        (is_pending || csv.shape.may_have_late_totals()).then(|| Unseen {
            names: layout.columns.iter().map(|column| column.name.clone()).collect(),
            data: Replay::new(file, layout.compression, csv.data_start),
            watch: LabelWatch::new(&csv.dialect, layout.columns.len(), &csv.shape),
            watched_end: 0,
            splits: split.map(|split| Arc::clone(&split.splits)),
        })
    }
}

impl CsvReader {
    /// At the end of the input, makes the bytes that were held back readable, up to the footer.
    pub(super) fn release_tail(&mut self) -> Result<()> {
        let mut shape = std::mem::take(&mut self.input.shape);
        let Some(Unseen { names, data, .. }) = &self.input.unseen else {
            return Err(Error::internal("the end of a CSV file was held back without a footer"));
        };
        let (dialect, offset) = (&self.input.dialect, self.buffer_start + self.filled as u64);
        let excerpt = Excerpt {
            file_name: &self.input.name,
            text: &self.buffer[self.filled..self.filled + self.withheld_len],
            newline: dialect.newline,
            offset,
            first_line: None,
        };
        let is_complete = offset == self.input.start;
        let tail = Tail { excerpt, is_complete, dialect, names };
        let first_line = || Some(self.line_number(self.filled));
        let mut notes =
            tail.resolve(&mut shape, |shape| data.check_totals(dialect, shape), first_line)?;
        notes.extend(shape.report_totals(&self.input.name, names));
        notes.iter().for_each(|note| self.add_file_note(note));
        self.filled +=
            shape.footer.offset().map_or(self.withheld_len, |end| (end - offset) as usize);
        self.withheld_len = 0;
        self.input.shape = shape;
        Ok(())
    }

    /// Checks the totals of the whole file if one of the new lines in the buffer may be a total.
    pub(super) fn watch_labels(&mut self) -> Result<()> {
        let super::Input { unseen: Some(unseen), shape, dialect, name, .. } = &mut self.input
        else {
            return Ok(());
        };
        if !shape.may_have_late_totals() {
            return Ok(());
        }
        let (text, offset, newline) =
            (&self.buffer[..self.filled], self.buffer_start, dialect.newline);
        let len = match self.at_end {
            true => text.len(),
            false => memchr::memrchr(newline, text).map_or(0, |at| at + 1),
        };
        let end = (offset + len as u64).min(shape.footer.offset().unwrap_or(u64::MAX));
        let [from, to] = [unseen.watched_end, end].map(|at| at.saturating_sub(offset) as usize);
        if from >= to {
            return Ok(());
        }
        unseen.watched_end = end;
        let text = &self.buffer[..self.filled + self.withheld_len];
        let Some((start, suspects)) = unseen.watch.find(text, from..to) else { return Ok(()) };
        let note = if unseen.data.file.is_rereadable() {
            shape.suspects = suspects;
            // A reader that has yet to find the footer needs the totals themselves.
            let has_footer_pending = matches!(shape.footer, Footer::Pending { .. });
            let mut check = || -> Result<Option<FileNote>> {
                let totals = unseen.data.check_totals(dialect, shape)?.unwrap_or_default();
                shape.add_totals(totals);
                Ok(shape.report_totals(name, &unseen.names))
            };
            let note = match &unseen.splits {
                Some(splits) if !has_footer_pending => {
                    splits.late_totals.get_or_init(check).clone()?
                }
                _ => check()?,
            };
            shape.has_checked_totals = true;
            note
        } else {
            unseen.watched_end = u64::MAX;
            let excerpt = Excerpt { file_name: name, text, newline, offset, first_line: None };
            Some(report_unchecked_total(&excerpt, start))
        };
        note.iter().for_each(|note| self.add_file_note(note));
        Ok(())
    }

    /// No zone map is stored, so that a later `count(*)` reads the file and repeats the note.
    pub(super) fn add_file_note(&mut self, note: &FileNote) {
        self.request.notes.for_file(&self.input.name).add_file_note(note);
        self.zones = None;
    }
}
