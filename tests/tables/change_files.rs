//! UPDATE, DELETE, MERGE and TRUNCATE of Parquet directories and Delta tables.

use std::fs;

use swath::{CompactOptions, Engine};

use crate::datasets::table_formats::contents;
use crate::rounds::some_of;

const FORMATS: [&str; 2] = ["parquet", "delta"];

/// A directory, written as `$` in statements, with the table `'$/t'`.
struct Lake {
    dir: tempfile::TempDir,
    engine: Engine,
}

impl Lake {
    fn new(columns: &str, options: &str) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let lake = Lake { dir, engine: Engine::open().expect("an engine") };
        lake.check(
            &format!("COPY (SELECT {columns} FROM range(4) r(n)) TO '$/t/' ({options})"),
            "4",
        );
        lake
    }

    fn query(&self, sql: &str) -> swath::Result<swath::Answer> {
        self.engine.query(&sql.replace('$', &self.dir.path().to_string_lossy()))
    }

    fn check(&self, sql: &str, expected: &str) {
        let answer = self.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(crate::slt::rows(&answer).concat().join(" "), expected, "{sql}");
    }

    /// The statement must fail and change no file. Returns the error.
    fn check_rejected(&self, sql: &str, expected: &str) -> String {
        let before = contents(self.dir.path());
        let error = self.query(sql).expect_err(sql).to_string();
        assert!(error.contains(expected), "{sql}: {error}");
        assert_eq!(contents(self.dir.path()), before, "{sql}");
        error
    }

    fn has(&self, path: &str) -> bool {
        self.dir.path().join("t").join(path).exists()
    }
}

#[test]
fn a_qualifier_of_an_assigned_column_is_the_target_or_a_struct() {
    for format in FORMATS {
        let lake = Lake::new("n, {'n': 5} AS s", &format!("FORMAT {format}"));
        lake.check("UPDATE '$/t' SET t.n = n + 1", "4");
        lake.check("UPDATE '$/t' SET s.n = 9", "4");
        lake.check("SELECT min(n), min(s.n) FROM '$/t'", "1 9");
        lake.check_rejected("UPDATE '$/t' SET other.n = 9", "is not a column");
        lake.check("UPDATE '$/t' AS u SET t.n = n + 1, u.s = struct_update(u.s, n := 6)", "4");
        lake.check("SELECT min(n), min(s.n) FROM '$/t'", "2 6");
    }
}

#[test]
fn each_statement_changes_its_rows() {
    let merge = "MERGE INTO '$/t' t USING (VALUES (0, 'm'), (3, NULL), (9, 'i')) s(n, v) ON t.n = s.n \
        WHEN MATCHED AND s.v IS NULL THEN DELETE WHEN MATCHED THEN UPDATE SET v = s.v \
        WHEN NOT MATCHED THEN INSERT (n, v, k) VALUES (s.n, s.v, 7)";
    for format in FORMATS {
        for keys in
            some_of(["", ", PARTITION_BY (k)", ", PARTITION_BY (k), WRITE_PARTITION_COLUMNS"])
        {
            let lake = Lake::new("n, 'a' AS v, n % 2 AS k", &format!("FORMAT {format}{keys}"));
            for (sql, count, rows) in [
                ("DELETE FROM '$/t' WHERE n > 9", "0", "0a0 1a1 2a0 3a1"),
                ("UPDATE '$/t' SET v = 'b' WHERE k = 1", "2", "0a0 1b1 2a0 3b1"),
                ("UPDATE '$/t' SET k = 1, v = 'c' WHERE n IN (1, 2)", "2", "0a0 1c1 2c1 3b1"),
                (merge, "3", "0m0 1c1 2c1 9i7"),
                (
                    "CREATE VIEW w AS SELECT * FROM '$/t'; DELETE FROM w WHERE k = 7",
                    "1",
                    "0m0 1c1 2c1",
                ),
                ("TRUNCATE '$/t'", "3", ""),
                (merge, "3", "0m7 37 9i7"),
            ] {
                lake.check(sql, count);
                lake.check("SELECT concat(n, v, k) FROM '$/t' ORDER BY n", rows);
            }
            lake.check_rejected("UPDATE '$/t' SET n = v::INT", "cannot cast");
        }
    }
}

#[test]
fn columns_may_have_the_names_of_virtual_columns() {
    for format in FORMATS {
        let lake =
            Lake::new("'f' AS filename, 9 - n AS file_row_number", &format!("FORMAT {format}"));
        lake.check("UPDATE '$/t' SET filename = 'g' WHERE file_row_number = 8", "1");
        lake.check("FROM '$/t'", "f 9 g 8 f 7 f 6");
    }
}

#[test]
fn a_directory_keeps_its_order_batches_and_partition_names() {
    let options = "PARTITION_BY (month), APPEND, BATCH 'b'";
    let lake = Lake::new("n, '0' || (n % 2 + 1) AS month", options);
    lake.check("UPDATE '$/t' SET month = 2 WHERE n = 0", "1");
    lake.check("UPDATE '$/t' SET month = 3 WHERE n = 2", "1");
    assert!(lake.has("month=03") && !lake.has("month=2") && !lake.has("month=01"));
    lake.check("UPDATE '$/t/month=02' SET n = 5 WHERE n = 1; SELECT n FROM '$/t'", "5 3 0 2");
    lake.check_rejected("UPDATE '$/t/month=02' SET month = 4", "`month` must be 2");
    lake.check(&format!("COPY (SELECT 1 AS n, '01' AS month) TO '$/t' ({options})"), "0");
}

#[test]
fn deleting_all_rows_keeps_the_columns() {
    let columns = "n::INT AS i, 'secret' AS s, DATE '2024-01-01' AS d, 5 AS k";
    let lake = Lake::new(columns, "PARTITION_BY (s, d, k)");
    lake.check("DELETE FROM '$/t' WHERE i < 9", "4");
    let types = "SELECT count(*), typeof(max(i)), typeof(max(s)), typeof(max(d)), typeof(max(k))";
    lake.check(&format!("{types} FROM '$/t'"), "0 INTEGER VARCHAR DATE BIGINT");
    assert!(!lake.has("s=secret"));

    let lake = Lake::new("n", "FORMAT parquet");
    lake.check("COPY (SELECT 9 AS n, 1 AS extra) TO '$/t/z.parquet'", "1");
    lake.check("DELETE FROM '$/t' WHERE n = 9; SELECT count(*), count(extra) FROM '$/t'", "4 0");
}

#[test]
fn all_files_of_a_large_directory_are_changed() {
    let lake = Lake::new("n, n AS k", "PARTITION_BY (k)");
    lake.check("INSERT INTO '$/t' SELECT n, n FROM range(4, 300) r(n)", "296");
    lake.check("UPDATE '$/t' SET n = 1 WHERE k > 0; SELECT sum(n) FROM '$/t'", "299");
}

#[test]
fn other_locations_are_rejected_with_a_conversion_hint() {
    for (format, before, target) in [
        ("csv", "SELECT 1", "'$/t'"),
        ("parquet", "COPY (SELECT 9 AS n) TO '$/t/z.csv'", "'$/t'"),
        ("parquet", "SELECT 1", "'$/t/*.parquet'"),
        ("parquet", "SELECT 1", "'$/t/part-00000.parquet'"),
        ("parquet", "CREATE VIEW w AS SELECT * FROM read_parquet(['$/t', '$/t/*'])", "w"),
        ("delta", "CREATE VIEW w AS SELECT * FROM delta_scan('$/t', version => 0)", "w"),
    ] {
        let lake = Lake::new("n", &format!("FORMAT {format}"));
        lake.query(before).expect(before);
        let error = lake.check_rejected(&format!("DELETE FROM {target}"), "cannot modify");
        let (_, hint) = error.split_once("to convert it: ").expect("a hint");
        lake.query(&hint.replace("new_table", "$/new")).expect(hint);
        lake.check("DELETE FROM '$/new' WHERE n > 1; SELECT max(n) FROM '$/new'", "1");
    }
    let lake = Lake::new("n, 1 AS k", "FORMAT delta, PARTITION_BY (k)");
    lake.check_rejected("DELETE FROM '$/t/k=1'", "it is part of the Delta Lake table");
    let views =
        "CREATE VIEW a AS SELECT * FROM '$/t' WHERE n = 1; CREATE VIEW b AS SELECT * FROM a";
    lake.check_rejected(&format!("{views}; DELETE FROM b"), "cannot modify b");

    let lake = Lake::new("n", "FORMAT parquet");
    fs::create_dir(lake.dir.path().join("t/_spark_metadata")).expect("created");
    lake.check_rejected("TRUNCATE '$/t'", "refers to its files by name");
}

#[test]
fn concurrent_merges_insert_each_key_once() {
    for format in FORMATS {
        let lake = Lake::new("n, 0 AS v", &format!("FORMAT {format}"));
        let path = lake.dir.path().join("t").display().to_string();
        let write = || {
            let engine = Engine::open().expect("an engine");
            for key in 10..13 {
                let merge = format!(
                    "MERGE INTO '{path}' t USING (SELECT {key} AS n) s ON t.n = s.n \
                     WHEN MATCHED THEN UPDATE SET v = v + 1 WHEN NOT MATCHED THEN INSERT VALUES (s.n, 1)"
                );
                engine.query(&merge).expect("merged");
            }
        };
        std::thread::scope(|scope| {
            scope.spawn(write);
            scope.spawn(write);
            write();
        });
        lake.engine.compact(&path, &CompactOptions::default()).expect("compacted");
        lake.check("FROM '$/t' WHERE n > 9 ORDER BY n", "10 3 11 3 12 3");
    }
}

#[test]
fn merge_takes_names_and_strings_from_the_target() {
    let merge = "MERGE INTO '$/t' USING '$/s.csv' USING (n) WHEN MATCHED THEN UPDATE SET *";
    for format in FORMATS {
        let lake = Lake::new("n, 'a' AS v, 5 AS k", &format!("FORMAT {format}, PARTITION_BY (k)"));
        for (source, row) in [("K,v,n\n7,1.50,1\n", "1 1.50 7"), ("n,x,y\n1,b,8\n", "1 b 8")] {
            fs::write(lake.dir.path().join("s.csv"), source).expect("written");
            lake.check(merge, "1");
            lake.check("FROM '$/t' WHERE n = 1", row);
        }
    }
}

#[test]
fn merge_by_position_ignores_equal_names() {
    for format in FORMATS {
        let lake = Lake::new("n, 0 AS a, 0 AS b", &format!("FORMAT {format}"));
        for (action, row) in [("BY POSITION", "1 2"), ("SET *", "2 1"), ("BY NAME", "2 1")] {
            let source = "(SELECT 0 AS n, 1 AS B, 2 AS a) s USING (n)";
            lake.check(
                &format!("MERGE INTO '$/t' USING {source} WHEN MATCHED THEN UPDATE {action}"),
                "1",
            );
            lake.check("SELECT a, b FROM '$/t' WHERE n = 0", row);
        }
    }
}

#[test]
fn a_condition_can_name_the_file() {
    for format in FORMATS {
        let lake = Lake::new("n, n % 2 AS k", &format!("FORMAT {format}, PARTITION_BY (k)"));
        lake.check("UPDATE '$/t' SET n = n + 10 WHERE filename LIKE '%k=1%'", "2");
        lake.check("DELETE FROM '$/t' t WHERE t.filename LIKE '%k=0%' AND n > 0", "1");
        lake.check("SELECT n FROM '$/t' ORDER BY n", "0 11 13");
        lake.check("DELETE FROM '$/t' USING (SELECT 'a' AS filename) WHERE filename = 'a'", "3");
    }
    let lake = Lake::new("n, 'a' AS filename", "FORMAT parquet");
    lake.check("DELETE FROM '$/t' WHERE filename = 'a'", "4");
}

#[test]
fn a_column_without_a_type_takes_strings() {
    let lake = Lake::new("n, NULL AS note, n % 2 AS k", "PARTITION_BY (k)");
    lake.check("UPDATE '$/t' SET k = 2 WHERE n = 0", "1");
    lake.check("UPDATE '$/t' SET note = 'x' WHERE n = 1", "1");
    lake.check("SELECT note FROM '$/t' ORDER BY n", "NULL x NULL NULL");
}

#[test]
fn a_directory_of_several_tables_is_not_truncated() {
    let lake = Lake::new("n", "FORMAT parquet");
    lake.check("COPY (SELECT 1 AS other) TO '$/u/'", "1");
    lake.check("DELETE FROM '$' WHERE n > 9", "0");
    for sql in ["TRUNCATE '$'", "DELETE FROM '$'"] {
        lake.check_rejected(sql, "unrelated tables");
    }
    lake.check("TRUNCATE '$/t'", "4");
}

#[test]
fn no_delete_without_where_empties_a_project() {
    let lake = Lake::new("n", "FORMAT parquet");
    fs::create_dir(lake.dir.path().join("t/.git")).expect("created");
    lake.check("DELETE FROM '$/t' USING range(0)", "0");
    lake.check("DELETE FROM '$/t' USING range(2) a JOIN range(2) b ON n = 0", "1");
    lake.check("UPDATE '$/t' SET n = 7", "3");
    for clause in ["", "RETURNING n", "USING range(2)"] {
        let error = lake.query(&format!("DELETE FROM '$/t' {clause}")).expect_err(clause);
        assert!(error.to_string().contains("it contains .git"), "{clause}: {error}");
    }
    lake.check("DELETE FROM '$/t' WHERE true RETURNING n", "7 7 7");
}
