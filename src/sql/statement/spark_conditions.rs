//! The CHECK constraints of a Delta table, which the log stores in Spark SQL.
//!
//! Invariant: a condition is stored or enforced only if it means the same here as in Spark, in
//! every time zone. Unlike in standard SQL, a row for which it is NULL violates it.

use chrono::{DateTime, NaiveDate, NaiveDateTime};
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CastKind, DataType as SqlType, Expr, Ident, UnaryOperator, Value,
};
use datafusion::sql::sqlparser::tokenizer::Token;
use swath_common::error::{Error, ErrorCode, Place, Result};

use super::declarations::Check;
use super::stored_expr::StoredExpr;
use crate::ast::build;
use crate::ast::inspect::{arguments, positional, text_in};
use crate::ast::visit::has;
use crate::parser::parse_with;

/// The checks of a table with the columns of `schema`, from their names and stored conditions.
/// `table` is its location.
pub fn parse_checks(
    constraints: Vec<(String, String)>,
    table: &str,
    schema: &Schema,
) -> Result<Vec<Check>> {
    // Spark reads "a" as a string. delta-rs writes it for a column whose name needs quotes.
    let is_ambiguous = |part: &Expr| {
        matches!(part, Expr::Identifier(name) if name.quote_style == Some('"')
            && (is_plain(&name.value) || schema.index_of(&name.value).is_err()))
    };
    let checks = constraints.into_iter().map(|(name, text)| -> Result<Check> {
        let parsed = parse_with(&text, |parser| {
            let condition = parser.parse_expr()?;
            parser.expect_token(&Token::EOF).map(|_| condition)
        });
        let condition = parsed.and_then(|parsed| match has(&parsed, is_ambiguous) {
            true => Err(not_portable(&parsed)),
            false => to_portable(parsed, schema),
        });
        let condition = condition.map_err(|cause| {
            let cause = cause.message();
            Error::sql(format!(
                "cannot enforce the constraint `{name}` (feature `checkConstraints`): {cause}"
            ))
            .with_code(ErrorCode::FeatureNotSupported)
            .at(Place::file(table))
            .hint(format!("to remove it: ALTER TABLE ... DROP CONSTRAINT {name}"))
        })?;
        let condition = StoredExpr::new(&Expr::IsTrue(Box::new(build::nested(condition))));
        Ok(Check { name: Some(name), condition })
    });
    checks.collect()
}

/// The condition of a constraint, as the log stores it.
pub fn format_check(check: &Check, schema: &Schema) -> Result<String> {
    Ok(to_portable(check.condition.to_syntax()?, schema)?.to_string())
}

/// A condition with its names quoted as all tools understand them.
fn to_portable(mut condition: Expr, schema: &Schema) -> Result<Expr> {
    match classify(&mut condition, schema)? {
        Kind::Boolean | Kind::Predicate => Ok(condition),
        _ => Err(Error::sql(format!("the condition {condition} is not of type BOOLEAN"))
            .with_code(ErrorCode::DatatypeMismatch)),
    }
}

/// Values of one kind are compared in the same way by all engines.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Boolean,
    /// A condition without parentheses. As an operand, it would depend on operator precedence.
    Predicate,
    Number,
    Float,
    Text,
    Date,
    Timestamp,
    Instant,
    Other,
}

/// The kind of an expression, if all of it is portable.
fn classify(expr: &mut Expr, schema: &Schema) -> Result<Kind> {
    use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq, Minus, Modulo, Multiply, NotEq, Or, Plus};
    let of = |part: &mut Expr| classify(part, schema);
    let is_condition =
        |part: &mut Expr| of(part).map(|it| matches!(it, Kind::Boolean | Kind::Predicate));
    let (is_portable, kind) = match &mut *expr {
        Expr::Identifier(name) => (true, resolve_column(std::slice::from_mut(name), schema)?),
        Expr::CompoundIdentifier(path) => (true, resolve_column(path, schema)?),
        Expr::Nested(inner) => match of(inner)? {
            Kind::Predicate => (true, Kind::Boolean),
            other => (true, other),
        },
        Expr::Value(literal) => match &literal.value {
            Value::Boolean(_) => (true, Kind::Boolean),
            Value::Number(digits, false) => (digits.parse::<f64>().is_ok(), Kind::Number),
            // Spark has other escapes.
            Value::SingleQuotedString(text) => (!text.contains(['\\', '\'']), Kind::Text),
            _ => (false, Kind::Other),
        },
        Expr::TypedString(typed) if typed.data_type == SqlType::Date => {
            (is_literal_of(&Expr::Value(typed.value.clone()), Kind::Date), Kind::Date)
        }
        Expr::Cast { kind, expr, data_type: SqlType::Date, format: None, .. } => {
            *kind = CastKind::Cast;
            (is_literal_of(expr, Kind::Date), Kind::Date)
        }
        Expr::UnaryOp { op: UnaryOperator::Not, expr } => (is_condition(expr)?, Kind::Predicate),
        // Two signs would be printed as a comment.
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => {
            (!matches!(**expr, Expr::UnaryOp { .. }) && of(expr)? == Kind::Number, Kind::Number)
        }
        Expr::BinaryOp { left, op: And | Or, right } => {
            (is_condition(left)? && is_condition(right)?, Kind::Predicate)
        }
        Expr::BinaryOp { left, op: Plus | Minus | Multiply | Modulo, right } => {
            ([of(left)?, of(right)?] == [Kind::Number; 2], Kind::Number)
        }
        Expr::BinaryOp { left, op: Eq | NotEq | Lt | LtEq | Gt | GtEq, right } => {
            (are_comparable(left, [&mut **right], schema)?, Kind::Predicate)
        }
        Expr::Between { expr, low, high, .. } => {
            (are_comparable(expr, [&mut **low, &mut **high], schema)?, Kind::Predicate)
        }
        Expr::InList { expr, list, .. } => {
            (!list.is_empty() && are_comparable(expr, list.iter_mut(), schema)?, Kind::Predicate)
        }
        Expr::IsNull(value) | Expr::IsNotNull(value) => {
            (of(value)? != Kind::Predicate, Kind::Predicate)
        }
        Expr::IsTrue(value)
        | Expr::IsNotTrue(value)
        | Expr::IsFalse(value)
        | Expr::IsNotFalse(value) => (of(value)? == Kind::Boolean, Kind::Predicate),
        Expr::Like { any: false, expr, pattern, escape_char: None, .. } => (
            [of(expr)?, of(pattern)?] == [Kind::Text; 2] && text_in(pattern).is_some(),
            Kind::Predicate,
        ),
        Expr::Function(call) => {
            let name = call.name.to_string();
            let mut args: Vec<Expr> =
                arguments(call).iter().filter_map(positional).cloned().collect();
            let has_no_clause = build::function(&name, args.clone()) == *call;
            let kinds = args.iter_mut().map(of).collect::<Result<Vec<_>>>()?;
            let is_known = matches!(
                (name.to_lowercase().as_str(), &kinds[..]),
                ("length" | "char_length" | "character_length", [Kind::Text])
                    | ("abs", [Kind::Number])
            );
            if has_no_clause {
                *call = build::function(&name, args);
            }
            (has_no_clause && is_known, Kind::Number)
        }
        _ => (false, Kind::Other),
    };
    if is_portable { Ok(kind) } else { Err(not_portable(expr)) }
}

fn are_comparable<'a>(
    value: &mut Expr,
    others: impl IntoIterator<Item = &'a mut Expr>,
    schema: &Schema,
) -> Result<bool> {
    let kind = classify(value, schema)?;
    for other in others {
        let other_kind = classify(other, schema)?;
        if other_kind != kind && !is_literal_of(other, kind) && !is_literal_of(value, other_kind) {
            return Ok(false);
        }
    }
    Ok(!matches!(kind, Kind::Predicate | Kind::Other))
}

/// Whether all engines convert a literal to the same value of a kind.
fn is_literal_of(literal: &Expr, kind: Kind) -> bool {
    let text = text_in(literal).unwrap_or_default();
    let is_date = text.parse::<NaiveDate>().is_ok_and(|date| date.to_string() == text);
    match kind {
        Kind::Float => literal
            .to_string()
            .parse::<f64>()
            .is_ok_and(|it| it.is_finite() && f64::from(it as f32) == it),
        Kind::Date => is_date,
        Kind::Timestamp => is_date || NaiveDateTime::parse_from_str(text, "%F %T").is_ok(),
        Kind::Instant => DateTime::parse_from_rfc3339(text).is_ok(),
        _ => false,
    }
}

/// Spells a column or a field of a struct as the schema does.
fn resolve_column(path: &mut [Ident], schema: &Schema) -> Result<Kind> {
    let mut data_type = DataType::Struct(schema.fields().clone());
    for name in path {
        let field = match &data_type {
            DataType::Struct(fields) => {
                fields.iter().find(|it| it.name().eq_ignore_ascii_case(&name.value))
            }
            _ => None,
        };
        let field = field.cloned().ok_or_else(|| {
            Error::sql(format!("column `{}` does not exist", name.value))
                .with_code(ErrorCode::UndefinedColumn)
        })?;
        *name = match name.quote_style.is_none() && is_plain(field.name()) {
            true => Ident::new(field.name()),
            false => Ident::with_quote('`', field.name()),
        };
        data_type = field.data_type().clone();
    }
    Ok(match data_type {
        DataType::Boolean => Kind::Boolean,
        DataType::Float32 => Kind::Float,
        DataType::Utf8 => Kind::Text,
        DataType::Date32 => Kind::Date,
        DataType::Timestamp(_, None) => Kind::Timestamp,
        DataType::Timestamp(..) => Kind::Instant,
        other if other.is_numeric() => Kind::Number,
        _ => Kind::Other,
    })
}

fn is_plain(name: &str) -> bool {
    name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
}

fn not_portable(expr: &Expr) -> Error {
    Error::sql(format!("{expr} may have another meaning in Spark SQL, in which Delta stores constraints"))
        .with_code(ErrorCode::FeatureNotSupported)
        .hint("compare values of one type, with AND, OR, NOT, IN, BETWEEN, LIKE, IS NULL, +, -, *, %, length and abs")
}
