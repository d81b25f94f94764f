//! A program against the API that the release added.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use swath::arrow::array::{RecordBatch, RecordBatchReader};
use swath::arrow::datatypes::{DataType, Schema, SchemaRef};
use swath::chrono::{DateTime, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta, Utc};
use swath::datafusion::catalog::TableFunctionImpl;
use swath::datafusion::common::ScalarValue;
use swath::datafusion::logical_expr::{AggregateUDF, WindowUDF};
use swath::object_store::ObjectStore;
use swath::server::{self, Access, Limits, Server, ServerBuilder, Users};
use swath::{
    AggregateState, AggregateUpdate, Answer, AnswerKind, AnswerReader, AnswerStream, ColumnIndex,
    CompactOptions, CompactReport, Description, Effect, Engine, EngineBuilder, Error, ErrorCode,
    FromSql, FunctionArgument, FunctionResult, Handle, Note, Notes, OutputFormat, Param, Parameter,
    Params, Result, Row, ScalarFunction, Session, SessionOptions, Statement, ValueRef, WriteReport,
};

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

/// Never called: the compiler is the test.
#[expect(dead_code, reason = "it only has to compile")]
mod signatures {
    use super::*;

    fn is_shareable<T: Clone + Send + Sync + std::fmt::Debug + 'static>() {}

    fn builder(builder: EngineBuilder, store: Arc<dyn ObjectStore>) -> Result<Session> {
        is_shareable::<(SessionOptions, CompactOptions, CompactReport, WriteReport, Description)>();
        is_shareable::<(Parameter, Effect, ErrorCode, OutputFormat, Users, Access, Limits)>();
        let engine = builder
            .thread_pools(1)
            .catalog("dir")
            .table_directory("dir")
            .credentials_from_env()
            .object_store("s3://bucket", store)
            .build()?;
        let _: usize = engine.memory_limit();
        let options = SessionOptions::default().read_only(true).restricted(true).memory_bytes(1);
        Ok(engine.session_with(options))
    }

    async fn statements(session: &Session, statement: &Statement, params: &Params) -> Result<()> {
        session.open_catalog("dir")?;
        let _: [Option<PathBuf>; 2] =
            [session.catalog_directory(), session.catalog_cache_directory()];
        let _: (Vec<&str>, bool) = (session.split("sql")?, session.has_variable("name"));
        let _: [Vec<String>; 2] = [statement.parameters(), statement.table_names()];
        let effects = [Effect::Read, Effect::Setting, Effect::Temporary, Effect::Write];
        let _: bool = effects.contains(&session.effect(statement));
        let [description, ..]: [Description; 3] = [
            session.describe(statement, params)?,
            session.describe_async(statement, params).await?,
            session.describe_with(statement, params, Handle::default()).await?,
        ];
        let _: Statement = statement.with_expected_schema(Arc::clone(description.schema()));
        let parameter: &Parameter = &description.parameters()[0];
        let _: (AnswerKind, &String, &Option<DataType>) =
            (description.kind(), &parameter.name, &parameter.data_type);
        Ok(())
    }

    fn compaction(engine: &Engine, handle: &Handle) -> Result<()> {
        let options = CompactOptions::default().target_size(1).dry_run(true);
        let _: CompactReport = engine.session().compact("dir", &options, handle)?;
        let r: CompactReport = engine.compact("dir", &options)?;
        let _: [u64; 4] = [r.files_removed, r.files_added, r.bytes_removed, r.bytes_added];
        let _: Vec<Note> = r.notes;
        Ok(())
    }

    struct Cents(i64);

    impl<'a> FromSql<'a> for Cents {
        fn from_sql(value: ValueRef<'a>) -> Result<Self> {
            let _: (bool, &DataType, &str) =
                (value.is_null(), value.data_type(), value.column_name());
            value.get().map(Cents)
        }
    }

    struct First;

    impl ColumnIndex for First {
        fn position(&self, _: &Schema) -> Result<usize> {
            Ok(0)
        }
    }

    fn rows(answer: &Answer, batch: &RecordBatch) -> Result<()> {
        let _: (Option<u64>, Cents) = (answer.rows_affected(), answer.scalar()?);
        let _: Vec<(i64, String)> = answer.deserialize()?;
        let _: usize = Row::iter(batch).len();
        for row in answer.rows() {
            let _: (&Schema, Vec<ValueRef<'_>>) = (row.schema(), row.values().collect());
            let _: (i64, String) = row.deserialize()?;
            let _: (i8, i16, i32, i64) = (row.get(0)?, row.get(0)?, row.get(0)?, row.get(0)?);
            let _: (u8, u16, u32, u64) = (row.get(0)?, row.get(0)?, row.get(0)?, row.get(0)?);
            let _: (i128, u128, isize, usize) =
                (row.get(0)?, row.get(0)?, row.get(0)?, row.get(0)?);
            let _: (f32, f64, bool) = (row.get("a")?, row.get(String::new())?, row.get(First)?);
            let _: (&str, String, &[u8]) = (row.get(0)?, row.get(0)?, row.get(0)?);
            let _: (NaiveDate, NaiveTime, TimeDelta) = (row.get(0)?, row.get(0)?, row.get(0)?);
            let _: (NaiveDateTime, DateTime<Utc>) = (row.get(0)?, row.get(0)?);
            let _: (Vec<u8>, Vec<Option<i64>>) = (row.get(0)?, row.get(0)?);
            let _: ScalarValue = row.get(0)?;
        }
        Ok(())
    }

    fn export(session: &Session, stream: AnswerStream, other: AnswerStream) -> Result<()> {
        let _: [OutputFormat; 13] = {
            use OutputFormat::*;
            [Table, Box, Csv, Tsv, Json, Jsonl, Markdown, Arrow, Parquet, Line, Html, Insert, Xlsx]
        };
        let _: bool = stream.gives_count();
        let report: WriteReport = stream.write_to(std::io::sink(), "csv".parse()?)?;
        let _: (u64, Vec<Note>) = (report.row_count, report.notes);
        let reader: AnswerReader = other.into_reader();
        let _: (&Notes, Handle, SchemaRef) =
            (reader.notes(), reader.handle(), RecordBatchReader::schema(&reader));
        session.register_reader("name", reader)
    }

    fn parameters(now: DateTime<Utc>, blob: &[u8]) -> [Params; 4] {
        let local: NaiveDateTime = now.naive_utc();
        [
            Param::positional([Param::Value(ScalarValue::Null), Param::List(Vec::new())]),
            swath::positional_params![1_i8, 1_i16, 1_u16, 1_u64, 1.0_f32, ScalarValue::Null],
            swath::positional_params![now, local, local.date(), local.time(), TimeDelta::zero()],
            swath::positional_params![blob, blob.to_vec(), bytes::Bytes::new(), vec![1_i64]],
        ]
    }

    fn functions(session: &Session, schema: SchemaRef) -> Result<()> {
        session.register_function("f", || true)?;
        session
            .register_function("f", |text: &str, radix: u32| i64::from_str_radix(text, radix))?;
        session.register_function("f", |_: Option<f64>, _: &[u8], text: String| Some(text))?;
        session.register_volatile_function(
            "f",
            |day: NaiveDate, _: NaiveDateTime, _: DateTime<Utc>, _: Vec<u8>| day,
        )?;
        session.register_aggregate(
            "f",
            || 0_i64,
            |total: &mut i64, value: i64| *total += value,
            |total, other| *total += other,
            |total| *total,
        )?;
        session.register_table_function("f", schema, |_: &[ScalarValue]| {
            Ok::<Vec<RecordBatch>, String>(Vec::new())
        })
    }

    fn generic_functions<S: AggregateState, A: FunctionArgument, R: FunctionResult, T: 'static>(
        session: &Session,
        scalar: impl ScalarFunction<T>,
        update: impl AggregateUpdate<S, A>,
        init: fn() -> S,
        finish: fn(&S) -> R,
    ) -> Result<()> {
        session.register_function("f", scalar)?;
        session.register_aggregate("f", init, update, |state, other| *state = other, finish)
    }

    fn datafusion_functions(
        session: &Session,
        aggregate: AggregateUDF,
        window: WindowUDF,
        table: Arc<dyn TableFunctionImpl>,
    ) -> Result<()> {
        session.register_udaf(aggregate)?;
        session.register_udwf(window)?;
        session.register_udtf("f", table)
    }

    fn errors(error: Error) -> &'static str {
        error.with_code(ErrorCode::InternalError).code().description()
    }

    fn serve(engine: Engine, address: SocketAddr) -> Result<()> {
        let _: (u16, Users, String) =
            (server::DEFAULT_PORT, Users::default(), Users::hash_password("password")?);
        let mut users = Users::read("file")?;
        users.add("reader", "password", Access::Read)?;
        users.add("writer", "password", Access::Write)?;
        let l = Limits::default();
        let _: [usize; 4] =
            [l.connections, l.running_statements, l.queued_statements, l.message_bytes];
        let _: [Duration; 4] =
            [l.statement_timeout, l.login_timeout, l.idle_timeout, l.drain_timeout];
        let _: Option<usize> = l.statement_memory_bytes;
        let builder: ServerBuilder = Server::builder(engine, users);
        let server: Server = builder
            .listen(address)
            .flight(address)
            .allow_writes(true)
            .allow_plaintext(true)
            .tls(b"certificates", b"key")?
            .limits(l)
            .log(|_: &str| {})
            .start()?;
        let _: (SocketAddr, Option<SocketAddr>) = (server.address(), server.flight_address());
        server.shutdown();
        Ok(())
    }
}
