//! Kinds of table, kinds of load and changes of schema: a load stores every value, or changes nothing.

use super::target::{KINDS, Target};
use crate::rounds::some_of;

const COLUMNS: &str = "id BIGINT, n BIGINT, x DOUBLE, buyer STRUCT(no BIGINT, rate DOUBLE, home STRUCT(zip BIGINT)), \
                       items STRUCT(sku BIGINT, qty BIGINT)[], tags BIGINT[], source VARCHAR";
const ROW: &str = r#"{"id":1,"n":7,"x":0.5,"buyer":{"no":7,"rate":0.5,"home":{"zip":7}},"items":[{"sku":7,"qty":7}],"tags":[7]}"#;
const SOURCE: &str = "(SELECT *, filename AS source FROM '@/in')";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Change {
    NewColumn,
    NewField,
    /// It needs another type.
    Wider,
    MissingColumn,
    /// The table holds it as it is.
    Fits,
}

/// A part of the row, what takes its place, and what the table must show of that.
const CHANGES: [(Change, &str, &str, &str); 14] = [
    (Change::NewColumn, r#""n":7"#, r#""n":7,"town":"Oslo""#, "Oslo"),
    (Change::NewColumn, r#""n":7"#, r#""n":7,"shop":{"town":"Oslo"}"#, "Oslo"),
    (Change::NewField, r#""no":7"#, r#""town":"Oslo","no":7"#, "Oslo"),
    (Change::NewField, r#""zip":7"#, r#""zip":7,"town":"Oslo""#, "Oslo"),
    (Change::NewField, r#""zip":7"#, r#""town":"Oslo""#, "Oslo"),
    (Change::NewField, r#""qty":7}"#, r#""qty":7},{"sku":8,"from":["Oslo"]}"#, "Oslo"),
    (Change::Wider, r#""n":7"#, r#""n":2.25"#, "2.25"),
    (Change::Wider, r#""no":7"#, r#""no":2.25"#, "2.25"),
    (Change::Wider, r#""qty":7"#, r#""qty":2.25"#, "2.25"),
    (Change::Wider, r#""tags":[7]"#, r#""tags":[7,2.25]"#, "2.25"),
    (Change::MissingColumn, r#""n":7,"#, "", ""),
    (Change::Fits, r#""no":7,"rate":0.5"#, r#""rate":31"#, "31"),
    (Change::Fits, r#""sku":7,"qty":7"#, r#""qty":31"#, "31"),
    (Change::Fits, r#""x":0.5"#, r#""x":31"#, "31"),
];

/// Loads a changed row from a new file or, if it `replaces`, from a corrected one.
fn check(kind: &'static str, replaces: bool, allows_new: bool, case: (Change, &str, &str, &str)) {
    let (change, old, new, value) = case;
    let context = format!("{kind}, replaces: {replaces}, allows new columns: {allows_new}, {new}");
    let target = Target::new(kind, COLUMNS);
    let with_id = |row: &str, id: u8| row.replace(r#""id":1"#, &format!(r#""id":{id}"#));
    target.write("in/kept.json", ROW);
    target.write("in/old.json", with_id(ROW, 2));
    target.load(SOURCE, &[]).expect(&context);
    let describe = || {
        let rows = target.run("SELECT * EXCLUDE (source) FROM $lake ORDER BY id");
        (rows.expect(&context), target.run("DESCRIBE $lake").expect(&context))
    };
    let before = describe();
    target.write(
        if replaces { "in/old.json" } else { "in/new.json" },
        with_id(&ROW.replace(old, new), 3),
    );
    let options =
        [replaces.then_some("ON_CHANGED 'replace'"), allows_new.then_some("ALLOW_NEW_COLUMNS")];
    let options = Vec::from_iter(options.into_iter().flatten());
    if let Err(error) = target.load(SOURCE, &options) {
        assert_eq!(describe(), before, "{context}");
        let is_expected = match change {
            Change::NewColumn => !allows_new,
            Change::NewField => !allows_new && kind != "parquet",
            Change::Wider | Change::MissingColumn => true,
            Change::Fits => false,
        };
        assert!(is_expected, "{context}: {error}");
        if !matches!(change, Change::NewField | Change::Wider)
            || target.has_files() && change == Change::NewField
        {
            return;
        }
        let hint = error.hints().iter().find_map(|hint| Some(&hint[hint.find("ALTER TABLE")?..]));
        target.run(hint.unwrap_or_else(|| panic!("{context}: {error}"))).expect(&context);
        target.load(SOURCE, &options).expect(&context);
    }
    let ids = target.run("SELECT id FROM $lake ORDER BY id").expect(&context);
    assert_eq!(ids, if replaces { "1, 3" } else { "1, 2, 3" }, "{context}");
    let row = target.run("SELECT * EXCLUDE (source) FROM $lake WHERE id = 3").expect(&context);
    assert!(row.contains(value), "{context}: {row}");
    let kept = target.run("SELECT buyer.home.zip, items[1].sku::BIGINT FROM $lake WHERE id = 1");
    assert_eq!(kept.expect(&context), "7 7", "{context}");
}

#[test]
fn a_load_stores_every_value_or_changes_nothing() {
    for (kind, case) in some_of(KINDS.iter().flat_map(|kind| CHANGES.map(|case| (*kind, case)))) {
        for replaces in [false, true] {
            check(kind, replaces, false, case);
            if matches!(kind, "parquet" | "delta") {
                check(kind, replaces, true, case);
            }
        }
    }
}

#[test]
fn a_field_beyond_the_sample_is_new_too() {
    for kind in some_of(KINDS) {
        let target = Target::new(kind, "id BIGINT, buyer STRUCT(no BIGINT)");
        let row = |id: usize| format!("{{\"id\":{id},\"buyer\":{{\"no\":7}}}}\n");
        target.write("in/a.jsonl", row(0));
        target.load("'@/in'", &[]).expect(kind);
        let late = r#"{"id":-1,"buyer":{"no":7,"town":"Oslo"}}"#;
        target.write("in/b.jsonl", String::from_iter((1..150_000).map(row)) + late);
        match target.load("'@/in'", &[]) {
            Ok(_) => {
                assert_eq!(target.run("SELECT max(buyer.town) FROM $lake").expect(kind), "Oslo")
            }
            Err(error) => assert!(error.message().contains("no field `buyer.town`"), "{error}"),
        }
    }
}
