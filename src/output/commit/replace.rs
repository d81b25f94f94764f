//! File replacement: a commit that removes given files and adds others with the same rows.
//!
//! It is optimistic. The files are read without a lock, and the commit fails with a transient error
//! if one of them has changed or been removed since. Files that were added meanwhile are kept.
//!
//! A program that appends to a file takes no lock, and can write between that check and the
//! removal. So the files are first moved to the stage, and deleted only if they are still
//! unchanged.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::fs::{self, Metadata};
use std::io;
use std::path::{Path, PathBuf};

use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::identity::is_same_file;
use swath_common::platform::open_files::OpenFiles;
use swath_storage::sandbox::Sandbox;

use super::fs_ops::Disk;
use super::journal::{Journal, JournalStep, check_journal};
use super::origins::{COMPACTED, compaction_markers, origin_key_from_metadata};
use super::publish::bump_versions;
use super::{Commit, IfExists, JOURNAL, JournalState, STAGE_PREFIX, StagingArea};
use crate::{OutputFile, PartitionedWriteOptions};

/// Leaves room for the marker, the ID, an origin and the extension in a file name of 255 bytes.
pub(super) const STEM_LEN_MAX_BYTES: usize = 160;

/// A commit that replaces files. If it is dropped before it is published, nothing changes.
#[derive(Debug)]
pub struct Replacement {
    pub(super) commit: Commit,
    created_count: usize,
}

impl Replacement {
    /// Starts a commit to an existing directory.
    ///
    /// # Errors
    /// When the directory cannot be written to.
    pub fn begin(target: &Path, sandbox: &Sandbox, commit_point: &CommitPoint) -> Result<Self> {
        let (sandbox, commit_point) = (sandbox.clone(), commit_point.clone());
        let options = PartitionedWriteOptions { sandbox, commit_point, ..Default::default() };
        Ok(Replacement { commit: Commit::begin_append(target, options)?, created_count: 0 })
    }

    /// Cleans up after killed writers. A directory that needs no cleanup is not written to.
    ///
    /// # Errors
    /// When the journal cannot be read, or a file cannot be deleted.
    pub fn recover(target: &Path, sandbox: &Sandbox, commit_point: &CommitPoint) -> Result<()> {
        let fail = |error: io::Error| Error::cannot_write(target, &error);
        let Some(state) = JournalState::read(target).map_err(fail)? else { return Ok(()) };
        if state.changes.is_empty() {
            check_journal(&target.join(JOURNAL)).map_err(fail)?;
            Disk(sandbox.clone()).sweep(&target.join(JOURNAL), STAGE_PREFIX);
            return Ok(());
        }
        let commit = Replacement::begin(target, sandbox, commit_point)?.commit;
        let locked = commit.lock_parent_datasets().and_then(|_journals| commit.lock_journal());
        locked.map(drop).map_err(|error| commit.to_error(&error))
    }

    /// Stages a file whose name sorts next to `{stem}.{extension}`, so that readers see rows and
    /// columns in the same order as before.
    ///
    /// # Errors
    /// When it cannot be created.
    pub fn create(&mut self, directory: &str, stem: &str, extension: &str) -> Result<OutputFile> {
        let stem = stem.split_once(COMPACTED).map_or(stem, |(original, _)| original);
        let stem = &stem[..stem.floor_char_boundary(STEM_LEN_MAX_BYTES)];
        let name =
            format!("{stem}{COMPACTED}{}-{}.{extension}", self.commit.id, self.created_count);
        self.created_count += 1;
        self.commit.stage_file(directory.to_string(), name)
    }

    /// Records that a staged file has the rows of these files.
    pub fn set_origins<'a>(
        &mut self,
        file: &OutputFile,
        origins: impl Iterator<Item = (&'a Path, &'a Metadata)>,
    ) {
        let keys: Vec<u64> =
            origins.map(|(path, metadata)| origin_key_from_metadata(path, metadata)).collect();
        let name = file.target().file_name().unwrap_or_default().to_string_lossy();
        self.commit.origin_markers.extend(compaction_markers(&name, &keys));
    }

    /// A stage for the files that take the place of those from [`Replacement::create`].
    pub fn open_staging_area(&self) -> Result<StagingArea> {
        self.commit.open_staging_area()
    }

    /// Adds the staged files and removes the `replaced` ones: paths below the target, each with
    /// its metadata from before it was read. Returns how the journals have changed.
    ///
    /// # Errors
    /// When a replaced file has changed or the disk fails. The directory is then unchanged, unless
    /// the error names a file that was written to after the commit point.
    pub fn publish(mut self, replaced: Vec<(PathBuf, Metadata)>) -> Result<Vec<JournalStep>> {
        if self.commit.files.is_empty() {
            return Ok(Vec::new());
        }
        self.commit.replaced = replaced;
        self.lock_and_publish().map_err(|error| self.commit.to_error(&error))
    }

    fn lock_and_publish(&self) -> io::Result<Vec<JournalStep>> {
        let parents = self.commit.lock_parent_datasets()?;
        let Some(journal) = self.commit.lock_journal()? else { return Ok(Vec::new()) };
        let locked: Vec<&Journal> = parents.iter().chain([&journal]).collect();
        let before = locked.iter().copied().map(Journal::state).collect::<io::Result<Vec<_>>>()?;
        self.commit.publish_locked(&journal)?;
        bump_versions(&parents);
        // The commit has taken effect, so it must not report an error.
        let steps = locked.into_iter().zip(before).filter_map(|(it, before)| {
            Some(JournalStep { directory: it.target.clone(), before, after: it.state().ok()? })
        });
        Ok(steps.collect())
    }
}

impl Commit {
    /// Starts a commit that keeps the other files of an existing directory.
    pub(super) fn begin_append(target: &Path, options: PartitionedWriteOptions) -> Result<Self> {
        let options = PartitionedWriteOptions { if_exists: IfExists::Append, ..options };
        let commit = Commit::begin(target, &options)?.filter(|commit| !commit.is_staged_outside());
        commit.ok_or_else(|| Error::cannot_write(target, &io::ErrorKind::NotFound.into()))
    }

    /// Fails unless each replaced file is still part of the dataset, and each one that was read is
    /// unchanged. The caller holds the lock.
    pub(super) fn check_replaced(&self) -> io::Result<()> {
        for (path, then) in &self.read {
            if !fs::metadata(self.target.join(path)).is_ok_and(|now| is_unchanged(then, &now)) {
                return Err(conflict(path));
            }
        }
        let parents = self.replaced.iter().flat_map(|(path, _)| path.ancestors().skip(1));
        // After a crash in a partition, only the journal of that partition marks files as removed.
        let mut removed = HashSet::new();
        for parent in parents.collect::<BTreeSet<_>>() {
            let state = JournalState::read(&self.target.join(parent))?.unwrap_or_default();
            removed.extend(state.invisible_files().map(|path| parent.join(path)));
        }
        let is_removed =
            |path: &&PathBuf| removed.contains(*path) || !self.target.join(path).exists();
        let gone = self.replaced.iter().map(|(path, _)| path).find(is_removed);
        gone.map_or(Ok(()), |path| Err(conflict(path)))
    }

    /// Fails unless each replaced file is unchanged, and not open for writing.
    pub(super) fn check_replaced_idle(&self) -> io::Result<()> {
        if self.replaced.is_empty() {
            return Ok(());
        }
        let open = OpenFiles::scan();
        let mut replaced = self.replaced.iter();
        let busy = replaced.find(|(path, then)| !is_idle(&self.target.join(path), then, &open));
        busy.map_or(Ok(()), |(path, _)| Err(conflict(path)))
    }

    /// Moves the replaced files to the stage, after the commit point. Returns the new path of each
    /// file that could be moved.
    pub(super) fn move_replaced_to_stage(&self) -> HashMap<PathBuf, PathBuf> {
        let mut moved = HashMap::new();
        for (idx, (path, _)) in self.replaced.iter().enumerate() {
            let staged = self.stage.path.join(format!("replaced-{idx}.tmp"));
            if self.disk.rename(&self.target.join(path), &staged).is_ok() {
                moved.insert(path.clone(), staged);
            }
        }
        moved
    }

    /// Saves the moved files that were written to after the last check from being deleted with the
    /// stage. They get hidden names, because their first rows are also in the new files.
    pub(super) fn keep_late_writes(&self, moved: &HashMap<PathBuf, PathBuf>) -> io::Result<()> {
        if moved.is_empty() {
            return Ok(());
        }
        let (open, mut hints) = (OpenFiles::scan(), Vec::new());
        for (idx, (path, then)) in self.replaced.iter().enumerate() {
            let Some(staged) = moved.get(path) else { continue };
            // The stage is gone if another writer has replaced the directory.
            if is_idle(staged, then, &open) || !staged.exists() {
                continue;
            }
            let original = self.target.join(path);
            let kept = original.with_file_name(format!(".unmerged-{}-{idx}", self.id));
            self.disk.rename(staged, &kept)?;
            hints.push(format!(
                "{} is now {}; only its first {} bytes were merged",
                original.display(),
                kept.display(),
                then.len()
            ));
        }
        if hints.is_empty() {
            return Ok(());
        }
        let message = "the files were merged, but another program wrote to them during the commit";
        let error = Error::data(message).with_code(ErrorCode::IoError);
        Err(io::Error::other(hints.into_iter().fold(error, Error::hint)))
    }
}

/// Whether a file still matches the metadata `then`, and no process has it open for writing.
fn is_idle(path: &Path, then: &Metadata, open: &OpenFiles) -> bool {
    fs::symlink_metadata(path)
        .is_ok_and(|now| is_unchanged(then, &now) && !open.contains(path, &now))
}

fn is_unchanged(then: &Metadata, now: &Metadata) -> bool {
    is_same_file(then, now)
        && (then.len(), then.modified().ok()) == (now.len(), now.modified().ok())
}

fn conflict(path: &Path) -> io::Error {
    let message = format!("another writer changed {} after it was read", path.display());
    io::Error::new(io::ErrorKind::ResourceBusy, message)
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::super::tests::{OLD, read, set, write};
    use super::*;
    use crate::commit::fs_ops;

    const MERGED: [(&str, &str); 2] = [("k=1", "a"), ("k=2", "bc")];

    /// Merges the files of `k=2`, and calls `meanwhile` just before the commit.
    fn merge(target: &Path, meanwhile: impl FnOnce()) -> Result<()> {
        let replaced = ["k=2/part-00001.csv", "k=2/part-00002.csv"]
            .map(|path| (path.into(), fs::metadata(target.join(path)).expect("exists")));
        let mut commit = Replacement::begin(target, &Sandbox::default(), &CommitPoint::default())?;
        commit.create("k=2", "part-00001", "csv")?.handle().write_all(b"bc").expect("written");
        meanwhile();
        commit.publish(replaced.into()).map(drop)
    }

    fn dataset() -> (tempfile::TempDir, PathBuf) {
        let dir = tempfile::tempdir().expect("dir");
        let target = dir.path().join("t");
        write(&target, IfExists::Error, None, &OLD).expect("old");
        (dir, target)
    }

    #[test]
    fn a_kill_at_any_step_leaves_the_old_or_the_new_files() {
        for steps in 0.. {
            let (_dir, target) = dataset();
            fs_ops::STEPS_LEFT.set(steps);
            fs_ops::CRASHES.set(true);
            let merged = merge(&target, || {});
            let left = fs_ops::STEPS_LEFT.replace(usize::MAX);
            let expected = set(if merged.is_ok() { &MERGED } else { &OLD });
            assert_eq!(read(&target), expected, "after {steps} steps");
            Replacement::recover(&target, &Sandbox::default(), &CommitPoint::default())
                .expect("recovers");
            // Programs that ignore the journal now see the same.
            fs::remove_dir_all(target.join(JOURNAL)).ok();
            assert_eq!(read(&target), expected, "after {steps} steps and recovery");
            if left > 0 {
                assert!(merged.is_ok() && steps > 10, "{steps}");
                break;
            }
        }
    }

    #[test]
    fn what_is_appended_after_a_kill_survives_the_recovery() {
        let mut reported_count = 0;
        for steps in 0.. {
            let (_dir, target) = dataset();
            fs_ops::STEPS_LEFT.set(steps);
            fs_ops::CRASHES.set(true);
            let _ = merge(&target, || {});
            let left = fs_ops::STEPS_LEFT.replace(usize::MAX);
            let file = fs::File::options()
                .create(true)
                .append(true)
                .open(target.join("k=2/part-00002.csv"));
            file.and_then(|mut file| file.write_all(b"late")).expect("appended");
            let recover =
                || Replacement::recover(&target, &Sandbox::default(), &CommitPoint::default());
            let is_reported = recover().is_err();
            recover().expect("recovers");
            let mut files = fs::read_dir(target.join("k=2")).expect("lists").flatten();
            let kept = files.find(|it| fs::read(it.path()).expect("reads").ends_with(b"late"));
            assert_eq!(kept.expect("kept").file_name() != "part-00002.csv", is_reported, "{steps}");
            reported_count += usize::from(is_reported);
            if left > 0 {
                break;
            }
        }
        assert!(reported_count > 0);
    }

    #[test]
    fn a_concurrent_append_is_kept() {
        let (_dir, target) = dataset();
        let append = || drop(write(&target, IfExists::Append, None, &[("k=2", "d")]));
        merge(&target, append).expect("merges");
        assert_eq!(read(&target), set(&[("k=1", "a"), ("k=2", "bc"), ("k=2", "d")]));
    }

    #[test]
    fn a_file_that_is_opened_for_writing_meanwhile_fails_the_commit() {
        let (_dir, target) = dataset();
        let mut writer = None;
        let open = || fs::File::options().append(true).open(target.join("k=2/part-00002.csv"));
        let merged = merge(&target, || writer = open().ok());
        assert!(writer.is_some() && merged.expect_err("conflicts").is_transient());
        assert_eq!(read(&target), set(&OLD));
    }

    #[test]
    fn a_file_that_grows_after_the_commit_point_is_kept() {
        let (_dir, target) = dataset();
        let replacement = Replacement::begin(&target, &Sandbox::default(), &CommitPoint::default());
        let mut commit = replacement.expect("begins").commit;
        commit.replaced = ["k=2/part-00001.csv", "k=2/part-00002.csv"]
            .map(|path| (path.into(), fs::metadata(target.join(path)).expect("exists")))
            .into();
        fs::write(target.join("k=2/part-00002.csv"), "cd").expect("written");
        let error = commit.keep_late_writes(&commit.move_replaced_to_stage()).expect_err("late");
        assert!(error.to_string().contains("only its first 1 bytes were merged"), "{error}");
        drop(commit);
        let left = fs::read_dir(target.join("k=2")).expect("lists").flatten();
        let left: Vec<_> = left.map(|file| fs::read(file.path()).expect("reads")).collect();
        assert_eq!(left, [b"cd"]);
    }

    #[test]
    fn a_concurrent_change_of_a_replaced_file_fails_the_commit() {
        let changes: [fn(&Path); 4] = [
            |target| drop(write(target, IfExists::ReplacePartitions, None, &[("k=2", "d")])),
            |target| drop(write(target, IfExists::Overwrite, None, &OLD)),
            |target| fs::write(target.join("k=2/part-00002.csv"), "cd").expect("written"),
            |target| {
                let change = r#"{"add":[],"remove":["part-00002.csv"]}"#;
                fs::create_dir(target.join("k=2/.swath")).expect("created");
                fs::write(target.join("k=2/.swath/commit-1"), change).expect("written");
            },
        ];
        for change in changes {
            let (_dir, target) = dataset();
            let mut changed = BTreeSet::new();
            let merged = merge(&target, || {
                change(&target);
                changed = read(&target);
            });
            assert!(merged.expect_err("conflicts").is_transient());
            assert_eq!(read(&target), changed);
        }
    }
}
