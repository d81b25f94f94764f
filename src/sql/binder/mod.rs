//! The binder: resolves the names and types of a statement, and builds its logical plan.
//!
//! [`crate::locations`] first finds the locations that a statement reads, so that the engine can
//! open them. [`bind`] then resolves each name once, in a [`scope::Scope`] that knows its columns
//! and their types. It reads no data. See `docs/internals/binder.md`.

mod asof;
pub mod change;
mod columns;
mod cte;
pub mod declared;
pub mod definition;
mod diff;
mod expr;
mod from;
mod grouping;
pub mod identifiers;
mod join;
mod lateral;
mod order_by;
mod pipe;
mod pivot;
mod plans;
mod query;
pub mod references;
mod relation;
mod repeated_subqueries;
mod row_count;
mod sample;
mod scope;
mod select;
mod select_list;
mod set_operation;
mod spelling;
mod statement;
mod unnest;
mod using_key;
mod values;
mod wide_unpivot;
mod windows;

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::common::{DataFusionError, ScalarValue, TableReference};
use datafusion::execution::SessionState;
use datafusion::logical_expr::{Expr, LogicalPlan};
use datafusion::sql::sqlparser::ast::{self, Ident};
use datafusion::sql::sqlparser::tokenizer::Span;
use swath_common::error::{Error, Place};
use swath_common::notes::Difference;
use swath_functions::bounds::Bounds;
use swath_plan::input_order;
use swath_plan::outer_refs::outer_columns;

use self::change::{BoundChange, ChangedTable};
pub(crate) use self::columns::{has_columns, has_packed_operands, is_columns};
pub use self::expr::inferred_types;
use self::expr::inferred_types::{InferredColumns, Requests, TypeRequest};
use self::expr::{AliasUses, OuterAggregate};
pub(crate) use self::grouping::CUBE_KEYS_MAX;
use self::plans::{one_row, project};
pub(crate) use self::row_count::has_table_argument;
use self::spelling::common_spellings;
pub use self::statement::explain_plan;
use crate::desugar::Budget;
use crate::survey::Surveyed;
use crate::types::logical::LogicalTypes;

/// The columns that a table has only because the statement mentions them, such as `filename`, by
/// table name. `*` omits them.
pub type VirtualColumns = HashMap<String, Vec<String>>;

/// A table that a statement names.
pub struct FoundTable {
    /// Its own name, which may differ in case from the one in the statement.
    pub name: TableReference,
    pub provider: Arc<dyn TableProvider>,
    pub logical_types: LogicalTypes,
    /// Whether its strings must still be converted to those types. Files hold any strings, whereas
    /// those of a table were converted when they were assigned.
    pub needs_conversion: bool,
}

/// What a statement is bound against.
#[derive(Clone, Copy)]
pub struct Environment<'a> {
    pub state: &'a SessionState,
    /// By [`identifiers::table_reference`]. An error is reported only if no CTE hides the table.
    pub tables: &'a HashMap<TableReference, swath_common::error::Result<FoundTable>>,
    pub virtual_columns: &'a VirtualColumns,
    pub inferred: Option<&'a dyn InferredColumns>,
    /// The values requested by [`Binding::NeedsValues`], in the order of the requests.
    pub values: &'a [Vec<ScalarValue>],
    /// Set if the statement changes the rows of a table.
    pub target: Option<ChangedTable<'a>>,
    /// The value of `current_user`, if it is known.
    pub user: Option<&'a str>,
    /// The values of `current_catalog` and `current_schema`.
    pub database: &'a str,
    pub schema: &'a str,
    /// Whether each operation is checked, to explain why the statement has failed.
    pub checks_operations: bool,
}

/// A query or a command.
pub struct BoundPlan {
    pub plan: LogicalPlan,
    /// Those of the result or of the new table.
    pub logical_types: LogicalTypes,
}

/// A statement whose names and types are resolved.
pub enum BoundStatement {
    Plan(BoundPlan),
    Change(Box<BoundChange>),
}

impl BoundStatement {
    /// The plan that runs first.
    pub fn first_plan(&self) -> &LogicalPlan {
        match self {
            BoundStatement::Plan(bound) => &bound.plan,
            BoundStatement::Change(change) => &change.queries[0].plan,
        }
    }
}

/// The outcome of binding.
pub enum Binding {
    Bound(BoundStatement),
    /// The statement is invalid unless these inferred columns get other types.
    NeedsTypes(Vec<TypeRequest>),
    /// The plan depends on the first column of this query, as the columns of a PIVOT do.
    NeedsValues(LogicalPlan),
}

/// Binds a query, change, DESCRIBE or CREATE TABLE.
pub fn bind(
    statement: &Surveyed,
    environment: Environment<'_>,
) -> swath_common::error::Result<Binding> {
    let mut binder = Binder {
        state: environment.state,
        environment,
        statement,
        subqueries: None,
        budget: None,
        written_parts: None,
        spellings: common_spellings(statement, environment),
        ctes: Vec::new(),
        anchors: Vec::new(),
        requests: Requests::default(),
        query_depth: 0,
        outer_aggregates: Vec::new(),
        outer_reference_count: 0,
        uses_column0: false,
        numbers_rows: Cell::new(false),
        alias_uses: AliasUses::default(),
        call_sites: HashMap::new(),
        cast_types: HashMap::new(),
        last_id: 0,
    };
    environment.tables.values().flatten().for_each(|it| binder.requests.add_table(&*it.provider));
    let bound = binder.bind_statement(statement);
    let requests = std::mem::take(&mut binder.requests.list);
    if let (Ok(bound), true) = (&bound, binder.numbers_rows.get()) {
        let numbers_join = input_order::follows_order_of_join(bound.first_plan());
        binder.remark_if(numbers_join, Difference::JoinOrder);
    }
    match bound {
        _ if !requests.is_empty() => Ok(Binding::NeedsTypes(requests)),
        Ok(bound) => Ok(Binding::Bound(bound)),
        Err(Interrupt::NeedsValues(query)) => Ok(Binding::NeedsValues(*query)),
        Err(Interrupt::Invalid(error)) => Err(error),
    }
}

/// Why binding stops early.
pub enum Interrupt {
    Invalid(Error),
    NeedsValues(Box<LogicalPlan>),
}

impl From<Error> for Interrupt {
    fn from(error: Error) -> Self {
        Interrupt::Invalid(error)
    }
}

impl From<DataFusionError> for Interrupt {
    fn from(error: DataFusionError) -> Self {
        Interrupt::Invalid(error.into())
    }
}

type Result<T, E = Interrupt> = std::result::Result<T, E>;

/// The state of binding one statement.
struct Binder<'a> {
    state: &'a SessionState,
    environment: Environment<'a>,
    statement: &'a Surveyed,
    /// They are counted when the first one is bound that could be worth sharing.
    subqueries: Option<repeated_subqueries::Subqueries>,
    /// Set while the rewritten form of an expression is bound.
    budget: Option<Budget>,
    /// While operations are checked: the parts of such a form that the user wrote.
    written_parts: Option<Vec<ast::Expr>>,
    /// New names for columns of tables.
    spellings: HashMap<String, String>,
    /// The visible common table expressions, innermost last.
    ctes: Vec<cte::Cte>,
    /// The name and the first term of each recursive CTE.
    anchors: Vec<(String, LogicalPlan)>,
    requests: Requests,
    query_depth: usize,
    /// Aggregates that subqueries have handed to enclosing queries that are still being bound.
    outer_aggregates: Vec<OuterAggregate>,
    /// While this does not change, nothing that is bound is correlated.
    outer_reference_count: usize,
    /// Whether `column0` is a synonym in this statement; see `expr/numbered_columns.rs`.
    uses_column0: bool,
    /// Whether a window has neither PARTITION BY nor ORDER BY.
    numbers_rows: Cell<bool>,
    alias_uses: AliasUses,
    /// The id of each written call of a volatile function.
    call_sites: HashMap<Span, usize>,
    /// The targets of casts so far. A VALUES list repeats them in each row.
    cast_types: HashMap<ast::DataType, DataType>,
    last_id: usize,
}

impl Binder<'_> {
    /// The first column of an uncorrelated query. `purpose` names the clause that needs it.
    fn values_of(&mut self, query: LogicalPlan, purpose: &str) -> Result<Vec<ScalarValue>> {
        if !outer_columns(&query)?.is_empty() {
            return Err(
                Error::unsupported(format!("a reference to an outer query in {purpose}")).into()
            );
        }
        let Some((first, rest)) = self.environment.values.split_first() else {
            return Err(Interrupt::NeedsValues(Box::new(query)));
        };
        self.environment.values = rest;
        Ok(first.clone())
    }

    /// The value of an expression without columns.
    fn value_of(&mut self, constant: Expr, purpose: &str) -> Result<ScalarValue> {
        if let Expr::Literal(value, _) = constant {
            return Ok(value);
        }
        let query = project(one_row(), vec![constant])?;
        Ok(self.values_of(query, purpose)?.pop().unwrap_or(ScalarValue::Null))
    }

    fn remark_if(&self, applies: bool, difference: Difference) {
        if applies && let Some(notes) = Bounds::from_options(self.state.config_options()).notes() {
            difference.remark(notes);
        }
    }

    /// A number that is unique within the statement.
    fn next_id(&mut self) -> usize {
        self.last_id += 1;
        self.last_id
    }
}

/// Runs a step of a recursion over the syntax tree. The reserve is for cloning and dropping trees.
fn recurse<T>(step: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(1 << 20, 32 << 20, step)
}

/// An error at the position of an identifier.
fn error_at(error: Error, ident: &Ident) -> Interrupt {
    let start = ident.span.start;
    Interrupt::Invalid(match start.line {
        0 => error,
        line => error.at(Place::Sql { line, column: start.column }),
    })
}
