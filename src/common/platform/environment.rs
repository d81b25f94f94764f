//! The variables of the process.
//!
//! The library asks for them only after an explicit call such as `credentials_from_env`.

pub fn variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().into_owned())
}
