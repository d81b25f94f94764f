//! What each output column of an operator is called in a printed plan.
//!
//! A column keeps a name that a file or the user gave it. Any other is shown as the expression that
//! computes it, so no generated name such as `__common_expr_1` reaches the user.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::common::JoinSide;
use datafusion::datasource::physical_plan::FileScanConfig;
use datafusion::datasource::source::DataSourceExec;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::projection::ProjectionExpr;
use datafusion::physical_expr::window::WindowExpr;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::{
    AggregateExec, AggregateInputMode, AggregateOutputMode,
};
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::joins::NestedLoopJoinExec;
use datafusion::physical_plan::joins::utils::{ColumnIndex, build_join_schema};
use datafusion::physical_plan::projection::ProjectionExec;

use super::expr::{Sql, print};
use super::{call, names};
use crate::aggregate_cache::AggregateCacheExec;
use crate::hash_aggregate::{AggregatePhaseExec, HashAggregateExec, PartialHashAggregateExec};
use crate::hash_join::SharedHashJoinExec;
use crate::loop_join::LoopJoinExec;
use crate::range_join::RangeJoinExec;
use crate::shared_subplan::SharedSubplanExec;
use crate::window::{HashWindowExec, calls};

type Plan = Arc<dyn ExecutionPlan>;

/// The output columns of an operator.
pub type Columns = Arc<[Sql]>;

/// Finds the columns of the operators of a plan, each once.
#[derive(Default)]
pub(super) struct ColumnNames {
    /// By the address of an operator, which is held so that no other one can get that address.
    known: RefCell<HashMap<usize, (Plan, Columns)>>,
}

impl ColumnNames {
    pub(super) fn of(&self, plan: &Plan) -> Columns {
        if let Some((_, columns)) = self.known.borrow().get(&address(plan)) {
            return Arc::clone(columns);
        }
        let columns = self.derive(plan);
        self.set(plan, Arc::clone(&columns));
        columns
    }

    /// The columns of the first input of an operator.
    pub(super) fn of_input(&self, plan: &Plan) -> Columns {
        plan.children().first().map(|input| self.of(input)).unwrap_or_default()
    }

    /// Names the columns of an operator that reads the output of another plan.
    pub(super) fn set(&self, plan: &Plan, columns: Columns) {
        self.known.borrow_mut().insert(address(plan), (Arc::clone(plan), columns));
    }

    fn derive(&self, plan: &Plan) -> Columns {
        let windows = window_calls(plan);
        if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            let input = self.of_input(plan);
            projection.expr().iter().map(|item| name_item(item, &input)).collect()
        } else if let Some(aggregate) = as_aggregate(plan) {
            self.of_aggregate(aggregate)
        } else if !windows.is_empty() {
            let input = self.of_input(plan);
            let results = windows.iter().map(|window| call::window(window.as_ref(), &input));
            input.iter().cloned().chain(results).collect()
        } else if let Some(outputs) = join_outputs(plan) {
            self.of_join(plan, &outputs)
        } else if let Some(kept) =
            plan.downcast_ref::<FilterExec>().and_then(|it| it.projection().as_ref())
        {
            let input = self.of_input(plan);
            kept.iter().map(|idx| input[*idx].clone()).collect()
        } else if let Some(shared) = plan.downcast_ref::<SharedSubplanExec>() {
            self.of(shared.inner())
        } else if let Some(cache) = plan.downcast_ref::<AggregateCacheExec>() {
            self.of(&cache.template())
        } else if let Some(items) = as_file_scan(plan).and_then(|it| it.file_source().projection())
        {
            items.iter().map(|item| name_item(item, &[])).collect()
        } else {
            self.pass_through(plan)
        }
    }

    /// The columns of a join, or of the rows that its filter sees.
    pub(super) fn of_join(&self, join: &Plan, indices: &[ColumnIndex]) -> Columns {
        let inputs = Vec::from_iter(join.children().into_iter().map(|input| self.of(input)));
        let name = |column: &ColumnIndex| match column.side {
            JoinSide::Left => inputs[0][column.index].clone(),
            JoinSide::Right => inputs[1][column.index].clone(),
            JoinSide::None => Sql::atom("has_match"),
        };
        indices.iter().map(name).collect()
    }

    /// The group keys and the calls of an aggregate.
    pub(super) fn keys_and_calls(&self, aggregate: &AggregateExec) -> (Vec<Sql>, Vec<Sql>) {
        let input = self.of(aggregate.input());
        let keys = aggregate.group_expr().expr().iter().map(|(key, _)| print(key, &input));
        let keys = Vec::from_iter(keys);
        let mut state_position = keys.len();
        let mut calls = Vec::new();
        for (function, filter) in aggregate.aggr_expr().iter().zip(aggregate.filter_expr()) {
            // The states of a partial aggregate have the name of their call.
            let state = input.get(state_position);
            calls.push(match (aggregate.mode().input_mode(), state) {
                (AggregateInputMode::Partial, Some(state)) => state.clone(),
                _ => call::aggregate(function, filter.as_ref(), &input),
            });
            state_position += function.state_fields().map_or(1, |fields| fields.len());
        }
        (keys, calls)
    }

    fn of_aggregate(&self, aggregate: &AggregateExec) -> Columns {
        let (mut columns, calls) = self.keys_and_calls(aggregate);
        if aggregate.group_expr().has_grouping_set() {
            columns.push(Sql::call("grouping", &columns));
        }
        for (function, call) in aggregate.aggr_expr().iter().zip(calls) {
            let count = match aggregate.mode().output_mode() {
                AggregateOutputMode::Partial => function.state_fields().map_or(1, |it| it.len()),
                AggregateOutputMode::Final => 1,
            };
            columns.extend(std::iter::repeat_n(call, count));
        }
        columns.into()
    }

    /// The columns of an operator that computes none, other than by unnesting.
    fn pass_through(&self, plan: &Plan) -> Columns {
        let schema = plan.schema();
        let names = || schema.fields().iter().map(|field| field.name());
        let mut inputs: Vec<(String, Sql)> = Vec::new();
        for input in plan.children() {
            let input_schema = input.schema();
            let input_names = input_schema.fields().iter().map(|field| field.name());
            if input_names.clone().eq(names()) {
                return self.of(input);
            }
            inputs.extend(input_names.cloned().zip(self.of(input).iter().cloned()));
        }
        let name_column = |(idx, name): (usize, &String)| {
            let same_position = inputs.get(idx).filter(|(input, _)| input == name);
            let found = same_position.or_else(|| inputs.iter().find(|(input, _)| input == name));
            let unnested = || {
                let mut consumed =
                    inputs.iter().filter(|(input, _)| !names().any(|it| it == input));
                let same_position = consumed.clone().find(|it| Some(*it) == inputs.get(idx));
                let (_, value) = same_position.or_else(|| consumed.next())?;
                Some(Sql::call("unnest", std::slice::from_ref(value)))
            };
            match found {
                Some((_, column)) => column.clone(),
                None if is_unnest(plan) => unnested().unwrap_or_else(|| names::stored(name)),
                None => names::stored(name),
            }
        };
        names().enumerate().map(name_column).collect()
    }
}

fn address(plan: &Plan) -> usize {
    Arc::as_ptr(plan).addr()
}

/// The alias of an item of a projection, if that is a name that the user gave it.
pub(super) fn written_alias(item: &ProjectionExpr) -> Option<Sql> {
    let is_renamed = item.expr.downcast_ref::<Column>().is_none_or(|it| it.name() != item.alias);
    (is_renamed && names::is_written(&item.alias)).then(|| names::identifier(&item.alias))
}

fn name_item(item: &ProjectionExpr, input: &[Sql]) -> Sql {
    written_alias(item).unwrap_or_else(|| print(&item.expr, input))
}

pub(super) fn is_unnest(plan: &Plan) -> bool {
    matches!(plan.name(), "UnnestExec" | "ListUnnestExec")
}

pub(super) fn as_file_scan(plan: &Plan) -> Option<&FileScanConfig> {
    plan.downcast_ref::<DataSourceExec>()?.data_source().downcast_ref()
}

/// The aggregate that an operator is, or that it replaces.
pub(super) fn as_aggregate(plan: &Plan) -> Option<&AggregateExec> {
    (plan.downcast_ref::<AggregateExec>())
        .or_else(|| plan.downcast_ref().map(HashAggregateExec::aggregate))
        .or_else(|| plan.downcast_ref().map(PartialHashAggregateExec::aggregate))
        .or_else(|| plan.downcast_ref().map(AggregatePhaseExec::aggregate))
}

pub(super) fn window_calls(plan: &Plan) -> &[Arc<dyn WindowExpr>] {
    match plan.downcast_ref::<HashWindowExec>() {
        Some(window) => window.window_expr(),
        None => calls::window_calls(plan.as_ref()),
    }
}

/// Where the output columns of a join come from.
fn join_outputs(plan: &Plan) -> Option<Vec<ColumnIndex>> {
    if let Some(join) = plan.downcast_ref::<RangeJoinExec>() {
        return Some(join.spec().columns.clone());
    }
    let plan = plan.downcast_ref().map_or(plan, LoopJoinExec::original);
    let (join_type, projection) = match SharedHashJoinExec::original(plan) {
        Some(join) => (join.join_type(), &join.projection),
        None => {
            let join = plan.downcast_ref::<NestedLoopJoinExec>()?;
            (join.join_type(), join.projection())
        }
    };
    let inputs = plan.children();
    let (_, all) = build_join_schema(&inputs[0].schema(), &inputs[1].schema(), join_type);
    Some(match projection {
        Some(kept) => kept.iter().map(|idx| all[*idx].clone()).collect(),
        None => all,
    })
}
