//! Reads beyond the sample that decide the shape of a file: its end, and parts that may have totals.

use std::ops::Range;
use std::sync::Arc;

use swath_common::error::Result;

use super::count_newlines;
pub(super) use super::replay::Replay;
use super::shape::Excerpt;
use super::shape::footer::Footer;
use super::shape::late::LabelWatch;
use super::shape::tail::Tail;
use super::sniff::Sniffed;
use crate::compression::Compression;
use crate::source_file::SourceFile;

/// Up to this size, a file is read whole to find the line number for a note.
const COUNTED_LEN_MAX_BYTES: u64 = 16 * 1024 * 1024;
/// Labels are looked for in this much text at a time.
const WINDOW_LEN_BYTES: u64 = 1024 * 1024;

/// Resolves a pending footer from the end of a seekable file.
pub(super) fn resolve_footer(file: &Arc<SourceFile>, sniffed: &mut Sniffed) -> Result<()> {
    let Sniffed { dialect, names, shape, data_start, notes, .. } = sniffed;
    let (dialect, data_start) = (&*dialect, *data_start);
    if !matches!(shape.footer, Footer::Pending { .. }) {
        return Ok(());
    }
    let (len, newline) = (file.identity.len, dialect.newline);
    let offset = len.saturating_sub(shape.footer.tail_len() as u64).max(data_start);
    let mut text = vec![0; len.saturating_sub(offset) as usize];
    file.read_at(&mut text, offset)?;
    let excerpt = Excerpt { file_name: &file.name, text: &text, newline, offset, first_line: None };
    let tail = Tail { excerpt, is_complete: offset == data_start, dialect, names };
    let data = Replay::new(file, Compression::None, data_start);
    let first_line =
        || (len <= COUNTED_LEN_MAX_BYTES).then(|| count_newlines(file, offset, newline) + 1);
    notes.extend(tail.resolve(shape, |shape| data.check_totals(dialect, shape), first_line)?);
    Ok(())
}

/// Checks the totals of a seekable file if a part of it may have one. This lets the result be
/// cached with the layout.
pub(super) fn find_late_totals(
    file: &Arc<SourceFile>,
    sniffed: &mut Sniffed,
    part: Range<u64>,
) -> Result<()> {
    let Sniffed { dialect, names, shape, data_start, notes, .. } = sniffed;
    let end = part.end.min(shape.footer.offset().unwrap_or(file.identity.len));
    let (mut start, newline) = (part.start.max(*data_start), dialect.newline);
    let mut watch = LabelWatch::new(dialect, names.len(), shape);
    while start + 1 < end && shape.may_have_late_totals() {
        let mut window = vec![0; (end - start).min(WINDOW_LEN_BYTES) as usize];
        file.read_at(&mut window, start)?;
        let Some(first) = memchr::memchr(newline, &window) else { break };
        let text = &window[first + 1..];
        let len = match start + window.len() as u64 == file.identity.len {
            true => text.len(),
            false => memchr::memrchr(newline, text).map_or(0, |at| at + 1),
        };
        if let Some((_, suspects)) = watch.find(text, 0..len) {
            shape.suspects = suspects;
            let data = Replay::new(file, Compression::None, *data_start);
            let totals = data.check_totals(dialect, shape)?.unwrap_or_default();
            shape.add_totals(totals);
            shape.has_checked_totals = true;
            notes.extend(shape.report_totals(&file.name, names));
        }
        start += (first + len).max(1) as u64;
    }
    Ok(())
}
