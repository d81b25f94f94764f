//! Views that stand for a location, as the subjects of time travel and of table maintenance.

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, ObjectName, Query, SetExpr, TableFactor,
};
use swath_common::error::{Error, Result};
use swath_dataset::options::ReadOptions;

use crate::ast::build;
use crate::ast::inspect::{positional, text_in};
use crate::binder::identifiers::{name_parts, view_key};
use crate::statement::table_names::as_location;

/// Bounds a chain of views, which may be a cycle.
const DEPTH_MAX: usize = 32;

/// The location that a name is, or that its view reads whole and without options.
pub fn find_location(name: &ObjectName, view: &dyn Fn(&str) -> Option<Query>) -> Option<String> {
    let mut name = name.clone();
    for _ in 0..DEPTH_MAX {
        if let [only] = &name_parts(&name)[..]
            && only.quote_style == Some('\'')
        {
            return Some(only.value.clone());
        }
        let query = view(&view_key(&name))?;
        match only_table(&query)? {
            (inner, None) => name = inner.clone(),
            (function, Some([location])) => {
                ReadOptions::for_function(&function.to_string().to_lowercase())?;
                return text_in(positional(location)?).map(str::to_string);
            }
            _ => return None,
        }
    }
    None
}

/// Replaces the name in `read_parquet((SELECT * FROM name), version => ...)`, which is time travel,
/// and in `history(...)` by its location. Older catalogs have `delta_scan` for the former.
pub(super) fn inline_location(
    table: &mut TableFactor,
    resolve_name: &dyn Fn(&mut ObjectName) -> Result<()>,
    attached: &dyn Fn(&ObjectName) -> Option<String>,
    view: &dyn Fn(&str) -> Option<Query>,
) -> Result<()> {
    if let TableFactor::Table { name, alias, args: Some(args), .. } = table
        && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(first)), options @ ..] =
            &mut args.args[..]
        && let Expr::Subquery(query) = &*first
        && match (name.to_string().as_str(), &*options) {
            ("read_parquet", [FunctionArg::Named { name, .. }]) => {
                matches!(name.value.as_str(), "version" | "timestamp")
            }
            (function, _) => matches!(function, "delta_scan" | "history"),
        }
        && let Some((subject, None)) = only_table(query)
    {
        let subject = &mut subject.clone();
        resolve_name(subject)?;
        let location =
            attached(subject).or_else(|| find_location(subject, view)).ok_or_else(|| {
                Error::sql(format!(
                    "{subject} is not a Delta table or an Iceberg table, so it has no versions"
                ))
                .hint("name the location of such a table, or a view that is only FROM 'location'")
            })?;
        *alias = alias.take().or_else(|| name_parts(subject).pop().map(build::alias));
        *first = build::text(location);
    }
    Ok(())
}

/// The name and the arguments of the table in a query that is `SELECT * FROM table` and no more.
pub fn only_table(query: &Query) -> Option<(&ObjectName, Option<&[FunctionArg]>)> {
    let SetExpr::Select(select) = query.body.as_ref() else { return None };
    let table = &select.from.first()?.relation;
    let TableFactor::Table { name, args, alias, sample: None, .. } = table else { return None };
    let is_plain = alias.as_ref().is_none_or(|alias| alias.columns.is_empty())
        && query.to_string().trim_start_matches("SELECT * ") == format!("FROM {table}");
    is_plain.then(|| (name, args.as_ref().map(|args| &args.args[..])))
}

/// The same if that table is a location, or the call of a function that reads one.
pub fn only_source(query: &Query) -> Option<(&ObjectName, Option<&[FunctionArg]>)> {
    let (name, args) = only_table(query)?;
    let is_source = match args {
        None => as_location(name).is_some(),
        Some(_) => ReadOptions::for_function(&name.to_string().to_lowercase()).is_some(),
    };
    is_source.then_some((name, args))
}
