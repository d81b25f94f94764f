//! Compares each shorthand of the grammar with its long form, in every context where a query can
//! appear.

use swath::{Engine, OutputFormat, Session};

use crate::rounds::some_of;

const TABLES: &str = "\
    CREATE TEMP TABLE t AS FROM (VALUES (1, 2, ' x '), (3, 3, 'y'), (3, NULL, NULL), (NULL, 1, 'y')) v(a, b, s);
    CREATE TEMP TABLE u AS FROM (VALUES (1, 10), (2, 20)) v(a, c)";

/// Two queries that give the same rows.
#[rustfmt::skip]
const PAIRS: &[(&str, &str)] = &[
    ("FROM t", "SELECT * FROM t"),
    ("TABLE t", "SELECT * FROM t"),
    ("FROM t WHERE a > 1", "SELECT * FROM t WHERE a > 1"),
    ("FROM t SELECT a, sum(b) GROUP BY a HAVING a > 1",
     "SELECT a, sum(b) FROM t GROUP BY a HAVING a > 1"),
    ("FROM t QUALIFY rank() OVER (ORDER BY a) = 1",
     "SELECT * FROM t QUALIFY rank() OVER (ORDER BY a) = 1"),
    ("FROM t |> WHERE a > 1 |> EXTEND a + b AS c", "SELECT *, a + b AS c FROM t WHERE a > 1"),
    ("SELECT x: a + 1, y: b IS DISTINCT FROM a FROM r: t",
     "SELECT a + 1 AS x, b IS DISTINCT FROM a AS y FROM t AS r"),
    ("SELECT a, b, FROM t, WHERE a > 1", "SELECT a, b FROM t WHERE a > 1"),
    ("SELECT * REPLACE a + 1 AS a FROM t", "SELECT a + 1 AS a, b, s FROM t"),
    ("SELECT * REPLACE (a) + 1 AS a FROM t", "SELECT a + 1 AS a, b, s FROM t"),
    ("SELECT * LIKE 'A%' FROM t", "SELECT a FROM t"),
    ("SELECT * NOT LIKE 'a%' FROM t", "SELECT b, s FROM t"),
    ("SELECT * SIMILAR TO '[ab]' FROM t", "SELECT a, b FROM t"),
    ("SELECT * EXCEPT (t.a) FROM t", "SELECT b, s FROM t"),
    ("SELECT coalesce(*COLUMNS('a|b')) FROM t", "SELECT coalesce(a, b) FROM t"),
    ("SELECT max(COLUMNS(* EXCLUDE (s) REPLACE (a + 1 AS a))) FROM t",
     "SELECT max(a + 1), max(b) FROM t"),
    ("SELECT DISTINCT ON (COLUMNS('a')) * FROM t ORDER BY b",
     "SELECT DISTINCT ON (a) * FROM t ORDER BY b"),
    ("SELECT a IN [1, b], a NOT IN [1, b] FROM t",
     "SELECT list_contains([1, b], a), NOT list_contains([1, b], a) FROM t"),
    ("SELECT a IN [1, NULL], a NOT IN [1, NULL] FROM t",
     "SELECT list_contains([1, NULL], a), NOT list_contains([1, NULL], a) FROM t"),
    ("SELECT a IN [], a IN [b] || [2] FROM t",
     "SELECT list_contains([]::INT[], a), list_contains([b, 2], a) FROM t"),
    ("SELECT [x * 2 FOR x IN [a, b] IF x > 1] FROM t",
     "SELECT list_transform(list_filter([a, b], x -> x > 1), x -> x * 2) FROM t"),
    ("SELECT [i FOR x, i IN [1, a, 3] IF x = 3] FROM t",
     "SELECT CASE WHEN a = 3 THEN [2, 3] ELSE [3] END FROM t"),
    ("SELECT sum(b) FILTER (a > 1) FROM t", "SELECT sum(b) FILTER (WHERE a > 1) FROM t"),
    ("SELECT a > ALL (FROM u SELECT a), a = ANY (VALUES (1)) FROM t",
     "SELECT a > ALL (SELECT a FROM u), a IN (1) FROM t"),
    ("SELECT 0x1F ** 2, 1e1_0, @ (-a) FROM t", "SELECT power(31, 2), 1e10, abs(a) FROM t"),
    ("SELECT [a]@>[1] FROM t", "SELECT list_has_all([a], [1]) FROM t"),
    ("SELECT trim(LEADING FROM s), trim(FROM s) FROM t", "SELECT ltrim(s), trim(s) FROM t"),
    ("SELECT INTERVAL 2 QUARTERS, INTERVAL 1_000 SECONDS",
     "SELECT INTERVAL 6 MONTHS, INTERVAL 1000 SECONDS"),
    ("SELECT [a]::BIGINT ARRAY, {'n': a}::ROW(n TEXT(9)) FROM t",
     "SELECT CAST([a] AS BIGINT[]), {'n': a::VARCHAR} FROM t"),
    ("SELECT sum(b) OVER (ORDER BY b ROWS 1 PRECEDING EXCLUDE CURRENT ROW) FROM t",
     "SELECT lag(b) OVER (ORDER BY b) FROM t"),
    ("WITH c AS NOT MATERIALIZED (TABLE t) FROM c", "WITH c AS (SELECT * FROM t) SELECT * FROM c"),
    ("FROM t LEFT JOIN u JOIN u v ON u.a = v.a + 1 ON t.a = u.a SELECT b, v.c",
     "SELECT b, v.c FROM t LEFT JOIN (u JOIN u v ON u.a = v.a + 1) ON t.a = u.a"),
    ("FROM t ASOF LEFT JOIN u ON t.a >= u.a SELECT b, c",
     "SELECT b, (SELECT arg_max(c, u.a) FROM u WHERE t.a >= u.a) FROM t"),
    ("FROM range(2) x POSITIONAL JOIN range(5, 7) y", "VALUES (0, 5), (1, 6)"),
    ("SELECT count(*) FROM t, u USING SAMPLE 3",
     "SELECT count(*) FROM (SELECT b FROM t, u) TABLESAMPLE (3 ROWS)"),
    ("SELECT count(*) FROM t WHERE true USING SAMPLE 2",
     "SELECT count(*) FROM t TABLESAMPLE (2 ROWS)"),
    ("PIVOT u ON a USING sum(c)",
     "SELECT sum(c) FILTER (WHERE a = 1), sum(c) FILTER (WHERE a = 2) FROM u"),
    ("PIVOT t ON a IN (1), b IN (2, 3) USING count(*) GROUP BY s",
     "SELECT s, count(*) FILTER (WHERE a = 1 AND b = 2), count(*) FILTER (WHERE a = 1 AND b = 3) FROM t GROUP BY s"),
    ("PIVOT t USING sum(b) GROUP BY a", "SELECT a, sum(b) FROM t GROUP BY a"),
    ("UNPIVOT u ON a, c", "SELECT 'a', a FROM u UNION ALL SELECT 'c', c FROM u"),
    ("SELECT column_name FROM (DESCRIBE u)", "VALUES ('a'), ('c')"),
];

/// Statements whose last result is that of the query `$query`.
const CONTEXTS: &[&str] = &[
    "$query",
    "(($query))",
    "FROM ($query)",
    "FROM range(1) r, LATERAL ($query) q SELECT q.*",
    "WITH w AS ($query) FROM w",
    "($query) UNION ALL ($query LIMIT 0)",
    "CREATE OR REPLACE TEMP TABLE n AS $query WITH DATA; FROM n",
    "CREATE OR REPLACE TEMP TABLE n AS $query WITH NO DATA; INSERT INTO n $query; FROM n",
    "CREATE OR REPLACE TEMP TABLE n AS $query WITH NO DATA; INSERT INTO n BY POSITION ($query); FROM n",
    "CREATE OR REPLACE TEMP VIEW v AS $query; FROM v",
    "CREATE OR REPLACE MACRO m() AS TABLE $query; FROM m()",
    "PREPARE p AS $query; EXECUTE p; DEALLOCATE p",
];

/// The sorted rows of the last statement of a script that has any, without the header.
fn rows(session: &Session, script: &str) -> swath::Result<Vec<String>> {
    let mut rows = Vec::new();
    for statement in script.split(';') {
        let (answer, mut csv) = (session.query(statement)?, Vec::new());
        if !statement.contains("DEALLOCATE") {
            answer.write_to(&mut csv, OutputFormat::Csv)?;
            rows = String::from_utf8_lossy(&csv).lines().skip(1).map(str::to_string).collect();
        }
    }
    rows.sort();
    Ok(rows)
}

#[test]
fn every_shorthand_equals_its_long_form_in_every_context() {
    let engine = Engine::open().expect("an engine");
    let session = engine.session();
    rows(&session, TABLES).expect("the tables");
    let mut failures = Vec::new();
    for (short, long) in some_of(PAIRS) {
        let expected = rows(&session, long).expect(long);
        assert!(!expected.is_empty(), "{long}");
        // After a pipe operator, LIMIT must also be a pipe operator.
        let contexts =
            CONTEXTS.iter().filter(|context| !(short.contains("|>") && context.contains("LIMIT")));
        for script in some_of(contexts.map(|context| context.replace("$query", short))) {
            match rows(&session, &script) {
                Ok(found) if found == expected => {}
                found => failures.push(format!("{script}\n  {found:?}\n  expected {expected:?}")),
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
