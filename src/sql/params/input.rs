//! Parameters that were typed as text. Their type is stated, decided by their use, or guessed.

use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, DataType, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, TimezoneInfo,
};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::Result;
use swath_functions::annotation;
use swath_functions::registry::{Property, has_property};

use super::{Param, Params};
use crate::ast::build;
use crate::ast::inspect::{is_called, unparenthesized};
use crate::binder::references::parameter_key;
use crate::parser::dialect::{IN_VALUE, NOT_IN_VALUE};
use crate::parser::parse_with;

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
pub(crate) fn bind_operands(expr: &mut Expr, params: &Params) {
    let bind = |operand: &mut Expr, convert: fn(&str) -> Option<Expr>| {
        if let Some(value) = untyped_text(operand, params).and_then(convert) {
            *operand = value;
        }
    };
    let string: fn(&str) -> Option<Expr> = |text| Some(build::text(text));
    match expr {
        Expr::Like { expr: left, pattern: right, .. }
        | Expr::ILike { expr: left, pattern: right, .. } => {
            bind(left, string);
            bind(right, string);
        }
        Expr::Cast { expr, data_type, .. } if is_string(data_type) => bind(expr, string),
        Expr::BinaryOp { left, op: BinaryOperator::Plus | BinaryOperator::Minus, right }
            if matches!(unparenthesized(right), Expr::Interval(_)) =>
        {
            bind(left, date_or_timestamp);
        }
        Expr::Function(call) if is_called(call, "date_add") || is_called(call, "date_sub") => {
            if let FunctionArguments::List(list) = &mut call.args
                && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(time)), _] = &mut list.args[..]
            {
                bind(time, date_or_timestamp);
            }
        }
        _ => equated_operands(expr).into_iter().for_each(|operand| keep_text(operand, params)),
    }
}

/// The operands that `expr` tests for equality.
///
/// Those of `<` and `>` are not among them: strings would compare in another order than numbers.
fn equated_operands(expr: &mut Expr) -> Vec<&mut Expr> {
    use BinaryOperator::{ArrowAt, AtArrow, Custom, Eq, NotEq, PGOverlap, Spaceship};
    let is_equality = |op: &BinaryOperator| match op {
        Custom(op) => op == IN_VALUE || op == NOT_IN_VALUE,
        _ => matches!(op, Eq | NotEq | Spaceship | ArrowAt | AtArrow | PGOverlap),
    };
    match expr {
        Expr::BinaryOp { left, op, right }
        | Expr::AnyOp { left, compare_op: op, right, .. }
        | Expr::AllOp { left, compare_op: op, right } => {
            if is_equality(op) {
                vec![left, right]
            } else {
                Vec::new()
            }
        }
        Expr::IsDistinctFrom(left, right) | Expr::IsNotDistinctFrom(left, right) => {
            vec![left, right]
        }
        Expr::InList { expr, list, .. } => list.iter_mut().chain([&mut **expr]).collect(),
        Expr::InSubquery { expr, .. } => vec![expr],
        Expr::Case { operand: Some(operand), conditions, .. } => {
            let values = conditions.iter_mut().map(|branch| &mut branch.condition);
            values.chain([&mut **operand]).collect()
        }
        Expr::Function(Function { name, args: FunctionArguments::List(list), .. }) => {
            let name = name.to_string().to_lowercase();
            let count = if has_property(&name, Property::EquatesArguments) { 2 } else { 0 };
            let values = list.args.iter_mut().take(count).filter_map(|argument| match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value),
                _ => None,
            });
            values.collect()
        }
        _ => Vec::new(),
    }
}

/// Replaces each parameter of an operand by its guess together with its text. The binder chooses,
/// since it knows the type of the other operand.
fn keep_text(operand: &mut Expr, params: &Params) {
    let guess_and_text = |value: &Expr| {
        let text = untyped_text(value, params)?;
        let guess = Some(Param::parse(text)).filter(|guess| !matches!(guess, Param::Text(_)))?;
        Some((guess.to_expr().ok()?, build::text(text)))
    };
    let choices = match &*operand {
        // A list of only parameters and NULLs is chosen as a whole, since no item has a known type.
        Expr::Array(list) if list.elem.iter().any(|item| *item != build::null()) => {
            let items = list.elem.iter().map(|item| match *item == build::null() {
                true => Some((build::null(), build::null())),
                false => guess_and_text(item),
            });
            let lists = items.collect::<Option<(Vec<_>, Vec<_>)>>();
            lists.map(|(guesses, strings)| (build::array(guesses), build::array(strings)))
        }
        value => guess_and_text(value),
    };
    match (choices, operand) {
        (Some((guess, text)), operand) => {
            let args = [guess, build::text(annotation::GUESS), build::number(0), text];
            *operand = build::call(annotation::NAME, args);
        }
        (None, Expr::Nested(inner)) => keep_text(inner, params),
        (None, Expr::Array(Array { elem: items, .. }) | Expr::Tuple(items)) => {
            items.iter_mut().for_each(|item| keep_text(item, params));
        }
        _ => {}
    }
}

/// Keeps the text of a number that would print differently, for an assignment to a VARCHAR column.
pub(super) fn with_text(value: Expr, param: Option<&Param>) -> Expr {
    let Some(Param::Input { text, type_name: None }) = param else { return value };
    let is_printed = |digits: &str| !digits.is_empty() && !digits.contains(['e', 'E']);
    if !matches!(Param::parse(text), Param::Number(_))
        || text.trim_start_matches('-').split('.').all(is_printed)
    {
        return value;
    }
    let args = [value, build::text(annotation::TEXT), build::number(0), build::text(text)];
    build::call(annotation::NAME, args)
}

fn untyped_text<'a>(value: &Expr, params: &'a Params) -> Option<&'a str> {
    match params.get(parameter_key(unparenthesized(value))?)? {
        Param::Input { text, type_name: None } => Some(text),
        _ => None,
    }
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
    use DataType::{Char, CharVarying, Character, CharacterVarying, Nvarchar, Text, Varchar};
    matches!(
        data_type,
        Varchar(_)
            | Text
            | DataType::String(_)
            | Char(_)
            | Character(_)
            | CharVarying(_)
            | CharacterVarying(_)
            | Nvarchar(_)
    )
}
