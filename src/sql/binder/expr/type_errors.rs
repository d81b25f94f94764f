//! The errors for a call or an operator that does not accept its operands.
//!
//! DataFusion finds most of these after binding, in its own words and without a position. Checking
//! each operation takes time, so only the attempt after such an error does it.

use datafusion::arrow::compute::can_cast_types;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::{Transformed, TreeNodeRecursion, TreeNodeRewriter};
use datafusion::common::{DFSchema, DataFusionError, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, WindowFrame, lit};
use datafusion::optimizer::analyzer::type_coercion::TypeCoercionRewriter;
use datafusion::sql::sqlparser::ast;
use swath_common::error::{Detail, Error, ErrorCode, Place};
use swath_common::sql_type::sql_type_name;
use swath_common::traverse::Traverse;
use swath_functions::errors::wrong_argument_type;
use swath_functions::registry::{self, INTERNAL_PREFIX, written_name};

use super::operators::plan_operator;
use super::written::{Written, expansion_of, list_parts};
use crate::binder::plans::{contains, is_subquery};
use crate::binder::scope::Scope;
use crate::binder::{Binder, Interrupt, Result};
use crate::unsupported::check_types;

/// Takes the place of a type for an operand that is a lambda.
const LAMBDA: &str = "lambda";

impl Binder<'_> {
    /// Binds an expression and checks its operands. The errors of an operation that the user wrote
    /// get its name and its position, whatever it was rewritten to.
    pub(super) fn bind_checked(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        if self.written_parts.as_ref().is_some_and(|parts| !parts.contains(syntax)) {
            return self.bind_and_check(syntax, scope);
        }
        // Copying the operands of each link in a chain would take quadratic time.
        let is_plain =
            matches!(syntax, ast::Expr::BinaryOp { op, .. } if plan_operator(op).is_ok());
        let parts = (!is_plain).then(|| list_parts(syntax));
        let outer_parts = std::mem::replace(&mut self.written_parts, parts);
        let request_count = self.requests.list.len();
        let mut bound = self.bind_and_check(syntax, scope);
        let has_errors = bound.is_err() || self.requests.list.len() > request_count;
        if has_errors && let Some(written) = Written::new(syntax) {
            for position in request_count..self.requests.list.len() {
                let error = self.requests.list[position].error.clone();
                self.requests.list[position].error = self.describe_written(&written, error, scope);
            }
            if let Err(Interrupt::Invalid(error)) = bound {
                bound = Err(self.describe_written(&written, error, scope).into());
            }
        }
        self.written_parts = outer_parts;
        bound
    }

    fn bind_and_check(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        let expr = self.bind_plain_form(expansion_of(syntax), scope)?;
        let is_leaf = matches!(expr, Expr::Column(_) | Expr::Literal(..) | Expr::Placeholder(_));
        if !is_leaf && !is_subquery(&expr) {
            check_operands(&expr, scope.schema())?;
        }
        Ok(expr)
    }

    fn describe_written(
        &mut self,
        written: &Written<'_>,
        mut error: Error,
        scope: &Scope<'_>,
    ) -> Error {
        // An operand or a name in it is to blame.
        if error.written_name().is_some() || !error.may_be_about_operands() {
            return error;
        }
        let name = written.name.as_str();
        // What a call has become does not concern its user.
        let is_about_other =
            error.rejecting_operation().is_some_and(|it| !it.eq_ignore_ascii_case(name));
        // A cast is checked by the binder, so what DataFusion reports is about the name of its type.
        let is_foreign = error.has_detail(&Detail::FromDataFusion) && name != "CAST";
        let lacks_name =
            written.is_call && !error.message().to_lowercase().contains(&name.to_lowercase());
        if is_foreign || is_about_other || lacks_name {
            let types = Vec::from_iter(written.operands.iter().map(|it| self.name_type(it, scope)));
            let mut message = format_mismatch(name, written.is_call, &types);
            if !is_foreign && !is_about_other && !error.message().contains(INTERNAL_PREFIX) {
                message += &format!(": {}", error.message());
            }
            error = error.reworded(message, str::to_string);
        }
        if written.is_call
            && let Some(usage) = registry::usage(&name.to_lowercase())
        {
            error = error.hint(format!("usage: {usage}"));
        }
        let place = Place::Sql { line: written.start.line, column: written.start.column };
        error.with_detail(Detail::WrittenName(name.to_string())).at(place)
    }

    fn name_type(&mut self, operand: &ast::Expr, scope: &Scope<'_>) -> String {
        if matches!(operand, ast::Expr::Lambda(_)) {
            return LAMBDA.to_string();
        }
        let request_count = self.requests.list.len();
        let found = self.bind_expr(operand, scope).and_then(|value| scope.type_of(&value));
        self.requests.list.truncate(request_count);
        found.map_or_else(|_| "?".to_string(), |found| sql_type_name(&found))
    }
}

fn format_mismatch(name: &str, is_call: bool, types: &[String]) -> String {
    match types {
        _ if is_call => {
            format!("`{name}` does not accept the argument types ({})", types.join(", "))
        }
        [] => format!("`{name}` does not accept the types of its operands"),
        [only] => format!("`{name}` does not accept the type {only}"),
        [left, right] => format!("operator does not exist: {left} {name} {right}"),
        _ => format!("`{name}` does not accept the types {}", types.join(", ")),
    }
}

/// Checks that an operation accepts the types of its operands, after the casts that the analyzer
/// adds.
pub(super) fn check_operands(
    operation: &Expr,
    schema: &DFSchema,
) -> std::result::Result<(), Error> {
    // Such a call has the type of its items only after it has become a step of the plan.
    if contains(operation, |part| matches!(part, Expr::Unnest(_))) {
        return Ok(());
    }
    check_types(operation, schema)?;
    check_filter(operation, schema)?;
    let Err(cause) = coerce(operation, schema) else { return Ok(()) };
    if let Some(own) = Error::found_in(&cause) {
        return Err(own);
    }
    let (name, is_call) = match operation {
        Expr::ScalarFunction(call) => (call.name().to_string(), true),
        Expr::AggregateFunction(call) => (call.func.name().to_string(), true),
        Expr::WindowFunction(call) => (written_name(call.fun.name()).to_string(), true),
        Expr::HigherOrderFunction(call) => (call.name().to_string(), true),
        Expr::BinaryExpr(both) => (both.op.to_string(), false),
        Expr::Like(_) => ("LIKE".to_string(), false),
        Expr::Case(_) => {
            let error = Error::sql("a condition of `CASE` is not a BOOLEAN")
                .with_code(ErrorCode::DatatypeMismatch);
            return Err(error.hint("add a comparison, such as x > 0 or x <> ''"));
        }
        _ => return Err(cause.into()),
    };
    let types = operand_types(operation, schema);
    let names = types.iter().map(|it| it.as_ref().map_or(LAMBDA.to_string(), sql_type_name));
    let hint = find_cure(operation, &types, schema);
    // A call with the right number of arguments, of which one needs a cast. A function of a program
    // has exact signatures, so it is one of them that does not exist.
    let has_exact_signatures = is_call && types.len() > 1 && registry::usage(&name).is_none();
    let is_mismatch =
        hint.is_some() && !has_exact_signatures && !matches!(operation, Expr::BinaryExpr(_));
    let code = if is_mismatch { ErrorCode::DatatypeMismatch } else { ErrorCode::UndefinedFunction };
    let mut error = Error::sql(format_mismatch(&name, is_call, &Vec::from_iter(names)))
        .with_code(code)
        .with_detail(Detail::RejectedBy(name));
    if types.iter().flatten().any(DataType::is_string) {
        error = error.with_detail(Detail::StringOperand);
    }
    Err(hint.into_iter().fold(error, Error::hint))
}

fn check_filter(operation: &Expr, schema: &DFSchema) -> std::result::Result<(), Error> {
    let (name, filter) = match operation {
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.filter),
        Expr::WindowFunction(call) => (written_name(call.fun.name()), &call.params.filter),
        _ => return Ok(()),
    };
    match filter.as_ref().and_then(|condition| condition.get_type(schema).ok()) {
        Some(given) if !can_cast_types(&given, &DataType::Boolean) => {
            Err(wrong_argument_type(name, "a BOOLEAN as its condition", &given))
        }
        _ => Ok(()),
    }
}

fn coerce(operation: &Expr, schema: &DFSchema) -> std::result::Result<(), DataFusionError> {
    let mut rewriter = TypeCoercionRewriter::new(schema);
    let coerced = match without_clauses(operation) {
        // The operands reach the body of a lambda as its parameters.
        call @ Expr::HigherOrderFunction(_) => call.transform_up(|part| rewriter.f_up(part)),
        // An operand may be a call that the binder has added.
        other => other
            .map_children(|operand| match operand {
                Expr::ScalarFunction(_) => rewriter.f_up(operand),
                _ => Ok(Transformed::no(operand)),
            })
            .and_then(|operation| rewriter.f_up(operation.data)),
    };
    // Asking for the type gives the clearer of the two errors.
    let coerced = coerced.map_err(|error| operation.get_type(schema).err().unwrap_or(error))?;
    coerced.data.get_type(schema).map(drop)
}

/// A call with only its arguments.
fn without_clauses(operation: &Expr) -> Expr {
    let mut bare = operation.clone();
    match &mut bare {
        Expr::AggregateFunction(call) => {
            call.params.filter = None;
            call.params.order_by.clear();
        }
        Expr::WindowFunction(call) => {
            call.params.filter = None;
            call.params.partition_by.clear();
            call.params.order_by.clear();
            call.params.window_frame = WindowFrame::new(None);
        }
        _ => {}
    }
    bare
}

/// `None` stands for a lambda.
fn operand_types(operation: &Expr, schema: &DFSchema) -> Vec<Option<DataType>> {
    let mut types = Vec::new();
    // The closure does not fail.
    let _ = without_clauses(operation).apply_children(|operand| {
        let is_lambda = matches!(operand, Expr::Lambda(_));
        types.push(if is_lambda { None } else { operand.get_type(schema).ok() });
        Ok(TreeNodeRecursion::Continue)
    });
    types
}

/// The hint for a change of one operand, or of all, with which the operation is accepted.
fn find_cure(
    operation: &Expr,
    types: &[Option<DataType>],
    schema: &DFSchema,
) -> Option<&'static str> {
    let accepts = |value: ScalarValue| {
        let changed = (0..types.len())
            .map(|position| position..position + 1)
            .chain(std::iter::once(0..types.len()));
        changed.into_iter().any(|changed| {
            let mut positions = 0..;
            let replaced = without_clauses(operation).map_children(|operand| {
                let is_changed = positions.next().is_some_and(|it| changed.contains(&it));
                Ok(Transformed::yes(if is_changed { lit(value.clone()) } else { operand }))
            });
            replaced.is_ok_and(|replaced| coerce(&replaced.data, schema).is_ok())
        })
    };
    let has = |is_wanted: fn(&DataType) -> bool| types.iter().flatten().any(is_wanted);
    let is_operator = matches!(operation, Expr::BinaryExpr(_));
    if !has(DataType::is_floating) && accepts(ScalarValue::Float64(None)) {
        // TRY_CAST would silently drop numbers such as `1,200`; a cast that fails has its own hints.
        if is_operator && has(DataType::is_string) {
            return Some("cast an operand, as in x::DOUBLE; to concatenate strings, use ||");
        }
        return Some("add a cast: x::DOUBLE");
    }
    if accepts(ScalarValue::Int64(None)) {
        return Some("add a cast: x::BIGINT");
    }
    if accepts(ScalarValue::Utf8(None)) {
        if has(DataType::is_temporal) {
            return Some("add a cast: x::VARCHAR, or format it: strftime(x, '%Y-%m')");
        }
        return Some("add a cast: x::VARCHAR");
    }
    None
}
