//! Conversions: the doubt of a scan that reads `a.csv` beside `a.csv.gz` or `a.parquet`.
//!
//! Names only select the candidates. The doubt needs their first rows to agree.

use std::collections::HashMap;

use datafusion::arrow::array::RecordBatch;
use swath_common::notes::{Doubt, Doubted, FileNote, NoteKind};
use swath_common::units::{format_counted, quote_literal};
use swath_common::values::display::Values;
use swath_formats::csv::decode::ColumnSpec;

use crate::inspect::file_rows::read_first_rows;
use crate::listing::strip_extensions;
use crate::{Dataset, DatasetFile};

const COMPARED_COLUMNS_MAX: usize = 32;
/// If this many pairs differ, equal names mean nothing in the dataset.
const COMPARED_PAIRS_MAX: usize = 64;
/// What Spark puts before `.parquet`.
const CODECS: [&str; 5] = [".gz", ".gzip", ".lz4", ".snappy", ".zstd"];

/// Doubts two of `files` whose names differ only in their extensions, and whose rows agree.
pub(super) fn find_conversion(dataset: &Dataset, files: &[&DatasetFile]) -> Option<FileNote> {
    let mut pairs = find_namesakes(files);
    pairs.retain(|pair| !pair.iter().all(|file| dataset.repetitions.is_named(&file.source.name)));
    let mut compared = pairs.iter().take(COMPARED_PAIRS_MAX);
    let [one, other] = compared.find(|pair| is_conversion(dataset, **pair) == Some(true))?;
    let one = one.source.name.as_str();
    let other = other.source.name.as_str();
    let more = match pairs.len() as u64 - 1 {
        0 => String::new(),
        count => format!(" ({} with such names)", format_counted(count, "other pair")),
    };
    let message = format!("{one} and {other} have the same rows in two formats{more}");
    let directory = find_common_directory(files);
    let [first, second] = [one, other].map(|name| {
        let extension = &name[stem(name).len()..];
        format!("FROM {}", quote_literal(&format!("{directory}**/*{extension}")))
    });
    let doubt = Doubt::new(Doubted::Contents)
        .with_advice(format!("to read one format: {first}"))
        .with_advice(format!("to read the other: {second}"))
        .with_advice(format!("to read both: {first} UNION ALL BY NAME {second}"));
    Some(FileNote::doubting(NoteKind::Duplicate, doubt, message))
}

/// The deepest directory that has all files, with its `/`. It may be empty.
fn find_common_directory<'a>(files: &[&'a DatasetFile]) -> &'a str {
    let Some(&first) = files.first() else { return "" };
    let name = first.source.name.as_str();
    let mut directories = name.rmatch_indices('/').map(|(end, _)| &name[..=end]);
    let has_all = |directory: &&str| files.iter().all(|it| it.source.name.starts_with(*directory));
    directories.find(has_all).unwrap_or_default()
}

fn stem(name: &str) -> &str {
    let stem = strip_extensions(name);
    CODECS.iter().find_map(|codec| stem.strip_suffix(codec)).unwrap_or(stem)
}

/// The pairs of inspected files of one partition whose names differ only in their extensions.
fn find_namesakes<'a>(files: &[&'a DatasetFile]) -> Vec<[&'a DatasetFile; 2]> {
    let files =
        files.iter().copied().filter(|file| file.layout.is_ok() && !file.source.is_stream());
    let mut extensions = files.clone().map(|it| &it.source.name[stem(&it.source.name).len()..]);
    let first = extensions.next();
    if extensions.all(|extension| Some(extension) == first) {
        return Vec::new();
    }
    let mut by_stem = HashMap::new();
    let mut pairs = Vec::new();
    for file in files {
        let earlier = by_stem.insert((stem(&file.source.name), &file.partition_values), file);
        pairs.extend(earlier.map(|earlier| [earlier, file]));
    }
    pairs
}

/// Whether the first rows have the same values in most of the columns that both files have. A
/// conversion may sort the rows, and change the values of a few columns. `None` if it is unknown.
fn is_conversion(dataset: &Dataset, files: [&DatasetFile; 2]) -> Option<bool> {
    let layouts = [files[0].layout.as_ref().ok()?, files[1].layout.as_ref().ok()?];
    // A load has compared the decompressed files, and its options say what to do with equal ones.
    if dataset.options.earlier_loads.is_some() && layouts[0].format == layouts[1].format {
        return None;
    }
    let is_shared = |column: &&ColumnSpec| {
        layouts
            .iter()
            .all(|it| it.columns.iter().any(|it| it.name.eq_ignore_ascii_case(&column.name)))
    };
    let shared = dataset.columns.iter().filter(is_shared);
    let columns = Vec::from_iter(shared.take(COMPARED_COLUMNS_MAX).cloned());
    let read = |idx: usize| read_first_rows(&files[idx].source, layouts[idx], &columns).ok()?;
    let one = read(0)?;
    let other = read(1)?;
    let sorted_values = |batch: &RecordBatch, column: usize| {
        let values = Values::new(batch.column(column)).ok()?;
        let rows = 0..one.num_rows().min(other.num_rows());
        let strings = rows.map(|row| values.get(row).ok().flatten().unwrap_or_default());
        let mut strings = Vec::from_iter(strings);
        strings.sort_unstable();
        Some(strings)
    };
    // Columns with one value agree in unrelated files too, so they cannot outvote a difference.
    let mut varied_count = 0;
    let mut different_count = 0;
    for column in 0..columns.len() {
        let values = sorted_values(&one, column)?;
        if values != sorted_values(&other, column)? {
            different_count += 1;
        } else if values.first() != values.last() {
            varied_count += 1;
        }
    }
    Some(!columns.is_empty() && varied_count >= 3 * different_count)
}
