//! JSON that is too large for a fixture: late keys and types, split files and sampled streams.

use std::io::Cursor;

use swath::{Answer, Engine};

use crate::rounds::some_of;

const ROW_COUNT: usize = 9000;
pub(crate) const LATE_ROW: &str = r#"{"id":0.5,"user":{"name":"a","late":7},"extra":true}"#;

/// About 9 MB of rows, which is more than a sample and than two chunks, and then one more line.
pub(crate) fn rows_ending_with(last: &str) -> String {
    let padding = "x".repeat(1000);
    let row = |id| format!("{{\"id\":{id},\"user\":{{\"name\":\"{padding}\"}}}}\n");
    (0..ROW_COUNT).map(row).collect::<String>() + last
}

fn query_stdin(text: String, sql: &str) -> swath::Result<Answer> {
    Engine::builder().stdin(Cursor::new(text)).build().expect("an engine").query(sql)
}

fn assert_contains(answer: &Answer, expected: &str) {
    assert!(answer.to_string().contains(expected), "{answer}");
}

#[test]
fn late_keys_and_types_count_in_a_split_file() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("t.jsonl").display().to_string();
    let engine = Engine::builder().threads(3).build().expect("an engine");
    std::fs::write(&path, rows_ending_with(LATE_ROW)).expect("written");
    let values = "count(*), sum(id), max(t.user.late), count(extra)";
    let sql = format!("SELECT concat_ws(' ', {values}) FROM '{path}' t");
    let cluster = crate::cluster::statements::on_cluster(Engine::builder().threads(3));
    for engine in [&engine, &cluster.expect("an address").build().expect("an engine")] {
        assert_contains(&engine.query(&sql).expect("a result"), "9001 40495500.5 7 1");
    }

    std::fs::write(&path, rows_ending_with("{\"id\":x}\n")).expect("written");
    let error = engine.query(&format!("FROM '{path}'")).expect_err("an invalid line");
    let place = error.place().expect("a place").to_string();
    assert!(place.ends_with("t.jsonl:9001:7"), "{place}");
}

/// The result, types and notes of a statement in a new engine, or its error.
fn outcome(sql: &str) -> String {
    match Engine::builder().threads(3).build().expect("an engine").query(sql) {
        Ok(answer) => format!("{answer}\n{:?}\n{:?}", answer.schema(), answer.notes()),
        Err(error) => format!("{error} {:?}", error.place()),
    }
}

#[test]
fn a_provisional_layout_gives_the_outcome_of_a_complete_inspection() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("t.jsonl").display().to_string();
    let late_rows = [
        r#"{"id":1}"#,
        r#"{"id":0.5}"#,
        r#"{"id":"7"}"#,
        r#"{"id":"a","id":1}"#,
        r#"{"ID":1,"extra":null}"#,
        r#"{"user":{"late":null}}"#,
        r#"{"user":{"name":"\ud800"}}"#,
        r#"{"user":3}"#,
        r#"{"id":x}"#,
    ];
    let queries = [
        "SELECT sum(length(t.user.name)), max(id) FROM {} t",
        "SELECT typeof(id) AS type, count(*) FROM {} GROUP BY 1",
        "FROM {} ORDER BY id NULLS FIRST LIMIT 1",
        "SELECT id FROM {} LIMIT 1",
    ];
    for late_row in late_rows {
        std::fs::write(&path, rows_ending_with(late_row)).expect("written");
        for query in some_of(queries) {
            // Both calls have an option, which hints repeat.
            let [inspected, sampled] =
                ["sample_size => -1", "max_line_size => 1000000"].map(|option| {
                    let sql = query.replace("{}", &format!("read_json('{path}', {option})"));
                    outcome(&sql).replace(option, "option")
                });
            assert_eq!(sampled, inspected, "{query} with {late_row}");
        }
    }
}

#[test]
fn a_wrong_guess_of_a_record_start_is_detected() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("t.jsonl").display().to_string();
    let row = format!("{{\"id\":1,\"pad\":\"{}\",\"inner\":\n{{\"id\":5}}}}\n", "x".repeat(1000));
    std::fs::write(&path, row.repeat(ROW_COUNT)).expect("written");
    let found = outcome(&format!("SELECT concat_ws(' ', count(*), sum(id)) FROM '{path}'"));
    assert!(found.contains("9000 9000"), "{found}");
}

#[test]
fn a_late_key_is_copied() {
    let dir = tempfile::tempdir().expect("a directory");
    let [path, copy] =
        ["t.jsonl", "t.parquet"].map(|name| dir.path().join(name).display().to_string());
    std::fs::write(&path, rows_ending_with(LATE_ROW)).expect("written");
    outcome(&format!("COPY (FROM '{path}') TO '{copy}'"));
    let found = outcome(&format!("SELECT concat_ws(' ', count(*), count(extra)) FROM '{copy}'"));
    assert!(found.contains("9001 1"), "{found}");
}

#[test]
fn late_keys_and_types_count_in_a_stream_and_in_an_object() {
    let (store, root) = crate::stores::objects::private_store();
    let (path, text) = (root.path().join("test/t.jsonl"), rows_ending_with(LATE_ROW));
    std::fs::write(&path, &text).expect("written");
    let show = |answer: swath::Result<Answer>| {
        let answer = answer.expect("a result");
        format!("{answer} {:?}", answer.notes())
    };
    for query in some_of([
        "SELECT sum(id) FROM {}",
        "SELECT count(extra), max(t.user.late) FROM {} t",
        "SELECT * EXCLUDE (id) FROM {} t WHERE t.user.name IS NULL",
        "FROM {} ORDER BY id LIMIT 2",
    ]) {
        let sql = |table: &str| query.replace("{}", table);
        let expected = show(store.query(&sql(&format!("'{}'", path.display()))));
        assert_eq!(show(store.query(&sql("'s3://test/t.jsonl'"))), expected, "{query}");
        assert_eq!(show(query_stdin(text.clone(), &sql("stdin"))), expected, "{query}");
    }
    let all = store.query("FROM 's3://test/t.jsonl'").expect("a result");
    assert!(all.schema().field_with_name("extra").is_ok());
    let error = query_stdin(text, "SELECT typo FROM stdin").expect_err("no such key");
    assert_eq!(error.code(), swath::ErrorCode::UndefinedColumn);
}

#[test]
fn the_dates_of_a_stream_are_dates_as_in_a_file() {
    let query = |sql| query_stdin("{\"day\":\"2024-01-15\"}".into(), sql);
    assert_contains(&query("SELECT typeof(day) FROM stdin").expect("a result"), "DATE");
    query("SELECT day LIKE '2024%' FROM stdin").expect_err("not a string");
    let cast = query("SELECT day::VARCHAR LIKE '2024%' FROM stdin");
    assert_contains(&cast.expect("a result"), "true");
}

/// Calls that find their value at the start of a document. `k` is the column of a path.
const EXTRACTIONS: &[&str] = &[
    "j -> 'a'",
    "j ->> 'a'",
    "j -> 'b' ->> 0",
    "j ->> '$.b[0]'",
    "j ->> '$.b[#-1]'",
    "j -> '$.*'",
    "j ->> k",
    "j ->> replace(k, '$.', '')",
    "j #>> '{b,0}'",
    "json_extract(j, ['a', 'b'])",
    "json_array_length(j)",
    "json_array_length(j, 'b')",
    "json_exists(j, 'a')",
    "json_get(j, 'a')::BIGINT",
    "json_get_array(j, 'b')",
    "json_get_float(j, 'a')",
    "json_get_int(j, 'a')",
    "json_keys(j)",
    "json_length(j, 'b')",
    "json_type(j, 'a')",
    "json_value(j, 'a')",
    "from_json(j, '{\"a\": \"BIGINT\"}')",
];

#[test]
fn a_truncated_document_is_an_error_in_every_function() {
    let session = Engine::open().expect("an engine").session();
    let whole = format!(r#"{{"a":12,"b":[3],"s":"{}\"}}\\","c":{{"d":1}}}}"#, "x".repeat(60));
    let prefixes = format!("SELECT left('{whole}', n) AS j, '$.a' AS k FROM range(1, 200) t(n)");
    session.query(&format!("CREATE TABLE t AS SELECT DISTINCT * FROM ({prefixes})")).expect("rows");
    for call in EXTRACTIONS {
        let sql = format!("SELECT j, json_valid(j) FROM t WHERE TRY({call}) IS NOT NULL");
        let found = session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(crate::slt::rows(&found), [[whole.as_str(), "true"]], "{call}");
        for source in ["t WHERE j LIKE '%1}'", r#"(SELECT '{"a":1,"b":[3]' AS j, '$.a' AS k)"#] {
            let error = session.query(&format!("SELECT {call} FROM {source}")).expect_err(call);
            assert!(error.message().contains("invalid JSON"), "{call}: {error}");
        }
    }
    assert!(session.query("SELECT j -> 0 FROM (VALUES ('[[1]'), ('[2]')) t(j)").is_err());
}

#[test]
fn a_document_that_is_invalid_after_the_value_is_an_error_in_every_function() {
    let session = Engine::open().expect("an engine").session();
    for rest in [", oops}", r#","c":[1,]}"#, "} {}"] {
        let document = format!(r#"'{{"a":12,"b":[3]{rest}'"#);
        let create = format!("CREATE OR REPLACE TABLE t AS SELECT {document} AS j, '$.a' AS k");
        session.query(&create).expect("a row");
        for call in EXTRACTIONS {
            let error = session.query(&format!("SELECT {call} FROM t")).expect_err(call);
            assert!(error.message().contains("invalid JSON"), "{call}: {error}");
        }
    }
    let found = session.query(r#"SELECT j ->> 'a' FROM (VALUES ('{"a":1,"b":NaN}')) t(j)"#);
    assert_eq!(crate::slt::rows(&found.expect("a row")), [["1"]]);
}
