//! Appending local times to a TIMESTAMPTZ column of plain files, or instants to a local one.
//!
//! Readers that find both kinds in a column take the local times in their own zone. In a session
//! time zone other than UTC, the new rows are cast to the stored kind, as an INSERT casts them.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, TimeUnit};
use datafusion::common::Column;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, cast};
use swath_common::error::Result;
use swath_common::nested_types::find_counterpart;
use swath_common::nested_types::list_item;
use swath_common::time_zone::UTC;
use swath_dataset::Dataset;

use super::Target;
use super::append_check::open_stored;
use crate::planner::Planner;

/// The rows that a COPY adds to a directory, with the casts. `names` are those of its columns.
pub(super) async fn cast_appended_times(
    planner: &Planner<'_>,
    target: &Target,
    plan: LogicalPlan,
    names: &[String],
) -> Result<LogicalPlan> {
    let Some(existing) = &target.existing else { return Ok(plan) };
    if planner.catalog.time_zone() == UTC {
        return Ok(plan);
    }
    let schema = Arc::clone(plan.schema());
    let given: Vec<DataType> = schema.fields().iter().map(|it| it.data_type().clone()).collect();
    let wanted_in = |stored: &Dataset| -> Vec<DataType> {
        let wanted = |(name, given): (&String, &DataType)| {
            let mut fields = stored.schema.fields().iter();
            let found = fields.find(|field| field.name().to_lowercase() == name.to_lowercase());
            found.map_or_else(|| given.clone(), |field| align(given, field.data_type()))
        };
        names.iter().zip(&given).map(wanted).collect()
    };
    // The first file settles most writes.
    if let Some(first) = &existing.first
        && let Some(first) = open_stored(planner, first).await
        && wanted_in(&first) == given
    {
        return Ok(plan);
    }
    let Some(stored) = open_stored(planner, &existing.directory).await else {
        return Ok(plan);
    };
    let mut columns = Vec::with_capacity(given.len());
    for ((qualifier, field), wanted) in schema.iter().zip(wanted_in(&stored)) {
        let column = Expr::Column(Column::from((qualifier, field)));
        columns.push(match *field.data_type() == wanted {
            true => column,
            false => cast(column, wanted).alias_qualified(qualifier.cloned(), field.name()),
        });
    }
    Ok(LogicalPlanBuilder::from(plan).project(columns)?.build()?)
}

/// `given` with instants where `stored` has instants, and local times where it has those.
fn align(given: &DataType, stored: &DataType) -> DataType {
    use DataType::{Date32, List, Map, Struct, Timestamp};
    let align_field = |given: &FieldRef, stored: &FieldRef| -> FieldRef {
        Arc::new(
            given.as_ref().clone().with_data_type(align(given.data_type(), stored.data_type())),
        )
    };
    match (given, stored) {
        (Timestamp(unit, None), Timestamp(_, zone @ Some(_))) => Timestamp(*unit, zone.clone()),
        (Date32, Timestamp(_, zone @ Some(_))) => Timestamp(TimeUnit::Microsecond, zone.clone()),
        (Timestamp(unit, Some(_)), Timestamp(_, None) | Date32) => Timestamp(*unit, None),
        (Struct(given), Struct(stored)) => {
            let aligned =
                given.iter().map(|field| match find_counterpart(stored, field.name(), given) {
                    Some(idx) => align_field(field, &stored[idx]),
                    None => Arc::clone(field),
                });
            Struct(aligned.collect())
        }
        (Map(given, is_sorted), Map(stored, _)) => Map(align_field(given, stored), *is_sorted),
        (List(item), _) => list_item(stored)
            .map_or_else(|| given.clone(), |stored| List(align_field(item, stored))),
        _ => given.clone(),
    }
}
