//! The parameters of a template: constants that a filter compares with a column, and those that a
//! change assigns or adds to one. The values of `?` and `$name` are literals or their casts by now.
//!
//! A compared literal gets the type of its column first, because only a literal lets the rules
//! remove the cast of a column. One that would lose something stays in the template.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result, ScalarValue};
use datafusion::execution::SessionState;
use datafusion::logical_expr::expr::Placeholder;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, lit};
use swath_common::traverse::Traverse;
use swath_plan::inspect::compares;

use crate::logical::constant_rows::evaluate_expr;

/// The values of one statement, by the numbers of their parameters.
pub(super) struct Parameters<'a> {
    values: Vec<ScalarValue>,
    state: &'a SessionState,
}

impl<'a> Parameters<'a> {
    pub(super) fn new(state: &'a SessionState) -> Self {
        Parameters { values: Vec::new(), state }
    }

    /// Replaces the literals of one node. Only in a plain plan can no rule use a constant column.
    pub(super) fn take(
        &mut self,
        mut node: LogicalPlan,
        is_plain: bool,
    ) -> Result<Transformed<LogicalPlan>> {
        let count = self.values.len();
        match &mut node {
            LogicalPlan::Filter(filter) => {
                self.take_compared(&mut filter.predicate, filter.input.schema());
            }
            LogicalPlan::Projection(projection) if is_plain => {
                // Without an alias, the name of the column would have the value in it.
                for expr in &mut projection.expr {
                    if let Expr::Alias(alias) = expr {
                        self.take_assigned(&mut alias.expr);
                    }
                }
            }
            _ => {}
        }
        Ok(Transformed::new_transformed(node, self.values.len() > count))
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
        if let Some(idx) = column.try_as_col().and_then(|it| schema.maybe_index_of_column(it))
            && let Some(value) = evaluate_expr(operand, self.state)
            && let Some(value) = to_column_type(&value, schema.field(idx).data_type())
        {
            *operand = self.add(value);
        }
    }

    fn take_assigned(&mut self, expr: &mut Expr) {
        let is_taken = |it: &DataType| it.is_numeric() || it.is_string() || it.is_temporal();
        self.take_if(expr, is_taken);
        let mut operation = expr;
        while let Expr::Cast(cast) = operation {
            operation = &mut cast.expr;
        }
        if let Expr::BinaryExpr(both) = operation
            && matches!(both.op, Operator::Plus | Operator::Minus | Operator::Multiply)
            && matches!(*both.left, Expr::Column(_))
        {
            self.take_if(&mut both.right, DataType::is_numeric);
        }
    }

    fn take_if(&mut self, expr: &mut Expr, is_taken: fn(&DataType) -> bool) {
        if let Some(value) = evaluate_expr(expr, self.state)
            && !value.is_null()
            && is_taken(&value.data_type())
        {
            *expr = self.add(value);
        }
    }

    fn add(&mut self, value: ScalarValue) -> Expr {
        let field = Arc::new(Field::new("", value.data_type(), false));
        self.values.push(value);
        Expr::Placeholder(Placeholder::new_with_field(
            format!("${}", self.values.len()),
            Some(field),
        ))
    }

    pub(super) fn put_back(&self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        if self.values.is_empty() {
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
        self.values.get(parameter.id.strip_prefix('$')?.parse::<usize>().ok()? - 1)
    }
}

/// A value in the type of a column, if it compares as before. The rules
/// treat floating-point literals specially.
fn to_column_type(value: &ScalarValue, column_type: &DataType) -> Option<ScalarValue> {
    let given = value.data_type();
    let is_exact = given.is_integer() && column_type.is_integer()
        || given.is_string() && column_type.is_string()
        || given == *column_type && (given.is_decimal() || given.is_temporal());
    (is_exact && !value.is_null()).then(|| value.cast_to(column_type).ok())?
}
