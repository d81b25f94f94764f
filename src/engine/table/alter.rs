//! The steps of ALTER TABLE that all kinds of table share.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use swath_common::error::Result;
use swath_sql::ast::{ObjectName, build};
use swath_sql::binder::identifiers::name_parts;
use swath_sql::statement::alter::AlterOperation;
use swath_sql::statement::alteration::Alteration;
use swath_sql::statement::table_names::{as_location, other_schema};

use super::create::NewTable;
use super::definition::Definition;
use crate::planner::Planner;
use crate::runtime::remote::Remote;

impl Definition {
    pub(super) fn begin_alteration(&self) -> Alteration {
        Alteration::new(self.name.clone(), &self.schema, self.declared.clone())
    }

    /// The alteration that consists of these operations.
    pub(super) fn alter(
        &self,
        planner: &Planner<'_>,
        operations: &[AlterOperation],
    ) -> Result<Alteration> {
        let mut alteration = self.begin_alteration();
        operations.iter().try_for_each(|it| alteration.apply(it, &planner.executor.notes))?;
        Ok(alteration)
    }

    /// The table after an alteration. `rows` are those before it, which expressions know as `name`.
    pub(super) async fn plan_altered(
        &self,
        planner: &Planner<'_>,
        (name, rows): (&ObjectName, Arc<dyn TableProvider>),
        alteration: &Alteration,
    ) -> Result<NewTable> {
        let mut nested = planner.with_independent_types();
        nested.executor.remote = Remote::default();
        nested.catalog.default_schema().logical_types.set(&rows, self.logical_types());
        let alias = name_parts(name).pop().filter(|_| as_location(name).is_none());
        let alias = alias.map(|alias| build::alias_in_schema(alias, other_schema(name)));
        let table = build::table(nested.add_hidden_table(rows), None, alias);
        let (plan, types) = nested
            .plan_part(alteration.select_rows(table).into(), async |planner, bound| {
                let (query, types) = planner.logical_with_types(&bound.statement).await?;
                Ok((planner.runnable(&query, true).await?, types))
            })
            .await?;
        let schema = plan.schema();
        let mut declared = alteration.declared.clone();
        planner.catalog.pin_sequences(&mut declared)?;
        let mut table =
            NewTable::new(self.name.clone(), self.kind, (&schema, &types), declared, Some(plan));
        table.definition = table.definition.bind_defaults(planner).await?;
        Ok(table)
    }
}
