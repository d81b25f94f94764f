//! Keeps the sheet that inspection parsed for the first scan of the same statement.
//!
//! The cache belongs to a source file, so it describes one version of it and is dropped with it.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

use super::SheetLayout;
use super::sheet::Sheet;

/// A larger sheet is parsed again.
const SHEET_LEN_MAX_BYTES: usize = 256 << 20;
/// No further sheet is kept while those of the process hold this much.
const FULL_LEN_BYTES: usize = 64 << 20;

static HELD_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The sheet of a file that was inspected last.
#[derive(Default)]
pub(crate) struct SheetCache(Mutex<Option<Box<Entry>>>);

struct Entry {
    layout: SheetLayout,
    sheet: Sheet,
    len_bytes: usize,
}

impl SheetCache {
    /// Keeps a sheet if there is room. Its merged cells must be filled if the layout says so.
    pub(super) fn put(&self, layout: &SheetLayout, sheet: Sheet) {
        let len_bytes = size_of_val(sheet.cells.as_slice()) + sheet.strings.len_bytes();
        let held = HELD_BYTES.fetch_add(len_bytes, Ordering::Relaxed);
        let entry = Entry { layout: layout.clone(), sheet, len_bytes };
        if held < FULL_LEN_BYTES && len_bytes <= SHEET_LEN_MAX_BYTES {
            *self.0.lock() = Some(Box::new(entry));
        }
    }

    /// Removes the sheet, if it was read with this layout.
    pub(super) fn take(&self, layout: &SheetLayout) -> Option<Sheet> {
        let mut entry = self.0.lock().take_if(|entry| entry.layout == *layout)?;
        Some(std::mem::take(&mut entry.sheet))
    }
}

impl Drop for Entry {
    fn drop(&mut self) {
        HELD_BYTES.fetch_sub(self.len_bytes, Ordering::Relaxed);
    }
}

impl fmt::Debug for SheetCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SheetCache")
    }
}

#[cfg(test)]
mod tests {
    use rust_xlsxwriter::{Format, Workbook};

    use super::*;
    use crate::compression::Compression;
    use crate::excel::MergedFill;
    use crate::excel::inspection::inspect;
    use crate::excel::reader::read_sheet;
    use crate::source_file::SourceFile;
    use crate::{FormatDetails, FormatOptions};

    #[test]
    fn the_first_scan_gets_the_cells_that_a_later_one_parses() {
        let mut book = Workbook::new();
        let sheet = book.add_worksheet();
        sheet.write_row(0, 0, ["region", "amount"]).expect("written");
        sheet.merge_range(1, 0, 3, 0, "north", &Format::new()).expect("written");
        sheet.write_column(1, 1, [1.5, 7.0, 4.0]).expect("written");
        let bytes = book.save_to_buffer().expect("saved");
        let file = SourceFile::from_bytes("a.xlsx".into(), bytes.into());
        for (fill, cell_count) in [(MergedFill::Columns(Vec::new()), 6), (MergedFill::Labels, 8)] {
            let mut options = FormatOptions::default();
            options.excel.fill_merged = fill;
            let layout = inspect(&file, Compression::None, &options).expect("a workbook");
            let FormatDetails::Excel(details) = &layout.details else { panic!("no sheet") };
            let other = SheetLayout { columns: 0..1, ..details.clone() };
            assert!(file.sheet_cache.take(&other).is_none());
            let [first, second] = [true, false].map(|is_cached| {
                assert_eq!(file.sheet_cache.0.lock().is_some(), is_cached);
                let sheet = read_sheet(&file, layout.compression, details).expect("a sheet");
                let cells = sheet.cells.iter();
                cells.map(|it| format!("{it:?} {}", sheet.strings.text(it))).collect::<Vec<_>>()
            });
            assert_eq!(first.len(), cell_count);
            assert_eq!(first, second);
        }
    }
}
