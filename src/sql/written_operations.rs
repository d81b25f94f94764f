//! The calls and operators of a statement as they are written, for the errors of the binder.
//!
//! Macros and desugaring replace them: the binder sees `year(n)` as `date_part('year', n)`. So after a
//! statement has failed, it is bound once more with each of them in a marker:
//!
//! ```text
//! year(n)  ->  __swath_written(year(n), 'year', true, line, column, n)
//! ```

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, ObjectNamePart, Spanned, TableFactor, Value, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Location;

use crate::ast::build;
use crate::ast::inspect::{args_of_call, arguments, text_in};
use crate::ast::visit::{has, walk_mut};
use crate::parser::markers::{PREFIX, UNPACK, WRITTEN};
use crate::statement::Statement;

/// A marker repeats the operands, so a larger operation gets none.
const NODES_MAX: usize = 300;
/// Calls that are syntax, which other code recognizes by its place.
const SYNTAX: [&str; 4] = ["columns", "try", "unnest", UNPACK];

/// The operand that stands for a lambda.
pub(crate) const LAMBDA: &str = "lambda";

/// An operation in its marker.
pub(crate) struct Written<'a> {
    /// What macros and desugaring have made of it.
    pub(crate) body: &'a Expr,
    pub(crate) name: &'a str,
    pub(crate) is_call: bool,
    /// The position of its name, or else of the nearest part of its first operand.
    pub(crate) start: Location,
    pub(crate) operands: Vec<&'a Expr>,
}

impl<'a> Written<'a> {
    pub(crate) fn parse(expr: &'a Expr) -> Option<Self> {
        let args = args_of_call(expr, WRITTEN)?;
        let [body, name, is_call, line, column, ref operands @ ..] = args[..] else { return None };
        let number = |it: &Expr| it.to_string().parse().ok();
        Some(Written {
            body,
            name: text_in(name)?,
            is_call: matches!(is_call, Expr::Value(it) if it.value == Value::Boolean(true)),
            start: Location::new(number(line)?, number(column)?),
            operands: operands.to_vec(),
        })
    }
}

/// Puts the operations of a statement in markers. Its macros must not be expanded yet.
pub fn mark(statement: &mut Statement) {
    let _ = walk_mut(statement, &mut Marker { pending: Vec::new(), verbatim_depth: 0 });
}

struct Marker {
    /// For each expression that is being visited, the other arguments of its marker.
    pending: Vec<Option<Vec<Expr>>>,
    /// Above zero within syntax whose parts are recognized by their form.
    verbatim_depth: usize,
}

fn is_verbatim(expr: &Expr) -> bool {
    let is_method_call = |it: &Expr| matches!(it, Expr::Function(_));
    matches!(expr, Expr::CompoundFieldAccess { access_chain, .. } if has(access_chain, is_method_call))
}

fn has_arguments(table: &TableFactor) -> bool {
    matches!(table, TableFactor::Table { args: Some(_), .. })
}

impl VisitorMut for Marker {
    type Break = ();

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.verbatim_depth += usize::from(has_arguments(table));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        self.verbatim_depth -= usize::from(has_arguments(table));
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        self.verbatim_depth += usize::from(is_verbatim(expr));
        let is_marked = self.verbatim_depth == 0 && is_small(expr);
        self.pending.push(if is_marked { describe(expr) } else { None });
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        self.verbatim_depth -= usize::from(self.verbatim_depth > 0 && is_verbatim(expr));
        if let Some(description) = self.pending.pop().flatten() {
            let body = std::mem::replace(expr, build::null());
            *expr = build::call(WRITTEN, [body].into_iter().chain(description));
        }
        ControlFlow::Continue(())
    }
}

fn is_small(expr: &Expr) -> bool {
    let mut count = 0;
    !has(expr, |_| {
        count += 1;
        count > NODES_MAX
    })
}

/// The arguments of the marker that follow the operation. `None` if it is no operation.
fn describe(expr: &Expr) -> Option<Vec<Expr>> {
    let (name, start, operands) = as_call(expr).or_else(|| as_operator(expr))?;
    let is_call = build::boolean(as_call(expr).is_some());
    let head = [build::text(name), is_call, build::number(start.line), build::number(start.column)];
    // Outside its call, a lambda has no types.
    let copy = |it: &Expr| {
        if matches!(it, Expr::Lambda(_)) { build::identifier(LAMBDA) } else { it.clone() }
    };
    Some(head.into_iter().chain(operands.into_iter().map(copy)).collect())
}

type Operation<'a> = (String, Location, Vec<&'a Expr>);

fn as_call(expr: &Expr) -> Option<Operation<'_>> {
    let (name, operands): (&str, Vec<&Expr>) = match expr {
        Expr::Function(call) => {
            let Some(ObjectNamePart::Identifier(name)) = call.name.0.last() else { return None };
            if name.value.starts_with(PREFIX)
                || SYNTAX.iter().any(|it| it.eq_ignore_ascii_case(&name.value))
            {
                return None;
            }
            let values = arguments(call).iter().filter_map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value))
                | FunctionArg::Named { arg: FunctionArgExpr::Expr(value), .. }
                | FunctionArg::ExprNamed { arg: FunctionArgExpr::Expr(value), .. } => Some(value),
                _ => None,
            });
            let keys = call.within_group.iter().map(|key| &key.expr);
            return Some((name.value.clone(), name.span.start, values.chain(keys).collect()));
        }
        Expr::Ceil { expr, .. } => ("ceil", vec![expr]),
        Expr::Floor { expr, .. } => ("floor", vec![expr]),
        Expr::Extract { expr, .. } => ("extract", vec![expr]),
        Expr::Position { expr, r#in } => ("position", vec![expr, r#in]),
        Expr::Overlay { expr, overlay_what, overlay_from, overlay_for } => {
            let all = [expr, overlay_what, overlay_from].into_iter().chain(overlay_for);
            ("overlay", all.map(Box::as_ref).collect())
        }
        Expr::Substring { expr, substring_from, substring_for, shorthand, .. } => {
            let all = [expr].into_iter().chain(substring_from).chain(substring_for);
            (if *shorthand { "substr" } else { "substring" }, all.map(Box::as_ref).collect())
        }
        Expr::Trim { expr, trim_what, trim_characters, .. } => {
            let all = [expr].into_iter().chain(trim_what).map(Box::as_ref);
            ("trim", all.chain(trim_characters.iter().flatten()).collect())
        }
        _ => return None,
    };
    Some((name.to_string(), operands[0].span().start, operands))
}

fn as_operator(expr: &Expr) -> Option<Operation<'_>> {
    let (name, operands): (String, Vec<&Expr>) = match expr {
        Expr::BinaryOp { left, op, right } => (op.to_string(), vec![left, right]),
        // A negative number is a literal.
        Expr::UnaryOp { expr, op } if !matches!(&**expr, Expr::Value(it) if matches!(it.value, Value::Number(..))) =>
        {
            return Some((op.to_string(), expr.span().start, vec![expr]));
        }
        Expr::Like { expr, pattern, .. } => ("LIKE".into(), vec![expr, pattern]),
        Expr::ILike { expr, pattern, .. } => ("ILIKE".into(), vec![expr, pattern]),
        Expr::SimilarTo { expr, pattern, .. } => ("SIMILAR TO".into(), vec![expr, pattern]),
        Expr::AtTimeZone { timestamp, time_zone } => {
            ("AT TIME ZONE".into(), vec![timestamp, time_zone])
        }
        Expr::Between { expr, low, high, .. } => ("BETWEEN".into(), vec![expr, low, high]),
        Expr::InList { expr, list, .. } => {
            ("IN".into(), [&**expr].into_iter().chain(list).collect())
        }
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            ("IS DISTINCT FROM".into(), vec![left, right])
        }
        Expr::IsTrue(value) | Expr::IsNotTrue(value) => ("IS TRUE".into(), vec![value]),
        Expr::IsFalse(value) | Expr::IsNotFalse(value) => ("IS FALSE".into(), vec![value]),
        Expr::Cast { expr, .. } => return Some(("CAST".into(), expr.span().start, vec![expr])),
        Expr::Case { case_token, .. } => {
            return Some(("CASE".into(), case_token.0.span.start, Vec::new()));
        }
        _ => return None,
    };
    Some((name, operands[0].span().end, operands))
}
