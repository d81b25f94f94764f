//! Files that have changed since they were loaded, and the replacement of their rows.

use std::fs;

use super::Step::{Do, Fails, Gives, Notes, Run, Write};
use super::recognition::{compress, rename, touch};
use super::{FIRST, LOAD, ROWS, SECOND, Step, check, check_all_kinds};
use crate::rounds::some_of;

pub(super) const NAMED_COLUMNS: &str = "id BIGINT, code VARCHAR, filename VARCHAR";
pub(super) const LOAD_NAMED: &str = "COPY INTO '@/lake' FROM (SELECT *, filename FROM '@/raw') (#)";
const REPLACE: &str =
    "COPY INTO '@/lake' FROM (SELECT *, filename FROM '@/raw') (ON_CHANGED 'replace')";
const VALUES: &str = "SELECT id, code FROM '@/lake' ORDER BY ALL";
const GROWN: Step = Write("raw/a.csv", "id,code\n1,w\n3,z\n");

#[test]
fn a_change_is_noticed_although_it_keeps_the_stamp_or_is_undone() {
    let reload = "COPY INTO '@/lake' FROM '@/raw' (ON_CHANGED 'reload')";
    let deliver = Do(|dir| {
        touch(&dir.join("new"));
        rename(dir, "new", "raw/a.csv");
    });
    let mut steps = vec![Write("new", "id\n5\n"), deliver, Run(LOAD)];
    for text in ["id\n6\n", "id\n5\n"] {
        steps.extend([Write("new", text), deliver, Fails(LOAD, "has changed")]);
        steps.extend([Notes(reload, "earlier ones were kept"), Notes(LOAD, "")]);
    }
    steps.extend([Write("new", "id\n5\n"), deliver, Notes(LOAD, ""), Gives(ROWS, "5, 5, 6")]);
    check_all_kinds("id BIGINT", &steps);
}

#[test]
fn the_rows_of_a_changed_file_are_replaced() {
    let reload = "COPY INTO '@/lake' FROM (SELECT *, filename FROM '@/raw') (ON_CHANGED 'reload')";
    let force =
        "COPY INTO '@/lake' FROM (SELECT *, filename FROM '@/raw') (ON_CHANGED 'replace', FORCE)";
    let emptied = Write("raw/a.csv", "id,code\n");
    let renamed = Do(|dir| rename(dir, "raw/a.csv", "raw/z.csv"));
    let removed = Do(|dir| fs::remove_file(dir.join("raw/a.csv")).expect("removes"));
    let cases: [(&[Step], &str); 10] = [
        (&[GROWN, Write("raw/c.csv", "id,code\n4,v\n")], "1 w, 2 y, 3 z, 4 v"),
        (&[emptied], "2 y"),
        (&[emptied, Gives(REPLACE, "0"), FIRST], "1 x, 2 y"),
        (&[GROWN, Run(reload), FIRST], "1 x, 2 y"),
        (&[GROWN, Do(compress)], "1 w, 2 y, 3 z"),
        (&[removed, Write("raw/a.jsonl", "{\"id\":5,\"code\":\"j\"}\n")], "2 y, 5 j"),
        (&[renamed, Gives(REPLACE, "0"), Write("raw/z.csv", "id,code\n50,r\n")], "2 y, 50 r"),
        (&[Write("raw/a.csv", "id,code\n2,y\n")], "2 y, 2 y"),
        (&[Gives(force, "2")], "1 x, 2 y"),
        (&[GROWN, Run("BEGIN"), Gives(REPLACE, "2"), Run("ROLLBACK")], "1 w, 2 y, 3 z"),
    ];
    for (changes, rows) in some_of(cases) {
        let end = [Run(REPLACE), Notes(LOAD_NAMED, ""), Gives(VALUES, rows)];
        check_all_kinds(
            NAMED_COLUMNS,
            &[&[FIRST, SECOND, Run(LOAD_NAMED)], changes, &end].concat(),
        );
    }
}

#[test]
fn a_replacement_is_checked_and_committed_as_a_whole() {
    check_all_kinds(
        NAMED_COLUMNS,
        &[
            FIRST,
            SECOND,
            Run(LOAD_NAMED),
            Run("ALTER TABLE '@/lake' ADD PRIMARY KEY (id)"),
            Write("raw/a.csv", "id,code\n2,taken\n"),
            Fails(REPLACE, "key"),
            Write("raw/a.csv", "id,code\n1.5,x\n"),
            Fails(REPLACE, "1.5"),
            Gives(VALUES, "1 x, 2 y"),
            GROWN,
            Notes(REPLACE, "deleted 1 earlier row of 1 changed file"),
            Gives(VALUES, "1 w, 2 y, 3 z"),
        ],
    );
}

#[test]
fn rows_are_replaced_across_partitions_after_the_source_has_moved() {
    check(&[
        FIRST,
        SECOND,
        Run(
            "COPY INTO '@/lake' FROM (SELECT *, filename AS f FROM '@/raw') (#, PARTITION_BY (code))",
        ),
        GROWN,
        Do(|dir| rename(dir, "raw", "mnt/in")),
        Gives(
            "COPY INTO '@/lake' FROM read_csv('@/mnt/in', filename => 'f') (ON_CHANGED 'replace')",
            "2",
        ),
        Gives(VALUES, "1 w, 2 y, 3 z"),
    ]);
}

#[test]
fn rows_that_cannot_be_identified_are_not_replaced() {
    let unnamed = "COPY INTO '@/lake' FROM (SELECT *, 'a' AS filename FROM '@/raw') (#)";
    let derived = "COPY INTO '@/lake' FROM (SELECT *, upper(filename) AS filename FROM '@/raw') (ON_CHANGED 'replace')";
    let reading = "COPY INTO '@/lake' FROM (SELECT *, filename FROM '@/raw'
        WHERE id NOT IN (SELECT id FROM '@/lake')) (ON_CHANGED 'replace')";
    let rotated = Do(|dir| rename(dir, "raw/a.csv", "raw/old.csv"));
    let cases: [&[Step]; 3] = [
        &[Run(unnamed), GROWN, Fails(REPLACE, "no row of the table has its name")],
        &[
            Run(LOAD_NAMED),
            GROWN,
            Fails(derived, "needs a column"),
            Fails(reading, "reads the target"),
        ],
        &[Run(LOAD_NAMED), rotated, GROWN, Fails(REPLACE, "its earlier version is now")],
    ];
    for steps in cases {
        check_all_kinds(NAMED_COLUMNS, &[&[FIRST], steps, &[Gives(VALUES, "1 x")]].concat());
    }
}
