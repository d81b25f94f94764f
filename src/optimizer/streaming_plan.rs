//! Small plans that only filter rows and compute columns.
//!
//! They have no order, exchange or join for a physical rule to decide, and asking each rule takes as
//! long as a lookup does. DataFusion's planner gets only the rules that replace expressions.

use std::any::Any;
use std::collections::HashMap;
use std::sync::{Arc, LazyLock};

use datafusion::catalog::{CatalogProviderList, Session};
use datafusion::common::config::TableOptions;
use datafusion::common::{DFSchema, Result};
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SessionState, TaskContext};
use datafusion::logical_expr::execution_props::ExecutionProps;
use datafusion::logical_expr::registry::ExtensionTypeRegistryRef;
use datafusion::logical_expr::{
    AggregateUDF, Expr, HigherOrderUDF, LogicalPlan, ScalarUDF, WindowUDF,
};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use datafusion::prelude::SessionConfig;
use swath_common::forward_scan::ScanFuture;
use swath_functions::registry::{Property, has_property, is_linear};
use swath_plan::inspect::{any_expr, any_node};

use crate::physical::{memoize_expr, predicate_reorder};
use crate::physical_rules::Rule;
use crate::tree::Plan;

static RULES: LazyLock<[Rule; 2]> =
    LazyLock::new(|| [Arc::new(predicate_reorder::PredicateReorder), Arc::new(memoize_expr::RULE)]);

/// Whether a small plan is of this kind.
pub(crate) fn only_streams(plan: &LogicalPlan) -> Result<bool> {
    use LogicalPlan::{EmptyRelation, Filter, Projection, SubqueryAlias, TableScan, Values};
    let has_other = any_node(plan, |node| match node {
        Filter(_) | Projection(_) | Values(_) => any_expr(node, |expr| Ok(needs_passes(expr))),
        EmptyRelation(_) | SubqueryAlias(_) | TableScan(_) => Ok(false),
        _ => Ok(true),
    });
    Ok(!has_other?)
}

/// The passes keep such a call from being evaluated twice.
fn needs_passes(expr: &Expr) -> bool {
    let Expr::ScalarFunction(call) = expr else { return false };
    expr.is_volatile_node()
        || !is_linear(call.name())
        || has_property(call.name(), Property::Expensive)
}

pub(crate) async fn create_physical(state: &mut SessionState, plan: &LogicalPlan) -> Result<Plan> {
    DefaultPhysicalPlanner::default().create_physical_plan(plan, &WithFewRules(state)).await
}

/// The state with [`RULES`]. Building another state would copy the names of all functions.
struct WithFewRules<'a>(&'a mut SessionState);

impl Session for WithFewRules<'_> {
    fn physical_optimizers(&self) -> &[Rule] {
        &*RULES
    }

    fn session_id(&self) -> &str {
        self.0.session_id()
    }

    fn config(&self) -> &SessionConfig {
        self.0.config()
    }

    fn catalog_list(&self) -> Arc<dyn CatalogProviderList> {
        Arc::clone(SessionState::catalog_list(self.0))
    }

    fn create_physical_plan<'a: 'future, 'b: 'future, 'future>(
        &'a self,
        plan: &'b LogicalPlan,
    ) -> ScanFuture<'future>
    where
        Self: 'future,
    {
        Session::create_physical_plan(&*self.0, plan)
    }

    fn create_physical_expr(&self, expr: Expr, schema: &DFSchema) -> Result<Arc<dyn PhysicalExpr>> {
        self.0.create_physical_expr(expr, schema)
    }

    fn scalar_functions(&self) -> &HashMap<String, Arc<ScalarUDF>> {
        self.0.scalar_functions()
    }

    fn higher_order_functions(&self) -> &HashMap<String, Arc<HigherOrderUDF>> {
        self.0.higher_order_functions()
    }

    fn aggregate_functions(&self) -> &HashMap<String, Arc<AggregateUDF>> {
        self.0.aggregate_functions()
    }

    fn window_functions(&self) -> &HashMap<String, Arc<WindowUDF>> {
        self.0.window_functions()
    }

    fn extension_type_registry(&self) -> &ExtensionTypeRegistryRef {
        self.0.extension_type_registry()
    }

    fn runtime_env(&self) -> &Arc<RuntimeEnv> {
        self.0.runtime_env()
    }

    fn execution_props(&self) -> &ExecutionProps {
        self.0.execution_props()
    }

    fn as_any(&self) -> &dyn Any {
        &*self.0
    }

    fn table_options(&self) -> &TableOptions {
        self.0.table_options()
    }

    fn table_options_mut(&mut self) -> &mut TableOptions {
        self.0.table_options_mut()
    }

    fn task_ctx(&self) -> Arc<TaskContext> {
        self.0.task_ctx()
    }
}
