//! Listen and advertise addresses, shared by the scheduler and the executor process.

use std::net::{IpAddr, SocketAddr};

use swath_common::error::{Error, Result};

/// A scheduler or executor that has started.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Running {
    /// The address that it listens on.
    pub address: SocketAddr,
}

/// The host name at which other processes reach a scheduler or an executor.
pub(crate) fn advertised_host(advertise: Option<&str>, listen: IpAddr) -> Result<String> {
    match advertise {
        Some(name) => Ok(name.to_string()),
        None if listen.is_ipv6() && !listen.is_unspecified() => Ok(format!("[{listen}]")),
        None if listen.is_unspecified() => {
            Err(Error::usage(format!("cannot advertise the wildcard address {listen}"))
                .hint("use --advertise HOST to give the name that other machines connect to"))
        }
        None => Ok(listen.to_string()),
    }
}
