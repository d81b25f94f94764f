//! The periods of a pandas data frame, which are stored as integers that count them from 1970.

use datafusion::arrow::datatypes::Schema;
use serde::Deserialize;
use swath_common::notes::{FileNote, NoteKind};

#[derive(Deserialize)]
struct PandasMetadata {
    columns: Vec<PandasColumn>,
}

#[derive(Deserialize)]
struct PandasColumn {
    field_name: Option<String>,
    /// Such as `period[M]`.
    numpy_type: Option<String>,
}

/// A note for each column of periods, with the expression that gives their start.
pub(super) fn report(schema: &Schema) -> Vec<FileNote> {
    let pandas = schema.metadata().get("pandas").filter(|text| text.contains("period["));
    let pandas = pandas.and_then(|text| serde_json::from_str::<PandasMetadata>(text).ok());
    let describe = |column: PandasColumn| {
        let (name, numpy_type) = (column.field_name?, column.numpy_type?);
        let frequency = numpy_type.strip_prefix("period[")?.strip_suffix(']')?;
        schema.field_with_name(&name).ok().filter(|field| field.data_type().is_integer())?;
        let quoted = format!("\"{}\"", name.replace('"', "\"\""));
        let hint = format_start(frequency, &quoted).map(|it| format!("; to get their start: {it}"));
        let message = format!(
            "`{name}` has pandas periods with the frequency {frequency}, which are \
             read as integers that count from 1970{}",
            hint.unwrap_or_default()
        );
        let note = FileNote::new(NoteKind::Dialect, message).about([name.as_str()]);
        Some(FileNote { is_detached: true, ..note })
    };
    pandas.into_iter().flat_map(|pandas| pandas.columns).filter_map(describe).collect()
}

/// `None` for fiscal years and business days, which have other calendars.
fn format_start(frequency: &str, column: &str) -> Option<String> {
    let (origin, unit) = match frequency {
        "Y-DEC" | "A-DEC" => ("DATE '1970-01-01'", "1 year"),
        "Q-DEC" => ("DATE '1970-01-01'", "3 months"),
        "M" => ("DATE '1970-01-01'", "1 month"),
        "W-SUN" => ("DATE '1969-12-22'", "7 days"),
        "D" => ("DATE '1970-01-01'", "1 day"),
        "h" | "H" => ("TIMESTAMP '1970-01-01'", "1 hour"),
        "min" | "T" => ("TIMESTAMP '1970-01-01'", "1 minute"),
        "s" | "S" => ("TIMESTAMP '1970-01-01'", "1 second"),
        _ => return None,
    };
    Some(format!("{origin} + {column} * INTERVAL '{unit}'"))
}
