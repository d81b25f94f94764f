//! Planning: from a parsed statement to a physical plan, with its datasets open.
//!
//! ```text
//! parameters -> bind (locations, views) -> open datasets -> spell names -> DataFusion -> Planned
//! ```

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::{ScalarValue, SchemaError, TableReference};
use datafusion::error::DataFusionError;
use datafusion::execution::SendableRecordBatchStream;
use datafusion::execution::memory_pool::MemoryPool;
use datafusion::execution::session_state::{SessionState, SessionStateBuilder};
use datafusion::logical_expr::{DdlStatement, LogicalPlan, Statement as LogicalStatement};
use datafusion::physical_plan::{ExecutionPlan, collect_partitioned, execute_stream};
use datafusion::prelude::{SessionConfig, SessionContext};
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{
    Expr, ObjectName, ObjectType, Query, Statement as SqlStatement,
};
use futures::StreamExt;
use futures::future::BoxFuture;

use super::answer::{Answer, AnswerKind};
use super::attempt::Attempt;
use super::params::{self, Params};
use super::preserve_order::comes_in_order;
use super::session::{Session, Statement, reads_stdin, source_key};
use super::settings::{self, Settings};
use super::statements::copy::Target;
use super::statements::dml::{is_in_memory, scan_of};
use crate::common::error::{Error, ErrorKind, Place, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::dataset::provider::{DatasetTable, FILE_ROW_NUMBER, FILENAME};
use crate::dataset::schema_merge::TypeMismatches;
use crate::dataset::table_functions::{check, files, sniff};
use crate::dataset::{Dataset, OpenRequest};
use crate::exec::aggregate_cache;
use crate::exec::ordered_coalesce::{first_rows, in_turn};
use crate::exec::progress::RemoteProgress;
use crate::exec::shared_subplan::SharedTable;
use crate::exec::stage_graph::{Exchange, Run};
use crate::explain::stages;
use crate::formats::csv::dialect::Ragged;
use crate::formats::csv::reject::OnError;
use crate::optimizer;
use crate::optimizer::analyzer::normalize_zero;
use crate::optimizer::logical::common_subplan;
use crate::optimizer::logical::tie_break::{self, Ties};
use crate::optimizer::physical::spill_plan::{frugal, whole_sorts};
use crate::optimizer::workarounds::aggregate_dynamic_filter;
use crate::optimizer::workarounds::window_string_view::{self, Windows};
use crate::sql::binder::identifiers::view_key;
use crate::sql::binder::tables::{Purpose, Source};
use crate::sql::binder::{ambiguous_columns, identifiers, tables};
use crate::sql::desugar::Lookups;
use crate::sql::error_span::WrittenCasts;
use crate::sql::parser::ExplainView;
use crate::sql::statement::prepare::PreparedAction;
use crate::sql::statement::{external_table, prepare, summarize};
use crate::sql::{complexity_limits, desugar, macros, type_planner, unsupported};

/// Statements within each other, at most.
const ANSWERS_MAX: usize = 16;
/// SUMMARIZE keeps all values of files up to this length, for exact quantiles.
const SUMMARIZED_LEN_MAX_BYTES: u64 = 32 << 20;

/// What a statement came to before any row is out.
pub(crate) struct Planned {
    pub(super) kind: AnswerKind,
    pub(super) schema: SchemaRef,
    /// What makes the rows; its columns take their names from `schema`.
    pub(super) plan: Option<Arc<dyn ExecutionPlan>>,
    pub(super) ready: Vec<RecordBatch>,
    /// Where the rows go, if they are not the answer.
    pub(super) target: Option<Target>,
}

impl Session {
    /// From the parsed statement to a physical plan.
    pub(super) async fn plan(
        &self,
        statement: &Statement,
        params: &Params,
        attempt: &mut Attempt,
    ) -> Result<Planned> {
        if let Some(action) = prepare::action(&statement.parsed) {
            let Some(parsed) = self.prepared(action)? else { return Ok(nothing()) };
            let text = Arc::clone(&statement.text);
            let inner = Statement {
                parsed,
                view: ExplainView::default(),
                summarize: false,
                text,
                ..*statement
            };
            return Box::pin(self.plan(&inner, params, attempt)).await;
        }
        let mut may_replace = true;
        let mut parsed = match &statement.parsed {
            DfStatement::CreateExternalTable(table) => external_table::as_view(table)?,
            parsed => match crate::sql::statement::copy::of_created(parsed)? {
                Some((copy, replaces)) => {
                    may_replace = replaces;
                    copy
                }
                None => parsed.clone(),
            },
        };
        let mut written = None;
        if let DfStatement::Explain(explain) = &mut parsed {
            written = crate::explain::take_written(&mut explain.statement)?;
        }
        let (mut target, mut into) = (None, Vec::new());
        if let DfStatement::CopyTo(copy) = &parsed {
            let (mut found, query) = Target::of(copy, self.places())?;
            found.check_free(may_replace)?;
            (target, parsed) = (Some(found), query);
        }
        identifiers::spell_tables(&mut parsed, &self.table_names());
        if target.is_none()
            && let Some(insertion) = self.insertion(&parsed, attempt).await?
        {
            (target, into, parsed) = (Some(insertion.target), insertion.into, insertion.query);
        }
        if let Some((old, new)) = crate::sql::statement::dml::renamed(&parsed) {
            self.rename(&old, &new).await?;
            return Ok(nothing());
        }
        let altered = crate::sql::statement::dml::as_new_table(&mut parsed)?;
        let change = crate::sql::statement::dml::as_query(&mut parsed)?;
        let altered_name = altered.as_ref().map(|altered| &altered.table);
        if let Some(table) = altered_name.or(change.as_ref().map(|change| &change.table))
            && self.view(&table.to_lowercase()).is_some()
        {
            return Err(super::statements::dml::not_a_table(table));
        }
        if let Some(altered) = &altered {
            self.check_altered(altered).await?;
        }
        let clock = attempt.clock.clone();
        let running = clock.run();
        let headers = headers(&parsed);
        if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
            if let Some(limited) = type_planner::limited_text(sql) {
                let found = format!("{limited} is VARCHAR here: texts of any length are kept");
                attempt.notes.add(NoteKind::Widened, found);
            }
            // Before macros and sugar make something else of them.
            desugar::name_parts(sql);
        }
        self.expand_macros(&mut parsed)?;
        if let Some(value) = macros::computed_value(&mut parsed) {
            let answer = self.answer_of(&format!("SELECT ({value})"), params, attempt).await?;
            *value = desugar::literal(&first_value(&answer)?)?;
        }
        if let Some(done) = self.view_statement(&parsed)? {
            self.check_view(&parsed, attempt).await?;
            clock.check()?;
            attempt.stop.gate.pass()?;
            done();
            return Ok(nothing());
        }
        if let Some(described) = self.shown_table(&parsed)? {
            parsed = described;
        }
        if let Some(sql) = self.created(&parsed).await? {
            return named(&["sql"], vec![vec![sql]]);
        }
        if is_show_tables(&parsed) {
            let mut names = self.table_names();
            // The shell's name for the last result.
            names.retain(|name| name != "_");
            return named(&["name"], vec![names]);
        }
        self.bind_params(&mut parsed, params)?;
        attempt.sources = self.bind(&mut parsed)?;
        if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
            complexity_limits::check_copies(sql, self.settings().planning_limit)?;
        }
        attempt.casts =
            WrittenCasts::of(&parsed, &statement.text, |written| self.parse_type(written));
        let own = self.columns_by_table(&parsed).await;
        identifiers::unify(&mut parsed, &own);
        let tables = self.open(&parsed, attempt).await?;
        if let Some(target) = &mut target {
            let tables = tables.iter().filter_map(|table| table.provider.downcast_ref());
            target.reads(tables.map(|table: &DatasetTable| table.dataset().as_ref()));
        }
        let columns = self.columns(&parsed, &tables).await;
        let hidden =
            tables.iter().map(|table| (table.name.clone(), table.hidden.clone())).collect();
        identifiers::spell(&mut parsed, columns.iter().map(String::as_str), &hidden);
        let len_bytes: u64 = tables.iter().map(OpenTable::len_bytes).sum();
        let _registered = Registered::new(&self.shared.context, tables)?;
        let counts_rows = self.desugar(&mut parsed, statement.summarize, attempt)?;
        if statement.summarize {
            parsed = self.summary(parsed, len_bytes, &attempt.notes).await?;
        }
        let headers = headers.filter(|_| !statement.summarize);
        if let DfStatement::Explain(explain) = &parsed
            && !explain.options.verbose
            && explain.options.format.is_none()
        {
            let inner = *explain.statement.clone();
            drop(running);
            let (analyze, view) = (explain.options.analyze, statement.view);
            return self.explain(inner, analyze, view, written, attempt).await;
        }
        let has_query = !matches!(identifiers::sql_of_mut(&mut parsed),
            Some(SqlStatement::CreateTable(table)) if table.query.is_none());
        let state = self.shared.context.state();
        let logical = logical_plan(&state, parsed).await?;
        clock.check()?;
        unsupported::check_plan(&logical)?;
        check_sample(&logical, attempt)?;
        if let LogicalPlan::DescribeTable(describe) = &logical {
            return described(&describe.schema);
        }
        check_setting(&logical)?;
        if !is_query(&logical) {
            let logical = self.with_rows_computed(logical, has_query, counts_rows, attempt).await?;
            drop(running);
            return self.done(logical, attempt).await;
        }
        if let Some(change) = &change {
            drop(running);
            return self.change(change, logical, attempt).await;
        }
        let logical = tie_break::broken(logical, attempt.ties)?;
        let logical = match &target {
            Some(target) => target.shaped(logical, &into, headers.as_deref(), &attempt.notes)?,
            None => logical,
        };
        let physical = self.runnable(&logical, counts_rows, attempt).await?;
        // Columns that were made for a folder have its names.
        let headers = headers.filter(|_| !target.as_ref().is_some_and(Target::has_columns));
        let schema = with_headers(&physical.schema(), headers);
        let plan = Some(physical);
        Ok(Planned { kind: AnswerKind::Rows, schema, plan, ready: Vec::new(), target })
    }

    /// Puts plain SQL in the place of sugar; true if the statement counts rows as they stand in their files.
    fn desugar(
        &self,
        parsed: &mut DfStatement,
        is_described: bool,
        attempt: &Attempt,
    ) -> Result<bool> {
        let Some(sql) = identifiers::sql_of_mut(parsed) else { return Ok(false) };
        let state = self.shared.context.state();
        let columns_of = |query: Query| {
            let query = DfStatement::Statement(Box::new(SqlStatement::Query(Box::new(query))));
            // The tables are open: nothing is waited for.
            let plan = pollster::block_on(state.statement_to_plan(query))?;
            Ok(plan.schema().fields().iter().map(|field| field.name().clone()).collect())
        };
        // Within a task, what waits here would never get a new share of its time.
        let values_of = |query: Query| {
            pollster::block_on(tokio::task::unconstrained(self.literals(query, attempt)))
        };
        let is_aggregate = |name: &str| state.aggregate_functions().contains_key(name);
        let is_scalar = |name: &str| {
            state.scalar_functions().contains_key(name)
                && !is_aggregate(name)
                && !state.window_functions().contains_key(name)
        };
        let is_volatile = |name: &str| {
            let function = state.scalar_functions().get(name);
            function.is_some_and(|function| {
                function.signature().volatility == datafusion::logical_expr::Volatility::Volatile
            })
        };
        let lookups = Lookups {
            columns: &columns_of,
            is_aggregate: &is_aggregate,
            is_scalar: &is_scalar,
            is_volatile: &is_volatile,
            values: &values_of,
        };
        if is_described || matches!(sql, SqlStatement::Explain { .. }) {
            desugar::name_described(sql);
        }
        desugar::rewrite(sql, lookups)
    }

    /// What SUMMARIZE asks about a query over files of some length.
    async fn summary(
        &self,
        parsed: DfStatement,
        len_bytes: u64,
        notes: &Notes,
    ) -> Result<DfStatement> {
        let query = parsed.to_string();
        let plan = self.shared.context.state().statement_to_plan(parsed).await?;
        // Nobody knows how long a series is.
        let is_series = ["range(", "generate_series("].iter().any(|call| query.contains(call));
        let is_small = len_bytes <= SUMMARIZED_LEN_MAX_BYTES && !is_series;
        if !is_small {
            notes.add(NoteKind::Rounded, "quantiles are estimated: the data is large");
        }
        let about = summarize::query(&query, plan.schema().as_arrow(), is_small);
        Ok(crate::sql::parser::parse(&about)?.remove(0).statement)
    }

    /// Does what is no query: tables of the session, their rows, settings.
    async fn done(&self, logical: LogicalPlan, attempt: &Attempt) -> Result<Planned> {
        attempt.clock.check()?;
        if matches!(&logical, LogicalPlan::Dml(change) if !is_in_memory(&change.target)) {
            // The table of a program takes rows as they come.
            return Ok(rows_or_nothing(self.runnable(&logical, false, attempt).await?));
        }
        attempt.stop.gate.pass()?;
        let (state, logical) =
            self.shared.context.execute_logical_plan(logical).await?.into_parts();
        Ok(rows_or_nothing(with_partitions(state, 1).create_physical_plan(&logical).await?))
    }

    /// Runs the query of a CREATE TABLE or INSERT as any other, and puts its rows in its place. DataFusion would drop
    /// the old table first, and knows neither our plans nor our limits.
    async fn with_rows_computed(
        &self,
        mut logical: LogicalPlan,
        has_query: bool,
        counts_rows: bool,
        attempt: &Attempt,
    ) -> Result<LogicalPlan> {
        let is_insertion = matches!(logical, LogicalPlan::Dml(_));
        let rows = match &mut logical {
            LogicalPlan::Ddl(DdlStatement::CreateMemoryTable(table))
                if has_query
                    && (table.or_replace
                        || !self.shared.context.table_exist(table.name.clone())?) =>
            {
                &mut table.input
            }
            LogicalPlan::Dml(insertion) if is_in_memory(&insertion.target) => &mut insertion.input,
            _ => return Ok(logical),
        };
        let query = tie_break::broken(rows.as_ref().clone(), attempt.ties)?;
        // Of a table, the order shows later.
        let physical =
            self.runnable(&query, counts_rows || attempt.ties == Ties::All, attempt).await?;
        let (schema, parts) = (physical.schema(), self.collected(physical, attempt).await?);
        *rows =
            Arc::new(scan_of(&schema, &if is_insertion { vec![parts.concat()] } else { parts })?);
        Ok(logical)
    }

    /// What runs for a query, with as many tasks as the order of its rows allows.
    async fn runnable(
        &self,
        logical: &LogicalPlan,
        keeps_order: bool,
        attempt: &Attempt,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let state = self.shared.context.state();
        // One task reads files in their order.
        let in_order = keeps_order || comes_in_order(logical, attempt.ties);
        let state = match state.config().target_partitions() {
            _ if in_order => with_partitions(state, 1),
            // DataFusion merges only what it has cut into partitions.
            1 if attempt.sorts_joins => with_partitions(state, 2),
            _ => state,
        };
        let mut physical = self.physical(state, logical, attempt).await?;
        if !attempt.remote.is_set() {
            physical = if in_order { in_turn(physical)? } else { first_rows(physical)? };
        }
        Ok(physical)
    }

    /// Keeps or forgets a prepared statement, or gives the one to run.
    fn prepared(&self, action: PreparedAction) -> Result<Option<DfStatement>> {
        let mut known = self.shared.prepared.lock();
        let unknown = |name: &str| {
            Error::sql(format!("no prepared statement is called {name}"))
                .hint(format!("PREPARE {name} AS SELECT ..."))
        };
        match action {
            PreparedAction::Keep(name, prepared) => {
                known.insert(name, *prepared);
            }
            PreparedAction::Forget(None) => known.clear(),
            PreparedAction::Forget(Some(name)) => {
                known.remove(&name).ok_or_else(|| unknown(&name))?;
            }
            PreparedAction::Run(name, values) => {
                let prepared = known.get(&name).ok_or_else(|| unknown(&name))?;
                return prepared.with(&values).map(Some);
            }
        }
        Ok(None)
    }

    /// From a query to what runs; with kept partial aggregates if the session asks for it.
    async fn physical(
        &self,
        state: SessionState,
        logical: &LogicalPlan,
        attempt: &Attempt,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut config = state.config().clone();
        let options = config.options_mut();
        options.optimizer.prefer_hash_join &= !attempt.sorts_joins;
        // A function of the user's may go by the name of one that answers were kept of.
        let may_reuse =
            !attempt.remote.is_set() && !self.shared.has_own_functions.load(Ordering::Relaxed);
        let is_on = may_reuse
            && options.extensions.get::<Settings>().is_some_and(|settings| settings.reuse);
        let reuses = is_on || may_reuse && self.reuses;
        let fragments = self.shared.engine.options.fragments.clone().filter(|_| reuses);
        let fragments = fragments.map(|kept| if self.reuses { kept.by_file() } else { kept });
        if is_on && fragments.is_none() {
            return Err(Error::usage(
                "swath.reuse is on, but there is no folder to keep anything in",
            )
            .hint("start with --reuse, or set XDG_CACHE_HOME; in a program: builder.reuse(dir)"));
        }
        // A filter that one task sets for another would change what a file gives.
        options.optimizer.enable_aggregate_dynamic_filter_pushdown &= fragments.is_none();
        options.optimizer.enable_topk_dynamic_filter_pushdown &= fragments.is_none();
        let time_zone = format!("{:?}", options.execution.time_zone);
        let paused = attempt.clock.pause();
        let state = attempt.remote.planning(reconfigured(state, config)).await?;
        drop(paused);
        let mut state = attempt.clock.watch(state);
        let mut logical = state.optimize(logical).map_err(not_decorrelated)?;
        let are_bounds = aggregate_dynamic_filter::are_bounds(&logical)?;
        let joins_doubles = normalize_zero::joins_doubles(&logical)?;
        if !are_bounds || joins_doubles {
            let mut config = state.config().clone();
            let optimizer = &mut config.options_mut().optimizer;
            optimizer.enable_aggregate_dynamic_filter_pushdown &= are_bounds;
            optimizer.enable_join_dynamic_filter_pushdown &= !joins_doubles;
            state = reconfigured(state, config);
        }
        let is_here = fragments.is_none() && !attempt.remote.is_set();
        let is_own = is_here && !self.shared.engine.options.plain_plans;
        // What is computed once stays in memory.
        if is_own && !attempt.uses_spill_plan {
            let shared = with_shared_aggregates(&state, logical).await;
            logical = shared.map_err(not_decorrelated)?;
        }
        if is_own {
            let which = if attempt.uses_spill_plan { Windows::Any } else { Windows::OverAllRows };
            logical = window_string_view::copied(logical, which)?;
        }
        let mut physical = state.query_planner().create_physical_plan(&logical, &state).await;
        if physical.as_ref().is_err_and(is_unmet) {
            // Where rows cannot be dealt as its operators ask, one task has all of them.
            let state = with_partitions(state, 1);
            physical = state.query_planner().create_physical_plan(&logical, &state).await;
        }
        let physical = match physical.map_err(not_decorrelated)? {
            physical if !attempt.uses_spill_plan => physical,
            physical if attempt.remote.is_set() => whole_sorts(physical)?,
            physical => frugal(physical, &self.shared.engine.environment.disk_manager)?,
        };
        match fragments {
            Some(fragments) => {
                let reused =
                    aggregate_cache::reuse(physical, &fragments, &time_zone, &attempt.notes)?;
                // What nothing can be kept of runs as ever.
                match self.shared.engine.options.plain_plans || aggregate_cache::is_reused(&reused)?
                {
                    true => Ok(reused),
                    false => Ok(optimizer::grouped(reused)?),
                }
            }
            None if is_own => Ok(optimizer::grouped(physical)?),
            None => Ok(physical),
        }
    }

    /// Runs a query on the open tables of a statement; the first column of its result as literals.
    async fn literals(&self, query: Query, attempt: &Attempt) -> Result<Vec<Expr>> {
        let query = DfStatement::Statement(Box::new(SqlStatement::Query(Box::new(query))));
        let state = self.shared.context.state();
        let logical = state.statement_to_plan(query).await?;
        let mut values = Vec::new();
        for batch in self.rows(state, &logical, attempt).await? {
            for row in 0..batch.num_rows() {
                values.push(ScalarValue::try_from_array(batch.column(0), row)?);
            }
        }
        values.iter().map(desugar::literal).collect()
    }

    /// All rows of a query on the open tables of a statement, in the order in which they stand there.
    pub(super) async fn rows_in_order(
        &self,
        logical: &LogicalPlan,
        attempt: &Attempt,
    ) -> Result<Vec<RecordBatch>> {
        self.rows(with_partitions(self.shared.context.state(), 1), logical, attempt).await
    }

    async fn rows(
        &self,
        state: SessionState,
        logical: &LogicalPlan,
        attempt: &Attempt,
    ) -> Result<Vec<RecordBatch>> {
        let physical = self.physical(state, logical, attempt).await?;
        Ok(self.collected(physical, attempt).await?.concat())
    }

    /// Runs a plan while its statement is planned; the batches of each of its partitions.
    async fn collected(
        &self,
        physical: Arc<dyn ExecutionPlan>,
        attempt: &Attempt,
    ) -> Result<Vec<Vec<RecordBatch>>> {
        // It is no part of planning, and may take long.
        let _paused = attempt.clock.pause();
        let placed = self.placed(physical, attempt).await?;
        let batches = collect_partitioned(placed, self.shared.context.task_ctx());
        attempt.stop.bounded(async { Ok(batches.await?) }).await
    }

    /// The answer of a statement that stands within another one.
    fn answer_of<'a>(
        &'a self,
        sql: &'a str,
        params: &'a Params,
        attempt: &'a Attempt,
    ) -> BoxFuture<'a, Result<Answer>> {
        Box::pin(async move {
            if self.depth > ANSWERS_MAX {
                return Err(Error::sql(format!("{sql} is made of itself")));
            }
            let inner = Session { depth: self.depth + 1, ..self.clone() };
            let _paused = attempt.clock.pause();
            let nothing = || Error::sql(format!("{sql} is no statement"));
            let statement = self.parse(sql)?.pop().ok_or_else(nothing)?;
            let started = inner.start(statement, params.clone(), attempt.stop.handle.clone()).await;
            let answer = match started {
                Ok(answer) => answer.collect_async().await,
                Err(error) => Err(error),
            };
            // A place in this text is none in the one around it.
            let answer = answer.map_err(|error| match error.place() {
                Some(Place::Sql { .. }) => error.without_place(),
                _ => error,
            })?;
            answer
                .notes()
                .iter()
                .for_each(|note| attempt.notes.add(note.kind, note.message.clone()));
            Ok(answer)
        })
    }

    /// Puts what macros stand for in their place.
    pub(super) fn expand_macros(&self, parsed: &mut DfStatement) -> Result<()> {
        let Some(sql) = identifiers::sql_of_mut(parsed) else { return Ok(()) };
        // What a macro names is looked up when it is called.
        if matches!(sql, SqlStatement::CreateMacro { .. } | SqlStatement::CreateFunction(_)) {
            return Ok(());
        }
        let macros = self.shared.macros.lock().clone();
        let state = self.shared.context.state();
        let is_aggregate = |name: &str| {
            state.aggregate_functions().contains_key(name)
                || state.window_functions().contains_key(name)
        };
        macros::expand(sql, &macros, &is_aggregate)
    }

    /// Puts values in the place of parameters; those that are not given may be variables.
    pub(super) fn bind_params(&self, parsed: &mut DfStatement, params: &Params) -> Result<()> {
        let macros = self.shared.macros.lock();
        params::bind(parsed, params, |name| macros::variable_value(&macros, name))
    }

    /// The query of a view, by lower-case name.
    pub(super) fn view(&self, name: &str) -> Option<Query> {
        self.shared.views.lock().get(name).cloned()
    }

    /// Replaces the locations in a statement by tables, and views by their queries.
    pub(super) fn bind(&self, parsed: &mut DfStatement) -> Result<Vec<Source>> {
        let shared = &self.shared;
        tables::bind(
            parsed,
            tables::Context {
                table_exists: &|name| {
                    shared.context.table_exist(TableReference::bare(name)).unwrap_or(false)
                },
                view: &|name| self.view(name),
                rejecting: &|locations| shared.rejecting.lock().get(locations).cloned(),
                defaults: &shared.engine.options.csv_options,
                parse_type: &|text| self.parse_type(text),
                next_id: &mut || shared.engine.next_id.fetch_add(1, Ordering::Relaxed),
            },
        )
    }

    /// Reads a type's name as SQL does.
    fn parse_type(&self, text: &str) -> Result<DataType> {
        let unknown = || {
            Error::sql(format!("no type named {text}"))
                .hint("for example BIGINT, DOUBLE, DECIMAL(10,2), VARCHAR, DATE, TIMESTAMP")
        };
        let state = self.shared.context.state();
        let schema = datafusion::common::DFSchema::empty();
        let cast = state
            .create_logical_expr(&format!("CAST(NULL AS {text})"), &schema)
            .map_err(|_| unknown())?;
        use datafusion::logical_expr::ExprSchemable;
        cast.get_type(&schema)
            .map(|data_type| crate::formats::parquet::viewed(&data_type))
            .map_err(|_| unknown())
    }

    /// Opens the datasets of a statement.
    async fn open(&self, parsed: &DfStatement, attempt: &Attempt) -> Result<Vec<OpenTable>> {
        // Columns that other tables spell in their own way keep that spelling.
        let mut spelling: HashMap<String, String> = self
            .columns(parsed, &[])
            .await
            .into_iter()
            .map(|column| (column.to_lowercase(), column))
            .collect();
        // What cannot be tried twice, or joins by all columns of a name.
        if reads_stdin(&attempt.sources) || parsed.to_string().contains(" NATURAL ") {
            attempt.seen.see_all();
        }
        let mentioned = identifiers::mentioned(parsed);
        let mut tables = Vec::with_capacity(attempt.sources.len());
        for source in &attempt.sources {
            let table = match source.purpose {
                Purpose::Answer => {
                    let sql = source.locations.join("");
                    let answer = self.answer_of(&sql, &Params::new(), attempt).await?;
                    let batches = vec![answer.batches().to_vec()];
                    let provider = MemTable::try_new(Arc::clone(answer.schema()), batches)?;
                    let (name, provider) = (source.table.clone(), Arc::new(provider));
                    OpenTable { name, provider, hidden: Vec::new() }
                }
                _ => self.open_one(&mentioned, source, &spelling, attempt).await?,
            };
            for field in table.provider.schema().fields() {
                spelling.entry(field.name().to_lowercase()).or_insert_with(|| field.name().clone());
            }
            tables.push(table);
        }
        Ok(tables)
    }

    pub(super) async fn open_one(
        &self,
        mentioned: &HashSet<String>,
        source: &Source,
        spelling: &HashMap<String, String>,
        attempt: &Attempt,
    ) -> Result<OpenTable> {
        let csv = &source.options.format.csv;
        if source.purpose == Purpose::Read
            && (csv.on_error != OnError::Error || csv.ragged == Ragged::Reject)
        {
            self.shared.rejecting.lock().insert(source.locations.clone(), source.options.clone());
        }
        let mut source = source.clone();
        let mut hidden = Vec::new();
        let options = &mut source.options;
        for (name, wanted) in
            [(FILENAME, &mut options.filename), (FILE_ROW_NUMBER, &mut options.file_row_number)]
        {
            if !*wanted && mentioned.contains(name) {
                *wanted = true;
                hidden.push(name.to_string());
            }
        }
        let shared = Arc::clone(&self.shared);
        // What is found out about files is the answer, not something to note beside it.
        let notes = match source.purpose {
            Purpose::Read | Purpose::Rejects => attempt.notes.clone(),
            _ => Notes::default(),
        };
        if matches!(source.purpose, Purpose::Rejects | Purpose::Check) {
            source.options.format.csv.on_error = OnError::Reject;
        }
        // Who asks about files means all of them.
        let mentioned = match source.purpose {
            Purpose::Read => mentioned.clone(),
            _ => HashSet::new(),
        };
        let (spelling, in_flight, seen) =
            (spelling.clone(), attempt.in_flight.clone(), attempt.seen.clone());
        let state = self.shared.context.state();
        let zone = state.config().options().execution.time_zone.clone();
        let zone = zone.filter(|zone| zone != type_planner::UTC).map(Into::into);
        let settings = state.config().options().extensions.get::<Settings>();
        // Fragments know files by how they are read; executors have a memory of their own.
        let keeps_columns = settings
            .is_some_and(|settings| settings.column_cache && !settings.reuse)
            && !self.reuses
            && !attempt.remote.is_set()
            && !shared.engine.options.plain_plans;
        let paused = attempt.clock.pause();
        let opened = tokio::task::spawn_blocking(move || {
            let mut misfits = TypeMismatches::new();
            {
                let known = shared.misfits.lock();
                let met = known.get(&source_key(&source)).into_iter().flatten();
                for met in met.filter(|met| met.is_there()) {
                    misfits.entry(met.column.clone()).or_default().push(met.text.clone());
                }
            }
            let dataset = Dataset::open(OpenRequest {
                id: source.id,
                locations: &source.locations,
                options: source.options.clone(),
                places: &shared.engine.options.places,
                misfits: &misfits,
                spelling: &spelling,
                mentioned: &mentioned,
                seen: &seen,
                layouts: &shared.layouts,
                zone,
                cache: shared.engine.options.cache.as_ref(),
                column_cache: keeps_columns.then(|| shared.engine.column_cache.clone()),
                thread_count: shared.engine.options.thread_count(),
                notes: &notes,
                in_flight: &in_flight,
            })?;
            let thread_count = shared.engine.options.thread_count();
            let table = about_files(source.purpose, &dataset, thread_count)?;
            Ok::<_, Error>((source.table, dataset, table))
        });
        let (name, dataset, table) = opened.await.map_err(|error| {
            Error::new(ErrorKind::Internal, format!("a reader died: {error}"))
        })??;
        drop(paused);
        // A column of that name in the files is theirs.
        hidden.retain(|name| {
            !dataset.columns.iter().any(|column| column.name.eq_ignore_ascii_case(name))
        });
        let provider: Arc<dyn TableProvider> = match table {
            None => Arc::new(DatasetTable::new(Arc::new(dataset))),
            Some(batch) => Arc::new(MemTable::try_new(batch.schema(), vec![vec![batch]])?),
        };
        Ok(OpenTable { name, provider, hidden })
    }

    /// The columns of all tables that a statement names.
    async fn columns(&self, parsed: &DfStatement, opened: &[OpenTable]) -> Vec<String> {
        let mut names: Vec<String> =
            opened.iter().flat_map(|table| names_of(table.provider.as_ref())).collect();
        let own = self.columns_by_table(parsed).await;
        names.extend(own.into_iter().flat_map(|(_, columns)| columns));
        // `s.A`: fields are found by their own spelling, too.
        for table in opened {
            let schema = table.provider.schema();
            schema.fields().iter().for_each(|field| add_fields(field.data_type(), &mut names));
        }
        names
    }

    /// The tables of the session that a statement names, and their columns.
    async fn columns_by_table(&self, parsed: &DfStatement) -> Vec<(String, Vec<String>)> {
        let state = self.shared.context.state();
        let mut tables = Vec::new();
        for reference in state.resolve_table_references(parsed).unwrap_or_default() {
            let name = reference.table().to_string();
            if let Ok(table) = self.shared.context.table_provider(reference).await {
                tables.push((name, names_of(table.as_ref())));
            }
        }
        tables
    }

    async fn explain(
        &self,
        statement: DfStatement,
        analyze: bool,
        view: ExplainView,
        written: Option<String>,
        attempt: &Attempt,
    ) -> Result<Planned> {
        let running = attempt.clock.run();
        let state = self.shared.context.state();
        let logical = logical_plan(&state, statement).await?;
        unsupported::check_plan(&logical)?;
        check_sample(&logical, attempt)?;
        let logical = tie_break::broken(logical, attempt.ties)?;
        let state = if tie_break::need_one_task(&logical, attempt.ties) {
            with_partitions(state, 1)
        } else {
            state
        };
        let mut physical = self.physical(state, &logical, attempt).await?;
        drop(running);
        let options = self.shared.context.copied_config();
        let mut there = attempt.remote.stages(&physical, options.options())?;
        let mut run = None;
        if analyze {
            self.check_scan(&physical)?;
            let elsewhere = RemoteProgress::default();
            physical = attempt.remote.placed(physical, &attempt.notes, &elsewhere).await?;
            let context = self.shared.context.task_ctx();
            let pool = Arc::clone(context.memory_pool());
            run = Some(measured(execute_stream(Arc::clone(&physical), context)?, &pool).await?);
            if let Some(there) = &mut there {
                let measured = elsewhere.measured().into_iter().map(Some);
                there.stages.iter_mut().zip(measured).for_each(|(stage, did)| stage.measured = did);
            }
        }
        if analyze && written.is_some() {
            let message = "nothing was written: EXPLAIN ANALYZE runs the query alone";
            attempt.notes.add(NoteKind::NotWritten, message);
        }
        let stages = || {
            let stages = there.clone();
            let mut stages = stages.unwrap_or_else(|| stages::split(&physical, analyze));
            stages.run = run;
            if let (Some(last), Some(into)) = (stages.stages.last_mut(), written.clone()) {
                last.exchange = Exchange::Write { into };
            }
            stages
        };
        let text = match view {
            ExplainView::Tree if !analyze => crate::explain::draw(&physical, written.as_deref()),
            ExplainView::Tree | ExplainView::Stages => stages::draw(&stages()),
            ExplainView::Json => serde_json::to_string_pretty(&stages())
                .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?,
        };
        let lines = text.lines().map(str::to_string).collect();
        Ok(Planned { kind: AnswerKind::Text, ..named(&["plan"], vec![lines])? })
    }

    /// CREATE VIEW and DROP VIEW are ours: a view opens its locations anew each time.
    fn view_statement(&self, parsed: &DfStatement) -> Result<Option<Box<dyn FnOnce() + Send>>> {
        let DfStatement::Statement(statement) = parsed else { return Ok(None) };
        let shared = Arc::clone(&self.shared);
        let views = move || shared.views.lock().clone();
        let shared = Arc::clone(&self.shared);
        // An external table is one.
        let is_view = |name: &ObjectName| views().contains_key(&view_key(name));
        if let Some((key, made)) = macros::of_statement(statement) {
            let replaces = matches!(
                statement.as_ref(),
                SqlStatement::CreateMacro { or_replace: true, .. }
            ) || matches!(statement.as_ref(), SqlStatement::CreateFunction(made) if made.or_replace);
            let macros = shared.macros.lock();
            if macros.contains_key(&key) && !replaces {
                return Err(Error::sql(format!("a macro named {} exists", key.0))
                    .hint("CREATE OR REPLACE MACRO"));
            }
            drop(macros);
            return Ok(Some(Box::new(move || {
                shared.macros.lock().insert(key, made);
            })));
        }
        match statement.as_ref() {
            SqlStatement::CreateView(view) => {
                let name = view_key(&view.name);
                if views().contains_key(&name) && !view.or_replace && !view.if_not_exists {
                    return Err(Error::sql(format!("a view named {name} exists"))
                        .hint(format!("CREATE OR REPLACE VIEW {name} AS ...")));
                }
                if view.if_not_exists && views().contains_key(&name) {
                    return Ok(Some(Box::new(|| {})));
                }
                if view.materialized {
                    return Err(Error::sql("CREATE MATERIALIZED VIEW is not supported")
                        .hint(format!("CREATE TABLE {name} AS SELECT ...")));
                }
                let query = desugar::view_query(view)?;
                Ok(Some(Box::new(move || {
                    shared.views.lock().insert(name, query);
                })))
            }
            SqlStatement::Drop { object_type, if_exists, names, .. }
                if *object_type == ObjectType::View
                    || *object_type == ObjectType::Table && names.iter().all(is_view) =>
            {
                let names: Vec<String> = names.iter().map(view_key).collect();
                if let Some(missing) = names.iter().find(|name| !views().contains_key(*name))
                    && !if_exists
                {
                    return Err(Error::sql(format!("no view named {missing}")));
                }
                Ok(Some(Box::new(move || {
                    let mut views = shared.views.lock();
                    views.retain(|name, _| !names.contains(name));
                })))
            }
            SqlStatement::DropFunction(drop) => {
                let names: Vec<String> = drop
                    .func_desc
                    .iter()
                    .map(|made| made.name.to_string().trim_matches('"').to_lowercase())
                    .collect();
                let is_ours = {
                    let macros = shared.macros.lock();
                    names.iter().all(|name| macros.keys().any(|(known, _)| known == name))
                };
                Ok(is_ours.then(|| -> Box<dyn FnOnce() + Send> {
                    Box::new(move || {
                        let mut macros = shared.macros.lock();
                        macros.retain(|(name, _), _| !names.contains(name));
                    })
                }))
            }
            _ => Ok(None),
        }
    }

    /// `SHOW t`, where a table has that name, as DESCRIBE.
    fn shown_table(&self, parsed: &DfStatement) -> Result<Option<DfStatement>> {
        let DfStatement::Statement(statement) = parsed else { return Ok(None) };
        let SqlStatement::ShowVariable { variable } = statement.as_ref() else { return Ok(None) };
        let [name] = &variable[..] else { return Ok(None) };
        let tables = self.table_names();
        let Some(table) = tables.iter().find(|table| table.eq_ignore_ascii_case(&name.value))
        else {
            return Ok(None);
        };
        let sql = format!("DESCRIBE \"{}\"", table.replace('"', "\"\""));
        Ok(crate::sql::parser::parse(&sql)?.pop().map(|parsed| parsed.statement))
    }

    /// `SHOW CREATE TABLE t` and `SHOW CREATE VIEW v`: the statement that makes one like it.
    async fn created(&self, parsed: &DfStatement) -> Result<Option<String>> {
        let DfStatement::Statement(statement) = parsed else { return Ok(None) };
        let SqlStatement::ShowCreate { obj_name, .. } = statement.as_ref() else { return Ok(None) };
        let key = view_key(obj_name);
        let shown = |name: &str| match crate::sql::parser::is_plain_name(name) {
            true => name.to_string(),
            false => crate::sql::ast::build::name(name).to_string(),
        };
        if let Some(query) = self.view(&key) {
            return Ok(Some(format!("CREATE VIEW {} AS {query}", shown(&key))));
        }
        let tables = self.table_names();
        let Some(table) = tables.iter().find(|table| table.to_lowercase() == key) else {
            return Ok(None);
        };
        let provider = self.shared.context.table_provider(TableReference::bare(&**table)).await?;
        let schema = provider.schema();
        let columns = schema.fields().iter().map(|field| {
            format!(
                "{} {}",
                shown(field.name()),
                crate::common::sql_type::sql_type_name(field.data_type())
            )
        });
        let columns = columns.collect::<Vec<_>>().join(", ");
        Ok(Some(format!("CREATE TABLE {} ({columns})", shown(table))))
    }

    /// A view must be plannable when it is made.
    async fn check_view(&self, view: &DfStatement, attempt: &mut Attempt) -> Result<()> {
        let DfStatement::Statement(parsed) = view else { return Ok(()) };
        let SqlStatement::CreateView(view) = parsed.as_ref() else { return Ok(()) };
        let query = SqlStatement::Query(Box::new(desugar::view_query(view)?));
        let parsed = DfStatement::Statement(Box::new(query));
        let text = Arc::from("");
        let inner = Statement {
            parsed_in: Duration::ZERO,
            parsed,
            view: ExplainView::default(),
            summarize: false,
            text,
        };
        Box::pin(self.plan(&inner, &Params::new(), attempt)).await.map(drop)
    }
}

/// Adds the names of the fields of structs that have capitals.
fn add_fields(data_type: &DataType, names: &mut Vec<String>) {
    match data_type {
        DataType::Struct(fields) => {
            for field in fields {
                if field.name().contains(char::is_uppercase) {
                    names.push(field.name().clone());
                }
                add_fields(field.data_type(), names);
            }
        }
        DataType::List(item) | DataType::LargeList(item) => add_fields(item.data_type(), names),
        _ => {}
    }
}

fn names_of(table: &dyn TableProvider) -> Vec<String> {
    table.schema().fields().iter().map(|field| field.name().clone()).collect()
}

/// The table of a function that is about files and not their rows.
fn about_files(
    purpose: Purpose,
    dataset: &Dataset,
    thread_count: usize,
) -> Result<Option<RecordBatch>, DataFusionError> {
    Ok(Some(match purpose {
        Purpose::Read | Purpose::Answer => return Ok(None),
        Purpose::Sniff => sniff::sniffed(dataset)?,
        Purpose::Rejects => check::rejects_table(&check::pass(dataset, thread_count))?,
        Purpose::Check => check::findings_table(dataset, &check::pass(dataset, thread_count))?,
        Purpose::Files => files::files_table(dataset)?,
        Purpose::Partitions => files::partitions_table(dataset)?,
        Purpose::Parquet => files::parquet_table(dataset)?,
    }))
}

/// A table that is open for one statement.
pub(super) struct OpenTable {
    name: String,
    pub(super) provider: Arc<dyn TableProvider>,
    /// Columns that exist only because the statement mentions them.
    hidden: Vec<String>,
}

impl OpenTable {
    /// Bytes of the files that it reads.
    fn len_bytes(&self) -> u64 {
        let table = self.provider.downcast_ref::<DatasetTable>();
        table.map_or(0, DatasetTable::len_bytes)
    }
}

/// Tables of one statement in the catalog; dropped with it.
struct Registered<'a> {
    context: &'a SessionContext,
    names: Vec<String>,
}

impl<'a> Registered<'a> {
    fn new(context: &'a SessionContext, tables: Vec<OpenTable>) -> Result<Self> {
        let mut registered = Registered { context, names: Vec::new() };
        for table in tables {
            context.register_table(TableReference::bare(table.name.clone()), table.provider)?;
            registered.names.push(table.name);
        }
        Ok(registered)
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        for name in &self.names {
            let _ = self.context.deregister_table(TableReference::bare(name.clone()));
        }
    }
}

/// Names are resolved when there is a plan: an error about one comes from a subquery that could not
/// be made a join.
fn not_decorrelated(error: DataFusionError) -> Error {
    let is_about_subquery = match error.find_root() {
        DataFusionError::SchemaError(schema, _) => {
            matches!(schema.as_ref(), SchemaError::FieldNotFound { .. })
        }
        root => root.to_string().contains("Physical plan does not support logical expression"),
    };
    if !is_about_subquery {
        return error.into();
    }
    if error.find_root().to_string().contains("logical expression WindowFunction") {
        return Error::sql("`WHERE` comes before the functions with OVER")
            .hint("QUALIFY row_number() OVER (..) <= 2 looks at them; it takes their aliases too");
    }
    Error::sql(
        "a subquery that uses columns of the query around it in this way is not supported yet",
    )
    .hint("join with it instead: SELECT t.id, count(u.id) FROM t LEFT JOIN u ON ... GROUP BY t.id")
}

/// Whether DataFusion made a plan in which an operator does not get its rows as it needs them: DataFusion 55
/// loses sight of how rows were dealt where a key turns out to be constant.
fn is_unmet(error: &DataFusionError) -> bool {
    matches!(error.find_root(), DataFusionError::Plan(message)
        if message.contains("does not satisfy distribution requirements"))
}

/// Asks for all files where a name that a sample lacks may mean something else, and where nothing is read
/// that would ask.
fn check_sample(plan: &LogicalPlan, attempt: &Attempt) -> Result<()> {
    let needs_all = attempt.seen.is_partial()
        && (matches!(plan, LogicalPlan::DescribeTable(_)) || identifiers::looks_outside(plan)?);
    if needs_all { Err(attempt.seen.ask_for_all()) } else { Ok(()) }
}

/// What bounds the process is set by whoever starts it, and not by a statement.
fn check_setting(plan: &LogicalPlan) -> Result<()> {
    let name = match plan {
        LogicalPlan::Statement(LogicalStatement::SetVariable(set)) => {
            settings::check_size(&set.variable.to_lowercase(), &set.value)?;
            &set.variable
        }
        LogicalPlan::Statement(LogicalStatement::ResetVariable(reset)) => &reset.variable,
        _ => return Ok(()),
    };
    if !name.to_lowercase().starts_with("datafusion.runtime.") {
        return Ok(());
    }
    Err(Error::sql(format!("{name} cannot be changed by a statement"))
        .hint("start with --memory 4GB or --spill-dir DIR"))
}

/// The plan of a statement. What would keep it from one without need is written otherwise: columns that have the same
/// name, flags that stand alone as conditions, tables outside that are called like a column within.
async fn logical_plan(state: &SessionState, mut parsed: DfStatement) -> Result<LogicalPlan> {
    let rewrite = match state.statement_to_plan(parsed.clone()).await {
        Ok(plan) if unsupported::misses_fields(&plan)? => desugar::name_outer,
        Ok(plan) => return ambiguous_columns::check(state, parsed, &plan).await.map(|()| plan),
        Err(error) if error.to_string().contains("have the same name") => desugar::name_items,
        Err(error) if is_about_a_flag(&error) => desugar::flags_as_conditions,
        Err(error) => {
            let Some(rewrite) = written_otherwise(&error) else { return Err(error.into()) };
            // What is wrong for another reason is said as it was written.
            let refused = parsed.clone();
            if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
                rewrite(sql);
            }
            return match parsed == refused {
                true => Err(error.into()),
                false => state.statement_to_plan(parsed).await.map_err(|_| error.into()),
            };
        }
    };
    if let Some(sql) = identifiers::sql_of_mut(&mut parsed) {
        rewrite(sql);
    }
    let plan = state.statement_to_plan(parsed.clone()).await?;
    ambiguous_columns::check(state, parsed, &plan).await.map(|()| plan)
}

fn is_query(plan: &LogicalPlan) -> bool {
    !matches!(
        plan,
        LogicalPlan::Ddl(_)
            | LogicalPlan::Dml(_)
            | LogicalPlan::Statement(_)
            | LogicalPlan::Copy(_)
    )
}

fn with_partitions(state: SessionState, count: usize) -> SessionState {
    let config = state.config().clone().with_target_partitions(count);
    reconfigured(state, config)
}

/// The same state for one statement under another configuration.
fn reconfigured(state: SessionState, config: SessionConfig) -> SessionState {
    // A new default catalog would take the place of the one that all states share.
    let config = config.with_create_default_catalog_and_schema(false);
    SessionStateBuilder::new_from_existing(state).with_config(config).build()
}

/// An optimised plan in which aggregates are computed apart that it uses more than once, or that are very wide.
async fn with_shared_aggregates(
    state: &SessionState,
    mut logical: LogicalPlan,
) -> datafusion::error::Result<LogicalPlan> {
    let apart = common_subplan::apart(&logical)?;
    for (idx, aggregate) in apart.iter().enumerate() {
        let inner = state.query_planner().create_physical_plan(aggregate, state).await?;
        let inner = optimizer::grouped(inner)?;
        let table = Arc::new(SharedTable::new(idx + 1, inner));
        logical = common_subplan::replaced(logical, aggregate, table)?;
    }
    // Of wide ones all columns are used.
    if apart.iter().all(common_subplan::is_wide) { Ok(logical) } else { state.optimize(&logical) }
}

/// DESCRIBE: names and types as SQL writes them.
fn described(schema: &Schema) -> Result<Planned> {
    let fields = schema.fields();
    let names = fields.iter().map(|field| field.name().clone()).collect();
    let types = fields
        .iter()
        .map(|field| crate::common::sql_type::sql_type_name(field.data_type()))
        .collect();
    named(&["column_name", "column_type"], vec![names, types])
}

/// Whether the planner wanted a condition, and found a whole number.
fn is_about_a_flag(error: &DataFusionError) -> bool {
    let text = error.to_string();
    let wanted = ["non-boolean predicate", "requires a boolean expression"];
    let found = ["returning Int", "returning UInt", "got Int", "got UInt"];
    wanted.iter().any(|wanted| text.contains(wanted))
        && found.iter().any(|found| text.contains(found))
}

/// How a statement may be written that the planner has refused for types that it does not know somewhere: a minus before what
/// lies between two times, texts among times of which one is to be chosen, the median of dates.
fn written_otherwise(error: &DataFusionError) -> Option<fn(&mut SqlStatement)> {
    let text = error.to_string();
    let names = |functions: &[&str]| {
        let is_called =
            |name: &&str| text.contains(&format!("'{name}'")) || text.contains(&format!("{name}("));
        functions.iter().any(is_called)
    };
    if text.contains("Unary operator '-' only supports") {
        return Some(desugar::minus_as_factor);
    }
    if names(&["median", "percentile_cont"])
        && (text.contains("Date") || text.contains("Timestamp"))
    {
        return Some(desugar::times_as_numbers);
    }
    names(&["coalesce", "greatest", "least", "nullif", "nvl"]).then_some(desugar::typed_choices)
}

/// The value of a query that has one.
fn first_value(answer: &Answer) -> Result<ScalarValue> {
    let batch = answer.batches().iter().find(|batch| batch.num_rows() > 0);
    Ok(batch
        .map_or(Ok(ScalarValue::Null), |batch| ScalarValue::try_from_array(batch.column(0), 0))?)
}

/// SHOW TABLES lists what the user made, views included.
fn is_show_tables(parsed: &DfStatement) -> bool {
    matches!(parsed, DfStatement::Statement(statement)
        if matches!(statement.as_ref(), SqlStatement::ShowTables { .. }))
}

/// Columns of text under these names.
fn named(names: &[&str], columns: Vec<Vec<String>>) -> Result<Planned> {
    let arrays = columns.into_iter().map(|column| Arc::new(StringArray::from(column)) as ArrayRef);
    let batch = RecordBatch::try_from_iter(names.iter().zip(arrays))
        .map_err(|error| Error::new(ErrorKind::Internal, error.to_string()))?;
    let (schema, ready) = (batch.schema(), vec![batch]);
    Ok(Planned { kind: AnswerKind::Rows, schema, plan: None, ready, target: None })
}

fn nothing() -> Planned {
    Planned {
        kind: AnswerKind::Done,
        schema: Arc::new(Schema::empty()),
        plan: None,
        ready: Vec::new(),
        target: None,
    }
}

fn rows_or_nothing(physical: Arc<dyn ExecutionPlan>) -> Planned {
    let schema = physical.schema();
    let kind = if schema.fields().is_empty() { AnswerKind::Done } else { AnswerKind::Rows };
    Planned { kind, schema, plan: Some(physical), ready: Vec::new(), target: None }
}

/// Runs a statement to its end, and says what it took.
async fn measured(
    mut batches: SendableRecordBatchStream,
    pool: &Arc<dyn MemoryPool>,
) -> Result<Run> {
    const LOOK_EACH: Duration = Duration::from_millis(1);
    let (since, before) = (Instant::now(), pool.reserved());
    let (mut most, mut looks) = (0, tokio::time::interval(LOOK_EACH));
    loop {
        tokio::select! {
            batch = batches.next() => match batch {
                Some(batch) => drop(batch?),
                None => break,
            },
            _ = looks.tick() => {}
        }
        most = most.max(pool.reserved().saturating_sub(before));
    }
    Ok(Run { seconds: since.elapsed().as_secs_f64(), memory_bytes: most as u64 })
}

/// The headers as the user wrote them, for a query at the top.
fn headers(parsed: &DfStatement) -> Option<Vec<Option<String>>> {
    let DfStatement::Statement(statement) = parsed else { return None };
    match statement.as_ref() {
        SqlStatement::Query(query) => crate::sql::parser::written_headers(query),
        _ => None,
    }
}

fn with_headers(schema: &SchemaRef, headers: Option<Vec<Option<String>>>) -> SchemaRef {
    match headers {
        Some(headers) if headers.len() == schema.fields().len() => {
            let fields: Vec<Field> = schema
                .fields()
                .iter()
                .zip(headers)
                .map(|(field, header)| match header {
                    Some(header) => field.as_ref().clone().with_name(header),
                    None => field.as_ref().clone(),
                })
                .collect();
            Arc::new(Schema::new(fields))
        }
        _ => Arc::clone(schema),
    }
}
