//! Arrow Flight SQL.
//!
//! A statement starts in GetFlightInfo, so that the announced schema is final and a write needs no
//! DoGet. Its ticket can be redeemed once, in the same session.

mod connection;
mod discovery;
mod framing;
mod listings;
mod login_delay;
mod parameters;
mod portable;
mod results;
mod service;
mod session;
mod status;
mod transaction;
mod type_info;
mod update;

use std::sync::Arc;
use std::time::Duration;

use arrow_flight::flight_service_server::FlightServiceServer;
use tokio::sync::mpsc;
use tonic::service::interceptor::InterceptedService;

use self::discovery::WithDiscovery;
use self::framing::WithRawMessages;
use self::login_delay::WithLoginDelay;
use self::session::Sessions;
use super::client::Shared;
use super::limits::CURSORS_MAX;
use super::listener::accept_all;

/// Pings detect a client that has vanished without closing its connection.
const PING_INTERVAL: Duration = Duration::from_secs(60);

pub(super) async fn serve(listener: std::net::TcpListener, server: Arc<Shared>) {
    let sessions = Arc::new(Sessions::new(Arc::clone(&server)));
    let service = FlightServiceServer::new(WithDiscovery)
        .max_decoding_message_size(server.limits.message_bytes);
    let authenticator = Arc::clone(&sessions);
    // An interceptor runs before the body of a request is read.
    let service = InterceptedService::new(WithRawMessages(service), move |request| {
        authenticator.authenticate(request)
    });
    let service = WithLoginDelay(service, Arc::clone(&server));
    let (sender, mut receiver) = mpsc::channel(1);
    let incoming = futures::stream::poll_fn(move |context| {
        receiver.poll_recv(context).map(|stream| stream.map(Ok::<_, std::io::Error>))
    });
    let transport = tonic::transport::Server::builder()
        .max_concurrent_streams(Some(CURSORS_MAX as u32))
        .http2_keepalive_interval(Some(PING_INTERVAL))
        .http2_keepalive_timeout(Some(PING_INTERVAL));
    let respond = transport.serve_with_incoming(service, incoming);
    let tls = server.tls.as_ref().map(|tls| tls.acceptor("h2"));
    let accept = accept_all(listener, &server, |accepted| {
        connection::supervise(accepted, tls.clone(), sender.clone(), Arc::clone(&server))
    });
    // Each connection is a task of its own, which outlives this one.
    tokio::select! {
        _ = respond => {}
        () = accept => {}
        () = sessions.expire() => {}
    }
}
