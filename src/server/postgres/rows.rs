//! Streaming of rows to the client. At most one batch and one output buffer are held.

use arrow::array::RecordBatch;
use bytes::{BufMut, BytesMut};

use super::connection::Connection;
use super::copy::CopyWriter;
use super::values::encode::{Encoder, with_length};
use super::values::reader::Reader;
use super::values::types::{Column, Formats};
use super::wire::FLUSH_BYTES;
use crate::error::{ClientError, Result, sqlstate};
use crate::execution::Execution;

/// The rows of a running query.
pub(super) struct Rows {
    pub execution: Execution,
    pub columns: Vec<Column>,
    /// The columns of the current batch.
    readers: Vec<Reader>,
    unread: std::ops::Range<usize>,
    is_exhausted: bool,
    reported_losses: Vec<String>,
}

pub(super) enum RowFormat<'a> {
    Data(&'a Formats),
    Copy(&'a mut CopyWriter),
    Skip,
}

impl Rows {
    pub(super) fn new(execution: Execution, columns: Vec<Column>) -> Self {
        let (readers, reported_losses) = (Vec::new(), Vec::new());
        Rows { execution, columns, readers, unread: 0..0, is_exhausted: false, reported_losses }
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    /// Makes the current row unread again. Returns false before the first row and after the last.
    pub(super) fn step_back(&mut self) -> bool {
        let is_on_row = !self.is_exhausted && self.unread.start > 0;
        self.unread.start -= usize::from(is_on_row);
        is_on_row
    }

    /// Makes a batch the current one.
    pub(super) fn load(&mut self, batch: &RecordBatch) -> Result<()> {
        self.readers = batch.columns().iter().map(Reader::new).collect::<Result<_>>()?;
        self.unread = 0..batch.num_rows();
        Ok(())
    }

    /// Gives the rows the columns that were announced, if that loses nothing.
    pub(super) fn conform(&mut self, announced: &[Column], has_parameters: bool) -> Result<()> {
        self.compare(announced, |actual, announced| actual.converts_to(announced, has_parameters))?;
        self.columns = announced.to_vec();
        Ok(())
    }

    pub(super) fn check_unchanged(&self, announced: &[Column]) -> Result<()> {
        self.compare(announced, Column::eq)
    }

    fn compare(&self, announced: &[Column], fits: impl Fn(&Column, &Column) -> bool) -> Result<()> {
        let mut pairs = self.columns.iter().zip(announced);
        let change = match pairs.find(|(actual, announced)| !fits(actual, announced)) {
            _ if self.columns.len() != announced.len() => {
                format!("it has {} columns instead of {}", self.columns.len(), announced.len())
            }
            Some((actual, announced)) => format!("it has {actual} instead of {announced}"),
            None => return Ok(()),
        };
        let message = format!("the result has changed since it was described: {change}");
        Err(ClientError::new(sqlstate::NOT_SUPPORTED, message)
            .hint("prepare the statement again, or fix the types of its columns with CAST")
            .stale())
    }

    /// Appends rows of the current batch until the output is full. Returns their number.
    fn write(
        &mut self,
        encoder: &mut Encoder,
        format: &mut RowFormat<'_>,
        limit: u64,
        output: &mut BytesMut,
    ) -> Result<u64> {
        let mut count = 0;
        while count < limit && output.len() < FLUSH_BYTES {
            let Some(row) = self.unread.next() else { break };
            let start = output.len();
            let values = self.readers.iter().map(|reader| reader.value(row)).zip(&self.columns);
            let written = match format {
                RowFormat::Data(formats) => message(b'D', output, |output| {
                    output.put_u16(self.columns.len() as u16);
                    values.enumerate().try_for_each(|(idx, (value, column))| {
                        encoder.field(value, column, formats.is_binary(idx), output)
                    })
                }),
                RowFormat::Copy(writer) => {
                    message(b'd', output, |output| writer.write_row(encoder, values, output))
                }
                RowFormat::Skip => Ok(()),
            };
            written.inspect_err(|_| output.truncate(start))?;
            count += 1;
        }
        Ok(count)
    }
}

impl Connection {
    /// Sends up to `limit` rows and the notes so far. Returns the number of rows.
    pub(super) async fn send_rows(
        &mut self,
        rows: &mut Rows,
        mut format: RowFormat<'_>,
        limit: u64,
    ) -> Result<u64> {
        if let RowFormat::Data(formats) = &format {
            formats.check_count(rows.columns.len())?;
        }
        *self.cancel_target.lock() = Some(rows.execution.canceller());
        rows.execution.resume(self.settings.lock().statement_timeout());
        let mut encoder = self.settings.lock().encoder()?;
        let mut count = 0;
        let send = async {
            while count < limit && !rows.is_exhausted {
                if rows.unread.is_empty() {
                    rows.readers.clear();
                    match self.wire.while_connected(rows.execution.next_batch()).await? {
                        Some(batch) => rows.load(&batch)?,
                        None => rows.is_exhausted = true,
                    }
                }
                count +=
                    rows.write(&mut encoder, &mut format, limit - count, &mut self.wire.output)?;
                if self.wire.output.len() >= FLUSH_BYTES {
                    rows.execution.wait_for_client(self.wire.flush()).await?;
                }
            }
            rows.execution.reserve_memory()
        };
        let sent: Result<()> = send.await;
        rows.execution.release_slot();
        self.send_notes(&mut rows.execution);
        for loss in encoder.into_losses() {
            if !rows.reported_losses.contains(&loss) {
                self.warn(&loss);
                rows.reported_losses.push(loss);
            }
        }
        sent.map(|()| count)
    }
}

/// Appends a message whose length is not known in advance.
pub(super) fn message(
    kind: u8,
    output: &mut BytesMut,
    body: impl FnOnce(&mut BytesMut) -> Result<()>,
) -> Result<()> {
    output.put_u8(kind);
    with_length(output, 4, body)
}
