//! Stable error codes and their SQLSTATE values.
//!
//! Messages may be reworded in any release; codes do not change. The SQLSTATE values are those of
//! PostgreSQL, so that database drivers can classify them.

use serde::{Deserialize, Serialize};

use super::ErrorKind;

macro_rules! error_codes {
    ($($variant:ident $sqlstate:literal $name:literal $description:literal,)*) => {
        /// What went wrong, in a form that programs can rely on.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[non_exhaustive]
        pub enum ErrorCode {
            $(#[doc = $description] $variant,)*
        }

        impl ErrorCode {
            /// Every code.
            pub const ALL: &[ErrorCode] = &[$(ErrorCode::$variant,)*];

            /// The five-character SQLSTATE, such as `42703`.
            pub fn sqlstate(self) -> &'static str {
                match self {
                    $(ErrorCode::$variant => $sqlstate,)*
                }
            }

            /// The name in snake case, such as `undefined_column`.
            pub fn name(self) -> &'static str {
                match self {
                    $(ErrorCode::$variant => $name,)*
                }
            }

            /// One sentence that says when the code is used.
            pub fn description(self) -> &'static str {
                match self {
                    $(ErrorCode::$variant => $description,)*
                }
            }
        }
    };
}

// New codes go at the end: cluster processes exchange them by position.
error_codes! {
    InvalidStatement "42000" "invalid_statement" "The statement is invalid, and no other code applies.",
    SyntaxError "42601" "syntax_error" "The statement cannot be parsed.",
    UndefinedColumn "42703" "undefined_column" "A column or struct field does not exist.",
    UndefinedTable "42P01" "undefined_table" "A table or view does not exist.",
    UndefinedFunction "42883" "undefined_function" "No function or operator matches the name and arguments.",
    UndefinedObject "42704" "undefined_object" "A type, setting, prepared statement or job does not exist.",
    UndefinedParameter "42P02" "undefined_parameter" "A parameter has no value.",
    AmbiguousColumn "42702" "ambiguous_column" "A name matches more than one column.",
    DuplicateObject "42710" "duplicate_object" "A table, view or macro with that name already exists.",
    GroupingError "42803" "grouping_error" "An aggregate or a grouping column is used incorrectly.",
    DatatypeMismatch "42804" "datatype_mismatch" "An expression has the wrong type.",
    InsufficientPrivilege "42501" "insufficient_privilege" "The sandbox, the file system or an object store denied access.",
    FeatureNotSupported "0A000" "feature_not_supported" "The statement uses a feature that swath does not have.",
    InvalidParameterValue "22023" "invalid_parameter_value" "A flag, option or setting is invalid.",
    DataException "22000" "data_exception" "A file or value is invalid, and no other code applies.",
    InvalidTextRepresentation "22P02" "invalid_text_representation" "A string cannot be converted to the requested type.",
    InvalidDatetimeFormat "22007" "invalid_datetime_format" "A string cannot be parsed as a date, time or interval.",
    DatetimeOverflow "22008" "datetime_field_overflow" "A date, time or interval is out of range.",
    NumericOutOfRange "22003" "numeric_value_out_of_range" "A number does not fit its type.",
    DivisionByZero "22012" "division_by_zero" "An integer or decimal was divided by zero.",
    BadFileFormat "22P04" "bad_file_format" "A file is malformed or is not in the expected format.",
    CardinalityViolation "21000" "cardinality_violation" "A scalar subquery returned more than one row.",
    NotNullViolation "23502" "not_null_violation" "NULL was written to a NOT NULL column.",
    SerializationFailure "40001" "serialization_failure" "A file or table changed while the statement or transaction ran; running it again may succeed.",
    UndefinedFile "58P01" "undefined_file" "A file does not exist, or a location matches no file.",
    DuplicateFile "58P02" "duplicate_file" "The target of a write already exists.",
    IoError "58030" "io_error" "Reading or writing failed.",
    ConnectionFailure "08006" "connection_failure" "A cluster or an object store cannot be reached.",
    OutOfMemory "53200" "out_of_memory" "The memory limit was reached.",
    DiskFull "53100" "disk_full" "The spill directory has no space left.",
    LimitExceeded "54000" "program_limit_exceeded" "A limit other than memory or disk space was reached.",
    QueryCanceled "57014" "query_canceled" "The statement was canceled or timed out.",
    InternalError "XX000" "internal_error" "A bug in swath or one of its dependencies.",
    SchemaChanged "55000" "schema_changed" "A result does not have the schema that the program expects.",
    FunctionFailed "38000" "function_failed" "A function that the program registered returned an error or panicked.",
    ReadOnlySession "25006" "read_only_sql_transaction" "A read-only session tried to write.",
    UniqueViolation "23505" "unique_violation" "Two rows have the same value of a PRIMARY KEY or UNIQUE constraint.",
    CheckViolation "23514" "check_violation" "A row does not meet a CHECK constraint.",
    SequenceExhausted "2200H" "sequence_generator_limit_exceeded" "A sequence has no values left.",
    LockNotAvailable "55P03" "lock_not_available" "The wait for a lock exceeded the lock timeout.",
    ActiveTransaction "25001" "active_sql_transaction" "The statement cannot run inside a transaction.",
    NoActiveTransaction "25P01" "no_active_sql_transaction" "The statement requires a transaction.",
    FailedTransaction "25P02" "in_failed_sql_transaction" "An earlier write of the transaction failed.",
    InvalidSavepoint "3B001" "invalid_savepoint_specification" "A savepoint does not exist.",
    WrongObjectType "42809" "wrong_object_type" "A name refers to another kind of object, such as a view instead of a table.",
    AmbiguousInput "22W01" "ambiguous_input" "A file can be read in more than one way, and the result depends on which is meant.",
}

impl ErrorCode {
    pub(super) fn for_io(error: &std::io::Error) -> Self {
        match error.kind() {
            std::io::ErrorKind::NotFound => ErrorCode::UndefinedFile,
            std::io::ErrorKind::AlreadyExists => ErrorCode::DuplicateFile,
            std::io::ErrorKind::PermissionDenied => ErrorCode::InsufficientPrivilege,
            _ => ErrorCode::IoError,
        }
    }

    /// The code of an error of this kind that has no more specific one.
    pub(super) fn default_for(kind: ErrorKind) -> Self {
        match kind {
            ErrorKind::Sql => ErrorCode::InvalidStatement,
            ErrorKind::Usage => ErrorCode::InvalidParameterValue,
            ErrorKind::Data => ErrorCode::DataException,
            ErrorKind::Limit => ErrorCode::LimitExceeded,
            ErrorKind::Interrupted => ErrorCode::QueryCanceled,
            ErrorKind::Internal => ErrorCode::InternalError,
        }
    }
}

#[cfg(test)]
mod tests {
    use swath_testing::generated_docs::{check_section, table};

    use super::*;

    #[test]
    fn the_manual_lists_the_codes() {
        let rows = ErrorCode::ALL.iter().map(|code| {
            [format!("`{code:?}`"), code.sqlstate().to_string(), code.description().to_string()]
        });
        check_section(
            "docs/reference/diagnostics.md",
            "error-codes",
            &table(["Code", "SQLSTATE", "Meaning"], rows),
        );
    }
}
