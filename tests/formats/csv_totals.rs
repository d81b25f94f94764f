//! Totals do not depend on where they are in a file, or on how a table is divided into files.

use std::io::Write;

use swath::{Engine, ErrorCode};

use super::oracle::Random;
use crate::rounds::some_of;

/// The first row of a result, and its notes.
fn query(engine: &Engine, sql: &str) -> (String, Vec<String>) {
    let result = engine.query(sql).expect(sql);
    let notes = result.notes().iter().map(|note| note.message.clone()).collect();
    (crate::slt::rows(&result)[0].join(","), notes)
}

/// Checks that a count stops, and returns the count with `totals => 'skip'`.
fn count_without_totals(engine: &Engine, path: &str) -> String {
    let Err(error) = engine.query(&format!("SELECT count(*) FROM '{path}'")) else {
        panic!("{path} has no doubt");
    };
    assert_eq!(error.code(), ErrorCode::AmbiguousInput, "{error}");
    assert!(error.to_string().contains("totals => 'skip'"), "{error}");
    query(engine, &format!("SELECT count(*) FROM read_csv('{path}', totals => 'skip')")).0
}

fn write_table(dir: &tempfile::TempDir, name: usize, text: &str) -> String {
    let path = dir.path().join(format!("{name}.csv"));
    std::fs::write(&path, text.replace('/', "\n")).expect("written");
    path.display().to_string()
}

#[test]
fn totals_that_are_returned_stop_a_count_until_an_option_decides() {
    let engine = Engine::open().expect("an engine");
    let dir = tempfile::tempdir().expect("dir");
    let cases = [
        ("k,n/Grand Total,77/a,15/b,22/c,40", 3),
        ("k,n/Subtotal,37/a,15/b,22/Subtotal,101/c,40/d,61", 4),
        ("k,n/a,15/b,22/Subtotal,37/c,40/Subtotal,40/Total,77", 3),
        ("r,k,n/E,a,1/E,b,2/E Total,,3/W,c,4/W Total,,4", 3),
        ("k,n/HDL,55/LDL,110/VLDL,22/Total Cholesterol,187/Glucose,92", 4),
        ("k,n/North,1203/South,/West,3377/Total,4588", 3),
        ("k,n/a,15/b,22/All,37", 2),
        ("k,n,m/Whole country,7633,410/a,1210,100/b,3425,150/c,987,60/d,2011,100", 4),
        ("r,k,n/E,a,1210/E,b,3425/,,4635/W,c,987/W,d,2011/,,2998", 4),
        ("k,s,n/A,on,1210/B,on,3425/C,off,2998/Total: All,,7633/Total: Search,,4635", 3),
        // The third row equals the sum of the rows above it in its group.
        ("k,n/a,1210/b,3425/,4635/c,121/d,233/e,354/,708/f,987/g,2011/,2998", 7),
    ];
    for (idx, (text, data_count)) in cases.into_iter().enumerate() {
        let path = write_table(&dir, idx, text);
        assert_eq!(count_without_totals(&engine, &path), data_count.to_string(), "{text}");
        let kept =
            query(&engine, &format!("SELECT count(*) FROM read_csv('{path}', totals => 'keep')"));
        assert_eq!(kept, (text.matches('/').count().to_string(), Vec::new()), "{text}");
    }
}

#[test]
fn a_filter_can_select_or_remove_a_total() {
    let engine = Engine::open().expect("an engine");
    let dir = tempfile::tempdir().expect("dir");
    let path = write_table(&dir, 0, "k,n/a,120/b,233/Total,353/c,5");
    for (select, condition, expected) in [
        ("n", "k = 'Total'", "353"),
        ("sum(n)", "k <> 'Total'", "358"),
        ("sum(n)", "file_row_number <> 2", "358"),
    ] {
        let sql = format!("SELECT {select} FROM '{path}' WHERE {condition}");
        assert_eq!(query(&engine, &sql).0, expected, "{sql}");
    }
}

#[test]
fn a_word_or_a_coincidence_is_data() {
    let engine = Engine::open().expect("an engine");
    let dir = tempfile::tempdir().expect("dir");
    let cases = [
        "k,n/Aral,2300/Shell,1950/Total,1150",
        "k,n/Total,2400/Aral,2300/Shell,1950",
        "k,n/Blue,123/Red,71/Green,37/Grey,15",
        "k,n/a,1211/b,3425/c,4636",
        "id,k,team,n/1,Ana,red,10/2,Bo,blue,20/3,Cy,red,15/4,Suma,,22",
    ];
    for (idx, text) in cases.into_iter().enumerate() {
        let path = write_table(&dir, idx, text);
        let expected = (text.matches('/').count().to_string(), Vec::new());
        for options in ["", ", totals => 'skip'"] {
            let sql = format!("SELECT count(*) FROM read_csv('{path}'{options})");
            assert_eq!(query(&engine, &sql), expected, "{text}");
        }
    }
}

#[test]
fn a_rollup_that_swath_wrote_has_all_its_rows_and_no_doubt() {
    let engine = Engine::open().expect("an engine");
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv").display().to_string();
    for key in ["k", "coalesce(k, 'Total')"] {
        for options in ["", "(FORCE_QUOTE *)", "(FORCE_QUOTE (name))", "(FORCE_QUOTE (amount))"] {
            for (count, order) in some_of([(3, "ASC"), (3, "DESC"), (9000, "ASC"), (9000, "DESC")])
            {
                let rows = format!(
                    "SELECT {key} AS name, sum(n)::BIGINT AS amount \
                     FROM (SELECT 'shop' || i AS k, 1210 + i * 7919 % 900 AS n FROM range({count}) t(i)) \
                     GROUP BY ROLLUP (k) ORDER BY amount {order}"
                );
                let copy = format!("COPY ({rows}) TO '{path}' {options}");
                engine.query(&copy).expect("copied");
                let found = query(&engine, &format!("SELECT count(*) FROM '{path}'")).0;
                assert_eq!(found, (count + 1).to_string(), "{copy}");
            }
        }
    }
}

#[test]
fn the_quotes_of_other_programs_do_not_mark_a_total() {
    let engine = Engine::open().expect("an engine");
    let dir = tempfile::tempdir().expect("dir");
    let cases = [
        "'k','n'/'a','120'/'b','233'/'Total','353'",
        "'k','n'/'a','120'/'b','233'/Total,353",
        "'k','n'/'a',120/'b',233/'Total',353",
        "'k','n'/'a',120/'b',233/'Total','353'",
    ];
    for (idx, text) in cases.into_iter().enumerate() {
        let path = write_table(&dir, idx, &text.replace('\'', "\""));
        assert_eq!(query(&engine, &format!("SELECT sum(n) FROM '{path}'")).0, "353", "{text}");
    }
}

#[test]
fn totals_are_skipped_on_request_although_no_footer_is() {
    let engine = Engine::open().expect("an engine");
    let dir = tempfile::tempdir().expect("dir");
    for count in [2, 20_000] {
        let rows = "a,121/b,233/".repeat(count);
        let text = format!("k,n/{rows}Subtotal,{}/c,5/Source: a shop,", 354 * count);
        let path = write_table(&dir, count, &text);
        let sql =
            format!("SELECT count(*) FROM read_csv('{path}', totals => 'skip', skip_footer => 0)");
        assert_eq!(query(&engine, &sql).0, (2 * count + 2).to_string());
    }
}

#[test]
fn a_subtotal_that_no_sample_shows_is_in_doubt() {
    let (engine, dir) = (
        Engine::builder().threads(4).build().expect("an engine"),
        tempfile::tempdir().expect("dir"),
    );
    let (plain, long) = ("x".repeat(30), "x".repeat(400));
    let multiline = format!("\"{plain}\n,1\n\"");
    for (idx, (name, line, expected)) in [
        (&plain, "East,Subtotal,9003", "24001,72003"),
        (&plain, "East Total,,9003", "24001,72003"),
        (&plain, "合計,,9003", "24001,72003"),
        (&multiline, "Total,,9003", "24001,72003"),
        (&long, "Total,,9003", "24001,72003"),
        (&plain, "East,Total Wine,8000", "24002,80003"),
        (&plain, "\"Total\",,9003", "24002,81006"),
    ]
    .into_iter()
    .enumerate()
    {
        let row = format!("East,{name},3\n");
        let text = format!("region,name,n\n{}{line}\n{}", row.repeat(3001), row.repeat(21_000));
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(text.as_bytes()).expect("compressed");
        let compressed = encoder.finish().expect("compressed");
        let is_total = expected.starts_with("24001");
        for (extension, bytes) in some_of([("csv", text.as_bytes()), ("csv.gz", &compressed[..])]) {
            let path = dir.path().join(format!("{idx}.{extension}")).display().to_string();
            std::fs::write(&path, bytes).expect("written");
            if !is_total {
                let found = query(&engine, &format!("SELECT count(*), sum(n) FROM '{path}'"));
                assert_eq!(found, (expected.to_string(), Vec::new()), "{line}");
                continue;
            }
            assert_eq!(count_without_totals(&engine, &path), "24001", "{line}");
            if idx == 0 {
                let listing = engine.query(&format!("FROM '{path}'")).expect("rows");
                assert_eq!(listing.row_count(), 24_002);
                assert_eq!(query(&engine, &format!("SELECT count(*) FROM check('{path}')")).0, "1");
                // No cache lets a later statement pass.
                assert_eq!(count_without_totals(&engine, &path), "24001");
                let all = format!("SELECT count(*) FROM read_csv('{path}', skip_footer => 0)");
                assert_eq!(query(&engine, &all).0, "24002");
            }
        }
    }
}

#[test]
fn statistics_are_skipped_alike_in_short_and_long_groups() {
    let engine = Engine::builder().threads(4).build().expect("an engine");
    for (row, summary, kept_count) in [
        ("1234567890,3", "Average,3", 0),
        ("a long name,3", "Total,SUM/Average,3", 0),
        ("a long name,3", "Average,3/Max,3/Total,SUM", 0),
        ("a long name,3", "Max,7", 2),
    ] {
        for count in [41, 9001] {
            let lines = summary.replace('/', "\n").replace("SUM", &(3 * count).to_string());
            let group = format!("{row}\n").repeat(count);
            let dir = tempfile::tempdir().expect("dir");
            // The name is Spark's.
            let path = dir.path().join("part-00000-5f0c1b1e-3a44-4c55-9d66-0a1b2c3d4e5f-c000.csv");
            std::fs::write(&path, format!("k,n\n{group}{lines}\n{group}{lines}\n{group}"))
                .expect("written");
            let sql =
                format!("SELECT count(*) FROM read_csv('{}', totals => 'skip')", path.display());
            let (found, notes) = query(&engine, &sql);
            assert_eq!(found, (3 * count + kept_count).to_string(), "{summary}: {notes:?}");
        }
    }
}

#[test]
fn a_late_subtotal_that_swath_wrote_reads_back() {
    let (engine, dir) = (Engine::open().expect("an engine"), tempfile::tempdir().expect("dir"));
    for label in ["Subtotal", "Total of the first shops"] {
        let path = dir.path().join(format!("{label}.csv")).display().to_string();
        let rows = format!(
            "SELECT if(i = 12345, '{label}', 'a shop') AS k, if(i = 12345, i, 1) AS n \
             FROM range(30000) t(i) ORDER BY i"
        );
        engine.query(&format!("COPY ({rows}) TO '{path}'")).expect("copied");
        assert_eq!(query(&engine, &format!("SELECT count(*) FROM '{path}'")).0, "30000");
    }
}

/// Releases put quotes only on the labels among the first rows and the last ones of each batch.
#[test]
fn the_late_subtotals_that_a_release_wrote_are_read() {
    let engine = Engine::open().expect("an engine");
    let group = "East,a shop,3\n".repeat(6001);
    for (name, last) in [
        ("part-00000.csv", "East,a shop,3"),
        ("part-18f6f4a1e9281fd2-281b-4-00012.csv", "East,a shop,3"),
        ("sales.compacted-0a1b2c.csv", "East,a shop,3"),
        ("rollup.csv", "\"East\",\"Subtotal\",18003"),
    ] {
        let dir = tempfile::tempdir().expect("dir");
        let text = format!("region,shop,n\n{group}East,Subtotal,18003\n{group}{last}\n");
        std::fs::write(dir.path().join(name), text).expect("written");
        let (count, notes) =
            query(&engine, &format!("SELECT count(*) FROM '{}'", dir.path().display()));
        assert_eq!((count.as_str(), notes.len()), ("12004", 0), "{name}: {notes:?}");
    }
}

#[test]
fn small_partitions_keep_their_rows_and_get_no_note_but_for_a_true_total() {
    let engine = Engine::open().expect("an engine");
    let tables: [fn(&mut Random) -> String; 3] = [
        |random| format!("shop,{}\n", [101, 112, 213, 325][random.below(4)]),
        |random| format!("{},{}\n", ["Shell", "BP", "Total"][random.below(3)], 1 + random.below(4)),
        |random| ["shop,5\n", "shop,7\n", "bar,\n", ",\n"][random.below(4)].to_string(),
    ];
    for make_row in tables {
        let (dir, mut random) = (tempfile::tempdir().expect("dir"), Random(1));
        let write = |day: usize, rows: &str| {
            let partition = dir.path().join(format!("day={day}"));
            std::fs::create_dir(&partition).expect("created");
            std::fs::write(partition.join("a.csv"), format!("k,n\n{rows}")).expect("written");
        };
        for day in 0..100 {
            write(day, &[(); 3].map(|()| make_row(&mut random)).concat());
        }
        let sql = format!("SELECT count(*) FROM '{}'", dir.path().display());
        assert_eq!(query(&engine, &sql), ("300".to_string(), Vec::new()));
        write(100, "a,12101\nb,34252\nTotal,46353\n");
        write(101, "a,12101\nb,34252\nAll,46353\n");
        assert_eq!(count_without_totals(&engine, &dir.path().display().to_string()), "304");
    }
}

#[test]
fn a_frequent_category_is_no_label() {
    let (engine, dir) = (Engine::open().expect("an engine"), tempfile::tempdir().expect("dir"));
    for category in ["Total", "ALL"] {
        let rows = format!("Shell,{{}}\n{category},407\n");
        let rows: String = (500..560).map(|n| rows.replace("{}", &n.to_string())).collect();
        let path = dir.path().join(format!("{category}.csv"));
        let text = format!("k,n\n{rows}BP,121\nEni,233\n{category},354\n{rows}");
        std::fs::write(&path, text).expect("written");
        let sql = format!("SELECT count(*) FROM '{}'", path.display());
        assert_eq!(query(&engine, &sql), ("243".to_string(), Vec::new()));
    }
}
