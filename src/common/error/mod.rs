//! The error type: what failed, where, and what to type next.
//!
//! Every error has a kind (which fixes the exit code), a stable code, a message in lower case
//! without a full stop, a position if one is known, and hints that can be pasted. In messages,
//! names are in backticks and values in single quotes; `sql::error_span` uses these quotes to find
//! the position. Code branches on the code or a `Detail`, never on the wording. Errors pass through
//! DataFusion as `DataFusionError::External` and come back unchanged.

mod code;
mod from_datafusion;
mod read_hint;

use std::fmt;
use std::path::Path;
use std::sync::{Arc, LazyLock};

use datafusion::error::DataFusionError;
use parquet::errors::ParquetError;
use regex::{NoExpand, Regex};
use serde::{Deserialize, Serialize};

pub use self::code::ErrorCode;
pub use self::read_hint::{ReadCall, ReadHint, Suits};
use super::secrets::mask_url_secrets;

/// The result of every fallible operation in swath.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// The broad class of an error. Each kind has its own exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The statement cannot be parsed, bound or run as written.
    Sql,
    /// A flag, option or setting is wrong.
    Usage,
    /// A file or a value in it cannot be read as asked.
    Data,
    /// A limit was reached: memory, time, size.
    Limit,
    /// The user canceled the statement.
    Interrupted,
    /// A bug in swath.
    Internal,
}

impl ErrorKind {
    /// The process exit code for this kind.
    pub fn exit_code(self) -> u8 {
        match self {
            ErrorKind::Sql | ErrorKind::Internal => 1,
            ErrorKind::Usage => 2,
            ErrorKind::Data => 3,
            ErrorKind::Limit => 4,
            ErrorKind::Interrupted => 130,
        }
    }
}

/// The position of an error.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Place {
    /// A position in the statement, both counted from 1.
    Sql {
        /// Line of the statement.
        line: u64,
        /// Character in that line.
        column: u64,
    },
    /// A position in a file; line and column are counted from 1.
    File {
        /// The file as the user knows it.
        path: String,
        /// Line in the file, where lines exist.
        line: Option<u64>,
        /// Byte in that line.
        column: Option<u64>,
    },
}

impl Place {
    /// A whole file.
    pub fn file(path: impl Into<String>) -> Self {
        Place::File { path: path.into(), line: None, column: None }
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Sql { line, column } => write!(f, "statement:{line}:{column}"),
            Place::File { path, line, column } => {
                write!(f, "{path}")?;
                if let Some(line) = line {
                    write!(f, ":{line}")?;
                }
                if let (Some(_), Some(column)) = (line, column) {
                    write!(f, ":{column}")?;
                }
                Ok(())
            }
        }
    }
}

/// A value that does not fit the inferred type of its column.
///
/// If nobody has seen a row yet, the session widens the column and runs the statement again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TypeMismatch {
    /// The number of the dataset in the statement's bindings.
    pub dataset: u64,
    /// The column's name.
    pub column: String,
    /// The value that was found.
    pub text: String,
}

/// A fact about an error that other code acts on, so that nothing has to parse the message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    /// A name, keyword or operator of the statement that the error is about.
    Subject(String),
    /// The missing function was called in FROM.
    TableFunction,
    /// A cast to this SQL type failed.
    CastTarget(String),
    /// An operand is a string, which may be a column that type inference left as VARCHAR.
    StringOperand,
    /// `on_error => 'reject'` would skip the row.
    RejectableRow,
    /// The field of that row was to be read as a date or a timestamp.
    DateField,
    /// The parser reached the end of the input.
    EndOfInput,
    /// The parser expected an expression.
    ExpectedExpression,
    /// The parser expected a statement.
    ExpectedStatement,
    /// A cast failed on this string, given without surrounding spaces.
    InvalidValue(String),
    /// The input of an operator is not partitioned as the operator requires.
    UnmetDistribution,
    /// A valid timestamp does not fit in nanoseconds. TRY must not turn it into NULL.
    FarTimestamp,
    /// A field of this column does not fit its type, but would fit this SQL type, like all others.
    WiderType(String, String),
    /// A text file of this dataset may have an encoding or an escape that its sample did not show.
    UnprovenDialect(u64),
    /// The plan of a statement has asked for files or column types, which its next attempt has.
    Unplanned,
    /// The message is DataFusion's or Arrow's.
    FromDataFusion,
    /// This function or operator of a plan does not accept its operands.
    RejectedBy(String),
    /// The function or operator of the statement that has failed, near the position of the error.
    WrittenName(String),
    /// A `numeric` of PostgreSQL has more decimal places than the DECIMAL that it is read as.
    LargerScale,
    /// The format of a write cannot hold the type or a value of this column.
    UnwritableColumn(String),
    /// Another column has a type mismatch too, at this later place.
    LaterMismatch(TypeMismatch, Place),
}

/// The delimiters of an error that is encoded as a token; see [`Error::to_token`].
const TOKEN_BEGIN: &str = "swath-error<";
const TOKEN_END: char = '>';

/// What went wrong, where, and what to type next.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Error(Arc<Inner>);

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Inner {
    kind: ErrorKind,
    message: String,
    place: Option<Place>,
    hints: Vec<String>,
    type_mismatch: Option<TypeMismatch>,
    is_transient: bool,
    #[serde(default)]
    code: Option<ErrorCode>,
    #[serde(default)]
    details: Vec<Detail>,
    /// Each with its position among `hints`.
    #[serde(default)]
    read_hints: Vec<(usize, ReadHint)>,
}

impl Error {
    /// Clones share their contents, because a dataset may hold one for each of its files.
    fn inner_mut(&mut self) -> &mut Inner {
        Arc::make_mut(&mut self.0)
    }

    /// A column name that matches columns of several tables.
    #[doc(hidden)]
    pub fn ambiguous(name: &str) -> Self {
        Error::sql(format!("column `{name}` is ambiguous"))
            .with_code(ErrorCode::AmbiguousColumn)
            .hint(format!("qualify it with its table: t.{name}"))
    }

    #[doc(hidden)]
    pub fn undefined_column(name: &str) -> Self {
        Error::sql(format!("column `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedColumn)
            .subject(name)
    }

    #[doc(hidden)]
    pub fn undefined_table(name: &str) -> Self {
        Error::sql(format!("table `{name}` does not exist"))
            .with_code(ErrorCode::UndefinedTable)
            .subject(name)
    }

    /// UPDATE, DELETE or MERGE of a location, which is given as it is written between the quotes.
    /// `options` are those of a COPY that rewrites it.
    #[doc(hidden)]
    pub fn location_as_target(location: &str, options: &str) -> Self {
        let error = Self::sql(format!("cannot modify the file or directory {location} in place"))
            .with_code(ErrorCode::FeatureNotSupported);
        let copy = format!("COPY (SELECT * FROM '{location}' WHERE ...) TO");
        if location.contains(['*', '?']) {
            return error.hint(format!("write the rows to keep: {copy} 'new.parquet'"));
        }
        error.hint(format!("rewrite it with the rows to keep: {copy} '{location}' ({options})"))
    }

    /// A string that is not a valid value of a SQL type.
    #[doc(hidden)]
    pub fn invalid_cast(value: &str, sql_type: &str) -> Self {
        Error::data(format!("cannot cast '{value}' to {sql_type}"))
            .with_code(ErrorCode::InvalidTextRepresentation)
            .with_detail(Detail::CastTarget(sql_type.to_string()))
            .with_detail(Detail::InvalidValue(value.trim().to_string()))
    }

    /// A valid timestamp that a TIMESTAMPTZ in nanoseconds cannot hold.
    #[doc(hidden)]
    pub fn far_timestamp(what: &str) -> Self {
        Error::data(format!("{what} is out of range for TIMESTAMPTZ(9) (years 1677 to 2262)"))
            .with_code(ErrorCode::DatetimeOverflow)
            .with_detail(Detail::FarTimestamp)
    }

    /// `column` is a quoted name or a position.
    #[doc(hidden)]
    pub fn not_null_violation(column: &str) -> Self {
        Error::data(format!("NULL in column {column} violates its NOT NULL constraint"))
            .with_code(ErrorCode::NotNullViolation)
            .hint("to replace NULL by another value: coalesce(x, 0)")
    }

    #[doc(hidden)]
    pub fn scalar_subquery_rows() -> Self {
        Error::data("scalar subquery returned more than one row")
            .with_code(ErrorCode::CardinalityViolation)
            .hint(
                "reduce it to one row with an aggregate such as max(x), or with ORDER BY x LIMIT 1",
            )
    }

    /// Creates an error. Messages are in lower case and have no full stop.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Error(Arc::new(Inner {
            kind,
            message: mask_url_secrets(message.into()),
            place: None,
            hints: Vec::new(),
            type_mismatch: None,
            is_transient: false,
            code: None,
            details: Vec::new(),
            read_hints: Vec::new(),
        }))
    }

    /// An error in the statement.
    pub fn sql(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Sql, message)
    }

    /// An error in a flag, option or setting.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Usage, message)
    }

    /// An error in a file or value.
    pub fn data(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Data, message)
    }

    /// An I/O error on a file. `what` is a verb, such as "read".
    pub fn io(what: &str, path: &str, error: &std::io::Error) -> Self {
        if let Some(wrapped) = Self::from_wrapped(error) {
            return wrapped;
        }
        let mut converted = Self::data(format!("cannot {what}: {error}")).at(Place::file(path));
        // The file existed when it was listed, so another process has deleted it since.
        converted.inner_mut().is_transient = error.kind() == std::io::ErrorKind::NotFound;
        converted.with_code(ErrorCode::for_io(error))
    }

    /// An I/O error while writing a file.
    #[doc(hidden)]
    pub fn cannot_write(path: &Path, error: &std::io::Error) -> Self {
        Self::from_wrapped(error).unwrap_or_else(|| {
            Self::data(format!("cannot write {}: {error}", path.display()))
                .with_code(ErrorCode::for_io(error))
        })
    }

    /// Extracts a swath error that a reader or a writer has wrapped in an I/O error.
    fn from_wrapped(error: &std::io::Error) -> Option<Self> {
        error.get_ref()?.downcast_ref().cloned()
    }

    /// The error for SQL that swath does not support. The keywords in `feature` locate it.
    #[doc(hidden)]
    pub fn unsupported(feature: impl AsRef<str>) -> Self {
        let feature = feature.as_ref();
        let words = feature.split(|c: char| !c.is_alphanumeric() && c != '_');
        let is_keyword =
            |word: &&str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_uppercase());
        let error = Self::sql(format!("{feature} is not supported"));
        words
            .filter(is_keyword)
            .fold(error, Self::subject)
            .with_code(ErrorCode::FeatureNotSupported)
    }

    /// A bug in swath.
    #[doc(hidden)]
    pub fn internal(message: impl Into<String>) -> Self {
        Self::new(ErrorKind::Internal, message)
    }

    /// Sets a code that is more specific than the default of the kind.
    #[must_use]
    pub fn with_code(mut self, code: ErrorCode) -> Self {
        self.inner_mut().code = Some(code);
        self
    }

    /// Records a fact for other code to act on.
    #[must_use]
    #[doc(hidden)]
    pub fn with_detail(mut self, detail: Detail) -> Self {
        self.inner_mut().details.push(detail);
        self
    }

    /// Records a name, keyword or operator of the statement that the error is about.
    #[must_use]
    #[doc(hidden)]
    pub fn subject(self, token: impl Into<String>) -> Self {
        self.with_detail(Detail::Subject(token.into()))
    }

    /// The stable code, which also gives the SQLSTATE.
    pub fn code(&self) -> ErrorCode {
        match self.0.code {
            Some(code) => code,
            None if self.0.is_transient => ErrorCode::SerializationFailure,
            None => ErrorCode::default_for(self.0.kind),
        }
    }

    #[doc(hidden)]
    pub fn has_detail(&self, detail: &Detail) -> bool {
        self.0.details.contains(detail)
    }

    /// See [`Detail::UnwritableColumn`].
    #[doc(hidden)]
    pub fn unwritable_column(&self) -> Option<&str> {
        self.0.details.iter().find_map(|detail| match detail {
            Detail::UnwritableColumn(column) => Some(column.as_str()),
            _ => None,
        })
    }

    /// See [`Detail::RejectedBy`].
    #[doc(hidden)]
    pub fn rejecting_operation(&self) -> Option<&str> {
        self.0.details.iter().find_map(|detail| match detail {
            Detail::RejectedBy(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// See [`Detail::WrittenName`].
    #[doc(hidden)]
    pub fn written_name(&self) -> Option<&str> {
        self.0.details.iter().find_map(|detail| match detail {
            Detail::WrittenName(name) => Some(name.as_str()),
            _ => None,
        })
    }

    /// Whether an operation that does not accept its operands may be the cause.
    #[doc(hidden)]
    pub fn may_be_about_operands(&self) -> bool {
        let is_about_name =
            self.code() == ErrorCode::UndefinedFunction && self.subjects().next().is_some();
        let has_code =
            matches!(self.code(), ErrorCode::DatatypeMismatch | ErrorCode::UndefinedFunction);
        (has_code && !is_about_name || self.has_detail(&Detail::FromDataFusion))
            && !matches!(self.place(), Some(Place::File { .. }))
    }

    /// The dataset of a [`Detail::UnprovenDialect`].
    #[doc(hidden)]
    pub fn unproven_dialect(&self) -> Option<u64> {
        self.0.details.iter().find_map(|detail| match detail {
            Detail::UnprovenDialect(dataset) => Some(*dataset),
            _ => None,
        })
    }

    /// The string that a cast or a check has rejected.
    #[doc(hidden)]
    pub fn invalid_value(&self) -> Option<&str> {
        self.0.details.iter().find_map(|detail| match detail {
            Detail::InvalidValue(text) => Some(text.as_str()),
            _ => None,
        })
    }

    /// See [`Detail::WiderType`].
    #[doc(hidden)]
    pub fn wider_type(&self) -> Option<(&str, &str)> {
        self.0.details.iter().find_map(|detail| match detail {
            Detail::WiderType(column, sql_type) => Some((column.as_str(), sql_type.as_str())),
            _ => None,
        })
    }

    /// The tokens recorded by [`Error::subject`].
    #[doc(hidden)]
    pub fn subjects(&self) -> impl Iterator<Item = &str> {
        self.0.details.iter().filter_map(|detail| match detail {
            Detail::Subject(token) => Some(token.as_str()),
            _ => None,
        })
    }

    /// Replaces the message and rewrites each hint.
    #[must_use]
    #[doc(hidden)]
    pub fn reworded(mut self, message: String, hint: impl Fn(&str) -> String) -> Self {
        self.inner_mut().message = mask_url_secrets(message);
        self.inner_mut().hints.iter_mut().for_each(|text| *text = hint(text));
        self.inner_mut().read_hints.clear();
        self
    }

    /// Sets the position.
    #[must_use]
    pub fn at(mut self, place: Place) -> Self {
        self.inner_mut().place = Some(place);
        self
    }

    /// Removes the position.
    #[must_use]
    #[doc(hidden)]
    pub fn without_place(mut self) -> Self {
        self.inner_mut().place = None;
        self
    }

    /// Adds a hint: something to type or to try.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.inner_mut().hints.push(mask_url_secrets(hint.into()));
        self
    }

    /// Removes the hints, where a known cause calls for better ones.
    #[must_use]
    #[doc(hidden)]
    pub fn without_hints(mut self) -> Self {
        self.inner_mut().hints.clear();
        self.inner_mut().read_hints.clear();
        self
    }

    /// Appends the cause to the message.
    #[must_use]
    #[doc(hidden)]
    pub fn because(mut self, cause: &str) -> Self {
        self.inner_mut().message = mask_url_secrets(format!("{}: {cause}", self.0.message));
        self
    }

    /// Replaces the placeholder `x` in the hints by an expression.
    #[must_use]
    #[doc(hidden)]
    pub fn about(mut self, value: &str) -> Self {
        static X: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(r"\bx\b").ok());
        for hint in &mut self.inner_mut().hints {
            if let Some(x) = X.as_ref() {
                *hint = x.replace_all(hint, NoExpand(value)).into_owned();
            }
        }
        self
    }

    /// Marks the error as a type mismatch, which widening the column would fix.
    #[must_use]
    pub fn with_mismatch(mut self, mismatch: TypeMismatch) -> Self {
        self.inner_mut().type_mismatch = Some(mismatch);
        self
    }

    /// Marks the error as transient: the statement may succeed if it is retried.
    #[must_use]
    #[doc(hidden)]
    pub fn transient(mut self) -> Self {
        self.inner_mut().is_transient = true;
        self
    }

    /// Marks the error as not retryable, and keeps its code.
    #[must_use]
    #[doc(hidden)]
    pub fn permanent(mut self) -> Self {
        let code = self.code();
        self.inner_mut().is_transient = false;
        self.with_code(code)
    }

    /// Whether files changed under a statement, so that it may succeed when it is run again.
    #[doc(hidden)]
    pub fn is_transient(&self) -> bool {
        self.0.is_transient
    }

    /// Whether another writer committed first. Other transient errors only default to this code.
    #[doc(hidden)]
    pub fn is_conflict(&self) -> bool {
        self.0.code == Some(ErrorCode::SerializationFailure)
    }

    /// Whether the error may come from a decoder, which does not know the name of its file.
    #[doc(hidden)]
    pub fn lacks_file_name(&self) -> bool {
        matches!(self.kind(), ErrorKind::Data | ErrorKind::Internal) && self.place().is_none()
    }

    /// The kind.
    pub fn kind(&self) -> ErrorKind {
        self.0.kind
    }

    /// What failed and what was found.
    pub fn message(&self) -> &str {
        &self.0.message
    }

    /// The position, if it is known.
    pub fn place(&self) -> Option<&Place> {
        self.0.place.as_ref()
    }

    /// The name of the file that it points into.
    #[doc(hidden)]
    pub fn file(&self) -> Option<&str> {
        match self.place()? {
            Place::File { path, .. } => Some(path),
            _ => None,
        }
    }

    /// Suggestions for what to type next.
    pub fn hints(&self) -> &[String] {
        &self.0.hints
    }

    /// Encodes the whole error as one token that survives being embedded in other messages.
    #[doc(hidden)]
    pub fn to_token(&self) -> String {
        let bytes = postcard::to_vec(self).unwrap_or_default();
        let digits: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
        format!("{TOKEN_BEGIN}{digits}{TOKEN_END}")
    }

    /// Decodes the first error that [`Error::to_token`] embedded in a string.
    #[doc(hidden)]
    pub fn from_token(text: &str) -> Option<Self> {
        let (_, rest) = text.split_once(TOKEN_BEGIN)?;
        let (digits, _) = rest.split_once(TOKEN_END)?;
        let bytes = (0..digits.len() / 2)
            .map(|idx| u8::from_str_radix(digits.get(2 * idx..2 * idx + 2)?, 16).ok())
            .collect::<Option<Vec<u8>>>()?;
        postcard::from_bytes(&bytes).ok()
    }

    /// The type mismatch, if widening a column would fix the error.
    #[doc(hidden)]
    pub fn type_mismatch(&self) -> Option<&TypeMismatch> {
        self.0.type_mismatch.as_ref()
    }

    /// Adds the type mismatch of a later error, so that one restart can widen both columns.
    #[doc(hidden)]
    #[must_use]
    pub fn with_later_mismatch(self, later: &Error) -> Self {
        match later.type_mismatch().cloned().zip(later.place().cloned()) {
            Some((mismatch, place)) => self.with_detail(Detail::LaterMismatch(mismatch, place)),
            None => self,
        }
    }

    /// Its own type mismatch and the later ones, each with its place.
    #[doc(hidden)]
    pub fn type_mismatches(&self) -> impl Iterator<Item = (&TypeMismatch, Option<&Place>)> {
        let later = self.0.details.iter().filter_map(|detail| match detail {
            Detail::LaterMismatch(mismatch, place) => Some((mismatch, Some(place))),
            _ => None,
        });
        self.type_mismatch().map(|own| (own, self.place())).into_iter().chain(later)
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.message)?;
        if let Some(place) = &self.0.place {
            write!(f, "\n  --> {place}")?;
        }
        for hint in &self.0.hints {
            write!(f, "\nhint: {hint}")?;
        }
        Ok(())
    }
}

impl std::error::Error for Error {}

impl From<Error> for DataFusionError {
    fn from(error: Error) -> Self {
        DataFusionError::External(Box::new(error))
    }
}

impl From<Error> for ParquetError {
    fn from(error: Error) -> Self {
        ParquetError::External(Box::new(error))
    }
}

impl From<Error> for std::io::Error {
    fn from(error: Error) -> Self {
        std::io::Error::other(error)
    }
}

/// The name that is most similar to a misspelled one, if any is similar enough.
pub fn nearest<'a>(wrong: &str, names: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    const SIMILARITY_MIN: f64 = 0.72;
    let lower = wrong.to_lowercase();
    let similarity = |name: &str| strsim::jaro_winkler(&name.to_lowercase(), &lower);
    // Ties are broken by name, so that the result is deterministic.
    let nearest =
        names.into_iter().max_by(|a, b| similarity(a).total_cmp(&similarity(b)).then(b.cmp(a)))?;
    (similarity(nearest) > SIMILARITY_MIN).then_some(nearest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_passes_through_datafusion_unchanged() {
        let original = Error::data("cannot read").at(Place::file("a.csv")).hint("try");
        let wrapped = DataFusionError::Shared(std::sync::Arc::new(
            DataFusionError::from(original.clone()).context("while scanning"),
        ));
        assert_eq!(Error::from(wrapped).to_string(), original.to_string());
        let io = std::io::Error::from(original.clone());
        assert_eq!(Error::io("read", "b.csv", &io).to_string(), original.to_string());
        let arrow = datafusion::arrow::error::ArrowError::ExternalError(Box::new(original.clone()));
        assert_eq!(Error::from(DataFusionError::from(arrow)).to_string(), original.to_string());
    }

    #[test]
    fn a_transient_error_is_a_conflict_only_if_it_states_the_code() {
        let changed = Error::data("the file changed").transient();
        assert_eq!(changed.code(), ErrorCode::SerializationFailure);
        assert!(!changed.is_conflict());
        assert!(changed.with_code(ErrorCode::SerializationFailure).is_conflict());
    }

    #[test]
    fn an_error_token_survives_inside_other_messages() {
        let mismatch = TypeMismatch { dataset: 7, column: "x".into(), text: "\"n/a\"".into() };
        let place = Place::File { path: "a\\b.csv".into(), line: Some(3), column: None };
        let original =
            Error::data("no number").at(place).hint("try").with_mismatch(mismatch.clone());
        let text =
            format!("{:?}", DataFusionError::Execution(format!("task: {}", original.to_token())));
        let back = Error::from_token(&text).expect("it is in there");
        assert_eq!(back.to_string(), original.to_string());
        assert_eq!((back.kind(), back.type_mismatch()), (ErrorKind::Data, Some(&mismatch)));
        assert!(Error::from_token("swath-error<zz>").is_none());
        assert!(Error::from_token("a message without a token").is_none());
    }

    #[test]
    fn messages_lose_the_class_names() {
        let error = Error::from(DataFusionError::Plan("No field named x".into()));
        assert_eq!(error.message(), "no field named x");
        assert_eq!(error.kind(), ErrorKind::Sql);
    }
}
