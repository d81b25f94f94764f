//! What a language binding or a server needs beside [`Session`](crate::Session). The Python package
//! and `swath::server` use nothing that this documentation does not show.
//!
//! Give each connection a session. [`parse`](crate::Session::parse) its text, and
//! [`start`](crate::Session::start) each statement with a [`Handle`](crate::Handle).
//!
//! | To | Use |
//! |---|---|
//! | Follow the transaction of a client | [`TransactionStep`] |
//! | Let clients take turns in one session | [`UpdateCheck`] |
//! | Reject the notes of a write before it commits | [`with_note_check`](crate::Statement::with_note_check) |
//! | Log a statement | [`mask_literals`], [`mask_secrets`] |
//! | Show values and types as swath does | [`array_formatter`], [`Zone`], [`sql_type_name`] |
//! | Pass in the values of a client | [`one_nan`], [`parse_uuid`] |
//! | Share a process with another copy of SQLite | `isolate_sqlite_locks`, with the feature `databases` |
//! | Leave a result unread, as for a cursor | [`reserve_memory`](crate::AnswerStream::reserve_memory) |
//! | Accept the dialect of PostgreSQL | [`postgres`] |

pub mod postgres;
mod statement;

pub use swath_common::platform::threads::shut_down_runtime;
pub use swath_common::secrets::mask_secrets;
pub use swath_common::sql_type::sql_type_name;
pub use swath_common::values::canonical_nan::one_nan;
pub use swath_common::values::uuid_text::parse_uuid;
pub use swath_common::zone::{Zone, array_formatter};
#[cfg(feature = "databases")]
pub use swath_formats::sqlite::isolate_sqlite_locks;
pub use swath_sql::parser::mask_literals;

pub use self::statement::TransactionStep;
pub use crate::runtime::update_check::UpdateCheck;
