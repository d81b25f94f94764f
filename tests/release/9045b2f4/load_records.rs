//! Files that the release loaded with COPY INTO are not loaded again, into a directory or a Delta
//! table.
//!
//! Each record has an object and a local file. The object has the same URL and ETag everywhere, so
//! it is tested on the fixtures as they are. The local file is recorded by its absolute path, so
//! its entry is replaced by the one that the release would write for a scratch directory.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use swath::object_store::memory::InMemory;
use swath::object_store::{ObjectStoreExt, PutPayload};
use swath::{Engine, Result};

use super::{error_code, fixtures, query};
use crate::support::with_slashes;

const TARGETS: [&str; 2] = ["lake", "delta"];
const ROWS: &str = "1,007,2024-01-01|2,x,2024-01-02|3,y,2024-01-02";

fn rows(dir: &Path, target: &str) -> String {
    query(dir, &format!("SELECT id, code, day FROM '{target}' ORDER BY id"))
}

/// Checks loads from a bucket that has the recorded object.
fn check_object(dir: &Path, target: &str) -> Result<()> {
    let store = Arc::new(InMemory::new());
    let put = |key: &str, text: &'static str| {
        futures::executor::block_on(store.put(&key.into(), PutPayload::from(text))).expect("stored")
    };
    let recorded = "id,code,day\n1,007,2024-01-01\n2,x,2024-01-02\n";
    assert_eq!(put("raw/a.csv", recorded).e_tag.as_deref(), Some("0"), "the recorded ETag");
    let engine = Engine::builder().object_store("s3://release", store.clone()).build()?;
    let sql = format!("COPY INTO '{}' FROM 's3://release/raw'", with_slashes(dir.join(target)));
    let load = || engine.query(&sql).map(|answer| answer.rows_affected());

    assert_eq!(load()?, Some(0), "{target}");
    assert_eq!(rows(dir, target), ROWS);
    put("raw/c.csv", "id,code,day\n4,08,2024-01-01\n");
    assert_eq!((load()?, load()?), (Some(1), Some(0)), "{target}");
    put("raw/a.csv", "id,code,day\n5,z,2024-01-01\n");
    assert!(load().is_err(), "the object has changed since it was loaded into {target}");
    assert_eq!(rows(dir, target), format!("{ROWS}|4,08,2024-01-01"));
    Ok(())
}

#[test]
fn a_recorded_object_is_not_loaded_again() -> Result<()> {
    let fixtures = fixtures();
    TARGETS.into_iter().try_for_each(|target| check_object(fixtures.path(), target))
}

#[test]
fn a_delta_checkpoint_has_the_record() -> Result<()> {
    let fixtures = fixtures();
    let dir = fixtures.path();
    for version in 0..2 {
        fs::remove_file(dir.join(format!("delta/_delta_log/{version:020}.json")))
            .expect("a commit");
    }
    check_object(dir, "delta")
}

#[test]
fn a_delta_table_enforces_its_constraint() {
    assert_eq!(error_code(fixtures().path(), "UPDATE 'delta' SET id = 0"), "check_violation");
}

#[cfg(unix)]
mod local {
    use std::time::{Duration, UNIX_EPOCH};

    use base64::Engine as _;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use twox_hash::XxHash64;

    use super::{Path, ROWS, TARGETS, error_code, fixtures, fs, query, rows};

    const RECORDED_PATH: &str = "/tmp/swath-release/b.csv";
    const CONTENT: &str = "id,code,day\n3,y,2024-01-02\n";
    const MODIFIED: Duration = Duration::from_secs(1_700_000_000);

    /// The entry that the release writes for the file at a path. This is deliberately a copy of its
    /// encoding, which the fixtures confirm.
    fn entry(path: &Path) -> String {
        let address = path.as_os_str().as_encoded_bytes();
        let version = format!("{} {}", CONTENT.len(), MODIFIED.as_nanos());
        let hashes = [(0, address), (1, address), (0, version.as_bytes())];
        let hashes = hashes.map(|(seed, bytes)| XxHash64::oneshot(seed, bytes).to_le_bytes());
        URL_SAFE_NO_PAD.encode(hashes.concat())
    }

    /// Creates the recorded file in `raw/`, and makes both records refer to it there.
    fn restore_file(dir: &Path) {
        let path = dir.canonicalize().expect("a directory").join("raw/b.csv");
        fs::create_dir(dir.join("raw")).expect("a directory");
        fs::write(&path, CONTENT).expect("written");
        let file = fs::File::options().write(true).open(&path).expect("a file");
        file.set_modified(UNIX_EPOCH + MODIFIED).expect("a time");

        let (old, new) = (entry(Path::new(RECORDED_PATH)), entry(&path));
        let record = dir.join("lake/.swath/loaded");
        fs::rename(record.join(&old), record.join(&new)).expect("the record has the entry");
        let commit = dir.join("delta/_delta_log/00000000000000000003.json");
        let actions = fs::read_to_string(&commit).expect("a commit");
        assert!(actions.contains(&old), "the commit has the entry");
        fs::write(commit, actions.replace(&old, &new)).expect("written");
    }

    #[test]
    fn a_recorded_file_is_not_loaded_again() {
        for target in TARGETS {
            let fixtures = fixtures();
            let (dir, load) = (fixtures.path(), format!("COPY INTO '{target}' FROM 'raw'"));
            restore_file(dir);
            query(dir, &load);
            assert_eq!(rows(dir, target), ROWS);
            fs::write(dir.join("raw/c.csv"), "id,code,day\n4,08,2024-01-01\n").expect("written");
            query(dir, &load);
            fs::write(dir.join("raw/b.csv"), "id,code,day\n55,z,2024-01-01\n").expect("written");
            assert_eq!(error_code(dir, &load), "data_exception", "the file has changed");
            assert_eq!(rows(dir, target), format!("{ROWS}|4,08,2024-01-01"));
        }
    }
}
