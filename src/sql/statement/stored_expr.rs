//! An expression in the definition of a table. A table holds only its text.

use std::ops::ControlFlow;

use swath_common::error::{Error, Result};

use crate::ast::visit::{has, visit_expressions_mut};
use crate::ast::{Expr, build};
use crate::parser::parse;

#[derive(Debug, Clone)]
pub struct StoredExpr {
    pub text: String,
}

impl StoredExpr {
    pub fn new(expr: &Expr) -> Self {
        let stored = StoredExpr { text: expr.to_string() };
        let is_unary = |part: &Expr| matches!(part, Expr::UnaryOp { .. });
        if !has(expr, is_unary) || stored.to_syntax().is_ok_and(|parsed| parsed == *expr) {
            return stored;
        }
        // Two signs print as a comment, and the sign of a parameter binds less tightly than `::`.
        let mut nested = expr.clone();
        let _ = visit_expressions_mut(&mut nested, |part| {
            if is_unary(part) {
                *part = Expr::Nested(Box::new(std::mem::replace(part, build::null())));
            }
            ControlFlow::<()>::Continue(())
        });
        StoredExpr { text: nested.to_string() }
    }

    pub fn to_syntax(&self) -> Result<Expr> {
        Ok(Self::all_to_syntax([self])?.remove(0))
    }

    /// They are parsed as one text, so that their volatile calls have distinct call sites.
    pub fn all_to_syntax<'a>(all: impl IntoIterator<Item = &'a Self>) -> Result<Vec<Expr>> {
        let sql = Vec::from_iter(all.into_iter().map(|it| format!("SELECT 1 WHERE {}", it.text)));
        let parsed = if sql.is_empty() { Vec::new() } else { parse(&sql.join(";"))? };
        let values = parsed.iter().map(|it| it.as_query()?.body.as_select()?.selection.clone());
        let values = values.collect::<Option<Vec<_>>>().filter(|it| it.len() == sql.len());
        values.ok_or_else(|| Error::unsupported("storing this default or constraint"))
    }
}
