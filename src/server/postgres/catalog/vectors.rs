//! The columns of `pg_index` that are an `int2vector` or an `oidvector`.
//!
//! They are held as lists, because clients search them. Unlike an array, a vector has subscripts
//! that start at 0, and its text is `1 2` instead of `{1,2}`.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    AccessExpr, BinaryOperator, DataType, Expr, Query, Select, SelectItem, Subscript, TableFactor,
    Value, Visit, Visitor,
};

use super::syntax::{arguments, call, cast, column_name, last_part, string, type_name, unnested};

const VECTOR_COLUMNS: [&str; 3] = ["indclass", "indcollation", "indkey"];

/// The functions that return a subscript of their first argument.
const SUBSCRIPT_FUNCTIONS: [&str; 4] =
    ["array_lower", "array_position", "array_upper", "generate_subscripts"];

/// Translates an expression that reads the subscripts or the text of a vector.
pub(super) fn translate_expr(expr: &mut Expr) {
    match expr {
        Expr::Cast { expr: value, data_type, .. }
            if is_vector(value)
                && ["text", "varchar", "character varying"]
                    .contains(&type_name(data_type).as_str()) =>
        {
            *expr = cast_to_text(value);
        }
        Expr::CompoundFieldAccess { root, access_chain } => {
            if let [before @ .., AccessExpr::Subscript(Subscript::Index { index })] =
                &mut access_chain[..]
            {
                let column = match before.last() {
                    Some(AccessExpr::Dot(name)) => column_name(name),
                    _ => column_name(root),
                };
                if VECTOR_COLUMNS.contains(&column.as_str()) {
                    *index = call("server_successor", [index.clone()]);
                } else if column.ends_with("indoption") {
                    // Every column of a key is ascending.
                    *expr = Expr::value(Value::Number("0".to_string(), false));
                }
            }
        }
        Expr::Function(function)
            if SUBSCRIPT_FUNCTIONS.contains(&last_part(&function.name).as_str()) =>
        {
            // A cast to an array keeps the subscripts.
            let list = arguments(function).and_then(|args| args.first().copied().map(column_name));
            if list.is_some_and(|name| VECTOR_COLUMNS.contains(&name.as_str())) {
                *expr = Expr::Nested(Box::new(Expr::BinaryOp {
                    left: Box::new(expr.clone()),
                    op: BinaryOperator::Minus,
                    right: Box::new(Expr::value(Value::Number("1".to_string(), false))),
                }));
            }
        }
        _ => {}
    }
}

pub(super) fn cast_to_text(value: &Expr) -> Expr {
    if is_vector(value) {
        call("array_to_string", [value.clone(), string(" ")])
    } else {
        cast(value.clone(), DataType::Text)
    }
}

/// The lower-case names under which vectors can reach the result of a query.
pub(super) fn find_result_names(query: &Query) -> BTreeSet<String> {
    let mut names = VectorNames(BTreeSet::new());
    let _ = query.visit(&mut names);
    names.0
}

fn is_vector(expr: &Expr) -> bool {
    is_column(expr) && VECTOR_COLUMNS.contains(&column_name(expr).as_str())
}

fn is_column(expr: &Expr) -> bool {
    matches!(unnested(expr), Expr::Identifier(_) | Expr::CompoundIdentifier(_))
}

/// Follows vectors through aliases, from the innermost SELECT outward.
struct VectorNames(BTreeSet<String>);

impl Visitor for VectorNames {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if matches!(factor, TableFactor::Table { name, .. } if last_part(name) == "pg_index") {
            self.0.extend(VECTOR_COLUMNS.map(str::to_string));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        let inputs = self.0.clone();
        // Of two columns with one name, the first keeps it.
        for item in select.projection.iter().rev() {
            let (expr, name) = match item {
                SelectItem::UnnamedExpr(expr) => (expr, column_name(expr)),
                SelectItem::ExprWithAlias { expr, alias } => (expr, alias.value.to_lowercase()),
                _ => continue,
            };
            if is_column(expr) && inputs.contains(&column_name(expr)) {
                self.0.insert(name);
            } else {
                self.0.remove(&name);
            }
        }
        ControlFlow::Continue(())
    }
}
