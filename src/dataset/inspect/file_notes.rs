//! The notes of inspected files, which are worded once the dataset is known.

use swath_common::notes::{FoundDoubt, Notes};
use swath_formats::{FORMATS, FileLayout};

use crate::{Dataset, DatasetFile};

/// Adds the notes of the inspected files of a dataset that has `count` files.
pub(crate) fn report_file_notes(files: &[(&str, &FileLayout)], count: usize, notes: &Notes) {
    notes.describe_files(count);
    for (name, layout) in files.iter().filter(|(_, layout)| !layout.notes.is_empty()) {
        let notes = notes.for_file(name);
        layout.notes.iter().for_each(|note| notes.add_file_note(note));
    }
}

/// The table function that reads files of this layout.
pub(crate) fn read_function(layout: Option<&FileLayout>) -> &'static str {
    let entry = FORMATS.iter().find(|entry| layout.is_some_and(|it| it.format == entry.0));
    entry.map_or("read_csv", |(_, function, _)| *function)
}

impl Dataset {
    /// The table function and the name of the first file that a doubt can be about. `None` if it is
    /// about another dataset.
    pub fn find_doubted_file(&self, found: &FoundDoubt) -> Option<(&'static str, &str)> {
        // The name of a sheet starts with that of its file.
        let name = found.file.as_deref().or(found.name.as_deref());
        let is_named =
            |file: &&DatasetFile| name.is_none_or(|it| it.starts_with(&file.source.name));
        let file = match self.files.iter().find(is_named) {
            None if found.dataset == Some(self.id) => self.files.first()?,
            named => named?,
        };
        Some((read_function(file.layout.as_deref().ok()), &file.source.name))
    }
}
