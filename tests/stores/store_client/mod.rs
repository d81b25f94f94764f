//! The object store client against scripted HTTP servers on loopback.

mod credentials;
mod retries;
mod web;

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

const CSV: &str = "n\n4711\n";

#[derive(Clone, Debug)]
struct Request {
    /// `GET /path?query HTTP/1.1`
    line: String,
    headers: Vec<(String, String)>,
    body: String,
}

impl Request {
    fn read(stream: &TcpStream) -> Option<Request> {
        let mut reader = BufReader::new(stream);
        let mut lines = reader.by_ref().lines().map_while(Result::ok);
        let line = lines.next()?;
        let headers = lines.map_while(|line| {
            let (name, value) = line.split_once(": ")?;
            Some((name.to_lowercase(), value.to_string()))
        });
        let mut request = Request { line, headers: headers.collect(), body: String::new() };
        let len = request.header("content-length").parse().unwrap_or(0);
        reader.take(len).read_to_string(&mut request.body).ok()?;
        Some(request)
    }

    fn header(&self, name: &str) -> &str {
        self.headers.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
    }
}

enum Reply {
    Send(String),
    /// Sends this much, and then nothing until the client closes the connection.
    Stall(String),
}

fn reply(status: u16, headers: &str, body: &str) -> Reply {
    let len = body.len();
    Reply::Send(format!(
        "HTTP/1.1 {status} X\r\nConnection: close\r\nContent-Length: {len}\r\n{headers}\r\n{body}"
    ))
}

/// The response of a store that holds `text` under every key.
fn object(request: &Request, text: &str) -> Reply {
    ranged(request, "ETag: \"1\"\r\nLast-Modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n", text)
}

fn ranged(request: &Request, headers: &str, text: &str) -> Reply {
    let range = [request.header("range"), request.header("x-ms-range")].concat();
    let Some((start, last)) = range.strip_prefix("bytes=").and_then(|range| range.split_once('-'))
    else {
        return reply(200, headers, text);
    };
    let part = &text[start.parse().expect("a number")..=last.parse().expect("a number")];
    reply(206, &format!("{headers}Content-Range: bytes {start}-{last}/{}\r\n", text.len()), part)
}

struct Server {
    url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    /// Starts a server. `respond` also gets the number of earlier requests.
    fn start(respond: impl Fn(&Request, usize) -> Reply + Send + Sync + 'static) -> Server {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let requests = Arc::new(Mutex::new(Vec::new()));
        let (log, respond) = (Arc::clone(&requests), Arc::new(respond));
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let (log, respond) = (Arc::clone(&log), Arc::clone(&respond));
                std::thread::spawn(move || {
                    let Some(request) = Request::read(&stream) else { return };
                    let mut log = log.lock().expect("the log");
                    let reply = respond(&request, log.len());
                    log.push(request);
                    drop(log);
                    let (Reply::Send(text) | Reply::Stall(text)) = &reply;
                    if stream.write_all(text.as_bytes()).is_ok() && matches!(reply, Reply::Stall(_))
                    {
                        let _ = stream.read_to_end(&mut Vec::new());
                    }
                });
            }
        });
        Server { url, requests }
    }

    fn requests(&self) -> Vec<Request> {
        self.requests.lock().expect("the log").clone()
    }
}

/// The first value of a result.
fn value(engine: &swath::Engine, sql: &str) -> swath::Result<String> {
    Ok(crate::slt::rows(&engine.query(sql)?)[0][0].clone())
}
