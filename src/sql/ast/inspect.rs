//! Predicates and accessors for syntax nodes.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, ExprWithAlias, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, Ident, NullTreatment, ObjectName, Query, SelectItem, SetExpr, SetQuantifier,
    TableFactor, TableWithJoins, Visit, Visitor,
};

use super::build;
use super::visit::{break_if, walk};
use crate::binder::identifiers::written_name;

/// Whether an expression is a scalar, EXISTS or IN subquery.
pub fn is_subquery(expr: &Expr) -> bool {
    matches!(expr, Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. })
}

/// An expression without the parentheses around it.
pub fn unparenthesized(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

/// The expression of an item that is not a wildcard.
pub(crate) fn expr_of(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// The argument of a call that has exactly one, if it is positional.
pub(crate) fn only_arg(function: &Function) -> Option<&Expr> {
    if let [only] = arguments(function) { positional(only) } else { None }
}

/// The value of a string literal.
pub fn text_in(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    build::text_of(&value.value)
}

pub(crate) fn is_called(function: &Function, name: &str) -> bool {
    matches!(&function.name.0[..], [only] if only.as_ident().is_some_and(|ident| ident.value.eq_ignore_ascii_case(name)))
}

pub(crate) fn arguments(function: &Function) -> &[FunctionArg] {
    match &function.args {
        FunctionArguments::List(list) => &list.args,
        FunctionArguments::None | FunctionArguments::Subquery(_) => &[],
    }
}

/// The value of an argument that has no name.
pub(crate) fn positional(argument: &FunctionArg) -> Option<&Expr> {
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument else { return None };
    Some(value)
}

/// The arguments of a call, if none has a name.
pub(crate) fn positional_args(function: &Function) -> Option<Vec<&Expr>> {
    arguments(function).iter().map(positional).collect()
}

/// The arguments, if an expression calls this function with only positional ones.
pub fn args_of_call<'a>(expr: &'a Expr, name: &str) -> Option<Vec<&'a Expr>> {
    let Expr::Function(function) = expr else { return None };
    is_called(function, name).then(|| positional_args(function))?
}

/// A single name. The parser takes keywords such as `user` for calls without parentheses.
pub fn as_identifier(expr: &Expr) -> Option<&Ident> {
    match unparenthesized(expr) {
        Expr::Identifier(name) => Some(name),
        Expr::Function(function) if function.args == FunctionArguments::None => {
            function.name.0.last()?.as_ident()
        }
        _ => None,
    }
}

pub(crate) fn is_by_name(quantifier: SetQuantifier) -> bool {
    use SetQuantifier::{AllByName, ByName, DistinctByName};
    matches!(quantifier, ByName | AllByName | DistinctByName)
}

/// The fields of a row such as `(a, b)`. Any other expression is a row of one field.
pub(crate) fn row_fields(expr: &Expr) -> &[Expr] {
    match expr {
        Expr::Tuple(fields) => fields,
        other => std::slice::from_ref(other),
    }
}

/// The name that a listed value of a PIVOT gives to its column.
pub(crate) fn pivot_value_name(value: &ExprWithAlias) -> String {
    let name = |field: &Expr| match field {
        Expr::Identifier(name) => name.value.clone(),
        other => text_in(other).map_or_else(|| other.to_string(), str::to_string),
    };
    match &value.alias {
        Some(alias) => alias.value.clone(),
        None => Vec::from_iter(row_fields(&value.expr).iter().map(name)).join("_"),
    }
}

/// The name of each function that a tree calls, in lower case. That includes table functions, and
/// those that built-in functions are composed of.
pub fn called_functions(tree: &impl Visit) -> Vec<String> {
    struct Calls(Vec<String>);
    impl Visitor for Calls {
        type Break = ();

        fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
            if let TableFactor::Table { name, args: Some(_), .. }
            | TableFactor::Function { name, .. } = table
            {
                self.0.push(name.to_string().to_lowercase());
            }
            ControlFlow::Continue(())
        }

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            if let Expr::Function(call) = expr {
                self.0.extend(crate::built_in::list_called(call));
            }
            ControlFlow::Continue(())
        }
    }
    let mut calls = Calls(Vec::new());
    let _ = walk(tree, &mut calls);
    calls.0
}

/// Replaces the arguments of a call. Its name stays, because the span of that is the call site.
pub fn set_arguments(call: &mut Expr, values: impl IntoIterator<Item = Expr>) {
    if let Expr::Function(call) = call {
        call.args = build::function("", values).args;
    }
}

pub fn is_literal(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(_))
}

/// Whether a query is a SELECT with `*`.
pub fn has_wildcard(query: &Query) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    let is_wildcard = |item: &SelectItem| matches!(item, SelectItem::Wildcard(_));
    select.projection.is_empty() || select.projection.iter().any(is_wildcard)
}

/// Whether a query takes the order of some columns from a table, through `*` or `t.*`.
pub(crate) fn inherits_column_order(body: &SetExpr) -> bool {
    let is_wildcard = |item: &SelectItem| {
        matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
    };
    match body {
        SetExpr::Select(select) => {
            select.projection.is_empty() || select.projection.iter().any(is_wildcard)
        }
        SetExpr::Query(query) => inherits_column_order(&query.body),
        SetExpr::SetOperation { left, .. } => inherits_column_order(left),
        _ => false,
    }
}

/// Whether each column of a query is the column of that name in a table that it names.
pub fn passes_columns_on(query: &Query) -> bool {
    let SetExpr::Select(select) = query.body.as_ref() else { return false };
    let is_passed_on = |item: &SelectItem| match item {
        SelectItem::Wildcard(options) => {
            options.opt_replace.is_none() && options.opt_rename.is_none()
        }
        item => matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(_))),
    };
    let is_table = |from: &TableWithJoins| {
        from.joins.is_empty() && matches!(from.relation, TableFactor::Table { .. })
    };
    query.with.is_none()
        && matches!(&select.from[..], [only] if is_table(only))
        && select.projection.iter().all(is_passed_on)
}

/// Whether a call has IGNORE NULLS, inside or after its parentheses.
pub(crate) fn ignores_nulls(function: &Function) -> bool {
    let clause = FunctionArgumentClause::IgnoreOrRespectNulls(NullTreatment::IgnoreNulls);
    function.null_treatment == Some(NullTreatment::IgnoreNulls)
        || matches!(&function.args, FunctionArguments::List(list) if list.clauses.contains(&clause))
}

/// Whether a tree reads only its own CTEs and accepted tables, and calls only the functions whose
/// lower-case names are accepted. It may have no table function.
pub fn refers_only_to(
    tree: &impl Visit,
    accepts_table: &dyn Fn(&ObjectName) -> bool,
    accepts_function: &dyn Fn(&str) -> bool,
) -> bool {
    struct References<'a> {
        accepts_table: &'a dyn Fn(&ObjectName) -> bool,
        accepts_function: &'a dyn Fn(&str) -> bool,
        ctes: Vec<String>,
    }
    impl Visitor for References<'_> {
        type Break = ();

        fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
            let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
            self.ctes.extend(ctes.map(|cte| cte.alias.name.value.clone()));
            ControlFlow::Continue(())
        }

        fn pre_visit_table_factor(&mut self, table: &TableFactor) -> ControlFlow<()> {
            break_if(!match table {
                TableFactor::Table { name, args: None, .. } => {
                    (self.accepts_table)(name) || self.ctes.contains(&written_name(name))
                }
                TableFactor::Derived { .. } | TableFactor::NestedJoin { .. } => true,
                _ => false,
            })
        }

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
            break_if(!(self.accepts_function)(&written_name(&call.name).to_lowercase()))
        }
    }
    walk(tree, &mut References { accepts_table, accepts_function, ctes: Vec::new() }).is_continue()
}
