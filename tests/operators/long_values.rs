//! A batch of long values has few rows, so that a scan fits into a small memory limit.

use std::fmt::Write;

use crate::cli::one_shot::swath;
use crate::support::with_slashes;

const ROW_COUNT: usize = 3000;

#[test]
fn values_of_64_kb_are_scanned_in_less_memory_than_all_of_them_take() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = |extension: &str| with_slashes(directory.path().join(format!("long.{extension}")));
    let padding = "x".repeat(64 << 10);
    let mut text = String::from("id,v\n");
    for id in 0..ROW_COUNT {
        writeln!(text, "{id},{padding}{id}").expect("a row");
    }
    std::fs::write(path("csv"), text).expect("a file");
    let run = swath(&[&format!("COPY (FROM '{}') TO '{}'", path("csv"), path("parquet"))]);
    assert_eq!(run.code, 0, "{}", run.stderr);

    for extension in ["csv", "parquet"] {
        // A Parquet scan evaluates the first filter itself, but not the second.
        for filter in ["id % 10 > 0", "id % 10 + random() >= 1"] {
            let sql = format!(
                "SELECT count(*) AS n, min(length(upper(v))) AS shortest FROM '{}' WHERE {filter}",
                path(extension)
            );
            let run = swath(&["--threads", "2", "--memory", "180MB", "--format", "csv", &sql]);
            assert_eq!(run.stdout, "n,shortest\n2700,65537\n", "{sql}: {}", run.stderr);
        }
    }
}
