//! Opens the datasets of a statement and registers them as tables for as long as it is planned.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use datafusion::catalog::{MemTable, TableProvider};
use datafusion::common::TableReference;
use datafusion::prelude::SessionContext;
use swath_common::error::{Error, Result};
use swath_common::interruption::run_interruptibly;
use swath_common::notes::Difference;
use swath_dataset::Dataset;
use swath_dataset::inspect::file_selection::ScanHints;
use swath_dataset::listing::is_stdin;
use swath_dataset::options::ReadOptions;
use swath_dataset::provider::{DatasetTable, FILE_ROW_NUMBER, FILENAME, file_bytes};
use swath_dataset::table_functions::parquet_chunks;
use swath_formats::InputFormat;
use swath_formats::csv::reject::OnError;
use swath_sql::binder::{VirtualColumns, identifiers};
use swath_sql::locations::sources::{Purpose, Source};
use swath_sql::params::Params;
use swath_sql::statement::Statement as SqlStatement;
use swath_sql::survey::{Survey, Surveyed};

use super::Planner;
use super::compared_sources::align;
use super::materialized_view::{MaterializedViews, Rows};
use super::opener::SourceUse;
use super::statement::Statement;
use crate::catalog::names::relation_key;
use crate::catalog::session_catalog::SessionCatalog;
use crate::runtime::allocations::spawn_blocking;
use crate::runtime::update_check::TableId;

/// A table that is open for one statement.
pub(crate) struct OpenTable {
    name: String,
    provider: Arc<dyn TableProvider>,
    /// Virtual columns, such as `filename`, that exist only because the statement mentions them.
    hidden: Vec<String>,
}

impl OpenTable {
    pub(crate) fn into_provider(self) -> Arc<dyn TableProvider> {
        self.provider
    }

    #[cfg(feature = "delta")]
    pub(crate) fn as_delta_table(&self) -> Option<&swath_dataset::delta::DeltaTable> {
        self.provider.downcast_ref()
    }

    pub(crate) fn as_dataset(&self) -> Option<&DatasetTable> {
        self.provider.downcast_ref()
    }
}

/// The tables of one statement. Dropping it removes them from the catalog.
pub(crate) struct Registered<'a> {
    context: &'a SessionContext,
    tables: Vec<OpenTable>,
}

impl<'a> Registered<'a> {
    fn new(context: &'a SessionContext, tables: Vec<OpenTable>) -> Result<Self> {
        let mut registered = Registered { context, tables: Vec::new() };
        for table in tables {
            context.register_table(
                TableReference::bare(table.name.clone()),
                Arc::clone(&table.provider),
            )?;
            registered.tables.push(table);
        }
        Ok(registered)
    }

    /// The tables, in the order of the statement's sources.
    pub(super) fn iter(&self) -> impl Iterator<Item = &OpenTable> {
        self.tables.iter()
    }

    pub(super) fn virtual_columns(&self) -> VirtualColumns {
        self.tables.iter().map(|table| (table.name.clone(), table.hidden.clone())).collect()
    }

    /// The bytes of the files of all tables.
    pub(crate) fn len_bytes(&self) -> u64 {
        self.tables.iter().filter_map(|table| file_bytes(table.provider.as_ref())).sum()
    }
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        for table in &self.tables {
            let _ = self.context.deregister_table(TableReference::bare(table.name.clone()));
        }
    }
}

impl<'a> Planner<'a> {
    /// Opens the statement's sources.
    pub(super) async fn open(
        &self,
        statement: &mut Surveyed,
        scan_hints: ScanHints,
    ) -> Result<Registered<'a>> {
        let survey = statement.survey();
        self.record_reads(survey);
        let comparisons = survey.comparisons.clone();
        // A sample of the files is not enough for stdin, which may prevent a restart, or for a
        // NATURAL join or a diff, which depend on all columns.
        if reads_stdin(&self.inputs.sources) || survey.has_natural_join || !comparisons.is_empty() {
            self.executor.files.select_all();
        }
        if reads_pipe(&self.inputs.sources) {
            self.executor.files.forbid_provisional_layouts();
        }
        // A column takes the case of an earlier column of the same name.
        let columns = session_columns(self.catalog, survey).await.into_iter();
        let spelling: HashMap<String, String> =
            columns.map(|column| (column.to_lowercase(), column)).collect();
        let mut mentioned = survey.mentioned.clone();
        mentioned.extend(survey.using_columns.iter().cloned());
        if self.destination.as_load().is_some() {
            // A column that the new files lack exists if the statement names it in any way.
            mentioned.extend(survey.mentioned_parts());
            let in_wildcards = identifiers::mentioned_in_wildcards(statement).into_iter();
            mentioned.extend(in_wildcards.filter(|it| it != FILENAME && it != FILE_ROW_NUMBER));
        }
        let mut sources = self.inputs.sources.clone();
        let checkpoint = self.executor.notes.checkpoint();
        loop {
            let tables =
                self.open_sources(&sources, &mentioned, spelling.clone(), scan_hints).await?;
            let mut needs_reopening =
                |it| statement.change(|statement| align(it, &mut sources, &tables, statement));
            if !comparisons.iter().any(&mut needs_reopening) {
                return Registered::new(self.catalog.context(), tables);
            }
            self.executor.notes.restore(&checkpoint);
        }
    }

    async fn open_sources(
        &self,
        sources: &[Source],
        mentioned: &HashSet<String>,
        mut spelling: HashMap<String, String>,
        scan_hints: ScanHints,
    ) -> Result<Vec<OpenTable>> {
        let no_hints = ScanHints::default();
        let mut tables = Vec::with_capacity(sources.len());
        for (idx, mut source) in sources.iter().cloned().enumerate() {
            // First, because a later `rejects()` must not get the types of this statement.
            self.opener.remember_reject_options(&source);
            if let Some(overrides) = &self.overrides {
                overrides.apply(idx, &mut source.options);
                let strings = self
                    .destination
                    .expected_columns()
                    .iter()
                    .filter(|it| it.data_type().is_string());
                source.options.string_fields.extend(strings.map(|it| it.name().to_lowercase()));
            }
            let table = match source.purpose {
                Purpose::Answer => self.open_nested_statement(&source).await?,
                Purpose::MaterializedView => self.open_view(&source, &spelling).await?,
                Purpose::Postgres => self.open_postgres(&source).await?,
                Purpose::Loads => {
                    let provider = self.list_loads(&source.locations).await?;
                    OpenTable { name: source.table.clone(), provider, hidden: Vec::new() }
                }
                Purpose::Read => {
                    self.open_source(mentioned, &source, &spelling, scan_hints).await?
                }
                _ => self.open_source(mentioned, &source, &spelling, no_hints).await?,
            };
            for field in table.provider.schema().fields() {
                spelling.entry(field.name().to_lowercase()).or_insert_with(|| field.name().clone());
            }
            if table.as_dataset().is_some_and(|it| it.dataset().has_shifted_column(mentioned)) {
                Difference::ColumnNumbers.remark(&self.executor.notes);
            }
            tables.push(table);
        }
        Ok(tables)
    }

    /// Tells the check for lost updates what a statement reads, whose views have been inlined.
    fn record_reads(&self, survey: &Survey) {
        let Some(check) = &self.inherited.update_check else { return };
        for key in survey.tables.iter().map(relation_key) {
            if self.catalog.relation_kind(&key).is_some() {
                check.record_read(TableId::Key(key));
            }
        }
        let sources = self.inputs.sources.iter().filter(|it| it.purpose == Purpose::Read);
        for location in sources.flat_map(|source| &source.locations) {
            check.record_read(TableId::from_location(location, &self.executor.storage));
        }
    }

    /// The rows of a materialized view, after bringing them up to date.
    async fn open_view(
        &self,
        source: &Source,
        spelling: &HashMap<String, String>,
    ) -> Result<OpenTable> {
        let (rows, logical_types) =
            MaterializedViews::rows(self, &source.locations.concat()).await?;
        let table = match rows {
            Rows::Table(provider) => {
                OpenTable { name: source.table.clone(), provider, hidden: Vec::new() }
            }
            Rows::ArrowFile(path) => {
                let mut file =
                    Source { locations: vec![path.display().to_string()], ..source.clone() };
                file.options.format.format = Some(InputFormat::Arrow);
                file.options.no_partitions = true;
                self.open_source(&HashSet::new(), &file, spelling, ScanHints::default()).await?
            }
        };
        self.catalog.default_schema().logical_types.set(&table.provider, logical_types);
        Ok(table)
    }

    #[cfg(feature = "databases")]
    async fn open_postgres(&self, source: &Source) -> Result<OpenTable> {
        let table = crate::runtime::postgres::open_table(&self.executor, &source.locations).await?;
        let logical_types = table.logical_types();
        let provider: Arc<dyn TableProvider> = Arc::new(table);
        self.catalog.default_schema().logical_types.set(&provider, logical_types);
        Ok(OpenTable { name: source.table.clone(), provider, hidden: Vec::new() })
    }

    #[cfg(not(feature = "databases"))]
    async fn open_postgres(&self, _: &Source) -> Result<OpenTable> {
        Err(crate::runtime::databases::missing_postgres(&self.executor))
    }

    /// The result of a statement in FROM, such as `FROM (DESCRIBE t)`.
    async fn open_nested_statement(&self, source: &Source) -> Result<OpenTable> {
        let parsed = source.statement.as_deref().cloned();
        let parsed: SqlStatement = parsed.ok_or_else(|| Error::internal("expected a statement"))?;
        // Its parameters have their values already.
        let result = self.run_nested(Statement::new(parsed, "".into()), &Params::new()).await?;
        let provider =
            MemTable::try_new(Arc::clone(result.schema()), vec![result.batches().to_vec()])?;
        Ok(OpenTable {
            name: source.table.clone(),
            provider: Arc::new(provider),
            hidden: Vec::new(),
        })
    }

    /// Opens a source that is not part of a query.
    pub(crate) async fn open_table(&self, source: &Source) -> Result<OpenTable> {
        self.open_source(&HashSet::new(), source, &HashMap::new(), ScanHints::default()).await
    }

    /// The same for plain files that are written to, and so must agree on their types.
    pub(crate) async fn open_dataset(&self, source: &Source) -> Result<Arc<Dataset>> {
        let opened = self.open_table(source).await?;
        let table = opened.as_dataset().ok_or_else(|| Error::internal("expected plain files"))?;
        table.dataset().check_no_conflicts()?;
        Ok(Arc::clone(table.dataset()))
    }

    async fn open_source(
        &self,
        mentioned: &HashSet<String>,
        source: &Source,
        spelling: &HashMap<String, String>,
        hints: ScanHints,
    ) -> Result<OpenTable> {
        let mut source = source.clone();
        if matches!(source.purpose, Purpose::Rejects | Purpose::Check) {
            source.options.format.csv.on_error = OnError::Reject;
        }
        let mut hidden = add_virtual_columns(&mut source.options, mentioned);
        let (name, purpose) = (source.table.clone(), source.purpose);
        let usage = SourceUse {
            mentioned: mentioned.clone(),
            spelling: spelling.clone(),
            hints,
            is_view_refresh: self.views.is_refresh(),
            reuses_aggregates: self.inherited.reuses_aggregates,
            read_set: self.inherited.read_set.clone(),
        };
        let (opener, executor) = (Arc::clone(self.opener), self.executor.clone());
        let paused = self.executor.timer.pause();
        let opened = spawn_blocking(move || {
            let commit_point = Some(&executor.cancellation.commit_point);
            run_interruptibly(commit_point, || opener.open_table(&source, &usage, &executor))
        });
        let (provider, stored) = opened
            .await
            .map_err(|error| Error::internal(format!("a reader task failed: {error}")))??;
        drop(paused);
        // A column of the files takes precedence over a virtual column of the same name.
        hidden.retain(|name| !stored.iter().any(|column| column.eq_ignore_ascii_case(name)));
        if purpose == Purpose::Parquet {
            hidden.extend(parquet_chunks::virtual_columns());
        }
        Ok(OpenTable { name, provider, hidden })
    }
}

/// The columns of the session's tables that a statement names.
async fn session_columns(catalog: &SessionCatalog, survey: &Survey) -> Vec<String> {
    let mut columns = Vec::new();
    for name in BTreeSet::from_iter(survey.tables.iter().cloned()) {
        if let Ok(table) = catalog.context().table_provider(name).await {
            columns.extend(names_of(table.as_ref()));
        }
    }
    columns
}

fn reads_stdin(sources: &[Source]) -> bool {
    sources.iter().flat_map(|source| &source.locations).any(|location| is_stdin(location))
}

/// Whether a source is a named pipe or a device.
pub(crate) fn reads_pipe(sources: &[Source]) -> bool {
    let is_pipe = |location: &String| {
        std::fs::metadata(location).is_ok_and(|found| !found.is_file() && !found.is_dir())
    };
    sources.iter().flat_map(|source| &source.locations).any(is_pipe)
}

/// Turns on the virtual columns that the statement mentions, and returns their names.
fn add_virtual_columns(options: &mut ReadOptions, mentioned: &HashSet<String>) -> Vec<String> {
    let mut added = Vec::new();
    for (name, is_on) in
        [(FILENAME, &mut options.filename), (FILE_ROW_NUMBER, &mut options.file_row_number)]
    {
        if !*is_on && mentioned.contains(name) {
            *is_on = true;
            added.push(name.to_string());
        }
    }
    added
}

fn names_of(table: &dyn TableProvider) -> Vec<String> {
    table.schema().fields().iter().map(|field| field.name().clone()).collect()
}
