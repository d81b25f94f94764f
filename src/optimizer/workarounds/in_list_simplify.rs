//! Workaround: `simplify_expressions` merges IN lists without regard to NULL or columns.
//!
//! DataFusion 55 simplifies `x IN (1) AND x IN (2)` to false and `x NOT IN (1) OR x NOT IN (2)` to
//! true, although both are NULL where x is NULL. It also intersects lists as if different columns
//! held different values: `x IN (y, 1) AND x IN (z, 1)` becomes `x IN (1)`. So while the simplifier
//! runs, x is wrapped in a numbered identity function in each list but the first, which makes the
//! lists look unrelated. Lists that OR combines into one are still merged.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, LazyLock};

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, Result, internal_err};
use datafusion::logical_expr::expr::{InList, ScalarFunction};
use datafusion::logical_expr::expr_rewriter::NamePreserver;
use datafusion::logical_expr::{
    BinaryExpr, ColumnarValue, Expr, LogicalPlan, Operator, ReturnFieldArgs, ScalarFunctionArgs,
    ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use swath_common::traverse::Traverse;

use crate::tree::{map_named_expressions, recurse};

/// The name of the identity function, which appears in no executed plan.
const NAME: &str = "swath_apart";

static FUNCTION: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let signature = Signature::any(2, Volatility::Immutable);
    Arc::new(ScalarUDF::new_from_impl(IdentityUdf { signature }))
});

/// Applies the rule while the IN lists look unrelated.
pub(crate) fn rewrite(
    rule: &dyn OptimizerRule,
    plan: LogicalPlan,
    config: &dyn OptimizerConfig,
) -> Result<Transformed<LogicalPlan>> {
    if !has_lists(&plan)? {
        return rule.rewrite(plan, config);
    }
    let (preserver, mut names) = (NamePreserver::new(&plan), Vec::new());
    let wrapped = map_named_expressions(plan, |expr| {
        names.push(preserver.save(&expr));
        ListCounts::default().wrap_lists(expr)
    })?;
    if !wrapped.transformed {
        return rule.rewrite(wrapped.data, config);
    }
    crate::trace::record_rule("in_list_simplify");
    let simplified = rule.rewrite(wrapped.data, config)?;
    let is_changed = simplified.transformed;
    let mut names = names.into_iter();
    let plan = map_named_expressions(simplified.data, |expr| {
        let unwrapped = strip_alias(expr).transform_up(|expr| Ok(unwrap_operand(expr)))?;
        Ok(match names.next() {
            Some(name) => unwrapped.update_data(|expr| name.restore(expr)),
            None => unwrapped,
        })
    })?;
    Ok(Transformed { transformed: is_changed, ..plan })
}

/// Whether a node has an IN list, or an OR that may become one.
fn has_lists(plan: &LogicalPlan) -> Result<bool> {
    swath_plan::inspect::any_expr(plan, |part| {
        let is_or = matches!(part, Expr::BinaryExpr(binary) if binary.op == Operator::Or);
        Ok(is_or || matches!(part, Expr::InList(_)))
    })
}

/// Removes an alias whose name contains that of the identity function.
fn strip_alias(expr: Expr) -> Expr {
    match expr {
        Expr::Alias(alias) if alias.name.contains(NAME) => *alias.expr,
        other => other,
    }
}

/// The number of lists so far, by the columns of their operand. Operands that differ, such as `x`
/// and `CAST(x AS BIGINT)`, can become equal during simplification.
#[derive(Default)]
struct ListCounts(HashMap<BTreeSet<Column>, i64>);

impl ListCounts {
    /// How many lists over the columns of an operand came before.
    fn next(&mut self, operand: &Expr) -> i64 {
        let count = self.0.entry(operand.column_refs().into_iter().cloned().collect()).or_default();
        *count += 1;
        *count - 1
    }

    fn wrap_lists(&mut self, expr: Expr) -> Result<Transformed<Expr>> {
        recurse(|| match expr {
            Expr::InList(list) => {
                let nth = self.next(&list.expr);
                Ok(wrap_list(list, nth))
            }
            Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. }) => {
                let mut counts = HashMap::new();
                count_disjuncts(&expr, &mut counts);
                counts.retain(|_, count| *count > 1);
                let merged: HashMap<Expr, i64> = counts
                    .into_keys()
                    .map(|operand| (operand.clone(), self.next(&operand)))
                    .collect();
                self.wrap_disjuncts(expr, &merged)
            }
            other => other.map_children(|child| self.wrap_lists(child)),
        })
    }

    /// Wraps the operands of a disjunction. Terms that will be merged into one list get one number.
    fn wrap_disjuncts(
        &mut self,
        expr: Expr,
        merged: &HashMap<Expr, i64>,
    ) -> Result<Transformed<Expr>> {
        recurse(|| {
            if let Expr::BinaryExpr(BinaryExpr { op: Operator::Or, .. }) = &expr {
                return expr.map_children(|side| self.wrap_disjuncts(side, merged));
            }
            let Some(nth) = list_operand(&expr).and_then(|operand| merged.get(operand)).copied()
            else {
                return self.wrap_lists(expr);
            };
            Ok(match expr {
                Expr::InList(list) => wrap_list(list, nth),
                Expr::BinaryExpr(BinaryExpr { left, op, right }) if nth > 0 => {
                    let (left, right) = match left.any_column_refs() {
                        true => (Box::new(wrap_operand(*left, nth)), right),
                        false => (left, Box::new(wrap_operand(*right, nth))),
                    };
                    Transformed::yes(Expr::BinaryExpr(BinaryExpr { left, op, right }))
                }
                other => Transformed::no(other),
            })
        })
    }
}

fn wrap_list(list: InList, nth: i64) -> Transformed<Expr> {
    if nth == 0 {
        return Transformed::no(Expr::InList(list));
    }
    let expr = Box::new(wrap_operand(*list.expr, nth));
    Transformed::yes(Expr::InList(InList { expr, ..list }))
}

fn wrap_operand(expr: Expr, nth: i64) -> Expr {
    let args = vec![expr, lit(nth)];
    Expr::ScalarFunction(ScalarFunction::new_udf(Arc::clone(&FUNCTION), args))
}

/// The operand of an IN list, or of an equality that DataFusion may merge into one below OR.
fn list_operand(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::InList(InList { expr, negated: false, .. }) => Some(expr),
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => {
            let is_column = |side: &Expr| match side {
                Expr::Cast(cast) => matches!(*cast.expr, Expr::Column(_)),
                other => matches!(other, Expr::Column(_)),
            };
            match (left.any_column_refs(), right.any_column_refs()) {
                (true, false) if is_column(left) => Some(left),
                (false, true) if is_column(right) => Some(right),
                _ => None,
            }
        }
        _ => None,
    }
}

/// Counts the terms of a disjunction that test each operand.
fn count_disjuncts(expr: &Expr, counts: &mut HashMap<Expr, usize>) {
    recurse(|| {
        if let Expr::BinaryExpr(BinaryExpr { left, op: Operator::Or, right }) = expr {
            count_disjuncts(left, counts);
            count_disjuncts(right, counts);
        } else if let Some(operand) = list_operand(expr) {
            *counts.entry(operand.clone()).or_default() += 1;
        }
    });
}

/// Removes the identity function.
fn unwrap_operand(expr: Expr) -> Transformed<Expr> {
    match expr {
        Expr::ScalarFunction(mut call) if call.func.name() == NAME && call.args.len() == 2 => {
            Transformed::yes(call.args.swap_remove(0))
        }
        other => Transformed::no(other),
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct IdentityUdf {
    signature: Signature,
}

impl ScalarUDFImpl for IdentityUdf {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    // Columns keep the names that they have without it.
    fn display_name(&self, args: &[Expr]) -> Result<String> {
        Ok(args.first().map(ToString::to_string).unwrap_or_default())
    }

    fn schema_name(&self, args: &[Expr]) -> Result<String> {
        Ok(args.first().map(|arg| arg.schema_name().to_string()).unwrap_or_default())
    }

    fn return_type(&self, arg_types: &[DataType]) -> Result<DataType> {
        match arg_types {
            [data_type, _] => Ok(data_type.clone()),
            _ => internal_err!("{NAME} takes two arguments"),
        }
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        match args.arg_fields {
            [field, _] => Ok(Arc::clone(field)),
            _ => internal_err!("{NAME} takes two arguments"),
        }
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        match args.args.as_slice() {
            [value, _] => Ok(value.clone()),
            _ => internal_err!("{NAME} takes two arguments"),
        }
    }
}
