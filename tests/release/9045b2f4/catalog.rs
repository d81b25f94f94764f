//! The catalog of format version 2 that the release wrote opens unchanged, enforces its constraints
//! and accepts writes. `testdata/release/9045b2f4/README.md` describes it.

use super::{error_code, fixtures, query};

const STOCK: &str = "10,tea,5,1|15,jam,0,2";

#[test]
fn a_catalog_opens() {
    let fixtures = fixtures();
    let cases = [
        ("FROM stock", STOCK),
        ("SELECT comment FROM duckdb_tables() WHERE table_name = 'stock'", "What's in stock"),
        ("SELECT comment FROM duckdb_columns() WHERE column_name = 'n'", "Boxes"),
        ("SELECT index_name FROM duckdb_indexes()", "one_per_shelf"),
        ("SELECT json_type(json_array(label), '$[0]') FROM parcels WHERE size = 'small'", "OBJECT"),
        ("SELECT size FROM parcels ORDER BY size", "small|medium|large"),
        ("SELECT size FROM parcels WHERE id = 'B0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'", "small"),
        (
            "SELECT history[2], sender.name, sender.extra ->> 0 FROM parcels
             WHERE size = 'large'",
            "large,Ann,1",
        ),
        ("SELECT 'medium'::size < 'large'::size", "true"),
        ("FROM destinations ORDER BY size", "medium,|large,Zürich"),
        ("FROM at_least(1)", "tea"),
        (
            "SELECT value, series[1], amount = 2.5, epoch_ms(taken) FROM lab.readings",
            "1.5,0.25,true,1704110400000",
        ),
        ("USE lab; FROM doubled", "3.0"),
        ("SELECT sum(id) FROM loaded", "6"),
    ];
    for (sql, rows) in cases {
        assert_eq!(query(fixtures.path(), sql), rows, "{sql}");
    }
}

#[test]
fn a_catalog_enforces_its_constraints_and_types() {
    let fixtures = fixtures();
    let cases = [
        ("INSERT INTO stock (id, item) VALUES (10, 'rice')", "unique_violation"),
        ("INSERT INTO stock (item) VALUES ('tea')", "unique_violation"),
        ("UPDATE stock SET shelf = 1", "unique_violation"),
        ("UPDATE stock SET n = n - 1", "check_violation"),
        ("UPDATE stock SET item = NULL", "not_null_violation"),
        (
            "INSERT INTO parcels (id) VALUES ('A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11')",
            "unique_violation",
        ),
        ("UPDATE parcels SET size = 'huge'", "invalid_text_representation"),
    ];
    for (sql, code) in cases {
        assert_eq!(error_code(fixtures.path(), sql), code, "{sql}");
    }
    assert_eq!(query(fixtures.path(), "FROM stock"), STOCK);
}

#[test]
fn a_catalog_accepts_writes() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    assert_eq!(query(dir, "INSERT INTO stock (item) VALUES ('rice') RETURNING id, n"), "20,0");
    query(
        dir,
        "INSERT INTO stock (item, n) VALUES ('tea', 2)
             ON CONFLICT (item) DO UPDATE SET n = n + excluded.n;
         ALTER TABLE stock DROP CONSTRAINT in_stock;
         DROP INDEX one_per_shelf;
         UPDATE stock SET n = n - 1, shelf = 1;
         INSERT INTO parcels (id, size, label) VALUES (uuid(), 'large', '{\"to\": \"Rome\"}');
         DELETE FROM parcels WHERE size = 'medium';
         INSERT INTO lab.readings (value, series, amount) VALUES (2.5, [0.5], 1);
         UPDATE lab.readings SET value = value + 1",
    );
    assert_eq!(query(dir, "FROM stock ORDER BY id"), "10,tea,6,1|15,jam,-1,1|20,rice,-1,1");
    assert_eq!(query(dir, "SELECT city FROM destinations ORDER BY city"), "Rome|Zürich");
    assert_eq!(
        query(dir, "SELECT value, series[1], epoch_ms(taken) FROM lab.readings ORDER BY value"),
        "2.5,0.25,1704110400000|3.5,0.5,1704110400000"
    );
}

#[test]
fn times_without_a_precision_keep_their_nanoseconds() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    assert_eq!(query(dir, "SELECT typeof(taken) FROM lab.readings"), "TIMESTAMPTZ(9)");
    query(
        dir,
        "CREATE TABLE fine (a TIME_NS, b STRUCT(j JSON, t TIMESTAMPTZ(9)), c TIME_NS[]);
         CREATE TABLE coarse (a TIME, b STRUCT(j JSON, t TIMESTAMPTZ), c TIME[]);
         INSERT INTO fine SELECT t::TIME, {'j': '1', 't': t}, [t::TIME]
         FROM (SELECT TIMESTAMPTZ '2024-01-01 10:00:00.123456789' AS t);
         INSERT INTO coarse FROM fine",
    );
    // This is how that release wrote those types.
    let definition = dir.join("catalog/tables/fine.sql");
    let text = std::fs::read_to_string(&definition).expect("a definition");
    std::fs::write(definition, text.replace("TIME_NS", "TIME").replace("(9)", ""))
        .expect("written");
    for (table, nanos) in [("fine", "123456789"), ("coarse", "123456000")] {
        let sql = format!(
            "SELECT nanosecond(a), nanosecond(b.t), nanosecond(c[1]), json_array(b.j) FROM {table}"
        );
        assert_eq!(query(dir, &sql), format!("{nanos},{nanos},{nanos},[1]"));
    }
}
