//! A column that a file lacks gets its default, whichever other files are loaded with it.

use super::Step::{Gives, Notes, Run, Write};
use super::{FIRST, LOAD, ROWS, check_all_kinds};
use crate::rounds::some_of;

#[test]
fn a_default_does_not_depend_on_the_other_new_files() {
    let filled = "1 x, 2 y, 3 NULL, 4 none, 9 z";
    for (load, note, rows) in some_of([
        (LOAD, "", filled),
        (
            "COPY INTO '@/lake' FROM (WITH r AS (FROM '@/raw' WHERE filename LIKE '%.csv')
             SELECT DISTINCT r.* FROM r CROSS JOIN (SELECT 1)
             QUALIFY row_number() OVER (PARTITION BY id) = 1 ORDER BY id)",
            "",
            filled,
        ),
        (
            "COPY INTO '@/lake' FROM (SELECT id, coalesce(code, 'own') AS code FROM '@/raw')",
            "filled with NULL",
            "1 x, 2 y, 3 own, 4 own, 9 z",
        ),
    ]) {
        check_all_kinds(
            "id BIGINT, code VARCHAR",
            &[
                FIRST,
                Run(LOAD),
                Run("ALTER TABLE '@/lake' ALTER code SET DEFAULT 'none'"),
                Run("ALTER TABLE '@/lake' ALTER id SET DEFAULT 9"),
                Write("raw/b.csv", "id,code\n2,y\n3,\n"),
                Write("raw/c.csv", "id\n4\n"),
                Write("raw/d.csv", "code\nz\n"),
                Notes(load, note),
                Gives(ROWS, rows),
            ],
        );
    }
}
