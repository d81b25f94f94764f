//! Runs the programs in `examples/`. They are included as modules, because linking each is slow.

#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/convert.rs"]
mod convert;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/profile.rs"]
mod profile;
#[expect(dead_code, reason = "`main` is not called")]
#[path = "../../examples/report.rs"]
mod report;

fn printed(run: impl FnOnce(&mut Vec<u8>) -> Result<(), Box<dyn std::error::Error>>) -> String {
    let mut out = Vec::new();
    run(&mut out).expect("the example runs");
    String::from_utf8(out).expect("UTF-8")
}

#[test]
fn profile_describes_files_and_columns() {
    let text = printed(|out| profile::profile("testdata/sales", out));
    for part in ["CSV: ", "173 rows\n", "quantity BIGINT: 0.0% NULL, from \"1\" to \"9\"\n"] {
        assert!(text.contains(part), "{text}");
    }
}

#[test]
fn convert_writes_parquet() {
    let dir = tempfile::tempdir().expect("a directory");
    let target = dir.path().join("it's.parquet").display().to_string();
    let text = printed(|out| convert::convert("testdata/sales", &target, out));
    assert!(text.contains("wrote 173 rows"), "{text}");
    let text = printed(|out| profile::profile(&target, out));
    assert!(text.starts_with("Parquet: ") && text.contains("173 rows\n"), "{text}");
}

#[test]
fn report_compares_years() {
    let text = printed(|out| report::report("testdata/sales", "2024", out));
    let first = "south: 6753.77 (+29.5%) from 24 orders of chair, desk, lamp, rug, shelf\n";
    assert!(text.starts_with(first), "{text}");
    let text = printed(|out| report::report("testdata/sales", "2023", out));
    assert_eq!(text.matches("(new)").count(), 4, "{text}");
}
