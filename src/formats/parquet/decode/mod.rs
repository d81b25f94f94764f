//! The Parquet decoder for flat columns and lists: it decodes only selected rows, and keeps dictionaries.
//!
//! ```text
//! column (rows, NULLs) <- page (I/O, checksum, decompression)
//!                      <- hybrid (dictionary codes, levels), plain (values), transcode (the rest)
//! ```
//!
//! The `parquet` crate reads other nested columns and rare types, and is the reference in the tests.
//!
//! Invariant: malformed bytes are an error. No size from the file is allocated before it is checked.

mod column;
#[cfg(any(test, fuzzing))]
pub(crate) mod fuzzing;
mod hybrid;
mod list;
mod page;
mod plain;
mod snappy;
mod transcode;
mod unpack;

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use parquet::basic::{Compression, Type as PhysicalType};
use parquet::file::metadata::ParquetMetaData;

pub(crate) use self::column::{ColumnReader, Decoded, Dictionary};
use self::list::ListShape;
pub(crate) use self::page::ByteSource;
use super::diagnose::undecodable;
use crate::common::error::Error;

/// A column that this decoder can read.
#[derive(Debug, Clone)]
pub(crate) struct FlatColumn {
    /// Its position among the leaf columns of the file.
    pub(crate) leaf: usize,
    /// The type of the values, or of the elements of a list.
    value_type: DataType,
    list: Option<ListShape>,
    storage: Storage,
    is_optional: bool,
}

/// How a PLAIN page stores the values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Storage {
    Bits,
    /// Little-endian numbers of this many bytes.
    Number(usize),
    /// Big-endian integers of this many bytes.
    BigEndian(usize),
    ByteArray,
}

impl FlatColumn {
    /// The leaf column that the `parquet` crate would read as `data_type`, if it is supported.
    pub(crate) fn new(
        metadata: &ParquetMetaData,
        leaf: usize,
        data_type: &DataType,
    ) -> Option<Self> {
        use DataType::*;
        let column = metadata.file_metadata().schema_descr().column(leaf);
        let (item, data_type) =
            match (data_type, column.max_rep_level(), column.path().parts().len()) {
                (List(item), 1, 3) => (Some(item), item.data_type()),
                (_, 0, 1) => (None, data_type),
                _ => return None,
            };
        let data_type = match data_type {
            Utf8 | LargeUtf8 => Utf8View,
            Binary | LargeBinary => BinaryView,
            Dictionary(_, values) if values.is_string() => Utf8View,
            Decimal32(precision, scale) | Decimal64(precision, scale) => {
                Decimal128(*precision, *scale)
            }
            other => other.clone(),
        };
        let storage = match (column.physical_type(), &data_type) {
            (PhysicalType::BOOLEAN, Boolean) => Storage::Bits,
            (PhysicalType::INT32, Int8 | Int16 | Int32 | UInt8 | UInt16 | UInt32 | Date32)
            | (PhysicalType::INT32, Time32(TimeUnit::Millisecond) | Decimal128(..))
            | (PhysicalType::FLOAT, Float32) => Storage::Number(4),
            (PhysicalType::INT64, Int64 | UInt64 | Timestamp(..) | Time64(_) | Duration(_))
            | (PhysicalType::INT64, Decimal128(..))
            | (PhysicalType::DOUBLE, Float64) => Storage::Number(8),
            (PhysicalType::FIXED_LEN_BYTE_ARRAY, Decimal128(..)) => {
                let len = usize::try_from(column.type_length()).ok();
                Storage::BigEndian(len.filter(|len| (1..=16).contains(len))?)
            }
            (PhysicalType::BYTE_ARRAY, Utf8View | BinaryView) => Storage::ByteArray,
            _ => return None,
        };
        let list = item.map(|item| ListShape {
            item: Arc::new(item.as_ref().clone().with_data_type(data_type.clone())),
            element_level: column.repeated_ancestor_def_level().unsigned_abs().into(),
            value_level: column.max_def_level().unsigned_abs().into(),
        });
        Some(FlatColumn {
            leaf,
            value_type: data_type,
            list,
            storage,
            is_optional: column.max_def_level() > 0,
        })
    }

    /// The type of the decoded rows.
    pub(crate) fn data_type(&self) -> DataType {
        self.list
            .as_ref()
            .map_or_else(|| self.value_type.clone(), |list| DataType::List(Arc::clone(&list.item)))
    }

    /// Whether all chunks of the column in a file have a supported compression codec.
    pub(crate) fn has_supported_codecs(&self, metadata: &ParquetMetaData) -> bool {
        use Compression::{GZIP, LZ4_RAW, SNAPPY, UNCOMPRESSED, ZSTD};
        metadata.row_groups().iter().all(|group| {
            let codec = group.column(self.leaf).compression();
            matches!(codec, UNCOMPRESSED | SNAPPY | ZSTD(_) | GZIP(_) | LZ4_RAW)
        })
    }
}

/// Why decoding failed.
#[derive(Debug)]
enum Failure {
    Malformed(&'static str),
    Other(Box<Error>),
}

type Decoding<T> = Result<T, Failure>;

const TRUNCATED: Failure = Failure::Malformed("a page has fewer values than it declares");

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Failure::Other(Box::new(error))
    }
}

impl From<datafusion::arrow::error::ArrowError> for Failure {
    fn from(error: datafusion::arrow::error::ArrowError) -> Self {
        Error::from(datafusion::error::DataFusionError::from(error)).into()
    }
}

impl Failure {
    fn in_file(self, file_name: &str) -> Error {
        match self {
            Failure::Malformed(cause) => undecodable(file_name, cause),
            Failure::Other(error) => *error,
        }
    }
}

/// Reads an unsigned LEB128 number at `position`, and advances it.
#[inline(always)]
fn read_varint(bytes: &[u8], position: &mut usize) -> Decoding<u64> {
    match bytes.get(*position) {
        Some(byte @ ..0x80) => {
            *position = position.wrapping_add(1);
            Ok(u64::from(*byte))
        }
        _ => read_long_varint(bytes, position),
    }
}

fn read_long_varint(bytes: &[u8], position: &mut usize) -> Decoding<u64> {
    let mut number = 0;
    for shift in (0..u64::BITS).step_by(7) {
        let Some(byte) = bytes.get(*position) else { break };
        *position += 1;
        number |= u64::from(byte & 0x7f) << shift;
        if *byte < 0x80 {
            return Ok(number);
        }
    }
    Err(TRUNCATED)
}
