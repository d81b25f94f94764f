//! Standard input and named pipes give the results of a file, and a filter still streams.

use std::fs::{self, File};
use std::io::{self, Cursor, Read};
use std::sync::mpsc;

use swath::Engine;

use crate::slt::rows;
use crate::support::isolated_swath;

/// Integers, and a fraction that no sample has.
fn late_fraction() -> String {
    let rows = |count| format!("{},2\n", "x".repeat(100)).repeat(count);
    format!("k,n\n{}y,1.5\n{}", rows(1000), rows(7000))
}

const READ_TWICE: &str = "WITH t AS (FROM {}) SELECT sum(n) + (SELECT min(n) FROM t) AS s FROM t";

#[test]
fn redirected_input_is_read_from_its_position() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    for consumed in ["", "k,m\nz,5\n"] {
        fs::write(&file, format!("{consumed}{}", late_fraction())).expect("written");
        let mut input = File::open(&file).expect("opened");
        input.read_exact(&mut vec![0; consumed.len()]).expect("read");
        let args = ["-csv", "--fatal-notes", &READ_TWICE.replace("{}", "stdin")];
        let output = isolated_swath().args(args).stdin(input).output().expect("runs");
        assert!(output.status.success() && output.stdout == b"s\n16003.0\n", "{output:?}");
    }
}

#[cfg(unix)]
#[test]
fn a_named_pipe_is_opened_once_by_each_statement() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("pipe");
    let engine = Engine::open().expect("an engine");
    let sql = READ_TWICE.replace("{}", &format!("'{}'", path.display()));
    for (text, expected) in [(late_fraction(), "16003.0"), ("k,n\na,1\n".into(), "2")] {
        // A process that another test forks may hold the read end of the previous pipe.
        assert!(std::process::Command::new("mkfifo").arg(&path).status().expect("runs").success());
        let target = path.clone();
        let writer = std::thread::spawn(move || fs::write(target, text));
        assert_eq!(rows(&engine.query(&sql).expect("a result")), [[expected]]);
        writer.join().expect("ends").expect("written");
        fs::remove_file(&path).expect("removed");
    }
}

#[test]
fn a_failed_assignment_has_its_position_in_a_stream() {
    let engine = Engine::builder().stdin(Cursor::new("k,n\na,1\nb,x\nc,y\n")).build();
    let sql = "CREATE TABLE t (n INTEGER); INSERT INTO t SELECT n FROM stdin WHERE k <> 'b'";
    let error = engine.expect("an engine").query(sql).expect_err("a string");
    assert!(error.place().is_some_and(|it| it.to_string().starts_with("stdin:4")), "{error}");
}

#[test]
fn a_filter_returns_rows_before_its_input_ends() {
    /// Ends when its sender is dropped.
    struct Waiting(mpsc::Receiver<()>);
    impl Read for Waiting {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Ok(self.0.iter().count())
        }
    }
    let padding = "x".repeat(100);
    let json = format!("{{\"k\":\"{padding}\",\"n\":2}}\n").repeat(80_000);
    for text in [format!("k,n\n{}", format!("{padding},2\n").repeat(80_000)), json] {
        let (sender, receiver) = mpsc::channel();
        let input = Cursor::new(text).chain(Waiting(receiver));
        let engine = Engine::builder().threads(2).stdin(input).build().expect("an engine");
        let result = engine.query_stream("SELECT n FROM stdin WHERE n > 1");
        drop(sender);
        assert_eq!(result.expect("rows").collect_all().expect("all").row_count(), 80_000);
    }
}
