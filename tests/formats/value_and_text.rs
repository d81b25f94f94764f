//! Each use of a field takes its value or its text: statements by text formats.

use std::path::Path;

use swath::Engine;

use crate::rounds::some_of;

/// The format, and the fields `A`, `B` and `C` of the column `x` in the rows with the ids 1 to 3.
/// Their values ascend, but `A` is last in alphabetical order.
const SOURCES: &[(&str, [&str; 3])] = &[
    ("csv", ["$9.00", "$80.00", "$1,200.50"]),
    ("csv", ["9 Jan 2024", "10 Feb 2024", "2 Mar 2024"]),
    ("jsonl", ["30/01/2024", "13/02/2024", "14/03/2024"]),
    #[cfg(feature = "excel")]
    ("xlsx", ["$9.00", "$80.00", "$1,200.50"]),
    ("keys", ["2024-9-5", "2024-10-5", "2024-11-5"]),
];

/// `f` is a view of the source. The table `t` has its rows, with the text in the column `s`.
#[rustfmt::skip]
const CASES: &[(&str, &str)] = &[
    ("SELECT id, '' || x FROM f ORDER BY x DESC LIMIT 1", "3 {C}"),
    ("SELECT id FROM f WHERE x > '{A}' AND x LIKE '%' ORDER BY x", "2; 3"),
    ("SELECT id FROM f WHERE x BETWEEN '{A}' AND '{B}' AND x IN ('{B}', '{C}')", "2"),
    ("SELECT id FROM f, (SELECT '{B}' AS low) WHERE x > low", "3"),
    ("SELECT id FROM f WHERE x <> 'none' AND trim(x) = '{B}'", "2"),
    ("SELECT format('{}', max(x)), min(x)::VARCHAR, max(x::VARCHAR) FROM f", "{C} {A} {A}"),
    ("SELECT trim(quantile_disc(x, 0.5)), trim(mode(x) FILTER (id = 3)) FROM f", "{B} {C}"),
    ("SELECT trim(max(nullif(x, 'none'))), trim(max(nullif(x, '{C}'))) FROM f", "{C} {B}"),
    ("SELECT string_agg(x, ' ' ORDER BY x) FROM f", "{A} {B} {C}"),
    ("SELECT string_agg(DISTINCT x, ' ' ORDER BY x) FROM f", "{A} {B} {C}"),
    ("SELECT trim(x), count(*) FROM f GROUP BY x ORDER BY x LIMIT 1", "{A} 1"),
    ("SELECT trim(x), grouping(x) FROM f WHERE id = 2 GROUP BY ROLLUP (x) ORDER BY 2", "{B} 0; NULL 1"),
    ("SELECT trim(x) FROM (SELECT x FROM f UNION SELECT x FROM f) ORDER BY x", "{A}; {B}; {C}"),
    ("SELECT trim(x) FROM (FROM f EXCEPT FROM f WHERE id > 1)", "{A}"),
    ("SELECT trim(x) FROM (SELECT DISTINCT ON (id > 0) x FROM f ORDER BY id > 0, x DESC)", "{C}"),
    ("SELECT trim(lag(x) OVER (ORDER BY x)), trim(max(x) OVER ()) FROM f ORDER BY x DESC LIMIT 1", "{B} {C}"),
    ("SELECT trim(greatest(a.x, b.x)), trim(coalesce(NULL, a.x)) FROM f a JOIN f b ON a.id + 2 = b.id", "{C} {A}"),
    ("WITH c AS MATERIALIZED (FROM f) SELECT trim(x) FROM c WHERE x = (SELECT max(x) FROM c)", "{C}"),
    ("SELECT trim((SELECT min(x) FROM f b WHERE b.x > a.x)) FROM f a WHERE id = 1", "{B}"),
    ("SELECT count(*) FROM f, (SELECT (SELECT x FROM f ORDER BY id > 0 LIMIT 1) AS v) WHERE x = v AND trim(x) = trim(v)", "1"),
    ("SELECT trim((SELECT x FROM f b WHERE b.id = a.id + 1 LIMIT 1)) FROM f a ORDER BY id", "{B}; {C}; NULL"),
    ("SELECT trim(y) FROM f, LATERAL (SELECT x AS y) ORDER BY y LIMIT 1", "{A}"),
    ("SELECT trim(y) FROM (SELECT unnest(list(x)) AS y FROM f) ORDER BY y LIMIT 1", "{A}"),
    ("WITH RECURSIVE r(n, y) AS (SELECT id, x FROM f UNION SELECT n - 1, y FROM r WHERE n > 0) SELECT trim(max(y)) FROM r WHERE n = 0", "{C}"),
    ("SELECT trim(s.a), s.b || '' FROM (SELECT {a: x, b: id} AS s FROM f) ORDER BY s.a LIMIT 1", "{A} 1"),
    ("SELECT trim(a) FROM (SELECT unnest(list({a: x}), recursive := true) FROM f) WHERE a > '{B}'", "{C}"),
    ("SELECT trim(max({a: x}).a), trim(list_sort(list({a: x}))[1].a) FROM f", "{C} {A}"),
    ("SELECT trim(s.a) FROM (SELECT {a: x, b: 1} AS s FROM f UNION SELECT {b: 1, a: x} FROM f) ORDER BY s.a", "{A}; {B}; {C}"),
    ("SELECT trim(map_keys(histogram(x))[1]), trim(map_keys(list_histogram(list(x)))[3]) FROM f", "{A} {C}"),
    ("SELECT t.id FROM f JOIN t ON x = s ORDER BY x DESC LIMIT 1", "3"),
    ("CREATE OR REPLACE TABLE u AS FROM f; SELECT id FROM u ORDER BY x DESC LIMIT 1", "3"),
    ("CREATE OR REPLACE TABLE u AS SELECT id, x::TEXT AS x FROM f; SELECT x FROM u WHERE id = 3", "{C}"),
    ("INSERT INTO t SELECT 4, max(x) FROM f RETURNING s", "{C}"),
    ("UPDATE t SET s = x FROM f WHERE t.id = 1 AND x > '{B}' RETURNING s", "{C}"),
    ("DELETE FROM t WHERE s IN (SELECT x FROM f WHERE x > '{B}') RETURNING id", "3"),
    ("MERGE INTO t USING f ON s = x WHEN MATCHED AND x > '{B}' THEN UPDATE SET s = x || '!' RETURNING s", "{C}!"),
    ("MERGE INTO t USING (FROM f ORDER BY x LIMIT 1) ON false WHEN NOT MATCHED THEN INSERT VALUES (4, x) RETURNING s", "{A}"),
];

const TABLE: &str =
    "CREATE OR REPLACE TABLE t AS FROM (VALUES (1, '{A}'), (2, '{B}'), (3, '{C}')) v(id, s)";

/// The rows of a statement, or its error.
fn run(engine: &Engine, sql: &str) -> String {
    match engine.query(sql) {
        Ok(answer) => {
            Vec::from_iter(crate::slt::rows(&answer).into_iter().map(|row| row.join(" ")))
                .join("; ")
        }
        Err(error) => error.message().to_string(),
    }
}

/// Writes a partition with one Parquet row for each key.
fn write_partitions(engine: &Engine, root: &Path, name: &str, keys: &[&str]) {
    for (id, key) in (1..).zip(keys) {
        let partition = root.join(format!("{name}={key}"));
        std::fs::create_dir_all(&partition).expect("a partition");
        let copy = format!("COPY (SELECT {id} AS id) TO '{}/data.parquet'", partition.display());
        engine.query(&copy).expect("writes");
    }
}

#[test]
fn order_uses_the_value_and_string_operations_the_text() {
    let mut failures = Vec::new();
    for (format, [a, b, c]) in SOURCES {
        let fill = |text: &str| text.replace("{A}", a).replace("{B}", b).replace("{C}", c);
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join(format!("f.{format}"));
        let engine = Engine::builder().threads(1).build().expect("an engine");
        if *format == "keys" {
            write_partitions(&engine, &path, "x", &[a, b, c]);
        } else {
            let copy = format!("{TABLE}; COPY (SELECT id, s AS x FROM t) TO '{}'", path.display());
            engine.query(&fill(&copy)).expect("writes");
        }
        engine.query(&format!("CREATE VIEW f AS FROM '{}'", path.display())).expect("a view");
        for (sql, expected) in some_of(CASES) {
            let found = run(&engine, &fill(&format!("{TABLE}; {sql}")));
            if found != fill(expected) {
                failures.push(format!("{sql} ({format}, {a}): {found}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_text_follows_a_field_through_nested_values() {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    let mut failures = Vec::new();
    for path in some_of([
        "{a: $, b: day}.a",
        "{a: day, b: {c: [$]}}.b.c[1]",
        "get_field({a: {b: $, c: day}}, 'a', 'b')",
        "row(day, $)[2]",
        "struct_insert({a: day}, b := $).b",
        "struct_update({a: day, b: day}, a := $).a",
        "struct_concat(row(day), row($))[2]",
        "struct_extract_at({a: day, b: $}, 2)",
        "coalesce(NULL, {a: $, b: day}).a",
        "[{b: day, a: NULL}, {a: $, b: NULL}][2].a",
        "(SELECT {a: $, b: day}).a",
        "(MAP {'k': $})['k']",
        "map([day], [$])[day]",
        "map_keys(map([$], [day]))[1]",
        "map_values(map([day], [$]))[1]",
        "map_entries(map([day], [$]))[1].value",
        "map_from_entries([('k', $)])['k']",
        "map_concat(MAP {'j': day}, MAP {'k': $})['k']",
        "list_zip([day], [$])[1][2]",
        "flatten([[day], [$]])[2]",
        "list_append([day], $)[2]",
        "list_prepend($, [day])[1]",
        "list_resize([day], 2, $)[2]",
        "array_repeat($, 2)[2]",
        "list_replace([day], day, $)[1]",
        "list_sort([[$]])[1][1]",
        "list_transform([{a: $, b: day}], s -> s.a)[1]",
        "list_filter([day, $], (d, i) -> i = 2)[1]",
        "list_transform([day, $], (d, i) -> d)[2]",
        "list_reduce([day, $], (a, b) -> greatest(a, b))",
        "mode($) OVER ()",
        "(list(DISTINCT $) OVER ())[1]",
        "TRY($)",
    ]) {
        // A computed value has no text, although it lies beside a field.
        for (item, value, expected) in
            [("upper(#)", "day", "16 FEB 2024"), ("'' || #", "day + 1", "2024-02-17")]
        {
            let item = item.replace('#', &path.replace('$', value));
            let sql = format!("SELECT {item} FROM 'testdata/column_use/orders.csv' WHERE id = 2");
            let found = run(&engine, &sql);
            failures.extend((found != expected).then(|| format!("{item}: {found}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn the_text_of_a_key_chooses_rows_and_prunes_files() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().threads(1).build().expect("an engine");
    write_partitions(&engine, dir.path(), "mm", &["01", "02", "03"]);
    let run = |sql: &str| run(&engine, &sql.replace('$', &format!("'{}'", dir.path().display())));
    assert_eq!(run("UPDATE $ SET id = 7 WHERE mm LIKE '01'"), "1");
    assert_eq!(run("DELETE FROM $ WHERE 'm' || mm <> 'm01'"), "2");
    std::fs::create_dir(dir.path().join("mm=04")).expect("a partition");
    std::fs::write(dir.path().join("mm=04/data.parquet"), "damaged").expect("a file");
    assert_eq!(run("SELECT id, mm FROM $ WHERE 'm' || mm = 'm01'"), "7 1");
}

#[test]
fn a_returned_key_has_the_text_of_its_directory() {
    const MERGE: &str = "MERGE INTO $ USING (VALUES (1), (9)) s(n) ON id = n
        WHEN MATCHED THEN UPDATE SET id = 8 WHEN NOT MATCHED THEN INSERT VALUES (n, 5)";
    let padded = ["01", "02", "2"];
    for (keys, change, expected) in [
        (padded, "DELETE FROM $ WHERE mm = 2", "m02; m2"),
        (padded, "UPDATE $ SET id = 9", "m01; m02; m2"),
        (padded, "UPDATE $ SET id = 9, mm = id + 1", "m2; m03; m04"),
        (padded, "INSERT INTO $ VALUES (7, 1), (8, 12), (9, NULL)", "m01; m12; NULL"),
        (padded, MERGE, "m01; m05"),
        (["1", "2", "3"], MERGE, "m1; m5"),
        (["2024-1-5", "2024-2-5", "2024-3-5"], "DELETE FROM $ WHERE id = 2", "m2024-2-5"),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let engine = Engine::builder().threads(1).build().expect("an engine");
        write_partitions(&engine, dir.path(), "mm", &keys);
        let table = format!("'{}'", dir.path().display());
        let run = |sql: &str| run(&engine, &sql.replace('$', &table));
        assert_eq!(run(&format!("{change} RETURNING 'm' || mm")), expected, "{change}");
        if !change.starts_with("DELETE") {
            assert_eq!(run("SELECT 'm' || mm FROM $ WHERE id > 3 ORDER BY mm, 1"), expected);
        }
    }
}

#[test]
fn a_parameter_is_assigned_as_it_was_typed() {
    let sql = "CREATE TABLE t (a VARCHAR, b VARCHAR, n INTEGER); INSERT INTO t VALUES ($c, '', $c);
        INSERT INTO t SELECT $c, '', $c; UPDATE t SET b = $c WHERE a = $c; FROM t";
    let run = crate::cli::one_shot::swath(&["--format", "csv", "-P", "c=1e3", sql]);
    assert!(run.stdout.ends_with(&"1e3,1e3,1000\n".repeat(2)), "{}{}", run.stdout, run.stderr);
}
