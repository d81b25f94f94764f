//! Every kind of table is read and written in the session time zone.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, TimestampMicrosecondArray};
use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::ScalarValue;
use swath::{Engine, OutputFormat, Session};

/// A session with a directory, written as `$` in statements.
struct Fixture {
    directory: tempfile::TempDir,
    session: Session,
}

impl Fixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        Fixture { directory, session: Engine::open().expect("an engine").session() }
    }

    /// The values of the result, separated by commas.
    fn run(&self, sql: &str) -> String {
        let sql = sql.replace('$', &self.directory.path().to_string_lossy());
        let answer = self.session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        crate::slt::rows(&answer).concat().join(", ")
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Kind {
    Memory,
    OtherSchema,
    Catalog,
    Parquet,
    Delta,
}

const KINDS: [Kind; 5] =
    [Kind::Memory, Kind::OtherSchema, Kind::Catalog, Kind::Parquet, Kind::Delta];

/// Creates a table in Tokyo, and moves the session to New York. Returns the name of the table.
fn create(kind: Kind, columns: &str) -> (Fixture, &'static str) {
    let fixture = Fixture::new();
    let (name, sql) = match kind {
        Kind::Memory | Kind::Catalog => ("t", "CREATE TABLE t AS ROWS"),
        Kind::OtherSchema => ("s.t", "CREATE SCHEMA s; CREATE TABLE s.t AS ROWS"),
        Kind::Parquet => ("'$/t'", "COPY (ROWS) TO '$/t/' (FORMAT parquet)"),
        Kind::Delta => ("'$/t'", "COPY (ROWS) TO '$/t' (FORMAT delta)"),
    };
    if kind == Kind::Catalog {
        fixture.session.open_catalog(fixture.directory.path().join("c")).expect("a catalog");
    }
    fixture.run("SET TimeZone = 'Asia/Tokyo'");
    fixture.run(&sql.replace("ROWS", &format!("SELECT 0 AS id, {columns}")));
    fixture.run("SET TimeZone = 'America/New_York'");
    (fixture, name)
}

/// 1 January in UTC and Tokyo, and 31 December in New York.
const INSTANT: &str = "TIMESTAMPTZ '2024-01-01 02:00:00+00'";

#[test]
fn instants_are_read_in_the_session_time_zone_at_any_depth() {
    let columns = format!(
        "{INSTANT} AS z, [{INSTANT}] AS l, {{'a': [{{'b': {INSTANT}}}]}} AS s, MAP {{'k': {INSTANT}}} AS m"
    );
    for kind in KINDS {
        let (fixture, t) = create(kind, &columns);
        for (zone, day, hour) in
            [("America/New_York", "2023-12-31", 21), ("+00:00", "2024-01-01", 2)]
        {
            fixture.run(&format!("SET TimeZone = '{zone}'"));
            let sql = format!(
                "SELECT z::DATE, hour(z), hour(l[1]), hour(s['a'][1]['b']), hour(map_values(m)[1])
                 FROM {t} WHERE z = '{day} {hour:02}:00:00'"
            );
            let expected = format!("{day}, {hour}, {hour}, {hour}, {hour}");
            assert_eq!(fixture.run(&sql), expected, "{kind:?} in {zone}");
        }
    }
}

#[test]
fn local_times_are_assigned_in_the_session_time_zone() {
    for kind in KINDS {
        let (fixture, t) = create(kind, &format!("{INSTANT} AS z"));
        let write = |name: &str, text: &str| {
            std::fs::write(fixture.directory.path().join(name), text).expect("written");
        };
        write("a.csv", "id,z\n6,2024-01-01 09:00:00\n7,2024-01-01 09:00:00+00\n");
        write("a.json", r#"{"id": 8, "z": "2024-01-01 09:00:00"}"#);
        fixture.run(&format!(
            "INSERT INTO {t} VALUES (1, '2024-01-01 09:00:00');
             INSERT INTO {t} VALUES (2, TIMESTAMP '2024-01-01 09:00:00');
             INSERT INTO {t} SELECT 3, DATE '2024-01-01';
             INSERT INTO {t} VALUES (4, '2024-03-10 02:30:00'), (5, '2024-11-03 01:30:00');
             COPY {t} FROM '$/a.csv';
             COPY {t} FROM '$/a.json';
             SET TimeZone = 'UTC'"
        ));
        let hours = fixture.run(&format!("SELECT hour(z) FROM {t} ORDER BY id"));
        assert_eq!(hours, "2, 14, 14, 5, 7, 6, 14, 9, 14", "{kind:?}");
    }
}

#[test]
fn nested_values_and_local_columns_are_assigned_in_the_session_time_zone() {
    let local = "TIMESTAMP '2024-01-01 09:00:00'";
    let columns = format!(
        "[{INSTANT}] AS l, {{'a': {INSTANT}}} AS s, {local} AS n, DATE '2000-01-01' AS d, [{local}] AS ln"
    );
    for kind in KINDS {
        let (fixture, t) = create(kind, &columns);
        fixture.run(&format!(
            "INSERT INTO {t} SELECT 1, [{local}], {{'a': {local}}}, {INSTANT}, {INSTANT}, [{INSTANT}];
             SET TimeZone = 'UTC'"
        ));
        let sql = format!("SELECT hour(l[1]), hour(s['a']), n, d, ln[1] FROM {t} WHERE id = 1");
        let expected = "14, 14, 2023-12-31 21:00:00, 2023-12-31, 2023-12-31 21:00:00";
        assert_eq!(fixture.run(&sql), expected, "{kind:?}");
    }
}

#[test]
fn update_and_merge_use_the_session_time_zone() {
    for kind in [Kind::Memory, Kind::OtherSchema, Kind::Catalog] {
        let (fixture, t) = create(kind, &format!("{INSTANT} AS z, DATE '2000-01-01' AS d"));
        let rows = format!("SELECT d, hour(z AT TIME ZONE 'UTC') FROM {t} ORDER BY id");
        fixture.run(&format!("UPDATE {t} SET z = '2024-01-01 09:00', d = z WHERE hour(z) = 21"));
        assert_eq!(fixture.run(&rows), "2023-12-31, 14", "{kind:?}");
        fixture.run(&format!(
            "MERGE INTO {t} AS old USING (VALUES (TIMESTAMP '2024-01-01 09:00'), (TIMESTAMP '2024-01-01 22:00')) v(n)
             ON old.z = v.n
             WHEN MATCHED THEN UPDATE SET z = v.n + INTERVAL 1 HOUR
             WHEN NOT MATCHED THEN INSERT VALUES (1, v.n, v.n::TIMESTAMPTZ)"
        ));
        assert_eq!(fixture.run(&rows), "2023-12-31, 15, 2024-01-01, 3", "{kind:?}");
        fixture.run(&format!("DELETE FROM {t} WHERE z::DATE = '2024-01-01' AND hour(z) = 22"));
        assert_eq!(fixture.run(&rows), "2023-12-31, 15", "{kind:?}");
    }
}

#[test]
fn a_local_time_beyond_the_range_of_nanoseconds_is_assigned() {
    let (fixture, t) = create(Kind::Delta, &format!("{INSTANT} AS z"));
    fixture.run(&format!("INSERT INTO {t} VALUES (1, TIMESTAMP '9999-12-31 00:00:00')"));
    let sql = format!("SELECT z::TIMESTAMP FROM {t} WHERE id = 1");
    assert_eq!(fixture.run(&sql), "9999-12-31 00:00:00");
}

#[test]
fn a_registered_table_is_seen_in_the_session_time_zone_and_keeps_its_own() {
    // 00:30 on 1 January 2024 in Berlin.
    let times = TimestampMicrosecondArray::from(vec![1_704_065_400_000_000]);
    let times: ArrayRef = Arc::new(times.with_timezone("Europe/Berlin"));
    let batch = RecordBatch::try_from_iter([("z", times)]).expect("a batch");
    let table = MemTable::try_new(batch.schema(), vec![vec![batch.clone()]]).expect("a table");
    let (table, fixture) = (Arc::new(table), Fixture::new());
    fixture.session.register_table("t", Arc::clone(&table) as _).expect("registered");
    let rows = move |_: &[ScalarValue]| Ok::<_, String>(vec![batch.clone()]);
    fixture.session.register_table_function("f", table.schema(), rows).expect("registered");
    for name in ["t", "f()"] {
        let sql = format!("SELECT z::DATE, hour(z) FROM {name}");
        assert_eq!(fixture.run(&sql), "2023-12-31, 23", "{name}");
    }
    fixture.run("SET TimeZone = 'Asia/Tokyo'; INSERT INTO t VALUES ('2024-01-01 09:00:00')");
    assert_eq!(fixture.run("SELECT hour(t.z) FROM t ORDER BY z"), "8, 9");
    let batches = table.batches[0].try_read().expect("not locked");
    assert_eq!(batches.iter().map(RecordBatch::num_rows).sum::<usize>(), 2);
    assert!(batches.iter().all(|batch| batch.schema() == table.schema()));
}

#[test]
fn a_parameter_is_assigned_in_the_session_time_zone() {
    let (fixture, _) = create(Kind::Memory, "DATE '2000-01-01' AS d");
    // 02:00 on 1 January 2024 in UTC.
    let instant = ScalarValue::TimestampSecond(Some(1_704_074_400), Some("+00:00".into()));
    let params = swath::positional_params![instant];
    fixture.session.query_with("UPDATE t SET d = ?", &params).expect("updated");
    assert_eq!(fixture.run("SELECT d FROM t"), "2023-12-31");
}

#[test]
fn append_converts_between_local_times_and_instants_in_the_session_time_zone() {
    let local = "TIMESTAMP '2024-01-01 09:00:00'";
    let (fixture, t) =
        create(Kind::Parquet, &format!("{INSTANT} AS z, {local} AS n, [{INSTANT}] AS l"));
    fixture.run(&format!(
        "COPY (SELECT 1 AS id, {INSTANT} AS n, {local} AS z, [{local}] AS l) TO {t} (APPEND);
         COPY (SELECT 2 AS id, DATE '2024-01-01' AS z, {local} AS n, [{INSTANT}] AS l) TO {t} (APPEND);
         SET TimeZone = 'UTC'"
    ));
    let sql = format!("SELECT hour(z), n, hour(l[1]) FROM {t} WHERE id > 0 ORDER BY id");
    assert_eq!(fixture.run(&sql), "14, 2023-12-31 21:00:00, 14, 5, 2024-01-01 09:00:00, 2");
}

#[test]
fn a_date_whose_midnight_is_skipped_starts_an_hour_later() {
    let fixture = Fixture::new();
    let found = fixture.run(
        "SET TimeZone = 'America/Santiago';
         CREATE TABLE t AS SELECT DATE '2024-09-08' AS d, TIMESTAMPTZ '2024-09-08 04:00:00+00' AS z;
         SELECT hour(d::TIMESTAMPTZ), d = z, d < z, z IN (SELECT d FROM t), z < DATE '9999-12-31' FROM t",
    );
    assert_eq!(found, "1, true, false, true, true");
}

#[test]
fn a_date_whose_midnight_is_repeated_is_one_group() {
    let fixture = Fixture::new();
    fixture.run(
        "SET TimeZone = 'America/Havana';
         CREATE TABLE t AS SELECT TIMESTAMPTZ '2020-11-01 04:30:00+00' + i * INTERVAL 1 HOUR AS z, part
         FROM range(4) r(i), (VALUES ('day'), ('month'), ('hour')) p(part)",
    );
    for (part, expected) in [("day", "1, true"), ("month", "1, true"), ("hour", "4, false")] {
        for argument in [format!("'{part}'"), "part".to_string()] {
            let found = fixture.run(&format!(
                "SELECT count(DISTINCT s), bool_and(s = z::DATE::TIMESTAMPTZ)
                 FROM (SELECT z, date_trunc({argument}, z) AS s FROM t WHERE part = '{part}')"
            ));
            assert_eq!(found, expected, "{part} as {argument}");
        }
    }
}

/// Everything that applies a zone. `@t` is an instant, `@s` its local time as a string, and `@u` a
/// local time that no transition skips or repeats.
const ZONED_EXPRESSIONS: &[&str] = &[
    "@t",
    "[@t], {'a': @t}, MAP {1: @t}, to_json([@t])",
    "@t::VARCHAR, @t::TIMESTAMP, @t::DATE, @t::TIME, [@t]::DATE[], TRY_CAST(@t AS DATE)",
    "@t::DATE::TIMESTAMPTZ, @t::DATE = @t, @t = @s::TIMESTAMP, @t = @s",
    "@s::TIMESTAMPTZ, @s::TIMESTAMPTZ(6), @s::TIMESTAMP::TIMESTAMPTZ, [@s]::TIMESTAMPTZ[]",
    "(@u || ' Europe/Paris')::TIMESTAMPTZ, to_timestamp(@u || ' Europe/Paris')",
    "@t AT TIME ZONE 'Europe/Paris', @s::TIMESTAMP AT TIME ZONE 'Europe/Paris'",
    "hour(@t), day(@t), isodow(@t), extract(hour FROM @t), date_part('minute', @t), julian(@t) % 1",
    "timezone(@t), timezone_hour(@t), dayname(@t), last_day(@t), date(@t)",
    "date_trunc('hour', @t), date_trunc('day', @t), date_trunc('week', @t), date_trunc('month', @t)",
    "strftime(@t, '%F %T'), strftime(@t, '%F %T %z'), to_char(@t, '%c')",
    "to_date(@t), to_time(@t), to_local_time(@t), to_timestamp(to_unixtime(@u))",
    "to_timestamp(@u), to_timestamp_millis(@u, '%F %T'), to_timestamp(@s || '+02:00')",
    "to_timestamp_micros(@u::TIMESTAMP), make_timestamptz(year(@t), 7, 1, 0, 0, 0)",
    "@t + INTERVAL 1 DAY, @t - INTERVAL 2 MONTH, age(@t, date_trunc('year', @t))",
    "date_diff('day', date_trunc('year', @t), @t), time_bucket(INTERVAL 1 DAY, @t, 'Europe/Paris')",
    "generate_series(@t - INTERVAL 2 DAY, @t + INTERVAL 2 DAY, INTERVAL 1 DAY)",
];

#[test]
fn an_offset_with_seconds_is_written_as_the_same_instant() {
    let fixture = Fixture::new();
    fixture.run("SET TimeZone = 'Africa/Monrovia'");
    let sql = "SELECT t, [t] AS l, t::VARCHAR::TIMESTAMPTZ = t AS same, strftime(t, '%T') AS clock \
               FROM (SELECT TIMESTAMPTZ '1970-01-01 00:00:00+00' AS t)";
    let answer = fixture.session.query(sql).expect(sql);
    let mut output = Vec::new();
    for format in [OutputFormat::Csv, OutputFormat::Jsonl] {
        answer.write_to(&mut output, format).expect(sql);
    }
    let output = String::from_utf8_lossy(&output);
    assert_eq!(output.matches("23:15:00-00:45").count(), 4, "{output}");
    assert!(output.contains(",true,23:15:30"), "{output}");
}

/// The tables of chrono-tz end with 2099, and 2101 has the calendar of 2095.
#[test]
fn daylight_saving_continues_after_2099() {
    // Around midnight, and at the transitions of both zones.
    let days = ["03-13 02:30", "04-03 02:30", "07-01 00:30", "07-01 23:30", "11-06 01:30"];
    for zone in ["America/Chicago", "Australia/Sydney"] {
        let fixture = Fixture::new();
        fixture.run(&format!("SET TimeZone = '{zone}'"));
        let outputs = |list: &str, year: &str| {
            let strings = days.map(|day| format!("'{year}-{day}:00'"));
            let select = |string: &str, instant: &str| {
                let list = list.replace("@u", "(left(@s, 10) || ' 12:00:00')");
                format!("SELECT {}", list.replace("@s", string).replace("@t", instant))
            };
            let rows = strings.iter().map(|it| format!("({it}, TIMESTAMPTZ {it})"));
            let rows = rows.collect::<Vec<_>>().join(", ");
            let of_columns = format!("{} FROM (VALUES {rows}) v(s, t)", select("s", "t"));
            let of_constants = select(&strings[2], &format!("(TIMESTAMPTZ {})", strings[2]));
            let mut output = Vec::new();
            for sql in [of_columns, of_constants] {
                let answer = fixture.session.query(&sql).expect(&sql);
                for format in [OutputFormat::Csv, OutputFormat::Jsonl] {
                    answer.write_to(&mut output, format).expect(&sql);
                }
            }
            String::from_utf8_lossy(&output).replace(year, "YEAR")
        };
        for list in ZONED_EXPRESSIONS {
            assert_eq!(outputs(list, "2101"), outputs(list, "2095"), "{list} in {zone}");
        }
    }
}

#[test]
fn a_filter_on_the_date_of_an_instant_skips_row_groups() {
    let fixture = Fixture::new();
    fixture.run(
        "SET TimeZone = 'America/Chicago';
         COPY (SELECT TIMESTAMPTZ '2024-03-01' + i * INTERVAL 1 MINUTE AS t FROM range(30000) r(i))
         TO '$/t.parquet' (ROW_GROUP_SIZE 3000)",
    );
    // That day has 23 hours.
    for (condition, count) in [("=", "1380"), ("<", "12960"), ("<=", "14340"), ("<>", "28620")] {
        let sql =
            format!("SELECT count(*) FROM '$/t.parquet' WHERE t::DATE {condition} '2024-03-10'");
        assert_eq!(fixture.run(&sql), count, "{sql}");
    }
    let plan = fixture.run("EXPLAIN FROM '$/t.parquet' WHERE t::DATE = '2024-03-10'");
    assert!(plan.contains("skipped by zone maps"), "{plan}");
}
