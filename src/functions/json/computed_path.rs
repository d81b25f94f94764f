//! JSON extraction by a value that is not a literal, and so may be a key in one row and a path in
//! the next. A key that is spelled like the path takes precedence.

use datafusion::arrow::array::{AsArray, StringViewArray, StringViewBuilder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
};

use super::arguments::{plain_strings, with_stack};
use super::getters::{json_as_text, json_get_json};
use super::path;
use super::select::Selector;
use super::value::Json;

/// `json -> path`
pub const COMPUTED_JSON: &str = "swath_json_extract";
/// `json ->> path`
pub const COMPUTED_TEXT: &str = "swath_json_extract_string";

pub(super) fn functions() -> [ScalarUDF; 2] {
    [(COMPUTED_JSON, json_get_json()), (COMPUTED_TEXT, json_as_text())]
        .map(|(name, inner)| ScalarUDF::new_from_impl(ComputedPath { name, inner }))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ComputedPath {
    name: &'static str,
    inner: ScalarUDF,
}

impl ComputedPath {
    /// Scans each document once. `None` unless every row has a path that [`Selector`] can follow.
    fn select_batch(&self, args: &ScalarFunctionArgs) -> Option<StringViewArray> {
        let [ColumnarValue::Array(documents), paths] = &args.args[..] else { return None };
        let paths = match paths {
            ColumnarValue::Scalar(path) => vec![path.try_as_str()?],
            ColumnarValue::Array(paths) => plain_strings(paths)?,
        };
        // `$` visits no keys, so a key of that name would go unnoticed.
        let paths: Vec<&str> = paths
            .into_iter()
            .map(|path| path.filter(|it| is_path(it) && *it != "$"))
            .collect::<Option<_>>()?;
        let (mut selector, mut found) = (Selector::default(), Vec::new());
        let mut results = StringViewBuilder::with_capacity(args.number_rows);
        let unquotes = self.name == COMPUTED_TEXT;
        for (document, &path) in plain_strings(documents)?.into_iter().zip(paths.iter().cycle()) {
            if let Some(document) = document {
                selector.set_path(path, false)?;
                selector.select(document, &mut found)?;
            }
            match found.pop() {
                Some(value) if unquotes => results.append_option(value.unquote().ok()?),
                Some(value) => results.append_value(value.minify().ok()?),
                None => results.append_null(),
            }
        }
        Some(results.finish())
    }

    fn extract(&self, document: &str, path: &str) -> Result<Option<String>> {
        let json = Json::parse(document)?;
        let found = path::select(&json, &path::parse_single(path)?).pop();
        Ok(if self.name == COMPUTED_TEXT {
            found.and_then(Json::to_unquoted)
        } else {
            found.map(ToString::to_string)
        })
    }
}

impl ScalarUDFImpl for ComputedPath {
    as_inner! {
        fn signature(&self) -> &Signature;
        fn return_type(&self, types: &[DataType]) -> Result<DataType>;
    }

    fn name(&self) -> &str {
        self.name
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let Some(found) = with_stack(|| self.select_batch(&args)) {
            return Ok(ColumnarValue::Array(cast(&found, args.return_type())?));
        }
        let (operands, row_count) = (args.args.clone(), args.number_rows);
        let by_key = self.inner.invoke_with_args(args)?;
        let [documents, keys] = &operands[..] else { return Ok(by_key) };
        if keys.data_type().is_integer() {
            return Ok(by_key);
        }
        let strings = |values: &ColumnarValue| -> Result<StringViewArray> {
            Ok(cast(&values.to_array(row_count)?, &DataType::Utf8View)?.as_string_view().clone())
        };
        let keys = strings(keys)?;
        if !keys.iter().flatten().any(is_path) {
            return Ok(by_key);
        }
        let (documents, found) = (strings(documents)?, strings(&by_key)?);
        let mut results = StringViewBuilder::with_capacity(row_count);
        with_stack(|| -> Result<()> {
            for row in found.iter().zip(documents.iter().zip(keys.iter())) {
                match row {
                    (None, (Some(document), Some(key))) if is_path(key) => {
                        results.append_option(self.extract(document, key)?);
                    }
                    (value, _) => results.append_option(value),
                }
            }
            Ok(())
        })?;
        Ok(ColumnarValue::Array(cast(&results.finish(), &by_key.data_type())?))
    }
}

/// Whether a string is a JSONPath or a JSON Pointer.
pub fn is_path(key: &str) -> bool {
    key.starts_with('/') || path::starts_at_root(key)
}
