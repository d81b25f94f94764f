//! The tables of a template. A slot has the columns of its table, and neither rows nor statistics.

use std::sync::Arc;

use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Constraints, Result, TableReference, internal_err};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{
    Expr, LogicalPlan, TableProviderFilterPushDown, TableScan, TableSource, TableType,
};
use datafusion::physical_plan::ExecutionPlan;
use swath_common::forward_scan;
use swath_common::units::HIDDEN;
use swath_exec::spool::Spool;

use crate::memory_tables::provider_of;

/// All that the rules can see of a table.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Shape {
    schema: SchemaRef,
    constraints: Option<Constraints>,
    takes_filters: bool,
}

/// The tables of one statement, by the numbers of their slots.
#[derive(Default)]
pub(super) struct Tables(Vec<(Arc<dyn TableSource>, Shape)>);

impl Tables {
    /// Replaces the table of a scan by a new slot. It must get the nodes from the bottom up.
    pub(super) fn take(&mut self, node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
        let LogicalPlan::TableScan(mut scan) = node else { return Ok(self.rename_hidden(node)) };
        let shape = Shape {
            schema: scan.source.schema(),
            constraints: scan.source.constraints().cloned(),
            takes_filters: provider_of(&scan).is_some_and(|table| table.is::<Spool>()),
        };
        let slot = provider_as_source(Arc::new(Slot { idx: self.0.len(), shape: shape.clone() }));
        self.0.push((std::mem::replace(&mut scan.source, slot), shape));
        Ok(Transformed::yes(LogicalPlan::TableScan(scan)))
    }

    /// A table of one statement, such as a data frame, has a new number each time. Only its alias
    /// refers to that name, so the number of its slot can replace it.
    fn rename_hidden(&self, mut node: LogicalPlan) -> Transformed<LogicalPlan> {
        let LogicalPlan::SubqueryAlias(alias) = &mut node else { return Transformed::no(node) };
        let LogicalPlan::TableScan(scan) = alias.input.as_ref() else {
            return Transformed::no(node);
        };
        let number = scan.table_name.table().strip_prefix(HIDDEN);
        if number.is_none_or(|number| number.parse::<u64>().is_err()) || !scan.filters.is_empty() {
            return Transformed::no(node);
        }
        let table_name = TableReference::bare(format!("{HIDDEN}slot_{}", self.0.len() - 1));
        let schema = scan.projected_schema.as_ref().clone().replace_qualifier(table_name.clone());
        let renamed = TableScan { table_name, projected_schema: Arc::new(schema), ..scan.clone() };
        alias.input = Arc::new(LogicalPlan::TableScan(renamed));
        Transformed::yes(node)
    }

    pub(super) fn put_back(&self, node: LogicalPlan) -> Transformed<LogicalPlan> {
        let LogicalPlan::TableScan(mut scan) = node else { return Transformed::no(node) };
        if let Some(slot) = provider_of(&scan).and_then(|table| table.downcast_ref::<Slot>()) {
            scan.source = Arc::clone(&self.0[slot.idx].0);
        }
        Transformed::yes(LogicalPlan::TableScan(scan))
    }

    pub(super) fn shapes(&self) -> Vec<Shape> {
        self.0.iter().map(|(_, shape)| shape.clone()).collect()
    }
}

#[derive(Debug)]
struct Slot {
    idx: usize,
    shape: Shape,
}

impl TableProvider for Slot {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.shape.schema)
    }

    fn constraints(&self) -> Option<&Constraints> {
        self.shape.constraints.as_ref()
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    fn supports_filters_pushdown(
        &self,
        filters: &[&Expr],
    ) -> Result<Vec<TableProviderFilterPushDown>> {
        let support = match self.shape.takes_filters {
            true => TableProviderFilterPushDown::Inexact,
            false => TableProviderFilterPushDown::Unsupported,
        };
        Ok(vec![support; filters.len()])
    }

    forward_scan!(Slot);
}

impl Slot {
    async fn plan_scan(
        &self,
        _: &dyn Session,
        _: Option<&Vec<usize>>,
        _: &[Expr],
        _: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        internal_err!("slot {} of a cached plan has no table", self.idx)
    }
}
