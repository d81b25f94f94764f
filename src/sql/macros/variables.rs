//! Session variables: SET VARIABLE and `getvariable`.
//!
//! A variable is stored as a macro without parameters, under a name that no macro can have.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    Expr, Ident, MacroDefinition, ObjectName, Statement as SqlStatement,
};

use super::Macros;
use crate::sql::ast::visit::has;
use crate::sql::binder::references::parameter_key;

const PREFIX: char = '$';

/// The CREATE MACRO statement that sets a variable.
pub(crate) fn variable(name: &str, value: Expr) -> SqlStatement {
    SqlStatement::CreateMacro {
        or_replace: true,
        temporary: false,
        name: ObjectName::from(vec![Ident::new(variable_key(name))]),
        args: None,
        definition: MacroDefinition::Expr(value),
    }
}

/// The value of a variable, if it is set.
pub(crate) fn variable_value(own: &Macros, variable: &str) -> Option<Expr> {
    match &own.get(&(variable_key(variable), 0))?.definition {
        MacroDefinition::Expr(value) => Some(value.clone()),
        MacroDefinition::Table(_) => None,
    }
}

/// The expression of a SET VARIABLE statement, if it must be evaluated now because its value could
/// be different when the variable is used.
pub(crate) fn computed_value(statement: &mut Statement) -> Option<&mut Expr> {
    let Statement::Statement(statement) = statement else { return None };
    let SqlStatement::CreateMacro { name, definition: MacroDefinition::Expr(value), .. } =
        statement.as_mut()
    else {
        return None;
    };
    // Any other expression is constant.
    let is_computed = has(&*value, |part| {
        matches!(
            part,
            Expr::Function(_)
                | Expr::Subquery(_)
                | Expr::Exists { .. }
                | Expr::InSubquery { .. }
                | Expr::Identifier(_)
        ) || parameter_key(part).is_some()
    });
    (is_variable(&name.to_string()) && is_computed).then_some(value)
}

/// Whether the macro with this name holds a variable.
pub(crate) fn is_variable(macro_name: &str) -> bool {
    macro_name.starts_with(PREFIX)
}

pub(super) fn variable_key(name: &str) -> String {
    format!("{PREFIX}{}", name.to_lowercase())
}
