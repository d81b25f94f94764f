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
        name: "retry_duplicate_names",
        files: &["src/engine/planner/logical.rs"],
        defect: "Two select items are rejected if the names generated for them are equal.",
        sql: "SELECT x, x::DOUBLE FROM range(1) t(x)",
        plain: Gives(Error(&["have the same name"])),
        right: Rows("0 0.0"),
        ..DEFAULT
    },
    Workaround {
        name: "retry_integer_predicate",
        files: &["src/engine/planner/logical.rs"],
        defect: "An integer column is rejected as a WHERE condition.",
        sql: "SELECT count(*) FROM range(3) t(x) WHERE x",
        plain: Gives(Error(&["non-boolean predicate", "returning Int"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "retry_integer_negation",
        files: &["src/engine/planner/logical.rs"],
        defect: "An integer column is rejected as the operand of NOT.",
        sql: "SELECT count(*) FROM range(3) t(x) WHERE NOT x",
        plain: Gives(Error(&["requires a boolean expression", "got Int"])),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "retry_unary_minus",
        files: &["src/engine/planner/logical.rs"],
        defect: "Unary minus is rejected for unsigned integers, such as row numbers, and for \
                 durations.",
        sql: "SELECT -row_number() OVER (ORDER BY x) FROM range(1) t(x)",
        plain: Gives(Error(&["Unary operator '-' only supports"])),
        right: Rows("-1"),
        ..DEFAULT
    },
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
        files: &["src/functions/conditional/string_literals.rs"],
        defect: "`coalesce` and similar functions reject a string literal next to a date.",
        sql: "SELECT coalesce(d, '1900-01-01') FROM (VALUES (DATE '2024-05-06'), (NULL)) t(d) \
              ORDER BY 1",
        plain: Gives(Error(&["coalesce("])),
        right: Rows("1900-01-01; 2024-05-06"),
        ..DEFAULT
    },
    Workaround {
        name: "outer_table_as_struct",
        files: &["src/engine/planner/logical.rs"],
        defect: "In a subquery with a column `dept`, the outer reference `dept.code` is planned \
                 as a field of that column.",
        setup: &[
            "CREATE TABLE dept AS SELECT * FROM (VALUES (1), (2)) t(code)",
            "CREATE TABLE emp AS SELECT 1 AS dept",
        ],
        sql: "SELECT code FROM dept WHERE EXISTS (SELECT 1 FROM emp WHERE emp.dept = dept.code)",
        plain: Gives(Error(&["Cannot access field"])),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "ambiguous_column_in_subquery",
        files: &["src/sql/binder/ambiguous_columns.rs"],
        defect: "A column name that is ambiguous in a subquery resolves to the outer query \
                 instead of failing.",
        sql: "SELECT o.a FROM (SELECT 3 a) o WHERE EXISTS (SELECT 1 FROM (SELECT 1 a) x, (SELECT \
              2 a) y WHERE a = 3)",
        plain: Gives(Rows("3")),
        right: Error(&["`a`"]),
        ..DEFAULT
    },
    Workaround {
        name: "cast_names",
        files: &["src/sql/desugar/cast_names.rs"],
        defect: "Aggregates that differ only by a cast get the same name and are rejected.",
        sql: "SELECT sum(x) AS a, sum(x::DOUBLE) AS b FROM range(3) t(x)",
        plain: Gives(Error(&["duplicate"])),
        right: Rows("3 3.0"),
        ..DEFAULT
    },
    Workaround {
        name: "delete_without_filter",
        files: &["src/sql/statement/dml.rs"],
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
        name: "except_all",
        files: &["src/sql/desugar/set_operations.rs"],
        defect: "EXCEPT ALL and INTERSECT ALL do not count duplicates.",
        sql: "SELECT * FROM (VALUES (1), (1)) a(x) EXCEPT ALL SELECT 1",
        plain: Gives(Rows("")),
        right: Rows("1"),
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
        name: "subquery_order",
        files: &["src/sql/desugar/subquery_order.rs"],
        defect: "The ORDER BY of a subquery is dropped, even below a LIMIT.",
        sql: "SELECT i FROM (SELECT value AS i FROM range(5) ORDER BY value DESC) LIMIT 2",
        plain: Gives(Rows("0; 1")),
        right: Rows("4; 3"),
        ..DEFAULT
    },
    Workaround {
        name: "array_literal_in_lambda",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "In a lambda, the parameter in `[x]` is looked up among the columns.",
        options: &[("datafusion.sql_parser.dialect", "databricks")],
        sql: "SELECT array_transform([1, 2], x -> [x])",
        plain: Gives(Error(&["No field named x"])),
        right: Rows("[[1], [2]]"),
        ..DEFAULT
    },
    Workaround {
        name: "subscript_of_aggregate",
        files: &["src/sql/desugar/expr/nested.rs"],
        defect: "`array_agg(DISTINCT x ORDER BY x)[2]` becomes `nth_value` and loses the \
                 DISTINCT.",
        sql: "SELECT array_agg(DISTINCT x ORDER BY x)[2] FROM (VALUES (1), (1), (2)) t(x)",
        plain: Gives(Rows("1")),
        right: Rows("2"),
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
        name: "any_with_null",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "`x > ANY(list)` is false instead of NULL when only a NULL element could match.",
        sql: "SELECT 1 > ANY([1, NULL])",
        plain: Gives(Rows("false")),
        right: Rows("NULL"),
        ..DEFAULT
    },
    Workaround {
        name: "array_has_with_null",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "`array_has` on a list of expressions is simplified to IN, which is NULL instead \
                 of false when an element is NULL.",
        sql: "SELECT array_has(['a', x], 'b') FROM (VALUES ('a'), (NULL)) t(x)",
        plain: Gives(Rows("false; NULL")),
        right: Rows("false; false"),
        ..DEFAULT
    },
    Workaround {
        name: "lead_ignore_nulls",
        files: &["src/sql/desugar/expr/workarounds.rs", "src/functions/window/non_reversible.rs"],
        defect: "`lead(x, n) IGNORE NULLS` with an offset of 2 or more stops at a NULL.",
        sql: "SELECT lead(y, 2) IGNORE NULLS OVER (ORDER BY x) FROM (VALUES (0, 5), (1, 1), (2, \
              5), (3, 3), (4, 2), (5, 1), (6, NULL), (7, 4)) t(x, y) ORDER BY x",
        plain: Gives(Rows("5; 3; 2; 1; NULL; NULL; NULL; NULL")),
        right: Rows("5; 3; 2; 1; 4; NULL; NULL; NULL"),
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
