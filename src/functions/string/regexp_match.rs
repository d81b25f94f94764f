//! `regexp_match`: the groups of the first match. Arrow's kernel omits a group that takes no part
//! in the match, which shifts the later ones. Here it is NULL, as in PostgreSQL.

use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, ListBuilder, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};
use swath_common::error::Error;

use super::TEXT;
use super::regexp_cache::Patterns;

/// `regexp_match(string, pattern [, flags])`
pub(super) fn function() -> ScalarUDF {
    RegexpMatch { inner: datafusion::functions::regex::regexp_match() }.into()
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpMatch {
    inner: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for RegexpMatch {
    as_inner! {
        fn name(&self) -> &str;
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let strings = cast(&args.args[0].to_array(args.number_rows)?, &TEXT)?;
        // A constant pattern and its flags are read once.
        let patterns = patterns_with_flags(&args.args[1..])?;
        let mut compiled = Patterns::new(self.name());
        let mut lists = ListBuilder::new(StringViewBuilder::new());
        for (string, pattern) in strings.as_string_view().iter().zip(patterns.iter().cycle()) {
            let found = match (string, pattern) {
                (Some(string), Some(pattern)) => compiled.get(pattern)?.captures(string),
                _ => None,
            };
            // A pattern without groups gives the whole match.
            lists.append_option(found.as_ref().map(|groups| {
                let skipped = usize::from(groups.len() > 1);
                groups.iter().skip(skipped).map(|group| group.map(|text| text.as_str()))
            }));
        }
        Ok(ColumnarValue::Array(cast(&lists.finish(), args.return_type())?))
    }
}

fn patterns_with_flags(args: &[ColumnarValue]) -> Result<Vec<Option<String>>> {
    let arrays = ColumnarValue::values_to_arrays(args)?;
    let arrays = arrays.iter().map(|array| cast(array, &TEXT)).collect::<Result<Vec<_>, _>>()?;
    let flags = arrays.get(1).map(|flags| flags.as_string_view());
    let combine = |(row, pattern): (usize, Option<&str>)| match flags
        .filter(|flags| flags.is_valid(row))
        .map_or("", |flags| flags.value(row))
    {
        "" => Ok(pattern.map(String::from)),
        flags if flags.contains('g') => {
            Err(Error::sql("`regexp_match` does not accept the flag 'g'")
                .hint("for all matches, use regexp_extract_all")
                .into())
        }
        flags => Ok(pattern.map(|pattern| format!("(?{flags}){pattern}"))),
    };
    arrays[0].as_string_view().iter().enumerate().map(combine).collect()
}
