//! A property: daily files whose notation and headers drift give the same rows when they are loaded
//! one by one as in one load. Or else a load stops, and changes nothing.

use std::fs;
use std::path::Path;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use swath::Engine;

use crate::rounds::numbered;
use crate::support::with_slashes;

const DAY_COUNT: u32 = 6;
const RENAME: &str =
    "rename => {'Order Date': 'day', 'Amount (net)': 'amount', 'ICD/Code': 'code'}";
/// The names of each column, the usual one first.
const HEADERS: [&[&str]; 5] = [
    &["id"],
    &["day", "DAY", "Order Date"],
    &["amount", "Amount (net)"],
    &["qty", "Qty"],
    &["code", "ICD/Code"],
];
const EXPRESSIONS: [&str; 12] = [
    "month(day)",
    "strftime(day, '%Y-%m-%d')",
    "day > '2024-06-15'",
    "(amount * 2)::DOUBLE",
    "amount > 100",
    "round(amount)::BIGINT",
    "(qty * 1.5)::DOUBLE",
    "qty::VARCHAR",
    "(qty // 2)::DOUBLE",
    "trim(code::VARCHAR)",
    "'#' || code",
    "length(code::VARCHAR)",
];

/// How the writer of the files works on one day.
#[derive(Clone, Copy)]
struct Writer {
    has_decimal_comma: bool,
    groups_digits: bool,
    date_style: u8,
    code_style: u8,
}

impl Writer {
    fn new(random: &mut StdRng) -> Self {
        Writer {
            has_decimal_comma: random.random_bool(0.3),
            groups_digits: random.random_bool(0.4),
            date_style: random.random_range(0..5),
            code_style: random.random_range(0..4),
        }
    }

    /// Takes one habit of another writer.
    fn drift(&mut self, random: &mut StdRng) {
        let other = Writer::new(random);
        match random.random_range(0..6) {
            0 => self.has_decimal_comma = other.has_decimal_comma,
            1 => self.groups_digits = other.groups_digits,
            2 => self.date_style = other.date_style,
            3 | 4 => self.code_style = other.code_style,
            _ => {}
        }
    }

    fn write_number(self, units: u32, cents: Option<u32>) -> String {
        let (decimal, thousands) = if self.has_decimal_comma { (',', '.') } else { ('.', ',') };
        let mut text = units.to_string();
        if self.groups_digits && units >= 1000 {
            text.insert(text.len() - 3, thousands);
        }
        text + &cents.map(|cents| format!("{decimal}{cents:02}")).unwrap_or_default()
    }

    fn write_field(self, column: usize, id: u32, random: &mut StdRng) -> String {
        let day = random.random_range(1..=20);
        let month = random.random_range(1..=12);
        let number = random.random_range(1..3000);
        match column {
            0 => id.to_string(),
            _ if random.random_bool(0.1) => String::new(),
            1 => match self.date_style {
                0 => format!("2024-{month:02}-{day:02}"),
                1 => format!("2024-{month:02}-{day:02} 10:30:00"),
                2 => format!("{day:02}/{month:02}/2024"),
                3 => format!("{month:02}/{day:02}/2024"),
                _ => format!("{day:02}.{month:02}.2024"),
            },
            2 => self.write_number(number, random.random_bool(0.6).then_some(day * 5 - 5)),
            3 => self.write_number(day, random.random_bool(0.05).then_some(25)),
            _ => match self.code_style {
                0 => format!("E{day}.{month}"),
                1 => format!("{number}.{month}0"),
                2 => number.to_string(),
                _ => format!("0{number}"),
            },
        }
    }

    fn write_file(self, day: u32, random: &mut StdRng) -> String {
        let mut columns = Vec::from_iter(0..HEADERS.len());
        columns.retain(|column| *column == 0 || day == 0 || random.random_bool(0.85));
        columns.shuffle(random);
        let delimiter = if self.has_decimal_comma { ";" } else { "," };
        let join = |fields: Vec<String>| {
            let quote = |it: String| if it.contains(delimiter) { format!("\"{it}\"") } else { it };
            Vec::from_iter(fields.into_iter().map(quote)).join(delimiter) + "\n"
        };
        let names =
            columns.iter().map(|it| HEADERS[*it].choose(random).expect("a name").to_string());
        let mut text = join(names.collect());
        for row in 0..random.random_range(1..5) {
            text += &join(
                columns.iter().map(|it| self.write_field(*it, day * 10 + row, random)).collect(),
            );
        }
        text
    }
}

/// Returns the number of days that were loaded and compared.
fn check_seed(engine: &Engine, dir: &Path, seed: u64) -> u32 {
    let mut random = StdRng::seed_from_u64(seed);
    let root = with_slashes(dir);
    let chosen = EXPRESSIONS.sample(&mut random, 3).enumerate();
    let items = Vec::from_iter(chosen.map(|(idx, it)| format!("{it} AS v{idx}"))).join(", ");
    let load = |table: &str| {
        let source = format!("read_csv('{root}/*.csv', {RENAME})");
        engine.query(&format!("COPY INTO '{root}/{table}' FROM (SELECT id, {items} FROM {source})"))
    };
    let rows = |sql: String| engine.query(&sql).ok().map(|answer| crate::slt::rows(&answer));
    let table = |name: &str| rows(format!("FROM '{root}/{name}' ORDER BY id"));
    let state = || (table("daily"), rows(format!("FROM loads('{root}/daily')")));
    let mut writer = Writer::new(&mut random);
    let mut loaded = Vec::new();
    for day in 0..DAY_COUNT {
        let path = dir.join(format!("day{day}.csv"));
        let text = writer.write_file(day, &mut random);
        fs::write(&path, &text).expect("writes");
        let before = state();
        if load("daily").is_ok() {
            loaded.push(text);
        } else {
            assert_eq!(state(), before, "seed {seed}");
            fs::remove_file(path).expect("removes");
        }
        writer.drift(&mut random);
    }
    // Together, the files may leave a notation open that was settled when each arrived.
    if loaded.is_empty() || load("whole").is_err() {
        return 0;
    }
    assert_eq!(table("daily"), table("whole"), "seed {seed}: {items}\n{}", loaded.join("\n"));
    loaded.len() as u32
}

#[test]
fn one_load_a_day_equals_one_load_of_all_days() {
    let engine = Engine::open().expect("an engine");
    let seeds = numbered("SWATH_SEEDS", 48);
    let check =
        |seed: &u64| check_seed(&engine, tempfile::tempdir().expect("a directory").path(), *seed);
    let day_count: u32 = seeds.iter().map(check).sum();
    // A load that always stopped would have the property too.
    assert!(day_count >= seeds.len() as u32 * DAY_COUNT / 3, "only {day_count} days were compared");
}
