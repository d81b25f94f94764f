//! The custom Parquet scan reads nested columns as the plain plan does.

use std::path::Path;
use std::sync::Arc;

use parquet::data_type::Int32Type;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::parser::parse_message_type;
use swath::Engine;

use crate::slt::rows;

/// Runs queries over files with a struct `s` that has a number `a` and a list `l` of structs.
fn check(dir: &Path) {
    let [own, plain] = [false, true]
        .map(|is_plain| Engine::builder().plain_plans(is_plain).build().expect("an engine"));
    for sql in [
        "SELECT s::VARCHAR FROM @",
        "SELECT s.a, s IS NULL, len(s.l) FROM @",
        "SELECT s.a, s.l[1].y FROM @ WHERE s.a > 1 OR s.a IS NULL",
        "SELECT s.a FROM @ WHERE 10 // (s.a - 1) > 0 AND s.a > 1",
        "SELECT s.a, e.y FROM (SELECT s, unnest(s.l) AS e FROM @)",
        "SELECT s.l[1].y FROM @ QUALIFY rank() OVER (PARTITION BY s.a ORDER BY s.l[1].x) = 1",
        "SELECT sum(s.l[1].x) OVER (PARTITION BY s.a) FROM @",
        "SELECT len(list(s.a) FILTER (WHERE s.l[1].x > 1) OVER (PARTITION BY s.a)) FROM @",
        "SELECT s.l[1].y, t.l[1].x FROM @ LEFT JOIN (SELECT s AS t FROM @) ON s.a = t.a + 1",
        "SELECT p.s.a, q.s.l[1].x FROM @ p LEFT JOIN @ q ON p.s.a = q.s.a + 1",
        "SELECT [e.y FOR e IN s.l IF e.x > 1]::VARCHAR FROM @",
    ] {
        let sql = sql.replace('@', &format!("'{}'", dir.display())) + " ORDER BY ALL";
        let run = |engine: &Engine| rows(&engine.query(&sql).expect("a result"));
        assert_eq!(run(&own), run(&plain), "{sql}");
        let plan = own.query(&format!("EXPLAIN {sql}")).expect("a plan").to_string();
        assert!(!plan.contains("[fallback"), "{plan}");
    }
}

#[test]
fn fields_are_pruned_below_windows_and_joins_unless_all_are_used() {
    let select = "SELECT i, [{'x': i, 'y': -i}] AS l FROM range(5) t(i)";
    for (sql, is_pruned) in [
        ("SELECT l[1].x, rank() OVER (ORDER BY i) FROM @", true),
        ("SELECT p.l[q.i].x FROM @ p JOIN @ q USING (i)", true),
        ("SELECT l[1].x, lag(l) OVER (ORDER BY i) FROM @", false),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        let file = format!("'{}/a.parquet'", dir.path().display());
        let session = Engine::open().expect("opens").session();
        session.query(&format!("COPY ({select}) TO {file}")).expect("written");
        session.query("SET swath.trace = on").expect("is set");
        let result = session.query(&sql.replace('@', &file)).expect("a result");
        let is_traced = result.notes().iter().any(|note| note.message.contains("nested_pruning"));
        assert_eq!(is_traced, is_pruned, "{sql}");
    }
}

#[test]
fn files_may_differ_in_the_order_types_and_case_of_fields() {
    let (dir, engine) = (tempfile::tempdir().expect("a directory"), Engine::open().expect("opens"));
    let values = [
        "{'a': i, 'l': [{'x': i, 'y': 'p' || i}, NULL]}",
        "{'l': [{'y': 'q', 'z': 1.5, 'x': i::INTEGER}], 'a': i::INTEGER}",
        "{'A': i, 'l': [{'X': i}]}",
    ];
    for (idx, value) in values.iter().enumerate() {
        let select = format!("SELECT CASE WHEN i > 0 THEN {value} END AS s FROM range(5) t(i)");
        let copy = format!("COPY ({select}) TO '{}/{idx}.parquet'", dir.path().display());
        engine.query(&copy).expect("written");
    }
    check(dir.path());
}

#[test]
fn required_fields_of_a_null_struct_are_null() {
    let schema = "message m { optional group s {
        required int32 a; repeated group l { required int32 x; required int32 y; } } }";
    let schema = Arc::new(parse_message_type(schema).expect("parses"));
    let dir = tempfile::tempdir().expect("a directory");
    let file = std::fs::File::create(dir.path().join("a.parquet")).expect("created");
    let mut file = SerializedFileWriter::new(file, schema, Arc::default()).expect("opens");
    let mut group = file.next_row_group().expect("a row group");
    let in_list: (&[i16], Option<&[i16]>) = (&[2, 2, 0, 1], Some(&[0, 1, 0, 0]));
    for (definitions, repetitions) in [(&[1_i16, 0, 1][..], None), in_list, in_list] {
        let mut leaf = group.next_column().expect("opens").expect("a leaf");
        let writer = leaf.typed::<Int32Type>();
        writer.write_batch(&[1, 2], Some(definitions), repetitions).expect("writes");
        leaf.close().expect("closes");
    }
    group.close().expect("closes");
    file.close().expect("closes");
    check(dir.path());
}
