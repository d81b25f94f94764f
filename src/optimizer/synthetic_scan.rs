//! Synthetic scans: scans that a rewrite substitutes for a subplan.
//!
//! DataFusion compares scans by name and ignores their sources, and rules merge equal subplans. So
//! within a statement, synthetic scans of different rows must have different names, and none may
//! have the name of a table.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::common::{Column, DFSchema, Result, TableReference};
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Projection, TableScan};
use swath_common::units::HIDDEN;
use swath_exec::shared_subplan::column_name;

/// The identity of a synthetic scan. Each rewrite has one variant and numbers its sources within
/// the statement, so a statement gets the same names in every run.
#[derive(Debug, Clone, Copy)]
pub enum ScanId {
    /// A long VALUES list.
    Values(usize),
    /// A CTE that is computed once.
    Cte(usize),
    /// One use of an aggregate that is computed once.
    Aggregate { number: usize, copy: usize },
    /// One use of a join input that a materialized view has read in advance.
    JoinInput { number: usize, copy: usize },
    /// A subquery or a join input that has run in advance to prune partitions.
    PruningInput(usize),
    /// The small input of a join, whose keys also filter the other input.
    SmallInput(usize),
}

impl ScanId {
    pub(super) fn is_small_input(scan: &TableScan) -> bool {
        let name = scan.table_name.table().strip_prefix(HIDDEN);
        name.is_some_and(|name| name.starts_with("small_input_"))
    }

    pub(super) fn table_name(self) -> TableReference {
        TableReference::bare(match self {
            ScanId::Values(number) => format!("{HIDDEN}values_{number}"),
            ScanId::Cte(number) => format!("{HIDDEN}shared_cte_{number}"),
            ScanId::Aggregate { number, copy } => format!("{HIDDEN}shared_{number}_{copy}"),
            ScanId::JoinInput { number, copy } => format!("{HIDDEN}join_input_{number}_{copy}"),
            ScanId::PruningInput(number) => format!("{HIDDEN}pruning_input_{number}"),
            ScanId::SmallInput(number) => format!("{HIDDEN}small_input_{number}"),
        })
    }
}

/// A scan of the rows of `node`, whose columns have the names that they had.
pub(super) fn scan_in_place_of(
    node: &LogicalPlan,
    id: ScanId,
    table: Arc<dyn TableProvider>,
) -> Result<LogicalPlan> {
    let name = id.table_name();
    let columns = node.schema().iter().enumerate().map(|(idx, (qualifier, field))| {
        Expr::Column(Column::new(Some(name.clone()), column_name(idx)))
            .alias_qualified(qualifier.cloned(), field.name())
    });
    let source = provider_as_source(table);
    let scan = LogicalPlanBuilder::scan(name.clone(), source, None)?;
    // Deriving the schema from the expressions would search the scan for each column.
    let fields = node.schema().iter().zip(scan.schema().fields()).map(|((qualifier, old), new)| {
        (qualifier.cloned(), Arc::new(new.as_ref().clone().with_name(old.name())))
    });
    let schema = DFSchema::new_with_metadata(fields.collect(), scan.schema().metadata().clone())?;
    Projection::try_new_with_schema(columns.collect(), Arc::new(scan.build()?), Arc::new(schema))
        .map(LogicalPlan::Projection)
}
