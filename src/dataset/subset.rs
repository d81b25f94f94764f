//! File subsets: a read of chosen files of a location, such as those that a load has not seen.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use parking_lot::Mutex;

use super::DatasetFile;
use super::options::ReadOptions;
use crate::formats::source_file::SourceFile;
use crate::formats::{FileLayout, Found};

/// The files that stand for a location, which is then not listed.
#[derive(Debug)]
pub(crate) struct FileSubset {
    /// In path order. There is at least one.
    pub(crate) files: Vec<Arc<SourceFile>>,
    /// The names of those that some planned scan has not excluded by their paths.
    scanned: Mutex<HashSet<String>>,
}

impl FileSubset {
    pub(crate) fn new(files: Vec<Arc<SourceFile>>) -> Arc<Self> {
        Arc::new(FileSubset { files, scanned: Mutex::default() })
    }

    pub(super) fn mark_scanned(&self, files: &[&DatasetFile]) {
        self.scanned.lock().extend(files.iter().map(|file| file.source.name.clone()));
    }

    /// The files that were scanned since the last call.
    pub(crate) fn take_scanned(&self) -> HashSet<String> {
        std::mem::take(&mut *self.scanned.lock())
    }
}

impl ReadOptions {
    /// Applies `text_types` to the partition keys and columns that are parsed from text. A cast of
    /// a typed column could round its values.
    pub(super) fn apply_text_types(&mut self, files: &[(&str, &FileLayout)], keys: &[Field]) {
        for (name, data_type) in std::mem::take(&mut self.text_types) {
            let mut found = files
                .iter()
                .filter_map(|(_, layout)| Some(&layout.columns[layout.position_of(&name)?].found))
                .peekable();
            let is_text = found.peek().is_some() && found.all(|it| matches!(it, Found::Sniffed(_)));
            if is_text || keys.iter().any(|key| key.name().to_lowercase() == name) {
                self.types.entry(name).or_insert(data_type);
                self.allows_unused_types |= self.first_schema;
            }
        }
    }
}
