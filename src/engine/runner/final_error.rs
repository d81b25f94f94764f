//! The error of a statement that does not run again, with what its last attempt has found out.

use swath_common::error::{Detail, Error, ErrorCode, ErrorKind, Place};
use swath_common::notes::{NoteTag, Notes};
use swath_sql::binder::identifiers::is_same_name;

use crate::planner::Planner;
use crate::planner::assignment::format_widening_hint;
use crate::planner::column_use::TypeOverrides;

/// `mismatch` is the first error that has widened a column, if there was one.
pub(super) async fn explain(error: Error, mismatch: Option<Error>, planner: &Planner<'_>) -> Error {
    let executor = &planner.executor;
    let error = executor.files.json_samples().add_hint(error);
    let error = first_cause(planner.inputs.locate_error(error, executor).await, mismatch);
    let error = match planner.destination.as_load() {
        Some(load) => {
            let widening = load.suggest_widening(&error);
            load.add_hints(with_target_hints(error, widening, "ON_ERROR 'reject'"))
        }
        None if planner.overrides.as_ref().is_some_and(TypeOverrides::has_declared_types) => {
            let widening = suggest_widening(&error, planner);
            with_target_hints(error, widening, "on_error => 'reject' to the read function")
        }
        None => suggest_widening(&error, planner).into_iter().fold(error, Error::hint),
    };
    with_string_column_hints(with_header_hints(error, &executor.notes), &executor.notes)
}

/// The statement that gives a column of the changed table the type that a value needs.
fn suggest_widening(error: &Error, planner: &Planner<'_>) -> Option<String> {
    let (name, sql_type) = error.wider_type()?;
    let table = planner.changed_table.as_ref()?;
    let mut column = name.to_string();
    // A reader knows a column by its name in the file.
    if error.has_detail(&Detail::RejectableRow) {
        let mut fields = planner.overrides.as_ref()?.assigned_fields().into_iter();
        column = fields.find(|it| is_same_name(&it.field, name))?.column;
    }
    Some(format_widening_hint(table, &column, sql_type))
}

/// A reader's hint to change the type of a column does not help if the target has fixed it.
fn with_target_hints(error: Error, widening: Option<String>, option: &str) -> Error {
    if !error.has_detail(&Detail::RejectableRow) {
        return widening.into_iter().fold(error, Error::hint);
    }
    let has_other_notation = widening.is_none() && error.has_detail(&Detail::DateField);
    let notation =
        "if all values have another notation, state it: FROM read_csv(..., dateformat => ...)";
    let rejection = format!("to load the other rows, add the option {option}");
    let cast =
        widening.is_some().then(|| "to convert such values, select the column with a cast".into());
    let hints = widening.into_iter().chain(cast).chain([rejection]);
    hints
        .chain(has_other_notation.then(|| notation.into()))
        .fold(error.without_hints(), Error::hint)
}

/// Adds to an error about a missing column that it may be in a sheet that was not read, or in a
/// header that was read as data.
fn with_header_hints(error: Error, notes: &Notes) -> Error {
    if error.code() != ErrorCode::UndefinedColumn {
        return error;
    }
    let tags = [NoteTag::OtherRange, NoteTag::OtherSheets];
    let found = tags.iter().filter_map(|tag| notes.tagged(tag).into_iter().next());
    found.fold(error, |error, note| error.hint(note.message))
}

/// Adds to an error about a VARCHAR operand the notes that say why columns were read as VARCHAR.
fn with_string_column_hints(error: Error, notes: &Notes) -> Error {
    // An error that points into a file already names its cause.
    let has_string = error.kind() == ErrorKind::Sql
        && error.has_detail(&Detail::StringOperand)
        && !matches!(error.place(), Some(Place::File { .. }));
    let tags = [NoteTag::OtherRange, NoteTag::ReadAsString];
    let mut readings = tags.iter().filter(|_| has_string).map(|tag| notes.tagged(tag));
    let readings = readings.find(|found| !found.is_empty()).unwrap_or_default();
    readings.into_iter().take(2).fold(error, |error, note| error.hint(note.message))
}

/// Reports a type error that follows from widening a column as the value that did not fit.
fn first_cause(error: Error, mismatch: Option<Error>) -> Error {
    let is_of_types = error.kind() == ErrorKind::Sql || error.has_detail(&Detail::StringOperand);
    match mismatch {
        Some(mismatch) if is_of_types => match mismatch.place() {
            Some(Place::File { .. }) if mismatch.has_detail(&Detail::RejectableRow) => {
                mismatch.hint("to skip such rows, add the option on_error => 'reject'")
            }
            _ => mismatch,
        },
        _ => error,
    }
}
