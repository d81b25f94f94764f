//! Errors as gRPC statuses.

use tonic::{Code, Status};

use crate::error::{ClientError, printable};

/// The status travels in a header, and clients limit the size of those.
const MESSAGE_CHARS_MAX: usize = 1000;

impl From<ClientError> for Status {
    fn from(error: ClientError) -> Self {
        let sqlstate = error.sqlstate;
        let code = match (sqlstate, sqlstate.get(..2).unwrap_or_default()) {
            ("42501" | "25006", _) => Code::PermissionDenied,
            ("42P01" | "58P01", _) | (_, "26" | "34") => Code::NotFound,
            ("42710" | "58P02", _) => Code::AlreadyExists,
            ("57014", _) => Code::Cancelled,
            (_, "08" | "57") => Code::Unavailable,
            (_, "28") => Code::Unauthenticated,
            (_, "40") => Code::Aborted,
            (_, "53" | "54") => Code::ResourceExhausted,
            (_, "58" | "XX") => Code::Internal,
            // This includes unsupported SQL: clients take `Unimplemented` to be about the call.
            _ => Code::InvalidArgument,
        };
        let message: String = error.message.chars().take(MESSAGE_CHARS_MAX).collect();
        let place = error.place.map(|(line, column)| format!("at line {line}, column {column}"));
        let hints = error.hints.iter().map(|hint| format!("hint: {hint}"));
        let rest = place.into_iter().chain(error.details.iter().cloned()).chain(hints);
        let rest: String = rest.map(|line| format!("\n{line}")).collect();
        let rest: String = rest.chars().take(MESSAGE_CHARS_MAX).collect();
        let mut status =
            Status::new(code, printable(&format!("{message} (SQLSTATE {sqlstate}){rest}")));
        status
            .metadata_mut()
            .insert("sqlstate", tonic::metadata::MetadataValue::from_static(sqlstate));
        status
    }
}
