//! The notes of inspected files, which are worded once the dataset is known.

use swath_common::notes::{DatasetFiles, Notes};
use swath_formats::FileLayout;

use crate::provider::FILENAME;

/// Adds the notes of the inspected files of a dataset that has `count` files.
pub(crate) fn report_file_notes(files: &[(&str, &FileLayout)], count: usize, notes: &Notes) {
    let has_filename = |layout: &FileLayout| {
        layout.csv().is_some()
            && layout.columns.iter().any(|column| column.name.eq_ignore_ascii_case(FILENAME))
    };
    let hides_filename = files.iter().any(|(_, layout)| has_filename(layout));
    notes.describe_files(DatasetFiles { count, hides_filename });
    for (name, layout) in files.iter().filter(|(_, layout)| !layout.notes.is_empty()) {
        let notes = notes.for_file(name);
        layout.notes.iter().for_each(|note| notes.add_file_note(note));
    }
}
