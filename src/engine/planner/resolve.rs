//! Name resolution: expands macros, binds parameters, inlines views and turns locations into
//! tables.

use std::cell::{OnceCell, RefCell};
use std::path::Path;
use std::sync::atomic::Ordering;

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_dataset::listing;
use swath_functions::bounds::Bounds;
use swath_sql::ast::{Expr as SqlExpr, ObjectName, Query, build};
use swath_sql::binder::identifiers::{name_parts, normalize};
use swath_sql::desugar::derived_tables::expand_table_names;
use swath_sql::locations::relative::{anchor_locations, is_relative};
use swath_sql::locations::sources;
use swath_sql::locations::sources::Source;
use swath_sql::macros::{self, Macros};
use swath_sql::params::{self, Params};
use swath_sql::parser::with_stack_for;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::survey::Surveyed;
use swath_sql::types::logical::LogicalType;
use swath_sql::types::type_names;
use swath_sql::{complexity_limits, desugar, duckdb_names};

use super::destination::Destination;
use super::information_schema::{bind_information_schema, may_be_metadata};
use super::opener::DatasetOpener;
use super::statement::{Mode, Statement};
use super::{Planner, Request};
use crate::catalog::session_catalog::{SessionCatalog, View};
use crate::runtime::session_runtime::SessionRuntime;
use crate::runtime::{databases, direct};

/// Parameters and repeated CTEs can make a short statement too large to plan on the direct path.
const DIRECT_NODES_MAX: usize = 1000;

/// Rewrites syntax with the definitions and settings of a session. It opens no dataset.
#[derive(Clone, Copy)]
pub(crate) struct Resolver<'a> {
    pub(crate) catalog: &'a SessionCatalog,
    pub(crate) runtime: &'a SessionRuntime,
    pub(crate) opener: &'a DatasetOpener,
    /// Those of the running statement, if there is one.
    pub(crate) bounds: Option<&'a Bounds>,
    /// Whether the statement is resolved for a binder that checks each operation.
    pub(crate) checks_operations: bool,
}

/// How a statement reads its parameters and views.
#[derive(Clone, Copy)]
struct Reading<'a> {
    params: &'a Params,
    /// Whether a parameter without a value stays in the statement.
    keeps_placeholders: bool,
    /// Whether a materialized view stands for its stored rows instead of its query.
    reads_materialized: bool,
    prepare_view: &'a dyn Fn(View) -> View,
}

impl Reading<'_> {
    const PLAIN: Reading<'static> = Reading {
        params: &Params::new(),
        keeps_placeholders: false,
        reads_materialized: false,
        prepare_view: &std::convert::identity,
    };
}

impl Resolver<'_> {
    /// The query of the view with this lower-case name.
    pub(crate) fn view(&self, name: &str) -> Option<Query> {
        self.view_definition(name).map(|view| view.query)
    }

    /// A view as a statement that changes it sees it. If it cannot be expanded, it has its query as
    /// written. Reading it reports the error.
    pub(crate) fn view_definition(&self, name: &str) -> Option<View> {
        let view = self.catalog.find_view(name)?.into_writable();
        Some(View { query: self.expand_view(&view).map_or(view.query, |it| it.0), ..view })
    }

    /// The query of a view under the current macros, variables and settings, with resolved names,
    /// and the macros that it calls.
    pub(crate) fn expand_view(&self, view: &View) -> Result<(Query, Macros)> {
        let mut statement = SqlStatement::from(view.query.clone());
        let mut macros = view.macros.clone();
        macros.extend(self.catalog.macros_in(&view.search_path));
        desugar::name_described(&mut statement);
        // The positions in a view are not those of the statement.
        let called = Resolver { checks_operations: false, ..*self }.expand_macros(
            &mut statement,
            &macros,
            &Params::new(),
            &Notes::default(),
        )?;
        if let Some(base) = &view.base {
            anchor_locations(&mut statement, base, &|name| self.catalog.is_relation(name));
        }
        let SqlStatement::Query(mut query) = statement else {
            return Err(Error::internal("expected a query"));
        };
        expand_table_names(&mut query);
        self.catalog.pin_references(&mut query, &view.search_path);
        Ok((*query, called))
    }

    /// Expands the macros of a statement.
    pub(crate) fn expand(
        &self,
        statement: &mut SqlStatement,
        params: &Params,
        notes: &Notes,
    ) -> Result<()> {
        let macros = self.catalog.macros_in(&self.catalog.search_path());
        self.expand_macros(statement, &macros, params, notes).map(drop)
    }

    /// Applies `swath.duckdb_names` to a statement as the user wrote it.
    pub(crate) fn apply_name_setting(&self, statement: &mut SqlStatement, token_count: usize) {
        if self.runtime.settings().duckdb_names {
            let exists =
                |name: &ObjectName| self.catalog.is_relation(&self.catalog.resolve_key(name));
            with_stack_for(token_count, || duckdb_names::rewrite(statement, &exists));
        }
    }

    /// The locations that a statement reads.
    pub(crate) fn sources(&self, statement: &Statement, params: &Params) -> Result<Vec<Source>> {
        Ok(self.expand_statement(statement, params)?.1)
    }

    /// A statement with its names resolved and its views inlined, and the locations that it reads.
    pub(crate) fn expand_statement(
        &self,
        statement: &Statement,
        params: &Params,
    ) -> Result<(SqlStatement, Vec<Source>)> {
        let mut parsed = statement.parsed.clone();
        self.bind_locations(&mut parsed, params)?;
        self.expand(&mut parsed, params, &Notes::default())?;
        let sources = self.bind_tables(&mut parsed, Reading { params, ..Reading::PLAIN })?;
        Ok((parsed, sources))
    }

    fn expand_macros(
        &self,
        parsed: &mut SqlStatement,
        macros: &Macros,
        params: &Params,
        notes: &Notes,
    ) -> Result<Macros> {
        // A copy of the state has a copy of every function's name, so most statements avoid one.
        let (context, copy) = (self.catalog.context(), OnceCell::new());
        let state = context.state_ref();
        let is_aggregate = |name: &str| {
            let state = state.read();
            state.aggregate_functions().contains_key(name)
                || state.window_functions().contains_key(name)
        };
        let evaluate =
            |value: &SqlExpr| self.evaluate_constant(value, copy.get_or_init(|| context.state()));
        let context = macros::Context {
            macros,
            order: self.runtime.settings().default_order,
            is_aggregate: &is_aggregate,
            find_renamed: &|name| self.catalog.find_renamed(name),
            evaluate: &evaluate,
            params,
            notes,
            keeps_calls: self.checks_operations,
        };
        macros::expand(parsed, context)
    }

    /// Replaces parameters by their values, in a statement that is not resolved as a whole. One
    /// that has none may name a variable.
    pub(crate) fn bind_params(&self, parsed: &mut SqlStatement, params: &Params) -> Result<()> {
        let zone = self.catalog.time_zone();
        let variable = |name: &str| self.catalog.variable(name);
        params::Values::new(parsed, params, &zone, &variable).bind_all(parsed)
    }

    /// The query of a view, with the current values of its variables.
    pub(crate) fn with_variables(&self, mut query: Query) -> Result<Query> {
        params::bind_view_variables(&mut query, &|name| self.catalog.variable(name))?;
        Ok(query)
    }

    /// Replaces the locations in a statement by tables, and views by their queries.
    pub(crate) fn bind(&self, parsed: &mut SqlStatement) -> Result<Vec<Source>> {
        self.bind_tables(parsed, Reading { keeps_placeholders: true, ..Reading::PLAIN })
    }

    /// The locations that a change of a table or view applies to.
    pub(crate) fn bind_target(&self, name: &ObjectName) -> Result<Vec<Source>> {
        let mut query = build::select_table(name.clone()).into();
        let reading = Reading { prepare_view: &View::into_writable, ..Reading::PLAIN };
        self.bind_tables(&mut query, reading)
    }

    fn bind_tables(&self, parsed: &mut SqlStatement, reading: Reading<'_>) -> Result<Vec<Source>> {
        let engine = self.runtime.engine();
        let time_zone = &self.catalog.time_zone();
        let variable = |name: &str| {
            let placeholder = || build::placeholder(name);
            self.catalog.variable(name).or_else(|| reading.keeps_placeholders.then(placeholder))
        };
        let values = params::Values::new(parsed, reading.params, time_zone, &variable);
        let aliases = RefCell::new(self.catalog.list_schema_aliases());
        let mut sources = sources::bind(
            parsed,
            sources::Context {
                table_exists: &|name| self.catalog.is_relation(name),
                resolve_name: &|name, has_cte| {
                    self.catalog.resolve_read_name(name, has_cte, &mut aliases.borrow_mut())
                },
                view: &|name| {
                    let Some(view) = self.catalog.find_view(name) else { return Ok(None) };
                    let view = (reading.prepare_view)(view);
                    let (query, _) = self.expand_view(&view).map_err(Error::without_place)?;
                    self.with_variables(query).map(Some)
                },
                is_materialized: &|name| {
                    reading.reads_materialized
                        && self.catalog.find_view(name).is_some_and(|view| view.is_materialized)
                },
                attached: &|name| self.attached_source(name),
                time_zone,
                rejecting: &|locations| self.opener.reject_options(locations),
                bind_parameter: &|expr| values.bind(expr),
                bind_session_function: &|expr| self.bind_session_function(expr),
                defaults: &engine.options.csv_options,
                parse_type: &|text| self.parse_type(text, &self.catalog.macros()),
                next_id: &mut || engine.next_id.fetch_add(1, Ordering::Relaxed),
            },
        )?;
        aliases.into_inner().remove_from(parsed);
        if !sources.is_empty() {
            direct::abandon()?;
        }
        sources
            .iter_mut()
            .filter(|it| it.purpose.has_locations())
            .for_each(|it| self.search_files(it));
        Ok(sources)
    }

    /// Looks in the directories of `file_search_path` for the relative locations that have no files.
    fn search_files(&self, source: &mut Source) {
        let directories = self.runtime.file_search_path.lock().clone();
        let has_files = |location: &String| {
            listing::list(std::slice::from_ref(location), self.runtime.storage()).is_ok()
        };
        for location in source.locations.iter_mut().filter(|_| !directories.is_empty()) {
            if is_relative(location) && !has_files(location) {
                let mut found =
                    directories.split(',').map(|it| format!("{}/{location}", it.trim()));
                *location = found.find(has_files).unwrap_or_else(|| location.clone());
            }
        }
    }

    /// What to read for a table in an attached database. A schema of the session takes precedence
    /// over a database of the same name.
    pub(crate) fn attached_source(&self, name: &ObjectName) -> Option<Source> {
        let parts = name_parts(name);
        let names = Vec::from_iter(parts.iter().map(normalize));
        let source = databases::find_source(&self.runtime.storage().attachments, &names)?;
        let is_local = parts.len() == 2 && self.catalog.find_schema(&parts[..1]).is_some();
        (!is_local).then_some(source)
    }

    /// Parses the name of a SQL type, which may be one that `named` defines.
    pub(crate) fn parse_type(
        &self,
        text: &str,
        named: &Macros,
    ) -> Result<(DataType, Option<LogicalType>)> {
        let unknown = || {
            Error::sql(format!("type `{text}` does not exist"))
                .with_code(ErrorCode::UndefinedObject)
                .hint("valid types include BIGINT, DOUBLE, DECIMAL(10,2), VARCHAR, DATE, TIMESTAMP")
        };
        let state = self.catalog.context().state();
        let expand = |cast: &mut SqlStatement| macros::expand_types(cast, named);
        let sql_type = type_names::parse_sql_type(text, &state, expand).ok_or_else(unknown)?;
        let logical_type = LogicalType::from_sql(&sql_type);
        let data_type = type_names::plan_type(sql_type, &state).map_err(|_| unknown())?;
        Ok((swath_formats::parquet::viewed(&data_type), logical_type))
    }
}

impl Planner<'_> {
    fn prepare_view(&self, view: View) -> View {
        // The files that a transaction has added to a series are not named like the others.
        let is_changed = |directory: &String| {
            let changes = self.executor.storage.directory_changes();
            !changes.staged_names(Path::new(directory)).is_empty()
        };
        if view.directory.as_ref().is_some_and(is_changed) {
            return view.into_writable();
        }
        if let Some(note) = &view.note {
            self.executor.notes.add(NoteKind::Skipped, note);
        }
        view
    }

    /// Resolves a statement and surveys it, in three traversals of its syntax.
    pub(crate) async fn resolve(
        &mut self,
        mut statement: SqlStatement,
        request: Request<'_>,
    ) -> Result<Surveyed> {
        if request.statement.is_summary() || matches!(statement, SqlStatement::Describe(_)) {
            desugar::name_described(&mut statement);
        }
        self.resolver().expand(&mut statement, request.params, &self.executor.notes)?;
        let reading = Reading {
            params: request.params,
            keeps_placeholders: matches!(request.statement.mode, Mode::KeepPlaceholders),
            // The columns of a materialized view are known without refreshing it.
            reads_materialized: !self.executor.files.is_quick_sample(),
            prepare_view: &|view| self.prepare_view(view),
        };
        self.inputs.sources = self.resolver().bind_tables(&mut statement, reading)?;
        if let Some(load) = self.destination.as_load() {
            self.inputs.sources.iter_mut().for_each(|source| load.apply(source));
        }
        let mut statement = Surveyed::new(statement);
        if statement.survey().expanded_size() > DIRECT_NODES_MAX {
            direct::abandon()?;
        }
        #[cfg(feature = "databases")]
        {
            self.inputs.checks_remote_comparisons =
                super::remote_comparisons::applies_to(self, statement.survey());
        }
        if statement.survey().tables.iter().any(may_be_metadata) {
            let mut changed = statement.into_statement();
            Box::pin(bind_information_schema(self, &mut changed)).await?;
            statement = Surveyed::new(changed);
        }
        if let (Destination::Copy(columns), [source]) =
            (&self.destination, &mut self.inputs.sources[..])
        {
            columns.apply(&mut source.options);
        }
        let limit = self.executor.runtime.settings().planning_limit;
        complexity_limits::check_copies(&statement, limit)?;
        self.inputs.casts = statement.survey().casts.in_text(&request.statement.text);
        Ok(statement)
    }
}
