//! What DataFusion says when something fails, as one of our errors.

use std::sync::LazyLock;

use datafusion::common::{Column, SchemaError, TableReference};
use datafusion::config::ConfigOptions;
use datafusion::error::DataFusionError;
use regex::Regex;

use super::{Error, ErrorKind, Place, nearest};
use crate::units::{HIDDEN, NULL_WORDS};

impl From<DataFusionError> for Error {
    fn from(error: DataFusionError) -> Self {
        if let Some(own) = find_own(&error) {
            return own;
        }
        let root = error.find_root();
        let text = first_paragraph(&root.strip_backtrace());
        let place = error
            .diagnostic()
            .and_then(|diagnostic| diagnostic.span)
            .map(|span| Place::Sql { line: span.start.line, column: span.start.column });
        let own = match root {
            DataFusionError::ResourcesExhausted(_) => memory_limit(&text),
            DataFusionError::SchemaError(schema, _) => match schema.as_ref() {
                SchemaError::FieldNotFound { field, valid_fields } => {
                    let is_there = valid_fields.iter().any(|valid| valid.name == field.name);
                    match field.relation.as_ref().filter(|_| is_there) {
                        Some(table) => no_table(table, valid_fields),
                        None => no_column(
                            &field.name,
                            valid_fields.iter().map(|field| field.name.as_str()),
                        ),
                    }
                }
                SchemaError::AmbiguousReference { field } if field.relation.is_none() => {
                    Error::ambiguous(&field.name)
                }
                _ => Error::sql(lower_first(trim_prefixes(&text))),
            },
            DataFusionError::ArrowError(..)
            | DataFusionError::ParquetError(_)
            | DataFusionError::IoError(_)
            | DataFusionError::ObjectStore(_)
            | DataFusionError::Execution(_) => of_data(&text),
            DataFusionError::Internal(_) if text.contains("evaluated before the subquery was") => {
                Error::sql("a subquery within VALUES is not supported")
                    .hint("write its row as a query: SELECT 1, (SELECT ...) UNION ALL ...")
            }
            // What DataFusion says so of BETWEEN is the statement's mistake.
            DataFusionError::Internal(_) if !text.contains("in BETWEEN expression") => {
                Error::new(ErrorKind::Internal, lower_first(trim_prefixes(&text)))
                    .hint("this is a mistake in swath or DataFusion: please report it")
            }
            _ => {
                said_plainly(&text).unwrap_or_else(|| Error::sql(lower_first(trim_prefixes(&text))))
            }
        };
        match place {
            Some(place) if own.0.place.is_none() => own.at(place),
            _ => own,
        }
    }
}

#[cfg(feature = "cluster")]
impl Error {
    /// The error of ours in the chain of causes of another one, if there is one.
    pub(crate) fn found_in(error: &DataFusionError) -> Option<Self> {
        find_own(error)
    }
}

fn between<'a>(text: &'a str, before: &str, after: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(before)?;
    Some(rest.split_once(after)?.0)
}

/// What stands behind `before` and within the bracket that it ends with or holds.
fn in_brackets<'a>(text: &'a str, before: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(before)?;
    let mut depth = 1;
    let end = rest.find(|part| {
        depth += i32::from(part == '(') - i32::from(part == ')');
        depth == 0
    });
    Some(&rest[..end?])
}

/// A format in which a text is a date, the likeliest first.
fn format_of(value: &str) -> Option<&'static str> {
    const FORMATS: [&str; 12] = [
        "%d/%m/%Y",
        "%m/%d/%Y",
        "%d.%m.%Y",
        "%d-%m-%Y",
        "%m-%d-%Y",
        "%Y/%m/%d",
        "%d/%m/%y",
        "%m/%d/%y",
        "%d %b %Y",
        "%d-%b-%Y",
        "%b %d, %Y",
        "%b %d %Y",
    ];
    // A year of two digits is one of four as well, to the parser.
    let is_short = value.rsplit(['/', '-', '.']).next().is_some_and(|last| last.len() == 2);
    FORMATS
        .into_iter()
        .filter(|format| !is_short || !format.ends_with("%Y"))
        .find(|format| chrono::NaiveDate::parse_from_str(value.trim(), format).is_ok())
}

/// What makes a number of an amount `x` such as `$1,234.50`, `12 %` or `1.234,50`.
fn as_number(value: &str) -> Option<&'static str> {
    let plain: String = value.chars().filter(|part| !"$€£¥% ".contains(*part)).collect();
    let (digits, fraction) = plain.rsplit_once(',').unwrap_or((&plain, ""));
    let is_decimal_comma = plain.matches(',').count() == 1
        && !fraction.contains('.')
        && (fraction.len() != 3 || digits.contains('.'));
    let (number, cleaned) = if is_decimal_comma {
        let cleaned = "replace(regexp_replace(x, '[^0-9,-]', '', 'g'), ',', '.')";
        (format!("{}.{fraction}", digits.replace('.', "")), cleaned)
    } else {
        (plain.replace(',', ""), "regexp_replace(x, '[^0-9.-]', '', 'g')")
    };
    (number != value && number.parse::<f64>().is_ok()).then_some(cleaned)
}

/// What is wrong with a value.
fn of_data(text: &str) -> Error {
    let text = lower_first(trim_prefixes(text));
    if text.starts_with("divide by zero") {
        return Error::data("division by zero").hint("TRY(a // b) is NULL there");
    }
    let between = |before, after| between(&text, before, after);
    let given = between("annot cast string '", "' to value of ")
        .or_else(|| between("annot cast value '", "' to value of "));
    if let (Some(value), Some(wanted)) = (given, between("' to value of ", " type")) {
        let (value, wanted) = (value.trim_end(), in_sql(wanted));
        let mut hint = format!("TRY_CAST(x AS {wanted}) is NULL there");
        if let Some(cleaned) = as_number(value) {
            // What is left of it may have a fraction.
            let whole = ["BIGINT", "INTEGER", "SMALLINT", "TINYINT", "HUGEINT"];
            let wanted = if whole.contains(&&*wanted) { "DOUBLE" } else { &wanted };
            hint = format!("{cleaned}::{wanted} reads it; {hint}");
        } else if NULL_WORDS.contains(&value) {
            hint =
                format!("in files it is NULL unless nullstr says otherwise: x IS NOT NULL; {hint}");
        }
        return Error::data(format!("'{value}' is no {wanted}")).hint(hint);
    }
    static TOO_LARGE: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(r"(?:an't cast value|value of) (\S+) (?:to type|is out of range) (\w+)$").ok()
    });
    if let Some(found) = TOO_LARGE.as_ref().and_then(|pattern| pattern.captures(&text)) {
        let (value, wanted) = (&found[1], in_sql(&found[2]));
        return Error::data(format!("{value} does not fit into {wanted}"))
            .hint(format!("TRY_CAST(x AS {wanted}) is NULL there"));
    }
    if let (Some((value, _)), Some((_, most))) =
        (text.split_once(" is too large to store in a Decimal"), text.split_once("Max is "))
    {
        return Error::data(format!(
            "{value} has too many digits for its type: {most} is the most"
        ))
        .hint("DECIMAL(12,2) holds ten digits before the point and two behind it");
    }
    if let Some(name) = between("olumn '", "' is declared as non-nullable") {
        // Those of VALUES are called column1, column2, ...
        let place = name.strip_prefix("column").filter(|place| place.parse::<usize>().is_ok());
        let column = place.map_or_else(|| format!("`{name}`"), |place| format!("column {place}"));
        return Error::data(format!("{column} is NOT NULL, and would be NULL"))
            .hint("coalesce(x, 0) gives another value where x is NULL");
    }
    if ["No space left on device", "quota exceeded", "ile too large"]
        .iter()
        .any(|full| text.contains(full))
    {
        return Error::new(ErrorKind::Limit, SHORT_OF_DISK)
            .hint("--spill-dir DIR names another place, --memory 8GB keeps more in memory");
    }
    if text.contains("oo many open files") {
        return Error::new(ErrorKind::Limit, "the system allows no more open files")
            .hint("ulimit -n 4096, or fewer --threads");
    }
    if let Some(name) = between("able '", "' doesn't exist") {
        return Error::sql(format!("no table named {name}"));
    }
    if let Some(value) = between("nvalid input syntax for type interval: \"", "\"") {
        return Error::data(format!("'{value}' is no INTERVAL"))
            .hint("INTERVAL '1 year 2 days 03:30:00'");
    }
    if text.starts_with("scalar subquery returned more than one row") {
        return Error::data("a subquery in the place of a value has several rows")
            .hint("take one: max(x), or ORDER BY x LIMIT 1");
    }
    if let Some(value) = between("rror parsing timestamp from '", "'") {
        return Error::data(format!("'{value}' is no time as SQL writes it")).hint(
            match format_of(value) {
                Some(format) => format!(
                    "strptime(x, '{format}') reads it; for a column of a file: dateformat => '{format}'"
                ),
                None => "strptime(x, '%d %B %Y') reads times in a format of yours".to_string(),
            },
        );
    }
    let far = between("verflow converting ", " to Nanosecond").or_else(|| {
        let value = between("annot cast ", " to Timestamp(ns)")?;
        text.contains("representable").then_some(value)
    });
    match far {
        Some(time) => {
            Error::data(format!("{time} is beyond TIMESTAMP, which goes from 1677 to 2262"))
                .hint("x::TIMESTAMP_US goes further")
        }
        None => Error::data(text),
    }
}

/// What the planner says most often, as one would say it.
fn said_plainly(text: &str) -> Option<Error> {
    let text = trim_prefixes(text);
    let between = |before, after| between(text, before, after);
    if let Some(name) = between("table 'datafusion.public.", "' not found") {
        let hint = match name {
            "_" => {
                "in the shell it is the last result, unless that was too long to keep: .last says"
                    .into()
            }
            name => format!("a file or folder is written in quotes: FROM '{name}'"),
        };
        return Some(Error::sql(format!("no table or view named {name}")).hint(hint));
    }
    if let Some(file) = between("No table named ''", "''") {
        let error = Error::sql(format!("{file} is a file, which no statement changes in place"));
        return Some(
            error.hint(format!(
                "write it anew: COPY (SELECT * FROM '{file}' WHERE ...) TO '{file}'"
            )),
        );
    }
    if let Some(name) = between("Invalid function '", "'") {
        if name == "try" {
            return Some(
                Error::sql("TRY does not see what aggregates and subqueries compute")
                    .hint("put it within them: sum(TRY(x::INT))"),
            );
        }
        let error = Error::sql(format!("no function named {name}"));
        return Some(match between("Did you mean '", "'") {
            Some(near) if nearest(name, [near]).is_some() => {
                error.hint(format!("did you mean {near}?"))
            }
            _ => error,
        });
    }
    if let Some(name) = between("able function '", "' not found") {
        return Some(Error::sql(format!("no table function named {name}")));
    }
    if let Some(name) = between("column \"", "\" must appear in the GROUP BY clause") {
        return Some(
            Error::sql(format!("`{name}` is neither grouped by nor in an aggregate"))
                .hint("GROUP BY ALL groups by all that is not aggregated"),
        );
    }
    if text.starts_with("Aggregate functions are not allowed in the WHERE clause") {
        let hint = "HAVING sum(x) > 5 looks at groups, WHERE at rows";
        return Some(Error::sql("`WHERE` takes no aggregates").hint(hint));
    }
    if text.starts_with("Column count doesn't match insert query") {
        return Some(Error::sql("the query has not as many columns as the table").hint(
            "INSERT INTO t BY NAME SELECT ..., or name them: INSERT INTO t (a, b) SELECT ...",
        ));
    }
    if text.starts_with("Too many columns! The subquery should only return one column") {
        return Some(
            Error::sql("a subquery in the place of a value has one column")
                .hint("{'a': a, 'b': b} makes one value of several"),
        );
    }
    if text.starts_with("Substring without for/from is not valid") {
        return Some(Error::sql("`substr` takes a text and a start").hint("substr(x, 2, 5)"));
    }
    if let Some(name) = between("Field ", " not found in struct") {
        let error = Error::sql(format!("the struct has no field `{name}`"));
        return Some(error.hint("typeof(x) tells which it has"));
    }
    if text.starts_with("LIMIT must be >= 0") {
        return Some(
            Error::sql("`LIMIT` takes no count below 0")
                .hint("for the last rows turn the order round: ORDER BY x DESC LIMIT 5"),
        );
    }
    if text.contains("nary operator '-' only supports signed") {
        return Some(
            Error::sql("`-` takes signed numbers, intervals and times").hint("cast it: -x::BIGINT"),
        );
    }
    let place = between("Order by column out of bounds, specified: ", ", ")
        .or_else(|| between("Cannot find column with position ", " in SELECT clause"));
    if let Some(place) = place {
        return Some(
            Error::sql(format!("there is no column `{place}`: fewer are selected"))
                .hint("a number in ORDER BY and GROUP BY is a place in SELECT, from 1"),
        );
    }
    if let Some(name) = between("Cannot create filter with non-boolean predicate '", "'") {
        return Some(
            Error::sql(format!("`{name}` is no condition"))
                .hint("compare it with something, such as x > 0 or x <> ''"),
        );
    }
    if let Some(operation) = between("Cannot coerce arithmetic expression ", " to valid types") {
        return Some(
            Error::sql(format!("there is no {}", in_sql(operation)))
                .hint("cast one of them, such as x::DOUBLE; texts are joined by ||"),
        );
    }
    if let Some(name) = between("Config value \"", "\" not found")
        .or_else(|| between("could not find config namespace for key \"", "\""))
    {
        return Some(no_setting(name));
    }
    if text.ends_with("is not a variable which can be viewed with 'SHOW'") {
        return Some(no_setting(between("'", "'")?));
    }
    if let Some((_, node)) = text.split_once("Unsupported ast node in sqltorel: ") {
        let name: String = node.chars().take_while(char::is_ascii_alphanumeric).collect();
        let error = format!("{} is not supported yet", name.to_uppercase());
        return Some(
            Error::sql(error).hint("leave it out, or say it by a function: .functions lists them"),
        );
    }
    if let Some((said, _)) = text.split_once("span: Span(") {
        // What follows is how the parser holds it.
        let said = said.trim_start_matches("This feature is not implemented: ");
        let said = said.split([':', ',']).next().unwrap_or(said);
        return Some(Error::sql(lower_first(said)));
    }
    if text.contains("`retract_batch` is not implemented") {
        let call =
            text.rsplit_once("is not implemented: ").map_or("an aggregate", |(_, call)| call);
        let name = call.split('(').next().unwrap_or(call);
        let error = format!("{name} is not supported yet over frames whose start moves");
        return Some(Error::sql(error).hint("let the frame start at UNBOUNDED PRECEDING"));
    }
    if let Some(types) = between("common type to coerce ", " in LIKE expression") {
        let types = in_sql(types);
        let other = types.split(" and ").find(|name| *name != "VARCHAR").unwrap_or(&types);
        return Some(
            Error::sql(format!("`LIKE` takes texts, not {other}"))
                .hint("cast it: x::VARCHAR LIKE '2024-01%'"),
        );
    }
    if let Some((_, operation)) = text.split_once("for comparison operation ") {
        return Some(
            Error::sql(format!("there is no {}", in_sql(operation)))
                .hint("cast one of them, such as x::VARCHAR or x::BOOLEAN"),
        );
    }
    if let Some(error) = wrong_arguments(text) {
        return Some(error);
    }
    if let Some(call) = between("name and argument types '", "'. You might need") {
        let name = call.split('(').next()?;
        let error = Error::sql(format!("no function {} takes such arguments", in_sql(call)));
        return Some(match name {
            "avg" => {
                error.hint("cast it: avg(x::DOUBLE), if all of them are numbers as SQL writes them")
            }
            _ => error.hint(format!(".functions {name} shows its calls")),
        });
    }
    let function = between("Function '", "'").or_else(|| between("function '", "'"))?;
    if let (Some(wanted), Some((_, rest))) =
        (between("' expects ", " arguments but"), text.split_once("but received "))
    {
        let given: String = rest.chars().take_while(char::is_ascii_digit).collect();
        if !given.is_empty() {
            return Some(Error::sql(format!("`{function}` takes {wanted} arguments, not {given}")));
        }
        return Some(
            Error::sql(format!("`{function}` does not take such arguments"))
                .hint(format!(".functions {function} shows its calls")),
        );
    }
    None
}

/// A call whose arguments are of the wrong kind: numbers for texts, or the other way round.
fn wrong_arguments(text: &str) -> Option<Error> {
    let between = |before, after| between(text, before, after);
    let function = between("unction '", "'").or_else(|| between("a call to '", "'"))?;
    let asks_for = |kinds: &[&str]| {
        kinds.iter().any(|kind| {
            text.contains(&format!("' requires {kind}"))
                || text.contains(&format!("' expects {kind} but"))
                || text
                    .split_once("to the signature ")
                    .is_some_and(|(_, wanted)| wanted.contains(kind))
        })
    };
    let given = in_brackets(text, "(DataType: ")
        .or_else(|| between("coercion from ", " to the signature").filter(|all| !all.contains(',')))
        .or_else(|| {
            between("name and argument types '", ")'")?.split_once('(').map(|call| call.1)
        })?;
    let given = in_sql(given);
    let name = if function == "btrim" { "trim" } else { function };
    let error = |wanted| Error::sql(format!("`{name}` takes {wanted}, not {given}"));
    if given == "VARCHAR" && asks_for(&["Numeric", "Decimal", "Float", "Integer"]) {
        let hint = "cast it: x::DOUBLE, if all of them are numbers as SQL writes them";
        return Some(error("numbers").hint(hint));
    }
    if given != "VARCHAR" && asks_for(&["String"]) {
        let error = error("texts").hint("cast it: x::VARCHAR");
        let is_time = given.starts_with("DATE") || given.starts_with("TIMESTAMP");
        return Some(if is_time { error.hint("or write it: strftime(x, '%Y-%m')") } else { error });
    }
    let is_number = asks_for(&["Numeric", "Decimal", "Float"]);
    (is_number && !given.contains(',')).then(|| match function {
        "median" => {
            error("numbers").hint("percentile_disc(0.5) WITHIN GROUP (ORDER BY x) takes anything")
        }
        _ => error("numbers"),
    })
}

/// A call with types by the names that SQL gives them.
fn in_sql(call: &str) -> String {
    const NAMES: [(&str, &str); 23] = [
        ("String", "VARCHAR"),
        ("Decimal,", "DECIMAL,"),
        ("Decimal128(", "DECIMAL("),
        ("Float32", "FLOAT"),
        ("Int8", "TINYINT"),
        ("Int16", "SMALLINT"),
        ("Time64(µs)", "TIME"),
        ("Utf8View", "VARCHAR"),
        ("Utf8", "VARCHAR"),
        ("Int64", "BIGINT"),
        ("Int32", "INTEGER"),
        ("Float64", "DOUBLE"),
        ("Boolean", "BOOLEAN"),
        ("Date32", "DATE"),
        ("Time64(ns)", "TIME"),
        ("Interval(MonthDayNano)", "INTERVAL"),
        ("Interval(DayTime)", "INTERVAL"),
        ("Duration(ns)", "INTERVAL"),
        ("BinaryView", "BLOB"),
        ("Binary", "BLOB"),
        ("Timestamp(µs, \"UTC\")", "TIMESTAMPTZ"),
        ("Timestamp(ns)", "TIMESTAMP"),
        ("Timestamp(µs)", "TIMESTAMP"),
    ];
    static LIST: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"List\(((?:[^()]|\([^()]*\))*)\)").ok());
    let mut text = NAMES.iter().fold(call.to_string(), |text, (from, to)| text.replace(from, to));
    while let Some(inner) = LIST.as_ref().map(|list| list.replace(&text, "$1[]"))
        && inner != text
    {
        text = inner.into_owned();
    }
    text.replace("Struct(", "STRUCT(").replace("\": ", "\" ")
}

fn no_setting(name: &str) -> Error {
    const OF_OTHERS: [&str; 8] = [
        "max_memory",
        "memory_limit",
        "reuse",
        "statement_timeout",
        "temp_directory",
        "threads",
        "timeout",
        "worker_threads",
    ];
    let bare = name.trim_start_matches("datafusion.");
    let hint = match nearest(bare, OF_OTHERS).unwrap_or(bare) {
        "memory_limit" | "max_memory" => "start with --memory 4GB",
        "threads" | "worker_threads" => "start with --threads 4",
        "temp_directory" => "start with --spill-dir DIR",
        "timeout" | "statement_timeout" => "start with --timeout 10s",
        "reuse" => "SET swath.reuse = on",
        _ => {
            // Most of a long name is the same for all of them.
            let last = |name: &str| name.rsplit('.').next().unwrap_or_default().to_string();
            let known = ConfigOptions::new().entries();
            let ends: Vec<String> = known.iter().map(|entry| last(&entry.key)).collect();
            let nearest = nearest(&last(name), ends.iter().map(String::as_str));
            let nearest =
                nearest.and_then(|end| known.iter().find(|entry| last(&entry.key) == end));
            let error = Error::sql(format!("no setting named {name}"));
            return match nearest {
                Some(nearest) => error.hint(format!("did you mean {}?", nearest.key)),
                None => error.hint("SHOW ALL lists the settings"),
            };
        }
    };
    Error::sql(format!("no setting named {name}")).hint(hint)
}

/// Looks for an error of ours anywhere in the chain of causes.
fn find_own(error: &DataFusionError) -> Option<Error> {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(current) = cause {
        if let Some(own) = current.downcast_ref::<Error>() {
            return Some(own.clone());
        }
        if let Some(DataFusionError::Shared(inner)) = current.downcast_ref::<DataFusionError>() {
            return find_own(inner);
        }
        if let Some(io) = current.downcast_ref::<std::io::Error>()
            && let Some(inner) = io.get_ref()
        {
            cause = Some(inner);
            continue;
        }
        cause = current.source();
    }
    None
}

fn memory_limit(text: &str) -> Error {
    let text = text.trim_start_matches("Resources exhausted: ");
    // One line: who holds how much follows in a list.
    let text: Vec<&str> = text.lines().map(str::trim).collect();
    let text = lower_first(&text.join(" "));
    let text = refused_memory(&text).unwrap_or(text);
    Error::new(ErrorKind::Limit, format!("{SHORT_OF_MEMORY}: {text}"))
        .hint("give it more with --memory 8GB; if it has given rows already or reads stdin, SET swath.frugal = on may do")
}

const SHORT_OF_MEMORY: &str = "the memory limit is reached";
const SHORT_OF_DISK: &str = "the disk is full where rows go that do not fit into memory";
const JOIN: &str = "a join";

impl Error {
    /// Whether an operator wanted more memory than there is.
    pub(crate) fn is_short_of_memory(&self) -> bool {
        self.kind() == ErrorKind::Limit && self.message().starts_with(SHORT_OF_MEMORY)
    }

    /// Whether there was no room for what was spilled.
    pub(crate) fn is_short_of_disk(&self) -> bool {
        self.message() == SHORT_OF_DISK
    }

    /// Whether it was a join that wanted more memory.
    pub(crate) fn is_of_a_join(&self) -> bool {
        self.message().contains(&format!("{JOIN} needs "))
    }
}

/// Which operator wanted more memory than there is.
fn refused_memory(text: &str) -> Option<String> {
    let between = |start: &str, end: &str| Some(text.split_once(start)?.1.split_once(end)?.0);
    let (wanted, operator) =
        between("ailed to allocate additional ", " with ")?.split_once(" for ")?;
    let limit = between("pool_size: ", ")")?;
    const OPERATORS: [(&str, &str); 7] = [
        ("TopK", "a LIMIT of so many rows"),
        ("Aggregate", "an aggregation"),
        ("Group", "a grouping"),
        ("Window", "a window"),
        ("Join", JOIN),
        ("Sort", "a sort"),
        ("Repartition", "an exchange"),
    ];
    let known = OPERATORS.iter().find(|(name, _)| operator.contains(name));
    let operator = known.map_or(operator, |(_, words)| words);
    Some(format!("{operator} needs {wanted} more than it can have of {limit}"))
}

/// A table that the statement does not read, where the column is one of another.
fn no_table(table: &TableReference, valid: &[Column]) -> Error {
    let mut names: Vec<&str> =
        valid.iter().filter_map(|column| Some(column.relation.as_ref()?.table())).collect();
    names.dedup();
    let error = Error::sql(format!("no table is called `{}` here", table.table()));
    match names.is_empty() {
        true => error,
        false => error.hint(format!("there is {}", names.join(", "))),
    }
}

/// A column that is not there, with the nearest one that is.
fn no_column<'a>(name: &str, valid: impl Iterator<Item = &'a str>) -> Error {
    const NAMES_SHOWN_MAX: usize = 12;
    let is_shown = |name: &&str| !name.starts_with(HIDDEN) && !name.contains("Int64(");
    let mut valid: Vec<&str> = valid.filter(is_shown).collect();
    valid.dedup();
    let error = Error::sql(format!("no column named `{name}`"));
    match nearest(name, valid.iter().copied()) {
        Some(nearest) => error.hint(format!("did you mean `{nearest}`?")),
        None if valid.is_empty() => error,
        None => {
            let more = if valid.len() > NAMES_SHOWN_MAX { ", ..." } else { "" };
            let shown = &valid[..valid.len().min(NAMES_SHOWN_MAX)];
            error.hint(format!("the columns are {}{more}", shown.join(", ")))
        }
    }
}

/// Cuts what DataFusion appends after its message (backtraces, "this was likely caused by").
fn first_paragraph(text: &str) -> String {
    let text = text.split("\nbacktrace:").next().unwrap_or(text);
    let text = text.split(".\nThis issue was likely caused by").next().unwrap_or(text);
    text.trim_end().replace("Overflow happened on: ", "")
}

/// Drops the class names that DataFusion puts in front of its messages.
fn trim_prefixes(text: &str) -> &str {
    const PREFIXES: [&str; 13] = [
        "Error during planning: ",
        "SQL error: ",
        "Schema error: ",
        "Execution error: ",
        "Arrow error: ",
        "Parquet error: ",
        "Optimizer rule failed: ",
        "Compute error: ",
        "External error: ",
        "Invalid argument error: ",
        "IO error: ",
        "Object Store error: ",
        "Internal error: ",
    ];
    let mut text = text;
    while let Some(rest) = PREFIXES.iter().find_map(|prefix| text.strip_prefix(prefix)) {
        text = rest;
    }
    text
}

fn lower_first(text: &str) -> String {
    let mut chars = text.chars();
    match (chars.next(), chars.clone().next()) {
        // `SUM(...)`, `CSV` and the like keep their capitals.
        (Some(first), second) if second.is_none_or(|second| !second.is_uppercase()) => {
            first.to_lowercase().chain(chars).collect()
        }
        _ => text.to_string(),
    }
}
