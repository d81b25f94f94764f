//! Web servers that lack lengths, ranges, HEAD or ETags.

use swath::Engine;

use super::{CSV, Reply, Request, Server, ranged, reply, value};

const CHUNKED: &str = "HTTP/1.1 200 OK\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n";
const OLD_DATE: &str = "Last-Modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n";

fn read(respond: fn(&Request, usize) -> Reply) -> (swath::Result<String>, usize) {
    let server = Server::start(respond);
    let engine = Engine::open().expect("an engine");
    (value(&engine, &format!("FROM '{}/x.csv'", server.url)), server.requests().len())
}

#[test]
fn a_whole_response_is_the_file() {
    let servers: [fn(&Request, usize) -> Reply; 4] = [
        |_, _| Reply::Send(format!("{CHUNKED}3\r\nn\n4\r\n4\r\n711\n\r\n0\r\n\r\n")),
        |_, _| Reply::Send(format!("HTTP/1.0 200 OK\r\n\r\n{CSV}")),
        |_, _| reply(200, "Last-Modified: yesterday\r\n", CSV),
        |_, count| if count == 0 { reply(200, "", CSV) } else { reply(410, "", "") },
    ];
    for respond in servers {
        let (found, request_count) = read(respond);
        assert_eq!((found.expect("read").as_str(), request_count), ("4711", 1));
    }
}

#[test]
fn a_server_with_unusable_ranges_is_asked_for_the_whole_file() {
    let servers: [fn(&Request, usize) -> Reply; 2] = [
        |request, _| reply(if request.header("range").is_empty() { 200 } else { 416 }, "", CSV),
        |request, count| {
            let date = format!("Last-Modified: Fri, 01 Jan 2100 00:00:{count:02} GMT\r\n");
            ranged(request, &date, CSV)
        },
    ];
    for respond in servers {
        assert_eq!(read(respond).0.expect("read"), "4711");
    }
}

#[test]
fn a_truncated_chunked_response_is_an_error() {
    let (found, _) = read(|_, _| Reply::Send(format!("{CHUNKED}4\r\nn\n4\n\r\n")));
    assert!(found.expect_err("truncated").to_string().contains("cannot read the object"));
}

#[test]
fn nothing_is_cached_without_a_strong_etag() {
    for tag in ["", "ETag: W/\"1\"\r\n"] {
        let page = |n: &str| format!("n\n{}", format!("{n}\n").repeat(200_000));
        let text = std::sync::Arc::new(std::sync::Mutex::new(page("100000")));
        let served = std::sync::Arc::clone(&text);
        let server = Server::start(move |request, _| {
            ranged(request, &format!("{OLD_DATE}{tag}"), &served.lock().expect("the page"))
        });
        let cache = tempfile::tempdir().expect("a directory");
        let engine = Engine::builder().cache_dir(cache.path()).build().expect("an engine");
        let sql = format!("SELECT max(n) FROM '{}/x.csv'", server.url);
        for _ in 0..2 {
            assert_eq!(value(&engine, &sql).expect("read"), "100000");
        }
        *text.lock().expect("the page") = page("999999");
        assert_eq!(value(&engine, &sql).expect("read"), "999999");
    }
}
