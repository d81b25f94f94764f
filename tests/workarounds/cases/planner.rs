//! Defects of DataFusion's SQL planner.
//!
//! The entries named `retry_*` are errors that swath recognizes by their message, after which it
//! rewrites the statement and plans it again. Their fragments are the ones that swath matches.

use super::super::Outcome::{Error, Rows};
use super::super::Symptom::Gives;
use super::super::Workaround;
use super::DEFAULT;

pub(super) const CASES: &[Workaround] = &[
    Workaround {
        name: "median_of_dates",
        files: &["src/functions/aggregate/quantile_cont.rs"],
        defect: "`median` and `percentile_cont` reject dates and timestamps.",
        sql: "SELECT median(d)::DATE FROM (VALUES (DATE '2024-01-01'), (DATE '2024-01-03')) t(d)",
        plain: Gives(Error(&["'median'", "Date"])),
        right: Rows("2024-01-02"),
        ..DEFAULT
    },
    Workaround {
        name: "string_literal_in_coalesce",
        files: &["src/sql/types/string_literals.rs"],
        defect: "`coalesce` and similar functions reject a string literal next to a date.",
        sql: "SELECT coalesce(d, '1900-01-01') FROM (VALUES (DATE '2024-05-06'), (NULL)) t(d) \
              ORDER BY 1",
        plain: Gives(Error(&["coalesce("])),
        right: Rows("1900-01-01; 2024-05-06"),
        ..DEFAULT
    },
    Workaround {
        name: "delete_without_filter",
        files: &["src/sql/binder/change/mod.rs"],
        defect: "DELETE passes the table only the filters that survive optimization, so a \
                 condition that is never true deletes all rows.",
        setup: &[
            "CREATE TABLE t AS SELECT * FROM (VALUES (1), (2)) v(x)",
            "DELETE FROM t WHERE 1 = 2",
        ],
        sql: "SELECT count(*) FROM t",
        plain: Gives(Rows("0")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "named_window_inheritance",
        files: &["src/sql/desugar/named_windows.rs"],
        defect: "`OVER (w ORDER BY x)` ignores what the named window `w` defines.",
        sql: "SELECT sum(x) OVER (w ORDER BY x) FROM (VALUES (1, 1), (2, 2)) t(g, x) WINDOW w AS \
              (PARTITION BY g) ORDER BY 1",
        plain: Gives(Rows("1; 3")),
        right: Rows("1; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "negated_interval",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "The minus in `-INTERVAL '1 day 2 hours'` applies to the first field only.",
        sql: "SELECT TIMESTAMP '2024-01-10' + -INTERVAL '1 day 2 hours'",
        plain: Gives(Rows("2024-01-09T02:00:00")),
        right: Rows("2024-01-08T22:00:00"),
        ..DEFAULT
    },
    Workaround {
        name: "array_has_with_null",
        files: &["src/sql/binder/expr/call.rs"],
        defect: "`array_has` on a list of expressions is simplified to IN, which is NULL instead \
                 of false when an element is NULL.",
        sql: "SELECT array_has(['a', x], 'b') FROM (VALUES ('a'), (NULL)) t(x)",
        plain: Gives(Rows("false; NULL")),
        right: Rows("false; false"),
        ..DEFAULT
    },
    Workaround {
        name: "literal_in_list",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "An IN list with a CASE in it is taken for constant and evaluated once for all \
                 rows.",
        sql: "SELECT 5 IN (CASE WHEN id > 5 THEN 5 END, 7) FROM (VALUES (5), (6)) t(id)",
        plain: Gives(Rows("true; true")),
        right: Rows("NULL; true"),
        ..DEFAULT
    },
    Workaround {
        name: "distinct_aggregates_with_orders",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "Two `array_agg(DISTINCT x ORDER BY x)` with opposite orders are given the same \
                 order.",
        sql: "SELECT array_agg(DISTINCT x ORDER BY x), array_agg(DISTINCT x ORDER BY x DESC) \
              FROM (VALUES (1), (2), (1)) t(x)",
        plain: Gives(Rows("[1, 2] [1, 2]")),
        right: Rows("[1, 2] [2, 1]"),
        ..DEFAULT
    },
];
