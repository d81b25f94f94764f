use swath::Engine;

use crate::slt::rows;

#[test]
fn notes_name_the_notation_or_the_option() {
    let engine = Engine::open().expect("opens");
    let mut all = Vec::new();
    for path in ["european.csv", "periods.csv", "ambiguous.csv", "dump.csv", "zones", "conflict"] {
        let answer = engine.query(&format!("FROM 'testdata/notation/{path}'")).expect(path);
        all.extend(answer.notes().iter().map(ToString::to_string));
    }
    insta::assert_snapshot!(all.join("\n"), @r"
    `price` is read as DOUBLE with decimal commas, as in '1,5'
    `count` is read as BIGINT with periods as thousands separators, as in '1.299', judging by the other columns; for the other reading: thousands => ','
    `total` is read as DOUBLE with the currency €, decimal commas and thousands separators, as in '1 250,50 €'
    `share` has percent signs and is read as VARCHAR; to read '5%' as 5, not 0.05: units => ['%']
    `people` has three digits after every period, and '1.299' is read as a fraction; if the period is a thousands separator: decimal => ',', thousands => '.'
    `groups` has numbers such as '1,234', which have two readings, and is read as VARCHAR; if the comma separates thousands and the period decimals: thousands => ','; if it is the other way round: decimal => ','
    `percent` has percent signs and is read as VARCHAR; to read '5%' as 5, not 0.05: units => ['%']
    `currencies` has different units, such as $ and €, and is read as VARCHAR; to drop the units without converting: units => ['$', '€']
    `choices` has values such as '1,2', which may be codes, lists or footnotes, and is read as VARCHAR; to read them as numbers: types => {'choices': 'DOUBLE'}
    `phone` has values such as '555 123 456', which may be codes, lists or footnotes, and is read as VARCHAR; to read them as numbers: types => {'phone': 'DOUBLE'}
    `footnote` has values such as '(1)', which may be codes, lists or footnotes, and is read as VARCHAR; to read them as numbers: types => {'footnote': 'DOUBLE'}
    `open` has values such as '12-', which may be codes, lists or footnotes, and is read as VARCHAR; to read them as numbers: types => {'open': 'DOUBLE'}
    `ok` is read as BOOLEAN with 't' for true and 'f' for false
    treated '\N' and similar values as NULL (2 times, first at testdata/notation/dump.csv, `city`)
    testdata/notation/zones/b.csv: `at` has the UTC offset +02:00; its timestamps were converted to UTC
    `at` has values with and without a time zone; those without are taken as UTC
    `at` is TIMESTAMP in testdata/notation/zones/a.csv and TIMESTAMPTZ in testdata/notation/zones/b.csv: read as TIMESTAMPTZ
    `price` is read as VARCHAR because the files use different decimal separators; read the files separately
    ");
}

/// Reads a file with one `late` value, outside the sample, among many `usual` ones, and checks how
/// the two are read.
fn check_late_value(usual: &str, late: &str, expected: [&str; 2]) {
    let directory = tempfile::tempdir().expect("creates a directory");
    let path = directory.path().join("late.csv");
    let mut text = String::from("id;padding;x\n");
    for id in 0..8000 {
        let value = if id == 1000 { late } else { usual };
        text += &format!("{id};{};{value}\n", "p".repeat(100));
    }
    std::fs::write(&path, text).expect("writes");
    let engine = Engine::open().expect("opens");
    let sql = format!("SELECT x FROM '{}' WHERE id IN (0, 1000) ORDER BY id", path.display());
    assert_eq!(rows(&engine.query(&sql).expect(late)).concat(), expected, "{usual} and {late}");
}

#[test]
fn a_late_value_is_never_misread() {
    check_late_value("1,5", "1.250,50", ["1.5", "1250.5"]);
    check_late_value("1,5", "2.5", ["1,5", "2.5"]);
    check_late_value("1.299", "1.250,50", ["1299.0", "1250.5"]);
    check_late_value("2.5", "(2.25)", ["2.5", "-2.25"]);
    check_late_value("1 250.5", "(1)", ["1 250.5", "(1)"]);
    check_late_value("$5", "€5", ["$5", "€5"]);
    check_late_value("15 Jan 2024", "15-Jan-24", ["2024-01-15", "2024-01-15"]);
    check_late_value("word", "\\N", ["word", "NULL"]);
}
