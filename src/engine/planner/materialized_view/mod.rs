//! Materialized views, which are brought up to date whenever they are read.
//!
//! ```text
//! plan the query -> fingerprint its inputs -> same as for a stored result? -> use that
//!                                          -> else run it over the aggregate cache, and store it
//! ```
//!
//! Invariant: a materialized view has the rows that its query would give now. Everything that is
//! stored is a cache, keyed by the exact files that it came from, so nothing is ever invalidated.
//!
//! A partial aggregate is not stored if its file gives a note during the scan, or is a plain local
//! file that changed in the last two seconds. Nor is one above 64 MiB, or a large one that saves
//! little. Scalar subqueries, list or struct constants and volatile functions below the aggregate
//! can prevent incremental maintenance.

mod fingerprint;
mod small_inputs;
mod store;

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::logical_expr::{LogicalPlan, LogicalPlanBuilder, ident};
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::NoteKind;
use swath_common::units::unique_names;
use swath_exec::aggregate_cache::{AggregateCache, is_reused};
use swath_exec::shared_subplan::SharedTable;
use swath_optimizer::logical::tie_break;
use swath_sql::ast::Query;
use swath_sql::params::Params;
use swath_sql::types::logical::LogicalTypes;

use self::fingerprint::{compute_fingerprint, find_volatility};
use self::small_inputs::read_small_inputs;
pub(crate) use self::store::Rows;
use self::store::{ResultWriter, StoredResult, ViewStore};
use super::needs::Planning;
use super::resolve::Resolver;
use super::statement::Statement;
use super::{Bound, Planned, Planner, Request};
use crate::catalog::session_catalog::SessionCatalog;
use crate::runtime::remote::Remote;
use crate::runtime::session_runtime::SessionRuntime;

/// One refresh of a view: what its nested statement needs, and what that finds out.
#[derive(Debug)]
pub(crate) struct Refresh {
    store: ViewStore,
    /// The query is planned for EXPLAIN, and not run.
    is_explained: bool,
    findings: Mutex<Findings>,
}

#[derive(Debug, Default)]
struct Findings {
    /// Why the aggregate cache does not cover all files.
    obstacle: Option<String>,
    /// The fingerprint of the inputs, if they have one.
    key: Option<String>,
    /// Why the inputs never have a fingerprint.
    volatility: Option<String>,
    stored: Option<StoredResult>,
    logical_types: LogicalTypes,
    explained: Option<(Arc<dyn ExecutionPlan>, SchemaRef)>,
}

impl Findings {
    /// Says when and why the view is recomputed; `None` if it is maintained incrementally.
    fn recomputation(&self) -> Option<String> {
        let obstacle = self.obstacle.as_ref()?;
        Some(match &self.volatility {
            Some(reason) => format!("is recomputed for every query, because {reason}"),
            None => format!("is recomputed whenever its inputs change, because {obstacle}"),
        })
    }
}

/// The lines that EXPLAIN prints about the materialized views of a statement.
type ViewSummaries = Arc<Mutex<Vec<String>>>;

/// The planner's interface to materialized views.
#[derive(Clone, Default)]
pub(crate) struct MaterializedViews {
    /// Set if the statement is the query of a view.
    refresh: Option<Arc<Refresh>>,
    /// Set if views are explained instead of refreshed.
    summaries: Option<ViewSummaries>,
}

impl MaterializedViews {
    /// The current rows of the view with this lower-case name.
    pub(crate) async fn rows(planner: &Planner<'_>, name: &str) -> Result<(Rows, LogicalTypes)> {
        let query = materialized_query(planner.resolver(), name)?;
        if let Some(summaries) = &planner.views.summaries {
            return explain_view(planner, name, query, summaries).await;
        }
        let (rows, findings) = compute_rows(planner, name, query).await?;
        Ok((rows, findings.logical_types))
    }

    /// Prepares the optimized query of a view for incremental maintenance. Others stay as they are.
    pub(crate) async fn prepare_plan(
        planner: &Planner<'_>,
        plan: LogicalPlan,
    ) -> Planning<LogicalPlan> {
        if planner.views.is_refresh() { read_small_inputs(planner, plan).await } else { Ok(plan) }
    }

    pub(crate) fn is_refresh(&self) -> bool {
        self.refresh.is_some()
    }

    /// Makes the planner treat a part of a view's query as an ordinary query.
    pub(crate) fn end_refresh(&mut self) {
        self.refresh = None;
    }

    /// The aggregate cache of the view that is being refreshed.
    pub(crate) fn aggregate_cache(&self) -> Option<AggregateCache> {
        self.refresh.as_ref().map(|refresh| refresh.store.aggregate_cache())
    }

    /// Records why that cache does not cover all files.
    pub(crate) fn record_obstacle(&self, obstacle: Option<String>) {
        if let Some(refresh) = &self.refresh {
            refresh.findings.lock().obstacle = obstacle;
        }
    }

    /// From now on views are planned, but not refreshed.
    pub(crate) fn explain_only(&mut self) {
        self.summaries = Some(ViewSummaries::default());
    }

    pub(crate) fn take_summaries(&self) -> Vec<String> {
        self.summaries.as_ref().map(|lines| std::mem::take(&mut *lines.lock())).unwrap_or_default()
    }
}

/// CREATE MATERIALIZED VIEW, up to the point where the view is defined: computes its rows.
pub(crate) async fn populate_view(planner: &Planner<'_>, name: &str, query: Query) -> Result<()> {
    let (_, findings) = compute_rows(planner, name, query).await?;
    if let Some(recomputation) = findings.recomputation() {
        planner
            .executor
            .notes
            .add(NoteKind::NotKept, format!("materialized view `{name}` {recomputation}"));
    }
    Ok(())
}

/// REFRESH MATERIALIZED VIEW.
pub(crate) async fn refresh_view(planner: &Planner<'_>, name: &str) -> Result<Planned> {
    MaterializedViews::rows(planner, name).await.map(|_| Planned::done())
}

/// Deletes what is stored for a view.
pub(crate) fn discard_view_store(catalog: &SessionCatalog, runtime: &SessionRuntime, name: &str) {
    view_store(catalog, runtime, name).remove();
}

/// Deletes what is stored for all views.
pub(crate) fn discard_view_stores(
    catalog: &SessionCatalog,
    runtime: &SessionRuntime,
) -> Result<()> {
    let temporary = runtime.engine().spill_directory.path();
    catalog
        .catalog_cache_directory()
        .as_deref()
        .into_iter()
        .chain([temporary])
        .try_for_each(ViewStore::remove_all)
}

fn materialized_query(resolver: Resolver<'_>, name: &str) -> Result<Query> {
    match resolver.catalog.find_view(name) {
        Some(view) if view.is_materialized => Ok(resolver.expand_view(&view)?.0),
        Some(_) => Err(Error::sql(format!("view `{name}` is not materialized"))
            .hint("an ordinary view is always computed from its files, and needs no refresh")),
        None => Err(Error::sql(format!("materialized view `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedTable)),
    }
}

fn view_store(catalog: &SessionCatalog, runtime: &SessionRuntime, name: &str) -> ViewStore {
    let temporary = runtime.engine().spill_directory.path();
    ViewStore::new(
        catalog.catalog_cache_directory().as_deref().unwrap_or(temporary),
        temporary,
        name,
    )
}

/// The statement that refreshes a view, and the planner that runs it.
fn refresh_statement<'a>(
    planner: &Planner<'a>,
    name: &str,
    query: Query,
    is_explained: bool,
) -> (Planner<'a>, Statement, Arc<Refresh>) {
    let (store, findings) =
        (view_store(planner.catalog, &planner.executor.runtime, name), Mutex::default());
    let refresh = Arc::new(Refresh { store, is_explained, findings });
    let mut statement = Statement::nested(query);
    statement.refresh = Some(Arc::clone(&refresh));
    let mut nested = planner.clone();
    nested.inherited.reuses_aggregates = true;
    (nested, statement, refresh)
}

async fn compute_rows(planner: &Planner<'_>, name: &str, query: Query) -> Result<(Rows, Findings)> {
    let (nested, statement, refresh) = refresh_statement(planner, name, query, false);
    let _paused = planner.executor.timer.pause();
    let mut stream = nested.start_nested(statement, &Params::new()).await?;
    let mut findings = std::mem::take(&mut *refresh.findings.lock());
    let rows = match findings.stored.take() {
        Some(StoredResult { rows, notes }) => {
            // Dropping a stream before its end would cancel the outer statement.
            stream.collect_async().await?;
            notes.into_iter().for_each(|(kind, message)| planner.executor.notes.add(kind, message));
            rows
        }
        None => {
            let mut writer = ResultWriter::new(&refresh.store, table_schema(stream.schema()));
            while let Some(batch) = stream.next_batch().await? {
                writer.write(&batch)?;
            }
            let notes = stream.notes().list();
            notes.iter().for_each(|note| planner.executor.notes.add(note.kind, &note.message));
            planner.executor.notes.absorb_statement_counts(stream.notes());
            writer.finish(findings.key.as_deref(), notes)?
        }
    };
    refresh.store.flush();
    Ok((rows, findings))
}

/// The stored rows of a view if they are current, and otherwise the plan that would refresh it.
async fn explain_view(
    planner: &Planner<'_>,
    name: &str,
    query: Query,
    summaries: &ViewSummaries,
) -> Result<(Rows, LogicalTypes)> {
    let (nested, statement, refresh) = refresh_statement(planner, name, query, true);
    nested.run_nested(statement, &Params::new()).await?;
    let findings = std::mem::take(&mut *refresh.findings.lock());
    let upkeep = findings.recomputation().unwrap_or_else(|| "is maintained incrementally".into());
    let state = if findings.stored.is_some() { "; its stored result is current" } else { "" };
    let mut summaries = summaries.lock();
    summaries.push(format!("Materialized view {name} {upkeep}{state}"));
    if let Some(stored) = findings.stored {
        return Ok((stored.rows, findings.logical_types));
    }
    let (plan, schema) =
        findings.explained.ok_or_else(|| Error::internal("a view was not planned"))?;
    let shared = Arc::new(SharedTable::new(summaries.len(), plan, None));
    let (stored_schema, names) = (shared.schema(), table_schema(&schema));
    let columns = stored_schema.fields().iter().zip(names.fields());
    let columns = columns.map(|(stored, named)| ident(stored.name()).alias(named.name()));
    let scan = LogicalPlanBuilder::scan(name, provider_as_source(shared), None)?;
    let table = ViewTable::new(scan.project(columns)?.build()?, None);
    Ok((Rows::Table(Arc::new(table)), findings.logical_types))
}

/// Plans the query of a view. The plan has no rows if a stored result is current.
pub(crate) async fn plan_refresh(
    planner: &mut Planner<'_>,
    refresh: &Arc<Refresh>,
    request: Request<'_>,
) -> Result<Planned> {
    // The aggregate cache is local.
    planner.executor.remote = Remote::default();
    planner.views.refresh = Some(Arc::clone(refresh));
    // It remains if there is no aggregate cache.
    planner.views.record_obstacle(Some("its partial aggregates cannot be cached".into()));
    planner.views.summaries = refresh.is_explained.then(ViewSummaries::default);
    planner
        .plan_with(&request.statement.parsed, request, async |planner, bound| {
            plan_view_query(planner, refresh, bound).await
        })
        .await
}

async fn plan_view_query(
    planner: &Planner<'_>,
    refresh: &Refresh,
    bound: &Bound<'_>,
) -> Planning<Planned> {
    let statement = &bound.statement;
    let (query, logical_types) = planner.logical_with_types(statement).await?;
    let query = tie_break::break_ties(query, planner.ties)?;
    // This comes first, because it settles which files are read.
    let plan = planner.runnable(&query, false).await?;
    let planned = Planned::from_plan(Arc::clone(&plan), bound.headers.clone());
    let volatility = find_volatility(planner.catalog, statement, &query)?;
    let key = match volatility {
        Some(_) => None,
        None => {
            compute_fingerprint(planner.catalog, statement, &query, &planner.inputs.sources).await?
        }
    };
    let mut findings = refresh.findings.lock();
    if findings.obstacle.is_none() && !is_reused(&plan)? {
        // The plan reads no files, so only a stored result can save work.
        findings.obstacle.clone_from(&volatility);
    }
    findings.stored = key.as_deref().and_then(|key| refresh.store.load(key));
    (findings.key, findings.volatility) = (key, volatility);
    findings.logical_types = logical_types;
    if refresh.is_explained {
        findings.explained = Some((plan, Arc::clone(&planned.schema)));
    }
    Ok(if refresh.is_explained || findings.stored.is_some() { Planned::done() } else { planned })
}

/// The columns of a result as those of a table.
fn table_schema(result: &Schema) -> SchemaRef {
    let names = unique_names(result.fields().iter().map(|field| field.name().clone()));
    let fields = result.fields().iter().zip(names);
    let fields =
        fields.map(|(field, name)| field.as_ref().clone().with_name(name).with_nullable(true));
    Arc::new(Schema::new(fields.collect::<Vec<Field>>()))
}

fn memory_table(schema: SchemaRef, batches: Vec<RecordBatch>) -> Result<Arc<dyn TableProvider>> {
    Ok(Arc::new(MemTable::try_new(schema, vec![batches])?))
}
