//! Listen and advertise addresses, shared by the scheduler and the executor process.

use std::net::{IpAddr, SocketAddr, TcpListener};

use crate::common::error::{Error, Result};

/// A role that has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Running {
    /// Where it is reached.
    pub address: SocketAddr,
}

/// The host that others reach a role by.
pub(super) fn advertised_host(named: Option<&str>, listen: IpAddr) -> Result<String> {
    match named {
        Some(name) => Ok(name.to_string()),
        None if listen.is_ipv6() && !listen.is_unspecified() => Ok(format!("[{listen}]")),
        None if listen.is_unspecified() => {
            Err(Error::usage(format!("listening on {listen}: by which name do others reach this?"))
                .hint("say it with --advertise HOST"))
        }
        None => Ok(listen.to_string()),
    }
}

/// The port, or a free one for 0: Ballista tells others of it before it listens.
pub(super) fn free_port(host: IpAddr, port: u16) -> Result<u16> {
    let cannot = |error: std::io::Error| {
        Error::usage(format!("cannot listen on {host}:{port}: {error}"))
            .hint("take an address of this machine, and a port that is free; 0 finds one")
    };
    let listener = TcpListener::bind((host, port)).map_err(cannot)?;
    Ok(listener.local_addr().map_err(cannot)?.port())
}
