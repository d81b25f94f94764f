//! One layout for all text files that are read alike, so that memory does not grow with the number
//! of files times the number of columns.
//!
//! Invariant: the type evidence of a pool is the sum of that of its files, so the merged schema is
//! the same as without pools.

use std::collections::HashMap;
use std::sync::Arc;

use swath_formats::json::shared::{merge_layout, shareable_keys};
use swath_formats::{FileLayout, FormatDetails, Found};

use super::layout_cache::{Digest, digest};

/// Beyond this many pools, files are no longer kept apart by their own types, which only notes
/// refer to. Small files of a sparse table have countless combinations of them.
const TYPED_POOLS_MAX: usize = 256;

/// What the files of a pool have in common.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct PoolKey {
    reading: Digest,
    notations: Digest,
    types: Digest,
}

impl PoolKey {
    /// `None` unless the file is CSV or small JSON.
    pub(crate) fn new(layout: &FileLayout) -> Option<Self> {
        if let Some(keys) = shareable_keys(layout) {
            return Some(PoolKey::with_types(digest(&(layout.compression as u8, keys)), layout));
        }
        let csv = layout.csv()?;
        let names: Vec<&str> = layout.columns.iter().map(|column| column.name.as_str()).collect();
        let table = (&csv.dialect, csv.data_start, &csv.shape, csv.has_derived_names, names);
        let sample =
            (csv.all_seen, csv.findings.row_count == 0, &csv.findings.clues, &layout.notes);
        let reading = (layout.compression, table, sample);
        let mut bytes: Vec<u8> = Vec::with_capacity(512);
        postcard::to_extend(&reading, &mut bytes).ok()?;
        Some(PoolKey::with_types(digest(&bytes), layout))
    }

    fn with_types(reading: Digest, layout: &FileLayout) -> Self {
        let types = layout.columns.iter().map(|column| match &column.found {
            Found::Sniffed(evidence) if !evidence.is_empty() => {
                let decision = evidence.decide();
                let decimal = decision.conversion.number.map(|format| format.decimal);
                Some((decision.data_type, decision.order, decimal))
            }
            _ => None,
        });
        let notations = (0..layout.columns.len()).map(|position| layout.notation_key(position));
        let notations = digest(&Vec::from_iter(notations));
        PoolKey { reading, notations, types: digest(&Vec::from_iter(types)) }
    }
}

/// Files that share a layout.
pub(crate) struct Pool {
    pub(crate) layout: FileLayout,
    /// The positions of the files in the dataset.
    pub(crate) members: Vec<usize>,
}

impl Pool {
    fn add(&mut self, idx: usize, layout: &FileLayout) {
        self.members.push(idx);
        if layout.json().is_some() {
            return merge_layout(&mut self.layout, layout);
        }
        for (own, other) in self.layout.columns.iter_mut().zip(&layout.columns) {
            if let (Found::Sniffed(own), Found::Sniffed(other)) = (&mut own.found, &other.found) {
                own.merge(other);
            }
        }
        if let (FormatDetails::Csv(own), Some(other)) = (&mut self.layout.details, layout.csv()) {
            own.findings.row_count = own.findings.row_count.max(other.findings.row_count);
        }
    }

    /// The layout and its files.
    pub(crate) fn finish(mut self) -> (Arc<FileLayout>, Vec<usize>) {
        // These depend on the other files, and would become a part of the keys of cached results.
        if let FormatDetails::Csv(csv) = &mut self.layout.details {
            csv.findings = Default::default();
        }
        (Arc::new(self.layout), self.members)
    }
}

/// The pools of a dataset, in the order of their first files.
#[derive(Default)]
pub(crate) struct Pools {
    pools: Vec<Pool>,
    positions: HashMap<PoolKey, usize>,
}

impl Pools {
    /// Adds a file, which stays alone if it has no key.
    pub(crate) fn add(&mut self, idx: usize, key: Option<PoolKey>, layout: Arc<FileLayout>) {
        let count = self.pools.len();
        let position = key.map_or(count, |key| {
            let keeps_types = count < TYPED_POOLS_MAX || self.positions.contains_key(&key);
            let key = if keeps_types { key } else { PoolKey { types: Digest::default(), ..key } };
            *self.positions.entry(key).or_insert(count)
        });
        match self.pools.get_mut(position) {
            Some(pool) => pool.add(idx, &layout),
            None => {
                self.pools.push(Pool { layout: Arc::unwrap_or_clone(layout), members: vec![idx] })
            }
        }
    }

    pub(crate) fn into_vec(self) -> Vec<Pool> {
        self.pools
    }
}
