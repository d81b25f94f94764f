//! Checks every writing statement on every kind of table against the support matrix in the manual.

use std::path::Path;
use std::sync::Barrier;

use swath::{Engine, ErrorCode, OutputFormat, Session};

use crate::rounds::some_of;
use crate::support::with_slashes;

const ROWS: &str = "SELECT k::BIGINT AS k, v::BIGINT AS v, p \
    FROM (VALUES (1, 10, 'a'), (2, 20, 'b')) s(k, v, p)";

/// The column of the manual, and the options of the COPY that creates such a table.
const KINDS: [(&str, Option<&str>); 7] = [
    ("Memory", None),
    ("Catalog", None),
    ("Delta", Some("FORMAT delta")),
    ("Delta", Some("FORMAT delta, PARTITION_BY (p)")),
    ("Parquet directory", Some("FORMAT parquet")),
    ("Parquet directory", Some("FORMAT parquet, PARTITION_BY (p)")),
    ("Other directory", Some("FORMAT csv")),
];

/// For each row of the manual, scripts that start from [`ROWS`]. A line is a statement, optionally
/// with ` => ` and its sorted rows, or with ` => !` and the SQLSTATE of its error. `$t` is the
/// table, `$d` a directory, and `ROWS` is short for `FROM $t`. The first line decides whether a
/// kind has the statement.
const SCRIPTS: &[(&str, &str)] = &[
    (
        "`INSERT`, `COPY ... FROM`",
        "INSERT INTO $t VALUES (3, 30, 'a') => 1
         INSERT INTO $t VALUES (4, DEFAULT, 'c'), (5, 50, 'c') => 2
         INSERT INTO $t BY NAME SELECT 'a' AS p, 6 AS k
         INSERT INTO $t (p, k) SELECT 'b', 7
         INSERT INTO $t FROM $t WHERE false => 0
         INSERT INTO $t VALUES (8, 80) => !42601
         INSERT INTO $t (k, nope) VALUES (8, 80) => !42703
         COPY (SELECT 8 AS k, 80 AS v, 'a' AS p) TO '$d/one.csv'
         COPY $t FROM '$d/one.csv' => 1
         ROWS => 1,10,a 2,20,b 3,30,a 4,,c 5,50,c 6,,a 7,,b 8,80,a",
    ),
    (
        "`INSERT ... RETURNING`",
        "INSERT INTO $t VALUES (3, 30, 'a'), (4, 40, 'b') RETURNING k, v + 1 => 3,31 4,41
         INSERT INTO $t AS n VALUES (5, 50, 'a') RETURNING n.* => 5,50,a
         INSERT INTO $t VALUES (6, 60, 'a') RETURNING nope => !42703
         SELECT count(*) FROM $t => 5",
    ),
    (
        "`COPY INTO`",
        "COPY INTO $t FROM '$d/raw' => 1
         COPY INTO $t FROM '$d/raw' => 0
         COPY (SELECT 'b' AS p, 4 AS k, 40 AS v) TO '$d/raw/b.csv'
         COPY INTO $t FROM '$d/raw' => 1
         ROWS => 1,10,a 2,20,b 3,30,a 4,40,b",
    ),
    (
        "`UPDATE`, `DELETE`, `MERGE`, `TRUNCATE`",
        "UPDATE $t SET v = v + 1 WHERE k = 2 RETURNING * => 2,21,b
         UPDATE $t SET p = 'c', v = DEFAULT WHERE k = 1 => 1
         MERGE INTO $t t USING (VALUES (2, 22), (3, 30)) s(k, v) ON t.k = s.k \
             WHEN MATCHED THEN UPDATE SET v = s.v WHEN NOT MATCHED THEN INSERT VALUES (s.k, s.v, 'a') => 2
         ROWS => 1,,c 2,22,b 3,30,a
         DELETE FROM $t WHERE k = 1 RETURNING k => 1
         TRUNCATE $t => 2
         SELECT count(*) FROM $t => 0",
    ),
    (
        "`ADD COLUMN`, `ALTER ... TYPE`",
        "ALTER TABLE $t ADD COLUMN w BIGINT
         ALTER TABLE $t ADD COLUMN x VARCHAR NOT NULL DEFAULT 'x', ALTER v TYPE DECIMAL(9, 2)
         INSERT INTO $t (k, v, p, w) VALUES (3, 30.25, 'a', 7)
         SELECT k, v, p, w, x FROM $t => 1,10.00,a,,x 2,20.00,b,,x 3,30.25,a,7,x
         ALTER TABLE $t ADD COLUMN y INT NOT NULL => !23502
         ALTER TABLE $t ADD COLUMN w INT => !42710
         ALTER TABLE $t ADD COLUMN IF NOT EXISTS w INT
         TRUNCATE $t
         ALTER TABLE $t ADD COLUMN z INT DEFAULT 5
         INSERT INTO $t (k, p) VALUES (4, 'a') RETURNING x, z => x,5",
    ),
    (
        "`ADD COLUMN`, `ALTER ... TYPE`",
        "ALTER TABLE $t ALTER v TYPE BIGINT USING v * 2
         COPY INTO $t FROM '$d/raw' => 1
         ALTER TABLE $t ADD COLUMN w INT DEFAULT 1
         COPY INTO $t FROM '$d/raw' => 0
         SELECT k, v, w FROM $t => 1,20,1 2,40,1 3,30,1",
    ),
    (
        "`RENAME COLUMN`, `DROP COLUMN`",
        "ALTER TABLE $t RENAME k TO id
         ALTER TABLE $t ADD PRIMARY KEY (id), DROP COLUMN v
         ALTER TABLE $t RENAME id TO n
         INSERT INTO $t VALUES (1, 'b') => !23505
         INSERT INTO $t VALUES (3, 'b')
         SELECT n, p FROM $t => 1,a 2,b 3,b",
    ),
    (
        "`DEFAULT`, `COMMENT ON`",
        "ALTER TABLE $t ALTER v SET DEFAULT 6 * 7
         COMMENT ON TABLE $t IS 'it''s a test'
         INSERT INTO $t (k, p) VALUES (3, 'a')
         INSERT INTO $t VALUES (4, DEFAULT, 'a'), (5, NULL, 'a')
         UPDATE $t SET v = DEFAULT WHERE k = 1
         MERGE INTO $t t USING (SELECT 6 AS k) s USING (k) WHEN NOT MATCHED THEN INSERT (k, p) VALUES (s.k, 'b')
         COPY INTO $t FROM (SELECT k + 4 AS k, p FROM '$d/raw') (ON_UNRECORDED 'load')
         ALTER TABLE $t ALTER v DROP DEFAULT
         INSERT INTO $t (k, p) VALUES (8, 'a')
         SELECT k, v FROM $t => 1,42 2,20 3,42 4,42 5, 6,42 7,42 8,",
    ),
    (
        "`NOT NULL`, `CHECK`",
        "ALTER TABLE $t ALTER v SET NOT NULL
         ALTER TABLE $t ADD CONSTRAINT small CHECK (v < 20) => !23514
         ALTER TABLE $t ADD CONSTRAINT small CHECK (v < 30)
         INSERT INTO $t VALUES (3, NULL, 'a') => !23502
         INSERT INTO $t VALUES (3, 29, 'a'), (4, 30, 'a') => !23514
         UPDATE $t SET v = NULL => !23502
         UPDATE $t SET v = v + 10 => !23514
         MERGE INTO $t t USING (SELECT 3 AS k) s USING (k) WHEN NOT MATCHED THEN INSERT VALUES (3, 99, 'a') => !23514
         COPY INTO $t FROM '$d/raw' => !23514
         ALTER TABLE $t DROP CONSTRAINT small, ALTER v DROP NOT NULL
         COPY INTO $t FROM '$d/raw' => 1
         INSERT INTO $t VALUES (4, NULL, 'a')
         ALTER TABLE $t ALTER v SET NOT NULL => !23502
         ROWS => 1,10,a 2,20,b 3,30,a 4,,a",
    ),
    (
        "`PRIMARY KEY`, `UNIQUE`",
        "ALTER TABLE $t ADD PRIMARY KEY (k)
         INSERT INTO $t VALUES (1, 0, 'b') => !23505
         INSERT INTO $t VALUES (3, 0, 'a'), (3, 1, 'b') => !23505
         INSERT INTO $t VALUES (NULL, 0, 'a') => !23502
         UPDATE $t SET k = 2 WHERE k = 1 => !23505
         UPDATE $t SET k = k + 1 => 2
         UPDATE $t SET p = 'c' => 2
         COPY INTO $t FROM '$d/raw' (ON_UNRECORDED 'load') => !23505
         MERGE INTO $t t USING (VALUES (3), (9)) s(k) USING (k) \
             WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT VALUES (3, 33, 'a') => 2
         MERGE INTO $t t USING (VALUES (9)) s(k) USING (k) WHEN NOT MATCHED THEN INSERT VALUES (2, 0, 'a') => !23505
         CREATE UNIQUE INDEX by_v ON $t (v)
         INSERT INTO $t VALUES (4, NULL, 'a'), (5, NULL, 'a')
         INSERT INTO $t VALUES (6, 10, 'a') => !23505
         ALTER TABLE $t ADD UNIQUE (p) => !23505
         ALTER TABLE $t DROP PRIMARY KEY, DROP CONSTRAINT by_v
         INSERT INTO $t VALUES (2, 10, 'c')
         ROWS => 2,10,c 2,10,c 3,33,a 4,,a 5,,a",
    ),
    (
        "`ON CONFLICT`",
        "ALTER TABLE $t ADD PRIMARY KEY (k)
         INSERT INTO $t VALUES (1, 5, 'a'), (3, 30, 'a') ON CONFLICT (k) DO UPDATE SET v = v + excluded.v => 2
         INSERT INTO $t VALUES (2, 0, 'a'), (4, 40, 'a'), (4, 41, 'b') ON CONFLICT DO NOTHING RETURNING k => 4
         INSERT OR REPLACE INTO $t (k, p) VALUES (2, 'c')
         ROWS => 1,15,a 2,20,c 3,30,a 4,40,a",
    ),
    (
        "Generated columns",
        "ALTER TABLE $t ADD COLUMN g BIGINT GENERATED ALWAYS AS (k + v)
         ALTER TABLE $t ADD UNIQUE (g), ADD CHECK (g < 100)
         INSERT INTO $t VALUES (3, 30, 'a') RETURNING g => 33
         INSERT INTO $t VALUES (4, 29, 'a') => !23505
         INSERT INTO $t VALUES (4, 29, 'c') ON CONFLICT (g) DO UPDATE SET p = excluded.p
         UPDATE $t SET v = 99 => !23514
         UPDATE $t SET v = 0 WHERE k = 1
         UPDATE $t SET g = 0 => !42000
         ALTER TABLE $t DROP COLUMN v => !42000
         MERGE INTO $t t USING (SELECT 5 AS k) s USING (k) WHEN NOT MATCHED THEN INSERT VALUES (5, 50, 'a')
         ROWS => 1,0,a,1 2,20,b,22 3,30,c,33 5,50,a,55",
    ),
];

/// Scripts for Delta tables and Parquet directories, whose constraints `COPY ... TO` obeys too.
const COPY_SCRIPT: &str = "\
    ALTER TABLE $t ADD PRIMARY KEY (k), ADD CONSTRAINT small CHECK (v < 100), ALTER v SET DEFAULT 7
    COPY (SELECT 1 AS k, 0 AS v, 'b' AS p) TO $t (APPEND) => !23505
    COPY (SELECT 3 AS k, 100 AS v, 'b' AS p) TO $t (APPEND) => !23514
    COPY (SELECT 'b' AS p, 3 AS k) TO $t (APPEND)
    ROWS => 1,10,a 2,20,b 3,7,b
    COPY (SELECT k % 2 AS k, v, p FROM $t) TO $t (OVERWRITE, PARTITION_BY (p)) => !23505
    COPY (SELECT k, v, p FROM $t) TO $t (OVERWRITE, PARTITION_BY (p))
    COPY (SELECT 1::BIGINT AS k, 0::BIGINT AS v, 'b' AS p) TO $t (REPLACE_PARTITIONS, PARTITION_BY (p)) => !23505
    COPY (SELECT 2::BIGINT AS k, 0::BIGINT AS v, 'b' AS p) TO $t (REPLACE_PARTITIONS, PARTITION_BY (p))
    COPY (SELECT 2 AS id, 0 AS v) TO $t (OVERWRITE) => !42703
    OPTIMIZE $t
    INSERT INTO $t VALUES (2, 0, 'a') => !23505
    ROWS => 1,10,a 2,0,b";

struct Table {
    engine: Engine,
    /// Set for a table in memory. The others are opened by a new session for each statement.
    session: Option<Session>,
    has_catalog: bool,
    name: String,
    directory: tempfile::TempDir,
}

impl Table {
    fn create((kind, options): (&str, Option<&str>)) -> Self {
        let (engine, directory) =
            (Engine::open().expect("an engine"), tempfile::tempdir().expect("a directory"));
        std::fs::create_dir(directory.path().join("raw")).expect("created");
        std::fs::write(directory.path().join("raw/a.csv"), "k,v,p\n3,30,a\n").expect("written");
        let session = (kind == "Memory").then(|| engine.session());
        let name = options.map_or("t", |_| "'$d/t/'").to_string();
        let table = Table { engine, session, has_catalog: kind == "Catalog", name, directory };
        let create = options.map_or(format!("CREATE TABLE t AS {ROWS}"), |it| {
            format!("COPY ({ROWS}) TO $t ({it})")
        });
        table.run(&create).expect(&create);
        table
    }

    fn run(&self, sql: &str) -> swath::Result<String> {
        let session = self.session.clone().unwrap_or_else(|| self.engine.session());
        if self.has_catalog {
            session.open_catalog(self.directory.path().join("catalog"))?;
        }
        let sql = if sql == "ROWS" { "FROM $t" } else { sql };
        let sql = sql.replace("$t", &self.name).replace("$d", &with_slashes(self.directory.path()));
        let mut csv = Vec::new();
        session.query(&sql)?.write_to(&mut csv, OutputFormat::Csv)?;
        let csv = String::from_utf8_lossy(&csv);
        let mut rows: Vec<&str> = csv.lines().skip(1).collect();
        rows.sort_unstable();
        Ok(rows.join(" "))
    }

    /// Returns the first line whose outcome is not the expected one.
    fn check(&self, script: &str) -> Option<String> {
        script.lines().map(str::trim).find_map(|line| {
            let (sql, expected) =
                line.split_once(" => ").map_or((line, None), |(sql, it)| (sql, Some(it)));
            let found = self.run(sql);
            let is_expected = match (&found, expected) {
                (Ok(rows), expected) => expected.is_none_or(|expected| expected == rows),
                (Err(error), expected) => {
                    expected == Some(&format!("!{}", error.code().sqlstate()))
                }
            };
            (!is_expected).then(|| format!("{line}\n  {found:?}"))
        })
    }
}

/// The rows of the table in the manual, from its header on.
fn documented() -> Vec<Vec<String>> {
    let page = std::fs::read_to_string("docs/reference/tables.md").expect("the page");
    let lines = page.lines().skip_while(|line| !line.starts_with("| Statement | Memory"));
    let lines =
        lines.take_while(|line| line.starts_with('|')).filter(|line| !line.starts_with("|-"));
    lines
        .map(|line| line.trim_matches('|').split('|').map(|cell| cell.trim().to_string()).collect())
        .collect()
}

#[test]
fn a_catalog_in_memory_has_every_statement() {
    for (_, script) in some_of(SCRIPTS) {
        let mut table = Table::create(KINDS[0]);
        table.engine = Engine::builder().memory_catalog().build().expect("an engine");
        table.session = None;
        table.run(&format!("CREATE TABLE t AS {ROWS}")).expect("a table");
        assert_eq!(table.check(script), None);
    }
}

#[test]
fn each_kind_of_table_has_the_statements_that_the_manual_lists() {
    let (manual, mut failures) = (documented(), Vec::new());
    let mut tested: Vec<&str> = SCRIPTS.iter().map(|(statement, _)| *statement).collect();
    tested.dedup();
    assert_eq!(manual[1..].iter().map(|row| row[0].as_str()).collect::<Vec<_>>(), tested);
    for kind in KINDS {
        let column = manual[0].iter().position(|name| name == kind.0).expect("a column");
        for (statement, script) in some_of(SCRIPTS) {
            let table = Table::create(kind);
            let first = script.lines().flat_map(|line| line.split(" => ")).next().expect("a line");
            let is_rejected = || {
                table.run(first).is_err_and(|error| error.code() == ErrorCode::FeatureNotSupported)
            };
            let failure = match manual.iter().find(|row| row[0] == *statement).expect("a row")
                [column]
                .as_str()
            {
                "yes" => table.check(script),
                "no" if is_rejected() => table.check("ROWS => 1,10,a 2,20,b"),
                "with column mapping" if table.run(first).is_err() => {
                    let enable =
                        "ALTER TABLE $t SET TBLPROPERTIES ('delta.columnMapping.mode' = 'name')";
                    table.check(enable).or_else(|| table.check(script))
                }
                _ => Some(format!("{first} is not refused as unsupported")),
            };
            failures.extend(failure.map(|failure| format!("{kind:?}: {failure}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn explain_changes_nothing_and_shows_no_internal_name() {
    for kind in some_of(KINDS) {
        let table = Table::create(kind);
        let lines = SCRIPTS[..4].iter().flat_map(|(_, script)| script.lines().map(str::trim));
        let writes = lines.filter(|line| {
            line.contains("$t") && !line.starts_with("SELECT") && !line.contains(['!'])
        });
        for sql in writes
            .filter(|line| !line.contains("one.csv"))
            .filter_map(|line| line.split(" => ").next())
        {
            let plan = table.run(&format!("EXPLAIN {sql}")).expect(sql);
            assert!(!plan.is_empty() && !plan.contains("swath_"), "{kind:?}: {sql}\n{plan}");
        }
        assert_eq!(table.check("ROWS => 1,10,a 2,20,b"), None);
    }
}

#[test]
fn explain_analyze_runs_each_query_of_a_merge_and_leaves_no_trace() {
    fn list(directory: &Path) -> std::collections::BTreeSet<std::path::PathBuf> {
        let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
        entries.flat_map(|entry| list(&entry.path()).into_iter().chain([entry.path()])).collect()
    }
    let merge = "MERGE INTO $t t USING '$d/raw' s ON t.k = s.k - 1 \
        WHEN MATCHED THEN UPDATE SET v = s.v WHEN NOT MATCHED THEN INSERT \
        WHEN NOT MATCHED BY SOURCE THEN DELETE";
    for kind in KINDS.into_iter().filter(|kind| kind.0 != "Other directory") {
        let table = Table::create(kind);
        let before = list(&table.directory.path().join("t"));
        let plan = table.run(&format!("EXPLAIN ANALYZE {merge}")).expect("a plan");
        for step in ["Scan csv", "Keep the source", "matched rows", "by source", "Insert: "] {
            assert_eq!(plan.matches(step).count(), 1, "{kind:?}: {step}\n{plan}");
        }
        assert_eq!(list(&table.directory.path().join("t")), before, "{kind:?}");
        assert_eq!(table.check("ROWS => 1,10,a 2,20,b"), None);
    }
}

#[test]
fn copy_obeys_the_constraints_of_files() {
    for kind in some_of(&KINDS[2..6]) {
        assert_eq!(Table::create(*kind).check(COPY_SCRIPT), None, "{kind:?}");
    }
}

#[test]
fn a_part_of_a_directory_with_constraints_is_not_written_to() {
    let script = "\
        INSERT INTO '$d/t/p=a' VALUES (3, 30)
        ALTER TABLE '$d/t/p=a' ADD PRIMARY KEY (k) => !0A000
        ALTER TABLE $t ADD PRIMARY KEY (k)
        INSERT INTO '$d/t/p=a' VALUES (2, 0) => !0A000
        UPDATE '$d/t/p=a' SET k = 2 => !0A000
        COPY (SELECT 2 AS k, 0 AS v) TO '$d/t/p=a/extra.parquet' => !0A000
        COPY (SELECT 2 AS k, 0 AS v) TO '$d/t/p=c/' => !0A000
        ALTER TABLE $t DROP COLUMN p => !0A000
        ALTER TABLE $t DROP PRIMARY KEY, ALTER k DROP NOT NULL
        INSERT INTO '$d/t/p=a' VALUES (2, 0)
        CREATE TABLE '$d/u/' (a INT PRIMARY KEY, b INT DEFAULT 4)
        INSERT INTO '$d/u/' (a) VALUES (1) RETURNING b => 4
        INSERT INTO '$d/u/' (a) VALUES (1) => !23505
        CREATE TABLE '$d/w/k=1/' (a INT PRIMARY KEY) => !0A000";
    assert_eq!(Table::create(KINDS[5]).check(script), None);
}

#[test]
fn a_directory_is_not_rewritten_if_that_would_change_another_column() {
    let script = "\
        COPY (SELECT 3 AS k, 9007199254740993 AS v, 'a' AS p) TO $t (APPEND)
        COPY (SELECT 4::INT AS k, 2.5::DOUBLE AS v, 'a' AS p) TO $t (APPEND)
        ALTER TABLE $t ADD COLUMN w INT => !0A000
        ALTER TABLE $t ADD COLUMN w INT, DROP COLUMN v
        ROWS => 1,a, 2,b, 3,a, 4,a,";
    assert_eq!(Table::create(KINDS[4]).check(script), None);
}

#[test]
fn a_generated_column_is_cast_to_its_type_and_computed_once() {
    let script = "\
        CREATE TABLE g (a DOUBLE, s VARCHAR, n INT AS (a), twice AS (n * 2), e ENUM('x') AS (s), r AS (random()))
        INSERT INTO g VALUES (2.7, 'x') RETURNING n, twice, e => 3,6,x
        INSERT INTO g VALUES (1, 'y') => !22P02
        CREATE TABLE before AS FROM g
        ALTER TABLE g ADD COLUMN z INT
        SELECT count(*) FROM g JOIN before USING (r) => 1";
    for kind in &KINDS[..2] {
        assert_eq!(Table::create(*kind).check(script), None, "{kind:?}");
    }
}

#[test]
fn concurrent_writers_never_repeat_a_key() {
    const WRITER_COUNT: usize = 3;
    for kind in some_of(&KINDS[..6]) {
        let table = Table::create(*kind);
        table.run("ALTER TABLE $t ADD PRIMARY KEY (k)").expect("a key");
        let (table, start) = (&table, &Barrier::new(WRITER_COUNT));
        let insert = move |writer: usize| {
            let mut errors = Vec::new();
            for key in 3..6 {
                let clause = if writer == 0 { "ON CONFLICT DO NOTHING" } else { "" };
                start.wait();
                let result =
                    table.run(&format!("INSERT INTO $t VALUES ({key}, {writer}, 'a') {clause}"));
                errors.extend(
                    result.err().filter(|error| error.code() != ErrorCode::UniqueViolation),
                );
            }
            assert!(errors.is_empty(), "{kind:?}: {errors:?}");
        };
        std::thread::scope(|scope| {
            (0..WRITER_COUNT).for_each(|writer| drop(scope.spawn(move || insert(writer))))
        });
        assert_eq!(table.check("SELECT k FROM $t => 1 2 3 4 5"), None, "{kind:?}");
    }
}

/// Other tools would fail on a file with content in the directory, or on an unknown table feature.
#[test]
fn declarations_add_nothing_that_other_readers_reject() {
    fn sizes(directory: &Path) -> u64 {
        let entries = std::fs::read_dir(directory)
            .expect("a directory")
            .map(|it| it.expect("an entry").path());
        entries
            .map(|it| if it.is_dir() { sizes(&it) } else { it.metadata().expect("a file").len() })
            .sum()
    }
    let declare = "ALTER TABLE $t ADD PRIMARY KEY (k), ALTER v SET DEFAULT 7";
    let directory = Table::create(KINDS[4]);
    directory.run(declare).expect("declared");
    assert_eq!(sizes(&directory.directory.path().join("t/.swath")), 0);
    let delta = Table::create(KINDS[2]);
    delta.run(declare).expect("declared");
    let commit = std::fs::read_to_string(
        delta.directory.path().join("t/_delta_log/00000000000000000001.json"),
    );
    assert!(!commit.expect("a commit").contains("\"protocol\""));
}

#[test]
fn a_temporary_table_hides_another_and_never_replaces_it() {
    let script = "\
        CREATE TEMP TABLE t AS SELECT k + 5 AS k FROM t
        CREATE TEMP TABLE t (a INT) => !42710
        INSERT INTO t VALUES (8)
        ALTER TABLE t ADD COLUMN n INT DEFAULT 0
        ROWS => 6,0 7,0 8,0
        SELECT count(*) FROM query_table('t') => 3
        SELECT max(public.t.k) FROM public.t => 8
        CREATE UNIQUE INDEX i ON t (k)
        DROP INDEX i
        INSERT INTO t VALUES (8, 0)
        CREATE OR REPLACE TEMP TABLE t AS SELECT 9
        ROWS => 9
        DROP TABLE t
        ROWS => 1,10,a 2,20,b
        CREATE TEMP TABLE u AS SELECT 1
        CREATE TABLE u AS SELECT 2
        FROM u => 1
        DROP TABLE u
        FROM u => 2
        CREATE TEMP TABLE u AS SELECT 3 AS n
        CREATE OR REPLACE TABLE u AS SELECT n + 1 FROM u
        FROM u => 4
        CREATE TEMP TABLE w AS SELECT 5 AS n
        CREATE OR REPLACE TABLE w AS SELECT n + 1 FROM w
        FROM w => 6
        CREATE SCHEMA s
        CREATE TABLE s.u AS SELECT 7
        CREATE TEMP TABLE u AS SELECT 8
        USE s
        FROM u => 7";
    for kind in &KINDS[..2] {
        let mut table = Table::create(*kind);
        let session = table.session.get_or_insert_with(|| table.engine.session());
        if std::mem::take(&mut table.has_catalog) {
            session.open_catalog(table.directory.path().join("catalog")).expect("a catalog");
        }
        assert_eq!(table.check(script), None, "{kind:?}");
    }
}
