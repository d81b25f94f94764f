//! Cryptographic digests that DataFusion does not have: `sha1`, and MD5 as a number.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, AsArray, BinaryViewArray, Decimal256Array, StringViewArray, UInt64Array,
};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, i256};
use datafusion::common::Result;
use datafusion::logical_expr::ScalarUDF;
use md5::Md5;
use sha1::{Digest, Sha1};

use super::TEXT;
use crate::array_function::overloaded_udf;

/// Holds every unsigned 128-bit number.
const MD5_NUMBER: DataType = DataType::Decimal256(39, 0);

/// The digest functions.
pub(super) fn functions() -> Vec<ScalarUDF> {
    vec![
        digest_function("sha1", TEXT, |values| {
            Arc::new(values.iter().map(|bytes| bytes.map(sha1)).collect::<StringViewArray>())
        }),
        digest_function("md5_number", MD5_NUMBER, |values| {
            let numbers = values.iter().map(|bytes| Some(i256::from_parts(md5_number(bytes?), 0)));
            Arc::new(numbers.collect::<Decimal256Array>().with_data_type(MD5_NUMBER))
        }),
        // As in DuckDB, the "lower" half is the more significant one.
        digest_function("md5_number_lower", DataType::UInt64, |values| md5_half(values, 64)),
        digest_function("md5_number_upper", DataType::UInt64, |values| md5_half(values, 0)),
    ]
}

fn digest_function(
    name: &str,
    returned: DataType,
    digest: fn(&BinaryViewArray) -> ArrayRef,
) -> ScalarUDF {
    let types = [TEXT, DataType::Binary, DataType::LargeBinary, DataType::BinaryView];
    overloaded_udf(name, types.map(|given| vec![given]), returned, move |arrays| -> Result<_> {
        Ok(digest(cast(&arrays[0], &DataType::BinaryView)?.as_binary_view()))
    })
}

fn sha1(bytes: &[u8]) -> String {
    let digit = |nibble: u8| char::from(b"0123456789abcdef"[usize::from(nibble)]);
    Sha1::digest(bytes).iter().flat_map(|byte| [digit(byte >> 4), digit(byte & 0xF)]).collect()
}

fn md5_number(bytes: &[u8]) -> u128 {
    u128::from_le_bytes(Md5::digest(bytes).into())
}

fn md5_half(values: &BinaryViewArray, shift: u32) -> ArrayRef {
    let halves = values.iter().map(|bytes| Some((md5_number(bytes?) >> shift) as u64));
    Arc::new(halves.collect::<UInt64Array>())
}
