//! The extended query protocol: Parse, Bind, Describe, Execute and Close.

use std::sync::Arc;

use parking_lot::Mutex;
use pgwire::api::Type;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
    TARGET_TYPE_BYTE_PORTAL, TARGET_TYPE_BYTE_STATEMENT,
};
use swath_engine::{AnswerKind, Description, Effect, Param, Params};

use super::command::Command;
use super::connection::Connection;
use super::portal::{Portal, undefined_cursor};
use super::query::{Query, Script};
use super::start::choose_statement;
use super::tokens::check_name;
use super::values::decode::{self, Parameter};
use super::values::types::{self, Column, Formats};
use super::wire::protocol_violation;
use crate::error::{ClientError, Result, sqlstate};
use crate::limits::PREPARED_STATEMENTS_MAX;

#[derive(Debug)]
pub(super) struct Prepared {
    pub sql: String,
    pub command: Command,
    /// The type of each parameter, if the client declared it or the server has described it.
    parameter_types: Mutex<Vec<Option<Type>>>,
    /// The columns that were last described to the client. A statement without rows has none.
    pub announced: Mutex<Option<Vec<Column>>>,
}

/// The values of a statement's parameters.
#[derive(Debug, Default)]
pub(super) struct Bindings {
    pub values: Params,
    /// The keys of the strings that were sent without a type.
    pub untyped: Vec<String>,
    /// The size of the values as they were sent.
    pub len_bytes: usize,
}

impl Prepared {
    pub(super) fn new(sql: &str, command: Command, mut types: Vec<Option<Type>>) -> Self {
        let count = command.query().map_or(0, |query| query.parameter_keys.len());
        types.resize(count.max(types.len()), None);
        let (parameter_types, announced) = (Mutex::new(types), Mutex::default());
        Prepared { sql: sql.to_string(), command, parameter_types, announced }
    }
}

impl Connection {
    pub(super) async fn prepare(&mut self, parse: Parse) -> Result<()> {
        let (name, text) = (parse.name.unwrap_or_default(), parse.query);
        check_name(&name)?;
        if name.is_empty() {
            self.statements.remove("");
        }
        self.check_room_for_statement(&name, &text)?;
        let is_from_fdw = self.settings.lock().is_postgres_fdw();
        let script = Script { session: &self.client.session, text: &text, is_from_fdw };
        let parse_one = || match script.parse()? {
            commands if commands.len() > 1 => Err(ClientError::new(
                sqlstate::SYNTAX_ERROR,
                "a prepared statement cannot contain several statements",
            )),
            mut commands => Ok(commands.pop().unwrap_or(("", Command::Empty))),
        };
        let (sql, command) = self.client.parse(&text, parse_one).await?;
        let types = parse.type_oids.into_iter().map(types::declared).collect::<Result<_>>()?;
        self.statements.insert(name, Arc::new(Prepared::new(sql, command, types)));
        self.wire.send(&ParseComplete::new())
    }

    fn check_room_for_statement(&self, name: &str, sql: &str) -> Result<()> {
        if self.statements.contains_key(name) {
            let message = format!("prepared statement `{name}` already exists");
            return Err(ClientError::new(sqlstate::DUPLICATE_STATEMENT, message));
        }
        let bytes_max = self.client.server.limits.message_bytes;
        let bytes =
            self.statements.values().map(|known| known.sql.len()).sum::<usize>() + sql.len();
        if name.is_empty() || self.statements.len() < PREPARED_STATEMENTS_MAX && bytes <= bytes_max
        {
            return Ok(());
        }
        let limit = format!("{PREPARED_STATEMENTS_MAX} statements or {bytes_max} bytes");
        let message = format!("too many prepared statements (limit: {limit})");
        Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message).hint("run DEALLOCATE ALL"))
    }

    pub(super) async fn bind(&mut self, bind: Bind) -> Result<()> {
        let name = bind.portal_name.clone().unwrap_or_default();
        check_name(&name)?;
        if name.is_empty() {
            self.portals.remove("");
        }
        self.check_room_for_portal(&name)?;
        let prepared = self.statement(bind.statement_name.as_deref())?;
        let log = self.client.log(&prepared.sql);
        let params = match self.decode_parameters(&prepared, &bind).await {
            Ok(params) => params,
            Err(error) => return log.finish(Err(error)),
        };
        let mut portal = Portal::new(prepared, log);
        portal.params = params;
        portal.formats = Formats::new(bind.result_column_format_codes)?;
        self.portals.insert(name, portal);
        self.wire.send(&BindComplete::new())
    }

    async fn decode_parameters(&mut self, prepared: &Prepared, bind: &Bind) -> Result<Bindings> {
        let mut types = prepared.parameter_types.lock().clone();
        if bind.parameters.len() != types.len() {
            let (given, count) = (bind.parameters.len(), types.len());
            let message = format!("the statement has {count} parameters, but {given} were bound");
            return Err(ClientError::new(sqlstate::PROTOCOL_VIOLATION, message));
        }
        let Some(query) = prepared.command.query() else { return Ok(Bindings::default()) };
        let formats = Formats::new(bind.parameter_format_codes.clone())?;
        formats.check_count(types.len())?;
        let values = bind.parameters.iter().enumerate();
        let values: Vec<_> = values
            .map(|(idx, value)| Parameter {
                bytes: value.as_deref(),
                is_binary: formats.is_binary(idx),
            })
            .collect();
        // Most values without a type work as string literals, which saves planning twice.
        if values.iter().zip(&types).any(|(value, known)| known.is_none() && value.needs_type())
            && let Ok(description) = self.describe_query(query, &types).await
        {
            types = infer_types(query, &types, &description);
        }
        let zone = self.settings.lock().time_zone()?;
        let decode = |((key, value), known): ((&String, Parameter<'_>), Option<Type>)| {
            let param = decode::decode(value, known.as_ref(), zone);
            Ok((key.clone(), param.map_err(|error| error.detail(format!("in parameter ${key}")))?))
        };
        let keys = || query.parameter_keys.iter();
        let untyped = keys().zip(&types).filter(|(_, known)| known.is_none());
        let untyped = untyped.map(|(key, _)| key.clone()).collect();
        let values = keys().zip(values).zip(types).map(decode).collect::<Result<_>>()?;
        Ok(Bindings {
            values,
            untyped,
            len_bytes: bind.parameters.iter().flatten().map(|value| value.len()).sum(),
        })
    }

    /// The values with the untyped strings converted to the types of their contexts, or `None` if
    /// that changes nothing.
    pub(super) async fn convert_untyped(
        &mut self,
        query: &Query,
        params: &Bindings,
    ) -> Option<Params> {
        let mut values = params.values.clone();
        params.untyped.iter().for_each(|key| drop(values.remove(key)));
        let description = self.describe_with(query, &values).await.ok()?;
        let types = infer_types(query, &vec![None; query.parameter_keys.len()], &description);
        let zone = self.settings.lock().time_zone().ok()?;
        for (key, known) in query.parameter_keys.iter().zip(types) {
            let value = match (params.values.get(key)?, known) {
                (Param::Text(text), Some(known)) => decode::from_text(text, &known, zone),
                (value, _) => Some(value.clone()),
            };
            if !values.contains_key(key) {
                values.insert(key.clone(), value?);
            }
        }
        (values != params.values).then_some(values)
    }

    pub(super) async fn describe(&mut self, describe: Describe) -> Result<()> {
        let (columns, formats) = match describe.target_type {
            TARGET_TYPE_BYTE_STATEMENT => {
                let prepared = self.statement(describe.name.as_deref())?;
                let log = self.client.log(&prepared.sql);
                match self.describe_statement(&prepared).await {
                    Ok(columns) => {
                        log.discard();
                        (columns, Formats::default())
                    }
                    Err(error) => return log.finish(Err(error)),
                }
            }
            TARGET_TYPE_BYTE_PORTAL => {
                let name = describe.name.unwrap_or_default();
                let mut portal =
                    self.portals.remove(&name).ok_or_else(|| undefined_cursor(&name))?;
                // This starts a query, which needs a block only for its snapshot.
                self.begin_implicit(true);
                let columns = self.describe_portal(&mut portal).await;
                let described = (portal.fail_on(columns)?, self.result_formats(&portal));
                self.portals.insert(name, portal);
                described
            }
            _ => return Err(protocol_violation("unknown target of Describe")),
        };
        match columns.is_empty() {
            true => self.wire.send(&NoData::new()),
            false => self.wire.send(&types::row_description(&columns, &formats)?),
        }
    }

    /// Sends the types of the parameters, and returns the columns.
    async fn describe_statement(&mut self, prepared: &Prepared) -> Result<Vec<Column>> {
        let mut types = prepared.parameter_types.lock().clone();
        let mut columns = self.command_columns(&prepared.command);
        if let Some(query) = prepared.command.query() {
            let returns_rows =
                matches!(prepared.command, Command::Query(_)) && self.may_return_rows(query);
            if returns_rows || types.contains(&None) {
                let description = self.describe_query(query, &types).await?;
                types = infer_types(query, &types, &description);
                if returns_rows && description.kind() != AnswerKind::Done {
                    columns = query.columns(description.schema(), description.logical_types());
                }
            }
        }
        let types: Vec<Type> = types.into_iter().map(|known| known.unwrap_or(Type::TEXT)).collect();
        self.wire.send(&ParameterDescription::new(types.iter().map(Type::oid).collect()))?;
        *prepared.parameter_types.lock() = types.into_iter().map(Some).collect();
        *prepared.announced.lock() = Some(columns.clone());
        self.last_described = Some((prepared.sql.clone(), columns.clone()));
        Ok(columns)
    }

    /// Starts a query, so that its columns are final: a value can still widen an inferred type.
    async fn describe_portal(&mut self, portal: &mut Portal) -> Result<Vec<Column>> {
        let prepared = Arc::clone(&portal.prepared);
        let columns = match (&portal.rows, &prepared.command) {
            (Some(rows), _) => return Ok(rows.columns.clone()),
            (None, Command::Query(query)) if self.effect(query) == Effect::Read => {
                portal.rows.insert(self.start_rows(query, &portal.params).await?).columns.clone()
            }
            (None, Command::Query(query)) if self.may_return_rows(query) => {
                let description = self.describe_with(query, &portal.params.values).await?;
                query.columns(description.schema(), description.logical_types())
            }
            (None, command) => self.command_columns(command),
        };
        *prepared.announced.lock() = Some(columns.clone());
        Ok(columns)
    }

    /// The columns of a command that the server answers itself.
    fn command_columns(&self, command: &Command) -> Vec<Column> {
        match command {
            Command::Show(name) => vec![Column::text(name)],
            Command::Fetch { name, skips_rows: false, .. } => {
                let rows = self.portals.get(name).and_then(|cursor| cursor.rows.as_ref());
                rows.map(|rows| rows.columns.clone()).unwrap_or_default()
            }
            _ => Vec::new(),
        }
    }

    async fn describe_query(
        &mut self,
        query: &Query,
        types: &[Option<Type>],
    ) -> Result<Description> {
        let declared = query.parameter_keys.iter().zip(types);
        let nulls =
            declared.filter_map(|(key, known)| Some((key.clone(), decode::null(known.as_ref()?))));
        self.describe_with(query, &nulls.filter(|(_, null)| *null != Param::Null).collect()).await
    }

    pub(super) async fn describe_with(
        &mut self,
        query: &Query,
        params: &Params,
    ) -> Result<Description> {
        let mut execution = self.new_execution();
        let session = self.session_for(query, &mut execution).await?;
        let has_keys = self.catalog.has_keys();
        let statement = choose_statement(query, has_keys, &session, &mut execution, params).await?;
        let described = execution.describe(&session, statement, params);
        self.wire.while_connected(described).await.map_err(|error| query.locate(error))
    }

    pub(super) async fn execute(&mut self, execute: Execute) -> Result<()> {
        let name = execute.name.unwrap_or_default();
        let mut portal = self.portals.remove(&name).ok_or_else(|| undefined_cursor(&name))?;
        let limit = u64::try_from(execute.max_rows).ok().filter(|limit| *limit > 0);
        let is_last = self.wire.is_sync_next();
        self.begin_implicit(is_last);
        self.run_portal(&mut portal, limit.unwrap_or(u64::MAX)).await?;
        self.portals.insert(name, portal);
        Ok(())
    }

    pub(super) fn close(&mut self, close: Close) -> Result<()> {
        let name = close.name.unwrap_or_default();
        match close.target_type {
            TARGET_TYPE_BYTE_STATEMENT => {
                // A cursor outlives the statement that has declared it.
                if let Some(closed) = self.statements.remove(&name)
                    && !matches!(closed.command, Command::Declare { .. })
                {
                    self.portals.retain(|_, portal| !Arc::ptr_eq(&portal.prepared, &closed));
                }
            }
            TARGET_TYPE_BYTE_PORTAL => drop(self.portals.remove(&name)),
            _ => return Err(protocol_violation("unknown target of Close")),
        }
        self.wire.send(&CloseComplete::new())
    }

    fn statement(&self, name: Option<&str>) -> Result<Arc<Prepared>> {
        let name = name.unwrap_or_default();
        self.statements.get(name).cloned().ok_or_else(|| {
            let message = format!("prepared statement `{name}` does not exist");
            ClientError::new(sqlstate::UNDEFINED_STATEMENT, message)
        })
    }
}

/// Completes the types of parameters with those that their context implies.
fn infer_types(
    query: &Query,
    known: &[Option<Type>],
    description: &Description,
) -> Vec<Option<Type>> {
    let parameters = description.parameters().iter();
    let mut inferred: std::collections::HashMap<&str, Type> = parameters
        .filter_map(|parameter| {
            let data_type = parameter.data_type.as_ref().filter(|known| !known.is_null())?;
            let is_catalog =
                query.catalog.as_ref().is_some_and(|it| it.may_have_system_type(data_type));
            Some((parameter.name.as_str(), types::wire_type(data_type, is_catalog)))
        })
        .collect();
    let casts = query.catalog.iter().flat_map(|catalog| &catalog.parameter_types);
    inferred.extend(casts.map(|(key, cast)| (key.as_str(), cast.clone())));
    let mut keys = query.parameter_keys.iter();
    let complete = |known: &Option<Type>| {
        let inferred = keys.next().and_then(|key| inferred.remove(key.as_str()));
        known.clone().or(inferred)
    };
    known.iter().map(complete).collect()
}
