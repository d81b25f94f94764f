//! Finds the Delta Lake, Iceberg or Hudi table that listed files belong to.
//!
//! Such a table keeps the files of deleted and updated rows, so reading them as plain files gives
//! wrong results. A table in the listed directories is found by the listing itself. Parent
//! directories are checked afterwards, and only for Parquet files, so that other formats pay
//! nothing.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use swath_common::error::Result;
use swath_common::platform::paths::path_text;
use swath_formats::InputFormat;
use swath_formats::source_file::SourceFile;
use swath_storage::object_store;
use swath_storage::table_format::{LocalSearch, Table, TableFormat};

use super::directory::Entry;
use super::skip::extension;
use super::spark_log::STREAMING_LOG;
use super::{Listing, StorageContext};

/// Records a local directory if it is the root of a table. Its `names`, if known, save the lookups.
pub(super) fn detect_in_directory(at: &Path, names: Option<&[Entry]>, listing: &mut Listing) {
    let has =
        |wanted: &str| names.is_some_and(|names| names.iter().any(|entry| entry.name == wanted));
    let root = || path_text(&at.join(""));
    if has(STREAMING_LOG) {
        listing.streaming_roots.insert(root());
    }
    if (names.is_none() || TableFormat::ALL.iter().any(|format| has(format.log_directory())))
        && let Some(format) = TableFormat::from_root(at, &listing.sandbox)
    {
        listing.tables.insert((root(), format));
    }
}

/// Records the table whose log contains an object or a member. `name` ends with `path`.
pub(super) fn detect_in_path(name: &str, path: &str, listing: &mut Listing) {
    let Some(base) = name.strip_suffix(path) else { return };
    if let Some((root, format)) = TableFormat::from_log_file(path) {
        listing.tables.insert((format!("{base}{root}"), format));
    } else if let Some((root, _)) = path.split_once(STREAMING_LOG) {
        listing.streaming_roots.insert(format!("{base}{root}"));
    }
}

impl Listing {
    /// Finds a table whose data files are among the listed files.
    ///
    /// # Errors
    /// When an object store fails. A request that it refuses is not an error.
    pub(crate) fn find_table(
        &self,
        locations: &[String],
        storage: &StorageContext,
    ) -> Result<Option<Table>> {
        // Someone who asks for `*.csv` does not mean the data files of a table.
        let wants_others = locations.iter().all(|location| !may_be_table_data(location));
        for (root, format) in &self.tables {
            let wants_log = locations.iter().any(|text| format.is_in_log(text));
            let is_data = |file: &Arc<SourceFile>| {
                !(wants_log && format.is_in_log(&file.name[root.len()..]))
                    && (!wants_others || may_be_table_data(&file.name))
            };
            if self.files_from(root).iter().any(is_data) {
                let root = root.strip_suffix('/').unwrap_or(".").to_string();
                return Ok(Some(Table { format: *format, root }));
            }
        }
        let holding = |table: Option<Table>, file: &SourceFile| {
            table.filter(|table| !table.format.is_in_log(&file.name))
        };
        let (mut search, mut directories) = (LocalSearch::default(), HashSet::new());
        let (mut urls, mut objects) = (Vec::new(), Vec::<&SourceFile>::new());
        for start in &self.starts {
            let is_data = |file: &&Arc<SourceFile>| {
                let rest = &file.name[start.len()..];
                (start.is_empty()
                    || start.ends_with('/')
                    || rest.is_empty()
                    || rest.starts_with('/'))
                    && file.archive_entry().is_none()
                    && may_be_table_data(&file.name)
            };
            let Some(file) = self.files_from(start).iter().find(is_data) else { continue };
            if !object_store::is_url(start) {
                let table = search.enclosing(&Path::new(".").join(start), &storage.sandbox);
                if let Some(table) = holding(table, file.as_ref()) {
                    return Ok(Some(table));
                }
            } else if directories.insert(start.rsplit_once('/').map(|(directory, _)| directory)) {
                urls.push(start.clone());
                objects.push(file.as_ref());
            }
        }
        let tables = self.remote.cache.lock().tables_near(urls, &storage.objects)?;
        Ok(tables.into_iter().zip(objects).find_map(|(table, file)| holding(table, file)))
    }

    /// Removes the log files of the tables. The log of Iceberg is not in a hidden directory.
    pub(crate) fn remove_table_logs(&mut self) {
        for (root, format) in &self.tables {
            let log = format!("{root}{}/", format.log_directory());
            if self.files.iter().any(|file| !file.name.starts_with(&log)) {
                self.files.retain(|file| !file.name.starts_with(&log));
                self.skipped.retain(|skipped| !skipped.name.starts_with(&log));
            }
        }
    }

    /// The files whose names start with a prefix.
    pub(super) fn files_from(&self, prefix: &str) -> &[Arc<SourceFile>] {
        let rest = &self.files[self.files.partition_point(|file| file.name.as_str() < prefix)..];
        &rest[..rest.partition_point(|file| file.name.starts_with(prefix))]
    }
}

/// Whether a name is that of a Parquet file or has no extension of another supported format.
fn may_be_table_data(name: &str) -> bool {
    let extension = extension(name);
    InputFormat::Parquet.reader().extensions().contains(&extension.as_str())
        || !InputFormat::is_known_extension(&extension) && extension != "txt"
}
