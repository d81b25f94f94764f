//! The user's directories, which the environment names.
//!
//! The library asks for them only after an explicit call such as `credentials_from_env`.

use std::path::PathBuf;

/// The user's home directory, if there is one.
pub fn home() -> Option<PathBuf> {
    let names: &[&str] = if cfg!(windows) { &["HOME", "USERPROFILE"] } else { &["HOME"] };
    names.iter().filter_map(std::env::var_os).map(PathBuf::from).find(|home| home.is_absolute())
}

/// The `swath` directory in the XDG directory that `variable` names, or else in `~/below_home`.
pub fn xdg_directory(variable: &str, below_home: &str) -> Option<PathBuf> {
    let base = std::env::var_os(variable)
        .map(PathBuf::from)
        .filter(|path| path.is_absolute())
        .or_else(|| Some(home()?.join(below_home)))?;
    Some(base.join("swath"))
}

/// The directory of the startup script and the cluster key.
pub fn config_directory() -> Option<PathBuf> {
    xdg_directory("XDG_CONFIG_HOME", ".config")
}
