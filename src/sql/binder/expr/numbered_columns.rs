//! `column0`: DuckDB numbers the columns of a CSV file without a header from 0, and swath from 1.
//!
//! `column0` is a synonym of `column1` only if that is the only numbered column. With several, the
//! other names in a query written for DuckDB would each refer to the wrong column.
//!
//! The synonym exists once a statement has a `column0` that can mean nothing else. From then on it
//! hides aliases and outer columns, as any column does. Other statements keep their meaning.

use datafusion::sql::sqlparser::ast::Ident;
use swath_common::error::Error;

use crate::binder::scope::{Input, ScopeColumn};

/// The numbered columns of an input, if `name` is `column0` and they start at `column1`.
pub(super) fn find_for_column0<'a>(
    input: &'a Input,
    qualifier: &[Ident],
    name: &Ident,
) -> Vec<&'a ScopeColumn> {
    if !name.value.eq_ignore_ascii_case("column0") || !input.find(qualifier, name).is_empty() {
        return Vec::new();
    }
    let mut columns: Vec<&ScopeColumn> =
        if qualifier.is_empty() { input.visible().collect() } else { input.columns_in(qualifier) };
    columns.retain(|column| is_numbered(column, input));
    if columns.iter().any(|column| column.name == "column1") { columns } else { Vec::new() }
}

/// The columns of VALUES do not count: DuckDB calls them `col0`, `col1` and so on.
fn is_numbered(column: &ScopeColumn, input: &Input) -> bool {
    column.name.strip_prefix("column").is_some_and(|number| number.parse::<usize>().is_ok())
        && !input.columns().iter().any(|other| other.name == "col0" && other.table == column.table)
}

/// The error for `column0` in an input with several numbered columns.
pub(super) fn numbering_error(input: &Input, qualifier: &[Ident], name: &Ident) -> Option<Error> {
    let columns = find_for_column0(input, qualifier, name);
    if columns.len() < 2 {
        return None;
    }
    if columns.iter().all(|column| column.name == "column1") {
        return Some(Error::ambiguous(&name.value));
    }
    Some(Error::undefined_column(&name.value).hint(
        "columns without a header are numbered from 1, not from 0 as in DuckDB; add 1 to every \
         number: column1 for column0, column2 for column1",
    ))
}
