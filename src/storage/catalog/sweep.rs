//! Garbage collection of the data files of a catalog.
//!
//! A file is deleted only if swath has recorded it as garbage and no definition mentions it, so
//! checking out another git branch never costs data. There are two records:
//!
//! - `NAME.staged` marks a file that is being written. Its writer keeps the marker locked.
//! - `epoch-N` lists the files that a commit replaced. Each statement holds a shared lock on the
//!   latest epoch, and the files of an epoch are deleted once all earlier epochs are unlocked.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

use parking_lot::Mutex;
use swath_common::platform::files::sync_directory;

use super::names::{is_data_file, listed_data_files, mentioned_data_files, new_data_file};
use super::participant::is_entry;
use super::{DATA, Files, JOURNAL, Kind, Store, WORK, list, try_lock};
use crate::two_phase::{BEGIN, COMMIT, id_of_record};

const EPOCH: &str = "epoch-";
const STAGED: &str = ".staged";

/// Keeps the data files that a statement may read from being deleted.
#[derive(Debug)]
pub struct Lease {
    epoch: Option<File>,
}

impl Lease {
    /// Ends the lease early, because the statement has read all that it needs.
    pub fn release(&self) {
        if let Some(epoch) = &self.epoch {
            let _ = epoch.unlock();
        }
    }
}

/// A data file that no table lists yet. Dropping it deletes the file.
#[derive(Debug)]
pub struct StagedFile {
    name: String,
    /// The file and its marker.
    paths: Mutex<Vec<PathBuf>>,
    _lock: File,
}

impl StagedFile {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Once a commit has begun, only the definitions tell whether the file is in use.
    pub(super) fn leave_to_sweep(&self) {
        self.paths.lock().clear();
    }
}

impl Drop for StagedFile {
    fn drop(&mut self) {
        for path in self.paths.get_mut() {
            let _ = fs::remove_file(path);
        }
    }
}

impl Store {
    /// Creates a data file for a table.
    pub fn stage(&self, table: &str) -> io::Result<(StagedFile, File)> {
        let name = new_data_file(table);
        let marker_name = format!("{name}{STAGED}");
        // No sweep may find the marker before it is locked.
        let catalog_lock = self.open_work_file("lock")?;
        catalog_lock.lock_shared()?;
        let marker = self.open_work_file(&marker_name)?;
        marker.lock()?;
        let directory = self.subdirectory(DATA)?;
        let path = directory.join(&name);
        let file = self.sandbox.open_with(&path, File::options().write(true).create_new(true))?;
        drop(catalog_lock);
        let paths = Mutex::new(vec![path, self.work_path(&marker_name)]);
        let staged = StagedFile { name, paths, _lock: marker };
        sync_directory(&directory)?;
        Ok((staged, file))
    }

    /// Requires the shared lock. There is no protection in a catalog that cannot be written.
    pub(super) fn lease(&self) -> Lease {
        let lock = || {
            let latest = self.epochs()?.pop().unwrap_or(0);
            let epoch = self.open_work_file(&format!("{EPOCH}{latest}"))?;
            epoch.lock_shared().map(|()| epoch)
        };
        Lease { epoch: lock().ok() }
    }

    /// Begins a new epoch if a commit removes data files from the tables.
    pub(super) fn retire(&self, before: &Files, after: &Files) -> io::Result<()> {
        let retired = retired_files(before, after);
        if retired.is_empty() {
            return Ok(());
        }
        let next = self.epochs()?.pop().unwrap_or(0).saturating_add(1);
        self.write_atomically(&self.work_path(&format!("{EPOCH}{next}")), &retired.join("\n"))
    }

    /// Completes and sweeps what earlier processes left, unless the catalog is busy.
    pub(super) fn clean_up(&self) -> io::Result<()> {
        let is_leftover = |name: &String| {
            name == JOURNAL
                || is_entry(name, COMMIT)
                || name.ends_with(STAGED)
                || name.ends_with(".tmp")
        };
        let names = list(&self.directory.join(WORK))?;
        if !names.iter().any(is_leftover) && self.epochs()?.len() < 2 {
            return Ok(());
        }
        let Some(_lock) = try_lock(self.open_work_file("lock")?)? else { return Ok(()) };
        self.replay_entries()?;
        self.replay_journal()?;
        self.sweep(&self.read_files().map_err(io::Error::other)?)
    }

    /// Deletes the garbage that nobody uses. Requires the exclusive lock.
    pub(super) fn sweep(&self, files: &Files) -> io::Result<()> {
        if files.iter().any(|(file, text)| file.kind == Kind::Table && text.is_err()) {
            return Ok(());
        }
        // No definition lists the data files of a two-phase commit yet.
        if list(&self.directory.join(WORK))?.iter().any(|name| {
            id_of_record(name).is_some() || is_entry(name, BEGIN) || is_entry(name, COMMIT)
        }) {
            return Ok(());
        }
        let epochs: Vec<String> =
            self.epochs()?.iter().map(|number| format!("{EPOCH}{number}")).collect();
        let lists = epochs.iter().map(|name| self.read_text(&self.work_path(name)));
        let lists: Vec<String> = lists.collect::<io::Result<_>>()?;
        let mut ended_count = 0;
        while ended_count + 1 < epochs.len()
            && try_lock(self.open_work_file(&epochs[ended_count])?)?.is_some()
        {
            ended_count += 1;
        }
        let (unread, read) = lists.split_at(lists.len().min(ended_count + 1));
        let in_use = table_strings(files).chain(read.iter().map(String::as_str));
        let in_use: HashSet<&str> = in_use.flat_map(mentioned_data_files).collect();
        let delete = |name: &str| match is_data_file(name) && !in_use.contains(name) {
            true => self.remove(&self.data_path(name)),
            false => Ok(()),
        };
        unread.iter().flat_map(|list| list.lines()).try_for_each(delete)?;
        if unread.last().is_some_and(|list| !list.is_empty()) {
            // A file that git restores later is no longer garbage.
            self.open_work_file(&epochs[ended_count])?.set_len(0)?;
        }
        epochs[..ended_count].iter().try_for_each(|name| self.remove(&self.work_path(name)))?;
        for name in list(&self.directory.join(WORK))? {
            if let Some(data_file) = name.strip_suffix(STAGED) {
                if try_lock(self.open_work_file(&name)?)?.is_none() {
                    continue;
                }
                delete(data_file)?;
            } else if !name.ends_with(".tmp") {
                continue;
            }
            self.remove(&self.work_path(&name))?;
        }
        Ok(())
    }

    /// The numbers of the epochs, in ascending order.
    fn epochs(&self) -> io::Result<Vec<u64>> {
        let names = list(&self.directory.join(WORK))?;
        let mut numbers: Vec<u64> =
            names.iter().filter_map(|name| name.strip_prefix(EPOCH)?.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }
}

/// The data files that a commit removes from the tables.
pub(super) fn retired_files(before: &Files, after: &Files) -> Vec<String> {
    let kept: HashSet<&str> = table_strings(after).flat_map(mentioned_data_files).collect();
    listed_files(before).filter(|name| !kept.contains(name.as_str())).collect()
}

/// The data files of all tables.
pub fn listed_files(files: &Files) -> impl Iterator<Item = String> {
    let listed = table_strings(files).filter_map(|text| listed_data_files(text).ok());
    listed.flat_map(|(_, files)| files)
}

fn table_strings(files: &Files) -> impl Iterator<Item = &str> {
    let tables = files.iter().filter(|(file, _)| file.kind == Kind::Table);
    tables.filter_map(|(_, text)| text.as_deref().ok())
}
