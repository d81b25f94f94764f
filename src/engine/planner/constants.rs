//! Constant evaluation for the arguments of `query` and `query_table`, which decide what tables a
//! statement opens and so cannot wait for the optimizer.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::Schema;
use datafusion::common::{DFSchema, DataFusionError, ScalarValue};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan, Volatility};
use swath_common::error::{Error, ErrorCode, Result};
use swath_plan::inspect::{any_expr, any_node};
use swath_sql::ast::{Expr as SqlExpr, build};
use swath_sql::binder::{self, Binding, BoundPlan, BoundStatement, Environment};
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::survey::Surveyed;
use swath_sql::{complexity_limits, desugar, unsupported};

use super::resolve::Resolver;

impl Resolver<'_> {
    /// The value of an expression whose macros are expanded, as a literal.
    pub(super) fn evaluate_constant(
        &self,
        syntax: &SqlExpr,
        state: &SessionState,
    ) -> Result<SqlExpr> {
        let mut statement = SqlStatement::from(build::select_value(syntax.clone()));
        if !self.bind(&mut statement)?.is_empty() {
            return Err(not_constant());
        }
        let mut statement = Surveyed::new(statement);
        complexity_limits::check_copies(&statement, self.runtime.settings().planning_limit)?;
        let state = &self.bounds.unwrap_or(&self.runtime.bounds()).apply(state.clone());
        desugar::rewrite_whole(&mut statement)?;
        let (tables, virtual_columns) = (HashMap::new(), HashMap::new());
        let environment = Environment {
            state,
            tables: &tables,
            virtual_columns: &virtual_columns,
            inferred: None,
            values: &[],
            target: None,
            user: self.runtime.user_name(),
            database: crate::catalog::names::DATABASE,
            schema: &self.catalog.current_schema(),
            checks_operations: false,
        };
        let Binding::Bound(BoundStatement::Plan(BoundPlan { plan, .. })) =
            binder::bind(&statement, environment)?
        else {
            return Err(not_constant());
        };
        unsupported::check_plan(&plan)?;
        let varies = |expr: &Expr| matches!(expr, Expr::ScalarFunction(call) if call.func.signature().volatility == Volatility::Volatile);
        if any_node(&plan, |node| any_expr(node, |expr| Ok(varies(expr))))? {
            return Err(not_constant());
        }
        let optimized = swath_optimizer::analyze_and_optimize(state, plan)?;
        let (expressions, inputs) = (optimized.expressions(), optimized.inputs());
        let ([value], [LogicalPlan::EmptyRelation(_)]) = (&expressions[..], &inputs[..]) else {
            return Err(not_constant());
        };
        let options = RecordBatchOptions::new().with_row_count(Some(1));
        let row =
            RecordBatch::try_new_with_options(Arc::new(Schema::empty()), Vec::new(), &options)
                .map_err(DataFusionError::from)?;
        let value = state.create_physical_expr(value.clone(), &DFSchema::empty())?;
        desugar::literal(&ScalarValue::try_from_array(&value.evaluate(&row)?.into_array(1)?, 0)?)
    }
}

fn not_constant() -> Error {
    Error::sql("the arguments of `query` and `query_table` must be constant")
        .with_code(ErrorCode::InvalidParameterValue)
        .hint("compute the value first: SET VARIABLE v = ...; then pass getvariable('v')")
}
