//! Converts CSV files to one Parquet file in bounded memory, and shows its progress.
//!
//! Run it with `cargo run --example convert -- queries/classic/pairs.csv pairs.parquet`.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use swath::{AnswerStream, Engine, Handle, Params};

#[expect(clippy::print_stderr, reason = "a program reports its errors")]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match &arguments[..] {
        [source, target] => convert(source, target, &mut io::stderr()),
        _ => Err("usage: convert SOURCE TARGET".into()),
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

pub(crate) fn convert(
    source: &str,
    target: &str,
    log: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let session = Engine::builder().memory("1GB")?.build()?.session();
    session.register("source", source)?;

    // Unlike `write_to`, COPY creates the file only when it is complete. Its target is a literal.
    let sql = format!("COPY source TO '{}' (FORMAT parquet)", target.replace('\'', "''"));
    let handle = Handle::default();
    let (sender, receiver) = mpsc::channel();
    thread::spawn({
        let handle = handle.clone();
        move || {
            let stream = session.query_stream(&sql, &Params::new(), &handle);
            sender.send(stream.and_then(AnswerStream::collect_all)).ok();
        }
    });

    let answer = loop {
        match receiver.recv_timeout(Duration::from_millis(250)) {
            Ok(answer) => break answer?,
            Err(RecvTimeoutError::Timeout) => {
                if let Some(share) = handle.progress().and_then(|progress| progress.share()) {
                    write!(log, "{:3.0}%\r", share * 100.0)?;
                }
            }
            Err(error) => return Err(error.into()),
        }
    };
    for note in answer.notes() {
        writeln!(log, "note: {note}")?;
    }
    writeln!(log, "wrote {} rows to {target}", answer.rows_affected().unwrap_or_default())?;
    Ok(())
}
