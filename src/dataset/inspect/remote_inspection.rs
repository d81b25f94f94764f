//! Inspection of files by the executors of a cluster.
//!
//! The client still decides which file is searched and which is verified against which template.
//! Executors only compute these results ahead of it. So the layouts, notes and errors are those of
//! a local run, and whatever an executor fails on is inspected by the client.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use swath_formats::compression::Compression;
use swath_formats::csv::Depth;
use swath_formats::csv::sniff::template::{Head, Template};
use swath_formats::parquet::SharedLayouts;
use swath_formats::source_file::SourceFile;
use swath_formats::{FileLayout, FormatOptions, InputFormat, packed_layout};

use crate::cache::layout_cache::{Digest, Key, Layouts, digest};

/// The files of one job. Their layouts wait in memory until they are used.
pub(crate) const JOB_FILES_MAX: usize = 8192;
/// Opening a file takes as long as inspecting this many bytes.
const OPEN_COST_BYTES: u64 = 16 << 10;
/// About the bytes of a CSV file that are parsed.
const SAMPLE_LEN_BYTES: u64 = 64 << 10;

/// A file, and how much of it is sampled.
pub type Inspection = (Arc<SourceFile>, Depth);

pub trait RemoteInspector: fmt::Debug + Send + Sync {
    /// Less work is done sooner without a job.
    fn work_min_bytes(&self) -> u64;

    /// What [`Question::answer`] gives for each file. It blocks.
    fn inspect(&self, question: &Question, files: &[Inspection]) -> Vec<Option<Finding>>;
}

/// Asks for the first template that a file fits, or without templates for its layout.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Question {
    options: FormatOptions,
    templates: Vec<Template>,
}

#[derive(Debug, Serialize, Deserialize)]
pub enum Finding {
    /// The position of the template, or 0, and the packed layout.
    Text(usize, Vec<u8>),
    /// No template fits.
    Mismatch,
    /// Parquet files with the same digest have the same layout.
    Parquet(Digest),
}

impl Question {
    /// `None` if the client must inspect the file itself.
    pub fn answer(&self, (file, depth): &Inspection, parquet: &SharedLayouts) -> Option<Finding> {
        let options = &self.options;
        if self.templates.is_empty() {
            let inspect = || swath_formats::inspect(file, options, *depth).map(Arc::new);
            let layout = parquet.get_or_inspect(file, options, inspect).ok()?;
            return match parquet.find_frame(&layout) {
                Some(frame) => Some(Finding::Parquet(digest(&frame))),
                None => Some(Finding::Text(0, packed_layout::pack(&layout)?)),
            };
        }
        // The client may have an error where the executor cannot read the file.
        let head = Head::read(file, &options.csv)?;
        for (at, template) in self.templates.iter().enumerate() {
            if let Some(layout) = template.verify(&head, &options.csv, *depth).ok()? {
                return Some(Finding::Text(at, packed_layout::pack(&layout)?));
            }
        }
        Some(Finding::Mismatch)
    }
}

/// What an executor has found for one key of the layout cache.
#[derive(Debug)]
pub(crate) enum Fetched {
    Packed(Vec<u8>),
    Mismatch,
    /// The layout of the first of these files that the client inspects.
    SameAs(Arc<OnceLock<Arc<FileLayout>>>),
    Failed,
}

/// The findings that have not been used yet.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub(crate) inspector: Option<Arc<dyn RemoteInspector>>,
    by_key: Mutex<HashMap<Key, Fetched>>,
    parquet: Mutex<HashMap<Digest, Arc<OnceLock<Arc<FileLayout>>>>>,
}

impl Findings {
    pub(crate) fn take(&self, key: Key) -> Option<Fetched> {
        self.inspector.as_ref().and_then(|_| self.by_key.lock().remove(&key))
    }
}

/// The format that the options or the name of a file give it.
pub(crate) fn named_format(file: &SourceFile, options: &FormatOptions) -> Option<InputFormat> {
    let name = Compression::strip_extension(&file.name);
    options.format.or_else(|| InputFormat::all().find(|it| it.reader().has_extension(name)))
}

/// `None` for a file whose layout cannot be sent.
fn estimate_work_bytes(file: &SourceFile, options: &FormatOptions) -> Option<u64> {
    let parsed = match named_format(file, options) {
        Some(InputFormat::Parquet) => 0,
        Some(InputFormat::Json) => file.identity.len,
        Some(InputFormat::Csv) | None => file.identity.len.min(SAMPLE_LEN_BYTES),
        Some(_) => return None,
    };
    file.has_state().then_some(OPEN_COST_BYTES + parsed)
}

impl Layouts<'_> {
    /// Has executors inspect the files that are needed `now`, or verify them against `templates`,
    /// unless that is cached or too little work. A job also takes the files that are needed `later`.
    pub(crate) fn prefetch(
        &self,
        (options, options_id): (&FormatOptions, Digest),
        templates: &[(Digest, &Template)],
        now: impl Iterator<Item = Inspection>,
        later: impl Iterator<Item = Inspection>,
    ) {
        let Some(inspector) = &self.findings.inspector else { return };
        let mut ids = Vec::from_iter(templates.iter().map(|(id, _)| *id));
        ids.extend(templates.is_empty().then_some(options_id));
        let keys = |(file, depth): &Inspection| {
            Vec::from_iter(ids.iter().map(|id| Key::new(file, &(id, depth))))
        };
        let is_unknown = |it: &Inspection| {
            let fetched = self.findings.by_key.lock();
            let fits = |key: Key| match fetched.get(&key) {
                Some(found) => Some(!matches!(found, Fetched::Mismatch)),
                None => self.has_layout(&it.0, key),
            };
            estimate_work_bytes(&it.0, options).is_some()
                && keys(it).into_iter().map(fits).find(|it| *it != Some(false)) == Some(None)
        };
        let mut files = Vec::from_iter(now.filter(is_unknown));
        if !files.is_empty() {
            files.extend(later.take(JOB_FILES_MAX.saturating_sub(files.len())).filter(is_unknown));
        }
        let work = files.iter().filter_map(|(file, _)| estimate_work_bytes(file, options));
        if files.is_empty() || work.sum::<u64>() < inspector.work_min_bytes() {
            return;
        }
        let templates = templates.iter().map(|(_, template)| Template::clone(template)).collect();
        let findings = inspector.inspect(&Question { options: options.clone(), templates }, &files);
        let (mut fetched, mut parquet) =
            (self.findings.by_key.lock(), self.findings.parquet.lock());
        for (file, finding) in files.iter().zip(findings) {
            let (mismatch_count, last) = match finding {
                Some(Finding::Text(at, packed)) => (at, Fetched::Packed(packed)),
                Some(Finding::Mismatch) => (ids.len(), Fetched::Mismatch),
                Some(Finding::Parquet(frame)) => {
                    (0, Fetched::SameAs(Arc::clone(parquet.entry(frame).or_default())))
                }
                None => (0, Fetched::Failed),
            };
            let mismatches = std::iter::repeat_with(|| Fetched::Mismatch).take(mismatch_count);
            fetched.extend(keys(file).into_iter().zip(mismatches.chain([last])));
        }
    }
}
