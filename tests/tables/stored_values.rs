//! A statement that stores a file gives the table the values of a query on that file, or fails and
//! changes nothing.

use std::fs;

use swath::Session;

use super::transactions::{open, run};
use crate::rounds::some_of;
use crate::support::with_slashes;

/// The name of each kind of table, and the start and the end of the statement that creates it.
const KINDS: [(&str, &str, &str); 4] = [
    ("m", "CREATE TEMP TABLE m", ""),
    ("c", "CREATE TABLE c", ""),
    ("'$d/p'", "CREATE TABLE '$d/p/'", ""),
    ("'$d/l'", "CREATE TABLE '$d/l'", "USING delta"),
];

/// Each stores the file `$f`, which has one row with `id` and `v`, in the empty table `$t`.
const ASSIGNMENTS: [&str; 8] = [
    "INSERT INTO $t FROM $f",
    "INSERT INTO $t BY NAME SELECT v, id FROM $f WHERE id > 0",
    "COPY $t FROM $f",
    "COPY INTO $t FROM $f",
    "MERGE INTO $t t USING $f s ON t.id = s.id WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.v)",
    "INSERT INTO $t (id) VALUES (1); UPDATE $t t SET v = s.v FROM $f s WHERE t.id = s.id",
    "INSERT INTO $t (id) VALUES (1);
     MERGE INTO $t t USING $f s ON t.id = s.id WHEN MATCHED THEN UPDATE SET v = s.v",
    "CREATE TEMP VIEW w AS FROM $f; INSERT INTO $t FROM w",
];

/// A session with a catalog, and a directory that is written as `$d`.
struct Scratch(Session, tempfile::TempDir);

impl Scratch {
    fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        Scratch(open(Some(&dir.path().join("catalog"))), dir)
    }

    /// Writes a file, and returns its location.
    fn write(&self, name: &str, text: &str) -> String {
        fs::write(self.1.path().join(name), text).expect("written");
        format!("'$d/{name}'")
    }

    fn expand(&self, sql: &str) -> String {
        sql.replace("$d", &with_slashes(self.1.path()))
    }

    fn run(&self, sql: &str) -> String {
        run(&self.0, &self.expand(sql))
    }

    /// The result of `query` after a script, which is then undone; `None` if the script fails.
    fn read_after(&self, script: &str, query: &str) -> Option<String> {
        self.run("BEGIN");
        let rows = self.0.query(&self.expand(script)).ok().map(|_| self.run(query));
        self.run("ROLLBACK");
        rows
    }
}

#[test]
fn a_field_is_stored_unchanged_or_refused() {
    // The type of the column, a field that it holds with the stored value, and one that it does not.
    for (data_type, fitting, stored, unfit) in [
        ("INTEGER", "7.0", "7", "2.75"),
        ("INTEGER", "\"1,200,300\"", "1200300", "007"),
        ("BIGINT", "01", "1", "+4915112345678"),
        ("DECIMAL(8, 2)", "\"$1,200.50\"", "1200.50", "1.005"),
        ("REAL", "19.99", "19.99", "1234567.89"),
        ("DOUBLE", "0.1", "0.1", "9007199254740993"),
        ("DATE", "15 Jan 2024", "2024-01-15", "2024-01-15 10:30:00"),
        ("BOOLEAN", "true", "true", "2"),
    ] {
        let dir = Scratch::new();
        let fitting = dir.write("fitting.csv", &format!("id,v\n1,{fitting}\n"));
        let unfit = dir.write("unfit.csv", &format!("id,v\n1,{unfit}\n"));
        for (table, create, end) in KINDS {
            dir.run(&format!("{create} (id INTEGER, v {data_type}) {end}"));
            let query = format!("SELECT v FROM {table}");
            for script in some_of(ASSIGNMENTS).map(|script| script.replace("$t", table)) {
                let store = |file| dir.read_after(&script.replace("$f", file), &query);
                assert_eq!(store(&fitting).as_deref(), Some(stored), "{data_type}: {script}");
                assert_eq!(store(&unfit), None, "{data_type}: {script}");
            }
            assert!(
                dir.0.query(&dir.expand(&format!("INSERT INTO {table} FROM {unfit}"))).is_err()
            );
            assert_eq!(dir.run(&query), "");
        }
    }
}

#[test]
fn a_time_of_day_takes_no_timestamp() {
    let dir = Scratch::new();
    let file = dir.write("a.csv", "id,v\n1,2024-01-15 10:30:00\n");
    dir.run("CREATE TABLE t (id INTEGER, v TIME)");
    for script in ASSIGNMENTS.map(|script| script.replace("$t", "t").replace("$f", &file)) {
        assert_eq!(dir.read_after(&script, "FROM t"), None, "{script}");
    }
}

#[test]
fn a_computed_value_is_rounded() {
    let dir = Scratch::new();
    let file = dir.write("a.csv", "id,v\n1,2.75\n");
    for (table, create, end) in KINDS {
        dir.run(&format!("{create} (v INTEGER) {end}"));
        for value in ["2.75", "v * 1", "v::DOUBLE + 0", "v::INTEGER"] {
            dir.run(&format!("INSERT INTO {table} SELECT {value} FROM {file}"));
        }
        assert_eq!(dir.run(&format!("FROM {table}")), "3/3/3/3");
    }
}

#[test]
fn a_new_table_has_the_values_and_types_of_a_listing() {
    for (first, second) in [
        ("$50.00", "\"$1,200.50\""),
        ("9 Feb 2024", "15 Jan 2024"),
        ("\"1.234,50\"", "\"9,75\""),
        ("007", "12"),
        ("yes", "no"),
        ("", ""),
    ] {
        let dir = Scratch::new();
        let file = dir.write("a.csv", &format!("id,v\n1,{first}\n2,{second}\n"));
        let describe = |source: &str| format!("SELECT id, v, typeof(v) FROM {source}");
        let listed = dir.run(&describe(&file));
        let clauses = ["", "ORDER BY v", "WHERE v::VARCHAR LIKE '%' OR id > 0", "GROUP BY ALL"];
        for (table, create, end) in KINDS {
            for clause in some_of(clauses) {
                let sql = format!("{create} {end} AS SELECT id, v FROM {file} {clause}");
                assert_eq!(dir.read_after(&sql, &describe(table)).as_ref(), Some(&listed), "{sql}");
            }
        }
        dir.run(&format!("COPY INTO '$d/loaded' FROM {file}"));
        assert_eq!(dir.run(&describe("'$d/loaded'")), listed);
    }
}

#[test]
fn ambiguous_dates_define_no_column() {
    let dir = Scratch::new();
    let file = dir.write("a.csv", "id,v\n1,01/02/2024\n2,03/01/2024\n");
    for (table, create, end) in KINDS {
        let query = format!("SELECT count(*) FROM {table}");
        let store = |items| {
            dir.read_after(&format!("{create} {end} AS SELECT {items} FROM {file}"), &query)
        };
        assert_eq!(store("*"), None);
        assert_eq!(store("id").as_deref(), Some("2"));
        assert_eq!(store("id, v::VARCHAR AS v").as_deref(), Some("2"));
    }
}

#[test]
fn a_column_without_values_gets_the_type_of_its_first_ones() {
    for (table, create, end) in KINDS {
        for script in some_of(&ASSIGNMENTS[..5]) {
            let dir = Scratch::new();
            let first = dir.write("first.csv", "id,v\n0,\n");
            let next = dir.write("next.csv", "id,v\n1,9\n2,10\n");
            dir.run(&format!("{create} {end} AS FROM {first}"));
            dir.run(&script.replace("$t", table).replace("$f", &next));
            assert_eq!(dir.run(&format!("SELECT max(v) FROM {table}")), "10", "{table}: {script}");
        }
        let dir = Scratch::new();
        let first = dir.write("first.csv", "id,v\n0,\n");
        dir.run(&format!("{create} {end} AS FROM {first}"));
        dir.run("COPY (SELECT i, i AS v FROM range(9, 11) t(i)) TO '$d/next.parquet'");
        dir.run(&format!("INSERT INTO {table} FROM '$d/next.parquet'"));
        assert_eq!(dir.run(&format!("SELECT max(v) FROM {table}")), "10", "{table}");
        // A declared VARCHAR stays one.
        let dir = Scratch::new();
        let next = dir.write("next.csv", "id,v\n1,9\n2,10\n");
        dir.run(&format!(
            "{create} (id INTEGER, v VARCHAR) {end}; INSERT INTO {table} FROM {next}"
        ));
        assert_eq!(dir.run(&format!("SELECT max(v) FROM {table}")), "9");
    }
}

#[test]
fn the_names_of_a_header_are_never_contradicted() {
    let dir = Scratch::new();
    dir.write("swapped.csv", "qty,ID\n50,1\n");
    dir.write("mixed.csv", "qty,n\n50,1\n");
    dir.write("renamed.csv", "n,qty\n1,50\n");
    for (table, create, end) in KINDS {
        dir.run(&format!("{create} (id INTEGER, qty INTEGER) {end}"));
        for (sql, stored) in [
            ("COPY $t FROM '$d/swapped.csv'", Some("1,50")),
            ("INSERT INTO $t FROM '$d/swapped.csv'", Some("1,50")),
            ("COPY $t (qty, id) FROM '$d/swapped.csv'", Some("1,50")),
            ("COPY $t FROM '$d/renamed.csv'", Some("1,50")),
            ("INSERT INTO $t SELECT qty, n FROM '$d/mixed.csv'", Some("50,1")),
            ("COPY $t (id, qty) FROM '$d/swapped.csv'", None),
            ("COPY $t FROM '$d/mixed.csv'", None),
            ("INSERT INTO $t SELECT s.* FROM '$d/mixed.csv' s", None),
        ] {
            let sql = sql.replace("$t", table);
            assert_eq!(dir.read_after(&sql, &format!("FROM {table}")).as_deref(), stored, "{sql}");
        }
    }
}

#[test]
fn no_field_of_an_object_is_dropped() {
    let dir = Scratch::new();
    let file = dir.write("a.jsonl", r#"{"id": 1, "v": {"a": 1, "b": 2}}"#);
    for (table, create, end) in [KINDS[0], KINDS[1], KINDS[3]] {
        dir.run(&format!("{create} (id INTEGER, v STRUCT(a INTEGER)) {end}"));
        for script in some_of(ASSIGNMENTS) {
            let script = script.replace("$t", table).replace("$f", &file);
            assert_eq!(dir.read_after(&script, &format!("FROM {table}")), None, "{script}");
        }
    }
}

#[test]
fn json_is_exported_as_json() {
    let dir = Scratch::new();
    let lines = "{\"v\":{\"a\":1}}\n{\"v\":[1,2]}\n{\"v\":\"[3]\"}\n";
    let file = dir.write("a.jsonl", lines);
    dir.run(&format!("CREATE TABLE t AS FROM {file}"));
    for source in [file.as_str(), "t"] {
        dir.run(&format!("COPY {source} TO '$d/out.jsonl'"));
        assert_eq!(fs::read_to_string(dir.1.path().join("out.jsonl")).expect("read"), lines);
    }
}
