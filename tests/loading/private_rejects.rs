//! Rejected rows are as private as their table and their source.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::FORMATS;
use crate::support::isolated_swath;

/// What the group and others may do.
fn shared_bits(path: &Path) -> u32 {
    fs::metadata(path).expect("it exists").permissions().mode() & 0o077
}

/// Loads a file with an invalid row, after giving `restricted` a mode. The group and others must
/// then have lost exactly the bits `denied`.
fn check(create: &str, target: &str, restricted: &str, mode: u32, denied: u32) {
    let scratch = tempfile::tempdir().expect("a directory");
    let dir = scratch.path();
    let run = |sql: &str| {
        let output = isolated_swath().args(["--catalog", "shop", sql]).current_dir(dir).output();
        let output = output.expect("it runs");
        assert!(output.status.success(), "{sql}: {}", String::from_utf8_lossy(&output.stderr));
    };
    run(create);
    fs::create_dir(dir.join("raw")).expect("created");
    fs::write(dir.join("raw/a.csv"), "id,code\n1,x\nbad,y\n").expect("written");
    let usual = shared_bits(&dir.join("raw/a.csv"));
    fs::set_permissions(dir.join(restricted), fs::Permissions::from_mode(mode)).expect("a mode");
    run(&format!("COPY INTO {target} FROM 'raw' (ON_ERROR 'reject', ON_UNRECORDED 'load')"));
    let mut files = fs::read_dir(dir.join("lake_rejects")).expect("rejected rows");
    let file = files.next().expect("a file").expect("a file").path();
    assert_eq!(shared_bits(&file), usual & !denied, "{create}: {restricted} has {mode:o}");
}

#[test]
fn rejected_rows_are_readable_only_by_readers_of_the_table_and_the_source() {
    for format in FORMATS {
        let create = format!("COPY (SELECT 0 AS id, 'z' AS code) TO 'lake/' (FORMAT {format})");
        check(&create, "'lake'", "lake", 0o700, 0o077);
    }
    let create = "COPY (SELECT 0 AS id, 'z' AS code) TO 'lake/' (FORMAT parquet)";
    for (restricted, mode, denied) in [
        ("lake", 0o755, 0),
        ("lake", 0o750, 0o007),
        ("lake/part-00000.parquet", 0o600, 0o077),
        ("raw", 0o700, 0o077),
        ("raw/a.csv", 0o600, 0o077),
    ] {
        check(create, "'lake'", restricted, mode, denied);
    }
    check("CREATE TABLE lake (id INTEGER, code VARCHAR)", "lake", "shop", 0o700, 0o077);
}
