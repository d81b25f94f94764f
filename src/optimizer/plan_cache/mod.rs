//! The plan cache of a session: optimized plans, by the bound plans that they were made from.
//!
//! ```text
//! bound plan -> template -> (analyzer and logical rules, on a miss) -> optimized plan
//! ```
//!
//! A template has [`parameters`] in place of compared and assigned constants, and [`slots`] in place
//! of its tables. So the rules see no value, row or statistic that a later statement could differ
//! in.
//!
//! Invariant: a cached plan depends on nothing but its key. Every statement is resolved and bound
//! anew, so a changed table, view, macro or function gives another template, and nothing has to
//! announce a change. The settings are part of the key.

mod parameters;
mod slots;
#[cfg(test)]
mod tests;

use std::hash::BuildHasher;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::config::ConfigOptions;
use datafusion::common::hash_utils::RandomState;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, Volatility};
use parking_lot::Mutex;
use swath_common::lru_list::LruList;
use swath_common::traverse::Traverse;
use swath_functions::bounds::Bounds;
use swath_functions::registry::is_linear;
use swath_plan::cte_marker::Marker;
use swath_plan::inspect::{any_expr, is_subquery};

use self::parameters::Parameters;
use self::slots::{Shape, Tables};
use crate::memory_tables::{count_rows, provider_of};
use crate::passes::Passes;

/// Limit (Queries): Optimized plans that a session keeps for reuse
const PLANS_MAX: usize = 64;
/// A plan with more nodes and expressions is not kept.
const PARTS_MAX: usize = 2000;
/// Nor is one with a longer literal.
const LITERAL_LEN_MAX_BYTES: usize = 1024;
/// With more rows, a plan that does more than filter them is optimized with their statistics.
const ROWS_WITHOUT_STATISTICS_MAX: usize = 100_000;

#[derive(Default)]
pub struct PlanCache(Mutex<LruList<Entry, PLANS_MAX>>);

struct Entry {
    key: Key,
    optimized: Arc<LogicalPlan>,
}

struct Key {
    hash: u64,
    /// Holding them makes the session copy its settings when it changes one.
    settings: Arc<ConfigOptions>,
    template: LogicalPlan,
    /// The equality of plans ignores the tables of scans, and the time zones of literals.
    shapes: Vec<Shape>,
    literal_types: Vec<DataType>,
}

impl PartialEq for Key {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
            && Arc::ptr_eq(&self.settings, &other.settings)
            && self.shapes == other.shapes
            && self.literal_types == other.literal_types
            && self.template == other.template
    }
}

impl PlanCache {
    /// The optimized form of a bound plan, or `None` if it must be optimized by itself. `settings`
    /// are those of the session, from which `state` was made.
    pub fn optimize(
        &self,
        bound: &LogicalPlan,
        passes: &Passes,
        state: &SessionState,
        settings: &Arc<ConfigOptions>,
    ) -> Option<LogicalPlan> {
        let Inspection { literal_types, is_plain, .. } = Inspection::of(bound)?;
        let mut parameters = Parameters::new(state);
        let mut tables = Tables::default();
        let lift = |node| tables.take(node)?.transform_data(|it| parameters.take(it, is_plain));
        let template = bound.clone().transform_up(lift).data().ok()?;
        let key = Key {
            hash: RandomState::default().hash_one(&template),
            settings: Arc::clone(settings),
            template,
            shapes: tables.shapes(),
            literal_types,
        };
        let optimized = self.find(&key).or_else(|| self.add(key, passes, state))?;
        let fill = |node| -> Result<Transformed<LogicalPlan>> {
            tables.put_back(node).transform_data(|it| parameters.put_back(it))
        };
        Arc::unwrap_or_clone(optimized).transform_up(fill).data().ok()
    }

    fn find(&self, key: &Key) -> Option<Arc<LogicalPlan>> {
        self.0.lock().find(|entry| entry.key == *key).map(|entry| Arc::clone(&entry.optimized))
    }

    fn add(&self, key: Key, passes: &Passes, state: &SessionState) -> Option<Arc<LogicalPlan>> {
        let notes = Bounds::from_options(state.config_options()).notes();
        let count_notes = || notes.map(|notes| notes.list().len());
        let note_count = count_notes();
        let optimized = Arc::new(passes.optimize(state, key.template.clone()).ok()?);
        // A constant that gave a note when it was folded must give it each time.
        if count_notes() == note_count {
            self.0.lock().push(Entry { key, optimized: Arc::clone(&optimized) });
        }
        Some(optimized)
    }
}

/// What decides whether a bound plan may be cached.
#[derive(Default)]
struct Inspection {
    part_count: usize,
    join_count: usize,
    row_count: usize,
    /// Whether it only filters rows and computes columns.
    is_plain: bool,
    literal_types: Vec<DataType>,
}

impl Inspection {
    fn of(plan: &LogicalPlan) -> Option<Self> {
        let mut found = Inspection { is_plain: true, ..Inspection::default() };
        let has_obstacle = plan.exists(|node| {
            Ok(!found.accept_node(node) || any_expr(node, |expr| Ok(!found.accept_expr(expr)))?)
        });
        // The order of several joins always depends on statistics.
        let needs_statistics = found.join_count > 1
            || !found.is_plain && found.row_count > ROWS_WITHOUT_STATISTICS_MAX;
        (!has_obstacle.ok()? && !needs_statistics).then_some(found)
    }

    fn accept_node(&mut self, node: &LogicalPlan) -> bool {
        use LogicalPlan::{
            Aggregate, Distinct, Filter, Join, Limit, Projection, Sort, SubqueryAlias, TableScan,
            Union, Window,
        };
        self.part_count += node.schema().fields().len();
        self.join_count += usize::from(matches!(node, Join(_)));
        self.is_plain &=
            matches!(node, Filter(_) | Projection(_) | SubqueryAlias(_) | TableScan(_));
        match node {
            TableScan(scan) => {
                let row_count = provider_of(scan).and_then(|table| count_rows(table.as_ref()));
                self.row_count += row_count.unwrap_or(0);
                row_count.is_some()
            }
            SubqueryAlias(_) => Marker::from_plan(node).is_none(),
            Aggregate(_) | Distinct(_) | Filter(_) | Join(_) | Limit(_) | Projection(_) => true,
            Sort(_) | Union(_) | Window(_) => true,
            _ => false,
        }
    }

    /// A function that the optimizer folds must give the same small value each time.
    fn accept_expr(&mut self, expr: &Expr) -> bool {
        self.part_count += 1;
        self.part_count <= PARTS_MAX
            && match expr {
                Expr::Literal(value, _) => {
                    self.literal_types.push(value.data_type());
                    value.size() <= LITERAL_LEN_MAX_BYTES
                }
                Expr::ScalarFunction(call) => {
                    call.func.signature().volatility == Volatility::Immutable
                        && is_linear(call.name())
                }
                Expr::AggregateFunction(call) => is_linear(call.func.name()),
                Expr::WindowFunction(call) => is_linear(call.fun.name()),
                Expr::HigherOrderFunction(_) | Expr::Placeholder(_) => false,
                _ => !is_subquery(expr),
            }
    }
}
