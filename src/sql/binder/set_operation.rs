//! UNION, INTERSECT and EXCEPT.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::common::{DFSchema, NullEquality, ScalarValue, TableReference};
use datafusion::logical_expr::binary::type_union_coercion;
use datafusion::logical_expr::{
    Distinct, Expr, Join, JoinConstraint, JoinType, LogicalPlan, Union, cast, lit,
};
use datafusion::sql::sqlparser::ast;

use super::identifiers::is_same_name;
use super::plans::{HelperNames, column_at, plan_columns, project, qualify, with_name};
use super::relation::{Relation, ResultColumn, unique_name};
use super::scope::{Outer, unique_qualifier};
use super::unnest::is_unnest_call;
use super::{Binder, Result, has_columns, recurse};
use crate::common::error::Error;
use crate::formats::text::nested::find_field;
use crate::sql::ast::build;
use crate::sql::ast::inspect::{expr_of, is_by_name};
use crate::sql::ast::visit::has;
use crate::sql::types::implicit_casts;
use crate::sql::types::logical::LogicalType;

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
        let columns =
            (0..left.columns.len()).map(|position| merge_column(&left, &right, position)).collect();
        let plan = if is_union {
            let union = union_all(self, left.into_result()?, right.into_result()?)?;
            if is_all { union } else { LogicalPlan::Distinct(Distinct::All(Arc::new(union))) }
        } else {
            let kind = if operator == ast::SetOperator::Intersect {
                JoinType::LeftSemi
            } else {
                JoinType::LeftAnti
            };
            self.compare_rows(left.into_rows()?, right.into_rows()?, kind, is_all, outer)?
        };
        Ok(Relation { columns, ..Relation::new(plan) })
    }

    /// INTERSECT or EXCEPT as a semi or anti join. With ALL, equal rows are numbered first.
    fn compare_rows(
        &self,
        left: LogicalPlan,
        right: LogicalPlan,
        kind: JoinType,
        is_all: bool,
        outer: Outer<'_>,
    ) -> Result<LogicalPlan> {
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
        let keys = plan_columns(&left).into_iter().zip(plan_columns(&right)).collect();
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

/// A column keeps a logical type that both sides have, or that meets NULL.
fn merge_column(left: &Relation, right: &Relation, position: usize) -> ResultColumn {
    let typed =
        [left, right].into_iter().filter(|side| !side.fields()[position].data_type().is_null());
    let logical_type =
        LogicalType::common(typed.map(|side| side.columns[position].logical_type.clone()));
    ResultColumn { logical_type, ..left.columns[position].clone() }
}

/// Both sides get the same names and, for numbers and NULL, the same types. The expressions
/// above are bound for these types.
fn union_all(binder: &Binder<'_>, left: LogicalPlan, right: LogicalPlan) -> Result<LogicalPlan> {
    let pairs = left.schema().fields().iter().zip(right.schema().fields().iter());
    let types: Vec<_> = pairs
        .enumerate()
        .map(|(position, (own, other))| {
            // Beside an integer, the `t` and `f` of a file are read as strings.
            let is_word = |side: &LogicalPlan, own: &DataType, other: &DataType| {
                *own == DataType::Boolean
                    && other.is_integer()
                    && binder.can_be_string(side, position)
            };
            if is_word(&left, own.data_type(), other.data_type())
                || is_word(&right, other.data_type(), own.data_type())
            {
                return Some(DataType::Utf8View);
            }
            let has_label = is_label(&left, position, other.data_type())
                || is_label(&right, position, own.data_type());
            implicit_casts::common_type(own.data_type(), other.data_type())
                .or(has_label.then_some(DataType::Utf8View))
        })
        .collect();
    let names = field_names(&left);
    let inputs = vec![
        Arc::new(cast_and_rename(left, &types, &names)?),
        Arc::new(cast_and_rename(right, &types, &names)?),
    ];
    let mut union = Union::try_new_with_loose_types(inputs)?;
    // The analyzer casts the remaining columns, but the schema must already say so.
    let fields =
        union.schema.iter().zip(union.inputs[1].schema().fields()).map(|((table, own), other)| {
            let (left, right) = (own.data_type(), other.data_type());
            let is_mixed = left != right && !(left.is_string() && right.is_string());
            let common = is_mixed.then(|| type_union_coercion(left, right)).flatten();
            (
                table.cloned(),
                Arc::new(
                    own.as_ref().clone().with_data_type(common.unwrap_or_else(|| left.clone())),
                ),
            )
        });
    union.schema =
        Arc::new(DFSchema::new_with_metadata(fields.collect(), union.schema.metadata().clone())?);
    Ok(LogicalPlan::Union(union))
}

/// Whether a column is a word such as 'Total' beside dates or times, which then become strings.
fn is_label(rows: &LogicalPlan, position: usize, other: &DataType) -> bool {
    other.is_temporal()
        && matches!(rows, LogicalPlan::Projection(select)
            if implicit_casts::string_literal(&select.expr[position].clone().unalias()).is_some_and(|text| !text.contains(char::is_numeric)))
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
    let column =
        |(position, (field, name)): (usize, (&FieldRef, &String))| match types.get(position) {
            Some(Some(wanted)) if wanted != field.data_type() => {
                cast(column_at(&plan, position), wanted.clone()).alias(name)
            }
            _ => with_name(column_at(&plan, position), name),
        };
    let exprs: Vec<Expr> =
        plan.schema().fields().iter().zip(names).enumerate().map(column).collect();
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
        let is_mutual = |own: &usize| find_field(&right_fields, names[*own]) == Some(position);
        match find_field(&left_fields, field.name()).filter(is_mutual) {
            Some(own) => pairs[own][1] = Some(position),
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

/// Replaces the sort keys that repeat an item of one of the SELECTs, as `t.name` may, by its position.
/// The names of the result take precedence.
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
