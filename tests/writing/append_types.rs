//! An append never turns a stored column into strings.

use std::fs;

use swath::{Engine, Error};

use crate::rounds::some_of;

const FORMATS: [&str; 4] = ["parquet", "arrow", "csv", "jsonl"];

/// A scratch directory, written as `$` in statements.
struct Scratch(tempfile::TempDir, Engine);

impl Scratch {
    fn new(files: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            let path = dir.path().join(name);
            fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            fs::write(path, text).expect("written");
        }
        Scratch(dir, Engine::open().expect("an engine"))
    }

    /// The values of the result, separated by spaces.
    fn query(&self, sql: &str) -> Result<String, Error> {
        let answer = self.1.query(&sql.replace('$', &self.0.path().to_string_lossy()))?;
        Ok(crate::slt::rows(&answer).concat().join(" "))
    }

    fn run(&self, sql: &str) -> String {
        self.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    fn warns(&self, sql: &str) -> bool {
        let answer = self.1.query(&sql.replace('$', &self.0.path().to_string_lossy())).expect(sql);
        answer.notes().iter().any(|note| note.message.ends_with("into strings"))
    }

    fn refuse(&self, sql: &str) -> Error {
        let error = self.query(sql).expect_err(sql);
        assert!(error.message().ends_with("into strings"), "{sql}: {error}");
        error
    }
}

/// The text that a hint suggests typing.
fn suggestion(error: &Error, idx: usize) -> &str {
    error.hints()[idx].split_once(": ").expect("a suggestion").1
}

#[test]
fn a_typo_is_rejected_with_its_line_and_the_hints_work() {
    let filler = "2,5\n".repeat(100_000);
    let long = format!("k,v\n{filler}2,1O\n{filler}");
    for (format, added, line, sum) in some_of([
        ("parquet", "k,v\n2,5\n2,1O\n2,7\n", 3, "31"),
        ("arrow", "k,v\n2,1O\n", 2, "19"),
        ("csv", "k,v\n2,5\n2,1O\n2,7\n", 3, "31"),
        ("jsonl", "k,v\n2,5\n2,1O\n2,7\n", 3, "31"),
        ("parquet", "k,v\n2,0.5\n2,1.5\n2,2.5\n2,3.5\n2,1O\n", 6, "27"),
        ("parquet", long.as_str(), 100_002, "1000019"),
    ]) {
        let dir = Scratch::new(&[("a.csv", "k,v\n1,9\n1,10\n"), ("b.csv", added)]);
        dir.run(&format!("COPY (FROM '$/a.csv') TO '$/d' (FORMAT {format}, PARTITION_BY (k))"));
        let append = |from: &str| format!("COPY (FROM {from}) TO '$/d' (PARTITION_BY (k), APPEND)");
        let error = dir.refuse(&append("'$/b.csv'"));
        assert!(error.message().contains("'1O'"), "{format}: {error}");
        assert!(error.to_string().contains(&format!("b.csv:{line}")), "{format}: {error}");
        dir.run(&append(suggestion(&error, 0)));
        assert_eq!(dir.run("SELECT sum(v)::BIGINT FROM '$/d'"), sum, "{format}");
        dir.run(&suggestion(&error, 1).replace("...", "SELECT 3 AS k, 'x' AS v"));
        assert_eq!(dir.run("SELECT v FROM '$/d/k=3'"), "x", "{format}");
    }
}

#[test]
fn the_error_names_a_parquet_file_and_keeps_the_options_of_a_call() {
    let dir = Scratch::new(&[("b.csv", "title\nv\n5\n1O\n7\n")]);
    dir.run("COPY (SELECT 1 AS v) TO '$/d/'; COPY (SELECT 'x' AS v) TO '$/b.parquet'");
    let error = dir.refuse("COPY (FROM '$/b.parquet') TO '$/d' (APPEND)");
    assert!(error.to_string().contains("b.parquet"), "{error}");
    let error = dir.refuse("COPY (FROM read_csv('$/b.csv', skip => 1)) TO '$/d' (APPEND)");
    assert!(suggestion(&error, 0).ends_with("to the options of read_csv"), "{error}");
}

#[test]
fn values_of_another_type_are_rejected() {
    for format in FORMATS {
        for (stored, added) in some_of([
            ("1", "'x'"),
            ("1", "'007'"),
            ("1", "DATE '2024-01-01'"),
            ("1.5::DOUBLE", "true"),
            ("DATE '2024-01-01'", "'soon'"),
            ("TIMESTAMP '2024-01-01 10:00:00'", "5"),
            ("true", "'maybe'"),
            ("1", "INTERVAL 1 DAY"),
            ("DATE '2024-01-01'", "'x'::BLOB"),
        ]) {
            let dir = Scratch::new(&[]);
            let copy = |value: &str, mode: &str| {
                format!(
                    "COPY (SELECT 1 AS k, 1 AS n, {value} AS v) TO '$/d' \
                     (FORMAT {format}, PARTITION_BY (k), {mode})"
                )
            };
            dir.run(&copy(stored, "APPEND"));
            dir.refuse(&copy(added, "APPEND"));
            dir.refuse(&copy(added, "REPLACE_PARTITIONS"));
            dir.run(&copy(added, "OVERWRITE"));
        }
    }
}

#[test]
fn a_nested_value_is_rejected_in_a_column_of_numbers() {
    for (format, added) in FORMATS.iter().flat_map(|it| [(it, "[1]"), (it, "{'a': 1}")]) {
        let dir = Scratch::new(&[]);
        dir.run(&format!("COPY (SELECT 1 AS v) TO '$/d/' (FORMAT {format})"));
        dir.query(&format!("COPY (SELECT {added} AS v) TO '$/d' (APPEND)")).expect_err(format);
        assert_eq!(dir.run("SELECT v + 1 FROM '$/d'"), "2");
    }
}

#[test]
fn a_load_into_a_table_and_an_insert_into_inferred_types_round_nothing() {
    for (column, kept, rounded) in some_of([
        ("INT[]", "[1.0::DOUBLE, NULL]", "[1.5::DOUBLE]"),
        ("DECIMAL(5, 1)[][]", "[[1.10], NULL]", "[[1.26]]"),
        ("STRUCT(n INT, d DATE)", "{'d': '2024-1-5', 'n': 1.0}", "{'d': '2024-1-5', 'n': 1.5}"),
        ("DECIMAL(5, 1)", "'1.30'", "'1.26'"),
        ("DECIMAL(5, 1)[]", "['1.30']", "['1.26']"),
        ("DECIMAL(5, 1)[]", "'[1.30]'", "'[1.26]'"),
        ("INT[]", "['01', '1.0', NULL]", "['1.5']"),
        ("DATE", "'2024-1-5 00:00'", "'2024-01-05 10:00'"),
        ("DATE", "'20240105'", "'2024-01-05T00:00:01'"),
        ("DATE[]", "['2024-1-5', '20240105', NULL]", "['2024-01-05 10:00']"),
        ("MAP(INT, INT)", "{'1': 1}", "{'1.5': 1}"),
        ("MAP(VARCHAR, BOOLEAN)", "{'a': 1, 'b': 'true'}", "{'a': 5, 'b': 'true'}"),
        (
            "STRUCT(n INT, u UUID)",
            "{'n': 1, 'u': repeat('A', 32)}",
            "{'n': 1.5, 'u': repeat('A', 32)}",
        ),
        ("INT[]", "'[1, NULL]'", "'[1.5]'"),
        ("BOOLEAN", "1", "5"),
        ("BOOLEAN[]", "[1, 0]", "[5]"),
        ("DATE[]", "[TIMESTAMP '2024-01-05']", "[TIMESTAMP '2024-01-05 10:00']"),
        ("MAP(VARCHAR, INT)", "MAP {'b': 2.0, 'a': 1.0}", "MAP {'a': 1.5}"),
        ("MAP(INT, VARCHAR)", "MAP {1.0: 'a'}", "MAP {1.5: 'a'}"),
        ("MAP(VARCHAR, INT)", "{'a': 1, 'b': 2.0}", "{'a': 1, 'b': 2.5}"),
        ("STRUCT(x INT, m MAP(VARCHAR, INT))", "{'m': MAP {'a': 1.0}}", "{'m': MAP {'a': 1.5}}"),
    ]) {
        for (value, is_loaded) in [(kept, true), (rounded, false)] {
            let result = Scratch::new(&[]).query(&format!(
                "COPY (SELECT {value} AS v) TO '$/d/'; CREATE TABLE t (v {column}); COPY INTO t FROM '$/d';
                 SELECT v = ({value})::{column} FROM t"
            ));
            assert_eq!(
                result.as_deref().ok(),
                is_loaded.then_some("true"),
                "{value} as {column}: {result:?}"
            );
        }
    }
    let dir = Scratch::new(&[("j/a.jsonl", "{\"v\": [1]}\n")]);
    dir.query("INSERT INTO '$/j' VALUES ([1.5])").expect_err("rounded");
    dir.run("INSERT INTO '$/j' VALUES ([2.0]), (NULL)");
    dir.run("CREATE TABLE r (v REAL[]); COPY (SELECT [0.1::DOUBLE] AS v) TO '$/d/'; COPY INTO r FROM '$/d'");
    assert_eq!(dir.run("SELECT sum(v[1]) FROM '$/j'"), "3");
}

#[test]
fn values_that_keep_or_widen_the_type_are_added() {
    for format in FORMATS {
        for (stored, added, expected) in some_of([
            ("1", "2.5::DOUBLE", "DOUBLE"),
            ("1", "'2'", "BIGINT"),
            ("1", "NULL::VARCHAR", "BIGINT"),
            ("1", "NULL::DATE", "BIGINT"),
            ("DATE '2024-01-01'", "TIMESTAMP '2024-01-01 10:00:00'", "TIMESTAMP"),
            ("DATE '2024-01-01'", "'2024-01-02'", "DATE"),
            ("true", "'false'", "BOOLEAN"),
            ("'x'", "1", "VARCHAR"),
            ("NULL", "'x'", "VARCHAR"),
        ]) {
            let dir = Scratch::new(&[]);
            for value in [stored, added] {
                dir.run(&format!(
                    "COPY (SELECT 1 AS n, {value} AS v) TO '$/d' (FORMAT {format}, APPEND)"
                ));
            }
            let found = dir.run("SELECT typeof(v), count(*) FROM '$/d' GROUP BY ALL");
            assert_eq!(found, format!("{expected} 2"), "{format}: {stored}, {added}");
        }
    }
}

#[test]
fn embedded_json_is_checked_as_it_is_written() {
    for (stored, accepted, refused) in [
        ("1", vec!["-5", " 1.5 ", "null"], vec!["\"x\"", "\"5\"", "true", "[2]", "{}"]),
        ("true", vec!["false"], vec!["5", "\"x\""]),
        ("DATE '2024-01-01'", vec!["\"2024-01-02\""], vec!["\"soon\"", "5"]),
        ("'x'", vec!["5", "\"y\""], vec![]),
        ("{'k': 1}", vec!["{\"k\": null}", "{\"m\": []}"], vec![]),
    ] {
        let dir = Scratch::new(&[]);
        dir.run(&format!("COPY (SELECT {stored} AS v) TO '$/d/' (FORMAT jsonl)"));
        let append = |json: &str| format!("COPY (SELECT '{json}'::JSON AS v) TO '$/d' (APPEND)");
        for json in refused {
            dir.refuse(&append(json));
        }
        for json in accepted {
            dir.run(&append(json));
        }
        let is_string = dir.run("SELECT DISTINCT typeof(v) FROM '$/d'") == "VARCHAR";
        assert_eq!(is_string, stored == "'x'", "{stored}");
    }
}

#[test]
fn a_string_that_is_escaped_as_a_formula_is_not_a_number() {
    let dir = Scratch::new(&[("d/a.csv", "v,s\n1,x\n")]);
    let append = |value: &str| {
        format!("COPY (SELECT {value} AS v, '=x' AS s) TO '$/d' (APPEND, ESCAPE_FORMULAS)")
    };
    dir.refuse(&append("'-5'"));
    dir.run(&format!("{}; {}", append("'7'"), append("-5")));
    dir.run("COPY (SELECT '-1' AS v, 'y' AS s) TO '$/d' (APPEND)");
    assert_eq!(dir.run("SELECT sum(v) FROM '$/d'"), "2");
}

#[test]
fn the_column_type_comes_from_the_whole_directory() {
    let append = |value: &str| format!("COPY (SELECT 1 AS n, {value} AS v) TO '$/d' (APPEND)");
    // The first file lacks the column, or has no value in it.
    for first in ["COPY (SELECT 1 AS n) TO '$/d' (APPEND)".into(), append("NULL::VARCHAR")] {
        let dir = Scratch::new(&[]);
        dir.run(&format!("{first}; {}", append("1")));
        let error = dir.refuse(&append("'x'"));
        dir.run(&format!(
            "COPY (SELECT {} AS v FROM (SELECT 'x' AS v)) TO '$/d' (APPEND)",
            suggestion(&error, 0)
        ));
        assert_eq!(dir.run("SELECT sum(v), count(*) FROM '$/d'"), "1 3");
    }
    Scratch::new(&[]).run(&format!("{}; {}", append("NULL::INTEGER"), append("'x'")));
    Scratch::new(&[("d/a.csv", "n,v\n1,1\n"), ("d/b.csv", "n,v\n1,x\n")]).run(&append("'y'"));
}

#[test]
fn partition_keys_struct_fields_and_notations_are_checked_too() {
    let keyed =
        |key: &str| format!("COPY (SELECT {key} AS k, 1 AS n) TO '$/d' (PARTITION_BY (k), APPEND)");
    let dir = Scratch::new(&[]);
    dir.run(&format!("{}; {}", keyed("1"), keyed("'2'")));
    dir.refuse(&keyed("'2x'"));
    Scratch::new(&[]).run(&format!("{}; {}", keyed("'1'"), keyed("'2x'")));

    let dir = Scratch::new(&[]);
    dir.run("COPY (SELECT {'a': [1]} AS s) TO '$/d/'; COPY (SELECT {'a': [1.5]} AS s) TO '$/d' (APPEND)");
    dir.refuse("COPY (SELECT {'a': ['x']} AS s) TO '$/d' (APPEND)");

    let dir = Scratch::new(&[("d/a.csv", "n,day\n1,15/01/2024\n2,16/01/2024\n")]);
    dir.refuse("COPY (SELECT 3 AS n, DATE '2024-01-17' AS day) TO '$/d' (APPEND)");
    dir.run("COPY (SELECT 3 AS n, '17/01/2024' AS day) TO '$/d' (APPEND)");

    let dir = Scratch::new(&[("d/a.csv", "n,price\n1,\"€1,200.00\"\n2,€5\n")]);
    dir.run("INSERT INTO '$/d' VALUES (3, '€7')");
    dir.refuse("INSERT INTO '$/d' VALUES (4, 'free')");
    assert_eq!(dir.run("SELECT sum(price)::BIGINT FROM '$/d'"), "1212");
}

#[test]
fn a_copy_into_one_partition_is_checked_against_the_others() {
    for format in FORMATS {
        let dir = Scratch::new(&[]);
        dir.run(&format!(
            "COPY (SELECT 1 AS k, 1 AS m, 9 AS v) TO '$/d' (FORMAT {format}, PARTITION_BY (k, m))"
        ));
        let append = |value: &str, to: &str| {
            format!("COPY (SELECT '{value}' AS v) TO '$/{to}/' (FORMAT {format}, APPEND)")
        };
        dir.refuse(&append("1O", "d/k=2/m=1"));
        dir.run(&append("10", "d/k=2/m=1"));
        assert_eq!(dir.run("SELECT max(v) FROM '$/d'"), "10", "{format}");
        // `d` is a sibling of this directory, but is not another partition.
        dir.run(&append("1O", "k=2"));
    }
}

#[test]
fn the_keys_in_the_path_of_the_target_are_checked() {
    let dir = Scratch::new(&[]);
    dir.run("COPY (SELECT 1 AS k, 1 AS m, 'a' AS s, 1 AS v) TO '$/d' (PARTITION_BY (k, m, s))");
    let append = |to: &str| format!("COPY (SELECT 2 AS v) TO '$/d/{to}' (APPEND)");
    dir.refuse(&append("k=x/m=1/s=a"));
    dir.refuse(&append("k=1/m=007/s=a"));
    dir.run(&append("k=2/m=__HIVE_DEFAULT_PARTITION__/s=3"));
    assert_eq!(dir.run("SELECT sum(k), sum(m) FROM '$/d'"), "3 1");
}

#[test]
fn other_writes_that_turn_a_column_into_strings_are_reported() {
    let (long, object) = ("12345678901234567", "{'a': 1}");
    let append = "' (APPEND)";
    for (format, stored, target, harmless, harmful) in [
        ("parquet", "1", "/k=7/'", "2.5", "'5'"),
        ("parquet", "1", "/k=7/' (OVERWRITE)", "NULL::VARCHAR", "'x'"),
        ("parquet", "1", "/k=7/more.parquet'", "2", "'x'"),
        ("csv", "1", "/k=7/' (FORMAT csv)", "'5'", "'x'"),
        ("csv", "1", "' (APPEND, NULLSTR 'nil')", "2", "NULL"),
        ("csv", long, append, "1.5", "1e300"),
        ("jsonl", long, append, "'NaN'::DOUBLE", "1e300"),
        ("jsonl", "1e300", append, "5", long),
        ("jsonl", object, append, r#"'{"a": null, "b": "x"}'::JSON"#, r#"'{"a": "x"}'::JSON"#),
        ("jsonl", object, append, "{'a': '2.5'::JSON}", "{'a': '[1]'::JSON}"),
        ("jsonl", "[1]", append, "'[]'::JSON", "'5'::JSON"),
    ] {
        for value in [harmless, harmful] {
            let dir = Scratch::new(&[]);
            dir.run(&format!(
                "COPY (SELECT 1 k, 1 n, {stored} v) TO '$/d' (FORMAT {format}, PARTITION_BY (k))"
            ));
            fs::create_dir(dir.0.path().join("d/k=7")).expect("created");
            let sql = format!("COPY (SELECT 7 k, 2 n, {value} v) TO '$/d{target}");
            assert_eq!(dir.warns(&sql), value == harmful, "{sql}");
            let is_string =
                dir.run("SELECT typeof(v) FROM '$/d'").replace("b VARCHAR", "").contains("VARCHAR");
            assert_eq!(is_string, value == harmful, "{sql}");
        }
    }
    for (sql, warns) in [
        ("COPY (SELECT 'x' AS v) TO '$/d/k=1' (OVERWRITE)", false),
        ("COPY (SELECT 'x' AS v) TO '$/d/k=1/users.csv'", false),
        ("COPY (SELECT 2 AS v) TO '$/d/k=x/' (FORMAT csv)", true),
        ("COPY (SELECT 2 AS v, 2.5 AS k) TO '$/d' (APPEND)", false),
        ("COPY (SELECT 2 AS v, 2.50 AS k) TO '$/d' (APPEND)", true),
    ] {
        assert_eq!(Scratch::new(&[("d/k=1/orders.csv", "v\n1\n")]).warns(sql), warns, "{sql}");
    }
}

#[test]
fn integers_are_padded_like_the_existing_partitions() {
    for (existing, expected) in some_of([
        (&["y=1/m=01"][..], "m=01"),
        (&["y=0/m=12", "y=2/m=02"], "m=01"),
        (&["y=0/m=01", "y=1/m=1"], "m=1"),
        (&["y=1/m=12"], "m=1"),
        (&["y=1/m=01", "y=1/m=x"], "m=1"),
    ]) {
        for sql in [
            "INSERT INTO '$/d' FROM '$/new.csv'",
            "COPY INTO '$/d' FROM '$/new.csv'",
            "COPY (FROM '$/new.csv') TO '$/d' (APPEND)",
            "COPY (FROM '$/new.csv') TO '$/d' (PARTITION_BY (y, m), REPLACE_PARTITIONS)",
            "COPY (SELECT v, m FROM '$/new.csv') TO '$/d/y=1' (FORMAT csv, PARTITION_BY (m), APPEND)",
        ] {
            let names: Vec<String> = existing.iter().map(|it| format!("d/{it}/a.csv")).collect();
            let files = names.iter().map(|name| (name.as_str(), "v\n1\n"));
            let dir = Scratch::new(&Vec::from_iter(files.chain([("new.csv", "v,y,m\n2,1,1\n")])));
            dir.run(sql);
            let found = dir.run("SELECT filename FROM '$/d' WHERE v = 2");
            assert!(found.contains(&format!("y=1/{expected}/")), "{existing:?}, {sql}: {found}");
        }
    }
}
