//! Digests of what cached results depend on: values, settings and physical expressions.
//!
//! They are made with `Hash`, which DataFusion requires to cover the whole state of expressions and
//! functions. Debug output is no substitute: it omits functions, and does not escape strings.
//!
//! Invariant: an expression has a digest only if every node in it is of a known kind.

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::DATAFUSION_VERSION;
use datafusion::common::config::ConfigOptions;
use datafusion::logical_expr::Volatility;
use datafusion::physical_expr::expressions::{
    BinaryExpr, CaseExpr, CastExpr, Column, InListExpr, IsNotNullExpr, IsNullExpr, LambdaExpr,
    LambdaVariable, LikeExpr, Literal, NegativeExpr, NotExpr, TryCastExpr,
};
use datafusion::physical_expr::{HigherOrderFunctionExpr, PhysicalExpr, ScalarFunctionExpr};
use swath_common::traverse::Traverse;
use swath_functions::registry::is_cacheable;
use twox_hash::XxHash64;

use crate::expr::is_wrapper;

/// Increment this when the same plan over the same files may give other rows, or when the
/// serialized form of our aggregate states changes.
const RESULTS_VERSION: u32 = 15;

/// The settings that change only how fast a statement runs, or whether it may run. The defaults of
/// some follow from the number of threads and the memory limit.
const SETTINGS_IGNORED: [&str; 16] = [
    "datafusion.execution.batch_size",
    "datafusion.execution.planning_concurrency",
    "datafusion.execution.sort_spill_reservation_bytes",
    "datafusion.execution.target_partitions",
    "datafusion.optimizer.hash_join_single_partition_threshold",
    "datafusion.optimizer.hash_join_single_partition_threshold_rows",
    "swath.column_cache",
    "swath.frugal",
    "swath.max_scan_bytes",
    "swath.plan_cache",
    "swath.planning_limit",
    "swath.reuse",
    "swath.single_task_bytes",
    "swath.small_plan_bytes",
    "swath.threshold_divisor",
    "swath.trace",
];

/// A hasher of 128 bits that gives the same result in every process.
pub struct Digest([XxHash64; 2]);

impl Default for Digest {
    fn default() -> Self {
        Digest([XxHash64::with_seed(0), XxHash64::with_seed(1)])
    }
}

impl Digest {
    pub fn to_hex(&self) -> String {
        format!("{:016x}{:016x}", self.0[0].finish(), self.0[1].finish())
    }
}

impl Hasher for Digest {
    fn write(&mut self, bytes: &[u8]) {
        self.0.iter_mut().for_each(|half| half.write(bytes));
    }

    fn finish(&self) -> u64 {
        self.0[0].finish()
    }
}

pub fn digest(value: &impl Hash) -> String {
    let mut digest = Digest::default();
    value.hash(&mut digest);
    digest.to_hex()
}

/// What every cached result depends on: the settings and the versions of the code. Most aggregate
/// states come from DataFusion, which may change them in any release without changing their types.
pub fn environment_key(options: &ConfigOptions) -> String {
    let entries = options.entries().into_iter();
    let settings: Vec<_> = entries
        .filter(|entry| !SETTINGS_IGNORED.contains(&entry.key.as_str()))
        .map(|entry| (entry.key, entry.value))
        .collect();
    format!("{RESULTS_VERSION} datafusion-{DATAFUSION_VERSION} {}", digest(&settings))
}

/// The digest of an expression that gives the same value for the same row in any process. For any
/// other expression, the reason why it cannot be cached.
pub(super) fn digest_expr(expr: &Arc<dyn PhysicalExpr>) -> Result<String, String> {
    let mut digest = Digest::default();
    let has_unknown_node = expr.exists(|node| {
        // The hash of a constant covers its value, but not its type.
        if let Some(literal) = node.downcast_ref::<Literal>() {
            literal.value().data_type().hash(&mut digest);
        }
        Ok(!is_known(node))
    });
    if has_unknown_node.unwrap_or(true) {
        return Err(
            "an expression has a subquery, a list or struct constant, or a volatile function"
                .into(),
        );
    }
    expr.hash(&mut digest);
    Ok(digest.to_hex())
}

pub(super) fn digest_exprs<'a>(
    exprs: impl IntoIterator<Item = &'a Arc<dyn PhysicalExpr>>,
) -> Result<Vec<String>, String> {
    exprs.into_iter().map(digest_expr).collect()
}

/// Whether the value of a node follows from its children and from what its hash covers.
fn is_known(node: &Arc<dyn PhysicalExpr>) -> bool {
    if let Some(literal) = node.downcast_ref::<Literal>() {
        // The hash of a nested value does not distinguish all values.
        return !literal.value().data_type().is_nested();
    }
    if let Some(call) = node.downcast_ref::<ScalarFunctionExpr>() {
        return call.fun().signature().volatility == Volatility::Immutable
            && is_cacheable(call.fun().name());
    }
    node.is::<Column>()
        || node.is::<BinaryExpr>()
        || node.is::<CaseExpr>()
        || node.is::<CastExpr>()
        || node.is::<TryCastExpr>()
        || node.is::<InListExpr>()
        || node.is::<IsNullExpr>()
        || node.is::<IsNotNullExpr>()
        || node.is::<LikeExpr>()
        || node.is::<NegativeExpr>()
        || node.is::<NotExpr>()
        || node.is::<LambdaExpr>()
        || node.is::<LambdaVariable>()
        || node.is::<HigherOrderFunctionExpr>() && !node.is_volatile_node()
        || is_wrapper(node)
}

#[cfg(test)]
mod tests {
    use datafusion::physical_expr::expressions::NoOp;
    use datafusion::scalar::ScalarValue;

    use super::*;

    #[test]
    fn the_environment_has_the_datafusion_version_and_the_settings_that_matter() {
        let with = |name: &str, value: &str| {
            let mut options = ConfigOptions::default();
            options.set(name, value).expect("a setting");
            environment_key(&options)
        };
        let default = environment_key(&ConfigOptions::default());
        assert!(default.contains(&format!(" datafusion-{DATAFUSION_VERSION} ")), "{default}");
        assert_eq!(with("datafusion.execution.target_partitions", "77"), default);
        assert_ne!(with("datafusion.execution.time_zone", "Asia/Tokyo"), default);
        assert_ne!(with("datafusion.execution.enable_ansi_mode", "true"), default);
    }

    #[test]
    fn constants_differ_by_type_and_unknown_nodes_have_no_digest() {
        let constant = |value: ScalarValue| {
            let literal: Arc<dyn PhysicalExpr> = Arc::new(Literal::new(value));
            digest_expr(&literal).expect("known")
        };
        assert_ne!(constant(ScalarValue::Int32(Some(1))), constant(ScalarValue::Date32(Some(1))));
        let unknown: Arc<dyn PhysicalExpr> = Arc::new(NotExpr::new(Arc::new(NoOp::new())));
        assert!(digest_expr(&unknown).is_err());
    }
}
