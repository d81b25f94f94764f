//! The tables of a session: those in memory, and those that a program has registered.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use swath_common::error::{Error, Result};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::table_reference;
use swath_sql::statement::alter::AlterOperation;
use swath_sql::statement::change::Verb;

use super::change::ChangeTarget;
use super::create::NewTable;
use super::definition::{Definition, TableKind};
use super::memory_writer::MemoryWriter;
use super::unique::OldRows;
use super::validator::Validator;
use super::{AppendTarget, Staged, Table, not_a_table};
use crate::catalog::memory_tables::TableDetails;
use crate::catalog::zoned_table::ZonedTable;
use crate::planner::Planner;
use crate::runtime::batches::relabel;

pub(crate) struct MemoryTable {
    name: ObjectName,
    provider: Arc<dyn TableProvider>,
}

impl MemoryTable {
    pub(crate) async fn find(planner: &Planner<'_>, name: &ObjectName) -> Result<Self> {
        let reference = table_reference(name)?;
        let provider = planner.catalog.context().table_provider(reference.clone()).await;
        let provider = provider.map_err(|_| Error::undefined_table(reference.table()))?;
        Ok(MemoryTable { name: name.clone(), provider })
    }

    /// The table of a program that stores its rows itself.
    pub(crate) fn as_foreign(&self) -> Option<&Arc<dyn TableProvider>> {
        as_mem_table(&self.provider).is_none().then_some(&self.provider)
    }

    pub(crate) fn definition(&self, planner: &Planner<'_>) -> Definition {
        let session = planner.catalog.default_schema();
        let (types, declared) = (
            session.logical_types.get(&self.provider),
            session.details.get(&self.provider).declared,
        );
        let mut definition = Definition::new(
            self.name.to_string(),
            TableKind::Memory,
            &self.provider.schema(),
            &types,
            declared,
        );
        for column in &mut definition.columns {
            column.default = self.provider.get_column_default(column.field.name()).cloned();
        }
        definition
    }
}

#[async_trait(?Send)]
impl Table for MemoryTable {
    async fn scan(&self, _: &Planner<'_>) -> Result<Arc<dyn TableProvider>> {
        Ok(Arc::clone(&self.provider))
    }

    async fn append(&self, planner: &Planner<'_>) -> Result<AppendTarget> {
        let definition = self.definition(planner);
        let has_keys = !definition.declared.keys.is_empty();
        let writer =
            MemoryWriter::open(planner, &definition.name, &self.provider, has_keys).await?;
        Ok(AppendTarget { definition, writer: Box::new(writer) })
    }

    async fn change(&self, planner: &Planner<'_>, _: Verb) -> Result<ChangeTarget> {
        let definition = self.definition(planner);
        let mut writer =
            MemoryWriter::open(planner, &definition.name, &self.provider, true).await?;
        Ok(ChangeTarget {
            definition,
            rows: Arc::new(writer.read_rows()?),
            writer: Box::new(writer),
        })
    }

    async fn alter(&self, planner: &Planner<'_>, operations: &[AlterOperation]) -> Result<Staged> {
        let definition = self.definition(planner);
        let alteration = definition.alter(planner, operations)?;
        // A copy would no longer follow the table of a program.
        if self.as_foreign().is_some() && !alteration.changes_columns() {
            return Err(not_a_table(&definition.name));
        }
        let table = definition
            .plan_altered(planner, (&self.name, self.scan(planner).await?), &alteration)
            .await?;
        let details = planner.catalog.default_schema().details.get(&self.provider);
        create_in_memory(planner, table_reference(&self.name)?, table, details).await
    }
}

/// Stages a table, which replaces any other of its name. `details` get its declarations.
pub(crate) async fn create_in_memory(
    planner: &Planner<'_>,
    name: TableReference,
    table: NewTable,
    details: TableDetails,
) -> Result<Staged> {
    let NewTable { definition, rows } = table;
    let mut validator = Validator::compile(planner, &definition).await?;
    let mut partitions = match rows {
        Some(plan) => planner.executor.collect(plan).await?,
        None => Vec::new(),
    };
    for batch in partitions.iter_mut().flatten() {
        *batch = relabel(&validator.accept(batch.clone())?, &definition.schema)?;
    }
    validator.keys.run(planner, OldRows::None).await?;
    planner.executor.files.check_confirmed()?;
    partitions.resize(partitions.len().max(1), Vec::new());
    let defaults = definition
        .columns
        .iter()
        .filter_map(|it| Some((it.field.name().clone(), it.default.clone()?)));
    let table = MemTable::try_new(Arc::clone(&definition.schema), partitions)?;
    let table: Arc<dyn TableProvider> = Arc::new(table.with_column_defaults(defaults.collect()));
    let session = planner.catalog.default_schema();
    session.logical_types.set(&table, definition.logical_types());
    session.details.set(&table, TableDetails { declared: definition.declared, ..details });
    let (context, executor) = (planner.catalog.context().clone(), planner.executor.clone());
    Ok(Staged::new(move || {
        executor.commit()?;
        if context.table_exist(name.clone())? {
            context.deregister_table(name.clone())?;
        }
        Ok(context.register_table(name, table).map(drop)?)
    }))
}

pub(super) fn as_mem_table(table: &Arc<dyn TableProvider>) -> Option<&MemTable> {
    ZonedTable::stored(table).downcast_ref()
}
