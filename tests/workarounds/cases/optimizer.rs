//! Defects of DataFusion's optimizer rules and operators.

use super::super::Outcome::{Error, Rows};
use super::super::Symptom::{ByHand, Gives, Plan, Probe};
use super::super::{Workaround, probes};
use super::DEFAULT;

pub(super) const CASES: &[Workaround] = &[
    Workaround {
        name: "statistics_of_inner_aggregate",
        files: &["src/optimizer/workarounds/disabled_rules/aggregate_statistics.rs"],
        defect: "An aggregate with FILTER is answered from the statistics of an aggregate below it.",
        sql: "SELECT count(*) FILTER (WHERE n = 7) FROM (SELECT count(*) AS n FROM (VALUES (1), (2)))",
        plain: Gives(Error(&["does not match"])),
        right: Rows("0"),
        ..DEFAULT
    },
    Workaround {
        name: "statistics_through_cast",
        files: &["src/optimizer/workarounds/cast_statistics.rs"],
        defect: "The minimum and maximum of a column pass through a cast that changes its order.",
        setup: &["COPY (SELECT * FROM (VALUES (5), (9), (100)) t(x)) TO '{dir}/t.parquet'"],
        sql: "SELECT min(s), max(s) FROM (SELECT x::VARCHAR AS s FROM '{dir}/t.parquet')",
        plain: Gives(Rows("5 100")),
        right: Rows("100 9"),
        ..DEFAULT
    },
    Workaround {
        name: "aggregate_order_by",
        files: &["src/optimizer/workarounds/aggregate_order_by.rs"],
        defect: "The sort keys of an aggregate that ignores order are passed to it as \
                 arguments.",
        sql: "SELECT count(x ORDER BY nullif(x, 1)) FROM range(4) t(x)",
        plain: Gives(Rows("3")),
        right: Rows("4"),
        ..DEFAULT
    },
    Workaround {
        name: "aggregate_repeated_sort_key",
        files: &["src/optimizer/workarounds/aggregate_order_by.rs"],
        defect: "A repeated or constant sort key in `first_value` or `last_value` causes a \
                 panic.",
        sql: "SELECT first_value(x ORDER BY x, x DESC) FROM (VALUES (1, 5), (1, 3)) t(g, x) \
              GROUP BY g",
        plain: Gives(Error(&["left == right"])),
        right: Rows("3"),
        ..DEFAULT
    },
    Workaround {
        name: "constant_not_in",
        files: &["src/optimizer/workarounds/not_in_nulls.rs"],
        defect: "NOT IN ignores the NULLs of a subquery if its left side simplifies to a \
                 constant.",
        sql: "SELECT count(*) FROM range(2) t(x) WHERE coalesce(9, x) NOT IN (SELECT nullif(y, \
              1) FROM range(2) u(y))",
        plain: Gives(Rows("2")),
        right: Rows("0"),
        ..DEFAULT
    },
    Workaround {
        name: "nullable_not_in",
        files: &["src/optimizer/workarounds/not_in_nulls.rs"],
        defect: "NOT IN keeps the rows whose left side is NULL, if no column in it can be NULL.",
        sql: "SELECT count(*) FROM range(3) t(x) WHERE nullif(x, 1) NOT IN (SELECT y FROM \
              range(20, 23) u(y))",
        plain: Gives(Rows("3")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "range_offset_rounded",
        files: &["src/optimizer/analyzer/range_frames.rs"],
        defect: "The offset of a RANGE frame is rounded to the type of the sort key.",
        sql: "SELECT count(*) OVER (ORDER BY p::DECIMAL(3, 2) RANGE 0.015 PRECEDING) FROM (VALUES \
              (1.00), (1.02)) t(p)",
        plain: Gives(Rows("1; 2")),
        right: Rows("1; 1"),
        ..DEFAULT
    },
    Workaround {
        name: "range_bound_moves_back",
        files: &["src/optimizer/analyzer/range_frames.rs"],
        defect: "The start of a RANGE frame never moves backwards, although it must at the end of \
                 a month.",
        sql: "SELECT count(*) OVER (ORDER BY t::TIMESTAMP RANGE INTERVAL '1 month' PRECEDING) FROM \
              (VALUES ('2024-02-29 12:00:00'), ('2024-03-30 23:00:00'), ('2024-03-31 01:00:00')) v(t)",
        plain: Gives(Rows("1; 1; 2")),
        right: Rows("1; 1; 3"),
        ..DEFAULT
    },
    Workaround {
        name: "range_bound_overflow",
        files: &["src/optimizer/analyzer/range_frames.rs"],
        defect: "A RANGE frame whose bound overflows includes the rows whose key is NULL.",
        sql: "SELECT count(*) OVER (ORDER BY x RANGE BETWEEN CURRENT ROW AND 5 FOLLOWING) FROM \
              (VALUES (9223372036854775807), (NULL)) t(x)",
        plain: Gives(Rows("2; 1")),
        right: Rows("1; 1"),
        ..DEFAULT
    },
    Workaround {
        name: "correlation_through_cast",
        files: &["src/optimizer/analyzer/decorrelate/outer_refs.rs"],
        defect: "An aggregate that is correlated through the cast of a column is grouped by the \
                 column, so outer rows are repeated.",
        sql: "SELECT (SELECT count(*) FROM (VALUES (TIMESTAMP '2024-01-01 01:00:00'), (TIMESTAMP \
              '2024-01-01 02:00:00')) u(t) WHERE t::DATE = d) FROM (VALUES (DATE '2024-01-01')) v(d)",
        plain: Gives(Rows("1; 1")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "unique_keys_by_position",
        files: &["src/optimizer/workarounds/sort_properties.rs"],
        defect: "After a projection, the column in the position of a group key counts as unique, \
                 so a sort by further keys is skipped.",
        options: &[("datafusion.execution.target_partitions", "1")],
        sql: "SELECT count(*) AS n, k, rank() OVER (ORDER BY count(*)) FROM (VALUES (2), (3), \
              (1)) t(k) GROUP BY k ORDER BY n, k",
        plain: Gives(Rows("1 2 1; 1 3 1; 1 1 1")),
        right: Rows("1 1 1; 1 2 1; 1 3 1"),
        ..DEFAULT
    },
    Workaround {
        name: "window_key_aliases",
        files: &["src/optimizer/workarounds/window_key_aliases.rs"],
        defect: "A common key gets an alias in only some calls of a window, which fails an \
                 assertion.",
        sql: "SELECT sum(a + (1 + 1)) OVER (PARTITION BY -a ORDER BY a), max(a) OVER (PARTITION BY \
              -a ORDER BY a) FROM range(1) t(a)",
        plain: Gives(Error(&["same sort keys"])),
        right: Rows("2 0"),
        ..DEFAULT
    },
    Workaround {
        name: "computed_sort_keys",
        files: &["src/optimizer/workarounds/computed_sort_keys.rs"],
        defect: "Rows that are sorted by `sqrt(x)` or `abs(f(x))` do not count as sorted by it, \
                 so a window fails the sanity check.",
        sql: "SELECT row_number() OVER (ORDER BY sqrt(x)) AS n FROM (VALUES (1::DOUBLE), (4)) \
              t(x) ORDER BY n",
        plain: Gives(Error(&["does not satisfy order requirements"])),
        right: Rows("1; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "mark_join_fields",
        files: &["src/optimizer/workarounds/mark_join_fields.rs"],
        defect: "The result of an EXISTS below OR loses its qualifier if the condition reads only \
                 struct fields of the subquery.",
        setup: &["CREATE TABLE t AS SELECT a, named_struct('x', a) AS s FROM range(3) r(a)"],
        sql: "SELECT a FROM t WHERE EXISTS (SELECT 1 FROM t u WHERE u.a = t.a + 2) OR EXISTS \
              (SELECT 1 FROM t u WHERE u.s['x'] < t.a - 1) ORDER BY a",
        plain: Gives(Error(&["unqualified field name mark"])),
        right: Rows("0; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "join_key_qualifiers",
        files: &["src/optimizer/workarounds/join_key_names.rs"],
        defect: "A join key that is computed from a struct field of an aliased table is not found.",
        setup: &["CREATE TABLE t AS SELECT a, named_struct('x', a) AS s FROM range(3) r(a)"],
        sql: "SELECT p.a FROM t p JOIN t q ON p.s['x'] = q.s['x'] + 1 ORDER BY 1",
        plain: Gives(Error(&["No field named"])),
        right: Rows("1; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "join_key_names",
        files: &["src/optimizer/workarounds/join_key_names.rs"],
        defect: "Two computed join keys that differ only by a cast have the same name.",
        sql: "SELECT count(*) FROM (VALUES (1.2::DOUBLE, 1::INT)) a(x, n), (VALUES (1.2::DOUBLE, \
              1::INT)) b(x, n) WHERE abs(a.x::INT) = b.n AND abs(a.x) = b.x",
        plain: Gives(Error(&["unique expression names"])),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "join_filter_qualifiers",
        files: &["src/optimizer/workarounds/join_key_names.rs"],
        defect: "A column with and without its qualifier counts twice in the filter of a join.",
        plain: ByHand { version: "55.3.0", how: "remove `qualify_filter`, and run sql/joins.slt" },
        ..DEFAULT
    },
    Workaround {
        name: "correlated_cast_name",
        files: &["src/optimizer/analyzer/decorrelate/outer_refs.rs"],
        defect: "Decorrelation puts a column beside its cast, which has the same name.",
        sql: "SELECT count(*) FROM range(9) a(z) WHERE z IN (SELECT w FROM (VALUES (1::INT), \
              (2::INT)) b(w) WHERE z >= w)",
        plain: Gives(Error(&["unique expression names"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "cast_of_unique_key",
        files: &[
            "src/optimizer/workarounds/functional_dependencies.rs",
            "src/plan/dependencies.rs",
        ],
        defect: "A cast of a unique column counts as unique, so other group keys are dropped.",
        sql: "SELECT count(*) FROM (SELECT x, sum(x) AS y FROM (VALUES (1.1), (1.2)) t(x) GROUP BY \
              x) g GROUP BY g.x::INT, y",
        plain: Gives(Rows("2")),
        right: Rows("1; 1"),
        ..DEFAULT
    },
    Workaround {
        name: "shifted_sum_names",
        files: &["src/optimizer/workarounds/shifted_sum_names.rs"],
        defect: "Rewriting `sum(x + 1), sum(x + 2)` adds a `sum(x)` that has the name of \
                 `sum(x::DOUBLE)`.",
        sql: "SELECT sum(x + 1), sum(x + 2), sum(x::DOUBLE) > 0 FROM range(3) t(x)",
        plain: Gives(Error(&["duplicate"])),
        right: Rows("6 9 true"),
        ..DEFAULT
    },
    Workaround {
        name: "volatile_predicates",
        files: &["src/optimizer/workarounds/volatile_predicates.rs"],
        defect: "A volatile join condition is pushed into one input, where it is evaluated per \
                 row instead of per pair.",
        sql: "SELECT count(b) % 1000 > 0 FROM range(1000) t(a) LEFT JOIN range(1) u(b) ON \
              random() < 0.5",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "bounds_at_negative_zero",
        files: &["src/optimizer/workarounds/negative_zero.rs"],
        defect: "Of the bounds `f > -0` and `f >= 0`, only the second is kept.",
        sql: "SELECT count(*) FROM (SELECT i::DOUBLE AS f FROM range(2) t(i) LIMIT 5) WHERE f > \
              '-0'::DOUBLE AND f >= '0'::DOUBLE",
        plain: Gives(Rows("2")),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "list_of_untyped_columns",
        files: &["src/sql/binder/expr/arguments.rs"],
        defect: "`make_array` returns one row for a whole batch if no item has a type.",
        sql: "SELECT count(make_array(n)) FROM (VALUES (NULL), (NULL)) t(n)",
        plain: Gives(Error(&["different number of rows"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "lambda_in_join_filter",
        files: &["src/optimizer/workarounds/disabled_rules/projection_pushdown.rs"],
        defect: "`ProjectionPushdown` moves an expression out of a lambda in the filter of a \
                 nested loop join, although it uses a parameter.",
        options: &[("datafusion.sql_parser.dialect", "duckdb")],
        sql: "SELECT count(b) FROM range(3) t(a) LEFT JOIN range(1) u(b) ON array_transform([0], \
              x -> x + a > b)[1]",
        plain: Gives(Error(&["LambdaVariable"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "lambda_positions",
        files: &["src/optimizer/workarounds/lambda_positions.rs"],
        defect: "The parameters of a lambda are not renumbered when it moves to a wider input.",
        options: &[("datafusion.sql_parser.dialect", "duckdb")],
        sql: "SELECT array_transform(l, x -> x + 1)[1] FROM (VALUES (1, [1, 2])) v(a, l)",
        plain: Gives(Error(&["LambdaVariable"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "spanning_join_keys",
        files: &["src/optimizer/workarounds/spanning_join_keys.rs"],
        defect: "`eliminate_cross_join` drops a join key that is computed from two tables.",
        sql: "SELECT count(*) FROM range(3) a(x) CROSS JOIN range(3) b(d) JOIN range(3) c(y) ON \
              x + d = y AND x + 1 = y",
        plain: Gives(Rows("6")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "sort_below_limit",
        files: &["src/optimizer/workarounds/sort_pushdown.rs"],
        defect: "A sort is pushed below a LIMIT, and then keeps too few rows for its OFFSET.",
        sql: "SELECT * FROM (SELECT x FROM (VALUES (4), (2), (3), (1)) t(x) ORDER BY x LIMIT 2 \
              OFFSET 1) ORDER BY x",
        plain: Gives(Rows("2")),
        right: Rows("2; 3"),
        ..DEFAULT
    },
    Workaround {
        name: "top_n_below_aggregate",
        files: &["src/optimizer/workarounds/sort_pushdown.rs"],
        defect: "A top-N is pushed below an aggregate of sorted input, where it counts rows \
                 instead of groups.",
        sql: "WITH s(x) AS (VALUES (0), (1), (2) ORDER BY 1 LIMIT 3), t AS (SELECT * FROM s UNION \
              ALL SELECT * FROM s UNION ALL SELECT * FROM s) SELECT DISTINCT x FROM t ORDER BY x \
              LIMIT 3",
        plain: Gives(Rows("0; 2")),
        right: Rows("0; 1; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "limited_distinct_over_window",
        files: &["src/optimizer/workarounds/disabled_rules/limited_distinct.rs"],
        defect: "SELECT DISTINCT with a window function and a LIMIT ends in an internal error.",
        sql: "SELECT DISTINCT g, count(*) OVER (PARTITION BY g) FROM (VALUES (1), (1)) t(g) \
              LIMIT 5",
        plain: Gives(Error(&["Ordering direction required"])),
        right: Rows("1 2"),
        ..DEFAULT
    },
    Workaround {
        name: "leaf_projection_names",
        files: &["src/optimizer/analyzer/decorrelate/mod.rs"],
        defect: "Moving a field access through `t.x AS x` builds a schema with ambiguous names.",
        plain: ByHand {
            version: "55.3.0",
            how: "keep the names of the domain columns in `aliased`, and run sql/unnest.slt",
        },
        ..DEFAULT
    },
    Workaround {
        name: "shadowed_columns",
        files: &["src/optimizer/workarounds/shadowed_columns.rs"],
        defect: "Moving a field access below `x + 1 AS x` drops the computation.",
        sql: "SELECT column1, column2['a'] FROM (SELECT column1 + 1 AS column1, column2 FROM \
              (VALUES (1, named_struct('a', 5))) WHERE column1 > 0) u",
        plain: Gives(Rows("1 5")),
        right: Rows("2 5"),
        ..DEFAULT
    },
    Workaround {
        name: "stale_schemas",
        files: &["src/optimizer/workarounds/stale_schemas.rs"],
        defect: "In a plan with a subquery, moving a field access below a join leaves stale schemas.",
        setup: &[
            "CREATE TABLE a AS SELECT 1 AS i, 2 AS p, 9 AS q",
            "CREATE TABLE b AS SELECT 1 AS i, named_struct('x', 5) AS s, 3 AS d",
            "CREATE TABLE c AS SELECT 7 AS o",
        ],
        sql: "SELECT a.p FROM a JOIN b ON a.i = b.i LEFT ANTI JOIN c ON b.s['x'] = c.o \
              WHERE b.d >= (SELECT max(d) FROM b)",
        plain: Gives(Error(&["No field named"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "sliced_list_to_fixed_size",
        dependency: "arrow",
        files: &["src/optimizer/analyzer/string_casts.rs"],
        defect: "A cast from a slice of lists to lists of a fixed size takes the wrong elements.",
        sql: "SELECT l::BIGINT[1] FROM (SELECT * FROM (VALUES ([1]), ([2])) t(l) OFFSET 1)",
        plain: Gives(Rows("[1]")),
        right: Rows("[2]"),
        ..DEFAULT
    },
    Workaround {
        name: "exchange_spill_deadlock",
        files: &["src/engine/runtime/config.rs"],
        defect: "An exchange deadlocks when its spill pool has two open files.",
        plain: ByHand {
            version: "55.3.0",
            how: "see whether apache/datafusion#24891 is part of the release",
        },
        ..DEFAULT
    },
    Workaround {
        name: "aggregate_dynamic_filter",
        files: &["src/optimizer/workarounds/aggregate_dynamic_filter.rs"],
        defect: "The dynamic filter for `min(b)` skips rows that another aggregate, such as \
                 `max(abs(a))`, needs.",
        setup: &[
            "COPY (SELECT * FROM (VALUES (1, 1), (1, 2)) t(a, b)) TO '{dir}/1.parquet'",
            "COPY (SELECT * FROM (VALUES (1, 3), (1, 4)) t(a, b)) TO '{dir}/2.parquet'",
            "COPY (SELECT * FROM (VALUES (1, 3), (1, 4)) t(a, b)) TO '{dir}/3.parquet'",
            "COPY (SELECT * FROM (VALUES (-9, 5), (1, 6)) t(a, b)) TO '{dir}/4.parquet'",
        ],
        sql: "SELECT max(abs(a)), min(b) FROM '{dir}/*.parquet'",
        plain: Gives(Rows("1 1")),
        right: Rows("9 1"),
        ..DEFAULT
    },
    Workaround {
        name: "constant_below_outer_join",
        files: &[
            "src/optimizer/workarounds/constant_equivalence.rs",
            "src/exec/property_barrier.rs",
        ],
        defect: "A column that is constant on the NULL-padded side of an outer join counts as \
                 constant above it, so sorts by it are dropped.",
        options: &[("datafusion.execution.target_partitions", "1")],
        setup: &[
            "CREATE VIEW l AS SELECT * FROM (VALUES (1), (2), (3), (4), (5), (6), (7), (8)) \
             t(id)",
            "CREATE VIEW r AS SELECT * FROM (VALUES (2, 'x', 20), (3, 'y', 30), (5, 'x', NULL), \
             (6, 'y', 60), (8, 'x', 80)) t(id, kind, n)",
        ],
        sql: "SELECT l.id, r.kind FROM l LEFT JOIN r ON l.id = r.id AND r.kind = 'x' ORDER BY \
              r.kind DESC NULLS LAST, l.id LIMIT 3",
        plain: Gives(Rows("1 NULL; 2 x; 3 NULL")),
        right: Rows("2 x; 5 x; 8 x"),
        ..DEFAULT
    },
    Workaround {
        name: "constant_below_union",
        files: &[
            "src/optimizer/workarounds/constant_equivalence.rs",
            "src/exec/property_barrier.rs",
        ],
        defect: "A column that is constant in each input of a union is dropped from the sort \
                 above it.",
        sql: "SELECT 'all' AS src, i FROM (SELECT value + 1000 AS i FROM range(20000)) UNION ALL \
              SELECT 'part', value FROM range(5) ORDER BY src, i LIMIT 2",
        plain: Gives(Rows("part 0; part 1")),
        right: Rows("all 1000; all 1001"),
        ..DEFAULT
    },
    Workaround {
        name: "constant_below_grouping_sets",
        files: &[
            "src/optimizer/workarounds/constant_equivalence.rs",
            "src/exec/property_barrier.rs",
        ],
        defect: "A column that is constant below CUBE or ROLLUP counts as constant above it, \
                 although it is NULL in the totals.",
        options: &[("datafusion.execution.target_partitions", "1")],
        sql: "SELECT y, s FROM (VALUES (1, 1), (1, 2)) t(y, s) WHERE y = 1 GROUP BY CUBE (y, s) \
              ORDER BY y, s",
        plain: Gives(Rows("1 1; NULL 1; 1 2; NULL 2; 1 NULL; NULL NULL")),
        right: Rows("1 1; 1 2; 1 NULL; NULL 1; NULL 2; NULL NULL"),
        ..DEFAULT
    },
    Workaround {
        name: "nested_constant_group_key",
        files: &["src/optimizer/workarounds/constant_equivalence.rs"],
        defect: "An aggregate over sorted rows fails to compare a constant list of lists.",
        sql: "SELECT count(*) FROM (SELECT DISTINCT * FROM \
              (SELECT value, value % 2 AS odd, [[1], [2]] AS l FROM range(30000)))",
        plain: ByHand {
            version: "55.3.0",
            how: "remove `has_nested_constant` and run this statement with --threads 1",
        },
        right: Rows("30000"),
        ..DEFAULT
    },
    Workaround {
        name: "offset_without_limit",
        files: &[
            "src/optimizer/workarounds/constant_equivalence.rs",
            "src/exec/property_barrier.rs",
        ],
        defect: "An outer sort replaces the sort below an OFFSET without LIMIT, so other rows \
                 are skipped.",
        sql: "SELECT * FROM (SELECT a FROM (VALUES (3), (1), (2)) t(a) ORDER BY a OFFSET 1) \
              ORDER BY a DESC",
        plain: Gives(Rows("2; 1")),
        right: Rows("3; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "topk_aggregation_below_window",
        files: &["src/optimizer/workarounds/disabled_rules/topk_aggregation.rs"],
        defect: "`TopKAggregation` pushes a LIMIT through a window, which then sees only the \
                 groups that the LIMIT keeps.",
        sql: "SELECT y, max(v) AS m, count(*) OVER () AS n FROM (VALUES (1, 5), (1, 6), (2, 7), \
              (3, 1)) r(y, v) GROUP BY y ORDER BY m DESC LIMIT 1",
        plain: Gives(Rows("2 7 1")),
        right: Rows("2 7 3"),
        ..DEFAULT
    },
    Workaround {
        name: "topk_aggregation_large_limit",
        files: &["src/optimizer/workarounds/disabled_rules/topk_aggregation.rs"],
        defect: "`TopKAggregation` applies to a LIMIT of any size, and allocates memory for that \
                 many groups at once.",
        sql: "SELECT y, max(v) AS m FROM (VALUES (1, 5), (1, 6), (2, 7)) r(y, v) GROUP BY y \
              ORDER BY m DESC LIMIT 10000000000",
        plain: Plan("lim=[10000000000]"),
        right: Rows("2 7; 1 6"),
        ..DEFAULT
    },
    Workaround {
        name: "topk_aggregation_nan_key",
        files: &["src/optimizer/workarounds/disabled_rules/topk_aggregation.rs"],
        defect: "`TopKAggregation` compares keys with `==`, and panics when it evicts a NaN.",
        sql: "SELECT DISTINCT x FROM (VALUES ('nan'::DOUBLE), (1.5::DOUBLE), (2.5::DOUBLE)) t(x) \
              ORDER BY x LIMIT 1",
        plain: Plan("lim=[1]"),
        right: Rows("1.5"),
        ..DEFAULT
    },
    Workaround {
        name: "projection_through_filter",
        files: &["src/optimizer/workarounds/disabled_rules/projection_pushdown.rs"],
        defect: "`ProjectionPushdown` ignores the projection embedded in a filter, and reads \
                 other columns of the same name.",
        sql: "SELECT b.a, c.a + d.a FROM (SELECT 1 + x AS a FROM range(5) t(x)) a FULL JOIN \
              range(6) b(a) ON a.a = b.a FULL JOIN range(7) c(a) ON c.a = b.a + 1 FULL JOIN \
              range(9) d(a) ON d.a = c.a + 1 WHERE coalesce(a.a, 9) > 4 ORDER BY 1, 2",
        plain: Gives(Rows("5 11; NULL 1; NULL NULL; NULL NULL; NULL NULL")),
        right: Rows("0 3; 5 13; NULL 1; NULL NULL; NULL NULL"),
        ..DEFAULT
    },
    Workaround {
        name: "expression_below_filter",
        files: &["src/optimizer/workarounds/disabled_rules/projection_pushdown.rs"],
        defect: "`ProjectionPushdown` computes an expression below a filter, where it fails on \
                 rows that the filter removes.",
        setup: &["CREATE TABLE t AS SELECT * FROM (VALUES (7, 0, 1), (7, 4, 2)) v(a, b, c)"],
        options: &[("datafusion.execution.target_partitions", "1")],
        sql: "SELECT b, a % b + c FROM t WHERE b <> 0",
        plain: Gives(Error(&["Divide by zero"])),
        right: Rows("4 5"),
        ..DEFAULT
    },
    Workaround {
        name: "dynamic_filter_deadlock",
        files: &["src/optimizer/passes.rs"],
        defect: "A `CollectLeft` hash join with a dynamic filter waits for all its partitions, \
                 even those that a join above never reads.",
        setup: &[
            "CREATE TABLE one AS SELECT 2::INT AS b",
            "CREATE TABLE other AS SELECT 5 AS a",
            "CREATE TABLE zero AS SELECT 0 AS d",
        ],
        sql: "SELECT 1 FROM one LEFT JOIN LATERAL (SELECT 1 FROM (SELECT one.b FROM other) q(x) \
              WHERE 1 = (SELECT q.x FROM zero WHERE zero.d = q.x ORDER BY 1 LIMIT 1)) z ON true",
        plain: Probe(probes::join_waits_for_unread_partitions),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "dynamic_filter_below_limit",
        files: &["src/optimizer/workarounds/filter_barriers.rs"],
        defect: "The dynamic filter of a join or top-N is pushed into a scan that has a LIMIT.",
        options: &[
            ("datafusion.execution.parquet.pushdown_filters", "true"),
            ("datafusion.execution.target_partitions", "1"),
        ],
        setup: &["COPY (SELECT i % 10 AS k FROM range(100) t(i)) TO '{dir}/t.parquet'"],
        sql: "SELECT count(*) FROM (VALUES (7)) b(k) JOIN (SELECT k FROM '{dir}/t.parquet' LIMIT \
              20) a USING (k)",
        plain: Gives(Rows("10")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "filter_below_global_aggregate",
        files: &["src/optimizer/workarounds/filter_below_global_aggregate.rs"],
        defect: "`push_down_filter` moves a predicate without columns below an aggregate without \
                 keys, which still returns a row.",
        sql: "SELECT count(*) FROM (VALUES (1)) t(a) HAVING (SELECT max(b) FROM (VALUES (1)) \
              u(b)) > 5",
        plain: Gives(Rows("0")),
        right: Rows(""),
        ..DEFAULT
    },
    Workaround {
        name: "filter_growth",
        files: &[
            "src/optimizer/workarounds/filter_growth.rs",
            "src/optimizer/workarounds/filter_barriers.rs",
        ],
        defect: "Filter pushdown replaces each use of a computed column by its definition, so a \
                 predicate grows exponentially in a chain of projections.",
        sql: "SELECT b FROM (SELECT a * a AS b FROM (SELECT value * value AS a FROM range(3))) \
              WHERE b > 1",
        plain: Plan("__common_expr_3@0 * __common_expr_3@0 > 1"),
        right: Rows("16"),
        ..DEFAULT
    },
    Workaround {
        name: "filter_pushdown_by_name",
        files: &["src/optimizer/workarounds/filter_barriers.rs"],
        defect: "`FilterPushdown` resolves columns by name, so a filter on one side of a join is \
                 applied to the column of that name on the other.",
        setup: &["COPY (SELECT * FROM (VALUES ('east', 1), ('west', 2), ('west', 3)) t(region, \
             amount)) TO '{dir}/t.parquet'"],
        sql: "SELECT count(*), sum(b.amount) FROM (SELECT * FROM '{dir}/t.parquet' WHERE region \
              = 'east') a RIGHT JOIN '{dir}/t.parquet' b ON a.region = b.region AND a.amount = \
              b.amount WHERE a.amount IS NULL",
        plain: Gives(Rows("0 NULL")),
        right: Rows("2 5"),
        ..DEFAULT
    },
    Workaround {
        name: "functional_dependency_over_join",
        files: &[
            "src/optimizer/workarounds/functional_dependencies.rs",
            "src/plan/dependencies.rs",
        ],
        defect: "The key of one side of a join counts as a key of an aggregate over the join, so \
                 DISTINCT and group keys above it are dropped.",
        setup: &[
            "CREATE TABLE l AS SELECT * FROM (VALUES (1), (2)) v(k)",
            "CREATE TABLE w AS SELECT * FROM (VALUES (1, 5), (2, 6)) v(b, d)",
        ],
        sql: "SELECT DISTINCT k FROM (SELECT k, d FROM w, (SELECT DISTINCT k FROM l) x GROUP BY \
              k, d) ORDER BY k",
        plain: Gives(Rows("1; 1; 2; 2")),
        right: Rows("1; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "functional_dependency_over_unnest",
        files: &[
            "src/optimizer/workarounds/functional_dependencies.rs",
            "src/plan/dependencies.rs",
        ],
        defect: "UNNEST keeps the keys of its input, so DISTINCT, group keys and sort keys above \
                 it are dropped.",
        sql: "SELECT DISTINCT k FROM (SELECT k, unnest([1, 2]) FROM (SELECT k FROM (VALUES (1)) \
              v(k) GROUP BY k))",
        plain: Gives(Rows("1; 1")),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "correlated_column_names",
        files: &["src/optimizer/analyzer/decorrelate/outer_refs.rs"],
        defect: "Decorrelation confuses columns of the same name from two tables of a subquery.",
        setup: &["CREATE TABLE d AS SELECT * FROM (VALUES (1, 2), (2, 1)) v(a, b)"],
        sql: "SELECT count(*) FROM d WHERE EXISTS (SELECT 1 FROM d x, d y WHERE x.a = d.a AND y.a \
              = d.b)",
        plain: Gives(Rows("0")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "in_list_merge_with_null",
        files: &["src/optimizer/workarounds/in_list_simplify.rs"],
        defect: "`x NOT IN (..) OR x NOT IN (..)` with disjoint lists is simplified to true, \
                 although it is NULL where x is.",
        sql: "SELECT count(*) FROM (SELECT CASE WHEN value < 10 THEN value END AS x FROM \
              range(12)) WHERE x NOT IN (1, 3, 5, 7) OR x NOT IN (2, 4, 6, 8)",
        plain: Gives(Rows("12")),
        right: Rows("10"),
        ..DEFAULT
    },
    Workaround {
        name: "in_list_merge_with_columns",
        files: &["src/optimizer/workarounds/in_list_simplify.rs"],
        defect: "IN lists are intersected as if different columns always held different values.",
        sql: "SELECT count(*) FROM (VALUES (1, 1, 1), (2, 2, 2)) t(x, y, z) WHERE x IN (y, 1, 7, \
              8) AND x IN (z, 1, 7, 8)",
        plain: Gives(Rows("1")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "join_literal_order",
        files: &["src/optimizer/workarounds/join_literal_order.rs"],
        defect: "`3 = x` in a join condition and `x = 3` in a filter are taken for a \
                 contradiction.",
        setup: &[
            "CREATE VIEW l AS SELECT * FROM (VALUES (1), (2), (3), (4), (5), (6), (7), (8)) \
             t(id)",
            "CREATE VIEW r AS SELECT * FROM (VALUES (2, 'x', 20), (3, 'y', 30), (5, 'x', NULL), \
             (6, 'y', 60), (8, 'x', 80)) t(id, kind, n)",
        ],
        sql: "SELECT l.id, r.n FROM l JOIN r ON l.id = r.id AND 20 = r.n WHERE r.n = abs(20)",
        plain: Gives(Rows("")),
        right: Rows("2 20"),
        ..DEFAULT
    },
    Workaround {
        name: "null_equality",
        files: &["src/optimizer/workarounds/null_equality.rs"],
        defect: "Next to a join on IS NOT DISTINCT FROM, a join on `=` also matches NULL with \
                 NULL.",
        setup: &[
            "CREATE TABLE l AS SELECT * FROM (VALUES (1, 'a'), (NULL, 'b')) t(b, c)",
            "CREATE TABLE r AS SELECT * FROM (VALUES (1), (NULL)) t(a)",
        ],
        sql: "SELECT r.a FROM l JOIN r ON l.b = r.a JOIN (VALUES ('a'), ('b'), (NULL)) k(c) ON \
              k.c IS NOT DISTINCT FROM l.c ORDER BY 1",
        plain: Gives(Rows("1; NULL")),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "range_ordering",
        files: &["src/optimizer/workarounds/range_ordering.rs"],
        defect: "The ordering of `range()` lets the optimizer drop a sort above a join that does \
                 not keep that ordering.",
        options: &[("datafusion.execution.target_partitions", "1")],
        sql: "SELECT value, m FROM (VALUES (2, 'a')) u(k, m) RIGHT JOIN range(4) t ON t.value = \
              u.k ORDER BY value",
        plain: Gives(Rows("2 a; 0 NULL; 1 NULL; 3 NULL")),
        right: Rows("0 NULL; 1 NULL; 2 a; 3 NULL"),
        ..DEFAULT
    },
    Workaround {
        name: "unwrap_lossy_cast",
        files: &["src/optimizer/workarounds/unwrap_lossy_cast.rs"],
        defect: "`CAST(price AS INT) = 2` is simplified to `price = 2.00`, which loses the row \
                 with 2.40.",
        setup: &["CREATE TABLE prices AS SELECT p::DECIMAL(5, 2) AS price FROM (VALUES (2.00), \
             (2.40)) t(p)"],
        sql: "SELECT count(*) FROM prices WHERE CAST(price AS INT) = 2",
        plain: Gives(Rows("1")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "window_string_view",
        files: &["src/optimizer/workarounds/window_string_view.rs"],
        defect: "A streaming window keeps the string view buffers of all earlier batches of a \
                 partition.",
        sql: "SELECT max(previous) FROM (SELECT lag(s) OVER (ORDER BY value) AS previous FROM \
              (SELECT value, arrow_cast('row ' || value, 'Utf8View') AS s FROM range(3)))",
        plain: Probe(probes::window_retains_string_buffers),
        right: Rows("row 1"),
        ..DEFAULT
    },
    Workaround {
        name: "window_top_n",
        files: &["src/optimizer/physical/partitioned_top_n.rs"],
        defect: "`WindowTopN`, which is off by default, drops rows that another function of the \
                 same window reads.",
        options: &[("datafusion.optimizer.enable_window_topn", "true")],
        sql: "SELECT * FROM (SELECT g, v, row_number() OVER (PARTITION BY g ORDER BY v) AS n, \
              lead(v) OVER (PARTITION BY g ORDER BY v) AS next FROM (VALUES (1, 5), (1, 7)) t(g, \
              v)) WHERE n <= 1",
        plain: Gives(Rows("1 5 1 NULL")),
        right: Rows("1 5 1 7"),
        ..DEFAULT
    },
    Workaround {
        name: "unmet_distribution",
        files: &[
            "src/optimizer/workarounds/unmet_distribution.rs",
            "src/engine/planner/physical.rs",
        ],
        defect: "Where a partition key turns out to be constant, the physical plan can fail its \
                 own sanity check; swath then uses one partition.",
        plain: ByHand {
            version: "55.3.0",
            how: "no reproducing statement is known; disable the retry with one partition, run \
                  the SQL fuzzer, and look for `is not partitioned as it requires`",
        },
        ..DEFAULT
    },
    Workaround {
        name: "unmet_ordering",
        files: &["src/optimizer/workarounds/unmet_ordering.rs"],
        defect: "A sort key that a filter makes constant is dropped, and then missed by the sanity \
                 check, if a join has a projection.",
        setup: &[
            "COPY (SELECT value AS i, value AS j, 'a' AS s FROM range(100)) TO '{dir}/x.parquet'",
        ],
        sql: "SELECT max(k) OVER (PARTITION BY n ORDER BY k) FROM (SELECT lower(t.s) k, sum(t.i) n \
              FROM '{dir}/x.parquet' t JOIN '{dir}/x.parquet' u USING (j) GROUP BY 1) WHERE k = 'a'",
        plain: ByHand { version: "55.3.0", how: "remove the rule and run this statement" },
        right: Rows("a"),
        ..DEFAULT
    },
    Workaround {
        name: "aggregate_schema_check",
        files: &["src/engine/runtime/config.rs"],
        defect: "The logical and physical plans disagree on nullability above an outer join, and \
                 the physical planner rejects the aggregate.",
        setup: &[
            "CREATE VIEW l AS SELECT * FROM (VALUES (1), (2), (3), (4), (5), (6), (7), (8)) \
             t(id)",
            "CREATE VIEW r AS SELECT * FROM (VALUES (2, 'x', 20), (3, 'y', 30), (5, 'x', NULL), \
             (6, 'y', 60), (8, 'x', 80)) t(id, kind, n)",
        ],
        sql: "SELECT CASE WHEN r.n >= l.id THEN r.n * 1e0 ELSE 0.0 END FROM l FULL JOIN r ON \
              l.id = r.id WHERE r.kind IS NULL OR r.n > 50 INTERSECT SELECT n * 1e0 FROM r UNION \
              ALL SELECT 0.0 ORDER BY 1",
        plain: Gives(Error(&["Physical input schema should be the same"])),
        right: Rows("0.0; 60.0; 80.0"),
        ..DEFAULT
    },
    Workaround {
        name: "correlated_aggregate",
        files: &["src/optimizer/analyzer/decorrelate/mod.rs"],
        defect: "Decorrelation loses the row that an aggregate without keys returns for an empty \
                 input.",
        sql: "SELECT id FROM (VALUES (1), (2)) c(id) WHERE EXISTS (SELECT max(a) FROM (VALUES \
              (1, 10)) o(cid, a) WHERE o.cid = c.id) ORDER BY id",
        plain: Gives(Rows("1")),
        right: Rows("1; 2"),
        ..DEFAULT
    },
    Workaround {
        name: "negative_zero",
        files: &["src/optimizer/analyzer/comparison_keys/mod.rs"],
        defect: "`count(DISTINCT x)`, `nullif`, IN lists and windows tell -0.0 from 0.0, \
                 although `=` does not.",
        sql: "SELECT count(DISTINCT x), count(DISTINCT n) FROM (VALUES ('0'::DOUBLE, 1), \
              ('-0'::DOUBLE, 2)) t(x, n)",
        plain: Gives(Rows("2 2")),
        right: Rows("1 2"),
        ..DEFAULT
    },
    Workaround {
        name: "interval_comparison",
        files: &["src/optimizer/analyzer/comparison_keys/mod.rs"],
        defect: "Intervals are compared field by field instead of by their length.",
        sql: "SELECT INTERVAL '25 hours' > INTERVAL '1 day'",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "nested_comparison",
        files: &["src/optimizer/analyzer/comparison_keys/mod.rs"],
        defect: "Comparisons of lists and structs put NULL first, whereas ORDER BY puts it last.",
        sql: "SELECT [1, NULL] < [1, 2]",
        plain: Gives(Rows("true")),
        right: Rows("false"),
        ..DEFAULT
    },
    Workaround {
        name: "coerced_grouping_set_key",
        files: &["src/optimizer/workarounds/grouping_set_names.rs"],
        defect: "When type coercion renames a key of grouping sets, the alias that restores the \
                 name goes on the sets as a whole.",
        sql: "SELECT d + 30 FROM (VALUES (DATE '2024-01-01')) t(d) GROUP BY ROLLUP (d + 30) \
              ORDER BY 1",
        plain: Gives(Error(&["No field named"])),
        right: Rows("2024-01-31; NULL"),
        ..DEFAULT
    },
    Workaround {
        name: "wide_aggregate_planning",
        files: &["src/optimizer/logical/common_subplan.rs"],
        defect: "Planning is very slow above an aggregate without keys that has hundreds of \
                 results, because each one is tracked as a constant.",
        plain: ByHand {
            version: "55.3.0",
            how: "time SUMMARIZE over 70 columns with `common_subplan::is_wide` returning false",
        },
        ..DEFAULT
    },
    Workaround {
        name: "sort_spill_needs_memory",
        files: &["src/exec/external_sort/mod.rs"],
        defect: "A sort asks for more memory in order to spill, and fails when rows are long or \
                 other operators hold the pool.",
        plain: ByHand {
            version: "55.3.0",
            how: "run the tests with a memory limit on DataFusion's `SortExec` instead of the \
                  external sort",
        },
        ..DEFAULT
    },
];
