//! COPY FROM loads files into tables.

use swath::Engine;

/// Runs a script in which `$` is a directory with these files, and checks the rows of the table `t`
/// or a part of the error.
fn check(files: &[(&str, &str)], script: &str, expected: Result<&str, &str>) {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, content) in files {
        std::fs::write(dir.path().join(name), content).expect("writes");
    }
    let script = script.replace('$', &dir.path().to_string_lossy());
    let sql = format!("CREATE TABLE t (id INTEGER, code VARCHAR); {script}; FROM t ORDER BY ALL");
    match (Engine::open().expect("an engine").query(&sql), expected) {
        (Ok(answer), Ok(expected)) => {
            let rows: Vec<_> = crate::slt::rows(&answer).iter().map(|row| row.join(" ")).collect();
            assert_eq!(rows.join(", "), expected, "{script}");
        }
        (Err(error), Err(part)) => assert!(error.to_string().contains(part), "{script}: {error}"),
        (Ok(answer), Err(_)) => panic!("{script}: {answer}"),
        (Err(error), Ok(_)) => panic!("{script}: {error}"),
    }
}

#[test]
fn csv_is_read_by_position_with_the_types_of_the_table() {
    let files = [("a.csv", "n,label\n1,1.50\n2,1e3\n"), ("b.txt", "3;-\n4;x\n")];
    check(&files, "COPY t FROM '$/a.csv'", Ok("1 1.50, 2 1e3"));
    check(&files, "COPY t FROM '$/b.txt' (HEADER 0, DELIMITER ';', NULL '-')", Ok("3 NULL, 4 x"));
    check(&files, "COPY t FROM '$/b.txt' WITH DELIMITER AS ';' CSV HEADER", Ok("4 x"));
    check(&[("c.csv", "x,5\n")], "COPY t (code, id) FROM '$/c.csv' (HEADER false)", Ok("5 x"));
    check(&[("c.csv", "id\n6\n")], "COPY t (id) FROM '$/c.csv'", Ok("6 NULL"));
}

#[test]
fn a_first_row_that_fits_the_declared_types_is_data() {
    let cases = [
        ("UUID", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "b0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", 2),
        ("INTEGER[]", "[1]", "[2]", 2),
        ("INTERVAL", "1 day", "2 days", 2),
        ("ENUM('on', 'off')", "on", "off", 2),
        ("BOOLEAN", "yes", "no", 2),
        ("BOOLEAN", "y", "no", 1),
        ("INTEGER[]", "items", "[2]", 1),
    ];
    for (sql_type, first, second, count) in cases {
        let script = format!(
            "CREATE TABLE u (x VARCHAR, y {sql_type}); COPY u FROM '$/a.csv';
            INSERT INTO t SELECT count(*), NULL FROM u"
        );
        let file = format!("a,{first}\nb,{second}\n");
        check(&[("a.csv", &file)], &script, Ok(&format!("{count} NULL")));
    }
}

#[test]
fn json_is_read_by_name() {
    let files = [
        ("a.json", r#"{"code": "2024-01-01T10:00:00.500", "id": 1}"#),
        ("b.log", r#"{"id": 2}"#),
        ("c.jsonl", r#"{"id": 3, "other": true}"#),
    ];
    check(&files, "COPY t FROM '$/a.json'", Ok("1 2024-01-01T10:00:00.500"));
    check(&files, "COPY t FROM '$/b.log' (FORMAT json)", Ok("2 NULL"));
    check(&files, "COPY t FROM '$/c.jsonl'", Err("other"));
    check(&files, "COPY t (id) FROM '$/c.jsonl'", Ok("3 NULL"));
}

#[test]
fn what_copy_writes_is_read_back() {
    for name in ["a.parquet", "a.arrow", "a.csv.gz"] {
        let write = format!("INSERT INTO t VALUES (1, '007'); COPY t (code, id) TO '$/{name}'");
        check(&[], &format!("{write}; COPY t (code, id) FROM '$/{name}'"), Ok("1 007, 1 007"));
    }
}

#[test]
fn mismatches_are_errors() {
    let files = [("a.csv", "a,b\nx,y\n"), ("wide.csv", "a,b,c\n1,2,3\n"), ("thin.csv", "a\n1\n")];
    check(&files, "COPY t FROM '$/a.csv' (HEADER)", Err("INTEGER"));
    check(&files, "COPY t FROM '$/wide.csv'", Err("olumn"));
    check(&files, "COPY t FROM '$/thin.csv'", Err("has 1 column"));
    check(&files, "COPY t FROM '$/a.csv' (HEDER)", Err("did you mean header?"));
    check(&files, "COPY t FROM '$/a.csv' (FORMAT xml)", Err("cannot read the format `xml`"));
    check(&files, "COPY missing FROM '$/a.csv'", Err("missing"));
}
