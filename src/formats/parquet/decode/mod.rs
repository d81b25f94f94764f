//! The Parquet decoder: it decodes only selected rows, and keeps dictionaries.
//!
//! ```text
//! assemble (structs, lists, maps) <- column, for each leaf of the shape
//! column (rows, NULLs) <- page (I/O, checksum, decompression)
//!                      <- hybrid (dictionary codes, levels), plain (values), transcode (the rest)
//!                      <- validity (rows to values)
//! ```
//!
//! The `parquet` crate reads rare types, and is the reference in the tests.
//!
//! Invariant: malformed bytes are an error. No size from the file is allocated before it is
//! checked.

mod assemble;
mod code_set;
mod column;
mod convert;
mod decoded;
mod delta;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod hybrid;
mod levels;
mod null_codes;
mod page;
mod plain;
mod shape;
mod snappy;
mod transcode;
mod unpack;
mod validity;

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use parquet::basic::{Compression, Type as PhysicalType};
use parquet::file::metadata::ParquetMetaData;
use swath_common::error::Error;

pub use self::assemble::ShapeReader;
pub use self::code_set::CodeSet;
pub use self::decoded::{Decoded, Dictionary};
pub use self::hybrid::read_hybrid;
use self::levels::Nesting;
pub(crate) use self::page::ByteSource;
pub use self::shape::{ColumnShape, Usage};
use super::diagnose::undecodable;

/// A leaf column that this decoder can read.
#[derive(Debug, Clone)]
pub struct FlatColumn {
    /// Its position among the leaf columns of the file.
    pub leaf: usize,
    /// The type in which values are decoded, and the one in which they are returned.
    value_type: DataType,
    data_type: DataType,
    storage: Storage,
    is_nested: bool,
    nesting: Nesting,
    /// Whether a struct or a list is built from its levels.
    keeps_levels: bool,
}

/// How a PLAIN page stores the values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Storage {
    Bits,
    /// Little-endian numbers of this many bytes.
    Number(usize),
    /// Big-endian integers of this many bytes.
    BigEndian(usize),
    /// Timestamps that are converted to this unit.
    Int96(TimeUnit),
    ByteArray,
}

impl FlatColumn {
    /// The leaf column that the `parquet` crate would read as `data_type`, if it is supported.
    pub fn new(metadata: &ParquetMetaData, leaf: usize, data_type: &DataType) -> Option<Self> {
        use DataType::*;
        let column = metadata.file_metadata().schema_descr().columns().get(leaf)?;
        let value_type = match data_type {
            Utf8 | LargeUtf8 => Utf8View,
            Binary | LargeBinary => BinaryView,
            Dictionary(..) => super::categorical_values(data_type)?,
            Decimal32(precision, scale) | Decimal64(precision, scale) => {
                Decimal128(*precision, *scale)
            }
            other => other.clone(),
        };
        let storage = match (column.physical_type(), &value_type) {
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
            (PhysicalType::INT96, Timestamp(unit, _)) => Storage::Int96(*unit),
            (PhysicalType::BYTE_ARRAY, Utf8View | BinaryView) => Storage::ByteArray,
            _ => return None,
        };
        let is_nested = column.path().parts().len() > 1 || column.max_rep_level() > 0;
        Some(FlatColumn {
            leaf,
            data_type: if is_nested { data_type.clone() } else { value_type.clone() },
            value_type,
            storage,
            is_nested,
            nesting: Nesting::default(),
            keeps_levels: false,
        })
    }

    /// `None` if the footer gives the leaf other levels.
    fn with_nesting(self, metadata: &ParquetMetaData, nesting: &Nesting) -> Option<Self> {
        let column = metadata.file_metadata().schema_descr().column(self.leaf);
        let fits = column.max_def_level() == i16::from(nesting.defined)
            && column.max_rep_level() == nesting.lists.len() as i16
            && column.repeated_ancestor_def_level() == i16::from(nesting.slot_level());
        fits.then(|| FlatColumn { nesting: nesting.clone(), ..self })
    }

    /// The type of the decoded values.
    pub fn data_type(&self) -> &DataType {
        &self.data_type
    }

    fn is_repeated(&self) -> bool {
        !self.nesting.lists.is_empty()
    }

    /// Whether all chunks of the column in a file have a supported compression codec.
    pub fn has_supported_codecs(&self, metadata: &ParquetMetaData) -> bool {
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
