//! The scan of a PostgreSQL table: each task runs one binary COPY on a connection of its own.
//!
//! The server sends one message for each row, with a header before the first and a trailer after
//! the last. A result without the trailer is an error.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::DataFusionError;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::Expr;
use datafusion::physical_expr::{EquivalenceProperties, PhysicalExpr};
use datafusion::physical_plan::execution_plan::{Boundedness, EmissionType};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, Partitioning, PlanProperties,
};
use futures::{StreamExt, TryStreamExt, stream};
use swath_common::error::{Detail, Error, ErrorCode, Result};
use swath_common::notes::{Counts, Notes};
use tokio_postgres::CopyOutStream;

use super::connection::{Connection, quote_name};
use super::decode::{Decoder, Fault, MALFORMED, take, take_value};
use super::scales::NumericScales;
use super::snapshot::Snapshot;
use super::table::Column;

/// The signature, no flags, and no extension.
const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// A batch of long values ends after this many bytes.
const BATCH_LEN_MAX_BYTES: usize = 8 << 20;

#[derive(Debug)]
pub(crate) struct Scan {
    pub(crate) snapshot: Arc<Snapshot>,
    pub(crate) shown: String,
    /// What follows FROM.
    pub(crate) relation: String,
    pub(crate) scales: NumericScales,
    /// One for each task.
    pub(crate) queries: Vec<String>,
    pub(crate) schema: SchemaRef,
    pub(crate) columns: Vec<Column>,
    /// Those of the queries, for plans.
    pub(crate) filters: Vec<Expr>,
    pub(crate) limit: Option<usize>,
    pub(crate) notes: Notes,
}

#[derive(Debug)]
pub(crate) struct PostgresScanExec {
    scan: Arc<Scan>,
    properties: Arc<PlanProperties>,
}

impl PostgresScanExec {
    pub(crate) fn new(scan: Scan) -> Self {
        let properties = PlanProperties::new(
            EquivalenceProperties::new(Arc::clone(&scan.schema)),
            Partitioning::UnknownPartitioning(scan.queries.len()),
            EmissionType::Incremental,
            Boundedness::Bounded,
        );
        PostgresScanExec { scan: Arc::new(scan), properties: Arc::new(properties) }
    }
}

/// Whether an operator is a scan that can ask its statement to start again, for a larger scale.
pub fn has_open_scales(node: &Arc<dyn ExecutionPlan>) -> bool {
    let is_open = |column: &Column| column.encoding.has_open_scale();
    node.downcast_ref::<PostgresScanExec>().is_some_and(|it| it.scan.columns.iter().any(is_open))
}

impl DisplayAs for PostgresScanExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Scan { snapshot, shown, queries, columns, filters, limit, .. } = self.scan.as_ref();
        let server = &snapshot.connection.server;
        let tasks = swath_common::units::format_counted(queries.len() as u64, "task");
        write!(f, "Scan postgres {shown} of {server} in {tasks}")?;
        if !columns.is_empty() {
            let names = Vec::from_iter(columns.iter().map(|column| column.name.as_str()));
            write!(f, "; columns {}", names.join(", "))?;
        }
        if !filters.is_empty() {
            let filters = filters.iter().map(|filter| filter.human_display().to_string());
            write!(f, "; filter {}", Vec::from_iter(filters).join(" AND "))?;
        }
        limit.map_or(Ok(()), |count| write!(f, "; limit {count}"))
    }
}

impl ExecutionPlan for PostgresScanExec {
    fn name(&self) -> &'static str {
        "PostgresScanExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn apply_expressions(
        &self,
        _: &mut dyn FnMut(&Arc<dyn PhysicalExpr>) -> datafusion::common::Result<TreeNodeRecursion>,
    ) -> datafusion::common::Result<TreeNodeRecursion> {
        Ok(TreeNodeRecursion::Continue)
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> datafusion::common::Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> datafusion::common::Result<SendableRecordBatchStream> {
        let batch_rows = context.session_config().batch_size();
        let copy = CopyOut::start(Arc::clone(&self.scan), partition);
        let batches = stream::once(copy).map_ok(move |copy| {
            stream::try_unfold(copy, move |mut copy| async move {
                Ok::<_, Error>(copy.next_batch(batch_rows).await?.map(|batch| (batch, copy)))
            })
        });
        let batches = batches.try_flatten().map_err(DataFusionError::from);
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), batches)))
    }
}

/// A running COPY.
struct CopyOut {
    scan: Arc<Scan>,
    connection: Connection,
    messages: Pin<Box<CopyOutStream>>,
    decoders: Vec<Decoder>,
    has_header: bool,
    has_trailer: bool,
}

impl CopyOut {
    async fn start(scan: Arc<Scan>, partition: usize) -> Result<Self> {
        let mut connection = scan.snapshot.join().await?;
        let sql = format!("COPY ({}) TO STDOUT (FORMAT binary)", scan.queries[partition]);
        connection.is_busy = true;
        let messages = connection.client.copy_out(&sql).await;
        let messages = Box::pin(messages.map_err(|error| read_error(&scan, &connection, &error))?);
        let decoders = scan.columns.iter().map(|column| Decoder::new(&column.encoding)).collect();
        Ok(CopyOut { scan, connection, messages, decoders, has_header: false, has_trailer: false })
    }

    async fn next_batch(&mut self, batch_rows: usize) -> Result<Option<RecordBatch>> {
        let mut row_count = 0;
        let mut len_bytes = 0;
        while self.connection.is_busy && row_count < batch_rows && len_bytes < BATCH_LEN_MAX_BYTES {
            match self.messages.next().await {
                Some(Ok(message)) => {
                    len_bytes += message.len();
                    row_count +=
                        self.decode(&message).map_err(|(at, fault)| self.invalid(at, fault))?;
                }
                Some(Err(error)) => return Err(read_error(&self.scan, &self.connection, &error)),
                None if self.has_trailer => self.connection.is_busy = false,
                None => return Err(self.invalid(None, "the result is incomplete")),
            }
        }
        if row_count == 0 {
            return Ok(None);
        }
        self.check_scales()?;
        Counts::bump(&self.scan.notes.counts().rows_read, row_count as u64);
        let schema = &self.scan.schema;
        let columns = self.decoders.iter_mut().zip(schema.fields());
        let columns = columns.map(|(decoder, field)| decoder.finish(field.data_type()));
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        let columns = columns.collect::<Result<_, _>>()?;
        Ok(Some(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?))
    }

    /// Fails if values have more decimal places than their columns, and records how many.
    fn check_scales(&self) -> Result<()> {
        let mut first = None;
        for (position, decoder) in self.decoders.iter().enumerate() {
            if let Some(scale) = decoder.larger_scale() {
                self.scan.scales.raise(
                    &self.scan.relation,
                    &self.scan.columns[position].name,
                    scale,
                );
                first.get_or_insert(position);
            }
        }
        if first.is_none() {
            return Ok(());
        }
        let error = self.invalid(first, "a value has more decimal places than the earlier ones");
        Err(error.with_detail(Detail::LargerScale))
    }

    /// Returns the number of rows in a message. A fault may have the position of its column.
    fn decode(&mut self, mut message: &[u8]) -> Result<usize, (Option<usize>, Fault)> {
        let malformed = (None, MALFORMED);
        if !std::mem::replace(&mut self.has_header, true) {
            message = message.strip_prefix(HEADER).ok_or(malformed)?;
        }
        let mut row_count = 0;
        while !message.is_empty() {
            let count = i16::from_be_bytes(take(&mut message).map_err(|_| malformed)?);
            if count == -1 {
                self.has_trailer = true;
                break;
            }
            if usize::try_from(count) != Ok(self.decoders.len()) {
                return Err(malformed);
            }
            for (position, decoder) in self.decoders.iter_mut().enumerate() {
                let pushed = take_value(&mut message).and_then(|value| decoder.push(value));
                pushed.map_err(|fault| (Some(position), fault))?;
            }
            row_count += 1;
        }
        Ok(row_count)
    }

    fn invalid(&self, position: Option<usize>, fault: Fault) -> Error {
        let origin = format!("{} from {}", self.scan.shown, self.connection.server);
        let Some(Column { name, .. }) = position.map(|at| &self.scan.columns[at]) else {
            return Error::data(format!("cannot read {origin}: {fault}"))
                .with_code(ErrorCode::ConnectionFailure);
        };
        let cast = format!("SELECT {}::text FROM ...", quote_name(name).replace('\'', "''"));
        Error::data(format!("cannot read `{name}` of {origin}: {fault}"))
            .with_code(ErrorCode::NumericOutOfRange)
            .hint(format!("to read it as text: postgres_query('database', '{cast}')"))
    }
}

fn read_error(scan: &Scan, connection: &Connection, error: &tokio_postgres::Error) -> Error {
    connection.error(&format!("read {} from", scan.shown), error)
}
