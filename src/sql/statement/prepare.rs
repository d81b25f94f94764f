//! Prepared statements: `PREPARE`, `EXECUTE` and `DEALLOCATE`.
//!
//! Each `EXECUTE` substitutes the parameter values and binds the statement again, so that it sees
//! the files that exist at that time.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{BinaryOperator, DataType, Expr, Value};
use swath_common::error::{Error, ErrorCode, Result};

use super::Statement;
use crate::ast::build;
use crate::ast::inspect::text_in;
use crate::ast::visit::visit_expressions_mut;
use crate::parser::location_parameters;

/// A prepared statement, whose parameters have no values yet.
#[derive(Debug, Clone, PartialEq)]
pub struct Prepared {
    pub statement: Statement,
    /// The types of `$1`, `$2` and so on, as far as they are given.
    pub types: Vec<DataType>,
    /// The length of the statement as SQL.
    pub text_len: usize,
    pub token_count: usize,
}

/// A PREPARE, DEALLOCATE or EXECUTE. Names are in lower case.
#[derive(Debug, Clone, PartialEq)]
pub enum PreparedAction {
    /// Stores a statement under a name.
    Keep(String, Box<Prepared>),
    /// Removes one statement, or all.
    Forget(Option<String>),
    /// Runs a statement with these values.
    Run(String, Vec<Expr>),
}

impl Prepared {
    /// The statement with values for its parameters: `41` is `$1`, `foo := 41` is `$foo`.
    ///
    /// # Errors
    /// When a parameter has no value, or a value no parameter.
    pub fn with(&self, values: &[Expr]) -> Result<Statement> {
        let mut named = Vec::with_capacity(values.len());
        for (idx, value) in values.iter().enumerate() {
            named.push(match value {
                Expr::BinaryOp { left, op: BinaryOperator::Assignment, right } => {
                    (left.to_string().to_lowercase(), right.as_ref().clone())
                }
                value => {
                    let value = match self.types.get(idx) {
                        Some(data_type) => build::cast(value.clone(), data_type.clone()),
                        None => value.clone(),
                    };
                    ((idx + 1).to_string(), value)
                }
            });
        }
        let mut statement = self.statement.clone();
        let mut used = HashSet::new();
        let flow = visit_expressions_mut(&mut statement, |expr| {
            let Expr::Value(value) = &*expr else { return ControlFlow::Continue(()) };
            let Value::Placeholder(placeholder) = &value.value else {
                return ControlFlow::Continue(());
            };
            let wanted = placeholder.trim_start_matches(['$', ':', '@']).to_lowercase();
            let Some((_, value)) = named.iter().find(|(name, _)| *name == wanted) else {
                return ControlFlow::Break(placeholder.clone());
            };
            used.insert(wanted);
            *expr = match value {
                Expr::Value(_) | Expr::Cast { .. } => value.clone(),
                other => Expr::Nested(Box::new(other.clone())),
            };
            ControlFlow::Continue(())
        });
        if let ControlFlow::Break(placeholder) = flow {
            return Err(Error::sql(format!("no value for parameter {placeholder}"))
                .with_code(ErrorCode::UndefinedParameter)
                .hint("use EXECUTE name(value, ...) or EXECUTE name(parameter := value)"));
        }
        location_parameters::substitute(&mut statement, &mut |key| {
            let wanted = key.to_lowercase();
            let given = named.iter().find(|(name, _)| *name == wanted);
            used.insert(wanted);
            let text = given.and_then(|(_, value)| text_in(value)).filter(|text| !text.is_empty());
            text.map(str::to_string).ok_or_else(|| {
                Error::sql(format!("parameter ${key} is a location, and needs a string literal"))
                    .with_code(ErrorCode::InvalidParameterValue)
            })
        })?;
        if let Some((name, _)) = named.iter().find(|(name, _)| !used.contains(name)) {
            return Err(Error::sql(format!("the prepared statement has no parameter ${name}"))
                .with_code(ErrorCode::UndefinedParameter));
        }
        match statement {
            // It could run itself.
            Statement::Prepared(_) => {
                Err(Error::sql("a prepared statement cannot be PREPARE, EXECUTE or DEALLOCATE"))
            }
            other => Ok(other),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_replace_parameters() {
        let parse = |sql: &str| crate::parser::parse(sql).expect("parses").remove(0);
        let run = |prepare: &str, execute: &str| {
            let Statement::Prepared(PreparedAction::Keep(_, prepared)) = parse(prepare) else {
                panic!("{prepare}")
            };
            let Statement::Prepared(PreparedAction::Run(_, values)) = parse(execute) else {
                panic!("{execute}")
            };
            prepared
                .with(&values)
                .map(|statement| statement.as_query().expect("a query").to_string())
        };
        let sum = "PREPARE p AS SELECT $1 + $2";
        assert_eq!(run(sum, "EXECUTE p(1, 2 * 3)").expect("fits"), "SELECT 1 + (2 * 3)");
        let typed = "PREPARE p (INT) AS SELECT $1";
        assert_eq!(run(typed, "EXECUTE p('1')").expect("fits"), "SELECT CAST('1' AS INT)");
        let by_name = "PREPARE p AS SELECT $a, $b, $a";
        assert_eq!(run(by_name, "EXECUTE p(b := 2, a := 1)").expect("fits"), "SELECT 1, 2, 1");
        assert!(run("PREPARE p AS EXECUTE p", "EXECUTE p").is_err());
        assert!(run(sum, "EXECUTE p(1)").is_err());
        assert!(run(sum, "EXECUTE p(1, 2, 3)").is_err());
    }
}
