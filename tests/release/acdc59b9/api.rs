//! A program against the API that the release added.

use std::collections::BTreeMap;

use serde::Serialize;
use swath::{Engine, ErrorCode, IsolationLevel, NoteKind, Result, Transaction, TransactionStatus};

#[derive(Serialize)]
struct Sale {
    id: i64,
    amount: Option<i64>,
    shop: &'static str,
}

#[test]
fn a_program_inserts_rows_into_each_kind_of_table() -> Result<()> {
    let dir = super::fixtures();
    let engine = Engine::builder().threads(2).catalog(dir.path().join("catalog")).build()?;
    let location = |name: &str| dir.path().join(name).display().to_string();
    for table in ["sales".to_string(), location("lake"), location("delta")] {
        let sale = Sale { id: 7, amount: None, shop: "west" };
        assert_eq!(engine.insert(&table, [sale])?.rows_affected(), Some(1));
        let by_name = BTreeMap::from([("id", "8"), ("shop", "west")]);
        engine.session().insert(&table, [by_name])?;
        assert!(engine.insert(&table, [BTreeMap::from([("id", "x")])]).is_err());

        let source = if table == "sales" { table } else { format!("'{table}'") };
        let sql = format!("SELECT id, amount FROM {source} WHERE shop = 'west' ORDER BY id");
        let rows: Vec<(i64, Option<i64>)> = engine.query(&sql)?.deserialize()?;
        assert_eq!(rows, [(7, None), (8, None)], "{sql}");
    }
    let by_position = (9, 90, "east", "none");
    assert_eq!(engine.insert("sales", [by_position])?.rows_affected(), Some(1));
    Ok(())
}

#[test]
fn a_transaction_commits_only_on_request() -> Result<()> {
    let dir = super::fixtures();
    let engine = Engine::builder().threads(2).catalog(dir.path().join("catalog")).build()?;
    let session = engine.session();
    let begin = || -> Result<Transaction> {
        let transaction = session.transaction()?;
        transaction.query("DELETE FROM sales WHERE id = 1")?;
        Ok(transaction)
    };
    drop(begin()?);
    begin()?.rollback()?;
    assert_eq!(session.transaction_status(), TransactionStatus::Idle);
    assert_eq!(engine.query("FROM sales")?.row_count(), 2);

    let transaction = begin()?;
    let nested = session.transaction().err();
    assert_eq!(nested.map(|error| error.code()), Some(ErrorCode::ActiveTransaction));
    drop(transaction);
    let _: swath::Answer = begin()?.commit()?;
    assert_eq!(engine.query("FROM sales")?.row_count(), 1);
    Ok(())
}

#[test]
fn a_program_chooses_the_isolation_level() -> Result<()> {
    use IsolationLevel::{ReadCommitted, RepeatableRead, Serializable};
    let session = Engine::builder().threads(2).build()?.session();
    assert_eq!(session.default_isolation_level(), RepeatableRead);
    assert_eq!(session.isolation_level(), None);
    for level in [ReadCommitted, RepeatableRead, Serializable] {
        session.set_default_isolation_level(level);
        assert_eq!(session.transaction()?.isolation_level(), Some(level));
    }
    Ok(())
}

#[test]
fn the_kinds_of_notes_keep_their_names() {
    let kinds = [
        (NoteKind::SharedTransaction, "shared_transaction"),
        (NoteKind::Difference, "difference"),
        (NoteKind::Compared, "compared"),
    ];
    for (kind, name) in kinds {
        assert_eq!(kind.name(), name);
    }
}
