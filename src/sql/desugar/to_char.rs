//! Templates of times as PostgreSQL and Spark write them, `to_char(t, 'DD Mon YYYY')`, as formats such as `%d %b %Y`.

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments,
};

use super::expr::{is_called, text_in};
use super::parsed;
use crate::common::units::quote_literal;

/// What a pattern stands for.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Part {
    /// A part of a format.
    Format(&'static str),
    /// A text that is computed of the time `{}`.
    Computed(&'static str),
    /// What is not known here: it is an error, and not a text.
    Unknown,
}

use Part::{Computed, Format, Unknown};

/// Patterns of PostgreSQL that mean the same in capitals and small letters.
const OF_POSTGRES: [(&str, Part); 36] = [
    ("FM", Format("")),
    ("YYYY", Format("%Y")),
    ("YY", Format("%y")),
    ("MM", Format("%m")),
    ("DDD", Format("%j")),
    ("DD", Format("%d")),
    ("D", Computed("CAST(CAST(date_part('dow', {}) AS BIGINT) + 1 AS VARCHAR)")),
    ("HH24", Format("%H")),
    ("HH12", Format("%I")),
    ("HH", Format("%I")),
    ("MI", Format("%M")),
    ("SSSSS", Computed(SECONDS)),
    ("SSSS", Computed(SECONDS)),
    ("SS", Format("%S")),
    ("MS", Format("%3f")),
    ("US", Format("%6f")),
    ("FF3", Format("%3f")),
    ("FF6", Format("%6f")),
    ("IW", Format("%V")),
    ("IYYY", Format("%G")),
    ("ID", Format("%u")),
    ("Q", Computed("CAST(CAST(date_part('quarter', {}) AS BIGINT) AS VARCHAR)")),
    (
        "WW",
        Computed(
            "lpad(CAST(CAST(floor((date_part('doy', {}) + 6) / 7) AS BIGINT) AS VARCHAR), 2, '0')",
        ),
    ),
    ("W", Computed("CAST(CAST(floor((date_part('day', {}) + 6) / 7) AS BIGINT) AS VARCHAR)")),
    ("CC", Computed("CAST(CAST(floor((date_part('year', {}) + 99) / 100) AS BIGINT) AS VARCHAR)")),
    ("TZ", Unknown),
    ("OF", Unknown),
    ("TH", Unknown),
    ("RM", Unknown),
    ("BC", Unknown),
    ("AD", Unknown),
    ("YYY", Unknown),
    ("IY", Unknown),
    ("J", Unknown),
    ("Y", Unknown),
    ("I", Unknown),
];

const SECONDS: &str = "CAST(CAST(date_part('hour', {}) * 3600 + date_part('minute', {}) * 60 \
                       + floor(CAST(date_part('second', {}) AS DOUBLE)) AS BIGINT) AS VARCHAR)";

/// Those of which the letters are those of the text.
const OF_POSTGRES_SPELLED: [(&str, Part); 16] = [
    ("Month", Format("%B")),
    ("MONTH", Computed("upper(to_char({}, '%B'))")),
    ("month", Computed("lower(to_char({}, '%B'))")),
    ("Mon", Format("%b")),
    ("MON", Computed("upper(to_char({}, '%b'))")),
    ("mon", Computed("lower(to_char({}, '%b'))")),
    ("Day", Format("%A")),
    ("DAY", Computed("upper(to_char({}, '%A'))")),
    ("day", Computed("lower(to_char({}, '%A'))")),
    ("Dy", Format("%a")),
    ("DY", Computed("upper(to_char({}, '%a'))")),
    ("dy", Computed("lower(to_char({}, '%a'))")),
    ("AM", Format("%p")),
    ("PM", Format("%p")),
    ("am", Computed("lower(to_char({}, '%p'))")),
    ("pm", Computed("lower(to_char({}, '%p'))")),
];

/// Patterns of Java and Spark.
const OF_JAVA: [(&str, Part); 19] = [
    ("yyyy", Format("%Y")),
    ("y", Format("%Y")),
    ("yy", Format("%y")),
    ("MMMM", Format("%B")),
    ("MMM", Format("%b")),
    ("MM", Format("%m")),
    ("M", Format("%-m")),
    ("dd", Format("%d")),
    ("d", Format("%-d")),
    ("DDD", Format("%j")),
    ("EEEE", Format("%A")),
    ("EEE", Format("%a")),
    ("E", Format("%a")),
    ("HH", Format("%H")),
    ("hh", Format("%I")),
    ("mm", Format("%M")),
    ("ss", Format("%S")),
    ("SSS", Format("%3f")),
    ("a", Format("%p")),
];

/// Whose templates they are.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Dialect {
    Postgres,
    Java,
}

/// The parts of a template: patterns with what they stand for, and texts.
type Parts<'a> = Vec<(&'a str, Option<Part>)>;

/// A template in its parts; None if it is a format already.
fn parts_of(template: &str, dialect: Dialect) -> Option<Parts<'_>> {
    if template.contains('%') {
        return None;
    }
    let (quote, caseless, spelled) = match dialect {
        Dialect::Postgres => ('"', &OF_POSTGRES[..], &OF_POSTGRES_SPELLED[..]),
        Dialect::Java => ('\'', &[][..], &OF_JAVA[..]),
    };
    let (mut parts, mut rest) = (Vec::new(), template);
    while let Some(first) = rest.chars().next() {
        if first == quote
            && let Some((text, behind)) = rest[1..].split_once(quote)
        {
            parts.push((text, None));
            rest = behind;
            continue;
        }
        let is_next = |pattern: &str, is_caseless: bool| {
            let next = rest.get(..pattern.len());
            next.is_some_and(|next| {
                next == pattern || is_caseless && next.eq_ignore_ascii_case(pattern)
            })
        };
        let caseless = caseless.iter().filter(|(pattern, _)| is_next(pattern, true));
        let spelled = spelled.iter().filter(|(pattern, _)| is_next(pattern, false));
        let longest = caseless.chain(spelled).max_by_key(|(pattern, _)| pattern.len());
        let (len, part) = match longest {
            Some((pattern, part)) => (pattern.len(), Some(*part)),
            // In Java all letters are patterns.
            None if dialect == Dialect::Java && first.is_ascii_alphabetic() => (1, Some(Unknown)),
            None => (first.len_utf8(), None),
        };
        parts.push((&rest[..len], part));
        rest = &rest[len..];
    }
    parts.iter().any(|(_, part)| part.is_some()).then_some(parts)
}

/// The value, and the parts of the template that a call has.
fn call_of(function: &Function) -> Option<(&Expr, Parts<'_>)> {
    let dialect = match is_called(function, "date_format") {
        true => Dialect::Java,
        false => Dialect::Postgres,
    };
    let names = ["to_char", "date_format", "to_date", "to_timestamp"];
    let FunctionArguments::List(list) = &function.args else { return None };
    let (
        [
            FunctionArg::Unnamed(FunctionArgExpr::Expr(value)),
            FunctionArg::Unnamed(FunctionArgExpr::Expr(template)),
        ],
        true,
    ) = (&list.args[..], names.iter().any(|name| is_called(function, name)))
    else {
        return None;
    };
    Some((value, parts_of(text_in(template)?, dialect)?))
}

/// The first pattern of a call that is not known.
pub(crate) fn unknown_pattern(function: &Function) -> Option<&str> {
    let reads = ["to_date", "to_timestamp"].iter().any(|name| is_called(function, name));
    let is_unknown = |part: &Option<Part>| match part {
        Some(Unknown) => true,
        Some(Computed(_)) => reads,
        _ => false,
    };
    let (_, parts) = call_of(function)?;
    parts.into_iter().find(|(_, part)| is_unknown(part)).map(|(pattern, _)| pattern)
}

/// A call with a template as one with formats.
pub(crate) fn with_formats(function: &Function) -> Option<Expr> {
    let (value, parts) = call_of(function)?;
    let mut texts: Vec<String> = Vec::new();
    let mut format = String::new();
    let shown = |format: &mut String| {
        let format = quote_literal(&std::mem::take(format));
        format!("to_char({value}, {format})")
    };
    for (text, part) in parts {
        match part {
            Some(Format(part)) => format.push_str(part),
            Some(Computed(text)) => {
                if !format.is_empty() {
                    texts.push(shown(&mut format));
                }
                texts.push(text.replace("{}", &value.to_string()));
            }
            Some(Unknown) => return None,
            None => format.push_str(text),
        }
    }
    let is_read = |name| is_called(function, name) && texts.is_empty();
    let text = if is_read("to_date") {
        format!("CAST(strptime({value}, {}) AS DATE)", quote_literal(&format))
    } else if is_read("to_timestamp") {
        format!("strptime({value}, {})", quote_literal(&format))
    } else {
        if !format.is_empty() {
            texts.push(shown(&mut format));
        }
        format!("({})", texts.join(" || "))
    };
    parsed(&text).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_are_formats() {
        let check = |call: &str, expected: &str| {
            let Ok(Expr::Function(function)) = parsed(call) else { panic!("{call} is no call") };
            let found = with_formats(&function).map(|expr| expr.to_string());
            assert_eq!(found.as_deref().unwrap_or("-"), expected, "{call}");
        };
        check("to_char(t, 'YYYY-MM-DD HH24:MI:SS.MS')", "(to_char(t, '%Y-%m-%d %H:%M:%S.%3f'))");
        check("to_char(t, 'yyyy-mm-dd\"T\"hh24')", "(to_char(t, '%Y-%m-%dT%H'))");
        check("to_char(t, 'Dy, DD Mon YY')", "(to_char(t, '%a, %d %b %y'))");
        check("to_char(t, 'FMMonth DD')", "(to_char(t, '%B %d'))");
        check("to_char(t, 'DD MON')", "(to_char(t, '%d ') || upper(to_char(t, '%b')))");
        check("to_char(t, '%Y-%m-%d')", "-");
        check("to_char(t, '-')", "-");
        check("date_format(t, 'yyyy-MM-dd HH:mm')", "(to_char(t, '%Y-%m-%d %H:%M'))");
        check("to_date(t, 'DD/MM/YYYY')", "CAST(strptime(t, '%d/%m/%Y') AS DATE)");
        check("to_timestamp(t, 'DD Mon YYYY')", "strptime(t, '%d %b %Y')");
        check("to_char(t, 'J')", "-");
    }

    #[test]
    fn what_is_not_known_is_said() {
        let check = |call: &str, expected: Option<&str>| {
            let Ok(Expr::Function(function)) = parsed(call) else { panic!("{call} is no call") };
            assert_eq!(unknown_pattern(&function), expected, "{call}");
        };
        check("to_char(t, 'YYYY TZ')", Some("TZ"));
        check("date_format(t, 'yyyy Q')", Some("Q"));
        check("to_date(t, 'Q YYYY')", Some("Q"));
        check("to_char(t, 'Q YYYY')", None);
    }
}
