//! What people do to their files between two loads: no row is doubled, and a normal day has no
//! warning.

use std::fs;
use std::io::Write;

use super::target::{KINDS, Target};
use crate::formats::archives::zip;
use crate::rounds::some_of;

const MONDAY: &str = "id,qty\n1,5\n2,6\n";
const TUESDAY: &str = "id,qty\n3,7\n";

/// The columns of the table, a query over `#`, and its options.
const LOADS: [(&str, &str, &[&str]); 3] = [
    ("id BIGINT, qty BIGINT", "(SELECT id, qty FROM #)", &[]),
    ("id BIGINT, qty BIGINT, source VARCHAR", "(SELECT id, qty, filename AS source FROM #)", &[]),
    (
        "id BIGINT, qty BIGINT, source VARCHAR",
        "(SELECT id, qty, filename AS source FROM #)",
        &["ON_CHANGED 'replace'"],
    ),
];

/// The path of Monday's file, and what happens after its load.
type Event = (&'static str, fn(&Target));

const NORMAL_DAYS: [Event; 9] = [
    ("in/a.csv", |_| {}),
    ("in/a.csv", |it| remove(it, "in/a.csv")),
    ("in/a.csv", |it| it.write("in/a.csv", MONDAY)),
    ("in/a.csv", |it| rename(it, "in/a.csv", "in/done/a.csv")),
    ("in/a.csv", |it| replace(it, "in/a.csv", "in/a.csv.gz", gzip(MONDAY))),
    ("in/day=2/a.csv", |_| {}),
    ("in/day=1/a.csv", |it| remove(it, "in/day=1/a.csv")),
    ("in/day=2/a.csv", |it| rename(it, "in/day=2/a.csv", "in/day=2/first.csv")),
    ("in/day=2/a.csv", |it| replace(it, "in/day=2/a.csv", "in/day=2/a.csv.gz", gzip(MONDAY))),
];

const REPETITIONS: [Event; 9] = [
    ("in/a.csv", |it| it.write("in/a (1).csv", MONDAY)),
    ("in/a.csv", |it| replace(it, "in/a.csv", "in/again.csv", MONDAY)),
    ("in/a.csv", |it| replace(it, "in/a.csv", "in/march/a.csv.gz", gzip(MONDAY))),
    ("in/a.csv", |it| {
        replace(it, "in/a.csv", "in/march.zip", zip(&[("a.csv", MONDAY.as_bytes())]))
    }),
    ("in/a.csv", |it| it.write("in/a.csv", format!("{MONDAY}4,1\n"))),
    ("in/a.csv", |it| it.write("in/copy-of-b.csv", TUESDAY)),
    ("in/day=1/a.csv", |it| it.write("in/day=1/a (1).csv", MONDAY)),
    ("in/day=1/5f0c.csv", |it| {
        replace(it, "in/day=1/5f0c.csv", "in/day=1/9b1e.csv", format!("{MONDAY}4,1\n"))
    }),
    ("in/day=1/run1/a.csv", |it| {
        replace(it, "in/day=1/run1/a.csv", "in/day=1/run2/a.csv", "id,qty\n2,6\n1,5\n")
    }),
];

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), Default::default());
    encoder.write_all(text.as_bytes()).expect("written");
    encoder.finish().expect("finished")
}

fn remove(target: &Target, name: &str) {
    fs::remove_file(target.path(name)).expect("removed");
}

fn rename(target: &Target, old: &str, new: &str) {
    fs::rename(target.path(old), target.path(new)).expect("renamed");
}

fn replace(target: &Target, old: &str, new: &str, content: impl AsRef<[u8]>) {
    target.write(new, content);
    remove(target, old);
}

/// Calls `check` with the outcome of Tuesday's load after each event, and with the stored IDs.
fn for_each_load(events: &[Event], check: impl Fn(swath::Result<String>, &str, &str)) {
    let cases = KINDS.iter().flat_map(|kind| events.iter().enumerate().map(move |it| (*kind, it)));
    for (kind, (number, (monday, event))) in some_of(cases) {
        for (columns, query, options) in LOADS {
            let context = format!("{kind}, event {number}, {query} {options:?}");
            let (target, query) = (Target::new(kind, columns), query.replace('#', "'@/in'"));
            target.write(monday, MONDAY);
            target.load(&query, options).expect(&context);
            event(&target);
            target.write(if monday.contains('=') { "in/day=2/b.csv" } else { "in/b.csv" }, TUESDAY);
            let outcome = target.load(&query, options);
            check(
                outcome,
                &target.run("SELECT id FROM $lake ORDER BY id").expect(&context),
                &context,
            );
        }
    }
}

#[test]
fn a_normal_day_has_no_warning() {
    for_each_load(&NORMAL_DAYS, |outcome, ids, context| {
        outcome.expect(context);
        assert_eq!(ids, "1, 2, 3", "{context}");
    });
}

#[test]
fn no_row_is_doubled() {
    for_each_load(&REPETITIONS, |outcome, ids, context| match outcome {
        Ok(_) => assert!(["1, 2, 3", "1, 2, 3, 4"].contains(&ids), "{context}: {ids}"),
        Err(_) => assert_eq!(ids, "1, 2", "{context}"),
    });
}

#[test]
fn a_rewritten_partition_is_settled_as_its_error_says() {
    for kind in KINDS {
        let target = Target::new(kind, "id BIGINT, qty BIGINT, day BIGINT");
        target.write("in/day=1/a.csv", MONDAY);
        target.load("'@/in'", &[]).expect(kind);
        replace(&target, "in/day=1/a.csv", "in/day=1/b.csv", TUESDAY);
        let error = target.load("'@/in'", &[]).expect_err(kind);
        assert!(error.message().contains("gone from the partition of"), "{error}");
        target.run("DELETE FROM $lake WHERE day = 1").expect(kind);
        target.load("'@/in/day=1'", &["FORCE"]).expect(kind);
        // A late file is no new rewrite, but the loss of another file is.
        target.write("in/day=1/c.csv", "id,qty\n4,1\n");
        target.load("'@/in'", &[]).expect(kind);
        replace(&target, "in/day=1/c.csv", "in/day=1/d.csv", "id,qty\n5,1\n");
        target.load("'@/in'", &[]).expect_err(kind);
        target.load("'@/in'", &["ON_UNRECORDED 'load'"]).expect(kind);
        assert_eq!(target.run("SELECT id FROM $lake ORDER BY id").expect(kind), "3, 4, 5");
    }
}

#[test]
fn a_partition_is_not_rewritten_by_a_narrow_source_or_a_compaction() {
    let target = Target::new("parquet", "");
    for (id, source) in [(1, "in/day=1/1.parquet"), (2, "in/day=1/2.parquet"), (3, "in/*/3*")] {
        target.path("in/day=1/file");
        let write = format!("COPY (SELECT {id} AS id) TO '@/in/day=1/{id}.parquet'");
        target.run(&write).expect(source);
        target.load(&format!("'@/{source}'"), &[]).expect(source);
    }
    let optimize = format!("OPTIMIZE '{}'", target.path("in").display());
    swath::Engine::open().expect("an engine").query(&optimize).expect("compacted");
    for id in [4, 5] {
        target
            .run(&format!("COPY (SELECT {id} AS id) TO '@/in/day=1/{id}.parquet'"))
            .expect("written");
        target.load("'@/in'", &[]).expect("a normal day");
    }
    assert_eq!(target.run("SELECT sum(id) FROM $lake").expect("a sum"), "15");
}

#[test]
fn a_key_above_the_source_does_not_make_an_inbox_a_partition() {
    let target = Target::new("parquet", "");
    target.write("env=prod/in/a.csv", MONDAY);
    target.load("'@/env=prod/in'", &[]).expect("the first load");
    replace(&target, "env=prod/in/a.csv", "env=prod/in/b.csv", TUESDAY);
    target.load("'@/env=prod/in'", &[]).expect("a normal day");
}

#[test]
fn a_lookup_in_the_place_of_the_source_stops_the_load() {
    let target = Target::new("parquet", "");
    target.write("names.csv", "id,name\n1,a\n3,c\n");
    target.write("monday.csv", MONDAY);
    target.write("tuesday.csv", TUESDAY);
    let join = |first: &str, second: &str| {
        target.load(&format!("(FROM '@/{first}.csv' JOIN '@/{second}.csv' USING (id))"), &[])
    };
    join("names", "monday").expect("the first load");
    let error = join("names", "tuesday").expect_err("nothing is loaded");
    assert!(error.message().contains("only the first file in FROM"), "{error}");
    join("monday", "names").expect_err("its rows were loaded");
    assert_eq!(join("tuesday", "names").expect("a normal day"), "1");
}
