//! String encodings: URL percent-encoding, regular expression escapes, and the size of a BLOB.

use datafusion::arrow::compute::cast;
use datafusion::arrow::compute::kernels::length::length;
use datafusion::arrow::datatypes::DataType;
use datafusion::logical_expr::{ScalarUDF, Signature, Volatility};
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::string_to_string;
use crate::array_function::udf_with_signature;

/// The encoding functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    let any = Signature::any(1, Volatility::Immutable);
    vec![
        string_to_string(
            "url_encode",
            |text| Ok(utf8_percent_encode(text, UNRESERVED).to_string()),
        ),
        string_to_string("url_decode", |text| {
            Ok(percent_decode_str(text).decode_utf8_lossy().into_owned())
        }),
        string_to_string("regexp_escape", |text| Ok(regex::escape(text))),
        udf_with_signature("swath_blob_length", any, DataType::Int64, |arrays| {
            Ok(cast(&length(&arrays[0])?, &DataType::Int64)?)
        }),
    ]
}

/// The characters that need no escape in a URL (RFC 3986, 2.3).
const UNRESERVED: &percent_encoding::AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
