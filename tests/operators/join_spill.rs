//! Hash joins that spill give the rows of DataFusion's joins with ample memory.

use swath::{AnswerStream, Engine, Handle, Params, Session};

use crate::cli::one_shot::swath_with_input;
use crate::rounds::some_of;
use crate::slt::rows;

/// Joins build on their left input, because nothing reorders them.
pub(crate) fn open(memory: &str, is_plain: bool, setup: &str) -> Session {
    let builder =
        Engine::builder().threads(3).plain_plans(is_plain).memory(memory).expect("a size");
    let session = builder.build().expect("an engine").session();
    run(&session, &format!("SET datafusion.optimizer.join_reordering = false; {setup}"));
    session
}

pub(crate) fn run(session: &Session, sql: &str) -> Vec<Vec<String>> {
    rows(&session.query(sql).unwrap_or_else(|error| panic!("{sql}: {error}")))
}

/// The rows of a query that must spill.
pub(crate) fn run_spilling(session: &Session, sql: &str) -> Vec<Vec<String>> {
    let handle = Handle::default();
    let answer =
        session.query_stream(sql, &Params::new(), &handle).and_then(AnswerStream::collect_all);
    let answer = answer.unwrap_or_else(|error| panic!("{sql}: {error}"));
    assert!(handle.progress().is_some_and(|progress| progress.spilled_bytes > 0), "{sql}");
    rows(&answer)
}

#[track_caller]
fn check(spilling: &Session, plain: &Session, sql: &str) {
    assert_eq!(run_spilling(spilling, sql), run(plain, sql), "{sql}");
    let plan = run(spilling, &format!("EXPLAIN {sql}")).concat();
    assert!(
        plan.iter().any(|line| line.contains("Hash join") && !line.contains("[fallback]")),
        "{plan:#?}"
    );
}

fn all_kinds(condition: &str) -> Vec<String> {
    let pairs = ["INNER", "LEFT", "RIGHT", "FULL"]
        .map(|kind| (kind, "sum(a.id), sum(b.id), sum(a.id % 97 * b.id)"));
    let rows = [
        ("LEFT SEMI", "sum(a.id)"),
        ("LEFT ANTI", "sum(a.id)"),
        ("RIGHT SEMI", "sum(b.id)"),
        ("RIGHT ANTI", "sum(b.id)"),
    ];
    let join =
        |(kind, sums)| format!("SELECT count(*), {sums} FROM a {kind} JOIN b ON {condition}");
    let mark =
        format!("SELECT sum(id) FROM a WHERE id % 9 = 0 OR EXISTS (FROM b WHERE {condition})");
    pairs.into_iter().chain(rows).map(join).chain([mark]).collect()
}

#[test]
fn every_kind_of_join_and_key_spills() {
    let setup = "SET datafusion.execution.batch_size = 200;
        CREATE VIEW a AS SELECT id, nullif(id % 300, 7) AS k FROM range(900) t(id);
        CREATE VIEW b AS SELECT id, nullif(id % 250 * 2, 8) AS k FROM range(700) t(id)";
    let plain = open("1GB", true, setup);
    let low_memory = open("1GB", false, &format!("{setup}; SET swath.frugal = on"));
    for condition in some_of([
        "a.k = b.k",
        "a.k IS NOT DISTINCT FROM b.k",
        "md5(a.k::VARCHAR) = md5(b.k::VARCHAR) AND (a.id + b.id) % 3 = 0",
        "-(a.k::DOUBLE) = (-b.k)::DOUBLE",
        "[a.k, 1] = [b.k, 1]",
    ]) {
        all_kinds(condition).iter().for_each(|sql| check(&low_memory, &plain, sql));
    }
    for members in ["true", "k IS NOT NULL", "id < 0"] {
        check(
            &low_memory,
            &plain,
            &format!("SELECT count(*) FROM a WHERE k NOT IN (SELECT k FROM b WHERE {members})"),
        );
    }
    // The operators above rely on the order, or on the partitioning, of the probe side.
    check(&low_memory, &plain, "SELECT b.id FROM a JOIN b USING (k) ORDER BY b.id");
    check(
        &low_memory,
        &plain,
        "SELECT c.k, count(*) FROM a JOIN (SELECT k, max(id) AS id FROM b GROUP BY k) c USING (id) GROUP BY c.k ORDER BY 1",
    );
}

#[test]
fn a_key_with_more_rows_than_fit_is_joined_in_chunks() {
    let setup = "CREATE VIEW a AS SELECT id, if(id % 50 = 0, id, 1) AS k FROM range(100000) t(id);
        CREATE VIEW b AS SELECT id, if(id < 4, 1, id * 25) AS k FROM range(6000) t(id)";
    let (small, plain) = (open("4MB", false, setup), open("1GB", true, setup));
    // With the filter, the probe rows of that key match in different chunks, and one in none.
    for condition in some_of(["a.k = b.k", "a.k = b.k AND (a.k > 1 OR a.id - b.id * 49000 = 1)"]) {
        all_kinds(condition).iter().for_each(|sql| check(&small, &plain, sql));
    }
}

#[test]
fn a_join_with_standard_input_spills() {
    let input: String = (0..300_000).map(|id| id.to_string() + "\n").collect();
    let sql = "SELECT count(*) FROM stdin JOIN range(100000, 400000) t(id) USING (id)";
    let run = swath_with_input(
        &["--memory", "10MB", "--threads", "2", "--format", "csv", "--no-header", sql],
        Some(&format!("id\n{input}")),
    );
    assert_eq!(run.stdout, "200000\n", "{}", run.stderr);
}

#[test]
fn joins_without_keys_spill() {
    let setup = "CREATE VIEW a AS SELECT id, repeat('x', 300) || id AS s FROM range(40000) t(id);
        CREATE VIEW b AS SELECT DISTINCT id FROM range(4) t(id)";
    let ample = open("1GB", true, setup);
    let mut queries = all_kinds("(length(a.s || b.id) + a.id * b.id) % 7 = 0");
    queries.push("SELECT count(*), max(s || b.id) FROM a, b".into());
    for is_plain in [false, true] {
        let small = open("20MB", is_plain, setup);
        for sql in some_of(&queries) {
            assert_eq!(run_spilling(&small, sql), run(&ample, sql), "{sql}");
        }
    }
}

#[test]
fn a_probe_side_in_morsels_returns_each_row_once() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("facts.parquet").display().to_string();
    let setup = format!(
        "SET datafusion.optimizer.repartition_file_min_size = 1;
        COPY (SELECT n // 100 AS k, nullif(n % 97, 5) AS x FROM range(60000) t(n)) TO '{file}' (ROW_GROUP_SIZE 2048)"
    );
    let sql = format!(
        "SELECT count(*), count(x), sum(x * k) FROM range(50, 450) d(n) JOIN '{file}' ON n = k"
    );
    let [plain, fast] =
        [(true, setup.as_str()), (false, "SET datafusion.optimizer.repartition_file_min_size = 1")]
            .map(|(is_plain, setup)| run(&open("1GB", is_plain, setup), &sql));
    assert_eq!(fast, plain);
    assert_eq!(fast[0][0], "40000");
}
