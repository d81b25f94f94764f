//! Datasets and job queues that a release wrote open unchanged and accept writes.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, Stdio};

use super::{command, fixtures, stdout};

fn rows(dir: &Path) -> String {
    let sql = "SELECT year, region, amount FROM 'sales' ORDER BY ALL";
    stdout(dir, &["--format", "csv", "--no-header", sql]).replace('\n', " ")
}

fn write(dir: &Path, row: &str, options: &str) {
    let query = format!("SELECT * FROM (VALUES ({row})) t(year, region, amount)");
    stdout(dir, &[&format!("COPY ({query}) TO 'sales' (PARTITION_BY (year, region), {options})")]);
}

fn directory_count(path: &Path) -> usize {
    std::fs::read_dir(path).expect("a partition").count()
}

const STORED: &str =
    "2023,north,1.50 2024,Zürich,4.00 2024,south,2.25 2024,south,8.00 2025,west,9.99";

#[test]
fn a_dataset_opens_and_remembers_its_batches() {
    let dir = fixtures();
    assert_eq!(rows(dir.path()), STORED);
    write(dir.path(), "2025, 'west', 9.99", "APPEND, BATCH 'day 1'");
    assert_eq!(rows(dir.path()), STORED, "the batch was already committed");
    write(dir.path(), "2026, 'west', 1.01", "APPEND, BATCH 'day 2'");
    assert_eq!(rows(dir.path()), format!("{STORED} 2026,west,1.01"));
}

#[test]
fn a_dataset_accepts_writes_into_its_partitions() {
    let dir = fixtures();
    write(dir.path(), "2024, 'Zürich', 5.00", "APPEND");
    stdout(
        dir.path(),
        &["INSERT INTO 'sales' (year, region, amount) VALUES (2023, 'north', 3.00)"],
    );
    write(dir.path(), "2024, 'south', 7.00", "REPLACE_PARTITIONS");
    assert_eq!(
        rows(dir.path()),
        "2023,north,1.50 2023,north,3.00 2024,Zürich,4.00 2024,Zürich,5.00 2024,south,7.00 \
         2025,west,9.99"
    );
    assert_eq!(directory_count(&dir.path().join("sales/year=2024")), 2, "no partition is doubled");
}

/// A server, scheduler or executor, stopped when dropped.
pub(super) struct Server(Child);

impl Server {
    /// Returns the server and the address that it prints.
    pub(super) fn start(dir: &Path, args: &[&str]) -> (Server, String) {
        let (server, line) = Server::spawn(dir, args);
        let address = line.split_whitespace().nth(1).expect("an address");
        (server, address.trim_start_matches("df://").to_string())
    }

    /// Returns the server and the first line that it prints.
    pub(super) fn spawn(dir: &Path, args: &[&str]) -> (Server, String) {
        let mut server = Server(command(dir, args).stdout(Stdio::piped()).spawn().expect("starts"));
        let mut line = String::new();
        BufReader::new(server.0.stdout.take().expect("a pipe"))
            .read_line(&mut line)
            .expect("a line");
        (server, line)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The queue holds one job each that is done, failed, running and queued.
#[test]
fn a_job_queue_resumes_and_accepts_jobs() {
    let fixtures = fixtures();
    let dir = fixtures.path();
    let (_scheduler, address) =
        Server::start(dir, &["scheduler", "--listen", "127.0.0.1:0", "--jobs", "jobs"]);
    let _executor = Server::start(dir, &["executor", "--scheduler", &address, "--cores", "1"]);
    let client = |args: &[&str]| stdout(dir, &[args, &["--cluster", &address]].concat());
    let result = |id| client(&["job", id, "--wait", "--format", "csv"]);
    assert_eq!(result("1"), "year,total\n2023,1.50\n2024,14.25\n2025,9.99");
    assert!(client(&["jobs"]).contains("2  failed"));
    assert_eq!(result("3"), "n\n5");
    assert_eq!(result("4"), "latest\n2025");
    assert_eq!(client(&["submit", "SELECT min(year) AS first FROM 'sales'"]), "5");
    assert_eq!(result("5"), "first\n2023");
}
