//! Properties of expressions, which rules ask for instead of matching their shapes: whether an
//! expression can fail, varies between evaluations, or is NULL when a column is.
//!
//! Every answer is conservative, so an unknown expression only keeps a rule from applying.

use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, new_null_array};
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, Result, ScalarValue};
use datafusion::logical_expr::execution_props::ExecutionProps;
use datafusion::logical_expr::physical_planning_context::PhysicalPlanningContext;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator, Volatility};
use datafusion::physical_expr::create_physical_expr;
use swath_common::traverse::{Traverse, contains_subquery};
use swath_functions::math::checked_arithmetic;
use swath_functions::registry::{Property, has_property};

use super::inspect::compares;

/// Whether this node of an expression may give another value each time that it is evaluated.
pub fn is_volatile_call(expr: &Expr) -> bool {
    expr.is_volatile_node()
        && !matches!(expr, Expr::ScalarFunction(call) if has_property(call.name(), Property::ScanMetadata))
}

/// The number of nodes of an expression.
pub fn node_count(expr: &Expr) -> usize {
    let mut count = 0;
    // The closure does not fail.
    let _ = expr.apply(|_| {
        count += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    count
}

/// Like [`node_count`] after the optimizer has written `coalesce` as a CASE, which repeats
/// operands.
pub fn expanded_node_count(expr: &Expr) -> usize {
    let mut count = 0_usize;
    // The closure does not fail.
    let _ = expr.apply(|node| {
        let Some([tested @ .., last]) = coalesce_arguments(node) else {
            count = count.saturating_add(1);
            return Ok(TreeNodeRecursion::Continue);
        };
        let copies = tested.iter().map(|it| expanded_node_count(it).saturating_mul(2));
        count = copies.chain([expanded_node_count(last)]).fold(count, usize::saturating_add);
        Ok(TreeNodeRecursion::Jump)
    });
    count
}

fn coalesce_arguments(expr: &Expr) -> Option<&[Expr]> {
    let Expr::ScalarFunction(call) = expr else { return None };
    matches!(call.name(), "coalesce" | "nvl").then_some(&call.args)
}

/// Whether an expression may raise an error for some row. If not, it is also deterministic, and can
/// be evaluated for rows that the statement would not have evaluated it for.
pub fn can_fail(expr: &Expr, schema: &DFSchema) -> bool {
    expr.exists(|node| Ok(!is_total(node, schema)?)).unwrap_or(true)
}

/// Whether an expression may fail for ordinary values, as a cast from a string does, so that a
/// statement may rely on a filter to keep them away. An overflow does not count.
pub fn may_need_guard(expr: &Expr, schema: &DFSchema) -> bool {
    let is_number =
        |operand: &Expr| operand.get_type(schema).is_ok_and(|data_type| data_type.is_numeric());
    let is_harmless = |node: &Expr| match node {
        Expr::AggregateFunction(_) | Expr::WindowFunction(_) | Expr::GroupingSet(_) => true,
        Expr::Like(_) | Expr::Negative(_) | Expr::TryCast(_) | Expr::ScalarSubquery(_) => true,
        Expr::BinaryExpr(BinaryExpr { op, right, .. }) => {
            !matches!(op, Operator::Divide | Operator::Modulo) || right.as_literal().is_some()
        }
        Expr::Cast(cast) => is_number(&cast.expr) && cast.field.data_type().is_numeric(),
        Expr::ScalarFunction(call) => {
            checked_arithmetic::is_chain(node)
                || coalesce_arguments(node).is_some()
                || has_property(call.name(), Property::HiddenInExplain)
                    && call.args.iter().all(is_number)
        }
        _ => false,
    };
    expr.exists(|node| Ok(!is_harmless(node) && !is_total(node, schema)?)).unwrap_or(true)
}

/// Whether one node has a value for all values of its operands.
fn is_total(node: &Expr, schema: &DFSchema) -> Result<bool> {
    Ok(match node {
        Expr::Column(_) | Expr::Literal(..) | Expr::Alias(_) | Expr::Case(_) => true,
        Expr::Not(_) | Expr::IsNull(_) | Expr::IsNotNull(_) => true,
        Expr::IsTrue(_) | Expr::IsFalse(_) | Expr::IsNotTrue(_) | Expr::IsNotFalse(_) => true,
        Expr::Between(_) | Expr::InList(_) => true,
        Expr::Cast(cast) => widens(&cast.expr.get_type(schema)?, cast.field.data_type()),
        Expr::BinaryExpr(BinaryExpr { op, right, .. }) => match op {
            Operator::And | Operator::Or => true,
            // The precision of a result has room for every value, unless it was capped.
            Operator::Plus | Operator::Minus | Operator::Multiply => {
                matches!(node.get_type(schema)?, DataType::Decimal128(..38, _) | DataType::Float64)
            }
            Operator::Divide => {
                matches!(**right, Expr::Literal(ScalarValue::Float64(Some(by)), _) if by != 0.0)
            }
            other => compares(*other),
        },
        _ => false,
    })
}

/// Whether every value of one type is in the range of another.
fn widens(from: &DataType, to: &DataType) -> bool {
    let integer_digits = |data_type: &DataType| match data_type {
        DataType::Int8 | DataType::Int16 | DataType::Int32 => Some(10),
        DataType::Int64 => Some(19),
        DataType::Decimal128(precision, scale) => Some(i16::from(*precision) - i16::from(*scale)),
        _ => None,
    };
    match (from, to) {
        (_, DataType::Float64) => from.is_numeric(),
        (_, DataType::Int64) => from.is_signed_integer(),
        // Rounding to fewer decimal places can carry into another digit.
        (DataType::Decimal128(_, from), DataType::Decimal128(_, to)) if from > to => false,
        (_, DataType::Decimal128(..)) => {
            integer_digits(from).is_some_and(|digits| Some(digits) <= integer_digits(to))
        }
        _ => false,
    }
}

/// Whether a condition is never true in a row in which `column` is NULL.
pub fn rejects_null(condition: &Expr, column: &Column, schema: &DFSchema) -> bool {
    let rejects = |part: &Expr| rejects_null(part, column, schema);
    match condition {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::And, right }) => {
            rejects(left) || rejects(right)
        }
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) => {
            rejects(left) && rejects(right)
        }
        _ => match value_for_null(condition, column, schema) {
            Some(value) => value != ScalarValue::Boolean(Some(true)),
            None => propagates_null(condition, column, schema),
        },
    }
}

/// Whether an expression is NULL in every row in which `column` is.
pub fn propagates_null(expr: &Expr, column: &Column, schema: &DFSchema) -> bool {
    let propagates = |part: &Expr| propagates_null(part, column, schema);
    match expr {
        Expr::Column(other) => other == column,
        Expr::Alias(alias) => propagates(&alias.expr),
        Expr::Cast(cast) => propagates(&cast.expr),
        Expr::Not(operand) | Expr::Negative(operand) => propagates(operand),
        Expr::Like(like) => propagates(&like.expr) || propagates(&like.pattern),
        Expr::BinaryExpr(BinaryExpr { left, op, right }) if op.returns_null_on_null() => {
            propagates(left) || propagates(right)
        }
        _ => value_for_null(expr, column, schema).is_some_and(|value| value.is_null()),
    }
}

/// Evaluates an expression that depends on nothing but `column`. This needs no list of the
/// functions that return NULL for NULL, and covers those of programs.
fn value_for_null(expr: &Expr, column: &Column, schema: &DFSchema) -> Option<ScalarValue> {
    let has_other_input = |part: &Expr| {
        Ok(match part {
            Expr::Column(other) => other != column,
            Expr::ScalarFunction(call) => call.func.signature().volatility != Volatility::Immutable,
            other => other.is_volatile_node(),
        })
    };
    if contains_subquery(expr) || expr.exists(has_other_input).ok()? {
        return None;
    }
    let (qualifier, field) = schema.qualified_field_from_column(column).ok()?;
    let field = Arc::new(field.as_ref().clone().with_nullable(true));
    let null = new_null_array(field.data_type(), 1);
    let row = RecordBatch::try_new(Arc::new(Schema::new([Arc::clone(&field)])), vec![null]).ok()?;
    let schema = DFSchema::new_with_metadata(vec![(qualifier.cloned(), field)], Default::default());
    let (props, context) = (ExecutionProps::new(), PhysicalPlanningContext::default());
    let expr = create_physical_expr(expr, &schema.ok()?, &props, &context).ok()?;
    ScalarValue::try_from_array(&expr.evaluate(&row).ok()?.into_array(1).ok()?, 0).ok()
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::datatypes::Field;
    use datafusion::common::ToDFSchema;
    use datafusion::optimizer::simplify_expressions::{ExprSimplifier, SimplifyContext};
    use datafusion::prelude::SessionContext;

    use super::*;

    fn parse(sql: &str) -> (Expr, DFSchema) {
        let types = [("s", DataType::Utf8), ("t", DataType::Utf8), ("n", DataType::Int64)];
        let fields = types.map(|(name, data_type)| Field::new(name, data_type, true));
        let schema = Schema::new(fields.to_vec()).to_dfschema().expect("a schema");
        let expr = SessionContext::new().parse_sql_expr(sql, &schema).expect("an expression");
        let simplifier = ExprSimplifier::new(SimplifyContext::default());
        (simplifier.coerce(expr, &schema).expect("coerces"), schema)
    }

    #[test]
    fn conditions_that_reject_null() {
        for (sql, expected) in [
            ("upper(s) = 'A'", true),
            ("upper(s) = t", true),
            ("s IS NOT NULL", true),
            ("s LIKE 'a%' OR length(s) > n", true),
            ("n = 1 AND s IN ('a', 'b')", true),
            ("concat(s, 'x') = 'y'", true),
            ("concat(s, 'x') = 'x'", false),
            ("concat(s, 'x') = t", false),
            ("s IS NULL", false),
            ("s = 'a' OR n = 1", false),
            ("NOT (s = 'a' AND n = 1)", false),
            ("s IS DISTINCT FROM t", false),
            ("CASE WHEN random() < 0.5 THEN true ELSE s = 'a' END", false),
        ] {
            let (condition, schema) = parse(sql);
            assert_eq!(
                rejects_null(&condition, &Column::from_name("s"), &schema),
                expected,
                "{sql}"
            );
        }
    }

    #[test]
    fn expressions_that_can_fail() {
        for (sql, expected) in [
            ("n = 1 AND s IS NULL OR t IN ('a', 'b')", false),
            ("CAST(n AS DOUBLE) * 2.5 / 4.0", false),
            ("CAST(n AS DECIMAL(22, 2))", false),
            ("CAST(n AS DECIMAL(12, 2))", true),
            ("n + 1 > 2", true),
            ("CAST(s AS BIGINT) = n", true),
            ("random() < 0.5", true),
        ] {
            let (expr, schema) = parse(sql);
            assert_eq!(can_fail(&expr, &schema), expected, "{sql}");
        }
    }
}
