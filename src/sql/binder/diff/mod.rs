//! `diff(old, new [, key => columns])`: the columns, rows and cells in which two tables differ.
//!
//! Columns are matched by name here. `query` builds the comparison of their values.

mod query;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::sql::sqlparser::ast::{self, Expr, FunctionArg, FunctionArgExpr, Query};
use swath_common::error::{Error, ErrorCode};
use swath_common::sql_type::sql_type_name;
use swath_functions::cast::common_type::{Context, common_type};

use self::query::DiffQuery;
use super::identifiers::is_same_name;
use super::relation::Relation;
use super::scope::Outer;
use super::{Binder, Result};
use crate::ast::inspect::{positional, text_in, unparenthesized};

/// A column that both tables have.
struct Pair {
    name: String,
    /// Its positions in the old and the new table.
    positions: [usize; 2],
    types: [DataType; 2],
    /// Whether its types have no common one, so that it is compared as text.
    is_text: bool,
}

/// A row of the result that is about a column.
struct ColumnChange {
    change: &'static str,
    name: String,
    /// The names of its old and its new type.
    types: [Option<String>; 2],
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
        let widths = [old.len(), new.len()];
        let query = DiffQuery { pairs: &pairs, key_len }.build(tables, widths, &column_changes);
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
fn match_columns(old: &[FieldRef], new: &[FieldRef]) -> (Vec<Pair>, Vec<ColumnChange>) {
    let mut pairs = Vec::new();
    let mut changes = Vec::new();
    let mut unmatched = Vec::from_iter(0..old.len());
    let mut report = |change: &'static str, name: &str, fields: [Option<&FieldRef>; 2]| {
        let types = fields.map(|field| field.map(|field| sql_type_name(field.data_type())));
        changes.push(ColumnChange { change, name: name.to_string(), types });
    };
    for (position, field) in new.iter().enumerate() {
        let find = |is_same: &dyn Fn(&str) -> bool| {
            unmatched.iter().position(|at| is_same(old[*at].name()))
        };
        let exact = find(&|name| name == field.name());
        let Some(found) = exact.or_else(|| find(&|name| is_same_name(name, field.name()))) else {
            report("column added", field.name(), [None, Some(field)]);
            continue;
        };
        let before = unmatched.remove(found);
        let is_text = !are_comparable(old[before].data_type(), field.data_type());
        if is_text {
            report("column retyped", field.name(), [Some(&old[before]), Some(field)]);
        }
        let types = [&old[before], field].map(|it| it.data_type().clone());
        pairs.push(Pair {
            name: field.name().clone(),
            positions: [before, position],
            types,
            is_text,
        });
    }
    unmatched
        .into_iter()
        .for_each(|at| report("column removed", old[at].name(), [Some(&old[at]), None]));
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
