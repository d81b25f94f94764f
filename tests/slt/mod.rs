//! Runs the files of `testdata/slt`. The server's tests run them through its two protocols.

mod column_type;
mod setting;

use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use sqllogictest::{DB, DBOutput, Runner, strict_column_validator};
use swath::{Engine, Session};
pub(crate) use swath_testing::rows_of;

pub(crate) use self::column_type::ColumnType;
pub(crate) use self::setting::Setting;
use crate::planning::readable::find_fault;

/// A join is shuffled unless one of its inputs has only a few rows.
const LOW_THRESHOLDS: [&str; 3] = [
    "SET swath.threshold_divisor = 1000000",
    "SET datafusion.optimizer.hash_join_single_partition_threshold = 128",
    "SET datafusion.optimizer.hash_join_single_partition_threshold_rows = 4",
];

const NO_SMALL_PLANS: &str = "SET swath.small_plan_bytes = 0";

struct Database {
    session: Session,
    setting: Setting,
}

impl Database {
    fn open(setting: Setting) -> Self {
        let builder = Engine::builder();
        let builder = match setting {
            Setting::OneThread => builder.threads(1),
            Setting::ManyTasks => builder.threads(16),
            Setting::PlainPlans => builder.plain_plans(true),
            Setting::SmallBatches => builder.batch_rows(7).threads(3),
            Setting::Cluster | Setting::ClusterLowThresholds => {
                crate::cluster::statements::on_cluster(builder).expect("an address")
            }
            Setting::Store => crate::stores::objects::with_store(builder),
            Setting::Frugal => builder.threads(3),
            _ => builder,
        };
        let session = builder.build().expect("an engine").session();
        let statements: &[&str] = match setting {
            Setting::Frugal => &["SET swath.frugal = on", NO_SMALL_PLANS],
            Setting::ClusterLowThresholds => &LOW_THRESHOLDS,
            Setting::ManyTasks | Setting::SmallBatches => &[NO_SMALL_PLANS],
            Setting::NoShortcuts => &["SET swath.plan_cache = off", NO_SMALL_PLANS],
            Setting::AllShortcuts => &["SET swath.small_plan_bytes = '1TB'"],
            _ => &[],
        };
        for sql in statements {
            session.query(sql).expect("a setting");
        }
        Database { session, setting }
    }

    /// The logical and the physical plan, or `None` if the statement has none.
    fn explain(&self, sql: &str, runs_all_rules: bool) -> Option<String> {
        let set = |is_on: bool| {
            let sql = format!("SET datafusion.optimizer.skip_failed_rules = {is_on}");
            self.session.query(&sql).expect("a setting");
        };
        set(runs_all_rules);
        let answer = self.session.query(&format!("EXPLAIN FORMAT INDENT {sql}"));
        set(false);
        Some(rows(&answer.ok()?).concat().join("\n"))
    }

    fn compare_plans(&self, sql: &str) -> Result<(), Failed> {
        let (expected, found) = (self.explain(sql, true), self.explain(sql, false));
        // Some plans differ each time, such as those with the current time.
        if found == expected || (0..8).any(|_| self.explain(sql, true) != expected) {
            return Ok(());
        }
        let [expected, found] = [expected, found].map(Option::unwrap_or_default);
        Err(Failed(format!("with all rules:\n{expected}\nwith triggers:\n{found}")))
    }
}

/// An error as people see it.
#[derive(Debug)]
pub(crate) struct Failed(pub(crate) String);

impl std::fmt::Display for Failed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Failed {}

impl DB for Database {
    type Error = Failed;
    type ColumnType = ColumnType;

    fn run(&mut self, sql: &str) -> Result<DBOutput<ColumnType>, Failed> {
        const HERE: &str = "'testdata/";
        const THERE: &str = "s3://test/";
        let writes = sql.contains("COPY") || sql.contains("INSERT");
        let from_a_store = self.setting == Setting::Store && !writes;
        let is_query = ["SELECT", "WITH", "FROM"].iter().any(|it| sql.starts_with(*it));
        let has_effect =
            ["nextval", "random", "UPDATE", "DELETE", "MERGE"].iter().any(|it| sql.contains(*it));
        if self.setting == Setting::AllShortcuts && is_query && !writes && !has_effect {
            drop(self.session.query(sql));
        }
        let answer = match from_a_store {
            true => self.session.query(&sql.replace(HERE, &format!("'{THERE}testdata/"))),
            false => self.session.query(sql),
        };
        let as_here = |text: String| if from_a_store { text.replace(THERE, "") } else { text };
        let answer = answer.map_err(|error| Failed(as_here(error.to_string())))?;
        if let Some(reason) = crate::cluster::statements::find_unlisted_fallback(&answer) {
            return Err(Failed(reason));
        }
        if answer.kind() == swath::AnswerKind::Done {
            return Ok(DBOutput::StatementComplete(0));
        }
        if is_query && self.setting == Setting::AllRules {
            self.compare_plans(sql)?;
        }
        if is_query && self.setting == Setting::Explained {
            find_fault(&self.session, sql).map_or(Ok(()), |fault| Err(Failed(fault)))?;
        }
        let types = ColumnType::of_columns(answer.schema());
        let rows = rows(&answer).into_iter();
        let rows = rows.map(|row| row.into_iter().map(as_here).collect()).collect();
        Ok(DBOutput::Rows { types, rows })
    }

    fn engine_name(&self) -> &str {
        "swath"
    }
}

/// The rows as text, as the CSV format shows them but with NULL spelled out.
pub(crate) fn rows(answer: &swath::Answer) -> Vec<Vec<String>> {
    rows_of(answer.batches())
}

pub(crate) fn files(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).expect("a folder of SQL files") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            found.extend(files(&path));
        } else if path.extension().is_some_and(|extension| extension == "slt") {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Runs the files of a setting, each on a connection of its own.
pub(crate) fn check_files<D>(setting: Setting, connect: impl Fn() -> D + Sync)
where
    D: DB<ColumnType = ColumnType> + Send + 'static,
{
    let files = Mutex::new(setting.files());
    let wrong = Mutex::new(Vec::new());
    let record_count = AtomicUsize::new(0);
    let next_file = || files.lock().expect("no panic").pop();
    let work = || {
        while let Some(file) = next_file() {
            let mut runner = Runner::new(|| std::future::ready(Ok(connect())));
            runner.with_column_validator(strict_column_validator);
            setting.labels().iter().for_each(|label| runner.add_label(label));
            for record in sqllogictest::parse_file(&file).expect("a valid file") {
                record_count.fetch_add(1, Ordering::Relaxed);
                // The clients of the server run their own runtimes, so this executor must not be one.
                if let Err(error) = pollster::block_on(runner.run_async(record)) {
                    let message = format!("{setting:?}: {}", error.display(false));
                    wrong.lock().expect("no panic").push(message);
                }
            }
        }
    };
    let thread_count = std::thread::available_parallelism().map_or(1, |it| it.get().min(4));
    std::thread::scope(|scope| (0..thread_count).for_each(|_| _ = scope.spawn(work)));
    // A selection by SWATH_SLT may have no file that this setting affects.
    let is_selected = std::env::var_os("SWATH_SLT").is_some();
    assert!(record_count.into_inner() > 0 || is_selected, "no SQL test ran");
    let wrong = wrong.into_inner().expect("no panic");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

fn check(setting: Setting) {
    check_files(setting, || Database::open(setting));
}

#[test]
fn defaults() {
    check(Setting::Defaults);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn one_thread() {
    check(Setting::OneThread);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn many_tasks() {
    check(Setting::ManyTasks);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn plain_plans() {
    check(Setting::PlainPlans);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn small_batches() {
    check(Setting::SmallBatches);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn on_a_cluster() {
    check(Setting::Cluster);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn on_a_cluster_with_low_thresholds() {
    check(Setting::ClusterLowThresholds);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn from_a_store() {
    check(Setting::Store);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn frugal_plans() {
    check(Setting::Frugal);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn triggers_change_no_plan() {
    check(Setting::AllRules);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn explained() {
    check(Setting::Explained);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn without_shortcuts() {
    check(Setting::NoShortcuts);
}

#[test]
#[ignore = "repeats SQL tests: `.ci/run sql-settings` runs it"]
fn with_all_shortcuts() {
    check(Setting::AllShortcuts);
}
