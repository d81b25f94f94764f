//! ASOF joins as ordinary joins.
//!
//! ```text
//! t ASOF JOIN u ON t.k = u.k AND t.at >= u.at
//! t JOIN (SELECT *, lead(at) OVER (PARTITION BY k ORDER BY at) AS next FROM u
//!         WHERE at IS NOT NULL) u
//!   ON t.k = u.k AND t.at >= u.at AND (u.next IS NULL OR t.at < u.next)
//! ```
//!
//! Each row of `u` is then valid for an interval, which the range join finds by binary search. The
//! window sees the values that the join compares, because the operands include their implicit
//! casts.
//!
//! The partner is the nearest row among those that meet all conditions. With a condition such as
//! `t.v <> u.v` the candidates differ for each row of `t`, so there are no such intervals, and a
//! lateral subquery takes the nearest candidate.

use datafusion::logical_expr::utils::{conjunction, split_conjunction_owned};
use datafusion::logical_expr::{BinaryExpr, Expr, JoinType, Operator, binary_expr, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;

use super::join::Sides;
use super::lateral::as_lateral_subquery;
use super::plans::{
    filter_rows, helper_column, limit_rows, sort_rows, to_outer_references, used_columns,
};
use super::scope::{Input, Outer, Scope};
use super::windows::add_window;
use super::{Binder, Result};
use crate::ast::inspect::text_in;
use crate::parser::markers::ASOF_INNER;

/// The conditions of an ASOF join by their roles.
#[derive(Default)]
struct Conditions {
    /// The expressions over the right side that equalities compare with the left side.
    keys: Vec<Expr>,
    /// Each with the operand of the left side first.
    inequalities: Vec<(Expr, Operator, Expr)>,
    /// The conditions on the right side alone.
    filters: Vec<Expr>,
    /// Whether any other condition uses both sides.
    has_residual: bool,
}

impl Conditions {
    /// With `allows_constant`, a comparison of the right side with a constant is not a filter.
    fn classify(conditions: &[Expr], sides: &Sides, allows_constant: bool) -> Result<Self> {
        use Operator::{Eq, Gt, GtEq, IsNotDistinctFrom, Lt, LtEq};
        let uses = |expr: &Expr| -> Result<[bool; 2]> {
            let used = used_columns(expr)?;
            Ok([&sides.left, &sides.right]
                .map(|side| used.iter().any(|column| side.schema().has_column(column))))
        };
        let mut roles = Conditions::default();
        for condition in conditions {
            let [uses_left, true] = uses(condition)? else { continue };
            let comparison = match condition {
                Expr::BinaryExpr(BinaryExpr {
                    left,
                    op: op @ (Eq | IsNotDistinctFrom | Gt | GtEq | Lt | LtEq),
                    right,
                }) if uses_left || allows_constant => match (uses(left)?, uses(right)?) {
                    ([_, false], [false, true]) => Some((left, *op, right)),
                    ([false, true], [_, false]) => Some((right, op.swap().unwrap_or(*op), left)),
                    _ => None,
                },
                _ => None,
            };
            match comparison {
                Some((_, Eq | IsNotDistinctFrom, right)) => roles.keys.push(right.as_ref().clone()),
                Some((left, op, right)) => {
                    roles.inequalities.push((left.as_ref().clone(), op, right.as_ref().clone()))
                }
                None if uses_left => roles.has_residual = true,
                None => roles.filters.push(condition.clone()),
            }
        }
        Ok(roles)
    }
}

impl Binder<'_> {
    /// `match_condition` is a condition, or the kind of join as a string.
    pub(super) fn bind_asof_join(
        &mut self,
        mut left: Input,
        mut right: Input,
        match_condition: &ast::Expr,
        constraint: &ast::JoinConstraint,
        outer: Outer<'_>,
    ) -> Result<Input> {
        const HINT: &str = "use ASOF JOIN u ON t.key = u.key AND t.time >= u.time";
        if *constraint == ast::JoinConstraint::Natural {
            return Err(Error::sql("NATURAL ASOF JOIN does not specify the time column")
                .hint(HINT)
                .into());
        }
        // As in the systems that have MATCH_CONDITION, rows without a partner are kept.
        let kind = if text_in(match_condition) == Some(ASOF_INNER) {
            JoinType::Inner
        } else {
            JoinType::Left
        };
        let mut keys = self.merge_keys(&mut left, &mut right, kind, constraint)?;
        let end = right.helper_name("end");
        let mut sides = Sides::new(left, right)?;
        let scope = Scope::new(&sides.both, outer);
        // The last column of USING is the time.
        let times = keys
            .pop()
            .map(|(left, right)| {
                self.apply_operator(left, &ast::BinaryOperator::GtEq, right, &scope)
            })
            .transpose()?;
        let mut conditions: Vec<Expr> =
            self.bind_join_condition(constraint, keys, &scope)?.into_iter().chain(times).collect();
        if text_in(match_condition).is_none() {
            conditions.push(self.bind_row_condition(match_condition, "MATCH_CONDITION", &scope)?);
        }
        let mut conditions: Vec<Expr> =
            conditions.into_iter().flat_map(split_conjunction_owned).collect();
        let mut roles = Conditions::classify(&conditions, &sides, false)?;
        if roles.inequalities.is_empty() {
            roles = Conditions::classify(&conditions, &sides, true)?;
        }
        let Ok([(left_time, op, time)]) = <[_; 1]>::try_from(roles.inequalities) else {
            return Err(Error::sql("ASOF JOIN requires exactly one inequality that compares an expression over one table with an expression over the other").hint(HINT).into());
        };
        let looks_back = matches!(op, Operator::Gt | Operator::GtEq);
        if roles.has_residual {
            let condition = conjunction(conditions)
                .map(|all| to_outer_references(all, sides.left.schema()))
                .transpose()?;
            let candidates = sort_rows(
                filter_rows(sides.right, condition)?,
                vec![time.sort(!looks_back, false)],
            );
            sides.right = as_lateral_subquery(limit_rows(candidates, None, Some(lit(1_i64))))?;
            return sides.join(kind, None);
        }
        conditions.retain(|condition| !roles.filters.contains(condition));
        let is_within = binary_expr(
            left_time,
            op.negate().expect("an inequality has a negation"),
            helper_column(&end),
        );
        conditions.push(helper_column(&end).is_null().or(is_within));
        roles.filters.push(time.clone().is_not_null());
        let next = self.window_call(
            if looks_back { "lead" } else { "lag" },
            vec![time.clone()],
            roles.keys,
            vec![time.sort(true, false)],
        )?;
        sides.right =
            add_window(filter_rows(sides.right, conjunction(roles.filters))?, next, &end)?;
        sides.join(kind, conjunction(conditions))
    }
}
