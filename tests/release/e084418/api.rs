//! A program against the API that the release added.

use swath::{Engine, ErrorCode, OutputFormat, Result, SessionOptions};

#[test]
fn a_program_runs() -> Result<()> {
    #[derive(Debug, PartialEq, serde::Deserialize)]
    struct Customer {
        id: i32,
        name: String,
    }

    let dir = super::fixtures();
    let engine = Engine::builder().threads(2).catalog(dir.path().join("catalog")).build()?;
    let sql = "SELECT id, name FROM customers WHERE id = ?";
    let answer = engine.query_with(sql, &swath::positional_params![1])?;
    assert_eq!(answer.deserialize::<Customer>()?, [Customer { id: 1, name: "AT&T".into() }]);
    assert_eq!(answer.rows().next().expect("a row").get::<&str>("name")?, "AT&T");
    let mut csv = Vec::new();
    assert_eq!(answer.write_to(&mut csv, OutputFormat::Csv)?.row_count, 1);
    assert_eq!(csv, b"id,name\n1,AT&T\n");

    engine.default_session().register_function("twice", |value: i64| 2 * value)?;
    assert_eq!(engine.query("SELECT twice(max(id)) FROM customers")?.scalar::<i64>()?, 6);
    assert_eq!(engine.query("DELETE FROM customers WHERE id > 1")?.rows_affected(), Some(2));
    let session = engine.session_with(SessionOptions::default().read_only(true));
    let refusal = session.query("DROP TABLE customers").expect_err("read-only");
    assert_eq!(refusal.code(), ErrorCode::ReadOnlySession);
    Ok(())
}

#[test]
fn a_function_keeps_a_name_that_was_free_in_the_release() -> Result<()> {
    let session = Engine::builder().build()?.session();
    for name in ["assert_true", "count_star", "date", "enum_code", "enum_first", "grouping_id"] {
        session.register_function(name, |value: i64| 2 * value)?;
        assert_eq!(session.query(&format!("SELECT {name}(4)"))?.scalar::<i64>()?, 8, "{name}");
    }
    Ok(())
}

#[test]
fn every_function_still_exists() -> Result<()> {
    let signatures = Engine::open()?.session().function_signatures();
    let names = std::fs::read_to_string(format!("{}/functions.txt", super::FIXTURES));
    let names = names.expect("the names of the added functions");
    assert!(names.lines().count() > 50);
    for name in names.lines() {
        assert!(signatures.iter().any(|(known, _)| known == name), "{name}");
    }
    Ok(())
}

#[test]
fn error_codes_are_unchanged() {
    use ErrorCode::*;
    let codes = [
        (InvalidStatement, "42000", "invalid_statement"),
        (SyntaxError, "42601", "syntax_error"),
        (UndefinedColumn, "42703", "undefined_column"),
        (UndefinedTable, "42P01", "undefined_table"),
        (UndefinedFunction, "42883", "undefined_function"),
        (UndefinedObject, "42704", "undefined_object"),
        (UndefinedParameter, "42P02", "undefined_parameter"),
        (AmbiguousColumn, "42702", "ambiguous_column"),
        (DuplicateObject, "42710", "duplicate_object"),
        (GroupingError, "42803", "grouping_error"),
        (DatatypeMismatch, "42804", "datatype_mismatch"),
        (InsufficientPrivilege, "42501", "insufficient_privilege"),
        (FeatureNotSupported, "0A000", "feature_not_supported"),
        (InvalidParameterValue, "22023", "invalid_parameter_value"),
        (DataException, "22000", "data_exception"),
        (InvalidTextRepresentation, "22P02", "invalid_text_representation"),
        (InvalidDatetimeFormat, "22007", "invalid_datetime_format"),
        (DatetimeOverflow, "22008", "datetime_field_overflow"),
        (NumericOutOfRange, "22003", "numeric_value_out_of_range"),
        (DivisionByZero, "22012", "division_by_zero"),
        (BadFileFormat, "22P04", "bad_file_format"),
        (CardinalityViolation, "21000", "cardinality_violation"),
        (NotNullViolation, "23502", "not_null_violation"),
        (SerializationFailure, "40001", "serialization_failure"),
        (UndefinedFile, "58P01", "undefined_file"),
        (DuplicateFile, "58P02", "duplicate_file"),
        (IoError, "58030", "io_error"),
        (ConnectionFailure, "08006", "connection_failure"),
        (OutOfMemory, "53200", "out_of_memory"),
        (DiskFull, "53100", "disk_full"),
        (LimitExceeded, "54000", "program_limit_exceeded"),
        (QueryCanceled, "57014", "query_canceled"),
        (InternalError, "XX000", "internal_error"),
        (SchemaChanged, "55000", "schema_changed"),
        (FunctionFailed, "38000", "function_failed"),
        (ReadOnlySession, "25006", "read_only_sql_transaction"),
    ];
    for (code, sqlstate, name) in codes {
        assert_eq!((code.sqlstate(), code.name()), (sqlstate, name));
        assert!(ErrorCode::ALL.contains(&code), "{name}");
    }
}
