//! The statements, functions, options and settings that the release added.

use super::{check, fixtures, outcome};

#[test]
fn stored_definitions_and_files_keep_their_meaning() {
    check(&[
        (
            "SELECT site, day, degrees FROM readings ORDER BY day",
            "oslo,2024-01-31,-3|lima,2024-02-01,24",
        ),
        ("SELECT change, id FROM changes", "removed,3"),
        ("SELECT column_name FROM (DESCRIBE prices)", "Ticker"),
        ("SELECT u = upper(u::VARCHAR), to_json([j]) FROM 'typed.parquet'", "true,[[1]]"),
        ("SELECT id, k IS NULL FROM 'nulls' ORDER BY id", "1,false|2,true"),
    ]);
}

#[test]
fn path_keys_are_typed_columns() {
    let cases = [
        ("{site}/{day}.csv", "typeof(site), typeof(day)", "VARCHAR,DATE|VARCHAR,DATE"),
        ("*/{year}-{month}-*.csv", "year + month", "2025|2026"),
        ("**/{site}/*", "site", "lima|oslo"),
    ];
    let fixtures = fixtures();
    for (template, columns, expected) in cases {
        let sql = format!(
            "SELECT {columns} FROM read_csv('readings', path_keys => '{template}') ORDER BY ALL"
        );
        assert_eq!(outcome(fixtures.path(), &sql), expected, "{sql}");
    }
}

#[test]
fn diff_has_its_columns_and_kinds_of_change() {
    let tables = "CREATE TEMP TABLE a AS FROM (VALUES (1, 5, 'x'), (2, 6, 'x')) t(id, n, gone);
                  CREATE TEMP TABLE b AS FROM (VALUES (1, 7, 'y'), (3, 8, 'y')) t(id, n, fresh)";
    let cases = [
        (
            "SELECT column_name FROM (DESCRIBE FROM diff(a, b, key => 'id'))",
            "change|id|column_name|old_value|new_value",
        ),
        ("FROM diff(a, b, key => ['id']) WHERE change = 'changed'", "changed,1,n,5,7"),
        (
            "SELECT change, coalesce(id::VARCHAR, column_name) FROM diff(a, b, key => 'id') ORDER BY 1",
            "added,3|changed,1|column added,fresh|column removed,gone|removed,2",
        ),
        ("SELECT count(*) FROM diff('lake/', 'delta')", "0"),
        ("FROM diff((FROM a UNION ALL FROM a), a, key => 'id')", "data_exception"),
    ];
    let fixtures = fixtures();
    for (query, expected) in cases {
        assert_eq!(outcome(fixtures.path(), &format!("{tables}; {query}")), expected, "{query}");
    }
}

#[test]
fn statements_and_options_are_accepted() {
    check(&[
        (
            "CREATE SECRET s (TYPE s3, KEY_ID 'id', SECRET 'key', ENDPOINT '127.0.0.1:9', SCOPE 's3://a/');
             DROP SECRET s",
            "",
        ),
        ("BEGIN ISOLATION LEVEL READ COMMITTED; SELECT count(*) FROM sales; COMMIT", "2"),
        ("SET default_transaction_isolation = 'serializable'", ""),
        (
            "SET swath.duckdb_names = on; SELECT column_name, \"null\" FROM (DESCRIBE SELECT count(*) FROM sales)",
            "count_star(),YES",
        ),
        ("COPY (SELECT 1 AS a) TO 'named/' (FILENAME_PATTERN 'day_{i}')", "1"),
        ("SELECT filename LIKE '%day_0.parquet' FROM 'named'", "true"),
        ("COPY (SELECT 1 AS id) AS north, (SELECT 3 AS id) AS south TO 'book.xlsx'", "2"),
        ("SELECT sheet, id FROM read_xlsx('book.xlsx', sheet => '*') ORDER BY id", "north,1|south,3"),
        ("SELECT count(*) FROM sheets('book.xlsx')", "2"),
        ("SELECT decimal_div(1.0, 4.0) = 0.25", "true"),
    ]);
}
