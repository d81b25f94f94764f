//! The steps of a load that are the same for every kind of target.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::{StreamExt, stream};
use swath_common::error::{Error, ErrorCode, ErrorKind, Place, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_common::units::format_counted;
use swath_dataset::columns::earlier_loads::EarlierLoads;
use swath_dataset::listing::{LoadableFile, list_loadable};
use swath_sql::ast::ObjectName;
use swath_sql::binder::identifiers::table_reference;
use swath_sql::locations::sources::Source;
use swath_storage::load_record::{FileEntry, Load, LoadRecord, Trace, concurrent_load};

use super::ambiguity::{
    duplicate_error, list_names, lookup_error, rewritten_error, undecided_error, unrecorded_error,
};
use super::columns::TargetColumns;
use super::lookups::{NewLookup, find_new_lookups, list_lookups};
use super::new_files::NewFiles;
use super::options::{LoadOptions, OnUnrecorded};
use super::query::{LoadQuery, Selection};
use super::rejects::{remove_stale_rejects, save_rejects};
use super::rewritten_partitions::RewrittenPartitions;
use super::sheets::check_sheets;
use super::source::is_target;
use super::unrecorded::UnrecordedRows;
use crate::catalog::names::relation_key;
use crate::planner::Planner;
use crate::runtime::shared::blocking;
use crate::statements::find_table::{find_table, has_rows, names_files};
use crate::statements::untyped_columns::check_typed;
use crate::write::load_record::{path_of, read_record_at};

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
    table: ObjectName,
    shown: String,
    source: Source,
    options: LoadOptions,
    parts: HashSet<String>,
    record: LoadRecord,
    rejects: PathBuf,
    /// The directory of the target, or that of its catalog.
    directory: Option<PathBuf>,
    pub(super) files: NewFiles,
    pub(super) selection: Selection,
    /// The partitions of the source that have lost loaded files.
    partitions: RewrittenPartitions,
    /// The location of a directory or Delta table.
    location: Option<PathBuf>,
    unrecorded: UnrecordedRows,
    /// The names of the new files that are recorded without their rows.
    only_recorded: HashSet<String>,
    new_lookups: Vec<NewLookup>,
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
        let (all_options, executor) =
            ((options.clone(), source.options.format.clone()), planner.executor.clone());
        let locations = source.locations.clone();
        let compare = move || {
            let new_lookups = find_new_lookups(&lookups, &record, &executor)?;
            let files = NewFiles::compare(listed, &record, all_options, !has_conditions, executor)?;
            let partitions = RewrittenPartitions::find(&files, &locations);
            Ok((files, partitions, record, new_lookups))
        };
        let (files, partitions, record, new_lookups) = blocking(compare).await?;
        let (table, options, selection) = (table.clone(), options.clone(), Selection::default());
        let location = directory.filter(|_| names_files(planner, &table)).map(Path::to_path_buf);
        let (unrecorded, only_recorded) = Default::default();
        Ok(Loader {
            table,
            shown,
            source,
            options,
            parts,
            record,
            rejects,
            directory: directory.map(Path::to_path_buf),
            files,
            selection,
            partitions,
            location,
            unrecorded,
            only_recorded,
            new_lookups,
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
        let is_decided = match self.options.on_unrecorded {
            OnUnrecorded::Error => self.options.is_forced,
            OnUnrecorded::Load => true,
            OnUnrecorded::Record => false,
        };
        let rows = UnrecordedRows::new(&self.record);
        if is_decided
            || !self.candidates().any(|it| rows.may_be_from(&it.entry))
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

    /// Plans the query over the new files, for a target with these columns. It is planned again if
    /// it selects files that turn out not to be new. There is no plan if no file is left to load.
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
        let (location, storage) = (self.location.as_deref(), &planner.executor.storage);
        let of_target = planner.inputs.sources.iter().filter(|it| is_target(it, location, storage));
        let target_locations: Vec<_> = of_target.map(|it| it.locations.clone()).collect();
        planner.executor.files.forbid_provisional_layouts();
        let checkpoint = planner.executor.notes.checkpoint();
        let earlier = Arc::new(EarlierLoads::new(&self.record.columns, &self.source.options));
        while self.has_candidates() {
            let query = Arc::new(LoadQuery {
                locations: self.source.locations.clone(),
                files: self.candidates().map(|it| Arc::clone(&it.file)).collect(),
                earlier: Arc::clone(&earlier),
                on_error: self.options.on_error,
                target: Arc::clone(&columns),
                target_key: table_reference(&self.table).ok().as_ref().map(relation_key),
                target_locations: target_locations.clone(),
                selection: Default::default(),
            });
            let plan = make_plan(planner, Arc::clone(&query)).await;
            self.selection = query.selection.lock().clone();
            let plan = plan.map_err(|error| self.name_files(error))?;
            let are_new;
            (self, are_new) = self.read_selected().await?;
            if are_new {
                self.selection.check_current(planner).await?;
                self.check_selected()?;
                let is_plan_outdated = self.exclude_only_recorded();
                let has_files = self.loaded().next().is_some();
                if !has_files || !is_plan_outdated {
                    if has_files {
                        Box::pin(self.check_unrecorded(planner)).await?;
                        check_typed(planner, &self.table, || Ok(self.parts.clone())).await?;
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

    fn loaded(&self) -> impl Iterator<Item = &LoadableFile> {
        self.candidates().filter(|it| self.selection.contains(&it.file.name))
    }

    /// The selected files whose rows the target may have.
    fn doubtful(&self) -> impl Iterator<Item = &LoadableFile> {
        self.loaded().filter(|it| self.unrecorded.may_be_from(&it.entry))
    }

    /// Applies ON_UNRECORDED 'record' to the selected files, and returns whether it affects any.
    fn exclude_only_recorded(&mut self) -> bool {
        let count = self.only_recorded.len();
        if self.options.on_unrecorded == OnUnrecorded::Record {
            let names: Vec<String> = self.doubtful().map(|it| it.file.name.clone()).collect();
            self.only_recorded.extend(names);
        }
        self.only_recorded.len() > count
    }

    /// Fails if a selected file may be a copy, or would be recorded without some of its rows.
    fn check_selected(&self) -> Result<()> {
        let new = &self.files;
        let duplicate = new.describe_first(|name, idx| {
            let original = new.undecided_original(idx).filter(|_| self.takes(name))?;
            Some(format!("{name} {}", new.describe(original)))
        });
        if let Some((name, message)) = duplicate {
            let has_copies = new.originals.keys().any(|idx| new.skipped_original(*idx).is_some());
            return Err(duplicate_error(message, name, has_copies));
        }
        if self.selection.is_undecided && !self.options.records_filtered {
            let files = Vec::from_iter(self.loaded());
            if !files.is_empty() {
                return Err(undecided_error(&files));
            }
        }
        Ok(())
    }

    /// Fails if the target may have rows of a selected file that its record does not explain.
    async fn check_unrecorded(&mut self, planner: &Planner<'_>) -> Result<()> {
        if self.doubtful().next().is_some() {
            let compared = self.unrecorded.compare(planner, &self.table, &self.selection).await;
            compared.map_err(|error| self.name_files(error))?;
        }
        let files = Vec::from_iter(self.doubtful());
        if !files.is_empty() {
            if self.is_overtaken(planner)? {
                return Err(concurrent_load());
            }
            return Err(unrecorded_error(&self.shown, &files));
        }
        if self.options.is_forced || self.options.on_unrecorded == OnUnrecorded::Load {
            return Ok(());
        }
        let is_new = |it: &&LoadableFile| !self.files.history.contains(it.entry.lineage);
        let files = self.loaded().filter(is_new).filter(|it| self.partitions.contains(&it.entry));
        let files = Vec::from_iter(files);
        if files.is_empty() { Ok(()) } else { Err(rewritten_error(&self.shown, &files)) }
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

    /// What the commit of the planned rows adds to the record.
    pub(super) fn to_load(&self) -> Load {
        let mut files = self.files.recognized_entries();
        for entry in files.iter_mut().filter(|it| self.files.replaces_others(it)) {
            *entry = self.partitions.settle(*entry);
        }
        files.extend(self.loaded().map(|it| self.partitions.settle(it.entry)));
        let recorded =
            self.files.candidates().filter(|it| self.only_recorded.contains(&it.file.name));
        files.extend(recorded.map(|it| FileEntry { has_named_rows: false, ..it.entry }));
        let has_new = self.loaded().next().is_some() || !self.only_recorded.is_empty();
        let settles = has_new && self.record.has_files() && self.record.is_incomplete();
        let mut traces = Vec::from_iter(settles.then_some(Trace::SETTLED));
        for lookup in &self.new_lookups {
            traces.push(lookup.content);
            // The rows may be those of the lookup, which a later load may name first.
            if has_new {
                traces.push(lookup.address);
            }
        }
        let dataset = self.selection.dataset.as_deref().filter(|_| has_new);
        let columns =
            dataset.and_then(|it| Some(it.options.earlier_loads.as_ref()?.new_entries(it)));
        let added = LoadRecord {
            files,
            traces,
            columns: columns.unwrap_or_default(),
            ..Default::default()
        };
        Load { base: Some(self.parts.clone()), added, is_inherited: false }
    }

    /// The last steps before the commit of staged rows.
    pub(super) async fn prepare_commit(&self, planner: &Planner<'_>) -> Result<()> {
        let notes = &planner.executor.notes;
        self.files.report_skipped(notes);
        self.files.report_repeated(|name| self.takes(name), notes);
        if self.record.has_files() && self.options.on_unrecorded == OnUnrecorded::Error {
            self.files.report_unknown_source(&self.shown, notes);
        }
        // A load that fails must leave no rejects.
        notes.check_fatal()?;
        let loaded: Vec<&LoadableFile> = self.loaded().collect();
        remove_stale_rejects(planner, &loaded, &self.record.files, &self.rejects)?;
        let Some(dataset) = &self.selection.dataset else { return Ok(()) };
        let table = self.directory.as_deref();
        save_rejects(planner, (&self.source.locations, dataset), &loaded, &self.rejects, table)
            .await
    }

    /// Ends a load without rows. It records the files whose rows the target has.
    pub(super) async fn finish_empty(&self, planner: &mut Planner<'_>) -> Result<()> {
        self.files.report_skipped(&planner.executor.notes);
        let mut must_record = !self.only_recorded.is_empty();
        if self.files.loaded_before_count() > 0
            && let Some(lookup) = self.new_lookups.first()
        {
            if self.options.on_unrecorded == OnUnrecorded::Error {
                return Err(lookup_error(&self.files.files[0].file.name, &lookup.name));
            }
            must_record = true;
        }
        planner.executor.notes.check_fatal()?;
        self.report_outcome(planner, 0);
        if !must_record && (self.parts.is_empty() || self.files.recognized_entries().is_empty()) {
            return Ok(());
        }
        let mut quiet = planner.quiet();
        quiet.executor.cancellation = planner.executor.cancellation.clone();
        let record = async {
            let target = find_table(&quiet, &self.table).await?.append(&quiet).await?;
            let (schema, rows) = (target.definition.schema, stream::empty().boxed_local());
            target.writer.stage(&quiet, schema, rows, Some(self.to_load())).await?.commit().await
        };
        if must_record {
            return record.await;
        }
        // The next load recognizes the files again.
        if let Err(error) = record.await {
            planner.executor.cancellation.commit_point.check()?;
            let message = format!("the load record was not updated: {}", error.message());
            planner.executor.notes.add_tagged(NoteKind::NotWritten, NoteTag::Routine, message);
        }
        Ok(())
    }

    pub(super) fn report_outcome(&self, planner: &Planner<'_>, row_count: u64) {
        let count = |count: usize, noun| format_counted(count as u64, noun);
        let (rows, files) = (format_counted(row_count, "row"), self.loaded().count());
        let mut outcome =
            format!("loaded {rows} from {} into {}", count(files, "file"), self.shown);
        if let before @ 1.. = self.files.loaded_before_count() {
            outcome += &format!("; skipped {} from earlier loads", count(before, "file"));
        }
        if let recorded @ 1.. = self.only_recorded.len() {
            outcome += &format!("; recorded {} without loading", count(recorded, "file"));
        }
        planner.executor.notes.set_outcome(outcome);
    }
}
