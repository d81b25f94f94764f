//! Object stores, over their real protocol.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use s3s::auth::SimpleAuth;
use s3s::service::S3ServiceBuilder;
use swath::{Engine, EngineBuilder, ErrorCode, ErrorKind};

use crate::rounds::{numbered, some_of};
use crate::support::isolated_swath;

const KEY: &str = "test-key";
const SECRET: &str = "test/secret+of=all";

/// An in-process S3 server, backed by its own directory, which runs until the process exits.
struct Store {
    address: SocketAddr,
    /// The directory of the bucket `test`, which holds a copy of `testdata`.
    bucket: PathBuf,
}

fn store() -> &'static Store {
    static STORE: OnceLock<Store> = OnceLock::new();
    STORE.get_or_init(|| {
        let root = tempfile::tempdir().expect("a folder").keep();
        let bucket = root.join("test");
        copy_dir(Path::new("testdata"), &bucket.join("testdata"));
        Store { address: start(root, Arc::new(|_| None)), bucket }
    })
}

/// Receives each request as `METHOD /path?query`, and may respond to it with a status.
type Intercept = Arc<dyn Fn(&str) -> Option<u16> + Send + Sync>;

fn start(root: PathBuf, intercept: Intercept) -> SocketAddr {
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .expect("a runtime");
        let files = s3s_fs::FileSystem::new(root).expect("a folder");
        let mut service = S3ServiceBuilder::new(files);
        service.set_auth(SimpleAuth::from_single(KEY, SECRET));
        runtime.block_on(serve(service.build(), intercept, sender));
    });
    receiver.recv().expect("it listens")
}

async fn serve(
    service: s3s::service::S3Service,
    intercept: Intercept,
    started: std::sync::mpsc::Sender<SocketAddr>,
) {
    use hyper::service::{Service, service_fn};
    use hyper_util::rt::{TokioExecutor, TokioIo};
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a port");
    started.send(listener.local_addr().expect("an address")).expect("someone waits");
    loop {
        let (socket, _) = listener.accept().await.expect("a connection");
        let (service, intercept) = (service.clone(), Arc::clone(&intercept));
        let service = service_fn(move |request: hyper::Request<hyper::body::Incoming>| {
            let (service, is_head) = (service.clone(), request.method() == hyper::Method::HEAD);
            let status = intercept(&format!("{} {}", request.method(), request.uri()));
            async move {
                if let Some(status) = status {
                    let response = hyper::Response::builder().status(status);
                    return Ok(response.body(s3s::Body::empty()).expect("a valid status"));
                }
                let mut response = Service::call(&service, request).await?;
                // The server fails on directories, which do not exist in a real object store.
                if is_head && response.status() == hyper::StatusCode::INTERNAL_SERVER_ERROR {
                    *response.status_mut() = hyper::StatusCode::NOT_FOUND;
                }
                Ok::<_, s3s::HttpError>(response)
            }
        });
        tokio::spawn(async move {
            let server = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
            // The client may have disconnected.
            let _ = server.serve_connection(TokioIo::new(socket), service).await;
        });
    }
}

fn copy_dir(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("made");
    for entry in std::fs::read_dir(from).expect("a folder") {
        let entry = entry.expect("an entry");
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy_dir(&from, &to);
        } else {
            std::fs::copy(from, to).expect("copied");
        }
    }
}

/// The settings for a store that listens at this address.
fn settings(address: SocketAddr) -> [(&'static str, String); 3] {
    [
        ("aws_endpoint_url", format!("http://{address}")),
        ("aws_access_key_id", KEY.to_string()),
        ("aws_secret_access_key", SECRET.to_string()),
    ]
}

/// The store configuration for the executors in tests.
pub(crate) fn objects() -> swath::parts::Objects {
    let settings = settings(store().address);
    swath::parts::Objects::new(settings.map(|(name, value)| (name.to_string(), value)))
}

/// An engine that is configured for the store.
pub(crate) fn with_store(builder: EngineBuilder) -> EngineBuilder {
    with(builder, store().address)
}

fn with(builder: EngineBuilder, address: SocketAddr) -> EngineBuilder {
    settings(address)
        .iter()
        .fold(builder, |builder, (name, value)| builder.object_store_option(name, value))
}

fn engine() -> Engine {
    with_store(Engine::builder()).build().expect("an engine")
}

/// Writes an object as any other program might.
fn put(key: &str, bytes: &[u8]) {
    let path = store().bucket.join(key);
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("made");
    std::fs::write(path, bytes).expect("written");
}

/// The rows are the same on a local disk and in an object store.
fn same(sql: &str) {
    let local = Engine::open().expect("an engine").query(sql).expect("here");
    let remote_sql = sql.replace("'testdata/", "'s3://test/testdata/");
    assert_ne!(remote_sql, sql);
    let remote = engine().query(&remote_sql).expect("there");
    let mut rows = crate::slt::rows(&remote);
    rows.iter_mut().flatten().for_each(|text| *text = text.replace("s3://test/", ""));
    assert_eq!(rows, crate::slt::rows(&local));
    let notes = |answer: &swath::Answer| -> Vec<String> {
        answer.notes().iter().map(|note| note.to_string().replace("s3://test/", "")).collect()
    };
    assert_eq!(notes(&remote), notes(&local));
}

#[test]
fn a_directory_in_a_bucket_is_a_table() {
    same("SELECT region, sum(amount) AS total FROM 'testdata/sales' GROUP BY region ORDER BY ALL");
    same("SELECT count(*) FROM 'testdata/sales'");
    same("SELECT * FROM 'testdata/sales' WHERE region = 'north' ORDER BY ALL");
    same("SELECT * FROM 'testdata/sales/**/*.parquet' ORDER BY ALL");
    same(
        "SELECT DISTINCT filename FROM read_csv('testdata/sales/**/*.csv', filename => true) ORDER BY 1",
    );
}

/// Rows of a CSV file that is read by several partitions, with quoted newlines.
fn many_rows() -> String {
    let mut text = String::from("id,name,amount\n");
    for id in 0..300_000_u64 {
        let name = if id % 7 == 0 { "\"a\nb, c\"" } else { "plain" };
        text.push_str(&format!("{id},{name},{}.{:02}\n", id * 7919 % 1000, id % 100));
    }
    text
}

#[test]
fn a_large_file_is_read_in_byte_ranges() {
    put("large.csv", many_rows().as_bytes());
    let sql = "SELECT name, count(*) AS n, sum(amount) AS total, max(id) FROM 's3://test/large.csv'
               GROUP BY name ORDER BY name";
    let dir = tempfile::tempdir().expect("a folder");
    let path = dir.path().join("large.csv");
    std::fs::write(&path, many_rows()).expect("written");
    let local_sql = sql.replace("s3://test/large.csv", path.to_str().expect("a path"));
    let local = Engine::open().expect("an engine").query(&local_sql).expect("here");
    for threads in some_of([1, 4, 13]) {
        let engine = with_store(Engine::builder().threads(threads)).build().expect("an engine");
        assert_eq!(engine.query(sql).expect("there").to_string(), local.to_string());
    }
}

#[test]
fn written_objects_are_complete() {
    let engine = engine();
    put("in.csv", many_rows().as_bytes());
    // One of them is larger than a single upload part.
    let wide = "SELECT *, repeat(md5(id::VARCHAR), 4) AS more FROM 's3://test/in.csv' ORDER BY id";
    for (name, sql) in
        some_of([("out/a.parquet", wide), ("out/b.csv.gz", wide), ("out/c.csv", wide)])
    {
        let copied = engine.query(&format!("COPY ({sql}) TO 's3://test/{name}'")).expect("copied");
        assert!(copied.to_string().contains("300000"), "{copied}");
        let count =
            format!("SELECT count(*), count(DISTINCT id), max(more) FROM 's3://test/{name}'");
        let remote = engine.query(&count).expect("read").to_string();
        let local =
            engine.query(&count.replace(&format!("'s3://test/{name}'"), &format!("({sql})")));
        assert_eq!(
            remote.lines().last(),
            local.expect("read").to_string().lines().last(),
            "{name}"
        );
    }
    let failing = "COPY (SELECT CASE WHEN id = 299999 THEN error('stop') ELSE name END
                   FROM 's3://test/in.csv') TO 's3://test/out/never.csv'";
    assert!(engine.query(failing).is_err());
    assert!(!store().bucket.join("out/never.csv").exists());
}

#[test]
fn a_missing_object_is_reported_with_the_existing_ones() {
    let error = engine().query("FROM 's3://test/testdata/sale'").expect_err("none").to_string();
    assert!(error.contains("did you mean 's3://test/testdata/sales'?"), "{error}");
    let error = engine().query("FROM 's3://none/x.csv'").expect_err("no bucket").to_string();
    assert!(error.contains("s3://none/x.csv"), "{error}");
    let error = engine().query("FROM 's3://'").expect_err("no bucket").to_string();
    assert!(error.contains("URL has no bucket name"), "{error}");
    let error = engine().query("FROM 'hdfs://host/x.csv'").expect_err("no scheme").to_string();
    assert!(error.contains("URL scheme hdfs:// is not supported"), "{error}");
    put("bad.csv", b"id,n\n1,2\n2,\"x\n");
    let error = engine().query("FROM 's3://test/bad.csv'").expect_err("a quote").to_string();
    assert!(error.contains("s3://test/bad.csv:3"), "{error}");
}

fn swath(args: &[&str], variables: &[(&str, String)]) -> (i32, String, String) {
    let mut command = isolated_swath();
    command.args(args).envs(variables.iter().map(|(name, value)| (name, value)));
    let output = command.env("AWS_EC2_METADATA_DISABLED", "true").output().expect("runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (output.status.code().unwrap_or(-1), text(&output.stdout), text(&output.stderr))
}

#[test]
fn credentials_come_from_the_environment_and_are_never_shown() {
    let sql = "SELECT count(*) AS n FROM 's3://test/testdata/sales'";
    let known = settings(store().address).map(|(name, value)| (name, value));
    let upper: Vec<(String, String)> =
        known.iter().map(|(name, value)| (name.to_uppercase(), value.clone())).collect();
    let variables: Vec<(&str, String)> =
        upper.iter().map(|(name, value)| (name.as_str(), value.clone())).collect();
    let (code, stdout, stderr) = swath(&["--format", "csv", sql], &variables);
    assert_eq!((code, stdout.lines().next()), (0, Some("n")), "{stderr}");

    let mut wrong = variables.clone();
    wrong[2].1 = "another".to_string();
    let (code, _, stderr) = swath(&[sql], &wrong);
    assert_eq!(code, 3, "{stderr}");
    assert!(stderr.contains("AWS_SECRET_ACCESS_KEY"), "{stderr}");

    let (code, _, stderr) = swath(&[sql], &variables[..1]);
    assert_eq!(code, 3, "{stderr}");
    assert!(stderr.contains("AWS_ACCESS_KEY_ID"), "{stderr}");

    // A profile of the AWS CLI.
    let home = tempfile::tempdir().expect("a folder");
    std::fs::create_dir(home.path().join(".aws")).expect("made");
    let profile = format!("[me]\naws_access_key_id = {KEY}\naws_secret_access_key = {SECRET}\n");
    std::fs::write(home.path().join(".aws/credentials"), profile).expect("written");
    let with_profile = [
        variables[0].clone(),
        ("HOME", home.path().display().to_string()),
        ("AWS_PROFILE", "me".to_string()),
    ];
    let (code, _, stderr) = swath(&[sql], &with_profile);
    assert_eq!(code, 0, "{stderr}");

    for statement in [format!("EXPLAIN {sql}"), format!("EXPLAIN ANALYZE {sql}"), "SHOW ALL".into()]
    {
        let (_, stdout, stderr) = swath(&[&statement], &variables);
        assert!(!format!("{stdout}{stderr}").contains(SECRET), "{statement}");
    }
    // The `-o` flag, as jobs use it.
    let (code, _, stderr) = swath(&[sql, "-o", "s3://test/one.json"], &variables);
    assert_eq!(code, 0, "{stderr}");
    assert!(store().bucket.join("one.json").exists());
}

#[test]
fn statements_are_confined_to_directories_in_buckets() {
    let roots = ["s3://test/testdata/sales", "https://host/in/"].map(PathBuf::from);
    let engine = with_store(Engine::builder()).roots(&roots).expect("roots").build().expect("one");
    engine.query("SELECT count(*) FROM 's3://test/testdata/sales'").expect("inside");
    for sql in [
        "FROM 's3://test/testdata/hive'",
        "FROM 's3://test/testdata/sales2'",
        "FROM 's3://test/testdata/sales/../hive'",
        "FROM 's3://test/*/*'",
        "FROM 'testdata/sales'",
        "COPY (SELECT 1 AS x) TO 's3://test/x.csv'",
        "FROM 'https://host/in/../out.csv'",
        "FROM 'https://host/in/%2e%2E/out.csv?x=1'",
        r"FROM 'https://host/in/..\..\out.csv?x=1'",
        "FROM 'https://host/in/.\t./out.csv?x=1'",
        "FROM 'https://host/inner.csv'",
        "FROM 'http://127.0.0.1:9/x?y=:///'",
        "FROM 's3://test/x://'",
        "FROM 'https://host/in/..?x=1'",
        "FROM 'https://host/in/%2e%2e '",
        "FROM 'https://host/in/..;/out.csv'",
        "FROM 'https://host/in/x%2F..%2F..%2Fout.csv?x=1'",
    ] {
        let error = engine.query(sql).expect_err("outside").to_string();
        assert!(error.contains("outside the allowed directories"), "{sql}: {error}");
    }
}

#[test]
fn executors_read_the_store_themselves() {
    let sql = "SELECT region, sum(amount) AS total FROM 's3://test/testdata/sales'
               GROUP BY region ORDER BY total DESC";
    let cluster = crate::cluster::statements::on_cluster(Engine::builder()).expect("an address");
    let remote = with_store(cluster).build().expect("an engine").query(sql).expect("there");
    assert!(!remote.notes().iter().any(|note| note.kind == swath::NoteKind::RanHere));
    assert_eq!(remote.to_string(), engine().query(sql).expect("here").to_string());
}

/// A proxy between the client and the store that occasionally drops a connection.
fn unreliable(cut_after: impl Fn(u64) -> Option<usize> + Send + 'static) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let address = listener.local_addr().expect("an address");
    let store = store().address;
    std::thread::spawn(move || {
        let count = AtomicU64::new(0);
        for client in listener.incoming() {
            let left = cut_after(count.fetch_add(1, Ordering::Relaxed));
            let Ok(client) = client else { continue };
            let Ok(server) = TcpStream::connect(store) else { continue };
            let (mut to_server, mut from_client) =
                (server.try_clone().expect("a handle"), client.try_clone().expect("a handle"));
            std::thread::spawn(move || {
                let _ = std::io::copy(&mut from_client, &mut to_server);
                let _ = to_server.shutdown(std::net::Shutdown::Write);
            });
            std::thread::spawn(move || {
                let (mut server, mut client) = (server, client);
                let mut left = left.unwrap_or(usize::MAX);
                let mut buffer = [0; 16 * 1024];
                while let Ok(count @ 1..) = server.read(&mut buffer) {
                    if client.write_all(&buffer[..count.min(left)]).is_err() || count >= left {
                        break;
                    }
                    left -= count;
                }
                let _ = client.shutdown(std::net::Shutdown::Both);
                let _ = server.shutdown(std::net::Shutdown::Both);
            });
        }
    });
    address
}

/// The settings configure the store, but the statement determines the bucket.
#[test]
fn the_bucket_is_the_one_that_the_statement_names() {
    std::fs::create_dir_all(store().bucket.with_file_name("other")).expect("made");
    put("one.csv", b"n\n1\n");
    let builder = with_store(Engine::builder())
        .object_store_option("aws_bucket", "other")
        .object_store_option("AWS_BUCKET_NAME", "other");
    let answer = builder.build().expect("an engine").query("FROM 's3://test/one.csv'");
    assert_eq!(crate::slt::rows(&answer.expect("read")), [["1"]]);
}

/// Dropped connections lead to the correct result or to an error, never to wrong rows.
#[test]
fn an_unreliable_network_gives_the_correct_result_or_an_error() {
    put("faults/large.csv", many_rows().as_bytes());
    let copy = "COPY (FROM 's3://test/faults/large.csv') TO 's3://test/faults/large.parquet'";
    engine().query(copy).expect("copied");
    let sql = |name: &str| {
        format!(
            "SELECT count(*), sum(id), sum(amount), count(DISTINCT name)
             FROM 's3://test/faults/{name}'"
        )
    };
    let mut right = 0;
    for round in numbered("SWATH_FAULT_ROUNDS", 6) {
        let name = ["large.csv", "large.parquet"][round as usize % 2];
        let expected = engine().query(&sql(name)).expect("whole").to_string();
        // Some connections deliver only their first bytes, a different number each time.
        let address = unreliable(move |connection| {
            let mixed = (connection + 1).wrapping_mul(6_364_136_223_846_793_005 + 2 * round) >> 33;
            (connection % 3 != 2).then_some(100 + (mixed % 900_000) as usize)
        });
        match with(Engine::builder(), address).build().expect("an engine").query(&sql(name)) {
            Ok(answer) => {
                assert_eq!(answer.to_string(), expected);
                right += 1;
            }
            Err(error) => assert_eq!(error.kind(), ErrorKind::Data, "{error}"),
        }
    }
    assert!(right > 0, "what is tried again can succeed");
}

#[test]
fn an_unreachable_store_is_reported() {
    let unused_port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let address = unused_port.local_addr().expect("an address");
    drop(unused_port);
    let engine = with(Engine::builder(), address).build().expect("an engine");
    let started = std::time::Instant::now();
    let error = engine.query("FROM 's3://test/x.csv'").expect_err("away").to_string();
    assert!(error.contains("refused") && error.contains("s3://test/x.csv"), "{error}");
    assert!(started.elapsed() < std::time::Duration::from_secs(60), "in bounded time");
}

/// A web server that serves one document, either whole or in ranges.
fn web(page: Arc<Mutex<Arc<str>>>, supports_ranges: bool) -> SocketAddr {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
    let address = listener.local_addr().expect("an address");
    std::thread::spawn(move || {
        for client in listener.incoming() {
            let text = Arc::clone(&page.lock().expect("a page"));
            let Ok(mut client) = client else { continue };
            std::thread::spawn(move || {
                let mut lines = BufReader::new(client.try_clone().expect("a handle")).lines();
                let mut line = || lines.next().and_then(Result::ok).unwrap_or_default();
                let request = line();
                let mut range = None;
                loop {
                    let header = line().to_lowercase();
                    if header.is_empty() {
                        break;
                    }
                    if let (true, Some(requested)) =
                        (supports_ranges, header.strip_prefix("range: bytes="))
                    {
                        let (start, end) = requested.split_once('-').expect("a range");
                        range = Some((
                            start.parse::<usize>().expect("a number"),
                            end.parse::<usize>().expect("a number") + 1,
                        ));
                    }
                }
                let (status, head, body) = match range {
                    _ if request.contains(" /in/moved.csv ") => {
                        ("302 Found", "Location: /a%20b.csv\r\n".into(), "")
                    }
                    _ if !request.contains(" /a%20b.csv ") => ("404 Not Found", String::new(), ""),
                    None => ("200 OK", String::new(), &text[..]),
                    Some((start, end)) => (
                        "206 Partial Content",
                        format!(
                            "ETag: \"1\"\r\nContent-Range: bytes {start}-{}/{}\r\n",
                            end - 1,
                            text.len()
                        ),
                        &text[start..end],
                    ),
                };
                let head = format!(
                    "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n{head}\r\n",
                    body.len()
                );
                let body = if request.starts_with("HEAD") { "" } else { body };
                let _ = client
                    .write_all(head.as_bytes())
                    .and_then(|()| client.write_all(body.as_bytes()));
            });
        }
    });
    address
}

#[test]
fn an_http_file_is_a_table() {
    let text: Arc<str> = many_rows().into();
    let engine = Engine::open().expect("an engine");
    let error = engine.query("FROM 'http://{a/x.csv'").expect_err("no host");
    assert!(error.to_string().contains("invalid character '{'"), "{error}");
    for supports_ranges in [true, false] {
        let address = web(Arc::new(Mutex::new(Arc::clone(&text))), supports_ranges);
        let sql = format!("SELECT count(*) AS n, sum(id) AS ids FROM 'http://{address}/a%20b.csv'");
        let answer = engine.query(&sql).expect("read").to_string();
        assert!(answer.contains("300000") && answer.contains("44999850000"), "{answer}");
        let error = engine.query(&format!("FROM 'http://{address}/x.csv'")).expect_err("none");
        assert!(error.to_string().contains("no file matches"), "{error}");
        let error = engine.query(&format!("FROM 'http://me:SECRET@{address}/a.csv'"));
        let error = error.expect_err("a password").to_string();
        assert!(
            error.contains("password are not supported") && !error.contains("SECRET"),
            "{error}"
        );
        let copy = format!("COPY (SELECT 1 AS x) TO 'http://{address}/x.csv?sig=SECRET'");
        let error = engine.query(&copy).expect_err("no place to write").to_string();
        assert!(
            error.contains("writing to HTTP(S) URLs is not supported") && !error.contains("SECRET"),
            "{error}"
        );
        let error = engine.query(&format!("FROM 'http://{address}/*.csv'")).expect_err("a glob");
        assert!(error.to_string().contains("list each file"), "{error}");
    }
}

/// Nothing is cached if the server sends neither a modification time nor an ETag.
#[test]
fn an_http_file_without_validators_is_not_cached() {
    let page = Arc::new(Mutex::new(Arc::from(many_rows())));
    let address = web(Arc::clone(&page), false);
    let cache = tempfile::tempdir().expect("a folder");
    let engine = Engine::builder().cache_dir(cache.path()).build().expect("an engine");
    let sql = format!("SELECT count(*) FROM 'http://{address}/a%20b.csv' WHERE name = 'plain'");
    let count = || crate::slt::rows(&engine.query(&sql).expect("read"))[0][0].clone();
    assert_eq!(count(), "257142");
    assert_eq!(count(), "257142");
    let changed = many_rows().replace("plain", "other");
    *page.lock().expect("a page") = Arc::from(changed);
    assert_eq!(count(), "0");
}

/// The environment variables that configure the store for a process.
#[cfg(unix)]
pub(crate) fn environment() -> [(String, String); 3] {
    settings(store().address).map(|(name, value)| (name.to_uppercase(), value))
}

#[test]
fn a_confined_statement_is_not_redirected_out_of_the_sandbox() {
    let server = format!("http://{}", web(Arc::new(Mutex::new("n\n4711\n".into())), true));
    put("t1/n.csv", b"n\n4711\n");
    let moved = format!("{server}/in/moved.csv");
    for (root, location, expected) in [
        (&server[..], &moved[..], "4711"),
        (&format!("{server}/in"), &moved, "cannot follow the redirect"),
        ("s3://test/t[1]", "s3://test/t[1]/*.csv", "is outside"),
    ] {
        let builder = with_store(Engine::builder()).roots(&[root.into()]).expect("a root");
        let answer = builder.build().expect("an engine").query(&format!("FROM '{location}'"));
        let found = answer.map_or_else(|error| error.to_string(), |answer| answer.to_string());
        assert!(found.contains(expected), "{root}: {found}");
    }
}

#[test]
fn a_store_in_a_sandbox_is_redirected_only_to_an_allowed_url() {
    let address = web(Arc::new(Mutex::new("n\n4711\n".into())), true);
    for (other_root, expected) in
        [("s3://other".to_string(), "its own --allow-dir"), (format!("http://{address}"), "4711")]
    {
        let builder =
            with(Engine::builder(), address).roots(&["s3://in".into(), other_root.into()]);
        let engine = builder.expect("roots").build().expect("an engine");
        let answer = engine.query("FROM 's3://in/moved.csv'");
        let found = answer.map_or_else(|error| error.to_string(), |answer| answer.to_string());
        assert!(found.contains(expected), "{found}");
    }
}

/// An engine for a dedicated server, and the directory that holds the bucket `test`. `intercept`
/// also gets the path of the object `x.csv`.
pub(crate) fn intercepted(
    intercept: impl Fn(&str, &Path) -> Option<u16> + Send + Sync + 'static,
) -> (Engine, tempfile::TempDir) {
    let root = tempfile::tempdir().expect("a directory");
    std::fs::create_dir(root.path().join("test")).expect("created");
    let object = root.path().join("test/x.csv");
    let address = start(root.path().into(), Arc::new(move |request| intercept(request, &object)));
    (with(Engine::builder(), address).build().expect("an engine"), root)
}

/// The same for a server that answers every request.
pub(crate) fn private_store() -> (Engine, tempfile::TempDir) {
    intercepted(|_, _| None)
}

const CREATE_SMALL: &str = "CREATE TABLE 's3://test/x.csv' AS SELECT 1 AS n";
/// One full part, and a last part of two bytes.
const CREATE_LARGE: &str =
    "CREATE TABLE 's3://test/x.csv' AS SELECT repeat('x', 1023) AS s FROM range(16384)";

fn written(root: &tempfile::TempDir) -> Option<String> {
    std::fs::read_to_string(root.path().join("test/x.csv")).ok()
}

#[test]
fn an_existing_object_is_replaced_only_on_request() {
    let (engine, root) = intercepted(|_, _| None);
    engine.query("COPY (SELECT 0 AS n) TO 's3://test/x.csv' (ERROR)").expect("new");
    for sql in [CREATE_SMALL, "COPY (SELECT 1 AS n) TO 's3://test/x.csv' (ERROR)"] {
        assert_eq!(engine.query(sql).expect_err("exists").code(), ErrorCode::DuplicateFile);
        assert_eq!(written(&root).as_deref(), Some("n\n0\n"));
    }
    engine.query(&CREATE_SMALL.replace("CREATE", "CREATE OR REPLACE")).expect("replaced");
    assert_eq!(written(&root).as_deref(), Some("n\n1\n"));
}

#[test]
fn an_object_that_appears_during_the_upload_is_kept() {
    for sql in [CREATE_SMALL, CREATE_LARGE] {
        let (engine, root) = intercepted(|request, object| {
            if request.starts_with("PUT") {
                std::fs::write(object, "theirs").expect("written");
            }
            None
        });
        assert_eq!(engine.query(sql).expect_err("exists").code(), ErrorCode::DuplicateFile);
        assert_eq!(written(&root).as_deref(), Some("theirs"));
    }
}

#[test]
fn write_only_credentials_can_create_an_object() {
    let (engine, root) = intercepted(|request, _| (!request.starts_with("PUT")).then_some(403));
    engine.query(CREATE_SMALL).expect("new");
    assert_eq!(engine.query(CREATE_SMALL).expect_err("exists").code(), ErrorCode::DuplicateFile);
    engine.query("COPY (SELECT 2 AS n) TO 's3://test/x.csv'").expect("replaced");
    assert_eq!(written(&root).as_deref(), Some("n\n2\n"));
}

#[test]
fn an_upload_whose_last_part_fails_is_aborted() {
    let aborts = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&aborts);
    let (engine, root) = intercepted(move |request, _| {
        counted.fetch_add(request.starts_with("DELETE").into(), Ordering::Relaxed);
        request.contains("partNumber=2").then_some(403)
    });
    engine.query(CREATE_LARGE).expect_err("denied");
    assert!(aborts.load(Ordering::Relaxed) > 0);
    assert_eq!(written(&root), None);
}

#[test]
fn a_write_into_a_table_in_a_bucket_is_rejected() {
    let (engine, root) = intercepted(|_, _| None);
    let copy = |table: &str, file: &str| {
        let path = root.path().join("test").join(table).join(file);
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
        std::fs::write(path, "{}").expect("written");
        engine.query(&format!("COPY (SELECT 1 AS n) TO 's3://test/{table}/data/k=1/x.csv'"))
    };
    for (idx, (format, marker)) in crate::datasets::table_formats::FORMATS.into_iter().enumerate() {
        let error = copy(&format!("t{idx}"), marker).expect_err("a table").to_string();
        assert!(error.contains(&format!("the {format} table s3://test/t{idx}")), "{error}");
        assert!(!root.path().join(format!("test/t{idx}/data")).exists());
    }
    copy("plain", "metadata/notes.json").expect("not a table");
}

#[test]
fn a_read_checks_few_parents_and_tolerates_denied_requests() {
    let listings = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&listings);
    let (engine, root) = intercepted(move |request, _| {
        let is_listing = request.contains("list-type");
        counted.fetch_add(is_listing.into(), Ordering::Relaxed);
        is_listing.then_some(403)
    });
    let key = "test/a/data/c/d/e/f/g/h/i";
    copy_dir(Path::new("testdata/directories/lake/delta/k=1"), &root.path().join(key));
    engine.query(&format!("FROM 's3://{key}/notes.csv'")).expect("read");
    assert_eq!(listings.load(Ordering::Relaxed), 0);
    engine.query(&format!("FROM 's3://{key}/a.parquet'")).expect("read");
    assert_eq!(listings.load(Ordering::Relaxed), 12);
}

#[test]
fn json_values_after_the_sample_widen_their_columns() {
    use crate::formats::json::{LATE_ROW, rows_ending_with};
    let last = format!("{LATE_ROW}\n{{\"user\":[1]}}");
    put("late/t.jsonl", rows_ending_with(&last).as_bytes());
    let sql = "SELECT sum(id)::VARCHAR, count(t.user) FROM 's3://test/late/t.jsonl' t";
    let answer = engine().query(sql).expect("a result");
    assert_eq!(crate::slt::rows(&answer), [["40495500.5", "9002"]]);
    let notes = format!("{:?}", answer.notes());
    assert!(!notes.contains("key `extra`"), "{notes}");
}
