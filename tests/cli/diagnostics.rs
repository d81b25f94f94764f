//! Terminal output: which warnings are shown, and that names cannot inject control sequences.

use super::one_shot::swath;

#[test]
fn names_are_escaped_wherever_they_are_shown() {
    let dir = tempfile::tempdir().expect("a directory");
    let title = "\u{1b}]0;x\u{7}\u{202e}";
    std::fs::write(dir.path().join(format!("a{title}.csv")), format!("n{title},v\nx,1\ny,2\n"))
        .expect("written");
    std::fs::write(dir.path().join(format!("b{title}.csv")), "v\n1.5\n").expect("written");
    let table = format!("'{}'", dir.path().display());
    let select = format!("FROM {table}");
    let runs: [&[&str]; 9] = [
        &[&select],
        &["--format", "line", &select],
        &["--format", "markdown", &select],
        &["--format", "html", &select],
        &[&format!("EXPLAIN {select}")],
        &[&format!("SELECT missing {select}")],
        &[&format!("FROM read_csv({table}, types => {{'v': 'DATE'}})")],
        &["-c", &select, "-c", ".notes"],
        &["-c", &select, "-c", ".chart"],
    ];
    for args in runs {
        let run = swath(args);
        let shown = run.stdout + &run.stderr;
        assert!(shown.contains("\\u{1b}]0;x"), "{args:?}: {shown}");
        assert!(!shown.contains(['\u{1b}', '\u{7}', '\u{202e}']), "{args:?}: {shown:?}");
    }
}

#[test]
fn the_shell_shows_a_note_once_and_notes_can_be_turned_off() {
    let query = "FROM 'testdata/excel/uncomputed.xlsx'";
    let count = |args: &[&str]| swath(args).stderr.matches("without a stored result").count();
    assert_eq!(count(&["-c", ".mode csv", "-c", query, "-c", query]), 1);
    assert_eq!(count(&["-c", ".notes off", "-c", query]), 0);
    assert_eq!(count(&["--notes", "off", query]), 0);
    assert_eq!(count(&["--notes", "off", "-c", query, "-c", ".notes on", "-c", query]), 1);
}
