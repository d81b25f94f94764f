//! The HTTP transport of all stores: retries, timeouts and a circuit breaker.
//!
//! A request is retried with backoff while the server throttles it or is briefly away, and fails
//! when it has made no progress for the timeout. If no other request made progress either, the
//! remaining requests fail at once, so that a statement over many files waits only once.
//!
//! Throttling (429, 503), gateway errors (502, 504) and connections that fail before the response
//! are retried for the whole timeout. `Retry-After` is respected, and a longer one fails at once.
//! Status 500 or 408, or a failed connection to a server that has never responded, is retried for
//! 3 seconds of the default 45. A write that may have taken effect is not always repeated.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use futures::future::{Either, select};
use http::header::{ACCEPT_ENCODING, RETRY_AFTER};
use http::{HeaderValue, Method};
use http_body_util::{BodyExt, StreamBody};
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpResponseBody, HttpService, ReqwestConnector,
};
use object_store::{ClientOptions, RetryConfig};
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::units::{format_seconds, parse_duration};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::confined::build_client;
use super::settings::Settings;
use crate::backoff::Backoff;
use crate::object_store::trace::Trace;
use crate::object_store::{Inner, causes, reason};
use crate::sandbox::Sandbox;

/// Outlasts 30 seconds of throttling, and reports a dead server within a minute.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(45);
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// For one request to a store with all its bytes.
/// Limit (Object stores): Duration of one request to an object store
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(300);
/// The circuit breaker closes when no request has arrived for this long: the statement has ended.
const QUIET_PERIOD: Duration = Duration::from_secs(1);
/// A longer request body may take more than the timeout to send.
const SMALL_BODY_MAX_BYTES: usize = 256 << 10;
pub(super) const USER_AGENT: HeaderValue =
    HeaderValue::from_static(concat!("swath/", env!("CARGO_PKG_VERSION")));

/// The client options that all stores start from.
pub(super) fn client_options(endpoint: Option<&str>) -> ClientOptions {
    ClientOptions::new()
        .with_allow_http(endpoint.is_some_and(|url| url.starts_with("http://")))
        .with_connect_timeout(CONNECT_TIMEOUT)
        .with_timeout(TRANSFER_TIMEOUT)
        .with_user_agent(USER_AGENT)
}

/// Makes clients with retries and timeouts.
#[derive(Debug, Clone)]
pub(super) struct Transport {
    /// How long a request may make no progress. All other limits are fractions of it.
    pub(super) timeout: Duration,
    /// How long the first attempt of a read waits for a response.
    pub(super) first_wait: Duration,
    trace: Option<Trace>,
    pub(super) sandbox: Sandbox,
    /// Further trusted certificates, in PEM format.
    pub(super) ca_bundle: Vec<u8>,
    /// Whether objects are requested as they are stored. Google otherwise decompresses one with
    /// `Content-Encoding: gzip`, and then neither its listed size nor ranges apply.
    pub(super) accepts_gzip: bool,
}

impl Transport {
    pub(super) fn new(registry: &Inner) -> Result<Self> {
        let settings = Settings::new(registry, "swath_store_", |_| false);
        let timeout = match settings.get("swath_store_timeout") {
            Some(text) => parse_duration(text).map_err(|error| {
                let message = format!("SWATH_STORE_TIMEOUT: {}", error.message());
                error.reworded(message, str::to_string)
            })?,
            None => DEFAULT_TIMEOUT,
        };
        Ok(Transport {
            timeout,
            first_wait: timeout / 3,
            trace: registry.trace.get().copied(),
            sandbox: registry.sandbox.clone(),
            ca_bundle: Vec::new(),
            accepts_gzip: false,
        })
    }

    /// The retries that are left to object_store, which resumes interrupted response bodies and
    /// knows which interrupted writes are idempotent.
    pub(super) fn retry_config(&self) -> RetryConfig {
        RetryConfig { max_retries: 6, retry_timeout: self.timeout, ..RetryConfig::default() }
    }

    pub(super) fn wrap(&self, client: HttpClient) -> HttpClient {
        let health =
            Health { timeout: self.timeout, state: Mutex::default(), opened: Notify::new() };
        HttpClient::new(Retrying { client, transport: self.clone(), health: Arc::new(health) })
    }
}

impl HttpConnector for Transport {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        if !self.sandbox.is_confined() {
            return Ok(self.wrap(ReqwestConnector::default().connect(options)?));
        }
        let client = build_client(options, &self.ca_bundle, self.sandbox.clone());
        Ok(self.wrap(HttpClient::new(client.map_err(store_error)?)))
    }
}

#[derive(Debug)]
struct Retrying {
    client: HttpClient,
    transport: Transport,
    health: Arc<Health>,
}

/// A failed attempt.
struct Setback {
    cause: String,
    /// For how long after its start the request is retried.
    patience: Duration,
    retry_after: Duration,
    /// Whether the server responded. It may then still accept other kinds of request.
    has_response: bool,
}

impl Setback {
    fn unanswered(cause: String, patience: Duration) -> Self {
        Setback { cause, patience, retry_after: Duration::ZERO, has_response: false }
    }
}

#[async_trait::async_trait]
impl HttpService for Retrying {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let limit = self.transport.timeout;
        if self.transport.accepts_gzip && reads_object(&request) {
            request.headers_mut().insert(ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
        }
        // The parts of an upload cost money until it is aborted, so that is always tried.
        let query = request.uri().query().unwrap_or_default();
        if request.method() == Method::DELETE && query.contains("uploadId=") {
            return self.send(&request, limit / 5).await;
        }
        let rejected = pin!(self.health.rejection(request.method()));
        let sent = pin!(self.send(&request, limit));
        match select(rejected, sent).await {
            Either::Left((error, _)) => Err(fatal(error)),
            Either::Right((result, _)) => result,
        }
    }
}

/// Whether a request to Google is for an object, and not for a listing or a token.
fn reads_object(request: &HttpRequest) -> bool {
    request.method().is_safe()
        && request.uri().query().is_none()
        && !request.headers().contains_key("metadata-flavor")
}

impl Retrying {
    async fn send(
        &self,
        request: &HttpRequest,
        limit: Duration,
    ) -> Result<HttpResponse, HttpError> {
        let mut started = Instant::now();
        let backoff = Backoff { first: limit / 450, max: limit / 15, jitter: 0.5 };
        let mut retry_count = 0;
        let mut wait = if request.method().is_safe() { self.transport.first_wait } else { limit };
        let mut is_first_upload = request.body().content_length() > SMALL_BODY_MAX_BYTES;
        loop {
            let setback = match self.attempt(request, wait).await {
                Some(Ok(response)) => match self.check_status(&response, limit) {
                    Some(setback) => setback,
                    None => return Ok(response.map(|body| self.watch(body))),
                },
                Some(Err(error)) => self.check_error(request, error, limit)?,
                None => {
                    // A write may have taken effect, so it is not repeated.
                    let patience = if request.method().is_safe() { limit } else { Duration::ZERO };
                    Setback::unanswered("the server does not respond".to_string(), patience)
                }
            };
            if !setback.patience.is_zero() && std::mem::take(&mut is_first_upload) {
                // Sending the body was progress.
                started = Instant::now();
            }
            let left = setback.patience.saturating_sub(started.elapsed());
            if left.is_zero() || setback.retry_after > limit {
                let method = setback.has_response.then(|| request.method().clone());
                return Err(fatal(self.health.give_up(&setback.cause, started.elapsed(), method)));
            }
            let pause = backoff.choose_pause(retry_count).max(setback.retry_after).min(left);
            if let Some(trace) = self.transport.trace {
                let (method, host) = (request.method(), request.uri().host().unwrap_or_default());
                let (cause, pause) = (setback.cause, pause.as_millis());
                trace(&format!("{method} to {host}: {cause}; retrying in {pause} ms"));
            }
            sleep(pause).await;
            retry_count += 1;
            wait = limit.saturating_sub(started.elapsed()).max(limit / 10);
        }
    }

    /// Sends a request once. `None` if the server stays silent.
    async fn attempt(
        &self,
        request: &HttpRequest,
        wait: Duration,
    ) -> Option<Result<HttpResponse, HttpError>> {
        let response = pin!(self.client.execute(request.clone()));
        if request.body().content_length() <= SMALL_BODY_MAX_BYTES {
            return timeout(wait, response).await.ok();
        }
        let silence = pin!(self.silence(request, wait));
        match select(response, silence).await {
            Either::Left((result, _)) => Some(result),
            Either::Right(_) => None,
        }
    }

    /// Completes when the server stops answering probes. The client does not report the progress
    /// of an upload, so this is what distinguishes a slow connection from a dead server.
    async fn silence(&self, request: &HttpRequest, wait: Duration) {
        let mut probe = HttpRequest::new(HttpRequestBody::empty());
        *probe.method_mut() = Method::HEAD;
        *probe.uri_mut() = request.uri().clone();
        loop {
            sleep(wait / 3).await;
            match timeout(wait * 2 / 3, self.client.execute(probe.clone())).await {
                Ok(Err(error)) if is_connect_error(&error) => return,
                Ok(_) => {}
                Err(_) => return,
            }
        }
    }

    /// Returns a setback if the status of a response asks for another attempt.
    fn check_status(&self, response: &HttpResponse, limit: Duration) -> Option<Setback> {
        let status = response.status();
        self.health.state.lock().was_reached = true;
        let patience = match status.as_u16() {
            429 | 502..=504 => limit,
            408 | 500 => limit / 15,
            _ => {
                self.health.note_progress();
                return None;
            }
        };
        let retry_after = retry_after(response).unwrap_or_default();
        let mut cause = format!("the server responded with {status}");
        if retry_after > limit {
            cause += &format!(" and asks to wait {}", format_seconds(retry_after));
        }
        Some(Setback { cause, patience, retry_after, has_response: true })
    }

    /// Returns a setback for a network error, or the error itself if object_store has to decide.
    fn check_error(
        &self,
        request: &HttpRequest,
        error: HttpError,
        limit: Duration,
    ) -> Result<Setback, HttpError> {
        let may_repeat = request.method().is_safe() || is_connect_error(&error);
        // A server that has never responded is more likely misspelled than restarting.
        let patience = if self.health.state.lock().was_reached { limit } else { limit / 15 };
        let patience = match error.kind() {
            HttpErrorKind::Connect | HttpErrorKind::Request => patience,
            HttpErrorKind::Timeout | HttpErrorKind::Interrupted if may_repeat => patience,
            HttpErrorKind::Timeout => Duration::ZERO,
            _ => return Err(error),
        };
        Ok(Setback::unanswered(reason(&error), patience))
    }

    /// Makes a response body fail when no bytes arrive for the timeout.
    fn watch(&self, body: HttpResponseBody) -> HttpResponseBody {
        let start = (body, Arc::clone(&self.health));
        let frames = futures::stream::try_unfold(start, |(mut body, health)| async move {
            let Ok(frame) = timeout(health.timeout, body.frame()).await else {
                let cause = "the server stopped sending data";
                return Err(fatal(health.give_up(cause, health.timeout, None)));
            };
            let frame = frame.transpose()?;
            health.note_progress();
            Ok::<_, HttpError>(frame.map(|frame| (frame, (body, health))))
        });
        HttpResponseBody::new(StreamBody::new(frames))
    }
}

/// The circuit breaker of one store.
#[derive(Debug)]
struct Health {
    timeout: Duration,
    state: Mutex<State>,
    opened: Notify,
}

#[derive(Debug, Default)]
struct State {
    was_reached: bool,
    last_progress: Option<Instant>,
    outage: Option<Outage>,
}

#[derive(Debug)]
struct Outage {
    error: Error,
    /// The only kind of request that is affected, if not all are.
    method: Option<Method>,
    since: Instant,
    last_rejection: Instant,
}

impl Health {
    fn note_progress(&self) {
        self.state.lock().last_progress = Some(Instant::now());
    }

    /// Returns the error for a request that has waited in vain, and opens the breaker unless other
    /// requests have made progress meanwhile.
    fn give_up(&self, cause: &str, waited: Duration, method: Option<Method>) -> Error {
        // The error type of the TLS library is not reachable through the HTTP client.
        let hint = match cause.contains("certificate") {
            true => "to trust a private certificate authority, set SSL_CERT_FILE or AWS_CA_BUNDLE",
            false => {
                "check the address and the network; to wait longer, set SWATH_STORE_TIMEOUT=5m"
            }
        };
        let error = Error::data(format!("{cause} (gave up after {})", format_seconds(waited)))
            .with_code(ErrorCode::ConnectionFailure)
            .hint(hint);
        let mut state = self.state.lock();
        if state.last_progress.is_none_or(|progress| progress.elapsed() >= waited / 2) {
            let since = Instant::now();
            state.outage =
                Some(Outage { error: error.clone(), method, since, last_rejection: since });
            self.opened.notify_waiters();
        }
        error
    }

    /// Completes when the breaker is open for requests with this method.
    async fn rejection(&self, method: &Method) -> Error {
        loop {
            let opened = self.opened.notified();
            if let Some(error) = self.reject(method) {
                return error;
            }
            opened.await;
        }
    }

    fn reject(&self, method: &Method) -> Option<Error> {
        let mut state = self.state.lock();
        let outage = state.outage.as_mut().filter(|outage| {
            outage.method.as_ref().is_none_or(|affected| affected == method)
                && outage.last_rejection.elapsed() < QUIET_PERIOD
                && outage.since.elapsed() < self.timeout.max(QUIET_PERIOD)
        })?;
        outage.last_rejection = Instant::now();
        Some(outage.error.clone())
    }
}

pub(super) fn store_error(
    error: impl std::error::Error + Send + Sync + 'static,
) -> object_store::Error {
    object_store::Error::Generic { store: "HTTP", source: Box::new(error) }
}

/// An error that object_store does not retry.
fn fatal(error: Error) -> HttpError {
    HttpError::new(HttpErrorKind::Unknown, error)
}

fn is_connect_error(error: &HttpError) -> bool {
    causes(error).any(|cause| cause.downcast_ref().is_some_and(reqwest::Error::is_connect))
}

/// The pause that a response asks for, given in seconds or as a date.
fn retry_after(response: &HttpResponse) -> Option<Duration> {
    let text = response.headers().get(RETRY_AFTER)?.to_str().ok()?.trim();
    text.parse().ok().map(Duration::from_secs).or_else(|| {
        let date = chrono::DateTime::parse_from_rfc2822(text).ok()?;
        SystemTime::from(date).duration_since(SystemTime::now()).ok()
    })
}
