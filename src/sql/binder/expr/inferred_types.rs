//! Overload resolution for columns whose types were inferred from text, as in CSV and JSON.
//!
//! If an operation does not accept its operands, it may accept the text of `$1,200`, or an empty
//! column as a number. For the latter, the binder asks that the column be read with that type.

use std::cell::Cell;
use std::collections::VecDeque;

use datafusion::arrow::datatypes::DataType;
use datafusion::catalog::TableProvider;
use datafusion::logical_expr::{Expr, LogicalPlan, cast};
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Error, ErrorCode};

use super::field_text::{cast_string_operands, is_ordering};
use super::type_errors::check_operands;
use crate::binder::plans::contains;
use crate::binder::scope::{Input, Scope};
use crate::binder::{Binder, Interrupt, Result};
use crate::locations::fields::has_text_fields;

/// The inferred columns of the tables of a statement.
pub trait InferredColumns: Sync {
    /// Whether one of them has this type.
    fn has_type(&self, data_type: &DataType) -> bool;

    /// The ids of the columns that a value comes from, and the other types that all of these can be
    /// read with, the most likely first.
    fn alternatives(
        &self,
        value: &Expr,
        data_type: &DataType,
        context: &Context<'_>,
    ) -> (Vec<usize>, Vec<DataType>);
}

/// The plans whose columns an expression can refer to.
pub struct Context<'a> {
    /// The FROM clauses, from the inside out.
    pub inputs: Vec<&'a LogicalPlan>,
    /// The name and the first term of each recursive CTE.
    pub anchors: &'a [(String, LogicalPlan)],
}

/// An operation needs an inferred column to have another type.
pub struct TypeRequest {
    pub column: usize,
    pub data_type: DataType,
    /// What is wrong with its present type.
    pub error: Error,
}

/// The requests of a statement.
#[derive(Default)]
pub(in crate::binder) struct Requests {
    pub(in crate::binder) list: Vec<TypeRequest>,
    /// Whether a table that has been bound has fields with text or a notation.
    pub(super) has_text_fields: Cell<bool>,
    pub(super) operands: Operands,
}

impl Requests {
    pub(in crate::binder) fn add_table(&self, table: &dyn TableProvider) {
        self.has_text_fields.set(self.has_text_fields.get() || has_text_fields(table));
    }
}

/// The operands of the operation that is being bound. The parts of its subqueries and lambdas are
/// not among them.
#[derive(Default)]
pub(super) struct Operands {
    /// The input and the number of lambda parameters of its scope.
    scope: Option<(*const Input, usize)>,
    bound: Vec<Expr>,
    /// Values that take the place of the next operands.
    given: VecDeque<Expr>,
    has_failed: bool,
    pub(super) is_ordering: bool,
}

/// An operand that could have another type.
struct Candidate {
    position: usize,
    current_type: DataType,
    columns: Vec<usize>,
    alternatives: Vec<DataType>,
}

impl Binder<'_> {
    /// Binds a value with `bind`, and records it if it is an operand of the current operation.
    pub(super) fn bind_operand(
        &mut self,
        scope: &Scope<'_>,
        bind: impl FnOnce(&mut Self) -> Result<Expr>,
    ) -> Result<Expr> {
        if self.requests.operands.scope != Some((scope.input, scope.parameters.len())) {
            return bind(self);
        }
        if let Some(given) = self.requests.operands.given.pop_front() {
            return Ok(given);
        }
        let mut operands = std::mem::take(&mut self.requests.operands);
        let bound = bind(self);
        operands.bound.extend(bound.as_ref().ok().cloned());
        operands.has_failed |= bound.is_err();
        self.requests.operands = operands;
        bound
    }

    /// Binds an operation, and requests the types that it needs of inferred columns.
    pub(super) fn resolve_overload(
        &mut self,
        syntax: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let inferred = self.environment.inferred;
        if inferred.is_none() && !self.requests.has_text_fields.get() {
            return self.bind_operation(syntax, scope);
        }
        let (mut bound, Operands { bound: operands, has_failed, .. }) =
            self.bind_over(syntax, Vec::new(), scope);
        let fields = Vec::from_iter(operands.iter().filter(|it| self.has_text(it, &scope.plans())));
        if !fields.is_empty() {
            bound = bound.and_then(|expr| cast_string_operands(expr, &fields, scope));
        }
        let typed =
            operands.iter().enumerate().filter(|(_, operand)| operand.as_literal().is_none());
        let typed =
            typed.filter_map(|(position, operand)| Some((position, scope.type_of(operand).ok()?)));
        let has_text = |position: usize| fields.contains(&&operands[position]);
        let typed = Vec::from_iter(typed.filter(|(position, current_type)| {
            has_text(*position) || inferred.is_some_and(|it| it.has_type(item_type(current_type)))
        }));
        let error: Error = match &bound {
            _ if has_failed || typed.is_empty() => return bound,
            Err(Interrupt::Invalid(error)) => error.clone(),
            Ok(expr)
                if !operands.contains(expr)
                    && let Err(error) = check_operands(expr, scope.schema()) =>
            {
                error
            }
            _ => return bound,
        };
        let candidate = |(position, current_type): (usize, DataType)| {
            let (value, item) = (&operands[position], item_type(&current_type));
            let found = inferred.map(|it| it.alternatives(value, item, &self.context(scope)));
            let (columns, mut alternatives) = found.unwrap_or_default();
            alternatives.extend(has_text(position).then_some(DataType::Utf8View));
            (!alternatives.is_empty()).then_some(Candidate {
                position,
                current_type,
                columns,
                alternatives,
            })
        };
        let candidates: Vec<Candidate> = typed.into_iter().filter_map(candidate).collect();
        for choice in choices(&candidates) {
            let Some(valid) = self.apply_choice(syntax, operands.clone(), &choice, scope) else {
                continue;
            };
            for (candidate, data_type) in choice.iter().filter(|(_, it)| !it.is_string()) {
                self.request(&candidate.columns, data_type, &error);
            }
            return cast_string_operands(valid, &fields, scope);
        }
        bound
    }

    /// Requests BOOLEAN or a number for the inferred columns that a condition comes from.
    pub(super) fn resolve_condition(
        &mut self,
        value: Expr,
        preferred: &DataType,
        scope: &Scope<'_>,
    ) -> Expr {
        if let Some(inferred) = self.environment.inferred
            && !matches!(value, Expr::BinaryExpr(_))
            && let Some(current_type) = scope.type_of(&value).ok().filter(DataType::is_string)
            && let (columns, alternatives) =
                inferred.alternatives(&value, &current_type, &self.context(scope))
            && let Some(wanted) = alternatives
                .iter()
                .filter(|current_type| {
                    current_type.is_numeric() || **current_type == DataType::Boolean
                })
                .min_by_key(|current_type| *current_type != preferred)
        {
            let error =
                Error::sql("the condition is not a BOOLEAN").with_code(ErrorCode::DatatypeMismatch);
            self.request(&columns, wanted, &error);
            return cast(value, DataType::Boolean);
        }
        value
    }

    /// Binds an operation, with `given` in place of its first operands.
    fn bind_over(
        &mut self,
        syntax: &ast::Expr,
        given: Vec<Expr>,
        scope: &Scope<'_>,
    ) -> (Result<Expr>, Operands) {
        let inner = Operands {
            scope: Some((scope.input, scope.parameters.len())),
            given: given.into(),
            is_ordering: is_ordering(syntax),
            ..Operands::default()
        };
        let outer = std::mem::replace(&mut self.requests.operands, inner);
        let bound = self.bind_operation(syntax, scope);
        (bound, std::mem::replace(&mut self.requests.operands, outer))
    }

    /// The operation over operands of the chosen types, if it accepts them.
    fn apply_choice(
        &mut self,
        syntax: &ast::Expr,
        mut operands: Vec<Expr>,
        choice: &Choice<'_>,
        scope: &Scope<'_>,
    ) -> Option<Expr> {
        for (Candidate { position, current_type, .. }, item) in choice {
            operands[*position] =
                cast(std::mem::take(&mut operands[*position]), with_item_type(current_type, item));
        }
        let environment = self.environment;
        (self.environment.inferred, self.environment.values) = (None, &[]);
        let (bound, _) = self.bind_over(syntax, operands.clone(), scope);
        self.environment = environment;
        // Beside a BOOLEAN, a column is not read as an integer only because the BOOLEAN can become
        // one.
        let converts_boolean = |part: &Expr| matches!(part, Expr::Cast(converted) if converted.field.data_type().is_integer() && operands.contains(&converted.expr) && scope.type_of(&converted.expr).is_ok_and(|current_type| current_type == DataType::Boolean));
        bound.ok().filter(|expr| {
            check_operands(expr, scope.schema()).is_ok() && !contains(expr, converts_boolean)
        })
    }

    fn request(&mut self, columns: &[usize], data_type: &DataType, error: &Error) {
        let request = |column: &usize| TypeRequest {
            column: *column,
            data_type: data_type.clone(),
            error: error.clone(),
        };
        self.requests.list.extend(columns.iter().map(request));
    }

    fn context<'s>(&'s self, scope: &'s Scope<'_>) -> Context<'s> {
        Context {
            inputs: scope.chain().map(|scope| &scope.input.plan).collect(),
            anchors: &self.anchors,
        }
    }
}

/// New types for some operands.
type Choice<'c> = Vec<(&'c Candidate, &'c DataType)>;

/// From the most likely types to the least: each operand alone, then all together. Last come the
/// remaining combinations for the first two.
fn choices(candidates: &[Candidate]) -> Vec<Choice<'_>> {
    let mut choices = Vec::new();
    for rank in 0..candidates.iter().map(|it| it.alternatives.len()).max().unwrap_or(0) {
        let all: Choice<'_> =
            candidates.iter().filter_map(|it| Some((it, it.alternatives.get(rank)?))).collect();
        choices.extend(all.iter().map(|one| vec![*one]));
        choices.extend((all.len() > 1).then_some(all));
    }
    if let [first, second, ..] = candidates {
        for one in &first.alternatives {
            choices.extend(
                second.alternatives.iter().map(|other| vec![(first, one), (second, other)]),
            );
        }
    }
    choices
}

/// A type without the lists around it.
pub fn item_type(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::List(item) | DataType::LargeList(item) => item_type(item.data_type()),
        other => other,
    }
}

fn with_item_type(data_type: &DataType, new: &DataType) -> DataType {
    match data_type {
        DataType::List(item) | DataType::LargeList(item) => {
            DataType::new_list(with_item_type(item.data_type(), new), true)
        }
        _ => new.clone(),
    }
}
