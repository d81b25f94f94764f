//! How an executor rebuilds a scalar function. Its name does not identify it: one of ours may be
//! rewritten to DataFusion's of the same name, be configured for a time zone, or have bounds.

use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::config::ConfigOptions;
use datafusion::execution::{SessionStateDefaults, TaskContext};
use datafusion::logical_expr::ScalarUDF;
use datafusion::physical_expr::{Partitioning, ScalarFunctionExpr};
use serde::{Deserialize, Serialize};
use swath_functions::aggregate::partial_state::Decomposed;
use swath_functions::bounds::calls::{has_bounds, with_bounds, without_bounds};

use super::functions::{decode_origin, encode_origin, registry};
use super::{packing, require_function};

static DATAFUSION: LazyLock<HashMap<String, Arc<ScalarUDF>>> = LazyLock::new(|| {
    let functions = SessionStateDefaults::default_scalar_functions().into_iter();
    functions.map(|function| (function.name().to_string(), function)).collect()
});

/// Where a function is found by its name.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum FunctionSource {
    Registry,
    DataFusion,
    Internal,
    /// The `_final` function of this encoded aggregate.
    Finalizer(Vec<u8>),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Recipe {
    source: FunctionSource,
    time_zone: Option<String>,
    has_bounds: bool,
}

impl Recipe {
    /// What DataFusion does by itself for a function that is sent without a recipe.
    const PLAIN: Recipe =
        Recipe { source: FunctionSource::Registry, time_zone: None, has_bounds: false };

    /// `None` for a function that the user has registered, even under the name of a built-in one.
    fn find(wrapped: &ScalarUDF) -> Result<Option<Recipe>> {
        let function = without_bounds(wrapped);
        let recipe =
            |source, time_zone| Recipe { source, time_zone, has_bounds: has_bounds(wrapped) };
        if swath_functions::internal_function(function.name()).is_some() {
            return Ok(Some(recipe(FunctionSource::Internal, None)));
        }
        if let Some(base) = Decomposed::of_finalizer(function) {
            return Ok(Some(recipe(FunctionSource::Finalizer(encode_origin(Some(base))?), None)));
        }
        for source in [FunctionSource::Registry, FunctionSource::DataFusion] {
            let candidate = recipe(source, configured_zone(function));
            if candidate.build(function.name())?.is_some_and(|built| *built == *wrapped) {
                return Ok(Some(candidate));
            }
        }
        Ok(None)
    }

    fn build(&self, name: &str) -> Result<Option<Arc<ScalarUDF>>> {
        let found = match &self.source {
            FunctionSource::Registry => registry().scalar_functions.get(name).cloned(),
            FunctionSource::DataFusion => DATAFUSION.get(name).cloned(),
            FunctionSource::Internal => swath_functions::internal_function(name).map(Arc::new),
            FunctionSource::Finalizer(origin) => Some(Arc::new(decode_origin(origin)?.finalizer())),
        };
        let Some(mut function) = found else { return Ok(None) };
        if self.time_zone.is_some() {
            let mut options = ConfigOptions::default();
            options.execution.time_zone.clone_from(&self.time_zone);
            function = function.inner().with_updated_config(&options).map_or(function, Arc::new);
        }
        Ok(Some(if self.has_bounds { with_bounds(&function) } else { function }))
    }
}

/// The time zone of the session in a function such as `to_timestamp`, which only its result shows.
fn configured_zone(function: &ScalarUDF) -> Option<String> {
    static DEFAULTS: LazyLock<ConfigOptions> = LazyLock::new(ConfigOptions::default);
    function.inner().with_updated_config(&DEFAULTS)?;
    match function.return_type(&[DataType::Int64]) {
        Ok(DataType::Timestamp(_, zone)) => zone.as_deref().map(str::to_string),
        _ => None,
    }
}

/// Whether executors can rebuild a function.
pub(crate) fn is_builtin(function: &ScalarUDF) -> Result<bool> {
    Ok(Recipe::find(function)?.is_some())
}

pub(super) fn encode(function: &ScalarUDF) -> Result<Vec<u8>> {
    match require_function(function.name(), Recipe::find(function)?)? {
        recipe if recipe == Recipe::PLAIN => Ok(Vec::new()),
        recipe => packing::to_bytes(&recipe),
    }
}

pub(super) fn decode(name: &str, bytes: &[u8]) -> Result<Arc<ScalarUDF>> {
    let recipe = if bytes.is_empty() { Recipe::PLAIN } else { packing::from_bytes(bytes)? };
    require_function(name, recipe.build(name)?)
}

/// The name and the encoding of a function.
pub(super) type Named = (String, Vec<u8>);

/// The functions in the keys of a partitioning that their names alone would not give back.
pub(super) fn encode_keys(partitioning: &Partitioning) -> Result<Vec<Named>> {
    let Partitioning::Hash(keys, _) = partitioning else { return Ok(Vec::new()) };
    let (mut pending, mut functions) = (Vec::from_iter(keys), Vec::new());
    while let Some(expr) = pending.pop() {
        if let Some(call) = expr.downcast_ref::<ScalarFunctionExpr>() {
            functions.push((call.name().to_string(), encode(call.fun())?));
        }
        pending.extend(expr.children());
    }
    functions.retain(|(_, bytes)| !bytes.is_empty());
    Ok(functions)
}

/// Copies a context, and gives these functions their names in its registry.
pub(super) fn with_functions(context: &TaskContext, functions: Vec<Named>) -> Result<TaskContext> {
    let mut scalars = context.scalar_functions().clone();
    for (name, bytes) in functions {
        let function = decode(&name, &bytes)?;
        scalars.insert(name, function);
    }
    Ok(TaskContext::new(
        context.task_id(),
        context.session_id(),
        context.session_config().clone(),
        scalars,
        context.higher_order_functions().clone(),
        context.aggregate_functions().clone(),
        context.window_functions().clone(),
        context.runtime_env(),
    ))
}

#[cfg(test)]
mod tests {
    use datafusion::functions::math::floor;
    use datafusion::logical_expr::{Volatility, create_udf};

    use super::*;

    #[test]
    fn a_function_is_rebuilt_as_it_was() {
        let registered = |name: &str| Arc::clone(&registry().scalar_functions[name]);
        let mut options = ConfigOptions::default();
        options.execution.time_zone = Some("Asia/Tokyo".into());
        let zoned = registered("to_timestamp").inner().with_updated_config(&options);
        let functions = [
            registered("floor"),
            floor(),
            with_bounds(&registered("repeat")),
            Arc::new(zoned.expect("it has a zone")),
        ];
        for function in functions {
            let bytes = encode(&function).expect("a recipe");
            assert_eq!(decode(function.name(), &bytes).expect("a function"), function);
        }
    }

    #[test]
    fn a_registered_function_is_not_the_built_in_one_of_its_name() {
        let (given, first) = (DataType::Float64, Arc::new(|it: &[_]| Ok(Clone::clone(&it[0]))));
        let own = create_udf("floor", vec![given.clone()], given, Volatility::Immutable, first);
        assert!(!is_builtin(&own).expect("an answer"));
    }
}
