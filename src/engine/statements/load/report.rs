//! The errors and notes about files that are neither new nor loaded as they are.

use swath_common::error::{Error, Result};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::units::format_counted;

use super::new_files::{Change, NewFiles, Original, Status};
use super::options::{OnChanged, OnDuplicate};
use crate::planner::bad_files::BadFile;

impl Change {
    /// What is said of such a file, after its name.
    pub(super) fn describe(self) -> &'static str {
        match self {
            Change::Edited => "has changed since it was loaded",
            Change::Converted => "may be a converted copy of a loaded file with that name",
            Change::Rewritten => "was written in place of other files, which may have been loaded",
        }
    }
}

impl NewFiles {
    /// A sentence about the first file that `describe` has one for, with the name of that file.
    pub(super) fn describe_first(
        &self,
        describe: impl Fn(&str, usize) -> Option<String>,
    ) -> Option<(&str, String)> {
        let names = self.files.iter().map(|it| it.file.name.as_str());
        let mut found =
            names.enumerate().filter_map(|(idx, name)| Some((name, describe(name, idx)?)));
        let (name, message) = found.next()?;
        Some(match found.count() as u64 {
            0 => (name, message),
            count => (name, format!("{message}, like {}", format_counted(count, "other file"))),
        })
    }

    /// Fails if `describe` says something of any file, which then needs a decision of the user. If
    /// the load goes on without bad files, those are set aside.
    pub(super) fn refuse(
        &self,
        describe: impl Fn(&str, usize) -> Option<String>,
        to_error: impl FnOnce(String, &str) -> Error,
    ) -> Result<()> {
        if self.bad_files.are_tolerated() {
            let refused = self.files.iter().enumerate().filter_map(|(idx, listed)| {
                let reason = format!("it {}", describe(&listed.file.name, idx)?);
                Some((listed.file.name.clone(), BadFile::from_reason(reason)))
            });
            return self.bad_files.add(refused.collect());
        }
        match self.describe_first(|name, idx| Some(format!("{name} {}", describe(name, idx)?))) {
            Some((name, message)) => Err(to_error(message, name)),
            None => Ok(()),
        }
    }

    /// How a file has changed, unless it is skipped as a duplicate.
    pub(super) fn find_change(&self, idx: usize) -> Option<Change> {
        match self.statuses[idx] {
            Status::Changed(change) if self.skipped_original(idx).is_none() => Some(change),
            _ => None,
        }
    }

    fn describe_changed(&self, is_selected: impl Fn(&str) -> bool) -> Option<(&str, String)> {
        self.describe_first(|name, idx| {
            let change = self.find_change(idx)?;
            is_selected(name).then(|| format!("{name} {}", change.describe()))
        })
    }

    pub(super) fn check_unchanged(&self) -> Result<()> {
        if self.options.on_changed != OnChanged::Error {
            return Ok(());
        }
        self.refuse(
            |_, idx| Some(self.find_change(idx)?.describe().to_string()),
            |message, file| self.options.statement.changed_error(message, file),
        )
    }

    /// Says of a duplicate what it equals.
    pub(super) fn describe(&self, original: Original) -> String {
        let reason = match original {
            Original::Copied(idx) | Original::Listed(idx) => {
                return format!("has the same content as {}", self.files[idx].file.name);
            }
            Original::Recorded => "has the same content as a file that was loaded",
            Original::OtherRange => "was loaded with another range of cells",
            Original::SameStamp => "has the size and time of a file that was loaded",
        };
        reason.to_string()
    }

    /// Reports the files that are skipped although they were not loaded as they are.
    pub(super) fn report_skipped(&self, notes: &Notes) {
        if self.options.on_changed == OnChanged::Skip
            && let Some((_, message)) = self.describe_changed(|_| true)
        {
            notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, format!("{message}; skipped"));
        }
        let duplicates = self.describe_first(|name, idx| {
            Some(format!("skipped {name}, which {}", self.describe(self.skipped_original(idx)?)))
        });
        if let Some((_, message)) = duplicates {
            notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
        }
        let wants_copies = self.options.on_duplicate == OnDuplicate::Load;
        let moved = self.describe_first(|name, idx| {
            (wants_copies && self.statuses[idx] == Status::Moved)
                .then(|| format!("skipped {name}, which was loaded from another path"))
        });
        if let Some((_, message)) = moved {
            notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
        }
    }

    /// Reports the selected files whose earlier rows the table keeps.
    pub(super) fn report_repeated(&self, is_selected: impl Fn(&str) -> bool, notes: &Notes) {
        let changed = self.describe_changed(is_selected);
        if let (Some((_, message)), OnChanged::Reload) = (changed, self.options.on_changed) {
            let effect = "all rows were added, and earlier ones were kept; ON_CHANGED 'replace' deletes those";
            notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, format!("{message}; {effect}"));
        }
    }

    /// Reports that a target with a record knows none of the files. That is usual if loaded files
    /// are removed from the source, or if each day has a directory of its own.
    pub(super) fn report_unknown_source(&self, target: &str, notes: &Notes) {
        let is_known = |(idx, status): (usize, &Status)| {
            !matches!(status, Status::Unread | Status::New) || self.originals.contains_key(&idx)
        };
        if self.options.is_forced || self.statuses.iter().enumerate().any(is_known) {
            return;
        }
        let message = format!("{target} has a load record, but none of these files is in it");
        notes.add_tagged(NoteKind::Duplicate, NoteTag::Routine, message);
    }
}
