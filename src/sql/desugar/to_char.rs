//! Date and time templates of PostgreSQL and Spark, such as `to_char(t, 'DD Mon YYYY')`, as
//! strftime formats such as `%d %b %Y`. A pattern without a strftime equivalent is computed by an
//! expression, and an unknown one is an error, never literal text.

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CeilFloorKind, DataType, DateTimeField, ExactNumberInfo, Expr, Function,
};

use crate::ast::build;
use crate::ast::inspect::{is_called, positional_args, text_in, unparenthesized};

/// The translation of a pattern.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Part {
    /// A part of a format.
    Format(&'static str),
    /// A string that an expression computes.
    Computed(Field),
    /// An unsupported pattern. It is an error, and not literal text.
    Unknown,
}

/// A field of a timestamp for which strftime has no specifier.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Field {
    /// From 1 for Sunday.
    DayOfWeek,
    SecondOfDay,
    Quarter,
    /// Weeks start on the first day of the year or month.
    WeekOfYear,
    WeekOfMonth,
    Century,
    /// A strftime format in upper or lower case.
    Upper(&'static str),
    Lower(&'static str),
}

use Field::{Lower, Upper};
use Part::{Computed, Format, Unknown};

impl Field {
    /// The expression that gives this field of `time` as a string.
    fn to_expr(self, time: &Expr) -> Expr {
        use BinaryOperator::{Divide, Multiply, Plus};
        let part = |name: &str| build::call("date_part", [build::text(name), time.clone()]);
        let integer = |value| build::cast(value, DataType::BigInt(None));
        let string = |value| build::cast(value, DataType::Varchar(None));
        let floor = |value| Expr::Floor {
            expr: Box::new(value),
            field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime),
        };
        // The number of the period, from 1, that contains a part which counts from 1.
        let period = |name: &str, length: u32| {
            let shifted = build::binary(part(name), Plus, build::number(length - 1));
            string(integer(floor(build::binary(shifted, Divide, build::number(length)))))
        };
        match self {
            Field::DayOfWeek => string(build::binary(integer(part("dow")), Plus, build::number(1))),
            Field::SecondOfDay => {
                let hours = build::binary(part("hour"), Multiply, build::number(3600));
                let minutes = build::binary(part("minute"), Multiply, build::number(60));
                let seconds = build::cast(part("second"), DataType::Double(ExactNumberInfo::None));
                string(integer(build::binary(
                    build::binary(hours, Plus, minutes),
                    Plus,
                    floor(seconds),
                )))
            }
            Field::Quarter => string(integer(part("quarter"))),
            Field::WeekOfYear => {
                build::call("lpad", [period("doy", 7), build::number(2), build::text("0")])
            }
            Field::WeekOfMonth => period("day", 7),
            Field::Century => period("year", 100),
            Upper(format) => build::call("upper", [format_time(time, format)]),
            Lower(format) => build::call("lower", [format_time(time, format)]),
        }
    }
}

fn format_time(time: &Expr, format: &str) -> Expr {
    build::call("to_char", [time.clone(), build::text(format)])
}

/// The patterns of PostgreSQL that are case-insensitive.
const POSTGRES_PATTERNS: [(&str, Part); 36] = [
    ("FM", Format("")),
    ("YYYY", Format("%Y")),
    ("YY", Format("%y")),
    ("MM", Format("%m")),
    ("DDD", Format("%j")),
    ("DD", Format("%d")),
    ("D", Computed(Field::DayOfWeek)),
    ("HH24", Format("%H")),
    ("HH12", Format("%I")),
    ("HH", Format("%I")),
    ("MI", Format("%M")),
    ("SSSSS", Computed(Field::SecondOfDay)),
    ("SSSS", Computed(Field::SecondOfDay)),
    ("SS", Format("%S")),
    ("MS", Format("%3f")),
    ("US", Format("%6f")),
    ("FF3", Format("%3f")),
    ("FF6", Format("%6f")),
    ("IW", Format("%V")),
    ("IYYY", Format("%G")),
    ("ID", Format("%u")),
    ("Q", Computed(Field::Quarter)),
    ("WW", Computed(Field::WeekOfYear)),
    ("W", Computed(Field::WeekOfMonth)),
    ("CC", Computed(Field::Century)),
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

/// The patterns of PostgreSQL whose case decides that of the output.
const POSTGRES_CASED_PATTERNS: [(&str, Part); 16] = [
    ("Month", Format("%B")),
    ("MONTH", Computed(Upper("%B"))),
    ("month", Computed(Lower("%B"))),
    ("Mon", Format("%b")),
    ("MON", Computed(Upper("%b"))),
    ("mon", Computed(Lower("%b"))),
    ("Day", Format("%A")),
    ("DAY", Computed(Upper("%A"))),
    ("day", Computed(Lower("%A"))),
    ("Dy", Format("%a")),
    ("DY", Computed(Upper("%a"))),
    ("dy", Computed(Lower("%a"))),
    ("AM", Format("%p")),
    ("PM", Format("%p")),
    ("am", Computed(Lower("%p"))),
    ("pm", Computed(Lower("%p"))),
];

/// Patterns of Java and Spark.
const JAVA_PATTERNS: [(&str, Part); 19] = [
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

/// The syntax of a template.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Dialect {
    Postgres,
    Java,
}

/// The parts of a template: patterns with their translations, and literal text.
type Parts<'a> = Vec<(&'a str, Option<Part>)>;

/// Splits a template into its parts. `None` if it is already a strftime format.
fn parts_of(template: &str, dialect: Dialect) -> Option<Parts<'_>> {
    if template.contains('%') {
        return None;
    }
    let (quote, caseless, spelled) = match dialect {
        Dialect::Postgres => ('"', &POSTGRES_PATTERNS[..], &POSTGRES_CASED_PATTERNS[..]),
        Dialect::Java => ('\'', &[][..], &JAVA_PATTERNS[..]),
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

/// The formatted value of a call, and the parts of its template.
fn call_of(function: &Function) -> Option<(&Expr, Parts<'_>)> {
    let dialect = match is_called(function, "date_format") {
        true => Dialect::Java,
        false => Dialect::Postgres,
    };
    let names = ["to_char", "date_format", "to_date", "to_timestamp"];
    names.iter().find(|name| is_called(function, name))?;
    let [value, template] = positional_args(function)?[..] else { return None };
    Some((value, parts_of(text_in(unparenthesized(template))?, dialect)?))
}

/// The first unsupported pattern in the template of a call.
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

/// Rewrites a call with a template to calls with strftime formats.
pub(crate) fn rewrite_template_call(function: &Function) -> Option<Expr> {
    let (value, parts) = call_of(function)?;
    let mut strings: Vec<Expr> = Vec::new();
    let mut format = String::new();
    for (text, part) in parts {
        match part {
            Some(Format(part)) => format.push_str(part),
            Some(Computed(field)) => {
                if !format.is_empty() {
                    strings.push(format_time(value, &std::mem::take(&mut format)));
                }
                strings.push(field.to_expr(value));
            }
            Some(Unknown) => return None,
            None => format.push_str(text),
        }
    }
    let parse = || build::call("strptime", [value.clone(), build::text(&format)]);
    if strings.is_empty() && is_called(function, "to_date") {
        return Some(build::cast(parse(), DataType::Date));
    }
    if strings.is_empty() && is_called(function, "to_timestamp") {
        return Some(parse());
    }
    if !format.is_empty() {
        strings.push(format_time(value, &format));
    }
    let concat = |left, right| build::binary(left, BinaryOperator::StringConcat, right);
    Some(build::nested(
        strings.into_iter().reduce(concat).unwrap_or_else(|| format_time(value, "")),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parser::parse_with;

    #[test]
    fn templates_are_formats() {
        let check = |call: &str, expected: &str| {
            let Ok(Expr::Function(function)) = parse_with(call, |parser| parser.parse_expr())
            else {
                panic!("{call} is no call")
            };
            let found = rewrite_template_call(&function).map(|expr| expr.to_string());
            assert_eq!(found.as_deref().unwrap_or("-"), expected, "{call}");
        };
        check("to_char(t, 'YYYY-MM-DD HH24:MI:SS.MS')", "(to_char(t, '%Y-%m-%d %H:%M:%S.%3f'))");
        check("to_char(t, 'yyyy-mm-dd\"T\"hh24')", "(to_char(t, '%Y-%m-%dT%H'))");
        check("to_char(t, 'Dy, DD Mon YY')", "(to_char(t, '%a, %d %b %y'))");
        check("to_char(t, 'FMMonth DD')", "(to_char(t, '%B %d'))");
        check("to_char(t, 'DD MON')", "(to_char(t, '%d ') || upper(to_char(t, '%b')))");
        check(
            "to_char(t, 'W')",
            "(CAST(CAST(FLOOR((date_part('day', t) + 6) / 7) AS BIGINT) AS VARCHAR))",
        );
        check("to_char(t, '%Y-%m-%d')", "-");
        check("to_char(t, '-')", "-");
        check("date_format(t, 'yyyy-MM-dd HH:mm')", "(to_char(t, '%Y-%m-%d %H:%M'))");
        check("to_date(t, 'DD/MM/YYYY')", "CAST(strptime(t, '%d/%m/%Y') AS DATE)");
        check("to_timestamp(t, 'DD Mon YYYY')", "strptime(t, '%d %b %Y')");
        check("to_char(t, 'J')", "-");
    }

    #[test]
    fn unsupported_patterns_are_reported() {
        let check = |call: &str, expected: Option<&str>| {
            let Ok(Expr::Function(function)) = parse_with(call, |parser| parser.parse_expr())
            else {
                panic!("{call} is no call")
            };
            assert_eq!(unknown_pattern(&function), expected, "{call}");
        };
        check("to_char(t, 'YYYY TZ')", Some("TZ"));
        check("date_format(t, 'yyyy Q')", Some("Q"));
        check("to_date(t, 'Q YYYY')", Some("Q"));
        check("to_char(t, 'Q YYYY')", None);
    }
}
