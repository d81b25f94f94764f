//! A statement restarts until its consumer has seen a row.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use swath::{Answer, AnswerStream, Engine, NoteKind, Params, Session};

use crate::support::isolated_swath;

const ROW_COUNT: usize = 100_000;
/// With this limit, a stream holds back fewer rows than precede the odd value.
const LOW_MEMORY: &str = "24MB";

/// Writes a file in which one `code`, which no sample has, is not an integer.
fn write_late_value(path: &Path) {
    let is_json = path.extension().is_some_and(|it| it == "jsonl");
    let mut text = String::from(if is_json { "" } else { "id,text,code\n" });
    let words = "a description that is as long as those of real files";
    for id in 0..ROW_COUNT {
        let code = if id == 91_500 { "\"K1A 0B1\"".to_string() } else { (10_000 + id).to_string() };
        let _ = match is_json {
            true => writeln!(text, r#"{{"id": {id}, "text": "{words}", "code": {code}}}"#),
            false => writeln!(text, "{id},{words},{code}"),
        };
    }
    fs::write(path, text).expect("written");
}

fn session(memory: &str) -> Session {
    Engine::builder().threads(2).memory(memory).expect("a size").build().expect("opens").session()
}

fn stream(session: &Session, sql: &str) -> swath::Result<AnswerStream> {
    session.query_stream(sql, &Params::new(), &swath::Handle::default())
}

fn count_rows(mut stream: AnswerStream) -> swath::Result<usize> {
    stream.try_fold(0, |count, batch| Ok(count + batch?.num_rows()))
}

#[track_caller]
fn check(answer: &Answer) {
    assert_eq!(answer.row_count(), ROW_COUNT);
    assert!(answer.notes().iter().any(|note| note.message.contains("`code`")), "{answer:?}");
}

#[test]
fn a_program_gets_all_rows_unless_it_has_taken_some() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("codes.csv");
    write_late_value(&path);
    let sql = format!("FROM '{}'", path.display());
    for memory in ["1GB", LOW_MEMORY] {
        check(&session(memory).query(&sql).expect(memory));
    }
    check(
        &pollster::block_on(session(LOW_MEMORY).query_async(&sql, &Params::new())).expect("rows"),
    );
    assert_eq!(stream(&session("1GB"), &sql).and_then(count_rows).expect("rows"), ROW_COUNT);

    let low = session(LOW_MEMORY);
    let mut started = stream(&low, &sql).expect("first rows");
    started.next().expect("a batch").expect("rows");
    assert!(started.collect_all().is_err(), "its first rows would come twice");

    let started = stream(&low, &sql).expect("first rows");
    let restart = started.restart();
    let error = count_rows(started).expect_err("the odd value");
    assert_eq!(restart.after(error).and_then(count_rows).expect("rows"), ROW_COUNT);
}

#[test]
fn a_restart_keeps_the_notes_of_the_script_and_cures_no_other_error() {
    let dir = tempfile::tempdir().expect("a directory");
    let (codes, prices) = (dir.path().join("codes.csv"), dir.path().join("prices.csv"));
    write_late_value(&codes);
    fs::write(&prices, "item,count,price\na,1,1.25\nb,2,2.5\nc,3,4.0\nTotal,,7.75\n")
        .expect("written");
    let (codes, prices) = (codes.display(), prices.display());
    let script = format!("CREATE TABLE t AS FROM '{prices}'; FROM '{codes}'");
    let answer = session(LOW_MEMORY).query(&script).expect("rows");
    check(&answer);
    assert!(answer.notes().iter().any(|note| note.message.contains("Total")), "{answer:?}");
    assert!(answer.notes().iter().any(|note| note.kind == NoteKind::Widened));

    let declared = format!("FROM read_csv('{codes}', types => {{'code': 'BIGINT'}})");
    let error = session(LOW_MEMORY).query(&declared).expect_err("a declared type");
    assert!(error.message().contains("K1A 0B1"), "{error}");
}

#[test]
fn each_output_of_the_command_gets_all_rows_once() {
    let dir = tempfile::tempdir().expect("a directory");
    for name in ["codes.csv", "codes.jsonl"] {
        write_late_value(&dir.path().join(name));
        let run = |args: &[&str]| {
            let mut command = isolated_swath();
            command.current_dir(dir.path()).args(["--threads", "2"]).args(args);
            let output = command.arg(format!("FROM '{name}'")).output().expect("runs");
            let notes = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(output.status.success(), "{name} {args:?}: {notes}");
            String::from_utf8(output.stdout).expect("UTF-8")
        };
        assert_eq!(run(&["-csv", "--no-header"]).lines().count(), ROW_COUNT, "{name}");
        let summary = run(&["--memory", LOW_MEMORY, "--agent"]);
        assert!(summary.contains(&format!("\"rows\":{ROW_COUNT}")), "{name}");
        run(&["--memory", LOW_MEMORY, "--no-header", "-o", "out.csv"]);
        let saved = fs::read_to_string(dir.path().join("out.csv")).expect("a file");
        assert_eq!(saved.lines().count(), ROW_COUNT, "{name}");
    }
}

#[test]
fn late_values_in_many_columns_take_one_restart() {
    const COLUMN_COUNT: usize = 30;
    let line = |field: &dyn Fn(usize) -> String| {
        Vec::from_iter((0..COLUMN_COUNT).map(field)).join(",") + "\n"
    };
    let mut text = line(&|column| format!("c{column}"));
    for row in 0..60_000 {
        let is_odd = |column| row == 41_000 + 50 * column;
        text += &line(&|column| if is_odd(column) { "x".into() } else { "1".into() });
    }
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("wide.csv");
    fs::write(&path, text).expect("written");
    let session = Engine::builder().threads(1).build().expect("opens").session();
    // A constant is folded once in each attempt.
    let attempts = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&attempts);
    let count = move |value: i64| value + counter.fetch_add(1, Ordering::Relaxed) as i64;
    session.register_function("attempt", count).expect("a function");
    let sql = format!("SELECT attempt(1), count(DISTINCT COLUMNS(*)) FROM '{}'", path.display());
    let answer = session.query(&sql).expect("a result");
    assert_eq!(crate::slt::rows(&answer), [vec!["2"; 1 + COLUMN_COUNT]]);
}
