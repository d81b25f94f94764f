//! Compaction of a local directory of plain files.
//!
//! ```text
//! listing -> small files by directory -> groups that can be merged -> staged files -> commit
//! ```
//!
//! Symbolic links and their targets, the files of a catalog, and files that a query would skip,
//! such as `_SUCCESS`, are not touched.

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
use swath_dataset::snapshot::copies::find_repeated_files;
use swath_formats::compression::Compression;
use swath_formats::part_names::is_generated_name;
use swath_formats::source_file::{Identity, SourceFile};
use swath_output::commit::{Replacement, RowChangeLock, STAGED_SUFFIX, StagingArea, TaskFiles};
use swath_output::key_and_value;
use swath_output::merge::{
    ContentKey, Input, MergedGroup, Merger, Reason, count_fitting, group_by_key,
};
use swath_storage::catalog;
use swath_storage::table_format::{check_no_table_below, check_outside_table};

use super::{CompactReport, Job};

/// The logs in which other tools record the names of data files.
const FILE_INDEXES: [&str; 2] = ["_metadata", "_spark_metadata"];
/// How many files a note names.
const NAMES_MAX: usize = 3;

/// A small file that can be merged with others of the same [`MergeKey`].
pub(super) struct Candidate {
    pub(super) input: Input,
    /// The canonical path.
    path: PathBuf,
    metadata: Metadata,
    stem: String,
    /// With that of the compression, as in `csv.gz`.
    pub(super) extension: String,
}

/// What the files of a group have in common.
#[derive(PartialEq)]
struct MergeKey {
    extension: String,
    permissions: fs::Permissions,
    content: ContentKey,
}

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

/// Sets aside the files whose names may be the only record of a day or a source, as
/// `2024-01-01.csv` is.
fn keep_named_files(files: &mut Vec<Located>, kept: &Kept) {
    let is_named = |(_, path): &mut Located| {
        !is_generated_name(&path.file_name().unwrap_or_default().to_string_lossy())
    };
    for (file, _) in files.extract_if(.., is_named) {
        kept.add(
            &file,
            "what the name of the file says would be lost; to merge such files too, add FORCE to \
             OPTIMIZE, or --force to `swath compact`",
        );
    }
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
    let mut listed = listing::list(&[name], storage)?;
    listed.follow_commit_records(storage);
    let files = listed.files;
    let repeated = find_repeated_files(&files, job.runtime.thread_count());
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
        for (_, files) in &mut directories {
            for (file, _) in files.extract_if(.., |(file, _)| repeated.contains(&file.name)) {
                kept.add(&file, "another file has the same content, and would then count as data");
            }
        }
        directories.retain(|(_, files)| files.len() > 1);
        if !job.options.is_forced {
            directories.iter_mut().for_each(|(_, files)| keep_named_files(files, &kept));
            directories.retain(|(_, files)| files.len() > 1);
        }
        let groups = group_files(&root, &directories, job, &kept)?;
        planned.push((root, groups));
    }
    for (root, groups) in planned {
        job.commit_point.reopen();
        if job.options.is_dry_run {
            groups.iter().for_each(|group| estimate(group, job, report));
        } else if !groups.is_empty() {
            merge_and_commit(&root, &groups, job, (&kept, notes), report)?;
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
                    &alone.input.source,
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

fn inspect((source, path): &Located, job: &Job) -> Result<Result<(MergeKey, Candidate), Reason>> {
    job.commit_point.check()?;
    let metadata =
        fs::symlink_metadata(path).map_err(|error| Error::io("open file", &source.name, &error))?;
    if Identity::from_path(path, &metadata) != source.identity {
        let error = Error::data("the file changed after it was listed");
        return Err(error.at(Place::file(&source.name)).transient());
    }
    let input = match Input::inspect(Arc::clone(source)) {
        Ok(input) => input,
        Err(error) if error.is_transient() => return Err(error),
        Err(error) => return Ok(Err(error.message().to_string())),
    };
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let plain = Compression::strip_extension(&name);
    // The extension decides how an output file is compressed.
    let suffixes =
        [(Compression::None, ""), (Compression::Gzip, ".gz"), (Compression::Zstd, ".zst")];
    if !suffixes.contains(&(input.layout.compression, &name[plain.len()..])) {
        return Ok(Err("only gzip in .gz files and Zstandard in .zst files can be written".into()));
    }
    let (stem, extension) = match plain.rsplit_once('.') {
        Some((stem, _)) => (stem, name[stem.len() + 1..].to_string()),
        None => {
            (plain, format!("{}{}", input.layout.format.reader().label(), &name[plain.len()..]))
        }
    };
    Ok(input.content_key()?.map(|content| {
        let permissions = metadata.permissions();
        let key = MergeKey { extension: extension.clone(), permissions, content };
        let (path, stem) = (path.clone(), stem.to_string());
        (key, Candidate { input, path, metadata, stem, extension })
    }))
}

fn lens<'a>(files: &'a [&Candidate]) -> impl Iterator<Item = u64> + 'a {
    files.iter().map(|file| file.input.source.identity.len)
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
struct Merged<'a> {
    name: String,
    identity: Identity,
    origins: Vec<&'a Candidate>,
}

fn merge_and_commit(
    root: &Path,
    groups: &[Vec<Candidate>],
    job: &Job,
    #[cfg_attr(not(feature = "cluster"), expect(unused_variables))] (kept, notes): (&Kept, &Notes),
    report: &mut CompactReport,
) -> Result<()> {
    let mut commit = Replacement::begin(root, &job.storage().sandbox, &job.commit_point)?;
    let stage = commit.open_staging_area()?;
    #[cfg(feature = "cluster")]
    let delegated = job.merge_on_executors((root, &stage), groups, notes)?;
    #[cfg(not(feature = "cluster"))]
    let delegated = None;
    let outcomes = delegated.map_or_else(|| merge_here(groups, &stage, job), Ok)?;
    let mut merged: Vec<Merged<'_>> = Vec::new();
    for (group, outcome) in groups.iter().zip(outcomes) {
        let select = |positions: &[usize]| {
            let files = positions.iter().map(|at| group.get(*at)).collect::<Option<Vec<_>>>();
            files.ok_or_else(|| Error::internal("an unknown file was merged"))
        };
        for file in select(&outcome.kept)? {
            kept.add(&file.input.source, "the merged file would be read with other rows or types");
        }
        for (name, positions) in &outcome.merged {
            merged.push(adopt((&stage, name), select(positions)?, root, &mut commit)?);
        }
    }
    drop(stage);
    let replaced = merged.iter().flat_map(|file| &file.origins);
    let replaced = replaced.map(|file| (relative(&file.path, root).into(), file.metadata.clone()));
    let steps = commit.publish(replaced.collect())?;
    merged.iter().for_each(|file| report.record(lens(&file.origins), file.identity.len));
    if let Some(transaction) = &job.transaction {
        transaction.listings.follow_commit(&steps);
        for Merged { name, identity, origins } in &merged {
            let origins: Vec<&SourceFile> =
                origins.iter().map(|it| it.input.source.as_ref()).collect();
            transaction.follow_merge(name, *identity, &origins);
        }
    }
    Ok(())
}

fn relative<'a>(path: &'a Path, root: &Path) -> &'a Path {
    path.strip_prefix(root).unwrap_or(path)
}

fn merge_here(
    groups: &[Vec<Candidate>],
    stage: &StagingArea,
    job: &Job,
) -> Result<Vec<MergedGroup>> {
    let (runtime, storage) = (&job.runtime, job.storage());
    let task_count = runtime.thread_count().clamp(1, groups.len());
    let merger = Merger {
        files: &TaskFiles::new(stage.address().clone(), &storage.sandbox, &storage.objects),
        target_len_bytes: job.options.target_len_bytes,
        thread_count: runtime.thread_count() / task_count,
        memory_bytes: runtime.row_group_len_max_bytes() / task_count,
        commit_point: &job.commit_point,
    };
    let outcomes = in_parallel(groups.len(), task_count, |idx| {
        let inputs = Vec::from_iter(groups[idx].iter().map(|file| &file.input));
        merger.merge_group(&inputs, &groups[idx][0].extension)
    });
    let failed = || Err(Error::internal("merging files failed"));
    let outcomes =
        outcomes.into_iter().map(|it| it.unwrap_or_else(failed)).collect::<Result<_>>()?;
    merger.files.keep().map(|()| outcomes)
}

/// Makes a file of a stage the replacement for its origins.
fn adopt<'a>(
    (stage, name): (&StagingArea, &str),
    origins: Vec<&'a Candidate>,
    root: &Path,
    commit: &mut Replacement,
) -> Result<Merged<'a>> {
    let first = origins.first().ok_or_else(|| Error::internal("a merged file has no origin"))?;
    let directory = relative(first.path.parent().unwrap_or(root), root).to_string_lossy();
    let file = commit.create(&directory, &first.stem, &first.extension)?;
    fs::set_permissions(file.target(), first.metadata.permissions())
        .map_err(|error| Error::cannot_write(file.target(), &error))?;
    commit.set_origins(&file, origins.iter().map(|it| (it.path.as_path(), &it.metadata)));
    let (path, metadata) = stage.move_file(name, file)?;
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let name = name.strip_suffix(STAGED_SUFFIX).unwrap_or(&name).to_string();
    Ok(Merged { name, identity: Identity::from_path(&path, &metadata), origins })
}
