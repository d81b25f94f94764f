//! Profiles a directory of data files: its size by format, and the range of each column.
//!
//! Run it with `cargo run --example profile -- testdata/sales`.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

use swath::{Engine, params};

#[expect(clippy::print_stderr, reason = "a program reports its errors")]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match &arguments[..] {
        [location] => profile(location, &mut io::stdout()),
        _ => Err("usage: profile LOCATION".into()),
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

pub(crate) fn profile(location: &str, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let session = Engine::open()?.session();
    session.register("data", location)?;

    let formats = session.query_with(
        "SELECT format, count(*), sum(bytes) FROM files($location)
         WHERE format IS NOT NULL GROUP BY format ORDER BY format",
        &params! { "location" => location },
    )?;
    for (format, files, bytes) in formats.deserialize::<(&str, u64, u64)>()? {
        writeln!(out, "{format}: {files} files, {bytes} bytes")?;
    }
    let rows: u64 = session.query("SELECT count(*) FROM data")?.scalar()?;
    writeln!(out, "{rows} rows")?;

    let columns = session.query("SUMMARIZE data")?;
    for column in columns.rows() {
        let name: &str = column.get("column_name")?;
        let sql_type: &str = column.get("column_type")?;
        let nulls: Option<f64> = column.get("null_percentage")?;
        write!(out, "{name} {sql_type}: {:.1}% NULL", nulls.unwrap_or_default())?;
        let range: (Option<&str>, Option<&str>) = (column.get("min")?, column.get("max")?);
        match range {
            (Some(min), Some(max)) => writeln!(out, ", from {min:?} to {max:?}")?,
            _ => writeln!(out)?,
        }
    }
    for note in columns.notes() {
        writeln!(out, "note: {note}")?;
    }
    Ok(())
}
