//! Macro expansion: replaces each call of a macro with its body, in expressions and in FROM.
//!
//! A body is expanded in turn, so the number of expansions in a statement is limited. The OVER,
//! FILTER, DISTINCT and ORDER BY clauses of a call apply to the aggregates in the body.

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, DataType as SqlType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, Ident, MacroDefinition, ObjectName, Query, Spanned, TableFactor, Value,
    Visit, VisitorMut,
};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::Notes;
use swath_functions::registry::{Property, has_property};

use super::arguments::{check_names, plain_args, split_args, substitute_args};
use super::call_rewrites::{
    cast_series_step, hoist_null_treatment, rewrite_extract, rewrite_method_chain,
};
use super::origins::Origins;
use super::query_function::{as_subquery, constant_text, fold_argument, parse_query};
use super::variables::variable_value;
use super::{DefaultOrder, Macro, Macros, hygiene};
use crate::ast::build;
use crate::ast::call_clauses::push_down_clauses;
use crate::ast::call_sites::is_written;
use crate::ast::inspect::{arguments, is_called, only_arg, text_in, unparenthesized};
use crate::ast::visit::{alias_mut, flow, has, result, walk_mut};
use crate::binder::identifiers::{name_parts, written_name};
use crate::binder::{has_columns, is_columns};
use crate::built_in::list_called;
use crate::desugar::item_names;
use crate::differences::{remark_on_expr, remark_on_syntax, remark_on_type};
use crate::error_span::locate_call;
use crate::params::{self, Params};
use crate::parser::markers::{DIFF, MACRO_CALL, UNPACK};
use crate::statement::table_names::without_main;
use crate::statement::{Statement, nested};

/// A statement that needs more expansions than this is assumed to call a recursive macro.
/// Limit (Queries): Macro expansions in a statement
const EXPANSIONS_MAX: usize = 10_000;
/// How deep nested macros are searched for aggregates.
const NESTING_MAX: usize = 8;

/// What the calls of a statement can mean.
#[derive(Clone, Copy)]
pub struct Context<'a> {
    pub macros: &'a Macros,
    pub order: DefaultOrder,
    /// Whether a lower-case name is that of an aggregate or a window function.
    pub is_aggregate: &'a dyn Fn(&str) -> bool,
    /// The name in the session of the program's function that hides this built-in one, if any.
    pub find_renamed: &'a dyn Fn(&str) -> Option<String>,
    /// Turns a constant expression into a literal.
    pub evaluate: &'a dyn Fn(&Expr) -> Result<Expr>,
    /// Those that were typed as text take a type from their place in the expanded statement.
    pub params: &'a Params,
    /// Gets the remarks on what the statement itself says.
    pub notes: &'a Notes,
    /// Whether each written call stays beside its expansion, for a binder that checks operations.
    pub keeps_calls: bool,
}

/// Resolves the calls of a statement that mean a macro or a function of the program, and names its
/// columns as they are written. Returns the macros that were called.
///
/// # Errors
/// When a macro is recursive or is called incorrectly.
pub fn expand(statement: &mut Statement, context: Context<'_>) -> Result<Macros> {
    statement.column_types_mut().iter().for_each(|it| remark_on_type(it, context.notes));
    // The body of a macro is expanded when the macro is called.
    if statement.is_template() {
        remark_on_syntax(statement, context.notes);
        item_names::name_parts(statement);
        return Ok(Macros::new());
    }
    let mut expander = Expander {
        context,
        origins: Origins::default(),
        expansion_count: 0,
        used: Macros::new(),
        is_folding: false,
        body: None,
        has_inputs: params::has_inputs(context.params),
        has_columns: false,
        has_nested_statement: false,
    };
    if context.order != DefaultOrder::default() {
        // The sort keys that it completes must not show in a name.
        item_names::name_parts(statement);
    }
    item_names::name_new_columns(statement);
    context.order.apply(statement);
    result(walk_mut(statement, &mut expander))?;
    expander.origins.anchor(statement);
    item_names::name_beside_wildcard(statement, expander.has_columns);
    super::named_types::expand_types(statement, context.macros);
    if expander.has_nested_statement {
        nested::pass_ctes_of_change(statement);
    }
    Ok(expander.used)
}

struct Expander<'a> {
    context: Context<'a>,
    origins: Origins,
    expansion_count: usize,
    used: Macros,
    /// Whether an argument is being expanded only to compute it.
    is_folding: bool,
    /// The address of the outermost expanded call that is being visited.
    body: Option<*const ()>,
    has_inputs: bool,
    has_columns: bool,
    has_nested_statement: bool,
}

impl Expander<'_> {
    fn find(&self, name: &ObjectName, arg_count: usize) -> Option<&Arc<Macro>> {
        self.overloads(name).find(|made| made.args.len() == arg_count).or_else(|| {
            // Trailing parameters may have defaults.
            self.overloads(name).find(|made| {
                made.args.len() > arg_count
                    && made.args[arg_count..].iter().all(|arg| arg.default_expr.is_some())
            })
        })
    }

    /// The macros that a name may mean. A call that swath has made for a piece of syntax never
    /// means one of them.
    fn overloads(&self, name: &ObjectName) -> impl Iterator<Item = &Arc<Macro>> + use<'_> {
        let lower = written_name(name).to_lowercase();
        let is_written = is_written(name);
        let overloads = self.context.macros.range((lower.clone(), 0)..=(lower, usize::MAX));
        overloads.map(|(_, made)| made).filter(move |made| is_written || made.is_table())
    }

    /// Directs a call to the function of the program, if one hides the built-in one of its name.
    fn rename_hidden(&self, name: &mut ObjectName) {
        if is_written(name)
            && let Some(own) = (self.context.find_renamed)(&written_name(name).to_lowercase())
        {
            *name = Ident::with_quote_and_span('"', name.span(), own).into();
        }
    }

    /// The remarks on a macro were made when it was defined, so only its arguments get any.
    fn enter_body(&mut self, address: *const (), written: &impl Visit) {
        if self.body.is_none() && !self.is_folding {
            self.body = Some(address);
            has(written, |part| {
                remark_on_expr(part, self.context.notes);
                false
            });
        }
    }

    /// Gives `s.f(x)` a name of one part if a macro of the session accepts that call. Otherwise it
    /// is a method call on a column named `s`.
    fn unqualify_call(&self, expr: &mut Expr) {
        let macro_name = |qualified: ObjectName, call: &Function| {
            let name = without_main(qualified);
            let is_found = self.find(&name, arguments(call).len()).is_some();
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
        let defined = Arc::clone(self.find(name, arg_count)?);
        let mut copy = Macro::clone(&defined);
        self.used.insert((written_name(name).to_lowercase(), copy.args.len()), defined);
        self.origins.mark(&mut copy);
        self.context.order.apply(&mut copy.args);
        self.context.order.apply(&mut copy.definition);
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

    /// Returns whether the call was that of a macro.
    fn expand_call(&mut self, expr: &mut Expr) -> Result<bool> {
        let address = std::ptr::from_ref(expr).cast();
        let Expr::Function(function) = expr else { return Ok(false) };
        // This is syntax, even if a macro has the name.
        if is_called(function, UNPACK) && only_arg(function).is_some_and(has_columns) {
            return Ok(false);
        }
        hoist_null_treatment(function, |inner| self.calls_aggregate(inner, 0));
        let name = function.name.clone();
        let is_macro = self.find(&name, arguments(function).len()).is_some();
        if is_macro
            && let Some((mut args, mut named)) = plain_args(function)
            && let Some(Macro { args: names, definition: MacroDefinition::Expr(mut body), .. }) =
                self.instantiate(&name, args.len() + named.len())
        {
            let is_kept = self.context.keeps_calls && self.body.is_none() && !self.is_folding;
            self.enter_body(address, function);
            check_names(&name, &names, &named)?;
            if hygiene::may_capture(&body) {
                for argument in args.iter_mut().chain(named.iter_mut().map(|(_, value)| value)) {
                    hygiene::annotate_argument(argument, self.expansion_count);
                }
                body = hygiene::annotate_body(body, self.expansion_count);
            }
            substitute_args(&mut body, &names, &args, &named);
            let given = Vec::from_iter(args.iter().chain(named.iter().map(|(_, value)| value)));
            push_down_clauses(&mut body, function, &given, &|it| self.calls_aggregate(it, 0))?;
            let is_whole =
                matches!(body, Expr::Function(_) | Expr::Case { .. } | Expr::Cast { .. });
            *expr = if is_whole { body } else { Expr::Nested(Box::new(body)) };
            if is_kept {
                let written = Value::SingleQuotedString(written_name(&name)).with_span(name.span());
                let start = [expr.clone(), Expr::Value(written)].into_iter();
                *expr = build::call(MACRO_CALL, start.chain(given.into_iter().cloned()));
            }
            return self.count(&name).map(|()| true);
        }
        self.rename_hidden(&mut function.name);
        self.fold_list_argument(function)?;
        // The engine binds the other calls, after parameters.
        if is_called(function, "getvariable")
            && let Some(name) = only_arg(function).and_then(text_in)
            && let Some(value) = variable_value(self.context.macros, name)
        {
            *expr = value;
        }
        Ok(false)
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
            value = (self.context.evaluate)(&value).unwrap_or_else(|_| build::null());
        }
        if matches!(value, Expr::Array(_)) {
            *argument = value;
        }
        Ok(())
    }

    /// Whether a function is an aggregate or a window function, or a macro that expands to one.
    fn calls_aggregate(&self, function: &Function, depth: usize) -> bool {
        let found = self.find(&function.name, arguments(function).len());
        if let Some(MacroDefinition::Expr(body)) = found.map(|made| &made.definition) {
            let is_aggregate = |part: &Expr| matches!(part, Expr::Function(it) if self.calls_aggregate(it, depth + 1));
            return depth < NESTING_MAX && has(body, is_aggregate);
        }
        let mut resolved = function.clone();
        self.rename_hidden(&mut resolved.name);
        list_called(&resolved).iter().any(|name| (self.context.is_aggregate)(name))
    }

    /// Computes the arguments of `query` and `query_table`, and replaces `query('SELECT ...')` with
    /// that query.
    fn expand_query_function(&mut self, table: &mut TableFactor) -> Result<()> {
        let TableFactor::Table { name, alias, args: Some(args), sample, .. } = table else {
            return Ok(());
        };
        let function = name.to_string().to_lowercase();
        if !["query", "query_table"].contains(&function.as_str()) {
            return Ok(());
        }
        let mut source = build::null();
        for argument in &mut args.args {
            if let FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) = argument {
                result(walk_mut(value, self))?;
                source = value.clone();
                fold_argument(value, self.context.evaluate, &self.origins)?;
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
        self.context.order.apply(&mut subquery);
        *table = TableFactor::Derived { lateral: false, subquery, alias, sample };
        Ok(())
    }

    /// Returns whether the table was the call of a macro.
    fn expand_table_macro(&mut self, table: &mut TableFactor) -> Result<bool> {
        let address = std::ptr::from_ref(table).cast();
        let TableFactor::Table { name, alias, args: Some(args), .. } = table else {
            return Ok(false);
        };
        let Some(Macro { args: names, definition: MacroDefinition::Table(mut query), .. }) =
            self.instantiate(name, args.args.len())
        else {
            return Ok(false);
        };
        let Some((values, named)) = split_args(&args.args) else { return Ok(false) };
        self.enter_body(address, &args.args);
        check_names(name, &names, &named)?;
        substitute_args(query.as_mut(), &names, &values, &named);
        let alias =
            alias.clone().or_else(|| Some(build::alias(name.0.last()?.as_ident()?.clone())));
        self.count(name)?;
        *table = TableFactor::Derived { lateral: false, subquery: query, alias, sample: None };
        Ok(true)
    }

    fn expand_table(&mut self, table: &mut TableFactor) -> Result<()> {
        if self.expand_table_macro(table)? {
            return Ok(());
        }
        if let Some((mut query, text)) = nested::parse_stored(table)? {
            self.origins.inherit(&mut query, text);
            *table = build::derived(query, alias_mut(table).and_then(Option::take));
        }
        if let TableFactor::Table { name, alias, args: Some(_), .. } = table {
            let written = name.clone();
            self.rename_hidden(name);
            if *name != written {
                *alias = alias.take().or_else(|| name_parts(&written).pop().map(build::alias));
            }
        }
        self.expand_query_function(table)?;
        self.has_nested_statement |= nested::query_mut(table).is_some();
        let TableFactor::Table { name, alias, args: Some(args), .. } = table else { return Ok(()) };
        let function = name.to_string().to_lowercase();
        if function == "diff" {
            *name = build::object_name(DIFF);
            *alias = alias.take().or_else(|| Some(build::alias(Ident::new("diff"))));
            args.args.iter_mut().take(2).for_each(as_subquery);
        } else if has_property(&function, Property::Series) {
            cast_series_step(&mut args.args);
        }
        Ok(())
    }
}

// Calls are expanded before their children are visited, so that the body of a macro is expanded too.
impl VisitorMut for Expander<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        item_names::name_ctes(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        if self.has_nested_statement {
            nested::pass_ctes(query);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        item_names::name_subquery(table);
        flow(self.expand_table(table))
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        self.body.take_if(|address| *address == std::ptr::from_ref(table).cast());
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if self.body.is_none() && !self.is_folding {
            remark_on_expr(expr, self.context.notes);
        }
        // A macro may be nothing but a call of another one.
        loop {
            self.unqualify_call(expr);
            rewrite_method_chain(expr);
            rewrite_extract(expr);
            let Expr::Function(call) = &*expr else { break };
            let written = call.name.clone();
            if !flow(self.expand_call(expr).map_err(|error| locate_call(error, &written)))? {
                break;
            }
        }
        self.has_columns |= is_columns(expr);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        if self.has_inputs {
            params::bind_operands(expr, self.context.params);
        }
        self.body.take_if(|address| *address == std::ptr::from_ref(expr).cast());
        ControlFlow::Continue(())
    }
}
