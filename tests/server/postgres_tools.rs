//! The metadata that drivers and BI tools read.

use swath::Engine;
use swath::server::Server;

use super::postgres::Client;

const TABLE: &str = "CREATE TABLE parcels (id BIGINT, weight INTEGER, PRIMARY KEY (weight, id));
    INSERT INTO parcels VALUES (1, 5)";

fn connect(server: &Server) -> Client {
    let client = Client::connect(server);
    client.query(TABLE).expect("a table");
    client
}

/// Values are separated by `|`, and rows by `;`.
fn check_rows(cases: &[(&str, &str)]) {
    let server = super::start(Engine::builder());
    let client = connect(&server);
    for (sql, expected) in cases {
        let found = match client.query(sql) {
            Ok((rows, _)) => Vec::from_iter(rows.iter().map(|row| show_row(row))).join(";"),
            Err(error) => format!("error: {}", error.0),
        };
        match expected.strip_prefix("error: ") {
            Some(part) => assert!(found.contains(part), "{sql}: {found}"),
            None => assert_eq!(found, *expected, "{sql}"),
        }
    }
}

fn show_row(row: &[Option<String>]) -> String {
    Vec::from_iter(row.iter().map(|value| value.as_deref().unwrap_or("NULL"))).join("|")
}

fn column_names(client: &Client, sql: &str) -> String {
    Vec::from_iter(client.prepare(sql).columns().iter().map(|it| it.name())).join("|")
}

#[test]
fn format_has_the_specifiers_of_postgres() {
    check_rows(&[
        (
            "SELECT format('%s', udt_name) FROM information_schema.columns \
             ORDER BY ordinal_position",
            "int8;int4",
        ),
        ("SELECT pg_catalog.format('%I.%I.%I', 'a', 'B\"', 'order')", r#"a."B"""."order""#),
        (r"SELECT pg_catalog.format('%L %L %L', 'it''s', NULL, 'a\b')", r"'it''s' NULL E'a\\b'"),
        ("SELECT pg_catalog.format('%s%%%s', 1 + 1, NULL)", "2%"),
        ("SELECT pg_catalog.format('%2$s%1$s%s', 'a', 'b')", "bab"),
        ("SELECT pg_catalog.format('%3s.%-3s.%*s.', 'a', 'b', -2, 'c')", "  a.b  .c ."),
        ("SELECT pg_catalog.format(NULL, 1), pg_catalog.format('{}')", "NULL|{}"),
        ("SELECT format('%I.%I', 'public', 'parcels')::regclass::text", "parcels"),
        ("SELECT format('{}%', relname) FROM pg_class WHERE relkind = 'r'", "parcels%"),
        ("SELECT format('%s {}', id) FROM parcels", "%s 1"),
        (
            "SELECT quote_ident('user'), quote_ident('name'), quote_ident(NULL)",
            "\"user\"|name|NULL",
        ),
        ("SELECT pg_catalog.format('%s')", "error: too few arguments"),
        ("SELECT pg_catalog.format('%d', 1)", "error: invalid format specifier"),
        ("SELECT pg_catalog.format('%0$s', 1)", "error: invalid format position"),
        ("SELECT pg_catalog.format('%I', NULL)", "error: cannot format NULL"),
        ("SELECT pg_catalog.format('%999999999s', 1)", "error: must be at most"),
    ]);
}

#[test]
fn a_scalar_function_in_from_is_a_table() {
    check_rows(&[
        ("SELECT * FROM current_schema()", "public"),
        ("SELECT upper FROM upper('a')", "A"),
        ("SELECT a, b.c FROM pg_catalog.lower('A') a, current_setting('TimeZone') b(c)", "a|UTC"),
        ("SELECT n FROM pg_class, length(relname) n WHERE relkind = 'r'", "7"),
        ("SELECT n FROM pg_class, LATERAL length(relname) n WHERE relkind = 'r'", "7"),
        ("SELECT count(*) FROM range(3)", "3"),
        ("CREATE MACRO month(m) AS TABLE SELECT m AS own", ""),
        ("SELECT own FROM month(3)", "3"),
    ]);
}

#[test]
fn a_catalog_query_can_start_with_from() {
    check_rows(&[
        ("FROM information_schema.columns SELECT data_type ORDER BY 1", "bigint;integer"),
        (
            "SELECT data_type FROM (FROM information_schema.columns WHERE column_name = 'id')",
            "bigint",
        ),
        ("SELECT count(*) FROM (FROM pg_tables)", "1"),
        ("FROM pg_trigger", ""),
    ]);
}

#[test]
fn an_index_has_vectors_and_attributes() {
    check_rows(&[
        ("SELECT indkey, indcollation, indoption FROM pg_index", "2 1|0 0|0 0"),
        ("SELECT k FROM (SELECT i.indkey AS k FROM pg_index i) s", "2 1"),
        ("SELECT indkey::int2[] FROM pg_index", "{2,1}"),
        ("SELECT string_to_array(indkey::text, ' ') FROM pg_index", "{2,1}"),
        ("SELECT array_lower(indkey, 1), array_upper(indkey, 1) FROM pg_index", "0|1"),
        ("SELECT indkey[s] FROM pg_index, generate_subscripts(indkey, 1) s ORDER BY s", "2;1"),
        (
            "SELECT attnum, attname, atttypid FROM pg_attribute \
             WHERE attrelid = 'parcels_pkey'::regclass ORDER BY 1",
            "1|weight|23;2|id|20",
        ),
        (
            "SELECT t.attname FROM pg_index i, pg_attribute a, pg_attribute t \
             WHERE a.attrelid = i.indexrelid AND t.attrelid = i.indrelid \
             AND t.attnum = i.indkey[a.attnum - 1] ORDER BY a.attnum",
            "weight;id",
        ),
        ("SELECT count(*) FROM information_schema.columns", "2"),
    ]);
}

#[test]
fn columns_have_the_names_of_postgres() {
    let server = super::start(Engine::builder());
    let client = connect(&server);
    for (sql, expected) in [
        ("SELECT COUNT(*), sum(id), sum(weight) FROM parcels ORDER BY count", "count|sum|sum"),
        ("SELECT 1, id + 1, id::text, weight AS w FROM parcels", "?column?|?column?|id|w"),
        ("SELECT 1::int, DATE '2024-01-01', '1'::numeric(3, 1)", "int4|date|numeric"),
        ("SELECT CASE WHEN true THEN 1 END, CASE WHEN true THEN 1 ELSE abs(2) END", "case|abs"),
        ("SELECT (SELECT max(id) FROM parcels), EXISTS (SELECT 1), ARRAY[1]", "max|exists|array"),
        ("SELECT trim(' a'), extract(year FROM now())", "btrim|extract"),
        ("SELECT count FROM (SELECT count(*) FROM parcels) counted", "count"),
        ("WITH t AS (SELECT min(id) FROM parcels) SELECT * FROM t", "min"),
        ("SELECT *, abs(id) FROM parcels UNION SELECT 1, 2, 3", "id|weight|abs"),
        ("DELETE FROM parcels RETURNING abs(id), id + 1", "abs|?column?"),
        ("SELECT 'parcels'::regclass, current_user, 1", "regclass|current_user|?column?"),
    ] {
        assert_eq!(column_names(&client, sql), expected, "{sql}");
    }
}

#[test]
fn a_parameter_of_a_set_operation_has_the_type_of_the_other_side() {
    let server = super::start(Engine::builder());
    let client = connect(&server);
    for operator in ["UNION", "EXCEPT", "EXCEPT ALL", "INTERSECT", "INTERSECT ALL"] {
        let sql = format!("SELECT weight, $2 FROM parcels {operator} SELECT $1, id FROM parcels");
        let statement = client.prepare(&sql);
        let types = Vec::from_iter(statement.params().iter().map(|it| it.name()));
        assert_eq!(types, ["int4", "int8"], "{sql}");
    }
}
