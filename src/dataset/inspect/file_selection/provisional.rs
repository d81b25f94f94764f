//! The provisional layouts of an attempt (see `formats::json::provisional`), which its scans must
//! confirm before it has any effect.

use std::collections::HashMap;
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::json::{Confirmation, Samples, unconfirmed};

use super::{Coverage, FileSelection};

#[derive(Debug, Default)]
pub(super) struct Provisional {
    /// Whether large JSON files may get provisional layouts.
    may_sample: bool,
    /// The datasets that have some, by their numbers.
    datasets: HashMap<u64, ProvisionalDataset>,
    json_samples: Arc<Samples>,
}

#[derive(Debug, Default)]
struct ProvisionalDataset {
    columns: Vec<String>,
    files: Vec<Arc<Confirmation>>,
}

impl Provisional {
    pub(super) fn new(may_sample: bool) -> Self {
        Provisional { may_sample, ..Provisional::default() }
    }

    pub(super) fn remove_dataset(&mut self, dataset: u64) {
        self.datasets.remove(&dataset);
    }
}

impl FileSelection {
    pub(crate) fn may_sample(&self) -> bool {
        let inner = self.0.lock();
        inner.provisional.may_sample && inner.coverage < Coverage::AllFiles
    }

    /// The JSON streams and objects of which only the start is inspected.
    pub fn json_samples(&self) -> Arc<Samples> {
        Arc::clone(&self.0.lock().provisional.json_samples)
    }

    pub fn forbid_provisional_layouts(&self) {
        self.0.lock().provisional.may_sample = false;
    }

    pub(crate) fn add_provisional_layouts(&self, dataset: u64, mut files: Vec<Arc<Confirmation>>) {
        files.dedup_by(|one, other| Arc::ptr_eq(one, other));
        if !files.is_empty() {
            self.0.lock().provisional.datasets.entry(dataset).or_default().files.extend(files);
        }
    }

    /// Names the columns that come from the files of a dataset, for [`Self::require_confirmed`].
    pub(crate) fn name_columns(&self, dataset: u64, names: impl Iterator<Item = String>) {
        if let Some(dataset) = self.0.lock().provisional.datasets.get_mut(&dataset) {
            dataset.columns = names.collect();
        }
    }

    pub fn has_provisional_layouts(&self) -> bool {
        !self.0.lock().provisional.datasets.is_empty()
    }

    /// Records that the result depends on the column at a position in the schema of a dataset.
    pub fn require_confirmed(&self, dataset: u64, column: usize) {
        if let Some(dataset) = self.0.lock().provisional.datasets.get(&dataset)
            && let Some(name) = dataset.columns.get(column)
        {
            dataset.files.iter().for_each(|file| file.require([name.as_str()]));
        }
    }

    /// Fails unless scans have confirmed all provisional layouts of this attempt.
    pub fn check_confirmed(&self) -> Result<()> {
        let inner = self.0.lock();
        let mut files = inner.provisional.datasets.values().flat_map(|dataset| &dataset.files);
        if files.all(|file| file.is_complete()) { Ok(()) } else { Err(unconfirmed()) }
    }

    /// Returns whether there were provisional layouts; later plans then have none.
    pub fn discard_provisional_layouts(&self) -> bool {
        let mut inner = self.0.lock();
        let had_any = !std::mem::take(&mut inner.provisional.datasets).is_empty();
        inner.provisional.may_sample &= !had_any;
        had_any
    }
}
