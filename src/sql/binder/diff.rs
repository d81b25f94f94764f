//! `diff(old, new [, key => columns])`: the columns, rows and cells in which two tables differ.
//!
//! With a key it is one full join, after a check that no key is repeated. Without one it is one
//! aggregation, which counts each row in both tables. Columns are matched by name.
//!
//! The query is made from text in which the columns are `c0`, `c1` and so on. Names appear there
//! only in quotes.

use std::collections::HashSet;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::sql::sqlparser::ast::{self, Expr, FunctionArg, FunctionArgExpr, Query};
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;
use swath_common::units::quote_literal;
use swath_functions::cast::common_type::{Context, common_type};

use super::identifiers::is_same_name;
use super::relation::{Relation, unique_name};
use super::scope::Outer;
use super::{Binder, Result};
use crate::ast::build;
use crate::ast::inspect::{positional, text_in, unparenthesized};
use crate::statement::Statement;
use crate::{desugar, parser};

/// The columns of the result beside the key, which follows the first.
const COLUMNS: [&str; 4] = ["change", "column_name", "old_value", "new_value"];

/// A column that both tables have.
struct Pair {
    name: String,
    /// Its positions in the old and the new table.
    positions: [usize; 2],
    /// Whether its types have no common one, so that it is compared as text.
    is_text: bool,
    /// Whether it is a BLOB in the old and in the new table.
    is_binary: [bool; 2],
}

impl Pair {
    /// Its value in one of the tables, as text. Bytes need not be valid UTF-8.
    fn format(&self, side: usize, value: &str) -> String {
        match self.is_binary[side] {
            true => format!("hex({value})"),
            false => format!("CAST({value} AS VARCHAR)"),
        }
    }
}

impl Binder<'_> {
    pub(super) fn bind_diff(&mut self, args: &[FunctionArg], outer: Outer<'_>) -> Result<Relation> {
        let (tables, key) = parse_arguments(args).ok_or_else(|| {
            Error::sql("invalid arguments to diff")
                .hint("use diff('old.csv', 'new.csv', key => 'id'); a table can also be a name or a (query)")
        })?;
        let old = self.bind_query(tables[0], outer)?.fields().to_vec();
        let new = self.bind_query(tables[1], outer)?.fields().to_vec();
        let (mut pairs, column_changes) = match_columns(&old, &new);
        if pairs.is_empty() {
            return Err(Error::sql("cannot compare tables that have no column in common")
                .hint("give them the same names: diff((SELECT a AS b FROM 'old.csv'), 'new.csv')")
                .into());
        }
        let key_len = move_key_first(&mut pairs, &key)?;
        let sql = format_query([old.len(), new.len()], &pairs, key_len, &column_changes);
        let mut statement = parser::parse(&sql).map_err(Error::without_place)?.remove(0);
        desugar::rewrite(&mut statement, self.state)?;
        let Statement::Query(mut query) = statement else {
            return Err(Error::internal("expected a query").into());
        };
        let ctes = query.with.iter_mut().flat_map(|with| &mut with.cte_tables);
        ctes.zip(tables).for_each(|(cte, table)| *cte.query = table.clone());
        self.bind_query(&query, outer)
    }
}

fn parse_arguments(args: &[FunctionArg]) -> Option<([&Query; 2], Vec<&str>)> {
    let table = |arg| match positional(arg)? {
        Expr::Subquery(query) => Some(query.as_ref()),
        _ => None,
    };
    let key = match args.get(2..)? {
        [] => &[],
        [FunctionArg::Named { name, arg: FunctionArgExpr::Expr(key), .. }]
            if is_same_name(&name.value, "key") =>
        {
            match unparenthesized(key) {
                Expr::Array(ast::Array { elem, .. }) => &elem[..],
                one => std::slice::from_ref(one),
            }
        }
        _ => return None,
    };
    Some(([table(&args[0])?, table(&args[1])?], key.iter().map(text_in).collect::<Option<_>>()?))
}

/// The common columns, and the rows of the result that are about columns.
fn match_columns(old: &[FieldRef], new: &[FieldRef]) -> (Vec<Pair>, Vec<String>) {
    let (mut pairs, mut changes) = (Vec::new(), Vec::new());
    let mut unmatched = Vec::from_iter(0..old.len());
    let mut report = |change: &str, name: &str, types: [Option<&FieldRef>; 2]| {
        let [old, new] = types
            .map(|it| it.map_or("NULL".into(), |it| quote_literal(&sql_type_name(it.data_type()))));
        changes.push(format!("'column {change}', {}, {old}, {new}", quote_literal(name)));
    };
    for (position, field) in new.iter().enumerate() {
        let find = |is_same: &dyn Fn(&str) -> bool| {
            unmatched.iter().position(|at| is_same(old[*at].name()))
        };
        let exact = find(&|name| name == field.name());
        let Some(found) = exact.or_else(|| find(&|name| is_same_name(name, field.name()))) else {
            report("added", field.name(), [None, Some(field)]);
            continue;
        };
        let before = unmatched.remove(found);
        let is_text = !are_comparable(old[before].data_type(), field.data_type());
        if is_text {
            report("retyped", field.name(), [Some(&old[before]), Some(field)]);
        }
        let is_binary = [&old[before], field].map(|it| !is_text && it.data_type().is_binary());
        pairs.push(Pair {
            name: field.name().clone(),
            positions: [before, position],
            is_text,
            is_binary,
        });
    }
    unmatched.into_iter().for_each(|at| report("removed", old[at].name(), [Some(&old[at]), None]));
    (pairs, changes)
}

/// Formats differ in their numbers and times, which is no change of the data.
fn are_comparable(old: &DataType, new: &DataType) -> bool {
    let [old_name, new_name] = [old, new].map(sql_type_name);
    let is_text = |name: &str| name.starts_with("VARCHAR");
    old_name == new_name
        || old.is_null()
        || new.is_null()
        || !is_text(&old_name)
            && !is_text(&new_name)
            && common_type(old, new, Context::Arguments).is_some_and(|it| !it.is_string())
}

/// Returns the number of columns in the key.
fn move_key_first(pairs: &mut [Pair], key: &[&str]) -> Result<usize> {
    for (idx, name) in key.iter().enumerate() {
        let Some(found) = pairs[idx..].iter().position(|it| is_same_name(&it.name, name)) else {
            let names = Vec::from_iter(pairs[idx..].iter().map(|it| it.name.as_str()));
            return Err(Error::sql(format!("the key `{name}` is not a column of both tables"))
                .with_code(ErrorCode::UndefinedColumn)
                .hint(format!("their common columns: {}", names.join(", ")))
                .into());
        };
        pairs[idx..=idx + found].rotate_right(1);
    }
    Ok(key.len())
}

fn list(positions: std::ops::Range<usize>, item: impl Fn(usize) -> String) -> String {
    Vec::from_iter(positions.map(item)).join(", ")
}

/// A balanced tree, because a table can have thousands of columns.
fn any(conditions: &[String]) -> String {
    match conditions.split_at(conditions.len() / 2) {
        ([], only) => only.concat(),
        (left, right) => format!("({} OR {})", any(left), any(right)),
    }
}

fn format_query(
    widths: [usize; 2],
    pairs: &[Pair],
    key_len: usize,
    column_changes: &[String],
) -> String {
    let [old_columns, new_columns] = widths.map(|width| list(0..width, |at| format!("c{at}")));
    let [old, new] = [0, 1].map(|side| {
        list(0..pairs.len(), |at| match (pairs[at].positions[side], pairs[at].is_text) {
            (from, true) => format!("CAST(c{from} AS VARCHAR) AS c{at}"),
            (from, false) => format!("c{from} AS c{at}"),
        })
    });
    let (mut rows, key_len) = match key_len {
        0 => (compare_rows(pairs.len()), pairs.len()),
        _ => (compare_cells(pairs, key_len), key_len),
    };
    if !column_changes.is_empty() {
        let values = list(0..column_changes.len(), |at| {
            format!("({}, {})", at as i64 - column_changes.len() as i64, column_changes[at])
        });
        rows +=
            &format!(" UNION ALL BY NAME FROM (VALUES {values}) t(cell, {})", COLUMNS.join(", "));
    }
    let mut taken = HashSet::from(COLUMNS.map(String::from));
    let names =
        Vec::from_iter(pairs.iter().map(|it| build::name(unique_name(&it.name, &mut taken))));
    format!(
        "WITH __old({old_columns}) AS NOT MATERIALIZED (SELECT 1), \
              __new({new_columns}) AS NOT MATERIALIZED (SELECT 1), \
              __o AS NOT MATERIALIZED (SELECT {old}, true AS is_present FROM __old), \
              __n AS NOT MATERIALIZED (SELECT {new}, true AS is_present FROM __new) \
         SELECT d.change, {}, d.column_name, d.old_value, d.new_value FROM ({rows}) d \
         ORDER BY d.cell >= 0 ASC, {}, d.cell ASC",
        list(0..key_len, |at| format!("d.c{at} AS {}", names[at])),
        list(0..key_len, |at| format!("d.c{at} ASC NULLS LAST")),
    )
}

/// A row that one table has more often than the other is listed that many times.
fn compare_rows(width: usize) -> String {
    let columns = list(0..width, |at| format!("c{at}"));
    format!(
        "SELECT CASE WHEN surplus > 0 THEN 'added' ELSE 'removed' END AS change, {columns}, \
             NULL::VARCHAR AS column_name, NULL::VARCHAR AS old_value, NULL::VARCHAR AS new_value, \
             unnest(range(abs(surplus))) AS cell \
         FROM (SELECT {columns}, sum(weight) AS surplus \
               FROM (SELECT {columns}, -1 AS weight FROM __o UNION ALL SELECT {columns}, 1 FROM __n) \
               GROUP BY {columns} HAVING sum(weight) <> 0)"
    )
}

/// Each row that differs has a list of cells, whose first stands for the whole row.
fn compare_cells(pairs: &[Pair], key_len: usize) -> String {
    let keys = list(0..key_len, |at| format!("c{at}"));
    let [old, new] = [("__o", "old", 0), ("__n", "new", 1)].map(|(table, side, idx)| {
        let values = list(0..key_len, |at| {
            let label = quote_literal(&format!("{} = ", pairs[at].name));
            format!("{label} || coalesce({}, 'NULL')", pairs[at].format(idx, &format!("c{at}")))
        });
        let message = format!(
            "'the key is not unique: the {side} table has ' || CAST(total AS VARCHAR) || ' rows with ' || concat_ws(', ', {values})"
        );
        let repeated = format!("SELECT {keys}, count(*) AS total FROM {table} GROUP BY {keys} HAVING count(*) > 1 LIMIT 1");
        format!("(SELECT * FROM {table} WHERE (SELECT error({message}) FROM ({repeated})) IS NULL)")
    });
    let is_lone = "(o.is_present IS NULL OR n.is_present IS NULL)";
    let differs = |at: usize| format!("(o.c{at} IS DISTINCT FROM n.c{at})");
    let is_changed = |at: usize| format!("NOT {is_lone} AND {}", differs(at));
    let cells = |first: &str, item: &dyn Fn(usize) -> String| {
        let items = std::iter::once(first.to_string()).chain((key_len..pairs.len()).map(item));
        format!("unnest([{}])", Vec::from_iter(items).join(", "))
    };
    let values = |side: &str, idx: usize| {
        cells("NULL::VARCHAR", &|at| {
            let value = pairs[at].format(idx, &format!("{side}.c{at}"));
            format!("CASE WHEN {} THEN {value} END", is_changed(at))
        })
    };
    let conditions =
        std::iter::once(is_lone.to_string()).chain((key_len..pairs.len()).map(differs));
    format!(
        "SELECT change, {keys}, column_name, old_value, new_value, cell FROM ( \
             SELECT CASE WHEN o.is_present IS NULL THEN 'added' WHEN n.is_present IS NULL THEN 'removed' \
                 ELSE 'changed' END AS change, {}, \
                 {} AS column_name, {} AS old_value, {} AS new_value, {} AS cell \
             FROM {old} o FULL JOIN {new} n ON {} WHERE {}) \
         WHERE cell IS NOT NULL",
        list(0..key_len, |at| format!("coalesce(n.c{at}, o.c{at}) AS c{at}")),
        cells("NULL::VARCHAR", &|at| quote_literal(&pairs[at].name)),
        values("o", 0),
        values("n", 1),
        cells(&format!("CASE WHEN {is_lone} THEN 0 END"), &|at| format!(
            "CASE WHEN {} THEN {at} END",
            is_changed(at)
        )),
        Vec::from_iter((0..key_len).map(|at| format!("(o.c{at} IS NOT DISTINCT FROM n.c{at})")))
            .join(" AND "),
        any(&Vec::from_iter(conditions)),
    )
}
