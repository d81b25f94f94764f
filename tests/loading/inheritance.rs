//! What a load does after other statements have filled its target.

use swath::Engine;

use super::Step::{self, Fails, Gives, Notes, Run, Stops, Write};
use super::{FIRST, FORMATS, LOAD, ROWS, SECOND, check, check_all_kinds, check_kind};
use crate::rounds::some_of;

const COLUMNS: &str = "id BIGINT, code VARCHAR";
const UNRECORDED: &str = "rows that no load has recorded";
const RECORD: &str = "COPY INTO '@/lake' FROM '@/raw' (ON_UNRECORDED 'record')";
const THIRD: Step = Write("raw/c.csv", "id,code\n3,z\n");
/// The target has the first file, and `old` has two.
const START: &[Step] = &[FIRST, Run(LOAD), SECOND, Run("COPY INTO '@/old' FROM '@/raw' (#)")];

#[test]
fn a_whole_copy_inherits_the_record_between_all_kinds_of_table() {
    let copies = [
        ("CREATE TABLE t AS SELECT DISTINCT id, code FROM '@/lake'", "t"),
        ("CREATE TEMP TABLE m (id INT, code TEXT); INSERT INTO m FROM '@/lake' ORDER BY id", "m"),
        ("CREATE VIEW v AS SELECT id, code FROM '@/lake'; CREATE TABLE '@/d/' AS FROM v", "'@/d'"),
        ("COPY (FROM '@/d/*.parquet') TO '@/pattern/'", "'@/pattern'"),
        ("COPY (SELECT 9 AS id, 'z' AS code) TO '@/a/'; COPY t TO '@/a' (APPEND)", "'@/a'"),
        ("COPY (WITH c AS (FROM m) FROM c UNION FROM c) TO '@/a' (OVERWRITE)", "'@/a'"),
        ("CREATE OR REPLACE TABLE t AS FROM t WHERE id = 1", "t"),
        #[cfg(feature = "delta")]
        (
            "COPY (FROM '@/lake' LEFT JOIN range(1) r(id) USING (id)) TO '@/e' (FORMAT delta)",
            "'@/e'",
        ),
    ];
    let mut steps = vec![FIRST, SECOND, Run(LOAD)];
    for (copy, name) in copies {
        steps.extend([Run(copy), Gives(format!("COPY INTO {name} FROM '@/raw'").leak(), "0")]);
    }
    steps.extend([
        THIRD,
        Notes("COPY INTO t FROM '@/raw'", ""),
        Notes("COPY INTO '@/d' FROM '@/raw'", ""),
    ]);
    check_all_kinds(COLUMNS, &steps);
}

#[test]
fn a_loaded_table_adds_inherited_entries_to_its_own() {
    let fill = "DELETE FROM '@/old' WHERE id = 1; BEGIN; INSERT INTO '@/lake' FROM '@/old'; COMMIT";
    let steps = [Run(fill), THIRD, Notes(LOAD, ""), Gives(ROWS, "1 x, 2 y, 3 z")];
    check_all_kinds(COLUMNS, &[START, &steps].concat());
}

#[test]
fn every_other_way_to_add_the_rows_of_a_file_is_traced() {
    let end = [THIRD, Gives(RECORD, "1"), Gives(LOAD, "0"), Gives(ROWS, "1 x, 2 y, 3 z")];
    for fill in some_of([
        "INSERT INTO '@/lake' FROM '@/raw/b.csv'",
        "COPY '@/lake' FROM '@/raw/b.csv'",
        "INSERT INTO '@/lake' FROM '@/old' WHERE id = 2",
        "CREATE TABLE s AS FROM '@/raw/b.csv'; INSERT INTO '@/lake' FROM s",
        "MERGE INTO '@/lake' t USING '@/raw' s ON t.id = s.id WHEN NOT MATCHED THEN INSERT *",
        "ALTER TABLE '@/lake' ADD PRIMARY KEY (id); INSERT OR IGNORE INTO '@/lake' FROM '@/old'",
    ]) {
        check_all_kinds(COLUMNS, &[START, &[Run(fill)], &end].concat());
    }
    check(
        &[START, &[Run("COPY '@/raw/b.csv' TO '@/lake' (APPEND)"), Stops(LOAD, UNRECORDED)]]
            .concat(),
    );
}

#[test]
fn rows_without_a_record_need_a_decision() {
    let load = "COPY INTO '@/lake' FROM '@/raw' (ON_UNRECORDED 'load')";
    for (decision, rows) in [(Notes(load, ""), "1 x, 1 x, 2 y"), (Notes(RECORD, ""), "1 x, 2 y")] {
        let stops = Stops(LOAD, UNRECORDED);
        let steps =
            |fill| [FIRST, Run(fill), stops, decision, SECOND, Notes(LOAD, ""), Gives(ROWS, rows)];
        check(&steps("COPY '@/raw' TO '@/lake/' (#)"));
        for kind in ["memory", "catalog"] {
            check_kind(kind, COLUMNS, &steps("INSERT INTO lake VALUES (1, 'x')"));
        }
    }
}

#[test]
fn an_inherited_record_does_not_explain_earlier_rows() {
    check(&[
        FIRST,
        SECOND,
        Run("COPY INTO '@/old' FROM '@/raw/a.csv' (#); COPY '@/raw/b.csv' TO '@/lake/' (#)"),
        Run("INSERT INTO '@/lake' FROM '@/old'"),
        Stops(LOAD, UNRECORDED),
        Gives(RECORD, "0"),
        THIRD,
        Notes(LOAD, ""),
    ]);
}

#[test]
fn corrections_and_empty_tables_give_no_warning() {
    check_all_kinds(
        COLUMNS,
        &[
            FIRST,
            Run(LOAD),
            Write("fixes.csv", "id,code\n1,q\n7,r\n"),
            Run("MERGE INTO '@/lake' t USING '@/fixes.csv' s ON t.id = s.id
                 WHEN MATCHED THEN UPDATE SET code = s.code WHEN NOT MATCHED THEN INSERT *"),
            Run("INSERT INTO '@/lake' VALUES (8, 's'); INSERT INTO '@/lake' FROM '@/lake'"),
            SECOND,
            Notes(LOAD, ""),
            Run("CREATE TABLE t AS FROM '@/raw' LIMIT 0; COPY INTO t FROM '@/raw/a.csv'"),
            Notes("COPY INTO t FROM '@/raw'", ""),
            Gives("CREATE OR REPLACE TABLE t AS FROM t LIMIT 0; COPY INTO t FROM '@/raw'", "2"),
        ],
    );
}

#[test]
fn a_load_reads_a_lookup_file_each_time() {
    let load = "COPY INTO '@/lake' FROM (WITH n AS (FROM '@/names.csv')
        SELECT id, name FROM '@/raw' JOIN n USING (code)) (#)";
    check_all_kinds(
        "id BIGINT, name VARCHAR",
        &[
            FIRST,
            Write("names.csv", "code,name,n\nx,ann,1\ny,bob,2\n"),
            Fails(
                "COPY INTO '@/lake' FROM (SELECT id, name FROM '@/names.csv', '@/raw')",
                "first in",
            ),
            Fails(
                "COPY INTO '@/lake' FROM (SELECT id FROM '@/raw' UNION SELECT n FROM '@/names.csv')",
                "first in",
            ),
            Notes(load, ""),
            SECOND,
            Notes(load, ""),
            Gives(ROWS, "1 ann, 2 bob"),
        ],
    );
}

#[test]
fn overlapping_transactions_both_add_to_the_record() {
    let files = FORMATS.iter().map(|format| ("'@/lake'", format!("(FORMAT {format})")));
    for (table, options) in files.chain([("lake", String::new())]) {
        let dir = tempfile::tempdir().expect("a directory");
        let open = |()| Engine::builder().catalog(dir.path().join("db")).build().expect("opens");
        let engines = [(); 2].map(open);
        let run = |idx: usize, sql: &str| {
            let sql = sql.replace("$t", table).replace('@', &dir.path().to_string_lossy());
            crate::slt::rows(&engines[idx].query(&sql).expect(&sql)).concat()
        };
        for id in 0..6 {
            std::fs::write(dir.path().join(format!("{id}.csv")), format!("id\n{id}\n"))
                .expect("writes");
        }
        run(0, &format!("CREATE TABLE lake (id BIGINT); COPY INTO $t FROM '@/4.csv' {options}"));
        for idx in 0..2 {
            run(idx, &format!("COPY INTO '@/s{idx}' FROM '@/{}.csv'", idx + 2));
            run(
                idx,
                &format!(
                    "BEGIN; INSERT INTO $t FROM '@/{idx}.csv'; INSERT INTO $t FROM '@/s{idx}'"
                ),
            );
        }
        run(0, "COMMIT");
        run(1, "COMMIT");
        assert_eq!(run(0, "COPY INTO $t FROM '@/*.csv' (ON_UNRECORDED 'record')"), ["1"]);
        assert_eq!(run(1, "SELECT count(*) FROM $t"), ["6"]);
    }
}
