//! Statements that run inside another one, such as the refresh of a materialized view.
//!
//! They take the whole path of a statement, which starts above the planner, so it gets a trait.

use std::sync::Arc;

use datafusion::common::ScalarValue;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use swath_common::error::{Error, Place, Result};
use swath_common::logical_type::LogicalType;
use swath_dataset::transaction::FileTransaction;
use swath_sql::ast::Query;
use swath_sql::params::Params;

use super::Planner;
use super::read_tables::ReadTables;
use super::statement::Statement;
use crate::results::answer::{Answer, AnswerStream};
use crate::runtime::added_keys::NewKeys;
use crate::runtime::handle::Handle;
use crate::runtime::moment::Moment;
use crate::runtime::read_set::ReadSet;
use crate::runtime::update_check::UpdateCheck;

/// What a statement passes on to those nested in it.
#[derive(Clone, Default)]
pub(crate) struct Inherited {
    /// Whether the aggregate cache is used whenever there is one, regardless of the setting.
    pub(crate) reuses_aggregates: bool,
    /// Whether a change is only explained or described, so that it must leave no trace.
    pub(crate) is_dry_run: bool,
    /// Set for the query of a write, and for one whose result goes to a file.
    pub(crate) read_set: Option<ReadSet>,
    pub(crate) update_check: Option<UpdateCheck>,
    /// The transaction as the outermost statement uses it.
    pub(crate) transaction: Option<Arc<FileTransaction>>,
    /// Set if the commit of a transaction checks the new keys of files again. Otherwise any other
    /// commit to a table with keys is a conflict.
    pub(crate) deferred_keys: Option<Arc<Mutex<Vec<NewKeys>>>>,
    /// Set if its target can have a load record.
    pub(crate) read_tables: Option<ReadTables>,
    /// Set if all nested statements must see other databases at one moment.
    pub(crate) moment: Option<Moment>,
}

pub(crate) trait StartNested: Send + Sync {
    /// Parses statements with the scoped names of the session.
    fn parse(&self, sql: &str) -> Result<Vec<Statement>>;

    fn start_nested(
        &self,
        statement: Statement,
        params: Params,
        inherited: Inherited,
        cancel: Handle,
    ) -> BoxFuture<'_, Result<AnswerStream>>;
}

impl Planner<'_> {
    /// Parses statements that are to be nested.
    pub(crate) fn parse(&self, sql: &str) -> Result<Vec<Statement>> {
        self.runner.parse(sql)
    }

    /// Starts a nested statement.
    pub(super) async fn start_nested(
        &self,
        statement: Statement,
        params: &Params,
    ) -> Result<AnswerStream> {
        let (inherited, cancel) =
            (self.inherited.clone(), self.executor.cancellation.handle.clone());
        let started = self.runner.start_nested(statement, params.clone(), inherited, cancel);
        started.await.map_err(without_sql_position)
    }

    /// Runs a nested statement, and returns its whole result.
    pub(crate) async fn collect_nested(
        &self,
        statement: Statement,
        params: &Params,
    ) -> Result<Answer> {
        let _paused = self.executor.timer.pause();
        let stream = self.start_nested(statement, params).await?;
        stream.collect_async().await.map_err(without_sql_position)
    }

    /// The same, and its notes become those of this statement.
    pub(crate) async fn run_nested(&self, statement: Statement, params: &Params) -> Result<Answer> {
        let answer = self.collect_nested(statement, params).await?;
        answer
            .notes()
            .iter()
            .for_each(|note| self.executor.notes.add(note.kind, note.message.clone()));
        Ok(answer)
    }

    /// The first value of a query, or NULL if it has no rows, and its logical type.
    pub(crate) async fn first_value(
        &self,
        query: Query,
        params: &Params,
    ) -> Result<(ScalarValue, Option<LogicalType>)> {
        let answer = self.run_nested(Statement::nested(query), params).await?;
        let batch = answer.batches().iter().find(|batch| batch.num_rows() > 0);
        let value = batch.map(|it| ScalarValue::try_from_array(it.column(0), 0)).transpose()?;
        Ok((value.unwrap_or(ScalarValue::Null), answer.types.first().cloned().flatten()))
    }
}

/// A position in the text of a nested statement means nothing in the outer one.
fn without_sql_position(error: Error) -> Error {
    match error.place() {
        Some(Place::Sql { .. }) => error.without_place(),
        _ => error,
    }
}
