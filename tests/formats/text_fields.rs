//! Fields of text files take the type of the column that they are assigned to or compared with.

use swath::{Answer, Engine, NoteKind};
use tempfile::TempDir;

use crate::rounds::some_of;

const FORMATS: &[&str] = &[
    "csv",
    "jsonl",
    #[cfg(feature = "excel")]
    "xlsx",
];

#[derive(Debug, Clone, Copy, PartialEq)]
enum Table {
    Memory,
    Catalog,
    Directory,
    #[cfg(feature = "delta")]
    Delta,
}

const TABLES: &[Table] = &[
    Table::Memory,
    Table::Catalog,
    Table::Directory,
    #[cfg(feature = "delta")]
    Table::Delta,
];

const COLUMNS: [&str; 4] = ["id", "code", "qty", "amount"];
const ROWS: &str = "SELECT id::BIGINT AS id, code, 0::INTEGER AS qty, 0::DECIMAL(38, 18) AS amount
    FROM (VALUES (1, '737'), (2, '0737')) v(id, code)";

/// Each assigns the row of the file `$f` to a row of the table `$t`.
const ASSIGNMENTS: &[&str] = &[
    "INSERT INTO $t FROM $f",
    "INSERT INTO $t (qty, amount, code, id) WITH s(a, b, c, d) AS (FROM $f) SELECT c, d, b, a FROM s WHERE a > 0",
    "CREATE VIEW v AS FROM $f; INSERT INTO $t BY NAME FROM v QUALIFY row_number() OVER (PARTITION BY id) = 1",
    "INSERT INTO $t FROM $f ON CONFLICT (id) DO UPDATE SET code = excluded.code, qty = excluded.qty, amount = excluded.amount",
    "UPDATE $t t SET code = s.code, qty = s.qty, amount = s.amount FROM $f s WHERE t.id = s.id",
    "UPDATE $t SET code = (SELECT code FROM $f), qty = (SELECT qty FROM $f), amount = (SELECT amount FROM $f) WHERE id = 2",
    "MERGE INTO $t t USING $f s ON t.id = s.id WHEN MATCHED THEN UPDATE SET *",
    "MERGE INTO $t t USING (SELECT DISTINCT ON (id) * FROM $f) s ON t.id = s.id WHEN MATCHED AND s.amount > 0
        THEN UPDATE SET code = coalesce(s.code, t.code), qty = coalesce(s.qty, 0), amount = s.amount",
    "MERGE INTO $t t USING $f s(a, b, c, d) ON t.id = a + 9 WHEN NOT MATCHED THEN INSERT VALUES (a, b, c, d)",
    "COPY $t FROM $f",
    "COPY INTO $t FROM (SELECT a AS id, b AS code, c AS qty, d AS amount FROM $f s(a, b, c, d)) (ON_UNRECORDED 'load')",
];

/// Each returns 1, the id of the row whose code is in the file, and not the id of '0737'.
const COMPARISONS: &[&str] = &[
    "SELECT id FROM $t WHERE code IN (SELECT code FROM $f)",
    "SELECT 3 - id FROM $t WHERE code NOT IN (SELECT code FROM $f WHERE code > 100)",
    "SELECT id FROM $t WHERE trim(code) = ANY (SELECT DISTINCT code FROM $f)",
    "SELECT id FROM $t WHERE code = (SELECT code FROM $f)",
    "SELECT id FROM $t WHERE (code, qty) IN (SELECT code, qty FROM $f)",
    "SELECT id FROM $t t WHERE EXISTS (FROM $f s WHERE s.code = t.code)",
    "WITH s AS (FROM $f LIMIT 5) SELECT t.id FROM $t t JOIN s USING (code)",
    "SELECT count(*) FROM (SELECT code FROM $t EXCEPT SELECT code FROM $f)",
    "DELETE FROM $t WHERE code IN (SELECT code FROM $f) RETURNING id",
    "DELETE FROM $t t USING $f s WHERE t.code = s.code RETURNING t.id",
    "UPDATE $t t SET qty = s.code FROM $f s WHERE t.code = s.code RETURNING t.id",
    "MERGE INTO $t t USING (SELECT code AS c FROM $f) s ON t.code = c WHEN MATCHED THEN DELETE RETURNING t.id",
    "MERGE INTO $t t USING (SELECT 0 AS c) s ON qty = c WHEN MATCHED AND code IN (SELECT code FROM $f) THEN DELETE RETURNING t.id",
];

/// The table `$t` with [`ROWS`], and the file `$f`.
struct Fixture {
    engine: Engine,
    table: String,
    file: String,
    _dir: TempDir,
}

impl Fixture {
    fn new(table: Table, has_key: bool, format: &str, rows: &[[&str; 4]]) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let quoted = |name: &str| format!("'{}'", dir.path().join(name).display());
        let builder = match table {
            Table::Catalog => Engine::builder().catalog(dir.path().join("catalog")),
            _ => Engine::builder(),
        };
        let engine = builder.threads(1).build().expect("an engine");
        let key = if has_key { "PRIMARY KEY" } else { "" };
        let (table, create) = match table {
            Table::Memory | Table::Catalog => (
                "t".to_string(),
                format!(
                    "CREATE TABLE t (id BIGINT {key}, code VARCHAR, qty INTEGER, amount DECIMAL(38, 18));
                    INSERT INTO t {ROWS}"
                ),
            ),
            Table::Directory => (quoted("t"), format!("COPY ({ROWS}) TO $t (APPEND)")),
            #[cfg(feature = "delta")]
            Table::Delta => (quoted("t"), format!("COPY ({ROWS}) TO $t (FORMAT delta)")),
        };
        let lines = std::iter::once(&COLUMNS).chain(rows).map(|row| row.join(",") + "\n");
        std::fs::write(dir.path().join("f.csv"), lines.collect::<String>()).expect("writes");
        let member = |(name, value): (&&str, &&str)| match value.parse::<f64>() {
            Ok(_) => format!("\"{name}\":{value}"),
            Err(_) => format!("\"{name}\":\"{value}\""),
        };
        let objects = rows.iter().map(|row| {
            format!("{{{}}}\n", Vec::from_iter(COLUMNS.iter().zip(row).map(member)).join(","))
        });
        std::fs::write(dir.path().join("f.jsonl"), objects.collect::<String>()).expect("writes");
        if format == "xlsx" {
            let (from, to) = (quoted("f.csv"), quoted("f.xlsx"));
            let copy =
                format!("COPY (FROM read_csv({from}, types => {{'code': 'VARCHAR'}})) TO {to}");
            engine.query(&copy).expect("writes a workbook");
        }
        let fixture = Fixture { engine, table, file: quoted(&format!("f.{format}")), _dir: dir };
        fixture.run(&create).expect("creates the table");
        fixture
    }

    fn in_memory(rows: &[[&str; 4]]) -> Self {
        Fixture::new(Table::Memory, false, "csv", rows)
    }

    fn run(&self, sql: &str) -> swath::Result<Answer> {
        self.engine.query(&sql.replace("$t", &self.table).replace("$f", &self.file))
    }

    /// The rows of a statement, or its error.
    fn rows(&self, sql: &str) -> String {
        let rows = |answer| crate::slt::rows(&answer).into_iter().map(|row| row.join(" "));
        self.run(sql).map_or_else(describe, |answer| Vec::from_iter(rows(answer)).join(", "))
    }

    /// The notes of a statement about rounding, or its error.
    fn rounding(&self, sql: &str) -> Result<String, String> {
        let answer = self.run(sql).map_err(describe)?;
        let notes = answer.notes().iter().filter(|note| note.kind == NoteKind::Rounded);
        Ok(notes.map(|note| note.message.as_str()).collect())
    }
}

fn describe(error: swath::Error) -> String {
    format!("{} at {}", error.message(), error.place().map_or(String::new(), |it| it.to_string()))
}

/// Runs each statement that assigns on each format and kind of table. `check` gets the statement,
/// the format, the notes about rounding or the error, and the assigned values.
fn for_each_assignment(
    row: [&str; 4],
    check: impl Fn(&str, &str, &Result<String, String>, &str) -> bool,
) {
    let mut failures = Vec::new();
    for (sql, &table) in
        some_of(ASSIGNMENTS.iter().flat_map(|sql| TABLES.iter().map(move |it| (sql, it))))
    {
        let (is_named, has_key) =
            (matches!(table, Table::Memory | Table::Catalog), sql.contains("ON CONFLICT"));
        if has_key && !is_named || sql.starts_with("COPY INTO") && is_named {
            continue;
        }
        for format in some_of(FORMATS) {
            let fixture = Fixture::new(table, has_key, format, &[row]);
            let outcome = fixture.rounding(sql);
            let values = fixture.rows("SELECT code, qty, amount::VARCHAR FROM $t WHERE qty <> 0");
            if !check(sql, format, &outcome, &values) {
                failures.push(format!("{sql} ({format}, {table:?}): {outcome:?}, {values}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Whether a message names the column `qty` and the position of its value.
fn locates_qty(message: &str, format: &str) -> bool {
    let positions = match format {
        "csv" => ["f.csv:2:8"; 2],
        "jsonl" => ["f.jsonl:1:27"; 2],
        _ => ["f.xlsx:2", "cell C2"],
    };
    positions.iter().any(|it| message.contains(it))
        && ["`qty`", "`c`"].iter().any(|name| message.contains(name))
}

#[test]
fn assigned_fields_keep_their_text_and_digits() {
    for_each_assignment(["2", "2.50", "5", "1234567.891"], |_, _, outcome, values| {
        outcome.as_deref() == Ok("") && values == "2.50 5 1234567.891000000000000000"
    });
}

#[test]
fn fields_that_do_not_fit_are_errors_with_their_position() {
    for qty in ["2O", "3000000000", "19.99"] {
        for_each_assignment(["2", "2.50", qty, "1"], |_, format, outcome, values| {
            outcome.as_ref().is_err_and(|error| locates_qty(error, format)) && values.is_empty()
        });
    }
}

#[test]
fn fields_are_compared_as_strings_with_varchar_columns() {
    let mut failures = Vec::new();
    for (sql, &table) in
        some_of(COMPARISONS.iter().flat_map(|sql| TABLES.iter().map(move |it| (sql, it))))
    {
        for format in some_of(FORMATS) {
            let found = Fixture::new(table, false, format, &[["9", "737", "0", "0"]]).rows(sql);
            if found != "1" {
                failures.push(format!("{sql} ({format}, {table:?}): {found}"));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_comparison_rounds_nothing() {
    let fixture = Fixture::in_memory(&[["1.4", "x", "1", "0.1"], ["2", "y", "1", "0"]]);
    assert_eq!(fixture.rows("SELECT id FROM $t WHERE id IN (SELECT id FROM $f)"), "2");
    let merge = "MERGE INTO $t t USING $f s ON t.id = s.id WHEN MATCHED THEN DELETE
        WHEN NOT MATCHED THEN INSERT (id, code) VALUES (s.id, s.code)";
    assert!(fixture.rounding(merge).is_err_and(|error| error.contains("f.csv:2:1")));
    assert_eq!(fixture.rows("SELECT id, code FROM $t ORDER BY ALL"), "1 737, 2 0737");
    let real =
        "CREATE TABLE r AS SELECT 0.1::REAL AS amount; SELECT code FROM r JOIN $f USING (amount)";
    assert_eq!(fixture.rows(real), "x");
}

#[test]
fn a_correction_is_applied_once() {
    let fixture = Fixture::in_memory(&[["1", "x", "25.0", "0"]]);
    let merge = "MERGE INTO $t t USING $f s ON t.id = s.id
        WHEN MATCHED AND t.qty IS DISTINCT FROM s.qty THEN UPDATE SET qty = s.qty";
    assert_eq!([fixture.rows(merge), fixture.rows(merge)], ["1", "0"]);
}

#[test]
fn a_source_that_is_sorted_by_a_string_key_gets_no_warning() {
    let merge =
        "MERGE INTO $t t USING (SELECT DISTINCT ON (code) * FROM $f ORDER BY code, qty DESC) s
        ON t.code = s.code WHEN MATCHED THEN UPDATE SET qty = s.qty";
    let answer = Fixture::in_memory(&[["1", "737", "5", "0"]]).run(merge).expect("merges");
    assert_eq!((answer.rows_affected(), answer.notes()), (Some(1), &[][..]));
}

#[test]
fn other_uses_see_the_values_of_the_file() {
    let fixture = Fixture::in_memory(&[["3", "7", "1.4", "0"]]);
    let insert = "INSERT INTO $t (id, qty) SELECT qty * 10, qty FROM $f";
    assert!(fixture.rounding(insert).is_err_and(|error| error.contains("f.csv:2:5")));
    fixture.run("INSERT INTO $t (id, qty) SELECT qty * 10, round(qty) FROM $f").expect("inserts");
    assert_eq!(fixture.rows("SELECT id, qty FROM $t WHERE qty > 0"), "14 1");
    let cast = "INSERT INTO $t (qty) SELECT qty::INTEGER FROM $f";
    assert_eq!(fixture.rounding(cast).as_deref(), Ok(""));
    let fixture = Fixture::in_memory(&[["3", "737", "1", "0"]]);
    let cast = "SELECT count(*) FROM $t t JOIN $f s ON t.code::BIGINT = s.code";
    assert_eq!(fixture.rows(cast), "2");
    let both = "DELETE FROM $t t USING $f s WHERE t.code = s.code AND s.code % 2 = 1";
    assert_eq!(fixture.rows(both), "1");
    let fixture = Fixture::in_memory(&[["3", "2.50", "0", "0"]]);
    let insert = "INSERT INTO $t (code, qty) SELECT code, code * 2 FROM $f RETURNING code, qty";
    assert_eq!(fixture.rows(insert), "2.50 5");
}

#[test]
fn codes_with_one_value_stay_distinct() {
    let rows = [["3", "1.1", "0", "0"], ["4", "1.10", "0", "0"]];
    for (source, count) in [
        ("DISTINCT code FROM $f", "2"),
        ("DISTINCT ON (code) code FROM $f ORDER BY code, id", "2"),
        ("code FROM $f GROUP BY code", "2"),
        ("code FROM $f QUALIFY row_number() OVER (PARTITION BY code) = 1", "2"),
        ("code FROM $f WHERE code = '1.10' AND code > 1", "1"),
        ("nullif(code, 'none') FROM $f ORDER BY code", "2"),
    ] {
        let insert = format!("INSERT INTO $t (code) SELECT {source}");
        assert_eq!(Fixture::in_memory(&rows).rows(&insert), count, "{source}");
    }
}

#[test]
fn only_groups_that_are_matched_with_strings_keep_spellings_apart() {
    let fixture = Fixture::in_memory(&[["3", "1.1", "0", "0"], ["4", "1.10", "0", "0"]]);
    fixture.run("CREATE TABLE u AS FROM (VALUES ('1.1'), ('1.10')) v(s)").expect("a table");
    for groups in [
        "DISTINCT code FROM $f",
        "DISTINCT ON (code) code FROM $f ORDER BY code, id",
        "code FROM $f GROUP BY code",
        "code FROM $f JOIN u ON code = s GROUP BY code",
        "code FROM $f QUALIFY row_number() OVER (PARTITION BY code) = 1",
    ] {
        for (query, count) in some_of([
            ("FROM g", 1),
            ("SELECT code, code || '' FROM g", 1),
            ("SELECT code, code IN (FROM u) FROM g", 1),
            ("SELECT code, (SELECT count(*) FROM u WHERE s = code) FROM g", 1),
            ("SELECT code, (SELECT count(*) FROM u JOIN $f f ON s = f.code) FROM g", 1),
            ("SELECT code, (SELECT count(*) FROM u JOIN g h ON s = h.code) FROM g", 1),
            ("FROM u JOIN g ON s = code", 2),
            ("FROM u WHERE s IN (FROM g)", 2),
            ("FROM (SELECT s IN (FROM g) AS is_found FROM u) WHERE is_found", 2),
            ("FROM g WHERE EXISTS (FROM u WHERE s = code)", 2),
            ("FROM u INTERSECT FROM g", 2),
            ("FROM u UNION ALL FROM g", 4),
        ]) {
            let sql = format!("WITH g AS (SELECT {groups}) {query}");
            assert_eq!(crate::slt::rows(&fixture.run(&sql).expect(&sql)).len(), count, "{sql}");
        }
    }
}

#[test]
fn values_in_dropped_rows_need_not_fit() {
    let rows = [["3", "a", "none", "0"], ["4", "b", "5", "0"], ["5", "c", "2O", "0"]];
    let fixture = Fixture::in_memory(&rows);
    assert_eq!(fixture.rows("INSERT INTO $t FROM $f WHERE code = 'b'"), "1");
    assert!(fixture.rows("INSERT INTO $t FROM $f WHERE code > 'a'").ends_with("f.csv:4:5"));
}

#[test]
fn invalid_labels_and_lists_have_positions() {
    for sql_type in ["ENUM('[1]')", "INTEGER[]"] {
        let fixture = Fixture::in_memory(&[["1", "[1]", "0", "0"], ["2", "x", "0", "0"]]);
        let error = fixture
            .rows(&format!("CREATE TABLE u (x {sql_type}); INSERT INTO u SELECT code FROM $f"));
        assert!(error.ends_with("f.csv:3:3"), "{error}");
    }
}

#[test]
fn a_field_with_the_name_of_a_varchar_column_works_in_string_functions() {
    let merge = "MERGE INTO $t t USING $f s ON t.id = s.id WHEN MATCHED THEN UPDATE SET code = ";
    for (value, expected) in [("trim(s.code)", "2.50"), ("s.code || 'x'", "2.50x")] {
        let fixture = Fixture::in_memory(&[["1", "2.50", "0", "0"]]);
        assert_eq!(
            fixture.rows(&format!("{merge}{value}; SELECT code FROM $t WHERE id = 1")),
            expected
        );
    }
}

#[test]
fn leading_zeros_in_one_text_file_make_the_integers_of_another_strings() {
    let fixture = Fixture::in_memory(&[["1", "737", "737", "0"], ["2", "0737", "5", "0"]]);
    assert_eq!(fixture.rows("SELECT id FROM $f WHERE code IN (SELECT qty FROM $f)"), "1");
    assert_eq!(fixture.rows("SELECT id FROM $f WHERE code = id OR code = qty"), "1");
    assert_eq!(
        fixture.rows("SELECT typeof(b.amount) FROM $f a JOIN $f b ON a.id = b.amount + 1 LIMIT 1"),
        "BIGINT"
    );
}

#[test]
fn a_partition_key_has_the_type_that_the_files_record() {
    let fixture = Fixture::new(Table::Directory, false, "csv", &[]);
    let rows = "FROM (VALUES (1, '10'), (2, '20')) v(id, code)";
    fixture.run(&format!("COPY ({rows}) TO $t (PARTITION_BY (code), OVERWRITE)")).expect("writes");
    assert_eq!(fixture.rows("SELECT typeof(code) FROM $t WHERE code = 10"), "VARCHAR");
    assert_eq!(fixture.rows("SELECT sum(code) FROM $t"), "30");
    assert_eq!(fixture.rows("DELETE FROM $t WHERE code = '020'"), "0");
    let update = "UPDATE $t SET code = '007' WHERE id = 1; SELECT code FROM $t ORDER BY id";
    assert_eq!(fixture.rows(update), "007, 20");
}

#[cfg(unix)]
#[test]
fn a_pipe_keeps_its_rows_when_the_statement_is_bound_again() {
    use std::io::Write;
    use std::os::fd::AsRawFd;

    let (reader, mut writer) = std::io::pipe().expect("a pipe");
    writer.write_all(b"id,code\n3,2.50\n").expect("writes");
    drop(writer);
    let source = format!("read_csv('/dev/fd/{}')", reader.as_raw_fd());
    let insert =
        format!("INSERT INTO $t (id, code) FROM {source}; SELECT code FROM $t WHERE id = 3");
    assert_eq!(Fixture::in_memory(&[]).rows(&insert), "2.50");
}
