//! Totals, footers, subheaders and unusual delimiters in CSV files.

use std::io::Write;
use std::path::Path;

use crate::cli::{Run, swath, swath_with_input};

fn query(sql: &str) -> Run {
    let run = swath(&["--format", "csv", sql]);
    assert_eq!(run.code, 0, "{sql}: {}", run.stderr);
    run
}

fn write(dir: &Path, name: &str, bytes: &[u8]) -> String {
    std::fs::write(dir.join(name), bytes).expect("written");
    dir.join(name).display().to_string()
}

/// Each text reads as the expected rows, with a note that contains the given words (or with no
/// note), and the call that `sniff` prints reads the same rows. A slash stands for a line break.
fn check(cases: &[(&str, &str, &str)]) {
    let dir = tempfile::tempdir().expect("dir");
    for (idx, (text, rows, note)) in cases.iter().enumerate() {
        let path = write(dir.path(), &format!("{idx}.csv"), text.replace('/', "\n").as_bytes());
        let run = query(&format!("FROM '{path}'"));
        assert_eq!(run.stdout.trim_end().replace('\n', "/"), *rows, "{text}");
        assert_eq!(run.stderr.is_empty(), note.is_empty(), "{text}: {}", run.stderr);
        assert!(run.stderr.contains(note), "{text}: {}", run.stderr);
        let sniffed = query(&format!("SELECT call FROM sniff('{path}')")).stdout;
        let call = sniffed.lines().nth(1).expect("one row").trim_matches('"').replace("\"\"", "\"");
        assert_eq!(query(&format!("FROM {call}")).stdout, run.stdout, "{call}");
    }
}

#[test]
fn totals_are_skipped() {
    let rows = "k,n/a,15/b,22/c,40";
    check(&[
        ("k,n/a,15/b,22/c,40/Total,77/", rows, "skipped line 5 ('Total,77')"),
        ("k;n/a;15/b;22/c;40/;/合計;77/", rows, "skip_footer => 0"),
        ("k,n/a,15/b,22/c,40/,77/", rows, "skipped line 5"),
        ("k,n/Grand Total,77/a,15/b,22/c,40/", rows, "skipped line 2"),
        ("k,n/a,15/b,22/Subtotal,37/c,40/Subtotal,40/Total,77/", rows, "skipped subtotal rows"),
        ("r,k,n/E,a,1/E,b,2/E Total,,3/W,c,4/W Total,,4/", "r,k,n/E,a,1/E,b,2/W,c,4", "line 4"),
    ]);
}

#[test]
fn rows_that_may_be_data_are_kept() {
    for (text, note) in [
        ("company,n/Shell,300/BP,200/Total,180", "to skip it: skip_footer => 1"),
        ("company,n/Shell,300/Total,180/BP,200", ""),
        ("title,year/Alien,1979/Up,2009/Total Recall,1990", ""),
        ("y,sex,n/1,M,10/1,F,12/1,Total,22/2,M,11/2,F,13/2,Total,24", "line 4"),
        ("k,n/a,1/b,2/,3", "line 4"),
        ("k,n/a,1/b,5/zoe,", ""),
        ("a,b/1,/,x/,/2,y", "line 4 (',') has only empty fields"),
        ("full name/Ann Lee/Bob Ray", ""),
        ("product name/iPhone 12/Pixel 7", ""),
        ("apple/banana/cherry", "header => false"),
        ("a,b", "no rows"),
    ] {
        check(&[(text, text, note)]);
    }
}

#[test]
fn the_output_of_database_clients() {
    let rows = "id,item/1,pen/2,ink";
    check(&[
        (" id | item /----+------/  1 | pen/  2 | ink/(2 rows)//", rows, "line 5"),
        ("id,item/--,----/1,pen/2,ink//(2 rows affected)/", rows, "line 2"),
        ("+--+----+/| id | item |/+--+----+/| 1 | pen |/| 2 | ink |/+--+----+/", rows, "line 6"),
        ("id item/-- ----/ 1 pen//id item/-- ----/ 2 ink//2 rows selected./", rows, "line 9"),
        ("id  item/--- ------/  1 é, b c/  2/", "id,item/1,\"é, b c\"/2,", "fixed width"),
    ]);
}

#[test]
fn rows_above_and_below_the_data() {
    let rows = "id,n/1,5/2,7";
    check(&[
        ("id,n/,kg/1,5/2,7/", rows, "skipped line 2"),
        ("Report,/,/id,n/1,5/2,7//Source: shop, 2024/* provisional/", rows, "line 7"),
        ("id,n/1,5/\u{feff}id,n/2,7/", rows, "repeated header"),
        ("id,n/1,5/,/2,7/,/", rows, "2 times, first at line 3"),
        ("d,n/13.01.2024,5/", "d,n/2024-01-13,5", "day first"),
        ("sep=;/id;n/1;5/2;7/", rows, ""),
        (",A,,B,/k,q,v,q,v/x,1,2,3,4/", "k,A_q,A_v,B_q,B_v/x,1,2,3,4", "group labels"),
        ("#Fields: id n/1 5/#Fields: id n/2 7/", rows, "line 1"),
        ("#fields\tid\tn/#types\tint\tint/1\t5/2\t7/#close\tnow/", rows, "line 1"),
        ("at 8:00 up/at 9:00 down again/", "column1/at 8:00 up/at 9:00 down again", ""),
    ]);
}

#[test]
fn unusual_delimiters() {
    let rows = "k,n/a b,1/c,2";
    check(&[
        ("k||n/a b||1/c||2/", rows, "'||'"),
        ("k§n/a b§1/c§2/", rows, "'§'"),
        ("k\x01n/a b\x011/c\x012/", rows, ""),
        ("k     n/a b   1/c     2/", rows, "detected the delimiter"),
        ("1 2 3/4 5 7/", "column1,column2,column3/1,2,3/4,5,7", "' '"),
        ("n/1,5/2,25/", "n/1.5/2.25", "one column"),
        ("a|b|c/1||x/2||y/", "a,b,c/1,,x/2,,y", ""),
        ("n, k/1, a b/2, \"c\"/", "n,k/1,a b/2,c", "ignored spaces after"),
    ]);
}

#[test]
fn errors_name_the_line() {
    let dir = tempfile::tempdir().expect("dir");
    for (text, said) in [
        ("k,n\na,1\nb,2\nthat is all\n", "skip_footer => 1"),
        ("id,k,n\n1,a,1\n2,b,2\n3,c", "row has 2 fields"),
        ("id,k,n\n1,a,1\n2,b,2\n3 c 3\n", "row has 1 field"),
        ("id,k,n\n1 a 1\n2,b,2\n3,c,3\n", "row has 1 field"),
        ("#Fields: a b\n1 2\n#Fields: b a\n3 4\n", "t.csv:3"),
    ] {
        let run = swath(&[&format!("FROM '{}'", write(dir.path(), "t.csv", text.as_bytes()))]);
        assert!(run.code != 0 && run.stderr.contains(said), "{text}: {}", run.stderr);
    }
}

#[test]
fn no_hint_skips_rows_as_a_footer() {
    let dir = tempfile::tempdir().expect("dir");
    let path = write(dir.path(), "t.csv", b"a,b,c\n1,2,3\nconnection lost\n4,5,6\n");
    let run = swath(&[&format!("FROM '{path}'")]);
    assert!(run.code != 0 && !run.stderr.contains("skip_footer"), "{}", run.stderr);
}

/// A table whose second half repeats the header, followed by a total and a footnote.
fn long_report(row_count: u64, padding: &str) -> String {
    let rows = |range: std::ops::Range<u64>| -> String {
        range.map(|id| format!("{id},x{padding},2\n")).collect()
    };
    let (first, second) = (rows(0..row_count / 2), rows(row_count / 2..row_count));
    format!("id,k,n\n{first},,\nid,k,n\n{second}Total,,{}\nSource: shop\n", 2 * row_count)
}

#[test]
fn the_end_of_a_long_file_is_found_wherever_the_file_is() {
    let dir = tempfile::tempdir().expect("dir");
    let text = long_report(20_000, "");
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("compressed");
    let plain = write(dir.path(), "t.csv", text.as_bytes());
    let compressed = write(dir.path(), "t.csv.gz", &encoder.finish().expect("compressed"));
    let select = "SELECT count(*) AS c, max(id) AS m, sum(n) AS s, max(file_row_number) AS r FROM";
    for run in [
        query(&format!("{select} '{plain}'")),
        query(&format!("{select} '{compressed}'")),
        swath_with_input(&["--format", "csv", &format!("{select} stdin")], Some(&text)),
    ] {
        assert_eq!(run.stdout, "c,m,s,r\n20000,19999,40000,19999\n", "{}", run.stderr);
        assert!(run.stderr.contains("skipped line 20004 ('Total,,40000')"), "{}", run.stderr);
    }
    for path in [plain, compressed] {
        let run = query(&format!("SELECT max(id) AS m FROM read_csv('{path}', skip_footer => 3)"));
        assert_eq!(run.stdout, "m\n19998\n");
    }
}

#[test]
fn tasks_that_share_a_file_skip_the_same_rows() {
    let dir = tempfile::tempdir().expect("dir");
    let path = write(dir.path(), "t.csv", long_report(20_000, &"x".repeat(450)).as_bytes());
    let sql = format!("SELECT count(*) AS c, max(id) AS m FROM '{path}'");
    let run = swath(&["--format", "csv", "--threads", "4", &sql]);
    assert_eq!(run.stdout, "c,m\n20000,19999\n", "{}", run.stderr);
}
