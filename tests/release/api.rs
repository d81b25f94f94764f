//! A program against the public API of a release.

use swath::{Engine, ErrorKind, Result};

#[test]
fn a_program_runs() -> Result<()> {
    let engine = Engine::builder().threads(2).build()?;
    let sql = format!("SELECT year FROM '{}/sales' WHERE region = $region", super::FIXTURES);
    assert_eq!(engine.query_with(&sql, &swath::params! { "region" => "south" })?.row_count(), 2);
    assert_eq!(engine.query("SELECT missing").expect_err("no column").kind(), ErrorKind::Sql);
    Ok(())
}

#[test]
fn every_function_still_exists() -> Result<()> {
    let signatures = Engine::open()?.session().function_signatures();
    let names = std::fs::read_to_string(format!("{}/functions.txt", super::FIXTURES));
    let names = names.expect("the function names");
    assert!(names.lines().count() > 500);
    for name in names.lines() {
        assert!(signatures.iter().any(|(known, _)| known == name), "{name}");
    }
    Ok(())
}
