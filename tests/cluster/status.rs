//! What an operator sees of a cluster, and the limits that keep its executors alive.

use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use super::statements::Part;
use crate::cli::one_shot::swath;
use crate::support::isolated_swath;

/// The exit code and the output of `swath cluster status --json`.
fn status(address: &str) -> (i32, Value) {
    let run = swath(&["cluster", "status", "--json", "--cluster", address]);
    (run.code, serde_json::from_str(&run.stdout).expect(&run.stderr))
}

#[test]
fn the_status_lists_executors_and_statements_and_fails_without_them() {
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let (code, empty) = status(&address);
    assert_eq!((code, empty["executors"].as_array().map(Vec::len)), (3, Some(0)));

    let flags = ["--name", "first", "--cores", "1", "--memory", "300MB"];
    let (mut executor, _) =
        Part::start(&[&["executor", "--scheduler", &address], &flags[..]].concat());
    let (code, idle) = status(&address);
    let process = &idle["executors"][0]["process"];
    assert_eq!((code, &process["version"]), (0, &idle["version"]), "{idle}");
    assert_eq!(process["memory_limit_bytes"], 300_000_000);
    let text = swath(&["cluster", "status", "--cluster", &address]).stdout;
    assert!(text.contains("executor first at 127.0.0.1:") && text.contains(", 1 core,"), "{text}");

    let endless = "SELECT max(i % amount) FROM 'testdata/sales', range(1000000000000) r(i)";
    let client = isolated_swath()
        .args(["--cluster", &address, &format!("SELECT 1;\n{endless}")])
        .stdout(Stdio::null())
        .spawn();
    let _client = Part(client.expect("it starts"));
    let deadline = Instant::now() + Duration::from_secs(120);
    let job = loop {
        let job = status(&address).1["jobs"][0].clone();
        if job["statement"] == endless {
            break job;
        }
        assert!(Instant::now() < deadline, "{job}");
    };
    assert!(job["stages"][0]["partition_count"].as_u64() > Some(0), "{job}");

    executor.0.kill().expect("it runs");
    executor.0.wait().expect("it ends");
    assert_eq!(status(&address).0, 3);
}

#[test]
fn an_oversized_value_fails_its_statement_and_no_executor() {
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let _executor = Part::start(&["executor", "--scheduler", &address, "--memory", "200MB"]);
    for value in [
        "length(repeat(region, 100000000))",
        "length(lpad(region, 100000000, 'x'))",
        "len(range(100000000 + year))",
    ] {
        let sql = format!("SELECT max({value}) FROM 'testdata/sales'");
        let run = swath(&["--cluster", &address, &sql]);
        assert!(run.code == 4 && run.stderr.contains("limit of 200 MB"), "{sql}: {}", run.stderr);
    }
    assert_eq!(status(&address).0, 0);
}

#[test]
fn an_executor_leaves_a_long_kernel_when_its_job_is_canceled() {
    let (_scheduler, address) = Part::start(&["scheduler", "--listen", "127.0.0.1:0"]);
    let _executor = Part::start(&["executor", "--scheduler", &address, "--cores", "1"]);
    let sql = "SELECT max(levenshtein(repeat(region, 100000), repeat('xy', 500000)))
               FROM 'testdata/sales'";
    let run = swath(&["--cluster", &address, "--timeout", "5s", sql]);
    assert_ne!(run.code, 0, "{}", run.stdout);
    let deadline = Instant::now() + Duration::from_secs(120);
    while status(&address).1["executors"][0]["process"]["task_count"] != 0 {
        assert!(Instant::now() < deadline, "the task still runs");
        std::thread::sleep(Duration::from_millis(200));
    }
}
