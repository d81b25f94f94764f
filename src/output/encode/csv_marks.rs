//! Marks: redundant quotes on the rows of a CSV file that the reader would otherwise skip.
//!
//! The reader skips totals, units, remarks, repeated headers and empty rows, but never a row with
//! redundant quotes. It finds most of these only at the start and the end of a file, so the rest of
//! a large result is examined only for the labels of totals.
//!
//! Invariant: a mark never changes a value. `""` is an empty string in a VARCHAR column, so an empty
//! row of strings is kept by a mark on another row.

use std::collections::BTreeSet;
use std::io;

use datafusion::arrow::array::{Array, AsArray, RecordBatch, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Float64Type};
use swath_formats::csv::shape::labels::{LABEL_CELLS_MAX, may_contain_label};
use swath_formats::csv::shape::quoting::{is_plain_word, is_unmarkable_label};
use swath_formats::csv::sniff::may_be_value;
use swath_formats::csv::table_words::{
    is_dashes, is_row_count, is_sentence, is_unit, starts_like_remark, total_label,
};

use crate::format::FileOptions;

/// At least the sample of the reader, in bytes and in rows.
const HEAD_LEN_BYTES: usize = 64 * 1024;
const HEAD_ROWS_MIN: usize = 16;
/// At least the longest footer. Any batch may be the last.
const TAIL_ROWS: usize = 64;
/// The delimiters that the reader may find in the values of a single column.
const DELIMITERS: [char; 5] = [',', ';', '\t', '|', '^'];

/// A row that is written with its strings in quotes.
pub(super) struct Mark {
    pub(super) row: usize,
    /// A column of numbers or dates whose NULL is written as `""`, which also means NULL there.
    pub(super) null_column: Option<usize>,
    /// A column whose number gets quotes, because those of the strings would be no mark.
    pub(super) number_column: Option<usize>,
    /// With FORCE_QUOTE, a column whose number is quoted unlike its other values.
    pub(super) inverted_column: Option<usize>,
}

impl Mark {
    pub(super) fn new(row: usize) -> Self {
        Mark { row, null_column: None, number_column: None, inverted_column: None }
    }
}

/// What a batch needs in order to be read back.
pub(super) struct Marks {
    pub(super) rows: Vec<Mark>,
    /// Whether all its values are NULL.
    pub(super) is_all_null: bool,
    /// Whether its last row needs a mark if the next batch has only NULLs.
    pub(super) is_last_undecided: bool,
}

/// Finds the rows to mark, batch by batch.
#[derive(Default)]
pub(super) struct Marker {
    delimiter: u8,
    has_header: bool,
    is_file: bool,
    forces_quotes: bool,
    /// After a byte order mark, or beside a column that looks like numbers or dates, the reader
    /// skips any empty row unless some early row has a mark.
    needs_early_mark: bool,
    has_early_mark: bool,
    row_count: usize,
    /// A lower bound of what has been written, until it exceeds the head.
    len_bytes: usize,
    /// The first column of numbers or dates that had a value. Without one, an empty row cannot be
    /// marked. The reader skips it at the end unless the last other row has a mark.
    typed_column: Option<usize>,
}

impl Marker {
    pub(super) fn new(delimiter: u8, options: &FileOptions, is_file: bool) -> Self {
        let has_header = !options.no_header;
        // Without a header, quotes could make the first row look like one.
        let needs_early_mark = options.has_byte_order_mark && has_header;
        let forces_quotes = options.quoted_columns.is_some();
        Marker {
            delimiter,
            has_header,
            is_file,
            forces_quotes,
            needs_early_mark,
            ..Marker::default()
        }
    }

    /// `is_short` tells that the marks will be dropped unless a row would be lost without them.
    pub(super) fn find_marks(&mut self, batch: &RecordBatch, is_short: bool) -> io::Result<Marks> {
        let rows = Rows::new(batch)?;
        self.typed_column = self.typed_column.or_else(|| rows.find_typed_column());
        let has_nulls = batch.columns().iter().all(|array| array.logical_null_count() > 0);
        // A batch without any value does not show which columns will have one.
        let is_all_null = batch.columns().iter().all(|it| it.logical_null_count() == it.len());
        let declared =
            batch.columns().iter().position(|it| is_all_null && is_scalar(it.data_type()));
        let null_column = self.typed_column.or(declared);
        let has_only_strings = rows.strings.len() == batch.num_columns();
        let tail_start = batch.num_rows().saturating_sub(TAIL_ROWS);
        let is_unmarkable = null_column.is_none() && batch.num_columns() > 1;
        let last_filled = (0..batch.num_rows()).rfind(|row| !rows.is_empty(*row));
        let last_filled = last_filled.filter(|_| is_unmarkable);
        let labeled = rows.find_labeled();
        let (mut marks, mut row) = (Vec::<Mark>::new(), 0);
        while row < batch.num_rows() {
            let position = self.row_count + row;
            let is_head = self.len_bytes <= HEAD_LEN_BYTES || position < HEAD_ROWS_MIN;
            if is_head {
                self.len_bytes +=
                    batch.num_columns() + rows.cells(row).map(str::len).sum::<usize>();
            } else if !has_nulls && !has_only_strings {
                let next = labeled.range(row..).next().map_or(tail_start, |it| tail_start.min(*it));
                row = row.max(next);
            }
            let is_marked = has_nulls && null_column.is_some() && rows.is_empty(row)
                || has_only_strings && rows.repeats_header(row)
                || (is_head || row >= tail_start) && rows.is_like_total(row)
                || labeled.contains(&row)
                || last_filled == Some(row) && row + 1 < batch.num_rows()
                || position == 0 && rows.is_like_subheader()
                || row + 1 == batch.num_rows() && rows.is_like_remark(row);
            if is_marked {
                marks.push(Mark {
                    row,
                    null_column: null_column.filter(|_| rows.count_values(row) <= 1),
                    number_column: rows
                        .find_number_to_mark(row, self.delimiter, is_short)
                        .filter(|_| self.has_header || position > 0),
                    inverted_column: (self.forces_quotes && rows.has_label(row))
                        .then(|| rows.find_any_number(row))
                        .flatten()
                        .filter(|_| self.has_header || position > 0),
                });
            }
            row += 1;
        }
        if self.is_file
            && self.has_header
            && let Some((row, column)) = rows.find_grand_total(is_short)
            && let Err(at) = marks.binary_search_by_key(&row, |known| known.row)
        {
            let inverted_column = self.forces_quotes.then_some(column);
            marks.insert(
                at,
                Mark { number_column: Some(column), inverted_column, ..Mark::new(row) },
            );
        }
        if is_unmarkable && !self.has_early_mark {
            self.add_early_mark(&rows, &mut marks);
        }
        self.row_count += batch.num_rows();
        let is_last_undecided = last_filled.is_some_and(|last| {
            last + 1 == batch.num_rows() && marks.last().is_none_or(|mark| mark.row != last)
        });
        Ok(Marks { rows: marks, is_all_null, is_last_undecided })
    }

    /// Marks the first row that can show a mark, unless one of the first rows shows one.
    fn add_early_mark(&mut self, rows: &Rows<'_>, marks: &mut Vec<Mark>) {
        let typed_strings = rows.find_typed_strings();
        if !self.needs_early_mark && typed_strings.is_none() {
            return;
        }
        let delimiter = self.delimiter;
        let has_word = |row: usize| rows.has_plain_word(row, delimiter);
        // Without a header, quotes could make the first row look like one.
        let mut candidates =
            usize::from(!self.has_header && self.row_count == 0)..rows.batch.num_rows();
        let mark = match (candidates.clone().find(|row| has_word(*row)), typed_strings) {
            (Some(row), None) => Mark::new(row),
            (Some(row), Some(_)) if row < HEAD_ROWS_MIN => Mark::new(row),
            (_, Some(column)) => {
                let values = rows.batch.column(column);
                let Some(row) = candidates.find(|row| values.is_valid(*row)) else { return };
                Mark { number_column: Some(column), ..Mark::new(row) }
            }
            (None, None) => return,
        };
        self.has_early_mark = true;
        if !marks.iter().any(|known| known.row < mark.row + HEAD_ROWS_MIN && has_word(known.row)) {
            marks.retain(|known| known.row != mark.row);
            marks.insert(marks.partition_point(|known| known.row < mark.row), mark);
        }
    }
}

pub(super) fn is_scalar(data_type: &DataType) -> bool {
    data_type.is_numeric() || data_type.is_temporal() || *data_type == DataType::Boolean
}

/// Whether a string is read as a number or a date.
pub(super) fn is_typed(text: &str) -> bool {
    let is_padded = matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]);
    text.starts_with(|c: char| c.is_ascii_digit() || c == '-')
        && !is_padded
        && text.parse::<f64>().is_ok()
        || text.parse::<chrono::NaiveDate>().is_ok()
}

/// A batch with its string columns and their positions.
struct Rows<'a> {
    batch: &'a RecordBatch,
    strings: Vec<(usize, StringViewArray)>,
}

impl<'a> Rows<'a> {
    fn new(batch: &'a RecordBatch) -> io::Result<Self> {
        let mut strings = Vec::new();
        for (idx, array) in batch.columns().iter().enumerate() {
            let data_type: &DataType = match array.data_type() {
                DataType::Dictionary(_, values) => values,
                other => other,
            };
            if data_type.is_string() {
                let views = cast(array, &DataType::Utf8View).map_err(io::Error::other)?;
                strings.push((idx, views.as_string_view().clone()));
            }
        }
        Ok(Rows { batch, strings })
    }

    /// The strings of a row that are not NULL.
    fn cells(&self, row: usize) -> impl Iterator<Item = &str> {
        self.untrimmed_cells(row).map(str::trim)
    }

    fn untrimmed_cells(&self, row: usize) -> impl Iterator<Item = &str> {
        let columns = self.strings.iter().filter(move |(_, strings)| strings.is_valid(row));
        columns.map(move |(_, strings)| strings.value(row))
    }

    fn has_plain_word(&self, row: usize, delimiter: u8) -> bool {
        self.untrimmed_cells(row).any(|cell| is_plain_word(cell, delimiter))
    }

    /// The column of a number that can mark a total whose strings cannot. Quotes on other numbers
    /// than integers may be read with a note, so only a short result gets those.
    fn find_number_to_mark(&self, row: usize, delimiter: u8, is_short: bool) -> Option<usize> {
        let has_label = self.untrimmed_cells(row).any(|cell| is_unmarkable_label(cell, delimiter));
        if !has_label || self.has_plain_word(row, delimiter) {
            return None;
        }
        self.find_number(row, is_short)
    }

    /// The only row without a key, if it is like the grand total of a ROLLUP, and the column of a
    /// number that can mark it.
    fn find_grand_total(&self, is_short: bool) -> Option<(usize, usize)> {
        let keys = self.batch.columns().first().filter(|keys| keys.null_count() == 1)?;
        let row = (0..keys.len()).find(|row| keys.is_null(*row))?;
        if self.cells(row).next().is_some() {
            return None;
        }
        let column = self.find_number(row, true)?;
        let numbers = cast(self.batch.column(column), &DataType::Float64).ok()?;
        let numbers = numbers.as_primitive::<Float64Type>();
        let total = numbers.value(row).abs();
        // A long result keeps each of its marks, so it needs more evidence.
        let is_largest = numbers.iter().flatten().all(|number| number.abs() <= total);
        (is_short || is_largest).then_some((row, column))
    }

    fn has_label(&self, row: usize) -> bool {
        self.cells(row).any(|cell| total_label(cell).is_some())
    }

    /// The column of a number, or else of a string that is read as one.
    fn find_any_number(&self, row: usize) -> Option<usize> {
        self.find_number(row, true).or_else(|| {
            let mut columns = self.strings.iter();
            let found = columns.find(|(_, it)| it.is_valid(row) && is_typed(it.value(row)));
            found.map(|(idx, _)| *idx)
        })
    }

    fn find_number(&self, row: usize, is_short: bool) -> Option<usize> {
        let find = |has_type: fn(&DataType) -> bool| {
            let mut columns = self.batch.columns().iter().zip(self.batch.schema_ref().fields());
            // A name such as `2024` is recognized by quotes that the values below it do not have.
            columns.position(|(array, field)| {
                has_type(array.data_type()) && array.is_valid(row) && !may_be_value(field.name())
            })
        };
        find(DataType::is_integer).or_else(|| find(DataType::is_numeric).filter(|_| is_short))
    }

    fn has_values(&self, row: usize) -> impl Iterator<Item = bool> {
        let columns = self.batch.columns().iter();
        columns.map(move |array| array.is_valid(row) && *array.data_type() != DataType::Null)
    }

    fn count_values(&self, row: usize) -> usize {
        self.has_values(row).filter(|has_value| *has_value).count()
    }

    fn is_empty(&self, row: usize) -> bool {
        self.batch.num_columns() > 1 && self.has_values(row).all(|has_value| !has_value)
    }

    fn find_typed_column(&self) -> Option<usize> {
        let mut columns = self.batch.columns().iter();
        columns.position(|it| is_scalar(it.data_type()) && it.null_count() < it.len())
    }

    /// The first column of strings that will be read as numbers or dates.
    fn find_typed_strings(&self) -> Option<usize> {
        let mut columns = self.strings.iter().filter(|(_, it)| it.null_count() < it.len());
        columns.find(|(_, strings)| strings.iter().flatten().all(is_typed)).map(|(idx, _)| *idx)
    }

    fn repeats_header(&self, row: usize) -> bool {
        let mut columns = self.strings.iter().zip(self.batch.schema_ref().fields());
        columns.all(|((_, strings), field)| {
            strings.is_valid(row) && strings.value(row) == field.name()
        })
    }

    /// The rows that have the label of a total where the reader looks for one.
    fn find_labeled(&self) -> BTreeSet<usize> {
        const SEARCHED_ROW_LEN_MAX_BYTES: usize = 256;
        let is_label = |cell: &str| total_label(cell).is_some();
        let (mut labeled, mut filled_count) = (BTreeSet::new(), 0);
        for (idx, array) in self.batch.columns().iter().enumerate() {
            if filled_count == LABEL_CELLS_MAX || self.batch.num_columns() == 1 {
                break;
            }
            let mut is_filled = array.logical_null_count() == 0;
            if let Ok(at) = self.strings.binary_search_by_key(&idx, |(idx, _)| *idx) {
                let strings = &self.strings[at].1;
                // A view has the length of its string, and then its first bytes.
                is_filled &= strings.views().iter().all(|view| (*view >> 32) as u8 > b' ');
                // A slice may share the buffers of a much larger array.
                let len_bytes: usize = strings.data_buffers().iter().map(|it| it.len()).sum();
                if len_bytes > strings.len() * SEARCHED_ROW_LEN_MAX_BYTES
                    || may_contain_label(strings.views().inner().as_slice())
                    || strings.data_buffers().iter().any(|it| may_contain_label(it.as_slice()))
                {
                    let rows = (0..strings.len()).filter(|row| strings.is_valid(*row));
                    labeled.extend(rows.filter(|row| is_label(strings.value(*row).trim_ascii())));
                }
            }
            filled_count += usize::from(is_filled);
        }
        labeled
    }

    fn is_like_total(&self, row: usize) -> bool {
        match self.batch.num_columns() {
            1 => self.cells(row).any(|cell| cell.contains(DELIMITERS) || is_row_count(cell)),
            _ => self.cells(row).any(|cell| {
                total_label(cell).is_some() || cell.starts_with('(') && is_row_count(cell)
            }),
        }
    }

    /// Whether the first row has only units or dashes, or only words above several numbers.
    fn is_like_subheader(&self) -> bool {
        let count_numbers = |row| {
            self.cells(row).filter(|cell| cell.starts_with(|c: char| c.is_ascii_digit())).count()
        };
        let below = 1..self.batch.num_rows().min(HEAD_ROWS_MIN);
        let number_count = below.map(count_numbers).max();
        let has_units = self.cells(0).all(|cell| is_unit(cell) || is_dashes(cell))
            && number_count.map_or(self.cells(0).any(|cell| cell.len() > 1), |count| count > 0);
        let has_labels = count_numbers(0) == 0 && number_count > Some(1);
        self.cells(0).count() == self.count_values(0)
            && self.count_values(0) > 0
            && (self.cells(0).all(is_dashes) || has_units || has_labels)
    }

    /// Whether a row has a sentence and nothing else, or a label with its value.
    fn is_like_remark(&self, row: usize) -> bool {
        let Some(first) = self.cells(row).next() else { return false };
        match self.count_values(row) {
            _ if self.batch.num_columns() == 1 => starts_like_remark(first) || is_dashes(first),
            1 => is_sentence(first) || is_dashes(first) || is_row_count(first),
            _ => starts_like_remark(first),
        }
    }
}
