//! The compressed form of the parts of a plan that grow with the number of files.

use datafusion::common::{Result, internal_datafusion_err};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::MESSAGE_LEN_MAX;

/// Paths and layouts repeat, so the fastest level removes most of their bytes.
const LEVEL: i32 = 1;
/// A message may not expand beyond this.
const UNPACKED_LEN_MAX_BYTES: u64 = 8 * MESSAGE_LEN_MAX as u64;

pub(crate) fn to_bytes(value: &impl Serialize) -> Result<Vec<u8>> {
    postcard::to_vec(value).map_err(|it| internal_datafusion_err!("cannot encode a plan: {it}"))
}

pub(crate) fn from_bytes<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    postcard::from_bytes(bytes).map_err(|_| {
        internal_datafusion_err!(
            "cannot decode a plan: do all processes run the same version of swath?"
        )
    })
}

pub(crate) fn pack(value: &impl Serialize) -> Result<Vec<u8>> {
    Ok(zstd::bulk::compress(&to_bytes(value)?, LEVEL)?)
}

pub(crate) fn unpack<T: DeserializeOwned>(packed: &[u8]) -> Result<T> {
    let len = zstd::zstd_safe::get_frame_content_size(packed).ok().flatten();
    let len = len.filter(|len| *len <= UNPACKED_LEN_MAX_BYTES).unwrap_or(0);
    from_bytes(&zstd::bulk::decompress(packed, len as usize).unwrap_or_default())
}
