//! CREATE TYPE. A named type is stored as the macro `CAST(NULL AS type)`, under a name that no other
//! macro can have. Tables hold the type itself, so they do not depend on the name.

use std::ops::ControlFlow;

use datafusion::common::Result;
use datafusion::sql::sqlparser::ast::{
    ArrayElemTypeDef, DataType, DropFunction, EnumMember, Expr, FunctionDesc, Ident,
    MacroDefinition, ObjectName, Query, SelectItem, Statement,
};
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::Macros;
use crate::common::units::quote_literal;
use crate::sql::ast::build;
use crate::sql::ast::visit::visit_expressions_mut;
use crate::sql::binder::identifiers::written_name;
use crate::sql::parser::grammar::{parse_query, parse_type};
use crate::sql::types::type_names::plan_enum;

const PREFIX: &str = "type ";
/// How deeply defined types can name each other. Each level can multiply the size of a type.
const NESTING_MAX: usize = 4;

/// The name of the type that the macro with this name holds, if it holds one.
pub(crate) fn type_name(macro_name: &str) -> Option<&str> {
    macro_name.strip_prefix(PREFIX)
}

fn type_key(name: &str) -> String {
    format!("{PREFIX}{}", name.to_lowercase())
}

/// Parses `CREATE [OR REPLACE] TYPE name AS type` or `DROP TYPE [IF EXISTS] name`, if one follows.
pub(crate) fn parse_type_statement(parser: &mut Parser<'_>) -> Result<Option<Statement>> {
    use Keyword::{AS, CREATE, DROP, EXISTS, IF, OR, REPLACE, TYPE};
    if parser.parse_keywords(&[DROP, TYPE]) {
        let if_exists = parser.parse_keywords(&[IF, EXISTS]);
        let func_desc = vec![FunctionDesc { name: parse_name(parser)?, args: None }];
        // Tables hold the type itself, so nothing depends on its name.
        let _ = parser.parse_one_of_keywords(&[Keyword::CASCADE, Keyword::RESTRICT]);
        return Ok(Some(Statement::DropFunction(DropFunction {
            if_exists,
            func_desc,
            drop_behavior: None,
        })));
    }
    let or_replace = parser.parse_keywords(&[CREATE, OR, REPLACE, TYPE]);
    if !or_replace && !parser.parse_keywords(&[CREATE, TYPE]) {
        return Ok(None);
    }
    let name = parse_name(parser)?;
    parser.expect_keyword_is(AS)?;
    let definition = MacroDefinition::Expr(parse_definition(parser)?);
    Ok(Some(Statement::CreateMacro { or_replace, temporary: false, name, args: None, definition }))
}

/// `ENUM (query)` is a cast of that query until [`set_labels`] is called with its result.
fn parse_definition(parser: &mut Parser<'_>) -> Result<Expr> {
    use Keyword::{ENUM, FROM, SELECT, VALUES, WITH};
    let has_query = match &parser.peek_nth_token_ref(2).token {
        Token::Word(word) => [FROM, SELECT, VALUES, WITH].contains(&word.keyword),
        other => *other == Token::LParen,
    };
    if has_query && parser.parse_keyword(ENUM) {
        parser.expect_token(&Token::LParen)?;
        let query = parse_query(parser)?;
        parser.expect_token(&Token::RParen)?;
        return Ok(build::cast(Expr::Subquery(query), DataType::Enum(Vec::new(), None)));
    }
    let data_type = parse_type(parser)?;
    if let DataType::Enum(members, _) = &data_type {
        plan_enum(members)?;
    }
    Ok(build::cast(build::null(), data_type))
}

/// The query of `CREATE TYPE name AS ENUM (query)`, with its columns cast to strings.
pub(crate) fn label_query(statement: &Statement) -> Option<Query> {
    let Statement::CreateMacro { name, definition, .. } = statement else { return None };
    type_name(&name.to_string())?;
    let MacroDefinition::Expr(Expr::Cast { expr, .. }) = definition else { return None };
    let Expr::Subquery(query) = expr.as_ref() else { return None };
    let labels = build::cast(build::call("columns", [build::text(".*")]), DataType::Varchar(None));
    Some(build::select_from(
        [SelectItem::UnnamedExpr(labels)],
        build::derived(Query::clone(query), None),
    ))
}

/// Replaces the query of a CREATE TYPE by labels. Returns the text of the new statement.
pub(crate) fn set_labels(statement: &mut Statement, labels: Vec<String>) -> Option<String> {
    let Statement::CreateMacro { or_replace, name, definition, .. } = statement else {
        return None;
    };
    let verb = if *or_replace { "CREATE OR REPLACE" } else { "CREATE" };
    let name = build::name(type_name(&name.to_string())?);
    let literals: Vec<String> = labels.iter().map(|label| quote_literal(label)).collect();
    let data_type = DataType::Enum(labels.into_iter().map(EnumMember::Name).collect(), None);
    *definition = MacroDefinition::Expr(build::cast(build::null(), data_type));
    Some(format!("{verb} TYPE {name} AS ENUM ({})", literals.join(", ")))
}

fn parse_name(parser: &mut Parser<'_>) -> Result<ObjectName> {
    let first = parser.peek_token();
    match parser.parse_data_type()? {
        DataType::Custom(name, arguments) if name.0.len() == 1 && arguments.is_empty() => {
            Ok(Ident::new(type_key(&written_name(&name))).into())
        }
        _ => Ok(parser.expected("an unqualified name that no built-in type has", first)?),
    }
}

/// Replaces the names of types in casts and column definitions by their definitions.
pub(crate) fn expand_types(statement: &mut Statement, own: &Macros) {
    if !own.keys().any(|(name, _)| type_name(name).is_some()) {
        return;
    }
    if let Statement::CreateTable(table) = statement {
        table.columns.iter_mut().for_each(|column| expand_type(&mut column.data_type, own, &[]));
    }
    let _ = visit_expressions_mut(statement, |expr| {
        if let Expr::Cast { data_type, .. } = expr {
            expand_type(data_type, own, &[]);
        }
        ControlFlow::<()>::Continue(())
    });
}

/// A type that contains itself keeps its name there, and so is unknown.
fn expand_type(sql_type: &mut DataType, own: &Macros, enclosing: &[&str]) {
    use ArrayElemTypeDef::{AngleBracket, SquareBracket};
    match sql_type {
        DataType::Custom(name, arguments) if arguments.is_empty() => {
            let key = (type_key(&written_name(name)), 0);
            if let Some(defined) = own.get(&key)
                && enclosing.len() < NESTING_MAX
                && !enclosing.contains(&key.0.as_str())
                && let MacroDefinition::Expr(Expr::Cast { data_type, .. }) = &defined.definition
            {
                *sql_type = data_type.clone();
                expand_type(sql_type, own, &[enclosing, &[key.0.as_str()]].concat());
            }
        }
        DataType::Array(AngleBracket(item) | SquareBracket(item, _)) => {
            expand_type(item, own, enclosing)
        }
        DataType::Tuple(fields) => {
            fields.iter_mut().for_each(|field| expand_type(&mut field.field_type, own, enclosing))
        }
        DataType::Map(key, value) => {
            [key, value].into_iter().for_each(|part| expand_type(part, own, enclosing))
        }
        _ => {}
    }
}
