//! The plain files that new rows join, and with whose types they must agree.
//!
//! Rows that are written straight into a partition such as `sales/year=2024` are read together
//! with those of all other partitions.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::platform::paths::path_text;
use swath_dataset::Dataset;
use swath_dataset::partitions::hive_partitions::keys_in;
use swath_formats::part_names::is_generated_name;
use swath_output::key_and_value;

use super::append_check::{format_of, open_stored};
use super::{DirectoryKind, Target};
use crate::planner::Planner;

/// A directory that has data files.
#[derive(Debug, Clone)]
pub(super) struct ExistingFiles {
    /// The target, or the dataset of which it is a partition.
    pub(super) directory: PathBuf,
    /// One of the files, if its name shows that it has rows.
    pub(super) first: Option<PathBuf>,
}

impl ExistingFiles {
    /// The partition keys of the first file that are not NULL, with their values.
    pub(super) fn first_keys(&self) -> impl Iterator<Item = (String, String)> {
        let keys = self.first.iter().flat_map(|first| keys_in(&path_text(first)));
        keys.filter_map(|(key, value)| Some((key, value?)))
    }
}

impl Target {
    /// The files that will be read together with the new ones.
    pub(super) fn joined(&self) -> Option<&ExistingFiles> {
        self.existing.as_ref().or(self.enclosing.as_ref())
    }

    /// Opens them. `None` if they cannot be read, or if the write replaces them all.
    pub(super) async fn open_joined(&self, planner: &Planner<'_>) -> Option<Arc<Dataset>> {
        let directory = &self.joined()?.directory;
        if let Some(stored) = self.stored.as_ref().filter(|_| *directory == self.path) {
            return Some(Arc::clone(stored));
        }
        let stays =
            |name: &str| self.existing.is_some() || !Path::new(name).starts_with(&self.path);
        let stored = open_stored(planner, directory).await;
        stored.filter(|stored| stored.files.iter().any(|file| stays(&file.source.name)))
    }

    /// The dataset of a partition, or of a file in one, that the write creates or replaces.
    pub(super) fn find_other_partitions(&self) -> Option<ExistingFiles> {
        if self.if_exists().keeps_existing_files() {
            return None;
        }
        if self.directory.is_some() {
            return self.find_enclosing_dataset(&self.path);
        }
        format_of(&self.path)?;
        let dataset = self.find_enclosing_dataset(self.path.parent()?)?;
        // `day=1/orders.csv` and `day=1/users.csv` belong to different tables.
        let name = dataset.first.as_ref()?.file_name()?;
        (Some(name) == self.path.file_name() || is_generated_name(name.to_str()?))
            .then_some(dataset)
    }

    /// `None` unless the write adds rows to plain files that exist already.
    pub(super) fn find_existing_files(&self) -> Option<ExistingFiles> {
        let kind =
            &self.directory.as_ref().filter(|it| it.options.if_exists.keeps_existing_files())?.kind;
        let exists = match kind {
            DirectoryKind::Local(_) => self.path.is_dir(),
            DirectoryKind::Store(directory) => !directory.names().is_empty(),
            #[cfg(feature = "delta")]
            DirectoryKind::Delta(_) => return None,
        };
        let target_files =
            || ExistingFiles { directory: self.path.clone(), first: kind.first_file(&self.path) };
        self.find_enclosing_dataset(&self.path).or_else(|| exists.then(target_files))
    }

    fn find_enclosing_dataset(&self, partition: &Path) -> Option<ExistingFiles> {
        let key = |path: &Path| Some(key_and_value(path.file_name()?.to_str()?)?.0.to_string());
        let outermost = partition.ancestors().take_while(|path| key(path).is_some()).last()?;
        let directory = outermost.parent()?;
        self.storage.sandbox.check_target(directory).ok()?;
        let first = DirectoryKind::plain(directory, &self.storage).ok()?.first_file(directory)?;
        let sibling = first.ancestors().find(|path| path.parent() == Some(directory))?;
        (key(sibling) == key(outermost))
            .then(|| ExistingFiles { directory: directory.to_path_buf(), first: Some(first) })
    }
}
