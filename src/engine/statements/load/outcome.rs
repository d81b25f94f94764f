//! What a load has done with each file: for its caller, for its record and for the log of a job.

use std::collections::HashMap;
use std::time::{SystemTime, UNIX_EPOCH};

use datafusion::error::DataFusionError;
use swath_common::error::Result;
use swath_common::loaded_file::{LoadState, LoadedFile, loaded_files_table};
use swath_common::notes::{NoteKind, NoteTag, Notes};
use swath_common::units::format_counted;
use swath_formats::csv::reject::Reject;
use swath_storage::load_record::{Report, ReportedFile};
use swath_storage::object_store::shown;

use super::loader::Loader;
use super::new_files::Status;
use crate::planner::Planned;

pub(super) struct Outcome {
    /// One for each listed file.
    files: Vec<LoadedFile>,
    /// The files that the record learns of.
    pub(super) report: Report,
}

/// The result of a dry run.
pub(in crate::statements) fn describe_files(files: &[LoadedFile]) -> Result<Planned> {
    Ok(Planned::from_batch(loaded_files_table(files).map_err(DataFusionError::from)?))
}

impl Loader {
    /// The scans must have ended. `rejects` has one item for each rejected row.
    pub(super) fn describe_outcome(&self, notes: &Notes, rejects: &[Reject]) -> Result<Outcome> {
        let now = SystemTime::now();
        let time = now.duration_since(UNIX_EPOCH).map_or(0, |it| it.as_micros() as u64);
        let mut report =
            Report { generation: self.files.history.next_generation(), time, files: Vec::new() };
        let mut footer_rows: HashMap<&str, u64> = HashMap::new();
        if let Some(dataset) = &self.selection.dataset {
            footer_rows.extend(dataset.parquet_row_counts(|name| self.takes(name))?);
        }
        let rejected = rejects.chunk_by(|one, other| one.file == other.file);
        let rejected: HashMap<&str, u64> =
            rejected.map(|rows| (rows[0].file.as_str(), rows.len() as u64)).collect();
        let mut files = Vec::with_capacity(self.files.files.len());
        for (idx, listed) in self.files.files.iter().enumerate() {
            let name = listed.file.name.as_str();
            let (state, reason) = self.find_state(idx);
            let mut file = LoadedFile::new(shown(name), state, Some(reason));
            if state == LoadState::Loaded {
                file.rows = footer_rows.get(name).copied().or_else(|| notes.file_rows(name));
                file.rejected_rows = Some(rejected.get(name).copied().unwrap_or(0));
            }
            let reported = self.to_reported(idx, &file);
            if !self.files.options.is_dry_run && reported.as_ref().is_some_and(|it| !it.is_older) {
                file.time = Some(now);
            }
            report.files.extend(reported);
            files.push(file);
        }
        // What needs attention comes first.
        files.sort_by_key(|file| file.state);
        Ok(Outcome { files, report })
    }

    fn find_state(&self, idx: usize) -> (LoadState, String) {
        let new = &self.files;
        let listed = &new.files[idx];
        let status = new.statuses[idx];
        if let (Status::Excluded, Some(bad)) = (status, new.bad_files.get(&listed.file.name)) {
            let stops =
                new.options.is_dry_run && !new.options.skips_bad_files && !bad.is_unreadable;
            return (if stops { LoadState::Error } else { LoadState::SetAside }, bad.reason);
        }
        let change = new.find_change(idx).map(|change| format!("it {}", change.describe()));
        if new.is_candidate(idx) && self.takes(&listed.file.name) {
            let is_again = new.options.is_forced && new.history.contains(listed.entry.lineage);
            let reason = if is_again { "FORCE loads it again" } else { "it is new" };
            return (LoadState::Loaded, change.unwrap_or_else(|| reason.into()));
        }
        let reason = if let Some(original) = new.skipped_original(idx) {
            format!("it {}", new.describe(original))
        } else if self.only_recorded.contains(&listed.file.name) {
            "the table has its rows from another statement".into()
        } else if new.is_candidate(idx) {
            "the query does not select it".into()
        } else if new.replaces_others(&listed.entry) {
            "it was written in place of loaded files".into()
        } else if status == Status::Moved {
            "it was loaded from another path".into()
        } else {
            change.unwrap_or_else(|| "it was loaded before".into())
        };
        (LoadState::Skipped, reason)
    }

    /// `None` for a file of which the record needs no new report.
    fn to_reported(&self, idx: usize, file: &LoadedFile) -> Option<ReportedFile> {
        let new = &self.files;
        let listed = &new.files[idx];
        let mut reported = ReportedFile {
            name: file.file.clone(),
            lineage: listed.entry.lineage,
            state: file.state,
            rows: file.rows,
            rejected_rows: file.rejected_rows,
            reason: file.reason.clone(),
            replaces: file.state == LoadState::Loaded && new.is_replaced(idx),
            is_older: false,
        };
        let is_recorded = match file.state {
            LoadState::Loaded => true,
            LoadState::SetAside => {
                reported.lineage = listed.entry.new_lineage();
                reported.reason = new.bad_files.get(&listed.file.name).map(|bad| bad.summary);
                !self.set_aside_before.contains(&(reported.name.clone(), reported.reason.clone()))
            }
            _ if new.statuses[idx].is_loaded() && !new.replaces_others(&listed.entry) => {
                reported = ReportedFile {
                    state: LoadState::Loaded,
                    reason: None,
                    is_older: true,
                    ..reported
                };
                self.record.reports.is_empty()
            }
            _ => new.is_recognized(idx) || self.only_recorded.contains(&listed.file.name),
        };
        is_recorded.then_some(reported)
    }
}

impl Outcome {
    fn count(&self, state: LoadState) -> u64 {
        self.files.iter().filter(|file| file.state == state).count() as u64
    }

    /// A sentence about the files with a state, if there are any.
    fn describe(&self, state: LoadState) -> Option<String> {
        let first = self.files.iter().find(|file| file.state == state)?;
        let others = match self.count(state) - 1 {
            0 => String::new(),
            count => format!(" and {}", format_counted(count, "other file")),
        };
        Some(format!("{} ({}){others}", first.file, first.reason.as_deref().unwrap_or_default()))
    }

    /// Ends a dry run.
    pub(super) fn into_dry_run(self, notes: &Notes) -> Result<Planned> {
        let stop = self.describe(LoadState::Error);
        let stop =
            stop.map(|files| format!("; the load would stop at {files}")).unwrap_or_default();
        let message = format!("this was a dry run, so nothing was written{stop}");
        notes.add_tagged(NoteKind::NotWritten, NoteTag::Routine, message);
        let result = describe_files(&self.files);
        notes.set_loaded_files(self.files);
        result
    }

    /// Tells the caller and the log of a load that has added so many rows.
    pub(super) fn announce(self, loader: &Loader, row_count: u64, notes: &Notes) {
        let files = |count: u64| format_counted(count, "file");
        let mut line = format!(
            "loaded {} from {} into {}",
            format_counted(row_count, "row"),
            files(self.count(LoadState::Loaded)),
            loader.shown
        );
        if let before @ 1.. = loader.files.loaded_before_count() as u64 {
            line += &format!("; skipped {} from earlier loads", files(before));
        }
        if let recorded @ 1.. = loader.only_recorded.len() as u64 {
            line += &format!("; recorded {} without loading", files(recorded));
        }
        if let Some(set_aside) = self.describe(LoadState::SetAside) {
            line += &format!("; set {} aside", files(self.count(LoadState::SetAside)));
            let message = format!("set aside {set_aside}; for advice, load without ON_ERROR");
            notes.add_tagged(NoteKind::Skipped, NoteTag::Routine, message);
        }
        notes.set_outcome(line);
        notes.set_loaded_files(self.files);
    }
}
