//! Merges small plain files into larger ones, without decoding their values.
//!
//! A merged file is closed only when it is no longer small, so a group is left with at most one small
//! file, and a second run finds nothing to do.

mod parquet;
mod text;

use std::fs::{self, Metadata};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use swath_common::commit_point::CommitPoint;
use swath_common::error::{Error, Result};
use swath_formats::csv::Depth;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FormatOptions, InputFormat};

use crate::OutputFile;
use crate::commit::TaskFiles;

/// Why a file is not merged, as a note says it.
pub type Reason = String;

/// A file to merge.
pub struct Input {
    pub source: Arc<SourceFile>,
    pub layout: FileLayout,
}

impl Input {
    /// # Errors
    /// When the file cannot be read.
    pub fn inspect(source: Arc<SourceFile>) -> Result<Self> {
        let layout = swath_formats::inspect(&source, &FormatOptions::default(), Depth::Deep)?;
        Ok(Input { source, layout })
    }

    /// # Errors
    /// When the file cannot be read.
    pub fn content_key(&self) -> Result<Result<ContentKey, Reason>> {
        let key = match self.layout.format {
            InputFormat::Parquet => parquet::Key::new(&self.layout).map(Content::Parquet),
            InputFormat::Csv | InputFormat::Json => {
                text::Key::new(&self.source, &self.layout)?.map(Content::Text)
            }
            format => Err(format!("{format} files are not supported")),
        };
        Ok(key.map(ContentKey))
    }
}

/// What the contents of files must have in common to be merged.
#[derive(PartialEq)]
pub struct ContentKey(Content);

#[derive(PartialEq)]
enum Content {
    Parquet(parquet::Key),
    Text(text::Key),
}

/// What has become of a group of files. They are named by their positions in it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct MergedGroup {
    /// The name of each new file in the stage, with the files whose rows it has.
    pub merged: Vec<(String, Vec<usize>)>,
    /// The files that would be read with other rows or types if they were merged.
    pub kept: Vec<usize>,
}

/// Merges files on one thread or in one task.
pub struct Merger<'a> {
    pub files: &'a TaskFiles,
    pub target_len_bytes: u64,
    pub thread_count: usize,
    pub memory_bytes: usize,
    pub commit_point: &'a CommitPoint,
}

impl Merger<'_> {
    /// Merges files that have the same [`ContentKey`], and names that end in `extension`.
    ///
    /// # Errors
    /// When a file cannot be read or written.
    pub fn merge_group(&self, files: &[&Input], extension: &str) -> Result<MergedGroup> {
        let mut outcome = MergedGroup::default();
        self.merge_some(files, &Vec::from_iter(0..files.len()), extension, &mut outcome)?;
        Ok(outcome)
    }

    fn merge_some(
        &self,
        group: &[&Input],
        positions: &[usize],
        extension: &str,
        outcome: &mut MergedGroup,
    ) -> Result<()> {
        let (files, mut start) = (Vec::from_iter(positions.iter().map(|at| group[*at])), 0);
        while let rest @ [first, _, ..] = &files[start..] {
            let (name, file) = self.files.create("", extension)?;
            let output = Output { file: &file, merger: self };
            let count = match first.layout.format {
                InputFormat::Parquet => Some(parquet::merge(rest, &output)?),
                _ => text::merge(rest, &output)?,
            };
            let Some(count) = count else {
                // Text files of equal types may still be read the same as one file.
                let typed =
                    positions[start..].iter().map(|at| (text::types(&[&group[*at].layout]), *at));
                return match &group_by_key(typed)[..] {
                    [all] => {
                        outcome.kept.extend(all);
                        Ok(())
                    }
                    parts => parts
                        .iter()
                        .try_for_each(|it| self.merge_some(group, it, extension, outcome)),
                };
            };
            outcome.merged.push((name, positions[start..start + count].to_vec()));
            start += count;
        }
        Ok(())
    }
}

/// Whether a file is worth merging with others.
pub fn is_small(len_bytes: u64, target_len_bytes: u64) -> bool {
    len_bytes.saturating_mul(2) < target_len_bytes
}

/// How many of the first files fit into `room` bytes; at least one.
pub fn count_fitting(lens: impl IntoIterator<Item = u64>, room: u64) -> usize {
    let mut total = 0_u64;
    let fits = |len: &u64| {
        total = total.saturating_add(*len);
        total <= room
    };
    lens.into_iter().take_while(fits).count().max(1)
}

/// Groups items by key, and keeps their order.
pub fn group_by_key<K: PartialEq, T>(items: impl IntoIterator<Item = (K, T)>) -> Vec<Vec<T>> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for (key, item) in items {
        match groups.iter_mut().rfind(|(known, _)| *known == key) {
            Some((_, group)) => group.push(item),
            None => groups.push((key, vec![item])),
        }
    }
    groups.into_iter().map(|(_, group)| group).collect()
}

/// A merged file that is being written.
struct Output<'a> {
    file: &'a OutputFile,
    merger: &'a Merger<'a>,
}

impl Output<'_> {
    /// Passes runs of files to `append` until the output is no longer small, and returns how many
    /// files it has passed. The output is measured because it can be far smaller than its inputs.
    fn fill(
        &self,
        files: &[&Input],
        mut append: impl FnMut(&[&Input]) -> Result<()>,
    ) -> Result<usize> {
        let (target_len, mut count, mut len) = (self.merger.target_len_bytes, 0, 0);
        while count < files.len() && is_small(len, target_len) {
            let lens = files[count..].iter().map(|file| file.source.identity.len);
            let end = count + count_fitting(lens, target_len - len);
            append(&files[count..end])?;
            (count, len) = (end, self.metadata()?.len());
        }
        Ok(count)
    }

    fn metadata(&self) -> Result<Metadata> {
        // The stage is gone if another writer has replaced the directory.
        let path = self.file.target();
        fs::metadata(path).map_err(|error| Error::io("write", &path.to_string_lossy(), &error))
    }
}
