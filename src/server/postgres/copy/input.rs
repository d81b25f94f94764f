//! COPY FROM STDIN. All rows are received first, and one INSERT then adds them. So a COPY is
//! atomic, and a slow sender holds neither a slot of the queue nor the table's write lock.

use std::sync::Arc;

use datafusion::catalog::streaming::StreamingTable;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::copy::CopyInResponse;
use swath_engine::Params;
use tokio::task::block_in_place;

use super::format::{CopyFormat, Kind};
use super::spool::{Spool, io_error};
use crate::error::{ClientError, Result, sqlstate};
use crate::postgres::connection::Connection;
use crate::postgres::portal::Portal;
use crate::postgres::query::Query;
use crate::postgres::values::types;
use crate::postgres::wire::protocol_violation;

/// The name of the received rows while they are inserted.
pub(super) const TABLE: &str = "swath_copy_stdin";

/// How much input is converted at once.
const CHUNK_BYTES: usize = 512 << 10;

#[derive(Debug)]
pub(crate) struct CopyIn {
    /// Selects the columns that get values.
    pub(super) target: Query,
    pub(super) insert: Query,
    pub(super) format: CopyFormat,
}

impl Connection {
    /// Returns the command tag.
    pub(in crate::postgres) async fn copy_in(
        &mut self,
        copy: &CopyIn,
        portal: &mut Portal,
    ) -> Result<String> {
        self.check_transaction_mode(self.client.authorize(&copy.insert.statement)?)?;
        let target = self.describe_with(&copy.target, &Params::new()).await?;
        let file = self.client.session.temporary_file().map_err(io_error)?;
        let zone = self.settings.lock().time_zone()?;
        let spool = Spool::new(file, &target, &copy.format, zone)?;
        let is_binary = copy.format.kind == Kind::Binary;
        let count = types::column_count(&spool.columns)?;
        let formats = vec![i16::from(is_binary); spool.columns.len()];
        let execution = self.new_execution();
        self.wire.send(&CopyInResponse::new(i8::from(is_binary), count, formats))?;
        self.wire.flush().await?;
        let rows = execution.canceller().until_canceled(self.receive_rows(spool)).await?;
        drop(execution);
        self.client.session.register_table(TABLE, Arc::new(rows))?;
        let tag = self.run_without_rows(&copy.insert, portal).await;
        self.client.session.deregister(TABLE);
        Ok(tag?.replace("INSERT 0", "COPY"))
    }

    async fn receive_rows(&mut self, mut spool: Spool<'_>) -> Result<StreamingTable> {
        let row_bytes_max = self.client.server.limits.message_bytes;
        let (mut input, mut wanted) = (Vec::new(), CHUNK_BYTES);
        loop {
            match self.receive().await?.message {
                Frontend::CopyData(part) => input.extend_from_slice(&part.data),
                Frontend::CopyDone(_) => return block_in_place(|| spool.finish(input)),
                Frontend::CopyFail(failure) => {
                    let message = format!("the client ended the COPY: {:.200}", failure.message);
                    return Err(ClientError::new(sqlstate::QUERY_CANCELED, message));
                }
                // A client may send them after Execute, before it knows that this is a COPY.
                Frontend::Flush(_) | Frontend::Sync(_) => {}
                _ => return Err(protocol_violation("expected the data of COPY")),
            }
            if input.len() < wanted {
                continue;
            }
            block_in_place(|| spool.append(&mut input))?;
            if input.len() > row_bytes_max {
                let message = format!("a row exceeds the limit of {row_bytes_max} bytes");
                return Err(spool
                    .locate(ClientError::new(sqlstate::LIMIT_EXCEEDED, message))
                    .hint("the limit is set with --max-message-size when the server starts"));
            }
            // An incomplete row is read again from its start, which must not take quadratic time.
            wanted = CHUNK_BYTES.max(2 * input.len());
        }
    }
}
