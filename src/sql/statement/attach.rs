//! The statements about attached databases, which are Iceberg REST catalogs.

use std::fmt;

#[derive(Debug, Clone, PartialEq)]
pub enum Attachment {
    Attach { name: String, warehouse: String, options: SecretOptions, if_not_exists: bool },
    Detach { name: String, if_exists: bool },
}

/// Lower-case names and their values, which may be secret.
#[derive(Clone, PartialEq)]
pub struct SecretOptions(pub Vec<(String, String)>);

impl fmt::Debug for SecretOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.iter().map(|(name, _)| name)).finish()
    }
}
