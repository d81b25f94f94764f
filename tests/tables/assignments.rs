//! No assignment rounds a value of a file, or to a type that nobody declared.

use std::fs;

use swath::Engine;

use crate::rounds::some_of;
use crate::support::with_slashes;

/// Each assigns the column `v` of the table `$t` from the rows `$s`, which have `id` and `v`.
const APPENDS: [&str; 2] =
    ["INSERT INTO $t FROM $s", "INSERT INTO $t BY NAME SELECT v, id FROM $s"];
const CHANGES: [&str; 4] = [
    "UPDATE $t SET v = s.v FROM $s s",
    "MERGE INTO $t t USING $s s ON t.id = s.id WHEN MATCHED THEN UPDATE SET v = s.v",
    "MERGE INTO $t t USING $s s ON t.id = -s.id WHEN NOT MATCHED THEN INSERT VALUES (9, s.v)",
    "DELETE FROM $t WHERE id > 1; ALTER TABLE $t ADD UNIQUE (id);
     INSERT OR REPLACE INTO $t FROM $s",
];

/// The name of each kind of table with declared types, and the statement that creates it.
const DECLARED: [(&str, &str); 4] = [
    ("m", "CREATE TEMP TABLE m ($columns)"),
    ("c", "CREATE TABLE c ($columns)"),
    ("'$d/p'", "CREATE TABLE '$d/p/' ($columns)"),
    ("'$d/l'", "CREATE TABLE '$d/l' ($columns) USING delta"),
];

/// An engine with a catalog, and a directory that is written as `$d`.
struct Scratch(Engine, tempfile::TempDir);

impl Scratch {
    fn new(files: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, text).expect("written");
        }
        let engine = Engine::builder().catalog(dir.path().join("catalog")).build();
        Scratch(engine.expect("an engine"), dir)
    }

    fn run(&self, sql: &str) {
        self.0.query(&sql.replace("$d", &with_slashes(self.1.path()))).expect(sql);
    }

    /// Whether a script refuses to change a value. It is undone.
    fn is_refused(&self, sql: &str) -> bool {
        self.run("BEGIN");
        let result = self.0.query(&sql.replace("$d", &with_slashes(self.1.path())));
        self.run("ROLLBACK");
        let Err(error) = result else { return false };
        let message = error.message();
        let is_refusal =
            message.starts_with("cannot convert") || message.starts_with("cannot read `v");
        assert!(is_refusal, "{sql}: {error}");
        true
    }

    fn check(&self, verbs: &[&str], table: &str, source: &str, is_refused: bool) {
        for verb in verbs {
            let sql = verb.replace("$t", table).replace("$s", source);
            assert_eq!(self.is_refused(&sql), is_refused, "{sql}");
        }
    }
}

#[test]
fn rounding_to_an_inferred_or_widened_type_is_refused() {
    let (key, parquet) = ("PARTITION_BY (v)", "FORMAT parquet");
    let (day, noon) = ("DATE '2024-01-01'", "TIMESTAMP '2024-01-02 12:00:00'");
    for (options, stored, exact, rounded) in some_of([
        (key, &["1"][..], "2.0", "2.5"),
        (key, &["1.50"], "2.250", "2.125"),
        (key, &[day], "TIMESTAMP '2024-01-02'", noon),
        (parquet, &["1::INT", "1::BIGINT"], "'2'", "'2.5'"),
        (parquet, &["1::INT", "1.5"], "0.1::DOUBLE", "0.15::DOUBLE"),
        (parquet, &["{'a': [1::INT]}", "{'a': [1]}"], "{'a': [2.0, NULL]}", "{'a': [2.5]}"),
        (parquet, &["MAP {'a': 1::INT}", "MAP {'a': 1}"], "MAP {'a': 2.0}", "MAP {'a': 2.5}"),
        ("FORMAT csv", &["1"], "2.0", "2.5"),
        ("FORMAT csv", &["1.5"], "9007199254740992", "9007199254740993"),
        ("FORMAT csv", &[noon], "'2024-01-02 12:00:00.5'", "'2024-01-02 12:00:00.123456789'"),
        ("FORMAT jsonl", &["{'a': 1.5}"], "{'a': 0.1}", "{'a': 9007199254740993}"),
    ]) {
        let dir = Scratch::new(&[]);
        for (id, value) in (1..).zip(stored) {
            dir.run(&format!(
                "COPY (SELECT {id} AS id, {value} AS v) TO '$d/t' (APPEND, {options})"
            ));
        }
        for (value, is_refused) in [(exact, false), (rounded, true)] {
            dir.run(&format!("COPY (SELECT 1 AS id, {value} AS v) TO '$d/s.parquet'"));
            let check = |verbs: &[&str], source| dir.check(verbs, "'$d/t'", source, is_refused);
            check(&APPENDS, "'$d/s.parquet'");
            check(&["COPY $t FROM $s"], "'$d/s.parquet'");
            if [key, parquet].contains(&options) {
                check(&CHANGES[..if options == key { 4 } else { 3 }], "'$d/s.parquet'");
            }
            // Parquet files declare their types, to which a computed value is rounded.
            if options != parquet {
                check(&["INSERT INTO $t VALUES (1, $s)"], value);
            }
            if options == key {
                check(&["UPDATE $t SET v = $s"], value);
            }
        }
    }
}

#[test]
fn partition_keys_and_nested_fields_are_not_rounded() {
    let files = [
        ("keys/v=1.5/a.csv", "id\n1\n"),
        ("keys/v=2/a.csv", "id\n1\n"),
        ("a.csv", "id,v\n1,1.5\n"),
        ("a.jsonl", r#"{"id": 1, "v": {"a": 1.5, "b": 2.0}}"#),
    ];
    let scalars = [
        ("(FROM '$d/keys' WHERE v < 2)", true),
        ("(FROM '$d/keys' WHERE v = 2)", false),
        ("(SELECT id, v.a AS v FROM '$d/a.jsonl')", true),
        ("(SELECT id, {a: v}.a AS v FROM '$d/a.csv')", true),
        ("(SELECT id, v.b / 3 AS v FROM '$d/a.jsonl')", false),
    ];
    for (data_type, sources) in
        [("INT", &scalars[..]), ("STRUCT(a INT, b INT)", &[("'$d/a.jsonl'", true)])]
    {
        let (dir, columns) = (Scratch::new(&files), format!("id INT, v {data_type}"));
        for (table, create) in DECLARED {
            dir.run(&create.replace("$columns", &columns));
            dir.run(&format!("INSERT INTO {table} (id) VALUES (1)"));
            for (source, is_refused) in some_of(sources) {
                dir.check(&[&APPENDS[..], &CHANGES].concat(), table, source, *is_refused);
            }
        }
        for (source, is_refused) in sources {
            dir.check(&["CREATE TABLE n ($t) AS FROM $s"], &columns, source, *is_refused);
        }
    }
}
