//! The command line: what it prints, where, and with which exit code.

use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use datafusion::arrow::array::{Int64Array, RecordBatch};
use datafusion::arrow::ipc::writer::StreamWriter;

use crate::rounds::some_of;
use crate::support::isolated_swath;

/// Runs the program in an environment that is isolated from the machine's settings.
pub(crate) fn swath(args: &[&str]) -> Run {
    swath_with_input(args, None)
}

pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Run {
    fn show(&self) -> String {
        format!("{}{}exit {}", self.stdout, self.stderr, self.code)
    }
}

pub(crate) fn swath_with_input(args: &[&str], input: Option<&str>) -> Run {
    let mut command = isolated_swath();
    command
        .args(args)
        .stdin(if input.is_some() { Stdio::piped() } else { Stdio::null() })
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().expect("starts");
    if let (Some(input), Some(mut stdin)) = (input, child.stdin.take()) {
        // A program that needs no more input closes the pipe.
        let _ = stdin.write_all(input.as_bytes());
    }
    let output = child.wait_with_output().expect("ends");
    Run {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

const TWO: &str =
    "SELECT * FROM (VALUES (1, 'x', NULL), (20, 'a,\"b\"', '')) t(n, text, more) ORDER BY n";

#[test]
fn every_format_writes_every_row() {
    let format = |name: &str| swath(&["--format", name, TWO]).stdout;
    insta::assert_snapshot!(format("csv"), @r#"
    n,text,more
    1,x,
    20,"a,""b""",""
    "#);
    insta::assert_snapshot!(format("tsv"), @r#"
    n	text	more
    1	x	
    20	"a,""b"""	""
    "#);
    insta::assert_snapshot!(format("json"), @r#"[{"n":1,"text":"x","more":null},{"n":20,"text":"a,\"b\"","more":""}]"#);
    insta::assert_snapshot!(format("jsonl"), @r#"
    {"n":1,"text":"x","more":null}
    {"n":20,"text":"a,\"b\"","more":""}
    "#);
    insta::assert_snapshot!(format("markdown"), @r#"
    | n | text | more |
    | ---: | --- | --- |
    | 1 | x | NULL |
    | 20 | a,"b" |  |
    "#);
    insta::assert_snapshot!(format("line"), @r#"
       n = 1
    text = x
    more = NULL

       n = 20
    text = a,"b"
    more =
    "#);
    insta::assert_snapshot!(format("html"), @r#"
    <table>
    <tr><th>n</th><th>text</th><th>more</th></tr>
    <tr><td>1</td><td>x</td><td>NULL</td></tr>
    <tr><td>20</td><td>a,&quot;b&quot;</td><td></td></tr>
    </table>
    "#);
    insta::assert_snapshot!(format("insert"), @r#"
    INSERT INTO "table" ("n", "text", "more") VALUES (1, 'x', NULL);
    INSERT INTO "table" ("n", "text", "more") VALUES (20, 'a,"b"', '');
    "#);
    insta::assert_snapshot!(format("table"), @r#"
          n │ text    │ more
     bigint │ varchar │ varchar
    ────────┼─────────┼─────────
          1 │ x       │ NULL
         20 │ a,"b"   │
    2 rows
    "#);
    insta::assert_snapshot!(format("box"), @r#"
    ┌────────┬─────────┬─────────┐
    │      n │ text    │ more    │
    │ bigint │ varchar │ varchar │
    ├────────┼─────────┼─────────┤
    │      1 │ x       │ NULL    │
    │     20 │ a,"b"   │         │
    └────────┴─────────┴─────────┘
    2 rows
    "#);
}

#[test]
fn affected_row_counts_are_not_printed_as_data() {
    let text = "CREATE TABLE k AS SELECT 1 AS a; INSERT INTO k VALUES (2); FROM k ORDER BY a";
    assert_eq!(swath(&["--format", "csv", text]).stdout, "a\n1\n2\n");
    let text = "CREATE TABLE k AS SELECT 1 AS a; TRUNCATE k; SELECT 5 AS x";
    assert_eq!(swath(&["--format", "csv", text]).stdout, "x\n5\n");
}

#[test]
fn values_outside_the_sample_are_read_correctly() {
    let dir = tempfile::tempdir().expect("a folder");
    let note = format!("\"Leave it {}near\nMain St 5, Ulm\"", "very ".repeat(400));
    let ticket = |id| format!("{id},{},1\n", if id % 25 == 0 { &note } else { "ok" });
    let tickets: String = (0..20_000).map(ticket).collect();
    let with_late = |usual: &str, late: &str| -> String {
        (0..3000).map(|row| if row == 2500 { late } else { usual }).collect()
    };
    let cases = [
        ("tickets.csv", format!("id,note,n\n{tickets}"), "max(id)", "19999"),
        (
            "ids.jsonl",
            with_late("{\"id\":0.5}\n", "{\"id\":9007199254740993}\n"),
            "max(id)",
            "9007199254740993.0",
        ),
        (
            "prices.jsonl",
            with_late("{\"o\":{\"price\":5}}\n", "{\"o\":{\"price\":5.5}}\n"),
            "max(o.price)",
            "5.5",
        ),
        (
            "windows.csv",
            "id,t\n1,\"say \\\"hi\\\"\"\n2,\"C:\\new\"\n".into(),
            "max(id::VARCHAR || t)",
            "2C:\\new",
        ),
    ];
    for (name, text, wanted, expected) in cases {
        let path = dir.path().join(name);
        std::fs::write(&path, text).expect("written");
        let sql = format!("SELECT {wanted} FROM '{}'", path.display());
        let run = swath(&["--format", "csv", "--no-header", &sql]);
        assert_eq!(run.stdout.trim_end(), expected, "{name}: {}", run.stderr);
    }
    let one = dir.path().join("one.csv");
    let copy =
        format!("COPY (SELECT * FROM (VALUES (1), (NULL), (NULL)) t(a)) TO '{}'", one.display());
    swath(&[&copy]);
    let counted = swath(&[
        "--format",
        "csv",
        "--no-header",
        &format!("SELECT count(*), count(a) FROM '{}'", one.display()),
    ]);
    assert_eq!(counted.stdout, "3,1\n", "{}", counted.stderr);
}

#[test]
fn a_corrupt_arrow_file_fails_only_its_statement() {
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("x.arrow");
    swath(&[&format!("COPY (SELECT 1 AS a) TO '{}'", path.display())]);
    let whole = std::fs::read(&path).expect("written");
    let batch = RecordBatch::try_from_iter([("a", Arc::new(Int64Array::from(vec![1])) as _)]);
    let batch = batch.expect("a batch");
    let mut stream = StreamWriter::try_new(Vec::new(), &batch.schema()).expect("a stream");
    stream.write(&batch).expect("written");
    let stream = stream.into_inner().expect("written");
    for whole in [whole, stream] {
        let read = |bytes: &[u8]| {
            std::fs::write(&path, bytes).expect("written");
            swath(&["--format", "csv", &format!("SELECT * FROM '{}'", path.display())])
        };
        assert_eq!(read(&whole).stdout, "a\n1\n");
        for at in some_of((0..whole.len()).step_by(5)) {
            let mut broken = whole.clone();
            broken[at] ^= 64;
            let code = read(&broken).code;
            assert!([0, 3].contains(&code), "byte {at}: exit {code}");
        }
    }
}

#[test]
fn a_hundred_thousand_rows_are_all_written() {
    let run = swath(&["--format", "csv", "SELECT value FROM generate_series(1, 100000) t(value)"]);
    assert_eq!(run.stdout.lines().count(), 100_001);
}

#[test]
fn long_tables_show_both_ends() {
    let run = swath(&[
        "--max-rows",
        "4",
        "SELECT value FROM generate_series(1, 1000) t(value) ORDER BY 1",
    ]);
    insta::assert_snapshot!(run.show(), @"
      value
     bigint
    ────────
          1
          2
          ·
        999
       1000
    1,000 rows (4 shown)
    exit 0
    ");
}

#[test]
fn exit_codes_distinguish_sql_usage_and_data_errors() {
    let code = |args: &[&str]| swath(args).code;
    assert_eq!(code(&["SELECT 1"]), 0);
    assert_eq!(code(&["SELECT nothing"]), 1);
    assert_eq!(code(&["SELEC"]), 1);
    assert_eq!(code(&["--nothing"]), 2);
    assert_eq!(code(&["--format", "xls", "SELECT 1"]), 2);
    assert_eq!(code(&["-P", "novalue", "SELECT 1"]), 2);
    assert_eq!(code(&["SELECT * FROM 'testdata/nothing'"]), 3);
    assert_eq!(code(&["SELECT * FROM 'testdata/traps/ragged.csv'"]), 3);
    let endless = "SELECT count(*) FROM generate_series(1, 100000000000) t(v) WHERE v % 7 = 8";
    assert_eq!(code(&["--timeout", "50ms", endless]), 4);
    assert_eq!(code(&["--help"]), 0);
    assert_eq!(code(&["check", "testdata/sales"]), 0);
    assert_eq!(code(&["check", "testdata/sales", "testdata/traps/ragged.csv"]), 3);
    assert_eq!(code(&["check", "testdata/nothing"]), 3);
    assert_eq!(code(&["check", "testdata/sales", "-c", "SELECT 1"]), 0);
}

#[test]
fn errors_have_a_place_and_a_hint() {
    let error = |sql: &str| swath(&[sql]).show();
    insta::assert_snapshot!(error("SELECT * FROM 'testdata/traps/ragged.csv'"), @"
    error: row has 2 fields, but the header has 3
     --> testdata/traps/ragged.csv:2:1
      |
    2 | 1,2
      | ^
    hint: to pad short rows with NULL: read_csv('testdata/traps/ragged.csv', ragged => 'pad')
    exit 3
    ");
    insta::assert_snapshot!(error("SELECT amout FROM 'testdata/traps/case.csv'"), @"
    error: column `amout` does not exist
     --> statement:1:8
      |
    1 | SELECT amout FROM 'testdata/traps/case.csv'
      |        ^^^^^
    hint: did you mean `Amount`?
    exit 1
    ");
    insta::assert_snapshot!(error("SELECT 1 +\n  FROM"), @"
    error: column `from` does not exist
     --> statement:2:3
      |
    2 |   FROM
      |   ^^^^
    exit 1
    ");
    insta::assert_snapshot!(error("SELECT * FROM 'testdata/trap/case.csv'"), @r#"
    error: no file matches "testdata/trap/case.csv"
     --> statement:1:15
      |
    1 | SELECT * FROM 'testdata/trap/case.csv'
      |               ^^^^^^^^^^^^^^^^^^^^^^^^
    hint: did you mean 'testdata/traps'?
    exit 3
    "#);
    insta::assert_snapshot!(
        error("SELECT v FROM read_csv('testdata/traps/widen/c.csv', types => {'v': 'BIGINT'})"),
        @r#"
    error: cannot read `v` as BIGINT: found "n/k"
     --> testdata/traps/widen/c.csv:2:3
      |
    2 | 3,n/k
      |   ^^^
    hint: to read it as VARCHAR: read_csv('testdata/traps/widen/c.csv', types => {'v': 'VARCHAR'})
    exit 3
    "#
    );
}

/// A cast fails during execution, where the SQL text is not available.
#[test]
fn values_that_a_cast_refuses_name_it() {
    let error = |sql: &str| swath(&[sql]).show();
    insta::assert_snapshot!(error("SELECT amount, trim(region)::INT FROM 'testdata/sales'"), @r#"
    error: cannot cast 'east' to INTEGER
     --> statement:1:21
      |
    1 | SELECT amount, trim(region)::INT FROM 'testdata/sales'
      |                     ^^^^^^
    hint: to get NULL for such values: TRY_CAST(TRIM(region) AS INTEGER)
    exit 3
    "#);
    insta::assert_snapshot!(error("SELECT CAST(amount * 1000 AS TINYINT) FROM 'testdata/sales'"), @r#"
    error: 344100 is out of range for TINYINT
     --> statement:1:13
      |
    1 | SELECT CAST(amount * 1000 AS TINYINT) FROM 'testdata/sales'
      |             ^^^^^^
    hint: to get NULL for such values: TRY_CAST(amount * 1000 AS TINYINT)
    exit 3
    "#);
    insta::assert_snapshot!(
        error("SELECT product::BOOL, region::BOOL FROM 'testdata/sales'"),
        @r#"
    error: cannot cast 'shelf' to BOOLEAN
    hint: to get NULL for such values: TRY_CAST(x AS BOOLEAN)
    exit 3
    "#
    );
    insta::assert_snapshot!(
        error("CREATE VIEW v AS SELECT region::DATE AS d FROM 'testdata/sales'; SELECT d FROM v"),
        @r#"
    error: cannot cast 'east' to DATE
     --> statement:1:25
      |
    1 | CREATE VIEW v AS SELECT region::DATE AS d FROM 'testdata/sales'; SELECT d FROM v
      |                         ^^^^^^
    hint: to get NULL for such values: TRY_CAST(region AS DATE)
    exit 3
    "#
    );
}

/// No operator accounts for the memory that expressions allocate.
#[test]
fn exceeding_the_memory_limit_fails_the_statement_and_not_the_process() {
    let sql =
        "SELECT max(length(repeat(value::VARCHAR, 200000))) FROM generate_series(1, 10000000)";
    let run = swath(&["--memory", "100MB", sql]);
    assert_eq!(run.code, 4, "{}", run.stderr);
    assert!(run.stderr.contains("memory limit of 100 MB"), "{}", run.stderr);
}

#[test]
fn statements_come_from_arguments_files_and_pipes() {
    let dir = tempfile::tempdir().expect("dir");
    let file = dir.path().join("two.sql");
    std::fs::write(&file, "SELECT 2 AS two; -- done;\nSELECT 'a;b' AS three").expect("write");
    let run = swath(&["--format", "csv", "SELECT 1 AS one", "-f", &file.display().to_string()]);
    assert_eq!(run.stdout, "one\n1\ntwo\n2\nthree\na;b\n");
    let run = swath_with_input(&["--format", "csv"], Some("SELECT 4 AS four;"));
    assert_eq!(run.stdout, "four\n4\n");
}

#[test]
fn piped_data_is_read_like_a_file() {
    let sql = "SELECT id, sum(value) AS total FROM stdin GROUP BY id ORDER BY id";
    let input = std::fs::read_to_string("queries/classic/pairs.csv").expect("the seed");
    let run = swath_with_input(&["--format", "csv", sql], Some(&input));
    assert_eq!(run.stdout, "id,total\n1,18\n2,22\n3,15\n");
    let sql = "SELECT count(*) AS n FROM stdin a, stdin b";
    assert_eq!(swath_with_input(&["--format", "csv", sql], Some("a\n1\n2\n")).stdout, "n\n4\n");
    let run =
        swath_with_input(&["--format", "csv", "SELECT * FROM stdin LIMIT 1"], Some("{\"b\":1}\n"));
    assert_eq!(run.stdout, "b\n1\n");
}

#[test]
fn the_compression_extension_is_case_insensitive() {
    let dir = tempfile::tempdir().expect("dir");
    for (name, magic) in [("A.CSV.GZ", [0x1f, 0x8b]), ("b.csv.Zst", [0x28, 0xb5])] {
        let path = dir.path().join(name).display().to_string();
        assert_eq!(swath(&["-o", &path, "SELECT 7 AS n"]).code, 0);
        assert_eq!(std::fs::read(&path).expect("read")[..2], magic, "{name}");
        assert_eq!(swath(&["--format", "csv", &format!("FROM '{path}'")]).stdout, "n\n7\n");
    }
}

#[test]
fn an_output_file_is_written_atomically() {
    let dir = tempfile::tempdir().expect("dir");
    for name in ["out.csv", "out.parquet", "out.jsonl", "out.arrow", "out.csv.gz", "out.tsv.zst"] {
        let path = dir.path().join(name);
        let path_text = path.display().to_string();
        let run =
            swath(&["-o", &path_text, "SELECT value AS n FROM generate_series(1, 1000) t(value)"]);
        assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{}", run.stderr);
        let sum = format!("SELECT count(*) AS c, sum(n) AS s FROM '{path_text}'");
        assert_eq!(swath(&["--format", "csv", &sum]).stdout, "c,s\n1000,500500\n", "{name}");
        let before = std::fs::read(&path).expect("read");
        let late = "SELECT 1 // (value - 900000) AS n FROM generate_series(1, 1000000) t(value)";
        let run = swath(&["-o", &path_text, late]);
        assert_eq!(run.code, 3, "{}", run.stderr);
        assert!(std::fs::read(&path).expect("read") == before, "{name} is as it was");
    }
    let left: Vec<_> = std::fs::read_dir(dir.path()).expect("list").collect();
    assert_eq!(left.len(), 6, "nothing else is left behind");
    assert_eq!(swath(&["-o", "result.unknown", "SELECT 1"]).code, 2);
    assert!(!Path::new("result.unknown").exists());
}

#[test]
fn parameters_and_notes_for_programs() {
    let run = swath(&[
        "--format",
        "csv",
        "-P",
        "day=2024-01-02",
        "-P",
        "n=1",
        "SELECT n FROM 'testdata/hive/days' WHERE day > $day AND n = $n",
    ]);
    assert_eq!(run.stdout, "n\n1\n");
    let run = swath(&["--notes", "json", "--format", "csv", "SELECT * FROM 'testdata/hive/mixed'"]);
    let notes: serde_json::Value = serde_json::from_str(&run.stderr).expect("JSON");
    assert_eq!(notes["notes"][0]["kind"], "layout");
    assert_eq!((&notes["files_total"], &notes["rows_read"]), (&2.into(), &2.into()));
    let run = swath(&["--notes", "json", "SELECT * FROM 'testdata/nothing'"]);
    let error: serde_json::Value = serde_json::from_str(&run.stderr).expect("JSON");
    assert_eq!(error["place"], "testdata/nothing");
}

#[test]
fn the_timer_times_each_statement() {
    let run = swath(&["--timer", "--format", "csv", "SELECT 1", "SELECT 2"]);
    let times: Vec<_> = run.stderr.lines().filter(|line| line.starts_with("Time: ")).collect();
    assert_eq!(times.len(), 2, "{}", run.stderr);
    assert!(times.iter().all(|time| time.ends_with(" s")), "{times:?}");
}

const ENDLESS: &str = "SELECT value FROM generate_series(1, 100000000) t(value)";

#[test]
fn a_closed_pipe_ends_quietly() {
    run_with_closed_pipe(&[ENDLESS]);
    run_with_closed_pipe(&[ENDLESS, ".print a", ".tables", ".mode"]);
}

#[test]
fn a_closed_pipe_skips_no_write_and_no_commit() {
    let dir = tempfile::tempdir().expect("a directory");
    let table = format!("'{}/t/'", dir.path().display());
    let write = format!("COPY (SELECT 1 AS a) TO {table} (APPEND)");
    run_with_closed_pipe(&[ENDLESS, ENDLESS, &write]);
    run_with_closed_pipe(&["--single-transaction", &write, ENDLESS]);
    run_with_closed_pipe(&[&format!(".timer off\nBEGIN; {write}; {ENDLESS}; COMMIT;")]);
    let count = swath(&["--format", "csv", &format!("SELECT count(*) AS n FROM {table}")]);
    assert_eq!(count.stdout, "n\n3\n");
}

#[test]
fn a_closed_pipe_does_not_change_the_exit_code_of_check() {
    let dir = tempfile::tempdir().expect("a directory");
    for (text, code) in [("a,b\n1,2\n3,4\n5\n", 3), ("a,b\n1,2\n", 0)] {
        let path = dir.path().join(format!("{code}.csv"));
        std::fs::write(&path, text).expect("written");
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let mut command = isolated_swath();
        let output = command.arg("check").arg(path).stdout(writer).output().expect("runs");
        assert_eq!(output.status.code(), Some(code), "{text}");
    }
}

fn run_with_closed_pipe(args: &[&str]) {
    let mut child = isolated_swath()
        .args(["--format", "csv"])
        .args(args)
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("starts");
    // Reads a little, then closes the pipe.
    let mut start = [0; 100];
    let mut stdout = child.stdout.take().expect("a pipe");
    std::io::Read::read_exact(&mut stdout, &mut start).expect("some rows");
    drop(stdout);
    let output = child.wait_with_output().expect("ends");
    assert_eq!(output.status.code(), Some(0));
    assert!(output.stderr.is_empty(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// A statement may begin with a comment, and a statement passed in a flag may span lines.
#[test]
fn statements_of_several_lines_are_told_from_flags() {
    let csv = |statement: &str| swath(&["--format", "csv", statement]).show();
    insta::assert_snapshot!(csv("-- all = of it\nSELECT 1 AS a"), @r"
    a
    1
    exit 0
    ");
    insta::assert_snapshot!(csv("--command=SELECT 1 AS a,\n2 AS b"), @r"
    a,b
    1,2
    exit 0
    ");
}

/// Reader options can be given as flags, which apply to all files.
#[test]
fn flags_say_how_csv_is_written() {
    let european = "SELECT sum(price) AS total FROM 'testdata/traps/european.csv'";
    let flags =
        ["--format", "csv", "--csv-delim", ";", "--csv-decimal", ",", "--csv-thousands", "."];
    insta::assert_snapshot!(swath(&[&flags[..], &[european]].concat()).show(), @r"
    total
    1334.4
    exit 0
    ");
    insta::assert_snapshot!(swath(&["--csv-header", "maybe", "SELECT 1"]).show(), @r#"
    error: --csv-header: option `header` must be true or false, found "maybe"
    exit 2
    "#);
}

#[test]
fn the_types_of_a_call_override_those_of_a_flag() {
    for (flag, arguments, expected) in [
        ("BIGINT,DOUBLE", ", types => {'ZIP': 'VARCHAR'}", "00123,1.0"),
        ("BIGINT,DOUBLE", ", columns => {'zip': 'VARCHAR'}", "00123,1.0"),
        ("BIGINT,DOUBLE", ", types => ['VARCHAR']", "00123,1"),
        ("zip=BIGINT,n=DOUBLE", ", types => ['VARCHAR']", "00123,1.0"),
        ("zip=BIGINT,n=DOUBLE", ", types => {'zip': 'VARCHAR'}", "00123,1.0"),
        ("BIGINT,DOUBLE", "", "123,1.0"),
        ("BIGINT,DOUBLE", ", all_varchar => true", "00123,1"),
        ("zip=BIGINT,n=DOUBLE", ", all_varchar => true", "00123,1"),
        ("zip=BIGINT,n=DOUBLE", ", types => {'N': 'DOUBLE'}, all_varchar => true", "00123,1.0"),
        ("VARCHAR,DOUBLE", ", types => ['BIGINT'], all_varchar => true", "123,1"),
        ("BIGINT,DOUBLE", ", all_varchar => false", "123,1.0"),
    ] {
        let sql = format!("FROM read_csv('stdin'{arguments})");
        let args = ["--format", "csv", "--csv-types", flag, &sql];
        let run = swath_with_input(&args, Some("zip,n\n00123,1\n"));
        assert_eq!(run.stdout, format!("zip,n\n{expected}\n"), "{flag} {sql}: {}", run.stderr);
    }
}

#[test]
fn subcommands_expand_to_statements() {
    let dir = tempfile::tempdir().expect("dir");
    let out = dir.path().join("sales.parquet").display().to_string();
    let run = swath(&["convert", "testdata/sales", &out]);
    assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{}", run.stderr);
    assert!(
        swath(&[&format!("COPY (SELECT 1) TO '{out}' (ERROR)")]).stderr.contains("already exists")
    );
    for shell in ["bash", "zsh", "fish"] {
        assert!(swath(&["completions", shell]).stdout.contains("convert"), "{shell}");
    }
    let run = swath(&["--format", "csv", "head", &out]);
    assert_eq!(run.stdout.lines().count(), 11, "{}", run.stdout);
    let run = swath(&["--format", "csv", "schema", "testdata/traps/zeros.csv"]);
    assert_eq!(run.stdout, "column_name,column_type\nid,VARCHAR\nn,BIGINT\n");
    let run = swath(&["--format", "jsonl", "files", &out]);
    assert!(run.stdout.contains("\"rows\":173"), "{}", run.stdout);
    let run = swath(&["sniff", "testdata/traps/zeros.csv"]);
    assert!(run.stdout.contains("call = read_csv("), "{}", run.stdout);
    let run = swath(&["summarize", "testdata/sales"]);
    assert!(run.stdout.contains("distribution"), "{}", run.stdout);
    for (words, code) in
        [(&["schema"][..], 2), (&["convert", "a.csv"], 2), (&["completions", "x"], 2)]
    {
        let run = swath(words);
        assert_eq!(run.code, code, "{words:?}: {}", run.stderr);
        let has_advice = run.stderr.contains("hint:") || run.stderr.contains("try '--help'");
        assert!(has_advice, "{words:?}: {}", run.stderr);
    }
    assert!(swath(&["completions", "bash"]).stdout.contains("--max-scan-bytes"));
    assert!(swath(&["man"]).stdout.contains(".TH swath"));
}

#[test]
fn a_result_can_be_written_as_an_image() {
    let dir = tempfile::tempdir().expect("dir");
    let sql = "SELECT region, sum(amount) AS total FROM 'testdata/sales' GROUP BY region";
    for (name, start) in
        [("a.svg", "<svg"), ("a.png", "\u{fffd}PNG"), ("a.html", "<!doctype html>")]
    {
        let path = dir.path().join(name);
        let run = swath(&["-o", &path.display().to_string(), sql]);
        assert_eq!((run.code, run.stdout.as_str()), (0, ""), "{}", run.stderr);
        let bytes = std::fs::read(&path).expect("drawn");
        assert!(String::from_utf8_lossy(&bytes).starts_with(start), "{name}");
    }
    let path = dir.path().join("none.svg").display().to_string();
    let run = swath(&["-o", &path, "SELECT 'a' AS x"]);
    assert!(run.code == 2 && run.stderr.contains("no numeric column"), "{}", run.stderr);
    assert!(!dir.path().join("none.svg").exists());
}

#[test]
fn scans_have_a_limit() {
    let sql = "SELECT sum(amount) FROM 'testdata/sales'";
    let run = swath(&["--max-scan-bytes", "1kB", sql]);
    assert_eq!(run.code, 4, "{}", run.stderr);
    assert!(run.stderr.contains("would read 6.68 kB in 8 files"), "{}", run.stderr);
    let pruned = format!("{sql} WHERE region = 'east' AND year = 2024");
    assert_eq!(swath(&["--max-scan-bytes", "1kB", &pruned]).code, 0);
    assert_eq!(swath(&["--max-scan-bytes", "1kB", &format!("EXPLAIN {sql}")]).code, 0);
    assert_eq!(swath(&["--max-scan-bytes", "lots", sql]).code, 2);
    for (value, has_note) in [("2kB", true), ("off", true), ("1kB", false), ("500", false)] {
        let set = format!("SET swath.max_scan_bytes = '{value}'");
        let run = swath(&["--max-scan-bytes", "1kB", "--fatal-notes", &set]);
        assert_eq!((run.code, run.stderr.contains("cannot raise")), (0, has_note), "{value}");
    }
}

#[test]
fn the_first_result_replaces_the_file_of_output() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("o.csv");
    std::fs::write(&path, "old\n").expect("written");
    let script =
        format!(".output {}\nSET threads = 1; SELECT 1 AS a; SELECT 2 AS b;", path.display());
    assert_eq!(swath(&[&script]).code, 0);
    assert_eq!(std::fs::read_to_string(path).expect("read"), "a\n1\nb\n2\n");
}

#[test]
fn a_plan_is_appended_to_the_file_of_output() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("o.csv");
    let output = format!(".output {}", path.display());
    let run = swath(&[&output, "SELECT 2 AS a", "EXPLAIN SELECT 1"]);
    assert_eq!(run.show(), "exit 0");
    let text = std::fs::read_to_string(&path).expect("read");
    assert!(text.starts_with("a\n2\nplan\n"), "{text}");
    // As the first result, it replaces the file.
    assert_eq!(swath(&[&output, "EXPLAIN SELECT 1"]).code, 0);
    assert!(std::fs::read_to_string(&path).expect("read").starts_with("plan\n"));
}

#[test]
fn a_binary_mode_does_not_overwrite_the_first_result_of_output() {
    let dir = tempfile::tempdir().expect("a directory");
    let output = format!(".output {}", dir.path().join("o.txt").display());
    for (mode, code) in [(".mode parquet", 2), (".mode csv", 0)] {
        assert_eq!(swath(&[mode, &output, "SELECT 1 AS a", "SELECT 2 AS b"]).code, code, "{mode}");
    }
}

#[test]
fn a_fatal_note_keeps_a_plan_from_being_published() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("plan.txt");
    let target = path.display().to_string();
    for (sql, code) in
        [("EXPLAIN ANALYZE FROM 'testdata/shape/total.csv'", 3), ("EXPLAIN ANALYZE SELECT 1", 0)]
    {
        let run = swath(&["--fatal-notes", "-o", &target, sql]);
        assert_eq!((run.code, path.exists()), (code, code == 0), "{sql}: {}", run.stderr);
    }
}

#[test]
fn watch_refuses_binary_formats() {
    for format in ["parquet", "arrow", "xlsx"] {
        // The query is invalid, so that the command ends in any case.
        let run = swath(&["watch", "--format", format, "SELECT nothing"]);
        assert!(run.code == 2 && run.stderr.contains("binary format"), "{}", run.show());
    }
    assert_eq!(swath(&["watch", "--format", "csv", "SELECT nothing"]).code, 1);
}

#[test]
fn watch_reports_notes_on_stderr_unless_the_output_has_them() {
    for (format, has_note) in [("csv", true), ("json", false)] {
        let mut child = isolated_swath()
            .args(["watch", "--timer", "--format", format, "FROM 'testdata/shape/total.csv'"])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("starts");
        // The time follows the notes, so there is always a line to read.
        let mut stderr = std::io::BufReader::new(child.stderr.take().expect("a pipe"));
        let mut line = String::new();
        std::io::BufRead::read_line(&mut stderr, &mut line).expect("a line");
        child.kill().expect("stopped");
        child.wait().expect("ends");
        assert_eq!(line.contains("as a footer"), has_note, "{format}: {line}");
    }
}

#[test]
fn watch_notes_what_its_format_loses() {
    for (value, has_note) in [("nan", true), ("1", false)] {
        let mut child = isolated_swath()
            .args(["watch", &format!("SELECT '{value}'::DOUBLE AS x")])
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("starts");
        let mut stdout = std::io::BufReader::new(child.stdout.take().expect("a pipe"));
        let mut line = String::new();
        std::io::BufRead::read_line(&mut stdout, &mut line).expect("a line");
        child.kill().expect("stopped");
        child.wait().expect("ends");
        assert_eq!(line.contains("written as null"), has_note, "{line}");
    }
}

#[test]
fn watch_runs_commands_first_and_discards_their_results() {
    let setup = "CREATE VIEW v AS SELECT 5 AS x; SELECT 7";
    let mut child = isolated_swath()
        .args(["watch", "FROM v", "-c", setup])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .expect("starts");
    let mut stdout = std::io::BufReader::new(child.stdout.take().expect("a pipe"));
    let mut line = String::new();
    std::io::BufRead::read_line(&mut stdout, &mut line).expect("a line");
    child.kill().expect("stopped");
    child.wait().expect("ends");
    assert!(line.starts_with(r#"{"rows":[{"x":5}]"#), "{line}");
    // The query is invalid, so that the command ends in any case.
    for (setup, code) in
        [("SELECT 'x'::INTEGER", 3), (".timer x", 2), (".timer on", 1), ("-- nothing\n", 1)]
    {
        assert_eq!(swath(&["-c", setup, "watch", "SELECT nothing"]).code, code, "{setup}");
    }
}

#[test]
fn commands_run_after_a_subcommand_wherever_they_appear() {
    let dir = tempfile::tempdir().expect("a directory");
    let target = dir.path().join("out.parquet").display().to_string();
    let run = swath(&["-c", &format!("DESCRIBE '{target}'"), "convert", "testdata/sales", &target]);
    assert!(run.code == 0 && run.stdout.contains("region"), "{}", run.show());
}

#[test]
fn explain_html_writes_a_file_or_gives_a_note() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("plan.html");
    let (target, sql) = (path.display().to_string(), "FROM 'testdata/sales' LIMIT 1");
    for (args, is_written) in [(&["man"][..], false), (&[".timer off", sql], true), (&[sql], true)]
    {
        let run = swath(&[&["--explain-html", target.as_str()][..], args].concat());
        let has_note = run.stderr.contains("--explain-html");
        assert_eq!((run.code, path.exists(), has_note), (0, is_written, !is_written), "{args:?}");
    }
}

#[test]
fn convert_applies_the_output_flags_to_every_text_format() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = |name: &str| dir.path().join(name).display().to_string();
    let from = file("in.csv");
    std::fs::write(&from, "a,b\n1,\n2,x\n").expect("written");
    for format in some_of("table box csv tsv json jsonl markdown line html insert list".split(' '))
    {
        for (idx, flags) in
            [&["--no-header", "--null", "NA"][..], &["--null", ""], &[]].into_iter().enumerate()
        {
            let convert = |to: &str| {
                swath(&[flags, &["--format", format, "convert", from.as_str(), to]].concat())
            };
            let to = file(&format!("{format}{idx}.out"));
            assert_eq!(convert(&to).code, 0, "{format} {flags:?}");
            let written = std::fs::read_to_string(to).expect("read");
            assert_eq!(written, convert("-").stdout, "{format} {flags:?}");
        }
    }
    for option in ["NULLSTR 'NA'", "HEADER false"] {
        let run = swath(&[&format!("COPY (SELECT 1) TO '{}' ({option})", file("out.json"))]);
        assert!(run.stderr.contains("does not apply to the json format"), "{}", run.show());
    }
}

#[test]
fn convert_applies_the_csv_output_flags() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = |name: &str| dir.path().join(name).display().to_string();
    std::fs::write(file("in.csv"), "a,b\n=1,\n").expect("written");
    let flags = ["--escape-formulas", "--no-header", "--null", "N'A"];
    for (flags, target, expected) in [
        (&flags[..], "flags.csv", "'=1,N'A\n"),
        (&flags[..], "flags.jsonl", "{\"a\":\"=1\",\"b\":null}\n"),
        (&flags[..0], "plain.csv", "a,b\n=1,\n"),
    ] {
        let (from, to) = (file("in.csv"), file(target));
        let run = swath(&[flags, &["convert", from.as_str(), to.as_str()]].concat());
        assert_eq!(run.code, 0, "{target}: {}", run.stderr);
        assert_eq!(std::fs::read_to_string(to).expect("read"), expected);
    }
}

#[test]
fn the_last_result_does_not_replace_a_table_of_the_user() {
    let create = "CREATE TABLE _ AS SELECT 5 AS a; SELECT 1 AS b; FROM _";
    assert_eq!(swath(&[".mode csv", create]).stdout, "b\n1\na\n5\n");
    let run = swath(&[".mode csv", create, "DROP TABLE _; SELECT 2 AS c; FROM _"]);
    assert_eq!(run.stdout, "b\n1\na\n5\nc\n2\nc\n2\n");
    if cfg!(unix) {
        let run = swath(&[".mode csv", create, "SELECT 2 AS c", "| cat"]);
        assert_eq!(run.stdout, "b\n1\na\n5\nc\n2\nc\n2\n");
    }
}

#[test]
fn the_user_can_take_the_name_of_the_last_result() {
    let run = |sql: &str| swath(&[".mode csv", "SELECT 4 AS z", sql, "SELECT 1 AS b; FROM _"]);
    for sql in [
        "CREATE TABLE _ AS SELECT 5 AS a",
        "CREATE OR REPLACE TABLE _ AS SELECT z + 1 AS a FROM _",
        "CREATE TABLE IF NOT EXISTS _ (a INT); INSERT INTO _ VALUES (5)",
        "CREATE TEMP TABLE _ AS SELECT z + 1 AS a FROM _",
        "CREATE VIEW _ AS SELECT 5 AS a",
        "SELECT 5 AS a INTO _",
        "CREATE TABLE t AS SELECT 5 AS a; ALTER TABLE t RENAME TO _",
        "CREATE TABLE _ AS SELECT 5 AS a; BEGIN; DROP TABLE _; ROLLBACK",
    ] {
        assert!(run(sql).stdout.ends_with("b\n1\na\n5\n"), "{sql}");
    }
    for sql in [
        "UPDATE _ SET z = 5",
        "ALTER TABLE _ ADD COLUMN a INT",
        "ALTER TABLE _ RENAME TO kept",
        "BEGIN; CREATE OR REPLACE TABLE _ AS SELECT 5 AS a; ROLLBACK",
    ] {
        assert!(run(sql).stdout.ends_with("b\n1\nb\n1\n"), "{sql}");
    }
}

#[test]
fn the_last_result_keeps_its_logical_types() {
    let source = "SELECT unnest(['a', 'b'])::ENUM('b', 'a') AS e, '{}'::JSON AS j, '{}' AS s";
    let run = |from: &str| {
        let query = format!("SELECT e, to_json({{'j': j, 's': s}}) AS o FROM {from} ORDER BY e");
        swath(&[".mode csv", source, &query])
    };
    let (last, subquery) = (run("_"), run(&format!("({source})")));
    assert_eq!((last.code, last.stdout), (0, subquery.stdout));
}

#[test]
fn a_warning_of_the_program_is_json_too() {
    let stderr = swath(&["--notes", "json", "BEGIN; CREATE TABLE t (a INT); FROM gone"]).stderr;
    assert!(
        stderr.lines().last().is_some_and(|line| line.starts_with(r#"{"warning":"#)),
        "{stderr}"
    );
}

#[test]
fn a_backslash_terminator_needs_no_dot_command() {
    assert_eq!(swath(&["-c", "SELECT 1 AS a \\G"]).stdout.trim(), "a = 1");
    assert!(swath(&["-c", "SELECT 1 \\e"]).stderr.contains("expected end of statement"));
    let quoted = swath(&["--format", "csv", "--single-transaction", "SELECT 'x\\G\n' AS a"]);
    assert_eq!(quoted.stdout, "a\n\"x\\G\n\"\n");
}

#[test]
fn help_lists_the_subcommands_before_the_flags() {
    for flag in ["-h", "--help"] {
        let help = swath(&[flag]).stdout;
        let at = |text| help.find(text).unwrap_or_else(|| panic!("no {text} in {help}"));
        assert!(at("Usage:") < at("\n  convert ") && at("\n  convert ") < at("--format"));
    }
    assert!(swath(&["-h"]).stdout.lines().count() <= 50);
    assert!(swath(&["man"]).stdout.contains("swath convert [OPTIONS] <PATH>"));
}

/// Rows written to a path that names stdout go to stdout. If it is redirected to a file, they
/// follow the existing contents.
#[cfg(unix)]
#[test]
fn paths_that_name_stdout_write_to_stdout() {
    let dir = tempfile::tempdir().expect("dir");
    let program = env!("CARGO_BIN_EXE_swath");
    let log = dir.path().join("log.txt");
    let script = format!(
        "echo before; {program} --format csv -o /dev/stdout 'SELECT 1 AS a'; \
         {program} --format csv -o - 'SELECT 2 AS a'; \
         {program} \"COPY (SELECT 3 AS a) TO '/dev/stdout' (FORMAT csv)\""
    );
    let file = std::fs::File::create(&log).expect("a file");
    let status = std::process::Command::new("sh").args(["-c", &script]).stdout(file).status();
    assert!(status.expect("a shell").success());
    let text = std::fs::read_to_string(&log).expect("written");
    assert_eq!(text, "before\na\n1\na\n2\na\n3\n");
}

/// JSON cannot represent NaN, `-o` has nothing to write for a statement without a result, and a
/// JSON plan is written as a document.
#[test]
fn output_that_a_format_cannot_represent_is_reported() {
    let nan = "SELECT 'nan'::DOUBLE AS x";
    let run = swath(&["--format", "json", nan]);
    assert_eq!((run.stdout.trim(), run.code), (r#"[{"x":null}]"#, 0));
    assert!(run.stderr.contains("null in JSON"), "{}", run.stderr);
    assert_eq!(swath(&["--format", "csv", nan]).stderr, "");
    let dir = tempfile::tempdir().expect("dir");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let read = |name: &str| std::fs::read_to_string(path(name)).expect("written");
    let run = swath(&[&format!("COPY ({nan}) TO '{}'", path("x.jsonl"))]);
    assert!(run.stderr.contains("null in JSON"), "{}", run.stderr);
    let run = swath(&["-o", &path("x.csv"), "SELECT 5 AS a; CREATE VIEW v AS SELECT 1"]);
    assert_eq!((run.code, read("x.csv").as_str()), (0, "a\n5\n"));
    assert_eq!(swath(&["-o", &path("y.csv"), "CREATE VIEW v AS SELECT 1"]).code, 2);
    swath(&["-o", &path("plan.json"), "EXPLAIN (FORMAT json) SELECT 1"]);
    let plan: serde_json::Value = serde_json::from_str(&read("plan.json")).expect("JSON");
    assert!(plan["stages"].is_array(), "{plan}");
    let plain = ["--format", "csv", "--no-header", "--null", "-", "SELECT 1, NULL"];
    assert_eq!(swath(&plain).stdout, "1,-\n");
}

#[test]
fn a_failing_output_command_fails_the_script() {
    let run = swath_with_input(&[], Some(".output |exit 3\nSELECT 1 AS one;\n"));
    assert_eq!(run.code, 2, "{}", run.stderr);
    assert!(run.stderr.contains("command `exit 3` failed: exit status: 3"), "{}", run.stderr);
    // The second command starts after the first has exited.
    let dir = tempfile::tempdir().expect("dir");
    let file = |name: &str| dir.path().join(name).display().to_string();
    let (first, second) = (file("first"), file("second"));
    let script = format!(
        ".output |cat > {first}\nSELECT 1 AS one;\n.output |cat {first} - > {second}\nSELECT 2 AS two;\n"
    );
    let run = swath_with_input(&[], Some(&script));
    assert_eq!((run.code, run.stderr), (0, String::new()));
    assert_eq!(std::fs::read_to_string(second).expect("written"), "one\n1\ntwo\n2\n");
}

#[test]
fn errors_point_at_calls_clauses_and_operators() {
    for (sql, expected) in [
        ("SELECT abs('a', 2)", "statement:1:8"),
        ("SELECT TOP 1 2", "statement:1:8"),
        ("SELECT 1 FROM range(1) FOR UPDATE", "statement:1:24"),
        ("SELECT 9223372036854775807 + value FROM range(3)", "statement:1:28"),
        ("SET swath.reus = on", "did you mean swath.reuse?"),
        (".read README.m", "did you mean 'README.md'?"),
    ] {
        let run = swath(&[sql]);
        assert!(run.stderr.contains(expected), "{sql}: {}", run.stderr);
    }
}

#[test]
fn inferred_date_formats_and_commas_are_reported() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    for (text, expected, check_code) in [
        ("d\n01.02.2023\n13.02.2023\n", "`d` is read with the day first", 0),
        ("Smith, John\nDoe, Jane\n", "`Smith, John` was split at the comma", 3),
    ] {
        std::fs::write(&path, text).expect("written");
        let run = swath(&["head", &path]);
        assert!(run.stderr.contains(expected), "{}", run.stderr);
        assert_eq!(swath(&["check", &path]).code, check_code, "{text}");
    }
}

#[test]
fn box_output_streams_large_results() {
    let run = swath(&["--format", "box", "FROM range(30000)"]);
    assert!(run.stdout.ends_with("│  29999 │\n└────────┘\n30,000 rows\n"));
    assert_eq!(run.stdout.lines().count(), 30_006);
    let run = swath(&["--format", "box", "SELECT 1 // (value - 29999) FROM range(30000)"]);
    assert!(run.code == 3 && run.stdout.lines().count() > 10_000);
}

/// A value widens its column after rows have already been written to the pipe.
#[test]
fn a_copy_into_a_pipe_writes_no_row_twice() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("late.csv");
    let row = |row| if row == 260_000 { "odd,1\n".to_string() } else { format!("{row},1\n") };
    std::fs::write(&path, format!("a,b\n{}", (0..350_000).map(row).collect::<String>()))
        .expect("written");
    let copy = format!("COPY (FROM '{}') TO '/dev/stdout'", path.display());
    // With little memory, the rows before the odd value are not all held back.
    for (memory, code) in [("1GB", 0), ("16MB", 3)] {
        let run = swath(&["--threads", "1", "--memory", memory, &copy]);
        assert_eq!((run.code, run.stdout.matches("\n7,1\n").count()), (code, 1), "{}", run.stderr);
    }
}

#[test]
fn an_output_file_does_not_bypass_the_constraints_of_a_directory() {
    let dir = tempfile::tempdir().expect("a directory");
    for (name, constraint, is_written) in [("keyed", "PRIMARY KEY", false), ("plain", "", true)] {
        let table = dir.path().join(name).display().to_string();
        assert_eq!(swath(&[&format!("CREATE TABLE '{table}/' (id BIGINT {constraint})")]).code, 0);
        let run = swath(&["-o", &format!("{table}/z.parquet"), "SELECT 1 AS id"]);
        assert_eq!(run.code == 0, is_written, "{}", run.show());
    }
}
