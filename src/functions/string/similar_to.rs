//! The patterns of SIMILAR TO, translated into regular expressions.
//!
//! A pattern with a `%` or an ESCAPE clause is read as in PostgreSQL. Any other is a regular
//! expression that must match the whole string, as in DuckDB.

use std::sync::Arc;

use datafusion::arrow::array::StringViewArray;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, Result};

use super::{TEXT, re2};
use crate::array_udf;

/// The name of the function of a pattern and its ESCAPE string, which is NULL without that clause.
pub const TO_REGEX: &str = "swath_similar_to_regex";

pub(super) fn function() -> ScalarUDF {
    array_udf(TO_REGEX, vec![TEXT, TEXT], TEXT, |arrays| {
        let rows = as_string_view_array(&arrays[0])?.iter().zip(as_string_view_array(&arrays[1])?);
        let regexes = rows.map(|(text, escape)| text.map(|it| translate(it, escape)).transpose());
        Ok(Arc::new(regexes.collect::<Result<StringViewArray>>()?))
    })
}

pub fn translate(pattern: &str, escape: Option<&str>) -> Result<String> {
    if escape.is_none() && !pattern.contains('%') {
        return Ok(format!("^(?:{})$", re2::translate(pattern)));
    }
    let escape = escape.unwrap_or("\\").chars().next();
    let mut regex = String::from("(?s)^(?:");
    let (mut rest, mut in_class) = (pattern.chars(), false);
    while let Some(part) = rest.next() {
        match part {
            part if Some(part) == escape => match rest.next() {
                Some(class @ ('d' | 'D' | 's' | 'S' | 'w' | 'W')) => regex.extend(['\\', class]),
                Some(literal) => regex.push_str(&regex::escape(&literal.to_string())),
                None => {
                    return Err(Error::data(format!(
                        "SIMILAR TO pattern '{pattern}' ends with its escape character"
                    )));
                }
            },
            '[' | ']' => {
                in_class = part == '[';
                regex.push(part);
            }
            part if in_class => regex.push(part),
            '%' => regex.push_str(".*"),
            '_' => regex.push('.'),
            '.' | '^' | '$' | '\\' => regex.push_str(&regex::escape(&part.to_string())),
            part => regex.push(part),
        }
    }
    Ok(regex + ")$")
}
