//! Scopes: the columns, aliases and lambda parameters that a name can refer to.
//!
//! The names that users write are separate from those in the plan. Each table has a qualifier in
//! the plan that no table of its own or an enclosing FROM clause has, so a bound column keeps its
//! meaning wherever it is moved.

use std::cell::OnceCell;
use std::collections::HashMap;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{Column, DFSchema, TableReference};
use datafusion::logical_expr::expr::LambdaVariable;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan, SortExpr};
use datafusion::sql::sqlparser::ast::{self, Ident};
use swath_common::units::HIDDEN;

use super::Result;
use super::identifiers::{is_same_name, normalize};
use super::plans::one_row;
use super::select_list::Item;
use crate::types::json_conversion::{SqlType, convert_json};
use crate::types::logical::LogicalType;
use crate::types::propagation::ColumnTypes;

/// A column as SQL sees it.
#[derive(Clone)]
pub(super) struct ScopeColumn {
    /// `None` for a column that USING has merged.
    pub(super) table: Option<TableReference>,
    pub(super) name: String,
    /// Its value, over the plan of its [`Input`].
    pub(super) expr: Expr,
    pub(super) visibility: Visibility,
    /// Whether it was defined by a quoted alias.
    pub(super) is_quoted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Visibility {
    Visible,
    /// A key of USING, or a column of `excluded`: only `t.key` and `t.*` see it.
    Qualified,
    /// A virtual column, which wildcards omit.
    Virtual,
    /// Another name for a column, which applies if no column has that name.
    Synonym,
}

impl ScopeColumn {
    /// Whether it belongs to the table with this name, which may include a schema and a database.
    pub(super) fn is_in(&self, qualifier: &[Ident]) -> bool {
        let Some(table) = &self.table else { return false };
        let actual = [Some(table.table()), table.schema(), table.catalog()];
        let mut pairs = qualifier.iter().rev().zip(actual);
        pairs.all(|(written, actual)| {
            actual.is_none_or(|actual| is_same_name(&written.value, actual))
        })
    }
}

/// The rows of a FROM clause, or of a part of it. Its plan may have helper columns.
#[derive(Clone)]
pub(super) struct Input {
    pub(super) plan: LogicalPlan,
    columns: Vec<ScopeColumn>,
    /// Positions in `columns` by lower-case name.
    index: OnceCell<HashMap<String, Vec<usize>>>,
    /// The qualifiers that its tables have in the plan.
    pub(super) qualifiers: Vec<String>,
    pub(super) logical_types: HashMap<Column, LogicalType>,
    /// The ORDER BY of the subquery that it consists of. The plan need not be sorted by it.
    pub(super) order: Vec<SortExpr>,
}

impl Input {
    pub(super) fn new(
        plan: LogicalPlan,
        columns: Vec<ScopeColumn>,
        qualifiers: Vec<String>,
    ) -> Self {
        let (index, logical_types) = (OnceCell::new(), HashMap::new());
        Input { plan, columns, index, qualifiers, logical_types, order: Vec::new() }
    }

    /// One row without columns.
    pub(super) fn empty() -> Self {
        Input::new(one_row(), Vec::new(), Vec::new())
    }

    /// The columns of two inputs, over a plan that joins them.
    pub(super) fn combine(mut self, other: Input, plan: LogicalPlan) -> Self {
        self.columns_mut().extend(other.columns);
        self.qualifiers.extend(other.qualifiers);
        self.logical_types.extend(other.logical_types);
        Input { plan, order: Vec::new(), ..self }
    }

    pub(super) fn columns(&self) -> &[ScopeColumn] {
        &self.columns
    }

    pub(super) fn columns_mut(&mut self) -> &mut Vec<ScopeColumn> {
        self.index.take();
        &mut self.columns
    }

    /// The columns of `*`.
    pub(super) fn visible(&self) -> impl Iterator<Item = &ScopeColumn> {
        self.columns.iter().filter(|column| column.visibility == Visibility::Visible)
    }

    /// The columns of `table.*`.
    pub(super) fn columns_in(&self, table: &[Ident]) -> Vec<&ScopeColumn> {
        let is_listed = |column: &ScopeColumn| {
            matches!(column.visibility, Visibility::Visible | Visibility::Qualified)
        };
        let mut found =
            self.columns.iter().filter(|column| is_listed(column) && column.is_in(table)).collect();
        prefer(&mut found, |column: &&ScopeColumn| has_written_schema(column, table));
        prefer(&mut found, |column| has_exact_table(column, table));
        found
    }

    /// The positions of the best matches for `qualifier.name`. A name matches exactly if it can,
    /// and otherwise regardless of case.
    pub(super) fn find(&self, qualifier: &[Ident], name: &Ident) -> Vec<usize> {
        let index = self.index.get_or_init(|| {
            let mut index: HashMap<String, Vec<usize>> = HashMap::new();
            for (position, column) in self.columns.iter().enumerate() {
                index.entry(column.name.to_lowercase()).or_default().push(position);
            }
            index
        });
        let mut found = index.get(&name.value.to_lowercase()).cloned().unwrap_or_default();
        let column = |position: &usize| &self.columns[*position];
        found.retain(|at| match qualifier {
            [] => column(at).visibility != Visibility::Qualified,
            _ => column(at).is_in(qualifier),
        });
        prefer(&mut found, |at| column(at).visibility != Visibility::Synonym);
        prefer(&mut found, |at| has_written_schema(column(at), qualifier));
        prefer(&mut found, |at| has_exact_table(column(at), qualifier));
        // `id` is ambiguous between the `ID` and the `id` of two tables, unless quotes set one
        // apart.
        let is_one_table = found.iter().all(|at| column(at).table == column(&found[0]).table);
        let needs_case = is_one_table || name.quote_style.is_some();
        prefer(&mut found, |at| {
            column(at).name == normalize(name) || !needs_case && !column(at).is_quoted
        });
        prefer(&mut found, |at| needs_case && column(at).name == name.value);
        found
    }

    /// A column of the plan under the names that the statement gives it.
    pub(super) fn as_written(&self, column: &Column) -> Column {
        let mut matching =
            self.columns.iter().filter(|matching| matching.expr.try_as_col() == Some(column));
        matching
            .find_map(|matching| {
                Some(Column::new(
                    Some(TableReference::bare(matching.table.as_ref()?.table())),
                    &matching.name,
                ))
            })
            .unwrap_or_else(|| column.clone())
    }

    /// A name for a helper column that no other input of the statement's enclosing queries has.
    pub(super) fn helper_name(&self, purpose: &str) -> String {
        format!("{HIDDEN}{}_{purpose}", self.qualifiers.join("_"))
    }
}

/// A table without a schema matches `s.t` only if no table of `s` does.
fn has_written_schema(column: &ScopeColumn, qualifier: &[Ident]) -> bool {
    qualifier.len() > 1 && column.table.as_ref().is_some_and(|table| table.schema().is_some())
}

fn has_exact_table(column: &ScopeColumn, qualifier: &[Ident]) -> bool {
    column
        .table
        .as_ref()
        .zip(qualifier.last())
        .is_some_and(|(table, written)| table.table() == normalize(written))
}

/// Keeps only the preferred candidates, if there are any.
pub(super) fn prefer<T>(candidates: &mut Vec<T>, is_preferred: impl Fn(&T) -> bool) {
    if candidates.len() > 1 && candidates.iter().any(&is_preferred) {
        candidates.retain(is_preferred);
    }
}

/// The scope of the enclosing query, or of the tables to the left in a FROM clause.
pub(super) type Outer<'a> = Option<&'a Scope<'a>>;

/// What the names in one clause refer to.
#[derive(Clone, Copy)]
pub(super) struct Scope<'a> {
    pub(super) input: &'a Input,
    pub(super) outer: Outer<'a>,
    /// Whether these are the tables to the left of a subquery without LATERAL. They are searched
    /// after the enclosing queries, so that a standard query keeps its meaning.
    pub(super) is_implicit_lateral: bool,
    /// The select items whose aliases are visible.
    pub(super) items: &'a [Item<'a>],
    /// If set, an alias hides a column of the same name, unless that is one of these keys.
    pub(super) aliases_hide_all_but: Option<&'a [Key<'a>]>,
    /// The parameters of the enclosing lambdas, innermost last.
    pub(super) parameters: &'a [Parameter],
    /// The id of the innermost macro call around the expression, and the scope of that call.
    pub(super) macro_call: Option<(usize, &'a Scope<'a>)>,
    /// Within an argument of a macro, the scope in which it was written.
    pub(super) written_in: Option<&'a Scope<'a>>,
}

/// A bound key of GROUP BY, with its syntax if it has any.
#[derive(Clone)]
pub(super) struct Key<'q> {
    pub(super) syntax: Option<&'q ast::Expr>,
    pub(super) expr: Expr,
}

/// A parameter of a lambda.
#[derive(Clone)]
pub(super) struct Parameter {
    pub(super) name: String,
    pub(super) variable: LambdaVariable,
    pub(super) logical_type: Option<LogicalType>,
    /// Whether it belongs to the body of the macro whose argument is being bound.
    pub(super) is_in_macro: bool,
}

impl<'a> Scope<'a> {
    pub(super) fn new(input: &'a Input, outer: Outer<'a>) -> Self {
        Scope {
            input,
            outer,
            is_implicit_lateral: false,
            items: &[],
            aliases_hide_all_but: None,
            parameters: &[],
            macro_call: outer.and_then(|outer| outer.macro_call),
            written_in: None,
        }
    }

    pub(super) fn schema(&self) -> &'a DFSchema {
        self.input.plan.schema()
    }

    pub(super) fn type_of(&self, expr: &Expr) -> Result<DataType> {
        Ok(expr.get_type(self.schema())?)
    }

    pub(super) fn logical_type_of(&self, expr: &Expr) -> Option<LogicalType> {
        let logical_type = &|column: &Column| {
            self.chain().find_map(|scope| scope.input.logical_types.get(column).cloned())
        };
        ColumnTypes { schema: self.schema(), logical_type }.derive_type(expr)
    }

    /// Prepares the JSON in a value for its conversion to a type.
    pub(super) fn convert_json(&self, value: Expr, target: SqlType<'_>) -> Result<Expr> {
        let source = self.logical_type_of(&value);
        Ok(convert_json(value, source.as_ref(), target, self.schema())?)
    }

    /// This scope and those around it, from the inside out.
    pub(super) fn chain(&self) -> impl Iterator<Item = &Scope<'a>> {
        std::iter::successors(Some(self), |scope| scope.outer)
    }

    /// The plans of this scope and those around it.
    pub(super) fn plans(&self) -> Vec<&LogicalPlan> {
        self.chain().map(|scope| &scope.input.plan).collect()
    }

    pub(super) fn depth(&self) -> usize {
        self.chain().count()
    }

    /// The scopes in which a name is looked up, in order.
    pub(super) fn search_order(&self) -> Vec<&Scope<'a>> {
        let (mut order, mut next, mut is_in_argument) = (Vec::<&Self>::new(), Some(self), false);
        while let Some(scope) = next {
            is_in_argument |= scope.written_in.is_some();
            order.extend(scope.written_in.is_none().then_some(scope));
            next = scope.written_in.or(scope.outer);
        }
        order.sort_by_key(|scope| scope.is_implicit_lateral);
        // An argument may also name a column that only the macro's own query has.
        order.extend(self.chain().filter(|_| is_in_argument));
        order
    }
}

/// A qualifier for a table with this name that no table of the enclosing scopes has.
pub(super) fn unique_qualifier(name: &str, outer: Outer<'_>) -> String {
    let scopes = || outer.into_iter().flat_map(Scope::chain);
    let (mut qualifier, mut count) = (name.to_string(), 0);
    while scopes().any(|scope| scope.input.qualifiers.contains(&qualifier)) {
        count += 1;
        qualifier = format!("{name}_{count}");
    }
    qualifier
}
