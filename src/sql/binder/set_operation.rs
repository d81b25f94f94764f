//! UNION, INTERSECT and EXCEPT.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::TimeUnit::Nanosecond;
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::common::{NullEquality, ScalarValue, TableReference};
use datafusion::logical_expr::{
    Distinct, Expr, Join, JoinConstraint, JoinType, LogicalPlan, Union, cast, lit,
};
use datafusion::sql::sqlparser::ast;
use swath_common::error::Error;
use swath_common::values::nested::find_field;
use swath_functions::cast::common_type::Context;

use super::expr::unify::Operand;
use super::identifiers::is_same_name;
use super::plans::{HelperNames, column_at, plan_columns, project, qualify, with_name};
use super::relation::{Relation, ResultColumn, unique_name};
use super::scope::{Outer, unique_qualifier};
use super::unnest::is_unnest_call;
use super::{Binder, Result, has_columns, recurse};
use crate::ast::build;
use crate::ast::inspect::{expr_of, is_by_name};
use crate::ast::visit::has;
use crate::types::logical::LogicalType;

impl Binder<'_> {
    pub(super) fn bind_set_operation(
        &mut self,
        left: Relation,
        operator: ast::SetOperator,
        quantifier: ast::SetQuantifier,
        right: Relation,
        outer: Outer<'_>,
    ) -> Result<Relation> {
        let is_union = operator == ast::SetOperator::Union;
        let is_all = matches!(quantifier, ast::SetQuantifier::All | ast::SetQuantifier::AllByName);
        let (left, right) = match is_by_name(quantifier) {
            true if is_union => align_by_name(left, right)?,
            true => {
                return Err(Error::unsupported(format!("{operator} BY NAME"))
                    .hint("list the columns explicitly, without BY NAME")
                    .into());
            }
            false => (left, right),
        };
        check_same_width(operator, left.columns.len(), right.columns.len())?;
        let (left, right) = if is_union { (left.sorted(), right.sorted()) } else { (left, right) };
        let (left, right) = self.unify_columns(left, operator, right)?;
        let columns = left.columns.clone();
        let plan = if is_union {
            // In a chain of UNIONs, only the last one has to remove duplicates.
            let first = match left.plan {
                LogicalPlan::Distinct(Distinct::All(rows))
                    if !is_all && matches!(*rows, LogicalPlan::Union(_)) =>
                {
                    rows
                }
                other => Arc::new(other),
            };
            let inputs = vec![first, Arc::new(right.plan)];
            let union = LogicalPlan::Union(Union::try_new_with_loose_types(inputs)?);
            if is_all { union } else { LogicalPlan::Distinct(Distinct::All(Arc::new(union))) }
        } else {
            let kind = if operator == ast::SetOperator::Intersect {
                JoinType::LeftSemi
            } else {
                JoinType::LeftAnti
            };
            self.compare_rows(left, right, kind, is_all, outer)?
        };
        Ok(Relation { columns, ..Relation::new(plan) })
    }

    /// Gives both sides the names of the left one, and common types.
    fn unify_columns(
        &self,
        left: Relation,
        operator: ast::SetOperator,
        right: Relation,
    ) -> Result<(Relation, Relation)> {
        let mut columns = [left.columns.clone(), right.columns.clone()];
        let plans = [left.into_rows()?, right.into_rows()?];
        let (mut values, purpose) = ([Vec::new(), Vec::new()], format!("`{operator}`"));
        for position in 0..columns[0].len() {
            let mut operands = [0, 1].map(|side| {
                Operand::column(
                    &plans[side],
                    position,
                    columns[side][position].logical_type.clone(),
                )
            });
            // Beside any other type, a literal in a select list is a VARCHAR.
            let mut types = operands.iter().map(|operand| operand.data_type.clone());
            if let Some(time) = types.find(DataType::is_temporal) {
                for (operand, plan) in operands.iter_mut().zip(&plans) {
                    operand.find_definition(plan, position, &time);
                }
            }
            let is_typed = operands.each_ref().map(|operand| !operand.data_type.is_null());
            let is_word = |side: usize| {
                operands[side].data_type == DataType::Boolean
                    && operands[1 - side].data_type.is_integer()
                    && self.has_text(&operands[side].value, &[&plans[side]])
            };
            let is_compared = operator != ast::SetOperator::Union
                && operands.iter().any(Operand::is_string)
                && is_typed == [true; 2];
            if is_word(0) || is_word(1) {
                // Beside an integer, the `t` and `f` of a file are read as strings.
                for Operand { value, .. } in &mut operands {
                    *value = cast(std::mem::take(value), DataType::Utf8View);
                }
            } else if !is_compared {
                // A date that an instant cannot hold is in no intersection with instants.
                let is_instant =
                    |it: &Operand| matches!(it.data_type, DataType::Timestamp(Nanosecond, Some(_)));
                let clamps =
                    operator == ast::SetOperator::Intersect && operands.iter().any(is_instant);
                let context = if clamps { Context::Comparison } else { Context::Rows };
                self.unify_operands(&mut operands, context, &purpose, &plans.each_ref())?;
            }
            let types = operands.each_ref().map(|operand| operand.logical_type.clone());
            let common = LogicalType::common_ignoring_nulls(&types, |side| {
                Some(plans[side].schema().field(position).data_type().clone())
            });
            for (side, operand) in operands.into_iter().enumerate() {
                if !is_compared {
                    columns[side][position].logical_type.clone_from(&common);
                }
                values[side].push(operand.value);
            }
        }
        let names = field_names(&plans[0]);
        let ([left, right], [left_values, right_values]) = (plans, values);
        let [left_columns, right_columns] = columns;
        let side = |plan, values, columns| -> Result<Relation> {
            Ok(Relation { columns, ..Relation::new(project_as(plan, values, &names)?) })
        };
        Ok((side(left, left_values, left_columns)?, side(right, right_values, right_columns)?))
    }

    /// INTERSECT or EXCEPT as a semi or anti join. With ALL, equal rows are numbered first. Strings
    /// are compared with other types as `=` compares them.
    fn compare_rows(
        &self,
        left: Relation,
        right: Relation,
        kind: JoinType,
        is_all: bool,
        outer: Outer<'_>,
    ) -> Result<LogicalPlan> {
        let logical_types = [left.logical_types(), right.logical_types()];
        let (left, right) = (left.plan, right.plan);
        let side = |mut plan: LogicalPlan, name: &str| {
            if is_all {
                let (keys, number) = (plan_columns(&plan), HelperNames::new(&plan, "row").take());
                plan = self.number_rows(plan, keys, Vec::new(), &number)?;
            }
            let names = field_names(&plan);
            qualify(cast_and_rename(plan, &[], &names)?, name)
        };
        // ORDER BY may qualify a result column with the table that it comes from.
        let table =
            left.schema().iter().find_map(|(table, _)| table).map_or("left", TableReference::table);
        let name = unique_qualifier(table, outer);
        let mut left = side(left, &name)?;
        let right = side(right, &unique_qualifier(&format!("{name}_right"), outer))?;
        if !is_all {
            left = LogicalPlan::Distinct(Distinct::All(Arc::new(left)));
        }
        let mut keys = Vec::new();
        for position in 0..left.schema().fields().len() {
            let mut operands = [(&left, 0), (&right, 1)].map(|(rows, side)| {
                Operand::column(
                    rows,
                    position,
                    logical_types[side].get(position).cloned().flatten(),
                )
            });
            self.unify_operands(&mut operands, Context::Comparison, "", &[&left, &right])?;
            keys.push(operands.map(|operand| operand.value).into());
        }
        let (left, right, nulls) = (Arc::new(left), Arc::new(right), NullEquality::NullEqualsNull);
        Ok(LogicalPlan::Join(Join::try_new(
            left,
            right,
            keys,
            None,
            kind,
            JoinConstraint::On,
            nulls,
            false,
        )?))
    }
}

pub(super) fn check_same_width(
    operator: ast::SetOperator,
    left: usize,
    right: usize,
) -> Result<()> {
    if left == right {
        return Ok(());
    }
    let message =
        format!("{operator} queries have different numbers of columns: {left} and {right}");
    Err(Error::sql(message).into())
}

/// The column names of a plan, made distinct.
pub(super) fn field_names(plan: &LogicalPlan) -> Vec<String> {
    let mut taken = HashSet::new();
    plan.schema().fields().iter().map(|field| unique_name(field.name(), &mut taken)).collect()
}

/// Gives the columns of a plan these names, and these types where there are any.
pub(super) fn cast_and_rename(
    plan: LogicalPlan,
    types: &[Option<DataType>],
    names: &[String],
) -> Result<LogicalPlan> {
    let column = |(position, field): (usize, &FieldRef)| match types.get(position) {
        Some(Some(wanted)) if wanted != field.data_type() => {
            cast(column_at(&plan, position), wanted.clone())
        }
        _ => column_at(&plan, position),
    };
    let values = plan.schema().fields().iter().enumerate().map(column).collect();
    project_as(plan, values, names)
}

/// Replaces each column of a plan by a value with a name. The plan stays if nothing changes.
pub(super) fn project_as(
    plan: LogicalPlan,
    values: Vec<Expr>,
    names: &[String],
) -> Result<LogicalPlan> {
    let exprs: Vec<Expr> =
        values.into_iter().zip(names).map(|(value, name)| with_name(value, name)).collect();
    if exprs.iter().all(|expr| expr.try_as_col().is_some()) {
        Ok(plan)
    } else {
        project(plan, exprs)
    }
}

/// Gives both sides the columns of the left one, followed by those that only the right one has.
fn align_by_name(left: Relation, right: Relation) -> Result<(Relation, Relation)> {
    for side in [&left, &right] {
        let mut seen = HashSet::new();
        if let Some(field) = side.fields().iter().find(|field| !seen.insert(field.name())) {
            return Err(Error::ambiguous(field.name())
                .without_hints()
                .hint("UNION BY NAME requires distinct column names")
                .into());
        }
    }
    let [left_fields, right_fields] = [&left, &right].map(|side| Fields::from(side.fields()));
    let mut pairs: Vec<[Option<usize>; 2]> =
        (0..left_fields.len()).map(|position| [Some(position), None]).collect();
    let mut names: Vec<&str> = left_fields.iter().map(|field| field.name().as_str()).collect();
    for (position, field) in right_fields.iter().enumerate() {
        let is_mutual = |left_position: &usize| {
            find_field(&right_fields, names[*left_position]) == Some(position)
        };
        match find_field(&left_fields, field.name()).filter(is_mutual) {
            Some(left_position) => pairs[left_position][1] = Some(position),
            None => {
                pairs.push([None, Some(position)]);
                names.push(field.name());
            }
        }
    }
    let align = |rows: Relation, side: usize| -> Result<Relation> {
        let rows = rows.sorted();
        let column = |(pair, name): (&[Option<usize>; 2], &&str)| match pair[side] {
            Some(position) => {
                (with_name(column_at(&rows.plan, position), name), rows.columns[position].clone())
            }
            None => (lit(ScalarValue::Null).alias(*name), ResultColumn::default()),
        };
        let (exprs, columns) = pairs.iter().zip(&names).map(column).unzip();
        Ok(Relation { columns, ..Relation::new(project(rows.plan, exprs)?) })
    };
    Ok((align(left, 0)?, align(right, 1)?))
}

/// Replaces the sort keys that repeat an item of one of the SELECTs, as `t.name` may, by its
/// position. The names of the result take precedence.
pub(super) fn keys_by_position(
    keys: &ast::OrderByKind,
    body: &ast::SetExpr,
    rows: &Relation,
) -> ast::OrderByKind {
    let ast::OrderByKind::Expressions(mut keys) = keys.clone() else { return keys.clone() };
    let is_unknown = |part: &ast::Expr| match part {
        ast::Expr::Identifier(name) => {
            rows.fields().iter().all(|field| !is_same_name(field.name(), &name.value))
        }
        other => matches!(other, ast::Expr::CompoundIdentifier(_)),
    };
    for key in keys.iter_mut().filter(|key| has(&key.expr, is_unknown)) {
        if let Some(position) = find_position(&key.expr, body) {
            key.expr = build::number(position + 1);
        }
    }
    ast::OrderByKind::Expressions(keys)
}

fn find_position(key: &ast::Expr, body: &ast::SetExpr) -> Option<usize> {
    match body {
        ast::SetExpr::SetOperation { left, right, set_quantifier, .. }
            if !is_by_name(*set_quantifier) =>
        {
            recurse(|| find_position(key, left)).or_else(|| find_position(key, right))
        }
        ast::SetExpr::Select(select) => {
            let is_one_column = |expr: &ast::Expr| {
                !has_columns(expr)
                    && !matches!(expr, ast::Expr::Function(call) if is_unnest_call(call))
            };
            let mut items = select
                .projection
                .iter()
                .take_while(|item| expr_of(item).is_some_and(is_one_column));
            items.position(|item| match (item, key) {
                (ast::SelectItem::ExprWithAlias { alias, .. }, ast::Expr::Identifier(name))
                    if is_same_name(&alias.value, &name.value) =>
                {
                    true
                }
                _ => expr_of(item) == Some(key),
            })
        }
        _ => None,
    }
}
