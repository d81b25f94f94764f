//! Type names that promise more digits in PostgreSQL than they do here.
//!
//! There `float` has 64 bits, and `numeric` any number of decimal places. Drivers write these names
//! on their own, so a client of the PostgreSQL protocol gets that meaning or a notice.

use std::ops::ControlFlow;

use datafusion::sql::parser::{CopyToSource, Statement as DfStatement};
use datafusion::sql::sqlparser::ast::{
    AlterColumnOperation, AlterTableOperation, ArrayElemTypeDef, DataType, ExactNumberInfo, Expr,
    Statement, TypedString, VisitorMut,
};

use crate::sql::ast::visit::walk_mut;

const NUMERIC_COLUMN: &str = "NUMERIC without a precision is DECIMAL(38,10): values are rounded to \
    10 decimal places";
const FLOAT_IN_DEFINITION: &str = "FLOAT has 32 bits in a view, a macro or a type: for 64 bits, \
    write DOUBLE PRECISION";

/// Replaces FLOAT by DOUBLE. Returns notices about the names that keep their meaning.
pub(crate) fn adapt(statement: &mut DfStatement) -> Vec<&'static str> {
    let mut names = TypeNames::default();
    match statement {
        DfStatement::Statement(sql) => _ = walk_mut(sql, &mut names),
        DfStatement::Explain(explain) => return adapt(&mut explain.statement),
        DfStatement::CopyTo(copy) => {
            if let CopyToSource::Query(query) = &mut copy.source {
                let _ = walk_mut(query, &mut names);
            }
        }
        DfStatement::CreateExternalTable(table) => {
            table.columns.iter_mut().for_each(|column| names.visit(&mut column.data_type, true));
        }
        DfStatement::Reset(_) => {}
    }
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

    fn pre_visit_statement(&mut self, statement: &mut Statement) -> ControlFlow<()> {
        match statement {
            Statement::CreateView(_)
            | Statement::CreateMacro { .. }
            | Statement::CreateFunction(_) => self.is_definition = true,
            Statement::CreateTable(table) => {
                table.columns.iter_mut().for_each(|column| self.visit(&mut column.data_type, true));
            }
            Statement::AlterTable(alter) => {
                for operation in &mut alter.operations {
                    match operation {
                        AlterTableOperation::AddColumn { column_def, .. } => {
                            self.visit(&mut column_def.data_type, true);
                        }
                        AlterTableOperation::AlterColumn {
                            op: AlterColumnOperation::SetDataType { data_type, .. },
                            ..
                        } => self.visit(data_type, true),
                        _ => {}
                    }
                }
            }
            Statement::Prepare { data_types, .. } => {
                data_types.iter_mut().for_each(|data_type| self.visit(data_type, false));
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Cast { data_type, .. } | Expr::TypedString(TypedString { data_type, .. }) =
            expr
        {
            self.visit(data_type, false);
        }
        ControlFlow::Continue(())
    }
}
