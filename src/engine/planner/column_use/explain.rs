//! The errors that say why a column has the type that it has in a statement.

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Detail, Error, ErrorCode, ErrorKind, Place};
use swath_common::notes::NoteTag;
use swath_dataset::columns::stray_value::StrayValue;
use swath_formats::csv::decode::{ColumnBuilder, ColumnSpec};

use super::{Inference, InferredColumn, Inputs, OpenSource};

impl InferredColumn {
    /// Reads files the first time.
    fn stray_value(&self) -> Option<&StrayValue> {
        self.stray_value.get_or_init(|| self.source.dataset.find_stray_value(self.spec()?)).as_ref()
    }

    fn describe_cause(&self) -> String {
        let cause = match self.stray_value() {
            Some(stray) => format!("the value {} at {}", stray.quoted(), stray.line()),
            None => "a few of its values".to_string(),
        };
        format!("`{}` was read as VARCHAR because of {cause}", self.name())
    }

    fn read_call(&self, data_type: &DataType, more: &str) -> String {
        let OpenSource { dataset, locations, has_options, .. } = &self.source;
        dataset.format_read_call(locations, *has_options, self.name(), data_type, more)
    }

    fn hint_stray_values(&self, majority: &DataType) -> String {
        // Reading the header of another table as NULL would keep its rows.
        if let Some(note) = self.source.dataset.notes.first_of_dataset(&NoteTag::OtherRange) {
            return note.message;
        }
        let call = self.read_call(majority, ", on_error => 'null'");
        // A declared type accepts numbers such as `007`, which inference keeps as strings.
        let is_number = |stray: &StrayValue| stray.text.trim().parse::<i64>().is_ok();
        match majority.is_numeric() && self.stray_value().is_some_and(is_number) {
            true => format!("to read such values as numbers, and other strings as NULL: {call}"),
            false => format!("to read such values as NULL: {call}"),
        }
    }
}

/// Adds to an error that the type of this column causes why it has that type.
pub(super) fn explain_type_error(error: Error, column: &InferredColumn) -> Error {
    let Inference::MostlyTyped(majority) = &column.inference else { return error };
    let error = error.because(&column.describe_cause()).without_hints();
    let error = error.hint(column.hint_stray_values(majority));
    match column.stray_value() {
        Some(stray) => error.at(stray.place.clone()),
        None => error,
    }
}

fn is_parse_error(error: &Error) -> bool {
    matches!(error.code(), ErrorCode::InvalidTextRepresentation | ErrorCode::InvalidDatetimeFormat)
}

impl Inputs {
    /// Notes become hints of an error, where those about other columns would mislead.
    pub(crate) fn hide_notes_of_unmentioned_columns(&self, error: &Error) {
        // Any note may explain a missing column or a bad file.
        if error.code() == ErrorCode::UndefinedColumn
            || matches!(error.place(), Some(Place::File { .. })) && error.kind() != ErrorKind::Sql
        {
            return;
        }
        for OpenSource { dataset, .. } in &self.sources {
            dataset.notes.use_columns(self.mentioned.iter().map(String::as_str));
        }
    }

    /// Whether [`Inputs::explain_cast_error`] may have something to add.
    pub(crate) fn may_explain(&self, error: &Error) -> bool {
        (is_parse_error(error)
            || error.code() == ErrorCode::NumericOutOfRange
            || error.invalid_value().is_some())
            && !matches!(error.place(), Some(Place::File { .. }))
            && self.usage.get().is_some()
    }

    /// Adds to a failed cast where its value is, and why a column is VARCHAR. Blocks on I/O.
    pub(crate) fn explain_cast_error(&self, error: Error) -> Error {
        let error = if is_parse_error(&error) { self.explain_string_column(error) } else { error };
        if matches!(error.place(), Some(Place::File { .. })) {
            return error;
        }
        let found = self.field_casts.get().into_iter().flatten().find_map(|(origin, to)| {
            let source = self.sources.iter().find(|source| source.dataset.id == origin.dataset)?;
            let spec = source.dataset.columns.get(origin.column)?;
            let is_out_of_range = |text: &str| {
                let declared = ColumnSpec { data_type: to.clone(), guessed: false, ..spec.clone() };
                text.trim().parse::<f64>().is_ok()
                    && ColumnBuilder::new(declared).push(text.as_bytes(), false).is_err()
            };
            let value = match error.invalid_value() {
                _ if to.is_string() != error.has_detail(&Detail::CastTarget("ENUM".into())) => None,
                Some(failed) => {
                    source.dataset.find_invalid_value(spec, to, &|text| text.trim() == failed)
                }
                None if error.code() == ErrorCode::NumericOutOfRange && to.is_numeric() => {
                    source.dataset.find_invalid_value(spec, to, &is_out_of_range)
                }
                None => None,
            };
            Some((&spec.name, value?))
        });
        match found {
            Some((name, value)) => {
                error.because(&format!("the value is in column `{name}`")).at(value.place)
            }
            None => error,
        }
    }

    fn explain_string_column(&self, error: Error) -> Error {
        let Some(usage) = self.usage.get() else { return error };
        let mut cast_columns = self.columns.iter().filter_map(|column| {
            let Inference::MostlyTyped(majority) = &column.inference else { return None };
            usage.is_cast(column.origin).then_some((column, majority))
        });
        let has_failed =
            |it: &StrayValue| error.has_detail(&Detail::InvalidValue(it.text.trim().into()));
        let cause = cast_columns.clone().find(|(it, _)| it.stray_value().is_some_and(has_failed));
        match (cause, cast_columns.next()) {
            (Some((column, _)), _) => explain_type_error(error, column),
            // The value that failed may be in another column, so this is only a hint.
            (_, Some((it, majority))) => {
                error.hint(format!("{}; {}", it.describe_cause(), it.hint_stray_values(majority)))
            }
            _ => error,
        }
    }
}
