//! The `FileFormat` trait: everything that the rest of swath needs to know about an input format.
//!
//! Listing, schema merging, binding and the cluster ask this trait instead of testing for
//! particular formats, so a new file format needs no change there. To add a
//! format, implement the trait in a new module and list it in [`super::FORMATS`].

use std::sync::Arc;

use swath_common::error::Result;

use super::compression::Compression;
use super::csv::split::Splits;
use super::csv::zone_map::ZoneMapBuilder;
use super::csv::{Depth, Split};
use super::source_file::SourceFile;
use super::{FileLayout, FormatOptions, ReadRequest, Rows};

/// An input format. Implementations are stateless and listed in [`super::FORMATS`].
pub trait FileFormat: Sync {
    /// The name in messages and results, such as `Parquet`.
    fn name(&self) -> &'static str;

    /// The name of a scan in EXPLAIN, such as `parquet`.
    fn label(&self) -> &'static str;

    /// The usual file extensions, in lower case and without the dot. A directory listing never
    /// skips a file because of one of these.
    fn extensions(&self) -> &'static [&'static str];

    /// Other names for the table function of the format. They are accepted but not suggested.
    fn function_aliases(&self) -> &'static [&'static str] {
        &[]
    }

    /// What the format can do, and which options apply to it.
    fn capabilities(&self) -> Capabilities;

    /// Whether the format honors a read option that not all formats have, given by its main name.
    fn takes_option(&self, _name: &str) -> bool {
        false
    }

    /// How strongly the first bytes and the name of a file indicate this format. `head` is empty
    /// when the name alone is tested.
    fn detect(&self, head: &[u8], name: &str) -> Detection;

    /// Finds the columns of a file and whatever else is needed to read it.
    ///
    /// # Errors
    /// When the file cannot be read, is malformed or contradicts the options.
    fn inspect(
        &self,
        file: &Arc<SourceFile>,
        compression: Compression,
        options: &FormatOptions,
        depth: Depth,
    ) -> Result<FileLayout>;

    /// Opens a file, or a part of it, with the layout that [`FileFormat::inspect`] returned.
    ///
    /// # Errors
    /// When the file cannot be opened or has changed since it was listed.
    fn open(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        part: FilePart<'_>,
        request: &Arc<ReadRequest>,
    ) -> Result<Rows>;

    /// Decodes a whole file and discards the rows.
    ///
    /// # Errors
    /// The first error that a scan of the file would report.
    fn validate(
        &self,
        file: &Arc<SourceFile>,
        layout: &FileLayout,
        request: &Arc<ReadRequest>,
    ) -> Result<()> {
        self.open(file, layout, FilePart::default(), request)?.try_for_each(|batch| batch.map(drop))
    }

    /// Whether an uncompressed file with this layout can be split into byte ranges.
    fn is_splittable(&self, _layout: &FileLayout) -> bool {
        false
    }

    /// The splits of such a file, of about `split_len` bytes each, or `None` if it has only one.
    fn splits(
        &self,
        _file: &Arc<SourceFile>,
        _layout: &FileLayout,
        _split_len: u64,
    ) -> Option<Splits> {
        None
    }

    /// The error message for a file without columns, if the format has a specific one.
    fn no_columns_message(&self) -> Option<&'static str> {
        None
    }

    /// Whether a file name ends with one of [`FileFormat::extensions`], case-sensitively.
    fn has_extension(&self, name: &str) -> bool {
        name.rsplit_once('.').is_some_and(|(_, extension)| self.extensions().contains(&extension))
    }
}

/// The properties that all files of a format share.
#[derive(Debug, Clone, Copy, Default)]
pub struct Capabilities {
    /// The format cannot be mistaken for another, so naming the wrong one is an error. A text file
    /// is read as whichever text format the user names.
    pub is_binary: bool,
    /// Files declare their column types. Such a layout is not sent to executors, which inspect the
    /// file again.
    pub is_typed: bool,
    /// Files contain min/max statistics.
    pub has_statistics: bool,
    /// The CSV options apply, including the defaults that flags and settings give them.
    pub takes_csv_options: bool,
    /// Invalid rows can be skipped: `on_error`, `max_rejects` and `ignore_errors` apply.
    pub can_reject_rows: bool,
}

/// The evidence that a file has some format, from weakest to strongest. The strongest wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detection {
    /// The file does not have this format.
    No,
    /// Any file could have this format.
    Fallback,
    /// The content or the name suggests this format.
    Likely,
    /// The file starts with the magic bytes of this format.
    Signature,
    /// The extension is trusted over the content, so that a damaged file is reported as damaged.
    /// Such a file is inspected before its first bytes are read.
    Extension,
}

/// The part of a file that one task reads. The default is the whole file.
#[derive(Debug, Clone, Copy, Default)]
pub struct FilePart<'a> {
    /// A byte range of a splittable file.
    pub split: Option<&'a Split>,
    /// The index of a row group.
    pub row_group: Option<usize>,
    /// Collects a zone map of the rows that are read.
    pub zone_map_builder: Option<&'a Arc<ZoneMapBuilder>>,
    /// The statement that reads it, for an SQLite file.
    pub scope: Option<&'a crate::sqlite::Scope>,
    /// Whether it is the only file of its dataset.
    pub is_alone: bool,
}
