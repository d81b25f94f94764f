//! Regular expression functions: `regexp_extract_all` returns all matches, `regexp_split_to_array`
//! returns the parts between them, and `regexp_replace` has a fast path.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, ListBuilder, StringViewBuilder};
use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::cast::{as_int64_array, as_string_view_array};
use datafusion::common::{Result, ScalarValue};
use datafusion::functions::regex::regexpreplace::RegexpReplaceFunc;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TypeSignature, Volatility,
};
use regex::Regex;
use regex_syntax::ast::Ast;
use regex_syntax::ast::parse::Parser;
use swath_common::error::Error;

use super::regexp_cache::{Patterns, is_small};
use super::regexp_fast_path::Steps;
use super::regexp_search;
use crate::bounds::Bounds;
use crate::bounds::size::VIEW_BYTES;
use crate::errors::quote_value;

/// The search for one match can read the whole rest of a string.
const MATCHES_PER_CHECK: usize = 128;

/// `regexp_extract_all(text, pattern [, group])`: each match, or a group of each.
pub(crate) fn extract_all() -> ScalarUDF {
    let strings = vec![DataType::Utf8View; 2];
    let with_group = [&strings[..], &[DataType::Int64]].concat();
    let signatures = vec![TypeSignature::Exact(strings), TypeSignature::Exact(with_group)];
    let signature = Signature::one_of(signatures, Volatility::Immutable);
    ScalarUDF::new_from_impl(RegexpList { are_between: false, signature })
}

/// `regexp_split_to_array(text, pattern)`: the parts between the matches.
pub(crate) fn split() -> ScalarUDF {
    let signature = Signature::exact(vec![DataType::Utf8View; 2], Volatility::Immutable);
    ScalarUDF::new_from_impl(RegexpList { are_between: true, signature })
}

/// `regexp_replace(text, pattern, replacement [, flags])`: DataFusion's function, with a fast path
/// that replaces a whole string by one of its groups, such as the host of a URL.
pub(crate) fn replace() -> ScalarUDF {
    ScalarUDF::new_from_impl(RegexpReplace { inner: RegexpReplaceFunc::new() })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpReplace {
    inner: RegexpReplaceFunc,
}

impl ScalarUDFImpl for RegexpReplace {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
        fn documentation(&self) -> Option<&Documentation>;
    }

    fn invoke_with_args(&self, mut args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let Some(strings) = replace_with_fast_path(&args.args) {
            return Ok(ColumnarValue::Array(strings));
        }
        if !matches!(&args.args[1], ColumnarValue::Scalar(pattern) if is_small(pattern)) {
            return regexp_search::replace(&args).map(ColumnarValue::Array);
        }
        // DataFusion would treat `^(a)|b.*$` as `^((a)|b).*$`. It only does that for patterns that
        // begin with `^`.
        if let [_, ColumnarValue::Scalar(pattern), _] = args.args.as_mut_slice()
            && let Some(Some(text)) = pattern.try_as_str()
            && text.starts_with('^')
            && matches!(Parser::new().parse(text), Ok(Ast::Alternation(_)))
        {
            let same = ScalarValue::from(format!("(?:){text}"));
            *pattern = same.cast_to(&pattern.data_type())?;
        }
        self.inner.invoke_with_args(args)
    }
}

/// Replaces each matching string by its group, and leaves the others unchanged. `None` if the call
/// needs the regex engine.
fn replace_with_fast_path(args: &[ColumnarValue]) -> Option<ArrayRef> {
    let [
        ColumnarValue::Array(strings),
        ColumnarValue::Scalar(pattern),
        ColumnarValue::Scalar(replacement),
    ] = args
    else {
        return None;
    };
    let strings = strings.as_string_view_opt()?;
    let group = replacement.try_as_str()??.strip_prefix('\\')?;
    let is_number = group.bytes().all(|byte| byte.is_ascii_digit());
    let steps = Steps::new(pattern.try_as_str()??, group.parse().ok().filter(|_| is_number)?)?;
    let mut found = StringViewBuilder::with_capacity(strings.len());
    for text in strings {
        found.append_option(text.map(|text| steps.group(text).map_or(text, |group| &text[group])));
    }
    Some(Arc::new(found.finish()))
}

/// Emits the parts between the matches. As in PostgreSQL, an empty match splits between characters,
/// but not at either end or directly after another match.
fn split_at_matches(
    regex: &Regex,
    text: &str,
    mut push: impl FnMut(&str) -> Result<()>,
) -> Result<()> {
    let mut start = 0;
    for found in regex.find_iter(text) {
        if !found.is_empty() || start < found.start() && found.end() < text.len() {
            push(&text[start..found.start()])?;
            start = found.end();
        }
    }
    push(&text[start..])
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpList {
    are_between: bool,
    signature: Signature,
}

impl ScalarUDFImpl for RegexpList {
    fn name(&self) -> &str {
        if self.are_between { "regexp_split_to_array" } else { "regexp_extract_all" }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::List(Arc::new(Field::new_list_field(DataType::Utf8View, true))))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let arrays = ColumnarValue::values_to_arrays(&args.args)?;
        let (strings, patterns) =
            (as_string_view_array(&arrays[0])?, as_string_view_array(&arrays[1])?);
        let groups = arrays.get(2).map(|groups| as_int64_array(groups)).transpose()?;
        let mut compiled = Patterns::new(self.name());
        let mut lists = ListBuilder::new(StringViewBuilder::new());
        let (bounds, mut count) = (Bounds::from_options(&args.config_options), 0_usize);
        for row in 0..strings.len() {
            let group =
                groups.map_or(Some(0), |groups| groups.is_valid(row).then(|| groups.value(row)));
            let (true, true, Some(group)) = (strings.is_valid(row), patterns.is_valid(row), group)
            else {
                lists.append_null();
                continue;
            };
            let pattern = patterns.value(row);
            let regex = compiled.get(pattern)?;
            let group = usize::try_from(group).ok().filter(|group| *group < regex.captures_len());
            let group = group.ok_or_else(|| {
                let count = regex.captures_len() - 1;
                let (name, pattern) = (self.name(), quote_value(pattern));
                Error::sql(format!(
                    "invalid group number in `{name}`: {pattern} has {count} groups"
                ))
                .hint("group 0 is the whole match, and group 1 is the first pair of parentheses")
            })?;
            let text = strings.value(row);
            let mut push = |part: Option<&str>| -> Result<()> {
                lists.values().append_option(part);
                count += 1;
                if count.is_multiple_of(MATCHES_PER_CHECK) {
                    bounds.check_running()?;
                    bounds.check_size(self.name(), count * VIEW_BYTES)?;
                }
                Ok(())
            };
            if self.are_between {
                split_at_matches(&regex, text, |part| push(Some(part)))?;
            } else if group == 0 {
                regex.find_iter(text).try_for_each(|found| push(Some(found.as_str())))?;
            } else {
                for found in regex.captures_iter(text) {
                    push(found.get(group).map(|part| part.as_str()))?;
                }
            }
            lists.append(true);
        }
        Ok(ColumnarValue::Array(Arc::new(lists.finish())))
    }
}
