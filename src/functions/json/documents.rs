//! Functions from JSON documents to a string, computed row by row: `json`, `json_set`,
//! `json_merge_patch` and others.

use std::borrow::Cow;
use std::hash::{Hash, Hasher};
use std::ops::RangeInclusive;
use std::sync::Arc;

use datafusion::arrow::array::{Array, StringViewBuilder};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, TypeSignature,
    Volatility,
};
use swath_common::error::Result;

use super::arguments::{json_strings, with_stack, wrong_arguments};
use super::edit::{self, Edit, Nulls};
use super::structure::structure_of;
use super::value::{Json, RawJson};
use super::{path, scan};

/// The function that `json_array` is rewritten to. Its arguments are JSON.
pub const JSON_ARRAY: &str = "swath_json_array";

type Kernel = fn(&[Option<&str>]) -> Result<Option<String>>;

pub(super) fn functions() -> impl Iterator<Item = ScalarUDF> {
    const MANY: usize = usize::MAX;
    let all: [(&str, RangeInclusive<usize>, Kernel); 14] = [
        ("json(json)", 1..=1, |row| Ok(row[0].map(minify).transpose()?.map(Cow::into_owned))),
        ("json_pretty(json)", 1..=1, |row| map(row, |json| format!("{json:#}"))),
        ("json_type(json)", 1..=1, name_type),
        ("json_structure(json)", 1..=1, |row| map(row, |json| structure_of(&json).to_string())),
        ("json_normalize(json)", 1..=1, |row| map(row, normalize)),
        ("json_strip_nulls(json)", 1..=1, |row| map(row, strip_nulls)),
        ("json_set(json, path, value)", 3..=3, |row| put(row, Edit::Set)),
        ("json_insert(json, path, value)", 3..=3, |row| put(row, Edit::Insert)),
        ("json_replace(json, path, value)", 3..=3, |row| put(row, Edit::Replace)),
        ("json_remove(json, path)", 2..=2, remove),
        ("json_merge_patch(json, patch, ...)", 2..=MANY, |row| merge(row, Nulls::Remove)),
        ("json_deep_merge(json, patch, ...)", 2..=MANY, |row| merge(row, Nulls::Ignore)),
        ("json_merge_patch_diff(old, new)", 2..=2, diff),
        ("swath_json_array(json, ...)", 0..=MANY, array),
    ];
    all.into_iter().map(|(syntax, arity, kernel)| {
        let forms = vec![TypeSignature::Nullary, TypeSignature::VariadicAny];
        let signature = Signature::one_of(forms, Volatility::Immutable);
        ScalarUDF::new_from_impl(DocumentFunction { syntax, arity, kernel, signature })
    })
}

fn map(row: &[Option<&str>], convert: fn(Json<'_>) -> String) -> Result<Option<String>> {
    Ok(row[0].map(Json::parse).transpose()?.map(convert))
}

fn minify(text: &str) -> Result<Cow<'_, str>> {
    if scan::accepts(text) {
        return RawJson(text.trim_ascii()).minify();
    }
    Ok(Cow::Owned(Json::parse(text)?.to_string()))
}

fn name_type(row: &[Option<&str>]) -> Result<Option<String>> {
    match row[0] {
        Some(text) if scan::accepts(text) => {
            Ok(Some(RawJson(text.trim_ascii()).type_name().to_string()))
        }
        _ => map(row, |json| json.type_name().to_string()),
    }
}

fn normalize(mut json: Json<'_>) -> String {
    json.for_each_object(|members| members.sort_by(|a, b| a.0.cmp(&b.0)));
    json.to_string()
}

fn strip_nulls(mut json: Json<'_>) -> String {
    json.for_each_object(|members| members.retain(|(_, value)| !value.is_null()));
    json.to_string()
}

fn put(row: &[Option<&str>], how: Edit) -> Result<Option<String>> {
    let &[Some(json), Some(path), Some(value)] = row else { return Ok(None) };
    let mut json = Json::parse(json)?;
    let value = Json::parse(value)
        .map_err(|error| error.hint("the new value must be JSON; for a string: to_json('text')"))?;
    edit::put(&mut json, &path::parse_single(path)?, value, how);
    Ok(Some(json.to_string()))
}

fn remove(row: &[Option<&str>]) -> Result<Option<String>> {
    let &[Some(json), Some(path)] = row else { return Ok(None) };
    let (mut json, steps) = (Json::parse(json)?, path::parse_single(path)?);
    edit::remove(&mut json, &steps);
    Ok((!steps.is_empty()).then(|| json.to_string()))
}

/// As in DuckDB, a NULL patch gives NULL, and a patch replaces a NULL document.
fn merge(row: &[Option<&str>], nulls: Nulls) -> Result<Option<String>> {
    let mut merged = None;
    for text in row {
        merged = match (merged, text.map(Json::parse).transpose()?) {
            (Some(json), Some(patch)) => Some(edit::merge(json, patch, nulls)),
            (_, patch) => patch,
        };
    }
    Ok(merged.map(|json| json.to_string()))
}

fn diff(row: &[Option<&str>]) -> Result<Option<String>> {
    let old = row[0].map(Json::parse).transpose()?.unwrap_or_default();
    let new = row[1].map(Json::parse).transpose()?;
    Ok(new.map(|new| edit::diff(&old, new).to_string()))
}

fn array(row: &[Option<&str>]) -> Result<Option<String>> {
    let items = row.iter().map(|text| minify(text.unwrap_or("null")));
    Ok(Some(["[", &items.collect::<Result<Vec<_>>>()?.join(","), "]"].concat()))
}

#[derive(Debug)]
struct DocumentFunction {
    syntax: &'static str,
    arity: RangeInclusive<usize>,
    kernel: Kernel,
    signature: Signature,
}

impl PartialEq for DocumentFunction {
    fn eq(&self, other: &Self) -> bool {
        self.syntax == other.syntax
    }
}

impl Eq for DocumentFunction {}

impl Hash for DocumentFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.syntax.hash(state);
    }
}

impl ScalarUDFImpl for DocumentFunction {
    fn name(&self) -> &str {
        self.syntax.split_once('(').map_or(self.syntax, |(name, _)| name)
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> datafusion::common::Result<DataType> {
        if !self.arity.contains(&types.len()) {
            return Err(wrong_arguments(self.syntax).into());
        }
        Ok(DataType::Utf8View)
    }

    fn invoke_with_args(
        &self,
        args: ScalarFunctionArgs,
    ) -> datafusion::common::Result<ColumnarValue> {
        let columns = (0..args.args.len()).map(|idx| json_strings(&args, idx));
        let columns = columns.collect::<datafusion::common::Result<Vec<_>>>()?;
        let mut results = StringViewBuilder::with_capacity(args.number_rows);
        with_stack(|| -> Result<()> {
            let mut row = Vec::with_capacity(columns.len());
            for idx in 0..args.number_rows {
                row.clear();
                row.extend(columns.iter().map(|it| it.is_valid(idx).then(|| it.value(idx))));
                results.append_option((self.kernel)(&row)?);
            }
            Ok(())
        })?;
        Ok(ColumnarValue::Array(Arc::new(results.finish())))
    }
}
