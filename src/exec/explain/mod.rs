//! EXPLAIN: renders a physical plan as a readable tree.
//!
//! ```text
//! Sort: total DESC
//! └─ Aggregate (final): sum(amount) by region
//!    └─ Exchange: hash(region) into 2 tasks
//!       └─ Aggregate (partial): sum(amount) by region
//!          └─ Scan csv: 12 of 340 files, 1.20 MB in 2 tasks; columns region, amount
//! ```

mod call;
mod columns;
mod expr;
mod literal;
pub mod metrics;
mod names;
mod operator;
mod scan;
pub mod stage_text;
pub mod stages;

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::physical_plan::ExecutionPlan;
use swath_common::word_wrap::Lines;

use self::columns::ColumnNames;
pub use self::columns::Columns;
pub use self::expr::Sql;
pub use self::operator::Description;
use crate::aggregate_cache::AggregateCacheExec;
use crate::hash_aggregate::HashAggregateExec;
use crate::shared_subplan::SharedSubplanExec;

/// Renders a plan as a tree, below the description of its write if it has one. With a `width`, long
/// lines continue below their start.
pub fn draw(
    plan: &Arc<dyn ExecutionPlan>,
    write_description: Option<&str>,
    width: Option<usize>,
) -> String {
    let mut tree = Tree { width, ..Tree::default() };
    match write_description {
        Some(write_description) => {
            tree.add_line(write_description, "", "", true);
            tree.add_node(plan, "└─ ", "   ");
        }
        None => tree.add_node(plan, "", ""),
    }
    tree.text
}

#[derive(Default)]
struct Tree {
    width: Option<usize>,
    names: ColumnNames,
    /// The shared subplans that are drawn already, by identity.
    shown: HashSet<usize>,
    text: String,
}

impl Tree {
    fn add_node(&mut self, plan: &Arc<dyn ExecutionPlan>, prefix: &str, child_prefix: &str) {
        let plan = operator::skip_wrappers(plan);
        let shared = plan.downcast_ref::<SharedSubplanExec>();
        let cached = plan.downcast_ref::<AggregateCacheExec>().and_then(AggregateCacheExec::input);
        let children = match shared.filter(|shared| self.shown.insert(shared.identity())) {
            Some(shared) => vec![shared.inner()],
            None => plan.children().into_iter().chain(&cached).collect(),
        };
        let description = operator::describe(plan, &self.names);
        let line = format!("{description}{}", operator::fallback_mark(plan));
        self.add_line(&line, prefix, child_prefix, !children.is_empty());

        // This operator repartitions internally, so its exchange is not a node of the plan.
        let exchange = plan.downcast_ref().and_then(HashAggregateExec::exchange);
        let mut child_prefix = child_prefix.to_string();
        if let Some(exchange) = exchange {
            let exchange = operator::describe_exchange(exchange, &self.names.of_input(plan));
            let prefix = format!("{child_prefix}└─ ");
            child_prefix.push_str("   ");
            self.add_line(&format!("Exchange: {exchange}"), &prefix, &child_prefix, true);
        }
        for (idx, child) in children.iter().enumerate() {
            let last = idx + 1 == children.len();
            let (branch, below) = if last { ("└─ ", "   ") } else { ("├─ ", "│  ") };
            let prefix = format!("{child_prefix}{branch}");
            self.add_node(child, &prefix, &format!("{child_prefix}{below}"));
        }
    }

    fn add_line(&mut self, line: &str, prefix: &str, child_prefix: &str, has_children: bool) {
        /// A deep node has too little room for wrapping to help.
        const ROOM_MIN: usize = 24;
        let has_room = |width: &usize| *width >= prefix.chars().count() + ROOM_MIN;
        let Some(width) = self.width.filter(has_room) else {
            self.text += &format!("{prefix}{line}\n");
            return;
        };
        let indent = format!("{child_prefix}{}", if has_children { "│   " } else { "    " });
        let mut lines = Lines::new(prefix, 0, width).with_indent(&indent);
        lines.push_within_width(line);
        self.text += &(lines.finish().join("\n") + "\n");
    }
}
