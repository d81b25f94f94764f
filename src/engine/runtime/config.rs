//! The DataFusion configuration of a new session: swath's defaults, rules and functions.

use std::sync::Arc;

use datafusion::common::config::{ConfigNonZeroUsize, ConfigOptions};
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::prelude::{SessionConfig, SessionContext};
use swath_functions::operators;
use swath_functions::string::slice;
use swath_optimizer::PlanTarget;
use swath_sql::types::type_names;

use super::planning_timeout::TimerCheck;
use super::session_options::SessionOptions;
use super::settings::Settings;
use super::shared::Inner;

/// Up to this many rows, divided by the thread count, a hash join builds one table for all
/// partitions.
const SHARED_BUILD_ROWS_MAX: usize = 4_000_000;

/// The assumed size of such a row.
const SHARED_BUILD_ROW_BYTES: usize = 32;

/// The memory that a sort reserves for merging spill files must leave room to sort.
pub(crate) fn limit_sort_reservation(
    options: &mut ConfigOptions,
    memory_bytes: usize,
    thread_count: usize,
) {
    let reserved = &mut options.execution.sort_spill_reservation_bytes;
    *reserved = (memory_bytes / (16 * thread_count)).min(*reserved);
}

pub(crate) fn session_state(engine: &Inner, session: &SessionOptions) -> SessionState {
    let mut config = SessionConfig::new()
        .with_information_schema(true)
        .with_target_partitions(engine.options.thread_count());
    if let Some(rows) = engine.options.batch_rows {
        config = config.with_batch_size(rows);
    }
    config = config.with_option_extension(Settings::new(engine));
    let options = config.options_mut();
    // Decimal literals are exact.
    options.sql_parser.parse_float_as_decimal = true;
    // NULLs sort last in both directions, as in DuckDB.
    options.sql_parser.default_null_ordering = "nulls_last".to_string();
    options.sql_parser.collect_spans = true;
    // TIMESTAMPTZ needs a session time zone.
    options.execution.time_zone = Some(type_names::UTC.to_string());
    // Files grouped by a partition key avoid the exchange at any partition count.
    options.optimizer.subset_repartition_threshold = 1;
    limit_sort_reservation(options, session.memory_within(engine), engine.options.thread_count());
    // Building a small hash table on one thread is faster than repartitioning both sides.
    let shared_build = SHARED_BUILD_ROWS_MAX / engine.options.thread_count();
    options.optimizer.hash_join_single_partition_threshold_rows = shared_build;
    options.optimizer.hash_join_single_partition_threshold = shared_build * SHARED_BUILD_ROW_BYTES;
    // The planner marks some columns of outer joins as NOT NULL, and would reject its own plan.
    options.execution.skip_physical_aggregate_schema_check = true;
    // Perfect hash join: integer keys in a small range are looked up by position. That is faster
    // than hashing even for ranges as wide and sparse as those of the filtered keys of TPC-H.
    options.execution.perfect_hash_join_small_build_threshold = 4_000_000;
    options.execution.perfect_hash_join_min_key_density = 0.04;
    // An exchange deadlocks if two of its spill files are open (apache/datafusion#24891). With this
    // size, each file is complete after one batch.
    options.execution.max_spill_file_size_bytes =
        ConfigNonZeroUsize::try_new(1).expect("one is not zero");
    options.explain.show_statistics = false;
    let purpose = if engine.options.plain_plans { PlanTarget::Plain } else { PlanTarget::Local };
    let mut builder = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(session.environment(engine))
        .with_default_features()
        .with_type_planner(Arc::new(type_names::SqlTypePlanner))
        .with_analyzer_rules(TimerCheck::before_each(
            swath_optimizer::analyzers(),
            &(Arc::new(TimerCheck) as _),
        ))
        .with_optimizer_rules(TimerCheck::before_each(
            swath_optimizer::logical(purpose),
            &(Arc::new(TimerCheck) as _),
        ))
        .with_physical_optimizer_rules(TimerCheck::before_each(
            swath_optimizer::physical(purpose),
            &(Arc::new(TimerCheck) as _),
        ));
    // These come before DataFusion's planners, which treat every slice as a list slice.
    let planners = builder.expr_planners().get_or_insert_default();
    planners.insert(0, Arc::new(slice::StringSlicePlanner));
    planners.insert(0, Arc::new(operators::OperatorPlanner));
    let mut context = SessionContext::new_with_state(builder.build());
    swath_functions::register(&mut context);
    context.state()
}
