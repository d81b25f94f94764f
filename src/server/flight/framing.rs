//! Record batches as gRPC messages that share the buffers of their arrays.
//!
//! The usual way copies each batch twice, into a `FlightData` and then into its encoding. So DoGet
//! attaches ready-made messages to its response, and [`WithRawMessages`] puts them before the body.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll};

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use arrow::ipc::MessageHeader;
use arrow::ipc::writer::{IpcWriteOptions, StreamEncoder};
use arrow_flight::{FlightData, SchemaAsIpc};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::future::{BoxFuture, FutureExt, TryFutureExt};
use futures::{StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyStream, StreamBody};
use parking_lot::Mutex;
use prost::Message as _;
use prost::encoding::{WireType, encode_key, encode_varint};
use tokio::sync::mpsc;
use tonic::body::Body;
use tonic::codegen::Service;

use crate::error::{ClientError, Result, sqlstate};

/// The size that a message should not exceed. Many clients reject more than 4 MiB.
const MESSAGE_BYTES_MAX: usize = 3 << 20;

/// Smaller buffers are copied, because each part of a message becomes a frame of HTTP/2.
const SHARED_BYTES_MIN: usize = 4 << 10;

/// The number of `data_body` in the definition of `FlightData`.
const BODY_FIELD: u32 = 1000;

/// The parts of one or more whole gRPC messages.
pub(super) type RawMessages = Vec<Bytes>;

struct SharedBuffer(arrow::buffer::Buffer);

impl AsRef<[u8]> for SharedBuffer {
    fn as_ref(&self) -> &[u8] {
        self.0.as_slice()
    }
}

pub(super) fn schema_message(schema: &Schema) -> Result<RawMessages> {
    frame(&SchemaAsIpc::new(schema, &IpcWriteOptions::default()).into(), Vec::new())
}

/// Encodes a batch without dictionaries, and splits it until the messages are small enough.
pub(super) fn batch_messages(batch: &RecordBatch, app_metadata: &Bytes) -> Result<RawMessages> {
    let buffers = StreamEncoder::try_new(batch.schema_ref())?.encode(batch)?;
    let mut parts: VecDeque<Bytes> =
        buffers.into_iter().map(SharedBuffer).map(Bytes::from_owner).collect();
    let data_header = loop {
        let header = take_header(&mut parts)
            .ok_or_else(|| ClientError::new(sqlstate::INTERNAL, "cannot encode a batch"))?;
        // The stream begins with the schema, which has no body.
        let kind = arrow::ipc::root_as_message(&header).map(|message| message.header_type());
        if kind.is_ok_and(|kind| kind == MessageHeader::RecordBatch) {
            break header;
        }
    };
    let (row_count, len) = (batch.num_rows(), parts.iter().map(Bytes::len).sum::<usize>());
    let count = len.div_ceil(MESSAGE_BYTES_MAX).min(row_count);
    if count <= 1 {
        let data =
            FlightData { data_header, app_metadata: app_metadata.clone(), ..Default::default() };
        return frame(&data, parts.into());
    }
    let (step, mut messages) = (row_count.div_ceil(count), Vec::new());
    for start in (0..row_count).step_by(step) {
        messages.extend(batch_messages(
            &batch.slice(start, step.min(row_count - start)),
            app_metadata,
        )?);
    }
    Ok(messages)
}

/// Removes the header of a message from an IPC stream, where a marker and its length precede it.
fn take_header(parts: &mut VecDeque<Bytes>) -> Option<Bytes> {
    let mut take = |len: usize| {
        let mut taken = BytesMut::with_capacity(len);
        while taken.len() < len {
            let mut part = parts.pop_front()?;
            taken.put(part.split_to(part.len().min(len - taken.len())));
            if !part.is_empty() {
                parts.push_front(part);
            }
        }
        Some(taken.freeze())
    };
    let len = take(8)?.split_off(4).get_u32_le();
    take(len as usize)
}

fn frame(data: &FlightData, body: Vec<Bytes>) -> Result<RawMessages> {
    let body_len: usize = body.iter().map(Bytes::len).sum();
    let mut fields = data.encode_to_vec();
    encode_key(BODY_FIELD, WireType::LengthDelimited, &mut fields);
    encode_varint(body_len as u64, &mut fields);
    let len = i32::try_from(fields.len() + body_len)
        .map_err(|_| ClientError::new(sqlstate::LIMIT_EXCEEDED, "a row is larger than 2 GB"))?;
    let (mut parts, mut small) = (Vec::new(), BytesMut::new());
    // The message is not compressed.
    small.put_u8(0);
    small.put_i32(len);
    small.put_slice(&fields);
    for buffer in body {
        if buffer.len() < SHARED_BYTES_MIN {
            small.put(buffer);
        } else {
            parts.extend([small.split().freeze(), buffer]);
        }
    }
    parts.push(small.freeze());
    parts.retain(|part| !part.is_empty());
    Ok(parts)
}

/// The extension of a response that holds its messages.
#[derive(Clone)]
pub(super) struct RawBody(Arc<Mutex<Option<mpsc::Receiver<RawMessages>>>>);

impl RawBody {
    pub(super) fn new(messages: mpsc::Receiver<RawMessages>) -> Self {
        RawBody(Arc::new(Mutex::new(Some(messages))))
    }
}

/// Sends the [`RawBody`] of a response. The original body follows with the status.
#[derive(Clone)]
pub(super) struct WithRawMessages<S>(pub S);

impl<S, Request> Service<Request> for WithRawMessages<S>
where
    S: Service<Request, Response = http::Response<Body>, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request) -> Self::Future {
        self.0.call(request).map_ok(prepend_raw_messages).boxed()
    }
}

fn prepend_raw_messages(mut response: http::Response<Body>) -> http::Response<Body> {
    let raw = response.extensions_mut().remove::<RawBody>().and_then(|raw| raw.0.lock().take());
    let Some(mut messages) = raw else { return response };
    let parts = stream::poll_fn(move |context| messages.poll_recv(context)).flat_map(stream::iter);
    let frames = parts.map(|part| Ok(Frame::data(part)));
    response.map(|rest| Body::new(StreamBody::new(frames.chain(BodyStream::new(rest)))))
}
