//! A program against the public API of a release.

use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::TableProvider;
use datafusion::config::ConfigOptions;
use datafusion::error::DataFusionError;
use datafusion::logical_expr::ScalarUDF;
use futures::StreamExt;
use object_store::ObjectStore;
use swath::cluster::{self, ExecutorOptions, Key, Member, Running, SchedulerOptions};
use swath::{
    Answer, AnswerKind, AnswerStream, Engine, EngineBuilder, Error, ErrorKind, Handle, Note,
    NoteKind, Notes, Param, Params, Place, Progress, Result, Session, StageGraph, Statement, Watch,
};

#[test]
fn a_program_runs() -> Result<()> {
    let engine = Engine::builder().threads(2).build()?;
    let sql = format!("SELECT year FROM '{}/sales' WHERE region = $region", super::FIXTURES);
    assert_eq!(engine.query_with(&sql, &swath::params! { "region" => "south" })?.row_count(), 2);
    assert_eq!(engine.query("SELECT missing").expect_err("no column").kind(), ErrorKind::Sql);
    Ok(())
}

#[test]
fn every_function_still_exists() -> Result<()> {
    let signatures = Engine::open()?.session().function_signatures();
    let names = std::fs::read_to_string(format!("{}/functions.txt", super::FIXTURES));
    let names = names.expect("the function names");
    assert!(names.lines().count() > 500);
    for name in names.lines() {
        assert!(signatures.iter().any(|(known, _)| known == name), "{name}");
    }
    Ok(())
}

/// Never called: the compiler is the test.
#[expect(dead_code, reason = "it only has to compile")]
mod signatures {
    use super::*;

    fn is_shareable<T: Clone + Send + Sync + std::fmt::Debug + 'static>() {}

    fn builder(builder: EngineBuilder, store: Arc<dyn ObjectStore>) -> Result<Engine> {
        is_shareable::<(Engine, Session, Handle, Statement, Answer, Error, Notes, Note, Key)>();
        builder
            .memory("1GB")?
            .whole_process()
            .threads(1)
            .spill_dir("dir")
            .batch_rows(1)
            .plain_plans(true)
            .cluster("df://host:1")?
            .cluster_key("file")?
            .verify_local(0.5)?
            .timeout(Duration::ZERO)
            .max_scan_bytes("1GB")?
            .home("dir")
            .stdin(std::io::empty())
            .object_store_option("name", "value")
            .object_store("s3://bucket", store)
            .roots(&[PathBuf::new()])?
            .csv_option("delim", ";")?
            .cache_dir("dir")
            .reuse("dir")
            .build()
    }

    async fn engine(sql: &str, params: &Params) -> Result<()> {
        let engine: Engine = Engine::open()?;
        let _: (Session, &Session) = (engine.session(), engine.default_session());
        let _: [Answer; 3] =
            [engine.query(sql)?, engine.query_with(sql, params)?, engine.query_async(sql).await?];
        let _: [AnswerStream; 2] =
            [engine.query_stream(sql)?, engine.query_stream_async(sql).await?];
        Ok(())
    }

    async fn session(session: &Session, sql: &str, params: &Params, handle: &Handle) -> Result<()> {
        let statement: Statement = session.parse(sql)?.remove(0);
        let _: [bool; 3] =
            [statement.is_summary(), statement.gives_count(), statement.gives_rows()];
        let _: String = statement.to_string();
        let _: [Answer; 3] = [
            session.query(sql)?,
            session.query_with(sql, params)?,
            session.query_async(sql, params).await?,
        ];
        let _: [AnswerStream; 4] = [
            session.query_stream(sql, params, handle)?,
            session.query_stream_async(sql, params, handle).await?,
            session.run(&statement, params, handle)?,
            session.start(statement, params.clone(), handle.clone()).await?,
        ];
        let mut watch: Watch = session.watch(sql, params, Duration::ZERO, handle)?;
        let _: Option<Result<Answer>> = watch.next();
        let _: &swath::parts::Objects = session.objects();
        let _: [Vec<String>; 2] = [session.table_names(), session.column_names(sql)];
        let _: Vec<(String, String)> = session.function_signatures();
        let _: (Option<Vec<Member>>, Vec<Member>) = (session.members()?, session.connect(None)?);
        let _: (Option<String>, Option<PathBuf>) = (session.cluster_address(), session.home());
        session.check_target(Path::new("file"))
    }

    fn registration(
        session: &Session,
        table: Arc<dyn TableProvider>,
        udf: ScalarUDF,
    ) -> Result<()> {
        session.register("name", "location")?;
        session.register_batches("name", Vec::<RecordBatch>::new())?;
        session.register_udf(udf);
        session.deregister("name");
        session.register_table("name", table)
    }

    async fn results(mut stream: AnswerStream, other: AnswerStream) -> Result<()> {
        let _: (&SchemaRef, AnswerKind, &Notes, Handle) =
            (stream.schema(), stream.kind(), stream.notes(), stream.handle());
        let _: Option<RecordBatch> = stream.next_batch().await?;
        let _: Option<Result<RecordBatch>> = Iterator::next(&mut stream);
        let _: Vec<Result<RecordBatch>> = other.into_stream().collect().await;
        let answer: Answer = stream.collect_all()?;
        let _: (&SchemaRef, &[RecordBatch], usize, &[Note], Duration, String) = (
            answer.schema(),
            answer.batches(),
            answer.row_count(),
            answer.notes(),
            answer.elapsed(),
            answer.to_string(),
        );
        // The enum is exhaustive, so a new variant would break this match.
        match answer.kind() {
            AnswerKind::Rows | AnswerKind::Text | AnswerKind::Done => Ok(()),
        }
    }

    fn parameters() -> [Param; 14] {
        [
            Param::Null,
            Param::Boolean(true),
            Param::Integer(1),
            Param::Number(String::new()),
            Param::Double(1.0),
            Param::Text(String::new()),
            Param::parse("1"),
            true.into(),
            1_i64.into(),
            1_i32.into(),
            1_u32.into(),
            1.0.into(),
            String::new().into(),
            Some("").into(),
        ]
    }

    fn errors(error: Error, io: &std::io::Error) -> Box<dyn std::error::Error + Send + Sync> {
        use ErrorKind::{Data, Internal, Interrupted, Limit, Sql, Usage};
        let _: [u8; 6] = [Sql, Usage, Data, Limit, Interrupted, Internal].map(ErrorKind::exit_code);
        let _: (ErrorKind, &str, Option<&Place>, &[String]) =
            (error.kind(), error.message(), error.place(), error.hints());
        let _: [Error; 6] = [
            Error::new(Sql, "").at(Place::Sql { line: 1, column: 1 }).hint(""),
            Error::sql("").at(Place::File { path: String::new(), line: None, column: Some(1) }),
            Error::usage("").at(Place::file("")),
            Error::data(""),
            Error::io("read", "file", io),
            DataFusionError::from(error.clone()).into(),
        ];
        let _: std::io::Error = error.clone().into();
        Box::new(error)
    }

    fn notes(notes: &Notes) {
        use NoteKind::*;
        let kinds = [
            Widened,
            MissingColumn,
            Padded,
            NullWord,
            Rejected,
            Duplicate,
            Layout,
            Dialect,
            Encoding,
            DateOrder,
            Renamed,
            Skipped,
            Rounded,
            Verified,
            RanHere,
            NotWritten,
            Lost,
            NotKept,
        ];
        let _: (&str, bool, bool) =
            (kinds[0].name(), kinds[0].changes_the_answer(), kinds[0].is_about_the_cluster());
        let _: String = Note { kind: Lost, message: String::new() }.to_string();
        notes.add(Lost, "");
        notes.tally(Lost, "", 1, String::new);
        notes.absorb(&Notes::default());
        notes.records().into_iter().for_each(|(record, count)| notes.take_over(record, count));
        let _: (bool, Vec<Note>, serde_json::Value) =
            (notes.is_empty(), notes.list(), notes.to_json());
        let counts = notes.counts();
        let _: [u64; 2] = [counts.distinct_files_read(), counts.distinct_partitions_read()];
        let _: [&std::sync::atomic::AtomicU64; 9] = [
            &counts.files_total,
            &counts.files_read,
            &counts.partitions_total,
            &counts.partitions_read,
            &counts.rows_read,
            &counts.bytes_read,
            &counts.files_reused,
            &counts.bytes_passed,
            &counts.bytes_in_memory,
        ];
    }

    fn progress(handle: Handle) -> Option<()> {
        handle.cancel();
        let _: bool = Handle::default().is_cancelled();
        let p: Progress = handle.progress()?;
        let _: (f64, Option<f64>, String, Option<Duration>) =
            (p.seconds, p.share(), p.scan(), p.remaining());
        let _: [usize; 4] = [p.stages_done, p.stage_count, p.tasks_done, p.task_count];
        let _: [u64; 4] = [p.rows_read, p.bytes_read, p.bytes_total, p.file_count];
        let _: [u64; 4] = [p.partition_count, p.partition_total, p.memory_bytes, p.spilled_bytes];
        let graph: StageGraph = handle.stages()?;
        let _: (usize, f64, u64) =
            (graph.task_count(), graph.run?.seconds, graph.run?.memory_bytes);
        let stage = graph.stages.first()?;
        let _: (usize, usize, &Vec<usize>, &Vec<Vec<String>>) =
            (stage.id, stage.task_count, &stage.inputs, &stage.pipelines);
        let _ = (&stage.exchange, stage.row_estimate?, stage.len_estimate_bytes?);
        let scan = stage.scans.first()?;
        let _: (&String, &String, usize, usize, u64, &Vec<String>) = (
            &scan.format,
            &scan.location,
            scan.file_count,
            scan.file_total,
            scan.len_bytes,
            &scan.columns,
        );
        let m = stage.measured.as_ref()?;
        let _: (usize, f64, Option<f64>) = (m.task_done_count, m.work_seconds, m.skew);
        let _: [u64; 4] = [m.row_count, m.read_bytes, m.reused_file_count, m.spilled_bytes];
        Some(())
    }

    async fn cluster(listen: SocketAddr, host: IpAddr, member: Member) -> Result<()> {
        let _: u16 = cluster::PORT_DEFAULT;
        cluster::configure(&mut ConfigOptions::new());
        let _ = cluster::optimizer_rules;
        let _: (&String, &String, u16, u32, String) =
            (&member.id, &member.host, member.port, member.cores, member.address());
        Key::create(Path::new("file"))?;
        let key = Key::read(Path::new("file"))?;
        let _: bool = key.is_set();
        let started = |running: Running| drop::<String>(running.address.to_string());
        let options = SchedulerOptions {
            listen,
            advertise: None,
            jobs_dir: None,
            allowed_dirs: Vec::new(),
            key,
        };
        cluster::run_scheduler(options, started, std::future::pending()).await?;
        let options = ExecutorOptions {
            scheduler: String::new(),
            listen: host,
            port: 0,
            advertise: None,
            name: None,
            cores: 1,
            memory_bytes: None,
            work_dir: PathBuf::new(),
            is_whole_process: false,
            allowed_dirs: Vec::new(),
            writable_dirs: Vec::new(),
            objects: swath::parts::Objects::new([]),
            key: Key::default(),
        };
        cluster::run_executor(options, started, || false).await
    }
}
