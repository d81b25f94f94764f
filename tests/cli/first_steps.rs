//! What a new user tries in a directory of files.

use std::process::Stdio;

use crate::support::isolated_swath;

/// The output and the diagnostics of the program in a directory with these files.
fn run(files: &[(&str, &str)], args: &[&str]) -> String {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, text) in files {
        std::fs::write(dir.path().join(name), text).expect("written");
    }
    let output = isolated_swath().args(args).current_dir(dir.path()).output().expect("runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

#[test]
fn unrelated_tables_are_reported_and_evolving_schemas_are_not() {
    for (headers, is_unrelated) in [
        (["id,origin,dest", "id,name,age", "id,name,age"], true),
        (["a,b", "c,d", "e,f"], true),
        (["a", "a,b,c,d,e", "E,D,C"], false),
        (["id,old", "id,new", "id,new"], false),
        (["a,b,c,d", "e,f,g,h", "c,d,e,f"], false),
        (["a,b,c,d,e,f,g", "a,b,c,column4,column5,column6", "a,b,c,d,e,f,g"], false),
    ] {
        let [a, b, c] =
            headers.map(|line| format!("{line}\n{}\n", line.replace(char::is_alphabetic, "1")));
        let files = [("a.csv", a.as_str()), ("b.csv", b.as_str()), ("c.csv", c.as_str())];
        let text = run(&files, &["-csv", "SELECT count(*) AS n FROM '.'"]);
        assert!(text.starts_with("n\n3\n"), "{text}");
        assert_eq!(text.contains("share few or no columns"), is_unrelated, "{headers:?}: {text}");
    }
}

#[test]
fn commands_work_or_suggest_an_alternative() {
    let files = [
        ("Flights.csv", "k,v\n1,2\n"),
        ("people.csv", "name\nx\n"),
        ("e.sql", "SELECT 1;\nSELECT nope;"),
        ("dot.sql", ".mode csv\nSELECT nope;"),
    ];
    let cases: [(&[&str], &str); 10] = [
        (&[".tables"], "'Flights.csv'\n'people.csv'\n"),
        (&["FROM flights"], "FROM 'Flights.csv'"),
        (&["FROM absent"], "quote its path\n"),
        (&["e.sql"], "swath -f e.sql"),
        (&["-f", "e.sql"], "--> e.sql:2:8"),
        (&["-f", "dot.sql"], "--> dot.sql:2:8"),
        (&[".read e.sql"], "e.sql:2:8"),
        (&["-list", "SELECT 'x,y' a, NULL b"], "a|b\nx,y|NULL\n"),
        (&["COPY (SELECT 1 a, 2 b) TO STDOUT"], "a,b\n1,2\n"),
        (
            &[
                "-csv",
                "COPY 'Flights.csv' TO 'p' (PARTITION_BY k); \
                 COPY (SELECT 3 k, 4 v) TO 'p' (APPEND); SELECT v FROM 'p/k=3'",
            ],
            "v\n4\n",
        ),
    ];
    for (args, expected) in cases {
        let text = run(&files, args);
        assert!(text.contains(expected), "{args:?}: {text}");
    }
}

#[test]
fn unsorted_months_are_a_line_with_round_labels() {
    let chart = |x: &str, kind: &str| {
        let sql = format!("SELECT {x} x, 41.6214 + m y FROM range(1, 13) t(m) ORDER BY m % 5, m");
        run(&[], &["-c", &sql, "-c", &format!(".chart {kind}")])
    };
    assert_eq!(chart("m", ""), chart("m", "line"));
    assert_eq!(chart("m * m", ""), chart("m * m", "scatter"));
    assert!(chart("m", "").contains("\n54│"));
}

#[test]
fn parquet_passes_through_a_pipe() {
    let mut writer = isolated_swath();
    writer.args(["--format", "parquet", "SELECT 7 a"]).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut writer = writer.spawn().expect("starts");
    let pipe = writer.stdout.take().expect("a pipe");
    let output = isolated_swath().args(["-csv", "FROM stdin"]).stdin(pipe).output().expect("runs");
    assert!(writer.wait().expect("ends").success());
    assert_eq!(output.stdout, b"a\n7\n", "{output:?}");
}

#[test]
fn the_version_names_a_debug_build() {
    let output = crate::support::isolated_swath().arg("--version").output().expect("swath runs");
    let build = if cfg!(debug_assertions) { " (debug build)" } else { "" };
    let expected = format!("swath {}{build}\n", env!("CARGO_PKG_VERSION"));
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected);
}
