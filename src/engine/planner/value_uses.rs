//! What the query of a load does with the values of its source. The load record keeps that, because
//! it decides whether a later load may give a column a wider type.

use std::collections::BTreeSet;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::utils::merge_schema;
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, LogicalPlan, Operator};
use swath_common::error::Result;
use swath_common::traverse::{Traverse, TraverseSubqueries};
use swath_dataset::Dataset;
use swath_dataset::columns::field_text::has_notation;
use swath_plan::field_text::{Reach, trace};
use swath_storage::load_record::ValueUses;

use super::lineage::{Origin, Usage, Use, find_column};

/// The uses of each column of a dataset in a bound query.
pub(crate) fn find_value_uses(plan: &LogicalPlan, dataset: &Dataset) -> Result<Vec<ValueUses>> {
    let columns = 0..dataset.schema.fields().len();
    let origins = BTreeSet::from_iter(columns.map(|column| Origin { dataset: dataset.id, column }));
    let usage = Usage::analyze(Some(plan), &[], &origins);
    let sensitive = find_type_sensitive(plan, dataset)?;
    let describe = |origin: &Origin| {
        let spec = dataset.columns.get(origin.column);
        let data_type = dataset.schema.field(origin.column).data_type();
        let is_operand = usage.uses(*origin).next().is_some()
            || usage.partners(*origin).next().is_some()
            || sensitive.all.contains(&origin.column);
        // The table or the statement has chosen the type, as it will in later loads.
        if data_type.is_string() || spec.is_some_and(|spec| spec.is_typed_by_use) {
            return ValueUses { is_operand, ..ValueUses::default() };
        }
        let has_notation = spec.is_some_and(has_notation);
        let is_type_sensitive = sensitive.all.contains(&origin.column);
        let prints_as_written =
            !has_notation && (data_type.is_integer() || *data_type == DataType::Date32);
        let needs_value = |how: &Use| match how {
            Use::Typed | Use::Computed | Use::Ordered => true,
            // The cast of a string reads only the notation of SQL.
            Use::Cast => has_notation,
            Use::Consumed | Use::OrderedAsText => false,
        };
        let is_computed = usage.uses(*origin).any(needs_value);
        let is_printed = sensitive.printed.contains(&origin.column) && !prints_as_written;
        ValueUses { is_operand, is_computed, is_type_sensitive, is_printed }
    };
    Ok(origins.iter().map(describe).collect())
}

#[derive(Default)]
struct SensitiveColumns {
    all: BTreeSet<usize>,
    /// Those whose values become strings as they are.
    printed: BTreeSet<usize>,
}

/// The columns whose numbers or dates become strings or are divided as integers, directly or after
/// some arithmetic. `10` is `10.0` as a DOUBLE, and a DATE gets a time of day as a TIMESTAMP.
fn find_type_sensitive(plan: &LogicalPlan, dataset: &Dataset) -> Result<SensitiveColumns> {
    let mut found = SensitiveColumns::default();
    plan.apply_deep(|node| {
        let inputs = node.inputs();
        let schema = merge_schema(&inputs);
        let type_of = |value: &Expr| value.get_type(&schema).unwrap_or(DataType::Null);
        let list_columns = |value: &Expr, reach: Reach| {
            let sources = trace(value, &inputs, &[], reach).sources;
            let columns = sources.iter().filter_map(find_column);
            Vec::from_iter(columns.filter(|(it, _)| it.id == dataset.id).map(|(_, column)| column))
        };
        let mut visit = |expr: &Expr| {
            for operand in list_sensitive_operands(expr, &type_of) {
                let is_number = type_of(operand).is_numeric();
                let mut printed = Vec::new();
                if type_of(expr).is_string() {
                    printed = list_columns(operand, Reach::Values);
                }
                // A string operation on such a column itself reads its text.
                let with_text = Vec::from_iter(printed.extract_if(.., |it| dataset.has_text(*it)));
                let is_affected = |column: &usize| {
                    dataset.schema.field(*column).data_type().is_numeric() == is_number
                        && !with_text.contains(column)
                };
                found
                    .all
                    .extend(list_columns(operand, Reach::Inputs).into_iter().filter(is_affected));
                found.printed.extend(printed);
            }
            Ok(TreeNodeRecursion::Continue)
        };
        node.apply_expressions(|expr| expr.apply(&mut visit))
    })?;
    Ok(found)
}

fn list_sensitive_operands<'a>(
    expr: &'a Expr,
    type_of: &dyn Fn(&Expr) -> DataType,
) -> Vec<&'a Expr> {
    let (mut operands, is_function): (Vec<&Expr>, bool) = match expr {
        Expr::Cast(cast) => (vec![&cast.expr], false),
        Expr::TryCast(cast) => (vec![&cast.expr], false),
        Expr::BinaryExpr(BinaryExpr {
            left,
            op: Operator::Divide | Operator::IntegerDivide,
            right,
        }) => {
            return if type_of(expr).is_integer() { vec![left, right] } else { Vec::new() };
        }
        Expr::BinaryExpr(BinaryExpr { left, right, .. }) => (vec![left, right], false),
        Expr::ScalarFunction(call) => (call.args.iter().collect(), true),
        Expr::AggregateFunction(call) => (call.params.args.iter().collect(), true),
        _ => return Vec::new(),
    };
    if !type_of(expr).is_string() {
        return Vec::new();
    }
    // A function such as `strftime` says itself which parts of a time it prints.
    operands.retain(|operand| {
        let data_type = type_of(operand);
        data_type.is_numeric() || data_type.is_temporal() && !is_function
    });
    operands
}
