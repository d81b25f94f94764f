//! Totals, footers, subheaders and unusual delimiters in CSV files.

use std::io::Write;
use std::path::Path;

use crate::cli::one_shot::{Run, swath, swath_with_input};
use crate::rounds::some_of;

fn query(sql: &str) -> Run {
    let run = swath(&["--format", "csv", sql]);
    assert_eq!(run.code, 0, "{sql}: {}", run.stderr);
    run
}

fn write(dir: &Path, name: &str, bytes: &[u8]) -> String {
    std::fs::write(dir.join(name), bytes).expect("written");
    dir.join(name).display().to_string()
}

/// Checks that each input is read as the expected rows, with a warning that contains the given
/// words (or with none), and that the call that `sniff` prints reads the same rows. A slash
/// represents a line break.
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
fn last_totals_are_skipped() {
    let rows = "k,n/a,15/b,22/c,40";
    check(&[
        ("k,n/a,15/b,22/c,40/Total,77/", rows, "skipped line 5 ('Total,77')"),
        ("k;n/a;15/b;22/c;40/;/合計;77/", rows, "skip_footer => 0"),
        ("k,n/a,15/b,22/c,40/Total,77/Average,25.7/", rows, "and 1 more line"),
        ("k,n/a,1.4/b,2.4/c,40.4/Total,44.3/", "k,n/a,1.4/b,2.4/c,40.4", "skipped line 5"),
    ]);
}

#[test]
fn rows_that_may_be_data_are_kept() {
    for (text, note) in some_of([
        ("company,n/Shell,300/BP,200/Total,180", ""),
        ("company,n/Shell,300/Total,180/BP,200", ""),
        ("title,year/Alien,1979/Up,2009/Total Recall,1990", ""),
        ("y,sex,n/1,M,10/1,F,12/1,Total,22/2,M,11/2,F,13/2,Total,24", "line 4"),
        ("k,n/a,1/b,2/,3", ""),
        ("k,n/a,1/b,5/zoe,", ""),
        ("k,n/a,15/b,22/c,40/,77", "totals => 'skip'"),
        ("k,n/a,1/b,2/Total,3/c,5", "totals => 'skip'"),
        ("id,k,n/1,a,15/2,b,22/Total,,99", "totals => 'skip'"),
        ("id,name,team,n/1,Ana,red,10/2,Bo,blue,20/3,Cy,red,15/4,Suma,,12", ""),
        ("id,name,team,n/1,Ana,red,1/2,Bo,blue,2/3,Suma,,3", "line 4"),
        ("d,to,n,memo/2024-01-02,A,100,x/2024-01-03,B,400,x/2024-01-04,C,500,", ""),
        ("k,c,n/mug,white,4/bag,blue,7/Printed shirt,red,", ""),
        ("k,c,n/mug,white,4/bag,blue,7/Source: shop,,", "skip_footer => 1"),
        ("k,c,n/mug,red,4/Source: shop,,/Total Care soap,red,3/Total Care gel,red,2", ""),
        ("size,n/XL,few/38,4/40,5", "line 2"),
        ("size,k/XL,a/40,b/,/42,c", "line 4"),
        ("a,b/x,y/,/z,w", "has only empty fields"),
        ("town,2023,2024/Ash,1620,1710/Elm,940,1010/Oak,2480,2530", ""),
        ("a,b/1,/,x/,/2,y", "line 4 (',') has only empty fields"),
        ("full name/Ann Lee/Bob Ray", ""),
        ("product name/iPhone 12/Pixel 7", ""),
        ("apple/banana/cherry", "header => false"),
        ("a,b", "no rows"),
    ]) {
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
        ("k,c/a,x/b,y/,/,/", "k,c/a,x/b,y", "skipped line 4"),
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
fn first_lines_and_comments() {
    check(&[
        ("# a/k,n/#A0,1/# b/#0A,2/c,3/", "k,n/\"#A0\",1/\"#0A\",2/c,3", "skipped comment lines"),
        ("#A0,1/#0A,2/c,3/", "column1,column2/\"#A0\",1/\"#0A\",2/c,3", ""),
        ("\"n\" \"k\"/\"1\" 5 \"a\"/\"2\" 6 \"b\"/", "column1,n,k/1,5,a/2,6,b", ""),
        ("Ash,1620/Elm,940/Oak,80/", "column1,column2/Ash,1620/Elm,940/Oak,80", ""),
        ("k,2020/a,940/b,80/", "k,2020/a,940/b,80", "header => false"),
        ("a,2019,2020/b,2001,2005/", "column1,column2,column3/a,2019,2020/b,2001,2005", "true"),
    ]);
}

#[test]
fn no_single_cell_decides_on_the_header() {
    for (text, note) in some_of([
        ("id,k,n,360/1,a,5,3/2,b,6,4", "header => false"),
        ("id,k,1,2,3,n/7,a,71,80,64,215/8,b,55,61,70,186", ""),
        ("k,n,25%,50%/a,10,1,2/b,12,2,3", ""),
        ("k,n,m/MA,(D),(D)/NY,120,5400/TX,98,4100", ""),
    ]) {
        check(&[(text, text, note)]);
    }
    check(&[
        (",0,1/0,0.5,0.25/1,1.5,2.5/", "column1,0,1/0,0.5,0.25/1,1.5,2.5", "header => false"),
        ("1,2,3/2,2,1/3,1,2/", "column1,column2,column3/1,2,3/2,2,1/3,1,2", ""),
        ("1,2,3/4,5,6/7,8,9/", "column1,column2,column3/1,2,3/4,5,6/7,8,9", ""),
        (
            "1,few,none/2,5,6/3,7,9/",
            "column1,column2,column3/1,few,none/2,5,6/3,7,9",
            "header => true",
        ),
        (
            "Sales//From,May/Id,51//Fields/k,n,m/a,1,2/b,3,4/c,5,7/",
            "k,n,m/a,1,2/b,3,4/c,5,7",
            "skipped 6 lines",
        ),
        ("id,n,m,q/Id,Size,Mass,1 to 10?/1,2,3,4/5,7,8,9/", "id,n,m,q/1,2,3,4/5,7,8,9", "line 2"),
    ]);
}

#[test]
fn sums_that_match_by_chance_get_no_note() {
    for text in [
        "id,k,n/1,737,5/2,1.5,9/3,,7",
        "k,n/a,1/b,1/c,2/d,4/e,8/f,16",
        "k,n/a,120/b,233/c,353/d,500/e,41",
        "k,n/a,1250/b,1250/c,1250/d,1250",
        "id,dose,n/1,117.5,44/2,117.5,55/3,235,16/4,235,13/5,470,4/6,470,2",
        "id,n,m/1,50,70/2,15,85/3,,/4,60,30",
        "k,log/a,5.3/b,0.693147180559945/c,1.09861228866811/d,1.79175946922806/e,0.2/f,0.1",
        "k,n/a,1250/b,-0.25/c,1250",
        "k,n,m,q/a,121,40,71/b,233,52,18/c,354,47,33",
        "id,k,n,m/0,a,0,0/1,b,37,41/2,c,74,82/3,d,111,123/4,e,148,164/5,f,185,205",
    ] {
        let run = read_with(text, "");
        assert_eq!(run.stderr, "", "{text}");
    }
}

#[test]
fn the_notes_of_many_files_are_merged() {
    let dir = tempfile::tempdir().expect("dir");
    for day in 1..=9 {
        let text = format!("k,n\na,12{day}\nb,230\nSubtotal,35{day}\nc,11\nTotal,36{day}\n");
        write(dir.path(), &format!("{day}.csv"), text.as_bytes());
    }
    let location = dir.path().display();
    let notes =
        query(&format!("SELECT sum(n) FROM read_csv('{location}', totals => 'skip')")).stderr;
    assert_eq!(notes.lines().count(), 2, "{notes}");
    assert!(notes.contains("8 similar notes") && notes.contains("9 times"), "{notes}");
    assert!(notes.contains("'Subtotal,351'"), "{notes}");
    let findings =
        format!("SELECT count(*) AS n FROM check('{location}') WHERE finding LIKE '%as a footer%'");
    assert_eq!(query(&findings).stdout, "n\n9\n");
}

#[test]
fn missing_numbers_and_far_timestamps() {
    let far = "t/2024-01-05 10:00:00.1234567/9999-12-31 23:59:59.9999999";
    check(&[
        ("k,n/a,./b,9.5/", "k,n/a,/b,9.5", "NULL"),
        ("k,n/.,1/b,2/", "k,n/.,1/b,2", ""),
        (
            far,
            "t/2024-01-05 10:00:00.123456/9999-12-31 23:59:59.999999",
            "truncated to microseconds",
        ),
        ("t/2024-01-05 10:00:00.1234567", "t/2024-01-05 10:00:00.1234567", ""),
    ]);
    let declared = read_with(
        "t/2024-01-05 10:00:00.1234567",
        ", types => {'t': 'TIMESTAMP'}) WHERE (t > '2024-01-01'",
    );
    assert!(declared.stderr.contains("types => {'t': 'TIMESTAMP_NS'}"), "{}", declared.stderr);
}

#[test]
fn a_trailing_delimiter_is_fatal_only_if_a_value_may_hold_one() {
    for (text, code) in [("k\tn\na\t1\nb\t2\t\nc\t7\n", 0), ("k,n\na,1\nb,2,\nc,7\n", 3)] {
        let run = swath_with_input(&["--fatal-notes", "FROM stdin"], Some(text));
        assert_eq!(run.code, code, "{text}: {}", run.stderr);
    }
}

#[test]
fn a_byte_order_mark_is_written_on_request() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    query(&format!("COPY (SELECT 'é' AS k, 5 AS \"25%\") TO '{path}' (BOM)"));
    assert_eq!(std::fs::read_to_string(&path).expect("read"), "\u{feff}k,\"25%\"\né,5\n");
    assert_eq!(query(&format!("FROM '{path}'")).stdout, "k,25%\né,5\n");
}

/// The rows of an input that is read with the given options.
fn read_with(text: &str, options: &str) -> Run {
    let dir = tempfile::tempdir().expect("dir");
    let path = write(dir.path(), "t.csv", text.replace('/', "\n").as_bytes());
    swath(&["--format", "csv", &format!("SELECT count(*) AS n FROM read_csv('{path}'{options})")])
}

#[test]
fn options_override_detection() {
    for (text, options, count) in [
        (
            "Account:,12/Balance,1250//Payments/Day,Text,Out/1,a,16/,card/2,b,9/,x/",
            "ragged => 'pad'",
            4,
        ),
        ("Ana,,/Bo,blue,north/Cy,red,south/", "header => false", 3),
        ("Ana/Bo,blue,1/Cy,red,2/", "header => false, ragged => 'pad'", 3),
        ("Sales 2024//1,2,3/4,5,7/", "header => false", 2),
        ("Sales,,/,,/a,b,c/1,2,3/", "skip => 0, skip_footer => 0", 3),
        ("k,n/a,15/b,22/Total,37/Source: shop/", "skip_footer => 1, totals => 'keep'", 3),
        ("# a/k,n/#A0,1/c,3/", "comment => '#'", 1),
    ] {
        let run = read_with(text, &format!(", {options}"));
        assert_eq!(run.stdout, format!("n\n{count}\n"), "{text}: {}", run.stderr);
    }
}

#[test]
fn hints_give_the_correct_rows() {
    let bank = "Account,12-345/Balance,1250//Transactions/Day,Text,Out,In/1,a,16,/,card/2,b,,9/,x/";
    for (text, given, hint, count) in [
        (bank, "", "ragged => 'pad'", Some(4)),
        ("k,n/#A0,1/# remark/c,3/", "", "ragged => 'reject'", Some(2)),
        ("k,n/a,1/# remark/c,3/", "", "comment => '#'", Some(2)),
        ("k,n/a,1/b,2/that is all/", "", "skip_footer => 1", Some(2)),
        ("k,n/a,15/b,22/,37/", "", "totals => 'skip'", Some(2)),
        ("k,n/,m/1,2/3,4/", "", "skip => 2, header => false, names => ['k', 'n']", Some(2)),
    ] {
        let run = read_with(text, given);
        assert!(run.stderr.contains(hint), "{text}: {}", run.stderr);
        if let Some(count) = count {
            let run = read_with(text, &format!("{given}, {hint}"));
            assert_eq!(run.stdout, format!("n\n{count}\n"), "{text}: {}", run.stderr);
        }
    }
}

#[test]
fn a_skipped_table_is_named_with_the_options_that_read_it() {
    let second = "d,x,y,z/1,2,3,4/5,6,7,9/2,2,2,2/";
    let (text, hint) = (format!("id,n/1,5/2,7//{second}"), "skip => 0, skip_footer => 5");
    let notes = read_with(&text, "").stderr;
    assert!(notes.contains("starts another table") && notes.contains(hint), "{notes}");
    assert_eq!(read_with(&text, &format!(", {hint}")).stdout, "n\n2\n");
    let notes = read_with(&format!("Sales report//{second}"), "").stderr;
    assert!(notes.contains("skipped 1 line") && !notes.contains("another table"), "{notes}");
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
    for (text, expected) in [
        ("k,n\na,1\nb,2\nthat is all\n", "skip_footer => 1"),
        ("id,k,n\n1,a,1\n2,b,2\n3,c", "row has 2 fields"),
        ("id,k,n\n1,a,1\n2,b,2\n3 c 3\n", "row has 1 field"),
        ("id,k,n\n1 a 1\n2,b,2\n3,c,3\n", "row has 1 field"),
        ("#Fields: a b\n1 2\n#Fields: b a\n3 4\n", "t.csv:3"),
    ] {
        let run = swath(&[&format!("FROM '{}'", write(dir.path(), "t.csv", text.as_bytes()))]);
        assert!(run.code != 0 && run.stderr.contains(expected), "{text}: {}", run.stderr);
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
fn each_total_of_a_long_file_is_checked() {
    let dir = tempfile::tempdir().expect("dir");
    let rows = "S,y,3\n".repeat(20_000);
    // Without a result, the totals are in doubt.
    for (text, expected) in some_of([
        (format!("A,x,10\nB,x,20\nx Total,,30\n{rows}Total Wine,,44\nS,y,1\n"), ""),
        (format!("A,x,10\nB,x,20\nx Total,,30\n{rows}y Total,,60000\nS,z,1\n"), ""),
        (format!("{rows}Total,,60000\n"), "20000,60000"),
        (format!("{rows}Total,,90000\n"), ""),
        (format!("Total,,60000\n{rows}"), ""),
        (format!("Total,,90000\n{rows}"), ""),
        (format!("# a\n{rows}# b\n#A0,y,5\n"), "20001,60005"),
    ]) {
        let first = if text.starts_with('#') { "# palette\n" } else { "" };
        let text = format!("{first}shop,city,n\n{text}");
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).expect("compressed");
        let plain = write(dir.path(), "t.csv", text.as_bytes());
        let compressed = write(dir.path(), "t.csv.gz", &encoder.finish().expect("compressed"));
        let select = "SELECT count(*) AS c, sum(n) AS s FROM";
        for run in [
            swath(&["--format", "csv", &format!("{select} '{plain}'")]),
            swath(&["--format", "csv", &format!("{select} '{compressed}'")]),
            swath_with_input(&["--format", "csv", &format!("{select} stdin")], Some(&text)),
        ] {
            let context = format!("{}: {}", &text[..50], run.stderr);
            assert_eq!(run.stdout.lines().nth(1).unwrap_or_default(), expected, "{context}");
            assert_eq!(run.stderr.contains("totals => 'skip'"), expected.is_empty(), "{context}");
        }
    }
}

#[test]
fn a_long_result_that_ends_like_a_report_reads_back() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    for last in ["'Total', 40000", "NULL, NULL", "'Source: shop', NULL"] {
        let rows = "SELECT range::VARCHAR AS k, 2 AS n, range AS i FROM range(20000)";
        let all = format!("SELECT k, n FROM ({rows} UNION ALL SELECT {last}, 20000) ORDER BY i");
        query(&format!("COPY ({all}) TO '{path}'"));
        assert_eq!(query(&format!("SELECT count(*) AS c FROM '{path}'")).stdout, "c\n20001\n");
    }
}

#[test]
fn null_strings_at_the_end_read_back() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    let nullable = "CASE WHEN range < 8192 THEN 'x' END";
    // The rows of NULLs start inside a batch, and then with a new one.
    for range in ["8190, 8194", "8194"] {
        let rows = format!("SELECT {nullable} AS a, {nullable} AS b FROM range({range})");
        query(&format!("COPY ({rows}) TO '{path}'"));
        let run = query(&format!("SELECT count(*) - count(a) AS c FROM '{path}'"));
        assert_eq!(run.stdout, "c\n2\n", "{range}");
    }
}

#[test]
fn rows_that_quoted_words_do_not_protect_read_back() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    for (rows, options, text) in [
        ("('a', 1), ('b', 2), ('Total ', 3)", "", "a,1/b,2/'Total ','3'/"),
        ("('a', 1.5), ('b', 2.2), ('Total ', 3.7)", "", "a,1.5/b,2.2/'Total ','3.7'/"),
        ("('a', 1), ('b', 2), ('Total ', 9)", "", "a,1/b,2/'Total ','9'/"),
        ("('a', 'x'), (NULL, NULL), ('b', 'y')", "(BOM)", "'a','x'/,/b,y/"),
        ("('a', 'x'), ('b', 'y'), ('c', 'z')", "(BOM)", "a,x/b,y/c,z/"),
        ("('a', 'x'), (chr(65279) || 'k', 'v'), ('b', 'y')", "", "a,x/'\u{feff}k',v/b,y/"),
    ] {
        query(&format!("COPY (FROM (VALUES {rows}) t(k, v)) TO '{path}' {options}"));
        let written = std::fs::read_to_string(&path).expect("read");
        let written = written.replace('\n', "/").replace('"', "'");
        assert_eq!(written.trim_start_matches('\u{feff}'), format!("k,v/{text}"));
        assert_eq!(
            query(&format!("SELECT count(*) AS c FROM '{path}'")).stdout,
            "c\n3\n",
            "{rows}"
        );
    }
}

#[test]
fn numbers_as_names_read_back() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    query(&format!("COPY (SELECT 'a' AS k, 5 AS \"1\", 6 AS \"2\") TO '{path}'"));
    assert_eq!(query(&format!("FROM '{path}'")).stdout, "k,1,2\na,5,6\n");
}

#[test]
fn tasks_that_share_a_file_skip_the_same_rows() {
    let dir = tempfile::tempdir().expect("dir");
    let path = write(dir.path(), "t.csv", long_report(20_000, &"x".repeat(450)).as_bytes());
    let sql = format!("SELECT count(*) AS c, max(id) AS m FROM '{path}'");
    let run = swath(&["--format", "csv", "--threads", "4", &sql]);
    assert_eq!(run.stdout, "c,m\n20000,19999\n", "{}", run.stderr);
}

#[test]
fn rows_without_a_label_are_kept_with_a_hint_that_excludes_them() {
    let months: String = (1..=12).map(|month| format!("2024-{month:02},{month}0,1/")).collect();
    let places: String = (1..=20).map(|n| format!("p{n},{n},1/")).collect();
    let names = "header => false, names => ['k', 'n', 'm']";
    let dir = tempfile::tempdir().expect("dir");
    for (rows, hint, expected) in [
        (format!("id,000436,/updated,1 May,/{months}"), format!("skip => 3, {names}"), "12,780"),
        (format!(",first,second/,now,before/{places}"), format!("skip => 3, {names}"), "20,210"),
        ("a,1,1/b,–,1/c,5,1/d,–,1/".into(), "nullstr => '–'".into(), "4,6"),
        (
            format!("Mobile,5,1/x,Mobile,1/{places}"),
            "types => {'n': 'BIGINT'}, on_error => 'null'".into(),
            "22,215",
        ),
    ] {
        let path =
            write(dir.path(), "t.csv", format!("k,n,m/{rows}").replace('/', "\n").as_bytes());
        let all = query(&format!("FROM '{path}'"));
        assert_eq!(
            all.stdout.lines().count(),
            rows.replace("//", "/").split('/').count(),
            "{rows}"
        );
        assert!(all.stderr.contains(&hint), "{rows}: {}", all.stderr);
        let from = format!("read_csv('{path}', {hint})");
        let totals = query(&format!("SELECT count(k), sum(n) FROM {from}")).stdout;
        assert_eq!(totals.lines().last(), Some(expected), "{rows}");
    }
    // Words above periods with ordinary values, and a block that does not add up.
    for rows in
        [format!("older,7,1/unknown,9,1/{months}"), "a,1201,3/b,2302,4/d,3403,7//c,5,1/".into()]
    {
        let path =
            write(dir.path(), "u.csv", format!("k,n,m/{rows}").replace('/', "\n").as_bytes());
        assert_eq!(query(&format!("FROM '{path}'")).stderr, "", "{rows}");
    }
}

#[test]
fn a_nullstr_value_is_not_reported_as_a_header() {
    let dir = tempfile::tempdir().expect("dir");
    let path = write(dir.path(), "t.csv", b"k,x\nr1,5\n\nr2,foo\nr3,2\nr4,1\n");
    for (word, is_reported) in [("foo", false), ("bar", true)] {
        let run = query(&format!("SELECT k, x FROM read_csv('{path}', nullstr => '{word}')"));
        assert_eq!(run.stdout.lines().count(), 5, "{word}");
        assert_eq!(run.stderr.contains("skip =>"), is_reported, "{word}: {}", run.stderr);
    }
}

#[test]
fn a_header_with_few_names_points_to_skip() {
    let dir = tempfile::tempdir().expect("dir");
    let text = "Table 7/Cars and;;;;/bicycles;;;;/;Homes;Share;Share;Share/;;Goods;Goods;Goods/\
        ;;Cars;Bikes;Boats/;Count;1000;Percent;Percent/a;5;3;7;1/b;6;4;8;2/";
    let path = write(dir.path(), "titles.csv", text.replace('/', "\n").as_bytes());
    assert!(query(&format!("FROM '{path}'")).stderr.contains("to use it: skip => 6"));
    let sum = query(&format!("SELECT sum(column3) AS n FROM read_csv('{path}', skip => 7)"));
    assert_eq!(sum.stdout, "n\n7\n");
    let path = write(dir.path(), "named.csv", b"a,b,c,,\n1,2,3,4,5\n6,7,8,9,0\n");
    let notes = query(&format!("FROM '{path}'")).stderr;
    assert!(notes.contains("have no name") && !notes.contains("skip"), "{notes}");
}
