//! Each logical type, alone and nested, must survive each source and construct. JSON output embeds
//! JSON values only on request.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, FixedSizeBinaryArray, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use parquet::arrow::arrow_writer::ArrowWriterOptions;
use parquet::schema::parser::parse_message_type;
use parquet::schema::types::SchemaDescriptor;
use swath::{Engine, OutputFormat};

use crate::cli::one_shot::swath;
use crate::rounds::some_of;
use crate::support::with_slashes;

/// A type, a string that is valid for it, and a condition on `$x` that fails for a plain string.
const TYPES: [[&str; 3]; 3] = [
    ["JSON", "'[5,6]'", "to_json($x) = '[5,6]'"],
    [
        "UUID",
        "'AAAAAAAA-AAAA-AAAA-AAAA-AAAAAAAAAAAA'",
        "$x = 'Aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa' AND $x LIKE 'aaaaaaaa-%'",
    ],
    ["ENUM('lo', 'hi')", "'hi'", "enum_code($x) = 1"],
];

/// A type around `$t`, a value around `$x`, and how to get `$x` back from the column `v`.
const SHAPES: [[&str; 3]; 4] = [
    ["$t", "$x", "v"],
    ["$t[]", "[$x]", "v[1]"],
    ["STRUCT(f $t)", "{'f': $x}", "v.f"],
    ["MAP(VARCHAR, $t)", "MAP {'k': $x}", "v['k']"],
];

/// Statements that end with a query of the column `v`. `$value` has the type `$type`, whose name as
/// a string is `$name`, and `$plain` is the same with plain strings. The view `src` has `$value` as
/// `v`.
const ROUTES: &[&str] = &[
    // Stored values.
    "FROM src",
    "CREATE OR REPLACE VIEW w AS FROM src; FROM w",
    "CREATE OR REPLACE MATERIALIZED VIEW m AS FROM src; FROM m",
    "CREATE OR REPLACE TABLE t AS FROM src; FROM t",
    "CREATE OR REPLACE TABLE t (v $type); INSERT INTO t SELECT $plain; FROM t",
    "CREATE OR REPLACE TABLE t AS FROM src; UPDATE t SET v = $plain; FROM t",
    "CREATE OR REPLACE TABLE t AS SELECT 1 AS n; ALTER TABLE t ADD COLUMN v $type DEFAULT $plain; FROM t",
    "CREATE OR REPLACE TABLE t AS SELECT $plain AS v; ALTER TABLE t ALTER v TYPE $type; FROM t",
    "CREATE OR REPLACE TABLE t AS SELECT v AS w, n FROM src; ALTER TABLE t RENAME w TO v; FROM t",
    "CREATE OR REPLACE TABLE t (n INT, v $type); MERGE INTO t USING (SELECT 1 AS n, $plain AS v) s USING (n) WHEN NOT MATCHED THEN INSERT; FROM t",
    // Types that are declared to readers.
    "COPY (SELECT $plain AS v) TO '$dir/a.csv'; FROM read_csv('$dir/a.csv', header => true, types => {'v': $name})",
    "COPY (SELECT $plain AS v) TO '$dir/a.csv'; FROM read_csv('$dir/a.csv', header => true, types => [$name])",
    "COPY (SELECT $plain AS v) TO '$dir/a.json'; FROM read_json('$dir/a.json', columns => {'v': $name})",
    "COPY (SELECT $plain AS v) TO '$dir/a.parquet'; FROM read_parquet('$dir/a.parquet', types => {'v': $name})",
    "CREATE OR REPLACE TYPE own AS $type; COPY src TO '$dir/a.parquet'; FROM read_parquet('$dir/a.parquet', types => {'v': 'own'})",
    "COPY src TO '$dir/b.json'; FROM read_json('$dir/b.json', columns => {'v': $name})",
    "COPY (SELECT $plain AS v) TO '$dir/a.csv'; CREATE OR REPLACE TABLE t (v $type); COPY t FROM '$dir/a.csv' (HEADER); FROM t",
    // Table functions and macros.
    "FROM unnest([$value]) t(v)",
    "FROM unnest([$value]) WITH ORDINALITY t(v, n)",
    "FROM src WITH ORDINALITY",
    "CREATE OR REPLACE TABLE t AS FROM src; FROM t WITH ORDINALITY",
    "SELECT w AS v FROM src, LATERAL (SELECT v AS w)",
    "SELECT unnest([v]) AS v FROM src",
    "SELECT unnest({'v': v}) FROM src",
    "FROM query_table('src')",
    "FROM query('FROM src')",
    "CREATE OR REPLACE MACRO tm(x) AS TABLE SELECT x AS v; FROM tm($value)",
    "CREATE OR REPLACE MACRO sm(x) AS (SELECT x); SELECT sm(v) AS v FROM src",
    // Clauses.
    "FROM (VALUES ($value), (NULL)) t(v) WHERE v IS NOT NULL",
    "WITH c AS MATERIALIZED (FROM src) FROM c",
    "WITH RECURSIVE c AS (SELECT $value AS v, 1 AS n UNION ALL SELECT v, n + 1 FROM c WHERE n < 2) FROM c",
    "FROM src UNION ALL FROM src",
    "FROM src UNION ALL BY NAME SELECT n, v FROM src",
    "SELECT b.v FROM src a FULL JOIN src b USING (n)",
    "SELECT b.v FROM src a ASOF JOIN src b ON a.n >= b.n",
    "SELECT b.v FROM src a POSITIONAL JOIN src b",
    "SELECT DISTINCT ON (n) v FROM src",
    "SELECT v FROM src GROUP BY ROLLUP (v) HAVING v IS NOT NULL",
    "FROM src USING SAMPLE 1 ROWS",
    "SELECT COLUMNS('v') FROM src",
    "SELECT s.v FROM (SELECT src AS s FROM src)",
    "SELECT \"1\" AS v FROM (PIVOT src ON n USING first(v))",
    "SELECT v FROM (PIVOT src ON n USING count(*))",
    "SELECT v FROM (UNPIVOT (SELECT v AS a, v AS b FROM src) ON a, b INTO NAME k VALUE v)",
];

/// Expressions over `src` that return its column `v`.
const EXPRESSIONS: &[&str] = &[
    "TRY(v)",
    "TRY($plain::$type)",
    "TRY_CAST($plain AS $type)",
    "(SELECT v)",
    "ARRAY(SELECT v FROM src)[1]",
    "CASE WHEN n = 1 THEN v END",
    "coalesce(NULL, v)",
    "if(n = 1, v, NULL)",
    "nullif(v, NULL)",
    "first(v)",
    "last(v ORDER BY n)",
    "any_value(v)",
    "arg_min(v, n)",
    "arg_max(v, n, 1)[1]",
    "list(v)[1]",
    "list(DISTINCT v)[1]",
    "max(v)",
    "min(v, 1)[1]",
    "mode(v)",
    "quantile_disc(v, 0.5)",
    "approx_top_k(v, 1)[1]",
    "map_keys(histogram(v))[1]",
    "map_keys(list_histogram([v]))[1]",
    "first_value(v) OVER ()",
    "nth_value(v, 1) OVER (ORDER BY n)",
    "lag(v, 0) OVER ()",
    "lead(v, 1, v) OVER ()",
    "max(v) OVER ()",
    "arg_max(v, n) OVER ()",
    "(list(v) OVER ())[1]",
    "list_transform([v], x -> x)[1]",
    "list_transform([v], (x, i) -> x)[1]",
    "list_filter([v], (x, i) -> i = 1)[1]",
    "list_reduce([v, v], (a, b) -> b)",
    "[x FOR x IN [v]][1]",
    "list_distinct([v])[1]",
    "list_sort([v] || [v])[1]",
    "list_last([v][1:])",
    "flatten([[v]])[1]",
    "list_zip([v], [n])[1][1]",
    "struct_extract(struct_pack(a := v), 'a')",
    "map_extract(MAP {1: v}, 1)[1]",
    "map_values(MAP {1: v})[1]",
];

/// Runs statements, and then tests a condition on all rows of the last one.
fn holds(engine: &Engine, statements: &str, condition: &str) -> swath::Result<bool> {
    let mut statements: Vec<&str> = statements.split("; ").collect();
    let query = statements.pop().expect("a query");
    for statement in statements {
        engine.query(statement)?;
    }
    let test = format!("SELECT coalesce(bool_and({condition}), false) FROM ({query})");
    engine.query(&test)?.scalar::<bool>()
}

#[test]
fn every_type_survives_every_source_and_construct() {
    let dir = tempfile::tempdir().expect("a directory");
    let in_memory = Engine::open().expect("an engine");
    let stored = Engine::builder().catalog(dir.path().join("catalog")).build().expect("an engine");
    let selects = EXPRESSIONS.iter().map(|expr| format!("SELECT {expr} AS v FROM src"));
    let routes: Vec<String> = ROUTES.iter().map(ToString::to_string).chain(selects).collect();
    let mut failures = Vec::new();
    for [leaf, string, condition] in TYPES {
        for [shape, wrap, unwrap] in some_of(SHAPES) {
            let sql_type = shape.replace("$t", leaf);
            let fill = |route: &str| {
                route
                    .replace("$value", "($plain::$type)")
                    .replace("$plain", &format!("({})", wrap.replace("$x", string)))
                    .replace("$type", &sql_type)
                    .replace("$name", &format!("'{}'", sql_type.replace('\'', "''")))
                    .replace("$dir", &with_slashes(dir.path()))
            };
            for engine in [&in_memory, &stored] {
                let source = fill("CREATE OR REPLACE VIEW src AS SELECT $value AS v, 1 AS n");
                engine.query(&source).expect("a view");
            }
            let defining = routes.iter().filter(|route| route.starts_with("CREATE"));
            let runs = routes.iter().map(|route| ("memory", &in_memory, route));
            for (storage, engine, route) in
                some_of(runs.chain(defining.map(|it| ("catalog", &stored, it))))
            {
                match holds(engine, &fill(route), &condition.replace("$x", unwrap)) {
                    Ok(true) => {}
                    other => failures.push(format!(
                        "{sql_type} in {storage}: {route}: {:?}",
                        other.map_err(|error| error.to_string())
                    )),
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Writes a Parquet file with one annotated UUID and one annotated JSON value.
#[test]
fn every_conversion_reads_a_json_string_without_its_quotes() {
    let engine = Engine::open().expect("an engine");
    let uuid = "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11";
    let mut cases = vec![
        // These types keep the document as it is.
        ("VARCHAR", "\"a\"".to_string(), "'\"a\"'".to_string()),
        ("JSON", "null".to_string(), "'null'".to_string()),
        // The quotes are removed only once.
        ("ENUM('\"a\"')", r#""\"a\"""#.to_string(), "'\"a\"'".to_string()),
    ];
    for (name, text) in
        [("INTEGER", "1"), ("DATE", "2024-01-05"), ("ENUM('a')", "a"), ("UUID", uuid)]
    {
        cases.push((name, format!("\"{text}\""), format!("'{text}'")));
        cases.push((name, "null".to_string(), "NULL".to_string()));
    }
    let table = "CREATE OR REPLACE TABLE t (k INT PRIMARY KEY, v $t); INSERT INTO t (k) VALUES (0)";
    let conversions = [
        "SELECT CAST($x AS $t) AS v".to_string(),
        "SELECT TRY_CAST(x AS $t) AS v FROM (VALUES ($x)) s(x)".to_string(),
        "CREATE OR REPLACE TABLE t (v $t) AS SELECT $x; FROM t".to_string(),
        format!("{table}; INSERT INTO t VALUES (1, $x); FROM t WHERE k = 1"),
        format!("{table}; INSERT INTO t SELECT 1, $x; FROM t WHERE k = 1"),
        format!("{table}; UPDATE t SET v = $x; FROM t"),
        format!(
            "{table}; INSERT INTO t VALUES (0, $x) ON CONFLICT DO UPDATE SET v = excluded.v; FROM t"
        ),
        format!(
            "{table}; MERGE INTO t USING (SELECT $x AS x) s ON true WHEN MATCHED THEN UPDATE SET v = x; FROM t"
        ),
    ];
    for (name, json, expected) in &cases {
        for [outer, wrap, unwrap] in some_of(SHAPES) {
            let value = wrap.replace("$x", &format!("'{json}'::JSON"));
            let condition = format!("{unwrap}::VARCHAR IS NOT DISTINCT FROM {expected}");
            for conversion in some_of(&conversions) {
                let sql =
                    conversion.replace("$t", &outer.replace("$t", name)).replace("$x", &value);
                let result = holds(&engine, &sql, &condition);
                assert!(matches!(result, Ok(true)), "{sql}: {result:?}");
            }
        }
    }
}

fn write_annotated(path: &Path) {
    let message =
        "message m { required fixed_len_byte_array(16) u (UUID); required binary j (JSON); }";
    let root = Arc::new(parse_message_type(message).expect("a schema"));
    let options = ArrowWriterOptions::new().with_parquet_schema(SchemaDescriptor::new(root));
    let uuids = FixedSizeBinaryArray::try_from_iter([[0xaa_u8; 16]].into_iter()).expect("bytes");
    let documents = StringArray::from(vec!["[5,6]"]);
    let columns = [("u", Arc::new(uuids) as ArrayRef), ("j", Arc::new(documents) as ArrayRef)];
    let batch = RecordBatch::try_from_iter(columns).expect("a batch");
    let file = File::create(path).expect("a file");
    let mut writer =
        ArrowWriter::try_new_with_options(file, batch.schema(), options).expect("a writer");
    writer.write(&batch).expect("written");
    writer.close().expect("closed");
}

#[test]
fn files_supply_the_types_that_they_record() {
    let dir = tempfile::tempdir().expect("a directory");
    let (top, engine) = (with_slashes(dir.path()), Engine::open().expect("an engine"));
    let check = |statements: &str, condition: &str| {
        let statements = statements.replace("$dir", &top);
        assert!(holds(&engine, &statements, condition).expect("runs"), "{statements}: {condition}");
    };
    fs::create_dir(dir.path().join("d")).expect("a directory");
    write_annotated(&dir.path().join("d/a.parquet"));
    let upper = TYPES[1][1];
    check("FROM '$dir/d'", &format!("u = {upper} AND j[1] = '6'"));
    check("FROM read_parquet('$dir/d', types => {'u': 'VARCHAR'})", &format!("u <> {upper}"));
    // Beside a file of plain strings, the columns are plain strings.
    let plain = "COPY (SELECT 'x' AS u, 'y' AS j) TO '$dir/b.parquet'";
    check(
        &format!("{plain}; FROM read_parquet(['$dir/d', '$dir/b.parquet'])"),
        "to_json(j) LIKE '\"%'",
    );
    check(
        &format!("DELETE FROM '$dir/d' WHERE u = {upper}; SELECT count(*) AS n FROM '$dir/d'"),
        "n = 0",
    );

    fs::write(dir.path().join("a.jsonl"), "{\"j\": \"12\"}\n").expect("written");
    check("FROM read_json_objects('$dir/a.jsonl')", "json.j = '\"12\"'");
    check("FROM read_json('$dir/a.jsonl', columns => {'j': 'JSON'})", "json_type(j) = 'VARCHAR'");
    check("FROM read_json('$dir/a.jsonl', columns => {'j': 'VARCHAR'})", "j = '12'");
}

#[test]
fn a_declared_enum_rejects_other_strings_with_their_position() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::open().expect("an engine");
    for (function, name, content) in [
        ("read_csv", "a.csv", "n,e\n1,x\n2,lo\n"),
        ("read_json", "a.jsonl", "{\"e\": \"lo\"}\n{\"e\": \"x\"}\n"),
    ] {
        let path = dir.path().join(name);
        fs::write(&path, content).expect("written");
        let read = |options: &str| {
            let source = format!(
                "{function}('{}', types => {{'e': 'ENUM(''lo'')'}}{options})",
                with_slashes(&path)
            );
            engine.query(&format!("SELECT 10 * count(*) + count(e) FROM {source}"))?.scalar::<i64>()
        };
        let error = read("").expect_err("x is not a label").to_string();
        assert!(error.contains("as ENUM") && error.contains(&format!("{name}:2")), "{error}");
        assert_eq!(read(", on_error => 'null'").expect("runs"), 21);
        assert_eq!(read(", on_error => 'reject'").expect("runs"), 11);
    }
}

#[test]
fn an_insert_into_files_obeys_their_declared_types() {
    let dir = tempfile::tempdir().expect("a directory");
    let (top, engine) = (with_slashes(dir.path()), Engine::open().expect("an engine"));
    fs::write(dir.path().join("a.jsonl"), "{\"j\": 1, \"e\": \"lo\"}\n").expect("written");
    let types = "{'j': 'JSON', 'e': 'ENUM(''lo'')'}";
    let view = format!("CREATE VIEW v AS FROM read_json('{top}', types => {types})");
    let statements = format!("{view}; INSERT INTO v VALUES ('1', 'lo'); FROM v");
    assert!(holds(&engine, &statements, "to_json(j) = '1'").expect("runs"));
    let error = engine.query("INSERT INTO v VALUES ('1', 'x')").expect_err("x is not a label");
    assert!(error.to_string().contains("cannot cast 'x' to ENUM"), "{error}");
}

#[test]
fn strings_of_a_json_file_keep_their_quotes_in_json_values() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("a.json");
    std::fs::write(&path, "{\"j\": \"a\", \"m\": {\"k\": \"a\", \"l\": [1]}}\n{\"j\": \"a\"}\n")
        .expect("written");
    let path = path.display();
    let csv = |sql: String| swath(&["--format", "csv", &sql]).stdout;
    let copied = csv(format!(
        "CREATE TABLE t (j JSON); COPY t (j) FROM '{path}'; SELECT DISTINCT j::VARCHAR = '\"a\"' AS x FROM t"
    ));
    assert!(copied.ends_with("x\ntrue\n"), "{copied}");
    let declared = csv(format!(
        "SELECT m['k']::VARCHAR = '\"a\"' AS x, m['l'] AS l \
         FROM read_json('{path}', columns = {{m: 'MAP(VARCHAR, JSON)'}})"
    ));
    assert_eq!(declared, "x,l\ntrue,[1]\n\"\",\n");
}

#[test]
fn json_output_embeds_json() {
    let query = "SELECT j, j::VARCHAR AS s, [j, NULL] AS l, {'a': j, 'b': '1'} AS r, MAP {j: j} AS m, \
        NULL::JSON AS n FROM (SELECT ('[1,' || chr(10) || '2]')::JSON AS j)";
    let embedded = r#"{"j":[1,2],"s":"[1,\n2]","l":[[1,2],null],"r":{"a":[1,2],"b":"1"},"m":{"[1,\n2]":[1,2]},"n":null}"#;
    let check = |args: &[&str], expected: &str| assert_eq!(swath(args).stdout.trim_end(), expected);
    check(&["--format", "jsonl", query], embedded);
    check(&["--format", "json", query], &format!("[{embedded}]"));
    let returning = "CREATE TABLE t (j JSON); INSERT INTO t VALUES ('[1]') RETURNING j";
    check(&["--format", "jsonl", returning], r#"{"j":[1]}"#);
    check(&[&format!("COPY ({query}) TO '/dev/stdout' (FORMAT jsonl)")], embedded);

    let engine = Engine::open().expect("an engine");
    let mut written = Vec::new();
    engine
        .query(query)
        .expect("runs")
        .write_to(&mut written, OutputFormat::Jsonl)
        .expect("written");
    assert_eq!(String::from_utf8_lossy(&written).trim_end(), embedded);
}

#[test]
fn invalid_json_is_never_embedded() {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("a.csv"), "j\n1: 2\n").expect("written");
    let rows = format!(
        "read_csv('{}', header => true, types => {{'j': 'JSON'}})",
        with_slashes(dir.path())
    );
    let setup = format!("CREATE VIEW t AS SELECT j, [j] AS l FROM {rows}");
    for column in ["j", "l"] {
        let run = swath(&["--format", "jsonl", &format!("{setup}; SELECT {column} FROM t")]);
        assert!(run.code != 0 && run.stderr.contains("cannot embed"), "{}", run.stderr);
        assert_eq!(run.stdout, "");
    }
}
