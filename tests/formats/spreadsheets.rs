//! Writing workbooks, the notes of reading them, and CSV output for spreadsheets.

use std::io::Write;

use crate::cli::one_shot::swath;

#[test]
fn a_workbook_reads_back_as_it_was_written() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("out.xlsx").display().to_string();
    let rows = "FROM (VALUES \
        (1, 9007199254740993, 0.1::DOUBLE, '=1+1', DATE '2024-02-29', \
         TIMESTAMP '2024-02-29 23:59:59.999', TIME '09:30:00', true), \
        (2, NULL, -1.5e300, '007', DATE '1850-01-01', \
         TIMESTAMP '2024-01-01 00:00:00.000001', NULL, false)) t(a, b, c, d, e, f, g, h)";
    assert_eq!(swath(&[&format!("COPY ({rows}) TO '{path}'")]).code, 0);
    let back = swath(&["--format", "csv", &format!("FROM '{path}'")]);
    assert_eq!(back.stdout, swath(&["--format", "csv", rows]).stdout, "{}", back.stderr);

    let mut archive =
        zip::ZipArchive::new(std::fs::File::open(&path).expect("a file")).expect("ZIP");
    let sheet = archive.by_name("xl/worksheets/sheet1.xml").expect("a sheet");
    let xml = std::io::read_to_string(sheet).expect("XML");
    assert!(xml.contains("<t>=1+1</t>") && !xml.contains("<f>"), "{xml}");
}

#[test]
fn no_row_of_a_written_workbook_is_skipped() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("out.xlsx").display().to_string();
    for values in [
        "('F', 512), ('M', 491), ('Total', 1003)",
        "('a', 1), (NULL, NULL), ('Source: shop', NULL), (NULL, NULL)",
    ] {
        let rows = format!("FROM (VALUES {values}) t(k, \"7\")");
        assert_eq!(swath(&[&format!("COPY ({rows}) TO '{path}'")]).code, 0);
        let back = swath(&["--format", "jsonl", &format!("FROM '{path}'")]);
        assert_eq!(back.stdout, swath(&["--format", "jsonl", &rows]).stdout);
        assert_eq!(back.stderr, "");
    }
}

/// Writes sheets whose lines are separated by slashes. `=SUM(B2:B3)=7` is a formula with its
/// result, and `^` is merged with the cell above it.
fn write_sheets(dir: &tempfile::TempDir, sheets: &[(&str, &str)], mark: Option<&str>) -> String {
    let mut workbook = rust_xlsxwriter::Workbook::new();
    if let Some(mark) = mark {
        let properties = rust_xlsxwriter::DocProperties::new();
        workbook.set_properties(&properties.set_custom_property("swath table", mark));
    }
    for (name, lines) in sheets {
        let sheet = workbook.add_worksheet().set_name(*name).expect("a name");
        // Merging clears the cells, so it comes first.
        for (row, line) in (0u32..).zip(lines.split('/')) {
            for (column, _) in (0..).zip(line.split(',')).filter(|(_, cell)| *cell == "^") {
                let format = rust_xlsxwriter::Format::new();
                sheet.merge_range(row - 1, column, row, column, "", &format).expect("merged");
            }
        }
        for (row, line) in (0..).zip(lines.split('/')) {
            for (column, cell) in (0..).zip(line.split(',')).filter(|(_, cell)| *cell != "^") {
                match (cell.parse::<f64>(), cell.rsplit_once('=')) {
                    (Ok(number), _) => sheet.write_number(row, column, number),
                    (_, Some((formula, result))) => {
                        let formula = rust_xlsxwriter::Formula::new(formula).set_result(result);
                        sheet.write_formula(row, column, formula)
                    }
                    _ => sheet.write_string(row, column, cell),
                }
                .expect("written");
            }
        }
    }
    let path = dir.path().join("book.xlsx");
    workbook.save(&path).expect("saved");
    path.display().to_string()
}

/// Checks an expression over a sheet: its value, or a part of the error. `options` follow the path.
fn check_sheet(lines: &str, expression: &str, options: &str, expected: Result<&str, &str>) {
    let dir = tempfile::tempdir().expect("a directory");
    let path = write_sheets(&dir, &[("S", lines)], None);
    let sql = format!("SELECT {expression} FROM read_xlsx('{path}'{options})");
    let run = swath(&["--format", "csv", "--no-header", &sql]);
    let context = format!("{lines}: {sql}: {}{}", run.stdout, run.stderr);
    match expected {
        Ok(value) => assert!(run.code == 0 && run.stdout.trim_end() == value, "{context}"),
        Err(cause) => assert!(run.code != 0 && run.stderr.contains(cause), "{context}"),
    }
}

#[test]
fn a_formula_without_a_result_stops_what_depends_on_it() {
    let placeholder = "q,p,amount/2,3,=A2*B2=0/4,5,20";
    for (lines, expression, options, expected) in [
        (placeholder, "sum(amount)", "", Err("(first in cell C2) in `amount`")),
        (placeholder, "sum(amount)", ", on_error => 'null'", Ok("20")),
        (placeholder, "sum(q)", "", Ok("6")),
        ("q,n/2,=A2*2=0/4,=A3*2=8", "sum(n)", "", Ok("8")),
        ("q,n,m/2,=A2*2=4,=A2*3=0/4,=A3*2=8,12", "sum(m)", "", Err("formula")),
        ("q,n/2,3/=A2*2=0,=B2*2=0/4,5", "count(*)", "", Err("formula")),
        ("=TODAY()=0//q,n/2,3/4,5", "sum(q)", "", Ok("6")),
    ] {
        check_sheet(lines, expression, options, expected);
    }
}

#[test]
fn small_numbers_beside_percentages_as_text_are_in_doubt() {
    let lines = "k,share/a,0.25/b,40%/c,0.1";
    check_sheet(lines, "sum(share)", ", units => ['%']", Err("may be fractions"));
    check_sheet(lines, "count(share)", ", units => ['%'], all_varchar => true", Ok("3"));
}

#[test]
fn only_a_second_table_stops_a_count() {
    for (lines, expected) in [
        ("item,n/pen,2/ink,3//person,age/Ana,41/Bo,37", Err("range => 'A5:B7'")),
        ("item,n/pen,2/ink,3/item,cost/pad,4/cap,8", Err("range => 'A4:B6'")),
        ("item,n/pen,2/ink,3//South/item,n/pad,4/cap,9", Err("range => 'A6:B8'")),
        ("name,city/Ana,Ulm/Bo,Rom///item,color/pen,red", Err("range => 'A6:B7'")),
        ("item,n,,id,age/pen,2,,1,41/ink,3,,2,37/pad,4", Err("range => 'D1:E3'")),
        ("item,n/pen,2/ink,3//item,n/pad,4/cap,9", Ok("4")),
        ("item,n/pen,2//ink,open/pad,4/cap,open/mug,1", Ok("5")),
        ("name,city/Ana,Ulm/Bo,Rom//Cy,Bonn/Di,Kiel", Ok("4")),
        ("item,n,,Note:,net/pen,2,,By:,Ana/ink,3/pad,4", Ok("3")),
        ("item,n/pen,2/ink,3//Source: own survey", Ok("2")),
    ] {
        check_sheet(lines, "count(*)", "", expected);
    }
}

#[test]
fn a_merged_label_fills_its_rows_and_a_merged_amount_counts_once() {
    let prices = "team,item,price,qty/red,pen,7,1/^,ink,^,2/blue,pad,9,4";
    let counts = "count(team), count(price)";
    for (lines, expression, options, expected) in [
        ("team,who,budget/red,a,120/^,b,^/blue,c,43", "count(team), sum(budget)", "", Ok("3,163")),
        ("x,who,n/1001,a,1/^,b,7/1007,c,4", "count(x)", "", Ok("3")),
        ("who,n,year/a,1,2023/b,7,^/c,4,2024", "count(year)", "", Ok("3")),
        ("who,n,x/a,1,2.5/b,7,^/c,4,1.5", "count(x)", "", Ok("2")),
        ("who,n,x/a,1,17/b,7,^/c,4,3", "count(x)", "", Err("fill_merged => false")),
        (prices, "count(team), sum(qty)", "", Ok("3,7")),
        (prices, counts, "", Err("fill_merged => ['team', 'price']")),
        (prices, counts, ", fill_merged => ['team', 'price']", Ok("3,3")),
        (prices, counts, ", fill_merged => ['team']", Ok("3,2")),
        (prices, counts, ", fill_merged => true", Ok("3,3")),
        (prices, counts, ", fill_merged => false", Ok("2,2")),
    ] {
        check_sheet(lines, expression, options, expected);
    }
}

#[test]
fn a_total_that_is_added_to_a_written_workbook_is_found() {
    let dir = tempfile::tempdir().expect("a directory");
    let sheet = ("Sheet1", "k,n/a,512/b,491/Total,1003");
    let path = write_sheets(&dir, &[sheet], Some("header=true rows=3 filled=3"));
    let run = swath(&["--format", "csv", &format!("SELECT sum(n) AS s FROM '{path}'")]);
    assert_eq!(run.stdout, "s\n1003\n", "{}", run.stderr);
}

#[test]
fn a_sum_formula_is_reported_however_small_it_is() {
    let dir = tempfile::tempdir().expect("a directory");
    for (cell, is_reported) in [("=SUM(B2:B3)=3", true), ("=B3+1=3", false), ("3", false)] {
        let lines = format!("k,n/rent,1/power,2/Housing,{cell}/food,9");
        let run = swath(&[&format!("FROM '{}'", write_sheets(&dir, &[("S", &lines)], None))]);
        assert_eq!(run.stderr.contains("totals => 'skip'"), is_reported, "{}", run.stderr);
        let path = write_sheets(&dir, &[("S", &lines)], None);
        let sum = format!("SELECT sum(n) AS s FROM read_xlsx('{path}', totals => 'skip')");
        let expected = if is_reported { "s\n12\n" } else { "s\n15\n" };
        assert_eq!(swath(&["--format", "csv", &sum]).stdout, expected, "{cell}");
    }
}

#[test]
fn several_sheets_are_one_table() {
    let dir = tempfile::tempdir().expect("a directory");
    let sheets =
        [("Jan", "k,n/a,120/b,233/Total,353"), ("Feb", "N,memo,k/2.5,late,c"), ("Notes", "x")];
    let path = write_sheets(&dir, &sheets, None);
    let from = |sheets: &str| format!("FROM read_xlsx('{path}', sheet => [{sheets}])");
    let run = swath(&[
        "--format",
        "csv",
        &format!("SELECT *, file_row_number AS r {}", from("'Jan', 'feb'")),
    ]);
    assert_eq!(run.stdout, "k,n,memo,r\na,120.0,,0\nb,233.0,,1\nc,2.5,late,2\n", "{}", run.stderr);
    for note in ["sheet 'Jan': skipped line 4", "`memo` is missing in sheet 'Jan'"] {
        assert!(run.stderr.contains(note), "{}", run.stderr);
    }
    let load =
        format!("COPY INTO '{}/t' {} (FORMAT delta)", dir.path().display(), from("'Jan', 'Feb'"));
    for (sql, error) in [
        (from("'Jan', 'JAN'"), "different names"),
        (from("'Jan', 'Mar'"), "sheet 'Mar' does not exist"),
        (load, "one COPY INTO statement for each sheet"),
    ] {
        let run = swath(&[&sql]);
        assert!(run.code != 0 && run.stderr.contains(error), "{sql}: {}", run.stderr);
    }
}

#[test]
fn a_value_that_does_not_fit_leaves_no_workbook() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("out.xlsx");
    let run = swath(&["-o", &path.display().to_string(), "SELECT 1, repeat('x', 40000) AS s"]);
    assert!(run.stderr.contains("cannot write cell B2") && !path.exists(), "{}", run.stderr);
}

#[test]
fn a_missing_column_names_the_other_sheets() {
    let run = swath(&["SELECT absent FROM 'testdata/excel/report.xlsx'"]);
    assert!(run.code != 0 && run.stderr.contains("but not 'Ratios'"), "{}", run.stderr);
}

#[test]
fn notes_report_what_a_sheet_does_not_show() {
    let cases = [
        ("'testdata/excel/report.xlsx'", "sheet 'Sales' was read, but not 'Ratios';"),
        ("'testdata/excel/uncomputed.xlsx'", "2 formulas without a stored result"),
        ("read_xlsx('testdata/excel/open.ods', delim => ';')", "`delim` has no effect on Excel"),
    ];
    for (table, note) in cases {
        let run = swath(&[&format!("FROM {table}")]);
        assert!(run.code == 0 && run.stderr.contains(note), "{table}: {}", run.stderr);
    }
}

/// The notes of a statement that reads all columns of a sheet. `options` follows the sheet's name.
fn notes_of(file: &str, sheet: &str, options: &str) -> String {
    let run =
        swath(&[&format!("FROM read_xlsx('testdata/excel/{file}', sheet => '{sheet}'{options})")]);
    assert_eq!(run.code, 0, "{}", run.stderr);
    run.stderr
}

#[test]
fn notes_name_the_option_that_reads_a_sheet_as_it_is_shown() {
    let cases = [
        ("cells.xlsx", "codes", "", "'1.1' and '1.10'"),
        ("cells.xlsx", "percent", ", units => ['%']", "in `share`, so the column holds fractions"),
        ("cells.xlsx", "percent", ", units => ['%']", "percentages as text in `plain`"),
        ("cells.xlsx", "breaks", "", "treated line 2"),
        ("cells.xlsx", "stacked", "", "range => 'A1:B4'; to read table 2: range => 'A7:B9'"),
        ("cells.xlsx", "beside", "", "range => 'A1:B4'; to read table 2: range => 'D1:E3'"),
        ("cells.xlsx", "series", "", "to use it: skip => 3"),
        ("cells.xlsx", "above", "", "range => 'A1:B3'"),
        ("cells.xlsx", "zeros", "", "4 formulas without a stored result"),
        ("formats.xls", "formulas", "", "1 formula without a stored result"),
        ("formats.ods", "formulas", "", "1 formula without a stored result"),
        ("cells.xlsx", "merged", ", fill_merged => false", "merged across rows (first A3:A5)"),
    ];
    for (file, sheet, options, note) in cases {
        let notes = notes_of(file, sheet, options);
        assert!(notes.contains(note), "{file}, {sheet}: {notes}");
    }
}

#[test]
fn a_sum_over_two_tables_suggests_their_ranges() {
    let table = "read_xlsx('testdata/excel/cells.xlsx', sheet => 'stacked') t(name, amount)";
    let hints = swath(&[&format!("SELECT sum(amount) FROM {table}")]).stderr;
    assert!(hints.contains("range => 'A1:B4'") && !hints.contains("on_error"), "{hints}");
}

#[test]
fn notes_are_absent_where_nothing_is_lost() {
    let cases = [
        ("codes", "", "`wide`"),
        ("merged", "", "merged across"),
        ("stacked", "", "as the header"),
        ("above", ", skip => 4", "and another in"),
        ("spaced", "", "and another in"),
        ("stacked", ", range => 'A1:B4'", "and another in"),
        ("zeros", ", range => 'A:A'", "formula"),
        ("computed", "", "formula"),
    ];
    for (sheet, options, note) in cases {
        let notes = notes_of("cells.xlsx", sheet, options);
        assert!(!notes.contains(note), "{sheet}{options}: {notes}");
    }
}

#[test]
fn a_workbook_that_expands_beyond_the_limit_is_rejected() {
    let mut archive = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    archive.start_file("xl/workbook.xml", zip::write::SimpleFileOptions::default()).expect("ZIP");
    archive.write_all(b"<workbook/>").expect("written");
    let mut bytes = archive.finish().expect("ZIP").into_inner();
    // The expanded size in the central directory.
    let entry = bytes.windows(4).position(|bytes| bytes == b"PK\x01\x02").expect("an entry");
    bytes[entry + 24..entry + 28].copy_from_slice(&3_000_000_000u32.to_le_bytes());
    let dir = tempfile::tempdir().expect("a directory");
    let path = dir.path().join("large.xlsx");
    std::fs::write(&path, bytes).expect("written");
    let run = swath(&[&format!("FROM '{}'", path.display())]);
    assert!(run.code == 4 && run.stderr.contains("expanded workbook exceeds"), "{}", run.stderr);
}

#[test]
fn csv_output_can_escape_formulas() {
    let query = "SELECT '=1+1' AS \"@a\", ' -x' AS b, -1 AS c, 'a=b' AS d";
    let expected = "'@a,b,c,d\n'=1+1,\"' -x\",-1,a=b\n";
    assert_eq!(swath(&["--format", "csv", "--escape-formulas", query]).stdout, expected);
    let copy = format!("COPY ({query}) TO '/dev/stdout' (FORMAT csv, ESCAPE_FORMULAS)");
    assert_eq!(swath(&[&copy]).stdout, expected);
}
