//! Type names that promise more digits in PostgreSQL than they do here.
//!
//! There `float` has 64 bits, and `numeric` any number of decimal places. Drivers write these names
//! on their own, so a client of the PostgreSQL protocol gets that meaning or a notice.

use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, DataType, ExactNumberInfo, Expr, TypedString, VisitorMut,
};

use crate::ast::visit::walk_mut;
use crate::statement::Statement;
use crate::statement::prepare::PreparedAction;

const NUMERIC_COLUMN: &str = "NUMERIC without a precision is DECIMAL(38,10): values are rounded to \
    10 decimal places";
const FLOAT_IN_DEFINITION: &str = "FLOAT has 32 bits in a view, a macro or a type: for 64 bits, \
    write DOUBLE PRECISION";

/// Replaces FLOAT by DOUBLE. Returns notices about the names that keep their meaning.
pub fn adapt(statement: &mut Statement) -> Vec<&'static str> {
    let mut names = TypeNames::default();
    if let Statement::Prepared(PreparedAction::Keep(_, prepared)) = statement {
        prepared.types.iter_mut().for_each(|data_type| names.visit(data_type, false));
    }
    let statement = statement.innermost_mut();
    names.is_definition = statement.is_definition();
    statement.column_types_mut().into_iter().for_each(|it| names.visit(it, true));
    if let Statement::CreateType(named) = statement {
        names.visit(&mut named.data_type, false);
    }
    let _ = walk_mut(statement, &mut names);
    names.notices
}

#[derive(Default)]
struct TypeNames {
    /// Set for a statement whose text is stored, and so must mean the same in every session.
    is_definition: bool,
    notices: Vec<&'static str>,
}

impl TypeNames {
    fn visit(&mut self, sql_type: &mut DataType, is_column: bool) {
        use ArrayElemTypeDef::{AngleBracket, SquareBracket};
        match sql_type {
            DataType::Float(ExactNumberInfo::None) if self.is_definition => {
                self.notify(FLOAT_IN_DEFINITION);
            }
            DataType::Float(ExactNumberInfo::None) => {
                *sql_type = DataType::Double(ExactNumberInfo::None);
            }
            DataType::Numeric(ExactNumberInfo::None)
            | DataType::Decimal(ExactNumberInfo::None)
            | DataType::Dec(ExactNumberInfo::None)
                if is_column =>
            {
                self.notify(NUMERIC_COLUMN);
            }
            DataType::Array(AngleBracket(item) | SquareBracket(item, _)) => {
                self.visit(item, is_column);
            }
            DataType::Tuple(fields) | DataType::Struct(fields, _) => {
                fields.iter_mut().for_each(|field| self.visit(&mut field.field_type, is_column));
            }
            DataType::Map(key, value) => {
                self.visit(key, is_column);
                self.visit(value, is_column);
            }
            _ => {}
        }
    }

    fn notify(&mut self, notice: &'static str) {
        if !self.notices.contains(&notice) {
            self.notices.push(notice);
        }
    }
}

impl VisitorMut for TypeNames {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Cast { data_type, .. } | Expr::TypedString(TypedString { data_type, .. }) =
            expr
        {
            self.visit(data_type, false);
        }
        ControlFlow::Continue(())
    }
}
