//! Footer inspection for files that are longer than the sample and can be read at any offset.

use std::sync::Arc;

use super::count_newlines;
use super::shape::Excerpt;
use super::shape::footer::{Footer, Tail};
use super::sniff::Sniffed;
use crate::common::error::Result;
use crate::formats::source_file::SourceFile;

/// Up to this size, a file is read whole to check whether a doubtful row is the sum of the others.
const SUMMED_LEN_MAX_BYTES: u64 = 8 * 1024 * 1024;
/// Up to this size, a file is read whole to find the line number for a note.
const COUNTED_LEN_MAX_BYTES: u64 = 16 * 1024 * 1024;

/// Resolves a pending footer from the end of the file.
pub(super) fn resolve_footer(file: &Arc<SourceFile>, sniffed: &mut Sniffed) -> Result<()> {
    let Sniffed { dialect, names, shape, data_start, notes, .. } = sniffed;
    if !matches!(shape.footer, Footer::Pending { .. }) {
        return Ok(());
    }
    let len = file.identity.len;
    let mut start = len.saturating_sub(shape.footer.tail_len() as u64).max(*data_start);
    let (text, ending) = loop {
        let mut text = vec![0; len.saturating_sub(start) as usize];
        file.read_at(&mut text, start)?;
        let is_complete = start == *data_start;
        let (width, filter) = (names.len(), &shape.filter);
        let tail = Tail { text: &text, is_complete, dialect, width, filter };
        let ending = tail.resolve(shape.footer, &file.name)?;
        if is_complete || ending.doubtful.is_none() || len > SUMMED_LEN_MAX_BYTES {
            break (text, ending);
        }
        start = *data_start;
    };
    let first_line = (ending.has_notes() && len <= COUNTED_LEN_MAX_BYTES)
        .then(|| count_newlines(file, start, dialect.newline) + 1);
    let excerpt =
        Excerpt { file_name: &file.name, text: &text, newline: dialect.newline, first_line };
    notes.extend(ending.notes(&excerpt));
    shape.footer = ending.to_footer(&excerpt, start);
    Ok(())
}
