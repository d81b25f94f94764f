//! Column matching: decides which columns of the files form one column of the dataset.
//!
//! Names match regardless of case. If a row has two names that differ only by case, each spelling
//! of that name is a column of its own in all files, and all but the first get a suffix.

use std::collections::{BTreeSet, HashMap, HashSet};

use datafusion::arrow::datatypes::DataType;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{FileNote, NoteKind, Notes};
use swath_formats::json::Member;
use swath_formats::text::type_inference::Evidence;
use swath_formats::{FileColumn, FileLayout, Found};

use super::shown_names;

/// The distinct layouts of a dataset, each with the name of its first file.
pub(super) type Files<'a> = [(&'a str, &'a FileLayout)];

/// One column of one file, by their positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ColumnPosition {
    pub(super) file: usize,
    position: usize,
}

impl ColumnPosition {
    pub(super) fn column<'a>(self, files: &Files<'a>) -> &'a FileColumn {
        &files[self.file].1.columns[self.position]
    }

    /// Its type if the file is read alone.
    pub(super) fn own_type(self, files: &Files<'_>) -> DataType {
        files[self.file].1.column_type(self.position)
    }

    /// What the values allow, unless the file declares the type.
    pub(super) fn evidence<'a>(self, files: &Files<'a>) -> Option<&'a Evidence> {
        match &self.column(files).found {
            Found::Sniffed(evidence) => Some(evidence),
            Found::Typed(_) => None,
        }
    }

    pub(super) fn json_member<'a>(self, files: &Files<'a>) -> Option<&'a Member> {
        files[self.file].1.json()?.members.get(self.position)
    }
}

/// One column of the dataset.
pub(super) struct MatchedColumn {
    pub(super) name: String,
    /// The only spelling that matches, if other columns differ from it only by case.
    pub(super) source_name: Option<String>,
    /// In file order, and never empty. Only a JSON file can occur more than once.
    pub(super) sources: Vec<ColumnPosition>,
}

impl MatchedColumn {
    /// The positions of the layouts that have the column, in ascending order.
    pub(super) fn layouts(&self) -> impl Iterator<Item = usize> {
        self.sources.chunk_by(|one, other| one.file == other.file).map(|run| run[0].file)
    }
}

/// The columns of the dataset in order of first appearance.
///
/// # Errors
/// When a file has two columns of exactly the same name.
pub(super) fn match_columns(
    files: &Files<'_>,
    is_first_file_only: bool,
    spelling: &HashMap<String, String>,
    notes: &Notes,
) -> Result<Vec<MatchedColumn>> {
    let mut groups: HashMap<String, Vec<ColumnPosition>> = HashMap::new();
    // Most files have the same names as the one before, so names are looked up once for each run.
    let mut start = 0;
    for run in files.chunk_by(|(_, one), (_, other)| have_same_names(one, other)) {
        for (position, column) in run[0].1.columns.iter().enumerate() {
            let sources = (start..start + run.len()).map(|file| ColumnPosition { file, position });
            groups.entry(column.name.to_lowercase()).or_default().extend(sources);
        }
        start += run.len();
    }
    groups.values_mut().for_each(|sources| sources.sort_unstable());
    let mut taken: HashSet<String> = groups.keys().cloned().collect();
    let mut groups: Vec<_> = groups.into_iter().collect();
    groups.sort_by_key(|(_, sources)| sources[0]);
    let mut columns = Vec::with_capacity(groups.len());
    for (lower, sources) in groups {
        let name = spelling.get(&lower).unwrap_or(&sources[0].column(files).name).clone();
        if has_case_collision(&sources, files) {
            columns.extend(split_by_spelling(name, &sources, files, &mut taken, notes)?);
        } else {
            report_spellings(&name, &sources, files, notes);
            columns.push(MatchedColumn { name, source_name: None, sources });
        }
    }
    columns.sort_by_key(|column| column.sources[0]);
    if is_first_file_only {
        let later =
            columns.split_off(columns.partition_point(|column| column.sources[0].file == 0));
        let names: BTreeSet<&str> = later.iter().map(|column| column.name.as_str()).collect();
        if !names.is_empty() {
            let names = shown_names(names.into_iter());
            notes.add(NoteKind::Layout, format!("skipped {names}: not in the first file"));
        }
    }
    Ok(columns)
}

pub(crate) fn have_same_names(one: &FileLayout, other: &FileLayout) -> bool {
    one.columns.len() == other.columns.len()
        && one.columns.iter().zip(&other.columns).all(|(one, other)| one.name == other.name)
}

/// Whether some row has two of these columns, whose names are equal apart from case.
fn has_case_collision(sources: &[ColumnPosition], files: &Files<'_>) -> bool {
    let is_collision =
        |source: ColumnPosition| source.json_member(files).is_none_or(|key| key.has_case_twin);
    sources
        .windows(2)
        .any(|pair| pair[0].file == pair[1].file && pair.iter().copied().any(is_collision))
}

/// One column for each spelling. The first is called `name`.
fn split_by_spelling(
    name: String,
    sources: &[ColumnPosition],
    files: &Files<'_>,
    taken: &mut HashSet<String>,
    notes: &Notes,
) -> Result<Vec<MatchedColumn>> {
    let mut columns: Vec<MatchedColumn> = Vec::new();
    for &source in sources {
        let (file, written) = (files[source.file].0, &source.column(files).name);
        let known = columns.iter_mut().find(|column| column.source_name.as_ref() == Some(written));
        if let Some(column) = known {
            if column.sources.last().is_some_and(|last| last.file == source.file) {
                return Err(Error::data(format!("the file has two columns named `{written}`"))
                    .with_code(ErrorCode::FeatureNotSupported)
                    .at(Place::file(file))
                    .hint("rename one of the columns in the program that writes the file"));
            }
            column.sources.push(source);
            continue;
        }
        let mut unique = name.clone();
        if !columns.is_empty() {
            let mut candidates = (columns.len()..).map(|suffix| format!("{written}_{suffix}"));
            unique = candidates.find(|name| taken.insert(name.to_lowercase())).unwrap_or_default();
            let message = format!(
                "column {} has the duplicate name `{written}`; renamed it to `{unique}`",
                source.position + 1
            );
            let note = FileNote::new(NoteKind::Renamed, message).named(file);
            notes.add_file_note(&note.about([name.as_str(), unique.as_str()]));
        }
        let source_name = Some(written.clone());
        columns.push(MatchedColumn { name: unique, source_name, sources: vec![source] });
    }
    Ok(columns)
}

/// Reports a JSON file whose objects spell one key in several ways.
fn report_spellings(name: &str, sources: &[ColumnPosition], files: &Files<'_>, notes: &Notes) {
    let Some(pair) = sources.windows(2).find(|pair| pair[0].file == pair[1].file) else { return };
    let (file, [one, other]) =
        (files[pair[0].file].0, [0, 1].map(|idx| &pair[idx].column(files).name));
    // They have been renamed to one name.
    if one == other {
        return;
    }
    let message =
        format!("keys `{one}` and `{other}` differ only by case; read them as one column");
    notes.add_file_note(&FileNote::new(NoteKind::Renamed, message).named(file).about([name]));
}
