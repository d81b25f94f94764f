//! A commit to two locations that was killed is finished or undone, by whatever opens one of them.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use super::{FIXTURES, outcome};
use crate::support::scratch_copy;

/// The directory of each pair, with its source and its target.
const PAIRS: [(&str, [&str; 2]); 3] = [
    ("delta-delta", ["'source'", "'target'"]),
    ("directory-delta", ["'source'", "'target'"]),
    ("catalog-directory", ["source", "'target'"]),
];

/// Recovery compares the files that a commit replaced with its record. Git keeps no file times.
fn restore_times(directory: &Path) {
    for entry in fs::read_dir(directory.join(".swath")).into_iter().flatten().flatten() {
        if !entry.file_name().to_string_lossy().starts_with("begin-") {
            continue;
        }
        let record: serde_json::Value =
            serde_json::from_slice(&fs::read(entry.path()).expect("a record")).expect("JSON");
        for (name, stamp) in record["stamps"].as_object().into_iter().flatten() {
            let modified: Duration = serde_json::from_value(stamp[1].clone()).expect("a time");
            let file = File::options().write(true).open(directory.join(name)).expect("a file");
            file.set_modified(UNIX_EPOCH + modified).expect("a time");
        }
    }
}

/// `expected` has the IDs that the source and the target must have after recovery.
fn check_recovery(state: &str, expected: [&str; 2]) {
    for (pair, tables) in PAIRS {
        for (first, starts_with_a_write) in [(0, false), (1, false), (0, true), (1, true)] {
            let dir = scratch_copy(&format!("{FIXTURES}/{state}/{pair}"));
            restore_times(&dir.path().join("source"));
            let mut expected = expected.map(String::from);
            if starts_with_a_write {
                let sql = format!("INSERT INTO {} VALUES (30, 0)", tables[first]);
                assert_eq!(outcome(dir.path(), &sql), "1", "{pair}: {sql}");
                expected[first] += "|30";
            }
            for idx in [first, 1 - first] {
                let sql = format!("SELECT id FROM {} ORDER BY id", tables[idx]);
                assert_eq!(outcome(dir.path(), &sql), expected[idx], "{pair}: {sql}");
            }
        }
    }
}

#[test]
fn a_commit_without_a_decision_is_undone() {
    check_recovery("prepared", ["1|2|3|10", "20"]);
}

#[test]
fn a_decided_commit_is_finished() {
    check_recovery("decided", ["10", "1|2|3|20"]);
}
