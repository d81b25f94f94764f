//! The engine inside a program that has DataFusion tables and threads of its own.

use std::sync::Arc;

use datafusion::catalog::TableProvider;
use datafusion::prelude::{ParquetReadOptions, SessionContext, col, lit};
use swath::{Engine, Session};

fn count(session: &Session, table: Arc<dyn TableProvider>) -> swath::Result<i64> {
    session.with_table("theirs", table).query("SELECT count(*) FROM theirs WHERE n >= 0")?.scalar()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_reads_its_files_within_the_sandbox() {
    let [dir, other] = [(); 2].map(|()| tempfile::tempdir().expect("a directory"));
    let open = Engine::open().expect("opens").session();
    let confined = |root: &std::path::Path| {
        Engine::builder().roots(&[root.to_path_buf()]).expect("a root").build().expect("opens")
    };
    let path = dir.path().display();
    for target in ["one.parquet", "one.csv", "parts/"] {
        open.query(&format!("COPY (FROM range(10) t(n)) TO '{path}/{target}'")).expect("written");
    }
    let context = SessionContext::new();
    let parquet =
        |name: &str| context.read_parquet(format!("{path}/{name}"), ParquetReadOptions::default());
    let frames = [
        (parquet("one.parquet").await, 10),
        (context.read_csv(format!("{path}/one.csv"), Default::default()).await, 10),
        (parquet("parts/").await.and_then(|it| it.filter(col("n").gt(lit(2_i64)))), 7),
    ];
    for (frame, expected) in frames {
        let table = frame.expect("a frame").into_view();
        assert_eq!(count(&open, Arc::clone(&table)).expect("rows"), expected);
        let inside = confined(dir.path()).session();
        assert_eq!(count(&inside, Arc::clone(&table)).expect("rows"), expected);
        count(&confined(other.path()).session(), table).expect_err("outside the sandbox");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_provider_reads_a_store_of_the_engine() {
    let store = Arc::new(object_store::memory::InMemory::new());
    let engine = Engine::builder().object_store("s3://bucket", Arc::clone(&store) as _).build();
    let session = engine.expect("opens").session();
    session.query("COPY (FROM range(10) t(n)) TO 's3://bucket/a.parquet'").expect("written");
    let context = SessionContext::new();
    context.register_object_store(&"s3://bucket".parse().expect("a URL"), store);
    let frame = context.read_parquet("s3://bucket/a.parquet", Default::default()).await;
    assert_eq!(count(&session, frame.expect("a frame").into_view()).expect("rows"), 10);
}

#[test]
fn a_timestamp_column_refuses_a_time_with_an_offset() {
    let session = Engine::open().expect("opens").session();
    session.query("CREATE TABLE t (local TIMESTAMP, instant TIMESTAMPTZ)").expect("a table");
    for (local, is_refused) in [
        ("2024-01-01T12:00:00+02:00", true),
        ("2024-01-01 12:00-0530", true),
        ("2024-01-01T12:00:00+00:00", false),
        ("2024-01-01T12:00:00Z", false),
        ("2024-01-01", false),
    ] {
        let answer = session.insert("t", [(local, "2024-01-01T12:00:00+02:00")]);
        let error = answer.err().map(|error| error.to_string()).unwrap_or_default();
        assert_eq!(error.contains("it would lose its UTC offset"), is_refused, "{local}: {error}");
    }
}

/// Other tests have threads too, so this one runs again in a process of its own.
#[test]
#[cfg(target_os = "linux")]
fn engines_leave_no_threads_or_descriptors() {
    use std::io::{Read, Write};
    use std::time::{Duration, Instant};

    const NAME: &str = "library::guest::engines_leave_no_threads_or_descriptors";
    let Ok(url) = std::env::var("SWATH_TEST_URL") else {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let url = format!("http://{}/a.csv", listener.local_addr().expect("an address"));
        std::thread::spawn(move || {
            for mut connection in listener.incoming().flatten() {
                let mut request = [0; 4096];
                let _ = connection.read(&mut request);
                let body = if request.starts_with(b"HEAD") { "" } else { "n\n1\n2\n" };
                let head = "HTTP/1.1 200 OK\r\nContent-Length: 6\r\nConnection: close\r\n\r\n";
                let _ = connection.write_all(format!("{head}{body}").as_bytes());
            }
        });
        let mut child = std::process::Command::new(std::env::current_exe().expect("a path"));
        let output =
            child.args(["--exact", NAME]).env("SWATH_TEST_URL", url).output().expect("runs");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains("1 passed"), "{printed}");
        return;
    };
    let held = || {
        ["task", "fd"]
            .map(|kind| std::fs::read_dir(format!("/proc/self/{kind}")).expect(kind).count())
    };
    let read = || {
        let engine = Engine::builder().threads(2).build().expect("opens");
        let sum: i64 = engine
            .query(&format!("SELECT sum(n)::BIGINT FROM '{url}'"))
            .and_then(|it| it.scalar())
            .expect("a sum");
        assert_eq!(sum, 3);
    };
    // Tokio keeps the descriptors of its signal driver for the whole process.
    drop(tokio::runtime::Builder::new_current_thread().enable_all().build());
    let before = held();
    (0..if crate::rounds::runs_all() { 1000 } else { 20 }).for_each(|_| read());
    let started = Instant::now();
    while held() != before && started.elapsed() < Duration::from_secs(20) {
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(held(), before);
}
