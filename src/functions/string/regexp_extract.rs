//! `regexp_extract`: the first match of a pattern, or one of its groups.
//!
//! Each row uses the cheapest method that finds the group: the steps of
//! [`super::regexp_fast_path`], a search for the whole match, and last the capture engine. The
//! optimizer merges calls that need that engine for one pattern into `swath_regexp_groups`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewBuilder, StructArray};
use datafusion::arrow::compute::{cast, is_null, nullif};
use datafusion::arrow::datatypes::{DataType, Field, Fields, Int64Type};
use datafusion::common::{Result, ScalarValue, internal_datafusion_err};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility, lit,
};
use regex::{CaptureLocations, Regex};

use super::TEXT;
use super::regexp_cache::{Patterns, compile};
use super::regexp_fast_path::Search;
use crate::bounds::calls::without_bounds;
use crate::errors::wrong_argument_type;
use crate::polymorphic_function::polymorphic_udf;

const NAME: &str = "regexp_extract";
/// The name of [`named_groups_function`].
pub const NAMED_GROUPS: &str = "swath_named_groups";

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
            let regex = compiled.get(pattern)?;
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

/// Returns a struct of the groups of one match, or NULL if they are NULL. They are all NULL or none
/// is, so a field of the result equals that of the argument.
pub(super) fn named_groups_function() -> ScalarUDF {
    polymorphic_udf(
        &[NAMED_GROUPS],
        &[1],
        |name, types| match &types[0] {
            DataType::Struct(fields) if !fields.is_empty() => Ok(types[0].clone()),
            other => Err(wrong_argument_type(name, "a struct", other).into()),
        },
        |call| {
            let groups = call.array(0)?;
            Ok(nullif(&groups, &is_null(groups.as_struct().column(0))?)?)
        },
    )
}

/// Whether a function is this one, and not a program's function of the same name.
pub fn is_function(function: &ScalarUDF) -> bool {
    function.name() == NAME && without_bounds(function).inner().is::<RegexpExtract>()
}

/// Whether the pattern is valid, and would run the capture engine for several of the groups.
pub fn is_one_pass_faster(pattern: &str, groups: &BTreeSet<i64>) -> bool {
    let needs_engine = |group: &&i64| {
        u32::try_from(**group).is_ok_and(|group| Search::new(pattern, group).is_none())
    };
    groups.len() > 1
        && groups.iter().filter(needs_engine).count() > 1
        && compile(NAME, pattern).is_ok()
}

/// A struct with the result of `regexp_extract` for each group, in the fields [`field_name`].
pub fn call_groups(string: Expr, pattern: Expr, groups: &BTreeSet<i64>) -> Expr {
    let groups = groups.iter().map(|group| lit(*group));
    groups_function().call([string, pattern].into_iter().chain(groups).collect())
}

pub fn field_name(position: usize) -> String {
    format!("g{position}")
}

/// `swath_regexp_groups(string, pattern, group, ...)`, of which all but the string are constants.
pub(super) fn groups_function() -> ScalarUDF {
    ScalarUDF::new_from_impl(RegexpGroups(Signature::variadic_any(Volatility::Immutable)))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct RegexpGroups(Signature);

fn group_fields(argument_count: usize) -> Fields {
    (0..argument_count.saturating_sub(2)).map(|at| Field::new(field_name(at), TEXT, true)).collect()
}

/// The pattern and the groups among the arguments of `swath_regexp_groups`.
fn constant_arguments(args: &[ColumnarValue]) -> Option<(&str, Vec<usize>)> {
    let [_, ColumnarValue::Scalar(pattern), groups @ ..] = args else { return None };
    let groups = groups.iter().map(|group| match group {
        // A group that does not exist never matches.
        ColumnarValue::Scalar(ScalarValue::Int64(Some(group))) => {
            Some(u16::try_from(*group).unwrap_or(u16::MAX).into())
        }
        _ => None,
    });
    Some((pattern.try_as_str()??, groups.collect::<Option<_>>()?))
}

impl ScalarUDFImpl for RegexpGroups {
    fn name(&self) -> &str {
        "swath_regexp_groups"
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(DataType::Struct(group_fields(types.len())))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let (pattern, groups) = constant_arguments(&args.args)
            .ok_or_else(|| internal_datafusion_err!("the groups of a pattern must be constants"))?;
        let strings = cast(&args.args[0].to_array(args.number_rows)?, &TEXT)?;
        let regex = compile(NAME, pattern)?;
        let mut locations = regex.capture_locations();
        let mut columns: Vec<_> =
            groups.iter().map(|_| StringViewBuilder::with_capacity(strings.len())).collect();
        for string in strings.as_string_view() {
            let is_match =
                string.is_some_and(|it| regex.captures_read(&mut locations, it).is_some());
            for (group, column) in groups.iter().zip(&mut columns) {
                let (start, end) = locations.get(*group).filter(|_| is_match).unwrap_or_default();
                column.append_option(string.map(|string| &string[start..end]));
            }
        }
        let columns = columns.iter_mut().map(|it| Arc::new(it.finish()) as ArrayRef).collect();
        let record = StructArray::try_new(group_fields(args.args.len()), columns, None)?;
        Ok(ColumnarValue::Array(Arc::new(record)))
    }
}
