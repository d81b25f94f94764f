//! A TCP connection of a Flight client. The sessions that have used it are detached when it closes.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, BufWriter, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio::time::Instant;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};
use tonic::transport::server::Connected;

use super::session::FlightSession;
use crate::client::Shared;
use crate::listener::{Accepted, Socket};

/// How often the limits of a connection are checked.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Frames have only 16 kB. Writing each on its own would cost a system call and wake the client.
const WRITE_BYTES: usize = 256 << 10;

pub(super) struct Connection {
    pub peer: SocketAddr,
    pub sessions: Mutex<Vec<Arc<FlightSession>>>,
    /// Its permit as a pending login, and then as a connection unless a session holds that one.
    pub permit: Mutex<Option<OwnedSemaphorePermit>>,
    /// Held while a password waits and is checked, so that a socket tries one at a time.
    pub login_turn: tokio::sync::Mutex<()>,
    /// When the client last took a part of a response.
    last_response: Mutex<Instant>,
}

impl Connection {
    fn detach_sessions(&self) {
        self.sessions.lock().drain(..).for_each(|session| session.detach());
    }
}

impl Drop for Connection {
    /// A login can complete after its socket has closed.
    fn drop(&mut self) {
        self.detach_sessions();
    }
}

/// Hands a connection to the gRPC server, and closes it when a limit is reached.
pub(super) async fn supervise(
    accepted: Accepted,
    tls: Option<TlsAcceptor>,
    grpc: mpsc::Sender<Stream>,
    server: Arc<Shared>,
) {
    let Accepted { socket, peer, pending } = accepted;
    let (limits, started) = (&server.limits, Instant::now());
    let socket: Box<dyn Socket> = match tls {
        Some(tls) => match tokio::time::timeout(limits.login_timeout, tls.accept(socket)).await {
            Ok(Ok(socket)) => Box::new(socket),
            _ => return,
        },
        None => Box::new(socket),
    };
    let (permit, last_response) = (Mutex::new(Some(pending)), Mutex::new(started));
    let connection = Arc::new(Connection {
        peer,
        sessions: Mutex::default(),
        permit,
        login_turn: tokio::sync::Mutex::default(),
        last_response,
    });
    let closed = CancellationToken::new();
    // The listener aborts this task to make room for another login.
    let _on_abort = closed.clone().drop_guard();
    let stream = Stream {
        socket: Box::new(BufWriter::with_capacity(WRITE_BYTES, socket)),
        connection: Arc::clone(&connection),
        closed: Box::pin(closed.clone().cancelled_owned()),
        _on_drop: closed.clone().drop_guard(),
    };
    let watch = async {
        grpc.send(stream).await.ok()?;
        let mut last_use = started;
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            let mut sessions = connection.sessions.lock();
            sessions.retain(|session| session.check_idle(limits.idle_timeout));
            let is_busy = sessions.iter().any(|session| session.is_busy());
            if !sessions.is_empty() {
                last_use = Instant::now();
            }
            // The last response may still be on its way to a slow reader.
            let is_quiet =
                !is_busy && connection.last_response.lock().elapsed() > 4 * CHECK_INTERVAL;
            if last_use.elapsed() > limits.login_timeout
                || server.draining.is_cancelled() && is_quiet
            {
                return Some(());
            }
        }
    };
    closed.run_until_cancelled(watch).await;
    closed.cancel();
    connection.detach_sessions();
}

/// A socket that fails once its connection is to be closed.
pub(super) struct Stream {
    socket: Box<dyn Socket>,
    connection: Arc<Connection>,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
    _on_drop: DropGuard,
}

impl Stream {
    fn check_open(&mut self, context: &mut Context<'_>) -> io::Result<Pin<&mut dyn Socket>> {
        match self.closed.as_mut().poll(context) {
            Poll::Ready(()) => Err(io::ErrorKind::ConnectionAborted.into()),
            Poll::Pending => Ok(Pin::new(self.socket.as_mut())),
        }
    }
}

impl Connected for Stream {
    type ConnectInfo = Arc<Connection>;

    fn connect_info(&self) -> Arc<Connection> {
        Arc::clone(&self.connection)
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.check_open(context)?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        /// The size of a frame with a ping.
        const PING_BYTES: usize = 17;
        let written = self.check_open(context)?.poll_write_vectored(context, slices);
        if matches!(written, Poll::Ready(Ok(len)) if len > PING_BYTES) {
            *self.connection.last_response.lock() = Instant::now();
        }
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.check_open(context)?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.socket.as_mut()).poll_shutdown(context)
    }
}
