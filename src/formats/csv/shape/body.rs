//! Body detection: separates the data rows of a sample from the other lines below the header.

use swath_common::error::Suits;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteTag, RowsNote};
use swath_common::units::quote_literal;

use super::footer::{self, Ending, Footer, Table};
use super::labels::find_categories;
use super::late::LabelWatch;
use super::lookalikes::Lookalikes;
use super::quoting::Quoting;
use super::row_filter::{EmptyRows, RowFilter};
use super::sum_search::{SumSearch, may_be_sum};
use super::summary::Suspects;
use super::total_rows::find_total;
use super::totals::{TotalScan, Totals, find_label, may_be_total};
use super::{
    Excerpt, Shape, Verdict, columns, details, subheader, trim_line_ending, with_keep_hint,
};
use crate::csv::dialect::{CsvOptions, Dialect, TotalRows};
use crate::csv::sniff::sample::Record;
use crate::csv::sniff::votes::has_typed_value;
use crate::csv::table_words::{is_dashes, is_sentence};

/// Up to this many empty rows between the data rows are spacing, however small the table is.
const SPACER_ROWS_MAX: usize = 3;

/// Sums are always looked for in about this many of the first cells. A table that has subtotals
/// shows one there, or ends with one.
const SEARCHED_CELLS_MAX: usize = 2000;
const SEARCHED_ROWS_MIN: usize = 30;

pub(super) fn count_searched_rows(width: usize) -> usize {
    (SEARCHED_CELLS_MAX / width.max(1)).max(SEARCHED_ROWS_MIN)
}

/// The start of a file, split into records whose offsets refer to the excerpt.
pub(in crate::csv) struct Sample<'a> {
    pub(in crate::csv) excerpt: &'a Excerpt<'a>,
    /// Whether the file continues after the excerpt.
    pub(in crate::csv) truncated: bool,
    pub(in crate::csv) dialect: &'a Dialect,
    /// The records that name the columns.
    pub(in crate::csv) header: &'a [Record<'a>],
    pub(in crate::csv) names: &'a [String],
    /// Whether only quotes distinguish the header from the rows, so that a row may equal it.
    pub(in crate::csv) is_header_like_rows: bool,
    /// Whether a comment was detected above the header.
    pub(in crate::csv) has_comments: bool,
    /// The offset of a later line that may be the real header.
    pub(in crate::csv) later_header: Option<usize>,
    /// The totals of the whole file, if it is longer than the sample and they have been checked.
    pub(in crate::csv) totals: Option<&'a Totals>,
}

/// The data of a sample.
pub(in crate::csv) struct Body<'a> {
    pub(in crate::csv) rows: Vec<Record<'a>>,
    /// The offset in the excerpt at which the reader starts.
    pub(in crate::csv) start: usize,
    pub(in crate::csv) shape: Shape,
    /// Whether the sample has totals, so that the rest of the file must be checked too.
    pub(in crate::csv) needs_totals: bool,
}

impl Sample<'_> {
    /// Finds the data among the records below the header.
    pub(in crate::csv) fn find_body<'r>(
        &self,
        mut records: Vec<Record<'r>>,
        options: &CsvOptions,
        notes: &mut Vec<FileNote>,
    ) -> Body<'r> {
        let (excerpt, text) = (self.excerpt, self.excerpt.text);
        let mut start = self.header.last().map_or(0, |record| record.end);
        if options.skip_footer == Some(0) {
            return self.keep_lines(records, start, options);
        }
        let specified = options.skip_footer.filter(|_| !self.truncated).map(|count| {
            Ending::find_last_lines(text, self.dialect.newline, count).unwrap_or(0).max(start)
        });
        records.retain(|record| specified.is_none_or(|end| record.start < end));
        let quoting = match options.quotes_all_strings {
            true => Quoting::default(),
            false => Quoting::detect(self.dialect, self.header, &records, text),
        };
        let keeps_totals = options.totals == Some(TotalRows::Keep);
        let table = Table { dialect: self.dialect, width: self.names.len(), quoting, keeps_totals };
        let mut filter = self.choose_filter(&records, table, notes);
        let subheaders = self.find_subheaders(&records, &filter, table, notes);
        filter.header_lines.extend(subheaders.iter().map(|row| self.line_of(row)));
        start = subheaders.last().map_or(start, |row| row.end);
        let rows = filter.select(&records, text);
        let formula_totals = options.formula_totals.clone();
        let sampled = self.find_totals(&rows, table, &formula_totals);
        let total_rows = options.totals;
        let mut shape = Shape { filter, quoting, formula_totals, total_rows, ..Shape::default() };
        if self.truncated && !sampled.has_matches {
            shape.categories = find_categories(self.dialect, &text[start..]);
        }
        let suspects = (self.truncated && self.totals.is_none() && !keeps_totals)
            .then(|| self.find_suspects(&rows, &sampled, &shape))
            .flatten();
        let needs_totals = suspects.is_some();
        shape.suspects = suspects.unwrap_or_default();
        shape.has_checked_totals = self.totals.is_some_and(|all| !all.is_partial);
        shape.add_totals(self.totals.cloned().unwrap_or(sampled));
        // A truncated sample can end inside the footer, which must not affect the types either.
        let ending = match specified {
            Some(end) => Ending::specified(end),
            // The lines after a malformed record are unknown.
            None if !self.truncated
                && !table.is_end(&text[records.last().map_or(start, |row| row.end)..]) =>
            {
                Ending::default()
            }
            None => table.find_ending(&rows, excerpt, &shape.unreported_totals),
        };
        if self.truncated {
            shape.footer = Footer::Pending { line_count: options.skip_footer };
        } else {
            ending.apply(excerpt, &mut shape);
            if specified.is_none() {
                shape.lookalikes =
                    Lookalikes::find(&rows, &shape.unreported_totals, &ending, excerpt);
            }
            notes.extend(shape.report_totals(excerpt.file_name, self.names));
            notes.extend(ending.notes(excerpt));
        }
        shape.lookalikes.may_have_null_rows = subheaders.is_empty()
            && self.header.last().or(records.first()).is_some_and(|it| !self.is_export(it))
            && (self.truncated || records.iter().any(Record::is_empty));
        let end = ending.footer.unwrap_or(text.len());
        records.retain(|row| {
            let offset = excerpt.offset + row.start as u64;
            let skipped =
                shape.filter.classify(&text[row.start..row.end], offset, row.values.len());
            (start..end).contains(&row.start) && skipped.is_none()
        });
        let later_header = self.report_later_header(&records, options);
        notes.extend(later_header.or_else(|| self.report_details(&records)));
        Body { rows: records, start, shape, needs_totals }
    }

    /// The data with `skip_footer => 0`, from which only `totals => 'skip'` removes rows.
    fn keep_lines<'r>(
        &self,
        mut rows: Vec<Record<'r>>,
        start: usize,
        options: &CsvOptions,
    ) -> Body<'r> {
        let mut shape = Shape::default();
        if options.totals != Some(TotalRows::Skip) {
            return Body { rows, start, shape, needs_totals: false };
        }
        shape.total_rows = options.totals;
        shape.formula_totals.clone_from(&options.formula_totals);
        let totals = self.totals.cloned().unwrap_or_else(|| {
            let mut scan = TotalScan::new(shape.quoting, &shape.formula_totals);
            scan.add_rows(&Vec::from_iter(&rows), self.excerpt);
            scan.finish()
        });
        shape.suspects = Suspects::for_all_columns(self.names.len(), totals.has_doubts);
        rows.retain(|row| {
            find_total(&totals.rows, self.excerpt.offset + row.start as u64).is_none()
        });
        shape.add_totals(totals);
        Body { rows, start, shape, needs_totals: self.truncated && self.totals.is_none() }
    }

    /// What a truncated sample asks of a check of the whole file, if it needs one.
    fn find_suspects(
        &self,
        rows: &[&Record<'_>],
        sampled: &Totals,
        shape: &Shape,
    ) -> Option<Suspects> {
        let width = self.names.len();
        let has_doubts = sampled.has_doubts;
        // No reader may return a row before it is known whether that is a total.
        if shape.total_rows == Some(TotalRows::Skip) {
            return Some(Suspects::for_all_columns(width, has_doubts));
        }
        let lines = rows.first()?.start..rows.last()?.end;
        let has_first_sum = starts_with_sum(rows);
        let reads_all = !sampled.is_empty() && !sampled.is_own_output
            || starts_with_total(rows) && !shape.quoting.is_marked(rows[0], self.excerpt.text)
            || has_first_sum
            || !shape.formula_totals.is_empty()
            || LabelWatch::new(self.dialect, width, shape).find(self.excerpt.text, lines).is_some();
        (reads_all || has_doubts).then(|| {
            let first = rows.iter().take(usize::from(has_first_sum || has_doubts));
            let labeled = rows.iter().filter(|row| find_label(row).is_some());
            let suspects = Suspects::new(width, first.chain(labeled).copied());
            Suspects { has_doubts, has_only_doubts: !reads_all, ..suspects }
        })
    }

    fn report_later_header(&self, rows: &[Record<'_>], options: &CsvOptions) -> Option<FileNote> {
        let idx = rows.iter().position(|row| Some(row.start) == self.later_header)?;
        if has_only_null_names(&rows[idx], &rows[idx + 1..], options) {
            return None;
        }
        // If only labels lie between the first header and the data, its names may be the better
        // ones.
        let labels = &rows[..rows.iter().position(has_typed_value).unwrap_or(0)];
        let start = rows[idx].start;
        let mut doubt = self.with_header_at(Doubt::new(Doubted::Contents), "to use it", start);
        if let Some(last) = labels.last().filter(|_| labels.len() > idx && !self.header.is_empty())
        {
            doubt = self.with_data_after(doubt, "to keep the current names", last);
        }
        let has_width = |row: &Record<'_>| row.values.len() == self.names.len();
        if options.takes_any_width() || rows[..=idx].iter().all(has_width) {
            doubt = with_every_row(doubt);
        }
        let message = format!("{} may be the header", self.excerpt.describe_line(start));
        Some(self.excerpt.doubt(start, &message, doubt))
    }

    fn report_details(&self, rows: &[Record<'_>]) -> Option<FileNote> {
        let [first, .., last] = &rows[..details::count_detail_rows(rows)] else { return None };
        let message = format!(
            "{} to {} may describe the table",
            self.excerpt.describe_line(first.start),
            self.excerpt.describe_line(last.start),
        );
        let doubt = self.with_data_after(Doubt::new(Doubted::Contents), "to skip them", last);
        Some(self.excerpt.doubt(first.start, &message, with_every_row(doubt)))
    }

    /// Adds the option that makes the line at an offset the header.
    fn with_header_at(&self, doubt: Doubt, purpose: &str, offset: usize) -> Doubt {
        let count = self.count_lines_before(offset).to_string();
        doubt.with_options(purpose, &[("skip", &count)], Suits::OneFile)
    }

    /// Adds the options that keep the names, and start the data after a row.
    fn with_data_after(&self, doubt: Doubt, purpose: &str, last: &Record<'_>) -> Doubt {
        let count = self.count_lines_before(last.end).to_string();
        let names: Vec<String> = self.names.iter().map(|name| quote_literal(name)).collect();
        let names = format!("[{}]", names.join(", "));
        let options = [("skip", count.as_str()), ("header", "false"), ("names", names.as_str())];
        doubt.with_options(purpose, &options, Suits::OneFile)
    }

    fn count_lines_before(&self, offset: usize) -> u64 {
        self.excerpt.line_number(offset).unwrap_or(1) - 1
    }

    /// Whether the file has the line endings, byte order mark or title of a spreadsheet's export.
    fn is_export(&self, first: &Record<'_>) -> bool {
        self.excerpt.text[..first.end].ends_with(b"\r\n") || self.excerpt.offset > 0
    }

    fn line_of(&self, record: &Record<'_>) -> Vec<u8> {
        trim_line_ending(&self.excerpt.text[record.start..record.end]).to_vec()
    }

    fn find_totals(&self, rows: &[&Record<'_>], table: Table<'_>, formulas: &[u64]) -> Totals {
        if table.keeps_totals {
            return Totals::default();
        }
        let ends_with_count = rows.last().is_some_and(|row| row.cell(0).starts_with('('));
        let count = count_searched_rows(table.width);
        let mut search = SumSearch::default();
        search.add_rows(&rows[..count.min(rows.len())], self.excerpt);
        // The search has already looked for labels in its rows.
        let unsearched = rows.iter().skip(if search.may_have_label() { 0 } else { count });
        let data = || &rows[..rows.len() - footer::count_candidates(rows, table.width)];
        let ends_with_total = || {
            let Some((last, others)) = data().split_last() else { return false };
            may_be_sum(last, others.iter().rev().copied())
        };
        let may_have_totals = ends_with_count
            || !formulas.is_empty()
            || unsearched.copied().any(|row| find_label(row).is_some())
            || !search.finish().is_empty()
            || rows.len() > count
                && !self.truncated
                && (starts_with_sum(rows) || ends_with_total());
        if !may_have_totals {
            return Totals::default();
        }
        let mut scan = TotalScan::new(table.quoting, formulas);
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
        if !self.is_header_like_rows
            && self.header.last().is_some_and(|names| is_unlike_data(names, records))
        {
            filter.header_lines = self.header.iter().map(|record| self.line_of(record)).collect();
        }
        let Some(first) = self.header.last().or(records.first()).filter(|_| width > 1) else {
            return filter;
        };
        if !self.truncated && !records.iter().any(Record::is_empty) {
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
        // it is spacing only in an export.
        let is_export = self.is_export(first);
        let is_typed = |idx: &usize| {
            let is_value = |row: &&Record<'_>| {
                let cell = row.cell(*idx);
                find_label(row).is_none() && !is_sentence(cell) && !is_dashes(cell)
            };
            columns::is_typed(&rows.iter().copied().filter(is_value).collect::<Vec<_>>(), *idx)
        };
        if table.quoting.has_mark(records, text) {
            return filter;
        }
        let has_key = keys.iter().any(|idx| is_export || is_typed(idx));
        if has_key && is_rare && rows.iter().any(|row| !row.is_empty()) {
            let quotes_all =
                !table.quoting.can_mark() && text.get(first.start) == self.dialect.quote.as_ref();
            filter.empty_rows = Some(EmptyRows::new(self.dialect, width, quotes_all));
        } else if let Some(row) = body.iter().find(|row| row.is_empty()) {
            let line = self.excerpt.describe_line(row.start);
            let message = format!("{line} has only empty fields; such rows were read as data");
            notes.push(self.excerpt.rows_note(RowsNote::KeptEmpty, &message));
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
        // The label of a total says nothing about the type of its column.
        let totals = self.find_totals(&data, Table { keeps_totals: false, ..table }, &[]);
        data.retain(|row| {
            find_total(&totals.rows, self.excerpt.offset + row.start as u64).is_none()
        });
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

    /// Returns whether the first of `rows` is a subheader, and adds a note unless it is clearly
    /// data.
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
        // The doubt about a later header covers the rows up to it.
        if verdict == Verdict::Doubtful && self.later_header.is_some_and(|at| at >= row.start) {
            return false;
        }
        let line = self.excerpt.describe_line(row.start);
        let may_be_header = !subheader::is_units_row(row);
        if verdict == Verdict::Skip {
            let message = format!("skipped {line} below the header");
            let mut note = self.excerpt.rows_note(RowsNote::SkippedUnits, &message);
            if may_be_header {
                let option = format!("skip => {}", self.count_lines_before(row.start));
                note = note.with_options("to use it as the header", option);
            }
            notes.push(with_keep_hint(note));
            return true;
        }
        let is_doubtful =
            |row: &&&Record<'_>| subheader::judge_subheader(row, data) != Verdict::Data;
        let count = rows.iter().take_while(is_doubtful).count();
        let what = if count == 1 { "it".to_string() } else { format!("{count} such rows") };
        let mut doubt = Doubt::new(Doubted::Contents);
        if may_be_header {
            doubt = self.with_header_at(doubt, "to use it as the header", row.start);
        }
        doubt = self.with_data_after(doubt, &format!("to skip {what}"), rows[count - 1]);
        let message = format!("{line} may be a row of units or labels");
        let note = self.excerpt.doubt(row.start, &message, with_every_row(doubt));
        notes.push(FileNote { tag: Some(NoteTag::Rows(RowsNote::KeptUnits)), ..note });
        false
    }
}

/// Adds the option that reads all lines below the header as rows.
fn with_every_row(doubt: Doubt) -> Doubt {
    doubt.with_options("to keep every row", &[("skip_footer", "0")], Suits::OneFile)
}

/// Whether a row resembles a header only because it has `nullstr` values above typed columns.
fn has_only_null_names(row: &Record<'_>, below: &[Record<'_>], options: &CsvOptions) -> bool {
    let Some(null_words) = &options.null_words else { return false };
    let is_name = |&(idx, cell): &(usize, &str)| {
        !columns::is_typed_value(cell) && columns::is_mostly_typed(below, idx)
    };
    let mut names = row.filled().filter(is_name).peekable();
    names.peek().is_some() && names.all(|(_, cell)| null_words.iter().any(|word| word == cell))
}

/// Whether the first row may be the total of rows that go on after the sample.
fn starts_with_total(rows: &[&Record<'_>]) -> bool {
    let Some((first, below)) = rows.split_first() else { return false };
    let group_len = || below.iter().take_while(|row| find_label(row).is_none()).count();
    find_label(first).is_some() && may_be_total(first, &below[..group_len()])
}

/// The same for a row that need not have a label.
fn starts_with_sum(rows: &[&Record<'_>]) -> bool {
    rows.split_first().is_some_and(|(first, below)| may_be_sum(first, below.iter().copied()))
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
