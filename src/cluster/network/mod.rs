//! How the processes of a cluster reach each other: addresses, encryption and requests.

pub(crate) mod address;
pub(crate) mod flight_actions;
pub(crate) mod key;
pub(crate) mod tls;
pub(crate) mod version;
