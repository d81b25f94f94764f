//! The `query('SELECT ...')` table function. It is replaced during macro expansion, because the
//! query may call macros, and its text may be an argument of one.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, FunctionArg, FunctionArgExpr, Query};
use swath_common::error::{Error, ErrorCode, Result};

use super::hygiene::without_annotation;
use super::origins::Origins;
use crate::ast::build;
use crate::ast::call_sites::forget_call_sites;
use crate::ast::inspect::{arguments, is_subquery, text_in, unparenthesized};
use crate::ast::visit::has;
use crate::binder::identifiers::view_key;
use crate::binder::references::parameter_key;
use crate::locations::sources::takes_locations;
use crate::statement::Statement;
use crate::statement::table_names::location_name;
use crate::{desugar, parser, unsupported};

/// The value of a string literal, or of a concatenation of them.
pub(super) fn constant_text(expr: &Expr) -> Option<String> {
    match expr {
        Expr::Value(literal) => build::text_of(&literal.value).map(String::from),
        Expr::Nested(inner) => constant_text(inner),
        Expr::BinaryOp { left, op: BinaryOperator::StringConcat, right } => {
            Some(constant_text(left)? + &constant_text(right)?)
        }
        _ => None,
    }
}

/// Replaces a constant argument of `query` or `query_table` by its value. A name stands for a
/// table.
pub(super) fn fold_argument(
    argument: &mut Expr,
    evaluate: &dyn Fn(&Expr) -> Result<Expr>,
    origins: &Origins,
) -> Result<()> {
    match argument {
        Expr::Nested(inner) => return fold_argument(inner, evaluate, origins),
        Expr::Array(list) => {
            return list
                .elem
                .iter_mut()
                .try_for_each(|item| fold_argument(item, evaluate, origins));
        }
        _ => {}
    }
    let value = unparenthesized(without_annotation(argument));
    let stays = matches!(value, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_))
        || has(value, |part| is_subquery(part) || parameter_key(part).is_some());
    if !stays {
        let mut folded =
            constant_text(value).map_or_else(|| evaluate(value), |text| Ok(build::text(text)))?;
        origins.inherit(&mut folded, value);
        *argument = folded;
    }
    Ok(())
}

/// Turns an argument that stands for a table into a subquery: a name, a string or the call of a reader.
pub(super) fn as_subquery(argument: &mut FunctionArg) {
    let FunctionArg::Unnamed(FunctionArgExpr::Expr(table)) = argument else { return };
    let (function, args) = match unparenthesized(table) {
        Expr::Subquery(query) => return *table = Expr::Subquery(query.clone()),
        Expr::Function(call) if takes_locations(&view_key(&call.name)) => {
            (call.name.clone(), Some(arguments(call).to_vec()))
        }
        text if let Some(location) = text_in(text) => (location_name(location), None),
        name => (build::object_name("query_table"), Some(vec![build::argument(name.clone())])),
    };
    *table = Expr::Subquery(Box::new(build::select_all(build::table(function, args, None))));
}

/// Parses SQL text that must be one query.
pub(super) fn parse_query(text: &str) -> Result<Box<Query>> {
    let not_a_query = || {
        Error::sql("the argument of `query` must be a single SELECT statement")
            .with_code(ErrorCode::InvalidParameterValue)
    };
    let mut statements = parser::parse(text).map_err(Error::without_place)?;
    let parsed = statements.pop().filter(|_| statements.is_empty()).ok_or_else(not_a_query)?;
    unsupported::check(&parsed)?;
    let Statement::Query(query) = parsed else { return Err(not_a_query()) };
    // As a subquery, it gets its column names before macros change its expressions.
    let mut statement = Statement::Query(Box::new(build::select_all(build::derived(*query, None))));
    desugar::name_parts(&mut statement);
    forget_call_sites(&mut statement);
    match statement {
        Statement::Query(query) => Ok(query),
        _ => Err(not_a_query()),
    }
}
