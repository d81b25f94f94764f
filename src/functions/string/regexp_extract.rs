//! `regexp_extract`: the first match of a pattern, or one of its groups.
//!
//! Each row uses the cheapest method that finds the group: the steps of
//! [`super::regexp_fast_path`], a search for the whole match, and last the capture engine.

use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type};
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use regex::{CaptureLocations, Regex};

use super::TEXT;
use super::regexp_cache::Patterns;
use super::regexp_fast_path::Search;

const NAME: &str = "regexp_extract";

/// `regexp_extract(string, pattern [, group])`
pub(super) fn function() -> ScalarUDF {
    let signatures = [TEXT, DataType::Utf8].into_iter().flat_map(|string| {
        let strings = vec![string; 2];
        let with_group = [&strings[..], &[DataType::Int64]].concat();
        [TypeSignature::Exact(strings), TypeSignature::Exact(with_group)]
    });
    let signature = Signature::one_of(signatures.collect(), Volatility::Immutable);
    ScalarUDF::new_from_impl(RegexpExtract { signature })
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpExtract {
    signature: Signature,
}

impl ScalarUDFImpl for RegexpExtract {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(TEXT)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let strings = cast(&args.args[0].to_array(args.number_rows)?, &TEXT)?;
        // A constant pattern and group are read once, as row 0.
        let is_constant = args.args[1..].iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let options = ColumnarValue::values_to_arrays(&args.args[1..])?;
        let patterns = cast(&options[0], &TEXT)?;
        let patterns = patterns.as_string_view();
        let groups = options.get(1).map(|groups| groups.as_primitive::<Int64Type>());
        let mut compiled = Patterns::new(NAME);
        let mut extractor = |row: usize| -> Result<Option<Extractor>> {
            if patterns.is_null(row) {
                return Ok(None);
            }
            // A group that does not exist never matches.
            let group = groups.map_or(0, |groups| {
                let group = groups.is_valid(row).then(|| groups.value(row));
                group.and_then(|group| u16::try_from(group).ok()).unwrap_or(u16::MAX)
            });
            let pattern = patterns.value(row);
            let regex = Rc::clone(compiled.get(pattern)?);
            let search = is_constant.then(|| Search::new(pattern, group.into())).flatten();
            let locations = regex.capture_locations();
            Ok(Some(Extractor { regex, search, locations, group: group.into() }))
        };
        let mut current = None;
        let mut found = StringViewBuilder::with_capacity(strings.len());
        for (row, string) in strings.as_string_view().iter().enumerate() {
            let Some(string) = string else {
                found.append_null();
                continue;
            };
            if !is_constant || current.is_none() {
                current = extractor(if is_constant { 0 } else { row })?;
            }
            match &mut current {
                Some(current) => found.append_value(&string[current.find(string).unwrap_or(0..0)]),
                None => found.append_null(),
            }
        }
        Ok(ColumnarValue::Array(Arc::new(found.finish())))
    }
}

struct Extractor {
    regex: Rc<Regex>,
    search: Option<Search>,
    locations: CaptureLocations,
    group: usize,
}

impl Extractor {
    fn find(&mut self, string: &str) -> Option<Range<usize>> {
        if let Some(found) = self.search.as_ref().and_then(|search| search.group(string)) {
            return found;
        }
        if self.group == 0 {
            return self.regex.find(string).map(|found| found.range());
        }
        self.regex.captures_read(&mut self.locations, string)?;
        self.locations.get(self.group).map(|(start, end)| start..end)
    }
}
