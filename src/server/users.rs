//! Users and their SCRAM-SHA-256 password verifiers (RFC 5802 and RFC 7677).
//!
//! Invariant: a login does not reveal whether a user exists.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroU32;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac, pbkdf2};
use swath_engine::{Error, Place, Result};

const PREFIX: &str = "SCRAM-SHA-256$";
const ITERATIONS: NonZeroU32 = NonZeroU32::new(4096).expect("it is not zero");
const SALT_LEN_BYTES: usize = 16;

/// What a user may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Run queries.
    Read,
    /// Also change files and the catalog, if the server allows writes.
    Write,
}

/// The users who may log in.
#[derive(Clone)]
pub struct Users {
    by_name: BTreeMap<String, (Verifier, Access)>,
    /// Derives the salts of users who do not exist.
    secret: [u8; 32],
}

#[derive(Clone)]
pub(super) struct Verifier {
    pub iterations: NonZeroU32,
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl Default for Users {
    fn default() -> Self {
        Users { by_name: BTreeMap::new(), secret: rand::random() }
    }
}

impl fmt::Debug for Users {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.by_name.keys()).finish()
    }
}

impl Users {
    /// Reads a file with one user per line: a name, `read` or `write`, and a verifier. Empty lines
    /// and lines that begin with `#` are skipped.
    ///
    /// # Errors
    /// When the file cannot be read or a line is invalid.
    pub fn read(path: impl AsRef<Path>) -> Result<Self> {
        let name = path.as_ref().display().to_string();
        let text = std::fs::read_to_string(path)
            .map_err(|error| Error::usage(format!("cannot read the users file {name}: {error}")))?;
        let mut users = Users::default();
        for (line, text) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
            users.add_line(text.trim()).map_err(|error| {
                error.at(Place::File { path: name.clone(), line: Some(line), column: None })
            })?;
        }
        Ok(users)
    }

    /// Adds a user with a password.
    ///
    /// # Errors
    /// When the password is empty or the user exists.
    pub fn add(&mut self, name: &str, password: &str, access: Access) -> Result<()> {
        self.insert(name, Verifier::generate(password)?, access)
    }

    /// A verifier for a users file, in the format of PostgreSQL, with a random salt.
    ///
    /// # Errors
    /// When the password is empty.
    pub fn hash_password(password: &str) -> Result<String> {
        let Verifier { iterations, salt, stored_key, server_key } = Verifier::generate(password)?;
        let [salt, stored, server] = [salt, stored_key, server_key].map(|part| BASE64.encode(part));
        Ok(format!("{PREFIX}{iterations}:{salt}${stored}:{server}"))
    }

    pub(super) fn count(&self) -> usize {
        self.by_name.len()
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    /// The verifier and the rights of a user. An unknown name gets a verifier that matches nothing.
    pub(super) fn find(&self, name: &str) -> (Verifier, Access) {
        self.by_name.get(name).cloned().unwrap_or_else(|| {
            let salt = sign(&self.secret, name.as_bytes())[..SALT_LEN_BYTES].to_vec();
            let [stored_key, server_key] = rand::random::<[[u8; 32]; 2]>().map(Vec::from);
            (Verifier { iterations: ITERATIONS, salt, stored_key, server_key }, Access::Read)
        })
    }

    /// The rights of a user, if the password is correct.
    pub(super) fn authenticate(&self, name: &str, password: &str) -> Option<Access> {
        let (known, access) = self.find(name);
        let given = Verifier::derive(password, known.salt, known.iterations);
        // Comparing signatures takes constant time.
        let key = hmac::Key::new(hmac::HMAC_SHA256, &self.secret);
        let expected = hmac::sign(&key, &known.stored_key);
        hmac::verify(&key, &given.stored_key, expected.as_ref()).ok().map(|()| access)
    }

    fn add_line(&mut self, line: &str) -> Result<()> {
        if line.is_empty() || line.starts_with('#') {
            return Ok(());
        }
        // No message quotes the line, which may hold a password by mistake.
        let [name, access, verifier] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            return Err(Error::usage("expected a user name, an access level and a verifier")
                .hint("for example: alice read SCRAM-SHA-256$4096:..."));
        };
        let access = match access {
            "read" => Access::Read,
            "write" => Access::Write,
            _ => return Err(Error::usage("the access level must be read or write")),
        };
        let verifier = Verifier::parse(verifier).ok_or_else(|| {
            Error::usage("invalid password verifier")
                .hint("to make one from a password: swath serve --hash-password")
        })?;
        self.insert(name, verifier, access)
    }

    fn insert(&mut self, name: &str, verifier: Verifier, access: Access) -> Result<()> {
        if self.by_name.contains_key(name) {
            return Err(Error::usage(format!("user `{name}` is defined twice")));
        }
        self.by_name.insert(name.to_string(), (verifier, access));
        Ok(())
    }
}

impl Verifier {
    fn generate(password: &str) -> Result<Self> {
        if password.is_empty() {
            return Err(Error::usage("the password is empty"));
        }
        Ok(Verifier::derive(password, rand::random::<[u8; SALT_LEN_BYTES]>().into(), ITERATIONS))
    }

    fn derive(password: &str, salt: Vec<u8>, iterations: NonZeroU32) -> Self {
        // Clients use a password as it is if it cannot be normalized.
        let password = stringprep::saslprep(password).unwrap_or(password.into());
        let mut salted = [0; 32];
        let algorithm = pbkdf2::PBKDF2_HMAC_SHA256;
        pbkdf2::derive(algorithm, iterations, &salt, password.as_bytes(), &mut salted);
        let stored_key = digest::digest(&digest::SHA256, &sign(&salted, b"Client Key"));
        let server_key = sign(&salted, b"Server Key");
        Verifier { iterations, salt, stored_key: stored_key.as_ref().to_vec(), server_key }
    }

    fn parse(text: &str) -> Option<Self> {
        let (parameters, keys) = text.strip_prefix(PREFIX)?.split_once('$')?;
        let ((iterations, salt), (stored, server)) =
            (parameters.split_once(':')?, keys.split_once(':')?);
        let key = |text: &str| BASE64.decode(text).ok().filter(|key| key.len() == 32);
        Some(Verifier {
            iterations: iterations.parse().ok()?,
            salt: BASE64.decode(salt).ok()?,
            stored_key: key(stored)?,
            server_key: key(server)?,
        })
    }
}

fn sign(key: &[u8], message: &[u8]) -> Vec<u8> {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), message).as_ref().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verifier_accepts_only_its_password() {
        let mut users = Users::default();
        let verifier = Users::hash_password("pässword").expect("a password");
        users.add_line(&format!("alice  write\t{verifier}")).expect("a valid line");
        assert_eq!(users.authenticate("alice", "pässword"), Some(Access::Write));
        assert_eq!(users.authenticate("alice", "password"), None);
        assert_eq!(users.authenticate("bob", "pässword"), None);
        assert_eq!(users.find("bob").0.salt, users.find("bob").0.salt);
    }

    #[test]
    fn errors_do_not_quote_the_line() {
        for line in ["alice hunter2", "alice read hunter2", "alice hunter2 x"] {
            let error = Users::default().add_line(line).expect_err("an invalid line");
            assert!(!error.to_string().contains("hunter2"), "{error}");
        }
    }
}
