//! Body detection: separates the data rows of a sample from the other lines below the header.

use super::footer::{self, Ending, Footer, Table};
use super::quoting::Quoting;
use super::row_filter::{EmptyRows, RowFilter};
use super::totals::{TotalScan, Totals, find_label, may_be_total};
use super::{Excerpt, Shape, Verdict, columns, quote_name, subheader, trim_line_ending, unlabeled};
use crate::common::notes::{FileNote, NoteTag};
use crate::common::table_words::{is_dashes, is_sentence};
use crate::common::units::quote_literal;
use crate::formats::csv::dialect::{CsvOptions, Dialect};
use crate::formats::csv::sniff::sample::Record;

/// Up to this many empty rows between the data rows are spacing, however small the table is.
const SPACER_ROWS_MAX: usize = 3;

/// The start of a file, split into records whose offsets refer to the excerpt.
pub(in crate::formats::csv) struct Sample<'a> {
    pub(in crate::formats::csv) excerpt: &'a Excerpt<'a>,
    /// Whether the file continues after the excerpt.
    pub(in crate::formats::csv) cut: bool,
    pub(in crate::formats::csv) dialect: &'a Dialect,
    /// The records that name the columns.
    pub(in crate::formats::csv) header: &'a [Record<'a>],
    pub(in crate::formats::csv) names: &'a [String],
    /// Whether a comment was detected above the header.
    pub(in crate::formats::csv) has_comments: bool,
    /// The totals of the whole file, if it is longer than the sample and they have been checked.
    pub(in crate::formats::csv) totals: Option<&'a Totals>,
}

/// The data of a sample.
pub(in crate::formats::csv) struct Body<'a> {
    pub(in crate::formats::csv) rows: Vec<Record<'a>>,
    /// The offset in the excerpt at which the reader starts.
    pub(in crate::formats::csv) start: usize,
    pub(in crate::formats::csv) shape: Shape,
    /// Whether the sample has totals, so that the rest of the file must be checked too.
    pub(in crate::formats::csv) needs_totals: bool,
}

impl Sample<'_> {
    /// Finds the data among the records below the header.
    pub(in crate::formats::csv) fn find_body<'r>(
        &self,
        mut records: Vec<Record<'r>>,
        options: &CsvOptions,
        notes: &mut Vec<FileNote>,
    ) -> Body<'r> {
        let (excerpt, text) = (self.excerpt, self.excerpt.text);
        let mut start = self.header.last().map_or(0, |record| record.end);
        if options.skip_footer == Some(0) {
            return Body { rows: records, start, shape: Shape::default(), needs_totals: false };
        }
        let specified = options.skip_footer.filter(|_| !self.cut).map(|count| {
            Ending::find_last_lines(text, self.dialect.newline, count).unwrap_or(0).max(start)
        });
        records.retain(|record| specified.is_none_or(|end| record.start < end));
        let quoting = Quoting::detect(self.dialect, self.header, &records, text);
        let table = Table { dialect: self.dialect, width: self.names.len(), quoting };
        let mut filter = self.choose_filter(&records, table, notes);
        let subheaders = self.find_subheaders(&records, &filter, table, notes);
        filter.header_lines.extend(subheaders.iter().map(|row| self.line_of(row)));
        start = subheaders.last().map_or(start, |row| row.end);
        let mut rows = filter.select(&records, text);
        let totals = self.totals.cloned().unwrap_or_else(|| self.find_totals(&rows, quoting));
        let has_leading_total = || starts_with_total(&rows) && !quoting.is_marked(rows[0], text);
        let needs_totals =
            self.cut && self.totals.is_none() && (totals.has_matches || has_leading_total());
        let offset_of = |row: &Record<'_>| excerpt.offset + row.start as u64;
        if let Some(&first) =
            rows.first().filter(|first| !needs_totals && totals.contains(offset_of(first)))
        {
            notes.push(excerpt.note(&format!(
                "skipped {} as a total; to keep every row: skip_footer => 0",
                excerpt.describe_line(first.start)
            )));
            start = first.end;
            rows.remove(0);
        }
        filter.subtotals = totals.rows.iter().map(|total| total.offset).collect();
        let has_checked_totals = self.totals.is_some();
        let mut shape = Shape { filter, quoting, has_checked_totals, ..Shape::default() };
        // A cut sample can end inside the footer, which must not affect the types either.
        let ending = match specified {
            Some(end) => Ending::specified(end, &rows, excerpt, &shape.filter),
            // The lines after a malformed record are unknown.
            None if !self.cut
                && !table.is_end(&text[records.last().map_or(start, |row| row.end)..]) =>
            {
                Ending::default()
            }
            None => table.find_ending(&rows, excerpt, &shape.filter, !self.cut),
        };
        let unreported = ending.doubtful.filter(|_| !self.cut).unwrap_or(text.len());
        let doubtful = totals.doubtful.filter(|total| {
            self.totals.is_some() || total.offset < excerpt.offset + unreported as u64
        });
        notes.extend(doubtful.map(|total| excerpt.note(&total.report_kept(self.names))));
        if self.cut {
            shape.footer = Footer::Pending { line_count: options.skip_footer };
        } else {
            notes.extend(ending.notes(excerpt));
            ending.apply(excerpt, &mut shape);
        }
        let end = ending.footer.unwrap_or(text.len());
        records.retain(|row| {
            let skipped =
                shape.filter.classify(&text[row.start..row.end], offset_of(row), row.values.len());
            (start..end).contains(&row.start) && skipped.is_none()
        });
        self.report_unlabeled_rows(&records, notes);
        Body { rows: records, start, shape, needs_totals }
    }

    fn report_unlabeled_rows(&self, rows: &[Record<'_>], notes: &mut Vec<FileNote>) {
        if let [first, .., last] = &rows[..unlabeled::count_detail_rows(rows)] {
            notes.push(self.note_other_range(&format!(
                "{} to {} may describe the table, but were read as data; to skip them: {}",
                self.excerpt.describe_line(first.start),
                self.excerpt.describe_line(last.start),
                self.format_skip_options(last)
            )));
        }
        if let Some((row, column)) = unlabeled::find_subtotal(rows)
            && let Some(name) = self.names.get(column)
        {
            notes.push(self.excerpt.note(&format!(
                "{} has the sums of the rows above it, but was read as data, as are later \
                 subtotals; to exclude them, list their names: WHERE coalesce({}, '') NOT IN ({})",
                self.excerpt.describe_line(row.start),
                quote_name(name),
                quote_literal(&row.values[column])
            )));
        }
    }

    /// A note about rows that make columns VARCHAR, which type errors show as their hint.
    fn note_other_range(&self, message: &str) -> FileNote {
        FileNote { tag: Some(NoteTag::OtherRange), ..self.excerpt.note(message) }
    }

    /// The options that keep the names, and start the data after a row.
    fn format_skip_options(&self, last: &Record<'_>) -> String {
        let count = self.excerpt.line_number(last.end).unwrap_or(1) - 1;
        let names: Vec<String> = self.names.iter().map(|name| quote_literal(name)).collect();
        format!("skip => {count}, header => false, names => [{}]", names.join(", "))
    }

    fn line_of(&self, record: &Record<'_>) -> Vec<u8> {
        trim_line_ending(&self.excerpt.text[record.start..record.end]).to_vec()
    }

    fn find_totals(&self, rows: &[&Record<'_>], quoting: Quoting) -> Totals {
        let ends_with_count = rows.last().is_some_and(|row| row.cell(0).starts_with('('));
        if !ends_with_count && rows.iter().all(|row| find_label(row).is_none()) {
            return Totals::default();
        }
        let mut scan = TotalScan::new(quoting);
        scan.add_rows(rows, self.excerpt);
        scan.finish()
    }

    /// Chooses the rules for repeated headers, comments and empty rows.
    fn choose_filter(
        &self,
        records: &[Record<'_>],
        table: Table<'_>,
        notes: &mut Vec<FileNote>,
    ) -> RowFilter {
        let (text, width) = (self.excerpt.text, table.width);
        let commented_width = self.has_comments.then_some(width);
        let mut filter = RowFilter { commented_width, ..RowFilter::default() };
        if self.header.last().is_some_and(|names| is_unlike_data(names, records)) {
            filter.header_lines = self.header.iter().map(|record| self.line_of(record)).collect();
        }
        let Some(first) = self.header.last().or(records.first()).filter(|_| width > 1) else {
            return filter;
        };
        if !self.cut && !records.iter().any(Record::is_empty) {
            return filter;
        }
        let rows = filter.select(records, text);
        let body = &rows[..rows.len() - footer::count_candidates(&rows, width)];
        let body = if body.is_empty() { &rows[..] } else { body };
        let is_key = |idx: &usize| {
            let is_filled = |row: &Record<'_>| !row.cell(*idx).is_empty() || row.is_empty();
            body.iter().all(|row| is_filled(row) || find_label(row).is_some())
        };
        let keys: Vec<usize> = (0..width).filter(is_key).collect();
        let empty_count = body.iter().filter(|row| row.is_empty()).count();
        let is_rare = empty_count <= SPACER_ROWS_MAX || empty_count * 4 <= body.len();
        // A program cannot write a row of NULL strings in any other way, so in a table of strings
        // only the line endings, byte order mark or title of an export show that it is spacing.
        let is_export = text[..first.end].ends_with(b"\r\n") || self.excerpt.offset > 0;
        let is_typed = |idx: &usize| {
            let is_value = |row: &&Record<'_>| {
                let cell = row.cell(*idx);
                find_label(row).is_none() && !is_sentence(cell) && !is_dashes(cell)
            };
            columns::is_typed(&rows.iter().copied().filter(is_value).collect::<Vec<_>>(), *idx)
        };
        let has_key = keys.iter().any(|idx| is_export || is_typed(idx))
            && !rows.iter().any(|row| table.quoting.is_marked(row, text));
        if has_key && is_rare && rows.iter().any(|row| !row.is_empty()) {
            let quotes_all =
                !table.quoting.can_mark() && text.get(first.start) == self.dialect.quote.as_ref();
            filter.empty_rows = Some(EmptyRows::new(self.dialect, width, quotes_all));
        } else if let Some(row) =
            body.iter().find(|row| row.is_empty() && !table.quoting.is_marked(row, text))
        {
            let condition = match keys.first() {
                Some(idx) => format!("{} IS NOT NULL", quote_name(&self.names[*idx])),
                None => "concat(*COLUMNS(*)) <> ''".to_string(),
            };
            notes.push(self.excerpt.note(&format!(
                "{} has only empty fields; such rows were read as data; to exclude them: WHERE \
                 {condition}",
                self.excerpt.describe_line(row.start)
            )));
        }
        filter
    }

    /// The rows of dashes, units or labels that follow the header.
    fn find_subheaders<'r, 't>(
        &self,
        records: &'r [Record<'t>],
        filter: &RowFilter,
        table: Table<'_>,
        notes: &mut Vec<FileNote>,
    ) -> Vec<&'r Record<'t>> {
        let mut data = filter.select(records, self.excerpt.text);
        let count = if self.header.is_empty() { 0 } else { subheader::count_candidates(&data) };
        let mut candidates: Vec<&'r Record<'t>> = data.drain(..count).collect();
        if candidates.is_empty() {
            return candidates;
        }
        // Later pages of a report repeat the subheaders along with the header.
        let header = self.header.last().map(|names| &names.values);
        if records.iter().any(|row| Some(&row.values) == header) {
            data.retain(|row| !candidates.iter().any(|candidate| candidate.values == row.values));
        }
        let body_len = data.len() - footer::count_candidates(&data, table.width);
        if body_len > 0 {
            data.truncate(body_len);
            data.retain(|row| find_label(row).is_none() && !row.is_empty());
        }
        let is_subheader =
            |idx: &usize| self.report_subheader(&candidates[*idx..], &data, table, notes);
        let count = (0..candidates.len()).take_while(is_subheader).count();
        candidates.truncate(count);
        candidates
    }

    /// Returns whether the first of `rows` is a subheader, and adds a note unless it is clearly data.
    fn report_subheader(
        &self,
        rows: &[&Record<'_>],
        data: &[&Record<'_>],
        table: Table<'_>,
        notes: &mut Vec<FileNote>,
    ) -> bool {
        let row = rows[0];
        let verdict = subheader::judge_subheader(row, data);
        if verdict == Verdict::Data || table.quoting.is_marked(row, self.excerpt.text) {
            return false;
        }
        let line = self.excerpt.describe_line(row.start);
        let lines_before = |offset| self.excerpt.line_number(offset).unwrap_or(1) - 1;
        let as_header = match subheader::is_units_row(row) {
            true => String::new(),
            false => format!("; if it is the header: skip => {}", lines_before(row.start)),
        };
        let message = if verdict == Verdict::Skip {
            format!(
                "skipped {line} below the header{as_header}; to keep every row: skip_footer => 0"
            )
        } else {
            let is_doubtful =
                |row: &&&Record<'_>| subheader::judge_subheader(row, data) != Verdict::Data;
            let count = rows.iter().take_while(is_doubtful).count();
            format!(
                "{line} may be a row of units or labels, but was read as data{as_header}; to skip \
                 {}: {}",
                if count == 1 { "it".to_string() } else { format!("{count} such rows") },
                self.format_skip_options(rows[count - 1])
            )
        };
        notes.push(self.excerpt.note(&message));
        verdict == Verdict::Skip
    }
}

/// Whether the first row may be the total of rows that go on after the sample.
fn starts_with_total(rows: &[&Record<'_>]) -> bool {
    let Some((first, below)) = rows.split_first() else { return false };
    let group_len = || below.iter().take_while(|row| find_label(row).is_none()).count();
    find_label(first).is_some() && may_be_total(first, &below[..group_len()])
}

/// Whether a row that equals the header must be a repetition. It could be data if the names are
/// numbers or occur as values, and in a list of words.
fn is_unlike_data(names: &Record<'_>, records: &[Record<'_>]) -> bool {
    let shares_first_name =
        |row: &Record<'_>| row.cell(0) == names.cell(0) && row.cell(1) != names.cell(1);
    let width = names.values.len();
    let is_above_values = |(idx, name): (usize, &str)| {
        !columns::is_typed_value(name) && columns::is_mostly_typed(records, idx)
    };
    names.filled().any(|(_, name)| !columns::is_typed_value(name))
        && (width > 1 && !records.iter().any(shares_first_name)
            || names.filled().any(is_above_values))
}
