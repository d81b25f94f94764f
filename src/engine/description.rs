//! The description of a statement that has not run.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use parking_lot::Mutex;
use swath_common::error::Result;
use swath_sql::params::Params;

use super::planner::statement::{Mode, ParameterTypes, Statement};
use super::results::answer::AnswerKind;
use super::runtime::handle::Handle;
use super::session::Session;

/// What a statement takes and returns; see [`Session::describe`].
#[derive(Debug, Clone)]
pub struct Description {
    schema: SchemaRef,
    logical_types: Vec<Option<String>>,
    kind: AnswerKind,
    parameters: Vec<Parameter>,
}

/// A parameter of a described statement.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Parameter {
    /// Its key in [`Params`].
    pub name: String,
    /// The type of its value if it was given one, or else the type that its context implies.
    pub data_type: Option<DataType>,
}

impl Description {
    /// The columns of the result, all of them nullable. A column that is only a parameter of
    /// unknown type has the type `Null`.
    pub fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    /// As [`AnswerStream::logical_types`](crate::AnswerStream::logical_types).
    pub fn logical_types(&self) -> &[Option<String>] {
        &self.logical_types
    }

    /// The kind of the result.
    pub fn kind(&self) -> AnswerKind {
        self.kind
    }

    /// The parameters, in the order of [`Statement::parameters`].
    pub fn parameters(&self) -> &[Parameter] {
        &self.parameters
    }
}

impl Session {
    /// The result schema and the parameters of a statement, without running it. Nothing is written
    /// and the session does not change. `params` may lack any value other than a location.
    ///
    /// Files are inspected as for a query, and subqueries that the plan depends on are evaluated,
    /// such as the values of a PIVOT.
    ///
    /// The type of a parameter without a value is inferred from a context such as `id = $key`. The
    /// schema can change when the statement runs, for example if a value far down in a CSV file
    /// widens its column. [`Statement::with_expected_schema`] makes a query fail instead.
    ///
    /// # Errors
    /// When the query in the statement cannot be planned, or reads a pipe.
    pub fn describe(&self, statement: &Statement, params: &Params) -> Result<Description> {
        pollster::block_on(self.describe_async(statement, params))
    }

    /// [`Session::describe`] for async code.
    ///
    /// # Errors
    /// As [`Session::describe`].
    pub async fn describe_async(
        &self,
        statement: &Statement,
        params: &Params,
    ) -> Result<Description> {
        self.describe_with(statement, params, Handle::default()).await
    }

    /// [`Session::describe_async`] with a handle that cancels it.
    ///
    /// # Errors
    /// As [`Session::describe`].
    pub async fn describe_with(
        &self,
        statement: &Statement,
        params: &Params,
        cancel: Handle,
    ) -> Result<Description> {
        let types = Arc::new(Mutex::new(ParameterTypes::new()));
        let described = Statement { mode: Mode::Describe(Arc::clone(&types)), ..statement.clone() };
        let mut stream = self.start(described, params.clone(), cancel).await?;
        // Dropping an unfinished stream would cancel the handle.
        stream.next_batch().await?;
        let mut types = types.lock();
        let parameter = |name: String| Parameter { data_type: types.remove(&name).flatten(), name };
        let fields = stream.schema().fields().iter();
        let fields = fields.map(|field| field.as_ref().clone().with_nullable(true));
        Ok(Description {
            schema: Arc::new(Schema::new(fields.collect::<Vec<_>>())),
            logical_types: stream.logical_types(),
            kind: stream.kind(),
            parameters: statement.parameters().into_iter().map(parameter).collect(),
        })
    }
}
