//! Session variables: SET VARIABLE and `getvariable`.
//!
//! A variable is stored as a macro without parameters, under a name that no macro can have.

use datafusion::sql::sqlparser::ast::{Expr, MacroDefinition};

use super::{Macro, Macros};
use crate::ast::inspect::is_subquery;
use crate::ast::visit::has;
use crate::binder::references::parameter_key;

const PREFIX: char = '$';

/// The key and the macro that hold a variable.
pub fn define_variable(name: &str, value: Expr) -> ((String, usize), Macro) {
    ((variable_key(name), 0), Macro::new(Vec::new(), MacroDefinition::Expr(value)))
}

/// The value of a variable, if it is set.
pub fn variable_value(session_macros: &Macros, variable: &str) -> Option<Expr> {
    match &session_macros.get(&(variable_key(variable), 0))?.definition {
        MacroDefinition::Expr(value) => Some(value.clone()),
        MacroDefinition::Table(_) => None,
    }
}

/// Whether the expression of a SET VARIABLE must be evaluated now, because its value could be
/// different when the variable is used.
pub fn is_computed(value: &Expr) -> bool {
    has(value, |part| {
        matches!(part, Expr::Function(_) | Expr::Identifier(_))
            || is_subquery(part)
            || parameter_key(part).is_some()
    })
}

/// Whether the macro with this name holds a variable.
pub fn is_variable(macro_name: &str) -> bool {
    macro_name.starts_with(PREFIX)
}

pub fn variable_key(name: &str) -> String {
    format!("{PREFIX}{}", name.to_lowercase())
}
