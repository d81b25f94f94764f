//! The steps of a load after its plan: what it adds to the record, and what precedes its commit.

use std::sync::Arc;

use futures::{StreamExt, stream};
use swath_common::error::Result;
use swath_common::notes::{NoteKind, NoteTag};
use swath_storage::load_record::{FileEntry, Load, LoadRecord, Trace};

use super::loader::Loader;
use super::options::OnUnrecorded;
use super::outcome::Outcome;
use super::rejects::{find_rejects, remove_stale_rejects, save_rejects};
use crate::planner::{Planned, Planner};
use crate::statements::find_table::find_table;
use crate::write::writer::counted;

impl Loader {
    /// What the commit of the planned rows adds to the record.
    pub(super) fn to_load(&self) -> Result<Load> {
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
        let selection = has_new.then_some(&self.selection);
        let dataset = selection.and_then(|it| it.dataset.as_deref());
        let columns =
            dataset.and_then(|it| Some(it.options.earlier_loads.as_ref()?.new_entries(it)));
        let added = LoadRecord {
            files,
            traces,
            columns: columns.unwrap_or_default(),
            backfills: Vec::from_iter(if has_new { self.unrecorded.new_backfill } else { None }),
            sources: Vec::from_iter(self.columns.to_document(selection)?),
            ..Default::default()
        };
        let report = Arc::clone(&self.report);
        Ok(Load { base: Some(self.parts.clone()), added, report, is_inherited: false })
    }

    /// The last steps before the commit of so many staged rows. Returns the result of a dry run,
    /// which must not commit.
    pub(super) async fn prepare_commit(
        &self,
        planner: &Planner<'_>,
        row_count: u64,
    ) -> Result<Option<Planned>> {
        let notes = &planner.executor.notes;
        planner.executor.doubts.check()?;
        planner.bad_files.end_trial()?;
        // No file causes a later error, unless it says so.
        planner.bad_files.set_staged(Vec::new());
        self.files.report_skipped(notes);
        self.files.report_repeated(|name| self.takes(name), notes);
        if self.record.has_files() && self.files.options.on_unrecorded == OnUnrecorded::Error {
            self.files.report_unknown_source(&self.shown, notes);
        }
        // A load that fails must leave no rejects.
        notes.check_fatal()?;
        let rejects = find_rejects(planner, self).await?;
        let outcome = self.describe_outcome(notes, &rejects)?;
        if self.files.options.is_dry_run {
            return outcome.into_dry_run(notes).map(Some);
        }
        remove_stale_rejects(planner, self)?;
        save_rejects(planner, self, &rejects)?;
        self.set_report(&outcome)?;
        outcome.announce(self, row_count, notes);
        Ok(None)
    }

    fn set_report(&self, outcome: &Outcome) -> Result<()> {
        if !outcome.report.files.is_empty() {
            let document = outcome.report.to_document()?;
            self.report.get_or_init(|| document);
        }
        Ok(())
    }

    /// Ends a load without rows. It records the files whose rows the target has.
    pub(super) async fn finish_empty(&self, planner: &Planner<'_>) -> Result<Planned> {
        let notes = &planner.executor.notes;
        planner.bad_files.end_trial()?;
        self.files.report_skipped(notes);
        let mut must_record = !self.only_recorded.is_empty();
        if self.files.loaded_before_count() > 0
            && let Some(lookup) = self.new_lookups.first()
        {
            let options = &self.files.options;
            if options.on_unrecorded == OnUnrecorded::Error {
                let source = &self.files.files[0].file.name;
                return Err(options.statement.lookup_error(source, &lookup.name));
            }
            must_record = true;
        }
        notes.check_fatal()?;
        let outcome = self.describe_outcome(notes, &[])?;
        if self.files.options.is_dry_run {
            return outcome.into_dry_run(notes);
        }
        self.set_report(&outcome)?;
        outcome.announce(self, 0, notes);
        let load = self.to_load()?;
        let has_news = !load.added.files.is_empty()
            || !load.added.sources.is_empty()
            || self.report.get().is_some();
        if must_record {
            self.commit_record(planner, load).await?;
        } else if has_news
            && (!self.parts.is_empty() || self.has_target(planner).await)
            && let Err(error) = self.commit_record(planner, load).await
        {
            // The next load finds the same again.
            planner.executor.cancellation.commit_point.check()?;
            let message = format!("the load record was not updated: {}", error.message());
            notes.add_tagged(NoteKind::NotWritten, NoteTag::Routine, message);
        }
        counted(0).map(Planned::from_batch)
    }

    /// A load without rows does not create its target.
    async fn has_target(&self, planner: &Planner<'_>) -> bool {
        let quiet = planner.quiet();
        match find_table(&quiet, &self.table).await {
            Ok(table) => table.scan(&quiet).await.is_ok(),
            Err(_) => false,
        }
    }

    async fn commit_record(&self, planner: &Planner<'_>, load: Load) -> Result<()> {
        let mut quiet = planner.quiet();
        quiet.executor.cancellation = planner.executor.cancellation.clone();
        let target = find_table(&quiet, &self.table).await?.append(&quiet).await?;
        let rows = stream::empty().boxed_local();
        target
            .writer
            .stage(&quiet, target.definition.schema, rows, Some(load))
            .await?
            .commit()
            .await
    }
}
