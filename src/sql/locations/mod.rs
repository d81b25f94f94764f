//! Locations in statements, and the options with which they are read. This is the only part of the
//! front end that knows file formats and datasets. It opens no file.

pub mod compared;
pub mod copy_from;
pub mod export;
pub mod external_table;
pub mod fields;
pub mod import;
pub mod relative;
pub mod scan_hints;
pub mod sources;
pub mod view_location;

use swath_formats::InputFormat;
use swath_formats::compression::Compression;

/// Whether a name ends like that of a file which swath reads.
pub(crate) fn has_file_extension(name: &str) -> bool {
    let name = name.to_lowercase();
    let extension = Compression::strip_extension(&name).rsplit_once('.');
    extension.is_some_and(|(_, extension)| InputFormat::is_known_extension(extension))
}
