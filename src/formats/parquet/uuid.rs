//! Parquet UUID columns: converts the 16 bytes in the file to the usual hyphenated string.

use std::sync::{Arc, LazyLock};

use datafusion::arrow::array::{Array, AsArray, StringViewBuilder};
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{ColumnarValue, ScalarUDF, Volatility, create_udf};
use uuid::Uuid;

const LEN: i32 = 16;

static AS_TEXT: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let as_text = |args: &[ColumnarValue]| {
        let arrays = ColumnarValue::values_to_arrays(args)?;
        let bytes = arrays[0].as_fixed_size_binary();
        let mut strings = StringViewBuilder::with_capacity(bytes.len());
        for value in bytes {
            let uuid = value.and_then(|value| Uuid::from_slice(value).ok());
            strings.append_option(uuid.map(|uuid| uuid.to_string()));
        }
        Ok(ColumnarValue::Array(Arc::new(strings.finish())))
    };
    let (argument_types, return_type) = (vec![DataType::FixedSizeBinary(LEN)], DataType::Utf8View);
    let function = create_udf(
        "swath_uuid_text",
        argument_types,
        return_type,
        Volatility::Immutable,
        Arc::new(as_text),
    );
    Arc::new(function)
});

/// Whether a column is read as UUID strings. No other conversion turns such bytes into strings.
pub fn is_read_as_text(in_file: &DataType, in_table: &DataType) -> bool {
    *in_file == DataType::FixedSizeBinary(LEN) && *in_table == DataType::Utf8View
}

/// The function that converts UUIDs to strings.
pub fn as_text() -> Arc<ScalarUDF> {
    Arc::clone(&AS_TEXT)
}
