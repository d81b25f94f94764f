//! Executors write, and the client commits.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Instant;

use swath::{Engine, NoteKind, Session};
use tempfile::TempDir;

use super::statements::{Part, engine_at, many_rows};
use crate::rounds::some_of;
use crate::stores::objects::with_store;

const STORE: &str = "s3://test/executors";

/// The address of a cluster that may write to [`STORE`], and to this directory.
fn writing_cluster() -> &'static (String, PathBuf) {
    static CLUSTER: OnceLock<(String, PathBuf)> = OnceLock::new();
    CLUSTER.get_or_init(|| {
        let root = tempfile::tempdir().expect("a directory").keep();
        (super::in_process::start(&[root.clone(), STORE.into()]), root)
    })
}

/// A source in `SRC`, and a session on the cluster with small tasks.
struct Fixture {
    dir: TempDir,
    local: Session,
    cluster: Session,
}

impl Fixture {
    fn new() -> Self {
        let (address, root) = writing_cluster();
        let builder = || with_store(Engine::builder());
        let fixture = Fixture {
            dir: tempfile::tempdir_in(root).expect("a directory"),
            local: builder().build().expect("an engine").session(),
            cluster: builder()
                .cluster(address)
                .expect("an address")
                .build()
                .expect("an engine")
                .session(),
        };
        let source = "COPY (SELECT i AS k, nullif(i % 3, 2) AS p, 'text ' || i AS s, i % 6 AS f \
                      FROM range(6000) t(i)) TO 'SRC' (FORMAT csv, PARTITION_BY (f))";
        fixture.local.query(&fixture.fill(source, "")).expect("a source");
        fixture.cluster.query("SET swath.threshold_divisor = 4096").expect("a setting");
        fixture
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).display().to_string()
    }

    fn url(&self, name: &str) -> String {
        format!("{STORE}/t{}/{name}", self.dir.path().file_name().expect("a name").display())
    }

    fn fill(&self, sql: &str, target: &str) -> String {
        sql.replace("SRC", &self.path("source")).replace("OUT", target)
    }

    fn rows(&self, sql: &str, target: &str) -> Vec<Vec<String>> {
        crate::slt::rows(&self.local.query(&self.fill(sql, target)).expect(sql))
    }

    /// Runs statements on one target locally, and on another with the cluster.
    fn compare(&self, [here, there]: &[String; 2], statements: &[String]) {
        for sql in statements {
            let expected = self.local.query(&self.fill(sql, here)).expect(sql);
            let found = self.cluster.query(&self.fill(sql, there)).expect(sql);
            let kinds =
                |answer: &swath::Answer| Vec::from_iter(answer.notes().iter().map(|it| it.kind));
            assert_eq!(kinds(&found), kinds(&expected), "{sql}: {:?}", found.notes());
            if !sql.starts_with("OPTIMIZE") {
                assert_eq!(crate::slt::rows(&found), crate::slt::rows(&expected), "{sql}");
            }
            for check in ["DESCRIBE 'OUT'", "FROM 'OUT' ORDER BY ALL"] {
                assert!(self.rows(check, there) == self.rows(check, here), "{there}: {sql}");
            }
        }
    }
}

fn file_names(directory: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(directory).expect("a directory");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    let mut names = Vec::from_iter(paths.flat_map(|path| match path.is_dir() {
        true => file_names(&path),
        false => vec![path],
    }));
    names.sort();
    names
}

#[test]
fn every_kind_of_write_gives_the_local_rows() {
    let fixture = Fixture::new();
    for format in some_of(["parquet", "csv", "delta"]) {
        for is_in_store in some_of([false, true]) {
            let place = if is_in_store { Fixture::url } else { Fixture::path };
            let targets = ["here", "there"].map(|it| place(&fixture, &format!("{it}-{format}")));
            let copy = |rows: &str, mode: &str| {
                format!(
                    "COPY (FROM 'SRC' {rows}) TO 'OUT' (FORMAT {format}, PARTITION_BY (p){mode})"
                )
            };
            let stages = fixture.fill(&format!("EXPLAIN STAGES {}", copy("", "")), &targets[1]);
            let stages = fixture.cluster.query(&stages).expect("stages").to_string();
            assert!(!stages.contains("on the client"), "{stages}");
            let mut statements = vec![
                copy("", ""),
                copy("WHERE p = 1 AND k < 900 ORDER BY s", ", REPLACE_PARTITIONS"),
                copy("WHERE k % 2 = 0", ", OVERWRITE"),
            ];
            if format != "csv" {
                statements.push(copy("WHERE k % 2 = 5", ", APPEND"));
                statements.push("INSERT INTO 'OUT' BY NAME FROM 'SRC' WHERE k < 3000".into());
            }
            if format == "delta" || !is_in_store {
                statements.push("OPTIMIZE 'OUT'".into());
            }
            fixture.compare(&targets, &statements);
        }
    }
}

#[test]
fn a_load_adds_each_file_once() {
    let fixture = Fixture::new();
    for (format, place) in some_of([
        ("parquet", Fixture::path as fn(&Fixture, &str) -> String),
        ("delta", Fixture::path),
        ("delta", Fixture::url),
    ]) {
        let targets = ["here", "there"].map(|it| place(&fixture, &format!("{it}-{format}")));
        let load = |rows: &str| {
            format!("COPY INTO 'OUT' FROM (FROM 'SRC' {rows}) (FORMAT {format}, PARTITION_BY (p))")
        };
        fixture.compare(&targets, &[load("WHERE f < 4"), load(""), load("")]);
    }
}

#[test]
fn a_sorted_write_keeps_its_order_in_each_partition() {
    let fixture = Fixture::new();
    let targets = ["here", "there"].map(|name| fixture.path(name));
    let copy = "COPY (FROM 'SRC' ORDER BY s DESC) TO 'OUT' (PARTITION_BY (p))";
    fixture.compare(&targets, &[copy.to_string()]);
    let [expected, found] = targets.map(|target| fixture.rows("SELECT s FROM 'OUT'", &target));
    assert!(found == expected);
}

#[test]
fn a_write_that_would_make_small_files_is_shuffled_by_its_keys() {
    let fixture = Fixture::new();
    fixture.cluster.query("SET swath.single_task_bytes = 0").expect("a setting");
    let files_by_key = |key: &str, name: &str| {
        let target = fixture.path(name);
        let copy =
            format!("COPY (SELECT *, {key} AS key FROM 'SRC') TO 'OUT' (PARTITION_BY (key))");
        fixture.cluster.query(&fixture.fill(&copy, &target)).expect(&copy);
        fixture.rows("SELECT count(*), count(DISTINCT filename) FROM 'OUT'", &target).concat()
    };
    assert_eq!(files_by_key("k % 40", "many"), ["6000", "40"]);
    // One task must not get all rows of a large write whose keys are unknown.
    fixture.cluster.query("SET swath.threshold_divisor = 8192").expect("a setting");
    let large =
        "COPY (SELECT i AS k, repeat('x', 40) AS s FROM range(6000) t(i)) TO 'SRC/f=0/more.csv'";
    fixture.local.query(&fixture.fill(large, "")).expect("written");
    let [row_count, file_count] = &files_by_key("k % 1", "one")[..] else { panic!("two columns") };
    assert!(row_count == "12000" && file_count != "1", "{row_count} rows, {file_count} files");
}

#[test]
fn a_failed_write_leaves_no_file() {
    let fixture = Fixture::new();
    let failing = "SELECT * REPLACE (CAST(if(k = 5999, s, '1') AS BIGINT) AS k) FROM 'SRC'";
    for format in ["parquet", "delta"] {
        for target in some_of([fixture.path(format), fixture.url(format)]) {
            let copy = |rows: &str| {
                let sql =
                    format!("COPY ({rows}) TO 'OUT' (FORMAT {format}, PARTITION_BY (p), APPEND)");
                fixture.cluster.query(&fixture.fill(&sql, &target))
            };
            let files =
                || (file_names(fixture.dir.path()), fixture.rows("FROM glob('OUT/**')", &target));
            copy("FROM 'SRC'").expect("a first write");
            let before = files();
            let error = copy(failing).expect_err("a bad value");
            assert!(error.to_string().contains("text 5999"), "{error}");
            // Tasks that were still running delete their own files.
            let is_clean = (0..200).any(|_| {
                std::thread::sleep(std::time::Duration::from_millis(50));
                files() == before
            });
            assert!(is_clean, "{target}: {:?}", files());
        }
    }
}

#[test]
fn the_client_writes_what_executors_may_not_and_says_why() {
    let (fixture, outside) = (Fixture::new(), tempfile::tempdir().expect("a directory"));
    let checked = fixture.path("checked");
    let create = "CREATE TABLE 'OUT' (k BIGINT CHECK (k >= 0)) USING delta";
    fixture.local.query(&fixture.fill(create, &checked)).expect("a table");
    for (sql, target, reason) in [
        (
            "COPY (FROM 'SRC') TO 'OUT' (PARTITION_BY (p))",
            outside.path().join("out").display().to_string(),
            "does not include the target",
        ),
        (
            "COPY (FROM 'SRC') TO 'OUT' (PARTITION_BY (p))",
            format!("{STORE}-other/out"),
            "does not include the target",
        ),
        ("INSERT INTO 'OUT' SELECT k FROM 'SRC'", checked, "checks"),
    ] {
        let answer = fixture.cluster.query(&fixture.fill(sql, &target)).expect(sql);
        let note = answer.notes().iter().find(|it| it.kind == NoteKind::RanHere).expect(sql);
        assert!(note.message.contains(reason), "{note}");
        assert_eq!(fixture.rows("SELECT count(*) FROM 'OUT'", &target), [["6000"]]);
    }
}

#[test]
fn a_killed_executor_neither_loses_nor_doubles_a_row() {
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let [source, work, out] = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let [source_dir, work_dir, out_dir] =
        [&source, &work, &out].map(|it| it.path().to_str().expect("a path"));
    let args = [
        "executor",
        "--scheduler",
        &address,
        "--cores",
        "1",
        "--work-dir",
        work_dir,
        "--allow-write",
        out_dir,
    ];
    let mut executors = Vec::from_iter((0..3).map(|_| Part::start(&args).0));
    many_rows(source.path());
    let session = engine_at(&address).session();
    session.query("SET swath.threshold_divisor = 128").expect("a setting");
    let copy = |name: &str| {
        let sql = format!(
            "COPY (SELECT *, key % 3 AS p FROM '{source_dir}') TO '{out_dir}/{name}' (FORMAT delta, PARTITION_BY (p))"
        );
        session.query(&sql).expect(&sql);
    };
    let started = Instant::now();
    copy("usual");
    let usual = started.elapsed();
    std::thread::scope(|scope| {
        scope.spawn(|| copy("killed"));
        std::thread::sleep(usual / 2);
        executors[0].0.kill().expect("it runs");
    });
    let sql = format!(
        "SELECT count(*), count(DISTINCT id), count(DISTINCT filename) FROM '{out_dir}/killed'"
    );
    let found = Engine::open().expect("an engine").query(&sql).expect("a table");
    let is_data = |path: &&PathBuf| {
        !path.starts_with(out.path().join("usual"))
            && !path.to_string_lossy().contains("_delta_log")
    };
    let file_count = file_names(out.path()).iter().filter(is_data).count().to_string();
    assert_eq!(crate::slt::rows(&found), [["360000", "360000", &file_count]]);
}
