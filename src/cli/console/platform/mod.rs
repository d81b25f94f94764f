//! Platform-specific code of the command line. That of the library is in `common/platform`.

pub(crate) mod process;
pub(super) mod signals;
pub(super) mod terminal;
