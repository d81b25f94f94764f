//! Schedules of two sessions, at each isolation level and on each kind of table.

use swath::{ErrorCode, IsolationLevel, Session};

use super::transactions::{code, open, run};
use crate::rounds::some_of;
use crate::slt::rows;

const LEVELS: [IsolationLevel; 3] =
    [IsolationLevel::ReadCommitted, IsolationLevel::RepeatableRead, IsolationLevel::Serializable];
const CATALOG: &str = "catalog";
const MEMORY_CATALOG: &str = "memory catalog";
const DIRECTORY: &str = "parquet";
const DELTA: &str = "delta";
const ALL: &[&str] = &[CATALOG, DIRECTORY, DELTA];

/// Steps that are separated by `|`, and the outcome at each of [`LEVELS`].
///
/// The steps run in one transaction, and those that begin with `>` in another session. `$t` and `$u`
/// have the row (1, 10), and so has `$k`, whose `id` is a key. The outcome has the results of the
/// steps that begin with SELECT, and `conflict` where the transaction has failed.
type Schedule<'a> = (&'a str, [&'a str; 3]);

fn check(kinds: &[&str], schedules: &[Schedule<'_>]) {
    let mut failures = Vec::new();
    let mut kinds = kinds.to_vec();
    if kinds.contains(&CATALOG) {
        kinds.push(MEMORY_CATALOG);
    }
    for kind in kinds.iter().filter(|kind| cfg!(feature = "delta") || **kind != DELTA) {
        let dir = tempfile::tempdir().expect("a directory");
        let sessions = [(); 2].map(|()| open(Some(&dir.path().join("catalog"))));
        if *kind == MEMORY_CATALOG {
            sessions[0].open_memory_catalog().expect("a catalog");
            sessions[1].open_catalog_of(&sessions[0]).expect("the same catalog");
        }
        for (idx, (steps, outcomes)) in schedules.iter().enumerate() {
            for (level, expected) in some_of(LEVELS.into_iter().zip(outcomes)) {
                let (root, suffix) = (dir.path().display(), format!("{idx}_{}", level as u8));
                let mut script = steps.replace("{t}", &format!("{root}/t{suffix}"));
                for name in
                    ["t", "u", "k"].into_iter().filter(|it| steps.contains(&format!("${it}")))
                {
                    let table = match *kind {
                        CATALOG | MEMORY_CATALOG => format!("{name}{suffix}"),
                        _ => format!("'{root}/{name}{suffix}/'"),
                    };
                    create(&sessions[1], kind, &table, name == "k");
                    script = script.replace(&format!("${name}"), &table);
                }
                let outcome = play(&sessions, level, &script);
                if outcome != *expected {
                    failures.push(format!(
                        "{kind}, {level}: {steps}\n  gave {outcome}, not {expected}"
                    ));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

fn create(session: &Session, kind: &str, table: &str, has_key: bool) {
    let row = "SELECT 1::INTEGER AS id, 10::INTEGER AS n";
    match kind {
        CATALOG | MEMORY_CATALOG => run(session, &format!("CREATE TABLE {table} AS {row}")),
        _ => run(session, &format!("COPY ({row}) TO {table} (FORMAT {kind})")),
    };
    if has_key {
        run(session, &format!("ALTER TABLE {table} ADD PRIMARY KEY (id)"));
    }
}

fn play([own, other]: &[Session; 2], level: IsolationLevel, script: &str) -> String {
    let mut outcome = Vec::new();
    run(own, &format!("BEGIN ISOLATION LEVEL {level}"));
    for step in script.split('|').map(str::trim) {
        let (session, sql) = match step.strip_prefix("> ") {
            Some(sql) => (other, sql),
            None if own.isolation_level().is_some() => (own, step),
            None => continue,
        };
        match session.query(sql) {
            Ok(answer) if sql.starts_with("SELECT") => {
                outcome.push(rows(&answer).concat().join(","))
            }
            Ok(_) => {}
            Err(error) => {
                let is_conflict = error.code() == ErrorCode::SerializationFailure;
                outcome.push(if is_conflict { "conflict".to_string() } else { error.to_string() });
                let _ = session.query("ROLLBACK");
            }
        }
    }
    let _ = own.query("ROLLBACK");
    outcome.join(" ")
}

#[test]
fn read_committed_sees_later_commits_and_its_own_changes() {
    check(
        ALL,
        &[
            (
                "FROM $t | > INSERT INTO $t VALUES (2, 20) | SELECT sum(n) FROM $t | COMMIT",
                ["30", "10", "10"],
            ),
            (
                "UPDATE $t SET n = 11 | > INSERT INTO $t VALUES (2, 20) | SELECT sum(n) FROM $t
             | UPDATE $t SET n = n + 100 | COMMIT | > SELECT sum(n) FROM $t",
                ["31 231", "11 131", "11 conflict 30"],
            ),
            (
                "FROM $t | > UPDATE $t SET n = 11 | UPDATE $t SET n = n + 1; COMMIT
             | > SELECT n FROM $t",
                ["12", "conflict 11", "conflict 11"],
            ),
            (
                "UPDATE $t SET n = 11 | > UPDATE $t SET n = 12 | FROM $t; COMMIT | > SELECT n FROM $t",
                ["conflict 12"; 3],
            ),
            (
                "INSERT INTO $t VALUES (2, 20); SAVEPOINT a; DELETE FROM $t
             | > INSERT INTO $t VALUES (3, 30) | SELECT count(*) FROM $t | ROLLBACK TO a
             | SELECT sum(n) FROM $t | COMMIT | > SELECT sum(n) FROM $t",
                ["1 60 60", "0 30 60", "0 30 conflict 40"],
            ),
        ],
    );
}

#[test]
fn a_conflict_between_writes_waits_for_the_commit() {
    let steps = "INSERT INTO $t VALUES (2, 20); UPDATE $t SET n = 11 WHERE id = 1
        | > UPDATE $t SET n = 12 | UPDATE $t SET n = n + 1 | > DELETE FROM $t
        | SELECT sum(n) FROM $t | COMMIT";
    check(&[CATALOG, DELTA], &[(steps, ["33 conflict"; 3])]);
}

/// Two writes to `$k`, of which the second commits first.
fn check_keys(writes: &[(&str, &str)], outcomes: [&str; 3]) {
    let steps = writes
        .iter()
        .map(|(own, other)| format!("{own} | > {other} | COMMIT | > SELECT count(*) FROM $k"));
    let steps = Vec::from_iter(steps);
    check(ALL, &Vec::from_iter(steps.iter().map(|steps| (steps.as_str(), outcomes))));
}

#[test]
fn transactions_that_add_different_keys_both_commit() {
    const OTHER: &str = "INSERT INTO $k VALUES (3, 0)";
    let writes = [
        ("INSERT INTO $k VALUES (2, 0)", OTHER),
        (
            "INSERT INTO $k VALUES (2, 0); UPDATE $k SET n = 1 WHERE id = 2",
            "BEGIN; INSERT INTO $k VALUES (3, 0); UPDATE $k SET n = 1 WHERE id = 3; COMMIT",
        ),
        ("INSERT OR REPLACE INTO $k VALUES (2, 0)", "INSERT OR IGNORE INTO $k VALUES (3, 0)"),
        (
            "INSERT INTO $k VALUES (2, 0); DELETE FROM $k; INSERT INTO $k VALUES (1, 0), (2, 0)",
            OTHER,
        ),
        (
            "INSERT INTO $k VALUES (2, 0); SAVEPOINT a; INSERT INTO $k VALUES (3, 0); ROLLBACK TO a",
            OTHER,
        ),
    ];
    check_keys(&writes, ["3", "3", "conflict 2"]);
}

#[test]
fn transactions_that_add_equal_keys_never_both_commit() {
    let writes = [
        (
            "INSERT INTO $k VALUES (3, 0); INSERT INTO $k VALUES (2, 0)",
            "INSERT INTO $k VALUES (2, 0)",
        ),
        ("INSERT OR REPLACE INTO $k VALUES (2, 0)", "INSERT OR IGNORE INTO $k VALUES (2, 0)"),
        ("UPDATE $k SET id = 2", "INSERT INTO $k VALUES (2, 0)"),
        // The transaction then rewrites both rows.
        ("INSERT INTO $k VALUES (2, 0)", "INSERT INTO $k VALUES (2, 0) | UPDATE $k SET n = 1"),
    ];
    check_keys(&writes, ["conflict 2"; 3]);
}

#[test]
fn a_move_deletes_only_the_rows_that_it_has_copied() {
    let schedule = |rest: &str| {
        format!(
            "INSERT INTO $u FROM $t | > INSERT INTO $t VALUES (2, 20) | {rest}; COMMIT
             | > SELECT (SELECT sum(n) FROM $t), (SELECT sum(n) FROM $u)"
        )
    };
    let (moved, failed) = ("20,20", "conflict 30,10");
    check(
        ALL,
        &[
            (&schedule("DELETE FROM $t"), [moved, moved, failed]),
            (&schedule("FROM $t; UPDATE $t SET n = 0"), [moved, moved, failed]),
            (
                &schedule("INSERT INTO $u FROM $t WHERE id = 2; TRUNCATE $t"),
                [failed, moved, failed],
            ),
        ],
    );
    check(&[CATALOG], &[(&schedule("DROP TABLE $t"), [failed; 3])]);
    check(
        &[DIRECTORY, DELTA],
        &[(
            &schedule("COPY (SELECT 0 AS id, 0 AS n) TO $t (APPEND false, OVERWRITE)"),
            [failed; 3],
        )],
    );
}

#[test]
fn a_change_keeps_a_file_that_another_program_has_delivered() {
    const DELIVER: &str = "COPY (SELECT 2::INTEGER AS id, 20::INTEGER AS n) TO '{t}/new.parquet'";
    let schedule = |read: &str, change: &str| {
        format!("{read} | > {DELIVER} | {change}; COMMIT | > SELECT count(*) FROM $t")
    };
    let (copy, delete) = ("INSERT INTO $u FROM $t", "DELETE FROM $t");
    check(
        &[DIRECTORY],
        &[
            (&schedule(copy, "FROM $t; DELETE FROM $t"), ["1"; 3]),
            (&schedule("INSERT INTO $u FROM '{t}/*.parquet'", delete), ["1"; 3]),
            (&schedule("COPY INTO '{t}_lake' FROM $t", delete), ["1"; 3]),
            (&schedule("FROM $t", delete), ["0", "1", "1"]),
            (&schedule("FROM $t", "FROM $t; DELETE FROM $t"), ["0"; 3]),
            (&schedule(copy, "INSERT INTO $u FROM $t; DELETE FROM $t"), ["conflict 2"; 3]),
            (&schedule(copy, "COPY (FROM $u) TO $t (OVERWRITE)"), ["conflict 2"; 3]),
            (&format!("{copy}; {DELIVER}; {delete} | SELECT count(*) FROM $t"), ["0"; 3]),
        ],
    );
}

#[test]
fn an_empty_change_counts_as_a_read() {
    let job = "DELETE FROM $t WHERE id = 3; INSERT INTO $t VALUES (3, 0)";
    check(
        ALL,
        &[
            (
                &format!("{job} | > BEGIN; {job}; COMMIT | COMMIT | > SELECT count(*) FROM $t"),
                ["3", "conflict 2", "conflict 2"],
            ),
            (&format!("{job}; COMMIT"), [""; 3]),
            (
                "DELETE FROM $t WHERE id = 3; DELETE FROM $u | > DELETE FROM $t | COMMIT",
                ["", "", "conflict"],
            ),
        ],
    );
}

#[test]
fn a_serializable_reader_sees_one_total() {
    let transfer = "BEGIN; UPDATE $t SET n = 5; UPDATE $u SET n = 15; COMMIT";
    let steps = format!("SELECT n FROM $t | > {transfer} | SELECT n FROM $u | COMMIT");
    check(&[CATALOG], &[(&steps, ["10 15", "10 10", "10 10"])]);
    check(
        &[DIRECTORY, DELTA],
        &[
            (&steps, ["10 15", "10 15", "10 conflict"]),
            (&format!("FROM $t; FROM $u | > {transfer} | COMMIT"), [""; 3]),
            (
                &format!("FROM $t | > {transfer} | COPY (FROM $u) TO '{{t}}.csv'; COMMIT"),
                ["", "", "conflict"],
            ),
        ],
    );
}

#[test]
fn vacuum_keeps_the_version_of_its_transaction() {
    let steps =
        "FROM $t | > UPDATE $t SET n = 5 | VACUUM $t RETAIN 0 HOURS FORCE | SELECT * FROM $t";
    check(&[DELTA], &[(steps, ["1,5", "1,10", "1,10"])]);
}

#[test]
fn an_overwrite_during_a_transaction_is_a_conflict() {
    let (insert, overwrite) = ("INSERT INTO $t VALUES (2, 0)", "COPY (FROM $t) TO $t (OVERWRITE)");
    let steps = ["FROM $t", insert, "DELETE FROM $t", overwrite, "COMMIT"]
        .map(|next| format!("{insert} | > {overwrite} | {next}"));
    check(&[DIRECTORY], &steps.each_ref().map(|steps| (steps.as_str(), ["conflict"; 3])));
}

#[test]
fn the_reported_level_is_the_one_that_was_set() {
    let session = open(None);
    assert_eq!(session.default_isolation_level(), IsolationLevel::RepeatableRead);
    for level in LEVELS {
        for begin in [
            "BEGIN ISOLATION LEVEL #",
            "BEGIN; SET TRANSACTION ISOLATION LEVEL #",
            "BEGIN; SET transaction_isolation = '#'",
            "SET default_transaction_isolation = '#'; BEGIN",
            "SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL #; BEGIN",
        ] {
            run(&session, &begin.replace('#', &level.to_string()));
            assert_eq!(session.isolation_level(), Some(level), "{begin}");
            let shown = run(&session, "SHOW TRANSACTION ISOLATION LEVEL");
            assert_eq!(shown, format!("transaction_isolation,{level}"));
            run(&session, "COMMIT; RESET default_transaction_isolation");
        }
    }
    let set = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE";
    assert_eq!(code(&session, set), ErrorCode::NoActiveTransaction);
    assert_eq!(code(&session, &format!("BEGIN; SELECT 1; {set}")), ErrorCode::ActiveTransaction);
    let write = "CREATE TABLE t (a INTEGER)";
    assert_eq!(
        code(&session, &format!("SET TRANSACTION READ ONLY; {write}")),
        ErrorCode::ReadOnlySession
    );
    run(&session, &format!("ROLLBACK; {write}"));
    session.set_read_only(true);
    let escape = "BEGIN READ ONLY; SET TRANSACTION READ WRITE; DROP TABLE t";
    assert_eq!(code(&session, escape), ErrorCode::ReadOnlySession);
}
