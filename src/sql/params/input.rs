//! Parameters that were typed as text. Their type is stated, decided by their use, or guessed.

use datafusion::sql::sqlparser::ast::{BinaryOperator, DataType, Expr, TimezoneInfo};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::{Param, Params};
use crate::common::error::Result;
use crate::functions::annotation;
use crate::sql::ast::build;
use crate::sql::binder::references::parameter_key;
use crate::sql::parser::dialect::{IN_VALUE, NOT_IN_VALUE};
use crate::sql::parser::parse_with;

/// The text as a value of the named type.
pub(super) fn with_type(text: &str, type_name: &str) -> Result<Expr, String> {
    let parsed = parse_with(type_name, |parser| {
        let data_type = parser.parse_data_type()?;
        parser.expect_token(&Token::EOF).map(|_| data_type)
    });
    match parsed.map_err(|_| format!("`{type_name}` is not a type"))? {
        data_type if is_string(&data_type) => Ok(build::text(text)),
        data_type => Ok(build::cast(build::text(text), data_type)),
    }
}

/// Replaces the untyped parameters among the operands of `expr` whose type it can decide.
///
/// `<` and `>` are not among these uses: strings would compare in another order than numbers.
pub(super) fn bind_operands(expr: &mut Expr, params: &Params) {
    use BinaryOperator::{Custom, Eq, Minus, NotEq, Plus};
    let bind = |operand: &mut Expr, convert: fn(&str) -> Option<Expr>| {
        if let Some(Param::Input { text, type_name: None }) =
            parameter_key(operand).and_then(|key| params.get(key))
            && let Some(value) = convert(text)
        {
            *operand = value;
        }
    };
    let string: fn(&str) -> Option<Expr> = |text| Some(build::text(text));
    match expr {
        Expr::BinaryOp { left, op: Eq | NotEq, right }
        | Expr::IsDistinctFrom(left, right)
        | Expr::IsNotDistinctFrom(left, right) => {
            bind(left, compared);
            bind(right, compared);
        }
        Expr::InList { expr, list, .. } => {
            list.iter_mut().chain([&mut **expr]).for_each(|operand| bind(operand, compared));
        }
        Expr::Case { operand: Some(operand), conditions, .. } => {
            let values = conditions.iter_mut().map(|branch| &mut branch.condition);
            values.chain([&mut **operand]).for_each(|operand| bind(operand, compared));
        }
        Expr::AnyOp { left, compare_op: Eq | NotEq, .. }
        | Expr::AllOp { left, compare_op: Eq | NotEq, .. }
        | Expr::InSubquery { expr: left, .. } => bind(left, compared),
        Expr::BinaryOp { left, op: Custom(op), .. } if op == IN_VALUE || op == NOT_IN_VALUE => {
            bind(left, compared);
        }
        Expr::Like { expr: left, pattern: right, .. }
        | Expr::ILike { expr: left, pattern: right, .. } => {
            bind(left, string);
            bind(right, string);
        }
        Expr::Cast { expr, data_type, .. } if is_string(data_type) => bind(expr, string),
        Expr::BinaryOp { left, op: Plus | Minus, right }
            if matches!(**right, Expr::Interval(_)) =>
        {
            bind(left, date_or_timestamp);
        }
        _ => {}
    }
}

/// The guess together with the text. The binder chooses, since it knows the other operand's type.
fn compared(text: &str) -> Option<Expr> {
    let guess = Some(Param::parse(text)).filter(|guess| !matches!(guess, Param::Text(_)))?;
    let (guess, kind) = (guess.to_expr().ok()?, build::text(annotation::GUESS));
    Some(build::call(annotation::NAME, [guess, kind, build::number(0), build::text(text)]))
}

fn date_or_timestamp(text: &str) -> Option<Expr> {
    let data_type = match chrono::NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok()? {
        (_, "") => DataType::Date,
        (_, time) if time.get(1..)?.parse::<chrono::NaiveTime>().is_ok() => {
            DataType::Timestamp(None, TimezoneInfo::None)
        }
        _ => return None,
    };
    Some(build::typed_string(data_type, text))
}

fn is_string(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Varchar(_) | DataType::Text | DataType::String(_))
}
