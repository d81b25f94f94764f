//! Shares a table, a lookup table and a function between threads, in a catalog in memory.
//!
//! Run it with `cargo run --example threads -- testdata/sales`.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;
use std::thread;

use swath::{Engine, params};

#[expect(clippy::print_stderr, reason = "a program reports its errors")]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match &arguments[..] {
        [sales] => summarize(sales, &mut io::stdout()),
        _ => Err("usage: threads LOCATION".into()),
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

pub(crate) fn summarize(sales: &str, out: &mut impl Write) -> Result<(), Box<dyn Error>> {
    let engine = Engine::builder().memory_catalog().build()?;
    engine.query("CREATE TABLE totals (region VARCHAR PRIMARY KEY, total DOUBLE)")?;

    // Every session sees what is registered here. Registering a name again replaces it.
    let shared = engine.shared()?;
    shared.register("sales", sales)?;
    shared.register_function("with_tax", |amount: f64, rate: f64| amount * (1.0 + rate))?;
    let rates =
        engine.query_stream("FROM (VALUES ('north', 0.2), ('south', 0.1)) t(region, rate)")?;
    shared.register_reader("rates", rates.into_reader())?;

    thread::scope(|scope| {
        let workers = ["north", "south"].map(|region| {
            let engine = &engine;
            scope.spawn(move || add_total(engine, region))
        });
        workers.into_iter().try_for_each(|worker| worker.join().expect("a worker does not panic"))
    })?;

    for (region, total) in
        engine.query("FROM totals ORDER BY region")?.deserialize::<(&str, f64)>()?
    {
        writeln!(out, "{region}: {total:.0}")?;
    }
    Ok(())
}

/// Each thread has its own session, and so its own transaction.
fn add_total(engine: &Engine, region: &str) -> swath::Result<()> {
    let transaction = engine.session().transaction()?;
    let sql = "INSERT INTO totals
               SELECT region, sum(with_tax(amount, rate)) FROM sales JOIN rates USING (region)
               WHERE region = $region GROUP BY region";
    transaction.query_with(sql, &params! { "region" => region })?;
    transaction.commit().map(drop)
}
