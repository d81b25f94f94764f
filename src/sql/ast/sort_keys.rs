//! Traversal of sort keys: those of queries, pipes, windows and ordered aggregates.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArgumentClause, FunctionArguments, NamedWindowDefinition, NamedWindowExpr,
    OrderByExpr, OrderByKind, OrderByOptions, PipeOperator, Query, Select, VisitMut, VisitorMut,
    WindowType,
};

use super::visit::walk_mut;

/// A key of an ORDER BY. `ORDER BY ALL` has no expression.
pub(crate) struct SortKey<'a> {
    pub expr: Option<&'a mut Expr>,
    pub options: &'a mut OrderByOptions,
}

/// Calls `change` with each sort key in a tree, up to the first break.
pub(crate) fn change_sort_keys<B>(
    tree: &mut impl VisitMut,
    change: &mut dyn FnMut(SortKey<'_>) -> ControlFlow<B>,
) -> ControlFlow<B> {
    walk_mut(tree, &mut Changer(change))
}

struct Changer<'a, B>(&'a mut dyn FnMut(SortKey<'_>) -> ControlFlow<B>);

impl<B> Changer<'_, B> {
    fn change_all(&mut self, keys: &mut [OrderByExpr]) -> ControlFlow<B> {
        keys.iter_mut().try_for_each(|key| {
            (self.0)(SortKey { expr: Some(&mut key.expr), options: &mut key.options })
        })
    }
}

impl<B> VisitorMut for Changer<'_, B> {
    type Break = B;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<B> {
        match query.order_by.as_mut().map(|order_by| &mut order_by.kind) {
            Some(OrderByKind::Expressions(keys)) => self.change_all(keys)?,
            Some(OrderByKind::All(options)) => (self.0)(SortKey { expr: None, options })?,
            None => {}
        }
        for operator in &mut query.pipe_operators {
            if let PipeOperator::OrderBy { exprs } = operator {
                self.change_all(exprs)?;
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<B> {
        for NamedWindowDefinition(_, definition) in &mut select.named_window {
            if let NamedWindowExpr::WindowSpec(window) = definition {
                self.change_all(&mut window.order_by)?;
            }
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
        let Expr::Function(function) = expr else { return ControlFlow::Continue(()) };
        if let FunctionArguments::List(list) = &mut function.args {
            for clause in &mut list.clauses {
                if let FunctionArgumentClause::OrderBy(keys) = clause {
                    self.change_all(keys)?;
                }
            }
        }
        if let Some(WindowType::WindowSpec(window)) = &mut function.over {
            self.change_all(&mut window.order_by)?;
        }
        self.change_all(&mut function.within_group)
    }
}
