//! Recovery where a location is moved, gone or out of reach. `tests/changes/faults.py` has the faults
//! at each step.

use std::fs;
use std::path::Path;

use serde_json::Value;
use swath_common::platform::paths::canonicalize;

use super::*;

const ID: &str = "tx-1";

fn prepare<'a>(root: &Path, access: &'a Access) -> TwoPhaseCommit<'a> {
    let participant = |name| Participant::new(Kind::Directory, Effect::Changes, root.join(name));
    let mut commit = TwoPhaseCommit::new(ID.into(), ["a", "b"].map(participant).into(), access);
    for (position, name) in ["a", "b"].into_iter().enumerate() {
        fs::create_dir_all(root.join(name)).expect("created");
        commit.prepare(position, Value::Null).expect("prepared");
        fs::write(root.join(name).join(".swath/begin-tx-1"), "").expect("written");
    }
    commit
}

/// Calls `test` for a writer that ended before its decision and for one that ended after it, with
/// the entry that recovery must leave.
fn check(test: impl Fn(&Path, &str)) {
    for (is_decided, entry) in [(false, "begin-tx-1"), (true, "commit-tx-1")] {
        let (dir, access) = (tempfile::tempdir().expect("a directory"), Access::default());
        let root = canonicalize(dir.path()).expect("exists").join("root");
        let commit = prepare(&root, &access);
        if is_decided {
            commit.decide().expect("decided");
        }
        drop(commit);
        test(&root, entry);
    }
}

fn recover(path: &Path, allowed: &[PathBuf]) -> Result<()> {
    let access = &Access { sandbox: Sandbox::from_flags(allowed)?, ..Access::default() };
    Location { kind: Kind::Directory, path, access }.recover()
}

fn journal(path: &Path) -> String {
    let mut names = crate::catalog::list(&path.join(JOURNAL)).expect("lists");
    names.sort();
    names.join(" ")
}

#[test]
fn opening_any_location_recovers_all() {
    for first in ["a", "b"] {
        check(|root, entry| {
            recover(&root.join(first), &[]).expect("recovers");
            assert_eq!([journal(&root.join("a")), journal(&root.join("b"))], [entry, entry]);
        });
    }
}

#[test]
fn a_live_writer_is_helped_but_not_undone() {
    let (dir, access) = (tempfile::tempdir().expect("a directory"), Access::default());
    let root = canonicalize(dir.path()).expect("exists");
    let (commit, b) = (prepare(&root, &access), root.join("b"));
    recover(&b, &[]).expect("reads");
    assert_eq!(journal(&b), "begin-tx-1 tx-1.prepared");
    commit.decide().expect("decided");
    recover(&b, &[]).expect("reads");
    assert_eq!(journal(&b), "commit-tx-1");
    assert!(commit.explain(&commit.finish(&Notes::default())).is_none());
}

#[test]
fn a_sandbox_neither_guesses_nor_deletes_the_decision() {
    check(|root, entry| {
        let (a, b) = (root.join("a"), root.join("b"));
        recover(&b, std::slice::from_ref(&b)).expect_err("cannot read the decision");
        recover(&a, std::slice::from_ref(&a)).expect("has the decision");
        assert_eq!(journal(&b), "begin-tx-1 tx-1.prepared");
        recover(&b, &[]).expect("recovers");
        assert_eq!([journal(&a), journal(&b)], [entry, entry]);
    });
}

#[test]
fn moved_locations_find_the_decision() {
    for (from, a, b) in [("root", "new/a", "new/b"), ("root/b", "root/a", "new")] {
        check(|root, entry| {
            let path = |name| root.parent().expect("a parent").join(name);
            fs::rename(path(from), path("new")).expect("moved");
            recover(&path(a), &[]).and_then(|()| recover(&path(b), &[])).expect("recovers");
            assert_eq!(journal(&path(b)), entry);
        });
    }
}

#[test]
fn the_user_replaces_a_deleted_decision() {
    check(|root, _| {
        let b = root.join("b");
        fs::remove_dir_all(root.join("a").join(JOURNAL)).expect("deleted");
        let error = recover(&b, &[]).expect_err("in doubt");
        assert!(error.hints().concat().contains("tx-1.committed"), "{error}");
        fs::write(b.join(".swath/tx-1.committed"), "").expect("written");
        recover(&b, &[]).expect("recovers");
        assert_eq!(journal(&b), "commit-tx-1");
    });
}

#[test]
fn a_record_cannot_decide_for_a_location_with_another_record() {
    check(|root, _| {
        let (access, other) = (Access::default(), root.join("other"));
        fs::create_dir(&other).expect("created");
        let paths = [other.clone(), root.join("b")];
        let participants = paths.map(|it| Participant::new(Kind::Directory, Effect::Changes, it));
        let mut commit = TwoPhaseCommit::new(ID.into(), participants.into(), &access);
        commit.prepare(0, Value::Null).and_then(|()| commit.decide()).expect("decided");
        drop(commit);
        recover(&other, &[]).expect("recovers");
        assert_eq!(journal(&root.join("b")), "begin-tx-1 tx-1.prepared");
    });
}
