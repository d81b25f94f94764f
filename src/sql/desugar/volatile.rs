//! Volatile calls: annotates the copies of each written call with one id, so that the analyzer
//! (`optimizer/analyzer/volatile_calls.rs`) evaluates it once per row.
//!
//! Only calls without arguments are shared. Others may fail, and so cannot be moved out of a CASE.

use std::collections::HashMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Query, Select, SetExpr, Statement, Visit, VisitorMut};
use datafusion::sql::sqlparser::tokenizer::Span;

use super::Lookups;
use super::syntax::{annotated, each_side};
use crate::functions::annotation::CALL_SITE;
use crate::sql::ast::call_sites::{call_site, is_nullary};
use crate::sql::ast::visit::{change_own, has, has_own, walk_mut};

impl Lookups<'_> {
    /// Whether copies of a node agree, if the same SELECT evaluates them for the same row.
    pub(super) fn is_repeatable(&self, node: &impl Visit) -> bool {
        !has(node, |expr| match expr {
            Expr::Function(function) => !is_nullary(function) && self.is_volatile_call(expr),
            Expr::Lambda(_) | Expr::Subquery(_) | Expr::Exists { .. } | Expr::InSubquery { .. } => {
                self.has_volatile_call(expr)
            }
            _ => false,
        })
    }
}

/// Annotates the volatile calls of a statement that is otherwise desugared.
pub(super) fn annotate_volatile_calls(statement: &mut Statement, lookups: Lookups<'_>) {
    if lookups.has_volatile_call(statement) {
        let _ = walk_mut(statement, &mut Annotator { lookups, ids: HashMap::new() });
    }
}

struct Annotator<'a> {
    lookups: Lookups<'a>,
    ids: HashMap<Span, usize>,
}

impl Annotator<'_> {
    fn site_of(&self, expr: &Expr) -> Option<Span> {
        let Expr::Function(function) = expr else { return None };
        call_site(function).filter(|_| self.lookups.is_volatile_call(expr))
    }

    fn annotate(&mut self, select: &mut Select, has_volatile_order: bool) {
        // The planner matches these clauses with select items by equality, so calls that were
        // written twice must stay equal there.
        let is_matched = has_volatile_order
            || select.distinct.is_some()
            || self.lookups.has_volatile_call(&select.group_by);
        let mut copies: HashMap<Span, usize> = HashMap::new();
        has_own(&*select, |expr| {
            if let Some(site) = self.site_of(expr) {
                *copies.entry(site).or_default() += 1;
            }
            false
        });
        let _ = change_own(select, |expr| {
            if let Some(site) = self.site_of(expr)
                && (!is_matched || copies.get(&site) > Some(&1))
            {
                let next = self.ids.len();
                let id = *self.ids.entry(site).or_insert(next);
                *expr = annotated(expr.clone(), CALL_SITE, id, None);
            }
            Ok::<(), ()>(())
        });
    }
}

impl VisitorMut for Annotator<'_> {
    type Break = ();

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let has_volatile_order = self.lookups.has_volatile_call(&query.order_by);
        each_side(&mut query.body, true, &mut |side, _| {
            if let SetExpr::Select(select) = side {
                self.annotate(select, has_volatile_order);
            }
        });
        ControlFlow::Continue(())
    }
}
