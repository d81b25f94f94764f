//! File selection: decides whether a file that a pattern found is read, expanded or skipped.
//!
//! Local directories, object stores and archives all pass their files through here, so the same
//! names give the same table wherever they are.

use std::collections::HashMap;
use std::sync::Arc;

use swath_common::error::Result;
use swath_formats::source_file::{SourceFile, StreamSource};
use swath_formats::{InputFormat, read_content_head};
use swath_storage::archive::is_archive_name;

use super::archive::PendingArchive;
use super::databricks::is_commit_marker;
use super::pattern::{Named, Step, match_path};
use super::skip::{
    SkipReason, Verdict, classify, classify_match, extension, file_name, has_data_extension,
    why_hidden,
};
use super::{Listing, Skipped, tables};
use crate::{REQUESTS_MAX, in_parallel};

impl Listing {
    /// Applies the skip rules to a file whose path is not hidden.
    pub(super) fn select(
        &mut self,
        file: impl Into<Arc<SourceFile>>,
        named: Named<'_>,
    ) -> Result<()> {
        let file: Arc<SourceFile> = file.into();
        if self.keeps_all {
            return self.add(file);
        }
        let file = file.resolve_stream()?;
        let name = file_name(&file.name);
        let verdict = match named {
            Named::Explicitly => Verdict::Read,
            Named::ByGlob(glob) => classify_match(name, glob),
            Named::ByDirectory => classify(name),
        };
        match verdict {
            // Markers often have no extension, and some stores list directories as empty objects.
            _ if file.identity.len == 0 && !file.is_stream() => {
                let is_data = named == Named::Explicitly
                    || verdict != Verdict::Skip(SkipReason::NotData) && has_data_extension(name);
                self.skip(
                    file.name.clone(),
                    if is_data { SkipReason::Empty } else { SkipReason::NotData },
                );
            }
            Verdict::Skip(SkipReason::Log) if named != Named::ByDirectory => {
                self.undecided.push((file, SkipReason::Log));
            }
            Verdict::Skip(SkipReason::Database) => {
                self.undecided.push((file, SkipReason::Database));
            }
            Verdict::Skip(reason) => self.skip(file.name.clone(), reason),
            Verdict::Ambiguous => self.undecided.push((file, SkipReason::SideFile)),
            Verdict::Read
                if is_archive_name(name) || named == Named::Explicitly && is_opaque(&file) =>
            {
                let is_named = named == Named::Explicitly;
                self.archives.push(PendingArchive { file, steps: Vec::new(), is_named });
            }
            Verdict::Read => self.add(file)?,
        }
        Ok(())
    }

    /// Selects a stream, which is opened unless the statement has done so already.
    pub(super) fn select_stream(
        &mut self,
        name: &str,
        open: impl FnOnce() -> Result<Arc<StreamSource>>,
    ) -> Result<()> {
        let stream = match &self.streams {
            Some(streams) => streams.get_or_open(name.as_ref(), open)?,
            None => open()?,
        };
        self.select(SourceFile::stream(name, stream), Named::Explicitly)
    }

    /// Selects a file from a flat list of paths, if its relative path matches the steps.
    pub(super) fn select_path(
        &mut self,
        file: impl Into<Arc<SourceFile>>,
        path: &str,
        steps: &[Step],
    ) -> Result<()> {
        let file: Arc<SourceFile> = file.into();
        tables::detect_in_path(&file.name, path, self);
        let mut matches = match_path(path, steps);
        if self.keeps_all {
            let is_recursive = matches!(steps.last(), None | Some(Step::AnyDepth));
            let is_match = matches.iter().any(|found| {
                found.rest.is_empty() && (is_recursive || found.named != Named::ByDirectory)
            });
            return if is_match { self.add(file) } else { Ok(()) };
        }
        let is_archive = is_archive_name(path) && file.identity.len > 0;
        matches.retain(|found| is_archive || found.rest.is_empty());
        matches.sort_by_key(|found| (found.skip, found.rest.len()));
        let Some(best) = matches.first() else {
            if is_commit_marker(file_name(path)) {
                self.skip(file.name.clone(), SkipReason::NotData);
            }
            return Ok(());
        };
        match best.skip {
            Some(SkipReason::Hidden) => self.skip(file.name.clone(), why_hidden(path)),
            Some(reason) => self.skip(file.name.clone(), reason),
            None if best.rest.is_empty() => self.select(file, best.named)?,
            None => {
                for found in matches.iter().filter(|found| found.skip.is_none()) {
                    let (file, steps) = (Arc::clone(&file), found.rest.to_vec());
                    self.archives.push(PendingArchive { file, steps, is_named: false });
                }
            }
        }
        Ok(())
    }

    /// Decides on the files with ambiguous names, by the other files of their location, which are
    /// those from `start` on.
    pub(super) fn resolve_undecided(&mut self, start: usize) -> Result<()> {
        let undecided = std::mem::take(&mut self.undecided);
        if undecided.is_empty() {
            return Ok(());
        }
        let mut samples: HashMap<String, &Arc<SourceFile>> = HashMap::new();
        for file in &self.files[start..] {
            samples.entry(extension(&file.name)).or_insert(file);
        }
        let has_tables = samples.keys().any(|known| InputFormat::is_known_extension(known));
        let is_alone =
            samples.is_empty() && undecided.iter().all(|(_, reason)| *reason != SkipReason::Log);
        let has_only_databases =
            samples.is_empty() && undecided.iter().all(|(_, it)| *it == SkipReason::Database);
        let is_data = |idx: usize| match &undecided[idx] {
            (_, SkipReason::Log) => !has_tables,
            (_, SkipReason::Database) => has_only_databases,
            _ if is_alone => true,
            (file, _) => samples.get(&extension(&file.name)).is_some_and(|sample| {
                first_name(file).is_some_and(|name| Some(name) == first_name(sample))
            }),
        };
        let decisions = in_parallel(undecided.len(), REQUESTS_MAX, is_data);
        for ((file, reason), is_data) in undecided.into_iter().zip(decisions) {
            match is_data {
                Some(true) => self.add(file)?,
                _ => self.skip(file.name.clone(), reason),
            }
        }
        Ok(())
    }

    /// Skips what a function such as `read_csv` cannot read, where a mix of formats is usual:
    /// workbooks beside other files, JSON beside CSV, and the members of archives. Other mixes are errors.
    pub(crate) fn skip_other_formats(&mut self, wanted: InputFormat, locations: &[String]) {
        let is_other = |file: &Arc<SourceFile>| {
            let extension = extension(&file.name);
            let has_extension =
                |format: &InputFormat| format.reader().extensions().contains(&extension.as_str());
            InputFormat::all().find(has_extension).is_some_and(|found| {
                let formats = [found, wanted];
                let is_usual_mix = formats == [InputFormat::Json, InputFormat::Csv]
                    || formats.iter().any(|format| format.capabilities().is_binary)
                        && (formats.contains(&InputFormat::Excel)
                            || file.archive_entry().is_some());
                found != wanted && is_usual_mix && !locations.contains(&file.name)
            })
        };
        // If nothing would remain, the error of the reader says more.
        if self.files.iter().all(is_other) {
            return;
        }
        for file in self.files.extract_if(.., |file| is_other(file)) {
            self.skipped.push(Skipped { reason: SkipReason::OtherFormat, name: file.name.clone() });
        }
        self.skipped.sort();
    }
}

/// Whether the name of a file says nothing about its format, as with stdin and download links.
fn is_opaque(file: &SourceFile) -> bool {
    file.archive_entry().is_none() && !InputFormat::is_known_extension(&extension(&file.name))
}

/// The first column name or key of a text file. Files that share it are parts of one table.
fn first_name(file: &Arc<SourceFile>) -> Option<String> {
    let mut head = read_content_head(file).ok()?;
    head.truncate(256);
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let text = String::from_utf8_lossy(&head).to_lowercase();
    text.split(|c| !is_word(c)).find(|word| !word.is_empty()).map(str::to_string)
}
