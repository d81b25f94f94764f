//! A program against the API that the release added.

use std::sync::Arc;

use swath::arrow::array::{ArrayRef, RecordBatch, StringArray};
use swath::datafusion::catalog::TableProvider;
use swath::datafusion::datasource::MemTable;
use swath::{
    Engine, ErrorCode, Handle, NoteKind, Param, Params, Result, Session, TransactionStatus,
};

#[test]
fn a_program_follows_a_transaction() -> Result<()> {
    let dir = super::fixtures();
    let engine = Engine::builder().threads(2).catalog(dir.path().join("catalog")).build()?;
    let session = engine.session();
    session.query("BEGIN")?;
    assert_eq!(session.transaction_status(), TransactionStatus::Unchanged);
    session.query("DELETE FROM orders WHERE id = 1; SAVEPOINT s")?;
    assert_eq!(session.transaction_status(), TransactionStatus::Changed);
    let committed: Session = session.committed_view()?;
    assert_eq!(committed.query("FROM orders")?.row_count(), 2);
    assert_eq!(engine.query("FROM orders")?.row_count(), 2);

    let error_code = |sql: &str| session.query(sql).expect_err("refused").code();
    assert_eq!(error_code("INSERT INTO orders (id) VALUES (2)"), ErrorCode::UniqueViolation);
    assert_eq!(session.transaction_status(), TransactionStatus::Failed);
    assert_eq!(error_code("FROM orders"), ErrorCode::FailedTransaction);
    session.query("ROLLBACK TO s; COMMIT")?;
    assert_eq!(session.transaction_status(), TransactionStatus::Idle);
    assert_eq!(engine.query("FROM orders")?.row_count(), 1);
    Ok(())
}

#[test]
fn a_program_declares_and_reads_logical_types() -> Result<()> {
    let columns = [("j", "[1]"), ("u", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"), ("e", "low")]
        .map(|(name, value)| (name, Arc::new(StringArray::from(vec![value])) as ArrayRef));
    let batch = RecordBatch::try_from_iter(columns)?;
    let table = MemTable::try_new(batch.schema(), vec![vec![batch]])?;
    let table: Arc<dyn TableProvider> = Arc::new(table);
    let types = [r#""Json""#, r#""Uuid""#, r#"{"Enum":["low","high"]}"#];
    let types = types.map(|text| Some(text.to_string()));

    let session = Engine::builder().threads(2).build()?.session();
    session.declare_logical_types(&table, &types)?;
    session.register_table("t", Arc::clone(&table))?;
    assert!(session.is_registered("t", &table));
    let (statement, params) = (session.parse("FROM t")?.remove(0), Params::new());
    let description = session.describe(&statement, &params)?;
    let described: &[Option<String>] = description.logical_types();
    assert_eq!(described, &types[..]);
    let stream = session.run(&statement, &params, &Handle::default())?;
    let streamed: Vec<Option<String>> = stream.logical_types();
    assert_eq!(streamed, types);
    session.deregister("t");
    assert!(!session.is_registered("t", &table));
    Ok(())
}

#[test]
fn macros_can_be_imported_and_take_any_number_of_values() {
    use swath::{params, positional_params};
    let one: Params = std::collections::BTreeMap::from([("1".to_string(), Param::Integer(5))]);
    assert_eq!(params! { "1" => 5_i64, }, one);
    assert_eq!(positional_params![5_i64,], one);
    assert_eq!(params! {}, Params::new());
    assert_eq!(positional_params![], Params::new());
}

#[test]
fn error_codes_are_unchanged() {
    let codes = [
        (ErrorCode::ActiveTransaction, "25001", "active_sql_transaction"),
        (ErrorCode::NoActiveTransaction, "25P01", "no_active_sql_transaction"),
        (ErrorCode::FailedTransaction, "25P02", "in_failed_sql_transaction"),
        (ErrorCode::InvalidSavepoint, "3B001", "invalid_savepoint_specification"),
    ];
    for (code, sqlstate, name) in codes {
        assert_eq!((code.sqlstate(), code.name()), (sqlstate, name));
        assert!(ErrorCode::ALL.contains(&code), "{name}");
    }
}

#[test]
fn the_kinds_of_notes_keep_their_names() {
    let kinds = [
        (NoteKind::Widened, "widened"),
        (NoteKind::MissingColumn, "missing_column"),
        (NoteKind::Padded, "padded"),
        (NoteKind::NullWord, "null_word"),
        (NoteKind::Rejected, "rejected"),
        (NoteKind::Duplicate, "duplicate"),
        (NoteKind::Layout, "layout"),
        (NoteKind::Dialect, "dialect"),
        (NoteKind::Encoding, "encoding"),
        (NoteKind::DateOrder, "date_order"),
        (NoteKind::Renamed, "renamed"),
        (NoteKind::Skipped, "skipped"),
        (NoteKind::Rounded, "rounded"),
        (NoteKind::Verified, "verified"),
        (NoteKind::RanHere, "ran_here"),
        (NoteKind::NotWritten, "not_written"),
        (NoteKind::Lost, "lost"),
        (NoteKind::NotKept, "not_kept"),
        (NoteKind::Trace, "trace"),
        (NoteKind::Replaced, "replaced"),
        (NoteKind::Cast, "cast"),
        (NoteKind::NoEffect, "no_effect"),
        (NoteKind::Committed, "committed"),
    ];
    for (kind, name) in kinds {
        assert_eq!(kind.name(), name);
    }
}
