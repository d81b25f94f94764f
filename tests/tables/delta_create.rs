//! `CREATE TABLE ... USING delta`.

use swath::Engine;

use crate::support::with_slashes;

#[test]
fn one_statement_creates_a_table_with_its_constraints() {
    let (dir, engine) = (tempfile::tempdir().expect("dir"), Engine::open().expect("opens"));
    let create = "CREATE TABLE $t (id INT PRIMARY KEY, k INT DEFAULT 7, n INT CHECK (n > 0), \
                  t TIMESTAMP) USING delta PARTITIONED BY (k)";
    for (sql, expected) in [
        ("CREATE TABLE t (a INT) USING delta", Err("single quotes")),
        ("CREATE TABLE $t (a INT) USING delta PARTITIONED BY (b)", Err("`b` does not exist")),
        ("CREATE TABLE $t (a INT CHECK (b > 0)) USING delta", Err("`b`")),
        ("BEGIN; CREATE TABLE $t (a INT) USING delta; ROLLBACK; SELECT 1", Ok("1")),
        (create, Ok("0")),
        (create, Err("already exists")),
        ("CREATE TABLE IF NOT EXISTS $t (a INT) USING delta", Ok("0")),
        ("INSERT INTO $t (id, n) VALUES (1, 1); SELECT id, k FROM $t AT (VERSION => 1)", Ok("1 7")),
        ("INSERT INTO $t (id, n) VALUES (1, 1)", Err("key")),
        ("INSERT INTO $t (id, n) VALUES (2, 0)", Err("check_1")),
        ("CREATE OR REPLACE TABLE $t (id INT, b INT) USING delta PARTITIONED BY (b)", Ok("0")),
        ("INSERT INTO $t VALUES (NULL, 2); SELECT b FROM $t", Ok("2")),
        (
            "CREATE OR REPLACE TABLE $t USING delta PARTITIONED BY (c) AS SELECT b, 3 c FROM $t",
            Ok("1"),
        ),
    ] {
        let sql = sql.replace("$t", &format!("'{}'", with_slashes(dir.path())));
        match (engine.query(&sql).map(|it| crate::slt::rows(&it).concat().join(" ")), expected) {
            (Ok(found), Ok(rows)) if found == rows => {}
            (Err(error), Err(part)) if error.message().contains(part) => {}
            (found, _) => panic!("{sql}: {found:?}"),
        }
    }
    assert!(["k=7", "b=2", "c=3"].iter().all(|name| dir.path().join(name).is_dir()));
}
