//! Registry entries for the window functions, in alphabetical order.

use crate::registry::Property::{KeepsCanonicalNan, OrderSensitive, PicksValue};
use crate::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("cume_dist()",
        "Returns the fraction of the rows of the partition that sort before or tie with this row.",
        "SELECT x, cume_dist() OVER (ORDER BY x) FROM (VALUES (1), (1), (2)) t(x)"),
    function("dense_rank()", "Returns the rank of the row, with no gaps after ties.",
        "SELECT x, dense_rank() OVER (ORDER BY x) FROM (VALUES (1), (1), (2)) t(x)")
        .aliases(&["rank_dense"]),
    function("fill(x)", "Replaces NULLs by linear interpolation over the ORDER BY key.",
        "SELECT k, fill(x) OVER (ORDER BY k) FROM (VALUES (1, 10), (2, NULL), (3, 30)) t(k, x)"),
    function("first_value(x)",
        "Returns the value in the first row of the frame; it is also an aggregate.",
        "SELECT x, first_value(x) OVER (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, OrderSensitive, KeepsCanonicalNan]),
    // The value and the default get their common type, so structs have the fields of both. DuckDB
    // keeps the type of the value.
    function("lag(x [, offset [, default]])",
        "Returns the value offset rows (default 1) before this row in the partition.",
        "SELECT x, lag(x) OVER (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, OrderSensitive, KeepsCanonicalNan]),
    function("last_value(x)",
        "Returns the value in the last row of the frame; it is also an aggregate.",
        "SELECT x, last_value(x) OVER (ORDER BY x ROWS BETWEEN CURRENT ROW AND 1 FOLLOWING) FROM \
         range(1, 5) t(x)")
        .properties(&[PicksValue, OrderSensitive, KeepsCanonicalNan]),
    function("lead(x [, offset [, default]])",
        "Returns the value offset rows (default 1) after this row in the partition.",
        "SELECT x, lead(x, 1, 0) OVER (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, OrderSensitive, KeepsCanonicalNan]),
    function("nth_value(x, n)",
        "Returns the value in the nth row of the frame; it is also an aggregate.",
        "SELECT x, nth_value(x, 2) OVER (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, OrderSensitive, KeepsCanonicalNan]),
    function("ntile(n)",
        "Divides the partition into n buckets of nearly equal size and returns the bucket number, \
         from 1.",
        "SELECT x, ntile(2) OVER (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[OrderSensitive]),
    function("percent_rank()", "Returns the rank of the row, scaled to the range 0 to 1.",
        "SELECT x, percent_rank() OVER (ORDER BY x) FROM (VALUES (1), (1), (2)) t(x)"),
    function("rank()", "Returns the rank of the row, with gaps after ties.",
        "SELECT x, rank() OVER (ORDER BY x) FROM (VALUES (1), (1), (2)) t(x)"),
    function("row_number()", "Numbers the rows of the partition, from 1.",
        "SELECT x, row_number() OVER (ORDER BY x DESC) FROM range(1, 5) t(x)")
        .properties(&[OrderSensitive]),
];
