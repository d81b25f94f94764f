//! Errors as clients receive them, with the SQLSTATE values of PostgreSQL.

use swath_engine::{Error, ErrorCode, Place};

pub(super) type Result<T, E = ClientError> = std::result::Result<T, E>;

/// The SQLSTATE values that the server uses itself.
pub(super) mod sqlstate {
    pub(crate) const SUCCESS: &str = "00000";
    pub(crate) const WARNING: &str = "01000";
    pub(crate) const CONNECTION_FAILURE: &str = "08006";
    pub(crate) const PROTOCOL_VIOLATION: &str = "08P01";
    pub(crate) const NOT_SUPPORTED: &str = "0A000";
    pub(crate) const OUT_OF_RANGE: &str = "22003";
    pub(crate) const DATETIME_OVERFLOW: &str = "22008";
    pub(crate) const INVALID_ENCODING: &str = "22021";
    pub(crate) const INVALID_VALUE: &str = "22023";
    pub(crate) const INVALID_TEXT: &str = "22P02";
    pub(crate) const INVALID_BINARY: &str = "22P03";
    pub(crate) const BAD_COPY_FORMAT: &str = "22P04";
    pub(crate) const UNTRANSLATABLE: &str = "22P05";
    pub(crate) const ACTIVE_TRANSACTION: &str = "25001";
    pub(crate) const READ_ONLY: &str = "25006";
    pub(crate) const NO_TRANSACTION: &str = "25P01";
    pub(crate) const FAILED_TRANSACTION: &str = "25P02";
    pub(crate) const IDLE_IN_TRANSACTION: &str = "25P03";
    pub(crate) const UNDEFINED_STATEMENT: &str = "26000";
    pub(crate) const INVALID_AUTHORIZATION: &str = "28000";
    pub(crate) const INVALID_PASSWORD: &str = "28P01";
    pub(crate) const UNDEFINED_CURSOR: &str = "34000";
    pub(crate) const UNDEFINED_SAVEPOINT: &str = "3B001";
    pub(crate) const PERMISSION_DENIED: &str = "42501";
    pub(crate) const SYNTAX_ERROR: &str = "42601";
    pub(crate) const UNDEFINED_OBJECT: &str = "42704";
    pub(crate) const DUPLICATE_CURSOR: &str = "42P03";
    pub(crate) const DUPLICATE_STATEMENT: &str = "42P05";
    pub(crate) const INSUFFICIENT_RESOURCES: &str = "53000";
    pub(crate) const TOO_MANY_CONNECTIONS: &str = "53300";
    pub(crate) const LIMIT_EXCEEDED: &str = "54000";
    pub(crate) const QUERY_CANCELED: &str = "57014";
    pub(crate) const SHUTDOWN: &str = "57P01";
    pub(crate) const IDLE_TIMEOUT: &str = "57P05";
    pub(crate) const INTERNAL: &str = "XX000";
}

#[derive(Debug, Clone)]
pub(super) struct ClientError(Box<Fields>);

#[derive(Debug, Clone, Default)]
pub(super) struct Fields {
    pub sqlstate: &'static str,
    pub message: String,
    pub details: Vec<String>,
    pub hints: Vec<String>,
    /// The line and the column in the statement, from 1.
    pub place: Option<(u64, u64)>,
    /// The character in the text that the client sent, from 1.
    pub position: Option<usize>,
    /// Whether the connection ends.
    pub is_fatal: bool,
    /// Whether preparing the statement again may fix it.
    pub is_stale: bool,
}

impl std::ops::Deref for ClientError {
    type Target = Fields;

    fn deref(&self) -> &Fields {
        &self.0
    }
}

impl ClientError {
    pub(super) fn new(sqlstate: &'static str, message: impl Into<String>) -> Self {
        ClientError(Box::new(Fields { sqlstate, message: message.into(), ..Fields::default() }))
    }

    pub(super) fn unsupported(feature: &str) -> Self {
        Self::new(sqlstate::NOT_SUPPORTED, format!("{feature} is not supported"))
    }

    pub(super) fn shutdown() -> Self {
        Self::new(sqlstate::SHUTDOWN, "the server is shutting down").fatal()
    }

    pub(super) fn hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hints.push(hint.into());
        self
    }

    pub(super) fn detail(mut self, detail: impl Into<String>) -> Self {
        self.0.details.push(detail.into());
        self
    }

    pub(super) fn fatal(mut self) -> Self {
        self.0.is_fatal = true;
        self
    }

    pub(super) fn stale(mut self) -> Self {
        self.0.is_stale = true;
        self
    }

    pub(super) fn at(mut self, line: u64, column: u64) -> Self {
        self.0.place = Some((line, column));
        self
    }

    /// Turns the line and column into a character position. `offset` is the number of characters
    /// before the statement, or `None` if the client did not send this text.
    pub(super) fn within(mut self, statement: &str, offset: Option<usize>) -> Self {
        if let Some(((line, column), offset)) = self.0.place.take().zip(offset) {
            let lines = statement.split('\n').take(line.saturating_sub(1) as usize);
            let before: usize = lines.map(|line| line.chars().count() + 1).sum();
            self.0.position = Some(offset + before + column as usize);
        }
        self
    }
}

impl From<Error> for ClientError {
    fn from(error: Error) -> Self {
        let mut converted = ClientError::new(error.code().sqlstate(), error.message());
        converted.0.hints = match error.code() {
            // The engine's hints name a flag that does not apply to a client.
            ErrorCode::OutOfMemory => {
                vec!["the server sets the limits with --memory and --statement-memory".into()]
            }
            _ => error.hints().to_vec(),
        };
        match error.place() {
            Some(Place::Sql { line, column }) => converted.at(*line, *column),
            Some(place) => converted.detail(format!("at {place}")),
            None => converted,
        }
    }
}

impl From<arrow::error::ArrowError> for ClientError {
    fn from(error: arrow::error::ArrowError) -> Self {
        ClientError::new(sqlstate::INTERNAL, error.to_string())
    }
}

/// Escapes the control characters that a terminal would interpret. Messages quote users' data, and
/// clients print them as they are.
pub(super) fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    for character in text.chars() {
        match character.is_control() && character != '\n' {
            true => printable.extend(character.escape_default()),
            false => printable.push(character),
        }
    }
    printable
}
