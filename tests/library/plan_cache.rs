//! A statement that ran before sees every change since, as if no plan were kept.

use swath::datafusion::common::ScalarValue;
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
    let texts = ["1", "1.5", "b", "", "now", "2024-01-01", "2024-01-01 20:00:00"];
    let texts = texts.map(|it| Param::Text(it.to_string()));
    let numbers = ["1.0", "2.555", "99999999.5"].map(|it| Param::Number(it.to_string()));
    let typed = [
        ScalarValue::Int8(Some(2)),
        ScalarValue::Float64(Some(-0.0)),
        ScalarValue::Float64(Some(f64::NAN)),
        ScalarValue::Date32(Some(19_723)),
        ScalarValue::TimestampNanosecond(Some(1_704_139_200_000_000_001), None),
    ];
    let typed = typed.map(Param::Value);
    let others = [Param::Null, 1.0.into(), 1.5.into(), f64::NAN.into(), true.into()];
    let values = [&integers[..], &texts, &numbers, &typed, &others].concat();
    let sessions = sessions();
    let table = "CREATE TABLE n (i INT, x DOUBLE, d DECIMAL(9, 2), day DATE);
        INSERT INTO n VALUES (1, 1.5, 1.5, '2024-01-01'), (NULL, 0, NULL, NULL)";
    sessions.iter().for_each(|session| drop(session.query(table).expect("a table")));
    for sql in [
        "SELECT v FROM t WHERE id = $1",
        "SELECT v FROM t WHERE id BETWEEN $1 AND 2 OR id IS NOT DISTINCT FROM $1",
        "SELECT id FROM t WHERE v >= $1",
        "SELECT id FROM t WHERE at <= $1",
        "SELECT $1 AS x FROM t WHERE id > 1",
        "SELECT a.v, count(b.id) FROM t a LEFT JOIN t b USING (id) WHERE b.id <> $1 GROUP BY 1 ORDER BY 1",
        "UPDATE t SET v = $1 WHERE id = 1 RETURNING v",
        "UPDATE t SET id = $1 WHERE v = 'b' RETURNING id",
        "SELECT i FROM n WHERE day >= $1",
        "SELECT i FROM n WHERE d = $1 OR d < $1::DECIMAL(9, 2)",
        "SELECT i + $1 AS i, x * $1 AS x, d - $1 AS d FROM n",
        "SELECT day + $1 AS day FROM n",
        "UPDATE n SET x = $1, d = $1 WHERE i IS NULL RETURNING x, d",
        "UPDATE n SET i = i + $1, d = d + $1 RETURNING i, d",
        "UPDATE n SET day = $1 WHERE i IS NULL RETURNING day",
    ] {
        for value in &values {
            let params = swath::positional_params![value.clone()];
            let [cached, fresh] = sessions.each_ref().map(|it| outcome(it, sql, &params));
            assert_eq!(cached, fresh, "{sql} with {value:?}");
        }
    }
}

#[test]
fn each_kind_of_change_reaches_the_decoded_rows_of_a_catalog_table() {
    let directory = tempfile::tempdir().expect("a directory");
    let lookup = "SELECT * FROM t WHERE id = 1";
    for is_in_memory in [true, false] {
        let [cached, fresh] = ["on", "off"].map(|switch| {
            let mut builder = Engine::builder();
            if !is_in_memory {
                builder = builder.catalog(directory.path().join(switch));
            }
            let session = builder.build().expect("an engine").session();
            if is_in_memory {
                session.open_memory_catalog().expect("a catalog");
            }
            session.query(&format!("SET swath.column_cache = {switch}; {TABLE}")).expect("a table");
            let other = session.sibling();
            let mut outcomes = Vec::new();
            for (changer, change) in [
                (&session, "SELECT 1"),
                (&session, "INSERT INTO t VALUES (1, 'c', NULL)"),
                (&other, "UPDATE t SET v = v || '!'"),
                (&session, "SET TimeZone = 'Asia/Tokyo'"),
                (&other, "ALTER TABLE t RENAME v TO w"),
                (&session, "BEGIN; DELETE FROM t WHERE at IS NULL"),
                (&session, "ROLLBACK"),
                (&session, "CREATE TEMP TABLE t AS SELECT 1 AS id"),
                (&session, "DROP TABLE t"),
                (&other, "DROP TABLE t"),
            ] {
                changer.query(change).expect(change);
                let [first, later @ ..] =
                    [(); 3].map(|()| outcome(&session, lookup, &Params::new()));
                assert!(later.iter().all(|it| *it == first), "{change}: {first} {later:?}");
                assert_ne!(outcomes.last(), Some(&first), "{change}");
                outcomes.push(first);
            }
            outcomes
        });
        assert_eq!(cached, fresh);
    }
}
