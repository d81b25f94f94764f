//! What the process environment and the machine say about object stores.
//!
//! It is used only after `EngineBuilder::credentials_from_env`, or when an option names an AWS
//! profile.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// The variables whose names start with `prefix`, with names in lower case. An empty variable
/// counts as unset.
pub(super) fn variables(prefix: &str) -> BTreeMap<String, String> {
    let prefix = prefix.to_uppercase();
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .filter(|(name, value)| name.starts_with(&prefix) && !value.is_empty())
        .map(|(name, value)| (name.to_lowercase(), value))
        .collect()
}

/// A path below the user's home directory.
pub(super) fn in_home(path: &str) -> Option<PathBuf> {
    let home = std::env::var_os("HOME").or_else(|| std::env::var_os("USERPROFILE"))?;
    Some(PathBuf::from(home).join(path))
}

/// Whether this is an EC2 instance. Elsewhere, asking the metadata service would only cause a
/// delay.
pub(super) fn is_ec2() -> bool {
    // Older instance types name Xen as their vendor.
    firmware_says("sys_vendor", "amazon ec2") || firmware_says("bios_version", "amazon")
}

/// Whether this is a Google Compute Engine instance.
pub(super) fn is_compute_engine() -> bool {
    firmware_says("product_name", "google compute engine")
}

fn firmware_says(field: &str, text: &str) -> bool {
    std::fs::read_to_string(format!("/sys/devices/virtual/dmi/id/{field}"))
        .is_ok_and(|value| value.to_lowercase().contains(text))
}
