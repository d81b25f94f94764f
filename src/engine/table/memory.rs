//! The tables of a session: those in memory, and those that a program has registered.

use std::sync::Arc;

use async_trait::async_trait;
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use swath_common::error::Result;
use swath_common::relabel::relabel;
use swath_sql::binder::definition::{Definition, TableKind};
use swath_sql::statement::change::Verb;

use super::alter::BindAlter;
use super::change::ChangeTarget;
use super::context::{Context, with_defaults};
use super::create::NewTable;
use super::memory_writer::MemoryWriter;
use super::unique::OldRows;
use super::validator::Validator;
use super::{AppendTarget, Staged, Table, not_a_table};
use crate::catalog::memory_tables::{TableDetails, has_late_defaults};
use crate::catalog::zoned_table::ZonedTable;

pub(crate) struct MemoryTable {
    pub(crate) name: TableReference,
    pub(crate) shown: String,
    pub(crate) provider: Arc<dyn TableProvider>,
}

impl MemoryTable {
    fn definition(&self, context: &dyn Context) -> Definition {
        let session = context.catalog().default_schema();
        let (types, declared) = (
            session.logical_types.get(&self.provider),
            session.details.get(&self.provider).declared,
        );
        let mut definition = Definition::new(
            self.shown.clone(),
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

    async fn current_definition(&self, context: &dyn Context) -> Result<Definition> {
        let table = self.definition(context);
        let is_late = has_late_defaults(context.catalog(), &table.declared);
        if is_late { with_defaults(context, table).await } else { Ok(table) }
    }
}

#[async_trait(?Send)]
impl Table for MemoryTable {
    async fn scan(&self, _: &dyn Context) -> Result<Arc<dyn TableProvider>> {
        Ok(Arc::clone(&self.provider))
    }

    async fn append(&self, context: &dyn Context) -> Result<AppendTarget> {
        let definition = self.current_definition(context).await?;
        let has_keys = !definition.declared.keys.is_empty();
        let writer =
            MemoryWriter::open(context, &definition.name, &self.provider, has_keys).await?;
        Ok(AppendTarget { definition, writer: Box::new(writer) })
    }

    async fn change(&self, context: &dyn Context, _: Verb) -> Result<ChangeTarget> {
        let definition = self.current_definition(context).await?;
        let mut writer =
            MemoryWriter::open(context, &definition.name, &self.provider, true).await?;
        Ok(ChangeTarget {
            definition,
            rows: Arc::new(writer.read_rows()?),
            writer: Box::new(writer),
        })
    }

    async fn alter(&self, context: &dyn Context, bind: BindAlter<'_>) -> Result<Staged> {
        let bound = bind(self.definition(context), Arc::clone(&self.provider), false).await?;
        // A copy would no longer follow the table of a program.
        if as_mem_table(&self.provider).is_none() && !bound.changes_columns {
            return Err(not_a_table(&self.shown));
        }
        let details = context.catalog().default_schema().details.get(&self.provider);
        create_in_memory(context, self.name.clone(), bound.table, details).await
    }

    fn as_foreign(&self, context: &dyn Context) -> Option<(Definition, Arc<dyn TableProvider>)> {
        let is_foreign = as_mem_table(&self.provider).is_none();
        is_foreign.then(|| (self.definition(context), Arc::clone(&self.provider)))
    }
}

/// Stages a table, which replaces any other of its name. `details` get its declarations.
pub(crate) async fn create_in_memory(
    context: &dyn Context,
    name: TableReference,
    table: NewTable,
    details: TableDetails,
) -> Result<Staged> {
    let NewTable { definition, rows } = table;
    let mut validator = Validator::compile(context, &definition).await?;
    let mut partitions = match rows {
        Some(plan) => context.executor().collect(plan).await?,
        None => Vec::new(),
    };
    for batch in partitions.iter_mut().flatten() {
        *batch = relabel(&validator.accept(batch.clone())?, &definition.schema)?;
    }
    validator.keys.run(context, OldRows::None).await?;
    context.executor().files.check_confirmed()?;
    partitions.resize(partitions.len().max(1), Vec::new());
    let defaults = definition
        .columns
        .iter()
        .filter_map(|it| Some((it.field.name().clone(), it.default.clone()?)));
    let table = MemTable::try_new(Arc::clone(&definition.schema), partitions)?;
    let table: Arc<dyn TableProvider> = Arc::new(table.with_column_defaults(defaults.collect()));
    let session = context.catalog().default_schema();
    session.logical_types.set(&table, definition.logical_types());
    session.details.set(&table, TableDetails { declared: definition.declared, ..details });
    let (context, executor) = (context.catalog().context().clone(), context.executor().clone());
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
