//! The disjunctive normal form of a join filter, as far as hash indexes can use it.
//!
//! Every pair that passes the filter meets one of the alternatives. The reverse need not hold, so
//! the filter is still applied to the pairs that they find.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{JoinSide, NullEquality};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, IsNullExpr};
use datafusion::physical_expr::{HigherOrderFunctionExpr, split_conjunction};
use datafusion::physical_expr_common::physical_expr::is_volatile;
use datafusion::physical_plan::joins::utils::JoinFilter;
use swath_common::traverse::Traverse;

use crate::Expr;
use crate::range_join::over_input;

/// Each alternative takes an index. This many cover the NULLs of a row with three fields.
const COUNT_MAX: usize = 27;

/// A conjunction of conditions. The default has none, so all pairs meet it.
#[derive(Debug, Clone, Default)]
pub struct Alternative {
    pub(super) build: Conditions,
    pub(super) probe: Conditions,
}

/// What an alternative requires of one input.
#[derive(Debug, Clone, Default)]
pub(super) struct Conditions {
    /// Values that equal those of the other input.
    pub(super) keys: Vec<Expr>,
    pub(super) predicates: Vec<Expr>,
}

impl Alternative {
    pub fn has_keys(&self) -> bool {
        !self.build.keys.is_empty()
    }

    fn is_restrictive(&self) -> bool {
        self.has_keys() || !self.build.predicates.is_empty() || !self.probe.predicates.is_empty()
    }

    fn from_predicate(side: JoinSide, predicate: Expr) -> Self {
        let mut new = Alternative::default();
        let conditions = if side == JoinSide::Left { &mut new.build } else { &mut new.probe };
        conditions.predicates.push(predicate);
        new
    }

    fn from_keys((build, probe): (Expr, Expr)) -> Self {
        let conditions = |key| Conditions { keys: vec![key], predicates: Vec::new() };
        Alternative { build: conditions(build), probe: conditions(probe) }
    }

    fn and(&self, other: &Self) -> Self {
        let both = |left: &Conditions, right: &Conditions| Conditions {
            keys: [&left.keys[..], &right.keys[..]].concat(),
            predicates: [&left.predicates[..], &right.predicates[..]].concat(),
        };
        Alternative {
            build: both(&self.build, &other.build),
            probe: both(&self.probe, &other.probe),
        }
    }
}

/// The alternatives of a filter, if it has several and an equality is among them.
pub fn find_alternatives(filter: &JoinFilter) -> Option<Vec<Alternative>> {
    let expr = filter.expression();
    // The parameters of a lambda are numbered after the columns of the filter.
    if is_volatile(expr) || expr.exists(|part| Ok(part.is::<HigherOrderFunctionExpr>())).ok()? {
        return None;
    }
    when_true(expr, filter).filter(|all| all.len() > 1 && all.iter().any(Alternative::has_keys))
}

/// `None` if nothing is known about the pairs for which the expression is true.
fn when_true(expr: &Expr, filter: &JoinFilter) -> Option<Vec<Alternative>> {
    if let Some((side, predicate)) = over_input(expr, filter) {
        return Some(vec![Alternative::from_predicate(side, predicate)]);
    }
    let all = if let Some(test) = expr.downcast_ref::<IsNullExpr>() {
        when_null(test.arg(), filter)
    } else {
        let binary = expr.downcast_ref::<BinaryExpr>()?;
        match binary.op() {
            Operator::Or => {
                [when_true(binary.left(), filter)?, when_true(binary.right(), filter)?].concat()
            }
            Operator::And => {
                product(split_conjunction(expr).into_iter().filter_map(|it| when_true(it, filter)))
            }
            _ => vec![Alternative::from_keys(parse_equality(expr, filter)?)],
        }
    };
    (all.len() <= COUNT_MAX && all.iter().all(Alternative::is_restrictive)).then_some(all)
}

/// `(a = b AND c = d) IS NULL`, by which NOT IN compares rows: no equality is false, and not all
/// are true.
fn when_null(expr: &Expr, filter: &JoinFilter) -> Vec<Alternative> {
    let conjuncts = split_conjunction(expr);
    let is_null = |side, key: &Expr| {
        Alternative::from_predicate(side, Arc::new(IsNullExpr::new(Arc::clone(key))))
    };
    let equalities = conjuncts.iter().filter_map(|conjunct| parse_equality(conjunct, filter));
    let mut all = product(equalities.map(|keys| {
        vec![
            is_null(JoinSide::Left, &keys.0),
            is_null(JoinSide::Right, &keys.1),
            Alternative::from_keys(keys),
        ]
    }));
    all.retain(|alternative| alternative.build.keys.len() < conjuncts.len());
    all
}

/// The alternatives of a conjunction. Conjuncts that would make too many are ignored.
fn product(conjuncts: impl Iterator<Item = Vec<Alternative>>) -> Vec<Alternative> {
    let mut all = vec![Alternative::default()];
    for next in conjuncts {
        if all.len() * next.len() <= COUNT_MAX {
            all =
                all.iter().flat_map(|left| next.iter().map(move |right| left.and(right))).collect();
        }
    }
    all
}

/// The equalities that every pair must meet, each with its build key, its probe key and its rule for
/// NULL. A join of DataFusion has one rule, and leaves the equalities with the other in its filter.
pub(super) fn find_further_keys(filter: &JoinFilter) -> Vec<(Expr, Expr, NullEquality)> {
    let rules = [
        (Operator::Eq, NullEquality::NullEqualsNothing),
        (Operator::IsNotDistinctFrom, NullEquality::NullEqualsNull),
    ];
    let parse = |conjunct: &Expr| {
        let ((build, probe), nulls) = rules.into_iter().find_map(|(operator, nulls)| {
            Some((parse_comparison(conjunct, operator, filter)?, nulls))
        })?;
        // A key is computed for all rows, and the filter only for the pairs that reach it.
        let is_safe = conjunct.children().into_iter().all(|key| cannot_fail(key, filter));
        is_safe.then_some((build, probe, nulls))
    };
    split_conjunction(filter.expression()).into_iter().filter_map(parse).collect()
}

/// Whether a key is a column, perhaps with a cast to a wider type.
fn cannot_fail(key: &Expr, filter: &JoinFilter) -> bool {
    let Some(cast) = key.downcast_ref::<CastExpr>() else { return key.is::<Column>() };
    let source = cast.expr().data_type(filter.schema());
    let is_wider = |source: DataType| match (&source, cast.cast_type()) {
        (from, to) if from.is_signed_integer() && to.is_signed_integer() => {
            from.primitive_width() <= to.primitive_width()
        }
        (from, to) => from.is_string() && *to == DataType::Utf8View,
    };
    cast.expr().is::<Column>() && source.is_ok_and(is_wider)
}

/// The build key and the probe key of an equality whose equal values have equal hashes.
fn parse_equality(expr: &Expr, filter: &JoinFilter) -> Option<(Expr, Expr)> {
    parse_comparison(expr, Operator::Eq, filter)
}

fn parse_comparison(expr: &Expr, operator: Operator, filter: &JoinFilter) -> Option<(Expr, Expr)> {
    let binary = expr.downcast_ref::<BinaryExpr>().filter(|it| *it.op() == operator)?;
    let data_type = binary.left().data_type(filter.schema()).ok()?;
    let is_flat = !data_type.is_nested()
        && !matches!(
            data_type,
            DataType::Null | DataType::Dictionary(..) | DataType::RunEndEncoded(..)
        );
    if !is_flat || data_type != binary.right().data_type(filter.schema()).ok()? {
        return None;
    }
    match (over_input(binary.left(), filter)?, over_input(binary.right(), filter)?) {
        ((JoinSide::Left, build), (JoinSide::Right, probe))
        | ((JoinSide::Right, probe), (JoinSide::Left, build)) => Some((build, probe)),
        _ => None,
    }
}
