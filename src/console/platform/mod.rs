//! What differs between systems for the command line. `common/platform` has the same for the library.

pub(crate) mod process;
pub(super) mod signals;
pub(super) mod terminal;
