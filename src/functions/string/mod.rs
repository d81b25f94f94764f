//! String and regular expression functions.

mod bar;
mod byte_size;
pub(crate) mod catalog;
mod digest;
mod digits;
mod edit_distance;
mod encoding;
pub mod format;
pub mod glob;
mod like_escape;
pub mod number_key;
mod pad;
mod path;
pub mod re2;
pub(crate) mod regexp;
pub mod regexp_cache;
pub(crate) mod regexp_catalog;
pub mod regexp_extract;
pub(crate) mod regexp_fast_path;
mod regexp_match;
pub mod regexp_options;
pub(crate) mod regexp_search;
mod reverse;
mod shift_left;
pub mod similar_to;
mod similarity;
pub mod slice;
mod split;
mod split_part;
pub(crate) mod substring;
mod unicode;

use std::sync::Arc;

use datafusion::arrow::array::StringViewArray;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::{as_int64_array, as_string_view_array};
use datafusion::logical_expr::ScalarUDF;
pub(crate) use shift_left::shift_left;
use swath_common::error::Error;

use crate::array_udf;

const TEXT: DataType = DataType::Utf8View;

/// The functions of the private submodules.
pub(crate) fn functions() -> Vec<ScalarUDF> {
    let mut all = vec![
        bar::bar(),
        edit_distance::levenshtein(),
        reverse::reverse(),
        shift_left(),
        split::split_text(),
        split_part::split_part(),
    ];
    all.push(glob::function());
    all.push(re2::function());
    all.extend([regexp_extract::function(), regexp_extract::groups_function()]);
    all.push(regexp_extract::named_groups_function());
    all.push(regexp_match::function());
    all.push(regexp_options::function());
    all.push(similar_to::function());
    all.push(substring::function());
    all.extend(byte_size::functions());
    all.extend(digest::functions());
    all.extend(digits::functions());
    all.extend(encoding::functions());
    all.extend(like_escape::functions());
    all.extend(number_key::functions());
    all.extend(pad::functions());
    all.extend(path::functions());
    all.extend(regexp_search::functions());
    all.extend(similarity::functions());
    all.extend(unicode::functions());
    all
}

fn string_to_string(name: &str, work: fn(&str) -> Result<String, Error>) -> ScalarUDF {
    array_udf(name, vec![TEXT], TEXT, move |arrays| {
        let strings = as_string_view_array(&arrays[0])?.iter();
        let strings = strings.map(|text| text.map(work).transpose());
        Ok(Arc::new(strings.collect::<Result<StringViewArray, Error>>()?))
    })
}

fn integer_to_string(name: &str, work: fn(i64) -> String) -> ScalarUDF {
    array_udf(name, vec![DataType::Int64], TEXT, move |arrays| {
        let strings = as_int64_array(&arrays[0])?.iter().map(|number| number.map(work));
        Ok(Arc::new(strings.collect::<StringViewArray>()))
    })
}
