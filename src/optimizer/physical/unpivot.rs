//! Unpivot: replaces the unnest that a wide UNPIVOT is bound as by [`swath_exec::unpivot`].

use std::sync::Arc;

use datafusion::common::config::ConfigOptions;
use datafusion::common::{Result, ScalarValue};
use datafusion::physical_expr::ScalarFunctionExpr;
use datafusion::physical_expr::expressions::{Column, IsNotNullExpr, Literal};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::{ProjectionExec, ProjectionExpr};
use datafusion::physical_plan::unnest::UnnestExec;
use swath_common::units::HIDDEN;
use swath_exec::unpivot::UnpivotExec;
use swath_plan::UNPIVOT_LIST;

use crate::rule::OperatorRule;
use crate::tree::Plan;

/// The rule. It runs before projections move into scans, and before any rule relies on an order.
pub(crate) const RULE: OperatorRule = OperatorRule { name: "unpivot", replacement };

fn replacement(plan: &Plan, _: &ConfigOptions) -> Result<Option<Plan>> {
    let unpivot = match plan.downcast_ref::<UnnestExec>() {
        Some(unnest) => from_unnest(unnest)?,
        None => plan.downcast_ref::<FilterExec>().and_then(from_null_filter),
    };
    Ok(unpivot.map(|unpivot| Arc::new(unpivot) as Plan))
}

fn from_unnest(unnest: &UnnestExec) -> Result<Option<UnpivotExec>> {
    let Some(lists) = unnest.input().downcast_ref::<ProjectionExec>() else { return Ok(None) };
    let [others @ .., labels, values] = lists.expr() else { return Ok(None) };
    let unnested = unnest.list_column_indices().iter().map(|list| list.index_in_input_schema);
    if !unnested.eq([others.len(), others.len() + 1])
        || !values.alias.strip_prefix(HIDDEN).is_some_and(|name| name.starts_with(UNPIVOT_LIST))
    {
        return Ok(None);
    }
    let labels = labels.expr.downcast_ref::<Literal>().map(Literal::value);
    let call =
        values.expr.downcast_ref::<ScalarFunctionExpr>().filter(|call| call.name() == "make_array");
    let (Some(ScalarValue::List(labels)), Some(call)) = (labels, call) else { return Ok(None) };

    let (schema, input_schema) = (unnest.schema(), lists.input().schema());
    let mut exprs = others.to_vec();
    for (at, value) in call.args().iter().enumerate() {
        if value.data_type(&input_schema)? != *schema.field(others.len() + 1).data_type() {
            return Ok(None);
        }
        let name = match value.downcast_ref::<Column>().map(Column::name) {
            Some(name) if exprs.iter().all(|known| known.alias != name) => name.to_string(),
            _ => format!("{}_{at}", values.alias),
        };
        exprs.push(ProjectionExpr::new(Arc::clone(value), name));
    }
    let input = ProjectionExec::try_new(exprs, Arc::clone(lists.input()))?;
    Ok(Some(UnpivotExec::new(Arc::new(input), schema, labels.value(0), true)))
}

fn from_null_filter(filter: &FilterExec) -> Option<UnpivotExec> {
    let unpivot = filter.input().downcast_ref::<UnpivotExec>()?;
    let tested = filter.predicate().downcast_ref::<IsNotNullExpr>()?.arg();
    let is_value = tested.downcast_ref::<Column>()?.index() + 1 == unpivot.schema().fields().len();
    (is_value && filter.projection().is_none() && filter.fetch().is_none())
        .then(|| unpivot.without_nulls())
}
