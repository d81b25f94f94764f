//! Columns that files call by different names are one column: by the option `rename`, or because
//! the names are [variants](super::name_variants) of each other.
//!
//! Schemas are merged from copies of the layouts that have the new names. Scans use the original
//! layouts, and find a column by its [`ColumnSpec::stored_names`].

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{FileNote, NoteKind, NoteTag, Notes};
use swath_formats::FileLayout;
use swath_formats::csv::decode::ColumnSpec;

use super::name_variants::{Variant, find_variants};
use crate::options::ReadOptions;

/// The layouts of a dataset in which a name changes.
#[derive(Default)]
pub(crate) struct RenamedLayouts {
    /// By the address of the original.
    layouts: HashMap<*const FileLayout, Option<FileLayout>>,
    /// For each lower-case name of the dataset, those that the files have for it.
    stored_names: BTreeMap<String, BTreeSet<String>>,
    variants: BTreeMap<String, Variant>,
}

impl RenamedLayouts {
    /// # Errors
    /// When a file has two columns that would get one name.
    pub(crate) fn new(
        files: &[(&str, &FileLayout)],
        options: &ReadOptions,
        mentioned: &HashSet<String>,
    ) -> Result<Self> {
        let variants = find_variants(files, options, mentioned);
        let mut renamed = RenamedLayouts { variants, ..RenamedLayouts::default() };
        if options.renames.is_empty() && renamed.variants.is_empty() {
            return Ok(renamed);
        }
        for (file, layout) in files {
            let address = std::ptr::from_ref(*layout);
            if !renamed.layouts.contains_key(&address) {
                let copy = renamed.rename(layout, options);
                renamed.layouts.insert(address, copy.map_err(|it| it.at(Place::file(*file)))?);
            }
        }
        Ok(renamed)
    }

    /// `None` if no name changes.
    fn rename(&mut self, layout: &FileLayout, options: &ReadOptions) -> Result<Option<FileLayout>> {
        let mut copy = None;
        let mut old_names: HashMap<String, String> = HashMap::new();
        for (position, column) in layout.columns.iter().enumerate() {
            let old = column.name.to_lowercase();
            let new = options.renames.get(&old).unwrap_or(&column.name);
            let new = self.variants.get(&new.to_lowercase()).map_or(new, |it| &it.kept);
            // The objects of one JSON file may well differ in their keys.
            if let Some(other) = old_names.insert(new.to_lowercase(), column.name.clone())
                && other.to_lowercase() != old
                && layout.json().is_none()
            {
                let message = format!(
                    "cannot rename to `{new}`: the file has both `{other}` and `{}`",
                    column.name
                );
                return Err(Error::data(message)
                    .with_code(ErrorCode::AmbiguousColumn)
                    .hint("give one of them another name in the option `rename`"));
            }
            self.stored_names.entry(new.to_lowercase()).or_default().insert(old);
            if *new != column.name {
                copy.get_or_insert_with(|| layout.clone()).columns[position].name.clone_from(new);
            }
        }
        Ok(copy)
    }

    /// The same files, with the new names.
    pub(crate) fn apply<'a>(
        &'a self,
        files: &[(&'a str, &'a FileLayout)],
    ) -> Vec<(&'a str, &'a FileLayout)> {
        let find = |layout: &FileLayout| self.layouts.get(&std::ptr::from_ref(layout))?.as_ref();
        files.iter().map(|(file, layout)| (*file, find(layout).unwrap_or(layout))).collect()
    }

    /// Tells the merged columns what the files call them.
    pub(crate) fn add_stored_names(&self, columns: &mut [ColumnSpec]) {
        for column in columns {
            let name = column.name.to_lowercase();
            if let Some(stored) = self.stored_names.get(&name)
                && stored.iter().any(|it| *it != name)
            {
                column.stored_names = stored.iter().cloned().collect();
            }
        }
    }

    pub(crate) fn report_variants(&self, notes: &Notes) {
        for Variant { written, kept } in self.variants.values() {
            let message =
                format!("read `{written}` as `{kept}`, which differs only in punctuation");
            let note = FileNote::tagged(NoteKind::Renamed, NoteTag::Routine, message);
            notes.add_file_note(&note.about([kept.as_str()]));
        }
    }

    /// Reports the names that are probably misspelled. A load sees only some files of its source.
    pub(crate) fn report_unused(&self, options: &ReadOptions, notes: &Notes) {
        if options.earlier_loads.is_some() {
            return;
        }
        for (old, new) in &options.renames {
            if !self.stored_names.contains_key(&new.to_lowercase()) {
                let message = format!("no file has the column `{old}` of the option `rename`");
                notes.add(NoteKind::Renamed, message);
            }
        }
    }
}
