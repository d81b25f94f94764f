//! An operation as the user wrote it, for the error that says what it does not accept.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, ObjectNamePart, Spanned, Value, Visitor,
};
use datafusion::sql::sqlparser::tokenizer::Location;
use swath_functions::renamed;

use crate::ast::inspect::{args_of_call, arguments, text_in};
use crate::ast::visit::walk;
use crate::parser::markers::{MACRO_CALL, PREFIX, UNPACK};

/// Calls that are syntax, and have errors of their own.
const SYNTAX: [&str; 4] = ["columns", "try", "unnest", UNPACK];

pub(super) struct Written<'a> {
    pub(super) name: String,
    pub(super) is_call: bool,
    /// The position of its name, or else of the nearest part of its first operand.
    pub(super) start: Location,
    pub(super) operands: Vec<&'a Expr>,
}

impl<'a> Written<'a> {
    /// `None` if the expression is neither a call nor an operator.
    pub(super) fn new(expr: &'a Expr) -> Option<Self> {
        let call = as_call(expr);
        let is_call = call.is_some();
        let (name, start, operands) = call.or_else(|| as_operator(expr))?;
        Some(Written { name, is_call, start, operands })
    }
}

/// The expansion of a call of a macro, or any other expression as it is.
pub(super) fn expansion_of(expr: &Expr) -> &Expr {
    args_of_call(expr, MACRO_CALL).and_then(|args| args.first().copied()).unwrap_or(expr)
}

/// The expressions directly within one, such as its operands and the bodies of its lambdas.
pub(super) fn list_parts(expr: &Expr) -> Vec<Expr> {
    struct Parts {
        found: Vec<Expr>,
        depth: usize,
    }
    impl Visitor for Parts {
        type Break = ();

        fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            if !matches!(expr, Expr::Lambda(_)) {
                self.found.extend((self.depth == 1).then(|| expr.clone()));
                self.depth += 1;
            }
            ControlFlow::Continue(())
        }

        fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
            self.depth -= usize::from(!matches!(expr, Expr::Lambda(_)));
            ControlFlow::Continue(())
        }
    }
    if let Some([_, _, operands @ ..]) = args_of_call(expr, MACRO_CALL).as_deref() {
        return operands.iter().copied().cloned().collect();
    }
    let mut parts = Parts { found: Vec::new(), depth: 0 };
    let _ = walk(expr, &mut parts);
    parts.found
}

type Operation<'a> = (String, Location, Vec<&'a Expr>);

fn as_call(expr: &Expr) -> Option<Operation<'_>> {
    if let Some([_, name, operands @ ..]) = args_of_call(expr, MACRO_CALL).as_deref() {
        return Some((text_in(name)?.to_string(), name.span().start, operands.to_vec()));
    }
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
            let written = name.value.trim_start_matches(renamed::PREFIX).to_string();
            return Some((written, name.span.start, values.chain(keys).collect()));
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
