//! Logical planning: runs the binder, and supplies the tables and values that it needs.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::catalog::TableProvider;
use datafusion::common::{ScalarValue, TableReference};
use datafusion::datasource::source_as_provider;
use datafusion::execution::SessionState;
use datafusion::logical_expr::LogicalPlan;
use swath_common::error::{Error, Result};
use swath_dataset::columns::field_text::{has_text_fields, scan_with_text};
use swath_dataset::columns::logical_types::has_declared_logical_types;
use swath_optimizer::field_text::{self, TextScans};
use swath_plan::field_text::{ValueSource, text_name};
use swath_sql::binder::change::ChangedTable;
use swath_sql::binder::identifiers::is_same_name;
use swath_sql::binder::inferred_types::InferredColumns;
use swath_sql::binder::{self, Binding, BoundPlan, BoundStatement, Environment, FoundTable};
use swath_sql::locations::fields::find_fields;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::survey::Surveyed;
use swath_sql::types::logical::LogicalTypes;
use swath_sql::unsupported;

use super::Planner;
use super::assignment::AssignedQuery;
use super::lineage::Usage;
use super::needs::{Need, Planning, Unplanned};
use super::unseen_columns::{needs_all_files, needs_late_keys};
use crate::catalog::session_catalog::SessionCatalog;
use crate::runtime::direct;

impl Planner<'_> {
    /// The logical plan of a statement whose tables are open, checked for what swath does not
    /// support.
    pub(crate) async fn logical(&self, statement: &Surveyed) -> Planning<LogicalPlan> {
        Ok(self.logical_with_types(statement).await?.0)
    }

    /// Also returns the logical types of the result or of the new table.
    pub(crate) async fn logical_with_types(
        &self,
        statement: &Surveyed,
    ) -> Planning<(LogicalPlan, LogicalTypes)> {
        let bound = self.bind_plan(statement).await?;
        self.review(bound, &[])
    }

    /// The plan in which casts of fields to strings read their text. `None` if it has no such cast.
    pub(crate) fn with_field_text(&self, plan: &LogicalPlan) -> Result<Option<LogicalPlan>> {
        let scans = TextScans {
            has_text: |scan| source_as_provider(&scan.source).is_ok_and(|it| has_text_fields(&*it)),
            with_text: |scan| scan_with_text(scan, text_name),
            is_identifier: |scan, idx| {
                find_fields(&[ValueSource::Column(scan, idx)]).iter().any(|it| it.is_identifier())
            },
            has_target: self.destination.is_table(),
            // SUMMARIZE shows the minimum and the maximum in standard format.
            passes_aggregates: !self.inputs.inferred.as_ref().is_some_and(|it| it.is_summary),
        };
        match field_text::may_apply(plan, scans)? {
            true => Ok(field_text::rewrite(plan, scans, &self.executor.borrow_state())?),
            false => Ok(None),
        }
    }

    /// Checks a bound plan, and asks for the types that its uses of columns call for. `writes` are
    /// the plan itself, or queries that contain it, with the columns that they are assigned to.
    pub(crate) fn review(
        &self,
        bound: BoundPlan,
        writes: &[AssignedQuery],
    ) -> Planning<(LogicalPlan, LogicalTypes)> {
        let BoundPlan { plan, logical_types: types } = bound;
        self.executor.timer.check()?;
        unsupported::check_plan(&plan)?;
        if self.executor.files.has_provisional_layouts() {
            // The type of a column can matter although the optimized plan does not read it.
            for origin in Usage::find_used(&plan) {
                self.executor.files.require_confirmed(origin.dataset, origin.column);
            }
        }
        if let Some(overrides) = &self.overrides {
            let fields = writes.iter().flat_map(AssignedQuery::list_conversions_to_string);
            fields.for_each(|field| overrides.record_assignment(field));
        }
        self.guard_against_doubts(&plan);
        #[cfg(feature = "databases")]
        if self.inputs.checks_remote_comparisons {
            for query in writes.iter().map(|query| &query.plan).chain([&plan]) {
                super::remote_comparisons::check_comparisons(query)?;
            }
        }
        match &self.inputs.inferred {
            Some(inputs) => Ok((inputs.review(plan, writes, self)?, types)),
            None => Ok((plan, types)),
        }
    }

    /// Runs the binder, and the queries whose values it needs.
    pub(crate) async fn bind_plan(&self, statement: &Surveyed) -> Planning<BoundPlan> {
        let BoundStatement::Plan(bound) = self.bind_against(statement, None).await? else {
            return Err(Error::internal("expected a query").into());
        };
        self.add_read_tables(&bound.plan)?;
        Ok(bound)
    }

    /// The same for any statement. A change needs its table.
    pub(super) async fn bind_against(
        &self,
        statement: &Surveyed,
        target: Option<ChangedTable<'_>>,
    ) -> Planning<BoundStatement> {
        let borrowed = self.executor.borrow_state();
        let (state, virtual_columns) = (&*borrowed, &self.inputs.virtual_columns);
        if let SqlStatement::Delegated(delegated) = &**statement {
            let plan = state.statement_to_plan(delegated.to_datafusion()).await?;
            return Ok(BoundStatement::Plan(BoundPlan { plan, logical_types: Vec::new() }));
        }
        let inferred = self.inputs.inferred.as_deref().map(|inputs| inputs as &dyn InferredColumns);
        let (mut tables, mut values) = (HashMap::new(), Vec::new());
        for name in &statement.survey().tables {
            let found = find_table(state, name).await.transpose();
            tables.extend(found.map(|found| {
                (name.clone(), found.and_then(|table| with_logical_types(self.catalog, table)))
            }));
        }
        loop {
            let environment = Environment {
                state,
                tables: &tables,
                virtual_columns,
                inferred,
                values: &values,
                target,
                user: self.executor.runtime.user_name(),
                database: crate::catalog::names::DATABASE,
                schema: &self.catalog.current_schema(),
                checks_operations: self.checks_operations,
            };
            let query = match binder::bind(statement, environment)? {
                Binding::Bound(bound)
                    if self.executor.files.is_partial()
                        && needs_all_files(statement, bound.first_plan(), environment)? =>
                {
                    return Err(Unplanned::Needs(Need::AllFiles));
                }
                Binding::Bound(bound) => {
                    let samples = self.executor.files.json_samples();
                    if !samples.is_empty() && needs_late_keys(statement, &samples, environment) {
                        samples.expect_all_columns();
                    }
                    return Ok(bound);
                }
                Binding::NeedsValues(query) => query,
                Binding::NeedsTypes(requests) => {
                    let answer =
                        self.inputs.inferred.as_ref().and_then(|it| it.resolve_requests(&requests));
                    return Err(answer.unwrap_or_else(|| {
                        Error::internal("the binder requested no type").into()
                    }));
                }
            };
            // The values may make the statement much longer.
            direct::abandon()?;
            let plan = self.physical(&query).await?;
            values.push(first_column(&self.executor.collect(plan).await?.concat())?);
        }
    }
}

type NamedTable = (TableReference, Arc<dyn TableProvider>);

fn with_logical_types(
    catalog: &SessionCatalog,
    (name, provider): NamedTable,
) -> Result<FoundTable> {
    let logical_types = match catalog.stored_table(&name)? {
        Some(stored) => stored.logical_types(),
        None => catalog.default_schema().logical_types.get(&provider),
    };
    let needs_conversion = has_declared_logical_types(provider.as_ref());
    Ok(FoundTable { name, provider, logical_types, needs_conversion })
}

/// The table with exactly this name, or else the only one whose name differs from it in case alone.
async fn find_table(state: &SessionState, name: &TableReference) -> Result<Option<NamedTable>> {
    let Ok(schema) = state.schema_for_ref(name.clone()) else { return Ok(None) };
    let mut name = name.clone();
    if let Some(provider) = schema.table(name.table()).await? {
        return Ok(Some((name, provider)));
    }
    let mut similar = schema.table_names();
    similar.retain(|known| is_same_name(known, name.table()));
    let [only] = &similar[..] else { return Ok(None) };
    let (TableReference::Bare { table }
    | TableReference::Partial { table, .. }
    | TableReference::Full { table, .. }) = &mut name;
    *table = only.as_str().into();
    Ok(schema.table(only).await?.map(|provider| (name, provider)))
}

fn first_column(batches: &[RecordBatch]) -> Result<Vec<ScalarValue>> {
    let values = batches.iter().flat_map(|batch| {
        (0..batch.num_rows()).map(|row| ScalarValue::try_from_array(batch.column(0), row))
    });
    Ok(values.collect::<datafusion::common::Result<_>>()?)
}

pub(crate) fn is_query(plan: &LogicalPlan) -> bool {
    !matches!(
        plan,
        LogicalPlan::Ddl(_)
            | LogicalPlan::Dml(_)
            | LogicalPlan::Statement(_)
            | LogicalPlan::Copy(_)
    )
}
