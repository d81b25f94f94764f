//! A later load reads its values as one query over all files would, or fails.

use swath::Engine;

use super::Step::{Fails, Gives, Notes, Run, Write};
use super::{LOAD, check, check_all_kinds, check_kind};
use crate::rounds::some_of;
use crate::support::with_slashes;

const SECOND_VALUE: &str = "SELECT x::VARCHAR FROM '@/lake' WHERE id = 2";

fn file(delimiter: char, id: u8, value: &str) -> &'static str {
    let quote = if value.contains(delimiter) { "\"" } else { "" };
    format!("id{delimiter}x\n{id}{delimiter}{quote}{value}{quote}\n").leak()
}

#[test]
fn two_loads_agree_with_one_query() {
    const NUMBERS: [&str; 8] =
        ["12.5", "12,50", "1.500", "1,500", "1.234,50", "1,234.50", "$5", "€5"];
    const DATES: [&str; 5] = ["2024-01-02", "13/02/2024", "02/13/2024", "02/03/2024", "02.03.2024"];
    let pairs =
        |all: &'static [&str]| all.iter().flat_map(move |a| all.iter().map(move |b| (*a, *b)));
    let engine = Engine::open().expect("an engine");
    let rows = |sql: &str| engine.query(sql).map(|answer| crate::slt::rows(&answer).concat());
    for delimiter in [',', ';'] {
        for (first, second) in
            some_of(pairs(&NUMBERS).chain(pairs(&DATES).filter(|_| delimiter == ',')))
        {
            let dir = tempfile::tempdir().expect("a directory");
            let root = with_slashes(dir.path());
            let load = |name: &str, id, value| {
                std::fs::write(dir.path().join(name), file(delimiter, id, value)).expect("writes");
                rows(&format!("COPY INTO '{root}/lake' FROM '{root}/*.csv'")).is_ok()
            };
            // Values with two readings define no column.
            let is_ambiguous = first == "02/03/2024" || first == "1.500" && delimiter == ';';
            assert_eq!(load("a.csv", 1, first), !is_ambiguous, "{first}");
            if is_ambiguous || !load("b.csv", 2, second) {
                continue;
            }
            let [loaded, queried] = ["lake", "*.csv"].map(|it| {
                rows(&format!("SELECT typeof(x), x FROM '{root}/{it}' ORDER BY id")).expect(it)
            });
            // Strings are stored as written, so they cannot be misread.
            if loaded[0] != "VARCHAR" && queried[0] != "VARCHAR" {
                let value = |text: &String| text.trim_end_matches(".0").to_string();
                let values = |row: &[String]| [value(&row[1]), value(&row[3])];
                assert_eq!(values(&loaded), values(&queried), "{delimiter} {first} {second}");
            } else if loaded[0] != "VARCHAR" {
                let has_two_readings = ["1.500", "1,500", "02/03/2024"].contains(&second);
                assert!(!has_two_readings, "{delimiter} {first} {second}: {loaded:?}");
            }
        }
    }
}

#[test]
fn the_notation_carries_over_on_every_kind_of_table() {
    for (sql_type, delimiter, first, second, expected) in some_of([
        ("DOUBLE", ',', "1.234,50", "1.500", "1500.0"),
        ("DOUBLE", ';', "12,50", "1.500", "1500.0"),
        ("DOUBLE", ',', "1,234.50", "1,500", "1500.0"),
        ("DOUBLE", ',', "1.234,50", "2.5", "2.5"),
        ("DATE", ',', "13/02/2024", "02/03/2024", "2024-03-02"),
        ("DATE", ',', "02/13/2024", "02/03/2024", "2024-02-03"),
        ("TIMESTAMP", ',', "13/02/2024 10:00", "02/03/2024 10:00", "2024-03-02 10:00:00"),
    ]) {
        let steps = [
            Write("raw/a.csv", file(delimiter, 1, first)),
            Run(LOAD),
            Write("raw/b.csv", file(delimiter, 2, second)),
            Run(LOAD),
            Gives(SECOND_VALUE, expected),
        ];
        check_all_kinds(&format!("id BIGINT, x {sql_type}"), &steps);
    }
}

#[test]
fn the_hint_widens_a_column_that_is_too_narrow() {
    for (sql_type, first, second, wider) in some_of([
        ("BIGINT", "10", "40.5", "DOUBLE"),
        ("BIGINT", "10", "12345678901234567890", "DECIMAL(38,0)"),
        ("DATE", "2024-01-02", "2024-01-02 10:00:00", "TIMESTAMP"),
    ]) {
        let steps = [
            Write("raw/a.csv", file(',', 1, first)),
            Run(LOAD),
            Write("raw/b.csv", file(',', 2, second)),
            Fails(LOAD, format!("ALTER COLUMN x TYPE {wider}\"").leak()),
            Run(format!("ALTER TABLE '@/lake' ALTER COLUMN x TYPE {wider}").leak()),
            Gives(LOAD, "1"),
            Gives(SECOND_VALUE, second),
        ];
        check_all_kinds(&format!("id BIGINT, x {sql_type}"), &steps);
    }
}

#[test]
fn the_hint_widens_only_the_elements_that_are_too_narrow() {
    let load = "COPY INTO '@/lake' FROM '@/b.parquet'";
    for (sql_type, value, wider) in [
        ("INT[]", "[1.5::REAL]", "DOUBLE[]"),
        ("DATE[]", "['2024-01-02 10:00:00']", "TIMESTAMP[]"),
        ("MAP(VARCHAR, INT)", "{'a': 1.5::DOUBLE, 'b': 2}", "MAP(VARCHAR, DOUBLE)"),
        (
            "STRUCT(b BIGINT, a INT, u UUID)",
            "{'a': 1.5::DOUBLE, 'b': 2::INT}",
            r#"STRUCT("b" BIGINT, "a" DOUBLE, "u" UUID)"#,
        ),
    ] {
        let steps = [
            Run(format!("COPY (SELECT 2 AS id, {value} AS x) TO '@/b.parquet'").leak()),
            Fails(load, format!("ALTER COLUMN x TYPE {}\"", wider.escape_debug()).leak()),
            Run(format!("ALTER TABLE '@/lake' ALTER COLUMN x TYPE {wider}").leak()),
            Gives(load, "1"),
        ];
        check_kind("memory", &format!("id BIGINT, x {sql_type}"), &steps);
    }
}

#[test]
fn a_column_is_widened_however_the_value_reaches_it() {
    let first = Write("raw/a.csv", "id,x\n1,10\n");
    let renamed =
        "COPY INTO '@/lake' FROM (SELECT id, y AS z FROM (SELECT id, x AS y FROM '@/raw')) (#)";
    let steps =
        [first, Run(renamed), Write("raw/b.csv", "id,x\n2,0.5\n"), Fails(renamed, "z TYPE DOUBLE")];
    check_all_kinds("id BIGINT, z BIGINT", &steps);

    let typed = Run("COPY (SELECT 2 AS id, 0.5::DOUBLE AS x) TO '@/raw/b.parquet'");
    let exact = Run("COPY (SELECT 2 AS id, 5::DOUBLE AS x) TO '@/raw/b.parquet'");
    let steps = [first, Run(LOAD), typed, Fails(LOAD, "x TYPE DOUBLE"), exact, Gives(LOAD, "1")];
    for kind in ["memory", "catalog"] {
        check_kind(kind, "id BIGINT, x BIGINT", &steps);
    }
    #[cfg(feature = "delta")]
    check_kind("delta", "", &steps);

    let rewrite = "COPY (SELECT * REPLACE (x::VARCHAR AS x) FROM '@/lake') TO '@/lake' (OVERWRITE, PARTITION_BY (x))";
    let steps = [
        first,
        Run("COPY INTO '@/lake' FROM '@/raw' (PARTITION_BY (x))"),
        Write("raw/b.csv", "id,x\n2,05\n"),
        Fails(LOAD, "COPY (SELECT * REPLACE (x::VARCHAR AS x)"),
        Run(rewrite),
        Gives(LOAD, "1"),
        Gives(SECOND_VALUE, "05"),
    ];
    check_kind("parquet", "", &steps);
}

#[test]
fn leading_zeros_are_never_dropped_silently() {
    let (first, second) =
        (Write("raw/a.csv", "id,x\n1,90210\n"), Write("raw/b.csv", "id,x\n2,01234\n"));
    let widen = Run("ALTER TABLE '@/lake' ALTER COLUMN x TYPE VARCHAR");
    check(&[
        first,
        Run(LOAD),
        second,
        Fails(LOAD, "x TYPE VARCHAR"),
        widen,
        Run(LOAD),
        Gives(SECOND_VALUE, "01234"),
    ]);
    for code in ["12E4", "+4915112345"] {
        check(&[
            first,
            Run(LOAD),
            Write("raw/b.csv", file(',', 2, code)),
            Fails(LOAD, "x TYPE VARCHAR"),
        ]);
    }
    let typed = "COPY INTO '@/lake' FROM read_csv('@/raw', types => {'x': 'BIGINT'})";
    check(&[first, Run(LOAD), second, Notes(typed, ""), Gives(SECOND_VALUE, "1234")]);
    let declare = Run("COPY (SELECT 0 AS id, 0 AS x) TO '@/lake/' (#)");
    check(&[declare, second, Fails(LOAD, "x TYPE VARCHAR")]);
    check(&[
        Write("raw/x=90210/a.csv", "id\n1\n"),
        Run(LOAD),
        Write("raw/x=01/a.csv", "id\n2\n"),
        Fails(LOAD, "x=01"),
    ]);
}

#[test]
fn ambiguous_dates_are_not_rejected_one_by_one() {
    check(&[
        Write("raw/a.csv", "id,x\n1,2024-01-02\n"),
        Run(LOAD),
        Write("raw/b.csv", "id,x\n2,02/03/2024\n"),
        Fails("COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'reject')", "b.csv"),
    ]);
}

#[test]
fn another_order_of_dates_stops_if_the_first_was_assumed_for_some() {
    let first = Write("raw/a.csv", "id,x\n1,02/13/2024\n");
    let open = Write("raw/b.csv", "id,x\n2,02/03/2024\n");
    let other = Write("raw/c.csv", "id,x\n3,13/03/2024\n");
    let given = "COPY INTO '@/lake' FROM read_csv('@/raw', dateformat => '%d/%m/%Y')";
    check(&[first, Run(LOAD), other, Gives(LOAD, "1")]);
    check(&[first, Run(LOAD), open, Run(LOAD), other, Fails(LOAD, "day first"), Gives(given, "1")]);
}

#[test]
fn a_period_is_null_unless_bad_rows_are_rejected() {
    check(&[
        Write("raw/a.csv", "id,x\n1,5\n"),
        Run(LOAD),
        Write("raw/b.csv", "id,x\n2,.\n"),
        Run(LOAD),
        Write("raw/c.csv", "id,x\n3,.\n4,NA\n"),
        Run("COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'reject')"),
        Gives("SELECT sum(id) FROM '@/lake' WHERE x IS NULL", "6"),
    ]);
}

#[test]
fn digits_that_real_cannot_hold_are_refused() {
    check_all_kinds(
        "x REAL",
        &[
            Run("COPY (SELECT 1::REAL AS x) TO '@/raw/'"),
            Run(LOAD),
            Write("raw/a.csv", "x\n0.1\n19.99\n"),
            Notes(LOAD, ""),
            Write("raw/b.csv", "x\n16777217.5\n"),
            Fails(LOAD, "16777217.5"),
            Write("raw/b.csv", "x\n2\n"),
            Write("raw/c.jsonl", "{\"x\":1234567.89}\n"),
            Fails(LOAD, "1234567.89"),
        ],
    );
    for (columns, export, step) in [
        ("x REAL", "COPY (SELECT '0.1' AS x) TO '@/raw/'", Notes(LOAD, "")),
        ("x REAL", "COPY (SELECT '16777217.5' AS x) TO '@/raw/'", Fails(LOAD, "TYPE DOUBLE")),
        ("x DOUBLE", "COPY (SELECT '9007199254740993' AS x) TO '@/raw/'", Fails(LOAD, "993")),
        ("x REAL[]", "COPY (SELECT [1 / 3] AS x) TO '@/raw/'", Notes(LOAD, "")),
    ] {
        check_kind("memory", columns, &[Run(export), step]);
    }
}
