//! The rewrites of literals and of the clauses of queries. The binder looks at the form of these
//! before it binds them, so they come first.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Query, Select, SetExpr, TableFactor, VisitorMut};
use swath_common::error::Error;

use super::expr::rewrite_interval;
use super::item_names::{name_ctes, name_subquery};
use super::literals::rewrite_exponent;
use super::named_windows::inline_named_windows;
use super::series::rewrite_unnested_series;
use crate::ast::call_sites::assign_call_site;
use crate::ast::visit::flow;
use crate::types::type_names::bind_time_zone;

pub(crate) struct Clauses<'a> {
    time_zone: &'a str,
    call_site_count: u64,
}

impl<'a> Clauses<'a> {
    pub(crate) fn new(time_zone: &'a str) -> Self {
        Clauses { time_zone, call_site_count: 0 }
    }
}

impl VisitorMut for Clauses<'_> {
    type Break = Error;

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        name_ctes(query);
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Error> {
        match (query.body.as_mut(), &mut query.order_by) {
            (SetExpr::Select(select), order_by @ Some(_)) => {
                flow(inline_named_windows(select, order_by))
            }
            _ => ControlFlow::Continue(()),
        }
    }

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        rewrite_unnested_series(select);
        flow(inline_named_windows(select, &mut None))
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        name_subquery(table);
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        match expr {
            Expr::Cast { data_type, .. } => bind_time_zone(data_type, self.time_zone),
            Expr::Function(_) => assign_call_site(expr, &mut self.call_site_count),
            Expr::Interval(interval) if let Some(plain) = rewrite_interval(interval) => {
                *expr = plain
            }
            _ => flow(rewrite_exponent(expr))?,
        }
        ControlFlow::Continue(())
    }
}
