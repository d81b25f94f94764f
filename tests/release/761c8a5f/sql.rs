//! The statements, functions, options, settings and result types that the release added.

use super::{check, fixtures, outcome};
use crate::release::stdout;
use crate::support::scratch_copy;

#[test]
fn statements_run() {
    check(&[
        ("CALL range(2)", "0|1"),
        ("INSTALL httpfs; LOAD httpfs; CHECKPOINT; VACUUM", ""),
        ("CREATE TABLE t (a, s) AS SELECT 1, {x: 1, y: 2}; SELECT a FROM t", "1"),
        ("UPDATE t SET s.x = 5 RETURNING s.x, s.y", "5,2"),
        ("INSERT INTO t BY POSITION SELECT 2, NULL", "1"),
        ("CREATE TEMP TABLE t (a INTEGER); DROP TABLE t; SELECT count(*) FROM t", "2"),
        (
            "CREATE TABLE u (
                 a SERIAL, b INT GENERATED ALWAYS AS IDENTITY (START WITH 5), c AS (a + b));
             INSERT INTO u DEFAULT VALUES RETURNING *",
            "1,5,6",
        ),
        ("CREATE MACRO m(a DOUBLE) AS a, (a, b) AS b; SELECT m(1), m(1, 2)", "1.0,2"),
        ("CREATE MACRO IF NOT EXISTS m(a) AS 0; SELECT m(1)", "1.0"),
        (
            "CREATE TABLE 'new/' (a INT PRIMARY KEY); INSERT INTO 'new' VALUES (1), (1)",
            "unique_violation",
        ),
        ("DELETE FROM 'lake' WHERE filename LIKE '%shop=north%' RETURNING id", "1"),
    ]);
}

#[test]
fn inspection_prints_a_result_and_changes_nothing() {
    let fixtures = fixtures();
    let statements = [
        "PRAGMA show_tables",
        "EXPLAIN UPDATE orders SET n = 0",
        "EXPLAIN DELETE FROM orders",
        "EXPLAIN MERGE INTO orders USING sales USING (id) WHEN MATCHED THEN DELETE",
    ];
    for sql in statements {
        assert!(!stdout(fixtures.path(), &["--catalog", "catalog", sql]).is_empty(), "{sql}");
    }
    assert_eq!(outcome(fixtures.path(), "SELECT sum(n) FROM orders"), "6");
}

#[test]
fn queries_give_the_same_values() {
    check(&[
        ("SELECT list_quantile_cont([1, 2], 0.5), array_quantile_cont([1, 2], 0.5)", "1.5,1.5"),
        ("SELECT format('{:t.}', 1234567), printf('%2$s%1$s', 'a', 'b')", "1.234.567,ba"),
        ("SELECT @(-4), l[:-:-1] = [2, 1] FROM (SELECT [1, 2] AS l)", "4,true"),
        ("SELECT concat_ws('-', ['a', 'b']), 1 IN [2, NULL]", "a-b,false"),
        ("SELECT regexp_extract_all('a1', '(a)(1)', ['l', 'd'])[1].d", "1"),
        ("SELECT epoch_ms(strptime('1970-01-01 +02:00', '%Y-%m-%d %Z'))", "-7200000"),
        ("SELECT avg(t::TIME) FROM (VALUES ('01:00'), ('03:00')) v(t)", "02:00:00"),
        ("SELECT DISTINCT ON (COLUMNS('^id$')) id FROM orders ORDER BY id", "1|2"),
        ("FROM (VALUES (1, 2, 5)) t(a, b, v) PIVOT (sum(v) FOR a IN (1) b IN (2, 3))", "5,"),
        ("UNPIVOT (SELECT 1 AS a, 2 AS b) ON (a, b) AS p INTO NAME k VALUE v, w", "p,1,2"),
    ]);
}

#[test]
fn result_types_are_unchanged() {
    check(&[
        ("SELECT typeof(1::FLOAT(24)), typeof(1::FLOAT(25))", "REAL,DOUBLE"),
        ("SELECT typeof(coalesce(DATE '2024-01-01', TIMESTAMP '2024-01-01'))", "TIMESTAMP"),
        ("SELECT typeof(coalesce(DATE '2024-01-01', now()))", "TIMESTAMPTZ"),
        ("SELECT typeof(a) FROM (SELECT 1::INTEGER AS a INTERSECT SELECT 1::BIGINT)", "BIGINT"),
        ("SELECT s.a, s.b FROM (SELECT {a: 1} AS s UNION ALL SELECT {b: 2}) ORDER BY 1", "1,|,2"),
    ]);
}

#[test]
fn settings_and_read_options_are_accepted() {
    check(&[
        ("PRAGMA threads = 1; SELECT current_setting('threads')", "1"),
        ("SET temp_directory = '.'; RESET temp_directory", ""),
        ("SET swath.immediate_file_writes = on", ""),
        ("COPY (SELECT json_object('k', 5) AS j) TO 'a.json'", "1"),
        ("SELECT j.k + 1 FROM read_json('a.json', records => true)", "6"),
        ("SELECT label FROM read_csv('book.csv', names => ['label']) WHERE n = 1", "tea"),
        ("SELECT min(n) FROM read_csv('book.csv', auto_type_candidates => ['DOUBLE'])", "1.0"),
        ("SELECT count(*) FROM read_xlsx('book.xlsx', sheet => ['Sheet1'])", "4"),
    ]);
}

#[test]
fn copy_options_write_the_same_text() {
    let fixtures = fixtures();
    let cases = [
        ("1", "csv, BOM", "\u{feff}a\n1\n"),
        ("DATE '2024-01-31'", "csv, DATEFORMAT '%d/%m/%Y'", "a\n31/01/2024\n"),
        ("TIMESTAMP '2024-01-31 12:00'", "csv, TIMESTAMPFORMAT '%Y %H'", "a\n2024 12\n"),
        ("json_array(1)", "json, ARRAY false", "{\"a\":[1]}\n"),
        ("NULL", "list, HEADER false, NULLSTR 'NA'", "NA\n"),
    ];
    for (value, options, expected) in cases {
        let sql = format!("COPY (SELECT {value} AS a) TO 'out' (FORMAT {options})");
        assert_eq!(outcome(fixtures.path(), &sql), "1", "{sql}");
        let text = std::fs::read_to_string(fixtures.path().join("out")).expect("a file");
        assert_eq!(text, expected, "{sql}");
    }
}

#[test]
fn an_iceberg_table_is_read() {
    let dir = scratch_copy("testdata/iceberg");
    let cases = [
        ("'orders'", "3"),
        ("'orders' AT (VERSION => 'before_delete')", "4"),
        ("iceberg_scan('orders', allow_moved_paths => true)", "3"),
        ("iceberg_scan('orders', snapshot_from_id => 3485591818204470305)", "4"),
        ("iceberg_scan('orders', snapshot_from_timestamp => '2100-01-01')", "3"),
        ("(SELECT version, operation, refs FROM history('orders'))", "2"),
    ];
    for (table, row_count) in cases {
        let sql = format!("SELECT count(*) FROM {table}");
        assert_eq!(outcome(dir.path(), &sql), row_count, "{sql}");
    }
}
