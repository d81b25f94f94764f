//! The parameter values that a client uploads: one column for each parameter.

use arrow::array::RecordBatch;
use arrow_flight::FlightData;
use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::error::FlightError;
use arrow_flight::sql::server::PeekableFlightDataStream;
use datafusion::common::ScalarValue;
use futures::{Stream, StreamExt, TryStreamExt};
use swath_engine::{Param, Params};
use tonic::Status;

use super::session::Prepared;
use crate::error::{ClientError, Result, sqlstate};

/// The batches of an upload. A client that stops sending is cut off after the idle timeout.
pub(super) fn batches(
    upload: PeekableFlightDataStream,
    idle_timeout: std::time::Duration,
) -> impl Stream<Item = Result<RecordBatch>> + Send {
    let messages = futures::stream::unfold(upload, move |mut upload| async move {
        let next = tokio::time::timeout(idle_timeout, upload.next()).await;
        let next =
            next.unwrap_or_else(|_| Some(Err(Status::deadline_exceeded("the upload stalled"))));
        Some((next?.and_then(check_lengths), upload))
    });
    // The first message may hold only the command.
    let messages =
        messages.try_filter(|message| std::future::ready(!message.data_header.is_empty()));
    FlightRecordBatchStream::new_from_flight_data(messages.map_err(FlightError::from)).map_err(
        |error| {
            ClientError::new(
                sqlstate::INVALID_VALUE,
                format!("cannot read the parameters: {error}"),
            )
        },
    )
}

/// Rejects a small message that declares much data, for which the decoder would allocate memory.
fn check_lengths(message: FlightData) -> Result<FlightData, Status> {
    let header = arrow::ipc::root_as_message(&message.data_header).ok();
    let dictionary = || header?.header_as_dictionary_batch()?.data();
    let Some(batch) = header.and_then(|header| header.header_as_record_batch()).or_else(dictionary)
    else {
        return Ok(message);
    };
    if batch.compression().is_some() {
        return Err(Status::invalid_argument("compressed parameters are not supported"));
    }
    // Columns of type NULL have no bytes, and others at least one bit for each value.
    let len_max = 8 * message.data_body.len() as i64 + (1 << 16);
    let mut lengths =
        batch.nodes().into_iter().flatten().map(|node| node.length()).chain([batch.length()]);
    match lengths.all(|len| (0..=len_max).contains(&len)) {
        true => Ok(message),
        false => Err(Status::invalid_argument("an array is longer than its message")),
    }
}

/// The parameters in one row of a batch.
pub(super) fn row(prepared: &Prepared, batch: &RecordBatch, row: usize) -> Result<Params> {
    let keys = &prepared.parameter_keys;
    if batch.num_columns() != keys.len() {
        let (count, given) = (keys.len(), batch.num_columns());
        let message = format!("the statement has {count} parameters, but {given} were bound");
        return Err(ClientError::new(sqlstate::INVALID_VALUE, message));
    }
    // Columns are matched by name if they are named after the parameters, and else by position.
    let by_name =
        keys.iter().map(|key| batch.column_by_name(key).filter(|_| key.parse::<usize>().is_err()));
    let columns =
        by_name.collect::<Option<Vec<_>>>().unwrap_or_else(|| batch.columns().iter().collect());
    let value =
        |column| ScalarValue::try_from_array(column, row).map_err(swath_engine::Error::from);
    keys.iter().zip(columns).map(|(key, column)| Ok((key.clone(), param(value(column)?)))).collect()
}

/// Strings and integers act as literals, which take the type of their context.
fn param(value: ScalarValue) -> Param {
    match value {
        ScalarValue::Utf8(Some(text))
        | ScalarValue::LargeUtf8(Some(text))
        | ScalarValue::Utf8View(Some(text)) => Param::Text(text),
        ScalarValue::Int64(Some(number)) => Param::Integer(number),
        ScalarValue::Null => Param::Null,
        other => Param::Value(other),
    }
}
