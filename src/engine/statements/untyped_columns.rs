//! Columns that get their type when their first values arrive.
//!
//! A field without values is VARCHAR for lack of evidence. A table that is created from it says so
//! in its load record. A later statement that assigns numbers or dates to that column, while it
//! still has no values, first alters its type and then starts again.
//!
//! Invariant: the alteration changes no value, so it may stay if the statement then fails.

use std::collections::{BTreeMap, HashSet};

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, Result};
use swath_common::sql_type::sql_type_name;
use swath_dataset::columns::earlier_loads::untyped_entry;
use swath_sql::ast::{ObjectName, build};
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::statement::alter::{AlterOperation, AlterTable, ColumnChange};
use swath_sql::types::type_names::parse_sql_type;
use swath_storage::load_record::{ColumnEntry, LoadRecord};

use super::find_table::has_values;
use crate::planner::Planner;
use crate::planner::column_use::{AssignedField, TypeOverrides};
use crate::planner::statement::Statement;

/// The entries for the record of the table that the last query has given new columns.
pub(super) fn untyped_entries(planner: &Planner<'_>) -> Vec<ColumnEntry> {
    let names = planner.inputs.inferred.iter().flat_map(|inputs| inputs.untyped_columns());
    names.map(|name| untyped_entry(name)).collect()
}

/// Ends the attempt of a planned statement if it brings the first values of a column of its table,
/// whose load record `read_record` returns.
pub(super) async fn check_typed(
    planner: &mut Planner<'_>,
    table: &ObjectName,
    read_record: impl FnOnce() -> Result<HashSet<String>>,
) -> Result<()> {
    let mut fields =
        planner.overrides.as_ref().map(TypeOverrides::assigned_fields).unwrap_or_default();
    fields.retain(|field| field.column_type.is_string() && !field.inferred.is_string());
    if fields.is_empty() {
        return Ok(());
    }
    let record = LoadRecord::decode(&read_record()?)?;
    let mut types: BTreeMap<String, DataType> = BTreeMap::new();
    for AssignedField { column, inferred, .. } in fields {
        if record.columns.contains(&untyped_entry(&column))
            && !has_values(planner, table, &column).await?
        {
            types.insert(column, inferred);
        }
    }
    if types.is_empty() {
        return Ok(());
    }
    let state = planner.catalog.context().state();
    let mut operations = Vec::new();
    for (column, data_type) in types {
        let sql_type = parse_sql_type(&sql_type_name(&data_type), &state, |_| {});
        let sql_type = sql_type.ok_or_else(|| Error::internal("an inferred type has no name"))?;
        let change = ColumnChange::Type(sql_type, Some(Box::new(build::null())));
        operations.push(AlterOperation::AlterColumn(build::name(column), change));
    }
    let alteration = AlterTable { table: table.clone(), if_exists: false, operations };
    planner.required_alteration = Some(SqlStatement::AlterTable(Box::new(alteration)));
    Err(Error::data(format!("a column of {table} has got its first values")).transient())
}

/// Runs the alteration for which an attempt has ended. That attempt no longer holds any lock.
pub(super) async fn run_required_alteration(planner: &mut Planner<'_>) -> Result<()> {
    let Some(alteration) = planner.required_alteration.take() else { return Ok(()) };
    planner.overrides.iter().for_each(TypeOverrides::clear);
    planner.inherited.read_set = None;
    planner.run_nested(Statement::new(alteration, "".into()), &Params::new()).await.map(drop)
}
