//! ALTER TABLE on a Delta table. Data files are rewritten only if existing rows get other values.

use std::sync::Arc;

use datafusion::arrow::datatypes::{Field, Schema};
use datafusion::catalog::TableProvider;
use swath_common::error::Result;
use swath_output::delta::storable_schema;
use swath_sql::ast::Ident;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::statement::alter::{AlterOperation, ColumnChange};
use swath_sql::statement::alteration::Alteration;
use swath_sql::statement::spark_conditions::{parse_checks, to_portable};
use swath_storage::delta::write::{Alteration as LogAlteration, DeltaTable};

use super::delta::{DeltaLocation, define, layout_of, open_writer};
use super::{check_not_generated, rewrite};
use crate::planner::Planner;
use crate::table::Staged;
use crate::table::create::NewTable;
use crate::table::definition::Definition;

pub(super) async fn alter(
    planner: &Planner<'_>,
    location: &DeltaLocation,
    operations: &[AlterOperation],
) -> Result<Staged> {
    let (reader, table) = location.open(planner).await?;
    let old = define(&location.0.shown, &table, &layout_of(&table)?, &reader.schema())?;
    let plan = async |alteration: &Alteration| {
        old.plan_altered(planner, (&location.0.name, Arc::new(reader.clone())), alteration).await
    };
    let (mut alteration, mut log) = (old.begin_alteration(), table.alter()?);
    for operation in operations {
        match operation {
            AlterOperation::DropConstraint { name, if_exists }
                if !alteration.declared.has_constraint(&name.value) =>
            {
                log.drop_constraint(&name.value, *if_exists)?;
                continue;
            }
            AlterOperation::AddColumn { column, if_not_exists: true }
                if alteration.has_column(&column.name) =>
            {
                continue;
            }
            AlterOperation::DropColumn { name, if_exists: true }
                if !alteration.has_column(name) =>
            {
                continue;
            }
            AlterOperation::DropColumn { name, .. } => log.drop_column(&name.value)?,
            AlterOperation::RenameColumn { old, new } => {
                log.rename_column(&old.value, &new.value)?
            }
            _ => {}
        }
        // Delta lets a name change in nothing but case.
        if !matches!(operation, AlterOperation::RenameColumn { old, new } if is_same_name(&old.value, &new.value))
        {
            alteration.apply(operation, &planner.executor.notes)?;
        }
        check_not_generated(&alteration.declared)?;
        let field = |table: NewTable, name: &Ident| -> Result<Field> {
            let column = &table.definition.columns[table.definition.find_column(&name.value)?];
            let field = Field::new(&name.value, column.field.data_type().clone(), true);
            let types = std::slice::from_ref(&column.logical_type);
            let schema = swath_output::mark_logical_types(&Schema::new(vec![field]), types);
            Ok(storable_schema(&schema)?.field(0).clone())
        };
        match operation {
            AlterOperation::AddColumn { column, .. } => {
                log.add_column(&field(plan(&alteration).await?, &column.name)?)?
            }
            AlterOperation::AlterColumn(name, ColumnChange::Type(..)) => {
                log.set_type(&field(plan(&alteration).await?, name)?)?
            }
            _ => {}
        }
    }
    let mut new = plan(&alteration).await?;
    declare(&mut log, &mut new.definition, &table, alteration.changes_values)?;
    if alteration.changes_values && !reader.files().is_empty() {
        let opened = (reader.clone(), log.into_rewritten()?);
        let writer = open_writer(
            planner,
            opened,
            "CHANGE COLUMN",
            &new.definition.schema,
            Box::new(|| true),
        )?;
        return rewrite(planner, &new, writer).await;
    }
    if alteration.adds_constraint || alteration.changes_values {
        log.depend_on_rows();
        new.validate(planner).await?;
    }
    let executor = planner.executor.clone();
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
        let condition = to_portable(&check.condition, &schema)?.to_string();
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
