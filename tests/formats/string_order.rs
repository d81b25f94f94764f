//! Numbers and dates that stay VARCHAR are ordered by value, or the statement stops.

use tempfile::TempDir;

use crate::cli::one_shot::swath;

/// Queries over the column `v` of `$`, which each return its greatest value.
const ORDERS: [&str; 7] = [
    "SELECT max(v) FROM $",
    "SELECT arg_max(v, v) FROM $",
    "SELECT v FROM $ ORDER BY v DESC LIMIT 1",
    "SELECT DISTINCT v FROM $ ORDER BY ALL DESC LIMIT 1",
    "SELECT max(w) FROM (SELECT max(v) OVER () AS w FROM $)",
    "SELECT v FROM $ QUALIFY row_number() OVER (ORDER BY v DESC) = 1",
    "SELECT v FROM $ WHERE v >= (SELECT max(v) FROM $)",
];

struct Table {
    directory: TempDir,
    /// A FROM item with the column `v`.
    source: String,
}

impl Table {
    /// `@` in `source` stands for the directory of the files.
    fn new(files: &[(&str, String)], source: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        for (name, content) in files {
            let path = directory.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("a directory");
            std::fs::write(path, content).expect("a file");
        }
        let source = source.replace('@', &directory.path().to_string_lossy());
        Table { directory, source }
    }

    /// The values are separated by `|`.
    fn csv(values: &str) -> Self {
        let rows = values
            .split('|')
            .map(|it| if it.contains(',') { format!("1,\"{it}\"\n") } else { format!("1,{it}\n") });
        Table::new(&[("t.csv", format!("n,v\n{}", String::from_iter(rows)))], "'@/t.csv'")
    }

    /// The values as a column, as a field and as the items of lists.
    fn json(values: &str) -> [Self; 3] {
        [
            (r#"{"v": ?}"#, "'@/t.jsonl'"),
            (r#"{"s": {"a": 1, "v": ?}}"#, "(SELECT s.v AS v FROM '@/t.jsonl')"),
            (r#"{"l": [?]}"#, "(SELECT l[1] AS v FROM '@/t.jsonl')"),
        ]
        .map(|(record, source)| {
            let records = values.split('|').map(|value| record.replace('?', value) + "\n");
            Table::new(&[("t.jsonl", records.collect())], source)
        })
    }

    /// The last line of the result, or the error.
    fn run(&self, query: &str) -> Result<String, String> {
        let run = swath(&["--format", "csv", &query.replace('$', &self.source)]);
        let last = run.stdout.lines().last().unwrap_or_default().trim_matches('"').to_string();
        if run.code == 0 { Ok(last) } else { Err(run.stderr) }
    }

    #[track_caller]
    fn check_greatest(&self, expected: &str) {
        for query in ORDERS {
            assert_eq!(self.run(query).as_deref(), Ok(expected), "{query} on {}", self.source);
        }
    }

    /// Returns the error of the first order.
    #[track_caller]
    fn check_stops(&self) -> String {
        let errors = ORDERS.map(|query| self.run(query).expect_err(query));
        assert!(errors.iter().all(|error| error.contains("cannot order")), "{errors:?}");
        let target = self.directory.path().join("_out.json");
        let export = format!("COPY (SELECT v::VARCHAR AS v FROM $) TO '{}'", target.display());
        for query in [
            "FROM $",
            "SUMMARIZE FROM $",
            "SELECT DISTINCT v FROM $",
            "SELECT max(v::VARCHAR) FROM $",
            "SELECT v, count(*) FROM $ WHERE v <> 'x' GROUP BY v",
            export.as_str(),
        ] {
            self.run(query).expect(query);
        }
        errors[0].clone()
    }
}

#[test]
fn numbers_with_one_reading_are_ordered_by_value() {
    Table::csv("9%|12%|−30%").check_greatest("12%");
    Table::csv("+15|+102|+91").check_greatest("+102");
    for (values, greatest) in [
        (r#""47"|"9"|100|"25""#, "100"),
        (r#""+47"|"+9"|0|"–34""#, "+47"),
        (r#""9"|"9007199254740993"|"9007199254740992""#, "9007199254740993"),
    ] {
        Table::json(values).iter().for_each(|table| table.check_greatest(greatest));
    }
    let count = Table::csv("9%|12%|100%").run("SELECT count(*) FROM $ WHERE v > '10%'");
    assert_eq!(count.as_deref(), Ok("2"));
}

#[test]
fn codes_and_words_are_ordered_as_strings() {
    for (values, greatest) in [
        ("10115|01067|80331", "80331"),
        ("0100|09|010", "09"),
        ("1001|1002|A100", "A100"),
        ("CAD 101|CAD 310", "CAD 310"),
        ("+4915112345|+12025550123", "+4915112345"),
        ("red|9|green|10|blue", "red"),
    ] {
        Table::csv(values).check_greatest(greatest);
    }
    for table in Table::json(r#""2024-01-02"|"2023-12-31""#) {
        table.check_greatest("2024-01-02");
    }
    for option in ["all_varchar => true", "types => {'v': 'VARCHAR'}"] {
        let files = [("t.csv", "n,v\n1,9%\n2,12%\n".to_string())];
        Table::new(&files, &format!("read_csv('@/t.csv', {option})")).check_greatest("9%");
    }
}

#[test]
fn open_values_stop_an_order_and_the_option_settles_them() {
    for (values, option, greatest) in [
        ("9,100|25,300", "thousands => ','", "25300"),
        ("01/02/2024|12/12/2023", "dateformat => '%d/%m/%Y'", "2024-02-01"),
        ("9|100|25|call us", "types => {'v': 'BIGINT'}, on_error => 'null'", "100"),
    ] {
        let mut table = Table::csv(values);
        let error = table.check_stops();
        assert!(error.contains(option), "{error}");
        table.source = format!("read_csv({}, {option})", table.source);
        table.check_greatest(greatest);
    }
}

#[test]
fn months_fields_and_keys_stop_an_order() {
    let error = Table::csv("Jan 2024|Feb 2024").check_stops();
    assert!(error.contains(r#"try_strptime("v", '%b %Y')"#), "{error}");
    for table in Table::json(r#""9"|"100"|"25"|"call us""#) {
        table.check_stops();
    }
    let files = ["v=12-28-2023/a.csv", "v=01-15-2024/a.csv"].map(|it| (it, format!("n\n{it}\n")));
    let error = Table::new(&files, "'@'").check_stops();
    assert!(error.contains("dateformat => '%m-%d-%Y'"), "{error}");
}
