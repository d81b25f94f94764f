//! Validating casts to JSON and UUID. Both types are stored as VARCHAR, so `x::JSON` and `x::UUID`
//! become calls that check the string.
//!
//! A second argument is a path, as a JSON array. The call then converts the strings at that path
//! within a value, and keeps its Arrow type.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, StringViewArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use serde::de::IgnoredAny;
use swath_common::error::{Detail, Error, ErrorCode};
use swath_common::nested_values::cast_values_at;
use swath_common::values::uuid_text::parse_uuid;

use super::nested_to_string;
use crate::errors::quote_value;
use crate::json::scan;

pub const JSON: &str = "swath_json";
pub const TRY_JSON: &str = "swath_try_json";
pub const UUID: &str = "swath_uuid";
pub const TRY_UUID: &str = "swath_try_uuid";
/// Keeps the strings that are not UUIDs.
pub const NORMALIZE_UUID: &str = "swath_normalize_uuid";

/// The functions that conversions to these types call.
pub(crate) fn functions() -> impl Iterator<Item = ScalarUDF> {
    let all = [
        (JSON, Kind::Json, OnInvalid::Fail),
        (TRY_JSON, Kind::Json, OnInvalid::Null),
        (UUID, Kind::Uuid, OnInvalid::Fail),
        (TRY_UUID, Kind::Uuid, OnInvalid::Null),
        (NORMALIZE_UUID, Kind::Uuid, OnInvalid::Keep),
    ];
    all.into_iter().map(|(name, kind, on_invalid)| {
        let signature = Signature::variadic_any(Volatility::Immutable);
        ScalarUDF::new_from_impl(ValidatingCast { name, kind, on_invalid, signature })
    })
}

/// Casts strings to JSON, and returns them as views.
pub(crate) fn cast_to_json(strings: &ArrayRef) -> Result<ArrayRef> {
    let signature = Signature::variadic_any(Volatility::Immutable);
    ValidatingCast { name: JSON, kind: Kind::Json, on_invalid: OnInvalid::Fail, signature }
        .convert(&cast(strings, &DataType::Utf8View)?)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum OnInvalid {
    Fail,
    Null,
    Keep,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Kind {
    Json,
    Uuid,
}

impl Kind {
    fn sql_name(self) -> &'static str {
        match self {
            Kind::Json => "JSON",
            Kind::Uuid => "UUID",
        }
    }

    /// The canonical form of a string as this type, or an error message.
    fn canonicalize(self, text: &str) -> Result<String, String> {
        match self {
            Kind::Json => match serde_json::from_str::<IgnoredAny>(text) {
                Ok(_) => Ok(text.to_string()),
                Err(error) => Err(format!("cannot cast {} to JSON: {error}", quote_value(text))),
            },
            Kind::Uuid => match parse_uuid(text) {
                Some(uuid) => Ok(uuid.to_string()),
                None => Err(format!("cannot cast {} to UUID", quote_value(text))),
            },
        }
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ValidatingCast {
    name: &'static str,
    kind: Kind,
    on_invalid: OnInvalid,
    signature: Signature,
}

impl ValidatingCast {
    fn convert(&self, strings: &ArrayRef) -> Result<ArrayRef> {
        let views = as_string_view_array(strings)?;
        if self.kind == Kind::Json && views.iter().flatten().all(scan::accepts) {
            return Ok(Arc::clone(strings));
        }
        let mut canonical = Vec::with_capacity(views.len());
        for text in views {
            let converted = text.map(|text| self.kind.canonicalize(text)).transpose();
            canonical.push(match (converted, self.on_invalid) {
                (Ok(text), _) => text,
                (Err(_), OnInvalid::Null) => None,
                (Err(_), OnInvalid::Keep) => text.map(str::to_string),
                (Err(message), OnInvalid::Fail) => {
                    let target = self.kind.sql_name();
                    return Err(Error::data(message)
                        .with_code(ErrorCode::InvalidTextRepresentation)
                        .with_detail(Detail::CastTarget(target.to_string()))
                        .hint(format!("to get NULL for such values: TRY_CAST(x AS {target})"))
                        .into());
                }
            });
        }
        Ok(Arc::new(StringViewArray::from(canonical)))
    }
}

impl ScalarUDFImpl for ValidatingCast {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(if let [value, _] = types { value.clone() } else { DataType::Utf8View })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if let [values, ColumnarValue::Scalar(path)] = &args.args[..] {
            let path = path.try_as_str().flatten().unwrap_or_default();
            let path: Vec<String> = serde_json::from_str(path).unwrap_or_default();
            let convert = |leaves: &ArrayRef| -> Result<ArrayRef> {
                let converted = self.convert(&cast(leaves, &DataType::Utf8View)?)?;
                Ok(cast(&converted, leaves.data_type())?)
            };
            let values = values.to_array(args.number_rows)?;
            let is_try = self.on_invalid == OnInvalid::Null;
            return cast_values_at(&values, &path, is_try, &convert).map(ColumnarValue::Array);
        }
        let given = args.args[0].data_type();
        if !given.is_string() && !given.is_null() && self.kind == Kind::Json {
            return nested_to_string::to_json().invoke_with_args(args);
        }
        let views = args.args[0].cast_to(&DataType::Utf8View, None)?.to_array(args.number_rows)?;
        self.convert(&views).map(ColumnarValue::Array)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_are_validated() {
        let uuid = "123e4567-e89b-12d3-a456-426614174000";
        assert_eq!(Kind::Uuid.canonicalize(&uuid.to_uppercase()).as_deref(), Ok(uuid));
        assert_eq!(Kind::Uuid.canonicalize(&uuid.replace('-', "")).as_deref(), Ok(uuid));
        assert!(Kind::Uuid.canonicalize("123e4567").is_err());
        assert_eq!(Kind::Json.canonicalize("{\"a\": 1}").as_deref(), Ok("{\"a\": 1}"));
        assert!(Kind::Json.canonicalize("{\"a\": 1").is_err());
        assert!(Kind::Json.canonicalize("a").is_err());
    }
}
