//! The plain files that appended rows join, and with whose types they must agree.
//!
//! Rows that are written straight into a partition such as `sales/year=2024` are read together
//! with those of all other partitions.

use std::path::{Path, PathBuf};

use swath_output::key_and_value;

use super::{DirectoryKind, Target};

/// A directory that has data files.
#[derive(Debug, Clone)]
pub(super) struct ExistingFiles {
    /// The target, or the dataset of which it is a partition.
    pub(super) directory: PathBuf,
    /// One of the files, if its name shows that it has rows.
    pub(super) first: Option<PathBuf>,
}

impl Target {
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
        self.find_enclosing_dataset().or_else(|| exists.then(target_files))
    }

    fn find_enclosing_dataset(&self) -> Option<ExistingFiles> {
        let key = |path: &Path| Some(key_and_value(path.file_name()?.to_str()?)?.0.to_string());
        let outermost = self.path.ancestors().take_while(|path| key(path).is_some()).last()?;
        let directory = outermost.parent()?;
        self.storage.sandbox.check_target(directory).ok()?;
        let first = DirectoryKind::plain(directory, &self.storage).ok()?.first_file(directory)?;
        let sibling = first.ancestors().find(|path| path.parent() == Some(directory))?;
        (key(sibling) == key(outermost))
            .then(|| ExistingFiles { directory: directory.to_path_buf(), first: Some(first) })
    }
}
