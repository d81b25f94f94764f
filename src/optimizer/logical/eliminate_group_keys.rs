//! Elimination of functionally dependent group keys: in `GROUP BY day, year(day)`, the second key
//! is computed once per group instead of once per row.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, ExprSchema, Result};
use datafusion::logical_expr::{Aggregate, Expr, LogicalPlan, Projection};
use swath_common::traverse::contains_subquery;

use crate::rule::AggregateRule;

/// The rule.
pub(crate) const RULE: AggregateRule =
    AggregateRule { name: "eliminate_group_keys", replacement: remove_dependent_keys };

fn remove_dependent_keys(aggregate: &Aggregate) -> Result<Option<LogicalPlan>> {
    let input = aggregate.input.schema();
    let is_exact = |column: &Column| input.data_type(column).is_ok_and(has_one_form);
    let columns: HashSet<&Column> = aggregate
        .group_expr
        .iter()
        .filter_map(|key| match key {
            Expr::Column(column) if is_exact(column) => Some(column),
            _ => None,
        })
        .collect();
    let depends = |key: &Expr| {
        let named = key.column_refs();
        !matches!(key, Expr::Column(_))
            && !named.is_empty()
            && named.is_subset(&columns)
            && !key.is_volatile()
            && !matches!(key, Expr::GroupingSet(_))
            && !contains_subquery(key)
    };
    if columns.is_empty() || !aggregate.group_expr.iter().any(depends) {
        return Ok(None);
    }
    let kept = aggregate.group_expr.iter().filter(|key| !depends(key)).cloned().collect();
    let input = Arc::clone(&aggregate.input);
    let groups = Aggregate::try_new(input, kept, aggregate.aggr_expr.clone())?;
    let outputs =
        aggregate.schema.iter().enumerate().map(|(idx, (relation, field))| {
            match aggregate.group_expr.get(idx).filter(|key| depends(key)) {
                Some(key) => {
                    key.clone().unalias().alias_qualified(relation.cloned(), field.name().as_str())
                }
                None => Expr::from((relation, field)),
            }
        });
    let groups = Arc::new(LogicalPlan::Aggregate(groups));
    Ok(Some(LogicalPlan::Projection(Projection::try_new(outputs.collect(), groups)?)))
}

/// Whether equal values of a type are indistinguishable. 0.0 and -0.0 are one group key, but differ
/// in `1 / x`.
fn has_one_form(data_type: &DataType) -> bool {
    !data_type.is_floating()
        && !data_type.is_nested()
        && !matches!(data_type, DataType::Interval(_))
}
