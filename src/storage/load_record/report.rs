//! The report of a load: what it has done with each file that it has recorded or set aside.
//!
//! Invariant: no report decides whether a file is new, and none has a value from inside a file.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use swath_common::error::{Error, Result};
use swath_common::loaded_file::{LoadState, LoadedFile};

use super::LoadRecord;
use super::document::{Document, invalid_document};

#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    /// The number of the load. One that only sets files aside shares it with the next.
    pub generation: u32,
    /// Microseconds since 1970.
    pub time: u64,
    pub files: Vec<ReportedFile>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct ReportedFile {
    pub name: String,
    /// See [`super::FileEntry::lineage`].
    pub lineage: u64,
    pub state: LoadState,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rows: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected_rows: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether the load has deleted the rows of its earlier versions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replaces: bool,
    /// Whether an earlier release has loaded it, at a time that is not known.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_older: bool,
}

impl Report {
    /// # Errors
    /// None that a user can cause.
    pub fn to_document(&self) -> Result<Document> {
        let json = serde_json::to_vec(self).map_err(|error| Error::internal(error.to_string()))?;
        Document::compress(&json)
    }
}

impl LoadRecord {
    /// Each version of each file, in the order of the loads. A file counts as set aside only until
    /// the next report of it. Those that no report names come first, and have an empty name.
    ///
    /// # Errors
    /// When a report is damaged.
    pub fn list_files(&self) -> Result<Vec<LoadedFile>> {
        let decode = |document: &Document| {
            serde_json::from_slice::<Report>(&document.decompress()?).map_err(invalid_document)
        };
        let mut reports = self.reports.iter().map(decode).collect::<Result<Vec<_>>>()?;
        reports.sort_by_key(|report| (report.generation, report.time));
        let mut files = Vec::new();
        let mut later_names = HashSet::new();
        // For the files of later reports, whether one of them has replaced the earlier rows.
        let mut later: HashMap<u64, bool> = HashMap::new();
        for report in reports.iter().rev() {
            for file in report.files.iter().rev() {
                let is_superseded =
                    !later_names.insert(&file.name) || later.contains_key(&file.lineage);
                let is_replaced = later.entry(file.lineage).or_default();
                let state = match file.state {
                    LoadState::SetAside if is_superseded => continue,
                    LoadState::Loaded if *is_replaced => LoadState::Replaced,
                    state => state,
                };
                *is_replaced |= file.replaces;
                let mut listed = LoadedFile::new(file.name.clone(), state, file.reason.clone());
                let time = UNIX_EPOCH.checked_add(Duration::from_micros(report.time));
                listed.time = if file.is_older { None } else { time };
                listed.rows = file.rows;
                listed.rejected_rows = file.rejected_rows;
                files.push(listed);
            }
        }
        let unnamed = LoadedFile::new(String::new(), LoadState::Loaded, None);
        files.extend(std::iter::repeat_n(unnamed, self.count_unreported(&reports)));
        files.reverse();
        Ok(files)
    }

    /// The number of loaded files that releases without reports have recorded, and no later load
    /// has listed.
    fn count_unreported(&self, reports: &[Report]) -> usize {
        let reported = reports.iter().flat_map(|report| &report.files);
        let reported = reported.filter(|file| file.state != LoadState::SetAside);
        let mut lineages: HashSet<u64> = self.files.iter().map(|file| file.lineage).collect();
        reported.for_each(|file| _ = lineages.remove(&file.lineage));
        let addresses: HashSet<u64> = self.files.iter().map(|file| file.address).collect();
        lineages.len() + self.addresses.iter().filter(|it| !addresses.contains(&it.address)).count()
    }
}
