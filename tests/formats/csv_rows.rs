//! Random tables whose words look like titles, units, totals and footnotes keep every row, and the
//! same tables lose exactly the totals and footers that are added to them.

use std::path::Path;

use datafusion::arrow::array::Array;
use datafusion::arrow::util::display::array_value_to_string;
use swath::Engine;

use super::oracle::Random;
use crate::cli::one_shot::swath;
use crate::rounds::{numbered, some_of};

/// The number of seeds for each test. `SWATH_SEEDS=10000` runs more cases.
const SEED_COUNT: u64 = 100;
const NAMES: [&str; 5] = ["alpha", "beta", "gamma", "delta", "epsilon"];
const LABELS: &str = "Total|Suma|Grand Total|Subtotal|合計|Total Wine|East Total|Max|Average";
const WORDS: &str = "East|red|kg|m|%|Printed shirt|Source: shop|Note:|* see below|Sales report 2024|\
    Generated on 1 May|© ACME|(200 rows)|EOF|End of report|#AA0000|one, two and three";

type Row = Vec<Option<String>>;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Id,
    Amount,
    Date,
    Words,
    /// Numbers and a few words.
    Size,
}

struct Table {
    kinds: Vec<Kind>,
    rows: Vec<Row>,
}

fn seeds() -> Vec<u64> {
    numbered("SWATH_SEEDS", SEED_COUNT)
}

fn pick(random: &mut Random, list: &str) -> String {
    let words: Vec<&str> = list.split('|').collect();
    words[random.below(words.len())].to_string()
}

fn number(cell: &Option<String>) -> Option<usize> {
    cell.as_ref()?.parse().ok()
}

fn has_label(row: &Row) -> bool {
    row.iter().flatten().any(|cell| LABELS.split('|').any(|label| label == cell))
}

impl Table {
    /// A sparse table in which some rows have the sums of the rows above them.
    fn random(random: &mut Random, width: usize) -> Table {
        let mut kinds = Vec::new();
        while kinds.len() < width {
            let all = [Kind::Id, Kind::Amount, Kind::Amount, Kind::Date, Kind::Size];
            let kind = all.get(random.below(8)).copied().unwrap_or(Kind::Words);
            if kind != Kind::Size || !kinds.contains(&kind) {
                kinds.push(kind);
            }
        }
        let null_tenths: Vec<usize> = kinds.iter().map(|_| [0, 0, 2, 6][random.below(4)]).collect();
        let row_count = 1 + random.below(12);
        let mut rows: Vec<Row> = Vec::new();
        for idx in 0..row_count {
            let is_sparse = (idx == 0 || idx + 2 >= row_count) && random.below(2) == 0;
            let is_sum = random.below(4) == 0;
            let mut row = Row::new();
            for (column, kind) in kinds.iter().enumerate() {
                let sum: usize = rows.iter().filter_map(|row| number(&row[column])).sum();
                let value = match kind {
                    Kind::Id => (idx + 1).to_string(),
                    Kind::Amount if is_sum => sum.to_string(),
                    Kind::Amount => random.below(10).to_string(),
                    Kind::Date => format!("2024-01-{:02}", idx + 1),
                    Kind::Words if random.below(3) == 0 => pick(random, LABELS),
                    Kind::Words => pick(random, WORDS),
                    Kind::Size => pick(random, "38|40|42|44|M|XL"),
                };
                let is_null = random.below(10) < if is_sparse { 6 } else { null_tenths[column] };
                row.push((!is_null).then_some(value));
            }
            rows.push(row);
        }
        Table { kinds, rows }
    }

    /// Whether a row in plain CSV would be indistinguishable from an empty spreadsheet row or a
    /// real total.
    fn is_ambiguous(&self) -> bool {
        let is_total = |idx: usize, column: usize| {
            let Some(total) = number(&self.rows[idx][column]) else { return false };
            let above = (0..idx).map(|start| &self.rows[start..idx]);
            let below = (idx + 2..=self.rows.len()).map(|end| &self.rows[idx + 1..end]);
            above.chain(below).any(|group| {
                let sum = |with_labels: bool| -> usize {
                    let rows = group.iter().filter(|row| with_labels || !has_label(row));
                    rows.filter_map(|row| number(&row[column])).sum()
                };
                total == sum(true) || total == sum(false)
            })
        };
        self.rows.iter().enumerate().any(|(idx, row)| {
            row.iter().all(Option::is_none)
                || has_label(row) && (0..row.len()).any(|column| is_total(idx, column))
        })
    }

    fn names(&self) -> &[&str] {
        &NAMES[..self.kinds.len()]
    }

    fn to_csv(&self) -> String {
        let mut writer = csv::Writer::from_writer(Vec::new());
        writer.write_record(self.names()).expect("written");
        for row in &self.rows {
            writer.write_record(row.iter().map(|it| it.as_deref().unwrap_or(""))).expect("written");
        }
        String::from_utf8(writer.into_inner().expect("written")).expect("UTF-8")
    }

    fn to_query(&self) -> String {
        let literal = |(cell, kind): (&Option<String>, &Kind)| {
            let value = cell.as_ref().map_or("NULL".to_string(), |cell| format!("'{cell}'"));
            match kind {
                Kind::Id | Kind::Amount => format!("{value}::BIGINT"),
                Kind::Date => format!("{value}::DATE"),
                Kind::Words | Kind::Size => format!("{value}::VARCHAR"),
            }
        };
        let tuple = |row: &Row| row.iter().zip(&self.kinds).map(literal).collect::<Vec<_>>();
        let rows: Vec<String> =
            self.rows.iter().map(|row| format!("({})", tuple(row).join(", "))).collect();
        format!("FROM (VALUES {}) t({})", rows.join(", "), self.names().join(", "))
    }
}

/// Checks that the file is read as these rows.
fn check(engine: &Engine, path: &Path, expected: &[Row], seed: u64) {
    check_source(engine, path, &format!("'{}'", path.display()), expected, seed);
}

fn check_source(engine: &Engine, path: &Path, source: &str, expected: &[Row], seed: u64) {
    let text = std::fs::read_to_string(path).expect("read");
    let shown = &text[text.floor_char_boundary(text.len().saturating_sub(1000))..];
    let answer = engine.query(&format!("FROM {source}"));
    let answer = answer.unwrap_or_else(|error| panic!("seed {seed}: {error}\n{shown}"));
    let mut rows: Vec<Row> = Vec::new();
    for batch in answer.batches() {
        for row in 0..batch.num_rows() {
            let cells = batch.columns().iter().map(|column| {
                column.is_valid(row).then(|| array_value_to_string(column, row).expect("printable"))
            });
            rows.push(cells.collect());
        }
    }
    assert!(rows == expected, "seed {seed}: {} rows of {}\n{shown}", rows.len(), expected.len());
}

fn engine() -> Engine {
    Engine::builder().threads(1).build().expect("an engine")
}

#[test]
fn plain_files_keep_every_row() {
    let (engine, dir) = (engine(), tempfile::tempdir().expect("dir"));
    for seed in seeds() {
        let mut random = Random(seed);
        let width = 2 + random.below(4);
        let mut tables = std::iter::repeat_with(|| Table::random(&mut random, width));
        let table = tables.find(|table| !table.is_ambiguous()).expect("endless");
        let path = dir.path().join(format!("{seed}.csv"));
        std::fs::write(&path, table.to_csv()).expect("written");
        check(&engine, &path, &table.rows, seed);
    }
}

#[test]
fn copied_files_keep_every_row() {
    let (engine, dir) = (engine(), tempfile::tempdir().expect("dir"));
    for seed in seeds() {
        let mut random = Random(seed);
        let width = 1 + random.below(5);
        let mut table = Table::random(&mut random, width);
        if table.kinds.iter().all(|kind| *kind == Kind::Words) && width > 1 {
            table.rows.push(NAMES[..width].iter().map(|name| Some(name.to_string())).collect());
        }
        if table.rows.iter().flatten().all(Option::is_none) {
            continue;
        }
        let path = dir.path().join(format!("{seed}.csv"));
        let copy = format!("COPY ({}) TO '{}'", table.to_query(), path.display());
        engine.query(&copy).expect("copied");
        // In a single column of strings, COPY writes NULL as an empty string, with a note.
        let is_word = |cell: &String| cell.contains(|c: char| !c.is_ascii_digit());
        if matches!(table.kinds[..], [Kind::Words | Kind::Size])
            && table.rows.iter().flatten().flatten().any(is_word)
        {
            table.rows.iter_mut().for_each(|row| _ = row[0].get_or_insert_default());
        }
        check(&engine, &path, &table.rows, seed);
    }
}

#[test]
fn a_header_that_looks_like_its_rows_reads_back_as_the_header() {
    let (engine, dir) = (engine(), tempfile::tempdir().expect("dir"));
    // The columns, and whether the header needs quotes.
    let cases = [
        ("['a', 'x', 'b'][i % 3 + 1] AS x", true),
        ("if(i = 2, 'x', 'a') AS x, if(i = 3, 'y', 'b') AS y", true),
        ("'item ' || i AS \"item 1\"", true),
        ("'a' || i AS a1, 'b' || i AS b1", true),
        ("'one more of those lines' AS \"the name is a sentence\"", true),
        ("['a', '_x', 'b'][i % 3 + 1] AS _x", true),
        ("'a' AS x, 'b' AS y", false),
        ("'x' AS x, i AS y", false),
    ];
    for (idx, (columns, is_quoted)) in cases.into_iter().enumerate() {
        for (row_count, extension) in some_of([(5, "csv"), (5, "tsv"), (40_000, "csv")]) {
            let path = dir.path().join(format!("{idx}-{row_count}.{extension}"));
            let (query, file) =
                (format!("SELECT {columns} FROM range({row_count}) t(i)"), path.display());
            engine.query(&format!("COPY ({query}) TO '{file}'")).expect("copied");
            let [written, read] = [query, format!("FROM '{file}'")].map(|sql| {
                let result = engine.query(&sql).expect("rows");
                (result.schema().field(0).name().clone(), result.row_count())
            });
            assert_eq!(read, written, "{columns}, {row_count} rows");
            let text = std::fs::read_to_string(&path).expect("read");
            assert_eq!(text.starts_with('"'), is_quoted, "{columns}, {row_count} rows");
        }
    }
}

#[test]
fn a_header_that_only_quotes_identify_has_a_note() {
    let dir = tempfile::tempdir().expect("dir");
    let rows = "item 2,a2\nitem 3,a3\nitem 4,a4\nitem 5,a5\n";
    let cases = [("\"item 1\",\"a1\"", true), ("item 1,a1", false), ("\"name\",\"code\"", false)];
    for (idx, (first, has_note)) in cases.into_iter().enumerate() {
        let path = dir.path().join(format!("{idx}.csv"));
        std::fs::write(&path, format!("{first}\n{rows}")).expect("written");
        let stderr = swath(&[&format!("FROM '{}'", path.display())]).stderr;
        assert_eq!(
            stderr.contains("to read it as data: header => false"),
            has_note,
            "{first}: {stderr}"
        );
    }
}

#[test]
fn true_totals_and_footers_are_skipped() {
    let (engine, dir) = (engine(), tempfile::tempdir().expect("dir"));
    for seed in seeds() {
        let mut random = Random(seed);
        let has_subtotals = random.below(2) == 0;
        // Some files are longer than the sample.
        let group_count = if seed % 50 == 0 { 1500 } else { 2 + random.below(3) };
        let (mut text, mut rows, mut total) = (String::new(), Vec::<Row>::new(), 0);
        text += ["", "Sales report 2024,,\n,,\n", "Sales\n\n"][random.below(3)];
        text += "item,region,amount\n";
        for group in 0..group_count {
            let mut sum = 0;
            for _ in 0..2 + random.below(4) {
                let item = pick(&mut random, "red|kg|Printed shirt|Source: shop|End of report");
                let (region, amount) = (format!("R{group}"), 1 + random.below(500));
                text += &format!("{item},{region},{amount}\n");
                rows.push(vec![Some(item), Some(region), Some(amount.to_string())]);
                sum += amount;
            }
            if has_subtotals {
                text += &format!("{},,{sum}\n", pick(&mut random, "Subtotal|Total|小計"));
            }
            total += sum;
        }
        text += &format!("{},,{total}\n", pick(&mut random, "Total|Grand Total|Summe|Total 2024"));
        text += ["", "\nSource: shop\n", ",,\n* see below,,\n", "(9 rows)\n"][random.below(4)];
        let path = dir.path().join(format!("{seed}.csv"));
        std::fs::write(&path, text).expect("written");
        let options = if has_subtotals { ", totals => 'skip'" } else { "" };
        let source = format!("read_csv('{}'{options})", path.display());
        check_source(&engine, &path, &source, &rows, seed);
    }
}

#[test]
fn standard_output_has_quotes_only_where_a_row_would_be_lost() {
    let with_total =
        |total: u32| format!("FROM (VALUES ('a', 120), ('b', 233), ('Total', {total})) t(k, n)");
    for (flag, query, expected) in [
        ("-header", with_total(353), "k,n\na,120\nb,233\n\"Total\",353\n"),
        ("-header", with_total(7), "k,n\na,120\nb,233\nTotal,7\n"),
        ("-noheader", with_total(353), "a,120\nb,233\nTotal,353\n"),
        ("-header", "SELECT NULL::INT AS a, NULL::INT AS b".into(), "a,b\n,\n"),
    ] {
        assert_eq!(swath(&["--format", "csv", flag, &query]).stdout, expected);
    }
}

#[test]
fn a_long_rollup_reads_back_with_its_totals() {
    let (engine, dir) = (engine(), tempfile::tempdir().expect("dir"));
    for nulls in ["FIRST", "LAST"] {
        let query = format!(
            "SELECT coalesce('r' || a, 'Total') AS region, coalesce('s' || b, 'Subtotal') AS shop, sum(i) AS n \
             FROM (SELECT i, i // 9 AS a, i % 9 AS b FROM range(9000) t(i)) \
             GROUP BY ROLLUP (a, b) ORDER BY a NULLS {nulls}, b NULLS {nulls}"
        );
        let path = dir.path().join(format!("{nulls}.csv"));
        std::fs::write(&path, swath(&["--format", "csv", &query]).stdout).expect("written");
        let read = engine.query(&format!("FROM '{}'", path.display())).expect("read");
        assert_eq!(read.row_count(), 10_001, "NULLS {nulls}");
    }
}
