//! Totals do not depend on where they are in a file, or on how a table is divided into files.

use std::io::Write;

use swath::Engine;

use super::oracle::Random;
use crate::cli::one_shot::swath_with_input;
use crate::rounds::some_of;

/// The first row of a result, and its notes.
fn query(engine: &Engine, sql: &str) -> (String, Vec<String>) {
    let result = engine.query(sql).expect(sql);
    let notes = result.notes().iter().map(|note| note.message.clone()).collect();
    (crate::slt::rows(&result)[0].join(","), notes)
}

#[test]
fn a_subtotal_that_no_sample_shows_is_skipped() {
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
        let is_skipped = expected.starts_with("24001");
        for (extension, bytes) in some_of([("csv", text.as_bytes()), ("csv.gz", &compressed[..])]) {
            let path = dir.path().join(format!("{idx}.{extension}")).display().to_string();
            std::fs::write(&path, bytes).expect("written");
            let (found, notes) = query(&engine, &format!("SELECT count(*), sum(n) FROM '{path}'"));
            assert_eq!(
                (found.as_str(), notes.len()),
                (expected, usize::from(is_skipped)),
                "{line}: {notes:?}"
            );
            if idx == 0 {
                assert_eq!(
                    engine.query(&format!("FROM '{path}'")).expect("rows").row_count(),
                    24_001
                );
                assert_eq!(query(&engine, &format!("SELECT count(*) FROM check('{path}')")).0, "1");
                let all = format!("SELECT count(*) FROM read_csv('{path}', skip_footer => 0)");
                assert_eq!(query(&engine, &all).0, "24002");
            }
        }
        let arguments = ["--format", "csv", "--no-header", "SELECT count(*), sum(n) FROM stdin"];
        assert_eq!(swath_with_input(&arguments, Some(&text)).stdout.trim(), expected, "{line}");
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
            let (found, notes) =
                query(&engine, &format!("SELECT count(*) FROM '{}'", path.display()));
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
        assert_eq!((count.as_str(), notes.len()), ("12004", 1), "{name}: {notes:?}");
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
        let (count, notes) = query(&engine, &sql);
        assert_eq!((count.as_str(), notes.len()), ("305", 1), "{notes:?}");
        assert!(notes[0].contains("kept 1 such row in 1 file, and skipped 1 proven"), "{notes:?}");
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
