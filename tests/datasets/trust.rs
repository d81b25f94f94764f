//! Files that change, break or are truncated while they are read.

use std::fs;
use std::io::Write;
use std::path::Path;

use crate::rounds::{is_long, some_of, variations};
use swath::{Engine, ErrorKind, Handle, Params, Place};

fn engine(threads: usize) -> Engine {
    Engine::builder().threads(threads).build().expect("an engine")
}

fn count(engine: &Engine, path: &Path) -> String {
    let sql = format!("SELECT count(*) AS n, sum(id) AS s FROM '{}'", path.display());
    match engine.query(&sql) {
        Ok(answer) => answer.to_string().lines().nth(3).unwrap_or_default().trim().to_string(),
        Err(error) => format!("error: {error}"),
    }
}

/// A file large enough to be split, with quotes and newlines at every possible split boundary.
fn quoted_file(path: &Path, row_count: usize) -> u64 {
    let mut file = std::io::BufWriter::new(fs::File::create(path).expect("create"));
    writeln!(file, "id,text,more").expect("write");
    let strings = [
        "\"a,\nb\"",
        "\"\"\"\n\"",
        "plain \"inch\" text",
        "\"\n\n\n\"",
        "",
        "\"\"",
        "\"x\"\"\n\"\"y\"",
    ];
    for id in 0..row_count {
        let text = strings[id % strings.len()];
        writeln!(file, "{id},{text},{}", strings[(id * 5 + 3) % strings.len()]).expect("write");
    }
    file.flush().expect("flush");
    fs::metadata(path).expect("metadata").len()
}

#[test]
fn quoted_newlines_count_the_same_on_any_number_of_cores() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("quoted.csv");
    let row_count: u64 = 600_000;
    let len = quoted_file(&path, row_count as usize);
    assert!(len > 10_000_000, "large enough to be cut: {len}");
    let expected = format!("{row_count} │ {}", row_count * (row_count - 1) / 2);
    for &threads in variations(&[3, 1, 2, 8], 1) {
        assert_eq!(count(&engine(threads), &path), expected, "{threads} threads");
    }
}

#[test]
fn a_bad_value_in_a_split_file_has_the_correct_line_number() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("late.csv");
    let mut file = std::io::BufWriter::new(fs::File::create(&path).expect("create"));
    writeln!(file, "id,text").expect("write");
    let row_count = 700_000;
    for id in 0..row_count {
        writeln!(file, "{id},\"two\nlines\"").expect("write");
    }
    writeln!(file, "7,x,\"one too many\"").expect("write");
    file.flush().expect("flush");
    drop(file);
    for threads in [1, 4] {
        let sql = format!("SELECT count(*) FROM '{}'", path.display());
        let error = engine(threads).query(&sql).expect_err("a ragged row");
        assert_eq!(error.kind(), ErrorKind::Data);
        let Some(Place::File { line, column, .. }) = error.place() else { panic!("{error}") };
        assert_eq!((*line, *column), (Some(2 * row_count + 2), Some(6)), "{threads} threads");
    }
}

/// The sample suggests BIGINT, but a value much later in the file does not fit that type.
#[test]
fn an_inferred_type_widens_when_needed() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("late.csv");
    let mut file = std::io::BufWriter::new(fs::File::create(&path).expect("create"));
    writeln!(file, "n,id,day").expect("write");
    let row_count = 400_000;
    for row in 0..row_count {
        // Outside all samples: the head, the quarters and the end of the file.
        match row {
            150_000 => writeln!(file, "3.75,00501,2024-02-01 23:59:59"),
            _ => writeln!(file, "{row},{},2024-01-{:02}", row + 1_000_000, row % 28 + 1),
        }
        .expect("write");
    }
    file.flush().expect("flush");
    drop(file);
    let engine = engine(2);
    let sql = format!(
        "SELECT sum(n) AS n, max(id) AS id, max(day) AS day, count(*) AS c FROM '{}'
         WHERE id = '00501'",
        path.display()
    );
    let answer = engine.query(&sql).expect("widens");
    let shown: Vec<String> = answer.to_string().split_whitespace().map(str::to_string).collect();
    assert!(shown.join(" ").contains("3.75 │ 00501 │ 2024-02-01 23:59:59 │ 1"), "{shown:?}");
    let notes: Vec<_> = answer.notes().iter().map(ToString::to_string).collect();
    assert!(notes.iter().any(|note| note.contains("widened the type of `n`")), "{notes:?}");
    assert!(notes.iter().any(|note| note.contains("late.csv:150002:1")), "{notes:?}");
}

#[test]
fn a_file_that_changes_during_a_scan_gives_an_error_or_the_old_result() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("changing.csv");
    quoted_file(&path, 300_000);
    let engine = engine(2);
    let sql = format!("SELECT id FROM '{}'", path.display());
    let mut answer = engine.query_stream(&sql).expect("starts");
    let first = answer.next().expect("a batch").expect("rows").num_rows();
    fs::write(&path, "id,text,more\n1,a,b\n").expect("replace by a shorter file");
    let mut rows = first;
    let mut failed = None;
    for batch in answer.by_ref() {
        match batch {
            Ok(batch) => rows += batch.num_rows(),
            Err(error) => failed = Some(error),
        }
    }
    match failed {
        Some(error) => assert!(error.message().contains("changed while it was read"), "{error}"),
        None => assert_eq!(rows, 300_000),
    }
}

/// The file is not loaded whole, so its end is still unread when its first rows are returned.
#[test]
fn an_arrow_file_is_read_batch_by_batch() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.arrow");
    let (engine, name) = (engine(1), path.display());
    engine.query(&format!("COPY (FROM range(1000000)) TO '{name}'")).expect("written");
    let mut answer = engine.query_stream(&format!("FROM '{name}'")).expect("starts");
    answer.next().expect("a batch").expect("rows");
    fs::write(&path, "ARROW1").expect("cut");
    let error = answer.find_map(Result::err).expect("an error");
    assert!(error.message().starts_with("the file changed while it was read"), "{error}");
}

#[test]
fn malformed_parquet_is_an_error_and_never_a_panic() {
    let dir = tempfile::tempdir().expect("dir");
    let good = fs::read("testdata/formats/data.parquet").expect("a Parquet file");
    let path = dir.path().join("bad.parquet");
    let engine = engine(2);
    let mut errors = 0;
    // Corrupts every byte of the footer and many of the others, one at a time.
    for position in some_of(0..good.len()) {
        for &value in variations(&[0xff, 0x00, 0x7f], 1) {
            let mut bad = good.clone();
            bad[position] = value;
            fs::write(&path, &bad).expect("write");
            let sql = format!("SELECT * FROM '{}'", path.display());
            if let Err(error) = engine.query(&sql) {
                errors += 1;
                assert_ne!(error.kind(), ErrorKind::Internal, "byte {position}: {error}");
            }
        }
    }
    for len in some_of(0..good.len()) {
        fs::write(&path, &good[..len]).expect("write");
        let sql = format!("SELECT * FROM '{}'", path.display());
        assert!(engine.query(&sql).is_err(), "{len} of {} bytes", good.len());
    }
    assert!(errors > 50, "the test breaks files: {errors}");
}

/// The files come from fuzz/bombs.py. Unchecked, each would abort the process or allocate
/// gigabytes.
#[test]
fn declared_parquet_sizes_are_validated_before_allocation() {
    let dir = tempfile::tempdir().expect("dir");
    let group = b"\x35\x02\x18\x01g\x15\x02\x00".repeat(1 << 14);
    let column = b"\x15\x02\x25\x02\x18\x01a\x00";
    let footer =
        [b"\x15\x02\x19\xfc\x81\x80\x01", &group[..], column, b"\x16\x00\x19\x0c\x00"].concat();
    let deep = [b"PAR1", &footer[..], &(footer.len() as u32).to_le_bytes(), b"PAR1"].concat();
    fs::write(dir.path().join("deep.parquet"), deep).expect("written");
    let engine = Engine::builder().memory("200MB").expect("a size").build().expect("opens");
    let malformed = Path::new("testdata/formats/evil");
    for (path, kind, expected) in [
        (dir.path().join("deep.parquet"), ErrorKind::Data, "nested more than"),
        (malformed.join("children.parquet"), ErrorKind::Data, "more columns than it contains"),
        (malformed.join("groups.parquet"), ErrorKind::Data, "malformed footer"),
        (malformed.join("dictionary.parquet"), ErrorKind::Data, "declares 2147483647 values"),
        // Found by fuzzing: the same, with a wrong type for the header of the dictionary.
        (malformed.join("mistyped.parquet"), ErrorKind::Data, "declares 2147483647 values"),
        (malformed.join("claim.parquet"), ErrorKind::Limit, "a page needs at least 2.1"),
        (malformed.join("list.parquet"), ErrorKind::Limit, "a page needs at least"),
    ] {
        let name = path.display().to_string();
        let error = engine.query(&format!("FROM '{name}'")).expect_err(&name);
        let text = error.to_string();
        assert!(error.kind() == kind && text.contains(expected) && text.contains(&name), "{text}");
    }
    let target = dir.path().display();
    let added =
        engine.query(&format!("COPY (SELECT 1 AS a) TO '{target}' (FORMAT parquet, APPEND)"));
    assert!(added.is_ok(), "{added:?}");
}

#[test]
fn memory_is_bounded() {
    let engine =
        Engine::builder().memory("4MB").expect("a size").threads(2).build().expect("opens");
    let sql = "SELECT array_agg(value) AS a FROM generate_series(1, 20000000) t(value)";
    let error = engine.query(sql).expect_err("does not fit");
    assert_eq!(error.kind(), ErrorKind::Limit, "{error}");
}

/// A sort and an aggregate that exceed the memory limit spill to disk, and leave no spill files.
#[test]
fn operators_that_exceed_the_memory_limit_spill_to_disk() {
    let dir = tempfile::tempdir().expect("dir");
    let open = |memory: &str| {
        let builder = Engine::builder().threads(2).spill_dir(dir.path());
        builder.memory(memory).expect("a size").build().expect("opens")
    };
    let (small, large) = (open("64MB"), open("2GB"));
    let numbers = "SELECT value AS id, repeat(CAST(value AS VARCHAR), 8) AS text FROM generate_series(1, 1000000)";
    for sql in some_of([
        format!(
            "SELECT count(*), max(r) FROM (SELECT row_number() OVER (ORDER BY text, id) AS r FROM ({numbers}) t) s"
        ),
        format!(
            "SELECT count(*), sum(n) FROM (SELECT text, count(*) AS n FROM ({numbers}) t GROUP BY text) s"
        ),
    ]) {
        let handle = Handle::default();
        let session = small.default_session();
        let found = session
            .query_stream(&sql, &Params::new(), &handle)
            .and_then(swath::AnswerStream::collect_all)
            .unwrap_or_else(|error| panic!("{sql}: {error}"));
        let spilled = handle.progress().expect("it had a plan").spilled_bytes;
        assert!(spilled > 0, "{sql} did not need the disk");
        assert_eq!(found.to_string(), large.query(&sql).expect("answers").to_string());
    }
    drop((small, large));
    assert_eq!(fs::read_dir(dir.path()).expect("a folder").count(), 0, "nothing is left");
}

/// A LIMIT over files that several partitions share returns the first rows, whichever partition is
/// ahead.
#[test]
fn a_limit_returns_the_same_rows_for_any_number_of_partitions() {
    let dir = tempfile::tempdir().expect("dir");
    // Large enough that no single partition reads all of it.
    let long = "x".repeat(100_000);
    for file in 0..8 {
        let mut text = String::from("id,long\n");
        for row in 0..50 {
            text += &format!("{},{long}\n", file * 50 + row);
        }
        fs::write(dir.path().join(format!("{file}.csv")), text).expect("written");
    }
    let path = dir.path().display();
    for (filter, ids) in some_of([("id % 90 = 89", "89 179 269"), ("id > 290", "291 292 293")]) {
        let sql = format!("SELECT id FROM '{path}' WHERE {filter} LIMIT 3");
        for &threads in variations(&[5, 1, 2, 5, 5], 1) {
            let found = engine(threads).query(&sql).expect("answers").to_string();
            let found: Vec<&str> = found.lines().skip(3).take(3).map(str::trim).collect();
            assert_eq!(found.join(" "), ids, "{threads}");
        }
    }
    for keys in some_of(["", "GROUP BY id % 2 ORDER BY 2"]) {
        let sql =
            format!("SELECT list(id), first(id), last(id) FROM '{path}' WHERE id % 33 = 0 {keys}");
        let rows = |threads| crate::slt::rows(&engine(threads).query(&sql).expect("answers"));
        let expected = rows(1);
        assert!(
            variations(&[5, 2, 8], 1).iter().all(|&threads| rows(threads) == expected),
            "{sql}"
        );
        let low_memory =
            engine(5).query(&format!("SET swath.frugal = on; {sql}")).expect("answers");
        assert_eq!(crate::slt::rows(&low_memory), expected, "{sql}");
    }
}

/// The result of a statement over the view `t`, which must be the same for any number of threads.
fn deterministic_result(setting: &str, sql: &str) -> Vec<Vec<String>> {
    let view = "CREATE VIEW t AS SELECT value * 7919 % 40000 * 1009 AS k, value AS v, sin(value) * 1e6 AS x \
                FROM range(40000)";
    let script = format!("{setting} {view}; {sql}");
    let rows = |threads| crate::slt::rows(&engine(threads).query(&script).expect("answers"));
    let expected = rows(1);
    assert!([2, 3, 8].into_iter().all(|threads| rows(threads) == expected), "{sql}");
    expected
}

#[test]
fn a_limit_takes_the_smallest_keys_of_groups_that_tie() {
    for sql in some_of([
        "SELECT k, count(*) FROM t GROUP BY k LIMIT 2",
        "SELECT k AS key, count(*) AS n FROM t GROUP BY ALL HAVING n < 9 ORDER BY n DESC LIMIT 2",
        "SELECT k, max(1) AS m FROM t GROUP BY k ORDER BY m DESC LIMIT 2",
        "SELECT min(k), 1 FROM t GROUP BY v ORDER BY count(*) LIMIT 2",
        "WITH g AS (SELECT k, count(*) AS n FROM t GROUP BY ROLLUP (k)) FROM g ORDER BY n LIMIT 2",
        "SELECT k, 1 FROM t WHERE k IN (SELECT k FROM t GROUP BY k ORDER BY count(*) LIMIT 2) ORDER BY k",
        "CREATE TABLE g AS SELECT k, count(*) FROM t GROUP BY k LIMIT 2; FROM g ORDER BY k",
    ]) {
        assert_eq!(deterministic_result("", sql), [["0", "1"], ["1009", "1"]], "{sql}");
    }
}

#[test]
fn sums_of_different_doubles_are_deterministic() {
    let sql = "SELECT sum(DISTINCT x) = sum(x), avg(DISTINCT x) = avg(x), count(DISTINCT v) FROM t";
    assert_eq!(deterministic_result("", sql), [["true", "true", "40000"]]);
}

#[test]
fn results_that_sql_leaves_undefined_are_repeatable_on_request() {
    let setting = "SET swath.repeatable = on;";
    for (sql, has_tasks) in some_of([
        ("SELECT k % 99, sum(x) FROM t GROUP BY 1", true),
        ("SELECT a.v FROM t a JOIN t b USING (k) ORDER BY k % 2 LIMIT 9", true),
        ("SELECT DISTINCT k::VARCHAR FROM t LIMIT 3", false),
        ("SELECT DISTINCT ON (k % 9) v FROM t ORDER BY k % 9", false),
        ("SELECT arg_max(v, k % 7), approx_quantile(x, 0.3) FROM t", false),
        (
            "SELECT sum(v) FROM (FROM t QUALIFY row_number() OVER (PARTITION BY k % 99 ORDER BY k % 2) = 1)",
            false,
        ),
        ("SELECT sum(v) FROM t WHERE k IN (SELECT k FROM t GROUP BY k LIMIT 5)", false),
        ("SELECT [k % 99], count(*) FROM t GROUP BY 1", false),
    ]) {
        deterministic_result(setting, sql);
        let view = "CREATE VIEW t AS SELECT value AS k, value AS v, value AS x FROM range(40000)";
        let stages = engine(7).query(&format!("{setting} {view}; EXPLAIN STAGES {sql}"));
        assert_eq!(stages.expect("stages").to_string().contains("7 tasks"), has_tasks, "{sql}");
    }
}

/// Joins fall back to sorting, and sorts merge fewer runs at once.
#[test]
fn joins_and_sorts_have_a_low_memory_fallback() {
    let open = |memory: &str| {
        Engine::builder().threads(2).memory(memory).expect("a size").build().expect("opens")
    };
    let (small, large) = (open("20MB"), open("2GB"));
    let numbers = |factor: u32| {
        format!("SELECT value * {factor} % 1000003 AS k FROM generate_series(1, 1000000) t(value)")
    };
    for sql in some_of([
        "SELECT value FROM generate_series(1, 1000000) t(value) ORDER BY value % 1000, value"
            .to_string(),
        format!(
            "SELECT count(*), sum(b.k) FROM ({}) a JOIN ({}) b ON a.k = b.k",
            numbers(7),
            numbers(5)
        ),
        // A top-N keeps its rows in memory, unless there are too many.
        "SELECT count(*), sum(value) FROM (SELECT value FROM generate_series(1, 1000000) t(value) \
         ORDER BY value % 1000, value LIMIT 900000) t"
            .to_string(),
    ]) {
        let found = small.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(found.to_string(), large.query(&sql).expect("answers").to_string());
    }
}

/// Operators that buffer all their rows, run with a fraction of the memory that those rows need.
#[test]
fn medians_lists_and_long_strings_spill_to_disk() {
    let small = Engine::builder().threads(2).memory("6MB").expect("a size").build().expect("opens");
    let rows = |count: u32| {
        format!(
            "(SELECT value AS v, nullif(value * 7919 % 1000003 - 400000, 7) AS x FROM range({count})) t"
        )
    };
    for sql in some_of([
        format!("SELECT median(x), quantile_cont(x / 3, 0.31), count(*) FROM {}", rows(600_000)),
        format!(
            "SELECT v % 2, median(x::DECIMAL(12,2)) FROM {} GROUP BY 1 ORDER BY 1",
            rows(500_001)
        ),
        format!(
            "SELECT count(*), max(l[7]) FROM (SELECT list(repeat(x::VARCHAR, 20) ORDER BY v DESC) AS l FROM {} GROUP BY v % 999) s",
            rows(100_000)
        ),
        // More runs than are merged at once.
        format!(
            "SELECT sum(v * (n % 7)) FROM (SELECT v, row_number() OVER (ORDER BY lpad(x::VARCHAR, 200, '.') DESC, v) AS n FROM {}) s",
            rows(450_000)
        ),
    ]) {
        let found = small.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        assert_eq!(found.to_string(), engine(2).query(&sql).expect("answers").to_string(), "{sql}");
    }
}

/// Wherever a function panics, its statement fails, and all memory and threads are available to the
/// next one.
#[test]
fn a_panic_fails_only_its_statement() {
    use datafusion::arrow::datatypes::DataType::Int64;
    use datafusion::logical_expr::{Volatility, create_udf};
    let engine =
        Engine::builder().threads(2).memory("20MB").expect("a size").build().expect("opens");
    let panics = std::sync::Arc::new(|_: &[_]| std::panic::resume_unwind(Box::new("on purpose")));
    let session = engine.default_session();
    session.register_udf(create_udf("fails", vec![Int64], Int64, Volatility::Immutable, panics));
    let statements = [
        "SELECT fails(1)",
        "SELECT fails(v) FROM t",
        "SELECT v FROM t WHERE fails(v) > 0",
        "SELECT sum(fails(v)) FROM t",
        "SELECT fails(v), count(*) FROM t GROUP BY 1",
        "SELECT fails(count(*)) FROM t GROUP BY v",
        "SELECT list(fails(v)) FROM t GROUP BY v % 3",
        "SELECT v FROM t ORDER BY fails(v)",
        "SELECT v FROM t ORDER BY fails(v) LIMIT 3",
        "SELECT sum(fails(v)) OVER (PARTITION BY v % 3) FROM t",
        "SELECT count(*) FROM t a JOIN t b ON fails(a.v) = b.v",
        "SELECT count(*) FROM t a FULL JOIN t b ON a.v = b.v AND fails(a.v + b.v) > 0",
        "SELECT count(*) FROM t a, t b WHERE fails(a.v + b.v) > 0",
        "SELECT v FROM t WHERE v > (SELECT max(fails(v)) FROM t)",
        "SELECT v FROM t UNION ALL SELECT fails(v) FROM t",
        "SELECT unnest([fails(v)]) FROM t",
        "WITH RECURSIVE r(n) AS (SELECT 1 UNION ALL SELECT fails(n) FROM r) SELECT n FROM r",
        "CREATE TABLE u AS SELECT fails(v) FROM t",
        "SELECT count(*) FROM 'testdata/tpch/orders.csv' WHERE fails(o_orderkey) > 0",
        "SELECT fails(year + amount::BIGINT) FROM 'testdata/sales'",
    ];
    session.query("CREATE VIEW t AS SELECT value AS v FROM range(3000)").expect("a view");
    for sql in statements.iter().cycle().take(if is_long() { 1000 } else { 100 }) {
        let error = session.query(sql).expect_err(sql);
        // The second message comes from a partition that was only waiting for the build side of a
        // join.
        let causes = ["on purpose", "inner future panicked"];
        assert!(causes.iter().any(|cause| error.message().contains(cause)), "{sql}: {error}");
    }
    let most_memory = session.query("SELECT len(list(value)) FROM range(500000)");
    assert!(most_memory.expect("answers").to_string().contains("500000"));
}

/// Each would overflow the stack, fill the memory or take minutes.
#[test]
fn pathological_text_files_are_errors_with_a_position() {
    let dir = tempfile::tempdir().expect("dir");
    let count_rows = |name: &str, text: String| {
        let path = dir.path().join(name);
        fs::write(&path, text).expect("written");
        let answer = engine(2).query(&format!("SELECT * FROM '{}'", path.display()));
        answer.map(|answer| answer.row_count()).map_err(|error| error.to_string())
    };
    let nested = |depth: usize| format!("{{\"a\":{}{}}}", "[".repeat(depth), "]".repeat(depth));
    assert_eq!(count_rows("deep.json", nested(999)), Ok(1));
    assert_eq!(
        count_rows("blank.csv", format!("a\n1\n{}2\n\n", "\n".repeat(400_000))),
        Ok(400_002)
    );
    let commas = ",".repeat(300_000);
    let keyed = |before: &str, after: &str| -> String {
        (0..20_001).map(|id| format!("{before}{{\"{id}\":1}}{after}\n")).collect()
    };
    fs::write(dir.path().join("map.json"), keyed("{\"a\":", "}")).expect("written");
    let map =
        engine(2).query(&format!("SELECT a FROM '{}/map.json' LIMIT 1", dir.path().display()));
    assert_eq!(crate::slt::rows(&map.expect("answers")), [["{\"0\":1}"]]);
    for (name, text, expected, line) in [
        ("deeper.json", nested(100_000), "nested more than", 1),
        ("keys.json", keyed("", ""), "more than 20,000 distinct keys", 20_001),
        ("wide.csv", commas.clone(), "more than 250,000 fields", 1),
        ("late.csv", format!("a,b\n1,2\n{commas}\"x\n"), "more than 250,000 fields", 3),
    ] {
        let error = count_rows(name, text).expect_err(name);
        assert!(error.contains(expected) && error.contains(&format!("{name}:{line}")), "{error}");
    }
}

/// COPY renames the file into place once it is complete, so an earlier failure leaves the old file
/// intact.
#[test]
fn a_copy_is_atomic() {
    let dir = tempfile::tempdir().expect("dir");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let engine = engine(2);
    let query = |sql: String| engine.query(&sql).map(|answer| answer.to_string());
    for name in ["a.parquet", "a.csv", "a.jsonl", "a.arrow", "a.csv.gz"] {
        let target = path(name);
        let rows = "SELECT value AS id, 'x' || value AS text FROM generate_series(1, 20000)";
        let count = query(format!("COPY ({rows}) TO '{target}'")).expect("copies");
        assert!(count.contains("20000"), "{count}");
        let back = query(format!("SELECT count(*), sum(id), max(text) FROM '{target}'"));
        let expected = query(format!("SELECT count(*), sum(id), max(text) FROM ({rows}) t"));
        let rows_of = |shown: String| shown.lines().skip(3).collect::<Vec<_>>().join("\n");
        assert_eq!(rows_of(back.expect("reads")), rows_of(expected.expect("answers")), "{name}");
    }
    // An error partway through the rows.
    let target = path("a.csv");
    let before = fs::read(&target).expect("bytes");
    let failing = format!("COPY (SELECT 1 // (id - 15000) AS x FROM '{target}') TO '{target}'");
    assert!(query(failing).is_err());
    assert_eq!(fs::read(&target).expect("bytes"), before);
    // A file can be copied onto itself, and a value that widens its column during the copy is not
    // an error.
    let odd = path("odd.csv");
    let text: String = (0..100_000).map(|row| format!("{row},1\n")).collect();
    fs::write(&odd, format!("a,b\n{text}odd,2\n")).expect("written");
    query(format!("COPY (SELECT * FROM '{odd}') TO '{odd}'")).expect("copies");
    let count = query(format!("SELECT count(*) AS n FROM '{odd}' WHERE b > 0")).expect("reads");
    assert!(count.contains("100001"), "{count}");
    let leftovers = fs::read_dir(dir.path()).expect("a folder").flatten();
    let leftovers: Vec<_> =
        leftovers.filter(|entry| entry.file_name().to_string_lossy().starts_with('.')).collect();
    assert!(leftovers.is_empty(), "{leftovers:?}");
    for refused in [
        format!("COPY (SELECT 1) TO '{}'", dir.path().display()),
        format!("COPY (SELECT 1 AS a) TO '{}'", path("no/such/folder/x.csv")),
        format!("COPY (SELECT 1 AS a) TO '{}'", path("x.unknown")),
    ] {
        assert!(query(refused.clone()).is_err(), "{refused}");
    }
    query(format!("EXPLAIN ANALYZE COPY (SELECT 1 AS a) TO '{}'", path("y.csv"))).expect("runs");
    assert!(!Path::new(&path("y.csv")).exists());
}

#[test]
fn execution_time_is_bounded() {
    let engine =
        Engine::builder().timeout(std::time::Duration::from_millis(50)).build().expect("opens");
    let sql = "SELECT count(*) FROM generate_series(1, 100000000000) t(value) WHERE value % 7 = 8";
    let error = engine.query(sql).expect_err("takes too long");
    assert_eq!(error.kind(), ErrorKind::Limit, "{error}");
}

/// A function runs on one batch for longer than the timeout. Later statements still get threads.
#[test]
fn a_slow_function_does_not_block_other_statements() {
    let limit = std::time::Duration::from_millis(100);
    let engine = Engine::builder().threads(1).timeout(limit).build().expect("opens");
    let long =
        "SELECT levenshtein(repeat('x', 40000 * i), repeat('y', 40000 * i)) FROM (VALUES (1)) t(i)";
    let error = engine.query(long).expect_err("too late");
    assert_eq!(error.kind(), ErrorKind::Limit, "{error}");
    let next = Engine::query(&engine, "SELECT 1").expect("answers");
    assert_eq!(next.row_count(), 1);
}

#[test]
fn a_statement_can_be_canceled() {
    let engine = engine(2);
    let sql = "SELECT value FROM generate_series(1, 100000000000) t(value)";
    let mut answer = engine.query_stream(sql).expect("starts");
    answer.next().expect("a batch").expect("rows");
    answer.handle().cancel();
    let last = answer.by_ref().last();
    let error = last.expect("an end").expect_err("was stopped");
    assert_eq!(error.kind(), ErrorKind::Interrupted);
}

/// Pruned files are never read, so a corrupt one causes no error.
#[test]
fn a_corrupt_file_in_a_pruned_partition_is_not_an_error() {
    let dir = tempfile::tempdir().expect("dir");
    for (directory, bytes) in [("k=1", b"id\n5\n".as_slice()), ("k=2", b"PAR1PAR1".as_slice())] {
        fs::create_dir(dir.path().join(directory)).expect("folder");
        fs::write(dir.path().join(directory).join("file"), bytes).expect("write");
    }
    let engine = engine(2);
    let root = dir.path().display();
    let answer = engine.query(&format!("SELECT id FROM '{root}' WHERE k = 1")).expect("pruned");
    assert_eq!(answer.row_count(), 1);
    let error = engine.query(&format!("SELECT id FROM '{root}'")).expect_err("not pruned");
    assert!(error.to_string().contains("k=2/file"), "{error}");
}

#[test]
fn a_statement_with_too_many_tokens_is_rejected_before_parsing() {
    let session = engine(1).session();
    session.query("SET swath.planning_limit = '1s'").expect("set");
    let words = "a, ".repeat(200_000);
    let error = session.parse(&format!("SELECT {words}")).expect_err("too long");
    assert!(error.message().contains("more than 200,000 tokens"), "{error}");
    assert!(session.parse(&format!("-- it's a text\nSELECT '{words}'")).is_ok());
    let strings = "'a; b', ".repeat(200_000);
    assert_eq!(
        session.parse(&format!("SELECT {strings}")).expect_err("too long").kind(),
        ErrorKind::Limit
    );
}

/// Unchecked, each would overflow the stack, or occupy a thread indefinitely and exhaust the
/// memory.
#[test]
fn short_pathological_statements_are_errors() {
    let nested = |before: &str, inner: &str, after: &str, depth: usize| {
        format!("SELECT {}{inner}{}", before.repeat(depth), after.repeat(depth))
    };
    let twice = |n| format!(", t{} AS (FROM t{n} UNION ALL FROM t{n})", n + 1);
    let twice: String = (0..80).map(twice).collect();
    for (sql, expected) in some_of([
        (nested("CAST(", "1 +", " AS INT)", 60), "expected AS"),
        (nested("POSITION(", "1 +", ")", 60), "has a syntax error"),
        (nested("CAST(", "1", " AS INT)", 1000), "levels deep"),
        (nested("(SELECT ", "1", ")", 60), "subqueries in expressions"),
        (nested("EXISTS (SELECT ", "1", ")", 25), "subqueries in expressions"),
        (nested("INTERVAL ", "1", "", 50_000), "a chain"),
        (nested("", "1", " ISNULL", 50_000), "a chain"),
        (nested("value * ", "1", "", 50_000), "a chain"),
        (nested("a.", "a", "", 50_000), "levels deep"),
        (format!("SELECT NULL::{}", "Nullable(".repeat(50_000)), "levels deep"),
        ("EXPLAIN ".repeat(50_000), "a chain"),
        (format!("FROM t {}", "QUALIFY ".repeat(50_000)), "expected end of statement"),
        (nested("coalesce(", "random()", ", 1)", 80), "repeated parts are expanded"),
        (
            nested("(", "random() > 0", " BETWEEN false AND true)", 80),
            "repeated parts are expanded",
        ),
        (format!("WITH t0 AS (SELECT 1){twice} FROM t80"), "repeated parts are expanded"),
        (format!("FROM '{}'", "{a,b}".repeat(3000)), "too many paths"),
        ("FROM 'testdata/regions/**/?/part-{88824..04}/*.csv'".to_string(), "too many paths"),
        (format!("FROM '{}'", "{".repeat(100_000)), "longer than"),
    ]) {
        let error = engine(1).query(&sql).expect_err(&sql[..40]);
        assert!(error.message().contains(expected), "{}: {}", &sql[..40], error.message());
    }
    assert!(engine(1).query(&nested("coalesce(NULL, ", "1", ")", 40)).is_ok());
    assert!(engine(1).query(&nested("(SELECT 1) + ", "1", "", 40)).is_ok());
}

#[test]
fn huge_numbers_in_a_statement_cause_no_huge_allocation() {
    let sql = "SELECT x % 3, max(x) AS m FROM range(9) t(x) GROUP BY 1 ORDER BY m DESC LIMIT 100000000000";
    assert_eq!(engine(2).query(sql).expect("answers").row_count(), 3);
    for sql in [
        "SET datafusion.execution.target_partitions = 100000000000",
        "SET datafusion.execution.batch_size = 100000000000",
        "SELECT approx_percentile_cont(x, 0.5, 100000000000) FROM range(3) t(x)",
        "SELECT NULL::INT[2000000000]",
        "SELECT arrow_cast(NULL, 'FixedSizeList(2000000000, Int64)')",
        &format!("SELECT arrow_cast(NULL, '{}Int8{}')", "List(".repeat(30_000), ")".repeat(30_000)),
        &format!("SELECT count(*) FROM range(2) t(x) GROUP BY CUBE({}x)", "x, ".repeat(29)),
        "SELECT count(*) OVER (ROWS BETWEEN CURRENT ROW AND 18446744073709551615 FOLLOWING) FROM range(3)",
    ] {
        assert_eq!(engine(2).query(sql).expect_err(sql).kind(), ErrorKind::Sql);
    }
}

#[test]
fn statements_found_by_fuzzing_cause_no_internal_error() {
    let error = engine(1).query("SELECT true BETWEEN 0.7 AND 0.8").expect_err("no common type");
    assert!(error.kind() == ErrorKind::Sql && !error.to_string().contains("report"), "{error}");
    assert_eq!(engine(1).query("VALUES (1, (SELECT 2))").expect("valid").row_count(), 1);
}

#[test]
fn a_format_or_a_type_never_loses_precision_silently() {
    let dir = tempfile::tempdir().expect("dir");
    let path = dir.path().join("t.csv");
    fs::write(&path, "day,x\n01/02/2023 10:30,1e-60\n").expect("written");
    let options = "dateformat => '%d/%m/%Y %H:%M', types => {'x': 'FLOAT'}";
    let answer = engine(1)
        .query(&format!("FROM read_csv('{}', {options})", path.display()))
        .expect("answers");
    assert!(answer.to_string().contains("10:30"), "{answer}");
    assert!(format!("{:?}", answer.notes()).contains("Rounded"), "{:?}", answer.notes());
}

/// The allocation is rejected before the memory is filled.
#[test]
fn a_value_far_beyond_the_memory_limit_is_not_allocated() {
    let sql = "SELECT len(range(value * 200000000)) FROM range(2)";
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_swath"));
    let done =
        command.args(["--no-rc", "--no-cache", "--memory", "100MB", sql]).output().expect("runs");
    let stderr = String::from_utf8_lossy(&done.stderr);
    assert!(
        done.status.code() == Some(4) && stderr.contains("a single allocation of 1.60 GB"),
        "{stderr}"
    );
}

#[cfg(unix)]
#[test]
fn a_sort_spills_more_runs_than_it_may_open_files() {
    let sql = "COPY (SELECT x, repeat('a', 100) || x FROM range(2000000) t(x) ORDER BY x % 1009) TO '/dev/null' (FORMAT arrow)";
    let script = r#"ulimit -n 48; exec "$0" --no-rc --no-cache --format csv --threads 1 --memory 8MB "$1" 2>&1"#;
    let done = std::process::Command::new("sh")
        .args(["-c", script, env!("CARGO_BIN_EXE_swath"), sql])
        .output();
    let stdout = String::from_utf8(done.expect("runs").stdout).expect("text");
    assert!(stdout.contains("2000000"), "{stdout}");
}
