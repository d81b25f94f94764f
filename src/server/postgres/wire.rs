//! Message framing: buffered reading and writing with size and time limits.

use std::time::Duration;

use bytes::{Buf, BytesMut};
use pgwire::messages::response::{ErrorResponse, NoticeResponse};
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage, ProtocolVersion};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::error::{ClientError, Result, printable, sqlstate};
use crate::listener::Socket;

/// The output is sent whenever it has grown to this size.
pub(super) const FLUSH_BYTES: usize = 128 << 10;

/// The largest message before the login.
const LOGIN_MESSAGE_BYTES: usize = 10_000;

const READ_BYTES: usize = 8 << 10;

/// How long a client has to take the error that ends its connection.
const CLOSE_WAIT: Duration = Duration::from_secs(1);

pub(super) struct Wire {
    socket: Box<dyn Socket>,
    input: BytesMut,
    pub output: BytesMut,
    context: DecodeContext,
    message_bytes: usize,
    write_timeout: Duration,
}

pub(super) struct Received {
    pub message: PgWireFrontendMessage,
    /// False if its SQL is not UTF-8, which the decoder has replaced silently.
    pub is_valid_text: bool,
}

impl Wire {
    pub(super) fn new(socket: Box<dyn Socket>, write_timeout: Duration) -> Self {
        let mut context = DecodeContext::default();
        context.protocol_version = ProtocolVersion::PROTOCOL3_0;
        context.awaiting_frontend_ssl = false;
        let (input, output) = (BytesMut::new(), BytesMut::new());
        Wire { socket, input, output, context, message_bytes: LOGIN_MESSAGE_BYTES, write_timeout }
    }

    pub(super) fn set_message_limit(&mut self, bytes: usize) {
        self.message_bytes = bytes;
    }

    /// Whether the next message has arrived and is a Sync.
    pub(super) fn is_sync_next(&mut self) -> bool {
        if self.input.is_empty() {
            // The last read may have ended between two messages. The next one reports a disconnect.
            let _ = futures::FutureExt::now_or_never(self.read_more());
        }
        self.input.first() == Some(&b'S')
    }

    /// Reads the next message. Dropping the future loses nothing.
    pub(super) async fn receive(&mut self) -> Result<Received> {
        loop {
            if let Some(received) = self.decode()? {
                self.context.awaiting_frontend_startup = false;
                return Ok(received);
            }
            // An empty buffer keeps its largest allocation, of which `capacity` shows only the
            // rest.
            for buffer in [&mut self.input, &mut self.output] {
                if buffer.is_empty() {
                    *buffer = BytesMut::new();
                }
            }
            self.read_more().await?;
        }
    }

    fn decode(&mut self) -> Result<Option<Received>> {
        // The startup message has no type byte.
        let start = usize::from(!self.context.awaiting_frontend_startup);
        let Some(mut header) = self.input.get(start..start + 4) else { return Ok(None) };
        let len = header.get_u32() as usize;
        if len > self.message_bytes {
            let limit = self.message_bytes;
            let message = format!("a message of {len} bytes exceeds the limit of {limit} bytes");
            return Err(ClientError::new(sqlstate::LIMIT_EXCEEDED, message)
                .hint("the limit is set with --max-message-size when the server starts")
                .fatal());
        }
        let Some(frame) = self.input.get(..start + len) else { return Ok(None) };
        // The decoder would drop what follows a NUL, and a statement would run without its end.
        let is_terminated = match frame {
            [b'Q', _, _, _, _, body @ ..] => {
                memchr::memchr(0, body).is_some_and(|end| end + 1 == body.len())
            }
            [b'P', _, _, _, _, body @ ..] => memchr::memchr_iter(0, body).nth(1).is_some(),
            _ => true,
        };
        if !is_terminated {
            return Err(protocol_violation("a query must end with its only NUL character"));
        }
        let is_valid_text = match frame {
            [b'Q' | b'P', _, _, _, _, body @ ..] => {
                body.split(|byte| *byte == 0).take(2).all(|text| str::from_utf8(text).is_ok())
            }
            _ => true,
        };
        match PgWireFrontendMessage::decode(&mut self.input, &self.context) {
            Ok(Some(message)) => Ok(Some(Received { message, is_valid_text })),
            Ok(None) => Err(protocol_violation("the message is too short")),
            Err(error) => Err(protocol_violation(&error.to_string())),
        }
    }

    async fn read_more(&mut self) -> Result<()> {
        self.input.reserve(READ_BYTES);
        match self.socket.read_buf(&mut self.input).await {
            Ok(0) | Err(_) => Err(disconnected()),
            Ok(_) => Ok(()),
        }
    }

    /// Runs work until it ends or the client disconnects.
    pub(super) async fn while_connected<T>(
        &mut self,
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                result = &mut work => return result,
                read = self.read_more(), if self.input.len() < self.message_bytes => read?,
            }
        }
    }

    /// Appends a message to the output.
    pub(super) fn send(&mut self, message: &impl Message) -> Result<()> {
        let start = self.output.len();
        message.encode(&mut self.output).map_err(|error| {
            self.output.truncate(start);
            ClientError::new(sqlstate::LIMIT_EXCEEDED, format!("cannot send a message: {error}"))
        })
    }

    pub(super) fn send_error(&mut self, error: &ClientError) {
        let severity = if error.is_fatal { "FATAL" } else { "ERROR" };
        let _ = self.send(&ErrorResponse::new(fields(severity, error)));
    }

    pub(super) fn send_notice(&mut self, severity: &str, notice: &ClientError) {
        let _ = self.send(&NoticeResponse::new(fields(severity, notice)));
    }

    /// Writes the output to the socket. Dropping the future loses nothing.
    pub(super) async fn flush(&mut self) -> Result<()> {
        while !self.output.is_empty() {
            let write = self.socket.write_buf(&mut self.output);
            if !matches!(tokio::time::timeout(self.write_timeout, write).await, Ok(Ok(1..))) {
                return Err(disconnected());
            }
        }
        let flushed = tokio::time::timeout(self.write_timeout, self.socket.flush()).await;
        flushed.ok().and_then(Result::ok).ok_or_else(disconnected)
    }

    /// Closes the connection, after reporting the cause if there is one.
    pub(super) async fn close(mut self, cause: Option<ClientError>) {
        if let Some(error) = cause {
            self.send_error(&error.fatal());
        }
        let close = async {
            self.flush().await.ok()?;
            self.socket.shutdown().await.ok()?;
            // Closing a socket with unread input resets it, and the client would miss the error.
            tokio::io::copy(&mut self.socket, &mut tokio::io::sink()).await.ok()
        };
        let _ = tokio::time::timeout(CLOSE_WAIT, close).await;
    }
}

fn fields(severity: &str, error: &ClientError) -> Vec<(u8, String)> {
    let fields = [
        (b'S', severity.to_string()),
        (b'V', severity.to_string()),
        (b'C', error.sqlstate.to_string()),
        (b'M', printable(&error.message)),
        (b'D', printable(&error.details.join("\n"))),
        (b'H', printable(&error.hints.join("\n"))),
        (b'P', error.position.map(|position| position.to_string()).unwrap_or_default()),
        // JDBC and asyncpg prepare a statement again if the error names this routine.
        (b'R', if error.is_stale { "RevalidateCachedQuery" } else { "" }.to_string()),
    ];
    fields.into_iter().filter(|(_, text)| !text.is_empty()).collect()
}

pub(super) fn protocol_violation(cause: &str) -> ClientError {
    ClientError::new(sqlstate::PROTOCOL_VIOLATION, format!("invalid message: {cause}")).fatal()
}

fn disconnected() -> ClientError {
    ClientError::new(sqlstate::CONNECTION_FAILURE, "the connection was lost").fatal()
}
