//! The PostgreSQL wire protocol, version 3.0.
//!
//! ```text
//! wire -> login -> connection -> extended -> portal -> start -> rows -> values
//!                      |                       |         |
//!                   command      transaction, copy    catalog
//! ```
//!
//! pgwire supplies the messages and SCRAM. The message loop is ours, because it has to enforce the
//! limits and notice a disconnect while a statement runs.

mod catalog;
mod command;
mod connection;
mod copy;
mod extended;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod login;
mod portal;
mod query;
mod rows;
mod settings;
mod start;
mod time_zone;
mod tokens;
mod transaction;
mod values;
mod wire;

use std::sync::Arc;

use self::connection::Connection;
use self::login::Authenticator;
use super::client::Shared;
use super::listener::accept_all;

pub(super) async fn serve(listener: std::net::TcpListener, server: Arc<Shared>) {
    let authenticator = Arc::new(Authenticator::new(Arc::clone(&server)));
    accept_all(listener, &server, |accepted| {
        let authenticator = Arc::clone(&authenticator);
        async move {
            if let Some(login) = authenticator.log_in(accepted).await {
                Connection::serve(login).await;
            }
        }
    })
    .await;
}
