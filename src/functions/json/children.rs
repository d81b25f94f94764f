//! `json_keys` and `json_length` of whole documents, without an allocation for each row.
//!
//! As in [`super::scan`], `None` leaves the batch to the general parser.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, ListBuilder, StringBuilder, UInt64Builder};
use datafusion::logical_expr::ColumnarValue;

use super::arguments::plain_strings;
use super::scan::{self, LEVELS_MAX};

/// The keys of each object.
pub(super) fn list_keys(args: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Array(array)] = args else { return None };
    let strings = plain_strings(array)?;
    let mut lists = ListBuilder::with_capacity(StringBuilder::new(), strings.len());
    for text in strings {
        let is_object = visit_keys(text.unwrap_or("null"), |key| lists.values().append_value(key))?;
        lists.append(is_object);
    }
    Some(Arc::new(lists.finish()))
}

/// The length of each array or object.
pub(super) fn count(args: &[ColumnarValue]) -> Option<ArrayRef> {
    let [ColumnarValue::Array(array)] = args else { return None };
    let strings = plain_strings(array)?;
    let mut lengths = UInt64Builder::with_capacity(strings.len());
    for text in strings {
        let text = text.unwrap_or("null");
        let at = scan::skip_spaces(text.as_bytes(), 0);
        let mut len = 0_u64;
        if *text.as_bytes().get(at)? == b'[' {
            let end = scan::visit_elements(text.as_bytes(), at, |_, start| {
                len += 1;
                scan::skip_value(text.as_bytes(), start, LEVELS_MAX)
            })?;
            check_end(text, end)?;
            lengths.append_value(len);
        } else {
            let is_object = visit_keys(text, |_| len += 1)?;
            lengths.append_option(is_object.then_some(len));
        }
    }
    Some(Arc::new(lengths.finish()))
}

/// Returns whether the document is an object.
fn visit_keys(text: &str, mut visit: impl FnMut(&str)) -> Option<bool> {
    let at = scan::skip_spaces(text.as_bytes(), 0);
    if *text.as_bytes().get(at)? != b'{' {
        return scan::accepts(text).then_some(false);
    }
    let end = scan::visit_members(text, at, |key, start| {
        visit(key);
        scan::skip_value(text.as_bytes(), start, LEVELS_MAX)
    })?;
    check_end(text, end)?;
    Some(true)
}

/// Fails if more than spaces follow the value that ends at `end`.
fn check_end(text: &str, end: usize) -> Option<()> {
    (scan::skip_spaces(text.as_bytes(), end) == text.len()).then_some(())
}
