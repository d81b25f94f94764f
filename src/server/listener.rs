//! The accept loop that both protocols share.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use swath_engine::{Error, Result};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;

use super::client::Shared;
use super::limits::PENDING_LOGINS_MAX;

/// The pause after a failed accept, which usually means that no file descriptor is left.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// A connection, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Unpin + Send + Sync {}

impl<T: AsyncRead + AsyncWrite + Unpin + Send + Sync> Socket for T {}

/// A connection whose client has not logged in yet.
pub(super) struct Accepted {
    pub socket: TcpStream,
    pub peer: SocketAddr,
    /// To be held until the client has logged in. Until then, its task may be aborted.
    pub pending: OwnedSemaphorePermit,
}

struct PendingLogin {
    address: IpAddr,
    /// Gets its only permit back when the login ends.
    ended: Arc<Semaphore>,
    task: JoinHandle<()>,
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
    let mut logins = Vec::new();
    while let Some(accepted) = server.draining.run_until_cancelled(listener.accept()).await {
        let Ok((socket, peer)) = accepted else {
            tokio::time::sleep(RETRY_INTERVAL).await;
            continue;
        };
        let _ = socket.set_nodelay(true);
        make_room(&mut logins);
        let ended = Arc::new(Semaphore::new(1));
        let pending = Arc::clone(&ended).try_acquire_owned().expect("the semaphore is new");
        let task = server.tasks.spawn(serve(Accepted { socket, peer, pending }));
        logins.push(PendingLogin { address: peer.ip(), ended, task });
    }
}

/// If too many logins are pending, drops the oldest one of the address that has the most.
fn make_room(logins: &mut Vec<PendingLogin>) {
    logins.retain(|login| login.ended.available_permits() == 0);
    if logins.len() < PENDING_LOGINS_MAX {
        return;
    }
    let mut counts = HashMap::<IpAddr, usize>::new();
    for login in logins.iter() {
        *counts.entry(login.address).or_default() += 1;
    }
    let most = counts.values().max();
    if let Some(idx) = logins.iter().position(|login| counts.get(&login.address) == most) {
        logins.remove(idx).task.abort();
    }
}
