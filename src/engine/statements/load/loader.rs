//! The steps of a load up to its plan, which are the same for every kind of target.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use swath_common::error::{Detail, Error, ErrorCode, ErrorKind, Place, Result};
use swath_common::loaded_file::LoadState;
use swath_common::notes::Notes;
use swath_dataset::Dataset;
use swath_dataset::listing::{LoadableFile, list_loadable};
use swath_dataset::table_functions::check::read_all;
use swath_formats::csv::reject::OnError;
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::table_reference;
use swath_sql::locations::sources::Source;
use swath_storage::load_record::{Document, LoadRecord, concurrent_load};

use super::ambiguity::list_names;
use super::columns::TargetColumns;
use super::lookups::{NewLookup, find_new_lookups, list_lookups};
use super::new_files::NewFiles;
use super::options::{LoadOptions, OnUnrecorded};
use super::query::{LoadQuery, Selection};
use super::rewritten_partitions::RewrittenPartitions;
use super::sheets::check_sheets;
use super::source::is_target;
use super::source_columns::KnownColumns;
use super::unrecorded::UnrecordedRows;
use crate::catalog::names::relation_key;
use crate::planner::Planner;
use crate::planner::bad_files::BadFile;
use crate::planner::load_records::{path_of, read_record_at};
use crate::runtime::shared::blocking;
use crate::statements::find_table::{has_rows, names_files};
use crate::statements::untyped_columns::check_typed;

/// What a load needs to know of its target.
pub(super) struct LoadTarget<'a> {
    pub(super) table: &'a ObjectName,
    /// Its name in messages.
    pub(super) shown: String,
    /// The name after which rejected rows are saved.
    pub(super) rejects_prefix: String,
    /// Its directory, or that of its catalog.
    pub(super) directory: Option<&'a Path>,
    /// The parts of its record.
    pub(super) parts: HashSet<String>,
}

pub(super) struct Loader {
    pub(super) table: ObjectName,
    pub(super) shown: String,
    pub(super) source: Source,
    pub(super) parts: HashSet<String>,
    pub(super) record: LoadRecord,
    pub(super) rejects: PathBuf,
    /// The directory of the target, or that of its catalog.
    pub(super) directory: Option<PathBuf>,
    pub(super) files: NewFiles,
    pub(super) columns: KnownColumns,
    pub(super) selection: Selection,
    /// The partitions of the source that have lost loaded files.
    pub(super) partitions: RewrittenPartitions,
    /// The location of a directory or Delta table.
    location: Option<PathBuf>,
    pub(super) unrecorded: UnrecordedRows,
    /// The names of the new files that are recorded without their rows.
    pub(super) only_recorded: HashSet<String>,
    pub(super) new_lookups: Vec<NewLookup>,
    /// The name and the reason of each file that the record has as set aside, if this load sets
    /// any aside.
    pub(super) set_aside_before: HashSet<(String, Option<String>)>,
    /// Takes the report of the load to its commit.
    pub(super) report: Arc<OnceLock<Document>>,
}

impl Loader {
    /// Lists the source, and compares it with the record. If the query `has_conditions`, it may
    /// select only some of the new files.
    pub(super) async fn begin(
        planner: &Planner<'_>,
        (mut source, has_conditions): (Source, bool),
        options: &LoadOptions,
        target: LoadTarget<'_>,
    ) -> Result<Self> {
        let LoadTarget { table, shown, rejects_prefix, directory, parts } = target;
        let (storage, notes) = (&planner.executor.storage, &planner.executor.notes);
        let csv = &mut source.options.format.csv;
        csv.on_error = options.on_error.unwrap_or(csv.on_error);
        let rejects = match &options.rejects {
            Some(directory) => path_of(directory, storage),
            None => format!("{}_rejects", rejects_prefix.trim_end_matches('/')).into(),
        };
        let _paused = planner.executor.timer.pause();
        let listed = list_loadable(
            &source.locations,
            &source.options,
            (directory, &rejects),
            storage,
            notes,
        )?;
        let lookups = list_lookups(planner, &source, (directory, &rejects));
        let record = LoadRecord::decode(&parts)?;
        let bad_files = planner.bad_files.clone();
        if options.skips_bad_files || options.is_dry_run {
            bad_files.tolerate(listed.iter().map(|it| it.file.name.clone()).collect());
        }
        let mut reported = if bad_files.is_empty() { Vec::new() } else { record.list_files()? };
        reported.retain(|file| file.state == LoadState::SetAside);
        let all_options = (options.clone(), source.options.format.clone());
        let executor = planner.executor.clone();
        let locations = source.locations.clone();
        let compare = move || {
            let new_lookups = find_new_lookups(&lookups, &record, &executor)?;
            let context = (executor, bad_files);
            let files = NewFiles::compare(listed, &record, all_options, !has_conditions, context)?;
            let partitions = RewrittenPartitions::find(&files, &locations);
            Ok((files, partitions, record, new_lookups))
        };
        let (files, partitions, record, new_lookups) = blocking(compare).await?;
        Ok(Loader {
            table: table.clone(),
            shown,
            columns: KnownColumns::find(planner, &source, &record, &files).await?,
            source,
            parts,
            record,
            rejects,
            directory: directory.map(Path::to_path_buf),
            files,
            selection: Selection::default(),
            partitions,
            location: if names_files(planner, table) {
                directory.map(Path::to_path_buf)
            } else {
                None
            },
            unrecorded: UnrecordedRows::default(),
            only_recorded: HashSet::new(),
            new_lookups,
            set_aside_before: reported.into_iter().map(|file| (file.file, file.reason)).collect(),
            report: Arc::default(),
        })
    }

    pub(super) fn has_candidates(&self) -> bool {
        self.candidates().next().is_some()
    }

    fn candidates(&self) -> impl Iterator<Item = &LoadableFile> {
        self.files.candidates().filter(|it| !self.only_recorded.contains(&it.file.name))
    }

    /// Reads a row of the target, if the record leaves open whether it has those of a new file.
    async fn find_unrecorded(&self, planner: &Planner<'_>) -> Result<UnrecordedRows> {
        let is_decided = match self.files.options.on_unrecorded {
            OnUnrecorded::Error => self.files.options.is_forced,
            OnUnrecorded::Load => true,
            OnUnrecorded::Record => false,
        };
        let rows = UnrecordedRows::new(&self.record);
        if is_decided
            || !self.candidates().any(|it| rows.may_be_from(it))
            || !has_rows(planner, &self.table).await?
        {
            return Ok(UnrecordedRows::default());
        }
        // The rows may be those of another load.
        if self.is_overtaken(planner)? { Err(concurrent_load()) } else { Ok(rows) }
    }

    /// Whether another writer has changed the record of a location since this load read it.
    fn is_overtaken(&self, planner: &Planner<'_>) -> Result<bool> {
        let Some(path) = &self.location else { return Ok(false) };
        Ok(read_record_at(path, &planner.executor.storage)? != self.parts)
    }

    /// The error of the load for one that its rows have caused. A key that the target seems to
    /// have already may come from another load of the same file.
    pub(super) fn explain(&self, planner: &Planner<'_>, error: Error) -> Error {
        if error.code() == ErrorCode::UniqueViolation && self.is_overtaken(planner).unwrap_or(false)
        {
            return concurrent_load();
        }
        self.name_files(error)
    }

    /// The query over the files that may be new, for a target with these columns.
    pub(super) fn to_query(
        &self,
        planner: &Planner<'_>,
        target: Arc<TargetColumns>,
    ) -> Arc<LoadQuery> {
        let location = self.location.as_deref();
        let sources = planner.inputs.sources.iter();
        let of_target = sources.filter(|it| is_target(it, location, &planner.executor.storage));
        Arc::new(LoadQuery {
            locations: self.source.locations.clone(),
            files: self.candidates().map(|it| Arc::clone(&it.file)).collect(),
            earlier: Arc::clone(&self.columns.earlier),
            on_error: self.files.options.on_error,
            target,
            target_key: table_reference(&self.table).ok().as_ref().map(relation_key),
            target_locations: of_target.map(|it| it.locations.clone()).collect(),
            selection: Default::default(),
        })
    }

    /// Plans the query over the new files, for a target with these columns. It is planned again if
    /// it selects files that turn out not to be new, or has a need. There is no plan if no file is
    /// left to load.
    pub(super) async fn plan<'a, T>(
        mut self,
        planner: &mut Planner<'a>,
        columns: TargetColumns,
        make_plan: impl AsyncFn(&mut Planner<'a>, Arc<LoadQuery>) -> Result<T>,
    ) -> Result<(Self, Option<T>)> {
        let columns = Arc::new(columns);
        if !columns.stored.is_empty() {
            self.unrecorded = self.find_unrecorded(planner).await?;
        }
        planner.executor.files.forbid_provisional_layouts();
        let checkpoint = planner.executor.notes.checkpoint();
        while self.has_candidates() {
            let query = self.to_query(planner, Arc::clone(&columns));
            let plan = make_plan(planner, Arc::clone(&query)).await;
            // Another attempt would list the source and read the record again, which is most of
            // the time of a small load.
            if plan.as_ref().is_err_and(|error| error.has_detail(&Detail::Unplanned)) {
                planner.executor.notes.restore(&checkpoint);
                continue;
            }
            self.selection = query.selection.lock().clone();
            let plan = plan.map_err(|error| self.name_files(error))?;
            let are_new;
            (self, are_new) = self.read_selected().await?;
            if are_new {
                self.selection.check_current(planner).await?;
                self.check_selected()?;
                Box::pin(self.compare_unrecorded(planner)).await?;
                let is_plan_outdated = self.exclude_only_recorded();
                let has_files = self.loaded().next().is_some();
                if !has_files || !is_plan_outdated {
                    if has_files {
                        self.check_unrecorded(planner)?;
                        self.check_readable(planner).await?;
                        if !self.files.options.is_dry_run {
                            check_typed(planner, &self.table, || Ok(self.parts.clone())).await?;
                        }
                        let names = self.loaded().map(|it| it.file.name.clone());
                        planner.bad_files.set_staged(names.collect());
                    }
                    return Ok((self, has_files.then_some(plan)));
                }
            }
            planner.executor.notes.restore(&checkpoint);
        }
        Ok((self, None))
    }

    /// Reads the files that the plan has selected, and returns whether all of them are new.
    async fn read_selected(mut self) -> Result<(Self, bool)> {
        blocking(move || {
            let are_new = self.files.read_selected(&self.selection)?;
            if are_new {
                self.loaded().try_for_each(|file| check_sheets(&self.files, file))?;
            }
            Ok((self, are_new))
        })
        .await
    }

    /// Whether the plan reads the rows of the new file with this name.
    pub(super) fn takes(&self, name: &str) -> bool {
        self.selection.contains(name) && !self.only_recorded.contains(name)
    }

    pub(super) fn loaded(&self) -> impl Iterator<Item = &LoadableFile> {
        self.candidates().filter(|it| self.selection.contains(&it.file.name))
    }

    /// Finds the bad files that need no attempt of their own: those of which no row can be rejected
    /// because they cannot be opened, and after the first bad file all that a scan would fail on.
    async fn check_readable(&self, planner: &Planner<'_>) -> Result<()> {
        let Some(dataset) = &self.selection.dataset else { return Ok(()) };
        if dataset.options.format.csv.on_error == OnError::Reject {
            let files = self.selection.files().filter(|file| file.is_seen);
            let unreadable = files.filter_map(|file| {
                let bad = BadFile::from_error(file.layout.as_ref().err()?);
                Some((file.source.name.clone(), BadFile { is_unreadable: true, ..bad }))
            });
            planner.bad_files.add(unreadable.collect())?;
        }
        if !planner.bad_files.take_validation() {
            return Ok(());
        }
        let mut dataset = Dataset::clone(dataset);
        dataset.notes = Notes::default();
        dataset.files.retain(|file| file.is_seen && self.takes(&file.source.name));
        let thread_count = planner.executor.runtime.thread_count();
        let _paused = planner.executor.timer.pause();
        let found = blocking(move || {
            let errors = read_all(&dataset, &Arc::default(), thread_count).into_iter();
            // Another attempt would cure these.
            let errors = errors.filter(|(_, error)| {
                error.kind() == ErrorKind::Data
                    && !error.is_transient()
                    && error.type_mismatch().is_none()
                    && error.unproven_dialect().is_none()
            });
            Ok(errors
                .map(|(file, error)| (file.to_string(), BadFile::from_error(&error)))
                .collect())
        });
        planner.bad_files.add(found.await?)
    }

    /// The selected files whose rows the target may have.
    fn doubtful(&self) -> impl Iterator<Item = &LoadableFile> {
        self.loaded().filter(|it| self.unrecorded.may_be_from(it))
    }

    /// Applies ON_UNRECORDED 'record' to the selected files, and returns whether it affects any.
    fn exclude_only_recorded(&mut self) -> bool {
        let count = self.only_recorded.len();
        if self.files.options.on_unrecorded == OnUnrecorded::Record {
            let names: Vec<String> = self.doubtful().map(|it| it.file.name.clone()).collect();
            self.only_recorded.extend(names);
        }
        self.only_recorded.len() > count
    }

    /// Fails if a selected file may be a copy, or would be recorded without some of its rows.
    fn check_selected(&self) -> Result<()> {
        let new = &self.files;
        let describe = |name: &str, idx: usize| {
            let original = new.undecided_original(idx)?;
            self.takes(name).then(|| new.describe(original))
        };
        new.refuse(describe, |message, name| {
            let has_copies = new.originals.keys().any(|idx| new.skipped_original(*idx).is_some());
            new.options.statement.duplicate_error(message, name, has_copies)
        })?;
        if self.selection.is_undecided && !self.files.options.records_filtered {
            let files = Vec::from_iter(self.loaded());
            if !files.is_empty() {
                return Err(new.options.statement.undecided_error(&files));
            }
        }
        Ok(())
    }

    /// Clears the selected files of doubt if the values of the target allow that. The first
    /// ON_UNRECORDED 'record' after a backfill takes the word of the user instead.
    async fn compare_unrecorded(&mut self, planner: &Planner<'_>) -> Result<()> {
        let is_vouched = self.files.options.on_unrecorded == OnUnrecorded::Record
            && !self.unrecorded.are_settled();
        if is_vouched || self.doubtful().next().is_none() {
            return Ok(());
        }
        let compared = self.unrecorded.compare(planner, &self.table, &self.selection).await;
        compared.map_err(|error| self.name_files(error))
    }

    /// Fails if the target may have rows of a selected file that its record does not explain.
    fn check_unrecorded(&self, planner: &Planner<'_>) -> Result<()> {
        let files = Vec::from_iter(self.doubtful());
        if !files.is_empty() {
            if self.is_overtaken(planner)? {
                return Err(concurrent_load());
            }
            let error = self.files.options.statement.unrecorded_error(&files);
            return self.refuse(
                &files,
                "the table may have its rows from another statement",
                error,
            );
        }
        if self.files.options.is_forced || self.files.options.on_unrecorded == OnUnrecorded::Load {
            return Ok(());
        }
        let is_new = |it: &&LoadableFile| !self.files.history.contains(it.entry.lineage);
        let files = self.loaded().filter(is_new).filter(|it| self.partitions.contains(&it.entry));
        let files = Vec::from_iter(files);
        if files.is_empty() {
            return Ok(());
        }
        let error = self.files.options.statement.rewritten_error(&files);
        self.refuse(&files, "a loaded file is gone from its partition", error)
    }

    /// Fails with an error about some files, or sets them aside.
    fn refuse(&self, files: &[&LoadableFile], reason: &str, error: Error) -> Result<()> {
        if !self.files.bad_files.are_tolerated() {
            return Err(error);
        }
        let bad = BadFile::from_reason(reason.to_string());
        self.files
            .bad_files
            .add(files.iter().map(|it| (it.file.name.clone(), bad.clone())).collect())
    }

    /// Adds the new files to an error that does not say which of them it is about.
    fn name_files(&self, error: Error) -> Error {
        if !matches!(error.kind(), ErrorKind::Data | ErrorKind::Sql)
            || matches!(error.place(), Some(Place::File { .. }))
            || error.is_transient()
        {
            return error;
        }
        let mut files: Vec<&LoadableFile> = self.loaded().collect();
        if files.is_empty() {
            files.extend(self.files.candidates());
        }
        error.hint(format!("the statement was loading {}", list_names(&files)))
    }
}
