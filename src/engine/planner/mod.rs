//! The planning pipeline that all statement handlers share.
//!
//! ```text
//! resolve   macros, parameters, views; locations become tables; the survey
//! open      datasets are listed and inspected
//! logical   the binder; then `lineage` finds how columns are used, and `column_use` acts on that
//! physical  the optimizer, `dynamic_pruning` and the physical planner
//! ```
//!
//! `needs` is the entry point. It ends the attempt if these steps need more files or other types.

pub(super) mod assignment;
pub(super) mod bad_files;
pub(super) mod bound_inputs;
mod change;
pub(super) mod column_use;
mod compared_sources;
mod constants;
pub(super) mod definitions;
mod dependence;
pub(super) mod destination;
pub(super) mod duckdb_metadata;
mod dynamic_pruning;
pub(super) mod expected_schema;
mod information_schema;
pub(crate) mod lineage;
pub(crate) mod load_records;
mod location_values;
pub(super) mod logical;
pub(super) mod materialized_view;
mod metadata_functions;
pub(super) mod needs;
pub(super) mod nested;
pub(super) mod open;
pub(super) mod opener;
pub(super) mod parameter_types;
pub(super) mod physical;
pub(super) mod read_tables;
#[cfg(feature = "databases")]
mod remote_comparisons;
pub(super) mod resolve;
pub(super) mod scope;
mod session_functions;
pub(crate) mod single_task;
mod small_stored_tables;
pub(super) mod statement;
mod unseen_columns;
pub(super) mod value_uses;

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, StringArray};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_plan::ExecutionPlan;
use swath_common::error::{Error, Result};
use swath_common::logical_type::LogicalTypes;
use swath_optimizer::logical::tie_break::Ties;
use swath_sql::ast::{ObjectName, build};
use swath_sql::desugar;
use swath_sql::locations::scan_hints::find_scan_hints;
use swath_sql::params::Params;
use swath_sql::parser::written_headers;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::survey::Surveyed;

use self::bad_files::BadFiles;
use self::bound_inputs::BoundInputs;
use self::column_use::{Inputs, TypeOverrides};
use self::destination::Destination;
use self::materialized_view::MaterializedViews;
use self::nested::{Inherited, StartNested};
use self::open::Registered;
use self::opener::DatasetOpener;
use self::resolve::Resolver;
use self::statement::Statement;
use super::catalog::session_catalog::SessionCatalog;
use super::results::answer::AnswerKind;
use super::runtime::executor::Executor;

/// What a statement is planned with.
#[derive(Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) statement: &'a Statement,
    pub(super) params: &'a Params,
}

/// A resolved statement whose datasets are open. They stay registered as tables until it is
/// dropped.
pub(super) struct Bound<'a> {
    pub(super) statement: Surveyed,
    /// The column names as the user wrote them, if the statement is a query.
    pub(super) headers: Option<Vec<Option<String>>>,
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
    /// Whether the result only reports on a write to files.
    pub(super) is_written: bool,
    /// Whether it is that of a DELETE or an UPDATE that has found no row.
    pub(super) has_matched_nothing: bool,
    pub(super) types: LogicalTypes,
}

impl Bound<'_> {
    /// The column names of its plan as the user knows them.
    pub(super) fn column_names(&self, plan: &LogicalPlan) -> Vec<String> {
        let schema = with_headers(plan.schema().inner(), self.headers.clone());
        schema.fields().iter().map(|field| field.name().clone()).collect()
    }
}

impl Planned {
    /// A statement that has taken effect and returns nothing.
    pub(super) fn done() -> Self {
        let empty = RecordBatch::new_empty(Arc::new(Schema::empty()));
        Planned { kind: AnswerKind::Done, ready: Vec::new(), ..Planned::from_batch(empty) }
    }

    pub(super) fn from_batch(batch: RecordBatch) -> Self {
        Planned {
            kind: AnswerKind::Rows,
            schema: batch.schema(),
            plan: None,
            ready: vec![batch],
            is_written: false,
            has_matched_nothing: false,
            types: Vec::new(),
        }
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
        Planned { kind: AnswerKind::Rows, schema, plan: Some(plan), ..Planned::done() }
    }
}

/// The planning decisions of one attempt at a statement.
#[derive(Clone)]
pub(super) struct Planner<'a> {
    pub(super) catalog: &'a SessionCatalog,
    opener: &'a Arc<DatasetOpener>,
    /// Runs the finished plans, and the queries whose values the binder needs.
    pub(super) executor: Executor,
    /// Runs nested statements.
    runner: Arc<dyn StartNested>,
    pub(super) inherited: Inherited,
    /// Which ties are broken deterministically.
    pub(super) ties: Ties,
    /// The column types that the statement has chosen. `None` if it must use the inferred ones.
    pub(super) overrides: Option<TypeOverrides>,
    /// Whether the binder checks each operation, to explain why the statement has failed.
    checks_operations: bool,
    /// Whether the result of the statement goes to its caller, and not to a file or to another
    /// statement.
    pub(super) shows_result: bool,
    pub(super) views: MaterializedViews,
    /// The destination and the inputs of the query that was planned last.
    pub(super) destination: Destination,
    pub(super) inputs: BoundInputs,
    /// The table whose rows the statement changes, as messages show it.
    pub(super) changed_table: Option<String>,
    /// An ALTER TABLE that must run before the statement starts again.
    pub(super) required_alteration: Option<SqlStatement>,
    pub(super) bad_files: BadFiles,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        catalog: &'a SessionCatalog,
        opener: &'a Arc<DatasetOpener>,
        executor: Executor,
        runner: Arc<dyn StartNested>,
        inherited: Inherited,
    ) -> Self {
        Planner {
            catalog,
            opener,
            executor,
            runner,
            inherited,
            ties: Ties::OfFirstGroups,
            overrides: None,
            checks_operations: false,
            shows_result: false,
            views: MaterializedViews::default(),
            destination: Destination::default(),
            inputs: BoundInputs::default(),
            changed_table: None,
            required_alteration: None,
            bad_files: BadFiles::default(),
        }
    }

    /// A planner whose notes, files and decisions do not concern the statement.
    pub(super) fn detached(&self) -> Self {
        Planner::new(
            self.catalog,
            self.opener,
            Executor {
                bounds: self.executor.bounds.clone(),
                storage: self.executor.storage.clone(),
                ..Executor::new(&self.executor.runtime)
            },
            Arc::clone(&self.runner),
            self.inherited.clone(),
        )
    }

    /// A planner that opens files for the statement's own purposes. It reports nothing about them.
    pub(super) fn quiet(&self) -> Self {
        let mut quiet = self.detached();
        quiet.executor.timer = self.executor.timer.clone();
        quiet.inherited.read_set = None;
        quiet.inherited.read_tables = None;
        quiet
    }

    /// A planner for another query of the statement, to which its column types do not apply.
    pub(super) fn with_inferred_types(&self) -> Self {
        Planner { overrides: None, ..self.clone() }
    }

    pub(super) fn resolver(&self) -> Resolver<'_> {
        Resolver {
            catalog: self.catalog,
            runtime: &self.executor.runtime,
            opener: self.opener,
            bounds: Some(&self.executor.bounds),
            checks_operations: self.checks_operations,
        }
    }

    /// Resolves a statement and opens its datasets.
    async fn open_inputs(
        &mut self,
        statement: SqlStatement,
        request: Request<'_>,
    ) -> Result<Bound<'a>> {
        // Taken first, because every later step changes how expressions print.
        let headers = statement.as_query().and_then(written_headers);
        let mut statement = self.resolve(statement, request).await?;
        let hints = find_scan_hints(&statement, &request.statement.parsed);
        let tables = self.open(&mut statement, hints).await?;
        let is_summary = request.statement.is_summary();
        self.inputs.virtual_columns.extend(tables.virtual_columns());
        self.inputs.inferred = Inputs::new(statement.survey(), is_summary, &tables, self);
        desugar::rewrite_whole(&mut statement)?;
        Ok(Bound { statement, headers, tables })
    }

    /// Registers a table under a new name that no list shows, until the attempt ends.
    pub(super) fn add_hidden_table(&mut self, table: Arc<dyn TableProvider>) -> ObjectName {
        let name = self.catalog.default_schema().add_hidden(&table);
        self.inputs.hidden_tables.push(table);
        build::name(name).into()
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
