//! Gives the columns of a COPY the logical types of the table that they join. Its values are
//! validated before its keys are checked, and a column that is stored as strings stays so.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, SchemaRef};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};
use swath_common::error::Result;
use swath_functions::json::unquote;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::types::assignment::TargetColumn;
use swath_sql::types::logical::{LogicalType, LogicalTypes};

use super::Target;
use super::append_check::open_stored;
use crate::planner::Planner;

pub(crate) type Stored = Option<(LogicalTypes, SchemaRef)>;

impl Target {
    /// The types of the table that the rows join, if its format keeps logical types.
    pub(crate) async fn find_stored_types(&self, planner: &Planner<'_>) -> Result<Stored> {
        let mut stored = None;
        #[cfg(feature = "delta")]
        if let Some(write) = self.as_delta().filter(|_| self.if_exists().keeps_existing_files()) {
            stored = write.table.layout()?.map(|layout| (layout.logical_types(), layout.logical));
        }
        let joined = self.joined().filter(|_| self.format.keeps_logical_types());
        if let Some(first) = joined.and_then(|it| it.first.as_ref()) {
            stored = open_stored(planner, first)
                .await
                .map(|it| (it.logical_types(), Arc::clone(&it.schema)));
        }
        Ok(stored)
    }
}

/// The converted rows. `types` become those with which they are written.
pub(super) fn assign_logical_types(
    planner: &Planner<'_>,
    stored: Stored,
    (plan, names): (LogicalPlan, &[String]),
    types: &mut LogicalTypes,
) -> Result<LogicalPlan> {
    let Some((stored, schema)) = stored else { return Ok(plan) };
    types.resize(names.len(), None);
    let mut values = Vec::from_iter(plan.schema().iter().map(Expr::from));
    for (at, (name, own)) in names.iter().zip(plan.schema().fields()).enumerate() {
        let position = schema.fields().iter().position(|it| is_same_name(it.name(), name));
        let Some(position) = position else { continue };
        // A struct may have new fields.
        let data_type = schema.field(position).data_type();
        let data_type = if data_type.is_nested() { own.data_type() } else { data_type };
        let wanted = stored.get(position).cloned().flatten();
        let wanted = LogicalType::kept_in_files(wanted, data_type, &mut |_| {});
        let given = std::mem::replace(&mut types[at], wanted.clone());
        if wanted.is_some() {
            let field = Field::new(format!("{name}:{at}"), data_type.clone(), true);
            let (column, state) =
                (TargetColumn::declared(&field, wanted), planner.executor.borrow_state());
            values[at] =
                column.assign(values[at].clone(), given.as_ref(), plan.schema(), &state)?;
        }
    }
    match types.iter().any(Option::is_some) {
        true => Ok(LogicalPlanBuilder::from(plan).project(values)?.build()?),
        false => Ok(plan),
    }
}

/// Replaces each VARIANT by its value where it is written as a string: in a format without JSON, and
/// as a partition key.
pub(super) fn unquote_variants(
    target: &Target,
    (plan, names): (LogicalPlan, &[String]),
    types: &mut LogicalTypes,
) -> Result<LogicalPlan> {
    let mut values = Vec::from_iter(plan.schema().iter().map(Expr::from));
    let mut has_changed = false;
    for (at, (logical_type, name)) in types.iter_mut().zip(names).enumerate() {
        let is_string = target.format.stores_variants_as_strings()
            || target.partition_keys().iter().any(|key| is_same_name(key, name));
        if is_string && logical_type.take_if(|it| *it == LogicalType::Variant).is_some() {
            let (table, field) = plan.schema().qualified_field(at);
            values[at] = unquote::call(values[at].clone(), &[])
                .alias_qualified(table.cloned(), field.name());
            has_changed = true;
        }
    }
    if !has_changed {
        return Ok(plan);
    }
    Ok(LogicalPlanBuilder::from(plan).project(values)?.build()?)
}
