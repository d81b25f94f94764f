//! Translation of the errors of DataFusion's plan builders and analyzer. Its SQL planner sees only
//! literals, types and statements without queries, such as SET. The binder explains calls and
//! operators itself (`sql/binder/expr/type_errors.rs`).

use datafusion::config::ConfigOptions;

use super::{Error, ErrorCode, Translation, between, lower_first, nearest};

/// Translations to a fixed message: the prefix of DataFusion's message, the code, our message and a
/// hint.
const FIXED: &[(&str, ErrorCode, &str, &str)] = &[(
    "LIMIT must be >= 0",
    ErrorCode::InvalidStatement,
    "`LIMIT` must not be negative",
    "to get the last rows, reverse the order: ORDER BY x DESC LIMIT 5",
)];

const TRANSLATIONS: &[Translation] = &[
    fixed,
    undefined_table,
    file_as_target,
    undefined_field,
    non_boolean_predicate,
    undefined_setting,
    debug_output,
    sliding_frame,
];

pub(super) fn translate(text: &str) -> Option<Error> {
    TRANSLATIONS.iter().find_map(|translation| translation(text))
}

fn error(code: ErrorCode, message: String, hint: impl Into<String>) -> Option<Error> {
    Some(Error::sql(message).with_code(code).hint(hint))
}

fn fixed(text: &str) -> Option<Error> {
    let (_, code, message, hint) = FIXED.iter().find(|(start, ..)| text.starts_with(start))?;
    error(*code, (*message).to_string(), *hint)
}

fn undefined_table(text: &str) -> Option<Error> {
    let name = between(text, "table 'datafusion.public.", "' not found")?;
    Some(Error::undefined_table(name).hint("to read a file or directory, quote its path"))
}

fn file_as_target(text: &str) -> Option<Error> {
    let file = between(text, "No table named ''", "''")?;
    Some(Error::location_as_target(file, "OVERWRITE"))
}

fn undefined_field(text: &str) -> Option<Error> {
    let name = between(text, "Field ", " not found in struct")?;
    let message = format!("the struct has no field `{name}`");
    error(ErrorCode::UndefinedColumn, message, "typeof(x) lists the fields")
}

fn non_boolean_predicate(text: &str) -> Option<Error> {
    let name = between(text, "Cannot create filter with non-boolean predicate '", "'")?;
    let message = format!("the condition `{name}` is not a BOOLEAN");
    error(ErrorCode::DatatypeMismatch, message, "add a comparison, such as x > 0 or x <> ''")
}

fn undefined_setting(text: &str) -> Option<Error> {
    /// Settings of other databases, and what to use instead.
    const EQUIVALENTS: [(&str, &str); 8] = [
        ("max_memory", "use SET memory_limit = '4GB'"),
        ("memory_limit", "use SET memory_limit = '4GB'"),
        ("reuse", "use SET swath.reuse = on"),
        ("statement_timeout", "start swath with --timeout 10s"),
        ("temp_directory", "use SET temp_directory = 'DIR'"),
        ("threads", "use SET threads = 4"),
        ("timeout", "start swath with --timeout 10s"),
        ("worker_threads", "use SET threads = 4"),
    ];
    let name = between(text, "Config value \"", "\" not found")
        .or_else(|| between(text, "could not find config namespace for key \"", "\""))
        .or_else(|| {
            let is_show = text.ends_with("is not a variable which can be viewed with 'SHOW'");
            between(text, "'", "'").filter(|_| is_show)
        })?;
    let near = nearest(name.trim_start_matches("datafusion."), EQUIVALENTS.map(|(name, _)| name));
    let hint = match EQUIVALENTS.iter().find(|(name, _)| Some(*name) == near) {
        Some((_, hint)) => (*hint).to_string(),
        None => nearest_setting(name).map_or_else(
            || "SHOW ALL lists the settings".into(),
            |key| format!("did you mean {key}?"),
        ),
    };
    error(ErrorCode::UndefinedObject, format!("setting `{name}` does not exist"), hint)
}

/// Compares only the last parts of the names, because all settings share long prefixes.
fn nearest_setting(name: &str) -> Option<String> {
    fn last_part(name: &str) -> &str {
        name.rsplit('.').next().unwrap_or_default()
    }
    let known = ConfigOptions::new().entries();
    let near = nearest(last_part(name), known.iter().map(|entry| last_part(&entry.key)))?;
    known.iter().find(|entry| last_part(&entry.key) == near).map(|entry| entry.key.clone())
}

/// Cuts a message before the debug output of a syntax tree.
fn debug_output(text: &str) -> Option<Error> {
    let (start, _) = text.split_once("span: Span(")?;
    let start = start.trim_start_matches("This feature is not implemented: ");
    let error = Error::sql(lower_first(start.split([':', ',']).next().unwrap_or(start)));
    Some(error.with_code(ErrorCode::FeatureNotSupported))
}

fn sliding_frame(text: &str) -> Option<Error> {
    if !text.contains("`retract_batch` is not implemented") {
        return None;
    }
    let call = text.rsplit_once("is not implemented: ").map_or("an aggregate", |(_, call)| call);
    let name = call.split('(').next().unwrap_or(call);
    let error = Error::unsupported(format!("{name} over a sliding window frame"));
    Some(error.hint("start the frame at UNBOUNDED PRECEDING"))
}
