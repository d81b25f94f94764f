//! Portals: statements with bound parameters, and their execution.
//!
//! Invariant: rows have the types that were announced for them, or the statement fails first.
//!
//! The exception is an integer column that widens up to BIGINT in a statement with parameters. That
//! fails only at a value that does not fit, with SQLSTATE 22003.

use std::sync::Arc;

use arrow::array::{RecordBatch, StringArray};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse};
use swath_engine::{AnswerKind, Effect};

use super::command::Command;
use super::connection::Connection;
use super::extended::{Bindings, Prepared};
use super::query::Query;
use super::rows::{RowFormat, Rows};
use super::values::types::{self, Column, Formats};
use crate::error::{ClientError, Result, sqlstate};
use crate::limits::CURSORS_MAX;
use crate::log::LogEntry;

/// Limit (Server): Portals of one connection, including those that have ended
const PORTALS_MAX: usize = 10_000;

/// Together they can hold as much as this many of the largest messages.
const PORTAL_MESSAGES_MAX: usize = 4;

pub(super) struct Portal {
    pub prepared: Arc<Prepared>,
    pub params: Bindings,
    pub formats: Formats,
    /// Set once a statement that returns rows has started.
    pub rows: Option<Rows>,
    /// Whether it outlives its transaction.
    pub is_held: bool,
    /// Whether the columns are sent before the rows, as in the simple protocol.
    pub sends_description: bool,
    /// The rows that it has sent or written.
    row_count: u64,
    /// `None` once the statement has ended.
    log: Option<LogEntry>,
}

impl Portal {
    pub(super) fn new(prepared: Arc<Prepared>, log: LogEntry) -> Self {
        Portal {
            prepared,
            params: Bindings::default(),
            formats: Formats::default(),
            rows: None,
            is_held: false,
            sends_description: false,
            row_count: 0,
            log: Some(log),
        }
    }

    /// Whether it has yet to run, or has rows left.
    pub(super) fn is_open(&self) -> bool {
        self.rows.as_ref().map_or(self.log.is_some(), |rows| !rows.is_exhausted())
    }

    /// Logs an error as the end of the statement.
    pub(super) fn fail_on<T>(&mut self, result: Result<T>) -> Result<T> {
        if result.is_err() { self.finish(result) } else { result }
    }

    fn finish<T>(&mut self, result: Result<T>) -> Result<T> {
        match self.log.take() {
            Some(log) => log.finish(result),
            None => result,
        }
    }

    pub(super) fn count_rows(&mut self, count: u64) {
        self.row_count += count;
        self.log.iter_mut().for_each(|log| log.row_count += count);
    }
}

impl Connection {
    /// Runs a portal until it ends or has sent `limit` rows.
    pub(super) async fn run_portal(&mut self, portal: &mut Portal, limit: u64) -> Result<()> {
        if portal.log.is_none() && portal.rows.is_none() {
            let message = "the portal has already run";
            return Err(ClientError::new(sqlstate::UNDEFINED_CURSOR, message));
        }
        let result = self.run_command(portal, limit).await;
        match portal.fail_on(result)? {
            Some(tag) if tag.is_empty() => {
                portal.finish(self.wire.send(&EmptyQueryResponse::new()))
            }
            Some(tag) => portal.finish(self.wire.send(&CommandComplete::new(tag))),
            None => self.wire.send(&PortalSuspended::new()),
        }
    }

    /// Returns the command tag, or `None` if rows may remain.
    async fn run_command(&mut self, portal: &mut Portal, limit: u64) -> Result<Option<String>> {
        let prepared = Arc::clone(&portal.prepared);
        self.check_allowed_in_transaction(&prepared.command)?;
        let tag = match &prepared.command {
            Command::Empty => "",
            Command::Query(query) => return self.run_query(query, portal, limit).await,
            Command::CopyIn(copy) => return self.copy_in(copy, portal).await.map(Some),
            Command::CopyOut(query, format) => {
                return self.copy_out(query, format, portal).await.map(Some);
            }
            Command::Transaction(command) => self.run_transaction_command(command).await?,
            Command::Set { name, value, is_local } => {
                self.settings.lock().set(name, value.as_deref(), *is_local)?;
                if value.is_some() { "SET" } else { "RESET" }
            }
            Command::ResetAll => {
                self.settings.lock().reset_all();
                "RESET"
            }
            Command::Show(name) => {
                if portal.rows.is_none() {
                    portal.rows = Some(self.setting_as_rows(name)?);
                }
                return Ok(self.send_result(portal, limit).await?.map(|_| "SHOW".to_string()));
            }
            Command::DiscardAll => {
                self.discard_all();
                "DISCARD ALL"
            }
            Command::Deallocate(Some(name), _) if self.statements.remove(name).is_some() => {
                "DEALLOCATE"
            }
            Command::Deallocate(name, query) => {
                self.run_query(query, portal, limit).await?;
                self.statements.retain(|_, _| name.is_some());
                if name.is_some() { "DEALLOCATE" } else { "DEALLOCATE ALL" }
            }
            // The cursor itself, which Execute can read like any portal.
            Command::Declare { .. } if portal.rows.is_some() => {
                return Ok(self
                    .send_result(portal, limit)
                    .await?
                    .map(|count| format!("SELECT {count}")));
            }
            Command::Declare { name, query, is_binary, is_held } => {
                self.check_room_for_portal(name)?;
                let mut rows = self.start_read(query, &portal.params).await?;
                rows.execution.release_slot();
                rows.execution.reserve_memory()?;
                let cursor = Portal {
                    prepared: Arc::clone(&prepared),
                    params: Bindings::default(),
                    formats: Formats::new(vec![i16::from(*is_binary)])?,
                    rows: Some(rows),
                    is_held: *is_held,
                    sends_description: false,
                    row_count: 0,
                    log: None,
                };
                self.portals.insert(name.clone(), cursor);
                "DECLARE CURSOR"
            }
            Command::Fetch { name, count, skips_rows } => {
                return self.fetch(name, *count, *skips_rows, portal, limit).await;
            }
            Command::Close(Some(name)) => {
                self.portals.remove(name).ok_or_else(|| undefined_cursor(name))?;
                "CLOSE CURSOR"
            }
            Command::Close(None) => {
                self.portals.clear();
                "CLOSE CURSOR ALL"
            }
            Command::Unlisten => "UNLISTEN",
        };
        Ok(Some(tag.to_string()))
    }

    async fn run_query(
        &mut self,
        query: &Query,
        portal: &mut Portal,
        limit: u64,
    ) -> Result<Option<String>> {
        if portal.rows.is_none() {
            if !self.may_return_rows(query) {
                return self.run_without_rows(query, portal).await.map(Some);
            }
            self.open_portal(query, portal).await?;
        }
        let sent = self.send_result(portal, limit).await.map_err(|error| query.locate(error))?;
        Ok(sent.map(|count| match query.statement.has_returning() {
            true => query.tag(Some(count)),
            false => format!("SELECT {count}"),
        }))
    }

    async fn open_portal(&mut self, query: &Query, portal: &mut Portal) -> Result<()> {
        let mut rows = self.start_rows(query, &portal.params).await?;
        if let Some(announced) = portal.prepared.announced.lock().as_ref() {
            rows.conform(announced, !portal.params.values.is_empty())?;
        }
        portal.rows = Some(rows);
        Ok(())
    }

    pub(super) async fn run_without_rows(
        &mut self,
        query: &Query,
        portal: &mut Portal,
    ) -> Result<String> {
        let (mut execution, started) = self.start(query, &portal.params).await?;
        let count = self.wire.while_connected(execution.finish()).await;
        self.send_notes(&mut execution);
        let count = count.map_err(|error| query.locate(error))?;
        portal.count_rows(count);
        let tag = query.tag(started.gives_count.then_some(count));
        if started.effect == Effect::Write
            && started.kind == AnswerKind::Done
            && tag.starts_with("CREATE")
            && !self.client.session.has_catalog()
        {
            self.warn("it exists only in this connection, because the server has no --catalog");
        }
        Ok(tag)
    }

    /// Sends rows of a portal. Returns their number if they were the last.
    async fn send_result(&mut self, portal: &mut Portal, limit: u64) -> Result<Option<u64>> {
        let Some(rows) = &mut portal.rows else { return Ok(Some(0)) };
        if portal.sends_description {
            self.wire.send(&types::row_description(&rows.columns, &portal.formats)?)?;
        }
        let count = self.send_rows(rows, RowFormat::Data(&portal.formats), limit).await?;
        portal.count_rows(count);
        Ok((count < limit).then_some(count))
    }

    async fn fetch(
        &mut self,
        name: &str,
        count: u64,
        skips_rows: bool,
        portal: &mut Portal,
        limit: u64,
    ) -> Result<Option<String>> {
        let formats = self.result_formats(portal);
        let mut cursor = self.portals.remove(name).ok_or_else(|| undefined_cursor(name))?;
        // A portal that Bind has made is a cursor too.
        if let (None, Command::Query(query)) = (&cursor.rows, &Arc::clone(&cursor.prepared).command)
            && self.effect(query) == Effect::Read
        {
            self.open_portal(query, &mut cursor).await?;
        }
        let rows = cursor.rows.as_mut().ok_or_else(|| undefined_cursor(name))?;
        if !skips_rows {
            if portal.sends_description {
                self.wire.send(&types::row_description(&rows.columns, &formats)?)?;
            } else if let Some(announced) = portal.prepared.announced.lock().as_ref()
                && let Err(error) = rows.check_unchanged(announced)
            {
                self.portals.insert(name.to_string(), cursor);
                return Err(error);
            }
        }
        let remaining = match count {
            // This repeats the current row, if there is one.
            0 => u64::from(rows.step_back()),
            _ => count - portal.row_count,
        };
        let (format, wanted) = match skips_rows {
            true => (RowFormat::Skip, remaining),
            false => (RowFormat::Data(&formats), remaining.min(limit)),
        };
        let sent = self.send_rows(rows, format, wanted).await?;
        self.portals.insert(name.to_string(), cursor);
        portal.count_rows(sent);
        let verb = if skips_rows { "MOVE" } else { "FETCH" };
        Ok((sent < wanted || sent == remaining).then(|| format!("{verb} {sent}")))
    }

    /// In the simple protocol, FETCH uses the format that its cursor was declared with.
    pub(super) fn result_formats(&self, portal: &Portal) -> Formats {
        match &portal.prepared.command {
            Command::Fetch { name, .. } if portal.sends_description => {
                self.portals.get(name).unwrap_or(portal).formats.clone()
            }
            _ => portal.formats.clone(),
        }
    }

    pub(super) fn check_room_for_portal(&self, name: &str) -> Result<()> {
        if self.portals.contains_key(name) {
            let message = format!("cursor `{name}` already exists");
            return Err(ClientError::new(sqlstate::DUPLICATE_CURSOR, message));
        }
        let size = |portal: &Portal| portal.prepared.sql.len() + portal.params.len_bytes;
        let bytes_max = self.client.server.limits.message_bytes.saturating_mul(PORTAL_MESSAGES_MAX);
        // Clients need not close the portals that they have read to the end.
        let has_room = self.portals.values().filter(|portal| portal.is_open()).count()
            < CURSORS_MAX
            && self.portals.len() < PORTALS_MAX
            && self.portals.values().map(size).sum::<usize>() <= bytes_max;
        if has_room || name.is_empty() {
            return Ok(());
        }
        let message = format!("too many open cursors (limit: {CURSORS_MAX})");
        Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message).hint("run CLOSE ALL"))
    }

    fn setting_as_rows(&mut self, name: &str) -> Result<Rows> {
        let value = StringArray::from(vec![self.settings.lock().get(name)]);
        let batch = RecordBatch::try_from_iter([(name, Arc::new(value) as _)])?;
        let mut rows = Rows::new(self.new_execution(), vec![Column::text(name)]);
        rows.load(&batch)?;
        Ok(rows)
    }

    fn discard_all(&mut self) {
        self.client.session = self.client.server.new_session(!self.client.may_write);
        self.session_time_zone = "UTC".to_string();
        self.session_search_path.clear();
        self.settings.lock().reset_all();
        self.statements.clear();
        self.portals.clear();
    }
}

pub(super) fn undefined_cursor(name: &str) -> ClientError {
    ClientError::new(sqlstate::UNDEFINED_CURSOR, format!("cursor `{name}` does not exist"))
        .hint("a cursor ends with its transaction: run BEGIN first, or declare it WITH HOLD")
}
