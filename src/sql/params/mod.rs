//! Parameters: values that a statement names as `$day`, `$1` or `?`. They are bound as syntax
//! nodes, never pasted into the SQL text.

mod convert;
mod input;
mod literal;

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::execution::session_state::SessionState;
use datafusion::logical_expr::ExprSchemable;
use datafusion::sql::sqlparser::ast::{Expr, ExprWithAlias, Query};
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::time_zone::{UTC, in_time_zone};

pub(crate) use self::input::bind_operands;
use super::ast::build;
use super::ast::visit::{flow, result, visit_expressions_mut};
use super::binder::references::parameter_key;
use super::desugar::double;
use super::statement::Statement;

/// The value of one parameter.
#[derive(Debug, Clone, PartialEq)]
#[non_exhaustive]
pub enum Param {
    /// NULL.
    Null,
    /// A boolean.
    Boolean(bool),
    /// An integer.
    Integer(i64),
    /// A decimal number as a string, which keeps every digit. Binding fails if it is not a number.
    Number(String),
    /// A double.
    Double(f64),
    /// A string. Like a string literal, it can be compared with a date.
    Text(String),
    /// A value of any SQL type, or a NULL of that type.
    Value(ScalarValue),
    /// A list. Its items are converted to a common type, as in a list literal.
    List(Vec<Param>),
    /// A value as a user typed it, for example on a command line.
    Input {
        /// The value.
        text: String,
        /// Its SQL type. Without one, it is a string where it is used as one, as in `name = $x`,
        /// and otherwise what [`Param::parse`] makes of it.
        type_name: Option<String>,
    },
}

/// Parameters by name, without the `$`. Positional parameters have the keys `"1"`, `"2"` and so on.
pub type Params = BTreeMap<String, Param>;

impl Param {
    /// Parses a command-line value: a number if it looks like one, a boolean, or else a string.
    ///
    /// `007` and `+49` are strings, because as numbers they would lose characters.
    pub fn parse(text: &str) -> Self {
        use swath_common::values::parse::number_shape;
        use swath_common::values::parse::parse_integer;
        if let Some(number) = parse_integer(text.as_bytes(), true) {
            return Param::Integer(number);
        }
        match (number_shape(text.as_bytes(), b'.'), text) {
            (Some(shape), _) if !shape.special => Param::Number(text.to_string()),
            (_, "true") => Param::Boolean(true),
            (_, "false") => Param::Boolean(false),
            _ => Param::Text(text.to_string()),
        }
    }

    /// Makes [`Params`] from the values of positional parameters, in order.
    pub fn positional<T: Into<Param>>(values: impl IntoIterator<Item = T>) -> Params {
        let numbered = values.into_iter().enumerate();
        numbered.map(|(idx, value)| ((idx + 1).to_string(), value.into())).collect()
    }

    /// The type that the value has in a statement.
    #[doc(hidden)]
    pub fn data_type(&self, state: &SessionState) -> Option<DataType> {
        let expr = ExprWithAlias { expr: self.to_expr().ok()?, alias: None };
        let schema = DFSchema::empty();
        state.create_logical_expr_from_sql_expr(expr, &schema).ok()?.get_type(&schema).ok()
    }

    /// The same value with its instants in the session time zone, if the session has set one.
    fn in_session_zone(&self, zone: &str) -> Param {
        match self {
            Param::Value(value) if zone != UTC => {
                let converted = value.cast_to(&in_time_zone(&value.data_type(), zone));
                Param::Value(converted.unwrap_or_else(|_| value.clone()))
            }
            Param::List(items) => {
                Param::List(items.iter().map(|item| item.in_session_zone(zone)).collect())
            }
            other => other.clone(),
        }
    }

    /// The expression for the value, or the reason why it is invalid.
    fn to_expr(&self) -> std::result::Result<Expr, String> {
        // The string becomes a token of the statement, so anything but a number could inject SQL.
        let number = |text: &str| {
            build::signed_number(text)
                .ok_or_else(|| format!("Param::Number must hold a number, got {text:?}"))
        };
        Ok(match self {
            Param::Null => build::null(),
            Param::Boolean(value) => build::boolean(*value),
            Param::Text(text) => build::text(text),
            Param::Integer(value) => number(&value.to_string())?,
            Param::Number(text) => number(text)?,
            Param::Double(value) => double(&value.to_string()),
            Param::Input { text, type_name: Some(name) } => input::with_type(text, name)?,
            Param::Input { text, type_name: None } => Param::parse(text).to_expr()?,
            Param::Value(value) => literal::typed_literal(value)?,
            Param::List(items) => {
                let items = items.iter().map(Param::to_expr);
                build::array(items.collect::<std::result::Result<Vec<_>, _>>()?)
            }
        })
    }
}

/// The values of the parameters of a statement.
pub struct Values<'a> {
    params: &'a Params,
    zone: &'a str,
    /// Supplies those that `params` lacks.
    variable: &'a dyn Fn(&str) -> Option<Expr>,
    /// Whether the statement may assign them to columns.
    is_assigned: bool,
}

impl<'a> Values<'a> {
    /// For one statement, in a session with this time zone and these variables.
    pub fn new(
        statement: &Statement,
        params: &'a Params,
        zone: &'a str,
        variable: &'a dyn Fn(&str) -> Option<Expr>,
    ) -> Self {
        let is_assigned = matches!(statement, Statement::Change(_) | Statement::CreateTable(_));
        Values { params, zone, variable, is_assigned }
    }

    /// Replaces an expression by its value if it is a parameter.
    ///
    /// # Errors
    /// When the parameter has no value, or an invalid one.
    pub fn bind(&self, expr: &mut Expr) -> Result<()> {
        let Some(key) = parameter_key(expr) else { return Ok(()) };
        let value = value_of(&expr.to_string(), key, self.params, self.zone, self.variable)?;
        *expr = input::with_text(value, self.params.get(key).filter(|_| self.is_assigned));
        Ok(())
    }

    /// Replaces all parameters of a statement.
    ///
    /// # Errors
    /// As for [`Self::bind`].
    pub fn bind_all(&self, statement: &mut Statement) -> Result<()> {
        if has_inputs(self.params) {
            let _ = visit_expressions_mut(statement, |expr| {
                bind_operands(expr, self.params);
                ControlFlow::<()>::Continue(())
            });
        }
        result(visit_expressions_mut(statement, |expr| flow(self.bind(expr))))
    }
}

/// Whether a parameter was typed as text, so that its use may decide its type.
pub(crate) fn has_inputs(params: &Params) -> bool {
    params.values().any(|param| matches!(param, Param::Input { .. }))
}

/// Replaces each `$name` in the query of a view by the value of that variable. The parameters of a
/// statement do not reach into the views that it reads.
///
/// # Errors
/// When there is no such variable.
pub fn bind_view_variables(
    query: &mut Query,
    variable: &dyn Fn(&str) -> Option<Expr>,
) -> Result<()> {
    result(visit_expressions_mut(query, |expr| {
        let Some(key) = parameter_key(expr) else { return ControlFlow::Continue(()) };
        *expr = flow(variable(key).ok_or_else(|| {
            let hint = match key.parse::<usize>() {
                Ok(_) => "write the value in the view".to_string(),
                Err(_) => format!("use SET VARIABLE {key} = ..."),
            };
            Error::sql(format!("no value for {expr}: a view can use variables, but not parameters"))
                .with_code(ErrorCode::UndefinedParameter)
                .hint(hint)
        }))?;
        ControlFlow::Continue(())
    }))
}

/// The value of one parameter. `placeholder` is how the statement spells it.
pub fn value_of(
    placeholder: &str,
    key: &str,
    params: &Params,
    zone: &str,
    variable: &dyn Fn(&str) -> Option<Expr>,
) -> Result<Expr> {
    let Some(param) = params.get(key) else {
        return variable(key).ok_or_else(|| undefined(placeholder, key));
    };
    param.in_session_zone(zone).to_expr().map_err(|reason| invalid(placeholder, param, &reason))
}

fn invalid(placeholder: &str, param: &Param, reason: &str) -> Error {
    let error = Error::sql(format!("invalid value for parameter {placeholder}: {reason}"))
        .with_code(ErrorCode::InvalidParameterValue);
    match param {
        Param::Number(_) => error.hint("pass a string as Param::Text"),
        _ => error,
    }
}

fn undefined(placeholder: &str, key: &str) -> Error {
    let hint = match key.parse::<usize>() {
        Ok(_) => format!("pass a value for each positional parameter, or use swath -P {key}=VALUE"),
        Err(_) => format!("use SET VARIABLE {key} = ..., or swath -P {key}=VALUE"),
    };
    Error::sql(format!("no value for parameter {placeholder}"))
        .with_code(ErrorCode::UndefinedParameter)
        .hint(hint)
}
