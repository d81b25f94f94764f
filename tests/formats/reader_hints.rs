//! Follows the hints that the readers give, and checks the rows that result.

use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex::Regex;
use swath::Engine;

/// A way to read a file: the options of the table function.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reading {
    /// Each is `name => value`.
    options: Vec<String>,
    /// The file of a directory that a hint says to read separately.
    file: Option<PathBuf>,
}

/// The outcome of reading a file.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Outcome {
    /// The column names, followed by the rows. It is empty after an error.
    pub(crate) table: Vec<Vec<String>>,
    /// The notes, or the error with its hints.
    pub(crate) messages: Vec<String>,
}

const OPTION: &str = r"\b[a-z_]+ => (?:\[[^\]]*\]|\{[^}]*\}|'(?:[^']|'')*'|\d+|true|false)";

impl Reading {
    pub(crate) fn run(&self, engine: &Engine, path: &Path) -> Outcome {
        let path = self.file.as_deref().unwrap_or(path);
        let is_workbook = path.extension().is_some_and(|it| it == "xlsx");
        let function = if is_workbook { "read_xlsx" } else { "read_csv" };
        let options: String = self.options.iter().map(|option| format!(", {option}")).collect();
        let sql = format!("FROM {function}('{}'{options})", path.display());
        match engine.query(&sql) {
            Ok(answer) => {
                let names = answer.schema().fields().iter().map(|it| it.name().clone()).collect();
                let messages = answer.notes().iter().map(|it| it.message.clone()).collect();
                Outcome { table: [vec![names], crate::slt::rows(&answer)].concat(), messages }
            }
            Err(error) => Outcome { table: Vec::new(), messages: vec![error.to_string()] },
        }
    }

    /// This reading with each of the options that a message suggests.
    pub(crate) fn follow(&self, message: &str) -> Vec<Reading> {
        static ONE: LazyLock<Regex> = LazyLock::new(|| Regex::new(OPTION).expect("a pattern"));
        static HINT: LazyLock<Regex> =
            LazyLock::new(|| Regex::new(&format!("{OPTION}(?:, {OPTION})*")).expect("a pattern"));
        let follow = |hint: &str| {
            let mut reading = self.clone();
            let read = message.split_once("separately: FROM ").map(|(_, read)| read);
            reading.file = read.and_then(|it| it.split('\'').nth(1)).map(PathBuf::from);
            for option in ONE.find_iter(hint).map(|found| found.as_str()) {
                reading.options.retain(|old| old.split(' ').next() != option.split(' ').next());
                reading.options.push(option.to_string());
            }
            reading
        };
        HINT.find_iter(message).map(|found| follow(found.as_str())).collect()
    }
}

/// The CSV files of the repository, and the larger set of cases if that is present.
fn cases() -> Vec<PathBuf> {
    let list =
        |dir: &Path| std::fs::read_dir(dir).expect("a directory").flatten().map(|it| it.path());
    let mut files = Vec::from_iter(list(Path::new("testdata/traps")));
    files.extend(list(Path::new("testdata/shape")));
    if let Some(cases) = swath_testing::outside_data("cases") {
        files.extend(list(&cases).map(|case| case.join("data.csv")));
    }
    files.retain(|path| path.is_file() && path.extension().is_some_and(|it| it == "csv"));
    files.sort();
    files
}

#[test]
fn each_hint_changes_the_result_and_leaves_rows() {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    let (mut wrong, mut hint_count) = (Vec::new(), 0);
    for path in cases() {
        let first = Reading::default().run(&engine, &path);
        for message in &first.messages {
            for reading in Reading::default().follow(message) {
                hint_count += 1;
                let next = reading.run(&engine, &path);
                // Keeping every line may show that a footer has too few fields.
                let keeps_all = reading.options == ["skip_footer => 0"];
                let has_rows = next.table.len() > 1 && next.table.len() * 4 > first.table.len();
                let has_next_error = first.table.is_empty() && next.table.is_empty();
                if next == first || !(has_rows || keeps_all || has_next_error) {
                    wrong.push(format!("{message}\n  {reading:?}\n  {:?}", next.messages));
                }
            }
        }
    }
    assert!(hint_count > 20, "only {hint_count} hints");
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Following the first hint that contains `word` gives these rows. A slash represents a line break.
fn check(path: &Path, word: &str, expected: &str) {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    let first = Reading::default().run(&engine, path);
    let readings = first.messages.iter().flat_map(|message| Reading::default().follow(message));
    let reading = readings.into_iter().find(|reading| format!("{reading:?}").contains(word));
    let next = reading.unwrap_or_else(|| panic!("no {word}: {first:?}")).run(&engine, path);
    let rows: Vec<String> = next.table.iter().map(|row| row.join(",")).collect();
    assert_eq!(rows.join("/"), expected, "{first:?}\n{:?}", next.messages);
}

#[test]
fn hints_give_the_correct_table() {
    let dir = tempfile::tempdir().expect("a directory");
    let (rows, days) = ("k,n/a,1210/b,3425/c,987/d,2011", "d,t/2024-01-01,5/2024-01-02,7");
    for (text, word, expected) in [
        ("k,n/Whole country,7633/a,1210/b,3425/c,987/d,2011", "totals", rows),
        ("k,n/a,1210/b,3425/World,7633/c,987/d,2011", "totals", rows),
        ("k,n/a,1210/b,3425/,4635/c,987/d,2011/,2998", "totals", rows),
        ("k,n/East,4635/a,1210/b,3425/West,2998/c,987/d,2011", "totals", rows),
        ("k,n/a,1210/b,3425/East,4635/c,987/d,2011/West,2998/Both,7633", "totals", rows),
        ("k,n/a,1210/b,3425/a,4635/c,987/d,2011/c,2998", "totals", rows),
        ("k,n/a,1210/b,3425/c,987/d,2011/Total,7633/Total: Search,4635", "totals", rows),
        ("Station,Oslo/Latitude,59.9/d,t/2024-01-01,5/2024-01-02,7", "skip => 2", days),
        ("k,n,360/a,1,2/b,3,4", "header", "k,n,360/a,1,2/b,3,4"),
        ("k,1,2,3/a,7,9,14/b,5,8,16", "header", "k,1,2,3/a,7,9,14/b,5,8,16"),
        ("a,b/c,d/k,x,y/e,f,g/h,i,j/l,m,n", "skip => 2", "k,x,y/e,f,g/h,i,j/l,m,n"),
        ("k,n/a,1210/b,3425/c,987/d,2011//k,n,m/e,1,2/f,3,4", "skip_footer => 3", rows),
        (
            "k,n/a,1/b,2/c,3/d,4/e,5//By year/k,n/x,5/y,6//Source: a shop",
            "skip => 8",
            "k,n/x,5/y,6",
        ),
        (
            "k,n,m/a,1,2/b,3,4//Notes:/1,\"a \"b\", and c, or d\"",
            "skip_footer",
            "k,n,m/a,1,2/b,3,4",
        ),
        ("k,n,m/a,1,2/b,3,4//合计金额,9/", "skip_footer => 1", "k,n,m/a,1,2/b,3,4"),
        (
            "A station high up/ y  m/ 2001  1/ 2002  2/ 2003  3/ 2004  4  x",
            "delim",
            "y,m,column3/2001,1,NULL/2002,2,NULL/2003,3,NULL/2004,4,x",
        ),
    ] {
        let path = dir.path().join("t.csv");
        std::fs::write(&path, text.replace('/', "\n")).expect("written");
        check(&path, word, expected);
    }
}

#[test]
fn a_hint_about_some_files_of_a_directory_spares_the_others() {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    // It has the labels, gaps and row numbers of the totals.
    let other = "k,n/All,15/,72/World,31/d,8/e,44/f,9";
    let rows = "a,1210/b,3425/c,987/d,2011";
    for text in [
        format!("k,n/{rows}/All,7633"),
        format!("k,n/World,7633/{rows}"),
        format!("k,n/{rows}/Total,9000"),
        "k,n/a,1210/b,3425/,4635/c,987/d,2011/,2998".to_string(),
        "k,n/a,1210/b,3425/a,4635/c,987/d,2011/c,2998".to_string(),
    ] {
        for count in [1, 5] {
            let dir = tempfile::tempdir().expect("a directory");
            for idx in 0..=count {
                let text = if idx < count { text.as_str() } else { other };
                let path = dir.path().join(format!("{idx}.csv"));
                std::fs::write(path, text.replace('/', "\n")).expect("written");
            }
            let messages = Reading::default().run(&engine, dir.path()).messages;
            let note = messages.iter().find(|it| it.contains("0.csv: line")).expect(&text);
            let mut readings = Reading::default().follow(note).into_iter();
            let reading = readings.rfind(|it| it.options != ["totals => 'keep'"]).expect(note);
            let expected = if reading.file.is_some() { 4 } else { 4 * count + 6 };
            assert_eq!(reading.run(&engine, dir.path()).table.len(), 1 + expected, "{note}");
        }
    }
}

#[test]
fn no_hint_about_one_file_of_a_directory_applies_to_all() {
    let engine = Engine::builder().threads(1).build().expect("an engine");
    for path in cases() {
        let dir = tempfile::tempdir().expect("a directory");
        std::fs::copy(&path, dir.path().join("a.csv")).expect("copied");
        std::fs::write(dir.path().join("b.csv"), "other_key,other_value\na,1\n").expect("written");
        let Outcome { table, messages } = Reading::default().run(&engine, dir.path());
        for note in messages.iter().filter(|it| !table.is_empty() && it.contains("a.csv: ")) {
            for reading in Reading::default().follow(note) {
                let Reading { options, file } = &reading;
                // This option changes nothing in a file without totals.
                if note.contains("totals => ") {
                    let rows = reading.run(&engine, dir.path()).table;
                    assert_eq!(rows.last(), table.last(), "{note}");
                    continue;
                }
                // A notation belongs to a column, in all files.
                let is_notation = options.iter().any(|it| it.contains("format =>"));
                assert!(file.is_some() || note.contains("separately") || is_notation, "{note}");
            }
        }
    }
}

#[test]
fn the_parts_of_a_split_file_get_a_hint_with_its_names() {
    for (parts, word) in [
        (["k,n/a,1/b,2", "c,3/d,4/e,x", "f,5"], "names"),
        (["k,n/a,v/b,w", "c,x/d,y", "e,z"], "columns"),
    ] {
        let dir = tempfile::tempdir().expect("a directory");
        for (idx, part) in parts.iter().enumerate() {
            let path = dir.path().join(format!("part{idx}.csv"));
            std::fs::write(path, part.replace('/', "\n")).expect("written");
        }
        check(dir.path(), word, &parts.join("/"));
    }
}

#[test]
fn the_hint_for_a_long_file_excludes_all_its_totals() {
    let (engine, dir) = (Engine::open().expect("an engine"), tempfile::tempdir().expect("dir"));
    let group = |name: &str, len: usize| -> (String, usize) {
        let amounts = (0..len).map(|idx| 100 + idx * 7919 % 900);
        (amounts.clone().map(|it| format!("{name},shop,{it}\n")).collect(), amounts.sum())
    };
    let ((east, east_sum), (west, west_sum)) = (group("East", 6000), group("West", 20));
    let total = east_sum + west_sum;
    let small: String = (0..100)
        .map(|idx| {
            let (rows, sum) = group(&format!("R{idx}"), 60);
            format!("{rows},,{sum}\n")
        })
        .collect();
    for (rows, row_count) in [
        (format!("{east}{west}All,shop,{total}\n"), 6020),
        (format!("Country,shop,{total}\n{east}{west}"), 6020),
        (format!("{east},,{east_sum}\n{west},,{west_sum}\n"), 6020),
        (format!("{east}East,Total,{east_sum}\n{east}"), 12_000),
        (format!("{east}North,shop,{east_sum}\n{east}South,shop,{east_sum}\n"), 12_000),
        (small, 6000),
    ] {
        let path = dir.path().join("t.csv");
        std::fs::write(&path, format!("region,kind,n\n{rows}")).expect("written");
        let messages = Reading::default().run(&engine, &path).messages;
        let kept: Vec<&String> = messages.iter().filter(|it| it.contains("totals => ")).collect();
        let [note] = kept[..] else { panic!("{messages:?}") };
        let table = Reading::default().follow(note)[0].run(&engine, &path).table;
        assert_eq!(table.len() - 1, row_count, "{note}");
    }
}

/// Sectors with divisions and their items. Each figure is rounded on its own.
#[test]
fn nested_totals_of_rounded_values_can_be_skipped() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut random = super::oracle::Random(7);
    let (mut lines, mut items) = (Vec::new(), Vec::new());
    for sector in 0..3 {
        let (at, mut sector_sum) = (lines.len(), 0.0);
        for division in 0..3 {
            let (at, mut sum) = (lines.len(), 0.0);
            for item in 0..4 + division {
                let value = random.below(90_000) as f64 / 10.0;
                items.push(format!("item {sector}{division}{item},{value:.0}"));
                lines.extend(items.last().cloned());
                sum += value;
            }
            lines.insert(at, format!("division {sector}{division},{sum:.0}"));
            sector_sum += sum;
        }
        lines.insert(at, format!("sector {sector},{sector_sum:.0}"));
    }
    // The totals come before their groups, and then after them.
    for _ in 0..2 {
        let path = dir.path().join("t.csv");
        std::fs::write(&path, format!("k,n\n{}\n", lines.join("\n"))).expect("written");
        check(&path, "totals", &format!("k,n/{}", items.join("/")));
        lines.reverse();
        items.reverse();
    }
}
