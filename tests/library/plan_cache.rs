//! A statement that ran before sees every change since, as if no plan were kept.

use swath::{Engine, Param, Params, Session};

use crate::slt::rows;

const TABLE: &str = "CREATE TABLE t (id INT, v VARCHAR, at TIMESTAMPTZ);
    INSERT INTO t VALUES (1, 'a', '2024-01-01 20:00:00+00'), (2, 'b', NULL)";

/// One session with the cache, and one without.
fn sessions() -> [Session; 2] {
    ["on", "off"].map(|switch| {
        let session = Engine::open().expect("an engine").session();
        session.query(&format!("SET swath.plan_cache = {switch}; {TABLE}")).expect("a table");
        session
    })
}

/// The columns and rows of a result, or its error.
fn outcome(session: &Session, sql: &str, params: &Params) -> String {
    match session.query_with(sql, params) {
        Ok(answer) => format!("{:?} {:?}", answer.schema(), rows(&answer)),
        Err(error) => error.to_string(),
    }
}

#[test]
fn each_kind_of_change_reaches_a_repeated_statement() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = format!("'{}'", directory.path().join("a.csv").display());
    let (write, rewrite) =
        (format!("COPY t TO {file}"), format!("COPY (FROM t LIMIT 0) TO {file}"));
    let read = format!("SELECT count(*) FROM {file} WHERE id::INT = 1");
    let lookup = "SELECT * FROM t WHERE id = 1";
    let by_macro = "SELECT f(v) AS x FROM t WHERE id = 1";
    for (setup, sql, change) in [
        ("SELECT 1", lookup, "INSERT INTO t VALUES (1, 'c', NULL)"),
        ("SELECT 1", lookup, "UPDATE t SET v = 'c'"),
        ("SELECT 1", lookup, "ALTER TABLE t ADD COLUMN w INT DEFAULT 7"),
        ("SELECT 1", lookup, "ALTER TABLE t ALTER id TYPE BIGINT"),
        ("SELECT 1", lookup, "CREATE OR REPLACE TABLE t AS SELECT at, v, id FROM t"),
        ("SELECT 1", lookup, "DROP TABLE t"),
        ("SELECT 1", lookup, "CREATE SCHEMA s; CREATE TABLE s.t AS FROM t LIMIT 0; USE s"),
        (
            "CREATE VIEW w AS FROM t",
            "FROM w WHERE id = 1",
            "CREATE OR REPLACE VIEW w AS FROM t OFFSET 1",
        ),
        ("CREATE MACRO f(x) AS x || '1'", by_macro, "CREATE OR REPLACE MACRO f(x) AS x || '2'"),
        ("SET VARIABLE k = 1", "FROM t WHERE id = getvariable('k')", "SET VARIABLE k = 2"),
        ("SELECT 1", "SELECT at::DATE FROM t WHERE id = 1", "SET TimeZone = 'Asia/Tokyo'"),
        ("SELECT 1", "SELECT id FROM t WHERE at < '2024-01-02'", "SET TimeZone = 'Asia/Tokyo'"),
        ("SELECT 1", "SELECT id FROM t ORDER BY id", "SET default_order = 'desc'"),
        (&write, &read, &rewrite),
        ("BEGIN; DELETE FROM t", lookup, "ROLLBACK"),
        ("BEGIN; ALTER TABLE t DROP v", lookup, "ROLLBACK"),
    ] {
        let [cached, fresh] = sessions().map(|session| {
            session.query(setup).expect(setup);
            let before = outcome(&session, sql, &Params::new());
            assert_eq!(outcome(&session, sql, &Params::new()), before, "{sql}");
            session.query(change).expect(change);
            let after = outcome(&session, sql, &Params::new());
            assert_ne!(after, before, "{change}");
            [before, after]
        });
        assert_eq!(cached, fresh, "{change}");
    }
}

#[test]
fn a_replaced_function_and_the_clock_are_not_kept() -> swath::Result<()> {
    let [session, _] = sessions();
    for name in ["twice", "abs"] {
        for factor in [2_i64, 3] {
            session.register_function(name, move |value: i64| value * factor)?;
            let answer = session.query(&format!("SELECT {name}(5) FROM t WHERE id = 1"))?;
            assert_eq!(answer.scalar::<i64>()?, 5 * factor);
        }
    }
    let now = || outcome(&session, "SELECT now() FROM t WHERE id = 1", &Params::new());
    let first = now();
    std::thread::sleep(std::time::Duration::from_millis(2));
    assert_ne!(now(), first);
    Ok(())
}

#[test]
fn a_value_of_any_kind_gives_the_same_outcome_with_and_without_the_cache() {
    let integers = [1, 2, -1, 128, 3_000_000_000, i64::MIN].map(Param::Integer);
    let texts = ["1", "b", "", "2024-01-01 20:00:00"].map(|it| Param::Text(it.to_string()));
    let others = [Param::Null, 1.0.into(), 1.5.into(), f64::NAN.into(), true.into()];
    let values = [&integers[..], &texts, &others].concat();
    let sessions = sessions();
    for sql in [
        "SELECT v FROM t WHERE id = $1",
        "SELECT v FROM t WHERE id BETWEEN $1 AND 2 OR id IS NOT DISTINCT FROM $1",
        "SELECT id FROM t WHERE v >= $1",
        "SELECT id FROM t WHERE at <= $1",
        "SELECT $1 AS x FROM t WHERE id > 1",
        "SELECT a.v, count(b.id) FROM t a LEFT JOIN t b USING (id) WHERE b.id <> $1 GROUP BY 1 ORDER BY 1",
        "UPDATE t SET v = $1 WHERE id = 1 RETURNING v",
        "UPDATE t SET id = $1 WHERE v = 'b' RETURNING id",
    ] {
        for value in &values {
            let params = swath::positional_params![value.clone()];
            let [cached, fresh] = sessions.each_ref().map(|it| outcome(it, sql, &params));
            assert_eq!(cached, fresh, "{sql} with {value:?}");
        }
    }
}
