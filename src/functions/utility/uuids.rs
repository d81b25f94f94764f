//! Time-ordered UUIDs, and the fields of a UUID. A UUID is stored as VARCHAR.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, PrimitiveArray, StringArray};
use datafusion::arrow::datatypes::{
    ArrowPrimitiveType, DataType, TimestampMillisecondType, UInt32Type,
};
use datafusion::common::Result;
use datafusion::common::cast::as_string_view_array;
use datafusion::logical_expr::{
    ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use swath_common::error::{Error, ErrorCode};
use uuid::Uuid;

use crate::array_udf;
use crate::errors::quote_value;

/// The UUID functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        ScalarUDF::new_from_impl(UuidV7 { signature: Signature::nullary(Volatility::Volatile) }),
        field_function::<UInt32Type>("uuid_extract_version", |id| Ok(id.get_version_num() as u32)),
        field_function::<TimestampMillisecondType>("swath_uuid_time", creation_time),
    ]
}

fn field_function<T: ArrowPrimitiveType>(
    name: &str,
    extract: fn(Uuid) -> Result<T::Native, Error>,
) -> ScalarUDF {
    array_udf(name, vec![DataType::Utf8View], T::DATA_TYPE, move |arrays| {
        let strings = as_string_view_array(&arrays[0])?.iter();
        let fields = strings.map(|text| text.map(|text| parse(text).and_then(extract)).transpose());
        let fields: Vec<Option<T::Native>> = fields.collect::<Result<_, Error>>()?;
        Ok(Arc::new(fields.into_iter().collect::<PrimitiveArray<T>>()) as ArrayRef)
    })
}

fn parse(text: &str) -> Result<Uuid, Error> {
    Uuid::try_parse(text.trim()).map_err(|_| {
        Error::data(format!("cannot cast {} to UUID", quote_value(text)))
            .with_code(ErrorCode::InvalidTextRepresentation)
            .hint("to get NULL for such values: TRY_CAST(x AS UUID)")
    })
}

/// Milliseconds since 1970, which are the first 48 bits of a version 7 UUID.
fn creation_time(id: Uuid) -> Result<i64, Error> {
    match id.get_version_num() {
        7 => Ok((id.as_u128() >> 80) as i64),
        version => Err(Error::data(format!(
            "`uuid_extract_timestamp` requires a version 7 UUID, got '{id}' of version {version}"
        ))
        .with_code(ErrorCode::InvalidParameterValue)
        .hint("to get NULL for such values: try(uuid_extract_timestamp(x))")),
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct UuidV7 {
    signature: Signature,
}

impl ScalarUDFImpl for UuidV7 {
    fn name(&self) -> &str {
        "uuidv7"
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let ids = (0..args.number_rows).map(|_| Uuid::now_v7().to_string());
        Ok(ColumnarValue::Array(Arc::new(StringArray::from_iter_values(ids))))
    }
}
