//! CREATE TYPE. A named type is stored as the macro `CAST(NULL AS type)`, under a name that no
//! other macro can have. Tables hold the type itself, so they do not depend on the name.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, DataType, Expr, MacroDefinition, Query, TableAlias, TableFactor, VisitorMut,
};

use super::{Macro, Macros};
use crate::ast::build;
use crate::ast::visit::{alias_mut, walk_mut};
use crate::binder::identifiers::written_name;
use crate::statement::Statement;
use crate::statement::create::CreateType;

const PREFIX: &str = "type ";
/// How deeply defined types can name each other. Each level can multiply the size of a type.
const NESTING_MAX: usize = 4;

/// The name of the type that the macro with this name holds, if it holds one.
pub fn type_name(macro_name: &str) -> Option<&str> {
    macro_name.strip_prefix(PREFIX)
}

pub fn type_key(name: &str) -> String {
    format!("{PREFIX}{}", name.to_lowercase())
}

/// The key and the macro that hold a type.
pub fn define_type(create: &CreateType) -> ((String, usize), Macro) {
    let definition = MacroDefinition::Expr(build::cast(build::null(), create.data_type.clone()));
    ((type_key(&create.name), 0), Macro::new(Vec::new(), definition))
}

/// Replaces the names of types in casts, column definitions and column lists by their definitions.
pub fn expand_types(statement: &mut Statement, session_macros: &Macros) {
    if !session_macros.keys().any(|(name, _)| type_name(name).is_some()) {
        return;
    }
    statement.column_types_mut().into_iter().for_each(|it| expand_type(it, session_macros, &[]));
    let _ = walk_mut(statement, &mut TypeExpander(session_macros));
}

struct TypeExpander<'a>(&'a Macros);

impl TypeExpander<'_> {
    fn expand_column_list(&self, alias: &mut TableAlias) {
        let types = alias.columns.iter_mut().filter_map(|column| column.data_type.as_mut());
        types.for_each(|sql_type| expand_type(sql_type, self.0, &[]));
    }
}

impl VisitorMut for TypeExpander<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Cast { data_type, .. } = expr {
            expand_type(data_type, self.0, &[]);
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let ctes = query.with.iter_mut().flat_map(|with| &mut with.cte_tables);
        ctes.for_each(|cte| self.expand_column_list(&mut cte.alias));
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<()> {
        if let Some(Some(alias)) = alias_mut(table) {
            self.expand_column_list(alias);
        }
        ControlFlow::Continue(())
    }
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
