//! CREATE TYPE. A named type is stored as the macro `CAST(NULL AS type)`, under a name that no
//! other macro can have. Tables hold the type itself, so they do not depend on the name.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{ArrayElemTypeDef, DataType, Expr, MacroDefinition};

use super::{Macro, Macros};
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_expressions_mut;
use crate::sql::binder::identifiers::written_name;
use crate::sql::statement::Statement;
use crate::sql::statement::create::CreateType;

const PREFIX: &str = "type ";
/// How deeply defined types can name each other. Each level can multiply the size of a type.
const NESTING_MAX: usize = 4;

/// The name of the type that the macro with this name holds, if it holds one.
pub(crate) fn type_name(macro_name: &str) -> Option<&str> {
    macro_name.strip_prefix(PREFIX)
}

pub(crate) fn type_key(name: &str) -> String {
    format!("{PREFIX}{}", name.to_lowercase())
}

/// The key and the macro that hold a type.
pub(crate) fn define_type(create: &CreateType) -> ((String, usize), Macro) {
    let definition = MacroDefinition::Expr(build::cast(build::null(), create.data_type.clone()));
    ((type_key(&create.name), 0), Macro::new(Vec::new(), definition))
}

/// Replaces the names of types in casts and column definitions by their definitions.
pub(crate) fn expand_types(statement: &mut Statement, session_macros: &Macros) {
    if !session_macros.keys().any(|(name, _)| type_name(name).is_some()) {
        return;
    }
    statement.column_types_mut().into_iter().for_each(|it| expand_type(it, session_macros, &[]));
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Cast { data_type, .. } = expr {
            expand_type(data_type, session_macros, &[]);
        }
        ControlFlow::<()>::Continue(())
    });
}

/// A type that contains itself keeps its name there, and so is unknown.
fn expand_type(sql_type: &mut DataType, session_macros: &Macros, enclosing: &[&str]) {
    use ArrayElemTypeDef::{AngleBracket, SquareBracket};
    match sql_type {
        DataType::Custom(name, arguments) if arguments.is_empty() => {
            let key = (type_key(&written_name(name)), 0);
            if let Some(defined) = session_macros.get(&key)
                && enclosing.len() < NESTING_MAX
                && !enclosing.contains(&key.0.as_str())
                && let MacroDefinition::Expr(Expr::Cast { data_type, .. }) = &defined.definition
            {
                *sql_type = data_type.clone();
                expand_type(sql_type, session_macros, &[enclosing, &[key.0.as_str()]].concat());
            }
        }
        DataType::Array(AngleBracket(item) | SquareBracket(item, _)) => {
            expand_type(item, session_macros, enclosing)
        }
        DataType::Tuple(fields) => fields
            .iter_mut()
            .for_each(|field| expand_type(&mut field.field_type, session_macros, enclosing)),
        DataType::Map(key, value) => {
            [key, value].into_iter().for_each(|part| expand_type(part, session_macros, enclosing))
        }
        _ => {}
    }
}
