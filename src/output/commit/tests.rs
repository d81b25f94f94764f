//! Tests of directory commits, with injected failures and concurrent writers.

use std::collections::BTreeSet;
use std::io::Write;

use super::listing::collect_files;
use super::partitions::normalize_partition;
use super::*;

/// The directory and the content of each file that a reader sees.
pub(super) fn read(target: &Path) -> BTreeSet<(String, String)> {
    let state = JournalState::read(target).expect("readable").unwrap_or_default();
    let invisible: BTreeSet<&Path> = state.invisible_files().collect();
    let mut files = Vec::new();
    collect_files(target, Path::new(""), &mut files).expect("lists");
    let files = files.iter().filter(|path| !invisible.contains(path.as_path()));
    files
        .map(|path| {
            let directory = path.parent().expect("below").display().to_string();
            (directory, fs::read_to_string(target.join(path)).expect("reads"))
        })
        .collect()
}

pub(super) fn write(
    target: &Path,
    if_exists: IfExists,
    batch: Option<&str>,
    files: &[(&str, &str)],
) -> Result<bool> {
    let options = PartitionedWriteOptions {
        if_exists,
        batch: batch.map(str::to_string),
        ..PartitionedWriteOptions::default()
    };
    let Some(mut commit) = Commit::begin(target, &options)? else {
        return Ok(false);
    };
    add_files(&mut commit, files)?;
    commit.publish()
}

fn add_files(commit: &mut Commit, files: &[(&str, &str)]) -> Result<()> {
    for (directory, text) in files {
        let file = commit.create(directory, "csv")?;
        file.handle().write_all(text.as_bytes()).expect("written");
        file.publish()?;
    }
    Ok(())
}

fn begin(target: &Path, if_exists: IfExists) -> Commit {
    let options = PartitionedWriteOptions { if_exists, ..PartitionedWriteOptions::default() };
    Commit::begin(target, &options).expect("begins").expect("has no batch")
}

pub(super) fn set(files: &[(&str, &str)]) -> BTreeSet<(String, String)> {
    files.iter().map(|(directory, text)| ((*directory).into(), (*text).into())).collect()
}

pub(super) const OLD: [(&str, &str); 3] = [("k=1", "a"), ("k=2", "b"), ("k=2", "c")];
const NEW: [(&str, &str); 2] = [("k=2", "d"), ("k=3", "e")];

#[test]
fn each_if_exists_mode_keeps_the_right_files() {
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("deep/t");
    assert!(write(&target, IfExists::Error, None, &OLD).expect("new"));
    assert_eq!(read(&target), set(&OLD));
    let error = write(&target, IfExists::Error, None, &NEW).expect_err("not empty");
    assert!(error.to_string().contains("is not empty"), "{error}");
    let normalize_partition = |directory| normalize_partition(directory, &BTreeSet::new());
    assert_eq!(normalize_partition("month=01"), normalize_partition("month=1"));
    assert_eq!(normalize_partition("k=a%20b"), normalize_partition("k=a b"));
    assert_ne!(normalize_partition("id=007"), normalize_partition("id=7"));
    assert!(write(&target, IfExists::ReplacePartitions, None, &NEW).expect("replaced"));
    assert_eq!(read(&target), set(&[("k=1", "a"), ("k=2", "d"), ("k=3", "e")]));
    // The same batch again changes nothing.
    for expected in [true, false] {
        let added = write(&target, IfExists::Append, Some("b/1"), &[("k=1", "f")]);
        assert_eq!(added.expect("added"), expected);
    }
    let all = [("k=1", "a"), ("k=1", "f"), ("k=2", "d"), ("k=3", "e")];
    assert_eq!(read(&target), set(&all));
    assert!(write(&target, IfExists::Overwrite, None, &OLD).expect("over"));
    assert_eq!(read(&target), set(&OLD));
    // No staging directory remains next to the target.
    assert_eq!(fs::read_dir(dir.path().join("deep")).expect("lists").count(), 1);
}

#[test]
fn a_write_that_loses_staged_files_publishes_nothing() {
    use IfExists::{Append, Overwrite, ReplacePartitions};
    for if_exists in [IfExists::Error, Overwrite, Append, ReplacePartitions] {
        for loses_stage in [false, true] {
            let dir = tempfile::tempdir().expect("dir");
            let target = dir.path().join("t");
            if if_exists != IfExists::Error {
                write(&target, IfExists::Error, None, &OLD).expect("old");
            }
            let before = read(&target);
            let mut commit = begin(&target, if_exists);
            add_files(&mut commit, &NEW).expect("staged");
            let stage = commit.stage.path.clone();
            if loses_stage {
                fs::remove_dir_all(&stage).expect("deleted");
            } else {
                let (directory, name) = &commit.files[0];
                fs::remove_file(commit.staged_path(directory, name)).expect("deleted");
            }
            assert_eq!(add_files(&mut commit, &NEW).is_err(), loses_stage, "{if_exists:?}");
            assert_eq!(stage.exists(), !loses_stage, "{if_exists:?}");
            commit.publish().expect_err("a file is missing");
            assert_eq!(read(&target), before, "{if_exists:?}");
        }
    }
}

/// Another NFS client sees only the lock of the file. The first release locks the directory.
#[cfg(unix)]
#[test]
fn either_lock_keeps_a_stage_from_being_swept() {
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("t");
    let live = begin(&target, IfExists::Overwrite);
    for locked in ["", fs_ops::STAGE_LOCK] {
        let lock = fs::File::open(live.stage.path.join(locked)).expect("opens");
        assert!(lock.try_lock().is_err(), "{locked}");
        let stage = dir.path().join(".t.swath-other");
        fs::create_dir(&stage).expect("created");
        fs::write(stage.join(fs_ops::STAGE_LOCK), "").expect("written");
        let lock = fs::File::open(stage.join(locked)).expect("opens");
        lock.lock().expect("locked");
        write(&target, IfExists::Overwrite, None, &OLD).expect("written");
        assert!(stage.exists(), "{locked}");
        lock.unlock().expect("unlocked");
        write(&target, IfExists::Overwrite, None, &OLD).expect("written");
        assert!(!stage.exists(), "{locked}");
    }
    assert!(!target.join(fs_ops::STAGE_LOCK).exists());
}

#[test]
fn commits_of_any_release_are_detected_and_new_ones_leave_only_empty_files() {
    let dir = tempfile::tempdir().expect("dir");
    let (target, journal) = (dir.path().join("t"), dir.path().join("t").join(JOURNAL));
    write(&target, IfExists::Error, Some("b"), &OLD).expect("old");
    let mut states = Vec::new();
    let mut check_changed = || {
        let state = JournalState::read(&target).expect("readable");
        assert!(!states.contains(&state), "{state:?}");
        states.push(state);
    };
    check_changed();
    for legacy_version in ["/t/.swath/commit-1", "/t/.swath/commit-2"] {
        fs::write(journal.join("version"), legacy_version).expect("written");
        check_changed();
        write(&target, IfExists::Append, None, &NEW).expect("appends");
        check_changed();
        let mut files = Vec::new();
        collect_files(&journal, Path::new(""), &mut files).expect("lists");
        let is_empty = |file: &PathBuf| fs::read(journal.join(file)).expect("reads").is_empty();
        // The lock, the batch and the version.
        assert!(files.len() == 3 && files.iter().all(is_empty), "{files:?}");
    }
}

/// Injects a failure into each file system operation: once, and then also into all later ones,
/// as if the process had crashed.
#[test]
fn readers_see_the_old_or_the_new_files_after_any_failure() {
    let cases: [(IfExists, &[(&str, &str)]); 3] = [
        (IfExists::Append, &[("k=1", "a"), ("k=2", "b"), ("k=2", "c"), ("k=2", "d"), ("k=3", "e")]),
        (IfExists::ReplacePartitions, &[("k=1", "a"), ("k=2", "d"), ("k=3", "e")]),
        (IfExists::Overwrite, &NEW),
    ];
    for (if_exists, new) in cases {
        for crashes in [false, true] {
            let mut steps = 0;
            while fails_at(steps, crashes, if_exists, new) {
                steps += 1;
            }
            assert!(steps >= 3, "{if_exists:?}: {steps}");
        }
    }
}

/// Injects a failure after `steps` operations. Returns false if the commit needs no more than
/// that.
fn fails_at(steps: usize, crashes: bool, if_exists: IfExists, new: &[(&str, &str)]) -> bool {
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("t");
    write(&target, IfExists::Error, None, &OLD).expect("old");
    fs_ops::STEPS_LEFT.set(steps);
    fs_ops::CRASHES.set(crashes);
    let written = write(&target, if_exists, None, &NEW);
    let left = fs_ops::STEPS_LEFT.replace(usize::MAX);
    let mut found = read(&target);
    let what = format!("{if_exists:?} after {steps} steps, {crashes}: {written:?}");
    assert_eq!(found, set(if written.is_ok() { new } else { &OLD }), "{what}");
    // The next writer recovers the journal.
    write(&target, IfExists::Append, None, &[("k=9", "z")]).expect("appends");
    found.insert(("k=9".into(), "z".into()));
    assert_eq!(read(&target), found, "{what}");
    let journal = JournalState::read(&target).expect("readable").expect("there");
    assert!(journal.changes.is_empty(), "{what}: {journal:?}");
    if crashes { left == 0 } else { left > usize::MAX / 2 }
}

#[test]
fn a_commit_changes_the_state_after_recovery_but_recovery_does_not() {
    let mut recovered_entries = BTreeSet::new();
    for steps in 0.. {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("t");
        write(&target, IfExists::Error, None, &OLD).expect("old");
        let state = || JournalState::read(&target).expect("readable").unwrap_or_default();
        let old = state();
        fs_ops::STEPS_LEFT.set(steps);
        fs_ops::CRASHES.set(true);
        let written = write(&target, IfExists::ReplacePartitions, None, &NEW);
        if fs_ops::STEPS_LEFT.replace(usize::MAX) > 0 {
            break;
        }
        let crashed = state();
        assert!(written.is_err() || crashed.after_recovery() != old, "{steps}");
        recovered_entries
            .extend(crashed.changes.iter().map(|(name, _)| name.starts_with("begin-")));
        Replacement::recover(&target, &Default::default(), &Default::default()).expect("recovers");
        assert_eq!(state(), crashed.after_recovery(), "{steps}");
    }
    assert_eq!(recovered_entries.len(), 2);
}

#[test]
fn concurrent_appends_lose_nothing() {
    let dir = tempfile::tempdir().expect("dir");
    let target = dir.path().join("t");
    write(&target, IfExists::Error, None, &OLD[..1]).expect("old");
    std::thread::scope(|scope| {
        for writer in 0..4 {
            let target = &target;
            scope.spawn(move || {
                for round in 0..10 {
                    let text = format!("{writer} {round}");
                    let files = [("k=1", text.as_str()), ("k=2", text.as_str())];
                    write(target, IfExists::Append, None, &files).expect("appends");
                }
            });
        }
        for _ in 0..100 {
            let before = JournalState::read(&target).expect("readable");
            let found = read(&target);
            if JournalState::read(&target).expect("readable") == before {
                // Two files for each commit.
                assert_eq!(found.len() % 2, 1, "{found:?}");
            }
        }
    });
    assert_eq!(read(&target).len(), 81);
}

#[test]
fn an_append_depends_on_a_file_that_was_committed_when_it_opened_the_directory() {
    let dir = tempfile::tempdir().expect("dir");
    let sandbox = swath_storage::sandbox::Sandbox::default();
    let target = dir.path().join("t");
    write(&target, IfExists::Error, None, &[("k=1", "old")]).expect("old");
    let file = target.join("k=1/part-00000.csv");
    let sample = || DirectorySchema::read_sample(&target, &file, false, &sandbox);
    let read = sample().expect("committed");
    let fits = || read.check_append(&target, &sandbox, &BTreeSet::new()).is_ok();
    assert!(fits());

    let entry = target.join(JOURNAL).join("begin-1");
    fs::create_dir_all(target.join(JOURNAL)).expect("created");
    fs::write(&entry, r#"{"add":["k=1/part-00000.csv"],"remove":[]}"#).expect("written");
    assert!(sample().is_none());
    fs::remove_file(entry).expect("removed");

    write(&target, IfExists::ReplacePartitions, None, &[("k=1", "new")]).expect("replaces");
    assert!(fits());
    write(&target, IfExists::Overwrite, None, &[("other=1", "new")]).expect("overwrites");
    assert!(!fits());
}
