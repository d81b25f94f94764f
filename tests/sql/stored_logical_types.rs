//! Each assignment to each kind of table validates and normalizes JSON and UUID values, and files
//! and variables keep the logical types.

use swath::Engine;
use tempfile::TempDir;

use crate::rounds::some_of;
use crate::support::with_slashes;

const UPPER: &str = "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'";

struct Scratch(Engine, TempDir);

impl Scratch {
    fn new() -> Self {
        Scratch(Engine::open().expect("an engine"), tempfile::tempdir().expect("a directory"))
    }

    /// Runs statements, in which `@` is the directory and `$u` a UUID in upper case.
    fn run(&self, statements: &str) -> swath::Result<swath::Answer> {
        let sql = statements.replace('@', &with_slashes(self.1.path())).replace("$u", UPPER);
        let mut answers = sql.split("; ").map(|statement| self.0.query(statement));
        let first = answers.next().expect("a statement")?;
        answers.try_fold(first, |_, answer| answer)
    }

    fn check(&self, statements: &str) {
        let holds = self.run(statements).and_then(|answer| answer.scalar::<bool>());
        assert!(matches!(holds, Ok(true)), "{statements}: {holds:?}");
    }

    fn check_error(&self, statements: &str, expected: &str) {
        let error = self.run(statements).expect_err(statements).to_string();
        assert!(error.contains(expected), "{statements}: {error}");
    }
}

#[test]
fn every_assignment_validates_and_normalizes() {
    let assignments = [
        "INSERT INTO $t VALUES (3, $x, $j)",
        "INSERT INTO $t SELECT 3, $x, $j",
        "UPDATE $t SET u = $x, j = $j WHERE n = 2",
        "MERGE INTO $t USING (SELECT 3 AS n) s USING (n) WHEN NOT MATCHED THEN INSERT VALUES (3, $x, $j)",
        "COPY (SELECT 3 AS n, $x AS u, $j AS j) TO '@/a.parquet'; COPY $t FROM '@/a.parquet'",
        "COPY (SELECT 3 AS n, $x AS u, $j AS j) TO '@/a.parquet'; COPY INTO $t FROM '@/a.parquet'",
        "COPY (SELECT 3 AS n, $x AS u, $j AS j) TO $t (APPEND)",
    ];
    let rows = "(FROM (VALUES (1, $u::UUID, '1'::JSON), (2, uuid(), NULL)) v(n, u, j))";
    let tables = [
        ("t", format!("CREATE TABLE t AS {rows}")),
        ("'@/d/'", format!("COPY {rows} TO '@/d/'")),
        #[cfg(feature = "delta")]
        ("'@/lake'", format!("COPY {rows} TO '@/lake' (FORMAT delta)")),
    ];
    let scratch = Scratch::new();
    for (table, create) in tables {
        scratch.run(&format!("{create}; ALTER TABLE {table} ADD UNIQUE (u)")).expect("created");
        for assignment in some_of(&assignments[..if table == "t" { 5 } else { assignments.len() }])
        {
            for (uuid, json, error) in
                [("'n/a'", "'1'", "to UUID"), ("uuid()", "'{'", "to JSON"), ("$u", "'1'", "a0eebc")]
            {
                let sql = assignment.replace("$t", table).replace("$x", uuid).replace("$j", json);
                scratch.check_error(&sql, error);
            }
        }
        scratch.check_error(&format!("ALTER TABLE {table} ADD x UUID DEFAULT 'n/a'"), "to UUID");
        scratch.check(&format!(
            "ALTER TABLE {table} ADD x UUID DEFAULT $u; SELECT x = $u AND to_json(j) = '1' FROM {table} WHERE u = $u"
        ));
    }
}

#[test]
fn files_and_variables_keep_the_types() {
    let scratch = Scratch::new();
    for (value, condition) in [
        ("$u::UUID", "$x = $u"),
        ("'[5]'::JSON", "to_json($x) = '[5]'"),
        ("'a'::VARIANT", "$x = 'a' AND to_json($x) = '\"a\"'"),
    ] {
        for (value, part) in [(value.to_string(), "v"), (format!("[{value}]"), "v[1]")] {
            for route in [
                "COPY (SELECT $v AS v) TO '@/a.parquet'; COPY (FROM '@/a.parquet') TO '@/b.parquet'; SELECT $c FROM '@/b.parquet'",
                "COPY (SELECT $v AS v) TO '@/a.arrow'; COPY (FROM '@/a.arrow') TO '@/b.arrow'; SELECT $c FROM '@/b.arrow'",
                #[cfg(feature = "delta")]
                "COPY (SELECT $v AS v) TO '@/lake' (FORMAT delta, OVERWRITE); SELECT $c FROM '@/lake'",
                "SET VARIABLE x = (SELECT $v); SELECT $c FROM (SELECT getvariable('x') AS v)",
            ] {
                scratch.check(
                    &route.replace("$v", &value).replace("$c", &condition.replace("$x", part)),
                );
            }
        }
    }
}

#[test]
fn the_files_of_a_directory_agree_on_their_types() {
    let (typed, plain) = ("$u::UUID AS u, '1'::JSON AS j", "$u AS u, '1' AS j");
    for (first, later) in [(typed, plain), (plain, typed)] {
        Scratch::new().check(&format!(
            "COPY (SELECT {first}, 1 AS k) TO '@/d' (PARTITION_BY k); \
             COPY (SELECT {later}, 2 AS k) TO '@/d' (APPEND); \
             INSERT INTO '@/d' SELECT {later}, 3; \
             COPY (SELECT {later}) TO '@/d/k=4/'; \
             UPDATE '@/d' SET k = 5 WHERE k = 3; \
             SELECT count(*) = 2 FROM (SELECT DISTINCT name, logical_type \
                 FROM parquet_schema('@/d') WHERE name IN ('u', 'j'))"
        ));
    }
}

#[test]
fn rows_that_join_arrow_files_take_their_types() {
    for (first, later, count) in [("$u::UUID", "$u", 2), ("lower($u)", "$u::UUID", 0)] {
        Scratch::new().check(&format!(
            "COPY (SELECT {first} AS u, 1 AS k) TO '@/d' (FORMAT arrow, PARTITION_BY k); \
             COPY (SELECT {later} AS u, 2 AS k) TO '@/d' (FORMAT arrow, APPEND); \
             SELECT count(*) = {count} FROM '@/d' WHERE u = $u"
        ));
    }
}

#[test]
fn filters_on_stored_uuids_agree_with_those_on_strings() {
    let scratch = Scratch::new();
    let rows = "SELECT md5(n::VARCHAR)::UUID AS u FROM range(30) t(n) UNION SELECT $u::UUID";
    let copy = "COPY (FROM t ORDER BY u) TO '@/a.parquet' (ROW_GROUP_SIZE 8, BLOOM_FILTER (u))";
    scratch.run(&format!("CREATE TABLE t AS {rows}; {copy}")).expect("written");
    let list = "IN ($u, md5('1')::UUID, md5('2')::UUID, md5('x')::UUID)";
    for test in ["= $u", "<> $u", "< $u", ">= $u", "> 'a'", "::VARCHAR = $u", list] {
        let count = |table: &str| format!("(SELECT count(*) FROM {table} WHERE u {test})");
        scratch.check(&format!("SELECT {} = {}", count("t"), count("'@/a.parquet'")));
    }
}

/// Exports values to a file, and loads that into each kind of table.
fn check_loads(values: &str, file: &str, options: &str, loads: &[&str]) {
    let scratch = Scratch::new();
    let rows = format!("CREATE TABLE s AS SELECT 1 AS n, unnest([{values}, NULL]) AS v");
    scratch.run(&format!("{rows}; COPY s TO '@/{file}' {options}")).expect(values);
    for (idx, load) in loads.iter().enumerate() {
        for (table, create) in [
            (format!("t{idx}"), "CREATE TABLE $t AS SELECT 0 AS n, v FROM s"),
            (format!("'@/d{idx}/'"), "COPY (SELECT 0 AS n, v FROM s) TO $t"),
        ] {
            let list = |n: u8| format!("(SELECT list(v ORDER BY v) FROM $t WHERE n = {n})");
            let sql =
                format!("{create}; {load} $t FROM '@/{file}'; SELECT {} = {}", list(0), list(1));
            // A table in memory has no load record.
            if *load != "COPY INTO" || !table.starts_with('t') {
                scratch.check(&format!("/* {values} */ {}", sql.replace("$t", &table)));
            }
        }
    }
}

#[test]
fn a_blob_returns_from_text_files() {
    for values in some_of([
        r"'a\xFF'::BLOB, ''::BLOB, '\x5Cx41'::BLOB",
        "'12'::BLOB",
        r"[''::BLOB, 'a,\x00'::BLOB]",
        r"{'b': 'a\xFF'::BLOB, 's': 'ab'}",
        r"MAP {'ab': 'a\xFF'::BLOB}",
    ]) {
        for file in ["a.json", "a.csv"] {
            // COPY INTO needs a cast for any nested value in a CSV file.
            let count = if file == "a.csv" && !values.starts_with('\'') { 2 } else { 3 };
            check_loads(values, file, "", &["INSERT INTO", "COPY", "COPY INTO"][..count]);
        }
    }
    Scratch::new().check(
        "CREATE TABLE t AS SELECT unnest([NULL, 'a'::BLOB]) AS b; COPY t TO '@/a.csv'; \
         COPY t FROM '@/a.csv' (HEADER); SELECT count(*) = 4 AND count(b) = 2 FROM t",
    );
    for part in ["v.b", "v.l[1]", "unnest(v.l)", "unhex(v.b)"] {
        Scratch::new().check(&format!(
            "COPY (SELECT {{'b': b, 'l': [b], 's': 'ab'}} AS v FROM (SELECT 'ab'::BLOB AS b)) TO '@/a.json'; \
             CREATE TABLE t (b BLOB, s VARCHAR); INSERT INTO t SELECT {part}, v.s FROM '@/a.json'; \
             SELECT b = 'ab'::BLOB AND s = 'ab' FROM t"
        ));
    }
    Scratch::new().check(
        "COPY (SELECT 'ab'::BLOB AS v) TO '@/a.json'; CREATE TABLE t (b BLOB, s VARCHAR); \
         INSERT INTO t SELECT unhex(v), v FROM '@/a.json'; SELECT b = 'ab'::BLOB AND s = '6162' FROM t",
    );
}

#[test]
fn json_values_return_from_json_files() {
    for values in some_of([
        "to_json('ab'), to_json('')",
        "to_json(12)",
        "to_json('ab'), to_json(1.5), to_json(true), to_json({'a': [1]})",
        "{'j': [to_json('ab'), to_json(12)], 's': 'ab'}",
        "'ab'::VARIANT, [1]::VARIANT",
    ]) {
        check_loads(values, "a.json", "", &["INSERT INTO", "COPY INTO"]);
    }
}
