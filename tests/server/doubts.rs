//! Each kind of doubt against each use of a file, in each front end. The options of every error are
//! followed.

use std::fs;
use std::path::Path;

use sqllogictest::{DB, DBOutput};
use swath::{Engine, EngineBuilder, ErrorCode};

use super::{flight, postgres, start};
use crate::cluster::statements::on_cluster;
use crate::slt::{ColumnType, Failed, rows_of};
use crate::support::{isolated_swath, with_slashes};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Use {
    Listing,
    Filter,
    Order,
    Aggregate,
    Write,
    OtherColumn,
}

use Use::{Aggregate, Filter, Listing, Order, OtherColumn, Write};

const USES: [Use; 6] = [Listing, Filter, Order, Aggregate, Write, OtherColumn];
const USES_OF_A_COLUMN: &[Use] = &[Filter, Order, Aggregate, Write];
const USES_OF_A_FILE: &[Use] = &[Filter, Order, Aggregate, Write, OtherColumn];

/// A file with the columns `item` and `n`. Only `n` can be in doubt by itself.
struct Case {
    name: &'static str,
    text: &'static str,
    /// What the error says.
    cause: &'static str,
    stopped: &'static [Use],
    /// An aggregate, and its value for each option that the error offers.
    aggregate: &'static str,
    readings: &'static [&'static str],
}

const CASES: &[Case] = &[
    Case {
        name: "periods.csv",
        text: "item;n\npen;1.250\nink;980\npad;2.400\n",
        cause: "can separate thousands or decimals",
        stopped: USES_OF_A_COLUMN,
        aggregate: "round(sum(n))::BIGINT",
        readings: &["4630", "984"],
    },
    Case {
        name: "subtotal.csv",
        text: "item,n\npen,4\nink,6\nSubtotal,10\npad,5\n",
        cause: "looks like a total",
        stopped: &[Aggregate, Write],
        aggregate: "sum(n)",
        readings: &["15", "25"],
    },
    Case {
        name: "unlabeled.csv",
        text: "item,n\npen,1210\nink,3425\npad,2998\n,7633\n",
        cause: "looks like a total",
        stopped: &[Aggregate, Write],
        aggregate: "sum(n)",
        readings: &["7633", "15266"],
    },
    Case {
        name: "stacked.csv",
        text: "item,n\npen,10\nink,20\npad,5\n\nperson,age\nAna,41\nBo,37\n",
        cause: "starts another table",
        stopped: USES_OF_A_FILE,
        aggregate: "count(*)",
        readings: &["3", "2", "6"],
    },
    Case {
        name: "quote.csv",
        text: "item,size,n\nnail,\"2 inch,4\nscrew,3 inch,6\nbolt,4 inch,1\nrod,5 inch\",2\npin,1 inch,9\n",
        cause: "each of which looks like a row",
        stopped: USES_OF_A_FILE,
        aggregate: "count(*)",
        readings: &["5", "2"],
    },
];

impl Case {
    fn statement(&self, how: Use, source: &str, target: &Path) -> String {
        match how {
            Listing => format!("FROM {source} LIMIT 100"),
            Filter => format!("SELECT item FROM {source} WHERE n <> '1'"),
            Order => format!("SELECT item FROM {source} ORDER BY TRY_CAST(n AS DOUBLE)"),
            Aggregate => format!("SELECT {} AS result FROM {source}", self.aggregate),
            Write => format!("COPY (FROM {source}) TO '{}'", with_slashes(target)),
            OtherColumn => format!("SELECT item FROM {source} WHERE item <> 'ink' ORDER BY item"),
        }
    }
}

/// The first value of the result, or the error with its hints.
type Outcome = Result<String, String>;

fn check_front_end(mut run: impl FnMut(&str) -> Outcome) {
    for case in CASES {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join(case.name);
        fs::write(&file, case.text).expect("written");
        let source = format!("'{}'", with_slashes(&file));
        let target = dir.path().join("copy.parquet");
        for how in USES {
            let sql = case.statement(how, &source, &target);
            let outcome = run(&sql);
            if !case.stopped.contains(&how) {
                outcome.expect(&sql);
                continue;
            }
            let error = outcome.expect_err(&sql);
            assert!(error.contains(case.cause) && error.contains(case.name), "{sql}: {error}");
            assert!(!target.exists(), "{sql}");
            let calls = list_offered_calls(&error);
            assert_eq!(calls.len(), case.readings.len(), "{sql}: {error}");
            for (call, expected) in calls.into_iter().zip(case.readings) {
                if how == Aggregate {
                    let sql = case.statement(how, call, &target);
                    assert_eq!(run(&sql).expect(&sql), *expected, "{sql}");
                } else if how == Write {
                    let sql = case.statement(how, call, &target);
                    run(&sql).expect(&sql);
                    let written = format!("'{}'", with_slashes(&target));
                    let sql = case.statement(Aggregate, &written, &target);
                    assert_eq!(run(&sql).expect(&sql), *expected, "{call}");
                    fs::remove_file(&target).expect("removed");
                }
            }
        }
    }
}

fn list_offered_calls(error: &str) -> Vec<&str> {
    let hints = error.lines().filter(|line| line.starts_with("hint: "));
    hints.filter_map(|hint| Some(&hint[hint.find("read_csv(")?..])).collect()
}

fn first_value(rows: &[Vec<String>]) -> String {
    rows.first().and_then(|row| row.first()).cloned().unwrap_or_default()
}

fn check_library(builder: EngineBuilder) {
    let session = builder.build().expect("an engine").session();
    check_front_end(|sql| match session.query(sql) {
        Ok(answer) => Ok(first_value(&rows_of(answer.batches()))),
        Err(error) => {
            assert_eq!(error.code(), ErrorCode::AmbiguousInput, "{sql}: {error}");
            Err(error.to_string())
        }
    });
}

fn check_client(mut client: impl DB<Error = Failed, ColumnType = ColumnType>) {
    check_front_end(|sql| match client.run(sql).map_err(|failed| failed.0)? {
        DBOutput::Rows { rows, .. } => Ok(first_value(&rows)),
        _ => Ok(String::new()),
    });
}

#[test]
fn in_the_library() {
    check_library(Engine::builder());
}

#[test]
fn on_a_cluster() {
    check_library(on_cluster(Engine::builder()).expect("an address"));
}

#[test]
fn in_the_program() {
    check_front_end(|sql| {
        let output = isolated_swath().args(["--format", "csv", sql]).output().expect("runs");
        let rows = String::from_utf8_lossy(&output.stdout);
        if output.status.success() {
            return Ok(rows.lines().nth(1).unwrap_or_default().to_string());
        }
        assert!(rows.lines().count() <= 1, "{sql}: {rows}");
        Err(String::from_utf8_lossy(&output.stderr).into_owned())
    });
}

#[test]
fn in_a_client_of_postgresql() {
    let server = start(Engine::builder());
    check_client(postgres::Client::connect(&server));
}

#[test]
fn in_a_client_of_flight() {
    let server = start(Engine::builder());
    check_client(flight::Client::connect(&server));
}
