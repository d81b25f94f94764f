//! Reading Delta Lake tables.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, UNIX_EPOCH};

use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use serde_json::{Value, json};
use swath::{Answer, Engine, ErrorCode, Params};

use crate::rounds::some_of;
use crate::support::{file_url, lacks_program};

/// A table whose log is written action by action, as other programs would.
struct Table {
    dir: tempfile::TempDir,
    next_version: u64,
}

impl Table {
    fn new(fields: &[Value], partition_columns: &[&str], configuration: Value) -> Self {
        let mut table = Table { dir: tempfile::tempdir().expect("a directory"), next_version: 0 };
        let features = ["deletionVectors", "columnMapping", "typeWidening"];
        let protocol = json!({"protocol": {"minReaderVersion": 3, "minWriterVersion": 7,
            "readerFeatures": features, "writerFeatures": features}});
        table.commit(&[protocol, metadata(fields, partition_columns, configuration)]);
        table
    }

    fn root(&self) -> String {
        self.dir.path().display().to_string()
    }

    /// Version n is committed n days after 1970-01-01.
    fn commit(&mut self, actions: &[Value]) {
        let log = self.dir.path().join("_delta_log");
        fs::create_dir_all(&log).expect("created");
        let mut file = tempfile::NamedTempFile::new_in(&log).expect("created");
        actions.iter().for_each(|action| writeln!(file, "{action}").expect("written"));
        let time = UNIX_EPOCH + Duration::from_secs(self.next_version * 86_400);
        file.as_file().set_modified(time).expect("dated");
        file.persist(log.join(format!("{:020}.json", self.next_version))).expect("renamed");
        self.next_version += 1;
    }

    /// Writes a data file and returns its `add` action, extended by `more`.
    fn file(&self, name: &str, query: &str, more: Value) -> Value {
        let (scratch, path) =
            (tempfile::tempdir().expect("a directory"), self.dir.path().join(name));
        let written = scratch.path().join("a.parquet");
        let sql = format!("COPY ({query}) TO '{}' (ROW_GROUP_SIZE 10000)", written.display());
        Engine::open().expect("an engine").query(&sql).expect("written");
        let size = fs::copy(written, &path).expect("copied");
        // Caches ignore files that have just changed.
        let file = fs::File::options().write(true).open(&path).expect("opened");
        file.set_modified(UNIX_EPOCH + Duration::from_secs(1)).expect("dated");
        let path = name.replace('%', "%25").replace(' ', "%20");
        let mut add = json!({"path": path, "size": size, "modificationTime": 0,
            "partitionValues": {}, "dataChange": true});
        more.as_object().into_iter().flatten().for_each(|(key, value)| add[key] = value.clone());
        json!({"add": add})
    }

    /// Commits a deletion vector for a file. `rows` are ascending, and at most 4096.
    fn delete_rows(&mut self, add: &Value, rows: &[u16]) -> Value {
        // A magic number, one 32-bit Roaring bitmap with key 0, and its one array container.
        let mut bitmap: Vec<u8> = [1_681_511_377_u32, 1, 0, 0, 12346, 1]
            .iter()
            .chain(&[(rows.len() as u32 - 1) << 16, 16])
            .flat_map(|word| word.to_le_bytes())
            .collect();
        bitmap.extend(rows.iter().flat_map(|row| row.to_le_bytes()));
        let (len, checksum) = (bitmap.len() as u32, crc32fast::hash(&bitmap));
        let path = self.dir.path().join(format!("vector-{}.bin", self.next_version));
        fs::write(&path, [&[1][..], &len.to_be_bytes(), &bitmap, &checksum.to_be_bytes()].concat())
            .expect("written");
        let mut changed = add.clone();
        changed["add"]["deletionVector"] = json!({"storageType": "p", "offset": 1,
            "pathOrInlineDv": file_url(&path),
            "sizeInBytes": len, "cardinality": rows.len()});
        self.commit(&[remove(add), changed.clone()]);
        changed
    }

    /// Runs a query in which `$t` is the table, and returns its rows.
    fn rows(&self, engine: &Engine, sql: &str) -> Vec<String> {
        let sql = sql.replace("$t", &format!("'{}'", self.root()));
        let answer = engine.query(&sql).unwrap_or_else(|error| panic!("{sql}: {error}"));
        render(&answer, answer.schema())
    }

    fn check(&self, sql: &str, expected: &[&str]) {
        assert_eq!(self.rows(&Engine::open().expect("an engine"), sql), expected, "{sql}");
    }

    fn error(&self, sql: &str) -> swath::Error {
        let sql = sql.replace("$t", &format!("'{}'", self.root()));
        Engine::open().expect("an engine").query(&sql).expect_err(&sql)
    }
}

fn field(name: &str, data_type: impl Into<Value>) -> Value {
    json!({"name": name, "type": data_type.into(), "nullable": true, "metadata": {}})
}

fn mapped(name: &str, data_type: impl Into<Value>, physical_name: &str, id: u32) -> Value {
    let mut field = field(name, data_type);
    field["metadata"] =
        json!({"delta.columnMapping.physicalName": physical_name, "delta.columnMapping.id": id});
    field
}

fn metadata(fields: &[Value], partition_columns: &[&str], configuration: Value) -> Value {
    json!({"metaData": {"id": "test", "format": {"provider": "parquet", "options": {}},
        "schemaString": json!({"type": "struct", "fields": fields}).to_string(),
        "partitionColumns": partition_columns, "configuration": configuration}})
}

fn remove(add: &Value) -> Value {
    json!({"remove": {"path": add["add"]["path"], "dataChange": true, "deletionTimestamp": 0,
        "deletionVector": add["add"]["deletionVector"]}})
}

/// The rows of a result as strings, with its columns cast to the types of `schema`.
fn render(answer: &Answer, schema: &SchemaRef) -> Vec<String> {
    let options = FormatOptions::default().with_null("NULL");
    let mut rows = Vec::new();
    for batch in answer.batches() {
        let columns = schema.fields().iter().map(|field| {
            let column = batch.column_by_name(field.name()).expect("the same columns");
            // Spark's INT96 timestamps are instants, but have no time zone.
            let column = match column.data_type() {
                DataType::Timestamp(unit, None) if column.data_type() != field.data_type() => {
                    &cast(column, &DataType::Timestamp(*unit, Some("+00:00".into()))).expect("UTC")
                }
                _ => column,
            };
            cast(column, field.data_type()).expect("a similar type")
        });
        let columns: Vec<_> = columns.collect();
        let formatters: Vec<_> = columns
            .iter()
            .map(|it| ArrayFormatter::try_new(it, &options).expect("a type"))
            .collect();
        rows.extend((0..batch.num_rows()).map(|row| {
            formatters.iter().map(|it| it.value(row).to_string()).collect::<Vec<_>>().join("|")
        }));
    }
    rows
}

#[test]
fn the_log_determines_the_files_the_columns_and_their_order() {
    let fields = [field("day", "date"), field("n", "integer"), field("city", "string")];
    let mut table = Table::new(&fields, &["city", "day"], json!({}));
    table.check("SELECT count(*), max(n) FROM $t WHERE city = 'x'", &["0|NULL"]);
    let values = |city: Value| json!({"partitionValues": {"day": "2024-01-02", "city": city}});
    let first = table.file("a b%.parquet", "SELECT 1::INT AS n", values(json!("007")));
    let second = table.file("b.parquet", "SELECT 2::INT AS n", values(Value::Null));
    table.file("uncommitted.parquet", "SELECT 3::INT AS n", json!({}));
    table.commit(&[first.clone(), second]);
    table.check("FROM $t", &["2024-01-02|1|007", "2024-01-02|2|NULL"]);
    table.check("SELECT n FROM read_parquet($t) WHERE city IS NULL", &["2"]);
    table.check("SELECT n, file_row_number FROM $t WHERE filename LIKE '%/a b%'", &["1|0"]);
    table.check("SELECT count(*) FROM files($t)", &["2"]);

    let evolved =
        [field("day", "date"), field("n", "long"), fields[2].clone(), field("x", "double")];
    table.commit(&[remove(&first), metadata(&evolved, &["city", "day"], json!({}))]);
    table.check("SELECT n, typeof(n), x FROM $t", &["2|BIGINT|NULL"]);
    table.check("SELECT count(*) FROM delta_scan($t, version => 1)", &["2"]);
    table.check("SELECT count(*) FROM delta_scan($t, timestamp => '1970-01-02 23:00')", &["2"]);
    table.check("SELECT count(*) FROM delta_scan($t, timestamp => TIMESTAMP '1970-01-03')", &["1"]);
    table.check(
        "SELECT version, timestamp::DATE, files_added, files_removed FROM history($t)",
        &["2|1970-01-03|0|1", "1|1970-01-02|2|0", "0|1970-01-01|0|0"],
    );
    for (sql, message) in [
        ("FROM delta_scan($t, version => 9)", "the latest version is 2"),
        ("FROM delta_scan($t, timestamp => '1969-01-01')", "no version as old"),
        ("FROM delta_scan($t, version => 1, timestamp => '1970-01-03')", "only one of"),
        ("FROM delta_scan($t, types => {'n': 'VARCHAR'})", "come from its log"),
        ("FROM delta_scan('testdata/sales')", "not a Delta Lake table"),
        ("FROM read_csv('testdata/sales', version => 1)", "not a Delta Lake table"),
    ] {
        let error = table.error(sql);
        assert!(error.message().contains(message), "{sql}: {error}");
    }
}

#[test]
fn deleted_rows_stay_deleted_in_every_kind_of_scan_and_cache() {
    let mut table = Table::new(&[field("n", "long"), field("s", "string")], &[], json!({}));
    let all = "SELECT range AS n, md5(range::VARCHAR) AS s FROM range(40000)";
    let mut add = table.file("a.parquet", all, json!({}));
    table.commit(std::slice::from_ref(&add));
    let cache = tempfile::tempdir().expect("a directory");
    let engines = [
        Engine::builder(),
        Engine::builder().plain_plans(true),
        Engine::builder().reuse(cache.path()),
        crate::cluster::statements::on_cluster(Engine::builder()).expect("an address"),
    ]
    .map(|builder| builder.build().expect("an engine"));
    let scattered: Vec<u16> = (0..200).map(|row| row * 200).chain([39_999]).collect();
    // The last two have the same length, so only their rows distinguish them.
    for deleted in [vec![], scattered, vec![0, 1, 39_999], vec![2, 15_000, 39_998]] {
        if !deleted.is_empty() {
            add = table.delete_rows(&add, &deleted);
        }
        let list: Vec<String> = deleted.iter().map(u16::to_string).chain(["-1".into()]).collect();
        let kept = format!("(FROM ({all}) WHERE n NOT IN ({}))", list.join(","));
        let reference = Engine::open().expect("an engine");
        reference.query(&format!("CREATE TABLE kept AS FROM {kept}")).expect("created");
        for sql in some_of([
            "SELECT count(*), count(n), min(n), max(n) FROM $t",
            "SELECT n % 3 AS k, sum(n), max(s) FROM $t GROUP BY k ORDER BY k",
            "SELECT sum(n) FROM $t WHERE n BETWEEN 14990 AND 20010",
            "SELECT count(*) FROM (FROM $t LIMIT 39999)",
            "FROM $t ORDER BY n DESC LIMIT 3",
        ]) {
            let expected = table.rows(&reference, &sql.replace("$t", "kept"));
            for engine in engines.iter().chain(&engines[..1]).chain(&engines[..1]) {
                assert_eq!(table.rows(engine, sql), expected, "{sql}");
            }
        }
    }
    table.delete_rows(&add, &[40_000]);
    assert!(table.error("FROM $t").message().contains("a row that the file does not have"));
}

#[test]
fn watch_sees_a_commit_that_changes_no_data_file() {
    let mut table = Table::new(&[field("n", "long")], &[], json!({}));
    let add = table.file("a.parquet", "SELECT 1 AS n", json!({}));
    table.commit(std::slice::from_ref(&add));
    let engine = Engine::open().expect("an engine");
    let session = engine.default_session();
    let sql = format!("FROM '{}'", table.root());
    let handle = swath::Handle::default();
    let mut watch = session.watch(&sql, &Params::new(), Duration::ZERO, &handle).expect("a query");
    let mut row_count = || watch.next().expect("a result").expect("no error").row_count();
    assert_eq!(row_count(), 1);
    table.commit(&[remove(&add)]);
    assert_eq!(row_count(), 0);
}

#[test]
fn mapped_columns_follow_renames_and_drops() {
    let mode = json!({"delta.columnMapping.mode": "name", "delta.columnMapping.maxColumnId": "9"});
    let list = |name: &str| {
        let item = json!({"type": "struct", "fields": [mapped(name, "long", "p", 4)]});
        mapped("l", json!({"type": "array", "elementType": item, "containsNull": true}), "col-l", 3)
    };
    let mut table = Table::new(
        &[mapped("a", "long", "a", 1), mapped("b", "long", "b", 2), list("x")],
        &[],
        mode.clone(),
    );
    let add = table.file("a.parquet", "SELECT 1 AS a, 2 AS b, [{'p': 3}] AS \"col-l\"", json!({}));
    table.commit(&[add]);
    table.check("FROM $t", &["1|2|[{x: 3}]"]);
    // `b` is dropped, `a` is renamed to `b`, and a new `a` is added.
    let fields = [mapped("b", "long", "a", 1), mapped("a", "long", "col-5", 5), list("y")];
    table.commit(&[metadata(&fields, &[], mode)]);
    let cluster = crate::cluster::statements::on_cluster(Engine::builder()).expect("an address");
    for engine in [Engine::open(), cluster.build()] {
        let engine = engine.expect("an engine");
        assert_eq!(table.rows(&engine, "FROM $t WHERE b = 1"), ["1|NULL|[{y: 3}]"]);
        assert_eq!(table.rows(&engine, "SELECT min(a), min(b), count(a) FROM $t"), ["NULL|1|0"]);
    }
}

#[test]
fn logged_statistics_skip_files_and_are_widened_where_writers_truncate() {
    let fields = [
        field("n", "long"),
        field("s", "string"),
        field("t", "timestamp_ntz"),
        field("f", "double"),
    ];
    let mut table = Table { dir: tempfile::tempdir().expect("a directory"), next_version: 0 };
    let protocol = json!({"protocol": {"minReaderVersion": 3, "minWriterVersion": 7,
        "readerFeatures": ["timestampNtz"], "writerFeatures": ["timestampNtz"]}});
    let stats = |bounds: Value| {
        json!({"stats": json!({"numRecords": 1, "minValues": bounds, "maxValues": bounds,
            "nullCount": {"n": 0, "s": 0, "t": 0, "f": 0}}).to_string()})
    };
    let row = "SELECT 1 AS n, 'abc😀' AS s, TIMESTAMP '2024-01-01 00:00:00.000900' AS t, 'NaN'::DOUBLE AS f";
    let bounds = json!({"n": 1, "s": "abc", "t": "2024-01-01T00:00:00.000", "f": 0});
    let present = table.file("a.parquet", row, stats(bounds));
    let absent =
        table.file("b.parquet", row, stats(json!({"n": 9, "s": "A", "t": "2020-01-01T00:00:00"})));
    fs::remove_file(table.dir.path().join("b.parquet")).expect("removed");
    table.commit(&[protocol, metadata(&fields, &[], json!({})), present, absent]);
    for filter in ["n < 5", "s = 'abc😀'", "t > '2024-01-01 00:00:00.0005'", "n = 1 AND f > 1"] {
        table.check(&format!("SELECT n FROM $t WHERE {filter}"), &["1"]);
    }
    table.check("SELECT n FROM $t WHERE s IS NULL", &[]);
    table.check("SELECT n FROM $t LIMIT 1", &["1"]);
    assert!(table.error("SELECT count(*) FROM $t").message().contains("is missing"));
}

#[test]
fn an_unsupported_feature_is_named() {
    let mut table = Table::new(&[field("n", "long")], &[], json!({}));
    table.commit(&[json!({"protocol": {"minReaderVersion": 3, "minWriterVersion": 7,
        "readerFeatures": ["futureFeature"], "writerFeatures": ["futureFeature"]}})]);
    let error = table.error("FROM $t");
    assert_eq!(error.code(), ErrorCode::FeatureNotSupported);
    assert!(error.message().contains("futureFeature"), "{error}");
    table.check("SELECT count(*) FROM delta_scan($t, version => 0)", &["0"]);
}

#[cfg(unix)]
#[test]
fn a_log_cannot_escape_the_sandbox() {
    let mut table = Table::new(&[field("n", "long")], &[], json!({}));
    let other = Table::new(&[field("n", "long")], &[], json!({}));
    let path = json!({"path": file_url(&other.dir.path().join("a.parquet"))});
    table.commit(&[other.file("a.parquet", "SELECT 1 AS n", path)]);
    table.check("FROM $t", &["1"]);
    let engine = Engine::builder().roots(&[table.dir.path().into()]).expect("a directory");
    let error = engine.build().expect("an engine").query(&format!("FROM '{}'", table.root()));
    assert_eq!(error.expect_err("outside").code(), ErrorCode::InsufficientPrivilege);
    // The same file, through an equivalent path.
    table.commit(&[remove(&json!({"add": {"path": format!("{}/a.parquet", other.root())}}))]);
    table.check("FROM $t", &[]);
}

/// The golden tables of delta-kernel-rs that have no expected rows, with what must happen instead.
const WITHOUT_EXPECTED_ROWS: [(&str, Result<usize, &str>); 12] = [
    ("canonicalized-paths-normal-a", Ok(0)),
    ("canonicalized-paths-normal-b", Ok(0)),
    ("canonicalized-paths-special-b", Ok(0)),
    ("checkpoint", Err("is missing")),
    ("delete-re-add-same-file-different-transactions", Err("is missing")),
    ("deltalog-invalid-protocol-version", Err("protocol")),
    ("deltalog-state-reconstruction-from-checkpoint-missing-protocol", Err("invalid")),
    ("deltalog-state-reconstruction-without-metadata", Err("metadata")),
    ("log-replay-special-characters-b", Err("is missing")),
    ("no-delta-log-folder", Err("not a Delta Lake table")),
    ("update-deleted-directory", Err("invalid")),
    ("versions-not-contiguous", Err("version 1 is missing")),
];

#[test]
fn the_golden_tables_of_the_kernel_give_their_rows() {
    let Some(corpus) = swath_testing::outside_data("corpora/delta-golden") else { return };
    let archives = fs::read_dir(corpus).expect("a directory");
    if lacks_program("tar") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let archives = archives.map(|entry| entry.expect("an entry").path());
    archives.filter(|path| path.extension().is_some_and(|it| it == "zst")).for_each(|path| {
        unpack(&path, dir.path());
    });
    let engine = Engine::open().expect("an engine");
    let tables =
        fs::read_dir(dir.path()).expect("listed").map(|entry| entry.expect("an entry").path());
    for table in tables.filter(|path| path.is_dir()).collect::<Vec<PathBuf>>() {
        // This table has partition values in the local time of the machine that wrote it.
        let is_local = table.ends_with("data-reader-partition-values");
        let zone = if is_local { "America/Los_Angeles" } else { "UTC" };
        engine.query(&format!("SET TimeZone = '{zone}'")).expect("a zone");
        let answer = engine.query(&format!("FROM delta_scan('{}/delta')", table.display()));
        let special = WITHOUT_EXPECTED_ROWS.iter().find(|(name, _)| table.ends_with(name));
        match (answer, special.map(|(_, outcome)| *outcome)) {
            (Ok(answer), None) => {
                let expected = format!("FROM '{}/expected/*.parquet'", table.display());
                let expected = engine.query(&expected).expect("the expected rows");
                assert!(!is_local || answer.notes()[0].message.contains("session time zone"));
                assert_eq!(expected.schema().fields().len(), answer.schema().fields().len());
                let mut both = [&answer, &expected].map(|it| render(it, answer.schema()));
                both.iter_mut().for_each(|rows| rows.sort());
                assert_eq!(both[0], both[1], "{table:?}");
            }
            (Ok(answer), Some(Ok(row_count))) => assert_eq!(answer.row_count(), row_count),
            (Err(error), Some(Err(message))) if error.message().contains(message) => {}
            (answer, _) => panic!("{table:?}: {:?}", answer.map(|answer| answer.row_count())),
        }
    }
}

fn unpack(archive: &Path, into: &Path) {
    let bytes = zstd::decode_all(fs::File::open(archive).expect("opened")).expect("decompressed");
    let mut tar = Command::new("tar");
    tar.args(["-x", "-f", "-"]).current_dir(into).stdin(Stdio::piped()).stderr(Stdio::null());
    let mut tar = tar.spawn().expect("tar starts");
    tar.stdin.take().expect("a pipe").write_all(&bytes).expect("written");
    assert!(tar.wait().expect("tar ends").success(), "{archive:?}");
}

#[test]
fn row_changes_apply_deletion_vectors_and_open_no_pruned_file() {
    let mut table = Table::new(&[field("n", "long")], &[], json!({}));
    let add = table.file("a.parquet", "FROM range(6) r(n)", json!({}));
    let stats = json!({"numRecords": 1, "minValues": {"n": 99}, "maxValues": {"n": 99}});
    let pruned = table.file("0.parquet", "SELECT 99 AS n", json!({"stats": stats.to_string()}));
    table.commit(&[add.clone(), pruned]);
    table.delete_rows(&add, &[0, 3]);
    fs::remove_file(table.dir.path().join("0.parquet")).expect("removed");
    table.check("UPDATE $t SET n = -n WHERE n BETWEEN 2 AND 4", &["2"]);
    table.check("FROM $t WHERE n < 9 ORDER BY n", &["-4", "-2", "1", "5"]);
    table.check("TRUNCATE $t", &["5"]);
}
