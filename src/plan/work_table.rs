//! The work table of a recursive CTE: the rows of the previous iteration, or the result so far.
//!
//! A planned scan has no rows. Each iteration replaces it by a copy that has them, so a scan that
//! was moved out of its recursion fails instead of reading the wrong rows.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, project_schema};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_expr::{EquivalenceProperties, Partitioning, PhysicalExpr};
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType, SchedulingType};
use datafusion::physical_plan::memory::MemoryStream;
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use swath_common::error::Error;
use swath_common::forward_scan;

use super::using_key::has_key;

type Plan = Arc<dyn ExecutionPlan>;

/// The iterations whose rows a scan returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Iterations {
    Previous,
    /// `recurring.name`
    All,
}

/// The work table of the innermost enclosing recursion with this name.
#[derive(Debug)]
pub struct WorkTable {
    cte_name: Arc<str>,
    schema: SchemaRef,
    iterations: Iterations,
}

impl WorkTable {
    pub fn new(cte_name: &str, schema: SchemaRef, iterations: Iterations) -> Self {
        WorkTable { cte_name: cte_name.into(), schema, iterations }
    }

    /// The same table with other columns.
    pub fn with_schema(&self, schema: SchemaRef) -> Self {
        WorkTable::new(&self.cte_name, schema, self.iterations)
    }
}

impl TableProvider for WorkTable {
    fn schema(&self) -> SchemaRef {
        Arc::clone(&self.schema)
    }

    fn table_type(&self) -> TableType {
        TableType::Temporary
    }

    forward_scan!(WorkTable);
}

impl WorkTable {
    async fn plan_scan(
        &self,
        _state: &dyn Session,
        projection: Option<&Vec<usize>>,
        _filters: &[Expr],
        _limit: Option<usize>,
    ) -> Result<Plan> {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(project_schema(&self.schema, projection)?),
            Partitioning::UnknownPartitioning(1),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        Ok(Arc::new(WorkTableScanExec {
            cte_name: Arc::clone(&self.cte_name),
            iterations: self.iterations,
            projection: projection.cloned(),
            rows: None,
            properties: Arc::new(properties.with_scheduling_type(SchedulingType::Cooperative)),
        }))
    }
}

/// A scan of a work table. It can be executed repeatedly, as the step of a nested recursion is.
#[derive(Debug, Clone)]
pub struct WorkTableScanExec {
    cte_name: Arc<str>,
    pub iterations: Iterations,
    projection: Option<Vec<usize>>,
    rows: Option<Arc<[RecordBatch]>>,
    properties: Arc<PlanProperties>,
}

impl WorkTableScanExec {
    pub fn cte_name(&self) -> &str {
        &self.cte_name
    }

    pub fn with_rows(&self, rows: Arc<[RecordBatch]>) -> Plan {
        Arc::new(WorkTableScanExec { rows: Some(rows), ..self.clone() })
    }
}

impl DisplayAs for WorkTableScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let schema = if self.iterations == Iterations::All { "recurring." } else { "" };
        write!(f, "WorkTableScanExec: name={schema}{}", self.cte_name)
    }
}

impl ExecutionPlan for WorkTableScanExec {
    fn name(&self) -> &'static str {
        "WorkTableScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Plan> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(self: Arc<Self>, _: Vec<Plan>) -> Result<Plan> {
        Ok(self)
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        let Some(rows) = &self.rows else {
            let error = Error::unsupported(format!(
                "a subquery over the recursive CTE `{}` in this position",
                self.cte_name
            ));
            return Err(error.hint("move the subquery to the FROM clause").into());
        };
        // With a key, the operator has other names for the columns.
        let rename = |batch: &RecordBatch| -> Result<RecordBatch> {
            let columns = match &self.projection {
                Some(positions) => {
                    positions.iter().map(|at| Arc::clone(batch.column(*at))).collect()
                }
                None => batch.columns().to_vec(),
            };
            let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
            Ok(RecordBatch::try_new_with_options(self.schema(), columns, &options)?)
        };
        let rows = match rows.first().is_some_and(|batch| has_key(batch.schema_ref())) {
            true => MemoryStream::try_new(
                rows.iter().map(rename).collect::<Result<_>>()?,
                self.schema(),
                None,
            )?,
            false => MemoryStream::try_new(rows.to_vec(), self.schema(), self.projection.clone())?,
        };
        Ok(Box::pin(cooperative(rows)))
    }
}
