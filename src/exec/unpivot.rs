//! UNPIVOT: each input batch becomes one batch for each value column. Arrays are copied only to
//! drop the rows of NULL values, and nothing is held between input batches.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use datafusion::arrow::compute::{cast, filter_record_batch, is_not_null};
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::coop::cooperative;
use datafusion::physical_plan::metrics::{BaselineMetrics, ExecutionPlanMetricsSet, MetricsSet};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::values::dictionary_codes::Codes;

/// The operator. Its input ends with one column for each label. In its output, the label and the
/// value take their place.
#[derive(Debug, Clone)]
pub struct UnpivotExec {
    input: Arc<dyn ExecutionPlan>,
    labels: ArrayRef,
    keeps_nulls: bool,
    properties: Arc<PlanProperties>,
    metrics: ExecutionPlanMetricsSet,
}

impl UnpivotExec {
    pub fn new(
        input: Arc<dyn ExecutionPlan>,
        schema: SchemaRef,
        labels: ArrayRef,
        keeps_nulls: bool,
    ) -> Self {
        let input_properties = input.properties();
        let properties = Arc::new(PlanProperties::new(
            EquivalenceProperties::new(schema),
            Partitioning::UnknownPartitioning(input_properties.partitioning.partition_count()),
            input_properties.emission_type,
            input_properties.boundedness,
        ));
        UnpivotExec {
            input,
            labels,
            keeps_nulls,
            properties,
            metrics: ExecutionPlanMetricsSet::new(),
        }
    }

    pub fn without_nulls(&self) -> Self {
        UnpivotExec { keeps_nulls: false, ..self.clone() }
    }

    /// The rows for one label, if there are any. `dictionary` has the labels as string views.
    fn rows_of(
        &self,
        batch: &RecordBatch,
        label: usize,
        dictionary: &ArrayRef,
    ) -> Result<Option<RecordBatch>> {
        let other_count = batch.num_columns() - self.labels.len();
        let positions: Vec<usize> = (0..other_count).chain([other_count + label]).collect();
        let mut rows = batch.project(&positions)?;
        let values = batch.column(other_count + label);
        if !self.keeps_nulls && values.logical_null_count() > 0 {
            rows = filter_record_batch(&rows, &is_not_null(values)?)?;
        }
        let len = rows.num_rows();
        if len == 0 {
            return Ok(None);
        }
        let repeated = ScalarValue::try_from_array(&self.labels, label)?.to_array_of_size(len)?;
        let codes =
            Codes { dictionary: Arc::clone(dictionary), rows: vec![label as u32; len].into() };
        let coded: ArrayRef = match repeated.as_string_opt::<i32>() {
            Some(strings) => Arc::new(codes.attach_to_utf8(strings)),
            None => codes.attach(repeated),
        };
        let mut columns = rows.columns().to_vec();
        columns.insert(other_count, coded);
        Ok(Some(RecordBatch::try_new(self.schema(), columns)?))
    }
}

impl DisplayAs for UnpivotExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl ExecutionPlan for UnpivotExec {
    fn name(&self) -> &'static str {
        "UnpivotExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> Result<TreeNodeRecursion>,
    ) -> Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let (input, labels) = (children.swap_remove(0), Arc::clone(&self.labels));
        Ok(Arc::new(UnpivotExec::new(input, self.schema(), labels, self.keeps_nulls)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let metrics = BaselineMetrics::new(&self.metrics, partition);
        let dictionary = cast(&self.labels, &DataType::Utf8View)?;
        let shared = (self.clone(), dictionary, metrics.elapsed_compute().clone());
        let unpivot = move |batch: RecordBatch| {
            let (operator, dictionary, compute_time) = shared.clone();
            stream::iter((0..dictionary.len()).filter_map(move |label| {
                let _timer = compute_time.timer();
                operator.rows_of(&batch, label, &dictionary).transpose()
            }))
        };
        let input = self.input.execute(partition, context)?;
        let batches: stream::BoxStream<'static, Result<RecordBatch>> = input
            .map_ok(unpivot)
            .try_flatten()
            .inspect_ok(move |batch| metrics.record_output(batch.num_rows()))
            .boxed();
        Ok(Box::pin(cooperative(RecordBatchStreamAdapter::new(self.schema(), batches))))
    }

    fn metrics(&self) -> Option<MetricsSet> {
        Some(self.metrics.clone_inner())
    }
}
