//! EXPLAIN: renders a physical plan as a readable tree.
//!
//! ```text
//! Sort: total DESC
//! └─ Aggregate (final): sum(amount) by region
//!    └─ Exchange: hash(region) into 2 tasks
//!       └─ Aggregate (partial): sum(amount) by region
//!          └─ Scan csv: 12 of 340 files, 1.20 MB in 2 tasks; columns region, amount
//! ```

use std::collections::HashSet;
use std::fmt::Write;
use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;

use crate::aggregate_cache::AggregateCacheExec;
use crate::hash_aggregate::HashAggregateExec;
use crate::shared_subplan::SharedSubplanExec;

pub(crate) mod expr;
pub(crate) mod operator;
pub mod stages;

/// Renders a plan as a tree, below the description of its write if it has one.
pub fn draw(plan: &Arc<dyn ExecutionPlan>, write_description: Option<&str>) -> String {
    let mut text = String::new();
    let (prefix, child_prefix) = match write_description {
        Some(write_description) => {
            let _ = writeln!(text, "{write_description}");
            ("└─ ", "   ")
        }
        None => ("", ""),
    };
    draw_node(plan, prefix, child_prefix, &mut HashSet::new(), &mut text);
    text
}

fn draw_node(
    plan: &Arc<dyn ExecutionPlan>,
    prefix: &str,
    child_prefix: &str,
    shown: &mut HashSet<usize>,
    text: &mut String,
) {
    let plan = operator::skip_wrappers(plan);
    let mark = operator::fallback_mark(plan);
    let _ = writeln!(text, "{prefix}{}{mark}", operator::describe(plan));
    let shared = plan.downcast_ref::<SharedSubplanExec>();
    let cached = plan.downcast_ref::<AggregateCacheExec>().and_then(AggregateCacheExec::input);
    let children = match shared.filter(|shared| shown.insert(shared.identity())) {
        Some(shared) => vec![shared.inner()],
        None => plan.children().into_iter().chain(&cached).collect(),
    };
    // This operator repartitions internally, so its exchange is not a node of the plan.
    let exchange = plan.downcast_ref::<HashAggregateExec>().and_then(HashAggregateExec::exchange);
    let mut child_prefix = child_prefix.to_string();
    if let Some(exchange) = exchange {
        let _ = writeln!(text, "{child_prefix}└─ {}", operator::describe_exchange(exchange));
        child_prefix.push_str("   ");
    }
    for (idx, child) in children.iter().enumerate() {
        let last = idx + 1 == children.len();
        let (branch, below) = if last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
        draw_node(
            child,
            &format!("{child_prefix}{branch}"),
            &format!("{child_prefix}{below}"),
            shown,
            text,
        );
    }
}
