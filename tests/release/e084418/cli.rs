//! The flags, subcommands, dot-commands, settings, options and JSON keys that the release added.

use serde_json::Value;

use crate::release::{command, run, stdout};

/// Each entry is split at spaces and put before a query of a CSV file.
const FLAGS: &[&str] = &[
    "--catalog catalog --notes off",
    "--format csv --escape-formulas --csv-skip-footer 0 --csv-normalize-names true",
    "--format xlsx -o out.xlsx",
    "-csv -json -markdown -line -html -box -jsonlines -column -table",
    "--csv --json --markdown --line --html --box --jsonlines --column --table",
    "-noheader -header -nullvalue - -s FROM'a.csv' -no-init -batch -bail",
];

const SUBCOMMANDS: &[&str] = &[
    "compact orders --dry-run --target-size 64MB",
    "completions elvish",
    "completions powershell",
    "-version",
    // These wait. An unknown flag before --help is still an error.
    "serve dir --listen 127.0.0.1:0 --flight 127.0.0.1:0 --catalog c --allow-dir . --allow-writes \
     --users u --tls-cert c --tls-key k --cluster h:1 --cluster-key k -q --help",
    "serve --allow-plaintext --max-connections 1 --max-running 1 --max-queued 1 \
     --max-message-size 1MB --timeout 1s --login-timeout 1s --idle-timeout 1s --drain-timeout 1s \
     --memory 1GB --statement-memory 1GB --max-scan-bytes 1GB --threads 1 --spill-dir . \
     --no-cache --quiet --help",
    "serve --hash-password --help",
    "--catalog c --cluster h:1 --allow-dir . serve --users u --help",
];

const DOT_COMMANDS: &str = r".open catalog|.maxwidth 80|.databases|.header on|.maxrows 5|.show|
    .system true|.mode duckbox|.mode column|.mode jsonlines|.mode tabs|
    \! true|\echo a|\?|\d|\df abs|\dt|\i a.sql|\l|\o|\timing on|\q";

const STATEMENTS: &[&str] = &[
    "SET swath.default_order = 'desc'; SET swath.default_null_order = 'nulls_first'",
    "SET default_order = 'asc'; SET default_null_order = 'postgres'",
    "SET TimeZone = 'Europe/Berlin'; SET VARIABLE minimum = 1",
    "FROM read_csv('a.csv', skip_footer => 0, normalize_names => true, hive_types_autocast => true)",
    "COPY (FROM 'a.csv') TO 'b.csv' (ESCAPE_FORMULAS true)",
    "COPY (FROM 'a.csv') TO 'a.xlsx'; FROM read_xlsx('a.xlsx', sheet => 1, range => 'A1:B2')",
    "FROM delta_scan('orders', version => 0)",
    "FROM delta_scan('orders', timestamp => '2100-01-01 12:00:00')",
    "FROM read_parquet('orders', ignore_table_log => true)",
];

fn scratch() -> tempfile::TempDir {
    let dir = super::fixtures();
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
    for args in SUBCOMMANDS {
        stdout(dir.path(), &args.split(' ').collect::<Vec<_>>());
    }
    assert_eq!(run(dir.path(), &["serve", "--unknown", "--help"]).status.code(), Some(2));
    let output = command(dir.path(), &["FROM customers"]).env("SWATH_CATALOG", "catalog").output();
    assert!(output.expect("swath runs").status.success());
}

#[test]
fn dot_commands_settings_and_options_are_accepted() {
    let dir = scratch();
    stdout(dir.path(), &DOT_COMMANDS.split('|').map(str::trim).collect::<Vec<_>>());
    assert!(!run(dir.path(), &[".show", ".unknown"]).status.success());
    for sql in STATEMENTS {
        stdout(dir.path(), &[sql]);
    }
}

#[test]
fn json_output_keeps_its_keys() {
    let dir = scratch();
    let check = |json: &Value, keys: &str| {
        keys.split(' ').for_each(|key| assert!(json.get(key).is_some(), "{key} in {json}"));
    };
    let first_row = |args: &[&str]| {
        let rows = stdout(dir.path(), &[&["--format", "json"][..], args].concat());
        serde_json::from_str::<Value>(&rows).expect("JSON")[0].take()
    };
    check(
        &first_row(&["compact", "orders", "--dry-run"]),
        "files_removed files_added bytes_removed bytes_added",
    );
    check(
        &first_row(&["FROM history('orders')"]),
        "version timestamp operation files_added files_removed parameters engine",
    );
    let report = run(dir.path(), &["--notes", "json", "compact", "orders", "--dry-run"]);
    let report: Value = serde_json::from_slice(&report.stderr).expect("JSON");
    check(&report["notes"][0], "kind message");
    // A line of `--progress json` appears only after a second.
    check(
        &serde_json::to_value(swath::Progress::default()).expect("JSON"),
        "seconds stages_done stage_count tasks_done task_count rows_read bytes_read bytes_total \
         file_count partition_count partition_total memory_bytes spilled_bytes",
    );
}
