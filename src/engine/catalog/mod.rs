//! The objects of a session and of its persistent catalog, and the resolution of their names.

mod committed_view;
pub(super) mod ddl;
pub(super) mod decoded_tables;
pub(super) mod definitions;
mod directory_entries;
pub(super) mod directory_tables;
pub(super) mod listing;
pub(super) mod logical_types;
pub(super) mod memory_tables;
pub(super) mod names;
pub(super) mod pending;
pub(super) mod reads;
mod saved_objects;
pub(super) mod schema;
pub(super) mod schemas;
pub(super) mod seeded_random;
pub(super) mod sequences;
pub(super) mod session_catalog;
pub(super) mod shared;
pub(super) mod store;
pub(super) mod stored;
pub(super) mod table;
pub(super) mod temporary_tables;
pub(super) mod transaction;
pub(super) mod zoned_table;
