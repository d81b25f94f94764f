//! The text of fields: `$1,200` in a CSV file has the value 1200, and a cast of it to a string
//! returns it as it is written.
//!
//! The binder casts the operands that an operation reads as strings, and `optimizer::field_text`
//! carries the text from the scan to each cast. Both follow values as this module does.

mod blob_parts;
mod nesting;
mod sources;
mod string_operands;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Distinct, Expr, LogicalPlan, Operator, SortExpr};
use swath_common::nested_types::list_item;
use swath_common::traverse::Traverse;
use swath_functions::cast::implicit;
use swath_functions::registry::{Property, has_property, written_name};

pub use self::blob_parts::find_blob_parts;
pub use self::nesting::{Nesting, with_strings_of};
pub use self::sources::{Reach, Trace, ValueSource, find_constant_time, find_sources, trace};
pub use self::string_operands::{accepts_string, reads_as_string};

/// The name of the column that holds the text of another.
pub fn text_name(column: &str) -> String {
    format!("__swath_text_{column}")
}

/// VARCHAR, or lists of it for lists.
pub fn text_type(data_type: &DataType) -> DataType {
    list_item(data_type)
        .map_or(DataType::Utf8View, |item| DataType::new_list(text_type(item.data_type()), true))
}

/// The operand of a cast to a string, a BLOB or a list of them.
pub fn printed_operand(expr: &Expr) -> Option<&Expr> {
    let (operand, mut target) = match expr {
        Expr::Cast(cast) => (&cast.expr, cast.field.data_type()),
        Expr::TryCast(cast) => (&cast.expr, cast.field.data_type()),
        _ => return None,
    };
    while let Some(item) = list_item(target) {
        target = item.data_type();
    }
    (target.is_string() || target.is_binary()).then_some(operand.as_ref())
}

/// The name and the arguments of a call of any kind.
pub fn call_parts(expr: &Expr) -> Option<(&str, &[Expr])> {
    let (name, args) = match expr {
        Expr::ScalarFunction(call) => (call.name(), &call.args),
        Expr::HigherOrderFunction(call) => (call.name(), &call.args),
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
        Expr::WindowFunction(call) => (call.fun.name(), &call.params.args),
        _ => return None,
    };
    Some((written_name(name), args.as_slice()))
}

/// The operands whose values an expression returns unchanged, alone or as the items of a list.
pub fn passed_operands(expr: &Expr) -> Vec<&Expr> {
    use Property::{CombinesLists, ListsArguments, PicksItem, PicksValue, UnifiesArguments};
    match (expr, call_parts(expr)) {
        (Expr::Alias(alias), _) => vec![alias.expr.as_ref()],
        (Expr::Unnest(unnest), _) => vec![unnest.expr.as_ref()],
        (Expr::Cast(cast), _) if implicit::is_cast(expr) && printed_operand(expr).is_none() => {
            vec![cast.expr.as_ref()]
        }
        (Expr::Case(case), _) => {
            let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
            results.map(|result| &**result).collect()
        }
        // A median may lie between two values.
        (_, None | Some(("median" | "array_median", _))) => Vec::new(),
        (_, Some(("lag" | "lead" | "array_resize", [value, _, default]))) => vec![value, default],
        (_, Some(("array_resize" | "array_repeat" | "flatten", [value, ..]))) => vec![value],
        (_, Some(("array_replace" | "array_replace_all" | "array_replace_n", args))) => {
            args.iter().step_by(2).collect()
        }
        (_, Some(("array_append" | "array_prepend" | "array_push_front" | "map_concat", args))) => {
            args.iter().collect()
        }
        (_, Some(("list_reduce", [list, Expr::Lambda(step)]))) if returns_parameter(&step.body) => {
            vec![list]
        }
        (_, Some((name, args))) => {
            let has = |property| has_property(name, property);
            match has(UnifiesArguments) || has(ListsArguments) || has(CombinesLists) {
                true => args.iter().collect(),
                false => Vec::from_iter(args.first().filter(|_| has(PicksValue) || has(PicksItem))),
            }
        }
    }
}

fn returns_parameter(body: &Expr) -> bool {
    let passed = passed_operands(body);
    matches!(body, Expr::LambdaVariable(_))
        || !passed.is_empty() && passed.into_iter().all(returns_parameter)
}

/// The operands on whose order the result of an expression depends.
pub fn ordered_operands(expr: &Expr) -> Vec<&Expr> {
    use Operator::{Gt, GtEq, Lt, LtEq};
    let keys: &[SortExpr] = match expr {
        Expr::BinaryExpr(both) if matches!(both.op, Lt | LtEq | Gt | GtEq) => {
            return vec![both.left.as_ref(), both.right.as_ref()];
        }
        Expr::Between(it) => return vec![it.expr.as_ref(), it.low.as_ref(), it.high.as_ref()],
        Expr::AggregateFunction(call) => &call.params.order_by,
        Expr::WindowFunction(call) => &call.params.order_by,
        _ => &[],
    };
    // The counts of `mode` and `histogram` are right in any order.
    let picks = || matches!(expr, Expr::ScalarFunction(_)) && !passed_operands(expr).is_empty();
    let call = call_parts(expr).filter(|(name, _)| {
        has_property(name, Property::ComparesArguments)
            || has_property(name, Property::SortsItems) && picks()
    });
    let args = call.into_iter().flat_map(|(_, args)| args);
    keys.iter().map(|key| &key.expr).chain(args).collect()
}

/// The values on whose order the rows of a node depend. `exprs` are its expressions.
pub fn list_ordered_values<'a>(node: &'a LogicalPlan, exprs: &'a [Expr]) -> Vec<&'a Expr> {
    let keys: &[SortExpr] = match node {
        LogicalPlan::Sort(sort) => &sort.expr,
        // The order starts with the keys, which do not choose among the rows of a group.
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            let order = distinct.sort_expr.as_deref().unwrap_or_default();
            order.get(distinct.on_expr.len()..).unwrap_or_default()
        }
        _ => &[],
    };
    let mut ordered = Vec::from_iter(keys.iter().map(|key| &key.expr));
    for expr in exprs {
        // The closure does not fail.
        let _ = expr.apply(|part| {
            ordered.extend(ordered_operands(part));
            if let Expr::SetComparison(test) = part
                && !matches!(test.op, Operator::Eq | Operator::NotEq)
            {
                ordered.push(test.expr.as_ref());
            }
            Ok(TreeNodeRecursion::Continue)
        });
    }
    ordered
}
