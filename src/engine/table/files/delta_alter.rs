//! ALTER TABLE on a Delta table. Data files are rewritten only if existing rows get other values.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::catalog::TableProvider;
use swath_common::error::Result;
use swath_output::delta::storable_schema;
use swath_sql::binder::definition::Definition;
use swath_sql::statement::spark_conditions::{format_check, parse_checks};
use swath_sql::types::assignment::TargetColumn;
use swath_storage::delta::write::{Alteration as LogAlteration, DeltaTable};

use super::delta::{DeltaLocation, define, layout_of, open_writer};
use super::rewrite;
use crate::table::Staged;
use crate::table::alter::{AlterStep, BindAlter};
use crate::table::context::Context;

pub(super) async fn alter(
    context: &dyn Context,
    location: &DeltaLocation,
    bind: BindAlter<'_>,
) -> Result<Staged> {
    let (reader, table) = location.open(context).await?;
    let old = define(&location.0.shown, &table, &layout_of(&table)?, &reader.schema(), false)?;
    let (mut log, alteration) = (table.alter()?, bind(old, Arc::new(reader.clone()), true).await?);
    let field = |name: &str, column: &TargetColumn| -> Result<Field> {
        let field = Field::new(name, column.field.data_type().clone(), true);
        let types = std::slice::from_ref(&column.logical_type);
        let schema = swath_output::mark_logical_types(&Schema::new(vec![field]), types);
        Ok(storable_schema(&schema)?.field(0).clone())
    };
    for step in &alteration.steps {
        match step {
            AlterStep::Add(name, column) => log.add_column(&field(name, column)?)?,
            AlterStep::Retype(name, column) => log.set_type(&field(name, column)?)?,
            AlterStep::Drop(name) => log.drop_column(name)?,
            AlterStep::Rename(old, new) => log.rename_column(old, new)?,
            AlterStep::DropCheck(name, if_exists) => log.drop_constraint(name, *if_exists)?,
        }
    }
    let mut new = alteration.table;
    declare(&mut log, &mut new.definition, &table, alteration.changes_values)?;
    if alteration.changes_values && !reader.files().is_empty() {
        let opened = (reader.clone(), log.into_rewritten()?);
        let writer = open_writer(
            context,
            opened,
            "CHANGE COLUMN",
            &new.definition.schema,
            Box::new(|| true),
        )?;
        return rewrite(context, &new, writer).await;
    }
    if alteration.adds_constraint || alteration.changes_values {
        log.depend_on_rows();
        new.validate(context).await?;
    }
    let executor = context.executor().clone();
    Ok(Staged::new(move || log.commit(&executor.cancellation.commit_point, &executor.notes)))
}

/// Stores the declarations of a table. Its CHECK constraints, which are only the new ones so far,
/// become those that its rows must be validated against.
pub(super) fn declare(
    log: &mut LogAlteration,
    table: &mut Definition,
    old: &DeltaTable,
    changes_values: bool,
) -> Result<()> {
    let (schema, mut validated) = (log.schema()?, Vec::new());
    if changes_values {
        validated = log.constraints();
    }
    for check in std::mem::take(&mut table.declared.checks) {
        let condition = format_check(&check, &schema)?;
        validated.push((log.add_constraint(check.name, condition.clone())?, condition));
    }
    let mut declared = table.declared.clone();
    for (idx, column) in declared.columns.iter_mut().enumerate() {
        log.set_nullable(idx, !column.is_not_null);
        column.is_not_null =
            declared.keys.iter().any(|key| key.is_primary && key.columns.contains(&idx));
    }
    log.set_declarations(declared.to_text(&schema)?);
    table.declared.checks = parse_checks(validated, old.shown(), &schema)?;
    Ok(())
}
