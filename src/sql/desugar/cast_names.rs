//! Name collisions between calls or grouping keys that differ only by a cast. DataFusion leaves
//! casts out of the name of an expression and rejects two expressions with the same name, so the
//! cast is wrapped in a CASE that the optimizer removes.
//!
//! ```text
//! sum(x), sum(x::DOUBLE)      the cast within a CASE that is always true, and gone after planning
//! GROUP BY x, x::DOUBLE       the same
//! ```

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    CastKind, Expr, FunctionArg, FunctionArgExpr, FunctionArguments, GroupByExpr, OrderBy,
    OrderByKind, Select, SelectItem, VisitorMut,
};

use super::has;
use super::syntax::{expr_of, is_grouped};
use crate::sql::ast::build;
use crate::sql::ast::visit::{visit_expressions, visit_expressions_mut, walk_mut};

/// Tells apart what a SELECT and its ORDER BY call and group by.
pub(crate) fn disambiguate_casts(select: &mut Select, order_by: Option<&mut OrderBy>) {
    let is_cast = |expr: &Expr| matches!(expr, Expr::Cast { .. });
    let has_cast =
        has(select, is_cast) || order_by.as_ref().is_some_and(|keys| has(*keys, is_cast));
    if !has_cast {
        return;
    }
    let mut found = Found::default();
    let mut call = |expr: &Expr| {
        if matches!(expr, Expr::Function(_)) {
            found.add(expr);
        }
        ControlFlow::<()>::Continue(())
    };
    let _ = visit_expressions(select, &mut call);
    if let Some(order_by) = &order_by {
        let _ = visit_expressions(*order_by, &mut call);
    }
    let keys = if is_grouped(select) { keys(select, order_by.as_deref()) } else { Vec::new() };
    keys.iter().for_each(|key| found.add(key));
    let alike = found.alike();
    if alike.is_empty() {
        return;
    }
    let casts = keys.iter().filter(|key| !matches!(key, Expr::Function(_)) && has(*key, is_cast));
    let casts = casts.filter(|key| alike.contains(&name(key))).map(text).collect();
    let mut apart = Apart { alike, casts, marks: Vec::new() };
    let written: Vec<String> = select.projection.iter().map(ToString::to_string).collect();
    let _ = walk_mut(select, &mut apart);
    for (item, written) in select.projection.iter_mut().zip(written) {
        if let SelectItem::UnnamedExpr(expr) = item
            && expr.to_string() != written
        {
            // Columns are still called as they were written.
            let alias = build::name(written);
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
        }
    }
    if let Some(order_by) = order_by {
        let _ = walk_mut(order_by, &mut apart);
    }
}

/// What can be a key of groups.
fn keys(select: &Select, order_by: Option<&OrderBy>) -> Vec<Expr> {
    let mut keys: Vec<Expr> = select.projection.iter().filter_map(expr_of).cloned().collect();
    if let GroupByExpr::Expressions(exprs, _) = &select.group_by {
        keys.extend(exprs.iter().cloned());
    }
    if let Some(OrderBy { kind: OrderByKind::Expressions(exprs), .. }) = order_by {
        keys.extend(exprs.iter().map(|key| key.expr.clone()));
    }
    for key in &mut keys {
        while let Expr::Nested(inner) = key {
            *key = inner.as_ref().clone();
        }
    }
    keys
}

/// Expressions by what they are called without casts.
#[derive(Default)]
struct Found {
    by_name: HashMap<String, BTreeSet<String>>,
}

impl Found {
    fn add(&mut self, expr: &Expr) {
        self.by_name.entry(name(expr)).or_default().insert(text(expr));
    }

    fn alike(self) -> HashSet<String> {
        let alike = self.by_name.into_iter().filter(|(_, texts)| texts.len() > 1);
        alike.map(|(name, _)| name).collect()
    }
}

/// An expression without its casts and parentheses.
fn name(expr: &Expr) -> String {
    let mut bare = expr.clone();
    let _ = visit_expressions_mut(&mut bare, |expr| {
        while let Expr::Cast { expr: inner, .. } | Expr::Nested(inner) = expr {
            *expr = inner.as_ref().clone();
        }
        ControlFlow::<()>::Continue(())
    });
    bare.to_string().to_lowercase()
}

/// An expression with its casts spelled alike.
fn text(expr: &Expr) -> String {
    let mut spelled = expr.clone();
    let _ = visit_expressions_mut(&mut spelled, |expr| {
        if let Expr::Cast { kind: kind @ CastKind::DoubleColon, .. } = expr {
            *kind = CastKind::Cast;
        }
        ControlFlow::<()>::Continue(())
    });
    spelled.to_string().to_lowercase()
}

struct Apart {
    /// What calls and keys are called that are not to be confused.
    alike: HashSet<String>,
    /// The keys among them that have a cast and are not calls.
    casts: HashSet<String>,
    /// The mark that each of the expressions around is to get.
    marks: Vec<Option<String>>,
}

impl VisitorMut for Apart {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let is_key = !self.casts.is_empty() && self.casts.contains(&text(expr));
        self.marks.push(is_key.then(|| text(expr)));
        if matches!(expr, Expr::Function(_))
            && self.alike.contains(&name(expr))
            && let Expr::Function(function) = expr
            && let FunctionArguments::List(list) = &mut function.args
        {
            for arg in &mut list.args {
                if let FunctionArg::Unnamed(FunctionArgExpr::Expr(arg)) = arg
                    && name(arg) != text(arg)
                {
                    mark(arg, &text(arg));
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Some(Some(text)) = self.marks.pop() {
            mark(expr, &text);
        }
        ControlFlow::Continue(())
    }
}

/// Gives an expression a name of its own.
fn mark(expr: &mut Expr, text: &str) {
    let value = std::mem::replace(expr, build::null());
    *expr = build::case([(build::is_not_null(build::text(text)), value)], None);
}
