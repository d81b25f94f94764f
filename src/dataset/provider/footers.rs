//! Access to the Parquet footers of a dataset, which holds only what its files have in common.

use std::collections::HashSet;
use std::sync::Arc;

use swath_common::error::{Error, Result};
use swath_common::parallel::map_in_parallel;
use swath_formats::FileLayout;
use swath_formats::parquet::Footer;

use crate::{Dataset, DatasetFile, REQUESTS_MAX};

/// Reading this many local footers is worth starting a thread.
const FILES_PER_THREAD_MIN: usize = 16;

impl DatasetFile {
    /// The footer of a Parquet file, for some of its columns. Blocks on I/O.
    ///
    /// # Errors
    /// When it cannot be read, or the file has another format.
    pub fn footer(&self, columns: &[String]) -> Result<Footer> {
        match self.layout.as_ref().map_err(Error::clone)?.parquet() {
            Some(layout) => layout.select(columns).footer(&self.source),
            None => Err(Error::internal(format!("{} is not a Parquet file", self.source.name))),
        }
    }

    /// The rows of a Parquet file, without those that its table has deleted.
    ///
    /// # Errors
    /// As [`DatasetFile::footer`].
    pub fn parquet_row_count(&self) -> Result<u64> {
        Ok(self.footer(&[])?.row_count())
    }

    pub(crate) fn is_parquet(&self) -> bool {
        self.layout.as_ref().is_ok_and(|layout| layout.parquet().is_some())
    }
}

impl Dataset {
    /// The layouts of the inspected files. One that several files share is returned once.
    pub fn distinct_layouts(&self) -> impl Iterator<Item = &FileLayout> {
        with_distinct_layouts(&self.files).map(|(_, layout)| layout)
    }

    /// Whether DuckDB, which numbers the columns of a CSV file without a header from 0, would take
    /// one of these lower-case names for another column.
    pub fn has_shifted_column(&self, mentioned: &HashSet<String>) -> bool {
        let names = self.schema.fields().iter().map(|field| field.name()).zip(1_usize..);
        let numbered = names.take_while(|(name, number)| **name == format!("column{number}"));
        let used: Vec<bool> = numbered.map(|(name, _)| mentioned.contains(name)).collect();
        used.split_last().is_some_and(|(_, others)| others.contains(&true))
            && self.options.format.csv.names.is_none()
            && self.distinct_layouts().filter_map(|it| it.csv()).any(|csv| !csv.dialect.header)
    }

    /// The rows of all inspected Parquet files.
    ///
    /// # Errors
    /// When a footer cannot be read.
    pub fn parquet_row_count(&self) -> Result<u64> {
        let files = Vec::from_iter(self.files.iter().filter(|file| file.is_parquet()));
        let counts = self.read_each(&files, DatasetFile::parquet_row_count)?;
        Ok(counts.into_iter().fold(0, u64::saturating_add))
    }

    /// The name and the row count of each Parquet file that `is_wanted`.
    ///
    /// # Errors
    /// When a footer cannot be read.
    pub fn parquet_row_counts(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Vec<(&str, u64)>> {
        let files = self.files.iter().filter(|it| it.is_parquet() && is_wanted(&it.source.name));
        let files = Vec::from_iter(files);
        let counts = self.read_each(&files, DatasetFile::parquet_row_count)?;
        Ok(files.iter().map(|file| file.source.name.as_str()).zip(counts).collect())
    }

    /// Reads something of each of some files, in parallel.
    pub(crate) fn read_each<T: Send>(
        &self,
        files: &[&DatasetFile],
        read: impl Fn(&DatasetFile) -> Result<T> + Sync,
    ) -> Result<Vec<T>> {
        let is_remote = files.first().is_some_and(|file| file.source.as_object().is_some());
        let thread_count = if is_remote { REQUESTS_MAX } else { self.thread_count };
        let thread_count = thread_count.min(files.len() / FILES_PER_THREAD_MIN);
        map_in_parallel(files.to_vec(), thread_count, read).into_iter().collect()
    }
}

/// The first of the files that have each layout.
pub(crate) fn with_distinct_layouts<'a>(
    files: impl IntoIterator<Item = &'a DatasetFile>,
) -> impl Iterator<Item = (&'a DatasetFile, &'a FileLayout)> {
    let (mut seen, mut last) = (HashSet::new(), 0);
    files.into_iter().filter_map(move |file| {
        let layout = file.layout.as_ref().ok()?;
        let address = Arc::as_ptr(layout).addr();
        let is_new = std::mem::replace(&mut last, address) != address && seen.insert(address);
        is_new.then_some((file, layout.as_ref()))
    })
}
