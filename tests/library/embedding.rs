//! The library as other programs use it.

use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use datafusion::arrow::array::{Int64Array, RecordBatch};
use datafusion::arrow::datatypes::{DataType, Field, Schema};
use datafusion::catalog::MemTable;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use swath::{Engine, ErrorCode, ErrorKind, Handle, NoteKind, Param, Params, params};

use crate::slt::rows;

#[test]
fn an_answer_prints_as_a_table_and_carries_its_notes() {
    let engine = Engine::open().expect("opens");
    let answer = engine
        .query(
            "SELECT region, sum(amount) AS total FROM 'testdata/sales' GROUP BY ALL ORDER BY total",
        )
        .expect("answers");
    insta::assert_snapshot!(answer, @r"
     region  │         total
     varchar │ decimal(20,2)
    ─────────┼───────────────
     east    │       9117.05
     west    │       9636.56
     north   │      10359.94
     south   │      11969.78
    4 rows
    ");
    let answer = engine.query("SELECT * FROM 'testdata/traps/duplicates'").expect("answers");
    assert_eq!(answer.notes().len(), 1);
    assert_eq!(answer.notes()[0].kind, NoteKind::Duplicate);
}

#[test]
fn notes_say_what_was_guessed() {
    let engine = Engine::open().expect("opens");
    let mut all = Vec::new();
    let files = ["latin1.csv", "preamble.csv", "duplicate.csv", "dates.csv", "na.csv", "words.csv"];
    for path in ["extra", "widen"].into_iter().chain(files) {
        let answer = engine.query(&format!("SELECT * FROM 'testdata/traps/{path}'")).expect(path);
        all.extend(answer.notes().iter().map(|note| format!("{}: {note}", note.kind.name())));
    }
    let answer = engine.query("SELECT * FROM 'testdata/hive/mixed'").expect("mixed");
    all.extend(answer.notes().iter().map(|note| format!("{}: {note}", note.kind.name())));
    insta::assert_snapshot!(all.join("\n"), @"
    missing_column: `c` missing in 1 of 2 files; filled with NULL
    encoding: testdata/traps/latin1.csv: not valid UTF-8; guessed the encoding windows-1252
    dialect: testdata/traps/preamble.csv: skipped 2 lines before the header
    renamed: testdata/traps/duplicate.csv: column 2 has the duplicate name `a`; renamed it to `a_1`
    date_order: `d3` contains dates whose day and month order is ambiguous and is read as VARCHAR; to set the order: dateformat => '%d/%m/%Y' or dateformat => '%m/%d/%Y'
    null_word: 'NA' is NULL only in columns that are not VARCHAR, and stays a string in `y`; to read it as NULL everywhere: nullstr => 'NA'
    null_word: treated 'NA' and similar values as NULL (1 time, first at testdata/traps/na.csv, `x`)
    widened: `stock` contains numbers but is read as VARCHAR because of 'sold out'; nullstr => 'sold out' reads it as NULL
    layout: 1 of 2 files are outside the partition directories year=; their missing keys are NULL (first: testdata/hive/mixed/root.csv)
    ");
}

#[test]
fn parameters_are_bound_and_not_interpolated() {
    let engine = Engine::open().expect("opens");
    let params = params! { "text" => "x' OR '1'='1", "least" => 2_i64, "day" => "2024-01-02" };
    let sql = "SELECT count(*) AS n FROM 'testdata/hive/days' WHERE day >= $day AND n >= $least";
    let answer = engine.query_with(sql, &params).expect("answers");
    assert!(answer.to_string().contains("\n      1\n"), "{answer}");
    let answer = engine.query_with("SELECT 1 WHERE 'a' = $text", &params).expect("answers");
    assert_eq!(answer.row_count(), 0);
    assert_eq!(Param::parse("007"), Param::Text("007".into()));
    assert_eq!(Param::parse("-7"), Param::Integer(-7));
    assert_eq!(Param::parse("0.10"), Param::Number("0.10".into()));
}

#[test]
fn the_library_works_inside_a_runtime_and_without_one() {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    runtime.block_on(async {
        let engine = Engine::open().expect("opens");
        assert_eq!(engine.query("SELECT 1").expect("blocking").row_count(), 1);
        assert_eq!(engine.query_async("SELECT 1").await.expect("async").row_count(), 1);
        let mut stream = engine.query_stream_async("SELECT 1").await.expect("stream");
        assert_eq!(
            stream.next_batch().await.expect("batch").map(|batch| batch.num_rows()),
            Some(1)
        );
        assert!(stream.next_batch().await.expect("end").is_none());
    });
}

#[test]
fn batches_and_locations_become_tables() {
    let engine = Engine::open().expect("opens");
    let session = engine.session();
    let schema = Arc::new(Schema::new(vec![Field::new("Id", DataType::Int64, false)]));
    let batch = RecordBatch::try_new(schema, vec![Arc::new(Int64Array::from(vec![1, 2]))]);
    session.register_batches("ids", vec![batch.expect("a batch")]).expect("registers");
    session.register("zeros", "testdata/traps/zeros.csv").expect("registers");
    let answer = session
        .query("SELECT z.id FROM ids JOIN zeros z ON z.n = ids.Id ORDER BY 1")
        .expect("answers");
    assert_eq!(answer.row_count(), 2);
    assert_eq!(session.table_names(), ["ids", "zeros"]);
    assert!(engine.query("SELECT * FROM ids").is_err(), "sessions are apart");
}

#[test]
fn a_group_key_that_is_a_partition_key_is_not_exchanged() {
    let engine = Engine::builder().threads(2).build().expect("opens");
    let explain = |sql: &str| engine.query(&format!("EXPLAIN {sql}")).expect("plans").to_string();
    let by_key = explain("SELECT region, count(*) FROM 'testdata/sales' GROUP BY region");
    assert!(!by_key.contains("Exchange"), "{by_key}");
    assert!(by_key.contains("Aggregate (single)"), "{by_key}");
    let by_both =
        explain("SELECT year, region, sum(amount) FROM 'testdata/sales' GROUP BY year, region");
    assert!(!by_both.contains("Exchange"), "{by_both}");
    let by_value = explain("SELECT product, count(*) FROM 'testdata/sales' GROUP BY product");
    assert!(by_value.contains("Exchange: hash(product) into 2 tasks"), "{by_value}");
    let pruned = explain("SELECT count(product) FROM 'testdata/sales' WHERE region = 'east'");
    // The other two are Parquet.
    assert!(pruned.contains("2 of 6 files"), "{pruned}");
}

/// EXPLAIN STAGES shows the stage boundaries and, with ANALYZE, the metrics of each stage. The JSON
/// format has the same information.
#[test]
fn stages_are_drawn_measured_and_told() {
    let engine = Engine::builder().threads(2).build().expect("opens");
    let sql = "SELECT l_returnflag, sum(l_quantity) AS q FROM 'testdata/tpch/lineitem.csv' \
               WHERE l_quantity > 10 GROUP BY l_returnflag ORDER BY q";
    let show = |view: &str| engine.query(&format!("{view} {sql}")).expect("plans").to_string();
    insta::assert_snapshot!(show("EXPLAIN STAGES"), @r"
    Stage 1: 1 task, about 5,578 rows, 178 kB
      Scan csv testdata/tpch/lineitem.csv: 1 of 1 file, 714 kB in 1 task
          columns l_quantity, l_returnflag
          filter l_quantity > 10
      exchange: repartition into 2 tasks

    Stage 2: 2 tasks, about 5,578 rows, 268 kB
      from stage 1
      Filter: l_quantity > 10
      Aggregate (partial): sum(l_quantity) by l_returnflag
      exchange: hash(l_returnflag) into 2 tasks

    Stage 3: 2 tasks, about 5,578 rows, 178 kB
      from stage 2
      Aggregate (final): sum(l_quantity) by l_returnflag
      Sort: sum(l_quantity)
      Project: l_returnflag, sum(l_quantity) AS q
      exchange: merge into 1 task, ordered by q

    Stage 4: 1 task, about 5,578 rows, 178 kB
      from stage 3
      output: query result
    ");
    let measured = show("EXPLAIN ANALYZE");
    let has_rows = |operator: &str, rows: &str| {
        let has_both = |line: &str| line.contains(operator) && line.split(' ').any(|it| it == rows);
        measured.lines().any(has_both)
    };
    assert!(has_rows("Scan csv", "6,005") && has_rows("output:", "3"), "{measured}");
    let json: serde_json::Value =
        serde_json::from_str(&show("EXPLAIN (FORMAT json)")).expect("JSON");
    assert_eq!(json["stages"][1]["exchange"]["keys"][0], "l_returnflag");
    assert_eq!(json["stages"][0]["scans"][0]["columns"][0], "l_quantity");
    assert_eq!(json["stages"][3]["inputs"][0], 3);
}

#[test]
fn a_handle_reports_the_progress_of_a_statement() {
    let engine = Engine::builder().threads(2).build().expect("opens");
    let handle = swath::Handle::default();
    assert_eq!(handle.progress(), None);
    let sql = "SELECT l_returnflag, count(*) FROM 'testdata/tpch/lineitem.csv' GROUP BY ALL";
    let stream = engine.default_session().query_stream(sql, &params! {}, &handle);
    stream.and_then(swath::AnswerStream::collect_all).expect("answers");
    let progress = handle.progress().expect("it had a plan");
    assert_eq!(progress.rows_read, 6005);
    // All lines except the header.
    assert!(progress.share().is_some_and(|share| share > 0.999), "{progress:?}");
    assert_eq!(progress.stages_done, progress.stage_count, "{progress:?}");
    assert_eq!(progress.tasks_done, progress.task_count, "{progress:?}");
}

/// Columns are named by the expression that the user wrote, whatever it is rewritten to.
#[test]
fn headers_are_as_written() {
    let engine = Engine::open().expect("opens");
    let sql = "SELECT year(d), max(n, 2), n // 2, ('x').upper(), n + 1, (n + 1) * 2 \
         FROM (VALUES (DATE '2024-01-01', 5)) t(d, n) GROUP BY d, n";
    let answer = engine.query(sql).expect("answers");
    let schema = answer.schema();
    let names: Vec<&str> = schema.fields().iter().map(|field| field.name().as_str()).collect();
    assert_eq!(names, ["year(d)", "max(n, 2)", "n // 2", "('x').upper()", "n + 1", "(n + 1) * 2"]);
    // In a UNION, the first SELECT names the columns.
    let sql = "SELECT sum(n), n FROM (SELECT 1 AS n) t GROUP BY n UNION ALL SELECT 2, 3 EXCEPT SELECT 4, 5";
    let answer = engine.query(sql).expect("answers");
    let schema = answer.schema();
    let names: Vec<&str> = schema.fields().iter().map(|field| field.name().as_str()).collect();
    assert_eq!(names, ["sum(n)", "n"]);
}

/// A join of many tables, which takes a very long time to optimize.
fn many_joins(count: usize) -> String {
    let joined =
        (1..count).map(|at| format!(" JOIN (SELECT 1 AS k) AS j{at} ON j{at}.k = j{}.k", at - 1));
    format!("SELECT count(*) FROM (SELECT 1 AS k) AS j0{}", joined.collect::<String>())
}

#[test]
fn planning_is_bounded_and_can_be_interrupted() {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    let session = engine.session();
    session.query("SET swath.planning_limit = '200ms'").expect("a setting");
    let error = session.query(&many_joins(400)).expect_err("too large");
    assert_eq!(error.kind(), ErrorKind::Limit, "{error}");
    assert!(error.to_string().contains("planning_limit"), "{error}");
    assert_eq!(session.query("SELECT 1").expect("the session goes on").row_count(), 1);
    session.query("SET swath.planning_limit = '1h'").expect("a setting");
    let handle = Handle::default();
    let canceller = handle.clone();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            std::thread::sleep(std::time::Duration::from_millis(100));
            canceller.cancel();
        });
        let params = Params::new();
        let error = session.query_stream(&many_joins(400), &params, &handle).expect_err("stopped");
        assert_eq!(error.kind(), ErrorKind::Interrupted, "{error}");
    });
}

/// 400 days of one file each, in which only the file of one day, far from any sample, differs.
fn many_days(dir: &Path) -> String {
    for day in 0..400 {
        let dir = dir.join(format!("day={day}"));
        std::fs::create_dir_all(&dir).expect("made");
        let text = match day {
            203 => "id,value,extra\n1,none,x\n",
            _ => "id,value\n1,2\n2,3\n",
        };
        std::fs::write(dir.join("part.csv"), text).expect("written");
    }
    dir.display().to_string()
}

#[test]
fn files_pruned_by_path_are_not_sampled() {
    let dir = tempfile::tempdir().expect("dir");
    let days = many_days(dir.path());
    let engine = Engine::builder().threads(2).build().expect("opens");
    let shown = |sql: &str| {
        let answer = engine.query(&sql.replace("DAYS", &days)).expect("runs");
        let notes: Vec<String> = answer.notes().iter().map(ToString::to_string).collect();
        (rows(&answer), notes.join("; "))
    };
    let narrow = "SELECT sum(value) AS s, count(*) AS n FROM 'DAYS' WHERE day BETWEEN 100 AND 109";
    let before = shown(narrow);
    assert_eq!(before.0, [["50", "20"]]);
    assert_eq!(before.1, "");
    // Every file that is read is sampled, and a function of the partition column also prunes.
    for filter in ["day = 203", "day IN (203)", "day % 400 = 203", "filename LIKE '%day=203%'"] {
        let (cells, _) = shown(&format!("SELECT id, value FROM 'DAYS' WHERE {filter}"));
        assert_eq!(cells, [["1", "none"]], "{filter}");
    }
    // A column that the sample lacks is searched for in all files. All files are also inspected if
    // the filter is not on the path.
    let (cells, _) = shown("SELECT value, extra FROM 'DAYS' WHERE day = 203");
    assert_eq!(cells, [["none", "x"]]);
    let (cells, _) = shown("SELECT count(extra) AS n FROM 'DAYS' WHERE day < 100");
    assert_eq!(cells, [["0"]]);
    let sql = format!("SELECT max(value) AS v FROM '{days}' WHERE id = 1");
    let error = engine.query(&sql).expect_err("a word").to_string();
    assert!(error.contains("day=203/part.csv:2") && !error.contains("`extra`"), "{error}");
    let (_, notes) = shown("SELECT max(extra) AS v FROM 'DAYS' WHERE id = 1");
    assert!(notes.contains("`extra` missing in 399 of 400 files"), "{notes}");
    // Two scans of one location need different files, and an aggregate of a partition column needs
    // all.
    let both = "SELECT a.value, b.value AS other FROM 'DAYS' AS a JOIN 'DAYS' AS b ON a.id = b.id
                WHERE a.day = 203 AND b.day = 207";
    assert_eq!(shown(both).0, [["none", "2"]]);
    assert_eq!(shown("SELECT max(day) AS d FROM 'DAYS'").0, [["399"]]);
    // A column that the sample lacks is neither resolved as an outer reference nor omitted from the
    // keys of a natural join.
    for sql in [
        "SELECT o.extra FROM (SELECT 'q' AS extra) o WHERE EXISTS
         (SELECT 1 FROM 'DAYS' WHERE day = 103 AND extra = 'q')",
        "SELECT * FROM (SELECT 'q' AS extra, 1 AS id) a NATURAL JOIN (SELECT * FROM 'DAYS' WHERE day = 103) b",
    ] {
        assert!(shown(sql).0.is_empty(), "{sql}");
    }
    assert_eq!(shown("DESCRIBE SELECT * FROM 'DAYS' WHERE day = 203").0.len(), 4);
    let session = engine.session();
    let prepare = format!("PREPARE p AS SELECT value FROM '{days}' WHERE day = $1; EXECUTE p(203)");
    assert_eq!(rows(&session.query(&prepare).expect("runs")), [["none"]]);
    let prepare = format!("PREPARE q AS SELECT filename FROM '{days}' WHERE day = 203; EXECUTE q");
    assert!(rows(&session.query(&prepare).expect("runs"))[0][0].ends_with("day=203/part.csv"));
    // The information cached by now does not change the result.
    assert_eq!(shown(narrow), before);
    let error = engine.query(&format!("SELECT nope FROM '{days}' WHERE day = 1"));
    let error = error.expect_err("no such column").to_string();
    assert!(error.contains("nope") && error.contains("extra"), "{error}");
}

#[test]
fn errors_have_codes_that_map_to_sqlstate() {
    let engine = Engine::open().expect("opens");
    engine.query("CREATE VIEW v AS SELECT 1 AS a").expect("a view");
    for (sql, sqlstate) in [
        ("SELEC 1", "42601"),
        ("SELECT b FROM v", "42703"),
        ("SELECT a FROM v AS x, v AS y", "42702"),
        ("FROM missing", "42P01"),
        ("SELECT missing(1)", "42883"),
        ("SELECT $missing", "42P02"),
        ("SET missing = 1", "42704"),
        ("CREATE VIEW v AS SELECT 2", "42710"),
        ("SELECT a, count(*) FROM v", "42803"),
        ("SELECT sum(region) FROM 'testdata/sales'", "42804"),
        ("COMMIT", "25P01"),
        ("SELECT 'abc'::INTEGER", "22P02"),
        ("SELECT 'soon'::TIMESTAMP", "22007"),
        ("SELECT 9223372036854775807 + a FROM v", "22003"),
        ("SELECT 1 // 0", "22012"),
        ("SELECT (SELECT * FROM range(2))", "21000"),
        ("FROM 'testdata/traps/ragged.csv'", "22P04"),
        ("FROM 'testdata/missing.csv'", "58P01"),
    ] {
        let error = engine.query(sql).expect_err(sql);
        assert_eq!(error.code().sqlstate(), sqlstate, "{sql}: {error}");
    }
    let small = Engine::builder().memory("1MB").and_then(|builder| builder.build()).expect("opens");
    let error =
        small.query("SELECT list(value) FROM range(2000000) t(value)").expect_err("too big");
    assert_eq!(error.code(), ErrorCode::OutOfMemory, "{error}");
}

#[test]
fn a_number_parameter_must_be_a_number() {
    let engine = Engine::open().expect("opens");
    let square = |text: &str| {
        engine.query_with("SELECT $n ^ 2", &params! { "n" => Param::Number(text.to_string()) })
    };
    for number in ["3", "-3.0", "+3", "003", "0.3e1"] {
        assert_eq!(rows(&square(number).expect(number)), [["9.0"]]);
    }
    for text in ["", "3, 1) + power(3", "(SELECT 3)", "3 -- ", "--3", "nan"] {
        assert_eq!(square(text).expect_err(text).code(), ErrorCode::InvalidParameterValue);
    }
}

/// A function without arguments that calls `body`.
fn udf(name: &str, volatility: Volatility, body: fn()) -> ScalarUDF {
    let call = move |_: &[ColumnarValue]| {
        body();
        Ok(ColumnarValue::Scalar(1_i64.into()))
    };
    create_udf(name, Vec::new(), DataType::Int64, volatility, Arc::new(call))
}

#[test]
fn a_cte_with_a_volatile_udf_is_computed_once() {
    static CALLS: AtomicUsize = AtomicUsize::new(0);
    let session = Engine::open().expect("opens").session();
    session.register_udf(udf("ticket", Volatility::Volatile, || {
        _ = CALLS.fetch_add(1, Ordering::Relaxed)
    }));
    let twice = session.query("WITH c AS (SELECT ticket() AS n) FROM c AS a, c AS b");
    assert_eq!(twice.expect("runs").row_count(), 1);
    assert_eq!(CALLS.load(Ordering::Relaxed), 1);
}

#[test]
fn elapsed_includes_the_work_before_the_first_batch() {
    static CALLED: OnceLock<Instant> = OnceLock::new();
    let session = Engine::open().expect("opens").session();
    session
        .register_udf(udf("mark", Volatility::Volatile, || _ = CALLED.get_or_init(Instant::now)));
    let stream = session.query_stream("SELECT sum(mark())", &Params::new(), &Handle::default());
    let since_call = CALLED.get().expect("called before the first batch").elapsed();
    assert!(stream.and_then(|stream| stream.collect_all()).expect("runs").elapsed() >= since_call);
}

#[test]
fn words_in_string_literals_do_not_affect_planning() {
    let dir = tempfile::tempdir().expect("a directory");
    let days = many_days(dir.path());
    let engine = Engine::open().expect("opens");
    let notes = |sql: &str| engine.session().query(sql).expect(sql).notes().to_vec();
    assert_eq!(notes("SUMMARIZE SELECT 1.5 AS a, 'range(' AS b"), []);
    assert_eq!(notes("SUMMARIZE FROM range(5)")[0].kind, NoteKind::Rounded);
    // `value` would be VARCHAR if all files were inspected.
    let pruned = format!("SELECT 'a NATURAL b', typeof(max(value)) FROM '{days}' WHERE day = 7");
    assert_eq!(rows(&engine.query(&pruned).expect("runs"))[0][1], "BIGINT");
}

#[test]
fn a_watched_query_of_files_runs_again_when_the_table_of_a_clone_changes() {
    let schema = Arc::new(Schema::new(vec![Field::new("n", DataType::Int64, false)]));
    let table = MemTable::try_new(Arc::clone(&schema), vec![Vec::new()]).expect("a table");
    let partition = Arc::clone(&table.batches[0]);
    let engine = Engine::open().expect("opens");
    let session = engine.session().with_table("t", Arc::new(table));
    let sql = "SELECT n FROM t WHERE EXISTS (FROM 'testdata/sales')";
    let watch = session.watch(sql, &Params::new(), std::time::Duration::ZERO, &Handle::default());
    let mut counts = watch.expect("valid").map(|answer| answer.expect("no error").row_count());
    assert_eq!(counts.next(), Some(0));
    let batch = RecordBatch::try_new(schema, vec![Arc::new(Int64Array::from(vec![1]))]);
    partition.blocking_write().push(batch.expect("a batch"));
    assert_eq!(counts.next(), Some(1));
}
