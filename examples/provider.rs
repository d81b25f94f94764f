//! Joins a table of the program's own DataFusion context with a partitioned directory.
//!
//! Run it with `cargo run --example provider -- testdata/sales`.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

use swath::datafusion::prelude::{CsvReadOptions, SessionContext};
use swath::{Engine, Params};

#[expect(clippy::print_stderr, reason = "a program reports its errors")]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match &arguments[..] {
        [sales] => tokio::runtime::Runtime::new()
            .map_err(Into::into)
            .and_then(|runtime| runtime.block_on(compare(sales, &mut io::stdout()))),
        _ => Err("usage: provider LOCATION".into()),
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

pub(crate) async fn compare(sales: &str, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("targets.csv");
    std::fs::write(&path, "region,target\nnorth,10000\nsouth,12000\n")?;
    let context = SessionContext::new();
    context.register_csv("targets", path.to_string_lossy(), CsvReadOptions::new()).await?;

    let session = Engine::open()?.session();
    session.register_table("targets", context.table_provider("targets").await?)?;
    session.register("sales", sales)?;
    let sql = "SELECT region, sum(amount) >= target FROM sales JOIN targets USING (region)
               GROUP BY region, target ORDER BY region";
    let answer = session.query_async(sql, &Params::new()).await?;
    for (region, is_reached) in answer.deserialize::<(&str, bool)>()? {
        writeln!(out, "{region} has {} its target", if is_reached { "reached" } else { "missed" })?;
    }
    Ok(())
}
