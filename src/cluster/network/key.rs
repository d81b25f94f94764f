//! The cluster key: where it is stored, and how it is created. `tls.rs` uses it for connections.
//!
//! A key is a self-signed certificate and its private key, which every process of a cluster has.
//! No process is without one. A process that finds no key file uses a key of its own, which no
//! other process accepts.

use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, LazyLock, OnceLock};

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::files::{create_private_directory, sync_file};
use swath_common::platform::paths::canonicalize;
use swath_common::platform::rename::persist;
use swath_common::platform::user_directories::config_directory;
use tempfile::NamedTempFile;
use tonic::transport::Server;

use super::tls::{SERVER_NAME, server_config};

/// The name of the user's key in the configuration directory.
const USER_KEY_NAME: &str = "cluster.key";

/// The text of the default key.
static PROCESS_KEY: LazyLock<String> =
    LazyLock::new(|| generate().expect("the system supplies random numbers"));

/// A cluster key for mutual TLS.
///
/// The default is a key in memory that only this process has. It suits a scheduler, executors and
/// clients that all run in one program.
#[derive(Debug, Clone, Default)]
pub struct Key(Option<Arc<KeyFile>>);

struct KeyFile {
    /// It is absolute, because the working directory may change.
    path: PathBuf,
    /// Whether this is the key in the user's configuration directory.
    is_user_key: bool,
    /// Set once the file has been read. A client may start before the scheduler that creates it.
    text: OnceLock<Vec<u8>>,
}

impl std::fmt::Debug for KeyFile {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "KeyFile({})", self.path.display())
    }
}

/// The key file that `SWATH_CLUSTER_KEY` names.
pub fn key_file_from_env() -> Option<PathBuf> {
    std::env::var_os("SWATH_CLUSTER_KEY").filter(|path| !path.is_empty()).map(PathBuf::from)
}

impl Key {
    /// Generates a key and writes it to a new file that only its owner can read.
    ///
    /// # Errors
    /// When the file already exists or cannot be written.
    pub fn create(path: &Path) -> Result<()> {
        write_new_key(path).map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => {
                Error::usage(format!("{} already exists", path.display())).with_code(ErrorCode::DuplicateFile)
                    .hint("choose another file name; replacing the key would lock out processes that use it")
            }
            _ => Error::cannot_write(path, &error),
        })
    }

    /// Reads the key that [`create`](Self::create) has written.
    ///
    /// # Errors
    /// When the file cannot be read or is not a cluster key.
    pub fn read(path: &Path) -> Result<Self> {
        let path = canonicalize(path).map_err(|error| read_error(path, &error))?;
        let file = KeyFile { path, is_user_key: false, text: OnceLock::new() };
        file.load()?;
        Ok(Key(Some(Arc::new(file))))
    }

    /// The key that the command line uses: the file that `SWATH_CLUSTER_KEY` names, or else the
    /// user's key, `~/.config/swath/cluster.key`. The file is read when a connection needs it. A
    /// scheduler creates the user's key if it is missing.
    ///
    /// # Errors
    /// When the environment names neither a key nor a home directory.
    pub fn from_env() -> Result<Self> {
        let named = key_file_from_env();
        let is_user_key = named.is_none();
        let Some(path) = named.or_else(|| Some(config_directory()?.join(USER_KEY_NAME))) else {
            return Err(Error::usage("cannot determine the directory of the cluster key")
                .hint("set HOME or XDG_CONFIG_HOME")
                .hint("or run swath cluster key FILE, and pass it with --cluster-key FILE"));
        };
        let path = std::path::absolute(&path).unwrap_or(path);
        Ok(Key(Some(Arc::new(KeyFile { path, is_user_key, text: OnceLock::new() }))))
    }

    /// Whether the key is that of a file, as opposed to the default.
    pub fn is_set(&self) -> bool {
        self.0.is_some()
    }

    /// The file of the key, which may not exist yet.
    pub fn path(&self) -> Option<&Path> {
        self.0.as_ref().map(|file| file.path.as_path())
    }

    /// Reads the key for a scheduler, after creating the user's key if it is missing.
    pub(crate) fn load_or_create(&self) -> Result<()> {
        let Some(file) = &self.0 else { return Ok(()) };
        if file.is_missing_user_key() {
            let directory = file.path.parent().map_or(Ok(()), create_private_directory);
            // If another scheduler has been faster, its key is the one to use.
            if let Err(error) = directory.and_then(|()| write_new_key(&file.path))
                && !file.path.exists()
            {
                return Err(Error::cannot_write(&file.path, &error)
                    .hint("to keep the key elsewhere, run swath cluster key FILE, and pass it with --cluster-key FILE"));
            }
        }
        file.load().map(drop)
    }

    /// The certificate and the private key, as PEM.
    ///
    /// The default key replaces a file that cannot be read. A connection then shows whether there
    /// is a scheduler at all, and only if there is one does [`Self::mismatch_error`] blame the key.
    pub(super) fn text(&self) -> &[u8] {
        let stored = self.0.as_ref().and_then(|file| file.load().ok());
        stored.unwrap_or_else(|| PROCESS_KEY.as_bytes())
    }

    /// The error for a scheduler that has another key than this one.
    pub(crate) fn mismatch_error(&self, address: &str) -> Error {
        let cause = match &self.0 {
            None => "this process has no cluster key".to_string(),
            Some(file) if file.is_missing_user_key() => {
                format!("there is no cluster key in {}", file.path.display())
            }
            Some(file) => match file.load() {
                Ok(_) => format!("it has another cluster key than {}", file.path.display()),
                Err(error) => return error,
            },
        };
        let error = Error::data(format!("cannot connect to the scheduler at {address}: {cause}"))
            .with_code(ErrorCode::ConnectionFailure)
            .hint("copy the scheduler's key, by default ~/.config/swath/cluster.key of the user who started it, and pass it with --cluster-key FILE or SWATH_CLUSTER_KEY");
        if self.is_set() {
            error
        } else {
            error.hint("in a Rust program, call EngineBuilder::credentials_from_env or cluster_key")
        }
    }
}

impl KeyFile {
    fn is_missing_user_key(&self) -> bool {
        self.is_user_key && !self.path.exists()
    }

    fn load(&self) -> Result<&[u8]> {
        if let Some(text) = self.text.get() {
            return Ok(text.as_slice());
        }
        let text = std::fs::read(&self.path).map_err(|error| read_error(&self.path, &error))?;
        Server::builder().tls_config(server_config(&text)).map_err(|error| {
            let cause = std::error::Error::source(&error).unwrap_or(&error);
            Error::usage(format!("{} is not a valid cluster key: {cause}", self.path.display()))
                .with_code(ErrorCode::BadFileFormat)
                .hint("to generate one: swath cluster key FILE")
        })?;
        Ok(self.text.get_or_init(|| text).as_slice())
    }
}

fn read_error(path: &Path, error: &io::Error) -> Error {
    Error::usage(format!("cannot read the cluster key {}: {error}", path.display()))
        .with_code(ErrorCode::IoError)
        .hint("to generate one: swath cluster key FILE; all processes must use the same key")
}

/// Each connection signs and verifies, which is far slower with rcgen's default curve, P-384.
fn generate() -> Result<String, rcgen::Error> {
    let pair = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    let parameters = rcgen::CertificateParams::new([SERVER_NAME.to_string()])?;
    Ok(parameters.self_signed(&pair)?.pem() + &pair.serialize_pem())
}

/// The file appears whole or not at all, and never replaces another.
fn write_new_key(path: &Path) -> io::Result<()> {
    let text = generate().map_err(io::Error::other)?;
    let path = std::path::absolute(path)?;
    // Only its owner can read a temporary file.
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(&path))?;
    file.write_all(text.as_bytes())?;
    sync_file(file.as_file())?;
    persist(file, &path, false)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn user_key(directory: &Path) -> Key {
        let path = directory.join("swath").join(USER_KEY_NAME);
        Key(Some(Arc::new(KeyFile { path, is_user_key: true, text: OnceLock::new() })))
    }

    #[test]
    fn schedulers_that_start_at_once_share_a_key_with_an_earlier_client() {
        let dir = tempfile::tempdir().expect("a directory");
        let client = user_key(dir.path());
        assert_eq!(client.text(), Key::default().text());
        let schedulers = [(); 8].map(|()| user_key(dir.path()));
        std::thread::scope(|scope| {
            for key in &schedulers {
                scope.spawn(move || key.load_or_create().expect("a key"));
            }
        });
        assert_ne!(client.text(), Key::default().text());
        assert!(schedulers.iter().all(|key| key.text() == client.text()));
        assert_eq!(std::fs::read_dir(dir.path().join("swath")).expect("a directory").count(), 1);
    }
}
