//! The source of COPY INTO: binds one location of a query to its new files, and finds those of them
//! that the query selects.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::array::AsArray;
use datafusion::arrow::datatypes::Field;
use datafusion::common::tree_node::Transformed;
use datafusion::datasource::provider_as_source;
use datafusion::logical_expr::{Expr, LogicalPlan, TableScan, Volatility};
use parking_lot::Mutex;
use swath_common::error::{Error, ErrorCode, ErrorKind, Result};
use swath_common::traverse::Traverse;
use swath_dataset::columns::earlier_loads::{EarlierLoads, suggest_source_type};
use swath_dataset::provider::DatasetTable;
use swath_dataset::snapshot::subset::FileSubset;
use swath_dataset::{Dataset, DatasetFile};
use swath_formats::csv::reject::OnError;
use swath_plan::inspect::{any_expr, any_node};
use swath_sql::locations::sources::{Purpose, Source};
use swath_storage::load_record::ValueUses;

use super::columns::TargetColumns;
use super::outputs::find_name_column;
use super::selection::{loaded_dataset, plan_selection, reads_source};
use crate::catalog::names::relation_key;
use crate::planner::Planner;
use crate::planner::destination::PlannedLoad;
use crate::planner::needs::{Planning, Unplanned};
use crate::planner::value_uses::find_value_uses;
use crate::runtime::remote::Remote;

pub(super) struct LoadQuery {
    pub(super) locations: Vec<String>,
    pub(super) files: Arc<FileSubset>,
    pub(super) earlier: Arc<EarlierLoads>,
    pub(super) on_error: Option<OnError>,
    pub(super) target: Arc<TargetColumns>,
    /// The key of the target, if it is a table in memory or in the catalog.
    pub(super) target_key: Option<String>,
    /// The locations by which the query reads it.
    pub(super) target_locations: Vec<Vec<String>>,
    /// That of the last plan.
    pub(super) selection: Mutex<Selection>,
}

/// What a planned query reads of the source.
#[derive(Clone, Default)]
pub(super) struct Selection {
    /// The new files as the query has opened them. `None` if it does not read them.
    pub(super) dataset: Option<Arc<Dataset>>,
    /// `None` if it has no condition on paths.
    names: Option<HashSet<String>>,
    /// Whether a condition on paths may drop rows of those files, too.
    pub(super) is_undecided: bool,
    /// The queries that found `names`, if they depend on the current time.
    timed_queries: Vec<LogicalPlan>,
    /// The old and new name of each column that the query renames, outermost first.
    pub(super) renamed: Vec<(String, String)>,
    /// The first column of the query that has `filename` unchanged.
    pub(super) name_column: Option<usize>,
    /// The first column of the source that the query stores unchanged, with that of the target.
    pub(super) first_stored: Option<(String, Field)>,
    /// What the query does with each column of the dataset.
    pub(super) uses: Vec<ValueUses>,
}

impl Selection {
    pub(super) fn contains(&self, name: &str) -> bool {
        self.dataset.is_some() && self.names.as_ref().is_none_or(|names| names.contains(name))
    }

    pub(super) fn files(&self) -> impl Iterator<Item = &DatasetFile> {
        let files = self.dataset.iter().flat_map(|dataset| &dataset.files);
        files.filter(|file| self.contains(&file.source.name))
    }

    /// The hint for a value that does not fit a type which earlier loads depend on.
    fn explain_kept_type(&self, error: &Error) -> Option<String> {
        let (name, _) = error.wider_type()?;
        let spec = self.dataset.as_ref()?.columns.iter().find(|it| it.name == name)?;
        Some(suggest_source_type(name, &spec.data_type, spec.refused_type.as_ref()?))
    }

    /// Fails if the query, which was planned after the files were selected, may select others.
    pub(super) async fn check_current(&self, planner: &Planner<'_>) -> Result<()> {
        if self.timed_queries.is_empty() {
            return Ok(());
        }
        match run_selection(planner, &self.timed_queries).await {
            Ok(names) if Some(&names) == self.names.as_ref() => Ok(()),
            Err(Unplanned::Failed(error)) => Err(error),
            _ => {
                Err(Error::data("the condition on the files to load changed with the time")
                    .transient())
            }
        }
    }
}

impl PlannedLoad for LoadQuery {
    fn apply(&self, source: &mut Source) {
        if source.purpose != Purpose::Read || source.locations != self.locations {
            return;
        }
        source.options.subset = Some(Arc::clone(&self.files));
        source.options.earlier_loads = Some(Arc::clone(&self.earlier));
        let csv = &mut source.options.format.csv;
        csv.on_error = self.on_error.unwrap_or(csv.on_error);
    }

    fn columns(&self) -> &[Field] {
        &self.target.stored
    }

    fn suggest_widening(&self, error: &Error) -> Option<String> {
        let selection = self.selection.lock();
        // The target may well take the value.
        if selection.explain_kept_type(error).is_some() {
            return None;
        }
        self.target.suggest_widening(error, &selection)
    }

    fn add_hints(&self, mut error: Error) -> Error {
        if error.kind() == ErrorKind::Data
            && error.code() != ErrorCode::AmbiguousInput
            && self.files.iter().any(|file| error.file() == Some(&file.name))
        {
            error = error.hint("to load the other files, add the option ON_ERROR 'skip_file'");
        }
        let kept = self.selection.lock().explain_kept_type(&error);
        kept.into_iter().fold(error, Error::hint)
    }
}

impl LoadQuery {
    /// Finds the selection of a plan.
    pub(super) async fn select_files(
        &self,
        planner: &Planner<'_>,
        plan: &LogicalPlan,
    ) -> Planning<()> {
        if any_node(plan, |it| Ok(matches!(it, LogicalPlan::Limit(_)) && reads_source(it)?))? {
            let hint =
                "the other rows would never be loaded; to load some files, filter on `filename`";
            return Err(Error::unsupported("LIMIT or OFFSET on the source of COPY INTO")
                .hint(hint)
                .into());
        }
        let mut selection =
            Selection { name_column: find_name_column(plan), ..Selection::default() };
        any_node(plan, |node| {
            if let LogicalPlan::Projection(projection) = node {
                for (value, field) in projection.expr.iter().zip(projection.schema.fields()) {
                    if let Expr::Alias(alias) = value
                        && let Expr::Column(column) = alias.expr.as_ref()
                    {
                        selection.renamed.push((column.name.clone(), field.name().clone()));
                    }
                }
            }
            selection.dataset = loaded_dataset(node);
            Ok(selection.dataset.is_some())
        })?;
        if let Some(dataset) = &selection.dataset {
            selection.uses = find_value_uses(plan, dataset)?;
        }
        self.check_lookups(planner, plan)?;
        let with_text = planner.with_field_text(plan)?;
        let plan = with_text.as_ref().unwrap_or(plan);
        let (queries, is_undecided) = plan_selection(plan, &|scan| self.is_target(planner, scan))?;
        selection.is_undecided = is_undecided;
        if !queries.is_empty() {
            selection.names = Some(run_selection(planner, &queries).await?);
            if queries.iter().any(depends_on_time) {
                selection.timed_queries = queries;
            }
        }
        *self.selection.lock() = selection;
        Ok(())
    }

    fn is_target(&self, planner: &Planner<'_>, scan: &TableScan) -> bool {
        match planner.find_scanned_source(&scan.table_name) {
            Some(source) => self.target_locations.contains(&source.locations),
            None => self.target_key == Some(relation_key(&scan.table_name)),
        }
    }

    /// Fails if the query takes its rows from another location, which every load would add again.
    fn check_lookups(&self, planner: &Planner<'_>, plan: &LogicalPlan) -> Result<()> {
        let mut pending = vec![plan];
        while let Some(node) = pending.pop() {
            match node {
                LogicalPlan::TableScan(scan)
                    if loaded_dataset(node).is_none()
                        && planner.find_scanned_source(&scan.table_name).is_some()
                        && !self.is_target(planner, scan) =>
                {
                    return Err(ambiguous_source());
                }
                LogicalPlan::Union(_) => pending.extend(node.inputs()),
                _ => pending.extend(node.inputs().first().copied()),
            }
        }
        Ok(())
    }

    /// Makes a plan read only the selected files, so that no other can contribute rows or errors.
    /// Subqueries still see all new files.
    pub(super) fn restrict_scans(&self, plan: LogicalPlan) -> Result<LogicalPlan> {
        let Some(names) = &self.selection.lock().names else { return Ok(plan) };
        let restricted = plan.transform_up(|node| match (loaded_dataset(&node), node) {
            (Some(dataset), LogicalPlan::TableScan(scan)) => {
                let source =
                    provider_as_source(Arc::new(DatasetTable::with_files(&dataset, names)));
                Ok(Transformed::yes(LogicalPlan::TableScan(TableScan { source, ..scan })))
            }
            (_, node) => Ok(Transformed::no(node)),
        });
        Ok(restricted?.data)
    }
}

pub(super) fn ambiguous_source() -> Error {
    Error::sql("COPY INTO loads exactly one location, which must be the first in FROM")
        .hint("it can be joined with single files and with tables; to make a directory a table: CREATE TEMP TABLE t AS FROM 'directory'")
        .hint("to add the rows of any query: COPY (SELECT ...) TO 'target' (APPEND)")
}

async fn run_selection(
    planner: &Planner<'_>,
    queries: &[LogicalPlan],
) -> Planning<HashSet<String>> {
    let mut local = planner.clone();
    local.executor.remote = Remote::default();
    let mut names = HashSet::new();
    for query in queries {
        let plan = local.physical(query).await?;
        for batch in local.executor.collect(plan).await?.concat() {
            names.extend(batch.column(0).as_string_view().iter().flatten().map(String::from));
        }
    }
    Ok(names)
}

fn depends_on_time(plan: &LogicalPlan) -> bool {
    let is_stable = |expr: &Expr| {
        Ok(
            matches!(expr, Expr::ScalarFunction(call) if call.func.signature().volatility == Volatility::Stable),
        )
    };
    any_node(plan, |node| any_expr(node, is_stable)).unwrap_or(true)
}
