//! Defects of DataFusion's built-in functions.

use super::super::Outcome::{Error, Rows};
use super::super::Symptom::{Gives, Probe};
use super::super::{Workaround, probes};
use super::DEFAULT;

pub(super) const CASES: &[Workaround] = &[
    Workaround {
        name: "grouped_float_min_max",
        files: &["src/functions/aggregate/min_max.rs"],
        defect: "Grouped `min` and `max` of floats start from the largest finite value and \
                 ignore NaN.",
        sql: "SELECT max(x) FROM (VALUES (1, '-inf'::DOUBLE)) t(g, x) GROUP BY g",
        plain: Gives(Rows("-1.7976931348623157e308")),
        right: Rows("-inf"),
        ..DEFAULT
    },
    Workaround {
        name: "null_struct_fields",
        files: &[
            "src/optimizer/workarounds/null_struct_fields.rs",
            "src/functions/struct_map/field.rs",
        ],
        defect: "A field of a NULL struct is whatever value its child array holds.",
        sql: "SELECT count(nullif({a: x}, {a: 1})['a']) FROM range(2) t(x)",
        plain: Gives(Rows("2")),
        right: Rows("1"),
        ..DEFAULT
    },
    Workaround {
        name: "split_part_overlap",
        files: &["src/functions/string/split_part.rs"],
        defect: "`split_part` with a negative position splits elsewhere if separators overlap.",
        sql: "SELECT split_part('10001', '00', -1) || split_part('10001', '00', -3) || split_part('10001', '00', -2)",
        plain: Gives(Rows("110")),
        right: Rows("011"),
        ..DEFAULT
    },
    Workaround {
        name: "pad_negative_length",
        files: &["src/functions/string/pad.rs"],
        defect: "`lpad` and `rpad` panic if a column of lengths has a negative one.",
        sql: "SELECT length(lpad('ab', n)) FROM (VALUES (-1), (3)) t(n) ORDER BY n",
        plain: Gives(Error(&["capacity overflow"])),
        right: Rows("0; 3"),
        ..DEFAULT
    },
    Workaround {
        name: "list_field_names",
        files: &["src/sql/binder/expr/arguments.rs"],
        defect: "`array_repeat`, `array_add` and others fail on lists whose field is not named `item`.",
        sql: "SELECT array_repeat(arrow_cast([i], 'List(Int64, field: ''element'')'), 2) FROM range(1) t(i)",
        plain: Gives(Error(&["expected data type"])),
        right: Rows("[[0], [0]]"),
        ..DEFAULT
    },
    Workaround {
        name: "map_key_type",
        files: &["src/optimizer/workarounds/map_key_type.rs"],
        defect: "A map lookup fails if the literal has another type than the keys.",
        sql: "SELECT m[1] FROM (SELECT map([x::INT], [2]) AS m FROM range(1, 2) t(x))",
        plain: Gives(Error(&["Int32"])),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "array_agg_string_buffers",
        files: &["src/functions/aggregate/grouped/retained_strings.rs"],
        defect: "The size of a grouped `array_agg` omits the buffers of the string views that it \
                 retains.",
        plain: Probe(probes::array_agg_size_omits_string_buffers),
        ..DEFAULT
    },
    Workaround {
        name: "grouped_struct_min_max",
        files: &["src/functions/aggregate/min_max.rs"],
        defect: "The grouped accumulator for `min` and `max` of structs panics when it has no \
                 groups, as in an empty partition of our hash aggregate.",
        sql: "SELECT max(struct(x, id)) FROM (VALUES (1, 'a'), (3, 'c')) t(id, x) GROUP BY id % \
              2",
        plain: Probe(probes::struct_max_panics_without_groups),
        right: Rows("{c0: c, c1: 3}"),
        ..DEFAULT
    },
    Workaround {
        name: "string_agg_orders",
        files: &["src/functions/aggregate/string_agg.rs"],
        defect: "Two `string_agg` calls with different orders are rejected.",
        sql: "SELECT string_agg(a, ',' ORDER BY a), string_agg(a, ',' ORDER BY b) FROM (VALUES \
              ('x', 2), ('y', 1)) t(a, b)",
        plain: Gives(Error(&["onflicting ordering"])),
        right: Rows("x,y y,x"),
        ..DEFAULT
    },
    Workaround {
        name: "percentile_precision",
        files: &["src/functions/aggregate/percentile.rs"],
        defect: "`percentile_cont` truncates the interpolation weight to six digits.",
        sql: "SELECT percentile_cont(0.3) WITHIN GROUP (ORDER BY x) FROM (VALUES (10), (20), \
              (30), (40)) t(x)",
        plain: Gives(Rows("18.99999")),
        right: Rows("19.0"),
        ..DEFAULT
    },
    Workaround {
        name: "has_all_null_list",
        files: &["src/functions/list/set_ops.rs"],
        defect: "`array_has_all` is true for a NULL list if no list in the batch has an element.",
        sql: "SELECT array_has_all(a, b) IS NULL FROM (VALUES ([1], NULL::BIGINT[])) t(a, b)",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "map_computed_key",
        files: &["src/functions/struct_map/lookup.rs"],
        defect: "A map subscript must be a constant, and panics if it is a list.",
        sql: "SELECT map([1, 2], [7, 8])[k] FROM (VALUES (2)) t(k)",
        plain: Gives(Error(&["scalars"])),
        right: Rows("8"),
        ..DEFAULT
    },
    Workaround {
        name: "position_of_null_list",
        files: &["src/optimizer/analyzer/comparison_keys/expressions.rs"],
        defect: "`array_position` does not find NULL in a list of lists.",
        sql: "SELECT array_position([[1], NULL], NULL) IS NULL",
        plain: Gives(Rows("true")),
        right: Rows("false"),
        ..DEFAULT
    },
    Workaround {
        name: "lag_null_offset",
        files: &["src/sql/desugar/expr/workarounds.rs"],
        defect: "`lag` and `lead` take a NULL offset for 0.",
        sql: "SELECT lag(x, NULL) OVER () IS NULL FROM (VALUES (1)) t(x)",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "ignored_distinct",
        files: &["src/functions/aggregate/distinct_rows.rs"],
        defect: "`bit_xor` and `approx_percentile_cont` ignore DISTINCT.",
        sql: "SELECT approx_percentile_cont(DISTINCT x, 0.5) = 1 FROM (VALUES (1), (1), (1), (1), (5), (9)) t(x)",
        plain: Gives(Rows("true")),
        right: Rows("false"),
        ..DEFAULT
    },
    Workaround {
        name: "interval_milliseconds",
        files: &["src/optimizer/analyzer/interval_extract.rs"],
        defect: "The milliseconds of an interval lack the fraction of its second.",
        sql: "SELECT extract(millisecond FROM INTERVAL '2.5 seconds')",
        plain: Gives(Rows("2000")),
        right: Rows("2500"),
        ..DEFAULT
    },
    Workaround {
        name: "struct_min_null_field",
        files: &["src/optimizer/analyzer/comparison_keys/mod.rs"],
        defect: "`min` and `max` of structs skip NULL fields when they compare.",
        sql: "SELECT get_field(min(s), 'k') IS NULL FROM (VALUES ({'k': NULL::BIGINT}), ({'k': 1})) t(s)",
        plain: Gives(Rows("true")),
        right: Rows("false"),
        ..DEFAULT
    },
    Workaround {
        name: "regex_match_all",
        files: &["src/optimizer/workarounds/regex_match_all.rs"],
        defect: "A match of the pattern `.*` is false instead of NULL for a NULL string.",
        sql: "SELECT regexp_like(s, '.*') IS NULL FROM (VALUES (NULL::VARCHAR)) t(s)",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "regex_backslash",
        files: &["src/optimizer/workarounds/regex_match_all.rs"],
        defect: "A literal backslash in a regular expression becomes the escape character of LIKE.",
        sql: r"SELECT regexp_like(s, 'a\\b') FROM (VALUES ('ab')) t(s)",
        plain: Gives(Rows("true")),
        right: Rows("false"),
        ..DEFAULT
    },
    Workaround {
        name: "grouped_corr_cancellation",
        files: &["src/functions/aggregate/statistical.rs"],
        defect: "Grouped `corr` uses plain sums of squares, which cancel when values are large \
                 relative to their spread.",
        sql: "SELECT coalesce(abs(corr(1700000000000 + 3 * value, value) - 1) < 1e-9, false) \
              FROM range(1000) GROUP BY value % 2",
        plain: Gives(Rows("false; false")),
        right: Rows("true; true"),
        ..DEFAULT
    },
    Workaround {
        name: "range_frame_null_peers",
        files: &["src/exec/window/streaming.rs"],
        defect: "For a NULL key, a streamed RANGE frame that ends at `n PRECEDING` omits the \
                 peers in later batches.",
        options: &[
            ("datafusion.execution.batch_size", "2"),
            ("datafusion.execution.target_partitions", "1"),
        ],
        sql: "SELECT min(n) FROM (SELECT k, count(*) OVER (ORDER BY k NULLS FIRST \
              RANGE BETWEEN 2 PRECEDING AND 1 PRECEDING) AS n \
              FROM (VALUES (1), (NULL), (NULL), (NULL), (NULL)) t(k)) WHERE k IS NULL",
        plain: Gives(Rows("2")),
        right: Rows("4"),
        ..DEFAULT
    },
    Workaround {
        name: "sliding_variance",
        files: &["src/functions/window/sliding_aggregate.rs"],
        defect: "A sliding variance subtracts the rows that leave the frame, so it is wrong \
                 after a large value.",
        sql: "SELECT var_pop(x) OVER (ORDER BY i ROWS 1 PRECEDING) = 0.25 FROM (VALUES (1, \
              1e18), (2, 1e0), (3, 2e0), (4, 3e0)) t(i, x) ORDER BY i DESC LIMIT 1",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "regexp_match_optional_groups",
        files: &["src/functions/string/regexp_match.rs"],
        defect: "`regexp_match` omits a group that takes no part in the match.",
        sql: "SELECT array_length(regexp_match('b', '(a)?(b)'))",
        plain: Gives(Rows("1")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "sliding_bit_xor",
        files: &["src/functions/window/sliding_aggregate.rs"],
        defect: "A sliding `bit_xor` is 0 instead of NULL after the last value has left the frame.",
        sql: "SELECT bit_xor(x) OVER (ORDER BY i ROWS 1 PRECEDING) IS NULL FROM (VALUES (1, 5), \
              (2, NULL), (3, NULL)) t(i, x) ORDER BY i DESC LIMIT 1",
        plain: Gives(Rows("false")),
        right: Rows("true"),
        ..DEFAULT
    },
    Workaround {
        name: "reversed_array_agg",
        files: &["src/functions/window/sliding_aggregate.rs"],
        defect: "Next to a window with the opposite order, `array_agg` runs on reversed rows and \
                 returns a reversed list.",
        sql: "SELECT array_agg(v) OVER (ORDER BY v ROWS 2 PRECEDING), row_number() OVER (ORDER \
              BY v DESC) FROM (VALUES (1), (2)) t(v) ORDER BY v",
        plain: Gives(Rows("[1] 2; [2, 1] 1")),
        right: Rows("[1] 2; [1, 2] 1"),
        ..DEFAULT
    },
    Workaround {
        name: "date_range_last_step",
        files: &["src/functions/list/range.rs"],
        defect: "`range` of dates omits the last date if it is less than a whole step before the \
                 end.",
        sql: "SELECT range(DATE '2024-01-01', DATE '2024-02-15', INTERVAL '1 month')",
        plain: Gives(Rows("[2024-01-01]")),
        right: Rows("[2024-01-01, 2024-02-01]"),
        ..DEFAULT
    },
    Workaround {
        name: "round_result_type",
        files: &["src/functions/math/round.rs"],
        defect: "The type of `round(decimal, n)` changes during planning, so a CASE around it \
                 rounds its other branches too.",
        sql: "SELECT CASE WHEN b THEN round(d, 1) ELSE d END FROM (VALUES (true, \
              1.25::DECIMAL(5, 2)), (false, 2.75::DECIMAL(5, 2))) t(b, d)",
        plain: Gives(Rows("1.3; 2.8")),
        right: Rows("1.30; 2.75"),
        ..DEFAULT
    },
    Workaround {
        name: "trunc_of_integer",
        files: &["src/functions/math/round.rs"],
        defect: "`trunc` converts a BIGINT to floating point and loses digits.",
        sql: "SELECT trunc(9007199254740993)::BIGINT",
        plain: Gives(Rows("9007199254740992")),
        right: Rows("9007199254740993"),
        ..DEFAULT
    },
    Workaround {
        name: "to_timestamp_out_of_range",
        files: &["src/functions/datetime/to_timestamp.rs"],
        defect: "`to_timestamp` of a DOUBLE returns the year 2262 for values that are too large, \
                 and 1970 for NaN.",
        sql: "SELECT to_timestamp(1e30::DOUBLE)",
        plain: Gives(Rows("2262-04-11T23:47:16.854775807")),
        right: Error(&[]),
        ..DEFAULT
    },
    Workaround {
        name: "year_out_of_range",
        files: &["src/functions/datetime/date_part.rs"],
        defect: "Comparing the year of a timestamp with a year that its type cannot hold gives NULL.",
        sql: "SELECT count(*) FROM (VALUES (to_timestamp(0)), (to_timestamp(1))) v(t) \
              WHERE date_part('year', t) < 9999",
        plain: Gives(Rows("0")),
        right: Rows("2"),
        ..DEFAULT
    },
    Workaround {
        name: "daylight_saving_after_2099",
        dependency: "chrono-tz",
        files: &["src/common/zone.rs"],
        defect: "Time zones have no daylight saving transitions after 2099.",
        sql: "SELECT date_part('hour', arrow_cast(4149662400, 'Timestamp(s, \"America/Chicago\")'))",
        plain: Gives(Rows("6")),
        right: Rows("7"),
        ..DEFAULT
    },
    Workaround {
        name: "date_trunc_offset_seconds",
        files: &["src/functions/datetime/bucket.rs"],
        defect: "`date_trunc` to minutes ignores the seconds of a UTC offset.",
        sql: "SELECT date_part('second', date_trunc('minute', \
              arrow_cast(value, 'Timestamp(s, \"Africa/Monrovia\")'))) FROM range(1) t(value)",
        plain: Gives(Rows("30")),
        right: Rows("0"),
        ..DEFAULT
    },
    Workaround {
        name: "series_at_transition",
        files: &["src/functions/datetime/zoned_series.rs"],
        defect: "A series of instants ends at a local time that a clock change skips or repeats.",
        sql: "SELECT cardinality(range(arrow_cast(1709883000, 'Timestamp(s, \"America/New_York\")'), \
              arrow_cast(1710200000, 'Timestamp(s, \"America/New_York\")'), INTERVAL '1 day'))",
        plain: Gives(Rows("1")),
        right: Rows("4"),
        ..DEFAULT
    },
    Workaround {
        name: "regexp_replace_alternation",
        files: &["src/functions/string/regexp.rs"],
        defect: "The fast path of `regexp_replace` for anchored patterns misreads an alternation \
                 at the top level.",
        sql: "SELECT regexp_replace(s, '^(a)|b.*$', '\\1') FROM (VALUES ('axx'), ('c')) t(s)",
        plain: Gives(Rows("a; c")),
        right: Rows("axx; c"),
        ..DEFAULT
    },
];
