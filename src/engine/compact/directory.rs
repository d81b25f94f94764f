//! Compaction of a local directory of plain files.
//!
//! ```text
//! listing -> small files by directory -> groups that can be merged -> staged files -> commit
//! ```
//!
//! A merged file is closed only when it is no longer small, so each group is left with at most one
//! small file, and a second run finds nothing to do.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, Place, Result};
use swath_common::notes::{NoteKind, Notes};
use swath_common::parallel::in_parallel;
use swath_common::platform::open_files::OpenFiles;
use swath_common::platform::paths::canonicalize;
use swath_common::units::format_first;
use swath_dataset::listing;
use swath_formats::compression::Compression;
use swath_formats::csv::Depth;
use swath_formats::part_names::is_generated_name;
use swath_formats::source_file::{Identity, SourceFile};
use swath_formats::{FileLayout, FormatOptions, InputFormat};
use swath_output::commit::{Replacement, RowChangeLock, STAGED_SUFFIX};
use swath_output::{OutputFile, key_and_value};
use swath_storage::catalog;
use swath_storage::table_format::{check_no_table_below, check_outside_table};

use super::{CompactReport, Job, count_fitting, parquet, text};

/// The logs in which other tools record the names of data files.
const FILE_INDEXES: [&str; 2] = ["_metadata", "_spark_metadata"];
/// How many files a note names.
const NAMES_MAX: usize = 3;

/// A small file that can be merged with others of the same [`MergeKey`].
pub(super) struct Candidate {
    pub(super) source: Arc<SourceFile>,
    pub(super) layout: FileLayout,
    /// The canonical path.
    path: PathBuf,
    metadata: Metadata,
    stem: String,
    /// With that of the compression, as in `csv.gz`.
    extension: String,
}

/// What the files of a group have in common.
#[derive(PartialEq)]
struct MergeKey {
    extension: String,
    permissions: fs::Permissions,
    content: ContentKey,
}

#[derive(PartialEq)]
enum ContentKey {
    Parquet(parquet::Key),
    Text(text::Key),
}

/// Why a file is not merged, as a note says it.
pub(super) type Reason = String;

/// The small files that stay, by reason.
#[derive(Default)]
struct Kept(Mutex<BTreeMap<Reason, Vec<String>>>);

impl Kept {
    fn add(&self, file: &SourceFile, reason: impl Into<Reason>) {
        self.0.lock().entry(reason.into()).or_default().push(file.name.clone());
    }

    fn report(self, notes: &Notes) {
        for (reason, names) in self.0.into_inner() {
            notes.add(NoteKind::Skipped, format!("did not merge {}: {reason}", list_names(names)));
        }
    }
}

fn list_names(mut names: Vec<String>) -> String {
    names.sort();
    format_first(names.into_iter(), NAMES_MAX)
}

/// Warns of names that may be the only record of a date or a source, as `2024-01-01.csv` is.
fn report_lost_names<'a>(
    files: impl Iterator<Item = &'a Candidate>,
    job: &Job,
    notes: &Notes,
) -> Result<()> {
    let named = files.filter(|it| {
        !is_generated_name(&it.path.file_name().unwrap_or_default().to_string_lossy())
    });
    let names: Vec<String> = named.map(|file| file.source.name.clone()).collect();
    if names.is_empty() {
        return Ok(());
    }
    let message = format!(
        "merging loses the names of {}, so `filename` no longer distinguishes their rows",
        list_names(names)
    );
    notes.add(NoteKind::Lost, message);
    // The other notes of a compaction come later, and are never fatal.
    let options = &job.runtime.engine().options;
    options.allowed_notes.iter().for_each(|kind| notes.allow(*kind));
    notes.set_fatal(options.has_fatal_notes && !job.options.is_dry_run);
    notes.check_fatal().map_err(|error| {
        error.hint(
            "to keep them in a column: COPY (SELECT *, filename AS source FROM 'old') TO 'new/'",
        )
    })
}

/// Compacts all datasets in a directory, and adds what it commits to `report`.
pub(super) fn compact(
    directory: &Path,
    job: &Job,
    report: &mut CompactReport,
    notes: &Notes,
) -> Result<()> {
    let (name, storage) = (directory.to_string_lossy().into_owned(), job.storage());
    storage.sandbox.check_target(directory)?;
    if !directory.is_dir() {
        let why = if directory.exists() { "it is not a directory" } else { "no such directory" };
        return Err(Error::data(format!("cannot compact {name}: {why}"))
            .with_code(ErrorCode::UndefinedFile)
            .hint("name the directory of a dataset or of one of its partitions, without a glob"));
    }
    check_outside_table(directory, &storage.objects, &storage.sandbox)?;
    check_no_table_below(directory, &storage.sandbox)?;
    let top = canonicalize(directory).map_err(|error| Error::io("open", &name, &error))?;
    // Otherwise frequent row changes would make each attempt fail.
    let takes_turn = !job.options.is_dry_run && RowChangeLock::exists(&top);
    let _turn = takes_turn
        .then(|| RowChangeLock::acquire(&top, &storage.sandbox, &job.commit_point))
        .transpose()?;
    let files = listing::list(&[name], storage)?.files;
    let kept = Kept::default();
    let mut datasets: BTreeMap<PathBuf, Vec<_>> = BTreeMap::new();
    for (parent, files) in find_small_files(directory, &top, files, job, &kept)? {
        if catalog::holds_catalog_files(&parent, &storage.sandbox) {
            files.iter().for_each(|(file, _)| kept.add(file, "the file is part of a catalog"));
            continue;
        }
        datasets
            .entry(dataset_root(&parent, &top).to_path_buf())
            .or_default()
            .push((parent, files));
    }
    let mut planned = Vec::new();
    for (root, mut directories) in datasets {
        if !job.options.is_dry_run {
            let parents = directories.iter().flat_map(|(parent, _)| parent.ancestors());
            let parents: BTreeSet<_> = parents.filter(|path| path.starts_with(&root)).collect();
            for parent in parents {
                Replacement::recover(parent, &storage.sandbox, &job.commit_point)?;
            }
        }
        directories.retain(|(_, files)| files.len() > 1);
        let groups = group_files(&root, &directories, job, &kept)?;
        planned.push((root, groups));
    }
    report_lost_names(planned.iter().flat_map(|(_, groups)| groups).flatten(), job, notes)?;
    for (root, groups) in planned {
        job.commit_point.reopen();
        if job.options.is_dry_run {
            groups.iter().for_each(|group| estimate(group, job, report));
        } else if !groups.is_empty() {
            merge_and_commit(&root, &groups, job, &kept, report)?;
        }
    }
    kept.report(notes);
    Ok(())
}

/// The directory whose journal orders the commits to `directory`: writers share a journal only
/// along `key=value` directories.
fn dataset_root<'a>(directory: &'a Path, top: &'a Path) -> &'a Path {
    let is_partition =
        |path: &Path| path.file_name().and_then(|name| key_and_value(name.to_str()?)).is_some();
    directory.ancestors().find(|path| *path == top || !is_partition(path)).unwrap_or(top)
}

/// A file with its canonical path.
type Located = (Arc<SourceFile>, PathBuf);

/// The small files of each directory that has files. `top` is the canonical path of `directory`.
fn find_small_files(
    directory: &Path,
    top: &Path,
    files: Vec<Arc<SourceFile>>,
    job: &Job,
    kept: &Kept,
) -> Result<BTreeMap<PathBuf, Vec<Located>>> {
    let (mut located, mut linked) = (Vec::new(), HashSet::new());
    let base = std::path::absolute(directory).unwrap_or_default();
    for file in files {
        // Members of archives have no path.
        let Some(path) = file.path() else { continue };
        let fail = |error| Error::io("open file", &file.name, &error);
        let canonical = canonicalize(path).map_err(fail)?;
        let absolute = std::path::absolute(path).map_err(fail)?;
        if !absolute.strip_prefix(&base).is_ok_and(|relative| top.join(relative) == canonical) {
            linked.insert(canonical.clone());
        }
        located.push((file, canonical));
    }
    let open = OpenFiles::scan();
    let mut directories: BTreeMap<PathBuf, Vec<Located>> = BTreeMap::new();
    for (file, path) in located {
        let is_small = job.options.is_small(file.identity.len);
        if linked.contains(&path) {
            if is_small {
                kept.add(&file, "a symbolic link leads to the file");
            }
        } else if is_small && path.metadata().is_ok_and(|found| open.contains(&path, &found)) {
            kept.add(&file, "the file is open for writing");
        } else if let Some(parent) = path.parent() {
            let files = directories.entry(parent.to_path_buf()).or_default();
            files.extend(is_small.then_some((file, path)));
        }
    }
    Ok(directories)
}

/// Inspects the files, and returns the groups of at least two that can be merged.
fn group_files(
    root: &Path,
    directories: &[(PathBuf, Vec<Located>)],
    job: &Job,
    kept: &Kept,
) -> Result<Vec<Vec<Candidate>>> {
    let files: Vec<&Located> = directories.iter().flat_map(|(_, files)| files).collect();
    let mut inspected =
        in_parallel(files.len(), job.runtime.thread_count(), |idx| inspect(files[idx], job))
            .into_iter();
    let mut all = Vec::new();
    for (directory, files) in directories {
        let index = find_file_index(directory, root);
        let mut keyed = Vec::new();
        for ((file, _), inspected) in files.iter().zip(inspected.by_ref()) {
            match (index, inspected.unwrap_or_else(|| Ok(Err("malformed data".into())))?) {
                (Some(index), _) => kept.add(file, format!("{index} refers to files by name")),
                (None, Ok(candidate)) => keyed.push(candidate),
                (None, Err(reason)) => kept.add(file, reason),
            }
        }
        let groups = group_by_key(keyed);
        let is_mixed = groups.len() > 1;
        for group in groups {
            match &group[..] {
                [alone] if is_mixed => kept.add(
                    &alone.source,
                    "no other small file in the directory has the same format, schema, metadata \
                     and permissions",
                ),
                [_] => {}
                _ => all.push(group),
            }
        }
    }
    Ok(all)
}

/// Finds a log of another tool that would become invalid if the files of `directory` were replaced.
fn find_file_index(directory: &Path, root: &Path) -> Option<&'static str> {
    let outermost = dataset_root(root, Path::new("/"));
    let mut parents = directory.ancestors().take_while(|parent| parent.starts_with(outermost));
    parents.find_map(|parent| FILE_INDEXES.into_iter().find(|name| parent.join(name).exists()))
}

/// Groups items by key, and keeps their order.
fn group_by_key<K: PartialEq, T>(items: impl IntoIterator<Item = (K, T)>) -> Vec<Vec<T>> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for (key, item) in items {
        match groups.iter_mut().rfind(|(known, _)| *known == key) {
            Some((_, group)) => group.push(item),
            None => groups.push((key, vec![item])),
        }
    }
    groups.into_iter().map(|(_, group)| group).collect()
}

fn inspect((source, path): &Located, job: &Job) -> Result<Result<(MergeKey, Candidate), Reason>> {
    job.commit_point.check()?;
    let metadata =
        fs::symlink_metadata(path).map_err(|error| Error::io("open file", &source.name, &error))?;
    if Identity::from_path(path, &metadata) != source.identity {
        let error = Error::data("the file changed after it was listed");
        return Err(error.at(Place::file(&source.name)).transient());
    }
    let layout = match swath_formats::inspect(source, &FormatOptions::default(), Depth::Deep) {
        Ok(layout) => layout,
        Err(error) if error.is_transient() => return Err(error),
        Err(error) => return Ok(Err(error.message().to_string())),
    };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let plain = Compression::strip_extension(&name);
    // The extension decides how an output file is compressed.
    let suffixes =
        [(Compression::None, ""), (Compression::Gzip, ".gz"), (Compression::Zstd, ".zst")];
    if !suffixes.contains(&(layout.compression, &name[plain.len()..])) {
        return Ok(Err("only gzip in .gz files and Zstandard in .zst files can be written".into()));
    }
    let (stem, extension) = match plain.rsplit_once('.') {
        Some((stem, _)) => (stem, name[stem.len() + 1..].to_string()),
        None => (plain, format!("{}{}", layout.format.reader().label(), &name[plain.len()..])),
    };
    let content = match layout.format {
        InputFormat::Parquet => parquet::Key::new(&layout).map(ContentKey::Parquet),
        InputFormat::Csv | InputFormat::Json => {
            text::Key::new(source, &layout)?.map(ContentKey::Text)
        }
        format => Err(format!("{format} files are not supported")),
    };
    Ok(content.map(|content| {
        let permissions = metadata.permissions();
        let key = MergeKey { extension: extension.clone(), permissions, content };
        let (source, path, stem) = (Arc::clone(source), path.clone(), stem.to_string());
        (key, Candidate { source, layout, path, metadata, stem, extension })
    }))
}

fn lens<'a>(files: &'a [&Candidate]) -> impl Iterator<Item = u64> + 'a {
    files.iter().map(|file| file.source.identity.len)
}

/// Counts what merging would do if it did not change the total size.
fn estimate(group: &[Candidate], job: &Job, report: &mut CompactReport) {
    let files: Vec<&Candidate> = group.iter().collect();
    let mut rest = &files[..];
    while rest.len() > 1 {
        let merged;
        (merged, rest) = rest.split_at(count_fitting(lens(rest), job.options.target_len_bytes));
        report.record(lens(merged), lens(merged).sum());
    }
}

/// A new file, and the files that it replaces.
#[derive(Clone)]
struct Merged<'a> {
    name: String,
    identity: Identity,
    origins: Vec<&'a Candidate>,
}

fn merge_and_commit(
    root: &Path,
    groups: &[Vec<Candidate>],
    job: &Job,
    kept: &Kept,
    report: &mut CompactReport,
) -> Result<()> {
    let commit = Mutex::new(Replacement::begin(root, &job.storage().sandbox, &job.commit_point)?);
    let task_count = job.runtime.thread_count().clamp(1, groups.len());
    let merger = Merger { root, job, commit, kept, task_count };
    let merge = |idx: usize| merger.merge_group(&groups[idx].iter().collect::<Vec<_>>());
    let mut merged: Vec<Merged<'_>> = Vec::new();
    for result in in_parallel(groups.len(), task_count, merge) {
        merged.extend(result.ok_or_else(|| Error::internal("merging files failed"))??);
    }
    let replaced = merged.iter().flat_map(|file| &file.origins);
    let replaced = replaced.map(|file| (relative(&file.path, root).into(), file.metadata.clone()));
    let steps = merger.commit.into_inner().publish(replaced.collect())?;
    merged.iter().for_each(|file| report.record(lens(&file.origins), file.identity.len));
    if let Some(transaction) = &job.transaction {
        transaction.listings.follow_commit(&steps);
        for Merged { name, identity, origins } in &merged {
            let origins: Vec<&SourceFile> = origins.iter().map(|it| it.source.as_ref()).collect();
            transaction.follow_merge(name, *identity, &origins);
        }
    }
    Ok(())
}

fn relative<'a>(path: &'a Path, root: &Path) -> &'a Path {
    path.strip_prefix(root).unwrap_or(path)
}

/// Stages the merged files of one dataset.
struct Merger<'a> {
    root: &'a Path,
    job: &'a Job,
    commit: Mutex<Replacement>,
    kept: &'a Kept,
    /// How many groups are merged at one time.
    task_count: usize,
}

impl Merger<'_> {
    fn merge_group<'c>(&self, mut files: &[&'c Candidate]) -> Result<Vec<Merged<'c>>> {
        let mut merged = Vec::new();
        while let [first, _, ..] = files {
            let directory = relative(first.path.parent().unwrap_or(self.root), self.root);
            let file = self.commit.lock().create(
                &directory.to_string_lossy(),
                &first.stem,
                &first.extension,
            )?;
            let output = Output { file: &file, job: self.job, task_count: self.task_count };
            let count = match first.layout.format {
                InputFormat::Parquet => Some(parquet::merge(files, &output)?),
                _ => text::merge(files, &output)?,
            };
            let Some(count) = count else {
                self.commit.lock().discard(file);
                merged.extend(self.merge_by_types(files)?);
                break;
            };
            fs::set_permissions(file.target(), first.metadata.permissions())
                .map_err(|error| Error::cannot_write(file.target(), &error))?;
            let origins = files[..count].iter().map(|it| (it.path.as_path(), &it.metadata));
            self.commit.lock().set_origins(&file, origins);
            let name = file.target().file_name().unwrap_or_default().to_string_lossy();
            merged.push(Merged {
                name: name.strip_suffix(STAGED_SUFFIX).unwrap_or(&name).to_string(),
                identity: Identity::from_path(file.target(), &output.metadata()?),
                origins: files[..count].to_vec(),
            });
            files = &files[count..];
        }
        Ok(merged)
    }

    /// Merges text files that would be read differently as one file, in groups of equal types.
    fn merge_by_types<'c>(&self, files: &[&'c Candidate]) -> Result<Vec<Merged<'c>>> {
        let groups = group_by_key(files.iter().map(|file| (text::types(&[&file.layout]), *file)));
        if groups.len() == 1 {
            let reason = "the merged file would be read with other rows or types";
            files.iter().for_each(|file| self.kept.add(&file.source, reason));
            return Ok(Vec::new());
        }
        let merged: Result<Vec<_>> = groups.iter().map(|group| self.merge_group(group)).collect();
        Ok(merged?.concat())
    }
}

/// A merged file that is being written.
pub(super) struct Output<'a> {
    pub(super) file: &'a OutputFile,
    pub(super) job: &'a Job,
    /// How many outputs share the threads and the memory.
    pub(super) task_count: usize,
}

impl Output<'_> {
    /// Passes runs of files to `append` until the output is no longer small, and returns how many
    /// files it has passed. The output is measured because it can be far smaller than its inputs.
    pub(super) fn fill(
        &self,
        files: &[&Candidate],
        mut append: impl FnMut(&[&Candidate]) -> Result<()>,
    ) -> Result<usize> {
        let (options, mut count, mut len) = (&self.job.options, 0, 0);
        while count < files.len() && options.is_small(len) {
            let end = count + count_fitting(lens(&files[count..]), options.target_len_bytes - len);
            append(&files[count..end])?;
            (count, len) = (end, self.metadata()?.len());
        }
        Ok(count)
    }

    pub(super) fn metadata(&self) -> Result<Metadata> {
        // The stage is gone if another writer has replaced the directory.
        let path = self.file.target();
        fs::metadata(path).map_err(|error| Error::io("write", &path.to_string_lossy(), &error))
    }
}
