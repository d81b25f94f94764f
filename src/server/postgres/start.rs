//! Starting a query in the engine, in the client's session or in that of `pg_catalog`.

use swath_engine::{AnswerKind, Effect, ErrorCode, Params, Session, Statement};

use super::connection::Connection;
use super::extended::Bindings;
use super::query::Query;
use super::rows::Rows;
use super::values::types::Column;
use crate::error::{ClientError, Result, sqlstate};
use crate::execution::Execution;
use crate::tables::list_schemas;

/// What is known of a statement once it has started.
pub(super) struct Started {
    pub effect: Effect,
    pub kind: AnswerKind,
    pub gives_count: bool,
    columns: Vec<Column>,
}

impl Connection {
    pub(super) fn effect(&self, query: &Query) -> Effect {
        self.client.session.effect(&query.statement)
    }

    /// Whether a statement returns rows. The count of a write is sent in its command tag.
    pub(super) fn may_return_rows(&self, query: &Query) -> bool {
        // COPY has rows only with RETURN_STATS.
        let is_copy = query.sql.get(..4).is_some_and(|verb| verb.eq_ignore_ascii_case("copy"));
        is_copy && !query.statement.gives_count()
            || query.statement.has_returning()
            || self.effect(query) == Effect::Read && query.statement.gives_rows()
    }

    pub(super) async fn start(
        &mut self,
        query: &Query,
        params: &Bindings,
    ) -> Result<(Execution, Started)> {
        const TYPE_ERRORS: [ErrorCode; 3] = [
            ErrorCode::InvalidStatement,
            ErrorCode::DatatypeMismatch,
            ErrorCode::UndefinedFunction,
        ];
        let is_type_error =
            |error: &ClientError| TYPE_ERRORS.iter().any(|code| code.sqlstate() == error.sqlstate);
        match self.start_with(query, params.values.clone()).await {
            // A string literal is not converted everywhere that an untyped parameter is.
            Err(error) if is_type_error(&error) && !params.untyped.is_empty() => {
                let converted = self.convert_untyped(query, params).await.ok_or(error)?;
                self.start_with(query, converted).await
            }
            started => started,
        }
    }

    async fn start_with(&mut self, query: &Query, params: Params) -> Result<(Execution, Started)> {
        let effect = self.client.authorize(&query.statement)?;
        self.check_transaction_mode(effect)?;
        let mut execution = self.new_execution();
        let session = self.session_for(query, &mut execution).await?;
        let has_keys = self.catalog.has_keys();
        let statement =
            choose_statement(query, has_keys, &session, &mut execution, &params).await?;
        let stream = execution.start(&session, statement, params);
        let stream =
            self.wire.while_connected(stream).await.map_err(|error| query.locate(error))?;
        query.notices.iter().for_each(|notice| self.inform(notice));
        let (kind, gives_count) = (stream.kind(), stream.gives_count());
        let columns = query.columns(stream.schema(), &stream.logical_types());
        Ok((execution, Started { effect, kind, gives_count, columns }))
    }

    pub(super) async fn start_rows(&mut self, query: &Query, params: &Bindings) -> Result<Rows> {
        let (execution, started) = self.start(query, params).await?;
        self.record_effect(started.effect);
        Ok(Rows::new(execution, started.columns))
    }

    /// Starts the query of a cursor or of COPY TO STDOUT.
    pub(super) async fn start_read(&mut self, query: &Query, params: &Bindings) -> Result<Rows> {
        if self.effect(query) != Effect::Read {
            return Err(ClientError::new(sqlstate::SYNTAX_ERROR, "expected a query"));
        }
        self.start_rows(query, params).await
    }

    /// The session that runs a query, with current settings and tables.
    pub(super) async fn session_for(
        &mut self,
        query: &Query,
        execution: &mut Execution,
    ) -> Result<Session> {
        if self.uses_transaction(query) {
            self.begin_in_engine().await?;
        }
        self.client.session.read_strings_as_bytea();
        self.check_qualified(query)?;
        self.check_variables(query)?;
        self.apply_search_path(execution).await?;
        let (session, applied_zone) = match &query.catalog {
            Some(needs) => {
                let load =
                    self.catalog.load(needs, &self.client, &self.session_search_path, execution);
                (self.wire.while_connected(load).await?, &mut self.catalog.time_zone)
            }
            None => (self.client.session.clone(), &mut self.session_time_zone),
        };
        let zone = self.settings.lock().time_zone_name();
        if zone != *applied_zone {
            // A valid time zone contains no quotes.
            let set = format!("SET TimeZone = '{zone}'");
            self.wire.while_connected(execution.query(&session, &set)).await?;
            *applied_zone = zone;
        }
        if query.catalog.as_ref().is_some_and(|it| it.sql.to_lowercase().contains("current_schema"))
        {
            let schema = self.session_search_path.first().map_or("public", String::as_str);
            let schema = schema.replace('\'', "''");
            let define = format!("CREATE OR REPLACE TEMP MACRO current_schema() AS '{schema}'");
            self.wire.while_connected(execution.query(&session, &define)).await?;
        }
        Ok(session)
    }

    /// As in PostgreSQL, a transaction can still choose its isolation level after a SET.
    fn uses_transaction(&self, query: &Query) -> bool {
        self.effect(query) != Effect::Setting
            || query.statement.assigned_variable().is_some()
            || query.statement.transaction_step().is_some()
    }

    /// The engine searches `public` even if the search path is empty.
    fn check_qualified(&self, query: &Query) -> Result<()> {
        if query.catalog.is_some() || !self.settings.lock().search_path().is_empty() {
            return Ok(());
        }
        let Some(name) = query.statement.table_names().pop() else { return Ok(()) };
        let message = format!("table `{name}` is not in the search path");
        Err(ClientError::new(ErrorCode::UndefinedTable.sqlstate(), message)
            .hint(format!("name its schema, as in public.{name}, or RESET search_path")))
    }

    /// The session of `pg_catalog` has no variables, so it would read each one as NULL.
    fn check_variables(&self, query: &Query) -> Result<()> {
        let mut names = query.catalog.iter().flat_map(|catalog| &catalog.variables);
        let Some(name) = names.find(|name| self.client.session.has_variable(name)) else {
            return Ok(());
        };
        let message =
            format!("cannot use variable `{name}` with the tables or functions of pg_catalog");
        Err(ClientError::new(sqlstate::NOT_SUPPORTED, message)
            .hint("write its value in the query, or pass it as a parameter"))
    }

    /// Passes the search path to the engine. As in PostgreSQL, missing schemas are skipped.
    async fn apply_search_path(&mut self, execution: &mut Execution) -> Result<()> {
        let wanted = self.settings.lock().search_path();
        let (session, mut path) = (self.client.session.clone(), Vec::<String>::new());
        if wanted.iter().any(|name| name != "public") {
            let known = self.wire.while_connected(list_schemas(execution, &session)).await?;
            for name in wanted {
                path.extend(known.iter().find(|known| known.to_lowercase() == name).cloned());
            }
        }
        if path != self.session_search_path {
            let names: Vec<String> =
                path.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\""))).collect();
            let set = format!("SET search_path = '{}'", names.join(",").replace('\'', "''"));
            self.wire.while_connected(execution.query(&session, &set)).await?;
            self.session_search_path = path;
        }
        Ok(())
    }
}

/// The statement that runs for a query. Clients query keys with many functions and types that only
/// PostgreSQL has. If a query can find no key, its result is known without those.
pub(super) async fn choose_statement<'a>(
    query: &'a Query,
    has_keys: bool,
    session: &Session,
    execution: &mut Execution,
    params: &Params,
) -> Result<&'a Statement> {
    let Some((keyless, failure)) = &query.keyless else { return Ok(&query.statement) };
    if failure.get().is_none() {
        execution.admit().await?;
        let described = execution.describe(session, &query.statement, params).await;
        let is_canceled = |error: &ClientError| error.sqlstate == sqlstate::QUERY_CANCELED;
        if let Some(error) = described.as_ref().err().filter(|error| is_canceled(error)) {
            return Err(error.clone());
        }
        failure.get_or_init(|| described.err());
    }
    let may_find_keys = has_keys && query.catalog.as_ref().is_some_and(|it| it.may_find_keys);
    match failure.get().and_then(Option::as_ref) {
        None => Ok(&query.statement),
        Some(_) if !may_find_keys => Ok(keyless),
        Some(error) => {
            Err(query.locate(error.clone()).hint("information_schema.key_column_usage lists keys"))
        }
    }
}
