//! Registry entries for the list (array) functions, in alphabetical order.

use crate::registry::Parameter::{Item, List, Other};
use crate::registry::Property::{
    CombinesLists, ComparesArguments, Constructor, EquatesArguments, ListsArguments,
    NeedsDefaultListField, PicksItem, PicksValue, SearchesList, SortsItems, TakesLambda,
    UnifiesArguments,
};
use crate::registry::{Entry, function, unlisted};

#[rustfmt::skip]
pub(crate) static FUNCTIONS: &[Entry] = &[
    function("array_add(a, b)", "Adds two lists of numbers element by element.",
        "SELECT array_add([1, 2], [10, 20])")
        .aliases(&["list_add"]).properties(&[NeedsDefaultListField]),
    function("array_any_match(list, x -> condition)",
        "Tests whether any element satisfies a condition.",
        "SELECT array_any_match([1, 5], x -> x > 3)")
        .aliases(&["any_match", "list_any_match"])
        .properties(&[TakesLambda]),
    function("array_any_value(list)", "Returns the first element that is not NULL.",
        "SELECT array_any_value([NULL, 2, 3])")
        .aliases(&["list_any_value"]).properties(&[PicksItem]),
    function("array_append(list, element)", "Adds an element at the end.",
        "SELECT array_append([1, 2], 3)")
        .generic(&[List, Item])
        .aliases(&["array_push_back", "list_append", "list_push_back"]),
    function("array_avg(list)", "Returns the mean of the elements.", "SELECT array_avg([1, 2, 6])")
        .aliases(&["list_avg"]),
    function("array_bit_and(list)", "Returns the bitwise AND of the elements.",
        "SELECT array_bit_and([6, 3])")
        .aliases(&["list_bit_and"]),
    function("array_bit_or(list)", "Returns the bitwise OR of the elements.",
        "SELECT array_bit_or([6, 3])")
        .aliases(&["list_bit_or"]),
    function("array_bit_xor(list)", "Returns the bitwise exclusive OR of the elements.",
        "SELECT array_bit_xor([6, 3])")
        .aliases(&["list_bit_xor"]),
    function("array_bool_and(list)", "Tests whether all elements are true, skipping NULLs.",
        "SELECT array_bool_and([true, false])")
        .aliases(&["list_bool_and"]),
    function("array_bool_or(list)", "Tests whether any element is true.",
        "SELECT array_bool_or([true, false])")
        .aliases(&["list_bool_or"]),
    function("array_compact(list)", "Removes the NULL elements.",
        "SELECT array_compact([1, NULL, 2])")
        .aliases(&["list_compact"]).properties(&[PicksValue]),
    // Only NULL lists give NULL, as in PostgreSQL. DuckDB gives `[]`.
    function("array_concat(list, ...)", "Joins lists into one.",
        "SELECT array_concat([1], [2, 3])")
        .generic(&[List])
        .aliases(&["array_cat", "list_cat", "list_concat"])
        .properties(&[CombinesLists, NeedsDefaultListField]),
    function("array_cross_product(a, b)", "Returns the cross product of two vectors of length 3.",
        "SELECT array_cross_product([1, 0, 0], [0, 1, 0])"),
    function("array_dims(list)", "Returns the length of each dimension of a nested list.",
        "SELECT array_dims([[1, 2, 3], [4, 5, 6]])")
        .aliases(&["list_dims"]),
    function("array_distance(a, b)", "Returns the Euclidean distance between two vectors.",
        "SELECT array_distance([0, 0], [3, 4])")
        .aliases(&["list_distance"]),
    function("array_distinct(list)", "Removes duplicates and NULLs.",
        "SELECT array_distinct([1, 1, NULL, 2])")
        .aliases(&["list_distinct"]),
    function("array_element(list, index)",
        "Returns list[index]; indexes start at 1, and negative ones count from the end.",
        "SELECT array_element([10, 20, 30], -1)")
        .aliases(&["array_extract", "list_element", "list_extract"])
        .properties(&[PicksItem]),
    function("array_entropy(list)", "Returns the Shannon entropy of the elements in bits.",
        "SELECT array_entropy([1, 2, 4, 9])")
        .aliases(&["list_entropy"]),
    function("array_except(a, b)", "Returns the distinct elements of a that are not in b.",
        "SELECT array_except([1, 1, 2, 3], [2])")
        .generic(&[List])
        .aliases(&["list_except"])
        .properties(&[EquatesArguments, PicksValue]),
    function("array_filter(list, x -> condition)", "Keeps the elements that satisfy a condition.",
        "SELECT array_filter([1, 2, 3], x -> x > 1)")
        .aliases(&["filter", "list_filter"])
        .properties(&[PicksValue, TakesLambda]),
    function("array_first(list, x -> condition)",
        "Returns the first element that satisfies a condition.",
        "SELECT array_first([1, 2, 3], x -> x > 1)")
        .properties(&[PicksItem, TakesLambda]),
    function("array_has(list, element)", "Tests whether a list contains an element.",
        "SELECT array_has([1, 2], 2)")
        .generic(&[List, Item])
        .aliases(&["array_contains", "list_contains", "list_has"])
        .properties(&[EquatesArguments, SearchesList]),
    function("array_has_all(a, b)", "Tests whether a contains every non-NULL element of b.",
        "SELECT array_has_all([1, 2, 3], [3, 1])")
        .generic(&[List])
        .aliases(&["list_has_all"])
        .properties(&[EquatesArguments, SearchesList]),
    function("array_has_any(a, b)", "Tests whether two lists have a non-NULL element in common.",
        "SELECT array_has_any([1, 2], [2, 5])")
        .generic(&[List])
        .aliases(&["arrays_overlap", "list_has_any"])
        .properties(&[EquatesArguments, SearchesList]),
    function("array_histogram(list)", "Returns a map from each distinct element to its count.",
        "SELECT array_histogram([1, 2, 2])")
        .aliases(&["list_histogram"])
        .properties(&[SortsItems]),
    // A NULL list gives NULL. DuckDB gives `[]` if it is the second.
    function("array_intersect(a, b)", "Returns the distinct non-NULL elements of a that are in b.",
        "SELECT array_intersect([1, 2, 2], [2, 3])")
        .generic(&[List])
        .aliases(&["list_intersect"])
        .properties(&[EquatesArguments, PicksValue]),
    function("array_kurtosis(list)", "Returns the sample excess kurtosis of the elements.",
        "SELECT array_kurtosis([1, 2, 4, 9])")
        .aliases(&["list_kurtosis"]),
    function("array_kurtosis_pop(list)", "Returns the population excess kurtosis of the elements.",
        "SELECT array_kurtosis_pop([1, 2, 4, 9])")
        .aliases(&["list_kurtosis_pop"]),
    function("array_length(list [, dimension])",
        "Counts the elements of a list, or of one dimension of a nested list.",
        "SELECT array_length([1, NULL, 3])")
        .aliases(&["list_length"]),
    function("array_mad(list)", "Returns the median absolute deviation of the elements.",
        "SELECT array_mad([1, 2, 4, 9])")
        .aliases(&["list_mad"]),
    function("array_max(list)", "Returns the largest element.", "SELECT array_max([1, 3, 2])")
        .aliases(&["list_max"])
        .properties(&[SortsItems, PicksItem]),
    function("array_median(list)", "Returns the median of the elements.",
        "SELECT array_median([1, 2, 3, 10])")
        .aliases(&["list_median"])
        .properties(&[PicksItem, ComparesArguments]),
    function("array_min(list)", "Returns the smallest element.", "SELECT array_min([2, 1, 3])")
        .aliases(&["list_min"])
        .properties(&[SortsItems, PicksItem]),
    function("array_mode(list)", "Returns the most frequent element.",
        "SELECT array_mode([1, 2, 2])")
        .aliases(&["list_mode"])
        .properties(&[PicksItem]),
    function("array_ndims(list)", "Returns the nesting depth of a list.",
        "SELECT array_ndims([[1], [2]])")
        .aliases(&["list_ndims"]),
    function("array_normalize(list)", "Scales a vector to a Euclidean length of 1.",
        "SELECT array_normalize([3, 4])")
        .aliases(&["list_normalize"]).properties(&[NeedsDefaultListField]),
    function("array_pop_back(list)", "Removes the last element.",
        "SELECT array_pop_back([1, 2, 3])")
        .aliases(&["list_pop_back"]).properties(&[PicksValue]),
    function("array_pop_front(list)", "Removes the first element.",
        "SELECT array_pop_front([1, 2, 3])")
        .aliases(&["list_pop_front"]).properties(&[PicksValue]),
    function("array_position(list, element [, start])",
        "Returns the 1-based index of the first occurrence, or NULL if there is none.",
        "SELECT array_position([5, 6, 6], 6), array_position([5], 7)")
        .generic(&[List, Item, Other])
        .aliases(&["array_indexof", "list_indexof", "list_position"])
        .properties(&[EquatesArguments, SearchesList]),
    function("array_positions(list, element)", "Returns the 1-based indexes of all occurrences.",
        "SELECT array_positions([5, 6, 6], 6)")
        .generic(&[List, Item])
        .aliases(&["list_positions"])
        .properties(&[EquatesArguments, SearchesList]),
    function("array_prepend(element, list)", "Adds an element at the start.",
        "SELECT array_prepend(0, [1, 2])")
        .generic(&[Item, List])
        .aliases(&["list_prepend", "list_push_front"]),
    function("array_product(list)", "Multiplies the elements.", "SELECT array_product([2, 3, 4])")
        .aliases(&["list_product"]),
    // So `array_push_front(NULL, [1])` is `[NULL, 1]`, where DuckDB gives `[[1]]`.
    function("array_push_front(list, element) or array_push_front(element, list)",
        "Adds an element at the start of the more deeply nested argument.",
        "SELECT array_push_front([1, 2], 0)"),
    function("array_quantile_cont(list, fraction)", "Returns an interpolated quantile of the elements.",
        "SELECT array_quantile_cont([1, 2, 3, 10], 0.25)")
        .aliases(&["list_quantile_cont"]),
    function("array_reduce(list, (total, x) -> expression [, initial])",
        "Folds the elements into one value, from left to right.",
        "SELECT array_reduce([1, 2, 3], (total, x) -> total * 10 + x)")
        .aliases(&["list_reduce", "reduce"])
        .properties(&[TakesLambda]),
    function("array_remove(list, element)", "Removes the first occurrence of an element.",
        "SELECT array_remove([1, 2, 1], 1)")
        .generic(&[List, Item])
        .aliases(&["list_remove"])
        .properties(&[EquatesArguments, PicksValue]),
    function("array_remove_all(list, element)", "Removes every occurrence of an element.",
        "SELECT array_remove_all([1, 2, 1], 1)")
        .generic(&[List, Item])
        .aliases(&["list_remove_all"])
        .properties(&[EquatesArguments, PicksValue]),
    function("array_remove_n(list, element, n)", "Removes the first n occurrences of an element.",
        "SELECT array_remove_n([1, 1, 2, 1], 1, 2)")
        .generic(&[List, Item, Other])
        .aliases(&["list_remove_n"])
        .properties(&[EquatesArguments, PicksValue]),
    function("array_repeat(element, n)", "Builds a list of n copies of an element.",
        "SELECT array_repeat('a', 3)")
        .aliases(&["list_repeat"]).properties(&[NeedsDefaultListField]),
    function("array_replace(list, old, new)", "Replaces the first occurrence of an element.",
        "SELECT array_replace([1, 2, 1], 1, 9)")
        .generic(&[List, Item])
        .aliases(&["list_replace"])
        .properties(&[EquatesArguments]),
    function("array_replace_all(list, old, new)", "Replaces every occurrence of an element.",
        "SELECT array_replace_all([1, 2, 1], 1, 9)")
        .generic(&[List, Item])
        .aliases(&["list_replace_all"])
        .properties(&[EquatesArguments]),
    function("array_replace_n(list, old, new, n)",
        "Replaces the first n occurrences of an element.",
        "SELECT array_replace_n([1, 1, 1], 1, 9, 2)")
        .generic(&[List, Item, Item, Other])
        .aliases(&["list_replace_n"])
        .properties(&[EquatesArguments]),
    // The list and `fill` get their common type. DuckDB casts `fill`, which can round it.
    function("array_resize(list, length [, fill])",
        "Truncates a list to a length, or pads it with fill (default NULL).",
        "SELECT array_resize([1], 3, 0)")
        .generic(&[List, Other, Item])
        .aliases(&["list_resize"]),
    function("array_reverse(list)", "Reverses the order of the elements.",
        "SELECT array_reverse([1, 2, 3])")
        .aliases(&["list_reverse"])
        .properties(&[PicksValue]),
    function("array_reverse_sort(list [, nulls])", "Sorts a list in descending order, with NULLs last unless `nulls` is 'NULLS FIRST'.",
        "SELECT array_reverse_sort([1, NULL, 3])")
        .aliases(&["list_reverse_sort"]),
    function("array_scale(list, factor)", "Multiplies each element by a number.",
        "SELECT array_scale([1, 2], 10)")
        .aliases(&["list_scale"]),
    function("array_sem(list)", "Returns the standard error of the mean of the elements.",
        "SELECT array_sem([1, 2, 4, 9])")
        .aliases(&["list_sem"]),
    function("array_skewness(list)", "Returns the sample skewness of the elements.",
        "SELECT array_skewness([1, 2, 4, 9])")
        .aliases(&["list_skewness"]),
    function("array_slice(list, first, last [, step])",
        "Returns list[first:last]; indexes start at 1, and both ends are included.",
        "SELECT array_slice([10, 20, 30, 40], 2, 3)")
        .aliases(&["list_slice"])
        .properties(&[PicksValue]),
    function("array_sort(list [, direction [, nulls]])",
        "Sorts a list, by default with 'ASC' and 'NULLS LAST'.",
        "SELECT array_sort([3, NULL, 1]), array_sort([1, 2], 'DESC')")
        .aliases(&["list_sort"])
        .properties(&[SortsItems, PicksValue]),
    function("array_stddev(list)", "Returns the sample standard deviation of the elements.",
        "SELECT array_stddev([1, 2, 3])")
        .aliases(&["list_stddev", "list_stddev_samp"]),
    function("array_stddev_pop(list)", "Returns the population standard deviation of the elements.",
        "SELECT array_stddev_pop([1, 3])")
        .aliases(&["list_stddev_pop"]),
    function("array_subtract(a, b)", "Subtracts b from a element by element.",
        "SELECT array_subtract([10, 20], [1, 2])")
        .aliases(&["list_subtract"]).properties(&[NeedsDefaultListField]),
    function("array_sum(list)", "Adds up the elements.", "SELECT array_sum([1, 2, 3])")
        .aliases(&["list_sum"]),
    // As in PostgreSQL and unlike DuckDB, nested lists are flattened, a NULL separator gives NULL,
    // and a list of only NULLs gives `''`.
    function("array_to_string(list, separator [, null_string])",
        "Joins the elements with a separator; NULLs are skipped unless null_string is given.",
        "SELECT array_to_string([1, NULL, 3], '-')")
        .aliases(&["array_join", "list_join", "list_to_string"]),
    function("array_transform(list, x -> expression)",
        "Applies a lambda to each element; a second lambda parameter receives the 1-based index.",
        "SELECT array_transform([10, 20], (x, i) -> x + i)")
        .aliases(&["apply", "array_apply", "list_apply", "list_transform"])
        .properties(&[TakesLambda]),
    function("array_union(a, b)", "Returns the distinct elements that are in either list.",
        "SELECT array_union([1, 2], [2, 3])")
        .generic(&[List])
        .aliases(&["list_union"])
        .properties(&[CombinesLists]),
    function("array_var_pop(list)", "Returns the population variance of the elements.",
        "SELECT array_var_pop([1, 3])")
        .aliases(&["list_var_pop"]),
    function("array_var_samp(list)", "Returns the sample variance of the elements.",
        "SELECT array_var_samp([1, 3])")
        .aliases(&["list_var_samp"]),
    // Only NULL lists give NULL. DuckDB gives `[]`.
    function("arrays_zip(list, ...)", "Combines lists by position into a list of structs.",
        "SELECT arrays_zip([1, 2], ['a', 'b'])")
        .aliases(&["array_zip", "list_zip"]),
    function("cardinality(value)",
        "Counts the elements of a list at all levels of nesting, or the entries of a map.",
        "SELECT cardinality([[1, 2], [3, 4]])"),
    function("cosine_distance(a, b)",
        "Returns 1 minus the cosine of the angle between two vectors.",
        "SELECT cosine_distance([1, 0], [0, 1])"),
    function("empty(list)", "Tests whether a list has no elements.", "SELECT empty([1])")
        .aliases(&["array_empty", "list_empty"]),
    function("flatten(list)", "Removes one level of nesting from a list of lists.",
        "SELECT flatten([[1, 2], [3]]), flatten([[[1]], [[2]]])"),
    function("generate_subscripts(list, dimension)",
        "Returns one row per index of a list, starting at 1.",
        "SELECT generate_subscripts([7, 8], 1)"),
    function("inner_product(a, b)", "Returns the dot product of two vectors.",
        "SELECT inner_product([1, 2], [3, 4])")
        .aliases(&["dot_product"]),
    function("list_aggregate(list, name)",
        "Applies an aggregate that has a list_ function, such as 'sum', 'median' or 'count', to \
         the elements.",
        "SELECT list_aggregate([1, 2, 3], 'sum')")
        .aliases(&["aggregate", "array_aggr", "array_aggregate", "list_aggr"]),
    function("list_approx_count_distinct(list)",
        "Counts the distinct elements that are not NULL; the count is exact.",
        "SELECT list_approx_count_distinct([1, 1, 2])"),
    function("list_cosine_distance(a, b)", "Returns 1 minus the cosine similarity of two vectors.",
        "SELECT list_cosine_distance([1, 0], [3, 4])")
        .aliases(&["array_cosine_distance"]),
    function("list_cosine_similarity(a, b)",
        "Returns the cosine of the angle between two vectors; NaN if one is zero.",
        "SELECT list_cosine_similarity([1, 0], [3, 4])")
        .aliases(&["array_cosine_similarity"]),
    function("list_count(list)", "Counts the elements that are not NULL.",
        "SELECT list_count([1, NULL, 3])"),
    function("list_first(list [, x -> condition])",
        "Returns the first element, or the first that satisfies a condition.",
        "SELECT list_first([10, 20])")
        .properties(&[TakesLambda]),
    function("list_grade_up(list [, direction [, nulls]])",
        "Returns the 1-based indexes that sort a list, by default with 'ASC' and 'NULLS LAST'.",
        "SELECT list_grade_up([30, 10, 20])")
        .aliases(&["array_grade_up", "grade_up"])
        .properties(&[ComparesArguments]),
    function("list_inner_product(a, b)",
        "Returns the dot product of two vectors; a NULL element is an error.",
        "SELECT list_inner_product([1, 2], [3, 4])")
        .aliases(&["array_dot_product", "array_inner_product", "list_dot_product"]),
    function("list_last(list)", "Returns the last element.", "SELECT list_last([10, 20])"),
    function("list_negative_inner_product(a, b)", "Returns the negated dot product of two vectors.",
        "SELECT list_negative_inner_product([1, 2], [3, 4])")
        .aliases(&[
            "array_negative_dot_product",
            "array_negative_inner_product",
            "list_negative_dot_product",
        ]),
    function("list_select(list, indexes)",
        "Returns the elements at some 1-based indexes; an index outside the list gives NULL.",
        "SELECT list_select([10, 20, 30], [3, 1])")
        .aliases(&["array_select"]).properties(&[PicksValue]),
    function("list_string_agg(list [, separator])",
        "Joins the elements with a separator, which is a comma by default.",
        "SELECT list_string_agg(['a', 'b'])"),
    function("list_unique(list)", "Counts the distinct elements that are not NULL.",
        "SELECT list_unique([1, 1, NULL, 2])")
        .aliases(&["array_unique"]),
    function("list_where(list, mask)", "Keeps the elements for which a list of booleans is true.",
        "SELECT list_where([10, 20, 30], [true, false, true])")
        .aliases(&["array_where"]).properties(&[PicksValue]),
    function("make_array(value, ...)", "Builds a list; the same as [value, ...].",
        "SELECT make_array(1, 2, 3)")
        .aliases(&["array_value", "list_pack", "list_value"])
        .properties(&[ListsArguments, UnifiesArguments, Constructor]),
    function("make_list(value, ...)", "Builds a list, as make_array does.",
        "SELECT make_list(1, 2, 3)"),
    function("unnest(list)", "Returns one row per element; it can also be used in FROM.",
        "SELECT unnest([1, 2])"),
    // Not built in, but a macro or UDF of this name may take a lambda.
    unlisted("transform").properties(&[TakesLambda]),
];
