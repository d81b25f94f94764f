//! The SQL tests expect values as Arrow displays them. So Arrow's own parsers read the text that
//! the server sends, with the types that the statement has in a local session.

use std::sync::{Arc, LazyLock};

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, IntervalUnit};
use regex::Regex;
use sqllogictest::{DB, DBOutput};
use swath::server::Server;
use swath::{AnswerKind, Effect, Engine, Params, Session};
use tokio::runtime::Runtime;
use tokio_postgres::{NoTls, SimpleQueryMessage};

use crate::slt::{ColumnType, Failed, Setting, check_files, rows_of};

pub(super) struct Client {
    runtime: Runtime,
    client: tokio_postgres::Client,
    local: Session,
}

type Row = Vec<Option<String>>;

impl Client {
    pub(super) fn connect(server: &Server) -> Self {
        let runtime = super::runtime();
        let url = format!("postgresql://{}:{}@{}", super::USER, super::PASSWORD, server.address());
        let (client, connection) =
            runtime.block_on(tokio_postgres::connect(&url, NoTls)).expect("a login");
        runtime.spawn(connection);
        Client { runtime, client, local: Engine::open().expect("an engine").session() }
    }

    /// The rows of the last statement in the text format, and the count in its command tag.
    pub(super) fn query(&self, sql: &str) -> Result<(Vec<Row>, u64), Failed> {
        let (mut rows, mut last) = (Vec::new(), (Vec::new(), 0));
        for message in self.runtime.block_on(self.client.simple_query(sql)).map_err(failed)? {
            match message {
                SimpleQueryMessage::Row(row) => {
                    rows.push((0..row.len()).map(|idx| row.get(idx).map(String::from)).collect());
                }
                SimpleQueryMessage::CommandComplete(count) => {
                    last = (std::mem::take(&mut rows), count)
                }
                _ => {}
            }
        }
        Ok(last)
    }

    pub(super) fn prepare(&self, sql: &str) -> tokio_postgres::Statement {
        self.runtime.block_on(self.client.prepare(sql)).expect(sql)
    }

    pub(super) fn first_value(&self, sql: &str) -> String {
        self.query(sql).expect("a result").0[0][0].clone().expect("a value")
    }
}

fn failed(error: tokio_postgres::Error) -> Failed {
    let Some(error) = error.as_db_error() else { return Failed(error.to_string()) };
    let hints = error.hint().into_iter().flat_map(str::lines).map(|hint| format!("\nhint: {hint}"));
    let detail = error.detail().map(|detail| format!("\n{detail}")).unwrap_or_default();
    Failed(format!("{}{detail}{}", error.message(), hints.collect::<String>()))
}

impl DB for Client {
    type Error = Failed;
    type ColumnType = ColumnType;

    fn run(&mut self, sql: &str) -> Result<DBOutput<ColumnType>, Failed> {
        let statements = self.local.parse(sql).unwrap_or_default();
        let is_query = matches!(&statements[..], [only] if self.local.effect(only) == Effect::Read);
        let local = self.local.query_stream(sql, &Params::new(), &Default::default());
        let local = local.map(|stream| {
            (stream.kind(), stream.gives_count(), Arc::clone(stream.schema()), stream.count())
        });
        let (rows, count) = self.query(sql)?;
        let (kind, gives_count, schema, _) =
            local.map_err(|error| Failed(format!("only locally: {error}")))?;
        if is_query {
            // The extended protocol describes the statement first, and sends binary values.
            let extended = self.runtime.block_on(self.client.query(sql, &[])).map_err(failed)?;
            assert_eq!(extended.len(), rows.len(), "{sql}");
        }
        let show_row = |row: Row| {
            let values = row.into_iter().zip(schema.fields());
            values
                .map(|(text, field)| {
                    text.map_or("NULL".into(), |text| show(&text, field.data_type()))
                })
                .collect()
        };
        let rows = match kind {
            AnswerKind::Done => return Ok(DBOutput::StatementComplete(0)),
            _ if gives_count => vec![vec![count.to_string()]],
            _ => rows.into_iter().map(show_row).collect(),
        };
        Ok(DBOutput::Rows { types: ColumnType::of_columns(&schema), rows })
    }
}

/// Shows a value that is given as text, as an array of PostgreSQL, or as JSON.
fn show(text: &str, data_type: &DataType) -> String {
    use DataType::*;
    let show_member = |member: &str, key_type: &DataType, value_type: &DataType| {
        let [key, value] = split(member, ':')[..] else { panic!("{member}") };
        format!("{}: {}", show_item(key, key_type, true), show_item(value, value_type, true))
    };
    let items = || split(&text[1..text.len() - 1], ',').into_iter();
    let shown: Vec<String> = match data_type {
        Dictionary(_, values) => return show(text, values),
        List(item) | LargeList(item) | FixedSizeList(item, _) => {
            let items =
                items().map(|value| show_item(value, item.data_type(), text.starts_with('[')));
            return format!("[{}]", items.collect::<Vec<_>>().join(", "));
        }
        Struct(fields) => items()
            .zip(fields)
            .map(|(member, field)| show_member(member, &Utf8, field.data_type()))
            .collect(),
        Map(entries, _) => {
            let Struct(fields) = entries.data_type() else { panic!("{data_type}") };
            items()
                .map(|member| show_member(member, fields[0].data_type(), fields[1].data_type()))
                .collect()
        }
        _ => return show_scalar(text, data_type),
    };
    format!("{{{}}}", shown.join(", "))
}

fn show_item(item: &str, data_type: &DataType, is_json: bool) -> String {
    static ESCAPE: LazyLock<Regex> = LazyLock::new(|| Regex::new(r"(?s)\\(.)").expect("a pattern"));
    match item.strip_prefix('"').and_then(|item| item.strip_suffix('"')) {
        Some(_) if is_json => show(&serde_json::from_str::<String>(item).expect("JSON"), data_type),
        Some(quoted) => show(&ESCAPE.replace_all(quoted, "$1"), data_type),
        None if item == if is_json { "null" } else { "NULL" } => "NULL".to_string(),
        None => show(item, data_type),
    }
}

/// Splits at a separator that is outside of quotes and brackets.
fn split(text: &str, separator: char) -> Vec<&str> {
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    let is_separator = |character: char| {
        match character {
            _ if is_escaped => is_escaped = false,
            '\\' => is_escaped = true,
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => {}
            '{' | '[' => depth += 1,
            '}' | ']' => depth -= 1,
            _ => return depth == 0 && character == separator,
        }
        false
    };
    text.split(is_separator).filter(|item| !item.is_empty()).collect()
}

fn show_scalar(text: &str, data_type: &DataType) -> String {
    let parse = |array: ArrayRef, data_type: &DataType| {
        cast_with_options(&array, data_type, &CastOptions { safe: false, ..CastOptions::default() })
    };
    let string = |text: &str| Arc::new(StringArray::from(vec![text])) as ArrayRef;
    let parsed = match data_type {
        _ if data_type.is_binary() => return text.trim_start_matches("\\x").to_string(),
        DataType::Interval(_) | DataType::Duration(_) => {
            let clock = Regex::new(r"([-+]?)(\d+):(\d+):([\d.]+)").expect("a pattern");
            let text = clock.replace(text, "$1$2 hours $1$3 minutes $1$4 seconds").replace('+', "");
            let interval = parse(string(&text), &DataType::Interval(IntervalUnit::MonthDayNano));
            interval.and_then(|interval| parse(interval, data_type))
        }
        _ => parse(string(text), data_type),
    };
    match parsed.and_then(|array| RecordBatch::try_from_iter([("value", array)])) {
        Ok(batch) => rows_of(&[batch]).remove(0).remove(0),
        Err(_) => text.to_string(),
    }
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn sql_tests() {
    let server = super::start(Engine::builder());
    check_files(Setting::PostgresProtocol, || Client::connect(&server));
}

#[test]
fn catalog_queries_are_evaluated_and_not_stubbed() {
    let server = super::start(Engine::builder());
    let client = Client::connect(&server);
    client.query("CREATE TABLE t (a INT, b DATE)").expect("a table");
    for (sql, expected) in [
        ("SELECT count(*) FROM pg_index", "0"),
        ("SELECT count(*) FROM pg_class c LEFT JOIN pg_index i ON i.indrelid = c.oid", "1"),
        ("SELECT count(*) FROM pg_class WHERE NOT EXISTS (SELECT 1 FROM pg_constraint)", "1"),
        ("SELECT (SELECT count(*) FROM pg_attribute WHERE attrelid = c.oid) FROM pg_class c", "2"),
        ("SELECT attrelid::regclass::text FROM pg_attribute WHERE attrelid = 't'::regclass", "t"),
        ("SELECT atttypid::regtype FROM pg_catalog.pg_attribute WHERE attname = 'b'", "date"),
        ("SELECT relname FROM pg_class WHERE relkind = ANY('{r,v}') AND 'it''s' <> ''", "t"),
        (
            "SELECT data_type FROM information_schema.columns \
             WHERE table_schema = current_schema() AND column_name = 'a'",
            "integer",
        ),
        ("SELECT c.relname, c.* FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace", "t"),
        (
            "SELECT s[i] FROM generate_series(1, array_upper(current_schemas(false), 1)) i, \
             string_to_array(current_setting('search_path'), ',') s",
            "public",
        ),
        ("SELECT set_config('TimeZone', 'Asia/Tokyo', false)", "Asia/Tokyo"),
        ("SELECT hour(TIMESTAMPTZ '2024-01-01 00:00:00Z')", "9"),
        ("SELECT hour(TIMESTAMPTZ '2024-01-01 00:00:00Z'), current_user", "9"),
        ("SELECT user, current_date FROM (SELECT 'a column' AS user)", "a column"),
    ] {
        assert_eq!(client.first_value(sql), expected, "{sql}");
    }
    assert!(client.query("SELECT 'missing'::regclass").is_err());
}

#[test]
fn a_blob_beside_a_system_function_is_sent_as_bytea() {
    let server = super::start(Engine::builder());
    let client = Client::connect(&server);
    for (sql, expected) in [
        ("SELECT 'ab'::bytea, decode('61', 'hex'), current_user", "bytea bytea text"),
        ("SELECT oid, typdelim AS d FROM pg_type", "oid char"),
    ] {
        let statement = client.prepare(sql);
        let types = Vec::from_iter(statement.columns().iter().map(|it| it.type_().name()));
        assert_eq!(types.join(" "), expected, "{sql}");
    }
}

#[test]
fn a_catalog_query_rejects_a_variable_that_is_set() {
    let server = super::start(Engine::builder());
    let client = Client::connect(&server);
    let count = "SELECT count(*) FROM pg_class WHERE relname = getvariable('v')";
    assert_eq!(client.first_value(count), "0");
    let error = client.query(&format!("SET VARIABLE v = 't'; {count}")).expect_err(count);
    assert!(error.0.contains("cannot use variable `v`"), "{}", error.0);
    let tables = "SET VARIABLE v = 't'; CREATE TABLE t (a INT);
        SELECT table_name FROM information_schema.tables WHERE table_name = getvariable('v')";
    assert_eq!(client.first_value(tables), "t");
}

#[test]
fn the_statements_of_a_message_commit_together() {
    let server = super::start(Engine::builder());
    let client = Client::connect(&server);
    let table = "CREATE OR REPLACE TABLE t (id INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (2)";
    for (message, succeeds, ids) in [
        ("DELETE FROM t; INSERT INTO t VALUES (3)", true, "3"),
        ("DELETE FROM t; INSERT INTO t VALUES (3), (3)", false, "1,2"),
        ("DROP TABLE t; FROM missing", false, "1,2"),
        ("DELETE FROM t; ROLLBACK", true, "1,2"),
        ("DELETE FROM t; DISCARD ALL", false, "1,2"),
        ("DELETE FROM t WHERE id = 1; COMMIT; DELETE FROM t; FROM missing", false, "2"),
        ("DELETE FROM t; BEGIN ISOLATION LEVEL REPEATABLE READ; COMMIT; SELECT 1", false, "1,2"),
        ("SET VARIABLE v = 1; SET TimeZone = 'UTC'; DELETE FROM t WHERE id = $v", true, "2"),
    ] {
        client.query(table).expect("a table");
        assert_eq!(client.query(message).is_ok(), succeeds, "{message}");
        client.query("ROLLBACK").expect("a rollback");
        let found = client.first_value("SELECT string_agg(id::TEXT, ',' ORDER BY id) FROM t");
        assert_eq!(found, ids, "{message}");
    }
}

#[test]
fn a_transaction_refuses_a_write_that_it_could_not_undo() {
    let server = super::start(crate::stores::objects::with_store(Engine::builder()));
    let client = Client::connect(&server);
    let directory = "'s3://test/served_plain/'";
    let insert = format!("INSERT INTO {directory} VALUES (2)");
    client.query(&format!("COPY (SELECT 1 AS id) TO {directory}")).expect("a directory");
    for (message, succeeds, count) in [
        (format!("{insert}; FROM missing"), false, "1"),
        (format!("BEGIN; {insert}"), false, "1"),
        (insert.clone(), true, "2"),
        (format!("SET TimeZone = 'UTC'; {insert}"), true, "3"),
        (format!("SET swath.immediate_file_writes = on; BEGIN; {insert}; COMMIT"), true, "4"),
    ] {
        assert_eq!(client.query(&message).is_ok(), succeeds, "{message}");
        client.query("ROLLBACK").expect("a rollback");
        let found = client.first_value(&format!("SELECT count(*) FROM {directory}"));
        assert_eq!(found, count, "{message}");
    }
}

#[test]
fn open_cursors_count_against_the_memory_limit() {
    let server = super::start(Engine::builder().memory("64MB").expect("a size"));
    let client = Client::connect(&server);
    let declare = |number| {
        let rows = "SELECT repeat('x', 1000) || i FROM range(100000) t(i)";
        client.query(&format!("DECLARE c{number} CURSOR FOR {rows}; FETCH 1 FROM c{number}"))
    };
    client.query("BEGIN").expect("a transaction");
    let refusal = (0..30).find_map(|number| declare(number).err()).expect("a refusal");
    assert!(refusal.0.contains("out of memory for open cursors"), "{}", refusal.0);
    client.query("ROLLBACK; BEGIN").expect("a transaction");
    declare(0).expect("the memory is free again");
}
