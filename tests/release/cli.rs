//! The documented flags, subcommands, dot-commands, settings, exit codes and JSON keys of a release.

use serde_json::Value;

use super::{fixtures, run, stdout};

/// Each entry is split at spaces and put before a query of a CSV file.
const FLAGS: &[&str] = &[
    "-c FROM'a.csv' --command FROM'a.csv' -f a.sql --file a.sql -P a=1 --param b=2",
    "-o out.csv",
    "--output out.parquet",
    "--timer --trace-requests -q --max-rows 4 --no-header --null - --no-cache --no-rc",
    "--quiet --memory 1GB --threads 2 --timeout 5m --max-scan-bytes 1GB",
    "--spill-dir . --allow-dir . --explain-html plan.html --every 1s",
    "--notes text --color auto --progress auto --reuse",
    "--notes json --color always --progress never",
    "--color never --progress json -o out.json",
    "--csv-delim , --csv-quote \" --csv-escape \\ --csv-comment # --csv-header true --csv-skip 0",
    "--csv-encoding utf-8 --csv-names x,y --csv-nullstr NA --csv-decimal . --csv-thousands _",
    "--csv-units $ --csv-dateformat %d/%m/%Y --csv-timestampformat %d/%m/%YT%H:%M:%S",
    "--csv-all-varchar true --csv-ragged pad --csv-strict false --csv-schema first",
    "--csv-on-error reject --csv-max-rejects 5 --csv-max-line-size 1000 --csv-sample-size 100",
    "--csv-types a=VARCHAR",
    "--csv-columns a=VARCHAR,b=BIGINT",
];

const FORMATS: &str = "table box csv tsv json jsonl markdown arrow parquet line html insert";

const SUBCOMMANDS: &[&str] = &[
    "schema a.csv",
    "head a.csv",
    "summarize a.csv",
    "files a.csv",
    "sniff a.csv",
    "check a.csv",
    "convert a.csv a.parquet",
    "cache stats",
    "cache clear",
    "completions bash",
    "completions zsh",
    "completions fish",
    "man",
    "cluster key cluster.key",
    "-h",
    "--help",
    "-V",
    "--version",
    // These wait or need a cluster. An unknown flag before --help is still an error.
    "watch --every 1s --help",
    "--cluster df://127.0.0.1:1 --cluster-key k --verify-local 0.5 --help",
    "scheduler --listen 127.0.0.1:0 --advertise h --jobs j --allow-dir . --cluster-key k --log info \
     --help",
    "executor --scheduler h:1 --listen 127.0.0.1 --port 1 --advertise h --name n \
     --cores 1 --memory 1GB --work-dir . --allow-dir . --cluster-key k --log info \
     --help",
    "cluster up --executors 1 --port 1 --jobs j --cores 1 --memory 1GB --work-dir . --allow-dir . \
     --cluster-key k --help",
    "submit SQL -o a.csv --cluster h:1 --cluster-key k --help",
    "submit SQL --output a.csv --help",
    "jobs --cluster h:1 --cluster-key k --help",
    "job 1 --wait --format csv --cluster h:1 --cluster-key k --help",
    "job 1 --cancel --help",
];

const DOT_COMMANDS: &str = ".schema .files .partitions .sniff .check .tables .functions .last \
    .chart .notes .mode .output .once .rows .headers .nullvalue .pager .timer .explain .watch \
    .connect .print .shell .edit .read .import .set .cd .keys .colors .help .quit .exit";

const SETTINGS: &str = "SET swath.column_cache = off; SET swath.frugal = on; \
    SET swath.max_scan_bytes = '1GB'; SET swath.planning_limit = '1min'; \
    SET swath.repeatable = on; SET swath.reuse = off";

fn scratch() -> tempfile::TempDir {
    let dir = fixtures();
    std::fs::write(dir.path().join("a.csv"), "a,b\n1,2\n").expect("written");
    std::fs::write(dir.path().join("a.sql"), "SELECT 1;").expect("written");
    dir
}

#[test]
fn flags_and_subcommands_are_accepted() {
    let dir = scratch();
    for flags in FLAGS {
        stdout(dir.path(), &flags.split(' ').chain(["FROM 'a.csv'"]).collect::<Vec<_>>());
    }
    for format in FORMATS.split(' ') {
        stdout(dir.path(), &["--format", format, "FROM 'a.csv'"]);
    }
    for args in SUBCOMMANDS {
        stdout(dir.path(), &args.split(' ').collect::<Vec<_>>());
    }
    assert_eq!(run(dir.path(), &["scheduler", "--unknown", "--help"]).status.code(), Some(2));
}

#[test]
fn dot_commands_and_settings_are_accepted() {
    let dir = scratch();
    let help = stdout(dir.path(), &[".help"]);
    for command in DOT_COMMANDS.split(' ') {
        assert!(help.split_whitespace().any(|word| word == command), "{command}");
    }
    stdout(dir.path(), &[SETTINGS]);
}

#[test]
fn exit_codes_are_unchanged() {
    let dir = scratch();
    let code = |args: &[&str]| run(dir.path(), args).status.code();
    assert_eq!(code(&["SELECT missing FROM 'a.csv'"]), Some(1));
    assert_eq!(code(&["--threads", "many", "SELECT 1"]), Some(2));
    assert_eq!(code(&["SELECT 'x'::INTEGER"]), Some(3));
    assert_eq!(code(&["--max-scan-bytes", "1", "FROM 'a.csv'"]), Some(4));
}

#[test]
fn json_output_keeps_its_keys() {
    let dir = scratch();
    let check = |json: &Value, keys: &str| {
        keys.split(' ').for_each(|key| assert!(json.get(key).is_some(), "{key} in {json}"));
    };
    let stderr = |sql| {
        let output = run(dir.path(), &["--notes", "json", sql]);
        serde_json::from_slice::<Value>(&output.stderr).expect("JSON")
    };
    check(
        &stderr("FROM 'a.csv'"),
        "notes rows seconds rows_read bytes_read bytes_in_memory files_read files_reused \
         files_total partitions_read partitions_total",
    );
    check(&stderr("SELECT missing FROM 'a.csv'"), "error place hints");
    let sql = "EXPLAIN (ANALYZE, FORMAT json) SELECT a, count(*) FROM 'a.csv' GROUP BY a";
    let plan: Value = serde_json::from_str(&stdout(dir.path(), &[sql])).expect("JSON");
    check(&plan["run"], "seconds memory_bytes");
    let stage = &plan["stages"][0];
    check(stage, "id task_count inputs scans pipelines exchange measured");
    check(&stage["scans"][0], "format location file_count file_total len_bytes columns");
    check(&stage["measured"], "task_done_count row_count work_seconds read_bytes spilled_bytes");
}
