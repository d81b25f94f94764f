//! The other side of a `diff`. Its files count for type inference as siblings in one directory do,
//! so that equal fields get equal values on both sides.

use std::collections::HashSet;
use std::sync::Arc;

use swath_common::notes::NoteTag;
use swath_formats::excel::ExcelOptions;
use swath_formats::{FileLayout, Found, InputFormat};

use super::TypeMismatches;
use super::column::Column;
use crate::Dataset;

#[derive(Debug)]
pub struct ComparedFiles {
    /// The first file of each layout.
    files: Vec<(String, Arc<FileLayout>)>,
    pub(crate) mismatches: TypeMismatches,
}

impl ComparedFiles {
    /// Adds what the files show of a column.
    pub(super) fn add_to(&self, column: &mut Column) {
        for (file, layout) in &self.files {
            if let Some(position) = layout.position_of(&column.name)
                && let found @ Found::Sniffed(evidence) = &layout.columns[position].found
                && let Some(key) = layout.notation_key(position)
            {
                column.add(file, found);
                column.notations.add(file, key, evidence);
            }
        }
    }
}

impl Dataset {
    /// Its files as the siblings of those of another dataset. `None` unless both infer types, and
    /// do so with the same options.
    pub fn as_compared_with(&self, other: &Dataset) -> Option<ComparedFiles> {
        let ours = &self.options.format.csv;
        let theirs = &other.options.format.csv;
        let are_alike = ours.notation == theirs.notation && ours.all_varchar == theirs.all_varchar;
        if !are_alike || !self.infers_types() || !other.infers_types() {
            return None;
        }
        let mut seen = HashSet::new();
        let firsts = self.layouts().filter(|(_, layout)| seen.insert(Arc::as_ptr(layout)));
        let files = firsts.map(|(file, layout)| (file.to_string(), Arc::clone(layout))).collect();
        Some(ComparedFiles { files, mismatches: self.mismatches.clone() })
    }

    /// Whether it consists of workbooks, and no option selects their sheets or cells.
    pub fn reads_default_sheets(&self) -> bool {
        self.options.format.excel == ExcelOptions::default()
            && self.layouts().all(|(_, layout)| layout.format == InputFormat::Excel)
    }

    pub fn omits_sheets(&self) -> bool {
        let mut notes = self.layouts().flat_map(|(_, layout)| &layout.notes);
        notes.any(|note| note.tag == Some(NoteTag::OtherSheets))
    }

    fn infers_types(&self) -> bool {
        self.columns.iter().any(|column| column.guessed)
    }

    fn layouts(&self) -> impl Iterator<Item = (&str, &Arc<FileLayout>)> {
        self.files.iter().filter_map(|it| Some((it.source.name.as_str(), it.layout.as_ref().ok()?)))
    }
}
