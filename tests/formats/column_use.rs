//! Cases that `slt/dataset/column_use.slt` cannot test: warnings, standard input and appended
//! files.

use crate::cli::one_shot::{swath, swath_with_input};

const ORDERS: &str = "'testdata/column_use/orders.csv'";
const STRAY: &str = "'testdata/column_use/stray.csv'";

/// Checks whether the notes of a successful statement contain a phrase.
#[track_caller]
fn check(sql: &str, phrase: &str, is_expected: bool) {
    let run = swath(&["--notes", "json", sql]);
    assert_eq!((run.code, run.stderr.contains(phrase)), (0, is_expected), "{sql}\n{}", run.stderr);
}

/// Checks whether a statement fails with an error that contains a phrase, or else succeeds.
#[track_caller]
fn check_error(sql: &str, phrase: &str, is_expected: bool) {
    let run = swath(&[sql]);
    assert_eq!(run.code != 0, is_expected, "{sql}\n{}", run.stderr);
    assert!(!is_expected || run.stderr.contains(phrase), "{sql}\n{}", run.stderr);
}

#[test]
fn a_note_about_a_column_needs_a_statement_that_uses_it() {
    for (query, is_used) in [
        ("SELECT * FROM $", true),
        ("DESCRIBE $", true),
        ("SUMMARIZE $", true),
        ("SELECT id FROM $ WHERE price > 5", true),
        ("SELECT count(*) FROM (SELECT DISTINCT * FROM $)", true),
        ("SELECT count(*) FROM $", false),
        ("WITH all_columns AS (FROM $) SELECT max(id) FROM all_columns", false),
        ("SELECT 1 WHERE EXISTS (FROM $)", false),
    ] {
        check(&query.replace('$', ORDERS), "`price`", is_used);
    }
}

#[test]
fn a_note_about_a_file_needs_a_statement_that_reads_it() {
    let dir = tempfile::tempdir().expect("a directory");
    for (partition, bytes) in [("k=1", &b"name\nplain\n"[..]), ("k=2", &b"name\ncaf\xe9\n"[..])] {
        std::fs::create_dir(dir.path().join(partition)).expect("a partition");
        std::fs::write(dir.path().join(partition).join("data.csv"), bytes).expect("a file");
    }
    let query = |key| format!("FROM '{}' WHERE k = {key}", dir.path().display());
    check(&query(1), "encoding", false);
    check(&query(2), "encoding", true);
}

#[test]
fn numbers_in_json_strings_can_be_summed() {
    let file = "'testdata/column_use/quoted_numbers.jsonl'";
    let run =
        swath(&["--format", "csv", &format!("SELECT sum(p) AS s FROM {file} WHERE id <> 'x'")]);
    assert_eq!(run.stdout, "s\n20.0\n", "{}", run.stderr);
}

#[test]
fn sorting_a_column_with_a_stray_value_names_it() {
    let phrase = "the value 'about 2' at testdata/column_use/stray.csv:3";
    for (query, is_sorted) in [
        ("SELECT max(price) FROM $", true),
        ("SELECT arg_min(item, price) FROM $", true),
        ("SELECT p FROM (SELECT price AS p FROM $) ORDER BY 1", true),
        ("SELECT rank() OVER (ORDER BY price) FROM $", true),
        ("SELECT id FROM $ WHERE price BETWEEN '1' AND '5'", true),
        ("SELECT max(item) FROM $ WHERE price = '9'", false),
        ("SELECT id FROM $ ORDER BY TRY_CAST(price AS DOUBLE)", false),
    ] {
        check_error(&query.replace('$', STRAY), phrase, is_sorted);
    }
}

#[test]
fn sorting_fields_among_other_strings_fails() {
    let phrase = "combined with strings";
    check_error(&format!("SELECT max(coalesce(price, 'none')) FROM {ORDERS}"), phrase, true);
    check_error(&format!("SELECT price || '' FROM {ORDERS} ORDER BY price"), phrase, false);
}

#[test]
fn printing_a_maximum_does_not_change_it() {
    for (query, expected) in [
        ("max(price)::VARCHAR FROM stdin", "$1,200"),
        ("'from ' || min(price) FROM stdin", "from $900"),
        ("concat('to ', max(price)) FROM stdin", "to $1,200"),
        ("m::VARCHAR FROM (SELECT max(price) OVER () AS m FROM stdin) LIMIT 1", "$1,200"),
        ("arg_max(price, price)::VARCHAR FROM stdin", "$1,200"),
        ("quantile_disc(price, 0.1)::VARCHAR FROM stdin", "$900"),
        // These do not depend on the order of `price`.
        ("arg_max(price, id)::VARCHAR FROM stdin", "$900"),
        ("max(price::VARCHAR) FROM stdin", "$900"),
        ("max(price)::VARCHAR FROM stdin WHERE price::VARCHAR = '$900'", "$900"),
        ("max(price)::VARCHAR LIKE '$%' FROM stdin", "true"),
    ] {
        let sql = format!("SELECT {query}");
        let input = "id,price\n1,\"$1,200\"\n2,$900\n";
        let run = swath_with_input(&["--format", "csv", &sql], Some(input));
        let found = run.stdout.lines().last().map(|line| line.trim_matches('"'));
        assert_eq!(found, Some(expected), "{sql}\n{}", run.stderr);
    }
}

#[test]
fn standard_input_is_still_read_once() {
    let run = |sql: &str, input| swath_with_input(&["--format", "csv", sql], Some(input));
    let prices = "price\n$1.50\n$2.00\n";
    assert_eq!(run("SELECT trim(price) AS p FROM stdin", prices).stdout, "p\n$1.50\n$2.00\n");
    assert_eq!(run("SELECT price || '' AS p FROM stdin", prices).stdout, "p\n$1.50\n$2.00\n");
    let stray = "n\n1\n10\nabout 2\n9\n";
    let sorted = run("SELECT min(n) AS n FROM stdin", stray);
    for failed in
        [run("SELECT sum(n) FROM stdin", stray), run("FROM stdin WHERE n > 1", stray), sorted]
    {
        assert!(failed.stderr.contains("'about 2' at stdin:4"), "{}", failed.stderr);
    }
}

#[test]
fn an_insert_adds_converted_columns_as_written() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("first.csv"), "id,price\n7,$5.00\n8,$6.00\n").expect("a file");
    let target = format!("'{}'", dir.path().display());
    let insert =
        swath(&[&format!("INSERT INTO {target} SELECT id, price FROM {ORDERS} WHERE id = 2")]);
    assert_eq!(insert.code, 0, "{}", insert.stderr);
    let added = format!("SELECT price::VARCHAR AS p FROM {target} WHERE id = 2");
    assert_eq!(swath(&["--format", "csv", &added]).stdout, "p\n$3.00\n");
}

#[test]
fn an_inferred_column_does_not_turn_a_boolean_into_an_integer() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("flags.csv");
    std::fs::write(&file, "id,flag,empty\n1,t,\n2,f,\n").expect("a file");
    for (query, expected) in [
        ("SELECT coalesce(empty, true) FROM $", "true\ntrue\n"),
        ("SELECT flag FROM $ UNION SELECT 5 ORDER BY 1", "5\nf\nt\n"),
        ("SELECT id > 1 FROM $ UNION SELECT 5 ORDER BY 1", "0\n1\n5\n"),
    ] {
        let sql = query.replace('$', &format!("'{}'", file.display()));
        assert_eq!(swath(&["--format", "csv", "--no-header", &sql]).stdout, expected, "{query}");
    }
}
