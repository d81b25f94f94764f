//! Materialized views, which are brought up to date whenever they are read.
//!
//! ```text
//! plan the query -> fingerprint its inputs -> same as for a stored result? -> use that
//!                                          -> else run it over the aggregate cache, and store it
//! ```
//!
//! Invariant: a materialized view has the rows that its query would give now. Everything that is
//! stored is a cache, keyed by the exact files that it came from, so nothing is ever invalidated.

mod fingerprint;
mod small_inputs;
mod store;

use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::logical_expr::{LogicalPlanBuilder, ident};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::sqlparser::ast::Query;
use parking_lot::Mutex;

pub(super) use self::store::Rows;
use self::store::{ResultWriter, StoredResult, ViewStore};
use super::attempt::Attempt;
use super::params::Params;
use super::planner::rebind::Planning;
use super::planner::{Bound, Planned, Request};
use super::remote::Remote;
use super::session::Session;
use super::statement::Statement;
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::NoteKind;
use crate::common::units::unique_names;
use crate::exec::aggregate_cache::{AggregateCache, is_reused};
use crate::exec::shared_subplan::SharedTable;
use crate::optimizer::logical::tie_break;
use crate::sql::ast::build;
use crate::sql::types::logical::LogicalTypes;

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

impl Refresh {
    pub(super) fn aggregate_cache(&self) -> AggregateCache {
        self.store.aggregate_cache()
    }

    pub(super) fn set_obstacle(&self, obstacle: Option<String>) {
        self.findings.lock().obstacle = obstacle;
    }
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
pub(super) type ViewSummaries = Arc<Mutex<Vec<String>>>;

impl Session {
    /// CREATE MATERIALIZED VIEW, up to the point where the view is defined: computes its rows.
    pub(super) async fn populate_view(
        &self,
        name: &str,
        query: Query,
        attempt: &Attempt,
    ) -> Result<()> {
        let (_, findings) = self.refresh(name, query, attempt).await?;
        if let Some(recomputation) = findings.recomputation() {
            attempt
                .notes
                .add(NoteKind::NotKept, format!("materialized view `{name}` {recomputation}"));
        }
        Ok(())
    }

    /// REFRESH MATERIALIZED VIEW.
    pub(super) async fn refresh_view(&self, name: &str, attempt: &Attempt) -> Result<Planned> {
        self.view_rows(name, attempt).await.map(|_| Planned::done())
    }

    /// The current rows of the materialized view with this lower-case name.
    pub(super) async fn view_rows(
        &self,
        name: &str,
        attempt: &Attempt,
    ) -> Result<(Rows, LogicalTypes)> {
        let query = self.materialized_query(name)?;
        match &attempt.view_summaries {
            Some(summaries) => self.explain_view(name, query, summaries, attempt).await,
            None => self
                .refresh(name, query, attempt)
                .await
                .map(|(rows, findings)| (rows, findings.logical_types)),
        }
    }

    /// Deletes what is stored for a view.
    pub(super) fn discard_view_store(&self, name: &str) {
        self.view_store(name).remove();
    }

    fn materialized_query(&self, name: &str) -> Result<Query> {
        match self.view_definition(name) {
            Some(view) if view.is_materialized => Ok(view.query),
            Some(_) => Err(Error::sql(format!("view `{name}` is not materialized"))
                .hint("an ordinary view is always computed from its files, and needs no refresh")),
            None => Err(Error::sql(format!("materialized view `{name}` does not exist"))
                .with_code(ErrorCode::UndefinedTable)),
        }
    }

    fn view_store(&self, name: &str) -> ViewStore {
        let temporary = self.shared.engine.spill_directory.path();
        ViewStore::new(
            self.catalog_cache_directory().as_deref().unwrap_or(temporary),
            temporary,
            name,
        )
    }

    /// The statement that refreshes a view, and the session that runs it.
    fn refresh_statement(
        &self,
        name: &str,
        query: Query,
        is_explained: bool,
    ) -> (Session, Statement, Arc<Refresh>) {
        let (store, findings) = (self.view_store(name), Mutex::default());
        let refresh = Arc::new(Refresh { store, is_explained, findings });
        let mut statement = Statement::new(build::statement(query), "".into());
        statement.refresh = Some(Arc::clone(&refresh));
        (Session { reuses: true, ..self.clone() }, statement, refresh)
    }

    async fn refresh(
        &self,
        name: &str,
        query: Query,
        attempt: &Attempt,
    ) -> Result<(Rows, Findings)> {
        let (session, statement, refresh) = self.refresh_statement(name, query, false);
        let _paused = attempt.clock.pause();
        let mut stream = session.start_nested(statement, &Params::new(), attempt).await?;
        let mut findings = std::mem::take(&mut *refresh.findings.lock());
        let rows = match findings.stored.take() {
            Some(StoredResult { rows, notes }) => {
                // Dropping a stream before its end would cancel the outer statement.
                stream.collect_async().await?;
                notes.into_iter().for_each(|(kind, message)| attempt.notes.add(kind, message));
                rows
            }
            None => {
                let mut writer = ResultWriter::new(&refresh.store, table_schema(stream.schema()));
                while let Some(batch) = stream.next_batch().await? {
                    writer.write(&batch)?;
                }
                let notes = stream.notes().list();
                notes.iter().for_each(|note| attempt.notes.add(note.kind, &note.message));
                attempt.notes.absorb_statement_counts(stream.notes());
                writer.finish(findings.key.as_deref(), notes)?
            }
        };
        refresh.store.flush();
        Ok((rows, findings))
    }

    /// The stored rows of a view if they are current, and otherwise the plan that would refresh it.
    async fn explain_view(
        &self,
        name: &str,
        query: Query,
        summaries: &ViewSummaries,
        attempt: &Attempt,
    ) -> Result<(Rows, LogicalTypes)> {
        let (session, statement, refresh) = self.refresh_statement(name, query, true);
        session.run_nested(statement, &Params::new(), attempt).await?;
        let findings = std::mem::take(&mut *refresh.findings.lock());
        let upkeep =
            findings.recomputation().unwrap_or_else(|| "is maintained incrementally".into());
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
    pub(super) async fn plan_refresh(
        &self,
        refresh: &Arc<Refresh>,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        // The aggregate cache is local.
        attempt.remote = Remote::default();
        attempt.refresh = Some(Arc::clone(refresh));
        // It remains if there is no aggregate cache.
        refresh.set_obstacle(Some("its partial aggregates cannot be cached".into()));
        attempt.view_summaries = refresh.is_explained.then(ViewSummaries::default);
        let mut statement = request.statement.parsed.clone();
        self.resolve_table_case(&mut statement);
        self.plan_with(&statement, request, attempt, async |attempt, bound| {
            self.plan_view_query(refresh, bound, attempt).await
        })
        .await
    }

    async fn plan_view_query(
        &self,
        refresh: &Refresh,
        bound: &Bound<'_>,
        attempt: &Attempt,
    ) -> Planning<Planned> {
        let statement = &bound.statement;
        let (query, logical_types) = self.logical_with_types(statement, attempt).await?;
        let query = tie_break::break_ties(query, attempt.ties)?;
        // This comes first, because it settles which files are read.
        let plan = self.runnable(&query, bound.keeps_order, attempt).await?;
        let planned = Planned::from_plan(Arc::clone(&plan), bound.headers.clone());
        let volatility = self.find_volatility(statement, &query)?;
        let key = match volatility {
            Some(_) => None,
            None => self.fingerprint(statement, &query, &attempt.sources).await?,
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
        Ok(if refresh.is_explained || findings.stored.is_some() {
            Planned::done()
        } else {
            planned
        })
    }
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
