//! Edge-case values in every SQL construct that compares values.
//!
//! Each type has eight values with stated ranks. A query must give the same result for the values
//! as for their ranks, which are integers.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, Int64Array, ListArray, RecordBatch};
use datafusion::arrow::datatypes::Float64Type;
use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

/// The rank, the DOUBLE and the INTERVAL in the rows of `source`. Its two further rows are NULL; in
/// the first of them, a nested value holds that NULL, and has the highest rank.
const VALUES: [(i64, f64, &str); 6] = [
    (3, 1.5, "25 hours"),
    (2, 0.0, "1 day"),
    (4, -f64::NAN, "1 month"),
    (1, f64::NEG_INFINITY, "2 days -25 hours"),
    (2, -0.0, "24 hours"),
    (4, f64::NAN, "30 days"),
];

/// Queries of `t(id, x)`, which has each value three times. `pairs(id, x, y)` has all pairs of
/// them, and in `x1` to `x4` the values with those ids. A result column named `v` holds values of
/// the type of `x`.
const QUERIES: &[&str] = &[
    // Sorting
    "SELECT id FROM t ORDER BY x, id",
    "SELECT id FROM t ORDER BY x DESC, id",
    "SELECT id FROM t ORDER BY x NULLS FIRST, id DESC LIMIT 13",
    "SELECT x AS v FROM t ORDER BY x DESC LIMIT 5",
    // Operators and scalar functions
    "SELECT x = y, x <> y, x < y, x <= y, x > y, x >= y, x IS DISTINCT FROM y FROM pairs ORDER BY id",
    "SELECT x BETWEEN y AND x2, x NOT BETWEEN x1 AND y, x IN (y, x4), x IN (x1, x2, x3, x3), \
     CASE x WHEN y THEN 1 WHEN x4 THEN 2 END FROM pairs ORDER BY id",
    "SELECT id FROM t WHERE x > (SELECT x FROM t WHERE id = 1) ORDER BY id",
    "SELECT nullif(x, y) AS v FROM pairs ORDER BY id",
    "SELECT greatest(x, y) AS v FROM pairs ORDER BY id",
    "SELECT least(x, y, x2) AS v FROM pairs ORDER BY id",
    "SELECT hash(x) = hash(y) FROM pairs ORDER BY id",
    // Subqueries
    "SELECT id FROM t WHERE x IN (SELECT x FROM t WHERE id IN (1, 2)) ORDER BY id",
    "SELECT id FROM t WHERE x NOT IN (SELECT x FROM t WHERE id IN (1, 2)) ORDER BY id",
    "SELECT x IN (SELECT x FROM t WHERE id IN (4, 7)) FROM t ORDER BY id",
    "SELECT x > ALL (SELECT x FROM t WHERE id IN (1, 3)), x <= ANY (SELECT x FROM t WHERE id < 2) \
     FROM t ORDER BY id",
    "SELECT id FROM t WHERE x >= ALL (SELECT x FROM t WHERE id < 3) ORDER BY id",
    "SELECT (SELECT count(*) FROM t b WHERE b.x = a.x), (SELECT count(*) FROM t b WHERE b.x < a.x) \
     FROM t a ORDER BY id",
    "SELECT id FROM t a WHERE EXISTS (FROM t b WHERE b.x = a.x AND b.id = 5) ORDER BY id",
    // Joins
    "SELECT a.id, b.id FROM t a JOIN t b USING (x) ORDER BY ALL",
    "SELECT a.id, b.id FROM t a FULL JOIN t b ON a.x = b.x AND a.id // 8 = b.id // 8 ORDER BY ALL",
    "SELECT a.id, b.id FROM t a JOIN t b ON a.x IS NOT DISTINCT FROM b.x ORDER BY ALL",
    "SELECT a.id, b.id FROM t a JOIN t b ON a.x < b.x ORDER BY ALL",
    "SELECT a.id, b.id FROM t a ASOF JOIN (FROM t WHERE id IN (1, 2, 6)) b ON a.x >= b.x ORDER BY 1",
    // Grouping
    "SELECT x AS v, min(id), count(*) FROM t GROUP BY x ORDER BY 2",
    "SELECT x AS v, grouping(x), min(id), count(*) FROM t GROUP BY ROLLUP (x) ORDER BY 2, 3",
    "SELECT DISTINCT x AS v FROM t ORDER BY x",
    "SELECT DISTINCT ON (x) id FROM t ORDER BY x DESC, id DESC",
    "SELECT DISTINCT ON (g) id FROM (SELECT id % 3 AS g, * FROM t) ORDER BY g, x DESC, id",
    "SELECT count(*) FROM (SELECT DISTINCT ON (x) id FROM t)",
    "SELECT x AS v FROM t UNION SELECT x FROM t ORDER BY v",
    "SELECT x AS v FROM t INTERSECT SELECT x FROM t WHERE id IN (1, 2, 6) ORDER BY v",
    "SELECT x AS v FROM t EXCEPT ALL SELECT x FROM t WHERE id % 8 < 3 ORDER BY v",
    "WITH RECURSIVE r(x) AS (SELECT x FROM t UNION FROM r) SELECT x AS v FROM r ORDER BY x",
    "WITH RECURSIVE r(x, id) USING KEY (x, min(id)) AS (SELECT x, id FROM t UNION FROM r) \
     SELECT id FROM r ORDER BY id",
    "WITH RECURSIVE r(k, x) USING KEY (k, max(x)) AS (SELECT id % 3, x FROM t UNION FROM r) \
     SELECT x AS v FROM r ORDER BY k",
    // Aggregates
    "SELECT min(x) AS v FROM t UNION ALL SELECT max(x) FROM t ORDER BY v",
    "SELECT max(x) AS v FROM t GROUP BY id % 5 ORDER BY id % 5",
    "SELECT (SELECT min(x) FROM t b WHERE b.id = a.id + 20) AS v FROM t a ORDER BY id",
    "SELECT arg_min(id, (x, id)), arg_max(id, (x, id)), arg_max(id, (x, id), 7), \
     first(id ORDER BY x DESC, id), list(id ORDER BY x, id DESC) FROM t",
    "SELECT arg_max(x, x) AS v, arg_min(id, (x, -id)) FROM t GROUP BY id % 5 ORDER BY id % 5",
    "SELECT count(DISTINCT x) FROM t",
    "SELECT count(DISTINCT x), approx_count_distinct(x), len(list(DISTINCT x)), \
     round(entropy(x), 6), map_values(histogram(x)) FROM t GROUP BY id < 11 ORDER BY id < 11",
    "SELECT unnest(list(DISTINCT x ORDER BY x DESC)) AS v FROM t",
    "SELECT mode(x) AS v FROM t",
    "SELECT quantile_disc(x, 0.7) AS v FROM t",
    // Windows
    "SELECT rank() OVER (ORDER BY x), dense_rank() OVER (ORDER BY x DESC), count(*) OVER (ORDER BY x), \
     row_number() OVER (PARTITION BY x ORDER BY id) FROM t ORDER BY id",
    "SELECT id FROM t QUALIFY rank() OVER (PARTITION BY id % 2 ORDER BY x DESC) <= 4 ORDER BY id",
    "SELECT count(*) OVER (ORDER BY x GROUPS 1 PRECEDING EXCLUDE TIES), \
     first_value(id ORDER BY x DESC, id) OVER (ORDER BY id ROWS 3 PRECEDING) FROM t ORDER BY id",
    "SELECT min(x) OVER (PARTITION BY id % 5) AS v FROM t ORDER BY id",
    "SELECT max(x) OVER (ORDER BY id ROWS 2 PRECEDING) AS v FROM t ORDER BY id",
    "SELECT min(x) OVER (ORDER BY id ROWS 2 PRECEDING EXCLUDE CURRENT ROW) AS v FROM t ORDER BY id",
    "SELECT mode(x) OVER w AS v, count(DISTINCT x) OVER w, len(list(DISTINCT x) OVER ()) FROM t \
     WINDOW w AS (ORDER BY id ROWS 5 PRECEDING) ORDER BY id",
    // Lists and maps
    "SELECT list_contains([x, x3], y), list_position([x3, x], y), list_has_any([x], [y, x2]), \
     [x, x1] @> [y], x = ANY ([y]), x < ALL ([y, x2]), list_grade_up([x, y]), list_unique([x, y]), \
     len(list_intersect([x, x1], [y])), len(list_except([x], [y])), len(list_union([x], [y])), \
     len(list_remove_all([x, y, x], y)), len(list_remove([x, x], y)), \
     len(list_filter([x], e -> e < y)) FROM pairs ORDER BY id",
    "SELECT unnest(list_sort(list(x), 'DESC', 'NULLS FIRST')) AS v FROM t",
    "SELECT list_max([x, y]) AS v FROM pairs ORDER BY id",
    "SELECT list_min([x, y]) AS v FROM pairs ORDER BY id",
    "SELECT list_mode([x, y, x4]) AS v FROM pairs ORDER BY id",
    "SELECT list_replace_n([x, x], y, x3, 2)[2] AS v FROM pairs ORDER BY id",
    "SELECT map([x], [1])[y], map_contains(map([x], [1]), y) FROM pairs WHERE x IS NOT NULL ORDER BY id",
    // Changing rows
    "CREATE OR REPLACE TABLE u AS SELECT x, 0 AS n FROM t WHERE id IN (1, 2); \
     MERGE INTO u USING (FROM t WHERE id IN (3, 4, 5)) s ON u.x = s.x WHEN MATCHED THEN UPDATE SET n = id; \
     SELECT n FROM u ORDER BY n",
];

fn session() -> Session {
    let engine = Engine::builder().threads(3).batch_rows(5).build().expect("an engine");
    let session = engine.default_session().clone();
    let values = || VALUES.iter().map(Some).chain([None, None]);
    let doubles = || values().map(|row| row.map(|row| row.1));
    let lists = doubles().map(|value| Some([value]));
    let columns: [(&str, ArrayRef); 4] = [
        ("i", Arc::new(Int64Array::from_iter_values(0..8))),
        ("r", Arc::new(values().map(|row| row.map(|row| row.0)).collect::<Int64Array>())),
        ("d", Arc::new(doubles().collect::<Float64Array>())),
        ("l", Arc::new(ListArray::from_iter_primitive::<Float64Type, _, _>(lists))),
    ];
    let batch = RecordBatch::try_from_iter(columns).expect("a batch");
    session.register_batches("numbers", vec![batch]).expect("a new table");
    let intervals = VALUES.map(|row| format!("INTERVAL '{}'", row.2)).join(", ");
    let sql = format!("CREATE TABLE source AS SELECT *, [{intervals}][i + 1] AS span FROM numbers");
    session.query(&sql).expect("the source");
    session
}

/// The result or error of each query, for an expression over `source`. Values in the results are
/// replaced by their ranks.
fn results(session: &Session, value: &str, rank: &str) -> Vec<Result<Vec<Vec<String>>, String>> {
    let query = |sql: &str| session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
    let values =
        format!("SELECT i, CASE WHEN i < 7 THEN {value} END AS x, {rank} AS r FROM source");
    let ranks: HashMap<String, String> =
        rows(&query(&values)).into_iter().map(|row| (row[1].clone(), row[2].clone())).collect();
    query(&format!(
        "CREATE OR REPLACE TABLE t AS SELECT id, x FROM range(24) n(id) JOIN ({values}) ON i = id % 8"
    ));
    query(
        "CREATE OR REPLACE TABLE pairs AS \
         SELECT a.id * 8 + b.id AS id, a.x, b.x AS y, c.x AS x1, d.x AS x2, e.x AS x3, f.x AS x4 \
         FROM t a, t b, t c, t d, t e, t f \
         WHERE a.id < 8 AND b.id < 8 AND c.id = 1 AND d.id = 2 AND e.id = 3 AND f.id = 4",
    );
    let run = |template: &&str| -> Result<Vec<Vec<String>>, String> {
        let results = template.split("; ").map(|statement| session.query(statement));
        let results = results.collect::<Result<Vec<_>, _>>().map_err(|error| error.to_string())?;
        let result = results.last().expect("a statement");
        let mut found = rows(result);
        if result.schema().field(0).name() == "v" {
            for row in &mut found {
                row[0] = ranks.get(&row[0]).unwrap_or(&row[0]).clone();
            }
        }
        Ok(found)
    };
    QUERIES.iter().map(run).collect()
}

fn check(rank: &str, values: &[&str]) {
    let session = session();
    let expected = results(&session, rank, rank);
    let mut failures = Vec::new();
    for value in some_of(values) {
        let found = results(&session, value, rank);
        for ((query, expected), found) in QUERIES.iter().zip(&expected).zip(found) {
            if expected.is_err() || found != *expected {
                failures
                    .push(format!("x = {value}: {query}\n  {found:?}\n  instead of {expected:?}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn scalars() {
    check("r", &["d", "l[1]::REAL", "arrow_cast(d, 'Dictionary(Int32, Float64)')", "span"]);
}

#[test]
fn nested_values() {
    let values = ["l", "[{'a': 1, 'b': r}]", "{'a': r, 'b': 'x'}", "{'a': [span]}", "MAP {'k': d}"];
    check("CASE WHEN i < 7 THEN coalesce(r, 5) END", &values);
}
