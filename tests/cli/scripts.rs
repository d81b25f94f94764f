//! What scheduled scripts use: `-P`, `--fatal-notes`, and the exit code of an open transaction.

use std::path::Path;
use std::process::Stdio;

use crate::rounds::some_of;
use crate::support::isolated_swath;

/// The last line of the output, or the error.
fn run(dir: &Path, flags: &[&str], sql: &str) -> Result<String, String> {
    let mut command = isolated_swath();
    command.current_dir(dir).stdin(Stdio::null()).args(["--format", "csv"]);
    let output = command.args(flags).arg(sql).output().expect("runs");
    let [out, error] = [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    match output.status.success() {
        true => Ok(out.lines().last().unwrap_or_default().to_string()),
        false => Err(error.into_owned()),
    }
}

/// Runs scripts in one directory. Each has its last line, or a part of its error.
fn check(flags: &[&str], cases: &[(&str, Result<&str, &str>)]) {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("good.csv"), "n,s\n1,a\n2,b\n").expect("written");
    std::fs::write(dir.path().join("na.csv"), "n,s\n1,a\nNA,b\n3,c\n").expect("written");
    for (sql, expected) in cases {
        match (run(dir.path(), flags, sql), *expected) {
            (Ok(line), Ok(expected)) => assert_eq!(line, expected, "{sql}"),
            (Err(error), Err(part)) => assert!(error.contains(part), "{sql}: {error}"),
            (found, _) => panic!("{sql}: {found:?}"),
        }
    }
}

#[test]
fn parameters_are_targets_sources_and_batch_names() {
    let append = "COPY $source TO $t (APPEND, BATCH $day); SELECT count(*) FROM $t";
    check(
        &["-Pt=it's; --a lake", "-Psource=good.csv", "-Pday=1e3", "-Pempty="],
        &[
            ("COPY INTO $t FROM $source (FORMAT delta)", Ok("2")),
            (append, Ok("4")),
            (append, Ok("4")),
            ("COPY $source TO $t (APPEND, BATCH '1e3')", Ok("0")),
            ("COPY $source TO $t (APPEND, BATCH '$day')", Ok("2")),
            ("INSERT INTO $t VALUES (3, 'c')", Ok("1")),
            ("UPDATE $t t SET s = 'x' FROM $source u WHERE t.n = u.n", Ok("6")),
            ("DELETE FROM $t t USING $source u WHERE t.n = u.n + 2", Ok("1")),
            ("MERGE INTO $t t USING $source u ON t.n = u.n + 1 WHEN MATCHED THEN DELETE", Ok("3")),
            ("ALTER TABLE $t ADD COLUMN c INT; SELECT count(c) FROM $t", Ok("0")),
            ("OPTIMIZE $t; TRUNCATE $t; VACUUM $t; SELECT count(*) FROM $t", Ok("0")),
            ("RESTORE $t TO VERSION AS OF 0; SELECT count(*) FROM 'it''s; --a lake'", Ok("2")),
            ("FROM '$source'", Err("no file matches")),
            ("COPY $source TO $empty (OVERWRITE)", Err("NULL or empty")),
            ("TRUNCATE $other", Err("no value for parameter $other")),
        ],
    );
}

#[test]
fn a_type_is_declared_or_inferred_from_the_use_or_the_value() {
    let count = |condition: &str| {
        format!(
            "SELECT count(*) FROM (VALUES ('1e3'), ('1000'), ('007'), ('7'), ('x')) t(s) WHERE {condition}"
        )
    };
    check(
        &["-Pe=1e3", "-Pz=007", "-Pn=7", "-Pd=2024-03-01", "-Ph=false"],
        &[
            (&count("s = $e AND $e = s AND s LIKE $e"), Ok("1")),
            (&count("s = $z"), Ok("1")),
            (&count("s IN ($e, $n)"), Ok("2")),
            ("SELECT $e IN ('1000'), $e IN ('a', '1e3'), $e IN (5, 1000)", Ok("false,true,true")),
            ("SELECT $e = ANY(['1000']), $e = ANY([1000]), $e IN ['1e3']", Ok("false,true,true")),
            ("SELECT $e <> ALL(['1000']), $e IN (SELECT '1000')", Ok("true,false")),
            ("SELECT CASE $e WHEN '1000' THEN 1 WHEN '1e3' THEN 2 END", Ok("2")),
            (&count("CASE s WHEN $e THEN true END"), Ok("1")),
            (&count("s IS DISTINCT FROM $n"), Ok("4")),
            ("SELECT 1000 = $e, $n + 1, $e::VARCHAR LIMIT $n", Ok("true,8,1e3")),
            ("SELECT ($e)::VARCHAR, '1e3' LIKE ($e), [($e)] = ['1e3']", Ok("1e3,true,true")),
            ("SELECT $e::CHAR VARYING, $e::CHARACTER VARYING, $e::DOUBLE", Ok("1e3,1e3,1000.0")),
            ("SELECT (($d) - (INTERVAL 1 DAY))::DATE", Ok("2024-02-29")),
            ("SELECT s > $n FROM (VALUES ('10')) t(s)", Ok("true")),
            ("SELECT ($d - INTERVAL 1 DAY)::DATE", Ok("2024-02-29")),
            ("SELECT count(*) FROM read_csv('good.csv', header = $h)", Ok("3")),
        ],
    );
    check(
        &["-Ps:varchar=1e3", "-Pp:DECIMAL(5,2)=1", "-Pd:DATE=2024-03-01", "-Px:INT) + (1=1"],
        &[
            ("SELECT $s, $p, $d + 1", Ok("1e3,1.00,2024-03-02")),
            ("SELECT $x", Err("is not a type")),
        ],
    );
}

#[test]
fn every_test_for_equality_with_a_string_uses_the_text_of_a_parameter() {
    let tests = [
        "%a = %b",
        "%a = (%b)",
        "NOT (%a <> %b)",
        "%a <=> %b",
        "%a IS NOT DISTINCT FROM %b",
        "%a IN (%b)",
        "%a IN (%b, NULL)",
        "%a IN [%b]",
        "%a IN [%b, NULL]",
        "%a IN [%b, %b]",
        "%a = ANY([%b])",
        "NOT (%a <> ALL([%b]))",
        "(%a, 1) = (%b, 1)",
        "(%a, 1) IN ((%b, 1))",
        "CASE %a WHEN %b THEN true END",
        "nullif(%a, %b) IS NULL",
        "[%a] @> [%b]",
        "[%a] && [%b]",
        "contains([%a], %b)",
        "list_contains([%a], %b)",
        "list_has_any([%a], [%b])",
        "list_position([%a], %b) = 1",
        "len(list_remove([%a], %b)) = 0",
        "len(list_intersect([%a], [%b])) = 1",
    ];
    let select = |rows: &str, test: &str| {
        format!("SELECT string_agg(v::VARCHAR, ' ') FROM (VALUES {rows}) t(v) WHERE {test}")
    };
    let mut cases = Vec::new();
    // Beside a number, the parameter stays a number.
    for (rows, expected) in [("('1e3'), ('1000'), ('x')", "1e3"), ("(1000), (1)", "1000")] {
        for (test, [a, b]) in
            some_of(tests.iter().flat_map(|it| [(it, ["v", "$e"]), (it, ["$e", "v"])]))
        {
            let test = test.replace("%a", a).replace("%b", b);
            cases.push((select(rows, &test), expected));
        }
    }
    cases.push((select("('1e3'), ('1000')", "v IN [$e, $n, 'x']"), "1e3"));
    let cases = Vec::from_iter(cases.iter().map(|(sql, expected)| (sql.as_str(), Ok(*expected))));
    check(&["-Pe=1e3", "-Pn=7"], &cases);
}

#[test]
fn fatal_notes_fail_before_the_commit_and_allow_reruns() {
    let fatal = Err("because of --fatal-notes");
    check(
        &["--fatal-notes", "--catalog=c"],
        &[
            ("FROM 'na.csv'", fatal),
            ("COPY 'na.csv' TO 'out.csv'", fatal),
            ("FROM 'out.csv'", Err("no file matches")),
            ("COPY 'good.csv' TO 'd/' (APPEND, BATCH 'b')", Ok("2")),
            ("COPY 'good.csv' TO 'd/' (APPEND, BATCH 'b')", Ok("0")),
            ("COPY 'good.csv' TO 'd/' (OVERWRITE)", Ok("2")),
            ("COPY INTO 'lake' FROM 'good.csv' (FORMAT delta)", Ok("2")),
            ("COPY INTO 'lake' FROM 'good.csv' (FORMAT delta)", Ok("0")),
            ("CREATE TABLE t AS FROM 'd'; INSERT INTO t FROM 'na.csv'", fatal),
            ("INSERT INTO 'd' FROM 'na.csv'", fatal),
            ("DELETE FROM 'lake' WHERE n IN (SELECT n FROM 'na.csv')", fatal),
            ("SELECT count(*) FROM t, 'd' a, 'lake' b", Ok("8")),
        ],
    );
}

#[cfg(feature = "shell")]
#[test]
fn the_explain_command_runs_no_statement() {
    let script = |lines| format!("CREATE TABLE t (a INT);\n{lines}\nSELECT count(*) FROM t;");
    check(
        &[],
        &[
            (&script("SELECT 1; INSERT INTO t VALUES (1);\n.explain"), Ok("1")),
            (&script(".explain SELECT 1; INSERT INTO t VALUES (1)"), Ok("0")),
            (&script("SET threads = 1; SELECT ';'; -- last\n.explain"), Ok("0")),
            (".explain", Err("no query given")),
        ],
    );
}

#[cfg(feature = "shell")]
#[test]
fn cd_does_not_move_paths_that_were_given_before() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(dir.path().join("sub")).expect("created");
    let script = ".output all.csv\nSELECT 1 a;\n.once once.csv\n.cd sub\nSELECT 2 a;\nSELECT 3 a;\n\
        .output later.csv\nSELECT 4 a;\n.output\nSELECT current_setting('temp_directory');";
    let spill = run(dir.path(), &["--spill-dir", "spill"], script).expect("runs");
    assert!(Path::new(&spill).is_absolute(), "{spill}");
    for (file, text) in
        [("all.csv", "a\n1\na\n3\n"), ("once.csv", "a\n2\n"), ("sub/later.csv", "a\n4\n")]
    {
        assert_eq!(std::fs::read_to_string(dir.path().join(file)).expect("read"), text, "{file}");
    }
}

#[test]
fn a_script_that_lacks_its_commit_fails() {
    let dir = tempfile::tempdir().expect("a directory");
    run(dir.path(), &[], "COPY (SELECT 1 AS n) TO 't/'").expect("written");
    let open = "BEGIN; INSERT INTO 't' VALUES (2);";
    let file = dir.path().join("open.sql");
    std::fs::write(&file, open).expect("written");
    let quits = format!("{open}\n.quit");
    let runs: [&[&str]; 7] = [
        &[open],
        &[&quits],
        &["-f", "open.sql"],
        &[".read open.sql"],
        &[],
        // As the job queue runs it.
        &["--rows-if-any", "-o", "result.parquet", "-c", open],
        &["watch", "-c", open, "FROM gone"],
    ];
    for args in runs {
        let mut command = isolated_swath();
        command.current_dir(dir.path()).stdin(std::fs::File::open(&file).expect("opened"));
        let output = command.args(args).output().expect("runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains("lacks a COMMIT"), "{args:?}: {error}");
    }
    assert_eq!(run(dir.path(), &[], "BEGIN; SELECT count(*) FROM 't'").as_deref(), Ok("1"));
    run(dir.path(), &["-f", "open.sql"], "COMMIT").expect("a later script commits");
}
