//! Table functions such as `read_csv`, which appear in FROM. `sql/binder/` resolves them, because
//! they need the state of the statement. Only their catalog and their scalar parts are here.

pub(crate) mod catalog;
pub mod summary;
