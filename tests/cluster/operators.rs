//! Our operators, shuffles and broadcasts on executors.

use swath::{Engine, NoteKind, Session};
use tempfile::TempDir;

use crate::rounds::some_of;

/// Parquet files, a local session and one on the cluster.
struct Fixture {
    dir: TempDir,
    local: Session,
    cluster: Session,
}

impl Fixture {
    fn new() -> Self {
        let cluster = super::statements::on_cluster(Engine::builder()).expect("an address");
        let fixture = Fixture {
            dir: tempfile::tempdir().expect("a directory"),
            local: Engine::open().expect("an engine").session(),
            cluster: cluster.build().expect("an engine").session(),
        };
        for sql in [
            "COPY (SELECT i AS k, i % 5 AS p, nullif(i % 500, 7) AS g, 'a rather long string ' || i AS s FROM range(30000) t(i)) TO 'DIR/a' (PARTITION_BY (p))",
            "COPY (SELECT i * 2 AS g, i % 7 AS n FROM range(400) t(i)) TO 'DIR/b.parquet'",
        ] {
            fixture.local.query(&fixture.in_dir(sql)).expect(sql);
        }
        fixture
    }

    fn in_dir(&self, sql: &str) -> String {
        sql.replace("DIR", &self.dir.path().display().to_string())
    }

    fn check(&self, sql: &str) {
        let sql = self.in_dir(sql);
        let (found, expected) =
            (self.cluster.query(&sql).expect(&sql), self.local.query(&sql).expect(&sql));
        assert!(!found.notes().iter().any(|note| note.kind == NoteKind::RanHere), "{sql}");
        assert_eq!(crate::slt::rows(&found), crate::slt::rows(&expected), "{sql}");
    }

    fn explain(&self, options: &str, sql: &str) -> String {
        self.cluster
            .query(&self.in_dir(&format!("EXPLAIN {options} {sql}")))
            .expect(sql)
            .to_string()
    }

    fn spilled_bytes(&self, sql: &str) -> u64 {
        let graph = self.explain("(ANALYZE, FORMAT json)", sql);
        let graph: serde_json::Value = serde_json::from_str(&graph).expect("JSON");
        let stages = graph["stages"].as_array().expect("stages");
        stages.iter().filter_map(|stage| stage["measured"]["spilled_bytes"].as_u64()).sum()
    }
}

const JOIN: &str =
    "SELECT count(*), sum(k * n) FROM 'DIR/a' JOIN 'DIR/b.parquet' USING (g) WHERE n < 3";
const WINDOW: &str =
    "SELECT g, k, lag(s) OVER (PARTITION BY g ORDER BY k) FROM 'DIR/a' ORDER BY g, k";

#[test]
fn stages_give_the_local_rows_in_the_local_order() {
    let fixture = Fixture::new();
    for sql in some_of([
        JOIN,
        WINDOW,
        "WITH d AS (SELECT k, row_number() OVER (PARTITION BY g ORDER BY p) AS n FROM 'DIR/a') SELECT count(DISTINCT k) FROM (FROM d WHERE n = 1 UNION ALL FROM d WHERE n > 1)",
        "SELECT s FROM 'DIR/a' ORDER BY s DESC LIMIT 7",
        "SELECT k FROM 'DIR/a' WHERE k < 2000 ORDER BY k DESC OFFSET 1990",
        "SELECT g, sum(k) FROM (FROM 'DIR/a' ORDER BY k DESC OFFSET 500) GROUP BY ROLLUP (g) ORDER BY 1, 2",
        "SELECT sum(k), sum(n) FROM (FROM 'DIR/a' ORDER BY k DESC OFFSET 500) FULL JOIN 'DIR/b.parquet' USING (g)",
        "SELECT k FROM 'DIR/a' WHERE k % 2 = 5 ORDER BY k",
        "SELECT g, list(s ORDER BY k) FROM 'DIR/a' WHERE k < 2000 GROUP BY g ORDER BY g",
        "SELECT count(*), count(k), count(n) FROM 'DIR/a' FULL JOIN 'DIR/b.parquet' USING (g)",
        "SELECT count(*) FROM (SELECT g FROM 'DIR/a' WHERE k > 9 UNION ALL SELECT g FROM 'DIR/b.parquet' WHERE n > 1)",
        "SELECT n, sum(m) FROM (SELECT k, max(p) AS m FROM 'DIR/a' GROUP BY k) JOIN 'DIR/b.parquet' ON k = g GROUP BY n ORDER BY n",
    ]) {
        fixture.check(sql);
    }
}

#[test]
fn the_limit_of_a_subquery_holds_below_every_operator() {
    let fixture = Fixture::new();
    fixture.cluster.query("SET swath.single_task_bytes = 0").expect("a setting");
    for rows in [
        "(FROM 'DIR/a' ORDER BY k DESC LIMIT 600)",
        "(FROM 'DIR/a' ORDER BY k DESC LIMIT 600 OFFSET 50)",
        "(FROM 'DIR/a' UNION ALL FROM 'DIR/a' WHERE k % 3 = 0 ORDER BY k DESC LIMIT 600)",
        "(SELECT g, sum(k) AS k FROM 'DIR/a' GROUP BY g ORDER BY k DESC, g LIMIT 450)",
    ] {
        // None of these reads the sort key, so their rows have no order.
        for sql in [
            "SELECT count(*), sum(g) FROM ROWS JOIN 'DIR/b.parquet' USING (g)",
            "SELECT count(*), sum(g) FROM ROWS LEFT JOIN 'DIR/b.parquet' USING (g)",
            "SELECT count(*), sum(g) FROM ROWS FULL JOIN 'DIR/b.parquet' USING (g)",
            "SELECT count(*), sum(g) FROM ROWS SEMI JOIN 'DIR/b.parquet' USING (g)",
            "SELECT count(*), sum(t.g) FROM ROWS t JOIN 'DIR/b.parquet' b ON t.g % 7 < b.n",
            "SELECT count(*), sum(t.g) FROM ROWS t JOIN 'DIR/a' USING (g)",
            "SELECT n, sum(g) FROM ROWS JOIN 'DIR/b.parquet' USING (g) GROUP BY n ORDER BY n",
            "SELECT g % 9, count(*), sum(g) FROM ROWS WHERE g % 2 = 0 GROUP BY 1 ORDER BY 1",
            "SELECT count(DISTINCT g), count(*) FROM (SELECT g FROM ROWS UNION ALL SELECT n FROM 'DIR/b.parquet')",
            "SELECT g, count(*) OVER (PARTITION BY g) FROM ROWS ORDER BY ALL",
        ] {
            fixture.check(&sql.replace("ROWS", rows));
        }
    }
}

#[test]
fn a_broadcast_join_shuffles_neither_input() {
    let fixture = Fixture::new();
    for setting in ["threshold", "threshold_rows"] {
        let sql = format!("SET datafusion.optimizer.hash_join_single_partition_{setting} = 0");
        fixture.cluster.query(&sql).expect(&sql);
    }
    let stages = fixture.explain("STAGES", JOIN);
    assert!(stages.contains("broadcast") && !stages.contains("exchange: hash"), "{stages}");
    fixture.check(JOIN);
}

#[test]
fn limits_and_orders_hold_around_broadcast_and_shuffled_joins() {
    let fixture = Fixture::new();
    for divisor in [1, 1 << 27] {
        fixture.cluster.query(&format!("SET swath.threshold_divisor = {divisor}")).expect("set");
        assert_eq!(fixture.explain("STAGES", JOIN).contains("broadcast"), divisor == 1);
        for sql in some_of([
            "SELECT count(*) FROM 'DIR/a' JOIN (FROM 'DIR/a' WHERE g > 2 LIMIT 25) USING (k)",
            "SELECT count(*) FROM 'DIR/a' WHERE k NOT IN (SELECT k FROM 'DIR/a' WHERE g > 2 LIMIT 25)",
            "SELECT count(*) FROM 'DIR/a' x, (FROM 'DIR/a' WHERE g > 2 LIMIT 9) y WHERE x.k - y.k = 0",
            "SELECT k, n FROM 'DIR/a' JOIN 'DIR/b.parquet' USING (g) ORDER BY k",
            "SELECT k FROM (FROM 'DIR/a' ORDER BY k DESC LIMIT 999) JOIN 'DIR/b.parquet' USING (g) ORDER BY k DESC LIMIT 3",
        ]) {
            fixture.check(sql);
        }
    }
}

#[test]
fn an_input_that_turns_out_small_is_broadcast() {
    let fixture = Fixture::new();
    // An input must have less than 8 kB.
    fixture.cluster.query("SET swath.threshold_divisor = 16384").expect("a setting");
    for (condition, is_broadcast) in [("k % 1000 = 1", true), ("k % 1000 <> 1", false)] {
        let few = format!("(SELECT k, g AS h FROM 'DIR/a' WHERE {condition})");
        for sql in some_of([
            format!("SELECT count(s), sum(h) FROM {few} JOIN 'DIR/a' USING (k)"),
            format!("SELECT count(s), sum(h) FROM 'DIR/a' LEFT JOIN {few} USING (k)"),
            format!(
                "SELECT k, max(s), sum(h) FROM 'DIR/a' JOIN {few} USING (k) GROUP BY k ORDER BY k"
            ),
        ]) {
            fixture.check(&sql);
            assert!(!fixture.explain("STAGES", &sql).contains("broadcast"), "{sql}");
            let stages = fixture.explain("ANALYZE", &sql);
            assert_eq!(stages.contains("broadcast"), is_broadcast, "{stages}");
        }
    }
}

#[test]
fn a_long_chain_of_joins_runs_on_executors() {
    let joins =
        (1..20).map(|idx| format!(" JOIN 'DIR/b.parquet' b{idx} ON b{idx}.g = k + {idx} * 2"));
    Fixture::new().check(&format!("SELECT count(*) FROM 'DIR/a'{}", String::from_iter(joins)));
}

#[test]
fn a_stage_does_not_rely_on_the_join_keys_of_an_earlier_one() {
    let fixture = Fixture::new();
    for setting in ["threshold", "threshold_rows"] {
        let sql = format!("SET datafusion.optimizer.hash_join_single_partition_{setting} = 0");
        fixture.cluster.query(&sql).expect(&sql);
    }
    for join in some_of(["INNER", "LEFT", "RIGHT", "FULL"]) {
        let sql = format!(
            "SELECT n, count(*), max(y.s), max(z.s) FROM 'DIR/a' x JOIN 'DIR/b.parquet' b ON x.k = b.g \
             LEFT JOIN 'DIR/a' y ON x.k = y.g {join} JOIN 'DIR/a' z ON b.g = z.k GROUP BY n ORDER BY n"
        );
        let stages = fixture.explain("STAGES", &sql);
        assert!(!stages.contains("Exchange: hash"), "{stages}");
        fixture.check(&sql);
    }
}

#[test]
fn operators_above_a_join_of_one_partition_see_all_its_rows() {
    let fixture = Fixture::new();
    for join in some_of(["INNER", "LEFT", "RIGHT", "FULL"]) {
        let joined = format!("'DIR/b.parquet' x {join} JOIN 'DIR/b.parquet' y ON x.g = y.g * 3");
        for above in some_of([
            format!("SELECT x.n AS g, sum(y.g) AS v FROM {joined} GROUP BY x.n, y.n"),
            format!("SELECT DISTINCT x.n AS g, y.n AS v FROM {joined}"),
            format!("SELECT x.g, sum(y.g) OVER (PARTITION BY x.n) AS v FROM {joined}"),
        ]) {
            let counts = "(SELECT g, count(*) AS c FROM 'DIR/a' GROUP BY g)";
            fixture.check(&format!(
                "SELECT count(*), sum(v), sum(c) FROM ({above}) FULL JOIN {counts} USING (g)"
            ));
            fixture.check(&format!(
                "SELECT count(*), sum(v) FROM (FROM ({above}) UNION ALL SELECT g, k FROM 'DIR/a')"
            ));
        }
    }
}

#[test]
fn a_union_with_more_partitions_adds_no_exchange_to_a_stage() {
    let fixture = Fixture::new();
    let wide = "(SELECT sum(k) FROM (FROM 'DIR/a' UNION ALL FROM 'DIR/a' UNION ALL FROM 'DIR/a'))";
    for narrow in [
        "SELECT count(*) FROM 'DIR/a' x FULL JOIN 'DIR/a' y ON x.k = y.g",
        "SELECT count(*) FROM 'DIR/a' x LEFT JOIN 'DIR/a' y ON x.k = y.g",
        "SELECT max(n) FROM (SELECT count(*) AS n FROM 'DIR/a' GROUP BY g)",
        "SELECT sum(n) FROM (SELECT rank() OVER (PARTITION BY g ORDER BY k) AS n FROM 'DIR/a')",
    ] {
        for sql in some_of([
            format!("{narrow} UNION ALL {wide} ORDER BY 1"),
            format!("SELECT ({narrow}), {wide}"),
        ]) {
            let stages = fixture.explain("STAGES", &sql);
            assert!(!stages.contains("Exchange: hash"), "{stages}");
            fixture.check(&sql);
        }
    }
}

#[test]
fn executors_spill_in_low_memory_mode() {
    let fixture = Fixture::new();
    assert_eq!(fixture.spilled_bytes(JOIN), 0);
    fixture.cluster.query("SET swath.frugal = on").expect("a setting");
    for sql in [JOIN, WINDOW] {
        assert!(fixture.spilled_bytes(sql) > 0, "{sql}");
        fixture.check(sql);
    }
}

#[test]
fn partial_aggregation_is_skipped_where_it_does_not_reduce_rows() {
    let fixture = Fixture::new();
    let median = "SELECT g, median(k) FROM 'DIR/a' GROUP BY g ORDER BY g";
    assert!(!fixture.explain("", median).contains("(partial)"));
    fixture.check(median);
    let copy =
        "COPY (SELECT n % 550000 AS k, n::INT AS n FROM range(600000) t(n)) TO 'DIR/c.parquet'";
    fixture.local.query(&fixture.in_dir(copy)).expect("written");
    fixture.check("SELECT count(*), sum(c * k), sum(s), sum(a) FROM (SELECT k, count(*) AS c, sum(n) FILTER (n % 3 = 0) AS s, avg(n) AS a FROM 'DIR/c.parquet' GROUP BY k)");
}

#[test]
fn distinct_strings_are_aggregated_in_one_phase_only_if_they_rarely_repeat() {
    let fixture = Fixture::new();
    let copy = "COPY (SELECT p, g, k, s AS rare, 'a rather long string ' || (k % 3) AS frequent FROM 'DIR/a') TO 'DIR/c' (PARTITION_BY (p))";
    fixture.local.query(&fixture.in_dir(copy)).expect("written");
    for (column, has_partial) in [("rare", false), ("frequent", true)] {
        // A single DISTINCT argument would become a group key.
        let sql = format!(
            "SELECT g, count(DISTINCT {column}), count(DISTINCT k) FROM 'DIR/c' GROUP BY g ORDER BY g"
        );
        let plan = fixture.explain("", &sql);
        assert_eq!(plan.contains("(partial)"), has_partial, "{plan}");
        fixture.check(&sql);
    }
}

#[test]
fn a_join_without_keys_gives_unmatched_rows_once() {
    let fixture = Fixture::new();
    let copy = "COPY (SELECT n - 3 AS x FROM range(6) t(n)) TO 'DIR/c.parquet'";
    fixture.local.query(&fixture.in_dir(copy)).expect("written");
    for kind in ["LEFT", "FULL", "SEMI", "ANTI"] {
        for condition in some_of(["k - x = 0", "k < x", "k = x OR k * 2 = x"]) {
            fixture.check(&format!(
                "SELECT count(*), sum(x) FROM 'DIR/c.parquet' {kind} JOIN 'DIR/a' ON {condition}"
            ));
        }
    }
}

#[test]
fn few_keys_filter_the_other_input_before_its_shuffle() {
    let fixture = Fixture::new();
    let copy = "COPY (SELECT nullif(i * 700, 1400) AS k, i % 5 AS p FROM range(60) t(i)) TO 'DIR/c.parquet'";
    fixture.local.query(&fixture.in_dir(copy)).expect("written");
    let is_filtered = |sql: &str| fixture.explain("STAGES", sql).matches("Hash join").count() > 1;
    for kind in ["LEFT", "SEMI", "ANTI"] {
        let join = |rows: &str, condition: &str| {
            format!("SELECT count(*), sum(c.k) FROM {rows} c {kind} JOIN 'DIR/a' a ON {condition}")
        };
        for more in
            some_of(["", "AND c.p = a.p", "AND c.p + 1 = a.p", "AND c.p < a.g", "AND c.k = a.g"])
        {
            let sql = join("'DIR/c.parquet'", &format!("c.k = a.k {more}"));
            assert!(is_filtered(&sql), "{sql}");
            fixture.check(&sql);
        }
        // Both joins must see the same rows of the small input.
        let unmatched = format!(
            "SELECT count(*) FROM (FROM 'DIR/c.parquet' WHERE k < 30000 AND random() < 0.5) c \
             {kind} JOIN 'DIR/a' a ON c.k = a.k WHERE {}",
            match kind {
                "LEFT" => "a.k IS NULL",
                "SEMI" => "c.k IS NULL",
                _ => "true",
            }
        );
        fixture.check(&unmatched);
        for (rows, condition) in [
            ("'DIR/a'", "c.k = a.k"),
            ("'DIR/c.parquet'", "c.p = a.p"),
            ("'DIR/c.parquet'", "c.k IS NOT DISTINCT FROM a.g"),
        ] {
            assert!(!is_filtered(&join(rows, condition)), "{rows} {kind} {condition}");
        }
    }
    for test in ["k NOT IN (SELECT g FROM 'DIR/a')", "p = 1 OR k IN (SELECT k FROM 'DIR/a')"] {
        fixture.check(&format!("SELECT count(*), sum(k) FROM 'DIR/c.parquet' WHERE {test}"));
    }
}

#[test]
fn few_keys_filter_the_input_of_an_aggregate_that_groups_by_them() {
    let fixture = Fixture::new();
    let copy = "COPY (SELECT nullif(i * 700, 1400) AS k, i % 5 AS p FROM range(60) t(i)) TO 'DIR/c.parquet'";
    fixture.local.query(&fixture.in_dir(copy)).expect("written");
    // Only the added join is a right semi join.
    let is_filtered_early = |sql: &str| {
        let stages = fixture.explain("STAGES", sql);
        let has_both = |stage: &str| stage.contains("(RightSemi)") && stage.contains("max(");
        stages.split("Stage ").any(|stage| has_both(stage) && stage.contains("columns k, g"))
    };
    for (grouped, is_expected) in [
        ("SELECT k, max(g) AS n FROM 'DIR/a' GROUP BY k", true),
        ("SELECT k, max(k) AS n FROM 'DIR/a' GROUP BY k, g HAVING count(*) = 1", true),
        ("SELECT max(k) AS k, g AS n FROM 'DIR/a' GROUP BY g", false),
        ("SELECT k + 0.5 AS k, max(g) AS n FROM 'DIR/a' GROUP BY 1", false),
        ("SELECT k, max(g) AS n FROM 'DIR/a' GROUP BY k ORDER BY k DESC LIMIT 20000", false),
        ("SELECT k, sum(max(g)) OVER (ORDER BY k) AS n FROM 'DIR/a' GROUP BY k", false),
    ] {
        for kind in ["INNER", "LEFT", "FULL"] {
            let sql = format!(
                "SELECT count(*), sum(c.p + n) FROM 'DIR/c.parquet' c {kind} JOIN ({grouped}) a ON c.k = a.k"
            );
            assert_eq!(is_filtered_early(&sql), is_expected && kind != "FULL", "{sql}");
            fixture.check(&sql);
        }
    }
}

#[test]
fn a_quoted_field_may_span_the_splits_of_several_tasks() {
    let fixture = Fixture::new();
    let lines = |count: usize| format!("1,{}\n", "a".repeat(97)).repeat(count);
    let text = format!("n,s\n{}2,\"{}\"\n{}", lines(60_000), lines(70_000), lines(50_000));
    std::fs::write(fixture.dir.path().join("long.csv"), text).expect("written");
    let sql = fixture.in_dir("SELECT count(*), sum(n), max(length(s)) FROM read_csv('DIR/long.csv', header => true, quote => '\"')");
    let found = fixture.cluster.query(&sql).expect("a result");
    assert_eq!(crate::slt::rows(&found), [["110001", "110002", "7000000"]]);
}

#[test]
fn several_distinct_aggregates_are_spread_over_all_tasks() {
    let fixture = Fixture::new();
    for (keys, group_by) in [("", ""), ("p, ", "GROUP BY p ORDER BY p")] {
        for filter in ["", "WHERE k % 2 = 5", "WHERE g IS NULL"] {
            for others in
                some_of(["", ", count(*), sum(k), min(s), avg(g) FILTER (k > 9), sum(DISTINCT g)"])
            {
                fixture.check(&format!(
                    "SELECT {keys}count(DISTINCT g), count(DISTINCT s) FILTER (k % 3 = 0){others} \
                     FROM 'DIR/a' {filter} {group_by}"
                ));
            }
        }
    }
    let stages =
        fixture.explain("STAGES", "SELECT count(DISTINCT g), count(DISTINCT s) FROM 'DIR/a'");
    assert!(stages.contains("exchange: hash"), "{stages}");
}

#[test]
fn a_shared_cte_is_an_earlier_job() {
    let fixture = Fixture::new();
    for rest in some_of([
        "SELECT count(*) FROM t a JOIN t b USING (k)",
        "SELECT count(*) FROM (FROM t EXCEPT FROM t)",
        "SELECT count(*) FROM t WHERE k IN (SELECT k FROM t) AND p <= (SELECT max(p) FROM t)",
        ", u AS MATERIALIZED (SELECT k FROM t JOIN 'DIR/a' USING (k)) SELECT count(*) FROM u, u v, t WHERE u.k = v.k AND v.k = t.k",
    ]) {
        let sql = format!("WITH t AS (SELECT k, p FROM 'DIR/a' ORDER BY p LIMIT 50) {rest}");
        fixture.check(&sql);
        let stages = fixture.explain("STAGES", &sql);
        assert!(!stages.contains("[on the client"), "{stages}");
    }
}

#[test]
fn stages_that_do_not_use_the_cluster_are_marked() {
    let fixture = Fixture::new();
    for (sql, mark) in [
        ("SELECT median(k) FROM 'DIR/a'", Some("[not distributed]")),
        (
            "SELECT sum(n) FROM (SELECT rank() OVER (ORDER BY k) AS n FROM 'DIR/a')",
            Some("[not distributed]"),
        ),
        ("SELECT max(arrow_metadata(k, 'unit')) FROM 'DIR/a'", Some("[on the client]")),
        ("COPY (FROM 'DIR/a') TO 'DIR/out' (PARTITION_BY (p))", Some("has no --allow-write]")),
        ("SELECT g, median(k) FROM 'DIR/a' GROUP BY g", None),
    ] {
        let stages = fixture.explain("STAGES", sql);
        let is_marked = stages.contains("[not distributed") || stages.contains("[on the client");
        assert!(mark.map_or(!is_marked, |mark| stages.contains(mark)), "{stages}");
    }
}

#[test]
fn the_number_of_tasks_follows_the_size_of_the_files() {
    let fixture = Fixture::new();
    let copy = "COPY (SELECT i % 40 AS p, i AS k FROM range(200000) t(i)) TO 'DIR/c' (FORMAT csv, PARTITION_BY (p))";
    fixture.local.query(&fixture.in_dir(copy)).expect("written");
    let sql = "SELECT k % 7, sum(k), sum(p) FROM 'DIR/c' GROUP BY 1 ORDER BY 1";
    let task_count = |divisor: u32| {
        fixture.cluster.query(&format!("SET swath.threshold_divisor = {divisor}")).expect("set");
        fixture.check(sql);
        let graph = fixture.explain("(STAGES, FORMAT json)", sql);
        let graph: serde_json::Value = serde_json::from_str(&graph).expect("JSON");
        graph["stages"][0]["task_count"].as_u64().expect("tasks")
    };
    // The files have 1.3 MB, and a task reads 128 MB, 128 kB or 64 kB.
    assert_eq!([1, 1024, 2048].map(task_count), [4, 10, 20]);
}

#[test]
fn aggregates_that_the_optimizer_divides_run_on_executors() {
    let fixture = Fixture::new();
    fixture.cluster.query("SET swath.threshold_divisor = 1000").expect("a setting");
    for call in ["sum(k)", "count(s)", "avg(k::DECIMAL(9, 2))", "max(s)", "sum(k) FILTER (p = 1)"] {
        for rest in some_of([
            "FROM 'DIR/a' JOIN 'DIR/b.parquet' USING (g) GROUP BY n ORDER BY n",
            "FROM 'DIR/a' GROUP BY CUBE (p, g) ORDER BY grouping(p, g), p, g",
        ]) {
            fixture.check(&format!("SELECT {call} {rest}"));
        }
    }
}

#[test]
fn a_total_that_statistics_answer_is_a_branch_of_a_union() {
    let fixture = Fixture::new();
    for total in ["count(*)", "max(k)", "count(*) + min(k)"] {
        fixture.check(&format!(
            "SELECT p, count(*) FROM 'DIR/a' GROUP BY p UNION ALL SELECT NULL, {total} FROM 'DIR/a'
             ORDER BY 1"
        ));
    }
}

#[test]
fn the_threads_of_the_client_do_not_decide_the_number_of_tasks() {
    let fixture = Fixture::new();
    let sql = fixture.in_dir("EXPLAIN STAGES SELECT g, max(s) FROM 'DIR/a' GROUP BY g");
    let stages = |threads| {
        let builder = super::statements::on_cluster(Engine::builder().threads(threads));
        let engine = builder.expect("an address").build().expect("an engine");
        engine.query(&sql).expect("stages").to_string()
    };
    assert_eq!(stages(1), stages(3));
}
