//! Parameters, and the description of statements.

use std::sync::Arc;

use chrono::{DateTime, NaiveDate, TimeDelta};
use datafusion::arrow::datatypes::DataType;
use datafusion::common::ScalarValue;
use swath::{
    Description, Engine, ErrorCode, Handle, Param, Params, Session, Statement, params,
    positional_params,
};

use crate::slt::rows;

fn session() -> Session {
    Engine::open().expect("opens").session()
}

fn parse(session: &Session, sql: &str) -> Statement {
    session.parse(sql).expect(sql).remove(0)
}

fn text(session: &Session, sql: &str, params: &Params) -> String {
    let answer = session.query_with(sql, params).unwrap_or_else(|error| panic!("{sql}: {error}"));
    rows(&answer).iter().map(|row| row.join(" ")).collect::<Vec<_>>().join("; ")
}

fn value(session: &Session, sql: &str, params: &Params) -> ScalarValue {
    let answer = session.query_with(sql, params);
    let answer = answer.unwrap_or_else(|error| panic!("{sql} with {params:?}: {error}"));
    ScalarValue::try_from_array(answer.batches()[0].column(0), 0).expect("a value")
}

fn describe(session: &Session, sql: &str) -> Description {
    let described = session.describe(&parse(session, sql), &Params::new());
    described.unwrap_or_else(|error| panic!("{sql}: {error}"))
}

#[test]
fn values_keep_their_type_and_value() {
    let session = session();
    let mut values = vec![
        ScalarValue::Int8(Some(i8::MIN)),
        ScalarValue::Int64(Some(i64::MIN)),
        ScalarValue::UInt64(Some(u64::MAX)),
        ScalarValue::Float32(Some(0.1)),
        ScalarValue::Float64(Some(f64::NEG_INFINITY)),
        ScalarValue::Float64(Some(5e-324)),
        ScalarValue::Decimal128(Some(1 - 10_i128.pow(38)), 38, 9),
        ScalarValue::Utf8(Some("it''s \\' $1 ?".into())),
        ScalarValue::Binary(Some(vec![0, 255, 39])),
        ScalarValue::Binary(Some(Vec::new())),
        ScalarValue::Date32(Some(-800_000)),
        ScalarValue::Time64Nanosecond(Some(1)),
        ScalarValue::TimestampMicrosecond(Some(253_402_300_799_999_999), None),
        ScalarValue::TimestampNanosecond(Some(1), Some("Europe/Berlin".into())),
        ScalarValue::TimestampSecond(Some(-4_000_000_000), Some("Europe/Berlin".into())),
        ScalarValue::new_interval_mdn(1, -2, 3),
        ScalarValue::DurationMillisecond(Some(-5)),
    ];
    for sql in [
        "SELECT {'a b': 1::TINYINT, 'C''': [DATE '2024-02-29', NULL]}",
        "SELECT [{'a': 1::INT}, NULL]",
        "SELECT [[1::INT], [], NULL]",
        "SELECT MAP {'a': 1::INT}",
        "SELECT []::DATE[]",
    ] {
        values.push(value(&session, sql, &Params::new()));
    }
    let mut failures = Vec::new();
    for given in values {
        let null = ScalarValue::try_from(given.data_type()).expect("a NULL");
        let list =
            ScalarValue::new_list_nullable(&[given.clone(), null.clone()], &given.data_type());
        for given in [given, null, ScalarValue::List(list)] {
            let found = session.query_with("SELECT ?", &positional_params![given.clone()]);
            let found = found.map(|answer| Arc::clone(answer.batches()[0].column(0)));
            let wanted = given.to_array().expect("an array");
            if !found.as_ref().is_ok_and(|found| found.to_data() == wanted.to_data()) {
                failures.push(format!("{given:?} {}: {found:?}", given.data_type()));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn rust_values_convert() {
    let day = NaiveDate::from_ymd_opt(2024, 2, 29).expect("a date");
    let instant = DateTime::parse_from_rfc3339("2024-02-29T01:00:00+01:00").expect("a time");
    let params = positional_params![day, instant, TimeDelta::hours(25), vec![1_u8], vec![day], 2];
    let sql = "SELECT $1 + 1, $2 = TIMESTAMPTZ '2024-02-29 00:00:00Z', $1 + $3, typeof($4), \
               $1 IN $5, $6";
    assert_eq!(text(&session(), sql, &params), "2024-03-01 true 2024-03-01 01:00:00 BLOB true 2");
}

#[test]
fn an_invalid_value_names_its_parameter() {
    for param in [Param::from(ScalarValue::Decimal128(Some(1000), 3, 0)), Param::Number("x".into())]
    {
        let error = session().query_with("SELECT $n", &params! { "n" => param }).expect_err("bad");
        assert_eq!(error.code(), ErrorCode::InvalidParameterValue);
        assert!(error.message().contains("$n"), "{error}");
    }
}

#[test]
fn parameters_work_in_every_clause_and_statement() {
    let (session, directory) = (session(), tempfile::tempdir().expect("a directory"));
    let path = directory.path().join("out.csv").display().to_string();
    let params = positional_params![ScalarValue::Int32(Some(2)), 10];
    let copy = format!("COPY (SELECT ? AS a, ? AS b) TO '{path}'");
    for (sql, expected) in [
        ("SELECT [x * ? FOR x IN [?]]", "[20]"),
        ("SELECT [? - x FOR x IN [?]]", "[-8]"),
        ("SELECT ?; SELECT ?", "2"),
        ("FROM range(100) LIMIT ? OFFSET ?", "10; 11"),
        ("CREATE TABLE t AS SELECT ? AS a; INSERT INTO t VALUES ($2), ($1); FROM t", "2; 10; 2"),
        ("UPDATE t SET a = ? + 1 WHERE a = ?; SELECT max(a) FROM t", "3"),
        ("PREPARE p AS SELECT ? - ?; EXECUTE p($2, $1)", "8"),
        ("SET VARIABLE v = $2; SELECT $v", "10"),
        (&copy, "1"),
    ] {
        assert_eq!(text(&session, sql, &params), expected, "{sql}");
    }
    for location in [Param::from(&*path), vec![&*path].into(), ScalarValue::from(&*path).into()] {
        assert_eq!(text(&session, "FROM read_csv(?)", &positional_params![location]), "2 10");
    }
}

#[test]
fn parameters_reach_a_nested_statement_but_not_a_view() {
    let session = session();
    let params = params! { "t" => "testdata/hive/days", "x" => true };
    let sql = "SELECT column_name FROM (DESCRIBE $t) WHERE column_name = 'day'";
    assert_eq!(text(&session, sql, &params), "day");
    let sql = "SELECT column_type FROM (DESCRIBE SELECT $x AS x)";
    assert_eq!(text(&session, sql, &params), "BOOLEAN");
    text(&session, "SET VARIABLE x = 'a'", &Params::new());
    text(&session, &format!("CREATE VIEW v AS {sql}"), &Params::new());
    assert_eq!(text(&session, "FROM v", &params), "VARCHAR");
}

#[test]
fn a_statement_lists_its_parameters_and_tables() {
    let session = session();
    for (sql, parameters, tables) in [
        ("FROM Df SELECT $b, $a, $b LIMIT $c", "b a c", "Df"),
        ("SELECT ?, '?' FROM \"a B\", 'x.csv', s.t, range(?), \"y.csv\", stdin", "1 2", "a B"),
        ("WITH a AS (FROM a), b AS (FROM a, c) FROM b WHERE x IN (FROM d)", "", "a c d"),
        ("WITH RECURSIVE r AS (FROM t UNION FROM r) FROM r", "", "t"),
        ("FROM (WITH a AS (SELECT 1) FROM a), a", "", "a"),
        ("EXPLAIN COPY (FROM t WHERE a = $x) TO 'out.csv'", "x", "t"),
        ("COPY t TO 'out.csv'", "", "t"),
        ("INSERT INTO t FROM u", "", "u"),
        ("DESCRIBE t", "", "t"),
        ("FROM (SUMMARIZE t)", "", "t"),
        ("SELECT $a FROM (DESCRIBE SELECT $c FROM $b) LIMIT $d", "b a c d", ""),
        ("PREPARE p AS SELECT $1", "", ""),
    ] {
        let statement = parse(&session, sql);
        assert_eq!(statement.parameters().join(" "), parameters, "{sql}");
        assert_eq!(statement.table_names().join(" "), tables, "{sql}");
    }
}

#[test]
fn describing_has_no_effect_and_agrees_with_running() {
    let (session, directory) = (session(), tempfile::tempdir().expect("a directory"));
    let out = directory.path().display();
    session.query("CREATE TABLE t AS SELECT 1 AS a").expect("creates");
    let state = || {
        let contents = text(
            &session,
            "SELECT list(t.a ORDER BY a), arrow_typeof(now()) FROM t",
            &Params::new(),
        );
        (session.table_names(), contents, crate::slt::files(directory.path()))
    };
    for sql in [
        "SELECT region, sum(amount), count(*) + 1 FROM 'testdata/sales' GROUP BY ALL",
        "PIVOT (SELECT 'x' AS k, 1 AS v) ON k USING sum(v)",
        "SUMMARIZE t",
        "DESCRIBE t",
        "DESCRIBE SELECT 1",
        "SHOW TABLES",
        "EXPLAIN ANALYZE FROM t",
        "INSERT INTO t VALUES (2)",
        "UPDATE t SET a = a + 10",
        "MERGE INTO t USING (SELECT 5 AS b) s ON a = b WHEN NOT MATCHED THEN INSERT VALUES (b)",
        "DELETE FROM t WHERE a = 5",
        "PREPARE p AS INSERT INTO t VALUES (7)",
        "EXECUTE p",
        "CREATE TABLE u AS FROM t",
        "SELECT * INTO w FROM t",
        "CREATE VIEW v AS FROM t",
        "DROP TABLE u",
        "SET datafusion.execution.time_zone = '+02:00'",
        &format!("COPY t TO '{out}/a.csv'"),
        &format!("COPY t TO '{out}/b.csv' (RETURN_STATS)"),
        &format!("CREATE TABLE '{out}/c.csv' AS FROM t"),
        &format!("INSERT INTO '{out}' FROM t"),
    ] {
        let before = state();
        let described = describe(&session, sql);
        assert_eq!(state(), before, "{sql}");
        let answer = session.query(sql).expect(sql);
        let columns = |schema: &datafusion::arrow::datatypes::Schema| -> Vec<String> {
            schema.fields().iter().map(|f| format!("{} {}", f.name(), f.data_type())).collect()
        };
        assert_eq!(columns(described.schema()), columns(answer.schema()), "{sql}");
        assert_eq!(described.kind(), answer.kind(), "{sql}");
    }
}

#[test]
fn the_types_of_parameters_are_inferred() {
    let session = session();
    session.query("CREATE TABLE t (a INT, d DATE)").expect("creates");
    for (sql, expected) in [
        ("FROM t WHERE d > $since AND a IN ($x) LIMIT $n", "Date32 Int32 Int64"),
        ("SELECT ?::DOUBLE, ?", "Float64 ?"),
        ("SELECT a + ? FROM t", "Int32"),
        ("FROM 'queries/classic/pairs.csv' WHERE id = ?", "Int64"),
        ("INSERT INTO t VALUES (?, ?)", "Int32 Date32"),
        ("INSERT INTO t (d) VALUES ($day)", "Date32"),
        ("UPDATE t SET d = ? WHERE a = ?", "Date32 Int32"),
        ("MERGE INTO t USING range(2) ON a = ? WHEN MATCHED AND d < ? THEN DELETE", "Int32 Date32"),
        ("DELETE FROM t WHERE d BETWEEN ? AND ?", "Date32 Date32"),
        ("FROM t WHERE a = ANY(?) AND d <> ALL(?)", "List(Int32) List(Date32)"),
    ] {
        let described = describe(&session, sql);
        let types = described.parameters().iter().map(|parameter| parameter.data_type.as_ref());
        let types: Vec<String> =
            types.map(|known| known.map_or("?".into(), DataType::to_string)).collect();
        assert_eq!(types.join(" "), expected, "{sql}");
    }
    for sql in ["SELECT nothing FROM t WHERE a = ?", "FROM read_csv(?)", "FROM stdin"] {
        assert!(session.describe(&parse(&session, sql), &Params::new()).is_err(), "{sql}");
    }
}

#[test]
fn a_statement_runs_against_its_described_schema_or_fails() {
    let (session, directory) = (session(), tempfile::tempdir().expect("a directory"));
    let path = directory.path().join("a.csv");
    std::fs::write(&path, "n,s\n1,a\n").expect("writes");
    let sql = format!("SELECT *, $s AS given FROM '{}' WHERE s = $s", path.display());
    let schema = Arc::clone(describe(&session, &sql).schema());
    let statement = parse(&session, &sql).with_expected_schema(Arc::clone(&schema));
    let run =
        || session.run(&statement, &params! { "s" => "a" }, &Handle::default())?.collect_all();
    assert_eq!(rows(&run().expect("runs")), [["1", "a", "a"]]);
    let widened = format!("n,s\n{}1.5,a\n{}", "1,b\n".repeat(300_000), "1,b\n".repeat(300_000));
    for (contents, message) in [(&*widened, "`n` is D"), ("m,s\n1,a\n", "(m, s, given)")] {
        std::fs::write(&path, contents).expect("writes");
        let error = run().expect_err("differs");
        assert_eq!(error.code(), ErrorCode::SchemaChanged, "{error}");
        assert!(error.message().contains(message), "{error}");
    }
}
