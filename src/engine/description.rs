//! The description of a statement that has not run, and the check of a result against it.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{CastExpr, Column};
use datafusion::physical_plan::projection::ProjectionExec;
use parking_lot::Mutex;

use super::answer::{AnswerKind, Handle};
use super::params::Params;
use super::planner::Planned;
use super::session::Session;
use super::statement::{Mode, Statement};
use crate::common::error::{Error, ErrorCode, Result};
use crate::common::sql_type::sql_type_name;

/// The parameters of a statement by key, with the types that planning found.
pub(super) type ParameterTypes = HashMap<String, Option<DataType>>;

/// What a statement takes and returns; see [`Session::describe`].
#[derive(Debug, Clone)]
pub struct Description {
    schema: SchemaRef,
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
            kind: stream.kind(),
            parameters: statement.parameters().into_iter().map(parameter).collect(),
        })
    }
}

/// Gives a result the expected schema. Only the layout of values is ever converted.
pub(super) fn conform(planned: Planned, expected: &Schema) -> Result<Planned> {
    let changed = |what: String| {
        Error::data(format!("the result does not have the expected schema: {what}"))
            .with_code(ErrorCode::SchemaChanged)
            .hint("describe the statement again, or fix the types of its columns with CAST")
    };
    let names = |schema: &Schema| -> Vec<String> {
        schema.fields().iter().map(|field| field.name().clone()).collect()
    };
    let (found, wanted) = (names(&planned.schema), names(expected));
    if found != wanted {
        let (found, wanted) = (found.join(", "), wanted.join(", "));
        return Err(changed(format!("its columns are ({found}), not ({wanted})")));
    }
    let mut fields: Vec<Field> = Vec::new();
    for (found, wanted) in planned.schema.fields().iter().zip(expected.fields()) {
        let (name, from, to) = (found.name(), found.data_type(), wanted.data_type());
        if !to.is_null() && !converts_exactly(from, to) {
            let (from, to) = match (sql_type_name(from), sql_type_name(to)) {
                (a, b) if a == b => (from.to_string(), to.to_string()),
                names => names,
            };
            return Err(changed(format!("column `{name}` is {from}, not {to}")));
        }
        let data_type = if to.is_null() { from } else { to };
        fields.push(wanted.as_ref().clone().with_data_type(data_type.clone()));
    }
    let Some(input) = planned.plan.clone() else { return Ok(planned) };
    let mut columns: Vec<(Arc<dyn PhysicalExpr>, String)> = Vec::new();
    let mut has_casts = false;
    for (idx, (from, to)) in input.schema().fields().iter().zip(&fields).enumerate() {
        let mut column: Arc<dyn PhysicalExpr> = Arc::new(Column::new(from.name(), idx));
        if from.data_type() != to.data_type() {
            column = Arc::new(CastExpr::new(column, to.data_type().clone(), None));
            has_casts = true;
        }
        columns.push((column, from.name().clone()));
    }
    let mut plan = input;
    if has_casts {
        plan = Arc::new(ProjectionExec::try_new(columns, plan)?);
    }
    Ok(Planned { schema: Arc::new(Schema::new(fields)), plan: Some(plan), ..planned })
}

/// Whether two types are the same in SQL and hold the same values, or the first holds only NULL.
fn converts_exactly(from: &DataType, to: &DataType) -> bool {
    use DataType::{Dictionary, LargeList, List, Null, Struct};
    match (from, to) {
        (Null, _) => true,
        (Dictionary(_, values), _) if from != to => converts_exactly(values, to),
        (_, Dictionary(_, values)) if from != to => converts_exactly(from, values),
        (List(from) | LargeList(from), List(to) | LargeList(to)) => {
            converts_exactly(from.data_type(), to.data_type())
        }
        (Struct(from), Struct(to)) => {
            from.len() == to.len()
                && from.iter().zip(to.iter()).all(|(from, to)| {
                    from.name() == to.name() && converts_exactly(from.data_type(), to.data_type())
                })
        }
        _ => from == to || from.is_string() && to.is_string() || from.is_binary() && to.is_binary(),
    }
}
