//! Table functions from closures. The closure is called when the statement runs, not when it is
//! planned or described.

use std::fmt::{Debug, Formatter};
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::streaming::StreamingTable;
use datafusion::catalog::{TableFunctionArgs, TableFunctionImpl, TableProvider};
use datafusion::common::{Result as DfResult, ScalarValue};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::streaming::PartitionStream;
use futures::{TryStreamExt, stream};
use swath_common::error::Error;

use super::guard;

type Produce = dyn Fn(&[ScalarValue]) -> Result<Vec<RecordBatch>, String> + Send + Sync;

/// A table function, or with arguments one call of it.
#[derive(Clone)]
pub struct ClosureTable {
    name: String,
    schema: SchemaRef,
    produce: Arc<Produce>,
    arguments: Vec<ScalarValue>,
}

impl ClosureTable {
    /// A table function that calls `produce` with its arguments.
    pub fn new(
        name: &str,
        schema: SchemaRef,
        produce: impl Fn(&[ScalarValue]) -> Result<Vec<RecordBatch>, String> + Send + Sync + 'static,
    ) -> Self {
        let (name, produce) = (name.to_string(), Arc::new(produce));
        ClosureTable { name, schema, produce, arguments: Vec::new() }
    }

    fn batches(&self) -> DfResult<Vec<RecordBatch>> {
        let checked = |batch: RecordBatch| {
            RecordBatch::try_new(Arc::clone(&self.schema), batch.columns().to_vec())
                .map_err(|error| format!("a batch does not have the declared schema: {error}"))
        };
        guard(&self.name, || (self.produce)(&self.arguments)?.into_iter().map(checked).collect())
    }
}

impl Debug for ClosureTable {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}{:?}", self.name, self.arguments)
    }
}

impl TableFunctionImpl for ClosureTable {
    fn call_with_args(&self, args: TableFunctionArgs<'_, '_>) -> DfResult<Arc<dyn TableProvider>> {
        let arguments = args.exprs().iter().map(|expr| expr.as_literal().cloned());
        let arguments = arguments.collect::<Option<Vec<_>>>().ok_or_else(|| {
            Error::sql(format!("the arguments of `{}` must be constants", self.name))
        })?;
        let call: Arc<dyn PartitionStream> = Arc::new(ClosureTable { arguments, ..self.clone() });
        Ok(Arc::new(StreamingTable::try_new(Arc::clone(&self.schema), vec![call])?))
    }
}

impl PartitionStream for ClosureTable {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let call = self.clone();
        let batches = stream::once(async move { call.batches() })
            .map_ok(|batches| stream::iter(batches.into_iter().map(DfResult::<RecordBatch>::Ok)))
            .try_flatten();
        Box::pin(RecordBatchStreamAdapter::new(Arc::clone(&self.schema), batches))
    }
}
