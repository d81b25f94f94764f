//! String splitting: `split_text`, which splits at a separator or into characters.

use std::sync::Arc;

use datafusion::arrow::array::{ListBuilder, StringViewBuilder};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;

use super::TEXT;
use crate::array_udf;

/// `split_text(text, separator)`: the parts of a string, or its characters if the separator is
/// empty.
pub(super) fn split_text() -> ScalarUDF {
    let returned = DataType::List(Arc::new(Field::new_list_field(TEXT, true)));
    array_udf("split_text", vec![TEXT, TEXT], returned, |arrays| {
        let pairs = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let mut lists = ListBuilder::new(StringViewBuilder::new());
        for pair in pairs {
            let Some((text, separator)) = pair.0.zip(pair.1) else {
                lists.append_null();
                continue;
            };
            if separator.is_empty() && !text.is_empty() {
                let ends = text.char_indices().map(|(at, char)| &text[at..at + char.len_utf8()]);
                ends.for_each(|char| lists.values().append_value(char));
            } else if separator.is_empty() {
                lists.values().append_value("");
            } else {
                text.split(separator).for_each(|part| lists.values().append_value(part));
            }
            lists.append(true);
        }
        Ok(Arc::new(lists.finish()))
    })
}
