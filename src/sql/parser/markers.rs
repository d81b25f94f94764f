//! Markers: calls that carry syntax for which the syntax tree of sqlparser has no node.
//!
//! Their names start with [`PREFIX`], which no macro may use. Catalogs can hold them without it, so
//! that spelling is read too, but only in the marker's position and after macros are expanded.

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{ExceptSelectItem, Expr};
use regex::Regex;

use crate::ast::build;
use crate::ast::inspect::args_of_call;
use crate::statement::nested;

/// Starts the names that swath reserves.
pub const PREFIX: &str = "__swath_";
/// Wraps the list of a desugared `x IN list`, in which a NULL matches nothing.
pub(crate) const LISTED: &str = "__swath_listed";
/// Wraps a value, a NULL with the type of the column that it is assigned to, and its name.
pub(crate) const ASSIGNED: &str = "__swath_assigned";

/// Qualifies a string that names a table if there is one, and otherwise a location.
pub const TABLE_OR_LOCATION: &str = "__swath_table_or_location";
/// The alias of the table that `PRAGMA table_info` describes.
pub(crate) const TABLE_INFO: &str = "__swath_table_info";
/// Wraps the query of a DESCRIBE, as its alias, for the columns of DuckDB's DESCRIBE.
pub(crate) const DUCKDB_DESCRIBE: &str = "__swath_duckdb_describe";
/// The same for the columns of DuckDB's `PRAGMA table_info`.
pub(crate) const DUCKDB_TABLE_INFO: &str = "__swath_duckdb_table_info";
/// `diff`, with two subqueries as its first arguments.
pub(crate) const DIFF: &str = "__swath_diff";
/// Wraps the expansion of a macro, the name of the macro and its arguments, for a type error.
pub(crate) const MACRO_CALL: &str = "__swath_macro_call";
/// Wraps `COLUMNS(..)` for the `*` before it.
pub(crate) const UNPACK: &str = "UNPACK";
/// Represents the GROUP BY of a PIVOT, among its aggregates.
pub(crate) const GROUP_BY: &str = "__swath_pivot_group_by";
/// Wraps a value of a PIVOT that is more than a call.
pub(crate) const PIVOT_VALUE: &str = "__swath_pivot_value";
/// Wraps the text of the columns of an UNPIVOT, unless they are names.
pub(crate) const UNPIVOTED: &str = "__swath_unpivoted_columns";
/// Represents the last bound of a frame with its EXCLUDE clause: `1 FOLLOWING EXCLUDE TIES` is
/// `marker(1, 'FOLLOWING EXCLUDE TIES') FOLLOWING`.
pub(crate) const EXCLUSION: &str = "__swath_frame_exclusion";
/// The MATCH_CONDITION of the ASOF JOIN that stands for a POSITIONAL JOIN.
pub(crate) const POSITIONAL: &str = "positional";
/// The MATCH_CONDITION of an ASOF JOIN that keeps only rows with a match.
pub(crate) const ASOF_INNER: &str = "inner";
/// The MATCH_CONDITION of an ASOF LEFT JOIN.
pub(crate) const ASOF_LEFT: &str = "left";

/// The items of USING KEY end the column list of their CTE, each after a marker:
/// `t(a, b) USING KEY (a, min(b))` is `t(a, b, __swath_key, a, __swath_min, b)`.
pub(crate) mod using_key {
    /// Precedes a key column.
    pub(crate) const KEY: &str = "__swath_key";
    /// Precedes the argument of `min`.
    pub(crate) const MIN: &str = "__swath_min";
    /// Precedes the argument of `max`.
    pub(crate) const MAX: &str = "__swath_max";
    /// Represents any other item, which the binder rejects.
    pub(crate) const OTHER: &str = "__swath_other";
}

/// A sample of all tables of a SELECT is its PREWHERE clause, `marker(size, 'unit' [, seed])`.
pub(crate) mod sample_of_tables {
    use datafusion::sql::sqlparser::ast::{
        Expr, Select, TableSample, TableSampleMethod, TableSampleModifier, TableSampleQuantity,
        TableSampleSeed, TableSampleSeedModifier, TableSampleUnit,
    };

    use crate::ast::build;
    use crate::ast::inspect::{args_of_call, text_in};

    pub(in crate::parser) const NAME: &str = "__swath_sample";

    pub(in crate::parser) fn to_marker(sample: &TableSample) -> Expr {
        let size = sample.quantity.as_ref();
        let unit = match size.and_then(|size| size.unit) {
            _ if sample.name.is_some() => "BLOCK",
            Some(TableSampleUnit::Percent) => "PERCENT",
            _ => "ROWS",
        };
        let size = size.map_or_else(build::null, |size| size.value.clone());
        let seed = sample.seed.as_ref().map(|seed| Expr::Value(seed.value.clone()));
        build::call(NAME, [size, build::text(unit)].into_iter().chain(seed))
    }

    pub(crate) fn find(select: &Select) -> Option<TableSample> {
        let args = args_of_call(select.prewhere.as_ref()?, NAME)?;
        let (value, unit) = ((*args.first()?).clone(), text_in(args.get(1)?)?);
        let seed = args.get(2).and_then(|seed| match seed {
            Expr::Value(value) => Some(value.clone()),
            _ => None,
        });
        let modifier = TableSampleSeedModifier::Repeatable;
        Some(TableSample {
            modifier: TableSampleModifier::TableSample,
            name: (unit == "BLOCK").then_some(TableSampleMethod::Block),
            quantity: Some(TableSampleQuantity {
                parenthesized: true,
                value,
                unit: Some(if unit == "ROWS" {
                    TableSampleUnit::Rows
                } else {
                    TableSampleUnit::Percent
                }),
            }),
            seed: seed.map(|value| TableSampleSeed { modifier, value }),
            bucket: None,
            offset: None,
        })
    }
}

/// An operator that selects the columns of a wildcard by name. It is carried as
/// `* EXCEPT (marker, 'pattern')`.
#[derive(Clone, Copy)]
pub(crate) enum NameFilter {
    NotLike,
    NotIlike,
    SimilarTo,
    NotSimilarTo,
}

impl NameFilter {
    pub(crate) const ALL: [Self; 4] =
        [Self::NotLike, Self::NotIlike, Self::SimilarTo, Self::NotSimilarTo];

    /// The filter and the pattern that an EXCEPT carries.
    pub(crate) fn parse(except: &ExceptSelectItem) -> Option<(Self, &str)> {
        let [pattern] = &except.additional_elements[..] else { return None };
        let filter = Self::ALL
            .into_iter()
            .find(|candidate| candidate.marker() == except.first_element.value)?;
        Some((filter, pattern.value.as_str()))
    }

    pub(crate) fn keywords(self) -> &'static str {
        match self {
            Self::NotLike => "NOT LIKE",
            Self::NotIlike => "NOT ILIKE",
            Self::SimilarTo => "SIMILAR TO",
            Self::NotSimilarTo => "NOT SIMILAR TO",
        }
    }

    pub(crate) fn marker(self) -> String {
        format!("{PREFIX}{}", self.keywords().to_lowercase().replace(' ', "_"))
    }
}

/// Whether the name of a function is that of a marker.
pub(crate) fn is_marker(name: &str, marker: &str) -> bool {
    name == marker || marker.strip_prefix(PREFIX) == Some(name)
}

/// The arguments of an expression, if it is this marker.
pub(crate) fn marker_args<'a>(expr: &'a Expr, marker: &str) -> Option<Vec<&'a Expr>> {
    args_of_call(expr, marker).or_else(|| args_of_call(expr, marker.strip_prefix(PREFIX)?))
}

/// A printed expression with the syntax that its markers stand for, as the name of its column.
pub(crate) fn without_markers(printed: &str) -> String {
    let mut text = printed.to_string();
    if text.contains("ASOF JOIN ") {
        text = restore_joins(&text);
    }
    if !text.contains(PREFIX) {
        return text;
    }
    for (start, words) in [
        (format!("= ANY({LISTED}("), "IN "),
        (format!("<> ALL({LISTED}("), "NOT IN "),
        (format!(", {GROUP_BY}("), " GROUP BY "),
        (format!("{PIVOT_VALUE}("), ""),
    ] {
        replace_calls(&mut text, &start, |arguments| format!("{words}{arguments}"));
    }
    for (marker, verb) in [(nested::DESCRIBE, "DESCRIBE"), (nested::SUMMARIZE, "SUMMARIZE")] {
        let start = format!("SELECT * FROM {marker}((");
        replace_calls(&mut text, &start, |query| format!("{verb} {query}"));
    }
    replace_calls(&mut text, &format!("{UNPIVOTED}("), |literal| {
        let sql = literal.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
        sql.unwrap_or(literal).replace("''", "'")
    });
    for filter in NameFilter::ALL {
        let start = format!("EXCEPT ({}, ", filter.marker());
        replace_calls(&mut text, &start, |pattern| format!("{} {pattern}", filter.keywords()));
    }
    replace_calls(&mut text, &format!("PREWHERE {}(", sample_of_tables::NAME), |arguments| {
        let mut parts = arguments.split(", ").map(|part| part.trim_matches('\''));
        let size = Vec::from_iter(parts.by_ref().take(2)).join(" ");
        let seed = parts.next().map(|seed| format!(" REPEATABLE ({seed})"));
        format!("USING SAMPLE {size}{}", seed.unwrap_or_default())
    });
    if text.contains(EXCLUSION) { restore_windows(&text) } else { text }
}

/// A printed expression as it was written, which is the name of its column.
pub fn as_written(printed: &str) -> String {
    without_markers(&build::in_plain_quotes(&restore_type_names(&restore_windows(printed))))
}

fn restore_windows(printed: &str) -> String {
    static MARKER: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(&format!(r"{EXCLUSION}\((?:(.*?),( ))??'([A-Z ]+)'\) FOLLOWING")).ok()
    });
    let printed = printed.replace("(* ORDER BY ", "(ORDER BY ");
    match printed.contains(EXCLUSION).then(|| MARKER.as_ref()).flatten() {
        Some(marker) => marker.replace_all(&printed, "$1$2$3").into_owned(),
        None => printed,
    }
}

fn restore_type_names(printed: &str) -> String {
    let mut pieces: Vec<String> = printed.split('\'').map(str::to_string).collect();
    // Every other piece is a string literal.
    for piece in pieces.iter_mut().step_by(2).filter(|piece| piece.contains('(')) {
        for (parsed, written) in [("Tuple(", "STRUCT("), ("Map(", "MAP(")] {
            for before in ["::", " ", "("] {
                *piece = piece.replace(&format!("{before}{parsed}"), &format!("{before}{written}"));
            }
        }
    }
    pieces.join("'")
}

/// Replaces each `start`, the arguments after it, and the parentheses that close it.
fn replace_calls(text: &mut String, start: &str, replace: impl Fn(&str) -> String) {
    let closing = ")".repeat(start.matches('(').count());
    let mut searched_from = text.len();
    while let Some(at) = text[..searched_from].rfind(start) {
        let rest = &text[at + start.len()..];
        if let Some(len) = arguments_len(rest).filter(|len| rest[*len..].starts_with(&closing)) {
            let replacement = replace(&rest[..len]);
            text.replace_range(at..at + start.len() + len + closing.len(), &replacement);
        }
        searched_from = at;
    }
}

/// The offset of the first unmatched closing parenthesis outside quotes.
fn arguments_len(text: &str) -> Option<usize> {
    let (mut depth, mut quote) = (0_usize, None::<char>);
    for (at, character) in text.char_indices() {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (None, '\'' | '"') => quote = Some(character),
            (None, '(') => depth += 1,
            (None, ')') if depth == 0 => return Some(at),
            (None, ')') => depth -= 1,
            _ => {}
        }
    }
    None
}

/// Moves the kind of each ASOF or POSITIONAL join from its MATCH_CONDITION back to its keywords.
fn restore_joins(printed: &str) -> String {
    const CONDITION: &str = " MATCH_CONDITION (";
    let kinds = [(ASOF_INNER, "ASOF"), (ASOF_LEFT, "ASOF LEFT"), (POSITIONAL, "POSITIONAL")];
    // The offsets of the joins whose condition is still to come. Joins can be nested.
    let (mut text, mut open) = (String::new(), Vec::<usize>::new());
    for (idx, mut part) in printed.split(CONDITION).enumerate() {
        let kind = kinds.into_iter().find_map(|(kind, words)| {
            Some((words, part.strip_prefix(format!("'{kind}')").as_str())?))
        });
        if let Some((at, (words, rest))) = open.pop().zip(kind) {
            text.replace_range(at..at + "ASOF".len(), words);
            part = rest;
        } else if idx > 0 {
            text.push_str(CONDITION);
        }
        open.extend(part.match_indices("ASOF JOIN ").map(|(at, _)| text.len() + at));
        text.push_str(part);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(sql: &str) {
        let statement = crate::parser::parse(sql).expect("parses").remove(0);
        assert_eq!(without_markers(&statement.as_query().expect("a query").to_string()), sql);
    }

    #[test]
    fn statements_print_as_written() {
        check("SELECT a IN l, a NOT IN f(g(l), 1) FROM t LIMIT 10% OFFSET 1");
        check("SELECT a = ANY(listed(l)) FROM (DESCRIBE SELECT * FROM 'a).csv' x)");
        check("SELECT 1 FROM t ASOF LEFT JOIN (SELECT 1 FROM u POSITIONAL JOIN v) ON a > b");
        check("SELECT 1 FROM t ASOF JOIN u MATCH_CONDITION (a > b)");
        check("SELECT * NOT LIKE 'a%', t.* EXCLUDE (b) SIMILAR TO '(a)', a <-> b FROM t");
        check("SELECT a FROM t, u USING SAMPLE 5 ROWS REPEATABLE (1) WHERE b");
        check("SELECT sum(a) OVER (ROWS 1 PRECEDING EXCLUDE TIES)");
    }
}
