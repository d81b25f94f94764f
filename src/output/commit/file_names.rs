//! Gives the replacement of a file the name of that file, which may be the only record of a shop or
//! a day, and by which globs and other programs find it.
//!
//! Both files exist until the commit point, so the replacement is first published under a name of
//! its own. A second journal entry then adds a hard link with the old name, and removes the new one.
//!
//! Invariant: both entries leave the same rows. If the second fails, the next change of the file
//! restores its name.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use swath_common::platform::paths::portable_path;
use swath_formats::part_names::{is_generated_name, original_name};
use swath_storage::two_phase::{BEGIN, COMMIT};

use super::journal::{Change, Journal};
use super::origins::OriginMarkers;
use super::{Commit, check_name_free, new_id};

/// Paths relative to the target.
struct Rename {
    from: PathBuf,
    to: PathBuf,
}

impl Commit {
    /// Renames the published replacements of the files that people have named. The caller holds the
    /// lock.
    pub(super) fn restore_names(&self, journal: &Journal) -> io::Result<()> {
        let renames = self.find_renames();
        if renames.is_empty() {
            return Ok(());
        }
        let mut origins = OriginMarkers::read(&self.target)?;
        for Rename { from, to } in &renames {
            origins.follow_rename(&self.target.join(from), &self.target.join(to))?;
        }
        let add = renames.iter().map(|it| it.to.clone()).chain(origins.added.clone());
        let remove = renames.iter().map(|it| it.from.clone()).chain(origins.removed);
        let change = Change {
            add: add.map(portable_path).collect(),
            remove: remove.map(portable_path).collect(),
            ..Change::default()
        };
        let id = new_id();
        let begin = journal.file_path(&format!("{BEGIN}{id}"));
        let committed = journal.file_path(&format!("{COMMIT}{id}"));
        let linked = (|| {
            journal.begin(&begin, &change)?;
            self.link_all(&renames)?;
            self.write_markers(&self.target, &origins.added)?;
            self.disk.rename(&begin, &committed)?;
            self.disk.sync_directory(&journal.directory)
        })();
        match linked {
            Ok(()) => journal.finish(&committed, &change),
            Err(_) => journal.recover(),
        }
    }

    fn find_renames(&self) -> Vec<Rename> {
        let mut names = BTreeSet::new();
        let mut renames = Vec::new();
        for (directory, name) in self.files.iter().filter(|(_, name)| !is_generated_name(name)) {
            let Some(original) = original_name(name) else { continue };
            let to = Path::new(directory).join(original);
            if check_name_free(&self.target.join(&to)).is_ok() && names.insert(to.clone()) {
                renames.push(Rename { from: Path::new(directory).join(name), to });
            }
        }
        renames
    }

    fn link_all(&self, renames: &[Rename]) -> io::Result<()> {
        for Rename { from, to } in renames {
            self.disk.hard_link(&self.target.join(from), &self.target.join(to))?;
        }
        self.sync_directories(&self.target)
    }
}
