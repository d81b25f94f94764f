//! Random tables whose types are clear from all rows, but not from a few of them.

use arrow::datatypes::{DataType, TimeUnit};
use chrono::{Days, NaiveDate};

use super::pick;
use crate::formats::oracle::Random;

/// The first columns are the partition keys.
pub(super) const KEY_COUNT: usize = 2;

/// The name and type of each column, and the values that it draws from, separated by `|`. Sums of
/// the prices are exact in any order.
pub(super) static COLUMNS: [(&str, DataType, &str); 9] = [
    ("region", DataType::Utf8, ""),
    ("day", DataType::Date32, ""),
    ("id", DataType::Int64, ""),
    ("quantity", DataType::Int64, "1|2|3|6|12|-4|70000|"),
    ("price", DataType::Float64, "2.5|7|10|0|1250|-0.25|"),
    ("label", DataType::Utf8, "plain|a, b|say \"hi\"|two\nlines|größer 配送|x;y|it's|42|"),
    ("paid", DataType::Boolean, "true|false|"),
    (
        "seen",
        DataType::Timestamp(TimeUnit::Microsecond, None),
        "2024-02-01 10:30:00|2024-03-05 00:00:00|1969-12-31 23:59:59.125|",
    ),
    ("rebate", DataType::Int64, "5|15|||||||"),
];

/// The values of `COLUMNS`. An empty string is NULL.
pub(super) type Row = Vec<String>;

/// Rows that have the same keys.
pub(super) struct Part {
    pub(super) region: &'static str,
    pub(super) day: NaiveDate,
    pub(super) rows: Vec<Row>,
}

/// A table in `count` parts. Some have no rows, and one has every value of every column.
pub(super) fn random_parts(count: usize, random: &mut Random) -> Vec<Part> {
    let domains: Vec<Vec<&str>> =
        COLUMNS[KEY_COUNT + 1..].iter().map(|column| column.2.split('|').collect()).collect();
    let start = NaiveDate::from_ymd_opt(2024, 1, 1).expect("a date");
    let max_rows = pick(random, &[3, 3 + 200 / count, 3 + 3000 / count]);
    let (complete, parts_per_day) = (random.below(count), 1 + random.below(4));
    let mut parts = Vec::new();
    let mut id = 0_usize;
    for idx in 0..count {
        let region = pick(random, &["north", "south", "far east"]);
        let day = start + Days::new((idx / parts_per_day) as u64);
        let fixed_rows = if idx == complete { 9 } else { 0 };
        let mut rows = Vec::new();
        for number in 0..fixed_rows + random.below(max_rows + 1) {
            id += 1;
            let mut row = vec![region.to_string(), day.to_string(), id.to_string()];
            row.extend(domains.iter().map(|values| match number < fixed_rows {
                true => values[number % values.len()].to_string(),
                false => pick(random, values).to_string(),
            }));
            rows.push(row);
        }
        parts.push(Part { region, day, rows });
    }
    parts
}
