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
/// result.
fn write_sheets(dir: &tempfile::TempDir, sheets: &[(&str, &str)], mark: Option<&str>) -> String {
    let mut workbook = rust_xlsxwriter::Workbook::new();
    if let Some(mark) = mark {
        let properties = rust_xlsxwriter::DocProperties::new();
        workbook.set_properties(&properties.set_custom_property("swath table", mark));
    }
    for (name, lines) in sheets {
        let sheet = workbook.add_worksheet().set_name(*name).expect("a name");
        for (row, line) in (0..).zip(lines.split('/')) {
            for (column, cell) in (0..).zip(line.split(',')) {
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
        assert_eq!(
            run.stderr.contains("IS DISTINCT FROM 'Housing'"),
            is_reported,
            "{}",
            run.stderr
        );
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
        ("read_xlsx('testdata/excel/report.xlsx', sheet => 3)", "merged across rows (first A2:A3)"),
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
        ("cells.xlsx", "codes", "", "as in '02134'; to keep them: types => {'zip': 'VARCHAR'}"),
        ("cells.xlsx", "codes", "", "'1.1' and '1.10'"),
        ("cells.xlsx", "percent", ", units => ['%']", "in `share`, so the column holds fractions"),
        ("cells.xlsx", "percent", ", units => ['%']", "percentages as text in `plain`"),
        ("cells.xlsx", "breaks", "", "treated line 2"),
        ("cells.xlsx", "stacked", "", "range => 'A1:B4'; to read table 2: range => 'A7:B9'"),
        ("cells.xlsx", "beside", "", "range => 'A1:B4'; to read table 2: range => 'D1:E3'"),
        ("cells.xlsx", "series", "", "to use it: skip => 3"),
        ("cells.xlsx", "above", "", "range => 'A1:B3'"),
        ("cells.xlsx", "zeros", "", "4 formulas without a stored result"),
        ("cells.xlsx", "computed", "", "1 formula stored as 0"),
        ("formats.xls", "formulas", "", "1 formula without a stored result"),
        ("formats.ods", "formulas", "", "1 formula without a stored result"),
        ("cells.xlsx", "merged", "", "fill_merged => true"),
        ("formats.xls", "formats", "", "merged across rows (first A2:A3)"),
        ("formats.xlsb", "formats", "", "merged across rows (first A2:A3)"),
        ("formats.ods", "formats", "", "merged across rows (first A2:A3)"),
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
        ("codes", ", types => {'zip': 'VARCHAR'}", "leading zeros"),
        ("merged", ", fill_merged => true", "merged across"),
        ("stacked", "", "as the header"),
        ("above", ", skip => 4", "another table"),
        ("spaced", "", "another table"),
        ("stacked", ", range => 'A1:B4'", "another table"),
        ("zeros", ", range => 'A:A'", "formula"),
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
