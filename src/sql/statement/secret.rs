//! The statements that configure object stores for a session.

use super::attach::SecretOptions;
use super::create::IfExists;

/// The settings, each with the option of CREATE SECRET that it stands for.
pub(crate) const STORE_SETTINGS: [(&str, &str); 7] = [
    ("s3_access_key_id", "key_id"),
    ("s3_endpoint", "endpoint"),
    ("s3_region", "region"),
    ("s3_secret_access_key", "secret"),
    ("s3_session_token", "session_token"),
    ("s3_url_style", "url_style"),
    ("s3_use_ssl", "use_ssl"),
];

#[derive(Debug, Clone, PartialEq)]
pub enum SecretAction {
    /// The name is in lower case.
    Create {
        name: Option<String>,
        if_exists: IfExists,
        options: SecretOptions,
    },
    Drop {
        name: String,
        if_exists: bool,
    },
    /// SET of one of [`STORE_SETTINGS`]. For RESET, its value is empty.
    Set(SecretOptions),
}

impl SecretAction {
    pub(crate) fn values_mut(&mut self) -> impl Iterator<Item = &mut String> {
        let options = match self {
            SecretAction::Create { options, .. } | SecretAction::Set(options) => Some(options),
            SecretAction::Drop { .. } => None,
        };
        options.into_iter().flat_map(|it| &mut it.0).map(|(_, value)| value)
    }
}
