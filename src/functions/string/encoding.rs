//! String encodings: URL percent-encoding and regular expression escapes.

use datafusion::logical_expr::ScalarUDF;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::string_to_string;

/// The encoding functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        string_to_string(
            "url_encode",
            |text| Ok(utf8_percent_encode(text, UNRESERVED).to_string()),
        ),
        string_to_string("url_decode", |text| {
            Ok(percent_decode_str(text).decode_utf8_lossy().into_owned())
        }),
        string_to_string("regexp_escape", |text| Ok(regex::escape(text))),
    ]
}

/// What stays as it is in a URL (RFC 3986, 2.3).
const UNRESERVED: &percent_encoding::AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
