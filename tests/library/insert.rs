//! Inserting the rows of a program, and the conversions of its values.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use swath::{Engine, NoteKind, Row, Session, params, positional_params};

use crate::rounds::some_of;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Item {
    id: u64,
    name: Option<String>,
    weight: f64,
    day: String,
}

fn item(id: u64) -> Item {
    let name = (!id.is_multiple_of(3)).then(|| format!("it's \"{id}\""));
    Item { id, name, weight: id as f64 + 0.1, day: "2024-01-05".into() }
}

fn session() -> Session {
    Engine::open().expect("opens").session()
}

#[test]
fn every_kind_of_table_takes_all_rows_or_none() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::builder().catalog(dir.path().join("catalog")).build().expect("opens");
    let first =
        "SELECT 0::BIGINT AS Id, 'a' AS name, 0.5::DOUBLE AS weight, DATE '2024-01-01' AS day";
    let mut tables = vec![
        ("m".to_string(), format!("CREATE TEMP TABLE m AS {first}")),
        ("s.t".to_string(), format!("CREATE SCHEMA s; CREATE TABLE s.t AS {first}")),
    ];
    for options in ["parquet", "csv", "json", "delta", "parquet, PARTITION_BY day"] {
        let path = format!("{}/it's {}/", dir.path().display(), tables.len());
        let copy = format!("COPY ({first}) TO '{}' (FORMAT {options})", path.replace('\'', "''"));
        tables.push((path, copy));
    }
    for (table, create) in some_of(tables) {
        engine.query(&create).expect(&create);
        let spoiled = (1..20_000).map(item).chain([Item { day: "soon".into(), ..item(0) }]);
        assert!(engine.insert(&table, spoiled).is_err(), "{table}");
        assert_eq!(engine.insert(&table, (0..0).map(item)).expect(&table).rows_affected(), Some(0));
        let inserted = engine.insert(&table, (1..20_000).map(item)).expect(&table);
        assert_eq!(inserted.rows_affected(), Some(19_999));
        let source = if table.contains('/') { "$t" } else { &table };
        let sql = format!("FROM {source} ORDER BY id OFFSET 1");
        let found: Vec<Item> = engine
            .query_with(&sql, &params! { "t" => &table })
            .and_then(|it| it.deserialize())
            .expect(&sql);
        assert!(found.into_iter().eq((1..20_000).map(item)), "{table}");
    }
}

#[test]
fn values_are_converted_as_insert_converts_them() {
    #[derive(Serialize)]
    enum Size {
        Large,
    }
    fn check(sql_type: &str, value: impl Serialize, expected: &str) {
        let session = session();
        session.query(&format!("CREATE TABLE t (x {sql_type})")).expect(sql_type);
        session.insert("t", [(value,)]).unwrap_or_else(|error| panic!("{sql_type}: {error}"));
        let sql = format!(
            "SELECT x IS NOT DISTINCT FROM CAST({expected} AS {sql_type}), TRY_CAST(x AS VARCHAR) FROM t"
        );
        let found: Vec<(bool, Option<String>)> =
            session.query(&sql).and_then(|it| it.deserialize()).expect(&sql);
        assert!(found[0].0, "{sql_type}: {found:?}");
    }
    check("UBIGINT", u64::MAX, "18446744073709551615");
    check("BIGINT", i64::MIN + 1, "-9223372036854775807");
    check("INTEGER", 2.0, "2");
    check("BOOLEAN", true, "true");
    check("DOUBLE", f64::NAN, "'NaN'");
    check("REAL", 0.1_f32, "0.1");
    check("DECIMAL(9, 2)", 19.99, "19.99");
    check("VARCHAR", 0.5_f32, "'0.5'");
    check("TIMESTAMP", "2024-01-05T10:30:00.25", "'2024-01-05 10:30:00.25'");
    check("TIMESTAMPTZ", "2024-01-05T10:30:00+02:00", "'2024-01-05 08:30:00+00'");
    check("BLOB", vec![0_u8, 255], "from_hex('00ff')");
    check("ENUM('Small', 'Large')", Size::Large, "'Large'");
    check("JSON", json!({"a": [1, null]}), r#"'{"a":[1,null]}'"#);
    check("JSON", "12", r#"'"12"'"#);
    check("JSON", None::<i32>, "NULL");
    check("INTEGER[]", [Some(1), None], "[1, NULL]");
    check("REAL[2]", [0.5_f32, 1.5], "[0.5, 1.5]");
    check(
        "STRUCT(a INTEGER, b DATE)",
        json!({"b": "2024-01-05", "a": 1}),
        "{'a': 1, 'b': '2024-01-05'}",
    );
    check("MAP(INTEGER, VARCHAR)", BTreeMap::from([(1, "a")]), "MAP {1: 'a'}");
}

#[test]
fn missing_fields_get_defaults_and_surplus_ones_fail() {
    let session = session();
    session.query("CREATE TABLE t (id SERIAL, a TINYINT, b STRUCT(c INT))").expect("creates");
    session.insert("t", [json!({"A": 1}), json!({"b": {"c": 2}})]).expect("inserts");
    for (row, expected) in [
        (json!({"a": 1, "c": 1}), "row 1: `c` is not a column"),
        (json!({"a": 1, "A": 1}), "two values for `a`"),
        (json!({"b": {"d": 1}}), "rows 1 to 1 into `b`"),
        (json!({"a": 300}), "300"),
        (json!([1, 2]), "expected 3 values, got 2"),
        (json!([1, 2, null, 4]), "expected 3 values, got 4"),
        (json!(1), "a row must be"),
        (json!({}), "no fields"),
    ] {
        let error = session.insert("t", [row]).expect_err(expected).to_string();
        assert!(error.contains(expected), "{error}");
    }
    let found = session.query("SELECT id, a, b.c FROM t").expect("reads");
    let found: Vec<(i32, Option<i32>, Option<i32>)> = found.deserialize().expect("converts");
    assert_eq!(found, [(1, Some(1), None), (2, None, Some(2))]);
}

#[test]
fn json_is_parsed_unless_a_string_is_wanted() {
    #[derive(Debug, PartialEq, Deserialize)]
    struct Point {
        x: i32,
    }
    let sql = r#"SELECT '{"x":1}'::JSON AS a, a AS b, a AS c, [a] AS d, '7'::JSON AS e, '7' AS f"#;
    let answer = session().query(sql).expect(sql);
    let found: Vec<(Point, Value, String, Vec<Value>, u8, Value)> =
        answer.deserialize().expect(sql);
    let point = json!({"x": 1});
    assert_eq!(
        found,
        [(Point { x: 1 }, point.clone(), point.to_string(), vec![point], 7, json!("7"))]
    );

    let answer = session().query("SELECT '[1, 2]'::JSON AS a").expect("runs");
    let row = Row::iter(&answer.batches()[0]).next().expect("a row");
    assert_eq!(row.deserialize::<(Vec<u8>,)>().expect("parses"), (vec![1, 2],));
    let error = answer.deserialize::<(Point,)>().map(drop).and(answer.deserialize::<(bool,)>());
    assert!(error.expect_err("not a point").message().contains("column `a`"));
}

#[test]
fn parameters_can_be_borrowed_and_surplus_ones_get_a_note() {
    let (name, ids) = ("pen".to_string(), vec![1_i64, 2]);
    let path = Path::new("queries/classic/pairs.csv");
    let values = positional_params![
        &name,
        &ids[0],
        name.len(),
        &ids[..],
        ["a"],
        b"a",
        Some(&name),
        json!([1]),
        path
    ];
    let sql =
        "SELECT concat_ws(' ', ?, ?, ?, ?, ?, typeof(?), ?, ? ->> 0) FROM read_csv(?) LIMIT 1";
    let answer = session().query_with(sql, &values).expect(sql);
    assert_eq!(answer.scalar::<&str>().expect("a string"), "pen 1 3 1 2 a BLOB pen 1");
    assert_eq!(answer.notes(), []);

    let answer =
        session().query_with("SELECT ?; SELECT ?", &positional_params![1, 2]).expect("runs");
    assert!(
        matches!(answer.notes(), [note] if note.kind == NoteKind::NoEffect && note.message.contains("$2"))
    );
}
