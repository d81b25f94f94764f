//! A program against the API that the release added.

use std::io::Write;
use std::sync::Arc;
use std::time::Duration;

use swath::arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch, StringArray};
use swath::arrow::datatypes::{DataType, Int64Type};
use swath::datafusion::catalog::TableProvider;
use swath::datafusion::datasource::MemTable;
use swath::{Engine, ErrorCode, OutputFormat, Param, Params, Result, Session};

use crate::support::with_slashes;

/// A session on a scratch copy of the catalog.
fn open() -> Result<(tempfile::TempDir, Session)> {
    let dir = super::fixtures();
    let engine = Engine::builder().threads(2).catalog(dir.path().join("catalog")).build()?;
    Ok((dir, engine.session()))
}

#[test]
fn a_program_names_queries_and_tables() -> Result<()> {
    let (_dir, session) = open()?;
    let statements = session.parse("FROM stock WHERE n >= ?; DELETE FROM stock RETURNING id")?;
    let params = swath::positional_params![1];
    let available: Option<Session> =
        session.with_query("available", &session, &statements[0], &params)?;
    let available = available.expect("a query can be a subquery");
    assert_eq!(available.query("SELECT item FROM available")?.scalar::<String>()?, "tea");
    assert!(session.query("FROM available").is_err(), "only the clone has the name");
    assert!(session.with_query("gone", &session, &statements[1], &Params::new())?.is_none());
    assert!(!statements[0].has_returning() && statements[1].has_returning());

    let levels: ArrayRef = Arc::new(StringArray::from(vec!["high", "low"]));
    let batch = RecordBatch::try_from_iter([("level", levels)]).expect("a batch");
    let table = MemTable::try_new(batch.schema(), vec![vec![batch]]).expect("a table");
    let table: Arc<dyn TableProvider> = Arc::new(table);
    session.declare_enums(&table, vec![Some(vec!["low".to_string(), "high".to_string()])]);
    let with_levels: Session = session.with_table("levels", table);
    let first = with_levels.query("SELECT level FROM levels ORDER BY level LIMIT 1")?;
    assert_eq!(first.scalar::<String>()?, "low");
    Ok(())
}

#[test]
fn a_program_registers_a_function_of_arrays() -> Result<()> {
    let (_dir, session) = open()?;
    let twice = |arguments: &[ArrayRef], row_count: usize| {
        let values = arguments[0].as_primitive_opt::<Int64Type>().ok_or("not a BIGINT")?;
        assert_eq!(values.len(), row_count);
        let doubled: Int64Array = values.iter().map(|value| Some(2 * value.unwrap_or(1))).collect();
        Ok::<ArrayRef, String>(Arc::new(doubled))
    };
    let arguments = vec![DataType::Int64];
    session.register_array_function("twice", arguments, DataType::Int64, false, twice)?;
    // An INTEGER is cast to the declared type, and the function sees NULLs.
    let sql = "SELECT sum(twice(nullif(n, 0))) FROM stock";
    assert_eq!(session.query(sql)?.scalar::<i64>()?, 12);
    session.deregister_function("twice")?;
    assert_eq!(session.query(sql).expect_err("removed").code(), ErrorCode::UndefinedFunction);
    Ok(())
}

#[test]
fn a_program_serves_clients() -> Result<()> {
    let (_dir, session) = open()?;
    session.set_lock_timeout(Some(Duration::from_secs(60)));
    session.set_read_only(true);
    let refusal = session.query("DELETE FROM stock").expect_err("read-only");
    assert_eq!(refusal.code(), ErrorCode::ReadOnlySession);
    session.set_read_only(false);

    session.read_strings_as_bytea();
    let sql = r"CREATE TABLE t (b BLOB); INSERT INTO t VALUES ('\x4142'); FROM t";
    assert_eq!(session.query(sql)?.scalar::<Vec<u8>>()?, b"AB");

    let code = Param::Input { text: "007".to_string(), type_name: Some("VARCHAR".to_string()) };
    let answer = session.query_with("SELECT ? AS a, 1 AS b", &Param::positional([code]))?;
    let mut list = Vec::new();
    answer.write_to(&mut list, OutputFormat::List)?;
    assert_eq!(list, b"a|b\n007|1\n");
    let mut file: std::fs::File = session.temporary_file().expect("a file");
    file.write_all(&list).expect("written");
    Ok(())
}

#[test]
fn a_sandbox_can_exclude_hidden_files() -> Result<()> {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().roots_without_hidden(&[dir.path().to_path_buf()])?.build()?;
    for (name, is_readable) in [("a.csv", true), (".a.csv", false)] {
        let path = dir.path().join(name);
        std::fs::write(&path, "a\n1\n").expect("written");
        assert_eq!(engine.query(&format!("FROM '{}'", with_slashes(path))).is_ok(), is_readable);
    }
    Ok(())
}

#[test]
fn every_function_still_exists() -> Result<()> {
    let signatures = Engine::open()?.session().function_signatures();
    let names = std::fs::read_to_string(format!("{}/functions.txt", super::FIXTURES));
    let names = names.expect("the names of the added functions");
    assert!(names.lines().count() > 20);
    for name in names.lines() {
        assert!(signatures.iter().any(|(known, _)| known == name), "{name}");
    }
    Ok(())
}

#[test]
fn error_codes_are_unchanged() {
    let codes = [
        (ErrorCode::UniqueViolation, "23505", "unique_violation"),
        (ErrorCode::CheckViolation, "23514", "check_violation"),
        (ErrorCode::SequenceExhausted, "2200H", "sequence_generator_limit_exceeded"),
        (ErrorCode::LockNotAvailable, "55P03", "lock_not_available"),
    ];
    for (code, sqlstate, name) in codes {
        assert_eq!((code.sqlstate(), code.name()), (sqlstate, name));
        assert!(ErrorCode::ALL.contains(&code), "{name}");
    }
}
