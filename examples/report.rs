//! Prints a sales report for one year, from rows that are read into structs.
//!
//! Run it with `cargo run --example report -- testdata/sales 2024`.

use std::error::Error;
use std::io::{self, Write};
use std::process::ExitCode;

use serde::Deserialize;
use swath::{Engine, params};

#[derive(Deserialize)]
struct Region {
    name: String,
    orders: u32,
    revenue: f64,
    /// `None` if the region sold nothing in the year before.
    previous_revenue: Option<f64>,
    products: Vec<String>,
}

const REGIONS: &str = "
    SELECT region AS name,
           count(*) FILTER (WHERE year = $year) AS orders,
           sum(amount) FILTER (WHERE year = $year) AS revenue,
           sum(amount) FILTER (WHERE year < $year) AS previous_revenue,
           list(DISTINCT product ORDER BY product) FILTER (WHERE year = $year) AS products
    FROM sales
    WHERE year BETWEEN $year - 1 AND $year
    GROUP BY region
    HAVING orders > 0
    ORDER BY revenue DESC";

#[expect(clippy::print_stderr, reason = "a program reports its errors")]
fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let result = match &arguments[..] {
        [location, year] => report(location, year, &mut io::stdout()),
        _ => Err("usage: report LOCATION YEAR".into()),
    };
    result
        .inspect_err(|error| eprintln!("{error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

pub(crate) fn report(
    location: &str,
    year: &str,
    out: &mut impl Write,
) -> Result<(), Box<dyn Error>> {
    let year: i64 = year.parse().map_err(|_| format!("{year:?} is not a year"))?;
    let session = Engine::open()?.session();
    session.register("sales", location)?;

    let answer = session.query_with(REGIONS, &params! { "year" => year })?;
    for region in answer.deserialize::<Region>()? {
        let Region { name, orders, revenue, previous_revenue, products } = region;
        let growth = match previous_revenue.filter(|previous| *previous > 0.0) {
            Some(previous) => format!("{:+.1}%", (revenue / previous - 1.0) * 100.0),
            None => "new".to_string(),
        };
        let products = products.join(", ");
        writeln!(out, "{name}: {revenue:.2} ({growth}) from {orders} orders of {products}")?;
    }
    for note in answer.notes() {
        writeln!(out, "note: {note}")?;
    }
    Ok(())
}
