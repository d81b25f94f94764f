//! The parameters of a template: literals that a filter compares with a column, and those that a
//! change assigns. The values of `?` and `$name` are literals by now.
//!
//! A compared literal gets the type of its column first, because only a literal lets the rules
//! remove the cast of a column. One that would lose something stays in the template.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{Expr, LogicalPlan, lit};
use swath_common::traverse::Traverse;
use swath_plan::inspect::compares;

/// The values of one statement, by the numbers of their parameters.
#[derive(Default)]
pub(super) struct Parameters(Vec<ScalarValue>);

impl Parameters {
    /// Replaces the literals of one node. Only in a plain plan can no rule use a constant column.
    pub(super) fn take(
        &mut self,
        mut node: LogicalPlan,
        is_plain: bool,
    ) -> Result<Transformed<LogicalPlan>> {
        let count = self.0.len();
        match &mut node {
            LogicalPlan::Filter(filter) => {
                self.take_compared(&mut filter.predicate, filter.input.schema());
            }
            LogicalPlan::Projection(projection) if is_plain => {
                projection.expr.iter_mut().for_each(|expr| self.take_assigned(expr));
            }
            _ => {}
        }
        Ok(Transformed::new_transformed(node, self.0.len() > count))
    }

    fn take_compared(&mut self, condition: &mut Expr, schema: &DFSchema) {
        match condition {
            Expr::BinaryExpr(both) if both.op.is_logic_operator() => {
                self.take_compared(&mut both.left, schema);
                self.take_compared(&mut both.right, schema);
            }
            Expr::BinaryExpr(both) if compares(both.op) => {
                self.take_operand(&both.left, &mut both.right, schema);
            }
            Expr::Between(range) => {
                self.take_operand(&range.expr, &mut range.low, schema);
                self.take_operand(&range.expr, &mut range.high, schema);
            }
            _ => {}
        }
    }

    fn take_operand(&mut self, column: &Expr, operand: &mut Expr, schema: &DFSchema) {
        let field = column.try_as_col().and_then(|it| schema.qualified_field_from_column(it).ok());
        if let Some(value) = field.and_then(|(_, field)| find_value(operand, field.data_type())) {
            *operand = self.add(value);
        }
    }

    /// Without an alias, the name of the column would have the value in it.
    fn take_assigned(&mut self, expr: &mut Expr) {
        if let Expr::Alias(alias) = expr
            && let Expr::Literal(value, None) = alias.expr.as_ref()
            && !value.is_null()
            && (value.data_type().is_numeric() || value.data_type().is_string())
        {
            *alias.expr = self.add(value.clone());
        }
    }

    fn add(&mut self, value: ScalarValue) -> Expr {
        let field = Arc::new(Field::new("", value.data_type(), false));
        self.0.push(value);
        Expr::Placeholder(Placeholder::new_with_field(format!("${}", self.0.len()), Some(field)))
    }

    pub(super) fn put_back(&self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        if self.0.is_empty() {
            return Ok(Transformed::no(node));
        }
        node.map_expressions(|expr| {
            expr.transform_up(|part| {
                Ok(match self.find(&part) {
                    Some(value) => Transformed::yes(lit(value.clone())),
                    None => Transformed::no(part),
                })
            })
        })
    }

    fn find(&self, expr: &Expr) -> Option<&ScalarValue> {
        let Expr::Placeholder(parameter) = expr else { return None };
        self.0.get(parameter.id.strip_prefix('$')?.parse::<usize>().ok()? - 1)
    }
}

/// The value of a constant in the type of a column, if it compares as the constant does. The rules
/// treat floating-point literals specially.
fn find_value(constant: &Expr, column_type: &DataType) -> Option<ScalarValue> {
    let Expr::Literal(value, None) = constant else { return None };
    let given = value.data_type();
    let is_exact = given.is_integer() && column_type.is_integer()
        || given.is_string() && column_type.is_string()
        || given == *column_type && (given.is_decimal() || given.is_temporal());
    (is_exact && !value.is_null()).then(|| value.cast_to(column_type).ok())?
}
