//! Object stores and web servers.

mod mock_store;
mod object_listing;
pub(crate) mod objects;
mod remote_scans;
mod store_client;
mod store_writes;
