//! Total orders: sort keys under which only equal rows tie.

use datafusion::logical_expr::{Expr, LogicalPlan, Sort};

/// Whether a plan returns its rows in a total order.
pub fn has_total_order(plan: &LogicalPlan) -> bool {
    match last_sort(plan) {
        Some(sort) => identifies_rows(sort.expr.iter().map(|key| &key.expr), &sort.input),
        None => identifies_rows([], plan),
    }
}

/// Whether rows of a plan that agree in some expressions agree in all columns.
pub(crate) fn identifies_rows<'a>(
    keys: impl IntoIterator<Item = &'a Expr>,
    rows: &LogicalPlan,
) -> bool {
    let keys: Vec<usize> = keys.into_iter().filter_map(|key| position(key, rows)).collect();
    let mut fields = rows.schema().fields().iter().enumerate();
    fields.all(|(idx, field)| keys.contains(&idx) || field.data_type().is_null())
        || group_keys(rows)
            .is_some_and(|all| all.iter().all(|key| key.is_some_and(|idx| keys.contains(&idx))))
}

/// The sort that determines the output order of a plan.
pub fn last_sort(plan: &LogicalPlan) -> Option<&Sort> {
    match plan {
        LogicalPlan::Sort(sort) => Some(sort),
        LogicalPlan::Projection(projection) => last_sort(&projection.input),
        LogicalPlan::Limit(limit) => last_sort(&limit.input),
        LogicalPlan::SubqueryAlias(alias) => last_sort(&alias.input),
        _ => None,
    }
}

/// If the rows of a plan are groups, the output position of each group key, or `None` for one that
/// is projected away.
pub fn group_keys(plan: &LogicalPlan) -> Option<Vec<Option<usize>>> {
    match plan {
        // Groups without aggregate functions are emitted before all rows are read; a sort would
        // wait.
        LogicalPlan::Aggregate(groups) if !groups.aggr_expr.is_empty() => {
            Some((0..groups.group_expr_len().ok()?).map(Some).collect())
        }
        LogicalPlan::Filter(filter) => group_keys(&filter.input),
        LogicalPlan::SubqueryAlias(alias) => group_keys(&alias.input),
        LogicalPlan::Projection(projection) => {
            let (input, exprs) = (&projection.input, &projection.expr);
            let projected =
                |key: usize| exprs.iter().position(|expr| position(expr, input) == Some(key));
            Some(group_keys(input)?.into_iter().map(|key| projected(key?)).collect())
        }
        _ => None,
    }
}

/// The index of the column of a plan that an expression refers to, if it is a column.
pub fn position(expr: &Expr, plan: &LogicalPlan) -> Option<usize> {
    match expr {
        Expr::Alias(alias) => position(&alias.expr, plan),
        _ => plan.schema().maybe_index_of_column(expr.try_as_col()?),
    }
}
