//! What the subcommands that listen on a port have in common.

use std::net::{SocketAddr, ToSocketAddrs};

/// Resolves a host and a port. IPv4 is preferred, as most clients do for `localhost`.
pub(super) fn address(text: &str) -> Result<SocketAddr, String> {
    let found: Vec<SocketAddr> =
        text.to_socket_addrs().map_err(|error| error.to_string())?.collect();
    let first = found.iter().find(|address| address.is_ipv4()).or(found.first());
    first.copied().ok_or_else(|| "host not found".to_string())
}
