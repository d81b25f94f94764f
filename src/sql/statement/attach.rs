//! The statements about attached databases.

use std::fmt;

#[derive(Debug, Clone, PartialEq)]
pub enum Attachment {
    Attach(Attach),
    Detach { name: String, if_exists: bool },
}

#[derive(Clone, PartialEq)]
pub struct Attach {
    pub kind: DatabaseKind,
    /// A warehouse, a connection string or a path.
    pub target: String,
    pub name: Option<String>,
    pub options: SecretOptions,
    pub if_not_exists: bool,
}

/// Without the target, which may have a password.
impl fmt::Debug for Attach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Attach").field(&self.kind).field(&self.name).field(&self.options).finish()
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabaseKind {
    Iceberg,
    Postgres,
    Sqlite,
}

/// Lower-case names and their values, which may be secret.
#[derive(Clone, PartialEq)]
pub struct SecretOptions(pub Vec<(String, String)>);

impl fmt::Debug for SecretOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}
