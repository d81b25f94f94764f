//! The options of the regular expression functions, which become flags in the pattern.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, StringViewArray};
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::ScalarUDF;
use swath_common::error::{Error, ErrorCode};

use super::{TEXT, re2};
use crate::array_function::array_udf;

pub const NAME: &str = "swath_regexp_options";

/// DuckDB's options that the `regex` crate has no flag for.
pub const NOT_FLAGS: [char; 4] = ['c', 'l', 'n', 'p'];

/// `swath_regexp_options(pattern, options)`: a pattern that needs no options.
pub(super) fn function() -> ScalarUDF {
    array_udf(NAME, vec![TEXT; 2], TEXT, |args: &[ArrayRef]| {
        let rows = as_string_view_array(&args[0])?.iter().zip(as_string_view_array(&args[1])?);
        let patterns =
            rows.map(|(pattern, options)| pattern.zip(options).map(with_options).transpose());
        Ok(Arc::new(patterns.collect::<Result<StringViewArray>>()?))
    })
}

/// Of two options that contradict each other, the later one holds.
fn with_options((pattern, options): (&str, &str)) -> Result<String> {
    let (mut flags, mut is_literal) = (String::new(), false);
    for option in options.chars() {
        match option {
            'c' => flags.retain(|flag| flag != 'i'),
            'n' | 'p' => flags.retain(|flag| flag != 's'),
            'l' => is_literal = true,
            'i' | 'm' | 's' | 'x' => flags.extend((!flags.contains(option)).then_some(option)),
            other => {
                return Err(Error::sql(format!("invalid option '{other}' for a regular expression"))
                    .with_code(ErrorCode::InvalidParameterValue)
                    .hint("use i to ignore case, l for a literal string, or s to let a period match a line break")
                    .into());
            }
        }
    }
    let pattern =
        if is_literal { regex_syntax::escape(pattern).into() } else { re2::translate(pattern) };
    flags.retain(|flag| !(is_literal && flag == 'x'));
    Ok(if flags.is_empty() { pattern.into_owned() } else { format!("(?{flags}){pattern}") })
}
