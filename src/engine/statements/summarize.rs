//! SUMMARIZE: a query that computes statistics of each column of another query.

use swath_common::error::{Error, Result};
use swath_common::notes::NoteKind;
use swath_functions::registry::{Property, has_property};
use swath_sql::ast::Query;
use swath_sql::ast::inspect::called_functions;
use swath_sql::statement::summarize;
use swath_sql::survey::Surveyed;

use crate::planner::destination::Destination;
use crate::planner::needs::Planning;
use crate::planner::{Bound, Planned, Planner, Request};

/// Quantiles are exact for files up to this size, because they keep all values in memory.
const EXACT_LEN_MAX_BYTES: u64 = 32 << 20;

pub(super) async fn plan_summarize(
    planner: &mut Planner<'_>,
    query: &Query,
    request: Request<'_>,
) -> Result<Planned> {
    planner
        .plan_for(Destination::Summary, &query.clone().into(), request, async |planner, bound| {
            plan_summary_query(planner, bound).await
        })
        .await
}

async fn plan_summary_query(planner: &Planner<'_>, bound: &Bound<'_>) -> Planning<Planned> {
    let len_bytes = bound.tables.len_bytes();
    // The size of a generated series is unknown.
    let has_series =
        called_functions(&*bound.statement).iter().any(|name| has_property(name, Property::Series));
    let is_exact = len_bytes <= EXACT_LEN_MAX_BYTES && !has_series;
    let query =
        bound.statement.as_query().cloned().ok_or_else(|| Error::internal("expected a query"))?;
    let plan = planner.bind_plan(&bound.statement).await?.plan;
    if !is_exact {
        planner
            .executor
            .notes
            .add(NoteKind::Rounded, "quantiles are approximate because the input is large");
    }
    let summary = summarize::build_query(query, plan.schema().as_arrow(), is_exact);
    planner.plan_query(&Surveyed::new(summary.into())).await
}
