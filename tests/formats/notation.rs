//! Inferred notations: their notes, and values beyond the sample.

use swath::Engine;

use crate::slt::rows;

/// Runs a statement in which `$` represents the path of a directory with these files. Returns its
/// rows or its error, and its warnings or its hints.
fn run(files: &[(&str, &str)], sql: &str) -> (String, String) {
    let directory = tempfile::tempdir().expect("creates a directory");
    for (name, text) in files {
        std::fs::write(directory.path().join(name), text).expect("writes");
    }
    let path = directory.path().display().to_string();
    let sql = sql.replace("'$", &format!("'{path}")).replace("DOLLAR", "$");
    let (result, messages) = match Engine::open().expect("opens").query(&sql) {
        Ok(answer) => {
            let notes: Vec<_> = answer.notes().iter().map(ToString::to_string).collect();
            (rows(&answer).concat().join(" "), notes.join("\n"))
        }
        Err(error) => (format!("error: {}", error.message()), error.hints().join("\n")),
    };
    (result, messages.replace(&path, "$"))
}

/// Checks that a statement over `t.csv` has a result and a message with a phrase; with an empty
/// phrase, that it has no message.
#[track_caller]
fn check(text: &str, select: &str, expected: &str, phrase: &str) {
    let (result, messages) = run(&[("t.csv", text)], &format!("SELECT {select} FROM '$/t.csv'"));
    assert_eq!(result, expected, "{messages}");
    assert!(messages.contains(phrase) && messages.is_empty() == phrase.is_empty(), "{messages}");
}

/// Checks that reading a file with the `given` options suggests others, and what those give.
#[track_caller]
fn check_hint(file: (&str, &str), given: &str, hint: &str, select: &str, expected: &str) {
    let function = if file.0.ends_with("json") { "read_json" } else { "read_csv" };
    let query = |options: &[&str]| {
        let options = options.iter().filter(|option| !option.is_empty());
        let options: String = options.map(|option| format!(", {option}")).collect();
        let options = options.replace('$', "DOLLAR");
        run(&[file], &format!("SELECT {select} FROM {function}('$/{}'{options})", file.0))
    };
    let (result, messages) = query(&[given]);
    assert!(messages.contains(hint), "{result}\n{messages}");
    let is_replaced = given.split(' ').next() == hint.split(' ').next();
    let (result, messages) = query(&[if is_replaced { "" } else { given }, hint]);
    assert_eq!(result, expected, "{messages}");
}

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
    testdata/notation/periods.csv: `people` has numbers such as '1.299', whose period can separate thousands or decimals; for thousands: decimal => ',', thousands => '.'; for decimals: thousands => ','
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
    `at` has values with and without a time zone; those without are in the session time zone
    `at` is TIMESTAMP in testdata/notation/zones/a.csv and TIMESTAMPTZ in testdata/notation/zones/b.csv: read as TIMESTAMPTZ
    `price` is read as DOUBLE with decimal commas, as in '1,5'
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
    check_late_value("2.5", "(2.25)", ["2.5", "-2.25"]);
    check_late_value("1 250.5", "(1)", ["1 250.5", "(1)"]);
    check_late_value("-1 250.5", "(0.03)", ["-1 250.5", "(0.03)"]);
    check_late_value("\"1.1\"", "\"1.10\"", ["1.1", "1.10"]);
    check_late_value("\"1.10\"", "\"1.1\"", ["1.10", "1.1"]);
    check_late_value("\"1000\"", "\"1e3\"", ["1000", "1e3"]);
    check_late_value("\"1\"", "\"1.0\"", ["1", "1.0"]);
    check_late_value("\"1.10\"", "\"2.50\"", ["1.1", "2.5"]);
    check_late_value("\"1.25\"", "\"1.5\"", ["1.25", "1.5"]);
    check_late_value("$5", "€5", ["$5", "€5"]);
    check_late_value("15 Jan 2024", "15-Jan-24", ["2024-01-15", "2024-01-15"]);
    check_late_value("word", "\\N", ["word", "NULL"]);
}

#[test]
fn quoted_values_do_not_merge() {
    for (first, second) in [("1.1", "1.10"), ("1e3", "1000"), ("250", "250.00"), ("+1.5", "1.5")] {
        let (expected, phrase) = (format!("{first} {second}"), format!("'{first}' and '{second}'"));
        check(&format!("id,x\n1,\"{first}\"\n2,\"{second}\"\n"), "x", &expected, &phrase);
        check(&format!("id,x\n1,{first}\n2,\"{second}\"\n"), "x", &expected, &phrase);
        check(&format!("\"x\"\n\"{first}\"\n\"{second}\"\n"), "x", &expected, &phrase);
        let [a, b] = [first, second].map(|value| format!("\"x\"\n\"{value}\"\n"));
        let files = [("a.csv", a.as_str()), ("b.csv", b.as_str())];
        assert_eq!(run(&files, "SELECT count(DISTINCT x) FROM '$'").0, "2", "{phrase}");
    }
    check("id,x\n1,\"1.5\"\n2,\"1.50\"\n", "sum(x)", "3.0", "'1.5' and '1.50' are equal");
    check("id,x\n1,\"1.9\"\n2,\"1.10\"\n", "x", "1.9 1.1", "does not keep their spelling");
}

#[test]
fn a_comparison_with_a_number_reads_possible_codes_as_numbers() {
    let prices = "id,x\n1,\"1.5\"\n2,\"1.50\"\n3,\"10\"\n";
    check(prices, "x > 2", "false false true", "'1.5' and '1.50' are equal");
    check(prices, "x = '1.5'", "true false false", "read as VARCHAR");
    check("id,x\n1,EUR 10\n2,EUR 25\n", "x BETWEEN 20 AND 30", "false true", "the currency EUR");
    let ids = [("t.json", "{\"x\":\"9007199254740992\"}\n{\"x\":\"9007199254740993\"}\n")];
    assert_eq!(run(&ids, "FROM '$/t.json' WHERE x = 9007199254740993").0, "9007199254740993");
}

#[test]
fn quoted_amounts_are_numbers() {
    check("\"x\"\n\"1.10\"\n\"2.5\"\n\"10\"\n", "max(x)", "10.0", "");
    check("\"x\"\n\"0\"\n\"0.00\"\n\"12.50\"\n", "max(x)", "12.5", "");
    check("id,x\n1,\"9.50\"\n2,\"10.00\"\n", "max(x)", "10.0", "");
    check("id,x\n1,\"-1.5\"\n2,\"2.5\"\n3,\"2.50\"\n", "max(x)", "2.5", "");
    check("id,x\n\"a\",1.1\n\"b\",1.10\n", "count(DISTINCT x)", "1", "'1.1' and '1.10'");
}

#[test]
fn a_late_notation_gives_a_note_where_it_cannot_change_the_type() {
    for (quote, options) in [("\"", ""), ("", ", on_error => 'null'")] {
        let row = |id| {
            let value = if id == 1000 { "1.10" } else { "1.1" };
            format!("{quote}{}{quote},\"{value}\"\n", "p".repeat(100))
        };
        let text = "padding,x\n".to_string() + &(0..8000).map(row).collect::<String>();
        let sql = format!("SELECT count(x), max(x) FROM read_csv('$/t.csv'{options})");
        let (result, notes) = run(&[("t.csv", text.as_str())], &sql);
        assert_eq!(result, "8000 1.1");
        assert!(notes.contains("'1.10'") && notes.contains("{'x': 'VARCHAR'}"), "{notes}");
    }
}

#[test]
fn codes_are_not_amounts() {
    check("id,x\n1,CAD 101\n2,CAD 204\n", "x", "CAD 101 CAD 204", "codes or amounts");
    check("id,x\n1,EUR 10\n2,EUR 25\n", "sum(x)", "35.0", "the currency EUR");
    check("x,fee\n2-,(2.25)\n1,10.50\n", "x", "2- 1", "may be codes");
    check("x,fee\n2-,2.25-\n1,10.50\n", "x", "-2 1", "trailing minus");
}

#[test]
fn a_note_names_the_columns_that_keep_a_null_word() {
    check("n,s\n1,a\nNA,NA\n3,b\n", "count(s)", "3", "stays a string in `s`");
    check("n,s\n1,a\n2,NA\n3,b\n", "count(s)", "3", "");
    check("n,s\n1,a\nNA,-\n3,b\n", "count(s)", "3", "");
}

#[test]
fn text_formulas_are_read_as_their_strings() {
    let text = "id,x\n1,=\"007\"\n2,98765\n3,\"=\"\"08\"\"\"\n4,=1+1\n";
    check(text, "x", "007 98765 08 =1+1", "spreadsheet formulas");
    check(text, "count(*) FILTER (x = '007')", "1", "spreadsheet formulas");
    check("id,x\n1,\"=\"\"a\"\"&\"\"b\"\"\"\n", "x", "=\"a\"&\"b\"", "");
    check_hint(("t.csv", "id,x\n1,=\"007\"\n"), "", "all_varchar => true", "x", "=\"007\"");
}

#[test]
fn hints_on_numbers_give_the_correct_result() {
    let check = |values: &str, given: &str, hint: &str, expected: &str| {
        let text: String = values.split('|').map(|value| format!("a\t{value}\n")).collect();
        let text = format!("id\tx\n{text}");
        check_hint(("t.csv", text.as_str()), given, hint, "x", expected);
    };
    check("1,234|850", "", "thousands => ','", "1234 850");
    check("1,234|850", "", "decimal => ','", "1.234 850.0");
    check("5%|12.5%", "", "units => ['%']", "5.0 12.5");
    check("5%|12%", "units => ['kg']", "units => ['kg', '%']", "5 12");
    check("$1|£2|¥3|€4", "", "units => ['$', '£', '¥', '€']", "1 2 3 4");
    check("12|(25)", "", "types => {'x': 'DOUBLE'}", "12.0 -25.0");
    check("CAD 10|CAD 25", "", "types => {'x': 'DOUBLE'}", "10.0 25.0");
    check("\"1.1\"|\"1.10\"", "", "types => {'x': 'DOUBLE'}", "1.1 1.1");
    check("\"1.9\"|\"1.10\"", "", "types => {'x': 'VARCHAR'}", "1.9 1.10");
    let stray = ("t.csv", "id,x\na,1\nb,about 2\nc,3\n");
    let hint = "types => {'x': 'BIGINT'}, on_error => 'null'";
    check_hint(stray, "", hint, "sum(x)", "4");
    check_hint(stray, "header => true", hint, "sum(x)", "4");
}

fn towns(delimiter: char, values: &str) -> String {
    let rows = values.split(' ').map(|value| format!("Alta{delimiter}{value}\n"));
    format!("town{delimiter}x\n{}", rows.collect::<String>())
}

#[test]
fn periods_that_may_separate_thousands_stop_what_depends_on_them() {
    for delimiter in [',', ';', '\t'] {
        let text = towns(delimiter, "1.250 2.500 980");
        let file = ("t.csv", text.as_str());
        assert!(run(&[file], "SELECT sum(x) FROM '$/t.csv'").0.starts_with("error: `x` has"));
        check_hint(file, "", "decimal => ',', thousands => '.'", "sum(x)", "4730");
        check_hint(file, "", "thousands => ','", "sum(x)", "983.75");
        check(&text, "x", "1.25 2.5 980.0", "thousands or decimals");
        check(&text, "count(town)", "3", "");
        let declared = "SELECT sum(x) FROM read_csv('$/t.csv', types => {'x': 'DOUBLE'})";
        assert_eq!(run(&[file], declared).0, "983.75");
    }
}

#[test]
fn measurements_with_three_decimals_are_fractions() {
    for (values, largest) in [
        ("0.250 0.305 1", "1.0"),
        ("1.250 2.500", "2.5"),
        ("1.250 2.500 0", "2.5"),
        ("1.125 2.375 3", "3.0"),
        ("1.250 2.5 3", "3.0"),
        ("1.250 2.500 1200", "1200.0"),
    ] {
        check(&towns(',', values), "max(x)", largest, "");
    }
    check("x,y\n1.250,0.5\n980,1.5\n", "max(x)", "980.0", "");
}

#[test]
fn a_total_shows_what_the_periods_mean() {
    let rows = towns(',', "21.305 14.250 11.907 950");
    check(&format!("{rows}Total,48.412\n"), "max(x)", "21305", "thousands separators");
    check(&format!("{rows}Total,997.462\n"), "max(x)", "950.0", "Total");
}

#[test]
fn dates_do_not_take_their_order_from_another_writer() {
    let files = [("a.csv", "id,x\n1,02/13/2024\n"), ("b.csv", "id;x\n2;03/04/2024\n")];
    let (result, hints) = run(&files, "SELECT max(x) FROM '$'");
    assert!(result.contains("either order"), "{result}");
    assert!(hints.contains("'%d/%m/%Y'") && hints.contains("'%m/%d/%Y'"), "{hints}");
    assert_eq!(run(&files, "SELECT sum(id) FROM '$'").0, "3");
}

#[test]
fn hints_on_null_words_keep_the_other_columns_typed() {
    let text = "n,m,s\n1,#DIV/0!,a\nNA,2,NA\n3,4,b\n";
    let select = "sum(n), sum(m), count(s)";
    check_hint(("t.csv", text), "", "nullstr => ['#DIV/0!', 'NA']", select, "4 6 2");
    let text = format!("n,m\n{}none,2\n2,NA\n", "1,1\n".repeat(10));
    check_hint(
        ("t.csv", text.as_str()),
        "",
        "nullstr => ['NA', 'none']",
        "count(n), sum(m)",
        "11 12",
    );
}

#[test]
fn hints_on_dates_give_the_correct_result() {
    for (value, hint, expected) in [
        ("24/03/11", "dateformat => '%y/%m/%d'", "2024-03-11 00:00"),
        ("24/03/11", "dateformat => '%d/%m/%y'", "2011-03-24 00:00"),
        ("01-02-2024", "dateformat => '%m-%d-%Y'", "2024-01-02 00:00"),
        ("1/2/2024 9:30", "timestampformat => '%d/%m/%Y %H:%M'", "2024-02-01 09:30"),
        ("1/2/24 3:04:05 PM", "timestampformat => '%m/%d/%y %I:%M:%S%.f %p'", "2024-01-02 15:04"),
        ("1/2/2024 9:30+02:00", "timestampformat => '%d/%m/%Y %H:%M%#z'", "2024-02-01 07:30"),
    ] {
        let select = "strftime(x + INTERVAL 0 DAY, '%Y-%m-%d %H:%M')";
        let (csv, json) = (format!("id,x\n1,{value}\n"), format!("{{\"x\":\"{value}\"}}\n"));
        for file in [("t.csv", csv.as_str()), ("t.json", json.as_str())] {
            check_hint(file, "", hint, select, expected);
            let declared = match (value.contains(':'), value.contains('+')) {
                (false, _) => "types => {'x': 'DATE'}",
                (true, false) => "types => {'x': 'TIMESTAMP'}",
                (true, true) => "types => {'x': 'TIMESTAMPTZ'}",
            };
            check_hint(file, declared, hint, select, expected);
        }
    }
    let (_, hints) = run(&[("t.csv", "id,x\n1,24/03/11\n")], "SELECT year(x) FROM '$/t.csv'");
    assert!(hints.contains("'%d/%m/%y'") && hints.contains("'%y/%m/%d'"), "{hints}");
    // The format for one column must not put the dates of another into the first century.
    let file = ("t.csv", "x,y\n01/02/2024,31/12/99\n");
    check_hint(file, "", "dateformat => '%d/%m/%Y'", "x, y", "2024-02-01 1999-12-31");
}

#[test]
fn json_values_other_than_objects_are_one_column() {
    for (text, expected) in [
        ("[\"alder\", \"birch\"]", "alder birch"),
        ("\u{feff}[\n  null,\n  1,\n  2.5\n]\n", "NULL 1.0 2.5"),
        ("[[1, 2], [3]]", "[1, 2] [3]"),
        ("[1, 2]\n[3]\n", "[1, 2] [3]"),
        ("1\n2", "1 2"),
        ("\"a\"", "a"),
        ("[1, {\"a\":2}]", "1 {\"a\":2}"),
    ] {
        assert_eq!(run(&[("t.json", text)], "SELECT json FROM '$/t.json'").0, expected, "{text}");
    }
}

#[test]
fn hints_of_the_json_reader_give_the_correct_result() {
    let reject = "on_error => 'reject'";
    for text in
        ["404\n{\"x\":1}\n", "[1] started\n{\"x\":1}\n", "[null, {\"x\":1}]", "[{\"x\":1},{"]
    {
        check_hint(("t.json", text), "", reject, "x", "1");
    }
    check_hint(("t.json", "[1, 2, \"a"), "", reject, "json", "1 2");
    let file = ("t.json", "{\"x\":1}\n{\"x\":\"a\"}\n");
    check_hint(file, "types => {'x': 'BIGINT'}", "types => {'x': 'VARCHAR'}", "x", "1 a");
    check_hint(file, "max_line_size => 4", "max_line_size => 1000000000", "x", "1 a");
    // Nothing would be left after skipping.
    for text in ["a,b\n1,2\n", "{\"x\": [1,"] {
        let (result, hints) = run(&[("t.json", text)], "FROM '$/t.json'");
        assert!(result.starts_with("error") && !hints.contains(reject), "{result}\n{hints}");
    }
}

#[test]
fn a_grid_keeps_the_rows_that_start_with_a_hash() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("grid.csv");
    for (text, rows) in [("####\n##.#\n.###\n....\n", 4), ("# ab\n.###\n....\n", 2)] {
        std::fs::write(&path, text).expect("a file");
        let sql = format!("SELECT count(*) n FROM read_csv('{}', header => false)", path.display());
        assert_eq!(
            crate::cli::one_shot::swath(&["--format", "csv", &sql]).stdout,
            format!("n\n{rows}\n"),
            "{text}"
        );
    }
}
