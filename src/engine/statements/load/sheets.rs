//! Finds the sheets that a load would leave behind. It reads the first sheet of a workbook, and no
//! later load returns to the file.

use std::collections::BTreeSet;

use swath_common::error::Result;
use swath_dataset::listing::LoadableFile;
use swath_dataset::snapshot::fingerprint::{has_no_values, is_workbook};
use swath_formats::csv::Depth;
use swath_formats::excel::{SheetChoice, list_sheets};
use swath_formats::{FormatOptions, inspect};
use swath_storage::load_record::hash;

use super::ambiguity::sheets_error;
use super::new_files::NewFiles;

/// Fails if no sheet is chosen, and another one that no load has taken has rows under most of the
/// header of the first. It blocks.
pub(super) fn check_sheets(new: &NewFiles, listed: &LoadableFile) -> Result<()> {
    let file = &listed.file;
    if new.format.excel.sheet.is_some() || !is_workbook(file, &new.format) {
        return Ok(());
    }
    // The reader reports a file that is no workbook.
    let sheets = list_sheets(file).unwrap_or_default().into_iter();
    let mut names = sheets.filter(|it| it.is_visible && it.has_values).map(|it| it.name);
    let Some(first) = names.next() else { return Ok(()) };
    let is_loaded = |name: &str| {
        let entries = new.history.get(listed.entry.address);
        let mut entries = entries.chain(new.history.get(listed.entry.relative));
        entries.any(|it| it.sheet == hash(name) as u16)
    };
    let mut others = Vec::from_iter(names.filter(|name| !is_loaded(name)));
    if others.is_empty() {
        return Ok(());
    }
    let read_header = |options: &FormatOptions| -> Option<BTreeSet<String>> {
        let layout = inspect(file, options, Depth::Head).ok()?;
        Some(layout.columns.iter().map(|it| it.name.to_lowercase()).collect())
    };
    let Some(header) = read_header(&new.format) else { return Ok(()) };
    others.retain(|name| {
        let mut options = new.format.clone();
        options.excel.sheet = Some(SheetChoice::Name(name.clone()));
        let is_alike = |other: BTreeSet<String>| {
            2 * other.intersection(&header).count() > other.len().max(header.len())
        };
        read_header(&options).is_some_and(is_alike) && !has_no_values(file, &options)
    });
    if others.is_empty() { Ok(()) } else { Err(sheets_error(&file.name, &first, &others)) }
}
