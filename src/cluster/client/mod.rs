//! Cluster client: submits a plan to the scheduler as a job and fetches the rows from executors.
//!
//! This file holds the connection and the requests to the scheduler and the executors.

mod errors;
pub(crate) mod fetch;
mod job;
mod job_queue;
mod monitor;
pub(crate) mod operator;
pub(crate) mod placed_job;
mod quote_states;
mod requests;
mod status;
pub(crate) mod verify;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ballista_core::serde::protobuf::scheduler_grpc_client::SchedulerGrpcClient;
use parking_lot::Mutex;
use swath_common::error::{Error, Result};
use tonic::transport::Channel;

use self::errors::unexpected_reply;
pub use self::job::JobClient;
pub(crate) use self::job::JobOutput;
use self::status::StatementLabel;
use super::MESSAGE_LEN_MAX;
use super::codec::Codec;
use super::codec::file_version::FileVersion;
use super::network::flight_actions::{
    ActionRequest, ActionResponse, Member, WriteAccess, connect, send_action,
};
use super::network::key::Key;

/// The longest interval between two status requests.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(100);
/// How long executors may take to register with a restarted scheduler.
/// Limit (Cluster): Wait of a new statement for executors that its client has seen before
const REREGISTER_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a statement waits for the scheduler to cancel its job or to delete its result.
const CLEANUP_TIMEOUT: Duration = Duration::from_secs(2);
/// The approximate size of the sample of objects that each executor checks before a statement runs.
const OBJECT_SAMPLE_SIZE: usize = 32;
/// The same for local files.
const FILE_SAMPLE_SIZE: usize = 1000;
/// An executor that takes longer to answer is ignored. It may be paused, and its tasks check again.
const EXECUTOR_REPLY_TIMEOUT: Duration = Duration::from_secs(3);

/// A client's handle to a cluster. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
    /// For `--verify-local`: the fraction of a statement's files that also runs locally.
    verify_fraction: Option<f64>,
    label: Arc<StatementLabel>,
}

struct Inner {
    address: String,
    key: Key,
    codec: Codec,
    channel: Mutex<Option<Channel>>,
    /// Whether the last call of [`Cluster::members`] found any executors.
    had_executors: AtomicBool,
    next_session: AtomicU64,
}

impl Inner {
    fn new(address: String, key: Key) -> Self {
        Inner {
            address,
            key,
            codec: Codec::default(),
            channel: Mutex::default(),
            next_session: AtomicU64::new(0),
            had_executors: AtomicBool::new(false),
        }
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Cluster({})", self.inner.address)
    }
}

type Scheduler = SchedulerGrpcClient<Channel>;

impl Cluster {
    /// Creates a client from a scheduler address such as `df://host:50050`, without connecting.
    ///
    /// # Errors
    /// When the address is invalid.
    pub fn new(address: &str) -> Result<Self> {
        let bare = address.strip_prefix("df://").unwrap_or(address).trim_end_matches('/');
        let fail = || {
            Error::usage(format!("invalid cluster address '{address}'"))
                .hint("use the host and port of the scheduler, for example df://localhost:50050")
        };
        let bare = match bare.rsplit_once(':') {
            Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => {
                bare.to_string()
            }
            None if !bare.is_empty() => format!("{bare}:{}", super::PORT_DEFAULT),
            _ => return Err(fail()),
        };
        if bare.contains(['/', ' ', '@']) {
            return Err(fail());
        }
        let inner = Arc::new(Inner::new(bare, Key::default()));
        Ok(Cluster { inner, verify_fraction: None, label: Arc::default() })
    }

    /// Sets the cluster key that the client presents.
    #[must_use]
    pub fn with_key(self, key: Key) -> Self {
        let inner = Arc::new(Inner::new(self.inner.address.clone(), key));
        Cluster { inner, ..self }
    }

    /// Sets the fraction of each statement's files that also runs locally, for comparison.
    #[must_use]
    pub fn with_verify_fraction(self, fraction: f64) -> Self {
        Cluster { verify_fraction: Some(fraction), ..self }
    }

    pub(super) fn verify_fraction(&self) -> Option<f64> {
        self.verify_fraction
    }

    /// The scheduler's host and port.
    pub fn address(&self) -> &str {
        &self.inner.address
    }

    /// The executors that are registered with the scheduler.
    ///
    /// # Errors
    /// When the scheduler cannot be reached, or is not a swath scheduler.
    pub async fn members(&self) -> Result<Vec<Member>> {
        let started = Instant::now();
        loop {
            let found = self.fetch_executors().await;
            let has_executors = found.as_ref().is_ok_and(|members| !members.is_empty());
            let had_any = self.inner.had_executors.swap(has_executors, Ordering::Relaxed);
            // If the executors have disappeared, wait: they reconnect to a restarted scheduler.
            if has_executors || !had_any || started.elapsed() > REREGISTER_TIMEOUT {
                return found;
            }
            self.inner.had_executors.store(true, Ordering::Relaxed);
            tokio::time::sleep(POLL_INTERVAL_MAX).await;
        }
    }

    async fn fetch_executors(&self) -> Result<Vec<Member>> {
        match self.ask_scheduler(ActionRequest::Members).await? {
            ActionResponse::Members(members) => Ok(members),
            _ => Err(unexpected_reply("the list of executors")),
        }
    }

    /// Checks that all executors see the same versions of files as the client.
    async fn check_files(&self, files: &[&FileVersion]) -> Result<()> {
        let members = self.members().await?;
        if files.is_empty() {
            return Ok(());
        }
        // A sample is enough, since a task checks the version of each file that it opens.
        let size =
            if files.iter().all(|it| it.is_object) { OBJECT_SAMPLE_SIZE } else { FILE_SAMPLE_SIZE };
        let step = (files.len() / size).max(1);
        let sample = files.iter().step_by(step).map(|file| FileVersion::clone(file)).collect();
        // A lost executor does not respond. The scheduler will notice, and assign it no tasks.
        let responses = self.ask_executors(&members, &ActionRequest::CheckFiles(sample)).await;
        let missing = responses.into_iter().find_map(|response| match response {
            ActionResponse::Missing(missing) => missing,
            _ => None,
        });
        let Some((error, count)) = missing else { return Ok(()) };
        Err(match count {
            0 | 1 => error,
            _ if step > 1 => error.hint("the same applies to other files"),
            _ => {
                let others = swath_common::units::format_counted(count - 1, "other file");
                error.hint(format!("the same applies to {others}"))
            }
        })
    }

    /// Whether all executors may create files in a directory, which they see if it `must_exist`.
    ///
    /// # Errors
    /// When the scheduler cannot be reached.
    pub async fn check_write(&self, location: &str, must_exist: bool) -> Result<WriteAccess> {
        let request = ActionRequest::CheckWrite { location: location.to_string(), must_exist };
        let responses = self.ask_executors(&self.members().await?, &request).await;
        let answers = Vec::from_iter(responses.into_iter().filter_map(|response| match response {
            ActionResponse::WriteAccess(access) => Some(access),
            _ => None,
        }));
        let writes_anywhere = answers.iter().any(|it| !matches!(it, WriteAccess::Disabled(_)));
        Ok(match answers.into_iter().find(|it| *it != WriteAccess::Allowed) {
            Some(WriteAccess::Disabled(reason)) if writes_anywhere => WriteAccess::Refused(reason),
            Some(obstacle) => obstacle,
            None if writes_anywhere => WriteAccess::Allowed,
            None => WriteAccess::Disabled("no executor has answered".to_string()),
        })
    }

    /// Sends a request to all executors concurrently, and ignores those that fail.
    async fn ask_executors(
        &self,
        members: &[Member],
        request: &ActionRequest,
    ) -> Vec<ActionResponse> {
        let calls = members
            .iter()
            .map(|member| async move { self.ask_executor(&member.address(), request).await });
        futures::future::join_all(calls).await.into_iter().flatten().collect()
    }

    /// `None` if it does not answer in time.
    async fn ask_executor(&self, address: &str, request: &ActionRequest) -> Option<ActionResponse> {
        let call = async {
            let channel = connect(address, &self.inner.key).await.ok()?;
            send_action(channel, request).await.ok()
        };
        tokio::time::timeout(EXECUTOR_REPLY_TIMEOUT, call).await.ok()?
    }

    async fn ask_scheduler(&self, request: ActionRequest) -> Result<ActionResponse> {
        let channel = self.channel().await?;
        send_action(channel, &request).await.map_err(|status| self.status_error(&status))
    }

    async fn channel(&self) -> Result<Channel> {
        let cached = self.inner.channel.lock().clone();
        if let Some(channel) = cached {
            return Ok(channel);
        }
        let channel = connect(&self.inner.address, &self.inner.key).await;
        let channel = channel.map_err(|cause| self.connect_error(&cause))?;
        *self.inner.channel.lock() = Some(channel.clone());
        Ok(channel)
    }

    /// Calls the scheduler from a destructor. The runtime may be shutting down, so the call gets a
    /// thread and a connection of its own, and the caller waits briefly for it.
    fn call_from_drop<F: Future<Output = ()>>(
        &self,
        call: impl FnOnce(Scheduler) -> F + Send + 'static,
    ) {
        let inner = Arc::clone(&self.inner);
        let (sender, receiver) = std::sync::mpsc::channel();
        let thread = std::thread::Builder::new().name("swath-cleanup".into()).spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            if let Ok(runtime) = runtime {
                let called = async {
                    if let Ok(channel) = connect(&inner.address, &inner.key).await {
                        call(SchedulerGrpcClient::new(channel)).await;
                    }
                };
                let _ =
                    runtime.block_on(async { tokio::time::timeout(CLEANUP_TIMEOUT, called).await });
            }
            let _ = sender.send(());
        });
        if thread.is_ok() {
            let _ = receiver.recv_timeout(CLEANUP_TIMEOUT);
        }
    }

    fn had_executors(&self) -> bool {
        self.inner.had_executors.load(Ordering::Relaxed)
    }

    async fn scheduler(&self) -> Result<Scheduler> {
        let channel = self.channel().await?;
        Ok(SchedulerGrpcClient::new(channel)
            .max_encoding_message_size(MESSAGE_LEN_MAX)
            .max_decoding_message_size(MESSAGE_LEN_MAX))
    }
}
