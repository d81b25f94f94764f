//! Macro arguments: reads them from a call and substitutes them for the parameters in a body.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, MacroArg,
    ObjectName, VisitMut, VisitorMut,
};
use swath_common::error::{Error, ErrorCode, Result};

use crate::ast::inspect::positional;
use crate::ast::visit::walk_mut;
use crate::binder::identifiers::name_parts;
use crate::statement::merge::visible_name;
use crate::statement::table_names::visit_tables;

/// The positional arguments, and the named arguments by lower-case name.
type Args = (Vec<Expr>, Vec<(String, Expr)>);

/// The arguments of a call, if all are expressions and the call could be that of a macro.
pub(super) fn plain_args(function: &Function) -> Option<Args> {
    let FunctionArguments::List(list) = &function.args else { return None };
    if !function.within_group.is_empty() || function.null_treatment.is_some() {
        return None;
    }
    split_args(&list.args)
}

/// Separates positional from named arguments, if all are expressions.
pub(super) fn split_args(given: &[FunctionArg]) -> Option<Args> {
    let (mut args, mut named) = (Vec::new(), Vec::new());
    for arg in given {
        match arg {
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => {
                named.push((name.value.to_lowercase(), value.clone()));
            }
            other => args.push(positional(other)?.clone()),
        }
    }
    Some((args, named))
}

/// Rejects a named argument that matches no parameter of the macro.
pub(super) fn check_names(
    name: &ObjectName,
    args: &[MacroArg],
    named: &[(String, Expr)],
) -> Result<()> {
    let is_known =
        |wanted: &String| args.iter().any(|arg| arg.name.value.eq_ignore_ascii_case(wanted));
    let Some((wanted, _)) = named.iter().find(|(wanted, _)| !is_known(wanted)) else {
        return Ok(());
    };
    let all: Vec<_> = args.iter().map(|arg| arg.name.value.as_str()).collect();
    Err(Error::sql(format!("macro {name} has no parameter `{wanted}`"))
        .with_code(ErrorCode::UndefinedFunction)
        .hint(format!("valid parameters: {}", all.join(", "))))
}

/// Replaces the parameters in a body with the arguments, or with their defaults.
pub(super) fn substitute_args(
    body: &mut impl VisitMut,
    names: &[MacroArg],
    values: &[Expr],
    named: &[(String, Expr)],
) {
    let values = names.iter().enumerate().filter_map(|(idx, arg)| {
        let lower = arg.name.value.to_lowercase();
        let by_name = named.iter().find(|(name, _)| *name == lower).map(|(_, value)| value);
        let value = values.get(idx).or(by_name).or(arg.default_expr.as_ref())?.clone();
        Some((lower, value))
    });
    let mut tables = HashSet::new();
    visit_tables(body, &mut |table, _| {
        tables.extend(visible_name(table).map(|name| name.value.to_lowercase()));
    });
    let mut substitution =
        Substitution { values: values.collect(), tables, shadowed: Vec::new(), fields: Vec::new() };
    let _ = walk_mut(body, &mut substitution);
}

struct Substitution {
    values: HashMap<String, Expr>,
    /// In `t.x`, a table takes precedence over a parameter.
    tables: HashSet<String>,
    /// The parameters of the enclosing lambdas.
    shadowed: Vec<String>,
    /// The nodes that are field names, such as the `x` of `list[1].x`, and are yet to be visited.
    fields: Vec<*const Expr>,
}

impl Substitution {
    fn argument(&self, name: &Ident) -> Option<Expr> {
        let name = name.value.to_lowercase();
        let value = self.values.get(&name).filter(|_| !self.shadowed.contains(&name))?.clone();
        let is_whole = matches!(
            value,
            Expr::Identifier(_)
                | Expr::CompoundIdentifier(_)
                | Expr::Value(_)
                | Expr::Function(_)
                | Expr::Lambda(_)
                | Expr::Interval(_)
                | Expr::TypedString(_)
                | Expr::Nested(_)
        );
        Some(if is_whole { value } else { Expr::Nested(Box::new(value)) })
    }

    /// `p.x`, or with a method `p.x.f()`, if `p` is a parameter.
    fn access(&self, parts: &[Ident], method: Option<Function>) -> Option<Expr> {
        let (first, fields) = parts.split_first()?;
        let root =
            self.argument(first).filter(|_| !self.tables.contains(&first.value.to_lowercase()))?;
        let steps = fields.iter().cloned().map(Expr::Identifier).chain(method.map(Expr::Function));
        Some(Expr::CompoundFieldAccess {
            root: Box::new(root),
            access_chain: steps.map(AccessExpr::Dot).collect(),
        })
    }

    fn method_call(&self, call: &Function) -> Option<Expr> {
        let mut parts = name_parts(&call.name);
        let name = ObjectName::from(parts.pop()?);
        self.access(&parts, Some(Function { name, ..call.clone() }))
    }
}

impl VisitorMut for Substitution {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        match &*expr {
            Expr::Lambda(lambda) => self
                .shadowed
                .extend(lambda.params.iter().map(|node| node.name.value.to_lowercase())),
            Expr::CompoundFieldAccess { access_chain, .. } => {
                for access in access_chain.iter().rev() {
                    if let AccessExpr::Dot(field) = access {
                        self.fields.push(field);
                    }
                }
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let replacement = match &*expr {
            node if self.fields.pop_if(|field| std::ptr::eq(*field, node)).is_some() => None,
            Expr::Identifier(name) => self.argument(name),
            Expr::CompoundIdentifier(parts) => self.access(parts, None),
            Expr::Function(call) if call.name.0.len() > 1 => self.method_call(call),
            Expr::Lambda(lambda) => {
                self.shadowed.truncate(self.shadowed.len() - lambda.params.len());
                None
            }
            _ => None,
        };
        if let Some(replacement) = replacement {
            *expr = replacement;
        }
        ControlFlow::Continue(())
    }
}
