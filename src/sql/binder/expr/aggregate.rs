//! Calls of aggregate functions.
//!
//! As the SQL standard requires, an aggregate in a subquery that names only columns of an enclosing
//! query is computed by that query. The subquery gets an outer reference to the result.

use std::sync::Arc;

use datafusion::common::Column;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::AggregateFunction;
use datafusion::logical_expr::utils::COUNT_STAR_EXPANSION;
use datafusion::logical_expr::{AggregateUDF, Expr, ExprSchemable, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};
use swath_common::units::HIDDEN;

use super::call::CallClauses;
use super::enums::in_enum_order;
use super::json::read_variants;
use super::number_strings::remove_key;
use crate::ast::inspect::arguments;
use crate::binder::plans::{
    contains, find_parts, is_aggregate, is_subquery, is_window, to_local_references,
};
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::implicit_casts;

/// An aggregate that a subquery has handed to an enclosing query.
pub(in crate::binder) struct OuterAggregate {
    /// The depth of the scope of that query.
    pub(in crate::binder) depth: usize,
    /// With the alias that the subquery refers to.
    call: Expr,
}

impl Binder<'_> {
    pub(super) fn bind_aggregate_call(
        &mut self,
        function: &Arc<AggregateUDF>,
        call: &ast::Function,
        clauses: &CallClauses<'_>,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        // The arguments see single rows, so any column is valid in them.
        let scope = &Scope { aliases_hide_all_but: None, ..*scope };
        let invalid =
            |clause: &str| Error::sql(format!("`{}` does not accept {clause}", call.name));
        if clauses.null_treatment.is_some() && !function.supports_null_handling_clause() {
            return Err(invalid("IGNORE NULLS or RESPECT NULLS").into());
        }
        let mut args = self.bind_aggregate_arguments(function, call, scope)?;
        let mut order = self.bind_sort_keys(
            if call.within_group.is_empty() { clauses.order_by } else { &call.within_group },
            scope,
        )?;
        // Here the sort keys must be arguments too.
        if clauses.is_distinct || function.supports_within_group_clause() {
            order.iter_mut().for_each(|key| remove_key(&mut key.expr));
        }
        // The first argument of an ordered-set aggregate is its sort key.
        match (&mut order[..], function.supports_within_group_clause()) {
            ([], _) => {}
            // Beside that argument, an ORDER BY only gives the direction.
            ([key], true) if call.within_group.is_empty() && args.len() > 1 => {
                key.expr = args[0].clone()
            }
            ([key], true) => args.insert(0, key.expr.clone()),
            (_, true) => return Err(invalid("more than one sort key").into()),
            (_, false) if !call.within_group.is_empty() => {
                return Err(invalid("WITHIN GROUP").into());
            }
            (_, false) => {}
        }
        read_variants(function.name(), &mut args, scope);
        implicit_casts::match_aggregate(function, &mut args, scope.schema())?;
        let filter = self.bind_filter(call, scope)?;
        let mut operands =
            args.iter().chain(filter.as_deref()).chain(order.iter().map(|key| &key.expr));
        if operands.any(|operand| contains(operand, |part| is_aggregate(part) || is_window(part))) {
            return Err(Error::sql(format!(
                "`{}` cannot contain another aggregate or a window function",
                call.name
            ))
            .with_code(ErrorCode::GroupingError)
            .hint("compute the inner one in a subquery: WITH a AS (SELECT ...) SELECT ...")
            .into());
        }
        let aggregate = AggregateFunction::new_udf(
            Arc::clone(function),
            args,
            clauses.is_distinct,
            filter,
            order,
            clauses.null_treatment,
        );
        let aggregate = Expr::AggregateFunction(aggregate);
        in_enum_order(aggregate, scope, |aggregate| match find_owner(&aggregate, scope) {
            Some(owner) => {
                self.hand_to_outer_query(to_local_references(aggregate, owner.schema())?, owner)
            }
            None => Ok(aggregate),
        })
    }

    pub(super) fn bind_aggregate_arguments(
        &mut self,
        function: &AggregateUDF,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Vec<Expr>> {
        use ast::FunctionArgExpr::{QualifiedWildcard, Wildcard};
        match (function.name(), arguments(call)) {
            ("count", [] | [ast::FunctionArg::Unnamed(Wildcard | QualifiedWildcard(_))]) => {
                Ok(vec![self.bind_counted_row(call, scope)?])
            }
            _ => self.bind_arguments(call, function.signature(), scope),
        }
    }

    pub(super) fn bind_filter(
        &mut self,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Option<Box<Expr>>> {
        call.filter
            .as_ref()
            .map(|condition| self.bind_test(condition, scope).map(Box::new))
            .transpose()
    }

    /// `count(*)`
    pub(in crate::binder) fn count_rows(&self) -> Result<Expr> {
        Ok(self.state.udaf("count")?.call(vec![lit(COUNT_STAR_EXPANSION)]))
    }

    /// Lets the query of `owner` compute an aggregate, and returns a reference to the result.
    pub(super) fn hand_to_outer_query(
        &mut self,
        aggregate: Expr,
        owner: &Scope<'_>,
    ) -> Result<Expr> {
        let name = format!("{HIDDEN}outer_aggregate{}", self.next_id());
        let call = aggregate.alias(&name);
        let (_, field) = call.to_field(owner.schema())?;
        self.outer_aggregates.push(OuterAggregate { depth: owner.depth(), call });
        Ok(Expr::OuterReferenceColumn(field, Column::new_unqualified(name)))
    }

    /// Removes and returns the aggregates that subqueries have handed to the query of this scope.
    pub(in crate::binder) fn take_outer_aggregates(&mut self, scope: &Scope<'_>) -> Vec<Expr> {
        self.outer_aggregates
            .extract_if(.., |aggregate| aggregate.depth >= scope.depth())
            .map(|aggregate| aggregate.call)
            .collect()
    }
}

/// The innermost enclosing query whose columns an aggregate names, if it names none of its own.
fn find_owner<'s>(aggregate: &Expr, scope: &'s Scope<'_>) -> Option<&'s Scope<'s>> {
    if aggregate.any_column_refs() || contains(aggregate, is_subquery) {
        return None;
    }
    let references = find_parts([aggregate], |part| matches!(part, Expr::OuterReferenceColumn(..)));
    let is_named = |owner: &&Scope<'_>| {
        references.iter().any(|part| matches!(part, Expr::OuterReferenceColumn(_, column) if owner.schema().has_column(column)))
    };
    scope.chain().skip(1).find(is_named)
}

pub(in crate::binder) fn is_count_of_rows(expr: &Expr) -> bool {
    matches!(expr, Expr::AggregateFunction(AggregateFunction { func, params })
        if func.name() == "count" && params.args == [lit(COUNT_STAR_EXPANSION)] && params.filter.is_none())
}
