//! Stores that throttle, fail or stop responding.

use swath::{Engine, EngineBuilder, ErrorCode};

use super::{CSV, Reply, Server, object, reply, value};
use crate::rounds::some_of;

const SQL: &str = "FROM 's3://b/x.csv'";

fn builder(server: &Server, timeout: &str) -> EngineBuilder {
    Engine::builder()
        .object_store_option("aws_endpoint_url", &server.url)
        .object_store_option("aws_access_key_id", "key")
        .object_store_option("aws_secret_access_key", "secret")
        .object_store_option("swath_store_timeout", timeout)
}

fn run(server: &Server, timeout: &str, sql: &str) -> swath::Result<String> {
    value(&builder(server, timeout).build().expect("an engine"), sql)
}

#[test]
fn throttled_requests_are_retried() {
    let server = Server::start(|request, count| match count {
        0..8 => reply([503, 429][count % 2], "", ""),
        _ => object(request, CSV),
    });
    assert_eq!(run(&server, "5s", SQL).expect("read"), "4711");
}

#[test]
fn a_request_for_a_pause_beyond_the_timeout_is_reported() {
    let server = Server::start(|_, _| reply(429, "Retry-After: 3600\r\n", ""));
    let error = run(&server, "45s", SQL).expect_err("throttled").to_string();
    assert!(error.contains("429") && error.contains("asks to wait 3600"), "{error}");
    assert_eq!(server.requests().len(), 1);
}

#[test]
fn a_denied_listing_names_the_credentials() {
    let server = Server::start(|_, _| reply(403, "", ""));
    let error = run(&server, "45s", "FROM 's3://b/t/'").expect_err("denied");
    assert_eq!(error.code(), ErrorCode::InsufficientPrivilege, "{error}");
    assert!(error.to_string().contains("AWS_PROFILE"), "{error}");
}

#[test]
fn an_unanswered_read_is_repeated() {
    let server = Server::start(|request, count| match count {
        0 => Reply::Stall(String::new()),
        _ => object(request, CSV),
    });
    assert_eq!(run(&server, "3s", SQL).expect("read"), "4711");
}

#[test]
fn every_kind_of_request_times_out_without_a_response() {
    let silent = Server::start(|_, _| Reply::Stall(String::new()));
    let stalled = Server::start(|_, _| {
        Reply::Stall("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nn\n".to_string())
    });
    let silent_on_write = Server::start(|request, _| match request.line.starts_with("GET") {
        true => reply(403, "", ""),
        false => Reply::Stall(String::new()),
    });
    for (server, sql) in some_of([
        (&silent, SQL.to_string()),
        (&silent, "FROM 's3://b/t/'".to_string()),
        (&silent, format!("FROM '{}/x.csv'", silent.url)),
        (&stalled, format!("FROM '{}/x.csv'", stalled.url)),
        (&silent_on_write, "COPY (SELECT 1 AS n) TO 's3://b/x.csv'".to_string()),
        (&silent_on_write, "COPY (SELECT repeat('x', 999999) AS s) TO 's3://b/x.csv'".to_string()),
    ]) {
        let error = run(server, "300ms", &sql).expect_err("silent");
        assert_eq!(error.code(), ErrorCode::ConnectionFailure, "{sql}: {error}");
    }
}

#[test]
fn a_statement_stops_at_the_first_failure_of_the_store() {
    const FILE_COUNT: usize = 900;
    let server = Server::start(|request, _| {
        if !request.line.contains("list-type") {
            return Reply::Stall(String::new());
        }
        let entry = |idx| {
            format!(
                "<Contents><Key>t/{idx}.csv</Key><Size>7</Size><ETag>\"{idx}\"</ETag>\
                 <LastModified>2024-01-01T00:00:00Z</LastModified></Contents>"
            )
        };
        let count =
            if request.line.contains("prefix=t%2F ") || request.line.contains("prefix=t%2F&") {
                FILE_COUNT
            } else {
                0
            };
        let entries: String = (0..count).map(entry).collect();
        reply(200, "", &format!("<ListBucketResult>{entries}</ListBucketResult>"))
    });
    let error = run(&server, "1s", "SELECT sum(n) FROM 's3://b/t/'").expect_err("silent");
    assert_eq!(error.code(), ErrorCode::ConnectionFailure, "{error}");
    assert!(server.requests().len() < FILE_COUNT / 2, "{}", server.requests().len());
}

#[test]
fn an_upload_waits_in_the_spill_directory() {
    let spill = tempfile::tempdir().expect("a directory");
    let path = spill.path().to_path_buf();
    let server = Server::start(move |request, _| {
        let mut files = std::fs::read_dir(&path).expect("a directory").flatten();
        let is_staged =
            files.any(|file| std::fs::read(file.path()).is_ok_and(|b| b == CSV.as_bytes()));
        let is_accepted = request.line.starts_with("PUT") && is_staged;
        reply(if is_accepted { 200 } else { 403 }, "ETag: \"1\"\r\n", "")
    });
    let engine = builder(&server, "45s").spill_dir(spill.path()).build().expect("an engine");
    engine.query("COPY (SELECT 4711 AS n) TO 's3://b/x.csv'").expect("written");
}
