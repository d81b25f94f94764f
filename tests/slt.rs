use std::path::{Path, PathBuf};

use sqllogictest::{DB, DBOutput, DefaultColumnType, Runner};
use swath::{Engine, EngineBuilder, Session};

/// One setting under which every file must give the same answers.
type Setting = (&'static str, fn(EngineBuilder) -> EngineBuilder);

const SETTINGS: [Setting; 9] = [
    ("defaults", |builder| builder),
    ("one thread", |builder| builder.threads(1)),
    ("16 tasks", |builder| builder.threads(16)),
    ("plain plans", |builder| builder.plain_plans(true)),
    ("7-row batches", |builder| builder.batch_rows(7).threads(3)),
    ("a cluster", |builder| {
        builder.cluster(crate::cluster::statements::address()).expect("an address")
    }),
    (FROM_A_STORE, crate::stores::objects::with_store),
    (FRUGAL, |builder| builder.threads(3)),
    (ALL_RULES, |builder| builder),
];

/// The setting in which each query is also planned without the triggers of optimizer rules.
const ALL_RULES: &str = "all rules";

/// The setting in which plans are those for little memory.
const FRUGAL: &str = "frugal plans";

/// The setting in which the files of statements lie in an object store.
const FROM_A_STORE: &str = "files in a store";

struct Database {
    session: Session,
    from_a_store: bool,
    compares_plans: bool,
}

impl Database {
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
    type ColumnType = DefaultColumnType;

    fn run(&mut self, sql: &str) -> Result<DBOutput<DefaultColumnType>, Failed> {
        const HERE: &str = "'testdata/";
        const THERE: &str = "s3://test/";
        let writes = sql.contains("COPY") || sql.contains("INSERT");
        let from_a_store = self.from_a_store && !writes;
        let answer = match from_a_store {
            true => self.session.query(&sql.replace(HERE, &format!("'{THERE}testdata/"))),
            false => self.session.query(sql),
        };
        let as_here = |text: String| if from_a_store { text.replace(THERE, "") } else { text };
        let answer = answer.map_err(|error| Failed(as_here(error.to_string())))?;
        if answer.kind() == swath::AnswerKind::Done {
            return Ok(DBOutput::StatementComplete(0));
        }
        if self.compares_plans && ["SELECT", "WITH", "FROM"].iter().any(|it| sql.starts_with(*it)) {
            self.compare_plans(sql)?;
        }
        let types = vec![DefaultColumnType::Any; answer.schema().fields().len()];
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

pub(crate) fn rows_of(batches: &[datafusion::arrow::array::RecordBatch]) -> Vec<Vec<String>> {
    use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
    let options = FormatOptions::default()
        .with_null("NULL")
        .with_timestamp_format(Some("%Y-%m-%d %H:%M:%S%.f"));
    let mut rows = Vec::new();
    for batch in batches {
        let columns: Vec<_> = batch
            .columns()
            .iter()
            .map(|column| ArrayFormatter::try_new(column, &options).expect("a printable type"))
            .collect();
        for row in 0..batch.num_rows() {
            rows.push(columns.iter().map(|column| column.value(row).to_string()).collect());
        }
    }
    rows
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

fn check(setting: usize) {
    let (name, set) = SETTINGS[setting];
    let files = files(Path::new("testdata/slt"));
    assert!(files.len() >= 5, "the SQL files are there");
    // `SWATH_SLT=joins` runs only the files whose path contains `joins`.
    let filter = std::env::var("SWATH_SLT").unwrap_or_default();
    let mut wrong = Vec::new();
    for file in files.into_iter().filter(|file| file.to_string_lossy().contains(&filter)) {
        let reads_files =
            std::fs::read_to_string(&file).is_ok_and(|sql| sql.contains("'testdata/"));
        if name == FROM_A_STORE && !reads_files {
            continue;
        }
        let engine = set(Engine::builder()).build().expect("an engine");
        let mut runner = Runner::new(|| {
            let session = engine.session();
            if name == FRUGAL {
                session.query("SET swath.frugal = on").expect("a setting");
            }
            let (from_a_store, compares_plans) = (name == FROM_A_STORE, name == ALL_RULES);
            async move { Ok(Database { session, from_a_store, compares_plans }) }
        });
        runner.with_column_validator(|_, _| true);
        // `skipif a_cluster` says what Ballista cannot run yet.
        runner.add_label(&name.replace(' ', "_"));
        for record in sqllogictest::parse_file(&file).expect("a valid file") {
            if let Err(error) = runner.run(record) {
                wrong.push(format!("{name}: {}", error.display(false)));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn defaults() {
    check(0);
}

#[test]
#[ignore = "slow: fuzz/all runs it"]
fn one_thread() {
    check(1);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn many_tasks() {
    check(2);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn plain_plans() {
    check(3);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn small_batches() {
    check(4);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn on_a_cluster() {
    check(5);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn from_a_store() {
    check(6);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn frugal_plans() {
    check(7);
}

#[test]
#[ignore = "repeats the SQL tests: .ci/sql-settings runs it"]
fn triggers_change_no_plan() {
    check(8);
}
