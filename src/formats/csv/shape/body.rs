//! Body detection: separates the data rows of a sample from the other lines below the header.

use super::footer::{self, Ending, Footer};
use super::row_filter::{EmptyRows, RowFilter};
use super::totals::{Subtotals, Verdict, find_label, find_subtotals, judge_total};
use super::{Excerpt, Shape, columns, subheader, trim_line_ending};
use crate::common::notes::FileNote;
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
}

/// The data of a sample.
pub(in crate::formats::csv) struct Body<'a> {
    pub(in crate::formats::csv) rows: Vec<Record<'a>>,
    /// The offset in the excerpt at which the reader starts.
    pub(in crate::formats::csv) start: usize,
    pub(in crate::formats::csv) shape: Shape,
}

impl Sample<'_> {
    /// Finds the data among the records below the header. The excerpt starts at `file_offset`.
    pub(in crate::formats::csv) fn find_body<'r>(
        &self,
        mut records: Vec<Record<'r>>,
        file_offset: u64,
        options: &CsvOptions,
        notes: &mut Vec<FileNote>,
    ) -> Body<'r> {
        let (text, width) = (self.excerpt.text, self.names.len());
        let mut start = self.header.last().map_or(0, |record| record.end);
        if options.skip_footer == Some(0) {
            return Body { rows: records, start, shape: Shape::default() };
        }
        let specified = options.skip_footer.filter(|_| !self.cut).map(|count| {
            let ending = Ending::specified(text, self.dialect.newline, count);
            Ending::specified_at(ending.and_then(|ending| ending.footer).unwrap_or(0).max(start))
        });
        if let Some(end) = specified.and_then(|ending| ending.footer) {
            records.retain(|record| record.start < end);
        }
        let mut filter = self.choose_filter(&records, notes);
        let mut rows: Vec<&Record<'_>> =
            records.iter().filter(|row| filter.keeps(row, text)).collect();
        let candidate_count =
            if self.header.is_empty() { 0 } else { subheader::count_candidates(&rows) };
        let candidates: Vec<&Record<'_>> = rows.drain(..candidate_count).collect();
        // Later pages of a report repeat the subheaders along with the header.
        rows.retain(|row| !candidates.iter().any(|candidate| candidate.values == row.values));
        if width > 1 {
            let body_len = rows.len() - footer::count_candidates(&rows, width);
            self.choose_subtotals(&rows[..body_len], &mut filter, notes);
        }
        if filter.needs_fields() {
            rows.retain(|row| filter.keeps(row, text));
        }
        let ending = match specified {
            Some(ending) => ending,
            None => footer::find_ending(&rows, width, !self.cut),
        };
        // A cut sample can end inside the footer, which must not affect the types either.
        let end = ending.footer.unwrap_or(text.len());
        rows.retain(|row| row.start < end);
        let subheaders = self.find_subheaders(&candidates, &rows, notes);
        filter.header_lines.extend(subheaders.iter().map(|row| self.line_of(row)));
        start = subheaders.last().map_or(start, |row| row.end);
        if subheaders.len() == candidates.len() {
            start = self.find_leading_total(&rows, notes).unwrap_or(start);
        }
        let footer = if self.cut {
            Footer::Pending { line_count: options.skip_footer }
        } else {
            notes.extend(ending.notes(self.excerpt));
            ending.to_footer(self.excerpt, file_offset)
        };
        records.retain(|row| (start..end).contains(&row.start) && filter.keeps(row, text));
        Body { rows: records, start, shape: Shape { filter, footer, field_list: None } }
    }

    fn line_of(&self, record: &Record<'_>) -> Vec<u8> {
        trim_line_ending(&self.excerpt.text[record.start..record.end]).to_vec()
    }

    /// Chooses the rules for repeated headers and empty rows.
    fn choose_filter(&self, records: &[Record<'_>], notes: &mut Vec<FileNote>) -> RowFilter {
        let width = self.names.len();
        let mut filter = RowFilter::default();
        if self.header.last().is_some_and(|names| is_unlike_data(names, records)) {
            filter.header_lines = self.header.iter().map(|record| self.line_of(record)).collect();
        }
        let Some(first) = self.header.last().or(records.first()).filter(|_| width > 1) else {
            return filter;
        };
        if !self.cut && !records.iter().any(Record::is_empty) {
            return filter;
        }
        if are_empty_rows_spacing(records, width) {
            filter.empty_rows = Some(EmptyRows::new(self.dialect, width, &self.line_of(first)));
        } else if let Some(row) = records.iter().find(|row| row.is_empty()) {
            notes.push(self.excerpt.note(&format!(
                "{} has only empty fields; such rows were read as data",
                self.excerpt.describe_line(row.start)
            )));
        }
        filter
    }

    fn choose_subtotals(
        &self,
        rows: &[&Record<'_>],
        filter: &mut RowFilter,
        notes: &mut Vec<FileNote>,
    ) {
        match find_subtotals(rows) {
            Subtotals::None => {}
            Subtotals::Skip(pattern) => filter.subtotals = Some(pattern),
            Subtotals::Doubtful { row, column } => {
                notes.push(self.report_possible_total(rows[row], column));
            }
        }
    }

    fn report_possible_total(&self, row: &Record<'_>, column: usize) -> FileNote {
        let name = self.names.get(column).map_or("", String::as_str).replace('"', "\"\"");
        self.excerpt.note(&format!(
            "{} may be a total, but was read as data; to exclude it: WHERE \"{name}\" IS DISTINCT \
             FROM {}",
            self.excerpt.describe_line(row.start),
            quote_literal(&row.values[column])
        ))
    }

    /// The first of the candidates that are subheaders.
    fn find_subheaders<'r>(
        &self,
        candidates: &[&'r Record<'r>],
        data: &[&Record<'_>],
        notes: &mut Vec<FileNote>,
    ) -> Vec<&'r Record<'r>> {
        let mut subheaders = Vec::new();
        for &row in candidates {
            let line = self.excerpt.describe_line(row.start);
            let number = self.excerpt.line_number(row.start).unwrap_or(1);
            let as_header = match subheader::is_units_row(row) {
                true => String::new(),
                false => format!("; if it is the header: skip => {}", number - 1),
            };
            match subheader::judge_subheader(row, data) {
                Verdict::Skip => notes.push(self.excerpt.note(&format!(
                    "skipped {line} below the header{as_header}; to keep every row: skip_footer \
                     => 0"
                ))),
                Verdict::Doubtful => {
                    notes.push(self.excerpt.note(&format!(
                        "{line} has words above columns of numbers or dates, but was read as \
                         data{as_header}; to skip it: skip => {number}, header => false, names => \
                         [...]"
                    )));
                    break;
                }
                Verdict::Data => break,
            }
            subheaders.push(row);
        }
        subheaders
    }

    /// The end of a total that precedes the rows it sums.
    fn find_leading_total(&self, rows: &[&Record<'_>], notes: &mut Vec<FileNote>) -> Option<usize> {
        let (first, others) = rows.split_first().filter(|_| self.names.len() > 1)?;
        let (column, _) = find_label(first)?;
        if others.is_empty() || others.iter().any(|row| row.cell(column) == first.cell(column)) {
            return None;
        }
        match judge_total(first, others, !self.cut) {
            Verdict::Data => None,
            Verdict::Doubtful => {
                notes.push(self.report_possible_total(first, column));
                None
            }
            Verdict::Skip => {
                notes.push(self.excerpt.note(&format!(
                    "skipped {} as a total; to keep every row: skip_footer => 0",
                    self.excerpt.describe_line(first.start)
                )));
                Some(first.end)
            }
        }
    }
}

/// Whether a row that equals the header must be a repetition. It could be data if the names are
/// numbers or occur as values, and in a list of words.
fn is_unlike_data(names: &Record<'_>, records: &[Record<'_>]) -> bool {
    let shares_first_name =
        |row: &Record<'_>| row.cell(0) == names.cell(0) && row.cell(1) != names.cell(1);
    let width = names.values.len();
    names.filled().any(|(_, name)| !columns::is_typed_value(name))
        && (width > 1 && !records.iter().any(shares_first_name)
            || (0..width).any(|idx| columns::is_mostly_typed(records, idx)))
}

/// Whether rows without values are left over from a spreadsheet, and not rows of NULLs. They are
/// data where every column has NULLs in other rows too, and where they are frequent.
fn are_empty_rows_spacing(records: &[Record<'_>], width: usize) -> bool {
    let all: Vec<&Record<'_>> = records.iter().collect();
    let body = match all.len() - footer::count_candidates(&all, width) {
        0 => return records.is_empty() || records.iter().any(|row| !row.is_empty()),
        len => &records[..len],
    };
    let empty_count = body.iter().filter(|row| row.is_empty()).count();
    let has_key = (0..width).any(|idx| {
        let is_filled = |row: &Record<'_>| !row.cell(idx).is_empty() || row.is_empty();
        body.iter().all(|row| is_filled(row) || find_label(row).is_some())
    });
    has_key && (empty_count <= SPACER_ROWS_MAX || empty_count * 4 <= body.len())
}
