//! Generated CSV reports are read as their table, either directly or by following the hints, and
//! never lose a row.

use std::path::Path;

use swath::Engine;

use super::oracle::Random;
use super::reader_hints::Reading;
use crate::rounds::numbered;

/// `SWATH_SEEDS=10000` runs more cases.
const SEED_COUNT: u64 = 300;
/// Each of the header, the units and the totals may need a hint.
const HINTS_MAX: usize = 3;

type Row = Vec<String>;

struct Report {
    /// An empty row is an empty line.
    lines: Vec<Row>,
    /// The column names, followed by the data.
    table: Vec<Row>,
}

fn split(line: &str) -> Row {
    line.split_terminator('|').map(String::from).collect()
}

/// One of some alternatives, each of which is lines separated by slashes.
fn pick_lines(random: &mut Random, alternatives: &[&str]) -> Vec<Row> {
    alternatives[random.below(alternatives.len())].split_terminator('/').map(split).collect()
}

impl Report {
    fn compose(random: &mut Random) -> Report {
        let mut lines = pick_lines(
            random,
            &["", "", "Weekly sales report", "Sales//", "Table 7/Sales by shop and week//"],
        );
        lines.extend(pick_lines(
            random,
            &[
                "",
                "",
                "Station|Oslo/Latitude|59.9/Elevation|94",
                "Account:|5150/Owner:|Acme",
                "Generated|2024-04-12/Time zone|Oslo/Rows|40//",
                "Source|Register/Year|2024//Report fields",
            ],
        ));
        let more_names = pick_lines(
            random,
            &["", "costs", "costs|visits", "360", "costs|360", "25%|50%|75%", "2023|2024", "1|2|3"],
        );
        let has_dates = more_names.is_empty() || random.below(2) == 0;
        let names = [split("label|sales"), more_names.concat()].concat();
        let width = names.len();
        lines.push(names.clone());
        let labels = |key: &str, word: &str| {
            let words = (1..width).map(|idx| word.replace('N', &idx.to_string()));
            std::iter::once(key.to_string()).chain(words).collect::<Row>()
        };
        match random.below(5) {
            0 => lines.push(labels("", "kg")),
            1 if has_dates => lines.push(labels("Day of the sale", "Amount N of the order")),
            _ => {}
        }
        let mut report = Report { lines, table: vec![names] };
        report.add_rows(random, has_dates);
        report.lines.extend(pick_lines(random, &["", "", "/Source: own survey", "/* provisional"]));
        report
    }

    fn add_rows(&mut self, random: &mut Random, has_dates: bool) {
        let width = self.table[0].len();
        let with_label = |label: String, sums: &[usize]| {
            std::iter::once(label).chain(sums.iter().map(usize::to_string)).collect::<Row>()
        };
        let labels = ["Subtotal", "N Total", "", "Area N"];
        let (subtotal, total) = (labels.get(random.below(8)), random.below(8));
        let (start, mut totals) = (self.lines.len(), vec![0; width - 1]);
        for group in 0..2 + random.below(3) {
            let mut sums = vec![0; width - 1];
            for _ in 0..2 + random.below(4) {
                let key = match (has_dates, self.table.len()) {
                    (true, day) => format!("2024-01-{day:02}"),
                    (false, number) => format!("shop{number}"),
                };
                // Sums of large amounts do not match by chance.
                let amounts: Vec<usize> = (1..width).map(|_| 23_000 + random.below(9000)).collect();
                for (idx, amount) in amounts.iter().enumerate() {
                    sums[idx] += amount;
                    totals[idx] += amount;
                }
                self.table.push(with_label(key, &amounts));
                self.lines.extend(self.table.last().cloned());
            }
            let name = ["East", "West", "North", "South"][group];
            self.lines.extend(subtotal.map(|label| with_label(label.replace('N', name), &sums)));
        }
        if let Some(label) = ["Total", "All", "", "Whole country"].get(total) {
            let is_first = subtotal.is_none() && random.below(3) == 0;
            let idx = if is_first { start } else { self.lines.len() };
            self.lines.insert(idx, with_label(label.to_string(), &totals));
        }
    }

    /// Spreadsheet programs pad each line to the width of the table.
    fn to_csv(&self, is_padded: bool) -> String {
        let width = if is_padded { self.table[0].len() } else { 0 };
        let format =
            |row: &Row| row.join(",") + &",".repeat(width.saturating_sub(row.len().max(1)));
        self.lines.iter().map(|row| format(row) + "\n").collect()
    }

    fn write_workbook(&self, path: &Path) {
        let mut workbook = rust_xlsxwriter::Workbook::new();
        let sheet = workbook.add_worksheet();
        for (row, cells) in (0..).zip(&self.lines) {
            for (column, cell) in (0..).zip(cells) {
                match cell.parse::<f64>() {
                    Ok(number) => sheet.write_number(row, column, number),
                    Err(_) => sheet.write_string(row, column, cell),
                }
                .expect("written");
            }
        }
        workbook.save(path).expect("saved");
    }

    /// Describes the error, if any, in how the file is read.
    fn find_fault(&self, engine: &Engine, path: &Path) -> Option<String> {
        let first = Reading::default().run(engine, path);
        let is_lost = |row: &&Row| !first.table.iter().any(|read| read.starts_with(row));
        if let Some(row) = self.table[1..].iter().find(is_lost).filter(|_| !first.table.is_empty())
        {
            return Some(format!("lost {row:?}: {:?}", first.messages));
        }
        let mut readings = vec![Reading::default()];
        for _ in 0..=HINTS_MAX {
            for reading in std::mem::take(&mut readings) {
                let outcome = reading.run(engine, path);
                if outcome.table == self.table {
                    return None;
                }
                readings.extend(outcome.messages.iter().flat_map(|it| reading.follow(it)));
            }
        }
        Some(format!("no hint gives the table: {:?}", first.messages))
    }
}

#[test]
fn each_report_gives_its_table_or_a_hint_that_does() {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    let dir = tempfile::tempdir().expect("a directory");
    let mut faults = Vec::new();
    for seed in numbered("SWATH_SEEDS", SEED_COUNT) {
        let report = Report::compose(&mut Random(seed));
        let text = report.to_csv(seed % 3 == 1);
        let path =
            dir.path().join(format!("{seed}.{}", if seed % 3 == 2 { "xlsx" } else { "csv" }));
        match seed % 3 {
            2 => report.write_workbook(&path),
            _ => std::fs::write(&path, &text).expect("written"),
        }
        faults.extend(
            report.find_fault(&engine, &path).map(|it| format!("seed {seed}: {it}\n{text}")),
        );
    }
    assert!(
        faults.is_empty(),
        "{} faults\n{}",
        faults.len(),
        faults[..faults.len().min(12)].join("\n")
    );
}
