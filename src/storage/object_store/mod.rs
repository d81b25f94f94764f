//! Object stores: remote files under `s3://`, `gs://`, `az://` and `https://` URLs.
//!
//! ```text
//! connect   builds the store for a bucket or host: credentials, retries and timeouts
//! (here)    the store registry and lookup
//! requests  the threads that run requests, and blocking on them
//! registry  the same stores for the table providers of DataFusion
//! list      listings of prefixes, recursive or of one level
//! read      range reads of one version of an object
//! blocks    fetched ranges that readers share; `sequential` reads ahead, within a `budget`
//! download  lookup on web servers, and local copies of what cannot be read in ranges
//! secrets   the settings that statements give
//! write     atomic uploads
//! trace     optional logging of each request
//! ```
//!
//! Invariant: a read requests the version of the object that was found; any other version is an
//! error that names the object. Messages never contain keys or tokens. No request leaves the
//! sandbox.

mod blocks;
mod budget;
mod connect;
mod delete;
mod download;
mod list;
mod read;
mod registry;
mod requests;
mod secrets;
mod sequential;
mod small_objects;
mod trace;
mod write;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

pub use blocks::Lease;
pub use budget::Charge;
use budget::ReadBudget;
#[cfg(feature = "iceberg")]
pub(crate) use connect::service::{ServiceClient, ServiceRequest};
use datafusion::execution::memory_pool::MemoryPool;
pub use list::{Entries, Scope};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use parking_lot::Mutex;
pub use read::{Object, is_same_version};
use requests::Requests;
pub use secrets::Secret;
pub use sequential::ObjectReader;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::platform::paths::has_drive;
use trace::{Trace, Traced};
pub use write::already_exists;

use super::sandbox::Sandbox;

/// A registry of object stores, each connected on first use. Cheap to clone.
#[derive(Clone, Default)]
pub struct Objects(Arc<Inner>, Arc<secrets::Secrets>);

/// Values by their lower-case names. They may be secret.
type Settings = BTreeMap<String, String>;

type Lookup = fn() -> Vec<(String, String)>;

#[derive(Default)]
struct Inner {
    settings: Settings,
    /// Supplies further settings when a store is connected.
    lookup: Option<Lookup>,
    /// Whether the environment and the files of the cloud vendors' tools supply the rest.
    reads_env: bool,
    #[cfg(feature = "cloud")]
    aws_credentials: connect::CredentialCache,
    /// Where uploads and downloads are kept, if not in the system's temporary directory.
    temp_dir: Option<PathBuf>,
    budget: Arc<ReadBudget>,
    requests: Requests,
    trace: OnceLock<Trace>,
    sandbox: Sandbox,
    /// By the part of the URL before the key.
    stores: Mutex<BTreeMap<String, Arc<dyn ObjectStore>>>,
}

impl fmt::Debug for Objects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.settings.keys()).finish()
    }
}

/// Whether a location is the URL of an object or a prefix.
pub fn is_url(location: &str) -> bool {
    split(location).is_some()
}

/// Splits a URL into its store (`s3://bucket`) and its key. `None` for a local path and for
/// `file://`.
fn split(url: &str) -> Option<(&str, &str)> {
    let (scheme, rest) = url.split_once("://")?;
    let is_scheme = scheme.starts_with(|c: char| c.is_ascii_alphabetic())
        && scheme.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '+' | '-' | '.'));
    if !is_scheme || has_drive(url) || scheme.eq_ignore_ascii_case("file") {
        return None;
    }
    let root_len = scheme.len() + 3 + rest.find('/').unwrap_or(rest.len());
    Some((&url[..root_len], url[root_len..].trim_start_matches('/')))
}

/// Like [`split`], for a location that must be a URL.
///
/// # Errors
/// When it is not a URL, or has no bucket.
pub fn bucket_and_key(url: &str) -> Result<(&str, &str)> {
    let error = match split(url) {
        Some((root, key)) if !root.ends_with("://") => return Ok((root, key)),
        Some(_) => Error::sql("URL has no bucket name")
            .with_code(ErrorCode::InvalidParameterValue)
            .hint("add the bucket after the scheme: s3://bucket/directory"),
        None => Error::sql("invalid URL").with_code(ErrorCode::InvalidParameterValue),
    };
    Err(error.at(Place::file(shown(url))))
}

/// Whether a URL is HTTP(S). Web servers cannot list their files.
pub fn is_web(url: &str) -> bool {
    url.starts_with("http://") || url.starts_with("https://")
}

/// A URL for display, without the user information of a web URL and with a hash instead of the
/// query string, because both may contain credentials.
pub fn shown(url: &str) -> String {
    let Some((root, _)) = split(url) else { return url.to_string() };
    let (address, query) = url.split_once('?').unwrap_or((url, ""));
    // In other schemes `?` is a wildcard, unless a signature follows it.
    let is_query = is_web(url) || query.to_lowercase().contains("sig=");
    let address = match root.split_once("://").and_then(|(_, host)| host.rsplit_once('@')) {
        // In other schemes this is the name of a container, which is not secret.
        Some((user, _)) if is_web(url) || user.contains(':') => address.replacen(user, "...", 1),
        _ => address.to_string(),
    };
    match (url.contains('?'), is_query) {
        (true, true) => format!("{address}?({:08x})", digest(query).0 as u32),
        (true, false) => format!("{address}?{query}"),
        (false, _) => address,
    }
}

impl Objects {
    /// Creates a registry with settings such as `aws_region`, `aws_access_key_id`,
    /// `google_application_credentials`, `azure_storage_account_name`. The names are those of the
    /// environment variables.
    pub fn new(settings: impl IntoIterator<Item = (String, String)>) -> Self {
        Objects(
            Arc::new(Inner { settings: lowercase_names(settings), ..Inner::default() }),
            Arc::default(),
        )
    }

    /// Creates a registry that looks up its settings when a store is first used.
    pub fn with_lookup(lookup: Lookup) -> Self {
        Objects(Arc::new(Inner { lookup: Some(lookup), ..Inner::default() }), Arc::default())
    }

    /// Returns this registry with one more setting.
    #[must_use]
    pub fn with(self, name: &str, value: &str) -> Self {
        let mut settings = self.0.settings.clone();
        settings.insert(name.to_lowercase(), value.to_string());
        self.derive(Inner { settings, ..self.copy() })
    }

    /// Returns this registry with the settings and credentials of the environment as defaults.
    /// Nothing is read until a store is used.
    #[must_use]
    pub fn with_env(&self) -> Self {
        self.derive(Inner { reads_env: true, ..self.copy() })
    }

    /// Returns this registry with a directory for uploads and downloads.
    #[must_use]
    pub fn with_temp_dir(&self, temp_dir: Option<PathBuf>) -> Self {
        self.derive(Inner { temp_dir, ..self.copy() })
    }

    /// Returns this registry with a pool in which read-ahead and samples are counted.
    #[must_use]
    pub fn with_memory_pool(&self, pool: Arc<dyn MemoryPool>) -> Self {
        self.derive(Inner { budget: Arc::new(ReadBudget::new(pool)), ..self.copy() })
    }

    /// Returns this registry with threads of its own, which end with its last clone.
    #[must_use]
    pub fn with_own_threads(&self) -> Self {
        self.derive(Inner { requests: Requests::default(), ..self.copy() })
    }

    /// Runs a request and waits for it.
    fn wait<T: Send + 'static>(
        &self,
        request: impl Future<Output = T> + Send + 'static,
    ) -> Result<T> {
        self.0.requests.wait(request)
    }

    fn budget(&self) -> Arc<ReadBudget> {
        Arc::clone(&self.0.budget)
    }

    /// The directory for files that wait for their upload, and for downloads.
    pub fn temp_dir(&self) -> PathBuf {
        self.0.temp_dir.clone().unwrap_or_else(std::env::temp_dir)
    }

    /// Returns this registry restricted to the URLs that a sandbox allows.
    #[must_use]
    pub fn within(&self, sandbox: &Sandbox) -> Self {
        self.derive(Inner { sandbox: sandbox.clone(), ..self.copy() })
    }

    fn derive(&self, inner: Inner) -> Self {
        Objects(Arc::new(inner), Arc::clone(&self.1))
    }

    /// A registry without secrets or connected stores, in which some settings take precedence.
    /// Credentials among them replace the configured ones of the same kind of store.
    fn with_overrides(&self, overrides: Settings) -> Self {
        let mut settings =
            lowercase_names(self.0.lookup.map(|lookup| lookup()).unwrap_or_default());
        settings.extend(self.0.settings.clone());
        #[cfg(feature = "cloud")]
        for is_credential in connect::CREDENTIAL_TESTS {
            if overrides.keys().any(|name| is_credential(name)) {
                settings.retain(|name, _| !is_credential(name));
            }
        }
        settings.extend(overrides);
        let inner = Inner { settings, lookup: None, stores: Mutex::default(), ..self.copy() };
        Objects(Arc::new(inner), Arc::default())
    }

    fn copy(&self) -> Inner {
        Inner {
            settings: self.0.settings.clone(),
            lookup: self.0.lookup,
            reads_env: self.0.reads_env,
            #[cfg(feature = "cloud")]
            aws_credentials: connect::CredentialCache::default(),
            temp_dir: self.0.temp_dir.clone(),
            budget: self.budget(),
            requests: self.0.requests.clone(),
            trace: self.0.trace.clone(),
            sandbox: self.0.sandbox.clone(),
            stores: Mutex::new(self.0.stores.lock().clone()),
        }
    }

    /// Registers the store for URLs that start with `root`, such as `s3://bucket`.
    pub fn register(&self, root: &str, store: Arc<dyn ObjectStore>) {
        let root = split(root).map_or(root, |(root, _)| root);
        let store = self.traced(root, store);
        self.0.stores.lock().insert(root.to_string(), store);
    }

    /// Finds the current version of the object at a URL; `None` if it does not exist.
    ///
    /// # Errors
    /// When the request fails or is denied.
    pub fn find(&self, url: &str) -> Result<Option<Object>> {
        let (store, key) = self.resolve(url)?;
        if is_web(url) {
            let find = download::find(url.to_string(), store, key, self.clone());
            return self.wait(find)?;
        }
        if key.as_ref().is_empty() {
            return Ok(None);
        }
        let client = Arc::clone(&store);
        let found = self.wait(async move { client.head(&key).await })?;
        match found {
            Ok(meta) => Ok(Some(Object::new(url.to_string(), store, meta, self))),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(failed(Action::ReadMetadata, url, &error)),
        }
    }

    /// Rejects a URL that cannot be written to.
    ///
    /// # Errors
    /// When it is an HTTP(S) URL.
    pub fn check_writable(url: &str) -> Result<()> {
        match is_web(url) {
            true => Err(Error::sql("writing to HTTP(S) URLs is not supported")
                .with_code(ErrorCode::FeatureNotSupported)
                .at(Place::file(shown(url)))
                .hint("write to a local file, or to s3://, gs:// or az://")),
            false => Ok(()),
        }
    }

    /// Logs a line for each request to the stores that are connected from now on.
    pub fn set_trace(&self, trace: Trace) {
        let _ = self.0.trace.set(trace);
    }

    fn traced(&self, root: &str, store: Arc<dyn ObjectStore>) -> Arc<dyn ObjectStore> {
        match self.0.trace.get() {
            Some(trace) => Arc::new(Traced { store, root: root.to_string(), trace: *trace }),
            None => store,
        }
    }

    /// The store of a URL, and the key within it.
    fn resolve(&self, url: &str) -> Result<(Arc<dyn ObjectStore>, Path)> {
        if let Some(objects) = self.find_secret(url) {
            return objects.resolve(url);
        }
        let at = |error: Error| error.at(Place::file(shown(url)));
        let (root, key) = bucket_and_key(url)?;
        self.0.sandbox.check_url(url)?;
        if is_web(url) && root.contains('@') {
            return Err(at(Error::sql("URLs with a user name or password are not supported")
                .with_code(ErrorCode::FeatureNotSupported)
                .hint("download the file first and query the local copy")));
        }
        // The escapes in a web URL may be significant to its server, so it is requested verbatim.
        // An object key is never percent-decoded.
        let url = if is_web(url) { url.split('#').next().unwrap_or(url) } else { url };
        let (root, path) = match (is_web(url), url.contains(['?', '%']) || url.ends_with('/')) {
            (true, true) => (url, Ok(Path::default())),
            (true, false) => (root, Path::from_url_path(key)),
            (false, _) => (root, Path::parse(key.trim_end_matches('/'))),
        };
        let path = path.map_err(|error| {
            at(Error::sql(format!("invalid object key: {error}"))
                .with_code(ErrorCode::InvalidParameterValue))
        })?;
        if let Some(store) = self.0.stores.lock().get(root) {
            return Ok((Arc::clone(store), path));
        }
        let store = self.traced(root, connect::connect(root, &self.0).map_err(at)?);
        Ok((Arc::clone(self.0.stores.lock().entry(root.to_string()).or_insert(store)), path))
    }
}

fn lowercase_names(settings: impl IntoIterator<Item = (String, String)>) -> Settings {
    settings.into_iter().map(|(name, value)| (name.to_lowercase(), value)).collect()
}

/// The purpose of a request, for error messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Action {
    ReadMetadata,
    List,
    Read,
    Write,
    #[cfg(feature = "cloud")]
    FindRegion,
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Action::ReadMetadata => "read the metadata of the object",
            Action::List => "list objects",
            Action::Read => "read the object",
            Action::Write => "write the object",
            #[cfg(feature = "cloud")]
            Action::FindRegion => "determine the region of the bucket",
        })
    }
}

/// The error for a failed request, without keys or tokens.
fn failed(action: Action, url: &str, error: &object_store::Error) -> Error {
    use object_store::Error as Store;
    let place = Place::file(shown(url));
    if let Some(swath_error) = find_swath_error(error) {
        let message = format!("cannot {action}: {}", swath_error.message());
        return swath_error.clone().reworded(message, str::to_string).at(place);
    }
    let is_denied = matches!(error, Store::PermissionDenied { .. } | Store::Unauthenticated { .. })
        || matches!(http_status(error), Some(401 | 403));
    match error {
        Store::NotFound { .. }
            if action == Action::Write || reason(error).contains("NoSuchBucket") =>
        {
            Error::data(format!("cannot {action}: the bucket does not exist"))
                .with_code(ErrorCode::UndefinedFile)
                .at(place)
                .hint("the bucket is the first part of the URL: s3://bucket/directory")
        }
        Store::NotFound { .. } => Error::data(format!("cannot {action}: not found"))
            .with_code(ErrorCode::UndefinedFile)
            .at(place)
            .transient(),
        Store::Precondition { .. } => changed(url),
        _ if is_denied => {
            let error = Error::data(format!("cannot {action}: {}", reason(error)))
                .with_code(ErrorCode::InsufficientPrivilege);
            error.at(place).hint(connect::credentials_hint(url))
        }
        _ => {
            let reason = reason(error);
            let io_error = Error::data(format!("cannot {action}: {reason}"))
                .with_code(ErrorCode::IoError)
                .at(place);
            if reason.contains("region") {
                return io_error.hint("set AWS_REGION to the region of the bucket");
            }
            if matches!(http_status(error), Some(301..=303 | 307 | 308)) {
                return io_error.hint(
                    "check the endpoint; in a sandbox, the target of a redirect needs its own --allow-dir",
                );
            }
            io_error
        }
    }
}

/// An error and its causes, outermost first.
fn causes<'e>(
    error: &'e (dyn std::error::Error + 'static),
) -> impl Iterator<Item = &'e (dyn std::error::Error + 'static)> {
    std::iter::successors(Some(error), |&error| error.source())
}

/// The error with which our transport or credential provider ended a request, if one of them did.
fn find_swath_error(error: &object_store::Error) -> Option<&Error> {
    causes(error).find_map(|cause| cause.downcast_ref())
}

/// Whether a request can never succeed, as opposed to a failure of the store or the network.
fn is_permanent(error: &object_store::Error) -> bool {
    use object_store::Error as Store;
    matches!(
        error,
        Store::PermissionDenied { .. }
            | Store::Unauthenticated { .. }
            | Store::NotFound { .. }
            | Store::InvalidPath { .. }
    ) || matches!(http_status(error), Some(400..=405))
        || is_unsupported(error)
}

/// Whether the store or its client does not implement a request.
fn is_unsupported(error: &object_store::Error) -> bool {
    use object_store::Error as Store;
    matches!(error, Store::NotImplemented { .. } | Store::NotSupported { .. })
        || http_status(error) == Some(501)
}

/// The status of a failed request. object_store reports every failed listing as `Generic`, with a
/// private source type, so the status is only available from its text.
fn http_status(error: &object_store::Error) -> Option<u16> {
    error.to_string().split_once("status code: ")?.1.get(..3)?.parse().ok()
}

fn changed(url: &str) -> Error {
    Error::data("the object changed while it was read")
        .at(Place::file(shown(url)))
        .hint("run the statement again after the object has been written")
        .transient()
}

/// The message of the root cause of an error, or the code and message of the store's XML response
/// if it has one.
fn reason(error: &(dyn std::error::Error + 'static)) -> String {
    let cause = causes(error).last().unwrap_or(error);
    if let Some(swath_error) = cause.downcast_ref::<Error>() {
        return swath_error.message().to_string();
    }
    let text = cause.to_string();
    let element = |name: &str| {
        let (_, rest) = text.split_once(&format!("<{name}>"))?;
        Some(rest.split_once(&format!("</{name}>"))?.0)
    };
    match (element("Code"), element("Message")) {
        (Some(code), Some(message)) => format!("{message} ({code})"),
        (Some(code), None) => code.to_string(),
        _ => without_queries(&text),
    }
}

/// Removes the query strings of the URLs in a message, because they hold signatures and tokens.
fn without_queries(text: &str) -> String {
    let words = text.split(' ').map(|word| match word.split_once('?') {
        Some((address, _)) if address.contains("://") => address,
        _ => word,
    });
    words.collect::<Vec<_>>().join(" ")
}

/// A 128-bit hash, for ETags, versions and query strings.
fn digest(value: &(impl Hash + ?Sized)) -> (u64, u64) {
    let half = |seed: u64| {
        let mut hasher = DefaultHasher::new();
        seed.hash(&mut hasher);
        value.hash(&mut hasher);
        hasher.finish()
    };
    (half(0), half(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_are_split_before_the_key() {
        assert_eq!(split("s3://b/a/x.csv"), Some(("s3://b", "a/x.csv")));
        assert_eq!(split("s3://b"), Some(("s3://b", "")));
        assert_eq!(split("http://h:80/x"), Some(("http://h:80", "x")));
        assert_eq!(split("file:///x"), None);
        assert_eq!(split("a/b://c"), None);
        assert_eq!(split("x.csv"), None);
    }

    #[test]
    fn secrets_are_not_displayed() {
        let text = "GET https://a.blob.core.windows.net/c/x?sv=1&sig=SECRET failed, why?";
        assert_eq!(without_queries(text), "GET https://a.blob.core.windows.net/c/x failed, why?");
        let address = "https://me:SECRET@host/x.csv?sig=SECRET";
        assert!(shown(address).starts_with("https://...@host/x.csv?("), "{}", shown(address));
        assert!(!shown("az://c/*.csv?sv=1&sig=SECRET").contains("SECRET"));
        for plain in
            ["s3://b/year=202?/x=1/*.csv", "abfss://c@account.dfs/x", "https://h/x.csv", "a?"]
        {
            assert_eq!(shown(plain), plain);
        }
        let objects = Objects::new([("AWS_SECRET_ACCESS_KEY".to_string(), "SECRET".to_string())]);
        assert_eq!(format!("{objects:?}"), r#"{"aws_secret_access_key"}"#);
    }
}
