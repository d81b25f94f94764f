//! The function registry that the client, the scheduler and the executors have in common.

use std::sync::{Arc, LazyLock};

use ballista_core::registry::BallistaFunctionRegistry;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Result, not_impl_datafusion_err};
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::{AggregateUDF, WindowUDF};
use datafusion::physical_expr::window::{
    PlainAggregateWindowExpr, SlidingAggregateWindowExpr, StandardWindowExpr, WindowExpr,
};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::windows::WindowUDFExpr;
use datafusion::prelude::{SessionConfig, SessionContext};
use serde::{Deserialize, Serialize};
use swath_common::arrow_serde;
use swath_exec::resources::hide_local_filesystem;
use swath_exec::window::calls::window_calls;
use swath_functions::aggregate::partial_state::Decomposed;
use swath_functions::registry::written_name;
use swath_functions::window::filtered;
use swath_functions::window::general::spec::Spec;
use swath_functions::window::general::{self, GeneralWindow};
use swath_functions::window::navigation::{Navigation, Options};

use super::packing;

/// The built-in functions: those of a session without UDFs.
static BUILTINS: LazyLock<Arc<BallistaFunctionRegistry>> = LazyLock::new(|| {
    let state = SessionStateBuilder::new().with_default_features().build();
    let mut context = SessionContext::new_with_state(state);
    swath_functions::register(&mut context);
    Arc::new(BallistaFunctionRegistry::from(&context.state()))
});

pub(crate) fn registry() -> Arc<BallistaFunctionRegistry> {
    Arc::clone(&BUILTINS)
}

/// The options that a window function holds. DataFusion serializes only its name.
#[derive(Serialize, Deserialize)]
pub(crate) enum WindowOptions {
    General(Spec),
    Navigation(Options),
}

pub(crate) fn window_options(function: &WindowUDF) -> Option<WindowOptions> {
    match GeneralWindow::downcast(function) {
        Some(general) => Some(WindowOptions::General(general.spec.clone())),
        None => Some(Navigation::downcast(function)?.options)
            .filter(|options| *options != Options::default())
            .map(WindowOptions::Navigation),
    }
}

pub(crate) fn window_function(name: &str, options: WindowOptions) -> Option<Arc<WindowUDF>> {
    let name = written_name(name);
    Some(match options {
        WindowOptions::General(spec) => {
            Arc::new(GeneralWindow::new(name, BUILTINS.aggregate_functions.get(name), spec)?.into())
        }
        WindowOptions::Navigation(options) => {
            Navigation::downcast(BUILTINS.window_functions.get(name)?)?.with_options(options)
        }
    })
}

/// The aggregate that a `_state`, `_merge` or `_final` function was made from.
#[derive(Serialize, Deserialize)]
struct Origin {
    name: String,
    #[serde(with = "arrow_serde")]
    argument_types: Vec<DataType>,
}

/// Empty for any other function.
pub(crate) fn encode_origin(base: Option<&Decomposed>) -> Result<Vec<u8>> {
    let Some((name, types)) = base.map(Decomposed::signature) else { return Ok(Vec::new()) };
    packing::to_bytes(&Origin { name: name.to_string(), argument_types: types.to_vec() })
}

pub(crate) fn decode_origin(bytes: &[u8]) -> Result<Decomposed> {
    let Origin { name, argument_types } = packing::from_bytes(bytes)?;
    let base = BUILTINS.aggregate_functions.get(&name);
    let base = base.map(|it| Decomposed::bind(it, argument_types)).transpose()?.flatten();
    base.ok_or_else(|| not_impl_datafusion_err!("function `{name}` does not exist on the cluster"))
}

pub(crate) fn filtered_aggregate(name: &str) -> Option<Arc<AggregateUDF>> {
    let inner = BUILTINS.aggregate_functions.get(name.strip_prefix(filtered::PREFIX)?)?;
    Some(filtered::function(Arc::clone(inner)))
}

/// The name of an aggregate or window function in an operator that is not built in.
pub(crate) fn unknown_aggregate_or_window(node: &dyn ExecutionPlan) -> Option<&str> {
    let mut names: Vec<&str> = Vec::new();
    if let Some(aggregate) = node.downcast_ref::<AggregateExec>() {
        names.extend(aggregate.aggr_expr().iter().map(|call| {
            Decomposed::of_combinator(call.fun()).map_or(call.fun().name(), |it| it.signature().0)
        }));
    }
    names.extend(window_calls(node).iter().filter_map(window_function_name).map(written_name));
    names.into_iter().find(|name| {
        !BUILTINS.aggregate_functions.contains_key(*name)
            && !BUILTINS.window_functions.contains_key(*name)
            && *name != general::FILL
    })
}

fn window_function_name(call: &Arc<dyn WindowExpr>) -> Option<&str> {
    let call = call.as_any();
    if let Some(plain) = call.downcast_ref::<PlainAggregateWindowExpr>() {
        return Some(plain.get_aggregate_expr().fun().name());
    }
    if let Some(sliding) = call.downcast_ref::<SlidingAggregateWindowExpr>() {
        return Some(sliding.get_aggregate_expr().fun().name());
    }
    let function = call.downcast_ref::<StandardWindowExpr>()?.get_standard_func_expr();
    Some(function.as_any().downcast_ref::<WindowUDFExpr>()?.fun().name())
}

/// The state of a scheduler's session.
pub(crate) fn session_state(config: SessionConfig) -> SessionState {
    let state = SessionStateBuilder::new()
        .with_default_features()
        .with_config(config)
        .with_scalar_functions(BUILTINS.scalar_functions.values().cloned().collect())
        .with_aggregate_functions(BUILTINS.aggregate_functions.values().cloned().collect())
        .with_window_functions(BUILTINS.window_functions.values().cloned().collect())
        .build();
    hide_local_filesystem(state.runtime_env());
    state
}
