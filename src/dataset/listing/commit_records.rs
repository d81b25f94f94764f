//! Commit records of other engines: skips the parts that those engines would not read.

use std::sync::Arc;

use swath_common::error::Result;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_formats::source_file::SourceFile;

use super::databricks::find_excluded_parts;
use super::skip::{SkipReason, file_name};
use super::spark_log::{STREAMING_LOG, is_spark_part, read_committed_names};
use super::suggest::no_match_error;
use super::{Listing, Skipped, StorageContext};

impl Listing {
    /// Skips the parts that a job of Databricks or Spark has replaced or did not commit. A file
    /// that the user names is read.
    pub fn follow_commit_records(&mut self, storage: &StorageContext) {
        let mut excluded = find_excluded_parts(self, storage);
        for root in &self.streaming_roots {
            let names = self.files_from(root).iter().map(|file| file.name.clone());
            let mut parts = Vec::from_iter(names.filter(|name| is_spark_part(name)));
            if parts.is_empty() {
                continue;
            }
            let Some(committed) = read_committed_names(root, storage) else {
                self.notes.insert(doubt_streaming_log(root));
                continue;
            };
            parts.retain(|path| !committed.contains(file_name(path)));
            excluded.extend(parts.into_iter().map(|path| (path, SkipReason::Uncommitted)));
        }
        excluded.retain(|path, _| !self.named.contains(path));
        if excluded.is_empty() {
            return;
        }
        let is_excluded = |file: &mut Arc<SourceFile>| excluded.contains_key(&file.name);
        for file in self.files.extract_if(.., is_excluded) {
            self.skipped.push(Skipped { reason: excluded[&file.name], name: file.name.clone() });
        }
        self.skipped.sort();
    }

    /// Fails if every file has been skipped.
    pub(crate) fn check_has_files(
        &self,
        locations: &[String],
        storage: &StorageContext,
    ) -> Result<()> {
        if self.files.is_empty()
            && !self.skipped.is_empty()
            && let Some(location) = locations.first()
        {
            return Err(no_match_error(location, storage, self.skipped.clone()));
        }
        Ok(())
    }
}

fn doubt_streaming_log(root: &str) -> FileNote {
    let doubt = Doubt::new(Doubted::Contents)
        .with_advice("to read only committed files, restore the log")
        .with_advice("to read all files, add the read option ignore_table_log => true");
    let message = format!(
        "{root}{STREAMING_LOG} is incomplete, so it does not show which files Spark committed"
    );
    FileNote::doubting(NoteKind::Layout, doubt, message)
}
