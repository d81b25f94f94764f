//! What one file of a directory means beside the others, and the hints about it.

use std::path::Path;

use crate::support::isolated_swath;

/// Runs swath in a directory that has these files. Returns its rows, joined by slashes, and its notes
/// or its error.
fn run(files: &[(&str, &[u8])], args: &[&str]) -> (String, String) {
    let dir = tempfile::tempdir().expect("dir");
    for (name, bytes) in files {
        let path = dir.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("made");
        std::fs::write(path, bytes).expect("written");
    }
    run_in(dir.path(), args)
}

fn run_in(dir: &Path, args: &[&str]) -> (String, String) {
    let output = isolated_swath()
        .current_dir(dir)
        .args(["-csv", "--no-header"])
        .args(args)
        .output()
        .expect("runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (text(&output.stdout).trim_end().replace('\n', "/"), text(&output.stderr))
}

/// With an empty phrase, the statement must have no message.
#[track_caller]
fn check(files: &[(&str, &str)], sql: &str, expected: &str, phrase: &str) {
    let files = Vec::from_iter(files.iter().map(|(name, text)| (*name, text.as_bytes())));
    let (rows, messages) = run(&files, &[sql]);
    assert_eq!(rows, expected, "{sql}: {messages}");
    assert!(
        messages.contains(phrase) && messages.is_empty() == phrase.is_empty(),
        "{sql}: {messages}"
    );
}

fn many_rows(header: &str, row: impl Fn(usize) -> String) -> String {
    std::iter::once(format!("{header}\n")).chain((0..60_000).map(|n| row(n) + "\n")).collect()
}

#[test]
fn each_file_keeps_its_notation() {
    let german = ("t/de.csv", "item;kg;price\npin;1.250;3,50\nrod;830;1,20\n");
    let american = ("t/us.csv", "item,kg,price\nnut,1.5,9.5\n");
    check(
        &[german, american],
        "SELECT sum(kg), sum(price) FROM 't'",
        "2081.5,14.2",
        "decimal comma",
    );
    // The sibling shows its notation only in another column.
    let whole = ("t/us.csv", "item,kg,price\nnut,2,9.5\n");
    check(&[german, whole], "SELECT sum(kg) FROM 't'", "2082", "`kg`");
    let iso = ("t/a.csv", "day\n2024-03-10\n");
    check(
        &[iso, ("t/b.csv", "day\n4/13/2024\n")],
        "SELECT max(day), min(day) FROM 't'",
        "2024-04-13,2024-03-10",
        "",
    );
    check(
        &[iso, ("t/b.csv", "day\n4/5/2024\n")],
        "SELECT max(day) FROM 't'",
        "",
        "cannot order `day` by value",
    );
}

#[test]
fn keys_are_dates_as_columns_are() {
    let named = [("t/12-28-2024.csv", "v\n1\n"), ("t/01-15-2025.csv", "v\n2\n")];
    check(&named, "SELECT max(day) FROM read_csv('t', path_keys => '{day}.csv')", "2025-01-15", "");
    check(
        &named,
        "SELECT v FROM read_csv('t', path_keys => '{day}.csv') WHERE day = '12-28-2024'",
        "1",
        "",
    );
    let hive = [("t/day=12-28-2024/a.csv", "v\n1\n"), ("t/day=01-15-2025/a.csv", "v\n2\n")];
    check(&hive, "SELECT max(day) FROM 't'", "", "dateformat => '%m-%d-%Y'");
    check(&hive, "SELECT sum(v) FROM 't'", "3", "");
    for option in ["hive_types => {'day': 'DATE'}", "dateformat => '%m-%d-%Y'"] {
        check(&hive, &format!("SELECT max(day) FROM read_csv('t', {option})"), "2025-01-15", "");
    }
    check(
        &[("t/v=1.2.10/a.csv", "n\n1\n"), ("t/v=1.13.20/a.csv", "n\n2\n")],
        "SELECT min(v) FROM 't'",
        "1.13.20",
        "",
    );
}

#[test]
fn a_late_encoding_or_escape_is_read_like_an_early_one() {
    let with_late = |late: &'static str| {
        many_rows("name,n", move |n| format!("{},{n}", if n == 21_000 { late } else { "\"a b\"" }))
    };
    let latin = Vec::from_iter(with_late("Curaçao").chars().map(|c| u32::from(c) as u8));
    let unicode = with_late("Köln");
    let files = [("t/1.csv", &latin[..]), ("t/2.csv", unicode.as_bytes())];
    let (rows, notes) = run(&files, &["SELECT name FROM 't' WHERE n = 21000"]);
    assert_eq!(rows, "Curaçao/Köln", "{notes}");
    assert!(
        notes.contains("t/1.csv: not valid UTF-8; guessed the encoding windows-1252")
            && !notes.contains("2.csv"),
        "{notes}"
    );
    check(
        &[("t.csv", &with_late(r#""say \"hi\", ok""#))],
        "SELECT name FROM 't.csv' WHERE n = 21000",
        r#""say ""hi"", ok""#,
        "",
    );
    // A file that has proven to be UTF-8 is not read in another encoding.
    let mixed = [unicode.as_bytes(), &latin["name,n\n".len()..]].concat();
    assert!(
        run(&[("t.csv", &mixed)], &["SELECT max(name) FROM 't.csv'"]).1.contains("invalid UTF-8")
    );
}

#[test]
fn a_quoted_field_that_swallows_rows_stops_a_count() {
    let name = |n| match n {
        30_000 => "\"Old form",
        30_500 => "pipe 12\"",
        _ => "plain",
    };
    let stray = many_rows("id\tname\tkind", |n| format!("{n}\t{}\tpart", name(n)));
    check(
        &[("t.tsv", &stray)],
        "SELECT count(*) FROM 't.tsv'",
        "",
        "a quoted field spans lines 30002 to 30502",
    );
    check(&[("t.tsv", &stray)], "SELECT count(*) FROM read_csv('t.tsv', quote => '')", "60000", "");
    check(
        &[("t.csv", "id,address\n1,\"12 Main St\nSpringfield, IL\"\n2,x\n")],
        "SELECT count(*) FROM 't.csv'",
        "2",
        "",
    );
}

#[test]
fn a_hint_keeps_the_location_and_its_options() {
    let short = [("t/1.csv", "id;v\n1;5\n2;6\n"), ("t/2.csv", "id;v\n3;7\n4\n5;1\n")];
    let hinted = "read_csv('t/*.csv', delim => ';', ragged => 'pad')";
    check(&short, "SELECT sum(v) FROM read_csv('t/*.csv', delim = ';')", "", hinted);
    check(&short, &format!("SELECT sum(v) FROM {hinted}"), "19", "padded");
    let broken = [("t/1.jsonl", "{\"v\":1}\n"), ("t/2.jsonl", "{\"v\":2}\n{\"v\":}\n{\"v\":4}\n")];
    check(&broken, "SELECT sum(v) FROM 't'", "", "read_json('t', on_error => 'reject')");
}

#[test]
fn one_option_decides_on_the_totals_of_all_files() {
    let numbered = (
        "t/a.csv",
        "county,precinct,who,votes\nAsh,1,Lee,237\nAsh,2,Lee,682\nAsh,Total,Lee,919\nAsh,1,Kim,164\nAsh,2,Kim,361\nAsh,Total,Kim,525\n",
    );
    let named = numbered.1.replace(",1,", ",Hill,").replace(",2,", ",Lake,");
    let upper = named.replace("Total", "TOTAL");
    let files = [numbered, ("t/b.csv", &named), ("t/c.csv", &upper)];
    check(&files, "SELECT count(*) FROM 't'", "", "read_csv('t', totals => 'skip')");
    check(&files, "SELECT count(*) FROM read_csv('t', totals => 'skip')", "12", "skipped");
    check(
        &files,
        "SELECT count(*) FROM 't' WHERE precinct NOT IN ('Total', 'TOTAL')",
        "12",
        "total",
    );
}

#[test]
fn a_few_sums_among_readings_are_no_totals() {
    let load = |n: usize| match n {
        0 => 66,
        1 => 68,
        700 => 1398,
        _ => [134, 132, 66][n / 4 % 3],
    };
    let rows = (0..2000).map(|n| {
        format!("2024-02-01 00:{:02}:{:02},{}\n", n / 60, n % 60, f64::from(load(n)) / 1000.0)
    });
    check(
        &[("t.csv", &format!("at,load\n{}", String::from_iter(rows)))],
        "SELECT count(load) FROM 't.csv'",
        "2000",
        "",
    );
}

#[test]
fn files_that_are_not_part_of_the_table_are_skipped() {
    let old = "part-0-tid-111-a-c000.csv";
    let commit = format!(r#"{{"added":["part-0-tid-222-b-c000.csv"],"removed":["{old}"]}}"#);
    let mut files = vec![
        ("t/part-0-tid-111-a-c000.csv", "id,v\n1,10\n"),
        ("t/part-0-tid-222-b-c000.csv", "id,v\n1,25\n"),
        ("t/_committed_222", r#"{"added":["part-0-tid-222-b-c000.csv"],"removed":[]}"#),
    ];
    check(&files, "SELECT sum(v) FROM 't'", "35", "");
    files[2].1 = &commit;
    for location in ["t", "t/*.csv"] {
        check(
            &files,
            &format!("SELECT sum(v) FROM '{location}'"),
            "25",
            "replaced by a later Databricks job",
        );
    }
    let with_json = [("t/a.csv", "id,v\n1,10\n"), ("t/run.json", "{\n  \"rows\": 1\n}\n")];
    check(&with_json, "SELECT count(*) FROM read_csv('t')", "1", "run.json");
}

#[test]
fn an_unreadable_file_can_be_rejected() {
    let dir = tempfile::tempdir().expect("dir");
    std::fs::create_dir(dir.path().join("t")).expect("made");
    run_in(
        dir.path(),
        &["COPY (SELECT 1 AS n) TO 't/a.parquet'; COPY (SELECT 2 AS n) TO 't/b.parquet'"],
    );
    let whole = std::fs::read(dir.path().join("t/b.parquet")).expect("read");
    std::fs::write(dir.path().join("t/b.parquet"), &whole[..whole.len() / 2]).expect("written");
    assert!(run_in(dir.path(), &["SELECT sum(n) FROM 't'"]).1.starts_with("error"));
    let read = "SELECT sum(n), count(*) FROM read_parquet('t', on_error => 'reject')";
    let (rows, notes) = run_in(dir.path(), &[&format!("{read}; SELECT file FROM rejects('t')")]);
    assert_eq!(rows, "1,1/t/b.parquet", "{notes}");
    assert!(notes.contains("t/b.parquet: skipped the file"), "{notes}");
    assert!(run_in(dir.path(), &["--fatal-notes", read]).1.starts_with("error"));
}

#[test]
fn diff_reads_both_sides_alike() {
    let diff = "FROM diff('old.csv', 'new.csv', key => 'id')";
    for (old, new, expected) in [
        (
            "id,v\n1,10.50\n2,20\n3,30\n",
            "id,v\n1,10.50\n2,20\n3,pending\n",
            "changed,3,v,30,pending",
        ),
        ("id,v\n1,13/02/2024\n2,01/02/2024\n", "id,v\n2,01/02/2024\n", "removed,1,,,"),
        ("id,v\n1,$3.00\n", "id,v\n1,€3.00\n", "changed,1,v,$3.00,€3.00"),
        ("id,v\n1,10.50\n2,3\n", "id;v\n1;10,5\n2;3\n", ""),
    ] {
        let (rows, notes) =
            run(&[("old.csv", old.as_bytes()), ("new.csv", new.as_bytes())], &[diff]);
        assert_eq!(rows, expected, "{new}: {notes}");
    }
    let with_late = |late: &'static str| {
        many_rows("id,v", move |n| format!("{n},{}", if n == 21_000 { late } else { "1.50" }))
    };
    let (rows, notes) = run(
        &[("old.csv", with_late("2").as_bytes()), ("new.csv", with_late("<1").as_bytes())],
        &[diff],
    );
    assert_eq!(rows, "changed,21000,v,2,<1", "{notes}");
}

#[test]
fn diff_compares_all_sheets() {
    let write = |name: &str, n: u8| {
        format!(
            "COPY (SELECT 1 AS id, 7 AS n) AS jan, (SELECT 1 AS id, {n} AS n) AS feb TO '{name}.xlsx'"
        )
    };
    let diff = "FROM diff('old.xlsx', 'new.xlsx', key => 'id')";
    check(
        &[],
        &format!("{}; {}; {diff}", write("old", 5), write("new", 9)),
        "changed,feb,1,n,5,9",
        "",
    );
}

#[test]
fn a_sheet_can_stop_at_its_first_empty_row() {
    let write = "COPY (FROM (VALUES (1, 2), (NULL, NULL), (4, 8)) t(a, b)) TO 't.xlsx'";
    for (stops, expected) in [(false, "5"), (true, "1")] {
        check(
            &[],
            &format!("{write}; SELECT sum(a) FROM read_xlsx('t.xlsx', stop_at_empty = {stops})"),
            expected,
            "",
        );
    }
}

#[test]
fn a_file_without_a_header_before_one_that_it_fits_is_a_doubt() {
    let files = [("t/a.csv", "ant,3\nbee,4\n"), ("t/b.csv", "pet,qty\ncat,9\n")];
    check(&files, "SELECT sum(qty) FROM 't'", "", "names => ['pet', 'qty']");
    let by_position = "SELECT sum(qty) FROM read_csv('t', names => ['pet', 'qty'])";
    let files = files.map(|(name, text)| (name, text.as_bytes()));
    assert_eq!(run(&files, &[by_position]).0, "16");
    assert_eq!(run(&files, &["SELECT count(*) FROM 't'"]).0, "3");
}
