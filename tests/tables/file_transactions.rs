//! Transactions on directories and Delta tables. Every statement on every kind of location returns
//! the same rows as outside a transaction, and concurrent transactions lose no update.

use std::path::{Path, PathBuf};

use swath::{ErrorCode, NoteKind, Session};

use super::transactions::{code, open, run};
use crate::rounds::some_of;

const ROWS: &str = "SELECT id, (id * 10)::BIGINT AS n, id % 2 AS k FROM range(1, 5) t(id)";

/// The options with which each kind of table is created.
const KINDS: [&str; 4] = [
    "FORMAT parquet",
    "FORMAT parquet, PARTITION_BY (k)",
    "FORMAT delta",
    "FORMAT delta, PARTITION_BY (k)",
];

/// `#` is the table, `{dir}` its parent, and `{kind}` its options.
const CHANGES: &[&str] = &[
    "INSERT INTO # VALUES (5, 50, 7)",
    "INSERT INTO # SELECT id + 4, n, k FROM #",
    "UPDATE # SET n = n + 1 WHERE id > 2",
    "UPDATE # SET k = k + 5 WHERE id % 4 = 1",
    "DELETE FROM # WHERE k <> 0",
    "MERGE INTO # t USING (FROM range(4, 7) r(id)) s ON t.id = s.id
        WHEN MATCHED THEN UPDATE SET n = 0 WHEN NOT MATCHED THEN INSERT VALUES (s.id, 1, 3)",
    "TRUNCATE #",
    "COPY INTO # FROM '{dir}/raw'",
    "COPY (SELECT 8 AS id, 8 AS n, 1 AS k) TO # (APPEND, BATCH 'b')",
    "COPY (SELECT 9 AS id, 9 AS n, 9 AS k) TO # ({kind}, OVERWRITE)",
    "COPY (FROM # WHERE id <> 2 UNION ALL SELECT 30, 3, 0) TO # ({kind}, OVERWRITE)",
    "COPY (SELECT 7 AS id, 7 AS n, 7 AS k UNION ALL SELECT 3, 3, 1) TO # ({kind}, REPLACE_PARTITIONS)",
    "ALTER TABLE # ADD COLUMN c INT DEFAULT 4; UPDATE # SET n = n + c; ALTER TABLE # DROP COLUMN c",
    "ALTER TABLE # ALTER n SET DEFAULT 6; INSERT INTO # (id, k) VALUES (11, 0)",
];

struct Lake {
    dir: tempfile::TempDir,
    kind: &'static str,
    session: Session,
}

impl Lake {
    fn empty(kind: &'static str, session: &Session) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::create_dir(dir.path().join("raw")).expect("created");
        std::fs::write(dir.path().join("raw/a.csv"), "id,n,k\n20,2,2\n").expect("written");
        Lake { dir, kind, session: session.clone() }
    }

    fn new(kind: &'static str, session: &Session) -> Self {
        let lake = Lake::empty(kind, session);
        lake.run(&format!("COPY ({ROWS}) TO # ({{kind}})"));
        lake
    }

    fn expand(&self, sql: &str) -> String {
        let sql = sql.replace('#', "'{dir}/t/'").replace("{kind}", self.kind);
        sql.replace("{dir}", &self.dir.path().display().to_string())
    }

    fn run(&self, sql: &str) -> String {
        run(&self.session, &self.expand(sql))
    }

    fn code(&self, sql: &str) -> ErrorCode {
        code(&self.session, &self.expand(sql))
    }

    fn rows_in(&self, session: &Session) -> String {
        run(session, &self.expand("SELECT id, n, k FROM #"))
    }

    fn rows(&self) -> String {
        self.rows_in(&self.session)
    }

    /// Whether the table supports a change at all.
    fn allows(&self, change: &str) -> bool {
        (self.kind.contains("PARTITION_BY") || !change.contains("REPLACE_PARTITIONS"))
            && (!self.kind.contains("delta") || !change.contains("DROP COLUMN"))
    }

    /// The files with content, at any depth.
    fn files(&self) -> Vec<PathBuf> {
        fn walk(path: &Path, found: &mut Vec<PathBuf>) {
            match std::fs::read_dir(path) {
                Ok(entries) => entries.for_each(|it| walk(&it.expect("an entry").path(), found)),
                Err(_) => {
                    found.extend(path.metadata().is_ok_and(|it| it.len() > 0).then(|| path.into()))
                }
            }
        }
        let mut found = Vec::new();
        walk(&self.dir.path().join("t"), &mut found);
        found.sort();
        found
    }
}

fn kinds() -> impl Iterator<Item = &'static str> {
    KINDS.into_iter().filter(|kind| cfg!(feature = "delta") || !kind.contains("delta"))
}

/// Each change is followed by three others, which find staged files, and then by the statements
/// that depend on the load record and the batches.
fn check_changes(kind: &'static str) {
    let (session, other) = (open(None), open(None));
    for (idx, first) in some_of(CHANGES.iter().enumerate()) {
        let (lake, plain) = (Lake::new(kind, &session), Lake::new(kind, &other));
        let later = [1, 5, 9].map(|step| &CHANGES[(idx + step) % CHANGES.len()]);
        let changes = [first].into_iter().chain(later).filter(|change| lake.allows(change));
        let changes: Vec<&str> = changes.copied().collect();
        let (before, files) = (lake.rows(), lake.files());
        lake.run(&format!("BEGIN; {}; ROLLBACK", changes.join(";")));
        assert_eq!((lake.rows(), lake.files()), (before.clone(), files), "{kind}: {changes:?}");

        lake.run("BEGIN");
        for change in &changes {
            lake.run(&format!("SAVEPOINT a; {change}; ROLLBACK TO a"));
            assert_eq!(lake.rows(), plain.rows(), "{kind}: {change} of {changes:?}");
            assert_eq!(lake.run(change), plain.run(change), "{kind}: {change} of {changes:?}");
            assert_eq!(lake.rows(), plain.rows(), "{kind}: {change} of {changes:?}");
        }
        assert_eq!(lake.rows_in(&other), before, "{kind}: {changes:?}");
        lake.run("COMMIT");
        assert_eq!(lake.rows_in(&other), plain.rows(), "{kind}: {changes:?}");
        if kind.contains("delta") {
            assert_eq!(lake.run("SELECT count(*) FROM history(#)"), "2", "{changes:?}");
        }
        let is_staged = |path: &PathBuf| path.iter().any(|name| name == ".swath");
        assert!(!lake.files().iter().any(is_staged), "{kind}: {changes:?}");
        for repeated in [CHANGES[7], CHANGES[8], "INSERT INTO # (id, k) VALUES (12, 0)"] {
            assert_eq!(lake.run(repeated), plain.run(repeated), "{kind}: {changes:?}");
        }
        assert_eq!(lake.rows(), plain.rows(), "{kind}: {changes:?}");
    }
}

#[test]
fn changes_to_a_directory_are_rolled_back_or_committed() {
    check_changes(KINDS[0]);
}

#[test]
fn changes_to_a_partitioned_directory_are_rolled_back_or_committed() {
    check_changes(KINDS[1]);
}

#[cfg(feature = "delta")]
#[test]
fn changes_to_a_delta_table_are_rolled_back_or_committed() {
    check_changes(KINDS[2]);
}

#[cfg(feature = "delta")]
#[test]
fn changes_to_a_partitioned_delta_table_are_rolled_back_or_committed() {
    check_changes(KINDS[3]);
}

#[test]
fn a_new_table_exists_only_after_the_commit() {
    let (session, other) = (open(None), open(None));
    for kind in kinds() {
        let lake = Lake::empty(kind, &session);
        let script = "BEGIN; COPY INTO # FROM '{dir}/raw' ({kind}); COPY INTO # FROM '{dir}/raw';
            INSERT INTO # VALUES (1, 1, 1); UPDATE # SET n = n + 1";
        lake.run(script);
        assert_eq!(lake.rows(), "1,2,1/20,3,2", "{kind}");
        assert_eq!(code(&other, &lake.expand("FROM #")), ErrorCode::UndefinedFile, "{kind}");
        if kind.contains("delta") {
            assert_eq!(lake.code("COPY INTO '{dir}/next' FROM #"), ErrorCode::FeatureNotSupported);
        }
        lake.run("ROLLBACK");
        assert!(!lake.dir.path().join("t").exists(), "{kind}");
        lake.run(&format!("{script}; COMMIT; COPY INTO # FROM '{{dir}}/raw'"));
        assert_eq!(lake.rows_in(&other), "1,2,1/20,3,2", "{kind}");
    }
}

#[test]
fn every_equivalent_path_shows_the_staged_files() {
    let lake = Lake::new(KINDS[1], &open(None));
    lake.run("BEGIN; INSERT INTO # VALUES (5, 5, 7); DELETE FROM # WHERE id < 4");
    let spellings = ["t", "raw/../t/", "t/*", "t/k=*/*.parquet", "**/*.parquet", "t/{k=0,k=7}"];
    for spelling in spellings {
        assert_eq!(lake.run(&format!("SELECT id FROM '{{dir}}/{spelling}'")), "4/5", "{spelling}");
    }
    assert_eq!(lake.run("SELECT id FROM '{dir}/t/k=7'"), "5");
    let names = lake.run("SELECT filename FROM #");
    assert_eq!(lake.run("COMMIT; SELECT filename FROM #"), names);
    let nested = "BEGIN; DELETE FROM #; COPY (SELECT 1 AS id) TO '{dir}/t/k=0/' (APPEND)";
    assert_eq!(lake.code(nested), ErrorCode::FeatureNotSupported);
}

#[test]
fn concurrent_commits_conflict_unless_one_only_appends() {
    const APPEND: &str = "INSERT INTO # VALUES (6, 6, 0)";
    const UPDATE: &str = "UPDATE # SET n = n + 1 WHERE id = 1";
    const MERGE: &str = "MERGE INTO # t USING (SELECT 9 AS id) s ON t.id = s.id
        WHEN NOT MATCHED THEN INSERT VALUES (9, 9, 1)";
    let (load, batch, overwrite) = (CHANGES[7], CHANGES[8], CHANGES[9]);
    let cases = [
        (APPEND, APPEND, true),
        (APPEND, UPDATE, true),
        (UPDATE, APPEND, true),
        (UPDATE, UPDATE, false),
        (MERGE, MERGE, false),
        (load, load, false),
        (batch, batch, false),
        (overwrite, APPEND, false),
        (UPDATE, overwrite, false),
        (APPEND, "ALTER TABLE # ALTER n TYPE DOUBLE", false),
        (APPEND, "ALTER TABLE # ADD CHECK (id < 6)", false),
        ("ALTER TABLE # ADD CHECK (id < 6)", APPEND, false),
        ("FROM #; SAVEPOINT a", "ALTER TABLE # ADD CHECK (id < 6)", true),
    ];
    let (session, other) = (open(None), open(None));
    for kind in [KINDS[1], KINDS[2]].into_iter().filter(|kind| kinds().any(|it| it == *kind)) {
        for (own, concurrent, commits) in some_of(cases) {
            let (lake, serial) = (Lake::new(kind, &session), Lake::new(kind, &other));
            lake.run(&format!("BEGIN; {own}"));
            run(&other, &lake.expand(concurrent));
            serial.run(concurrent);
            match commits {
                true => drop((lake.run("COMMIT"), serial.run(&own.replace("SAVEPOINT a", "")))),
                false => assert_eq!(lake.code("COMMIT"), ErrorCode::SerializationFailure),
            }
            assert_eq!(lake.rows(), serial.rows(), "{kind}: {own}; {concurrent}");
        }
    }
}

#[test]
fn a_transaction_reads_one_version_or_fails() {
    let (session, other) = (open(None), open(None));
    for kind in kinds() {
        let lake = Lake::new(kind, &session);
        let before = lake.run("BEGIN; SELECT sum(n) FROM #");
        run(&other, &lake.expand("INSERT INTO # VALUES (5, 5, 5)"));
        assert_eq!(lake.run("SELECT sum(n) FROM '{dir}/raw/../t'"), before, "{kind}");
        run(&other, &lake.expand("UPDATE # SET n = 0"));
        let conflict = match kind.contains("delta") {
            true => {
                assert_eq!(lake.run("SELECT sum(n) FROM #"), before);
                lake.code("UPDATE # SET n = 1; COMMIT")
            }
            false => lake.code("SELECT sum(n) FROM #"),
        };
        assert_eq!(conflict, ErrorCode::SerializationFailure, "{kind}");
        let _ = session.query("ROLLBACK");

        // The key was appended after the first read.
        lake.run("ALTER TABLE # ADD PRIMARY KEY (id); BEGIN; FROM #");
        run(&other, &lake.expand("INSERT INTO # VALUES (6, 6, 0)"));
        let repeated = lake.code("INSERT INTO # VALUES (6, 6, 0); COMMIT");
        assert_eq!(repeated, ErrorCode::SerializationFailure, "{kind}");

        lake.run("BEGIN ISOLATION LEVEL SERIALIZABLE; COPY (FROM #) TO '{dir}/copy/'");
        run(&other, &lake.expand("INSERT INTO # VALUES (7, 7, 0)"));
        assert_eq!(lake.code("COMMIT"), ErrorCode::SerializationFailure, "{kind}");
    }
}

#[test]
fn serializable_prevents_write_skew_between_a_catalog_and_a_location() {
    for (kind, is_serializable) in kinds().flat_map(|kind| [(kind, true), (kind, false)]) {
        let dir = tempfile::tempdir().expect("a directory");
        let (session, other) = (open(Some(dir.path())), open(Some(dir.path())));
        let lake = Lake::new(kind, &session);
        let begin = if is_serializable { "BEGIN ISOLATION LEVEL SERIALIZABLE" } else { "BEGIN" };
        let write = format!("{begin}; INSERT INTO # SELECT 100 + count(*), 0, 0 FROM c");
        let skewed = lake.expand(&format!("{begin}; INSERT INTO c SELECT count(*) FROM #; COMMIT"));
        lake.run(&format!("CREATE TABLE c (n BIGINT); {write}; COMMIT; {write}"));
        run(&other, &skewed);
        let error = session.query("COMMIT").err().map(|error| error.code());
        assert_eq!(error, is_serializable.then_some(ErrorCode::SerializationFailure), "{kind}");
        // A transaction that only reads always commits.
        lake.run(&format!("{begin}; FROM c"));
        run(&other, &skewed);
        lake.run("COMMIT");
    }
}

#[test]
fn maintenance_keeps_the_reads_of_a_transaction() {
    const APPEND: &str = "INSERT INTO # VALUES (5, 50, 1)";
    const BEGIN: &str = "BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT sum(n) FROM #";
    let (session, other) = (open(None), open(None));
    let commands = ["VACUUM #", "OPTIMIZE #", "OPTIMIZE #; VACUUM # RETAIN 0 HOURS FORCE"];
    let cases = kinds().flat_map(|kind| commands.map(|command| (kind, command)));
    for (kind, command) in some_of(cases.chain([(KINDS[1], "OPTIMIZE '{dir}/t/k=1'")])) {
        let lake = Lake::new(kind, &session);
        // Without another writer, it commits.
        lake.run(&format!("{APPEND}; {BEGIN}; {command}; UPDATE # SET n = n + 1; COMMIT"));
        assert_eq!(lake.run("SELECT sum(n) FROM #"), "155", "{kind}: {command}");

        let before = lake.run(&format!("{APPEND}; {BEGIN}"));
        lake.run(command);
        run(&other, &lake.expand(APPEND));
        assert_eq!(lake.run("SELECT sum(n) FROM #"), before, "{kind}: {command}");
        let skew = "COPY (SELECT 1 AS a) TO '{dir}/e/' (FORMAT parquet, APPEND); COMMIT";
        assert_eq!(lake.code(skew), ErrorCode::SerializationFailure, "{kind}: {command}");

        lake.run(BEGIN);
        run(&other, &lake.expand(APPEND));
        lake.run(command);
        assert_eq!(lake.code(skew), ErrorCode::SerializationFailure, "{kind}: {command}");
    }
}

#[test]
fn an_append_to_an_overwritten_directory_reports_the_other_writer() {
    let lake = Lake::new(KINDS[0], &open(None));
    lake.run("BEGIN; INSERT INTO # VALUES (5, 5, 5)");
    run(&open(None), &lake.expand(CHANGES[9]));
    let error = lake.session.query("COMMIT").map(drop).expect_err("conflicts");
    assert!(error.to_string().contains("another writer"), "{error}");
}

#[test]
fn a_commit_to_a_part_of_what_was_read_is_a_conflict() {
    let (session, other) = (open(None), open(None));
    let reads = ["FROM #", "FROM '{dir}/t/*/*.parquet'", "FROM '{dir}/**/*.parquet'"];
    let commits = [
        "UPDATE '{dir}/t/k=1' SET n = 5",
        "COPY (SELECT 1 AS id, 1 AS n) TO '{dir}/t/k=1/' (OVERWRITE)",
        "COPY (SELECT 1 AS id, 1 AS n) TO '{dir}/t/k=3/' (APPEND)",
        "UPDATE # SET n = 5",
    ];
    for (read, commit) in reads.iter().flat_map(|read| commits.map(|commit| (read, commit))) {
        for between in some_of(["", "VACUUM # DRY RUN;", "OPTIMIZE #;"]) {
            let lake = Lake::new(KINDS[1], &session);
            lake.run(&format!("BEGIN; CREATE TEMP TABLE seen AS {read}"));
            run(&other, &lake.expand(commit));
            let write = format!("{between} COPY seen TO # ({{kind}}, OVERWRITE); COMMIT");
            assert_eq!(lake.code(&write), ErrorCode::SerializationFailure, "{read}; {commit}");
            let _ = session.query("ROLLBACK");
        }
    }
}

#[test]
fn an_append_conflicts_with_another_layout() {
    let (session, other) = (open(None), open(None));
    let mut layouts = vec!["FORMAT csv", "FORMAT csv, PARTITION_BY (k)", "FORMAT jsonl"];
    layouts.extend(kinds().take(3));
    for (own, concurrent) in
        layouts[..5].iter().flat_map(|own| layouts.iter().map(move |it| (own, it)))
    {
        let lake = Lake::empty(KINDS[0], &session);
        lake.run(&format!("BEGIN; COPY ({ROWS}) TO # ({own}, APPEND)"));
        let rows = if concurrent.contains("delta") { "LIMIT 0" } else { "" };
        run(&other, &lake.expand(&format!("COPY ({ROWS} {rows}) TO # ({concurrent}, APPEND)")));
        assert_eq!(lake.code("COMMIT"), ErrorCode::SerializationFailure, "{own}; {concurrent}");
    }
    let lake = Lake::new(KINDS[1], &session);
    lake.run("BEGIN; INSERT INTO # VALUES (5, 5, 5)");
    let repartition =
        "BEGIN; COPY (SELECT *, 1 AS j FROM #) TO # (PARTITION_BY (j), OVERWRITE); COMMIT";
    run(&other, &lake.expand(repartition));
    assert_eq!(lake.code("COMMIT"), ErrorCode::SerializationFailure);
}

#[test]
fn a_conflict_in_one_location_rolls_back_all_locations() {
    for kind in kinds() {
        let dir = tempfile::tempdir().expect("a directory");
        let (session, other) = (open(Some(&dir.path().join("catalog"))), open(None));
        let lakes = [KINDS[0], kind].map(|kind| Lake::new(kind, &session));
        let before = lakes[0].rows();
        let begin = || {
            run(&session, "BEGIN; CREATE TABLE done AS SELECT 1 AS a");
            lakes.iter().for_each(|lake| drop(lake.run("DELETE FROM # WHERE id = 1")));
        };
        begin();
        run(&other, &lakes[1].expand("UPDATE # SET n = n + 0"));
        assert_eq!(code(&session, "COMMIT"), ErrorCode::SerializationFailure);
        assert_eq!(lakes.each_ref().map(Lake::rows), [before.clone(), before]);
        begin();
        assert_eq!(lakes[1].code("OPTIMIZE #"), ErrorCode::ActiveTransaction);
        run(&session, "ROLLBACK");
        begin();
        let answer = session.query("COMMIT").expect("commits");
        assert!(answer.notes().iter().any(|note| note.kind == NoteKind::Committed));
        assert_eq!(lakes.each_ref().map(|lake| lake.run("SELECT count(*) FROM #")), ["3", "3"]);
    }
}

/// A writer that is killed during its commit leaves a journal entry, and a file that readers skip.
#[test]
fn recovery_from_a_killed_commit_is_no_conflict() {
    let (session, other, kind) = (open(None), open(None), KINDS[1]);
    let left = r#"["k=1/left.parquet"]"#;
    for (entry, add, remove) in [("begin-1", left, "[]"), ("commit-1", "[]", left)] {
        for change in some_of(CHANGES) {
            let (lake, plain) = (Lake::new(kind, &session), Lake::new(kind, &other));
            let root = lake.dir.path().join("t");
            std::fs::copy(&lake.files()[0], root.join("k=1/left.parquet")).expect("copied");
            std::fs::create_dir_all(root.join(".swath")).expect("created");
            let json = format!(r#"{{"add": {add}, "remove": {remove}, "batch": null}}"#);
            std::fs::write(root.join(".swath").join(entry), json).expect("written");
            for lake in [&lake, &plain] {
                lake.run(&format!("BEGIN ISOLATION LEVEL SERIALIZABLE; FROM #; {change}; COMMIT"));
            }
            assert_eq!(lake.rows(), plain.rows(), "{entry}: {change}");
        }
    }
}

#[cfg(feature = "shell")]
#[test]
fn the_next_writer_deletes_the_files_of_a_killed_transaction() {
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};
    for kind in kinds() {
        let lake = Lake::new(kind, &open(None));
        let (before, files) = (lake.rows(), lake.files());
        // It blocks on the pipe once it has printed the first of these rows.
        let sql = lake.expand("BEGIN; UPDATE # SET n = 0; SELECT 'ready' FROM range(10000000)");
        let mut command = Command::new(env!("CARGO_BIN_EXE_swath"));
        command.args(["--no-cache", "--format", "csv", &sql]).stdout(Stdio::piped());
        let mut child = command.spawn().expect("starts");
        let mut lines = BufReader::new(child.stdout.take().expect("piped")).lines();
        assert!(lines.any(|line| line.expect("text") == "ready"));
        child.kill().and_then(|()| child.wait()).expect("killed");
        assert!(lake.files().len() > files.len(), "{kind}");
        assert_eq!(lake.rows(), before, "{kind}");
        lake.run("BEGIN; INSERT INTO # VALUES (1, 1, 1); ROLLBACK");
        assert_eq!(lake.files(), files, "{kind}");
    }
}
