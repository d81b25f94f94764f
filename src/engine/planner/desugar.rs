//! Runs `sql::desugar`, and answers its questions about columns, functions and values.

use datafusion::common::ScalarValue;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::Volatility;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Expr, Query, Statement as SqlStatement};

use crate::common::error::Result;
use crate::engine::attempt::Attempt;
use crate::engine::session::Session;
use crate::functions::registry::{Property, has_property};
use crate::sql::ast::build;
use crate::sql::binder::identifiers;
use crate::sql::desugar;
use crate::sql::desugar::Lookups;

impl Session {
    /// Desugars a statement. Returns whether its result depends on the order of rows in files.
    ///
    /// Without an attempt, the queries whose values it needs are only planned, and give NULL.
    pub(super) fn desugar(
        &self,
        parsed: &mut DfStatement,
        is_described: bool,
        state: &SessionState,
        attempt: Option<&Attempt>,
    ) -> Result<bool> {
        let Some(sql) = identifiers::sql_of_mut(parsed) else { return Ok(false) };
        // The tables are already open, so this does not wait.
        let plan =
            |query: Query| pollster::block_on(state.statement_to_plan(build::statement(query)));
        let columns_of = |query: Query| {
            Ok(plan(query)?.schema().fields().iter().map(|field| field.name().clone()).collect())
        };
        let types_of = |query: Query| {
            Ok(plan(query)?
                .schema()
                .fields()
                .iter()
                .map(|field| field.data_type().clone())
                .collect())
        };
        // Blocking inside a task would never renew the task's cooperative budget.
        let values_of = |query: Query| {
            pollster::block_on(tokio::task::unconstrained(self.literals(query, state, attempt)))
        };
        let is_aggregate = |name: &str| state.aggregate_functions().contains_key(name);
        let is_scalar = |name: &str| {
            state.scalar_functions().contains_key(name)
                && !is_aggregate(name)
                && !state.window_functions().contains_key(name)
        };
        let is_volatile = |name: &str| {
            let function = state.scalar_functions().get(name);
            function.is_some_and(|function| function.signature().volatility == Volatility::Volatile)
                && !has_property(name, Property::ScanMetadata)
        };
        let lookups = Lookups {
            columns: &columns_of,
            types: &types_of,
            is_aggregate: &is_aggregate,
            is_scalar: &is_scalar,
            is_volatile: &is_volatile,
            values: &values_of,
        };
        if is_described || matches!(sql, SqlStatement::Explain { .. }) {
            desugar::name_described(sql);
        }
        crate::sql::type_planner::bind_time_zone(sql, state);
        desugar::rewrite(sql, lookups)
    }

    /// Runs a query over the open tables, and returns its first column as literals.
    async fn literals(
        &self,
        query: Query,
        state: &SessionState,
        attempt: Option<&Attempt>,
    ) -> Result<Vec<Expr>> {
        let query = build::statement(query);
        let logical = state.statement_to_plan(query).await?;
        let Some(attempt) = attempt else { return Ok(vec![build::null()]) };
        let mut values = Vec::new();
        for batch in self.rows(state.clone(), &logical, attempt).await? {
            for row in 0..batch.num_rows() {
                values.push(ScalarValue::try_from_array(batch.column(0), row)?);
            }
        }
        values.iter().map(desugar::literal).collect()
    }
}
