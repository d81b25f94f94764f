//! Parameters: values that a statement names as `$day`. They are bound as syntax nodes, never
//! pasted into the SQL text.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Expr, UnaryOperator, Value};

use crate::common::error::{Error, ErrorCode, Result};
use crate::sql::ast::build;
use crate::sql::ast::visit::{flow, result, visit_expressions_mut};
use crate::sql::desugar::double;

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
    /// A string. Use it for dates too: SQL compares them with strings.
    Text(String),
}

/// Parameters by name, without the `$`.
pub type Params = BTreeMap<String, Param>;

impl Param {
    /// Parses a command-line value: a number if it looks like one, a boolean, or else a string.
    ///
    /// `007` and `+49` are strings, because as numbers they would lose characters.
    pub fn parse(text: &str) -> Self {
        use crate::formats::text::parse::{number_shape, parse_integer};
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

    fn to_expr(&self) -> Result<Expr> {
        let number = |text: String| Expr::Value(Value::Number(text, false).into());
        Ok(match self {
            Param::Null => Expr::Value(Value::Null.into()),
            Param::Boolean(flag) => Expr::Value(Value::Boolean(*flag).into()),
            Param::Text(text) => build::text(text),
            Param::Integer(value) => signed(&value.to_string(), number),
            Param::Number(text) if is_number(text) => signed(text, number),
            // It becomes a token of the statement, so anything else could inject SQL.
            Param::Number(text) => {
                return Err(Error::sql(format!("Param::Number must hold a number, got {text:?}"))
                    .with_code(ErrorCode::InvalidParameterValue)
                    .hint("pass a string as Param::Text"));
            }
            Param::Double(value) => double(&value.to_string()),
        })
    }
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit() || b"+-.eE".contains(&byte))
        && text.parse::<f64>().is_ok()
}

fn signed(text: &str, number: impl Fn(String) -> Expr) -> Expr {
    match text.strip_prefix('-') {
        Some(rest) => {
            Expr::UnaryOp { op: UnaryOperator::Minus, expr: Box::new(number(rest.to_string())) }
        }
        None => number(text.to_string()),
    }
}

macro_rules! from {
    ($($source:ty => $variant:expr),*) => {$(
        impl From<$source> for Param {
            fn from(value: $source) -> Self {
                $variant(value)
            }
        }
    )*};
}

from!(
    bool => Param::Boolean,
    i64 => Param::Integer,
    i32 => |value| Param::Integer(i64::from(value)),
    u32 => |value| Param::Integer(i64::from(value)),
    f64 => Param::Double,
    String => Param::Text,
    &str => |value: &str| Param::Text(value.to_string())
);

impl<T: Into<Param>> From<Option<T>> for Param {
    fn from(value: Option<T>) -> Self {
        value.map_or(Param::Null, Into::into)
    }
}

/// Makes [`Params`]: `params! { "day" => "2024-01-01", "limit" => 10 }`.
#[macro_export]
macro_rules! params {
    ($($name:expr => $value:expr),* $(,)?) => {
        $crate::Params::from([$(($name.to_string(), $crate::Param::from($value))),*])
    };
}

/// Replaces each `$name` by its value. `variable` supplies those that `params` lacks.
///
/// # Errors
/// When the statement names a parameter that has no value.
pub(super) fn bind(
    statement: &mut Statement,
    params: &Params,
    variable: impl Fn(&str) -> Option<Expr>,
) -> Result<()> {
    let mut inner = statement;
    while let Statement::Explain(explain) = inner {
        inner = explain.statement.as_mut();
    }
    let Statement::Statement(statement) = inner else { return Ok(()) };
    result(visit_expressions_mut(statement, |expr| {
        let Expr::Value(value) = &*expr else { return ControlFlow::Continue(()) };
        let Value::Placeholder(placeholder) = &value.value else {
            return ControlFlow::Continue(());
        };
        let name = placeholder.trim_start_matches(['$', ':', '@']);
        let undefined = || {
            Error::sql(format!("no value for parameter {placeholder}"))
                .with_code(ErrorCode::UndefinedParameter)
                .hint(format!("use SET VARIABLE {name} = ..., or swath -P {name}=VALUE"))
        };
        *expr = flow(match params.get(name) {
            Some(param) => param.to_expr(),
            None => variable(name).ok_or_else(undefined),
        })?;
        ControlFlow::Continue(())
    }))
}
