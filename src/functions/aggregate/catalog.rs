//! Registry entries for the aggregate functions, in alphabetical order.

use crate::registry::Property::{
    CollectsValues, ComparesArguments, Holistic, IgnoresNanBits, KeepsCanonicalNan, ListsArguments,
    OrderInsensitive, OrderSensitive, PicksItem, PicksValue, Quantile, SortsItems, Superlinear,
};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("any_value(x)", "Returns the first value that is not NULL.",
        "SELECT any_value(x) FROM (VALUES (NULL), (2)) t(x)")
        .aliases(&["arbitrary"])
        .properties(&[OrderSensitive, KeepsCanonicalNan]),
    function("approx_distinct(x)",
        "Estimates the number of distinct values with HyperLogLog; over a window with ORDER BY or \
         a frame, the count is exact.",
        "SELECT approx_distinct(x) FROM range(1, 5) t(x)")
        .aliases(&["approx_count_distinct"])
        .properties(&[OrderInsensitive]),
    function("approx_median(x)", "Estimates the median with a t-digest.",
        "SELECT approx_median(x) FROM range(1, 5) t(x)"),
    function("approx_percentile_cont(fraction [, centroids]) WITHIN GROUP (ORDER BY x)",
        "Estimates a percentile with a t-digest.",
        "SELECT approx_percentile_cont(0.5) WITHIN GROUP (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[Superlinear]),
    function("approx_percentile_cont_with_weight(weight, fraction [, centroids]) WITHIN GROUP \
              (ORDER BY x)",
        "Estimates a weighted percentile with a t-digest.",
        "SELECT approx_percentile_cont_with_weight(1, 0.5) WITHIN GROUP (ORDER BY x) FROM \
         range(1, 5) t(x)")
        .properties(&[Superlinear]),
    function("approx_quantile(x, fraction)",
        "Estimates a quantile with a t-digest; a list of fractions gives a list.",
        "SELECT approx_quantile(x, 0.5) FROM range(1, 5) t(x)")
        .properties(&[Quantile]),
    function("approx_top_k(x, k)", "Lists the k most frequent values, the most frequent first.",
        "SELECT approx_top_k(x, 1) FROM (VALUES (1), (2), (2)) t(x)")
        .properties(&[Superlinear]),
    // An ORDER BY in the call breaks ties.
    function("arg_max(value, key [, n])",
        "Returns the value in the row with the largest key, or a list for the n largest, skipping \
         NULLs.",
        "SELECT arg_max(k, v) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)")
        .aliases(&["max_by"])
        .properties(&[KeepsCanonicalNan]),
    function("arg_max_null(value, key)",
        "Returns the value in the row with the largest key, even if that value is NULL.",
        "SELECT arg_max_null(k, v) FROM (VALUES ('a', 1), (NULL, 2)) t(k, v)"),
    function("arg_max_nulls_last(value, key [, n])",
        "Works like arg_max, but keeps NULL values and ranks NULL keys last.",
        "SELECT arg_max_nulls_last(k, v, 2) FROM (VALUES ('a', 1), (NULL, 2)) t(k, v)"),
    function("arg_min(value, key [, n])",
        "Returns the value in the row with the smallest key, or a list for the n smallest, \
         skipping NULLs.",
        "SELECT arg_min(k, v) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)")
        .aliases(&["min_by"])
        .properties(&[KeepsCanonicalNan]),
    function("arg_min_null(value, key)",
        "Returns the value in the row with the smallest key, even if that value is NULL.",
        "SELECT arg_min_null(k, v) FROM (VALUES ('a', 1), (NULL, 2)) t(k, v)"),
    function("arg_min_nulls_last(value, key [, n])",
        "Works like arg_min, but keeps NULL values and ranks NULL keys last.",
        "SELECT arg_min_nulls_last(k, v, 2) FROM (VALUES ('a', 1), (NULL, 2)) t(k, v)"),
    function("argmax(value, key)", "Works like arg_max with two arguments.",
        "SELECT argmax(k, v) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)"),
    function("argmin(value, key)", "Works like arg_min with two arguments.",
        "SELECT argmin(k, v) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)"),
    function("array_agg(x [ORDER BY key])", "Collects the values, including NULLs, into a list.",
        "SELECT array_agg(x ORDER BY x DESC) FROM range(1, 5) t(x)")
        .aliases(&["list"])
        .properties(&[ListsArguments, OrderSensitive, CollectsValues]),
    function("avg(x)", "Returns the arithmetic mean.", "SELECT avg(x) FROM range(1, 5) t(x)")
        .aliases(&["mean"])
        .properties(&[OrderInsensitive, IgnoresNanBits, KeepsCanonicalNan]),
    function("bit_and(x)", "Returns the bitwise AND of all values.",
        "SELECT bit_and(x) FROM (VALUES (6), (3)) t(x)")
        .properties(&[OrderInsensitive]),
    function("bit_or(x)", "Returns the bitwise OR of all values.",
        "SELECT bit_or(x) FROM (VALUES (6), (3)) t(x)")
        .properties(&[OrderInsensitive]),
    function("bit_xor(x)", "Returns the bitwise exclusive OR of all values.",
        "SELECT bit_xor(x) FROM (VALUES (6), (3)) t(x)")
        .properties(&[OrderInsensitive]),
    function("bool_and(condition)",
        "Tests whether a condition is true in every row, skipping NULLs.",
        "SELECT bool_and(x > 1) FROM range(1, 5) t(x)")
        .properties(&[OrderInsensitive]),
    function("bool_or(condition)", "Tests whether a condition is true in any row.",
        "SELECT bool_or(x > 1) FROM range(1, 5) t(x)")
        .properties(&[OrderInsensitive]),
    function("corr(y, x)", "Returns the Pearson correlation coefficient.",
        "SELECT round(corr(y, x), 6) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)")
        .properties(&[OrderInsensitive]),
    function("count(x) or count(*)", "Counts the values that are not NULL, or all rows.",
        "SELECT count(x), count(*) FROM (VALUES (1), (NULL)) t(x)")
        .properties(&[OrderInsensitive]),
    function("count_if(condition)", "Counts the rows in which a condition is true.",
        "SELECT count_if(x > 1) FROM range(1, 5) t(x)")
        .aliases(&["countif"]),
    function("count_star()", "Counts all rows; the same as count(*).",
        "SELECT count_star() FROM range(3)"),
    function("covar_pop(y, x)", "Returns the population covariance.",
        "SELECT covar_pop(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)")
        .properties(&[OrderInsensitive]),
    function("covar_samp(y, x)", "Returns the sample covariance.",
        "SELECT covar_samp(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)")
        .aliases(&["covar"])
        .properties(&[OrderInsensitive]),
    function("distribution(x)", "Draws a histogram of the values as a row of small bars.",
        "SELECT distribution(x) FROM range(100) t(x)"),
    function("entropy(x)", "Returns the Shannon entropy of the values in bits.",
        "SELECT entropy(x) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[Holistic]),
    function("favg(x)", "Returns the mean as DOUBLE, compensating for rounding errors.",
        "SELECT favg(0.1) FROM range(10)"),
    function("first(x [ORDER BY key])", "Returns the first value, even if it is NULL.",
        "SELECT first(x ORDER BY x DESC) FROM range(1, 5) t(x)"),
    function("fsum(x)", "Adds up the values as DOUBLE, compensating for rounding errors.",
        "SELECT fsum(0.1) FROM range(10)")
        .aliases(&["kahan_sum", "sumkahan"]),
    function("geomean(x)", "Returns the geometric mean.",
        "SELECT geomean(x) FROM (VALUES (2), (8)) t(x)")
        .aliases(&["geometric_mean"]),
    function("grouping(column, ...)",
        "Returns a bit mask with a 1 for each column that the current grouping set omits.",
        "SELECT x, grouping(x) FROM range(2) t(x) GROUP BY ROLLUP (x) ORDER BY x"),
    function("grouping_id(column, ...)", "The same as grouping.",
        "SELECT x, grouping_id(x) FROM range(2) t(x) GROUP BY ROLLUP (x) ORDER BY x"),
    function("histogram(x [, bins])",
        "Returns a map from each distinct value, or from the inclusive upper bound of each bin, \
         to its count.",
        "SELECT histogram(x), histogram(x, [2, 10]) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[Holistic, SortsItems]),
    function("histogram_exact(x, values)",
        "Returns a map from each listed value to its count; a last entry counts all others.",
        "SELECT histogram_exact(x, [1, 3]) FROM (VALUES (1), (2), (4), (9)) t(x)"),
    function("kurtosis(x)", "Returns the excess kurtosis, corrected for the sample size.",
        "SELECT kurtosis(x) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[OrderInsensitive]),
    function("kurtosis_pop(x)", "Returns the excess kurtosis of a population.",
        "SELECT kurtosis_pop(x) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[OrderInsensitive]),
    function("last(x [ORDER BY key])", "Returns the last value, even if it is NULL.",
        "SELECT last(x ORDER BY x DESC) FROM range(1, 5) t(x)"),
    function("listagg(x [, separator])",
        "Joins the strings with a separator, which is empty by default.",
        "SELECT listagg(k ORDER BY k) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)")
        .properties(&[CollectsValues]),
    function("lttb(x, y, n ORDER BY x)",
        "Reduces a series to at most n points that keep its shape \
         (Largest-Triangle-Three-Buckets).",
        "SELECT lttb(x, x * x, 3 ORDER BY x) FROM range(10) t(x)")
        .properties(&[Superlinear, OrderSensitive]),
    function("mad(x)",
        "Returns the median absolute deviation from the median; for dates and times it is an \
         interval.",
        "SELECT mad(x) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[Holistic]),
    function("max(x [, n])", "Returns the largest value, or a list of the n largest.",
        "SELECT max(x), max(x, 2) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, ComparesArguments, OrderInsensitive, KeepsCanonicalNan]),
    function("median(x)",
        "Returns the middle value, or the mean of the two middle numbers, times or intervals; the \
         mean of DECIMAL values is truncated to their scale.",
        "SELECT median(x) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, ComparesArguments, Holistic]),
    function("min(x [, n])", "Returns the smallest value, or a list of the n smallest.",
        "SELECT min(x), min(x, 2) FROM range(1, 5) t(x)")
        .properties(&[PicksValue, ComparesArguments, OrderInsensitive, KeepsCanonicalNan]),
    function("mode(x [ORDER BY key])",
        "Returns the most frequent value; of several, the first in the order, or else the smallest.",
        "SELECT mode(x) FROM (VALUES (1), (2), (2)) t(x)")
        .properties(&[PicksValue, SortsItems, Holistic, KeepsCanonicalNan]),
    function("percentile_cont(fraction) WITHIN GROUP (ORDER BY x)",
        "Returns an exact percentile, interpolating between adjacent values.",
        "SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[Holistic, Quantile]),
    function("percentile_disc(fraction) WITHIN GROUP (ORDER BY x)",
        "Returns the first value at or beyond a fraction of the sorted values.",
        "SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY x) FROM range(1, 5) t(x)")
        .properties(&[Quantile, KeepsCanonicalNan]),
    function("product(x)", "Multiplies the values as DOUBLE.",
        "SELECT product(x) FROM range(1, 5) t(x)"),
    function("quantile_cont(x, fraction)",
        "Returns an exact quantile, interpolating between adjacent values; a list of fractions \
         gives a list.",
        "SELECT quantile_cont(x, [0.25, 0.5]) FROM range(1, 5) t(x)")
        .properties(&[Quantile]),
    function("quantile_disc(x, fraction)",
        "Returns the first value at or beyond a fraction of the sorted values; a list of \
         fractions gives a list.",
        "SELECT quantile_disc(x, 0.5) FROM range(1, 5) t(x)")
        .aliases(&["quantile"])
        .properties(&[Quantile]),
    function("regr_avgx(y, x)",
        "Returns the mean of x over the rows in which neither argument is NULL.",
        "SELECT regr_avgx(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_avgy(y, x)",
        "Returns the mean of y over the rows in which neither argument is NULL.",
        "SELECT regr_avgy(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_count(y, x)", "Counts the rows in which neither argument is NULL.",
        "SELECT regr_count(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_intercept(y, x)", "Returns the y-intercept of the least-squares line.",
        "SELECT regr_intercept(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_r2(y, x)", "Returns the coefficient of determination of the least-squares line.",
        "SELECT regr_r2(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_slope(y, x)", "Returns the slope of the least-squares line.",
        "SELECT regr_slope(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)")
        .properties(&[OrderInsensitive]),
    function("regr_sxx(y, x)", "Sums the squared deviations of x from its mean.",
        "SELECT regr_sxx(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_sxy(y, x)", "Sums the products of the deviations of x and y from their means.",
        "SELECT regr_sxy(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("regr_syy(y, x)", "Sums the squared deviations of y from its mean.",
        "SELECT regr_syy(y, x) FROM (VALUES (1, 3), (2, 5), (3, 7)) t(x, y)"),
    function("reservoir_quantile(x, fraction [, sample_size])",
        "Returns the lower neighbor of a quantile; it uses all values, whatever the sample size.",
        "SELECT reservoir_quantile(x, 0.5) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[Superlinear, Quantile]),
    function("sem(x)",
        "Returns the standard error of the mean, from the population standard deviation.",
        "SELECT sem(x) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[OrderInsensitive]),
    // A NaN gives NaN, also in `kurtosis`. DuckDB fails.
    function("skewness(x)", "Returns the skewness, corrected for the sample size.",
        "SELECT skewness(x) FROM (VALUES (1), (2), (4), (9)) t(x)")
        .properties(&[OrderInsensitive]),
    function("stddev(x)", "Returns the sample standard deviation.",
        "SELECT stddev(x) FROM range(1, 5) t(x)")
        .aliases(&["stddev_samp"])
        .properties(&[OrderInsensitive]),
    function("stddev_pop(x)", "Returns the population standard deviation.",
        "SELECT stddev_pop(x) FROM range(1, 5) t(x)")
        .properties(&[OrderInsensitive]),
    function("string_agg(x [, separator] [ORDER BY key])",
        "Joins the strings with a separator, which is a comma by default, skipping NULLs.",
        "SELECT string_agg(k, '-' ORDER BY k) FROM (VALUES ('a', 1), ('b', 2)) t(k, v)")
        .aliases(&["group_concat"])
        .properties(&[OrderSensitive, CollectsValues]),
    function("sum(x)", "Adds up the values; the result is NULL if there are none.",
        "SELECT sum(x) FROM range(1, 5) t(x)")
        .properties(&[OrderInsensitive, IgnoresNanBits, KeepsCanonicalNan]),
    function("var(x)", "Returns the sample variance.", "SELECT var(x) FROM range(1, 5) t(x)")
        .aliases(&["var_samp", "var_sample", "variance"])
        .properties(&[OrderInsensitive]),
    function("var_pop(x)", "Returns the population variance.",
        "SELECT var_pop(x) FROM range(1, 5) t(x)")
        .aliases(&["var_population"])
        .properties(&[OrderInsensitive]),
    function("weighted_avg(x, weight)", "Returns the weighted mean.",
        "SELECT weighted_avg(x, w) FROM (VALUES (10, 3), (20, 1)) t(x, w)")
        .aliases(&["wavg"]),
    unlisted("swath_first_mode").properties(&[PicksItem]),
    unlisted("swath_frame_quantile"),
    unlisted("swath_product").properties(&[OrderInsensitive]),
    unlisted("swath_quantiles").properties(&[Holistic]),
    unlisted("swath_list_head").properties(&[OrderSensitive]),
    unlisted("swath_quantile_disc").properties(&[PicksItem, SortsItems]),
    unlisted("swath_quantile_lower").properties(&[PicksItem, SortsItems]),
];
