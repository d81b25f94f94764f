//! The names of the columns of many files. Files that have the same ones share a header.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use swath_common::notes::Notes;
use swath_formats::FileLayout;
use swath_formats::source_file::SourceFile;

use super::Search;
use crate::OpenRequest;
use crate::cache::layout_cache::Layouts;
use crate::inspect::file_selection::{FileSelection, ScanHints};
use crate::inspect::sample::Sample;
use crate::inspect::siblings::inspect_files;
use crate::options::ReadOptions;
use crate::schema_merge::unrelated::{Names, are_similar, given_names};

/// Tables of anything have these, so they do not show that two files hold the same kind of rows.
const GENERIC_NAMES: &str =
    "code date description id identifier index key label name order slug time title type value";

pub(super) struct Headers {
    distinct: Vec<Header>,
    /// `None` for a file that has no names, or whose names cannot be read.
    of_files: Vec<Option<usize>>,
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) struct Header {
    pub names: Names,
    is_json: bool,
}

impl Header {
    pub(super) fn is_similar(&self, other: &Header) -> bool {
        // Events of several kinds have few keys in common.
        self.is_json && other.is_json && !self.names.is_disjoint(&other.names)
            || are_similar(&self.names, &other.names)
    }

    /// Whether another has all its columns, or shares three quarters of the columns of each.
    pub(super) fn is_kept_by(&self, other: &Header) -> bool {
        let shared = self.names.intersection(&other.names).count();
        shared == self.names.len() || 4 * shared >= 3 * self.names.len().max(other.names.len())
    }

    pub(super) fn is_generic(&self) -> bool {
        self.names.iter().all(|name| GENERIC_NAMES.split(' ').any(|generic| generic == name))
    }
}

impl Headers {
    /// Inspects the heads of the files that are `wanted`.
    pub(super) fn read(files: &[Arc<SourceFile>], wanted: &[bool], search: &Search<'_>) -> Self {
        let request = OpenRequest {
            id: 0,
            locations: &[],
            options: ReadOptions::default(),
            storage: search.storage,
            mismatches: &Default::default(),
            spelling: &HashMap::new(),
            mentioned: &HashSet::new(),
            hints: ScanHints { limit: Some(0), ..ScanHints::default() },
            selection: &FileSelection::default(),
            layouts: search.layouts,
            zone: None,
            cache: None,
            uses_zone_maps: false,
            column_cache: None,
            thread_count: search.thread_count,
            notes: &Notes::default(),
            in_flight: &Default::default(),
            inspector: None,
        };
        let known = Layouts::load(search.layouts, None, "", files, &request.options.format);
        let layouts = inspect_files(files, wanted, &Sample::heads(files.len()), &known, &request);
        let mut distinct = Vec::new();
        let mut positions: HashMap<Header, usize> = HashMap::new();
        let mut by_layout: HashMap<*const FileLayout, Option<usize>> = HashMap::new();
        let mut add = |layout: &FileLayout| {
            let header = Header { names: given_names(layout), is_json: layout.json().is_some() };
            (!header.names.is_empty()).then(|| {
                *positions.entry(header).or_insert_with_key(|header| {
                    distinct.push(header.clone());
                    distinct.len() - 1
                })
            })
        };
        let of_file = |layout: &swath_common::error::Result<Arc<FileLayout>>| {
            let layout = layout.as_ref().ok()?;
            *by_layout.entry(Arc::as_ptr(layout)).or_insert_with(|| add(layout))
        };
        let of_files = layouts.iter().map(of_file).collect();
        Headers { distinct, of_files }
    }

    /// The number of the header of a file.
    pub(super) fn of_file(&self, file: usize) -> Option<usize> {
        self.of_files[file]
    }

    pub(super) fn get(&self, header: usize) -> &Header {
        &self.distinct[header]
    }
}
