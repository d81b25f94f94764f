//! Registry entries for the conditional functions, in alphabetical order.

use crate::registry::Property::{ComparesArguments, EquatesArguments, UnifiesArguments};
use crate::registry::{Entry, function};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("coalesce(value, ...)", "Returns the first argument that is not NULL.",
        "SELECT coalesce(NULL, 2, 3)")
        .properties(&[UnifiesArguments]),
    function("greatest(value, ...)", "Returns the largest argument, skipping NULLs.",
        "SELECT greatest(1, NULL, 3)")
        .properties(&[ComparesArguments, UnifiesArguments]),
    function("if(condition, a, b)", "Returns a if the condition is true, and otherwise b.",
        "SELECT if(2 > 1, 'yes', 'no')")
        .aliases(&["iff"]),
    function("least(value, ...)", "Returns the smallest argument, skipping NULLs.",
        "SELECT least(1, NULL, 3)")
        .properties(&[ComparesArguments, UnifiesArguments]),
    function("nullif(a, b)", "Returns NULL if a equals b, and otherwise a.",
        "SELECT nullif('n/a', 'n/a')")
        .properties(&[EquatesArguments, UnifiesArguments]),
    function("nvl(value, fallback)", "Returns the value, or the fallback if it is NULL.",
        "SELECT nvl(NULL, 0)")
        .aliases(&["ifnull"])
        .properties(&[UnifiesArguments]),
    function("nvl2(value, a, b)", "Returns a if the value is not NULL, and otherwise b.",
        "SELECT nvl2(NULL, 'set', 'missing')"),
    function("switch([key, ] MAP {case: value, ...} [, default])",
        "Returns the value of the first case that equals the key or, without a key, is true.",
        "SELECT switch(2, MAP {1: 'one', 2: 'two'}, 'many')"),
    function("try(expression)", "Returns NULL for the rows in which an expression fails.",
        "SELECT try(CAST('abc' AS INTEGER))"),
];
