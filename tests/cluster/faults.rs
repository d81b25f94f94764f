//! A fault of one process costs at most a statement: a full disk, exhausted memory, or a restart of
//! the scheduler. `benches/compare/cluster_recovery.py` and `cluster_hosts.py` try the faults that
//! are noticed only after a timeout.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use super::statements::Part;
use crate::cli::one_shot::{Run, swath};
use crate::support::CONFIG_HOME;

const REGIONS: &str =
    "SELECT region, count(*) AS n FROM 'testdata/sales' GROUP BY ALL ORDER BY ALL";

fn query(address: &str, sql: &str) -> Run {
    swath(&["--cluster", address, "--format", "csv", sql])
}

#[track_caller]
fn check_cluster_works(address: &str) {
    let run = query(address, REGIONS);
    assert_eq!(run.stdout, "region,n\neast,43\nnorth,41\nsouth,48\nwest,41\n", "{}", run.stderr);
    // A note would say that the statement started again, or ran on the client.
    assert_eq!((run.code, run.stderr.as_str()), (0, ""));
}

fn is_healthy(address: &str) -> bool {
    swath(&["cluster", "status", "--cluster", address]).code == 0
}

/// Starts an executor that can create files, but cannot write a byte to them.
fn start_executor_with_full_disk(address: &str, work_dir: &Path) -> Part {
    let mut command = Command::new("sh");
    command.env("XDG_CONFIG_HOME", CONFIG_HOME).env_remove("SWATH_CLUSTER_KEY");
    // Unless it is ignored, SIGXFSZ ends the process at its first write.
    command.args(["-c", r#"trap '' XFSZ; ulimit -f 0; exec "$0" "$@""#]);
    command.arg(env!("CARGO_BIN_EXE_swath"));
    command.args(["executor", "--scheduler", address, "--cores", "1", "--work-dir"]).arg(work_dir);
    Part::spawn(command).0
}

#[test]
fn a_full_disk_fails_a_statement_only_if_every_executor_has_one() {
    let work = tempfile::tempdir().expect("a directory");
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let _full = [0; 2].map(|_| start_executor_with_full_disk(&address, work.path()));
    let run = query(&address, REGIONS);
    assert_eq!(run.code, 4, "{}", run.stderr);
    for part in ["no space left in the work directory", "--work-dir"] {
        assert!(run.stderr.contains(part), "{part}: {}", run.stderr);
    }

    let _healthy = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    // The executor that polls first gets a task, so one statement might avoid the full disks.
    for _ in 0..3 {
        check_cluster_works(&address);
    }
}

#[test]
fn memory_outside_the_pool_fails_its_statement_and_no_executor() {
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let _executor =
        Part::start(&["executor", "--scheduler", &address, "--cores", "1", "--memory", "100MB"]);
    // Each argument fits the limit, and no operator counts what they take together.
    let arguments: Vec<String> =
        (400..412).map(|count| format!("repeat(repeat(region, 1000), {count})")).collect();
    let arguments = arguments.join(", ");
    let sql = format!("SELECT max(length(greatest({arguments}))) FROM 'testdata/sales'");
    let run = query(&address, &sql);
    assert_eq!(run.code, 4, "{}", run.stderr);
    assert!(run.stderr.contains("out of memory: executor 127.0.0.1:"), "{}", run.stderr);
    assert!(is_healthy(&address));
    check_cluster_works(&address);
}

#[test]
fn an_executor_outlives_a_restart_of_its_scheduler() {
    let (scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let _executor = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    check_cluster_works(&address);

    drop(scheduler);
    let (_scheduler, new_address) = Part::start(&["scheduler", "--listen", &address]);
    assert_eq!(new_address, address);
    let deadline = Instant::now() + Duration::from_secs(120);
    while !is_healthy(&address) {
        assert!(Instant::now() < deadline, "the executor has not registered again");
    }
    check_cluster_works(&address);
}
