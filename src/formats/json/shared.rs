//! One layout for many JSON files, so that they cost about what one file with their rows does.
//!
//! Invariant: the shapes of a shared layout are the merged shapes of the files that were inspected.
//! If those are not all of its files, it is provisional.

use std::collections::HashSet;
use std::sync::Arc;

use super::chunks::CHUNK_LEN_BYTES;
use super::inspect::{are_confirmable, can_confirm, columns_of, provisional_sample_len};
use super::shape::merge_members;
use super::{Confirmation, JsonFormat};
use crate::compression::Compression;
use crate::csv::Depth;
use crate::source_file::SourceFile;
use crate::{FileFormat, FileLayout, FormatDetails, FormatOptions, Found, InputFormat};

/// Fewer files are inspected one by one.
const PROVISIONAL_FILES_MIN: usize = 32;
const SAMPLE_FILES_MAX: usize = 256;

/// The sorted keys of a JSON file, if files with the same keys and compression can share its layout.
pub fn shareable_keys(layout: &FileLayout) -> Option<Vec<&str>> {
    let json = layout.json().filter(|json| {
        !json.is_stream
            && !json.is_sample
            && json.checkpoints.is_empty()
            && json.confirmation.is_none()
    })?;
    let mut keys: Vec<&str> = json.members.iter().map(|member| member.name.as_str()).collect();
    keys.sort_unstable();
    Some(keys)
}

/// Adds the keys and values of another JSON file to a layout.
pub fn merge_layout(layout: &mut FileLayout, other: &FileLayout) {
    if let (FormatDetails::Json(json), Some(other)) = (&mut layout.details, other.json()) {
        merge_members(&mut json.members, &other.members);
        layout.columns = columns_of(&json.members);
    }
}

/// Whether these are many local JSON files, too small to be split, whose scans can confirm a layout.
pub fn can_share_sample(files: &[Arc<SourceFile>], options: &FormatOptions) -> bool {
    let is_json = |file: &SourceFile| match options.format {
        Some(format) => format == InputFormat::Json,
        None => JsonFormat.has_extension(Compression::strip_extension(&file.name)),
    };
    files.len() >= PROVISIONAL_FILES_MIN
        && files.iter().all(|file| {
            is_json(file)
                && file.identity.len < 2 * CHUNK_LEN_BYTES
                && can_confirm(file, &options.csv)
        })
}

/// A provisional layout for all such files from the first ones, unless those differ in a way that
/// notes report.
pub fn sample_files(files: &[Arc<SourceFile>], options: &FormatOptions) -> Option<FileLayout> {
    let mut missing_len = provisional_sample_len(files.iter().map(|file| file.identity.len).sum());
    let mut layouts = Vec::new();
    for file in files.iter().take(SAMPLE_FILES_MAX) {
        layouts.push(crate::inspect(file, options, Depth::Head).ok()?);
        missing_len = missing_len.saturating_sub(file.identity.len);
        if missing_len == 0 {
            break;
        }
    }
    let mut merged = layouts.first()?.clone();
    layouts[1..].iter().for_each(|other| merge_layout(&mut merged, other));
    let strings: HashSet<&str> = columns_where(&merged, true).collect();
    let agrees = |layout: &FileLayout| {
        (layout.format, layout.compression) == (merged.format, merged.compression)
            && columns_where(layout, false).all(|name| !strings.contains(name))
    };
    // A file with all keys shows that the others are no unrelated tables.
    let has_all_keys = |layout: &FileLayout| layout.columns.len() == merged.columns.len();
    if !layouts.iter().all(agrees) || !layouts.iter().any(has_all_keys) {
        return None;
    }
    let FormatDetails::Json(json) = &mut merged.details else { return None };
    json.confirmation = Some(Arc::new(Confirmation::new(files.len(), &options.csv)));
    are_confirmable(&json.members).then_some(merged)
}

/// The columns with values that are, or are not, inferred as strings.
fn columns_where(layout: &FileLayout, is_string: bool) -> impl Iterator<Item = &str> {
    layout.columns.iter().filter_map(move |column| {
        let Found::Sniffed(seen) = &column.found else { return None };
        let matches = !seen.is_empty() && seen.decide().data_type.is_string() == is_string;
        matches.then_some(column.name.as_str())
    })
}
