//! One bad file or row does not block the others, and can be repaired.

use super::Step::{Fails, Gives, Notes, Run, Write};
use super::{FIRST, LOAD, ROWS, SECOND, check, check_all_kinds};
use crate::rounds::some_of;

const COLUMNS: &str = "id BIGINT, code VARCHAR";
const SKIP: &str = "COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'skip_file', #)";
const STATES: &str = "SELECT parse_filename(file), state FROM loads('@/lake') ORDER BY ALL";

#[test]
fn a_bad_file_is_set_aside_until_it_is_corrected() {
    for bad in some_of([
        "id,code\n7,z\nfifty,z\n",
        "id,code\n7,z\n<<<<<<< HEAD\n8,z\n=======\n9,z\n",
        "id,code\n7,z\n8,\"open\n",
        "id,code,extra\n7,z,1\n",
        "<html>\n<body>Not found</body>\n</html>\n",
        // A key that the table has, and one that the file has twice.
        "id,code\n7,z\n1,z\n",
        "id,code\n7,z\n7,y\n",
        "id,code\n7,z\n,z\n",
        // An equal day.
        "id,code\n1,x\n",
    ]) {
        let steps = [
            FIRST,
            Run(LOAD),
            Run("ALTER TABLE '@/lake' ADD PRIMARY KEY (id)"),
            SECOND,
            Write("raw/c.csv", bad),
            Write("raw/d.csv", "id,code\n4,w\n"),
            Fails(LOAD, "c.csv"),
            Gives(SKIP, "2"),
            Notes(SKIP, "set aside"),
            Gives(STATES, "a.csv loaded, b.csv loaded, c.csv set_aside, d.csv loaded"),
            Write("raw/c.csv", "id,code\n3,z\n"),
            Gives(LOAD, "1"),
            Gives(ROWS, "1 x, 2 y, 3 z, 4 w"),
            Gives(STATES, "a.csv loaded, b.csv loaded, c.csv loaded, d.csv loaded"),
        ];
        check_all_kinds(COLUMNS, &steps);
    }
}

#[test]
fn a_bad_file_does_not_decide_the_columns_of_a_new_table() {
    check(&[
        Write("raw/0.csv", "id,code,extra\nx,y,z\n1,2\n3,4,5\n6,7,8\n"),
        Gives(SKIP, "0"),
        FIRST,
        Gives(SKIP, "1"),
        Gives("SELECT typeof(id), * FROM '@/lake'", "BIGINT 1 x"),
    ]);
}

#[test]
fn a_file_whose_rows_fail_the_query_is_set_aside() {
    let load = "COPY INTO '@/lake' FROM (SELECT id, substr(code, 2)::INT AS n FROM '@/raw') (ON_ERROR 'skip_file', #)";
    check(&[
        Write("raw/a.csv", "id,code\n1,x1\n"),
        Write("raw/b.csv", "id,code\n2,xx\n"),
        Write("raw/c.csv", "id,code\n3,x3\n"),
        Write("raw/d.csv", "id,code\n4,yy\n"),
        Run(load),
        Gives(ROWS, "1 1, 3 3"),
        Gives(STATES, "a.csv loaded, b.csv set_aside, c.csv loaded, d.csv set_aside"),
        // The record shows no value of a file.
        Gives("SELECT count(*) FROM loads('@/lake') WHERE reason LIKE '%''%'", "0"),
    ]);
}

#[test]
fn an_error_of_the_statement_sets_no_file_aside() {
    check(&[
        FIRST,
        Fails(
            "COPY INTO '@/lake' FROM (SELECT coed FROM '@/raw') (ON_ERROR 'skip_file', #)",
            "coed",
        ),
        Write("names.csv", "id,name\n1,a\n2,b,c\n3,d\n"),
        Fails(
            "COPY INTO '@/lake' FROM (FROM '@/raw' JOIN '@/names.csv' USING (id)) (ON_ERROR 'skip_file', #)",
            "names.csv",
        ),
    ]);
}

#[test]
fn an_unreadable_file_is_not_recorded_with_rejected_rows() {
    let reject = "COPY INTO '@/lake' FROM '@/raw' (ON_ERROR 'reject', #)";
    check(&[
        FIRST,
        Write("raw/b.parquet", "PAR1 and no more"),
        Gives(reject, "1"),
        Gives(STATES, "a.csv loaded, b.parquet set_aside"),
        Run("COPY (SELECT 2 AS id, 'y' AS code) TO '@/raw/b.parquet'"),
        Gives(LOAD, "1"),
    ]);
}

#[test]
fn a_rejected_row_is_kept_whole_and_once_until_its_file_is_replaced() {
    let load = "COPY INTO '@/lake' FROM (SELECT *, filename AS source FROM '@/raw') (ON_ERROR 'reject', ON_CHANGED 'replace', REJECTS '@/bad', #)";
    let rejected = "SELECT parse_filename(file), line, row_text FROM '@/bad' ORDER BY ALL";
    let all = "a.csv 5 2,\"two\nlines\",1y,0z, a.csv 7 4,short, b.json 2 {\"id\":\"x\",\"n\":\"y\"}, b.json 3 {\"id\":6,,}";
    let steps = [
        Write("raw/0.csv", "id,code,n,m\n0,o,0,0\n"),
        Run(load),
        Write(
            "raw/a.csv",
            "id,code,n,m\n1,a,1,0\n1,b,1,0\n2,\"two\nlines\",1y,0z\n3,c,3,0\n4,short\n5,e,5,0\n",
        ),
        Write("raw/b.json", "{\"id\":7}\n{\"id\":\"x\",\"n\":\"y\"}\n{\"id\":6,,}\n"),
        Notes(load, "a.csv: skipped invalid rows (2 times"),
        Gives(rejected, all),
        Gives("SELECT rows, rejected_rows FROM loads('@/lake') ORDER BY file", "1 0, 4 2, 1 2"),
        Write("raw/a.csv", "id,code,n\n1,a,1\n2,b,many\n3,c,3\n"),
        Run("BEGIN"),
        Run(load),
        Run("ROLLBACK"),
        Gives("SELECT count(*) FROM '@/bad' WHERE line = 7", "1"),
        Run(load),
        Gives("SELECT row_text FROM '@/bad' WHERE file LIKE '%.csv'", "2,b,many"),
        Gives("SELECT count(*) FROM '@/bad'", "3"),
    ];
    check_all_kinds("id BIGINT, code VARCHAR, n BIGINT, m BIGINT, source VARCHAR", &steps);
}
