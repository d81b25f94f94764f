//! What a write may replace: the file or the table that it names, and nothing else that lies there.
//!
//! Invariant: a file or a sheet that the statement has neither read nor written is never lost, unless
//! it is plainly a part of the table that is replaced.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use swath_common::error::{Error, ErrorCode, Result};
use swath_common::platform::paths::path_text;
use swath_common::units::{format_first, quote_literal};
use swath_dataset::is_placeholder;
use swath_dataset::listing::{self, StorageContext, is_table_file};
use swath_formats::excel::list_sheets;
use swath_formats::part_names::is_by_product;
use swath_formats::source_file::SourceFile;
use swath_formats::{FormatDetails, InputFormat};
use swath_storage::object_store::shown;

use crate::runtime::read_set::{ReadFiles, ReadSet, canonical};

/// How many files or sheets an error names.
const NAMES_MAX: usize = 3;

/// Judges what lies at the target of one write.
#[derive(Debug, Clone)]
pub(crate) struct OverwriteCheck {
    pub(crate) reads: ReadSet,
    pub(crate) storage: StorageContext,
}

impl OverwriteCheck {
    /// Fails unless an export may replace a file. If that is a workbook, it gets these `sheets`.
    pub(crate) fn check_file(&self, target: &Path, sheets: &[&str]) -> Result<()> {
        let name = path_text(target);
        if self.reads.inputs().iter().any(|input| self.matches_among_others(input, &name)) {
            let name = shown(&name);
            return Err(Error::usage(format!(
                "{name} is both the file to write and one of the files to read, so its rows would \
                 be counted again"
            ))
            .with_code(ErrorCode::DuplicateFile)
            .hint("write to another directory, or delete the file first"));
        }
        if !is_workbook(&name) {
            return Ok(());
        }
        match listing::list(&[name], &self.storage) {
            Ok(listing) => listing.files.iter().try_for_each(|it| self.check_sheets(it, sheets, 0)),
            Err(error) if error.code() == ErrorCode::UndefinedFile => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Whether a pattern or a directory has led to a file and to others.
    fn matches_among_others(&self, input: &ReadFiles, target: &str) -> bool {
        input.files.len() > 1
            && input.files.iter().any(|file| self.is_same_file(&file.name, target))
            && !input.locations.iter().any(|location| self.is_same_file(location, target))
    }

    fn is_same_file(&self, one: &str, other: &str) -> bool {
        // Resolving each of many files would be slow.
        Path::new(one).file_name() == Path::new(other).file_name()
            && canonical(one, &self.storage) == canonical(other, &self.storage)
    }

    /// Fails if a workbook has values in sheets that are neither `written` nor read. One with at
    /// most `table_count` sheets is a part of the table that is replaced.
    fn check_sheets(
        &self,
        workbook: &Arc<SourceFile>,
        written: &[&str],
        table_count: usize,
    ) -> Result<()> {
        // A file that is not a workbook has no sheets to lose.
        let mut sheets = list_sheets(workbook).unwrap_or_default();
        sheets.retain(|sheet| sheet.has_values);
        if sheets.len() <= table_count {
            return Ok(());
        }
        let mut kept = self.find_read_sheets(&workbook.name);
        kept.extend(written.iter().map(|name| name.to_lowercase()));
        sheets.retain(|sheet| !kept.contains(&sheet.name.to_lowercase()));
        if sheets.is_empty() {
            return Ok(());
        }
        let names = format_first(sheets.iter().map(|sheet| quote_literal(&sheet.name)), NAMES_MAX);
        let noun = if sheets.len() == 1 { "sheet" } else { "sheets" };
        Err(Error::usage(format!("replacing {} would delete its {noun} {names}", workbook.name))
            .with_code(ErrorCode::DuplicateFile)
            .hint(
                "a workbook is written as a whole; write to another file, or delete this one first",
            ))
    }

    /// The lower-case names of the sheets of a workbook that the statement reads.
    fn find_read_sheets(&self, workbook: &str) -> HashSet<String> {
        let mut names = HashSet::new();
        for read in self.reads.datasets() {
            for file in &read.dataset.files {
                if let Ok(layout) = &file.layout
                    && let FormatDetails::Excel(layout) = &layout.details
                    && self.is_same_file(&file.source.name, workbook)
                {
                    names.extend(layout.sheet_names().map(str::to_lowercase));
                }
            }
        }
        names
    }

    /// Fails unless a write may delete the files `removed` below a directory. `listed` has those of
    /// them that a query would read. If the write `rewrites` the directory from itself, it must
    /// have read them all.
    pub(super) fn check_removed(
        &self,
        directory: &Path,
        removed: &[PathBuf],
        listed: &[Arc<SourceFile>],
        rewrites: bool,
    ) -> Result<()> {
        let listed_names: HashSet<&Path> =
            listed.iter().map(|file| Path::new(&file.outermost().name)).collect();
        let is_doubtful = |file: &&PathBuf| {
            let path = directory.join(file);
            let is_unread_data = rewrites && listed_names.contains(path.as_path());
            (is_unread_data || !is_table_file(&path_text(file)))
                && !file.iter().any(|name| is_by_product(&name.to_string_lossy()))
                && !path.symlink_metadata().is_ok_and(|it| it.len() == 0 || it.is_symlink())
        };
        let mut lost = Vec::from_iter(removed.iter().filter(is_doubtful));
        if !lost.is_empty() {
            let read = self.find_read_paths();
            let base = canonical(&path_text(directory), &self.storage).unwrap_or_default();
            lost.retain(|file| !base.join(file).ancestors().any(|path| read.contains(path)));
        }
        if lost.is_empty() {
            let mut workbooks = listed.iter().filter(|file| is_workbook(&file.name));
            return workbooks.try_for_each(|file| self.check_sheets(file, &[], 1));
        }
        lost.sort();
        let names = format_first(lost.iter().map(|file| path_text(file)), NAMES_MAX);
        let directory = shown(&path_text(directory));
        Err(Error::usage(format!(
            "overwriting {directory} would delete {names}, which the statement has not read"
        ))
        .with_code(ErrorCode::DuplicateFile)
        .hint("move or delete such files first, or write to another directory"))
    }

    /// The canonical paths of the files that the statement reads, and of the directories that its
    /// conditions have ruled out.
    fn find_read_paths(&self) -> HashSet<PathBuf> {
        let mut directories = HashMap::new();
        let mut paths = HashSet::new();
        for input in self.reads.inputs() {
            for file in input.files.iter().map(|file| file.outermost()) {
                if is_placeholder(file) {
                    paths.extend(canonical(&file.name, &self.storage));
                    continue;
                }
                let (directory, name) = file.name.rsplit_once('/').unwrap_or((".", &file.name));
                let directory = directories
                    .entry(directory.to_string())
                    .or_insert_with(|| canonical(&format!("{directory}/"), &self.storage));
                paths.extend(directory.as_ref().map(|directory| directory.join(name)));
            }
        }
        paths
    }
}

fn is_workbook(name: &str) -> bool {
    InputFormat::Excel.reader().has_extension(name)
}
