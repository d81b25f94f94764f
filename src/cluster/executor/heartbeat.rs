//! An executor's side of the `Watch` request, which `scheduler/dispatch.rs` describes.
//!
//! Once it has registered, an executor outlives its scheduler: it reconnects until it is stopped.

use std::io::Write;
use std::time::{Duration, Instant};

use swath_common::error::{Error, ErrorCode, Result};
use tonic::transport::Channel;

use super::state::ExecutorState;
use super::task_errors::Stop;
use crate::network::flight_actions::{ActionRequest, ActionResponse, Watch, connect, send_action};
use crate::network::key::Key;
use crate::network::tls::{NOT_A_PEER_HINT, is_key_mismatch};
use crate::network::version;

/// Limit (Cluster): Wait of a starting executor for its scheduler
const SCHEDULER_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between two attempts to reach the scheduler.
const RECONNECT_DELAY: Duration = Duration::from_secs(1);
/// The delay between two requests while the first poll is on its way.
const REGISTRATION_DELAY: Duration = Duration::from_millis(20);

/// Waits until a scheduler of this version can be reached.
pub(super) async fn connect_to_scheduler(scheduler: &str, key: &Key) -> Result<Channel> {
    let started = Instant::now();
    while let Err(error) = tokio::net::TcpStream::connect(scheduler).await {
        if started.elapsed() > SCHEDULER_TIMEOUT {
            return Err(Error::data(format!("cannot reach the scheduler at {scheduler}: {error}"))
                .with_code(ErrorCode::ConnectionFailure)
                .hint("start it first: swath scheduler"));
        }
        tokio::time::sleep(RECONNECT_DELAY).await;
    }
    version::check_scheduler(scheduler, key).await?;
    connect(scheduler, key).await.map_err(|cause| {
        if is_key_mismatch(&cause) {
            key.mismatch_error(scheduler)
        } else {
            cannot_register(scheduler, &cause)
        }
    })
}

fn cannot_register(scheduler: &str, cause: &str) -> Error {
    Error::data(format!("cannot register with the scheduler at {scheduler}: {cause}"))
        .with_code(ErrorCode::ConnectionFailure)
        .hint(NOT_A_PEER_HINT)
}

/// Runs until the scheduler refuses the executor. `registered` is called when it first accepts it.
pub(super) async fn send_heartbeats(
    executor: &ExecutorState,
    id: &str,
    scheduler: &str,
    channel: Channel,
    registered: impl FnOnce(),
) -> Error {
    let mut registered = Some(registered);
    let mut event_count = 0;
    let mut is_connected = true;
    loop {
        let watch = Watch { executor: id.to_string(), event_count, tasks: executor.tasks() };
        let response = send_action(channel.clone(), &ActionRequest::Watch(watch)).await;
        let cause = match response {
            Ok(ActionResponse::Changes(changes)) if changes.is_registered => {
                executor.stop_tasks(|task| changes.obsolete.contains(&task), &Stop::Canceled);
                if std::mem::replace(&mut event_count, changes.event_count) != event_count {
                    executor.poll_now.notify_one();
                }
                if let Some(registered) = registered.take() {
                    registered();
                }
                is_connected = true;
                continue;
            }
            Ok(_) if registered.is_some() => {
                tokio::time::sleep(REGISTRATION_DELAY).await;
                continue;
            }
            Err(status) if registered.is_some() => {
                return cannot_register(scheduler, status.message());
            }
            Ok(_) => {
                // Its tasks have gone to others, and its next poll registers it again.
                executor.stop_tasks(|_| true, &Stop::Canceled);
                executor.poll_now.notify_one();
                "the scheduler removed the executor".to_string()
            }
            Err(status) => status.message().to_string(),
        };
        if std::mem::take(&mut is_connected) {
            let note =
                format!("note: lost the connection to the scheduler ({cause}); reconnecting");
            let _ = writeln!(std::io::stderr(), "{note}");
        }
        tokio::time::sleep(RECONNECT_DELAY).await;
        if let Err(error) = version::check_scheduler(scheduler, &executor.key).await {
            return error;
        }
    }
}
