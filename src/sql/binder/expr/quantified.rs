//! `value op ANY (subquery)` and `value op ALL (subquery)`, decided by the least and the greatest
//! row of the subquery. They are taken after the rows have the type in which they are compared.

use std::sync::Arc;

use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{SetComparison, SetQuantifier};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Operator, binary_expr, lit, not};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::units::HIDDEN;
use swath_plan::repeatable::{self, make_repeatable};

use super::searched_case;
use crate::binder::plans::{
    as_subquery, column_at, find_parts, is_aggregate, plan_columns, project, replace_parts,
    to_outer_references,
};
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::desugar::Functions;

impl Binder<'_> {
    pub(super) fn compare_with_subquery(
        &mut self,
        value: &ast::Expr,
        op: Operator,
        quantifier: SetQuantifier,
        query: &ast::Query,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let may_repeat = Functions(self.state).is_repeatable(value);
        let (value, rows) = self.bind_members(value, op, query, scope)?;
        let is_all = quantifier == SetQuantifier::All;
        let shared = make_repeatable(rows.clone(), &mut self.last_id)?;
        if !may_repeat {
            if matches!(op, Operator::Eq | Operator::NotEq) {
                return Err(Error::unsupported("= ALL or <> ANY with a volatile left operand")
                    .hint("compute the operand in a subquery: WITH a AS (SELECT ...) SELECT ...")
                    .into());
            }
            let comparison =
                SetComparison::new(Box::new(value), as_subquery(shared), op, quantifier);
            return Ok(Expr::SetComparison(comparison));
        }

        let of_member = |name: &str| -> Result<Expr> {
            Ok(self.state.udaf(name)?.call(vec![column_at(&rows, 0)]))
        };
        let calls = [of_member("min")?, of_member("max")?, of_member("count")?, self.count_rows()?];
        let is_read_once = repeatable::is_volatile(&rows) || !repeatable::is_repeatable(&shared);
        let rows = Arc::new(if is_read_once { rows } else { shared });
        let aggregate = |calls: Vec<Expr>| -> Result<LogicalPlan> {
            Ok(LogicalPlan::Aggregate(Aggregate::try_new(Arc::clone(&rows), Vec::new(), calls)?))
        };
        if is_read_once {
            // The whole comparison moves into the subquery.
            let summary = aggregate(calls.to_vec())?;
            let value = self.move_into_subquery(value, scope)?;
            let result = decide(value, op, is_all, &plan_columns(&summary));
            return scalar_subquery(summary, result);
        }
        let summary = calls.into_iter().map(|call| {
            let plan = aggregate(vec![call])?;
            let result = column_at(&plan, 0);
            scalar_subquery(plan, result)
        });
        Ok(decide(value, op, is_all, &summary.collect::<Result<Vec<_>>>()?))
    }

    /// An expression of the query of `scope`, as a subquery refers to it.
    fn move_into_subquery(&mut self, mut value: Expr, scope: &Scope<'_>) -> Result<Expr> {
        for call in find_parts([&value], is_aggregate) {
            let reference = self.hand_to_outer_query(call.clone(), scope)?;
            replace_parts(&mut value, &|part| (*part == call).then(|| reference.clone()))?;
        }
        to_outer_references(value, scope.schema())
    }
}

fn scalar_subquery(one_row: LogicalPlan, result: Expr) -> Result<Expr> {
    let plan = project(one_row, vec![result.alias(format!("{HIDDEN}members"))])?;
    Ok(Expr::ScalarSubquery(as_subquery(plan)))
}

/// `summary` has the least and the greatest member, the number of members that are not NULL, and
/// the number of all.
fn decide(value: Expr, op: Operator, is_all: bool, summary: &[Expr]) -> Expr {
    let [least, greatest, known_count, count] = [0, 1, 2, 3].map(|at| summary[at].clone());
    let compare = |extreme: Expr| binary_expr(value.clone(), op, extreme);
    let holds = match (op, is_all) {
        (Operator::Gt | Operator::GtEq, true) | (Operator::Lt | Operator::LtEq, false) => {
            compare(greatest)
        }
        (Operator::Eq, _) => compare(least).and(compare(greatest)),
        (Operator::NotEq, _) => compare(least).or(compare(greatest)),
        _ => compare(least),
    };
    // One counterexample decides ALL, and one example decides ANY.
    let is_decided = if is_all { not(holds) } else { holds };
    let are_known = value.is_not_null().and(known_count.eq(count.clone()));
    let is_empty = count.eq(lit(0_i64));
    searched_case([(is_decided, lit(!is_all)), (is_empty.or(are_known), lit(is_all))], None)
}
