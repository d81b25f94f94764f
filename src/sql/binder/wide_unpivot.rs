//! UNPIVOT of many columns reads its input once: it unnests a list of the labels beside a list of
//! the values. `optimizer/physical/unpivot.rs` then avoids building these lists.

use datafusion::common::{NullHandling, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use datafusion::sql::sqlparser::ast;
use swath_functions::cast::common_type::{Context, common_type};
use swath_functions::cast::implicit::cast;
use swath_plan::UNPIVOT_LIST;

use super::plans::{HelperNames, column_at, filter_rows, helper_column, project};
use super::query::Modifiers;
use super::relation::Relation;
use super::scope::{Input, Outer};
use super::set_operation::field_names;
use super::unnest::unnest_lists;
use super::{Binder, Result};
use crate::ast::build;

/// Up to this many columns remain a union, which returns the rows of one column after another.
const UNION_COLUMNS_MAX: usize = 16;

impl Binder<'_> {
    /// `items` is the select list for the first of the labeled `columns`, and ends with its label
    /// and value. Returns `None` if the columns need a union.
    pub(super) fn bind_wide_unpivot(
        &mut self,
        input: &Input,
        mut items: Vec<ast::SelectItem>,
        columns: &[(String, ast::Expr)],
        keeps_nulls: bool,
        outer: Outer<'_>,
    ) -> Result<Option<Relation>> {
        if columns.len() <= UNION_COLUMNS_MAX
            || !columns.iter().all(|(_, expr)| is_infallible(expr))
        {
            return Ok(None);
        }
        let (label_at, value_at) = (items.len() - 2, items.len() - 1);
        let mut helpers = HelperNames::new(&input.plan, "value");
        for (_, expr) in &columns[1..] {
            items.push(build::item(expr.clone(), build::name(helpers.take())));
        }
        let select = build::select(items, []);
        let rows = self.bind_select_over(&select, input, Modifiers::default(), outer)?;
        let Some(values) = unified_values(&rows, value_at) else { return Ok(None) };
        let mut labels = Vec::new();
        for (label, _) in columns {
            let label = ScalarValue::from(label.as_str());
            labels.push(lit(label.cast_to(rows.fields()[label_at].data_type())?));
        }

        let mut helpers = HelperNames::new(&rows.plan, UNPIVOT_LIST);
        let (label, value) = (helpers.take(), helpers.take());
        let is_kept = (!keeps_nulls).then(|| helper_column(&value).is_not_null());
        let exprs: Vec<Expr> = (0..label_at)
            .map(|at| column_at(&rows.plan, at))
            .chain([helper_column(&label), helper_column(&value)])
            .zip(field_names(&rows.plan))
            .map(|(expr, name)| expr.alias(name))
            .collect();
        let lists = vec![
            (self.call_builtin("make_array", labels)?, label),
            (self.call_builtin("make_array", values)?, value),
        ];
        let columns = rows.columns[..=value_at].to_vec();
        let plan = filter_rows(unnest_lists(rows.plan, lists, NullHandling::Drop)?, is_kept)?;
        Ok(Some(Relation { columns, ..Relation::new(project(plan, exprs)?) }))
    }
}

/// Whether a value may be computed even if a filter excludes its label.
fn is_infallible(expr: &ast::Expr) -> bool {
    match expr {
        ast::Expr::Identifier(_) | ast::Expr::CompoundIdentifier(_) => true,
        ast::Expr::Nested(expr)
        | ast::Expr::Cast { expr, kind: ast::CastKind::TryCast, .. }
        | ast::Expr::Cast {
            expr,
            data_type: ast::DataType::Varchar(_) | ast::DataType::Text,
            ..
        } => is_infallible(expr),
        _ => false,
    }
}

/// The columns from `first` on, with the casts that a chain of unions would apply, if they are
/// numbers or have one plain type.
fn unified_values(rows: &Relation, first: usize) -> Option<Vec<Expr>> {
    let mut common = rows.fields()[first].data_type().clone();
    let mut values: Vec<Expr> = Vec::new();
    for (at, field) in rows.fields().iter().enumerate().skip(first) {
        let column_type = field.data_type();
        if column_type.is_nested()
            || column_type.is_null()
            || rows.columns[at].logical_type.is_some()
        {
            return None;
        }
        if *column_type != common {
            let wider = common_type(&common, column_type, Context::Branches)
                .filter(|_| common.is_numeric() && column_type.is_numeric())?;
            if wider != common {
                values = values.into_iter().map(|value| cast(value, wider.clone())).collect();
                common = wider;
            }
        }
        let value = column_at(&rows.plan, at);
        values.push(if *column_type == common { value } else { cast(value, common.clone()) });
    }
    Some(values)
}
