//! Conversions of ENUM values, which are strings. A sort key is the zero-padded position of a
//! label.

use std::collections::HashMap;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};
use swath_common::error::Error;
use swath_common::nested_values::cast_values_at;
use swath_common::units::quote_literal;

/// How many labels an error lists.
const SHOWN_LABELS_MAX: usize = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum EnumConversion {
    /// Rejects strings that are not labels.
    Check,
    /// Replaces them by NULL.
    TryCheck,
    ToKey,
    FromKey,
}

impl EnumConversion {
    /// Converts the strings that a path of field names leads to. The path omits lists, and a map
    /// counts as a list of structs.
    pub fn apply(self, value: Expr, path: &[&str], labels: &[String]) -> Expr {
        let path = lit(serde_json::json!(path).to_string());
        self.function().call([value, path].into_iter().chain(labels.iter().map(lit)).collect())
    }

    fn function(self) -> ScalarUDF {
        ScalarUDF::new_from_impl(ConvertEnum {
            conversion: self,
            signature: Signature::variadic_any(Volatility::Immutable),
        })
    }

    fn convert(self, values: &ArrayRef, labels: &[&str]) -> Result<ArrayRef> {
        let width = labels.len().to_string().len();
        let keys: Vec<String> =
            (0..labels.len()).map(|position| format!("{position:0width$}")).collect();
        let pairs = labels.iter().copied().zip(keys.iter().map(String::as_str));
        let mapping: HashMap<&str, &str> = pairs
            .map(|(label, key)| match self {
                Self::Check | Self::TryCheck => (label, label),
                Self::ToKey => (label, key),
                Self::FromKey => (key, label),
            })
            .collect();
        let strings = cast(values, &DataType::Utf8View)?;
        let converted = strings.as_string_view().iter().map(|value| {
            match (value, value.and_then(|text| mapping.get(text))) {
                (Some(text), None) if self != Self::TryCheck => Err(unknown_label(text, labels)),
                (_, found) => Ok(found.copied()),
            }
        });
        Ok(cast(&converted.collect::<Result<StringViewArray, Error>>()?, values.data_type())?)
    }
}

pub(crate) fn functions() -> [ScalarUDF; 4] {
    use EnumConversion::{Check, FromKey, ToKey, TryCheck};
    [Check, TryCheck, ToKey, FromKey].map(EnumConversion::function)
}

fn unknown_label(text: &str, labels: &[&str]) -> Error {
    let shown: Vec<String> =
        labels.iter().take(SHOWN_LABELS_MAX).map(|label| quote_literal(label)).collect();
    Error::invalid_cast(text, "ENUM").hint(format!("valid values include {}", shown.join(", ")))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ConvertEnum {
    conversion: EnumConversion,
    signature: Signature,
}

impl ScalarUDFImpl for ConvertEnum {
    fn name(&self) -> &str {
        match self.conversion {
            EnumConversion::Check => "swath_enum",
            EnumConversion::TryCheck => "swath_try_enum",
            EnumConversion::ToKey => "swath_enum_key",
            EnumConversion::FromKey => "swath_enum_label",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let mut strings = args.args[1..].iter().filter_map(|text| match text {
            ColumnarValue::Scalar(text) => text.try_as_str().flatten(),
            ColumnarValue::Array(_) => None,
        });
        let path: Vec<String> =
            strings.next().and_then(|path| serde_json::from_str(path).ok()).unwrap_or_default();
        let values = args.args[0].to_array(args.number_rows)?;
        let labels = Vec::from_iter(strings);
        let is_try = self.conversion == EnumConversion::TryCheck;
        cast_values_at(&values, &path, is_try, &|leaves| self.conversion.convert(leaves, &labels))
            .map(ColumnarValue::Array)
    }
}
