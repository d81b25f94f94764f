//! The `sniff('path')` table function: the detected format, dialect and types of each file.
//!
//! Each row includes a `read_csv` call that reads the file in the same way. The call specifies the
//! types only if every row was inspected, because later rows may widen a type inferred from a
//! sample.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, BooleanArray, Int64Array, RecordBatch, StringArray};
use datafusion::arrow::datatypes::DataType;
use datafusion::arrow::error::ArrowError;
use swath_common::notes::NoteKind;
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_common::values::parse::DateOrder;
use swath_formats::csv::CsvLayout;
use swath_formats::csv::dialect::{CsvOptions, Ragged, TotalRows};
use swath_formats::csv::reject::OnError;
use swath_formats::{FileLayout, Found};

use crate::Dataset;

/// The table: one row for each file, in path order; what does not apply to a format is NULL.
///
/// # Errors
/// None that a user can cause.
pub fn sniff_table(dataset: &Dataset) -> Result<RecordBatch, ArrowError> {
    let rows: Vec<_> = dataset
        .files
        .iter()
        .map(|file| (file.source.name.as_str(), file.layout.as_ref().map(AsRef::as_ref)))
        .collect();
    let text = |of: &dyn Fn(&FileLayout) -> Option<String>| -> ArrayRef {
        let values = rows.iter().map(|(_, layout)| layout.ok().and_then(of));
        Arc::new(values.collect::<StringArray>())
    };
    let csv = |of: &dyn Fn(&CsvLayout) -> Option<String>| -> ArrayRef {
        text(&|layout| layout.csv().and_then(of))
    };
    let byte = |byte: Option<u8>| byte.map(|byte| char::from(byte).to_string());
    let header: BooleanArray =
        rows.iter().map(|(_, layout)| Some(layout.ok()?.csv()?.dialect.header)).collect();
    let skip: Int64Array = rows
        .iter()
        .map(|(_, layout)| Some(layout.ok()?.csv()?.dialect.skip_lines as i64))
        .collect();
    let notes: StringArray =
        rows.iter().map(|(name, layout)| Some(notes_of(name, *layout))).collect();
    let calls: StringArray = rows
        .iter()
        .map(|(name, layout)| {
            let layout = layout.ok()?;
            Some(call(name, layout, layout.csv()?, dataset))
        })
        .collect();
    let columns: Vec<(&str, ArrayRef)> = vec![
        ("file", Arc::new(rows.iter().map(|(name, _)| Some(*name)).collect::<StringArray>())),
        ("format", text(&|layout| Some(layout.format.to_string()))),
        ("compression", text(&|layout| Some(format!("{:?}", layout.compression).to_lowercase()))),
        ("encoding", csv(&|csv| Some(csv.dialect.encoding.name().to_lowercase()))),
        ("delim", csv(&|csv| csv.dialect.delimiter_text())),
        ("quote", csv(&|csv| byte(csv.dialect.quote))),
        ("escape", csv(&|csv| byte(csv.dialect.escape))),
        ("comment", csv(&|csv| byte(csv.dialect.comment))),
        ("header", Arc::new(header)),
        ("skip", Arc::new(skip)),
        ("columns", text(&|layout| Some(columns_of(layout)))),
        ("why", text(&|layout| Some(why(layout, layout.csv()?, dataset)))),
        ("notes", Arc::new(notes)),
        ("call", Arc::new(calls)),
    ];
    RecordBatch::try_from_iter_with_nullable(
        columns.into_iter().map(|(name, array)| (name, array, name != "file")),
    )
}

/// The reason for the result of each phase of detection.
fn why(layout: &FileLayout, csv: &CsvLayout, dataset: &Dataset) -> String {
    let given = &dataset.options.format.csv;
    let columns = layout.columns.iter().filter_map(|column| match &column.found {
        Found::Sniffed(evidence) => Some((&column.name, evidence)),
        Found::Typed(_) => None,
    });
    let encoding = match csv.dialect.encoding {
        _ if given.encoding.is_some() => "specified",
        _ if layout.notes.iter().any(|note| note.kind == NoteKind::Encoding) => {
            "not valid UTF-8, so this is the best guess"
        }
        encoding if encoding == encoding_rs::UTF_8 => "the first bytes are valid UTF-8",
        _ => "detected from the first bytes",
    };
    let delimiter = match layout.columns.len() {
        _ if given.delimiter.is_some() || given.reads_lines => "specified".to_string(),
        0 | 1 => "no candidate splits the records consistently".to_string(),
        width => format!("splits the records most consistently, into {width} fields"),
    };
    let typed = columns.clone().find(|(_, evidence)| !evidence.decide().data_type.is_string());
    let header = match (csv.dialect.header, typed) {
        _ if given.header.is_some() => "specified".to_string(),
        (true, Some((name, _))) => {
            format!("`{name}` does not match the type of the values below it")
        }
        (true, None) => {
            "all columns are strings, and the first record looks like column names".to_string()
        }
        (false, _) => "the first record does not look like column names".to_string(),
    };
    let sample = if csv.all_seen { "all rows" } else { "a sample" };
    let types: Vec<_> =
        columns.map(|(name, evidence)| format!("`{name}` {}", evidence.why())).collect();
    let types = if given.all_varchar { "specified".to_string() } else { types.join(", ") };
    format!(
        "encoding: {encoding}; delim: {delimiter}; header: {header}; types, from {sample}: {types}"
    )
}

fn notes_of(file: &str, layout: Result<&FileLayout, &swath_common::error::Error>) -> String {
    match layout {
        Ok(layout) => {
            let mut notes: Vec<_> = layout.notes.iter().map(|note| note.text(file)).collect();
            for column in &layout.columns {
                let Found::Sniffed(evidence) = &column.found else { continue };
                if evidence.decide().ambiguous_order {
                    let name = &column.name;
                    notes.push(format!("`{name}`: dates whose order is ambiguous"));
                }
                if let [word, ..] = evidence.words_among_others() {
                    let (name, others) = (&column.name, evidence.others());
                    notes.push(format!("`{name}`: {others}, except for {}", quote_literal(word)));
                }
            }
            notes.join("; ")
        }
        Err(error) => format!("cannot be read: {}", error.message()),
    }
}

/// The names and types that are inferred from this file alone: `a BIGINT, b VARCHAR`.
fn columns_of(layout: &FileLayout) -> String {
    let columns = layout.columns.iter().enumerate().map(|(idx, column)| {
        format!("{} {}", column.name, sql_type_name(&layout.column_type(idx)))
    });
    columns.collect::<Vec<_>>().join(", ")
}

/// The format of the file's dates that start with the day or the month. The order may have been
/// inferred from other files, so the file alone does not reproduce it. `None` if the columns
/// differ, because the option applies to all of them.
pub(super) fn inferred_date_format(layout: &FileLayout, dataset: &Dataset) -> Option<String> {
    let formats = dataset.columns.iter().filter_map(|spec| {
        let column = &layout.columns[layout.position_of_column(spec)?];
        let Found::Sniffed(evidence) = &column.found else { return None };
        let separator = evidence.date_separator()?;
        let parts = match spec.order {
            _ if spec.data_type != DataType::Date32 => None,
            DateOrder::DayFirst => Some(["%d", "%m", "%Y"]),
            DateOrder::MonthFirst => Some(["%m", "%d", "%Y"]),
            DateOrder::DayFirstShort => Some(["%d", "%m", "%y"]),
            DateOrder::MonthFirstShort => Some(["%m", "%d", "%y"]),
            _ => None,
        };
        // A timestamp column infers its own order whatever `dateformat` says.
        let is_timestamp = matches!(spec.data_type, DataType::Timestamp(..));
        (!is_timestamp).then(|| parts.map(|parts| parts.join(&separator.to_string())))
    });
    let mut formats: BTreeSet<Option<String>> = formats.collect();
    formats.pop_first().filter(|_| formats.is_empty())?
}

fn list_literal<'a>(items: impl Iterator<Item = &'a String>) -> String {
    format!("[{}]", items.map(|item| quote_literal(item)).collect::<Vec<_>>().join(", "))
}

/// The options that the user gave to accept rows and values that would otherwise be errors.
fn leniency_options(given: &CsvOptions) -> impl Iterator<Item = &'static str> {
    let options = [
        (given.all_varchar, "all_varchar => true"),
        (given.lenient, "strict => false"),
        (given.ragged == Ragged::Pad, "ragged => 'pad'"),
        (given.ragged == Ragged::Reject, "ragged => 'reject'"),
        (given.on_error == OnError::Null, "on_error => 'null'"),
        (given.on_error == OnError::Reject, "on_error => 'reject'"),
    ];
    options.into_iter().filter_map(|(is_given, option)| is_given.then_some(option))
}

/// The call that reads the file as it was detected, with the dataset's types where they are
/// certain.
pub(super) fn call(name: &str, layout: &FileLayout, csv: &CsvLayout, dataset: &Dataset) -> String {
    let dialect = &csv.dialect;
    let mut options = Vec::new();
    let byte = |byte: Option<u8>| match byte {
        Some(b'\t') => quote_literal(r"\t"),
        Some(byte) => quote_literal(&char::from(byte).to_string()),
        None => quote_literal(""),
    };
    if let Some(delimiter) = dialect.delimiter_option() {
        options.push(format!("delim => {}", quote_literal(&delimiter)));
    }
    options.push(format!("quote => {}", byte(dialect.quote)));
    if dialect.escape.is_some() {
        options.push(format!("escape => {}", byte(dialect.escape)));
    }
    if dialect.comment.is_some() {
        options.push(format!("comment => {}", byte(dialect.comment)));
    }
    options.push(format!("header => {}", dialect.header));
    if dialect.skip_lines > 0 {
        options.push(format!("skip => {}", dialect.skip_lines));
    }
    let given = &dataset.options.format.csv;
    let footer_lines = csv.shape.footer.line_count().filter(|count| *count > 0);
    if let Some(count) = given.skip_footer.or(footer_lines) {
        options.push(format!("skip_footer => {count}"));
    }
    match given.totals {
        Some(TotalRows::Skip) => options.push("totals => 'skip'".to_string()),
        Some(TotalRows::Keep) => options.push("totals => 'keep'".to_string()),
        None => {}
    }
    if csv.has_derived_names || given.names.is_some() || given.names_without_header.is_some() {
        let names = layout.columns.iter().map(|column| &column.name);
        options.push(format!("names => {}", list_literal(names)));
    }
    if given.normalizes_names {
        options.push("normalize_names => true".to_string());
    }
    if let Some(words) = &given.null_words {
        options.push(format!("nullstr => {}", list_literal(words.iter())));
    }
    options.extend(leniency_options(given).map(String::from));
    if dialect.encoding != encoding_rs::UTF_8 {
        let encoding = dialect.encoding.name().to_lowercase();
        options.push(format!("encoding => {}", quote_literal(&encoding)));
    }
    let notation = &given.notation;
    if notation.decimal != b'.' {
        options.push(format!("decimal => {}", byte(Some(notation.decimal))));
    }
    if notation.thousands.is_some() {
        options.push(format!("thousands => {}", byte(notation.thousands)));
    }
    if !notation.units.is_empty() {
        options.push(format!("units => {}", list_literal(notation.units.iter())));
    }
    let date_format = notation.date_format.as_deref().map(String::from);
    let date_format = date_format.or_else(|| inferred_date_format(layout, dataset));
    let timestamp_format = notation.timestamp_format.as_deref().map(String::from);
    for (option, format) in [("dateformat", &date_format), ("timestampformat", &timestamp_format)] {
        if let Some(format) = format {
            options.push(format!("{option} => {}", quote_literal(format)));
        }
    }
    let types: Vec<_> = dataset
        .columns
        .iter()
        .filter(|spec| layout.position_of_column(spec).is_some())
        .filter(|spec| {
            csv.all_seen
                || spec.is_converted
                || dataset.options.types.contains_key(&spec.name.to_lowercase())
        })
        .map(|spec| format!("{}: '{}'", quote_literal(&spec.name), sql_type_name(&spec.data_type)))
        .collect();
    if !types.is_empty() {
        options.push(format!("types => {{{}}}", types.join(", ")));
    }
    format!("read_csv({}, {})", quote_literal(name), options.join(", "))
}
