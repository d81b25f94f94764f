//! The accept loop that both protocols share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::client::Shared;
use super::limits::PENDING_LOGINS_MAX;
use crate::{Error, Result};

/// The pause after a failed accept, which usually means that no file descriptor is left.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A connection, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Socket for T {}

/// A connection whose client has not logged in yet.
pub(super) struct Accepted {
    pub socket: TcpStream,
    pub peer: SocketAddr,
    /// To be held until the client has logged in.
    pub pending: OwnedSemaphorePermit,
}

/// Opens a port, and returns it with its actual address.
pub(super) fn bind(address: SocketAddr) -> Result<(std::net::TcpListener, SocketAddr)> {
    let bind = || {
        let listener = std::net::TcpListener::bind(address)?;
        listener.set_nonblocking(true)?;
        let address = listener.local_addr()?;
        Ok((listener, address))
    };
    bind().map_err(|error: std::io::Error| {
        Error::usage(format!("cannot listen on {address}: {error}"))
            .hint("choose another port; port 0 selects a free one")
    })
}

/// Runs `serve` as a task for each connection, until the server begins to shut down.
pub(super) async fn accept_all<F: Future<Output = ()> + Send + 'static>(
    listener: std::net::TcpListener,
    server: &Shared,
    serve: impl Fn(Accepted) -> F,
) {
    let Ok(listener) = TcpListener::from_std(listener) else { return };
    let logins = Arc::new(Semaphore::new(PENDING_LOGINS_MAX));
    let accept = async {
        while let Ok(pending) = Arc::clone(&logins).acquire_owned().await {
            match listener.accept().await {
                Ok((socket, peer)) => {
                    let _ = socket.set_nodelay(true);
                    server.tasks.spawn(serve(Accepted { socket, peer, pending }));
                }
                Err(_) => tokio::time::sleep(RETRY_INTERVAL).await,
            }
        }
    };
    server.draining.run_until_cancelled(accept).await;
}
