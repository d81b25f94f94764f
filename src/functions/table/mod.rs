//! Table functions such as `read_csv`, which appear in FROM. Those that take a location need the
//! state of the statement, so `sql/binder/tables.rs` resolves them and there is only a catalog
//! here.

pub(crate) mod catalog;
