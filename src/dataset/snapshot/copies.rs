//! Converted copies: warns when a dataset has `a.csv` beside `a.csv.gz` or `a.parquet`.
//!
//! Names only select the candidates. The warning needs their first rows to agree.

use std::collections::HashMap;
use std::sync::Arc;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use swath_common::error::Result;
use swath_common::notes::{NoteKind, Notes};
use swath_common::units::format_counted;
use swath_common::values::display::Values;
use swath_formats::csv::decode::ColumnSpec;
use swath_formats::csv::reject::Rejects;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FilePart, ReadRequest, Wanted};

use crate::listing::strip_extensions;
use crate::provider::file_fields;
use crate::{Dataset, DatasetFile};

const COMPARED_ROWS_MAX: usize = 1024;
const COMPARED_COLUMNS_MAX: usize = 32;
/// If this many pairs differ, equal names mean nothing in the dataset.
const COMPARED_PAIRS_MAX: usize = 64;
/// What Spark puts before `.parquet`.
const CODECS: [&str; 5] = [".gz", ".gzip", ".lz4", ".snappy", ".zstd"];

/// Reports files whose names differ only in their extensions, and whose rows agree.
pub(crate) fn report_copies(dataset: &Dataset) {
    let pairs = find_namesakes(&dataset.files);
    let mut compared = pairs.iter().take(COMPARED_PAIRS_MAX);
    let Some([one, other]) = compared.find(|pair| is_copy(dataset, **pair) == Some(true)) else {
        return;
    };
    let more = match pairs.len() as u64 - 1 {
        0 => String::new(),
        count => format!(" ({} with such names)", format_counted(count, "other pair")),
    };
    let (one, other) = (&one.source.name, &other.source.name);
    let message = format!(
        "{other} seems to be a copy of {one}, so their rows are counted twice{more}; to read one kind of file, end the location with a glob such as **/*{}",
        &one[stem(one).len()..]
    );
    dataset.notes.add(NoteKind::Duplicate, message);
}

fn stem(name: &str) -> &str {
    let stem = strip_extensions(name);
    CODECS.iter().find_map(|codec| stem.strip_suffix(codec)).unwrap_or(stem)
}

/// The pairs of inspected files of one partition whose names differ only in their extensions.
fn find_namesakes(files: &[DatasetFile]) -> Vec<[&DatasetFile; 2]> {
    let files = files.iter().filter(|file| file.layout.is_ok() && !file.source.is_stream());
    let mut extensions = files.clone().map(|it| &it.source.name[stem(&it.source.name).len()..]);
    let first = extensions.next();
    if extensions.all(|extension| Some(extension) == first) {
        return Vec::new();
    }
    let (mut by_stem, mut pairs) = (HashMap::new(), Vec::new());
    for file in files {
        let earlier = by_stem.insert((stem(&file.source.name), &file.partition_values), file);
        pairs.extend(earlier.map(|earlier| [earlier, file]));
    }
    pairs
}

/// Whether the first rows have the same values in most of the columns that both files have. A
/// conversion may sort the rows, and change the values of a few columns. `None` if it is unknown.
fn is_copy(dataset: &Dataset, files: [&DatasetFile; 2]) -> Option<bool> {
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
    let (one, other) = (read(0)?, read(1)?);
    let sorted_values = |batch: &RecordBatch, column: usize| {
        let values = Values::new(batch.column(column)).ok()?;
        let rows = 0..one.num_rows().min(other.num_rows());
        let strings = rows.map(|row| values.get(row).ok().flatten().unwrap_or_default());
        let mut strings = Vec::from_iter(strings);
        strings.sort_unstable();
        Some(strings)
    };
    // Columns with one value agree in unrelated files too, so they cannot outvote a difference.
    let (mut varied_count, mut different_count) = (0, 0);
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

/// The first batch of a file, or `None` if it has no rows. It leaves no notes.
pub(crate) fn read_first_rows(
    file: &Arc<SourceFile>,
    layout: &FileLayout,
    columns: &[ColumnSpec],
) -> Result<Option<RecordBatch>> {
    let request = Arc::new(ReadRequest {
        dataset: 0,
        schema: Arc::new(Schema::new(file_fields(columns))),
        columns: columns.iter().cloned().map(Wanted::Column).collect(),
        batch_rows: COMPARED_ROWS_MAX,
        predicate: None,
        checked: Vec::new(),
        rejects: Arc::new(Rejects::counted(None)),
        notes: Notes::default(),
    });
    let mut batches = layout.open(file, FilePart::default(), &request)?;
    batches.find(|batch| !batch.as_ref().is_ok_and(|it| it.num_rows() == 0)).transpose()
}
