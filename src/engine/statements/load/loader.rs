//! The steps of a load that are the same for every kind of target.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use futures::{StreamExt, stream};
use swath_common::error::{Error, ErrorKind, Place, Result};
use swath_common::notes::{NoteKind, NoteTag};
use swath_common::units::format_counted;
use swath_dataset::earlier_loads::EarlierLoads;
use swath_dataset::listing::{LoadableFile, list_loadable};
use swath_sql::ast::ObjectName;
use swath_sql::locations::sources::Source;
use swath_storage::load_record::{Load, LoadRecord};

use super::new_files::NewFiles;
use super::options::LoadOptions;
use super::rejects::{remove_stale_rejects, save_rejects};
use crate::planner::Planner;
use crate::planner::load_columns::Widening;
use crate::planner::load_source::{LoadSource, Selection};
use crate::runtime::shared::blocking;
use crate::table::find_table;
use crate::write::load::path_of;

/// The most files that a hint names when an error does not identify its file.
const NAMED_FILES_MAX: usize = 3;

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
    files: NewFiles,
    selection: Selection,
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
        let record = LoadRecord::decode(&parts)?;
        let (all_options, executor) =
            ((options.clone(), source.options.format.clone()), planner.executor.clone());
        let compare = move || {
            let files = NewFiles::compare(listed, &record, all_options, !has_conditions, executor)?;
            Ok((files, record))
        };
        let (files, record) = blocking(compare).await?;
        let (table, options, selection) = (table.clone(), options.clone(), Selection::default());
        Ok(Loader { table, shown, source, options, parts, record, rejects, files, selection })
    }

    pub(super) fn has_candidates(&self) -> bool {
        self.files.candidates().next().is_some()
    }

    /// Plans the query over the new files, for a target with these columns. It is planned again if
    /// it selects files that turn out not to be new. There is no plan if no file is left to load.
    pub(super) async fn plan<'a, T>(
        mut self,
        planner: &mut Planner<'a>,
        (columns, widening): (Vec<Field>, Widening),
        make_plan: impl AsyncFn(&mut Planner<'a>) -> Result<T>,
    ) -> Result<(Self, Option<T>)> {
        (planner.expected_columns, planner.has_target) = (columns, true);
        planner.executor.files.forbid_provisional_layouts();
        let checkpoint = planner.executor.notes.checkpoint();
        let earlier = Arc::new(EarlierLoads::new(&self.record.columns, &self.source.options));
        while self.has_candidates() {
            let selection = Arc::default();
            planner.load = Some(LoadSource {
                locations: self.source.locations.clone(),
                files: self.files.candidate_files(),
                earlier: Arc::clone(&earlier),
                on_error: self.options.on_error,
                target: self.shown.clone(),
                widening: widening.clone(),
                selection: Arc::clone(&selection),
            });
            let plan = make_plan(planner).await;
            self.selection = selection.lock().clone();
            let plan = plan.map_err(|error| self.name_files(error))?;
            let are_new;
            (self, are_new) = self.read_selected().await?;
            if are_new {
                self.selection.check_current(planner).await?;
                let plan = self.loaded().next().map(|_| plan);
                return Ok((self, plan));
            }
            planner.executor.notes.restore(&checkpoint);
        }
        Ok((self, None))
    }

    /// Reads the files that the plan has selected, and returns whether all of them are new.
    async fn read_selected(mut self) -> Result<(Self, bool)> {
        blocking(move || {
            let are_new = self.files.read_selected(|name| self.selection.contains(name))?;
            Ok((self, are_new))
        })
        .await
    }

    fn loaded(&self) -> impl Iterator<Item = &LoadableFile> {
        self.files.candidates().filter(|it| self.selection.contains(&it.file.name))
    }

    /// Adds the new files to an error that does not say which of them it is about.
    pub(super) fn name_files(&self, error: Error) -> Error {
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
        let mut names: Vec<String> =
            files.iter().take(NAMED_FILES_MAX).map(|it| it.file.name.clone()).collect();
        let other_count = (files.len() - names.len()) as u64;
        names.extend((other_count > 0).then(|| format_counted(other_count, "other file")));
        error.hint(format!("the statement was loading {}", names.join(", ")))
    }

    /// What the commit of the planned rows adds to the record.
    pub(super) fn to_load(&self) -> Load {
        let mut files = self.files.recognized_entries();
        files.extend(self.loaded().map(|it| it.entry));
        let dataset = self.selection.dataset.as_deref().filter(|_| self.loaded().next().is_some());
        let columns =
            dataset.and_then(|it| Some(it.options.earlier_loads.as_ref()?.new_entries(it)));
        let added =
            LoadRecord { files, columns: columns.unwrap_or_default(), ..Default::default() };
        Load { base: Some(self.parts.clone()), added, is_inherited: false }
    }

    /// The last steps before the commit of staged rows.
    pub(super) async fn prepare_commit(&self, planner: &Planner<'_>) -> Result<()> {
        let notes = &planner.executor.notes;
        self.files.report_skipped(notes);
        if !self.parts.is_empty() {
            self.files.report_unknown_source(&self.shown, notes);
        }
        // A load that fails must leave no rejects.
        notes.check_fatal()?;
        let loaded: Vec<&LoadableFile> = self.loaded().collect();
        remove_stale_rejects(planner, &loaded, &self.record.files, &self.rejects)?;
        let Some(dataset) = &self.selection.dataset else { return Ok(()) };
        save_rejects(planner, (&self.source.locations, dataset), &loaded, &self.rejects).await
    }

    /// Ends a load without rows. It records the files that were recognized by their content.
    pub(super) async fn finish_empty(&self, planner: &mut Planner<'_>) -> Result<()> {
        self.files.report_skipped(&planner.executor.notes);
        planner.executor.notes.check_fatal()?;
        self.report_outcome(planner, 0);
        if self.parts.is_empty() || self.files.recognized_entries().is_empty() {
            return Ok(());
        }
        let mut quiet = planner.quiet();
        quiet.executor.cancellation = planner.executor.cancellation.clone();
        let record = async {
            let target = find_table(&quiet, &self.table).await?.append(&quiet).await?;
            let (schema, rows) = (target.definition.schema, stream::empty().boxed_local());
            target.writer.stage(&quiet, schema, rows, Some(self.to_load())).await?.commit().await
        };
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
        planner.executor.notes.set_outcome(outcome);
    }
}
