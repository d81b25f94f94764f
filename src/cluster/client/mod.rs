//! Cluster client: submits a plan to the scheduler as a job and fetches the rows from executors.
//!
//! This file holds the connection and the requests to the scheduler and the executors.

mod errors;
mod fetch;
mod job;
mod job_queue;
mod monitor;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use ballista_core::serde::protobuf::scheduler_grpc_client::SchedulerGrpcClient;
use datafusion::physical_plan::ExecutionPlan;
use parking_lot::Mutex;
use tonic::transport::Channel;

use self::errors::unexpected_reply;
use super::codec::Codec;
use super::flight_actions::{Answer, Member, Question, ask, connect};
use super::tls::Key;
use super::{MESSAGE_LEN_MAX, scan_codec};
use crate::common::error::{Error, Result};

/// The longest interval between two status requests.
const POLL_LAST: Duration = Duration::from_millis(100);
/// So long executors may take to find a scheduler that was started anew.
const COMEBACK_WAIT: Duration = Duration::from_secs(20);
/// How long a statement waits for the scheduler to cancel its job or to delete its result.
const CLEANUP_WAIT: Duration = Duration::from_secs(2);
/// Of more objects, about so many are looked at by each executor before a statement runs.
const OBJECTS_LOOKED_AT: usize = 32;

/// A cluster as its clients know it: the address of its scheduler. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Cluster {
    inner: Arc<Inner>,
    /// The share of a statement's files that is run here as well, to compare.
    verified_share: Option<f64>,
}

struct Inner {
    address: String,
    key: Key,
    codec: Codec,
    channel: Mutex<Option<Channel>>,
    /// Whether there were executors when it was asked last.
    had_members: AtomicBool,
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
            had_members: AtomicBool::new(false),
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
    /// A cluster by the address of its scheduler, as in `df://host:50050`.
    ///
    /// # Errors
    /// When the text is no address.
    pub(crate) fn new(address: &str) -> Result<Self> {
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
        Ok(Cluster { inner: Arc::new(Inner::new(bare, Key::default())), verified_share: None })
    }

    /// The same cluster, whose processes ask for this key.
    #[must_use]
    pub(crate) fn with_key(self, key: Key) -> Self {
        let inner = Arc::new(Inner::new(self.inner.address.clone(), key));
        Cluster { inner, ..self }
    }

    /// The same cluster, with this share of each statement's files run here as well, to compare.
    #[must_use]
    pub(crate) fn verified(self, share: f64) -> Self {
        Cluster { verified_share: Some(share), ..self }
    }

    /// The share of a statement's files that is run here as well.
    pub(super) fn verified_share(&self) -> Option<f64> {
        self.verified_share
    }

    /// The scheduler's host and port.
    pub(crate) fn address(&self) -> &str {
        &self.inner.address
    }

    /// The executors that the scheduler knows.
    ///
    /// # Errors
    /// When the scheduler cannot be reached, or is none of ours.
    pub(crate) async fn members(&self) -> Result<Vec<Member>> {
        let asked = Instant::now();
        loop {
            let found = self.members_now().await;
            let are_there = found.as_ref().is_ok_and(|members| !members.is_empty());
            let were_there = self.inner.had_members.swap(are_there, Ordering::Relaxed);
            // Executors come back to a scheduler that was started anew.
            if are_there || !were_there || asked.elapsed() > COMEBACK_WAIT {
                return found;
            }
            self.inner.had_members.store(true, Ordering::Relaxed);
            tokio::time::sleep(POLL_LAST).await;
        }
    }

    async fn members_now(&self) -> Result<Vec<Member>> {
        match self.ask_scheduler(Question::Members).await? {
            Answer::Members(members) => Ok(members),
            _ => Err(unexpected_reply("the list of executors")),
        }
    }

    /// Finds out whether all executors see the files of a plan as they were seen here.
    pub(super) async fn check_files(
        &self,
        members: &[Member],
        plan: &Arc<dyn ExecutionPlan>,
    ) -> Result<()> {
        let mut files = scan_codec::files_of(plan);
        if files.is_empty() {
            return Ok(());
        }
        // All see the same objects or none: whoever reads one looks at its state anyway.
        if files.iter().all(|file| file.is_object) && files.len() > OBJECTS_LOOKED_AT {
            let step = files.len() / OBJECTS_LOOKED_AT;
            files = files.into_iter().step_by(step).collect();
        }
        // Who is gone does not answer: the scheduler will notice, and gives it nothing to do.
        let answers = self.ask_members(members, &Question::Look(files)).await;
        let missing = answers.into_iter().find_map(|answer| match answer {
            Answer::Missing(missing) => missing,
            _ => None,
        });
        let Some((error, count)) = missing else { return Ok(()) };
        Err(match count {
            0 | 1 => error,
            _ => {
                let others = crate::common::units::format_counted(count - 1, "other file");
                error.hint(format!("the same applies to {others}"))
            }
        })
    }

    /// What executors answer to a question, those that answer at all.
    async fn ask_members(&self, members: &[Member], question: &Question) -> Vec<Answer> {
        let asked = members.iter().map(|member| async move {
            let channel = connect(&member.address(), &self.inner.key).await.ok()?;
            ask(channel, question).await.ok()
        });
        futures::future::join_all(asked).await.into_iter().flatten().collect()
    }

    async fn ask_scheduler(&self, question: Question) -> Result<Answer> {
        let channel = self.channel().await?;
        ask(channel, &question).await.map_err(|status| self.status_error(&status))
    }

    async fn channel(&self) -> Result<Channel> {
        let known = self.inner.channel.lock().clone();
        if let Some(channel) = known {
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
                    runtime.block_on(async { tokio::time::timeout(CLEANUP_WAIT, called).await });
            }
            let _ = sender.send(());
        });
        if thread.is_ok() {
            let _ = receiver.recv_timeout(CLEANUP_WAIT);
        }
    }

    fn had_members(&self) -> bool {
        self.inner.had_members.load(Ordering::Relaxed)
    }

    async fn scheduler(&self) -> Result<Scheduler> {
        let channel = self.channel().await?;
        Ok(SchedulerGrpcClient::new(channel)
            .max_encoding_message_size(MESSAGE_LEN_MAX)
            .max_decoding_message_size(MESSAGE_LEN_MAX))
    }
}
