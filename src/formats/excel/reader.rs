//! Sheet reader: decodes the data rows of a sheet into record batches.
//!
//! Each column has two decoders, one for text cells in the notation of the column and one for
//! typed cells in SQL notation, and their arrays are merged.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, BooleanArray, Int64Array, RecordBatch, RecordBatchOptions, StringArray,
    new_null_array,
};
use datafusion::arrow::compute::kernels::zip::zip;
use datafusion::arrow::compute::{
    CastOptions, cast_with_options, filter_record_batch, is_not_null,
};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use swath_common::error::{Error, Place, Result, TypeMismatch};
use swath_common::notes::{Counts, NoteKind, Notes};
use swath_common::units::quote_literal;
use swath_common::values::parse::{Conversion, DateOrder, format_options};

use super::cells::{Cell, Kind};
use super::column::{ColumnCells, Value};
use super::range::cell_name;
use super::sheet::{Sheet, find_cell};
use super::workbook::Workbook;
use super::{SheetLayout, merged};
use crate::compression::Compression;
use crate::csv::decode::{ColumnBuilder, ColumnSpec};
use crate::csv::reader::shorten;
use crate::csv::reject::{OnError, Reject};
use crate::source_file::SourceFile;
use crate::{FileLayout, FormatDetails, ReadRequest, Rows, Wanted, iterate_batches};

/// Opens the sheets that inspection chose. They are read one after another.
pub(super) fn open(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    request: &Arc<ReadRequest>,
) -> Result<Rows> {
    let FormatDetails::Excel(details) = &layout.details else {
        return Err(Error::internal("a workbook has no sheet"));
    };
    let wanted = request.columns.iter().map(|wanted| match wanted {
        Wanted::Column(spec) => Some(spec),
        Wanted::RowNumber => None,
    });
    let wanted: Vec<Option<(ColumnSpec, usize)>> = wanted
        .chain(request.checked.iter().map(Some))
        .map(|spec| Some((spec?.clone(), layout.position_of_column(spec?)?)))
        .collect();
    let is_sheet = |it: &Option<(_, usize)>| {
        it.as_ref().is_some_and(|it| Some(it.1) == details.sheet_position)
    };
    let name_position = wanted.iter().position(is_sheet);
    let (file, request) = (Arc::clone(file), Arc::clone(request));
    let (compression, on_error, batch_rows) =
        (layout.compression, details.on_error, request.batch_rows);
    let open_sheet = move |details: &SheetLayout, positions: &[Option<usize>], row_count: i64| {
        let sheet = read_sheet(&file, compression, details);
        let sheet = sheet.map_err(|error| error.at(Place::file(&file.name)))?;
        let columns = ColumnCells::collect(&sheet, details);
        let decoders = wanted.iter().map(|wanted| {
            let (spec, idx) = wanted.as_ref()?;
            let idx = (*positions.get(*idx)?)?;
            Some(Decoder::new(
                spec,
                details.columns.start + idx as u32,
                *columns.get(idx)?,
                on_error,
            ))
        });
        let (request, decoders) = (Arc::clone(&request), decoders.collect());
        let reader = SheetReader { sheet, request, on_error, decoders, name_position, row_count };
        Ok::<_, Error>((reader, details.rows.clone().into_iter().flatten()))
    };
    let own_positions: Vec<Option<usize>> = (0..details.columns.len()).map(Some).collect();
    let (mut reader, mut rows) = open_sheet(details, &own_positions, 0)?;
    let mut more = details.more.clone().into_iter();
    Ok(iterate_batches(move || {
        loop {
            let batch: Vec<u32> = rows.by_ref().take(batch_rows).collect();
            if !batch.is_empty() {
                return reader.read_batch(&batch).map(Some);
            }
            let Some((details, positions)) = more.next() else { return Ok(None) };
            (reader, rows) = open_sheet(&details, &positions, reader.row_count)?;
        }
    }))
}

pub(super) fn read_sheet(
    file: &Arc<SourceFile>,
    compression: Compression,
    details: &SheetLayout,
) -> Result<Sheet> {
    if let Some(sheet) = file.sheet_cache.take(details) {
        return Ok(sheet);
    }
    let options = &details.options;
    let mut workbook = Workbook::open(file, compression, false)?;
    let (name, _) = workbook.choose_sheet(options.sheet.as_ref())?;
    let needs_merged = !details.filled_columns.is_empty();
    let mut sheet = Sheet::read(&mut workbook, &file.name, &name, options, needs_merged)?;
    merged::fill(&mut sheet, details)?;
    Ok(sheet)
}

struct SheetReader {
    sheet: Sheet,
    request: Arc<ReadRequest>,
    on_error: OnError,
    /// One for each requested column, then for each checked one; `None` unless it is in the sheet.
    decoders: Vec<Option<Decoder>>,
    /// The requested column that has the name of the sheet.
    name_position: Option<usize>,
    /// The rows in earlier batches, including rejected ones.
    row_count: i64,
}

impl SheetReader {
    /// Decodes one or more rows, which are in ascending order.
    fn read_batch(&mut self, rows: &[u32]) -> Result<RecordBatch> {
        let (sheet, request) = (&self.sheet, &*self.request);
        let mut is_kept = vec![true; rows.len()];
        let mut rest = sheet.cells_in_rows(rows[0], u32::MAX);
        for (&row, is_kept) in rows.iter().zip(&mut is_kept) {
            rest = &rest[rest.iter().take_while(|cell| cell.position.0 < row).count()..];
            let cells = &rest[..rest.iter().take_while(|cell| cell.position.0 == row).count()];
            rest = &rest[cells.len()..];
            for decoder in self.decoders.iter_mut().flatten() {
                let cell = find_cell(cells, (row, decoder.column));
                if let (false, Some(&cell)) = (decoder.push(cell, sheet), cell) {
                    InvalidCell { sheet, spec: decoder.text.spec(), cell, row: cells }.report(
                        self.on_error,
                        request,
                        *is_kept,
                    )?;
                    *is_kept &= self.on_error != OnError::Reject;
                }
            }
        }
        let batch = self.finish_batch(BooleanArray::from(is_kept));
        let batch = batch.map_err(|error| {
            Error::data(error.to_string()).at(Place::file(&self.sheet.file_name))
        })?;
        self.row_count += rows.len() as i64;
        if batch.num_rows() < rows.len() {
            self.request.rejects.count_rows((rows.len() - batch.num_rows()) as u64)?;
        }
        Counts::bump(&self.request.notes.counts().rows_read, batch.num_rows() as u64);
        Ok(batch)
    }

    fn finish_batch(
        &mut self,
        is_kept: BooleanArray,
    ) -> std::result::Result<RecordBatch, ArrowError> {
        let (request, len) = (&self.request, is_kept.len());
        let mut arrays: Vec<ArrayRef> = Vec::with_capacity(request.columns.len());
        for (idx, decoder) in self.decoders.iter_mut().enumerate() {
            let finish = |decoder: &mut Decoder| decoder.finish(&self.sheet, &request.notes);
            match (request.columns.get(idx), decoder.as_mut().map(finish).transpose()?) {
                (None, _) => {}
                (Some(_), Some(array)) => arrays.push(array),
                (Some(Wanted::RowNumber), None) => {
                    let numbers = self.row_count..self.row_count + len as i64;
                    arrays.push(Arc::new(Int64Array::from_iter_values(numbers)));
                }
                (Some(Wanted::Column(_)), None) if self.name_position == Some(idx) => {
                    let names = StringArray::new_repeated(&self.sheet.name, len);
                    let exact = CastOptions { safe: false, ..CastOptions::default() };
                    arrays.push(cast_with_options(
                        &names,
                        request.schema.field(idx).data_type(),
                        &exact,
                    )?);
                }
                (Some(Wanted::Column(_)), None) => {
                    arrays.push(new_null_array(request.schema.field(idx).data_type(), len));
                }
            }
        }
        let options = RecordBatchOptions::new().with_row_count(Some(len));
        let batch =
            RecordBatch::try_new_with_options(Arc::clone(&request.schema), arrays, &options)?;
        if is_kept.false_count() == 0 { Ok(batch) } else { filter_record_batch(&batch, &is_kept) }
    }
}

/// Decodes one column. Each row has its value in one builder and NULL in the other.
struct Decoder {
    /// The column in the sheet.
    column: u32,
    cells: ColumnCells,
    text: ColumnBuilder,
    typed: ColumnBuilder,
}

impl Decoder {
    fn new(spec: &ColumnSpec, column: u32, cells: ColumnCells, on_error: OnError) -> Self {
        let plain = ColumnSpec {
            guessed: spec.guessed,
            null_words: spec.null_words.clone(),
            conversion: Conversion {
                mixes_zones: spec.conversion.mixes_zones,
                truncates_nanos: spec.conversion.truncates_nanos,
                ..Conversion::default()
            },
            ..ColumnSpec::new(spec.name.clone(), spec.data_type.clone())
        };
        let [text, typed] = [spec.clone(), plain].map(|it| ColumnBuilder::for_reader(it, on_error));
        Decoder { column, cells, text, typed }
    }

    /// Appends a cell. If it does not fit the type of the column, appends NULL and returns false.
    fn push(&mut self, cell: Option<&Cell>, sheet: &Sheet) -> bool {
        let (mut has_text, mut has_typed) = (false, false);
        match cell.map(|cell| self.choose_reading(cell, sheet)) {
            Some(Value::Text(text)) => has_text = self.text.push(text.as_bytes(), true).is_ok(),
            Some(Value::Typed(_, text)) => {
                has_typed = self.typed.push(text.as_bytes(), false).is_ok();
            }
            Some(Value::Unreadable) | None => {}
        }
        if !has_text {
            self.text.push_null();
        }
        if !has_typed {
            self.typed.push_null();
        }
        has_text || has_typed || cell.is_none()
    }

    fn choose_reading<'a>(&self, cell: &Cell, sheet: &'a Sheet) -> Value<'a> {
        let (spec, text) = (self.text.spec(), sheet.strings.text(cell));
        let is_null =
            spec.null_words.as_ref().is_some_and(|words| words.iter().any(|word| word == text));
        // The user may declare that numbers such as 20240131 are dates.
        let is_coded_date =
            !spec.guessed && spec.order == DateOrder::Given && cell.kind.is_number();
        if self.text.is_text() || is_null || is_coded_date {
            Value::Text(text)
        } else if matches!(spec.data_type, DataType::Interval(_))
            && text.trim().parse::<f64>().is_ok()
        {
            // SQL would take it for seconds, but it may be days or hours.
            Value::Unreadable
        } else {
            self.cells.value(cell, &sheet.strings)
        }
    }

    fn finish(
        &mut self,
        sheet: &Sheet,
        notes: &Notes,
    ) -> std::result::Result<ArrayRef, ArrowError> {
        self.text.report_changed_values(&sheet.file_name, notes);
        self.typed.report_changed_values(&sheet.file_name, notes);
        let (text, typed) = (self.text.finish()?, self.typed.finish()?);
        if typed.null_count() == typed.len() {
            Ok(text)
        } else if text.null_count() == text.len() {
            Ok(typed)
        } else {
            zip(&is_not_null(&typed)?, &typed, &text)
        }
    }
}

fn describe_position(cell: &Cell, sheet: &Sheet) -> String {
    format!("cell {} of sheet {}", cell_name(cell.position), quote_literal(&sheet.name))
}

/// A cell that does not fit the type of its column.
struct InvalidCell<'a> {
    sheet: &'a Sheet,
    spec: &'a ColumnSpec,
    cell: Cell,
    /// The cells of its row that have values.
    row: &'a [Cell],
}

impl InvalidCell<'_> {
    /// The row as a JSON object, with a key such as `B7` for each cell.
    fn format_row(&self) -> String {
        let format = |cell: &Cell| {
            let text = serde_json::Value::from(self.sheet.strings.text(cell));
            format!("\"{}\":{text}", cell_name(cell.position))
        };
        format!("{{{}}}", Vec::from_iter(self.row.iter().map(format)).join(","))
    }

    /// Fails, or counts the cell in a note, as `on_error` specifies. A rejected row is counted with
    /// the cell that `is_first`.
    fn report(&self, on_error: OnError, request: &ReadRequest, is_first: bool) -> Result<()> {
        let (file, name) = (&self.sheet.file_name, &self.spec.name);
        let expected = self.spec.type_name();
        match on_error {
            OnError::Error => return Err(self.to_error(request.dataset)),
            OnError::Null => {
                let subject = format!("treated invalid {expected} values in `{name}` as NULL");
                let first = || format!("{file}, {}", describe_position(&self.cell, self.sheet));
                request.notes.tally(NoteKind::Rejected, &subject, 1, first);
            }
            OnError::Reject => {
                let reject = Reject {
                    position: Some(u64::from(self.cell.position.1) + 1),
                    column: Some(name.clone()),
                    expected: Some(expected),
                    text: Some(self.sheet.strings.text(&self.cell).to_string()),
                    row: Some(self.format_row()),
                    ..Reject::from_error(file, &self.to_error(request.dataset))
                };
                if is_first {
                    let event = "skipped invalid rows";
                    let first = || reject.reason.clone();
                    request.notes.tally_in_file(NoteKind::Rejected, file, event, 1, first);
                }
                request.rejects.push(reject);
            }
        }
        Ok(())
    }

    fn to_error(&self, dataset: u64) -> Error {
        let (spec, text) = (self.spec, self.sheet.strings.text(&self.cell));
        let (name, wanted) = (&spec.name, spec.type_name());
        let is_date = matches!(spec.data_type, DataType::Date32 | DataType::Timestamp(..));
        let formats = format_options(text)
            .filter(|_| is_date && !spec.guessed && self.cell.kind != Kind::Date);
        let as_date = formats.map(|it| format!("if all such cells are written like this: {it}"));
        let as_string =
            format!("to read it as VARCHAR: types => {{{}: 'VARCHAR'}}", quote_literal(name));
        let line = Some(u64::from(self.cell.position.0) + 1);
        let error = Error::data(format!(
            "cannot read `{name}` as {wanted}: found {:?} in {}",
            shorten(text),
            describe_position(&self.cell, self.sheet)
        ))
        .at(Place::File { path: self.sheet.file_name.clone(), line, column: None });
        let error = spec.mark_mismatch(error, text);
        let error = as_date.into_iter().chain([as_string]).fold(error, Error::hint);
        if !spec.guessed {
            return error;
        }
        error.with_mismatch(TypeMismatch { dataset, column: name.clone(), text: text.to_string() })
    }
}
