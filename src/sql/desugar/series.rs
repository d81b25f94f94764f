//! `range` and `generate_series`, which are both table functions and functions that return lists.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    DataType, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectNamePart, Select,
    SelectItem, TableAliasColumnDef, TableFactor, TimezoneInfo, TypedString, Visit, VisitMut,
    VisitorMut,
};
use swath_functions::datetime::units::is_far;
use swath_functions::json::entries;
use swath_functions::registry::{Property, has_property};

use crate::ast::build::{self, alias};
use crate::ast::inspect::{expr_of, is_called, is_subquery, only_arg};
use crate::ast::visit::{has_outside_subqueries, walk_mut};
use crate::binder::identifiers::mentioned;

/// DataFusion's name for the column of a series.
const VALUE: &str = "value";

/// The name of the function, if a table is a series whose column has no name of its own.
pub(crate) fn series_function(table: &TableFactor) -> Option<String> {
    let TableFactor::Table { name, alias, args: Some(_), .. } = table else { return None };
    let name = name.to_string().to_lowercase();
    let is_unnamed = alias.as_ref().is_none_or(|alias| match &alias.columns[..] {
        [column] => column.name.value == name || column.name == alias.name,
        columns => columns.is_empty(),
    });
    (is_unnamed && has_property(&name, Property::Series)).then_some(name)
}

/// Names the column of each series after its function, or after its table as in
/// `generate_series(1, 3) AS i`, unless the statement refers to `value`. A series whose bounds are
/// not constant becomes a list that is unnested.
pub(super) fn name_series(statement: &mut (impl Visit + VisitMut)) {
    struct Series {
        used: HashSet<String>,
        is_named: bool,
    }
    impl VisitorMut for Series {
        type Break = ();

        fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
            // The binder does not fold the case of a table function's name.
            if let TableFactor::Table { name, args: Some(_), .. }
            | TableFactor::Function { name, .. } = table
                && let [ObjectNamePart::Identifier(function)] = &mut name.0[..]
                && function.quote_style.is_none()
            {
                function.value.make_ascii_lowercase();
            }
            if let (true, Some(function)) = (self.is_named, series_function(table))
                && let TableFactor::Table { alias: named, .. } = table
            {
                let named = named.get_or_insert_with(|| alias(Ident::new(&function)));
                let is_used = self.used.contains(&function);
                let name = if is_used { Ident::new(function) } else { named.name.clone() };
                named.columns = vec![TableAliasColumnDef { name, data_type: None }];
            }
            if let Some((function, list)) = list_of(table)
                && let TableFactor::Table { alias: named, with_ordinality, .. }
                | TableFactor::Function { alias: named, with_ordinality, .. } = table
            {
                *table = TableFactor::UNNEST {
                    alias: Some(named.take().unwrap_or_else(|| alias(Ident::new(function)))),
                    array_exprs: vec![list],
                    with_offset: false,
                    with_offset_alias: None,
                    with_ordinality: *with_ordinality,
                };
            }
            ControlFlow::Continue(())
        }
    }
    let used = mentioned(&*statement);
    // With `json_each` in the statement, `value` means its column.
    let is_named = !used.contains(VALUE) || used.contains(entries::ENTRY);
    let _ = walk_mut(statement, &mut Series { used, is_named });
}

/// The function and the list of a series whose bounds the table function does not accept: columns,
/// subqueries, timestamps with a time zone and those outside the range of nanoseconds.
fn list_of(table: &TableFactor) -> Option<(String, Expr)> {
    let is_by_row = |expr: &Expr| match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Subquery(_) => true,
        Expr::TypedString(TypedString { value, .. }) | Expr::Value(value)
            if build::text_of(&value.value).is_some_and(is_far) =>
        {
            true
        }
        // The table function ignores time zones.
        Expr::TypedString(TypedString { data_type, .. }) | Expr::Cast { data_type, .. } => {
            matches!(
                data_type,
                DataType::Timestamp(_, TimezoneInfo::Tz | TimezoneInfo::WithTimeZone)
            )
        }
        Expr::Function(call) => is_called(call, "make_timestamptz"),
        _ => false,
    };
    let (name, args) = match table {
        TableFactor::Table { name, args: Some(given), .. }
            if has_outside_subqueries(&given.args, is_by_row) =>
        {
            (name, &given.args)
        }
        TableFactor::Function { name, args, lateral: true, .. } => (name, args),
        _ => return None,
    };
    let name = name.to_string().to_lowercase();
    let mut args = args.clone();
    if let [
        FunctionArg::Unnamed(FunctionArgExpr::Expr(start)),
        FunctionArg::Unnamed(FunctionArgExpr::Expr(stop)),
        step,
    ] = &mut args[..]
        && has_outside_subqueries(&*step, |part| matches!(part, Expr::Interval(_)))
        && (has_outside_subqueries(&*start, is_subquery)
            || has_outside_subqueries(&*stop, is_subquery))
    {
        (*start, *stop) = (as_timestamp(start), as_timestamp(stop));
    }
    let args = FunctionArguments::List(build::argument_list(args));
    let list = Expr::Function(build::function_with(&name, args));
    has_property(name.as_str(), Property::Series).then_some((name, list))
}

/// A bound of a series as a timestamp, as the table function has it. Unlike a cast, this keeps a
/// time zone.
fn as_timestamp(bound: &Expr) -> Expr {
    let timestamp = build::cast(build::null(), DataType::Timestamp(None, TimezoneInfo::None));
    build::call("coalesce", [bound.clone(), timestamp])
}

/// `SELECT unnest(range(n))` takes its rows from the table `range(n)`, without building a list
/// first.
pub(super) fn rewrite_unnested_series(select: &mut Select) {
    let ([item], []) = (&select.projection[..], &select.from[..]) else { return };
    let Some(Expr::Function(call)) = expr_of(item) else { return };
    let Some(Expr::Function(series)) = only_arg(call) else { return };
    let FunctionArguments::List(bounds) = &series.args else { return };
    let is_series = is_called(series, "range") || is_called(series, "generate_series");
    let is_integer =
        |bound: &FunctionArg| bound.to_string().trim_matches(['(', ')']).parse::<i64>().is_ok();
    let are_integers = matches!(bounds.args.len(), 1 | 2) && bounds.args.iter().all(is_integer);
    if !is_called(call, "unnest") || !is_series || !are_integers {
        return;
    }
    let alias = match item {
        SelectItem::ExprWithAlias { alias, .. } => alias.clone(),
        _ => build::name(call.to_string()),
    };
    let column = Ident::new("swath_item");
    let table = build::table(
        build::object_name(series.name.to_string().to_lowercase()),
        Some(bounds.args.clone()),
        Some(build::alias_with_columns(Ident::new("swath_series"), [column.clone()])),
    );
    let rows = build::select([build::item(Expr::Identifier(column), alias)], [table]);
    (select.projection, select.from) = (rows.projection, rows.from);
}
