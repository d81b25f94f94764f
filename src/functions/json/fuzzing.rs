//! Fuzz target: extraction through the lazy index gives the same values as the general parser.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringViewArray};
use datafusion::common::ScalarValue;
use datafusion::logical_expr::ColumnarValue;
use serde::de::IgnoredAny;

use super::getters::find_in_rows;
use super::index::extract;
use super::scan;

/// Steps are separated by spaces. Later paths both revisit and extend what earlier ones indexed.
const PATHS: &[&str] = &["b c 2 a", "a", "d", "b c 1", "e 0", "b", "z", "1 0", ""];

/// Extracts several paths from `input`, which need not be a valid document.
pub fn check_json_index(input: &[u8]) {
    check(&String::from_utf8_lossy(input), 1, PATHS);
}

/// Compares several paths into one array with the general parser.
fn check(text: &str, row_count: usize, paths: &[&str]) {
    let array: ArrayRef = Arc::new(StringViewArray::from(vec![text; row_count]));
    let is_valid = serde_json::from_str::<IgnoredAny>(text).is_ok();
    for path in paths {
        let mut args = vec![ColumnarValue::Array(Arc::clone(&array))];
        args.extend(path.split_whitespace().map(|step| {
            let index = step.parse::<i64>();
            ColumnarValue::Scalar(index.map_or(ScalarValue::from(step), ScalarValue::from))
        }));
        for unquotes in [true, false] {
            let Some(found) = extract(&args, unquotes) else {
                assert!(!scan::accepts(text), "{text}");
                continue;
            };
            let expected = find_in_rows(&args, row_count, unquotes).expect("strings");
            assert_eq!(&found, &expected, "{path} in {text}");
            assert!(is_valid, "{path} in {text}");
            assert_eq!(Arc::weak_count(&array), 1, "the paths share one index");
        }
    }
}

#[cfg(test)]
mod tests {
    use datafusion::arrow::array::AsArray;
    use datafusion::arrow::datatypes::UInt64Type;
    use swath_testing::mutations::check_mutations;

    use super::super::children;
    use super::super::index::CHILDREN_MAX;
    use super::super::value::Json;
    use super::*;

    #[test]
    fn mutated_documents_agree_with_the_general_parser() {
        check_mutations(check_json_index, &scan::sample_documents()[..1], 5);
    }

    #[test]
    fn agrees_with_the_general_parser() {
        for text in scan::sample_documents() {
            assert!(scan::accepts(&text) || Json::parse(&text).is_err(), "{text}");
            check(&text, 1, PATHS);
        }
    }

    #[test]
    fn keys_and_lengths_agree_with_the_general_parser() {
        for text in scan::sample_documents() {
            let array = StringViewArray::from(vec![Some(text.as_str()), None]);
            let args = vec![ColumnarValue::Array(Arc::new(array))];
            let (Some(keys), Some(lengths)) = (children::list_keys(&args), children::count(&args))
            else {
                assert!(!scan::accepts(&text), "{text}");
                continue;
            };
            let json = Json::parse(&text).expect("a valid document");
            let keys = keys.as_list::<i32>().value(0);
            let expected = json.children().filter_map(|(key, _)| key);
            assert!(keys.as_string::<i32>().iter().flatten().eq(expected), "{text}");
            let length = lengths.as_primitive::<UInt64Type>().iter().next().flatten();
            let has_children = matches!(json, Json::Array(_) | Json::Object(_));
            assert_eq!(length, has_children.then(|| json.children().count() as u64), "{text}");
        }
    }

    #[test]
    fn rows_beyond_the_size_limit_are_scanned_again() {
        let text = format!("{:?}", (0..1000).collect::<Vec<_>>());
        check(&text, CHILDREN_MAX / 900, &["5", "999", "7"]);
    }
}
