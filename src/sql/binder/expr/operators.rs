//! Operators and predicates.

use chrono::NaiveDate;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::planner::{PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, Like, Operator, binary_expr, lit};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::nested_types::element_of;
use swath_common::notes::Difference;
use swath_functions::cast::common_type::Context;
use swath_functions::cast::table::TypeClass;
use swath_functions::datetime::units::has_nanos;
use swath_functions::errors::wrong_argument_type;
use swath_functions::operators::compares;

use super::call::positional_arguments;
use super::enums::comparable;
use super::json::read_variant;
use super::unsupported_syntax;
use crate::ast::build;
use crate::binder::scope::Scope;
use crate::binder::{Binder, Result};
use crate::types::explicit_casts::explicit_cast;
use crate::types::implicit_casts::{self, string_literal};
use crate::types::literal_precision::narrow_literal;

impl Binder<'_> {
    pub(in crate::binder) fn apply_operator(
        &self,
        mut left: Expr,
        op: &ast::BinaryOperator,
        mut right: Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        if compares(op) || *op == ast::BinaryOperator::Spaceship {
            self.unify_compared([&mut left, &mut right], scope)?;
        } else {
            // The other operators look into a document.
            let is_scalar = plan_operator(op)
                .is_ok_and(|it| !matches!(it, Operator::AtArrow | Operator::ArrowAt));
            for operand in [&mut left, &mut right] {
                implicit_casts::decode(operand, scope.schema());
                if is_scalar {
                    read_variant(operand, scope);
                } else if *op == ast::BinaryOperator::DuckIntegerDivide
                    && read_variant(operand, scope)
                {
                    *operand = implicit_casts::cast_implicitly(operand.clone(), DataType::Int64);
                }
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
        // The right operand is tested first, because the left one may be a long chain.
        let is_printed = |operand: &Expr| {
            scope
                .type_of(operand)
                .is_ok_and(|it| it.is_numeric() || it.is_temporal() || it == DataType::Boolean)
        };
        if *op == StringConcat && is_printed(&right) && is_printed(&left) {
            left = explicit_cast(left, DataType::Utf8View, false, scope.schema())?;
            right = explicit_cast(right, DataType::Utf8View, false, scope.schema())?;
        }
        let is_list = |operand: &Expr| {
            scope.type_of(operand).is_ok_and(|operand_type| operand_type.is_list())
        };
        let is_distance = *op == ast::BinaryOperator::Spaceship
            && element_of(&scope.type_of(&left)?).is_some_and(DataType::is_numeric);
        self.remark_if(is_distance, Difference::ListDistance);
        if *op == ast::BinaryOperator::Plus && is_list(&right) && is_list(&left) {
            return self.with_casts(self.call_builtin("array_concat", vec![left, right])?, scope);
        }
        let is_arithmetic = plan_operator(op).is_ok_and(|op| op.is_numerical_operators());
        if is_arithmetic {
            implicit_casts::type_operand(&mut left, &right, scope.schema());
            implicit_casts::type_operand(&mut right, &left, scope.schema());
            self.unify_arithmetic([&mut left, &mut right], op, scope)?;
        }
        let is_list_operator = matches!(op, ArrowAt | AtArrow | StringConcat);
        let raw = RawBinaryExpr { left, op: op.clone(), right };
        match self.ask_planners(raw, |planner, raw| planner.plan_binary_op(raw, scope.schema()))? {
            PlannerResult::Planned(Expr::ScalarFunction(mut call)) if is_list_operator => {
                self.unify_with_items(call.func.name(), &mut call.args, scope)?;
                Ok(Expr::ScalarFunction(call))
            }
            PlannerResult::Planned(expr) => Ok(expr),
            PlannerResult::Original(raw) => {
                if matches!(op, ArrowAt | AtArrow)
                    && let Ok(given) = scope.type_of(&raw.left)
                    && !given.is_list()
                    && !given.is_null()
                {
                    return Err(wrong_argument_type(&op.to_string(), "a list", &given).into());
                }
                let mut operation = binary_expr(raw.left, plan_operator(&raw.op)?, raw.right);
                narrow_literal(&mut operation, scope.schema());
                Ok(operation)
            }
        }
    }

    /// The operations whose operands have one type: those of a decimal and a floating-point number
    /// or of a UBIGINT and a signed integer, and the difference of two points in time.
    fn unify_arithmetic(
        &self,
        [left, right]: [&mut Expr; 2],
        op: &ast::BinaryOperator,
        scope: &Scope<'_>,
    ) -> Result<()> {
        use TypeClass::{Date, Decimal, Float, Integer, Timestamp, TimestampTz};
        let class = |operand: &Expr| match string_literal(operand) {
            Some(text) => NaiveDate::parse_and_remainder(text, "%Y-%m-%d").ok().map(|_| Date),
            None => TypeClass::from_type(&scope.type_of(operand).ok()?),
        };
        // The right operand is tested first, because the left one may be a long chain.
        let is_unified = match class(right) {
            Some(Decimal) => class(left) == Some(Float),
            Some(Float) => class(left) == Some(Decimal),
            Some(Integer) if *op != ast::BinaryOperator::Divide => match scope.type_of(right)? {
                DataType::UInt64 => {
                    scope.type_of(left).is_ok_and(|operand_type| operand_type.is_signed_integer())
                }
                operand_type => operand_type.is_signed_integer() && is_ubigint(left, scope),
            },
            _ if *op != ast::BinaryOperator::Minus => false,
            Some(Date) => matches!(class(left), Some(Timestamp | TimestampTz)),
            Some(Timestamp | TimestampTz) => {
                matches!(class(left), Some(Date | Timestamp | TimestampTz))
            }
            _ => false,
        };
        match is_unified {
            true => self.unify([left, right], Context::Arguments, &format!("`{op}`"), scope),
            false => Ok(()),
        }
    }

    /// Binds [`crate::desugar::TRIED_DIVISION`]. A zero divisor becomes NULL where it would
    /// be an error, which is faster than catching that error.
    pub(super) fn bind_tried_division(
        &mut self,
        call: &ast::Function,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let [ast::Expr::BinaryOp { left, op, right }] = positional_arguments(call)?[..] else {
            return Err(unsupported_syntax(call));
        };
        let (dividend, divisor) = (self.bind_expr(left, scope)?, self.bind_decoded(right, scope)?);
        let is_nonzero =
            matches!(divisor.as_literal(), Some(ScalarValue::Int64(Some(n))) if *n != 0);
        let division = self.apply_operator(dividend.clone(), op, divisor.clone(), scope)?;
        if scope.type_of(&division).is_ok_and(|result_type| is_nonzero || result_type.is_floating())
        {
            return Ok(division);
        }
        // This zero widens a smaller integer to BIGINT, on which stored views may depend.
        let divisor =
            self.with_casts(self.call_builtin("nullif", vec![divisor, lit(0_i64)])?, scope)?;
        self.apply_operator(dividend, op, divisor, scope)
    }

    pub(super) fn bind_unary(
        &mut self,
        op: ast::UnaryOperator,
        operand: &ast::Expr,
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        use ast::UnaryOperator::{Minus, Not, Plus};
        let mut operand = if op == Not {
            self.bind_condition(operand, scope)?
        } else {
            self.bind_decoded(operand, scope)?
        };
        implicit_casts::type_operand(&mut operand, &Expr::default(), scope.schema());
        let operand_type = scope.type_of(&operand)?;
        let has_sign = operand_type.is_numeric()
            || matches!(
                operand_type,
                DataType::Null
                    | DataType::Interval(_)
                    | DataType::Duration(_)
                    | DataType::Timestamp(..)
            );
        match op {
            Not if matches!(operand_type, DataType::Boolean | DataType::Null) => {
                Ok(Expr::Not(Box::new(operand)))
            }
            Not => Err(wrong_argument_type("NOT", "a BOOLEAN", &operand_type)
                .hint("add a comparison, such as x > 0 or x <> ''")
                .into()),
            // These types have no negation of their own.
            Minus
                if operand_type.is_unsigned_integer()
                    || matches!(operand_type, DataType::Duration(_)) =>
            {
                self.apply_operator(operand, &ast::BinaryOperator::Multiply, lit(-1_i64), scope)
            }
            Minus if has_sign => Ok(Expr::Negative(Box::new(operand))),
            Plus if has_sign => Ok(operand),
            Minus | Plus => {
                Err(wrong_argument_type(&op.to_string(), "a number or an interval", &operand_type)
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
                let (mut left, mut right) =
                    (self.bind_expr(left, scope)?, self.bind_expr(right, scope)?);
                self.unify_compared([&mut left, &mut right], scope)?;
                binary_expr(left, op, right)
            }
            Sql::Between { expr, negated, low, high } => {
                let mut operands = [
                    self.bind_expr(expr, scope)?,
                    self.bind_expr(low, scope)?,
                    self.bind_expr(high, scope)?,
                ];
                // No unit holds both the nanoseconds of one bound and the years of the other.
                let is_fine = |it: &Expr| scope.type_of(it).is_ok_and(|it| has_nanos(&it));
                if is_fine(&operands[1]) != is_fine(&operands[2]) && !is_fine(&operands[0]) {
                    let ([value, low, high], op) = (operands, &ast::BinaryOperator::LtEq);
                    let is_above = self.apply_operator(low, op, value.clone(), scope)?;
                    let is_within = is_above.and(self.apply_operator(value, op, high, scope)?);
                    return Ok(if *negated { !is_within } else { is_within });
                }
                self.unify_compared(&mut operands, scope)?;
                let [value, low, high] = comparable(operands, scope);
                if *negated { value.not_between(low, high) } else { value.between(low, high) }
            }
            Sql::InList { expr, list, negated } => {
                let mut value = self.bind_expr(expr, scope)?;
                let mut list = self.bind_exprs(list, scope)?;
                self.unify_compared([&mut value].into_iter().chain(&mut list), scope)?;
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
                let mut value = self.bind_expr(expr, scope)?;
                read_variant(&mut value, scope);
                let pattern = self.bind_decoded(pattern, scope)?;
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

/// A chain of operations can have this type only if its last operand is unsigned.
fn is_ubigint(value: &Expr, scope: &Scope<'_>) -> bool {
    let is_signed = |last: &Expr| {
        scope.type_of(last).is_ok_and(|operand_type| operand_type.is_signed_integer())
    };
    !matches!(value, Expr::BinaryExpr(chain) if chain.op.is_numerical_operators() && is_signed(&chain.right))
        && scope.type_of(value).is_ok_and(|operand_type| operand_type == DataType::UInt64)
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
