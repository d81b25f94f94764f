//! Avro files, which the `apache-avro` crate writes.

use std::path::Path;

use apache_avro::types::Value;
use apache_avro::{Codec, Schema, Writer};
use swath::Engine;

use crate::slt::rows;
use crate::support::with_slashes;

/// A file with a block for each 100 rows. `fields` is the JSON of the fields of its records.
fn avro(fields: &str, codec: Codec, records: impl IntoIterator<Item = Vec<Value>>) -> Vec<u8> {
    let schema = format!(r#"{{"type": "record", "name": "row", "fields": [{fields}]}}"#);
    let schema = Schema::parse_str(&schema).expect("a schema");
    let Schema::Record(record) = &schema else { panic!("no record") };
    let mut writer = Writer::with_codec(&schema, Vec::new(), codec).expect("a writer");
    for (count, values) in (1..).zip(records) {
        let names = record.fields.iter().map(|field| field.name.clone());
        writer.append_value(Value::Record(names.zip(values).collect())).expect("a record");
        if count % 100 == 0 {
            writer.flush().expect("a block");
        }
    }
    writer.into_inner().expect("a file")
}

fn numbers(count: i64, text_len: usize, codec: Codec) -> Vec<u8> {
    let fields = r#"{"name": "n", "type": "long"}, {"name": "s", "type": "string"}"#;
    let text = |n: i64| Value::String(format!("{n:0text_len$}"));
    avro(fields, codec, (0..count).map(|n| vec![Value::Long(n), text(n)]))
}

fn query(engine: &Engine, dir: &Path, sql: &str) -> Result<String, String> {
    let answer =
        engine.query(&sql.replace("DIR", &with_slashes(dir))).map_err(|it| it.to_string())?;
    Ok(Vec::from_iter(rows(&answer).iter().map(|row| row.join("|"))).join("\n"))
}

#[test]
fn each_type_has_its_value() {
    let uuid = "123e4567-e89b-12d3-a456-426614174000";
    let union = |member, value| Value::Union(member, Box::new(value));
    let cases = [
        (r#""int""#, Value::Int(-1), "INTEGER|-1"),
        (r#"["null", "double"]"#, union(0, Value::Null), "DOUBLE|NULL"),
        (r#"["string", "null"]"#, union(0, Value::String("é".into())), "VARCHAR|é"),
        (r#"{"type": "int", "logicalType": "date"}"#, Value::Date(1), "DATE|1970-01-02"),
        (
            r#"{"type": "string", "logicalType": "uuid"}"#,
            Value::Uuid(uuid.parse().expect("a UUID")),
            &format!("VARCHAR|{uuid}"),
        ),
        (
            r#"{"type": "bytes", "logicalType": "decimal", "precision": 9, "scale": 2}"#,
            Value::Decimal(apache_avro::Decimal::new([0xfe_u8, 0x0c]).expect("a decimal")),
            "DECIMAL(9,2)|-5.00",
        ),
        (
            r#"{"type": "enum", "name": "e", "symbols": ["a", "b"]}"#,
            Value::Enum(1, "b".into()),
            "VARCHAR|b",
        ),
        (r#"["null", "int", "long"]"#, union(1, Value::Int(7)), "BIGINT|7"),
        (r#"["long", "double"]"#, union(0, Value::Long(7)), "DOUBLE|7.0"),
        (
            r#"{"type": "record", "name": "nothing", "fields": []}"#,
            Value::Record(Vec::new()),
            "STRUCT(empty NULL)|{empty: NULL}",
        ),
        (
            r#"{"type": "array", "items": ["null", "long", "string"]}"#,
            Value::Array(vec![union(1, Value::Long(7)), union(0, Value::Null)]),
            "STRUCT(long BIGINT, string VARCHAR)[]|[{long: 7, string: NULL}, NULL]",
        ),
    ];
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::open().expect("an engine");
    for (number, (avro_type, value, expected)) in cases.into_iter().enumerate() {
        let file =
            avro(&format!(r#"{{"name": "v", "type": {avro_type}}}"#), Codec::Null, [vec![value]]);
        std::fs::write(dir.path().join(format!("{number}.avro")), file).expect("written");
        let sql = format!("SELECT typeof(v), v::VARCHAR FROM 'DIR/{number}.avro'");
        assert_eq!(query(&engine, dir.path(), &sql).as_deref(), Ok(expected));
    }
}

#[test]
fn a_named_type_is_found_by_its_full_name() {
    let fields = r#"{"name": "a", "type": {"type": "fixed", "name": "com.shop.code", "size": 1}},
        {"name": "b", "type": "com.shop.code"}"#;
    let record = vec![Value::Fixed(1, vec![1]), Value::Fixed(1, vec![2])];
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("a.avro"), avro(fields, Codec::Null, [record]))
        .expect("written");
    let engine = Engine::open().expect("an engine");
    assert_eq!(query(&engine, dir.path(), "SELECT b FROM 'DIR/a.avro'").as_deref(), Ok("02"));
}

#[test]
fn a_column_that_cannot_be_represented_fails_only_where_it_is_used() {
    let wide = r#"{"type": "bytes", "logicalType": "decimal", "precision": 77, "scale": 38}"#;
    let cases = [
        (wide, Value::Decimal(apache_avro::Decimal::new([1_u8]).expect("a decimal"))),
        (r#"["null", "row"]"#, Value::Union(0, Box::new(Value::Null))),
    ];
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::open().expect("an engine");
    for (number, (avro_type, value)) in cases.into_iter().enumerate() {
        let fields =
            format!(r#"{{"name": "odd", "type": {avro_type}}}, {{"name": "n", "type": "int"}}"#);
        let file = avro(&fields, Codec::Null, [vec![value, Value::Int(7)]]);
        std::fs::write(dir.path().join(format!("{number}.avro")), file).expect("written");
        let select =
            |list| query(&engine, dir.path(), &format!("SELECT {list} FROM 'DIR/{number}.avro'"));
        let error = select("*").expect_err(avro_type);
        assert!(error.contains("`odd`") && error.contains(r#"* EXCLUDE ("odd")"#), "{error}");
        assert_eq!(select(r#"* EXCLUDE ("odd")"#).as_deref(), Ok("7"));
    }
}

#[test]
fn a_schema_that_doubles_at_each_level_is_refused() {
    let innermost = r#"{"type": "fixed", "name": "t0", "size": 0}"#.to_string();
    let nested = (0..30).fold(innermost, |inner, level| {
        let fields =
            format!(r#"{{"name": "a", "type": {inner}}}, {{"name": "b", "type": "t{level}"}}"#);
        format!(r#"{{"type": "record", "name": "t{}", "fields": [{fields}]}}"#, level + 1)
    });
    let file = avro(&format!(r#"{{"name": "v", "type": {nested}}}"#), Codec::Null, []);
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("a.avro"), file).expect("written");
    let engine = Engine::open().expect("an engine");
    let error = query(&engine, dir.path(), "FROM 'DIR/a.avro'").expect_err("too many fields");
    assert!(error.contains("20,000"), "{error}");
}

#[test]
fn the_splits_of_a_file_have_each_row_once() {
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("a.avro"), numbers(60_000, 400, Codec::Null)).expect("written");
    for threads in [1, 3, 7] {
        let engine = Engine::builder().threads(threads).build().expect("an engine");
        let sql = "SELECT count(DISTINCT n), count(*), sum(s::BIGINT) FROM 'DIR/a.avro'";
        assert_eq!(query(&engine, dir.path(), sql).as_deref(), Ok("60000|60000|1799970000"));
        let plan = query(&engine, dir.path(), &format!("EXPLAIN {sql}")).expect("a plan");
        assert_eq!(plan.contains("MB in 1 task"), threads == 1, "{plan}");
    }
}

#[test]
fn partitions_with_different_schemas_are_one_table_and_load_once() {
    let dir = tempfile::tempdir().expect("a directory");
    let write = |day: u8, file: Vec<u8>| {
        let partition = dir.path().join(format!("events/day={day}"));
        std::fs::create_dir_all(&partition).expect("created");
        std::fs::write(partition.join("part.avro"), file).expect("written");
    };
    write(1, avro(r#"{"name": "n", "type": "int"}"#, Codec::Snappy, [vec![Value::Int(7)]]));
    write(2, numbers(2, 1, Codec::Deflate(Default::default())));
    write(3, numbers(0, 1, Codec::Zstandard(Default::default())));
    let engine = Engine::open().expect("an engine");
    let load = "COPY INTO 'DIR/lake' FROM 'DIR/events'";
    for sql in ["FROM 'DIR/events'", &format!("{load}; {load}; FROM 'DIR/lake'")] {
        let found = query(&engine, dir.path(), &format!("{sql} SELECT day, n, s ORDER BY ALL"));
        assert_eq!(found.as_deref(), Ok("1|7|NULL\n2|0|0\n2|1|1"), "{sql}");
    }
}

#[test]
fn a_damaged_file_is_an_error_and_never_a_shorter_result() {
    let dir = tempfile::tempdir().expect("a directory");
    let engine = Engine::open().expect("an engine");
    let whole = numbers(230, 1, Codec::Null);
    let sync = &whole[whole.len() - 16..];
    let ends = Vec::from_iter((16..=whole.len()).filter(|end| whole[..*end].ends_with(sync)));
    // The format cannot show that a file was cut between two blocks.
    let lengths = (1..whole.len()).step_by(37).chain(ends.iter().map(|end| end - 1));
    let mut files =
        Vec::from_iter(lengths.filter(|it| !ends.contains(it)).map(|it| whole[..it].to_vec()));
    // The marker before each block, its count, and its length.
    for end in &ends[..ends.len() - 1] {
        for (at, bit) in [(end - 1, 1), (*end, 1), (*end, 2), (*end, 8), (end + 2, 4)] {
            let mut damaged = whole.clone();
            damaged[at] ^= bit;
            files.push(damaged);
        }
    }
    for (number, file) in files.iter().enumerate() {
        std::fs::write(dir.path().join(format!("{number}.avro")), file).expect("written");
        let sql = format!("SELECT count(*) FROM 'DIR/{number}.avro'");
        let error = query(&engine, dir.path(), &sql).expect_err(&sql);
        assert!(error.contains(&format!("{number}.avro")), "{error}");
    }
}
