//! The metadata of Apache Iceberg tables, format versions 1 to 3, for reading.
//!
//! ```text
//! source           what names a table; pinned versions of a transaction
//! current          the current metadata file of a directory
//! rest             the same from a REST catalog
//! metadata         its JSON: schemas, partition specs and snapshots
//! schema, literal  types and single values, and their Arrow forms
//! transform        what a partition value says about its source column
//! manifest, avro   the Avro files that list data files and delete files
//! deletion_vector  deleted positions in Puffin files
//! files            the paths in all of these, also for a table that was moved
//! ```
//!
//! Invariant: a feature that could change the rows is either applied or rejected by name. All calls
//! block.

mod avro;
mod current;
mod deletion_vector;
mod files;
mod literal;
mod manifest;
mod metadata;
mod rest;
mod schema;
mod source;
mod transform;

use std::fmt::Display;

use swath_common::error::{Error, ErrorCode, Place};

pub use self::files::TableFiles;
pub use self::literal::Literal;
pub use self::manifest::{Content, ContentFile, Manifest};
use self::metadata::TableMetadata;
pub use self::metadata::{PartitionField, Snapshot, SnapshotChoice};
pub use self::rest::RestCatalog;
pub use self::schema::{Field, NameMapping, Primitive, Type, map_columns};
pub use self::source::{PinnedTables, TableSource};
pub use self::transform::{Transform, find_bucket};

/// A table as one metadata file describes it.
#[derive(Debug)]
pub struct TableState {
    /// The table as messages show it.
    pub name: String,
    /// Whether `name` is a name in an attached catalog, and not a location.
    is_attached: bool,
    /// The metadata file, which is replaced by each commit.
    pub metadata_file: String,
    pub metadata: TableMetadata,
    pub files: TableFiles,
    /// Set if it is not certain that the metadata file is the current one.
    pub note: Option<String>,
}

impl TableState {
    /// It differs after each commit, also for a table that was created again.
    pub fn commit_key(&self) -> String {
        let latest =
            self.metadata.snapshots.iter().map(|it| (it.timestamp_ms, it.snapshot_id)).max();
        format!("{} {latest:?}", self.metadata_file)
    }
}

/// The error for a damaged file of a table.
pub fn invalid(file: &str, reason: impl Display) -> Error {
    Error::data(format!("invalid Iceberg table: {reason}"))
        .with_code(ErrorCode::BadFileFormat)
        .at(Place::file(file))
}

/// The error for a feature that is not implemented.
pub fn unsupported(file: &str, feature: impl Display) -> Error {
    Error::data(format!("unsupported Iceberg feature: {feature}"))
        .with_code(ErrorCode::FeatureNotSupported)
        .at(Place::file(file))
}
