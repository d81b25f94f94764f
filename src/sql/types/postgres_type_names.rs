//! Type names that promise more digits in PostgreSQL than they do here.
//!
//! There `float` has 64 bits, and `numeric` any number of decimal places. Drivers write these names
//! on their own, so a client of the PostgreSQL protocol gets that meaning or a notice.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, DataType, ExactNumberInfo, Expr, TypedString, VisitorMut,
};
use datafusion::sql::sqlparser::tokenizer::Token;

use crate::ast::visit::walk_mut;
use crate::parser::cursor::{Cursor, is_word};
use crate::parser::{parse, parse_with};
use crate::statement::Statement;
use crate::statement::prepare::PreparedAction;
use crate::statement::source_text::splice;

const NUMERIC_COLUMN: &str = "NUMERIC without a precision is DECIMAL(38,10): values are rounded to \
    10 decimal places";

/// Replaces FLOAT by DOUBLE. Returns notices about the names that keep their meaning.
pub fn adapt(statement: &mut Statement) -> Vec<&'static str> {
    let mut names = TypeNames::default();
    if let Statement::Prepared(PreparedAction::Keep(_, prepared)) = statement {
        prepared.types.iter_mut().for_each(|data_type| names.visit(data_type, false));
    }
    let statement = statement.innermost_mut();
    statement.column_types_mut().into_iter().for_each(|it| names.visit(it, true));
    if let Statement::CreateType(named) = statement {
        names.visit(&mut named.data_type, false);
    }
    if let Statement::CreateMacro(create) = statement {
        for form in &mut create.forms {
            let parameters = form.parameters.iter_mut().filter_map(|it| it.data_type.as_mut());
            parameters.chain(&mut form.return_type).for_each(|it| names.visit(it, false));
        }
    }
    let _ = walk_mut(statement, &mut names);
    names.notices
}

/// The text of an adapted definition, which must mean the same in every session. There is none if
/// it uses FLOAT both as a type and as a name.
pub fn adapt_source(source: &str, adapted: &Statement) -> Option<String> {
    let mut edits = BTreeMap::new();
    let _ = parse_with(source, |parser| {
        while !parser.is_at_end() {
            let word = parser.next_token();
            if is_word(&word.token, "float") && *parser.ahead(0) != Token::LParen {
                edits.insert(word.span, "DOUBLE".to_string());
            }
        }
        Ok(())
    });
    let is_same = |text: &String| parse(text).is_ok_and(|all| all.first() == Some(adapted));
    [splice(source, edits), source.to_string()].into_iter().find(is_same)
}

#[derive(Default)]
struct TypeNames {
    notices: Vec<&'static str>,
}

impl TypeNames {
    fn visit(&mut self, sql_type: &mut DataType, is_column: bool) {
        use ArrayElemTypeDef::{AngleBracket, SquareBracket};
        match sql_type {
            DataType::Float(ExactNumberInfo::None) => {
                *sql_type = DataType::Double(ExactNumberInfo::None);
            }
            DataType::Numeric(ExactNumberInfo::None)
            | DataType::Decimal(ExactNumberInfo::None)
            | DataType::Dec(ExactNumberInfo::None)
                if is_column =>
            {
                self.notices = vec![NUMERIC_COLUMN];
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
