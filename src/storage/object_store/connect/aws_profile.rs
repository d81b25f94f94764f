//! AWS profiles: the selected section of `~/.aws/config` and `~/.aws/credentials`.
//!
//! The files are read here and parsed by aws-config, which by itself would treat an unreadable
//! file or a missing profile as empty.

use std::path::PathBuf;

use aws_config::profile::ProfileSet;
use aws_runtime::env_config::file::{EnvConfigFileKind as Kind, EnvConfigFiles};
use aws_runtime::env_config::property::PropertiesKey;
use swath_common::error::{Error, Result};

use super::settings::Settings;
use super::{environment, unusable_credentials};
use crate::object_store::reason;

/// The settings that select a profile.
pub(super) const PROFILE_NAMES: [&str; 2] = ["aws_profile", "aws_default_profile"];

/// The selected profile. It is empty if none is named and there is no default profile.
#[derive(Default)]
pub(super) struct Profile {
    pub(super) name: String,
    pub(super) files: EnvConfigFiles,
    sections: ProfileSet,
}

impl Profile {
    /// Reads the profile that the settings name, or the default one.
    pub(super) fn load(settings: &Settings) -> Result<Self> {
        let named = settings.first(&PROFILE_NAMES);
        let name = named.unwrap_or("default").to_string();
        let mut files = EnvConfigFiles::builder();
        for (kind, setting, default) in [
            (Kind::Config, "aws_config_file", "~/.aws/config"),
            (Kind::Credentials, "aws_shared_credentials_file", "~/.aws/credentials"),
        ] {
            let path = settings.get(setting).unwrap_or(default);
            let unusable = |cause: String| {
                unusable_credentials(format!("cannot read {path}: {cause}")).hint(format!(
                    "correct the file, or set {} to another one",
                    setting.to_uppercase()
                ))
            };
            let text = dedent(&read_file(path).map_err(|error| unusable(error.to_string()))?);
            let alone = EnvConfigFiles::builder().with_contents(kind, text.clone()).build();
            parse(&alone, &name).map_err(unusable)?;
            files = files.with_contents(kind, text);
        }
        let files = files.build();
        let sections = parse(&files, &name).map_err(unusable_credentials)?;
        if named.is_some() && sections.get_profile(&name).is_none() {
            return Err(not_found(&name, &sections));
        }
        Ok(Profile { name, files, sections })
    }

    pub(super) fn get(&self, key: &str) -> Option<&str> {
        self.sections.get(key).filter(|value| !value.is_empty())
    }

    /// The endpoint for S3 in the profile's `services` section, or else that for all services.
    pub(super) fn s3_endpoint(&self) -> Option<&str> {
        let of_service = self.get("services").and_then(|services| {
            let key = PropertiesKey::builder()
                .section_key("services")
                .section_name(services)
                .property_name("s3")
                .sub_property_name("endpoint_url");
            self.sections.other_sections().get(&key.build().ok()?)
        });
        of_service.map(String::as_str).or(self.get("endpoint_url"))
    }

    pub(super) fn is_sso(&self) -> bool {
        ["sso_session", "sso_start_url", "sso_account_id"].iter().any(|key| self.get(key).is_some())
    }

    /// Whether the profile names a source of credentials, usable or not.
    pub(super) fn has_credentials(&self) -> bool {
        let keys = [
            "aws_access_key_id",
            "aws_secret_access_key",
            "credential_process",
            "credential_source",
            "login_session",
            "role_arn",
            "web_identity_token_file",
        ];
        self.is_sso() || keys.iter().any(|key| self.get(key).is_some())
    }

    pub(super) fn require_credentials(&self) -> Result<()> {
        if self.has_credentials() {
            return Ok(());
        }
        let name = &self.name;
        Err(unusable_credentials(format!("the AWS profile '{name}' has no credentials")).hint(
            format!(
                "run `aws configure --profile {name}`; for the role of this machine, unset \
                 AWS_PROFILE; for public data, set AWS_SKIP_SIGNATURE=true"
            ),
        ))
    }
}

/// The text of a configuration file; empty if there is no such file.
fn read_file(path: &str) -> std::io::Result<String> {
    use std::io::ErrorKind::{NotADirectory, NotFound};
    let path = path.strip_prefix("~/").map_or(Some(PathBuf::from(path)), environment::in_home);
    match path.map(std::fs::read) {
        Some(Ok(bytes)) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Some(Err(error)) if !matches!(error.kind(), NotFound | NotADirectory) => Err(error),
        _ => Ok(String::new()),
    }
}

/// Removes the indentation that the properties of a section share. The AWS CLI accepts it, but
/// aws-config takes every indented line for a continuation.
fn dedent(text: &str) -> String {
    let mut shared = None;
    let lines = text.trim_start_matches('\u{feff}').lines().map(|line| {
        let content = line.trim_start_matches([' ', '\t']);
        if content.starts_with('[') {
            shared = None;
        }
        if content.is_empty() || content.starts_with(['[', '#', ';']) {
            return content;
        }
        let indent = line.len() - content.len();
        &line[indent.min(*shared.get_or_insert(indent))..]
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn parse(files: &EnvConfigFiles, name: &str) -> Result<ProfileSet, String> {
    let (fs, env) = Default::default();
    let parsed = aws_config::profile::load(&fs, &env, files, Some(name.to_string().into()));
    // It waits for nothing, because the contents are in memory.
    pollster::block_on(parsed)
        .map_err(|error| reason(&error).split_whitespace().collect::<Vec<_>>().join(" "))
}

fn not_found(name: &str, sections: &ProfileSet) -> Error {
    let mut known: Vec<&str> = sections.profiles().collect();
    known.sort_unstable();
    let hint = match known.is_empty() {
        true => format!("run `aws configure --profile {name}`, or unset AWS_PROFILE"),
        false => format!("set AWS_PROFILE to one of: {}", known.join(", ")),
    };
    unusable_credentials(format!("the AWS profile '{name}' does not exist")).hint(hint)
}
