//! Statements give the same results on a cluster.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use swath::{Engine, EngineBuilder, NoteKind};

use crate::rounds::{some_of, variations};
use crate::support::{CONFIG_HOME, isolated_swath};

/// The cluster that SWATH_TEST_CLUSTER names, or else an in-process cluster that does not write.
pub(crate) fn address() -> &'static str {
    static ADDRESS: OnceLock<String> = OnceLock::new();
    ADDRESS.get_or_init(|| {
        std::env::var("SWATH_TEST_CLUSTER").unwrap_or_else(|_| super::in_process::start(&[]))
    })
}

/// Makes an engine use the cluster at [`address`].
pub(crate) fn on_cluster(mut builder: EngineBuilder) -> swath::Result<EngineBuilder> {
    if std::env::var_os("SWATH_TEST_CLUSTER").is_some() {
        let key = swath::cluster::Key::from_env()?;
        builder = builder.cluster_key(key.path().expect("a file"))?;
    }
    builder.cluster(address())
}

/// An engine on a scheduler that [`Part::start`] has started.
pub(super) fn engine_at(address: &str) -> Engine {
    let key = Path::new(CONFIG_HOME).join("swath/cluster.key");
    let builder = Engine::builder().cluster_key(key).expect("a key");
    builder.cluster(address).expect("an address").build().expect("an engine")
}

fn engine() -> Engine {
    on_cluster(Engine::builder()).expect("an address").build().expect("an engine")
}

#[test]
fn a_statement_runs_on_the_executors_and_reports_what_it_read() {
    let sql = "SELECT region, sum(amount) AS total, count(*) AS n
               FROM 'testdata/sales' GROUP BY region ORDER BY total DESC";
    let (remote, local) = (engine().query(sql).expect("there"), Engine::open().expect("an engine"));
    let local = local.query(sql).expect("here");
    assert_eq!(remote.to_string(), local.to_string());
    assert_eq!(remote.notes(), local.notes());
    assert!(!remote.notes().iter().any(|note| note.kind == NoteKind::RanHere));
}

#[test]
fn exchanges_and_repartitioned_joins_give_the_local_result() {
    let dir = tempfile::tempdir().expect("a directory");
    let in_dir = |sql: &str| sql.replace("DIR", &dir.path().display().to_string());
    let (remote, local) = (engine(), Engine::open().expect("an engine"));
    for sql in [
        "COPY (SELECT i AS k, i % 3 AS p FROM range(12) t(i)) TO 'DIR/a' (PARTITION_BY (p))",
        "COPY (SELECT i AS k FROM range(10) t(i)) TO 'DIR/b.parquet'",
    ] {
        local.query(&in_dir(sql)).expect("written");
    }
    for sql in [
        "SELECT count(*) FROM (FROM 'DIR/a' WHERE k % 2 = 0) a LEFT JOIN 'DIR/b.parquet' b USING (k)",
        "SELECT count(*) FROM (FROM 'DIR/a' WHERE k % 2 = 7) a FULL JOIN 'DIR/b.parquet' b USING (k)",
        "SELECT k FROM (FROM 'DIR/a' WHERE k % 2 = 0) a FULL JOIN 'DIR/b.parquet' b USING (k) ORDER BY k",
        "SELECT k, sum(k) OVER (PARTITION BY (k + 1) % 4) FROM 'DIR/a' ORDER BY k",
        "SELECT k, sum(k) FILTER (k % 2 = 0) OVER (ORDER BY k) FROM 'DIR/a' ORDER BY k",
        "SELECT k, list(k) FILTER (k % 2 = 0) OVER (ORDER BY k) FROM 'DIR/a' ORDER BY k",
        "SELECT k, last_value(nullif(p, 0) IGNORE NULLS) OVER (ORDER BY k) FROM 'DIR/a' ORDER BY k",
        "SELECT k, nth_value(k, 2) OVER (ORDER BY k), nth_value(k, 2) OVER (ORDER BY k DESC) FROM 'DIR/a' ORDER BY k",
        "SELECT k, lag(k) OVER (ORDER BY k), lag(k, 2) OVER (ORDER BY k DESC) FROM 'DIR/a' ORDER BY k",
        "SELECT k, lead(nullif(p, 0), 2 IGNORE NULLS) OVER (ORDER BY k) FROM 'DIR/a' ORDER BY k",
        "SELECT k, corr(k, p) FILTER (k > 2) OVER (ORDER BY k ROWS 4 PRECEDING) FROM 'DIR/a' ORDER BY k",
        "SELECT k, sum(k) OVER (ORDER BY p RANGE CURRENT ROW EXCLUDE TIES), \
         sum(k) OVER (ORDER BY p RANGE CURRENT ROW EXCLUDE CURRENT ROW) FROM 'DIR/a' ORDER BY k",
        "SELECT k, fill(nullif(k, 4)) OVER (ORDER BY k) FROM 'DIR/a' ORDER BY k",
        "SELECT rank() OVER (PARTITION BY k ORDER BY p) FROM 'DIR/a' WHERE k = 1",
    ] {
        let run = |engine: &Engine| engine.query(&in_dir(sql)).expect(sql);
        let result = run(&remote);
        assert_eq!(result.to_string(), run(&local).to_string(), "{sql}");
        assert!(!result.notes().iter().any(|note| note.kind == NoteKind::RanHere), "{sql}");
    }
}

/// Why a statement ran on the client, unless the reference lists that reason.
pub(crate) fn find_unlisted_fallback(answer: &swath::Answer) -> Option<String> {
    // A part of the note, and the words of the reference.
    const LISTED: [(&str, &str); 5] = [
        ("Recursive", "recursion"),
        ("in-memory table", "in-memory tables"),
        ("is only registered locally", "registered functions"),
        ("max_rejects", "`max_rejects`"),
        ("reads metadata that a plan does not send", "`arrow_metadata`"),
    ];
    let reference = include_str!("../../docs/reference/cluster.md");
    let note = answer.notes().iter().find(|note| note.kind == NoteKind::RanHere)?;
    let is_listed =
        LISTED.iter().any(|(part, words)| note.message.contains(part) && reference.contains(words));
    (!is_listed).then(|| note.message.clone())
}

#[test]
fn a_sample_of_the_files_is_run_locally_and_compared() {
    let builder = || on_cluster(Engine::builder()).expect("an address");
    assert!(builder().verify_local(1.5).is_err() && Engine::builder().verify_local(0.5).is_err());
    let engine = builder().verify_local(0.5).expect("a share").build().expect("an engine");
    let sql = "SELECT region, sum(amount) AS total FROM 'testdata/sales'
               WHERE amount > (SELECT avg(amount) FROM 'testdata/sales')
               GROUP BY region ORDER BY total DESC";
    let (remote, local) = (engine.query(sql).expect("there"), Engine::open().expect("an engine"));
    assert_eq!(remote.to_string(), local.query(sql).expect("here").to_string());
    let note = remote.notes().iter().find(|note| note.kind == NoteKind::Verified).expect("a note");
    assert!(note.message.contains("local and cluster results match"), "{note}");
}

#[test]
fn explain_stages_shows_what_the_cluster_will_run() {
    let sql = "EXPLAIN STAGES SELECT region, sum(amount) AS total FROM 'testdata/sales'
               WHERE amount > (SELECT avg(amount) FROM 'testdata/sales')
               GROUP BY region ORDER BY total DESC";
    let drawn = engine().query(sql).expect("stages").to_string();
    // The subquery runs as a separate job, before the main query.
    assert_eq!(drawn.matches("  output: query result").count(), 2, "{drawn}");
    for part in ["Stage 1: 6 tasks", "exchange: hash(region) into 4 tasks", "merge into 1 task"] {
        assert!(drawn.contains(part), "{part}:\n{drawn}");
    }
}

#[test]
fn explain_analyze_measures_the_stages_on_the_executors() {
    let sql =
        "EXPLAIN (ANALYZE, FORMAT json) SELECT region, sum(amount) AS total FROM 'testdata/sales'
               WHERE amount > (SELECT avg(amount) FROM 'testdata/sales')
               GROUP BY region ORDER BY total DESC";
    let answer = engine().query(sql).expect("stages");
    assert!(!answer.notes().iter().any(|note| note.kind == NoteKind::RanHere));
    let graph: serde_json::Value = serde_json::from_str(&answer.to_string()).expect("JSON");
    let stages = graph["stages"].as_array().expect("stages");
    let rows = |stage: &serde_json::Value| stage["measured"]["row_count"].as_u64().expect("rows");
    assert!(stages.iter().all(|stage| rows(stage) > 0), "{graph:#}");
    assert_eq!(rows(stages.last().expect("a stage")), 4);
    let read: u64 =
        stages.iter().filter_map(|stage| stage["measured"]["read_bytes"].as_u64()).sum();
    assert!(read > 0, "{graph:#}");
    let first = &stages[0]["measured"];
    assert!(first["shuffled_bytes"].as_u64() > Some(0), "{graph:#}");
    assert!(first["slowest_task_seconds"].is_f64(), "{graph:#}");
}

/// Rounds a number to the digits that do not depend on the order of additions, which affects
/// `stddev`.
fn rounded(cell: &mut String) {
    if let (true, Ok(number)) = (cell.contains('.'), cell.parse::<f64>()) {
        *cell = format!("{number:.9e}");
    }
}

/// Rows are sorted before the comparison, because some queries leave their order undefined.
#[test]
fn all_queries_return_the_same_results_as_locally() {
    let (remote, local) = (engine(), Engine::open().expect("an engine"));
    let mut paths = Vec::new();
    for dir in ["classic", "tour", "graph", "h2o", "hits", "tpch"] {
        let listing = std::fs::read_dir(format!("queries/{dir}")).expect("a folder");
        paths.extend(listing.map(|entry| entry.expect("an entry").path()));
    }
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "sql"));
    paths.sort();
    let count = paths.len();
    for path in some_of(paths) {
        let sql = std::fs::read_to_string(&path).expect("a query");
        let rows = |engine: &Engine| {
            let params = swath::params! { "key" => 2 };
            let answer = engine
                .query_with(&sql, &params)
                .unwrap_or_else(|error| panic!("{path:?}: {error}"));
            let mut rows = crate::slt::rows(&answer);
            rows.iter_mut().flatten().for_each(rounded);
            rows.sort();
            rows
        };
        assert_eq!(rows(&remote), rows(&local), "{path:?}");
    }
    assert!(count >= 80, "{count} queries");
}

#[test]
fn a_late_value_widens_its_column_on_the_executors() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut text = String::from("id,v\n");
    // The value is outside the sample that is read before planning.
    for id in 0..400_000 {
        let value = if id == 150_000 { "oops".to_string() } else { (id % 10).to_string() };
        text += &format!("{id},{value}\n");
    }
    std::fs::write(dir.path().join("a.csv"), text).expect("written");
    let sql = format!(
        "SELECT v, count(*) FROM '{}' GROUP BY v ORDER BY count(*) DESC",
        dir.path().display()
    );
    let answer = engine().query(&sql).expect("an answer");
    assert_eq!(crate::slt::rows(&answer).last().expect("rows")[0], "oops");
    assert!(answer.notes().iter().any(|note| note.kind == NoteKind::Widened));
}

/// A cluster process that is killed when the test ends.
pub(crate) struct Part(pub(super) Child);

impl Part {
    pub(crate) fn start(args: &[&str]) -> (Part, String) {
        let mut command = isolated_swath();
        command.args(args);
        Part::spawn(command)
    }

    /// Waits until the process prints its address, and returns that too.
    pub(super) fn spawn(mut command: Command) -> (Part, String) {
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("it starts");
        let mut line = String::new();
        BufReader::new(child.stdout.take().expect("a pipe")).read_line(&mut line).expect("a line");
        let address = line.split_whitespace().nth(1).unwrap_or_default();
        (Part(child), address.trim_start_matches("df://").to_string())
    }
}

impl Drop for Part {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Two sets of rows that are joined and counted.
pub(super) fn many_rows(dir: &Path) -> String {
    for part in 0..6 {
        let mut file = std::fs::File::create(dir.join(format!("{part}.csv"))).expect("made");
        let mut text = String::from("id,key,amount\n");
        (0..60_000).for_each(|row| {
            let id = part * 60_000 + row;
            text += &format!("{id},{},{}.25\n", id % 5000, id % 97);
        });
        file.write_all(text.as_bytes()).expect("written");
    }
    let location = dir.display();
    format!(
        "SELECT a.key % 7 AS k, count(*) AS n, sum(a.amount) AS s, count(DISTINCT b.id) AS d
         FROM '{location}' a JOIN '{location}' b ON a.id = b.id GROUP BY ALL ORDER BY ALL"
    )
}

#[test]
fn the_result_is_correct_when_executors_are_killed() {
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let dir = tempfile::tempdir().expect("a folder");
    let work = tempfile::tempdir().expect("a folder");
    let work_dir = work.path().to_str().expect("a path");
    let start = || {
        let args = ["executor", "--scheduler", &address, "--cores", "1", "--work-dir", work_dir];
        Part::start(&args).0
    };
    let mut executors: Vec<Part> = (0..3).map(|_| start()).collect();
    let sql = many_rows(dir.path());
    let expected = Engine::open().expect("an engine").query(&sql).expect("here").to_string();
    let session = engine_at(&address).session();
    // An executor prints its address only once the scheduler has accepted it.
    assert_eq!(session.members().expect("a scheduler").expect("a cluster").len(), 3);
    let query_start = Instant::now();
    assert_eq!(session.query(&sql).expect("there").to_string(), expected);
    let usual = query_start.elapsed();
    for (round, share) in variations(&[0.5, 0.2, 0.8], 1).iter().copied().enumerate() {
        let query_start = Instant::now();
        let query_thread = {
            let (session, sql) = (session.clone(), sql.clone());
            std::thread::spawn(move || session.query(&sql).map(|answer| answer.to_string()))
        };
        std::thread::sleep(usual.mul_f64(share));
        executors[round].0.kill().expect("it runs");
        let answer = query_thread.join().expect("no panic");
        assert_eq!(answer.expect("another executor goes on"), expected, "round {round}");
        assert!(query_start.elapsed() < Duration::from_secs(120), "in bounded time");
        executors[round] = start();
    }
    // The files of a dead executor are removed by the next executor that starts in the same
    // directory.
    drop(executors);
    drop(start());
    let left = std::fs::read_dir(work.path()).expect("a folder").count();
    assert!(left <= 1, "{left} folders are left");
}

#[test]
fn a_missing_scheduler_or_executor_is_an_error_with_a_hint() {
    let (scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let run_query = || engine_at(&address).query("SELECT * FROM 'testdata/sales'");
    let error = run_query().expect_err("nobody works").to_string();
    assert!(error.contains("has no executors") && error.contains("swath executor"), "{error}");
    drop(scheduler);
    let error = run_query().expect_err("nobody listens").to_string();
    assert!(error.contains("cannot reach the scheduler"), "{error}");
    assert!(Engine::builder().cluster("df://").is_err());
    assert!(Engine::builder().cluster("http://user@host:1").is_err());
}

#[test]
fn jobs_are_run_retried_and_fetched_later() {
    let jobs_dir = tempfile::tempdir().expect("a folder");
    let jobs_dir = jobs_dir.path().to_str().expect("a path");
    let (scheduler, address) =
        Part::start(&["scheduler", "--listen", "127.0.0.1:0", "--jobs", jobs_dir]);
    let swath = |args: &[&str], address: &str| {
        let output =
            isolated_swath().args(args).args(["--cluster", address]).output().expect("it runs");
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_string();
        (output.status.success(), text(&output.stdout), text(&output.stderr))
    };
    let sql = "SELECT region, count(*) AS n FROM 'testdata/sales' GROUP BY ALL ORDER BY region";
    assert_eq!(swath(&["submit", sql], &address).1, "1");
    // No executor is running yet, so the job is retried until one registers.
    let (_executor, _) = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    let (ended, rows, stderr) = swath(&["job", "1", "--wait", "--format", "csv"], &address);
    assert!(ended && rows == "region,n\neast,43\nnorth,41\nsouth,48\nwest,41", "{rows}{stderr}");
    assert_eq!(swath(&["submit", "SELECT nothing FROM 'testdata/sales'"], &address).1, "2");
    let (ended, _, stderr) = swath(&["job", "2", "--wait"], &address);
    assert!(!ended && stderr.contains("column `nothing` does not exist"), "{stderr}");
    // A statement that only writes has no rows to fetch.
    let output_path = format!("{jobs_dir}/made.csv");
    let sql = format!("CREATE TABLE '{output_path}' AS FROM 'testdata/sales' LIMIT 3");
    assert_eq!(swath(&["submit", &sql], &address).1, "3");
    let (ended, write_rows, stderr) = swath(&["job", "3", "--wait", "--format", "csv"], &address);
    assert!(ended && write_rows == "done", "{write_rows}{stderr}");
    assert_eq!(std::fs::read_to_string(output_path).expect("it is there").lines().count(), 4);
    // Jobs survive a restart of the scheduler.
    drop(scheduler);
    let (_scheduler, address) =
        Part::start(&["scheduler", "--listen", "127.0.0.1:0", "--jobs", jobs_dir]);
    assert_eq!(swath(&["job", "1", "--format", "csv"], &address).1, rows);
    let (_, listed, _) = swath(&["jobs"], &address);
    assert!(listed.contains("1  done") && listed.contains("2  failed"), "{listed}");
}

/// Runs the program in a directory against a cluster. Returns stdout followed by stderr.
fn run_client(dir: &Path, address: &str, args: &[&str]) -> String {
    let mut command = isolated_swath();
    let output = command.args(args).args(["--cluster", address]).current_dir(dir).output();
    let output = output.expect("it runs");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

fn count_rows(location: &Path) -> String {
    let sql = format!("SELECT count(*) FROM '{}'", location.display());
    let answer = Engine::open().expect("an engine").query(&sql).expect("a count");
    crate::slt::rows(&answer)[0][0].clone()
}

#[test]
fn a_job_that_writes_waits_for_an_executor_and_is_not_retried() {
    let dir = tempfile::tempdir().expect("a directory");
    let jobs = dir.path().join("jobs");
    let jobs = jobs.to_str().expect("a path");
    let (_scheduler, address) =
        Part::start(&["scheduler", "--listen", "127.0.0.1:0", "--jobs", jobs]);
    let swath = |args: &[&str]| run_client(dir.path(), &address, args);
    swath(&["submit", "COPY (SELECT 1 AS n) TO 'log' (APPEND); FROM 'missing.csv'"]);
    let (_executor, _) = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    let shown = swath(&["job", "1", "--wait"]);
    for part in ["missing.csv", "may already have taken effect", "job 1 failed"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert_eq!(count_rows(&dir.path().join("log")), "1");
}

#[test]
fn a_restart_resumes_only_the_jobs_that_cannot_repeat_a_write() {
    let dir = tempfile::tempdir().expect("a directory");
    let (jobs, log) = (dir.path().join("jobs"), dir.path().join("log"));
    std::fs::create_dir(&jobs).expect("created");
    let append = |options: &str| format!("COPY (SELECT 1 AS n) TO '{}' ({options})", log.display());
    let (plain, named) = (append("APPEND"), append("APPEND, BATCH 'a'"));
    // The state that a stopped scheduler leaves. The jobs that were running have committed their
    // writes.
    let queue = [(&plain, "Running", 1), (&plain, "Queued", 0), (&named, "Running", 1)];
    for (id, (sql, state, attempt_count)) in (1..).zip(queue) {
        if attempt_count > 0 {
            Engine::open().expect("an engine").query(sql).expect("written");
        }
        let record = serde_json::json!({
            "id": id, "submission": {"sql": sql, "folder": dir.path(), "output": null},
            "state": state, "attempt_count": attempt_count,
            "said": "", "submitted": 0, "ended": null,
        });
        std::fs::write(jobs.join(format!("{id}.json")), record.to_string()).expect("written");
    }
    let jobs = jobs.to_str().expect("a path");
    let (_scheduler, address) =
        Part::start(&["scheduler", "--listen", "127.0.0.1:0", "--jobs", jobs]);
    let (_executor, _) = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    let swath = |args: &[&str]| run_client(dir.path(), &address, args);
    let shown = swath(&["job", "1", "--wait"]);
    assert!(shown.contains("scheduler stopped") && shown.contains("taken effect"), "{shown}");
    swath(&["job", "3", "--wait"]);
    let listed = swath(&["jobs"]);
    for part in ["1  failed", "2  done", "3  done"] {
        assert!(listed.contains(part), "{part}: {listed}");
    }
    assert_eq!(count_rows(&log), "3");
}

#[test]
fn a_client_deletes_its_result_before_it_exits() {
    let work = tempfile::tempdir().expect("a directory");
    let work_dir = work.path().to_str().expect("a path");
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let (_executor, _) =
        Part::start(&["executor", "--scheduler", &address, "--cores", "1", "--work-dir", work_dir]);
    let wait_until = |what: &str, holds: &dyn Fn() -> bool| {
        let started = Instant::now();
        while !holds() {
            assert!(started.elapsed() < Duration::from_secs(60), "{what}");
            std::thread::sleep(Duration::from_millis(20));
        }
    };
    let query = || run_client(Path::new("."), &address, &["FROM 'testdata/sales'"]);
    wait_until("the executor did not join", &|| query().contains("north"));
    for _ in 0..5 {
        assert!(query().contains("north"));
    }
    // The scheduler passes the request on to the executor asynchronously.
    wait_until("a result is left", &|| !has_shuffle_files(work.path()));
}

fn has_shuffle_files(path: &Path) -> bool {
    let mut entries = std::fs::read_dir(path).into_iter().flatten().flatten();
    path.extension().is_some_and(|extension| extension == "arrow")
        || entries.any(|entry| has_shuffle_files(&entry.path()))
}

#[test]
fn all_jobs_are_confined_to_the_sandbox_of_the_scheduler() {
    let other_dir = tempfile::tempdir().expect("a folder");
    std::fs::create_dir(other_dir.path().join("testdata")).expect("made");
    let jobs_dir = other_dir.path().to_str().expect("a path");
    let (_scheduler, address) = Part::start(&[
        "scheduler",
        "--listen",
        "127.0.0.1:0",
        "--jobs",
        jobs_dir,
        "--allow-dir",
        "testdata",
    ]);
    let (_executor, _) = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    let swath = |args: &[&str]| {
        let mut command = isolated_swath();
        let output = command
            .args(args)
            .args(["--cluster", &address])
            .current_dir(jobs_dir)
            .output()
            .expect("it runs");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    for (id, sql, expected) in [
        ("1", "SELECT 4700 + 11 AS n", "4711"),
        ("2", "COPY (SELECT 1) TO 'testdata/x.csv'", "x.csv is outside"),
    ] {
        swath(&["submit", sql]);
        let found = swath(&["job", id, "--wait", "--format", "csv"]);
        assert!(found.contains(expected), "{sql}: {found}");
    }
}

#[test]
fn progress_counts_what_executors_have_read() {
    let dir = tempfile::tempdir().expect("a folder");
    many_rows(dir.path());
    // The query is slow for each row, so that an observer sees the row count increase.
    let sql = format!(
        "SELECT count(*) FROM '{}' WHERE regexp_replace(repeat(md5(id::VARCHAR), 4), '[a-f]+', 'x', 'g') <> ''",
        dir.path().display()
    );
    let (session, handle) = (engine().session(), swath::Handle::default());
    let statement = || session.query_stream(&sql, &swath::Params::new(), &handle);
    let seen = std::thread::scope(|scope| {
        let running = scope.spawn(|| statement().and_then(swath::AnswerStream::collect_all));
        let mut seen = Vec::new();
        while !running.is_finished() {
            seen.extend(handle.progress());
            std::thread::sleep(Duration::from_millis(50));
        }
        running.join().expect("ends").expect("an answer");
        seen
    });
    let read = |progress: &&swath::Progress| (1..360_000).contains(&progress.rows_read);
    let midway = seen.iter().find(read).expect("some rows, not all");
    assert!(midway.bytes_total > 0 && midway.bytes_read > 0, "{midway:?}");
    assert!(seen.iter().all(|progress| progress.bytes_read <= progress.bytes_total), "{seen:?}");
}

#[test]
fn a_volatile_query_is_not_verified() {
    let builder = on_cluster(Engine::builder()).expect("an address");
    let engine = builder.verify_local(1.0).expect("a share").build().expect("an engine");
    for (query, expected) in [
        ("SELECT sum(l_quantity * random())", "not verified"),
        ("SELECT count(*) FILTER (random() < 0.5)", "not verified"),
        ("SELECT l_orderkey WHERE random() < 0.5", "not verified"),
        ("SELECT sum(l_quantity)", "verified"),
    ] {
        let answer = engine.query(&format!("FROM 'testdata/tpch/lineitem.csv' {query}"));
        let notes = answer.expect(query).notes().to_vec();
        assert!(notes.iter().any(|note| note.message.starts_with(expected)), "{query}: {notes:?}");
    }
}
