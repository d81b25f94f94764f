//! Name resolution: expands macros, binds parameters, inlines views and turns locations into
//! tables.

use std::sync::atomic::Ordering;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::TableReference;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::{Expr, Query, Statement as SqlStatement, Value};

use super::{Planner, Request};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::notes::{NoteKind, Notes};
use crate::engine::opener::DatasetOpener;
use crate::engine::params::{self, Params};
use crate::engine::session::Session;
use crate::engine::session_catalog::{SessionCatalog, View};
use crate::engine::session_runtime::SessionRuntime;
use crate::engine::statement::{Mode, Statement};
use crate::engine::stored::information_schema::bind_information_schema;
use crate::engine::stored::stored_view;
use crate::functions::bounds::Bounds;
use crate::sql::binder::identifiers;
use crate::sql::binder::tables::{self, Source};
use crate::sql::error_span::StatementCasts;
use crate::sql::macros::Macros;
use crate::sql::statement::copy_from;
use crate::sql::types::logical::LogicalType;
use crate::sql::types::type_names;
use crate::sql::{complexity_limits, desugar, macros};

/// Rewrites syntax with the definitions and settings of a session. It opens no dataset.
#[derive(Clone, Copy)]
pub(in crate::engine) struct Resolver<'a> {
    pub(in crate::engine) catalog: &'a SessionCatalog,
    pub(super) runtime: &'a SessionRuntime,
    pub(super) opener: &'a DatasetOpener,
    /// Those of the running statement, if there is one.
    pub(super) bounds: Option<&'a Bounds>,
}

impl<'a> Resolver<'a> {
    pub(in crate::engine) fn new(session: &'a Session) -> Self {
        Resolver {
            catalog: &session.catalog,
            runtime: &session.runtime,
            opener: &session.opener,
            bounds: None,
        }
    }

    /// The query of the view with this lower-case name.
    pub(in crate::engine) fn view(&self, name: &str) -> Option<Query> {
        self.view_definition(name).map(|view| view.query)
    }

    /// A view whose macros cannot be expanded any more has its first definition here.
    pub(in crate::engine) fn view_definition(&self, name: &str) -> Option<View> {
        self.find_view(name).unwrap_or_else(|_| self.catalog.temporary_view(name))
    }

    fn find_view(&self, name: &str) -> Result<Option<View>> {
        let own = self.catalog.temporary_view(name);
        let Some(mut view) =
            own.or_else(|| stored_view(*self, name)).or_else(|| self.catalog.directory_table(name))
        else {
            return Ok(None);
        };
        if let Some(unexpanded) = &view.unexpanded
            && let Some(macros) = macros::updated(&unexpanded.macros, self.catalog.macros())
        {
            let statement = unexpanded.statement.clone();
            view.query = self.expand_view(statement, &macros).map_err(Error::without_place)?;
        }
        self.catalog.pin_references(&mut view.query);
        Ok(Some(view))
    }

    /// The query of a CREATE VIEW statement, expanded with these macros.
    fn expand_view(&self, mut statement: DfStatement, macros: &Macros) -> Result<Query> {
        if let Some(sql) = identifiers::sql_of_mut(&mut statement) {
            desugar::name_parts(sql);
            // Only the tables that the macros add are looked up in the current search path.
            if let SqlStatement::CreateView(view) = sql {
                self.catalog.pin_references(&mut view.query);
            }
        }
        self.expand_macros(&mut statement, macros)?;
        self.catalog.resolve_references(&mut statement)?;
        match identifiers::sql_of(&statement) {
            Some(SqlStatement::CreateView(view)) => Ok(desugar::view_query(view)),
            _ => Err(Error::internal("expected CREATE VIEW")),
        }
    }

    /// The part of resolution that also applies to the definitions of views and macros. Returns the
    /// macros and variables of the session that it used.
    pub(in crate::engine) fn expand(
        &self,
        statement: &mut DfStatement,
        notes: &Notes,
    ) -> Result<Macros> {
        if let Some(sql) = identifiers::sql_of_mut(statement) {
            if let Some(limited) = type_names::find_length_limited_type(sql) {
                let message =
                    format!("{limited} is treated as VARCHAR: the length limit is not enforced");
                notes.add(NoteKind::Widened, message);
            }
            // Columns are named after their expressions before macros and desugaring change those.
            desugar::name_parts(sql);
        }
        self.expand_macros(statement, &self.catalog.macros())
    }

    /// The locations that a statement reads.
    pub(in crate::engine) fn sources(
        &self,
        statement: &Statement,
        params: &Params,
    ) -> Result<Vec<Source>> {
        let mut parsed = statement.parsed.clone();
        self.bind_locations(&mut parsed, params)?;
        self.bind_params(&mut parsed, params, false)?;
        self.expand_macros(&mut parsed, &self.catalog.macros())?;
        self.catalog.resolve_references(&mut parsed)?;
        self.bind(&mut parsed)
    }

    fn expand_macros(&self, parsed: &mut DfStatement, macros: &Macros) -> Result<Macros> {
        let Some(sql) = identifiers::sql_of_mut(parsed) else { return Ok(Macros::new()) };
        // The body of a macro is expanded when the macro is called.
        if matches!(sql, SqlStatement::CreateMacro { .. } | SqlStatement::CreateFunction(_)) {
            return Ok(Macros::new());
        }
        let state = self.catalog.context().state();
        let is_aggregate = |name: &str| {
            state.aggregate_functions().contains_key(name)
                || state.window_functions().contains_key(name)
        };
        let is_view = matches!(sql, SqlStatement::CreateView(_));
        let evaluate = |value: &Expr| self.evaluate_constant(value, is_view, &state);
        let is_registered = |name: &str| {
            is_aggregate(name)
                || state.scalar_functions().contains_key(name)
                || state.table_functions().contains_key(name)
        };
        macros::expand(sql, macros, &is_aggregate, &is_registered, &evaluate)
    }

    /// Replaces parameters by their values. One that has none may name a variable.
    pub(in crate::engine) fn bind_params(
        &self,
        parsed: &mut DfStatement,
        params: &Params,
        keeps_placeholders: bool,
    ) -> Result<()> {
        let zone = self.catalog.time_zone();
        params::bind(parsed, params, &zone, |name| {
            let placeholder = || Expr::Value(Value::Placeholder(format!("${name}")).into());
            self.catalog.variable(name).or_else(|| keeps_placeholders.then(placeholder))
        })
    }

    /// Replaces the locations in a statement by tables, and views by their queries.
    pub(in crate::engine) fn bind(&self, parsed: &mut DfStatement) -> Result<Vec<Source>> {
        self.bind_tables(parsed, false)
    }

    fn bind_tables(
        &self,
        parsed: &mut DfStatement,
        reads_materialized: bool,
    ) -> Result<Vec<Source>> {
        let engine = self.runtime.engine();
        tables::bind(
            parsed,
            tables::Context {
                table_exists: &|name| {
                    self.catalog.context().table_exist(TableReference::bare(name)).unwrap_or(false)
                        || self.catalog.relation_kind(&name.to_lowercase()).is_some()
                },
                view: &|name| Ok(self.find_view(name)?.map(|view| view.query)),
                is_materialized: &|name| {
                    reads_materialized
                        && self.view_definition(name).is_some_and(|view| view.is_materialized)
                },
                has_search_path: !self.catalog.search_path().is_empty(),
                rejecting: &|locations| self.opener.reject_options(locations),
                defaults: &engine.options.csv_options,
                parse_type: &|text| self.parse_type(text, &self.catalog.macros()),
                next_id: &mut || engine.next_id.fetch_add(1, Ordering::Relaxed),
            },
        )
    }

    /// Parses the name of a SQL type, which may be one that `named` defines.
    fn parse_type(&self, text: &str, named: &Macros) -> Result<(DataType, Option<LogicalType>)> {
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
        Ok((crate::formats::parquet::viewed(&data_type), logical_type))
    }
}

impl Planner<'_> {
    pub(in crate::engine) async fn resolve(
        &mut self,
        statement: &mut DfStatement,
        request: Request<'_>,
    ) -> Result<()> {
        let order = self.executor.runtime.settings().default_order;
        // Macros need the order of the statement's own keys; those of views appear only later.
        identifiers::sql_of_mut(statement).into_iter().for_each(|sql| order.apply(sql));
        self.resolver().expand(statement, &self.executor.notes)?;
        self.catalog.resolve_references(statement)?;
        let keeps_placeholders = matches!(request.statement.mode, Mode::KeepPlaceholders);
        self.resolver().bind_params(statement, request.params, keeps_placeholders)?;
        // The columns of a materialized view are known without refreshing it.
        let needs_rows = !self.executor.files.is_quick_sample()
            && !matches!(identifiers::sql_of(statement), Some(SqlStatement::ExplainTable { .. }));
        self.inputs.sources = self.resolver().bind_tables(statement, needs_rows)?;
        if let Some(load) = &self.load {
            self.inputs.sources.iter_mut().for_each(|source| load.apply(source));
        }
        bind_information_schema(self, statement).await?;
        type_copy_source(self.catalog, statement, &mut self.inputs.sources).await;
        if let Some(SqlStatement::Query(query)) = identifiers::sql_of(statement)
            && copy_from::is_source(query)
            && let [source] = &mut self.inputs.sources[..]
        {
            let columns = self.insert_columns.fields.iter().map(|field| (field, None));
            copy_from::declare_columns(&mut source.options, columns);
        }
        if let Some(sql) = identifiers::sql_of_mut(statement) {
            self.resolver().bind_session_functions(sql)?;
            order.apply(sql);
            complexity_limits::check_copies(sql, self.executor.runtime.settings().planning_limit)?;
        }
        self.inputs.casts = StatementCasts::of(statement, &request.statement.text, |name| {
            Ok(self.resolver().parse_type(name, &Macros::default())?.0)
        });
        Ok(())
    }
}

/// Gives the file of a COPY FROM the types of its target table, if that exists.
async fn type_copy_source(
    catalog: &SessionCatalog,
    statement: &DfStatement,
    sources: &mut [Source],
) {
    let target = identifiers::sql_of(statement).and_then(copy_from::target_of);
    let (Some((table, columns)), [source]) = (target, sources) else { return };
    let table = TableReference::parse_str(&table.to_string());
    if let Ok(table) = catalog.context().table_provider(table).await {
        let logical_types = catalog.default_schema().logical_types.get(&table);
        copy_from::use_table_types(&mut source.options, &table.schema(), &logical_types, &columns);
    }
}
