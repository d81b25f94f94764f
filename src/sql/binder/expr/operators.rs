//! Operators and predicates.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::logical_expr::planner::{PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, Like, Operator, binary_expr, cast, lit};
use datafusion::sql::sqlparser::ast;

use super::enums::comparable;
use super::unsupported_syntax;
use crate::common::error::Error;
use crate::functions::annotation;
use crate::functions::errors::wrong_argument_type;
use crate::functions::operators::compares;
use crate::optimizer::analyzer::coercion;
use crate::sql::ast::build;
use crate::sql::binder::scope::Scope;
use crate::sql::binder::{Binder, Result};
use crate::sql::types::implicit_casts::{self, string_literal};
use crate::sql::types::logical::LogicalType;
use crate::sql::types::type_names;

impl Binder<'_> {
    pub(in crate::sql::binder) fn apply_operator(
        &self,
        mut left: Expr,
        op: &ast::BinaryOperator,
        mut right: Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        if compares(op) {
            left = self.cast_compared(left, &right, scope)?;
            right = self.cast_compared(right, &left, scope)?;
            // `flag = 1` has a form that scans can prune by.
            if [&left, &right]
                .iter()
                .all(|side| side.as_literal().is_none_or(|own| !own.data_type().is_integer()))
            {
                implicit_casts::unify_booleans_and_rows(
                    &mut [&mut left, &mut right],
                    scope.schema(),
                );
            }
        }
        if compares(op) && !matches!(op, ast::BinaryOperator::Eq | ast::BinaryOperator::NotEq) {
            [left, right] = comparable([left, right], scope);
        }
        use ast::BinaryOperator::{ArrowAt, AtArrow, StringConcat};
        if matches!(op, ArrowAt | AtArrow | StringConcat) {
            // `list || '{a}'` appends one string.
            let reads_arrays = *op != StringConcat;
            left = self.cast_beside(left, &right, reads_arrays, scope)?;
            right = self.cast_beside(right, &left, reads_arrays, scope)?;
        }
        let is_list = |operand: &Expr| scope.type_of(operand).is_ok_and(|own| own.is_list());
        if *op == ast::BinaryOperator::Plus && is_list(&right) && is_list(&left) {
            return self.call_builtin("array_concat", vec![left, right]);
        }
        let is_arithmetic = plan_operator(op).is_ok_and(|op| op.is_numerical_operators());
        if is_arithmetic {
            implicit_casts::type_operand(&mut left, &right, scope.schema());
            implicit_casts::type_operand(&mut right, &left, scope.schema());
        }
        if *op == ast::BinaryOperator::Minus {
            left = self.cast_subtracted(left, &right, scope);
            right = self.cast_subtracted(right, &left, scope);
        }
        // The right operand is tested first, because the left one may be a long chain.
        if is_arithmetic
            && scope.type_of(&right).is_ok_and(|own| own.is_decimal() || own == DataType::Float32)
            && [&right, &left]
                .iter()
                .any(|side| scope.type_of(side).is_ok_and(|own| own == DataType::Float32))
        {
            coercion::as_doubles(&mut [&mut left, &mut right], scope.schema());
        }
        let raw = RawBinaryExpr { left, op: op.clone(), right };
        Ok(
            match self
                .ask_planners(raw, |planner, raw| planner.plan_binary_op(raw, scope.schema()))?
            {
                PlannerResult::Planned(expr) => expr,
                PlannerResult::Original(raw) => {
                    binary_expr(raw.left, plan_operator(&raw.op)?, raw.right)
                }
            },
        )
    }

    /// In a difference with a timestamp, a string literal that starts with a date is a timestamp.
    fn cast_subtracted(&self, value: Expr, other: &Expr, scope: &Scope<'_>) -> Expr {
        let has_date =
            |text: &str| chrono::NaiveDate::parse_and_remainder(text, "%Y-%m-%d").is_ok();
        if !string_literal(&value).is_some_and(has_date) {
            return value;
        }
        let target = match scope.type_of(other) {
            Ok(DataType::Timestamp(unit, None)) => {
                Some(DataType::Timestamp(unit.max(TimeUnit::Microsecond), None))
            }
            // The literal is in the time zone of the session.
            Ok(DataType::Timestamp(..)) => type_names::parse_type("TIMESTAMPTZ", self.state),
            _ => None,
        };
        match target {
            Some(target) => cast(value, target),
            None => value,
        }
    }

    /// Binds a value that is compared with `other`.
    pub(super) fn bind_compared(
        &mut self,
        syntax: &ast::Expr,
        other: &Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let value = self.bind_expr(syntax, scope)?;
        self.cast_compared(value, other, scope)
    }

    /// Gives a value the type of what it is compared with, where DataFusion would not.
    pub(super) fn cast_compared(
        &self,
        value: Expr,
        other: &Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        if let Some((_, [guess, _, _, text])) = annotation::parts(&value, annotation::GUESS) {
            let is_string = scope.type_of(other).is_ok_and(|own| match own {
                DataType::Dictionary(_, values) => values.is_string(),
                own => own.is_string(),
            });
            let chosen = if is_string { text } else { guess };
            return self.cast_compared(chosen.clone(), other, scope);
        }
        if let Some(elapsed) = implicit_casts::elapsed_time(&value, scope.schema())
            && matches!(scope.type_of(other), Ok(DataType::Interval(_)))
        {
            return Ok(elapsed);
        }
        if string_literal(&value).is_none() {
            return Ok(value);
        }
        if scope.logical_type_of(other) == Some(LogicalType::Uuid) {
            return Ok(LogicalType::Uuid.convert(value, false, self.state)?);
        }
        Ok(match scope.type_of(other) {
            Ok(DataType::Duration(_)) => cast(value, implicit_casts::INTERVAL),
            _ => self.cast_beside(value, other, true, scope)?,
        })
    }

    pub(super) fn bind_unary(
        &mut self,
        op: ast::UnaryOperator,
        operand: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        use ast::UnaryOperator::{Minus, Not, Plus};
        let operand = if op == Not {
            self.bind_condition(operand, scope)?
        } else {
            self.bind_expr(operand, scope)?
        };
        let own = scope.type_of(&operand)?;
        let has_sign = own.is_numeric()
            || matches!(
                own,
                DataType::Null
                    | DataType::Interval(_)
                    | DataType::Duration(_)
                    | DataType::Timestamp(..)
            );
        match op {
            Not if matches!(own, DataType::Boolean | DataType::Null | DataType::Dictionary(..)) => {
                Ok(Expr::Not(Box::new(operand)))
            }
            Not => Err(wrong_argument_type("NOT", "a BOOLEAN", &own)
                .hint("add a comparison, such as x > 0 or x <> ''")
                .into()),
            // These types have no negation of their own.
            Minus if own.is_unsigned_integer() || matches!(own, DataType::Duration(_)) => {
                self.apply_operator(operand, &ast::BinaryOperator::Multiply, lit(-1_i64), scope)
            }
            Minus if has_sign => Ok(Expr::Negative(Box::new(operand))),
            Plus if has_sign => Ok(operand),
            Minus | Plus => {
                Err(wrong_argument_type(&op.to_string(), "a number or an interval", &own)
                    .hint(format!("add a cast: {op}x::BIGINT"))
                    .into())
            }
            other => Err(unsupported_syntax(&other)),
        }
    }

    pub(super) fn bind_predicate(&mut self, syntax: &ast::Expr, scope: &Scope<'_>) -> Result<Expr> {
        use ast::Expr as Sql;
        Ok(match syntax {
            Sql::IsNull(value) => self.bind_expr(value, scope)?.is_null(),
            Sql::IsNotNull(value) => self.bind_expr(value, scope)?.is_not_null(),
            Sql::IsTrue(value) => self.bind_truth_value(value, scope)?.is_true(),
            Sql::IsNotTrue(value) => self.bind_truth_value(value, scope)?.is_not_true(),
            Sql::IsFalse(value) => self.bind_truth_value(value, scope)?.is_false(),
            Sql::IsNotFalse(value) => self.bind_truth_value(value, scope)?.is_not_false(),
            Sql::IsUnknown(value) => self.bind_truth_value(value, scope)?.is_unknown(),
            Sql::IsNotUnknown(value) => self.bind_truth_value(value, scope)?.is_not_unknown(),
            Sql::IsDistinctFrom(left, right) | Sql::IsNotDistinctFrom(left, right) => {
                let op = if matches!(syntax, Sql::IsDistinctFrom(..)) {
                    Operator::IsDistinctFrom
                } else {
                    Operator::IsNotDistinctFrom
                };
                let left = self.bind_expr(left, scope)?;
                let right = self.bind_compared(right, &left, scope)?;
                binary_expr(self.cast_compared(left, &right, scope)?, op, right)
            }
            Sql::Between { expr, negated, low, high } => {
                let value = self.bind_expr(expr, scope)?;
                let (low, high) = (
                    self.bind_compared(low, &value, scope)?,
                    self.bind_compared(high, &value, scope)?,
                );
                let [value, low, high] = comparable([value, low, high], scope);
                if *negated { value.not_between(low, high) } else { value.between(low, high) }
            }
            Sql::InList { expr, list, negated } => {
                let mut value = self.bind_expr(expr, scope)?;
                let mut list: Vec<Expr> = list
                    .iter()
                    .map(|item| self.bind_compared(item, &value, scope))
                    .collect::<Result<_>>()?;
                if scope.type_of(&value).is_ok_and(|own| own.is_nested()) {
                    implicit_casts::unify_booleans_and_rows(
                        &mut Vec::from_iter(list.iter_mut().chain([&mut value])),
                        scope.schema(),
                    );
                }
                value.in_list(list, *negated)
            }
            Sql::Like { negated, any: false, expr, pattern, escape_char }
            | Sql::ILike { negated, any: false, expr, pattern, escape_char } => {
                let escape = escape_char.as_ref().map(|escape| {
                    let character =
                        build::text_of(&escape.value).and_then(|text| text.parse().ok());
                    character.ok_or_else(|| {
                        Error::sql(format!("ESCAPE requires one character, got {escape}"))
                    })
                });
                let (value, pattern) =
                    (self.bind_expr(expr, scope)?, self.bind_expr(pattern, scope)?);
                Expr::Like(Like::new(
                    *negated,
                    Box::new(value),
                    Box::new(pattern),
                    escape.transpose()?,
                    matches!(syntax, Sql::ILike { .. }),
                ))
            }
            other => return Err(unsupported_syntax(other)),
        })
    }
}

/// DataFusion's operator for one that neither desugaring nor a planner has replaced.
pub(super) fn plan_operator(op: &ast::BinaryOperator) -> Result<Operator> {
    use ast::BinaryOperator as Sql;
    Ok(match op {
        Sql::And => Operator::And,
        Sql::Or => Operator::Or,
        Sql::Eq => Operator::Eq,
        Sql::NotEq => Operator::NotEq,
        Sql::Spaceship => Operator::IsNotDistinctFrom,
        Sql::Lt => Operator::Lt,
        Sql::LtEq => Operator::LtEq,
        Sql::Gt => Operator::Gt,
        Sql::GtEq => Operator::GtEq,
        Sql::Plus => Operator::Plus,
        Sql::Minus => Operator::Minus,
        Sql::Multiply => Operator::Multiply,
        Sql::Divide => Operator::Divide,
        Sql::Modulo => Operator::Modulo,
        Sql::StringConcat => Operator::StringConcat,
        Sql::BitwiseAnd => Operator::BitwiseAnd,
        Sql::BitwiseOr => Operator::BitwiseOr,
        Sql::Xor | Sql::PGBitwiseXor => Operator::BitwiseXor,
        Sql::AtArrow => Operator::AtArrow,
        Sql::ArrowAt => Operator::ArrowAt,
        Sql::PGLikeMatch => Operator::LikeMatch,
        Sql::PGNotLikeMatch => Operator::NotLikeMatch,
        Sql::PGILikeMatch => Operator::ILikeMatch,
        Sql::PGNotILikeMatch => Operator::NotILikeMatch,
        Sql::PGRegexMatch => Operator::RegexMatch,
        Sql::PGRegexNotMatch => Operator::RegexNotMatch,
        Sql::PGRegexIMatch => Operator::RegexIMatch,
        Sql::PGRegexNotIMatch => Operator::RegexNotIMatch,
        other => return Err(Error::unsupported(format!("the operator `{other}`")).into()),
    })
}
