//! Macro expansion: replaces each call of a macro with its body, in expressions and in FROM.
//!
//! A body is expanded in turn, so the number of expansions in a statement is limited. The OVER,
//! FILTER, DISTINCT and ORDER BY clauses of a call apply to the aggregates in the body.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType as SqlType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, Ident, MacroDefinition, NullTreatment, ObjectName,
    Spanned, TableFactor, ValueWithSpan, VisitorMut, WindowFrame, WindowFrameBound,
    WindowFrameUnits, WindowType,
};
use datafusion::sql::sqlparser::tokenizer::Location;
use swath_common::error::{Detail, Error, ErrorCode, Place, Result};
use swath_functions::registry::{Property, has_property};

use super::arguments::{check_names, plain_args, split_args, substitute_args};
use super::builtin::find_builtin;
use super::call_rewrites::{
    cast_series_step, choose_distinct_macro, extract_named_groups, hoist_null_treatment,
    resolve_variadic_alias, rewrite_list_aggregate, rewrite_method_chain, rewrite_ordered_set,
    split_quantile_list,
};
use super::date_parts::{self, extraction_macro, rewrite_extract};
use super::origins::Origins;
use super::query_function::{as_subquery, constant_text, fold_argument, parse_query};
use super::switch::rewrite_switch;
use super::variables::variable_value;
use super::{DefaultOrder, Macro, Macros, hygiene};
use crate::ast::build;
use crate::ast::call_sites::is_written;
use crate::ast::inspect::{arguments, is_called, only_arg, unparenthesized};
use crate::ast::visit::{flow, has, result, visit_expressions_mut, walk_mut};
use crate::binder::has_columns;
use crate::binder::identifiers::{name_parts, written_name};
use crate::desugar::BY_TYPE;
use crate::parser::markers::{DIFF, UNPACK};
use crate::statement::Statement;
use crate::statement::table_names::without_main;

/// A statement that needs more expansions than this is assumed to call a recursive macro.
/// Limit (Queries): Macro expansions in a statement
const EXPANSIONS_MAX: usize = 10_000;
/// How deep nested macros are searched for aggregates.
const NESTING_MAX: usize = 8;

/// Expands the macros in a statement. `is_aggregate` decides by lower-case name whether a function
/// is an aggregate or a window function, and `is_registered` whether it exists at all. `evaluate`
/// turns a constant expression into a literal. Returns the `session_macros` that were called.
///
/// # Errors
/// When a macro is recursive or is called incorrectly.
pub fn expand(
    statement: &mut Statement,
    session_macros: &Macros,
    order: DefaultOrder,
    is_aggregate: &dyn Fn(&str) -> bool,
    is_registered: &dyn Fn(&str) -> bool,
    evaluate: &dyn Fn(&Expr) -> Result<Expr>,
) -> Result<Macros> {
    let mut expander = Expander {
        session_macros,
        order,
        origins: Origins::default(),
        is_aggregate,
        is_registered,
        evaluate,
        expansion_count: 0,
        used: Macros::new(),
        is_folding: false,
    };
    order.apply(statement);
    result(walk_mut(statement, &mut expander))?;
    expander.origins.anchor(statement);
    super::named_types::expand_types(statement, session_macros);
    Ok(expander.used)
}

struct Expander<'a> {
    session_macros: &'a Macros,
    order: DefaultOrder,
    origins: Origins,
    is_aggregate: &'a dyn Fn(&str) -> bool,
    is_registered: &'a dyn Fn(&str) -> bool,
    evaluate: &'a dyn Fn(&Expr) -> Result<Expr>,
    expansion_count: usize,
    used: Macros,
    /// Whether an argument is being expanded only to compute it.
    is_folding: bool,
}

impl Expander<'_> {
    fn find(&self, name: &ObjectName, arg_count: usize) -> Option<&Macro> {
        let lower = written_name(name).to_lowercase();
        let builtin = || find_builtin(&lower, arg_count).filter(|_| !self.is_replaced(name));
        self.find_in_session(name, arg_count).map(Arc::as_ref).or_else(builtin).or_else(|| {
            // Trailing parameters may have defaults.
            self.session_overloads(name).map(Arc::as_ref).find(|made| {
                made.args.len() > arg_count
                    && made.args[arg_count..].iter().all(|arg| arg.default_expr.is_some())
            })
        })
    }

    /// The macros of the session that a name may mean. A call that swath has made, in the body of
    /// a built-in macro or for a piece of syntax, never means one of them.
    fn session_overloads(&self, name: &ObjectName) -> impl Iterator<Item = &Arc<Macro>> + use<'_> {
        let lower = written_name(name).to_lowercase();
        let is_written = is_written(name);
        let overloads = self.session_macros.range((lower.clone(), 0)..=(lower, usize::MAX));
        overloads.map(|(_, made)| made).filter(move |made| is_written || made.is_table())
    }

    fn find_in_session(&self, name: &ObjectName, parameter_count: usize) -> Option<&Arc<Macro>> {
        self.session_overloads(name).find(|made| made.args.len() == parameter_count)
    }

    /// Whether a program's function or a macro takes the place of a built-in one.
    fn is_replaced(&self, name: &ObjectName) -> bool {
        let lower = written_name(name).to_lowercase();
        is_written(name)
            && has_property(&lower, Property::Replaceable)
            && ((self.is_registered)(&lower) || self.session_overloads(name).next().is_some())
    }

    /// Gives `s.f(x)` a name of one part if a macro of the session accepts that call. Otherwise it
    /// is a method call on a column named `s`.
    fn unqualify_call(&self, expr: &mut Expr) {
        let macro_name = |qualified: ObjectName, call: &Function| {
            let name = without_main(qualified);
            let is_found = self.session_overloads(&name).next().is_some()
                && self.find(&name, arguments(call).len()).is_some();
            let joined = || Ident::with_span(name.span(), written_name(&name).to_lowercase());
            is_found.then(|| if name.0.len() == 1 { name.clone() } else { joined().into() })
        };
        match expr {
            Expr::Function(call) if call.name.0.len() > 1 => {
                if let Some(name) = macro_name(call.name.clone(), &*call) {
                    call.name = name;
                }
            }
            Expr::CompoundFieldAccess { root, access_chain } => {
                if let Expr::Identifier(schema) = root.as_ref()
                    && let [AccessExpr::Dot(Expr::Function(call)), _, ..] = &access_chain[..]
                    && let Some(function) = name_parts(&call.name).pop()
                    && let Some(name) = macro_name(vec![schema.clone(), function].into(), call)
                {
                    **root = Expr::Function(Function { name, ..call.clone() });
                    access_chain.remove(0);
                }
            }
            _ => {}
        }
    }

    /// A copy of the macro that a call refers to.
    fn instantiate(&mut self, name: &ObjectName, arg_count: usize) -> Option<Macro> {
        let mut copy = self.find(name, arg_count)?.clone();
        if let Some(defined) = self.find_in_session(name, copy.args.len()).cloned() {
            self.used.insert((written_name(name).to_lowercase(), copy.args.len()), defined);
            self.origins.mark(&mut copy);
            self.order.apply(&mut copy.args);
            self.order.apply(&mut copy.definition);
        }
        Some(copy)
    }

    fn count(&mut self, name: &ObjectName) -> Result<()> {
        self.expansion_count += 1;
        if self.expansion_count > EXPANSIONS_MAX {
            return Err(Error::sql(format!(
                "macro `{name}` is recursive or expands too many macros"
            ))
            .with_code(ErrorCode::LimitExceeded));
        }
        Ok(())
    }

    fn expand_call(&mut self, expr: &mut Expr) -> Result<()> {
        let Expr::Function(function) = expr else { return Ok(()) };
        // This is syntax, even if a macro has the name.
        if is_called(function, UNPACK) && only_arg(function).is_some_and(has_columns) {
            return Ok(());
        }
        hoist_null_treatment(function, |inner| self.calls_aggregate(inner, 0));
        self.fold_list_argument(function)?;
        if let Some(list) = split_quantile_list(function) {
            *expr = list;
            return Ok(());
        }
        rewrite_ordered_set(function);
        if !self.is_replaced(&function.name) {
            resolve_variadic_alias(function);
            choose_distinct_macro(function);
        }
        rewrite_list_aggregate(function)?;
        let Some((mut args, mut named)) = plain_args(function) else { return Ok(()) };
        let mut name = function.name.clone();
        let lower = written_name(&name).to_lowercase();
        let is_builtin = named.is_empty() && self.find(&name, args.len()).is_none();
        if is_builtin && let Some(case) = date_parts::rewrite_computed_part(&lower, &args) {
            *expr = case;
            return Ok(());
        }
        match (lower.as_str(), &args[..]) {
            ("switch", _) if is_builtin => {
                *expr = rewrite_switch(&args)?;
                return Ok(());
            }
            ("regexp_extract" | "regexp_extract_all", [_, _, Expr::Array(names), ..]) => {
                *expr = extract_named_groups(&lower, &args, &names.elem);
                return Ok(());
            }
            ("getvariable", [Expr::Value(name)]) => {
                let name = name.value.clone().into_string().unwrap_or_default();
                // The engine binds the other calls, after parameters.
                if let Some(value) = variable_value(self.session_macros, &name) {
                    *expr = value;
                }
                return Ok(());
            }
            _ => self.resolve_date_call(&lower, &mut name, &mut args),
        }
        let Some(Macro { args: names, definition: MacroDefinition::Expr(mut body), .. }) =
            self.instantiate(&name, args.len() + named.len())
        else {
            return Ok(());
        };
        check_names(&name, &names, &named)?;
        // No built-in macro uses an argument inside a lambda or a subquery.
        if self.session_overloads(&name).next().is_some() && hygiene::may_capture(&body) {
            for argument in args.iter_mut().chain(named.iter_mut().map(|(_, value)| value)) {
                hygiene::annotate_argument(argument, self.expansion_count);
            }
            body = hygiene::annotate_body(body, self.expansion_count);
        }
        substitute_args(&mut body, &names, &args, &named);
        let given = args.iter().chain(named.iter().map(|(_, value)| value));
        self.push_down_clauses(&mut body, function, &Vec::from_iter(given))?;
        let is_whole = matches!(body, Expr::Function(_) | Expr::Case { .. } | Expr::Cast { .. });
        *expr = if is_whole { body } else { Expr::Nested(Box::new(body)) };
        self.count(&name)
    }

    /// Turns a constant list into a literal, in the calls that become one call for each of its
    /// items.
    fn fold_list_argument(&mut self, call: &mut Function) -> Result<()> {
        let name = call.name.to_string().to_lowercase();
        let position = match name.as_str() {
            _ if self.is_folding => return Ok(()),
            "date_part" | "datepart" => 0,
            "regexp_extract" | "regexp_extract_all" => 2,
            _ if has_property(&name, Property::Quantile) => {
                usize::from(call.within_group.is_empty())
            }
            _ => return Ok(()),
        };
        let FunctionArguments::List(list) = &mut call.args else { return Ok(()) };
        let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(argument))) =
            list.args.get_mut(position)
        else {
            return Ok(());
        };
        let mut value = unparenthesized(argument).clone();
        let may_build_list = |part: &Expr| {
            matches!(
                part,
                Expr::Array(_)
                    | Expr::Function(_)
                    | Expr::Cast { data_type: SqlType::Array(_), .. }
            )
        };
        if !matches!(value, Expr::Array(_)) && has(&value, may_build_list) {
            let count = self.expansion_count;
            self.is_folding = true;
            result(walk_mut(&mut value, self))?;
            (self.is_folding, self.expansion_count) = (false, count);
            // If it is not constant, the binder decides whether it is valid.
            value = (self.evaluate)(&value).unwrap_or_else(|_| build::null());
        }
        if matches!(value, Expr::Array(_)) {
            *argument = value;
        }
        Ok(())
    }

    /// Adjusts the name and the arguments of a call in which a literal decides what a date function
    /// means. `function` is the lower-case name.
    fn resolve_date_call(&self, function: &str, name: &mut ObjectName, args: &mut Vec<Expr>) {
        let string_of = |literal: &ValueWithSpan| literal.value.clone().into_string();
        match (function, &args[..]) {
            ("date_part" | "datepart", [Expr::Value(part), _]) => {
                if let Some(selected) = string_of(part).and_then(|part| extraction_macro(&part)) {
                    *name = ObjectName::from(vec![Ident::new(selected)]);
                    args.remove(0);
                }
            }
            // SQLite has the format first, also if the time is a string.
            ("strftime", [Expr::Value(first), _])
                if string_of(first).is_some_and(|first| first.contains('%')) =>
            {
                args.swap(0, 1);
            }
            // Spares the usual call the second form, which repeats the arguments.
            ("strftime", [_, Expr::Value(_)]) if self.find_in_session(name, 2).is_none() => {
                *name = build::object_name("strftime_value");
            }
            ("time_bucket", [width, rest @ ..]) => {
                if let [_, start] = rest
                    && date_parts::is_time_zone(start)
                    && self.find_in_session(name, 3).is_none()
                {
                    *name = build::object_name("time_bucket_in_zone");
                }
                if !matches!(width, Expr::Interval(_)) {
                    let interval = SqlType::Interval { fields: None, precision: None };
                    let parsed = build::cast(width.clone(), interval);
                    args[0] = match width {
                        Expr::Value(_) => parsed,
                        _ => build::call(
                            BY_TYPE,
                            [width.clone(), build::text("string"), parsed, width.clone()],
                        ),
                    };
                }
            }
            _ => {}
        }
    }

    /// Moves the OVER, FILTER, DISTINCT and ORDER BY clauses of a call to the aggregates in the
    /// body of its macro. The calls in the `given` arguments must not get them.
    fn push_down_clauses(&self, body: &mut Expr, call: &Function, given: &[&Expr]) -> Result<()> {
        let (distinct, order) = match &call.args {
            FunctionArguments::List(list) => (list.duplicate_treatment, list.clauses.clone()),
            _ => (None, Vec::new()),
        };
        if distinct.is_none() && order.is_empty() && call.over.is_none() && call.filter.is_none() {
            return Ok(());
        }
        let mut count = 0;
        let mut give = |part: &mut Expr| {
            let Expr::Function(inner) = part else { return };
            let is_inner = |it: &Expr| matches!(it, Expr::Function(call) if *call == *inner);
            let is_given = || given.iter().any(|it| has(*it, is_inner));
            if inner.over.is_some() || !self.calls_aggregate(inner, 0) || is_given() {
                return;
            }
            count += 1;
            // Repeated rows do not change which is the first, and its window accepts no DISTINCT.
            let distinct = if is_called(inner, "first_value") { None } else { distinct };
            if let FunctionArguments::List(list) = &mut inner.args {
                order.iter().for_each(|clause| add_clause(&mut list.clauses, clause));
                list.duplicate_treatment = list.duplicate_treatment.or(distinct);
            }
            inner.over.clone_from(&call.over);
            if inner.over.is_some() && is_called(call, "any_value") {
                // `first_value` accepts no FILTER as a window function.
                (inner.filter, inner.null_treatment) = (None, Some(NullTreatment::IgnoreNulls));
            }
            if let Some(filter) = call.filter.clone() {
                let all = inner.filter.take().into_iter().chain([filter]).map(|it| *it);
                inner.filter = all.reduce(build::and).map(Box::new);
            }
            move_order_into_window(inner);
        };
        let _: ControlFlow<()> = visit_expressions_mut(body, |part| {
            give(part);
            ControlFlow::Continue(())
        });
        if count == 0 {
            return Err(Error::sql(format!("`{}` is not an aggregate function", call.name))
                .with_code(ErrorCode::GroupingError)
                .hint("OVER, FILTER, DISTINCT and ORDER BY apply only to aggregate functions"));
        }
        Ok(())
    }

    /// Whether a function is an aggregate or a window function, or a macro that expands to one.
    fn calls_aggregate(&self, function: &Function, depth: usize) -> bool {
        if (self.is_aggregate)(&function.name.to_string().to_lowercase()) {
            return true;
        }
        let FunctionArguments::List(list) = &function.args else { return false };
        let Some(Macro { definition: MacroDefinition::Expr(body), .. }) =
            self.find(&function.name, list.args.len()).filter(|_| depth < NESTING_MAX)
        else {
            return false;
        };
        has(
            body,
            |part| matches!(part, Expr::Function(inner) if self.calls_aggregate(inner, depth + 1)),
        )
    }

    /// Computes the arguments of `query` and `query_table`, and replaces `query('SELECT ...')` with
    /// that query, unless a macro has the name.
    fn expand_query_function(&mut self, table: &mut TableFactor) -> Result<()> {
        let TableFactor::Table { name, alias, args: Some(args), sample, .. } = table else {
            return Ok(());
        };
        let function = name.to_string().to_lowercase();
        if !["query", "query_table"].contains(&function.as_str())
            || self.find(name, args.args.len()).is_some()
        {
            return Ok(());
        }
        let mut source = build::null();
        for argument in &mut args.args {
            if let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument {
                result(walk_mut(value, self))?;
                source = value.clone();
                fold_argument(value, self.evaluate, &self.origins)?;
            }
        }
        let ("query", [FunctionArg::Unnamed(FunctionArgExpr::Expr(text))]) =
            (function.as_str(), &args.args[..])
        else {
            return Ok(());
        };
        let Some(text) = constant_text(text) else { return Ok(()) };
        self.count(name)?;
        let (mut subquery, alias, sample) = (parse_query(&text)?, alias.take(), sample.take());
        self.origins.inherit(&mut subquery, &source);
        self.order.apply(&mut subquery);
        *table = TableFactor::Derived { lateral: false, subquery, alias, sample };
        Ok(())
    }

    fn expand_table(&mut self, table: &mut TableFactor) -> Result<()> {
        self.expand_query_function(table)?;
        if let TableFactor::Table { name, alias, args: Some(args), .. } = table
            && name.to_string().eq_ignore_ascii_case("diff")
            && self.find(name, args.args.len()).is_none()
            && !(self.is_registered)("diff")
        {
            *name = build::object_name(DIFF);
            *alias = alias.take().or_else(|| Some(build::alias(Ident::new("diff"))));
            args.args.iter_mut().take(2).for_each(as_subquery);
        }
        let TableFactor::Table { name, alias, args: Some(args), .. } = table else { return Ok(()) };
        if has_property(&name.to_string().to_lowercase(), Property::Series) {
            cast_series_step(&mut args.args);
        }
        let Some(Macro { args: names, definition: MacroDefinition::Table(mut query), .. }) =
            self.instantiate(name, args.args.len())
        else {
            return Ok(());
        };
        let Some((values, named)) = split_args(&args.args) else { return Ok(()) };
        check_names(name, &names, &named)?;
        substitute_args(query.as_mut(), &names, &values, &named);
        let alias =
            alias.clone().or_else(|| Some(build::alias(name.0.last()?.as_ident()?.clone())));
        let name = name.clone();
        *table = TableFactor::Derived { lateral: false, subquery: query, alias, sample: None };
        self.count(&name)
    }
}

impl VisitorMut for Expander<'_> {
    type Break = Error;

    // Runs before the children are visited, so that the body of a macro is expanded too.
    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        self.unqualify_call(expr);
        rewrite_method_chain(expr);
        rewrite_extract(expr);
        loop {
            let before = self.expansion_count;
            let written = function_name(expr);
            flow(self.expand_call(expr).map_err(|error| locate_call(error, written)))?;
            self.unqualify_call(expr);
            rewrite_method_chain(expr);
            // A macro may be nothing but a call of another one.
            if self.expansion_count == before {
                return ControlFlow::Continue(());
            }
        }
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        flow(self.expand_table(table))
    }
}

fn function_name(expr: &Expr) -> Option<Ident> {
    let Expr::Function(call) = expr else { return None };
    call.name.0.last()?.as_ident().cloned()
}

/// The message may name another spelling of the function.
fn locate_call(error: Error, name: Option<Ident>) -> Error {
    match name {
        Some(name) if error.place().is_none() && error.code() != ErrorCode::UndefinedColumn => {
            let Location { line, column } = name.span.start;
            error.with_detail(Detail::WrittenName(name.value)).at(Place::Sql { line, column })
        }
        _ => error,
    }
}

/// Adds a clause of a macro's call to an aggregate in its body. If that has an order, as the one of
/// `arg_max` does, the keys of the call break its ties.
fn add_clause(clauses: &mut Vec<FunctionArgumentClause>, clause: &FunctionArgumentClause) {
    use FunctionArgumentClause::OrderBy;
    match (clauses.iter_mut().find(|existing| matches!(existing, OrderBy(_))), clause) {
        (Some(OrderBy(existing)), OrderBy(keys)) => existing.extend(keys.iter().cloned()),
        _ => clauses.push(clause.clone()),
    }
}

/// Moves the order of `first_value(a ORDER BY b) FILTER (WHERE c) OVER (PARTITION BY g)` into the
/// window, and turns its filter into IGNORE NULLS.
fn move_order_into_window(function: &mut Function) {
    let name = function.name.to_string().to_lowercase();
    let (true, Some(WindowType::WindowSpec(window)), FunctionArguments::List(list)) = (
        ["first_value", "last_value"].contains(&name.as_str()),
        &mut function.over,
        &mut function.args,
    ) else {
        return;
    };
    let is_whole = window.order_by.is_empty() && window.window_frame.is_none();
    let ([FunctionArgumentClause::OrderBy(order)], true) = (&list.clauses[..], is_whole) else {
        return;
    };
    window.order_by.clone_from(order);
    window.window_frame = Some(WindowFrame {
        units: WindowFrameUnits::Rows,
        start_bound: WindowFrameBound::Preceding(None),
        end_bound: Some(WindowFrameBound::Following(None)),
    });
    list.clauses.clear();
    if let (Some(condition), [FunctionArg::Unnamed(FunctionArgExpr::Expr(value))]) =
        (function.filter.take(), &mut list.args[..])
    {
        *value = build::case([(*condition, value.clone())], None);
        function.null_treatment = Some(NullTreatment::IgnoreNulls);
    }
}
