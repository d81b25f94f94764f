//! The planning pipeline that all statement handlers share.
//!
//! ```text
//! resolve   macros, parameters, views; locations become tables
//! open      datasets are listed and inspected
//! desugar   shorthand syntax is rewritten
//! logical   the binder; then `lineage` finds how columns are used, and `column_use` acts on that
//! physical  the optimizer and the physical planner
//! ```
//!
//! `rebind` is the entry point. It repeats these steps if they need more files or other types.

pub(super) mod column_use;
mod constants;
mod lineage;
pub(super) mod logical;
pub(super) mod open;
mod parameter_types;
pub(super) mod physical;
pub(super) mod rebind;
mod resolve;
mod scan_hints;
mod session_functions;

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::sql::parser::Statement as DfStatement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;

use self::column_use::Inputs;
use self::open::Registered;
use super::answer::AnswerKind;
use super::attempt::Attempt;
use super::params::Params;
use super::session::Session;
use super::statement::Statement;
use super::statements::copy::Target;
use crate::common::error::{Error, Result};

/// What a statement is planned with.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) statement: &'a Statement,
    pub(super) params: &'a Params,
}

/// A desugared statement whose datasets are open. They stay registered as tables until it is dropped.
pub(super) struct Bound<'a> {
    pub(super) statement: DfStatement,
    /// The column names as the user wrote them, if the statement is a query.
    pub(super) headers: Option<Vec<Option<String>>>,
    /// Whether the result depends on the order of the rows in their files.
    pub(super) keeps_order: bool,
    pub(super) tables: Registered<'a>,
}

/// A planned statement that has not returned a row yet.
pub(crate) struct Planned {
    pub(super) kind: AnswerKind,
    pub(super) schema: SchemaRef,
    /// Produces the rows. The column names of `schema` replace its own.
    pub(super) plan: Option<Arc<dyn ExecutionPlan>>,
    /// The rows of a statement that has no plan.
    pub(super) ready: Vec<RecordBatch>,
    /// Where the rows are written, if they are not the result.
    pub(super) target: Option<Target>,
}

impl Planned {
    /// A statement that has taken effect and returns nothing.
    pub(super) fn done() -> Self {
        let empty = RecordBatch::new_empty(Arc::new(Schema::empty()));
        Planned { kind: AnswerKind::Done, ready: Vec::new(), ..Planned::from_batch(empty) }
    }

    pub(super) fn from_batch(batch: RecordBatch) -> Self {
        let (schema, ready) = (batch.schema(), vec![batch]);
        Planned { kind: AnswerKind::Rows, schema, plan: None, ready, target: None }
    }

    /// A result of VARCHAR columns.
    pub(super) fn from_strings<const N: usize>(columns: [(&str, Vec<String>); N]) -> Result<Self> {
        let arrays =
            columns.map(|(name, values)| (name, Arc::new(StringArray::from(values)) as ArrayRef));
        let batch = RecordBatch::try_from_iter(arrays)
            .map_err(|error| Error::internal(error.to_string()))?;
        Ok(Planned::from_batch(batch))
    }

    /// The rows of a plan, with the column names that the user wrote where there are any.
    pub(super) fn from_plan(
        plan: Arc<dyn ExecutionPlan>,
        headers: Option<Vec<Option<String>>>,
    ) -> Self {
        let schema = with_headers(&plan.schema(), headers);
        Planned {
            kind: AnswerKind::Rows,
            schema,
            plan: Some(plan),
            ready: Vec::new(),
            target: None,
        }
    }
}

impl Session {
    /// Resolves a statement, opens its datasets and desugars it.
    async fn bind_statement(
        &self,
        mut statement: DfStatement,
        request: Request<'_>,
        attempt: &mut Attempt,
    ) -> Result<Bound<'_>> {
        // Taken first, because every later step changes how expressions print.
        let headers = headers(&statement);
        self.resolve(&mut statement, request, attempt).await?;
        let hints = scan_hints::find_scan_hints(&statement, &request.statement.parsed);
        let tables = self.open(&mut statement, hints, attempt).await?;
        let is_summary = request.statement.summarize;
        attempt.virtual_columns = tables.virtual_columns();
        attempt.inputs = Inputs::new(&statement, is_summary, &tables, attempt);
        let state = self.shared.context.state();
        let keeps_order = Self::desugar(&mut statement, is_summary, &state)?;
        Ok(Bound { statement, headers, keeps_order, tables })
    }
}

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
