//! Translation of the errors of DataFusion's plan builders and analyzer. Its SQL planner sees only
//! literals, types and statements without queries, such as SET.

use datafusion::config::ConfigOptions;

use super::type_names::in_sql;
use super::{Detail, Error, ErrorCode, Translation, between, lower_first, nearest};

/// Translations to a fixed message: the prefix of DataFusion's message, the code, our message and a
/// hint.
const FIXED: &[(&str, ErrorCode, &str, &str)] = &[
    (
        "LIMIT must be >= 0",
        ErrorCode::InvalidStatement,
        "`LIMIT` must not be negative",
        "to get the last rows, reverse the order: ORDER BY x DESC LIMIT 5",
    ),
    (
        "Unary operator '-' only supports signed",
        ErrorCode::DatatypeMismatch,
        "unary `-` requires a signed number, an interval or a timestamp",
        "add a cast: -x::BIGINT",
    ),
];

/// The first match wins, so the general translations of function calls come last.
const TRANSLATIONS: &[Translation] = &[
    fixed,
    undefined_table,
    file_as_target,
    undefined_field,
    non_boolean_predicate,
    undefined_arithmetic,
    undefined_setting,
    debug_output,
    sliding_frame,
    like_operand,
    undefined_comparison,
    argument_type,
    no_matching_signature,
    argument_count,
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
    let hint = match name {
        "_" => "in the shell, _ is the last result, unless that was too large to keep; see .last"
            .to_string(),
        _ => "to read a file or directory, quote its path".to_string(),
    };
    Some(Error::undefined_table(name).hint(hint))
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

fn undefined_operator(operation: &str, hint: &str) -> Option<Error> {
    let message = format!("operator does not exist: {}", in_sql(operation));
    error(ErrorCode::UndefinedFunction, message, hint)
}

fn undefined_arithmetic(text: &str) -> Option<Error> {
    let operation = between(text, "Cannot coerce arithmetic expression ", " to valid types")?;
    undefined_operator(
        operation,
        "cast an operand, as in x::DOUBLE; to concatenate strings, use ||",
    )
}

fn undefined_comparison(text: &str) -> Option<Error> {
    let (_, operation) = text.split_once("for comparison operation ")?;
    undefined_operator(operation, "cast an operand, as in x::VARCHAR or x::BOOLEAN")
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

fn like_operand(text: &str) -> Option<Error> {
    let types = in_sql(between(text, "common type to coerce ", " in LIKE expression")?);
    let other = types.split(" and ").find(|name| *name != "VARCHAR").unwrap_or(&types);
    let message = format!("`LIKE` requires string arguments, got {other}");
    error(ErrorCode::DatatypeMismatch, message, "add a cast: x::VARCHAR LIKE '2024-01%'")
}

/// A call with strings where numbers are required, or the reverse.
fn argument_type(text: &str) -> Option<Error> {
    let function = between(text, "unction '", "'").or_else(|| between(text, "a call to '", "'"))?;
    let signature = text.split_once("to the signature ").map_or("", |(_, signature)| signature);
    let requires = |classes: &[&str]| {
        classes.iter().any(|class| {
            text.contains(&format!("' requires {class}"))
                || text.contains(&format!("' expects {class} but"))
                || signature.contains(class)
        })
    };
    let given = in_parentheses(text, "(DataType: ")
        .or_else(|| {
            between(text, "coercion from ", " to the signature").filter(|all| !all.contains(','))
        })
        .or_else(|| Some(between(text, "name and argument types '", ")'")?.split_once('(')?.1))?;
    let given = in_sql(given);
    let name = if function == "btrim" { "trim" } else { function };
    let mismatch = |class| {
        Error::sql(format!("`{name}` requires {class} arguments, got {given}"))
            .with_code(ErrorCode::DatatypeMismatch)
    };
    if given == "VARCHAR" && requires(&["Numeric", "Decimal", "Float", "Integer"]) {
        return Some(mismatch("numeric").with_detail(Detail::StringOperand).hint(CAST_TO_NUMBER));
    }
    if given != "VARCHAR" && requires(&["String"]) {
        let error = mismatch("string").hint("add a cast: x::VARCHAR");
        return Some(match given.starts_with("DATE") || given.starts_with("TIMESTAMP") {
            true => error.hint("or format it: strftime(x, '%Y-%m')"),
            false => error,
        });
    }
    let is_numeric = requires(&["Numeric", "Decimal", "Float"]) && !given.contains(',');
    is_numeric.then(|| match function {
        "median" => mismatch("numeric")
            .hint("percentile_disc(0.5) WITHIN GROUP (ORDER BY x) accepts any type"),
        _ => mismatch("numeric"),
    })
}

/// TRY_CAST would silently drop numbers such as `1,200`; a cast that fails gives its own hints.
const CAST_TO_NUMBER: &str = "add a cast: x::DOUBLE";

/// The text after `before`, up to the parenthesis that closes the one that `before` opens.
fn in_parentheses<'a>(text: &'a str, before: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(before)?;
    let mut depth = 1;
    let end = rest.find(|c| {
        depth += i32::from(c == '(') - i32::from(c == ')');
        depth == 0
    })?;
    Some(&rest[..end])
}

fn signature_hint(function: &str) -> String {
    format!(".functions {function} shows the accepted arguments")
}

fn no_matching_signature(text: &str) -> Option<Error> {
    let call = between(text, "name and argument types '", "'. You might need")?;
    let (name, arguments) = call.split_once('(')?;
    let message = format!("`{name}` does not accept the argument types ({}", in_sql(arguments));
    let hint = if name == "avg" { CAST_TO_NUMBER.to_string() } else { signature_hint(name) };
    error(ErrorCode::UndefinedFunction, message, hint)
}

fn argument_count(text: &str) -> Option<Error> {
    let name = between(text, "Function '", "'").or_else(|| between(text, "function '", "'"))?;
    let expected = between(text, "' expects ", " arguments but")?;
    let (_, rest) = text.split_once("but received ")?;
    let given: String = rest.chars().take_while(char::is_ascii_digit).collect();
    let message = match given.is_empty() {
        true => format!("`{name}` does not accept these arguments"),
        false => format!("`{name}` expects {expected} arguments, got {given}"),
    };
    error(ErrorCode::UndefinedFunction, message, signature_hint(name))
}
