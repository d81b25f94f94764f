//! Our Parquet scan and hash join against plain plans.

use swath::{Engine, Session};

use crate::rounds::some_of;
use crate::slt::rows;

/// Writes `facts`, in files of several row groups, and `dims`. Keys have NULLs, gaps and
/// duplicates.
fn write_tables(session: &Session, directory: &str) {
    let columns = |count: u64, seed: u64| {
        format!(
            "SELECT *, k * 1000003000017 AS sparse, (k % 100)::TINYINT AS tiny,
                 'a long key number ' || k AS s, k::DECIMAL(12, 2) AS d, k / 4 AS f,
                 DATE '2024-01-01' + k::INTEGER AS day, CASE WHEN y < 3 THEN 'n' ELSE y::VARCHAR END AS t
             FROM (SELECT value AS id, value * 7 % 11 AS y, value % 3 = 0 AS b,
                       CASE WHEN value % 17 > 0 THEN (value + {seed}) * value % 701 - 50 END AS k
                   FROM range({count}))"
        )
    };
    let (facts, dims) = (columns(9000, 5), columns(300, 77));
    for (query, path, codec) in [
        (format!("FROM ({facts}) WHERE id < 4000"), "facts/p=1/a.parquet", "snappy"),
        (format!("FROM ({facts}) WHERE id BETWEEN 4000 AND 7999"), "facts/p=2/a.parquet", "zstd"),
        // DataFusion's source reads this codec.
        (format!("FROM ({facts}) WHERE id >= 8000"), "facts/p=3/a.parquet", "brotli"),
        (dims, "dims/a.parquet", "snappy"),
    ] {
        let path = std::path::Path::new(directory).join(path);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("creates");
        let options = format!("COMPRESSION {codec}, ROW_GROUP_SIZE 1500");
        let copy = format!("COPY ({query} ORDER BY id) TO '{}' ({options})", path.display());
        session.query(&copy).expect("writes");
    }
}

/// Runs each query on a plain plan, and with the custom operators at two batch sizes.
fn check(queries: impl IntoIterator<Item = String>) {
    let directory = tempfile::tempdir().expect("a directory");
    let directory = directory.path().to_str().expect("UTF-8");
    let sessions = [(true, 8192), (false, 8192), (false, 130)].map(|(is_plain, batch_rows)| {
        let builder = Engine::builder().threads(3).plain_plans(is_plain).batch_rows(batch_rows);
        builder.build().expect("opens").default_session().clone()
    });
    write_tables(&sessions[0], directory);
    for session in &sessions {
        session.query("SET swath.column_cache = off").expect("a setting");
        for table in ["facts", "dims"] {
            session
                .query(&format!("CREATE VIEW {table} AS FROM '{directory}/{table}'"))
                .expect("a view");
        }
    }
    for (idx, sql) in queries.into_iter().enumerate() {
        let run = |session: &Session| {
            rows(&session.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
        };
        assert_eq!(run(&sessions[1 + idx % 2]), run(&sessions[0]), "{sql}");
    }
}

#[test]
fn filters_in_the_scan_match_the_plain_plan() {
    let filters = [
        "k > 600",
        "k BETWEEN 0 AND 500 AND y <> 4 AND b",
        "k IS NULL",
        "coalesce(s, 'x') LIKE '%9' OR tiny < 0",
        "s = 'a long key number 6'",
        "id IN (17, 4001, 8999) AND f IS NOT NULL",
        "day > DATE '2024-06-01' AND d < 300.5 AND f > 40 AND p <> 2",
        "t::INTEGER > 5 AND t <> 'n'",
        "100 // y > 20 AND y <> 0",
        "k < y AND regexp_matches(s, '-[1-3]$')",
    ];
    check(filters.into_iter().flat_map(|filter| {
        [
            format!("SELECT count(*), sum(id), count(k), min(s), sum(d) FROM facts WHERE {filter}"),
            format!("SELECT s, t, p, count(*) FROM facts WHERE {filter} GROUP BY ALL ORDER BY ALL"),
            format!("FROM facts WHERE {filter} ORDER BY id DESC LIMIT 3"),
        ]
    }));
}

#[test]
fn every_join_type_matches_the_plain_plan() {
    let conditions = [
        "a.k = b.k",
        "a.id = b.k",
        "a.sparse = b.sparse AND a.y <> b.y",
        "a.s = b.s",
        "a.tiny = b.tiny AND a.day = b.day AND a.y = b.y",
        "a.d = b.d AND a.b = b.b",
        "a.k IS NOT DISTINCT FROM b.k AND a.y = b.y",
        "a.id * 1000003000017 = b.id * 1000003000017 AND b.y > 5",
        "a.id = b.id AND b.id < 0",
    ];
    let sums = "count(*), count(a.id), count(b.s), sum(a.id), sum(b.id), sum(a.id * b.id)";
    let mut queries = Vec::new();
    for (a, b) in [("facts", "dims"), ("dims", "facts")] {
        for condition in some_of(conditions) {
            for kind in some_of(["INNER", "LEFT", "FULL"]) {
                queries.push(format!("SELECT b.t, {sums} FROM {a} a {kind} JOIN {b} b ON {condition} GROUP BY 1 ORDER BY 1"));
            }
            let exists = format!("EXISTS (SELECT 1 FROM {b} b WHERE {condition})");
            for filter in
                some_of([exists.clone(), format!("NOT {exists}"), format!("a.y = 1 OR {exists}")])
            {
                queries.push(format!("SELECT count(*), sum(id) FROM {a} a WHERE {filter}"));
            }
        }
    }
    check(queries);
}

#[test]
fn large_build_sides_match_the_plain_plan() {
    let side =
        |step: u64| format!("(SELECT value * {step} % 190000 * 1000003 AS k FROM range(200000))");
    let (a, b) = (side(3), side(14));
    check([
        format!("SELECT count(*), sum(a.k) FROM {a} a JOIN {b} b USING (k)"),
        format!(
            "SELECT count(*), count(a.k), count(b.k) FROM {a} a FULL JOIN {b} b ON a.k::VARCHAR = b.k::VARCHAR"
        ),
    ]);
}

/// A filter from above must not run before the rows of a LIMIT are counted. The plain plan has the
/// same filters, so the expected values are given.
#[test]
fn dynamic_filters_stay_above_limits() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = format!("'{}/t.parquet'", directory.path().display());
    let cases = [
        ("SELECT count(*) FROM (FROM t LIMIT 20) JOIN (VALUES (7)) b(k) USING (k)", "2"),
        ("SELECT count(*) FROM (FROM t LIMIT 5000) WHERE k IN (SELECT 7)", "500"),
        (
            "SELECT count(*) FROM (FROM t WHERE id > 9 LIMIT 20) SEMI JOIN (VALUES (7)) b(k) USING (k)",
            "2",
        ),
        ("SELECT min(id) FROM (FROM t OFFSET 25) JOIN (VALUES (7)) b(k) USING (k)", "27"),
        ("SELECT id FROM (FROM t LIMIT 5000) ORDER BY k DESC, id DESC LIMIT 1", "4999"),
        ("SELECT max(id) FROM (FROM t LIMIT 5000)", "4999"),
        (
            "SELECT min(id) FROM (FROM t ORDER BY id DESC LIMIT 20) JOIN (VALUES (7)) b(k) USING (k)",
            "19987",
        ),
        ("SELECT count(*) FROM (FROM t JOIN (VALUES (7)) b(k) USING (k) LIMIT 20)", "20"),
    ];
    for threads in [1, 3] {
        let engine = Engine::builder().threads(threads).build().expect("opens");
        let rows_of =
            |sql: &str| rows(&engine.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")));
        let table = "SELECT i AS id, i % 10 AS k FROM range(20000) t(i) ORDER BY i";
        rows_of(&format!("COPY ({table}) TO {file} (ROW_GROUP_SIZE 1500)"));
        for (sql, expected) in cases {
            assert_eq!(rows_of(&format!("WITH t AS (FROM {file}) {sql}")), [[expected]], "{sql}");
        }
    }
}
