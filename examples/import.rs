//! Imports the sizes of the files in a directory into a table of a catalog, in one commit.
//!
//! Run it with `cargo run --example import -- testdata/traps inventory`.

use std::error::Error;
use std::io::{self, Write};

#[derive(serde::Serialize)]
struct File {
    name: String,
    bytes: u64,
}

fn main() -> Result<(), Box<dyn Error>> {
    match &Vec::from_iter(std::env::args().skip(1))[..] {
        [directory, catalog] => import(directory, catalog, &mut io::stdout()),
        _ => Err("usage: import DIRECTORY CATALOG".into()),
    }
}

pub(crate) fn import(
    directory: &str,
    catalog: &str,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        files.push(File { name, bytes: entry.metadata()?.len() });
    }

    let engine = swath::Engine::builder().catalog(catalog).build()?;
    let columns = "name VARCHAR, bytes BIGINT, seen TIMESTAMPTZ DEFAULT now()";
    engine.query(&format!("CREATE TABLE IF NOT EXISTS files ({columns})"))?;
    engine.insert("files", &files)?;
    let runs = engine.query("SELECT seen, count(*) AS files FROM files GROUP BY seen")?;
    writeln!(out, "{runs}")?;
    Ok(())
}
