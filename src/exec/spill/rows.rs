//! Rows on disk. Each batch is a block that can be read alone, so one file holds any number of
//! partitions. A file is deleted with its last block, and is open only while it is written or read.

use std::fs::File;
use std::io::{BufWriter, Read, Seek, SeekFrom, Write};
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions, make_array};
use datafusion::arrow::buffer::Buffer;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::arrow::ipc::reader::StreamDecoder;
use datafusion::arrow::ipc::writer::StreamWriter;
use datafusion::common::{Result, exec_datafusion_err};
use datafusion::execution::TaskContext;
use datafusion::execution::disk_manager::DiskManager;
use datafusion::execution::spill_file::SpillFile;
use datafusion::physical_plan::metrics::SpillMetrics;
use swath_common::string_view::compact;

#[derive(Clone)]
struct Block {
    file: Arc<dyn SpillFile>,
    schema: SchemaRef,
    offset: u64,
    len_bytes: usize,
    row_count: usize,
}

impl Block {
    fn read(&self) -> Result<RecordBatch> {
        let mut file = open(self.file.as_ref())?;
        file.seek(SeekFrom::Start(self.offset))?;
        let mut bytes = Vec::with_capacity(self.len_bytes);
        file.take(self.len_bytes as u64).read_to_end(&mut bytes)?;
        let batch = StreamDecoder::new().decode(&mut Buffer::from_vec(bytes))?;
        let batch = batch.ok_or_else(|| exec_datafusion_err!("a spill file was truncated"))?;
        with_columns(&self.schema, batch.into_parts().1, self.row_count)
    }
}

/// A sequence of batches on disk, which can be read any number of times.
#[derive(Clone, Default)]
pub(crate) struct SpilledRows {
    blocks: Vec<Block>,
}

impl SpilledRows {
    pub(crate) fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    pub(crate) fn row_count(&self) -> usize {
        self.blocks.iter().map(|block| block.row_count).sum()
    }

    /// Their size on disk, and in memory once they are read.
    pub(crate) fn len_bytes(&self) -> usize {
        self.blocks.iter().map(|block| block.len_bytes).sum()
    }

    pub(crate) fn append(&mut self, other: SpilledRows) {
        self.blocks.extend(other.blocks);
    }

    pub(crate) fn into_stream(self) -> super::Batches {
        Box::pin(futures::stream::iter(self.read()))
    }

    /// Each batch as a sequence of its own.
    pub(crate) fn split(self) -> impl Iterator<Item = SpilledRows> + Send {
        self.blocks.into_iter().map(|block| SpilledRows { blocks: vec![block] })
    }

    /// The batches as they were written. The columns of each share one buffer.
    pub(crate) fn read(self) -> impl Iterator<Item = Result<RecordBatch>> + Send {
        self.blocks.into_iter().map(|block| block.read())
    }
}

/// Writes to one spill file, which it creates for the first row.
pub(crate) struct RowWriter {
    disk: Arc<DiskManager>,
    file: Option<(Arc<dyn SpillFile>, BufWriter<File>)>,
    offset: u64,
    metrics: SpillMetrics,
}

impl RowWriter {
    pub(crate) fn new(context: &TaskContext, metrics: SpillMetrics) -> Self {
        let disk = Arc::clone(&context.runtime_env().disk_manager);
        RowWriter { disk, file: None, offset: 0, metrics }
    }

    /// Appends a batch to `rows`. It can be read at once.
    pub(crate) fn write(&mut self, batch: &RecordBatch, rows: &mut SpilledRows) -> Result<()> {
        let (schema, row_count) = (batch.schema(), batch.num_rows());
        if row_count == 0 {
            return Ok(());
        }
        let (file, sink) = match &mut self.file {
            Some(open) => open,
            None => {
                let file = self.disk.create_tmp_file("spilled rows")?;
                let sink = BufWriter::with_capacity(64 << 10, open(file.as_ref())?);
                self.metrics.spill_file_count.add(1);
                self.file.insert((file, sink))
            }
        };
        let columns = batch.columns().iter().map(without_unused_strings).collect::<Result<_>>()?;
        let mut encoder = StreamWriter::try_new(&mut *sink, &schema)?;
        encoder.write(&with_columns(&schema, columns, row_count)?)?;
        encoder.into_inner()?.flush()?;
        let offset = std::mem::replace(&mut self.offset, sink.stream_position()?);
        let len_bytes = (self.offset - offset) as usize;
        self.metrics.spilled_bytes.add(len_bytes);
        self.metrics.spilled_rows.add(row_count);
        rows.blocks.push(Block { file: Arc::clone(file), schema, offset, len_bytes, row_count });
        Ok(())
    }
}

fn open(file: &dyn SpillFile) -> Result<File> {
    let path = file.path().ok_or_else(|| exec_datafusion_err!("a spill file has no path"))?;
    Ok(File::options().read(true).write(true).open(path)?)
}

pub(crate) fn with_columns(
    schema: &SchemaRef,
    columns: Vec<ArrayRef>,
    row_count: usize,
) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(row_count));
    Ok(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?)
}

/// The IPC format would store every buffer that string views point into, also within nested values.
fn without_unused_strings(column: &ArrayRef) -> Result<ArrayRef> {
    if !column.data_type().is_nested() || matches!(column.data_type(), DataType::Union(..)) {
        return Ok(compact(column, 1.1));
    }
    let data = column.to_data();
    let children = data
        .child_data()
        .iter()
        .map(|child| Ok(without_unused_strings(&make_array(child.clone()))?.to_data()));
    let children = children.collect::<Result<_>>()?;
    Ok(make_array(data.into_builder().child_data(children).build()?))
}
