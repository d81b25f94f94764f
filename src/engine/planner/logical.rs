//! Logical planning, with retries for valid SQL that DataFusion's planner rejects.
//!
//! The retries are chosen by the text of DataFusion's errors; `tests/workarounds` checks that text.

use std::collections::BTreeSet;

use datafusion::error::DataFusionError;
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::LogicalPlan;
use datafusion::sql::parser::Statement as DfStatement;

use super::lineage::Usage;
use crate::common::error::Result;
use crate::engine::attempt::Attempt;
use crate::engine::session::Session;
use crate::sql::binder::{ambiguous_columns, identifiers};
use crate::sql::{desugar, unsupported, window_frames};

impl Session {
    /// The logical plan of a bound statement, checked for what swath does not support.
    pub(in crate::engine) async fn logical(
        &self,
        statement: DfStatement,
        attempt: &Attempt,
    ) -> Result<LogicalPlan> {
        let plan = plan_with_retries(&self.shared.context.state(), statement).await?;
        attempt.clock.check()?;
        unsupported::check_plan(&plan)?;
        check_sample(&plan, attempt)?;
        if attempt.seen.has_provisional_layouts() {
            // The type of a column can matter although the optimized plan does not read it.
            for origin in Usage::of(&plan, &BTreeSet::new(), false).used {
                attempt.seen.require_confirmed(origin.dataset, origin.column);
            }
        }
        match &attempt.inputs {
            Some(inputs) => inputs.review(plan, attempt),
            None => Ok(plan),
        }
    }
}

pub(in crate::engine) fn is_query(plan: &LogicalPlan) -> bool {
    !matches!(
        plan,
        LogicalPlan::Ddl(_)
            | LogicalPlan::Dml(_)
            | LogicalPlan::Statement(_)
            | LogicalPlan::Copy(_)
    )
}

/// Asks for all files instead of a sample if a name that the sample lacks could resolve to an outer
/// column, or if no scan would ask for them.
fn check_sample(plan: &LogicalPlan, attempt: &Attempt) -> Result<()> {
    let needs_all = attempt.seen.is_partial()
        && (matches!(plan, LogicalPlan::DescribeTable(_))
            || identifiers::has_outer_references(plan)?);
    if needs_all { Err(attempt.seen.ask_for_all()) } else { Ok(()) }
}

/// Plans a statement. It is rewritten and planned again if it has duplicate column names, an
/// integer as a condition, or an outer table with the name of an inner column.
pub(super) async fn plan_with_retries(
    state: &SessionState,
    mut parsed: DfStatement,
) -> Result<LogicalPlan> {
    if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
        window_frames::add_default_frames(sql);
    }
    let rewrite = match state.statement_to_plan(parsed.clone()).await {
        Ok(plan) if unsupported::misses_fields(&plan)? => desugar::name_outer,
        Ok(plan) => return ambiguous_columns::check(state, parsed, &plan).await.map(|()| plan),
        Err(error) if error.to_string().contains("have the same name") => desugar::name_items,
        Err(error) if is_integer_condition(&error) => desugar::cast_conditions_to_boolean,
        Err(error) if is_unsupported_negation(&error) => {
            if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
                desugar::negate_by_multiplication(sql);
            }
            // If the rewrite does not help, the original error is reported.
            return state.statement_to_plan(parsed).await.map_err(|_| error.into());
        }
        Err(error) => return Err(error.into()),
    };
    if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
        rewrite(sql);
    }
    let plan = state.statement_to_plan(parsed.clone()).await?;
    ambiguous_columns::check(state, parsed, &plan).await.map(|()| plan)
}

/// Whether the planner expected a BOOLEAN and found an integer.
fn is_integer_condition(error: &DataFusionError) -> bool {
    let text = error.to_string();
    let wanted = ["non-boolean predicate", "requires a boolean expression"];
    let found = ["returning Int", "returning UInt", "got Int", "got UInt"];
    wanted.iter().any(|wanted| text.contains(wanted))
        && found.iter().any(|found| text.contains(found))
}

/// Whether the planner rejected the negation of an unsigned integer or a difference of timestamps.
fn is_unsupported_negation(error: &DataFusionError) -> bool {
    error.to_string().contains("Unary operator '-' only supports")
}
