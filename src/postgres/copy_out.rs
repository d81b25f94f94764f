//! One binary COPY, as batches.
//!
//! The server sends one message for each row, with a header before the first and a trailer after
//! the last. A result without the trailer is an error.

use std::pin::Pin;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, RecordBatchOptions};
use swath_common::error::{Detail, Error, ErrorCode, Result};
use swath_common::notes::Counts;
use tokio_postgres::CopyOutStream;

use super::connection::quote_name;
use super::decode::{Decoder, Fault, MALFORMED, take, take_value};
use super::rewrites::check_not_rewritten;
use super::scan::Scan;
use super::snapshot::Lease;
use super::table::Column;

/// The signature, no flags, and no extension.
const HEADER: &[u8] = b"PGCOPY\n\xff\r\n\0\0\0\0\0\0\0\0\0";
/// A batch of long values ends after this many bytes.
const BATCH_LEN_MAX_BYTES: usize = 2 << 20;

/// A running COPY.
pub(crate) struct CopyOut {
    scan: Arc<Scan>,
    /// `None` after the last row.
    lease: Option<Lease>,
    /// The connection after the last row, unless it is the first one, which others may await.
    pub(crate) freed: Option<Lease>,
    messages: Pin<Box<CopyOutStream>>,
    rows: RowDecoder,
}

struct RowDecoder {
    columns: Vec<Decoder>,
    has_header: bool,
    has_trailer: bool,
}

impl CopyOut {
    pub(crate) async fn start(scan: Arc<Scan>, range: usize, own: Option<Lease>) -> Result<Self> {
        let query = &scan.queries[range];
        let mut lease = match own {
            Some(lease) => lease,
            None => {
                scan.snapshot.establish().await?;
                scan.snapshot.lease(query, scan.queries.len() > 1).await?
            }
        };
        let sql = format!("COPY ({query}) TO STDOUT (FORMAT binary)");
        let messages = lease.connection().start_copy(&sql).await;
        let messages = messages.map_err(|error| scan.read_error(&error))?;
        let columns = scan.columns.iter().map(|it| Decoder::new(&it.kind.encoding)).collect();
        let rows = RowDecoder { columns, has_header: false, has_trailer: false };
        Ok(CopyOut { scan, lease: Some(lease), freed: None, messages, rows })
    }

    /// Whether it keeps another scan from starting.
    pub(crate) fn is_in_the_way(&self) -> bool {
        self.lease.as_ref().is_some_and(Lease::is_awaited)
    }

    pub(crate) async fn next_batch(&mut self, batch_rows: usize) -> Result<Option<RecordBatch>> {
        let mut row_count = 0;
        let mut len_bytes = 0;
        while row_count < batch_rows
            && len_bytes < BATCH_LEN_MAX_BYTES
            && let Some(lease) = &mut self.lease
        {
            match lease.connection().receive(&mut self.messages).await {
                Some(Ok(message)) => {
                    len_bytes += message.len();
                    let decoded = self.rows.decode(&message);
                    row_count += decoded.map_err(|(at, fault)| self.invalid(at, fault))?;
                }
                Some(Err(error)) => return Err(self.scan.read_error(&error)),
                None => self.finish().await?,
            }
        }
        if row_count == 0 {
            return Ok(None);
        }
        self.check_scales()?;
        Counts::bump(&self.scan.notes.counts().rows_read, row_count as u64);
        let schema = &self.scan.schema;
        let columns = self.rows.columns.iter_mut().zip(schema.fields());
        let columns = columns.map(|(decoder, field)| decoder.finish(field.data_type()));
        let options = RecordBatchOptions::new().with_row_count(Some(row_count));
        let columns = columns.collect::<Result<_, _>>()?;
        Ok(Some(RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)?))
    }

    /// Frees the connection. The query may have read what was not locked beforehand: the tables of
    /// a function, or a partition that was attached since.
    async fn finish(&mut self) -> Result<()> {
        let Scan { snapshot, origin, .. } = self.scan.as_ref();
        if !self.rows.has_trailer {
            return Err(self.invalid(None, "the result is incomplete"));
        }
        let Some(mut lease) = self.lease.take() else { return Ok(()) };
        if origin.is_computed || origin.has_partitions {
            let known = snapshot.locked_relations();
            check_not_rewritten(lease.connection(), &known, &snapshot.findings).await?;
        }
        self.freed = matches!(lease, Lease::Own(_)).then_some(lease);
        Ok(())
    }

    /// Fails if values have more decimal places than their columns, and records how many.
    fn check_scales(&self) -> Result<()> {
        let Scan { snapshot, origin, columns, .. } = self.scan.as_ref();
        let mut first = None;
        for (position, decoder) in self.rows.columns.iter().enumerate() {
            if let Some(scale) = decoder.larger_scale() {
                snapshot.findings.raise_scale(&origin.sql, &columns[position].name, scale);
                first.get_or_insert(position);
            }
        }
        if first.is_none() {
            return Ok(());
        }
        let error = self.invalid(first, "a value has more decimal places than the earlier ones");
        Err(error.with_detail(Detail::LargerScale))
    }

    fn invalid(&self, position: Option<usize>, fault: Fault) -> Error {
        let origin = format!("{} from {}", self.scan.origin.shown, self.scan.snapshot.server());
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

impl RowDecoder {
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
            if usize::try_from(count) != Ok(self.columns.len()) {
                return Err(malformed);
            }
            for (position, decoder) in self.columns.iter_mut().enumerate() {
                let pushed = take_value(&mut message).and_then(|value| decoder.push(value));
                pushed.map_err(|fault| (Some(position), fault))?;
            }
            row_count += 1;
        }
        Ok(row_count)
    }
}
