//! What a new user tries in a directory of files.

use std::process::{Command, Stdio};

/// The output and the diagnostics of a shell command in a directory with these files.
fn run(files: &[(&str, &str)], line: &str) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        std::fs::write(dir.path().join(name), text).expect("written");
    }
    let script = format!("swath() {{ \"$0\" \"$@\"; }}; exec 2>&1; {line}");
    let mut command = Command::new("/bin/sh");
    command.args(["-c", &script, env!("CARGO_BIN_EXE_swath")]).env_clear().stdin(Stdio::null());
    let output = command.current_dir(dir.path()).output().expect("runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

#[test]
fn unrelated_tables_are_reported_and_evolving_schemas_are_not() {
    for (headers, is_unrelated) in [
        (["id,origin,dest", "id,name,age", "id,name,age"], true),
        (["a,b", "c,d", "e,f"], true),
        (["a", "a,b,c,d,e", "E,D,C"], false),
        (["id,old", "id,new", "id,new"], false),
        (["a,b,c,d", "e,f,g,h", "c,d,e,f"], false),
    ] {
        let [a, b, c] =
            headers.map(|line| format!("{line}\n{}\n", line.replace(char::is_alphabetic, "1")));
        let files = [("a.csv", a.as_str()), ("b.csv", b.as_str()), ("c.csv", c.as_str())];
        let text = run(&files, "swath -csv \"SELECT count(*) AS n FROM '.'\"");
        assert!(text.starts_with("n\n3\n"), "{text}");
        assert_eq!(text.contains("unrelated tables"), is_unrelated, "{headers:?}: {text}");
    }
}

#[test]
fn commands_work_or_say_what_does() {
    let files = [
        ("Flights.csv", "k,v\n1,2\n"),
        ("people.csv", "name\nx\n"),
        ("e.sql", "SELECT 1;\nSELECT nope;"),
        ("dot.sql", ".mode csv\nSELECT nope;"),
    ];
    for (line, expected) in [
        ("swath .tables", "'Flights.csv'\n'people.csv'\n"),
        ("swath 'FROM flights'", "FROM 'Flights.csv'"),
        ("swath 'FROM absent'", "quote its path\n"),
        ("swath e.sql", "swath -f e.sql"),
        ("swath -f e.sql", "--> e.sql:2:8"),
        ("swath -f dot.sql", "--> dot.sql:2:8"),
        ("swath '.read e.sql'", "e.sql:2:8"),
        ("swath -list \"SELECT 'x,y' a, NULL b\"", "a|b\nx,y|NULL\n"),
        ("swath 'COPY (SELECT 1 a, 2 b) TO STDOUT'", "a,b\n1,2\n"),
        ("swath --format parquet 'SELECT 7 a' | swath -csv 'FROM stdin'", "a\n7\n"),
        (
            "swath -csv \"COPY 'Flights.csv' TO 'p' (PARTITION_BY k); \
             COPY (SELECT 3 k, 4 v) TO 'p' (APPEND); SELECT v FROM 'p/k=3'\"",
            "v\n4\n",
        ),
    ] {
        let text = run(&files, line);
        assert!(text.contains(expected), "{line}: {text}");
    }
}

#[test]
fn unsorted_months_are_a_line_with_round_labels() {
    let chart = |x: &str, kind: &str| {
        let sql = format!("SELECT {x} x, 41.6214 + m y FROM range(1, 13) t(m) ORDER BY m % 5, m");
        run(&[], &format!("swath -c '{sql}' -c '.chart {kind}'"))
    };
    assert_eq!(chart("m", ""), chart("m", "line"));
    assert_eq!(chart("m * m", ""), chart("m * m", "scatter"));
    assert!(chart("m", "").contains("\n54│"));
}
